//! The state of connections and of their node: who they are, what they have selected, queued or subscribed to, and what the node counts of them.
//!
//! This layer and [`command`](crate::command) need each other: a session admits calls by their rows, and some commands change the session.

pub mod acl;
pub mod changes;
pub mod consumer;
pub mod cross_shard;
pub mod long_replies;
pub mod pubsub;
pub mod session;
pub mod settings;
pub mod shared;
pub mod statistics;
pub mod tracking;
pub mod transaction;
pub mod watches;
