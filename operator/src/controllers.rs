//! One controller for each kind, and one pass for each object: what is seen of it, what is decided, what is done, and what is said.

pub mod backup;
pub mod cluster;
pub mod load;
pub mod object_store;
pub mod restore;
pub mod scheduled_backup;
