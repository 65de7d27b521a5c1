//! Decides which commands of the stream are sent to the target, and which keys are copied again instead. No I/O.
//!
//! | a key is | which means | a command that writes it |
//! | --- | --- | --- |
//! | current | the target has it as of the stream's offset | is sent, if all its keys are current |
//! | stale | the target may have anything; it is copied after this batch | is dropped |
//! | ahead | it was copied at a later offset | is dropped up to that offset |
//! | left out | the target cannot hold it | makes it stale: it may fit now |
//! | untrusted | the run was resumed, and has not copied it yet | is sent if it replaces the key, and otherwise dropped |
//!
//! A command that is dropped or fails makes all keys stale that it writes, unless all of them are ahead.
//!
//! A Redis replica expires a key when its primary says so; the target expires it by its own clock. A command that arrives late may therefore miss a key that it found on the
//! source. So the earliest expire time of each key is remembered, and a command that ran after it counts as failed.

mod action;
mod trusted;

use crate::limits::{EXPIRING_KEYS_MAX, NAMED_KEYS_MAX};
pub use action::Write;
use action::{Action, Expiry, action_of};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_client::{
    Error, Result,
    key::{Content, Key},
    limits::SKEW_MILLIS_MAX,
    wire::{Reply, Request},
};
use strata_kv::{format::rdb::Value, protocol::slot::slot_of};
use trusted::Trusted;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const NEVER: u64 = u64::MAX;

/// Nothing of a key expires on the target before these times. Too early a time costs a copy; too late a time would lose a write.
#[derive(Clone, Copy, PartialEq)]
struct Deadlines {
    key_ms: u64,
    fields_ms: u64,
}

const LASTING: Deadlines = Deadlines { key_ms: NEVER, fields_ms: NEVER };

/// What the shell does for a stretch of the stream, in this order.
#[derive(Default)]
pub struct Batch {
    /// Commands whose keys the source must name for [`Replay::copy_again`], with their offsets.
    pub foreign: Vec<(Request, u64)>,
    pub writes: Vec<Write>,
    /// FLUSHALL or FLUSHDB. It ends its batch.
    pub flush: Option<Request>,
    pub changes_libraries: bool,
}

#[derive(Default)]
pub struct Replay {
    /// The database that the stream has selected.
    pub database: u64,
    /// `None` unless the run was resumed: then all keys are trusted.
    trusted: Option<Trusted>,
    stale: BTreeSet<Key>,
    /// The offset at which each key was copied.
    ahead: BTreeMap<Key, u64>,
    /// By a hash of the key, which takes less memory than its name.
    deadlines: BTreeMap<u64, Deadlines>,
    /// The slots of the command or transaction that is being read.
    slots: BTreeSet<u16>,
    is_in_transaction: bool,
    /// With the reason.
    pub left_out: BTreeMap<Key, String>,
    /// Rises whenever `left_out` may have changed.
    pub left_out_version: u64,
    /// How many keys became stale, by command or error code.
    pub copies: BTreeMap<String, u64>,
    /// Commands and transactions that Strata takes only with `spec.slots: One` or `spec.transactions: Table`.
    pub cross_slot: u64,
}

impl Replay {
    /// Goes on where a killed run has last saved its state. That run may have applied any of the commands that follow.
    pub fn resumed(database: u64, left_out: BTreeMap<Key, String>) -> Replay {
        Replay { database, left_out, trusted: Some(Trusted::default()), ..Replay::default() }
    }

    /// Takes the command of the stream that ends at `offset`.
    pub fn take(&mut self, arguments: Vec<Bytes>, offset: u64, batch: &mut Batch) -> Result<()> {
        let request = Request { database: self.database, arguments };
        match action_of(&request) {
            Action::Ignore => {}
            Action::Select(database) => self.database = database,
            Action::Transaction { is_open } => {
                self.is_in_transaction = is_open;
                self.count_slots(&[]);
            }
            Action::Replay(writes) => {
                for write in writes {
                    // Redis wraps the deletion of expired keys into transactions of its own.
                    if write.request.arguments[0] != "DEL" {
                        self.count_slots(&write.keys);
                    }
                    if !write.keys.iter().all(|key| self.is_current(key, offset)) {
                        self.copy_again(write.written(), offset, "dependent");
                    } else if self.is_trusted(&write) {
                        batch.writes.push(write);
                    } else {
                        self.copy_again(write.written(), offset, "resumed");
                    }
                }
            }
            Action::Copy(keys) => self.copy_again(&keys, offset, &request.name()),
            Action::Foreign => batch.foreign.push((request, offset)),
            Action::Flush => {
                let is_all = request.name() == "FLUSHALL";
                let is_flushed = |key: &Key| is_all || key.database == request.database;
                // The flush also removes what was copied from after it.
                self.stale.extend(self.ahead.keys().filter(|key| is_flushed(key)).cloned());
                self.left_out.retain(|key, _| !is_flushed(key));
                self.left_out_version += 1;
                let is_on_target = request.database < strata_kv::format::record::DATABASES.into();
                batch.flush = if is_all { Some(request.on(0)) } else { is_on_target.then_some(request) };
            }
            Action::Libraries => batch.changes_libraries = true,
            Action::Refuse(remedy) => {
                return Err(Error::Failed(format!("the source ran {}, which cannot be followed: {remedy}", request.name())));
            }
        }
        Ok(())
    }

    fn count_slots(&mut self, keys: &[Key]) {
        self.slots.extend(keys.iter().map(|key| slot_of(&key.name)));
        if !self.is_in_transaction {
            self.cross_slot += u64::from(self.slots.len() > 1);
            self.slots.clear();
        }
    }

    fn is_ahead(&self, key: &Key, offset: u64) -> bool {
        self.ahead.get(key).is_some_and(|copied_at| offset <= *copied_at)
    }

    /// Whether a write has its effect whatever a killed run has done.
    fn is_trusted(&mut self, write: &Write) -> bool {
        let Some(trusted) = &mut self.trusted else { return true };
        matches!(write.expiry, Expiry::Replace(_)) || write.keys.iter().all(|key| trusted.confirm(key))
    }

    fn is_current(&self, key: &Key, offset: u64) -> bool {
        key.is_addressable() && !self.is_ahead(key, offset) && !self.stale.contains(key) && !self.left_out.contains_key(key)
    }

    /// The command that ends at `offset` wrote these keys, and is not replayed.
    pub fn copy_again(&mut self, keys: &[Key], offset: u64, reason: &str) {
        // Those that are ahead are copied too. At different offsets, the keys of a busy LMOVE would make each other stale for ever.
        if !keys.iter().all(|key| self.is_ahead(key, offset)) {
            self.invalidate(keys, reason);
        }
    }

    pub fn invalidate(&mut self, keys: &[Key], reason: &str) {
        for key in keys {
            if self.stale.insert(key.clone()) {
                *self.copies.entry(reason.to_owned()).or_default() += 1;
            }
        }
    }

    /// Takes the reply to a write, in the order of the batch. `now_ms` is the time of the target after it replied.
    pub fn settle(&mut self, write: &Write, reply: &Reply, now_ms: u64) {
        let may_have_expired = |key: &Key| {
            let Deadlines { key_ms, fields_ms } = self.deadlines_of(key);
            key_ms.min(fields_ms) <= now_ms + SKEW_MILLIS_MAX
        };
        if let Some(code) = reply.code() {
            return self.invalidate(write.written(), code);
        }
        if write.keys.iter().any(|key| self.stale.contains(key)) {
            return self.invalidate(write.written(), "dependent");
        }
        if !matches!(write.expiry, Expiry::Replace(_)) && write.keys.iter().any(may_have_expired) {
            return self.invalidate(write.written(), "expiring");
        }
        let (key, before) = (&write.keys[0], self.deadlines_of(&write.keys[0]));
        match write.expiry {
            Expiry::Keep => {}
            Expiry::Replace(expire_ms) => self.remember(key, Deadlines { key_ms: expire_ms.unwrap_or(NEVER), ..LASTING }),
            Expiry::Key(expire_ms) => self.remember(key, Deadlines { key_ms: expire_ms.unwrap_or(NEVER), ..before }),
            Expiry::Fields(expire_ms) => self.remember(key, Deadlines { fields_ms: expire_ms.min(before.fields_ms), ..before }),
            Expiry::Rename => {
                self.remember(key, LASTING);
                self.remember(&write.keys[1], before);
            }
        }
    }

    /// The keys to copy after the batch that ends at `offset`. Each must come back through [`Replay::copied`] before the next batch.
    pub fn take_stale(&mut self, offset: u64) -> Vec<Key> {
        self.ahead.retain(|_, copied_at| offset < *copied_at);
        std::mem::take(&mut self.stale).into_iter().collect()
    }

    /// The target now has what the source held under a key: at `offset`, or without one in the snapshot.
    pub fn copied(&mut self, key: Key, content: Content, offset: Option<u64>) {
        let mut deadlines = LASTING;
        let was_left_out = self.left_out.remove(&key).is_some();
        self.left_out_version += u64::from(was_left_out != matches!(content, Content::Unsupported(_)));
        self.trusted.iter_mut().for_each(|trusted| trusted.insert(&key));
        match content {
            Content::Absent => {}
            Content::Unsupported(reason) => drop(self.left_out.insert(key.clone(), reason)),
            Content::Present(value, expire_ms) => {
                deadlines.key_ms = expire_ms.unwrap_or(NEVER);
                if let Value::Hash(fields) = value {
                    deadlines.fields_ms = fields.iter().filter_map(|field| field.expire_ms).min().unwrap_or(NEVER);
                }
            }
        }
        self.remember(&key, deadlines);
        self.ahead.extend(offset.map(|offset| (key, offset)));
    }

    /// Whether more is remembered than the limits allow.
    pub fn is_full(&self) -> bool {
        self.ahead.len() + self.left_out.len() > NAMED_KEYS_MAX || self.deadlines.len() > EXPIRING_KEYS_MAX
    }

    fn deadlines_of(&self, key: &Key) -> Deadlines {
        self.deadlines.get(&hash(key)).copied().unwrap_or(LASTING)
    }

    fn remember(&mut self, key: &Key, deadlines: Deadlines) {
        if deadlines == LASTING {
            self.deadlines.remove(&hash(key));
        } else {
            self.deadlines.insert(hash(key), deadlines);
        }
    }
}

fn hash(key: &Key) -> u64 {
    // The seed is hashed, too: XXH3 mixes it only weakly into short names.
    xxh3_64_with_seed(&key.name, xxh3_64_with_seed(&key.database.to_le_bytes(), 0))
}

#[cfg(test)]
mod tests;
