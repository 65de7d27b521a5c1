//! The boundary: reports of nodes become the planner's facts.

use crate::{
    life::{Life, ours},
    limits::LOST_SILENCE_MILLIS,
    observation::Observation,
    places::{Place, claim_of, places, prepared_size},
    resources,
    state::PersistedPlan,
    tables,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::{Epoch, Hlc, IncarnationId, PeerId, ShardId, StoreId, TableId};
use strata_crds::{BootstrapPolicy, KVCluster};
use strata_node_api::{MemberRole, NodeState as ReportedState, ProblemClass, Report, ShardReport, ShardRole, SplitWork};
use strata_planner::{
    Averages, Location, MemberView, NodeLoad, NodeState, NodeView, PlannedShard, Policy, ShardLoad, ShardView, View,
    bootstrap::{self, BootstrapView, BucketFact, ReplicaFact, StoreFact},
};

/// The least time after which the replicas of a silent node are made anew: a node that restarts is silent, too.
const REPAIR_AFTER_MILLIS_MIN: u64 = 60_000;

/// What is wanted of plans for this cluster.
pub fn policy(cluster: &KVCluster) -> Policy {
    Policy {
        replication_factor: cluster.spec.replication_factor.clamp(1, 9) as u8,
        leader_tolerance: cluster.spec.balance.leaders.tolerance.max(1) as u32,
        repair_after_millis: cluster.spec.repair.after.millis().unwrap_or(0).max(REPAIR_AFTER_MILLIS_MIN),
        moves_by_load: cluster.spec.balance.load,
        ..Policy::default()
    }
}

/// The facts for the planner. Stores of another life are left out: they are neither given work nor counted.
pub fn view(seen: &Observation, life: &Life, epoch: Epoch, mut planned: Vec<PlannedShard>) -> View {
    let catalog = tables::catalog(seen);
    planned.retain(|shard| !catalog.has_dropped(shard.table));
    let mut nodes = BTreeMap::new();
    for place in places(seen) {
        if let Some(report) = seen.reports.get(&place.pod).filter(|report| is_ours(report, life)) {
            nodes.insert(report.store, reporting(seen, report, &place));
        }
    }
    let shards = shards(seen, life);
    let named: BTreeSet<StoreId> = shards.iter().flat_map(|shard| &shard.members).map(|member| member.store).collect();
    for store in named {
        nodes.entry(store).or_insert_with(|| unreported(seen, life, store));
    }
    let is_full = |report: &Report| report.archive.as_ref().is_some_and(|archive| archive.refuses_writes);
    // A restart may be the cure for the others: it brings a corrected identity, or a higher bound.
    let is_archive_within_bound = !seen.reports.iter().any(|(pod, report)| is_full(report) && !seen.is_outdated(pod));
    let allows_evictions = !seen.has_applied(&resources::disruption_budget(&seen.cluster, 0));
    let is_rolling_out = seen.pods.values().any(|pod| pod.is_outdated);
    View {
        epoch,
        nodes,
        shards,
        planned,
        awaits_restore: false,
        is_created: false,
        allows_evictions,
        is_archive_within_bound,
        is_rolling_out,
    }
}

fn is_ours(report: &Report, life: &Life) -> bool {
    match &report.state {
        ReportedState::Empty => true,
        ReportedState::Member { cluster, incarnation } => *cluster == life.cluster && *incarnation == life.incarnation,
    }
}

/// What may fail together with a pod.
pub fn location(seen: &Observation, pod: &str, zone: String) -> Location {
    Location { zone, machine: seen.pods.get(pod).map(|fact| fact.machine.clone()).unwrap_or_default() }
}

/// Whether DNS caches may hold an earlier address of a node. A pod has its address before its node starts, and uptimes need no common clock.
fn is_within_dns_delay(seen: &Observation, report: &Report) -> bool {
    report.uptime_millis < seen.cluster.spec.balance.leaders.dns_delay.millis().unwrap_or(0)
}

/// The pods that clients may not reach by name yet. A node that shuts down would hand its leaders to them.
pub(crate) fn pods_awaiting_dns(seen: &Observation) -> Vec<&String> {
    seen.reports.iter().filter(|(_, report)| is_within_dns_delay(seen, report)).map(|(pod, _)| pod).collect()
}

fn reporting(seen: &Observation, report: &Report, place: &Place) -> NodeView {
    NodeView {
        location: location(seen, &place.pod, place.zone.clone()),
        is_leaving: place.is_leaving(),
        silent_millis: 0,
        disk_bytes: report.disk.total_bytes,
        disk_used_bytes: report.disk.total_bytes.saturating_sub(report.disk.free_bytes),
        state: if report.state == ReportedState::Empty { NodeState::Empty } else { NodeState::Member },
        report_age_millis: 0,
        heard_age_millis: heard_age(seen, report.store),
        is_evicted: report.evicted_millis > 0,
        is_clock_off: report.problems.iter().any(|problem| problem.class == ProblemClass::ClockSkew),
        is_disk_slow: report.disk.sheds_leaders,
        // Where all nodes have just started, as in a new cluster, clients reach none better than another.
        awaits_dns: is_within_dns_delay(seen, report) && !seen.reports.values().all(|other| is_within_dns_delay(seen, other)),
        replicas: report.shards.iter().map(|shard| shard.shard).collect(),
        load: report.load.as_ref().map(|load| NodeLoad {
            uptime_millis: report.uptime_millis,
            cpu_permille: averages(load.cpu_permille),
            loops_permille: load.loops_permille.iter().copied().map(averages).collect(),
        }),
    }
}

/// The planner's figures have 32 bits, so that none of its sums overflows.
fn averages(reported: strata_node_api::Averages) -> Averages {
    let bounded = |figure: u64| u32::try_from(figure).unwrap_or(u32::MAX);
    Averages { one_minute: bounded(reported.one_minute), ten_minutes: bounded(reported.ten_minutes) }
}

/// Whether a pod may have a store that nobody reports: one that never started has no volume, and so has none.
fn may_have_store(seen: &Observation, place: &Place) -> bool {
    seen.stores().contains_key(&place.pod)
        || seen.claims.get(&claim_of(&place.pod)).is_some_and(|claim| claim.has_volume)
        || prepared_size(seen, &place.pod).is_some()
}

/// A store that some shard names as a member and no pod reports: lost, if every pod that may have one is known to have another.
fn unreported(seen: &Observation, life: &Life, store: StoreId) -> NodeView {
    let stores = seen.stores();
    let places = places(seen);
    let home = places.iter().find(|place| stores.get(&place.pod) == Some(&store));
    let is_lost =
        places.iter().filter(|place| may_have_store(seen, place)).all(|place| stores.get(&place.pod).is_some_and(|other| *other != store));
    NodeView {
        location: home.map(|place| location(seen, &place.pod, place.zone.clone())).unwrap_or_default(),
        is_leaving: home.is_some_and(Place::is_leaving),
        silent_millis: silent_millis(seen, life, store),
        disk_bytes: 0,
        disk_used_bytes: 0,
        state: if is_lost || seen.banned().contains(&store) { NodeState::Lost } else { NodeState::Member },
        report_age_millis: u64::MAX,
        heard_age_millis: heard_age(seen, store),
        is_evicted: false,
        is_clock_off: false,
        is_disk_slow: false,
        awaits_dns: false,
        replicas: BTreeSet::new(),
        load: None,
    }
}

/// For how long a majority of the nodes has not heard a store, in milliseconds. A node can say so only of the time since it started, and the operator, which
/// may be cut off itself, does not count. Nor do nodes that are known to hold nothing: one that was just added, or never starts, must not keep lost replicas from
/// being replaced. Whoever is silent counts.
pub fn silent_millis(seen: &Observation, life: &Life, store: StoreId) -> u64 {
    let holders: BTreeMap<&String, &Report> = ours(seen, life).filter(|(_, report)| !report.shards.is_empty()).collect();
    let may_hold = |place: &Place| match seen.reports.contains_key(&place.pod) {
        true => holders.contains_key(&place.pod),
        false => may_have_store(seen, place),
    };
    let nodes = places(seen).iter().filter(|place| may_hold(place)).count();
    let silence = |report: &Report| {
        let heard = report.heard.iter().find(|heard| heard.store == store).map_or(u64::MAX, |heard| heard.millis_ago);
        heard.min(report.uptime_millis)
    };
    let mut silences: Vec<u64> = holders.into_values().map(silence).collect();
    silences.sort_unstable_by(|one, other| other.cmp(one));
    silences.get(Policy::quorum(nodes) - 1).copied().unwrap_or_default()
}

/// Whether a pod's node keeps crashing, or is cut off by a broken container such as a proxy. Such a pod is restarted without any gate, so one
/// missed report is not enough.
pub(crate) fn is_crashed(seen: &Observation, pod: &str) -> bool {
    let is_cut_off = || {
        let is_old = |since: &Time| seen.now.duration_since(since.0).as_millis() >= LOST_SILENCE_MILLIS.into();
        !seen.reports.contains_key(pod)
            && seen.last_member(pod).is_none_or(|member| member.silent_since.as_ref().is_some_and(is_old))
            && seen.stores().get(pod).is_none_or(|store| heard_age(seen, *store) >= LOST_SILENCE_MILLIS)
    };
    seen.pods.get(pod).is_some_and(|fact| fact.is_crashed || (fact.has_broken_container && is_cut_off()))
}

/// How long ago any node heard a store, in milliseconds.
pub fn heard_age(seen: &Observation, store: StoreId) -> u64 {
    let heard = seen.reports.values().flat_map(|report| &report.heard).filter(|heard| heard.store == store);
    heard.map(|heard| heard.millis_ago).min().unwrap_or(u64::MAX)
}

fn shards(seen: &Observation, life: &Life) -> Vec<ShardView> {
    let mut replicas: BTreeMap<ShardId, Vec<&ShardReport>> = BTreeMap::new();
    let ours = seen.reports.values().filter(|report| is_ours(report, life));
    let catalog = tables::catalog(seen);
    let kept = ours.flat_map(|report| &report.shards).filter(|replica| !catalog.has_dropped(replica.table));
    kept.for_each(|replica| replicas.entry(replica.shard).or_default().push(replica));
    let factor = |table| tables::replication_factor(seen, &catalog.table(table)?.name);
    let mut shards: Vec<ShardView> =
        replicas.into_values().filter_map(|replicas| shard(seen, &replicas, factor(replicas[0].table))).collect();
    if let Some(split) = catalog.ordered_split() {
        shards.iter_mut().for_each(|shard| shard.is_splitting |= split.involves(shard.shard));
    }
    shards.sort_by_key(|shard| shard.slots);
    shards
}

/// A shard as its leader tells it, or as its newest replica does where none leads.
fn shard(seen: &Observation, replicas: &[&ShardReport], replication_factor: Option<u8>) -> Option<ShardView> {
    let leads = |replica: &&&ShardReport| replica.role == ShardRole::Leader;
    let leader = replicas.iter().filter(leads).max_by_key(|replica| replica.term);
    let told = leader.or_else(|| replicas.iter().max_by_key(|replica| (replica.shard_epoch, replica.applied)))?;
    let member = |member: &strata_node_api::Member| {
        let progress = told.progress.iter().find(|progress| progress.peer == member.peer);
        let is_teller = leader.is_some() && member.peer == told.peer;
        let own = replicas.iter().find(|replica| replica.peer == member.peer);
        MemberView {
            peer: member.peer,
            store: member.store,
            is_voter: member.role == MemberRole::Voter,
            matched: if is_teller {
                Some(told.last_index)
            } else {
                progress.filter(|progress| !progress.in_snapshot).map(|progress| progress.matched)
            },
            applied: own.map(|own| own.applied),
            is_active: is_teller || progress.is_some_and(|progress| progress.is_active),
            is_stopped: own.is_some_and(|own| own.stopped.is_some()),
            is_damaged: seen.reports.values().any(|report| report.store == member.store && is_damaged(report, told.shard)),
            shard_loop: own.and_then(|own| own.shard_loop),
        }
    };
    Some(ShardView {
        shard: told.shard,
        slots: told.slots,
        epoch: told.shard_epoch,
        members: told.members.iter().map(member).collect(),
        is_joint: told.is_joint,
        leader: leader.map(|leader| leader.peer),
        committed: told.committed,
        file_bytes: told.file_bytes,
        is_splitting: replicas.iter().filter_map(|replica| replica.split_work).any(|work| work <= SplitWork::Compacting),
        replication_factor,
        load: leader.and_then(|leader| leader.load).map(|load| ShardLoad {
            led_millis: load.led_millis,
            work: averages(load.work),
            loop_work: averages(load.loop_work),
        }),
    })
}

/// Whether a node knows its replica of a shard to be damaged.
pub fn is_damaged(report: &Report, shard: ShardId) -> bool {
    report.integrity.damaged.iter().any(|damaged| damaged.shard == shard)
}

/// The facts for how a cluster begins.
pub fn bootstrap_view(seen: &Observation, bucket: BucketFact) -> BootstrapView {
    let bootstrap = &seen.cluster.spec.bootstrap;
    // A bucket that nobody declared needs no reading.
    let is_declared = seen.cluster.spec.archive.is_some() || bootstrap.restore_ref.is_some();
    let quarantined = |pod: &String| seen.pods.get(pod)?.quarantined.as_ref().map(|_| StoreFact::Quarantined);
    let fact = |pod: &String| seen.reports.get(pod).map(store_fact).or_else(|| quarantined(pod));
    BootstrapView {
        pods: places(seen).into_iter().map(|Place { pod, .. }| (pod.clone(), fact(&pod))).collect(),
        named_lost: bootstrap.lost_volumes.iter().cloned().collect(),
        cluster: None,
        bucket: if is_declared { bucket } else { BucketFact::NotDeclared },
        policy: match bootstrap.policy {
            // Who names a KVRestore does not want to begin empty.
            BootstrapPolicy::RestoreIfExists if bootstrap.restore_ref.is_some() => bootstrap::BootstrapPolicy::RestoreOnly,
            BootstrapPolicy::InitOnly => bootstrap::BootstrapPolicy::InitOnly,
            BootstrapPolicy::RestoreOnly => bootstrap::BootstrapPolicy::RestoreOnly,
            BootstrapPolicy::RestoreIfExists => bootstrap::BootstrapPolicy::RestoreIfExists,
        },
    }
}

/// Whether a store takes part in a restore.
pub(crate) fn may_have_fetched(report: &Report) -> bool {
    report.restore.is_some() || report.archive.as_ref().is_some_and(|archive| archive.unpublished.is_some())
}

fn store_fact(report: &Report) -> StoreFact {
    // A restored replica has writes before it has a leader.
    let was_led = |shard: &ShardReport| shard.applied >= shard.first_index || (shard.hlc > Hlc::ZERO && !may_have_fetched(report));
    let replica = |shard: &ShardReport| ReplicaFact {
        shard: shard.shard,
        slots: shard.slots,
        epoch: shard.shard_epoch,
        voters: shard.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store).collect(),
        absent_members_vote: shard.shard_epoch == Epoch(1) && was_led(shard),
    };
    match &report.state {
        ReportedState::Empty => StoreFact::Empty { store: report.store },
        ReportedState::Member { cluster, incarnation } => StoreFact::Member {
            store: report.store,
            cluster: cluster.clone(),
            incarnation: *incarnation,
            // The default table decides: it holds the catalog, and adopting takes nothing from the others.
            replicas: report.shards.iter().filter(|shard| shard.table == TableId::DEFAULT).map(replica).collect(),
        },
    }
}

/// A plan as the operator's state keeps it. Other tables than the default one were restored, and are in the first document.
pub fn to_persisted(planned: &[PlannedShard]) -> PersistedPlan {
    let members = |shard: &PlannedShard| {
        let members: Vec<String> = shard.members.iter().map(|(peer, store)| format!("{peer}:{store}")).collect();
        members.join(" ")
    };
    let planned = || planned.iter().filter(|shard| shard.table == TableId::DEFAULT);
    let is_one_slot = planned().any(|shard| shard.slots == strata_base::SlotRange::ONE);
    PersistedPlan { members: planned().map(members).collect(), is_one_slot, ..PersistedPlan::default() }
}

/// A plan as the planner reads it; `None` where the state does not hold what [`to_persisted`] wrote.
pub fn from_persisted(plan: &PersistedPlan, incarnation: IncarnationId) -> Option<Vec<PlannedShard>> {
    let table = TableId(0);
    if plan.members.is_empty() {
        return Some(Vec::new());
    }
    // Restored shards may have been split, and then differ in width.
    let (default, named): (Vec<_>, Vec<_>) = restored_shards(plan).partition(|shard| shard.table == table);
    let mut slots: Vec<_> = default.iter().map(|shard| shard.slots).collect();
    slots.sort_unstable();
    if slots.is_empty() {
        slots = strata_base::SlotRange::of_table(u16::try_from(plan.members.len()).ok()?, plan.is_one_slot);
    }
    let shard = |((ordinal, slots), members): ((u32, strata_base::SlotRange), &String)| {
        let member = |word: &str| {
            let (peer, store) = word.split_once(':')?;
            Some((PeerId(peer.parse().ok()?), store.parse().ok()?))
        };
        let members = members.split(' ').map(member).collect::<Option<Vec<_>>>()?;
        Some(PlannedShard { shard: ShardId::derive(incarnation.0, table.0, ordinal), table, slots, members })
    };
    (0..).zip(slots).zip(&plan.members).map(shard).chain(named.into_iter().map(Some)).collect()
}

fn restored_shards(plan: &PersistedPlan) -> impl Iterator<Item = PlannedShard> {
    let document = plan.parent.as_ref().and(plan.document.as_ref()).and_then(|text| ClusterDocument::decode(text.as_bytes()).ok());
    document.into_iter().flat_map(|document| document.shards).map(|shard| {
        let members = shard.members.iter().map(|member| (member.peer, member.store)).collect();
        PlannedShard { shard: shard.shard, table: shard.table, slots: shard.slots, members }
    })
}
