//! Which writes a node refuses, and why: a full disk, a full archive log, or volumes that were rolled back.

use crate::host::shard::context::LoopContext;
use strata_kv::{ErrorReply, command::Spec};

impl<T> LoopContext<'_, T> {
    /// Whether this node may propose anything of its own accord: keys that expire, documents to agree on.
    pub(crate) fn may_propose(&self) -> bool {
        !self.node.is_reserve_spent() && !self.archive.is_behind()
    }

    pub(super) fn refusals(&self) -> Refusals {
        let full = self.node.is_disk_full().then_some(DISK_FULL);
        let of_writes = if self.archive.is_behind() { Some(VOLUMES_BEHIND) } else { self.node.is_reserve_spent().then_some(RESERVE_SPENT) };
        Refusals {
            of_writes,
            of_growth: full.or_else(|| self.shared.is_archive_full(&self.env.settings, self.archive).then_some(ARCHIVE_FULL)),
        }
    }
}

/// What commands are answered that must not be done now.
pub(crate) struct Refusals {
    /// All that write.
    of_writes: Option<ErrorReply>,
    /// Those that may grow the data.
    of_growth: Option<ErrorReply>,
}

impl Refusals {
    pub(crate) fn of(&self, command: &Spec) -> Option<ErrorReply> {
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
