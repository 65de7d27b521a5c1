//! The phases of a run, as scripts: each changes something, runs the event loop, and demands a result within a bound of simulated time.

mod disasters;
mod holes;
mod hot_node;
mod lost_quorum;
mod new_archive;
mod pins;
mod quota;
mod rollbacks;
mod scaling;
mod setbacks;
mod settle;
mod slow_disks;
mod total_loss;
mod twins;

use crate::{
    faults,
    models::bucket::newest_document,
    planted::Planted,
    played::{Counts, Played, StreamCounts, TransactionCounts},
    runtime::Context,
    schedule::{
        fault::{Fault, OperatorFault},
        run::Run,
    },
    simulation::Simulation,
    time::{EPOCH_MILLIS, MILLI, SECOND},
    violation::{Check, Violation},
};
use std::{
    any::Any,
    panic::{AssertUnwindSafe, catch_unwind},
};

impl Run {
    /// Plays it once, with the first of its seeds.
    pub fn play(&self) -> Result<Played, Violation> {
        self.play_and_tell().0
    }

    /// Likewise; and what happened, a sentence a line.
    pub fn play_and_tell(&self) -> (Result<Played, Violation>, String) {
        let mut sim = Simulation::new(self);
        let outcome = play_to_the_end(&mut sim, self);
        if let Err(violation) = &outcome {
            sim.cx.tell(format!("{} notices that a promise is broken", violation.check.name()));
        }
        let journal = std::mem::take(&mut sim.cx.journal).into_text();
        (outcome.map(|()| played(sim)), journal)
    }
}

/// The phases, in their order.
fn play(sim: &mut Simulation, run: &Run) -> Result<(), Violation> {
    plant(&sim.cx);
    sim.start();
    faults::schedule(&mut sim.cx, run.faults.clone());
    let faults_end = sim.cx.options.trouble_micros;
    sim.run_to(faults_end)?;
    note_retention(sim);
    if sim.cx.options.is_lost_amid && !run.losses.is_empty() {
        sim.workloads.clients.close_with(Vec::new());
        total_loss::play(sim, &run.losses)?;
        sim.inspect();
        return sim.cx.verdict().and_then(|()| twins::play(sim, run));
    }
    sim.heal();
    sim.run_to(faults_end + SECOND / 2)?;
    let faults_end = settle::founded_since(sim, faults_end)?;
    let faults_end = settle::rolled_out_since(sim, faults_end)?;
    let scales = run.faults.iter().any(|timed| matches!(timed.fault, Fault::Operator(OperatorFault::Scale { .. })));
    let faults_end = if scales { scaling::play(sim, faults_end)? } else { faults_end };
    let faults_end = hot_node::play(sim, faults_end)?;
    let faults_end = slow_disks::play(sim, faults_end)?;
    let faults_end = quota::play(sim, faults_end)?;

    settle::read_back(sim, faults_end)?;
    settle::converge(sim, faults_end)?;
    settle::drain_streams(sim)?;
    new_archive::play(sim)?;
    disasters::play(sim)?;
    if lost_quorum::play(sim)? {
        total_loss::play(sim, &run.losses)?;
    }
    sim.inspect();
    sim.cx.verdict().and_then(|()| twins::play(sim, run))
}

/// Notes how far retention has come, for the summary.
fn note_retention(sim: &mut Simulation) {
    if let Some(newest) = sim.cluster.bucket.as_ref().and_then(|bucket| newest_document(bucket.store.inner(), bucket.first.incarnation)) {
        sim.cx.counts.needed_documents = (newest.first_document(), newest.number);
        sim.cx.counts.has_forgotten_lives = newest.retention.as_ref().is_some_and(|kept| kept.has_forgotten_lives);
        sim.cx.counts.floor_millis = newest.floor_ms().saturating_sub(EPOCH_MILLIS);
    }
}

fn play_to_the_end(sim: &mut Simulation, run: &Run) -> Result<(), Violation> {
    // A panic of a host is a violation like any other.
    let played = catch_unwind(AssertUnwindSafe(|| play(sim, run)));
    let panicked = |payload: Box<dyn Any + Send>| Err(Check::Host.says(format!("it panicked: {}", message_of(payload.as_ref()))));
    played.unwrap_or_else(panicked).map_err(|violation| {
        let now = sim.cx.now();
        let sentence = format!("{}\nat {} ms of {:?}", violation.sentence, now / MILLI, sim.cx.options);
        Violation { sentence, at_micros: Some(now), ..violation }
    })
}

/// From here on, this thread's hosts break the rule that the options name, or none.
fn plant(cx: &Context) {
    let rule = cx.planted.and_then(Planted::rule);
    #[cfg(feature = "planted")]
    strata_base::planted::plant(rule);
    assert!(rule.is_none() || strata_base::planted::CAN_PLANT, "rules of the nodes are broken only with the feature `planted`");
}

fn message_of(payload: &(dyn Any + Send)) -> &str {
    let text = payload.downcast_ref::<&str>().copied();
    text.or_else(|| payload.downcast_ref::<String>().map(String::as_str)).unwrap_or("without a message")
}

/// Collects the figures of all parts.
fn played(Simulation { cx, cluster, workloads, checkers, .. }: Simulation) -> Played {
    let (ledger, replicas, steps) = (workloads.clients.ledger, checkers.replicas, cx.trace.steps());
    let counts = Counts {
        operations: ledger.acknowledged,
        faults: cx.counts.faults + cx.ends.len() as u64,
        leader_changes: replicas.leader_changes(),
        agreed: replicas.agreed,
        segment_uploads: cluster.bucket.map_or((0, 0), |bucket| bucket.segment_uploads),
        ..cx.counts
    };
    let Counts {
        operations, leased_reads, follower_reads, cold_reads, crashes, drained, snapshots, restores, restored_tablets, loads, ..
    } = counts;
    let (nodes, shards, stopped, compared) = (cx.options.nodes, cx.options.shards, replicas.stopped.len(), replicas.compared);
    let (unknown, refused) = (ledger.unknown, ledger.refused);
    let mut summary = format!(
        "{nodes} nodes, {shards} shards: {operations} acknowledged, {leased_reads} read by leases, {follower_reads} from followers, \
         {cold_reads} from the bucket, {unknown} unknown, {refused} refused by full disks, {crashes} crashes, {drained} drained, \
         {stopped} replicas stopped, {snapshots} snapshots, {restores} restores ({restored_tablets} tablets compared), \
         {compared} comparisons, {loads} loads, {steps} steps"
    );
    if cx.options.streams.is_some() {
        let StreamCounts { events, bucket_reads, mirrored, switchovers, .. } = counts.streams;
        summary += &format!("; {events} events, {bucket_reads} reads of history, {mirrored} mirrored, {switchovers} switchovers");
    }
    if cx.options.has_transactions {
        let TransactionCounts { committed, recoveries, restores, .. } = counts.transactions;
        summary += &format!("; {committed} transactions, {recoveries} recoveries, {restores} audited restores");
    }
    if cx.options.moves_by_load() {
        summary += &format!("; {} moves by load", counts.load_moves);
    }
    if cx.options.retention_millis.is_some() {
        let Counts { floor_millis, needed_documents: (first, newest), freed_documents, .. } = counts;
        summary += &format!("; floor at {floor_millis} ms, documents {first} to {newest} needed, {freed_documents} freed");
    }
    Played { trace: cx.trace.hash(), history: ledger.history, summary, counts, ends: cx.ends }
}
