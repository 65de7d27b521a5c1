//! How a node's memory is divided. The operator and the node both use this, so they arrive at the same sizes.
//!
//! | use | share of the memory | bounds |
//! | --- | --- | --- |
//! | block cache | 35% | at least 8 MiB |
//! | memtables | 12% | 8 MiB to 4 GiB |
//! | Raft log, on disk | 25% | 16 MiB to 2 GiB, and at most an eighth of the volume |
//!
//! The other half of the memory is left to the page cache, the connections and the log's index.
//!
//! The operator writes the results into the configuration of pods, so a change of these numbers restarts every cluster that does not state its own.

const MIB: u64 = 1 << 20;

/// The smallest block cache and the smallest total of memtables that are chosen, in bytes.
const CACHE_BYTES_MIN: u64 = 8 * MIB;

/// Maximum total of memtables that is chosen, in bytes. The largest log forces flushes before they hold more.
const WRITE_BUFFER_BYTES_MAX: u64 = 4_096 * MIB;

/// The smallest log budget that is chosen, in bytes.
pub const LOG_BYTES_MIN: u64 = 16 * MIB;

/// Maximum log budget that is chosen, in bytes. Up to half of it is replayed after a crash, which takes about a minute for small rows.
const LOG_BYTES_MAX: u64 = 2_048 * MIB;

/// Memory that a node needs beside block cache and memtables even when it is nearly idle, in bytes.
pub const OVERHEAD_BYTES: u64 = 64 * MIB;

/// The least memory that has room for its shares and [`OVERHEAD_BYTES`], in bytes.
pub const MEMORY_BYTES_MIN: u64 = 128 * MIB;

/// The sizes that follow from a node's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budgets {
    /// RocksDB's block cache and the record cache together, in bytes.
    pub block_cache_bytes: u64,
    /// All memtables together, in bytes.
    pub write_buffer_bytes: u64,
    /// Size of the Raft log above which memtables are flushed, in bytes.
    pub log_bytes: u64,
}

impl Budgets {
    /// The defaults of versions that did not look at the memory. The API server wrote them into every KVCluster of that time.
    pub const FIXED: Budgets = Budgets { block_cache_bytes: 128 * MIB, write_buffer_bytes: 64 * MIB, log_bytes: 512 * MIB };

    /// The shares of a memory, in whole MiB.
    pub fn of_memory(memory_bytes: u64) -> Budgets {
        let percent = |percent: u64| memory_bytes / MIB * percent / 100 * MIB;
        Budgets {
            block_cache_bytes: percent(35).max(CACHE_BYTES_MIN),
            write_buffer_bytes: percent(12).clamp(CACHE_BYTES_MIN, WRITE_BUFFER_BYTES_MAX),
            // Replicas are flushed at half of the budget, so less would flush memtables that are not full. More would cost memory: the log's index
            // takes about 100 bytes for each entry.
            log_bytes: percent(25).clamp(LOG_BYTES_MIN, LOG_BYTES_MAX),
        }
    }

    /// The same with a log that fits a volume. A healthy log can reach twice its budget, which then is a quarter of the volume.
    pub fn on_volume(self, volume_bytes: Option<u64>) -> Budgets {
        let fitting = volume_bytes.map_or(u64::MAX, |bytes| (bytes / 8 / MIB * MIB).max(LOG_BYTES_MIN));
        Budgets { log_bytes: self.log_bytes.min(fitting), ..self }
    }

    /// The least memory in which a node can fill its block cache and memtables, in bytes.
    pub fn memory_bytes_needed(self) -> u64 {
        self.block_cache_bytes.saturating_add(self.write_buffer_bytes).saturating_add(OVERHEAD_BYTES)
    }
}

/// Whether a stated size is so far below the one that follows from the memory that it deserves a warning.
pub fn is_far_too_small(stated_bytes: u64, chosen_bytes: u64) -> bool {
    stated_bytes <= chosen_bytes / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mib(budgets: Budgets) -> [u64; 3] {
        [budgets.block_cache_bytes, budgets.write_buffer_bytes, budgets.log_bytes].map(|bytes| bytes / MIB)
    }

    #[test]
    fn the_sizes_stay_as_they_are_since_a_change_restarts_pods() {
        let of = |memory_mib: u64| mib(Budgets::of_memory(memory_mib * MIB));
        assert_eq!(of(0), [8, 8, 16]);
        assert_eq!(of(512), [179, 61, 128]);
        assert_eq!(of(2_048), [716, 245, 512]);
        assert_eq!(of(100 << 10), [35_840, 4_096, 2_048]);
    }

    #[test]
    fn the_shares_fit_every_memory_from_the_minimum_on() {
        for memory_bytes in (0..36).map(|doublings| MEMORY_BYTES_MIN << doublings).chain([u64::MAX]) {
            assert!(Budgets::of_memory(memory_bytes).memory_bytes_needed() <= memory_bytes, "{memory_bytes} bytes");
        }
    }

    #[test]
    fn the_log_fits_the_volume() {
        let log_mib = |volume_mib: Option<u64>| mib(Budgets::FIXED.on_volume(volume_mib.map(|mib| mib * MIB)))[2];
        assert_eq!([None, Some(20 << 10), Some(1_024), Some(64)].map(log_mib), [512, 512, 128, 16]);
    }
}
