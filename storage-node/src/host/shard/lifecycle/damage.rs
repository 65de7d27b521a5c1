//! A replica whose tablet is damaged and whose log is sound.
//!
//! It goes on voting and appending, so damage costs its shard no quorum. It tells the other members, hands leadership to a sound one, and is
//! [repaired](super::repair) by its leader. If no member is sound, a command that meets a bad block sends leadership round the members, whose bad
//! blocks hold other keys. It fails at the first leader that has passed leadership on of late.

use super::repair;
use crate::{
    config::STANDALONE,
    host::{
        Command, Effect, Health, HealthNotice, HostEvent, NotDone, Outcome, PeerMessage, Restart,
        shard::{context::LoopContext, replica::Replica},
    },
    limits,
};
use std::collections::BTreeMap;
use strata_base::{
    PeerId, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::tablet::DamageMark;
use strata_kv::{ErrorReply, Reply};

/// What a replica knows of damage in its shard.
#[derive(Default)]
pub(crate) struct DamageState {
    /// The mark of its tablet as last seen, or why the tablet did not open.
    reason: Option<String>,
    /// Why its tablet takes no more writes. This is not in the mark: the files are sound, and the next process can use them.
    pub(in crate::host::shard) write_failure: Option<String>,
    /// The members that have told their health of late. All others count as sound.
    pub(super) peers: BTreeMap<PeerId, PeerHealth>,
    handovers: Backoff,
    /// The handovers to members that are not sound, since this replica began to lead.
    doubtful_handovers: Backoff,
    has_damaged_log: bool,
    /// When the reason was last changed.
    found_tick: u64,
    /// The unsound member that gets leadership at the next tick, for a command that this replica cannot read.
    rotates_to: Option<PeerId>,
    /// No such member is chosen before this tick.
    next_rotation_tick: u64,
    /// The pause that ends then.
    rotation_pause: u64,
}

#[derive(Default)]
pub(super) struct PeerHealth {
    pub(super) health: Health,
    heard_tick: u64,
    /// See [`HealthNotice::gives_up`].
    gives_up: bool,
    /// The snapshots that this replica has sent to repair it.
    pub(super) snapshots: Backoff,
    /// How many of them it has rejected, or received in vain.
    pub(super) failures: u32,
    /// Whether it has the files of the last one.
    pub(super) has_files: bool,
}

/// Attempts with pauses that double.
#[derive(Default)]
pub(in crate::host::shard) struct Backoff {
    pub(super) attempts: u32,
    pub(in crate::host::shard) next_tick: u64,
}

impl Backoff {
    pub(in crate::host::shard) fn count_attempt(&mut self, tick: u64) {
        self.next_tick = tick + (limits::REPAIR_PAUSE_TICKS << self.attempts.min(limits::REPAIR_ATTEMPTS_MAX));
        self.attempts = self.attempts.saturating_add(1);
    }
}

impl DamageState {
    pub(crate) fn reason(&self) -> Option<&String> {
        self.reason.as_ref()
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.reason.is_some()
    }

    /// Whether the tablet or the log is damaged, so that another member should lead.
    pub(crate) fn is_unsound(&self) -> bool {
        self.is_damaged() || self.has_damaged_log
    }

    pub(crate) fn is_dispensable(&self, tick: u64) -> bool {
        self.peers.values().any(|known| known.gives_up && tick <= known.heard_tick + 2 * limits::GOSSIP_TICKS)
    }

    /// Whether a handover may begin now. A damaged member may have no tablet to lead with, and each attempt holds writes.
    pub(crate) fn try_handover(&mut self, to: PeerId, tick: u64) -> bool {
        if self.health_of(to) == Health::Sound {
            return true;
        }
        let is_due = tick >= self.doubtful_handovers.next_tick;
        if is_due {
            self.doubtful_handovers.count_attempt(tick);
        }
        is_due
    }

    /// Pauses double while clients keep meeting bad blocks.
    pub(super) fn pause_rotation(&mut self, tick: u64) -> u64 {
        let was_calm = tick >= self.next_rotation_tick + limits::ROTATION_TICKS_MAX;
        let doubled = if was_calm { 0 } else { 2 * self.rotation_pause };
        self.rotation_pause = doubled.clamp(limits::ROTATION_TICKS, limits::ROTATION_TICKS_MAX);
        self.next_rotation_tick = tick + self.rotation_pause;
        self.rotation_pause
    }

    pub(crate) fn health_of(&self, peer: PeerId) -> Health {
        self.peers.get(&peer).map_or(Health::Sound, |known| known.health)
    }
}

/// The replica has met damage in its tablet, or could not open it.
pub(in crate::host::shard) fn note<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, reason: String) {
    let Some(tablet) = &replica.tablet else { return set_reason(replica, cx, Some(reason)) };
    tablet.damage().note(reason);
    watch_mark(replica, cx);
}

/// A write or a flush of the tablet has failed. The replica keeps its vote, and applies nothing until it has another tablet.
pub(in crate::host::shard) fn on_failed_write<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, reason: String) {
    if replica.group.configuration().voters.iter().all(|voter| *voter == replica.group.peer()) || planted(Mistake::FailedFlushStops) {
        return replica.stop(cx, reason);
    }
    replica.damage.write_failure = Some(reason);
    replica.close_lease(cx);
    replica.refuse_waiting(cx, NotDone::Stopped);
    watch_mark(replica, cx);
}

/// A replica that cannot apply campaigns seldom, and at other ticks than its peers. It may have to, if its log is the longest.
pub(in crate::host::shard) fn may_campaign<T>(replica: &Replica<T>, tick: u64) -> bool {
    let is_its_turn = tick.wrapping_add(replica.group.peer().0).is_multiple_of(limits::REPAIR_PAUSE_TICKS);
    !replica.repair.is_under_way() && (replica.damage.write_failure.is_none() || is_its_turn)
}

/// By the tick: a tablet that ran out of space is sound, and the next process can write to it.
pub(in crate::host::shard) fn reopen_if_room<T>(replica: &Replica<T>, cx: &mut LoopContext<'_, T>) {
    if cx.env.tick.is_multiple_of(limits::REOPEN_TICKS)
        && ran_out_of_space(replica)
        && !cx.node.has_less_than(cx.node.disk.reserve_bytes.max(limits::HELD_BYTES_MAX as u64))
        && !replica.repair.is_under_way()
    {
        cx.env.effects.push(Effect::Restart(Restart::Reopen));
    }
}

fn ran_out_of_space<T>(replica: &Replica<T>) -> bool {
    replica.failure().is_some_and(|reason| reason.contains("No space left"))
}

/// Follows the mark of the tablet, which other threads set and clear, too.
pub(in crate::host::shard) fn watch_mark<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let found = replica.tablet.as_ref().map(|tablet| tablet.damage().reason().or_else(|| replica.damage.write_failure.clone()));
    if let Some(reason) = found.filter(|reason| *reason != replica.damage.reason) {
        set_reason(replica, cx, reason);
    }
}

fn set_reason<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, reason: Option<String>) {
    let shard = replica.shard;
    cx.env.note(reason.clone().map_or(HostEvent::ReplicaRepaired { shard }, |reason| HostEvent::ReplicaDamaged { shard, reason }));
    if reason.is_none() {
        replica.writes.restart_trim();
    }
    replica.group.withhold_snapshots(reason.is_some());
    (replica.damage.reason, replica.damage.handovers, replica.damage.found_tick) = (reason, Backoff::default(), cx.env.tick);
    announce(replica, cx);
}

/// By the tick.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let tick = cx.env.tick;
    replica.damage.has_damaged_log = cx.node.log_damage.is_some();
    watch_mark(replica, cx);
    replica.damage.peers.retain(|_, known| tick <= known.heard_tick + limits::UNHEARD_TICKS);
    if health(replica) != Health::Sound && tick.is_multiple_of(limits::GOSSIP_TICKS) {
        announce(replica, cx);
    }
    if !replica.group.is_leader() {
        replica.damage.doubtful_handovers = Backoff::default();
    }
    if replica.damage.write_failure.is_some() && !may_another_answer(replica, cx) {
        rotate(replica, tick);
    }
    if let Some(to) = replica.damage.rotates_to.take().filter(|_| replica.group.is_leader() && !replica.raft.is_transferring()) {
        replica.begin_transfer(to, tick);
    }
    // Each transfer holds writes, so one that fails is repeated ever more seldom.
    if replica.damage.is_unsound()
        && !replica.raft.is_transferring()
        && !planted(Mistake::DamagedLeaderStays)
        && tick >= replica.damage.handovers.next_tick
        && let Some(to) = replica.best_successor(cx, |_| true).filter(|peer| is_sound_and_current(replica, tick, *peer))
    {
        replica.damage.handovers.count_attempt(tick);
        replica.begin_transfer(to, tick);
    }
}

pub(super) fn health<T>(replica: &Replica<T>) -> Health {
    match replica.damage.reason {
        _ if replica.repair.is_under_way() => Health::Repairing,
        Some(_) => Health::Damaged,
        None if replica.damage.has_damaged_log => Health::LogDamaged,
        None => Health::Sound,
    }
}

/// On the leader: whether a member is sound and keeps up.
pub(super) fn is_sound_and_current<T>(replica: &Replica<T>, tick: u64, peer: PeerId) -> bool {
    replica.damage.health_of(peer) == Health::Sound && replica.raft.lags().behind(tick, peer).is_none()
}

/// Tells the other members how the replica is.
pub(super) fn announce<T>(replica: &Replica<T>, cx: &mut LoopContext<'_, T>) {
    let (shard, from) = (replica.shard, replica.group.peer());
    let health = match health(replica) {
        Health::Damaged if replica.repair.has_asked() => Health::Repairing,
        health => health,
    };
    let members = replica.descriptor.iter().flat_map(|descriptor| descriptor.stores.iter().copied());
    for (to, store) in members.chain(replica.raft.correspondents()).filter(|(peer, _)| *peer != from) {
        cx.env.queue_message(store, PeerMessage::Health(HealthNotice { shard, from, to, health, gives_up: false }));
    }
}

/// Another member tells how it is.
pub(in crate::host::shard) fn on_notice<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, store: StoreId, notice: HealthNotice) {
    let HealthNotice { shard, from, to, .. } = notice;
    if to != replica.group.peer() || replica.stopped.is_some() {
        return;
    }
    let known = replica.damage.peers.entry(from).or_default();
    (known.health, known.heard_tick, known.gives_up) = (notice.health, cx.env.tick, notice.gives_up);
    match (health(replica), &replica.damage.reason) {
        (Health::Damaged, Some(reason)) if notice.gives_up && !replica.group.is_leader() => {
            replica.stop(cx, format!("{reason}; no snapshot could be installed beside it: check the free space, or replace this replica"));
        }
        (health @ Health::Sound, _) if notice.health != Health::Sound && replica.group.is_leader() => {
            let gives_up = repair::gives_up(replica, cx.env.tick, from);
            cx.env.queue_message(store, PeerMessage::Health(HealthNotice { shard, from: to, to: from, health, gives_up }));
        }
        _ => {}
    }
}

/// Ends a command that the replica cannot evaluate for `reason`. It had no effect.
pub(in crate::host::shard) fn fail<T>(replica: &Replica<T>, cx: &mut LoopContext<'_, T>, command: Command<T>, reason: &str) {
    let is_shortage = replica.is_serving() && replica.failure().is_none() && DamageMark::is_shortage(reason);
    // The scrub names the file where RocksDB does not.
    let known = replica.damage.reason().filter(|_| replica.stopped.is_none() && !reason.contains(".sst") && !reason.contains(".blob"));
    let cause = known.map_or(reason, String::as_str).replace(['\r', '\n'], " ");
    let is_searched = known.is_some() && cause.contains(DamageMark::UNKNOWN_FILE);
    let awaits_name = is_searched && cx.env.tick < replica.damage.found_tick + limits::DAMAGE_SEARCH_TICKS;
    // An earlier attempt of a retry may still be executed, which an error would deny.
    if command.tag.is_some_and(|tag| tag.is_retry) || (!is_shortage && (awaits_name || may_another_answer(replica, cx))) {
        // It is tried again, so nothing of its pipeline may pass it.
        if !command.is_beside_queue {
            command.room.halt();
        }
        return cx.env.refuse(command.token, NotDone::Stopped);
    }
    if is_shortage {
        let (shard, cause) = (replica.shard, reason.replace(['\r', '\n'], " "));
        let error = ErrorReply::new(format!("ERR shard {shard}: {cause}; the command was not executed; retry, or raise the node's limit"));
        return cx.env.done(command.token, Outcome::Reply(Reply::Error(error)));
    }
    let (shard, remedy) = (replica.shard, remedy(replica, cx));
    let search = if is_searched { " (INFO persistence will name it)" } else { "" };
    let error = ErrorReply::new(format!("DAMAGED shard {shard}: {cause}{search}; the command was not executed; {remedy}"));
    cx.env.done(command.token, Outcome::Reply(Reply::Error(error)));
}

fn is_standalone<T>(cx: &LoopContext<'_, T>) -> bool {
    cx.node.identity.membership.as_ref().is_some_and(|membership| membership.cluster == STANDALONE)
}

fn remedy<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> String {
    if ran_out_of_space(replica) {
        return "grow the volume or free disk space: the node resumes once its reserve is free".to_owned();
    }
    let is_standalone = is_standalone(cx);
    let first = if replica.failure().is_some() {
        "check the disk and restart the node"
    } else if is_standalone {
        "restart with --accept-data-loss to see what would be lost"
    } else if replica.has_other_voters() {
        "no sound replica answers: retry in a few seconds for another copy, and start any node that is down"
    } else {
        "the shard has no other replica: put a copy of the file back and restart the node"
    };
    match (&cx.env.settings.tier, is_standalone) {
        (None, _) => first.to_owned(),
        (Some(_), true) => format!("restore from the bucket into an empty --data folder, or {first}"),
        (Some(_), false) => format!("{first}, or restore the cluster from its bucket"),
    }
}

/// A command has met damage.
pub(in crate::host::shard) fn on_failed_read<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, command: Command<T>, reason: &str) {
    note(replica, cx, reason.to_owned());
    if !DamageMark::is_shortage(reason) && !may_another_answer(replica, cx) {
        rotate(replica, cx.env.tick);
    }
    fail(replica, cx, command, reason);
}

/// Chooses the next voter in the order of ids as the leader. One that cannot apply ignores that, so each further attempt goes one voter further.
fn rotate<T>(replica: &mut Replica<T>, tick: u64) {
    let (own, mut others) = (replica.group.peer(), replica.group.configuration().voters.clone());
    others.retain(|peer| *peer != own && replica.raft.lags().behind(tick, *peer).is_none());
    others.sort_unstable_by_key(|peer| (*peer < own, *peer));
    let damage = &mut replica.damage;
    if (tick >= damage.next_rotation_tick || damage.write_failure.is_some())
        && let Some(&to) = others.iter().cycle().nth(damage.doubtful_handovers.attempts as usize)
        && damage.try_handover(to, tick)
    {
        damage.rotates_to = Some(to);
        damage.pause_rotation(tick);
    }
}

/// Whether another member may lead before a client's deadline.
fn may_another_answer<T>(replica: &Replica<T>, cx: &LoopContext<'_, T>) -> bool {
    let mut others = replica.group.configuration().voters.iter().filter(|peer| **peer != replica.group.peer());
    let may_lead = |peer: PeerId| {
        matches!(replica.damage.health_of(peer), Health::Sound | Health::Repairing)
            && replica.raft.lags().behind(cx.env.tick, peer).is_none_or(|ticks| ticks <= limits::UNHEARD_TICKS)
    };
    let hands_over = replica.damage.rotates_to.is_some() || replica.raft.is_transferring();
    // A stopped replica hears nothing of the others.
    !replica.group.is_leader() || hands_over || others.any(|peer| replica.stopped.is_some() || may_lead(*peer))
}
