//! Keeps the cluster's time on this node. [`crate::clock`] says how that follows the wall clocks.

use super::{Control, context::ControlContext};
use crate::{clock::Moment, limits};
use std::collections::BTreeSet;
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

impl Control {
    /// The time of a turn, in milliseconds since the Unix epoch.
    pub(crate) fn read_clock(&mut self, now: Moment) -> u64 {
        self.state.clock.now_ms(now)
    }

    /// Steps a time that is far off, and notices when a majority has had a part in it.
    pub(super) fn tick_time<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let now = cx.env.now;
        if self.state.is_time_known && !planted(Mistake::StepUnannounced) {
            self.step_unless_leading(cx);
        } else {
            self.state.clock.step(now);
        }
        let ahead_ms = cx.env.now_ms.wrapping_sub(now.monotonic_ms);
        if ahead_ms.abs_diff(self.state.routes.ahead_ms) > limits::MARK_CLOCK_ERROR_MILLIS / 10 {
            (self.state.routes.ahead_ms, self.routes_changed) = (ahead_ms, true);
        }
        let stores = self.known_stores(cx);
        // Where nobody is heard for long, a wrong time is better than none.
        if (self.state.clock.is_agreed(now, &stores) || cx.env.tick > limits::UNHEARD_TICKS) && !self.state.is_time_known {
            self.state.is_time_known = true;
            cx.env.post.announce_state();
        }
    }

    /// No shard may serve across a step, and a status may be old. So control announces the step, from which on no replica begins to serve, and
    /// decides once every loop has answered to that.
    fn step_unless_leading<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let leads_any = cx.shards.statuses().any(|replica| replica.is_leader);
        let is_due = !leads_any && !self.state.clock.is_in_time(cx.env.now);
        if is_due && !self.state.is_stepping {
            (self.state.is_stepping, self.step_version) = (true, self.state.version + 1);
        } else if is_due && cx.shards.all().iter().all(|status| status.node_version >= self.step_version) {
            self.state.clock.step(cx.env.now);
            self.state.is_stepping = false;
        } else {
            self.state.is_stepping = is_due;
        }
    }

    /// Every node that this one knows of. The directory alone does not do: a node that was down when it was told has none, and leads shards.
    fn known_stores<T>(&self, cx: &ControlContext<'_, T>) -> BTreeSet<StoreId> {
        let members = cx.shards.statuses().filter_map(|replica| replica.descriptor.as_ref()).flat_map(|descriptor| &descriptor.stores);
        self.state.nodes.iter().map(|node| node.store).chain(members.map(|(_, store)| *store)).collect()
    }
}
