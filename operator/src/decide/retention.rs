//! What the archive need not keep any more: older than `spec.archive.retention`, and needed by no backup, restore or hold.
//!
//! A backup holds the floor back until the bucket records it. From then on nodes keep what it needs, until they are told to release it.

mod holds;
mod report;

pub(super) use holds::{last_cleanup, question};
pub(super) use report::cleanup_status;

mod earlier;

use super::orders;
use crate::{
    decision::Act,
    life::{self, Life},
    limits::{BACKUP_GRACE_MILLIS, BACKUP_ORDERS_MAX},
    names::{ANNOTATION_GIVE_UP_INDEX, ANNOTATION_RELEASE_BACKUPS},
    observation::Observation,
    origin,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::ResourceExt;
use std::collections::BTreeMap;
use strata_base::{Epoch, ShardId, StoreId};
use strata_crds::{JobPhase, KVBackup, KVBackupStatus, KVRestore};
use strata_node_api::{ArchiveReport, ClaimState, OrderKind, RecordedBackup};

/// A restored cluster needs its source until it has checkpoints of its own, which takes hours at most, in milliseconds.
const NEEDED_AFTERWARDS_MILLIS: u64 = 24 * 3_600_000;

/// Nodes report a lost index of backups as a backup at moment zero. Older builds do not say which index, and ask for this date.
const GIVE_UP_INDEX_MILLIS: u64 = 24 * 3_600_000;

/// The orders that record backups in the bucket, release those that were deleted, and trim the archive.
pub(super) fn go_on(seen: &Observation, life: &Life, epoch: Epoch) -> Vec<Act> {
    // The node may still have the old path, whose restores are no longer observed.
    let Some((pod, store, archive)) = path_holder(seen, life).filter(|_| !seen.cluster.is_leaving_archive()) else { return Vec::new() };
    let unrecorded = unrecorded(seen, life, archive);
    let records = unrecorded.iter().filter_map(|backup| record_backup(seen, backup.name_any(), backup.status.as_ref()?));
    let order = |kind, reason| orders::order(life, epoch, pod.clone(), store, kind, reason);
    let releases = archive.backups.iter().filter(|record| is_released(record, seen)).map(|record| {
        let kind = OrderKind::ReleaseBackup { backup: record.clone(), grace_millis: BACKUP_GRACE_MILLIS };
        order(kind, format!("release backup {}: its KVBackup was deleted", record.name))
    });
    let trim = trim(seen, archive, &unrecorded).map(|kind| order(kind, "remove what is older than spec.archive.retention".to_owned()));
    records.take(BACKUP_ORDERS_MAX).chain(releases.take(BACKUP_ORDERS_MAX)).chain(trim).collect()
}

/// The backups that only the floor protects.
fn unrecorded<'a>(seen: &'a Observation, life: &Life, archive: &ArchiveReport) -> Vec<&'a KVBackup> {
    let is_recorded = |backup: &KVBackup| archive.backups.iter().any(|record| is_record_of(record, backup));
    let has_failed = |backup: &KVBackup| backup.status.as_ref().is_some_and(|status| status.phase == JobPhase::Failed);
    seen.backups.iter().filter(|backup| is_of_life(backup, seen, life) && !has_failed(backup) && !is_recorded(backup)).collect()
}

/// The leader of the first shard, once the path is its cluster's.
fn path_holder<'a>(seen: &'a Observation, life: &'a Life) -> Option<(&'a String, StoreId, &'a ArchiveReport)> {
    life::ours(seen, life).find_map(|(pod, report)| {
        let archive = report.archive.as_ref().filter(|archive| archive.claim == ClaimState::Taken)?;
        Some((pod, report.store, archive))
    })
}

/// The order to record a backup of the cluster's present life, once its data is in the bucket.
pub(crate) fn record_backup(seen: &Observation, name: String, status: &KVBackupStatus) -> Option<Act> {
    let (time_millis, checkpoints) = origin::backup_contents(status)?;
    let state = seen.state()?;
    let life = Life::of(state);
    let (pod, store, _) = path_holder(seen, &life)?;
    let reason = format!("record backup {name} in the bucket");
    let backup = RecordedBackup { name, time_millis, namespace_uid: seen.namespace_uid.clone() };
    let kind = OrderKind::RecordBackup { backup, checkpoints, ends: origin::backup_ends(status) };
    Some(orders::order(&life, Epoch(state.epoch), pod.clone(), store, kind, reason))
}

fn is_record_of(record: &RecordedBackup, backup: &KVBackup) -> bool {
    let moment = || backup.status.as_ref().and_then(origin::backup_moment);
    backup.metadata.name.as_ref() == Some(&record.name) && moment() == Some(record.time_millis)
}

/// Whether somebody deleted the KVBackup of a record, and no restore or hold names it. One that was lost with its namespace was not deleted.
fn is_released(record: &RecordedBackup, seen: &Observation) -> bool {
    let before = seen.cluster.annotations().get(ANNOTATION_RELEASE_BACKUPS).and_then(|text| text.parse().ok());
    let before_millis = before.map_or(0, |before| millis(&Time(before)));
    let is_given_up = match record.time_millis {
        0 if record.name == "(unknown)" => before_millis == GIVE_UP_INDEX_MILLIS,
        0 => seen.cluster.annotations().get(ANNOTATION_GIVE_UP_INDEX).is_some_and(|id| record.name == format!("(index {id})")),
        time_millis => time_millis < before_millis,
    };
    let is_ours = record.namespace_uid == seen.namespace_uid || is_given_up;
    let is_read = readers(seen).any(|restore| restore.spec.target.backup.as_ref() == Some(&record.name));
    let is_held = holds::in_force(seen).any(|hold| hold.backup.as_ref() == Some(&record.name));
    is_ours && !is_read && !is_held && !seen.backups.iter().any(|backup| is_record_of(record, backup))
}

/// The order to trim the archive. It is given in every pass, so that the node knows of a backup or a restore as soon as there is one.
fn trim(seen: &Observation, archive: &ArchiveReport, unrecorded: &[&KVBackup]) -> Option<OrderKind> {
    let retention_millis = retention_millis(seen)?;
    // Even a floor before its moment could take away the checkpoint that a restore reads, if the shard is idle. This order also ends a review.
    if is_paused(seen) {
        return Some(OrderKind::TrimArchive {
            before_millis: archive.floor_millis,
            keep: BTreeMap::new(),
            retention_millis,
            earlier_except: None,
        });
    }
    let backups = || unrecorded.iter().copied();
    let held = backups().filter_map(began).chain(readers(seen).filter_map(|restore| needed_since(restore, archive)));
    let before_millis = held.chain([millis(&Time(seen.now)).saturating_sub(retention_millis)]).min()?;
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
    Some(OrderKind::TrimArchive { before_millis, keep, retention_millis, earlier_except: earlier::spared(seen, archive) })
}

/// Whether a backup lies in the archive of the cluster's present life.
fn is_of_life(backup: &KVBackup, seen: &Observation, life: &Life) -> bool {
    let incarnation = backup.status.as_ref().and_then(|status| status.incarnation.as_ref());
    let is_here = incarnation.is_none_or(|incarnation| *incarnation == life.incarnation.to_string());
    let epoch = super::archive::abandon::reported_epoch(seen, life);
    let is_abandoned = backup.status.as_ref().is_some_and(|status| super::is_backup_abandoned(status, epoch));
    is_here && !is_abandoned && Some(&backup.spec.cluster_ref.name) == seen.cluster.metadata.name.as_ref()
}

/// Whether a backup was made in another archive. A restore ends the epoch, so after one only the path tells.
fn is_elsewhere(backup: &KVBackup, seen: &Observation) -> bool {
    let (Some(status), Some(state)) = (&backup.status, seen.state()) else { return false };
    let epoch = super::archive::abandon::reported_epoch(seen, &Life::of(state));
    super::is_backup_abandoned(status, epoch) || status.path.as_ref().is_some_and(|path| *path != origin::path(&seen.cluster))
}

fn retention_millis(seen: &Observation) -> Option<u64> {
    seen.cluster.spec.archive.as_ref()?.retention.as_ref()?.millis()
}

/// Whether somebody may be reading the archive by a plan. The floor stays then, and with it the cold segments.
fn is_paused(seen: &Observation) -> bool {
    holds::in_force(seen).next().is_some() || readers(seen).any(is_reading)
}

/// A cluster does not wait while its KVRestore plans again.
fn is_reading(restore: &KVRestore) -> bool {
    restore
        .status
        .as_ref()
        .is_some_and(|status| (status.plan.is_some() || status.cluster.is_some()) && status.source_unused_since.is_none())
}

/// Of a backup, nothing is needed from before it began.
fn began(backup: &KVBackup) -> Option<u64> {
    let started = backup.status.as_ref().and_then(|status| status.started_at.as_ref());
    started.or(backup.metadata.creation_timestamp.as_ref()).map(millis)
}

/// The restores that need the archive of this cluster. The same path in another bucket counts, too: two KVObjectStores may be one bucket.
fn readers(seen: &Observation) -> impl Iterator<Item = &KVRestore> {
    let path = origin::path(&seen.cluster);
    seen.restores.iter().filter(move |restore| restore.spec.source.path == path && needs_its_source(restore, seen.now))
}

/// From when on a restore needs the archive. That of a backup holds the floor, too: nodes may start from a later checkpoint than the backup's.
fn needed_since(restore: &KVRestore, archive: &ArchiveReport) -> Option<u64> {
    let target = &restore.spec.target;
    let record = archive.backups.iter().find(|record| target.backup.as_ref() == Some(&record.name));
    record.map(|record| record.time_millis).or_else(|| target.time.as_ref().or(restore.metadata.creation_timestamp.as_ref()).map(millis))
}

/// Whether a cluster may depend on the source of a restore, now or later.
pub(crate) fn needs_its_source(restore: &KVRestore, now: Timestamp) -> bool {
    kept_until_millis(restore).is_none_or(|end| millis(&Time(now)) <= end)
}

/// When a restore gives its target up. None while a cluster uses it, or while it waits for one with a target that the cleanup would destroy.
fn kept_until_millis(restore: &KVRestore) -> Option<u64> {
    let (spec, status) = (&restore.spec, restore.status.as_ref()?);
    // The latest state needs no keeping. Only a plan shows that the target exists.
    let has_target = spec.target.time.is_some() || spec.target.backup.is_some() || spec.source.incarnation.is_some();
    let is_waiting = !status.phase.is_terminal() && status.plan.is_some() && has_target;
    status.source_unused_since.as_ref().filter(|_| !is_waiting).map(|since| millis(since) + NEEDED_AFTERWARDS_MILLIS)
}

fn millis(time: &Time) -> u64 {
    u64::try_from(time.0.as_millisecond()).unwrap_or_default()
}
