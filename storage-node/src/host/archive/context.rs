//! What the archiver may use besides itself.

use crate::host::{
    env::Env,
    mail::message::{Proposal, Task},
    node_state::NodeState,
    shard::Loops,
};
use strata_base::ShardId;

/// The surroundings of the archiver during a turn.
pub(crate) struct ArchiveContext<'a, T> {
    pub(crate) env: &'a mut Env<T>,
    pub(crate) node: &'a NodeState,
    pub(crate) shards: &'a Loops,
}

/// The same for reading, also between turns.
pub(crate) struct ArchiveView<'a, T> {
    pub(crate) env: &'a Env<T>,
    pub(crate) node: &'a NodeState,
    pub(crate) shards: &'a Loops,
}

impl<T> ArchiveContext<'_, T> {
    pub(crate) fn view(&self) -> ArchiveView<'_, T> {
        ArchiveView { env: self.env, node: self.node, shards: self.shards }
    }

    /// Gives a task to the loop of a shard. Its status may have come before control's news of the placement.
    pub(super) fn give(&mut self, shard: ShardId, task: Task) {
        self.env.post.task(self.shards.loop_of(shard).unwrap_or_else(|| self.node.placement.loop_of(shard)), shard, task);
    }

    /// Has a shard propose an entry, in the term of the status that it was decided on.
    pub(super) fn propose(&mut self, shard: ShardId, proposal: Proposal) {
        if let Some(replica) = self.shards.status(shard) {
            self.give(shard, Task::Propose { term: replica.term, proposal });
        }
    }
}
