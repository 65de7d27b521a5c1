//! What a run leaves behind.

use crate::schedule::steps::Step;
use strata_e2e::history::History;

/// How much happened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// Commands that were acknowledged.
    pub operations: u64,
    /// Faults that made a difference, those of the store's requests aside.
    pub faults: u64,
    /// Leaders beyond the first of each shard.
    pub leader_changes: u64,
    /// Restores after the loss of everything.
    pub restores: u64,
    /// Tablets of scratch copies that were compared with their parents.
    pub copied_tablets: u64,
    /// Splits that were published.
    pub splits: u64,
    /// Those of them that were published while an earlier one was still trimming.
    pub concurrent_splits: u64,
    /// Shards that went on from a survivor.
    pub recoveries: u64,
    /// Digests that two replicas told of the same entry.
    pub agreed: u64,
    /// Uploads of segments that succeeded, and those that failed.
    pub segment_uploads: (u64, u64),
    /// Requests to delete a log object of an earlier incarnation that succeeded.
    pub earlier_deletions: u64,
    /// Requests to replace a cluster document with a tombstone.
    pub freed_documents: u64,
    /// When the faults ended: the first cluster document whose processes count, and the newest one.
    pub needed_documents: (u64, u64),
    /// The floor of that newest document, in milliseconds since the run began.
    pub floor_millis: u64,
    /// Whether that document says that retention has forgotten a process.
    pub has_forgotten_lives: bool,
    /// Backups of earlier incarnations that were restored at the end.
    pub earlier_backups: u64,
    /// Backups that were restored from an archive with an index of backups.
    pub indexed_backups: u64,
    /// Processes that ended.
    pub crashes: u64,
    /// Machines that were drained with their disks.
    pub drained: u64,
    /// Stores that their peers showed to have lost writes.
    pub rollbacks_found: u64,
    /// Stores that found at their start that their log has lost writes.
    pub damaged_logs: u64,
    /// Damaged tablets that the scrub found before any read.
    pub scrub_findings: u64,
    /// Quarantined stores that were discarded.
    pub discarded: u64,
    /// Total losses amid which a new store joined.
    pub losses_in_turn: u64,
    /// Attach-first restores amid which a majority of a shard restarted.
    pub majority_restarts: u64,
    /// Restores that lost volumes, a machine or the operator.
    pub setbacks: u64,
    /// Disasters that were played to their end.
    pub disasters: u64,
    /// Outages that lasted for so long that operators had to report them.
    pub long_outages: u64,
    /// Snapshots that leaders sent.
    pub snapshots: u64,
    /// Reads that a leader answered by its lease.
    pub leased_reads: u64,
    /// Reads that a follower answered.
    pub follower_reads: u64,
    /// Values that clients read from the bucket.
    pub cold_reads: u64,
    /// The slabs among those.
    pub slab_reads: u64,
    /// Restored tablets that were compared with their parents.
    pub restored_tablets: u64,
    /// Loads that clients saw replace the named table.
    pub loads: u64,
    /// Reconcile passes that operators began.
    pub operator_passes: u64,
    /// Transfers of leaders that they decided on for load.
    pub load_moves: u64,
    /// Commands of clients that a quota has refused.
    pub quota_refusals: u64,
    /// Leaders that were seen to leave a slow disk.
    pub shed_leaders: u64,
    /// Requests of applications that ended.
    pub application_requests: u64,
    /// Their writes that were refused for want of memory.
    pub memory_refusals: u64,
    /// What consumers and mirrors did.
    pub streams: StreamCounts,
    /// What became of transactions across shards.
    pub transactions: TransactionCounts,
}

/// What became of transactions across shards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TransactionCounts {
    /// Those that were acknowledged.
    pub committed: u64,
    /// Calls of their clients whose outcome stayed unknown.
    pub unknown: u64,
    /// Recoveries that leaders asked for.
    pub recoveries: u64,
    /// Restores that were audited.
    pub restores: u64,
    /// The intents that those had.
    pub restored_intents: u64,
}

/// A simulation that ended well.
pub struct Played {
    /// The hash of everything that happened.
    pub trace: u64,
    /// What the clients saw.
    pub history: History,
    /// What happened, in one line.
    pub summary: String,
    /// How much happened.
    pub counts: Counts,
    /// The steps at which processes ended, and whether those were done.
    pub ends: Vec<(Step, bool)>,
}

/// How much consumers and mirrors did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamCounts {
    /// Events that consumers got.
    pub events: u64,
    /// Those that told of a forced recovery.
    pub resets: u64,
    /// Reads of history that found entries in the bucket.
    pub bucket_reads: u64,
    /// Reads that rightly ended with CHANGESLOST.
    pub lost: u64,
    /// Changes in the batches that standbys acknowledged.
    pub mirrored: u64,
    /// Those whose values came in staged parts.
    pub staged: u64,
    /// Planned switchovers that were completed.
    pub switchovers: u64,
    /// Seeds that became standbys.
    pub seeds: u64,
}
