//! Shards that no volume holds any more.
//!
//! When disks are lost in turn, the first new stores join before the last old one goes. They hold little or nothing, but a restore needs empty
//! stores. So their volumes are replaced too, provided that the bucket has every committed write that they have.
//!
//! A cluster that has lost only some of its disks, and still serves other shards, is not stopped for a restore: a person decides that.

use super::{has_lasted, known, machines, replace_volume, tell};
use crate::{
    bucket::{PlannedRestore, Question},
    decide::{begin, readiness},
    decision::Decision,
    life::{self, Life},
    limits::LOSS_CONFIRMED_MILLIS,
    observation::Observation,
    origin,
    places::places,
    tables,
};
use strata_base::{
    StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_crds::{BootstrapPolicy, ClusterPhase, ErrorClass};
use strata_node_api::{MemberRole, NodeState, ShardReport, ShardRole};
use strata_planner::bootstrap::BucketFact;

const READING: &str = "the bucket is being read";

/// The tables that have lost a shard. None while any volume is unknown: silent, quarantined, of another incarnation, or with replicas that do not open.
fn lost_tables(seen: &Observation, life: &Life) -> Vec<TableId> {
    let is_down = seen.cluster.status.as_ref().is_some_and(|last| last.phase == ClusterPhase::Running && readiness::is_overdue(seen, last));
    let is_known = |pod: &String| match seen.reports.get(pod) {
        None => machines::is_gone_for_good(seen, pod),
        Some(report) => {
            let is_ours = report.state == NodeState::Empty || life::ours(seen, life).any(|(ours, _)| ours == pod);
            is_ours && report.integrity.damaged.is_empty() && report.shards.iter().all(|replica| replica.stopped.is_none())
        }
    };
    if is_down && places(seen).iter().all(|place| is_known(&place.pod)) { tables::uncovered(seen, life, |_, _| true) } else { Vec::new() }
}

/// The replicas that hold data.
fn survivors<'a>(seen: &'a Observation, life: &Life) -> Vec<&'a ShardReport> {
    let replicas = life::ours(seen, life).flat_map(|(_, report)| &report.shards);
    replicas.filter(|replica| !replica.members.is_empty() && tables::is_in_use(tables::catalog(seen), replica.table)).collect()
}

/// Whether every node had a replica of a lost shard, or no shard can ever serve again.
fn is_total(seen: &Observation, life: &Life, lost: &[TableId]) -> bool {
    let was_everywhere =
        |table: &TableId| usize::from(begin::policy_of(seen, tables::name(seen, *table)).replication_factor) >= places(seen).len();
    let exists = |store: &StoreId| seen.reports.values().any(|report| report.store == *store);
    let has_quorum = |replica: &&ShardReport| {
        let voters = replica.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store);
        2 * voters.clone().filter(exists).count() > voters.count()
    };
    !lost.is_empty() && (lost.iter().any(was_everywhere) || !survivors(seen, life).iter().any(has_quorum))
}

/// What to ask the bucket: the plan of the restore, before anything is given up for it.
pub(in crate::decide) fn question(seen: &Observation, life: &Life) -> Option<Question> {
    is_total(seen, life, &lost_tables(seen, life)).then(|| origin::next_question(seen))?
}

/// Says that shards are lost, and clears the way for the restore. Returns whether it does the latter: no store must join meanwhile.
pub(in crate::decide) fn resolve(seen: &Observation, life: &Life, decision: &mut Decision) -> bool {
    let lost = lost_tables(seen, life);
    let Some(table) = lost.first() else { return false };
    let checked = check_restore(seen, life, &lost);
    let next = checked.as_ref().err().map_or("the cluster is restored from the bucket, on new volumes", String::as_str);
    let finding = format!("no volume holds some shards of table {} any more", tables::name(seen, *table));
    match known(seen, ErrorClass::ShardsLost, &finding) {
        // The bucket is read again and again, which is no news.
        Some(last) if next == READING => decision.status.problems.push(last.clone()),
        _ => tell(seen, &mut decision.status, ErrorClass::ShardsLost, &finding, next),
    }
    let is_due =
        checked.is_ok() && has_lasted(seen, ErrorClass::ShardsLost, &finding, LOSS_CONFIRMED_MILLIS) && !planted(Mistake::JoinedStoresKept);
    if is_due {
        let used =
            places(seen).into_iter().filter(|place| seen.reports.get(&place.pod).is_none_or(|report| report.state != NodeState::Empty));
        decision.acts.extend(used.flat_map(|place| replace_volume(seen, &place.pod)));
    }
    is_due
}

/// Why the operator does not restore by itself.
fn check_restore(seen: &Observation, life: &Life, lost: &[TableId]) -> Result<(), String> {
    const BY_HAND: &str = "bring a lost volume back, or delete all volume claims and pods to restore from the bucket";
    if seen.cluster.spec.archive.is_none() || seen.cluster.status.as_ref().is_some_and(|last| last.adding_archive.is_some()) {
        return Err("there is no archive to restore: bring a lost volume back, or create the table or the cluster anew".to_owned());
    }
    if seen.cluster.spec.bootstrap.policy == BootstrapPolicy::InitOnly {
        return Err("spec.bootstrap.policy InitOnly forbids a restore: choose RestoreIfExists".to_owned());
    }
    if !is_total(seen, life, lost) {
        return Err(format!("a restore would stop the other shards: {BY_HAND}"));
    }
    let plan = match (origin::bucket(seen), origin::chosen(seen)) {
        ((BucketFact::Lineage { .. }, _), Some(chosen)) if chosen.plan.parent.incarnation == life.incarnation => chosen.plan,
        ((BucketFact::Reading, _), _) => return Err(READING.to_owned()),
        ((BucketFact::Unusable { message, .. }, _) | (_, Some((_, message))), _) => return Err(format!("the restore waits: {message}")),
        _ => return Err("the latest state in the bucket is not that of these volumes: check the KVObjectStore".to_owned()),
    };
    let survivors = survivors(seen, life);
    match survivors.iter().all(|replica| is_archived(replica, &survivors, &plan)) {
        true => Ok(()),
        false => Err(format!("other shards have writes that the bucket lacks, so their volumes are kept: {BY_HAND}")),
    }
}

/// Whether a restore brings back every write that a replica knows to be committed. Later entries cannot count: a shard that
/// loses its quorum during a repair is left with a change of members that never commits.
fn is_archived(replica: &ShardReport, survivors: &[&ShardReport], plan: &PlannedRestore) -> bool {
    let Some(planned) = plan.shards.iter().find(|planned| planned.shard == replica.shard) else { return false };
    // The plan is some seconds old. A leader knows what has been uploaded since.
    let leaders = survivors.iter().filter(|other| other.shard == replica.shard && other.role == ShardRole::Leader && planned.gap.is_none());
    let uploaded =
        leaders.filter_map(|leader| leader.archive.as_ref()).filter(|archive| archive.gaps.is_empty()).map(|archive| archive.archived);
    // Elections and changes of members add entries without a write.
    let has_no_later_write = replica.applied == replica.committed && replica.hlc <= planned.cut.hlc;
    has_no_later_write || uploaded.fold(planned.cut.index, u64::max) >= replica.committed
}
