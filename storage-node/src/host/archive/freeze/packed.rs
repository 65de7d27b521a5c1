//! A batch: the values that go into one segment. Short looks fill it on a thread of their own, so that the event loop copies none of them.

use super::unreadable::Unreadable;
use crate::{bridge::ViewReader, limits};
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_archive::{
    format::segment::{FramePlace, SegmentWriter},
    limits::PART_BYTES,
};
use strata_engine::tablet::TabletRead;
use strata_kv::{
    format::{
        cold::Segment,
        record::{Record, Stub},
    },
    upkeep::tiering::{self, Search, Uploaded},
};

/// The sizes of a walk's pieces of work.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    pub(super) segment_bytes: usize,
    pub(super) look_keys: usize,
    pub(super) step_values: usize,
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
            read_bytes: scaled(limits::GATHER_READ_BYTES_MAX).min(half) as u32,
            gap_bytes: scaled(limits::GATHER_GAP_BYTES_MAX) as u32,
            gather_bytes: limits::GATHER_BYTES_MAX.min(half as u64),
            turns: (half / limits::SEGMENT_BYTES).clamp(1, limits::FREEZE_TURNS_MAX),
        }
    }
}

/// Where to look for old values, and the batch to add them to.
pub struct Look {
    pub(super) search: Search,
    pub(super) batch: Packed,
}

/// Old values of a shard, as a segment that is not finished.
#[derive(Default)]
pub struct Packed {
    pub(super) writer: SegmentWriter,
    /// The values in `writer`. Their stubs get the segment's number when it is finished.
    pub(super) values: Vec<Uploaded>,
    /// Values that still have to be read from their old segments.
    pub(super) sparse: Vec<Uploaded>,
    /// The size of both kinds of values.
    pub(super) bytes: usize,
    /// The first key that was not passed; none at the end of the walk.
    pub(super) next: Option<Bytes>,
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
    /// An empty batch that begins at a meta key.
    pub(super) fn at(position: Bytes) -> Packed {
        Packed { next: Some(position), ..Packed::default() }
    }

    pub(super) fn add(&mut self, meta_key: Bytes, record: Record, frame: &[u8]) {
        let FramePlace { offset, bytes, crc32 } = self.writer.add(frame);
        self.values.push(Uploaded { meta_key, record, stub: Stub { segment: 0, offset, bytes, crc32 } });
    }
}

/// Looks for old values in a moment of a tablet, and adds them to the batch.
pub fn pack(moment: &dyn TabletRead, look: Look) -> Result<Packed, String> {
    let Look { search, mut batch } = look;
    let found = tiering::find(&ViewReader(Box::new(moment)), &search).map_err(|error| error.to_string())?;
    for tiering::Old { meta_key, record, frame } in found.old {
        batch.bytes += frame.len();
        batch.add(meta_key, record, &frame);
    }
    batch.bytes += found.sparse.iter().map(|value| value.stub.bytes as usize).sum::<usize>();
    batch.sparse.extend(found.sparse);
    let cost_bytes = found.bytes as u64 + (found.keys + found.segments.len()) as u64 * limits::FREEZE_KEY_COST_BYTES;
    Ok(Packed { next: found.next, last_look: Looked { segments: found.segments, number: found.number, cost_bytes }, ..batch })
}
