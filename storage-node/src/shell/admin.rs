//! The ports for the operator, the kubelet and Prometheus.

pub mod api;
pub mod api_client;
pub mod metrics;
mod opening;
pub mod probes;
