//! Tiering: values that nobody used for long lie in the bucket, once for all replicas, and come back when somebody writes to them.
//!
//! ```text
//! find ─► frames ─► a segment in the bucket ─► freeze: the record names the place, the payload leaves the disk
//!                                                 │ a command needs it: ReadError::Frozen(what)
//!                     thaw ◄── the frame ◄────────┘ evaluated again, with the frame beside the tablet
//! ```
//!
//! - Only payloads that lie apart from their records move ([`Payload`]): a small value is as short as what would stay of it. The key stays, with its type, length and
//!   expire time.
//! - The leader runs [`freeze`], [`thaw`] and [`note_read`] as commands of its own, like [`crate::upkeep::expiry::remove_due`]. They change a key only if it is as it was
//!   when somebody looked, and leave its HLC alone: nobody who watches a key sees them.
//! - Segments are never changed. What a [`Census`] finds no value of is detached; of one that is mostly garbage the rest moves into a new one.
//! - A frame is named by exactly one record, that of the key which it was made for: RENAME and COPY bring a payload home.

mod census;
mod wanted;

pub use census::{Census, Live};
pub use wanted::{needed_by, wanted_by};

use crate::{
    AllCounts, Effect, Failure, Family, Read, ReadError, View, Visitor,
    format::{
        cold::{FRAME_BYTES_MAX, Frame, MINUTE_MILLIS, Segment, VERSION, Wanted, minute_of, put_part, split_origin, used_ms},
        record::{self, Body, Head, Keyspace, Payload, Prefix, Record, Stub},
    },
};
use bytes::{BufMut, Bytes, BytesMut};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
};
use strata_base::{
    Hlc, SlotRange,
    planted::{Mistake, planted},
};

/// What the records of a payload may take as effects, in bytes: what could not come home by one entry stays there.
const THAWED_BYTES_MAX: usize = crate::limits::EFFECT_BYTES_MAX - (1 << 20);

/// What each effect takes beside its key and value, in bytes, at most.
const EFFECT_OVERHEAD: usize = 16;

/// Where a look for old values begins, and how far it goes.
#[derive(Clone, Debug)]
pub struct Search {
    /// The first meta key; empty: from the beginning of the slots.
    pub from: Bytes,
    /// Where the walk began. It wraps around at the end of the shard, and ends before this key.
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
}

/// What a look came to.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// Old values, in the order of the walk.
    pub old: Vec<Old>,
    /// Values in sparse segments, in the order of the walk.
    pub sparse: Vec<Uploaded>,
    /// Where the next look begins; none at the end of the walk.
    pub next: Option<Bytes>,
    /// The shard's segments from [`Search::number_min`] on.
    pub segments: BTreeMap<u32, Segment>,
    /// The number of the next segment.
    pub number: u32,
    /// The number of keys that were passed.
    pub keys: usize,
    /// The size of the old and the sparse values, and of what was read of values that are too large to move.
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
pub fn random_start(slots: SlotRange, counts: &AllCounts, mut draw: impl FnMut() -> u64) -> Bytes {
    // A database is chosen by its number of keys.
    let (nth_key, mut passed) = (draw() % counts.total().keys.max(1), 0);
    let chosen = counts.iter().find(|(_, counts)| {
        passed += counts.keys;
        nth_key < passed
    });
    let slot = slots.first() + (draw() % (u64::from(slots.last() - slots.first()) + 1)) as u16;
    Keyspace { database: chosen.map_or(0, |(database, _)| database), ..Keyspace::of(slots) }.place_bound(slot, draw() as u32)
}

/// Looks for old values in one moment of a tablet.
pub fn find(moment: &dyn Read, search: &Search) -> Result<Found, ReadError> {
    let segments = segments_from(moment, search.number_min)?;
    let number = segments.last_key_value().map_or(search.number_min, |(number, _)| number + 1);
    let mut found = Found { segments, number, ..Found::default() };
    let [from, start] = [&search.from, &search.start].map(|key| (&key[..]).max(record::CLIENTS_BEGIN));
    let ranges = if from < start { vec![(from, start)] } else { vec![(from, record::CLIENTS_END), (record::CLIENTS_BEGIN, start)] };
    for (from, to) in ranges.into_iter().filter(|(from, to)| from < to) {
        let mut passed = Ok(());
        moment.scan(Family::Meta, from, to, &mut |meta_key, value| {
            if found.keys == search.keys_max || found.bytes >= search.bytes_max {
                found.next = Some(Bytes::copy_from_slice(meta_key));
                return ControlFlow::Break(());
            }
            passed = found.pass(moment, search, meta_key, value);
            if passed.is_err() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        passed?;
        if found.next.is_some() {
            break;
        }
    }
    Ok(found)
}

impl Found {
    fn pass(&mut self, moment: &dyn Read, search: &Search, meta_key: &[u8], value: &[u8]) -> Result<(), ReadError> {
        self.keys += 1;
        match old_value(moment, search, meta_key, value)? {
            Look::Old(old) => {
                self.bytes += old.frame.len();
                self.old.push(*old);
            }
            Look::Frozen(stub) if search.sparse.contains(&stub.segment) => {
                let record = Record::decode(meta_key, &Bytes::copy_from_slice(value))?;
                self.bytes += stub.bytes as usize;
                self.sparse.push(Uploaded { meta_key: Bytes::copy_from_slice(meta_key), record, stub });
            }
            Look::TooLarge(read) => self.bytes += read,
            Look::Frozen(_) | Look::Other => {}
        }
        Ok(())
    }
}

/// The rows of a shard's segments from a number on.
fn segments_from(moment: &dyn Read, number_min: u32) -> Result<BTreeMap<u32, Segment>, ReadError> {
    let (mut segments, mut failed) = (BTreeMap::new(), None);
    moment.scan(Family::Meta, &record::segment_key(number_min), record::SEGMENTS_END, &mut |key, row| {
        match record::split_segment_key(key).zip(Segment::decode(row)) {
            Some((number, segment)) => drop(segments.insert(number, segment)),
            None => failed = Some(ReadError::Corrupt { key: key.to_vec(), reason: "the segment does not decode" }),
        }
        ControlFlow::Continue(())
    })?;
    failed.map_or(Ok(segments), Err)
}

enum Look {
    Old(Box<Old>),
    Frozen(Stub),
    /// It stays; so many bytes were read to find that out.
    TooLarge(usize),
    Other,
}

fn old_value(moment: &dyn Read, search: &Search, meta_key: &[u8], value: &[u8]) -> Result<Look, ReadError> {
    let head = Head::decode(meta_key, value)?;
    let id = match head.payload {
        None => return Ok(Look::Other),
        Some(Payload::Frozen(stub)) => return Ok(Look::Frozen(stub)),
        Some(Payload::Under(id)) => id,
    };
    // Fields that expire are removed in their time, which needs them here.
    if head.fields_due_ms.is_some() {
        return Ok(Look::Other);
    }
    if used_ms(head.hlc, head.read_minute) >= search.unused_since_ms || head.is_expired_at(search.now_ms) {
        return Ok(Look::Other);
    }
    let (prefix, mut frame) = (Prefix::new(meta_key, id), BytesMut::new());
    frame.put_u8(VERSION);
    put_part(&mut frame, meta_key);
    let begin = prefix.key(&[]);
    let (mut effect_bytes, mut is_too_large) = (0, false);
    let record = Record::decode(meta_key, &Bytes::copy_from_slice(value))?;
    visit_payload(moment, prefix, &record.body, &mut |key, value| {
        put_part(&mut frame, &key[begin.len()..]);
        put_part(&mut frame, value);
        effect_bytes += EFFECT_OVERHEAD + key.len() + value.len();
        is_too_large = frame.len() > FRAME_BYTES_MAX || effect_bytes > THAWED_BYTES_MAX;
        if is_too_large { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    if is_too_large {
        return Ok(Look::TooLarge(frame.len()));
    }
    Ok(Look::Old(Box::new(Old { meta_key: Bytes::copy_from_slice(meta_key), record, frame: frame.freeze() })))
}

/// Visits the records of a payload in order. The chunks of a short string are read by key: a scan seeks in every level of the store, and reads ahead.
fn visit_payload(moment: &dyn Read, prefix: Prefix, body: &Body, visit: &mut Visitor<'_>) -> Result<(), ReadError> {
    let count = match body {
        Body::Chunks(chunks) if chunks.count() <= crate::limits::CHUNKS_AT_ONCE => chunks.count(),
        _ => return moment.scan(Family::Data, &prefix.key(&[]), &prefix.end(), visit),
    };
    for number in 0..count {
        let key = prefix.key(&record::chunk_key(number));
        if moment.get(Family::Data, &key)?.is_some_and(|chunk| visit(&key, &chunk).is_break()) {
            break;
        }
    }
    Ok(())
}

/// A value whose frame lies in a segment.
#[derive(Clone, Debug)]
pub struct Uploaded {
    /// Its key.
    pub meta_key: Bytes,
    /// Its record as it was when the frame was made.
    pub record: Record,
    /// Where the frame lies.
    pub stub: Stub,
}

impl Uploaded {
    /// The segment that it lay in before, if it was cold.
    pub fn old_segment(&self) -> Option<u32> {
        if let Some(Payload::Frozen(stub)) = self.record.body.payload() { Some(stub.segment) } else { None }
    }
}

/// Puts stubs in the place of payloads that lie in a segment, and of stubs that name an older one, but for keys that were written since; how many. None where the
/// shard has given its number to another one, since each stub names its segment by that, or needs it no more.
pub fn freeze(view: &mut View<'_>, number: u32, segment: &Segment, values: &[Uploaded]) -> Result<usize, Failure> {
    let is_open = |known: &Segment| known.object == segment.object && known.detached == Hlc::ZERO;
    let known = view.segment(number)?;
    if !known.as_ref().is_none_or(is_open) && !planted(Mistake::SegmentNumberReused) {
        return Ok(0);
    }
    let mut frozen = 0;
    for Uploaded { meta_key, record, stub } in values {
        if view.stored(meta_key)?.as_ref() == Some(record) || planted(Mistake::FrozenOverWrite) {
            let body = record.body.clone().moved_to(Payload::Frozen(*stub));
            view.amend(meta_key, Record { body, ..record.clone() })?;
            frozen += 1;
        }
    }
    if frozen > 0 {
        // Backups need the time of the first stub, and `detach` needs a row that changes with every round.
        let attached = known.map_or(view.hlc(), |known| known.attached.next(0));
        view.put_segment(number, &Segment { attached, ..segment.clone() })?;
    }
    Ok(frozen)
}

/// Notes that a shard needs segments no more, each with its row in a [`Census`] that met none of its values. A key never
/// takes over the stub of another one: since then the segment can only have lost some, unless more was put into it, and that changes what is known of it.
pub fn detach(view: &mut View<'_>, unneeded: &[(u32, Segment)]) -> Result<(), Failure> {
    for (number, seen) in unneeded {
        if view.segment(*number)?.as_ref() == Some(seen) {
            view.put_segment(*number, &Segment { detached: view.hlc(), ..seen.clone() })?;
        }
    }
    Ok(())
}

/// Forgets segments whose objects are gone.
pub fn forget(view: &mut View<'_>, removed: &[(u32, Segment)]) -> Result<(), Failure> {
    for (number, seen) in removed {
        if view.segment(*number)?.as_ref() == Some(seen) {
            view.remove_segment(*number)?;
        }
    }
    Ok(())
}

/// Brings a payload home, if its key still needs it; whether it does.
pub fn thaw(view: &mut View<'_>, wanted: &Wanted, frame: &Frame) -> Result<bool, Failure> {
    let Some(record) = frozen_record(view, wanted)? else { return Ok(false) };
    let id = view.write_payload(&wanted.meta_key, frame)?;
    let (body, read_minute) = (record.body.clone().moved_to(Payload::Under(id)), Some(minute_of(view.now_ms())));
    view.amend(&wanted.meta_key, Record { body, read_minute, ..record })?;
    Ok(true)
}

/// A payload was read from the bucket. The first time is noted, and the next one since `since_ms`, in milliseconds since the Unix epoch, brings it home.
pub fn note_read(view: &mut View<'_>, wanted: &Wanted, frame: &Frame, since_ms: u64) -> Result<(), Failure> {
    let Some(record) = frozen_record(view, wanted)? else { return Ok(()) };
    let is_used = record.read_minute.is_some_and(|minute| (u64::from(minute) + 1) * MINUTE_MILLIS > since_ms);
    if is_used {
        return thaw(view, wanted, frame).map(drop);
    }
    view.amend(&wanted.meta_key, Record { read_minute: Some(minute_of(view.now_ms())), ..record })
}

/// Notes that values on the disk are read, so that they do not count as old.
pub fn note_uses(view: &mut View<'_>, meta_keys: &[Bytes]) -> Result<(), Failure> {
    let minute = Some(minute_of(view.now_ms()));
    for meta_key in meta_keys {
        let record = view.stored(meta_key)?;
        let is_local = |record: &Record| matches!(record.body.payload(), Some(Payload::Under(_)));
        if let Some(record) = record.filter(|record| is_local(record) && record.read_minute < minute) {
            view.amend(meta_key, Record { read_minute: minute, ..record })?;
        }
    }
    Ok(())
}

/// The record of a key, if its payload still lies there.
fn frozen_record(view: &mut View<'_>, wanted: &Wanted) -> Result<Option<Record>, Failure> {
    let record = view.stored(&wanted.meta_key)?;
    Ok(record.filter(|record| record.body.payload() == Some(Payload::Frozen(wanted.stub))))
}

/// What makes the segments of a restored shard findable from an archive elsewhere: those that lie in the archive that it was restored from are named with that
/// place, `bucket/path`, as `origin` knows it of the incarnation that wrote them.
pub fn name_origins(restored: &dyn Read, origin: &dyn Fn(u64) -> Option<String>) -> Result<Vec<Effect>, ReadError> {
    let mut effects = Vec::new();
    restored.scan(Family::Meta, &record::segment_key(0), record::SEGMENTS_END, &mut |key, row| {
        if let Some(segment) = Segment::decode(row)
            && let Some(parent) = origin(segment.incarnation)
        {
            let origin = match (split_origin(&parent).0, split_origin(&segment.origin)) {
                (_, (None, "")) => parent,
                // The parent inherited it too, and meant its own store.
                (Some(store), (None, place)) => format!("{store} {place}"),
                _ => return ControlFlow::Continue(()),
            };
            let value = Segment { origin, ..segment }.encode();
            effects.push(Effect::Put { family: Family::Meta, key: Bytes::copy_from_slice(key), value });
        }
        ControlFlow::Continue(())
    })?;
    Ok(effects)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Facts, Overlay,
        command::{self, Call},
        testing::MapStore,
        view::random::Stream,
    };

    const HOUR_MS: u64 = 3_600_000;

    /// What a step does at an hour, and what it says; its effects are applied.
    fn at<R>(store: &mut MapStore, hour: u64, step: impl FnOnce(&mut View<'_>) -> R) -> (R, Vec<Bytes>) {
        let (mut overlay, reader) = (Overlay::default(), store.clone());
        let hlc = Hlc::from_millis(hour * HOUR_MS);
        let facts = Facts { unused_before_ms: hlc.millis() - HOUR_MS, ..Facts::default() };
        let mut view = View::with_facts(&reader, &mut overlay, hlc, facts);
        let said = step(&mut view);
        let evaluation = view.finish();
        evaluation.effects.iter().for_each(|effect| store.apply(effect));
        (said, evaluation.used)
    }

    fn call(words: &[&str]) -> Call {
        command::parse(words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("it is well-formed")
    }

    #[test]
    fn a_walk_passes_each_key_once_wherever_it_begins() {
        let (mut store, long, mut rng) = (MapStore::default(), "v".repeat(2_000), Stream::new(1));
        for number in 0..30 {
            let set =
                Call { keyspace: Keyspace { database: number % 3 * 5, is_one_slot: false }, ..call(&["SET", &number.to_string(), &long]) };
            at(&mut store, 1, |view| set.evaluate(view));
        }
        let (mut firsts, mut orders) = (BTreeSet::new(), BTreeSet::new());
        for keys_max in (1..=40).cycle().take(400) {
            let (start, mut passed) = (random_start(SlotRange::ALL, &store.counts, || rng.next()), Vec::new());
            let mut next = Some(start.clone());
            while let Some(from) = next {
                let (start, now_ms, number_min, sparse) = (start.clone(), 0, 0, Arc::default());
                let search = Search { from, start, now_ms, unused_since_ms: u64::MAX, bytes_max: usize::MAX, keys_max, number_min, sparse };
                let found = find(&store, &search).expect("a map is always readable");
                passed.extend(found.old.into_iter().map(|old| old.meta_key));
                next = found.next;
            }
            firsts.insert(passed[0].clone());
            passed.sort();
            orders.insert(passed);
        }
        assert_eq!(orders.iter().map(Vec::len).collect::<Vec<_>>(), [30]);
        assert!(firsts.len() >= 18, "walks begin at only {} keys", firsts.len());
    }

    #[test]
    fn a_census_that_nobody_wants_gives_no_count() {
        let (mut store, (incarnation, shard, object, bytes, attached, detached, origin)) = (MapStore::default(), Default::default());
        let segment = Segment { incarnation, shard, object, bytes, attached, detached, origin };
        at(&mut store, 1, |view| call(&["SET", "key", "v"]).evaluate(view));
        at(&mut store, 1, |view| view.put_segment(7, &segment)).0.expect("it is one short effect");
        assert_eq!(Census::take(&store, || true).map(|census| census.unneeded()), Ok(vec![(7, segment)]));
        assert_eq!(Census::take(&store, || false).map(|census| census.unneeded()), Err(ReadError::Long));
    }

    #[test]
    fn a_value_that_is_read_is_not_old() {
        let (mut store, long) = (MapStore::default(), "v".repeat(5_000));
        let old = |store: &MapStore, since_hour: u64| {
            let (from, now_ms, number_min) = (Bytes::new(), 99 * HOUR_MS, 0);
            let search = Search {
                start: from.clone(),
                from,
                now_ms,
                unused_since_ms: since_hour * HOUR_MS,
                bytes_max: 1 << 20,
                keys_max: 9,
                number_min,
                sparse: Arc::default(),
            };
            find(store, &search).expect("a map is always readable").old.len()
        };
        at(&mut store, 1, |view| call(&["SET", "long", &long]).evaluate(view));
        at(&mut store, 1, |view| call(&["SET", "short", "v"]).evaluate(view));
        assert_eq!((old(&store, 1), old(&store, 2)), (0, 1), "the short one has nothing to move");
        let (_, used) = at(&mut store, 5, |view| call(&["MGET", "long", "short"]).evaluate(view));
        assert_eq!(used, [record::meta_key(b"long")]);
        at(&mut store, 5, |view| note_uses(view, &used)).0.expect("it is one short effect");
        assert_eq!((old(&store, 4), old(&store, 6)), (0, 1));
        let (_, used) = at(&mut store, 5, |view| call(&["GET", "long"]).evaluate(view));
        assert!(used.is_empty(), "it was noted lately");
    }
}
