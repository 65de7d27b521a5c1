//! Rows of Parquet files, by the rules for [columns](crate::columns).
//!
//! Only the columns that are used are decoded, one page of each at a time. Nested columns are refused: they have no single obvious text.

mod cell;
mod metadata;
mod row_groups;

use crate::{
    columns::{Matching, Names, Role, Used},
    row::Row,
    table::{Cell, Table},
};
use cell::Column;
use metadata::RangeIndex;
use parquet::{
    errors::ParquetError,
    file::{
        metadata::FileMetaData,
        reader::{ChunkReader, FileReader as _, SerializedFileReader},
        serialized_reader::ReadOptionsBuilder,
    },
    record::{Field, reader::RowIter},
    schema::types::{Type, TypePtr},
};
pub use row_groups::RowGroups;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// What Parquet files begin with.
pub const MAGIC: &[u8] = b"PAR1";

/// How the name of the schema begins in the files of an export. Their rows are elements, so each would replace the one before it.
pub const EXPORT_SCHEMA: &str = "strata_export_";

/// Values of each column that are decoded at once. Few, since one may have megabytes.
const BATCH_ROWS: usize = 128;

/// Where the cells of a column come from.
enum Source {
    /// This position of each record.
    Stored(usize, Column),
    Partition(Cell),
    Index(RangeIndex),
}

/// The rows of a file. An error says where it is and what to do; do not read on after one.
pub struct Rows<'a> {
    records: RowIter<'static>,
    table: Table<'a>,
    /// Their positions are those of `sources`.
    used: Vec<Used>,
    sources: Vec<Source>,
    number: u64,
}

impl<'a> Rows<'a> {
    /// Reads the schema.
    pub fn open(file: impl ChunkReader + 'static, table: Table<'a>) -> Result<Rows<'a>, String> {
        Rows::open_groups(file, table, None)
    }

    /// Likewise for some row groups of a file, or for all.
    pub fn open_groups(file: impl ChunkReader + 'static, table: Table<'a>, groups: Option<&RowGroups>) -> Result<Rows<'a>, String> {
        let (wanted, number) = groups.map_or((0..usize::MAX, 0), |groups| (groups.indexes.clone(), groups.rows_before));
        let options = ReadOptionsBuilder::new().with_predicate(Box::new(move |_, index| wanted.contains(&index))).build();
        let (reader, file_rows) =
            (guarded(|| SerializedFileReader::new_with_options(file, options))?, groups.map(|groups| groups.file_rows));
        let metadata = reader.metadata().file_metadata();
        let schema = metadata.schema_descr_ptr();
        if schema.name().starts_with(EXPORT_SCHEMA) {
            return Err("it is from a Parquet export, whose rows are not whole keys: export with --format rdb to load it again".to_owned());
        }
        let stored = schema.root_schema().get_fields();
        let mut all: Vec<&str> = stored.iter().map(|field| field.name()).collect();
        let partitions = table.partitions_beside(&all);
        all.extend(partitions.iter().map(|(name, _)| name));

        let index = metadata::range_index(metadata).filter(|(name, _)| !all.contains(&name.as_str()) && table.options.columns.names(name));
        // A file that holds a part of a data frame has the range of the whole.
        let (index, lost) = if index.as_ref().is_some_and(|(_, range)| range.has_rows(file_rows.unwrap_or(metadata.num_rows()))) {
            (index, None)
        } else {
            (None, index)
        };
        all.extend(index.as_ref().map(|(name, _)| name.as_str()));
        let mut used = table.options.columns.used(Names { all: &all, matching: Matching::Exact }).map_err(|error| match &lost {
            Some((name, _)) => format!("{error}; the pandas index {name:?} is not in the file: call reset_index() before you write it"),
            None => error,
        })?;

        let is_used = |(position, _): &(usize, &TypePtr)| used.iter().any(|column| column.position == *position);
        let (positions, read): (Vec<usize>, Vec<TypePtr>) =
            stored.iter().enumerate().filter(is_used).map(|(at, field)| (at, field.clone())).unzip();
        let source = |column: &Used| match positions.binary_search(&column.position) {
            Ok(nth) => Ok(Source::Stored(nth, stored_column(metadata, &read[nth], column.role)?)),
            Err(_) => Ok(match partitions.get(column.position - stored.len()) {
                Some((_, cell)) => Source::Partition(cell.clone()),
                None => Source::Index(index.as_ref().expect("no other column is left").1),
            }),
        };
        let sources = used.iter().map(source).collect::<Result<Vec<Source>, String>>()?;
        used.iter_mut().enumerate().for_each(|(position, column)| column.position = position);
        let records = guarded(|| {
            let projection = Type::group_type_builder(schema.name()).with_fields(read).build()?;
            RowIter::from_file_into(Box::new(reader)).project(Some(projection))
        })?;
        Ok(Rows { records: records.with_batch_size(BATCH_ROWS), table, used, sources, number })
    }

    fn read(&mut self) -> Result<Option<Row>, String> {
        let Some(record) = guarded(|| self.records.next().transpose())? else { return Ok(None) };
        let fields: Vec<&Field> = record.get_column_iter().map(|(_, field)| field).collect();
        let row = self.table.row(&self.used, |used| match &self.sources[used.position] {
            Source::Stored(position, column) => column.cell(fields[*position], used.role).map_err(str::to_owned),
            Source::Partition(cell) => Ok(cell.clone()),
            Source::Index(range) => Ok(Cell::Text(range.at(self.number - 1).to_string().into())),
        })?;
        row.check()?;
        Ok(Some(row))
    }
}

fn stored_column(metadata: &FileMetaData, field: &Type, role: Role) -> Result<Column, String> {
    let is_time = matches!(role, Role::Ttl | Role::ExpiresAt);
    let duration = if is_time { metadata::duration_unit(metadata, field.name()) } else { Ok(None) };
    duration.and_then(|duration| Column::of(field, duration, is_time)).map_err(|mistake| format!("column {:?} {mistake}", field.name()))
}

impl Iterator for Rows<'_> {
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
