//! Stores that may have forgotten a vote or an acknowledged entry.
//!
//! ```text
//! every shard is safe without the store          DiscardStore: it comes back empty, and is replaced like a lost disk
//! spec.repair.acceptDataLoss has its token       AcceptLoss: it comes back as itself, with what is left
//! otherwise                                      its files stay, and the status names the ways out
//! ```
//!
//! The node exits on either order, so the answer may be lost. The order is repeated while the report stays the same.

use crate::{
    decide::{orders, status},
    decision::{Act, Decision},
    life::Life,
    names::fingerprint,
    observation::Observation,
};
use std::borrow::Cow;
use strata_base::{
    Epoch, IncarnationId,
    planted::{Mistake, planted},
};
use strata_crds::{ErrorClass, QuarantineStatus};
use strata_node_api::{NodeState, OrderKind, Report};

/// The observation in which quarantined stores are silent: they are neither voters, nor empty, nor targets.
pub(in crate::decide) fn set_aside(seen: &Observation) -> Cow<'_, Observation> {
    let mut left = Cow::Borrowed(seen);
    for (pod, _) in seen.reports.iter().filter(|(_, report)| report.integrity.quarantine.is_some()) {
        let left = left.to_mut();
        left.pods.entry(pod.clone()).or_default().quarantined = left.reports.remove(pod).map(Box::new);
    }
    left
}

/// The token includes the boot id, so one that stays in the manifest does not accept the next loss of the same kind.
pub(in crate::decide) fn describe(report: &Report) -> Option<QuarantineStatus> {
    let reason = report.integrity.quarantine.clone()?;
    Some(QuarantineStatus { token: fingerprint(&format!("{}/{}/{reason}", report.store, report.life)), reason })
}

/// Takes the next step for each quarantined store. `is_safe` says that the shards of the operator's incarnation need none of them.
pub(in crate::decide) fn resolve(seen: &Observation, is_safe: bool, decision: &mut Decision) {
    let current = seen.state().map(Life::of);
    for (pod, report) in seen.quarantined() {
        let Some(QuarantineStatus { reason, token }) = describe(report) else { continue };
        let life = match &report.state {
            NodeState::Member { cluster, incarnation } => Life { cluster: cluster.clone(), incarnation: *incarnation },
            // Without an identity it takes an order in any cluster's name.
            NodeState::Empty => current.clone().unwrap_or(Life { cluster: String::new(), incarnation: IncarnationId(0) }),
        };
        let quarantine = reason.clone();
        let (kind, next) = if (is_safe || planted(Mistake::DiscardUnsafe)) && current.as_ref() == Some(&life) {
            (Some(OrderKind::DiscardStore { quarantine }), "it is emptied, and its replicas are copied from the other nodes".to_owned())
        } else if seen.cluster.spec.repair.accept_data_loss.contains(&token) {
            (Some(OrderKind::AcceptLoss { quarantine }), "it goes on with what is left, by spec.repair.acceptDataLoss".to_owned())
        } else {
            (None, ways_out(seen, &token))
        };
        let message = format!("the store of {pod} is quarantined: {reason}; {next}");
        status::problem(seen, &mut decision.status, ErrorClass::StoreQuarantined, message, true);
        decision.acts.extend(kind.map(|kind| order(seen, &life, (pod, report), kind, next)));
    }
}

/// Volumes that wait to be adopted have no epoch of this operator yet. A quarantined store records none.
fn order(seen: &Observation, life: &Life, (pod, report): (&String, &Report), kind: OrderKind, reason: String) -> Act {
    let epoch = seen.state().map_or(report.epoch, |state| Epoch(state.epoch));
    orders::order(life, epoch, pod.clone(), report.store, kind, reason)
}

fn ways_out(seen: &Observation, token: &str) -> String {
    let has_survivors = seen.cluster.status.as_ref().is_some_and(|status| !status.quorum_lost.is_empty());
    let recover = if has_survivors { "go on from the sound replicas with kubectl strata recover, or " } else { "" };
    let restore =
        if seen.cluster.spec.archive.is_some() { "delete all volume claims and pods to restore from the bucket, or " } else { "" };
    format!(
        "it is kept until every shard has a majority of sound replicas without it. If that cannot happen, {recover}{restore}add \"{token}\" to \
         spec.repair.acceptDataLoss to go on with what it has left; acknowledged writes may then be lost"
    )
}
