//! Which writes a node refuses, and why: a full disk, a full archive log, or an archive that somebody else continues.

use crate::host::shard::context::LoopContext;
use strata_base::planted::{Mistake, planted};
use strata_engine::tier::archive::Fence;
use strata_kv::{ErrorReply, command::Spec};

impl<T> LoopContext<'_, T> {
    /// Whether this node may propose anything of its own accord: keys that expire, documents to agree on.
    pub(crate) fn may_propose(&self) -> bool {
        !self.node.is_reserve_spent() && !self.archive.is_behind()
    }

    pub(super) fn refusals(&self) -> Refusals {
        let full = self.node.is_disk_full().then_some(DISK_FULL);
        let of_writes = match self.archive.memory.fence {
            Some(Fence::TakenOver) if planted(Mistake::TakeoverIgnored) => None,
            Some(Fence::TakenOver) => Some(TAKEN_OVER),
            Some(Fence::Superseded) => Some(SUPERSEDED),
            None => self.node.is_reserve_spent().then_some(RESERVE_SPENT),
        };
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

const TAKEN_OVER: ErrorReply = ErrorReply::fixed(
    "MISCONF writes are disabled: another node or cluster has taken the archive's path over; use that one, or restore from the archive",
);

const SUPERSEDED: ErrorReply = ErrorReply::fixed(
    "MISCONF writes are disabled: the archive has gone on without this data, because the volumes were rolled back or a copy of them was started; \
     use that copy, or restore from the archive",
);

const DISK_FULL: ErrorReply =
    ErrorReply::fixed("OOM command not allowed when the disk is below its reserve of free space: delete data, or grow the volume");

const RESERVE_SPENT: ErrorReply = ErrorReply::fixed(
    "OOM writes are disabled, even deletes: the disk is below half of its reserve of free space; grow the volume, or free disk space",
);

const ARCHIVE_FULL: ErrorReply = ErrorReply::fixed(
    "OOM command not allowed when the log that is not archived yet has reached its bound: see the conditions of the KVCluster",
);
