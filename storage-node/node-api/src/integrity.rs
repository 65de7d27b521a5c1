//! What a node reports of damage on its disk, and of its search for it.

use serde::{Deserialize, Serialize};
use strata_base::ShardId;

/// Whether a store holds what was written to it. Older builds report the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Integrity {
    /// Why the store may have forgotten a vote or an acknowledged entry. It then reports no replicas, is silent towards its peers, and obeys only
    /// [`DiscardStore`](crate::OrderKind::DiscardStore) and [`AcceptLoss`](crate::OrderKind::AcceptLoss). If its identity is unreadable, it reports as
    /// an empty store with another id at every start.
    pub quarantine: Option<String>,
    /// Replicas that are known to be damaged, and are not repaired yet.
    pub damaged: Vec<DamagedReplica>,
    /// None where scrubbing is off.
    pub scrub: Option<ScrubReport>,
}

impl Integrity {
    /// Whether it has nothing to say.
    pub fn is_default(&self) -> bool {
        *self == Integrity::default()
    }
}

/// A replica that is no sound copy of its shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DamagedReplica {
    /// Its shard.
    pub shard: ShardId,
    /// What is wrong, and in which file.
    pub reason: String,
}

/// How far a node is with reading all its files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ScrubReport {
    /// The time from the start of one pass to that of the next, in milliseconds.
    pub interval_millis: u64,
    /// When the last complete pass ended, in milliseconds since the Unix epoch.
    pub completed_millis: Option<u64>,
    /// The number of damaged files that it found.
    pub damaged_files: u64,
    /// What is wrong with the first few of them.
    pub findings: Vec<String>,
    /// Bytes that the pass under way has read.
    pub done_bytes: u64,
    /// About how many bytes that pass has to read; 0 between passes.
    pub total_bytes: u64,
}
