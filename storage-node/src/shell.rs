//! The shell: everything that touches sockets, files, threads and time. What it decides is how to wait; what to do is decided by the host.

pub mod access;
pub mod api;
pub mod api_client;
mod blocked_keys;
pub mod bucket;
pub mod client_stream;
pub mod clients;
pub mod clock;
#[cfg(feature = "disk")]
pub mod compactor;
mod completions;
pub mod connection;
pub mod deadline;
pub mod driver;
pub mod files;
pub mod forward;
pub mod inbox;
pub mod latencies;
pub mod leave;
pub(crate) mod local_node;
pub mod machine;
pub mod metrics;
pub mod mounted;
pub mod node;
pub mod objects;
pub mod pace;
pub mod peer_client;
mod peer_connector;
pub mod peer_server;
pub mod per_cpu;
pub mod readers;
pub mod reply_codec;
pub mod router;
mod running_scripts;
mod segments;
pub mod server;
pub mod shared;
pub mod snapshot;
pub mod status;
pub mod tls;
pub mod tls_listener;
mod token;
pub mod tracking;
pub mod turns;
pub mod wire;

/// Generated from `proto/peer.proto`.
#[expect(
    missing_docs,
    clippy::allow_attributes,
    clippy::allow_attributes_without_reason,
    reason = "generated code is documented in its source"
)]
pub mod proto {
    tonic::include_proto!("strata.peer.v1");
}
