//! Looks: the steps of a walk through a shard. Each reads a bounded part of one snapshot, and finds what should move.
//!
//! A look passes records first. A payload whose rows may move into slabs is only noted then, and the next looks pass its rows.

use super::{
    Uploaded, frames,
    pieces::{Cursor, Piece, Pieces},
    segments_from,
};
use crate::{
    AllCounts, Family, Read, ReadError, StreamId,
    format::{
        cold::{FRAME_BYTES_MAX, Segment, used_ms},
        record::{self, Body, Collection, Head, Keyspace, Kind, Payload, Prefix, Record},
        slab,
    },
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::ControlFlow,
    sync::Arc,
};
use strata_base::{
    SlotRange,
    planted::{Mistake, planted},
};

/// A payload whose rows are passed counts as so many keys, since that takes several seeks.
const KEYS_PER_PAYLOAD: usize = 64;

/// How rows are cut into slabs. A summary says how it was written, so this may change at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlabLayout {
    /// Maximum number of rows in a slab.
    pub rows_max: usize,
    /// A slab ends with the row that gives it this many bytes.
    pub bytes_max: usize,
    /// The length of fingerprints, up to [`slab::FINGERPRINT_BITS_MAX`]. With fewer, more absent keys cost a request.
    pub fingerprint_bits: u8,
    /// Fewer bytes of rows than this get no slab of their own: its summary would be about as large.
    pub bytes_min: usize,
    /// A larger payload than this moves as slabs, and not as one frame.
    pub frame_bytes_max: usize,
    /// So many of a stream's newest entries stay on the volume. At least 1.
    pub newest_entries: usize,
}

impl Default for SlabLayout {
    fn default() -> SlabLayout {
        SlabLayout {
            rows_max: 256,
            bytes_max: 32 << 10,
            fingerprint_bits: slab::FINGERPRINT_BITS_MAX,
            bytes_min: 256,
            frame_bytes_max: FRAME_BYTES_MAX,
            newest_entries: 256,
        }
    }
}

/// Where a look begins, what it takes, and how far it goes.
#[derive(Clone, Debug)]
pub struct Search {
    /// Where the last look has ended.
    pub from: Position,
    /// The meta key at which the walk began. It wraps around at the end of the shard, and ends before this key.
    pub start: Bytes,
    /// The time now, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    /// Values that were neither written nor read since are old, in milliseconds since the Unix epoch.
    pub unused_since_ms: u64,
    /// The look ends when [`Found::bytes`] reaches this.
    pub bytes_max: usize,
    /// Likewise after so many keys.
    pub keys_max: usize,
    /// The shard took all numbers of segments before this one, as far as whoever looks knows.
    pub number_min: u32,
    /// Segments that hold little that is still needed: it moves into the next one.
    pub sparse: Arc<BTreeSet<u32>>,
    /// Whether rows move off the volume. The slabs that exist are looked after in any case.
    pub moves_rows: bool,
    /// Whether the volume is nearly full, so that a slab is rewritten for fewer rows.
    pub is_urgent: bool,
    /// How new slabs are cut.
    pub slabs: SlabLayout,
}

impl Default for Search {
    /// One look at a whole shard, for which every value is old. No rows move.
    fn default() -> Search {
        let (from, start, now_ms, number_min, sparse, moves_rows, is_urgent, slabs) = Default::default();
        let (unused_since_ms, bytes_max, keys_max) = (u64::MAX, usize::MAX, usize::MAX);
        Search { from, start, now_ms, unused_since_ms, bytes_max, keys_max, number_min, sparse, moves_rows, is_urgent, slabs }
    }
}

/// How far a walk is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// Among the records; none once all are passed.
    records: Option<Cursor>,
    /// The meta keys of payloads whose rows are not passed yet. The cursors lack the payloads' prefixes.
    payloads: VecDeque<(Bytes, Cursor)>,
}

impl Position {
    /// The beginning of a walk that starts at a meta key.
    pub fn at(start: Bytes) -> Position {
        Position { records: Some(Cursor::at(start)), payloads: VecDeque::new() }
    }
}

impl Default for Position {
    fn default() -> Position {
        Position::at(Bytes::new())
    }
}

/// What a look came to.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Old values, in the order of the walk.
    pub old: Vec<Old>,
    /// Values in sparse segments, in the order of the walk.
    pub sparse: Vec<Uploaded>,
    /// Ranges of rows that get new slabs, in the order of the walk.
    pub pieces: Vec<Piece>,
    /// Where the next look begins; none at the end of the walk.
    pub next: Option<Position>,
    /// The shard's segments from [`Search::number_min`] on.
    pub segments: BTreeMap<u32, Segment>,
    /// The number of the next segment.
    pub number: u32,
    /// The number of keys, rows and summaries that were passed.
    pub keys: usize,
    /// The size of the values that move, the memory of the pieces, and what was read of values that are too large for a frame.
    pub bytes: usize,
}

/// A value that nobody used for long.
#[derive(Clone, Debug)]
pub struct Old {
    /// Its key.
    pub meta_key: Bytes,
    /// Its record as it was read.
    pub record: Record,
    /// Its payload.
    pub frame: Bytes,
}

/// A random place among the keys of a shard, for [`Search::start`]. Walks that are cut short by changes of leader thus reach all keys in the end.
///
/// Half of them begin at `stored`, a random meta key of the tablet. Only that can lie amid the keys of one hash tag.
pub fn random_start(slots: SlotRange, counts: &AllCounts, stored: Option<Bytes>, mut draw: impl FnMut() -> u64) -> Bytes {
    if let Some(stored) = stored.filter(|key| **key < *record::CLIENTS_END && draw().is_multiple_of(2)) {
        return stored;
    }
    // A database is chosen by its number of keys.
    let (nth_key, mut passed) = (draw() % counts.total().keys.max(1), 0);
    let chosen = counts.iter().find(|(_, counts)| {
        passed += counts.keys;
        nth_key < passed
    });
    let slot = slots.first() + (draw() % (u64::from(slots.last() - slots.first()) + 1)) as u16;
    Keyspace { database: chosen.map_or(0, |(database, _)| database), ..Keyspace::of(slots) }.place_bound(slot, draw() as u32)
}

/// Looks for old values and rows in one moment of a tablet.
pub fn find(moment: &dyn Read, search: &Search) -> Result<Found, ReadError> {
    let segments = segments_from(moment, search.number_min)?;
    let number = segments.last_key_value().map_or(search.number_min, |(number, _)| number + 1);
    let has_slabs = moment.get(Family::Meta, slab::SHARD_MARKER)?.is_some();
    let found = Found { segments, number, ..Found::default() };
    let mut look = Look { moment, search, has_slabs, found, payloads: search.from.payloads.clone() };
    let mut records = search.from.records.clone();
    while !look.is_spent(0) {
        if let Some((meta_key, cursor)) = look.payloads.pop_front() {
            let next = look.pass_payload(&meta_key, cursor)?;
            next.into_iter().for_each(|cursor| look.payloads.push_front((meta_key.clone(), cursor)));
        } else if let Some(cursor) = records.take() {
            records = look.pass_records(cursor)?;
        } else {
            break;
        }
    }
    let next = Position { records, payloads: look.payloads };
    Ok(Found { next: Some(next).filter(|next| next.records.is_some() || !next.payloads.is_empty()), ..look.found })
}

struct Look<'a> {
    moment: &'a dyn Read,
    search: &'a Search,
    /// Whether the shard has its marker.
    has_slabs: bool,
    found: Found,
    payloads: VecDeque<(Bytes, Cursor)>,
}

impl<'a> Look<'a> {
    /// `more_bytes` are those of the range that is being passed.
    fn is_spent(&self, more_bytes: usize) -> bool {
        self.found.keys >= self.search.keys_max || self.found.bytes + more_bytes >= self.search.bytes_max
    }

    /// Passes records, up to the end of the shard or of the walk. Returns where to go on, unless the walk has passed them all.
    fn pass_records(&mut self, cursor: Cursor) -> Result<Option<Cursor>, ReadError> {
        let [from, start] = [&cursor.from, &self.search.start].map(|key| key.clone().max(Bytes::from_static(record::CLIENTS_BEGIN)));
        let has_wrapped = from < start;
        let to = if has_wrapped { start.clone() } else { Bytes::from_static(record::CLIENTS_END) };
        let pieces = self.pieces(None, Cursor { from, ..cursor }, &to)?;
        let next = self.pass_rows(pieces, &to, Look::pass_record)?;
        let wraps = !has_wrapped && *start > *record::CLIENTS_BEGIN;
        Ok(next.or(wraps.then(|| Cursor::at(Bytes::from_static(record::CLIENTS_BEGIN)))))
    }

    /// Whether the record itself waits for a slab.
    fn pass_record(&mut self, meta_key: &[u8], value: &[u8]) -> Result<bool, ReadError> {
        let head = Head::decode(meta_key, value)?;
        let decode = || Record::decode(meta_key, &Bytes::copy_from_slice(value));
        match head.payload {
            None => return Ok(self.search.moves_rows && head.expire_ms.is_none() && self.is_idle(&head)),
            Some(Payload::Frozen(stub)) if self.search.sparse.contains(&stub.segment) => {
                self.found.bytes += stub.bytes as usize;
                self.found.sparse.push(Uploaded { meta_key: Bytes::copy_from_slice(meta_key), record: decode()?, stub });
            }
            Some(Payload::Frozen(_)) => {}
            Some(Payload::Under(id)) => {
                let prefix = Prefix::new(meta_key, id);
                let has_slabs = self.has_slabs && self.moment.get(Family::Data, &slab::payload_marker(prefix))?.is_some();
                let has_rows_to_pass = if has_slabs && !planted(Mistake::FrameWithoutSlabs) {
                    true
                } else if self.is_idle(&head) {
                    !self.take_frame(meta_key, prefix, decode()?)? && self.search.moves_rows
                } else {
                    self.search.moves_rows && head.type_name() == "stream" && self.has_old_entries(&decode()?)
                };
                if has_rows_to_pass {
                    self.found.keys += KEYS_PER_PAYLOAD;
                    self.payloads.push_back((Bytes::copy_from_slice(meta_key), Cursor::at(Bytes::new())));
                }
            }
        }
        Ok(false)
    }

    /// Whether nobody has used a value for long. Fields that expire and sweeps need theirs on the volume.
    fn is_idle(&self, head: &Head) -> bool {
        self.is_unused(head) && head.fields_due_ms.is_none()
    }

    fn is_unused(&self, head: &Head) -> bool {
        used_ms(head.hlc, head.read_minute) < self.search.unused_since_ms && !head.is_expired_at(self.search.now_ms)
    }

    fn has_old_entries(&self, record: &Record) -> bool {
        let Body::Collection(Collection { size, stream, .. }) = &record.body else { return false };
        *size > self.search.slabs.newest_entries as u64 && stream.first.millis() < self.search.unused_since_ms
    }

    /// Whether the payload fits one frame.
    fn take_frame(&mut self, meta_key: &[u8], prefix: Prefix, record: Record) -> Result<bool, ReadError> {
        let bytes_max = if self.search.moves_rows { self.search.slabs.frame_bytes_max } else { FRAME_BYTES_MAX };
        let (frame, fits) = frames::encode(self.moment, meta_key, (prefix, &record.body), bytes_max)?;
        self.found.bytes += frame.len();
        self.found.old.extend(fits.then(|| Old { meta_key: Bytes::copy_from_slice(meta_key), record, frame }));
        Ok(fits)
    }

    /// Passes rows of a payload. Returns where to go on, unless it has passed them all.
    fn pass_payload(&mut self, meta_key: &Bytes, cursor: Cursor) -> Result<Option<Cursor>, ReadError> {
        self.found.keys += KEYS_PER_PAYLOAD;
        let Some(value) = self.moment.get(Family::Meta, meta_key)? else { return Ok(None) };
        let (head, record) = (Head::decode(meta_key, &value)?, Record::decode(meta_key, &value)?);
        let Some(prefix) = record.body.id().map(|id| Prefix::new(meta_key, id)) else { return Ok(None) };
        // Consumer groups, rank counters and the times of fields lie in later sections.
        let kind = if let Body::Collection(collection) = &record.body { Some(collection.kind) } else { None };
        let to = prefix.key(if kind == Some(Kind::SortedSet) { record::SCORED_END } else { record::NAMED_END });
        let from = prefix.key(&cursor.from);
        let waiting_to = match kind {
            _ if !self.search.moves_rows => from.clone(),
            Some(Kind::Stream) => self.end_of_old_entries(prefix, self.is_idle(&head))?,
            // A sweep brings the names home, which may be more than the volume holds.
            Some(Kind::SortedSet) if self.is_unused(&head) => to.clone(),
            _ if self.is_idle(&head) => to.clone(),
            _ => from.clone(),
        };
        let pieces = self.pieces(Some(meta_key.clone()), Cursor { from, ..cursor }, &to)?;
        let next = self.pass_rows(pieces, &waiting_to, |_, _, _| Ok(true))?;
        Ok(next.map(|next| Cursor { from: next.from.slice(Prefix::BYTES..), ..next }))
    }

    /// The key before which the entries of a stream are old. Ids tell the age, unless the whole stream is idle.
    fn end_of_old_entries(&self, prefix: Prefix, is_idle: bool) -> Result<Bytes, ReadError> {
        let (begin, mut left) = (prefix.key(&[]), self.search.slabs.newest_entries);
        let mut newest = begin.clone();
        self.moment.scan_back(Family::Data, &begin, &prefix.key(record::ENTRIES_END), &mut |key, _| {
            left -= 1;
            if left > 0 {
                return ControlFlow::Continue(());
            }
            newest = Bytes::copy_from_slice(key);
            ControlFlow::Break(())
        })?;
        let young = prefix.key(&record::entry_key(StreamId::new(self.search.unused_since_ms, 0)));
        Ok(if is_idle { newest } else { newest.min(young) })
    }

    fn pieces(&self, owner: Option<Bytes>, cursor: Cursor, to: &Bytes) -> Result<Pieces<'a>, ReadError> {
        let mut pieces = Pieces::new(self.search, owner, cursor, to.clone());
        if self.has_slabs {
            pieces.read_summaries(
                self.moment,
                self.search.keys_max - self.found.keys.min(self.search.keys_max),
                self.search.bytes_max - self.found.bytes,
            )?;
        }
        Ok(pieces)
    }

    /// Passes the local rows of a range before `local_to`, of which `is_waiting` chooses, and all its summaries. Returns where to go on, unless it
    /// has reached the end of the range.
    fn pass_rows(
        &mut self,
        mut pieces: Pieces<'_>,
        local_to: &Bytes,
        is_waiting: impl Fn(&mut Look<'a>, &[u8], &[u8]) -> Result<bool, ReadError>,
    ) -> Result<Option<Cursor>, ReadError> {
        let (moment, (family, from, to)) = (self.moment, pieces.range());
        let (to, mut stop, mut passed, mut is_first) = (to.min(local_to.clone()), None, Ok(()), true);
        if from < to {
            moment.scan(family, &from, &to, &mut |key, value| {
                if !std::mem::take(&mut is_first) && self.is_spent(pieces.memory_bytes()) {
                    stop = Some(Bytes::copy_from_slice(key));
                    return ControlFlow::Break(());
                }
                self.found.keys += 1;
                passed = is_waiting(self, key, value).map(|is_waiting| {
                    if is_waiting {
                        pieces.add(key, value)
                    }
                });
                if passed.is_err() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            })?;
        }
        passed.map(|()| pieces.finish(stop, &mut self.found))
    }
}
