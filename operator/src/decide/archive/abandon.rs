//! `spec.archive.abandon` gives up the archive of a running cluster, which then begins a new one.
//!
//! ```text
//! the field names the archive ─► the path is found empty ─► rollout ─► it is still empty ─► status.recovery goes
//! ─► a first document with a higher epoch is persisted
//! ```
//!
//! From there on it is [an archive that is added](crate::decide::add_archive). That has another id, so the field may stay in the manifest.

use super::location;
use crate::{
    bucket::{Ask, Inquiry, Question},
    decide::{add_archive, status},
    life::{self, Life},
    observation::Observation,
    origin,
    places::places,
    state::PersistedPlan,
    tables,
};
use std::borrow::Cow;
use strata_archive::format::{
    documents::{ClusterDocument, Document},
    layout::{Layout, Name},
};
use strata_base::{ArchiveEpoch, FeatureLevel};
use strata_crds::{ArchiveLocation, ClusterPhase, ErrorClass, KVBackupStatus, KVClusterStatus, TieringStatus};

/// Begins the message of each problem that holds the new archive back.
const REFUSED: &str = "spec.archive.abandon is refused";

/// Why the new archive does not begin.
pub(super) enum Held {
    /// It begins by itself when this has happened.
    Until(&'static str),
    /// The path is being listed.
    Reading,
    /// The path cannot be listed.
    Failing(ErrorClass, String),
    Refused(ErrorClass, String),
}

/// The latest archive that a node has opened.
pub(crate) fn reported_epoch(seen: &Observation, life: &Life) -> ArchiveEpoch {
    life::ours(seen, life).filter_map(|(_, report)| Some(report.archive.as_ref()?.epoch)).max().unwrap_or_default()
}

pub(super) fn epoch_of(document: &str) -> ArchiveEpoch {
    ClusterDocument::decode(document.as_bytes()).map(|first| first.archive_epoch()).unwrap_or_default()
}

pub(super) fn current_epoch(seen: &Observation, life: &Life) -> ArchiveEpoch {
    let persisted = seen.state().and_then(|state| state.plan.document.as_deref()).map(epoch_of);
    persisted.max(epoch_in_status(seen, life)).unwrap_or_default().max(reported_epoch(seen, life))
}

/// Keeps a used id from naming the archive again while the operator's state is lost and nodes are silent.
fn epoch_in_status(seen: &Observation, life: &Life) -> Option<ArchiveEpoch> {
    let last = seen.cluster.status.as_ref()?.archive.as_ref()?;
    last.id.strip_prefix(format!("{}-", life.incarnation).as_str())?.parse().ok().map(ArchiveEpoch)
}

/// What the field must say to give up the current archive.
pub(super) fn id(seen: &Observation, life: &Life) -> String {
    match current_epoch(seen, life) {
        ArchiveEpoch(0) => life.incarnation.to_string(),
        ArchiveEpoch(epoch) => format!("{}-{epoch}", life.incarnation),
    }
}

/// Whether the user has given up the current archive.
pub(crate) fn is_declared(seen: &Observation, life: &Life) -> bool {
    seen.cluster.spec.archive.as_ref().and_then(|archive| archive.abandon.as_ref()).is_some_and(|named| *named == id(seen, life))
}

/// Whether a backup began before the archive of this epoch did. Both times are the operator's.
pub(crate) fn is_backup_abandoned(backup: &KVBackupStatus, epoch: ArchiveEpoch) -> bool {
    !epoch.is_first() && backup.started_at.as_ref().is_some_and(|started| started.0.as_second() <= i64::from(epoch.0))
}

/// The sentence that ends a problem from which a new archive is a way out.
pub(super) fn remedy(seen: &Observation, life: &Life) -> String {
    if is_declared(seen, life) {
        return "The status also says what spec.archive.abandon still needs to replace this archive".to_owned();
    }
    format!("To keep these volumes and begin a new archive at an empty path instead, set spec.archive.abandon to \"{}\"", id(seen, life))
}

/// What the declared path holds. That is asked before nodes are given the path, and again once all have it.
pub(crate) fn question(seen: &Observation, life: &Life) -> Option<Question> {
    let ArchiveLocation { object_store: store, path } = location::declared(seen).filter(|_| is_declared(seen, life))?;
    // Until the rollout has ended, a node could take the new claim to the old place.
    let is_due = check_store(seen).is_ok() && (location::kept(seen).is_some() || !add_archive::is_rolling_out(seen));
    is_due.then_some(Question { store, path, ask: Ask::Remains { incarnation: life.incarnation } })
}

/// The plan of the new archive, once it may begin. A recovery window in the status would count as the new archive's.
pub(super) fn plan(seen: &Observation, life: &Life, old: &PersistedPlan) -> Option<PersistedPlan> {
    if !is_declared(seen, life) || seen.cluster.status.as_ref()?.recovery.is_some() {
        return None;
    }
    let document = Some(String::from_utf8_lossy(&first_document(seen, life).ok()?.encode()).into_owned());
    // First members must not be created any more: the new document does not say what they were restored from.
    let (members, gone, retire, outline, gaps) = Default::default();
    Some(PersistedPlan { document, adding: true, continues: false, members, gone, retire, outline, gaps, ..old.clone() })
}

fn first_document(seen: &Observation, life: &Life) -> Result<ClusterDocument, Held> {
    check(seen, life)?;
    if location::kept(seen).is_some() {
        return Err(until_restarted(seen, life));
    }
    let epoch = u32::try_from(seen.now.as_second()).unwrap_or_default().max(current_epoch(seen, life).0.saturating_add(1));
    add_archive::document(seen, life, ArchiveEpoch(epoch))
        .ok_or(Held::Until("all shards report, and the first one has a leader or its stores are declared lost"))
}

/// Whether a new archive could begin at the declared location.
pub(super) fn check(seen: &Observation, life: &Life) -> Result<(), Held> {
    if seen.cluster.status.as_ref().is_none_or(|last| last.phase != ClusterPhase::Running) {
        return Err(Held::Until("the cluster runs"));
    }
    check_level(seen)?;
    // An archive that was never published could still begin at the empty path.
    if !life::ours(seen, life).any(|(_, report)| report.archive.as_ref().is_some_and(|archive| archive.is_published)) {
        return Err(Held::Until("a node reports the archive that is abandoned"));
    }
    // With another store, nodes may be unable to read the restore's source.
    if location::kept(seen).is_some() && crate::decide::source::is_fetching(seen, life) {
        return Err(Held::Until("the files of the restore have been fetched"));
    }
    check_store(seen)?;
    match seen.answers.get(&question(seen, life).ok_or_else(|| until_restarted(seen, life))?) {
        Some(Inquiry::Found(found)) => check_path(seen, &found.keys),
        Some(Inquiry::Reading(Some(error))) => Err(Held::Failing(crate::bucket::class_of(error), error.message.clone())),
        Some(Inquiry::Reading(None)) | None => Err(Held::Reading),
    }
}

fn until_restarted(seen: &Observation, life: &Life) -> Held {
    Held::Until(match add_archive::survivors(seen, life).next() {
        Some(_) => "every node has restarted with the new settings; a lost quorum stops the rollout, so delete the outdated pods",
        None => "every node has restarted with the new settings",
    })
}

fn check_store(seen: &Observation) -> Result<(), Held> {
    let Some(store) = location::declared(seen).and_then(|declared| seen.stores.get(&declared.object_store)) else { return Ok(()) };
    match &store.problem {
        Some((class, message)) => Err(Held::Failing(*class, message.clone())),
        // The operator would find the new bucket empty, and nodes would begin in the one that they keep.
        None if store.verified.is_some() => Err(Held::Until("the change of the KVObjectStore has passed its probe")),
        None => Ok(()),
    }
}

/// A level takes effect only once the archive records it. So here it is enough that it is declared, and that every node supports it.
fn check_level(seen: &Observation) -> Result<(), Held> {
    let needed = FeatureLevel::NEW_ARCHIVES;
    if tables::catalog(seen).feature_level >= needed {
        return Ok(());
    }
    if seen.cluster.spec.feature_level < Some(needed.0.cast_signed()) {
        return Err(Held::Refused(ErrorClass::WrongVersion, format!("it needs feature level {needed}; raise spec.featureLevel")));
    }
    let is_supported = places(seen).iter().all(|place| seen.reports.get(&place.pod).is_some_and(|report| report.newest_level >= needed));
    if is_supported { Ok(()) } else { Err(Held::Until("every node reports that it supports spec.featureLevel")) }
}

/// The new archive numbers its objects from zero, so it would take what is left of the old one for its own. Only segments stay valid.
fn check_path(seen: &Observation, keys: &[String]) -> Result<(), Held> {
    let path = origin::declared_path(&seen.cluster);
    let layout = Layout::new(&path).map_err(|error| Held::Refused(ErrorClass::Internal, error.to_string()))?;
    let archived = keys.iter().filter(|key| layout.parse(key).is_ok());
    let (segments, others): (Vec<&String>, Vec<&String>) = archived.partition(|key| matches!(layout.parse(key), Ok(Name::Segment(..))));
    if let Some(key) = others.first() {
        let message =
            format!("the path holds an archive or a part of one, such as {key}; remove the field, and set it again with an empty path");
        return Err(Held::Refused(ErrorClass::BucketInUse, message));
    }
    if (seen.cluster.spec.tiering.is_some() || last_cold_values(seen).is_some()) && segments.is_empty() && !accepts_cold_loss(seen) {
        let message = format!(
            "cold values are only in the old archive; copy its folders */seg/ to {path}, or set spec.archive.abandonColdValues if there are none left"
        );
        return Err(Held::Refused(ErrorClass::ReferenceMissing, message));
    }
    Ok(())
}

/// Whether the user gives up the cold values that the new path lacks.
pub(crate) fn accepts_cold_loss(seen: &Observation) -> bool {
    seen.cluster.spec.archive.as_ref().is_some_and(|archive| archive.abandon_cold_values == Some(true))
}

/// Cold values outlast `spec.tiering`, and a restore inherits them.
fn last_cold_values(seen: &Observation) -> Option<&TieringStatus> {
    seen.cluster.status.as_ref()?.tiering.as_ref().filter(|last| has_cold_data(last))
}

/// The old entries of a stream are cold, and its key is not.
fn has_cold_data(tiering: &TieringStatus) -> bool {
    tiering.cold_keys > 0 || tiering.cold_bytes > 0
}

/// The cold values for the status. A leader counts them only while it archives, and they must not be forgotten just when the archive is lost.
pub(crate) fn known_cold_values(seen: &Observation, counted: Option<TieringStatus>) -> Option<TieringStatus> {
    let mut archives = seen.reports.values().map(|report| report.archive.as_ref());
    let can_count =
        !seen.reports.is_empty() && archives.all(|archive| archive.is_some_and(|own| own.is_registered && own.problem.is_none()));
    if can_count || counted.as_ref().is_some_and(has_cold_data) {
        return counted;
    }
    last_cold_values(seen).cloned().or(counted)
}

/// Says how far a declaration is. Returns whether the new archive is about to begin.
pub(super) fn tell(seen: &Observation, life: &Life, told: &mut KVClusterStatus) -> bool {
    if !is_declared(seen, life) {
        location::tell_ignored(seen, told);
        return false;
    }
    match first_document(seen, life) {
        Ok(_) => return true,
        Err(Held::Until(what)) => told.waiting.push(format!("the new archive begins when {what}")),
        Err(Held::Reading) => {
            // The path is listed again and again, and a refusal stands meanwhile.
            let last = seen.cluster.status.as_ref().filter(|last| last.observed_generation == told.observed_generation);
            match last.and_then(|last| last.problems.iter().find(|problem| problem.message.starts_with(REFUSED))) {
                Some(refusal) => told.problems.push(refusal.clone()),
                None => told.waiting.push("the new archive begins when the bucket has been read".to_owned()),
            }
        }
        Err(Held::Failing(class, why)) => status::problem(seen, told, class, format!("{REFUSED}: {why}"), true),
        Err(Held::Refused(class, why)) => status::problem(seen, told, class, format!("{REFUSED}: {why}"), false),
    }
    false
}

/// The observation without what nodes say of archives before this one.
pub(super) fn without_abandoned(seen: &Observation, epoch: ArchiveEpoch) -> Cow<'_, Observation> {
    let mut left = Cow::Borrowed(seen);
    for (pod, _) in seen.reports.iter().filter(|(_, report)| report.archive.as_ref().is_some_and(|archive| archive.epoch < epoch)) {
        left.to_mut().reports.remove(pod);
    }
    left
}
