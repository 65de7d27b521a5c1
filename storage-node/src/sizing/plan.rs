//! How the account and the block cache share a node's memory.
//!
//! ```text
//! │ base │ memtables │ record cache │ block cache ◄──────► account │ 20%: allocator, sockets, page cache │
//! ```

use strata_node_api::sizing::Budgets;

/// The memory of an idle node, in bytes: stacks, queues and the allocator's caches.
pub const BASE_BYTES: u64 = 20 << 20;

/// The share of the memory that is planned with, in percent.
const PLANNED_PERCENT: u64 = 80;

/// The least share of the account, in percent.
const ACCOUNT_PERCENT_MIN: u64 = 20;

/// The division of a node's memory, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The memory that the process stays within.
    pub limit_bytes: u64,
    /// The capacity of the account.
    pub account_bytes: u64,
    /// RocksDB's block cache while it lends nothing.
    pub block_cache_bytes_max: u64,
    /// The budget of the memtables while the block cache has something to lend.
    pub memtable_bytes_max: u64,
}

impl Plan {
    /// Gives the account all that caches and memtables can spare.
    pub fn new(limit_bytes: u64, budgets: Budgets) -> Plan {
        let percent = limit_bytes / 100;
        let account_bytes = (percent * PLANNED_PERCENT).saturating_sub(fixed_bytes(budgets)).max(percent * ACCOUNT_PERCENT_MIN);
        Plan {
            limit_bytes,
            account_bytes,
            block_cache_bytes_max: budgets.block_cache_bytes - record_cache_bytes(budgets),
            memtable_bytes_max: budgets.write_buffer_bytes,
        }
    }

    /// The capacity of the block cache while so much of the account is used, and so much more is taken that nobody has counted.
    pub fn block_cache_bytes(&self, used_bytes: u64, uncounted_bytes: u64) -> u64 {
        let kept = kept_bytes(self.block_cache_bytes_max);
        let spare = self.account_bytes.saturating_sub(used_bytes).min(self.block_cache_bytes_max - kept);
        kept + spare.saturating_sub(uncounted_bytes)
    }
}

/// The least memory in which these sizes leave an account.
pub(super) fn memory_bytes_needed(budgets: Budgets) -> u64 {
    budgets.memory_bytes_needed().max(fixed_bytes(budgets).saturating_mul(100) / (PLANNED_PERCENT - ACCOUNT_PERCENT_MIN))
}

pub(super) fn record_cache_bytes(budgets: Budgets) -> u64 {
    budgets.block_cache_bytes / 4
}

/// What a block cache never lends: indexes and filters need it.
fn kept_bytes(block_cache_bytes: u64) -> u64 {
    block_cache_bytes / 8
}

fn fixed_bytes(budgets: Budgets) -> u64 {
    let records = record_cache_bytes(budgets);
    (BASE_BYTES + records + kept_bytes(budgets.block_cache_bytes - records)).saturating_add(budgets.write_buffer_bytes)
}
