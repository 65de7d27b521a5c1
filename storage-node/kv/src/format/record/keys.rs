//! The keys of the three families.

use crate::protocol::slot::{hash_of_tag, hash_tag, slot_of_tag};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::{Hlc, SlotRange};
use xxhash_rust::xxh3::xxh3_64;

/// How many databases there are for clients.
pub const DATABASES: u8 = 16;

/// Before all keys of clients in the meta and the data family, and after them.
pub(crate) const CLIENTS_BEGIN: &[u8] = &[0];
pub(crate) const CLIENTS_END: &[u8] = &[DATABASES];

/// Database, slot and h of a meta key.
pub(crate) const PLACE_BYTES: usize = 7;

/// Database and slot, which meta and data keys begin with.
pub(crate) const SLOT_BYTES: usize = 3;

/// The section of chunks, of a list's elements by their positions, and of other elements by their names.
const NAMED: u8 = 1;

/// Before all elements in that section, and after them.
pub(crate) const NAMED_BEGIN: &[u8] = &[NAMED];
pub(crate) const NAMED_END: &[u8] = &[NAMED + 1];

/// The section of a sorted set's members in the order of their scores.
const SCORED: u8 = 2;

/// Before all members in that section, and after them.
pub(crate) const SCORED_BEGIN: &[u8] = &[SCORED];
pub(crate) const SCORED_END: &[u8] = &[SCORED + 1];

/// The height of a counter in the rank tree of a sorted set. Its number is the section in which such counters lie.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Height {
    Run = 3,
    Parent = 4,
}

impl Height {
    /// From the lowest up.
    pub(crate) const ALL: [Height; 2] = [Height::Run, Height::Parent];

    /// None where the members themselves lie below.
    pub(crate) fn below(self) -> Option<Height> {
        (self == Height::Parent).then_some(Height::Run)
    }
}

/// The section of a hash's fields in the order of their expire times.
const EXPIRING: u8 = 2;

/// Before all fields in that section, and after them.
pub(crate) const EXPIRING_BEGIN: &[u8] = &[EXPIRING];
pub(crate) const EXPIRING_END: &[u8] = &[EXPIRING + 1];

/// Where user keys lie: in which database, and how they are spread over slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keyspace {
    /// The number of the database, below [`DATABASES`].
    pub database: u8,
    /// Whether all keys lie in slot 0, so that any of them may meet in one call. Otherwise their hash tags choose the slot.
    pub is_one_slot: bool,
}

impl Keyspace {
    /// Database 0 of the shard with these slots.
    pub fn of(slots: SlotRange) -> Keyspace {
        Keyspace { database: 0, is_one_slot: slots == SlotRange::ONE }
    }

    /// The key of the meta family for a user key: the one place where a key is hashed.
    pub fn meta_key(self, key: &[u8]) -> Bytes {
        let tag = hash_tag(key);
        let slot = if self.is_one_slot { 0 } else { slot_of_tag(tag) };
        let mut out = Vec::with_capacity(PLACE_BYTES + key.len());
        out.push(self.database);
        out.extend_from_slice(&slot.to_be_bytes());
        out.extend_from_slice(&hash_of_tag(tag).to_be_bytes());
        out.extend_from_slice(key);
        Bytes::from(out)
    }

    /// Where the keys of a slot and h begin in the meta family.
    pub fn place_bound(self, slot: u16, h: u32) -> Bytes {
        let mut out = BytesMut::with_capacity(PLACE_BYTES);
        out.put_u8(self.database);
        out.put_u16(slot);
        out.put_u32(h);
        out.freeze()
    }

    /// The bounds of a slot range in the meta and the data family: first key in, first key out.
    pub fn slot_bounds(self, range: SlotRange) -> (Bytes, Bytes) {
        let bound = |slot: u16| {
            let [high, low] = slot.to_be_bytes();
            Bytes::copy_from_slice(&[self.database, high, low])
        };
        (bound(range.first()), bound(range.last() + 1))
    }
}

/// The key of the meta family for a user key of database 0, where hash tags choose the slot.
pub fn meta_key(key: &[u8]) -> Bytes {
    Keyspace::default().meta_key(key)
}

/// What the keys of segments begin with: a database and a slot that no client has.
const SEGMENTS: [u8; PLACE_BYTES] = [0xff, 0xff, 0xff, 0, 0, 0, 0];

/// After all segments.
pub const SEGMENTS_END: &[u8] = &[0xff, 0xff, 0xff, 0, 0, 0, 1];

/// What the keys of libraries begin with: a slot that every cluster has, of a database that no client has.
const LIBRARIES: [u8; PLACE_BYTES] = [0xff, 0, 0, 0, 0, 0, 0];

/// Before all libraries, and after them.
pub(crate) const LIBRARIES_BEGIN: &[u8] = &LIBRARIES;
pub(crate) const LIBRARIES_END: &[u8] = &[0xff, 0, 0, 0, 0, 0, 1];

/// The key of the meta family for what the nodes of a cluster share; see [`crate::connection::shared`].
pub(crate) fn shared_key(name: &str) -> Bytes {
    Bytes::from([&[0xff, 0, 1, 0, 0, 0, 0], name.as_bytes()].concat())
}

/// The key of the meta family for a library of functions.
pub fn library_key(name: &[u8]) -> Bytes {
    Bytes::from([&LIBRARIES, name].concat())
}

/// The key of the meta family for a segment of the shard.
pub fn segment_key(number: u32) -> Bytes {
    Bytes::from([&SEGMENTS[..], &number.to_be_bytes()].concat())
}

/// The number of a segment, by its key.
pub fn split_segment_key(meta_key: &[u8]) -> Option<u32> {
    meta_key.strip_prefix(&SEGMENTS)?.try_into().ok().map(u32::from_be_bytes)
}

/// The user key of a key of the meta family; `None` where it is too short to be one.
pub fn user_key(meta_key: &[u8]) -> Option<&[u8]> {
    meta_key.get(PLACE_BYTES..)
}

/// The database of a key of the meta family.
pub fn database(meta_key: &[u8]) -> Option<u8> {
    meta_key.first().copied()
}

/// A key of the meta family for messages: in printable ASCII, quoted as redis-cli reads it, and cut if it is long.
pub fn describe_key(meta_key: &[u8]) -> String {
    const SHOWN_BYTES_MAX: usize = 200;
    let key = user_key(meta_key).unwrap_or_default();
    let (shown, rest) = key.split_at(key.len().min(SHOWN_BYTES_MAX));
    let cut = if rest.is_empty() { "" } else { "..." };
    format!("key \"{}\"{cut} in database {}", shown.escape_ascii(), database(meta_key).unwrap_or_default())
}

/// Slot and h of a key of the meta family.
pub fn place(meta_key: &[u8]) -> Option<(u16, u32)> {
    let mut place = meta_key.get(1..PLACE_BYTES)?;
    Some((place.get_u16(), place.get_u32()))
}

/// What all records of a payload begin with in the data family: database, slot and id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Prefix([u8; Prefix::BYTES]);

impl Prefix {
    /// Its length.
    pub const BYTES: usize = SLOT_BYTES + 8;

    /// That of the payload under an id, given the key's meta key.
    pub fn new(meta_key: &[u8], id: Hlc) -> Prefix {
        let mut prefix = [0; Self::BYTES];
        prefix[..SLOT_BYTES].copy_from_slice(&meta_key[..SLOT_BYTES]);
        prefix[SLOT_BYTES..].copy_from_slice(&id.as_u64().to_be_bytes());
        Prefix(prefix)
    }

    /// That of a key of the data family; `None` where it is too short to be one.
    pub fn of(key: &[u8]) -> Option<Prefix> {
        key.first_chunk().copied().map(Prefix)
    }

    /// The id of the payload.
    pub fn id(&self) -> Hlc {
        Hlc::from_u64((&self.0[SLOT_BYTES..]).get_u64())
    }

    /// The key of one record of the payload, given its section and suffix.
    pub fn key(&self, element: &[u8]) -> Bytes {
        Bytes::from([&self.0, element].concat())
    }

    /// The first key after all of the payload.
    pub fn end(&self) -> Bytes {
        let mut end = self.0;
        // A slot is below 0xffff, so one of the bytes can grow.
        for byte in end.iter_mut().rev() {
            *byte = byte.wrapping_add(1);
            if *byte != 0 {
                break;
            }
        }
        Bytes::copy_from_slice(&end)
    }
}

/// Section and suffix of a string's chunk.
pub(crate) fn chunk_key(number: u64) -> [u8; 5] {
    let [a, b, c, d] = (number as u32).to_be_bytes();
    [NAMED, a, b, c, d]
}

/// Section and suffix of a list's element.
pub(crate) fn position_key(position: u64) -> Vec<u8> {
    element_key(NAMED, position, &[])
}

/// The position in such a key.
pub(crate) fn split_position_key(key: &[u8]) -> Option<u64> {
    key.strip_prefix(&[NAMED])?.try_into().ok().map(u64::from_be_bytes)
}

/// Section and suffix of a hash's field, whose hash HSCAN's cursor walks along, or of a sorted set's member.
pub(crate) fn named_key(name: &[u8]) -> Vec<u8> {
    element_key(NAMED, xxh3_64(name), name)
}

/// The name in an element's key: it follows a section, and a hash or a score.
pub(crate) fn name_of(key: &[u8]) -> &[u8] {
    key.get(9..).unwrap_or_default()
}

/// Section and suffix of a hash's field in the order of expire times.
pub(crate) fn expiring_key(expire_ms: u64, field: &[u8]) -> Vec<u8> {
    element_key(EXPIRING, expire_ms, &[&xxh3_64(field).to_be_bytes(), field].concat())
}

/// The expire time and the field of such a key.
pub(crate) fn split_expiring_key(key: &[u8]) -> Option<(u64, &[u8])> {
    let (expire_ms, rest) = key.strip_prefix(EXPIRING_BEGIN)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*expire_ms), rest.get(8..)?))
}

/// Section and suffix of a sorted set's member in the order of scores.
pub(crate) fn scored_key(order: u64, member: &[u8]) -> Vec<u8> {
    element_key(SCORED, order, member)
}

/// Section and suffix of the counter that begins at a place of section 2. The end of that section gives the end of this one.
pub(crate) fn counter_key(height: Height, place: &[u8]) -> Vec<u8> {
    match place.strip_prefix(SCORED_BEGIN) {
        Some(suffix) => [&[height as u8], suffix].concat(),
        None => vec![height as u8 + 1],
    }
}

/// The place in section 2 at which a counter begins.
pub(crate) fn place_of_counter(counter: &[u8]) -> Vec<u8> {
    [SCORED_BEGIN, counter.get(1..).unwrap_or_default()].concat()
}

/// Whether a range of the data family lies where one sorted set has its counters. Both ends are included. A stream has its consumers there.
pub fn is_among_counters(first: &[u8], last: &[u8]) -> bool {
    let sections = &[Height::Run as u8][..]..=&[Height::Parent as u8 + 1];
    match (first.split_at_checked(Prefix::BYTES), last.split_at_checked(Prefix::BYTES)) {
        (Some((prefix, first)), Some((same, last))) => {
            sections.contains(&first) && sections.contains(&last) && prefix == same && prefix[0] < DATABASES
        }
        _ => false,
    }
}

/// A score as a number that is ordered as scores are; the score is a number.
pub(crate) fn order_of(score: f64) -> u64 {
    let bits = score.to_bits();
    if bits & SIGN == 0 { bits | SIGN } else { !bits }
}

/// The score and the member of such a key.
pub(crate) fn split_scored_key(key: &[u8]) -> Option<(f64, &[u8])> {
    let (order, member) = key.strip_prefix(&[SCORED])?.split_first_chunk()?;
    let order = u64::from_be_bytes(*order);
    Some((f64::from_bits(if order & SIGN == 0 { !order } else { order & !SIGN }), member))
}

/// The bit of a score that says that it is negative.
const SIGN: u64 = 1 << 63;

fn element_key(section: u8, place: u64, name: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(9 + name.len());
    out.push(section);
    out.extend_from_slice(&place.to_be_bytes());
    out.extend_from_slice(name);
    out
}

/// What is to be done at some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due<'a> {
    /// The key of this meta key expires.
    Key(&'a [u8]),
    /// Fields of the hash of this meta key expire, or stale rows of its collection are swept.
    Fields(&'a [u8]),
    /// Nothing names this payload any more: its records go.
    Payload(Prefix),
    /// The side record of this key expires.
    Side(&'a [u8]),
}

const KEY_EXPIRES: u8 = 1;
const FIELDS_EXPIRE: u8 = 2;
const PAYLOAD_GOES: u8 = 3;
const SIDE_EXPIRES: u8 = 4;

/// The key of the due family.
pub fn due_key(due_ms: u64, due: Due<'_>) -> Bytes {
    let (kind, rest) = match &due {
        Due::Key(meta_key) => (KEY_EXPIRES, *meta_key),
        Due::Fields(meta_key) => (FIELDS_EXPIRE, *meta_key),
        Due::Payload(prefix) => (PAYLOAD_GOES, &prefix.0[..]),
        Due::Side(key) => (SIDE_EXPIRES, *key),
    };
    let mut out = Vec::with_capacity(9 + rest.len());
    out.extend_from_slice(&due_ms.to_be_bytes());
    out.push(kind);
    out.extend_from_slice(rest);
    Bytes::from(out)
}

/// The time of a key of the due family, and what is due then.
pub fn split_due_key(due_key: &[u8]) -> Option<(u64, Due<'_>)> {
    let (due_ms, rest) = due_key.split_first_chunk::<8>()?;
    let due = match rest.split_first()? {
        (&KEY_EXPIRES, meta_key) if meta_key.len() >= PLACE_BYTES => Due::Key(meta_key),
        (&FIELDS_EXPIRE, meta_key) if meta_key.len() >= PLACE_BYTES => Due::Fields(meta_key),
        (&PAYLOAD_GOES, prefix) => Due::Payload(Prefix(prefix.try_into().ok()?)),
        (&SIDE_EXPIRES, key) if super::SideKind::of(key).is_some() => Due::Side(key),
        _ => return None,
    };
    Some((u64::from_be_bytes(*due_ms), due))
}
