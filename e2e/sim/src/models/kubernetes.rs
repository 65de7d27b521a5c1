//! Kubernetes, as far as the simulated operators see it: one KVCluster and the operator's state with their versions, what was applied, and who leads.
//!
//! Its pods are of the template that was declared when each was made; one that is deleted under its UID is made anew.
//!
//! A status and a state are written under the resourceVersions that they were decided from. Writes may be lost, or happen and never be answered; reads may show an
//! older version; all of it may be away, or be rebuilt with nothing in it.

use crate::{
    schedule::options::Options,
    time::{EPOCH_MILLIS, MILLI},
};
use k8s_openapi::jiff::Timestamp;
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use strata_base::{FeatureLevel, ShardId};
use strata_crds::{Archive, KVCluster, KVClusterStatus, KVLoad};
use strata_operator::{
    names,
    observation::{AuthorityFact, NodeCertificateFact, SecretsFact},
    state::OperatorState,
};

/// The name of the table that loads replace.
pub(crate) const TABLE: &str = "nightly";

/// How many versions of the KVCluster a read may still show.
const VERSIONS_KEPT: usize = 8;

/// The annotation that says how many machines there are, whatever number of nodes is declared.
const MACHINES: &str = "simulated/machines";

/// The object store of the archive.
pub(crate) const OBJECT_STORE: &str = "simulated";

/// The time that the API server and the operators share.
pub(crate) fn time(now: u64) -> Timestamp {
    let millis = i64::try_from(EPOCH_MILLIS + now / MILLI).unwrap_or(i64::MAX);
    Timestamp::from_millisecond(millis).unwrap_or(Timestamp::MAX)
}

/// The ConfigMap with the operator's state, as of one version of it.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateObject {
    version: u64,
    pub(crate) state: Option<OperatorState>,
}

/// The Secrets of a cluster whose certificates were issued, and which nobody replaces.
pub(crate) fn issued() -> SecretsFact {
    let (authority, certificate) = ("authority".to_owned(), "certificate".to_owned());
    SecretsFact {
        authority: Some(AuthorityFact { fingerprint: authority.clone(), expires: Timestamp::MAX, rotation: None }),
        nodes: Some(NodeCertificateFact { fingerprint: certificate, is_of_authority: true, trusted: vec![authority] }),
    }
}

/// The API server and what it keeps.
pub(crate) struct Kubernetes {
    /// The KVCluster, the newest version last.
    versions: VecDeque<KVCluster>,
    /// The operator's state, the newest version last.
    states: VecDeque<StateObject>,
    next_version: u64,
    next_uid: u64,
    /// The fingerprints of what was applied, by kind and name.
    pub(crate) applied: BTreeMap<(String, String), String>,
    pub(crate) secrets: SecretsFact,
    /// How many pods may be unavailable, by the budget for evictions.
    pub(crate) unavailable_max: u64,
    /// How often the lease changed hands.
    pub(crate) lease_transitions: u64,
    /// Until when it answers nobody, in microseconds.
    pub(crate) away_until: u64,
    /// Until when its reads show any version, in microseconds.
    pub(crate) stale_until: u64,
    /// Which template of pods is declared: another one with every rollout.
    template: u64,
    /// The first template with a bucket; none while the manifest has no archive.
    archive_template: Option<u64>,
    /// The feature level that people have put into the manifest. It stays when the manifest is applied again.
    raised_level: Option<i32>,
    /// The pods, by the place of their node.
    pods: Vec<PodObject>,
    next_pod: u64,
    /// How many pods each StatefulSet was said to have, by its name.
    sizes: BTreeMap<String, usize>,
}

/// A pod, as far as operators look at it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PodObject {
    pub(crate) uid: u64,
    template: u64,
    /// Whether it is there.
    is_there: bool,
    /// Its volume claim, if there is one.
    pub(crate) claim: Option<ClaimObject>,
}

/// A volume claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClaimObject {
    pub(crate) uid: u64,
    /// Whether it was deleted, and is there until its pod is gone.
    pub(crate) is_going: bool,
    /// Whether its volume is on a machine that was deleted.
    pub(crate) is_stranded: bool,
}

/// A KVCluster as its manifest says it.
fn declared(options: &Options, zones: usize, uid: u64) -> KVCluster {
    let zones: Vec<String> = ["a", "b", "c"].into_iter().take(zones).map(str::to_owned).collect();
    let mut manifest = json!({
        "apiVersion": "strata.dev/v1alpha1",
        "kind": "KVCluster",
        "metadata": {
            "name": "simulated", "namespace": "simulated", "uid": format!("kvcluster-{uid}"), "generation": 1,
            "annotations": { MACHINES: options.nodes.to_string() },
        },
        "spec": {
            "version": "0.1.0",
            "nodes": options.nodes,
            "zones": zones,
            "replicationFactor": options.replicas,
            "shards": options.shards,
            "split": options.splits.map(|more| json!({ "minShards": options.shards + more })),
            "storage": { "size": "1Gi" },
            "repair": { "after": "1m" },
            // The simulated network has no names.
            "balance": { "leaders": { "dnsDelay": "0s" } },
            "bootstrap": { "attachFirst": options.attach_first },
        },
    });
    if options.streams.is_some() {
        manifest["spec"]["changes"] = true.into();
    }
    if options.load_moves.is_some() {
        manifest["spec"]["balance"]["load"] = true.into();
    }
    if options.has_table {
        manifest["spec"]["tables"] = json!([{ "name": TABLE, "shards": 2 }]);
    }
    serde_json::from_value(manifest).expect("the manifest is a KVCluster")
}

fn archive() -> Archive {
    serde_json::from_value(json!({ "objectStoreRef": { "name": OBJECT_STORE }, "path": "simulated/cluster" })).expect("it is an archive")
}

impl Kubernetes {
    pub(crate) fn new(options: &Options, zones: usize) -> Kubernetes {
        let mut kubernetes = Kubernetes {
            versions: VecDeque::new(),
            states: VecDeque::from([StateObject::default()]),
            next_version: 0,
            next_uid: 0,
            applied: BTreeMap::new(),
            secrets: SecretsFact::default(),
            unavailable_max: 0,
            lease_transitions: 0,
            away_until: 0,
            stale_until: 0,
            template: 0,
            archive_template: (options.store.is_some() && options.adds_archive_micros.is_none()).then_some(0),
            raised_level: None,
            pods: Vec::new(),
            next_pod: 0,
            sizes: BTreeMap::new(),
        };
        kubernetes.declare(options, zones);
        kubernetes.make_pods(options.nodes);
        kubernetes
    }

    /// The manifest is applied: another object than any before, of which nothing is known.
    pub(crate) fn declare(&mut self, options: &Options, zones: usize) {
        self.next_uid += 1;
        let mut cluster = declared(options, zones, self.next_uid);
        cluster.spec.archive = self.archive_template.map(|_| archive());
        cluster.spec.feature_level = self.raised_level;
        self.keep(cluster);
    }

    /// The manifest gets an archive, and pods another template. Whether it had none.
    pub(crate) fn add_archive(&mut self) -> bool {
        if self.archive_template.is_some() {
            return false;
        }
        self.change_template();
        self.archive_template = Some(self.template);
        let mut cluster = self.cluster().clone();
        cluster.spec.archive = Some(archive());
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
        true
    }

    /// The manifest gives up the first archive of the incarnation.
    pub(crate) fn abandon_archive(&mut self) {
        let mut cluster = self.cluster().clone();
        let abandon = cluster.status.as_ref().and_then(|status| status.incarnation.clone());
        cluster.spec.archive = Some(Archive { abandon, ..archive() });
        self.raised_level = Some(FeatureLevel::NEWEST.0.cast_signed());
        cluster.spec.feature_level = self.raised_level;
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
    }

    /// Whether the pod of a node has the settings of the bucket.
    pub(crate) fn has_bucket(&self, node: usize) -> bool {
        self.archive_template.is_some_and(|first| first <= self.pods[node].template)
    }

    /// Everything in it is lost, and the manifest is applied again. Older versions are not shown any more.
    pub(crate) fn rebuild(&mut self, options: &Options, zones: usize) {
        self.versions.clear();
        self.states.clear();
        self.keep_state(None);
        (self.applied, self.secrets, self.lease_transitions) = (BTreeMap::new(), SecretsFact::default(), 0);
        self.declare(options, zones);
        self.make_pods(options.nodes);
    }

    /// Every pod is made anew, of the template that is declared.
    pub(crate) fn make_pods(&mut self, nodes: usize) {
        self.pods = (0..nodes).map(|_| self.next_pod(None)).collect();
        self.sizes.clear();
    }

    /// A pod of the template that is declared, with the claim that there was unless that was deleted.
    fn next_pod(&mut self, before: Option<ClaimObject>) -> PodObject {
        self.next_pod += 1;
        let claim =
            before.filter(|claim| !claim.is_going).unwrap_or(ClaimObject { uid: self.next_pod, is_going: false, is_stranded: false });
        PodObject { uid: self.next_pod, template: self.template, is_there: true, claim: Some(claim) }
    }

    /// Another number of nodes is declared. Whether it is another one.
    pub(crate) fn scale(&mut self, nodes: usize) -> bool {
        let nodes = i32::try_from(nodes).unwrap_or(i32::MAX);
        let mut cluster = self.cluster().clone();
        // The API server refuses fewer nodes than replicas.
        let nodes = nodes.max(cluster.spec.replication_factor);
        let is_other = std::mem::replace(&mut cluster.spec.nodes, nodes) != nodes;
        if is_other {
            cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
            self.keep(cluster);
        }
        is_other
    }

    /// The manifest gives up stores.
    pub(crate) fn declare_lost(&mut self, stores: Vec<String>) {
        let mut cluster = self.cluster().clone();
        cluster.spec.repair.lost_stores = stores;
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
    }

    /// The manifest gives the default table a quota of storage, or none.
    pub(crate) fn declare_storage_quota(&mut self, storage: Option<strata_crds::Size>) {
        let mut cluster = self.cluster().clone();
        cluster.spec.quota.get_or_insert_default().storage = storage;
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
    }

    /// The manifest asks for so many shards.
    pub(crate) fn declare_min_shards(&mut self, shards: usize) {
        let mut cluster = self.cluster().clone();
        cluster.spec.split.get_or_insert_default().min_shards = i32::try_from(shards).ok();
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
    }

    /// The manifest accepts the loss of a node's quarantined store, by the token in the status.
    pub(crate) fn accept_loss(&mut self, node: usize) {
        let mut cluster = self.cluster().clone();
        let member = self.status().members.into_iter().find(|member| member.pod == pods(&cluster)[node]);
        cluster.spec.repair.accept_data_loss.extend(member.and_then(|member| Some(member.quarantine?.token)));
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
    }

    /// The token that a problem offers for a gap in the archived log of a shard, unless the manifest has it.
    pub(crate) fn offered_token(&self, shard: ShardId) -> Option<String> {
        let cluster = self.cluster();
        let problems = cluster.status.as_ref()?.problems.iter().filter(|problem| problem.message.contains(&shard.to_string()));
        let tokens = problems.filter_map(|problem| problem.message.split_once("\" to spec.repair.acceptDataLoss")?.0.rsplit_once('"'));
        tokens.map(|(_, token)| token.to_owned()).find(|token| !cluster.spec.repair.accept_data_loss.contains(token))
    }

    /// The manifest accepts the loss that a token names.
    pub(crate) fn accept_token(&mut self, token: String) {
        let mut cluster = self.cluster().clone();
        cluster.spec.repair.accept_data_loss.push(token);
        cluster.metadata.generation = cluster.metadata.generation.map(|generation| generation + 1);
        self.keep(cluster);
    }

    /// The machine with the volume of a node is deleted.
    pub(crate) fn strand(&mut self, node: usize) {
        self.pods[node].claim.iter_mut().for_each(|claim| claim.is_stranded = true);
    }

    /// A StatefulSet is applied with so many pods.
    pub(crate) fn resize(&mut self, set: String, pods: usize) {
        self.sizes.insert(set, pods);
    }

    /// Whether the pod of a node is there.
    pub(crate) fn has_pod(&self, node: usize) -> bool {
        self.pods[node].is_there
    }

    /// Makes or deletes the pod of a node, if its StatefulSet has another size now: whether it is there then, and whether its volume is gone with it.
    pub(crate) fn settle_pod(&mut self, node: usize) -> Option<(bool, bool)> {
        let pod = pods(self.cluster())[node].clone();
        let (set, ordinal) = pod.rsplit_once('-')?;
        let is_wanted = ordinal.parse::<usize>().ok()? < *self.sizes.get(set)?;
        let before = self.pods[node];
        if before.is_there == is_wanted {
            return None;
        }
        if is_wanted {
            self.pods[node] = self.next_pod(before.claim);
            return Some((true, false));
        }
        let claim = before.claim.filter(|claim| !claim.is_going);
        self.pods[node] = PodObject { is_there: false, claim, ..before };
        Some((false, claim.is_none()))
    }

    /// Deletes a volume claim if it is still the one with this UID; it stays until its pod is gone.
    pub(crate) fn delete_claim(&mut self, node: usize, uid: u64) {
        let claim = self.pods[node].claim.as_mut().filter(|claim| claim.uid == uid);
        claim.into_iter().for_each(|claim| claim.is_going = true);
    }

    /// Another template is declared: every pod is out of date.
    pub(crate) fn change_template(&mut self) {
        self.template += 1;
    }

    /// The pods as they are.
    pub(crate) fn pods(&self) -> &[PodObject] {
        &self.pods
    }

    /// Whether a pod is of another template than the one that is declared.
    pub(crate) fn is_outdated(&self, pod: PodObject) -> bool {
        pod.template != self.template
    }

    /// The pod of a node is gone, and its set makes it anew.
    pub(crate) fn replace_pod(&mut self, node: usize) {
        self.pods[node] = self.next_pod(None);
    }

    /// Deletes the pod of a node if it is still the one with this UID; its set makes it anew. Whether it was, and whether its volume went with it.
    pub(crate) fn delete_pod(&mut self, node: usize, uid: u64) -> (bool, bool) {
        let before = self.pods[node];
        let is_deleted = before.is_there && before.uid == uid;
        if is_deleted {
            self.pods[node] = self.next_pod(before.claim);
        }
        (is_deleted, is_deleted && before.claim != self.pods[node].claim)
    }

    fn keep(&mut self, mut cluster: KVCluster) {
        self.next_version += 1;
        cluster.metadata.resource_version = Some(self.next_version.to_string());
        self.versions.push_back(cluster);
        if self.versions.len() > VERSIONS_KEPT {
            self.versions.pop_front();
        }
    }

    /// The KVCluster as it is.
    pub(crate) fn cluster(&self) -> &KVCluster {
        self.versions.back().expect("a KVCluster is declared from the beginning on")
    }

    /// The status as it is.
    pub(crate) fn status(&self) -> KVClusterStatus {
        self.cluster().status.clone().unwrap_or_default()
    }

    /// The UID of the KVCluster as it is.
    pub(crate) fn uid(&self) -> String {
        self.cluster().metadata.uid.clone().unwrap_or_default()
    }

    /// The KVCluster as it was `back` versions ago, or as long ago as is known.
    pub(crate) fn cluster_before(&self, back: usize) -> &KVCluster {
        let newest = self.versions.len() - 1;
        &self.versions[newest.saturating_sub(back)]
    }

    /// Whether a read at this moment may show any version.
    pub(crate) fn is_stale(&self, now: u64) -> bool {
        now < self.stale_until
    }

    /// Whether it answers nobody.
    pub(crate) fn is_away(&self, now: u64) -> bool {
        now < self.away_until
    }

    /// Writes a status that was decided from what was read. Whether that was still the newest.
    pub(crate) fn replace_status(&mut self, read: &KVCluster, status: &KVClusterStatus) -> bool {
        let version = |cluster: &KVCluster| (cluster.metadata.uid.clone(), cluster.metadata.resource_version.clone());
        let is_newest = version(self.cluster()) == version(read);
        if is_newest {
            let mut cluster = self.cluster().clone();
            cluster.status = Some(status.clone());
            self.keep(cluster);
        }
        is_newest
    }

    fn keep_state(&mut self, state: Option<OperatorState>) {
        self.next_version += 1;
        self.states.push_back(StateObject { version: self.next_version, state });
        if self.states.len() > VERSIONS_KEPT {
            self.states.pop_front();
        }
    }

    /// The operator's state as it was `back` versions ago, or as long ago as is known.
    pub(crate) fn state_before(&self, back: usize) -> &StateObject {
        let newest = self.states.len() - 1;
        &self.states[newest.saturating_sub(back)]
    }

    /// Writes a state that was decided from what was read. Whether that was still the newest; `is_blind` does not ask.
    pub(crate) fn replace_state(&mut self, read: &StateObject, state: &OperatorState, is_blind: bool) -> bool {
        let is_newest = self.state_before(0).version == read.version;
        if is_newest || is_blind {
            self.keep_state(Some(state.clone()));
        }
        is_newest || is_blind
    }

    /// Somebody deletes the operator's state.
    pub(crate) fn delete_state(&mut self) {
        self.keep_state(None);
    }

    /// All trouble ends.
    pub(crate) fn mend(&mut self) {
        (self.away_until, self.stale_until) = (0, 0);
        self.pods.iter_mut().flat_map(|pod| &mut pod.claim).for_each(|claim| claim.is_stranded = false);
    }
}

/// The pod of each node, by its place.
pub(crate) fn pods(cluster: &KVCluster) -> Vec<String> {
    let machines = cluster.metadata.annotations.as_ref().and_then(|annotations| annotations.get(MACHINES)?.parse().ok());
    let mut all = cluster.clone();
    all.spec.nodes = machines.unwrap_or(cluster.spec.nodes);
    names::pods(&all).into_iter().map(|(pod, _)| pod).collect()
}

/// The KVLoads that were created. Reads of them are never stale.
#[derive(Default)]
pub(crate) struct LoadRequests {
    pub(crate) newest: Option<KVLoad>,
    pub(crate) count: u64,
}

impl LoadRequests {
    /// The manifest with the feature level that is declared now.
    pub(crate) fn with_level(&self, mut cluster: KVCluster, starts_at_newest: bool) -> KVCluster {
        let level = if self.count > 1 { Some(FeatureLevel::NEWEST) } else { (!starts_at_newest).then_some(FeatureLevel::FIRST) };
        cluster.spec.feature_level = cluster.spec.feature_level.max(level.map(|level| level.0.cast_signed()));
        cluster
    }
}
