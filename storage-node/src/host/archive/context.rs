//! What the archiver may use besides itself.

use crate::host::{
    archive_state::ArchiveState,
    env::Env,
    node_state::NodeState,
    shard::{ShardLoop, ShardTurn},
};

/// The surroundings of the archiver during a turn.
pub(crate) struct ArchiveContext<'a, T> {
    pub(crate) env: &'a mut Env<T>,
    pub(crate) node: &'a NodeState,
    pub(crate) shards: &'a mut ShardLoop<T>,
}

/// The same for reading, also between turns.
pub(crate) struct ArchiveView<'a, T> {
    pub(crate) env: &'a Env<T>,
    pub(crate) node: &'a NodeState,
    pub(crate) shards: &'a ShardLoop<T>,
}

impl<T> ArchiveContext<'_, T> {
    pub(crate) fn view(&self) -> ArchiveView<'_, T> {
        ArchiveView { env: self.env, node: self.node, shards: self.shards }
    }

    /// The shard loop, for a task.
    pub(super) fn tasks<'a>(&'a mut self, archive: &'a ArchiveState) -> ShardTurn<'a, T> {
        self.shards.turn(self.env, self.node, archive)
    }
}
