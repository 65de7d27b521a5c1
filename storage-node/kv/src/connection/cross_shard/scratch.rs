//! The store of a coordinator. It has no rows, so a view over it has only what was written to its overlay. It meters that memory.

use crate::{ErrorReply, Family, Read, ReadError, Visitor};
use bytes::Bytes;
use std::cell::{Cell, OnceCell};

/// Makes sure that a run may have so many bytes in all. The error is the client's reply.
pub type Reserve<'a> = dyn Fn(usize) -> Result<(), ErrorReply> + 'a;

pub(super) struct Scratch<'a> {
    reserve: &'a Reserve<'a>,
    /// The memory of earlier views and replies, in bytes.
    pub(super) kept: Cell<usize>,
    /// The most that the present view has had for its reply, and for its effects.
    peaks: [Cell<usize>; 2],
    /// The first refusal. It ends the run, whatever a command or a script makes of it.
    pub(super) shortage: OnceCell<ErrorReply>,
}

impl<'a> Scratch<'a> {
    pub(super) fn new(reserve: &'a Reserve<'a>) -> Scratch<'a> {
        Scratch { reserve, kept: Cell::new(0), peaks: Default::default(), shortage: OnceCell::new() }
    }

    /// Keeps so many more bytes. Returns whether all memory so far was granted.
    pub(super) fn keep(&self, bytes: usize) -> bool {
        self.kept.update(|kept| kept + bytes);
        let total = self.kept.get() + self.peaks.iter().map(Cell::get).sum::<usize>();
        (self.reserve)(total).err().into_iter().for_each(|error| drop(self.shortage.set(error)));
        self.shortage.get().is_none()
    }

    /// A view has ended, and its overlay stays.
    pub(super) fn end_view(&self) {
        self.keep(self.peaks.iter().map(Cell::take).sum());
    }

    fn raise(&self, peak: &Cell<usize>, bytes: usize) -> bool {
        peak.update(|peak| peak.max(bytes));
        self.keep(0)
    }
}

impl Read for Scratch<'_> {
    fn get(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, ReadError> {
        Ok(None)
    }

    fn scan(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
        Ok(())
    }

    fn scan_back(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
        Ok(())
    }

    fn may_keep(&self, bytes: usize) -> bool {
        self.raise(&self.peaks[0], bytes)
    }

    fn may_write(&self, bytes: usize) -> bool {
        self.raise(&self.peaks[1], bytes)
    }
}
