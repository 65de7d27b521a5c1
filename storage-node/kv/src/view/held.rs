//! A command's part in [holds](super::holds): it stops at the keys that others hold, and a transaction across shards gathers its own.

use super::{
    View,
    holds::{Draft, Hold, HoldChange, Holds, NO_HOLDS, Permit, Stage},
    load::client_key,
    staging::Staging,
};
use crate::{
    Effect, ErrorReply, Failure, Family, ReadError,
    format::{
        record::{self, Prefix},
        slab,
    },
    limits,
    protocol::publication::Publication,
};
use bytes::Bytes;
use std::{cell::Cell, collections::BTreeMap, sync::Arc};
use strata_base::planted::{Mistake, planted};

/// The memory of a held key or of a publication beside its own bytes. It also covers their lengths in an intent.
const ITEM_BYTES: usize = 96;

/// Says of a meta key whose record was just read whether no transaction can have held it.
pub type ClearCheck<'a> = dyn Fn(&[u8]) -> bool + 'a;

/// What a command knows of holds.
pub(super) struct Access<'a> {
    table: &'a Holds,
    /// Stands in for the table outside the leader's queue.
    is_clear: Option<&'a ClearCheck<'a>>,
    reservation: Option<Box<Reservation>>,
    pub(super) change: Option<Box<HoldChange>>,
}

impl Default for Access<'_> {
    fn default() -> Self {
        Access { table: &NO_HOLDS, is_clear: None, reservation: None, change: None }
    }
}

impl Access<'_> {
    /// Within a hold: when the key that was looked up last was first held, in milliseconds since the Unix epoch.
    pub(super) fn held_since_ms(&self) -> Option<u64> {
        self.reservation.as_ref().map(|reservation| reservation.now_ms)
    }

    /// Whether the hold of another transaction keeps the command from a key.
    fn blocks(&self, meta_key: &[u8], is_shared: bool) -> bool {
        self.table.blocks(meta_key, is_shared) && self.reservation.as_ref().is_none_or(|own| !own.keys.contains_key(meta_key))
    }
}

/// A hold while its calls are evaluated.
struct Reservation {
    is_shared: bool,
    /// Every key that they have looked up, with the time at which they first did. No key expires for them after that.
    keys: BTreeMap<Bytes, u64>,
    /// That time of the key that was looked up last.
    now_ms: u64,
    /// The earliest expire time that they have found not to be past.
    first_expiry_ms: Cell<u64>,
}

impl<'a> View<'a> {
    /// The same view on a leader with these holds.
    pub fn with_holds(mut self, holds: &'a Holds) -> View<'a> {
        self.access.table = holds;
        self
    }

    /// The same view for a read that cannot see the leader's holds.
    pub fn with_clear_check(mut self, is_clear: &'a ClearCheck<'a>) -> View<'a> {
        self.access.is_clear = Some(is_clear);
        self
    }

    /// The command has read the record of a key.
    pub(super) fn check_clear(&self, meta_key: &Bytes) -> Result<(), ReadError> {
        if self.access.is_clear.is_none_or(|is_clear| is_clear(meta_key)) { Ok(()) } else { Err(ReadError::Held(Some(meta_key.clone()))) }
    }

    /// [Loads](Holds::load) the holds of the shard's rows.
    pub fn load_holds(&self) -> Result<Holds, ReadError> {
        Holds::load(&self.layered())
    }

    pub(crate) fn holds(&self) -> &'a Holds {
        self.access.table
    }

    /// Whether any transaction holds a key. Upkeep passes over such keys.
    pub(crate) fn is_held(&self, meta_key: &[u8]) -> bool {
        self.access.blocks(meta_key, false)
    }

    /// Whether stored effects change the summaries of the payload that has this row. None of its slabs may come home then.
    pub(crate) fn are_slabs_held(&self, data_key: &[u8]) -> bool {
        !self.access.table.is_empty() && Prefix::of(data_key).is_some_and(|prefix| self.is_held(&slab::payload_marker(prefix)))
    }

    /// Fails while any transaction holds a key.
    pub(crate) fn check_not_held(&self, meta_key: &Bytes) -> Result<(), ReadError> {
        if self.is_held(meta_key) { Err(ReadError::Held(Some(meta_key.clone()))) } else { Ok(()) }
    }

    /// The command looks a key up.
    pub(super) fn touch(&mut self, meta_key: &Bytes) -> Result<(), ReadError> {
        if self.access.blocks(meta_key, self.access.reservation.as_ref().is_none_or(|reservation| reservation.is_shared)) {
            return Err(ReadError::Held(Some(meta_key.clone())));
        }
        if let Some(reservation) = &mut self.access.reservation {
            reservation.now_ms = *reservation.keys.entry(meta_key.clone()).or_insert(self.hlc.millis());
        }
        Ok(())
    }

    /// Refuses an effect on the record of a held key. Whoever changes a payload writes its record, too.
    pub(super) fn check_effect_not_held(&self, effect: &Effect) -> Result<(), ReadError> {
        match effect {
            Effect::Delete { .. } if planted(Mistake::SlabOverHeldKey) => Ok(()),
            Effect::Put { family: Family::Meta, key, .. } | Effect::Delete { family: Family::Meta, key } => self.check_not_held(key),
            Effect::DeleteRange { family: Family::Meta, from, to } if self.access.table.has_key_between(from, to) => {
                Err(ReadError::Held(None))
            }
            _ => Ok(()),
        }
    }

    /// The command has seen something that expires later.
    pub(super) fn note_future_expiry(&self, expire_ms: u64) {
        self.valid_until_ms.set(Some(self.valid_until_ms.get().map_or(expire_ms, |until_ms| until_ms.min(expire_ms))));
        if let Some(reservation) = &self.access.reservation {
            reservation.first_expiry_ms.set(reservation.first_expiry_ms.get().min(expire_ms));
        }
    }

    /// Whether the calls under evaluation are those of a hold.
    pub(crate) fn is_reserving(&self) -> bool {
        self.access.reservation.is_some()
    }

    /// Runs `evaluate` in private, behind the calls of an `earlier` hold. Returns its result with a hold on all keys that any of them has
    /// looked up. The view keeps no effect. It [needs a tick](super::Evaluation::needs_tick) if they have seen what a read by lease may not see yet.
    pub(crate) fn reserve_keys<R>(
        &mut self,
        is_shared: bool,
        earlier: Option<(&Hold, &Draft)>,
        evaluate: impl FnOnce(&mut View<'a>) -> Result<R, Failure>,
    ) -> Result<(R, Hold), Failure> {
        // The rows of a staged write would be applied before the transaction is decided.
        if let Staging::Here { .. } = self.facts.staging {
            self.facts.staging = Staging::Off;
        }
        let permit = Permit(self.random());
        let mut reservation = Reservation { is_shared, keys: BTreeMap::new(), now_ms: self.now_ms(), first_expiry_ms: Cell::new(u64::MAX) };
        if let Some((hold, draft)) = earlier {
            reservation.keys = hold.keys.iter().cloned().zip(draft.held_since_ms.iter().copied()).collect();
            reservation.first_expiry_ms.set(draft.valid_until_ms);
            self.write_reserved(draft.effects.iter().cloned(), draft.told.iter().cloned());
        }
        self.access.reservation = Some(Box::new(reservation));
        let result = evaluate(self).inspect_err(|_| self.undo());
        let Reservation { mut keys, first_expiry_ms, .. } = *self.access.reservation.take().expect("it was just set");
        let result = result?;

        let (effects, told) = self.take_effects();
        let is_on_held_key = |effect: &Effect| record_of(effect).is_none_or(|key| keys.contains_key(key));
        assert!(effects.iter().all(is_on_held_key), "a call that may span shards writes only records that it has looked up");
        if self.has_unapplied_write(keys.keys()) {
            self.needs_tick.set(true);
        }
        keys.extend(effects.iter().filter_map(slabs_of).map(|marker| (marker, 0)));
        // Readers pass a shared hold, and may see a key expire that this transaction has seen alive.
        let valid_until_ms = if is_shared { first_expiry_ms.get() } else { u64::MAX };
        let (keys, held_since_ms): (Vec<Bytes>, Vec<u64>) = keys.into_iter().unzip();
        let draft = Draft { permit, effects, told, valid_until_ms, held_since_ms };
        let bytes = size_of_hold(&keys, &draft);
        if bytes > if draft.has_effects() { self.facts.effect_bytes_max } else { limits::HELD_BYTES_MAX } {
            return Err(TOO_LARGE.into());
        }
        Ok((result, Hold { keys: keys.into(), is_shared, bytes, stage: Stage::Open(Arc::new(draft)) }))
    }

    /// Whether the overlay changes the record or the lock of any of these keys. Whoever changes a payload writes its record, too.
    fn has_unapplied_write<'k>(&self, mut meta_keys: impl Iterator<Item = &'k Bytes>) -> bool {
        let is_changed = |key: &[u8]| self.overlay.changes(Family::Meta, key);
        !self.overlay.is_empty() && meta_keys.any(|key| is_changed(key) || is_changed(&record::lock_key(key)))
    }

    /// Takes back what the command has written. The ids of its payloads stay taken.
    fn take_effects(&mut self) -> (Vec<Effect>, Vec<Publication>) {
        self.settle_counts();
        let (taken, ids) = ((std::mem::take(&mut self.effects), std::mem::take(&mut self.told)), self.ids);
        self.step_key = self.last.take().map(|(key, _)| key);
        self.undo();
        self.ids = ids;
        taken
    }

    /// Adds effects whose limits and keys a hold has checked. This cannot fail, so a prepared transaction can always commit.
    pub(crate) fn write_reserved(&mut self, effects: impl IntoIterator<Item = Effect>, told: impl IntoIterator<Item = Publication>) {
        self.last = None;
        for effect in effects {
            self.step_key = self.step_key.take().or_else(|| record_of(&effect).filter(|key| client_key(key).is_some()).cloned());
            self.overlay.record(&effect);
            self.effects.push(effect);
        }
        self.told.extend(told);
    }

    /// A Hold that does not wait has met another one.
    pub(crate) fn count_conflict(&self, meta_key: Option<&[u8]>) {
        self.facts
            .node
            .filter(|_| !self.facts.is_prefetch)
            .into_iter()
            .for_each(|(node, table)| node.count_conflict(table, meta_key, false));
    }

    pub(crate) fn change_holds(&mut self, change: HoldChange) {
        self.access.change = Some(Box::new(change));
    }
}

const TOO_LARGE: ErrorReply = ErrorReply::fixed(
    "ERR the keys and writes of a transaction across shards exceed 12 MiB in a shard that it changes, or 64 MiB in another: split it",
);

fn record_of(effect: &Effect) -> Option<&Bytes> {
    match effect {
        Effect::Put { family: Family::Meta, key, .. }
        | Effect::Delete { family: Family::Meta, key }
        | Effect::DeleteRange { family: Family::Meta, from: key, .. } => Some(key),
        _ => None,
    }
}

/// The marker of the payload whose summaries an effect changes. It is held like a key.
fn slabs_of(effect: &Effect) -> Option<Bytes> {
    let (Effect::Delete { family: Family::Data, key } | Effect::DeleteRange { family: Family::Data, from: key, .. }) = effect else {
        return None;
    };
    Prefix::of(slab::split_index_key(key)?.1).map(slab::payload_marker)
}

fn size_of_hold(keys: &[Bytes], draft: &Draft) -> usize {
    let items = keys.iter().map(Bytes::len).chain(draft.told.iter().map(|told| told.channel.len() + told.message.len()));
    items.map(|bytes| bytes + ITEM_BYTES).chain(draft.effects.iter().map(Effect::size)).sum()
}
