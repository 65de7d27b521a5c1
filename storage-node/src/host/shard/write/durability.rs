//! When the writes of a table are acknowledged, if it is not simply at their commit.
//!
//! **Two zones.** Raft's group commit makes an entry wait for a voter in another zone. While no such voter keeps up, the leader refuses writes and
//! commits by a plain majority, so that reads, repairs and changes of this very setting go on. Each reply is therefore checked once more, in
//! [`may_acknowledge`].
//!
//! **Received.** Followers report an entry as soon as it is in their memory, and the leader replies when a quorum has. Commit, apply and archive
//! still wait for the fsync, so Raft is unchanged. Reads wait until what was acknowledged is applied.

use crate::{
    host::{
        Outcome, PeerMessage,
        shard::{context::LoopContext, replica::Replica},
    },
    limits,
};
use std::collections::BTreeMap;
use strata_base::PeerId;
use strata_node_api::Durability;
use strata_raft_group::{LogEntry, Place, Role};

/// What a replica remembers for that. All but the setting is of one term as the leader.
#[derive(Debug, Default)]
pub(crate) struct DurabilityState {
    setting: Durability,
    /// The version of the catalog that the setting is from.
    version: u64,
    /// The voters in other zones than this node's.
    remote: Vec<PeerId>,
    /// Whether two zones are asked for, and none of these voters keeps up.
    is_one_zone: bool,
    /// The last entry that each follower has reported.
    received: BTreeMap<PeerId, Place>,
    /// The last entry that was acknowledged before its commit, or 0.
    acknowledged: u64,
}

impl DurabilityState {
    /// Whether the reply to a write needs an entry even if it changed nothing: it may repeat the reply to one that did.
    pub(super) fn needs_entry(&self) -> bool {
        self.setting != Durability::default()
    }

    pub(super) fn is_early(&self) -> bool {
        self.setting.on_receipt
    }

    pub(super) fn refuses_writes(&self) -> bool {
        self.is_one_zone
    }

    /// The last entry whose writes a client may know of, given the commit index.
    pub(crate) fn acknowledged(&self, committed: u64) -> u64 {
        self.acknowledged.max(committed)
    }

    pub(super) fn lose_lead(&mut self) {
        *self = DurabilityState { setting: self.setting, version: self.version, ..DurabilityState::default() };
    }
}

/// Before each round: follows the catalog, the members and their zones. Raft keeps its commit groups in memory only.
pub(in crate::host::shard) fn watch<T>(replica: &mut Replica<T>, cx: &LoopContext<'_, T>) {
    let (catalog, Some(descriptor)) = (cx.node.routes.catalog(), &replica.descriptor) else { return };
    let state = &mut replica.writes.durability;
    if std::mem::replace(&mut state.version, catalog.version) != catalog.version {
        state.setting = catalog.durability_of(descriptor.table);
    }
    if !state.setting.in_two_zones || !replica.group.is_leader() {
        state.is_one_zone = false;
        return replica.group.commit_with_one_of(&[]);
    }
    let zone = |store| cx.node.routes.node(store).map(|node| &node.zone);
    let is_remote = |store| zone(store).zip(zone(cx.node.identity.store)).is_some_and(|(other, own)| other != own);
    let remote = descriptor.stores.iter().filter(|(peer, store)| descriptor.voters.contains(peer) && is_remote(*store));
    state.remote = remote.map(|(peer, _)| *peer).collect();
    let keeps_up = |peer: &PeerId| replica.raft.lags().behind(cx.env.tick, *peer).is_none_or(|ticks| ticks <= limits::LAG_TICKS_MAX);
    // A voter whose disk hangs still answers, and has all that is committed.
    let is_stuck = replica
        .writes
        .pending
        .values()
        .next()
        .is_some_and(|oldest| oldest.proposed_ms + limits::COMMAND_DEADLINE_MILLIS < cx.env.now.monotonic_ms);
    state.is_one_zone = is_stuck || !state.remote.iter().any(keeps_up);
    let (configuration, own) = (replica.group.configuration(), replica.group.peer());
    let can_commit = |voters: &[PeerId]| can_commit_by_groups(voters, &state.remote, |peer| *peer == own || keeps_up(peer));
    let waits_for_zone = !state.is_one_zone && can_commit(&configuration.voters) && can_commit(&configuration.outgoing);
    replica.group.commit_with_one_of(if waits_for_zone { &state.remote } else { &[] });
}

/// Raft asks each side of a joint change for both groups, if it has both. The old side's only local voter may be the dead one that the leader
/// replaces, and the change would never end.
fn can_commit_by_groups(voters: &[PeerId], remote: &[PeerId], keeps_up: impl Fn(&PeerId) -> bool) -> bool {
    let group = |is_remote: bool| voters.iter().filter(move |peer| remote.contains(peer) == is_remote);
    [false, true].into_iter().any(|is_remote| group(is_remote).next().is_none())
        || [false, true].into_iter().all(|is_remote| group(is_remote).any(&keeps_up))
}

/// Whether the clients of an applied entry may hear of it. A leader that has stepped down cannot tell which zones have it.
pub(super) fn may_acknowledge<T>(replica: &Replica<T>, index: u64) -> bool {
    let DurabilityState { setting, remote, .. } = &replica.writes.durability;
    !setting.in_two_zones || replica.group.progress().iter().any(|member| member.matched >= index && remote.contains(&member.peer))
}

/// A follower has taken entries up to this one. If it is of the leader's term, both logs are the same up to it.
pub(in crate::host::shard) fn report_receipt<T>(replica: &Replica<T>, cx: &mut LoopContext<'_, T>, last: &LogEntry) {
    if replica.writes.durability.is_early()
        && last.term == replica.group.term()
        && matches!(replica.group.role(), Role::Follower(_))
        && let Some(leader) = replica.leader_store(cx.node.identity.store)
    {
        cx.env.queue_message(
            leader,
            PeerMessage::Received { shard: replica.shard, peer: replica.group.peer(), term: last.term, index: last.index },
        );
    }
}

/// The leader hears of that.
pub(in crate::host::shard) fn on_receipt<T>(replica: &mut Replica<T>, peer: PeerId, place: Place) {
    let known = replica.writes.durability.received.entry(peer).or_insert(place);
    *known = place.max(*known);
}

/// Replies to the writes that a quorum has received.
pub(in crate::host::shard) fn acknowledge_received<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    if !replica.writes.durability.is_early() || !replica.is_serving() {
        return;
    }
    let (state, pending, group) = (&mut replica.writes.durability, &mut replica.writes.pending, &replica.group);
    if pending.values().next().is_none_or(|oldest| oldest.proposed_ms + limits::UNSYNCED_MILLIS_MAX < cx.env.now.monotonic_ms) {
        return;
    }
    for (index, entry) in pending.range_mut(state.acknowledged + 1..) {
        let followers = state.received.iter().filter(|(_, last)| last.term == entry.term && last.index >= *index);
        let holders: Vec<PeerId> = followers.map(|(peer, _)| *peer).chain([group.peer()]).collect();
        let has_zones = !state.setting.in_two_zones || holders.iter().any(|peer| state.remote.contains(peer));
        if entry.term != group.term() || entry.must_commit || !has_zones || !group.configuration().is_quorum(&holders) {
            break;
        }
        state.acknowledged = *index;
        replica.reads.hold_lease_reads(true);
        entry.replies.drain(..).for_each(|(token, reply)| cx.env.done(token, Outcome::Reply(reply)));
        cx.touch(replica.shard);
    }
}
