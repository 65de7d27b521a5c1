//! Which writes a node refuses, and why: a full disk, a full archive log, or volumes that were rolled back.

use crate::host::Host;
use strata_kv::{ErrorReply, command::Spec};

impl<T> Host<T> {
    /// Whether what grows data is refused. The disk is looked at about once a second, and later while it is busy: what was written since then counts
    /// as gone three times, for the log, for the tablets' files, and for their compaction.
    pub(in crate::host) fn is_disk_full(&self) -> bool {
        self.has_less_than(self.disk.reserve_bytes)
    }

    /// Whether nothing at all is written any more: what is left of the reserve is for what other nodes lead, and for compactions.
    fn is_reserve_spent(&self) -> bool {
        self.has_less_than(self.disk.reserve_bytes / 2)
    }

    pub(in crate::host) fn has_less_than(&self, bytes: u64) -> bool {
        const TIMES_WRITTEN: u64 = 3;
        let free = self.disk.free_bytes.saturating_sub(TIMES_WRITTEN * self.written_since_look);
        self.disk.total_bytes > 0 && free < bytes
    }

    /// Whether this node may propose anything of its own accord: keys that expire, documents to agree on.
    pub(in crate::host) fn may_propose(&self) -> bool {
        !self.is_reserve_spent() && !self.is_behind()
    }

    pub(in crate::host) fn refusals(&self) -> Refusals {
        let full = self.is_disk_full().then_some(DISK_FULL);
        let of_writes = if self.is_behind() { Some(VOLUMES_BEHIND) } else { self.is_reserve_spent().then_some(RESERVE_SPENT) };
        Refusals { of_writes, of_growth: full.or_else(|| self.is_archive_full().then_some(ARCHIVE_FULL)) }
    }
}

/// What commands are answered that must not be done now.
pub(in crate::host) struct Refusals {
    /// All that write.
    of_writes: Option<ErrorReply>,
    /// Those that may grow the data.
    of_growth: Option<ErrorReply>,
}

impl Refusals {
    pub(in crate::host) fn of(&self, command: &Spec) -> Option<ErrorReply> {
        let of_writes = self.of_writes.clone().filter(|_| command.is_write());
        of_writes.or_else(|| self.of_growth.clone().filter(|_| command.denies_oom()))
    }
}

const VOLUMES_BEHIND: ErrorReply = ErrorReply::fixed(
    "MISCONF writes are disabled: the volumes were rolled back to an older state than the archive holds; see the conditions of the KVCluster",
);

const DISK_FULL: ErrorReply =
    ErrorReply::fixed("OOM command not allowed when the disk is below its reserve of free space: delete data, or grow the volume");

const RESERVE_SPENT: ErrorReply = ErrorReply::fixed(
    "OOM writes are disabled, even deletes: the disk is below half of its reserve of free space; grow the volume, or free disk space",
);

const ARCHIVE_FULL: ErrorReply = ErrorReply::fixed(
    "OOM command not allowed when the log that is not archived yet has reached its bound: see the conditions of the KVCluster",
);
