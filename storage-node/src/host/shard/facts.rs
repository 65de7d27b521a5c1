//! What the evaluation of a command is told of its shard and its node.

use super::{context::LoopContext, replica::Replica};
use crate::limits;
use strata_base::TableId;
use strata_kv::{Evaluation, Facts, format::change_stream, view::staging::Staging};

impl<T> LoopContext<'_, T> {
    /// What anything knows that is evaluated in a shard.
    pub(super) fn facts(&self, replica: &Replica<T>, random: u64) -> Facts {
        let table = replica.descriptor.as_ref().map(|descriptor| descriptor.table);
        Facts {
            applied: replica.applied.hlc,
            counts: replica.applied.counts,
            slots: replica.slots(),
            random,
            level: self.node.routes.catalog().feature_level,
            node: self.env.settings.node.zip(table),
            stream: table.map_or(0, |table| self.stream_of(table)),
            may_stream: replica.writes.stream.may_be_on(),
            ..Facts::default()
        }
    }

    /// The id of a table's change stream.
    pub(super) fn stream_of(&self, table: TableId) -> u64 {
        self.node.incarnation().map_or(0, |incarnation| change_stream::stream_of(incarnation, table))
    }

    /// What a command knows and may take while the event loop evaluates it.
    pub(super) fn facts_on_loop(&self, replica: &Replica<T>, random: u64) -> Facts {
        Facts {
            effect_bytes_max: self.env.settings.effect_bytes_max,
            staging: Staging::Elsewhere,
            layout: self.env.settings.layout,
            notifications: self.shared.notifications,
            script_steps_max: limits::SCRIPT_STEPS_AT_ONCE,
            script_clock: self.env.settings.script_clock,
            ..self.facts(replica, random)
        }
    }

    /// The same for a command that has left the event loop.
    pub(super) fn facts_offloaded(&self, on_loop: Facts) -> Facts {
        Facts { script_steps_max: u64::MAX, staging: Staging::Here { bytes_max: self.env.settings.staged_bytes_max }, ..on_loop }
    }

    /// Counts what a command of the queue has looked up.
    pub(super) fn count_lookups(&self, evaluation: &Evaluation) {
        self.env.settings.node.into_iter().for_each(|node| node.count_lookups(evaluation.lookups));
    }
}
