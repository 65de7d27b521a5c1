//! What control may use besides itself.

use crate::host::{archive_state::ArchiveState, env::Env, shard::Loops};

/// The surroundings of control during a turn.
pub(crate) struct ControlContext<'a, T> {
    pub(crate) env: &'a mut Env<T>,
    pub(crate) shards: &'a Loops,
    pub(crate) archive: &'a ArchiveState,
}

impl<T> ControlContext<'_, T> {
    pub(super) fn has_archiver(&self) -> bool {
        self.env.settings.tier.is_some()
    }
}
