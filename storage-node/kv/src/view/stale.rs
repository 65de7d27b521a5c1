//! Stale rows: counted when a large removal leaves them behind, and swept in steps once they are many.
//!
//! A sweep reads every row of its section, so it begins only when a quarter as many rows are stale as are not. Until then each read by name
//! pays one more lookup.

use super::{Gathered, Members, View};
use crate::{
    Failure, ReadError,
    format::record::{self, Body, Kind, NAMED_BEGIN, NAMED_END, PENDING_BEGIN, PENDING_END, Record, Stale, Sweep},
    limits,
    view::Budget,
};
use bytes::Bytes;
use std::ops::ControlFlow;

/// A sweep goes on at so many bytes of a row's key: all of a pending entry's, and more than the hash of a name.
const POSITION_BYTES: usize = 21;

impl Members {
    /// Whether the payload holds rows that do not count.
    pub(crate) fn has_stale_rows(&self) -> bool {
        self.state.stale.is_some()
    }

    /// Whether they are so many that a sweep is under way.
    pub(crate) fn has_many_stale_rows(&self) -> bool {
        self.state.stale.as_ref().is_some_and(|stale| stale.sweep.is_some())
    }

    /// A stale row was removed, or overwritten by one that counts.
    pub(super) fn forget_stale_row(&mut self) {
        self.state.stale.iter_mut().for_each(|stale| stale.rows -= 1);
        self.state.stale.take_if(|stale| stale.rows == 0);
    }

    /// Begins a sweep at a time, if one is worth its cost and none is under way.
    pub(super) fn consider_sweep(&mut self, due_ms: u64) {
        let living = if self.state.kind == Kind::Stream { self.state.stream.others / 2 } else { self.state.size };
        if let Some(stale) = self.state.stale.as_mut().filter(|stale| stale.rows > living / 4) {
            stale.sweep.get_or_insert(Sweep { due_ms, from: Bytes::new() });
        }
    }

    /// So many more rows are stale.
    pub(super) fn add_stale_rows(&mut self, rows: u64) {
        if rows > 0 {
            self.state.stale.get_or_insert_with(|| Box::new(Stale { rows: 0, sweep: None })).rows += rows;
        }
    }
}

impl View<'_> {
    /// Takes one step of a sweep, within the budget. Returns when the next one is due, if the sweep goes on.
    ///
    /// A step that needs slabs asks for them and becomes due again later, so that other due work goes on.
    pub(super) fn sweep(&mut self, key: &[u8], record: Record, members: Members, left: &mut Budget) -> Result<Option<u64>, Failure> {
        let mut state = members.state.clone();
        let wanted = match self.sweep_rows(key, record.clone(), members, left) {
            Err(Failure::Read(ReadError::Frozen(wanted))) => wanted,
            swept => return swept,
        };
        let has_room = !self.facts.is_nearly_full;
        self.awaited.extend(wanted.into_iter().filter(|_| has_room));
        let due_ms = self.now_ms() + if has_room { limits::SWEEP_PAUSE_MILLIS } else { limits::SWEEP_FULL_PAUSE_MILLIS };
        state.stale.iter_mut().filter_map(|stale| stale.sweep.as_mut()).for_each(|sweep| sweep.due_ms = due_ms);
        self.put_record(key, Record { body: Body::Collection(state), ..record })?;
        Ok(Some(due_ms))
    }

    /// Has no effect if it needs a slab.
    fn sweep_rows(&mut self, key: &[u8], record: Record, mut members: Members, left: &mut Budget) -> Result<Option<u64>, Failure> {
        let (begin, end) = if members.kind() == Kind::Stream { (PENDING_BEGIN, PENDING_END) } else { (NAMED_BEGIN, NAMED_END) };
        let from = members.state.stale.as_mut().and_then(|stale| stale.sweep.take()).map(|sweep| sweep.from).unwrap_or_default();
        let (mut rows, mut next) = (Vec::new(), None);
        self.scan_elements(&members, begin.max(&from), end, &mut |row, value| {
            let position = &row[..row.len().min(POSITION_BYTES)];
            if left.is_spent() && !rows.is_empty() && position != from {
                next = Some(Bytes::copy_from_slice(position));
                return ControlFlow::Break(());
            }
            left.take(1, row.len());
            rows.push((row.to_vec(), value.to_vec()));
            ControlFlow::Continue(())
        })?;
        let (before, mut lacking) = (self.savepoint(), Gathered::default());
        for (row, value) in rows {
            match self.sweep_row(&mut members, &row, &value) {
                Err(Failure::Read(ReadError::Frozen(wanted))) if lacking.len() < limits::SWEEP_SLABS_MAX => lacking.add(wanted),
                Err(Failure::Read(ReadError::Frozen(_))) => break,
                swept => swept?,
            }
        }
        if lacking.len() > 0 {
            self.restore(before);
            return Err(ReadError::Frozen(lacking.into()).into());
        }
        // Behind all that is due now, so that a long sweep does not keep keys from expiring.
        let due_ms = self.now_ms().saturating_sub(1);
        match (&mut members.state.stale, next) {
            (Some(stale), Some(from)) => stale.sweep = Some(Sweep { due_ms, from }),
            _ => members.consider_sweep(due_ms),
        }
        let body = Body::Collection(members.state);
        let next_due_ms = body.fields_due_ms();
        // The value is the same, so this is no write of the key.
        self.put_record(key, Record { body, ..record })?;
        Ok(next_due_ms)
    }

    fn sweep_row(&mut self, members: &mut Members, row: &[u8], value: &[u8]) -> Result<(), Failure> {
        if self.is_stale(members, row, value)? {
            self.remove_element(members, row)?;
            members.forget_stale_row();
        }
        Ok(())
    }

    fn is_stale(&self, members: &Members, row: &[u8], value: &[u8]) -> Result<bool, Failure> {
        if members.kind() != Kind::Stream {
            return match self.is_stale_name(members, record::name_of(row), value) {
                // A fingerprint says that its score lives in a slab. To be sure, the sweep would fetch a slab for each member.
                Err(Failure::Read(ReadError::Frozen(_))) if members.len() >= limits::SWEEP_GUESSES_FROM_MEMBERS => Ok(false),
                known => known,
            };
        }
        let consumer = record::consumer_of_pending(row, value).ok_or_else(|| super::streams::corrupt(row))?;
        Ok(self.element(members, &consumer)?.is_none())
    }
}
