//! The rows of clients wherever they live: on the volume, or in [slabs](crate::format::slab).
//!
//! ```text
//! get    the local row ─► else the summary's fingerprints ─► else the slab
//! scan   local rows and slabs, merged in the order of keys
//! ```
//!
//! A row lives in exactly one place. A read that needs a slab which was not fetched fails with [`ReadError::Frozen`].

use super::{frozen::segment_of, index, wanted::Passed};
use crate::{
    Family, Layered, Read, ReadError, Visitor,
    format::{
        cold::{Frame, Subject, Wanted, WantedRows},
        record::Prefix,
        slab::{self, Summary},
    },
    limits,
};
use bytes::Bytes;
use std::{cell::Cell, ops::ControlFlow, sync::Arc};
use strata_base::planted::{Mistake, planted};

/// What one command has learnt of markers, so that it reads each once.
#[derive(Debug, Default)]
pub(super) struct Markers {
    shard: Cell<Option<bool>>,
    /// That of the payload which it asked about last.
    payload: Cell<Option<(Prefix, bool)>>,
    /// Whether it has read a row from a slab.
    pub(super) has_read_slab: Cell<bool>,
}

impl Markers {
    /// The index has changed.
    pub(super) fn forget(&self) {
        self.shard.set(None);
        self.payload.set(None);
    }
}

/// Reads local rows and slabs as one store.
pub(crate) struct Rows<'a> {
    pub(super) local: Layered<'a>,
    pub(super) markers: &'a Markers,
    pub(super) passed: &'a Passed,
}

/// How a scan goes, and how far it is.
struct Scan<'v, 'a> {
    family: Family,
    is_reversed: bool,
    visit: &'v mut Visitor<'a>,
    visited: usize,
    has_stopped: bool,
}

impl Scan<'_, '_> {
    fn visit(&mut self, key: &[u8], value: &[u8]) -> ControlFlow<()> {
        let flow = (self.visit)(key, value);
        (self.visited, self.has_stopped) = (self.visited + 1, flow.is_break());
        flow
    }
}

impl Rows<'_> {
    /// Whether there may be slabs at a key: in its payload if it names one, or else in the shard.
    pub(super) fn has_slabs(&self, family: Family, key: &[u8]) -> Result<bool, ReadError> {
        if !slab::may_be_in_slab(family, key) {
            return Ok(false);
        }
        let Markers { shard, payload, .. } = self.markers;
        if shard.get().is_none() {
            shard.set(Some(self.local.get(Family::Meta, slab::SHARD_MARKER)?.is_some()));
        }
        let Some(prefix) = Prefix::of(key).filter(|_| family == Family::Data && shard.get() == Some(true)) else {
            return Ok(shard.get() == Some(true));
        };
        if payload.get().is_none_or(|(known, _)| known != prefix) {
            payload.set(Some((prefix, self.local.get(Family::Data, &slab::payload_marker(prefix))?.is_some())));
        }
        Ok(payload.get() == Some((prefix, true)))
    }

    /// The summary of the slab in which a key may live, by bounds and fingerprints.
    pub(super) fn candidate(&self, family: Family, key: &[u8]) -> Result<Option<Summary>, ReadError> {
        if key.len() > slab::KEY_BYTES_MAX || !self.has_slabs(family, key)? {
            return Ok(None);
        }
        Ok(index::first(&self.local, family, (key, &slab::after(key)), 1)?.pop().filter(|summary| summary.may_hold(key)))
    }

    /// Asks for the slab of a summary, for the sake of one key or of all its rows.
    pub(super) fn wanted(&self, summary: &Summary, key: Option<&[u8]>) -> Result<Wanted, ReadError> {
        let (index_key, fingerprints) = (summary.key(), key.map(|key| vec![summary.fingerprint_of(key)]));
        let corrupt = || ReadError::Corrupt { key: index_key.to_vec(), reason: "its slab lies in a segment that the shard does not know" };
        let segment = segment_of(&self.local, summary.stub.segment)?.ok_or_else(corrupt)?;
        let subject = Subject::Slab(WantedRows { index_key, rows_bytes: summary.rows_bytes, fingerprints });
        Ok(Wanted { subject, stub: summary.stub, segment })
    }

    fn slab(&self, summary: &Summary) -> Option<Arc<Frame>> {
        self.local.frame(summary.stub).inspect(|_| self.markers.has_read_slab.set(true))
    }

    /// Counts the rows of a range, up to `count_max`. Returns their number, and the key of the next row if there are more. Slabs that are
    /// counted whole are not needed.
    pub(crate) fn count(&self, family: Family, (from, to): (&[u8], &[u8]), count_max: u64) -> Result<(u64, Option<Bytes>), ReadError> {
        /// Summaries are passed by pages, and then one by one.
        const PAGE_SUMMARIES: [usize; 2] = [256, 1];
        let (mut from, mut counted, has_slabs) = (Bytes::copy_from_slice(from), 0, self.has_slabs(family, from)?);
        for page_summaries in PAGE_SUMMARIES.into_iter().filter(|_| has_slabs) {
            loop {
                let mut page = index::first(&self.local, family, (&from, to), page_summaries)?;
                page.pop_if(|summary| *summary.last >= *to);
                let Some(end) = page.last().filter(|_| page[0].first >= from).map(Summary::end) else { break };
                let cold: u64 = page.iter().map(|summary| summary.live_rows() as u64).sum();
                let Some(room) = (count_max - counted).checked_sub(cold) else { break };
                let (local, None) = count_each(&self.local, family, (&from, &end), room)? else { break };
                (from, counted) = (end, counted + cold + local);
            }
        }
        count_each(self, family, (&from, to), count_max - counted).map(|(rest, next)| (counted + rest, next))
    }

    fn scan_merged(&self, mut scan: Scan<'_, '_>, (from, to): (&[u8], &[u8])) -> Result<(), ReadError> {
        let (mut from, mut to) = (Bytes::copy_from_slice(from), Bytes::copy_from_slice(to));
        while from < to && !scan.has_stopped {
            let Some(summary) = self.next_summaries(&scan, (&from, &to), 0)?.pop() else {
                return self.scan_local(&mut scan, (&from, &to));
            };
            let inside = (from.clone().max(summary.first.clone()), to.clone().min(summary.end()));
            let (begin, end) = if scan.is_reversed { (&inside.1, &to) } else { (&from, &inside.0) };
            self.scan_local(&mut scan, (begin, end))?;
            if scan.has_stopped {
                break;
            }
            let Some(slab) = self.slab(&summary) else { return Err(ReadError::Frozen(self.read_ahead(&scan, (&from, &to))?)) };
            self.scan_slab(&mut scan, (&summary, &slab), (&inside.0, &inside.1))?;
            if scan.is_reversed { to = inside.0 } else { from = inside.1 }
        }
        Ok(())
    }

    fn scan_local(&self, scan: &mut Scan<'_, '_>, (from, to): (&[u8], &[u8])) -> Result<(), ReadError> {
        let scan_range = if scan.is_reversed { Read::scan_back } else { Read::scan };
        scan_range(&self.local, scan.family, from, to, &mut |key, value| scan.visit(key, value))
    }

    /// Visits the live rows of a slab within a range, and the local rows between them.
    fn scan_slab(&self, scan: &mut Scan<'_, '_>, (summary, slab): (&Summary, &Frame), (from, to): (&[u8], &[u8])) -> Result<(), ReadError> {
        let live = slab.iter().enumerate().filter(|(nth, (key, _))| summary.is_live(*nth) && (from..to).contains(key));
        // The next row is the last of this list.
        let mut left: Vec<_> = live.map(|(_, row)| row).collect();
        let (is_reversed, scan_range) = (scan.is_reversed, if scan.is_reversed { Read::scan_back } else { Read::scan });
        if !is_reversed {
            left.reverse();
        }
        let scanned = scan_range(&self.local, scan.family, from, to, &mut |key, value| {
            while let Some((cold_key, cold_value)) = left.pop_if(|(cold_key, _)| (*cold_key < key) != is_reversed) {
                scan.visit(cold_key, cold_value)?;
            }
            scan.visit(key, value)
        });
        let end = match &scanned {
            Ok(()) => to,
            Err(ReadError::Tombstones(end)) => end,
            Err(_) => return scanned,
        };
        while let Some((key, value)) = left.pop().filter(|(key, _)| !scan.has_stopped && *key < end) {
            let _ = scan.visit(key, value);
        }
        if scan.has_stopped { Ok(()) } else { scanned }
    }

    /// The slabs to fetch for a scan that lacks its next one: as many rows again as it has visited. So a long scan needs few round trips.
    fn read_ahead(&self, scan: &Scan<'_, '_>, range: (&[u8], &[u8])) -> Result<Vec<Wanted>, ReadError> {
        let summaries = self.next_summaries(scan, range, scan.visited)?;
        summaries.iter().filter(|summary| self.local.frame(summary.stub).is_none()).map(|summary| self.wanted(summary, None)).collect()
    }

    /// The next summaries in the direction of a scan, until they have so many live rows. One at least, if there is any.
    fn next_summaries(&self, scan: &Scan<'_, '_>, range: (&[u8], &[u8]), rows_min: usize) -> Result<Vec<Summary>, ReadError> {
        let (mut found, mut rows, mut bytes) = (Vec::new(), 0, 0);
        let scan_index = if scan.is_reversed { index::scan_back } else { index::scan };
        scan_index(&self.local, scan.family, range, &mut |summary| {
            (rows, bytes) = (rows + summary.live_rows(), bytes + summary.rows_bytes as usize);
            found.push(summary);
            let is_enough = rows >= rows_min || bytes >= limits::READ_AHEAD_BYTES_MAX || found.len() >= limits::READ_AHEAD_SLABS_MAX;
            if is_enough { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(found)
    }
}

fn count_each(store: &dyn Read, family: Family, (from, to): (&[u8], &[u8]), count_max: u64) -> Result<(u64, Option<Bytes>), ReadError> {
    let (mut counted, mut next) = (0, None);
    store.scan(family, from, to, &mut |key, _| {
        if counted == count_max {
            next = Some(Bytes::copy_from_slice(key));
            return ControlFlow::Break(());
        }
        counted += 1;
        ControlFlow::Continue(())
    })?;
    Ok((counted, next))
}

impl Read for Rows<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        if let Some(value) = self.local.get(family, key)? {
            return Ok(Some(value));
        }
        let Some(summary) = self.candidate(family, key)? else { return Ok(None) };
        match self.slab(&summary) {
            // A copy, so that a short reply does not keep the whole slab in memory.
            Some(slab) => Ok(slab.find(key).filter(|(nth, _)| summary.is_live(*nth)).map(|(_, value)| Bytes::copy_from_slice(value))),
            None if planted(Mistake::FetchErrorIsAbsent) => Ok(None),
            None => self.passed.pass(self.wanted(&summary, Some(key))?).map(|()| None),
        }
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        if !self.has_slabs(family, from)? {
            return self.local.scan(family, from, to, visit);
        }
        self.scan_merged(Scan { family, is_reversed: false, visit, visited: 0, has_stopped: false }, (from, to))
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        if !self.has_slabs(family, from)? {
            return self.local.scan_back(family, from, to, visit);
        }
        self.scan_merged(Scan { family, is_reversed: true, visit, visited: 0, has_stopped: false }, (from, to))
    }
}
