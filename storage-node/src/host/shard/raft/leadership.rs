//! Leadership: when an elected replica begins to serve, what it forgets when it steps down, and how it hands over.

use crate::{
    host::{
        NotDone,
        shard::{
            archive_feed::Feed,
            context::{LoopContext, RouteChange},
            replica::{Lead, Replica, Transfer},
            write::prefetch::Prefetches,
        },
    },
    limits,
    routes::Route,
};
use strata_base::{
    Hlc, PeerId, StoreId,
    planted::{Mistake, planted},
};
use strata_kv::watches::Tickets;
use strata_raft_group::Role;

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
        {
            // Everything that an earlier leader wrote is applied now, and with it the highest HLC of the log.
            self.lead = Lead::Serving(term);
            if !planted(Mistake::HlcOfOwn) {
                self.hlc = self.hlc.max(self.applied.hlc);
            }
            cx.shared.feed.extend(cx.archive.first.is_some().then(|| Feed::Log(self.status().lead_event(cx.archive))));
            self.open_lease(cx);
        }
        self.refuse_if_closed(cx);
        self.learn_own_route(cx);
    }

    fn lose_lead(&mut self, cx: &mut LoopContext<'_, T>) {
        self.close_lease(cx);
        if !planted(Mistake::OverlayKept) {
            self.overlay.clear();
        }
        self.tickets = Tickets::default();
        self.prefetches = Prefetches::default();
        self.expiry.rewind();
        self.transfer = None;
        self.last_place = None;
        self.thaws.clear();
        (self.closing, self.closed, self.compared_ends) = (None, Hlc::ZERO, 0);
        cx.shared.feed.push(Feed::Follow(self.shard));
        let hint = self.leader_store(cx.node.identity.store);
        self.refuse_waiting(cx, NotDone::NotLeader(hint));
        (self.must_drain, self.aside) = (false, None);
    }

    /// A closed shard answers nothing: routers hold its commands until they know of its successor.
    fn refuse_if_closed(&mut self, cx: &mut LoopContext<'_, T>) {
        if self.is_closed() {
            self.aside = None;
            self.close_lease(cx);
            self.refuse_waiting(cx, NotDone::NotLeader(None));
        }
    }

    /// Refuses everything that waits and certainly had no effect.
    pub(crate) fn refuse_waiting(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone) {
        self.abandon_staged(cx, why);
        self.refuse_questions(cx, why);
        self.queue_bytes = 0;
        for queued in std::mem::take(&mut self.queue).into_iter().chain(self.waiting.take_all()) {
            cx.env.refuse(queued.command.token, why);
        }
        let under_barriers = std::mem::take(&mut self.barriers).into_iter().flat_map(|barrier| barrier.readings);
        for reading in std::mem::take(&mut self.readings).into_iter().chain(under_barriers) {
            cx.env.refuse(reading.into_token(), why);
        }
    }

    /// Gives leadership away where this node shall not lead, and where its clock is off and that of another member is not: where none of them is right,
    /// leaders would only change places.
    pub(crate) fn give_way(&mut self, cx: &mut LoopContext<'_, T>) {
        let may_take = |store| cx.node.is_evicted(cx.env.now) || cx.node.clock.is_right_at(cx.env.now, store);
        if self.group.is_leader()
            && self.transfer.is_none()
            && let Some(to) = self.best_successor(cx, may_take)
        {
            self.transfer = Some(Transfer { to, until_tick: cx.env.tick + limits::TRANSFER_TICKS, is_begun: false });
        }
    }

    /// The voter that is furthest among those that are heard, and on stores that may be chosen.
    pub(crate) fn best_successor(&self, cx: &LoopContext<'_, T>, may_be_chosen: impl Fn(StoreId) -> bool) -> Option<PeerId> {
        let descriptor = self.descriptor.as_ref()?;
        let progress = self.group.progress().into_iter();
        let able = progress.filter(|member| {
            let is_heard =
                descriptor.store_of(member.peer).is_some_and(|store| cx.node.is_heard(store, cx.env.tick) && may_be_chosen(store));
            member.is_active && !member.in_snapshot && is_heard && descriptor.voters.contains(&member.peer)
        });
        able.max_by_key(|member| (member.matched, member.peer)).map(|member| member.peer)
    }

    /// A planned transfer stops evaluating, applies what is appended, then transfers: nobody's outcome is unknown because of it.
    pub(crate) fn step_transfer(&mut self, cx: &mut LoopContext<'_, T>) {
        let Some(transfer) = &mut self.transfer else { return };
        if !self.group.is_leader() || cx.env.tick > transfer.until_tick {
            self.transfer = None;
            if !self.queue.is_empty() {
                cx.touch(self.shard);
            }
        } else if !transfer.is_begun && (self.pending.is_empty() || self.held_ticks > limits::HELD_TICKS_MAX) {
            transfer.is_begun = true;
            let to = transfer.to;
            // Its successor is bound by no pledge.
            if !planted(Mistake::LeaseInTransfer) {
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
        if self.routed == standing {
            return;
        }
        self.routed = standing;
        let leader = self.leader_store(cx.node.identity.store);
        cx.env.note_leader(&mut self.told_leader, (self.shard, self.group.term()), self.group.role(), leader);
        cx.shared.route_changes.extend(self.route(cx.node.identity.store).map(RouteChange::Learned));
    }

    pub(crate) fn route(&self, own: StoreId) -> Option<Route> {
        let descriptor = self.descriptor.as_ref()?;
        Some(Route {
            shard: self.shard,
            table: descriptor.table,
            slots: descriptor.slots,
            epoch: descriptor.epoch,
            term: self.group.term(),
            leader: self.leader_store(own),
            stores: descriptor.stores.iter().map(|(_, store)| *store).collect(),
        })
    }

    /// Where the leader of a replica's shard lies, as far as the replica knows.
    pub(crate) fn leader_store(&self, own: StoreId) -> Option<StoreId> {
        match self.group.role() {
            Role::Leader => Some(own),
            Role::Follower(Some(peer)) => self.descriptor.as_ref()?.store_of(peer),
            Role::Follower(None) | Role::Candidate => None,
        }
    }
}
