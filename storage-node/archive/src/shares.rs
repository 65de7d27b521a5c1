//! How much of a node's memory each kind of transfer may hold.
//!
//! Each kind has a share of its own, so a stalled one holds up no other. A single entry, part or value may exceed its share, or it could never
//! move. Machines also have fixed limits, beyond which more memory would not make them faster.

/// Shares of the memory that a node has beside its caches.
#[derive(Clone, Copy, Debug)]
pub struct Shares {
    /// Committed entries that wait for their upload, and log objects in flight.
    pub log_bytes: u64,
    /// The parts of all checkpoints.
    pub checkpoint_bytes: u64,
    /// A fetch on a node that has no replica yet.
    pub restore_bytes: u64,
    /// A fetch beside replicas: a load, or the recovery of a shard.
    pub load_bytes: u64,
    /// Replayed entries that may not be flushed yet. They lie in memtables, whose own budget is nearly as large.
    pub unflushed_bytes: u64,
    /// One absent file of an attach-first restore, and the smaller ones that are fetched beside it.
    pub backfill_bytes: u64,
    /// Segments that are being filled or uploaded, and reads from old ones.
    pub tiering_bytes: u64,
    /// Cold values that writes wait for.
    pub thaw_bytes: u64,
    /// Cold values that clients read.
    pub cold_read_bytes: u64,
    /// Maximum number of requests in flight. Each takes a connection, whose buffer grows to 400 KiB.
    pub requests: usize,
}

impl Shares {
    /// The number of threads that replay a log. Each needs entries of the restore's share to work on, and about as much to decode them.
    pub fn replay_threads(&self, cores: usize) -> usize {
        const BYTES_PER_THREAD: u64 = 6 << 20;
        cores.min((self.restore_bytes.min(crate::limits::FETCH_BYTES_MAX) / BYTES_PER_THREAD) as usize).max(1)
    }

    /// Divides the capacity of the node's account.
    pub fn of(capacity_bytes: usize) -> Shares {
        let bytes = capacity_bytes as u64;
        Shares {
            log_bytes: bytes / 8,
            checkpoint_bytes: bytes / 8,
            restore_bytes: bytes / 4,
            load_bytes: bytes / 8,
            unflushed_bytes: bytes / 3,
            backfill_bytes: bytes / 16,
            tiering_bytes: bytes / 8,
            thaw_bytes: bytes / 16,
            cold_read_bytes: bytes / 8,
            requests: (bytes / (3 << 20)).max(16) as usize,
        }
    }
}
