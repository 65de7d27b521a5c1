//! Makes new slabs of [pieces](super::pieces). Neighbours are merged into one *run*, which is cut into slabs of equal size.

use super::{
    pieces::{PIECE_SLABS, Piece, bytes_of, family_of},
    search::SlabLayout,
};
use crate::format::{
    cold::Frame,
    record::{Prefix, Stub},
    slab::{self, Row, Summary},
};
use bytes::Bytes;

/// New slabs for a range of one zone. One step puts them in place, or does nothing.
#[derive(Clone, Debug)]
pub struct Run {
    /// The meta key of the payload; none for records.
    pub(super) owner: Option<Bytes>,
    pub(super) from: Bytes,
    pub(super) to: Bytes,
    /// The old slabs, each with the number of its rows that lie before the range.
    pub(super) old: Vec<(Stub, usize)>,
    /// The local rows, as they were read.
    pub(super) local: Vec<Row>,
    /// The new summaries, each with where its rows came from. Their stubs lack the number of the segment.
    pub(super) new: Vec<(Summary, Vec<Source>)>,
    memory_bytes: usize,
}

/// Where a row of a new slab lived when it was read.
#[derive(Clone, Copy, Debug)]
pub(super) enum Source {
    /// Its place in [`Run::local`].
    Local(u32),
    /// The place of its slab in [`Run::old`], and its own there.
    Slab(u16, u16),
}

impl Run {
    /// The number of rows that it takes off the volume.
    pub fn local_rows(&self) -> usize {
        self.local.len()
    }

    /// About the memory that it takes.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// The number of summaries that it reads and writes.
    pub fn summaries(&self) -> usize {
        self.old.len() + self.new.len()
    }

    /// The payload whose rows it moves; none for records.
    pub(super) fn payload(&self) -> Option<Prefix> {
        self.owner.as_ref().and_then(|_| Prefix::of(&self.new[0].0.last))
    }

    /// The segments of the slabs that it replaces.
    pub fn old_segments(&self) -> impl Iterator<Item = u32> {
        self.old.iter().map(|(stub, _)| stub.segment)
    }
}

/// A run whose slabs are not made yet.
struct Open {
    run: Run,
    zone: Vec<u8>,
    rows: Vec<(Row, Source)>,
    bytes: usize,
}

/// Makes the slabs of pieces, which are in the order of the walk. `read` gives an old slab, and `store` puts a new one into the segment. A
/// piece whose slab cannot be read stays as it is.
pub fn merge(
    pieces: Vec<Piece>,
    layout: SlabLayout,
    mut read: impl FnMut(Stub) -> Option<Frame>,
    mut store: impl FnMut(&[u8]) -> Stub,
) -> Vec<Run> {
    let (mut runs, mut open) = (Vec::new(), None::<Open>);
    for piece in pieces {
        let Some(slab) = piece.old.as_ref().map_or_else(|| Some(Frame::default()), |old| read(old.stub)) else { continue };
        runs.extend(open.take_if(|open| !open.takes(&piece, layout)).and_then(|open| open.finish(layout, &mut store)));
        open.get_or_insert_with(|| Open::at(&piece)).add(piece, &slab);
    }
    runs.extend(open.and_then(|open| open.finish(layout, &mut store)));
    runs
}

impl Open {
    fn at(piece: &Piece) -> Open {
        let (owner, from, (old, local, new)) = (piece.owner.clone(), piece.from.clone(), Default::default());
        Open {
            run: Run { owner, to: from.clone(), from, old, local, new, memory_bytes: 0 },
            zone: piece.zone().to_vec(),
            rows: Vec::new(),
            bytes: 0,
        }
    }

    fn takes(&self, piece: &Piece, layout: SlabLayout) -> bool {
        let has_room = self.rows.len() < PIECE_SLABS * layout.rows_max && self.bytes < PIECE_SLABS * layout.bytes_max;
        let has_few_slabs = self.run.old.len() < PIECE_SLABS * PIECE_SLABS;
        has_room && has_few_slabs && self.run.to == piece.from && self.run.owner == piece.owner && self.zone == piece.zone()
    }

    fn add(&mut self, piece: Piece, slab: &Frame) {
        let Piece { from, to, waiting, old, .. } = piece;
        let (run, first_new) = (&mut self.run, self.rows.len());
        if let Some(old) = old {
            let before = slab.records().partition_point(|(key, _)| *key < from);
            // Both parts of a cut slab may be in one run.
            if run.old.last().is_none_or(|(stub, _)| *stub != old.stub) {
                run.old.push((old.stub, before));
            }
            let inside = slab.records().iter().enumerate().skip(before).take_while(|(_, (key, _))| *key < to);
            let source = |nth: usize| Source::Slab(run.old.len() as u16 - 1, nth as u16);
            self.rows.extend(inside.filter(|(nth, _)| old.is_live(*nth)).map(|(nth, row)| (row.clone(), source(nth))));
        }
        self.rows.extend(waiting.iter().cloned().zip((run.local.len() as u32..).map(Source::Local)));
        self.rows[first_new..].sort_by(|((one, _), _), ((other, _), _)| one.cmp(other));
        self.bytes += self.rows[first_new..].iter().map(|((key, value), _)| slab::row_bytes(key, value)).sum::<usize>();
        run.local.extend(waiting);
        run.to = to;
    }

    fn finish(mut self, layout: SlabLayout, store: &mut impl FnMut(&[u8]) -> Stub) -> Option<Run> {
        // A key that lived twice would make its whole slab unreadable.
        let is_sound = self.rows.is_sorted_by(|((one, _), _), ((other, _), _)| one < other);
        if !is_sound || self.rows.is_empty() || (self.run.old.is_empty() && bytes_of(&self.run.local) < layout.bytes_min) {
            return None;
        }
        let count = self.rows.len().div_ceil(layout.rows_max).max(self.bytes.div_ceil(layout.bytes_max));
        let (rows_max, bytes_max) = (self.rows.len().div_ceil(count), self.bytes.div_ceil(count));
        // Where the number of rows decides, their sizes must not cut the slabs short.
        let bytes_max = if count == self.rows.len().div_ceil(layout.rows_max) { layout.bytes_max } else { bytes_max };
        let mut left = &self.rows[..];
        while !left.is_empty() {
            let mut bytes = 0;
            let is_full = |((key, value), _): &(Row, Source)| {
                bytes += slab::row_bytes(key, value);
                bytes >= bytes_max
            };
            let length = left.iter().take(rows_max).position(is_full).map_or(rows_max.min(left.len()), |last| last + 1);
            let rows = left.split_off(..length).expect("it has that many");
            let (slab, mut summary) = slab::encode(family_of(&self.run.owner), rows.iter().map(|(row, _)| row), layout.fingerprint_bits);
            summary.stub = store(&slab);
            self.run.new.push((summary, rows.iter().map(|(_, source)| *source).collect()));
        }
        self.run.memory_bytes = bytes_of(&self.run.local) + size_of_val(&self.run.local[..]) + self.rows.len() * size_of::<Source>();
        Some(self.run)
    }
}
