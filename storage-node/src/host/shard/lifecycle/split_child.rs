//! The child's part of a split: its loop links the parent's files, records the new replica, and tells the parent's loop.
//!
//! A member that passes the split entry by a snapshot gets no child this way. It votes as an empty member, and the child's leader sends it a snapshot.

use super::{Creation, FIRST_GENERATION};
use crate::{
    descriptor::{Applied, Descriptor},
    host::{
        Effect, Making,
        mail::message::Task,
        shard::{ShardTurn, context::LoopContext, write::marks::Marks},
    },
};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{PeerId, ShardId};
use strata_engine::tablet::Tablet;

/// What the parent's loop asks for.
pub(crate) struct Child {
    pub(super) parent: ShardId,
    pub(super) peer: PeerId,
    /// Whether this node leads the parent.
    pub(super) campaigns: bool,
    /// The parent's tablet. Nothing is written to it until the answer comes.
    pub(super) tablet: Arc<dyn Tablet>,
    pub(super) descriptor: Descriptor,
    pub(super) applied: Applied,
    pub(super) marks: Marks,
}

/// The children that a loop is making.
#[derive(Default)]
pub(crate) struct Children {
    /// The parent of each child whose tablet is being linked, whether the child shall campaign, and the marks that it inherits.
    linking: BTreeMap<ShardId, (ShardId, bool, Marks)>,
    /// The append that each answer waits for, with parent and child.
    recording: Vec<(u64, ShardId, ShardId)>,
    /// The last Raft message for a child that was not here yet. Its loss would cost the child an election timeout.
    early: Option<(ShardId, Task)>,
}

impl Children {
    pub(crate) fn keep_early(&mut self, child: ShardId, message: Task) {
        self.early = Some((child, message));
    }
}

/// Begins to make the child, unless this store has or had a member of it.
pub(in crate::host::shard) fn create<T>(turn: &mut ShardTurn<'_, T>, child: Child) {
    let Child { parent, peer, campaigns, tablet, descriptor, applied, marks } = child;
    let shard = descriptor.shard;
    if turn.replicas.contains_key(&shard) || turn.gone.contains_key(&shard) || descriptor.store_of(peer).is_none() {
        return answer_once_durable(&mut turn.cx, parent, shard);
    }
    if turn.cx.shared.children.linking.insert(shard, (parent, campaigns, marks)).is_none() {
        turn.cx.env.effects.push(Effect::Make(Box::new(Making::split(FIRST_GENERATION, tablet, &descriptor, applied))));
        turn.creations.insert(shard, Creation { peer, descriptor, tickets: Vec::new() });
    }
}

/// A replica was created, or could not be.
pub(super) fn on_made<T>(turn: &mut ShardTurn<'_, T>, child: ShardId, failure: Option<String>) {
    let Some((parent, campaigns, marks)) = turn.cx.shared.children.linking.remove(&child) else { return };
    let Some(replica) = turn.replicas.get_mut(&child) else { return turn.cx.env.post.relay(parent, Task::ChildCreated { child, failure }) };
    replica.writes.marks = marks;
    if campaigns {
        replica.group.campaign();
    }
    answer_once_durable(&mut turn.cx, parent, child);
    if let Some((_, message)) = turn.cx.shared.children.early.take_if(|(shard, _)| *shard == child) {
        turn.on_task(child, message);
    }
}

fn answer_once_durable<T>(cx: &mut LoopContext<'_, T>, parent: ShardId, child: ShardId) {
    cx.shared.children.recording.push((cx.shared.appends.sent(), parent, child));
    answer_recorded(cx);
}

/// Lets the parents go on whose children are durable.
pub(in crate::host::shard) fn answer_recorded<T>(cx: &mut LoopContext<'_, T>) {
    let durable = cx.shared.appends.durable();
    for (_, parent, child) in cx.shared.children.recording.extract_if(.., |(append, ..)| *append <= durable) {
        cx.env.post.relay(parent, Task::ChildCreated { child, failure: None });
    }
}
