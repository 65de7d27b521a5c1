//! Repair: a [damaged](super::damage) replica gets a snapshot from a sound leader, and keeps its own log.
//!
//! ```text
//! leader     hears of the damage ─► sends its files, of entry 700, and goes on sending entries
//! follower   keeps its log ─► Opening: the next generation ─► Draining: the log is synced ─► Replaying 701 to 950 ─► sound
//! ```
//!
//! The switch leaves the replica as a crash would, had its tablet been flushed at entry 700. It forgets no vote and no entry, so it counts towards
//! the quorum throughout. The damaged files go once the log names the new generation. A snapshot beyond the end of the log is Raft's to install.

use super::damage;
use crate::{
    host::{
        Effect, Health,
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
    /// For how long its leader has not answered its notices.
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
    /// It is open. The replica takes no message until its appends are durable.
    Draining(u64, Box<(Arc<dyn Tablet>, State)>),
    /// The new tablet catches up with this index.
    Replaying(u64),
}

impl RepairState {
    /// While it is, the replica must not lead.
    pub(crate) fn is_under_way(&self) -> bool {
        !matches!(self.stage, Stage::None)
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
        turn.replicas.values_mut().find_map(|replica| send(replica, &mut turn.cx));
    }
}

fn send<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) -> Option<()> {
    let damaged =
        replica.damage.peers.iter().filter(|(_, known)| known.health == Health::Damaged && known.snapshots.next_tick <= cx.env.tick);
    let gets_entries = |peer: PeerId| replica.group.progress().iter().any(|member| member.peer == peer && !member.in_snapshot);
    let (&to_peer, _) = damaged.filter(|(peer, _)| gets_entries(**peer)).min_by_key(|(_, known)| known.snapshots.attempts)?;
    let tablet = replica.tablet.clone().filter(|_| replica.is_serving() && replica.attachment().is_none())?;
    let (to, bytes) = (replica.descriptor.as_ref()?.store_of(to_peer)?, replica.group.extra_snapshot(to_peer)?.bytes.into());
    let (shard, from_peer, generation, begun_ms) = (replica.shard, replica.group.peer(), replica.generation, cx.env.now.monotonic_ms);
    cx.env.effects.push(Effect::SendSnapshot { to, shard, from_peer, to_peer, bytes, tablet, generation, begun_ms });
    replica.repair.sending = Some((to_peer, begun_ms));
    Some(())
}

/// A transfer has ended. Returns whether it was a repair's.
pub(in crate::host::shard) fn on_sent<T>(replica: &mut Replica<T>, tick: u64, to: PeerId, begun_ms: u64) -> bool {
    let is_repair = replica.repair.sending.take_if(|sending| *sending == (to, begun_ms)).is_some();
    if let Some(known) = replica.damage.peers.get_mut(&to).filter(|_| is_repair) {
        known.snapshots.count_attempt(tick);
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
        .is_some_and(|known| known.health == Health::LogDamaged || known.snapshots.attempts >= limits::REPAIR_ATTEMPTS_MAX);
    has_failed && !configuration.is_joint() && 2 * sound > configuration.voters.len()
}

/// By the tick: stops waiting for a receiver that has fallen silent, and asks a leader of an older build in Raft's own way.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>) {
    let peers = &replica.damage.peers;
    replica.repair.sending.take_if(|(to, _)| !peers.contains_key(to));
    let is_unanswered = damage::health(replica) == Health::Damaged
        && matches!(replica.group.role(), Role::Follower(Some(leader)) if !peers.contains_key(&leader))
        // Such a leader sends no entries meanwhile, so damaged members take turns.
        && peers.range(..replica.group.peer()).all(|(_, known)| known.health == Health::Sound);
    replica.repair.unanswered_ticks = if is_unanswered { replica.repair.unanswered_ticks + 1 } else { 0 };
    if is_unanswered && replica.repair.unanswered_ticks.is_multiple_of(limits::REPAIR_UNANSWERED_TICKS) {
        replica.group.request_snapshot();
    }
}

/// A snapshot has arrived that Raft has no use for.
pub(in crate::host::shard) fn on_snapshot<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, files: Arc<dyn Tablet>, state: &State) {
    // The rest of the node has acted on the replica's slots and members, so these never go back. The next snapshot sends only new files.
    let is_outdated = state.applied.index < replica.applied.index && replica.descriptor.as_ref() != Some(&state.descriptor);
    if damage::health(replica) == Health::Damaged && !is_outdated && replica.group.continues(place_of(state)) {
        let generation = replica.generation + 1;
        replica.raft.forget_held();
        replica.repair.stage = Stage::Opening(generation);
        cx.env.effects.push(Effect::Make(Box::new(Making::received(replica.shard, generation, files))));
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
    match made.result {
        Ok(opened) => replica.repair.stage = Stage::Draining(made.generation, Box::new(opened)),
        Err(error) => replica.stop(cx, error.to_string()),
    }
    cx.touch(replica.shard);
}

/// In each turn, after the readies: switches to the new tablet, or ends the replay.
pub(in crate::host::shard) fn advance<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    match std::mem::take(&mut replica.repair.stage) {
        Stage::Draining(generation, opened)
            if (!replica.raft.awaits_disk() || planted(Mistake::RepairUndrained)) && !replica.group.has_ready() =>
        {
            let state = &opened.1;
            if let Err(error) = replica.group.restart_at(place_of(state), state.descriptor.configuration()) {
                return replica.stop(cx, error.to_string());
            }
            replica.repair.stage = Stage::Replaying(replica.group.committed());
            replica.replace_tablet(cx, *opened, generation, ReplicaBatch::default());
            cx.touch(replica.shard);
        }
        Stage::Replaying(until) if until <= replica.applied.index => {
            damage::announce(replica, cx);
            cx.touch(replica.shard);
        }
        stage => replica.repair.stage = stage,
    }
}

fn place_of(state: &State) -> Place {
    Place { index: state.applied.index, term: state.applied.term }
}
