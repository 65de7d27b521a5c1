//! RESP2 from a client's side. The replication stream is read as replies are: its commands may exceed what a node takes as a request.

use crate::limits::{DEPTH_MAX, ELEMENT_BYTES, LINE_BYTES_MAX};
use bytes::Bytes;
use std::{
    borrow::Cow,
    io::{self, BufRead, Read},
};

/// Maximum number of bytes that are allocated for a string before they arrive.
const TRUSTED_BYTES_MAX: u64 = 1 << 10;

/// A command, and the database that it is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    pub database: u64,
    pub arguments: Vec<Bytes>,
}

impl Request {
    pub fn new(words: &'static str) -> Request {
        Request { database: 0, arguments: Vec::new() }.words(words)
    }

    pub fn on(self, database: u64) -> Request {
        Request { database, ..self }
    }

    pub fn all(mut self, arguments: impl IntoIterator<Item = Bytes>) -> Request {
        self.arguments.extend(arguments);
        self
    }

    pub fn words(self, words: &'static str) -> Request {
        self.all(words.split(' ').map(Bytes::from))
    }

    pub fn bytes(self, argument: &Bytes) -> Request {
        self.all([argument.clone()])
    }

    pub fn text(self, argument: impl ToString) -> Request {
        self.all([argument.to_string().into()])
    }

    /// The name of the command, in upper case.
    pub fn name(&self) -> String {
        self.arguments.first().map(|name| String::from_utf8_lossy(name).to_ascii_uppercase()).unwrap_or_default()
    }

    /// About how much memory it takes, and how much the target writes for it, in bytes.
    pub fn size(&self) -> u64 {
        self.arguments.iter().map(|argument| (argument.len() + ELEMENT_BYTES) as u64).sum()
    }

    pub fn encode(&self, out: &mut bytes::BytesMut) {
        let arguments = self.arguments.iter().cloned().map(strata_kv::Reply::Bulk).collect();
        strata_kv::Reply::Array(arguments).encode(strata_kv::Protocol::default(), out);
    }
}

/// What a server sends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A status or a bulk string.
    Bytes(Bytes),
    /// An error, without its `-`.
    Error(String),
    /// An integer.
    Integer(i64),
    /// No value.
    Null,
    /// An array.
    Array(Vec<Reply>),
    /// A string that was not kept, for lack of memory.
    Skipped,
}

impl Reply {
    /// The items of an array; none of anything else.
    pub fn items(&self) -> &[Reply] {
        if let Reply::Array(items) = self { items } else { &[] }
    }

    /// The value of a name in an array of names and values.
    pub fn field(&self, name: &str) -> Option<&Reply> {
        self.items().as_chunks().0.iter().find(|[known, _]| known.text() == name).map(|[_, value]| value)
    }

    pub fn bytes(&self) -> Option<Bytes> {
        if let Reply::Bytes(bytes) = self { Some(bytes.clone()) } else { None }
    }

    /// A string as text; empty for anything else.
    pub fn text(&self) -> Cow<'_, str> {
        if let Reply::Bytes(bytes) = self { String::from_utf8_lossy(bytes) } else { Cow::Borrowed("") }
    }

    /// An integer that is not negative, or a string with one.
    pub fn number(&self) -> Option<u64> {
        if let Reply::Integer(number) = self { u64::try_from(*number).ok() } else { self.text().parse().ok() }
    }

    pub fn error(&self) -> Option<&str> {
        if let Reply::Error(error) = self { Some(error) } else { None }
    }

    /// The first word of an error.
    pub fn code(&self) -> Option<&str> {
        self.error()?.split(' ').next()
    }

    /// Whether the command may or may not have been applied.
    pub fn is_unknown(&self) -> bool {
        self.code() == Some("UNKNOWN")
    }

    /// Whether it is an error that is about the state of the server, and not about the command.
    pub fn is_temporary(&self) -> bool {
        const CODES: &[&str] = &["UNKNOWN", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "BUSY", "OOM", "MISCONF"];
        // A table that was dropped has lost what was copied before, which a retry would hide.
        let was_put_off = |error: &str| error.contains("the command was not executed") && !error.contains("the table was dropped");
        // A node names its memory limit if a request or reply can never fit.
        let never_fits = self.error().is_some_and(|error| error.starts_with("OOM") && error.contains("memory limit"));
        self.code().is_some_and(|code| CODES.contains(&code) && !never_fits)
            || self.error().is_some_and(|error| error.ends_with("try again") || was_put_off(error))
    }
}

/// Reads one reply. Memory is allocated as bytes arrive.
pub fn decode(input: &mut impl BufRead) -> io::Result<Reply> {
    nested(input, DEPTH_MAX)
}

/// Likewise, but a string that is longer than `budget` bytes is passed over, and becomes [`Reply::Skipped`]. Others are taken from the budget.
pub fn decode_within(input: &mut impl BufRead, budget: &mut u64) -> io::Result<Reply> {
    let line = line(input)?;
    if let Some(length) = line.strip_prefix('$').and_then(|length| length.parse::<u64>().ok()) {
        let Some(left) = budget.checked_sub(length) else {
            let rest = length.saturating_add(2);
            return if io::copy(&mut input.take(rest), &mut io::sink())? == rest { Ok(Reply::Skipped) } else { Err(closed()) };
        };
        *budget = left;
    }
    after_line(&line, input, DEPTH_MAX)
}

fn nested(input: &mut impl BufRead, depth_left: usize) -> io::Result<Reply> {
    after_line(&line(input)?, input, depth_left)
}

fn after_line(line: &str, input: &mut impl BufRead, depth_left: usize) -> io::Result<Reply> {
    let (kind, rest) = line.split_at_checked(1).ok_or_else(not_resp)?;
    Ok(match (kind, rest.parse::<i64>()) {
        ("+", _) => Reply::Bytes(rest.to_owned().into()),
        ("-", _) => Reply::Error(rest.to_owned()),
        (":", Ok(number)) => Reply::Integer(number),
        ("$" | "*", Ok(-1)) => Reply::Null,
        ("$", Ok(length @ 0..)) => {
            let (mut bytes, mut end) = (Vec::with_capacity(length.unsigned_abs().min(TRUSTED_BYTES_MAX) as usize), [0; 2]);
            input.take(length.unsigned_abs()).read_to_end(&mut bytes)?;
            input.read_exact(&mut end)?;
            (end == *b"\r\n").then(|| Reply::Bytes(bytes.into())).ok_or_else(not_resp)?
        }
        ("*", Ok(count @ 0..)) if depth_left > 0 => {
            Reply::Array((0..count).map(|_| nested(input, depth_left - 1)).collect::<io::Result<_>>()?)
        }
        _ => return Err(not_resp()),
    })
}

/// Reads a line, and drops its end.
pub fn line(input: &mut impl BufRead) -> io::Result<String> {
    let mut line = Vec::new();
    input.take(LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
    match line.last() {
        Some(b'\n') => Ok(String::from_utf8_lossy(line.trim_ascii_end()).into_owned()),
        Some(_) => Err(not_resp()),
        None => Err(closed()),
    }
}

pub fn closed() -> io::Error {
    io::Error::other("the connection was closed")
}

fn not_resp() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the reply is not in the Redis protocol")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_strings_beyond_the_budget_are_skipped() {
        let (mut input, mut budget) = (&b"$3\r\nabc\r\n$3\r\ndef\r\n$2\r\ngh\r\n:7\r\n$9\r\ncut"[..], 5);
        let replies = Vec::from_iter(std::iter::from_fn(|| decode_within(&mut input, &mut budget).ok()));
        assert_eq!(replies, [Reply::Bytes("abc".into()), Reply::Skipped, Reply::Bytes("gh".into()), Reply::Integer(7)]);
    }

    #[test]
    fn a_missing_zone_is_temporary_and_a_fenced_redis_is_not() {
        let of_strata =
            "NOREPLICAS no replica in a second zone is up to date; the command was not executed, try again or lower durability.zones";
        assert!(Reply::Error(of_strata.into()).is_temporary());
        assert!(!Reply::Error("NOREPLICAS Not enough good replicas to write.".into()).is_temporary());
    }

    #[test]
    fn an_overtaken_write_is_temporary_and_a_dropped_table_is_not() {
        let overtaken = "ERR the leader was lost, and a later write of the pipeline may have passed this one; the command was not executed";
        assert!(Reply::Error(overtaken.into()).is_temporary());
        assert!(!Reply::Error("ERR the table was dropped; the command was not executed".into()).is_temporary());
    }
}
