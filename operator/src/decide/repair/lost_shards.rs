//! Brings lost shards back from the bucket, while the other shards keep their volumes and go on serving.
//!
//! ```text
//! ban the stores that are gone ─► one node fetches each lost shard ─► it creates a replica without a quorum ─► forced recovery
//! ```
//!
//! That replica is a survivor like any other, so [`recovery`] does the rest. The same bans recover the shards that have a copy but no quorum.
//! The operator remembers nothing. If two passes choose different nodes, the shard has two survivors, and one of them goes on.

use crate::{
    bucket::{PlannedRestore, ShardCut},
    decide::{orders, recovery},
    decision::Decision,
    life::{self, Life},
    limits::{LOST_SILENCE_MILLIS, OUTLINED_STATE_BYTES_MAX, RESTORE_RETRY_FIRST},
    observation::Observation,
    places::places,
    tables, view,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Epoch, FeatureLevel, PeerId, ShardId, StoreId};
use strata_node_api::{
    ArchivePlace, Member, MemberRole, OrderKind, Report, RestoreOrder, RestoreReport, RestoreShard, RestoreState, ShardOrigin, ShardReport,
    ShardRole,
};
use strata_planner::LATER_PEERS_FROM;

/// Stands for the members of a lost shard, which nobody may remember. Its vote keeps the fetched replica from electing itself.
const LOST_MEMBER: Member = Member { peer: PeerId(1), store: StoreId(u64::MAX), role: MemberRole::Voter };

/// The id of the fetched replica. First members have lower ones, and added members higher ones.
const FETCHED_PEER: PeerId = PeerId(LATER_PEERS_FROM);

/// The replicas of a shard that hold data.
pub(super) fn copies(seen: &Observation, shard: ShardId) -> impl Iterator<Item = &ShardReport> {
    seen.reports.values().flat_map(|report| &report.shards).filter(move |replica| replica.shard == shard && !replica.members.is_empty())
}

/// The stores that nodes know of, and that no pod has.
fn gone_stores(seen: &Observation) -> BTreeSet<StoreId> {
    let members = seen.reports.values().flat_map(|report| &report.shards).flat_map(|replica| &replica.members).map(|member| member.store);
    let heard = seen.reports.values().flat_map(|report| &report.heard).map(|heard| heard.store);
    members.chain(heard).chain([LOST_MEMBER.store]).filter(|store| seen.reports.values().all(|report| report.store != *store)).collect()
}

/// Why a forced recovery cannot bring the shards back.
pub(super) fn check_possible(seen: &Observation) -> Result<(), String> {
    let catalog = tables::catalog(seen);
    if catalog.feature_level < FeatureLevel::FORCED_RECOVERY {
        return Err(format!("single shards are restored only from feature level {} on", FeatureLevel::FORCED_RECOVERY));
    }
    if let Some((pod, _)) = seen.reports.iter().find(|(_, report)| report.newest_level < FeatureLevel::CHECKED_FILES) {
        return Err(format!("the version of {pod} cannot restore single shards"));
    }
    let is_led = |shard: ShardId| copies(seen, shard).any(|replica| replica.role == ShardRole::Leader);
    let has_copy = |shard: ShardId| copies(seen, shard).next().is_some();
    let broken = catalog.ordered_split().filter(|split| !is_led(split.parent) || (has_copy(split.child) && !is_led(split.child)));
    if let Some(split) = broken {
        return Err(format!("shard {} was in the middle of a split", split.parent));
    }
    let is_stale = |shard: ShardId| !is_led(shard) && !copies(seen, shard).any(|replica| recovery::is_current(catalog, replica));
    let mut held = seen.reports.iter().flat_map(|(pod, report)| report.shards.iter().map(move |replica| (pod, replica)));
    let stale =
        held.find(|(_, replica)| !replica.members.is_empty() && tables::is_in_use(catalog, replica.table) && is_stale(replica.shard));
    stale.map_or(Ok(()), |(pod, replica)| Err(format!("the copy of shard {} on {pod} has missed a split or a recovery", replica.shard)))
}

/// The shards of a plan that have no copy.
fn lost<'a>(seen: &Observation, plan: &'a PlannedRestore) -> Vec<&'a ShardCut> {
    let is_lost =
        |planned: &&ShardCut| tables::is_in_use(tables::catalog(seen), planned.table) && copies(seen, planned.shard).next().is_none();
    plan.shards.iter().filter(is_lost).collect()
}

/// A recovery cuts off the archived writes behind a gap for good, so a person must agree.
pub(super) fn check_gaps(seen: &Observation, plan: &PlannedRestore) -> Result<(), String> {
    let token = |planned: &ShardCut| recovery::hole_token(planned.shard, planned.cut.index);
    let accepted = &seen.cluster.spec.repair.accept_data_loss;
    let broken: Vec<&ShardCut> =
        lost(seen, plan).into_iter().filter(|planned| planned.gap.is_some() && !accepted.contains(&token(planned))).collect();
    let Some(first) = broken.first() else { return Ok(()) };
    Err(format!(
        "the archived log of {} of them has a gap, that of shard {} after entry {}: bring a lost volume back, or add \"{}\" to \
         spec.repair.acceptDataLoss to give up its later writes",
        broken.len(),
        first.shard,
        first.cut.index,
        token(first)
    ))
}

/// A process may outlive its pod, and still serve the shards that seem lost.
pub(super) fn check_silence(seen: &Observation) -> Result<(), String> {
    let alive = (&gone_stores(seen) - &seen.banned()).into_iter().find(|store| view::heard_age(seen, *store) < LOST_SILENCE_MILLIS);
    alive.map_or(Ok(()), |store| Err(format!("the restore waits until no node hears store {store}: if this lasts, turn its machine off")))
}

/// Takes the next step. Every pod must have reported.
pub(super) fn restore(seen: &Observation, life: &Life, epoch: Epoch, plan: &PlannedRestore, decision: &mut Decision) {
    let (gone, catalog) = (gone_stores(seen), tables::catalog(seen));
    decision.acts.extend(recovery::ban(seen, life, epoch, &gone));
    let mut assigned = BTreeMap::new();
    let lost: Vec<_> = lost(seen, plan).into_iter().map(|planned| (planned, choose_store(seen, planned, &mut assigned))).collect();
    if lost.iter().any(|(_, store)| store.is_none()) {
        decision.status.waiting.push(
            "a lost shard needs a node with room for it, and no empty replica of it: raise spec.storage.size or spec.nodes".to_owned(),
        );
    }
    for (pod, report) in life::ours(seen, life) {
        let own: Vec<&ShardCut> = lost.iter().filter(|(_, store)| *store == Some(report.store)).map(|(planned, _)| *planned).collect();
        // The new replica takes its epoch from the bans and the catalog, and its recovery must fork the archive.
        let has_catalog = report.tables.as_ref().is_some_and(|known| known.catalog.version == catalog.version);
        if own.is_empty() || !gone.is_subset(&report.banned) || !has_catalog || report.archive.is_none() {
            continue;
        }
        let progress = report.restore.as_ref().map(describe).unwrap_or_default();
        decision.status.waiting.push(format!("{pod} fetches {} of the lost shards from the bucket{progress}", own.len()));
        let order = |kind| orders::order(life, epoch, pod.clone(), report.store, kind, "restore lost shards".to_owned());
        decision.acts.extend(next_orders(report, plan, &own).into_iter().map(order));
    }
}

/// Spreads the shards by their ids, which stay the same while disks fill. A member that still awaits its snapshot would be in the way.
/// `assigned` has the bytes that each store fetches already.
fn choose_store(seen: &Observation, planned: &ShardCut, assigned: &mut BTreeMap<StoreId, u64>) -> Option<StoreId> {
    let ShardCut { shard, file_bytes, .. } = *planned;
    let staying = places(seen).into_iter().filter(|place| !place.is_leaving()).filter_map(|place| seen.reports.get(&place.pod));
    let free: Vec<&Report> = staying.filter(|report| report.shards.iter().all(|replica| replica.shard != shard)).collect();
    let (before, from) = free.split_at(shard.0.checked_rem(free.len() as u64)? as usize);
    let store =
        from.iter().chain(before).find(|report| has_room(report, file_bytes + assigned.get(&report.store).copied().unwrap_or(0)))?.store;
    *assigned.entry(store).or_default() += file_bytes;
    Some(store)
}

/// Judges by the replicas, since the fetch itself uses up the free bytes.
fn has_room(report: &Report, bytes: u64) -> bool {
    let held: u64 = report.shards.iter().map(|replica| replica.file_bytes).sum();
    report.disk.total_bytes == 0
        || bytes <= report.disk.total_bytes.saturating_sub(held + report.disk.log_bytes + report.disk.reserve_bytes)
}

/// A report may be about an earlier restore, so the order to fetch is always repeated. The node refuses to create what it has not fetched.
fn next_orders(report: &Report, plan: &PlannedRestore, own: &[&ShardCut]) -> Vec<OrderKind> {
    let fetch = OrderKind::Restore { restore: fetch_order(report.store, plan, own) };
    let create = |planned: &&ShardCut| {
        let members = vec![LOST_MEMBER, Member { peer: FETCHED_PEER, store: report.store, role: MemberRole::Voter }];
        OrderKind::CreateShard { shard: planned.shard, table: planned.table, slots: planned.slots, members, origin: Some(origin(planned)) }
    };
    match report.restore.as_ref().map(|restore| (&restore.state, u128::from(restore.millis))) {
        Some((RestoreState::Failed { .. }, millis)) if millis < RESTORE_RETRY_FIRST.as_millis() => Vec::new(),
        Some((RestoreState::Ready, _)) => [fetch].into_iter().chain(own.iter().map(create)).collect(),
        _ => vec![fetch],
    }
}

/// The outline counts only with the cuts of all its shards. The node fetches only those that name its store.
fn fetch_order(store: StoreId, plan: &PlannedRestore, own: &[&ShardCut]) -> RestoreOrder {
    let shard = |planned: &ShardCut| {
        let is_own = own.iter().any(|lost| lost.shard == planned.shard);
        RestoreShard { shard: planned.shard, stores: Vec::from_iter(is_own.then_some(store)), origin: origin(planned) }
    };
    let at = &plan.parent;
    RestoreOrder {
        source: ArchivePlace { store: at.place.store.clone(), bucket: at.place.bucket.clone(), path: at.path.path().to_owned() },
        incarnation: at.incarnation,
        accept_damage: false,
        attach_first: false,
        shards: plan.shards.iter().map(shard).collect(),
        outline: (plan.outline.len() <= OUTLINED_STATE_BYTES_MAX).then(|| plan.outline.clone()),
    }
}

fn origin(&ShardCut { shard, cut, .. }: &ShardCut) -> ShardOrigin {
    ShardOrigin { shard, fork_epoch: cut.fork_epoch, index: cut.index, term: cut.term, hlc: cut.hlc }
}

fn describe(restore: &RestoreReport) -> String {
    match (&restore.state, &restore.problem) {
        (RestoreState::Failed { message, .. }, _) => format!(", and tries again until this is repaired: {message}"),
        (_, Some(problem)) => format!(", and waits: {}", problem.message),
        _ => format!(": {}%", restore.done_bytes.saturating_mul(100).checked_div(restore.total_bytes).unwrap_or(0)),
    }
}
