//! What people do with volumes and stores: they bring back an older snapshot of all volumes, and they point a cluster at another store.
//!
//! ```text
//! all stop ─► their disks are copied ─► all go on, and write ─► all stop, and find the copies ─► VolumesBehind, nothing archived ─► everything is lost
//! all stop ─► the bucket is empty ─► ArchiveMissing, nothing archived, nothing promised ─► all stop ─► a copy of the old bucket ─► all goes on
//! one node restarts with an empty store or a stale copy ─► it leads everything ─► ArchiveMissing, no write to that store ─► it comes back
//! ```

use super::settle;
use crate::{
    limits::{ARCHIVED_BOUND, SERVING_BOUND},
    models::{bucket::layout, cluster::Cluster, disk::Disk},
    schedule::fault::Mishap,
    simulation::Simulation,
    time::SECOND,
    violation::{Check, Violation, must_live},
    workloads::clients,
};
use std::{collections::BTreeSet, sync::Arc};
use strata_archive::{
    format::layout::Name,
    store::{FaultyObjects, MemoryObjects, PerMille},
};
use strata_node_api::{ClaimState, Report};

/// How long requests of the dead may be on their way, in microseconds.
const LAST_REQUESTS: u64 = 3 * SECOND;

/// What a loss has before it. Does nothing amid other trouble, since nobody could say then who forgot what.
pub(super) fn play(sim: &mut Simulation, mishap: Option<Mishap>) -> Result<(), Violation> {
    let is_at_rest =
        sim.cluster.bucket.is_some() && settle::is_converged(sim).is_ok() && settle::is_archived(sim).is_ok() && sim.control.is_founded();
    match mishap.filter(|_| is_at_rest) {
        Some(Mishap::VolumesGoBack) => volumes_go_back(sim),
        Some(Mishap::StoreIsExchanged) => store_is_exchanged(sim),
        Some(Mishap::NodeFindsEmptyStore) => node_finds_wrong_store(sim, false),
        // An operator may make the node lead before it is registered. Then it cannot tell a fresh copy from the original.
        Some(Mishap::NodeFindsStaleCopy) => node_finds_wrong_store(sim, sim.cx.options.operator.is_none()),
        Some(Mishap::DisksLostInTurn) | None => Ok(()),
    }
}

fn volumes_go_back(sim: &mut Simulation) -> Result<(), Violation> {
    sim.cx.counts.faults += 1;
    sim.cx.tell("all nodes stop, and their volumes are copied");
    stop_all(sim)?;
    let copies: Vec<Disk> = sim.cluster.nodes.iter().map(|node| node.disk.copy()).collect();
    start_all(sim);
    sim.workloads.clients.close_with(clients::probes(&sim.cluster));
    let served = sim.run_until(sim.cx.now() + SERVING_BOUND, |sim| sim.workloads.clients.is_idle())?;
    must_live(served, || format!("volumes were copied, and these were never served: {}", sim.workloads.clients.unserved()))?;
    settle::converge(sim, sim.cx.now())?;
    sim.check();

    sim.cx.tell("all volumes go back to those copies");
    stop_all(sim)?;
    for (node, copy) in sim.cluster.nodes.iter_mut().zip(copies) {
        node.disk = copy;
    }
    sim.cluster.are_volumes_old = true;
    let before = archived_names(&sim.cluster);
    let late = sim.cluster.bucket.as_ref().map(|bucket| bucket.timed_out.clone()).unwrap_or_default();
    start_all(sim);
    let is_noticed = |sim: &Simulation| sim.cluster.reports().iter().all(|report| has_problem(report, "VolumesBehind"));
    let noticed = sim.run_until(sim.cx.now() + ARCHIVED_BOUND, is_noticed)?;
    must_live(noticed, || format!("all volumes went back, and not every node says so: {}", sim.cluster.describe_archives()))?;
    sim.run_for(10 * SECOND)?;
    if let Some(key) = archived_names(&sim.cluster).symmetric_difference(&before).find(|key| !late.contains(*key)) {
        return Err(Check::Bucket.says(format!("volumes that went back were archived: {key}")));
    }
    Ok(())
}

fn store_is_exchanged(sim: &mut Simulation) -> Result<(), Violation> {
    sim.cx.counts.faults += 1;
    sim.cx.tell("all nodes are told of another store, which is empty");
    if sim.cx.options.has_table && sim.cluster.archive.is_whole {
        // A level that is first seen later would be compared with the empty store.
        sim.workloads.loads.check_level(&mut sim.cx, &sim.cluster);
    }
    stop_all(sim)?;
    let empty = Arc::new(FaultyObjects::new(MemoryObjects::default(), PerMille::default(), 1));
    let Some(old) = sim.cluster.bucket.as_mut().map(|bucket| std::mem::replace(&mut bucket.store, empty)) else { return Ok(()) };
    start_all(sim);
    let is_noticed = |sim: &Simulation| sim.cluster.reports().iter().any(|report| has_problem(report, "ArchiveMissing"));
    let noticed = sim.run_until(sim.cx.now() + SERVING_BOUND, is_noticed)?;
    must_live(noticed, || format!("the store is empty, and nobody says so: {}", sim.cluster.describe_archives()))?;
    sim.run_for(10 * SECOND)?;
    let archives = sim.cluster.reports().into_iter().flat_map(|report| report.shards).filter_map(|shard| shard.archive);
    if archives.into_iter().any(|archive| archive.recovery_latest_millis > 0) {
        return Err(Check::Promise.says("a store that is empty is said to hold what was written"));
    }
    if sim.cluster.bucket.as_ref().is_some_and(|bucket| !bucket.store.inner().keys().is_empty()) {
        return Err(Check::Bucket.says("a cluster began to archive into a store that lacks its archive"));
    }

    sim.cx.tell("the bucket is copied there");
    stop_all(sim)?;
    let copy = Arc::new(FaultyObjects::new(old.inner().fork(), PerMille::default(), 1));
    sim.cluster.bucket.iter_mut().for_each(|bucket| bucket.store = copy.clone());
    start_all(sim);
    settle::converge(sim, sim.cx.now())
}

fn node_finds_wrong_store(sim: &mut Simulation, is_copy: bool) -> Result<(), Violation> {
    // An evicted leader prefers the highest peer.
    const STRAY: usize = 2;
    if sim.cx.options.replicas < 3 {
        return Ok(());
    }
    sim.cx.counts.faults += 1;
    sim.cx.tell(format!("node {STRAY} is told of another store, which is {}", if is_copy { "a stale copy" } else { "empty" }));
    let Some(store) =
        sim.cluster.bucket.as_ref().map(|bucket| if is_copy { bucket.store.inner().fork() } else { MemoryObjects::default() })
    else {
        return Ok(());
    };
    restart_with_store(sim, STRAY, Some(store))?;
    let is_noticed = |sim: &Simulation| {
        sim.cluster.nodes[STRAY].host.as_ref().is_some_and(|host| has_problem(&host.report(), "ArchiveMissing"))
            || (is_copy && leads_unregistered(&sim.cluster, STRAY))
    };
    let noticed = sim.run_until(sim.cx.now() + ARCHIVED_BOUND, is_noticed)?;
    must_live(noticed, || format!("node {STRAY} has the wrong store, and does not say so: {}", sim.cluster.describe_archives()))?;
    // The documented exception: such a leader cannot tell a fresh copy from the original.
    if !(is_copy && leads_unregistered(&sim.cluster, STRAY)) {
        (0..sim.cluster.nodes.len())
            .filter(|other| *other != STRAY)
            .for_each(|other| sim.control.admin.orders.evict_leaders(&mut sim.cx, &sim.cluster, other, 8_000));
        sim.run_for(8 * SECOND)?;
    }

    sim.cx.tell(format!("node {STRAY} is told of the right store"));
    restart_with_store(sim, STRAY, None)?;
    settle::converge(sim, sim.cx.now())
}

/// Restarts a node with a store of its own, or with the cluster's.
fn restart_with_store(sim: &mut Simulation, node: usize, store: Option<MemoryObjects>) -> Result<(), Violation> {
    sim.crash(node);
    let is_led = |sim: &Simulation| sim.cluster.nth_leader(0).is_some();
    sim.run_for(LAST_REQUESTS)?;
    sim.run_until(sim.cx.now() + SERVING_BOUND, is_led)?;
    if let Some(bucket) = &mut sim.cluster.bucket {
        bucket.stray = store.map(|store| (node, store));
    }
    start_all(sim);
    Ok(())
}

/// Ends all processes, and waits until their last requests have taken effect.
fn stop_all(sim: &mut Simulation) -> Result<(), Violation> {
    for node in 0..sim.cluster.nodes.len() {
        if sim.cluster.nodes[node].host.is_some() {
            sim.crash(node);
        }
    }
    sim.run_for(LAST_REQUESTS)
}

fn start_all(sim: &mut Simulation) {
    for node in 0..sim.cluster.nodes.len() {
        if sim.cluster.nodes[node].host.is_none() {
            sim.control.start_node(&mut sim.cx, &mut sim.cluster, node);
        }
    }
}

/// Whether a node leads the first shard before any cluster document names its process.
fn leads_unregistered(cluster: &Cluster, node: usize) -> bool {
    let archive = cluster.nodes[node].host.as_ref().and_then(|host| host.report().archive);
    archive.is_some_and(|archive| !archive.is_registered && archive.claim != ClaimState::Elsewhere)
}

/// What is in the bucket, but for signs of life.
fn archived_names(cluster: &Cluster) -> BTreeSet<String> {
    let keys = cluster.bucket.as_ref().map(|bucket| bucket.store.inner().keys()).unwrap_or_default();
    keys.into_iter().filter(|key| !matches!(layout().parse(key), Ok(Name::Owner | Name::Beat(_)))).collect()
}

fn has_problem(report: &Report, class: &str) -> bool {
    report.archive.as_ref().and_then(|archive| archive.problem.as_ref()).is_some_and(|problem| problem.class == class)
}
