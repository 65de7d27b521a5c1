//! `spec.archive` is added to a cluster that runs.
//!
//! ```text
//! Possible     every node says so; only then does the API server take the field
//! Pending      every node is restarted with the bucket, and the path is found empty ─► the first document is persisted
//! Uploading    the status says so, which ends the right to remove the field ─► nodes claim the path ─► a checkpoint of every shard
//! (neither)    status.recovery appears ─► that is persisted
//! ```
//!
//! The first document says that every shard had data before, so no restore takes a shard without a checkpoint for an empty one.

use super::{archive::abandon, epoch::NotYet, objects, orders, status};
use crate::{
    bucket::Finding,
    decision::Decision,
    life::{self, Life},
    observation::Observation,
    origin,
    places::places,
    state::PersistedPlan,
    tables, view,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use std::collections::BTreeSet;
use strata_archive::format::documents::{ClusterDocument, Document, Lifetime, TableDocument};
use strata_base::{
    ArchiveEpoch, Epoch, SLOT_COUNT, ShardId, TableId,
    planted::{Mistake, planted},
};
use strata_crds::{AddingArchive, ErrorClass, time_of_millis};
use strata_founding::{Beginning, first_document};
use strata_node_api::{OrderKind, ShardReport, ShardRole, Table, TableState};
use strata_planner::{PlannedShard, ShardView};

/// How far it is; none where no archive is being added, or can be.
pub(super) fn phase(seen: &Observation) -> Option<AddingArchive> {
    if seen.cluster.spec.archive.is_none() {
        return is_possible(seen).then_some(AddingArchive::Possible);
    }
    let begun = said(seen).map(|said| if said == AddingArchive::Possible { AddingArchive::Pending } else { said });
    let Some(state) = seen.state() else { return begun };
    if state.plan.document.is_some() {
        return state.plan.adding.then_some(AddingArchive::Uploading);
    }
    let life = Life::of(state);
    if has_opened(seen, &life) {
        return begun.filter(|begun| *begun == AddingArchive::Uploading);
    }
    // Of adopted volumes only their nodes know that they had no archive.
    let had_none = !state.plan.members.is_empty() || leaders(seen, &life).any(tables::is_first);
    begun.or(had_none.then_some(AddingArchive::Pending))
}

/// An older node would refuse writes during the first upload, and a volume that had an archive would open that one again. A node that has fallen
/// silent is as it last said.
fn is_possible(seen: &Observation) -> bool {
    let has_heard_all = said(seen).is_some() || places(seen).iter().all(|place| seen.reports.contains_key(&place.pod));
    seen.state().is_some() && has_heard_all && seen.reports.values().all(|report| report.may_add_archive)
}

fn said(seen: &Observation) -> Option<AddingArchive> {
    seen.cluster.status.as_ref()?.adding_archive
}

fn has_opened(seen: &Observation, life: &Life) -> bool {
    life::ours(seen, life).any(|(_, report)| report.archive.is_some())
}

/// Whether orders may follow from a persisted document. The API server takes either the status or a removal of `spec.archive`, never both.
pub(super) fn is_confirmed(seen: &Observation, plan: &PersistedPlan) -> Result<bool, NotYet> {
    let persist = |plan| Err(NotYet::Persist(Box::new(plan)));
    let is_restorable = seen.cluster.status.as_ref().is_some_and(|status| status.recovery.is_some());
    match plan.adding {
        true if seen.cluster.spec.archive.is_none() => persist(PersistedPlan { document: None, adding: false, ..plan.clone() }),
        true if is_restorable => persist(PersistedPlan { adding: false, ..plan.clone() }),
        true => Ok(said(seen) == Some(AddingArchive::Uploading)),
        false => Ok(true),
    }
}

/// The plan of a cluster whose first document is neither persisted nor in the bucket; none while something is waited for.
pub(super) fn plan(seen: &Observation, life: &Life, plan: &PersistedPlan, found: &Finding) -> Option<PersistedPlan> {
    let is_ours = found.owner.as_ref().is_some_and(|owner| owner.incarnation == life.incarnation);
    // Where the nodes were ordered to archive before, only the operator's state was lost.
    let is_new = !is_ours && !has_opened(seen, life);
    if is_new && (found.owner.is_some() || is_rolling_out(seen)) {
        return None;
    }
    let document = String::from_utf8_lossy(&document(seen, life, abandon::reported_epoch(seen, life))?.encode()).into_owned();
    let is_published = life::ours(seen, life).any(|(_, report)| report.archive.as_ref().is_some_and(|archive| archive.is_published));
    let gone = found.owner.as_ref().and_then(|owner| origin::gone(seen, owner));
    Some(PersistedPlan { document: Some(document), continues: is_ours || is_published, adding: true, gone, ..plan.clone() })
}

/// Whether a node may still run without the bucket. It would let tables change that the first document does not have.
pub(super) fn is_rolling_out(seen: &Observation) -> bool {
    seen.pods.values().any(|pod| pod.is_outdated) || !objects::are_sets_current(seen, &objects::wanted(seen).0)
}

/// The first document, with the tables and the feature level of now; none until the first shard's leader and every slot are reported.
pub(super) fn document(seen: &Observation, life: &Life, epoch: ArchiveEpoch) -> Option<ClusterDocument> {
    // A survivor cannot recover from an archive that is lost, so a new one must not wait for it to lead.
    let survivors = survivors(seen, life).filter(|_| !epoch.is_first());
    leaders(seen, life).chain(survivors).find(|held| tables::is_first(held))?;
    let (catalog, reported) = (tables::catalog(seen), view::view(seen, life, Epoch(0), Vec::new()).shards);
    let members = |id: ShardId| {
        let voters = reported.iter().filter(|shard| shard.shard == id).flat_map(ShardView::voters);
        voters.map(|member| (member.peer, member.store)).collect()
    };
    let is_default = |shard: &&ShardView| shard.shard.table_in(life.incarnation).is_none_or(|table| table == TableId::DEFAULT);
    let default = reported.iter().filter(is_default).map(|shard| (shard.shard, TableId::DEFAULT, shard.slots));
    if default.clone().map(|(.., slots)| slots.served_count()).sum::<u32>() != u32::from(SLOT_COUNT) {
        return None;
    }
    let named = catalog.tables.iter().flat_map(|table| table.shards.iter().map(|shard| (shard.shard, table.id, shard.slots)));
    let shards: Vec<PlannedShard> =
        default.chain(named).map(|(shard, table, slots)| PlannedShard { shard, table, slots, members: members(shard) }).collect();
    let now_ms = cluster_time_ms(seen, life);
    let beginning = if planted(Mistake::AddedFromEmpty) { Beginning::Empty } else { Beginning::Running { now_ms } };
    let mut document = first_document(&life.cluster, life.incarnation, seen.cluster.spec.replication_factor, &beginning, &shards);
    document.tables.extend(catalog.tables.iter().map(|table| table_document(table, now_ms)));
    if !epoch.is_first() && catalog.has_dropped(catalog.last_table) {
        // The last id lets retention tell the copied segments of dropped tables from those of tables that are newer than a document.
        let lifetime = Lifetime { since_ms: None, until_ms: Some(now_ms) };
        document.tables.push(TableDocument {
            table: catalog.last_table,
            name: "(dropped)".to_owned(),
            lifetime,
            ..TableDocument::default()
        });
    }
    document.raise_level(catalog.feature_level);
    document.set_archive_epoch(epoch);
    if !epoch.is_first() && abandon::accepts_cold_loss(seen) {
        // After clocks were set back, a shard's last write may lie ahead of them.
        let writes_ms = life::ours(seen, life).flat_map(|(_, report)| &report.shards).map(|held| held.hlc.millis());
        document.abandon_cold_values(writes_ms.fold(now_ms, u64::max));
    }
    Some(document)
}

/// The time of the shards, by the median of their nodes. Restores name times of the shards, which may be hours off the operator's clock.
fn cluster_time_ms(seen: &Observation, life: &Life) -> u64 {
    let mut times: Vec<u64> = life::ours(seen, life).filter_map(|(_, report)| report.time_millis).collect();
    times.sort_unstable();
    times.get(times.len() / 2).copied().unwrap_or_else(|| u64::try_from(seen.now.as_millisecond()).unwrap_or_default())
}

/// Whether the shards have reached a time, or are about to. After clocks were set back, their last write may lie hours ahead. The latest state can
/// be restored all the same, so the archive does not wait for that.
pub(super) fn is_reached_soon(seen: &Observation, life: &Life, time: &Time) -> bool {
    const SOON_MILLIS: u64 = 10_000;
    time.0 <= time_of_millis(cluster_time_ms(seen, life) + SOON_MILLIS).0 || planted(Mistake::ArchiveAwaitsClocks)
}

fn table_document(table: &Table, now_ms: u64) -> TableDocument {
    let lifetime = match table.state {
        TableState::Staged => Lifetime { since_ms: None, until_ms: None },
        TableState::Serving => Lifetime::default(),
        TableState::Closing => Lifetime { since_ms: None, until_ms: Some(now_ms) },
    };
    TableDocument { table: table.id, name: table.name.clone(), lifetime, ..TableDocument::default() }
}

fn leaders<'a>(seen: &'a Observation, life: &Life) -> impl Iterator<Item = &'a ShardReport> {
    life::ours(seen, life).flat_map(|(_, report)| &report.shards).filter(|held| held.role == ShardRole::Leader)
}

/// The replicas that wait for a forced recovery.
pub(super) fn survivors<'a>(seen: &'a Observation, life: &Life) -> impl Iterator<Item = &'a ShardReport> {
    life::ours(seen, life).flat_map(|(_, report)| &report.shards).filter(|held| held.survivor.is_some())
}

/// Says why the first document is not persisted yet. `found` is what the bucket holds at the path.
pub(super) fn tell_pending(seen: &Observation, found: Option<&Finding>, decision: &mut Decision) {
    let status = &mut decision.status;
    if let Some(owner) = found.and_then(|found| found.owner.as_ref()) {
        let message = format!(
            "spec.archive cannot be added: the path {} holds the archive of cluster {}; remove spec.archive, and add it again with another path",
            origin::path(&seen.cluster),
            owner.cluster
        );
        return status::problem(seen, status, ErrorClass::BucketInUse, message, false);
    }
    let what = if is_rolling_out(seen) { "every node has restarted with it" } else { "the bucket has been read" };
    status.waiting.push(format!("the archive begins when {what}; until then tables and users do not change"));
}

/// The earliest moment that can be restored, once each of these shards has a checkpoint, in milliseconds since the Unix epoch. Until then says
/// how far that is.
pub(super) fn first_checkpoints(
    seen: &Observation,
    (life, epoch): (&Life, Epoch),
    shards: &BTreeSet<ShardId>,
    decision: &mut Decision,
) -> Option<u64> {
    let (mut done, mut earliest_ms) = (BTreeSet::new(), 0);
    for (pod, report) in life::ours(seen, life) {
        for led in report.shards.iter().filter(|held| held.role == ShardRole::Leader && shards.contains(&held.shard)) {
            let is_promised = led.archive.as_ref().is_some_and(|archive| archive.recovery_latest_millis > 0);
            match &led.checkpoint {
                Some(checkpoint) if is_promised => {
                    done.insert(led.shard);
                    earliest_ms = earliest_ms.max(checkpoint.at.hlc.millis());
                }
                // A node of an older release, on adopted volumes, does not know that it needs one.
                None if is_promised && led.checkpointing.is_none() => {
                    let (kind, reason) = (OrderKind::Checkpoint { shard: led.shard, not_before_millis: 1 }, "first checkpoint".to_owned());
                    decision.acts.push(orders::order(life, epoch, pod.clone(), report.store, kind, reason));
                }
                _ => {}
            }
        }
    }
    if done == *shards {
        return Some(earliest_ms);
    }
    let (done, total) = (done.len(), shards.len());
    decision.status.waiting.push(format!("nothing can be restored yet: {done} of {total} shards have their first checkpoint"));
    None
}
