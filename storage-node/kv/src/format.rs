//! What is stored or replicated, as bytes: records, log entries, the change stream's notes, and Redis's own encodings.
//!
//! Each is a public format, documented in its file and kept by fixtures. Nothing here reads a tablet.

pub mod change_stream;
pub mod cold;
pub(crate) mod counts;
pub(crate) mod effect;
pub mod entry;
pub(crate) mod error;
pub(crate) mod geo;
pub(crate) mod hyperloglog;
pub mod intent;
pub mod library;
pub mod mirror;
pub mod rdb;
pub mod record;
pub mod slab;
