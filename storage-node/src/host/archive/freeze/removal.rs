//! The end of a census: segments that no restorable moment needs leave the bucket, and so do uploads that never got a row.

use super::{
    job::Context,
    unreadable::{pin_of, pinned_by},
    upload::describe,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_archive::{
    Answered,
    format::layout::{Layout, Name, ObjectId},
    store::{Request, Response},
};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};
use strata_kv::format::cold::Segment;

/// The rows that the census has read.
type Rows = BTreeMap<u32, Segment>;

pub(super) struct Removal {
    /// The highest number whose row was written before the floor. Rows are written in the order of their numbers, so an object up to this one has
    /// its row, or will never get one.
    settled: u32,
    /// Whether the shard's objects are still being listed, to find those without a row.
    is_listing: bool,
    /// The last key that was listed.
    after: Option<String>,
    left: VecDeque<(u32, Segment)>,
    /// The number of the last row, if only the row must stay. Its object is then treated like one without a row.
    spent_last: Option<u32>,
    /// The numbers of the segments that other shards have pinned. Nothing with such a number is deleted.
    pinned: BTreeSet<u32>,
    /// The segments whose rows can be forgotten.
    pub(super) removed: Vec<(u32, Segment)>,
    pub(super) is_asked: bool,
}

impl Removal {
    /// None where no segment is old enough to be removed.
    pub(super) fn new(rows: &Rows, context: &Context<'_>) -> Option<Removal> {
        let Context { horizon, archived, .. } = context;
        let (settled, _) = rows.iter().rfind(|(_, segment)| segment.attached.millis() < horizon.floor_ms)?;
        // The last row tells which numbers are taken, and stays. The others go once it is archived that they were given up.
        let is_removable = |segment: &Segment| !horizon.needs(segment.attached, segment.detached) && segment.detached <= *archived;
        let removable = rows.iter().rev().skip(1).filter(|(_, segment)| is_removable(segment));
        let left = removable.map(|(number, segment)| (*number, segment.clone())).collect();
        let spent_last = rows.last_key_value().filter(|(_, segment)| is_removable(segment)).map(|(number, _)| *number);
        Some(Removal {
            settled: *settled,
            is_listing: true,
            after: None,
            left,
            spent_last,
            pinned: BTreeSet::new(),
            removed: Vec::new(),
            is_asked: false,
        })
    }

    /// The next request; none when all is done. Only segments and pins that this shard wrote under its own path are deleted.
    pub(super) fn next_request(&mut self, context: &Context<'_>) -> Option<Request> {
        let Context { layout, incarnation, shard, .. } = *context;
        self.is_asked = true;
        if self.is_listing {
            return Some(Request::List { prefix: layout.segment_prefix(incarnation, shard), after: self.after.take() });
        }
        while let Some((number, segment)) = self.left.front() {
            let is_own = segment.shard == shard.0 || planted(Mistake::SharedSegmentDeleted);
            if (is_own || context.has_pins) && segment.incarnation == incarnation.0 && segment.origin.is_empty() {
                let name = Name::Segment(incarnation, ShardId(segment.shard), (*number).into(), ObjectId(segment.object));
                let name = if is_own { name } else { pin_of(*number, segment, shard) };
                return Some(Request::Delete { key: layout.key(name) });
            }
            self.removed.extend(self.left.pop_front());
        }
        None
    }

    /// After a failure the rest is left to the next census: what is garbage today is garbage then.
    pub(super) fn on_answered(&mut self, answered: Answered, rows: &Rows, layout: &Layout) -> Result<(), String> {
        self.is_asked = false;
        match answered {
            Ok(Response::Page { objects, more }) if self.is_listing => {
                let names = objects.iter().filter_map(|object| layout.parse(&object.key).ok());
                self.pinned.extend(names.clone().filter_map(|name| pinned_by(name, rows)));
                self.left.extend(names.filter_map(|name| abandoned(name, rows, self.settled, self.spent_last)));
                self.left.retain(|(number, _)| !self.pinned.contains(number) || planted(Mistake::PinIgnored));
                self.after = objects.last().filter(|_| more).map(|last| last.key.clone());
                self.is_listing = self.after.is_some();
            }
            // Without the whole listing, any segment may have a pin.
            Ok(_) if self.is_listing => (self.is_listing, self.left) = (false, VecDeque::new()),
            Err(error) if self.is_listing || !error.is_not_found() => {
                (self.is_listing, self.left) = (false, VecDeque::new());
                return Err(format!("cannot remove old segments: {}", describe(&error)));
            }
            _ => self.removed.extend(self.left.pop_front()),
        }
        Ok(())
    }
}

/// An object that will never get a row, as the row that it would have had.
fn abandoned(name: Name, rows: &Rows, settled: u32, spent_last: Option<u32>) -> Option<(u32, Segment)> {
    let Name::Segment(incarnation, shard, number, ObjectId(object)) = name else {
        return None;
    };
    let number = u32::try_from(number).ok().filter(|number| *number <= settled)?;
    let has_row = spent_last != Some(number) && rows.get(&number).is_some_and(|row| row.object == object);
    let (bytes, attached, detached, origin) = Default::default();
    (!has_row).then_some((number, Segment { incarnation: incarnation.0, shard: shard.0, object, bytes, attached, detached, origin }))
}
