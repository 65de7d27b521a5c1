//! Departure: a node whose process shall end hands its leaders over, and flushes its tablets.
//!
//! Its clients notice a transfer of leadership as little as any other one. Without it each shard waits for an election, and writes under way have an
//! unknown outcome.

use crate::{
    host::{Host, shard::replica::Replica},
    limits,
};

/// How far a departure is. All is done when it equals the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Departure {
    /// Shards that the node leads, and that another member may take over.
    pub leaders: usize,
    /// Tablets that are being flushed.
    pub flushes: usize,
    /// Whether the node is leaving and has not yet begun its last flush. A look can overtake the event that asks for it.
    pub awaits_last_flush: bool,
}

/// A departure that has begun.
#[derive(Clone, Copy, Debug)]
pub(in crate::host) struct Leaving {
    /// When a member was last seen, or hoped for, that could take a shard over, in ticks.
    hope_tick: u64,
    has_begun_last_flush: bool,
}

impl<T> Host<T> {
    /// The process shall end: whatever this node leads it gives away from now on.
    pub(in crate::host) fn leave(&mut self) {
        self.leaving.get_or_insert(Leaving { hope_tick: self.tick, has_begun_last_flush: false });
    }

    /// How far the departure is.
    pub fn departure(&self) -> Departure {
        let is_hopeful = self.leaving.is_none_or(|leaving| self.tick <= leaving.hope_tick + limits::SUCCESSOR_TICKS);
        let leaders = if is_hopeful { self.replicas.values().filter(|replica| Self::has_other_voters(replica)).count() } else { 0 };
        let flushes = self.replicas.values().filter(|replica| replica.is_flushing).count();
        Departure { leaders, flushes, awaits_last_flush: self.leaving.is_some_and(|leaving| !leaving.has_begun_last_flush) }
    }

    /// How many led shards have writes that the open archive lacks.
    pub fn unarchived_shards(&self) -> usize {
        let is_open = self.tier.as_ref().is_some_and(|tier| tier.open.is_some());
        self.replicas.values().filter(|replica| is_open && replica.is_serving() && replica.archived.index < replica.last_write).count()
    }

    /// By the tick: whether anybody could take over what is still led here. Where all others are gone, too, nobody is waited for.
    pub(in crate::host) fn watch_departure(&mut self) {
        let Some(leaving) = self.leaving else { return };
        let mut led = self.replicas.values().filter(|replica| Self::has_other_voters(replica));
        let has_hope = led.any(|replica| replica.transfer.is_some() || self.best_successor(replica, |_| true).is_some());
        let hope_tick = if has_hope { self.tick } else { leaving.hope_tick };
        self.leaving = Some(Leaving { hope_tick, ..leaving });
    }

    /// Flushes what is in memory only, so that the next process has less to replay.
    pub(in crate::host) fn flush_tablets(&mut self) {
        if let Some(leaving) = &mut self.leaving {
            leaving.has_begun_last_flush = true;
        }
        for mut replica in std::mem::take(&mut self.replicas).into_values() {
            if replica.flushed < replica.applied.index {
                self.begin_flush(&mut replica);
            }
            self.replicas.insert(replica.shard, replica);
        }
    }

    /// Whether this replica leads a shard that somebody else could lead.
    fn has_other_voters(replica: &Replica<T>) -> bool {
        replica.stopped.is_none() && replica.group.is_leader() && replica.group.configuration().voters.len() > 1
    }
}
