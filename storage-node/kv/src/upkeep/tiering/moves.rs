//! The steps by which rows move into [slabs](crate::format::slab), and come home. They change no value, no count and no HLC, and leave no note.

use super::{
    merge::{Run, Source},
    pieces::{bytes_of, family_of},
    with_segment,
};
use crate::{
    Failure, Family, Read, ReadError, View,
    format::{
        cold::{Frame, Segment, WantedRows, minute_of},
        record::{Prefix, Record, Stub},
        slab::{self, Row, Summary},
    },
    view::index,
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::planted::{Mistake, planted};

/// A scan passes about so many rows in the time of one lookup.
const SCANNED_PER_MOVED: usize = 8;

/// Puts the slabs of runs in place, which lie in a segment. Returns how many runs that were.
pub fn move_out(view: &mut View<'_>, number: u32, segment: &Segment, runs: &[Run]) -> Result<usize, Failure> {
    with_segment(view, number, segment, |view| runs.iter().try_fold(0, |moved, run| Ok(moved + usize::from(move_run(view, number, run)?))))
}

/// A row that has changed since it was read, or that a transaction holds, gets no fingerprint, and stays where it is now.
fn move_run(view: &mut View<'_>, number: u32, run: &Run) -> Result<bool, Failure> {
    let family = family_of(&run.owner);
    let Some(mut old) = old_summaries(view, run)? else { return Ok(false) };
    let (mut new, unchanged) = (Vec::new(), unchanged_rows(&view.layered(), family, &run.local)?);
    for (summary, sources) in &run.new {
        let mut summary = summary.clone();
        summary.stub.segment = number;
        for (nth, source) in sources.iter().enumerate() {
            let is_taken = match *source {
                Source::Local(place) if unchanged[place as usize] && !is_held(view, family, &run.local[place as usize].0) => {
                    view.move_row(family, run.local[place as usize].0.clone(), None)?;
                    true
                }
                Source::Local(_) => false,
                Source::Slab(place, nth) => take_from_slab(&mut old, run.old[usize::from(place)].0, nth.into()),
            };
            if !is_taken {
                summary.forget(nth);
            }
        }
        new.extend((summary.live_rows() > 0).then_some(summary));
    }
    // An old summary goes, unless the range ends within it. It is written first, since a new one may have its key.
    for summary in &mut old {
        summary.first = run.to.clone();
    }
    old.iter().chain(&new).try_for_each(|summary| view.put_summary(summary))?;
    view.settle_markers(family, &run.new[0].0.last)?;
    Ok(true)
}

/// The summaries in the range of a run, if it may replace them. Otherwise the run is out of date.
fn old_summaries(view: &mut View<'_>, run: &Run) -> Result<Option<Vec<Summary>>, Failure> {
    let key = &run.new[0].0.last;
    if let Some(owner) = &run.owner {
        let payload = view.load_local(owner)?.and_then(|record| record.body.id()).map(|id| Prefix::new(owner, id));
        if payload != Prefix::of(key) || view.is_held(owner) {
            return Ok(None);
        }
    }
    let found = index::first(&view.layered(), family_of(&run.owner), (&run.from, &run.to), run.old.len() + 1)?;
    // The rows of a cut slab that lie before the range must have left it, or the bounds would overlap.
    let is_known =
        |summary: &Summary| run.old.iter().any(|(stub, before)| *stub == summary.stub && !(0..*before).any(|nth| summary.is_live(nth)));
    Ok((!view.is_foreign(key) && found.iter().all(is_known)).then_some(found))
}

/// For each of some rows, which are in order, whether it is still as it was read. One scan passes records, as far as few others lie in between.
/// Elements are looked up one by one, since a neighbour may be huge.
fn unchanged_rows(local: &dyn Read, family: Family, rows: &[Row]) -> Result<Vec<bool>, ReadError> {
    let (Some((first, _)), Some((last, _))) = (rows.first(), rows.last()) else { return Ok(Vec::new()) };
    let is_same = |now: &[u8], value: &[u8]| now == value || planted(Mistake::MovedOverWrite);
    let (mut unchanged, mut bytes_left) = (Vec::new(), SCANNED_PER_MOVED * bytes_of(rows));
    let end = if family == Family::Meta { slab::after(last) } else { first.clone() };
    local.scan(family, first, &end, &mut |key, now| {
        while let Some((moved, value)) = rows.get(unchanged.len()).filter(|(moved, _)| **moved <= *key) {
            unchanged.push(moved == key && is_same(now, value));
        }
        bytes_left = bytes_left.saturating_sub(slab::row_bytes(key, now));
        if bytes_left > 0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    for (key, value) in &rows[unchanged.len()..] {
        unchanged.push(local.get(family, key)?.is_some_and(|now| is_same(&now, value)));
    }
    Ok(unchanged)
}

/// Whether a row must stay where it is, since the stored effects of a transaction count on that.
fn is_held(view: &View<'_>, family: Family, key: &[u8]) -> bool {
    let is_held = if family == Family::Meta { view.is_held(key) } else { view.are_slabs_held(key) };
    is_held && !planted(Mistake::SlabOverHeldKey)
}

fn take_from_slab(old: &mut [Summary], stub: Stub, nth: usize) -> bool {
    let Some(summary) = old.iter_mut().find(|summary| summary.stub == stub) else { return planted(Mistake::StepIgnoresFlush) };
    let is_live = summary.is_live(nth);
    summary.forget(nth);
    is_live || planted(Mistake::GoneRowTaken)
}

/// Brings the wanted rows of a slab home, as far as they still live there. Returns whether the slab was still in use.
///
/// Every row with a wanted fingerprint comes. So a key that only shares its fingerprint is then known to be absent.
pub(super) fn bring_home(view: &mut View<'_>, (stub, wanted): (Stub, &WantedRows), slab: &Frame, is_whole: bool) -> Result<bool, Failure> {
    let summary =
        view.layered().get(Family::Data, &wanted.index_key)?.map(|value| Summary::decode(&wanted.index_key, &value)).transpose()?;
    let Some(mut summary) = summary.flatten().filter(|summary| summary.stub == stub && !view.is_foreign(&summary.last)) else {
        return Ok(false);
    };
    let (before, fingerprints) = (summary.live_rows(), wanted.fingerprints.as_ref().filter(|_| !is_whole));
    for (nth, (key, value)) in slab.iter().enumerate() {
        let is_live = summary.is_live(nth) || planted(Mistake::StaleRowComesHome);
        if is_live
            && !is_held(view, summary.family, key)
            && fingerprints.is_none_or(|fingerprints| fingerprints.contains(&summary.fingerprint_of(key)))
        {
            let value = match summary.family {
                // It was just used, and must not leave again at once.
                Family::Meta => Record { read_minute: Some(minute_of(view.now_ms())), ..Record::decode(key, value)? }.encode(),
                _ => Bytes::copy_from_slice(value),
            };
            view.move_row(summary.family, Bytes::copy_from_slice(key), Some(value))?;
            if !planted(Mistake::HomeKeepsFingerprint) {
                summary.forget(nth);
            }
        }
    }
    if summary.live_rows() < before {
        view.put_summary(&summary)?;
    }
    if summary.live_rows() == 0 {
        view.settle_markers(summary.family, &summary.last)?;
    }
    Ok(true)
}
