//! Reads keys by the commands that applications use, so that nothing depends on a server's DUMP.
//!
//! ```text
//! TYPE, PEXPIRETIME ─► STRLEN, HLEN, … ─► GET, HSCAN, SSCAN, ZSCAN, LRANGE, XRANGE ─► HPEXPIRETIME, XPENDING
//! └────────────── heads ───────────────┘ └────────────────────── Walk, a page at a time ──────────────────────┘
//! ```
//!
//! A collection of any size comes in pieces. The pieces of a key are not one moment of it, nor are the ranges of a long string.

mod streams;

use crate::{
    Result,
    key::{Content, Key},
    limits::{BATCH_BYTES_MAX, FIRST_PAGE_ELEMENTS, PAGE_ELEMENTS, WHOLE_STRING_BYTES_MAX},
    server::Server,
    wire::{Reply, Request},
};
use bytes::Bytes;
use std::collections::VecDeque;
use strata_kv::{
    StreamId,
    format::rdb::{Field, Value},
    limits::LONG_STRING_BYTES_MAX,
};

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    String,
    /// What SETBIT makes in Kvrocks. Only GET reads it as a string.
    Bitmap,
    List,
    Set,
    SortedSet,
    Hash,
    Stream,
}

/// The name of each type in a reply to TYPE, and the command that tells its size.
const KINDS: &[(&str, Kind, &str)] = &[
    ("string", Kind::String, "STRLEN"),
    ("bitmap", Kind::Bitmap, "STRLEN"),
    ("list", Kind::List, "LLEN"),
    ("set", Kind::Set, "SCARD"),
    ("zset", Kind::SortedSet, "ZCARD"),
    ("hash", Kind::Hash, "HLEN"),
    ("stream", Kind::Stream, "XLEN"),
];

/// What is known of a key before its value is read.
#[derive(Clone, Debug)]
pub enum Head {
    Absent,
    /// `size` counts the bytes of a string, or the elements of a collection.
    Present {
        kind: Kind,
        size: u64,
        expire_ms: Option<u64>,
    },
    /// Something that cannot be copied, and why.
    Unsupported(String),
}

/// Reads type, size and expire time of each key.
pub fn heads(server: &mut Server, keys: &[Key]) -> Result<Vec<Head>> {
    let requests: Vec<Request> = keys.iter().flat_map(|key| server.with_expiry(key.request("TYPE"), key)).collect();
    let Some(each) = requests.len().checked_div(keys.len()) else { return Ok(Vec::new()) };
    let replies = server.ask_each(&requests, each)?;
    let kind_of = |replies: &[Reply]| KINDS.iter().find(|(name, ..)| replies[0].text() == *name);
    let questions = keys.iter().zip(replies.chunks(each)).filter_map(|(key, replies)| Some(key.request(kind_of(replies)?.2)));
    let mut sizes = server.ask_each(&questions.collect::<Vec<_>>(), 1)?.into_iter();
    let head = |(key, replies): (&Key, &[Reply])| {
        let sized = kind_of(replies).and_then(|(_, kind, _)| Some((*kind, sizes.next()?)));
        if replies[0].text() == "none" || replies[1] == Reply::Integer(-2) {
            return Ok(Head::Absent);
        }
        if let Some(error) = replies[0].error() {
            return Ok(Head::Unsupported(unreadable(error)));
        }
        if let Err(reason) = strata_rdb::supported(key.database, &key.name, Some(Value::List(Vec::new()))) {
            return Ok(Head::Unsupported(reason.to_owned()));
        }
        let expire_ms = server.expire_time_of(&replies[1..])?;
        Ok(match sized.map(|(kind, size)| (kind, size.number(), size)) {
            None => Head::Unsupported(format!("type {}", replies[0].text())),
            Some((Kind::String | Kind::Bitmap, Some(size), _)) if size > LONG_STRING_BYTES_MAX as u64 => {
                Head::Unsupported(strata_rdb::TOO_LONG.to_owned())
            }
            Some((kind, Some(size), _)) => Head::Present { kind, size, expire_ms },
            Some((Kind::String | Kind::Bitmap, None, _)) => Head::Present { kind: Kind::Bitmap, size: BATCH_BYTES_MAX, expire_ms },
            Some((_, None, reply)) => Head::Unsupported(unreadable(reply.error().unwrap_or_default())),
        })
    };
    keys.iter().zip(replies.chunks(each)).map(head).collect()
}

fn unreadable(error: &str) -> String {
    // What follows a comma may repeat the arguments.
    format!("reading it fails with {}", error.split(',').next().unwrap_or(error))
}

/// A part of the value of a key. One whose content is absent or unsupported is the last, and overrides those before it.
pub struct Piece {
    /// The index of its key.
    pub nth: usize,
    pub content: Content,
    pub is_first: bool,
    pub is_last: bool,
}

/// How far one key has been read.
struct Place {
    nth: usize,
    /// Where the next page begins: a cursor, or an id of a stream. `None` before the first page.
    cursor: Option<Bytes>,
    /// Number of elements that were read.
    read: u64,
    /// Maximum number of elements in the next page.
    count: u64,
}

impl Place {
    fn start(nth: usize) -> Place {
        Place { nth, cursor: None, read: 0, count: FIRST_PAGE_ELEMENTS }
    }

    /// How many elements to ask for. One more than there are shows the end; and a cursor of Kvrocks cannot point behind an empty name.
    fn wanted(&self, size: u64) -> u64 {
        self.count.min(size.saturating_sub(self.read).saturating_add(1)).max(2)
    }
}

/// Reads the values of some keys.
pub struct Walk<'a> {
    keys: &'a [Key],
    heads: &'a [Head],
    open: VecDeque<Place>,
    /// Whether strings are read by GETRANGE instead of GET.
    pub reads_ranges: bool,
}

impl<'a> Walk<'a> {
    pub fn new(keys: &'a [Key], heads: &'a [Head]) -> Walk<'a> {
        Walk { keys, heads, open: (0..keys.len()).map(Place::start).collect(), reads_ranges: false }
    }

    /// Reads no more of a key.
    pub fn skip(&mut self, nth: usize) {
        self.open.retain(|place| place.nth != nth);
    }

    /// Reads a key again, from its first piece.
    pub fn restart(&mut self, nth: usize) {
        self.skip(nth);
        self.open.push_front(Place::start(nth));
    }

    /// The next pieces, at most one of each key; `None` at the end.
    pub fn next(&mut self, server: &mut Server) -> Result<Option<Vec<Piece>>> {
        let (mut places, mut requests, mut pieces, mut elements) = (Vec::new(), Vec::new(), Vec::new(), 0);
        while elements < PAGE_ELEMENTS
            && let Some(place) = self.open.pop_front()
        {
            let content = match &self.heads[place.nth] {
                Head::Absent => Content::Absent,
                Head::Unsupported(reason) => Content::Unsupported(reason.clone()),
                Head::Present { kind, size, .. } => {
                    let is_string = matches!(kind, Kind::String | Kind::Bitmap);
                    elements += if is_string { 1 + size * PAGE_ELEMENTS / BATCH_BYTES_MAX } else { place.wanted(*size) };
                    requests.push(self.request(&place, *kind, *size));
                    places.push(place);
                    continue;
                }
            };
            pieces.push(Piece { nth: place.nth, content, is_first: true, is_last: true });
        }
        if places.is_empty() && pieces.is_empty() {
            return Ok(None);
        }
        for (place, reply) in places.into_iter().zip(server.ask_each(&requests, 1)?) {
            let reply = match self.heads[place.nth] {
                Head::Present { kind: Kind::String, size, .. } if size > WHOLE_STRING_BYTES_MAX as u64 => {
                    long_string(server, &self.keys[place.nth], size, reply)?
                }
                _ => reply,
            };
            pieces.extend(self.advance(server, place, &reply)?);
        }
        add_field_times(server, self.keys, &mut pieces)?;
        Ok(Some(pieces))
    }

    fn request(&self, place: &Place, kind: Kind, size: u64) -> Request {
        let (key, count) = (&self.keys[place.nth], place.wanted(size));
        let from = |start: &'static str| place.cursor.clone().unwrap_or(start.into());
        let scan = |command| key.request(command).bytes(&from("0")).words("COUNT").text(count);
        match kind {
            Kind::String if size > WHOLE_STRING_BYTES_MAX as u64 => range_request(key, 0),
            Kind::String if self.reads_ranges && size > 0 => key.request("GETRANGE").words("0 -1"),
            Kind::String | Kind::Bitmap => key.request("GET"),
            Kind::List => key.request("LRANGE").text(place.read).text(place.read + count - 1),
            Kind::Set => scan("SSCAN"),
            Kind::SortedSet => scan("ZSCAN"),
            Kind::Hash => scan("HSCAN"),
            Kind::Stream => key.request("XRANGE").bytes(&from("-")).words("+ COUNT").text(count),
        }
    }

    /// Takes the reply to the request for a page, and queues the request for the next one.
    fn advance(&mut self, server: &mut Server, place: Place, reply: &Reply) -> Result<Option<Piece>> {
        let (nth, key, is_first) = (place.nth, &self.keys[place.nth], place.cursor.is_none());
        let Head::Present { kind, size, expire_ms } = self.heads[nth] else { unreachable!("only present keys are asked for") };
        let last = |content| Ok(Some(Piece { nth, content, is_first, is_last: true }));
        match reply {
            // The reply may have been too large for the server.
            Reply::Error(_) if place.count > 2 => {
                self.open.push_front(Place { count: 2, ..place });
                return Ok(None);
            }
            Reply::Error(error) => return last(Content::Unsupported(unreadable(error))),
            Reply::Null => return last(Content::Absent),
            _ => {}
        }
        let (mut value, mut cursor) = server.understood(&self.request(&place, kind, size).name(), page_of(kind, reply))?;
        let (length, read) = (length_of(&value), place.read + length_of(&value));
        if matches!(kind, Kind::List | Kind::Stream) && (length < place.wanted(size) || read > size) {
            cursor = None;
        }
        if let Value::Stream(stream) = &mut value
            && let Err(error) = streams::add_groups(server, key, stream, (place.cursor.as_ref(), cursor.is_none()))?
        {
            return last(Content::Unsupported(unreadable(&error)));
        }
        if cursor.is_none() && read == 0 && !matches!(value, Value::String(_) | Value::Stream(_)) {
            return last(Content::Absent);
        }
        let content = Content::of(key, Some(value), expire_ms);
        if cursor.is_none() || matches!(content, Content::Unsupported(_)) {
            return last(content);
        }
        let count = (BATCH_BYTES_MAX * length / bytes_of(reply).max(1)).clamp(2, PAGE_ELEMENTS);
        self.open.push_front(Place { nth, cursor, read, count: if length == 0 { place.count } else { count } });
        Ok(Some(Piece { nth, content, is_first, is_last: false }))
    }
}

fn range_request(key: &Key, offset: usize) -> Request {
    key.request("GETRANGE").text(offset).text(offset + WHOLE_STRING_BYTES_MAX - 1)
}

/// Reads the rest of a string that had `size` bytes, given the reply for its first range. Returns what GET would, if replies had no limit.
fn long_string(server: &mut Server, key: &Key, size: u64, mut reply: Reply) -> Result<Reply> {
    let mut string: Vec<u8> = Vec::new();
    while let Some(range) = reply.bytes() {
        string.extend_from_slice(&range);
        if range.len() < WHOLE_STRING_BYTES_MAX || string.len() > LONG_STRING_BYTES_MAX {
            // A string that ends early was removed or replaced meanwhile.
            return if string.len() as u64 >= size { Ok(Reply::Bytes(string.into())) } else { server.try_ask(key.request("GET")) };
        }
        reply = server.try_ask(range_request(key, string.len()))?;
    }
    Ok(reply)
}

/// The elements in a reply, and the cursor of the next page. Only the caller knows whether a list or a stream has ended.
fn page_of(kind: Kind, reply: &Reply) -> Option<(Value, Option<Bytes>)> {
    let scanned = || {
        let [Reply::Bytes(cursor), items] = reply.items() else { return None };
        Some((strings(items)?, (cursor != "0").then(|| cursor.clone())))
    };
    Some(match kind {
        Kind::String | Kind::Bitmap => (Value::String(reply.bytes()?), None),
        Kind::List => (Value::List(strings(reply)?), Some(Bytes::new())),
        Kind::Set => scanned().map(|(members, cursor)| (Value::Set(members), cursor))?,
        Kind::SortedSet => {
            let (items, cursor) = scanned()?;
            let (pairs, []) = items.as_chunks() else { return None };
            let members = pairs.iter().map(|[member, score]| Some((member.clone(), score_of(score)?)));
            (Value::SortedSet(members.collect::<Option<_>>()?), cursor)
        }
        Kind::Hash => {
            let (items, cursor) = scanned()?;
            let (pairs, []) = items.as_chunks() else { return None };
            (Value::Hash(pairs.iter().cloned().map(|[name, value]| Field { name, value, expire_ms: None }).collect()), cursor)
        }
        Kind::Stream => {
            let stream = streams::entries_of(reply)?;
            let next = stream.entries.last().and_then(|(id, _)| StreamId::next(*id));
            (Value::Stream(stream), next.map(|id| id.to_string().into()))
        }
    })
}

fn strings(array: &Reply) -> Option<Vec<Bytes>> {
    let Reply::Array(items) = array else { return None };
    items.iter().map(Reply::bytes).collect()
}

pub fn score_of(text: &[u8]) -> Option<f64> {
    std::str::from_utf8(text).ok()?.parse().ok().filter(|score: &f64| !score.is_nan())
}

fn length_of(value: &Value) -> u64 {
    let length = match value {
        Value::String(_) => 0,
        Value::List(elements) | Value::Set(elements) => elements.len(),
        Value::SortedSet(members) => members.len(),
        Value::Hash(fields) => fields.len(),
        Value::Stream(stream) => stream.entries.len(),
    };
    length as u64
}

fn bytes_of(reply: &Reply) -> u64 {
    if let Reply::Bytes(bytes) = reply { bytes.len() as u64 } else { reply.items().iter().map(bytes_of).sum() }
}

/// Reads when the fields in pieces of hashes expire, if fields can expire on that server.
pub fn add_field_times(server: &mut Server, keys: &[Key], pieces: &mut [Piece]) -> Result<()> {
    let hashes = pieces.iter_mut().filter_map(|piece| match &mut piece.content {
        Content::Present(Value::Hash(fields), _) if !fields.is_empty() => Some((&keys[piece.nth], fields)),
        _ => None,
    });
    let hashes: Vec<(&Key, &mut Vec<Field>)> = hashes.collect();
    if hashes.is_empty() || !server.has_command("HPEXPIRETIME")? {
        return Ok(());
    }
    let questions = hashes.iter().map(|(key, fields)| {
        key.request("HPEXPIRETIME").words("FIELDS").text(fields.len()).all(fields.iter().map(|field| field.name.clone()))
    });
    let replies = server.ask_each(&questions.collect::<Vec<_>>(), 1)?;
    for ((_, fields), times) in hashes.into_iter().zip(replies) {
        // The key has become something else since its fields were read.
        if times.code() == Some("WRONGTYPE") {
            continue;
        }
        server.understood("HPEXPIRETIME", times.error().is_none().then_some(()))?;
        let mut times = times.items().iter();
        // A field that is gone has expired since it was read, and must not be copied without its time.
        fields.retain_mut(|field| {
            let time = times.next().filter(|time| **time != Reply::Integer(-2));
            field.expire_ms = time.and_then(Reply::number);
            time.is_some()
        });
    }
    for piece in pieces.iter_mut().filter(|piece| piece.is_first && piece.is_last) {
        if matches!(&piece.content, Content::Present(Value::Hash(fields), _) if fields.is_empty()) {
            piece.content = Content::Absent;
        }
    }
    Ok(())
}
