//! What concerns the whole node.

pub(super) mod gossip;
pub(super) mod orders;
pub(super) mod readiness;
pub(super) mod report;
pub(super) mod shutdown;
pub(super) mod tables;
