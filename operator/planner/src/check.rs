//! A second opinion: every rule that a plan must satisfy, judged without a line of the code that made it.
//!
//! Tests call [`check`] on every plan of every random cluster; the operator calls it on every plan before it acts, and acts on none that
//! breaks a rule. The helpers here look alike to those of the pickers because they read the same facts; they are written again on purpose.

mod copies;
mod disks;
mod load;

use crate::{
    policy::Policy,
    step::{Action, Cause, Plan, Reason, Step},
    view::{Location, MemberView, NodeState, NodeView, PlannedShard, ShardView, View},
};
use copies::{Begun, replicas_after};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
use strata_base::{
    PeerId, SLOT_COUNT, ShardId, StoreId,
    planted::{Mistake, planted},
};

/// A rule that every plan satisfies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Every step carries the epoch of its view.
    CarriesEpoch,
    /// Orders go only to nodes whose report is fresh.
    AddresseeReports,
    /// No shard gets two orders to change its members or leader in one plan.
    OneChangePerShard,
    /// Only an empty store joins.
    JoinsEmptyOnly,
    /// Nobody joins a life that may be over: something is planned on the store, or somebody leads.
    JoinsTheLiving,
    /// Nobody joins in the place of another one while pods may be evicted.
    JoinsBehindClosedBudget,
    /// What is created was planned, word for word, on a store that belongs to the cluster and lacks it.
    CreatesAsPlanned,
    /// A shard whose members have changed since its creation is not created again.
    NeverCreatesTwice,
    /// Members of a plan for a shard are as many as declared, on different stores, with different ids, as spread over zones as can be.
    PlacementSpreads,
    /// No two replicas of a shard share a machine while another machine of the same zone has a store to spare.
    SparesMachines,
    /// The slots of planned shards cover the table once.
    PlacementCovers,
    /// A leader is replaced only by a voter of the same shard on a node that may lead.
    TransfersToVoter,
    /// A leader is never replaced by a follower that lags.
    TransfersToCaughtUp,
    /// Orders about a shard go to the node that leads it.
    AddresseeLeads,
    /// The leader of a shard makes way only where it has a successor: a learner that has caught up, or one voter too many.
    MakesWayForLearner,
    /// Transfers for the sake of numbers bring no node out of its bounds, nor further out.
    TransfersBalance,
    /// Nobody is moved for the sake of numbers while every node is within its bounds.
    TransfersNeeded,
    /// No more transfers than the policy allows.
    TransfersBounded,
    /// Leaders move by load only where the policy asks for it, and not during a rollout.
    LoadIsAskedFor,
    /// Both nodes of a move by load report their load, and all their shards have had their leaders for long enough to know theirs.
    LoadIsKnown,
    /// Only a node or loop gives by load that is busy, and leads a quarter more work than its possible receivers on average.
    LoadMoveNeeded,
    /// After the moves by load, the giver and each receiver lead at least 5% less work than the giver did.
    LoadMoveLowers,
    /// Where load counts, a shard keeps a new leader for a while. Only a node that has started since may take it, for the sake of numbers.
    ShardsRest,
    /// Where load counts, a transfer for the sake of numbers lifts no busy receiver more than 10% above the giver, unless it has just started.
    CountsSpareLoad,
    /// No change of members while one is under way.
    NeverDuringJoint,
    /// A change of members names the descriptor's epoch of the view.
    CarriesShardEpoch,
    /// A new member's id is above all that the shard has, and above all that it had.
    PeerIsNew,
    /// A learner goes to an able store without a member of this shard.
    LearnerOnFreeStore,
    /// A replacement leaves no zone with more voters of the shard than a fair spread has.
    ReplacementSpreads,
    /// Only a member leaves that cannot stay (its disk is lost, it stopped, its store was silent for too long or leaves the cluster), or whose successor
    /// spreads or balances the replicas no worse. A learner also where the shard has all its voters.
    LeavesForAReason,
    /// A learner is added only where a replica is missing or cannot stay, or where it spreads or balances the replicas better.
    LearnsForAReason,
    /// No shard gets more voters than declared, but for one with a single voter, which has two for a moment.
    NoVoterTooMany,
    /// Only a learner that has caught up becomes a voter.
    PromotesCaughtUp,
    /// After a swap a quorum of voters answers; before it, too.
    KeepsQuorum,
    /// No replica goes to a disk that is full, or that it would fill.
    LeavesRoomOnDisks,
    /// A replica that moves for the sake of disks goes from one that is too full to one that stays emptier.
    LevelsDisks,
    /// A replica that moves for the sake of numbers makes no disk too full.
    KeepsDisksLevel,
    /// No node sends or receives more copies at a time than the policy allows: so many for moves, and twice as many for repairs. Learners short of space do not count.
    MovesBounded,
}

/// A rule that a plan breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Which rule.
    pub rule: Rule,
    /// Where, as the step or the shard reads.
    pub at: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:?} is broken by: {}", self.rule, self.at)
    }
}

/// What is broken so far.
#[derive(Default)]
struct Verdict(Vec<Violation>);

impl Verdict {
    fn hold(&mut self, rule: Rule, holds: bool, at: &dyn fmt::Display) {
        if !holds {
            self.0.push(Violation { rule, at: at.to_string() });
        }
    }
}

/// Every rule that the plan breaks; empty for a good plan.
pub fn check(view: &View, policy: &Policy, plan: &Plan) -> Vec<Violation> {
    let mut verdict = Verdict::default();
    let (mut touched, begun) = (BTreeSet::new(), copies::begun(plan));
    for step in &plan.steps {
        verdict.hold(Rule::CarriesEpoch, step.epoch == view.epoch, step);
        let addressee = view.nodes.get(&step.action.addressee());
        verdict.hold(Rule::AddresseeReports, addressee.is_some_and(|node| reports(node, policy)), step);
        if let (Some(shard), false) = (step.action.shard(), matches!(step.action, Action::Create { .. })) {
            verdict.hold(Rule::OneChangePerShard, touched.insert(shard), step);
        }
        match &step.action {
            Action::Join { store } => {
                let leads = view.shards.iter().any(|shard| shard.members.iter().any(|member| Some(member.peer) == shard.leader));
                let is_planned = view.planned.iter().any(|planned| planned.members.iter().any(|(_, home)| home == store));
                verdict.hold(Rule::JoinsTheLiving, leads || is_planned || planted(Mistake::JoinsTheDead), step);
                let is_behind = is_planned || !view.allows_evictions || planted(Mistake::BudgetOpen);
                verdict.hold(Rule::JoinsBehindClosedBudget, is_behind, step);
                verdict.hold(Rule::JoinsEmptyOnly, addressee.is_some_and(|node| node.state == NodeState::Empty), step);
            }
            Action::Create { .. } => check_create(view, &step.action, step, &mut verdict),
            Action::Transfer { shard, from, to, to_store } => {
                with_shard(view, *shard, step, &mut verdict, |found, verdict| {
                    verdict.hold(Rule::AddresseeLeads, leads(found, *from), step);
                    verdict.hold(Rule::NeverDuringJoint, !found.is_joint, step);
                    check_heir(view, policy, found, (*to, *to_store), step, verdict);
                    let has_spare = found.members.iter().filter(|member| member.is_voter).count() > policy.voters_of(found);
                    let learns = has_spare || found.members.iter().any(|member| !member.is_voter && keeps_up(found, member, policy));
                    verdict.hold(Rule::MakesWayForLearner, step.reason != Reason::LeaderLeaves || learns, step);
                });
            }
            Action::AddLearner { shard, .. }
            | Action::Swap { shard, .. }
            | Action::ReplaceInPlace { shard, .. }
            | Action::Promote { shard, .. }
            | Action::RemoveVoter { shard, .. }
            | Action::RemoveLearner { shard, .. } => {
                with_shard(view, *shard, step, &mut verdict, |found, verdict| check_change(view, policy, &begun, found, step, verdict));
            }
        }
    }
    copies::check_copies(view, policy, &begun, &mut verdict);
    check_bounds(view, policy, plan, &mut verdict);
    check_balance(view, policy, plan, &mut verdict);
    disks::check_disks(view, policy, plan, &begun, &mut verdict);
    load::check_load(view, policy, plan, &mut verdict);
    verdict.0
}

/// Every rule that an initial placement over these stores breaks; empty for a good one.
pub fn check_placement(planned: &[PlannedShard], stores: &BTreeMap<StoreId, Location>, policy: &Policy) -> Vec<Violation> {
    let mut verdict = Verdict::default();
    let mut next_slot = 0;
    let mut stores_per_zone: BTreeMap<&str, usize> = BTreeMap::new();
    stores.values().for_each(|location| *stores_per_zone.entry(&location.zone).or_default() += 1);
    for shard in planned {
        let at = format!("shard {} ({})", shard.shard, shard.slots);
        verdict.hold(Rule::PlacementCovers, u32::from(shard.slots.served().first()) == next_slot, &at);
        next_slot = u32::from(shard.slots.served().last()) + 1;
        let peers: BTreeSet<PeerId> = shard.members.iter().map(|(peer, _)| *peer).collect();
        let homes: BTreeSet<StoreId> = shard.members.iter().map(|(_, store)| *store).collect();
        let declared = usize::from(policy.replication_factor);
        let is_whole = shard.members.len() == declared && peers.len() == declared && homes.len() == declared;
        verdict.hold(Rule::PlacementSpreads, is_whole && homes.iter().all(|store| stores.contains_key(store)), &at);
        let mut per_zone: BTreeMap<&str, usize> = BTreeMap::new();
        homes.iter().filter_map(|store| stores.get(store)).for_each(|location| *per_zone.entry(&location.zone).or_default() += 1);
        // A zone has two more than another only where the other has no store left.
        let is_even = stores_per_zone.iter().all(|(zone, stores_there)| {
            let here = per_zone.get(zone).copied().unwrap_or_default();
            here == *stores_there || per_zone.values().all(|other| *other <= here + 1)
        });
        verdict.hold(Rule::PlacementSpreads, is_even, &at);
        let free: Vec<&Location> = stores.iter().filter(|(store, _)| !homes.contains(store)).map(|(_, location)| location).collect();
        for home in &homes {
            let others: Vec<&Location> = homes.iter().filter(|other| *other != home).filter_map(|other| stores.get(other)).collect();
            let is_alone = stores.get(home).is_none_or(|location| !wastes_machine(location, &others, &free));
            verdict.hold(Rule::SparesMachines, is_alone, &at);
        }
    }
    verdict.hold(Rule::PlacementCovers, next_slot == u32::from(SLOT_COUNT), &"the last shard");
    verdict.0
}

/// Whether a replica shares its machine with others of its shard, although a free store of the zone is on a machine without any.
fn wastes_machine(location: &Location, others: &[&Location], free: &[&Location]) -> bool {
    let is_crowded = |at: &Location| !at.machine.is_empty() && others.iter().any(|other| other.machine == at.machine);
    is_crowded(location) && free.iter().any(|store| store.zone == location.zone && !is_crowded(store))
}

fn with_shard(view: &View, shard: ShardId, step: &dyn fmt::Display, verdict: &mut Verdict, judge: impl FnOnce(&ShardView, &mut Verdict)) {
    match view.shards.iter().find(|found| found.shard == shard) {
        Some(found) => judge(found, verdict),
        None => verdict.hold(Rule::AddresseeLeads, false, step),
    }
}

fn check_create(view: &View, action: &Action, step: &dyn fmt::Display, verdict: &mut Verdict) {
    let Action::Create { on, shard, table, slots, members } = action else { return };
    let as_planned = view.planned.iter().any(|planned| {
        (planned.shard, planned.table, planned.slots, &planned.members) == (*shard, *table, *slots, members)
            && planned.members.iter().any(|(_, store)| store == on)
    });
    let node = view.nodes.get(on);
    let lacks_it = node.is_some_and(|node| node.state == NodeState::Member && !node.replicas.contains(shard));
    verdict.hold(Rule::CreatesAsPlanned, as_planned && lacks_it && !view.awaits_restore, step);
    if let Some(found) = view.shards.iter().find(|found| found.shard == *shard) {
        let same =
            found.members.len() == members.len() && found.members.iter().all(|member| members.contains(&(member.peer, member.store)));
        verdict.hold(Rule::NeverCreatesTwice, same && !found.is_joint, step);
    }
}

fn check_heir(view: &View, policy: &Policy, shard: &ShardView, heir: (PeerId, StoreId), step: &dyn fmt::Display, verdict: &mut Verdict) {
    let member = shard.members.iter().find(|member| (member.peer, member.store) == heir);
    let may_lead = view.nodes.get(&heir.1).is_some_and(|node| may_lead(node, policy));
    let is_other = Some(heir.0) != shard.leader;
    verdict.hold(Rule::TransfersToVoter, is_other && may_lead && member.is_some_and(|member| member.is_voter), step);
    verdict.hold(Rule::TransfersToCaughtUp, member.is_some_and(|member| keeps_up(shard, member, policy)), step);
}

fn check_change(view: &View, policy: &Policy, begun: &Begun, shard: &ShardView, step: &Step, verdict: &mut Verdict) {
    let action = &step.action;
    verdict.hold(Rule::NeverDuringJoint, !shard.is_joint, step);
    verdict.hold(Rule::AddresseeLeads, leads(shard, action.addressee()), step);
    let member = |peer: &PeerId| shard.members.iter().find(|member| member.peer == *peer);
    let is_gone = |member: &MemberView| is_gone(view, policy, member);
    let is_leaving = |member: &MemberView| view.nodes.get(&member.store).is_some_and(|node| node.is_leaving);
    let is_able = |store: &StoreId| {
        view.nodes.get(store).is_some_and(|node| node.state == NodeState::Member && reports(node, policy) && !node.is_leaving)
    };
    let declared = policy.voters_of(shard);
    let voters = || shard.members.iter().filter(|member| member.is_voter);
    // Ids of later members are tied to the epoch they were decided on, so those of the past are below too.
    let past = shard.members.iter().map(|member| member.peer.0).max().unwrap_or(0).max(shard.epoch.0);
    let may_vote =
        |peer: &PeerId| member(peer).is_some_and(|learner| !learner.is_voter && keeps_up(shard, learner, policy) && !is_gone(learner));
    let may_leave = |peer: &PeerId| member(peer).is_some_and(|leaver| leaver.is_voter && is_gone(leaver)) && shard.leader != Some(*peer);
    let is_for_disks = is_for_disks(step);
    let may_be_swapped = |peer: &PeerId, successor: &PeerId| {
        let (Some(leaver), Some(successor)) = (member(peer), member(successor)) else { return false };
        let is_needed =
            is_gone(leaver) || is_leaving(leaver) || is_for_disks || !is_worse(view, policy, begun, shard, leaver, successor.store);
        leaver.is_voter && shard.leader != Some(*peer) && is_needed
    };
    let answers = |all: Vec<&MemberView>| 2 * all.iter().filter(|voter| voter.is_active).count() > all.len();
    match action {
        Action::AddLearner { shard_epoch, peer, store, .. } => {
            verdict.hold(Rule::CarriesShardEpoch, *shard_epoch == shard.epoch, step);
            verdict.hold(Rule::PeerIsNew, peer.0 > past, step);
            verdict.hold(Rule::LearnerOnFreeStore, is_able(store) && shard.members.iter().all(|member| member.store != *store), step);
            let is_short = voters().count() < declared || voters().any(|voter| is_gone(voter) || is_leaving(voter));
            let is_better = || is_for_disks || voters().any(|voter| is_better(view, policy, begun, shard, voter, *store));
            verdict.hold(Rule::LearnsForAReason, is_short || is_better(), step);
            check_spread(view, policy, shard, *store, step, verdict);
        }
        Action::ReplaceInPlace { shard_epoch, peer, store, leaves, .. } => {
            verdict.hold(Rule::CarriesShardEpoch, *shard_epoch == shard.epoch, step);
            verdict.hold(Rule::PeerIsNew, peer.0 > past, step);
            let is_alone_there = shard.members.iter().all(|member| (member.store == *store) == (member.peer == *leaves));
            verdict.hold(Rule::LearnerOnFreeStore, is_able(store) && is_alone_there, step);
            verdict.hold(Rule::LeavesForAReason, may_leave(leaves), step);
            verdict.hold(Rule::KeepsQuorum, is_sound_without(view, policy, shard, *leaves), step);
        }
        Action::Swap { shard_epoch, peer, leaves, .. } => {
            verdict.hold(Rule::CarriesShardEpoch, *shard_epoch == shard.epoch, step);
            verdict.hold(Rule::PromotesCaughtUp, may_vote(peer), step);
            verdict.hold(Rule::LeavesForAReason, may_be_swapped(leaves, peer), step);
            verdict.hold(Rule::KeepsQuorum, answers(voters().collect()), step);
        }
        Action::Promote { shard_epoch, peer, .. } => {
            verdict.hold(Rule::CarriesShardEpoch, *shard_epoch == shard.epoch, step);
            verdict.hold(Rule::PromotesCaughtUp, may_vote(peer), step);
            verdict.hold(Rule::NoVoterTooMany, voters().count() < declared.max(2), step);
            verdict.hold(Rule::KeepsQuorum, answers(voters().collect()), step);
        }
        Action::RemoveVoter { shard_epoch, peer, .. } => {
            verdict.hold(Rule::CarriesShardEpoch, *shard_epoch == shard.epoch, step);
            let is_silent = member(peer).is_some_and(|leaver| view.nodes.get(&leaver.store).is_some_and(|node| is_silent(node, policy)));
            let is_spare = voters().count() > declared && member(peer).is_some_and(|leaver| leaver.is_voter);
            let may_go = is_spare || (is_silent && voters().count() == declared);
            verdict.hold(Rule::LeavesForAReason, may_go && shard.leader != Some(*peer), step);
            verdict.hold(Rule::KeepsQuorum, is_sound_without(view, policy, shard, *peer), step);
        }
        Action::RemoveLearner { shard_epoch, peer, .. } => {
            verdict.hold(Rule::CarriesShardEpoch, *shard_epoch == shard.epoch, step);
            let is_whole = voters().count() >= declared && !voters().any(|voter| shard.leader != Some(voter.peer) && is_gone(voter));
            let is_needless = is_whole || voters().count() > declared;
            let may_go = |learner: &MemberView| !learner.is_voter && (is_gone(learner) || is_leaving(learner) || is_needless);
            verdict.hold(Rule::LeavesForAReason, member(peer).is_some_and(may_go), step);
        }
        Action::Join { .. } | Action::Create { .. } | Action::Transfer { .. } => {}
    }
}

/// Whether most of the other voters answer the leader, and report no damage.
fn is_sound_without(view: &View, policy: &Policy, shard: &ShardView, leaver: PeerId) -> bool {
    let others = shard.members.iter().filter(|member| member.is_voter && member.peer != leaver);
    let reporting = others.clone().filter(|voter| view.nodes.get(&voter.store).is_some_and(|node| reports(node, policy)));
    2 * reporting.filter(|voter| voter.is_active && !voter.is_stopped && !voter.is_damaged).count() > others.count()
}

/// Whether a replica moves for the sake of disks, which is judged by what it does to them.
fn is_for_disks(step: &Step) -> bool {
    matches!(step.reason, Reason::Needed(Cause::DiskFuller { .. }) | Reason::CaughtUp { cause: Some(Cause::DiskFuller { .. }), .. })
}

/// What moves for balance leaves the shard as spread as it was, which others may have to mend; whatever is needed spreads it as far as can be.
fn check_spread(view: &View, policy: &Policy, shard: &ShardView, store: StoreId, step: &Step, verdict: &mut Verdict) {
    if let Reason::Needed(Cause::DiskFuller { store: from, .. } | Cause::Fuller { store: from, .. }) = step.reason {
        return verdict.hold(Rule::ReplacementSpreads, disks::keeps_spread(view, shard, from, store), step);
    }
    check_zones(view, policy, shard, store, step, verdict);
    check_machine(view, policy, shard, store, step, verdict);
}

fn check_zones(view: &View, policy: &Policy, shard: &ShardView, store: StoreId, step: &dyn fmt::Display, verdict: &mut Verdict) {
    let zone_of = |store: StoreId| view.nodes.get(&store).map(|node| node.location.zone.as_str());
    let kept: Vec<&MemberView> = kept(view, policy, shard, store);
    let beside = kept.iter().filter(|member| zone_of(member.store) == zone_of(store)).count();
    // Crowded is a zone that has what others could have taken: with this many per zone at most, there would have been room for all.
    let mut room: BTreeMap<&str, usize> = BTreeMap::new();
    for node in view.nodes.values().filter(|node| !node.is_leaving && !is_silent(node, policy)) {
        let taken = room.entry(&node.location.zone).or_default();
        *taken = (*taken + 1).min(beside);
    }
    let is_crowded = beside > 0 && room.values().sum::<usize>() >= policy.voters_of(shard);
    verdict.hold(Rule::ReplacementSpreads, !is_crowded, step);
}

fn check_machine(view: &View, policy: &Policy, shard: &ShardView, store: StoreId, step: &dyn fmt::Display, verdict: &mut Verdict) {
    let Some(node) = view.nodes.get(&store) else { return };
    let kept: Vec<&Location> =
        kept(view, policy, shard, store).iter().filter_map(|member| view.nodes.get(&member.store)).map(|node| &node.location).collect();
    let is_free = |(other, node): &(&StoreId, &NodeView)| {
        node.state == NodeState::Member
            && !node.is_leaving
            && reports(node, policy)
            && shard.members.iter().all(|member| member.store != **other)
    };
    let free: Vec<&Location> = view.nodes.iter().filter(is_free).map(|(_, node)| &node.location).collect();
    verdict.hold(Rule::SparesMachines, !wastes_machine(&node.location, &kept, &free), step);
}

fn check_bounds(view: &View, policy: &Policy, plan: &Plan, verdict: &mut Verdict) {
    let transfers = plan.steps.iter().filter(|step| is_for_count(step)).count();
    let bound = policy.transfers_max.max(view.nodes.len().saturating_sub(1));
    verdict.hold(Rule::TransfersBounded, transfers <= bound, &format!("{transfers} transfers"));
}

/// Whether a leader moves for the sake of numbers.
fn is_for_count(step: &Step) -> bool {
    matches!(step.action, Action::Transfer { .. }) && !matches!(step.reason, Reason::LeaderLeaves | Reason::Busy(_))
}

/// Leaders of each node before and after the plan, against `leaders · voters ≤ …` in fractions, not in the units of the picker.
fn check_balance(view: &View, policy: &Policy, plan: &Plan, verdict: &mut Verdict) {
    let may_lead = |store: StoreId| view.nodes.get(&store).is_some_and(|node| may_lead(node, policy));
    let mut before: BTreeMap<StoreId, i64> = BTreeMap::new();
    let mut share: BTreeMap<StoreId, f64> = BTreeMap::new();
    for shard in &view.shards {
        let Some(leader) = shard.members.iter().find(|member| Some(member.peer) == shard.leader && may_lead(member.store)) else {
            continue;
        };
        *before.entry(leader.store).or_default() += 1;
        let could: Vec<StoreId> =
            shard.members.iter().filter(|member| member.is_voter && may_lead(member.store)).map(|member| member.store).collect();
        for store in &could {
            *share.entry(*store).or_default() += 1.0 / could.len() as f64;
        }
    }
    let mut after = before.clone();
    let mut transfers = 0;
    for step in plan.steps.iter().filter(|step| is_for_count(step)) {
        if let Action::Transfer { from, to_store, .. } = &step.action {
            *after.entry(*from).or_default() -= 1;
            *after.entry(*to_store).or_default() += 1;
            transfers += 1;
        }
    }
    let tolerance = i64::from(policy.leader_tolerance.max(1));
    let beyond = |leaders: &BTreeMap<StoreId, i64>, store: StoreId| {
        // A sum of thirds may fall a hair short of a whole.
        let expected = (share.get(&store).copied().unwrap_or_default() + 1e-6).floor() as i64;
        ((leaders.get(&store).copied().unwrap_or_default() - expected).abs() - tolerance).max(0)
    };
    let stores: Vec<StoreId> = share.keys().copied().collect();
    for store in &stores {
        let (was, is) = (beyond(&before, *store), beyond(&after, *store));
        verdict.hold(Rule::TransfersBalance, is <= was, &format!("{store} goes from {was} to {is} beyond its bounds"));
    }
    let needed = stores.iter().any(|store| beyond(&before, *store) > 0);
    verdict.hold(Rule::TransfersNeeded, transfers == 0 || needed, &"transfers in a balanced cluster");
}

/// Whether a member cannot work where it is, and will not again.
fn is_gone(view: &View, policy: &Policy, member: &MemberView) -> bool {
    member.is_stopped || view.nodes.get(&member.store).is_some_and(|node| node.state == NodeState::Lost || is_silent(node, policy))
}

/// Whether a majority has not heard a node for as long as the policy waits for one.
fn is_silent(node: &NodeView, policy: &Policy) -> bool {
    !reports(node, policy) && node.silent_millis >= policy.repair_after_millis
}

fn may_lead(node: &NodeView, policy: &Policy) -> bool {
    node.state == NodeState::Member
        && reports(node, policy)
        && !node.is_evicted
        && !node.is_clock_off
        && !node.is_disk_slow
        && !node.awaits_dns
        && !node.is_leaving
}

/// The voters that stay where a shard gets a replica on `store`. Where all could stay, the new one replaces the one that it would crowd.
fn kept<'a>(view: &View, policy: &Policy, shard: &'a ShardView, store: StoreId) -> Vec<&'a MemberView> {
    let location = |store: StoreId| view.nodes.get(&store).map(|node| &node.location);
    let stays = |member: &&MemberView| {
        // Whoever leads works, whatever an older report says.
        let works = shard.leader == Some(member.peer) || !is_gone(view, policy, member);
        member.is_voter && works && view.nodes.get(&member.store).is_none_or(|node| !node.is_leaving)
    };
    let mut kept: Vec<&MemberView> = shard.members.iter().filter(stays).collect();
    if kept.len() >= policy.voters_of(shard) {
        let crowds = |member: &&MemberView| match (location(member.store), location(store)) {
            (Some(one), Some(other)) => (one.shares_machine(other), one.zone == other.zone),
            _ => (false, false),
        };
        if let Some(replaced) = (0..kept.len()).max_by_key(|place| crowds(&kept[*place])) {
            kept.remove(replaced);
        }
    }
    kept
}

/// Pairs of a shard's voters in one zone, and on one machine, with another store in the place of one of them.
fn pairs(view: &View, shard: &ShardView, leaver: &MemberView, store: StoreId) -> (usize, usize) {
    let homes =
        shard.members.iter().filter(|member| member.is_voter).map(|member| if member.peer == leaver.peer { store } else { member.store });
    let places: Vec<&Location> = homes.filter_map(|store| view.nodes.get(&store)).map(|node| &node.location).collect();
    let count = |is_pair: fn(&Location, &Location) -> bool| {
        (0..places.len()).map(|place| places[..place].iter().filter(|other| is_pair(places[place], other)).count()).sum()
    };
    (count(|one, other| one.zone == other.zone), count(Location::shares_machine))
}

/// Whether a replica would be better on another store: on one that fewer others are near to, or that may hold fewer replicas after other moves.
fn is_better(view: &View, policy: &Policy, begun: &Begun, shard: &ShardView, leaver: &MemberView, store: StoreId) -> bool {
    let (now, after) = (pairs(view, shard, leaver, leaver.store), pairs(view, shard, leaver, store));
    let replicas = |store| replicas_after(view, policy, begun, store);
    after < now || (after == now && replicas(store).0 + 1 < replicas(leaver.store).1)
}

/// Whether a replica would be worse on the store of its learner, however other moves end.
fn is_worse(view: &View, policy: &Policy, begun: &Begun, shard: &ShardView, leaver: &MemberView, store: StoreId) -> bool {
    let (now, after) = (pairs(view, shard, leaver, leaver.store), pairs(view, shard, leaver, store));
    let replicas = |store| replicas_after(view, policy, begun, store);
    after > now || (after == now && replicas(store).0 > replicas(leaver.store).1)
}

fn reports(node: &NodeView, policy: &Policy) -> bool {
    node.report_age_millis <= policy.report_age_max_millis
}

fn leads(shard: &ShardView, store: StoreId) -> bool {
    shard.members.iter().any(|member| member.store == store && Some(member.peer) == shard.leader)
}

fn keeps_up(shard: &ShardView, member: &MemberView, policy: &Policy) -> bool {
    !member.is_damaged
        && member.is_active
        && member.matched.is_some_and(|matched| matched.saturating_add(policy.lag_entries_max) >= shard.committed)
}
