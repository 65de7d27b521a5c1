//! What the archive need not keep any more: older than `spec.archive.retention`, and needed by no backup and no restore under way.

use super::{Act, orders};
use crate::{observation::Observation, origin, view, view::Life};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use std::collections::BTreeMap;
use strata_base::{Epoch, ShardId};
use strata_crds::{KVBackup, KVRestore};
use strata_node_api::{ClaimState, OrderKind};

/// A restored cluster needs its source until it has checkpoints of its own, which takes hours at most, in milliseconds.
const NEEDED_AFTERWARDS_MILLIS: u64 = 24 * 3_600_000;

/// The order to trim the archive. It is given in every pass, so that the node knows of a backup or a restore as soon as there is one.
pub(super) fn trim(seen: &Observation, life: &Life, epoch: Epoch) -> Option<Act> {
    let retention_ms = seen.cluster.spec.archive.as_ref()?.retention.as_ref()?.millis()?;
    let backups = || seen.backups.iter().filter(|backup| is_of_life(backup, seen, life));
    let held = backups().filter_map(began).chain(seen.restores.iter().filter_map(|restore| needed_since(restore, seen)));
    let before_millis = held.chain([millis(&Time(seen.now)).saturating_sub(retention_ms)]).min()?;
    let (pod, report, archive) = view::ours(seen, life).find_map(|(pod, report)| {
        let archive = report.archive.as_ref().filter(|archive| archive.claim == ClaimState::Taken)?;
        Some((pod, report, archive))
    })?;
    if before_millis <= archive.floor_millis {
        return None;
    }
    let mut keep: BTreeMap<ShardId, u64> = BTreeMap::new();
    for checkpoint in backups().filter_map(|backup| backup.status.as_ref()).flat_map(|status| &status.checkpoints) {
        // What nobody can read keeps everything.
        let (shard, number) = (checkpoint.shard.parse().ok()?, u64::try_from(checkpoint.number).ok()?);
        let first = keep.entry(shard).or_insert(number);
        *first = number.min(*first);
    }
    let kind = OrderKind::TrimArchive { before_millis, keep, retention_millis: retention_ms };
    Some(orders::order(life, epoch, pod.clone(), report.store, kind, "remove what is older than spec.archive.retention".to_owned()))
}

/// Whether a backup lies in the archive of the cluster's present life; those of earlier lives lie where nothing is removed.
fn is_of_life(backup: &KVBackup, seen: &Observation, life: &Life) -> bool {
    let incarnation = backup.status.as_ref().and_then(|status| status.incarnation.as_ref());
    let is_here = incarnation.is_none_or(|incarnation| *incarnation == life.incarnation.to_string());
    is_here && Some(&backup.spec.cluster_ref.name) == seen.cluster.metadata.name.as_ref()
}

/// Of a backup, nothing is needed from before it began.
fn began(backup: &KVBackup) -> Option<u64> {
    let started = backup.status.as_ref().and_then(|status| status.started_at.as_ref());
    started.or(backup.metadata.creation_timestamp.as_ref()).map(millis)
}

/// From when on a restore under way needs the archive of this cluster. The same path in another bucket counts, too: two KVObjectStores may be one bucket.
fn needed_since(restore: &KVRestore, seen: &Observation) -> Option<u64> {
    let is_from_here = restore.spec.source.path == origin::path(&seen.cluster);
    let target = restore.spec.target.time.as_ref().or(restore.metadata.creation_timestamp.as_ref());
    target.filter(|_| is_from_here && needs_its_source(restore, seen.now)).map(millis)
}

/// Whether a restore is under way, or its cluster may still depend on what it was restored from.
pub(crate) fn needs_its_source(restore: &KVRestore, now: Timestamp) -> bool {
    let unused_since = restore.status.as_ref().and_then(|status| status.source_unused_since.as_ref());
    unused_since.is_none_or(|since| millis(&Time(now)) <= millis(since) + NEEDED_AFTERWARDS_MILLIS)
}

fn millis(time: &Time) -> u64 {
    u64::try_from(time.0.as_millisecond()).unwrap_or_default()
}
