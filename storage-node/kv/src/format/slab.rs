//! Slabs, which hold sorted rows in the bucket, and their index on the volume. Version 1.
//!
//! ```text
//! slab            version(1)=2 family(1) rows_bytes(4), then compressed by Zstandard for each row: key_length(4) key value_length(4) value
//! summary         key    40+family(1) and the key of the slab's last row, in the data family
//!                 value  version(1)=1 segment(4) offset(4) bytes(4) crc32(4) rows_bytes(4) fingerprint_bits(1) first_length(4) first fingerprint(3)*
//! payload marker  key    41 and the payload's prefix, in the data family; no value
//! shard marker    key    ff 00 04 00000000, in the meta family; no value
//! ```
//!
//! - A slab is a frame of a segment. Its rows are of one *zone*: records of one slot, or elements of one section of one payload.
//! - A summary has one fingerprint for each row, in order. Zero means that the row has left the slab. No live row lies before `first`.
//! - The bounds of summaries never overlap, and a summary without a live row is deleted.
//! - A payload has its marker exactly while it has summaries. A shard keeps its marker from its first slab on. Markers spare all others the
//!   seek for a summary.

use super::{
    cold::{Frame, put_part, take_part, take_records},
    record::{self, DATABASES, Prefix, Stub},
};
use crate::{Family, ReadError};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The version of summaries.
const VERSION: u8 = 1;

/// The first byte of a slab. That of a payload's frame is 1.
const SLAB: u8 = 2;

const ZSTD_LEVEL: i32 = 1;

/// Maximum length of a key in a slab, in bytes. A summary holds two keys, and a step deletes a thousand.
pub const KEY_BYTES_MAX: usize = 1 << 10;

/// Maximum length of a value in a slab, in bytes. The whole slab must come home in one entry.
pub const VALUE_BYTES_MAX: usize = 4 << 20;

/// No slab has more bytes of rows than this.
const ROWS_BYTES_MAX: u32 = 2 * VALUE_BYTES_MAX as u32;

const FINGERPRINT_BYTES: usize = 3;

/// Maximum number of bits of a fingerprint.
pub const FINGERPRINT_BITS_MAX: u8 = 8 * FINGERPRINT_BYTES as u8;

/// Before the whole index, and after it.
pub const INDEX_BEGIN: &[u8] = &[0x40];
/// See [`INDEX_BEGIN`].
pub const INDEX_END: &[u8] = &[0x42];

/// The summaries of the records of one slot have keys with the same first bytes, so many.
pub const SLOT_INDEX_BYTES: usize = 1 + record::SLOT_BYTES;

/// The key of the shard's marker.
pub const SHARD_MARKER: &[u8] = &[0xff, 0, 4, 0, 0, 0, 0];

/// A row's key, and its value.
pub type Row = (Bytes, Bytes);

/// The place of a row's key in the index.
pub fn index_key(family: Family, key: &[u8]) -> Bytes {
    Bytes::from([&[INDEX_BEGIN[0] + family as u8], key].concat())
}

/// The family and the row's key in a key of the index; none for any other key.
pub fn split_index_key(key: &[u8]) -> Option<(Family, &[u8])> {
    let (kind, row_key) = key.split_first().filter(|_| (INDEX_BEGIN..INDEX_END).contains(&key))?;
    Some((Family::from_number(kind - INDEX_BEGIN[0])?, row_key))
}

/// The key of a payload's marker.
pub fn payload_marker(prefix: Prefix) -> Bytes {
    index_key(Family::Data, &prefix.key(&[]))
}

/// Whether a key lies where slabs may.
pub(crate) fn may_be_in_slab(family: Family, key: &[u8]) -> bool {
    family != Family::Due && record::database(key).is_none_or(|database| database < DATABASES)
}

/// What all keys in the zone of this one begin with. A key that is too short lies between zones, and is returned whole.
pub(crate) fn zone(family: Family, key: &[u8]) -> &[u8] {
    &key[..key.len().min(zone_bytes(family))]
}

/// The first key behind the zone of this one. For a key between zones that is the key itself.
pub(crate) fn zone_end(family: Family, key: &[u8]) -> Bytes {
    let zone = zone(family, key);
    match zone.iter().rposition(|byte| *byte < u8::MAX).filter(|_| zone.len() < key.len()) {
        Some(last) => Bytes::from([&zone[..last], &[zone[last] + 1]].concat()),
        None => Bytes::copy_from_slice(key),
    }
}

/// Whether a slab may have rows on both sides of a key.
pub(crate) fn is_inside_zone(family: Family, key: &[u8]) -> bool {
    key.len() > zone_bytes(family)
}

fn zone_bytes(family: Family) -> usize {
    if family == Family::Meta { record::SLOT_BYTES } else { Prefix::BYTES + 1 }
}

/// The first key behind this one.
pub(crate) fn after(key: &[u8]) -> Bytes {
    Bytes::from([key, &[0]].concat())
}

/// The bytes that a row takes in a slab, before compression.
pub(crate) fn row_bytes(key: &[u8], value: &[u8]) -> usize {
    2 * size_of::<u32>() + key.len() + value.len()
}

/// Encodes rows of one zone, which are in order. Returns the slab, and its summary without a place.
pub(crate) fn encode<'a>(family: Family, rows: impl IntoIterator<Item = &'a Row>, fingerprint_bits: u8) -> (Bytes, Summary) {
    let (mut plain, mut fingerprints, mut first, mut last) = (BytesMut::new(), BytesMut::new(), None, &[][..]);
    for (key, value) in rows {
        put_part(&mut plain, key);
        put_part(&mut plain, value);
        fingerprints.put_uint(fingerprint(key, fingerprint_bits).into(), FINGERPRINT_BYTES);
        first.get_or_insert_with(|| Bytes::copy_from_slice(key));
        last = key;
    }
    let rows_bytes = plain.len() as u32;
    assert!(rows_bytes <= ROWS_BYTES_MAX, "a slab ends with the row that fills it, and rows are bounded");
    let compressed = zstd::bulk::compress(&plain, ZSTD_LEVEL).expect("any bytes can be compressed");
    let slab = [&[SLAB, family as u8][..], &rows_bytes.to_be_bytes(), &compressed].concat();
    let (first, last, fingerprints) = (first.expect("a slab has a row"), Bytes::copy_from_slice(last), fingerprints.into());
    (slab.into(), Summary { family, first, last, stub: Stub::default(), rows_bytes, fingerprint_bits, fingerprints })
}

/// The rows of a slab, with their whole keys.
pub fn decode(slab: &[u8]) -> Option<Frame> {
    let [SLAB, 0 | 1, rest @ ..] = slab else { return None };
    let (rows_bytes, compressed) = rest.split_first_chunk()?;
    let rows_bytes = Some(u32::from_be_bytes(*rows_bytes)).filter(|bytes| *bytes <= ROWS_BYTES_MAX)? as usize;
    take_records(zstd::bulk::decompress(compressed, rows_bytes).ok().filter(|plain| plain.len() == rows_bytes)?.into())
}

/// Never zero. The seed keeps it apart from the hashes that keys are ordered by.
fn fingerprint(key: &[u8], bits: u8) -> u32 {
    const SEED: u64 = 0x736c_6162;
    ((xxh3_64_with_seed(key, SEED) >> (u64::BITS - u32::from(bits))) as u32).max(1)
}

/// What a shard knows of a slab.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The family of its rows.
    pub family: Family,
    /// No live row lies before this key.
    pub first: Bytes,
    /// The key of its last row.
    pub last: Bytes,
    /// Where the slab lies.
    pub stub: Stub,
    /// The size of all its rows before compression.
    pub rows_bytes: u32,
    fingerprint_bits: u8,
    fingerprints: Vec<u8>,
}

impl Summary {
    /// Its key in the data family.
    pub fn key(&self) -> Bytes {
        index_key(self.family, &self.last)
    }

    /// Its value there.
    pub fn encode(&self) -> Bytes {
        const HEAD_BYTES: usize = 26;
        let mut out = BytesMut::with_capacity(HEAD_BYTES + self.first.len() + self.fingerprints.len());
        let Stub { segment, offset, bytes, crc32 } = self.stub;
        out.put_u8(VERSION);
        [segment, offset, bytes, crc32, self.rows_bytes].into_iter().for_each(|number| out.put_u32(number));
        out.put_u8(self.fingerprint_bits);
        put_part(&mut out, &self.first);
        out.put_slice(&self.fingerprints);
        out.freeze()
    }

    /// Reads a row of the index. A marker gives none.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Option<Summary>, ReadError> {
        let corrupt = || ReadError::Corrupt { key: key.to_vec(), reason: "it is no summary of a slab that this build knows" };
        match split_index_key(key).ok_or_else(corrupt)? {
            (Family::Data, prefix) if prefix.len() == Prefix::BYTES && value.is_empty() => Ok(None),
            (family, last) => Summary::parse(family, last, Bytes::copy_from_slice(value)).map(Some).ok_or_else(corrupt),
        }
    }

    fn parse(family: Family, last: &[u8], mut value: Bytes) -> Option<Summary> {
        value.try_get_u8().ok().filter(|version| *version == VERSION)?;
        let mut number = || value.try_get_u32().ok();
        let (stub, rows_bytes) = (Stub { segment: number()?, offset: number()?, bytes: number()?, crc32: number()? }, number()?);
        let fingerprint_bits = value.try_get_u8().ok().filter(|bits| (1..=FINGERPRINT_BITS_MAX).contains(bits))?;
        let (first, last) = (take_part(&mut value)?, Bytes::copy_from_slice(last));
        let is_whole = first <= last && is_inside_zone(family, &last) && value.len().is_multiple_of(FINGERPRINT_BYTES);
        is_whole.then(|| Summary { family, first, last, stub, rows_bytes, fingerprint_bits, fingerprints: value.to_vec() })
    }

    /// The first key behind its bounds.
    pub fn end(&self) -> Bytes {
        after(&self.last)
    }

    /// The number of rows in the slab, whether they live there or have left.
    pub fn rows(&self) -> usize {
        self.fingerprints.len() / FINGERPRINT_BYTES
    }

    /// The number of rows that live there.
    pub fn live_rows(&self) -> usize {
        self.fingerprints().filter(|fingerprint| *fingerprint != 0).count()
    }

    /// Whether the row at a place of the slab lives there.
    pub fn is_live(&self, nth: usize) -> bool {
        self.fingerprints.as_chunks::<FINGERPRINT_BYTES>().0.get(nth).is_some_and(|fingerprint| *fingerprint != [0; FINGERPRINT_BYTES])
    }

    /// The fingerprint that a key has, or would have.
    pub(crate) fn fingerprint_of(&self, key: &[u8]) -> u32 {
        fingerprint(key, self.fingerprint_bits)
    }

    /// Whether a key within its bounds may live there.
    pub fn may_hold(&self, key: &[u8]) -> bool {
        let wanted = self.fingerprint_of(key);
        self.fingerprints().any(|fingerprint| fingerprint == wanted)
    }

    /// The row at a place has left the slab.
    pub(crate) fn forget(&mut self, nth: usize) {
        self.fingerprints.as_chunks_mut::<FINGERPRINT_BYTES>().0.get_mut(nth).into_iter().for_each(|fingerprint| fingerprint.fill(0));
    }

    /// Every row with the fingerprint of a key has left the slab.
    pub(crate) fn forget_key(&mut self, key: &[u8]) {
        let wanted = self.fingerprint_of(key);
        let places: Vec<usize> =
            self.fingerprints().enumerate().filter(|(_, fingerprint)| *fingerprint == wanted).map(|(nth, _)| nth).collect();
        places.into_iter().for_each(|nth| self.forget(nth));
    }

    fn fingerprints(&self) -> impl Iterator<Item = u32> {
        self.fingerprints.as_chunks::<FINGERPRINT_BYTES>().0.iter().map(|&[high, middle, low]| u32::from_be_bytes([0, high, middle, low]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(count: u32) -> Vec<Row> {
        let row = |number: u32| (Bytes::from([&[0, 0, 7][..], &number.to_be_bytes(), b"0123456789abcdef"].concat()), "value".into());
        (0..count).map(row).collect()
    }

    #[test]
    fn a_slab_and_its_summary_read_back() {
        let rows = rows(256);
        let (slab, mut summary) = encode(Family::Meta, &rows, FINGERPRINT_BITS_MAX);
        assert!(decode(&slab).expect("it is a slab").iter().eq(rows.iter().map(|(key, value)| (&key[..], value))));
        summary.forget(3);
        assert_eq!((summary.rows(), summary.live_rows(), summary.is_live(3), summary.is_live(4)), (256, 255, false, true));
        assert!(!summary.may_hold(&rows[3].0) && summary.may_hold(&rows[4].0));
        assert_eq!(Summary::decode(&summary.key(), &summary.encode()), Ok(Some(summary.clone())));
        assert!(summary.encode().len() < 1 << 10, "it would lie in a blob file");
    }

    #[test]
    fn what_is_cut_or_of_another_version_is_refused() {
        let (slab, summary) = encode(Family::Meta, &rows(2), FINGERPRINT_BITS_MAX);
        assert!((0..slab.len()).all(|length| decode(&slab[..length]).is_none()));
        assert_eq!(decode(&[&[SLAB + 1], &slab[1..]].concat()), None);
        let value = summary.encode();
        assert!((0..value.len() - 2 * FINGERPRINT_BYTES).all(|length| Summary::decode(&summary.key(), &value[..length]).is_err()));
        assert!(Summary::decode(&summary.key(), &[&[VERSION + 1], &value[1..]].concat()).is_err());
    }

    #[test]
    fn about_one_absent_key_in_65_000_matches_a_full_summary() {
        let rows = rows(256 + 650_000);
        let (_, summary) = encode(Family::Meta, &rows[..256], FINGERPRINT_BITS_MAX);
        let fingerprints: std::collections::BTreeSet<u32> = summary.fingerprints().collect();
        let matches = rows[256..].iter().filter(|(key, _)| fingerprints.contains(&summary.fingerprint_of(key))).count();
        assert!((2..25).contains(&matches), "{matches} of 650,000");
    }

    #[test]
    fn a_zone_ends_behind_its_last_key() {
        assert_eq!(zone_end(Family::Meta, &[0, 1, 0xff, 9]), [0, 2][..]);
        assert_eq!(zone_end(Family::Meta, &[0, 1, 2, 9]), [0, 1, 3][..]);
        assert_eq!(zone_end(Family::Meta, &[0, 1, 2]), [0, 1, 2][..]);
    }
}
