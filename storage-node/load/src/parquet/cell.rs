//! Typed cells as the bytes that Redis stores, and as expire times. Errors continue a sentence that begins with the column.

use crate::{columns::Role, expiry::Unit, table::Cell};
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

/// A column that is not nested.
#[derive(Clone, Debug)]
pub(super) struct Column {
    /// Cells do not tell all of it: a timestamp in nanoseconds arrives as a plain integer.
    logical: Option<LogicalType>,
    /// The unit of a duration, which is a plain integer even in the schema.
    duration: Option<Unit>,
}

impl Column {
    /// A column of a file's schema; `is_time` if it is used as a time to live or an expire time.
    pub(super) fn of(field: &Type, duration: Option<Unit>, is_time: bool) -> Result<Column, &'static str> {
        let info = field.get_basic_info();
        if field.is_group() || info.repetition() == Repetition::REPEATED || info.converted_type() == ConvertedType::INTERVAL {
            return Err(match is_time {
                true => "is a list, map, struct or interval: convert it to seconds, as with epoch() of DuckDB",
                false => "is a list, map, struct or interval: convert it to a string such as JSON, or choose others with --field-columns",
            });
        }
        Ok(Column { logical: info.logical_type_ref().cloned(), duration })
    }

    /// A cell as its role needs it.
    pub(super) fn cell(&self, cell: &Field, role: Role) -> Result<Cell, &'static str> {
        let timestamp = self.unix_nanos(cell).filter(|_| matches!(role, Role::Ttl | Role::ExpiresAt));
        Ok(match (cell, timestamp, self.duration) {
            (Field::Null, ..) => Cell::Null,
            (_, Some(nanos), _) => Cell::Timestamp(nanos),
            (Field::Long(count), _, Some(unit)) if !matches!(self.logical, Some(LogicalType::Time(_))) => {
                Cell::Duration(i128::from(*count) * unit.nanos())
            }
            (Field::Float16(_) | Field::Float(_) | Field::Double(_), ..) => Cell::Float(self.text(cell)?),
            _ => Cell::Text(self.text(cell)?),
        })
    }

    /// What is stored for a cell that is not null.
    fn text(&self, cell: &Field) -> Result<Bytes, &'static str> {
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
