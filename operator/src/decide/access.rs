//! What is done and said about the certificates and users of the client ports. [`crate::access`] has the picture.

use super::{objects, status};
use crate::{
    access,
    decision::Act,
    names::Names,
    observation::{Observation, PodFact},
    resources,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{ResourceExt, core::DynamicObject};
use strata_crds::{AccessStatus, KVClusterStatus};

/// The condition of clusters that declare any of it.
const CONDITION: &str = "ClientAccessReady";

/// The condition that is present, and false, while a user's right to run scripts depends on the feature level.
pub const SCRIPT_RIGHTS_STATED: &str = "ScriptRightsStated";

/// Clients get an authority before nodes get its certificate.
pub(super) fn acts(seen: &Observation) -> impl Iterator<Item = Act> {
    let published = seen.access.authorities.as_ref().map(|pem| resources::tls_authorities(&seen.cluster, pem));
    let publish = published.filter(|object| !seen.has_applied(object)).map(|object| Act::Apply(Box::new(object)));
    publish.into_iter().chain(seen.access.is_outdated.then_some(Act::ClientAccess))
}

/// The pods that let clients in with less than is declared.
fn unprotected(seen: &Observation) -> Vec<&str> {
    let declared = access::protection(&seen.cluster);
    let lacks_some = |fact: &PodFact| declared.iter().any(|demand| !fact.protection.iter().any(|has| has == demand));
    seen.pods.iter().filter(|(_, fact)| lacks_some(fact)).map(|(pod, _)| pod.as_str()).collect()
}

/// Takes out the acts that would open a cluster to more clients before all its pods have the declared protection, and says so.
pub(super) fn hold_back(seen: &Observation, acts: &mut Vec<Act>) -> Option<String> {
    let pods = unprotected(seen);
    if pods.is_empty() && !seen.access.is_incomplete {
        return None;
    }
    let held = acts.iter().find_map(|act| opened_by(seen, act))?;
    acts.retain(|act| opened_by(seen, act).is_none());
    let pods = if pods.is_empty() { "all pods".to_owned() } else { pods.join(", ") };
    Some(format!("{held} is not changed until spec.auth and spec.tls are in force on {pods}"))
}

/// The object by which an act may let clients in that nobody named: a Service for those outside, or a policy that stops restricting them.
fn opened_by(seen: &Observation, act: &Act) -> Option<String> {
    let (kind, name, is_external) = match act {
        Act::Apply(object) => (&object.types.as_ref()?.kind, object.metadata.name.as_ref()?, object.data["spec"].get("type").is_some()),
        Act::Remove { kind, name } => (kind, name, false),
        _ => return None,
    };
    let policy = &seen.cluster.spec.network_policy;
    let is_opening = match kind.as_str() {
        "Service" => is_external && !is_narrowed(seen, name) && !is_for_protected_pod(seen, name),
        "NetworkPolicy" => seen.applied.contains_key(&(kind.clone(), name.clone())) && (!policy.enabled || policy.clients.is_none()),
        _ => false,
    };
    is_opening.then(|| format!("{kind} {name}"))
}

/// Whether a Service is to get fewer source ranges, and nothing else: an annotation may make an internal load balancer public.
fn is_narrowed(seen: &Observation, service: &str) -> bool {
    let declared = seen.cluster.spec.service.load_balancer_source_ranges.as_deref().unwrap_or_default();
    let present = seen.source_ranges.get(service);
    if declared.is_empty() || present.is_some_and(|present| declared.iter().any(|range| !present.contains(range))) {
        return false;
    }
    let mut before = seen.clone();
    before.cluster.spec.service.load_balancer_source_ranges = present.cloned();
    let is_it = |object: &&DynamicObject| object.name_any() == service && object.data["spec"].get("type").is_some();
    objects::wanted(&before).0.iter().find(is_it).is_some_and(|object| seen.has_applied(object))
}

/// Whether a Service leads to a single pod that has all protection. Clients are redirected to it as soon as its node leads a shard.
fn is_for_protected_pod(seen: &Observation, service: &str) -> bool {
    let pod = seen.pods.keys().find(|pod| Names::node_service(pod) == service);
    !seen.access.is_incomplete && pod.is_some_and(|pod| !unprotected(seen).contains(&pod.as_str()))
}

pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    status.conditions.retain(|condition| condition.type_ != CONDITION && condition.type_ != SCRIPT_RIGHTS_STATED);
    let fact = &seen.access;
    let others = status.problems.len();
    for (class, message) in &fact.problems {
        status::problem(seen, status, *class, message.clone(), true);
    }
    if seen.pods.is_empty() {
        // They are why there are no pods, from which the others follow.
        status.problems.rotate_left(others);
    }
    let told = AccessStatus { certificate_expires: fact.expires.map(Time), loaded: fact.loaded.clone() };
    status.access = access::is_declared(&seen.cluster).then_some(told);
    if status.access.is_none() {
        return;
    }
    let (value, reason, message) = if let Some((class, message)) = fact.problems.first() {
        (status::FALSE, class.name(), message.clone())
    } else if fact.is_outdated || seen.reports.is_empty() || !fact.late.is_empty() {
        let pods = if fact.late.is_empty() { "the nodes".to_owned() } else { Vec::from_iter(fact.late.iter().cloned()).join(", ") };
        (status::UNKNOWN, "Loading".to_owned(), format!("waiting for {pods} to load certificates and users, which can take two minutes"))
    } else if status.update.is_some() || !unprotected(seen).is_empty() {
        (
            status::UNKNOWN,
            "Restarting".to_owned(),
            "pods are being replaced; if spec.tls or spec.auth changed, it holds once all are".to_owned(),
        )
    } else if let Some(time) = fact.switches {
        (status::TRUE, "AuthorityPublished".to_owned(), format!("a new authority is published; clients must trust it by {time:.0}"))
    } else {
        (status::TRUE, "Loaded".to_owned(), "every node uses the declared certificates and users".to_owned())
    };
    status.conditions.push(status::condition(seen, CONDITION, value, &reason, &message));
    if let Some(warning) = &fact.script_warning {
        status.conditions.push(status::condition(seen, SCRIPT_RIGHTS_STATED, status::FALSE, "ScriptsNotInWrite", warning));
    }
}
