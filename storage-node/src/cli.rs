//! The subcommands of `strata-node`, one module each. `run` is the default: a node of a cluster.

pub mod bucket_arguments;
pub mod hot_keys;
#[cfg(feature = "disk")]
pub mod rehearse;
pub mod remove_archive;
#[cfg(feature = "disk")]
pub mod run;
#[cfg(feature = "disk")]
pub mod standalone;
pub mod verify_bucket;
#[cfg(feature = "disk")]
pub mod verify_replicas;
