//! How the shards are, as the nodes know it. What the operator does not hear is no finding: whoever cannot be asked may serve, and says so through those
//! that follow it. Nor is what passes by itself: a replica that is a moment behind, an election, a node that starts again.
//!
//! ```text
//! a voter leads, or follows a leader                                        the shard is led
//! so many know of no leader, stopped or do not run that no quorum is left   it is leaderless
//! otherwise                                                                 nobody who knows can be asked
//! ```

use crate::{
    life::{self, Life},
    limits::{BEHIND_MILLIS_MAX, LEADERLESS_MILLIS_MAX, SILENT_SECONDS_MAX},
    observation::{Observation, PodFact},
    places::places,
    tables,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{ShardId, StoreId};
use strata_crds::{ErrorClass, KVClusterStatus, MemberStatus};
use strata_node_api::{MemberRole, Report, ShardReport, ShardRole, Table, TableState};
use strata_planner::Policy;

/// Shards by what is known of them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Health {
    /// Those with a leader.
    pub(super) led: usize,
    /// Those without, and for how long the last of their replicas has known of none, in milliseconds.
    pub(super) leaderless: Vec<u64>,
    /// Those with fewer voters that keep up than declared, and for how long, in milliseconds.
    pub(super) lacking: Vec<u64>,
    /// Those that need a second zone for writes and lack it, and for how long, in milliseconds.
    in_one_zone: Vec<u64>,
}

/// What the nodes say of the shards that any of them holds.
pub(super) fn of(seen: &Observation, life: &Life, policy: &Policy) -> Health {
    let mut shards: BTreeMap<ShardId, Vec<(StoreId, &ShardReport)>> = BTreeMap::new();
    let mut led = BTreeSet::new();
    for (_, report) in life::ours(seen, life) {
        report.shards.iter().for_each(|replica| shards.entry(replica.shard).or_default().push((report.store, replica)));
        led.extend(report.shards.iter().filter(|replica| leader_of(report, replica).is_some()).map(|replica| replica.shard));
    }
    let (gone, stores) = (not_running(seen), seen.stores());
    let zones: BTreeMap<StoreId, String> =
        places(seen).into_iter().filter_map(|place| Some((*stores.get(&place.pod)?, place.zone))).collect();
    let mut health = Health::default();
    let catalog = tables::catalog(seen);
    for replicas in shards.values().filter(|replicas| tables::is_in_use(catalog, replicas[0].1.table)) {
        if led.contains(&replicas[0].1.shard) {
            health.led += 1;
        } else {
            health.leaderless.extend(leaderless(replicas, &gone));
        }
        let own = catalog.table(replicas[0].1.table).and_then(|table| tables::replication_factor(seen, &table.name));
        health.lacking.extend(lacking(replicas, own.unwrap_or(policy.replication_factor)));
        if catalog.durability_of(replicas[0].1.table).in_two_zones {
            health.in_one_zone.extend(in_one_zone(replicas, &zones));
        }
    }
    // With one replica, a shard that lost its volume is reported by nobody.
    if places(seen).iter().all(|place| seen.reports.contains_key(&place.pod)) {
        let lost = catalog.in_state(TableState::Serving).flat_map(Table::shard_ids).filter(|shard| !shards.contains_key(shard));
        health.leaderless.extend(lost.map(|_| u64::MAX));
    }
    health
}

/// The stores whose pods do not run, as Kubernetes says.
fn not_running(seen: &Observation) -> BTreeSet<StoreId> {
    seen.stores().into_iter().filter(|(pod, _)| !seen.pods.get(pod).is_some_and(may_serve)).map(|(_, store)| store).collect()
}

/// Whether a pod runs, with a store that takes part in Raft.
pub(super) fn may_serve(fact: &PodFact) -> bool {
    fact.waits.is_none() && !fact.is_crashed && fact.quarantined.is_none()
}

/// Whether a replica would notice that its leader is gone. A learner never campaigns, so it names its last leader for ever.
fn is_witness(replica: &ShardReport) -> bool {
    replica.stopped.is_none() && replica.members.iter().any(|member| member.peer == replica.peer && member.role == MemberRole::Voter)
}

/// The store that leads a shard now, as one of its voters knows.
pub(super) fn leader_of(report: &Report, replica: &ShardReport) -> Option<StoreId> {
    let leader = replica.members.iter().find(|member| Some(member.peer) == replica.leader)?.store;
    let is_unheard =
        leader != report.store && report.heard.iter().any(|heard| heard.store == leader && heard.millis_ago > LEADERLESS_MILLIS_MAX);
    (is_witness(replica) && !is_unheard).then_some(leader)
}

/// For how long a shard that is not known to be led has had no leader, in milliseconds; none where a quorum of it cannot be asked.
fn leaderless(replicas: &[(StoreId, &ShardReport)], gone: &BTreeSet<StoreId>) -> Option<u64> {
    let with_data = replicas.iter().map(|(_, replica)| *replica).filter(|replica| !replica.members.is_empty());
    let newest = with_data.clone().max_by_key(|replica| (replica.shard_epoch, replica.applied))?;
    let voters: Vec<StoreId> = newest.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store).collect();
    let is_silent = |store: &&StoreId| !gone.contains(*store) && !replicas.iter().any(|(reporting, _)| reporting == *store);
    if voters.iter().filter(is_silent).count() > voters.len() / 2 {
        return None;
    }
    let since = with_data.filter(|replica| is_witness(replica)).map(|replica| replica.leaderless_millis.unwrap_or_default()).min();
    Some(since.unwrap_or(u64::MAX))
}

fn leader_among<'a>(replicas: &[(StoreId, &'a ShardReport)]) -> Option<(StoreId, &'a ShardReport)> {
    replicas.iter().copied().filter(|(_, replica)| replica.role == ShardRole::Leader).max_by_key(|(_, replica)| replica.term)
}

/// For how long no voter outside the leader's zone has kept up; none if one does, or the leader is not heard.
fn in_one_zone(replicas: &[(StoreId, &ShardReport)], zones: &BTreeMap<StoreId, String>) -> Option<u64> {
    let (store, leader) = leader_among(replicas)?;
    let remote = leader.members.iter().filter(|member| member.role == MemberRole::Voter && zones.get(&member.store) != zones.get(&store));
    let behind = remote.map(|member| leader.progress.iter().find(|progress| progress.peer == member.peer)?.behind_millis);
    behind.min().unwrap_or(Some(u64::MAX))
}

/// For how long a shard has had fewer replicas than declared, as its leader knows; none where it has them all, or the leader is not heard.
fn lacking(replicas: &[(StoreId, &ShardReport)], replication_factor: u8) -> Option<u64> {
    let (_, leader) = leader_among(replicas)?;
    let voters = leader.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.peer);
    let voters: Vec<_> = voters.filter(|peer| *peer != leader.peer).collect();
    if voters.len() + 1 < usize::from(replication_factor) {
        return Some(u64::MAX);
    }
    let behind = leader.progress.iter().filter(|progress| voters.contains(&progress.peer)).filter_map(|progress| progress.behind_millis);
    behind.max()
}

/// Whether something that lasts for these times, in milliseconds, is to be said: one of them reaches the bound. What was said is said until it has
/// passed, so that a new leader, who has just begun to watch, takes nothing back.
fn is_finding(seen: &Observation, class: ErrorClass, lasts: &[u64], bound: u64) -> bool {
    let mut known = seen.cluster.status.iter().flat_map(|status| &status.problems);
    lasts.iter().any(|millis| *millis >= bound) || (!lasts.is_empty() && known.any(|problem| problem.class == class))
}

/// What keeps clients from being served, for a pass that has not counted the shards.
pub(super) fn outages(seen: &Observation, life: &Life) -> Vec<(ErrorClass, String)> {
    let health = of(seen, life, &crate::view::policy(&seen.cluster));
    outages_of(seen, &health, health.led + health.leaderless.len())
}

fn outages_of(seen: &Observation, health: &Health, total: usize) -> Vec<(ErrorClass, String)> {
    let mut problems = Vec::new();
    if is_finding(seen, ErrorClass::QuorumLost, &health.leaderless, LEADERLESS_MILLIS_MAX) {
        let message = format!("{} of {total} shards have no leader: too few of their replicas work for a quorum", health.leaderless.len());
        problems.push((ErrorClass::QuorumLost, message));
    }
    if is_finding(seen, ErrorClass::SecondZoneMissing, &health.in_one_zone, BEHIND_MILLIS_MAX) {
        let remedy = "bring the other zone back, or remove durability.zones";
        let message = format!("{} of {total} shards refuse writes, since only one zone is up to date: {remedy}", health.in_one_zone.len());
        problems.push((ErrorClass::SecondZoneMissing, message));
    }
    problems.extend(empty_service(seen).map(|message| (ErrorClass::NoReadyPods, message)));
    problems
}

/// What is wrong with the shards and their nodes, the worst first.
pub(super) fn problems(seen: &Observation, health: &Health, total: usize, status: &KVClusterStatus) -> Vec<(ErrorClass, String)> {
    let mut problems = outages_of(seen, health, total);
    let silent: Vec<String> =
        status.members.iter().filter(|member| is_silent_for_long(seen, member)).map(|member| why(seen, member)).collect();
    if !silent.is_empty() {
        problems.push((ErrorClass::NodesSilent, silent.join("; ")));
    }
    if is_finding(seen, ErrorClass::UnderReplicated, &health.lacking, BEHIND_MILLIS_MAX) {
        let message = format!("{} of {total} shards have fewer up-to-date replicas than spec.replicationFactor", health.lacking.len());
        problems.push((ErrorClass::UnderReplicated, message));
    }
    problems
}

/// Why the Service has no endpoints, where the nodes are not the reason.
fn empty_service(seen: &Observation) -> Option<String> {
    let (pod, reason) = seen.pods.iter().find_map(|(pod, fact)| Some((pod, fact.held_back.as_ref()?)))?;
    let is_empty = !seen.pods.values().any(|fact| fact.is_ready);
    is_empty.then(|| format!("no pod is ready, so the Service has no endpoints; {pod}: {reason}; check spec.podTemplate"))
}

/// Whether a node has been silent for longer than it takes to start again. One that never started is waited for, and nobody misses it.
fn is_silent_for_long(seen: &Observation, member: &MemberStatus) -> bool {
    member.store.is_some()
        && member.quarantine.is_none()
        && !seen.is_newer(&member.pod)
        && member.silent_since.as_ref().is_some_and(|since| seen.now.duration_since(since.0).as_secs() >= SILENT_SECONDS_MAX)
}

/// Why a node does not report, as far as Kubernetes or the attempt to ask it says.
fn why(seen: &Observation, member: &MemberStatus) -> String {
    let pod = &member.pod;
    match (seen.pods.get(pod), seen.unreached.get(pod)) {
        (None, _) => format!("pod {pod} does not exist"),
        (Some(PodFact { last_error: Some(error), .. }), _) => format!("{pod} failed: {error}"),
        (Some(PodFact { is_crashed: true, .. }), _) => format!("{pod} crashes repeatedly: check its log"),
        (Some(PodFact { waits: Some(reason), .. }), _) => format!("{pod} is not running: {reason}"),
        (Some(_), Some(error)) => format!("the operator cannot reach {pod}: {error}"),
        (Some(_), None) => format!("the operator cannot reach {pod}: it has no address"),
    }
}
