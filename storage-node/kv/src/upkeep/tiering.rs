//! Tiering: values that nobody used for long lie in the bucket, once for all replicas, and come back when somebody writes to them.
//!
//! ```text
//! find ─► frames ─► a segment in the bucket ─► freeze: the record names the place, the payload leaves the disk
//!                                                 │ a command needs it: ReadError::Frozen(what)
//!                     thaw ◄── the frame ◄────────┘ evaluated again, with the frame beside the tablet
//! ```
//!
//! - A payload that lies apart from its record moves as one frame ([`Payload`]). The key stays, with its type, length and expire time.
//! - Where [rows move](Search::moves_rows), small records move into [slabs](crate::format::slab). So do idle payloads that are too large for a frame, and the old
//!   entries of streams: [`find`] chooses the rows, [`merge()`] makes the slabs, and [`move_out`] puts their summaries in place.
//! - The leader runs [`freeze`], [`move_out`], [`thaw`] and [`note_read`] as commands of its own, like [`crate::upkeep::expiry::remove_due`]. They change a key only if it is as it was
//!   when somebody looked, and leave its HLC alone: nobody who watches a key sees them.
//! - Segments are never changed. What a [`Census`] finds no value of is detached; of one that is mostly garbage the rest moves into a new one.
//! - A frame is named by exactly one record, that of the key which it was made for: RENAME and COPY bring a payload home.

mod census;
mod frames;
mod merge;
mod moves;
mod pieces;
mod pins;
mod salvage;
mod search;
mod wanted;

pub use census::{Census, Live};
pub use merge::{Run, merge};
pub use moves::move_out;
pub use pieces::Piece;
pub use pins::Pins;
pub use salvage::{IsSound, repair_index};
pub use search::{Found, Old, Position, Search, SlabLayout, find, random_start};
pub use wanted::{needed_by, wanted_by};

use crate::{
    Effect, Failure, Family, Read, ReadError, View,
    format::{
        cold::{Frame, MINUTE_MILLIS, Segment, Subject, Wanted, minute_of, split_origin},
        record::{self, Payload, Record, Stub},
    },
};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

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

/// Puts stubs in the place of payloads that lie in a segment, and of stubs that name an older one, but for keys that were written since; how many.
pub fn freeze(view: &mut View<'_>, number: u32, segment: &Segment, values: &[Uploaded]) -> Result<usize, Failure> {
    with_segment(view, number, segment, |view| {
        let mut frozen = 0;
        for Uploaded { meta_key, record, stub } in values {
            let is_unchanged = view.load_local(meta_key)?.as_ref() == Some(record) || planted(Mistake::FrozenOverWrite);
            if is_unchanged && !view.is_held(meta_key) {
                let body = record.body.clone().moved_to(Payload::Frozen(*stub));
                view.amend(meta_key, Record { body, ..record.clone() })?;
                frozen += 1;
            }
        }
        Ok(frozen)
    })
}

/// Lets `attach` write stubs of a segment, and returns how many it says. None where the shard has given the segment's number to another one,
/// since each stub names its segment by that, or needs it no more.
fn with_segment(
    view: &mut View<'_>,
    number: u32,
    segment: &Segment,
    attach: impl FnOnce(&mut View<'_>) -> Result<usize, Failure>,
) -> Result<usize, Failure> {
    let is_open = |known: &Segment| known.object == segment.object && known.detached == Hlc::ZERO;
    let known = view.segment(number)?;
    if !known.as_ref().is_none_or(is_open) && !planted(Mistake::SegmentNumberReused) {
        return Ok(0);
    }
    let count = attach(view)?;
    if count > 0 {
        // Backups need the time of the first stub, and `detach` needs a row that changes with every round.
        let attached = known.map_or(view.hlc(), |known| known.attached.next(0));
        view.put_segment(number, &Segment { attached, ..segment.clone() })?;
    }
    Ok(count)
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

/// Brings home what a command in the queue waits for, if the shard still needs the frame; whether it does.
///
/// A slab of elements comes whole: whoever changes a collection is likely to go on with their neighbours.
pub fn thaw(view: &mut View<'_>, wanted: &Wanted, frame: &Frame) -> Result<bool, Failure> {
    let meta_key = match &wanted.subject {
        Subject::Payload(meta_key) => meta_key,
        Subject::Slab(rows) => return moves::bring_home(view, (wanted.stub, rows), frame, wanted.has_elements()),
    };
    let Some(record) = frozen_record(view, meta_key, wanted.stub)? else { return Ok(false) };
    let id = view.write_payload(meta_key, frame)?;
    let (body, read_minute) = (record.body.clone().moved_to(Payload::Under(id)), Some(minute_of(view.now_ms())));
    view.amend(meta_key, Record { body, read_minute, ..record })?;
    Ok(true)
}

/// A client has read a frame from the bucket. Rows that it has looked up come home, or the whole slab if it has read a range.
///
/// Of a payload the first read is noted, and the next one since `since_ms`, in milliseconds since the Unix epoch, brings it home.
pub fn note_read(view: &mut View<'_>, wanted: &Wanted, frame: &Frame, since_ms: u64) -> Result<(), Failure> {
    let meta_key = match &wanted.subject {
        Subject::Payload(meta_key) => meta_key,
        Subject::Slab(rows) => return moves::bring_home(view, (wanted.stub, rows), frame, false).map(drop),
    };
    let Some(record) = frozen_record(view, meta_key, wanted.stub)? else { return Ok(()) };
    let is_used = record.read_minute.is_some_and(|minute| (u64::from(minute) + 1) * MINUTE_MILLIS > since_ms);
    if is_used {
        return thaw(view, wanted, frame).map(drop);
    }
    view.amend(meta_key, Record { read_minute: Some(minute_of(view.now_ms())), ..record })
}

/// Notes that values on the disk are read, so that they do not count as old.
pub fn note_uses(view: &mut View<'_>, meta_keys: &[Bytes]) -> Result<(), Failure> {
    let minute = Some(minute_of(view.now_ms()));
    for meta_key in meta_keys {
        let record = view.load_local(meta_key)?;
        let is_local = |record: &Record| !matches!(record.body.payload(), Some(Payload::Frozen(_)));
        let is_older = |record: &Record| record.read_minute.max(Some(minute_of(record.hlc.millis()))) < minute;
        if let Some(record) = record.filter(|record| is_local(record) && is_older(record) && !view.is_held(meta_key)) {
            view.amend(meta_key, Record { read_minute: minute, ..record })?;
        }
    }
    Ok(())
}

/// The record of a key, if its payload still lies there and no transaction holds it.
fn frozen_record(view: &mut View<'_>, meta_key: &Bytes, stub: Stub) -> Result<Option<Record>, Failure> {
    Ok(view.load_local(meta_key)?.filter(|record| record.body.payload() == Some(Payload::Frozen(stub)) && !view.is_held(meta_key)))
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
        format::record::Keyspace,
        testing::MapStore,
        view::random::Stream,
    };
    use std::collections::BTreeSet;
    use strata_base::SlotRange;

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
            let stored = Some(record::meta_key(keys_max.to_string().as_bytes()));
            let (start, mut passed) = (random_start(SlotRange::ALL, &store.counts, stored, || rng.next()), Vec::new());
            let mut next = Some(Position::at(start.clone()));
            while let Some(from) = next {
                let search = Search { from, start: start.clone(), keys_max, ..Search::default() };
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
            let search = Search { now_ms: 99 * HOUR_MS, unused_since_ms: since_hour * HOUR_MS, ..Search::default() };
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
