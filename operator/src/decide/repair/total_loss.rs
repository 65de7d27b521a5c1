//! Shards that no volume holds any more.
//!
//! ```text
//! other shards have a copy        only the lost ones are restored, and no volume is deleted   (lost_shards.rs)
//! no shard has one                the stores that have joined get new volumes, since a new incarnation needs empty ones
//! ```
//!
//! Where single shards cannot be restored, the second way is taken if no shard has a quorum, and the bucket has every committed write that is left.
//! A person decides while any volume is unseen, since a deleted Node says nothing about its disk.

use super::{has_lasted, known, lost_shards, replace_volume, tell};
use crate::{
    bucket::{PlannedRestore, Question},
    decide::readiness,
    decision::Decision,
    life::{self, Life},
    limits::{LOSS_CONFIRMED_MILLIS, LOST_SILENCE_MILLIS},
    observation::Observation,
    origin,
    places::places,
    tables,
};
use std::collections::BTreeSet;
use strata_base::{
    Epoch, ShardId, StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_crds::{BootstrapPolicy, ClusterPhase, ErrorClass};
use strata_node_api::{MemberRole, NodeState, Report, ShardReport, ShardRole};
use strata_planner::bootstrap::BucketFact;

const FINDING: &str = "no volume holds some shards";
const READING: &str = "the bucket is being read";

/// What is restored from the bucket.
enum Scope {
    LostShards(Box<PlannedRestore>),
    Cluster,
}

/// The tables that have lost a shard. None while any volume is unknown: silent for long, quarantined, of another incarnation, or with a last
/// copy that does not open.
fn lost_tables(seen: &Observation, life: &Life) -> Vec<TableId> {
    let is_down = seen.cluster.status.as_ref().is_some_and(|last| last.phase == ClusterPhase::Running && readiness::is_overdue(seen, last));
    let has_copy = |shard: ShardId| lost_shards::copies(seen, shard).next().is_some();
    let is_confirming = known(seen, ErrorClass::ShardsLost, FINDING).is_some();
    let is_known = |pod: &String| match seen.reports.get(pod) {
        _ if is_confirming && breaks_confirmation(seen, pod) => false,
        None => is_confirming,
        Some(report) => {
            let is_ours = report.state == NodeState::Empty || life::ours(seen, life).any(|(ours, _)| ours == pod);
            is_ours && unsound(report).all(has_copy)
        }
    };
    if !is_down || !places(seen).iter().all(|place| is_known(&place.pod)) {
        return Vec::new();
    }
    // A replica that has missed a split still reports the slots of both halves, so the catalog's shards count too.
    let catalog = tables::catalog(seen);
    let ids = [TableId::DEFAULT].into_iter().chain(catalog.tables.iter().map(|table| table.id));
    let uncovered = tables::uncovered(seen, life, |_, _| true);
    ids.filter(|id| uncovered.contains(id) || catalog.serving_shards(*id).iter().any(|listed| !has_copy(listed.shard))).collect()
}

fn do_all_report(seen: &Observation) -> bool {
    places(seen).iter().all(|place| seen.reports.contains_key(&place.pod))
}

/// Whether a pod's missed reports restart the confirmation. After a brief gap, its node can still tell whether it has heard a lost store.
fn breaks_confirmation(seen: &Observation, pod: &str) -> bool {
    let Some(last) = seen.last_member(pod) else { return true };
    let silent_millis = last.silent_since.as_ref().map(|since| seen.now.duration_since(since.0).as_millis().abs());
    match (seen.reports.get(pod), silent_millis) {
        (_, Some(millis)) if millis >= i128::from(LOST_SILENCE_MILLIS) => true,
        (None, _) => seen.pods.get(pod).is_some_and(|fact| fact.quarantined.is_some()),
        (Some(_), None) => false,
        (Some(report), Some(_)) => {
            // Another store means a further loss, and a new process has forgotten whom it heard.
            let has_listened = last.store == Some(report.store.to_string()) && report.uptime_millis >= LOST_SILENCE_MILLIS;
            // Gaps that overlap could add up to any length.
            !has_listened || !do_all_report(seen)
        }
    }
}

/// The shards whose replicas on a node are damaged or stopped.
pub(super) fn unsound(report: &Report) -> impl Iterator<Item = ShardId> {
    let stopped = report.shards.iter().filter(|replica| replica.stopped.is_some()).map(|replica| replica.shard);
    report.integrity.damaged.iter().map(|damaged| damaged.shard).chain(stopped)
}

/// A shard without a leader may need a lost volume to repair such a replica, and must not be recovered from it.
fn check_damage(seen: &Observation) -> Result<(), String> {
    let lacks_leader = |shard: &ShardId| lost_shards::copies(seen, *shard).all(|replica| replica.role != ShardRole::Leader);
    let Some((pod, shard)) = seen.reports.iter().find_map(|(pod, report)| Some((pod, unsound(report).find(lacks_leader)?))) else {
        return Ok(());
    };
    Err(format!(
        "shard {shard} has no leader, and its replica on {pod} is damaged or stopped: bring a lost volume back, or delete that pod and its \
         claim, which loses the writes that only it has"
    ))
}

/// The replicas that hold data.
fn survivors<'a>(seen: &'a Observation, life: &Life) -> Vec<&'a ShardReport> {
    let replicas = life::ours(seen, life).flat_map(|(_, report)| &report.shards);
    replicas.filter(|replica| !replica.members.is_empty() && tables::is_in_use(tables::catalog(seen), replica.table)).collect()
}

/// The shards that the plan leaves out, so that their objects cannot block it. None where only the whole cluster can be restored.
fn kept_shards(seen: &Observation, life: &Life) -> BTreeSet<ShardId> {
    lost_shards::check_possible(seen).map(|()| survivors(seen, life).iter().map(|replica| replica.shard).collect()).unwrap_or_default()
}

/// Whether any shard serves, could elect a leader, or is being recovered.
fn has_any_quorum(seen: &Observation, life: &Life) -> bool {
    let exists = |store: &StoreId| seen.reports.values().any(|report| report.store == *store);
    let has_quorum = |replica: &&ShardReport| {
        let voters = replica.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store);
        let goes_on = replica.role == ShardRole::Leader || replica.survivor.as_ref().is_some_and(|survivor| survivor.failure.is_none());
        // Half of the voters of a joint change can be a majority of both its sides.
        goes_on || 2 * voters.clone().filter(exists).count() + usize::from(replica.is_joint) > voters.count()
    };
    survivors(seen, life).iter().any(has_quorum)
}

/// What to ask the bucket: the plan of the restore, before anything is given up for it.
pub(in crate::decide) fn question(seen: &Observation, life: &Life) -> Option<Question> {
    (!lost_tables(seen, life).is_empty()).then(|| origin::next_question(seen, &kept_shards(seen, life)))?
}

/// Says that shards are lost, and takes the next step of their restore. Returns whether it deletes volumes: no store must join meanwhile.
pub(in crate::decide) fn resolve(seen: &Observation, life: &Life, epoch: Epoch, decision: &mut Decision) -> bool {
    let lost = lost_tables(seen, life);
    let Some(table) = lost.first() else { return false };
    let finding_of = |table: &TableId| format!("{FINDING} of table {} any more", tables::name(seen, *table));
    if !do_all_report(seen) {
        // The confirmation goes on, but only a pass with all reports finds a loss or acts on it.
        decision.status.problems.extend(lost.iter().find_map(|table| known(seen, ErrorClass::ShardsLost, &finding_of(table))).cloned());
        return false;
    }
    let checked = check_restore(seen, life);
    let next = match &checked {
        Ok(Scope::LostShards(_)) => "they are restored from the bucket, and the other shards keep their data",
        Ok(Scope::Cluster) => "the cluster is restored from the bucket, on new volumes",
        Err(why) => why.as_str(),
    };
    let finding = finding_of(table);
    // The remedy is part of what must last, so the confirmation begins when nothing is in the way any more.
    let message = format!("{finding}; {next}");
    match known(seen, ErrorClass::ShardsLost, &finding) {
        // The bucket is read again and again, which is no news.
        Some(last) if next == READING => decision.status.problems.push(last.clone()),
        _ => tell(seen, &mut decision.status, ErrorClass::ShardsLost, &message, ""),
    }
    let is_due = has_lasted(seen, ErrorClass::ShardsLost, &message, LOSS_CONFIRMED_MILLIS);
    match checked {
        Ok(Scope::LostShards(plan)) if is_due && !planted(Mistake::LostShardAwaited) => {
            lost_shards::restore(seen, life, epoch, &plan, decision)
        }
        Ok(Scope::Cluster) if is_due && !planted(Mistake::JoinedStoresKept) => {
            let used =
                places(seen).into_iter().filter(|place| seen.reports.get(&place.pod).is_none_or(|report| report.state != NodeState::Empty));
            used.for_each(|place| replace_volume(seen, &place.pod, decision));
            return true;
        }
        _ => {}
    }
    false
}

/// What the operator restores by itself, or why nothing.
fn check_restore(seen: &Observation, life: &Life) -> Result<Scope, String> {
    const BY_HAND: &str = "bring a lost volume back, or delete all volume claims and pods to restore from the bucket";
    if seen.cluster.spec.archive.is_none() || seen.cluster.status.as_ref().is_some_and(|last| last.adding_archive.is_some()) {
        return Err("there is no archive to restore: bring a lost volume back, or create the table or the cluster anew".to_owned());
    }
    if seen.cluster.spec.bootstrap.policy == BootstrapPolicy::InitOnly {
        return Err("spec.bootstrap.policy InitOnly forbids a restore: choose RestoreIfExists".to_owned());
    }
    check_damage(seen)?;
    let kept = kept_shards(seen, life);
    let plan = match (origin::bucket(seen, &kept), origin::chosen(seen, &kept)) {
        ((BucketFact::Lineage { .. }, _), Some(chosen)) if chosen.plan.parent.incarnation == life.incarnation => chosen.plan,
        ((BucketFact::Reading, _), _) => return Err(READING.to_owned()),
        ((BucketFact::Unusable { message, .. }, _) | (_, Some((_, message))), _) => return Err(format!("the restore waits: {message}")),
        _ => return Err("the latest state in the bucket is not that of these volumes: check the KVObjectStore".to_owned()),
    };
    let survivors = survivors(seen, life);
    match lost_shards::check_possible(seen) {
        _ if survivors.is_empty() => Ok(Scope::Cluster),
        Ok(()) => lost_shards::check_silence(seen).and(lost_shards::check_gaps(seen, &plan)).map(|()| Scope::LostShards(Box::new(plan))),
        Err(why) if has_any_quorum(seen, life) => Err(format!("{why}, and a full restore would stop the other shards: {BY_HAND}")),
        Err(_) if survivors.iter().all(|replica| is_archived(replica, &plan)) => Ok(Scope::Cluster),
        Err(why) => Err(format!("{why}, and other shards have writes that the bucket lacks: {BY_HAND}")),
    }
}

/// Whether a restore brings back every write that a replica knows to be committed. Later entries cannot count: a shard that
/// loses its quorum during a repair is left with a change of members that never commits.
fn is_archived(replica: &ShardReport, plan: &PlannedRestore) -> bool {
    let Some(planned) = plan.shards.iter().find(|planned| planned.shard == replica.shard) else { return false };
    // Elections and changes of members add entries without a write.
    let has_no_later_write = replica.applied == replica.committed && replica.hlc <= planned.cut.hlc;
    has_no_later_write || planned.cut.index >= replica.committed
}
