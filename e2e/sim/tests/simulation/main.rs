//! The simulation, seed by seed.
//!
//! `STRATA_SEED=… cargo test -p strata-sim --test simulation` plays that seed beside the fixed ones. `STRATA_SEEDS=1000` plays so many
//! seeds from it on. `make sim` plays fresh seeds, and judges each of their histories; `make planted` breaks rules of the nodes, one by one.

mod holes;
mod new_archive;
mod quick;
mod schedules;
mod walk;

use std::collections::BTreeSet;
use strata_e2e::{checker, failure::Failure, say::say};
use strata_sim::{Check, FINDER, Fault, Planted, Played, Run, TimedFault};

/// A run allocates so much that the system's allocator would take a third of its time.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Seeds that are always played.
const SEEDS: std::ops::RangeInclusive<u64> = 1..=40;

/// Seeds that are always played beside a bucket.
const RESTORED_SEEDS: std::ops::RangeInclusive<u64> = 1..=20;

/// Seeds in which replicas are always compared by themselves, too.
const COMPARED_SEEDS: std::ops::RangeInclusive<u64> = 1..=10;

/// Seeds whose histories the checker outside judges.
const JUDGED: [u64; 5] = [4, 14, 19, 26, 27];

/// Seeds beside a bucket whose histories the checker outside judges.
const INHERITING: std::ops::RangeInclusive<u64> = 1..=4;

/// Seeds among which a planted mistake must show.
const PLANTED_SEEDS: std::ops::RangeInclusive<u64> = 1..=40;

/// A way to play a seed.
type Hold = fn(u64, Option<Planted>) -> Result<Played, Failure>;

/// Plays a seed, and says how to play it again if it fails, even by a panic.
fn hold(seed: u64, planted: Option<Planted>) -> Result<Played, Failure> {
    played(&Run::of(seed, false, planted), &format!("again: STRATA_SEED={seed} cargo test -p strata-sim --test simulation"))
}

/// Plays a seed beside a bucket, likewise.
fn hold_restores(seed: u64, planted: Option<Planted>) -> Result<Played, Failure> {
    played(&Run::of(seed, true, planted), &format!("again: STRATA_SEED={seed} cargo test -p strata-sim --test simulation lost"))
}

fn played(run: &Run, again: &str) -> Result<Played, Failure> {
    run.play().map_err(|violation| Failure::broken(format!("{violation}\n{again}")))
}

fn number(name: &str) -> Result<Option<u64>, Failure> {
    let Ok(text) = std::env::var(name) else { return Ok(None) };
    text.parse().map(Some).map_err(Failure::of(format!("take {text:?} in {name} for a number")))
}

#[test]
fn fixed_seeds_keep_every_promise() -> Result<(), Failure> {
    for seed in SEEDS {
        hold(seed, None)?;
    }
    Ok(())
}

#[test]
fn chosen_seeds_keep_every_promise() -> Result<(), Failure> {
    let first = number("STRATA_SEED")?.unwrap_or(SEEDS.end() + 1);
    let count = number("STRATA_SEEDS")?.unwrap_or(1);
    say(format!("simulation: seed {first}"));
    let mut failures = Vec::new();
    for nth in 0..count {
        let seed = first.wrapping_add(nth);
        match hold(seed, None) {
            Ok(played) if nth == 0 => say(format!("simulation: seed {seed} holds: {}", played.summary)),
            Ok(_) => {}
            Err(failure) => {
                say(format!("simulation: seed {seed} fails: {failure}"));
                failures.push(seed);
            }
        }
    }
    Failure::unless(failures.is_empty(), || format!("these seeds fail: {failures:?}"))
}

#[test]
fn what_is_lost_comes_back_from_the_bucket() -> Result<(), Failure> {
    let first = number("STRATA_SEED")?;
    let count = number("STRATA_SEEDS")?.unwrap_or(1);
    let mut copied_tablets = 0;
    for seed in RESTORED_SEEDS.chain(first.into_iter().flat_map(|first| (0..count).map(move |nth| first.wrapping_add(nth)))) {
        let played = hold_restores(seed, None)?;
        copied_tablets += played.counts.copied_tablets;
        if Some(seed) == first {
            say(format!("simulation: seed {seed} holds beside a bucket: {}", played.summary));
        }
    }
    Failure::unless(copied_tablets > 0, || "no tablet of a scratch copy was compared with its parent".to_owned())
}

#[test]
fn restores_that_attach_first_keep_every_promise() -> Result<(), Failure> {
    let (first, count) = (number("STRATA_SEED")?.unwrap_or(21), number("STRATA_SEEDS")?.unwrap_or(3));
    for (seed, _) in (first..).filter(|seed| Run::of(*seed, true, None).options.attach_first).zip(0..count) {
        let played = hold_restores(seed, None)?;
        // Some clusters are lost before they ever served.
        if played.counts.operations > 0 {
            judge(seed, &played)?;
        }
        say(format!("simulation: seed {seed} holds with attach-first restores"));
    }
    Ok(())
}

#[test]
fn an_attach_first_restore_ends_after_a_majority_has_restarted_without_its_replicas() -> Result<(), Failure> {
    hold_restores(40, None).map(drop)
}

#[test]
fn a_new_archive_begins_in_an_emptied_bucket_and_is_restored() -> Result<(), Failure> {
    let (first, count) = (number("STRATA_SEED")?.unwrap_or(21), number("STRATA_SEEDS")?.unwrap_or(4));
    let runs = (first..).map(|seed| (seed, Run::by_operators(seed, true, None)));
    let fits = |run: &Run| {
        let options = &run.options;
        !run.losses.is_empty() && !options.is_lost_amid && options.streams.is_none() && options.retention_millis.is_none()
    };
    for ((seed, mut run), _) in runs.filter(|(_, run)| fits(run)).zip(0..count) {
        run.options.abandons_archive = true;
        let (outcome, journal) = run.play_and_tell();
        outcome.map_err(|violation| Failure::broken(format!("seed {seed} by operators: {violation}\n{journal}")))?;
        Failure::unless(journal.contains("the new archive is complete"), || format!("seed {seed} began no new archive"))?;
    }
    Ok(())
}

#[test]
fn an_archive_that_is_added_amid_trouble_restores_exactly_or_not_at_all() -> Result<(), Failure> {
    let (first, count) = (number("STRATA_SEED")?.unwrap_or(21), number("STRATA_SEEDS")?.unwrap_or(4));
    let runs = (first..).map(|seed| (seed, Run::by_operators(seed, true, None)));
    let mut completed = 0;
    for ((seed, run), _) in runs.filter(|(_, run)| run.options.adds_archive_micros.is_some()).zip(0..count) {
        let (outcome, journal) = run.play_and_tell();
        outcome.map_err(|violation| Failure::broken(format!("seed {seed} by operators: {violation}\n{journal}")))?;
        completed += u64::from(journal.contains("the archive that was added is complete"));
    }
    say(format!("simulation: {completed} of {count} added archives were complete before the loss"));
    Failure::unless(completed > 0, || "no archive that was added became complete".to_owned())
}

/// Where parts are small, so are segments, looks and steps: a walk takes many turns, between which the store fails and leaders change.
#[test]
fn walks_of_many_turns_keep_every_promise() -> Result<(), Failure> {
    let (first, count) = (number("STRATA_SEED")?.unwrap_or(21), number("STRATA_SEEDS")?.unwrap_or(4));
    let has_long_walks = |seed: &u64| {
        let options = Run::of(*seed, true, None).options;
        options.part_bytes.is_some() && options.value_bytes.is_some() && options.cold_after_millis.is_some_and(|millis| millis < 2_000)
    };
    let (mut stored, mut failed) = (0, 0);
    for (seed, _) in (first..).filter(has_long_walks).zip(0..count) {
        let uploads = hold_restores(seed, None)?.counts.segment_uploads;
        (stored, failed) = (stored + uploads.0, failed + uploads.1);
    }
    say(format!("simulation: {stored} segments were stored, and {failed} uploads failed"));
    Failure::unless(stored > 50 && failed > 0, || format!("only {stored} segments were stored, and {failed} uploads failed"))
}

/// With short logs and small entries, so that readers need the bucket and large values are staged.
#[test]
fn consumers_and_mirrors_keep_every_promise() -> Result<(), Failure> {
    let (first, count) = (number("STRATA_SEED")?.unwrap_or(1), number("STRATA_SEEDS")?.unwrap_or(2));
    let runs = (first..).map(|seed| Run::with_streams(seed, None, false)).filter(|Run { options, .. }| {
        let is_small = options.log_bytes < 1 << 20 && options.command_bound.is_some() && options.value_bytes.is_some();
        is_small && options.operator.is_none() && options.time_is_sound
    });
    let mut counts = Vec::new();
    for (run, _) in runs.zip(0..count) {
        counts.push(played(&run, &run.about)?.counts.streams);
    }
    say(format!("simulation: {counts:?}"));
    let has_all = counts.iter().any(|of| of.events > 100 && of.bucket_reads > 0 && of.staged > 0 && of.switchovers >= 2);
    Failure::unless(has_all, || format!("no run had events, history, staged values, and a switchover there and back: {counts:?}"))
}

#[test]
fn a_life_goes_on_from_what_the_one_before_left() -> Result<(), Failure> {
    let mut gone_on = 0;
    for seed in INHERITING {
        let played = hold_restores(seed, None)?;
        judge(seed, &played)?;
        let operations = played.history.operations();
        let found: BTreeSet<&String> = operations.iter().filter(|one| one.client == FINDER).map(|one| &one.key).collect();
        gone_on += operations.iter().filter(|one| one.client != FINDER && found.contains(&one.key)).count();
    }
    say(format!("simulation: {gone_on} commands on keys of earlier lives"));
    Failure::unless(gone_on > 200, || format!("only {gone_on} commands on keys of earlier lives"))
}

#[test]
fn replicas_tell_the_same_of_the_same_entry() -> Result<(), Failure> {
    let mut agreed = 0;
    for seed in COMPARED_SEEDS {
        let mut run = Run::of(seed, false, None);
        run.options.compares = true;
        agreed += played(&run, &format!("again: seed {seed} of comparisons"))?.counts.agreed;
    }
    say(format!("simulation: two replicas told the same {agreed} times"));
    Failure::unless(agreed > 100, || format!("only {agreed} times did two replicas tell of the same entry"))
}

#[test]
fn writes_without_memory_are_repeated_once_and_in_order() -> Result<(), Failure> {
    let mut refusals = 0;
    // Even seeds start at the newest feature level, and so have retry marks.
    for seed in [2, 4, 6] {
        let mut run = Run::of(seed, false, None);
        (run.options.has_applications, run.options.lacks_memory) = (true, true);
        refusals += played(&run, &format!("again: seed {seed} without memory"))?.counts.memory_refusals;
    }
    Failure::unless(refusals > 10, || format!("only {refusals} writes were refused for memory"))
}

/// All wall clocks, or all but one, are set an hour ahead, and nothing else happens: leaders stay where they are.
#[test]
fn wall_clocks_that_are_set_together_move_no_leader() -> Result<(), Failure> {
    const HOUR: i64 = 3_600_000;
    let mut quiet = Run::of(1, false, None);
    quiet.faults.clear();
    (quiet.options.operator, quiet.options.time_is_sound, quiet.options.skew_stays) = (None, false, true);
    (quiet.options.trouble_micros, quiet.options.clients) = (8_000_000, 2);
    let changes = |run: &Run| played(run, "again: the same test").map(|played| played.counts.leader_changes);
    let without = changes(&quiet)?;
    for exception in [None, Some(0)] {
        let mut millis = vec![HOUR; quiet.options.nodes];
        exception.into_iter().for_each(|node: usize| millis[node] = 0);
        let faults = vec![TimedFault { at_micros: 5_000_000, fault: Fault::SetClocks { millis } }];
        let with = changes(&Run { faults, ..quiet.clone() })?;
        // Who is alone with another wall clock leaves its leaders to others, once.
        let most = without + u64::from(quiet.options.shards);
        Failure::unless(with <= most, || format!("{with} leaders came after others, and {without} where no clock was set"))?;
    }
    Ok(())
}

#[test]
fn one_seed_is_one_run() -> Result<(), Failure> {
    for (hold, seed) in [(hold as Hold, 3), (hold, 23), (hold_restores, 5), (hold_restores, 11)] {
        let (first, second) = (hold(seed, None)?, hold(seed, None)?);
        assert_eq!((first.trace, first.summary), (second.trace, second.summary), "seed {seed}");
    }
    Ok(())
}

#[test]
fn histories_are_linearizable() -> Result<(), Failure> {
    for seed in JUDGED {
        judge(seed, &hold(seed, None)?)?;
    }
    Ok(())
}

fn judge(seed: u64, played: &Played) -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let path = folder.path().join("history.jsonl");
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Failure::of("start a runtime"))?;
    let verdict = runtime.block_on(checker::linearizable(&played.history, &path));
    verdict.map_err(|failure| failure.and(&format!("seed {seed}: {}", played.summary)))
}

/// Holds the checks to their promise: a mistake planted into the simulated world does not stay unnoticed, and is called what it is.
fn must_notice(planted: Planted, signs: &[&str]) -> Result<(), Failure> {
    let mut noticed = Vec::new();
    for text in PLANTED_SEEDS.filter_map(|seed| hold(seed, Some(planted)).err()).map(|failure| failure.to_string()) {
        if signs.iter().any(|sign| text.contains(sign)) {
            return Ok(());
        }
        noticed.push(text);
    }
    Err(Failure::broken(format!("{planted:?} was planted, and no seed of {PLANTED_SEEDS:?} said {signs:?}, but {noticed:?}")))
}

#[test]
fn a_disk_that_forgets_is_noticed() -> Result<(), Failure> {
    must_notice(Planted::ForgetfulLog, &["its last acknowledged write is", "of at least", "held Content"])
}

#[test]
fn commands_that_are_done_twice_are_noticed() -> Result<(), Failure> {
    must_notice(Planted::CommandsTwice, &["and should be at least"])
}

#[test]
fn refusals_that_are_believed_are_noticed() -> Result<(), Failure> {
    must_notice(Planted::RefusalsBelieved, &["its last acknowledged write is"])
}

#[test]
fn leases_that_are_read_by_late_are_noticed() -> Result<(), Failure> {
    must_notice(Planted::LateClocks, &["by its lease of term"])
}

#[test]
fn replicas_that_differ_are_noticed() -> Result<(), Failure> {
    must_notice(Planted::StrayRecord, &["held Content"])
}

#[test]
fn promises_that_the_bucket_does_not_keep_are_noticed() -> Result<(), Failure> {
    let noticed = RESTORED_SEEDS.filter_map(|seed| hold_restores(seed, Some(Planted::PromisesTooMuch)).err());
    let is_named = noticed.map(|failure| failure.to_string()).any(|text| text.contains("was promised"));
    Failure::unless(is_named, || "an archive that promised too much was believed".to_owned())
}

#[test]
fn reads_of_the_past_are_noticed() -> Result<(), Failure> {
    for seed in JUDGED {
        // Most are seen where they happen, by the account; what passes there is for the checker outside.
        if let Err(failure) = hold(seed, Some(Planted::StaleReads)).and_then(|played| judge(seed, &played)) {
            let text = failure.to_string();
            let is_violation = text.starts_with(Check::Account.name()) || text.contains("is not linearizable");
            return Failure::unless(is_violation, || format!("a violation should have been seen: {failure}"));
        }
    }
    Err(Failure::broken("reads of the past were believed"))
}
