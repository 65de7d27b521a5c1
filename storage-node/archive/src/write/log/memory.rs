//! The memory of the log archive: half for entries that wait, and half for objects in flight. With little memory the objects are smaller, and as
//! many of them overlap.

use super::Archive;
use crate::limits::{ARCHIVE_BUFFER_BYTES_MAX, LOG_OBJECT_BYTES, LOG_UPLOADS_MAX};
use strata_base::ShardId;

impl Archive {
    /// The same archive in so many bytes. The last read from the log and the last object may each exceed their half.
    #[must_use]
    pub fn within(mut self, memory_bytes: u64) -> Archive {
        self.memory_bytes_max = memory_bytes;
        self
    }

    /// Leaves the entries of a led shard behind an index in its log, until this is called with `None`. Call it before they are given.
    pub fn hold_after(&mut self, shard: ShardId, index: Option<u64>) {
        if let Some(lane) = self.lanes.get_mut(&shard) {
            lane.limit = index.unwrap_or(u64::MAX);
        }
    }

    /// The size of the entries and objects that it holds.
    pub fn memory_bytes(&self) -> u64 {
        self.buffered_bytes() + self.uploads.bytes()
    }

    /// How many more bytes of entries may wait in memory.
    pub fn buffer_room(&self) -> u64 {
        ARCHIVE_BUFFER_BYTES_MAX.min(self.memory_bytes_max / 2).saturating_sub(self.buffered_bytes())
    }

    /// The size at which an object is closed.
    pub(super) fn object_bytes(&self) -> u64 {
        LOG_OBJECT_BYTES.min(self.memory_bytes_max / 2 / LOG_UPLOADS_MAX as u64)
    }

    pub(super) fn has_room_for_upload(&self) -> bool {
        self.uploads.len() < LOG_UPLOADS_MAX && self.uploads.bytes() < self.memory_bytes_max / 2
    }
}
