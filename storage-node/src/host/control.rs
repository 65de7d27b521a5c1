//! Control: what concerns the whole node. It obeys the operator's orders, keeps the time, the routes and the catalog of tables, and reports.
//!
//! It alone changes the [`NodeState`], and so it alone stores the identity.

mod context;
mod gossip;
mod orders;
mod readiness;
mod report;
mod shutdown;
mod tables;
mod time;

pub(super) use context::{ControlContext, ControlView};
pub use shutdown::Departure;

use super::{Effect, node_state::NodeState, shard::RouteChange};
use shutdown::Leaving;
use std::sync::Arc;
use strata_kv::notifications::Notifications;
use tables::Tables;

/// The control machine of a node.
pub(crate) struct Control {
    state: NodeState,
    /// Whether connections have older routes.
    routes_changed: bool,
    tables: Tables,
    /// Whether all replicas had caught up with their leaders at some moment since the start.
    was_ready: bool,
    leaving: Option<Leaving>,
}

impl Control {
    pub(super) fn new(state: NodeState) -> Control {
        Control { state, routes_changed: true, tables: Tables::default(), was_ready: false, leaving: None }
    }

    pub(super) fn state(&self) -> &NodeState {
        &self.state
    }

    #[cfg(test)]
    pub(super) fn state_mut(&mut self) -> &mut NodeState {
        &mut self.state
    }

    pub(super) fn on_route_change(&mut self, change: RouteChange) {
        match change {
            RouteChange::Learned(route) => self.routes_changed |= self.state.routes.learn(&route),
            RouteChange::Lease(shard, lease) => {
                self.state.routes.set_lease(shard, lease);
                self.routes_changed = true;
            }
            RouteChange::FollowerLease(shard, lease) => {
                self.state.routes.set_follower_lease(shard, lease);
                self.routes_changed = true;
            }
        }
    }

    /// Gives connections the routes, if these have changed.
    pub(super) fn publish_routes<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if std::mem::take(&mut self.routes_changed) {
            cx.env.effects.push(Effect::Publish(Arc::new(self.state.routes.clone())));
        }
    }

    /// Stores that the cluster is in its bucket, once the archiver has seen that.
    pub(super) fn watch_publication<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if cx.archive().is_published && !self.state.identity.is_published {
            self.state.identity.is_published = true;
            cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
            // Restored shards have waited for this.
            cx.tasks(&self.state).touch_all();
        }
    }

    pub(super) fn set_notifications(&mut self, notifications: Notifications) {
        self.state.notifications = notifications;
    }

    pub(super) fn on_disk(&mut self, total_bytes: u64, free_bytes: u64) {
        (self.state.disk.total_bytes, self.state.disk.free_bytes) = (total_bytes, free_bytes);
        *self.state.written_since_look.get_mut() = 0;
    }

    pub(super) fn on_log_size(&mut self, bytes: u64) {
        self.state.disk.log_bytes = bytes;
    }

    pub(super) fn on_fsync(&mut self, micros: u64) {
        self.state.disk.fsyncs += 1;
        // An exponential mean over about sixteen appends is steady enough for a report.
        self.state.disk.fsync_micros = (self.state.disk.fsync_micros * 15 + micros) / 16;
    }
}
