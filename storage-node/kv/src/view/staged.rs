//! A command's part in [staging](crate::view::staging): it counts what its last entry must hold, and shrinks that entry at its end.

use super::View;
use crate::{
    Effect, ErrorReply, Failure, Family,
    format::change_stream::Role,
    view::staging::{self, Staging, last_entry},
};

impl View<'_> {
    /// The most bytes of effects that the command may have in all.
    pub fn result_bytes_max(&self) -> usize {
        if let Staging::Here { bytes_max } = self.facts.staging { bytes_max } else { self.facts.effect_bytes_max }
    }

    /// Refuses a new value that is too large, before it is gathered.
    pub fn check_result_size(&self, bytes: usize) -> Result<(), ErrorReply> {
        if bytes > self.result_bytes_max() { Err(ErrorReply::TOO_MUCH_AT_ONCE) } else { Ok(()) }
    }

    /// Whether a command that is too large here may be staged on another thread.
    pub(crate) fn may_stage_elsewhere(&self) -> bool {
        self.facts.staging == Staging::Elsewhere
    }

    /// How many bytes staging can keep out of the last entry: of the next effect, and of a record of this command that it overwrites.
    pub(super) fn spared_bytes(&mut self, effect: &Effect) -> Result<usize, Failure> {
        let Some((key, _)) = last_entry::written_record(effect) else {
            return Ok(staging::new_payload(effect, self.hlc).map_or(0, |_| effect.size()));
        };
        let mut bytes = last_entry::movable_bytes(effect);
        if self.role()? == Role::Off
            && let Some(Some(value)) = self.overlay.proposed(Family::Meta, key)
        {
            let earlier = Effect::Put { family: Family::Meta, key: key.clone(), value: value.clone() };
            bytes += earlier.size() - last_entry::movable_bytes(&earlier);
        }
        Ok(bytes)
    }

    /// Whether the node has memory for so many further effects, of this size together. After a refusal the command's result is discarded.
    pub(crate) fn may_write(&self, effects: usize, bytes: usize) -> bool {
        /// The memory of an effect beside its key and value: its places in the list, the overlay and the overlay's journal.
        const EFFECT_BYTES: usize = 384;
        self.tablet.may_write(self.effect_bytes + bytes + (self.effects.len() + effects) * EFFECT_BYTES)
    }

    /// No read may follow, since the overlay does not learn of it.
    pub(super) fn shrink_last_entry(&mut self) {
        if self.staged_bytes > 0 {
            let (mut effects, hlc, facts) = (std::mem::take(&mut self.effects), self.hlc, self.facts);
            last_entry::shrink(&mut effects, hlc, &facts, || self.new_id());
            self.effects = effects;
        }
    }
}
