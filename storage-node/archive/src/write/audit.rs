//! The audit: whether the bucket continues a cluster's volumes. The leader of the first shard runs it before and after it uploads a cluster document.
//!
//! Two copies of the same volumes have the same OWNER, and an object store has no lock. So each side writes first and reads second, and at least one
//! of them sees the other:
//!
//! ```text
//! an old process   PUT a log object ─► does the newest document still name me? ─► only then is the object archived
//! a new process    PUT document n, without the old one ─► read the end of its log ─► PUT n + 1, with that end as a seal ─► only then upload
//! ```
//!
//! - Whatever the old process has reported as archived lies before the seal. Volumes that lack any of it stop.
//! - A process is admitted once two documents in a row name the same processes. A rival's late PUT can replace one of them, but the rival then finds
//!   the other. So a restore knows every log that counts, and so does the rival's next audit.
//! - A rival that has repeated a PUT can replace both. Then BEAT tells, which each process writes once it is admitted and before it uploads.
//! - A rival that stops after its first document has admitted nobody. That document may be overwritten, which is no worse than a late PUT.

mod ends;

pub use ends::LogEnds;

use super::log::{archive_missing, object_missing};
use crate::{
    format::{
        documents::{Beat, ClusterDocument, ParentReference, Seal},
        layout::{LifeId, Name},
        log_object::LogPlace,
    },
    read::survey::Source,
    store::{ObjectError, Request},
    task::{Client, Object},
};
use futures_util::future::{join, join_all, join3};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_base::planted::{Mistake, planted};

/// What the volumes know of the archive.
#[derive(Clone, Debug)]
pub struct Subject {
    /// Where the incarnation is archived.
    pub at: ParentReference,
    /// The cluster document that the first shard agreed on last.
    pub agreed: Arc<ClusterDocument>,
    /// Whether any cluster document was ever seen in the bucket.
    pub is_published: bool,
    /// The last log object that this store has uploaded.
    pub last_object: Option<LogPlace>,
    /// What the last audit of this leader has found.
    pub ends: Option<LogEnds>,
    /// A document of [`Verdict::Contested`] that has stood for so long that it counts as absent.
    pub abandoned: Option<Arc<ClusterDocument>>,
}

/// The result of an audit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The cluster documents are those of these volumes.
    Current(Finding),
    /// The bucket has a cluster document that the first shard did not agree on, as far as the auditor knows.
    Superseded,
    /// Likewise, but it is only the first document of a copy of the volumes, which may never write its second one.
    Contested(Arc<ClusterDocument>),
    /// The bucket lacks something that was uploaded (`NotFound`), or the agreed document is damaged there.
    Unusable(ObjectError),
}

/// How far the agreed document is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Whether it is in the bucket. If not, it may be uploaded now.
    pub is_uploaded: bool,
    /// Whether the document before it names the same processes. If not, another one must follow before new processes may upload.
    pub is_settled: bool,
    /// Whether it keeps no process of the document before it. Those may still run, on another copy of the volumes.
    pub replaces_all: bool,
    /// The ends of the processes that it leaves out. If it is uploaded, the next document must record them.
    pub seals: Vec<Seal>,
    /// Where the archive ends. Each leader must find that in its log.
    pub ends: LogEnds,
    /// The last heartbeat, unless it is absent or damaged.
    pub beat: Option<Beat>,
}

/// The order of the reads matters: the agreed document, then the one before it, then the logs, and last whether another document has appeared.
pub(super) async fn audit(client: &Client, subject: &Subject) -> Verdict {
    let source = &Source::new(client, subject.at.clone());
    let (number, trusts_volumes) = (subject.agreed.number, planted(Mistake::VolumesTrusted));
    let key = source.key(Name::Cluster(source.at.incarnation, number));
    loop {
        let found = match source.client.document(&source.at.place, key.clone(), |_: &ClusterDocument| true).await {
            Object::Whole(stored) if stored == *subject.agreed => examine(source, subject, true).await,
            Object::Whole(_) if !trusts_volumes => return contest(source, subject, number).await,
            Object::Whole(_) | Object::Absent => examine(source, subject, false).await,
            Object::Damaged => Err(ObjectError::damaged(&key, "delete it, and the cluster uploads it again")),
        };
        let was_absent = found.as_ref().is_ok_and(|found| !found.is_uploaded);
        match join(source.has_cluster(number + 1), async { was_absent && source.has_cluster(number).await }).await {
            (true, _) if was_absent && !trusts_volumes => return Verdict::Superseded,
            (true, _) if !trusts_volumes => return contest(source, subject, number + 1).await,
            (_, true) if !trusts_volumes => {}
            _ => return found.map_or_else(Verdict::Unusable, Verdict::Current),
        }
    }
}

/// The verdict on a foreign document, which has the number of the agreed one or the next.
async fn contest(source: &Source, subject: &Subject, number: u64) -> Verdict {
    let Some(rival) = unfinished_rival(source, &subject.agreed, number).await else { return Verdict::Superseded };
    if subject.abandoned.as_deref() != Some(&rival) {
        return Verdict::Contested(Arc::new(rival));
    }
    // Nobody is admitted before a document of these volumes has taken its place.
    let found = examine(source, subject, number > subject.agreed.number).await;
    found.map_or_else(Verdict::Unusable, |found| Verdict::Current(Finding { is_settled: false, ..found }))
}

/// The document of this number, if it is the newest, replaces all processes, and has admitted none.
async fn unfinished_rival(source: &Source, agreed: &ClusterDocument, number: u64) -> Option<ClusterDocument> {
    let (before, rival) = join(source.cluster(number.checked_sub(1)?), source.cluster(number)).await;
    let (before, rival) = (before.whole()?, rival.whole()?);
    let (lives, old_seals) = (rival.life_ids(), before.seals());
    let replaces_all = lives.is_disjoint(&before.life_ids()) && lives.is_disjoint(&agreed.life_ids());
    // A second document whose first one was overwritten differs only by its new seals.
    if !replaces_all || rival.seals().iter().any(|seal| !old_seals.contains(seal)) {
        return None;
    }
    // Older builds upload after one document.
    let logs = join_all(lives.iter().map(|life| source.footer(*life, rival.first_log(*life))).collect::<Vec<_>>()).await;
    let has_beat = source.beat().await.is_some_and(|beat| lives.contains(&beat.life));
    let has_written = has_beat || logs.iter().any(|first| !matches!(first, Object::Absent));
    let is_newest = !source.has_cluster(number + 1).await;
    (is_newest && !has_written).then_some(rival)
}

async fn examine(source: &Source, subject: &Subject, is_uploaded: bool) -> Result<Finding, ObjectError> {
    let agreed = &subject.agreed;
    let before = async { if agreed.number > 0 { source.cluster(agreed.number - 1).await } else { Object::Absent } };
    let (before, beat, lost) = join3(before, source.beat(), lost_object(source, subject)).await;
    if !planted(Mistake::StoreTrusted) {
        // A leader that published into an older copy would make it look current.
        if !is_uploaded && matches!(before, Object::Absent) && (subject.is_published || agreed.number > 0) {
            return Err(archive_missing(&source.at.place, &source.at.path));
        }
        // A life that the agreed document has only just left out has no seal yet.
        let has_just_left = |life: LifeId| matches!(&before, Object::Whole(before) if before.names(life));
        let is_forgotten = subject.last_object.is_some_and(|last| agreed.may_have_forgotten(last.life) && !has_just_left(last.life));
        if let Some(key) = lost.filter(|_| !is_forgotten) {
            return Err(object_missing(&source.at.place, &source.at.path, &key));
        }
    }
    let (before, beating) = (before.whole(), beat.as_ref().map(|beat| beat.life));
    let (lives, mut earlier) = (agreed.life_ids(), before.as_ref().map(ClusterDocument::life_ids).unwrap_or_default());
    earlier.extend(beating.filter(|life| !lives.contains(life) && agreed.seals().iter().all(|seal| seal.life != *life)));
    let is_settled = if agreed.number == 0 { earlier.is_empty() } else { before.is_some() && lives == earlier };
    let mut ends = subject.ends.clone().unwrap_or_default();
    agreed.sealed_ends().into_iter().for_each(|(shard, end)| ends.note(shard, end));
    if subject.ends.is_none() || !is_settled {
        let old_seals = before.as_ref().map(ClusterDocument::seals).unwrap_or_default();
        let sealed = agreed.seals().into_iter().filter(|seal| !old_seals.contains(seal)).map(|seal| (seal.life, seal.objects));
        let mut limits: BTreeMap<LifeId, u64> = sealed.collect();
        limits.extend(lives.union(&earlier).map(|life| (*life, u64::MAX)));
        let logs = limits.into_iter().map(|(life, limit)| (life, agreed.first_log(life)..limit)).collect();
        ends.read(source, logs).await;
    }
    if planted(Mistake::VolumesTrusted) {
        ends.entries.clear();
    }
    let left: BTreeSet<LifeId> = &earlier - &lives;
    let seals = left.iter().map(|life| Seal { life: *life, objects: ends.objects[life] }).collect();
    Ok(Finding { is_uploaded, is_settled, replaces_all: !left.is_empty() && left == earlier, seals, ends, beat })
}

/// The key of the store's last log object, if the bucket should have it and does not.
async fn lost_object(source: &Source, subject: &Subject) -> Option<String> {
    let last = subject.last_object.filter(|last| subject.agreed.first_log(last.life) <= last.seq)?;
    let key = source.log_key(last.life, last.seq);
    source.client.ask(&source.at.place, Request::Head { key: key.clone() }).await.is_none().then_some(key)
}

#[cfg(test)]
mod tests;
