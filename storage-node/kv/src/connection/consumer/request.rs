//! The calls by which a consumer reads the stream: XREAD, XRANGE and XINFO STREAM with the key `__changes__` or `__changes__:first-last`.

use crate::{
    ErrorReply, Reply, StreamId,
    command::{Call, xrange, xread},
    format::change_stream::{NAME, is_name},
};
use bytes::Bytes;
use std::time::Duration;
use strata_base::SlotRange;

/// What a consumer asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The key, as it was given.
    pub key: Bytes,
    /// The slots whose changes it reads.
    pub slots: SlotRange,
    /// Where it begins.
    pub start: Start,
    /// Maximum number of events.
    pub count: usize,
    /// When it has its answer.
    pub wants: Wants,
}

/// Where a consumer begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// With the oldest event that is kept: `0` or `-`.
    Earliest,
    /// Behind this id.
    After(StreamId),
    /// Behind all that is written: `$`.
    Latest,
}

/// When a consumer has its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wants {
    /// XREAD: with any events. It may wait for them, and zero is for ever.
    Any(Option<Duration>),
    /// XRANGE: with all events up to this id, or as many as its count.
    All(StreamId),
    /// XINFO STREAM: when no later write can come before its start.
    Position,
}

/// Whether a call reads the stream, if its table has one.
pub fn is_request(call: &Call) -> bool {
    matches!(call.spec.name, "xread" | "xrange" | "xinfo|stream") && call.key_positions().any(|at| is_name(&call.arguments[at]))
}

fn slots_of(key: &[u8]) -> Option<SlotRange> {
    let [b':', range @ ..] = key.strip_prefix(NAME)? else { return Some(SlotRange::ALL) };
    let (first, last) = str::from_utf8(range).ok()?.split_once('-')?;
    SlotRange::new(first.parse().ok()?, last.parse().ok()?)
}

impl Request {
    /// Reads a call of which [`is_request`] holds.
    pub fn parse(call: &Call) -> Result<Request, ErrorReply> {
        const NOT_ALONE: ErrorReply = ErrorReply::fixed("ERR __changes__ must be the only stream of an XREAD");
        const NO_SLOTS: ErrorReply = ErrorReply::fixed("ERR name the slots as __changes__:FIRST-LAST, within 0-16383");
        let arguments = &call.arguments;
        let after = |id: Option<StreamId>| id.filter(|id| *id != StreamId::ZERO).map_or(Start::Earliest, Start::After);
        let (key, start, count, wants) = match call.spec.name {
            "xread" => {
                let options = xread::parse(arguments)?;
                let [(key, id)] = options.streams().collect::<Vec<_>>()[..] else { return Err(NOT_ALONE) };
                let start = if id == "$" { Start::Latest } else { after(Some(xrange::parse_id(id, 0)?)) };
                (key.clone(), start, options.count, Wants::Any(call.patience()))
            }
            "xrange" => {
                let (start, end) = (xrange::parse_start(&arguments[2])?, xrange::parse_end(&arguments[3])?);
                let count = xrange::parse_options(&arguments[4..])?.unwrap_or(u64::MAX);
                (arguments[1].clone(), after(start.previous()), count, Wants::All(end))
            }
            _ if arguments.len() == 3 => (arguments[2].clone(), Start::Latest, u64::MAX, Wants::Position),
            _ => return Err(ErrorReply::SYNTAX),
        };
        Ok(Request { slots: slots_of(&key).ok_or(NO_SLOTS)?, key, start, count: usize::try_from(count).unwrap_or(usize::MAX), wants })
    }

    /// The reply with these events. `position` is up to where the stream was read.
    pub fn reply(&self, events: Vec<Reply>, position: StreamId) -> Reply {
        match self.wants {
            Wants::Any(_) if events.is_empty() => Reply::NullArray,
            Wants::Any(_) => Reply::Named(vec![(Reply::Bulk(self.key.clone()), Reply::Array(events))]),
            Wants::All(_) => Reply::Array(events),
            // Libraries need every field of Redis, and find them by name. Scripts rely on the places of the first four. Counting the events
            // would take a read of the whole history, so the other values are those of an empty stream.
            Wants::Position => Reply::Map(vec![
                (Reply::bulk("last-generated-id"), Reply::bulk(position.to_string())),
                (Reply::bulk("groups"), Reply::Integer(0)),
                (Reply::bulk("first-entry"), Reply::Null),
                (Reply::bulk("last-entry"), Reply::Null),
                (Reply::bulk("length"), Reply::Integer(0)),
                (Reply::bulk("radix-tree-keys"), Reply::Integer(0)),
                (Reply::bulk("radix-tree-nodes"), Reply::Integer(0)),
                (Reply::bulk("max-deleted-entry-id"), Reply::bulk("0-0")),
                (Reply::bulk("entries-added"), Reply::Integer(0)),
                (Reply::bulk("recorded-first-entry-id"), Reply::bulk("0-0")),
            ]),
        }
    }
}
