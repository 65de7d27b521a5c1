//! Kubernetes, as far as decisions see it: what it takes, rejects and does in its own time.

use super::{World, yaml};
use kube::core::DynamicObject;
use strata_crds::Size;
use strata_operator::{
    decision::Act,
    names::ANNOTATION_FINGERPRINT,
    observation::{ClaimFact, SetFact},
};

impl World {
    /// Whether these words are about objects of Kubernetes, its pods or its clock; then it is so.
    pub(super) fn declares(&mut self, words: &[&str]) -> bool {
        match words {
            ["storage", size] => self.seen.cluster.spec.storage.size = Size((*size).to_owned()),
            ["archive", "abandoned"] => {
                let id = self.seen.state().map(|state| state.incarnation.to_string());
                self.seen.cluster.spec.feature_level = Some(strata_base::FeatureLevel::NEWEST.0.cast_signed());
                self.seen.cluster.spec.archive.as_mut().expect("it has an archive").abandon = id;
            }
            ["leases", enabled] => self.seen.cluster.spec.leases = yaml(enabled),
            ["networkPolicy", enabled] => self.seen.cluster.spec.network_policy.enabled = yaml(enabled),
            ["volumes", "expanded"] => self.seen.claims.values_mut().for_each(|claim| claim.capacity = Some(claim.requested.clone())),
            ["set", name, "scaled", "to", nodes] => {
                self.seen.sets.get_mut(*name).expect("there is such a set").nodes = nodes.parse().ok();
            }
            ["claim", pod, "deleted"] => self.release(&format!("data-{pod}")),
            ["set", name, "gone"] => {
                self.seen.sets.remove(*name).expect("there is such a set");
                self.seen.applied.remove(&("StatefulSet".to_owned(), (*name).to_owned()));
            }
            ["kubernetes", "rejects", kind, words @ ..] => drop(self.rejections.insert((*kind).to_owned(), words.join(" "))),
            ["kubernetes", "accepts", kind] => drop(self.rejections.remove(*kind)),
            ["pod", pod, "silent"] => {
                (self.pod(pod).waits, self.pod(pod).is_idle) = (None, false);
                self.seen.reports.remove(*pod);
            }
            ["pod", pod, "starting"] => {
                (self.pod(pod).waits, self.pod(pod).is_idle) = (Some("ContainerCreating".to_owned()), true);
                self.seen.reports.remove(*pod);
            }
            ["pod", pod, "started"] => self.pod(pod).started = Some(self.seen.now),
            ["pod", pod, "outdated"] => self.pod(pod).is_outdated = true,
            ["pod", pod, "crashed"] => self.pod(pod).is_crashed = true,
            ["pod", pod, "exited", "with", words @ ..] => self.pod(pod).last_error = Some(words.join(" ")),
            ["pod", pod, "unbound"] => self.pod(pod).lacks_volume = true,
            ["clock", seconds] => {
                let later = k8s_openapi::jiff::SignedDuration::from_secs(seconds.parse().expect("seconds"));
                self.seen.now = self.seen.now.checked_add(later).expect("a time");
            }
            _ => return false,
        }
        true
    }

    /// The volume of a pod that runs.
    pub(super) fn claim(&mut self, pod: &str) {
        let size = self.seen.cluster.spec.storage.size.clone();
        let claim = ClaimFact {
            requested: size.clone(),
            capacity: Some(size),
            class: None,
            is_prepared: false,
            has_volume: true,
            is_going: false,
            created: None,
            condition: None,
        };
        self.seen.claims.entry(format!("data-{pod}")).or_insert(claim);
    }

    /// What the API server says to an act, if it rejects it.
    pub(super) fn rejection(&self, act: &Act) -> Option<String> {
        let subject = subject(act);
        let words = self.rejections.get(subject.split_once(' ')?.0)?;
        Some(format!("{subject}: {words}"))
    }

    /// An object is applied.
    pub(super) fn apply(&mut self, object: &DynamicObject) {
        let kind = object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default();
        let name = object.metadata.name.clone().unwrap_or_default();
        if let Some(size) = claim_size(object) {
            let before = self.seen.sets.insert(
                name.clone(),
                SetFact { claim_size: Some(size.clone()), nodes: i32::try_from(pods_of(object)).ok(), ..SetFact::default() },
            );
            let is_allowed = before.is_none_or(|before| before.claim_size == Some(size));
            assert!(is_allowed, "Kubernetes takes no other claim template for {name}");
            self.shrink(&name, pods_of(object));
        }
        let fingerprint = object.metadata.annotations.as_ref().and_then(|all| all.get(ANNOTATION_FINGERPRINT)).cloned();
        self.seen.applied.insert((kind, name), fingerprint.expect("an object has a fingerprint"));
    }

    /// A StatefulSet has so many pods: those beyond are gone, and with them the volumes whose claims were deleted.
    fn shrink(&mut self, set: &str, pods: u64) {
        let ordinal = |pod: &str| pod.strip_prefix(set)?.strip_prefix('-')?.parse::<u64>().ok();
        let gone: Vec<String> = self.seen.pods.keys().filter(|pod| ordinal(pod).is_some_and(|ordinal| ordinal >= pods)).cloned().collect();
        for pod in gone {
            self.seen.pods.remove(&pod);
            self.seen.reports.remove(&pod);
            self.nodes.remove(&pod);
            self.finish_claim(&pod);
        }
    }

    /// A volume claim is deleted: it stays until its pod is gone.
    pub(super) fn release(&mut self, claim: &str) {
        self.seen.claims.get_mut(claim).expect("a claim that is deleted is there").is_going = true;
    }

    /// A pod is gone, and a claim that was deleted with it.
    pub(super) fn finish_claim(&mut self, pod: &str) {
        self.seen.claims.retain(|name, claim| *name != format!("data-{pod}") || !claim.is_going);
    }

    /// An object is deleted; a StatefulSet stays until its pods are nobody's.
    pub(super) fn remove(&mut self, kind: &str, name: &str) {
        match self.seen.sets.get_mut(name).filter(|_| kind == "StatefulSet") {
            Some(set) => set.is_going = true,
            None => drop(self.seen.applied.remove(&(kind.to_owned(), name.to_owned())).expect("what is deleted is there")),
        }
    }

    /// A volume claim requests more.
    pub(super) fn grow(&mut self, claim: &str, size: &Size) {
        self.seen.claims.get_mut(claim).expect("a claim that grows is there").requested = size.clone();
    }
}

/// What is done to which object, in a line; nothing for acts that are about none.
pub(super) fn told(act: &Act) -> String {
    match act {
        // Only where volumes are not what they always are.
        Act::Apply(object) => match claim_size(object) {
            Some(size) if size.0 != "1Gi" => format!("apply {} with volumes of {}", subject(act), size.0),
            Some(_) if pods_of(object) != 1 => format!("apply {} with {} pods", subject(act), pods_of(object)),
            _ => {
                let budget = object.data["spec"].get("maxUnavailable").map(|max| format!(": {max} may be unavailable"));
                format!("apply {}{}", subject(act), budget.unwrap_or_default())
            }
        },
        Act::Remove { .. } => format!("delete {}, and nothing that it owns", subject(act)),
        Act::Grow { size, .. } => format!("grow {} to {}", subject(act), size.0),
        Act::Release { .. } => format!("delete {}", subject(act)),
        _ => String::new(),
    }
}

/// The object that an act is about, by kind and name.
pub fn subject(act: &Act) -> String {
    // Without the fingerprint of a configuration, which would change every script with every new setting.
    let named = |kind: &str, name: &str| format!("{kind} {}", if name.starts_with("orders-nodes-") { "orders-nodes" } else { name });
    match act {
        Act::Apply(object) => {
            named(object.types.as_ref().map_or("", |types| &types.kind), object.metadata.name.as_deref().unwrap_or_default())
        }
        Act::Remove { kind, name } => named(kind, name),
        Act::Grow { claim, .. } | Act::Release { claim } => format!("PersistentVolumeClaim {claim}"),
        _ => String::new(),
    }
}

/// How many pods a StatefulSet has.
fn pods_of(object: &DynamicObject) -> u64 {
    object.data.pointer("/spec/replicas").and_then(serde_json::Value::as_u64).unwrap_or_default()
}

/// The size in the claim template of a StatefulSet.
fn claim_size(object: &DynamicObject) -> Option<Size> {
    let size = object.data.pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?;
    Some(Size(size.as_str()?.to_owned()))
}
