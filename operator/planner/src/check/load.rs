//! The rules about load. The steps are replayed on sums of this file's own.

use super::{Rule, Verdict, keeps_up, may_lead};
use crate::{
    policy::Policy,
    step::{Action, Plan, Reason, Step},
    view::{Averages, MemberView, NodeLoad, ShardView, View},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

/// A node, or one of its shard loops.
type Place = (StoreId, Option<u16>);

/// The work that places lead, in one of the two averages.
type Sums = BTreeMap<Place, u64>;

/// One of the two averages.
type Average = fn(Averages) -> u64;

const AVERAGES: [Average; 2] = [|of| of.one_minute.into(), |of| of.ten_minutes.into()];

/// A step that moves a leader for balance.
struct Transfer<'a> {
    step: &'a Step,
    shard: &'a ShardView,
    from: &'a MemberView,
    to: &'a MemberView,
    /// The place that it is to relieve; none where it is made for the sake of numbers.
    relieves: Option<Place>,
}

pub(super) fn check_load(view: &View, policy: &Policy, plan: &Plan, verdict: &mut Verdict) {
    let mut transfers: Vec<Transfer> = plan.steps.iter().filter_map(|step| transfer(view, step)).collect();
    let by_load = transfers.iter().filter(|transfer| transfer.relieves.is_some()).count();
    let at = format!("{by_load} transfers by load");
    verdict.hold(Rule::LoadIsAskedFor, by_load == 0 || (policy.moves_by_load && !view.is_rolling_out), &at);
    verdict.hold(Rule::TransfersBounded, by_load <= policy.load.transfers_max, &at);
    // The simulation's own checker has to find these.
    let is_planted = [Mistake::LoadWithoutRest, Mistake::CountsUndoLoad, Mistake::UnknownIsIdle].into_iter().any(planted);
    if !policy.moves_by_load || transfers.is_empty() || is_planted {
        return;
    }
    if is_idle(view, policy) {
        transfers.retain(|transfer| transfer.relieves.is_some());
    }
    for transfer in &transfers {
        let has_rested = transfer.shard.load.is_some_and(|load| load.led_millis >= policy.load.rest_millis);
        verdict.hold(Rule::ShardsRest, has_rested || counts_alone(view, policy, transfer), transfer.step);
        let Some(place) = transfer.relieves else { continue };
        let are_known = is_known(view, policy, transfer.from.store) && is_known(view, policy, transfer.to.store);
        verdict.hold(Rule::LoadIsKnown, are_known, transfer.step);
        let is_its_own = places(transfer.from).contains(&place);
        verdict.hold(Rule::LoadMoveNeeded, is_its_own && is_busy(view, place), transfer.step);
    }
    AVERAGES.into_iter().for_each(|average| replay(view, policy, &transfers, average, verdict));
}

fn transfer<'a>(view: &'a View, step: &'a Step) -> Option<Transfer<'a>> {
    let Action::Transfer { shard, to, .. } = &step.action else { return None };
    let shard = view.shards.iter().find(|found| found.shard == *shard).filter(|_| step.reason != Reason::LeaderLeaves)?;
    let relieves = if let Reason::Busy(overload) = &step.reason { Some((overload.store, overload.shard_loop)) } else { None };
    Some(Transfer { step, shard, from: shard.leading()?, to: shard.member(*to)?, relieves })
}

fn replay(view: &View, policy: &Policy, transfers: &[Transfer], average: Average, verdict: &mut Verdict) {
    let mut before = Sums::new();
    for (shard, leader) in view.shards.iter().filter_map(|shard| Some((shard, shard.leading()?))) {
        places(leader).into_iter().for_each(|place| *before.entry(place).or_default() += work(shard, place, average));
    }
    let (mut now, sum) = (before.clone(), |sums: &Sums, place: Place| sums.get(&place).copied().unwrap_or_default());
    for transfer in transfers {
        for (giver, receiver) in places(transfer.from).into_iter().zip(places(transfer.to)) {
            let (moved, had) = (work(transfer.shard, giver, average), sum(&now, giver));
            let (keeps, gets) = (had.saturating_sub(moved), sum(&now, receiver) + moved);
            if transfer.relieves == Some(giver) {
                verdict.hold(Rule::LoadMoveLowers, moved > 0 && gets < had && 20 * gets <= 19 * sum(&before, giver), transfer.step);
            }
            let is_felt = 200 * moved > sum(&before, receiver).max(policy.load.work_min);
            let is_used = used(view, giver).is_some() && used(view, receiver).is_some_and(|used| average(used) > 500);
            if transfer.relieves.is_none() && is_felt && is_used && !counts_alone(view, policy, transfer) {
                verdict.hold(Rule::CountsSpareLoad, 10 * gets <= 11 * keeps, transfer.step);
            }
        }
        // One of the two may not say which loop it uses.
        for giver in places(transfer.from) {
            now.insert(giver, sum(&now, giver).saturating_sub(work(transfer.shard, giver, average)));
        }
        places(transfer.to).into_iter().for_each(|place| *now.entry(place).or_default() += work(transfer.shard, place, average));
    }
    for giver in transfers.iter().filter_map(|transfer| transfer.relieves).collect::<BTreeSet<Place>>() {
        let (had, at) = (sum(&before, giver), format!("the transfers from {}", giver.0));
        let receivers = receivers(view, policy, giver);
        let theirs: u64 = receivers.iter().map(|receiver| sum(&before, *receiver)).sum();
        verdict.hold(Rule::LoadMoveNeeded, 4 * had * receivers.len() as u64 > 5 * theirs, &at);
        verdict.hold(Rule::LoadMoveLowers, 20 * sum(&now, giver) <= 19 * had, &at);
    }
}

/// The node of a member, and then its loop if that is known.
fn places(member: &MemberView) -> Vec<Place> {
    [(member.store, None)].into_iter().chain(member.shard_loop.map(|number| (member.store, Some(number)))).collect()
}

fn work(shard: &ShardView, place: Place, average: Average) -> u64 {
    shard.load.map_or(0, |load| average(if place.1.is_some() { load.loop_work } else { load.work }))
}

fn node_load(view: &View, store: StoreId) -> Option<&NodeLoad> {
    view.nodes.get(&store)?.load.as_ref()
}

fn used(view: &View, (store, shard_loop): Place) -> Option<Averages> {
    let load = node_load(view, store)?;
    shard_loop.map_or(Some(load.cpu_permille), |number| load.loops_permille.get(usize::from(number)).copied())
}

fn is_busy(view: &View, place: Place) -> bool {
    used(view, place).is_some_and(|used| used.one_minute > 500 && used.ten_minutes > 250)
}

fn is_idle(view: &View, policy: &Policy) -> bool {
    let total = |average: Average| view.shards.iter().filter_map(|shard| shard.load).map(|load| average(load.work)).sum::<u64>();
    let mut all = view.shards.iter().flat_map(|shard| &shard.members).flat_map(places);
    AVERAGES.into_iter().all(|average| total(average) < policy.load.work_min) && !all.any(|place| is_busy(view, place))
}

/// Whether a node reports its load, and so do the leaders of all its shards, for long enough.
fn is_known(view: &View, policy: &Policy, store: StoreId) -> bool {
    let mut held = view.shards.iter().filter(|shard| shard.members.iter().any(|member| member.store == store));
    node_load(view, store).is_some() && held.all(|shard| shard.load.is_some_and(|load| load.led_millis >= policy.load.unknown_millis))
}

/// Whether a transfer for the sake of numbers may ignore load: a node reports none, or the receiver has started lately, under this leader.
fn counts_alone(view: &View, policy: &Policy, transfer: &Transfer) -> bool {
    let led_millis = transfer.shard.load.map_or(0, |load| load.led_millis);
    let is_new = |load: &NodeLoad| load.uptime_millis < led_millis.min(policy.load.rest_millis);
    transfer.relieves.is_none() && (node_load(view, transfer.from.store).is_none() || node_load(view, transfer.to.store).is_none_or(is_new))
}

/// The places of the followers that could take a leader from this one.
fn receivers(view: &View, policy: &Policy, giver: Place) -> BTreeSet<Place> {
    let mut receivers = BTreeSet::new();
    for shard in view.shards.iter().filter(|shard| shard.leading().is_some_and(|leader| places(leader).contains(&giver))) {
        let follows =
            |member: &&MemberView| member.is_voter && member.store != giver.0 && !member.is_stopped && keeps_up(shard, member, policy);
        receivers.extend(shard.members.iter().filter(follows).flat_map(places).filter(|place| place.1.is_some() == giver.1.is_some()));
    }
    let may_take = |store: StoreId| view.nodes.get(&store).is_some_and(|node| may_lead(node, policy)) && is_known(view, policy, store);
    receivers.retain(|place| used(view, *place).is_some() && may_take(place.0));
    receivers
}
