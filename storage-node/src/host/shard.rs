//! The replicas of a node.

pub(super) mod consistency_check;
pub(super) mod facts;
pub(super) mod open_tablet;
pub(super) mod raft;
pub(super) mod read;
pub(super) mod replica;
pub(super) mod start;
pub(super) mod tick;
pub(super) mod write;
