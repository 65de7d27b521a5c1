//! The archive of a cluster that has begun: its first document, the claim of its path, and what the bucket would bring back.

pub(super) mod abandon;
pub(super) mod location;

use super::{add_archive, epoch::NotYet, orders, restore_plan, status};
use crate::{
    bucket::{Finding, Inquiry, Question},
    decision::{Act, Decision},
    life::{self, Life},
    observation::Observation,
    origin,
    state::{OperatorState, PersistedPlan},
    tables,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use std::collections::BTreeSet;
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::{Epoch, ShardId};
use strata_crds::{AddingArchive, ErrorClass, RecoveryStatus, time_of_millis};
use strata_node_api::{ArchiveClaim, ClaimState, OrderKind, Report, ShardArchive, ShardRole, Table, TableState};

/// What the first document of the incarnation says, and what else was decided when it began.
pub(super) struct Parts {
    /// The document.
    pub document: ClusterDocument,
    /// The plan that holds its bytes.
    pub plan: PersistedPlan,
}

/// What to ask the bucket: its first document where a cluster was adopted, and its owner where the claim was refused.
pub(super) fn question(seen: &Observation, state: &OperatorState) -> Option<Question> {
    let is_known = state.plan.document.is_some();
    let question = origin::document_question(seen, state.incarnation).filter(|_| !is_known || is_refused(seen));
    question.filter(|question| !seen.answers.contains_key(question))
}

fn is_refused(seen: &Observation) -> bool {
    let mut archives = seen.reports.values().filter_map(|report| report.archive.as_ref());
    archives.any(|archive| matches!(archive.claim, ClaimState::Refused { .. }))
}

/// The first document, as persisted; none without an archive, and while it is read from the bucket.
pub(super) fn parts(seen: &Observation, life: &Life, plan: &PersistedPlan) -> Result<Option<Parts>, NotYet> {
    if !add_archive::is_confirmed(seen, plan)? || seen.cluster.spec.archive.is_none() {
        return Ok(None);
    }
    if let Some(plan) = abandon::plan(seen, life, plan) {
        return Err(NotYet::Persist(Box::new(plan)));
    }
    let (found, reported) = (finding(seen, life), abandon::reported_epoch(seen, life));
    let gone = found.and_then(|found| found.owner.as_ref()).and_then(|owner| origin::gone(seen, owner));
    if let Some(text) = &plan.document {
        if gone.is_some() && gone != plan.gone {
            return Err(NotYet::Persist(Box::new(PersistedPlan { gone, ..plan.clone() })));
        }
        let wrong = |what: String| NotYet::Wrong(format!("the cluster document in the operator's ConfigMap {what}"));
        let document = ClusterDocument::decode(text.as_bytes()).map_err(|error| wrong(format!("cannot be read: {error}")))?;
        if document.archive_epoch() < reported {
            // The state was brought back from before the archive was abandoned.
            return Err(NotYet::Persist(Box::new(PersistedPlan { document: None, members: Vec::new(), ..plan.clone() })));
        }
        let is_ours = document.cluster == life.cluster && document.incarnation == life.incarnation;
        let wrong = || wrong("is that of another incarnation: delete the ConfigMap, and the operator recreates it".to_owned());
        return if is_ours { Ok(Some(Parts { document, plan: plan.clone() })) } else { Err(wrong()) };
    }
    let Some(found) = found else { return Ok(None) };
    if let Some(text) = found.document.as_ref().filter(|text| abandon::epoch_of(text) >= reported) {
        let adding = add_archive::phase(seen) == Some(AddingArchive::Uploading);
        return Err(NotYet::Persist(Box::new(PersistedPlan {
            document: Some(text.clone()),
            continues: true,
            adding,
            gone,
            ..plan.clone()
        })));
    }
    if let Ok(Some(plan)) = restore_plan::rebuild(seen, life) {
        return Err(NotYet::Persist(Box::new(plan)));
    }
    let known = found.owner.iter().flat_map(|owner| &owner.incarnations).find(|known| known.id == life.incarnation);
    if known.is_some_and(|known| known.parent.is_some()) {
        // Older nodes do not report the document, but they have stored it, and publish it without an order.
        return Ok(None);
    }
    add_archive::plan(seen, life, plan, found).map_or(Ok(None), |plan| Err(NotYet::Persist(Box::new(plan))))
}

/// What the cluster's own path holds, where it was asked and has answered.
fn finding<'a>(seen: &'a Observation, life: &Life) -> Option<&'a Finding> {
    match seen.answers.get(&origin::document_question(seen, life.incarnation)?)? {
        Inquiry::Found(finding) => Some(finding),
        Inquiry::Reading(_) => None,
    }
}

/// Whether the cluster may count as running: the first document of its life reads back from the bucket. Restored shards serve nobody before, and what
/// was begun at a path that is another's has begun by mistake. A cluster that was adopted with its volumes, or got its archive later, waits for no bucket.
pub(super) fn is_open(seen: &Observation, life: &Life, parts: Option<&Parts>) -> bool {
    let waits = parts.is_some_and(|parts| parts.document.parent.is_some() || !(parts.plan.continues || parts.plan.adding));
    let replaces_another = parts.is_some_and(|parts| !parts.document.archive_epoch().is_first());
    !waits
        || replaces_another
        || life::ours(seen, life).any(|(_, report)| report.archive.as_ref().is_some_and(|archive| archive.is_published))
}

/// Tells nodes of the archive, and says how it is.
pub(super) fn go_on(seen: &Observation, life: &Life, epoch: Epoch, parts: Option<&Parts>, decision: &mut Decision) {
    if seen.cluster.spec.archive.is_none() {
        return;
    }
    if let Some((class, message)) = trouble(seen, life, parts) {
        status::problem(seen, &mut decision.status, class, message, true);
    }
    let is_abandoned = abandon::tell(seen, life, &mut decision.status);
    let Some(parts) = parts else {
        return match decision.status.adding_archive {
            Some(AddingArchive::Pending) => add_archive::tell_pending(seen, finding(seen, life), decision),
            _ => decision.status.waiting.push("archiving starts when the bucket has been read".to_owned()),
        };
    };
    decision.acts.extend(claims(seen, life, epoch, parts));
    let seen = &*abandon::without_abandoned(seen, parts.document.archive_epoch());
    for (pod, report) in life::ours(seen, life) {
        say(seen, life, pod, report, decision);
    }
    if let Some(message) = failing_checkpoint(seen, life) {
        status::problem(seen, &mut decision.status, ErrorClass::CheckpointFailing, message, true);
    }
    // From a store without the archive nothing can be restored, whatever was true of another one.
    let is_missing = is_abandoned || decision.status.problems.iter().any(|problem| problem.class == ErrorClass::ArchiveMissing);
    let old = decision.status.recovery.take().filter(|_| !is_missing);
    if is_missing {
        return;
    }
    let mut shards = tables::serving_shards(seen, &parts.document);
    shards.extend(tables::catalog(seen).in_state(TableState::Closing).flat_map(Table::shard_ids));
    let old = if parts.plan.adding {
        let Some(first_ms) = add_archive::first_checkpoints(seen, (life, epoch), &shards, decision) else { return };
        let added_ms = parts.document.added_at().unwrap_or_default().millis();
        // Kubernetes stores whole seconds.
        Some(RecoveryStatus { earliest: Some(time_of_millis(first_ms.max(added_ms).next_multiple_of(1_000))), ..Default::default() })
    } else {
        old
    };
    decision.status.recovery = recovery(seen, life, parts, &shards, old);
    if parts.plan.adding && decision.status.recovery.is_none() {
        let what = "the archived log has not passed the time of the first checkpoints; if this lasts, check the clocks of the nodes";
        decision.status.waiting.push(format!("nothing can be restored yet: {what}"));
    }
}

/// What keeps the bucket from being read, where it is asked.
fn trouble(seen: &Observation, life: &Life, parts: Option<&Parts>) -> Option<origin::Trouble> {
    if let Some(problem) = seen.stores.get(seen.cluster.archive_store_name()?).and_then(|fact| fact.problem.clone()) {
        return Some(problem);
    }
    match seen.answers.get(&origin::document_question(seen, life.incarnation)?) {
        Some(Inquiry::Reading(Some(error))) if parts.is_none() => {
            Some((ErrorClass::named(error.class.name()).unwrap_or(ErrorClass::Internal), error.message.clone()))
        }
        _ => None,
    }
}

/// The order to archive, to every node at every pass: a node keeps the claim that it was given last through its restarts, and that one may name
/// a KVCluster that is gone. It costs little, and the same claim given again changes nothing.
fn claims(seen: &Observation, life: &Life, epoch: Epoch, parts: &Parts) -> Vec<Act> {
    let claim = ArchiveClaim {
        namespace_uid: seen.namespace_uid.clone(),
        kv_cluster_uid: seen.cluster.metadata.uid.clone().unwrap_or_default(),
        may_continue: parts.plan.continues,
        gone: parts.plan.gone.clone(),
        retire: parts.plan.retire.iter().filter_map(|id| id.parse().ok()).collect(),
        document: parts.plan.document.clone().unwrap_or_default(),
    };
    let order = |(pod, report): (&String, &Report)| {
        let kind = OrderKind::OpenArchive { claim: claim.clone() };
        orders::order(life, epoch, pod.clone(), report.store, kind, "open the archive".to_owned())
    };
    life::ours(seen, life).map(order).collect()
}

/// What a node says of the archive becomes problems and what is waited for.
fn say(seen: &Observation, life: &Life, pod: &str, report: &Report, decision: &mut Decision) {
    let Some(archive) = &report.archive else { return };
    let status = &mut decision.status;
    let or_abandon =
        |message: &str| if archive.is_published { format!("{message}. {}", abandon::remedy(seen, life)) } else { message.to_owned() };
    match &archive.claim {
        ClaimState::Watching { cluster } => {
            status.waiting.push(format!(
                "the archive path belongs to cluster {cluster}: it is taken over if that cluster's heartbeat does not advance within 90 s"
            ));
        }
        ClaimState::Refused { message } => status::problem(seen, status, ErrorClass::ForeignOwner, or_abandon(message), false),
        ClaimState::Elsewhere | ClaimState::Claiming | ClaimState::Taken => {}
    }
    if let Some(problem) = &archive.problem {
        let class = ErrorClass::named(&problem.class).unwrap_or(ErrorClass::Internal);
        let refuses = if report.is_log_full || archive.refuses_writes {
            "; its log has reached spec.archive.localLogBound, so writes are rejected"
        } else {
            ""
        };
        let message = match class {
            ErrorClass::VolumesBehind => or_abandon(&format!("{}. {RESTORE_VOLUMES}", problem.message)),
            ErrorClass::ArchiveMissing => or_abandon(&problem.message),
            ErrorClass::ForeignOwner | ErrorClass::NoSuchBucket => {
                or_abandon(&format!("{pod} cannot archive: {}{refuses}", problem.message))
            }
            _ => format!("{pod} cannot archive: {}{refuses}", problem.message),
        };
        if !status.problems.iter().any(|known| known.class == class) {
            status::problem(seen, status, class, message, class != ErrorClass::VolumesBehind);
        }
    }
}

/// How long a checkpoint may fail before that is a problem of the cluster, in milliseconds.
const CHECKPOINT_FAILING_MILLIS: u64 = 60_000;

/// Why a checkpoint keeps failing on a node whose log reaches the bucket.
fn failing_checkpoint(seen: &Observation, life: &Life) -> Option<String> {
    let archiving = life::ours(seen, life).filter(|(_, report)| report.archive.as_ref().is_some_and(|archive| archive.problem.is_none()));
    archiving.flat_map(|(_, report)| &report.shards).find_map(|shard| {
        let problem = shard.checkpointing.as_ref()?.problem.as_ref().filter(|problem| problem.millis >= CHECKPOINT_FAILING_MILLIS)?;
        Some(format!("the checkpoint of shard {} keeps failing: {}", shard.shard, problem.message))
    })
}

/// What to do where volumes were rolled back.
const RESTORE_VOLUMES: &str = "To restore the latest state, delete the KVCluster and its PersistentVolumeClaims, and apply the same manifest again; to \
                               restore an earlier one, name a KVRestore with that time in spec.bootstrap.restoreRef first";

/// The leader's word for each shard, where there is one: that of the highest term.
fn leaders<'a>(seen: &'a Observation, life: &Life, shards: &BTreeSet<ShardId>) -> Vec<&'a ShardArchive> {
    let led = |shard: &ShardId| {
        let replicas = life::ours(seen, life).flat_map(|(_, report)| &report.shards).filter(|replica| replica.shard == *shard);
        let leader = replicas.filter(|replica| replica.role == ShardRole::Leader).max_by_key(|replica| replica.term);
        leader.and_then(|leader| leader.archive.as_ref())
    };
    shards.iter().filter_map(led).collect()
}

/// What the bucket alone brings back. Never better than the truth: where a shard has no leader that reports, the last known moment stays.
fn recovery(
    seen: &Observation,
    life: &Life,
    parts: &Parts,
    shards: &BTreeSet<ShardId>,
    old: Option<RecoveryStatus>,
) -> Option<RecoveryStatus> {
    let leaders = leaders(seen, life, shards);
    let is_complete = leaders.len() == shards.len();
    let mut now = old.unwrap_or_default();
    now.earliest = status::restorable::earliest(seen, life, parts, now.earliest.take());
    let before = now.latest.clone();
    if is_complete && let Some(millis) = leaders.iter().map(|leader| leader.recovery_latest_millis).min().filter(|millis| *millis > 0) {
        let reached = time_of_millis(millis);
        now.latest = Some(before.clone().map_or(reached.clone(), |before| Time(before.0.max(reached.0))));
    }
    let at_risk = i64::try_from(leaders.iter().map(|leader| leader.bytes_at_risk).sum::<u64>()).unwrap_or(i64::MAX);
    now.bytes_at_risk = if is_complete { at_risk } else { at_risk.max(now.bytes_at_risk) };
    // Nodes restore side by side, so the slowest one decides.
    let restore_ms = life::ours(seen, life).filter_map(|(_, report)| report.archive.as_ref()?.restore_millis).max();
    now.estimated_restore_seconds = restore_ms.map(|millis| millis.div_ceil(1_000) as i64).or(now.estimated_restore_seconds);
    now.gaps = parts.plan.gaps.iter().cloned().chain(status::restorable::gaps(seen, life, shards, &now)).collect();
    let latest = now.latest.as_ref()?;
    let is_awaited = |earliest: &Time| latest.0 < earliest.0 && add_archive::is_reached_soon(seen, life, earliest);
    (!parts.plan.adding || !now.earliest.as_ref().is_some_and(is_awaited)).then_some(now)
}
