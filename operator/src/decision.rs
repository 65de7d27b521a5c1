//! What a pass decided: plain data. [`crate::decide`] makes it, and [`crate::act`] does it.

use crate::state::OperatorState;
use kube::core::DynamicObject;
use std::{collections::BTreeMap, time::Duration};
use strata_base::ShardId;
use strata_crds::{KVClusterStatus, Size};
use strata_node_api::Order;

/// What to do, in this order, and what to say about it.
#[derive(Clone, Debug, PartialEq)]
pub struct Decision {
    /// In this order.
    pub acts: Vec<Act>,
    /// What the status shall be, once the acts are done.
    pub status: KVClusterStatus,
    /// When to look again if nothing changes before.
    pub look_again: Duration,
    /// The message of an event for each shard whose leader the acts move by load. The status has none of these figures, which always change.
    pub load_moves: BTreeMap<ShardId, String>,
}

/// One thing to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Act {
    /// Change the cluster's Secrets.
    Certificates(CertificateStep),
    /// Write a Secret of the client ports, as [`crate::access`] has prepared it.
    ClientAccess,
    /// Apply an object.
    Apply(Box<DynamicObject>),
    /// Delete an object that the operator made. The pods of a StatefulSet go on running.
    Remove {
        /// Its kind.
        kind: String,
        /// Its name.
        name: String,
    },
    /// Request a larger volume.
    Grow {
        /// The volume claim.
        claim: String,
        /// The size.
        size: Size,
    },
    /// Delete a volume claim that nothing counts on. Kubernetes keeps it until its pod is gone.
    Release {
        /// The volume claim.
        claim: String,
    },
    /// Delete a pod without waiting for its machine, which does not answer.
    Discard {
        /// The pod.
        pod: String,
    },
    /// Write what orders follow from, under the observed resourceVersion. Nothing follows from it before the next pass has read it.
    Persist(Box<OperatorState>),
    /// Give a node an order.
    Order {
        /// The node's pod.
        pod: String,
        /// The order.
        order: Box<Order>,
        /// Why, for the log.
        reason: String,
    },
    /// Delete a pod, so that its StatefulSet makes it anew.
    Restart {
        /// The pod.
        pod: String,
    },
}

/// A change of the cluster's Secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateStep {
    /// Make an authority; and the nodes' certificate, if there is none.
    NewAuthority,
    /// Have the nodes trust the authority, beside those that they trust.
    Trust,
    /// Issue the nodes' certificate by the authority.
    Issue,
    /// Have the nodes trust no other authority.
    DistrustOthers,
}
