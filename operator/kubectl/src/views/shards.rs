//! `shards` and `lag`: what the nodes say of their replicas, by shard.

use super::{Nodes, View, cell, size, table};
use serde::Serialize;
use std::{cmp::Reverse, collections::BTreeMap};
use strata_base::{ShardId, SlotRange, TableId};
use strata_node_api::{ReplicaSummary, ShardRole, SplitWork};

/// A replica and its pod.
pub(super) type Placed<'a> = (&'a String, &'a ReplicaSummary);

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Shard {
    shard: ShardId,
    table: TableId,
    slots: SlotRange,
    leader: Option<String>,
    term: u64,
    keys: u64,
    file_bytes: u64,
    /// The role on each pod that answered, or `stopped`.
    replicas: BTreeMap<String, String>,
    /// What is left to do after a split.
    #[serde(skip_serializing_if = "Option::is_none")]
    split: Option<SplitWork>,
}

/// Without a leader, nothing is known but the shard.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Lag {
    shard: ShardId,
    leader: Option<String>,
    slowest_follower: Option<String>,
    behind_entries: Option<u64>,
    behind_millis: Option<u64>,
    archive_lag_millis: Option<u64>,
    bytes_at_risk: Option<u64>,
}

/// The replicas of each shard, the most advanced one first; shards in the order of tables and slots.
pub(super) fn by_shard(nodes: &Nodes<Vec<ReplicaSummary>>) -> Vec<Vec<Placed<'_>>> {
    let mut all: Vec<Placed> = nodes.iter().flat_map(|(pod, held)| held.iter().flatten().map(move |replica| (pod, replica))).collect();
    all.sort_by_key(|(_, replica)| (replica.shard, Reverse(replica.committed)));
    let mut shards: Vec<_> = all.chunk_by(|one, other| one.1.shard == other.1.shard).map(<[_]>::to_vec).collect();
    shards.sort_by_key(|replicas| (replicas[0].1.table, replicas[0].1.slots));
    shards
}

/// A leader of an earlier term has been replaced, and does not know yet.
pub(super) fn leader<'a>(replicas: &[Placed<'a>]) -> Option<Placed<'a>> {
    let term = replicas.iter().map(|(_, replica)| replica.term).max()?;
    replicas.iter().copied().find(|(_, replica)| replica.role == ShardRole::Leader && replica.term == term)
}

pub fn shards(nodes: &Nodes<Vec<ReplicaSummary>>) -> Vec<Shard> {
    let role =
        |replica: &ReplicaSummary| if replica.is_stopped { "stopped".to_owned() } else { format!("{:?}", replica.role).to_lowercase() };
    let one = |placed: &Vec<Placed>| {
        let ReplicaSummary { shard, table, slots, term, keys, file_bytes, .. } = *leader(placed).unwrap_or(placed[0]).1;
        let replicas = placed.iter().map(|&(pod, replica)| (pod.clone(), role(replica))).collect();
        let split = placed.iter().filter_map(|(_, replica)| replica.split_work).min();
        Shard { shard, table, slots, leader: leader(placed).map(|(pod, _)| pod.clone()), term, keys, file_bytes, replicas, split }
    };
    by_shard(nodes).iter().map(one).collect()
}

pub fn lags(nodes: &Nodes<Vec<ReplicaSummary>>) -> Vec<Lag> {
    let one = |placed: &Vec<Placed>| {
        let (pod, led) = leader(placed).unzip();
        let slowest = led.and_then(|led| led.progress.iter().min_by_key(|member| (Reverse(member.behind_millis), member.matched)));
        let pod_of =
            |peer| placed.iter().find(|(_, held)| held.peer == peer).map_or_else(|| format!("peer-{peer}"), |&(pod, _)| pod.clone());
        // A new leader knows no lag until it has compared its log with the archive.
        let archive = led.and_then(|led| led.archive.as_ref()).filter(|archive| archive.recovery_latest_millis > 0);
        Lag {
            shard: placed[0].1.shard,
            leader: pod.cloned(),
            slowest_follower: slowest.map(|member| pod_of(member.peer)),
            behind_entries: led.zip(slowest).map(|(led, member)| led.committed.saturating_sub(member.matched)),
            behind_millis: slowest.map(|member| member.behind_millis.unwrap_or(0)),
            archive_lag_millis: archive.map(|archive| archive.lag_millis),
            bytes_at_risk: archive.map(|archive| archive.bytes_at_risk),
        }
    };
    by_shard(nodes).iter().map(one).collect()
}

impl View for Vec<Shard> {
    fn text(&self) -> String {
        let row = |Shard { shard, table, slots, leader, term, keys, file_bytes, replicas, split }: &Shard| {
            let others = replicas.iter().filter(|(pod, _)| Some(*pod) != leader.as_ref());
            let others: Vec<_> =
                others.map(|(pod, role)| if role == "follower" { pod.clone() } else { format!("{pod}({role})") }).collect();
            let (leader, others) = (cell(leader.as_ref()), cell(Some(others.join(","))));
            [
                shard.to_string(),
                table.to_string(),
                slots.to_string(),
                leader,
                term.to_string(),
                keys.to_string(),
                size(*file_bytes),
                others,
                cell(split.map(|work| format!("{work:?}"))),
            ]
        };
        table(["SHARD", "TABLE", "SLOTS", "LEADER", "TERM", "KEYS", "FILES", "OTHER-REPLICAS", "SPLIT"], self.iter().map(row))
    }
}

impl View for Vec<Lag> {
    fn text(&self) -> String {
        let seconds = |millis: Option<u64>| cell(millis.map(|millis| format!("{:.1}s", millis as f64 / 1e3)));
        let row = |lag: &Lag| {
            [
                lag.shard.to_string(),
                cell(lag.leader.as_ref()),
                cell(lag.slowest_follower.as_ref()),
                cell(lag.behind_entries),
                seconds(lag.behind_millis),
                seconds(lag.archive_lag_millis),
                cell(lag.bytes_at_risk.map(size)),
            ]
        };
        table(["SHARD", "LEADER", "SLOWEST-FOLLOWER", "ENTRIES", "BEHIND-FOR", "ARCHIVE-LAG", "NOT-ARCHIVED"], self.iter().map(row))
    }
}
