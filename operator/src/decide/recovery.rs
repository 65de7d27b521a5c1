//! Forced recovery: `spec.repair.lostStores` gives up stores, and the shards that needed them go on from one survivor each.
//!
//! ```text
//! the field is checked ─► every node bans the stores ─► the best survivor is ordered to go on ─► the catalog lists it ─► the planner adds replicas
//! ```
//!
//! The operator remembers nothing. A ban that one node has spreads to all, and a survivor's log only grows, so every pass chooses the same one.

use super::{orders, status};
use crate::{
    decision::{Act, Decision},
    life::{self, Life},
    limits::{LOST_SILENCE_MILLIS, SHARDS_MAX},
    observation::Observation,
    tables,
};
use std::{borrow::Cow, collections::BTreeSet};
use strata_base::{Epoch, FeatureLevel, Hlc, ShardId, StoreId};
use strata_crds::{ErrorClass, LostQuorum, RecoveredShard, time_of_millis};
use strata_node_api::{Catalog, OrderKind, Recovery, Report, ShardReport};
use strata_planner::{NodeState, Policy, ShardView, View};

/// A replica with data, its node's report, and its pod.
type Held<'a> = (&'a String, &'a Report, &'a ShardReport);

/// The observation in which a banned store that has returned is silent, and the orders that spread the bans, to that store too.
pub(super) fn without_banned(seen: &Observation) -> (Cow<'_, Observation>, Vec<Act>) {
    let (banned, mut left) = (seen.banned(), Cow::Borrowed(seen));
    for (pod, _) in seen.reports.iter().filter(|(_, report)| banned.contains(&report.store)) {
        left.to_mut().reports.remove(pod);
    }
    (left, seen.state().map(|state| ban(seen, &Life::of(state), Epoch(state.epoch), &banned)).unwrap_or_default())
}

/// The orders to the nodes that have yet to ban some of these stores.
pub(super) fn ban(seen: &Observation, life: &Life, epoch: Epoch, stores: &BTreeSet<StoreId>) -> Vec<Act> {
    let order = |(pod, report): (&String, &Report)| {
        orders::order(
            life,
            epoch,
            pod.clone(),
            report.store,
            OrderKind::Ban { stores: stores.clone() },
            "stores were declared lost".to_owned(),
        )
    };
    life::ours(seen, life).filter(|(_, report)| !stores.is_subset(&report.banned)).map(order).collect()
}

/// Says which shards have lost their quorum, and takes the next step for those whose stores were given up.
pub(super) fn go_on(seen: &Observation, life: &Life, view: &View, decision: &mut Decision) {
    let (banned, catalog) = (seen.banned(), tables::catalog(seen));
    let missing = |shard: &ShardView| {
        shard.members.iter().map(|member| member.store).chain(silent(seen)).filter(|store| is_missing(seen, life, view, *store)).collect()
    };
    decision.status.quorum_lost = view.shards.iter().filter_map(|shard| lost_quorum(seen, life, shard, &missing(shard))).collect();
    if catalog.version > 0 {
        let told = |recovery: &Recovery| RecoveredShard { shard: recovery.shard.to_string(), last_write: time_of(recovery.last_write) };
        decision.status.recovered = catalog.recoveries.iter().rev().take(SHARDS_MAX).map(told).collect();
    }
    let named = seen.cluster.spec.repair.lost_stores.iter().filter_map(|id| id.parse().ok());
    let named: BTreeSet<StoreId> = named.filter(|store| view.nodes.contains_key(store) && !banned.contains(store)).collect();
    // Ids are never used again, so those of an old manifest name nothing. They matter only while a shard waits for the right ones.
    let given_up = &named | &banned;
    let is_known = |id: &String| id.parse().is_ok_and(|store: StoreId| given_up.contains(&store));
    if let Some(id) = seen.cluster.spec.repair.lost_stores.iter().find(|id| !is_known(id))
        && view.shards.iter().any(|shard| lacks_quorum(shard, &missing(shard)) && !lacks_quorum(shard, &given_up))
    {
        refuse(seen, decision, format!("spec.repair.lostStores names the unknown store {id}: copy the missingStores of status.quorumLost"));
    }
    if !named.is_empty() {
        match check(seen, life, view, &named) {
            Ok(()) => decision.acts.extend(ban(seen, life, view.epoch, &named)),
            Err(why) => refuse(seen, decision, format!("spec.repair.lostStores is refused, and nothing was changed: {why}")),
        }
    }
    for shard in view.shards.iter().filter(|shard| !banned.is_empty() && shard.leader.is_none()) {
        force(seen, life, view, shard.shard, decision);
    }
    // The planner lets no store join a cluster without leaders, and survivors need the clocks of a majority of the nodes.
    if !banned.is_empty() && !view.allows_evictions && view.shards.iter().all(|shard| shard.leader.is_none()) {
        for (pod, report) in seen.reports.iter().filter(|(_, report)| report.state == strata_node_api::NodeState::Empty) {
            decision.acts.push(orders::order(
                life,
                view.epoch,
                pod.clone(),
                report.store,
                OrderKind::Join,
                "it replaces a lost store".to_owned(),
            ));
        }
    }
}

/// The recoveries that replicas report, and the catalog does not list yet.
pub(super) fn unlisted(seen: &Observation, life: &Life) -> Vec<Recovery> {
    let reported = life::ours(seen, life).flat_map(|(_, report)| &report.shards).flat_map(|replica| &replica.recoveries);
    let mut new: Vec<Recovery> = reported.filter(|recovery| !tables::catalog(seen).recoveries.contains(recovery)).copied().collect();
    new.sort_by_key(|recovery| (recovery.shard, recovery.shard_epoch));
    new.dedup();
    new
}

/// The stores of the pods that do not report. A survivor may have missed that its shard has moved to them.
fn silent(seen: &Observation) -> impl Iterator<Item = StoreId> {
    seen.stores().into_iter().filter(|(pod, _)| !seen.reports.contains_key(pod)).map(|(_, store)| store)
}

/// Whether a store does not report, and nodes that would have heard it have not.
fn is_missing(seen: &Observation, life: &Life, view: &View, store: StoreId) -> bool {
    let has_listened = || life::ours(seen, life).any(|(_, report)| report.uptime_millis >= LOST_SILENCE_MILLIS);
    view.nodes.get(&store).is_some_and(|node| {
        node.report_age_millis.min(node.heard_age_millis) >= LOST_SILENCE_MILLIS && (node.state == NodeState::Lost || has_listened())
    })
}

/// Reports do not tell the two sides of a joint change apart, so there the replicas decide once they have the ban.
fn lacks_quorum(shard: &ShardView, lost: &BTreeSet<StoreId>) -> bool {
    let (voters, left) = (shard.voters().count(), shard.voters().filter(|voter| !lost.contains(&voter.store)).count());
    shard.leader.is_none() && left < voters && left < Policy::quorum(voters) + usize::from(shard.is_joint)
}

/// Why these stores must not be banned.
fn check(seen: &Observation, life: &Life, view: &View, named: &BTreeSet<StoreId>) -> Result<(), String> {
    let (catalog, lost) = (tables::catalog(seen), named | &seen.banned());
    if let Some(store) = named.iter().find(|store| !is_missing(seen, life, view, **store)) {
        return Err(format!("store {store} is alive, or was within the last {} s: remove it from the field", LOST_SILENCE_MILLIS / 1_000));
    }
    let broken: Vec<&ShardView> = view.shards.iter().filter(|shard| lacks_quorum(shard, &lost)).collect();
    if broken.is_empty() {
        return Err(format!(
            "no shard loses its quorum by {named:?} alone: copy all missingStores of status.quorumLost, or remove the field"
        ));
    }
    if super::versions::recovery_level(seen) < FeatureLevel::FORCED_RECOVERY {
        let (level, needed) = (catalog.feature_level, FeatureLevel::FORCED_RECOVERY);
        return Err(format!("the cluster is at feature level {level}, and a forced recovery needs {needed}: restore the cluster"));
    }
    let has_split = |(.., best): Held<'_>| catalog.is_recoverable_parent(best.shard, best.slots);
    if !tables::are_all_slots_reported(seen, life)
        || !broken
            .iter()
            .all(|shard| best_of(&replicas(seen, life, shard.shard)).is_some_and(|best| is_current(catalog, best.2) || has_split(best)))
    {
        return Err("some shards have no usable survivor: bring one of their nodes back, or restore the cluster".to_owned());
    }
    match catalog.ordered_split().filter(|split| broken.iter().any(|shard| split.involves(shard.shard))) {
        // A survivor from before the split would make the child again, whose first history may be in the bucket.
        Some(split)
            if best_of(&replicas(seen, life, split.parent)).is_some_and(has_split) && !replicas(seen, life, split.child).is_empty() =>
        {
            Ok(())
        }
        Some(split) => {
            Err(format!("shard {} lost its quorum in the middle of a split: bring a node back, or restore the cluster", split.parent))
        }
        None => Ok(()),
    }
}

/// Whether a replica has seen every split and recovery of its shard. No other can be recovered.
pub(super) fn is_current(catalog: &Catalog, replica: &ShardReport) -> bool {
    catalog.serving_shards(replica.table).iter().all(|listed| listed.shard != replica.shard || listed.slots == replica.slots)
        && catalog.recoveries.iter().all(|earlier| earlier.shard != replica.shard || earlier.shard_epoch <= replica.shard_epoch)
}

/// Orders the best survivor of a shard to go on, once every other member is banned or agrees that the quorum is lost.
fn force(seen: &Observation, life: &Life, view: &View, shard: ShardId, decision: &mut Decision) {
    let (held, banned) = (replicas(seen, life, shard), seen.banned());
    let Some((pod, report, best)) = best_of(&held) else { return };
    let Some(survivor) = &best.survivor else { return };
    let has_bans = |store: &StoreId| life::ours(seen, life).any(|(_, report)| report.store == *store && report.banned == banned);
    if let Some(store) =
        best.members.iter().map(|member| member.store).chain(silent(seen)).find(|store| !banned.contains(store) && !has_bans(store))
    {
        return decision
            .status
            .waiting
            .push(format!("the recovery of shard {shard} waits for store {store}: bring it back, or declare it lost too"));
    }
    let accepted_hole = survivor.hole.filter(|after| seen.cluster.spec.repair.accept_data_loss.contains(&hole_token(shard, *after)));
    if let Some(why) = survivor.failure.as_ref().filter(|_| accepted_hole.is_none()) {
        let offer = |after| format!("; to give them up, add \"{}\" to spec.repair.acceptDataLoss", hole_token(shard, after));
        let offer = survivor.hole.map(offer).unwrap_or_default();
        refuse(seen, decision, format!("shard {shard} cannot be recovered on {pod}: {why}{offer}"));
    }
    let may_elect = held.iter().any(|(.., other)| other.survivor.is_none() && other.shard_epoch >= best.shard_epoch);
    let has_catalog = report.tables.as_ref().map_or(0, |own| own.catalog.version) == tables::catalog(seen).version;
    if has_catalog && (survivor.is_chosen || !may_elect) {
        let (kind, reason) = (
            OrderKind::ForceMembers { shard, shard_epoch: best.shard_epoch, accepted_hole },
            format!("recover shard {shard}: its quorum is lost"),
        );
        decision.acts.push(orders::order(life, view.epoch, pod.clone(), report.store, kind, reason));
    }
}

/// The entry of `spec.repair.acceptDataLoss` that gives up the archived writes of a shard behind an index.
pub(super) fn hole_token(shard: ShardId, after: u64) -> String {
    format!("{:016x}", shard.0 ^ after)
}

fn replicas<'a>(seen: &'a Observation, life: &Life, shard: ShardId) -> Vec<Held<'a>> {
    let all = life::ours(seen, life).flat_map(|(pod, report)| report.shards.iter().map(move |replica| (pod, report, replica)));
    all.filter(|(.., replica)| replica.shard == shard && !replica.members.is_empty() && replica.stopped.is_none()).collect()
}

/// The one that has gone on or was chosen for it; otherwise the one with the most recent log, as Raft compares them.
fn best_of<'a>(held: &[Held<'a>]) -> Option<Held<'a>> {
    held.iter().copied().max_by_key(|(_, report, replica)| {
        let log = replica.survivor.as_ref().map(|survivor| (survivor.is_chosen, survivor.last_term));
        (replica.recoveries.len(), log, replica.last_index, report.store)
    })
}

fn lost_quorum(seen: &Observation, life: &Life, shard: &ShardView, missing: &BTreeSet<StoreId>) -> Option<LostQuorum> {
    let (pod, _, best) = best_of(&lacks_quorum(shard, missing).then(|| replicas(seen, life, shard.shard))?)?;
    Some(LostQuorum {
        shard: shard.shard.to_string(),
        slots: shard.slots.served().to_string(),
        missing_stores: missing.iter().map(StoreId::to_string).collect(),
        survivor: pod.clone(),
        last_write: time_of(best.hlc),
    })
}

/// Kubernetes stores whole seconds.
fn time_of(hlc: Hlc) -> Option<k8s_openapi::apimachinery::pkg::apis::meta::v1::Time> {
    (hlc != Hlc::ZERO).then(|| time_of_millis(hlc.millis() / 1_000 * 1_000))
}

fn refuse(seen: &Observation, decision: &mut Decision, message: String) {
    if decision.status.problems.iter().all(|problem| problem.class != ErrorClass::RecoveryRefused) {
        status::problem(seen, &mut decision.status, ErrorClass::RecoveryRefused, message, false);
    }
}
