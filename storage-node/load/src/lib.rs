//! Bulk load and export.
//!
//! | subcommand | from | to |
//! | --- | --- | --- |
//! | [`build`] | files of rows | an archive that a new cluster or table is restored from; on one machine, or in [tasks](build::tasks) on many |
//! | [`apply`] | the same files | a table that serves clients, by ordinary commands |
//! | [`export`] | a table, usually that of a scratch copy | Parquet or RDB files |
//!
//! A build works like this, and `apply` shares its first steps:
//!
//! ```text
//! files, objects ─► JSON, CSV, Parquet ─► cells ─► rows ─► sorted by shard and key, on disk ─► a tablet for each shard ─► the bucket
//! folder, bucket    input, json, csv,     columns,  row                sort                       records, tablet           archive
//!                   parquet               table      ▲
//!              └──► RDB: rdb ────────────────────────┘
//! ```
//!
//! What comes out is the archive of a cluster that never lived. Nodes take it over as they do after a loss: in parallel, resumable, checksummed, and all or
//! nothing. They sort and rewrite nothing, since the files are those of tablets as they would write them.
//!
//! - Rows become records by the functions that commands use, so a tablet holds what commands would have made of it.
//! - The archive exists with its last document, `cluster/0`. A build that ends before leaves nothing that could be restored, and is repeated by the same command.
//! - A path that somebody else has is refused, and nothing below it is touched.
//! - A build deletes only what a build made, on the disk and in the bucket.
//! - Memory is bounded by a setting, and by the largest row.
//! - Nothing is left out in silence: what nodes do not have is an error or is counted, and a mistake is named with file, place and remedy.
//!
//! ```
//! use strata_load::{json, row::Value, table::{Table, TableOptions}};
//!
//! let table = Table { options: &TableOptions::default(), partitions: &[], now_ms: 1_700_000_000_000 };
//! let text = br#"{"key": "user:7", "value": "Ada", "ttl_seconds": 60}"#;
//! let row = json::Rows::new(&text[..], table, &mut json::Seen::default()).next().expect("there is a row").expect("it is sound");
//! assert_eq!((row.value, row.expire_ms), (Value::String("Ada".into()), Some(1_700_000_060_000)));
//! ```
//!
//! Not done here, and why: no table files enter a live table, since its counts, caches, streams and standbys need every write to pass its log (decision 0084).

#[cfg(feature = "disk")]
pub mod apply;
#[cfg(feature = "disk")]
mod archive;
#[cfg(feature = "disk")]
mod bucket;
#[cfg(feature = "disk")]
pub mod build;
pub mod columns;
pub mod csv;
pub mod doubts;
pub mod encoding;
#[cfg(feature = "disk")]
mod error;
pub mod expiry;
#[cfg(feature = "disk")]
pub mod export;
#[cfg(feature = "disk")]
mod folder;
#[cfg(feature = "disk")]
mod format;
#[cfg(feature = "disk")]
mod input;
pub mod json;
pub mod parquet;
#[cfg(feature = "disk")]
mod part;
mod peek;
pub mod rdb;
#[cfg(feature = "disk")]
mod records;
pub mod row;
#[cfg(feature = "disk")]
mod sample;
#[cfg(feature = "disk")]
mod sort;
#[cfg(feature = "disk")]
mod store;
pub mod table;
#[cfg(feature = "disk")]
mod tablet;
#[cfg(feature = "disk")]
mod upload;
#[cfg(feature = "disk")]
mod work_folder;
#[cfg(feature = "disk")]
mod workers;

#[cfg(feature = "disk")]
pub use error::LoadError;
