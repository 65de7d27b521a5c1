//! Cold values that a walk has to move and cannot read.
//!
//! Nobody can tell whether an object will come back, so such a value keeps its stub, and every walk tries it again. A shard that has nothing else
//! left to adopt is *stalled*, and after a while goes on without these values. The child of a split first *pins* their segments: it stores an
//! empty segment of the same number beside each, and the parent deletes none that has a pin. A clone cannot pin in the path of
//! its source, and so stays dependent on it.

use crate::limits;
use std::collections::BTreeMap;
use strata_archive::format::layout::{Name, ObjectId};
use strata_base::{IncarnationId, ShardId};
use strata_kv::format::{cold::Segment, record::describe_key};

/// The unreadable values of a batch or of a walk.
#[derive(Default)]
pub(super) struct Unreadable {
    /// Their number in each segment.
    pub(super) keys: BTreeMap<u32, u64>,
    /// Whether the source's store did not say what it holds for some of them.
    pub(super) has_failed: bool,
    /// The first ones, each with its reason.
    named: Vec<String>,
}

impl Unreadable {
    pub(super) fn add(&mut self, segment: u32, meta_key: &[u8], reason: &str) {
        *self.keys.entry(segment).or_default() += 1;
        if self.named.len() < limits::UNREADABLE_NAMED_MAX {
            self.named.push(format!("{} ({reason})", describe_key(meta_key)));
        }
    }

    pub(super) fn merge(&mut self, other: Unreadable) {
        other.keys.into_iter().for_each(|(segment, keys)| *self.keys.entry(segment).or_default() += keys);
        self.has_failed |= other.has_failed;
        self.named.extend(other.named);
        self.named.truncate(limits::UNREADABLE_NAMED_MAX);
    }

    pub(super) fn problem(&self, table: &str, shard: ShardId) -> Option<String> {
        const REMEDY: &str = "make the objects readable again; if they are lost for good, delete or overwrite the keys. For small keys that have moved \
                              with tiering.rows, restore a backup or flush the table";
        let (count, named) = (self.keys.values().sum::<u64>(), self.named.join(", "));
        (count > 0).then(|| format!("cannot read {count} of the cold values of table {table} in shard {shard}, such as {named}: {REMEDY}"))
    }
}

/// The pin of a shard on a segment of another one. The upper half of its id is the inverse of the segment's, so the two names always differ.
pub(super) fn pin_of(number: u32, segment: &Segment, borrower: ShardId) -> Name {
    let id = ObjectId(!segment.object ^ u128::from(borrower.0));
    Name::Segment(IncarnationId(segment.incarnation), ShardId(segment.shard), number.into(), id)
}

/// The number of the row that an object pins, if it is a pin.
pub(super) fn pinned_by(name: Name, rows: &BTreeMap<u32, Segment>) -> Option<u32> {
    let Name::Segment(_, _, number, ObjectId(id)) = name else { return None };
    u32::try_from(number).ok().filter(|number| rows.get(number).is_some_and(|row| (!row.object >> 64) == (id >> 64)))
}
