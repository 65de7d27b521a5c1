//! The warning about `spec.limits` that do not fit the nodes' memory.
//!
//! It is a condition of its own and not a problem: the cluster serves, and an upgrade of the operator must not make it `Degraded`.

use super::status;
use crate::{observation::Observation, sizing};
use strata_crds::{KVClusterSpec, KVClusterStatus};
use strata_node_api::sizing::{Budgets, MEMORY_BYTES_MIN, is_far_too_small};

/// The condition's type. It is present only while it is false.
pub const LIMITS_FIT: &str = "LimitsFit";

const MIB: u64 = 1 << 20;

pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    status.conditions.retain(|condition| condition.type_ != LIMITS_FIT);
    if let Some((reason, message)) = warning(&seen.cluster.spec) {
        status.conditions.push(status::condition(seen, LIMITS_FIT, status::FALSE, reason, &message));
    }
}

/// The reason and the message of the condition.
fn warning(spec: &KVClusterSpec) -> Option<(&'static str, String)> {
    let (memory_bytes, volume_bytes) = (sizing::memory_bytes(spec)?, spec.storage.size.bytes());
    let used = Budgets {
        block_cache_bytes: sizing::block_cache_bytes(spec)?,
        write_buffer_bytes: sizing::write_buffer_bytes(spec)?,
        log_bytes: sizing::log_bytes(spec, volume_bytes),
    };
    let memory_mib = memory_bytes / MIB;
    if sizing::limit_bytes(spec).is_some_and(|limit| limit < used.memory_bytes_needed()) {
        let needed_mib = used.memory_bytes_needed().max(MEMORY_BYTES_MIN).div_ceil(MIB);
        let or = if memory_bytes < MEMORY_BYTES_MIN { "" } else { ", or remove spec.limits.blockCache and spec.limits.writeBuffer" };
        let message = format!(
            "block cache and memtables do not fit into {memory_mib}Mi of memory: raise spec.resources.limits.memory to {needed_mib}Mi or more{or}"
        );
        return Some(("MemoryTooSmall", message));
    }
    let shares = Budgets::of_memory(memory_bytes).on_volume(volume_bytes);
    let sizes = [
        ("blockCache", used.block_cache_bytes, shares.block_cache_bytes),
        ("writeBuffer", used.write_buffer_bytes, shares.write_buffer_bytes),
        ("log", used.log_bytes, shares.log_bytes),
    ];
    let small = sizes.into_iter().filter(|(_, used, share)| is_far_too_small(*used, *share));
    let remedies: Vec<String> = small.map(|(field, _, share)| format!("spec.limits.{field} to get {}Mi", share / MIB)).collect();
    let message = format!("spec.limits leaves most of the nodes' {memory_mib}Mi of memory unused: remove {}", remedies.join(", and "));
    (!remedies.is_empty()).then_some(("LimitsTooSmall", message))
}
