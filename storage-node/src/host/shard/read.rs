//! The read path: what makes a read linearizable, and which thread does it.

pub(in crate::host) mod budget;
pub(in crate::host) mod disk;
pub(in crate::host) mod follower;
pub(in crate::host) mod lease;
pub(in crate::host) mod read_index;
