//! What is said about a cluster.

pub(super) mod restorable;

use super::{
    health, integrity, readiness,
    repair::{machines, quarantine},
    volumes,
};
use crate::{
    life::Life,
    names::{LABEL_CLUSTER, Names},
    observation::Observation,
    places::{Place, places},
    tables, view,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use strata_base::TableId;
use strata_crds::{
    ClusterPhase, Condition, ErrorClass, KVClusterStatus, MemberState, MemberStatus, Period, Problem, RolloutStatus, ShardsStatus, Slots,
    TieringStatus,
};
use strata_node_api::{Frozen, NodeState, ProblemClass, Report, ShardReport, ShardRole};
use strata_planner::{
    Policy, ShardView, View,
    rollout::{PodView, Rollout},
};

/// How many rejected objects the status names.
const REJECTED_SHOWN_MAX: usize = 3;

/// A status with what stays from pass to pass, and what nodes and pods say of themselves.
pub(super) fn begin(seen: &Observation) -> KVClusterStatus {
    let old = seen.cluster.status.clone().unwrap_or_default();
    let names = Names::of(&seen.cluster);
    let state = seen.state();
    KVClusterStatus {
        // Where the state was deleted, this is what is known until it is written anew.
        cluster_id: state.map(|state| state.cluster.clone()).or(old.cluster_id.clone()),
        incarnation: state.map(|state| state.incarnation.to_string()).or(old.incarnation.clone()),
        restored_by: state.map_or(old.restored_by.clone(), |state| state.plan.restore.clone()),
        torn: state.map_or(old.torn.clone(), |state| state.plan.torn.clone()),
        observed_generation: seen.cluster.metadata.generation.unwrap_or_default(),
        phase: old.phase,
        volume_size: volumes::size(seen),
        tiering: super::archive::abandon::known_cold_values(seen, tiering(seen)),
        archive: super::archive::location::archive_status(seen),
        cleanup: super::retention::last_cleanup(seen),
        members: members(seen),
        nodes: i32::try_from(seen.pods.len()).unwrap_or(i32::MAX),
        nodes_ready: Some(format!("{}/{}", ready(seen), seen.cluster.spec.nodes)),
        selector: Some(format!("{LABEL_CLUSTER}={}", names.cluster)),
        shards: None,
        restore: None,
        update: None,
        work: Vec::new(),
        problems: Vec::new(),
        waiting: Vec::new(),
        ..old
    }
}

/// Repeats the findings of the last pass. A status without them would say that all is well and rolled out.
pub(super) fn keep_findings(seen: &Observation, status: &mut KVClusterStatus) {
    let Some(last) = seen.cluster.status.clone().filter(|last| last.phase == status.phase) else { return };
    let KVClusterStatus { shards, restore, work, mut problems, mut waiting, .. } = last;
    waiting.retain(|old| !status.waiting.contains(old));
    status.waiting.extend(waiting);
    let is_new = |problem: &Problem| problems.iter().all(|old| old.class != problem.class);
    let new: Vec<Problem> = std::mem::take(&mut status.problems).into_iter().filter(is_new).collect();
    problems.extend(new);
    (status.shards, status.restore, status.work, status.problems) = (shards, restore, work, problems);
}

/// What leaders found in the bucket when they last looked for old values; none where nobody has.
fn tiering(seen: &Observation) -> Option<TieringStatus> {
    let shards = || seen.reports.values().flat_map(|report| &report.shards).filter_map(|shard| Some((shard, shard.frozen?)));
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let sum = |of: fn(&ShardReport, Frozen) -> u64| number(shards().map(|(shard, frozen)| of(shard, frozen)).sum());
    let asked = || seen.reports.values().filter_map(|report| report.archive.as_ref()?.cold_requests);
    let requests = |of: fn(strata_node_api::ColdRequests) -> u64| number(asked().map(of).sum());
    let age_ms = shards().map(|(_, frozen)| frozen.age_millis).min()?;
    Some(TieringStatus {
        cold_keys: sum(|_, frozen| frozen.keys),
        hot_keys: sum(|shard, frozen| shard.keys.saturating_sub(frozen.keys)),
        cold_rows: sum(|_, frozen| frozen.rows),
        cold_bytes: sum(|_, frozen| frozen.bytes),
        hot_bytes: sum(|shard, _| shard.file_bytes),
        dead_bytes: sum(|_, frozen| frozen.dead_bytes),
        parent_bytes: sum(|_, frozen| frozen.elsewhere_bytes),
        cold_after: Period::of_millis(age_ms).0,
        counted_shards: i32::try_from(shards().count()).unwrap_or(i32::MAX),
        row_tables: tables::catalog(seen)
            .tiered_rows
            .iter()
            .map(|name| if name.is_empty() { "default" } else { name }.to_owned())
            .collect(),
        requests: strata_crds::ColdRequests {
            reads: requests(|asked| asked.reads),
            writes: requests(|asked| asked.writes),
            rewrites: requests(|asked| asked.rewrites),
            uploads: requests(|asked| asked.uploads),
        },
    })
}

/// How many of the declared nodes answer.
fn ready(seen: &Observation) -> usize {
    places(seen).iter().filter(|place| place.is_declared && seen.reports.contains_key(&place.pod)).count()
}

fn members(seen: &Observation) -> Vec<MemberStatus> {
    let stores = seen.stores();
    let life = seen.state().map(Life::of);
    let silence_max = view::policy(&seen.cluster).silence_max_millis;
    let silent_since = |pod: &String| seen.last_member(pod)?.silent_since.clone();
    let member = |place: Place| {
        let (is_leaving, Place { pod, zone, .. }) = (place.is_leaving(), place);
        let report = seen.reports.get(&pod);
        let store = stores.get(&pod).copied();
        // Nodes tell of everybody whom they ever heard, and how long ago.
        let is_recent = |heard: &strata_node_api::Heard| heard.millis_ago <= silence_max;
        let is_heard = seen.is_newer(&pod)
            || seen.reports.values().flat_map(|report| &report.heard).any(|heard| Some(heard.store) == store && is_recent(heard));
        let unheard = if machines::is_left_empty(seen, &pod) { MemberState::Empty } else { MemberState::Down };
        MemberStatus {
            zone,
            store: store.map(|store| store.to_string()),
            state: report.map_or(if is_heard { MemberState::Unreported } else { unheard }, |report| state(report, life.as_ref())),
            leaders: count(report, |role| matches!(role, ShardRole::Leader | ShardRole::LeaderElect)),
            replicas: count(report, |_| true),
            leaving: is_leaving,
            drained: store.is_some() && machines::is_drained(seen, &pod),
            version: report.map(|report| report.version.clone()),
            disk_used_percent: report.and_then(disk_used_percent),
            silent_since: if report.is_some() { None } else { silent_since(&pod).or(Some(Time(seen.now))) },
            quarantine: seen.pods.get(&pod).and_then(|fact| quarantine::describe(fact.quarantined.as_ref()?)),
            scrub: integrity::last_scrub(seen, &pod),
            pod,
        }
    };
    places(seen).into_iter().map(member).collect()
}

fn state(report: &Report, life: Option<&Life>) -> MemberState {
    match (&report.state, life) {
        (NodeState::Empty, _) => MemberState::Empty,
        (NodeState::Member { cluster, incarnation }, Some(life)) if *cluster == life.cluster && *incarnation == life.incarnation => {
            MemberState::Up
        }
        (NodeState::Member { .. }, _) => MemberState::Foreign,
    }
}

fn count(report: Option<&Report>, is_counted: impl Fn(ShardRole) -> bool) -> i32 {
    let shards = report.map_or(0, |report| report.shards.iter().filter(|shard| is_counted(shard.role)).count());
    i32::try_from(shards).unwrap_or(i32::MAX)
}

fn disk_used_percent(report: &Report) -> Option<i32> {
    let used = report.disk.total_bytes.checked_sub(report.disk.free_bytes)?;
    i32::try_from(used.checked_mul(100)?.checked_div(report.disk.total_bytes)?).ok()
}

/// Adds a problem; one that was there before keeps its beginning. Attempts count in jobs; what is merely seen again is no attempt, and a
/// status that changed at every pass would call for the next pass at once.
pub(super) fn problem(seen: &Observation, status: &mut KVClusterStatus, class: ErrorClass, message: String, retryable: bool) {
    let before = seen.cluster.status.iter().flat_map(|status| &status.problems).find(|problem| problem.class == class);
    status.problems.push(Problem {
        class,
        message,
        retryable,
        since: before.map_or(Time(seen.now), |before| before.since.clone()),
        attempts: before.map_or(1, |before| before.attempts),
    });
}

fn table_of(shard: &ShardView, life: &Life) -> TableId {
    shard.shard.table_in(life.incarnation).unwrap_or(TableId::DEFAULT)
}

/// How many shards the default table has. A restored one has as many as its parent had, whatever is declared.
pub(super) fn default_shards(seen: &Observation, view: &View, life: &Life) -> usize {
    let planned = Some(view.planned.iter().filter(|shard| shard.table == TableId::DEFAULT).count()).filter(|planned| *planned > 0);
    let declared = if seen.cluster.spec.slots == Slots::One { 1 } else { usize::try_from(seen.cluster.spec.shards).unwrap_or_default() };
    let listed = Some(tables::catalog(seen).default_shards.len()).filter(|listed| *listed > 0);
    listed.or(planned).unwrap_or(declared).max(view.shards.iter().filter(|shard| table_of(shard, life) == TableId::DEFAULT).count())
}

/// How many more or fewer shards a node leads than its share: one in so many of its replicas as their shards have.
fn leader_skew(view: &View, policy: &Policy, member: &MemberStatus) -> i32 {
    // Divisible by every replication factor.
    const WHOLE: usize = 2_520;
    let node = member.store.as_ref().and_then(|store| view.nodes.get(&store.parse().ok()?));
    let held = view.shards.iter().filter(|shard| node.is_some_and(|node| node.replicas.contains(&shard.shard)));
    (member.leaders - (held.map(|shard| WHOLE / policy.voters_of(shard)).sum::<usize>() / WHOLE) as i32).abs()
}

/// How the shards are, and with them the phase.
pub(super) fn of_shards(view: &View, policy: &Policy, seen: &Observation, life: &Life, is_open: bool, status: &mut KVClusterStatus) {
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    let catalog = tables::catalog(seen);
    let restored = view.planned.iter().filter(|shard| shard.table > catalog.last_table).count();
    let named: usize = catalog.tables.iter().filter(|table| tables::is_in_use(catalog, table.id)).map(|table| table.shards.len()).sum();
    let is_reported = |child| view.shards.iter().any(|shard| shard.shard == child);
    let named =
        named + usize::from(catalog.ordered_split().is_some_and(|split| split.table != TableId::DEFAULT && is_reported(split.child)));
    let total = default_shards(seen, view, life) + restored + named;
    let led = view.shards.iter().filter(|shard| shard.leading().is_some());
    let serving = led.clone().filter(|shard| tables::is_in_use(catalog, table_of(shard, life))).count();
    // Adopted volumes wait for no named table: one that is lost can only be dropped while the cluster runs.
    let is_adopted = view.planned.is_empty() && led.filter(|shard| table_of(shard, life) == TableId::DEFAULT).count() == total - named;
    let health = health::of(seen, life, policy);
    let skew = status.members.iter().map(|member| leader_skew(view, policy, member));
    status.shards = Some(ShardsStatus {
        total: number(total),
        led: number(health.led),
        unknown: number(total.saturating_sub(health.led + health.leaderless.len())),
        under_replicated: number(health.lacking.len()),
        leader_skew: skew.max().unwrap_or_default(),
    });
    if (serving == total || is_adopted) && (is_open || status.phase == ClusterPhase::Running) {
        status.phase = ClusterPhase::Running;
        status.restore = None;
    } else if serving == total && status.waiting.is_empty() && status.problems.is_empty() {
        status.waiting.push("every shard has a leader; the archive's path is being claimed".to_owned());
    }
    if status.phase == ClusterPhase::Running {
        for (class, message) in health::problems(seen, &health, total, status) {
            problem(seen, status, class, message, true);
        }
    }
    for report in seen.reports.values() {
        // What ails the archive was said with the class that the store's error has.
        let is_said = |found: &&strata_node_api::Problem| {
            found.class == ProblemClass::ArchiveFailing && report.archive.as_ref().is_some_and(|archive| archive.problem.is_some())
        };
        for found in report.problems.iter().filter(|found| !is_said(found)) {
            let class = ErrorClass::named(&format!("{:?}", found.class)).unwrap_or(ErrorClass::Internal);
            problem(seen, status, class, found.message.clone(), true);
        }
    }
}

/// How far a rolling restart is; `None` when every pod is as declared. It waits while the planner has anything to mend or move.
pub(super) fn of_rollout(pods: &[PodView], next: &Rollout, is_still: bool) -> Option<RolloutStatus> {
    let number = |count: usize| i32::try_from(count).unwrap_or(i32::MAX);
    let (current, mut blocked_by) = match next {
        Rollout::Done => return None,
        Rollout::Evict { pod, .. } | Rollout::Restart { pod } => (pod.clone(), Vec::new()),
        Rollout::Blocked { pod, unmet } => (pod.clone(), unmet.iter().map(ToString::to_string).collect()),
    };
    if !is_still {
        blocked_by.push("leaders or replicas are being moved".to_owned());
    }
    let done = pods.iter().filter(|pod| !pod.is_outdated).count();
    Some(RolloutStatus { done: number(done), total: number(pods.len()), current: Some(current), blocked_by })
}

/// Adds what the API server rejected while the acts were done, each with its object and in its words. It comes before all problems but a lost quorum,
/// since the others may follow from it, and somebody has to correct it.
pub fn reject(seen: &Observation, status: &mut KVClusterStatus, rejected: &[String]) {
    if rejected.is_empty() {
        return;
    }
    let others = rejected.len().saturating_sub(REJECTED_SHOWN_MAX);
    let others = if others == 0 { String::new() } else { format!("; and {others} more") };
    let message = rejected.iter().take(REJECTED_SHOWN_MAX).cloned().collect::<Vec<_>>().join("; ") + &others;
    let known = std::mem::take(&mut status.problems).into_iter().filter(|problem| problem.class != ErrorClass::ObjectRejected);
    let (lost, rest): (Vec<Problem>, Vec<Problem>) = known.partition(|problem| problem.class == ErrorClass::QuorumLost);
    status.problems = lost;
    problem(seen, status, ErrorClass::ObjectRejected, message, true);
    status.problems.extend(rest);
    conclude(seen, status);
}

/// The conditions, from everything else in the status.
pub(super) fn conclude(seen: &Observation, status: &mut KVClusterStatus) {
    let worst = readiness::outage(seen, status).or(status.problems.first());
    let is_running = status.phase == ClusterPhase::Running;
    let available = readiness::verdict(seen, status);
    let (reason, message) = match worst {
        Some(problem) => (problem.class.name(), problem.message.clone()),
        None if available == UNKNOWN => {
            ("Unconfirmed".to_owned(), "the operator cannot confirm that every shard serves: check its log".to_owned())
        }
        None if available == TRUE => ("Serving".to_owned(), "every shard has a leader".to_owned()),
        None => (format!("{:?}", status.phase), status.waiting.first().cloned().unwrap_or_else(|| "in progress".to_owned())),
    };
    // A node that was just added has nothing yet, and one that leaves has something left.
    let is_new = |member: &MemberStatus| member.leaving || member.store.is_none() || member.state == MemberState::Empty;
    let is_scaling = !status.work.is_empty() || status.members.iter().any(is_new);
    let is_moving = !is_running || status.update.is_some() || !status.waiting.is_empty() || is_scaling;
    let value = |holds: bool| if holds { TRUE } else { FALSE };
    let all = [
        ("Ready", available),
        ("Available", available),
        ("Progressing", value(is_moving && status.phase != ClusterPhase::Refused)),
        ("Degraded", value(worst.is_some())),
    ];
    status.conditions.retain(|other| all.iter().all(|(kind, _)| other.type_ != *kind));
    status.conditions.splice(..0, all.map(|(kind, value)| condition(seen, kind, value, &reason, &message)));
}

pub(super) const TRUE: &str = "True";
pub(super) const FALSE: &str = "False";
pub(super) const UNKNOWN: &str = "Unknown";

pub(super) fn condition(seen: &Observation, kind: &str, value: &str, reason: &str, message: &str) -> Condition {
    let before = seen.cluster.status.iter().flat_map(|status| &status.conditions).find(|condition| condition.type_ == kind);
    let since = before.filter(|before| before.status == value).map(|before| before.last_transition_time.clone());
    Condition {
        type_: kind.to_owned(),
        status: value.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        last_transition_time: since.unwrap_or(Time(seen.now)),
        observed_generation: seen.cluster.metadata.generation,
    }
}
