//! The threads, queues and clocks around the host.

pub mod clock;
#[cfg(feature = "disk")]
pub mod compactor;
pub mod deadline;
pub mod files;
pub mod inbox;
mod log_writer;
pub mod per_cpu;
pub mod rate_limit;
pub mod readers;
pub mod resources;
mod retired_tablets;
pub mod shutdown;
pub mod slowest_turn;
pub mod threads;
pub(super) mod token;
mod workers;
