//! The bucket loses all but its cold values under a running cluster, and people have it begin a new archive. A node misses the beginning.

use super::{disasters::work_for, settle};
use crate::{
    limits::ARCHIVED_BOUND,
    models::bucket::layout,
    runtime::action::Action,
    schedule::fault::Disaster,
    simulation::Simulation,
    time::{EPOCH_MILLIS, MILLI, SECOND},
    violation::{Violation, must_live},
    workloads::clients,
};
use strata_archive::{
    format::layout::Name,
    store::{FaultyObjects, MemoryObjects, Request, SimulatedObjects},
};
use strata_base::FeatureLevel;

/// How long nodes take to notice the loss, and their last uploads to land, in microseconds.
const NOTICED: u64 = 20 * SECOND;

/// How long clients work beside the new archive, in microseconds.
const WORK: u64 = 10 * SECOND;

pub(super) fn play(sim: &mut Simulation) -> Result<(), Violation> {
    let options = &sim.cx.options;
    if !options.abandons_archive || options.operator.is_none() || sim.cluster.bucket.is_none() {
        return Ok(());
    }
    empty_bucket(sim)?;
    sim.crash(0);
    sim.cluster.nodes[0].restart_after(&mut sim.cx, NOTICED);
    let has_begun =
        |sim: &Simulation| sim.cluster.nodes.iter().all(|node| node.host.is_none() || !node.disk.identity.archive_epoch.is_first());
    abandon(sim, |sim| sim.cluster.nodes[0].host.is_some() && has_begun(sim))?;
    let is_raised =
        sim.run_until(sim.cx.now() + ARCHIVED_BOUND, |sim| sim.cluster.catalog().feature_level >= FeatureLevel::NEW_ARCHIVES)?;
    must_live(is_raised, || format!("a new archive has begun, and its feature level takes no effect: {}", sim.control.describe()))?;
    settle::read_back(sim, sim.cx.now())?;
    settle::converge(sim, sim.cx.now())?;
    sim.cx.tell("the new archive is complete");
    if sim.cx.options.retention_millis.is_some() || sim.cx.options.streams.is_some() {
        work_for(sim, WORK)?;
        settle::read_back(sim, sim.cx.now())?;
        settle::converge(sim, sim.cx.now())?;
    }
    settle::drain_streams(sim)
}

/// The first half of [`Disaster::ArchiveLost`].
pub(super) fn lose_before_quorum(sim: &mut Simulation) -> Result<(), Violation> {
    if sim.cx.options.disaster == Some(Disaster::ArchiveLost) { empty_bucket(sim) } else { Ok(()) }
}

/// Its second half, once the lost stores are banned.
pub(super) fn begin_without_quorum(sim: &mut Simulation) -> Result<(), Violation> {
    if sim.cx.options.disaster != Some(Disaster::ArchiveLost) {
        return Ok(());
    }
    abandon(sim, |sim| sim.cluster.nodes.iter().any(|node| !node.disk.identity.archive_epoch.is_first()))
}

/// The bucket loses all but its cold values, and the nodes notice.
fn empty_bucket(sim: &mut Simulation) -> Result<(), Violation> {
    sim.cx.tell("the bucket is emptied");
    (sim.cluster.archive.added_ms, sim.cluster.archive.is_whole) = (Some(EPOCH_MILLIS + sim.cx.now() / MILLI), false);
    delete(sim, |name| matches!(name, Name::Owner | Name::Cluster(..)));
    sim.workloads.clients.close_with(clients::probes(&sim.cluster));
    sim.run_to(sim.cx.now() + NOTICED)?;
    // A request from the time of the faults may land a minute late. Operators would rightly refuse the path that it has written to.
    let landed_ms = sim.cx.now() / MILLI + FaultyObjects::<MemoryObjects>::LATE_MS_MAX;
    sim.cluster.bucket.iter().for_each(|bucket| drop(bucket.store.answer(landed_ms, Request::get(layout().key(Name::Owner)))));
    delete(sim, |name| !matches!(name, Name::Segment(..)));
    sim.cluster.bucket.iter().for_each(|bucket| bucket.store.inner().forget_deleted());
    sim.control.admin.retention.take_backups();
    sim.checkers.forget_archive();
    Ok(())
}

/// People give up the archive, and wait for the beginning of the new one.
fn abandon(sim: &mut Simulation, has_begun: impl Fn(&Simulation) -> bool) -> Result<(), Violation> {
    if let Some(operators) = &mut sim.control.operators {
        operators.abandon_archive(&sim.cx);
    }
    let begun = sim.run_until(sim.cx.now() + ARCHIVED_BOUND, has_begun)?;
    must_live(begun, || format!("the archive is abandoned, and no new one begins: {}", sim.control.describe()))?;
    sim.cx.queue.after(MILLI, Action::AddArchive);
    Ok(())
}

fn delete(sim: &Simulation, is_lost: impl Fn(Name) -> bool) {
    let Some(store) = sim.cluster.bucket.as_ref().map(|bucket| bucket.store.inner()) else { return };
    store.keys().iter().filter(|key| layout().parse(key).is_ok_and(&is_lost)).for_each(|key| store.tamper(key, |_| None));
}
