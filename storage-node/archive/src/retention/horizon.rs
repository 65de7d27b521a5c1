//! Which moments can be restored: all that the leader of a shard must know to remove segments.

use crate::format::documents::{Backup, ClusterDocument};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

/// The restorable moments by one cluster document. An old one is safe to act on: a backup is recorded only at or above the floor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Horizon {
    /// Every moment from this one on, in milliseconds since the Unix epoch.
    pub floor_ms: u64,
    /// The moments of backups before it. Zero stands for unknown ones.
    pub backups_ms: Vec<u64>,
}

impl Horizon {
    /// By a document that was agreed and reads back.
    pub fn of(document: &ClusterDocument) -> Horizon {
        let floor_ms = document.floor_ms();
        let unknown = document.retention.iter().filter(|kept| !kept.is_expanded()).map(|_| Backup::UNKNOWN_MS);
        let moments = unknown.chain(document.backups().iter().map(|backup| backup.time_ms));
        Horizon { floor_ms, backups_ms: moments.filter(|time_ms| *time_ms < floor_ms).collect() }
    }

    /// The earliest restorable moment.
    pub fn earliest_ms(&self) -> u64 {
        self.backups_ms.iter().copied().fold(self.floor_ms, u64::min)
    }

    /// Whether a restorable moment needs a segment; `detached` is zero while the shard does.
    pub fn needs(&self, attached: Hlc, detached: Hlc) -> bool {
        // Later rounds of a freeze add ticks to `attached`, which may carry into the next millisecond.
        let in_use = attached.millis().saturating_sub(1)..=detached.millis();
        let is_in_backup = self.backups_ms.iter().any(|time_ms| in_use.contains(time_ms)) && !planted(Mistake::BackupSegmentsRemoved);
        detached == Hlc::ZERO || detached.millis() >= self.floor_ms || is_in_backup || self.backups_ms.contains(&Backup::UNKNOWN_MS)
    }
}
