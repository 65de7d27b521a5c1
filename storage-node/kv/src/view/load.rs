//! What a command has cost, for whoever counts a shard's load; and the keys that this count has found, for TOPKEYS.

use super::View;
use crate::format::record;
use bytes::Bytes;

/// A key on which a leader has spent much work of late.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HotKey {
    /// The first [`crate::limits::SHOWN_BYTES_MAX`] bytes of its name.
    pub name: Bytes,
    /// Its slot.
    pub slot: u16,
    /// Units of work per second.
    pub work: u64,
    /// Commands per second.
    pub commands: u64,
}

/// Knows the hot keys of a shard.
pub trait HotKeys {
    /// At most so many of them, the hottest first.
    fn hottest(&self, count_max: usize) -> Vec<HotKey>;
}

/// What a command has done, other than reading records.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The number of its effects.
    pub effects: usize,
    /// Their size.
    pub effect_bytes: usize,
    /// The instructions that its scripts have taken.
    pub script_steps: u64,
}

impl<'a> View<'a> {
    /// The same view on a leader that knows its hot keys.
    pub fn with_hot_keys(mut self, hot_keys: &'a dyn HotKeys) -> View<'a> {
        self.hot_keys = Some(hot_keys);
        self
    }

    /// The hottest keys of the shard; none where nobody counts.
    pub(crate) fn hottest_keys(&self, count_max: usize) -> Vec<HotKey> {
        self.hot_keys.map(|keys| keys.hottest(count_max)).unwrap_or_default()
    }

    /// What the command has done so far.
    pub fn cost(&self) -> Cost {
        // Lua counts instructions by hundreds, from wherever the thread's last script has ended. A simulation, which has no clock for scripts, must repeat.
        let script_steps = if self.facts.script_clock.is_some() { self.script_steps } else { 0 };
        Cost { effects: self.effects.len(), effect_bytes: self.effect_bytes, script_steps }
    }

    /// The key that the command has read last. A script or a step of a transaction may use keys that its call does not name.
    pub fn last_key(&self) -> Option<&[u8]> {
        self.step_key.iter().chain(self.last.iter().map(|(key, _)| key)).find_map(|key| client_key(key))
    }
}

/// None for the rows that Strata keeps among the meta keys for itself, such as intents.
pub(super) fn client_key(meta_key: &[u8]) -> Option<&[u8]> {
    record::user_key(meta_key).filter(|_| record::database(meta_key).is_some_and(|database| database < record::DATABASES))
}
