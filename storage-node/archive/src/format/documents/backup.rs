//! Backups, as cluster documents record them.
//!
//! A record is first agreed whole. From [`FeatureLevel::BACKUP_OBJECTS`] on it then moves to `backup/<id>.json`, and cluster documents
//! keep one line: `<time> <id> <namespace UID> <name>`. Lines in turn move to an [index](super::BackupIndex).

use super::{ClusterDocument, Document, Retention};
use crate::{
    format::{
        layout::{LifeId, ObjectId},
        log_ranges::LogRanges,
    },
    limits::{BACKUP_CHECKPOINTS_MAX, BACKUPS_MAX},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, ShardId};

/// A moment that stays restorable after the floor has passed it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Backup {
    /// The name of its KVBackup. A name may be used again, for another moment.
    pub name: String,
    /// It holds every write up to this moment, in milliseconds since the Unix epoch. None of its checkpoints holds a later one.
    pub time_ms: u64,
    /// When it was recorded, likewise. All of its log was in the bucket by then.
    pub recorded_ms: u64,
    /// The UID of the namespace of its KVBackup.
    pub namespace_uid: String,
    /// The checkpoint of each shard that existed then. A review may replace it by a later one.
    pub checkpoints: BTreeMap<ShardId, u64>,
    /// The fork epoch and the index up to which each shard was archived once its leader had passed the moment. No write of the backup lies
    /// behind that end, but later writes may lie before it. Written from feature level 10 on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ends: BTreeMap<ShardId, (u64, u64)>,
    /// The log objects that it needs among those before [`Retention::log`], as ascending ranges `[first, last]`. Reviews add to them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub log: BTreeMap<LifeId, Vec<(u64, u64)>>,
    /// Whether it was refused or had a gap before a trim that may have hidden why. Written from feature level 9 on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_be_short: bool,
    /// The object that holds the record, if it has one. Until that [is read](Backup::unread), only name, moment and namespace are known.
    #[serde(skip)]
    pub object: Option<ObjectId>,
}

impl Document for Backup {
    const FORMAT: &'static str = "strata/backup";
}

/// Why a backup is not recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupRefusal {
    /// Objects that it needs may be gone.
    #[error("the archive was trimmed past it: make a new backup")]
    Trimmed,
    /// The cluster document or the reports of nodes would become too large.
    #[error("the archive records as many backups as it can: delete older ones")]
    Full,
}

impl Backup {
    /// What tells it from all others, in the order of their moments.
    pub fn id(&self) -> (u64, &str) {
        (self.time_ms, &self.name)
    }

    /// All objects of [`Backup::log`].
    pub fn log_objects(&self) -> impl Iterator<Item = (LifeId, u64)> {
        self.log.iter().flat_map(|(life, ranges)| ranges.iter().flat_map(|(first, last)| *first..=*last).map(|seq| (*life, seq)))
    }

    /// The object that must be read to know its checkpoints and its log.
    pub fn unread(&self) -> Option<ObjectId> {
        self.object.filter(|_| self.checkpoints.is_empty())
    }

    /// Whether it lies in the cluster document, and a line can stand for it.
    pub(crate) fn is_movable(&self) -> bool {
        self.object.is_none() && !self.checkpoints.is_empty() && !self.namespace_uid.contains(' ')
    }

    /// What a cluster document keeps of a record that lies in this object.
    pub(crate) fn moved_to(&self, object: ObjectId) -> Backup {
        Backup {
            name: self.name.clone(),
            time_ms: self.time_ms,
            namespace_uid: self.namespace_uid.clone(),
            object: Some(object),
            ..Backup::default()
        }
    }

    /// Its share of [`BACKUP_CHECKPOINTS_MAX`]. A checkpoint takes about 40 bytes, or 130 with its end. The other fields of a whole
    /// record count as eight.
    fn weight(&self) -> usize {
        if self.object.is_some() { 0 } else { self.checkpoints.len() + 8 }
    }
}

impl Retention {
    /// Adds a backup, unless it is there. All that it needs must be kept without it: a sweep by an earlier document may still be running.
    pub fn record(&mut self, backup: &Backup) -> Result<(), BackupRefusal> {
        let Err(place) = self.backups.binary_search_by_key(&backup.id(), Backup::id) else { return Ok(()) };
        let is_gone = |(shard, number)| self.gone.contains(shard) || self.checkpoints.get(shard).is_some_and(|first| first > number);
        if backup.time_ms < self.floor_ms || backup.unread().is_some() || backup.checkpoints.iter().any(is_gone) {
            return Err(BackupRefusal::Trimmed);
        }
        if self.backups.len() >= BACKUPS_MAX
            || self.backups.iter().chain([backup]).map(Backup::weight).sum::<usize>() > BACKUP_CHECKPOINTS_MAX
        {
            return Err(BackupRefusal::Full);
        }
        self.backups.insert(place, backup.clone());
        Ok(())
    }

    /// What is kept after a review that began at this floor has found `found`. Backups may have been released and recorded meanwhile: none
    /// if the review passed one that it did not know.
    pub fn after_review(&self, found: &Retention) -> Option<Retention> {
        if !self.is_expanded() || self.hides_backups() != found.hides_backups() {
            return None;
        }
        let mut next = self.clone().and(found);
        // An index from under an earlier floor may have been deleted.
        if found.index_object().is_some_and(|object| object.tag() == self.floor_ms && Some(object) != self.index_object()) {
            next.backup_index.clone_from(&found.backup_index);
        }
        let is_ours = |reviewed: &&Backup| self.backups.binary_search_by_key(&reviewed.id(), Backup::id).is_ok();
        next.backups = found.backups.iter().filter(is_ours).cloned().collect();
        self.backups.iter().all(|backup| next.record(backup).is_ok()).then_some(next)
    }

    /// The log objects that only backups keep, by the records that were read.
    pub(crate) fn backup_log(&self) -> LogRanges {
        let mut all = LogRanges::default();
        for (life, ranges) in self.backups.iter().flat_map(|backup| &backup.log) {
            ranges.iter().for_each(|range| all.insert(*life, *range, 0));
        }
        all
    }
}

impl ClusterDocument {
    /// Whether it holds records that belong in objects of their own, or lines that belong in an index.
    pub fn has_backups_to_move(&self) -> bool {
        let is_due = |kept: &Retention| kept.backups.iter().any(Backup::is_movable) || kept.needs_new_index();
        self.feature_level() >= FeatureLevel::BACKUP_OBJECTS && self.retention.as_ref().is_some_and(is_due)
    }

    /// The backups of its incarnation, oldest first. Those of an index are missing until that [is read](Retention::is_expanded).
    pub fn backups(&self) -> &[Backup] {
        self.retention.as_ref().map_or(&[], |kept| &kept.backups)
    }
}

/// The encoding of [`Retention::backups`]: whole records and lines.
pub(super) mod entries {
    use super::Backup;
    use serde::{
        Deserialize, Deserializer, Serializer,
        de::{Error, MapAccess, Visitor, value::MapAccessDeserializer},
        ser::SerializeSeq,
    };
    use std::fmt;

    pub(crate) fn serialize<S: Serializer>(backups: &[Backup], serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(backups.len()))?;
        for backup in backups {
            match backup.object {
                Some(object) => list.serialize_element(&format!("{} {object} {} {}", backup.time_ms, backup.namespace_uid, backup.name))?,
                None => list.serialize_element(backup)?,
            }
        }
        list.end()
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Backup>, D::Error> {
        Ok(Vec::<Entry>::deserialize(deserializer)?.into_iter().map(|entry| entry.0).collect())
    }

    struct Entry(Backup);

    impl<'de> Deserialize<'de> for Entry {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Entry, D::Error> {
            deserializer.deserialize_any(EntryVisitor).map(Entry)
        }
    }

    struct EntryVisitor;

    impl<'de> Visitor<'de> for EntryVisitor {
        type Value = Backup;

        fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
            out.write_str("a backup")
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Backup, A::Error> {
            Backup::deserialize(MapAccessDeserializer::new(map))
        }

        fn visit_str<E: Error>(self, line: &str) -> Result<Backup, E> {
            parse(line).ok_or_else(|| E::custom("expected the time, object, namespace and name of a backup"))
        }
    }

    fn parse(line: &str) -> Option<Backup> {
        let mut words = line.splitn(4, ' ').map(str::to_owned);
        let (time_ms, object) = (words.next()?.parse().ok()?, Some(words.next()?.try_into().ok()?));
        Some(Backup { time_ms, object, namespace_uid: words.next()?, name: words.next()?, ..Backup::default() })
    }
}
