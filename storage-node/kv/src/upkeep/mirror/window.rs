//! The pages that a mirror has read ahead of its standby, so that no round trip to the source lies between two batches.
//!
//! ```text
//!                                                   until
//! shard 1    ▲ position ──── ▪──▪───▪ changes ────────┤ ◄── pages under way
//! shard 2                            ▲ position ──▪───┤
//! shard 3  ▲ position ─────────── idle ───────────────┤
//! ```
//!
//! The window is only a cache: it is cut by the positions that the standby reports, and each batch still names the one that it continues. So
//! a shard that has split, failed or stopped early gets its changes again from memory. A window never ends a switchover; a [`Pass`] does.
//!
//! An idle shard seldom gets a batch. Only the window knows that it lacks nothing, and so how far the table is.

use super::{Pass, overlapping, span};
use crate::{
    StreamId,
    format::{
        change_stream::{Change, Position, Role, Takeover},
        mirror::{Batch, Page, ReadRequest, ShardStatus},
    },
    limits,
};
use strata_base::{
    FeatureLevel,
    planted::{Mistake, planted},
};

/// All changes that some neighbouring shards lack, up to an id.
#[derive(Clone, Debug)]
pub struct Window {
    read: ReadRequest,
    /// The shards with which it has last slid. It has all changes behind their positions; at first, behind that of `read`.
    shards: Vec<ShardStatus>,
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
        is_open.then(|| Window { read: pass.read, shards: Vec::new(), bytes: size_of_all(&page.changes), page })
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

    /// Drops the changes that their shards have. Returns false if a shard cannot go on from here; the window is then of no more use.
    pub fn slide(&mut self, standby: &[ShardStatus]) -> bool {
        let ReadRequest { slots, standby: stream, after, .. } = self.read;
        let follows = |&ShardStatus { slots: own, state, .. }: &ShardStatus| {
            let earlier = self.shards[overlapping(&self.shards, own)].iter().map(|shard| shard.state.position.id);
            let is_within = state.position.stream == after.stream && state.position.id >= earlier.max().unwrap_or(after.id);
            state.role == Role::Standby && state.stream == stream && slots.overlap(own) == Some(own) && is_within
        };
        let Some(slots) = span(standby).filter(|_| standby.iter().all(follows)) else { return false };
        let furthest = standby.iter().map(|shard| shard.state.position.id).max().filter(|_| planted(Mistake::WindowPassesShard));
        let lacks = |shard: &ShardStatus, change: &Change| furthest.unwrap_or(shard.state.position.id) < change.id;
        self.page.changes.retain(|change| standby[overlapping(standby, change.slots())].iter().any(|shard| lacks(shard, change)));
        (self.read.slots, self.shards, self.bytes) = (slots, standby.to_vec(), size_of_all(&self.page.changes));
        true
    }

    /// The shards with which it has last slid have all changes up to here. None where their own positions say that.
    pub fn position(&self) -> Option<Position> {
        let lacked = self.page.changes.first().filter(|_| !planted(Mistake::PositionOverstated));
        let id = lacked.map_or(Some(self.page.until), |first| first.id.previous())?;
        self.skips_idle_shards().then_some(Position { id, ..self.read.after })
    }

    fn skips_idle_shards(&self) -> bool {
        self.page.level >= FeatureLevel::REPORTED_POSITIONS
    }

    /// The batches for the shards with which it has last slid. Those of one shard must be sent in order.
    pub fn batches(&self) -> Vec<Batch> {
        let is_due = |batch: &Batch| batch.expected.id.millis() + limits::MIRROR_IDLE_MILLIS <= batch.page.until.millis();
        let mut batches = self.last_batches();
        batches.retain(|batch| !batch.page.changes.is_empty() || is_due(batch) || !self.skips_idle_shards());
        batches
    }

    /// The same before it ends: idle shards store their positions, too.
    pub fn last_batches(&self) -> Vec<Batch> {
        let shards = self.shards.iter().filter(|shard| shard.state.position.id < self.page.until).copied().collect();
        Pass { read: self.read, shards, end: None }.batches(&self.page)
    }
}
