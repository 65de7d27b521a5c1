//! Which segments a bucket must hold. Only tablets name them, in rows: each checkpoint has a copy of these rows, and the log has their changes.
//!
//! A row is written when its segment is attached, and again when it is detached, which is final. So rows may be taken in any order.

use crate::{format::layout::Name, read::survey::IncarnationSurvey};
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_base::{Hlc, ShardId};

/// The file of a checkpoint with the segment rows of its tablet, if it has any: in the format of a segment, with a frame for each row.
pub const SEGMENTS_FILE: &str = "SEGMENTS";

/// What a shard says of a segment below its cluster's path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentRow {
    /// The object.
    pub name: Name,
    /// Its size in bytes.
    pub size: u64,
    /// When the shard needed it no more; zero while it does.
    pub detached: Hlc,
}

/// Reads segment rows and times: the archive knows neither records nor entries.
#[derive(Clone, Copy, Debug)]
pub struct RowDecoder {
    /// The time that the payload of a log entry states, if it holds commands.
    pub hlc_of: fn(&Bytes) -> Option<Hlc>,
    /// The rows that the payload of a log entry writes.
    pub of_entry: fn(&Bytes) -> Vec<SegmentRow>,
    /// The row in a frame of [`SEGMENTS_FILE`].
    pub of_frame: fn(&[u8]) -> Option<SegmentRow>,
}

/// The last state of each row of each shard: the child of a restore or a split may need what its parent detached.
/// Each backup has rows of its own, under its moment.
#[derive(Debug, Default)]
pub(super) struct Rows(BTreeMap<(Option<u64>, ShardId, Name), SegmentRow>);

impl Rows {
    pub(super) fn add(&mut self, backup_ms: Option<u64>, shard: ShardId, rows: impl Iterator<Item = SegmentRow>) {
        for row in rows {
            let known = self.0.entry((backup_ms, shard, row.name)).or_insert(row);
            known.detached = known.detached.max(row.detached);
        }
    }

    /// Those that a backup or some moment from the floor on needs.
    pub(super) fn needed(&self, floor_ms: u64) -> Vec<SegmentRow> {
        self.0.values().filter(|row| row.detached == Hlc::ZERO || row.detached.millis() >= floor_ms).copied().collect()
    }

    /// The segments that hold the cold values of each backup, with its moment.
    pub(super) fn of_backups(&self) -> impl Iterator<Item = (u64, Name)> {
        let attached = self.0.iter().filter(|(_, row)| row.detached == Hlc::ZERO);
        attached.filter_map(|(&(backup_ms, _, name), _)| Some((backup_ms?, name)))
    }
}

/// The index behind which all of a shard's log is kept. An earlier entry may attach a segment that an entry detached which is gone.
/// `oldest` is the index of the oldest checkpoint that is kept.
pub(super) fn kept_after(found: &IncarnationSurvey, shard: ShardId, oldest: Option<u64>) -> u64 {
    // No restore reads a child that was given up. Retention deletes its segments, while the last log objects of a life keep its entries.
    if found.is_expired()
        || found.newest().is_some_and(|newest| newest.shard(shard).is_none() || newest.has_ended(shard, newest.floor_ms()))
    {
        return u64::MAX;
    }
    let is_trimmed = found.newest().and_then(|newest| newest.retention.as_ref()).is_some_and(|kept| kept.checkpoints.contains_key(&shard));
    if is_trimmed { oldest.unwrap_or(u64::MAX) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        format::layout::ObjectId,
        store::PerMille,
        testing::{World, at},
    };
    use strata_base::IncarnationId;

    #[test]
    fn the_log_of_a_shard_that_no_document_names_needs_no_segment() {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[(1, None, Vec::new())]);
        let survey = world.survey(PerMille::default(), 0);
        assert_eq!([1, 2].map(|shard| kept_after(&survey.incarnations[&at(1)], ShardId(shard), None)), [0, u64::MAX]);
    }

    #[test]
    fn a_segment_is_needed_until_both_halves_of_a_split_have_detached_it() {
        let (parent, child) = (ShardId(1), ShardId(2));
        let attached = SegmentRow { name: Name::Segment(IncarnationId(1), parent, 1, ObjectId(1)), size: 1, detached: Hlc::ZERO };
        let detached = SegmentRow { detached: Hlc::from_millis(1_000), ..attached };
        for (of_child, needed) in [(attached, vec![attached]), (detached, Vec::new())] {
            let mut rows = Rows::default();
            rows.add(None, parent, [attached, detached].into_iter());
            rows.add(None, child, [attached, of_child].into_iter());
            assert_eq!(rows.needed(2_000), needed);
        }
    }
}
