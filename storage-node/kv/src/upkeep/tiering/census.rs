//! The census: how much of each segment the keys of a shard still need.
//!
//! It reads one whole snapshot. A count of some keys would take segments that the others need for garbage.

use super::segments_from;
use crate::{
    Family, Read, ReadError,
    format::{
        cold::Segment,
        record::{self, Head, Payload},
    },
    view::index,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{AddAssign, ControlFlow},
};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

/// The segments of a shard at one moment, and their use.
#[derive(Clone, Debug, Default)]
pub struct Census {
    /// All rows of segments, by number.
    pub segments: BTreeMap<u32, Segment>,
    /// The values in each segment that has any.
    pub live: BTreeMap<u32, Live>,
}

/// Values and slabs that lie in the bucket, and that keys need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Live {
    /// Their number.
    pub frames: u64,
    /// The keys whose value is a frame, or whose record lives in a slab.
    pub keys: u64,
    /// The rows that live in slabs.
    pub rows: u64,
    /// Their size, in bytes. A slab counts whole, whatever rows have left it.
    pub bytes: u64,
}

impl AddAssign for Live {
    fn add_assign(&mut self, other: Live) {
        self.frames += other.frames;
        self.keys += other.keys;
        self.rows += other.rows;
        self.bytes += other.bytes;
    }
}

impl Census {
    /// Counts a snapshot. It reads no key where no segment is attached, and ends with [`ReadError::Long`] once it is not wanted any more.
    pub fn take(snapshot: &dyn Read, is_wanted: impl Fn() -> bool) -> Result<Census, ReadError> {
        let mut census = Census { segments: segments_from(snapshot, 0)?, live: BTreeMap::new() };
        if census.attached().next().is_none() {
            return Ok(census);
        }
        let mut failed = None;
        snapshot.scan(Family::Meta, record::CLIENTS_BEGIN, record::CLIENTS_END, &mut |meta_key, value| {
            match Head::decode(meta_key, value).map(|head| head.payload) {
                _ if !is_wanted() => failed = Some(ReadError::Long),
                Ok(Some(Payload::Frozen(stub))) => {
                    *census.live.entry(stub.segment).or_default() += Live { frames: 1, keys: 1, rows: 0, bytes: stub.bytes.into() }
                }
                Ok(_) => {}
                Err(error) => failed = Some(error),
            }
            let ends_early = planted(Mistake::SegmentDetachedInUse) && !census.live.is_empty();
            if failed.is_some() || ends_early { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        failed.map_or(Ok(()), Err)?;
        if !planted(Mistake::CensusSkipsSlabs) {
            census.count_slabs(snapshot, is_wanted)?;
        }
        Ok(census)
    }

    fn count_slabs(&mut self, snapshot: &dyn Read, is_wanted: impl Fn() -> bool) -> Result<(), ReadError> {
        let mut is_whole = true;
        index::scan_all(snapshot, &mut |summary| {
            let rows = summary.live_rows() as u64;
            let keys = if summary.family == Family::Meta { rows } else { 0 };
            *self.live.entry(summary.stub.segment).or_default() += Live { frames: 1, keys, rows, bytes: summary.stub.bytes.into() };
            is_whole = is_wanted();
            if is_whole { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        if is_whole { Ok(()) } else { Err(ReadError::Long) }
    }

    /// The segments that the shard has not given up.
    pub fn attached(&self) -> impl Iterator<Item = (u32, &Segment)> {
        self.segments.iter().filter(|(_, segment)| segment.detached == Hlc::ZERO).map(|(number, segment)| (*number, segment))
    }

    /// The size of the values in a segment.
    pub fn live_bytes(&self, number: u32) -> u64 {
        self.live.get(&number).map_or(0, |live| live.bytes)
    }

    /// Attached segments that hold nothing any more.
    pub fn unneeded(&self) -> Vec<(u32, Segment)> {
        let unneeded = self.attached().filter(|(number, _)| !self.live.contains_key(number));
        unneeded.map(|(number, segment)| (number, segment.clone())).collect()
    }

    /// Segments of which less than half is needed, and the size of their values in bytes.
    pub fn sparse(&self) -> (BTreeSet<u32>, u64) {
        let is_sparse = |(number, segment): &(u32, &Segment)| (1..u64::from(segment.bytes) / 2).contains(&self.live_bytes(*number));
        let numbers: BTreeSet<u32> = self.attached().filter(is_sparse).map(|(number, _)| number).collect();
        let bytes = numbers.iter().map(|number| self.live_bytes(*number)).sum();
        (numbers, bytes)
    }
}
