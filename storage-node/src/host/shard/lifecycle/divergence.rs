//! A replica that has committed entries which its leader lacks, because the volumes of that leader's voters were rolled back.
//!
//! It may be the only copy of acknowledged writes, and the others have taken writes since. Only a person can choose between the two histories. So
//! the replica keeps out of Raft and keeps its files, also after a restart, and also if its shard removes it. That ends when its volume is deleted,
//! or with a [forced recovery](super::recovery) from it.

use crate::host::shard::{context::LoopContext, replica::Replica};
use bytes::Bytes;
use strata_base::{PeerId, ShardId};
use strata_engine::log::{LogState, ReplicaBatch};

const KEPT: &str = "the volumes of other replicas were rolled back, so this one is kept; delete its volume to give its writes up, or stop \
                    the other nodes, restart this one and force a recovery from it";

/// The leader has another entry in the place of a committed one.
pub(in crate::host::shard) fn begin<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, index: u64) {
    replica.recovery.is_diverged = true;
    record(cx, replica.shard, replica.group.peer());
    cx.write_log();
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
mod tests {
    use super::*;

    #[test]
    fn the_stored_mark_keeps_its_format() {
        assert_eq!((LogState::Diverged as u8, &encode(PeerId(1025))[..]), (5, &[0, 0, 0, 0, 0, 0, 4, 1][..]));
    }
}
