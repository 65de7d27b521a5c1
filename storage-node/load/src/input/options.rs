//! The flags by which files of rows are read.

use super::Inputs;
use crate::{csv::CsvOptions, rdb, table::TableOptions, work_folder::WorkFolder};
use clap::Args;
use serde::{Deserialize, Serialize};
use std::io;

/// How files are read.
#[derive(Args, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct InputOptions {
    /// Load only this database of RDB files, as database 0. By default every key stays in its database.
    #[arg(long)]
    pub database: Option<u64>,
    /// Leave out what nodes do not support, such as the values of modules, and say how much it was.
    #[arg(long)]
    pub skip_unsupported: bool,
    /// Number of keys that the summary shows with their values; 0 keeps all data out of it.
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(..=1_000))]
    pub show_keys: u16,
    #[command(flatten)]
    pub table: TableOptions,
    #[command(flatten)]
    pub csv: CsvOptions,
}

impl InputOptions {
    /// Readers that have read nothing yet. Times to live count from `now_ms`, in milliseconds since the Unix epoch.
    pub fn inputs(&self, work: &WorkFolder, now_ms: u64) -> io::Result<Inputs<'_>> {
        Ok(Inputs {
            rdb: rdb::Options { database: self.database, skips_unsupported: self.skip_unsupported },
            table: &self.table,
            csv: &self.csv,
            now_ms,
            spool: work.folder("input")?.join("copy.parquet"),
            digest: Default::default(),
            left_out: Default::default(),
            doubts: Default::default(),
        })
    }
}
