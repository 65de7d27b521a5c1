//! `drain`: whether every shard keeps its quorum without the storage nodes of one machine.
//!
//! The status port names the members of a shard, but not the two sides of a joint configuration, and a learner may be promoted at any moment.
//! So the replicas that stay must be a majority of the voters, and also of all members. A change replaces one member, so a majority of the
//! four members of a shard with three replicas is a majority of its old voters and of its new ones. The disruption budget guards
//! against a change that only removes a voter.

use super::{
    Nodes, View, section,
    shards::{Placed, by_shard, leader},
};
use crate::limits::SHARDS_NAMED_MAX;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;
use strata_node_api::{Progress, ReplicaSummary, ShardRole};

/// The label with the name of a pod's KVCluster.
pub const LABEL_CLUSTER: &str = "strata.dev/cluster";

/// The taint of a cordoned machine.
const TAINT_CORDON: &str = "node.kubernetes.io/unschedulable";

/// How to wait until replicas have moved.
const WAIT: &str = "wait with kubectl strata moves --wait";

/// The pod of a storage node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pod {
    pub namespace: String,
    pub cluster: String,
    pub name: String,
    /// Empty while it waits for one.
    pub machine: String,
    pub is_ready: bool,
    pub is_terminating: bool,
    pub tolerates_cordon: bool,
}

/// A KVCluster that has a pod on the machine.
#[derive(Default)]
pub struct Cluster {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// Its pods on all machines.
    pub pods: Vec<Pod>,
    pub replicas: Nodes<Vec<ReplicaSummary>>,
    /// Whether pods are still to be restarted for a change. The operator deletes them, so no budget would hold it back.
    pub is_rolling_out: bool,
}

impl Cluster {
    pub fn has_pod_down(&self) -> bool {
        self.pods.iter().any(|pod| !pod.is_ready || pod.is_terminating)
    }
}

/// Everything that the decision needs.
pub struct Facts {
    pub machine: String,
    /// All machines that are cordoned.
    pub cordoned: BTreeSet<String>,
    pub clusters: Vec<Cluster>,
}

/// What a drain did, or would do.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Drain {
    pub machine: String,
    pub is_dry_run: bool,
    pub was_cordoned: bool,
    /// `NAMESPACE/NAME` of each pod.
    pub pods: Vec<String>,
}

impl Pod {
    /// Reads an object of the API server.
    pub fn of(object: &Value) -> Pod {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let any = |list: &Value, test: &dyn Fn(&Value) -> bool| list.as_array().into_iter().flatten().any(test);
        let tolerates_cordon = |toleration: &Value| {
            let [key, effect, value] = ["key", "effect", "value"].map(|field| text(&toleration[field]));
            ["", TAINT_CORDON].contains(&&key[..]) && ["", "NoSchedule"].contains(&&effect[..]) && value.is_empty()
        };
        let metadata = &object["metadata"];
        Pod {
            namespace: text(&metadata["namespace"]),
            cluster: text(&metadata["labels"][LABEL_CLUSTER]),
            name: text(&metadata["name"]),
            machine: text(&object["spec"]["nodeName"]),
            is_ready: any(&object["status"]["conditions"], &|condition| condition["type"] == "Ready" && condition["status"] == "True"),
            is_terminating: !metadata["deletionTimestamp"].is_null(),
            tolerates_cordon: any(&object["spec"]["tolerations"], &tolerates_cordon),
        }
    }
}

impl Facts {
    pub fn is_cordoned(&self) -> bool {
        self.cordoned.contains(&self.machine)
    }

    /// The pods on the machine.
    pub fn pods(&self) -> impl Iterator<Item = &Pod> {
        self.clusters.iter().flat_map(|cluster| &cluster.pods).filter(|pod| pod.machine == self.machine)
    }

    /// Of each cluster, the first ready pod on the machine.
    pub fn first_pods(&self) -> impl Iterator<Item = (&Cluster, &Pod)> {
        let is_up_here = |pod: &&Pod| pod.machine == self.machine && pod.is_ready && !pod.is_terminating;
        self.clusters.iter().filter_map(move |cluster| Some((cluster, cluster.pods.iter().find(is_up_here)?)))
    }

    /// Why the machine cannot be drained: one line for each cause, with its remedy. Empty if it can.
    pub fn obstacles(&self) -> Vec<String> {
        let of_cluster = |cluster: &Cluster| {
            let lines = self.obstacles_of(cluster).into_iter();
            lines.map(|line| format!("{}: {line}", cluster.name)).collect::<Vec<_>>()
        };
        self.clusters.iter().flat_map(of_cluster).collect()
    }

    /// Whether the drain takes a pod away. One that an earlier drain has deleted goes anyway.
    fn takes(&self, pod: &Pod) -> bool {
        pod.machine == self.machine && !(pod.is_terminating && self.is_cordoned())
    }

    fn obstacles_of(&self, cluster: &Cluster) -> Vec<String> {
        if !cluster.pods.iter().any(|pod| self.takes(pod)) {
            return Vec::new();
        }
        if cluster.is_rolling_out {
            return vec!["a rollout restarts its pods; wait until it ends, see kubectl strata status".to_owned()];
        }
        let mut shards: BTreeMap<String, Vec<ShardId>> = BTreeMap::new();
        for replicas in by_shard(&cluster.replicas) {
            self.causes(cluster, &replicas).into_iter().for_each(|cause| shards.entry(cause).or_default().push(replicas[0].1.shard));
        }
        let pods = cluster.pods.iter().filter_map(|pod| self.obstacle_in(cluster, pod));
        pods.chain(shards.into_iter().map(|(cause, shards)| format!("{}: {cause}", named(&shards)))).collect()
    }

    fn obstacle_in(&self, cluster: &Cluster, pod: &Pod) -> Option<String> {
        let (name, is_silent) = (&pod.name, cluster.replicas.get(&pod.name).is_none_or(Option::is_none));
        // Elsewhere, a silent pod that Kubernetes also takes for down is just a missing replica.
        if is_silent && (self.takes(pod) || (pod.is_ready && !pod.is_terminating)) {
            let remedy = match pod.is_ready {
                true => "check that the API server can reach its port 9121",
                false => "wait until it runs, or use kubectl drain, which can evict a broken pod",
            };
            return Some(format!("{name} does not answer, so its replicas are unknown; {remedy}"));
        }
        (self.takes(pod) && pod.tolerates_cordon)
            .then(|| format!("{name} tolerates a cordon, and would come back at once; narrow spec.podTemplate.tolerations"))
    }

    /// Why a shard needs the machine; nothing if it does not.
    fn causes(&self, cluster: &Cluster, replicas: &[Placed]) -> BTreeSet<String> {
        let only = |cause: &str| BTreeSet::from([cause.to_owned()]);
        let pod_of = |name: &String| cluster.pods.iter().find(|pod| pod.name == *name);
        let taken = replicas.iter().filter(|(pod, _)| pod_of(pod).is_some_and(|pod| self.takes(pod)));
        let taken: BTreeSet<_> = taken.map(|(_, replica)| replica.peer).collect();
        let Some((_, led)) = leader(replicas) else {
            return if taken.is_empty() { BTreeSet::new() } else { only("there is no leader; wait, or see kubectl strata status") };
        };
        let members: Vec<_> = led.progress.iter().map(|member| (member.peer, Some(member))).chain([(led.peer, None)]).collect();
        let (mut voters, mut staying, mut staying_voters, mut absences) = (0, 0, 0, BTreeSet::new());
        for &(peer, progress) in &members {
            let found = replicas.iter().find(|(_, replica)| replica.peer == peer);
            let is_voter = found.is_none_or(|(_, replica)| replica.role != ShardRole::Learner);
            let absence = match found.and_then(|(pod, replica)| Some((pod_of(pod)?, replica))) {
                Some((pod, replica)) => self.absence(pod, replica, progress),
                None => Some("another replica is down; bring its pod back, for example by uncordoning its machine".to_owned()),
            };
            let stays = !taken.contains(&peer) && absence.is_none();
            voters += usize::from(is_voter);
            staying += usize::from(stays);
            staying_voters += usize::from(stays && is_voter);
            absences.extend(absence.filter(|_| is_voter && !taken.contains(&peer)));
        }
        let here = members.iter().filter(|(peer, _)| taken.contains(peer)).count();
        let is_changing = voters < members.len() || voters % 2 == 0;
        match () {
            () if here == 0 || (2 * staying > members.len() && 2 * staying_voters > voters) => BTreeSet::new(),
            () if members.len() == 1 => only(&format!("the only replica is on this machine; raise replicationFactor, and {WAIT}")),
            () if !is_changing && 2 * here > voters => {
                only(&format!("most replicas are on this machine; add a machine and raise spec.nodes, and {WAIT}"))
            }
            () if absences.is_empty() => only(&format!("a replica is being added or removed; {WAIT}")),
            () => absences,
        }
    }

    /// Why a replica cannot be counted on. The leader has no `progress`.
    fn absence(&self, pod: &Pod, replica: &ReplicaSummary, progress: Option<&Progress>) -> Option<String> {
        let Pod { name, machine, .. } = pod;
        let is_behind = progress.is_some_and(|member| !member.is_active || member.in_snapshot || member.behind_millis.is_some());
        Some(match () {
            () if pod.is_terminating => format!("{name} is shutting down; wait until it is back"),
            // Each drain cordons before its last check, so of two that run at once, at least one sees the other.
            () if self.cordoned.contains(machine) => format!("{name} is on {machine}, which is cordoned and may go too; uncordon it"),
            () if replica.is_stopped => format!("the replica on {name} has stopped; wait for its repair, see kubectl strata status"),
            () if is_behind => format!("the replica on {name} is behind; wait until it has caught up, see kubectl strata lag"),
            () => return None,
        })
    }
}

fn named(shards: &[ShardId]) -> String {
    let ids = shards.iter().take(SHARDS_NAMED_MAX).map(ShardId::to_string).collect::<Vec<_>>().join(", ");
    match shards.len() {
        1 => format!("shard {ids}"),
        count if count <= SHARDS_NAMED_MAX => format!("shards {ids}"),
        count => format!("shards {ids} and {} more", count - SHARDS_NAMED_MAX),
    }
}

impl View for Drain {
    fn text(&self) -> String {
        let machine = &self.machine;
        let head = match (self.pods.is_empty(), self.was_cordoned, self.is_dry_run) {
            (true, true, _) => return format!("{machine} is already cordoned, and runs no storage node. Nothing was changed.\n"),
            (true, false, true) => format!("{machine} runs no storage node, and would be cordoned. Nothing was changed.\n"),
            (true, false, false) => format!("{machine} runs no storage node, and is now cordoned.\n"),
            (false, _, true) => format!("No quorum needs {machine}. Nothing was changed.\n"),
            (false, _, false) => format!("{machine} is cordoned, and its storage nodes have ended.\n"),
        };
        match self.is_dry_run {
            true => head + &section("Pods to delete", &self.pods),
            false => format!("{head}{}\nAfter the maintenance, run: kubectl uncordon {machine}\n", section("Deleted pods", &self.pods)),
        }
    }
}

#[cfg(test)]
mod tests;
