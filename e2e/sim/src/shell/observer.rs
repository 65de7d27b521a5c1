//! The calls from the shell to the layers above it.
//!
//! They are made at once, amid a turn: a checker must see the state that a reply was made from.

use crate::{
    models::cluster::Cluster,
    runtime::{Context, action::Token},
};
use std::sync::Arc;
use strata_base::{PeerId, ShardId};
use strata_engine::tablet::Tablet;
use strata_node::host::{Effect, Outcome, Recovery};
use strata_node_api::Answer;

/// Clients with open connections. Whoever ends a process needs them.
pub(crate) trait Connections {
    /// The connections to a node broke.
    fn disconnect(&mut self, cx: &mut Context, cluster: &Cluster, node: usize);
}

/// Everybody who listens to the nodes.
pub(crate) trait Observer: Connections {
    /// A node says what became of a command.
    fn command_done(&mut self, cx: &mut Context, cluster: &Cluster, token: Token, outcome: &Outcome);

    /// A leader has kept the row of a transaction for too long.
    fn recovery_wanted(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, recovery: Recovery);

    /// A node answers an order.
    fn order_answered(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, ticket: u64, answer: Answer);

    /// A machine has taken a turn, and none of its effects is executed yet.
    fn turn_taken(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, effects: &[Effect<Token>]);

    /// The control machine of a node is about to take a tick.
    fn control_ticked(&mut self, cx: &mut Context, cluster: &Cluster, node: usize);

    /// The control machine of a node has taken the gossip in its inbox, and the process goes on.
    fn gossip_taken(&mut self, cx: &mut Context, cluster: &Cluster, node: usize);

    /// A node reads a shard by its lease.
    fn lease_used(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, shard: ShardId);

    /// A snapshot from this node has reached a member. `taken` is the sender's term and applied index when it took the files.
    fn snapshot_landed(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, shard: ShardId, to: PeerId, taken: Option<(u64, u64)>);

    /// A tablet that is being restored has reached its cut.
    fn tablet_restored(&mut self, cx: &mut Context, cluster: &Cluster, shard: ShardId, tablet: &Arc<dyn Tablet>);
}
