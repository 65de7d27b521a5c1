//! A batch: the values and slabs that go into one segment. Short looks fill it on a thread of their own, so that the event loop copies none of them.

use super::unreadable::Unreadable;
use crate::{bridge::ViewReader, limits};
use bytes::Bytes;
use std::{collections::BTreeMap, mem::take};
use strata_archive::{
    format::segment::{FramePlace, SegmentWriter},
    limits::PART_BYTES,
};
use strata_engine::tablet::TabletRead;
use strata_kv::{
    format::{
        cold::Segment,
        record::{Record, Stub},
        slab,
    },
    upkeep::tiering::{self, Piece, Position, Run, Search, SlabLayout, Uploaded},
};

/// The sizes of a walk's pieces of work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    pub(super) segment_bytes: usize,
    pub(super) look_keys: usize,
    pub(super) step_values: usize,
    pub(super) step_rows: usize,
    pub(super) read_bytes: u32,
    pub(super) gap_bytes: u32,
    /// Maximum size of the reads of all walks together.
    pub(super) gather_bytes: u64,
    /// Maximum number of walks that run at once.
    pub(super) turns: usize,
}

impl Sizes {
    /// The limits, scaled down as far as the parts of uploads are: in a simulation a few values then take many looks, turns and steps.
    ///
    /// Segments get half of the memory. The other half is for the looks and reads that fill them.
    pub(super) fn of(part_bytes: u64, memory_bytes: u64) -> Sizes {
        let half = (memory_bytes / 2) as usize;
        let scaled = |limit: usize| (limit / (PART_BYTES / part_bytes.max(1)).max(1) as usize).max(2);
        Sizes {
            segment_bytes: scaled(limits::SEGMENT_BYTES).min(half),
            look_keys: scaled(limits::FREEZE_KEYS_AT_ONCE),
            step_values: scaled(limits::FREEZE_STEP_VALUES_MAX),
            step_rows: scaled(limits::MOVE_STEP_ROWS_MAX),
            read_bytes: scaled(limits::GATHER_READ_BYTES_MAX).min(half) as u32,
            gap_bytes: scaled(limits::GATHER_GAP_BYTES_MAX) as u32,
            gather_bytes: limits::GATHER_BYTES_MAX.min(half as u64),
            turns: (half / limits::SEGMENT_BYTES).clamp(1, limits::FREEZE_TURNS_MAX),
        }
    }
}

/// Work on a batch that is too long for the event loop.
pub struct Look {
    pub(super) work: Work,
    pub(super) batch: Packed,
}

pub(super) enum Work {
    /// Add the old values and rows of a part of the shard.
    Find(Search),
    /// Make the slabs of its pieces.
    Merge(SlabLayout),
}

/// Old values of a shard, as a segment that is not finished.
#[derive(Default)]
pub struct Packed {
    pub(super) writer: SegmentWriter,
    /// The values in `writer`. Their stubs get the segment's number when it is finished.
    pub(super) values: Vec<Uploaded>,
    /// Values that still have to be read from their old segments.
    pub(super) sparse: Vec<Uploaded>,
    /// Rows that wait for their new slabs, and the old slabs among them that were read.
    pub(super) pieces: Vec<Piece>,
    pub(super) old_slabs: BTreeMap<Stub, Bytes>,
    /// The slabs in `writer`.
    pub(super) runs: Vec<Run>,
    /// The memory of all these.
    pub(super) bytes: usize,
    /// Where the walk goes on; none at its end.
    pub(super) next: Option<Position>,
    pub(super) unreadable: Unreadable,
    pub(super) last_look: Looked,
}

/// What one look saw beside values.
#[derive(Default)]
pub(super) struct Looked {
    /// The shard's segments from [`Search::number_min`] on.
    pub(super) segments: BTreeMap<u32, Segment>,
    /// The first number that no segment has.
    pub(super) number: u32,
    /// Its work, in bytes of the pacer's budget.
    pub(super) cost_bytes: u64,
}

impl Packed {
    /// An empty batch that begins at a position.
    pub(super) fn at(position: Position) -> Packed {
        Packed { next: Some(position), ..Packed::default() }
    }

    pub(super) fn add(&mut self, meta_key: Bytes, record: Record, frame: &[u8]) {
        let stub = store(&mut self.writer, frame);
        self.values.push(Uploaded { meta_key, record, stub });
    }

    fn merge(mut self, layout: SlabLayout) -> Packed {
        let (pieces, old) = (take(&mut self.pieces), take(&mut self.old_slabs));
        self.runs = tiering::merge(pieces, layout, |stub| slab::decode(old.get(&stub)?), |slab| store(&mut self.writer, slab));
        self
    }
}

fn store(writer: &mut SegmentWriter, frame: &[u8]) -> Stub {
    let FramePlace { offset, bytes, crc32 } = writer.add(frame);
    Stub { segment: 0, offset, bytes, crc32 }
}

/// Looks for old values in a moment of a tablet and adds them to the batch, or makes its slabs.
pub fn pack(moment: &dyn TabletRead, look: Look) -> Result<Packed, String> {
    let (search, mut batch) = match look {
        Look { work: Work::Find(search), batch } => (search, batch),
        Look { work: Work::Merge(layout), batch } => return Ok(batch.merge(layout)),
    };
    let found = tiering::find(&ViewReader(Box::new(moment)), &search).map_err(|error| error.to_string())?;
    for tiering::Old { meta_key, record, frame } in found.old {
        batch.bytes += frame.len();
        batch.add(meta_key, record, &frame);
    }
    batch.bytes += found.sparse.iter().map(|value| value.stub.bytes as usize).sum::<usize>();
    batch.sparse.extend(found.sparse);
    let memory_bytes: usize = found.pieces.iter().map(Piece::memory_bytes).sum();
    let moved_bytes = found.bytes - memory_bytes + found.pieces.iter().map(Piece::bytes).sum::<usize>();
    batch.bytes += memory_bytes;
    batch.pieces.extend(found.pieces);
    let cost_bytes = moved_bytes as u64 + (found.keys + found.segments.len()) as u64 * limits::FREEZE_KEY_COST_BYTES;
    Ok(Packed { next: found.next, last_look: Looked { segments: found.segments, number: found.number, cost_bytes }, ..batch })
}
