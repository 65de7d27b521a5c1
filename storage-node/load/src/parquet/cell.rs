//! Typed cells as the bytes that Redis stores, and as expire times. Errors continue a sentence that begins with the column.

use bytes::Bytes;
use parquet::{
    basic::{ConvertedType, LogicalType, Repetition, TimeUnit},
    record::Field,
    schema::types::Type,
};
use std::ops::RangeInclusive;

const MILLI_NANOS: i128 = 1_000_000;
const SECOND_NANOS: i128 = 1_000 * MILLI_NANOS;
const DAY_NANOS: i128 = 86_400 * SECOND_NANOS;

/// The years 1 to 9999, in days since the Unix epoch.
const DAYS: RangeInclusive<i128> = -719_162..=2_932_896;

/// A hundred years. A longer time to live is in another unit than seconds, as a duration of pandas is.
const TTL_SECONDS_MAX: f64 = 100.0 * 365.25 * 86_400.0;

/// The end of the year 9999. A later expire time is in another unit than seconds.
const UNIX_SECONDS_MAX: f64 = 253_402_300_800.0;

/// A column that is not nested.
#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) name: Bytes,
    /// Cells do not tell all of it: a timestamp in nanoseconds arrives as a plain integer.
    logical: Option<LogicalType>,
}

impl Column {
    /// A column of a file's schema.
    pub(super) fn of(field: &Type) -> Result<Column, String> {
        let (info, name) = (field.get_basic_info(), field.name());
        if field.is_group() || info.repetition() == Repetition::REPEATED || info.converted_type() == ConvertedType::INTERVAL {
            return Err(format!(
                "column {name:?} is a list, map, struct or interval: convert it to a string such as JSON, or choose others with --field-columns"
            ));
        }
        Ok(Column { logical: info.logical_type_ref().cloned(), ..Column::plain(name) })
    }

    /// A column whose cells mean what they say.
    pub(super) fn plain(name: &str) -> Column {
        Column { name: Bytes::copy_from_slice(name.as_bytes()), logical: None }
    }

    /// What is stored for a cell that is not null.
    pub(super) fn text(&self, cell: &Field) -> Result<Bytes, &'static str> {
        if let Some(nanos) = self.unix_nanos(cell) {
            let is_local = matches!(&self.logical, Some(LogicalType::Timestamp(kind)) if !kind.is_adjusted_to_u_t_c);
            let zone = if is_local { "" } else { "Z" };
            return Ok(format!("{}T{}{zone}", date(nanos.div_euclid(DAY_NANOS))?, time(nanos.rem_euclid(DAY_NANOS))).into());
        }
        let text = match (cell, &self.logical) {
            (Field::Str(text), _) => text.clone(),
            (Field::Bytes(bytes), Some(LogicalType::Uuid)) => uuid(bytes.data()),
            (Field::Bytes(bytes), _) => return Ok(Bytes::copy_from_slice(bytes.data())),
            (Field::Float16(number), _) => number.to_string(),
            (Field::Float(number), _) => number.to_string(),
            (Field::Double(number), _) => number.to_string(),
            (Field::Decimal(_), _) => cell.to_string().trim_end_matches('.').to_owned(),
            (Field::Date(days), _) => date((*days).into())?,
            (Field::TimeMillis(count), _) => time(nanos((*count).into(), TimeUnit::MILLIS)),
            (Field::TimeMicros(count), _) => time(nanos(*count, TimeUnit::MICROS)),
            (Field::Long(count), Some(LogicalType::Time(kind))) => time(nanos(*count, kind.unit)),
            // Integers and booleans.
            _ => cell.to_string(),
        };
        Ok(text.into())
    }

    /// A cell as a time to live, in milliseconds.
    pub(super) fn ttl_ms(&self, cell: &Field) -> Result<u64, &'static str> {
        self.seconds_as_ms(cell, TTL_SECONDS_MAX).ok_or("is not between 0 seconds and 100 years: write a number of seconds, or null")
    }

    /// A cell as an expire time, in milliseconds since the Unix epoch. A timestamp without a time zone counts as UTC.
    pub(super) fn unix_ms(&self, cell: &Field) -> Result<u64, &'static str> {
        let unix_ms = match self.unix_nanos(cell) {
            Some(nanos) => u64::try_from(nanos / MILLI_NANOS).ok(),
            None => self.seconds_as_ms(cell, UNIX_SECONDS_MAX),
        };
        unix_ms.ok_or("is not a time between 1970 and 9999: write a timestamp, seconds since 1970, or null")
    }

    fn seconds_as_ms(&self, cell: &Field, seconds_max: f64) -> Option<u64> {
        let seconds: f64 = std::str::from_utf8(&self.text(cell).ok()?).ok()?.parse().ok()?;
        (0.0..=seconds_max).contains(&seconds).then(|| (seconds * 1_000.0).round() as u64)
    }

    fn unix_nanos(&self, cell: &Field) -> Option<i128> {
        match (cell, &self.logical) {
            (Field::TimestampMillis(count), _) => Some(nanos(*count, TimeUnit::MILLIS)),
            (Field::TimestampMicros(count), _) => Some(nanos(*count, TimeUnit::MICROS)),
            (Field::Long(count), Some(LogicalType::Timestamp(kind))) => Some(nanos(*count, kind.unit)),
            _ => None,
        }
    }
}

fn nanos(count: i64, unit: TimeUnit) -> i128 {
    let unit_nanos = match unit {
        TimeUnit::MILLIS => MILLI_NANOS,
        TimeUnit::MICROS => 1_000,
        TimeUnit::NANOS => 1,
    };
    i128::from(count) * unit_nanos
}

fn date(days: i128) -> Result<String, &'static str> {
    DAYS.contains(&days).then(|| Field::Date(days as i32).to_string()).ok_or("is outside the years 1 to 9999: cast it to a string")
}

/// A time of day, with as many decimals as it needs.
fn time(nanos: i128) -> String {
    let (seconds, fraction) = (nanos / SECOND_NANOS, format!(".{:09}", nanos % SECOND_NANOS));
    format!("{:02}:{:02}:{:02}{}", seconds / 3_600, seconds / 60 % 60, seconds % 60, fraction.trim_end_matches(['0', '.']))
}

fn uuid(bytes: &[u8]) -> String {
    let digits = |(nth, byte): (usize, &u8)| format!("{}{byte:02x}", if matches!(nth, 4 | 6 | 8 | 10) { "-" } else { "" });
    bytes.iter().enumerate().map(digits).collect()
}
