//! What Arrow, pandas and Spark note in a file's footer, because Parquet's own schema cannot say it.

use crate::expiry::Unit;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use parquet::file::metadata::FileMetaData;
use polars_arrow_format::ipc::{MessageHeaderRef, MessageRef, TimeUnit, TypeRef, planus::ReadAsRoot as _};
use serde_json::Value;
use std::panic::catch_unwind;

/// An index of evenly spaced integers, which pandas stores instead of its column.
#[derive(Clone, Copy)]
pub(super) struct RangeIndex {
    start: i128,
    stop: i128,
    step: i128,
}

impl RangeIndex {
    /// Whether it has this many values.
    pub(super) fn has_rows(self, rows: i64) -> bool {
        let span = ((self.stop - self.start) * self.step.signum()).max(0);
        self.step != 0 && u128::try_from(rows) == Ok(span.unsigned_abs().div_ceil(self.step.unsigned_abs()))
    }

    /// Its value in a row, counted from 0.
    pub(super) fn at(self, row: u64) -> i128 {
        self.start + self.step * i128::from(row)
    }
}

fn note<'a>(metadata: &'a FileMetaData, key: &str) -> Option<&'a str> {
    metadata.key_value_metadata()?.iter().find(|pair| pair.key == key)?.value.as_deref()
}

fn json_note(metadata: &FileMetaData, key: &str) -> Option<Value> {
    serde_json::from_str(note(metadata, key)?).ok()
}

/// The range index of pandas with its name, if it has one.
pub(super) fn range_index(metadata: &FileMetaData) -> Option<(String, RangeIndex)> {
    let pandas = json_note(metadata, "pandas")?;
    let index = pandas["index_columns"].as_array()?.iter().find(|index| index["kind"] == "range")?;
    let number = |name: &str| index[name].as_i64().map(i128::from);
    Some((index["name"].as_str()?.to_owned(), RangeIndex { start: number("start")?, stop: number("stop")?, step: number("step")? }))
}

/// The unit of a column that is a duration. The error continues a sentence that begins with the column.
pub(super) fn duration_unit(metadata: &FileMetaData, column: &str) -> Result<Option<Unit>, &'static str> {
    if let Some(schema) = note(metadata, "ARROW:schema") {
        let unit = catch_unwind(|| arrow_duration(schema, column)).ok().flatten();
        return unit.ok_or("may be a duration, but the file's Arrow schema cannot be decoded: write the file again");
    }
    let spark = json_note(metadata, "org.apache.spark.sql.parquet.row.metadata").unwrap_or_default();
    let field = spark["fields"].as_array().and_then(|fields| fields.iter().find(|field| field["name"] == column));
    match field.and_then(|field| field["type"].as_str()?.strip_prefix("interval ")) {
        Some(fields) if fields.starts_with("year") || fields.starts_with("month") => {
            Err("is an interval of months, which have no fixed length: convert it to seconds")
        }
        Some(_) => Ok(Some(Unit::Microseconds)),
        None => Ok(None),
    }
}

/// None if the schema cannot be decoded.
fn arrow_duration(schema: &str, column: &str) -> Option<Option<Unit>> {
    let bytes = BASE64_STANDARD.decode(schema).ok()?;
    let message = match &bytes[..] {
        // A continuation marker and a length precede the message.
        [0xff, 0xff, 0xff, 0xff, _, _, _, _, message @ ..] => message,
        message => message,
    };
    let MessageHeaderRef::Schema(schema) = MessageRef::read_as_root(message).ok()?.header().ok()?? else { return None };
    for field in schema.fields().ok()?? {
        let field = field.ok()?;
        if field.name().ok()? == Some(column)
            && let Some(TypeRef::Duration(duration)) = field.type_().ok()?
        {
            return Some(Some(match duration.unit().ok()? {
                TimeUnit::Second => Unit::Seconds,
                TimeUnit::Millisecond => Unit::Milliseconds,
                TimeUnit::Microsecond => Unit::Microseconds,
                TimeUnit::Nanosecond => Unit::Nanoseconds,
            }));
        }
    }
    Some(None)
}
