//! Which stores hold the replicas of a shard. One path for every reason to change that:
//!
//! ```text
//! a voter cannot stay, or would be better elsewhere       Cause, the most urgent first
//!   ├─ the shard is in a joint change, or has no leader that reports   → wait
//!   ├─ its leader sends, or its new store receives, all that it may    → wait
//!   ├─ another store can take a replica                                → add a learner there
//!   ├─ none can, and the voter stopped, but its store goes on          → remove it, and add a learner in its place, in one change
//!   └─ none can, and its store has been silent for too long            → remove it: two voters bear as much as three of which one is dead
//! the shard has a learner
//!   ├─ it cannot stay itself, or nothing needs it any more             → remove it
//!   ├─ it has not caught up                                            → wait
//!   ├─ it takes the place of the leader                                → another voter leads first
//!   └─ otherwise                                                       → it becomes a voter, in one change with the removal of the one it replaces
//! the shard has more voters than declared                              → remove the one that is needed least
//! ```
//!
//! Nothing is remembered from plan to plan: which voter a learner replaces is decided again when it has caught up. A move is begun only if it narrows the
//! difference between two stores by more than a band, and finished if it does not widen it, so that no replica goes to and fro.

use crate::{
    copies::{Copies, Purpose},
    policy::Policy,
    replica_balance::{Better, Movable, first_to_leave, makes_way},
    step::{Action, Cause, Plan, Reason, Waiting},
    stores::Stores,
    view::{LATER_PEERS_FROM, MemberView, NodeState, NodeView, ShardView, View},
};
use std::collections::BTreeMap;
use strata_base::{PeerId, ShardId, StoreId};

/// When the turn of a shard comes that needs a replica elsewhere; the least one is first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    /// The shard that the loss of another store would hurt most.
    working_voters: usize,
    /// How urgent the cause is; none where the shard only has fewer or more voters than declared.
    urgency: Option<u8>,
    /// Breaks ties: the position in the view.
    position: usize,
}

/// The plan so far, and what it is made from.
struct Moves<'a> {
    view: &'a View,
    policy: &'a Policy,
    plan: Plan,
    /// What each store will hold once every move is finished.
    stores: Stores<'a>,
    /// Who makes way in each shard that has a member too many, and why.
    makes_way: BTreeMap<ShardId, (&'a MemberView, Option<Cause>)>,
    /// Whether all nodes report but those that are given up. One that is away for a moment has not lost its replicas, and whoever takes others meanwhile would
    /// give them back; nor is it known how full its disk is.
    is_everyone_there: bool,
    copies: Copies,
}

/// Moves replicas to where they belong.
pub(crate) fn moves(view: &View, policy: &Policy) -> Plan {
    let mut moves = Moves::open(view, policy);
    moves.finish_in_mind();
    view.shards.iter().for_each(|shard| moves.go_on(shard));
    let others = view.shards.iter().enumerate().filter(|(_, shard)| learner(shard).is_none());
    let mut needs: Vec<(Turn, &ShardView)> = others.filter_map(|(position, shard)| Some((moves.turn(position, shard)?, shard))).collect();
    needs.sort_by(|(one, _), (other, _)| one.cmp(other));
    let is_balanceable = needs.is_empty() && moves.is_everyone_there;
    needs.into_iter().for_each(|(_, shard)| moves.begin(shard));
    if is_balanceable {
        moves.balance();
    }
    moves.plan
}

fn learner(shard: &ShardView) -> Option<&MemberView> {
    shard.members.iter().find(|member| !member.is_voter)
}

impl<'a> Moves<'a> {
    fn open(view: &'a View, policy: &'a Policy) -> Moves<'a> {
        let is_there = |(store, node): (&StoreId, &NodeView)| {
            node.is_leaving || node.state == NodeState::Lost || node.is_missing(policy) || view.is_able(*store, policy)
        };
        Moves {
            view,
            policy,
            is_everyone_there: view.nodes.iter().all(is_there),
            plan: Plan::default(),
            stores: Stores::open(view, policy),
            makes_way: BTreeMap::new(),
            copies: Copies::new(policy),
        }
    }

    fn lacks_voter(&self, shard: &ShardView) -> bool {
        shard.voters().count() < self.policy.voters_of(shard)
    }

    fn purpose(&self, shard: &ShardView, cause: Option<Cause>) -> Purpose {
        if self.lacks_voter(shard) || cause.is_some_and(Cause::is_loss) { Purpose::Repair } else { Purpose::Move }
    }

    fn has_spare_voter(&self, shard: &ShardView) -> bool {
        shard.voters().count() > self.policy.voters_of(shard)
    }

    /// The voter that can stay least, if there is one that cannot; the leader last, since another voter must lead before it goes. Whoever leads goes on,
    /// whatever an older report says of it: it leaves only with its node.
    fn worst<'s>(&self, shard: &'s ShardView) -> Option<(&'s MemberView, Cause)> {
        let cause = |member: &'s MemberView| {
            let cause = self.stores.cause(member)?;
            (Some(member.peer) != shard.leader || matches!(cause, Cause::Leaving(_))).then_some((member, cause))
        };
        shard.voters().filter_map(cause).min_by_key(|(member, cause)| (cause.urgency(), Some(member.peer) == shard.leader, member.peer))
    }

    /// When the shard's turn comes, if it needs a change.
    fn turn(&self, position: usize, shard: &ShardView) -> Option<Turn> {
        let worst = self.worst(shard).map(|(_, cause)| cause);
        let cause = worst.or_else(|| self.crowded(shard).map(|(voter, _)| Cause::Crowded(voter.store)));
        let is_needed = cause.is_some() || self.lacks_voter(shard) || self.has_spare_voter(shard);
        let working_voters = shard.voters().filter(|member| self.stores.stays(shard, member)).count();
        is_needed.then_some(Turn { working_voters, urgency: cause.map(Cause::urgency), position })
    }

    /// The store whose replica leads, where the shard is free for a change.
    fn leader(&mut self, shard: &ShardView) -> Option<StoreId> {
        if shard.is_joint {
            self.plan.waiting.push(Waiting::JointChange { shard: shard.shard });
            return None;
        }
        let leader = shard.leading().map(|member| member.store).filter(|store| self.view.is_able(*store, self.policy));
        if leader.is_none() {
            self.plan.waiting.push(Waiting::NoLeader { shard: shard.shard });
        }
        leader
    }

    /// Begins the change that a shard without a learner needs.
    fn begin(&mut self, shard: &ShardView) {
        let Some(leader) = self.leader(shard) else { return };
        let worst = self.worst(shard);
        if self.has_spare_voter(shard) {
            return self.remove_spare(shard, leader);
        }
        let purpose = self.purpose(shard, worst.map(|(_, cause)| cause));
        if !self.copies.may_send(leader, purpose) {
            return self.plan.waiting.push(Waiting::MovesInFlight { shard: shard.shard });
        }
        if worst.is_none() && !self.lacks_voter(shard) {
            let Some((voter, store)) = self.crowded(shard) else { return };
            return self.copy_in_turn(shard, leader, store, Some((voter, Cause::Crowded(voter.store))));
        }
        if let Some(store) = self.stores.best(shard, worst.map(|(member, _)| member.peer)) {
            return self.copy_in_turn(shard, leader, store, worst);
        }
        let reason = worst.map_or(Reason::TooFewVoters, |(_, cause)| Reason::Needed(cause));
        match worst {
            Some((member, Cause::Stopped(store))) if self.view.is_able(store, self.policy) => {
                if !self.can_do_without(shard, member) {
                    return self.plan.waiting.push(Waiting::QuorumAtRisk { shard: shard.shard });
                }
                if !self.copies.may_receive(store, purpose) {
                    return self.plan.waiting.push(Waiting::MovesInFlight { shard: shard.shard });
                }
                let peer = PeerId(LATER_PEERS_FROM + shard.epoch.0);
                let (shard_epoch, leaves) = (shard.epoch, member.peer);
                self.copies.add(shard, store, purpose, true);
                let action = Action::ReplaceInPlace { shard: shard.shard, shard_epoch, leader, peer, store, leaves };
                self.plan.step(self.view, action, reason);
            }
            // With its last replica gone its pod can come back with an empty disk, which takes them again. Not where its zone is away: then it has nowhere to
            // run, and what is on its disk may be needed.
            Some((member, Cause::Silent(store))) if !self.lacks_voter(shard) && self.is_zone_there(store) => {
                match self.can_do_without(shard, member) {
                    true => self.remove_voter(shard, leader, member, reason),
                    false => self.plan.waiting.push(Waiting::QuorumAtRisk { shard: shard.shard }),
                }
            }
            _ if !self.view.nodes.keys().any(|store| self.stores.is_free(shard, *store)) => {
                self.plan.waiting.push(Waiting::NoFreeNode { shard: shard.shard, cause: worst.map(|(_, cause)| cause) });
            }
            _ => self.plan.waiting.push(Waiting::NoCandidate { shard: shard.shard, cause: worst.map(|(_, cause)| cause) }),
        }
    }

    /// Begins a copy to the best store, in place of a voter if one goes. If that store is busy, another one takes the replica, or the shard waits.
    fn copy_in_turn(&mut self, shard: &ShardView, leader: StoreId, best: StoreId, goes: Option<(&MemberView, Cause)>) {
        let (voter, cause) = goes.unzip();
        let purpose = self.purpose(shard, cause);
        let is_busy = |store: StoreId| !self.copies.may_receive(store, purpose);
        // A store above the mean passes a replica on later. Only a repair is worth that second copy, and only if its sender would idle.
        let is_urgent = purpose == Purpose::Repair && self.copies.sends_nothing(leader);
        let other = || {
            let other = self.stores.best_avoiding(shard, voter.map(|voter| voter.peer), is_busy)?;
            (!is_busy(other) && (is_urgent || self.stores.is_below_mean(other))).then_some(other)
        };
        match if is_busy(best) { other() } else { Some(best) } {
            Some(store) => self.add_learner(shard, leader, store, voter.map(|voter| voter.store), cause),
            None => self.plan.waiting.push(Waiting::MovesInFlight { shard: shard.shard }),
        }
    }

    /// Whether the pod of a store that is silent may run elsewhere, as far as is known.
    fn is_zone_there(&self, store: StoreId) -> bool {
        let Some(zone) = self.view.nodes.get(&store).map(|node| &node.location.zone) else { return false };
        let is_there = |(other, node): (&StoreId, &NodeView)| node.location.zone == *zone && self.view.is_able(*other, self.policy);
        zone.is_empty() || self.view.nodes.iter().any(is_there)
    }

    /// Whether the others have a quorum of sound copies. Only its own report says that a copy is sound.
    fn can_do_without(&self, shard: &ShardView, member: &MemberView) -> bool {
        let others = || shard.voters().filter(|other| other.peer != member.peer);
        let counts = |other: &&MemberView| other.is_active && other.is_sound() && self.view.is_able(other.store, self.policy);
        others().filter(counts).count() >= Policy::quorum(others().count())
    }

    fn add_learner(&mut self, shard: &ShardView, leader: StoreId, store: StoreId, from: Option<StoreId>, cause: Option<Cause>) {
        let (shard_epoch, peer) = (shard.epoch, PeerId(LATER_PEERS_FROM + shard.epoch.0));
        let reason = cause.map_or(Reason::TooFewVoters, Reason::Needed);
        self.copies.add(shard, store, self.purpose(shard, cause), true);
        self.stores.add(store, shard);
        from.iter().for_each(|from| self.stores.remove(*from, shard));
        self.plan.step(self.view, Action::AddLearner { shard: shard.shard, shard_epoch, leader, peer, store }, reason);
    }

    fn remove_voter(&mut self, shard: &ShardView, leader: StoreId, voter: &MemberView, reason: Reason) {
        let action = Action::RemoveVoter { shard: shard.shard, shard_epoch: shard.epoch, leader, peer: voter.peer };
        self.plan.step(self.view, action, reason);
    }

    /// Removes a voter from a shard that has more than declared.
    fn remove_spare(&mut self, shard: &ShardView, leader: StoreId) {
        let Some((voter, _)) = self.makes_way.get(&shard.shard).copied() else { return };
        if Some(voter.peer) == shard.leader {
            return self.make_way(shard, voter);
        }
        if !self.can_do_without(shard, voter) {
            return self.plan.waiting.push(Waiting::QuorumAtRisk { shard: shard.shard });
        }
        self.remove_voter(shard, leader, voter, Reason::TooManyVoters);
    }

    /// Decides who makes way in every shard that has a member too many. Each is judged as if all other moves were finished, which takes a second look: the first
    /// one cannot know who makes way in the shards behind it.
    fn finish_in_mind(&mut self) {
        let has_many = |shard: &&ShardView| shard.members.len() > self.policy.voters_of(shard);
        let under_way: Vec<&ShardView> = self.view.shards.iter().filter(has_many).collect();
        for shard in under_way.iter().chain(&under_way) {
            self.makes_way.remove(&shard.shard).iter().for_each(|(member, _)| self.stores.add(member.store, shard));
            let Some((member, cause)) = self.makes_way(shard) else { continue };
            self.stores.remove(member.store, shard);
            self.makes_way.insert(shard.shard, (member, cause));
        }
    }

    /// Who makes way in a shard, and why; no cause where it only has more voters than declared. None where a learner is needed beside all voters, or not at all.
    fn makes_way<'s>(&self, shard: &'s ShardView) -> Option<(&'s MemberView, Option<Cause>)> {
        let has_spare = self.has_spare_voter(shard);
        match (learner(shard), self.worst(shard)) {
            (Some(_), _) if has_spare => None,
            (_, Some((voter, cause))) => Some((voter, Some(cause))),
            (None, None) => first_to_leave(&self.stores, shard).map(|voter| (voter, None)),
            (Some(_), None) if self.lacks_voter(shard) => None,
            (Some(learner), None) => makes_way(&self.stores, shard, learner).map(|(voter, cause)| (voter, Some(cause))),
        }
    }

    /// Takes the next step for a shard with a learner.
    fn go_on(&mut self, shard: &ShardView) {
        let Some(learner) = learner(shard) else { return };
        let replaced = self.makes_way.get(&shard.shard).copied();
        let cause = replaced.and_then(|(_, cause)| cause);
        self.copies.add(shard, learner.store, self.purpose(shard, cause), !self.stores.may_refuse_copy(learner.store, shard));
        let Some(leader) = self.leader(shard) else { return };
        let is_spare = replaced.is_none() && !self.lacks_voter(shard);
        let gone = self.stores.cause(learner).map(Reason::Needed);
        // Whether balance wants the copy is judged when all disks are known; a restart of some node makes no copy useless.
        let is_for_balance = if is_spare { !self.has_spare_voter(shard) } else { cause.is_some_and(Cause::is_balance) };
        if gone.is_none() && is_for_balance && !self.is_everyone_there {
            return self.plan.waiting.push(Waiting::CatchingUp { shard: shard.shard, peer: learner.peer, store: learner.store, cause });
        }
        if let Some(reason) = gone.or(is_spare.then_some(Reason::Whole)) {
            let action = Action::RemoveLearner { shard: shard.shard, shard_epoch: shard.epoch, leader, peer: learner.peer };
            return self.plan.step(self.view, action, reason);
        }
        self.promote(shard, leader, learner, replaced.map(|(voter, _)| voter), cause);
    }

    /// Makes a learner that has caught up a voter, in place of the one that goes where there is one.
    fn promote(&mut self, shard: &ShardView, leader: StoreId, learner: &MemberView, replaced: Option<&MemberView>, cause: Option<Cause>) {
        let lag_entries = shard.lag_entries(learner);
        if !shard.is_caught_up(learner, self.policy) || !self.view.is_able(learner.store, self.policy) {
            let (peer, store) = (learner.peer, learner.store);
            return self.plan.waiting.push(Waiting::CatchingUp { shard: shard.shard, peer, store, cause });
        }
        // A joint change needs a quorum of the old voters and of the new ones.
        let answering = shard.voters().filter(|member| member.is_active).count();
        if answering < Policy::quorum(shard.voters().count()) {
            return self.plan.waiting.push(Waiting::QuorumAtRisk { shard: shard.shard });
        }
        let (shard_epoch, peer, store) = (shard.epoch, learner.peer, learner.store);
        let action = match replaced {
            // Whoever votes alone has nobody to lead in its place before the learner votes, too.
            Some(voter) if Some(voter.peer) == shard.leader && shard.voters().count() > 1 => return self.make_way(shard, voter),
            Some(voter) if Some(voter.peer) == shard.leader => Action::Promote { shard: shard.shard, shard_epoch, leader, peer, store },
            Some(voter) => Action::Swap { shard: shard.shard, shard_epoch, leader, peer, store, leaves: voter.peer },
            None => Action::Promote { shard: shard.shard, shard_epoch, leader, peer, store },
        };
        self.plan.step(self.view, action, Reason::CaughtUp { cause, lag_entries: lag_entries.unwrap_or_default() });
    }

    /// Another voter leads before the one that leads is removed: the one on the node that leads least.
    fn make_way(&mut self, shard: &ShardView, leader: &MemberView) {
        let could = shard.voters().filter(|member| {
            member.peer != leader.peer && self.view.may_lead(member.store, self.policy) && shard.is_caught_up(member, self.policy)
        });
        let leads =
            |store: StoreId| self.view.shards.iter().filter(|other| other.leading().is_some_and(|leads| leads.store == store)).count();
        let Some(heir) = could.min_by_key(|member| (leads(member.store), member.peer)) else {
            return self.plan.waiting.push(Waiting::NoFollowerToLead { store: leader.store });
        };
        let action = Action::Transfer { shard: shard.shard, from: leader.store, to: heir.peer, to_store: heir.store };
        self.plan.step(self.view, action, Reason::LeaderLeaves);
    }

    /// The voter that crowds a zone or a machine needlessly, and the store where it would not.
    fn crowded<'s>(&self, shard: &'s ShardView) -> Option<(&'s MemberView, StoreId)> {
        let now = self.stores.crowding(shard.voters().map(|voter| voter.store));
        if self.stores.is_spread(shard, now) {
            return None;
        }
        let better = |voter: &'s MemberView| {
            let store = self.stores.best(shard, Some(voter.peer))?;
            Some((self.stores.crowding_after(shard, voter, store), Some(voter.peer) == shard.leader, voter.peer, voter, store))
        };
        let best = shard.voters().filter_map(better).min_by_key(|(after, leads, peer, ..)| (*after, *leads, *peer))?;
        (best.0 < now).then_some((best.3, best.4))
    }

    /// Begins moves for the sake of disks and numbers, as long as nodes have room for more.
    fn balance(&mut self) {
        let mut movable = Movable::open(self.view, self.policy, &self.stores);
        for shard in &self.view.shards {
            if let (Some(learner), Some((_, Some(cause)))) = (learner(shard), self.makes_way.get(&shard.shard)) {
                movable.note(shard, learner.store, *cause);
            }
        }
        while let Some(Better { shard, from, to, cause }) = movable.next(&self.stores, &self.copies) {
            let Some(leader) = self.leader(shard) else { return };
            self.add_learner(shard, leader, to, Some(from), Some(cause));
        }
    }
}
