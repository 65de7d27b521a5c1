//! Shrinks the last entry of a write with many small values. These normally lie in their records, and records cannot be staged.
//!
//! 1. A record that the command writes again is dropped, unless the change stream needs it for an event.
//! 2. Values move out of their records into rows under new ids, as if they had grown. Such rows can be staged.
//!
//! The largest values move first, and only as many as must: a moved value costs a second read, and its event does not show it.

use super::{Staging, guard, new_payload};
use crate::{
    Effect, Facts, Family,
    format::record::{self, Body, Chunks, Collection, Elements, Payload, Prefix, Record},
};
use bytes::Bytes;
use std::{cmp::Reverse, collections::BTreeSet};
use strata_base::Hlc;

/// The size of the effect that deletes a guard, in bytes: its overhead, a time, a kind and a prefix.
const UNGUARD_BYTES: usize = 10 + 8 + 1 + Prefix::BYTES;

/// The size of the effect that writes one, in bytes. It also has a number of rows.
const GUARD_BYTES: usize = UNGUARD_BYTES + 8;

/// The meta key and the encoded record, if the effect writes a client's key.
pub(crate) fn written_record(effect: &Effect) -> Option<(&Bytes, &Bytes)> {
    let Effect::Put { family: Family::Meta, key, value } = effect else { return None };
    (record::database(key)? < record::DATABASES).then_some((key, value))
}

/// By how many bytes the last entry shrinks if the value moves out of the record that an effect writes.
pub(crate) fn movable_bytes(effect: &Effect) -> usize {
    // The record gains an id, and that of a string also its length and the size of its chunks.
    const ID_BYTES: usize = 8;
    const CHUNKS_BYTES: usize = 9;
    let bytes = match written_record(effect).and_then(|(key, value)| Record::decode(key, value).ok()).map(|record| record.body) {
        Some(Body::String(value)) => value.len().saturating_sub(CHUNKS_BYTES),
        Some(Body::Collection(Collection { elements: Elements::Here(packed), .. })) => packed.as_bytes().len(),
        _ => 0,
    };
    bytes.saturating_sub(ID_BYTES + UNGUARD_BYTES)
}

/// Rewrites the effects of the command of this HLC so that its last entry fits. If that is impossible, [`split`](super::split) refuses them.
pub(crate) fn shrink(effects: &mut Vec<Effect>, hlc: Hlc, facts: &Facts, mut new_id: impl FnMut() -> Hlc) {
    let Staging::Here { bytes_max } = facts.staging else { return };
    if excess_bytes(effects, hlc, facts.effect_bytes_max) == 0 {
        return;
    }
    if !effects.iter().any(|effect| matches!(effect, Effect::Note(_))) {
        drop_rewritten(effects);
    }
    let (mut excess, mut bytes) = (excess_bytes(effects, hlc, facts.effect_bytes_max), bytes_of(effects));
    for Candidate { index, saved_bytes, is_replaced } in candidates(effects) {
        if excess == 0 {
            return;
        }
        let Some(Moved { record, prefix, rows }) = move_out(&effects[index], new_id(), facts.layout.chunk_bits) else { continue };
        bytes = bytes + record.size() + bytes_of(&rows) - effects[index].size();
        if bytes > bytes_max {
            return;
        }
        // The write that replaced the record saw no payload to release.
        effects.extend(is_replaced.then(|| guard(hlc, prefix, rows.len() as u64)));
        effects.extend(rows);
        effects[index] = record;
        excess = excess.saturating_sub(saved_bytes);
    }
}

fn bytes_of(effects: &[Effect]) -> usize {
    effects.iter().map(Effect::size).sum()
}

/// By how many bytes the last entry is too large.
fn excess_bytes(effects: &[Effect], hlc: Hlc, entry_bytes_max: usize) -> usize {
    if bytes_of(effects) <= entry_bytes_max {
        return 0;
    }
    let mut guarded = BTreeSet::new();
    let sizes = effects.iter().map(|effect| match new_payload(effect, hlc) {
        Some(prefix) => UNGUARD_BYTES * usize::from(guarded.insert(prefix)),
        None => effect.size(),
    });
    sizes.sum::<usize>().saturating_sub(entry_bytes_max)
}

/// Keeps only the last record of each key. That one stays even if the key is deleted afterwards, since WATCH must notice it.
fn drop_rewritten(effects: &mut Vec<Effect>) {
    let mut later = BTreeSet::new();
    effects.reverse();
    effects.retain(|effect| written_record(effect).is_none_or(|(key, _)| later.insert(key.clone())));
    effects.reverse();
}

/// A record whose value is worth moving.
struct Candidate {
    /// Its place among the effects.
    index: usize,
    saved_bytes: usize,
    /// Whether the command goes on to overwrite or delete it.
    is_replaced: bool,
}

/// Those that save most come first.
fn candidates(effects: &[Effect]) -> Vec<Candidate> {
    let (mut later, mut candidates) = (BTreeSet::new(), Vec::new());
    for (index, effect) in effects.iter().enumerate().rev() {
        let (Effect::Put { family: Family::Meta, key, .. } | Effect::Delete { family: Family::Meta, key }) = effect else { continue };
        let is_replaced = !later.insert(&key[..]);
        let saved_bytes = movable_bytes(effect).saturating_sub(if is_replaced { GUARD_BYTES } else { 0 });
        if saved_bytes > 0 {
            candidates.push(Candidate { index, saved_bytes, is_replaced });
        }
    }
    candidates.sort_by_key(|candidate| Reverse(candidate.saved_bytes));
    candidates
}

/// The effects that write a value under an id.
struct Moved {
    record: Effect,
    prefix: Prefix,
    rows: Vec<Effect>,
}

/// None unless the effect writes a record that holds its value.
fn move_out(effect: &Effect, id: Hlc, bits: u8) -> Option<Moved> {
    let (key, encoded) = written_record(effect)?;
    let (old, prefix, payload) = (Record::decode(key, encoded).ok()?, Prefix::new(key, id), Payload::Under(id));
    let row = |suffix: &[u8], value: &[u8]| Effect::Put { family: Family::Data, key: prefix.key(suffix), value: encoded.slice_ref(value) };
    let (body, rows): (Body, Vec<Effect>) = match &old.body {
        Body::String(value) => {
            let rows = value.chunks(1 << bits).zip(0..).map(|(chunk, number)| row(&record::chunk_key(number), chunk));
            (Body::Chunks(Chunks { payload, length: value.len() as u64, bits }), rows.collect())
        }
        Body::Collection(collection @ Collection { elements: Elements::Here(packed), .. }) => {
            let rows = packed.iter().map(|(suffix, value)| row(suffix, value));
            (Body::Collection(Collection { elements: Elements::Apart(payload), ..collection.clone() }), rows.collect())
        }
        Body::Chunks(_) | Body::Collection(_) => return None,
    };
    let value = Record { body, ..old }.encode();
    Some(Moved { record: Effect::Put { family: Family::Meta, key: key.clone(), value }, prefix, rows })
}
