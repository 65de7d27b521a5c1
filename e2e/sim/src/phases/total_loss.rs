//! The loss of everything but the bucket.
//!
//! ```text
//! every disk is lost ─► what did the cluster promise? what does the bucket have? ─► a new incarnation ─► it must serve
//! ```

use super::{rollbacks, setbacks, settle};
use crate::{
    checkers::{restores, scratch_copy},
    faults,
    limits::{FOUNDED_BOUND, RESTORED_BOUND},
    models::{bucket::Bucket, cluster::Cluster, disk::Disk},
    runtime::Context,
    schedule::fault::{Loss, Mishap, RestoreStage, Work},
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Violation, must_live},
    workloads::{clients, streams::phase::Phase},
};
use std::collections::BTreeMap;
use strata_base::StoreId;
use strata_crds::ErrorClass;
use strata_engine::tablet::TabletStore;
use strata_node_api::{ShardReport, SourceNeed};

/// Every disk is lost, again and again, amid a restore too; what is restored must serve.
pub(super) fn play(sim: &mut Simulation, losses: &[Loss]) -> Result<(), Violation> {
    sim.workloads.streams.phase = Phase::Over;
    sim.checkers.committed.close();
    let last = losses.len().saturating_sub(1);
    for (nth, loss) in losses.iter().cloned().enumerate() {
        rollbacks::play(sim, loss.before)?;
        let replaced = if loss.before == Some(Mishap::DisksLostInTurn) { lose_in_turn(sim)? } else { Vec::new() };
        if !sim.cluster.are_volumes_old && replaced.is_empty() {
            lose_most(sim)?;
        }
        let is_restorable = lose_everything(sim, &replaced)?;
        if !is_restorable {
            return Ok(());
        }
        sim.heal();
        break_store(&sim.cx, &sim.cluster);
        faults::schedule(&mut sim.cx, loss.faults);
        if let Some(setback) = loss.setback
            && !setbacks::play(sim, setback)?
        {
            return Ok(());
        }
        let begun = sim.cx.now();
        if let Some(stage) = loss.majority_restarts {
            restart_majority(sim, stage)?;
        }
        if let Some(micros) = loss.next_after_micros.filter(|_| nth < last) {
            sim.run_to(begun + micros)?;
            continue;
        }
        let founded = sim.run_until(begun + RESTORED_BOUND, |sim| sim.control.is_restore_ordered(&sim.cluster) || sim.control.is_held())?;
        if sim.control.is_held() {
            sim.cx.tell("which incarnation goes on is for people to say");
            return sim.checkers.promises.may_be_ambiguous();
        }
        must_live(founded, || format!("the restore does not end: {}; {}", sim.control.describe(), sim.cluster.describe_archives()))?;
        sim.cx.tell("everything that was ordered for the restore is done");
        if loss.old_owner_returns {
            sim.cx.tell("the lost incarnation claims its path once more");
            sim.cluster.bucket.iter_mut().for_each(|bucket| bucket.replay_old_owner(sim.cx.now() / MILLI));
        }
        sim.workloads.clients.close_with(clients::probes(&sim.cluster));
        let served = sim.run_until(sim.cx.now() + RESTORED_BOUND, |sim| sim.workloads.clients.is_idle())?;
        must_live(served, || {
            format!(
                "it was restored, and these were never served: {}; {}; {}",
                sim.workloads.clients.unserved(),
                sim.cluster.describe_replicas(),
                sim.cluster.describe_archives()
            )
        })?;
        if let Some(work) = loss.work {
            work_again(sim, work)?;
        }
        sim.cluster.bucket.iter_mut().for_each(Bucket::mend);
        settle::converge(sim, sim.cx.now())?;
        restores::check_earlier_backups(&mut sim.cx, &sim.cluster)?;
    }
    Ok(())
}

/// Kills a majority of a shard's members at once, if its restore reaches that stage.
fn restart_majority(sim: &mut Simulation, stage: RestoreStage) -> Result<(), Violation> {
    sim.run_until(sim.cx.now() + RESTORED_BOUND, |sim| sim.cluster.reports().iter().any(|report| report.restore.is_some()))?;
    let (shard, deadline) = (sim.cx.rng.admin.usize(..sim.cluster.shards.len().max(1)), sim.cx.now() + RESTORED_BOUND);
    // Orders that create replicas are only milliseconds apart.
    let step = if stage == RestoreStage::FirstReplica { 2 * MILLI } else { 20 * MILLI };
    while sim.cx.now() < deadline && settle::is_archived(sim).is_err() {
        if let Some(mut victims) = victims_at(&sim.cluster, shard, stage) {
            sim.cx.rng.admin.shuffle(&mut victims);
            victims.truncate(sim.cx.options.replicas / 2 + 1);
            sim.cx.tell(format!("the nodes {victims:?} restart at the stage {stage:?} of the restore"));
            for node in victims {
                let micros = sim.cx.rng.admin.u64(10 * MILLI..5 * SECOND);
                sim.crash(node);
                sim.cluster.nodes[node].restart_after(&mut sim.cx, micros);
            }
            sim.control.operators.iter_mut().for_each(|operators| operators.disturb(&sim.cx));
            sim.cx.counts.majority_restarts += 1;
            break;
        }
        sim.run_for(step)?;
    }
    Ok(())
}

/// The nodes that may be restarted, if the `nth` shard is at that stage.
fn victims_at(cluster: &Cluster, nth: usize, stage: RestoreStage) -> Option<Vec<usize>> {
    let (shard, _) = *cluster.shards.get(nth)?;
    let is_incomplete = |replica: &ShardReport| replica.shard == shard && matches!(replica.needs_source, Some(SourceNeed::Files { .. }));
    let replica_on = |node: usize| cluster.nodes[node].host.as_ref()?.report().shards.into_iter().find(is_incomplete);
    let members = (0..cluster.nodes.len()).find_map(replica_on)?.members;
    let (attached, others): (Vec<usize>, Vec<usize>) =
        members.iter().filter_map(|member| cluster.node_of(member.store)).partition(|node| replica_on(*node).is_some());
    let is_published = cluster.nodes.iter().any(|node| node.disk.identity.is_published);
    match stage {
        RestoreStage::FirstReplica => (attached.len() == 1 && !is_published).then_some(others),
        RestoreStage::Created => (others.is_empty() && !is_published).then_some(attached),
        RestoreStage::Published => (others.is_empty() && is_published).then_some(attached),
    }
}

/// Disks are lost one after the other, up to the last copy of some shard. New stores join, and no snapshot reaches them in time. Returns their nodes.
fn lose_in_turn(sim: &mut Simulation) -> Result<Vec<usize>, Violation> {
    if sim.control.operators.is_none() || settle::is_converged(sim).and_then(|()| settle::is_archived(sim)).is_err() {
        return Ok(Vec::new());
    }
    let mut nodes: Vec<usize> = (0..sim.cluster.nodes.len()).collect();
    sim.cx.rng.operator.shuffle(&mut nodes);
    let reports = nodes.iter().enumerate().filter_map(|(turn, node)| Some((turn, sim.cluster.nodes[*node].host.as_ref()?.report())));
    let last_turns: BTreeMap<_, _> = reports.flat_map(|(turn, report)| report.shards.into_iter().map(move |of| (of.shard, turn))).collect();
    nodes.truncate(last_turns.into_values().min().unwrap_or_default());
    (sim.cluster.changes_members, sim.cluster.network.holds_snapshots) = (true, true);
    for node in &nodes {
        sim.cx.tell(format!("node {node} loses its disk in its turn"));
        sim.control.lose_disk(&mut sim.cx, &mut sim.cluster, &mut sim.workloads.clients, *node);
        sim.cluster.nodes[*node].restart_after(&mut sim.cx, SECOND);
        let pause = sim.cx.rng.operator.u64(2 * SECOND..25 * SECOND);
        sim.run_for(pause)?;
    }
    sim.cx.counts.losses_in_turn += u64::from(nodes.iter().any(|node| sim.cluster.nodes[*node].disk.identity.membership.is_some()));
    Ok(nodes)
}

/// Now and then a minority of the disks survives, and nobody knows the cluster any more but them: operators must leave the choice to people, and
/// say so.
fn lose_most(sim: &mut Simulation) -> Result<(), Violation> {
    let is_chosen = sim.cx.rng.operator.u8(..3) == 0 && sim.control.is_founded();
    // An empty disk knows of no cluster, and one that rotted is about to be replaced by one: were it all that is left, nothing would be.
    let knows_cluster = |disk: &Disk| disk.identity.membership.is_some() && disk.damaged.is_empty();
    let members: Vec<usize> = (0..sim.cluster.nodes.len()).filter(|node| knows_cluster(&sim.cluster.nodes[*node].disk)).collect();
    let Some(first) = sim.cx.rng.operator.choice(members) else { return Ok(()) };
    let survivors = sim.cx.options.replicas.saturating_sub(1) / 2;
    if survivors > 0 && have_only_joined(&sim.cluster, first, survivors) {
        return Ok(());
    }
    // Soon after a loss the status says that the cluster runs, and no disk holds any of it.
    let Some(operators) = sim.control.operators.as_mut().filter(|of| is_chosen && of.checker.living.is_some()) else { return Ok(()) };
    operators.declare_beside_minority(&sim.cx);
    sim.cx.tell(format!("all but {survivors} disks are lost, and the KVCluster is declared anew"));
    for nth in 0..sim.cluster.nodes.len() {
        let node = (first + nth) % sim.cluster.nodes.len();
        if sim.cluster.nodes[node].host.is_some() {
            sim.crash(node);
        }
        if nth >= survivors {
            sim.cluster.nodes[node].disk = Disk::empty(StoreId(sim.cluster.nodes[node].store().0 + 1_000_000));
        }
    }
    // The logs that are left do not say what is archived: those that are gone did.
    sim.cluster.changes_members = true;
    sim.heal();
    let refused = sim.run_until(sim.cx.now() + FOUNDED_BOUND, |sim| sim.control.is_refused(ErrorClass::AmbiguousBootstrap))?;
    must_live(refused, || format!("a minority of the disks is left, and nobody says so: {}", sim.control.describe()))?;
    Ok(())
}

/// Whether neither the bucket nor `count` disks from `first` on show that the cluster ran. Operators treat such disks as empty.
fn have_only_joined(cluster: &Cluster, first: usize, count: usize) -> bool {
    let disks = || cluster.nodes.iter().map(|node| &node.disk);
    let is_bare = |disk: &Disk| disk.identity.catalog.is_null() && disk.tablets.shards().is_ok_and(|shards| shards.is_empty());
    !disks().any(|disk| disk.identity.is_published) && disks().cycle().skip(first).take(count).all(is_bare)
}

/// Every process and every disk is lost; the bucket stays. Plans a new incarnation from it, and holds the plan to what was promised. Whether
/// there was anything to restore. The `replaced` nodes have lost theirs already, and run on.
fn lose_everything(sim: &mut Simulation, replaced: &[usize]) -> Result<bool, Violation> {
    sim.check();
    restores::check_backups(&mut sim.cx, &sim.cluster, sim.control.admin.retention.take_backups())?;
    restores::check_around_splits(&sim.cx, &sim.cluster, &sim.checkers.replicas)?;
    restores::check_before_archive(&sim.cx, &sim.cluster)?;
    let (latest_ms, transactions) = (sim.checkers.promises.latest_ms(&sim.cluster), &sim.workloads.transactions);
    sim.checkers.transactions.check_restores(&mut sim.cx, &sim.cluster, latest_ms, &|answer| transactions.audit_restored(answer))?;
    sim.cx.tell("every process and every disk is lost");
    for node in (0..sim.cluster.nodes.len()).filter(|node| !replaced.contains(node)) {
        if sim.cluster.nodes[node].host.is_some() {
            sim.crash(node);
        }
        let store = StoreId(sim.cluster.nodes[node].store().0 + 1_000);
        sim.cluster.nodes[node].disk = Disk::empty(store);
    }
    sim.cluster.are_volumes_old = false;
    sim.workloads.clients.forget();
    // Whoever comes next has logs of its own, from their beginning on.
    sim.cluster.changes_members = sim.cx.options.has_room_to_move();
    let Some(bucket) = &mut sim.cluster.bucket else { return Ok(false) };
    sim.cx.counts.restores += 1;
    bucket.remember_owner();
    let Some(plan) = sim.checkers.promises.plan_restore(&mut sim.cx, &mut sim.cluster, &sim.checkers.replicas)? else { return Ok(false) };
    scratch_copy::check(&mut sim.cx, &sim.cluster, &sim.checkers.replicas)?;
    sim.control.restore(&mut sim.cx, &mut sim.cluster, &plan);
    Ok(true)
}

/// Clients go on with what was restored, amid other faults.
fn work_again(sim: &mut Simulation, work: Work) -> Result<(), Violation> {
    sim.cx.tell("clients go on with what was restored");
    sim.workloads.clients.reopen();
    faults::schedule(&mut sim.cx, work.faults);
    let end = sim.cx.now() + work.micros;
    sim.run_to(end)?;
    sim.heal();
    sim.run_to(end + SECOND / 2)?;
    let end = settle::rolled_out_since(sim, end)?;
    settle::read_back(sim, end)
}

/// The store fails as it did, also those who restore from it.
fn break_store(cx: &Context, cluster: &Cluster) {
    if let (Some(bucket), Some(trouble)) = (&cluster.bucket, cx.options.store) {
        bucket.store.set_faults(trouble.per_mille());
    }
}
