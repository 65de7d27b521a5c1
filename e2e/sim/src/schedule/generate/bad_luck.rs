//! Draws logs that lose synced writes, faults at the worst moment of a new shard or archive, and disasters.

use super::scenes::{at, quiet};
use crate::{
    limits::{READERS_REST_LEAD, WRITERS_PERIOD, WRITERS_REST},
    planted::Planted,
    schedule::{
        fault::{Amnesia, Disaster, Fault, Loss, Mishap, TimedFault, Victim},
        options::{Options, Swarm},
        steps::Step,
    },
    time::{MILLI, SECOND},
};
use fastrand::Rng;
use strata_base::planted::Mistake;

/// In one of so many seeds a log loses writes.
const AMNESIA_SHARE: u8 = 3;

/// A log loses writes, in the place of other harm to disks. Then the leader dies, or the network splits.
pub(super) fn draw_amnesia(options: &mut Options, swarm: &Swarm, faults: &mut Vec<TimedFault>, planted: Option<Planted>, rng: &mut Rng) {
    let any = [Amnesia::RolledBack, Amnesia::RolledBack, Amnesia::RolledBack, Amnesia::LogDamaged, Amnesia::LogLost];
    let drawn = rng.choice(any).filter(|_| rng.u8(..AMNESIA_SHARE) == 0);
    let is_survivable = swarm.only_victim.is_none() && !options.durability.on_receipt;
    let Some(how) = planted.map_or(drawn, amnesia_for).filter(|_| is_survivable) else { return };
    faults.retain(|timed| !timed.fault.harms_disk());
    // As with a lost disk, a clock that stays wrong would be a second member.
    options.skew_stays = false;

    let (node, shard) = (rng.usize(..options.nodes), rng.usize(..usize::from(options.shards)));
    let peer = (node + rng.usize(1..options.nodes)) % options.nodes;
    let lost_at = options.trouble_micros - rng.u64(3 * SECOND..8 * SECOND);
    let taken_at = lost_at - if rng.u8(..3) == 0 { rng.u64(MILLI..300 * MILLI) } else { rng.u64(300 * MILLI..5 * SECOND) };
    let (micros, between) = (rng.u64(MILLI..SECOND), rng.u64(taken_at..lost_at));
    let later = lost_at + rng.u64(..micros + SECOND);
    if rng.bool() {
        quiet(faults, taken_at - SECOND..later + 2 * SECOND);
    }
    faults.push(at(lost_at, Fault::Forget { node, how, micros }));
    faults.extend(match rng.u8(..5) {
        0 => vec![at(later, Fault::CrashLeader { shard, micros: 3 * SECOND })],
        1 => vec![at(later, Fault::Isolate { whom: Victim::LeaderOf { shard, or_node: peer } })],
        // The snapshot is of an earlier boot.
        2 => vec![at(between, Fault::Crash { node, micros: MILLI }), at(later, Fault::CrashLeader { shard, micros })],
        // Only the disks of the witnesses remember.
        3 => vec![at(lost_at, Fault::CrashAll { micros: vec![micros; options.nodes] })],
        _ => late_witnesses(options, node, peer, taken_at, lost_at),
    });
    let is_before_join = rng.u8(..5) == 0;
    faults.push(at(if is_before_join { 0 } else { taken_at }, Fault::SnapshotVolume { node }));
}

/// One peer hears nothing of the lost writes. The node hears only that peer at first, and so makes new syncs with the numbers of the lost ones.
fn late_witnesses(options: &Options, node: usize, peer: usize, taken_at: u64, lost_at: u64) -> Vec<TimedFault> {
    let mut faults = vec![at(taken_at - 50 * MILLI, Fault::CutOneWay { from: node, to: peer }), at(lost_at, Fault::MendCuts)];
    faults.extend((0..options.nodes).filter(|from| *from != peer).map(|from| at(lost_at, Fault::CutOneWay { from, to: node })));
    faults
}

/// Draws one of the disasters that the run can have, and whether operators see a total loss come disk by disk.
pub(super) fn draw_disaster(options: &mut Options, losses: &mut Vec<Loss>, planted: Option<Planted>, rng: &mut Rng) {
    let (has_operators, has_bucket) = (options.operator.is_some(), options.store.is_some());
    let table = [
        (true, Disaster::TabletsRot),
        (has_operators, Disaster::MachinesDeleted),
        (has_operators, Disaster::LongOutage),
        (has_operators, Disaster::MajorityForgets),
        (has_bucket && !has_operators, Disaster::Twin),
        (has_bucket && !has_operators, Disaster::Twin),
        (has_bucket && !has_operators, Disaster::PathTaken),
    ];
    let drawn = table.get(rng.usize(..=table.len())).map(|(_, disaster)| *disaster);
    options.disaster = planted.map_or(drawn, disaster_for).filter(|disaster| table.contains(&(true, *disaster)));
    if planted.is_none_or(|planted| planted == Planted::Rule(Mistake::LostShardAwaited)) && has_operators && has_bucket {
        options.disaster.get_or_insert(Disaster::ShardLost);
    }
    if planted.is_some_and(Planted::needs_second_cluster) {
        losses.clear();
    }
    for loss in losses.iter_mut().filter(|loss| has_operators && loss.before.is_none()) {
        loss.before = is_drawn(planted, Mistake::JoinedStoresKept, 3, rng).then_some(Mishap::DisksLostInTurn);
    }
}

/// One node is down from before it makes its first replica until another one has lost its disk.
pub(super) fn draw_bare_quorum(options: &Options, swarm: &Swarm, faults: &mut Vec<TimedFault>, planted: Option<Planted>, rng: &mut Rng) {
    if options.operator.is_some() && swarm.replacement && is_drawn(planted, Mistake::AbsentMemberSilent, 4, rng) {
        let (node, micros) = (rng.usize(..options.nodes), rng.u64(5 * SECOND..15 * SECOND));
        faults.retain(|timed| !timed.fault.harms_disk());
        quiet(faults, 0..micros);
        faults.push(at(0, Fault::EndAt { node, step: Step::MakeTablet, is_done: false, micros }));
        faults.push(at(micros, Fault::LoseDisk { node: (node + 1) % options.nodes, micros: SECOND }));
    }
}

/// Just before an archive is added, all clocks go an hour back for good, and all nodes restart.
pub(super) fn draw_clocks_back(
    options: &mut Options,
    swarm: &Swarm,
    faults: &mut Vec<TimedFault>,
    planted: Option<Planted>,
    rng: &mut Rng,
) {
    if let Some(added_at) = options.adds_archive_micros
        && swarm.skew_millis == 0
        && options.time_is_sound
        && is_drawn(planted, Mistake::ArchiveAwaitsClocks, 3, rng)
    {
        set_clocks_back(options, faults, added_at);
    }
}

/// All clocks go an hour back for good, and all nodes restart.
pub(super) fn set_clocks_back(options: &mut Options, faults: &mut Vec<TimedFault>, at_micros: u64) {
    (options.skew_stays, options.time_is_sound, options.loses_quorum) = (true, false, false);
    faults.push(at(at_micros, Fault::SetClocks { millis: vec![-3_600_000; options.nodes] }));
    faults.push(at(at_micros, Fault::CrashAll { micros: vec![SECOND; options.nodes] }));
}

/// In each rest of the writers a node is cut off, and nodes restart with clocks that are behind: a running node would follow its clock only slowly.
/// Only the promises keep the next leaders from writing at a time that readers have passed.
pub(super) fn draw_slower_successors(options: &mut Options, faults: &mut Vec<TimedFault>, planted: Option<Planted>, rng: &mut Rng) {
    /// Long enough for an election, and for the first writes after it.
    const TROUBLE: u64 = 3 * SECOND;
    (options.skew_stays, options.time_is_sound, options.loses_quorum) = (true, false, false);
    // Other changes of the clocks would carry the successors past those times.
    let sets_clocks = |fault: &Fault| matches!(fault, Fault::SkewClock { .. } | Fault::SetClocks { .. } | Fault::MendClocks);
    faults.retain(|timed| planted.is_none() && !sets_clocks(&timed.fault));
    let (nodes, ends) = (options.nodes, (WRITERS_PERIOD..options.trouble_micros.saturating_sub(TROUBLE)).step_by(WRITERS_PERIOD as usize));
    for (round, end_micros) in (1..).zip(ends) {
        let (cut_off, cut_micros) = (rng.usize(..nodes), end_micros - WRITERS_REST + rng.u64(100 * MILLI..300 * MILLI));
        let restart_micros = end_micros - READERS_REST_LEAD;
        faults.push(at(cut_micros, Fault::Isolate { whom: Victim::Node(cut_off) }));
        faults.push(at(restart_micros, Fault::SetClocks { millis: vec![-5_000 * round; nodes] }));
        if planted.map_or(rng.bool(), |planted| planted == Planted::Rule(Mistake::PromiseUnkept)) {
            // Its leaders go on promising to nobody, and have no say in the election.
            let crash = |node| at(cut_micros, Fault::Crash { node, micros: restart_micros + MILLI - cut_micros });
            faults.extend((0..nodes).filter(|node| *node != cut_off).map(crash));
            faults.push(at(restart_micros + TROUBLE, Fault::MendCuts));
        } else {
            // Its followers have missed promises, and are the first to stand for election.
            let micros = (0..nodes).map(|node| if node == cut_off { MILLI } else { rng.u64(MILLI..500 * MILLI) }).collect();
            faults.extend([Fault::CrashAll { micros }, Fault::MendCuts].map(|fault| at(restart_micros, fault)));
        }
    }
    faults.sort_by_key(|timed| timed.at_micros);
}

/// True in one of `share` seeds. With a mutant, true if it is the one that needs this.
fn is_drawn(planted: Option<Planted>, needed_by: Mistake, share: u8, rng: &mut Rng) -> bool {
    planted.map_or(rng.u8(..share) == 0, |planted| planted == Planted::Rule(needed_by))
}

fn amnesia_for(planted: Planted) -> Option<Amnesia> {
    use Mistake::{BootIgnored, PeerSyncsUnstored, PeersUnchecked, SyncsToldEarly};
    matches!(planted.rule()?, BootIgnored | PeerSyncsUnstored | PeersUnchecked | SyncsToldEarly).then_some(Amnesia::RolledBack)
}

fn disaster_for(planted: Planted) -> Option<Disaster> {
    Some(match planted.rule()? {
        Mistake::DamagedLeaderStays | Mistake::DamagedReplicaSilent | Mistake::RepairUndrained => Disaster::TabletsRot,
        Mistake::ReadyKept | Mistake::StrandedVolumeUnsafe => Disaster::LongOutage,
        // Gossip exposes a rollback before any heartbeat does, unless the loss was accepted.
        Mistake::HeartbeatUnchecked | Mistake::DiscardUnsafe | Mistake::AcceptedLossQuarantined => Disaster::MajorityForgets,
        Mistake::DeletedMachineAwaited => Disaster::MachinesDeleted,
        Mistake::SealIgnored | Mistake::TwinUnnoticed | Mistake::UploadUnchecked => Disaster::Twin,
        Mistake::TakeoverIgnored => Disaster::PathTaken,
        _ => return None,
    })
}
