//! The acts of an operator, one at a time, as `act` does them: what becomes of a write, and of an order.

use super::Operators;
use crate::{
    checkers::operator::Given,
    models::{
        cluster::{Cluster, ClusterId},
        kubernetes::{Kubernetes, issued, pods},
    },
    planted::Planted,
    runtime::{
        Context,
        action::{Action, PassStep},
    },
    schedule::options::OperatorTrouble,
    shell::observer::Connections,
    time::{MILLI, SECOND},
    violation::Check,
};
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::TableId;
use strata_crds::KVClusterStatus;
use strata_node::host::Event;
use strata_node_api::{Answer, Order, OrderKind, RefusalClass};
use strata_operator::{decision::Act, limits::NODE_DEADLINE, names::ANNOTATION_FINGERPRINT, state::OperatorState};

impl Operators {
    /// Does one act, unless the operator is killed before it.
    pub(super) fn do_next_act(&mut self, cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, process: u64) {
        if let Some((acts, micros)) = self.doom {
            if acts == 0 {
                self.doom = None;
                self.processes.clear();
                cx.tell("the operator is killed");
                return cx.queue.after(micros, Action::ReplaceOperator);
            }
            self.doom = Some((acts - 1, micros));
        }
        let Some(pass) = self.pass_of(process) else { return };
        let Some(act) = pass.acts.pop_front() else { return self.write_status(cx, cluster, process) };
        match act {
            // Simulated clients have no sockets, so no cluster declares any.
            Act::ClientAccess => {}
            Act::Certificates(_) => {
                let is_done = self.write(cx, |kubernetes| kubernetes.secrets = issued());
                if let Some(pass) = self.pass_of(process).filter(|_| !is_done) {
                    pass.has_failed = true;
                }
            }
            Act::Apply(object) => {
                let kind = object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default();
                let name = object.metadata.name.clone().unwrap_or_default();
                let annotations = object.metadata.annotations.unwrap_or_default();
                let fingerprint = annotations.get(ANNOTATION_FINGERPRINT).cloned().unwrap_or_default();
                let unavailable_max = object.data["spec"].get("maxUnavailable").and_then(serde_json::Value::as_u64);
                let replicas = object.data.pointer("/spec/replicas").and_then(serde_json::Value::as_u64).filter(|_| kind == "StatefulSet");
                let is_done = self.write(cx, |kubernetes| {
                    kubernetes.unavailable_max = unavailable_max.unwrap_or(kubernetes.unavailable_max);
                    replicas.into_iter().for_each(|replicas| kubernetes.resize(name.clone(), replicas as usize));
                    kubernetes.applied.insert((kind, name), fingerprint);
                });
                self.settle_pods(cx, cluster, connections);
                if let Some(pass) = self.pass_of(process).filter(|_| !is_done) {
                    pass.has_failed = true;
                }
            }
            Act::Remove { kind, name } => drop(self.write(cx, |kubernetes| drop(kubernetes.applied.remove(&(kind, name))))),
            // The simulated cluster has no volumes of Kubernetes.
            Act::Grow { .. } => {}
            Act::Release { claim } => {
                let is_done = self.release(cx, process, &claim);
                if let Some(pass) = self.pass_of(process).filter(|_| !is_done) {
                    pass.has_failed = true;
                }
            }
            Act::Persist(state) => {
                if !self.persist(cx, process, &state) {
                    return self.fail_pass(cx, process);
                }
            }
            Act::Order { pod, order, .. } => return self.give_order(cx, cluster, process, &pod, *order),
            // Nobody answers for the pod of a machine that is gone: it goes without a word.
            Act::Restart { pod } | Act::Discard { pod } => {
                let is_done = self.restart(cx, cluster, connections, process, &pod);
                if let Some(pass) = self.pass_of(process).filter(|_| !is_done) {
                    pass.has_failed = true;
                }
            }
        }
        self.next_act(cx, process);
    }

    /// Writes to Kubernetes. Whether the writer hears that it was done.
    pub(super) fn write(&mut self, cx: &mut Context, change: impl FnOnce(&mut Kubernetes)) -> bool {
        let now = cx.now();
        if self.kubernetes.is_away(now) {
            return false;
        }
        let OperatorTrouble { lost, unheard, .. } = self.trouble;
        let chance = cx.rng.operator.u64(..1_000);
        if chance >= lost {
            change(&mut self.kubernetes);
        }
        chance >= lost + unheard
    }

    /// Writes what orders follow from. Whether the writer hears that it was done.
    fn persist(&mut self, cx: &mut Context, process: u64, state: &OperatorState) -> bool {
        let Some(pass) = self.pass_of(process) else { return false };
        let read = pass.state.clone();
        let (mut is_written, is_blind) = (false, cx.planted == Some(Planted::BlindWrites));
        let is_heard = self.write(cx, |kubernetes| is_written = kubernetes.replace_state(&read, state, is_blind));
        if let Some(pass) = self.pass_of(process) {
            pass.state.state = Some(state.clone());
        }
        is_heard && is_written
    }

    /// Writes the status that was decided, where it is news, and ends the pass.
    fn write_status(&mut self, cx: &mut Context, cluster: &mut Cluster, process: u64) {
        let Some(pass) = self.pass_of(process) else { return };
        let (read, state, Some(status)) = (pass.cluster.clone(), pass.state.state.clone(), pass.status.take()) else {
            return self.end_pass(cx, process);
        };
        let is_said = |state: &OperatorState| {
            Some(&state.kv_cluster_uid) == read.metadata.uid.as_ref() && status.incarnation == Some(state.incarnation.to_string())
        };
        let state = state.filter(is_said);
        let before = self.kubernetes.status();
        let mut is_written = false;
        let is_heard = self.write(cx, |kubernetes| is_written = kubernetes.replace_status(&read, &status));
        if is_written {
            self.status_changed(cx, cluster, &before, &status, state.as_ref());
        }
        if is_heard && is_written { self.next_act(cx, process) } else { self.fail_pass(cx, process) }
    }

    /// Kubernetes has a new status, of a pass that read or wrote this state: orders follow from both.
    fn status_changed(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        before: &KVClusterStatus,
        after: &KVClusterStatus,
        state: Option<&OperatorState>,
    ) {
        if before.phase != after.phase {
            cx.tell(format!("the KVCluster is {:?}: {:?}", after.phase, after.conditions.first().map(|condition| &condition.message)));
        }
        let Some(state) = state else { return };
        let (incarnation, plan) = (state.incarnation, state.plan.clone());
        // A status of before the loss may still be written.
        let is_known = before.incarnation == after.incarnation || self.checker.lost == Some(incarnation);
        if is_known && self.checker.living.is_none() {
            return;
        }
        let life = (state.cluster.clone(), incarnation);
        match self.checker.note_life(life, plan.parent.is_some()) {
            Err(sentence) => return cx.fail(Check::Operator.says(sentence)),
            // An archive may have been added.
            Ok(false) if cluster.archive.added_ms.is_some() => return note_first_document(cluster, plan.document),
            Ok(false) => return,
            Ok(true) => cluster.id = ClusterId { name: state.cluster.clone(), incarnation },
        }
        cx.tell(format!("incarnation {incarnation} begins, of {:?}", plan.parent));
        let planned = strata_operator::view::from_persisted(&plan, incarnation).into_iter().flatten();
        cluster.shards = planned.filter(|shard| shard.table == TableId::DEFAULT).map(|shard| (shard.shard, shard.slots)).collect();
        note_first_document(cluster, plan.document);
    }

    /// Gives an order, and waits for the answer.
    fn give_order(&mut self, cx: &mut Context, cluster: &Cluster, process: u64, pod: &str, order: Order) {
        let Some(at) = self.processes.get_mut(&process) else { return };
        let identity = at.identity.clone();
        self.next_ticket += 1;
        let (ticket, trouble) = (self.next_ticket, self.trouble);
        let Some(pass) = &mut at.pass else { return };
        pass.asked = Some(ticket);
        // The real operator asks all nodes at once, so those that do not answer cost it one deadline together.
        let patience = if pass.has_waited { 50 * MILLI } else { NODE_DEADLINE.as_micros() as u64 };
        let uid = pass.cluster.metadata.uid.clone().unwrap_or_default();
        let Some(node) = pods(&pass.cluster).iter().position(|known| known == pod) else { return };
        if let Err(sentence) = self.checker.note_order(&uid, &identity, &order) {
            return cx.fail(Check::Operator.says(sentence));
        }
        self.given.insert(ticket, Given { process, order: order.clone(), obeyed_before: Default::default() });
        let (life, rng) = (cluster.nodes[node].life, &mut cx.rng.operator);
        let (is_dropped, is_late) = (rng.u64(..1_000) < trouble.dropped, rng.u64(..1_000) < trouble.late);
        let (delay, later) = (rng.u64(MILLI..10 * MILLI), rng.u64(..4 * SECOND));
        if !is_dropped {
            cx.queue.after(delay, Action::Order { node, life, order: Box::new(order.clone()), ticket });
        }
        if is_late {
            // A request that was given up arrives all the same.
            cx.queue.after(later, Action::Order { node, life, order: Box::new(order), ticket });
        }
        self.step_after(cx, process, patience, PassStep::Unanswered { ticket });
    }

    /// An order reaches its node, if anything does.
    pub(crate) fn order_arrives(&mut self, cx: &mut Context, cluster: &mut Cluster, node: usize, order: Order, ticket: u64) {
        if !self.is_reached(cx, node) {
            return;
        }
        let obeyed = self.checker.obeyed(order.store);
        if let Some(given) = self.given.get_mut(&ticket) {
            given.obeyed_before.push_back(obeyed);
        }
        cluster.nodes[node].arrive(cx, Event::Order { order: Box::new(order), ticket });
    }

    /// A node answers an operator's order.
    pub(crate) fn answered(&mut self, cx: &mut Context, ticket: u64, answer: &Answer) {
        let Some(given) = self.given.get_mut(&ticket) else { return };
        let process = given.process;
        let judged = self.checker.note_answer(given, answer);
        if let Answer::Refused { class, message } = answer {
            cx.tell(format!("  refused ({class}): {message}"));
            if *class == RefusalClass::Invalid && !self.may_be_invalid(ticket) {
                cx.fail(Check::Operator.says(format!("an order makes no sense: {message}")));
            }
        }
        if let Err(sentence) = judged {
            cx.fail(Check::Operator.says(sentence));
        }
        self.go_on_after(cx, process, ticket);
    }

    /// The deadline of an order has come.
    pub(super) fn give_up(&mut self, cx: &mut Context, process: u64, ticket: u64) {
        if let Some(pass) = self.pass_of(process).filter(|pass| pass.asked == Some(ticket)) {
            pass.has_waited = true;
            cx.tell(format!("operator {process} gets no answer to an order"));
        }
        self.go_on_after(cx, process, ticket);
    }

    fn go_on_after(&mut self, cx: &mut Context, process: u64, ticket: u64) {
        let is_awaited = self.pass_of(process).is_some_and(|pass| pass.asked.take_if(|asked| *asked == ticket).is_some());
        if is_awaited {
            self.next_act(cx, process);
        }
    }

    /// Whether an order may make no sense by the time it arrives: its member is gone meanwhile.
    fn may_be_invalid(&self, ticket: u64) -> bool {
        let order = self.given.get(&ticket).map(|given| &given.order.order);
        matches!(order, Some(OrderKind::TransferLeader { .. }))
    }
}

fn note_first_document(cluster: &mut Cluster, text: Option<String>) {
    let document = text.and_then(|text| ClusterDocument::decode(text.as_bytes()).ok());
    if let (Some(bucket), Some(document)) = (&mut cluster.bucket, document) {
        bucket.first = document;
    }
}
