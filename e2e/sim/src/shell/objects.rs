//! Requests of nodes to the object store.

use super::{observer::Connections, process};
use crate::{
    models::{
        bucket::{layout, newest_document},
        cluster::Cluster,
    },
    runtime::{
        Context,
        action::{Action, Task},
    },
    schedule::steps::Step,
    time::MILLI,
    violation::Check,
};
use strata_archive::{
    Answered, Call,
    format::{documents::ClusterDocument, layout::Name},
    store::{Request, SimulatedObjects},
};
use strata_node::host::Event;

/// A node asks the store.
pub(super) fn ask(cx: &mut Context, cluster: &Cluster, node: usize, call: Call) {
    let life = cluster.nodes[node].life;
    let delay = cx.rng.store.u64(MILLI..20 * MILLI);
    cx.queue.after(delay, Action::Ask { node, life, call });
}

/// The store does what it was asked, and answers if there is still somebody to hear it.
pub(crate) fn answer(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize, life: u64, call: &Call) {
    let now_ms = cx.now() / MILLI;
    let delay = cx.rng.store.u64(MILLI..20 * MILLI);
    if cluster.bucket.as_ref().is_some_and(|bucket| bucket.delays(&call.request)) {
        return cx.queue.after(delay, Action::Ask { node, life, call: call.clone() });
    }
    let reply = |answered| Action::Process { node, life, task: Task::Arrive { event: Event::Answered { id: call.id, answered } } };
    if let Some(answered) = wrong_store_answers(cx, cluster, node, &call.request) {
        return cx.queue.after(delay, reply(answered));
    }
    check_tombstone(cx, cluster, &call.request);
    // What a dead process asked for takes effect all the same.
    let step = Step::of_request(&call.request, &layout()).filter(|_| cluster.nodes[node].lives(life));
    let answer = |_: &mut Context, cluster: &mut Cluster, _: &mut _| Some(cluster.bucket.as_mut()?.answer(now_ms, &call.request));
    let Some((answer, has_forgotten)) = process::durable_step(cx, cluster, connections, node, step.as_slice(), answer).flatten() else {
        return;
    };
    if let Request::Delete { key } = &call.request
        && let Ok(Name::Log(incarnation, ..)) = layout().parse(key)
    {
        let parent = cluster.bucket.as_ref().and_then(|bucket| bucket.first.parent.as_ref());
        let is_earlier = parent.is_some_and(|parent| parent.incarnation == incarnation) && cluster.nodes[node].lives(life);
        cx.counts.earlier_deletions += u64::from(is_earlier && answer.result.is_ok());
    }
    if has_forgotten {
        cx.counts.faults += 1;
        cx.tell(format!("the store forgets the upload of {}", call.request.key()));
    }
    cx.trace.note((node, call.request.key(), answer.result.is_ok()));
    cx.queue.after(delay + answer.after_ms * MILLI, reply(answer.result));
}

/// No cluster document that a restore reads becomes a tombstone.
fn check_tombstone(cx: &mut Context, cluster: &Cluster, request: &Request) {
    if let Request::Put { key, bytes, .. } = request
        && *bytes == ClusterDocument::TOMBSTONE
        && let Ok(Name::Cluster(incarnation, number)) = layout().parse(key)
        && let Some(newest) = cluster.bucket.as_ref().and_then(|bucket| newest_document(bucket.store.inner(), incarnation))
    {
        cx.counts.freed_documents += 1;
        if !(1..newest.first_document()).contains(&number) {
            cx.fail(Check::Bucket.says(format!("{key} becomes a tombstone, although document {} needs it", newest.number)));
        }
    }
}

/// The answer of the wrong store, if the node asks that one. It must get no write.
fn wrong_store_answers(cx: &mut Context, cluster: &Cluster, node: usize, request: &Request) -> Option<Answered> {
    let (_, store) = cluster.bucket.as_ref()?.stray.as_ref().filter(|(stray, _)| *stray == node)?;
    let answered = store.answer(0, request.clone()).result;
    if request.is_write() {
        cx.fail(Check::Bucket.says(format!("node {node} writes {} to a store that does not hold the archive", request.key())));
    }
    Some(answered)
}
