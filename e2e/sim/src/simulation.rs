//! The driver: it owns the parts, and its event loop hands each action to one of them.

mod listeners;

use crate::{
    checkers::{Checkers, leases},
    control::{ControlPlane, admin},
    faults::{Injector, disks},
    limits::ACTIONS_MAX,
    models::cluster::Cluster,
    runtime::{Context, action::Action},
    schedule::run::Run,
    shell::{self, objects, peers, process},
    time::MILLI,
    violation::{Violation, must_live},
    workloads::Workloads,
};
use listeners::Listeners;

/// The time between two tests of a condition that is waited for, in microseconds.
const GLANCE: u64 = 20 * MILLI;

/// One run under way.
pub(crate) struct Simulation {
    pub(crate) cx: Context,
    pub(crate) cluster: Cluster,
    pub(crate) control: ControlPlane,
    pub(crate) workloads: Workloads,
    pub(crate) faults: Injector,
    pub(crate) checkers: Checkers,
}

impl Simulation {
    pub(crate) fn new(run: &Run) -> Simulation {
        let mut cx = Context::new(run);
        let cluster = Cluster::new(run, &mut cx.rng.nodes);
        Simulation {
            cx,
            cluster,
            control: ControlPlane::default(),
            workloads: Workloads::new(run),
            faults: Injector::default(),
            checkers: Checkers::default(),
        }
    }

    /// Starts the nodes, and schedules the first action of each part.
    pub(crate) fn start(&mut self) {
        self.cluster.network.heal();
        self.control.found(&mut self.cx, &mut self.cluster);
        for node in 0..self.cluster.nodes.len() {
            self.control.start_node(&mut self.cx, &mut self.cluster, node);
        }
        for number in 0..self.cx.options.clients {
            self.cx.queue.after(0, Action::Client { number });
        }
        if self.cx.options.has_applications {
            self.cx.queue.after(0, Action::Application);
        }
        if self.cx.options.streams.is_some() {
            self.cx.queue.after(0, Action::Streams);
        }
        if self.cx.options.has_transactions {
            self.cx.queue.after(0, Action::Transactions);
        }
        self.cx.queue.after(0, Action::Admin);
        self.cx.queue.after(0, Action::Inspect);
        if self.cx.options.has_table {
            self.cx.queue.after(0, Action::Table);
        }
        if let Some(micros) = self.cx.options.adds_archive_micros {
            self.cx.queue.after(micros, Action::AddArchive);
        }
    }

    /// The event loop. Runs until a deadline, or until a condition holds; returns whether it does.
    pub(crate) fn run_until(&mut self, deadline: u64, holds: impl Fn(&Simulation) -> bool) -> Result<bool, Violation> {
        let mut glance = self.cx.now();
        while self.cx.now() < deadline {
            if self.cx.now() >= glance {
                glance = self.cx.now() + GLANCE;
                if holds(self) {
                    return Ok(true);
                }
            }
            let Some(action) = self.cx.queue.next() else { break };
            self.act(action);
            self.cx.verdict()?;
            must_live(self.cx.trace.steps() < ACTIONS_MAX, || "the simulation goes in circles".to_owned())?;
        }
        Ok(holds(self))
    }

    /// Runs up to a moment.
    pub(crate) fn run_to(&mut self, moment: u64) -> Result<(), Violation> {
        self.run_until(moment, |_| false).map(drop)
    }

    /// Runs for so many microseconds.
    pub(crate) fn run_for(&mut self, micros: u64) -> Result<(), Violation> {
        self.run_to(self.cx.now() + micros)
    }

    fn act(&mut self, action: Action) {
        let Simulation { cx, cluster, control, workloads, faults, checkers } = self;
        cx.trace.note(cx.now());
        match (action, &mut control.operators) {
            // The process has ended meanwhile, and with it whatever waited for this.
            (Action::Process { node, life, .. } | Action::Order { node, life, .. }, _) if !cluster.nodes[node].lives(life) => {}
            (Action::Process { node, task, .. }, _) => {
                shell::run_task(cx, cluster, &mut Listeners { control, workloads, checkers }, node, task)
            }
            (Action::Restart { node, life }, _) => {
                if cluster.nodes[node].life == life && cluster.nodes[node].host.is_none() {
                    control.start_node(cx, cluster, node);
                }
            }
            (Action::Deliver { to, from, messages, synced_at }, _) => peers::deliver(cx, cluster, to, from, messages, synced_at),
            (Action::Ask { node, life, call }, _) => objects::answer(cx, cluster, &mut workloads.clients, node, life, &call),

            (Action::Client { number }, _) => workloads.clients.step(cx, cluster, number),
            (Action::Abandon { token }, _) => workloads.clients.abandon(cx, cluster, token),
            (Action::Application, _) => workloads.applications.step(cx, cluster, &workloads.clients),
            (Action::Streams, _) => workloads.streams.step(cx, cluster, &mut checkers.committed, &workloads.clients),
            (Action::Transactions, _) => workloads.transactions.step(cx, cluster, &workloads.clients),
            (Action::Table, _) => workloads.loads.step(cx, cluster),

            (Action::Admin, _) => self.administer(),
            (Action::AddArchive, _) => self.watch_added_archive(),
            (Action::Operator { pass, step }, Some(operators)) => {
                operators.step(cx, cluster, &workloads.loads.requests, &mut workloads.clients, pass, step)
            }
            (Action::ReplaceOperator, Some(operators)) => operators.replace_process(cx),
            (Action::Order { node, order, ticket, .. }, Some(operators)) => operators.order_arrives(cx, cluster, node, *order, ticket),
            (Action::Drain { era, node, micros }, Some(operators)) => {
                operators.drain(cx, cluster, &mut workloads.clients, era, node, micros)
            }
            (Action::Operator { .. } | Action::ReplaceOperator | Action::Order { .. } | Action::Drain { .. }, None) => {
                unreachable!("only operators schedule these")
            }

            (Action::Fault { era, fault }, _) => faults.inject(cx, cluster, control, &mut workloads.clients, era, &fault),
            (Action::Rival { number, step }, _) => faults.rival.step(cx, cluster, number, step),
            (Action::LookAtDisk { node }, _) => disks::report_free_space(cx, cluster, node),
            (Action::Inspect, _) => self.inspect(),
        }
    }

    /// One round of the admin's jobs.
    fn administer(&mut self) {
        let Simulation { cx, cluster, control, workloads, faults, checkers } = self;
        control.admin.provisioner.step(cx, cluster, &mut control.admin.orders);
        if let Some(catalog) = admin::follow_splits(cx, cluster) {
            faults.split_crashes.arm(cx, cluster, &catalog);
            control.admin.order_splits(cx, cluster, &catalog);
        }
        workloads.streams.administer(cx, cluster, &mut control.admin, &checkers.committed, &workloads.clients);
        control.admin.mover.step(cx, cluster, &mut control.admin.orders, &control.admin.provisioner);
        faults.disks.scrub.step(cx, cluster, &mut workloads.clients);
        control.admin.discard_quarantined(cx, cluster);
        faults.disks.replace_damaged(cx, cluster, control, &mut workloads.clients);
        if cx.options.compares && cx.era == 0 {
            control.admin.orders.compare_replicas(cx, cluster);
        }
        let needed_ms = workloads.streams.mirrors.floor_ms(cx, &checkers.committed);
        control.admin.retention.step(cx, cluster, &mut control.admin.orders, needed_ms);
        let pause = cx.rng.admin.u64(20 * MILLI..150 * MILLI);
        cx.queue.after(pause, Action::Admin);
    }

    /// Adds the archive, and checks it again and again until it is complete.
    fn watch_added_archive(&mut self) {
        let Some(operators) = &mut self.control.operators else { return };
        operators.add_archive(&mut self.cx, &mut self.cluster);
        if self.cluster.archive.is_whole {
            return;
        }
        match self.checkers.logs.check_unfinished_archive(&self.cx, &self.cluster) {
            Ok(()) => self.cx.queue.after(100 * MILLI, Action::AddArchive),
            Err(violation) => self.cx.fail(violation),
        }
    }

    /// Runs the checkers, tries every lease, and schedules the next inspection.
    pub(crate) fn inspect(&mut self) {
        self.check();
        if let Some(operators) = &self.control.operators {
            let can_act = operators.can_act(self.cx.now());
            self.checkers.readiness.check(&mut self.cx, &self.cluster, &operators.kubernetes, can_act);
        }
        if !self.cluster.are_volumes_old {
            leases::probe_all(&mut self.cx, &self.cluster);
        }
        let pause = self.cx.rng.looks.u64(50 * MILLI..200 * MILLI);
        self.cx.queue.after(pause, Action::Inspect);
    }

    /// Runs the checkers once. Volumes that went back rightly contradict what was seen since.
    pub(crate) fn check(&mut self) {
        if self.cluster.are_volumes_old {
            return;
        }
        disks::plant_record(&mut self.cx, &self.cluster);
        match self.checkers.inspect(&mut self.cx, &self.cluster) {
            Ok(()) => self.workloads.clients.check_patience(&mut self.cx, &self.cluster),
            Err(violation) => self.cx.fail(violation),
        }
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        self.faults.heal(&mut self.cx, &mut self.cluster, &mut self.control, &mut self.workloads.clients);
    }

    /// Kills the process of a node.
    pub(crate) fn crash(&mut self, node: usize) {
        process::crash(&mut self.cx, &mut self.cluster, &mut self.workloads.clients, node);
    }
}
