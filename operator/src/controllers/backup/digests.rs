//! Digests of the live shards, for a backup that will be rehearsed.
//!
//! They are taken after the checkpoints, and the backup's time is chosen after them. So a restore replays each digest's entry.

use crate::{
    decision::Act,
    life::{self, Life},
    names::{ANNOTATION_DIGEST_TIMEOUT, fingerprint},
    observation::Observation,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::ResourceExt;
use std::{collections::BTreeMap, time::Duration};
use strata_base::{Epoch, ShardId};
use strata_crds::{BackupDigest, KVBackup, KVBackupStatus, Period};
use strata_node_api::{ComparisonState, Order, OrderKind, ShardReport, ShardRole};

/// Maximum number of tablets that a node digests at once. It fails further digests.
const DIGESTS_PER_NODE_MAX: usize = 2;

/// The timeout if the annotation is malformed, in minutes.
const FALLBACK_MINUTES: u64 = 15;

/// Adds a warning to a message of the status if the annotation is malformed. A typing error must not cost the backup.
pub(super) fn with_warning(backup: &KVBackup, message: String) -> String {
    if backup.annotations().get(ANNOTATION_DIGEST_TIMEOUT).is_none_or(|text| Period(text.clone()).millis().is_some()) {
        return message;
    }
    format!("{message}; {ANNOTATION_DIGEST_TIMEOUT} is not valid, so {FALLBACK_MINUTES}m applies: write a whole number with s, m or h")
}

/// Notes the digests that nodes report, and orders the next ones. Returns whether the backup should wait for more.
pub(super) fn collect(
    now: Timestamp,
    backup: &KVBackup,
    seen: &Observation,
    shards: &[ShardId],
    status: &mut KVBackupStatus,
    orders: &mut Vec<Act>,
) -> bool {
    status.digests.retain(|digest| shards.iter().any(|shard| shard.to_string() == digest.shard));
    let timeout =
        backup.annotations().get(ANNOTATION_DIGEST_TIMEOUT).map(|text| Period(text.clone()).millis().unwrap_or(FALLBACK_MINUTES * 60_000));
    let (Some(timeout), Some(state)) = (timeout, seen.state()) else { return false };
    let Some(started) = status.digests_started_at.as_ref().map(|time| time.0) else {
        // It names the comparison, so it is persisted before the first order.
        status.digests_started_at = Some(Time(now));
        return true;
    };
    if started.checked_add(Duration::from_millis(timeout)).is_ok_and(|deadline| now >= deadline) {
        return false;
    }
    let (life, comparison) = (Life::of(state), started.as_second().unsigned_abs());
    let mut busy: BTreeMap<&String, usize> =
        life::ours(seen, &life).map(|(pod, report)| (pod, report.shards.iter().filter(|held| is_digesting(held)).count())).collect();
    let mut missing = shards.to_vec();
    missing.retain(|shard| !status.digests.iter().any(|digest| digest.shard.parse::<ShardId>().is_ok_and(|known| known == *shard)));
    // If the time does not suffice for all shards, each backup covers other ones.
    missing.sort_by_cached_key(|shard| fingerprint(&format!("{comparison}/{shard}")));
    let mut waits = false;
    for shard in missing {
        let replicas: Vec<_> = life::ours(seen, &life)
            .filter_map(|(pod, report)| Some((pod, report.store, report.shards.iter().find(|held| held.shard == shard)?)))
            .collect();
        if let Some(digest) = replicas.iter().find_map(|(_, _, held)| digest_of(held, comparison)) {
            // The entry is no write, so the wait for the backup's time does not cover it.
            let mut archives = replicas.iter().filter_map(|(_, _, held)| held.archive.as_ref());
            let is_archived = archives.any(|archive| archive.archived >= digest.index.unsigned_abs());
            waits |= !is_archived;
            status.digests.extend(is_archived.then_some(digest));
            continue;
        }
        let is_running = replicas.iter().any(|(_, _, held)| is_digesting(held));
        let leader = replicas.iter().filter(|(_, _, held)| held.role == ShardRole::Leader).max_by_key(|(_, _, held)| held.term);
        let Some(&(pod, store, held)) = leader.filter(|_| !is_running) else {
            waits = true;
            continue;
        };
        if held.comparison.as_ref().is_some_and(|report| report.comparison == comparison) {
            // The replicas could not digest, so the backup goes without.
            continue;
        }
        waits = true;
        if replicas.iter().all(|(pod, ..)| busy[pod] < DIGESTS_PER_NODE_MAX) {
            replicas.iter().for_each(|&(pod, ..)| *busy.entry(pod).or_default() += 1);
            let kind = OrderKind::Compare { shard, comparison };
            let order =
                Order { epoch: Epoch(state.epoch), cluster: life.cluster.clone(), incarnation: life.incarnation, store, order: kind };
            orders.push(Act::Order {
                pod: pod.clone(),
                order: Box::new(order),
                reason: format!("digest shard {shard}: needed by a rehearsal"),
            });
        }
    }
    status.digests.sort_by(|one, other| one.shard.cmp(&other.shard));
    waits
}

fn is_digesting(held: &ShardReport) -> bool {
    held.comparison.as_ref().is_some_and(|report| report.state == ComparisonState::Digesting)
}

fn digest_of(held: &ShardReport, comparison: u64) -> Option<BackupDigest> {
    let report = held.comparison.as_ref().filter(|report| report.comparison == comparison)?;
    let ComparisonState::Done { digest, .. } = &report.state else { return None };
    let (index, time_millis) = (i64::try_from(report.index).ok()?, i64::try_from(report.hlc.millis()).ok()?);
    Some(BackupDigest { shard: held.shard.to_string(), index, time_millis, sha256: digest.clone() })
}
