//! Reads the index of [slabs](crate::format::slab). Every range is from its first key up to the first one outside.

use crate::{
    Family, Read, ReadError,
    format::slab::{self, Summary},
};
use std::ops::ControlFlow;

/// Sees a summary, and says whether to go on.
pub(crate) type SummaryVisitor<'a> = dyn FnMut(Summary) -> ControlFlow<()> + 'a;

/// Visits the summaries whose bounds overlap a range of rows, in order, until the visitor breaks.
pub(crate) fn scan(local: &dyn Read, family: Family, (from, to): (&[u8], &[u8]), visit: &mut SummaryVisitor<'_>) -> Result<(), ReadError> {
    // A summary lies at its last row, which may be anywhere in the rest of the zone.
    let keys = [from, &slab::zone_end(family, to)].map(|key| slab::index_key(family, key));
    each_summary(|visit| local.scan(Family::Data, &keys[0], &keys[1], visit), &mut |summary| {
        if *summary.first < *to { visit(summary) } else { ControlFlow::Break(()) }
    })
}

/// Likewise in descending order.
pub(crate) fn scan_back(
    local: &dyn Read,
    family: Family,
    (from, to): (&[u8], &[u8]),
    visit: &mut SummaryVisitor<'_>,
) -> Result<(), ReadError> {
    if across(local, family, to)?.is_some_and(|summary| visit(summary).is_break()) {
        return Ok(());
    }
    let keys = [from, to].map(|key| slab::index_key(family, key));
    each_summary(|visit| local.scan_back(Family::Data, &keys[0], &keys[1], visit), visit)
}

/// The first summaries that overlap a range, at most so many.
pub(crate) fn first(local: &dyn Read, family: Family, range: (&[u8], &[u8]), count_max: usize) -> Result<Vec<Summary>, ReadError> {
    let mut found = Vec::new();
    scan(local, family, range, &mut |summary| {
        found.push(summary);
        if found.len() < count_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(found)
}

/// The summary that a range would cut if it began or ended at this key.
pub(crate) fn across(local: &dyn Read, family: Family, key: &[u8]) -> Result<Option<Summary>, ReadError> {
    if slab::is_inside_zone(family, key) { Ok(first(local, family, (key, key), 1)?.pop()) } else { Ok(None) }
}

/// Visits all summaries of a shard.
pub(crate) fn scan_all(local: &dyn Read, visit: &mut SummaryVisitor<'_>) -> Result<(), ReadError> {
    each_summary(|visit| local.scan(Family::Data, slab::INDEX_BEGIN, slab::INDEX_END, visit), visit)
}

fn each_summary(
    scan: impl FnOnce(&mut crate::Visitor<'_>) -> Result<(), ReadError>,
    visit: &mut SummaryVisitor<'_>,
) -> Result<(), ReadError> {
    let mut failed = None;
    scan(&mut |key, value| match Summary::decode(key, value) {
        Ok(summary) => summary.map_or(ControlFlow::Continue(()), &mut *visit),
        Err(error) => {
            failed = Some(error);
            ControlFlow::Break(())
        }
    })?;
    failed.map_or(Ok(()), Err)
}
