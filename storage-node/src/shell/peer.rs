//! Other nodes: Raft messages, forwarded commands and snapshots, over gRPC.

pub mod buffers;
pub mod client;
pub(super) mod connection;
pub(super) mod connector;
pub mod forward;
pub mod server;
pub mod snapshot;
pub mod wire;
