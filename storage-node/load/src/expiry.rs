//! Cells as times to live and as expire times. Errors continue a sentence that begins with the column.
//!
//! A number does not say its unit. It counts as seconds if that is plausible, and is refused otherwise: the unit is never guessed.

use crate::{row::shown, table::Cell};
use clap::ValueEnum;
use jiff::{Span, SpanRelativeTo, civil, fmt::temporal::Pieces};
use serde::{Deserialize, Serialize};
use std::ops::Range;

const MILLI_NANOS: i128 = 1_000_000;
const SECOND_NANOS: i128 = 1_000 * MILLI_NANOS;
const YEAR_MILLIS: f64 = 366.0 * 86_400_000.0;

/// Maximum time to live without a warning. A week in milliseconds reads as 19 years, and a time since 1970 as more than 50.
pub(crate) const USUAL_TTL_MILLIS_MAX: f64 = 10.0 * YEAR_MILLIS;

/// Maximum time to live of a number whose unit neither a flag nor its column's name gives. Jobs write decades to mean "keep it".
const UNMARKED_TTL_MILLIS_MAX: f64 = 100.0 * YEAR_MILLIS;

/// Expire times in the 1970s, in seconds. Such a number is more likely a year, a date such as 20300131, or days since 1970. People write
/// smaller ones to mean "expired".
const DOUBTFUL_UNIX_SECONDS: Range<f64> = 2_000.0..315_532_800.0;

/// The end of the year 9999, in milliseconds since the Unix epoch.
const UNIX_MILLIS_MAX: f64 = 253_402_300_800_000.0;

/// How pandas, R, Spark and databases write a missing value as text, in any case.
const NULLS: [&str; 8] = ["", "nan", "nat", "null", "none", "na", "<na>", "\\n"];

/// The words with which the name of a column says its unit, after the value of `--time-unit` that they stand for.
const UNIT_WORDS: [(&str, &[&str]); 7] = [
    ("s", &["s", "sec", "secs", "second", "seconds"]),
    ("ms", &["ms", "msec", "millis", "milliseconds", "pttl"]),
    ("us", &["us", "usec", "micros", "microseconds"]),
    ("ns", &["ns", "nsec", "nanos", "nanoseconds"]),
    ("min", &["min", "mins", "minute", "minutes"]),
    ("h", &["h", "hr", "hrs", "hour", "hours"]),
    ("d", &["d", "day", "days"]),
];

/// The unit of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum Unit {
    /// Seconds.
    #[value(name = "s")]
    Seconds,
    /// Milliseconds.
    #[value(name = "ms")]
    Milliseconds,
    /// Microseconds.
    #[value(name = "us")]
    Microseconds,
    /// Nanoseconds.
    #[value(name = "ns")]
    Nanoseconds,
    /// Minutes.
    #[value(name = "min")]
    Minutes,
    /// Hours.
    #[value(name = "h")]
    Hours,
    /// Days.
    #[value(name = "d")]
    Days,
}

impl Unit {
    /// The length of the unit, in nanoseconds.
    pub(crate) fn nanos(self) -> i128 {
        match self {
            Unit::Seconds => SECOND_NANOS,
            Unit::Milliseconds => MILLI_NANOS,
            Unit::Microseconds => 1_000,
            Unit::Nanoseconds => 1,
            Unit::Minutes => 60 * SECOND_NANOS,
            Unit::Hours => 3_600 * SECOND_NANOS,
            Unit::Days => 86_400 * SECOND_NANOS,
        }
    }
}

/// What a cell says about time.
enum Time {
    Never,
    Number(f64),
    /// In nanoseconds.
    Duration(i128),
    /// In nanoseconds since the Unix epoch.
    Timestamp(i128),
    Unreadable,
}

/// A time to live in milliseconds; none for a key that does not expire.
pub(crate) fn ttl_ms(cell: &Cell, unit: Option<Unit>) -> Result<Option<u64>, String> {
    let millis = match time(cell) {
        Time::Never => return Ok(None),
        Time::Number(number) if unit == Some(Unit::Seconds) && means_forever(number) => return Ok(None),
        Time::Number(number) if unit.is_some() && is_never_in(number, unit) => return Ok(None),
        Time::Number(number) if unit.is_none() && number.is_finite() && number * 1_000.0 > UNMARKED_TTL_MILLIS_MAX => {
            return Err(format!(
                "{}is more than 100 years in seconds: give its unit with --time-unit s, ms, us or ns, or use --expires-at-column for a \
                 time since 1970",
                is(cell)
            ));
        }
        Time::Number(number) => millis(number, unit),
        Time::Duration(nanos) => millis(nanos as f64, Some(Unit::Nanoseconds)),
        Time::Timestamp(_) => return Err("is a timestamp, not a time to live: name it with --expires-at-column".to_owned()),
        Time::Unreadable => f64::NAN,
    };
    within(millis).ok_or_else(|| format!("{}is not a time to live: write seconds from 0 on, a duration such as PT30M, or null", is(cell)))
}

/// Whether a time to live is too large for seconds, and no likely duration in a finer unit.
fn means_forever(number: f64) -> bool {
    number.is_finite() && (means_never(number) || number >= 1e18)
}

/// Whether a number stands for "never". In a fine unit, some of those numbers are real times.
fn is_never_in(number: f64, unit: Option<Unit>) -> bool {
    means_never(number) && millis(number, unit) > UNIX_MILLIS_MAX
}

/// Whether a number is the largest integer of a type, or a row of twelve or more nines.
fn means_never(number: f64) -> bool {
    // A float cannot tell sixteen or more nines from the next number.
    let is_nines = [1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19].contains(&(number + 1.0));
    is_nines || [((1_u64 << 53) - 1) as f64, (i64::MAX / 1_000) as f64, i64::MAX as f64, u64::MAX as f64].contains(&number)
}

/// The unit of a number without `--time-unit`: seconds in a column named like `ttl_seconds`. A number in one like `ttl_ms`, `ttlMillis` or
/// `TTL (days)` is refused.
pub(crate) fn named_unit(column: &[u8], cell: &Cell) -> Result<Option<Unit>, String> {
    match unit_in_name(column) {
        Some("s") => Ok(Some(Unit::Seconds)),
        Some(unit) if is_number(cell) => {
            Err(format!("has a name that suggests another unit than seconds: give --time-unit {unit}, or --time-unit s"))
        }
        _ => Ok(None),
    }
}

/// The value of `--time-unit` that the name of a column suggests.
fn unit_in_name(column: &[u8]) -> Option<&'static str> {
    let is_same_word = |one: &u8, next: &u8| {
        one.is_ascii_alphabetic() && next.is_ascii_alphabetic() && (one.is_ascii_uppercase() || next.is_ascii_lowercase())
    };
    let words = column.chunk_by(is_same_word).filter(|word| word[0].is_ascii_alphabetic()).rev();
    // A short word is a unit only at the end: `min_ttl` is not in minutes.
    let mut words = words.enumerate().filter(|(nth, word)| *nth == 0 || word.len() > 3);
    words
        .find_map(|(_, word)| UNIT_WORDS.iter().find(|(_, known)| known.iter().any(|known| word.eq_ignore_ascii_case(known.as_bytes()))))
        .map(|(unit, _)| *unit)
}

/// An expire time in milliseconds since the Unix epoch; none for a key that does not expire.
pub(crate) fn unix_ms(cell: &Cell, unit: Option<Unit>) -> Result<Option<u64>, String> {
    let millis = match time(cell) {
        Time::Never => return Ok(None),
        Time::Number(number) if is_never_in(number, unit) => return Ok(None),
        // It may be a date in a form that we do not know. Such keys keep an expire time, so that the summary warns of them.
        Time::Number(number) if matches!(unit, None | Some(Unit::Seconds)) && is_beyond_any_date(number) => UNIX_MILLIS_MAX - 1_000.0,
        Time::Number(number) if unit.is_none() && number.is_finite() && number * 1_000.0 > UNIX_MILLIS_MAX => {
            let units = [(Unit::Milliseconds, "ms"), (Unit::Microseconds, "us")];
            let likely = units.iter().find(|(unit, _)| millis(number, Some(*unit)) <= UNIX_MILLIS_MAX).map_or("ns", |(_, name)| name);
            return Err(format!(
                "{}is after the year 9999, so it is not in seconds: give its unit, as in --time-unit {likely}, which then holds for \
                 times to live too",
                is(cell)
            ));
        }
        Time::Number(number) => millis(number, unit),
        // Databases write `infinity` as the largest timestamp, so these have no upper limit.
        Time::Timestamp(nanos) if nanos >= 0 => return Ok(Some((nanos / MILLI_NANOS) as u64)),
        Time::Duration(_) => return Err("is a duration, not an expire time: name it with --ttl-column".to_owned()),
        Time::Timestamp(_) | Time::Unreadable => f64::NAN,
    };
    let remedy = "write a timestamp such as 2030-01-31T12:00:00Z, seconds since 1970, or null";
    within(millis).ok_or_else(|| format!("{}is not a time between 1970 and 9999: {remedy}", is(cell)))
}

/// Whether an expire time is too large for seconds, and no likely date in a finer unit.
fn is_beyond_any_date(number: f64) -> bool {
    /// The start of the year 2200, in milliseconds since the Unix epoch.
    const LIKELY_MILLIS_MAX: f64 = 7_258_118_400_000.0;
    let finer = [Unit::Milliseconds, Unit::Microseconds, Unit::Nanoseconds].map(|unit| millis(number, Some(unit)));
    let is_date = finer.into_iter().find(|time| *time <= UNIX_MILLIS_MAX).is_some_and(|time| time < LIKELY_MILLIS_MAX);
    // Such as 20300131120000, also with a fraction of a second.
    let begins_with_year = [1e10, 1e13, 1e16].into_iter().any(|scale| (1_970.0..2_200.0).contains(&(number / scale)));
    number.is_finite() && !is_date && !begins_with_year
}

/// Refuses an expire time without `--time-unit` whose row would pass for expired only because it is read as seconds.
pub(crate) fn check_unmarked_time(column: &[u8], cell: &Cell) -> Result<(), String> {
    let Time::Number(number) = time(cell) else { return Ok(()) };
    let is_small = number > 0.0 && number < DOUBTFUL_UNIX_SECONDS.end;
    match unit_in_name(column) {
        Some("s") => Ok(()),
        // The unit alone would not help: 30 days after 1970 have passed too.
        Some(unit) if is_small && millis(number, Unit::from_str(unit, false).ok()) <= USUAL_TTL_MILLIS_MAX => Err(format!(
            "is {number}, which looks like a time to live, since as an expire time it has long passed: name the column with --ttl-column \
             instead, and give --time-unit {unit}"
        )),
        Some(_) if is_small => named_unit(column, cell).map(drop),
        None if DOUBTFUL_UNIX_SECONDS.contains(&number) => Err(format!(
            "is {number}, which as seconds is in the 1970s: name the column with --ttl-column if it is a time to live; otherwise write a \
             date such as 2030-01-31, or give its unit with --time-unit d, h, min or s if it counts from 1970, which \
             Excel's dates do not"
        )),
        _ => Ok(()),
    }
}

/// Whether a cell needs a unit.
pub(crate) fn is_number(cell: &Cell) -> bool {
    matches!(time(cell), Time::Number(_))
}

fn millis(number: f64, unit: Option<Unit>) -> f64 {
    number * (unit.unwrap_or(Unit::Seconds).nanos() as f64 / MILLI_NANOS as f64)
}

fn within(millis: f64) -> Option<Option<u64>> {
    (0.0..=UNIX_MILLIS_MAX).contains(&millis).then(|| Some(millis.round() as u64))
}

/// The words that quote a cell in an error.
fn is(cell: &Cell) -> String {
    match cell {
        Cell::Text(text) | Cell::Float(text) => format!("is {}, which ", shown(text)),
        Cell::Null | Cell::Timestamp(_) | Cell::Duration(_) => String::new(),
    }
}

fn time(cell: &Cell) -> Time {
    match cell {
        Cell::Null => Time::Never,
        Cell::Timestamp(nanos) => Time::Timestamp(*nanos),
        Cell::Duration(nanos) => Time::Duration(*nanos),
        Cell::Text(text) | Cell::Float(text) => str::from_utf8(text).ok().and_then(|text| time_of(text.trim())).unwrap_or(Time::Unreadable),
    }
}

fn time_of(text: &str) -> Option<Time> {
    if NULLS.iter().any(|null| text.eq_ignore_ascii_case(null)) {
        return Some(Time::Never);
    }
    text.parse().ok().map(Time::Number).or_else(|| timestamp(text).map(Time::Timestamp)).or_else(|| duration(text).map(Time::Duration))
}

/// ISO 8601, also with a space for the `T`. Without an offset it is UTC.
fn timestamp(text: &str) -> Option<i128> {
    let pieces = Pieces::parse(text.strip_suffix(" UTC").unwrap_or(text)).ok()?;
    let offset_seconds = match (pieces.to_numeric_offset(), pieces.time_zone_annotation()) {
        (Some(offset), _) => offset.seconds(),
        (None, None) => 0,
        (None, Some(_)) => return None,
    };
    let local = pieces.date().to_datetime(pieces.time().unwrap_or(civil::Time::midnight()));
    Some(local.duration_since(civil::datetime(1970, 1, 1, 0, 0, 0, 0)).as_nanos() - i128::from(offset_seconds) * SECOND_NANOS)
}

/// `PT30M`, `00:30:00` or `2 days 00:30:00`, or Spark's `INTERVAL '2 00:30:00' DAY TO SECOND`. Months and years have no fixed length.
fn duration(text: &str) -> Option<i128> {
    let of_spark = text.strip_prefix("INTERVAL '").and_then(|rest| rest.strip_suffix("' DAY TO SECOND"));
    let text = of_spark.map_or_else(|| text.to_owned(), |days_and_time| days_and_time.replacen(' ', " days ", 1));
    Some(text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?.as_nanos())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &'static str) -> Cell {
        Cell::Text(text.into())
    }

    #[test]
    fn each_way_to_write_half_an_hour_is_the_same() {
        for written in ["1800", "1800.0", " 1.8e3", "PT1800S", "P0DT0H30M0S", "00:30:00", "0:30:00", "0 days 00:30:00", "30 min"] {
            assert_eq!(ttl_ms(&text(written), None), Ok(Some(1_800_000)), "{written}");
        }
        for (written, unit) in [("1800000", Unit::Milliseconds), ("1800000000", Unit::Microseconds), ("1800000000000", Unit::Nanoseconds)] {
            assert_eq!(ttl_ms(&text(written), Some(unit)), Ok(Some(1_800_000)), "{written}");
        }
        assert_eq!(ttl_ms(&text("INTERVAL '1 12:00:00' DAY TO SECOND"), None), Ok(Some(129_600_000)));
        assert_eq!(ttl_ms(&text("1 day 12:00:00"), Some(Unit::Nanoseconds)), Ok(Some(129_600_000)), "it has its own unit");
        assert_eq!(ttl_ms(&text("18000000000"), Some(Unit::Seconds)), Ok(Some(18_000_000_000_000)), "570 years were asked for");
    }

    #[test]
    fn each_way_to_write_a_time_is_the_same() {
        let forms = ["1893456000", "2030-01-01", "2030-01-01 00:00:00", "2030-01-01T00:00:00.000Z", "2030-01-01 00:00:00 UTC"];
        for written in forms.into_iter().chain(["2030-01-01 02:00:00+02", "2030-01-01T05:30:00+0530", "2029-12-31T19:00:00-05:00"]) {
            assert_eq!(unix_ms(&text(written), None), Ok(Some(1_893_456_000_000)), "{written}");
        }
        assert_eq!(unix_ms(&text("1893456000123000000"), Some(Unit::Nanoseconds)), Ok(Some(1_893_456_000_123)));
        assert_eq!(unix_ms(&text("9999-12-31 23:59:59"), None), Ok(Some(253_402_300_799_000)));
    }

    #[test]
    fn a_number_that_stands_for_never_is_no_expiry() {
        for written in ["999999999999", "9999999999999", "9007199254740991", "9223372036854775807", "18446744073709551615"] {
            for unit in [None, Some(Unit::Seconds)] {
                assert_eq!(unix_ms(&text(written), unit), Ok(None), "{written}");
            }
            assert_eq!(ttl_ms(&text(written), Some(Unit::Seconds)), Ok(None), "{written}");
        }
        let (largest, unit) = (text("9223372036854775807"), Some(Unit::Milliseconds));
        assert_eq!((unix_ms(&largest, unit), ttl_ms(&largest, unit)), (Ok(None), Ok(None)));
        assert!(ttl_ms(&largest, None).is_err_and(|error| error.contains("9223372036854775807")));
        assert_eq!(unix_ms(&text("9999999999999"), unit), Ok(Some(9_999_999_999_999)));
        assert_eq!(unix_ms(&text("9999999999"), None), Ok(Some(9_999_999_999_000)));
        assert!(unix_ms(&text("1893456000000"), Some(Unit::Seconds)).is_err());
    }

    #[test]
    fn a_large_number_that_means_a_real_time_keeps_no_key_for_ever() {
        for written in ["20300131120000", "20300131120000123", "20300131120000123456"] {
            assert!(unix_ms(&text(written), None).is_err(), "{written}");
        }
        // A date with its day first, a Windows FILETIME, and ticks of 100 ns.
        for written in ["31012030120000", "135000000000000000", "18934560000000000"] {
            assert_eq!(unix_ms(&text(written), None), unix_ms(&text("9999-12-31 23:59:59"), None), "{written}");
        }
        for nanoseconds in ["1000000000000", "86400000000000", "31536000000000000"] {
            assert!(ttl_ms(&text(nanoseconds), Some(Unit::Seconds)).is_err(), "{nanoseconds}");
        }
    }

    #[test]
    fn a_missing_time_is_no_expiry() {
        for written in ["", "NaN", "NaT", "NULL", "NA", "\\N"] {
            assert_eq!((ttl_ms(&text(written), None), unix_ms(&text(written), None)), (Ok(None), Ok(None)), "{written}");
        }
    }

    #[test]
    fn a_name_that_suggests_another_unit_needs_the_flag() {
        for (name, flag) in [
            ("ttl_ms", "ms"),
            ("ttlMillis", "ms"),
            ("PTTL", "ms"),
            ("TTL (days)", "d"),
            ("keep-minutes", "min"),
            ("ttl_hrs", "h"),
            ("days_to_live", "d"),
        ] {
            let error = named_unit(name.as_bytes(), &text("60")).expect_err(name);
            assert!(error.contains(&format!("--time-unit {flag},")), "{error}");
            assert_eq!(named_unit(name.as_bytes(), &text("PT1H")), Ok(None));
        }
        for name in ["ttl", "min_ttl", "items", "status", "", "7"] {
            assert_eq!(named_unit(name.as_bytes(), &text("60")), Ok(None), "{name}");
        }
        for name in ["ttl_seconds", "TTL (s)", "keepSecs"] {
            assert_eq!(named_unit(name.as_bytes(), &text("60")), Ok(Some(Unit::Seconds)), "{name}");
        }
    }

    #[test]
    fn what_would_have_to_be_guessed_is_refused() {
        let ttls = [("604800000000", "--time-unit"), ("1893456000000", "--expires-at-column"), ("2030-01-01", "--expires-at-column")];
        for (written, named) in ttls.into_iter().chain(["-1", "inf", "3,600", "1 month", "soon"].map(|written| (written, written))) {
            assert!(ttl_ms(&text(written), None).is_err_and(|error| error.contains(named)), "{written}");
        }
        for (written, named) in [
            ("1893456000000", "--time-unit ms"),
            ("1893456000000000", "--time-unit us"),
            ("1893456000000000000", "--time-unit ns"),
            ("01/02/2030", "such as 2030-01-31"),
            ("1969-12-31", "between 1970"),
            ("2030-01-01T00:00[Europe/Paris]", "between 1970"),
            ("PT1H", "--ttl-column"),
        ] {
            assert!(unix_ms(&text(written), None).is_err_and(|error| error.contains(named)), "{written}");
        }
    }
}
