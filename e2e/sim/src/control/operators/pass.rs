//! One operator process, and what it sees in a reconcile pass.

use super::inquiry::Inquiries;
use crate::{
    models::{
        bucket::place,
        cluster::Cluster,
        kubernetes::{ClaimObject, Kubernetes, LoadRequests, OBJECT_STORE, PodObject, StateObject, pods, time},
        node::Node,
    },
    runtime::Context,
    schedule::options::LoadMoves,
    time::{MILLI, SECOND},
};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};
use strata_base::StoreId;
use strata_crds::{KVCluster, KVClusterStatus, Size};
use strata_node_api::{MemberRole, Report, ShardReport, ShardRole};
use strata_operator::{
    decide::question,
    decision::Act,
    observation::{ClaimFact, Defaults, LoadPolicy, Observation, PodFact, SecretsFact, StoreFact, Stranded},
    places::claim_of,
};

/// A pass under way: what it saw, and what it still does.
pub(crate) struct Pass {
    pub(super) begun: u64,
    /// When it decides at the earliest.
    pub(super) due: u64,
    pub(super) cluster: KVCluster,
    pub(super) state: StateObject,
    applied: BTreeMap<(String, String), String>,
    pub(super) secrets: SecretsFact,
    pub(super) reports: BTreeMap<String, Report>,
    /// The pods as they were, whether each was out of date, and what its node was: which life of its process, if it ran.
    pub(super) pods: Vec<SeenPod>,
    pub(super) acts: VecDeque<Act>,
    /// What the status shall be once all acts are done, where it is not what it was.
    pub(super) status: Option<KVClusterStatus>,
    pub(super) look_again: Duration,
    /// Whether an object could not be applied.
    pub(super) has_failed: bool,
    /// Whether nothing is left to do for the cluster.
    pub(super) is_at_rest: bool,
    /// The order whose answer it waits for.
    pub(super) asked: Option<u64>,
    /// Whether it has waited in vain for an answer.
    pub(super) has_waited: bool,
}

/// A pod as a pass saw it.
#[derive(Clone, Copy)]
pub(super) struct SeenPod {
    pub(super) object: PodObject,
    is_outdated: bool,
    /// The life of its node's process that had ended, if none ran.
    ended_life: Option<u64>,
    /// Whether its node said that it is ready.
    is_ready: bool,
    /// Whether there is such a pod.
    is_there: bool,
    /// Its volume claim.
    pub(super) claim: Option<ClaimObject>,
}

/// An operator's process.
pub(crate) struct Process {
    pub(super) identity: String,
    transitions: u64,
    /// Names the pass under way.
    pub(super) number: u64,
    pub(super) pass: Option<Pass>,
    /// Passes in a row that failed.
    pub(super) failures: u32,
    inquiries: Inquiries,
}

impl Pass {
    /// Reads Kubernetes. The KVCluster is `back` versions old, and the operator's state `state_back`.
    pub(super) fn begin(now: u64, kubernetes: &Kubernetes, nodes: &[Node], back: usize, state_back: usize) -> Pass {
        let seen_pod = |(at, (object, node)): (usize, (&PodObject, &Node))| SeenPod {
            is_there: kubernetes.has_pod(at),
            claim: object.claim,
            object: *object,
            is_outdated: kubernetes.is_outdated(*object),
            ended_life: node.host.is_none().then_some(node.life),
            is_ready: node.host.as_ref().is_some_and(|host| host.unready().is_none()),
        };
        Pass {
            begun: now,
            due: now,
            cluster: kubernetes.cluster_before(back).clone(),
            state: kubernetes.state_before(state_back).clone(),
            applied: kubernetes.applied.clone(),
            secrets: kubernetes.secrets.clone(),
            reports: BTreeMap::new(),
            pods: kubernetes.pods().iter().zip(nodes).enumerate().map(seen_pod).collect(),
            acts: VecDeque::new(),
            status: None,
            look_again: Duration::ZERO,
            has_failed: false,
            is_at_rest: false,
            asked: None,
            has_waited: false,
        }
    }
}

impl Pass {
    /// What is wrong with a restart of a node: a shard has no quorum besides, and was without it when the pass began. What broke since, nobody
    /// could know.
    pub(super) fn left_without_quorum(&self, cluster: &Cluster, node: usize) -> Option<String> {
        let ended: Vec<Option<u64>> = self.pods.iter().map(|pod| pod.ended_life).collect();
        let gone = |(at, of): (usize, &Node)| at == node || (of.host.is_none() && ended.get(at) == Some(&Some(of.life)));
        let gone: BTreeSet<StoreId> = cluster.nodes.iter().enumerate().filter(|of| gone(*of)).map(|(_, of)| of.store()).collect();
        let own = cluster.nodes[node].store();
        let reports = cluster.nodes.iter().filter_map(|node| node.host.as_ref()).map(|host| host.report());
        let led = reports.flat_map(|report| report.shards).filter(|replica| replica.role == ShardRole::Leader);
        let is_left_without = |replica: &ShardReport| {
            let voters: Vec<StoreId> =
                replica.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store).collect();
            let here = voters.iter().filter(|store| !gone.contains(store)).count();
            voters.len() > 1 && voters.contains(&own) && here < voters.len() / 2 + 1
        };
        let shard = led.into_iter().find(is_left_without)?.shard;
        Some(format!("node {node} is restarted for a rollout, and shard {shard} has no quorum without it"))
    }
}

impl Process {
    pub(super) fn new(identity: String, transitions: u64) -> Process {
        Process { identity, transitions, number: 0, pass: None, failures: 0, inquiries: Inquiries::default() }
    }

    /// The input of the operator's `decide`. `living_uid` is that of the KVCluster that exists now.
    pub(super) fn observation(&self, cx: &Context, cluster: &Cluster, requests: &LoadRequests, living_uid: String) -> Option<Observation> {
        let now = cx.now();
        let pass = self.pass.as_ref()?;
        let spec = serde_json::json!({
            "endpoint": place().store, "bucket": place().bucket, "credentialsSecretRef": { "name": "credentials" },
        });
        let spec = serde_json::from_value(spec).expect("it is the spec of a KVObjectStore");
        let store = StoreFact { spec: Some(spec), problem: None, verified: None };
        Some(Observation {
            now: time(now),
            cluster: requests.with_level(pass.cluster.clone(), cx.options.starts_at_newest_level),
            identity: self.identity.clone(),
            lease_transitions: self.transitions,
            defaults: Defaults { node_image: "strata".to_owned(), operator_namespace: None },
            load_policy: cx.options.load_moves.map(load_policy).unwrap_or_default(),
            applied: pass.applied.clone(),
            foreign: Default::default(),
            has_prepared_account: false,
            prepared_volumes: BTreeMap::new(),
            astray_services: Vec::new(),
            source_ranges: BTreeMap::new(),
            sets: BTreeMap::new(),
            claims: pods(&pass.cluster)
                .iter()
                .zip(&pass.pods)
                .filter_map(|(pod, seen)| Some((claim_of(pod), claim_fact(seen.claim?))))
                .collect(),
            state: Ok(pass.state.state.clone().filter(|state| Some(&state.kv_cluster_uid) == pass.cluster.metadata.uid.as_ref())),
            secrets: pass.secrets.clone(),
            pods: pods(&pass.cluster)
                .into_iter()
                .zip(&pass.pods)
                .filter(|(_, seen)| seen.is_there)
                .map(|(pod, seen)| (pod, pod_fact(seen)))
                .collect(),
            reports: pass.reports.clone(),
            unreached: BTreeMap::new(),
            forbids_default_requests: false,
            namespace_uid: "namespace".to_owned(),
            living: BTreeSet::from([living_uid]),
            stores: if cluster.bucket.is_some() { [(OBJECT_STORE.to_owned(), store)].into() } else { BTreeMap::new() },
            restore: None,
            backups: Vec::new(),
            restores: Vec::new(),
            loads: Vec::from_iter(requests.newest.clone()),
            access: Default::default(),
            table_passwords: BTreeMap::new(),
            answers: BTreeMap::new(),
        })
    }

    /// Asks the bucket what the decision needs, as long as answers lead to questions.
    pub(super) fn ask_bucket(&mut self, cx: &mut Context, cluster: &Cluster, seen: &mut Observation) {
        let now = cx.now();
        let incarnation = seen.state().map(|state| state.incarnation.to_string()).unwrap_or_default();
        let asker = format!("{}/{incarnation}", seen.cluster.metadata.uid.clone().unwrap_or_default());
        let mut has_asked = false;
        while let (Some(question), Some(bucket)) = (question(seen), &cluster.bucket) {
            has_asked = true;
            let delay = cx.rng.operator.u64(10 * MILLI..2 * SECOND);
            let answer = self.inquiries.ask(now, delay, &asker, &question, bucket);
            seen.answers.insert(question, answer);
        }
        if !has_asked {
            self.inquiries.forget(&asker);
        }
    }
}

fn load_policy(moves: LoadMoves) -> LoadPolicy {
    LoadPolicy {
        rest_millis: moves.rest_millis,
        unknown_millis: moves.unknown_millis(),
        work_min: moves.busy_work / 2,
        ..LoadPolicy::default()
    }
}

fn claim_fact(claim: ClaimObject) -> ClaimFact {
    let size = Size("1Gi".to_owned());
    ClaimFact {
        requested: size.clone(),
        capacity: Some(size),
        class: None,
        is_prepared: false,
        has_volume: true,
        is_going: claim.is_going,
        created: None,
        condition: None,
    }
}

fn pod_fact(seen: &SeenPod) -> PodFact {
    let stranded = seen.claim.filter(|claim| claim.is_stranded).map(|claim| Stranded::MachineDeleted(format!("machine-{}", claim.uid)));
    PodFact { stranded, is_outdated: seen.is_outdated, is_ready: seen.is_ready, ..PodFact::default() }
}
