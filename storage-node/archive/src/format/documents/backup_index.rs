//! The index of backups: an object with their lines, so that a cluster document holds only the changes since it was written.
//!
//! A [`Retention`] has two forms. *Stored*, its `backups` are those that the index lacks. *Expanded*, they are all. Decisions take the expanded form.

use super::{Backup, Document, Retention};
use crate::format::layout::ObjectId;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, sync::Arc};

/// A new index is written once this many lines are added or dropped. They take about 8 KB of a cluster document.
const CHANGES_MAX: usize = 64;

/// `backup/<id>.json`, where that is no record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct BackupIndex {
    /// The index before it, so that the two have different ids even if their lines are the same.
    pub replaces: Option<ObjectId>,
    /// Lines, in the order of [`Backup::id`]. Then the *doubts*: an entry with only name and moment for each backup whose record may be outdated.
    /// Older builds skip those, since they name no object.
    #[serde(with = "super::backup::entries")]
    pub backups: Vec<Backup>,
}

impl Document for BackupIndex {
    const FORMAT: &'static str = "strata/backup-index";
}

/// How a cluster document names its [`BackupIndex`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct IndexReference {
    pub(crate) object: ObjectId,
    /// The records whose lines count no more: their backups were released, or have new records.
    pub(crate) dropped: BTreeSet<ObjectId>,
    /// The lines and doubts of the index, in the expanded form.
    #[serde(skip)]
    pub(crate) lines: Option<Arc<[Backup]>>,
}

impl Backup {
    /// The moment of the placeholder, which may need the data of any moment.
    pub(crate) const UNKNOWN_MS: u64 = 0;
    const UNKNOWN: &str = "(unknown)";

    /// Stands for the backups that a lost index may hide. Its record cannot be read, so it stops the cleanup until a person releases it.
    pub(crate) fn placeholder(index: ObjectId) -> Backup {
        // The operator knows this form of the name, and releases only the index that a person has named.
        let (name, namespace_uid) = (format!("(index {index})"), Backup::UNKNOWN.to_owned());
        Backup { name, time_ms: Backup::UNKNOWN_MS, namespace_uid, object: Some(index), ..Backup::default() }
    }

    /// The entry of an index which says that its record may be outdated.
    pub(crate) fn doubt(&self) -> Backup {
        Backup { name: self.name.clone(), time_ms: self.time_ms, ..Backup::default() }
    }

    pub(crate) fn is_placeholder(&self) -> bool {
        self.time_ms == Backup::UNKNOWN_MS && self.namespace_uid == Backup::UNKNOWN
    }
}

impl Retention {
    pub(crate) fn index_object(&self) -> Option<ObjectId> {
        self.backup_index.as_ref().map(|index| index.object)
    }

    /// Whether it has no index that is still to be read.
    pub fn is_expanded(&self) -> bool {
        self.backup_index.as_ref().is_none_or(|index| index.lines.is_some())
    }

    /// Whether it may have more backups than it lists.
    pub(crate) fn hides_backups(&self) -> bool {
        !self.is_expanded() || self.backups.iter().any(Backup::is_placeholder)
    }

    /// The backups whose records were found by a list, after trims that they may not know of. Some may be released.
    pub(crate) fn doubts(&self) -> impl Iterator<Item = &Backup> {
        let entries = self.backup_index.as_ref().and_then(|index| index.lines.as_deref()).unwrap_or_default();
        entries[entries.partition_point(|entry| entry.object.is_some())..].iter()
    }

    /// The objects below `backup/` that the expanded form names.
    pub(crate) fn backup_objects(&self) -> impl Iterator<Item = ObjectId> {
        self.backups.iter().filter_map(|backup| backup.object).chain(self.index_object())
    }

    /// Adds the lines of its index.
    pub(crate) fn expand(&mut self, lines: Arc<[Backup]>) {
        let Some(index) = &mut self.backup_index else { return };
        self.backups.extend(lines.iter().filter(|line| line.object.is_some_and(|object| !index.dropped.contains(&object))).cloned());
        // The sort is stable, so the document's own entry wins.
        self.backups.sort_by(|one, other| one.id().cmp(&other.id()));
        self.backups.dedup_by(|one, other| one.id() == other.id());
        index.lines = Some(lines);
    }

    /// The expanded form, if `known` has read the same index.
    pub fn expanded_like(&self, known: &Retention) -> Option<Retention> {
        let index = known.backup_index.as_ref().filter(|index| Some(index.object) == self.index_object())?;
        let mut expanded = self.clone();
        expanded.expand(index.lines.clone()?);
        Some(expanded)
    }

    /// The form for a cluster document.
    #[must_use]
    pub fn stored(mut self) -> Retention {
        if let Some(index) = &mut self.backup_index
            && let Some(lines) = index.lines.take()
        {
            let records = |backups: &[Backup]| backups.iter().filter_map(|backup| backup.object).collect::<BTreeSet<ObjectId>>();
            let indexed = records(&lines);
            index.dropped.extend(indexed.difference(&records(&self.backups)));
            self.backups.retain(|backup| backup.object.is_none_or(|object| !indexed.contains(&object) || index.dropped.contains(&object)));
        }
        self
    }

    /// Whether many lines have changed, or the placeholder of a lost index was released.
    pub(crate) fn needs_new_index(&self) -> bool {
        let Retention { backups, backup_index, .. } = self.clone().stored();
        let added = backups.iter().filter(|backup| backup.object.is_some()).count();
        let (dropped, is_given_up) = backup_index.map_or((0, false), |index| (index.dropped.len(), index.dropped.contains(&index.object)));
        !self.hides_backups() && (added + dropped >= CHANGES_MAX || is_given_up)
    }
}
