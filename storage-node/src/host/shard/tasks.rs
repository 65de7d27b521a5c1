//! What control and the archiver ask of a leader: to hand over, or to propose an entry that no client has sent.

use super::{
    ShardLoop, ShardTurn,
    write::maintenance::{Kept, Maintenance},
};
use crate::{
    agreement::{Agreement, AgreementKind, Comparison},
    host::event::{no_such_shard, refused},
};
use bytes::Bytes;
use strata_base::{FeatureLevel, Hlc, PeerId, ShardId};
use strata_node_api::{Answer, RefusalClass};

impl<T> ShardLoop<T> {
    /// The feature level has risen.
    pub(crate) fn raise_level(&self, level: FeatureLevel) {
        self.replicas.values().for_each(|replica| replica.tell_level(level));
    }
}

impl<T> ShardTurn<'_, T> {
    pub(crate) fn order_transfer(&mut self, shard: ShardId, to: PeerId) -> Answer {
        let Some(replica) = self.replicas.get_mut(&shard) else { return no_such_shard(shard) };
        if replica.group.peer() == to && replica.group.is_leader() {
            return Answer::Done;
        }
        if !replica.is_serving() {
            return refused(RefusalClass::NotLeader, format!("this node does not lead shard {shard}"));
        }
        let Some(member) = replica.group.progress().into_iter().find(|member| member.peer == to) else {
            return refused(RefusalClass::Invalid, format!("peer {to} is no member of shard {shard}"));
        };
        if !member.is_active || member.in_snapshot || member.matched < replica.group.truncated().0 {
            return refused(RefusalClass::NotReady, format!("peer {to} has not caught up with shard {shard}"));
        }
        replica.begin_transfer(to, self.cx.env.tick);
        self.cx.touch(shard);
        Answer::Accepted
    }

    /// The order for a comparison. Given twice before the first is applied, it is in the log twice, and counts once.
    pub(crate) fn order_comparison(&mut self, shard: ShardId, number: u64) -> Answer {
        let Some(replica) = self.replicas.get(&shard) else { return no_such_shard(shard) };
        if replica.compared.as_ref().is_some_and(|known| known.number() == number) {
            return Answer::Done;
        }
        if !replica.is_serving() {
            return refused(RefusalClass::NotLeader, format!("this node does not lead shard {shard}"));
        }
        if self.propose_beside(shard, |hlc| Comparison { number, hlc }.encode()) {
            Answer::Accepted
        } else {
            refused(
                RefusalClass::NotReady,
                format!("shard {shard} takes no entry now, since its leadership moves or its log is busy: ask again"),
            )
        }
    }

    /// Proposes a document in a shard that this node leads; whether it was taken. Whether it counts is known when it is applied.
    pub(crate) fn propose_agreement(&mut self, shard: ShardId, kind: AgreementKind, number: u64, document: Bytes) -> bool {
        self.propose_beside(shard, |hlc| Agreement { kind, number, hlc, document }.encode())
    }

    /// Proposes an entry that holds no commands, and repeats the last HLC before it; whether it was taken.
    fn propose_beside(&mut self, shard: ShardId, encode: impl FnOnce(Hlc) -> Bytes) -> bool {
        let may_propose = self.cx.may_propose();
        let Some(replica) = self.replicas.get_mut(&shard).filter(|_| may_propose) else { return false };
        let hlc = replica.writes.proposed_hlc().max(replica.applied.hlc);
        let is_taken = !replica.raft.is_transferring() && replica.group.propose(encode(hlc)).is_ok();
        self.cx.touch(shard);
        is_taken
    }

    /// Proposes a *stamp*: an entry with a fresh HLC and no effects. Returns its index.
    pub(crate) fn stamp(&mut self, shard: ShardId) -> Option<u64> {
        let replica = self.replicas.get_mut(&shard)?;
        self.cx.touch(shard);
        replica.propose_stamp(&mut self.cx)
    }

    /// Evaluates and proposes a maintenance step. Returns its result and the last proposed index; none if the shard cannot take it now.
    pub(crate) fn maintain(&mut self, shard: ShardId, step: &Maintenance) -> Option<(Kept, u64)> {
        let replica = self.replicas.get_mut(&shard)?;
        self.cx.touch(shard);
        Some((replica.run_maintenance(&mut self.cx, step)?, replica.writes.last_proposed()))
    }

    /// Whether any led shard is being handed over, or has a member that could take it.
    pub(crate) fn has_successor(&self) -> bool {
        let mut led = self.replicas.values().filter(|replica| replica.has_other_voters());
        led.any(|replica| replica.raft.is_transferring() || replica.best_successor(&self.cx, |_| true).is_some())
    }

    /// Lets every replica run in this turn, since something that all waited for has happened.
    pub(crate) fn touch_all(&mut self) {
        self.cx.shared.touched.extend(self.replicas.keys().copied());
    }
}
