//! Leadership: when an elected replica begins to serve, what it forgets when it steps down, and how it hands over.

use crate::{
    host::{
        Health, NotDone,
        mail::message::{Feed, RouteChange},
        shard::{
            context::LoopContext,
            replica::{Lead, Replica},
        },
    },
    limits,
    routes::Route,
};
use std::cmp::Reverse;
use strata_base::{
    PeerId, StoreId,
    planted::{Mistake, planted},
};
use strata_raft_group::Role;

/// A planned transfer of leadership.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    pub(crate) to: PeerId,
    pub(crate) until_tick: u64,
    is_begun: bool,
}

impl<T> Replica<T> {
    /// Notices that leadership came or went.
    pub(crate) fn watch_lead(&mut self, cx: &mut LoopContext<'_, T>) {
        let term = self.group.is_leader().then(|| self.group.term());
        match (self.lead, term) {
            (Lead::Not, None) => {}
            (Lead::Elect(of) | Lead::Serving(of), Some(term)) if of == term => {}
            (Lead::Not, Some(term)) => self.lead = Lead::Elect(term),
            (_, term) => {
                self.lose_lead(cx);
                self.lead = term.map_or(Lead::Not, Lead::Elect);
            }
        }
        if let Lead::Elect(term) = self.lead
            && (self.applied.term == term || planted(Mistake::ServeBeforeOwnTerm))
            && !cx.awaits_publication()
            && !cx.node.is_stepping
        {
            // Everything that an earlier leader wrote is applied now, and with it the highest HLC of the log.
            self.lead = Lead::Serving(term);
            if !planted(Mistake::HlcOfOwn) {
                self.writes.raise_hlc(self.applied.hlc);
            }
            self.writes.raise_hlc(cx.shared.floors.of(self.shard));
            cx.feed(Feed::Lead(Box::new(self.status(cx))));
            // Other nodes hold commands until they hear of a new half.
            if self.unpublished_split(cx.node).is_some() {
                cx.env.post.announce_state()
            } else {
                cx.env.post.publish_state()
            }
            self.restart_load(cx.env.now.monotonic_ms);
            self.reopen_lease(cx);
        }
        self.refuse_if_closed(cx);
        self.learn_own_route(cx);
    }

    /// Gives a serving leader a new lease. One that has begun to give way gets none in that term.
    pub(crate) fn reopen_lease(&mut self, cx: &mut LoopContext<'_, T>) {
        if matches!(self.lead, Lead::Serving(term) if term != self.raft.transfer_term) {
            self.open_lease(cx);
        }
    }

    fn lose_lead(&mut self, cx: &mut LoopContext<'_, T>) {
        self.close_lease(cx);
        (self.raft.transfer, self.load) = (None, None);
        self.archive.lose_lead();
        self.split.lose_lead();
        cx.feed(Feed::Follow(self.shard));
        let hint = self.leader_store(cx.node.identity.store);
        self.refuse_waiting(cx, NotDone::NotLeader(hint));
        self.writes.lose_lead();
    }

    /// A closed shard answers nothing: routers hold its commands until they know of its successor.
    fn refuse_if_closed(&mut self, cx: &mut LoopContext<'_, T>) {
        if self.is_closed() {
            self.writes.forget_offloaded();
            self.close_lease(cx);
            self.refuse_waiting(cx, NotDone::NotLeader(None));
        }
    }

    /// Refuses everything that waits and certainly had no effect.
    pub(crate) fn refuse_waiting(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone) {
        self.refuse_queued(cx, why);
        self.refuse_reads(cx, why);
    }

    /// Gives leadership away where this node shall not lead, and where its clock is off and that of another member is not: where none of them is right,
    /// leaders would only change places.
    pub(crate) fn give_way(&mut self, cx: &LoopContext<'_, T>) {
        // Even an evicted member is a better leader than one that shuts down or cannot apply.
        let (node, now, is_urgent) = (&cx.node, cx.env.now, cx.node.is_leaving || self.raft.is_stuck());
        self.hand_over(cx, |store, is_due| if node.is_evicted(now) { is_urgent || is_due } else { node.clock.is_right_at(now, store) });
    }

    /// Gives leadership from a slow disk to a fast one. A member that has sent it back, as an evicted one does, is passed over for a while.
    ///
    /// The other voters that keep up must be a quorum. Otherwise the election would wait for this disk, or for a long catch-up.
    pub(crate) fn shed(&mut self, cx: &LoopContext<'_, T>) {
        let Some(descriptor) = self.descriptor.as_ref().filter(|_| self.group.is_leader()) else { return };
        let keeps_up = |peer: &PeerId| {
            let is_other = *peer != self.group.peer() && descriptor.voters.contains(peer);
            is_other && self.raft.lags.behind(cx.env.tick, *peer).is_none()
        };
        let active = self.group.progress().into_iter().filter(|member| member.is_active).map(|member| member.peer);
        let fit: Vec<StoreId> = active.filter(keeps_up).filter_map(|peer| descriptor.store_of(peer)).collect();
        if 2 * fit.len() > descriptor.voters.len() {
            let is_better = |store| !cx.node.slow_peers.contains(&store) && cx.node.clock.is_right_at(cx.env.now, store);
            self.hand_over(cx, |store, is_due| is_due && fit.contains(&store) && is_better(store));
        }
    }

    /// Begins a transfer to the best store that `may_take`. That is also told whether the store's pause after a vain handover has ended.
    fn hand_over(&mut self, cx: &LoopContext<'_, T>, may_take: impl Fn(StoreId, bool) -> bool) {
        if !self.group.is_leader() || self.raft.transfer.is_some() {
            return;
        }
        let (tick, term) = (cx.env.tick, self.group.term());
        self.raft.handovers.note_lead(term, tick);
        if let Some(to) = self.best_successor(cx, |store| may_take(store, self.raft.handovers.is_due(store, tick)))
            && let Some(store) = self.store_of(to.0)
            && self.damage.try_handover(to, tick)
        {
            self.raft.handovers.note_attempt(store, term);
            self.begin_transfer(to, tick);
        }
    }

    /// The best voter among those that are heard, and on stores that may be chosen. An idle member that has just died is as far as any other, so the
    /// last answer counts before the log.
    pub(crate) fn best_successor(&self, cx: &LoopContext<'_, T>, may_be_chosen: impl Fn(StoreId) -> bool) -> Option<PeerId> {
        let descriptor = self.descriptor.as_ref()?;
        let progress = self.group.progress().into_iter();
        let is_sound = |peer| self.damage.health_of(peer) == Health::Sound;
        // A damaged member would hand leadership back to a sound one.
        let takes_damaged = self.damage.is_unsound() || cx.node.is_leaving;
        let able = progress.filter(|member| {
            let is_heard = descriptor.store_of(member.peer).is_some_and(|store| cx.node.is_heard(store) && may_be_chosen(store));
            member.is_active && !member.in_snapshot && is_heard && descriptor.voters.contains(&member.peer)
        });
        let best = able.filter(|member| takes_damaged || is_sound(member.peer)).max_by_key(|member| {
            let keeps_up = self.raft.lags.behind(cx.env.tick, member.peer).is_none();
            let is_fast = descriptor.store_of(member.peer).is_some_and(|store| !cx.node.slow_peers.contains(&store));
            (is_sound(member.peer), keeps_up, is_fast, self.group.silent_ticks(member.peer).map(Reverse), member.matched, member.peer)
        });
        best.map(|member| member.peer)
    }

    /// A planned transfer stops evaluating, applies what is appended, then transfers: nobody's outcome is unknown because of it.
    pub(crate) fn step_transfer(&mut self, cx: &mut LoopContext<'_, T>) {
        let is_stuck = self.raft.is_stuck() || self.failure().is_some() || cx.node.disk.sheds_leaders;
        let Some(transfer) = &mut self.raft.transfer else { return };
        if !self.group.is_leader() || cx.env.tick > transfer.until_tick {
            self.raft.transfer = None;
            if self.writes.has_queued() {
                cx.touch(self.shard);
            }
        } else if !transfer.is_begun && (!self.writes.has_pending() || is_stuck) {
            transfer.is_begun = true;
            let to = transfer.to;
            // Its successor is bound by no pledge.
            if !planted(Mistake::LeaseInTransfer) {
                self.raft.transfer_term = self.group.term();
                self.close_lease(cx);
            }
            // A refusal means that leadership is lost already; the next look notices.
            let _ = self.group.transfer_leader(to);
            cx.touch(self.shard);
        }
    }

    /// Whether this replica leads a shard that somebody else could lead.
    pub(crate) fn has_other_voters(&self) -> bool {
        self.stopped.is_none() && self.group.is_leader() && self.group.configuration().voters.len() > 1
    }

    /// Notes what this replica knows of its shard's leader.
    pub(crate) fn learn_own_route(&mut self, cx: &mut LoopContext<'_, T>) {
        let Some(epoch) = self.descriptor.as_ref().map(|descriptor| descriptor.epoch) else { return };
        // Looked at in every turn, and almost never news. What others tell meanwhile is newer than this, or agrees with it.
        let standing = Some((epoch, self.group.term(), self.leader_store(cx.node.identity.store)));
        if self.raft.routed == standing {
            return;
        }
        self.raft.routed = standing;
        let leader = self.leader_store(cx.node.identity.store);
        cx.env.note_leader(&mut self.raft.told_leader, (self.shard, self.group.term()), self.group.role(), leader);
        self.descriptor
            .iter()
            .for_each(|descriptor| cx.env.post.route(RouteChange::Learned(Route::of(descriptor, self.group.term(), leader))));
    }

    /// Where the leader of a replica's shard lies, as far as the replica knows.
    pub(crate) fn leader_store(&self, own: StoreId) -> Option<StoreId> {
        match self.group.role() {
            Role::Leader => Some(own),
            Role::Follower(Some(peer)) => self.descriptor.as_ref()?.store_of(peer),
            Role::Follower(None) | Role::Candidate => None,
        }
    }

    /// Notes at every tick whether it knows a leader, and as the leader who keeps up.
    pub(crate) fn look_around(&mut self, tick: u64) {
        self.raft.leaderless_since = match self.group.role() {
            Role::Leader | Role::Follower(Some(_)) => None,
            Role::Follower(None) | Role::Candidate => self.raft.leaderless_since.or(Some(tick)),
        };
        if self.group.is_leader() {
            self.raft.lags.look(tick, self.group.term(), self.group.committed(), &self.group.progress());
        }
    }

    pub(crate) fn begin_transfer(&mut self, to: PeerId, tick: u64) {
        self.raft.transfer = Some(Transfer { to, until_tick: tick + limits::TRANSFER_TICKS, is_begun: false });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::{host_with_voters, tick};

    #[test]
    fn a_leader_that_began_a_transfer_before_it_served_has_no_lease() {
        for transfers in [false, true] {
            let mut host = host_with_voters(1);
            (1..=40).for_each(|nth| drop(tick(&mut host, 50 * nth)));
            let mut turn = host.shards();
            let replica = turn.replicas.values_mut().next().expect("it is there");
            replica.close_lease(&mut turn.cx);
            replica.lead = Lead::Elect(replica.group.term());
            if transfers {
                replica.begin_transfer(PeerId(2), turn.cx.env.tick);
                replica.step_transfer(&mut turn.cx);
            }
            replica.watch_lead(&mut turn.cx);
            assert_eq!((replica.is_serving(), replica.reads.has_lease()), (true, !transfers));
        }
    }
}
