//! Work on tablets and their files: flushes, new and old generations, checkpoints and restores.

use super::{
    observer::{Connections, Observer},
    process,
};
use crate::{
    models::cluster::Cluster,
    planted::Planted,
    runtime::{Context, action::Action},
    schedule::{fault::Fault, steps::Step},
    time::MILLI,
    violation::Check,
};
use std::sync::Arc;
use strata_base::ShardId;
use strata_engine::tablet::{MemoryTablet, Tablet, TabletChange, TabletFamily, TabletStore};
use strata_node::host::{Event, FilesDone, FilesWork, MachineId, Making};

/// The disk writes a tablet; the host hears of it a little later.
pub(super) fn flush(
    cx: &mut Context,
    cluster: &mut Cluster,
    connections: &mut impl Connections,
    node: usize,
    tablet: &Arc<dyn Tablet>,
    (shard, generation, applied): (ShardId, u64, u64),
) {
    if let Some(micros) = cluster.nodes[node].next_flush_fails.take() {
        return flush_fails(cx, cluster, node, (shard, generation), micros);
    }
    match process::durable_step(cx, cluster, connections, node, &[Step::Flush], |_, _, _| tablet.flush()) {
        Some(Ok(())) => {
            let delay = cx.rng.disks.u64(100..5 * MILLI);
            cluster.nodes[node].arrive_after(cx, delay, Event::Flushed { shard, generation, applied: Ok(applied) });
        }
        Some(Err(error)) => cx.fail(Check::Host.says(error.to_string())),
        None => {}
    }
}

/// A tablet was not flushed. The process is restarted later, which helps even if no replica is left to repair the others.
fn flush_fails(cx: &mut Context, cluster: &mut Cluster, node: usize, (shard, generation): (ShardId, u64), micros: u64) {
    cx.tell(format!("  the flush of node {node} fails"));
    cluster.nodes[node].has_failed_flush = true;
    cluster.nodes[node].arrive(cx, Event::Flushed { shard, generation, applied: Err("Input/output error".to_owned()) });
    let (era, fault) = (cx.era, Fault::Crash { node, micros: 50 * MILLI });
    cx.queue.after(micros, Action::Fault { era, fault });
}

/// A tablet is there; its host hears of it a little later.
pub(super) fn make(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize, making: Making) {
    let tablets = cluster.nodes[node].disk.tablets.clone();
    delay_parent(cx, cluster, node);
    if let Some(made) = process::durable_step(cx, cluster, connections, node, &[Step::MakeTablet], |_, _, _| making.perform(&*tablets)) {
        cluster.nodes[node].arrive(cx, Event::Made(Box::new(made)));
    }
}

/// A node makes a tablet. If that is the child of a split, the parent may hear of it only after the child has elected a leader.
fn delay_parent(cx: &mut Context, cluster: &mut Cluster, node: usize) {
    let is_splitting = cx.now() < cx.options.trouble_micros && cluster.nodes[node].routes.catalog().ordered_split().is_some();
    if is_splitting
        && cx.rng.admin.bool()
        && let Some(control) = cluster.nodes[node].threads.keys().position(|id| *id == MachineId::Control)
    {
        cluster.nodes[node].hold_machine(cx, control, 400 * MILLI, true);
    }
}

/// Old generations go.
pub(super) fn retain(
    cx: &mut Context,
    cluster: &mut Cluster,
    connections: &mut impl Connections,
    node: usize,
    shard: ShardId,
    keep: Option<u64>,
) {
    let tablets = cluster.nodes[node].disk.tablets.clone();
    if let Some(Err(error)) =
        process::durable_step(cx, cluster, connections, node, &[Step::RetainTablet], |_, _, _| tablets.retain(shard, keep))
    {
        cx.fail(Check::Host.says(error.to_string()));
    }
}

/// A node works with files.
pub(super) fn work_with_files(cx: &mut Context, cluster: &mut Cluster, observer: &mut impl Observer, node: usize, work: FilesWork) {
    if let FilesWork::Seal { shard, tablet } = &work {
        let whole = cluster.nodes[node].disk.tablets.newest(*shard).filter(|_| tablet.attachment().is_some());
        observer.tablet_restored(cx, cluster, *shard, &whole.map_or(tablet.clone(), |whole| whole));
    }
    let work = match work {
        FilesWork::Checkpoint { shard, attempt, tablet, known } => {
            // What is not whole says so again when it is read.
            let tablet = verified(cx, cluster, node, shard, &tablet).unwrap_or(tablet);
            FilesWork::Checkpoint { shard, attempt, tablet, known }
        }
        work => work,
    };
    let done = cluster.nodes[node].disk.work_with_files(work, &cx.options);
    let now = cx.now();
    let delay = cx.rng.store.u64(100..5 * MILLI);
    let files = &mut cluster.nodes[node].disk.files;
    files.free_at = files.free_at.max(now) + delay;
    // A count has a thread of its own, and holds up no other work.
    let has_counted_keys = matches!(done, Some(FilesDone::CountedForeign { result: Ok(Some(_)), .. }));
    let wait = files.free_at - now + cx.options.trim_micros.filter(|_| has_counted_keys).unwrap_or(0);
    if let Some(done) = done {
        cluster.nodes[node].arrive_after(cx, wait, Event::Files(Box::new(done)));
    }
}

/// A tablet whose files are about to be copied; none where some are absent, or where they cannot be read in whole, which its host hears.
pub(super) fn verified(
    cx: &mut Context,
    cluster: &mut Cluster,
    node: usize,
    shard: ShardId,
    tablet: &Arc<dyn Tablet>,
) -> Option<Arc<dyn Tablet>> {
    if tablet.attachment().is_some() {
        return None;
    }
    let Err(error) = tablet.verify() else { return Some(tablet.clone()) };
    if cx.planted == Some(Planted::DamageSpread) {
        return cluster.nodes[node].disk.tablets.newest(shard).map(|tablet| readable(&tablet));
    }
    cx.tell(format!("node {node} finds that a tablet is damaged"));
    let (tablet, reason) = (tablet.clone(), error.to_string());
    cluster.nodes[node].arrive(cx, Event::TabletDamaged { shard, tablet, reason });
    None
}

/// The mistake of [`Planted::DamageSpread`]: a tablet of all that can be read of another one.
fn readable(tablet: &MemoryTablet) -> Arc<dyn Tablet> {
    let read = |family| tablet.records(family).into_iter().filter(move |(key, _)| tablet.get(family, key).is_ok());
    let put = |family| read(family).map(move |(key, value)| TabletChange::Put(family, key.into(), value));
    let copy = MemoryTablet::default();
    // Memory takes it.
    let _ = copy.write(TabletFamily::ALL.into_iter().flat_map(put).collect());
    Arc::new(copy)
}
