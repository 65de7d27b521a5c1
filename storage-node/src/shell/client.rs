//! Redis clients: their ports, their connections, and the way of a command to its shard.

pub mod access;
pub(super) mod blocked_keys;
pub mod cluster_settings;
pub(super) mod completions;
pub mod connection;
pub mod eviction;
pub mod latencies;
pub mod listener;
pub mod local_node;
pub mod messages;
pub mod node_view;
pub mod registry;
pub mod router;
pub(super) mod running_scripts;
pub mod stream;
pub mod tracking;
