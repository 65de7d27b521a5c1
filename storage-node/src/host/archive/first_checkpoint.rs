//! Shards that ran before their cluster had an archive. Their old log is gone, so their archive begins with a checkpoint.
//!
//! ```text
//! log of the shard   ░░░░░░░░░░░░░░░│━━━━━━━━━━◆━━━━━━━━━━►     ━ uploaded
//!                                  lead    checkpoint 0: from here on it can be restored
//! ```
//!
//! Until then no node keeps log for the archive or refuses writes for it: the first upload may take hours, and any log that is missed meanwhile
//! costs only another checkpoint.

use super::{
    checkpoint::{last_document, last_number},
    log::Tier,
};
use crate::{
    host::{Host, shard::replica::Replica},
    limits,
};
use strata_base::planted::{Mistake, planted};
use strata_engine::tier::archive::{ArchiveEvent, Position};
use strata_raft_group::Start;

impl Tier {
    /// Whether nothing of the shard is archived as far as this replica knows, and it may hold data from before the archive.
    pub(in crate::host) fn awaits_first_checkpoint<T>(&self, replica: &Replica<T>) -> bool {
        let is_added = |open: &super::log::Open| open.first.shard(replica.shard).is_some_and(|shard| shard.added_at().is_some());
        !replica.is_archived_at_all() && self.open.as_ref().is_none_or(is_added)
    }

    /// Tells the archive that the replica leads, and from where on its log is to be uploaded.
    pub(in crate::host) fn lead_event<T>(&self, replica: &Replica<T>) -> ArchiveEvent {
        let (shard, committed) = (replica.shard, replica.applied.index);
        let applied = Position { index: committed, hlc: replica.applied.hlc };
        // Nobody counts the bytes of old entries: a round is about this long.
        let bytes = |after: Position| committed.saturating_sub(after.index.max(replica.group.truncated().0)) * limits::ENTRY_BYTES_GUESS;
        if self.awaits_first_checkpoint(replica) && last_number(replica).is_none_or(|number| number == 0) {
            let agreed = last_document(replica).map(|first| Position { index: first.at.index, hlc: first.at.hlc });
            let after = agreed.unwrap_or(applied);
            ArchiveEvent::LeadAdded { shard, after, committed, bytes: bytes(after) }
        } else {
            let archived = if planted(Mistake::ArchivedAssumed) { applied } else { replica.archived };
            ArchiveEvent::Lead { shard, fork_epoch: 0, archived, committed, bytes: bytes(replica.archived) }
        }
    }
}

impl<T> Host<T> {
    /// Whether the node keeps the log of this replica until it is archived.
    pub(in crate::host) fn keeps_log_for_archive(&self, replica: &Replica<T>) -> bool {
        self.tier.as_ref().is_some_and(|tier| !tier.settings.read_only && !tier.awaits_first_checkpoint(replica))
    }
}

impl<T> Replica<T> {
    /// Whether the bucket is known to hold more of the shard than its empty beginning.
    pub(in crate::host) fn is_archived_at_all(&self) -> bool {
        self.archived.index > Start::ORIGIN
    }
}
