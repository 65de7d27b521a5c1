//! A replica that has committed entries which its leader lacks, because the volumes of that leader's voters were rolled back.
//!
//! It may be the only copy of acknowledged writes, and the others have taken writes since. Only a person can choose between the two histories. So
//! the replica keeps out of Raft and keeps its files, also after a restart, and also if its shard removes it. That ends when its volume is deleted,
//! or with a [forced recovery](super::recovery) from it.
//!
//! | what would destroy its writes | what shows the other history |
//! | --- | --- |
//! | entries | their terms |
//! | a snapshot | the term history in its tablet |
//! | a removal | the term history of the leader, which is asked first |

use crate::{
    descriptor::Descriptor,
    host::{
        HistoryCheck, PeerMessage,
        shard::{context::LoopContext, raft::snapshot::State, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use strata_base::{Epoch, PeerId, ShardId, StoreId};
use strata_engine::log::{LogState, ReplicaBatch};
use strata_raft_group::Place;

const KEPT: &str = "the volumes of other replicas were rolled back, so this one is kept; delete its volume to give its writes up, or stop \
                    the other nodes, restart this one and force a recovery from it";

/// Maximum number of questions before a removal. A leader of an older build answers none.
const QUESTIONS_MAX: u32 = 25;

/// The questions of a replica that has heard of its removal.
#[derive(Default)]
pub(super) struct Removal {
    questions: u32,
    next_tick: u64,
}

/// The index of a committed entry of the replica that a snapshot provably lacks.
pub(in crate::host::shard) fn lost_by_snapshot<T>(replica: &Replica<T>, snapshot: &State) -> Option<u64> {
    let is_comparable = last_recovery(replica.descriptor.as_ref()?) == last_recovery(&snapshot.descriptor);
    let own = last_committed(replica);
    (is_comparable && snapshot.terms.excludes(snapshot.applied.place(), own)).then_some(own.index)
}

/// A leader says that the replica is no member, and will repeat that. Unless its own log says so too, it first asks whether its writes are kept.
pub(in crate::host::shard) fn remove_unless_diverged<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let (peer, Removal { questions, next_tick }) = (replica.group.peer(), &replica.recovery.removal);
    let (is_due, asks) = (cx.env.tick >= *next_tick, *questions < QUESTIONS_MAX && !replica.recovery.is_diverged);
    let recovery = replica.descriptor.as_ref().filter(|descriptor| asks && descriptor.store_of(peer).is_some()).map(last_recovery);
    let Some(recovery) = recovery else { return replica.raft.mark_removed() };
    if is_due {
        replica.recovery.removal.questions += 1;
        replica.recovery.removal.next_tick = cx.env.tick + limits::GOSSIP_TICKS;
        let Place { index, term } = last_committed(replica);
        let check = HistoryCheck { shard: replica.shard, peer, recovery, index, term, is_diverged: None };
        // Its own idea of the members and of the leader is out of date.
        for store in cx.node.others() {
            cx.env.queue_message(store, PeerMessage::History(check));
        }
    }
}

/// The question of a removed member, or the answer of its leader.
pub(in crate::host::shard) fn on_check<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, from: StoreId, check: HistoryCheck) {
    let has_asked = check.peer == replica.group.peer() && replica.recovery.removal.questions > 0 && !replica.recovery.is_diverged;
    match check.is_diverged {
        None if replica.stopped.is_none() && replica.group.is_leader() && replica.applied.term == replica.group.term() => {
            let is_diverged = replica.descriptor.as_ref().map(last_recovery) == Some(check.recovery)
                && replica.terms.excludes(replica.applied.place(), Place { index: check.index, term: check.term });
            cx.env.queue_message(from, PeerMessage::History(HistoryCheck { is_diverged: Some(is_diverged), ..check }));
        }
        Some(true) if has_asked => begin(replica, cx, check.index),
        Some(false) if has_asked => replica.raft.mark_removed(),
        _ => {}
    }
}

/// Histories are not compared across a forced recovery, which has given up what its survivor lacked.
fn last_recovery(descriptor: &Descriptor) -> Epoch {
    descriptor.recoveries.last().map_or(Epoch(0), |recovery| recovery.shard_epoch)
}

/// Reads the log only where the tablet is behind it.
fn last_committed<T>(replica: &Replica<T>) -> Place {
    let applied = replica.applied.place();
    if applied.index < replica.group.committed() { applied.max(replica.group.committed_place()) } else { applied }
}

/// The leader has another entry in the place of a committed one.
pub(in crate::host::shard) fn begin<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, index: u64) {
    replica.recovery.is_diverged = true;
    record(cx, replica.shard, replica.group.peer());
    cx.write_log();
    // An earlier reason would advise replacing it.
    replica.stopped = None;
    replica.stop(cx, format!("the leader lacks the committed entry {index}: {KEPT}"));
}

/// At the start: reads what an earlier process has found. A salvaged log may have lost the record.
pub(in crate::host::shard) fn load<T>(replica: &mut Replica<T>, cx: &LoopContext<'_, T>) {
    replica.recovery.is_diverged = match cx.env.log.state(replica.shard, LogState::Diverged) {
        Some(peer) => peer == encode(replica.group.peer()),
        None => cx.node.identity.diverged.contains(&replica.shard),
    };
}

/// By the tick. After a restart it stops only once it hears of the other history, since a stopped replica cannot be a survivor.
pub(in crate::host::shard) fn tick<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    if !replica.recovery.is_diverged {
        return;
    }
    let is_heard = replica.descriptor.iter().flat_map(|descriptor| &descriptor.stores).any(|(_, store)| cx.node.is_heard(*store));
    if is_heard || replica.raft.is_removed() {
        replica.stop(cx, format!("the other replicas lack committed entries: {KEPT}"));
    }
}

/// A forced recovery has made its history that of the shard.
pub(super) fn end<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    if std::mem::take(&mut replica.recovery.is_diverged) {
        record(cx, replica.shard, PeerId(0));
    }
}

fn record<T>(cx: &mut LoopContext<'_, T>, shard: ShardId, peer: PeerId) {
    cx.append(ReplicaBatch { shard, states: vec![(LogState::Diverged, encode(peer))], ..ReplicaBatch::default() }, true);
}

fn encode(peer: PeerId) -> Bytes {
    Bytes::copy_from_slice(&peer.0.to_be_bytes())
}

#[cfg(test)]
mod tests;
