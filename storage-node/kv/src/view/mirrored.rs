//! Applies the changes of another table. Records and rows are the source's; the ids of payloads are this shard's, so both tier on their own.
//!
//! Expired records count here, since the source may not have found them expired.

use super::{Gathered, View};
use crate::{
    Effect, ErrorReply, Failure, Family, Read,
    format::{
        change_stream::{Change, NoteKind},
        cold::Wanted,
        mirror::MALFORMED,
        record::{self, Due, Payload, Prefix, Record, SideKind, SideRecord},
    },
    limits,
    protocol::error::shown,
    view::staging::Staging,
};
use bytes::Bytes;
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

fn diverged(what: &str, key: &[u8]) -> Failure {
    let key = shown(key, limits::SHOWN_BYTES_MAX);
    ErrorReply::new(format!("MIRRORDIVERGED the standby lacks {what} of key {key:?}: seed or clone it again")).into()
}

impl View<'_> {
    /// Applies a change of a stream. Returns false if that takes another command.
    pub(crate) fn apply_mirrored(&mut self, origin: u64, change: &Change) -> Result<bool, Failure> {
        // A removal may take more effects here than at the source, where the value was cold.
        if self.effect_bytes > 0 && self.effect_bytes + change.size() > limits::EFFECT_BYTES_MAX.midpoint(limits::MIRRORED_BYTES_MAX) {
            return Ok(false);
        }
        (self.notes.origin, self.locks.apply) = (origin, false);
        self.facts.effect_bytes_max = limits::MIRRORED_BYTES_MAX;
        if let Staging::Here { bytes_max } = &mut self.facts.staging {
            *bytes_max = limits::MIRRORED_BYTES_MAX;
        }
        let slots = change.slots().overlap(self.facts.slots).ok_or(MALFORMED)?;
        match change.note.kind {
            NoteKind::Flush { database, .. } => return self.flush_slots(database, slots, limits::MIRROR_FLUSH_KEYS_MAX),
            NoteKind::Staged => self.apply_part(change)?,
            NoteKind::Whole | NoteKind::Patch => self.apply_write(change)?,
            NoteKind::Side if planted(Mistake::SidesUnmirrored) => {}
            NoteKind::Side => self.apply_side(change)?,
            NoteKind::RenamedAway => {}
            NoteKind::Renamed => {
                let (key, new_key) = (self.enter(&change.previous_key)?, self.enter(&change.key)?);
                let record = self.load_stored(key)?.ok_or_else(|| diverged("the value", key))?;
                self.rename(key, record, new_key)?;
                self.name_notes(|_, exists| if exists { "rename_to".into() } else { "rename_from".into() });
            }
            NoteKind::Reset => return Err(MALFORMED.into()),
        }
        self.name_notes(|_, _| change.note.operation.clone());
        self.written.clear();
        Ok(true)
    }

    /// Adds what later changes will need from the bucket. One by one, a large batch could take so long that the first are cold again.
    pub(crate) fn add_wanted(&mut self, wanted: &mut Vec<Wanted>, later: &[Change]) -> Result<(), Failure> {
        let mut gathered = Gathered::default();
        gathered.add(std::mem::take(wanted));
        for change in later.iter().filter(|change| matches!(change.note.kind, NoteKind::Whole | NoteKind::Patch | NoteKind::Renamed)) {
            if gathered.len() >= limits::MIRROR_THAWS_MAX {
                break;
            }
            let (key, is_patch) = (self.enter(&change.key)?, change.note.kind == NoteKind::Patch && !change.rows.is_empty());
            let Some(record) = self.gather_key(key, is_patch, &mut gathered)? else { continue };
            let Some(id) = record.body.id().filter(|_| is_patch) else { continue };
            for row in &change.rows {
                if let (Effect::Put { key, .. } | Effect::Delete { key, .. }, ..limits::MIRROR_THAWS_MAX) = (row, gathered.len()) {
                    let own = Prefix::new(&change.key, id).key(key.get(Prefix::BYTES..).ok_or(MALFORMED)?);
                    gathered.catch(self.rows().get(Family::Data, &own))?;
                }
            }
        }
        *wanted = gathered.into();
        Ok(())
    }

    /// Selects the database of a meta key, and returns its user key.
    fn enter<'k>(&mut self, meta_key: &'k [u8]) -> Result<&'k [u8], ErrorReply> {
        self.select(record::database(meta_key).filter(|database| *database < record::DATABASES).ok_or(MALFORMED)?);
        record::user_key(meta_key).filter(|key| self.keyspace.meta_key(key) == meta_key).ok_or(MALFORMED)
    }

    fn apply_write(&mut self, change: &Change) -> Result<(), Failure> {
        let key = self.enter(&change.key)?;
        if change.record.is_empty() {
            return self.delete(key).map(drop);
        }
        let mut record = Record::decode(&change.key, &change.record).map_err(|_| MALFORMED)?;
        if record.body.payload().is_some() {
            let payload = match record.body.id() {
                _ if change.note.kind == NoteKind::Patch => self.payload_to_patch(key, change, &record)?,
                Some(id) if change.is_staged => Payload::Under(self.adopt_parts(key, Prefix::new(&change.key, id))?),
                Some(_) => Payload::Under(self.new_id()),
                None => return Err(MALFORMED.into()),
            };
            if let Payload::Under(id) = payload {
                self.apply_rows(Prefix::new(&change.key, id), &change.rows)?;
            }
            record.body = record.body.moved_to(payload);
        }
        self.put_record(key, Record { hlc: self.hlc, read_minute: None, ..record })
    }

    /// A lock or a reply keeps the expire time that the source gave it. Each side removes it by itself then.
    fn apply_side(&mut self, Change { key, record, .. }: &Change) -> Result<(), Failure> {
        let kind = SideKind::of(key).filter(|kind| *kind != SideKind::Staged && record::place(key).is_some()).ok_or(MALFORMED)?;
        let decode = || SideRecord::decode(key, record.clone()).ok().filter(|side| side.expire_ms <= Hlc::MAX.millis()).ok_or(MALFORMED);
        // The leader's search for due records never goes back, so one that has expired on its way is not stored.
        match (!record.is_empty()).then(decode).transpose()?.filter(|side| side.expire_ms >= self.now_ms()) {
            Some(side) => self.put_side(kind, key.clone(), &side),
            None => self.stored_side(key)?.map_or(Ok(()), |old| self.remove_side(key.clone(), old.expire_ms)),
        }
    }

    fn payload_to_patch(&mut self, key: &[u8], change: &Change, new: &Record) -> Result<Payload, Failure> {
        let old = self.load_stored(key)?.filter(|old| old.body.type_name() == new.body.type_name());
        match old.and_then(|old| old.body.payload()).ok_or_else(|| diverged("the value", key))? {
            Payload::Frozen(stub) if !change.rows.is_empty() || new.body.fields_due_ms().is_some() => {
                let frame = self.frame(&change.key, stub)?;
                self.write_payload(&change.key, &frame).map(Payload::Under)
            }
            payload => Ok(payload),
        }
    }

    fn apply_rows(&mut self, prefix: Prefix, rows: &[Effect]) -> Result<(), Failure> {
        let (family, own) = (Family::Data, |key: &Bytes| key.get(Prefix::BYTES..).map(|row| prefix.key(row)).ok_or(MALFORMED));
        for row in rows {
            self.write(match row {
                Effect::Put { key, value, .. } => Effect::Put { family, key: own(key)?, value: value.clone() },
                Effect::Delete { key, .. } => Effect::Delete { family, key: own(key)? },
                Effect::DeleteRange { from, to, .. } if own(from)? <= own(to)? => {
                    Effect::DeleteRange { family, from: own(from)?, to: own(to)? }
                }
                _ => return Err(MALFORMED.into()),
            })?;
        }
        Ok(())
    }

    /// Gathers a staged value under a guard. Without its first part nothing is kept, and a record that names it fails.
    fn apply_part(&mut self, change: &Change) -> Result<(), Failure> {
        let source = Prefix::of(&change.key).filter(|_| change.key[0] < record::DATABASES).ok_or(MALFORMED)?;
        if !change.record.is_empty() {
            let (id, expire_ms) = (self.new_id(), self.now_ms() + limits::MIRROR_STAGED_MILLIS);
            let guard = record::due_key(expire_ms, Due::Payload(Prefix::new(&change.key, id)));
            self.write(Effect::Put { family: Family::Due, key: guard, value: change.record.clone() })?;
            self.put_side(
                SideKind::Staged,
                record::staged_key(source),
                &SideRecord { expire_ms, number: id.as_u64(), bytes: Bytes::new() },
            )?;
        }
        match self.living_side(&record::staged_key(source))? {
            Some(side) => self.apply_rows(Prefix::new(&change.key, Hlc::from_u64(side.number)), &change.rows),
            None => Ok(()),
        }
    }

    fn adopt_parts(&mut self, key: &[u8], source: Prefix) -> Result<Hlc, Failure> {
        let side = self.living_side(&record::staged_key(source))?.ok_or_else(|| diverged("the first part of the large value", key))?;
        let id = Hlc::from_u64(side.number);
        self.drop_due(side.expire_ms, Due::Payload(Prefix::new(&self.locate(key), id)))?;
        // The source's entry had no room for this. A large command leaves it to expiry, so that it stays in one piece here.
        if self.effect_bytes <= limits::MIRROR_BATCH_BYTES {
            self.remove_side(record::staged_key(source), side.expire_ms)?;
        }
        Ok(id)
    }
}
