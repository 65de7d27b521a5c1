//! Shutdown: a node whose process shall end hands its leaders over, and flushes its tablets.
//!
//! Its clients notice a transfer of leadership as little as any other one. Without it each shard waits for an election, and writes under way have an
//! unknown outcome.

use crate::{
    host::{archive_state::ArchiveState, shard::ShardLoop},
    limits,
};

/// How far a shutdown is. All is done when it equals the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Departure {
    /// Shards that the node leads, and that another member may take over.
    pub leaders: usize,
    /// Led shards with writes that the open archive lacks.
    pub unarchived: usize,
    /// Tablets that are being flushed.
    pub flushes: usize,
    /// Whether the last flush has yet to begin.
    pub awaits_last_flush: bool,
}

impl std::iter::Sum for Departure {
    fn sum<I: Iterator<Item = Departure>>(loops: I) -> Departure {
        loops.fold(Departure::default(), |sum, one| Departure {
            leaders: sum.leaders + one.leaders,
            unarchived: sum.unarchived + one.unarchived,
            flushes: sum.flushes + one.flushes,
            awaits_last_flush: sum.awaits_last_flush || one.awaits_last_flush,
        })
    }
}

/// The shutdown of one loop.
#[derive(Default)]
pub(crate) struct Shutdown {
    /// When a member was last seen, or hoped for, that could take a shard over, in ticks. None before the shutdown.
    hope_tick: Option<u64>,
    pub(crate) has_begun_last_flush: bool,
}

impl Shutdown {
    /// At each tick of the shutdown. Where all other nodes are gone, too, nobody is waited for.
    pub(crate) fn tick(&mut self, tick: u64, has_successor: bool) {
        self.hope_tick = self.hope_tick.filter(|_| !has_successor).or(Some(tick));
    }
}

impl<T> ShardLoop<T> {
    pub(crate) fn departure(&self, tick: u64, archive: &ArchiveState) -> Departure {
        let (shutdown, replicas) = (&self.shared.shutdown, || self.replicas.values());
        let is_hopeful = shutdown.hope_tick.is_none_or(|hope_tick| tick <= hope_tick + limits::SUCCESSOR_TICKS);
        let archiving = replicas().filter(|replica| archive.first.is_some() && replica.is_serving());
        Departure {
            leaders: replicas().filter(|replica| is_hopeful && replica.has_other_voters()).count(),
            unarchived: archiving.filter(|replica| replica.archive.archived().index < replica.last_write).count(),
            flushes: replicas().filter(|replica| replica.raft.is_flushing()).count(),
            awaits_last_flush: !shutdown.has_begun_last_flush,
        }
    }
}
