//! `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`: walks over all keys, a page per call.
//!
//! Keys lie in the order of slot, hash of the tag, key. A cursor is a number of 63 bits, as clients read it, so it cannot name a key: it names
//! slot and hash. Such cursors survive restarts and moves, and a key that is there from the walk's begin to its end is seen.
//!
//! A page that ends within one hash tag needs the next key itself. The client's node keeps that key, and gives the client one of its [`Tickets`].
//! A node that does not know a ticket begins the slot again, without tickets: a tag then comes in windows of its keys' own hashes, up to
//! [`limits::SCAN_RECORDS_MAX`] keys a page, and each page visits the whole tag.
//!
//! Where many keys were deleted and are not compacted yet, a page ends among them, and may be empty.
//!
//! The walk goes from shard to shard: at the end of a shard's slots the cursor points at the slot after them, and it is 0 after the last.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, ReadError, Reply, View,
    format::record::{self, Head},
    limits,
    protocol::{glob, number},
};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};
use strata_base::SLOT_COUNT;
use xxhash_rust::xxh3::xxh3_64;

mod tickets;

pub use tickets::Tickets;

/// The row of SCAN.
pub static SPEC: Spec = Spec {
    name: "scan",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::NONE,
    run: Run::Cursor(evaluate),
    group: "generic",
    since: "2.8.0",
    summary: "Iterates over all keys.",
    subcommands: &[],
};

/// The row of a SCAN whose node keeps tickets. The meta key to go on at, or nothing, follows the cursor, and a third part of the reply is the next such
/// key. It is no command: clients cannot name it.
pub static FROM_KEY: Spec = Spec {
    name: "scan|from",
    arity: -3,
    run: Run::Cursor(|arguments, view| page(&arguments[1], arguments.get(2), arguments.get(3..).unwrap_or_default(), view)),
    ..SPEC
};

/// A place in the walk: `slot(14) | h(32) | window(17)`, 63 bits. 0 begins a walk, and ends it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The slot to go on in.
    pub slot: u16,
    /// The hash of the tag to go on at.
    pub h: u32,
    /// 0 where tickets may be given; all bits set where `h` is a ticket; otherwise the window of the keys to go on at, within the tag.
    pub window: u32,
}

impl Cursor {
    const WINDOW_BITS: u32 = 17;
    const H_BITS: u32 = 32;
    const FIRST_WINDOW: u32 = 1;
    const TICKET: u32 = (1 << Self::WINDOW_BITS) - 1;

    /// Reads an argument.
    pub fn parse(text: &[u8]) -> Result<Cursor, ErrorReply> {
        let raw = parse_cursor(text)?;
        Ok(Cursor {
            slot: (raw >> (Self::WINDOW_BITS + Self::H_BITS)) as u16,
            h: (raw >> Self::WINDOW_BITS) as u32,
            window: raw as u32 & ((1 << Self::WINDOW_BITS) - 1),
        })
    }

    /// The number that clients get.
    pub fn as_u64(self) -> u64 {
        u64::from(self.slot) << (Self::WINDOW_BITS + Self::H_BITS) | u64::from(self.h) << Self::WINDOW_BITS | u64::from(self.window)
    }

    /// The beginning of a slot; the end of the walk after the last slot.
    pub fn at_slot(slot: u16) -> Cursor {
        Cursor { slot: if slot < SLOT_COUNT { slot } else { 0 }, ..Cursor::default() }
    }

    /// A cursor for a walk whose state a node keeps. To anybody else it is an unknown ticket of the first slot, and begins a walk over all keys.
    pub fn handle(number: u32) -> Cursor {
        Cursor { slot: 0, h: number, window: Cursor::TICKET }
    }

    fn window_of(key: &[u8]) -> u32 {
        ((xxh3_64(key) >> (u64::BITS - Self::WINDOW_BITS)) as u32).clamp(Self::FIRST_WINDOW, Self::TICKET - 1)
    }
}

/// A cursor of the SCAN family: decimal digits, below 2^63.
pub(super) fn parse_cursor(text: &[u8]) -> Result<u64, ErrorReply> {
    let number = std::str::from_utf8(text).ok().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    let number = number.and_then(|text| text.parse().ok()).filter(|number| *number <= i64::MAX as u64);
    number.ok_or(ErrorReply::INVALID_CURSOR)
}

/// The options that the SCAN family shares.
pub(super) struct Options<'a> {
    pub(super) pattern: Option<&'a Bytes>,
    pub(super) count: usize,
    type_name: Option<&'a Bytes>,
}

impl Options<'_> {
    pub(super) fn parse(words: &[Bytes], takes_type: bool) -> Result<Options<'_>, ErrorReply> {
        const COUNT_DEFAULT: usize = 10;
        let mut options = Options { pattern: None, count: COUNT_DEFAULT, type_name: None };
        for pair in words.chunks(2) {
            let [word, value] = pair else { return Err(ErrorReply::SYNTAX) };
            match word.to_ascii_uppercase().as_slice() {
                b"MATCH" => options.pattern = Some(value),
                b"TYPE" if takes_type => options.type_name = Some(value),
                b"COUNT" => {
                    let count = number::parse_integer(value).ok_or(ErrorReply::NOT_AN_INTEGER)?;
                    options.count = usize::try_from(count).ok().filter(|count| *count > 0).ok_or(ErrorReply::SYNTAX)?;
                }
                _ => return Err(ErrorReply::SYNTAX),
            }
        }
        options.count = options.count.min(limits::SCAN_RECORDS_MAX);
        Ok(options)
    }

    pub(super) fn matches(&self, text: &[u8]) -> bool {
        self.pattern.is_none_or(|pattern| glob::matches(pattern, text))
    }
}

/// The keys of one place, in windows of their hashes; keeps the first windows where there are too many.
struct Place {
    of: (u16, u32),
    from_window: u32,
    kept: BTreeMap<u32, Vec<Bytes>>,
    count: usize,
    /// The size of the kept keys in a reply.
    bytes: usize,
    /// The first window that did not fit.
    dropped: Option<u32>,
}

impl Place {
    fn new(of: (u16, u32), from_window: u32) -> Place {
        Place { of, from_window, kept: BTreeMap::new(), count: 0, bytes: 0, dropped: None }
    }

    fn add(&mut self, key: &[u8]) {
        let window = Cursor::window_of(key);
        if window < self.from_window || self.dropped.is_some_and(|dropped| window >= dropped) {
            return;
        }
        self.kept.entry(window).or_default().push(Bytes::copy_from_slice(key));
        self.bytes += key.len() + size_of::<Reply>();
        self.count += 1;
        while self.count > limits::SCAN_RECORDS_MAX && self.kept.len() > 1 {
            let Some((window, keys)) = self.kept.pop_last() else { break };
            self.count -= keys.len();
            self.bytes -= keys.iter().map(|key| key.len() + size_of::<Reply>()).sum::<usize>();
            self.dropped = Some(window);
        }
    }

    /// Moves the keys to the page, and returns where to go on if not all of them did fit.
    fn finish(self, page: &mut Vec<Reply>) -> Option<Cursor> {
        let (slot, h) = self.of;
        page.extend(self.kept.into_values().flatten().map(Reply::Bulk));
        self.dropped.map(|window| Cursor { slot, h, window })
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    page(&arguments[1], None, &arguments[2..], view)
}

/// One page. With a key to go on at, which may be empty, it may end within a hash tag.
fn page(cursor: &[u8], from_key: Option<&Bytes>, options: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let mut begin = Cursor::parse(cursor)?;
    if begin.window == Cursor::TICKET {
        begin = Cursor { slot: begin.slot, h: 0, window: Cursor::FIRST_WINDOW };
    }
    let options = Options::parse(options, true)?;
    let bound = view.keyspace().place_bound(begin.slot, begin.h);
    // The cluster port of an older build may have moved the cursor to another slot.
    let resumed = from_key.filter(|key| key.starts_with(&bound));
    let (place, of_place) = (Place::new((begin.slot, begin.h), begin.window), resumed.map_or(0, |_| limits::SCAN_TAG_KEYS_MIN));
    let (keys, bytes, visited, next, next_key) = Default::default();
    let mut page = Page { options, begin, has_tickets: from_key.is_some(), keys, bytes, visited, place, of_place, next, next_key };
    let (mut from, may_keep) = (resumed.unwrap_or(&bound).clone(), view.keep_check());
    while page.next.is_none() {
        let scanned = view.scan_keys(&from, &mut |encoded, head| {
            page.visit(encoded, head);
            if page.next.is_none() && may_keep(page.bytes + page.place.bytes) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        from = match scanned {
            Ok(()) => break,
            Err(Failure::Read(ReadError::Tombstones(reached))) => reached,
            Err(failure) => return Err(failure),
        };
        page.end_among_removed(&from, view.slots().served().last());
    }
    if !may_keep(page.bytes + page.place.bytes) {
        return Err(ErrorReply::REPLY_TOO_LARGE.into());
    }
    let Page { mut keys, place, next, next_key, .. } = page;
    let next = next.or_else(|| place.finish(&mut keys)).unwrap_or_else(|| Cursor::at_slot(view.slots().served().last() + 1));
    Ok(Reply::Array([Reply::bulk(next.as_u64().to_string()), Reply::Array(keys)].into_iter().chain(next_key.map(Reply::Bulk)).collect()))
}

/// A page while it is filled.
struct Page<'a> {
    options: Options<'a>,
    begin: Cursor,
    /// Whether it may end within a hash tag.
    has_tickets: bool,
    /// The keys of earlier places, and their size.
    keys: Vec<Reply>,
    bytes: usize,
    visited: usize,
    place: Place,
    /// The number of keys that were visited in that place.
    of_place: usize,
    /// Set when it has ended. Within a hash tag, so is the key to go on at.
    next: Option<Cursor>,
    next_key: Option<Bytes>,
}

impl Page<'_> {
    /// Adds a key, or ends before it.
    fn visit(&mut self, encoded: &[u8], head: Option<&Head>) {
        let of = record::place(encoded).unwrap_or_default();
        let is_full = self.visited >= self.options.count || self.bytes + self.place.bytes >= limits::SCAN_BYTES_MAX;
        if of != self.place.of || (self.has_tickets && self.of_place >= limits::SCAN_TAG_KEYS_MIN && is_full) {
            self.leave_place(encoded, is_full);
        }
        let key = record::user_key(encoded).unwrap_or_default();
        let is_of_type = |wanted: &Bytes| head.is_some_and(|head| wanted.eq_ignore_ascii_case(head.type_name().as_bytes()));
        if self.next.is_none() && head.is_some() && self.options.type_name.is_none_or(is_of_type) && self.options.matches(key) {
            self.place.add(key);
        }
        (self.visited, self.of_place) = (self.visited + 1, self.of_place + 1);
    }

    /// The scan has passed many removed keys, and has come to this one, which may be shorter than a place. Ends there if a cursor can say so.
    fn end_among_removed(&mut self, reached: &[u8], last_slot: u16) {
        let mut encoded = reached.to_vec();
        encoded.resize(reached.len().max(record::PLACE_BYTES), 0);
        if record::place(&encoded).is_some_and(|of| of.0 <= last_slot && (self.has_tickets || of != self.place.of)) {
            self.leave_place(&encoded, true);
        }
    }

    /// Moves the keys of the current place to the page, and goes on at a meta key or ends before it.
    fn leave_place(&mut self, encoded: &[u8], ends: bool) {
        let of @ (slot, h) = record::place(encoded).unwrap_or_default();
        let left = std::mem::replace(&mut self.place, Place::new(of, 0));
        let is_in_tag = left.of == of;
        (self.bytes, self.of_place) = (self.bytes + left.bytes, 0);
        self.next = left.finish(&mut self.keys);
        if self.next.is_none() && ends {
            // A slot that is walked without tickets stays so: the next one might be unknown again, and the walk would never end.
            let window = if slot == self.begin.slot { self.begin.window.min(Cursor::FIRST_WINDOW) } else { 0 };
            (self.next, self.next_key) = (Some(Cursor { slot, h, window }), is_in_tag.then(|| Bytes::copy_from_slice(encoded)));
        }
    }
}
