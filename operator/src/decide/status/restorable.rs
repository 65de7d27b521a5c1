//! Where `status.recovery` begins, and its gaps. Both may understate what the bucket can restore.

use crate::{
    decide::archive::Parts,
    life::{self, Life},
    limits::SHARDS_MAX,
    observation::Observation,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use strata_base::ShardId;
use strata_crds::{RecoveryStatus, time_of_millis};
use strata_node_api::ShardReport;

/// A shard, and the first and last index that its archived log lacks.
type Gap = (String, u64, u64);

/// The words between the parts of a gap's sentence, which the next pass reads back.
const LACKS: &str = " lacks the log entries ";
const UNTIL: &str = ", and can be restored again from ";

fn replicas<'a>(seen: &'a Observation, life: &Life) -> Vec<&'a ShardReport> {
    life::ours(seen, life).flat_map(|(_, report)| &report.shards).collect()
}

/// Kubernetes stores whole seconds.
fn rounded_up(millis: u64) -> Time {
    time_of_millis(millis.next_multiple_of(1_000))
}

/// The earliest time that is known to be restorable. `old` is that of the last pass.
pub(in crate::decide) fn earliest(seen: &Observation, life: &Life, parts: &Parts, old: Option<Time>) -> Option<Time> {
    let (document, created) = (&parts.document, &seen.cluster.metadata.creation_timestamp);
    let floor_ms = life::ours(seen, life).filter_map(|(_, report)| Some(report.archive.as_ref()?.floor_millis)).max().unwrap_or(0);
    let known = if floor_ms > 0 && parts.plan.members.is_empty() {
        // An adopted archive is older than its KVCluster, and the floor says by how much.
        old.filter(|old| Some(old) != created.as_ref())
    } else if document.added_at().is_some() {
        // Only the status knew the first checkpoints. If it was lost, the present ones stand in.
        old.or_else(|| replicas(seen, life).iter().filter_map(|replica| Some(replica.checkpoint?.at.hlc.millis())).max().map(rounded_up))
    } else {
        old.or_else(|| created.clone())
    };
    // Times before the cuts of a restore are the parent's to keep.
    let cuts = document.shards.iter().filter_map(|shard| Some(shard.origin?.cut.hlc.millis()));
    let restored_ms = cuts.max().map(|cut_ms| cut_ms.max(document.tables_changed_ms(u64::MAX)));
    let start = restored_ms.or(document.added_at().map(|added| added.millis())).map(rounded_up);
    [known, start, (floor_ms > 0).then(|| rounded_up(floor_ms))].into_iter().flatten().max_by_key(|time| time.0)
}

/// One sentence for each gap, the newest first. Only the leader that left a gap reports it, so the status keeps it until `earliest` has passed its end.
pub(in crate::decide) fn gaps(seen: &Observation, life: &Life, shards: &BTreeSet<ShardId>, status: &RecoveryStatus) -> Vec<String> {
    let mut known: BTreeMap<Gap, Option<Timestamp>> = status.gaps.iter().map(String::as_str).filter_map(parse).collect();
    let mut checkpoints: BTreeMap<String, (u64, u64)> = shards.iter().map(|shard| (shard.to_string(), (0, 0))).collect();
    let mut reported = BTreeSet::new();
    for replica in replicas(seen, life) {
        let shard = replica.shard.to_string();
        let Some(newest) = checkpoints.get_mut(&shard) else { continue };
        *newest = (*newest).max(replica.checkpoint.map_or((0, 0), |checkpoint| (checkpoint.at.index, checkpoint.at.hlc.millis())));
        for &(first, last) in replica.archive.iter().flat_map(|archive| &archive.gaps) {
            known.entry((shard.clone(), first, last)).or_default();
            reported.insert((shard.clone(), first, last));
        }
    }
    for ((shard, _, last), until) in known.iter_mut().filter(|(_, until)| until.is_none()) {
        *until = match checkpoints.get(shard) {
            Some(&(index, millis)) => (index >= *last).then(|| rounded_up(millis).0),
            // The catalog has dropped its table, so later restores do without the shard.
            None => (crate::tables::catalog(seen).version > 0).then_some(seen.now),
        };
    }
    let is_past = |until: Timestamp| status.earliest.as_ref().is_some_and(|earliest| until <= earliest.0);
    let mut kept: Vec<_> = known.into_iter().filter(|(gap, until)| reported.contains(gap) || !until.is_some_and(is_past)).collect();
    kept.sort_by_key(|(_, until)| until.map(Reverse));
    kept.into_iter().take(SHARDS_MAX).map(sentence).collect()
}

fn sentence(((shard, first, last), until): (Gap, Option<Timestamp>)) -> String {
    let end = until.map(|until| format!("{UNTIL}{until}")).unwrap_or_default();
    format!("shard {shard}{LACKS}{first} to {last}{end}")
}

/// The inverse of [`sentence`]. None for the gaps that a restore has accepted, which the plan keeps.
fn parse(text: &str) -> Option<(Gap, Option<Timestamp>)> {
    let (gap, until) = text.split_once(UNTIL).unwrap_or((text, ""));
    let (shard, entries) = gap.strip_prefix("shard ")?.split_once(LACKS)?;
    let (first, last) = entries.split_once(" to ")?;
    Some(((shard.to_owned(), first.parse().ok()?, last.parse().ok()?), until.parse().ok()))
}
