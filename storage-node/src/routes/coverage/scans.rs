//! The scans that are under way on a node's cluster port.
//!
//! A scan may have to go back for a shard whose leader has changed, so a position does not describe it. The node keeps its state, and the client's
//! cursor is a [handle](Cursor::handle). A node that has forgotten a handle scans the whole table instead.

use super::{Leaders, Round, limits};
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_base::{SLOT_COUNT, SlotRange};
use strata_kv::command::scan::Cursor;

/// One node's part of a client's scan. It visits no slot twice, so it ends however often leaders change.
#[derive(Clone, Debug)]
pub struct Scan {
    /// Where the next page begins, as a cursor of the plain port.
    pub position: Cursor,
    table: Bytes,
    round: Round,
    /// Sorted by their first slots.
    done: Vec<SlotRange>,
    /// The number of the handle that led here. It is kept until this one is used, so that a client can repeat a call.
    previous: Option<u64>,
}

impl Scan {
    /// None if there is nothing to scan.
    pub fn begin(table: Bytes, leaders: &Leaders, round: Round) -> Option<Scan> {
        Scan { position: Cursor::default(), table, round, done: Vec::new(), previous: None }.seek(leaders)
    }

    /// Moves past a page that has returned the cursor `next`. None at the end.
    pub(super) fn advance(mut self, leaders: &Leaders, next: Cursor) -> Option<Scan> {
        let (first, end) = (self.position.slot, if next == Cursor::default() { SLOT_COUNT } else { next.slot });
        if let Some(passed) = end.checked_sub(1).and_then(|last| SlotRange::new(first, last)) {
            match self.done.iter_mut().find(|done| done.last() + 1 == first) {
                Some(done) => *done = done.until(end),
                None => self.done.insert(self.done.partition_point(|done| done.first() < first), passed),
            }
        }
        if next == Cursor::at_slot(next.slot) { self.seek(leaders) } else { Some(Scan { position: next, ..self }) }
    }

    /// Goes to the lowest slot that is still to be scanned.
    fn seek(self, leaders: &Leaders) -> Option<Scan> {
        let skip_done = |slot| self.done.iter().fold(slot, |slot, done| if done.contains(slot) { done.last() + 1 } else { slot });
        let slot = leaders.to_scan(self.round).find_map(|slots| Some(skip_done(slots.first())).filter(|slot| slots.contains(*slot)))?;
        Some(Scan { position: Cursor::at_slot(slot), ..self })
    }
}

/// The scans by the numbers of their handles. A handle holds the lower half of its number.
#[derive(Debug)]
pub struct Scans {
    kept: BTreeMap<u64, Scan>,
    last: u64,
}

impl Scans {
    /// Numbers begin at random, so that the handles of another process are unknown here.
    pub fn new(random: u32) -> Scans {
        Scans { kept: BTreeMap::new(), last: random.into() }
    }

    /// Keeps a scan until its next page, and returns its handle.
    pub(super) fn keep(&mut self, scan: Scan) -> Cursor {
        if self.kept.len() >= limits::CURSORS_MAX {
            self.kept.pop_first();
        }
        self.last += 1;
        self.kept.insert(self.last, scan);
        Cursor::handle(self.last as u32)
    }

    /// Moves a scan past a page, and returns the client's next cursor. A finished scan leaves no handle that would displace those of slow ones.
    pub fn advance(&mut self, scan: Scan, leaders: &Leaders, next: Cursor) -> Cursor {
        match (scan.previous, scan.advance(leaders, next)) {
            (_, Some(scan)) => return self.keep(scan),
            (Some(last), None) => drop(self.kept.remove(&last)),
            (None, None) => {}
        }
        Cursor::default()
    }

    /// None unless the cursor is a known handle for this table.
    pub fn resume(&mut self, table: &Bytes, cursor: Cursor) -> Option<Scan> {
        let number = self.last.checked_sub((self.last as u32).wrapping_sub(cursor.h).into())?;
        let mut scan = self.kept.get(&number).filter(|scan| cursor == Cursor::handle(cursor.h) && scan.table == table)?.clone();
        if let Some(previous) = scan.previous.replace(number) {
            self.kept.remove(&previous);
        }
        Some(scan)
    }
}
