//! Replication: from a Raft group to the log, the tablet and the other members.

pub(in crate::host) mod apply;
pub(in crate::host) mod group_commit;
pub(in crate::host) mod lag;
pub(in crate::host) mod log_bound;
pub(in crate::host) mod ready;
pub(in crate::host) mod snapshot;
pub(in crate::host) mod snapshot_transfer;
