//! The end of a walk: segments that no restorable moment needs leave the bucket, and so do uploads that never got a row.

use super::{Host, LIST, Machine, REMOVE, Run, Stage, Then, Upkeep};
use crate::limits;
use std::collections::VecDeque;
use strata_base::{Hlc, ShardId};
use strata_engine::{
    objects::{Request, Response},
    tier::{
        Answered, Call,
        layout::{Name, ObjectId},
        retention::Horizon,
    },
};
use strata_kv::tiering::Segment;

impl Run {
    /// Segments that nobody can need any more, once it is archived that they were given up. The last one tells which numbers are taken, and stays.
    fn removable(&self, horizon: &Horizon, archived: Hlc) -> VecDeque<(u32, Segment)> {
        let known = self.segments.iter().flatten().rev().skip(1);
        let removable = known.filter(|(_, segment)| !horizon.needs(segment.attached, segment.detached) && segment.detached <= archived);
        removable.map(|(number, segment)| (*number, segment.clone())).collect()
    }

    /// The highest number whose row was written before the floor. Rows are written in the order of their numbers, so an object up to this one has
    /// its row, or will never get one.
    fn settled(&self, floor_ms: u64) -> Option<u32> {
        self.segments.iter().flatten().rfind(|(_, segment)| segment.attached.millis() < floor_ms).map(|(number, _)| *number)
    }

    /// An object that will never get a row, as the row that it would have had.
    fn abandoned(&self, name: Name, settled: u32) -> Option<(u32, Segment)> {
        let Name::Segment(incarnation, shard, number, ObjectId(object)) = name else { return None };
        let number = u32::try_from(number).ok().filter(|number| *number <= settled)?;
        let has_row = self.segments.as_ref()?.get(&number).is_some_and(|row| row.object == object);
        let (bytes, attached, detached, origin) = Default::default();
        (!has_row).then_some((number, Segment { incarnation: incarnation.0, shard: shard.0, object, bytes, attached, detached, origin }))
    }
}

impl<T> Host<T> {
    pub(super) fn remove_segments(&mut self) {
        let horizon = self.horizon();
        let Some(run) = self.tier.as_mut().and_then(|tier| tier.freezing.run.as_mut()) else { return };
        if run.settled(horizon.floor_ms).is_none() {
            return self.end_walk();
        }
        let archived = self.replicas.get(&run.shard).map_or(Hlc::ZERO, |replica| replica.archived.hlc);
        run.stage = Stage::Listing { left: run.removable(&horizon, archived) };
        self.list_segments(None);
    }

    fn list_segments(&mut self, after: Option<String>) {
        let Some(tier) = &self.tier else { return };
        let (Some(open), Some(run)) = (&tier.open, &tier.freezing.run) else { return };
        let request = Request::List { prefix: tier.settings.layout.segment_prefix(open.first.incarnation, run.shard), after };
        self.call(Machine::Freeze(run.attempt), Call { id: LIST, place: tier.settings.place.clone(), request });
    }

    /// What a list that fails would have shown is found by the next walk.
    pub(super) fn on_listed(&mut self, answered: Answered) {
        let floor_ms = self.horizon().floor_ms;
        let Some(tier) = &mut self.tier else { return };
        let Some(run) = &mut tier.freezing.run else { return };
        let Stage::Listing { left } = &mut run.stage else { return };
        let mut left = std::mem::take(left);
        if let (Ok(Response::Page { objects, more }), Some(settled)) = (answered, run.settled(floor_ms)) {
            left.extend(objects.iter().filter_map(|object| run.abandoned(tier.settings.layout.parse(&object.key).ok()?, settled)));
            if let Some(last) = objects.last().filter(|_| more) {
                run.stage = Stage::Listing { left };
                return self.list_segments(Some(last.key.clone()));
            }
        }
        run.stage = Stage::Removing { left, removed: Vec::new() };
        self.remove_next();
    }

    /// Removes the next segment from the bucket, if this incarnation wrote it there, or has the shard forget all that are gone.
    fn remove_next(&mut self) {
        let Some(tier) = &mut self.tier else { return };
        let (Some(open), Some(run)) = (&tier.open, &mut tier.freezing.run) else { return };
        let Stage::Removing { left, removed } = &mut run.stage else { return };
        while let Some((number, segment)) = left.front() {
            let incarnation = open.first.incarnation;
            if segment.incarnation == incarnation.0 && segment.origin.is_empty() {
                let name = Name::Segment(incarnation, ShardId(segment.shard), (*number).into(), ObjectId(segment.object));
                let request = Request::Delete { key: tier.settings.layout.key(name) };
                let call = Call { id: REMOVE, place: tier.settings.place.clone(), request };
                let machine = Machine::Freeze(run.attempt);
                return self.call(machine, call);
            }
            removed.extend(left.pop_front());
        }
        let steps = removed.chunks(limits::DETACHED_AT_ONCE).map(|some| Upkeep::Forget(some.into())).collect();
        run.stage = Stage::Agreeing { left: steps, then: Then::End };
        self.agree_on_steps();
    }

    pub(super) fn on_removed(&mut self, answered: Answered) {
        let Some(tier) = &mut self.tier else { return };
        let Some(run) = &mut tier.freezing.run else { return };
        let Stage::Removing { left, removed } = &mut run.stage else { return };
        match answered {
            Err(error) if !error.is_not_found() => {
                // What is garbage today is so at the next walk.
                run.problem = Some(format!("cannot remove old segments: {}: {}", error.class.name(), error.message));
                left.clear();
            }
            _ => removed.extend(left.pop_front()),
        }
        self.remove_next();
    }
}
