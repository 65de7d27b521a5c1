//! The shell: everything that touches sockets, files, threads and time. What it decides is how to wait; what to do is decided by the host.

pub mod admin;
pub mod client;
#[cfg(feature = "disk")]
pub mod disk;
pub mod governor;
pub mod integrity;
pub mod peer;
pub mod runtime;
pub mod s3;
pub mod tls;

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
