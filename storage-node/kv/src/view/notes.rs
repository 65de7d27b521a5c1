//! A command's part in the [change stream](crate::format::change_stream): it obeys the shard's role, and leaves a note behind each record.

use super::View;
use crate::{
    Effect, ErrorReply, Failure, Family, Read, ReadError,
    format::{
        change_stream::{self, Note, NoteKind, Role, STATE_KEY, State, VIRTUAL},
        mirror::ShardStatus,
        record,
    },
};
use bytes::Bytes;
use strata_base::FeatureLevel;

/// What a command remembers for its notes.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The shard's role, once it was read.
    role: Option<Role>,
    /// The place among the effects of the first note that awaits its operation.
    pub(super) unnamed: Option<usize>,
    /// See [`Note::origin`].
    pub(super) origin: u64,
}

impl View<'_> {
    /// The row of the stream's state, which may be that of a restore's source.
    pub(crate) fn stored_stream(&self) -> Result<State, Failure> {
        let Some(value) = self.layered().get(Family::Meta, STATE_KEY)? else { return Ok(State::default()) };
        let corrupt = || ReadError::Corrupt { key: STATE_KEY.to_vec(), reason: "it is no state of a change stream that this build knows" };
        Ok(State::decode(&value).ok_or_else(corrupt)?)
    }

    pub(crate) fn put_stream(&mut self, state: &State) -> Result<(), Failure> {
        self.write(Effect::Put { family: Family::Meta, key: Bytes::from_static(STATE_KEY), value: state.encode() })
    }

    /// None if the shard has no stream.
    pub(crate) fn stream_status(&self) -> Result<Option<ShardStatus>, Failure> {
        let state = Some(self.stored_stream()?).filter(|state| state.stream == self.facts.stream && state.role != Role::Off);
        Ok(state.map(|state| ShardStatus { slots: self.facts.slots, applied: self.facts.applied, state }))
    }

    pub(crate) fn role(&mut self) -> Result<Role, Failure> {
        if self.facts.may_stream && self.notes.role.is_none() {
            let state = self.stored_stream()?;
            let is_own = [self.facts.stream, change_stream::provisional(self.facts.stream)].contains(&state.stream);
            self.notes.role = Some(if is_own { state.role } else { Role::Off });
        }
        Ok(self.notes.role.unwrap_or_default())
    }

    pub(crate) fn is_standby(&mut self) -> Result<bool, Failure> {
        Ok(self.role()? == Role::Standby)
    }

    /// Refuses a client's write to a standby. `is_write` is asked only where the shard may have a stream.
    pub(crate) fn check_role(&mut self, is_write: impl FnOnce() -> bool) -> Result<(), Failure> {
        let is_refused = self.facts.may_stream && is_write() && self.is_standby()?;
        if is_refused { Err(ErrorReply::STANDBY.into()) } else { Ok(()) }
    }

    /// Refuses to take the change stream for a stored one, which would look empty.
    pub(super) fn check_not_virtual(&self, key: &[u8]) -> Result<(), Failure> {
        if change_stream::is_name(key) && self.stream_status()?.is_some() { Err(VIRTUAL.into()) } else { Ok(()) }
    }

    /// Makes the last effects a change. [`View::name_notes`] must follow.
    pub(super) fn note(&mut self, kind: NoteKind) -> Result<(), Failure> {
        if self.role()? == Role::Off {
            return Ok(());
        }
        self.notes.unnamed.get_or_insert(self.effects.len());
        self.write(Effect::Note(Note { kind, operation: Bytes::new(), origin: self.notes.origin }))
    }

    /// Makes the last effect, which wrote or removed a side record, a change for mirrors. It is no event, and so has no operation.
    pub(crate) fn note_side(&mut self) -> Result<(), Failure> {
        if self.facts.level < FeatureLevel::MIRRORED_SIDES || self.role()? != Role::Primary {
            return Ok(());
        }
        self.write(Effect::Note(Note { kind: NoteKind::Side, operation: Bytes::new(), origin: 0 }))
    }

    /// Gives the new notes their operations, by the key of each and whether it exists now.
    pub(super) fn name_notes(&mut self, operation: impl Fn(&Bytes, bool) -> Bytes) {
        let Some(first) = self.notes.unnamed.take() else { return };
        // A key that was removed to be written anew has one event.
        let mut replaced = None;
        for at in (first..self.effects.len()).rev() {
            let (before, [Effect::Note(note), ..]) = self.effects.split_at_mut(at) else { continue };
            let (meta_key, exists) = match before.last() {
                Some(Effect::Put { key, .. }) => (key.clone(), true),
                Some(Effect::Delete { key, .. }) => (key.clone(), false),
                _ => (Bytes::new(), false),
            };
            if note.kind != NoteKind::Side && replaced.as_ref() != Some(&meta_key) {
                note.operation = operation(&meta_key.slice_ref(record::user_key(&meta_key).unwrap_or_default()), exists);
                replaced = (note.kind == NoteKind::Whole).then_some(meta_key);
            }
        }
    }
}
