//! Draws which features a run uses, and fits its other options to them.

use crate::{
    limits::SHARDS_MAX,
    planted::Planted,
    schedule::{
        fault::{Fault, Loss, Mishap, TimedFault},
        options::{CommandBound, LoadMoves, Options, StreamOptions, TinySlabs},
        run::Run,
    },
    time::SECOND,
};
use fastrand::Rng;
use strata_base::planted::Mistake;

/// In one of so many seeds with a standby, leaders change while the clocks fall back.
const SLOWER_SUCCESSORS_SHARE: u8 = 6;

/// In one of so many losses something befalls volumes or store before.
const MISHAPS_SHARE: u8 = 4;

/// Draws what befalls volumes and store.
pub(crate) fn draw_mishaps(losses: &mut [Loss], rng: &mut Rng) {
    for loss in losses {
        let all = [Mishap::VolumesGoBack, Mishap::StoreIsExchanged, Mishap::NodeFindsEmptyStore, Mishap::NodeFindsStaleCopy];
        let (is_any, mishap) = (rng.u8(..MISHAPS_SHARE) == 0, rng.choice(all));
        loss.before = mishap.filter(|_| is_any);
    }
}

/// In one of four runs with operators and a bucket: the moment, after which there is time for a rollout.
pub(crate) fn draw_added_archive(options: &Options, planted: Option<Planted>, rng: &mut Rng) -> Option<u64> {
    let (is_added, micros) = (rng.u8(..4) == 0, rng.u64(2 * SECOND..options.trouble_micros / 2));
    let is_needed = matches!(planted.and_then(Planted::rule), Some(Mistake::AddedFromEmpty | Mistake::ArchiveAwaitsClocks));
    // Such a mistake shows only in a load, which needs the archive.
    let is_in_the_way = planted.is_some_and(Planted::needs_table);
    ((is_added || is_needed) && !is_in_the_way && options.operator.is_some() && options.store.is_some()).then_some(micros)
}

/// Draws how often shards split. Most mutants are looked for without splits, which keeps their runs short.
pub(crate) fn draw_splits(options: &mut Options, planted: Option<Planted>, rng: &mut Rng) {
    if planted.map_or(rng.u8(..4) > 0, Planted::needs_splits) {
        options.splits = Some(rng.u16(1..=3));
        options.starts_at_newest_level |= options.operator.is_some();
        // The client of the named table could not tell lost writes from a wrong table, and a lone survivor cannot outvote a wrong clock.
        options.loses_quorum = options.operator.is_some() && !options.has_table && options.time_is_sound && !options.skew_stays;
        options.is_lost_amid &= !options.loses_quorum;
        // Simulated shards are so small that a split would otherwise end before the next pass.
        if options.operator.is_some() && planted.is_none() && rng.bool() {
            (options.splits, options.trim_micros) = (Some(3), Some(rng.u64(3 * SECOND..5 * SECOND)));
        }
    }
    if matches!(planted.and_then(Planted::rule), Some(Mistake::SharedSegmentDeleted | Mistake::LentSegmentDetached)) {
        (options.cold_after_millis, options.retention_millis) = (Some(256), Some(500));
    }
}

/// Lets rows move in half of the runs with tiering. Other mutants than those of slabs are looked for without.
pub(crate) fn draw_slabs(options: &mut Options, planted: Option<Planted>, rng: &mut Rng) {
    let is_needed = planted.is_some_and(Planted::needs_slabs);
    if is_needed && options.store.is_some() {
        options.cold_after_millis = Some(1 << rng.u32(6..10));
    }
    let has_slabs = options.cold_after_millis.is_some() && (is_needed || (planted.is_none() && rng.bool()));
    options.slabs = has_slabs.then(|| TinySlabs::draw(rng));
}

/// Lets transactions span shards in half of the runs. Other mutants than theirs are looked for without.
pub(crate) fn draw_transactions(options: &mut Options, planted: Option<Planted>, rng: &mut Rng) {
    let is_needed = planted.is_some_and(Planted::needs_transactions);
    options.starts_at_newest_level |= is_needed && (options.operator.is_some() || options.store.is_none());
    options.has_transactions = is_needed || (planted.is_none() && rng.bool());
}

/// Lets leaders move by load in half of the runs with operators. Other mutants than theirs are looked for without.
pub(crate) fn draw_load_moves(options: &mut Options, planted: Option<Planted>, rng: &mut Rng) {
    let (is_drawn, moves) = (rng.bool(), LoadMoves { rest_millis: 1_000 << rng.u32(..4), busy_work: 50 << rng.u32(..6) });
    options.load_moves = (options.operator.is_some() && planted.map_or(is_drawn, Planted::needs_load_moves)).then_some(moves);
    if planted.is_some_and(Planted::needs_load_moves) {
        // A node gives only if it leads several shards and is busy.
        (options.shards, options.load_moves) = (SHARDS_MAX, Some(LoadMoves { busy_work: 50, ..moves }));
    }
}

/// Lets nodes find slow disks in an eighth of the runs, and in half of those with moves by load. One disk is then slow amid the faults.
pub(crate) fn draw_slow_disks(options: &mut Options, faults: &mut Vec<TimedFault>, planted: Option<Planted>, rng: &mut Rng) {
    let is_drawn = rng.u8(..8) < if options.load_moves.is_some() { 4 } else { 1 };
    options.times_syncs = planted.map_or(is_drawn, |planted| planted == Planted::Rule(Mistake::GivesWayToSlow));
    if options.times_syncs {
        let fault = Fault::SlowDisk { node: rng.usize(..options.nodes), micros: rng.u64(4 * SECOND..10 * SECOND) };
        faults.push(TimedFault { at_micros: rng.u64(..=options.trouble_micros / 2), fault });
    }
}

/// Gives a quarter of the runs with operators a quota, which takes effect if they reach its level.
pub(crate) fn draw_quota(options: &mut Options, planted: Option<Planted>, rng: &mut Rng) {
    let is_needed = planted == Some(Planted::Rule(Mistake::QuotaRefusesDeletes));
    options.has_quota = options.operator.is_some() && (is_needed || (planted.is_none() && rng.u8(..4) == 0));
    options.starts_at_newest_level |= is_needed && options.has_quota;
}

/// Chooses whether the applications run, and the durability of the default table.
pub(crate) fn draw_applications(options: &mut Options, faults: &mut Vec<TimedFault>, planted: Option<Planted>, rng: &mut Rng) {
    let is_early = planted == Some(Planted::Rule(Mistake::ReceivedUnread));
    let is_needed = planted.is_some_and(Planted::needs_applications);
    options.starts_at_newest_level |= (is_needed || is_early) && options.store.is_none();
    options.has_applications = is_needed || (planted.is_none() && rng.u8(..4) > 0);
    if options.starts_at_newest_level && options.operator.is_none() && (planted.is_none() || is_early) {
        options.durability.in_two_zones = options.nodes == options.replicas && rng.u8(..3) == 0;
        options.durability.on_receipt = is_early || rng.u8(..4) == 0;
    }
    // Only the end of a process may lose what was acknowledged on receipt.
    faults.retain(|TimedFault { fault, .. }| {
        use Fault::{Crash, CrashAll, EndAt, FailAppend, FailFlush, LoseDisk, RotLog, RotTablet, ShutDown};
        let ends = matches!(fault, Crash { .. } | CrashAll { .. } | EndAt { .. } | ShutDown { .. } | LoseDisk { .. });
        !(options.durability.on_receipt
            && (ends || matches!(fault, FailAppend { .. } | FailFlush { .. } | RotLog { .. } | RotTablet { .. })))
    });
}

/// Turns a run with a bucket into one with streams.
pub(crate) fn draw_streams(run: &mut Run, rng: &mut Rng) {
    let options = &mut run.options;
    let east = rng.u16(1..=3);
    let pair = options.operator.is_none().then_some([east, (east + rng.u16(..2)) % 3 + 1]);
    options.streams = Some(StreamOptions { pair, flushes_all: rng.u8(..3) == 0 });
    (options.has_table, options.adds_archive_micros, options.is_lost_amid) = (false, None, false);
    options.starts_at_newest_level = options.operator.is_some();
    options.loses_quorum = options.operator.is_some() && options.time_is_sound && !options.skew_stays;
    (options.shards, options.clients, options.splits) = (options.shards.min(3), 3, options.splits.or(Some(1)));
    // The smallest bounds of other runs would refuse the row that holds a stream's state.
    let bound = CommandBound { effect_bytes: rng.usize(500..900), records: rng.usize(4..200) };
    options.command_bound = rng.bool().then_some(bound);
    if run.planted == Some(Planted::Rule(Mistake::FreezeEmitted)) {
        (options.cold_after_millis, options.value_bytes) = (Some(256), Some(2));
    }
    // A mirror needs all shards of two tables at once, and would hardly move in the worst runs.
    let (calm_micros, one_in) = (if rng.u8(..4) > 0 { 4 * SECOND } else { 0 }, rng.u8(1..=3));
    run.faults.retain(|timed| {
        matches!(
            timed.fault,
            Fault::MendCuts | Fault::MendClocks | Fault::StoreReturns | Fault::SnapshotVolume { .. } | Fault::Forget { .. }
        ) || (timed.at_micros >= calm_micros && rng.u8(..one_in) == 0)
    });
    if matches!(run.planted, Some(Planted::Rule(Mistake::StreamAwaitsClocks | Mistake::PromotedBehindSource))) {
        (run.faults, run.losses) = (Vec::new(), Vec::new());
        super::bad_luck::set_clocks_back(options, &mut run.faults, 5 * SECOND);
    }
    if run.planted.map_or(pair.is_some() && rng.u8(..SLOWER_SUCCESSORS_SHARE) == 0, Planted::needs_slower_successor) {
        super::bad_luck::draw_slower_successors(options, &mut run.faults, run.planted, rng);
    }
    // The admin restores only the default table.
    run.losses.truncate(usize::from(pair.is_none()));
    let faults = run.faults.iter_mut().chain(run.losses.iter_mut().flat_map(|loss| loss.all_faults_mut()));
    faults.for_each(|timed| timed.fault.fold(options.nodes, options.shards.into()));
}
