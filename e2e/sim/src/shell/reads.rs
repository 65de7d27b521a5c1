//! Reads beside the event loop: by lease, from the disk, and of cold values from the bucket.

use super::observer::Observer;
use crate::{
    models::{
        bucket::{layout, place},
        cluster::Cluster,
        node::Node,
    },
    runtime::{
        Context,
        action::{Task, Token},
    },
    time::MILLI,
};
use std::sync::Arc;
use strata_archive::store::SimulatedObjects;
use strata_kv::format::cold::Wanted;
use strata_node::{
    host::{Command, DiskRead, DiskReadDone, Event, Leased, NotDone, Outcome, PrefetchJob, ReadValue, opened, request_of},
    memory::Account,
};

/// What a connection does before it asks the host: reads that a lease allows are answered; the other commands.
pub(super) fn by_leases(
    cx: &mut Context,
    cluster: &Cluster,
    observer: &mut impl Observer,
    node: usize,
    commands: Vec<Command<Token>>,
) -> Vec<Command<Token>> {
    let at = &cluster.nodes[node];
    let (routes, now_ms, is_stalled) = (at.routes.clone(), cluster.nodes[node].reader_ms(cx), at.stalled_until > cx.now());
    let leased = |command: &Command<Token>| {
        let may_read = command.is_beside_queue && !is_stalled;
        let lease = routes.lease(command.shard).filter(|_| may_read);
        lease.map_or(Leased::Host, |lease| lease.read(&command.call, command.slots, || now_ms))
    };
    let mut others = Vec::new();
    for command in commands {
        match leased(&command) {
            Leased::Reply(reply) => {
                let outcome = Outcome::Reply(reply);
                cx.trace.note((command.token, format!("{outcome:?}")));
                cx.counts.leased_reads += 1;
                observer.lease_used(cx, cluster, node, command.shard);
                observer.command_done(cx, cluster, command.token, &outcome);
            }
            Leased::Disk(grant) => {
                observer.lease_used(cx, cluster, node, command.shard);
                match DiskRead::by_lease(Command { grant: Some(grant), ..command }, || now_ms) {
                    Ok(read) => begin_disk_read(cx, cluster, node, Box::new(read)),
                    Err(command) => others.push(command),
                }
            }
            Leased::Host => others.push(command),
        }
    }
    others
}

/// A thread of the node reads from the disk.
pub(super) fn begin_disk_read(cx: &mut Context, cluster: &Cluster, node: usize, read: Box<DiskRead<Token>>) {
    let delay = cluster.nodes[node].read_delay(cx);
    cluster.nodes[node].schedule(cx, delay, Task::ReadDisk { read });
}

/// The disk has read; the reply goes past the host.
pub(super) fn read_disk(cx: &mut Context, cluster: &mut Cluster, observer: &mut impl Observer, node: usize, read: DiskRead<Token>) {
    let now_ms = cluster.nodes[node].moment(cx.now()).monotonic_ms;
    match read.perform(move || now_ms) {
        DiskReadDone::Answered { token, reply } => {
            let outcome = Outcome::Reply(reply);
            cx.trace.note((token, format!("{outcome:?}")));
            observer.command_done(cx, cluster, token, &outcome);
        }
        DiskReadDone::Refused { token, why } => observer.command_done(cx, cluster, token, &Outcome::NotDone(why)),
        DiskReadDone::Long(read) => read_disk(cx, cluster, observer, node, *read),
        DiskReadDone::Frozen(read, wanted) => begin_bucket_read(cx, cluster, node, read, wanted),
        DiskReadDone::Returned(returned) => cluster.nodes[node].arrive(cx, Event::DiskReadReturned(returned)),
    }
}

/// A read needs values from the bucket.
fn begin_bucket_read(cx: &mut Context, cluster: &Cluster, node: usize, read: Box<DiskRead<Token>>, wanted: Vec<Wanted>) {
    let delay = cx.rng.store.u64(MILLI..40 * MILLI);
    cluster.nodes[node].schedule(cx, delay, Task::ReadBucket { read, wanted });
}

/// The store has answered: the read goes on, or is refused where a value did not come, or came damaged.
pub(super) fn read_bucket(
    cx: &mut Context,
    cluster: &mut Cluster,
    observer: &mut impl Observer,
    node: usize,
    mut read: DiskRead<Token>,
    wanted: Vec<Wanted>,
) {
    let now_ms = cx.now() / MILLI;
    let shard = read.shard();
    for wanted in wanted {
        let request = request_of(wanted.stub, &wanted.segment, &place(), &layout()).map(|call| call.request);
        let answered = cluster.bucket.as_ref().zip(request).map(|(bucket, request)| bucket.store.answer(now_ms, request).result);
        let Some(frame) = answered.and_then(|answered| opened(&wanted, &answered)) else {
            return observer.command_done(cx, cluster, read.into_token(), &Outcome::NotDone(NotDone::Frozen));
        };
        cx.counts.cold_reads += 1;
        cx.counts.slab_reads += u64::from(wanted.is_slab());
        read = read.with_frame(wanted.stub, Arc::new(frame.clone()));
        // A range of elements comes home at its second fetch, which some of them are taken to be.
        let is_noted = !wanted.is_range() || (wanted.has_elements() && wanted.stub.crc32.is_multiple_of(4));
        if is_noted && let Some(value) = ReadValue::admit(&Account::default(), &Arc::default(), Arc::new((wanted, frame))) {
            cluster.nodes[node].arrive(cx, Event::FrozenRead { shard, value });
        }
    }
    read_disk(cx, cluster, observer, node, read);
}

/// The snapshot is taken now, and writes may be applied before its records reach the host.
pub(super) fn prefetch(cx: &mut Context, node: &Node, job: PrefetchJob) {
    let now_ms = node.moment(cx.now()).monotonic_ms;
    let (event, delay) = (Event::Prefetched(Box::new(job.perform(|| now_ms))), node.read_delay(cx));
    node.arrive_after(cx, delay, event);
}
