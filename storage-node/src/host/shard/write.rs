//! The leader's write path: from a queued command, or a step of its own, to a proposed entry.

pub(in crate::host) mod access_times;
pub(in crate::host) mod admission;
pub(in crate::host) mod blocking;
pub(in crate::host) mod evaluate;
pub(in crate::host) mod expiry;
pub(in crate::host) mod invalidation;
pub(in crate::host) mod maintenance;
pub(in crate::host) mod offload;
pub(in crate::host) mod prefetch;
pub(in crate::host) mod staging;
pub(in crate::host) mod thaw;
