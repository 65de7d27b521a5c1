//! The encoding of keys and records: a public format, version 2.
//!
//! ```text
//! meta  key    database(1) slot(2) h(4) user-key
//!              (below `ff ff ff 00000000` lie the segments, see [`crate::upkeep::tiering`], and below `ff 00 00 00000000` the libraries, see [`crate::format::library::Library`], and below `ff 00 01 00000000` what nodes share, see [`crate::connection::shared`], and at `ff 00 03 00000000` the [state of the change stream](crate::format::change_stream::State), and below `ff 00 05 00000000` [intents](crate::format::intent))
//!       value  version(1)=2 type(1) flags(1) hlc(8) [more_flags(1)] [read_minute(4)] [expire_ms(8)] [fields_due_ms(8)] [id(8)] [segment(4) offset(4) bytes(4) crc32(4)] state payload
//!              flags    1: there is expire_ms; 2: fields of the hash expire, the first of them no earlier than at fields_due_ms; 4: there is id, and the payload lies in the data family; 8: it lies in a segment of the bucket, there;
//!                       16: there is read_minute, the last time that a read was noted, in minutes since the Unix epoch;
//!                       from feature level 3 on, 32: there is order; 64: there is stale, and with it 2 says that a sweep is due at fields_due_ms;
//!                       from feature level 14 on, 128: there is more_flags, which is never 0
//!              more_flags  1: there is parents
//!              state    of a string that lies apart length(8) chunk_bits(1), otherwise nothing; of a collection size(8), of a hash whose fields expire also expiring(8), of a list or sorted set also low(8) high(8), and of a sorted set runs(4) [parents(4)];
//!                       of a stream also first(16) last(16) max_deleted(16) added(8) numbers(4) others(8); then [order] [stale]
//!              order    of a hash numbered(4); of a sorted set the mark of each end, low first: count(1) and as many of length(1) place, the bound and then the outliers
//!              stale    of a sorted set or stream rows(8), and during a sweep length(1) and the section and suffix at which it goes on
//!              payload  unless it lies apart: a string's bytes, or the elements of a collection (see below)
//! data  key    database(1) slot(2) id(8) section(1) suffix
//! due   key    due_ms(8) kind(1) rest
//!              kind     1: a key expires, rest is its meta key; 2: fields of a hash expire, or stale rows are swept, rest is its meta key; 3: a payload is reclaimed, rest is what its keys begin with;
//!                       4: a [`SideRecord`] expires, rest is its key
//!       value  of kind 3 the number of its records(8), otherwise empty
//! ```
//!
//! | type | section: suffix → value |
//! | --- | --- |
//! | 1 string | 1: chunk(4) → bytes, 2^chunk_bits of them; what nobody wrote reads as zeros |
//! | 2 hash | 1: xxh3_64(field)(8) field → flags(1) [expire_ms(8)] [number(4)] value, with flag 1 where there is expire_ms and 2 where there is number; 2: expire_ms(8) xxh3_64(field)(8) field → empty |
//! | 3 list | 1: position(8) → element |
//! | 4 set | 1: xxh3_64(member)(8) member → empty |
//! | 5 sorted set | 1: xxh3_64(member)(8) member → score(8); 2: order(8) member → empty; 3 and 4: a beginning of order(8) member, or nothing → count(4) |
//! | 6 stream | 1: id(16) → flags(1)=0 count(4), then length(4) and bytes of each field and value |
//! | its groups | 2: name → group(4) last(16) read(8) pending(8) low(16) |
//! | their consumers | 3: group(4) name → consumer(4); 4: group(4) consumer(4) → seen_ms(8) active_ms(8) pending(8) name |
//! | their pending entries | 5: group(4) id(16) → consumer(4) delivered_ms(8) deliveries(8); 6: group(4) consumer(4) id(16) → empty |
//!
//! - All numbers are big-endian, so that byte order is their order; `order` is a score with its sign flipped, or all of its bits where it is negative. `low` and `high` of a
//!   sorted set lie around all of its orders, so that whoever takes from an end need not pass what others took; those of a list are the positions of its first and last element, which are even
//!   numbers; the lowest bit of `high` says that its elements do not all lie 2^16 apart. `h` is the upper half of xxh3_64 of the key's hash tag: keys of one tag lie
//!   together.
//! - `runs` is the number of records in section 3 of a sorted set. Each says how many members lie from its place in the order up to that of the next one; the first has
//!   no place, and lies before all members. Few members have no runs.
//! - `parents` is the number of records in section 4, and never 0. They count the members as runs do, in larger parts. Only large sets have them.
//! - A hash numbers its new fields while it is small, so that it can show them in the order in which they came. `numbered` is the last number given.
//! - [`EndMarks`] and [`Stale`] rows have pages of their own. Neither `size` nor `others` counts stale rows.
//! - A field that has expired is invisible, and counts as one of `size` until it is removed. `expiring` is the number of fields with an expire time.
//! - An id of a stream is a time in milliseconds(8) and a number(8). `first` is that of the first entry, or 0, and a group's `low` is no greater than that of its first pending
//!   entry: whoever begins there need not pass what others removed. Groups and consumers are numbered together, and `numbers` is the last number given; `others` counts the
//!   records that are no entries. Where `read` (how many entries the group was past when it read `last`) or `active_ms` are not known, all their bits are set.
//! - A small payload lies in the record: one read and one write do. Elements are the same keys (section and suffix) and values there as under an id,
//!   in the order of their keys: `key_length(2) key value_length(2) value`.
//! - An id is an HLC, given out once: a key that is deleted and made anew has elements of its own. A record and its payload know nothing of each
//!   other's place but the id, so a key gets another name by one record.
//! - `hlc` is that of the key's last write, elements and expire time included; to freeze a payload, to bring it back and to note a read is none.
//! - Other types, flags and kinds are refused, and so is version 1, which no release wrote.

use crate::ReadError;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::Hlc;

mod keys;
mod marks;
mod packed;
mod side;
mod stale;
mod streams;

pub(crate) use keys::{
    CLIENTS_BEGIN, CLIENTS_END, EXPIRING_BEGIN, EXPIRING_END, Height, LIBRARIES_BEGIN, LIBRARIES_END, NAMED_BEGIN, NAMED_END, PLACE_BYTES,
    SCORED_BEGIN, SCORED_END, SLOT_BYTES, chunk_key, counter_key, expiring_key, name_of, named_key, order_of, place_of_counter,
    position_key, scored_key, shared_key, split_expiring_key, split_position_key, split_scored_key,
};
pub use keys::{
    DATABASES, Due, Keyspace, Prefix, SEGMENTS_END, database, describe_key, due_key, is_among_counters, library_key, meta_key, place,
    segment_key, split_due_key, split_segment_key, user_key,
};
pub use marks::EndMarks;
pub use packed::Packed;
pub use side::{SideKind, SideRecord, lock_key};
pub(crate) use side::{once_key, staged_key};
pub use stale::{Stale, Sweep};
pub(crate) use streams::{
    ConsumerState, ENTRIES_END, GROUPS_END, GroupState, PENDING_BEGIN, PENDING_END, consumer_key, consumer_name_key, consumer_of_pending,
    entry_key, group_key, id_of_key, pending_key, pending_of_consumer_key, take_id,
};
pub use streams::{Pending, StreamState};

/// The version of the encoding that this build writes.
pub const VERSION: u8 = 2;

const FLAG_EXPIRES: u8 = 1;
const FLAG_FIELDS_EXPIRE: u8 = 2;
const FLAG_ID: u8 = 4;
const FLAG_FROZEN: u8 = 8;
const FLAG_READ: u8 = 16;
const FLAG_ORDER: u8 = 32;
const FLAG_STALE: u8 = 64;
const FLAG_MORE: u8 = 128;
const MORE_FLAG_PARENTS: u8 = 1;
const STRING: u8 = 1;

/// What a Redis key holds: a meta record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The HLC of the last write to the key, elements included.
    pub hlc: Hlc,
    /// When a read of it was last noted, in minutes since the Unix epoch: now and then, and only where the value may move to the bucket.
    pub read_minute: Option<u32>,
    /// When the key expires, in milliseconds since the Unix epoch.
    pub expire_ms: Option<u64>,
    /// The value, or where it lies.
    pub body: Body,
}

/// The type-specific part of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// A string's bytes.
    String(Bytes),
    /// A string in chunks.
    Chunks(Chunks),
    /// A collection.
    Collection(Collection),
}

/// Where a payload lies that is not in its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    /// In the data family, under this id.
    Under(Hlc),
    /// In the bucket.
    Frozen(Stub),
}

/// What stays of a payload that lies in a segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stub {
    /// The segment's number.
    pub segment: u32,
    /// Where its frame begins there.
    pub offset: u32,
    /// How long the frame is.
    pub bytes: u32,
    /// CRC-32 (IEEE) of the frame.
    pub crc32: u32,
}

/// A string that lies apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunks {
    /// Where its chunks lie.
    pub payload: Payload,
    /// Its length, in bytes.
    pub length: u64,
    /// A chunk has 2 to the power of this many bytes, the last one fewer.
    pub bits: u8,
}

impl Chunks {
    /// The fewest and the most bits that a chunk may have.
    const BITS: std::ops::RangeInclusive<u8> = 1..=20;

    /// How many chunks it takes.
    pub fn count(&self) -> u64 {
        self.length.div_ceil(1 << self.bits)
    }
}

/// The type of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Fields with a value each.
    Hash = 2,
    /// Elements in the order of their positions.
    List = 3,
    /// Members without an order.
    Set = 4,
    /// Members in the order of their scores.
    SortedSet = 5,
    /// Entries in the order of their ids.
    Stream = 6,
}

impl Kind {
    const ALL: [Kind; 5] = [Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet, Kind::Stream];

    const fn name(self) -> &'static str {
        match self {
            Kind::Hash => "hash",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
            Kind::Stream => "stream",
        }
    }

    /// Whether its elements have two ends.
    pub const fn has_ends(self) -> bool {
        matches!(self, Kind::List | Kind::SortedSet)
    }
}

/// A collection: how many members it has, and where its elements lie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collection {
    /// Its type.
    pub kind: Kind,
    /// The number of members; never 0 in a record, since an empty collection does not exist, but for a stream.
    pub size: u64,
    /// The position of a list's first element; no member of a sorted set has a lower score, as its elements are ordered. 0 in collections without ends.
    pub low: u64,
    /// The same of the other end.
    pub high: u64,
    /// How many runs count the members of a sorted set; 0 where none do, and in other collections.
    pub runs: u32,
    /// Likewise of the parents, each of which covers many runs.
    pub parents: u32,
    /// What is known of the fields of a hash that expire; none where none does.
    pub expiring: Option<Expiring>,
    /// What else is known of a stream; nothing but zeros in other collections.
    pub stream: StreamState,
    /// The last number given to a field of a hash; 0 where none has one.
    pub numbered: u32,
    /// Where the members of a sorted set begin and end, once some were removed there. Never empty.
    pub marks: Option<Box<EndMarks>>,
    /// What a large removal has left in a sorted set or stream.
    pub stale: Option<Box<Stale>>,
    /// Its elements.
    pub elements: Elements,
}

/// Fields of a hash that expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiring {
    /// No field expires earlier, in milliseconds since the Unix epoch. The hash is looked at again then.
    pub due_ms: u64,
    /// How many of them there are; never 0.
    pub fields: u64,
}

impl Collection {
    /// A collection of which nothing else is known.
    pub fn new(kind: Kind, size: u64, elements: Elements) -> Collection {
        Collection {
            kind,
            size,
            low: 0,
            high: 0,
            runs: 0,
            parents: 0,
            expiring: None,
            stream: StreamState::default(),
            numbered: 0,
            marks: None,
            stale: None,
            elements,
        }
    }

    /// How many elements it has.
    pub fn records(&self) -> u64 {
        let counted = match self.kind {
            Kind::Hash => match self.expiring {
                Some(expiring) => self.size.saturating_add(expiring.fields),
                None => self.size,
            },
            Kind::List | Kind::Set => self.size,
            Kind::SortedSet => self.size.saturating_mul(2).saturating_add(u64::from(self.runs) + u64::from(self.parents)),
            Kind::Stream => self.size.saturating_add(self.stream.others),
        };
        counted.saturating_add(self.stale.as_ref().map_or(0, |stale| stale.rows))
    }

    fn encode(&self, out: &mut BytesMut) {
        out.put_u64(self.size);
        self.expiring.iter().for_each(|expiring| out.put_u64(expiring.fields));
        if self.kind.has_ends() {
            out.put_u64(self.low);
            out.put_u64(self.high);
        }
        if self.kind == Kind::SortedSet {
            out.put_u32(self.runs);
        }
        if self.parents > 0 {
            out.put_u32(self.parents);
        }
        if self.kind == Kind::Stream {
            self.stream.encode(out);
        }
        if self.numbered > 0 {
            out.put_u32(self.numbered);
        }
        self.marks.iter().for_each(|marks| marks.encode(out));
        self.stale.iter().for_each(|stale| stale.encode(out));
    }

    fn flags(&self) -> u8 {
        let order = if self.numbered > 0 || self.marks.is_some() { FLAG_ORDER } else { 0 };
        order | if self.stale.is_some() { FLAG_STALE } else { 0 } | if self.parents > 0 { FLAG_MORE } else { 0 }
    }
}

/// Where the elements of a collection lie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Elements {
    /// In the record.
    Here(Packed),
    /// Not there.
    Apart(Payload),
}

impl Body {
    /// The name that TYPE answers.
    pub const fn type_name(&self) -> &'static str {
        match self {
            Body::String(_) | Body::Chunks(_) => "string",
            Body::Collection(collection) => collection.kind.name(),
        }
    }

    /// When elements are to be looked at: fields of a hash that expire, or stale rows that are swept.
    pub fn fields_due_ms(&self) -> Option<u64> {
        let Body::Collection(Collection { expiring, stale, .. }) = self else { return None };
        expiring.map(|expiring| expiring.due_ms).or_else(|| Some(stale.as_ref()?.sweep.as_ref()?.due_ms))
    }

    /// Where the payload lies; none where the record has it.
    pub const fn payload(&self) -> Option<Payload> {
        match self {
            Body::Chunks(Chunks { payload, .. }) | Body::Collection(Collection { elements: Elements::Apart(payload), .. }) => {
                Some(*payload)
            }
            Body::String(_) | Body::Collection(_) => None,
        }
    }

    /// What the payload lies under in the data family, if it does.
    pub const fn id(&self) -> Option<Hlc> {
        if let Some(Payload::Under(id)) = self.payload() { Some(id) } else { None }
    }

    /// The same value with its payload in another place; one that the record has stays there.
    pub(crate) fn moved_to(self, payload: Payload) -> Body {
        match self {
            Body::String(_) => self,
            Body::Chunks(chunks) => Body::Chunks(Chunks { payload, ..chunks }),
            Body::Collection(collection) => match collection.elements {
                Elements::Here(_) => Body::Collection(collection),
                Elements::Apart(_) => Body::Collection(Collection { elements: Elements::Apart(payload), ..collection }),
            },
        }
    }

    const fn type_number(&self) -> u8 {
        match self {
            Body::String(_) | Body::Chunks(_) => STRING,
            Body::Collection(collection) => collection.kind as u8,
        }
    }
}

impl Record {
    /// Whether the key is expired at a time, in milliseconds since the Unix epoch. As in Redis, its last millisecond still counts.
    pub fn is_expired_at(&self, now_ms: u64) -> bool {
        self.expire_ms.is_some_and(|expire_ms| now_ms > expire_ms)
    }

    /// The value of the meta family.
    pub fn encode(&self) -> Bytes {
        const HEAD_BYTES_MAX: usize = 128;
        let payload = match &self.body {
            Body::String(value) => &value[..],
            Body::Collection(Collection { elements: Elements::Here(packed), .. }) => packed.as_bytes(),
            Body::Chunks(_) | Body::Collection(_) => &[],
        };
        let mut out = BytesMut::with_capacity(HEAD_BYTES_MAX + payload.len());
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let place = match self.body.payload() {
            None => 0,
            Some(Payload::Under(_)) => FLAG_ID,
            Some(Payload::Frozen(_)) => FLAG_FROZEN,
        };
        let fields_due_ms = self.body.fields_due_ms();
        let flags = flag(self.expire_ms.is_some(), FLAG_EXPIRES)
            | flag(fields_due_ms.is_some(), FLAG_FIELDS_EXPIRE)
            | flag(self.read_minute.is_some(), FLAG_READ)
            | if let Body::Collection(collection) = &self.body { collection.flags() } else { 0 }
            | place;
        out.put_slice(&[VERSION, self.body.type_number(), flags]);
        out.put_u64(self.hlc.as_u64());
        if flags & FLAG_MORE != 0 {
            out.put_u8(MORE_FLAG_PARENTS);
        }
        self.read_minute.into_iter().for_each(|minute| out.put_u32(minute));
        self.expire_ms.into_iter().chain(fields_due_ms).for_each(|time| out.put_u64(time));
        match self.body.payload() {
            None => {}
            Some(Payload::Under(id)) => out.put_u64(id.as_u64()),
            Some(Payload::Frozen(stub)) => {
                [stub.segment, stub.offset, stub.bytes, stub.crc32].into_iter().for_each(|part| out.put_u32(part))
            }
        }
        match &self.body {
            Body::String(_) => {}
            Body::Chunks(chunks) => {
                out.put_u64(chunks.length);
                out.put_u8(chunks.bits);
            }
            Body::Collection(collection) => collection.encode(&mut out),
        }
        out.put_slice(payload);
        out.freeze()
    }

    /// Reads a value of the meta family; `key` is its encoded key, for the error.
    pub fn decode(key: &[u8], value: &Bytes) -> Result<Record, ReadError> {
        let corrupt = |reason| ReadError::Corrupt { key: key.to_vec(), reason };
        let (head, body_at) = Head::parse(value).map_err(corrupt)?;
        let body = decode_body(&head, value.slice(body_at..)).map_err(corrupt)?;
        Ok(Record { hlc: head.hlc, read_minute: head.read_minute, expire_ms: head.expire_ms, body })
    }
}

fn decode_body(head: &Head, mut rest: Bytes) -> Result<Body, &'static str> {
    const MALFORMED: &str = "the state of a value is malformed";
    let Some(kind) = head.kind else {
        let Some(payload) = head.payload else { return Ok(Body::String(rest)) };
        let (Ok(length @ 1..), Ok(bits), false) = (rest.try_get_u64(), rest.try_get_u8(), rest.has_remaining()) else {
            return Err(MALFORMED);
        };
        return if Chunks::BITS.contains(&bits) { Ok(Body::Chunks(Chunks { payload, length, bits })) } else { Err(MALFORMED) };
    };
    let size = rest.try_get_u64().ok().filter(|size| *size > 0 || kind == Kind::Stream).ok_or(MALFORMED)?;
    let mut expiring = None;
    if let Some(due_ms) = head.fields_due_ms.filter(|_| kind == Kind::Hash) {
        let fields = rest.try_get_u64().ok().filter(|fields| (1..=size).contains(fields)).ok_or(MALFORMED)?;
        expiring = Some(Expiring { due_ms, fields });
    }
    let mut end = || if kind.has_ends() { rest.try_get_u64().map_err(|_| MALFORMED) } else { Ok(0) };
    let (low, high) = (end()?, end()?);
    let runs = if kind == Kind::SortedSet { rest.try_get_u32().map_err(|_| MALFORMED)? } else { 0 };
    let parents = if head.flags & FLAG_MORE != 0 { rest.try_get_u32().ok().filter(|parents| *parents > 0).ok_or(MALFORMED)? } else { 0 };
    let stream = if kind == Kind::Stream { StreamState::decode(&mut rest).ok_or(MALFORMED)? } else { StreamState::default() };
    let (mut numbered, mut marks, mut stale) = (0, None, None);
    if head.flags & FLAG_ORDER != 0 && kind == Kind::Hash {
        numbered = rest.try_get_u32().ok().filter(|numbered| *numbered > 0).ok_or(MALFORMED)?;
    } else if head.flags & FLAG_ORDER != 0 {
        marks = Some(Box::new(EndMarks::decode(&mut rest).ok_or(MALFORMED)?));
    }
    if head.flags & FLAG_STALE != 0 {
        stale = Some(Box::new(Stale::decode(&mut rest, head.fields_due_ms).ok_or(MALFORMED)?));
    }
    let elements = match head.payload {
        Some(payload) if rest.is_empty() => Elements::Apart(payload),
        Some(_) => return Err(MALFORMED),
        None => Elements::Here(Packed::decode(rest).ok_or("the elements of a collection are malformed")?),
    };
    Ok(Body::Collection(Collection { kind, size, low, high, runs, parents, expiring, stream, numbered, marks, stale, elements }))
}

/// What a scan reads of a record: all but its body, which may be large.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Head {
    /// The HLC of the last write to the key.
    pub hlc: Hlc,
    /// When a read of it was last noted, in minutes since the Unix epoch.
    pub read_minute: Option<u32>,
    /// When the key expires, in milliseconds since the Unix epoch.
    pub expire_ms: Option<u64>,
    /// When elements are to be looked at: fields of a hash that expire, or stale rows that are swept.
    pub fields_due_ms: Option<u64>,
    /// Which collection it is; none where it is a string.
    kind: Option<Kind>,
    flags: u8,
    /// Where the payload lies; none where the record has it.
    pub payload: Option<Payload>,
}

impl Head {
    /// Reads the beginning of a value of the meta family; `key` is its encoded key, for the error.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Head, ReadError> {
        Self::parse(value).map(|(head, _)| head).map_err(|reason| ReadError::Corrupt { key: key.to_vec(), reason })
    }

    /// The name that TYPE answers.
    pub const fn type_name(&self) -> &'static str {
        match self.kind {
            None => "string",
            Some(kind) => kind.name(),
        }
    }

    /// Whether the key is expired at a time, in milliseconds since the Unix epoch. As in Redis, its last millisecond still counts.
    pub fn is_expired_at(&self, now_ms: u64) -> bool {
        self.expire_ms.is_some_and(|expire_ms| now_ms > expire_ms)
    }

    /// The head, and where state and payload begin.
    fn parse(value: &[u8]) -> Result<(Head, usize), &'static str> {
        const SHORT: &str = "the record ends early";
        const UNKNOWN_FLAGS: &str = "the record has flags that this build does not know";
        let mut rest = value;
        if rest.try_get_u8().map_err(|_| SHORT)? != VERSION {
            return Err("the record has a version that this build does not know");
        }
        let number = rest.try_get_u8().map_err(|_| SHORT)?;
        let flags = rest.try_get_u8().map_err(|_| SHORT)?;
        let kind = Kind::ALL.into_iter().find(|kind| *kind as u8 == number);
        if kind.is_none() && number != STRING {
            return Err("the record has a type that this build does not know");
        }
        let of_kind = match kind {
            Some(Kind::Hash) => FLAG_FIELDS_EXPIRE | FLAG_ORDER,
            Some(Kind::SortedSet) => FLAG_ORDER | FLAG_STALE | FLAG_MORE,
            Some(Kind::Stream) => FLAG_STALE,
            Some(Kind::List | Kind::Set) | None => 0,
        };
        let of_sweep = if flags & FLAG_STALE == 0 { 0 } else { FLAG_FIELDS_EXPIRE };
        let known = FLAG_EXPIRES | FLAG_ID | FLAG_FROZEN | FLAG_READ | of_kind | of_sweep;
        if flags & !known != 0 || flags & (FLAG_ID | FLAG_FROZEN) == FLAG_ID | FLAG_FROZEN {
            return Err(UNKNOWN_FLAGS);
        }
        let hlc = Hlc::from_u64(rest.try_get_u64().map_err(|_| SHORT)?);
        let has = |flag: u8| flags & flag != 0;
        if has(FLAG_MORE) && rest.try_get_u8().map_err(|_| SHORT)? != MORE_FLAG_PARENTS {
            return Err(UNKNOWN_FLAGS);
        }
        let read_minute = has(FLAG_READ).then(|| rest.try_get_u32()).transpose().map_err(|_| SHORT)?;
        let expire_ms = has(FLAG_EXPIRES).then(|| rest.try_get_u64()).transpose().map_err(|_| SHORT)?;
        let fields_due_ms = has(FLAG_FIELDS_EXPIRE).then(|| rest.try_get_u64()).transpose().map_err(|_| SHORT)?;
        let payload = if has(FLAG_ID) {
            Some(Payload::Under(Hlc::from_u64(rest.try_get_u64().map_err(|_| SHORT)?)))
        } else if has(FLAG_FROZEN) {
            let mut part = || rest.try_get_u32().map_err(|_| SHORT);
            Some(Payload::Frozen(Stub { segment: part()?, offset: part()?, bytes: part()?, crc32: part()? }))
        } else {
            None
        };
        Ok((Head { hlc, read_minute, expire_ms, fields_due_ms, kind, flags, payload }, value.len() - rest.len()))
    }
}
