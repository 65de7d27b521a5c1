//! The read path: what makes a read linearizable, and which thread does it.

pub(super) mod barrier;
pub(super) mod budget;
pub(super) mod disk;
pub(super) mod follower;
pub(super) mod lease;
pub(super) mod read_index;
