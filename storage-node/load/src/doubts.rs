//! What a table may have wrong without being malformed. It is counted for the summary of a build.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Rows that are loaded as they are written, although the program that wrote them may have meant something else.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubts {
    /// Keys such as `7.0` and `1.23457E+15`.
    pub rounded_keys: u64,
    /// Rows with two backslashes inside quotes, which Spark writes for one.
    pub escaped_rows: u64,
    /// Keys that expire in decades, as if their time to live had been in milliseconds.
    pub lasting_keys: u64,
}

impl Doubts {
    /// Adds those of other files.
    pub fn add(&mut self, other: Doubts) {
        self.rounded_keys += other.rounded_keys;
        self.escaped_rows += other.escaped_rows;
        self.lasting_keys += other.lasting_keys;
    }
}

/// The lines of a summary.
impl fmt::Display for Doubts {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let doubts = [
            (self.rounded_keys, "keys look like 7.0 or 1.23457E+15: if they are ids, export them as text"),
            (self.escaped_rows, "rows have two backslashes inside quotes: for a file of Spark, give --quotes backslash"),
            (
                self.lasting_keys,
                "keys expire in more than 10 years: if their times are not in seconds, give --time-unit; if a column of times to \
                 live counts from 1970, name it with --expires-at-column",
            ),
        ];
        doubts.into_iter().filter(|(count, _)| *count > 0).try_for_each(|(count, what)| writeln!(out, "check: {count} {what}"))
    }
}

/// Whether a field is an integer as it comes out of floating point: `7.0` of pandas, or `1.23457E+15` of Excel.
pub(crate) fn is_rounded_integer(field: &[u8]) -> bool {
    let is_digits = |digits: &[u8]| !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
    match field {
        [whole @ .., b'.', b'0'] => is_digits(whole),
        [b'1'..=b'9', b'.' | b',', fraction @ .., b'E' | b'e', b'+', tens, ones] => is_digits(fraction) && is_digits(&[*tens, *ones]),
        _ => false,
    }
}
