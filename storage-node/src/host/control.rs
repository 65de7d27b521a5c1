//! Control: what concerns the whole node. It obeys the operator's orders, keeps the time, the routes and the catalog of tables, and reports.
//!
//! It alone changes the [`NodeState`], and so it alone stores the identity.

mod context;
mod events;
mod gossip;
mod health;
mod orders;
mod quarantine;
mod quota;
mod readiness;
mod report;
mod slow_disk;
mod splits;
mod tables;
mod time;

pub(super) use context::ControlContext;

use super::{
    Effect, MachineId, Placement,
    mail::message::{RouteChange, Task},
    node_state::NodeState,
    shard::AgreedCatalog,
};
use crate::routes::Leases;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::ShardId;
use strata_engine::{identity::Identity, log::sync_history::SyncHistory};

/// The control machine of a node.
pub(crate) struct Control {
    state: NodeState,
    leases: Leases,
    follower_leases: Leases,
    /// Whether connections have older routes.
    routes_changed: bool,
    agreed_catalog: AgreedCatalog,
    disks: slow_disk::Disks,
    sizes: quota::Sizes,
    history: SyncHistory,
    /// Whether the log has an older history.
    history_changed: bool,
    /// Whether a damaged file of the Raft log has stayed for so long that the store should be replaced.
    is_log_overdue: bool,
    /// The number of halves of the ordered split that this node led at the last turn.
    led_halves: usize,
    /// Whether all replicas had caught up with their leaders at some moment since the start.
    was_ready: bool,
    /// The first version of the state that announces the coming step of the clock.
    step_version: u64,
    /// When the last mail of each other machine was read, in ticks.
    mail_ticks: BTreeMap<MachineId, u64>,
}

impl Control {
    pub(super) fn new(state: NodeState, history: SyncHistory) -> Control {
        let mail_ticks = state.placement.machines().filter(|id| *id != MachineId::Control).map(|id| (id, 0)).collect();
        let (leases, follower_leases, agreed_catalog, disks, sizes) = Default::default();
        Control {
            state,
            leases,
            follower_leases,
            routes_changed: true,
            agreed_catalog,
            disks,
            sizes,
            history,
            history_changed: false,
            is_log_overdue: false,
            was_ready: false,
            led_halves: 0,
            step_version: 0,
            mail_ticks,
        }
    }

    pub(super) fn state(&self) -> &NodeState {
        &self.state
    }

    #[cfg(test)]
    pub(super) fn state_mut(&mut self) -> &mut NodeState {
        &mut self.state
    }

    /// The state for the mail of this turn.
    pub(super) fn next_state(&mut self) -> Arc<NodeState> {
        self.state.version += 1;
        Arc::new(self.state.clone())
    }

    pub(super) fn on_route_change(&mut self, change: RouteChange) {
        let (leases, shard, lease) = match change {
            RouteChange::Learned(route) => return self.routes_changed |= self.state.routes.learn(&route),
            RouteChange::Lease(shard, lease) => (&mut self.leases, shard, lease),
            RouteChange::FollowerLease(shard, lease) => (&mut self.follower_leases, shard, lease),
        };
        match lease {
            Some(lease) => leases.insert(shard, lease),
            None => leases.remove(&shard),
        };
        self.routes_changed = true;
    }

    /// Gives connections the routes, if these have changed.
    pub(super) fn publish_routes<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if std::mem::take(&mut self.routes_changed) {
            let routes = self.state.routes.clone().with_leases(self.leases.clone(), self.follower_leases.clone());
            cx.env.effects.push(Effect::Publish(Arc::new(routes)));
        }
    }

    /// Changes the identity. Mail leaves at the end of the turn, so no other machine acts on a change before it is durable.
    fn store_identity<T>(&mut self, cx: &mut ControlContext<'_, T>, change: impl FnOnce(&mut Identity)) {
        change(Arc::make_mut(&mut self.state.identity));
        if self.state.quarantine.is_none() {
            cx.env.effects.push(Effect::StoreIdentity(Identity::clone(&self.state.identity)));
        }
        cx.env.post.announce_state();
    }

    /// Chooses the loop of a shard that may get a replica here, unless it has one.
    fn place<T>(&mut self, cx: &mut ControlContext<'_, T>, shard: ShardId) {
        if self.state.placement.has(shard) {
            return;
        }
        let has_left = |shard| self.state.is_dropped(shard) || (cx.shards.was_removed(shard) && !cx.shards.has_begun(shard));
        let mut placement = Placement::clone(&self.state.placement);
        placement.add(shard, |shard| (!has_left(shard)).then(|| self.state.table_of(shard)));
        self.state.placement = Arc::new(placement);
        cx.env.effects.push(Effect::Place(self.state.placement.clone()));
    }

    /// Gives a task to the loop of a shard that may have none yet.
    pub(super) fn relay<T>(&mut self, cx: &mut ControlContext<'_, T>, shard: ShardId, task: Task) {
        self.place(cx, shard);
        self.give(cx, shard, task);
    }

    /// Gives a task to the loop of a shard.
    fn give<T>(&self, cx: &mut ControlContext<'_, T>, shard: ShardId, task: Task) {
        cx.env.post.task(self.state.placement.loop_of(shard), shard, task);
    }
}
