//! Rows about follower reads, leader transfers, snapshot transfers, splits and the change stream.

pub mod changes;
pub mod moves;
pub mod outrun;
pub mod replicas;
pub mod splits;
pub mod standby;
