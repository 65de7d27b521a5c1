//! Fault injection: does to the models what a run's schedule says, and heals all of it in the end.

pub(crate) mod disks;
mod rival;
mod scrub;
mod split_crashes;

use crate::{
    control::ControlPlane,
    models::{bucket, cluster::Cluster},
    runtime::{Context, action::Action},
    schedule::{
        fault::{Fault, TimedFault, Victim},
        steps::CrashPoint,
    },
    shell::{observer::Connections, process},
};
use disks::DiskFaults;
use rival::Rival;
use split_crashes::SplitCrashes;

/// Injects faults, and holds those that have a state.
#[derive(Default)]
pub(crate) struct Injector {
    pub(crate) disks: DiskFaults,
    pub(crate) rival: Rival,
    pub(crate) split_crashes: SplitCrashes,
}

impl Injector {
    /// Something breaks, unless everything was mended meanwhile.
    pub(crate) fn inject(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        control: &mut ControlPlane,
        connections: &mut impl Connections,
        era: u64,
        fault: &Fault,
    ) {
        if era == cx.era {
            cx.trace.note(fault);
            cx.tell(fault.to_string());
            let has_effect = self.apply(cx, cluster, control, connections, fault);
            cx.counts.faults += u64::from(has_effect);
            if !has_effect {
                cx.tell("  which changes nothing");
            }
        }
    }

    /// Does it. Whether it made a difference.
    fn apply(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        control: &mut ControlPlane,
        connections: &mut impl Connections,
        fault: &Fault,
    ) -> bool {
        let now = cx.now();
        match *fault {
            Fault::Crash { node, micros } => process::crash_for(cx, cluster, connections, node, micros),
            Fault::CrashAll { ref micros } => crash_all(cx, cluster, connections, micros),
            Fault::CutOneWay { from, to } => cluster.network.cut(from, to),
            Fault::Isolate { whom } => isolate(cx, cluster, whom, None),
            Fault::Vanish { whom, micros } => isolate(cx, cluster, whom, Some(micros)),
            Fault::MendCuts => cluster.network.mend(),
            Fault::Lose { loss, doubling } => {
                (cluster.network.loss, cluster.network.doubling) = (loss, doubling);
                true
            }
            Fault::Delay { micros } => {
                cluster.network.delay_micros = micros;
                true
            }
            Fault::SlowDisk { node, micros } => {
                cluster.nodes[node].slow_until = now + micros;
                true
            }
            Fault::Stall { node, micros } => {
                cluster.nodes[node].stalled_until = now + micros;
                true
            }
            Fault::StallMachine { node, machine, micros } => cluster.nodes[node].hold_machine(cx, machine, micros, false),
            Fault::DelayMail { node, machine, micros } => cluster.nodes[node].hold_machine(cx, machine, micros, true),
            Fault::SkewClock { node, millis } => std::mem::replace(&mut cluster.nodes[node].skew_ms, millis) != millis,
            Fault::SetClocks { ref millis } => set_clocks(cluster, millis),
            Fault::MendClocks => mend_clocks(cluster),
            Fault::ShutDown { node, micros } => process::shut_down(cx, cluster, node, micros),
            Fault::EvictLeaders { node, millis } => {
                control.admin.orders.evict_leaders(cx, cluster, node, millis);
                cluster.nodes[node].host.is_some()
            }
            Fault::TransferLeader { shard, member } => control.admin.orders.transfer_leader(cx, cluster, shard, member),
            Fault::LoseDisk { node, micros } => self.disks.lose(cx, cluster, control, connections, node, micros),
            Fault::MoveMember { shard, member, other, goes_back } => {
                control.admin.is_idle()
                    && control.operators.is_none()
                    && cluster.nodes.iter().all(|node| node.disk.forgot_after.is_none())
                    && control.admin.mover.move_member(cluster, shard, member, other, goes_back)
            }
            Fault::StoreLeaves => set_outage(cluster, true),
            Fault::StoreReturns => set_outage(cluster, false),
            // It makes a difference when there is such an upload.
            Fault::ForgetUpload => {
                cluster.bucket.iter_mut().for_each(|bucket| bucket.forgets_upload = true);
                false
            }
            Fault::Checkpoint { shard } => cluster.bucket.is_some() && control.admin.orders.checkpoint(cx, cluster, shard),
            Fault::Rival { may_continue } => self.rival.begin(cx, cluster, may_continue),
            Fault::FailAppend { node, micros } => cluster.nodes[node].next_append_fails.replace(micros).is_none(),
            Fault::FillDisk { node, micros } => disks::fill(cx, cluster, node, micros),
            // It makes a difference when the node comes to the step.
            Fault::EndAt { node, step, is_done, micros } => {
                cluster.nodes[node].crash_point = Some(CrashPoint { step, is_done, micros });
                false
            }
            Fault::Operator(ref fault) => control.operators.as_mut().is_some_and(|operators| operators.inject(cx, cluster, fault)),
            Fault::FailFlush { node, micros } => cluster.nodes[node].next_flush_fails.replace(micros).is_none(),
            Fault::RotTablet { node, shard, one_in } => self.disks.rot_tablet(cx, cluster, control, node, shard, one_in),
            Fault::SnapshotVolume { node } => self.disks.take_snapshot(cluster, node),
            Fault::Forget { node, how, micros } => {
                self.disks.may_harm(cx, cluster, control) && self.disks.forget(cx, cluster, control, connections, node, (how, micros))
            }
            Fault::CrashLeader { shard, micros } => {
                cluster.nth_leader(shard).is_some_and(|(_, node, _)| process::crash_for(cx, cluster, connections, node, micros))
            }
            Fault::RotLog { node, shard, one_in } => self.disks.rot_log(cx, cluster, control, node, shard, one_in),
        }
    }

    /// Everything is mended, and nothing that was planned breaks any more; clocks may stay wrong on a minority.
    pub(crate) fn heal(&mut self, cx: &mut Context, cluster: &mut Cluster, control: &mut ControlPlane, connections: &mut impl Connections) {
        cx.tell("everything is mended");
        cx.era += 1;
        cluster.network.heal();
        cluster.bucket.iter_mut().for_each(bucket::Bucket::mend);
        self.rival.give_up();
        for node in 0..cluster.nodes.len() {
            cluster.nodes[node].heal(cx);
            if cluster.nodes[node].has_failed_flush {
                process::crash(cx, cluster, connections, node);
            }
            if cluster.nodes[node].host.is_none() {
                control.start_node(cx, cluster, node);
            }
        }
        control.heal(cx);
    }
}

/// Plans what breaks between now and the next mending; moments count from now.
pub(crate) fn schedule(cx: &mut Context, faults: Vec<TimedFault>) {
    let era = cx.era;
    for TimedFault { at_micros, fault } in faults {
        cx.queue.after(at_micros, Action::Fault { era, fault });
    }
}

/// Kills every process, each for its own time. Whether there was one.
fn crash_all(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, micros: &[u64]) -> bool {
    micros.iter().enumerate().filter(|(node, micros)| process::crash_for(cx, cluster, connections, *node, **micros)).count() > 0
}

/// Cuts a node off, and may stall it too. Whether that made a difference.
fn isolate(cx: &mut Context, cluster: &mut Cluster, whom: Victim, stall_micros: Option<u64>) -> bool {
    let node = node_of_victim(cx, cluster, whom);
    if let Some(micros) = stall_micros {
        // When it comes back it still believes what it believed, and hears nobody who knows better.
        cluster.nodes[node].stalled_until = cx.now() + micros;
    }
    cluster.network.isolate(node, cluster.nodes.len()) || stall_micros.is_some()
}

fn node_of_victim(cx: &mut Context, cluster: &Cluster, whom: Victim) -> usize {
    match whom {
        Victim::Node(node) => node,
        Victim::LeaderOf { shard, or_node } => {
            let node = cluster.nth_leader(shard).map_or(or_node, |(_, node, _)| node);
            cx.tell(format!("  which is node {node}"));
            node
        }
    }
}

/// Every wall clock is set to be off by so much. Whether any was not.
fn set_clocks(cluster: &mut Cluster, millis: &[i64]) -> bool {
    let mut has_changed = false;
    for (node, millis) in cluster.nodes.iter_mut().zip(millis) {
        has_changed |= std::mem::replace(&mut node.skew_ms, *millis) != *millis;
    }
    has_changed
}

fn mend_clocks(cluster: &mut Cluster) -> bool {
    let was_wrong = cluster.nodes.iter().any(|node| node.skew_ms != 0);
    cluster.nodes.iter_mut().for_each(|node| node.skew_ms = 0);
    was_wrong
}

fn set_outage(cluster: &mut Cluster, is_down: bool) -> bool {
    let Some(bucket) = cluster.bucket.as_mut().filter(|bucket| bucket.is_down != is_down) else { return false };
    bucket.set_outage(is_down);
    true
}
