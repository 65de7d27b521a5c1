//! What a stream has beside its entries: its state, groups, their consumers and pending entries.

use crate::protocol::stream_id::StreamId;
use bytes::{Buf, BufMut, Bytes, BytesMut};

const ENTRIES: u8 = 1;
const GROUPS: u8 = 2;
const CONSUMER_NAMES: u8 = 3;
const CONSUMERS: u8 = 4;
const PENDING: u8 = 5;
const PENDING_OF_CONSUMERS: u8 = 6;

/// What the record of a stream says beside its size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamState {
    /// The id of the first entry; 0-0 where there is none.
    pub first: StreamId,
    /// The greatest id that the stream gave or took; each entry gets a greater one.
    pub last: StreamId,
    /// The greatest id that was deleted by name; 0-0 where none was.
    pub max_deleted: StreamId,
    /// How many entries were ever added.
    pub added: u64,
    /// The last number given to a group or consumer.
    pub numbers: u32,
    /// How many records there are beside those of entries.
    pub others: u64,
}

impl StreamState {
    pub(super) fn encode(&self, out: &mut BytesMut) {
        [self.first, self.last, self.max_deleted].into_iter().for_each(|id| out.put_slice(&id.to_be_bytes()));
        out.put_u64(self.added);
        out.put_u32(self.numbers);
        out.put_u64(self.others);
    }

    pub(super) fn decode(from: &mut Bytes) -> Option<StreamState> {
        let (first, last, max_deleted) = (take_id(from)?, take_id(from)?, take_id(from)?);
        let (added, numbers, others) = (from.try_get_u64().ok()?, from.try_get_u32().ok()?, from.try_get_u64().ok()?);
        Some(StreamState { first, last, max_deleted, added, numbers, others })
    }
}

/// What is stored of a group under its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GroupState {
    /// Its number in the keys of what belongs to it.
    pub(crate) number: u32,
    /// The greatest id that was delivered to it.
    pub(crate) last: StreamId,
    /// How many of all entries that were ever added lie up to there, if that is known.
    pub(crate) read: Option<u64>,
    /// How many entries are pending.
    pub(crate) pending: u64,
    /// No pending entry has a lower id.
    pub(crate) low: StreamId,
}

/// A count that is not known.
const UNKNOWN: u64 = u64::MAX;

impl GroupState {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(52);
        out.put_u32(self.number);
        out.put_slice(&self.last.to_be_bytes());
        out.put_u64(self.read.unwrap_or(UNKNOWN));
        out.put_u64(self.pending);
        out.put_slice(&self.low.to_be_bytes());
        out.freeze()
    }

    pub(crate) fn decode(mut from: &[u8]) -> Option<GroupState> {
        let (number, last) = (from.try_get_u32().ok()?, take_id(&mut from)?);
        let (read, pending) = (from.try_get_u64().ok()?, from.try_get_u64().ok()?);
        let low = take_id(&mut from)?;
        from.is_empty().then_some(GroupState { number, last, read: (read != UNKNOWN).then_some(read), pending, low })
    }
}

/// What is stored of a consumer under its number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConsumerState {
    /// When it last asked for entries, in milliseconds since the Unix epoch.
    pub(crate) seen_ms: u64,
    /// When it last got some, if it ever did.
    pub(crate) active_ms: Option<u64>,
    /// How many entries are pending for it.
    pub(crate) pending: u64,
    pub(crate) name: Bytes,
}

impl ConsumerState {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(24 + self.name.len());
        out.put_u64(self.seen_ms);
        out.put_u64(self.active_ms.unwrap_or(UNKNOWN));
        out.put_u64(self.pending);
        out.put_slice(&self.name);
        out.freeze()
    }

    pub(crate) fn decode(mut from: Bytes) -> Option<ConsumerState> {
        let (seen_ms, active_ms, pending) = (from.try_get_u64().ok()?, from.try_get_u64().ok()?, from.try_get_u64().ok()?);
        Some(ConsumerState { seen_ms, active_ms: (active_ms != UNKNOWN).then_some(active_ms), pending, name: from })
    }
}

/// An entry that was delivered, and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// The number of the consumer that has it.
    pub consumer: u32,
    /// When it was last delivered, in milliseconds since the Unix epoch.
    pub delivered_ms: u64,
    /// How often it was delivered.
    pub deliveries: u64,
}

impl Pending {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(20);
        out.put_u32(self.consumer);
        out.put_u64(self.delivered_ms);
        out.put_u64(self.deliveries);
        out.freeze()
    }

    pub(crate) fn decode(mut from: &[u8]) -> Option<Pending> {
        let (consumer, delivered_ms, deliveries) = (from.try_get_u32().ok()?, from.try_get_u64().ok()?, from.try_get_u64().ok()?);
        from.is_empty().then_some(Pending { consumer, delivered_ms, deliveries })
    }
}

pub(crate) fn take_id(from: &mut impl Buf) -> Option<StreamId> {
    Some(StreamId::from_be_bytes(from.try_get_u128().ok()?.to_be_bytes()))
}

/// Section and suffix of an entry.
pub(crate) fn entry_key(id: StreamId) -> Vec<u8> {
    [&[ENTRIES], &id.to_be_bytes()[..]].concat()
}

/// After all entries.
pub(crate) const ENTRIES_END: &[u8] = &[ENTRIES + 1];

/// Section and suffix of a group; of no name where groups begin.
pub(crate) fn group_key(name: &[u8]) -> Vec<u8> {
    [&[GROUPS], name].concat()
}

/// After all groups.
pub(crate) const GROUPS_END: &[u8] = &[GROUPS + 1];

/// Section and suffix of a consumer's number; of no name where those of the group begin.
pub(crate) fn consumer_name_key(group: u32, name: &[u8]) -> Vec<u8> {
    [&[CONSUMER_NAMES], &group.to_be_bytes()[..], name].concat()
}

/// Section and suffix of a consumer.
pub(crate) fn consumer_key(group: u32, consumer: u32) -> Vec<u8> {
    [&[CONSUMERS], &group.to_be_bytes()[..], &consumer.to_be_bytes()].concat()
}

/// Section and suffix of a pending entry.
pub(crate) fn pending_key(group: u32, id: StreamId) -> Vec<u8> {
    [&[PENDING], &group.to_be_bytes()[..], &id.to_be_bytes()].concat()
}

/// Before the pending entries of all groups, and after them.
pub(crate) const PENDING_BEGIN: &[u8] = &[PENDING];
pub(crate) const PENDING_END: &[u8] = &[PENDING + 1];

/// Section and suffix of the consumer that a stored pending entry names.
pub(crate) fn consumer_of_pending(key: &[u8], value: &[u8]) -> Option<Vec<u8>> {
    let group = key.strip_prefix(PENDING_BEGIN)?.try_get_u32().ok()?;
    Some(consumer_key(group, Pending::decode(value)?.consumer))
}

/// Section and suffix of a pending entry among those of its consumer.
pub(crate) fn pending_of_consumer_key(group: u32, consumer: u32, id: StreamId) -> Vec<u8> {
    [&[PENDING_OF_CONSUMERS], &group.to_be_bytes()[..], &consumer.to_be_bytes(), &id.to_be_bytes()].concat()
}

/// The id at the end of a key.
pub(crate) fn id_of_key(key: &[u8]) -> Option<StreamId> {
    key.last_chunk().copied().map(StreamId::from_be_bytes)
}
