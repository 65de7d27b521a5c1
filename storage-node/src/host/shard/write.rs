//! The leader's write path: from a queued command, or a step of its own, to a proposed entry.

pub(super) mod access_times;
pub(super) mod admission;
pub(super) mod blocking;
pub(super) mod evaluate;
pub(super) mod expiry;
pub(super) mod invalidation;
pub(super) mod maintenance;
pub(super) mod offload;
pub(super) mod prefetch;
pub(super) mod staging;
pub(super) mod thaw;
