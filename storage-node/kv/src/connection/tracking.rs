//! Client-side caching: which connections of a node have read which keys, and who is told when a key changes.
//!
//! As in Redis a key is reported once, and again only after it was read again; databases are not told apart. In broadcast mode nothing is
//! remembered, and every changed key with one of a connection's prefixes is reported. [`crate::connection::changes`] brings the keys from all shards.

use crate::{Protocol, Reply, connection::session::Session, limits};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// What CLIENT TRACKING chose.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tracking {
    /// Which keys are reported.
    pub mode: Mode,
    /// In broadcast mode, what the keys begin with. None of them begins with another one.
    pub prefixes: BTreeSet<Bytes>,
    /// The connection that is told in its place.
    pub redirect: Option<u64>,
    /// Whether it asked not to hear of its own writes.
    pub is_without_loop: bool,
}

/// Which keys are reported to a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mode {
    /// Those that it reads.
    #[default]
    Reads,
    /// Those that it reads right after CLIENT CACHING YES.
    OptIn,
    /// Those that it reads, except right after CLIENT CACHING NO.
    OptOut,
    /// All with one of its prefixes.
    Broadcast,
}

impl Session {
    /// The connection that is told of changed keys in place of this one: 0 for none, and -1 without tracking.
    pub fn redirect(&self) -> i64 {
        self.tracking.as_ref().map_or(-1, |tracking| tracking.redirect.unwrap_or(0) as i64)
    }

    /// Whether the keys that the current call reads are to be remembered.
    pub fn tracks_reads(&self) -> bool {
        self.tracking.as_ref().is_some_and(|tracking| match tracking.mode {
            Mode::Reads => true,
            Mode::OptIn => self.has_caching_choice,
            Mode::OptOut => !self.has_caching_choice,
            Mode::Broadcast => false,
        })
    }
}

/// Keys that one connection must drop from its cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalidation {
    /// The connection that tracks them.
    pub client: u64,
    /// The connection that is told.
    pub receiver: u64,
    /// None for all keys.
    pub keys: Option<Vec<Bytes>>,
}

impl Invalidation {
    /// The message for the receiver, if it can take one: in RESP2 only another connection that listens can.
    pub fn message(self, receiver: &Session) -> Option<Reply> {
        let keys = self.keys.map_or(Reply::Null, |keys| Reply::Array(keys.into_iter().map(Reply::Bulk).collect()));
        match receiver.protocol {
            Protocol::Resp3 => Some(Reply::Push(vec![Reply::bulk("invalidate"), keys])),
            Protocol::Resp2 if self.client == self.receiver || receiver.subscriptions.is_empty() => None,
            Protocol::Resp2 => Some(Reply::Push(vec![Reply::bulk("message"), Reply::bulk("__redis__:invalidate"), keys])),
        }
    }

    /// The message for the client, if its receiver is gone.
    pub fn broken_redirect(&self, client: &Session) -> Option<Reply> {
        let message = || Reply::Push(vec![Reply::bulk("tracking-redir-broken"), Reply::Integer(self.receiver as i64)]);
        (client.protocol == Protocol::Resp3).then(message)
    }
}

/// The connections of one node and table that track keys.
#[derive(Debug, Default)]
pub struct Trackers {
    clients: BTreeMap<u64, Tracking>,
    /// Each key with a connection that has read it. Those of a connection that has left go when the key changes, or when room is needed.
    reads: BTreeSet<(Bytes, u64)>,
    bytes: usize,
    bytes_max: Option<usize>,
}

impl Trackers {
    /// A connection tracks keys in this way from now on, or no longer.
    pub fn set(&mut self, client: u64, tracking: Option<Tracking>) {
        match tracking {
            Some(tracking) => drop(self.clients.insert(client, tracking)),
            None => drop(self.clients.remove(&client)),
        }
    }

    /// Lowers the maximum size, from the next read on. Returns the size now.
    pub fn limit(&mut self, bytes_max: usize) -> usize {
        self.bytes_max = Some(bytes_max);
        self.bytes
    }

    /// How many connections track keys.
    pub fn clients(&self) -> usize {
        self.clients.len()
    }

    /// A connection is about to read these keys. Returns the invalidations that make room for them.
    pub fn remember<'a>(&mut self, client: u64, keys: impl Iterator<Item = &'a Bytes>) -> Vec<Invalidation> {
        let mut dropped: BTreeMap<u64, Vec<Bytes>> = BTreeMap::new();
        for key in keys {
            while self.bytes + size(key) > self.bytes_max.unwrap_or(usize::MAX).min(limits::TRACKED_BYTES_MAX)
                && let Some((other, reader)) = self.reads.pop_first()
            {
                self.bytes -= size(&other);
                dropped.entry(reader).or_default().push(other);
            }
            // A copy: the key must not keep its request alive.
            if self.reads.insert((Bytes::copy_from_slice(key), client)) {
                self.bytes += size(key);
            }
        }
        self.invalidations(dropped)
    }

    /// These keys have changed.
    pub fn invalidate(&mut self, keys: Vec<Bytes>) -> Vec<Invalidation> {
        let (keys, mut told) = (BTreeSet::from_iter(keys), BTreeMap::<u64, Vec<Bytes>>::new());
        for key in &keys {
            for (key, reader) in self.reads.extract_if((key.clone(), 0)..=(key.clone(), u64::MAX), |_| true) {
                self.bytes -= size(&key);
                told.entry(reader).or_default().push(key);
            }
        }
        let prefixes = self.clients.iter().flat_map(|(client, tracking)| tracking.prefixes.iter().map(move |prefix| (*client, prefix)));
        let mut matches = prefixes.flat_map(|(client, prefix)| {
            keys.range(prefix.clone()..).take_while(move |key| key.starts_with(prefix)).map(move |key| (client, key))
        });
        for (client, key) in matches.by_ref().take(limits::BROADCAST_KEYS_MAX) {
            told.entry(client).or_default().push(key.clone());
        }
        let has_more = matches.next().is_some();
        drop(matches);
        if has_more {
            return self.invalidate_all();
        }
        self.invalidations(told)
    }

    /// A connection has written these keys itself, and must not wait for the shard's word to drop them.
    pub fn invalidate_own(&mut self, client: u64, mut keys: Vec<Bytes>) -> Option<Invalidation> {
        keys.retain(|key| self.reads.remove(&(key.clone(), client)));
        self.bytes -= keys.iter().map(|key| size(key)).sum::<usize>();
        self.invalidations(BTreeMap::from_iter((!keys.is_empty()).then_some((client, keys)))).pop()
    }

    /// Any key may have changed.
    pub fn invalidate_all(&mut self) -> Vec<Invalidation> {
        (self.reads, self.bytes) = (BTreeSet::new(), 0);
        self.clients.keys().filter_map(|client| self.invalidation(*client, None)).collect()
    }

    /// Nothing that one connection has cached holds any more.
    pub fn invalidate_client(&self, client: u64) -> Vec<Invalidation> {
        Vec::from_iter(self.invalidation(client, None))
    }

    fn invalidations(&self, keys: BTreeMap<u64, Vec<Bytes>>) -> Vec<Invalidation> {
        keys.into_iter().filter_map(|(client, keys)| self.invalidation(client, Some(keys))).collect()
    }

    fn invalidation(&self, client: u64, keys: Option<Vec<Bytes>>) -> Option<Invalidation> {
        Some(Invalidation { client, receiver: self.clients.get(&client)?.redirect.unwrap_or(client), keys })
    }
}

fn size(key: &[u8]) -> usize {
    const OVERHEAD: usize = 96;
    key.len() + OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(names: &'static str) -> Vec<Bytes> {
        names.split(' ').map(Bytes::from).collect()
    }

    fn told(invalidations: Vec<Invalidation>) -> Vec<(u64, Option<Vec<Bytes>>)> {
        invalidations.into_iter().map(|invalidation| (invalidation.receiver, invalidation.keys)).collect()
    }

    #[test]
    fn a_key_is_reported_once_to_its_readers_and_always_to_those_with_its_prefix() {
        let mut trackers = Trackers::default();
        trackers.set(1, Some(Tracking::default()));
        trackers.set(2, Some(Tracking { redirect: Some(9), ..Tracking::default() }));
        trackers.set(3, Some(Tracking { mode: Mode::Broadcast, prefixes: keys("user:").into_iter().collect(), ..Tracking::default() }));
        trackers.remember(1, keys("a b user:1").iter());
        trackers.remember(2, keys("a").iter());
        let first = told(trackers.invalidate(keys("user:1 a c a")));
        assert_eq!(first, [(1, Some(keys("a user:1"))), (9, Some(keys("a"))), (3, Some(keys("user:1")))]);
        assert_eq!(told(trackers.invalidate(keys("a user:1"))), [(3, Some(keys("user:1")))]);
        assert_eq!(trackers.invalidate_own(1, keys("a b")).and_then(|own| own.keys), Some(keys("b")));
        trackers.set(1, None);
        assert_eq!(told(trackers.invalidate_all()), [(9, None), (3, None)]);
    }

    #[test]
    fn a_key_that_is_forgotten_for_lack_of_room_is_invalidated() {
        let mut trackers = Trackers::default();
        trackers.set(1, Some(Tracking::default()));
        let count = 2 * limits::TRACKED_BYTES_MAX / 60_000;
        let long = |number: usize| Bytes::from([&number.to_be_bytes()[..], &[0; 60_000]].concat());
        let dropped: usize = (0..count)
            .flat_map(|number| trackers.remember(1, [long(number)].iter()))
            .flat_map(|told| told.keys)
            .map(|keys| keys.len())
            .sum();
        assert_eq!(dropped + trackers.reads.len(), count);
        assert!(trackers.bytes <= limits::TRACKED_BYTES_MAX && dropped > 0);
        trackers.limit(100_000);
        trackers.remember(1, [long(count)].iter());
        assert_eq!(trackers.reads.len(), 1);
    }
}
