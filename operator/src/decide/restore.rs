//! A restore under way: every node fetches what it will hold, and only then shards are created.
//!
//! A store that is lost or stays silent is left out while every shard has a majority without it. Its replicas come by snapshots later.

use super::{archive::Parts, orders, status};
use crate::{
    decision::Decision,
    life::{self, Life},
    limits::{RESTORE_RETRY_FIRST, RESTORE_RETRY_LAST, RESTORE_SILENCE_SECONDS_MAX},
    observation::Observation,
    state::OperatorState,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::SignedDuration};
use std::collections::BTreeSet;
use strata_archive::format::documents::ParentReference;
use strata_base::{Epoch, StoreId};
use strata_crds::{ClusterPhase, ErrorClass, Problem, RestoreProgress};
use strata_node_api::{OrderKind, Report, RestoreOrder, RestoreReport, RestoreState};
use strata_planner::PlannedShard;

/// Gives the orders to fetch, and says how far they are. Whether the shards may be created: every node that is left has all it needs, or has its shards.
pub(super) fn go_on(
    seen: &Observation,
    state: &OperatorState,
    parts: Option<&Parts>,
    planned: &[PlannedShard],
    decision: &mut Decision,
) -> bool {
    let (life, epoch) = (&Life::of(state), Epoch(state.epoch));
    let (status, outline) = (&mut decision.status, &state.plan.outline);
    let parent_of = parts.and_then(|parts| Some((parts, parts.document.parent.as_ref()?)));
    if status.phase == ClusterPhase::Running {
        return true;
    }
    if state.plan.parent.is_none() {
        return may_create(seen, planned);
    }
    // A plan with a parent has a document; where it cannot be read, nothing is created.
    let Some((parts, parent)) = parent_of else { return false };
    let Some(own_bucket) = seen.archive_store().map(crate::bucket::place) else { return false };
    let parent = &parent.clone().read_in(&own_bucket);
    // Otherwise this may be the plan of an incarnation that ran and was lost.
    if life::ours(seen, life).next().is_some() {
        status.phase = ClusterPhase::Restoring;
    }
    let stores: BTreeSet<StoreId> = planned.iter().flat_map(|shard| &shard.members).map(|(_, store)| *store).collect();
    let reports: Vec<(&String, &Report)> = life::ours(seen, life).filter(|(_, report)| stores.contains(&report.store)).collect();
    let failure = seen.cluster.status.iter().flat_map(|status| &status.problems).find(|problem| is_failure(problem.class)).cloned();
    let mut done = 0;
    let mut attempted = false;
    for (pod, report) in &reports {
        if has_all(report, planned) {
            done += 1;
            continue;
        }
        let state = report.restore.as_ref().map(|restore| &restore.state);
        done += usize::from(state == Some(&RestoreState::Ready));
        let is_due = match state {
            None => true,
            Some(RestoreState::Failed { .. }) => failure.as_ref().is_some_and(|failure| is_due(failure, seen)),
            Some(_) => false,
        };
        if is_due {
            attempted |= state.is_some();
            // After a failure the node plans for itself: the archive may have changed since the outline was made.
            let outline = outline.clone().filter(|_| report.takes_outlines && state.is_none());
            let restore = strata_founding::orders::restore(parent, &parts.document, seen.cluster.spec.bootstrap.attach_first);
            let kind = OrderKind::Restore { restore: RestoreOrder { outline, ..restore } };
            let reason = format!("restore from incarnation {}", parent.incarnation);
            decision.acts.push(orders::order(life, epoch, (*pod).clone(), report.store, kind, reason));
        }
        if let Some(restore) = &report.restore {
            say(seen, pod, restore, failure.as_ref(), decision);
        }
    }
    if attempted && let Some(problem) = decision.status.problems.iter_mut().find(|problem| is_failure(problem.class)) {
        problem.attempts = problem.attempts.saturating_add(1);
    }
    let may_create = may_create(seen, planned);
    let absent = stores.iter().filter(|store| !reports.iter().any(|(_, report)| report.store == **store));
    let silent: Vec<String> = absent.filter(|store| !may_create || is_awaited(seen, **store)).map(ToString::to_string).collect();
    if !silent.is_empty() {
        decision.status.waiting.push(format!("the restore waits for stores that do not report: {}", silent.join(", ")));
    }
    let awaited = reports.len() + silent.len();
    decision.status.restore = Some(progress(seen, parent, &reports, (done, awaited)));
    done == awaited
}

/// The first replica waits for a majority of every shard: an incarnation without replicas can always be abandoned.
fn may_create(seen: &Observation, planned: &[PlannedShard]) -> bool {
    let here: BTreeSet<StoreId> = seen.reports.values().map(|report| report.store).collect();
    let has_majority =
        |shard: &PlannedShard| 2 * shard.members.iter().filter(|(_, store)| here.contains(store)).count() > shard.members.len();
    seen.reports.values().any(|report| !report.shards.is_empty()) || planned.iter().all(has_majority)
}

/// Whether a pod still has this store, and may only be restarting.
fn is_awaited(seen: &Observation, store: StoreId) -> bool {
    let Some((pod, _)) = seen.stores().into_iter().find(|(_, known)| *known == store) else { return false };
    let silent_since = seen.last_member(&pod).and_then(|member| member.silent_since.as_ref());
    silent_since.is_none_or(|since| seen.now.duration_since(since.0).as_secs() < RESTORE_SILENCE_SECONDS_MAX)
}

fn has_all(report: &Report, planned: &[PlannedShard]) -> bool {
    let mut wanted = planned.iter().filter(|shard| shard.members.iter().any(|(_, store)| *store == report.store));
    wanted.all(|wanted| report.shards.iter().any(|held| held.shard == wanted.shard))
}

/// Classes that end a node's attempt; it is tried again, less and less often.
fn is_failure(class: ErrorClass) -> bool {
    use ErrorClass::{Damaged, Forked, NotFound, NothingToRestore, TargetTooEarly};
    matches!(class, Damaged | Forked | NotFound | NothingToRestore | TargetTooEarly)
}

pub(super) fn class_of(name: &str) -> ErrorClass {
    match name {
        "Missing" | "CutUnreachable" => ErrorClass::NotFound,
        "NoCluster" | "NoSuchIncarnation" => ErrorClass::NothingToRestore,
        "TooEarly" => ErrorClass::TargetTooEarly,
        name => ErrorClass::named(name).unwrap_or(ErrorClass::Damaged),
    }
}

fn is_due(failure: &Problem, seen: &Observation) -> bool {
    let tried = failure.attempts.clamp(1, 16) as u32;
    let pause = |attempt: u32| RESTORE_RETRY_FIRST.saturating_mul(1 << attempt).min(RESTORE_RETRY_LAST).as_secs();
    let waited = (0..tried).map(pause).sum::<u64>();
    seen.now.duration_since(failure.since.0) >= SignedDuration::from_secs(i64::try_from(waited).unwrap_or(i64::MAX))
}

/// What a node says of its restore. A failure stays said until the node got beyond it.
fn say(seen: &Observation, pod: &str, restore: &RestoreReport, failure: Option<&Problem>, decision: &mut Decision) {
    let status = &mut decision.status;
    let mut add = |class: ErrorClass, message: String| {
        if !status.problems.iter().any(|known| known.class == class) {
            status::problem(seen, status, class, message, true);
        }
    };
    if let RestoreState::Failed { class, message } = &restore.state {
        let class = class_of(class);
        let or_else =
            if class == ErrorClass::NotFound { "; if retention removed it, restore a later state into a new KVCluster" } else { "" };
        return add(class, format!("{pod} cannot restore: {message}; the operator retries until that is repaired{or_else}"));
    }
    if let Some(failure) = failure.filter(|failure| restore.state == RestoreState::Planning && failure.message.starts_with(pod)) {
        add(failure.class, failure.message.clone());
    }
    if let Some(problem) = &restore.problem {
        add(ErrorClass::named(&problem.class).unwrap_or(ErrorClass::Internal), format!("{pod} waits: {}", problem.message));
    }
}

/// How far it is; told anew when the percentage moves.
fn progress(seen: &Observation, parent: &ParentReference, reports: &[(&String, &Report)], nodes: (usize, usize)) -> RestoreProgress {
    let number = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let restores: Vec<&RestoreReport> = reports.iter().filter_map(|(_, report)| report.restore.as_ref()).collect();
    let done: u64 = restores.iter().map(|restore| restore.done_bytes).sum();
    let total: u64 = restores.iter().map(|restore| restore.total_bytes).sum();
    let percent =
        if nodes.0 == nodes.1 { 100 } else { (u128::from(done) * 100).checked_div(u128::from(total)).unwrap_or(0).min(99) as i32 };
    let left = |restore: &&RestoreReport| {
        let millis = u128::from(restore.total_bytes.saturating_sub(restore.done_bytes)) * u128::from(restore.millis);
        i64::try_from(millis.checked_div(u128::from(restore.done_bytes))?).ok()
    };
    let expected = restores.iter().filter_map(left).max().and_then(|millis| seen.now.checked_add(SignedDuration::from_millis(millis)).ok());
    let now = RestoreProgress {
        parent: parent.incarnation.to_string(),
        nodes_done: format!("{}/{}", nodes.0, nodes.1),
        bytes_done: number(done),
        bytes_total: number(total),
        percent,
        expected_end: expected.map(Time),
    };
    let old = seen.cluster.status.as_ref().and_then(|status| status.restore.clone());
    let is_same = |old: &RestoreProgress| {
        (&old.parent, &old.nodes_done, old.percent, old.bytes_total) == (&now.parent, &now.nodes_done, percent, now.bytes_total)
    };
    old.filter(is_same).unwrap_or(now)
}
