//! Renewal: now and then a small collection is written anew under another id, and leaves its tombstones behind.
//!
//! A scan passes every removed row until a compaction drops it. After 100,000 additions and removals a hash of ten fields would read like one
//! of 100,000. A collection is renewed by chance, about once while as many rows are removed as it has. So it has about as many tombstones as
//! rows, and each removal pays for one more write.

use super::{Members, View};
use crate::{
    Failure, ReadError,
    format::record::{Elements, Payload},
    limits,
    view::random::Stream,
};
use bytes::Bytes;

impl View<'_> {
    /// All elements of a collection that is to be written anew; none where it stays as it is.
    pub(super) fn elements_to_renew(&self, members: &Members) -> Result<Option<Vec<(Bytes, Bytes)>>, Failure> {
        let (rows, bytes_max) = (members.state.records(), self.facts.effect_bytes_max / limits::RENEWED_SHARE);
        // What this command wrote under a new id must be named by a record, or nobody would reclaim it.
        let is_old = matches!(members.state.elements, Elements::Apart(Payload::Under(_))) && !members.is_new;
        let is_small = rows <= limits::RENEWED_ROWS_MAX && !members.has_stale_rows();
        // A renewal must not make a command too large.
        let has_room = self.effect_bytes <= bytes_max;
        if !(members.removed_rows > 0 && is_old && is_small && has_room)
            || Stream::new(self.random() ^ self.hlc.as_u64()).below(rows.max(1)) >= members.removed_rows
        {
            return Ok(None);
        }
        match self.gather_elements(members, bytes_max) {
            // It is not worth a wait for the disk or the bucket.
            Err(Failure::Read(ReadError::Cold | ReadError::Absent | ReadError::Frozen(_))) => Ok(None),
            gathered => gathered,
        }
    }
}
