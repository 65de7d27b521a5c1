//! The control plane: whoever gives orders to the nodes. That is a scripted [`admin`] and, in some runs, the real logic of [`operators`].

pub(crate) mod admin;
mod operators;

use crate::{
    models::cluster::Cluster,
    runtime::Context,
    shell::{observer::Connections, process},
};
use admin::Admin;
use operators::{Operators, TICKETS};
use strata_archive::restore::Plan;
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::Answer;

/// The admin and the operators.
#[derive(Default)]
pub(crate) struct ControlPlane {
    pub(crate) admin: Admin,
    /// Where there are operators, they found and repair the cluster, and the admin only does what people may order beside them.
    pub(crate) operators: Option<Operators>,
}

impl ControlPlane {
    /// Begins to found the cluster.
    pub(crate) fn found(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let Some(trouble) = cx.options.operator else { return self.admin.found(cx, cluster) };
        self.admin.stand_by(cx, cluster);
        let operators = self.operators.insert(Operators::new(&cx.options, trouble));
        operators.start_process(cx);
    }

    /// Begins a new incarnation after a total loss. Operators make their own plan.
    pub(crate) fn restore(&mut self, cx: &mut Context, cluster: &mut Cluster, plan: &Plan) {
        match &mut self.operators {
            Some(operators) => operators.declare_after_loss(cx, cluster),
            None => self.admin.found_from(cx, cluster, plan),
        }
    }

    /// Starts the process of a node with the settings of its pod, unless it has none.
    pub(crate) fn start_node(&self, cx: &mut Context, cluster: &mut Cluster, node: usize) {
        if !self.has_no_pod(node) {
            let has_bucket = self.is_told_of_bucket(cx, node);
            process::start(cx, cluster, node, has_bucket);
        }
    }

    /// A node's disk is lost. Operators find that out by themselves; the admin is told.
    pub(crate) fn lose_disk(&mut self, cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize) {
        let old = cluster.nodes[node].store();
        process::wipe_disk(cx, cluster, connections, node);
        if self.operators.is_none() {
            self.admin.replace_store(cx, cluster, node, old);
        }
    }

    /// Hands an answer to whoever gave the order.
    pub(crate) fn order_answered(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, ticket: u64, answer: Answer) {
        match &mut self.operators {
            Some(operators) if ticket >= TICKETS => operators.answered(cx, ticket, &answer),
            _ => self.admin.provisioner.answered(cx, cluster, node, ticket, answer),
        }
    }

    /// Ends the faults of the operators.
    pub(crate) fn heal(&mut self, cx: &mut Context) {
        if let Some(operators) = &mut self.operators {
            operators.heal(cx);
        }
    }

    /// Whether all that was ordered is done, and nothing is left to order.
    pub(crate) fn is_at_rest(&self, cluster: &Cluster) -> bool {
        self.admin.is_idle() && cluster.damaged().is_none() && self.operators.as_ref().is_none_or(|operators| operators.is_at_rest)
    }

    /// Whether a restore has begun, and nothing is left to order. A pass from before the loss may be at rest, too.
    pub(crate) fn is_restore_ordered(&self, cluster: &Cluster) -> bool {
        self.is_at_rest(cluster) && self.operators.as_ref().is_none_or(|operators| operators.checker.living.is_some())
    }

    /// Whether the cluster was founded.
    pub(crate) fn is_founded(&self) -> bool {
        self.operators.as_ref().is_none_or(Operators::is_running)
    }

    /// Whether pods are still out of date.
    pub(crate) fn is_rolling_out(&self) -> bool {
        let kubernetes = self.operators.as_ref().map(|operators| &operators.kubernetes);
        kubernetes.is_some_and(|kubernetes| kubernetes.pods().iter().any(|pod| kubernetes.is_outdated(*pod)))
    }

    /// Whether the lineage has two living ends, so that operators do nothing until people have chosen one.
    pub(crate) fn is_held(&self) -> bool {
        self.is_refused(ErrorClass::AmbiguousLineage)
    }

    pub(crate) fn is_refused(&self, class: ErrorClass) -> bool {
        let status = self.operators.as_ref().map(|operators| operators.kubernetes.status()).unwrap_or_default();
        status.phase == ClusterPhase::Refused && status.problems.iter().any(|problem| problem.class == class)
    }

    /// Whether a node has no pod, so that nothing runs there.
    pub(crate) fn has_no_pod(&self, node: usize) -> bool {
        self.operators.as_ref().is_some_and(|operators| !operators.kubernetes.has_pod(node))
    }

    /// Whether a process of this node is configured with the bucket.
    fn is_told_of_bucket(&self, cx: &Context, node: usize) -> bool {
        self.operators.as_ref().map_or(cx.options.store.is_some(), |operators| operators.kubernetes.has_bucket(node))
    }

    /// What the status says, for a failure's sentence.
    pub(crate) fn describe(&self) -> String {
        let Some(operators) = &self.operators else { return "the admin has orders left".to_owned() };
        let status = operators.kubernetes.status();
        format!("{:?}, waiting for {:?}, problems {:?}, update {:?}", status.phase, status.waiting, status.problems, status.update)
    }
}
