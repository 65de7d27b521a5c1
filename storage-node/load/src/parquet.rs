//! Rows of Parquet files: one column is the key, and the others are its value.
//!
//! ```text
//! key      value   ttl_seconds          key      name    age
//! user:7   Ada     3600                 user:8   Grace   85
//! └─► SET user:7 Ada EX 3600            └─► HSET user:8 name Grace age 85
//! ```
//!
//! Only the columns that are used are decoded, one page of each at a time. Nested columns are refused: they have no single obvious text.

mod cell;

use crate::row::{Row, Value};
use bytes::Bytes;
use cell::Column;
use clap::Args;
use parquet::{
    errors::ParquetError,
    file::reader::{ChunkReader, FileReader as _, SerializedFileReader},
    record::{Field, reader::RowIter},
    schema::types::Type,
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// What Parquet files begin with.
pub const MAGIC: &[u8] = b"PAR1";

/// How pandas names the column of an index that has no name.
const PANDAS_INDEX: &str = "__index_level_";

/// Values of each column that are decoded at once. Few, since one may have megabytes.
const BATCH_ROWS: usize = 128;

/// Which columns mean what.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq)]
#[command(next_help_heading = "Parquet")]
pub struct Columns {
    /// Column with the keys. Default: "key".
    #[arg(long)]
    key_column: Option<String>,
    /// Text to put before each key, such as "user:".
    #[arg(long)]
    key_prefix: Option<String>,
    /// Column to load as a string. Default: "value", if there is no other column beside key and expire time; otherwise each row becomes a hash.
    #[arg(long, conflicts_with = "field_columns")]
    value_column: Option<String>,
    /// Columns to load as the fields of a hash, separated by commas. Default: all but key and expire time.
    #[arg(long, value_delimiter = ',')]
    field_columns: Vec<String>,
    /// Column with the time to live, in seconds from the start of the build. Default: "ttl_seconds", if it exists.
    #[arg(long, conflicts_with = "expires_at_column")]
    ttl_column: Option<String>,
    /// Column with the expire time: a timestamp, or seconds since 1970. Default: "expires_at", if it exists.
    #[arg(long)]
    expires_at_column: Option<String>,
}

/// A column that has one value in a whole file, and is stored in the name of a folder: `country=NL`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The column's name.
    pub column: String,
    /// Its value; none for null.
    pub value: Option<String>,
}

/// What a column is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Key,
    Value,
    Field,
    Ttl,
    ExpiresAt,
}

impl Columns {
    /// The columns that are used, of a file with these. One may have several roles.
    fn roles<'a>(&'a self, names: &[&'a str]) -> Result<Vec<(Role, &'a str)>, String> {
        let named = |role, flag: &str, name: &'a str| {
            let missing = || format!("there is no column {name:?}: choose one of {} with {flag}", names.join(", "));
            names.contains(&name).then_some((role, name)).ok_or_else(missing)
        };
        let mut roles = vec![named(Role::Key, "--key-column", self.key_column.as_deref().unwrap_or("key"))?];
        match (&self.ttl_column, &self.expires_at_column) {
            (Some(name), _) => roles.push(named(Role::Ttl, "--ttl-column", name)?),
            (_, Some(name)) => roles.push(named(Role::ExpiresAt, "--expires-at-column", name)?),
            _ => {
                roles.extend([(Role::Ttl, "ttl_seconds"), (Role::ExpiresAt, "expires_at")].iter().filter(|(_, name)| names.contains(name)))
            }
        }
        let is_free = |name: &&str| !name.starts_with(PANDAS_INDEX) && roles.iter().all(|(_, used)| used != name);
        let others: Vec<&str> = names.iter().copied().filter(is_free).collect();
        match (&self.value_column, &self.field_columns[..], &others[..]) {
            (Some(name), ..) => roles.push(named(Role::Value, "--value-column", name)?),
            (None, [], []) => return Err("there is no column with values: add one, or name it with --value-column".to_owned()),
            (None, [], ["value"]) => roles.push((Role::Value, "value")),
            (None, [], others) => roles.extend(others.iter().map(|name| (Role::Field, *name))),
            (None, fields, _) => {
                for name in fields {
                    roles.push(named(Role::Field, "--field-columns", name)?);
                }
            }
        }
        Ok(roles)
    }
}

/// The rows of a file. An error says where it is and what to do; do not read on after one.
pub struct Rows {
    records: RowIter<'static>,
    /// The cells that follow those of each record.
    partitions: Vec<Field>,
    /// Each with the position of its cell.
    columns: Vec<(Role, usize, Column)>,
    key_prefix: String,
    now_ms: u64,
    number: u64,
}

impl Rows {
    /// Reads the schema. `now_ms` is what a time to live counts from, in milliseconds since the Unix epoch.
    pub fn open(file: impl ChunkReader + 'static, partitions: &[Partition], wanted: &Columns, now_ms: u64) -> Result<Rows, String> {
        let reader = guarded(|| SerializedFileReader::new(file))?;
        let schema = reader.metadata().file_metadata().schema_descr_ptr();
        let stored = schema.root_schema().get_fields();
        let partitioned = || partitions.iter().map(|partition| partition.column.as_str());
        let roles = wanted.roles(&stored.iter().map(|field| field.name()).chain(partitioned()).collect::<Vec<_>>())?;

        let read: Vec<_> = stored.iter().filter(|field| roles.iter().any(|(_, name)| *name == field.name())).cloned().collect();
        let cells = read.iter().map(|field| Column::of(field)).chain(partitioned().map(|name| Ok(Column::plain(name))));
        let cells = cells.collect::<Result<Vec<Column>, String>>()?;
        let place = |(role, name): (Role, &str)| {
            let position = cells.iter().position(|column| column.name == name).expect("roles are given to columns that exist");
            (role, position, cells[position].clone())
        };
        let records = guarded(|| {
            let projection = Type::group_type_builder(schema.name()).with_fields(read).build()?;
            RowIter::from_file_into(Box::new(reader)).project(Some(projection))
        })?;
        Ok(Rows {
            records: records.with_batch_size(BATCH_ROWS),
            partitions: partitions.iter().map(|partition| partition.value.clone().map_or(Field::Null, Field::Str)).collect(),
            columns: roles.into_iter().map(place).collect(),
            key_prefix: wanted.key_prefix.clone().unwrap_or_default(),
            now_ms,
            number: 0,
        })
    }

    fn read(&mut self) -> Result<Option<Row>, String> {
        let Some(record) = guarded(|| self.records.next().transpose())? else { return Ok(None) };
        let cells: Vec<&Field> = record.get_column_iter().map(|(_, cell)| cell).chain(&self.partitions).collect();
        let mut row = Row { database: 0, key: Bytes::new(), value: Value::Hash(Vec::new()), expire_ms: None };
        for (role, position, column) in &self.columns {
            let taken = self.put(&mut row, *role, column, cells[*position]);
            taken.map_err(|mistake| format!("column {:?} {mistake}", String::from_utf8_lossy(&column.name)))?;
        }
        row.check()?;
        Ok(Some(row))
    }

    /// Puts a cell into its row. An error continues a sentence that begins with the column.
    fn put(&self, row: &mut Row, role: Role, column: &Column, cell: &Field) -> Result<(), &'static str> {
        match (role, cell) {
            (Role::Key | Role::Value, Field::Null) => return Err("is null: filter such rows out"),
            (_, Field::Null) => {}
            // pandas turns integers into these where one is missing, and large ids lose their last digits.
            (Role::Key, Field::Float16(_) | Field::Float(_) | Field::Double(_)) => {
                return Err("has floating-point keys: cast it to an integer or a string");
            }
            (Role::Key, _) => row.key = [self.key_prefix.as_bytes(), &column.text(cell)?].concat().into(),
            (Role::Value, _) => row.value = Value::String(column.text(cell)?),
            (Role::Field, _) => {
                if let Value::Hash(fields) = &mut row.value {
                    fields.push((column.name.clone(), column.text(cell)?));
                }
            }
            (Role::Ttl, _) => row.expire_ms = Some(self.now_ms + column.ttl_ms(cell)?),
            (Role::ExpiresAt, _) if row.expire_ms.is_some() => return Err("is set beside \"ttl_seconds\": set only one of them in a row"),
            (Role::ExpiresAt, _) => row.expire_ms = Some(column.unix_ms(cell)?),
        }
        Ok(())
    }
}

impl Iterator for Rows {
    type Item = Result<Row, String>;

    fn next(&mut self) -> Option<Self::Item> {
        self.number += 1;
        self.read().map_err(|message| format!("row {}: {message}", self.number)).transpose()
    }
}

/// Calls the Parquet library, which panics on some damaged files.
fn guarded<T>(read: impl FnOnce() -> Result<T, ParquetError>) -> Result<T, String> {
    let reason = match catch_unwind(AssertUnwindSafe(read)) {
        Ok(Ok(value)) => return Ok(value),
        // It may quote a whole value.
        Ok(Err(error)) => format!("{:.200}", error.to_string()),
        Err(_) => "its data does not match its schema".to_owned(),
    };
    Err(format!("cannot decode the file ({reason}): check that it is complete, and compressed with snappy, zstd, gzip, lz4 or not at all"))
}

#[cfg(test)]
mod tests;
