//! Two clusters on one path of the bucket. They share nothing else, so the second is a simulation of its own, and both advance in small steps.
//!
//! Checked: exactly one of them goes on taking writes, and a restore has every write that either has called archived. A run ends with this.

use super::settle;
use crate::{
    checkers::restores,
    limits::{FENCED_BOUND, RESTORED_BOUND},
    models::{
        bucket::{Bucket, plan_from, plan_named},
        cluster::Cluster,
        cold::ask_whole,
        disk::Disk,
    },
    runtime::action::Action,
    schedule::{fault::Disaster, options::Options, run::Run},
    shell::process,
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Check, Violation, must_live},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    read::lineage::LineageError,
    restore::{Plan, PlanError, Target},
};
use strata_base::{Hlc, ShardId, StoreId};
use strata_e2e::history::Call;
use strata_engine::tablet::Tablet;
use strata_kv::{Reply, command};

/// The time between two writes to a cluster, in microseconds.
const WRITE_INTERVAL: u64 = 100 * MILLI;

/// A cluster that has applied no write for so long has stopped taking them, in microseconds.
const STOPPED_AFTER: u64 = 10 * SECOND;

/// Maximum time for which uploads stay in flight, in microseconds.
const UPLOAD_DELAY_MAX: u64 = 30 * SECOND;

/// A client that writes each key once, and waits for the archive.
#[derive(Default)]
struct Writer {
    sent: Vec<(u64, String)>,
    /// Keys that a leader has, with their shard and the index that it had applied then.
    applied: BTreeMap<String, (ShardId, u64)>,
    confirmed: BTreeSet<String>,
    applied_at: u64,
    confirmed_at: u64,
}

impl Writer {
    fn step(&mut self, sim: &mut Simulation, name: &str) {
        let (now, cluster) = (sim.cx.now(), &sim.cluster);
        let leaders: BTreeMap<ShardId, _> =
            cluster.shards.iter().filter_map(|(shard, _)| Some((*shard, cluster.leader(*shard)?))).collect();
        self.sent.retain(|(sent_at, key)| {
            let shard = cluster.shard_of(key);
            let holds = |node: usize| cluster.nodes[node].disk.tablets.newest(shard).is_some_and(|tablet| has_key(cluster, tablet, key));
            let Some((_, leader)) = leaders.get(&shard).filter(|(node, _)| holds(*node)) else { return now < sent_at + STOPPED_AFTER };
            self.applied.insert(key.clone(), (shard, leader.applied));
            self.applied_at = now;
            false
        });
        let archived = |shard: &ShardId| leaders.get(shard).and_then(|(_, leader)| Some(leader.archive.as_ref()?.archived));
        for (key, _) in self.applied.extract_if(.., |_, (shard, index)| archived(shard) >= Some(*index)) {
            self.confirmed.insert(key);
            self.confirmed_at = now;
        }
        // The smallest bound on a command's effects leaves 13 bytes for this key.
        let key = format!("{name}-{now}");
        self.sent.push((now, key.clone()));
        sim.workloads.clients.close_with(vec![(key, Call::with("set", "alive"))]);
    }

    /// Whether its cluster writes and archives, and the other one has stopped taking writes.
    fn has_outlasted(&self, other: &Writer) -> bool {
        self.confirmed_at > other.applied_at + STOPPED_AFTER
    }
}

/// Plays the second cluster of a run, if the first one is at rest.
pub(super) fn play(first: &mut Simulation, run: &Run) -> Result<(), Violation> {
    let Options { disaster: Some(disaster @ (Disaster::Twin | Disaster::PathTaken)), store: Some(trouble), streams: None, .. } =
        run.options
    else {
        return Ok(());
    };
    if settle::is_converged(first).and_then(|()| settle::is_archived(first)).is_err() {
        return Ok(());
    }
    // The other checkers know of one cluster only.
    first.cluster.are_volumes_old = true;
    let mut second = beside(first, run);
    // A small bound would drop the log that waits.
    let has_late_uploads = disaster == Disaster::Twin && run.options.archive_bound.is_none() && first.cx.rng.admin.bool();
    if disaster == Disaster::Twin {
        let restarts = !has_late_uploads && first.cx.rng.admin.bool();
        copy_volumes(first, &mut second, restarts);
    } else {
        take_path(first, &mut second)?;
    }
    let mut writers = [(); 2].map(|()| Writer { applied_at: first.cx.now(), ..Writer::default() });
    if has_late_uploads {
        overtake_uploads(first, &mut second, &mut writers)?;
    }
    let begun = first.cx.now();
    let writes_from = [(); 2].map(|()| begun + first.cx.rng.admin.u64(..8 * SECOND).saturating_sub(3 * SECOND));
    let faults_end = begun + first.cx.rng.admin.u64(..10 * SECOND);
    while !(writers[1].has_outlasted(&writers[0]) || (disaster == Disaster::Twin && writers[0].has_outlasted(&writers[1]))) {
        let now = first.cx.now();
        must_live(now < begun + FENCED_BOUND, || {
            let (ours, theirs) = (first.cluster.describe_archives(), second.cluster.describe_archives());
            format!("{disaster:?}: both clusters take writes, or neither archives them: {ours}; and {theirs}")
        })?;
        bucket_of(&first.cluster).store.set_faults(if now < faults_end { trouble.per_mille() } else { Default::default() });
        for (nth, (sim, name)) in [(&mut *first, "a"), (&mut second, "b")].into_iter().enumerate() {
            if now >= writes_from[nth] {
                writers[nth].step(sim, name);
            }
        }
        run_both(first, &mut second, WRITE_INTERVAL)?;
    }
    first.cx.counts.disasters += 1;
    check_restore(first, &second, &writers)
}

/// A simulation at the same time and with the same bucket, whose nodes have not started.
fn beside(first: &Simulation, run: &Run) -> Simulation {
    let options = Options { splits: None, retention_millis: None, compares: false, reads_followers: false, ..run.options.clone() };
    let mut second = Simulation::new(&Run { seed: !run.seed, options, ..run.clone() });
    second.cx.queue.skip_to(first.cx.now());
    (second.cluster.id, second.cluster.shards) = (first.cluster.id.clone(), first.cluster.shards.clone());
    second.cluster.bucket = Some(bucket_of(&first.cluster).share());
    second.cluster.network.heal();
    second.workloads.clients.close_with(Vec::new());
    (0..run.options.clients).for_each(|number| second.cx.queue.after(0, Action::Client { number }));
    second
}

/// The originals run on, or restart too.
fn copy_volumes(first: &mut Simulation, second: &mut Simulation, restarts: bool) {
    let longest = first.cx.rng.admin.u64(MILLI..3 * SECOND);
    first.cx.tell(format!("all volumes are copied and started; the originals {}", if restarts { "restart" } else { "run on" }));
    for (node, copy) in second.cluster.nodes.iter_mut().enumerate() {
        let [ours, theirs] = [(); 2].map(|()| first.cx.rng.admin.u64(..longest));
        if restarts {
            process::crash_for(&mut first.cx, &mut first.cluster, &mut first.workloads.clients, node, ours);
        }
        copy.disk = first.cluster.nodes[node].disk.copy();
        copy.restart_after(&mut second.cx, theirs);
    }
}

/// The originals' uploads land only after the copy has archived a write. Otherwise the copy is nearly always behind, and replaces nobody.
fn overtake_uploads(first: &mut Simulation, second: &mut Simulation, writers: &mut [Writer; 2]) -> Result<(), Violation> {
    first.cx.tell("the originals' uploads of log are delayed");
    first.cluster.bucket.iter_mut().for_each(|bucket| bucket.delays_log = true);
    let deadline = first.cx.now() + UPLOAD_DELAY_MAX;
    while writers[1].confirmed.is_empty() && first.cx.now() < deadline {
        writers[0].step(first, "a");
        writers[1].step(second, "b");
        run_both(first, second, WRITE_INTERVAL)?;
    }
    first.cx.tell("the delayed uploads land");
    first.cluster.bucket.iter_mut().for_each(|bucket| bucket.delays_log = false);
    run_both(first, second, WRITE_INTERVAL)?;
    // The next checkpoints will hide the indexes that both have uploaded.
    check_restore(first, second, writers)
}

/// The first cluster is frozen until the second one has restored its archive, and archives there itself.
fn take_path(first: &mut Simulation, second: &mut Simulation) -> Result<(), Violation> {
    first.cx.tell("all nodes are frozen, and another cluster restores their path");
    for (node, new) in first.cluster.nodes.iter().zip(&mut second.cluster.nodes) {
        new.disk = Disk::empty(StoreId(node.store().0 + 1_000));
        new.restart_after(&mut second.cx, 0);
    }
    let plan = latest_plan(first, second)?;
    second.control.restore(&mut second.cx, &mut second.cluster, &plan);
    second.cx.queue.after(0, Action::Admin);
    let deadline = first.cx.now() + RESTORED_BOUND;
    while settle::is_converged(second).and_then(|()| settle::is_archived(second)).is_err() {
        must_live(first.cx.now() < deadline, || {
            format!("the path of a frozen cluster is not restored: {}", second.cluster.describe_archives())
        })?;
        first.cluster.nodes.iter_mut().for_each(|node| node.stalled_until = first.cx.now() + 2 * SECOND);
        run_both(first, second, SECOND)?;
    }
    first.cx.tell("the frozen nodes go on");
    Ok(())
}

fn run_both(first: &mut Simulation, second: &mut Simulation, micros: u64) -> Result<(), Violation> {
    let end = first.cx.now() + micros;
    while first.cx.now() < end {
        first.run_for(MILLI)?;
        second.run_to(first.cx.now())?;
    }
    Ok(())
}

fn check_restore(first: &Simulation, second: &Simulation, writers: &[Writer; 2]) -> Result<(), Violation> {
    let (store, plan) = (bucket_of(&first.cluster).store.inner(), latest_plan(first, second)?);
    let tablets: Result<Vec<_>, _> = plan.shards.iter().map(|shard| restores::restore(store, shard)).collect();
    let tablets = tablets.map_err(|error| Check::Restore.says(format!("the path of two clusters cannot be restored: {error}")))?;
    let lost = writers
        .iter()
        .flat_map(|writer| &writer.confirmed)
        .find(|key| !tablets.iter().any(|tablet| has_key(&first.cluster, tablet.clone(), key)));
    lost.map_or(Ok(()), |key| Err(Check::Promise.says(format!("{key} was called archived, and a restore lacks it"))))
}

/// An earlier loss may have left a second leaf, whose first document landed late. Then a user names the newest incarnation.
fn latest_plan(first: &Simulation, second: &Simulation) -> Result<Plan, Violation> {
    let (store, now_ms) = (bucket_of(&first.cluster).store.inner(), first.cx.now() / MILLI);
    let (original, newest) = (first.cluster.id.incarnation, second.cluster.id.incarnation);
    let plan = match plan_from(store, now_ms, Target::Latest) {
        Err(PlanError::Lineage(LineageError::AmbiguousLineage { leaves, .. }))
            if leaves.iter().copied().filter(|leaf| *leaf >= original).eq([newest]) =>
        {
            first.checkers.promises.may_be_ambiguous()?;
            plan_named(store, now_ms, newest)
        }
        plan => plan,
    };
    plan.map_err(|error| Check::Bucket.says(format!("the path of two clusters cannot be restored: {error}")))
}

fn bucket_of(cluster: &Cluster) -> &Bucket {
    cluster.bucket.as_ref().expect("the run has a bucket")
}

fn has_key(cluster: &Cluster, tablet: Arc<dyn Tablet>, key: &str) -> bool {
    let call = command::parse(vec!["exists".into(), key.to_owned().into()]).expect("it is well-formed");
    ask_whole(&tablet, cluster.bucket.as_ref(), Hlc::ZERO, &call) == Reply::Integer(1)
}
