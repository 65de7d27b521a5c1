//! Hands the shell's news to the workloads, the control plane and the checkers.

use crate::{
    checkers::{Checkers, hosts, leases, quarantine, restores},
    control::ControlPlane,
    models::cluster::Cluster,
    runtime::{Context, action::Token},
    shell::observer::{Connections, Observer},
    workloads::Workloads,
};
use std::sync::Arc;
use strata_base::{PeerId, ShardId};
use strata_engine::tablet::Tablet;
use strata_node::host::{Effect, Outcome, Recovery};
use strata_node_api::Answer;

/// The parts that listen to the nodes, borrowed for one task.
pub(super) struct Listeners<'a> {
    pub(super) control: &'a mut ControlPlane,
    pub(super) workloads: &'a mut Workloads,
    pub(super) checkers: &'a mut Checkers,
}

impl Connections for Listeners<'_> {
    fn disconnect(&mut self, cx: &mut Context, cluster: &Cluster, node: usize) {
        self.workloads.clients.disconnect(cx, cluster, node);
    }
}

impl Observer for Listeners<'_> {
    fn command_done(&mut self, cx: &mut Context, cluster: &Cluster, token: Token, outcome: &Outcome) {
        self.workloads.command_done(cx, cluster, token, outcome);
    }

    fn recovery_wanted(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, recovery: Recovery) {
        self.workloads.transactions.recover(cx, cluster, node, recovery);
    }

    fn order_answered(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, ticket: u64, answer: Answer) {
        hosts::check_epoch(cx, cluster, node, ticket, &answer);
        self.control.order_answered(cx, cluster, node, ticket, answer);
    }

    fn turn_taken(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, effects: &[Effect<Token>]) {
        self.checkers.committed.record(cx, cluster, node, effects);
        self.checkers.transactions.record(cx, effects);
        quarantine::check_effects(cx, cluster, node, effects);
    }

    fn gossip_taken(&mut self, cx: &mut Context, cluster: &Cluster, node: usize) {
        quarantine::check_gossip(cx, cluster, node);
    }

    fn control_ticked(&mut self, cx: &mut Context, cluster: &Cluster, node: usize) {
        hosts::check_health(cx, cluster, node);
    }

    fn lease_used(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, shard: ShardId) {
        leases::check(cx, cluster, node, shard);
    }

    fn snapshot_landed(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, shard: ShardId, to: PeerId, taken: Option<(u64, u64)>) {
        hosts::check_snapshot(cx, cluster, node, shard, to, taken);
    }

    fn tablet_restored(&mut self, cx: &mut Context, cluster: &Cluster, shard: ShardId, tablet: &Arc<dyn Tablet>) {
        if let Some(hlc) = restores::check_tablet(cx, cluster, &self.checkers.replicas, shard, tablet) {
            self.workloads.clients.ledger.inherit(cx, cluster, shard, tablet, hlc);
        }
    }
}
