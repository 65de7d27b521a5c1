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
use strata_node_api::{Catalog, OrderKind, Recovery, Report, ShardReport, ShardRole, Split};
use strata_planner::{NodeState, Policy, ShardView, View};

const UNUSABLE: &str = "some shards have no usable survivor: bring one of their nodes back, or restore the cluster";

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
    if !tables::are_all_slots_reported(seen, life) {
        return Err(UNUSABLE.to_owned());
    }
    for shard in &broken {
        let (_, report, best) =
            best_of(&replicas(seen, life, shard.shard)).filter(|(.., best)| is_usable(catalog, best)).ok_or(UNUSABLE)?;
        check_missed_split(seen, life, report, best)?;
    }
    let has_split = |(.., best): Held<'_>| catalog.is_recoverable_parent(best.shard, best.slots);
    // A survivor that has passed the split by a snapshot has no child, and cannot make one.
    let is_childless =
        |split: &Split| best_of(&replicas(seen, life, split.parent)).is_some_and(has_split) && replicas(seen, life, split.child).is_empty();
    match catalog.ordered_split().filter(|split| broken.iter().any(|shard| split.involves(shard.shard))) {
        Some(split) if catalog.feature_level < FeatureLevel::RECOVERY_IN_SPLITS || is_childless(split) => {
            Err(format!("shard {} lost its quorum in the middle of a split: bring a node back, or restore the cluster", split.parent))
        }
        _ => Ok(()),
    }
}

/// Whether a replica has seen every split and recovery of its shard.
pub(super) fn is_current(catalog: &Catalog, replica: &ShardReport) -> bool {
    catalog.serving_shards(replica.table).iter().all(|listed| listed.shard != replica.shard || listed.slots == replica.slots)
        && has_all_recoveries(catalog, replica)
}

fn has_all_recoveries(catalog: &Catalog, replica: &ShardReport) -> bool {
    catalog.recoveries.iter().all(|earlier| earlier.shard != replica.shard || earlier.shard_epoch <= replica.shard_epoch)
}

/// Whether a replica can be recovered: it is current, or only a split lies between it and the catalog.
fn is_usable(catalog: &Catalog, replica: &ShardReport) -> bool {
    let has_missed_split = catalog.missed_child(replica.table, replica.shard, replica.slots).is_some();
    is_current(catalog, replica)
        || catalog.is_recoverable_parent(replica.shard, replica.slots)
        || (has_missed_split && has_all_recoveries(catalog, replica))
}

/// Whether a survivor goes on with the slots of both halves, unless a log has the entry of the ordered split.
fn may_keep_all_slots(seen: &Observation, best: &ShardReport) -> bool {
    let ordered = tables::catalog(seen).ordered_split();
    seen.cluster.spec.archive.is_some() && ordered.is_some_and(|split| (split.parent, split.slots) == (best.shard, best.slots))
}

/// Why a survivor from before a split must not go on. Its node cannot see the replicas of the child on other nodes.
fn check_missed_split(seen: &Observation, life: &Life, report: &Report, best: &ShardReport) -> Result<(), String> {
    let shard = best.shard;
    let Some(child) = tables::catalog(seen).missed_child(best.table, shard, best.slots) else { return Ok(()) };
    let (copies, local) = (replicas(seen, life, child), report.shards.iter().find(|replica| replica.shard == child));
    // The most recent log has every entry that another survivor has applied.
    let has_entry = replicas(seen, life, shard).iter().any(|(.., other)| other.slots.last() < best.slots.last());
    match copies.first() {
        // The split would take that replica for its child, and drop the last copy of the upper half.
        None if local.is_some() => Err(format!(
            "shard {shard} has missed a split, and its node has an unusable replica of the new shard {child}: bring a node back, or restore \
             the cluster"
        )),
        Some((pod, ..)) if may_keep_all_slots(seen, best) && !has_entry && local.is_none_or(|local| local.members.is_empty()) => {
            Err(format!(
                "shard {shard} has missed a split, and the new shard {child} has moved to {pod}: wait until the bucket records the split, or \
             stop the nodes of that shard and declare their stores lost too"
            ))
        }
        _ => Ok(()),
    }
}

/// Whether the first shard has put into effect what it had agreed before the loss, which may publish a split.
fn is_catalog_settled(seen: &Observation, life: &Life) -> bool {
    let listed = &tables::catalog(seen).recoveries;
    let mut first = life::ours(seen, life).flat_map(|(_, report)| &report.shards).filter(|replica| tables::is_first(replica));
    first.any(|replica| replica.role == ShardRole::Leader && replica.recoveries.iter().all(|recovery| listed.contains(recovery)))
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
    if let Err(why) = check_missed_split(seen, life, report, best) {
        return refuse(seen, decision, why);
    }
    if may_keep_all_slots(seen, best) && !tables::is_first(best) && !is_catalog_settled(seen, life) {
        return decision.status.waiting.push(format!("shard {shard} was being split, and is recovered after the first shard"));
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
