//! Operators: the real decision over what a simulated one sees, and its acts, one at a time.
//!
//! ```text
//!   Kubernetes (stale, away) ─► Begin ─► Report of each node (silent, late) ─► Decide: the operator's own `decide` ─► Act, Act, … ─► Begin
//!                                                                                 ▲                                   │
//!                                                bucket ─► what it answers ───────┘     Kubernetes (lost, conflict), orders (dropped, twice, late)
//! ```
//!
//! A process remembers nothing but what it asked the bucket. It is killed between any two acts; another one may take over while it goes on.
//! What must hold of all of them together is in [`OperatorChecker`].

mod acts;
mod inquiry;
mod load;
mod pass;
mod pods;

use crate::{
    checkers::{
        load::check_decision,
        operator::{Given, OperatorChecker},
    },
    models::{
        cluster::{Cluster, ClusterId},
        kubernetes::{self, Kubernetes, LoadRequests, issued},
        node::Node,
    },
    runtime::{
        Context,
        action::{Action, PassId, PassStep},
    },
    schedule::{
        fault::OperatorFault,
        options::{OperatorTrouble, Options},
    },
    shell::observer::Connections,
    time::{EPOCH_MILLIS, MILLI},
    violation::Check,
};
use pass::{Pass, Process};
use std::{collections::BTreeMap, time::Duration};
use strata_base::StoreId;
use strata_crds::ClusterPhase;
use strata_node_api::{OrderKind, Report, Trust};
use strata_operator::{
    decide::{decide, is_news},
    decision::Act,
    limits::{NODE_DEADLINE, RETRY_FIRST, RETRY_LAST},
};

/// Tickets of operators are those with this bit; the admin's have it not.
pub(crate) const TICKETS: u64 = 1 << 62;

/// All operators, and the Kubernetes below them.
pub(crate) struct Operators {
    pub(crate) kubernetes: Kubernetes,
    pub(crate) checker: OperatorChecker,
    trouble: OperatorTrouble,
    processes: BTreeMap<u64, Process>,
    next_process: u64,
    next_ticket: u64,
    given: BTreeMap<u64, Given>,
    /// Until when each node is not reached, in microseconds.
    unreached_until: Vec<u64>,
    /// After how many more acts all are killed, and how much later another one begins.
    doom: Option<(u8, u64)>,
    /// When something last happened that they must look at.
    disturbed_at: u64,
    /// Whether a pass that began since then found nothing left to do.
    pub(crate) is_at_rest: bool,
}

impl Operators {
    pub(super) fn new(options: &Options, trouble: OperatorTrouble) -> Operators {
        Operators {
            kubernetes: Kubernetes::new(options, trouble.zones),
            checker: OperatorChecker::default(),
            trouble,
            processes: BTreeMap::new(),
            next_process: 0,
            next_ticket: TICKETS,
            given: BTreeMap::new(),
            unreached_until: vec![0; options.nodes],
            doom: None,
            disturbed_at: 0,
            is_at_rest: false,
        }
    }

    /// Whether the status says that the cluster runs.
    pub(super) fn is_running(&self) -> bool {
        self.kubernetes.status().phase == ClusterPhase::Running
    }

    /// Whether one of them runs, and Kubernetes answers it with the present state.
    pub(crate) fn can_act(&self, now: u64) -> bool {
        !self.processes.is_empty() && !self.kubernetes.is_away(now) && !self.kubernetes.is_stale(now)
    }

    /// A process begins, and takes the lease.
    pub(super) fn start_process(&mut self, cx: &mut Context) {
        self.next_process += 1;
        self.kubernetes.lease_transitions += 1;
        let (process, transitions) = (self.next_process, self.kubernetes.lease_transitions);
        let identity = format!("operator-{process}/{transitions}");
        let begun = Process::new(identity.clone(), transitions);
        self.processes.insert(process, begun);
        cx.tell(format!("{identity} begins"));
        self.begin_pass_after(cx, process, Duration::ZERO);
    }

    fn begin_pass_after(&mut self, cx: &mut Context, process: u64, pause: Duration) {
        let delay = u64::try_from(pause.as_micros()).unwrap_or(u64::MAX).max(cx.rng.operator.u64(MILLI..20 * MILLI));
        let Some(at) = self.processes.get_mut(&process) else { return };
        (at.number, at.pass) = (at.number + 1, None);
        let pass = PassId { process, number: at.number };
        cx.queue.after(delay, Action::Operator { pass, step: PassStep::Begin });
    }

    fn step_after(&self, cx: &mut Context, process: u64, delay: u64, step: PassStep) {
        if let Some(pass) = self.processes.get(&process).map(|at| PassId { process, number: at.number }) {
            cx.queue.after(delay, Action::Operator { pass, step });
        }
    }

    /// Another operator begins after the last one was killed, unless one has.
    pub(crate) fn replace_process(&mut self, cx: &mut Context) {
        if self.processes.is_empty() {
            self.start_process(cx);
        }
    }

    /// What an operator does next, if it lives and has not given up the pass meanwhile.
    pub(crate) fn step(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        requests: &LoadRequests,
        connections: &mut impl Connections,
        PassId { process, number }: PassId,
        step: PassStep,
    ) {
        let Some(at) = self.processes.get(&process) else { return };
        if let PassStep::End = step {
            let identity = at.identity.clone();
            self.processes.remove(&process);
            return cx.tell(format!("{identity} ends"));
        }
        if at.number != number {
            return;
        }
        cx.trace.note((process, number, format!("{step:?}")));
        match step {
            PassStep::Begin => self.begin_pass(cx, cluster, process),
            PassStep::Report { node } => self.take_report(cx, cluster, process, node),
            PassStep::Decide => self.decide(cx, cluster, requests, process),
            PassStep::Act => self.do_next_act(cx, cluster, connections, process),
            PassStep::Unanswered { ticket } => self.give_up(cx, process, ticket),
            PassStep::End => {}
        }
    }

    fn pass_of(&mut self, process: u64) -> Option<&mut Pass> {
        self.processes.get_mut(&process)?.pass.as_mut()
    }

    /// Reads Kubernetes, and asks every node for its report.
    fn begin_pass(&mut self, cx: &mut Context, cluster: &Cluster, process: u64) {
        let now = cx.now();
        if self.kubernetes.is_away(now) {
            return self.fail_pass(cx, process);
        }
        cx.counts.operator_passes += 1;
        let is_stale = self.kubernetes.is_stale(now) || cx.rng.operator.u64(..1_000) < self.trouble.stale;
        // Two reads: one may show what is newer than the other.
        let (back, state_back) = if is_stale { (cx.rng.operator.usize(..6), cx.rng.operator.usize(..6)) } else { (0, 0) };
        let pass = Pass::begin(now, &self.kubernetes, &cluster.nodes, back, state_back);
        let has_certificates = pass.secrets.nodes.is_some();
        if let Some(at) = self.processes.get_mut(&process) {
            at.pass = Some(pass);
        }
        let nodes = if has_certificates { cluster.nodes.len() } else { 0 };
        for node in 0..nodes {
            let delay = cx.rng.operator.u64(MILLI..10 * MILLI);
            self.step_after(cx, process, delay, PassStep::Report { node });
        }
        self.step_after(cx, process, 30 * MILLI, PassStep::Decide);
    }

    /// Whether operators and a node reach each other.
    fn is_reached(&self, cx: &Context, node: usize) -> bool {
        let now = cx.now();
        self.unreached_until[node] <= now
    }

    /// A node says what it is; one that is stuck or not reached is waited for until the deadline.
    fn take_report(&mut self, cx: &mut Context, cluster: &Cluster, process: u64, node: usize) {
        let now = cx.now();
        let is_silent = cx.rng.operator.u64(..1_000) < self.trouble.silent;
        let at: &Node = &cluster.nodes[node];
        let answers = !is_silent && at.any_stalled_until() <= now && self.is_reached(cx, node);
        let trust = trust();
        let load = |report: &Report| load::node_load(cx.options.load_moves?, report);
        let report = at.host.as_ref().map(|host| host.report()).map(|report| Report { trust, load: load(&report), ..report });
        let Some(pass) = self.pass_of(process) else { return };
        match report {
            // Nobody listens there, which is known at once.
            None => {}
            Some(report) if answers => {
                pass.reports.extend(kubernetes::pods(&pass.cluster).get(node).map(|pod| (pod.clone(), report)));
            }
            Some(_) => pass.due = pass.begun + NODE_DEADLINE.as_micros() as u64,
        }
    }

    /// Decides, once every report is there or late.
    fn decide(&mut self, cx: &mut Context, cluster: &Cluster, requests: &LoadRequests, process: u64) {
        let now = cx.now();
        let Some(pass) = self.pass_of(process) else { return };
        if pass.due > now {
            let wait = pass.due - now;
            return self.step_after(cx, process, wait, PassStep::Decide);
        }
        let Some(at) = self.processes.get_mut(&process) else { return };
        let Some(mut seen) = at.observation(cx, cluster, requests, self.kubernetes.uid()) else { return };
        at.ask_bucket(cx, cluster, &mut seen);
        let decision = decide(&seen);
        cx.counts.load_moves += decision.load_moves.len() as u64;
        if let Some(Err(sentence)) = cx.options.load_moves.map(|moves| check_decision(moves, &seen, &decision)) {
            cx.fail(Check::Operator.says(sentence));
        }
        let is_quiet = |act: &Act| match act {
            Act::Order { order, .. } => matches!(order.order, OrderKind::Directory { .. } | OrderKind::OpenArchive { .. }),
            _ => false,
        };
        let is_running = decision.status.phase == ClusterPhase::Running && decision.status.waiting.is_empty();
        let is_at_rest = is_running && decision.status.update.is_none() && decision.acts.iter().all(is_quiet);
        let is_news = is_news(&seen, &decision.status);
        for act in decision.acts.iter().filter(|act| !is_quiet(act)) {
            cx.trace.note((process, format!("{act:?}").len()));
            tell_act(cx, process, act);
        }
        let Some(pass) = self.pass_of(process) else { return };
        pass.acts = decision.acts.into();
        pass.status = Some(decision.status).filter(|_| is_news);
        (pass.look_again, pass.is_at_rest) = (decision.look_again, is_at_rest);
        self.next_act(cx, process);
    }

    fn next_act(&self, cx: &mut Context, process: u64) {
        let delay = cx.rng.operator.u64(500..8 * MILLI);
        self.step_after(cx, process, delay, PassStep::Act);
    }

    /// All acts are done.
    fn end_pass(&mut self, cx: &mut Context, process: u64) {
        let Some(at) = self.processes.get_mut(&process) else { return };
        let Some(pass) = &at.pass else { return };
        if pass.has_failed {
            return self.fail_pass(cx, process);
        }
        at.failures = 0;
        let pause = pass.look_again;
        if pass.begun >= self.disturbed_at && self.kubernetes.uid() == pass.cluster.metadata.uid.clone().unwrap_or_default() {
            self.is_at_rest = pass.is_at_rest;
        }
        self.begin_pass_after(cx, process, pause);
    }

    /// The pass ends early; the next one comes later, and later still if it fails again.
    fn fail_pass(&mut self, cx: &mut Context, process: u64) {
        let Some(at) = self.processes.get_mut(&process) else { return };
        at.failures += 1;
        let pause = RETRY_FIRST.saturating_mul(1 << (at.failures - 1).min(8)).min(RETRY_LAST);
        self.begin_pass_after(cx, process, pause);
    }

    /// Something befalls the operators. Whether it made a difference.
    pub(crate) fn inject(&mut self, cx: &mut Context, cluster: &Cluster, fault: &OperatorFault) -> bool {
        let now = cx.now();
        match *fault {
            OperatorFault::Kill { acts, micros } => self.doom = Some((acts, micros)),
            OperatorFault::Second { micros } => self.take_over(cx, micros),
            OperatorFault::Away { micros } => self.kubernetes.away_until = now + micros,
            OperatorFault::Stale { micros } => self.kubernetes.stale_until = now + micros,
            OperatorFault::Rebuilt { .. } if !self.is_running() => return false,
            // The nodes go on running, and some of them may lack the bucket that their new pods have.
            OperatorFault::Rebuilt { .. } if cluster.archive.added_ms.is_some() && !cluster.archive.is_whole => return false,
            OperatorFault::Rebuilt { micros } => {
                self.kubernetes.rebuild(&cx.options, self.trouble.zones);
                self.take_over(cx, micros);
            }
            OperatorFault::Forgotten if !self.is_running() => return false,
            OperatorFault::Forgotten => {
                self.kubernetes.delete_state();
                self.disturb(cx);
            }
            OperatorFault::Unreached { node, micros } => self.unreached_until[node] = now + micros,
            OperatorFault::Drain { node, micros } => {
                let era = cx.era;
                cx.queue.after(0, Action::Drain { era, node, micros });
            }
            OperatorFault::Scale { nodes } => return self.scale(cx, nodes),
            OperatorFault::Rollout => {
                self.kubernetes.change_template();
                self.disturb(cx);
            }
        }
        true
    }

    /// Something happened that operators must look at.
    pub(crate) fn disturb(&mut self, cx: &Context) {
        (self.disturbed_at, self.is_at_rest) = (cx.now(), false);
    }

    /// Another operator begins, and those that are there end when they notice.
    fn take_over(&mut self, cx: &mut Context, micros: u64) {
        let before: Vec<u64> = self.processes.keys().copied().collect();
        before.into_iter().for_each(|process| self.step_after(cx, process, micros, PassStep::End));
        self.start_process(cx);
    }

    /// Everything around the operators is mended, and one of them is left, which looks at once.
    pub(super) fn heal(&mut self, cx: &mut Context) {
        let now = cx.now();
        self.trouble = OperatorTrouble { zones: self.trouble.zones, ..OperatorTrouble::default() };
        self.kubernetes.mend();
        self.unreached_until.fill(0);
        (self.doom, self.disturbed_at, self.is_at_rest) = (None, now, false);
        self.processes.values_mut().for_each(|process| process.failures = 0);
        while self.processes.len() > 1 {
            self.processes.pop_first();
        }
        let first = self.processes.first_key_value().map(|(process, _)| *process);
        self.scale(cx, cx.options.nodes);
        match first {
            Some(process) => self.begin_pass_after(cx, process, Duration::ZERO),
            None => self.start_process(cx),
        }
    }

    /// Every disk is lost. The KVCluster is still there, or is declared anew, unless nodes have run all the time.
    pub(super) fn declare_after_loss(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let is_anew = cx.rng.operator.bool() && cluster.nodes.iter().all(|node| node.host.is_none());
        let decided = self.kubernetes.state_before(0).state.as_ref().map(|state| state.incarnation);
        self.checker.everything_is_lost(decided);
        self.disturb(cx);
        self.kubernetes.make_pods(cx.options.nodes);
        if is_anew {
            self.kubernetes.declare(&cx.options, self.trouble.zones);
            self.kubernetes.applied.clear();
        }
        cluster.id = ClusterId::default();
        cluster.shards.clear();
        cx.tell(if is_anew { "the KVCluster is declared anew" } else { "the KVCluster is still there" });
    }

    /// Kubernetes is rebuilt, while only a minority of the disks is left.
    pub(crate) fn declare_beside_minority(&mut self, cx: &Context) {
        self.kubernetes.rebuild(&cx.options, self.trouble.zones);
        self.checker.most_is_lost();
    }

    /// People give up these stores.
    pub(crate) fn declare_lost(&mut self, cx: &Context, stores: &[StoreId]) {
        self.kubernetes.declare_lost(stores.iter().map(StoreId::to_string).collect());
        self.disturb(cx);
    }

    /// People give up the archive.
    pub(crate) fn abandon_archive(&mut self, cx: &Context) {
        self.kubernetes.abandon_archive();
        self.disturb(cx);
    }

    /// Adds `spec.archive` as soon as the cluster runs, and notes when the status says that it can be restored.
    pub(crate) fn add_archive(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        if self.is_running() && self.kubernetes.add_archive() {
            cluster.archive.added_ms = Some(EPOCH_MILLIS + cx.now() / MILLI);
            self.disturb(cx);
            cx.tell("an archive is added to the KVCluster");
        } else if self.kubernetes.status().recovery.is_some() {
            cluster.archive.is_whole = true;
            cx.tell("the archive that was added is complete");
        }
    }
}

fn tell_act(cx: &mut Context, process: u64, act: &Act) {
    match act {
        Act::Order { pod, reason, .. } => cx.tell(format!("operator {process} orders {pod}: {reason}")),
        Act::Persist(_) => cx.tell(format!("operator {process} persists what it decided")),
        Act::Restart { pod } => cx.tell(format!("operator {process} restarts {pod}")),
        Act::Release { claim } => cx.tell(format!("operator {process} deletes the claim {claim}")),
        Act::Discard { pod } => cx.tell(format!("operator {process} gives up {pod}")),
        Act::Certificates(_) | Act::ClientAccess | Act::Apply(_) | Act::Remove { .. } | Act::Grow { .. } => {}
    }
}

/// What nodes say of their certificates: none are replaced.
fn trust() -> Trust {
    let nodes = issued().nodes.expect("they were issued");
    Trust { certificate: nodes.fingerprint, authorities: nodes.trusted, ..Trust::default() }
}
