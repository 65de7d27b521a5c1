//! Shards that ran before their cluster had an archive. Their old log is gone, so their archive begins with a checkpoint.
//!
//! ```text
//! log of the shard   ░░░░░░░░░░░░░░░│━━━━━━━━━━◆━━━━━━━━━━►     ━ uploaded
//!                                  lead    checkpoint 0: from here on it can be restored
//! ```
//!
//! Until then no node keeps log for the archive or refuses writes for it: the first upload may take hours, and any log that is missed meanwhile
//! costs only another checkpoint.

use super::ReplicaStatus;
use crate::{host::archive_state::ArchiveState, limits};
use strata_archive::{
    format::documents::ClusterDocument,
    write::log::{ArchiveEvent, Position},
};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};
use strata_raft_group::Start;

/// Whether the bucket is known to hold more of a shard than its empty beginning.
pub(crate) fn is_archived_at_all(archived: Position) -> bool {
    archived.index > Start::ORIGIN
}

/// Whether nothing of a shard is archived as far as a replica knows, and it may hold data from before the archive.
pub(crate) fn awaits_first_checkpoint(shard: ShardId, archived: Position, archive: &ArchiveState) -> bool {
    let is_added = |first: &ClusterDocument| first.shard(shard).is_some_and(|shard| shard.added_at().is_some());
    !is_archived_at_all(archived) && archive.first.as_deref().is_none_or(is_added)
}

impl ReplicaStatus {
    /// Behind which entry the archive needs the log. The past of a child that was split off while the archive ran is its parent's.
    pub(crate) fn archive_start(&self, archive: &ArchiveState) -> Position {
        let is_new = archive.first.as_ref().is_some_and(|first| first.shard(self.shard).is_none());
        let birth = self.last_split().filter(|split| is_new && split.child == self.shard);
        let starts = birth
            .map(|split| (split.point.index, split.point.hlc))
            .into_iter()
            .chain(self.recoveries().iter().filter_map(|recovery| recovery.fork));
        starts.max().filter(|(index, _)| *index > self.archived.index).map_or(self.archived, |(index, hlc)| Position { index, hlc })
    }

    /// The event that tells the archive that the replica leads, and from where on its log is to be uploaded.
    pub(crate) fn lead_event(&self, archive: &ArchiveState) -> ArchiveEvent {
        let (shard, committed) = (self.shard, self.applied.index);
        let applied = Position { index: committed, hlc: self.applied.hlc };
        // Nobody counts the bytes of old entries: a round is about this long.
        let bytes = |after: Position| committed.saturating_sub(after.index.max(self.truncated)) * limits::ENTRY_BYTES_GUESS;
        if awaits_first_checkpoint(shard, self.archived, archive) && self.checkpoint_number().is_none_or(|number| number == 0) {
            let agreed = self.checkpoint_document().map(|first| Position { index: first.at.index, hlc: first.at.hlc });
            let after = agreed.unwrap_or(applied);
            ArchiveEvent::LeadAdded { shard, fork_epoch: self.fork_epoch(), after, committed, bytes: bytes(after) }
        } else {
            let archived = if planted(Mistake::ArchivedAssumed) { applied } else { self.archive_start(archive) };
            ArchiveEvent::Lead { shard, fork_epoch: self.fork_epoch(), archived, committed, bytes: bytes(self.archived) }
        }
    }
}
