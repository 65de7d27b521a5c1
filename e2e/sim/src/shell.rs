//! The simulated shell: it gives hosts their turns, and executes their effects on the models, as the node's shell does on a real machine.
//!
//! Its state is that of the [`Cluster`]. Replies and other news leave it through an [`Observer`].

mod log;
pub(crate) mod objects;
pub(crate) mod observer;
pub(crate) mod peers;
pub(crate) mod process;
mod reads;
mod tablets;

use crate::{
    models::cluster::Cluster,
    runtime::{
        Context,
        action::{SnapshotTransfer, Task, Token},
    },
    schedule::steps::Step,
    time::MILLI,
    violation::Check,
};
use observer::Observer;
use strata_node::host::{Effect, Event, MachineId};

/// Does a task of a process that still runs.
pub(crate) fn run_task(cx: &mut Context, cluster: &mut Cluster, observer: &mut impl Observer, node: usize, task: Task) {
    match task {
        Task::Tick => cluster.nodes[node].tick(cx),
        Task::Turn { machine } => take_turn(cx, cluster, observer, node, machine),
        Task::Mail { to, mail } => cluster.nodes[node].deliver_mail(cx, to, mail),
        Task::Arrive { event: Event::Commands(commands) } => {
            let others = reads::by_leases(cx, cluster, observer, node, commands);
            cluster.nodes[node].arrive(cx, Event::Commands(others));
        }
        Task::Arrive { event } => cluster.nodes[node].arrive(cx, event),
        Task::WriteLog => log::written(cx, cluster, observer, node),
        Task::Purge => log::purge(cx, cluster, observer, node),
        Task::Flush { shard, generation, applied, tablet } => {
            tablets::flush(cx, cluster, observer, node, &tablet, (shard, generation, applied))
        }
        Task::Retain { shard, keep } => tablets::retain(cx, cluster, observer, node, shard, keep),
        Task::Make { making } => tablets::make(cx, cluster, observer, node, *making),
        Task::ReadDisk { read } => reads::read_disk(cx, cluster, observer, node, *read),
        Task::ReadLog { read } => {
            let (token, outcome) = read.perform();
            observer.command_done(cx, cluster, token, &outcome);
        }
        Task::ReadBucket { read, wanted } => reads::read_bucket(cx, cluster, observer, node, *read, wanted),
        Task::Prefetch { job } => reads::prefetch(cx, &cluster.nodes[node], *job),
        Task::TakeSnapshot { transfer } => peers::take_snapshot(cx, cluster, observer, node, transfer),
        Task::LandSnapshot { transfer } => peers::land_snapshot(cx, cluster, observer, node, transfer),
        Task::Leave { until, micros } => process::poll_shutdown(cx, cluster, observer, node, until, micros),
    }
}

/// A machine takes what has arrived.
fn take_turn(cx: &mut Context, cluster: &mut Cluster, observer: &mut impl Observer, node: usize, machine: MachineId) {
    let (now, at) = (cx.now(), &cluster.nodes[node]);
    // A node whose disk is slow is slow in all it does.
    let (life, moment, stalled_until, event_micros) =
        (at.life, at.moment(now), at.stalled_until, if at.slow_until > now { 500 } else { 10 });
    let thread = cluster.nodes[node].thread(machine);
    let free_at = stalled_until.max(thread.free_at(now));
    if free_at > now {
        return cluster.nodes[node].schedule(cx, free_at - now, Task::Turn { machine });
    }
    let (mailbox, events) = thread.begin_turn(now, event_micros);
    let ticks = events.iter().filter(|event| matches!(event, Event::Tick)).count() as u64;
    if machine == MachineId::Control && ticks > 0 {
        cluster.nodes[node].count_missed_tick(now);
        observer.control_ticked(cx, cluster, node);
    }
    let Some(host) = &mut cluster.nodes[node].host else { return };
    let effects = host.machine(machine).turn(moment, mailbox, events);
    cx.trace.note((node, machine, effects.len()));
    observer.turn_taken(cx, cluster, node, &effects);
    for effect in effects {
        let step = Step::of_effect(&effect);
        if cluster.nodes[node].lives(life) {
            process::durable_step(cx, cluster, observer, node, step.as_slice(), |cx, cluster, observer| {
                execute(cx, cluster, observer, node, effect)
            });
        }
    }
    if machine == MachineId::Control && cluster.nodes[node].lives(life) {
        observer.gossip_taken(cx, cluster, node);
        peers::remember_gossip(cluster, node, ticks);
    }
}

fn execute(cx: &mut Context, cluster: &mut Cluster, observer: &mut impl Observer, node: usize, effect: Effect<Token>) {
    match effect {
        Effect::Post { to, mail } => cluster.nodes[node].post(cx, to, mail),
        Effect::Place(placement) => cluster.nodes[node].placement = Some(placement),
        Effect::WriteLog { batch, id } => {
            cluster.nodes[node].writes.push_back((id, batch));
            log::begin_write(cx, cluster, node);
        }
        Effect::Send { to, messages } => peers::send(cx, cluster, node, to, messages),
        Effect::SendSnapshot { to, shard, from_peer, to_peer, bytes, tablet, begun_ms, .. } => {
            let is_repair = peers::is_repair(&cluster.nodes[node], shard, to_peer, &bytes);
            let transfer = SnapshotTransfer { to, shard, from_peer, to_peer, bytes, tablet, begun_ms, is_repair, taken: None };
            let delay = cluster.nodes[node].slowness(cx) * cx.rng.disks.u64(100..20 * MILLI);
            cluster.nodes[node].schedule(cx, delay, Task::TakeSnapshot { transfer });
        }
        Effect::Flush { shard, generation, applied, tablet } => {
            let delay = cluster.nodes[node].slowness(cx) * cx.rng.disks.u64(MILLI..30 * MILLI);
            cluster.nodes[node].schedule(cx, delay, Task::Flush { shard, generation, applied, tablet });
        }
        Effect::Read(read) => reads::begin_disk_read(cx, cluster, node, read),
        Effect::ReadLog(read) => {
            let delay = cluster.nodes[node].read_delay(cx).min(200 * MILLI);
            cluster.nodes[node].schedule(cx, delay, Task::ReadLog { read });
        }
        Effect::Prefetch(job) => {
            let delay = cluster.nodes[node].read_delay(cx);
            cluster.nodes[node].schedule(cx, delay, Task::Prefetch { job });
        }
        Effect::PurgeLog => {
            let delay = cx.rng.disks.u64(MILLI..10 * MILLI);
            cluster.nodes[node].schedule(cx, delay, Task::Purge);
        }
        Effect::RetainTablet { shard, keep, .. } => {
            // On a slow disk it also waits behind flushes, for longer than a member needs to come back.
            let queued = if cluster.nodes[node].slow_until > cx.now() { 6 } else { 1 };
            let delay = queued * cluster.nodes[node].slowness(cx) * cx.rng.disks.u64(100..10 * MILLI);
            cluster.nodes[node].schedule(cx, delay, Task::Retain { shard, keep });
        }
        Effect::Make(making) => {
            let delay = cluster.nodes[node].slowness(cx) * cx.rng.disks.u64(MILLI..30 * MILLI);
            cluster.nodes[node].schedule(cx, delay, Task::Make { making });
        }
        Effect::StoreIdentity(identity) => cluster.nodes[node].disk.identity = identity,
        Effect::StoreSyncHistory(history) => {
            if let Err(error) = history.store(&*cluster.nodes[node].disk.log) {
                cx.fail(Check::Host.says(error.to_string()));
            }
        }
        Effect::Restart(purpose) => process::restart(cx, cluster, observer, node, purpose),
        Effect::Done { token, outcome } => {
            cx.trace.note((token, format!("{outcome:?}")));
            observer.command_done(cx, cluster, token, &outcome);
        }
        Effect::Answer { ticket, answer } => {
            cx.trace.note((ticket, format!("{answer:?}")));
            observer.order_answered(cx, cluster, node, ticket, answer);
        }
        Effect::Call(call) => objects::ask(cx, cluster, node, call),
        Effect::Files(work) => tablets::work_with_files(cx, cluster, observer, node, work),
        Effect::Publish(routes) => cluster.nodes[node].routes = routes,
        Effect::Recover(recovery) => observer.recovery_wanted(cx, cluster, node, *recovery),
        // A simulated disk is read in no time.
        Effect::PaceCopies(_) | Effect::Tell { .. } => {}
        Effect::Log(event) => cx.tell(format!("node {node}: {event}")),
    }
}
