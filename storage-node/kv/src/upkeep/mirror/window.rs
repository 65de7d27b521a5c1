//! The pages that a mirror has read ahead of its standby, so that no round trip to the source lies between two batches.
//!
//! ```text
//!          after                                    until
//!            ├───────────── changes in memory ────────┤ ◄── pages under way
//! shard 1    ▲ position
//! shard 2                 ▲ position
//! ```
//!
//! The window is only a cache: it is cut by the positions that the standby reports, and each batch still names the one that it continues. So
//! a shard that has split, failed or stopped early gets its changes again from memory. A window never ends a switchover; a [`Pass`] does.

use super::Pass;
use crate::{
    StreamId,
    format::{
        change_stream::{Change, Role, Takeover},
        mirror::{Batch, Page, ReadRequest, ShardStatus},
    },
};
use strata_base::planted::{Mistake, planted};

/// All changes of a table between two ids.
#[derive(Clone, Debug)]
pub struct Window {
    /// The read that would return `page`.
    read: ReadRequest,
    page: Page,
    bytes: usize,
}

fn size_of_all(changes: &[Change]) -> usize {
    changes.iter().map(Change::size).sum()
}

impl Window {
    /// Begins with the page of a pass that was planned for these shards. None if it leaves one out, or must stop somewhere.
    pub fn new(pass: &Pass, standby: &[ShardStatus], page: Page) -> Option<Window> {
        let is_open = pass.shards.len() == standby.len() && !pass.is_draining() && pass.read.until == StreamId::MAX;
        is_open.then(|| Window { read: pass.read, bytes: size_of_all(&page.changes), page })
    }

    /// Whether the source may be demoted for this standby, which only a new [plan](super::plan) finds out.
    pub fn needs_plan(standby: &[ShardStatus]) -> bool {
        standby.iter().any(|shard| shard.state.takeover != Takeover::Unplanned)
    }

    /// About how much memory its changes take, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds the page that follows the last one.
    pub fn push(&mut self, mut next: Page) {
        self.bytes += size_of_all(&next.changes);
        self.page.changes.append(&mut next.changes);
        (self.page.level, self.page.until) = (self.page.level.max(next.level), next.until);
    }

    /// Drops the changes that all shards have. Returns false if a shard cannot go on from here; the window is then of no more use.
    pub fn slide(&mut self, standby: &[ShardStatus]) -> bool {
        let ReadRequest { slots, standby: stream, after, .. } = self.read;
        let follows = |&ShardStatus { slots: own, state, .. }: &ShardStatus| {
            let is_within = state.position.stream == after.stream && state.position.id >= after.id;
            state.role == Role::Standby && state.stream == stream && slots.overlap(own) == Some(own) && is_within
        };
        let positions = standby.iter().map(|shard| shard.state.position.id);
        let slowest = if planted(Mistake::WindowPassesShard) { positions.max() } else { positions.min() };
        let Some(slowest) = slowest.filter(|_| standby.iter().all(follows)) else { return false };
        let applied = self.page.changes.partition_point(|change| change.id <= slowest);
        self.bytes -= size_of_all(&self.page.changes[..applied]);
        self.page.changes.drain(..applied);
        self.read.after.id = slowest.min(self.page.until);
        true
    }

    /// The batches for the shards with which it has last slid. Those of one shard must be sent in order.
    pub fn batches(&self, standby: &[ShardStatus]) -> Vec<Batch> {
        let shards = standby.iter().filter(|shard| shard.state.position.id < self.page.until).copied().collect();
        Pass { read: self.read, shards, end: None }.batches(&self.page)
    }
}
