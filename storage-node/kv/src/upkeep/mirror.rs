//! The mirror: a client of two clusters, which carries the changes of a table to its standby.
//!
//! ```text
//! MIRROR STATUS of the standby, then of the source ─► plan ─► MIRROR READ at the source ─► MIRROR APPLY at the standby
//! ```
//!
//! - The mirror stores nothing, and may lose its [`Window`] at any time. Each shard of the standby stores its position in the entry that applies the changes.
//! - A batch names the position that it continues. So a late, repeated or rival one changes nothing.
//! - Several mirrors may serve one table, each for its [share] of the standby's shards.
//! - A mirrored change names its origin, and is never mirrored again.
//!
//! This module has the mirror's decisions: whether a standby may follow a source, what to read next, and how to cut it for the standby's shards.

mod window;

pub use window::Window;

use crate::{
    StreamId,
    format::{
        change_stream::{Change, Position, Role, Takeover, end_of},
        mirror::{Batch, Page, ReadRequest, ShardStatus},
    },
    limits,
};
use std::ops::Range;
use strata_base::{
    SlotRange,
    planted::{Mistake, planted},
};

/// What a mirror does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Plan {
    /// Nothing: its own side is the primary.
    Idle,
    /// Nothing: its own side is demoted, and the other is not promoted yet.
    AwaitPromotion,
    /// It reads a page, and applies it.
    Pass(Pass),
}

/// Why a mirror cannot go on. The names are the reasons of a condition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Trouble {
    /// Both sides take writes.
    #[error("both clusters take writes for this table: choose one, and seed or clone the other from it again")]
    TwoPrimaries,
    /// The source has another stream than the standby follows.
    #[error(
        "the source was restored or loaded, or is another table than the standby was cloned from: check the address, or seed or clone the standby again"
    )]
    SourceReplaced,
    /// The standby has writes that the source lacks.
    #[error(
        "the standby holds data that did not come from the source's change stream: force its promotion if it is the copy to keep, or else seed or clone it again, from a time at which that stream was on"
    )]
    Diverged,
    /// The standby is empty, and the source's stream lacks some of its data.
    #[error("the source held data before its change stream began: set mirror.seed, or create the standby as a clone of it")]
    NeedsClone,
    /// The two cannot be a pair.
    #[error("the source is this very table, or only one of the two has spec.slots: One: check the address and the user")]
    Incompatible,
}

/// One read, for neighbouring shards of the standby.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pass {
    /// What to ask the source.
    pub read: ReadRequest,
    shards: Vec<ShardStatus>,
    /// The end of the source's writes, if all its shards are demoted.
    end: Option<StreamId>,
}

/// The neighbouring shards that the `nth` of `count` mirrors serves; none if it is spare. A primary needs only one.
pub fn share(standby: &[ShardStatus], nth: usize, count: usize) -> &[ShardStatus] {
    let count = if standby.iter().any(|shard| shard.state.role == Role::Standby) { count } else { 1 };
    standby.chunks(standby.len().div_ceil(count).max(1)).nth(nth).unwrap_or_default()
}

/// The slots of neighbouring shards.
pub fn span(shards: &[ShardStatus]) -> Option<SlotRange> {
    SlotRange::new(shards.first()?.slots.first(), shards.last()?.slots.last())
}

/// Which of some shards, in the order of their slots, have any of these slots.
fn overlapping(shards: &[ShardStatus], slots: SlotRange) -> Range<usize> {
    shards.partition_point(|shard| shard.slots.last() < slots.first())..shards.partition_point(|shard| shard.slots.first() <= slots.last())
}

/// Decides by the status of a share of the standby, and of the whole source. That of the source must be read after that of the standby: an older one could show a demotion that is over.
pub fn plan(standby: &[ShardStatus], source: &[ShardStatus]) -> Result<Plan, Trouble> {
    let (own, other) = standby.first().zip(source.first()).ok_or(Trouble::Incompatible)?;
    if own.state.stream == other.state.stream || (own.slots == SlotRange::ONE) != (other.slots == SlotRange::ONE) {
        return Err(Trouble::Incompatible);
    }
    let (mut starts, mut otherwise) = (Vec::new(), Plan::Idle);
    for shard in standby {
        let sources: Vec<_> = source.iter().filter(|of| of.slots.overlap(shard.slots).is_some()).collect();
        match shard.state.role {
            Role::Standby => match start_of(shard, other.state.stream, &sources)? {
                Some(start) => starts.push((start, *shard)),
                None => otherwise = Plan::AwaitPromotion,
            },
            // A whole switchover may lie between the two reads.
            _ if sources.iter().any(|of| of.state.role == Role::Primary && !has_inherited(of, shard, end_of(shard.applied))) => {
                return Err(Trouble::TwoPrimaries);
            }
            _ => {}
        }
    }
    starts.sort_by_key(|(start, shard)| (*start, shard.slots));
    let mut groups = starts.chunk_by(|(one, left), (other, right)| one == other && left.slots.last() + 1 == right.slots.first());
    let (Some(group), Some((furthest, _))) = (groups.next(), starts.last()) else { return Ok(otherwise) };
    let (start, shards): (_, Vec<_>) = (group[0].0, group.iter().map(|(_, shard)| *shard).collect());
    // A source that has followed another table since, such as this one before a restore, may hold writes from after its demotion.
    let follows_no_other = |shard: &ShardStatus| [0, other.state.stream, own.state.stream].contains(&shard.state.position.stream);
    let is_demoted = source.iter().all(|shard| shard.state.role == Role::Standby && follows_no_other(shard));
    let end = source.iter().map(|shard| end_of(shard.state.demoted)).max().filter(|_| is_demoted);
    // Shards that lag stop where the others are, and from there one read serves all.
    let until = [Some(*furthest), end].into_iter().flatten().find(|stop| *stop > start).unwrap_or(StreamId::MAX);
    let slots = span(&shards).ok_or(Trouble::Incompatible)?;
    let read = ReadRequest { slots, standby: own.state.stream, after: Position { stream: other.state.stream, id: start }, until };
    Ok(Plan::Pass(Pass { read, shards, end }))
}

/// Whether a shard was promoted with all changes of another one up to an id.
fn has_inherited(heir: &ShardStatus, of: &ShardStatus, id: StreamId) -> bool {
    heir.state.inherited.stream == of.state.stream && heir.state.inherited.id >= id
}

/// Where in the source's stream a shard goes on; none while it waits for a promotion.
fn start_of(shard: &ShardStatus, stream: u64, sources: &[&ShardStatus]) -> Result<Option<StreamId>, Trouble> {
    let position = shard.state.position;
    if position.stream == stream {
        return Ok(Some(position.id));
    }
    if position == Position::default() {
        return if sources.iter().all(|source| source.state.began_empty) { Ok(Some(position.id)) } else { Err(Trouble::NeedsClone) };
    }
    if position.stream != shard.state.stream {
        return Err(Trouble::SourceReplaced);
    }
    let lacking: Vec<_> = sources.iter().filter(|source| !has_inherited(source, shard, position.id)).collect();
    match &lacking[..] {
        [] => Ok(sources.iter().map(|source| end_of(source.state.promoted)).min()),
        _ if position.id < StreamId::MAX && lacking.iter().all(|source| source.state.role == Role::Standby) => Ok(None),
        _ => Err(Trouble::Diverged),
    }
}

impl Pass {
    /// Whether the source is demoted, so that its changes have an end.
    pub fn is_draining(&self) -> bool {
        self.end.is_some()
    }

    /// One read in place of a pass for each shard, if they differ as little as idle and busy ones do. It reads some changes again, and the
    /// source may refuse that where a shard was cloned since: this pass is then still good.
    pub fn for_all(&self, standby: &[ShardStatus]) -> Option<Pass> {
        let ReadRequest { after, .. } = self.read;
        let furthest = standby.iter().map(|shard| shard.state.position.id).max()?;
        let follows = |shard: &ShardStatus| shard.state.role == Role::Standby && shard.state.position.stream == after.stream;
        let is_near = furthest.millis().saturating_sub(after.id.millis()) <= 3 * limits::MIRROR_IDLE_MILLIS;
        let read = ReadRequest { slots: span(standby)?, until: self.end.map_or(StreamId::MAX, |end| end.max(furthest)), ..self.read };
        let is_worth = self.shards.len() < standby.len() && is_near && standby.iter().all(follows);
        is_worth.then(|| Pass { read, shards: standby.to_vec(), end: self.end })
    }

    /// Cuts the page that was read into batches. Those of one shard must be sent in order.
    pub fn batches(&self, page: &Page) -> Vec<Batch> {
        let mut changes = vec![Vec::new(); self.shards.len()];
        for change in &page.changes {
            let concerned = overlapping(&self.shards, change.slots());
            for (changes, shard) in changes[concerned.clone()].iter_mut().zip(&self.shards[concerned]) {
                let Position { stream, id } = shard.state.position;
                if stream != self.read.after.stream || id < change.id || planted(Mistake::WindowRepeatsChanges) {
                    changes.push(change.clone());
                }
            }
        }
        let is_ahead = |shard: &ShardStatus| shard.state.position.stream == self.read.after.stream && shard.state.position.id > page.until;
        self.shards
            .iter()
            .zip(changes)
            .filter(|(shard, _)| !is_ahead(shard))
            .flat_map(|(shard, changes)| self.batches_of(shard, &changes, page))
            .collect()
    }

    /// A command stays in one batch, so a reader of the standby sees no half of a transaction.
    fn batches_of(&self, shard: &ShardStatus, changes: &[Change], page: &Page) -> Vec<Batch> {
        let (stream, mut expected, mut batches) = (self.read.after.stream, shard.state.position, Vec::new());
        let end = self.end.filter(|_| shard.state.takeover != Takeover::Unplanned);
        let mut push = |changes, until| {
            let (is_drained, page) = (end.is_some_and(|end| until >= end), Page { level: page.level, until, changes });
            let expected = std::mem::replace(&mut expected, Position { stream, id: until });
            batches.push(Batch { slots: shard.slots, expected, stream, is_drained, page });
        };
        let (mut gathered, mut bytes) = (Vec::<Change>::new(), 0);
        for command in changes.chunk_by(Change::shares_command) {
            let size: usize = command.iter().map(Change::size).sum();
            if let Some(last) = gathered.last().map(|last| last.id).filter(|_| bytes + size > limits::MIRROR_BATCH_BYTES) {
                push(std::mem::take(&mut gathered), last);
                bytes = 0;
            }
            gathered.extend_from_slice(command);
            bytes += size;
        }
        if planted(Mistake::PositionApart) {
            push(std::mem::take(&mut gathered), self.read.after.id);
        }
        push(gathered, page.until);
        batches
    }
}
