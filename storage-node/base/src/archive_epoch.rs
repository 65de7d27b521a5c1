//! Which of an incarnation's archives something belongs to.

use serde::{Deserialize, Serialize};

/// Zero for the first archive of an incarnation. For one that replaces an abandoned archive: when the operator began it, in seconds since the
/// Unix epoch. It only grows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ArchiveEpoch(pub u32);

impl ArchiveEpoch {
    /// Whether it is left out of encodings, so that they stay those of older builds.
    pub fn is_first(&self) -> bool {
        self.0 == 0
    }

    /// The number under which a shard agrees on a document of this archive. It is above the numbers of all earlier archives.
    pub fn qualify(self, number: u64) -> u64 {
        (u64::from(self.0) << 32) | number
    }

    /// The archive and the document's own number: the inverse of [`ArchiveEpoch::qualify`].
    pub fn split(qualified: u64) -> (ArchiveEpoch, u64) {
        (ArchiveEpoch((qualified >> 32) as u32), qualified & u64::from(u32::MAX))
    }
}
