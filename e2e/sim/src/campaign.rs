//! Many seeds of the simulation: a run over new ones, and the proof that each planted mistake is found.
//!
//! ```text
//!  seeds ──► threads, a seed at a time ──► play ──► tally
//!                                            └────► a violation ──► made smaller ──► told, and kept as a schedule's file
//! ```
//!
//! What a seed plays follows from the seed alone ([`Story::of`]), so `SEED=…` repeats it. One seed in twenty is played twice, and must be the same run.

mod kept;
mod mutants;
mod pace;
mod story;
mod verdict;

pub use kept::{Shelf, replay, schedules, stands, tell};
pub use mutants::planted;
pub use pace::Seeds;
pub use story::Story;

use crate::{
    played::{Counts, Played, StreamCounts, TransactionCounts},
    schedule::run::Run,
    violation::{Check, Violation},
};
use pace::Pace;
use std::{
    path::Path,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant},
};
use strata_e2e::{checker, failure::Failure, say::say};
use verdict::{is_linearizable, median, silence_panics};

/// One seed of so many is played a second time.
const PLAYED_TWICE: u64 = 20;

/// How often a run says how far it is.
const PROGRESS: Duration = Duration::from_secs(30);

/// How many violations a run shows before it ends.
const VIOLATIONS_MAX: usize = 10;

/// What a run has seen.
#[derive(Default)]
struct Tally {
    counts: Vec<Counts>,
    violations: usize,
    told: Option<Instant>,
}

fn is_skipped(seeds: Seeds, Run { options, .. }: &Run) -> bool {
    (seeds.only_slabs && options.slabs.is_none())
        || (seeds.only_transactions && !options.reaches_transactions())
        || (seeds.only_load_moves && !options.moves_by_load())
        || (seeds.only_standbys && !options.has_pair())
}

/// Plays new seeds, judges every history, and says what was seen; schedules of what was found are written below `keep`. Whether no promise was
/// broken. `shows_traces` adds a line with each seed's trace. Unless it `shrinks`, a schedule is written as it was drawn.
pub fn run(seeds: Seeds, keep: &Path, shows_traces: bool, shrinks: bool) -> Result<bool, Failure> {
    silence_panics();
    checker::prepare()?;
    let Seeds { first, count, by_operators, .. } = seeds;
    let operators = if by_operators { " OPERATORS=1" } else { "" };
    say(format!("sim: SEED_BASE={first} SEEDS={count}{operators}"));
    let (tally, pace, begun) = (Mutex::new(Tally::default()), Pace::new(seeds), Instant::now());
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder for histories"))?;
    pace.over(|seed| {
        let story = Story::of(seed);
        let run = if by_operators { story.by_operators(seed, None) } else { story.run(seed, None) };
        if is_skipped(seeds, &run) {
            return true;
        }
        let outcome = judge_seed(seed, &run, folder.path());
        if let (Ok(played), true) = (&outcome, shows_traces) {
            say(format!("trace {seed} {:016x}", played.trace));
        }
        if let Err(violation) = &outcome {
            say(format!("sim: seed {seed} breaks a promise: {violation}\nsim: again by: make sim SEED={seed}{operators}"));
            if shrinks {
                kept::make_smaller(&run, violation, &format!("seed-{seed}"), keep, folder.path());
            } else if let Err(failure) = kept::write(&run, &keep.join(format!("seed-{seed}.json"))) {
                say(format!("sim: {failure}"));
            }
        }
        let mut tally = tally.lock().unwrap_or_else(PoisonError::into_inner);
        match outcome {
            Ok(played) => tally.counts.push(played.counts),
            Err(_) => tally.violations += 1,
        }
        if tally.told.unwrap_or(begun).elapsed() >= PROGRESS {
            tally.told = Some(Instant::now());
            let (played, violations, rest) = (tally.counts.len(), tally.violations, pace.rest());
            let seconds = begun.elapsed().as_secs();
            say(format!("sim: {played} of {count} seeds hold, {violations} do not; {seconds} s; from here on: {rest}"));
        }
        tally.violations < VIOLATIONS_MAX
    })?;
    let tally = tally.into_inner().unwrap_or_else(PoisonError::into_inner);
    let done = pace.done();
    if done < count {
        say(format!("sim: ended early; the rest by: {}", pace.rest()));
    }
    let rate = done as f64 * 3_600.0 / begun.elapsed().as_secs_f64();
    let of = |figure: fn(&Counts) -> u64| median(tally.counts.iter().map(figure));
    say(format!("sim: SEED_BASE={first} SEEDS={count}{operators}"));
    say_streams(&tally.counts);
    say_damage(&tally.counts);
    say_transactions(&tally.counts);
    say_played(&tally.counts);
    say(format!(
        "sim: seeds={done} violations={} seeds_per_hour={rate:.0} ops_median={} faults_median={} leader_changes_median={} restores={} copied_tablets={} splits={} recoveries={}",
        tally.violations,
        of(|counts| counts.operations),
        of(|counts| counts.faults),
        of(|counts| counts.leader_changes),
        tally.counts.iter().map(|counts| counts.restores).sum::<u64>(),
        tally.counts.iter().map(|counts| counts.copied_tablets).sum::<u64>(),
        tally.counts.iter().map(|counts| counts.splits).sum::<u64>(),
        tally.counts.iter().map(|counts| counts.recoveries).sum::<u64>(),
    ));
    Ok(tally.violations == 0)
}

fn say_played(counts: &[Counts]) {
    let told = |name: &str, figure: fn(&Counts) -> u64| {
        format!("with_{name}={} {name}={}", counts.iter().filter(|of| figure(of) > 0).count(), counts.iter().map(figure).sum::<u64>())
    };
    let (reads, moves) = (told("slab_reads", |of| of.slab_reads), told("load_moves", |of| of.load_moves));
    say(format!("sim: played={} {reads} {moves} {}", counts.len(), told("concurrent_splits", |of| of.concurrent_splits)));
}

fn say_transactions(counts: &[Counts]) {
    let sum = |figure: fn(&TransactionCounts) -> u64| counts.iter().map(|of| figure(&of.transactions)).sum::<u64>();
    say(format!(
        "sim: transaction_seeds={} transactions={} unknown={} recovered={} audited_restores={} restored_intents={}",
        sum(|of| u64::from(of.committed > 0)),
        sum(|of| of.committed),
        sum(|of| of.unknown),
        sum(|of| of.recoveries),
        sum(|of| of.restores),
        sum(|of| of.restored_intents),
    ));
}

fn say_damage(counts: &[Counts]) {
    let sum = |figure: fn(&Counts) -> u64| counts.iter().map(figure).sum::<u64>();
    say(format!(
        "sim: rollbacks_found={} damaged_logs={} scrub_findings={} discarded={} losses_in_turn={} disasters={} long_outages={}",
        sum(|of| of.rollbacks_found),
        sum(|of| of.damaged_logs),
        sum(|of| of.scrub_findings),
        sum(|of| of.discarded),
        sum(|of| of.losses_in_turn),
        sum(|of| of.disasters),
        sum(|of| of.long_outages),
    ));
}

fn say_streams(counts: &[Counts]) {
    let sum = |figure: fn(&StreamCounts) -> u64| counts.iter().map(|counts| figure(&counts.streams)).sum::<u64>();
    say(format!(
        "sim: stream_seeds={} events={} resets={} bucket_reads={} changes_lost={} mirrored={} staged={} switchovers={} standby_seeds={}",
        sum(|streams| u64::from(streams.events > 0)),
        sum(|streams| streams.events),
        sum(|streams| streams.resets),
        sum(|streams| streams.bucket_reads),
        sum(|streams| streams.lost),
        sum(|streams| streams.mirrored),
        sum(|streams| streams.staged),
        sum(|streams| streams.switchovers),
        sum(|streams| streams.seeds),
    ));
}

/// Plays a seed and judges what it leaves: its history, and now and then that it is the same run again.
fn judge_seed(seed: u64, run: &Run, folder: &Path) -> Result<Played, Violation> {
    let played = run.play()?;
    if seed.is_multiple_of(PLAYED_TWICE) && run.play()?.trace != played.trace {
        return Err(Check::Host.says("the same seed was another run"));
    }
    is_linearizable(&format!("{seed}"), &played, folder)?;
    Ok(played)
}
