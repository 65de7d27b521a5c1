//! What control may use besides itself.

use crate::host::{
    archive::{ArchiveContext, ArchiveView, Archiver},
    archive_state::ArchiveState,
    env::Env,
    node_state::NodeState,
    shard::{ShardLoop, ShardTurn},
};

/// The surroundings of control during a turn.
pub(crate) struct ControlContext<'a, T> {
    pub(crate) env: &'a mut Env<T>,
    pub(crate) shards: &'a mut ShardLoop<T>,
    pub(crate) archiver: Option<&'a mut Archiver>,
}

/// The same for reading, also between turns.
pub(crate) struct ControlView<'a, T> {
    pub(crate) env: &'a Env<T>,
    pub(crate) shards: &'a ShardLoop<T>,
    pub(crate) archiver: Option<&'a Archiver>,
}

impl<T> ControlContext<'_, T> {
    pub(super) fn view(&self) -> ControlView<'_, T> {
        ControlView { env: self.env, shards: self.shards, archiver: self.archiver.as_deref() }
    }

    pub(super) fn archive(&self) -> &ArchiveState {
        Archiver::state_of(self.archiver.as_deref())
    }

    /// The shard loop, for a task.
    pub(super) fn tasks<'a>(&'a mut self, node: &'a NodeState) -> ShardTurn<'a, T> {
        self.shards.turn(self.env, node, Archiver::state_of(self.archiver.as_deref()))
    }

    /// Gives the archiver a task; none on a node without a bucket.
    pub(crate) fn with_archiver<R>(
        &mut self,
        node: &NodeState,
        task: impl FnOnce(&mut Archiver, &mut ArchiveContext<'_, T>) -> R,
    ) -> Option<R> {
        Some(task(self.archiver.as_deref_mut()?, &mut ArchiveContext { env: self.env, node, shards: self.shards }))
    }
}

impl<'a, T> ControlView<'a, T> {
    /// Asks the archiver; none on a node without a bucket.
    pub(crate) fn ask_archiver<R>(&self, node: &NodeState, ask: impl FnOnce(&'a Archiver, &ArchiveView<'_, T>) -> Option<R>) -> Option<R> {
        ask(self.archiver?, &ArchiveView { env: self.env, node, shards: self.shards })
    }
}
