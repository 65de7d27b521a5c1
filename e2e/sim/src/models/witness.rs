//! What each node must know of its peers' logs, derived from the gossip that the model delivered, and never from its contents.
//!
//! A rolled-back volume is consistent in itself. Only a *witness* can expose it: a peer that has taken gossip which the node sent after a sync that
//! the snapshot lacks. That sync must be of the sending process, and that process must have heard the peer before. A witness that restarts stays
//! one if it has synced its own log a maintenance interval later.
//!
//! A sync is named by its time, in microseconds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::StoreId;
use strata_node::limits::MAINTENANCE_TICKS;

/// The latest sync of each peer that is known.
pub(crate) type PeerSyncs = BTreeMap<StoreId, u64>;

/// What one process has synced and heard.
#[derive(Default)]
pub(crate) struct Witness {
    last_sync: Option<u64>,
    /// Gossip in control's inbox: its sender, and the sync that it tells of.
    pub(crate) inbox: Vec<(StoreId, Option<u64>)>,
    /// The peers whose gossip control has taken.
    heard: BTreeSet<StoreId>,
    /// What a crash may still take, oldest first: the tick at which it was heard, the peer, and its sync.
    volatile: VecDeque<(u64, StoreId, u64)>,
    ticks: u64,
}

impl Witness {
    /// The sync that gossip to a peer must tell of.
    pub(crate) fn tells(&self, peer: StoreId) -> Option<u64> {
        self.last_sync.filter(|_| self.heard.contains(&peer))
    }

    /// Control has taken its inbox, with so many ticks. It need not remember a peer that its directory lacks.
    pub(crate) fn take_turn(&mut self, ticks: u64, durable: &mut PeerSyncs, is_listed: impl Fn(StoreId) -> bool) {
        self.ticks += ticks;
        for (peer, sync) in std::mem::take(&mut self.inbox) {
            self.heard.insert(peer);
            let news = sync.filter(|sync| *sync > self.latest(peer, durable));
            self.volatile.extend(news.map(|sync| (self.ticks, peer, sync)));
        }
        self.volatile.retain(|(_, peer, _)| is_listed(*peer));
        durable.retain(|peer, _| is_listed(*peer));
    }

    /// The log was synced.
    pub(crate) fn sync(&mut self, now: u64, durable: &mut PeerSyncs) {
        self.last_sync = Some(now);
        let stored = self.volatile.partition_point(|(tick, ..)| tick + MAINTENANCE_TICKS < self.ticks);
        durable.extend(self.volatile.drain(..stored).map(|(_, peer, sync)| (peer, sync)));
    }

    /// The latest sync of a peer that the node must know; 0 if none.
    pub(crate) fn latest(&self, peer: StoreId, durable: &PeerSyncs) -> u64 {
        let volatile = self.volatile.iter().rfind(|(_, of, _)| *of == peer).map(|(.., sync)| sync);
        volatile.or(durable.get(&peer)).copied().unwrap_or_default()
    }
}
