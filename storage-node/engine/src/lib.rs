//! What survives a process: tablets, the log store, and the store's identity.
//!
//! ```text
//!            ┌── tablet (RocksDB, one per replica) ── flush ──► files ── checkpoint ──┐
//!  host ─────┤                                                                        ├──► strata-archive
//!            └── log (raft-engine, one per node) ──── fsync ──► files                 │
//!                                        committed entries ───────────────────────────┘
//! ```
//!
//! Every port has a version in memory with the crash behaviour of the real one, so that a simulator runs without RocksDB: that sits
//! behind the feature `disk`.
//!
//! - Only `tablet::rocks` names RocksDB, and only `log::raft_engine` names raft-engine.
//! - A write to a tablet is not durable until a flush; a write to the log is durable when it says so. After a failed write of the log the
//!   process must stop.
//! - No Redis semantics here, and no Raft: keys, values, entries and records are bytes.
//!
//! ```
//! use strata_base::ShardId;
//! use strata_engine::tablet::{MemoryTabletStore, TabletChange, TabletFamily, TabletStore};
//!
//! let store = MemoryTabletStore::default();
//! let tablet = store.create(ShardId(1), 1).expect("memory never fails");
//! tablet.write(vec![TabletChange::Put(TabletFamily::Meta, "key".into(), "value".into())]).expect("memory never fails");
//! store.crash(|_| 0);
//! assert_eq!(tablet.get(TabletFamily::Meta, b"key"), Ok(None), "what was not flushed is gone");
//! ```
//!
//! Not done here, and why: files of rows are read by `strata-load`, which hands in records in their order.

mod error;
mod fields;
pub mod identity;
pub mod log;
pub mod small_file;
pub mod tablet;
#[cfg(all(test, feature = "disk"))]
mod traces;

pub use error::EngineError;
