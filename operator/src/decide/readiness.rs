//! The condition `Ready`. Every pass judges it from its own reports, whatever else the pass has done or skipped.
//!
//! ```text
//! a problem keeps clients from reading or writing                 False
//! every slot of every table has a sound leader                    True
//! that was not seen for a moment                                  as before: an election, or a missed report
//! … nor for ten seconds, and a pod that runs cannot be asked      Unknown: nodes need no operator to serve
//! … nor for ten seconds                                           False
//! ```

use super::{
    health, repair,
    status::{self, FALSE, TRUE, UNKNOWN},
};
use crate::{
    life::{self, Life},
    limits::UNCONFIRMED_SECONDS_MAX,
    observation::Observation,
    tables, view,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use strata_base::planted::{Mistake, planted};
use strata_crds::{ClusterPhase, ErrorClass, KVClusterStatus, Problem};
use strata_node_api::{Report, ShardReport, ShardRole};

/// Problems that always mean that clients are not served, the most telling first.
const OUTAGES: [ErrorClass; 6] = [
    ErrorClass::ShardsLost,
    ErrorClass::QuorumLost,
    ErrorClass::VolumesBehind,
    ErrorClass::SecondZoneMissing,
    ErrorClass::NoReadyPods,
    ErrorClass::ShardsUnavailable,
];

/// Notes whether this pass saw every shard serve, and adds the outages that no other rule has named.
pub(super) fn assess(seen: &Observation, status: &mut KVClusterStatus) {
    let since = status.unconfirmed_since.take();
    status.problems.retain(|problem| problem.class != ErrorClass::ShardsUnavailable);
    let Some(life) = Life::last_known(seen).filter(|_| status.phase == ClusterPhase::Running) else { return };
    let mut outages: Vec<_> = life::ours(seen, &life).filter_map(|(pod, report)| refusal(pod, report)).collect();
    if status.shards.is_none() {
        outages.extend(health::outages(seen, &life));
    }
    for (class, message) in outages {
        if status.problems.iter().all(|problem| problem.class != class) {
            status::problem(seen, status, class, message, true);
        }
    }
    let unserved = tables::uncovered(seen, &life, |report, replica| shows_service(seen, report, replica));
    let Some(table) = unserved.first() else { return };
    status.unconfirmed_since = since.or(Some(Time(seen.now)));
    let may_serve_unseen = seen.pods.iter().any(|(pod, fact)| health::may_serve(fact) && !seen.reports.contains_key(pod));
    if is_overdue(seen, status) && !may_serve_unseen && outage(seen, status).is_none() {
        let message = format!(
            "some shards of table {} have no sound leader: see the other problems, and kubectl strata shards",
            tables::name(seen, *table)
        );
        status::problem(seen, status, ErrorClass::ShardsUnavailable, message, true);
    }
}

/// Whether a replica leads, or follows a leader that the operator cannot ask.
fn shows_service(seen: &Observation, report: &Report, replica: &ShardReport) -> bool {
    match health::leader_of(report, replica) {
        Some(_) if replica.role == ShardRole::Leader => !view::is_damaged(report, replica.shard),
        Some(leader) => seen.reports.values().all(|other| other.store != leader),
        None => false,
    }
}

/// Why a node that leads shards refuses all or most writes to them.
fn refusal(pod: &str, report: &Report) -> Option<(ErrorClass, String)> {
    report.shards.iter().find(|replica| replica.role == ShardRole::Leader)?;
    if report.disk.free_bytes < report.disk.reserve_bytes / 2 {
        return Some((ErrorClass::DiskFull, format!("{pod} refuses nearly all writes, since its volume is full: raise spec.storage.size")));
    }
    let problem = report.archive.as_ref().and_then(|archive| archive.problem.as_ref());
    let class = problem.and_then(|problem| ErrorClass::named(&problem.class)).unwrap_or(ErrorClass::Internal);
    let cause = problem.map_or("uploads do not keep up, on this node or another", |problem| problem.message.as_str());
    if [ErrorClass::VolumesBehind, ErrorClass::ForeignOwner].contains(&class) {
        return Some((class, format!("{pod} refuses all writes: {cause}")));
    }
    // Older nodes report only the second flag.
    let is_full = report.is_log_full || report.archive.as_ref().is_some_and(|archive| archive.refuses_writes);
    is_full.then(|| (class, format!("{pod} refuses writes that add data, since its log has reached spec.archive.localLogBound: {cause}")))
}

/// The problem that keeps clients from being served.
pub(super) fn outage<'a>(seen: &Observation, status: &'a KVClusterStatus) -> Option<&'a Problem> {
    let refusals = seen.reports.iter().filter_map(|(pod, report)| refusal(pod, report)).map(|(class, _)| class);
    OUTAGES.into_iter().chain(refusals).find_map(|class| status.problems.iter().find(|problem| problem.class == class))
}

/// Whether the evidence is too old. A cluster that is not Ready gets no grace, nor does one whose mark comes from a clock that is far ahead.
pub(super) fn is_overdue(seen: &Observation, status: &KVClusterStatus) -> bool {
    let mut before = seen.cluster.status.iter().flat_map(|status| &status.conditions);
    let was_ready = before.any(|condition| condition.type_ == "Ready" && condition.status == TRUE);
    status
        .unconfirmed_since
        .as_ref()
        .is_some_and(|since| !was_ready || seen.now.duration_since(since.0).as_secs().abs() >= UNCONFIRMED_SECONDS_MAX)
        && !planted(Mistake::ReadyKept)
}

/// The status of `Ready` and `Available`.
pub(super) fn verdict(seen: &Observation, status: &KVClusterStatus) -> &'static str {
    if status.phase != ClusterPhase::Running || outage(seen, status).is_some() {
        FALSE
    } else if is_overdue(seen, status) {
        UNKNOWN
    } else {
        TRUE
    }
}

/// The status after a pass that ended without writing one: the last status, whose evidence ages from the start of that pass.
/// `rejected` is what the API server refused.
pub fn unobserved(seen: &Observation, started: Timestamp, rejected: Option<&str>) -> KVClusterStatus {
    let mut status = seen.cluster.status.clone().unwrap_or_default();
    if status.phase == ClusterPhase::Running {
        status.unconfirmed_since.get_or_insert(Time(started));
    }
    repair::restart_confirmations(seen, &mut status);
    match rejected {
        Some(words) => status::reject(seen, &mut status, &[words.to_owned()]),
        None if is_overdue(seen, &status) => status::conclude(seen, &mut status),
        None => {}
    }
    status
}
