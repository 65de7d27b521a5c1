//! The sizes of a cluster's nodes: those that `spec.limits` states, and for the others their shares of `spec.resources`.
//!
//! The operator writes them as plain numbers under keys that every version of the node knows, so no feature level is needed. Where the spec declares no
//! memory, it leaves block cache and memtables to the node, which can see a limit that a LimitRange has added.

use strata_crds::{KVClusterSpec, Size};
use strata_node_api::sizing::Budgets;

/// The memory that a node is sized for, in bytes: the limit, else the request.
pub fn memory_bytes(spec: &KVClusterSpec) -> Option<u64> {
    limit_bytes(spec).or_else(|| spec.resources.requests.memory.as_ref()?.quantity_bytes())
}

/// The memory limit of a node's container, in bytes.
pub fn limit_bytes(spec: &KVClusterSpec) -> Option<u64> {
    spec.resources.limits.memory.as_ref()?.quantity_bytes()
}

/// The size of the block cache, in bytes; `None` where the node chooses it.
pub fn block_cache_bytes(spec: &KVClusterSpec) -> Option<u64> {
    stated(&spec.limits.block_cache).or(shares(spec).map(|shares| shares.block_cache_bytes))
}

/// The total size of memtables, in bytes; `None` where the node chooses it.
pub fn write_buffer_bytes(spec: &KVClusterSpec) -> Option<u64> {
    stated(&spec.limits.write_buffer).or(shares(spec).map(|shares| shares.write_buffer_bytes))
}

/// The log budget on a volume of this size, in bytes. It is never left to the node, since the archive's bound on the log must not be below it.
pub fn log_bytes(spec: &KVClusterSpec, volume_bytes: Option<u64>) -> u64 {
    stated(&spec.limits.log).unwrap_or(shares(spec).unwrap_or(Budgets::FIXED).on_volume(volume_bytes).log_bytes)
}

fn shares(spec: &KVClusterSpec) -> Option<Budgets> {
    memory_bytes(spec).map(Budgets::of_memory)
}

/// The API server refuses what is not a size. If an older one did not, the field counts as absent.
fn stated(size: &Option<Size>) -> Option<u64> {
    size.as_ref()?.bytes()
}
