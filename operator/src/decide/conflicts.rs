//! Names that the cluster needs, and that objects of somebody else have.
//!
//! While there is one, the objects that follow from the spec stay as they are: pods would mount, or be reached through, what is not theirs. So no pod
//! is rolled out or removed, and no volume grows. Nodes that run are still repaired and balanced, and keep their budget for evictions and their
//! certificates.

use super::{objects, status};
use crate::{decision::Act, names::Names, observation::Observation, places};
use kube::core::DynamicObject;
use strata_crds::{ErrorClass, KVClusterStatus};

/// Maximum number of objects that the status names.
const SHOWN_MAX: usize = 8;

const CLAIM: &str = "PersistentVolumeClaim";

/// The kinds and names that the cluster needs and has no object of. Their owners must be known before a decision is acted on.
pub fn unclaimed(seen: &Observation) -> Vec<(String, String)> {
    let names = Names::of(&seen.cluster);
    let (wanted, kept) = objects::wanted(seen);
    let issues_certificate = seen.cluster.spec.tls.as_ref().is_some_and(|tls| tls.secret_ref.is_none());
    let authorities = (issues_certificate || seen.access.authorities.is_some()).then(|| ("ConfigMap".to_owned(), names.tls_ca()));
    let budget = ("PodDisruptionBudget".to_owned(), names.cluster.clone());
    let applied = wanted.iter().map(key).chain([budget]).chain(authorities).filter(|key| !seen.applied.contains_key(key));
    // A StatefulSet mounts whichever claim has the name. One that it mounts already is in use, whatever its labels.
    let new_pods = kept.nodes.iter().flat_map(|(set, nodes)| {
        (seen.sets.get(set).and_then(|set| set.nodes).unwrap_or(0)..*nodes).map(move |ordinal| format!("{set}-{ordinal}"))
    });
    let claims = new_pods.filter(|pod| !seen.pods.contains_key(pod)).map(|pod| places::claim_of(&pod));
    applied.chain(claims.filter(|claim| !seen.claims.contains_key(claim)).map(|claim| (CLAIM.to_owned(), claim))).collect()
}

fn key(object: &DynamicObject) -> (String, String) {
    (object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default(), object.metadata.name.clone().unwrap_or_default())
}

fn is_foreign(seen: &Observation, kind: &str, name: String) -> bool {
    seen.foreign.contains(&(kind.to_owned(), name))
}

/// Whether nothing at all is done: the cluster has no pods yet, or the operator has nowhere to keep its state.
pub(super) fn stop_all(seen: &Observation) -> bool {
    let is_new = seen.sets.is_empty() && seen.pods.is_empty() && seen.state().is_none();
    (is_new && !seen.foreign.is_empty()) || is_foreign(seen, "ConfigMap", Names::of(&seen.cluster).operator_state())
}

/// Takes out the acts that must wait until every name is free.
pub(super) fn hold_back(seen: &Observation, acts: &mut Vec<Act>) {
    if seen.foreign.is_empty() {
        return;
    }
    let names = Names::of(&seen.cluster);
    let are_free = |secrets: [String; 2]| secrets.into_iter().all(|name| !is_foreign(seen, "Secret", name));
    let is_harmless = |act: &Act| match act {
        Act::Apply(object) => {
            // Clients must get a new authority before nodes change to it.
            let key = key(object);
            (key.0 == "PodDisruptionBudget" || key == ("ConfigMap".to_owned(), names.tls_ca())) && !seen.foreign.contains(&key)
        }
        Act::Remove { .. } | Act::Grow { .. } => false,
        Act::Certificates(_) => are_free([names.authority(), names.certificates()]),
        Act::ClientAccess => {
            are_free([names.access(), names.tls_authority()])
                && !is_foreign(seen, "Secret", names.mirror_logins())
                && !is_foreign(seen, "ConfigMap", names.tls_ca())
        }
        Act::Release { .. } | Act::Discard { .. } | Act::Persist(_) | Act::Order { .. } | Act::Restart { .. } => true,
    };
    acts.retain(|act| !stop_all(seen) && is_harmless(act));
}

/// Names the objects. It is the first problem, since others follow from it.
pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    status.problems.retain(|problem| problem.class != ErrorClass::NameConflict);
    if seen.foreign.is_empty() {
        if let Some(service) = seen.astray_services.first() {
            let message = format!(
                "the Service {service} selects none of the cluster's pods, perhaps because another Service was applied under its name: give that \
                 one another name, and delete the Service {service}, which is then created again"
            );
            status::problem(seen, status, ErrorClass::NameConflict, message, true);
        }
        return;
    }
    let mut shown: Vec<String> = seen.foreign.iter().take(SHOWN_MAX).map(|(kind, name)| format!("{kind} {name}")).collect();
    shown.extend((seen.foreign.len() > SHOWN_MAX).then(|| format!("{} more", seen.foreign.len() - SHOWN_MAX)));
    let mut message = format!(
        "objects that are not this cluster's have names that it needs: {}; its pods, volumes and Services wait until you delete them, \
         or use another name for the KVCluster",
        shown.join(", ")
    );
    if let Some((_, claim)) = seen.foreign.iter().find(|(kind, _)| kind == CLAIM) {
        let Names { cluster, namespace } = Names::of(&seen.cluster);
        message += &format!(
            "; to hand a volume claim to the cluster, which may then delete it, run: \
             kubectl label --namespace {namespace} --overwrite pvc {claim} {}={cluster}",
            crate::names::LABEL_CLUSTER
        );
    }
    status::problem(seen, status, ErrorClass::NameConflict, message, true);
    status.problems.rotate_right(1);
}
