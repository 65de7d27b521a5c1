//! Rows of an RDB file: the keys of all databases, and libraries of functions. [`strata_rdb`] reads the format.
//!
//! - What nodes do not support is an error that names the key, or is skipped and counted ([`Options::skips_unsupported`]).
//! - A file without its end, or with a wrong checksum, is an error after its last row.

use crate::row::{InputError, Place, Row, Value, shown};
use bytes::Bytes;
use std::{collections::BTreeMap, io::Read};
use strata_kv::format::rdb;
use strata_rdb::{Item, Reader};

/// The length of the hexadecimal mark that ends a diskless transfer. `redis-cli --rdb` cuts it off a file, but cannot cut it off a pipe.
const END_MARK_BYTES: usize = 40;

/// How to read a file.
#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    /// The only database whose keys count; they go into database 0. Without it every key stays in its database.
    pub database: Option<u64>,
    /// Pass over what nodes do not have.
    pub skips_unsupported: bool,
}

/// The rows of a file.
pub struct Rows<R> {
    reader: Reader<R>,
    options: Options,
    skipped: BTreeMap<&'static str, u64>,
    is_over: bool,
}

impl<R: Read> Rows<R> {
    /// Reads from `input`, which does well to have a buffer.
    pub fn new(input: R, options: Options) -> Rows<R> {
        Rows { reader: Reader::new(input), options, skipped: BTreeMap::new(), is_over: false }
    }

    /// What was passed over so far: how many of which type.
    pub fn skipped(&self) -> &BTreeMap<&'static str, u64> {
        &self.skipped
    }

    fn read(&mut self) -> Result<Option<Row>, String> {
        while let Some(item) = self.reader.read()? {
            if let Some(row) = self.row(item)? {
                row.check()?;
                return Ok(Some(row));
            }
        }
        let mut rest = Vec::new();
        self.reader.rest().take(END_MARK_BYTES as u64 + 3).read_to_end(&mut rest).map_err(|error| format!("cannot read: {error}"))?;
        let mark = rest.strip_suffix(b"\r\n").or(rest.strip_suffix(b"\n")).unwrap_or(&rest);
        let is_sound = rest.is_empty() || (mark.len() == END_MARK_BYTES && mark.iter().all(u8::is_ascii_hexdigit));
        if is_sound { Ok(None) } else { Err("bytes follow the checksum: the file is damaged; copy it again".to_owned()) }
    }

    /// The row of an item; none where it does not count.
    fn row(&mut self, item: Item) -> Result<Option<Row>, String> {
        match item {
            Item::Key { database, .. } if self.options.database.is_some_and(|chosen| chosen != database) => Ok(None),
            Item::Key { database, key, value, expire_ms } => {
                let database = if self.options.database.is_some() { 0 } else { database };
                match strata_rdb::supported(database, &key, value) {
                    Ok(value) => Ok(Some(Row { database: database as u8, key, value: value_of(value), expire_ms })),
                    Err(what) => self.refuse(what, &shown(&key)),
                }
            }
            Item::Library(code) => {
                let key = library_name(&code).ok_or("a library of functions has no name: the file is damaged")?;
                Ok(Some(Row { database: 0, key, value: Value::Library(code), expire_ms: None }))
            }
            Item::ModuleData => self.refuse("module data", "the file"),
        }
    }

    /// Counts what nodes do not have, or refuses it.
    fn refuse(&mut self, what: &'static str, holder: &str) -> Result<Option<Row>, String> {
        if !self.options.skips_unsupported {
            return Err(format!("{holder} holds what nodes do not support ({what}): leave out all such data with --skip-unsupported"));
        }
        *self.skipped.entry(what).or_default() += 1;
        Ok(None)
    }
}

fn value_of(value: rdb::Value) -> Value {
    match value {
        rdb::Value::String(value) => Value::String(value),
        rdb::Value::Hash(fields) if fields.iter().all(|field| field.expire_ms.is_none()) => {
            Value::Hash(fields.into_iter().map(|field| (field.name, field.value)).collect())
        }
        rdb::Value::SortedSet(members) => Value::SortedSet(members),
        other => Value::Dumped(rdb::dump(&other).into()),
    }
}

/// The name in a library's first line, `#!lua name=NAME`.
fn library_name(code: &[u8]) -> Option<Bytes> {
    let line = code.split(|byte| *byte == b'\n').next()?;
    let name = line.split(|byte| *byte == b'=').nth(1)?;
    // Redis allows quotes around it.
    Some(name.iter().copied().filter(|byte| byte.is_ascii_alphanumeric() || *byte == b'_').collect())
}

impl<R: Read> Iterator for Rows<R> {
    type Item = Result<Row, InputError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let read = self.read().map_err(|message| InputError { place: Place::Byte(self.reader.offset()), message });
        self.is_over = !matches!(read, Ok(Some(_)));
        read.transpose()
    }
}

#[cfg(test)]
mod tests;
