//! Work that no client asks for: a leader's steps over its shard, and the mirror's decisions.
//!
//! A step is evaluated over a [`View`](crate::View), and its effects go into an entry like those of a command.

pub mod expiry;
pub mod mirror;
pub mod role;
pub mod tiering;
pub mod trim;
