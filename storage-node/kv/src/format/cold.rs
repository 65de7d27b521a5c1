//! Cold values: the frame of a payload in the bucket, and the row that a shard keeps of each segment. A public format, version 1.
//!
//! ```text
//! segment  key    ff ff ff 00000000 number(4), in the meta family
//!          value  version(1)=1 incarnation(8) shard(8) object(16) bytes(4) attached_hlc(8) detached_hlc(8) origin
//! frame           version(1)=1 key_length(4) meta_key, then for each record under the payload's id: key_length(4) key value_length(4) value
//! ```

use super::{
    record::{Prefix, Stub},
    slab,
};
use crate::Family;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::sync::Arc;
use strata_base::Hlc;

/// The version of frames and of what is known of segments.
pub(crate) const VERSION: u8 = 1;

/// The longest frame, in bytes: the longest string of one log entry, its key, and what its chunks add. Longer values stay on the disk.
pub const FRAME_BYTES_MAX: usize = crate::limits::STRING_BYTES_MAX + (128 << 10);

pub(crate) const MINUTE_MILLIS: u64 = 60_000;

/// All records of one payload, or the rows of a [slab](super::slab). Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    /// Keys and values, in the order of keys. Those of a payload are without its prefix.
    records: Arc<[(Bytes, Bytes)]>,
}

impl Frame {
    /// Reads a frame that was made for a key.
    pub fn decode(mut bytes: Bytes, meta_key: &[u8]) -> Option<Frame> {
        if bytes.try_get_u8().ok()? != VERSION || take_part(&mut bytes)? != meta_key {
            return None;
        }
        take_records(bytes)
    }

    /// The value of a record.
    pub fn get(&self, key: &[u8]) -> Option<&Bytes> {
        self.find(key).map(|(_, value)| value)
    }

    /// The place of a record, and its value.
    pub(crate) fn find(&self, key: &[u8]) -> Option<(usize, &Bytes)> {
        let place = self.records.binary_search_by(|(of, _)| of[..].cmp(key)).ok()?;
        Some((place, &self.records[place].1))
    }

    /// Its records, in order.
    pub fn records(&self) -> &[(Bytes, Bytes)] {
        &self.records
    }

    /// Keys and values, in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&[u8], &Bytes)> {
        self.records.iter().map(|(key, value)| (&key[..], value))
    }
}

pub(super) fn take_records(mut bytes: Bytes) -> Option<Frame> {
    let mut records: Vec<(Bytes, Bytes)> = Vec::new();
    while !bytes.is_empty() {
        let record = (take_part(&mut bytes)?, take_part(&mut bytes)?);
        if records.last().is_some_and(|(last, _)| *last >= record.0) {
            return None;
        }
        records.push(record);
    }
    Some(Frame { records: records.into() })
}

pub(super) fn take_part(bytes: &mut Bytes) -> Option<Bytes> {
    let length = bytes.try_get_u32().ok()? as usize;
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

pub(crate) fn put_part(out: &mut BytesMut, part: &[u8]) {
    out.put_u32(part.len() as u32);
    out.put_slice(part);
}

/// What a shard knows of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The incarnation that wrote it.
    pub incarnation: u64,
    /// The shard that wrote it.
    pub shard: u64,
    /// Its id.
    pub object: u128,
    /// Its size, in bytes.
    pub bytes: u32,
    /// When the first values were put into it, plus one tick for each later round.
    pub attached: Hlc,
    /// When the shard needed it no more; zero while it does.
    pub detached: Hlc,
    /// `bucket/path` where it lies elsewhere than in the cluster's own archive, as after a restore into another path; otherwise empty.
    /// In another store than the archive's, it is `endpoint bucket/path`, from feature level 6 on.
    pub origin: String,
}

impl Segment {
    /// Its value in the meta family.
    pub fn encode(&self) -> Bytes {
        const HEAD_BYTES: usize = 53;
        let mut out = BytesMut::with_capacity(HEAD_BYTES + self.origin.len());
        out.put_u8(VERSION);
        out.put_u64(self.incarnation);
        out.put_u64(self.shard);
        out.put_u128(self.object);
        out.put_u32(self.bytes);
        out.put_u64(self.attached.as_u64());
        out.put_u64(self.detached.as_u64());
        out.put_slice(self.origin.as_bytes());
        out.freeze()
    }

    /// Reads what [`Segment::encode`] wrote.
    pub fn decode(mut value: &[u8]) -> Option<Segment> {
        if value.try_get_u8().ok()? != VERSION {
            return None;
        }
        let (incarnation, shard, object) = (value.try_get_u64().ok()?, value.try_get_u64().ok()?, value.try_get_u128().ok()?);
        let (bytes, attached, detached) = (value.try_get_u32().ok()?, value.try_get_u64().ok()?, value.try_get_u64().ok()?);
        let (attached, detached) = (Hlc::from_u64(attached), Hlc::from_u64(detached));
        Some(Segment { incarnation, shard, object, bytes, attached, detached, origin: String::from_utf8(value.to_vec()).ok()? })
    }
}

/// A frame that a command needs from the bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wanted {
    /// What it holds.
    pub subject: Subject,
    /// Where it lies.
    pub stub: Stub,
    /// The segment.
    pub segment: Segment,
}

/// What a frame holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The payload of this meta key.
    Payload(Bytes),
    /// Rows.
    Slab(WantedRows),
}

/// The rows of a slab that somebody needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedRows {
    /// The key of the slab's summary.
    pub index_key: Bytes,
    /// The size of all its rows.
    pub rows_bytes: u32,
    /// Those of the keys that were looked up. None for a scan, which needs every row.
    pub fingerprints: Option<Vec<u32>>,
}

impl Wanted {
    /// The frame, if these bytes are those that were frozen.
    pub fn open(&self, bytes: Bytes) -> Option<Frame> {
        match &self.subject {
            _ if crc32fast::hash(&bytes) != self.stub.crc32 => None,
            Subject::Payload(meta_key) => Frame::decode(bytes, meta_key),
            Subject::Slab(_) => slab::decode(&bytes),
        }
    }

    /// Whether it is a slab.
    pub fn is_slab(&self) -> bool {
        matches!(self.subject, Subject::Slab(_))
    }

    /// Whether it is a slab that is wanted for a range of rows, and not for single keys.
    pub fn is_range(&self) -> bool {
        matches!(self.subject, Subject::Slab(WantedRows { fingerprints: None, .. }))
    }

    /// Whether it is a slab that is wanted for single keys.
    pub fn is_lookup(&self) -> bool {
        self.is_slab() && !self.is_range()
    }

    /// Whether it is a slab of a payload's rows, and not of records.
    pub fn has_elements(&self) -> bool {
        self.payload().is_some()
    }

    /// The payload whose rows it has, if it is such a slab.
    pub(crate) fn payload(&self) -> Option<Prefix> {
        let (family, last) = slab::split_index_key(self.key()).filter(|_| self.is_slab())?;
        Prefix::of(last).filter(|_| family == Family::Data)
    }

    /// The key of the record or summary that names the frame.
    pub fn key(&self) -> &Bytes {
        let (Subject::Payload(key) | Subject::Slab(WantedRows { index_key: key, .. })) = &self.subject;
        key
    }

    /// The size of the frame's keys and values in memory.
    pub fn open_bytes(&self) -> u32 {
        if let Subject::Slab(rows) = &self.subject { rows.rows_bytes } else { self.stub.bytes }
    }

    /// Also asks for what somebody else wants of the same frame.
    pub fn absorb(&mut self, other: &Wanted) {
        if let (Subject::Slab(ours), Subject::Slab(theirs)) = (&mut self.subject, &other.subject) {
            ours.fingerprints = ours.fingerprints.take().zip(theirs.fingerprints.as_ref()).map(|(mut ours, theirs)| {
                ours.extend(theirs);
                ours.sort_unstable();
                ours.dedup();
                ours
            });
        }
    }
}

/// The endpoint in a [`Segment::origin`], if it has one, and its `bucket/path`.
pub fn split_origin(origin: &str) -> (Option<&str>, &str) {
    origin.split_once(' ').filter(|(store, _)| store.contains("://")).map_or((None, origin), |(store, rest)| (Some(store), rest))
}

/// When a value was last used, as far as its record says, in milliseconds since the Unix epoch.
pub(crate) fn used_ms(hlc: Hlc, read_minute: Option<u32>) -> u64 {
    hlc.millis().max(u64::from(read_minute.unwrap_or(0)) * MINUTE_MILLIS)
}

pub(crate) fn minute_of(unix_ms: u64) -> u32 {
    u32::try_from(unix_ms / MINUTE_MILLIS).unwrap_or(u32::MAX)
}
