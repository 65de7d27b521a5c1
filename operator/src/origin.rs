//! What a cluster may begin from, and what to ask of buckets for it. Pure.
//!
//! ```text
//! spec.bootstrap.restoreRef     sources, the first that holds a cluster counts
//!   none                        the cluster's own path
//!   of another path             its own path, since what it wrote since then is newer; then the KVRestore's
//!   of its own path             the KVRestore's, until that is Complete; then its own path
//! ```
//!
//! A bucket is asked only when a decision needs it: before there is an incarnation, for the first document of one that was adopted, and when
//! a claim of the path was refused.

use crate::{
    bucket::{Ask, Finding, Inquiry, Moment, PlannedRestore, Question},
    names::Names,
    observation::{Observation, RestoreFact},
};
use kube::ResourceExt;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{format::documents::Owner, read::lineage::LineageError, restore::PlanError};
use strata_base::{IncarnationId, ShardId};
use strata_crds::{
    BeyondEnd, ClusterPhase, ErrorClass, JobPhase, KVBackup, KVBackupStatus, KVCluster, KVRestore, RestoreMode, TargetKind, TornInterval,
};
use strata_planner::bootstrap::BucketFact;

/// A class and a sentence.
pub type Trouble = (ErrorClass, String);

/// Where a cluster may begin from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// What to ask.
    pub question: Question,
    /// Whether it is the cluster's own path.
    pub is_own: bool,
    /// The KVRestore that names it.
    pub restore: Option<String>,
    /// What happens when the bucket does not reach the moment.
    pub beyond_end: BeyondEnd,
}

/// What a cluster begins from.
#[derive(Clone, Debug, PartialEq)]
pub struct Chosen {
    /// Where.
    pub source: Source,
    /// All that the bucket said.
    pub finding: Arc<Finding>,
    /// What the restore takes.
    pub plan: PlannedRestore,
}

/// The folder of a cluster in its bucket.
pub fn path(cluster: &KVCluster) -> String {
    cluster.archive_location().map_or_else(|| declared_path(cluster), |location| location.path.clone())
}

/// The folder that the spec names, which may be waiting for `spec.archive.abandon`.
pub(crate) fn declared_path(cluster: &KVCluster) -> String {
    let names = Names::of(cluster);
    let declared = cluster.spec.archive.as_ref().and_then(|archive| archive.path.clone());
    declared.unwrap_or_else(|| format!("{}/{}", names.namespace, names.cluster))
}

/// The question for the first document of an incarnation below the cluster's own path; none without an archive.
pub fn document_question(seen: &Observation, incarnation: IncarnationId) -> Option<Question> {
    let store = seen.cluster.archive_store_name()?.clone();
    Some(Question { store, path: path(&seen.cluster), ask: Ask::Document { incarnation } })
}

/// Everything a cluster may begin from, in the order it counts. Here and below, `kept` are the shards of its own path that need no restore.
pub fn sources(seen: &Observation, kept: &BTreeSet<ShardId>) -> Result<Vec<Source>, Trouble> {
    let Some(store) = seen.cluster.archive_store_name() else {
        return match &seen.restore {
            None => Ok(Vec::new()),
            // What nodes fetch, they fetch with the credentials of their archive.
            Some(_) => Err((ErrorClass::ReferenceMissing, "spec.bootstrap.restoreRef needs a spec.archive: declare one".to_owned())),
        };
    };
    let moment = if kept.is_empty() { Moment::Latest } else { Moment::LatestExcept(kept.clone()) };
    let own = Source {
        question: Question { store: store.clone(), path: path(&seen.cluster), ask: Ask::Plan { moment, incarnation: None } },
        is_own: true,
        restore: None,
        beyond_end: BeyondEnd::Fail,
    };
    let Some(fact) = &seen.restore else { return Ok(vec![own]) };
    match asked(seen, fact)? {
        None => Ok(vec![own]),
        Some(asked) if asked.is_own => Ok(vec![asked]),
        Some(asked) => Ok(vec![own, asked]),
    }
}

/// The source that a KVRestore names; none where it has been obeyed.
fn asked(seen: &Observation, fact: &RestoreFact) -> Result<Option<Source>, Trouble> {
    if let Some(restore) = &fact.found {
        if let Some(trouble) = given_up(restore) {
            return Err(trouble);
        }
        if restore.spec.mode != RestoreMode::NewCluster {
            let message = format!("the KVRestore {} has mode Plan, which restores nothing: refer to one with mode NewCluster", fact.name);
            return Err((ErrorClass::ReferenceMissing, message));
        }
        if restore.status.as_ref().is_some_and(|status| status.phase == JobPhase::Complete) {
            return Ok(None);
        }
    }
    let source = source(fact)?;
    let own_store = seen.cluster.archive_store_name();
    let place = |store: &String| {
        let spec = seen.stores.get(store).and_then(|fact| fact.spec.as_ref());
        spec.map(crate::bucket::place)
    };
    let store = &source.question.store;
    let is_same_bucket = own_store.is_some_and(|own| own == store || (place(own).is_some() && place(own) == place(store)));
    let is_own = is_same_bucket && source.question.path == path(&seen.cluster);
    Ok(Some(Source { is_own, ..source }))
}

/// The source that a KVRestore names, as if it were nobody's own.
pub fn source(fact: &RestoreFact) -> Result<Source, Trouble> {
    let missing =
        || (ErrorClass::ReferenceMissing, format!("the KVRestore {} does not exist: create it, or correct the reference", fact.name));
    let restore = fact.found.as_ref().ok_or_else(missing)?;
    let from = &restore.spec.source;
    let (moment, incarnation) = moment(fact)?;
    Ok(Source {
        question: Question { store: from.object_store_ref.name.clone(), path: from.path.clone(), ask: Ask::Plan { moment, incarnation } },
        is_own: false,
        restore: Some(fact.name.clone()),
        beyond_end: restore.spec.on_target_beyond_end,
    })
}

/// The moment that a KVRestore wants, and the incarnation that it names.
pub fn moment(fact: &RestoreFact) -> Result<(Moment, Option<IncarnationId>), Trouble> {
    let Some(restore) = &fact.found else { return Ok((Moment::Latest, None)) };
    let named = restore.spec.source.incarnation.as_ref().and_then(|text| text.parse().ok());
    let target = &restore.spec.target;
    match (target.kind, &target.time, &target.backup) {
        (TargetKind::Time, Some(time), _) => Ok((Moment::Time(u64::try_from(time.0.as_millisecond()).unwrap_or_default()), named)),
        (TargetKind::Backup, _, Some(name)) => {
            // A KVBackup of that name may be of another cluster, or an old manifest that was applied again.
            let source = &restore.spec.source;
            let is_meant = |status: &KVBackupStatus| {
                status.path.as_ref() == Some(&source.path) && (named.is_none() || status.incarnation == source.incarnation)
            };
            let backup = fact.backup.as_ref().filter(|backup| backup.status.as_ref().is_some_and(is_meant));
            backup.map_or_else(|| Ok((Moment::Named(name.clone()), named)), of_backup)
        }
        (TargetKind::Consistent, ..) => Ok((Moment::Consistent, named)),
        _ => Ok((Moment::Latest, named)),
    }
}

fn of_backup(backup: &KVBackup) -> Result<(Moment, Option<IncarnationId>), Trouble> {
    let status = backup.status.clone().unwrap_or_default();
    let incarnation = status.incarnation.as_ref().and_then(|text| text.parse().ok());
    let (JobPhase::Complete, Some(_), Some((until_millis, checkpoints))) = (status.phase, incarnation, backup_contents(&status)) else {
        let message = format!("the KVBackup {} is {:?}: only a Complete one can be restored", backup.name_any(), status.phase);
        return Err((ErrorClass::ReferenceMissing, message));
    };
    Ok((Moment::Backup { checkpoints, ends: backup_ends(&status), until_millis }, incarnation))
}

/// The moment of a backup whose data is in the bucket, in milliseconds since the Unix epoch. It may still await its record.
pub(crate) fn backup_moment(status: &KVBackupStatus) -> Option<u64> {
    let time = status.time.as_ref().filter(|_| status.phase != JobPhase::Failed)?;
    // Kubernetes stores whole seconds, and a checkpoint may hold a write of later in that second.
    u64::try_from(status.checkpoints.iter().map(|kept| kept.last_write_millis).fold(time.0.as_millisecond(), i64::max)).ok()
}

/// The [moment](backup_moment) of a backup, and the checkpoint of each shard.
pub(crate) fn backup_contents(status: &KVBackupStatus) -> Option<(u64, BTreeMap<ShardId, u64>)> {
    let checkpoints = status.checkpoints.iter().map(|kept| Some((kept.shard.parse().ok()?, u64::try_from(kept.number).ok()?)));
    Some((backup_moment(status)?, checkpoints.collect::<Option<_>>()?))
}

/// The [end](strata_node_api::ShardReport::backup_end) of each shard of a backup. Empty for one from below feature level 10.
pub(crate) fn backup_ends(status: &KVBackupStatus) -> BTreeMap<ShardId, (u64, u64)> {
    let number = |number: Option<i64>| u64::try_from(number?).ok();
    let shards = status.checkpoints.iter();
    shards.filter_map(|kept| Some((kept.shard.parse().ok()?, (number(kept.end_fork_epoch)?, number(kept.end_index)?)))).collect()
}

/// The next question to ask, for a cluster that has not begun; none when the answers suffice or are waited for.
pub fn next_question(seen: &Observation, kept: &BTreeSet<ShardId>) -> Option<Question> {
    for source in sources(seen, kept).ok()? {
        match seen.answers.get(&source.question) {
            None => return Some(source.question),
            Some(Inquiry::Found(finding)) if holds_nothing(seen, finding) => {}
            Some(_) => return None,
        }
    }
    None
}

/// Whether this KVCluster has claimed its path for an incarnation that was lost before its first document.
pub fn has_unused_claim(seen: &Observation) -> bool {
    let is_unused = |finding: &Finding| finding.owner.is_some() && holds_nothing(seen, finding);
    seen.answers.values().any(|answer| matches!(answer, Inquiry::Found(finding) if is_unused(finding)))
}

/// Once a cluster has run, an OWNER without documents means that the bucket has lost them.
fn holds_nothing(seen: &Observation, finding: &Finding) -> bool {
    let never_ran = seen.starting_phase().is_some_and(|phase| phase == ClusterPhase::Creating || seen.restore.is_some());
    let is_unused = |owner: &Owner| Some(&owner.kv_cluster_uid) == seen.cluster.metadata.uid.as_ref() && never_ran;
    finding.owner.as_ref().is_none_or(is_unused) && matches!(finding.plan, Some(Err(PlanError::Lineage(LineageError::NoCluster { .. }))))
}

/// What the buckets hold, for the decision how to begin; and what is wrong, in one sentence, where they cannot be read.
pub fn bucket(seen: &Observation, kept: &BTreeSet<ShardId>) -> (BucketFact, Option<Trouble>) {
    let sources = match sources(seen, kept) {
        Ok(sources) if sources.is_empty() => return (BucketFact::NotDeclared, None),
        Ok(sources) => sources,
        Err((class, message)) => return (BucketFact::Unreadable { class: class.name() }, Some((class, message))),
    };
    for source in &sources {
        let store = &source.question.store;
        if let Some((class, message)) = seen.stores.get(store).and_then(|fact| fact.problem.clone()) {
            return (BucketFact::Unreadable { class: class.name() }, Some((class, message)));
        }
        match seen.answers.get(&source.question) {
            None | Some(Inquiry::Reading(None)) => return (BucketFact::Reading, None),
            Some(Inquiry::Reading(Some(error))) => {
                let class = ErrorClass::named(error.class.name()).unwrap_or(ErrorClass::Internal);
                return (BucketFact::Unreadable { class: class.name() }, Some((class, error.message.clone())));
            }
            Some(Inquiry::Found(finding)) if holds_nothing(seen, finding) => {}
            Some(Inquiry::Found(finding)) => return (fact(seen, source, finding), None),
        }
    }
    (BucketFact::Nothing, None)
}

/// What a path holds that is not empty.
fn fact(seen: &Observation, source: &Source, finding: &Finding) -> BucketFact {
    let unusable = |class: ErrorClass, message: String| BucketFact::Unusable { class: class.name(), message };
    if source.is_own
        && let Some(owner) = finding.owner.as_ref().filter(|owner| is_living(seen, owner))
    {
        let message = format!(
            "the path {} belongs to cluster {} of the KVCluster with UID {}, which exists in this namespace; choose another path, or delete that KVCluster first",
            source.question.path, owner.cluster, owner.kv_cluster_uid
        );
        return unusable(ErrorClass::ForeignOwner, message);
    }
    match finding.plan.as_ref() {
        None => BucketFact::Reading,
        Some(Ok(plan)) => match out_of_range(source, plan) {
            Some((class, message)) => unusable(class, message),
            None => BucketFact::Lineage { leaves: vec![plan.parent.incarnation], latest: Some(plan.last_write) },
        },
        Some(Err(PlanError::Lineage(LineageError::AmbiguousLineage { leaves, .. }))) => {
            BucketFact::Lineage { leaves: leaves.clone(), latest: None }
        }
        Some(Err(PlanError::Lineage(LineageError::NoCluster { path }))) => unusable(
            ErrorClass::BucketInUse,
            format!(
                "the path {path} has a file OWNER but no cluster: choose another path, or delete {path}/OWNER if no other cluster uses it"
            ),
        ),
        Some(Err(error)) => unusable(class_of(error), error.to_string()),
    }
}

/// Why the wanted time lies outside of what the archive holds, where that ends the restore.
pub fn out_of_range(source: &Source, plan: &PlannedRestore) -> Option<Trouble> {
    // The state before the first write is a true one, but whoever asks for it has mistyped a date.
    if let Ask::Plan { moment: Moment::Time(wanted), .. } = &source.question.ask
        && plan.last_write.millis() == 0
        && plan.end.millis() > *wanted
    {
        let wanted = strata_crds::time_of_millis(*wanted).0;
        return Some((
            ErrorClass::TargetTooEarly,
            format!("the archive has no write before {wanted}, so nothing would be restored: choose a later time"),
        ));
    }
    if matches!(source.question.ask, Ask::Plan { moment: Moment::Consistent, .. }) && plan.last_write.millis() == 0 && plan.end.millis() > 0
    {
        let message =
            "a shard has archived nothing since the first write of the cluster, so nothing would be restored: choose the target Latest";
        return Some((ErrorClass::TargetTooEarly, message.to_owned()));
    }
    beyond_end(source, plan).map(|message| (ErrorClass::TargetBeyondEnd, message))
}

/// Where a plan may tear a transaction across shards. Kubernetes stores whole seconds, so it is rounded outwards.
pub fn torn(plan: &PlannedRestore) -> Option<TornInterval> {
    let time = |millis: u64| strata_crds::time_of_millis(millis / 1_000 * 1_000);
    plan.torn().map(|(from, to)| TornInterval { from: time(from.millis()), to: time(to.millis() + 1_000) })
}

/// Why the wanted moment is not reached.
fn beyond_end(source: &Source, plan: &PlannedRestore) -> Option<String> {
    let Ask::Plan { moment, .. } = &source.question.ask else { return None };
    if source.beyond_end == BeyondEnd::RestoreToLatest {
        return None;
    }
    let until = |millis: u64| strata_crds::time_of_millis(millis).0;
    let torn = plan.shards.iter().find(|shard| shard.gap.is_some());
    let torn = torn.map(|torn| format!("the log of shard {} has a gap after {}", torn.shard, until(torn.cut.hlc.millis())));
    let wanted = match moment {
        Moment::Latest | Moment::LatestExcept(_) => return None,
        Moment::Consistent => {
            let whole = until(plan.torn()?.0.millis().saturating_sub(1) / 1_000 * 1_000);
            let remedy = format!("choose the target Time with {whole}, or set onTargetBeyondEnd to RestoreToLatest");
            return Some(format!("{}, so later transactions may be torn: {remedy}", torn?));
        }
        Moment::Time(wanted) => wanted,
        Moment::Backup { .. } | Moment::Named(_) => {
            let remedy = "put back the lost log objects, choose another backup, or set onTargetBeyondEnd to RestoreToLatest";
            return Some(format!("{}, so writes of the backup may be missing: {remedy}", torn?));
        }
    };
    if plan.end.millis() < *wanted {
        let message = "the archive ends at";
        return Some(format!(
            "{message} {}, before the requested {}: choose an earlier time, or set onTargetBeyondEnd to RestoreToLatest",
            until(plan.end.millis()),
            until(*wanted)
        ));
    }
    Some(format!("{}, before the requested {}: choose an earlier time, or set onTargetBeyondEnd to RestoreToLatest", torn?, until(*wanted)))
}

/// The class of a plan's error, in the words of conditions.
pub fn class_of(error: &PlanError) -> ErrorClass {
    match error.class() {
        "NoCluster" | "NoSuchIncarnation" => ErrorClass::NothingToRestore,
        "AmbiguousLineage" => ErrorClass::AmbiguousLineage,
        "NoSuchBackup" => ErrorClass::ReferenceMissing,
        "Damaged" => ErrorClass::Damaged,
        "Missing" | "CutUnreachable" => ErrorClass::NotFound,
        "TooEarly" => ErrorClass::TargetTooEarly,
        "WrongVersion" => ErrorClass::WrongVersion,
        "Forked" => ErrorClass::Forked,
        _ => ErrorClass::Internal,
    }
}

/// What the cluster begins from, once it was read.
pub fn chosen(seen: &Observation, kept: &BTreeSet<ShardId>) -> Option<Chosen> {
    let found = |source: Source| match seen.answers.get(&source.question) {
        Some(Inquiry::Found(finding)) => {
            let plan = finding.plan.as_ref()?.as_ref().ok()?.clone();
            Some(Chosen { source, finding: finding.clone(), plan })
        }
        _ => None,
    };
    sources(seen, kept).ok()?.into_iter().find_map(found)
}

/// Whether the owner of a path is another KVCluster of this namespace that exists.
fn is_living(seen: &Observation, owner: &Owner) -> bool {
    is_neighbour(seen, owner) && seen.living.contains(&owner.kv_cluster_uid)
}

/// The UID of a path's owner, if it was a KVCluster of this namespace and Kubernetes says that it is gone.
pub fn gone(seen: &Observation, owner: &Owner) -> Option<String> {
    (is_neighbour(seen, owner) && !seen.living.contains(&owner.kv_cluster_uid)).then(|| owner.kv_cluster_uid.clone())
}

fn is_neighbour(seen: &Observation, owner: &Owner) -> bool {
    owner.namespace_uid == seen.namespace_uid && Some(&owner.kv_cluster_uid) != seen.cluster.metadata.uid.as_ref()
}

/// The trouble of a KVRestore that was given up; its cluster refuses to begin from it.
pub fn given_up(restore: &KVRestore) -> Option<Trouble> {
    let status = restore.status.as_ref().filter(|status| status.phase == JobPhase::Failed)?;
    let problem = status.problem.as_ref();
    let class = problem.map_or(ErrorClass::Internal, |problem| problem.class);
    let why = problem.map(|problem| problem.message.clone()).unwrap_or_default();
    Some((class, format!("the KVRestore {} failed: {why}; refer to another one in spec.bootstrap.restoreRef", restore.name_any())))
}
