//! The commands that wait for held keys, outside the leader's queue. Each key has a line, in which the oldest command is first.
//!
//! A Hold passes no earlier waiter, so neither a writer nor a command of several keys starves. A plain command joins the line only if it meets
//! a hold. Nobody waits longer than [`limits::HOLD_MILLIS`] at a time, so the requests of a node that has died do not take turns for long.

use crate::{command::Call, connection::transaction, format::record::Keyspace, limits, view::holds::Holds};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The line of commands that need a shard without holds. No meta key is empty.
static ALL_KEYS: Bytes = Bytes::new();

/// The order of waiters: by the time at which their clients began, so that a command which is asked again keeps its place; then by arrival.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    since_ms: u64,
    arrival: u64,
}

/// The keys that a command needs.
#[derive(Clone, Debug)]
pub struct Claim {
    keys: BTreeSet<Bytes>,
    is_shared: bool,
}

impl Claim {
    /// The keys that a call names or watches, and those whose locks it shows.
    pub fn of(call: &Call, is_shared: bool) -> Claim {
        let meta_key = |database: u8, key: &[u8]| Keyspace { database, ..call.keyspace }.meta_key(key);
        let mut keys: BTreeSet<Bytes> = transaction::watched(call).map(|(database, key, _)| meta_key(database, key)).collect();
        for call in transaction::calls_of(call) {
            keys.extend(call.key_positions().map(|position| meta_key(call.keyspace.database, &call.arguments[position])));
            keys.extend(call.locks().map(|(key, _)| meta_key(call.keyspace.database, key)));
        }
        Claim { keys, is_shared }
    }

    /// The same with the key of a [`ReadError::Held`](crate::ReadError::Held), which a script need not have named.
    pub fn and(mut self, held: Option<Bytes>) -> Claim {
        self.keys.insert(held.unwrap_or_else(|| ALL_KEYS.clone()));
        self
    }

    /// Whether the call names no key.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether both have a key in common.
    pub fn meets(&self, other: &Claim) -> bool {
        !self.keys.is_disjoint(&other.keys)
    }

    /// Whether no hold keeps the command from its keys.
    pub fn is_free_in(&self, holds: &Holds) -> bool {
        self.keys.iter().all(|key| if *key == ALL_KEYS { holds.is_empty() } else { !holds.blocks(key, self.is_shared) })
    }
}

#[derive(Debug)]
struct Waiter<T> {
    command: T,
    claim: Claim,
    /// When its wait ends, in monotonic milliseconds.
    until_ms: u64,
}

/// The waiting commands of one shard. The work for a release depends on its keys, and not on how many commands wait.
#[derive(Debug)]
pub struct Waiters<T> {
    arrivals: u64,
    waiters: BTreeMap<Place, Waiter<T>>,
    lines: BTreeSet<(Bytes, Place)>,
    /// Waiters for which something has changed since they were last looked at.
    candidates: BTreeSet<Place>,
}

impl<T> Default for Waiters<T> {
    fn default() -> Waiters<T> {
        Waiters { arrivals: 0, waiters: BTreeMap::new(), lines: BTreeSet::new(), candidates: BTreeSet::new() }
    }
}

impl<T> Waiters<T> {
    /// Whether no command waits.
    pub fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// The place of a call that has just arrived.
    pub fn place_of(&mut self, call: &Call) -> Place {
        self.arrivals += 1;
        Place { since_ms: call.waits_since_ms, arrival: self.arrivals }
    }

    /// Whether an earlier command waits for one of these keys, or for all keys.
    pub fn is_behind(&self, claim: &Claim, place: Place) -> bool {
        self.contested(claim, place).is_some()
    }

    /// A key of a claim that an earlier command waits for. It is empty if that one waits for all keys.
    pub fn contested<'a>(&self, claim: &'a Claim, place: Place) -> Option<&'a Bytes> {
        claim.keys.iter().chain([&ALL_KEYS]).find(|key| self.first_in_line(key).is_some_and(|first| first < place))
    }

    /// Lets a command wait.
    pub fn park(&mut self, command: T, claim: Claim, place: Place, now_ms: u64) {
        self.lines.extend(claim.keys.iter().map(|key| (key.clone(), place)));
        self.waiters.insert(place, Waiter { command, claim, until_ms: now_ms + limits::HOLD_MILLIS });
    }

    /// A hold on these keys has ended.
    pub fn note_released(&mut self, keys: &[Bytes]) {
        self.note_lines(keys.iter().chain([&ALL_KEYS]));
    }

    /// Takes the next command whose turn has come. The leader evaluates it before it asks again, and before its queue.
    pub fn wake(&mut self, holds: &Holds) -> Option<(T, Place)> {
        while let Some(place) = self.candidates.pop_first() {
            if self.waiters.get(&place).is_some_and(|Waiter { claim, .. }| claim.is_free_in(holds) && !self.is_behind(claim, place)) {
                return self.take(place).zip(Some(place));
            }
        }
        None
    }

    /// Takes the commands whose time is over. They had no effect.
    pub fn take_overdue(&mut self, now_ms: u64) -> Vec<T> {
        let places: Vec<Place> = self.waiters.iter().filter(|(_, waiter)| waiter.until_ms <= now_ms).map(|(place, _)| *place).collect();
        places.into_iter().filter_map(|place| self.take(place)).collect()
    }

    fn take(&mut self, place: Place) -> Option<T> {
        let Waiter { command, claim, .. } = self.waiters.remove(&place)?;
        for key in &claim.keys {
            self.lines.remove(&(key.clone(), place));
        }
        if claim.keys.contains(&ALL_KEYS) {
            self.candidates.extend(self.waiters.keys());
        }
        self.note_lines(claim.keys.iter());
        Some(command)
    }

    fn note_lines<'k>(&mut self, keys: impl Iterator<Item = &'k Bytes>) {
        let firsts: Vec<Place> = keys.filter_map(|key| self.first_in_line(key)).collect();
        self.candidates.extend(firsts);
    }

    fn first_in_line(&self, key: &Bytes) -> Option<Place> {
        self.lines.range((key.clone(), Place::default())..).next().filter(|(of, _)| of == key).map(|(_, place)| *place)
    }
}
