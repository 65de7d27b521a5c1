//! What it takes to change the number of nodes: the replicas that move, the leaders that change, and the time.
//!
//! The status of a KVCluster says how many replicas each node holds, and not which. So nodes are asked themselves, as the operator asks them: a replica has moved
//! when the leader of its shard names a store as a member that was none before.

use super::cluster::{Cluster, is_whole};
use crate::{failure::Failure, harness::wait};
use futures_util::future::join_all;
use k8s_openapi::api::core::v1::Secret;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    ops::Sub,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use strata_base::{ShardId, StoreId};
use strata_crds::KVClusterStatus;
use strata_node_api::{Report, ShardReport, ShardRole};
use strata_operator::{certificates::Entries, node_client::NodeClient};
use tokio::task::JoinSet;

/// How often nodes are asked. To move a replica takes the operator several passes, each of which is longer.
const LOOK: Duration = Duration::from_millis(250);

/// How long the first answer of all nodes may take.
const FIRST_DEADLINE: Duration = Duration::from_secs(20);

/// What moved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moves {
    /// Replicas that a store got which had none of their shard.
    pub replicas: u64,
    /// The size of their shards' files when they were added, in bytes.
    pub bytes: u64,
    /// Elections, planned ones among them: each time that a shard was seen in a later term.
    pub elections: u64,
}

impl Sub for Moves {
    type Output = Moves;

    fn sub(self, earlier: Moves) -> Moves {
        Moves {
            replicas: self.replicas - earlier.replicas,
            bytes: self.bytes - earlier.bytes,
            elections: self.elections - earlier.elections,
        }
    }
}

/// What the newest leader said of its shard.
#[derive(Clone, Debug)]
struct Known {
    term: u64,
    members: BTreeSet<StoreId>,
}

#[derive(Debug, Default)]
struct Seen {
    shards: BTreeMap<ShardId, Known>,
    moves: Moves,
}

impl Seen {
    fn learn(&mut self, shard: &ShardReport) {
        let members: BTreeSet<StoreId> = shard.members.iter().map(|member| member.store).collect();
        let now = Known { term: shard.term, members };
        let Some(before) = self.shards.get(&shard.shard).cloned() else {
            self.shards.insert(shard.shard, now);
            return;
        };
        // One that was replaced, and does not know it yet.
        if shard.term < before.term {
            return;
        }
        let added = now.members.difference(&before.members).count() as u64;
        self.moves.replicas += added;
        self.moves.bytes += added * shard.file_bytes;
        self.moves.elections += u64::from(now.term > before.term);
        self.shards.insert(shard.shard, now);
    }
}

/// Asks all nodes of a cluster again and again. Dropping it ends that.
pub struct MoveWatch {
    seen: Arc<Mutex<Seen>>,
    _task: JoinSet<()>,
}

impl MoveWatch {
    /// Begins, and waits until the leader of every shard has reported.
    pub async fn start(cluster: &Cluster) -> Result<MoveWatch, Failure> {
        let secret = cluster.kube.find::<Secret>(&format!("{}-certificates", cluster.name)).await?.and_then(|secret| secret.data);
        let secret = secret.ok_or_else(|| Failure::broken(format!("KVCluster {} has no certificates", cluster.name)))?;
        let entries: Entries = secret.into_iter().map(|(key, value)| (key, String::from_utf8_lossy(&value.0).into_owned())).collect();
        let client = NodeClient::new(&entries).map_err(Failure::of("use the certificates of the nodes"))?;
        let (seen, mut task) = (Arc::new(Mutex::new(Seen::default())), JoinSet::new());
        let (noted, watched) = (seen.clone(), cluster.clone());
        task.spawn(async move {
            loop {
                for report in reports(&watched, &client).await {
                    let led = report.shards.iter().filter(|shard| shard.role == ShardRole::Leader);
                    led.for_each(|shard| lock(&noted).learn(shard));
                }
                wait::pause(LOOK).await;
            }
        });
        let watch = MoveWatch { seen, _task: task };
        let total = cluster.status().await?.shards.map_or(0, |shards| shards.total);
        wait::until(FIRST_DEADLINE, &format!("the leaders of {total} shards have reported"), async || {
            let known = lock(&watch.seen).shards.len();
            if known as i32 == total { Ok(()) } else { Err(format!("{known} have")) }
        })
        .await?;
        Ok(watch)
    }

    /// What moved since it began.
    pub fn so_far(&self) -> Moves {
        lock(&self.seen).moves
    }
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The reports of those pods that answer.
async fn reports(cluster: &Cluster, client: &NodeClient) -> Vec<Report> {
    let pods = cluster.pod_names().await.unwrap_or_default();
    let asked = pods.iter().map(|pod| async move { client.report(&cluster.host(pod)).await.ok() });
    join_all(asked).await.into_iter().flatten().collect()
}

/// What it took to change the number of nodes.
#[derive(Clone, Copy, Debug)]
pub struct Scaled {
    /// From the order until all nodes held their share and nothing moved.
    pub time: Duration,
    /// What moved meanwhile.
    pub moves: Moves,
    /// The fewest replicas that have to move to get from what each node held to what it holds.
    pub fewest: u64,
}

impl fmt::Display for Scaled {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scaled { time, moves: Moves { replicas, bytes, elections }, fewest } = self;
        write!(out, "{:.1} s, {replicas} replicas of {} MiB moved where {fewest} have to, ", time.as_secs_f64(), bytes >> 20)?;
        write!(out, "{elections} elections")
    }
}

/// Scales a cluster as `kubectl scale` does, and waits until all nodes hold their share.
pub async fn scale(cluster: &Cluster, watch: &MoveWatch, nodes: usize, deadline: Duration) -> Result<Scaled, Failure> {
    let (before, moved, start) = (cluster.status().await?, watch.so_far(), Instant::now());
    cluster.kube.kubectl(&["scale", "kvcluster", &cluster.name, &format!("--replicas={nodes}")]).await?;
    let what = format!("is balanced over {nodes} nodes");
    let after = cluster.until(deadline, &what, |status| is_balanced(status, nodes)).await?;
    let time = start.elapsed();
    // The watch has seen everything that was before its next look.
    wait::pause(LOOK * 2).await;
    Ok(Scaled { time, moves: watch.so_far() - moved, fewest: fewest_moves(&before, &after) })
}

/// The fewest replicas that have to move to get from one status to another: what each node has more than it had.
pub fn fewest_moves(before: &KVClusterStatus, after: &KVClusterStatus) -> u64 {
    let held = |pod: &str| before.members.iter().find(|member| member.pod == pod).map_or(0, |member| member.replicas);
    after.members.iter().map(|member| u64::try_from(member.replicas - held(&member.pod)).unwrap_or(0)).sum()
}

/// Whether so many nodes hold their share of the replicas, and nothing moves; if not, what they hold.
///
/// Each zone has one replica of every shard where there are as many zones as replicas, so it is the nodes of a zone that share. They may differ by the band
/// within which the planner moves nothing.
pub fn is_balanced(status: &KVClusterStatus, nodes: usize) -> Result<(), String> {
    is_whole(status)?;
    let members = &status.members;
    let (held, shards) = (members.iter().map(|member| member.replicas).sum::<i32>(), status.shards.clone().unwrap_or_default().total);
    let band = ((held / members.len().max(1) as i32 + 9) / 10).max(1);
    let is_even = |zone: &str| {
        let here = || members.iter().filter(|member| member.zone == zone).map(|member| member.replicas);
        here().max().unwrap_or_default() - here().min().unwrap_or_default() <= band
    };
    // A replica on its way is one too many.
    let is_still = shards > 0 && held % shards == 0;
    let is_balanced = members.len() == nodes && is_still && members.iter().all(|member| is_even(&member.zone));
    let seen = || members.iter().map(|member| format!("{} has {}", member.pod, member.replicas)).collect::<Vec<_>>().join(", ");
    if is_balanced { Ok(()) } else { Err(seen()) }
}

/// Sets `spec.split.minShards`, and waits until the cluster is whole with so many shards.
pub async fn split_to(cluster: &Cluster, shards: i32, deadline: Duration) -> Result<(), Failure> {
    cluster.kube.patch("kvcluster", &cluster.name, &format!(r#"{{"spec": {{"split": {{"minShards": {shards}}}}}}}"#)).await?;
    let has_split = |status: &KVClusterStatus| match &status.shards {
        Some(counts) if counts.total == shards && status.splits.is_empty() => super::cluster::is_whole(status),
        counts => Err(format!("{counts:?}, {:?}, {:?}", status.waiting, status.problems)),
    };
    cluster.until(deadline, &format!("has {shards} shards"), has_split).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, from_value, json};

    /// A cluster of sixteen shards that is ready, whose nodes, each with its zone, hold so many replicas.
    fn status(held: &[(&str, i32)]) -> KVClusterStatus {
        let member = |(place, (zone, replicas)): (usize, &(&str, i32))| json!({"pod": format!("pod-{place}"), "zone": zone, "state": "Up", "leaders": 0, "replicas": replicas});
        let members: Vec<Value> = held.iter().enumerate().map(member).collect();
        let ready =
            json!({"type": "Ready", "status": "True", "reason": "Running", "message": "", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        from_value(json!({"members": members, "shards": {"total": 16, "led": 16}, "conditions": [ready]})).expect("a status")
    }

    #[test]
    fn nodes_share_what_their_zone_holds() {
        let balanced = status(&[("a", 9), ("b", 16), ("c", 16), ("a", 7)]);
        assert_eq!(is_balanced(&balanced, 4), Ok(()));
        assert!(is_balanced(&balanced, 6).is_err(), "two nodes are missing");
        assert!(is_balanced(&status(&[("a", 10), ("b", 16), ("c", 16), ("a", 6)]), 4).is_err(), "they differ by more than the band");
        assert!(is_balanced(&status(&[("a", 9), ("b", 16), ("c", 16), ("a", 8)]), 4).is_err(), "a replica is on its way");
        let before = status(&[("a", 16), ("b", 16), ("c", 16)]);
        assert_eq!((fewest_moves(&before, &balanced), fewest_moves(&balanced, &before)), (7, 7));
    }

    #[test]
    fn a_replica_has_moved_when_the_leader_names_another_store() {
        let mut seen = Seen::default();
        let mut look = |term: u64, stores: &[u64]| {
            let member = |store: &u64| json!({"peer": store, "store": format!("{store:016x}"), "role": "voter"});
            let members: Vec<Value> = stores.iter().map(member).collect();
            let report = json!({
                "shard": "0000000000000007", "table": 0, "slots": {"first": 0, "last": 16_383}, "shardEpoch": 2, "peer": 1, "role": "leader", "term": term,
                "leader": 1, "members": members, "isJoint": false, "lastIndex": 9, "committed": 9, "applied": 9, "flushed": 9, "firstIndex": 1, "hlc": 0,
                "keys": 0, "expires": 0, "fileBytes": 100, "progress": [],
            });
            seen.learn(&from_value(report).expect("a report of a shard"));
            seen.moves
        };
        assert_eq!(look(1, &[1, 2, 3]), Moves::default());
        assert_eq!(look(1, &[1, 2, 3, 4]), Moves { replicas: 1, bytes: 100, elections: 0 });
        assert_eq!(look(2, &[1, 2, 4]), Moves { replicas: 1, bytes: 100, elections: 1 });
        assert_eq!(look(1, &[1, 2, 3]), Moves { replicas: 1, bytes: 100, elections: 1 }, "an old leader says nothing new");
    }
}
