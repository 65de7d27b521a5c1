//! KVBackup: a checkpoint of every shard that holds all writes from before the backup began, and the log up to the last of them.
//!
//! ```text
//! started ─► each leader is ordered a checkpoint, until one covers the start ─► the bucket has the log up to the last of them ─► recorded ─► Complete
//! ```
//!
//! - Which checkpoints belong to it is written down as they come, and stays: later ones replace them only after a gap in the log.
//! - What holds it up is said with its class, and passes: it fails only if the cluster is restored, or its archive is trimmed past it.
//! - Once it has `status.time`, nothing of it changes, and its record is ordered until a node reports it. Passes over the cluster do so, too.

mod digests;

use crate::{
    act,
    context::{Context, within_deadline},
    decide::record_backup,
    decision::Act,
    error::Error,
    life::{self, Life},
    observation::Observation,
    observe, origin,
    reader::Reader,
    seen::Seen,
    status::{self, Change},
    tables,
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{ResourceExt, runtime::controller::Action};
use std::{sync::Arc, time::Duration};
use strata_archive::format::documents::{BackupRefusal, ClusterDocument, Document};
use strata_base::{Epoch, FeatureLevel, ShardId};
use strata_crds::{BackupCheckpoint, ErrorClass, JobPhase, KVBackup, KVBackupStatus, time_of_millis};
use strata_node_api::{ObjectProblem, Order, OrderKind, ShardReport, ShardRole};

/// While one is under way.
const SOON: Duration = Duration::from_secs(2);

const RECORDING: &str = "waiting until the bucket records the backup";

const LACKS_COLD_VALUES: &str = "LacksColdValues";

/// One pass over one KVBackup.
pub async fn reconcile(object: Arc<KVBackup>, context: Arc<Context>) -> Result<Action, Error> {
    within_deadline(&*object, &context, Box::pin(pass(&object.name_any(), &context))).await
}

async fn pass(name: &str, context: &Context) -> Result<Action, Error> {
    let Some(backup) = context.sources.cached().get_living::<KVBackup>(name).await? else {
        return Ok(Action::await_change());
    };
    if backup.status.as_ref().is_some_and(|status| status.phase.is_terminal()) {
        return Ok(Action::await_change());
    }
    let (mut seen, mut decision) = look(context, context.sources.cached(), &backup).await?;
    if decision.status.phase.is_terminal() || backup.status.as_ref().is_none_or(|old| old.incarnation != decision.status.incarnation) {
        (seen, decision) = look(context, context.sources.live(), &backup).await?;
    }
    for act in &decision.orders {
        if let (Some(seen), Act::Order { pod, order, reason }) = (&seen, act) {
            let given = act::give(seen, pod, order, reason).await;
            if let Err(error) = given {
                tracing::warn!(%error, reason, "order failed");
                decision.status = refused(Timestamp::now(), &backup, &error.to_string()).unwrap_or(decision.status);
            }
        }
    }
    act::replace_status(context, &backup, &KVBackup { status: Some(decision.status), ..backup.clone() }).await?;
    Ok(Action::requeue(SOON))
}

async fn look(context: &Context, reader: Reader<'_>, backup: &KVBackup) -> Result<(Option<Seen>, Decision), Error> {
    let seen = Box::pin(observe::observe(context, reader, &backup.spec.cluster_ref.name)).await?;
    let decision = decide(Timestamp::now(), backup, seen.as_ref().map(|seen| &seen.observation));
    Ok((seen, decision))
}

/// What to order, and what to say.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// Checkpoints to make, or the record of the backup.
    pub orders: Vec<Act>,
    /// How far it is.
    pub status: KVBackupStatus,
}

/// What holds a backup up.
enum Held {
    /// It goes on by itself.
    Waits(ErrorClass, String),
    /// It is given up.
    Fails(ErrorClass, String),
    /// Something is under way.
    Works(String),
}

/// What to do about a backup. `seen` is its cluster.
pub fn decide(now: Timestamp, backup: &KVBackup, seen: Option<&Observation>) -> Decision {
    let mut status = backup.status.clone().unwrap_or_default();
    let mut orders = Vec::new();
    let held = match seen {
        None => Err(Held::Waits(
            ErrorClass::ReferenceMissing,
            format!("the KVCluster {} does not exist: create it, or delete this backup", backup.spec.cluster_ref.name),
        )),
        Some(seen) => {
            note_lack(now, backup, seen, &mut status);
            go_on(now, backup, seen, &backup.name_any(), &mut status, &mut orders)
        }
    };
    Decision { orders, status: conclude(now, backup, status, held) }
}

/// The status after an order has failed with this message, if the archive does not take the record. Nodes tell the reason only in words.
pub fn refused(now: Timestamp, backup: &KVBackup, message: &str) -> Option<KVBackupStatus> {
    let refusal = [BackupRefusal::Trimmed, BackupRefusal::Full].into_iter().find(|refusal| message.contains(&refusal.to_string()))?;
    let held = match refusal {
        BackupRefusal::Trimmed => Held::Fails(ErrorClass::TargetTooEarly, refusal.to_string()),
        BackupRefusal::Full => Held::Waits(ErrorClass::ObjectRejected, format!("{refusal}, or raise the feature level if it is below 8")),
    };
    Some(conclude(now, backup, backup.status.clone()?, Err(held)))
}

/// Sets phase, problem and conditions.
fn conclude(now: Timestamp, backup: &KVBackup, mut status: KVBackupStatus, held: Result<u64, Held>) -> KVBackupStatus {
    status.observed_generation = backup.metadata.generation.unwrap_or_default();
    let old = backup.status.clone().unwrap_or_default();
    let lack = status.conditions.iter().find(|condition| condition.type_ == LACKS_COLD_VALUES).cloned();
    let (phase, reason, message) = match held {
        Ok(moment) => {
            status.ended_at = Some(Time(now));
            let but = lack.as_ref().map(|lack| format!(", but {}", lack.message)).unwrap_or_default();
            (JobPhase::Complete, "Complete".to_owned(), format!("contains every write before {}{but}", time_of_millis(moment).0))
        }
        Err(Held::Works(message)) => (JobPhase::Running, "Running".to_owned(), message),
        Err(Held::Waits(class, message)) => {
            status.problem = Some(status::problem(now, old.problem.as_ref(), class, message.clone(), true));
            (JobPhase::Waiting, class.name(), message)
        }
        Err(Held::Fails(class, message)) => {
            status.problem = Some(status::problem(now, old.problem.as_ref(), class, message.clone(), false));
            status.ended_at = Some(Time(now));
            (JobPhase::Failed, class.name(), message)
        }
    };
    if matches!(phase, JobPhase::Running | JobPhase::Complete) {
        status.problem = None;
    }
    status.phase = phase;
    let message = if status.problem.is_none() { digests::with_warning(backup, message) } else { message };
    let change = Change { now, generation: backup.metadata.generation, reason, message };
    status.conditions = [("Complete", JobPhase::Complete), ("Failed", JobPhase::Failed)]
        .map(|(kind, wanted)| status::condition(&old.conditions, &change, kind, phase == wanted))
        .into();
    status.conditions.extend(lack);
    status
}

/// Marks the backup of a clone that has left unreadable values in its source. The mark stays, since a later copy does not change the backup.
fn note_lack(now: Timestamp, backup: &KVBackup, seen: &Observation, status: &mut KVBackupStatus) {
    let Some(cluster) = &seen.cluster.status else { return };
    let is_stalled = cluster.depends_on_source.is_some() && crate::decide::unfinished_copy(cluster).is_none();
    let is_under_way = status.started_at.is_some() && status.time.is_none();
    if is_stalled && is_under_way && status.conditions.iter().all(|condition| condition.type_ != LACKS_COLD_VALUES) {
        let message = "it has no copy of cold values that the cluster could not read: make another backup once the cluster is independent";
        let change = Change { now, generation: backup.metadata.generation, reason: "NeedsSource".to_owned(), message: message.to_owned() };
        status.conditions.push(status::condition(&[], &change, LACKS_COLD_VALUES, true));
    }
}

/// The moment that is kept, once everything is there.
fn go_on(
    now: Timestamp,
    backup: &KVBackup,
    seen: &Observation,
    name: &str,
    status: &mut KVBackupStatus,
    orders: &mut Vec<Act>,
) -> Result<u64, Held> {
    let Some(store) = seen.cluster.archive_store_name() else {
        let message = "the cluster has no spec.archive, which a backup needs: add it, and create another KVBackup";
        return Err(Held::Fails(ErrorClass::ReferenceMissing, message.to_owned()));
    };
    let of_cluster = seen.cluster.status.clone().unwrap_or_default();
    if of_cluster.adding_archive.is_some() || seen.cluster.is_leaving_archive() {
        return Err(Held::Works("waiting until the archive that was added to the cluster is complete".to_owned()));
    }
    let state = seen.state().filter(|state| state.epoch_holder == seen.identity);
    let document = state.and_then(|state| ClusterDocument::decode(state.plan.document.as_ref()?.as_bytes()).ok());
    let (Some(state), Some(document)) = (state, document) else {
        return Err(Held::Works("the cluster has not started".to_owned()));
    };
    let life = Life { cluster: document.cluster.clone(), incarnation: document.incarnation };
    if let Some(dependency) = crate::decide::unfinished_copy(&of_cluster).filter(|_| may_need_another_path(seen, &life, &document)) {
        // The source would not keep what this backup needs of it.
        return Err(Held::Works(format!("waiting until the cluster is independent of its source: {}", dependency.reason)));
    }
    let incarnation = document.incarnation.to_string();
    if status.incarnation.as_ref().is_some_and(|begun| *begun != incarnation) {
        let message =
            format!("the cluster was restored, to incarnation {incarnation}, before every shard had a checkpoint: create another KVBackup");
        return Err(Held::Fails(ErrorClass::NothingToRestore, message));
    }
    if crate::decide::is_backup_abandoned(status, document.archive_epoch()) {
        let message = "the archive was abandoned before this backup was complete: create another KVBackup";
        return Err(Held::Fails(ErrorClass::NothingToRestore, message.to_owned()));
    }
    status.incarnation = Some(incarnation);
    if let Some(moment) = origin::backup_moment(status) {
        if is_recorded(seen, &life, name, moment) {
            return Ok(moment);
        }
        orders.extend(record_backup(seen, name.to_owned(), status));
        return Err(uploading(seen, &life, RECORDING));
    }
    status.object_store = Some(store.clone());
    status.path = Some(origin::path(&seen.cluster));
    let Some(started) = status.started_at.clone() else {
        // The moment is persisted before the first order, so that every pass orders the same.
        status.started_at = Some(Time(now));
        return Err(Held::Works("started".to_owned()));
    };
    let started = u64::try_from(started.0.as_millisecond()).unwrap_or_default();
    if !life::ours(seen, &life).flat_map(|(_, report)| &report.shards).any(|held| held.role == ShardRole::Leader && tables::is_first(held))
    {
        // Others may not have heard of the newest table.
        return Err(Held::Works("waiting for a leader of the first shard".to_owned()));
    }
    if let Some(split) = tables::catalog(seen).ordered_split() {
        return Err(Held::Works(format!("waiting for the split of shard {}", split.parent)));
    }
    let shards = Vec::from_iter(tables::serving_shards(seen, &document));
    // A table that was replaced meanwhile is backed up as its successor.
    status.checkpoints.retain(|kept| shards.iter().any(|shard| shard.to_string() == kept.shard));
    let trouble = checkpoints(seen, &life, Epoch(state.epoch), &shards, started, status, orders);
    let count = status.checkpoints.len();
    status.shards = Some(format!("{count}/{}", shards.len()));
    status.bytes_total = status.checkpoints.iter().map(|kept| kept.bytes).sum();
    if count < shards.len() {
        return Err(trouble.map_or_else(|| Held::Works(format!("{count} of {} shards have a checkpoint", shards.len())), waits));
    }
    if digests::collect(now, backup, seen, &shards, status, orders) {
        return Err(Held::Works(format!("{} of {count} shards have a digest", status.digests.len())));
    }
    // Kubernetes stores `status.time` in whole seconds, so a digest's time is rounded up.
    let digested = status.digests.iter().map(|digest| digest.time_millis + (-digest.time_millis).rem_euclid(1_000));
    let last_write = status.checkpoints.iter().map(|kept| kept.last_write_millis).chain(digested).max().unwrap_or_default();
    let moment = started.max(u64::try_from(last_write).unwrap_or_default());
    let latest = of_cluster.recovery.and_then(|recovery| recovery.latest);
    if latest.is_some_and(|latest| latest.0 >= time_of_millis(moment).0) && note_ends(seen, &life, moment, status) {
        // The moment is persisted before its record is ordered.
        status.time = Some(time_of_millis(moment));
        return Err(Held::Works(RECORDING.to_owned()));
    }
    Err(uploading(seen, &life, "the log up to the last checkpoint is being uploaded"))
}

/// Notes the end of each shard, if the feature level records them. Returns false, and notes none, while a leader cannot tell.
fn note_ends(seen: &Observation, life: &Life, moment: u64, status: &mut KVBackupStatus) -> bool {
    if tables::catalog(seen).feature_level < FeatureLevel::BACKUP_ENDS {
        return true;
    }
    let with_end = |kept: &BackupCheckpoint| {
        let shard: ShardId = kept.shard.parse().ok()?;
        let replicas = life::ours(seen, life).flat_map(|(_, report)| &report.shards).filter(|held| held.shard == shard);
        let (fork_epoch, index) = replicas.filter_map(|held| held.backup_end(moment)).max()?;
        Some(BackupCheckpoint { end_fork_epoch: i64::try_from(fork_epoch).ok(), end_index: i64::try_from(index).ok(), ..kept.clone() })
    };
    let Some(checkpoints) = status.checkpoints.iter().map(with_end).collect::<Option<Vec<_>>>() else { return false };
    status.checkpoints = checkpoints;
    true
}

/// Whether a cluster that still depends on its source may need an ancestor below another path. The document names only the parent, which
/// may itself be a clone: the leader of each shard knows whether it has inherited anything from there.
fn may_need_another_path(seen: &Observation, life: &Life, document: &ClusterDocument) -> bool {
    let is_independent = |shard: ShardId| {
        let mut replicas = life::ours(seen, life).flat_map(|(_, report)| &report.shards);
        replicas.any(|held| held.shard == shard && held.role == ShardRole::Leader && held.needs_source.is_none())
    };
    let shards = Vec::from_iter(tables::serving_shards(seen, document));
    document.parent.as_ref().is_some_and(|parent| parent.path.path() != origin::path(&seen.cluster))
        || !shards.into_iter().all(is_independent)
}

fn is_recorded(seen: &Observation, life: &Life, name: &str, moment: u64) -> bool {
    let mut records = life::ours(seen, life).filter_map(|(_, report)| report.archive.as_ref()).flat_map(|archive| &archive.backups);
    records.any(|record| record.time_millis == moment && record.name == name)
}

/// What is under way, or why the bucket does not take it.
fn uploading(seen: &Observation, life: &Life, what: &str) -> Held {
    let failing = life::ours(seen, life).find_map(|(_, report)| report.archive.as_ref()?.problem.clone());
    failing.map_or_else(|| Held::Works(what.to_owned()), waits)
}

fn waits(problem: ObjectProblem) -> Held {
    Held::Waits(ErrorClass::named(&problem.class).unwrap_or(ErrorClass::Internal), problem.message)
}

/// Notes the checkpoints that cover the start, and orders those that are missing. What keeps one of them from going on, if anything does.
fn checkpoints(
    seen: &Observation,
    life: &Life,
    epoch: Epoch,
    shards: &[ShardId],
    started: u64,
    status: &mut KVBackupStatus,
    orders: &mut Vec<Act>,
) -> Option<ObjectProblem> {
    let mut trouble = None;
    for shard in shards {
        let replicas: Vec<_> = life::ours(seen, life)
            .flat_map(|(pod, report)| report.shards.iter().filter(|held| held.shard == *shard).map(move |held| (pod, report, held)))
            .collect();
        if let Some(kept) = status.checkpoints.iter_mut().find(|kept| kept.shard == shard.to_string()) {
            // Where log was dropped, only the checkpoint that covers the gap leads to the moment of the backup.
            let torn = replicas.iter().filter(|(_, _, held)| held.archive.as_ref().is_some_and(|archive| !archive.gaps.is_empty()));
            if let Some(later) = torn.filter_map(|(_, _, held)| covering(held, started)).find(|later| later.number > kept.number) {
                *kept = later;
            }
            continue;
        }
        if let Some(kept) = replicas.iter().find_map(|(_, _, held)| covering(held, started)) {
            status.checkpoints.push(kept);
            continue;
        }
        let leader = replicas.iter().filter(|(_, _, held)| held.role == ShardRole::Leader).max_by_key(|(_, _, held)| held.term);
        let Some((pod, report, held)) = leader else { continue };
        let own = held.checkpointing.as_ref().and_then(|under_way| under_way.problem.clone());
        trouble = trouble.or(own).or_else(|| report.archive.as_ref()?.problem.clone());
        let kind = OrderKind::Checkpoint { shard: *shard, not_before_millis: started };
        let order = Order { epoch, cluster: life.cluster.clone(), incarnation: life.incarnation, store: report.store, order: kind };
        orders.push(Act::Order {
            pod: (*pod).clone(),
            order: Box::new(order),
            reason: format!("checkpoint shard {shard}: needed by a backup"),
        });
    }
    status.checkpoints.sort_by(|one, other| one.shard.cmp(&other.shard));
    trouble
}

fn covering(held: &ShardReport, started: u64) -> Option<BackupCheckpoint> {
    let checkpoint = held.checkpoint.as_ref().filter(|checkpoint| checkpoint.covers_millis >= started)?;
    let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    Some(BackupCheckpoint {
        shard: held.shard.to_string(),
        number: number(checkpoint.number),
        bytes: number(checkpoint.bytes),
        last_write_millis: number(checkpoint.at.hlc.millis()),
        ..BackupCheckpoint::default()
    })
}
