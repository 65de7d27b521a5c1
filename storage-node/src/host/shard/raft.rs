//! Replication: from a Raft group to the log, the tablet and the other members.

pub(super) mod append;
pub(super) mod apply;
pub(super) mod group_commit;
pub(super) mod lag;
pub(super) mod leadership;
pub(super) mod log_bound;
pub(super) mod log_truncation;
pub(super) mod membership;
pub(super) mod messages;
pub(super) mod ready;
pub(super) mod snapshot;
pub(super) mod snapshot_transfer;
