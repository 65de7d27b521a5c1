//! Leaders leave a busy node, or a busy shard loop, for followers that have less to do.
//!
//! A resource gives leaders away when it is busy, and leads 25% more work than its possible receivers do on average. It stops at 10%. Every
//! comparison must hold for the averages over one minute and over ten: the first knows that load has gone, the second that it is no burst.
//!
//! One plan makes all the moves that a resource needs, because the figures of its nodes are unknown for a while afterwards. A saturated node
//! does less work than clients ask for, so the work of all its shards rises after a move. Their proportions stay, and only those choose the moves.
//!
//! Why it comes to rest: each move leaves the receiver with clearly less work than the giver had, so no move is worth making backwards
//! until the load changes. The planner remembers nothing, since leaders report their own age.

use crate::{
    ledger::{EVEN_PERCENT, Figures, Gauge, Ledger, NEGLIGIBLE_ONE_IN, Resource, Shift, in_both},
    policy::Policy,
    step::{Action, Overload, Plan, Reason},
    view::{MemberView, ShardView, View},
};
use std::{
    borrow::Cow,
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use strata_base::{
    ShardId, StoreId,
    planted::{Mistake, planted},
};

/// A resource begins to give above this much of its possible receivers' mean work, in percent.
const UNEVEN_PERCENT: u64 = 125;

/// After its moves, neither a giver nor its receivers have more than this much of the giver's former work, in percent.
const LOWERED_PERCENT: u64 = 95;

/// A receiver stays below the giver's former work by one part in so many of the shard. Otherwise noise would pass the odd one of several
/// equal shards from node to node.
const MARGIN_ONE_IN: u64 = 4;

/// In a giver's first move, the receiver stays below it by another part in so many of the giver's work. So a giver stops well short of where it
/// would begin again, and one more shard than the others have is no reason to begin.
const FIRST_MARGIN_ONE_IN: u64 = 10;

/// A resource that has too much to do.
struct Giver<'a> {
    resource: Resource,
    gauge: Gauge,
    /// Each shard that it leads, with each follower that could take over.
    options: Vec<(&'a ShardView, &'a MemberView)>,
    /// The resources of those followers.
    receivers: BTreeSet<Resource>,
}

/// How good a move is: less is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// Whether the shard has most of the giver's work. Moving its neighbours does as much, and disturbs fewer commands.
    is_dominant: bool,
    /// The work of the busier of the two afterwards, over ten minutes.
    peak: u64,
    /// The work of the receiver afterwards, over ten minutes.
    receiver_work: u64,
    /// The tie-breaker.
    names: (ShardId, StoreId),
}

/// A move that was chosen.
struct Move<'a> {
    shard: &'a ShardView,
    to: &'a MemberView,
    shift: Shift,
}

/// Moves leaders away from what is busy, the busiest first.
pub(crate) fn leaders(view: &View, policy: &Policy) -> Plan {
    let mut plan = Plan::default();
    // A rollout takes every leader from every node in turn.
    let Some(mut ledger) = Ledger::open(view, policy).filter(|_| !view.is_rolling_out) else { return plan };
    let (mut have_given, mut have_taken) = (BTreeSet::new(), BTreeSet::new());
    for mut giver in givers(view, policy, &ledger) {
        // A node gives for one of its resources, or takes. The next figures show whether it needs more.
        let from = giver.resource.store;
        if have_given.contains(&from) || have_taken.contains(&from) {
            continue;
        }
        giver.options.retain(|(_, to)| !have_given.contains(&to.store));
        for Move { shard, to, shift } in giver.relieve(&mut ledger, policy, policy.load.transfers_max - plan.steps.len()) {
            let overload = Overload {
                store: from,
                shard_loop: giver.resource.shard_loop,
                busy_percent: shift.giver.used[0] / 10,
                work: shift.giver.work[0],
                shard_work: shift.work[0],
                receiver_work: shift.receiver.work[0],
            };
            plan.step(view, Action::Transfer { shard: shard.shard, from, to: to.peer, to_store: to.store }, Reason::Busy(overload));
            have_given.insert(from);
            have_taken.insert(to.store);
        }
    }
    plan
}

/// The resources that are busy and far above their possible receivers, the busiest first.
fn givers<'a>(view: &'a View, policy: &Policy, ledger: &Ledger) -> Vec<Giver<'a>> {
    let takes_part = |store: StoreId| view.may_lead(store, policy) && ledger.is_known(store);
    let mut led: BTreeMap<StoreId, Vec<&ShardView>> = BTreeMap::new();
    for shard in &view.shards {
        shard.leading().into_iter().for_each(|leader| led.entry(leader.store).or_default().push(shard));
    }
    let mut givers = Vec::new();
    for (resource, gauge) in &ledger.gauges {
        // With little work, the node is busy with something that leaders do not take along.
        if !gauge.is_busy() || !takes_part(resource.store) || gauge.work[0] < policy.load.work_min {
            continue;
        }
        let (kind, mut giver) =
            (resource.kind(), Giver { resource: *resource, gauge: *gauge, options: vec![], receivers: BTreeSet::new() });
        let is_here = |shard: &&&ShardView| shard.leading().and_then(|leader| kind.of(leader)) == Some(*resource);
        for shard in led.get(&resource.store).into_iter().flatten().filter(is_here) {
            let could = shard.voters().filter(|to| to.store != resource.store && takes_part(to.store) && shard.is_caught_up(to, policy));
            for (to, receiver) in could.filter_map(|to| Some((to, kind.of(to).filter(|receiver| ledger.gauges.contains_key(receiver))?))) {
                giver.options.push((*shard, to));
                giver.receivers.insert(receiver);
            }
        }
        if giver.exceeds(ledger, UNEVEN_PERCENT) {
            givers.push(giver);
        }
    }
    givers.sort_by_key(|giver| (Reverse(giver.gauge.used[0]), Reverse(giver.gauge.work[0]), giver.resource));
    givers
}

impl<'a> Giver<'a> {
    fn work(&self, ledger: &Ledger) -> Figures {
        ledger.gauges[&self.resource].work
    }

    /// Whether it leads more than so many percent of its possible receivers' mean work.
    fn exceeds(&self, ledger: &Ledger, percent: u64) -> bool {
        let sum = |average: usize| self.receivers.iter().map(|receiver| ledger.gauges[receiver].work[average]).sum::<u64>();
        in_both(|average| 100 * self.work(ledger)[average] * self.receivers.len() as u64 > percent * sum(average))
    }

    fn is_lowered(&self, work: u64, average: usize) -> bool {
        100 * work <= LOWERED_PERCENT * self.gauge.reported[average]
    }

    /// Chooses up to `moves_max` moves and enters them, if together they are worth making. Each alone may be too small for that.
    fn relieve(&self, ledger: &mut Ledger, policy: &Policy, moves_max: usize) -> Vec<Move<'a>> {
        let (mut trial, mut moves) = (Cow::Borrowed(&*ledger), Vec::<Move>::new());
        while moves.len() < moves_max && self.exceeds(&trial, EVEN_PERCENT) {
            let left = self.options.iter().filter(|(shard, _)| moves.iter().all(|made| made.shard.shard != shard.shard));
            let Some(best) = left.filter_map(|&(shard, to)| self.consider(&trial, policy, shard, to)).min_by_key(Move::score) else {
                break;
            };
            trial.to_mut().transfer(best.shard, best.to);
            moves.push(best);
        }
        if !in_both(|average| self.is_lowered(self.work(&trial)[average], average)) {
            return Vec::new();
        }
        *ledger = trial.into_owned();
        moves
    }

    /// A move, if it helps and does no harm.
    fn consider(&self, ledger: &Ledger, policy: &Policy, shard: &'a ShardView, to: &'a MemberView) -> Option<Move<'a>> {
        let kind = self.resource.kind();
        let shift = ledger.shift(kind, shard, to)?;
        let is_free = shard.may_change_leader() && (ledger.has_rested(shard) || planted(Mistake::LoadWithoutRest));
        let helps = in_both(|average| {
            let (work, after, had) = (shift.work[average], shift.receiver_after(average), shift.giver.work[average]);
            let is_first = had == self.gauge.work[average];
            let margin = work / MARGIN_ONE_IN + if is_first { had / FIRST_MARGIN_ONE_IN } else { 0 };
            work * NEGLIGIBLE_ONE_IN > shift.giver.reported[average] && after + margin <= had && self.is_lowered(after, average)
        });
        // A smaller machine, or one that compacts, may be busier with less work.
        let is_less_busy = shift.receiver.used[0] < shift.giver.used[0];
        // A move for a loop must not call for one back for a node, nor the reverse.
        let spares_other = ledger.shift(kind.other(), shard, to).is_none_or(|other| {
            let is_no_worse = |average: usize| other.receiver_after(average) <= other.giver.work[average];
            in_both(|average| other.is_negligible(average, &policy.load) || other.leaves_room(average) || is_no_worse(average))
        });
        (is_free && helps && is_less_busy && spares_other).then_some(Move { shard, to, shift })
    }
}

impl Move<'_> {
    fn score(&self) -> Score {
        Score {
            is_dominant: 2 * self.shift.work[1] > self.shift.giver.work[1],
            peak: self.shift.giver_after(1).max(self.shift.receiver_after(1)),
            receiver_work: self.shift.receiver_after(1),
            names: (self.shard.shard, self.to.store),
        }
    }
}
