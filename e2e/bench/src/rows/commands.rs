//! Rows about the cost of commands, mostly beside another server.

pub mod collections;
pub mod consumers;
pub mod families;
pub mod keyrange;
pub mod queue;
pub mod rivals;
pub mod strings;
pub mod transactions;
pub mod walks;
pub mod wear;
