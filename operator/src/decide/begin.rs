//! How a cluster begins, and what is persisted before the first order.

use super::{add_archive, epoch::hold_epoch, repair::unfinished, restore_plan, status};
use crate::{
    bucket::{Inquiry, PlannedRestore, Question},
    decision::{Act, Decision},
    life::Life,
    limits::{OUTLINED_STATE_BYTES_MAX, SILENT_SECONDS_MAX},
    names::fingerprint,
    observation::Observation,
    origin::{self, Chosen},
    places::places,
    state::{OperatorState, PersistedPlan},
    tables, view,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use strata_archive::format::documents::{Document, ParentReference, TableDocument};
use strata_base::{FeatureLevel, Hlc, IncarnationId, SlotRange, StoreId};
use strata_crds::{AddingArchive, ClusterPhase, ErrorClass, KVClusterStatus, KVObjectStoreSpec, Slots};
use strata_founding::{Beginning, STANDALONE, first_document, gaps};
use strata_node_api::{NodeState, Report, ShardReport};
use strata_planner::{
    PlannedShard, Policy,
    bootstrap::{self, Bootstrap, BootstrapRefusal, BootstrapView, BootstrapWait, BucketFact},
    place,
};

const ALL_LOST: &str = "the volumes of this cluster are lost, and there is no archive to restore: delete the KVCluster and apply it again \
                        to start with an empty cluster";

/// Whether there is nothing left of the life that the state is about: the cluster begins again, or what the nodes hold is adopted.
pub(super) fn is_over(seen: &Observation, state: &OperatorState) -> bool {
    is_all_new(seen, &state.plan) || is_superseded(seen, state)
}

/// Whether every node belongs to another life of the same cluster: the state is an old one, which somebody brought back.
fn is_superseded(seen: &Observation, state: &OperatorState) -> bool {
    let is_other = |report: &Report| match &report.state {
        NodeState::Member { cluster, incarnation } => *cluster == state.cluster && *incarnation != state.incarnation,
        NodeState::Empty => false,
    };
    places(seen).iter().all(|place| seen.reports.get(&place.pod).is_some_and(is_other))
}

/// Whether clients were served before the state was deleted. What is said of them stays until the state is written anew.
fn has_served(seen: &Observation) -> bool {
    let served =
        |status: &KVClusterStatus| status.incarnation.is_some() && matches!(status.phase, ClusterPhase::Running | ClusterPhase::Refused);
    seen.state().is_none() && seen.cluster.status.as_ref().is_some_and(served)
}

/// Whether a new cluster without an archive has lost volumes that nobody saw unused. Its shards serve before the status says so.
fn may_have_served(seen: &Observation) -> bool {
    let is_replaced = |(pod, report): (&String, &Report)| {
        seen.last_member(pod).and_then(|member| member.store.as_ref()?.parse::<StoreId>().ok()).is_some_and(|last| last != report.store)
    };
    let is_founding = seen.cluster.spec.archive.is_none() && seen.starting_phase() == Some(ClusterPhase::Creating);
    is_founding && (seen.state().is_some() || seen.reports.iter().any(is_replaced)) && !unfinished::is_given_up(seen)
}

/// Whether every disk that the plan named is gone, and every node waits with a new one; volumes that were adopted had joined, so an empty one is
/// none of them. There is nothing left on the nodes to go on with:
/// the cluster begins again, from its bucket. Without an archive that would be to forget in silence, so it must not have run, nor [`may_have_served`] hold.
fn is_all_new(seen: &Observation, plan: &PersistedPlan) -> bool {
    let is_new = |pod: &String| {
        let report = seen.reports.get(pod).filter(|report| report.state == NodeState::Empty);
        report.is_some_and(|report| {
            let store = report.store.to_string();
            !plan.members.iter().any(|members| members.contains(&store))
        })
    };
    let is_pending = add_archive::phase(seen) == Some(AddingArchive::Pending);
    let never_ran = seen.starting_phase().is_some() && !plan.members.is_empty();
    (seen.cluster.spec.archive.is_some() || never_ran) && !is_pending && places(seen).iter().all(|place| is_new(&place.pod))
}

/// What to ask a bucket: only when the nodes leave a choice.
pub(super) fn question(seen: &Observation) -> Option<Question> {
    let unread = BucketFact::Reading;
    match bootstrap::decide(&view::bootstrap_view(seen, unread)) {
        Bootstrap::Wait(BootstrapWait::Reading) | Bootstrap::Refuse(BootstrapRefusal::Ambiguous { .. }) => {
            origin::next_question(seen, &BTreeSet::new())
        }
        _ => None,
    }
}

/// The state names an incarnation, and the status does not yet. If the operator died between those two writes, the phase is still that of before.
pub(super) fn confirm(seen: &Observation, state: &OperatorState, decision: &mut Decision) {
    if !state.plan.members.is_empty() && seen.reports.values().all(|report| report.state == NodeState::Empty) {
        let is_planned = |store: String| state.plan.members.iter().any(|members| members.contains(&store));
        let is_running = decision.status.phase == ClusterPhase::Running;
        if !is_running || seen.reports.values().any(|report| is_planned(report.store.to_string())) {
            decision.status.phase = if state.plan.parent.is_some() { ClusterPhase::Restoring } else { ClusterPhase::Creating };
            decision.status.recovery = None;
        }
    }
    decision.look_again = Duration::ZERO;
}

/// There is no state: the cluster is new, or its state was lost.
pub(super) fn without_state(seen: &Observation, decision: &mut Decision) {
    if let Some(life) = restore_plan::interrupted(seen) {
        match restore_plan::rebuild(seen, &life) {
            Ok(Some(plan)) => {
                decision.status.phase = ClusterPhase::Restoring;
                return persist(seen, decision, life.cluster, life.incarnation, plan);
            }
            Ok(None) => {}
            Err(waiting) => {
                decision.status.waiting.push(waiting.to_owned());
                return unfinished::keep_confirmed(seen, decision);
            }
        }
    }
    if !unfinished::abandon(seen, decision) && !resume_founding(seen, decision) {
        begin(seen, decision);
    }
}

/// A silent pod may have the volume of a later incarnation, unless the status names the very one of which the others have a quorum.
fn choose(seen: &Observation, bucket: BucketFact) -> Bootstrap {
    let view = view::bootstrap_view(seen, bucket);
    let without_silent = bootstrap::decide(&BootstrapView { named_lost: view.pods.keys().cloned().collect(), ..view.clone() });
    let known = Life::last_known(seen).map(|Life { cluster, incarnation }| Bootstrap::Adopt { cluster, incarnation });
    known.filter(|known| *known == without_silent).unwrap_or_else(|| bootstrap::decide(&view))
}

/// No incarnation yet: how the cluster begins.
pub(super) fn begin(seen: &Observation, decision: &mut Decision) {
    let status = &mut decision.status;
    let (bucket, trouble) = origin::bucket(seen, &BTreeSet::new());
    match choose(seen, bucket) {
        Bootstrap::Wait(wait) => {
            // Only the phase remembers that the last incarnation never ran.
            if !has_served(seen) && seen.starting_phase().is_none() {
                status.phase = ClusterPhase::Pending;
            }
            match (&wait, trouble) {
                (BootstrapWait::Reading, _) => status.waiting.push(wait.to_string()),
                (BootstrapWait::Bucket { .. }, Some((class, message))) => {
                    status::problem(seen, status, class, format!("{wait}: {message}"), true);
                }
                (BootstrapWait::Bucket { class }, None) => {
                    let class = ErrorClass::named(class).unwrap_or(ErrorClass::Internal);
                    status::problem(seen, status, class, wait.to_string(), true);
                }
                // Pods that Kubernetes has not started yet are on their way; those that run and say nothing are a problem.
                (BootstrapWait::Silent { pods }, _) => match not_started(seen, pods).or_else(|| just_started(seen, pods)) {
                    Some(pods) => status.waiting.push(pods),
                    None => {
                        let failed =
                            pods.iter().find_map(|pod| Some(format!("{pod} failed: {}; ", seen.pods.get(pod)?.last_error.as_ref()?)));
                        status::problem(seen, status, ErrorClass::NodesSilent, format!("{}{wait}", failed.unwrap_or_default()), true);
                    }
                },
            }
        }
        Bootstrap::Refuse(refusal) => refuse(seen, status, &refusal),
        Bootstrap::Restore { .. } => match origin::chosen(seen, &BTreeSet::new()) {
            Some(chosen) => restore(seen, decision, &chosen),
            None => status.waiting.push("the bucket is being read".to_owned()),
        },
        Bootstrap::Adopt { cluster, incarnation } => {
            // What the first document says is read from the bucket later: the volumes do not wait for it.
            if !has_served(seen) {
                status.phase = ClusterPhase::Creating;
            }
            persist(seen, decision, cluster, incarnation, PersistedPlan::default());
        }
        Bootstrap::Initialise if seen.cluster.is_leaving_archive() => {
            let message = "the volumes were lost before the new archive began: to restore the old one, note status.archive.location, \
                           delete the KVCluster, and apply it with that store and path";
            status::problem(seen, status, ErrorClass::NothingToRestore, message.to_owned(), false);
        }
        Bootstrap::Initialise if has_served(seen) || status.adding_archive.is_some_and(|phase| phase != AddingArchive::Possible) => {
            status.phase = ClusterPhase::Refused;
            status::problem(seen, status, ErrorClass::NothingToRestore, ALL_LOST.to_owned(), false);
        }
        Bootstrap::Initialise if may_have_served(seen) => {
            // The plan remembers the lost stores. Without one, the phase must.
            if seen.state().is_none() {
                status.phase = ClusterPhase::Refused;
            }
            status::problem(seen, status, ErrorClass::NothingToRestore, ALL_LOST.to_owned(), false);
        }
        // The phase stays, since it remembers that there was data.
        Bootstrap::Initialise if seen.starting_phase() == Some(ClusterPhase::Restoring) => {
            let message = "the archive that was being restored is gone: bring it back, or recreate the KVCluster to start empty";
            status::problem(seen, status, ErrorClass::NothingToRestore, message.to_owned(), true);
        }
        Bootstrap::Initialise => initialise(seen, decision),
    }
    super::archive::location::tell_ignored_after_loss(seen, &mut decision.status);
}

/// Those of the pods that Kubernetes has not started yet, with what it says of them.
pub(super) fn not_started<'a>(seen: &Observation, pods: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let reason = |pod: &String| match seen.pods.get(pod) {
        None => Some(format!("{pod} does not exist yet")),
        Some(fact) if fact.lacks_volume => Some(format!("{pod} was scheduled before its volume was bound, and is recreated")),
        Some(fact) if !fact.is_crashed => fact.waits.as_ref().map(|reason| format!("{pod} waits ({reason})")),
        Some(_) => None,
    };
    let reasons: Vec<String> = pods.into_iter().filter_map(reason).collect();
    (!reasons.is_empty()).then(|| format!("waiting for pods to start: {}", reasons.join(", ")))
}

/// That all these nodes were started a moment ago, if so: their volumes are not to be given up for that.
fn just_started(seen: &Observation, pods: &[String]) -> Option<String> {
    let is_young = |pod: &String| {
        let started = seen.pods.get(pod).and_then(|fact| fact.started);
        started.is_some_and(|started| seen.now.duration_since(started).as_secs().abs() <= SILENT_SECONDS_MAX)
    };
    pods.iter().all(is_young).then(|| format!("waiting for the first report of {}", pods.join(", ")))
}

fn refuse(seen: &Observation, status: &mut KVClusterStatus, refusal: &BootstrapRefusal) {
    status.phase = ClusterPhase::Refused;
    let class = ErrorClass::named(refusal.class()).unwrap_or(ErrorClass::Internal);
    status::problem(seen, status, class, refusal.to_string(), false);
}

/// A new life: of one object at one moment, never used before, and decided once, since it is persisted before anything follows from it.
fn new_incarnation(seen: &Observation) -> IncarnationId {
    let uid = seen.cluster.metadata.uid.clone().unwrap_or_default();
    let seed = fingerprint(&format!("{uid}/{}/{}", seen.highest_epoch(), seen.now));
    seed.parse().unwrap_or(IncarnationId(1))
}

/// What is wanted of the shards of a table.
pub(super) fn policy_of(seen: &Observation, table: &str) -> Policy {
    let policy = view::policy(&seen.cluster);
    Policy { replication_factor: tables::replication_factor(seen, table).unwrap_or(policy.replication_factor), ..policy }
}

/// The first replicas of the shards of a table; a problem is said where there is no place for them.
fn placed(
    seen: &Observation,
    decision: &mut Decision,
    incarnation: IncarnationId,
    table: &TableDocument,
    slots: Vec<SlotRange>,
) -> Option<Vec<PlannedShard>> {
    // Whoever is to leave again holds nothing from the beginning.
    let staying = places(seen).into_iter().filter(|place| !place.is_leaving());
    let zones: BTreeMap<String, String> = staying.map(|place| (place.pod, place.zone)).collect();
    let stores = seen.reports.iter().filter_map(|(pod, report)| Some((report.store, view::location(seen, pod, zones.get(pod)?.clone()))));
    let stores = stores.collect();
    match place(incarnation, table.table, slots, &stores, &policy_of(seen, &table.name)) {
        Ok(planned) => Some(planned),
        Err(error) => {
            status::problem(seen, &mut decision.status, ErrorClass::NodesSilent, error.to_string(), true);
            None
        }
    }
}

/// Refuses to begin until the pods have other settings.
fn refuse_pods(seen: &Observation, decision: &mut Decision, class: ErrorClass, message: String) {
    decision.status.phase = ClusterPhase::Refused;
    restart_outdated(seen, decision);
    status::problem(seen, &mut decision.status, class, message, false);
}

/// There is no rollout before the cluster has begun, and these pods hold no data.
fn restart_outdated(seen: &Observation, decision: &mut Decision) {
    let outdated = seen.pods.iter().filter(|(_, fact)| fact.is_outdated);
    decision.acts.extend(outdated.map(|(pod, _)| Act::Restart { pod: pod.clone() }));
}

/// Whether all nodes know the declared roles. An older one would serve a standby as a table that takes writes.
fn are_nodes_able(seen: &Observation, decision: &mut Decision) -> bool {
    let is_old = seen.reports.values().any(|report| report.newest_level < FeatureLevel::CHANGE_STREAMS);
    let are_able = !is_old || !seen.cluster.spec.streams().any(|stream| stream.changes == Some(true));
    if !are_able {
        let message = "changes needs feature level 6, which the nodes do not support: raise spec.version".to_owned();
        refuse_pods(seen, decision, ErrorClass::WrongVersion, message);
    }
    are_able
}

/// Whether the nodes have credentials for the store that is restored from.
fn can_nodes_read(seen: &Observation, decision: &mut Decision, Chosen { source, .. }: &Chosen) -> bool {
    let endpoint = |store: Option<&KVObjectStoreSpec>| store.map(|store| crate::bucket::place(store).store);
    let (name, second) = (&source.question.store, seen.source_store().and_then(|store| store.spec.as_ref()));
    if ![seen.archive_store(), second].map(endpoint).contains(&endpoint(seen.stores.get(name).and_then(|store| store.spec.as_ref()))) {
        let message =
            format!("the archive to restore is at another endpoint than spec.archive: set spec.bootstrap.sourceStoreRef.name to {name}");
        refuse_pods(seen, decision, ErrorClass::ReferenceMissing, message);
        return false;
    }
    let is_early = second.is_some() && add_archive::is_rolling_out(seen);
    if is_early {
        restart_outdated(seen, decision);
        decision.status.waiting.push("waiting for all pods to have spec.bootstrap.sourceStoreRef".to_owned());
    }
    !is_early
}

fn initialise(seen: &Observation, decision: &mut Decision) {
    if !are_nodes_able(seen, decision) {
        return;
    }
    let incarnation = new_incarnation(seen);
    if let Some(planned) = first_shards(seen, decision, incarnation) {
        let life = Life { cluster: seen.cluster.metadata.uid.clone().unwrap_or_default(), incarnation };
        let plan = founding_plan(seen, &life, &planned);
        found_cluster(seen, decision, life, plan);
    }
}

/// The founding that lost its state, or its KVCluster, while replicas were being created.
fn interrupted_founding(seen: &Observation) -> Option<Life> {
    let Some(life) = Life::last_known(seen) else {
        // No status says that the missing shards never existed, so the others must be as new.
        let is_blank = |report: &Report| report.restore.is_none() && report.shards.iter().all(|held| held.hlc == Hlc::ZERO);
        return unfinished::orphaned_creation(seen).filter(|_| seen.reports.values().all(is_blank));
    };
    let is_own = Some(&life.cluster) == seen.cluster.metadata.uid.as_ref();
    let is_creating = is_own && seen.starting_phase() == Some(ClusterPhase::Creating) && unfinished::are_all_intact(seen, &life);
    (is_creating && !matches!(choose(seen, BucketFact::Reading), Bootstrap::Adopt { .. })).then_some(life)
}

/// Plans such a founding again: the same stores give the same plan. Returns whether it did.
fn resume_founding(seen: &Observation, decision: &mut Decision) -> bool {
    let has_run = seen.reports.values().filter_map(|report| report.tables.as_ref()).any(|tables| tables.catalog.version > 0);
    let Some(life) = interrupted_founding(seen).filter(|_| !has_run) else { return false };
    let Some(planned) = first_shards(seen, decision, life.incarnation) else { return false };
    let is_planned = |held: &ShardReport| {
        let members: BTreeSet<_> = held.members.iter().map(|member| (member.peer, member.store)).collect();
        let same = planned.iter().find(|shard| (shard.shard, shard.slots) == (held.shard, held.slots));
        held.needs_source.is_none() && same.is_some_and(|shard| members == shard.members.iter().copied().collect::<BTreeSet<_>>())
    };
    let mut created = seen.reports.values().flat_map(|report| &report.shards).filter(|held| !held.members.is_empty());
    let mut is_same_plan = created.all(is_planned);
    let mut plan = founding_plan(seen, &life, &planned);
    // The deleted KVCluster may have claimed the path, and published its plan.
    if let Some(Inquiry::Found(found)) = origin::document_question(seen, life.incarnation).and_then(|question| seen.answers.get(&question))
    {
        let owner = found.owner.as_ref().filter(|owner| owner.incarnation == life.incarnation);
        plan.continues |= owner.is_some();
        plan.gone = owner.and_then(|owner| origin::gone(seen, owner));
        is_same_plan &= found.document.is_none() || found.document == plan.document;
    }
    if is_same_plan {
        found_cluster(seen, decision, life, plan);
    }
    is_same_plan
}

fn first_shards(seen: &Observation, decision: &mut Decision, incarnation: IncarnationId) -> Option<Vec<PlannedShard>> {
    let shards = seen.cluster.spec.shards.clamp(1, i32::from(strata_base::SLOT_COUNT)) as u16;
    let slots = SlotRange::of_table(shards, seen.cluster.spec.slots == Slots::One);
    placed(seen, decision, incarnation, &TableDocument::default(), slots)
}

fn founding_plan(seen: &Observation, life: &Life, planned: &[PlannedShard]) -> PersistedPlan {
    let mut plan = view::to_persisted(planned);
    plan.feature_level = super::versions::first_level(seen);
    if seen.cluster.spec.archive.is_some() {
        plan.document = Some(document(seen, &life.cluster, life.incarnation, None, planned));
        plan.continues = origin::has_unused_claim(seen);
    }
    plan
}

fn found_cluster(seen: &Observation, decision: &mut Decision, life: Life, plan: PersistedPlan) {
    decision.status.phase = ClusterPhase::Creating;
    persist(seen, decision, life.cluster, life.incarnation, plan);
}

fn restore(seen: &Observation, decision: &mut Decision, chosen: &Chosen) {
    let Chosen { source, finding, plan: found } = chosen;
    if let Some(newest) = seen.reports.values().map(|report| report.newest_level).min().filter(|newest| *newest < found.feature_level) {
        let message =
            format!("the archive is at feature level {}, and the nodes support up to {newest}: raise spec.version", found.feature_level);
        return refuse_pods(seen, decision, ErrorClass::WrongVersion, message);
    }
    if !are_nodes_able(seen, decision) || !can_nodes_read(seen, decision, chosen) {
        return;
    }
    let incarnation = new_incarnation(seen);
    let mut planned = Vec::new();
    for table in &found.tables {
        let slots = match found.slots_of(table.table) {
            Ok(slots) => slots,
            Err(message) => {
                decision.status.phase = ClusterPhase::Refused;
                return status::problem(seen, &mut decision.status, ErrorClass::WrongVersion, message, false);
            }
        };
        let Some(shards) = placed(seen, decision, incarnation, table, slots) else { return };
        planned.extend(shards);
    }
    let owner = finding.owner.as_ref().filter(|_| source.is_own);
    // Below another path it is another cluster; below its own it stays the one it was, unless that was a standalone node: nodes of a cluster refuse
    // volumes with that name.
    let uid = seen.cluster.metadata.uid.clone().unwrap_or_default();
    let cluster = owner.filter(|owner| owner.cluster != STANDALONE).map_or(uid, |owner| owner.cluster.clone());
    let mut plan = view::to_persisted(&planned);
    plan.parent = Some(found.parent.incarnation.to_string());
    let own_bucket = seen.archive_store().map(crate::bucket::place).unwrap_or_default();
    let parent = found.parent.clone().named_in(&own_bucket);
    plan.document = Some(document(seen, &cluster, incarnation, Some((parent, found)), &planned));
    plan.continues = source.is_own || origin::has_unused_claim(seen);
    plan.gone = owner.and_then(|owner| origin::gone(seen, owner));
    plan.retire = if source.is_own { found.others.iter().map(ToString::to_string).collect() } else { Vec::new() };
    plan.restore = source.restore.clone();
    plan.gaps = gaps(&found.shards);
    plan.torn = origin::torn(found);
    let taken = plan.document.iter().chain(&plan.members).chain(&plan.gaps).map(String::len).sum::<usize>();
    plan.outline = Some(found.outline.clone()).filter(|outline| taken + outline.len() <= OUTLINED_STATE_BYTES_MAX);
    decision.status.phase = ClusterPhase::Restoring;
    persist(seen, decision, cluster, incarnation, plan);
}

/// The text of `cluster/0.json`.
fn document(
    seen: &Observation,
    cluster: &str,
    incarnation: IncarnationId,
    restored: Option<(ParentReference, &PlannedRestore)>,
    planned: &[PlannedShard],
) -> String {
    let beginning = restored.map_or(Beginning::Empty, |(parent, plan)| Beginning::Restored { parent, plan: Box::new(plan.clone()) });
    let mut document = first_document(cluster, incarnation, seen.cluster.spec.replication_factor, &beginning, planned);
    super::roles::describe(seen, &mut document);
    // Older builds cannot read the row of a segment that lies in another store.
    if seen.source_store().is_some() {
        document.raise_level(FeatureLevel::CHANGE_STREAMS);
    }
    String::from_utf8_lossy(&document.encode()).into_owned()
}

fn persist(seen: &Observation, decision: &mut Decision, cluster: String, incarnation: IncarnationId, plan: PersistedPlan) {
    let status = &mut decision.status;
    status.cluster_id = Some(cluster.clone());
    status.incarnation = Some(incarnation.to_string());
    status.restored_by.clone_from(&plan.restore);
    status.torn.clone_from(&plan.torn);
    status.recovery = None;
    (status.splits, status.quorum_lost, status.recovered) = Default::default();
    status.adding_archive = status.adding_archive.filter(|_| plan.document.is_none());
    let kv_cluster_uid = seen.cluster.metadata.uid.clone().unwrap_or_default();
    hold_epoch(seen, OperatorState { kv_cluster_uid, cluster, incarnation, plan, ..OperatorState::default() }, decision);
}
