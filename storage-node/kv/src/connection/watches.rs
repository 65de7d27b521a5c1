//! Absent keys that somebody watches.
//!
//! A record tells when its key was last written. A key that is created and deleted again leaves no record, so the shard's leader keeps a
//! *ticket* for each watched key that is absent, and drops it when the key is written. WATCH hands out the ticket in place of an HLC, and EXEC
//! runs only if the leader still has it. A new leader has none, so a transaction that it cannot vouch for is not executed.

use crate::{
    Effect, Family, Reply,
    command::{Call, Run},
    connection::transaction,
    format::record::Keyspace,
    limits,
};
use std::collections::BTreeMap;
use strata_base::{Hlc, SlotRange};
use xxhash_rust::xxh3::xxh3_64;

/// Set in every ticket, and in no HLC.
const TICKET: u64 = 1 << 63;

/// The HLC that EXEC expects of a key for which WATCH has replied this.
pub(crate) fn expected(watched: u64) -> Hlc {
    if watched & TICKET == 0 { Hlc::from_u64(watched) } else { Hlc::ZERO }
}

/// Whether a call is a WATCH that has found an absent key. Only the leader's queue may answer that.
pub fn needs_tickets(call: &Call, reply: &Reply) -> bool {
    matches!((call.spec.run, reply), (Run::Watch(_), Reply::Array(written)) if written.contains(&Reply::Integer(0)))
}

/// The tickets of one shard, by the hashes of their meta keys. Two keys of one hash only stop each other's transactions.
#[derive(Debug, Default)]
pub struct Tickets {
    young: BTreeMap<u64, u64>,
    /// Dropped when `young` is full or has its age, and takes their place.
    old: BTreeMap<u64, u64>,
    young_since_ms: u64,
}

impl Tickets {
    /// Puts tickets into the reply to a WATCH. `draw` gives random numbers.
    pub fn hand_out(&mut self, call: &Call, slots: SlotRange, reply: &mut Reply, mut draw: impl FnMut() -> u64) {
        let (Run::Watch(_), Reply::Array(written)) = (call.spec.run, reply) else { return };
        for (key, written) in call.arguments[1..].iter().zip(written).filter(|(_, written)| **written == Reply::Integer(0)) {
            if self.young.len() >= limits::WATCHED_KEYS_MAX {
                self.old = std::mem::take(&mut self.young);
            }
            let hash = hash_of(slots, call.keyspace.database, key);
            let ticket = *self.young.entry(hash).or_insert_with(|| self.old.remove(&hash).unwrap_or_else(|| draw() | TICKET));
            *written = Reply::Integer(ticket.cast_signed());
        }
    }

    /// Whether no key was written that a transaction has watched while it was absent. True of any other call.
    pub fn hold_for(&self, call: &Call, slots: SlotRange) -> bool {
        transaction::watched(call).filter(|(.., watched)| watched & TICKET != 0).all(|(database, key, ticket)| {
            let hash = hash_of(slots, database, key);
            self.young.get(&hash).or_else(|| self.old.get(&hash)) == Some(&ticket)
        })
    }

    /// Drops the tickets of the keys that these effects write.
    pub fn note(&mut self, effects: &[Effect]) {
        if self.young.is_empty() && self.old.is_empty() {
            return;
        }
        for effect in effects {
            if let Effect::Put { family: Family::Meta, key, .. } = effect {
                let hash = xxh3_64(key);
                self.young.remove(&hash);
                self.old.remove(&hash);
            }
        }
    }

    /// Drops old tickets, since nobody says when a WATCH ends. `now_ms` is of a clock that never falls back.
    pub fn age(&mut self, now_ms: u64) {
        if now_ms >= self.young_since_ms + limits::WATCH_TICKET_MILLIS {
            (self.old, self.young_since_ms) = (std::mem::take(&mut self.young), now_ms);
        }
    }
}

fn hash_of(slots: SlotRange, database: u8, key: &[u8]) -> u64 {
    xxh3_64(&Keyspace { database, ..Keyspace::of(slots) }.meta_key(key))
}
