//! Keys as Parquet: a folder for each type, with a row for each string or element.

use super::destination::{Destination, Output};
use crate::parquet::EXPORT_SCHEMA;
use bytes::Bytes;
use parquet::{
    basic::{Compression, ZstdLevel},
    column::writer::ColumnWriter,
    data_type::ByteArray,
    file::{properties::WriterProperties, writer::SerializedFileWriter},
    schema::parser::parse_message_type,
};
use std::{io, sync::Arc};
use strata_client::key::Key;
use strata_kv::format::rdb::Value;

/// The columns that every type begins with.
const COMMON: &str = "required int64 database; required binary key; optional int64 expires_at (TIMESTAMP(MILLIS,true));";

/// The folder of each type, named as TYPE names it, and its own columns.
const TYPES: [(&str, &str); 6] = [
    ("string", "required binary value;"),
    ("list", "required int64 position; required binary value;"),
    ("set", "required binary member;"),
    ("zset", "required binary member; required double score;"),
    ("hash", "required binary field; required binary value; optional int64 field_expires_at (TIMESTAMP(MILLIS,true));"),
    ("stream", "required binary id (STRING); required int64 position; required binary field; required binary value;"),
];

/// Maximum size of the rows that wait for their row groups, of all types together, in bytes.
const WAITING_BYTES_MAX: usize = 48 << 20;

/// The memory of a cell beside its bytes.
const CELL_BYTES: usize = 48;

/// The end of the year 9999, in milliseconds since the Unix epoch. Readers fail on far later times.
const TIME_MAX: u64 = 253_402_300_799_999;

#[derive(Clone, Copy)]
enum Cell<'a> {
    Binary(&'a Bytes),
    Integer(u64),
    Double(f64),
    Time(Option<u64>),
}

/// The cells of a column for the next row group, in the field for their type.
#[derive(Default)]
struct Column {
    binaries: Vec<ByteArray>,
    integers: Vec<i64>,
    doubles: Vec<f64>,
    /// For each row of a column that may be null: 1 if it has a value.
    levels: Vec<i16>,
}

#[derive(Default)]
struct Table {
    /// From the first row group on, so a type without keys has no file.
    writer: Option<SerializedFileWriter<Output>>,
    columns: Vec<Column>,
    waiting_bytes: usize,
}

/// The files of one part.
pub struct Tables<'a> {
    destination: &'a Destination,
    part: String,
    tables: [Table; TYPES.len()],
}

impl<'a> Tables<'a> {
    pub fn new(destination: &'a Destination, part: String) -> Tables<'a> {
        Tables { destination, part, tables: Default::default() }
    }

    pub fn write(&mut self, key: &Key, expire_ms: Option<u64>, pieces: impl Iterator<Item = io::Result<Value>>) -> io::Result<()> {
        use Cell::{Binary, Double, Integer, Time};
        let (common, mut positions) = ([Integer(key.database), Binary(&key.name), Time(expire_ms)], 0..);
        let mut row = |kind: usize, own: &[Cell<'_>]| self.add(kind, common.iter().chain(own));
        for piece in pieces {
            match piece? {
                Value::String(value) => row(0, &[Binary(&value)]),
                Value::List(values) => values.iter().zip(&mut positions).try_for_each(|(value, at)| row(1, &[Integer(at), Binary(value)])),
                Value::Set(members) => members.iter().try_for_each(|member| row(2, &[Binary(member)])),
                Value::SortedSet(members) => members.iter().try_for_each(|(member, score)| row(3, &[Binary(member), Double(*score)])),
                Value::Hash(fields) => {
                    fields.iter().try_for_each(|field| row(4, &[Binary(&field.name), Binary(&field.value), Time(field.expire_ms)]))
                }
                Value::Stream(stream) => stream.entries.iter().try_for_each(|(id, fields)| {
                    let (id, mut pairs) = (Bytes::from(id.to_string()), fields.as_chunks().0.iter().zip(0..));
                    pairs.try_for_each(|([field, value], at)| row(5, &[Binary(&id), Integer(at), Binary(field), Binary(value)]))
                }),
            }?;
        }
        Ok(())
    }

    fn add<'c>(&mut self, kind: usize, cells: impl Iterator<Item = &'c Cell<'c>>) -> io::Result<()> {
        let table = &mut self.tables[kind];
        for (nth, cell) in cells.enumerate() {
            if nth == table.columns.len() {
                table.columns.push(Column::default());
            }
            table.waiting_bytes += table.columns[nth].add(*cell);
        }
        if self.tables.iter().map(|table| table.waiting_bytes).sum::<usize>() < WAITING_BYTES_MAX {
            return Ok(());
        }
        self.write_row_group((0..TYPES.len()).max_by_key(|kind| self.tables[*kind].waiting_bytes).unwrap_or(kind))
    }

    fn file_name(&self, kind: usize) -> String {
        format!("{}/{}.parquet", TYPES[kind].0, self.part)
    }

    fn write_row_group(&mut self, kind: usize) -> io::Result<()> {
        let (name, table) = (self.file_name(kind), &mut self.tables[kind]);
        let writer = match &mut table.writer {
            Some(writer) => writer,
            None => table.writer.insert(open(self.destination.create(&name)?, kind)?),
        };
        let mut group = writer.next_row_group()?;
        for Column { binaries, integers, doubles, levels } in std::mem::take(&mut table.columns) {
            let mut column = group.next_column()?.expect("each cell has a column");
            match column.untyped() {
                ColumnWriter::ByteArrayColumnWriter(writer) => writer.write_batch(&binaries, None, None),
                ColumnWriter::Int64ColumnWriter(writer) => writer.write_batch(&integers, (!levels.is_empty()).then_some(&levels), None),
                ColumnWriter::DoubleColumnWriter(writer) => writer.write_batch(&doubles, None, None),
                _ => unreachable!("the schemas have no other types"),
            }?;
            column.close()?;
        }
        table.waiting_bytes = 0;
        Ok(group.close().map(drop)?)
    }

    /// Returns the size of the files in bytes.
    pub fn finish(mut self) -> io::Result<u64> {
        let mut bytes = 0;
        for kind in 0..TYPES.len() {
            if self.tables[kind].waiting_bytes > 0 {
                self.write_row_group(kind)?;
            }
            match self.tables[kind].writer.take() {
                Some(writer) => bytes += writer.into_inner()?.finish()?,
                // An earlier attempt may have found keys of this type.
                None => self.destination.remove(&self.file_name(kind))?,
            }
        }
        Ok(bytes)
    }
}

fn open(output: Output, kind: usize) -> parquet::errors::Result<SerializedFileWriter<Output>> {
    let (name, columns) = TYPES[kind];
    let schema = parse_message_type(&format!("message {EXPORT_SCHEMA}{name} {{ {COMMON} {columns} }}"))?;
    let properties = WriterProperties::builder().set_compression(Compression::ZSTD(ZstdLevel::default()));
    // Strings have a key each, and values seldom repeat.
    let properties = properties.set_column_dictionary_enabled("key".into(), kind > 0).set_column_dictionary_enabled("value".into(), false);
    SerializedFileWriter::new(output, Arc::new(schema), Arc::new(properties.build()))
}

impl Column {
    /// Returns about how much memory the cell takes, in bytes.
    fn add(&mut self, cell: Cell<'_>) -> usize {
        match cell {
            Cell::Binary(bytes) => {
                self.binaries.push(bytes.clone().into());
                return CELL_BYTES + bytes.len();
            }
            Cell::Integer(number) => self.integers.push(number.cast_signed()),
            Cell::Double(number) => self.doubles.push(number),
            Cell::Time(time) => {
                self.levels.push(time.is_some().into());
                self.integers.extend(time.map(|millis| millis.min(TIME_MAX).cast_signed()));
            }
        }
        size_of::<i64>()
    }
}
