//! The storage node: sockets, files, threads and time around the pure rooms.

pub mod agreement;
pub mod bridge;
pub mod bucket_arguments;
pub mod clock;
pub mod config;
pub mod descriptor;
#[cfg(test)]
mod formats;
pub mod host;
pub mod limits;
pub mod pipeline;
pub mod remove_archive;
pub mod routes;
#[cfg(feature = "disk")]
pub mod run;
pub mod segment_rows;
pub mod shell;
pub mod sizing;
#[cfg(feature = "disk")]
pub mod standalone;
pub mod verify_bucket;
#[cfg(feature = "disk")]
pub mod verify_replicas;
