//! Decides which rows get new slabs. Moving out is also the compaction of the slabs that exist.
//!
//! ```text
//! local rows that wait      w    w w  w                 w w w w w w w w w
//! slabs                  [ a a a a a a a ] [ b b b b b ]
//! pieces                 └─ a and 4 rows ─┘   b stays    └ rows alone ────┘
//! ```
//!
//! A *piece* is a range of one zone with at most one old slab. The slab is rewritten once the rows that wait in its range, and those that have
//! left it, are a tenth of its rows. Many rows beside a slab get slabs of their own, so appended history is written once.
//!
//! A slab among very many waiting rows is *cut*: each piece takes the part of it within its range, and leaves the rest to the next one.

use super::search::{Found, Search};
use crate::{
    Family, Read, ReadError,
    format::slab::{self, Row, Summary},
    view::index,
};
use bytes::Bytes;
use std::{collections::VecDeque, mem::take, ops::ControlFlow};

/// A piece ends once its waiting rows would fill so many slabs. That bounds the entry which moves them.
pub(super) const PIECE_SLABS: usize = 4;

/// A slab is rewritten when one row in so many waits or has left. Each moved byte then costs that many uploaded ones, and one more.
const REWRITE_ONE_IN: usize = 10;

/// Likewise while the volume is nearly full.
const URGENT_REWRITE_ONE_IN: usize = 30;

/// The memory of a waiting row beside its key and value.
const ROW_OVERHEAD_BYTES: usize = size_of::<Row>() + 32;

/// The memory of a row of an old slab, until its step is proposed.
const OLD_ROW_BYTES: usize = 16;

/// Where a walk goes on among the rows of one family.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) from: Bytes,
    /// Whether the last piece has taken the rows of a slab up to here.
    pub(super) is_cut: bool,
}

impl Cursor {
    pub(super) fn at(from: Bytes) -> Cursor {
        Cursor { from, is_cut: false }
    }
}

/// A range whose rows get new slabs.
#[derive(Clone, Debug)]
pub struct Piece {
    /// The meta key of the payload; none for records.
    pub(super) owner: Option<Bytes>,
    pub(super) from: Bytes,
    pub(super) to: Bytes,
    /// Local rows, in order.
    pub(super) waiting: Vec<Row>,
    /// The slab whose live rows within the range are written anew.
    pub old: Option<Summary>,
}

impl Piece {
    pub(super) fn family(&self) -> Family {
        family_of(&self.owner)
    }

    pub(super) fn zone(&self) -> &[u8] {
        let key = self.old.as_ref().map(|old| &old.last).or(self.waiting.first().map(|(key, _)| key));
        slab::zone(self.family(), key.expect("a piece has a slab or a row"))
    }

    /// The meta key of the payload that it is a part of, or of a record within it.
    pub fn meta_key(&self) -> &Bytes {
        self.owner.as_ref().or(self.old.as_ref().map(|old| &old.last)).unwrap_or(&self.from)
    }

    /// The size of its local rows and of its old slab.
    pub fn bytes(&self) -> usize {
        bytes_of(&self.waiting) + self.old.as_ref().map_or(0, |old| old.stub.bytes as usize)
    }

    /// About the memory that it takes until it has moved.
    pub fn memory_bytes(&self) -> usize {
        self.bytes() + self.waiting.len() * ROW_OVERHEAD_BYTES + self.old.as_ref().map_or(0, Summary::rows) * OLD_ROW_BYTES
    }
}

pub(super) fn family_of(owner: &Option<Bytes>) -> Family {
    if owner.is_some() { Family::Data } else { Family::Meta }
}

pub(super) fn bytes_of(rows: &[Row]) -> usize {
    rows.iter().map(|(key, value)| slab::row_bytes(key, value)).sum()
}

/// Cuts one range into pieces, as its waiting rows come in order.
pub(super) struct Pieces<'a> {
    search: &'a Search,
    owner: Option<Bytes>,
    /// Where the open piece begins.
    cursor: Cursor,
    /// Where this look ends at the latest, and where the range does.
    to: Bytes,
    range_to: Bytes,
    /// The summaries that are not passed yet.
    summaries: VecDeque<Summary>,
    passed_summaries: usize,
    /// The rows of the open piece, their size, and where it ends at the latest.
    waiting: Vec<Row>,
    waiting_bytes: usize,
    end: Option<Bytes>,
    closed: Vec<Piece>,
    closed_bytes: usize,
}

impl<'a> Pieces<'a> {
    pub(super) fn new(search: &'a Search, owner: Option<Bytes>, cursor: Cursor, to: Bytes) -> Pieces<'a> {
        let (summaries, passed_summaries, waiting, waiting_bytes, end, closed, closed_bytes) = Default::default();
        let range_to = to.clone();
        Pieces { search, owner, cursor, to, range_to, summaries, passed_summaries, waiting, waiting_bytes, end, closed, closed_bytes }
    }

    /// Reads the first summaries of the range: one at least, and no more than a look could rewrite. The look then ends behind them.
    pub(super) fn read_summaries(&mut self, moment: &dyn Read, count_max: usize, bytes_max: usize) -> Result<(), ReadError> {
        let ((family, from, to), mut bytes) = (self.range(), 0);
        index::scan(moment, family, (&from, &to.max(from.clone())), &mut |summary| {
            if let Some(last) = self.summaries.back().filter(|_| self.summaries.len() >= count_max || bytes >= bytes_max) {
                self.to = last.end();
                return ControlFlow::Break(());
            }
            bytes += summary.stub.bytes as usize + summary.rows() * OLD_ROW_BYTES;
            self.summaries.push_back(summary);
            ControlFlow::Continue(())
        })?;
        self.end = self.find_end();
        Ok(())
    }

    /// The rows that this look may pass.
    pub(super) fn range(&self) -> (Family, Bytes, Bytes) {
        (family_of(&self.owner), self.cursor.from.clone(), self.to.clone())
    }

    /// The memory of the rows and slabs that move, or may.
    pub(super) fn memory_bytes(&self) -> usize {
        self.closed_bytes + self.waiting_bytes + self.waiting.len() * ROW_OVERHEAD_BYTES
    }

    /// Takes the next local row that should move, unless it is too large for a slab.
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        if key.len() > slab::KEY_BYTES_MAX || value.len() > slab::VALUE_BYTES_MAX {
            return;
        }
        self.close_before(key);
        let layout = self.search.slabs;
        if self.waiting.len() >= PIECE_SLABS * layout.rows_max || self.waiting_bytes >= PIECE_SLABS * layout.bytes_max {
            self.close(Bytes::copy_from_slice(key));
        }
        self.waiting.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        self.waiting_bytes += slab::row_bytes(key, value);
        if self.waiting.len() == 1 {
            self.end = self.find_end();
        }
    }

    /// Ends the look at a key, or else as far on as it may go. Returns where to go on, unless that is the end of the range.
    pub(super) fn finish(mut self, stop: Option<Bytes>, found: &mut Found) -> Option<Cursor> {
        let stop = stop.unwrap_or_else(|| self.to.clone());
        self.close_before(&stop);
        if self.cursor.from < stop {
            self.close(stop);
        }
        (found.keys, found.bytes) = (found.keys + self.passed_summaries, found.bytes + self.closed_bytes);
        found.pieces.append(&mut self.closed);
        (self.cursor.from < self.range_to).then_some(self.cursor)
    }

    /// The open piece ends with its zone, or behind its slab if another one follows there.
    fn find_end(&self) -> Option<Bytes> {
        let family = family_of(&self.owner);
        let key = self.waiting.first().map(|(key, _)| key).or(self.summaries.front().map(|summary| &summary.last))?;
        let is_followed = self.summaries.get(1).is_some_and(|next| slab::zone(family, &next.last) == slab::zone(family, key));
        Some(if is_followed { self.summaries[0].end() } else { slab::zone_end(family, key) })
    }

    fn close_before(&mut self, key: &[u8]) {
        while let Some(end) = self.end.take_if(|end| **end <= *key) {
            self.close(end);
        }
    }

    /// Ends the open piece before a key.
    fn close(&mut self, to: Bytes) {
        let Cursor { from, is_cut } = std::mem::replace(&mut self.cursor, Cursor::at(to.clone()));
        let (mut waiting, _) = (take(&mut self.waiting), take(&mut self.waiting_bytes));
        match self.summaries.front().filter(|old| old.first < to).cloned() {
            None => self.push(from, to, waiting, None),
            Some(old) => {
                let behind = waiting.partition_point(|(key, _)| *key <= old.last);
                let tail = if self.fills_half_a_slab(&waiting[behind..]) { waiting.split_off(behind) } else { Vec::new() };
                let (end, was_cut) = (if tail.is_empty() { to.clone() } else { old.end() }, is_cut && old.first < from);
                let is_due = was_cut || self.is_worth_rewriting(&old, &waiting);
                if to <= old.last {
                    self.cursor.is_cut = is_due;
                } else {
                    self.passed_summaries += 1;
                    self.summaries.pop_front();
                }
                if is_due {
                    self.push(if was_cut { from } else { from.min(old.first.clone()) }, end.clone(), waiting, Some(old));
                }
                self.push(end, to, tail, None);
            }
        }
        self.end = self.find_end();
    }

    fn push(&mut self, from: Bytes, to: Bytes, waiting: Vec<Row>, old: Option<Summary>) {
        if old.is_some() || !waiting.is_empty() {
            let piece = Piece { owner: self.owner.clone(), from, to, waiting, old };
            self.closed_bytes += piece.memory_bytes();
            self.closed.push(piece);
        }
    }

    fn fills_half_a_slab(&self, rows: &[Row]) -> bool {
        2 * rows.len() >= self.search.slabs.rows_max || 2 * bytes_of(rows) >= self.search.slabs.bytes_max
    }

    fn is_worth_rewriting(&self, old: &Summary, waiting: &[Row]) -> bool {
        let one_in = if self.search.is_urgent { URGENT_REWRITE_ONE_IN } else { REWRITE_ONE_IN };
        let changed = waiting.len() + old.rows() - old.live_rows();
        self.search.sparse.contains(&old.stub.segment)
            || changed * one_in >= old.rows()
            || bytes_of(waiting) * one_in >= old.rows_bytes as usize
    }
}
