//! Makes a new tablet for a standalone node, of its old one and of the entries that are left.
//!
//! A sound tablet is linked, and takes the later entries. A damaged one is copied as far as it can be read, and takes all entries again: effects
//! only put and delete bytes, so that brings back every row which they have written. Then keys whose elements are incomplete are removed.

use super::{salvage::BucketTie, survey::TabletSurvey};
use crate::{
    agreement::{AgreementKind, LogEntry},
    bridge::{ViewReader, apply_effect, commands_of},
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY, Descriptor},
    host::FIRST_GENERATION,
};
use bytes::Bytes;
use std::{
    fs,
    ops::{ControlFlow, Range},
    path::Path,
    sync::Arc,
};
use strata_base::{Hlc, TableId, rfc3339};
use strata_engine::{
    EngineError,
    log::LogStore,
    tablet::{RocksTabletStore, Tablet, TabletChange, TabletFamily, TabletRemains, TabletStore},
};
use strata_kv::{
    AllCounts, Counts, Family, ReadError,
    connection::shared,
    format::{
        change_stream::STATE_KEY,
        record::{Body, DATABASES, Due, Prefix, Record, due_key},
        slab::{self, Summary},
    },
    upkeep::tiering,
};

/// Maximum size of the entries that are read at once, in bytes.
const READ_BYTES_MAX: u64 = 1 << 20;

/// After every key of every family.
const END: &[u8] = &[0xff; 8];

pub(super) struct Rebuild<'a> {
    pub(super) descriptor: &'a Descriptor,
    pub(super) log: &'a dyn LogStore,
    /// The index and term of an entry that the old tablet has applied, and the entries of `log`.
    pub(super) base: (u64, u64),
    pub(super) row: Range<u64>,
    /// The users that the node has last known. A loss must not let anybody in.
    pub(super) users: Option<&'a [u8]>,
    pub(super) tie: BucketTie,
    pub(super) scratch: &'a Path,
}

impl Rebuild<'_> {
    /// Makes the tablet in `new`, durably.
    pub(super) fn run(&self, old: &RocksTabletStore, found: Option<&TabletSurvey>, new: &RocksTabletStore) -> Result<Applied, EngineError> {
        let (shard, generation) = (self.descriptor.shard, found.map_or(FIRST_GENERATION, |found| found.generation));
        let stored = found.and_then(|found| found.state.as_ref()).map(|(applied, _)| *applied);
        let mut applied = stored.unwrap_or(Applied { index: self.base.0, term: self.base.1, ..Applied::default() });
        let tablet = if found.is_some_and(|found| found.damage.is_none()) {
            let tablet = self.link(&old.path(shard, generation), new)?;
            self.replay(&*tablet, applied.index + 1, &within(&TabletFamily::CONTENT), &mut applied)?;
            tablet
        } else {
            tracing::info!(%shard, "copying what can be read of the damaged tablet");
            let original = stored.map(|_| old.inspect(shard, generation)).transpose()?.map(|(tablet, _)| tablet);
            let tablet = new.create(shard, FIRST_GENERATION)?;
            self.copy(&old.remains(shard, generation, original, self.scratch)?, &*tablet, new, &mut applied)?;
            tablet
        };
        if self.tie == BucketTie::Lost {
            drop_cold_keys(&*tablet, &mut applied.counts)?;
        }
        let put = |key, value| TabletChange::Put(TabletFamily::System, Bytes::from_static(key), value);
        let mut changes = vec![put(DESCRIPTOR_KEY, self.descriptor.encode()), put(APPLIED_KEY, applied.encode())];
        // The history that archive and change stream know ends here. The identity has the catalog.
        changes.extend(AgreementKind::ALL.map(|kind| TabletChange::Delete(TabletFamily::System, kind.key().into())));
        changes.push(TabletChange::Delete(TabletFamily::Meta, STATE_KEY.into()));
        let has_users = self.descriptor.table == TableId::DEFAULT && self.descriptor.slots.first() == 0;
        let users = self.users.filter(|users| has_users && !users.is_empty()).map(shared::users_row);
        changes.extend(users.map(|(key, value)| TabletChange::Put(TabletFamily::Meta, key, value)));
        tablet.write(changes).and_then(|()| tablet.flush())?;
        tracing::warn!(%shard, keys = applied.counts.total().keys, last_write = rfc3339(applied.hlc.millis()), "salvaged a shard");
        Ok(applied)
    }

    fn link(&self, old: &Path, new: &RocksTabletStore) -> Result<Arc<dyn Tablet>, EngineError> {
        let named = |entry: fs::DirEntry| (entry.path(), entry.file_name().to_string_lossy().into_owned());
        let files = fs::read_dir(old).and_then(|entries| entries.map(|entry| entry.map(named)).collect::<Result<Vec<_>, _>>());
        new.build(self.descriptor.shard, FIRST_GENERATION, &files.map_err(EngineError::at("cannot list a tablet", old))?, None)
    }

    /// Writes what `select` makes of each change of the entries from an index on. Returns the time of the first.
    fn replay(
        &self,
        tablet: &dyn Tablet,
        mut next: u64,
        select: &dyn Fn(TabletChange) -> Vec<TabletChange>,
        applied: &mut Applied,
    ) -> Result<Option<Hlc>, EngineError> {
        let mut first = None;
        while next < self.row.end {
            let mut changes = Vec::new();
            for entry in self.log.entries(self.descriptor.shard, next, self.row.end, READ_BYTES_MAX)? {
                (next, applied.index, applied.term) = (entry.index + 1, entry.index, entry.term);
                let Some(bytes) = Some(commands_of(&entry)).filter(|bytes| !bytes.is_empty()) else { continue };
                let decoded = LogEntry::decode(bytes).map_err(EngineError::failed("cannot decode an entry"))?;
                (first, applied.hlc) = (first.or(Some(decoded.hlc())), applied.hlc.max(decoded.hlc()));
                if let LogEntry::Commands(commands) = decoded {
                    commands.effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut applied.counts));
                }
            }
            tablet.write(changes.into_iter().flat_map(select).collect())?;
        }
        Ok(first)
    }

    fn copy(&self, remains: &TabletRemains, tablet: &dyn Tablet, new: &RocksTabletStore, applied: &mut Applied) -> Result<(), EngineError> {
        let copy_rows = |family, from: &[u8], to: &[u8]| {
            let mut written = Ok(());
            remains.read(family, from, to, &mut |key, value| {
                if written.is_ok() {
                    written = tablet.write(vec![TabletChange::Put(family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))]);
                }
            });
            written
        };
        let keys = [TabletFamily::Meta, TabletFamily::Due];
        keys.into_iter().try_for_each(|family| copy_rows(family, &[], END))?;
        let logged_since = self.replay(tablet, self.row.start, &within(&keys), applied)?;
        // Key by key, so that the elements of lost keys stay behind.
        each_record(tablet, |key, record| elements(key, record).map_or(Ok(()), |(from, to)| copy_rows(TabletFamily::Data, &from, &to)))?;
        copy_rows(TabletFamily::Data, slab::INDEX_BEGIN, slab::INDEX_END)?;
        self.replay(tablet, self.row.start, &elements_and_index, applied)?;
        self.repair_index(remains, tablet, new)?;

        let (mut counts, mut removed) = (AllCounts::NONE, 0_u64);
        for database in 0..DATABASES {
            counts.set(database, Counts { keys: rows_in_slabs(tablet, Family::Meta, &[database], &[database + 1])?, expires: 0 });
        }
        each_record(tablet, |key, record| {
            applied.hlc = applied.hlc.max(record.hlc);
            // A string may lack the chunks that nobody wrote, so it also counts as whole if none can have been lost.
            let is_logged = logged_since.is_some_and(|since| record.body.id() > Some(since));
            if let Some((from, to)) = elements(key, record)
                && !has_all_elements(tablet, record, &from, &to)?
                && !is_logged
                && !(matches!(record.body, Body::Chunks(_)) && remains.read(TabletFamily::Data, &from, &to, &mut |_, _| {}))
            {
                removed += 1;
                let key = TabletChange::Delete(TabletFamily::Meta, Bytes::copy_from_slice(key));
                let index =
                    TabletChange::DeleteRange(TabletFamily::Data, slab::index_key(Family::Data, &from), slab::index_key(Family::Data, &to));
                return tablet.write(vec![key, index, TabletChange::DeleteRange(TabletFamily::Data, from, to)]);
            }
            counts.set(key[0], counts.of(key[0]).changed_by(1, record.expire_ms.is_some().into()));
            let due = [
                record.expire_ms.map(|ms| due_key(ms, Due::Key(key))),
                record.body.fields_due_ms().map(|ms| due_key(ms, Due::Fields(key))),
            ];
            due.into_iter().flatten().try_for_each(|due| tablet.write(vec![TabletChange::Put(TabletFamily::Due, due, Bytes::new())]))
        })?;
        if removed > 0 {
            tracing::warn!(shard = %self.descriptor.shard, keys = removed, "removed keys that have lost a part of their value");
        }
        applied.counts = counts;
        Ok(())
    }

    fn repair_index(&self, remains: &TabletRemains, tablet: &dyn Tablet, new: &RocksTabletStore) -> Result<(), EngineError> {
        let mut has_index = false;
        tablet.scan(TabletFamily::Data, slab::INDEX_BEGIN, slab::INDEX_END, &mut |_, _| {
            has_index = true;
            ControlFlow::Break(())
        })?;
        if !has_index {
            return Ok(());
        }
        // The keys of a long log do not fit into memory.
        let logged = new.create(self.descriptor.shard, FIRST_GENERATION + 1)?;
        self.replay(&*logged, self.row.start, &key_alone, &mut Applied::default())?;
        let is_sound = |family, key: &[u8], value: &[u8]| {
            let (family, mut is_same) = (if family == Family::Meta { TabletFamily::Meta } else { TabletFamily::Data }, false);
            remains.read(family, key, &[key, &[0]].concat(), &mut |_, found| is_same = found == value) && is_same
        };
        for is_sound in [&is_sound as &tiering::IsSound<'_>, &|_, _, _| true] {
            let effects = tiering::repair_index(&ViewReader(tablet.snapshot()), &ViewReader(logged.snapshot()), is_sound);
            let (mut changes, mut counts) = (Vec::new(), AllCounts::NONE);
            for effect in effects.map_err(EngineError::failed("cannot read a summary"))? {
                apply_effect(effect, &mut changes, &mut counts);
            }
            let removed = changes.iter().filter(|change| matches!(change, TabletChange::Delete(..))).count();
            if removed > 0 {
                tracing::warn!(
                    removed,
                    "removed outdated rows, and slabs of cold rows that are outdated or have lost their segment or key"
                );
            }
            tablet.write(changes)?;
        }
        drop(logged);
        new.forget_after(self.descriptor.shard, FIRST_GENERATION)
    }
}

/// Selects the changes of some families.
fn within(families: &[TabletFamily]) -> impl Fn(TabletChange) -> Vec<TabletChange> {
    |change| {
        let (TabletChange::Put(family, ..) | TabletChange::Delete(family, _) | TabletChange::DeleteRange(family, ..)) = &change;
        Vec::from_iter(families.contains(family).then_some(change))
    }
}

/// Selects the changes of the data family. A range delete also covers its summaries: the log deletes none that had gone before, and the copy may
/// have those.
fn elements_and_index(change: TabletChange) -> Vec<TabletChange> {
    let summaries =
        |family, from, to| TabletChange::DeleteRange(TabletFamily::Data, slab::index_key(family, from), slab::index_key(family, to));
    let covered = match &change {
        TabletChange::DeleteRange(TabletFamily::Meta, from, to) => Some(summaries(Family::Meta, from, to)),
        TabletChange::DeleteRange(TabletFamily::Data, from, to) => Some(summaries(Family::Data, from, to)),
        _ => None,
    };
    covered.into_iter().chain(within(&[TabletFamily::Data])(change)).collect()
}

/// Turns the put or delete of a row into a put of its key.
fn key_alone(change: TabletChange) -> Vec<TabletChange> {
    match change {
        TabletChange::Put(family, key, _) | TabletChange::Delete(family, key) => vec![TabletChange::Put(family, key, Bytes::new())],
        TabletChange::DeleteRange(..) => Vec::new(),
    }
}

/// Removes the keys that live in slabs. Without their bucket, nobody could read, write or delete them, and no scan could pass them.
fn drop_cold_keys(tablet: &dyn Tablet, counts: &mut AllCounts) -> Result<(), EngineError> {
    for database in 0..DATABASES {
        let keys = rows_in_slabs(tablet, Family::Meta, &[database], &[database + 1])?;
        counts.set(database, counts.of(database).changed_by(-keys.cast_signed(), 0));
    }
    let [from, to] = [0, DATABASES].map(|database| slab::index_key(Family::Meta, &[database]));
    tablet.write(vec![TabletChange::DeleteRange(TabletFamily::Data, from, to)])
}

/// Visits the keys of clients, as they were before the first visit.
fn each_record(tablet: &dyn Tablet, mut visit: impl FnMut(&[u8], &Record) -> Result<(), EngineError>) -> Result<(), EngineError> {
    let mut visited = Ok(());
    tablet.scan(TabletFamily::Meta, &[0], &[DATABASES], &mut |key, value| {
        let record = Record::decode(key, &Bytes::copy_from_slice(value)).map_err(EngineError::failed("cannot decode a record"));
        visited = record.and_then(|record| visit(key, &record));
        if visited.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    visited
}

/// The range of a key's rows in the data family, if it has any.
fn elements(key: &[u8], record: &Record) -> Option<(Bytes, Bytes)> {
    record.body.id().map(|id| Prefix::new(key, id)).map(|prefix| (prefix.key(&[]), prefix.end()))
}

/// The number of rows that live in the slabs of whole slots, or of a whole payload.
fn rows_in_slabs(tablet: &dyn Tablet, family: Family, from: &[u8], to: &[u8]) -> Result<u64, EngineError> {
    let mut rows = Ok(0);
    tablet.scan(TabletFamily::Data, &slab::index_key(family, from), &slab::index_key(family, to), &mut |key, value| {
        rows = rows.clone().and_then(|rows| Ok(rows + Summary::decode(key, value)?.map_or(0, |summary| summary.live_rows() as u64)));
        ControlFlow::Continue(())
    })?;
    rows.map_err(EngineError::failed::<ReadError>("cannot decode a summary"))
}

fn has_all_elements(tablet: &dyn Tablet, record: &Record, from: &[u8], to: &[u8]) -> Result<bool, EngineError> {
    let mut rows = rows_in_slabs(tablet, Family::Data, from, to)?;
    tablet.scan(TabletFamily::Data, from, to, &mut |_, _| {
        rows += 1;
        ControlFlow::Continue(())
    })?;
    Ok(match &record.body {
        Body::String(_) => true,
        Body::Chunks(chunks) => rows == chunks.count(),
        Body::Collection(collection) => rows == collection.records(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_engine::tablet::MemoryTablet;

    #[test]
    fn a_logged_range_delete_takes_the_summaries_that_a_copy_has_brought_back() {
        for (family, in_tablet) in [(Family::Meta, TabletFamily::Meta), (Family::Data, TabletFamily::Data)] {
            let (tablet, keys) = (MemoryTablet::default(), [[0, 1], [0, 2], [0, 3]].map(|key| slab::index_key(family, &key)));
            let mut changes = Vec::from(keys.clone().map(|key| TabletChange::Put(TabletFamily::Data, key, "summary".into())));
            changes.extend(elements_and_index(TabletChange::DeleteRange(in_tablet, vec![0, 2].into(), vec![0, 3].into())));
            tablet.write(changes).expect("it is written");
            assert_eq!(keys.map(|key| tablet.get(TabletFamily::Data, &key).expect("it is read").is_some()), [true, false, true]);
        }
    }
}
