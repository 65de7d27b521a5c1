//! Reads from followers: a follower answers what it has applied, as long as that is not older than a bound.
//!
//! ```text
//!  follower's node                                        leader's node
//!  AskCommitted { round, [shard, …] }      ───────►       its lease lasts: nobody else can lead
//!  has applied that much                   ◄───────       Committed { round, [(shard, term, committed), …] }
//!  └─ reads until `staleness_millis` after the question
//! ```
//!
//! - Whatever was acknowledged before the question was asked is committed when it is answered. A follower that has applied that much is no older than its
//!   question, and later entries only make it younger.
//! - The bound counts from the question by the follower's own monotonic clock, so that no two clocks are compared, and no message is too slow.
//! - Nobody asks for shards that nobody reads here. The first read waits for the answer; where none comes, the leader is to be asked.
//! - Without leases a leader would have to ask a quorum for each answer: then followers read nothing.

use super::lease::ReadLease;
use crate::host::{
    Led, PeerMessage,
    mail::message::RouteChange,
    shard::{ShardTurn, context::LoopContext, replica::Replica},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
};
use strata_base::{
    ShardId, StoreId,
    planted::{Mistake, planted},
};

/// The questions of a node to leaders.
#[derive(Debug)]
pub(crate) struct FollowerReads {
    /// The last round.
    number: u64,
    /// When each round that may still be answered was asked, in monotonic milliseconds.
    asked_ms: BTreeMap<u64, u64>,
}

impl FollowerReads {
    /// Of a new life of the process: a late answer to an earlier one is none to its questions.
    pub(crate) fn of_life(life: u64) -> FollowerReads {
        FollowerReads { number: life >> 1, asked_ms: BTreeMap::new() }
    }
}

/// What a follower must have applied before it may read on, and until when it may then, in monotonic milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Awaited {
    index: u64,
    until_ms: u64,
}

impl<T> ShardTurn<'_, T> {
    /// By the tick: followers can be read, and ask their leaders in time for those shards that are.
    pub(in crate::host::shard) fn keep_follower_reads(&mut self) {
        let (now_ms, staleness_ms) = (self.cx.env.now.monotonic_ms, self.cx.env.settings.staleness_millis);
        if staleness_ms == 0 {
            return;
        }
        let mut questions: BTreeMap<StoreId, Vec<ShardId>> = BTreeMap::new();
        for (&shard, replica) in self.replicas.iter_mut() {
            replica.open_follower_lease(&mut self.cx);
            if let Some(lease) = &replica.reads.follower_lease {
                let ends_soon = lease.until_ms.load(Ordering::Relaxed) < now_ms + staleness_ms / 2;
                // One that waits for what it asked about has more to do than to ask.
                let leader = replica.leader_store(self.cx.node.identity.store).filter(|_| ends_soon && replica.reads.awaited.is_none());
                if let Some(leader) = leader.filter(|_| lease.is_wanted.swap(false, Ordering::Relaxed)) {
                    questions.entry(leader).or_default().push(shard);
                }
            }
        }
        self.cx.shared.follower_reads.asked_ms.retain(|_, asked_ms| *asked_ms + staleness_ms > now_ms);
        if questions.is_empty() {
            return;
        }
        self.cx.shared.follower_reads.number += 1;
        let round = self.cx.shared.follower_reads.number;
        self.cx.shared.follower_reads.asked_ms.insert(round, now_ms);
        for (to, shards) in questions {
            self.cx.env.queue_message(to, PeerMessage::AskCommitted { round, shards });
        }
    }

    /// A follower asks how far shards are. Those are told that this node surely leads now; the lease of the others is prolonged for the next question.
    pub(crate) fn on_ask_committed(&mut self, from: StoreId, round: u64, shards: Vec<ShardId>) {
        let is_led = |replica: &&Replica<T>| {
            let lease = replica.reads.lease.as_ref();
            lease.is_some_and(|lease| {
                lease.is_wanted.store(true, Ordering::Relaxed);
                self.cx.env.now.monotonic_ms < lease.until_ms.load(Ordering::SeqCst) || planted(Mistake::FollowersUnproven)
            })
        };
        let replicas = shards.iter().filter_map(|shard| self.replicas.get(shard).map(|replica| &**replica)).filter(is_led);
        let led: Vec<Led> = replicas
            .map(|replica| Led {
                shard: replica.shard,
                term: replica.group.term(),
                committed: replica.writes.durability.acknowledged(replica.group.committed()),
            })
            .collect();
        if !led.is_empty() {
            self.cx.env.queue_message(from, PeerMessage::Committed { round, led });
        }
    }

    /// The leader's answer.
    pub(crate) fn on_committed(&mut self, round: u64, led: &[Led]) {
        let Some(asked_ms) = self.cx.shared.follower_reads.asked_ms.get(&round).copied() else { return };
        for Led { shard, committed, .. } in led {
            let Some(replica) = self.replicas.get_mut(shard) else { continue };
            replica.reads.awaited = Some(Awaited { index: *committed, until_ms: asked_ms + self.cx.env.settings.staleness_millis });
            replica.settle_follower_read();
        }
    }
}

impl<T> Replica<T> {
    /// A follower that has applied what it waited for may be read on.
    pub(crate) fn settle_follower_read(&mut self) {
        let applied = self.applied.index;
        let is_there = |awaited: &mut Awaited| awaited.index <= applied || planted(Mistake::FollowersUnproven);
        // A snapshot brought another tablet: what was applied there says nothing of the one that is read.
        let lease = self.reads.follower_lease.as_ref().filter(|lease| lease.generation == self.generation);
        if let (Some(awaited), Some(lease)) = (self.reads.awaited.take_if(is_there), lease) {
            lease.until_ms.fetch_max(awaited.until_ms, Ordering::SeqCst);
        }
    }

    /// A follower has a lease as long as it follows, and another one for each tablet: a snapshot brings a new one.
    fn open_follower_lease(&mut self, cx: &mut LoopContext<'_, T>) {
        let is_sound = self.stopped.is_none() && !self.damage.is_damaged() && !self.recovery.is_diverged;
        let follows = !self.group.is_leader() && !self.is_closed() && is_sound;
        let generation = self.tablet.is_some().then_some(self.generation).filter(|_| follows);
        let known = self.reads.follower_lease.as_ref().map(|lease| lease.generation);
        if generation != known {
            let lease = self.tablet.clone().filter(|_| follows).map(|tablet| Arc::new(cx.new_lease(self, tablet)));
            cx.env.post.route(RouteChange::FollowerLease(self.shard, lease.clone()));
            (self.reads.follower_lease, self.reads.awaited) = (lease, None);
        }
        if let Some(lease) = &self.reads.follower_lease {
            lease.ahead_ms.store(cx.ahead_ms(), Ordering::Relaxed);
        }
    }
}

impl ReadLease {
    /// Whether reads are allowed at a moment, in monotonic milliseconds.
    pub fn lasts(&self, now_ms: u64) -> bool {
        now_ms < self.until_ms.load(Ordering::SeqCst)
    }
}
