//! Trimming: after a split, each half deletes the *foreign* keys, those outside its slots.
//!
//! A worker counts some of them in a snapshot ([`count`]), and the leader then deletes their range and lowers its counts in one entry ([`remove`]).
//! A count stays true in between, since no command, no expiry and no tiering touches a foreign key. Only a flush or another step removes any, and either takes
//! the first counted key with it.

use crate::{
    Counts, Failure, Family, Read, ReadError, View,
    format::{
        record::{self, DATABASES, Head, Keyspace},
        slab,
    },
    view::index,
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::{
    SlotRange,
    planted::{Mistake, planted},
};

/// Foreign keys of one database, in whole slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignKeys {
    /// The first record among them, or else the first summary.
    first: (Family, Bytes),
    /// First key in, first key out, in the meta and the data family.
    range: (Bytes, Bytes),
    counts: Counts,
}

/// The ranges of the meta and the data family that hold these slots: first key in, first key out.
pub fn ranges_of(slots: SlotRange) -> Vec<(Bytes, Bytes)> {
    with_index((0..DATABASES).map(|database| Keyspace { database, ..Keyspace::default() }.slot_bounds(slots)).collect())
}

/// The ranges of the meta and the data family that belong to other shards: first key in, first key out.
pub fn foreign_ranges(own: SlotRange) -> Vec<(Bytes, Bytes)> {
    with_index(foreign_rows(own))
}

/// Adds the ranges of their summaries to ranges of rows.
fn with_index(rows: Vec<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
    let index = |family| rows.iter().map(move |(from, to)| (slab::index_key(family, from), slab::index_key(family, to)));
    rows.iter().cloned().chain(index(Family::Meta)).chain(index(Family::Data)).collect()
}

fn foreign_rows(own: SlotRange) -> Vec<(Bytes, Bytes)> {
    let of_database = |database| {
        let keyspace = Keyspace { database, ..Keyspace::default() };
        let ((begin, end), (own_begin, own_end)) = (keyspace.slot_bounds(SlotRange::ALL), keyspace.slot_bounds(own.served()));
        [(begin, own_begin), (own_end, end)]
    };
    (0..DATABASES).flat_map(of_database).filter(|(from, to)| from < to).collect()
}

/// Counts the first foreign keys, up to the end of the slot in which the local ones reach `keys_min`. None if the shard has none.
pub fn count(snapshot: &dyn Read, own: SlotRange, keys_min: u64) -> Result<Option<ForeignKeys>, ReadError> {
    for (from, to) in foreign_rows(own) {
        let (mut first, mut end, mut counts, mut last_slot, mut failure) = (None, to.clone(), Counts::default(), None, None);
        snapshot.scan(Family::Meta, &from, &to, &mut |meta_key, value| {
            let slot = record::place(meta_key).map(|(slot, _)| slot);
            if std::mem::replace(&mut last_slot, slot) != slot && counts.keys >= keys_min {
                end = Bytes::copy_from_slice(&meta_key[..to.len()]);
                return ControlFlow::Break(());
            }
            first.get_or_insert_with(|| (Family::Meta, Bytes::copy_from_slice(meta_key)));
            counts.keys += 1;
            match Head::decode(meta_key, value) {
                Ok(head) => counts.expires += u64::from(head.expire_ms.is_some()),
                Err(error) => failure = Some(error),
            }
            ControlFlow::Continue(())
        })?;
        index::scan(snapshot, Family::Meta, (&from, &end), &mut |summary| {
            first.get_or_insert_with(|| (Family::Data, summary.key()));
            counts.keys += if planted(Mistake::TrimSkipsSlabs) { 0 } else { summary.live_rows() as u64 };
            ControlFlow::Continue(())
        })?;
        if let Some(first) = first {
            return failure.map_or(Ok(Some(ForeignKeys { first, range: (from, end), counts })), Err);
        }
    }
    Ok(None)
}

/// Deletes counted keys, unless they are gone. Their entries in the expiry index are dropped when they are due.
pub fn remove(view: &mut View<'_>, foreign: &ForeignKeys) -> Result<(), Failure> {
    match view.layered().get(foreign.first.0, &foreign.first.1)? {
        Some(_) => view.clear_counted(foreign.range.clone(), foreign.counts),
        None => Ok(()),
    }
}
