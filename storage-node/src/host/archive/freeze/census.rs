//! What a walk has counted of each segment. At the end of the shard this tells which segments are unused or sparse.

use super::unreadable::Unreadable;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_kv::{
    format::cold::Segment,
    upkeep::tiering::{Live, Uploaded},
};
use strata_node_api::Frozen;

#[derive(Default)]
pub(super) struct Census {
    /// The segments that the shard had when the walk began.
    pub(super) segments: BTreeMap<u32, Segment>,
    /// The values that the walk passed in each segment, or put there.
    live: BTreeMap<u32, Live>,
    /// The values that it moved out of sparse segments, and therefore counted twice.
    moved: Live,
    pub(super) unreadable: Unreadable,
}

impl Census {
    pub(super) fn add_passed(&mut self, passed: BTreeMap<u32, Live>) {
        passed.into_iter().for_each(|(number, live)| *self.live.entry(number).or_default() += live);
    }

    /// Counts a step that put `keys` of these values into a segment. The others were written meanwhile.
    pub(super) fn add_frozen(&mut self, number: u32, values: &[Uploaded], keys: usize) {
        let bytes = values.iter().map(|value| u64::from(value.stub.bytes)).sum();
        *self.live.entry(number).or_default() += Live { keys: keys as u64, bytes };
        values.iter().filter(|value| value.was_frozen()).for_each(|value| self.moved += Live { keys: 1, bytes: value.stub.bytes.into() });
    }

    fn attached(&self) -> impl Iterator<Item = (u32, &Segment)> {
        self.segments.iter().filter(|(_, segment)| segment.detached == Hlc::ZERO).map(|(number, segment)| (*number, segment))
    }

    pub(super) fn has_attached(&self) -> bool {
        self.attached().next().is_some()
    }

    fn live_bytes(&self, number: u32) -> u64 {
        self.live.get(&number).map_or(0, |live| live.bytes)
    }

    /// Segments that hold nothing any more.
    pub(super) fn unneeded(&self) -> Vec<(u32, Segment)> {
        let unneeded = self.attached().filter(|(number, _)| !self.live.contains_key(number));
        unneeded.map(|(number, segment)| (number, segment.clone())).collect()
    }

    /// Segments of which less than half is needed, and the size of their values in bytes.
    pub(super) fn sparse(&self) -> (BTreeSet<u32>, u64) {
        let is_sparse = |(number, segment): &(u32, &Segment)| (1..u64::from(segment.bytes) / 2).contains(&self.live_bytes(*number));
        let numbers: BTreeSet<u32> = self.attached().filter(is_sparse).map(|(number, _)| number).collect();
        let bytes = numbers.iter().map(|number| self.live_bytes(*number)).sum();
        (numbers, bytes)
    }

    /// Segments that lie in the archive that this cluster was restored from.
    pub(super) fn elsewhere(&self) -> impl Iterator<Item = u32> {
        self.attached().filter(|(_, segment)| !segment.origin.is_empty()).map(|(number, _)| number)
    }

    /// Segments that somebody else may delete: those that lie elsewhere, and those of the shard that this one was split from.
    pub(super) fn borrowed(&self, incarnation: IncarnationId, shard: ShardId) -> impl Iterator<Item = u32> {
        let of_parent = self.attached().filter(move |(_, segment)| segment.incarnation == incarnation.0 && segment.shard != shard.0);
        of_parent.map(|(number, _)| number).chain(self.elsewhere())
    }

    /// The borrowed segments that still hold values, provided that the walk could read none of these values.
    pub(super) fn stalled(&self, incarnation: IncarnationId, shard: ShardId) -> Vec<u32> {
        let used: Vec<u32> = self.borrowed(incarnation, shard).filter(|number| self.live.contains_key(number)).collect();
        if used.iter().all(|number| self.unreadable.keys.get(number) == Some(&self.live[number].keys)) { used } else { Vec::new() }
    }

    pub(super) fn frozen(&self, age_ms: u64) -> Frozen {
        let mut all = Live::default();
        self.live.values().for_each(|live| all += *live);
        let dead = |(number, segment): (u32, &Segment)| u64::from(segment.bytes).saturating_sub(self.live_bytes(number));
        Frozen {
            keys: all.keys.saturating_sub(self.moved.keys),
            bytes: all.bytes.saturating_sub(self.moved.bytes),
            dead_bytes: self.attached().map(dead).sum::<u64>() + self.moved.bytes,
            elsewhere_bytes: self.elsewhere().map(|number| self.live_bytes(number)).sum(),
            age_millis: age_ms,
        }
    }
}
