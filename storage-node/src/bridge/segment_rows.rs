//! The segment rows of a tablet as the bucket holds them, in checkpoints and in the log: by these `verify-bucket` knows which segments must exist.
//!
//! ```text
//! a frame of a checkpoint's file SEGMENTS    number(4), then the row as the tablet has it
//! ```

use crate::agreement::LogEntry;
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_archive::{
    format::{
        layout::{Name, ObjectId},
        segment::SegmentWriter,
    },
    verify::{RowDecoder, SegmentRow},
};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_engine::{
    EngineError,
    tablet::{Tablet, TabletFamily},
};
use strata_kv::{
    Effect, Family,
    format::{cold::Segment, record},
};

/// Reads them.
pub const DECODER: RowDecoder = RowDecoder { hlc_of, of_entry, of_frame };

/// The file for a checkpoint of a tablet; none where it has no segments. Waits for the disk.
pub fn file_of(tablet: &dyn Tablet) -> Result<Option<Bytes>, EngineError> {
    let mut writer: Option<SegmentWriter> = None;
    tablet.scan(TabletFamily::Meta, &record::segment_key(0), record::SEGMENTS_END, &mut |key, value| {
        if let Some(number) = record::split_segment_key(key) {
            writer.get_or_insert_default().add(&[&number.to_be_bytes(), value].concat());
        }
        ControlFlow::Continue(())
    })?;
    Ok(writer.map(SegmentWriter::finish))
}

/// The number and the row of the segment that an effect attaches or detaches.
fn written_by(effect: &Effect) -> Option<(u32, &Bytes)> {
    let Effect::Put { family: Family::Meta, key, value } = effect else { return None };
    Some((record::split_segment_key(key)?, value))
}

fn hlc_of(payload: &Bytes) -> Option<Hlc> {
    let Ok(LogEntry::Commands(commands)) = LogEntry::decode(payload.clone()) else { return None };
    Some(commands.hlc)
}

fn of_entry(payload: &Bytes) -> Vec<SegmentRow> {
    let Ok(LogEntry::Commands(commands)) = LogEntry::decode(payload.clone()) else { return Vec::new() };
    commands.effects.iter().filter_map(written_by).filter_map(|(number, value)| row(number, value)).collect()
}

fn of_frame(frame: &[u8]) -> Option<SegmentRow> {
    let (number, value) = frame.split_first_chunk()?;
    row(u32::from_be_bytes(*number), value)
}

/// The row in a frame of a checkpoint's file, and when its segment was attached.
pub(crate) fn dated_row(frame: &[u8]) -> Option<(SegmentRow, Hlc)> {
    let (number, value) = frame.split_first_chunk()?;
    Some((row(u32::from_be_bytes(*number), value)?, Segment::decode(value)?.attached))
}

/// None for a segment below another path.
fn row(number: u32, value: &[u8]) -> Option<SegmentRow> {
    let segment = Segment::decode(value).filter(|segment| segment.origin.is_empty())?;
    let name = Name::Segment(IncarnationId(segment.incarnation), ShardId(segment.shard), number.into(), ObjectId(segment.object));
    Some(SegmentRow { name, size: segment.bytes.into(), detached: segment.detached })
}
