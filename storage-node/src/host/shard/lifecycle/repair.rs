//! Repair: a [damaged](super::damage) replica gets a snapshot from a sound leader, and keeps its own log.
//!
//! ```text
//! leader     hears of the damage ─► sends its files, of entry 700, and goes on sending entries
//! follower   keeps its log ─► Opening: the next generation ─► Draining: the log is synced ─► Replaying 701 to 950 ─► sound
//! ```
//!
//! The switch leaves the replica as a crash would, had its tablet been flushed at entry 700. It forgets no vote and no entry, so it counts towards
//! the quorum throughout. The damaged files go once the log names the new generation. A snapshot beyond the end of the log is Raft's to install.
//!
//! A member without a tablet cannot campaign, yet refuses its vote to a shorter log. So a sound replica that finds no leader sends its files, too.
//! They hold only committed entries, and its requests for votes tell the receiver so.

use super::damage::{self, PeerHealth};
use crate::{
    host::{
        Effect, Health, HostEvent,
        shard::{
            ShardTurn,
            context::LoopContext,
            open_tablet::{Made, Making},
            raft::snapshot::State,
            replica::Replica,
        },
    },
    limits,
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{
    PeerId,
    planted::{Mistake, planted},
};
use strata_engine::{log::ReplicaBatch, tablet::Tablet};
use strata_raft_group::{Committed, Place, Role, peek};

/// A replica's part in repairs.
#[derive(Default)]
pub(crate) struct RepairState {
    stage: Stage,
    /// The member that it sends a snapshot, and since when, in monotonic milliseconds.
    sending: Option<(PeerId, u64)>,
    /// For how long its leader has not answered its notices, since it became its turn to ask.
    unanswered_ticks: u64,
    /// The size of the committed entries that it had no tablet for.
    skipped_bytes: usize,
}

#[derive(Default)]
enum Stage {
    #[default]
    None,
    /// A worker opens the snapshot as this generation.
    Opening(u64),
    /// It is open, or did not open. The replica takes no message until its appends are durable.
    Draining(u64, Option<Box<(Arc<dyn Tablet>, State)>>),
    /// The tablet catches up with this index.
    Replaying(u64),
}

impl RepairState {
    /// While it is, the replica must not lead.
    pub(crate) fn is_under_way(&self) -> bool {
        !matches!(self.stage, Stage::None)
    }

    /// Whether it has asked a leader of an older build for a snapshot.
    pub(super) fn has_asked(&self) -> bool {
        self.unanswered_ticks >= limits::REPAIR_UNANSWERED_TICKS
    }

    pub(crate) fn is_replaying(&self) -> bool {
        matches!(self.stage, Stage::Replaying(_))
    }

    /// The generation that is about to replace the tablet. Until then the log is neither applied nor cut.
    pub(crate) fn next_generation(&self) -> Option<u64> {
        if let Stage::Opening(generation) | Stage::Draining(generation, _) = self.stage { Some(generation) } else { None }
    }

    /// Whether a Raft message is to be treated as lost.
    pub(crate) fn drops(&self, message: &Bytes) -> bool {
        match self.stage {
            Stage::None => self.skipped_bytes > limits::UNAPPLIED_LOG_BYTES_MAX && peek::is_append(message),
            Stage::Opening(_) | Stage::Replaying(_) => peek::is_transfer(message),
            Stage::Draining(..) => true,
        }
    }

    /// The replica has another tablet.
    pub(crate) fn forget_skipped(&mut self) {
        self.skipped_bytes = 0;
    }
}

/// By the tick: sends the next snapshot. A loop sends one at a time, so that each ends soon and its receiver keeps little log for it.
pub(in crate::host::shard) fn send_next<T>(turn: &mut ShardTurn<'_, T>) {
    if turn.replicas.values().all(|replica| replica.repair.sending.is_none() || replica.stopped.is_some()) {
        let tick = turn.cx.env.tick;
        let is_reserved = turn.replicas.values().any(|replica| awaits_retry(replica, tick));
        turn.replicas
            .values_mut()
            .filter(|replica| !is_reserved || awaits_retry(replica, tick))
            .find_map(|replica| send(replica, &mut turn.cx));
    }
}

/// Whether a member could not use the snapshot that it got. It keeps the files only for minutes, so the retry goes before other shards.
fn awaits_retry<T>(replica: &Replica<T>, tick: u64) -> bool {
    let is_soon = |known: &PeerHealth| tick <= known.snapshots.next_tick && known.failures < limits::REPAIR_ATTEMPTS_MAX;
    replica.is_serving() && replica.damage.peers.values().any(|known| known.health == Health::Damaged && known.has_files && is_soon(known))
}

fn send<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) -> Option<()> {
    let damaged =
        replica.damage.peers.iter().filter(|(_, known)| known.health == Health::Damaged && known.snapshots.next_tick <= cx.env.tick);
    let stands_in = replica.raft.leaderless_since().is_some_and(|since| cx.env.tick >= since + limits::REPAIR_LEADERLESS_TICKS)
        && matches!(damage::health(replica), Health::Sound | Health::LogDamaged)
        && replica.stopped.is_none()
        && !replica.recovery.is_silent();
    let gets_entries = |peer: PeerId| replica.group.progress().iter().any(|member| member.peer == peer && !member.in_snapshot);
    let (&to_peer, _) = damaged.filter(|(peer, _)| stands_in || gets_entries(**peer)).min_by_key(|(_, known)| known.snapshots.attempts)?;
    let tablet = replica.tablet.clone().filter(|_| (stands_in || replica.is_serving()) && replica.attachment().is_none())?;
    let to = replica.descriptor.as_ref()?.store_of(to_peer)?;
    // Raft would take the sender of a snapshot message for the leader.
    let bytes = if stands_in { Bytes::new() } else { Bytes::from(replica.group.extra_snapshot(to_peer)?.bytes) };
    let (shard, from_peer, generation, begun_ms) = (replica.shard, replica.group.peer(), replica.generation, cx.env.now.monotonic_ms);
    cx.env.effects.push(Effect::SendSnapshot { to, shard, from_peer, to_peer, bytes, tablet, generation, begun_ms });
    replica.repair.sending = Some((to_peer, begun_ms));
    Some(())
}

/// A transfer has ended. Returns whether it was a repair's.
pub(in crate::host::shard) fn on_sent<T>(
    replica: &mut Replica<T>,
    tick: u64,
    (to, begun_ms): (PeerId, u64),
    succeeded: bool,
    is_rejected: bool,
) -> bool {
    let is_repair = replica.repair.sending.take_if(|sending| *sending == (to, begun_ms)).is_some();
    if let Some(known) = replica.damage.peers.get_mut(&to).filter(|_| is_repair) {
        known.snapshots.count_attempt(tick);
        known.has_files = succeeded;
        known.failures += u32::from((succeeded || is_rejected) && replica.group.is_leader());
    }
    is_repair
}

/// On a sound leader: whether a member is left to the operator. That helps a damaged log, and a disk without room for two copies. But it deletes
/// the member's files first, so a majority must be sound without it.
pub(super) fn gives_up<T>(replica: &Replica<T>, tick: u64, peer: PeerId) -> bool {
    let configuration = replica.group.configuration();
    let sound = configuration.voters.iter().filter(|voter| damage::is_sound_and_current(replica, tick, **voter)).count();
    let has_failed = replica
        .damage
        .peers
        .get(&peer)
        .is_some_and(|known| known.health == Health::LogDamaged || known.failures >= limits::REPAIR_ATTEMPTS_MAX);
    let is_sending = replica.repair.sending.is_some_and(|(to, _)| to == peer);
    has_failed && !is_sending && !configuration.is_joint() && 2 * sound > configuration.voters.len()
}

/// By the tick: stops waiting for a receiver that has fallen silent, and asks a leader of an older build in Raft's own way.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>, cx: &LoopContext<'_, T>) {
    let peers = &replica.damage.peers;
    replica.repair.sending.take_if(|(to, _)| !peers.contains_key(to));
    let is_unanswered = damage::health(replica) == Health::Damaged
        && matches!(replica.group.role(), Role::Follower(Some(leader)) if !peers.contains_key(&leader))
        && (replica.repair.has_asked() || may_ask(replica, cx));
    replica.repair.unanswered_ticks = if is_unanswered { replica.repair.unanswered_ticks + 1 } else { 0 };
    if is_unanswered && replica.repair.unanswered_ticks.is_multiple_of(limits::REPAIR_UNANSWERED_TICKS) {
        replica.group.request_snapshot();
    }
}

/// An older leader sends no entries to a member that has asked. So all others must be there, and damaged members take turns.
fn may_ask<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> bool {
    let own = replica.group.peer();
    let goes_first = |peer: PeerId, health: Health| health == Health::Repairing || (health == Health::Damaged && peer < own);
    let mut members = replica.descriptor.iter().flat_map(|descriptor| descriptor.stores.iter().copied());
    members.all(|(peer, store)| peer == own || cx.node.is_heard(store))
        && !replica.damage.peers.iter().any(|(peer, known)| goes_first(*peer, known.health))
}

/// A snapshot has arrived that Raft has no use for.
pub(in crate::host::shard) fn on_snapshot<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, files: Arc<dyn Tablet>, state: &State) {
    if damage::health(replica) != Health::Damaged {
        return;
    }
    // The rest of the node has acted on the replica's slots and members, so these never go back. The next snapshot sends only new files.
    let is_outdated = state.applied.index < replica.applied.index && replica.descriptor.as_ref() != Some(&state.descriptor);
    if !is_outdated && replica.group.continues(place_of(state)) {
        let generation = replica.generation + 1;
        replica.raft.forget_held();
        replica.repair.stage = Stage::Opening(generation);
        cx.env.effects.push(Effect::Make(Box::new(Making::received(replica.shard, generation, files))));
    } else {
        let cause = if is_outdated { "its slots or members have changed since" } else { "its log does not continue" };
        let reason = format!("{cause} the snapshot of entry {}", state.applied.index);
        cx.env.note(HostEvent::RepairFailed { shard: replica.shard, reason });
    }
}

/// Passes over committed entries that only the next tablet will apply. Returns whether it did.
pub(in crate::host::shard) fn skip<T>(replica: &mut Replica<T>, committed: &[Committed]) -> bool {
    let skips = replica.repair.next_generation().is_some() || (replica.tablet.is_none() && replica.damage.is_damaged());
    if let Some(last) = committed.last().filter(|_| skips) {
        replica.repair.skipped_bytes += committed.iter().map(Committed::bytes).sum::<usize>();
        // This frees their memory. They stay in the log.
        replica.group.applied(last.index);
    }
    skips
}

/// The worker has opened the snapshot.
pub(in crate::host::shard) fn on_opened<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, made: Made) {
    if let Err(error) = &made.result {
        cx.env.note(HostEvent::RepairFailed { shard: replica.shard, reason: error.to_string() });
    }
    replica.repair.stage = Stage::Draining(made.generation, made.result.ok().map(Box::new));
    cx.touch(replica.shard);
}

/// In each turn, after the readies: switches to the new tablet, or ends the replay.
pub(in crate::host::shard) fn advance<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    match std::mem::take(&mut replica.repair.stage) {
        Stage::Draining(generation, opened)
            if (!replica.raft.awaits_disk() || planted(Mistake::RepairUndrained)) && !replica.group.has_ready() =>
        {
            let Some(opened) = opened else { return resume_damaged(replica, cx) };
            let state = &opened.1;
            if let Err(error) = replica.group.restart_at(place_of(state), state.descriptor.configuration()) {
                return replica.stop(cx, error.to_string());
            }
            replica.repair.stage = Stage::Replaying(replica.group.committed());
            replica.replace_tablet(cx, *opened, generation, ReplicaBatch::default());
            cx.touch(replica.shard);
        }
        Stage::Replaying(until) if until <= replica.applied.index || replica.failure().is_some() => {
            damage::announce(replica, cx);
            cx.touch(replica.shard);
        }
        stage => replica.repair.stage = stage,
    }
}

/// The snapshot did not open. The damaged tablet, if there is one, gets the entries that were skipped meanwhile.
fn resume_damaged<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let Some(configuration) = replica.descriptor.as_ref().map(|descriptor| descriptor.configuration()) else { return };
    let applied = Place { index: replica.applied.index, term: replica.applied.term };
    if let Err(error) = replica.group.restart_at(applied, configuration) {
        return replica.stop(cx, error.to_string());
    }
    replica.group.withhold_snapshots(replica.damage.is_damaged());
    replica.repair.forget_skipped();
    replica.repair.stage = Stage::Replaying(replica.group.committed());
    cx.touch(replica.shard);
}

fn place_of(state: &State) -> Place {
    Place { index: state.applied.index, term: state.applied.term }
}

#[cfg(test)]
mod tests;
