//! The work that each node and each shard loop leads, as of the transfers that a plan has decided so far. Both pickers of leaders read it.
//!
//! Work belongs to a shard and moves with its leader. CPU time does not: it also pays for followers, compactions and copies, and stops at
//! the limit however much clients ask for. So work decides what moves where, and CPU time only whether a node is busy.

use crate::{
    policy::{LoadPolicy, Policy},
    view::{Averages, MemberView, NodeLoad, ShardView, View},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

/// A busy resource is used more than this over the last minute, in thousandths.
const BUSY_PERMILLE: u64 = 500;

/// It is also used more than this over ten minutes, in thousandths. Full load reaches that after three minutes, and a burst does not.
const BUSY_FOR_LONG_PERMILLE: u64 = 250;

/// A resource up to this use has room for any leader, in thousandths. It is far enough below busy that noise does not bridge the gap.
const ROOMY_PERMILLE: u64 = 400;

/// A shard is negligible beside so many times its work.
pub(crate) const NEGLIGIBLE_ONE_IN: u64 = 200;

/// Work is even enough up to this much of the work that it is compared with, in percent.
pub(crate) const EVEN_PERCENT: u64 = 110;

/// A figure over one minute, and over ten minutes.
pub(crate) type Figures = [u64; 2];

/// Whether something holds for both averages, given their places in [`Figures`].
pub(crate) fn in_both(holds: impl Fn(usize) -> bool) -> bool {
    holds(0) && holds(1)
}

fn figures(averages: Averages) -> Figures {
    [averages.one_minute.into(), averages.ten_minutes.into()]
}

/// What can be busy: the CPUs of a node, or one of its shard loops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Resource {
    pub(crate) store: StoreId,
    pub(crate) shard_loop: Option<u16>,
}

/// Which of a member's two resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Node,
    Loop,
}

impl Resource {
    pub(crate) fn kind(self) -> Kind {
        if self.shard_loop.is_some() { Kind::Loop } else { Kind::Node }
    }
}

impl Kind {
    const ALL: [Kind; 2] = [Kind::Node, Kind::Loop];

    pub(crate) fn other(self) -> Kind {
        if self == Kind::Node { Kind::Loop } else { Kind::Node }
    }

    /// The resource that a member would lead with; none where its loop is unknown.
    pub(crate) fn of(self, member: &MemberView) -> Option<Resource> {
        let shard_loop = if self == Kind::Loop { Some(member.shard_loop?) } else { None };
        Some(Resource { store: member.store, shard_loop })
    }

    /// The work that a shard's leader gives to such a resource.
    pub(crate) fn work(self, shard: &ShardView) -> Figures {
        shard.load.map(|load| figures(if self == Kind::Node { load.work } else { load.loop_work })).unwrap_or_default()
    }
}

/// The figures of a resource.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Gauge {
    /// Its use as reported, in thousandths.
    pub(crate) used: Figures,
    /// The work of its leaders as reported.
    pub(crate) reported: Figures,
    /// The work of its leaders after the plan's transfers.
    pub(crate) work: Figures,
    /// How much more use those transfers may bring, in thousandths.
    gained: Figures,
}

impl Gauge {
    pub(crate) fn is_busy(&self) -> bool {
        self.used[0] > BUSY_PERMILLE && self.used[1] > BUSY_FOR_LONG_PERMILLE
    }

    /// The use that some of its work causes, in thousandths. Too high rather than too low, since leaders do not cause all use.
    fn cost(&self, work: Figures, average: usize) -> u64 {
        (self.used[average] * work[average]).checked_div(self.reported[average]).unwrap_or_default()
    }
}

/// A transfer, as one kind of resource sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shift {
    pub(crate) giver: Gauge,
    pub(crate) receiver: Gauge,
    /// The work of the shard.
    pub(crate) work: Figures,
}

impl Shift {
    pub(crate) fn giver_after(&self, average: usize) -> u64 {
        self.giver.work[average].saturating_sub(self.work[average])
    }

    pub(crate) fn receiver_after(&self, average: usize) -> u64 {
        self.receiver.work[average] + self.work[average]
    }

    /// Whether the receiver would not notice the shard.
    pub(crate) fn is_negligible(&self, average: usize, policy: &LoadPolicy) -> bool {
        self.work[average] * NEGLIGIBLE_ONE_IN <= self.receiver.reported[average].max(policy.work_min)
    }

    /// Whether the receiver would still be far from busy.
    pub(crate) fn leaves_room(&self, average: usize) -> bool {
        self.receiver.used[average] + self.receiver.gained[average] + self.giver.cost(self.work, average) <= ROOMY_PERMILLE
    }
}

/// The gauges of all resources that have a replica, on nodes that report their load.
#[derive(Clone, Debug)]
pub(crate) struct Ledger<'a> {
    view: &'a View,
    policy: &'a LoadPolicy,
    pub(crate) gauges: BTreeMap<Resource, Gauge>,
    /// The nodes with a replica of a shard whose load is unknown. Any of them may have led it a moment ago, so their use is out of date.
    unsettled: BTreeSet<StoreId>,
}

impl<'a> Ledger<'a> {
    /// None where load does not count: the policy does not ask for it, or the cluster is idle.
    pub(crate) fn open(view: &'a View, policy: &'a Policy) -> Option<Ledger<'a>> {
        if !policy.moves_by_load {
            return None;
        }
        let mut ledger = Ledger { view, policy: &policy.load, gauges: BTreeMap::new(), unsettled: BTreeSet::new() };
        view.shards.iter().for_each(|shard| ledger.enter(shard));
        let total = |average: usize| view.shards.iter().map(|shard| Kind::Node.work(shard)[average]).sum::<u64>();
        // Leaders that have just moved have no work yet, so their former node must not be busy either.
        let is_idle = in_both(|average| total(average) < policy.load.work_min) && !ledger.gauges.values().any(Gauge::is_busy);
        (!is_idle).then_some(ledger)
    }

    fn enter(&mut self, shard: &ShardView) {
        let is_known = shard.load.is_some_and(|load| load.led_millis >= self.policy.unknown_millis);
        if !is_known && !planted(Mistake::UnknownIsIdle) {
            self.unsettled.extend(shard.members.iter().map(|member| member.store));
        }
        for (member, kind) in shard.members.iter().flat_map(|member| Kind::ALL.map(|kind| (member, kind))) {
            let Some((resource, used)) = kind.of(member).and_then(|resource| Some((resource, self.used(resource)?))) else { continue };
            let gauge = self.gauges.entry(resource).or_insert(Gauge { used, ..Gauge::default() });
            if shard.leader == Some(member.peer) && (is_known || !planted(Mistake::UnknownIsIdle)) {
                gauge.reported = [0, 1].map(|average| gauge.reported[average] + kind.work(shard)[average]);
                gauge.work = gauge.reported;
            }
        }
    }

    fn load_of(&self, store: StoreId) -> Option<&'a NodeLoad> {
        self.view.nodes.get(&store)?.load.as_ref()
    }

    fn used(&self, resource: Resource) -> Option<Figures> {
        let load = self.load_of(resource.store)?;
        let used = resource.shard_loop.map_or(Some(&load.cpu_permille), |number| load.loops_permille.get(usize::from(number)));
        used.copied().map(figures)
    }

    /// Whether all figures of a node are there, and up to date.
    pub(crate) fn is_known(&self, store: StoreId) -> bool {
        self.load_of(store).is_some() && !self.unsettled.contains(&store)
    }

    /// Whether a shard has had its leader for long enough to get another.
    pub(crate) fn has_rested(&self, shard: &ShardView) -> bool {
        shard.load.is_some_and(|load| load.led_millis >= self.policy.rest_millis)
    }

    /// What a transfer to a member means for one kind of resource; none where a node does not report that.
    pub(crate) fn shift(&self, kind: Kind, shard: &ShardView, to: &MemberView) -> Option<Shift> {
        let gauge = |member: &MemberView| self.gauges.get(&kind.of(member)?).copied();
        Some(Shift { giver: gauge(shard.leading()?)?, receiver: gauge(to)?, work: kind.work(shard) })
    }

    /// Enters a transfer, also where only one of its nodes reports its load.
    pub(crate) fn transfer(&mut self, shard: &ShardView, to: &MemberView) {
        for kind in Kind::ALL {
            let (work, mut cost) = (kind.work(shard), Figures::default());
            if let Some(giver) = shard.leading().and_then(|leader| self.gauges.get_mut(&kind.of(leader)?)) {
                cost = [0, 1].map(|average| giver.cost(work, average));
                giver.work = [0, 1].map(|average| giver.work[average].saturating_sub(work[average]));
            }
            if let Some(receiver) = kind.of(to).and_then(|resource| self.gauges.get_mut(&resource)) {
                receiver.work = [0, 1].map(|average| receiver.work[average] + work[average]);
                receiver.gained = [0, 1].map(|average| receiver.gained[average] + cost[average]);
            }
        }
    }

    /// Whether a leader may move for the sake of numbers: only where the balance by load would not take it back.
    pub(crate) fn allows_for_count(&self, shard: &ShardView, to: &MemberView) -> bool {
        let giver = shard.leading().and_then(|leader| self.load_of(leader.store));
        // Older builds report no load, and are balanced by count alone.
        let (Some(_), Some(receiver)) = (giver, self.load_of(to.store)) else { return true };
        // A node that has just started takes its share of the leaders from before its start. None of those has left it for its load.
        let is_new = receiver.uptime_millis < self.policy.rest_millis;
        if is_new && shard.load.is_some_and(|load| load.led_millis > receiver.uptime_millis) {
            return true;
        }
        let is_harmless = |shift: Shift, average: usize| {
            let stays_even = 100 * shift.receiver_after(average) <= EVEN_PERCENT * shift.giver_after(average);
            shift.is_negligible(average, self.policy) || (self.is_known(to.store) && (shift.leaves_room(average) || stays_even))
        };
        let mut shifts = Kind::ALL.into_iter().filter_map(|kind| self.shift(kind, shard, to));
        self.has_rested(shard) && shifts.all(|shift| in_both(|average| is_harmless(shift, average)))
    }
}
