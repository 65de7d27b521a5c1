//! Repairs the index of slabs in a tablet that was copied from damaged files. Such a copy lacks rows, and has older ones in their place.

use super::segments_from;
use crate::{
    Effect, Family, Read, ReadError,
    format::{
        record::{self, Head, Payload, Prefix},
        slab::{self, Summary},
    },
    view::index,
};
use bytes::Bytes;
use std::{collections::BTreeSet, ops::ControlFlow};
use strata_base::Hlc;

/// Whether the copy's row, given by family, key and value, was read without damage.
pub type IsSound<'a> = dyn Fn(Family, &[u8], &[u8]) -> bool + 'a;

/// The effects after which each row lives in one place, and each summary has its segment, its owner and its markers.
///
/// `logged` has a row for each key that the replayed log puts or deletes. Those keys are current, and so are sound rows. A row that is
/// deleted for being outdated may have owned summaries, which a second call finds.
pub fn repair_index(tablet: &dyn Read, logged: &dyn Read, is_sound: &IsSound<'_>) -> Result<Vec<Effect>, ReadError> {
    let (dropped, owners) = (outdated_summaries(tablet)?, owners_of_summaries(tablet)?);
    let (mut effects, mut marked, mut has_slabs, mut result) = (Vec::new(), BTreeSet::new(), false, Ok(()));
    index::scan_all(tablet, &mut |mut summary| {
        let (key, before, owner) = (summary.key(), summary.live_rows(), owner_of(&summary));
        if !dropped.contains(&key) {
            result = remove_doubles(&mut summary, [tablet, logged], is_sound).map(|deletes| effects.extend(deletes));
        }
        if dropped.contains(&key) || summary.live_rows() == 0 || owner.is_some_and(|owner| !owners.contains(&owner)) {
            effects.push(Effect::Delete { family: Family::Data, key });
        } else {
            effects.extend((summary.live_rows() < before).then(|| Effect::Put { family: Family::Data, key, value: summary.encode() }));
            marked.extend(owner.map(slab::payload_marker));
            has_slabs = true;
        }
        if result.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    result?;
    tablet.scan(Family::Data, slab::INDEX_BEGIN, slab::INDEX_END, &mut |key, value| {
        if value.is_empty() && !marked.remove(key) {
            effects.push(Effect::Delete { family: Family::Data, key: Bytes::copy_from_slice(key) });
        }
        ControlFlow::Continue(())
    })?;
    effects.extend(marked.into_iter().map(|key| Effect::Put { family: Family::Data, key, value: Bytes::new() }));
    effects.extend(has_slabs.then(|| Effect::Put { family: Family::Meta, key: slab::SHARD_MARKER.into(), value: Bytes::new() }));
    Ok(effects)
}

/// Decides where each row lives that matches a fingerprint of the summary. Returns the deletes of local rows.
fn remove_doubles(summary: &mut Summary, [tablet, logged]: [&dyn Read; 2], is_sound: &IsSound<'_>) -> Result<Vec<Effect>, ReadError> {
    let is_current =
        |family, key: &[u8], value: &[u8]| Ok::<_, ReadError>(logged.get(family, key)?.is_some() || is_sound(family, key, value));
    let matches_in = |rows: &dyn Read, summary: &Summary| {
        let mut matches = Vec::new();
        let scanned = rows.scan(summary.family, &summary.first, &summary.end(), &mut |key, value| {
            matches.extend(summary.may_hold(key).then(|| (Bytes::copy_from_slice(key), value.to_vec())));
            ControlFlow::Continue(())
        });
        scanned.map(|()| matches)
    };
    let (local, mut deletes) = (matches_in(tablet, summary)?, Vec::new());
    if is_current(Family::Data, &summary.key(), &summary.encode())? {
        // A current row only shares its fingerprint with another one. Any other is taken for the version that has moved.
        for (key, value) in local {
            if !is_current(summary.family, &key, &value)? {
                deletes.push(Effect::Delete { family: summary.family, key });
            }
        }
    } else {
        // The summary may be from before these rows came home. Those that the log has deleted since must not come back.
        local.into_iter().chain(matches_in(logged, summary)?).for_each(|(key, _)| summary.forget_key(&key));
    }
    Ok(deletes)
}

fn owner_of(summary: &Summary) -> Option<Prefix> {
    Prefix::of(&summary.last).filter(|_| summary.family == Family::Data)
}

/// The keys of summaries whose segment is gone, or that overlap a summary in a later segment.
fn outdated_summaries(tablet: &dyn Read) -> Result<BTreeSet<Bytes>, ReadError> {
    let (segments, mut outdated) = (segments_from(tablet, 0)?, BTreeSet::new());
    // The summaries of the present zone that are kept so far: their keys and segments.
    let mut kept = Vec::<(Bytes, u32)>::new();
    index::scan_all(tablet, &mut |summary| {
        let (key, number) = (summary.key(), summary.stub.segment);
        let [zone, first] = [slab::zone(summary.family, &summary.last), &summary.first].map(|key| slab::index_key(summary.family, key));
        if kept.last().is_some_and(|(other, _)| !other.starts_with(&zone)) {
            kept.clear();
        }
        let apart = kept.partition_point(|(other, _)| *other < first);
        let is_attached = segments.get(&number).is_some_and(|segment| segment.detached == Hlc::ZERO);
        if is_attached && kept[apart..].iter().all(|(_, other)| *other < number) {
            outdated.extend(kept.drain(apart..).map(|(other, _)| other));
            kept.push((key, number));
        } else {
            outdated.insert(key);
        }
        ControlFlow::Continue(())
    })?;
    Ok(outdated)
}

/// The payloads that have summaries, and that a record names.
fn owners_of_summaries(tablet: &dyn Read) -> Result<BTreeSet<Prefix>, ReadError> {
    let (mut with_summaries, mut owners) = (BTreeSet::new(), BTreeSet::new());
    index::scan_all(tablet, &mut |summary| {
        with_summaries.extend(owner_of(&summary));
        ControlFlow::Continue(())
    })?;
    tablet.scan(Family::Meta, record::CLIENTS_BEGIN, record::CLIENTS_END, &mut |meta_key, value| {
        if let Ok(Head { payload: Some(Payload::Under(id)), .. }) = Head::decode(meta_key, value) {
            owners.extend(with_summaries.take(&Prefix::new(meta_key, id)));
        }
        if with_summaries.is_empty() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    Ok(owners)
}
