//! From the cells of a table to a row, whichever format they were read from.

use crate::{
    columns::{Columns, Partition, Role, Used},
    expiry::{self, Unit},
    row::{Row, Value, shown},
};
use bytes::Bytes;
use clap::Args;
use serde::{Deserialize, Serialize};

const SHARED_UNIT: &str = "is named as seconds, but --time-unit gives it and \"expires_at\" another unit: write \"expires_at\" in seconds or as a \
                           timestamp and drop that flag, or choose one of the two with --ttl-column or --expires-at-column";

/// The flags that all tables are read by.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[command(next_help_heading = "Columns of Parquet, JSON and CSV")]
pub struct TableOptions {
    /// Which columns mean what.
    #[command(flatten)]
    pub columns: Columns,
    /// Unit of the numbers in the column with the time to live or the expire time. Default: seconds, if they are plausible as seconds.
    #[arg(long)]
    pub time_unit: Option<Unit>,
}

/// What the rows of a file have in common.
#[derive(Clone, Copy)]
pub struct Table<'a> {
    /// The flags.
    pub options: &'a TableOptions,
    /// The columns in the names of the file's folders.
    pub partitions: &'a [Partition],
    /// What a time to live counts from, in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

/// One value of one column.
#[derive(Clone, Debug)]
pub(crate) enum Cell {
    Null,
    /// What Redis stores.
    Text(Bytes),
    /// The same, of a floating-point number.
    Float(Bytes),
    /// Nanoseconds since the Unix epoch; only in a column that is used as an expire time.
    Timestamp(i128),
    /// Nanoseconds; likewise.
    Duration(i128),
}

impl<'a> Table<'a> {
    /// The partitions that a file with these columns does not store itself.
    pub(crate) fn partitions_beside(&self, stored: &[&str]) -> Vec<(&'a str, Cell)> {
        let cell = |partition: &Partition| partition.value.clone().map_or(Cell::Null, |value| Cell::Text(value.into()));
        let absent = self.partitions.iter().filter(|partition| !stored.contains(&partition.column.as_str()));
        absent.map(|partition| (partition.column.as_str(), cell(partition))).collect()
    }

    /// A row, which is not yet [checked](Row::check). An error of `cell` continues a sentence that begins with the column.
    pub(crate) fn row(&self, used: &[Used], mut cell: impl FnMut(&Used) -> Result<Cell, String>) -> Result<Row, String> {
        let mut row = Row { database: 0, key: Bytes::new(), value: Value::Hash(Vec::new()), expire_ms: None };
        let has_other_unit = self.options.time_unit.is_some_and(|unit| unit != Unit::Seconds);
        let is_unit_shared = has_other_unit && used.iter().any(|column| column.role == Role::ExpiresAt);
        let is_deleted = is_deleted(used, &mut cell)?;
        if is_deleted {
            row.value = Value::Deleted;
        }
        for column in used.iter().filter(|column| column.role == Role::Key || !is_deleted) {
            let taken = cell(column).and_then(|cell| match column.role {
                Role::Ttl if is_unit_shared && expiry::is_number(&cell) => Err(SHARED_UNIT.to_owned()),
                _ => self.put(&mut row, column, cell),
            });
            taken.map_err(|mistake| of_column(column, &mistake))?;
        }
        Ok(row)
    }

    fn put(&self, row: &mut Row, column: &Used, cell: Cell) -> Result<(), String> {
        match (column.role, cell) {
            (Role::Key | Role::Value, Cell::Null) => return Err("is null: filter such rows out".to_owned()),
            (_, Cell::Null) | (Role::Delete, _) => {}
            // pandas turns integers into these where one is missing, and large ids lose their last digits.
            (Role::Key, Cell::Float(_)) => return Err("has floating-point keys: cast it to an integer or a string".to_owned()),
            (Role::Key, Cell::Text(text)) => row.key = self.key(text),
            (Role::Value, Cell::Text(text) | Cell::Float(text)) => row.value = Value::String(text),
            (Role::Field, Cell::Text(text) | Cell::Float(text)) => {
                if let Value::Hash(fields) = &mut row.value {
                    fields.push((column.name.clone(), text));
                }
            }
            (Role::Key | Role::Value | Role::Field, Cell::Timestamp(_) | Cell::Duration(_)) => unreachable!("readers give these as text"),
            (Role::Ttl, cell) => {
                let unit = self.options.time_unit.map_or_else(|| expiry::named_unit(&column.name, &cell), |unit| Ok(Some(unit)))?;
                row.expire_ms = expiry::ttl_ms(&cell, unit)?.map(|ttl_ms| self.now_ms + ttl_ms);
            }
            (Role::ExpiresAt, cell) => match (row.expire_ms, self.expire_time(column, &cell)?) {
                (Some(_), Some(_)) => return Err("is set beside \"ttl_seconds\": set only one of them in a row".to_owned()),
                (by_ttl, by_time) => row.expire_ms = by_ttl.or(by_time),
            },
        }
        Ok(())
    }

    fn expire_time(&self, column: &Used, cell: &Cell) -> Result<Option<u64>, String> {
        if self.options.time_unit.is_none() {
            expiry::check_unmarked_time(&column.name, cell)?;
        }
        expiry::unix_ms(cell, self.options.time_unit)
    }

    fn key(&self, text: Bytes) -> Bytes {
        match &self.options.columns.key_prefix {
            Some(prefix) => [prefix.as_bytes(), &text].concat().into(),
            None => text,
        }
    }
}

fn of_column(column: &Used, mistake: &str) -> String {
    format!("column {:?} {mistake}", String::from_utf8_lossy(&column.name))
}

/// Whether a row has the mark of a deletion. What is neither yes nor no is an error, since either guess could lose data.
pub(crate) fn is_deleted(used: &[Used], mut cell: impl FnMut(&Used) -> Result<Cell, String>) -> Result<bool, String> {
    let Some(column) = used.iter().find(|column| column.role == Role::Delete) else { return Ok(false) };
    let (Cell::Text(text) | Cell::Float(text)) = cell(column).map_err(|mistake| of_column(column, &mistake))? else { return Ok(false) };
    match &text.trim_ascii().to_ascii_lowercase()[..] {
        b"true" | b"t" | b"yes" | b"y" | b"1" | b"1.0" => Ok(true),
        b"false" | b"f" | b"no" | b"n" | b"0" | b"0.0" | b"" => Ok(false),
        _ => Err(of_column(column, &format!("is {}: write true or 1 to delete the key, and otherwise false, 0 or nothing", shown(&text)))),
    }
}

/// What the tests of all formats share.
#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use crate::csv::CsvOptions;
    use clap::Parser;

    #[derive(Parser)]
    pub(crate) struct Flags {
        #[command(flatten)]
        pub(crate) table: TableOptions,
        #[command(flatten)]
        pub(crate) csv: CsvOptions,
    }

    impl Flags {
        pub(crate) fn of(flags: &str) -> Flags {
            Flags::parse_from(["build"].into_iter().chain(flags.split_whitespace()))
        }

        /// Of a build that began at millisecond 1.
        pub(crate) fn table(&self) -> Table<'_> {
            Table { options: &self.table, partitions: &[], now_ms: 1 }
        }
    }

    /// A row as `key 'value' @expire_ms`, or `key field=value`.
    pub(crate) fn line(row: Row) -> String {
        let text = |bytes: &Bytes| str::from_utf8(bytes).map_or_else(|_| bytes.escape_ascii().to_string(), str::to_owned);
        let mut words = vec![text(&row.key)];
        match &row.value {
            Value::String(value) => words.push(format!("'{}'", text(value))),
            Value::Hash(fields) => words.extend(fields.iter().map(|(field, value)| format!("{}={}", text(field), text(value)))),
            Value::SortedSet(members) => words.extend(members.iter().map(|(member, score)| format!("{}:{score}", text(member)))),
            Value::Deleted => words.push("deleted".to_owned()),
            Value::Dumped(_) | Value::Library(_) => {}
        }
        words.extend(row.expire_ms.map(|expire_ms| format!("@{expire_ms}")));
        words.join(" ")
    }
}
