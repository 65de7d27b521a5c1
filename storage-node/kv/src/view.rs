//! The view: what one command sees, and what it does to it.

use crate::{
    Counts, Effect, ErrorReply, Failure, Family, Layered, Overlay, Read,
    format::{
        change_stream::NoteKind,
        cold::Wanted,
        record::{self, Body, Due, Head, Keyspace, Payload, Prefix, Record},
    },
    limits,
    protocol::{publication::Publication, slot},
};
use bytes::Bytes;
use notifications::{Event, Written};
use random::Stream;
use staging::Staging;
use std::{cell::Cell, ops::ControlFlow, sync::Arc};
use strata_base::{
    FeatureLevel, Hlc, SlotRange, TableId,
    planted::{Mistake, planted},
};

mod budget;
pub(crate) mod draw;
mod due;
mod elements;
mod expiring;
mod facts;
mod flush;
mod foreign;
mod frozen;
mod groups;
mod hashes;
mod held;
pub mod holds;
pub(crate) mod index;
mod key_scans;
mod libraries;
mod lists;
pub mod load;
mod lookup;
mod memory;
mod mirrored;
mod notes;
mod notices;
pub mod notifications;
pub(crate) mod overlay;
pub(crate) mod random;
pub(crate) mod ranges;
mod ranks;
mod renewal;
mod rows;
mod runs;
pub mod scripts;
mod sets;
mod side;
mod sizes;
mod slabs;
mod sorted_sets;
mod spans;
mod sparse;
mod staged;
pub mod staging;
mod stale;
mod streams;
mod strings;
mod values;
mod wanted;

pub(crate) use budget::Budget;
pub use elements::Members;
pub(crate) use facts::Permissions;
pub use facts::{Evaluation, Facts, Layout, LocalNode, LogArchived, Lookups};
pub use frozen::WithFrames;
pub(crate) use groups::Group;
pub(crate) use hashes::split_element;
pub use hashes::{Field, FieldVisitor};
pub use held::ClearCheck;
pub(crate) use lists::ITEM_BYTES;
pub use lists::{ItemVisitor, Position, Side};
pub use sets::SetVisitor;
pub use sorted_sets::{FallibleVisitor, MemberVisitor, NameCut, Span, score_bytes, score_of};
pub use sparse::{PartVisitor, SparseString};
pub(crate) use streams::split_fields;
pub use strings::string_length;
pub use values::ValueVisitor;
pub(crate) use wanted::Gathered;

/// One command's window on a shard: reads through overlay and tablet, and collects effects.
///
/// Effects are visible to the reads that follow, in this command and in later ones of the round. A command that fails has none: whoever
/// evaluates it calls [`View::undo`], as [`crate::command::Call::try_evaluate`] does.
pub struct View<'a> {
    tablet: &'a dyn Read,
    overlay: &'a mut Overlay,
    hlc: Hlc,
    facts: Facts,
    /// What the user of the command may do, unless it is everything.
    pub(crate) rights: Option<Arc<dyn Permissions>>,
    pub(crate) reach: scripts::Reach<'a>,
    pub(crate) locks: side::Locks,
    /// See [`Evaluation::has_stored_reply`].
    pub(crate) has_stored_reply: bool,
    access: held::Access<'a>,
    hot_keys: Option<&'a dyn load::HotKeys>,
    /// A meta key that this step of a transaction across shards has held or written.
    step_key: Option<Bytes>,
    notes: notes::Notes,
    markers: rows::Markers,
    passed: wanted::Passed,
    /// The slabs that sweeps wait for.
    pub(crate) awaited: Vec<Wanted>,
    keyspace: Keyspace,
    effects: Vec<Effect>,
    effect_bytes: usize,
    /// How many of these bytes need not be in the last entry, at best.
    staged_bytes: usize,
    /// How many ids were given out.
    ids: u64,
    /// How many keys more there are in the database since it was selected, and how many of them have a time to live.
    keys: i64,
    expires: i64,
    /// Reads see it, too: a field that they do not show may have expired.
    needs_tick: Cell<bool>,
    /// See [`Evaluation::valid_until_ms`].
    valid_until_ms: Cell<Option<u64>>,
    waits: bool,
    /// The instructions that its scripts have taken.
    pub(crate) script_steps: u64,
    pub(crate) script_memory: scripts::MemoryUse,
    pub(crate) script_time: scripts::ScriptTime,
    used: Vec<Bytes>,
    /// Keys that the call under evaluation wrote, where somebody wants to hear of it.
    written: Vec<Written>,
    told: Vec<Publication>,
    lookups: Lookups,
    /// Whether the call under evaluation counts its lookups, and whether the record read last is counted.
    counts_lookups: bool,
    is_last_counted: bool,
    /// The record read last, expired or not, with its meta key: most commands write the key they have just read, so it is hashed once and
    /// read once.
    last: Option<(Bytes, Option<Record>)>,
}

/// A moment within a command.
#[derive(Clone, Debug)]
pub(crate) struct Savepoint {
    overlay: overlay::Savepoint,
    keyspace: Keyspace,
    told: usize,
    effects: usize,
    effect_bytes: usize,
    staged_bytes: usize,
    keys: i64,
    expires: i64,
}

/// Sees an encoded meta key and the head of its record (`None` where it is expired), and says whether to go on.
pub type KeyVisitor<'a> = dyn FnMut(&[u8], Option<&Head>) -> ControlFlow<()> + 'a;

impl<'a> View<'a> {
    /// A view for a command that took `hlc`.
    pub fn new(tablet: &'a dyn Read, overlay: &'a mut Overlay, hlc: Hlc) -> View<'a> {
        View::with_facts(tablet, overlay, hlc, Facts::default())
    }

    /// A view for a command that took `hlc`, with what the host knows beside the store.
    pub fn with_facts(tablet: &'a dyn Read, overlay: &'a mut Overlay, hlc: Hlc, facts: Facts) -> View<'a> {
        overlay.mark();
        View {
            tablet,
            overlay,
            hlc,
            facts,
            rights: None,
            reach: scripts::Reach::Slot,
            locks: side::Locks::default(),
            has_stored_reply: false,
            access: held::Access::default(),
            hot_keys: None,
            step_key: None,
            notes: notes::Notes::default(),
            markers: rows::Markers::default(),
            passed: wanted::Passed::default(),
            awaited: Vec::new(),
            keyspace: Keyspace::of(facts.slots),
            effects: Vec::new(),
            effect_bytes: 0,
            staged_bytes: 0,
            ids: 0,
            keys: 0,
            expires: 0,
            needs_tick: Cell::new(false),
            valid_until_ms: Cell::new(None),
            waits: false,
            script_steps: 0,
            script_memory: Default::default(),
            script_time: Default::default(),
            used: Vec::new(),
            written: Vec::new(),
            told: Vec::new(),
            lookups: Lookups::default(),
            counts_lookups: false,
            is_last_counted: false,
            last: None,
        }
    }

    /// Ends the command.
    pub fn finish(mut self) -> Evaluation {
        self.settle_counts();
        self.overlay.commit();
        self.shrink_last_entry();
        let hlc = self.last_hlc();
        let Self { effects, used, waits, told, lookups, .. } = self;
        Evaluation {
            effects,
            hlc,
            needs_tick: self.needs_tick.get(),
            valid_until_ms: self.valid_until_ms.get(),
            used,
            waits,
            locked_until_ms: self.locks.awaited_until_ms,
            told,
            lookups,
            has_stored_reply: self.has_stored_reply,
            holds: self.access.change,
        }
    }

    /// The last HLC that the command has taken, for itself or for an id.
    pub(crate) fn last_hlc(&self) -> Hlc {
        Hlc::from_u64(self.hlc.as_u64() + self.ids.saturating_sub(1))
    }

    /// Goes to a database: the keys of every call after this one lie there.
    pub fn select(&mut self, database: u8) {
        if database != self.keyspace.database {
            self.settle_counts();
            (self.keyspace.database, self.last) = (database, None);
        }
    }

    /// Where the keys of the command lie.
    pub fn keyspace(&self) -> Keyspace {
        self.keyspace
    }

    /// A call begins in a database. As in Redis, only one that reads counts its lookups.
    pub(crate) fn begin(&mut self, database: u8, only_reads: bool) {
        self.select(database);
        self.locks.apply = true;
        (self.counts_lookups, self.is_last_counted) = (only_reads, false);
    }

    /// A call has ended well: what it wrote is told as its work. The change stream names a write by its first event, or else by the command.
    pub(crate) fn notice(&mut self, command: &'static str, events_of: impl Fn(&Bytes, bool) -> Vec<Event>) {
        self.name_notes(|key, exists| events_of(key, exists).first().map_or(command, |(event, _)| event).into());
        if !self.written.is_empty() {
            let notices = notifications::notices_by(std::mem::take(&mut self.written), events_of);
            self.told.extend(notices.into_iter().flat_map(|notice| notice.publications(self.facts.notifications)));
        }
    }

    /// Tells something to those who listen.
    pub(crate) fn publish(&mut self, publication: Publication) {
        self.told.push(publication);
    }

    fn note_written(&mut self, meta_key: &Bytes, existed: bool, exists: bool) {
        if self.facts.notifications.is_on() {
            let key = meta_key.slice(meta_key.len() - record::user_key(meta_key).unwrap_or_default().len()..);
            self.written.push(Written { database: self.keyspace.database, key, existed, exists });
        }
    }

    fn settle_counts(&mut self) {
        let (keys, expires) = (std::mem::take(&mut self.keys), std::mem::take(&mut self.expires));
        if (keys, expires) != (0, 0) {
            let count = Effect::Count { database: self.keyspace.database, keys, expires };
            self.overlay.record(&count);
            self.effects.push(count);
        }
    }

    /// Undoes everything that the command has written. What it took for expired stays so.
    pub fn undo(&mut self) {
        self.overlay.rewind();
        self.markers.forget();
        self.effects.clear();
        (self.notes.unnamed, self.access.change, self.has_stored_reply) = (None, None, false);
        self.written.clear();
        self.told.clear();
        (self.effect_bytes, self.staged_bytes, self.ids, self.keys, self.expires, self.last) = (0, 0, 0, 0, 0, None);
    }

    /// There is nothing for the command: it may wait until one of its keys is written. Its reply says so to whoever does not wait.
    pub fn wait(&mut self) {
        self.waits = true;
    }

    /// The command does not wait: it is part of a transaction.
    pub(crate) fn go_on(&mut self) {
        self.waits = false;
    }

    /// The number of effects that the command has so far.
    pub(crate) fn effect_count(&self) -> usize {
        self.effects.len()
    }

    /// This moment of the command, for [`View::restore`].
    pub(crate) fn savepoint(&self) -> Savepoint {
        let Self { keyspace, effect_bytes, staged_bytes, keys, expires, .. } = *self;
        let told = self.told.len();
        Savepoint {
            overlay: self.overlay.savepoint(),
            keyspace,
            told,
            effects: self.effects.len(),
            effect_bytes,
            staged_bytes,
            keys,
            expires,
        }
    }

    /// Undoes what the command has written since a moment. Ids that it gave out since then are not given out again.
    pub(crate) fn restore(&mut self, savepoint: Savepoint) {
        self.overlay.restore(&savepoint.overlay);
        self.markers.forget();
        self.effects.truncate(savepoint.effects);
        self.notes.unnamed = None;
        self.told.truncate(savepoint.told);
        self.written.clear();
        (self.keyspace, self.effect_bytes, self.last) = (savepoint.keyspace, savepoint.effect_bytes, None);
        (self.staged_bytes, self.keys, self.expires) = (savepoint.staged_bytes, savepoint.keys, savepoint.expires);
    }

    /// The most bytes of effects that the command may have on values that exist.
    pub fn effect_bytes_max(&self) -> usize {
        self.facts.effect_bytes_max
    }

    /// The node that evaluates the command, and the shard's table; none where there is only a shard.
    pub(crate) fn node(&self) -> Option<(&'static dyn LocalNode, TableId)> {
        self.facts.node
    }

    /// Set while the node refuses commands that may add data.
    pub(crate) fn shortage(&self) -> Option<&'static scripts::Shortage> {
        self.facts.shortage
    }

    /// The feature level in effect.
    pub fn level(&self) -> FeatureLevel {
        self.facts.level
    }

    /// The command's HLC.
    pub fn hlc(&self) -> Hlc {
        self.hlc
    }

    /// The command's time, in milliseconds since the Unix epoch. In a transaction across shards, it stands still for each key that is held.
    pub fn now_ms(&self) -> u64 {
        self.access.held_since_ms().unwrap_or(self.hlc.millis())
    }

    /// The command's random number.
    pub fn random(&self) -> u64 {
        self.facts.random
    }

    /// The next call of the same command draws other random numbers.
    pub(crate) fn draw_anew(&mut self) {
        self.facts.random = Stream::new(self.facts.random).next();
    }

    /// What a script may take here. Where the budget is a brief one, it may take more elsewhere.
    pub(crate) fn script_budget(&self) -> scripts::ScriptBudget {
        let max = self.facts.script_steps_max.min(limits::SCRIPT_STEPS_MAX);
        let steps = max.saturating_sub(self.script_steps);
        let Facts { script_clock: clock, is_prefetch, node, .. } = self.facts;
        let (is_brief, is_coordinated) = (max < limits::SCRIPT_STEPS_MAX, matches!(self.reach, scripts::Reach::Table(_)));
        scripts::ScriptBudget { steps, clock, is_brief, is_prefetch, is_coordinated, node: node.map(|(node, _)| node) }
    }

    /// How far the shard's log is archived; none where the cluster has no archive.
    pub fn log_archived(&self) -> Option<LogArchived> {
        self.facts.log_archived
    }

    /// The slots of the shard.
    pub fn slots(&self) -> SlotRange {
        self.facts.slots
    }

    /// The counts of the selected database as of now.
    pub fn counts(&self) -> Counts {
        self.counts_of(self.keyspace.database).changed_by(self.keys, self.expires)
    }

    fn counts_of(&self, database: u8) -> Counts {
        self.valid_until_ms.set(Some(0));
        self.overlay.counts(database, self.facts.counts.of(database))
    }

    /// The record of a key, if it exists and is not expired.
    pub fn load(&mut self, key: &[u8]) -> Result<Option<Record>, Failure> {
        let record = self.load_stored(key)?;
        let record = record.filter(|record| self.is_visible(record));
        if self.counts_lookups && !std::mem::replace(&mut self.is_last_counted, true) {
            *(if record.is_some() { &mut self.lookups.hits } else { &mut self.lookups.misses }) += 1;
        }
        if self.facts.unused_before_ms > 0
            && let Some(record) = &record
        {
            self.note_use(record);
        }
        Ok(record)
    }

    /// Removes a key; whether it existed.
    pub fn delete(&mut self, key: &[u8]) -> Result<bool, Failure> {
        let Some(old) = self.load_stored(key)? else { return Ok(false) };
        let was_visible = self.is_visible(&old);
        let meta_key = self.locate(key);
        self.release(&meta_key, &old.body)?;
        self.remove_record(meta_key, &old)?;
        Ok(was_visible)
    }

    /// Gives a key another name, whatever that held before. `record` is what [`View::load`] gave. The payload stays where it is, so both names must be of one slot.
    pub fn rename(&mut self, key: &[u8], record: Record, new_key: &[u8]) -> Result<(), Failure> {
        check_key(new_key)?;
        if !self.keyspace.is_one_slot && slot::slot_of(key) != slot::slot_of(new_key) {
            return Err(ErrorReply::CROSS_SLOT.into());
        }
        let (meta_key, new_meta_key) = (self.locate(key), self.keyspace.meta_key(new_key));
        // Whoever counts what a segment still has finds a frame by the key that it was frozen for.
        let body = match record.body.payload() {
            Some(Payload::Frozen(stub)) => {
                let frame = self.frame(&meta_key, stub)?;
                let id = self.write_payload(&new_meta_key, &frame)?;
                record.body.clone().moved_to(Payload::Under(id))
            }
            _ => record.body.clone(),
        };
        if planted(Mistake::ReclaimLiving) {
            self.release(&meta_key, &record.body)?;
        }
        let keeps_payload = record.body.id().is_some();
        self.erase_record(meta_key, &record)?;
        self.note(if keeps_payload { NoteKind::RenamedAway } else { NoteKind::Whole })?;
        self.store_record(new_key, Record { hlc: self.hlc, body, ..record })?;
        self.note(if keeps_payload { NoteKind::Renamed } else { NoteKind::Whole })
    }

    /// Changes when an existing key expires. `record` is what [`View::load`] gave.
    pub fn put_expiry(&mut self, key: &[u8], record: Record, expire_ms: Option<u64>) -> Result<(), Failure> {
        self.put_record(key, Record { expire_ms, hlc: self.hlc, ..record })
    }

    /// Makes the key hold `record`, whatever it held before: a payload that the new record does not name is reclaimed; what is due and the counts follow.
    fn put_record(&mut self, key: &[u8], record: Record) -> Result<(), Failure> {
        let keeps_payload = self.store_record(key, record)?;
        self.note(if keeps_payload { NoteKind::Patch } else { NoteKind::Whole })
    }

    /// The same without a note. Returns whether the key has kept its payload.
    fn store_record(&mut self, key: &[u8], record: Record) -> Result<bool, Failure> {
        check_key(key)?;
        let old = self.load_stored(key)?;
        let meta_key = self.locate(key);
        self.check_unlocked(&meta_key)?;
        self.keys += i64::from(old.is_none());
        let keeps_payload = old.as_ref().and_then(|old| old.body.payload()).is_some_and(|old| Some(old) == record.body.payload());
        if let Some(old) = &old {
            if old.body.payload() != record.body.payload() && !planted(Mistake::PayloadLeaked) {
                self.release(&meta_key, &old.body)?;
            }
            self.forget_expiry(&meta_key, old, record.expire_ms)?;
        }
        self.settle_fields_due(&meta_key, old.as_ref(), Some(&record))?;
        if let Some(expire_ms) = record.expire_ms {
            self.expires += 1;
            self.write(Effect::Put { family: Family::Due, key: record::due_key(expire_ms, Due::Key(&meta_key)), value: Bytes::new() })?;
        }
        self.note_written(&meta_key, old.is_some_and(|old| !old.is_expired_at(self.now_ms())), true);
        self.write(Effect::Put { family: Family::Meta, key: meta_key.clone(), value: record.encode() })?;
        self.last = Some((meta_key, Some(record)));
        Ok(keeps_payload)
    }

    /// Removes a record. Its payload stays: it has none, or another record names it, or [`View::release`] saw to it.
    fn remove_record(&mut self, meta_key: Bytes, old: &Record) -> Result<(), Failure> {
        self.erase_record(meta_key, old)?;
        self.note(NoteKind::Whole)
    }

    /// The same without a note.
    fn erase_record(&mut self, meta_key: Bytes, old: &Record) -> Result<(), Failure> {
        self.check_unlocked(&meta_key)?;
        self.forget_expiry(&meta_key, old, None)?;
        self.settle_fields_due(&meta_key, Some(old), None)?;
        self.keys -= 1;
        self.note_written(&meta_key, !old.is_expired_at(self.now_ms()), false);
        self.write(Effect::Delete { family: Family::Meta, key: meta_key.clone() })?;
        self.last = Some((meta_key, None));
        Ok(())
    }

    /// A record goes, or expires at another time.
    fn forget_expiry(&mut self, meta_key: &[u8], old: &Record, new_expire_ms: Option<u64>) -> Result<(), Failure> {
        let Some(expire_ms) = old.expire_ms else { return Ok(()) };
        self.expires -= 1;
        if new_expire_ms == Some(expire_ms) || planted(Mistake::DueLeft) {
            return Ok(());
        }
        self.write(Effect::Delete { family: Family::Due, key: record::due_key(expire_ms, Due::Key(meta_key)) })
    }

    /// Nothing will name this payload any more. A few chunks go at once; what is more, and what must be looked for, is due from now on.
    fn release(&mut self, meta_key: &[u8], body: &Body) -> Result<(), Failure> {
        let Some(id) = body.id() else { return Ok(()) };
        let prefix = Prefix::new(meta_key, id);
        let records = match body {
            Body::Chunks(chunks) if chunks.count() <= limits::CHUNKS_AT_ONCE && !self.has_slabs(prefix)? => {
                return (0..chunks.count()).try_for_each(|number| self.delete_chunk(prefix, number));
            }
            Body::Chunks(chunks) => chunks.count(),
            Body::Collection(collection) => collection.records(),
            Body::String(_) => 0,
        };
        let value = Bytes::copy_from_slice(&records.to_be_bytes());
        self.write(Effect::Put { family: Family::Due, key: record::due_key(self.now_ms(), Due::Payload(prefix)), value })
    }

    /// An id that no payload of the shard has, or had.
    pub(crate) fn new_id(&mut self) -> Hlc {
        self.ids += 1;
        Hlc::from_u64(self.hlc.as_u64() + self.ids - 1)
    }

    /// Adds an effect, unless it meets a row that lives in a slab.
    fn write(&mut self, effect: Effect) -> Result<(), Failure> {
        self.prepare_slabs_for(&effect)?;
        self.write_local(effect)
    }

    /// Adds an effect. The limit is checked here, and not once all effects are there, so that it bounds memory and time, too.
    fn write_local(&mut self, effect: Effect) -> Result<(), Failure> {
        self.check_effect_not_held(&effect)?;
        let size = effect.size();
        self.effect_bytes += size;
        let is_too_much = match self.facts.staging {
            Staging::Off => self.effect_bytes > self.facts.effect_bytes_max,
            Staging::Elsewhere => self.effect_bytes > self.facts.effect_bytes_max || self.effects.len() >= limits::EFFECTS_AT_ONCE,
            Staging::Here { bytes_max } => {
                self.staged_bytes += self.spared_bytes(&effect)?;
                self.effect_bytes > bytes_max || size.max(self.effect_bytes.saturating_sub(self.staged_bytes)) > self.facts.effect_bytes_max
            }
        };
        if is_too_much || !self.may_write(1, 0) {
            return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
        }
        self.overlay.record(&effect);
        self.effects.push(effect);
        Ok(())
    }

    /// The rows on the volume. [`View::rows`] also has those in slabs.
    pub(crate) fn layered(&self) -> Layered<'_> {
        Layered { overlay: self.overlay, tablet: self.tablet }
    }

    fn is_visible(&self, record: &Record) -> bool {
        record.expire_ms.is_none_or(|expire_ms| !self.is_past(expire_ms))
    }

    /// Whether what expires at a time is expired for this command. As in Redis, its last millisecond still counts.
    fn is_past(&self, expire_ms: u64) -> bool {
        let is_past = self.now_ms() > expire_ms;
        self.needs_tick.set(self.needs_tick.get() || is_past && self.facts.applied.millis() <= expire_ms);
        if !is_past {
            self.note_future_expiry(expire_ms);
        }
        is_past
    }
}

/// Refuses a key that is too long to write. A command that writes several keys asks for each before it writes the first.
pub fn check_key(key: &[u8]) -> Result<(), ErrorReply> {
    if key.len() > limits::KEY_BYTES_MAX { Err(ErrorReply::KEY_TOO_LONG) } else { Ok(()) }
}
