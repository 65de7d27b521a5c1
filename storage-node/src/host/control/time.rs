//! Keeps the cluster's time on this node. [`crate::clock`] says how that follows the wall clocks.

use super::{
    Control,
    context::{ControlContext, ControlView},
};
use crate::{clock::Moment, limits};
use std::collections::BTreeSet;
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

impl Control {
    /// Sets the time of a turn.
    pub(crate) fn advance_time(&mut self, now: Moment) {
        self.state.clock.now_ms(now);
        self.read_clock(now);
    }

    /// Steps a time that is far off while the node leads nothing, and notices when a majority has had a part in it.
    pub(crate) fn tick_time<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let now = cx.env.now;
        if !self.state.is_time_known || !cx.shards.leads_any() {
            self.state.clock.step(now);
            self.read_clock(now);
        }
        let stores = self.known_stores(&cx.view());
        // Where nobody is heard for long, a wrong time is better than none.
        self.state.is_time_known |= self.state.clock.is_agreed(now, &stores) || cx.env.tick > limits::UNHEARD_TICKS;
    }

    fn read_clock(&mut self, now: Moment) {
        self.state.now_ms = if planted(Mistake::LocalClock) { now.wall_ms } else { self.state.clock.peek_ms(now) };
    }

    /// Every node that this one knows of. The directory alone does not do: a node that was down when it was told has none, and leads shards.
    fn known_stores<T>(&self, cx: &ControlView<'_, T>) -> BTreeSet<StoreId> {
        let members = cx.shards.statuses().filter_map(|replica| replica.descriptor).flat_map(|descriptor| &descriptor.stores);
        self.state.nodes.iter().map(|node| node.store).chain(members.map(|(_, store)| *store)).collect()
    }
}
