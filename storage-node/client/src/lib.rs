//! A client of Redis and Strata that reads and writes keys of any size, for `strata-follow` and `strata-load`.
//!
//! ```text
//! endpoint ─► connection ─► server ─┬─► scan ─► values, plain ─► digest          reading
//!                                   └─► target, restore                          writing into an empty table
//!                                   └─► merge                                    writing into a live one
//! ```
//!
//! - It blocks, and a [`server::Server`] has one connection, which it opens again when it breaks.
//! - Only a clear answer makes a key [absent](key::Content::Absent). An error never does.
//! - Expire times are judged by the servers' clocks.
//!
//! ```
//! use strata_client::wire::{self, Reply};
//!
//! assert_eq!(wire::decode(&mut &b"*1\r\n:7\r\n"[..]).ok(), Some(Reply::Array(vec![Reply::Integer(7)])));
//! ```
//!
//! Not done here, and why: no cluster client for writing, since Strata's plain port routes every command.

pub mod clock;
pub mod connection;
pub mod digest;
pub mod endpoint;
mod error;
pub mod key;
pub mod limits;
pub mod merge;
pub mod output;
pub mod plain;
mod rescan;
pub mod restore;
pub mod scan;
pub mod server;
pub mod source;
pub mod stream;
pub mod target;
mod tls;
pub mod values;
pub mod wire;

pub use error::{Error, Result};
