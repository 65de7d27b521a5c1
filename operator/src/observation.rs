//! What a pass knows: objects of Kubernetes and reports of nodes, all of one moment. Plain data; [`crate::observe`] fills it.

use crate::{
    access::AccessFact,
    bucket::{Inquiry, Question},
    names::ANNOTATION_FINGERPRINT,
    state::OperatorState,
};
use k8s_openapi::jiff::Timestamp;
use kube::core::DynamicObject;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::StoreId;
use strata_crds::{ClusterPhase, ErrorClass, KVBackup, KVCluster, KVLoad, KVObjectStoreSpec, KVRestore, MemberStatus, Size};
use strata_node_api::{NodeState, Report};

pub use crate::certificates::{AuthorityFact, NodeCertificateFact, SecretsFact};
pub use strata_planner::LoadPolicy;

/// What the operator was installed with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Defaults {
    /// The repository of the image of nodes whose KVCluster names no image.
    pub node_image: String,
    /// Where the operator runs, if that is not the namespace of the cluster.
    pub operator_namespace: Option<String>,
}

/// What a pass knows of one cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Observation {
    /// The time of the pass.
    pub now: Timestamp,
    /// The cluster.
    pub cluster: KVCluster,
    /// This operator process.
    pub identity: String,
    /// How often the leadership among operators has changed hands.
    pub lease_transitions: u64,
    /// What the operator was installed with.
    pub defaults: Defaults,
    /// The bounds of moves by load. Only the simulation has others than the defaults, since its runs last about a minute.
    pub load_policy: LoadPolicy,
    /// The fingerprints of the objects that exist, by kind and name.
    pub applied: BTreeMap<(String, String), String>,
    /// Objects that have a name which the cluster needs, and belong to somebody else: kind and name.
    pub foreign: BTreeSet<(String, String)>,
    /// Whether a user has made the nodes' ServiceAccount. It is used as it is.
    pub has_prepared_account: bool,
    /// Services of the cluster that select none of its pods, as after another Service of their name was applied over them.
    pub astray_services: Vec<String>,
    /// The `loadBalancerSourceRanges` of the Services that have any, by name.
    pub source_ranges: BTreeMap<String, Vec<String>>,
    /// The StatefulSets that exist, by name.
    pub sets: BTreeMap<String, SetFact>,
    /// The volume claims with the cluster's label, by name.
    pub claims: BTreeMap<String, ClaimFact>,
    /// The claims that lack the label and may hold data, by the pod that would mount them. They are never written.
    pub prepared_volumes: BTreeMap<String, ClaimFact>,
    /// What orders follow from; none where nothing was persisted for this KVCluster. The error says why it cannot be read.
    pub state: Result<Option<OperatorState>, String>,
    /// What the cluster's Secrets say.
    pub secrets: SecretsFact,
    /// What those of the client ports say.
    pub access: AccessFact,
    /// The pods that exist, by name.
    pub pods: BTreeMap<String, PodFact>,
    /// What nodes said a moment ago, by pod; silent ones are missing.
    pub reports: BTreeMap<String, Report>,
    /// Why nodes that were asked did not report, by pod.
    pub unreached: BTreeMap<String, String>,
    /// Whether a LimitRange forbids [`crate::names::DEFAULT_REQUESTS`]. It is read only for a cluster without StatefulSets and pods.
    pub forbids_default_requests: bool,
    /// The UID of the namespace.
    pub namespace_uid: String,
    /// The UIDs of all KVClusters of the namespace, where a decision needs them: asked live, none of another namespace.
    pub living: BTreeSet<String>,
    /// The object stores that the cluster refers to, by name.
    pub stores: BTreeMap<String, StoreFact>,
    /// The KVRestore that the cluster refers to.
    pub restore: Option<RestoreFact>,
    /// The KVBackups of the cluster and of its path, where it has an archive.
    pub backups: Vec<KVBackup>,
    /// The KVRestores from that path, likewise.
    pub restores: Vec<KVRestore>,
    /// Its KVLoads, where it has tables.
    pub loads: Vec<KVLoad>,
    /// The SHA-256 of the password of each table that has one, in hexadecimal digits, or why it cannot be read.
    pub table_passwords: BTreeMap<String, Result<String, String>>,
    /// What buckets said to what was asked.
    pub answers: BTreeMap<Question, Inquiry>,
}

/// A KVObjectStore.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoreFact {
    /// What worked last, while a change of it has not passed a probe.
    pub verified: Option<KVObjectStoreSpec>,
    /// As declared; none where there is no such object.
    pub spec: Option<KVObjectStoreSpec>,
    /// Why it cannot be asked: it is missing, or its Secret is.
    pub problem: Option<(ErrorClass, String)>,
}

/// A KVRestore, with what it refers to.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RestoreFact {
    /// Its name.
    pub name: String,
    /// None where there is no such object.
    pub found: Option<KVRestore>,
    /// The KVBackup that it names; none where there is no such object.
    pub backup: Option<KVBackup>,
}

/// A StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetFact {
    /// The size in its claim template.
    pub claim_size: Option<Size>,
    /// The StorageClass in its claim template.
    pub claim_class: Option<String>,
    /// When it was made.
    pub created: Option<Timestamp>,
    /// How many pods it is to have.
    pub nodes: Option<i32>,
    /// Whether its controller has not seen its last change yet: until then none of its pods counts as outdated.
    pub is_unobserved: bool,
    /// Whether it was deleted and is there for a moment still.
    pub is_going: bool,
    /// Whether its template gives the node neither requests nor limits.
    pub lacks_resources: bool,
    /// The image of its node, if that lacks [`crate::names::VARIABLE_MEMORY_REQUEST`] although it has a request and no limit.
    pub image_without_request: Option<String>,
}

/// A volume claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClaimFact {
    /// The size that it requests.
    pub requested: Size,
    /// The size that its volume has.
    pub capacity: Option<Size>,
    /// Its StorageClass. Kubernetes fills in the default one, if there is any.
    pub class: Option<String>,
    /// Whether a user made it and handed it over, so that one from the template would not be the same.
    pub is_prepared: bool,
    /// Whether it is bound to a volume.
    pub has_volume: bool,
    /// Whether it was deleted, and is there until its pod is gone.
    pub is_going: bool,
    /// When it was made.
    pub created: Option<Timestamp>,
    /// How its expansion is, in the words of Kubernetes.
    pub condition: Option<String>,
}

/// A pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodFact {
    /// Whether it was made from another template than the one that is declared now.
    pub is_outdated: bool,
    /// Its IP address, once it has one.
    pub ip: Option<std::net::IpAddr>,
    /// The ConfigMap that its node reads at every start.
    pub configuration: Option<String>,
    /// What its node demands of clients, in the words of [`crate::access::protection`].
    pub protection: Vec<String>,
    /// When its node was started, unless that was a restart.
    pub started: Option<Timestamp>,
    /// Whether its process ended and does not stay up.
    pub is_crashed: bool,
    /// Whether any of its containers keeps crashing or cannot start, such as an injected proxy.
    pub has_broken_container: bool,
    /// The error with which its node exited, while it does not run.
    pub last_error: Option<String>,
    /// Whether its node never ran: it waits for a machine, a volume, an image or a Secret.
    pub is_idle: bool,
    /// The machine that it was placed on; empty before that.
    pub machine: String,
    /// Whether Kubernetes counts it as available.
    pub is_ready: bool,
    /// Why it is not ready although its node is, in the words of Kubernetes.
    pub held_back: Option<String>,
    /// Why it does not run yet, in the words of Kubernetes.
    pub waits: Option<String>,
    /// Whether it was placed on a machine although a volume claim of its own has no volume. A scheduler that still knows the claim of the same name that is gone does so, and
    /// nobody mends it: the claim waits for a pod to be placed, and the pod is.
    pub lacks_volume: bool,
    /// Whether its node requests anything else than [`crate::names::DEFAULT_REQUESTS`].
    pub lacks_default_requests: bool,
    /// The image of its node, if that lacks [`crate::names::VARIABLE_MEMORY_REQUEST`].
    pub image_without_request: Option<String>,
    /// Why it will never get its volume.
    pub stranded: Option<Stranded>,
    /// The report of a quarantined store. [`crate::decide`] moves it here, so that all other rules take the node for silent.
    pub quarantined: Option<Box<Report>>,
}

/// The evidence that the machine of a local volume is gone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stranded {
    /// Kubernetes has no machine of this name.
    MachineDeleted(String),
    /// The machine of this name has registered since the node fell silent, and does not mount the volume.
    MachineReplaced(String),
    /// The operator may not read machines. The scheduler says that one would take the pod, and that the volume is on none that is worth waiting for.
    Unschedulable,
    /// Likewise, but the volume may be on a machine that the scheduler has ruled out for another reason, such as a taint.
    Unclear {
        /// The scheduler's verdict may be as old as this.
        pod_created: Timestamp,
    },
}

impl Observation {
    /// Whether a pod answered with a report that only later operators read.
    pub fn is_newer(&self, pod: &str) -> bool {
        self.unreached.get(pod).is_some_and(|error| error.starts_with(crate::node_client::NEWER_NODE))
    }

    /// What orders follow from, where it is known.
    pub fn state(&self) -> Option<&OperatorState> {
        self.state.as_ref().ok()?.as_ref()
    }

    /// The phase of a cluster whose incarnation was decided, and has not run yet.
    pub fn starting_phase(&self) -> Option<ClusterPhase> {
        let phase = self.cluster.status.as_ref()?.phase;
        matches!(phase, ClusterPhase::Creating | ClusterPhase::Restoring).then_some(phase)
    }

    /// The bucket of the archive, where it is declared and known.
    pub fn archive_store(&self) -> Option<&KVObjectStoreSpec> {
        self.stores.get(self.cluster.archive_store_name()?)?.spec.as_ref()
    }

    /// The store of `spec.bootstrap.sourceStoreRef`, where it is declared.
    pub fn source_store(&self) -> Option<&StoreFact> {
        self.stores.get(&self.cluster.spec.bootstrap.source_store_ref.as_ref()?.name)
    }

    /// Whether a pod exists, and was made from another template than the declared one.
    pub fn is_outdated(&self, pod: &str) -> bool {
        self.pods.get(pod).is_some_and(|fact| fact.is_outdated)
    }

    /// Whether an object exists just as it is wanted.
    pub fn has_applied(&self, object: &DynamicObject) -> bool {
        let kind = object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default();
        let name = object.metadata.name.clone().unwrap_or_default();
        let annotations = object.metadata.annotations.as_ref();
        self.applied.get(&(kind, name)) == annotations.and_then(|annotations| annotations.get(ANNOTATION_FINGERPRINT))
    }

    /// A cluster of which nothing else is known.
    pub fn of(cluster: KVCluster, now: Timestamp) -> Observation {
        Observation {
            now,
            cluster,
            identity: String::new(),
            lease_transitions: 0,
            defaults: Defaults { node_image: String::new(), operator_namespace: None },
            load_policy: LoadPolicy::default(),
            applied: BTreeMap::new(),
            foreign: BTreeSet::new(),
            has_prepared_account: false,
            prepared_volumes: BTreeMap::new(),
            astray_services: Vec::new(),
            source_ranges: BTreeMap::new(),
            sets: BTreeMap::new(),
            claims: BTreeMap::new(),
            state: Ok(None),
            secrets: SecretsFact::default(),
            access: AccessFact::default(),
            pods: BTreeMap::new(),
            reports: BTreeMap::new(),
            unreached: BTreeMap::new(),
            forbids_default_requests: false,
            namespace_uid: String::new(),
            living: BTreeSet::new(),
            stores: BTreeMap::new(),
            restore: None,
            backups: Vec::new(),
            restores: Vec::new(),
            loads: Vec::new(),
            table_passwords: BTreeMap::new(),
            answers: BTreeMap::new(),
        }
    }

    /// The store of each pod: as it reports, or as it last reported.
    pub fn stores(&self) -> BTreeMap<String, StoreId> {
        let members = self.cluster.status.iter().flat_map(|status| &status.members);
        let known = members.filter_map(|member| Some((member.pod.clone(), member.store.as_ref()?.parse().ok()?)));
        let mut stores: BTreeMap<String, StoreId> = known.collect();
        // A store that cannot read its identity reports as empty, under an id that no shard knows.
        let quarantined = self.quarantined().filter(|(_, report)| report.state != NodeState::Empty);
        stores.extend(quarantined.map(|(pod, report)| (pod.clone(), report.store)));
        stores.extend(self.reports.iter().map(|(pod, report)| (pod.clone(), report.store)));
        stores
    }

    /// The reports of quarantined stores, by pod.
    pub fn quarantined(&self) -> impl Iterator<Item = (&String, &Report)> {
        self.pods.iter().filter_map(|(pod, fact)| Some((pod, fact.quarantined.as_deref()?)))
    }

    /// What the last pass said of a pod.
    pub fn last_member(&self, pod: &str) -> Option<&MemberStatus> {
        self.cluster.status.as_ref()?.members.iter().find(|member| member.pod == pod)
    }

    /// The stores that any node has banned.
    pub fn banned(&self) -> BTreeSet<StoreId> {
        self.reports.values().flat_map(|report| &report.banned).copied().collect()
    }

    /// The highest epoch that anybody knows of: the lease, the operator's state and every node.
    pub fn highest_epoch(&self) -> u64 {
        let state = self.state().map_or(0, |state| state.epoch);
        let nodes = self.reports.iter().chain(self.quarantined()).map(|(_, report)| report.epoch.0).max().unwrap_or_default();
        self.lease_transitions.max(state).max(nodes)
    }
}
