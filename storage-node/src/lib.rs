//! The storage node: sockets, files, threads and time around the pure rooms.

pub mod agreement;
pub mod bridge;
pub mod change_stream;
pub mod cli;
pub mod clock;
pub mod config;
pub mod descriptor;
#[cfg(test)]
#[path = "formats/tests.rs"]
mod formats;
pub mod host;
pub mod limits;
pub mod memory;
pub mod pipeline;
pub mod routes;
pub mod shell;
pub mod sizing;
