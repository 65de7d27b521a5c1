//! What users were refused, for ACL LOG.

use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};

/// Something that a user was refused, perhaps several times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// It grows by one with each; set by the log.
    pub id: u64,
    /// How often it happened.
    pub count: u64,
    /// `auth`, `command`, `key` or `channel`.
    pub reason: &'static str,
    /// `toplevel` or `multi`.
    pub context: &'static str,
    /// The command, key or channel.
    pub object: Bytes,
    /// The user.
    pub user: Bytes,
    /// The client, as CLIENT LIST describes it.
    pub client: String,
    /// When it happened first, in milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When it happened last.
    pub updated_ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Refusals {
    /// The last one first.
    entries: VecDeque<Refusal>,
    next_id: u64,
    /// How many there were, by their reason.
    counts: BTreeMap<&'static str, u64>,
}

impl Refusals {
    pub fn push(&mut self, new: Refusal) {
        const ENTRIES_MAX: usize = 128;
        /// The same within this time is one entry: a client that tries on must not push the others out.
        const SAME_MILLIS: u64 = 60_000;
        *self.counts.entry(new.reason).or_default() += 1;
        let what = |refusal: &Refusal| (refusal.reason, refusal.context, refusal.object.clone(), refusal.user.clone());
        let is_same = |known: &Refusal| new.updated_ms.saturating_sub(known.updated_ms) < SAME_MILLIS && what(known) == what(&new);
        let known = self.entries.iter().position(is_same).and_then(|at| self.entries.remove(at));
        let entry = match known {
            Some(known) => Refusal { count: known.count + 1, id: known.id, created_ms: known.created_ms, ..new },
            None => {
                self.next_id += 1;
                Refusal { id: self.next_id - 1, ..new }
            }
        };
        self.entries.push_front(entry);
        self.entries.truncate(ENTRIES_MAX);
    }

    pub fn count(&self, reason: &str) -> u64 {
        self.counts.get(reason).copied().unwrap_or(0)
    }

    pub fn latest(&self, count: usize) -> Vec<Refusal> {
        self.entries.iter().take(count).cloned().collect()
    }

    pub fn clear(&mut self) {
        self.entries.clear();
    }
}
