//! Staging: a write that is too large for one log entry takes effect by the last of several.
//!
//! ```text
//! entry 1     guard, rows under a new id      nobody sees them: no record names the id
//! entry 2…n   more rows
//! last entry  guards deleted, the records     from here on all of it is seen
//! ```
//!
//! A *guard* says that a payload is to be reclaimed. If the last entry never comes, after a crash, a new leader or a restore to a moment in
//! between, the ordinary expiry step removes the rows. So the write is whole or absent, and no command needs to know of staging.
//!
//! Only new values can be staged. Records, and changes to values that exist, are seen at once and must fit the last entry. Small values leave
//! their records if that makes it fit.

pub(crate) mod last_entry;

use crate::{
    Effect, ErrorReply, Family,
    format::{
        change_stream::{Note, NoteKind},
        record::{self, Due, Prefix},
    },
    limits,
};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};

/// Whether a command may write more than one entry holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Staging {
    /// It may not.
    #[default]
    Off,
    /// Not on this thread: a large write fails with [`ReadError::Long`](crate::ReadError::Long), and is evaluated again with [`Staging::Here`].
    Elsewhere,
    /// It may, and [`split`] follows. The view's overlay must be empty at first, and is of no use afterwards.
    Here {
        /// Maximum size of all its effects, in bytes.
        bytes_max: usize,
    },
}

/// The payload that an effect writes to, if the command of this HLC has created it.
pub(crate) fn new_payload(effect: &Effect, hlc: Hlc) -> Option<Prefix> {
    effect.payload().filter(|prefix| prefix.id() >= hlc)
}

fn guard_key(hlc: Hlc, prefix: Prefix) -> Bytes {
    record::due_key(hlc.millis(), Due::Payload(prefix))
}

/// Marks a payload of so many rows for reclaiming.
fn guard(hlc: Hlc, prefix: Prefix, rows: u64) -> Effect {
    Effect::Put { family: Family::Due, key: guard_key(hlc, prefix), value: Bytes::copy_from_slice(&rows.to_be_bytes()) }
}

/// The entries that must be applied, in order, before what is left in `effects`; none if one entry does. `hlc` is that of the command, and
/// `entry_bytes_max` its [`Facts::effect_bytes_max`](crate::Facts::effect_bytes_max).
pub fn split(effects: &mut Vec<Effect>, hlc: Hlc, entry_bytes_max: usize) -> Result<VecDeque<Vec<Effect>>, ErrorReply> {
    const WITH_FLUSH: ErrorReply = ErrorReply::fixed(
        "ERR a transaction or script that flushes a database may write at most 12 MiB: flush first, and write afterwards",
    );
    let (mut rows, mut bytes, mut last_bytes, mut flushes) = (BTreeMap::<Prefix, u64>::new(), 0, 0, false);
    for effect in &*effects {
        bytes += effect.size();
        match new_payload(effect, hlc) {
            Some(prefix) => *rows.entry(prefix).or_default() += 1,
            None => last_bytes += effect.size(),
        }
        flushes |= matches!(effect, Effect::DeleteRange { family: Family::Meta, .. });
    }
    // They come first: a payload that the command has also deleted is due under the same key.
    let mut last: Vec<Effect> = rows.keys().map(|prefix| Effect::Delete { family: Family::Due, key: guard_key(hlc, *prefix) }).collect();
    // A flush in the last entry would erase the rows that follow it in the command.
    let may_stage = !flushes && last_bytes + last.iter().map(Effect::size).sum::<usize>() <= entry_bytes_max;
    if bytes <= entry_bytes_max && (!may_stage || effects.len() <= limits::STAGED_EFFECTS_MAX) {
        return Ok(VecDeque::new());
    }
    if !may_stage {
        return Err(if flushes { WITH_FLUSH } else { ErrorReply::TOO_MUCH_AT_ONCE });
    }
    let mut parts = Parts { all: VecDeque::new(), room: 0, bytes_max: entry_bytes_max / limits::STAGED_ENTRY_SHARE };
    for effect in std::mem::take(effects) {
        let Some(prefix) = new_payload(&effect, hlc) else {
            last.push(effect);
            continue;
        };
        if let Some(rows) = rows.remove(&prefix).filter(|_| !planted(Mistake::StagedWithoutGuard)) {
            parts.push(guard(hlc, prefix, rows));
        }
        parts.push(effect);
    }
    if let Some(origin) = last.iter().find_map(|effect| if let Effect::Note(note) = effect { Some(note.origin) } else { None }) {
        parts.all.iter_mut().for_each(|part| part.push(Effect::Note(Note { kind: NoteKind::Staged, operation: Bytes::new(), origin })));
    }
    *effects = last;
    Ok(parts.all)
}

struct Parts {
    all: VecDeque<Vec<Effect>>,
    /// What the last part still takes, in bytes.
    room: usize,
    bytes_max: usize,
}

impl Parts {
    fn push(&mut self, effect: Effect) {
        let size = effect.size();
        match self.all.back_mut().filter(|part| size <= self.room && part.len() < limits::STAGED_EFFECTS_MAX) {
            Some(part) => part.push(effect),
            None => {
                self.all.push_back(vec![effect]);
                self.room = self.bytes_max;
            }
        }
        self.room = self.room.saturating_sub(size);
    }
}
