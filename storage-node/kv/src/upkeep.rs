//! What a shard's leader does without a client. Each step is evaluated over a [`View`](crate::View), and its effects go into an entry like those of a command.

pub mod expiry;
pub mod tiering;
pub mod trim;
