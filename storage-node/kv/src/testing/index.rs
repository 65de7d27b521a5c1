//! The part of the structure check that is about [slabs](crate::format::slab).

use crate::{
    Family,
    format::{
        cold::Segment,
        record::{self, Prefix},
        slab::{self, Summary},
    },
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::Hlc;

/// The summaries of a tablet, if they agree with each other, with the markers and with the segments.
pub(super) fn check_index(index: &[(&[u8], &[u8])], meta: &[(&[u8], &[u8])]) -> Result<Vec<Summary>, String> {
    let shard_row = |key: &[u8]| meta.binary_search_by(|(of, _)| (*of).cmp(key)).ok().map(|place| meta[place].1);
    let (mut summaries, mut markers) = (Vec::<Summary>::new(), BTreeSet::new());
    for (key, value) in index {
        let about = |problem: &str| Err(format!("{}: {problem}", key.escape_ascii()));
        let Some(summary) = Summary::decode(key, value).map_err(|error| error.to_string())? else {
            markers.extend(Prefix::of(&key[1..]));
            continue;
        };
        let segment = shard_row(&record::segment_key(summary.stub.segment)).and_then(Segment::decode);
        if summaries.last().is_some_and(|before| before.family == summary.family && before.last >= summary.first) {
            return about("its bounds overlap those of the summary before it");
        } else if slab::zone(summary.family, &summary.first) != slab::zone(summary.family, &summary.last) {
            return about("its slab crosses a slot or a section");
        } else if summary.live_rows() == 0 {
            return about("no row lives in its slab");
        } else if segment.is_none_or(|segment| segment.detached != Hlc::ZERO) {
            return about("its segment is not attached");
        } else if shard_row(slab::SHARD_MARKER).is_none() {
            return about("the shard has no marker");
        }
        summaries.push(summary);
    }
    let is_marked = cold_elements(&summaries).into_keys().eq(markers);
    if is_marked { Ok(summaries) } else { Err("the payloads with a marker are not those with summaries".to_owned()) }
}

/// The number of rows that each payload has in slabs.
pub(super) fn cold_elements(summaries: &[Summary]) -> BTreeMap<Prefix, u64> {
    let mut rows = BTreeMap::new();
    for summary in summaries.iter().filter(|summary| summary.family == Family::Data) {
        *rows.entry(Prefix::of(&summary.last).expect("a summary lies inside a zone")).or_default() += summary.live_rows() as u64;
    }
    rows
}
