//! Departure: a node whose process shall end hands its leaders over, and flushes its tablets.
//!
//! Its clients notice a transfer of leadership as little as any other one. Without it each shard waits for an election, and writes under way have an
//! unknown outcome.

use super::{
    Control,
    context::{ControlContext, ControlView},
};
use crate::{host::archive::Archiver, limits};

/// How far a departure is. All is done when it equals the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Departure {
    /// Shards that the node leads, and that another member may take over.
    pub leaders: usize,
    /// Tablets that are being flushed.
    pub flushes: usize,
    /// Whether the node is leaving and has not yet begun its last flush. A look can overtake the event that asks for it.
    pub awaits_last_flush: bool,
}

/// A departure that has begun.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Leaving {
    /// When a member was last seen, or hoped for, that could take a shard over, in ticks.
    hope_tick: u64,
    has_begun_last_flush: bool,
}

impl Control {
    /// The process shall end: whatever this node leads it gives away from now on.
    pub(crate) fn leave<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        self.state.is_leaving = true;
        self.leaving.get_or_insert(Leaving { hope_tick: cx.env.tick, has_begun_last_flush: false });
    }

    /// How far the departure is.
    pub(crate) fn departure<T>(&self, cx: &ControlView<'_, T>) -> Departure {
        let is_hopeful = self.leaving.is_none_or(|leaving| cx.env.tick <= leaving.hope_tick + limits::SUCCESSOR_TICKS);
        let leaders = if is_hopeful { cx.shards.count_transferable() } else { 0 };
        let flushes = cx.shards.count_flushing();
        Departure { leaders, flushes, awaits_last_flush: self.leaving.is_some_and(|leaving| !leaving.has_begun_last_flush) }
    }

    /// How many led shards have writes that the open archive lacks.
    pub(crate) fn unarchived_shards<T>(&self, cx: &ControlView<'_, T>) -> usize {
        let is_open = Archiver::state_of(cx.archiver).first.is_some();
        cx.shards.statuses().filter(|replica| is_open && replica.is_serving() && replica.archived.index < replica.last_write).count()
    }

    /// By the tick: whether anybody could take over what is still led here. Where all others are gone, too, nobody is waited for.
    pub(crate) fn watch_departure<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let Some(leaving) = self.leaving else { return };
        let hope_tick = if cx.tasks(&self.state).has_successor() { cx.env.tick } else { leaving.hope_tick };
        self.leaving = Some(Leaving { hope_tick, ..leaving });
    }

    pub(crate) fn begin_last_flush<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if let Some(leaving) = &mut self.leaving {
            leaving.has_begun_last_flush = true;
        }
        cx.tasks(&self.state).flush_tablets();
    }
}
