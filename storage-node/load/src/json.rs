//! Rows as JSON lines: one object a line.
//!
//! ```text
//! {"key": "user:7", "value": "Ada", "ttl_seconds": 3600}
//! {"key": "user:8", "hash": {"name": "Grace", "city": "Arlington"}, "expires_at": 1798761600}
//! {"key": "scores", "sorted_set": {"Ada": 12.5, "Grace": 11}}
//! {"key_base64": "AP8=", "value_base64": "gIE="}
//! ```
//!
//! | field | meaning |
//! | --- | --- |
//! | `key` or `key_base64` | the key; required |
//! | `value`, `hash`, `sorted_set`, or the same with `_base64` | what it holds; exactly one of them |
//! | `ttl_seconds` | when it expires, in seconds after the build began |
//! | `expires_at` | when it expires, in seconds since the Unix epoch |
//!
//! JSON is text, so bytes that are no UTF-8 stand in base64 (RFC 4648, with padding): in `hash_base64` fields and values, in `sorted_set_base64` members. Values are strings,
//! since a number may be written in many ways and Redis keeps only one. Empty lines are passed over, and a field that is not known is an error.

use crate::row::{InputError, Place, Row, Value};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use bytes::Bytes;
use serde::Deserialize;
use std::{
    borrow::Cow,
    collections::BTreeMap,
    io::{BufRead, Read as _},
};

/// The longest line, in bytes: it is in memory as a whole.
const LINE_BYTES_MAX: u64 = 256 << 20;

/// The rows of a file.
pub struct Lines<R> {
    input: R,
    number: u64,
    line: Vec<u8>,
    now_ms: u64,
}

impl<R: BufRead> Lines<R> {
    /// Reads from `input`; `now_ms` is what a time to live counts from, in milliseconds since the Unix epoch.
    pub fn new(input: R, now_ms: u64) -> Lines<R> {
        Lines { input, number: 0, line: Vec::new(), now_ms }
    }

    fn read(&mut self) -> Result<Option<Row>, String> {
        loop {
            self.line.clear();
            self.number += 1;
            let mut input = (&mut self.input).take(LINE_BYTES_MAX);
            let length = input.read_until(b'\n', &mut self.line).map_err(|error| format!("cannot read: {error}"))?;
            if length as u64 == LINE_BYTES_MAX {
                return Err(format!("the line has {LINE_BYTES_MAX} bytes or more: put each row on a line of its own"));
            }
            match self.line.trim_ascii() {
                [] if length == 0 => return Ok(None),
                [] => {}
                line => return parse(line, self.now_ms).map(Some),
            }
        }
    }
}

impl<R: BufRead> Iterator for Lines<R> {
    type Item = Result<Row, InputError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().map_err(|message| InputError { place: Place::Line(self.number), message }).transpose()
    }
}

/// Text of a line, which is copied only where it has escapes.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<'a> {
    #[serde(borrow)]
    key: Option<Text<'a>>,
    #[serde(borrow)]
    key_base64: Option<Text<'a>>,
    #[serde(borrow)]
    value: Option<Text<'a>>,
    #[serde(borrow)]
    value_base64: Option<Text<'a>>,
    #[serde(borrow)]
    hash: Option<BTreeMap<Text<'a>, Text<'a>>>,
    #[serde(borrow)]
    hash_base64: Option<BTreeMap<Text<'a>, Text<'a>>>,
    #[serde(borrow)]
    sorted_set: Option<BTreeMap<Text<'a>, f64>>,
    #[serde(borrow)]
    sorted_set_base64: Option<BTreeMap<Text<'a>, f64>>,
    ttl_seconds: Option<u64>,
    expires_at: Option<u64>,
}

/// The row of a line. `now_ms` is what a time to live counts from, in milliseconds since the Unix epoch.
pub fn parse(line: &[u8], now_ms: u64) -> Result<Row, String> {
    let line: Line<'_> = serde_json::from_slice(line).map_err(|error| error.to_string())?;
    let key = match (&line.key, &line.key_base64) {
        (Some(key), None) => plain(key),
        (None, Some(key)) => binary("key_base64", key)?,
        _ => return Err("give the key as \"key\", or as \"key_base64\" if it is no text".to_owned()),
    };
    let row = Row { database: 0, key, value: value(&line)?, expire_ms: expire_ms(&line, now_ms)? };
    row.check()?;
    Ok(row)
}

fn value(line: &Line<'_>) -> Result<Value, String> {
    let mut values = Vec::new();
    values.extend(line.value.as_ref().map(|value| Ok(Value::String(plain(value)))));
    values.extend(line.value_base64.as_ref().map(|value| Ok(Value::String(binary("value_base64", value)?))));
    values.extend(
        line.hash.as_ref().map(|fields| Ok(Value::Hash(fields.iter().map(|(field, value)| (plain(field), plain(value))).collect()))),
    );
    values.extend(line.hash_base64.as_ref().map(|fields| {
        let pair = |(field, value)| Ok((binary("hash_base64", field)?, binary("hash_base64", value)?));
        fields.iter().map(pair).collect::<Result<_, String>>().map(Value::Hash)
    }));
    values.extend(
        line.sorted_set
            .as_ref()
            .map(|members| Ok(Value::SortedSet(members.iter().map(|(member, score)| (plain(member), *score)).collect()))),
    );
    values.extend(line.sorted_set_base64.as_ref().map(|members| {
        let pair = |(member, score): (&Text<'_>, &f64)| Ok((binary("sorted_set_base64", member)?, *score));
        members.iter().map(pair).collect::<Result<_, String>>().map(Value::SortedSet)
    }));
    match (values.pop(), values.is_empty()) {
        (Some(value), true) => value,
        _ => Err("give exactly one of \"value\", \"hash\" and \"sorted_set\", or one with \"_base64\"".to_owned()),
    }
}

fn expire_ms(line: &Line<'_>, now_ms: u64) -> Result<Option<u64>, String> {
    match (line.ttl_seconds, line.expires_at) {
        (None, None) => Ok(None),
        (Some(seconds), None) => Ok(Some(now_ms.saturating_add(seconds.saturating_mul(1_000)))),
        (None, Some(seconds)) => Ok(Some(seconds.saturating_mul(1_000))),
        (Some(_), Some(_)) => Err("give \"ttl_seconds\" or \"expires_at\", not both".to_owned()),
    }
}

fn plain(text: &Text<'_>) -> Bytes {
    Bytes::copy_from_slice(text.0.as_bytes())
}

fn binary(field: &str, text: &Text<'_>) -> Result<Bytes, String> {
    let decoded = BASE64_STANDARD.decode(text.0.as_bytes());
    decoded.map(Bytes::from).map_err(|error| format!("{field} is no base64 ({error}): write it as RFC 4648 does, with padding"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_700_000_000_000;

    fn parsed(line: &str) -> Result<Row, String> {
        parse(line.as_bytes(), NOW_MS)
    }

    fn row(key: &str, value: Value, expire_ms: Option<u64>) -> Result<Row, String> {
        Ok(Row { database: 0, key: Bytes::copy_from_slice(key.as_bytes()), value, expire_ms })
    }

    #[test]
    fn a_line_is_a_row() {
        let text = |text: &'static str| Value::String(text.into());
        assert_eq!(parsed(r#"{"key": "a", "value": ""}"#), row("a", text(""), None));
        assert_eq!(parsed(r#"{"value": "\u00e9\n", "key": "a\"b"}"#), row("a\"b", text("é\n"), None));
        assert_eq!(parsed(r#"{"key": "a", "value": "b", "ttl_seconds": 60}"#), row("a", text("b"), Some(NOW_MS + 60_000)));
        assert_eq!(parsed(r#"{"key": "a", "value": "b", "expires_at": 1800000000}"#), row("a", text("b"), Some(1_800_000_000_000)));
        assert_eq!(parsed(r#"{"key_base64": "YQ==", "value_base64": "/w=="}"#), row("a", Value::String(b"\xff".as_slice().into()), None));
        let hash = |field: &'static str| Value::Hash(vec![(field.into(), "v".into())]);
        assert_eq!(parsed(r#"{"key": "a", "hash": {"f": "u", "f": "v"}}"#), row("a", hash("f"), None), "the later field counts");
        assert_eq!(parsed(r#"{"key": "a", "hash_base64": {"Zg==": "dg=="}}"#), row("a", hash("f"), None));
        let set = |score| Value::SortedSet(vec![("m".into(), score)]);
        assert_eq!(parsed(r#"{"key": "a", "sorted_set": {"m": 1}}"#), row("a", set(1.0), None));
        assert_eq!(parsed(r#"{"key": "a", "sorted_set_base64": {"bQ==": -1.5e3}}"#), row("a", set(-1_500.0), None));
    }

    #[test]
    fn a_mistake_is_named_with_its_remedy() {
        for (line, named) in [
            ("{", "EOF"),
            (r#"{"value": "b"}"#, "give the key"),
            (r#"{"key": "a", "key_base64": "YQ==", "value": "b"}"#, "give the key"),
            (r#"{"key": "a"}"#, "give exactly one of"),
            (r#"{"key": "a", "value": "b", "hash": {"f": "v"}}"#, "give exactly one of"),
            (r#"{"key": "a", "value": 5}"#, "expected a string"),
            (r#"{"key": "a", "value": "b", "ttl": 5}"#, "unknown field `ttl`, expected one of"),
            (r#"{"key": "a", "value": "b", "ttl_seconds": -5}"#, "expected u64"),
            (r#"{"key": "a", "value": "b", "ttl_seconds": 5, "expires_at": 5}"#, "not both"),
            (r#"{"key": "a", "value_base64": "?"}"#, "value_base64 is no base64"),
            (r#"{"key": "a", "hash": {}}"#, "has no members"),
        ] {
            let error = parsed(line).expect_err("it is no row");
            assert!(error.contains(named), "{line}: {error}");
        }
    }

    #[test]
    fn a_mistake_is_found_by_its_line() {
        let text = "{\"key\": \"a\", \"value\": \"1\"}\r\n\n  {\"key\": \"b\", \"value\": \"2\"}\n{\"key\": \"c\"}\n{\"key\": \"d\", \"value\": \"4\"}";
        let rows: Vec<_> = Lines::new(text.as_bytes(), NOW_MS).collect();
        let keys = |row: &Result<Row, InputError>| row.as_ref().map(|row| row.key.clone()).map_err(|error| error.place);
        let expected = [Ok("a".into()), Ok("b".into()), Err(Place::Line(4)), Ok("d".into())];
        assert_eq!(rows.iter().map(keys).collect::<Vec<_>>(), expected);
    }
}
