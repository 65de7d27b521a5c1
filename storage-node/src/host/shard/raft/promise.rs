//! Promises: an idle leader tells the readers of its stream that no write will come up to an HLC, and logs nothing for it.
//!
//! ```text
//!  leader                                  voter
//!  Promise { term, hlc }     ───────────►  raises its floor, and its table's bound on the disk
//!  Promised { term, hlc }    ◄───────────  once that bound is durable
//!  a quorum has answered, and all earlier entries are applied: readers are told
//! ```
//!
//! - Each vote carries the voter's floor, and a new leader writes above all that it was sent. Two quorums share a voter, so a promise binds
//!   every later leader, whatever its clock shows.
//! - One durable bound serves all shards of a table, and lasts for several promises. After a restart it is the floor of each.
//! - New voters know no floor. So the leader logs its own before the members change, and promises nothing meanwhile.

use crate::{
    change_stream::limits,
    host::{
        LeadTerm, PeerMessage, Promise,
        env::ReadOnlyLog,
        shard::{context::LoopContext, replica::Replica},
    },
};
use bytes::{Buf, Bytes};
use std::collections::BTreeMap;
use strata_archive::limits::CLOCK_ERROR_MS;
use strata_base::{
    FeatureLevel, Hlc, PeerId, ShardId, StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_engine::log::{LogState, ReplicaBatch};
use strata_raft_group::vote;

/// What the voters of a loop have promised.
#[derive(Default)]
pub(crate) struct Floors {
    /// The highest promise that each shard is known to have made.
    floors: BTreeMap<ShardId, Hlc>,
    /// The bound of each table, and the append that makes it durable.
    bounds: BTreeMap<TableId, (Hlc, u64)>,
    /// The answer of each shard that waits for an append, and its receiver.
    owed: BTreeMap<ShardId, (u64, StoreId, Promise)>,
}

/// The promises of a leader in its term.
#[derive(Default)]
pub(crate) struct Promises {
    /// The last one that a quorum has kept. Every entry up to it is applied.
    given: Hlc,
    open: Option<Open>,
}

struct Open {
    hlc: Hlc,
    /// The last entry proposed before it, which must be applied first.
    after: u64,
    kept_by: Vec<PeerId>,
    /// When an entry takes its place, in monotonic milliseconds.
    until_ms: u64,
}

impl Floors {
    pub(crate) fn of(&self, shard: ShardId) -> Hlc {
        self.floors.get(&shard).copied().unwrap_or_default()
    }

    fn raise(&mut self, shard: ShardId, hlc: Hlc) {
        if hlc > self.of(shard) {
            self.floors.insert(shard, hlc);
        }
    }

    /// Reads the bounds of all loops, since shards may have moved between them. A replica that cannot name its table takes the highest.
    pub(crate) fn load(&mut self, log: &ReadOnlyLog, replicas: impl Iterator<Item = (ShardId, Option<TableId>)>) {
        let records = log.shards().into_iter().filter_map(|shard| PromiseBound::decode(&log.state(shard, LogState::Promised)?));
        for PromiseBound(table, hlc) in records.filter(|_| !planted(Mistake::PromisesForgotten)) {
            let (bound, _) = self.bounds.entry(table).or_default();
            *bound = hlc.max(*bound);
        }
        for (shard, table) in replicas {
            let bounds = self.bounds.iter().filter(|(of, _)| table.is_none_or(|table| table == **of));
            self.raise(shard, bounds.map(|(_, (bound, _))| *bound).max().unwrap_or_default());
        }
    }

    pub(crate) fn forget(&mut self, shard: ShardId) {
        self.floors.remove(&shard);
        self.owed.remove(&shard);
    }

    /// Adds the floor to a Raft message, if that is a vote.
    pub(super) fn attach(&self, shard: ShardId, message: Bytes) -> Bytes {
        match self.floors.get(&shard) {
            Some(floor) if !planted(Mistake::VoteWithoutPromise) => vote::with_number(message, floor.as_u64()),
            _ => message,
        }
    }

    /// Takes the floor from a Raft message, if that is a vote.
    pub(super) fn hear(&mut self, shard: ShardId, message: &Bytes) {
        vote::number_of(message).into_iter().for_each(|floor| self.raise(shard, Hlc::from_u64(floor)));
    }
}

/// What a voter stores of its promises: none in a table exceeds an HLC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PromiseBound(TableId, Hlc);

impl PromiseBound {
    /// `table(4) hlc(8)`.
    pub fn encode(&self) -> Bytes {
        [&self.0.0.to_be_bytes()[..], &self.1.as_u64().to_be_bytes()].concat().into()
    }

    /// None if the record is too short.
    pub fn decode(mut record: &[u8]) -> Option<PromiseBound> {
        Some(PromiseBound(TableId(record.try_get_u32().ok()?), Hlc::from_u64(record.try_get_u64().ok()?)))
    }
}

/// On a leader: no entry that it has yet to apply, and none of a later leader, has an HLC up to this one.
pub(in crate::host::shard) fn closed<T>(replica: &mut Replica<T>) -> Hlc {
    let (promises, configuration) = (&mut replica.writes.stream.promises, replica.group.configuration());
    let is_kept = |open: &Open| configuration.is_quorum(&open.kept_by) || planted(Mistake::PromiseUnkept);
    let is_applied = |open: &Open| open.after <= replica.applied.index || planted(Mistake::PromiseBeforeApply);
    if let Some(open) = promises.open.take_if(|open| is_kept(open) && is_applied(open)) {
        promises.given = open.hlc;
    }
    promises.given.max(replica.applied.hlc)
}

/// Asks the voters to keep the shard's time, or asks again. The leader must be free to evaluate. Returns false where it takes an entry instead.
pub(in crate::host::shard) fn ask<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) -> bool {
    let (now_ms, monotonic_ms) = (cx.env.now_ms, cx.env.now.monotonic_ms);
    let is_overdue = replica.writes.stream.promises.open.take_if(|open| open.until_ms <= monotonic_ms).is_some();
    if is_overdue || cx.node.routes.catalog().feature_level < FeatureLevel::PROMISES || replica.group.is_changing() || !cx.may_propose() {
        return false;
    }
    let (hlc, after) = (replica.writes.raise_hlc(Hlc::from_millis(now_ms)), replica.writes.last_proposed());
    // A restart would carry a time far ahead to the other shards of the table, and expire their keys.
    let Some(descriptor) = replica.descriptor.as_ref().filter(|_| hlc.millis() <= now_ms + CLOCK_ERROR_MS) else { return false };
    let fresh = || Open { hlc, after, kept_by: Vec::new(), until_ms: monotonic_ms + limits::PROMISE_PATIENCE_MILLIS };
    let Open { hlc, kept_by, .. } = replica.writes.stream.promises.open.get_or_insert_with(fresh);
    let promise = |peer| Promise { lead: LeadTerm { shard: replica.shard, peer, term: replica.group.term() }, hlc: *hlc };
    let (own, is_asked) = (promise(replica.group.peer()), |peer| replica.group.configuration().is_voter(peer) && !kept_by.contains(&peer));
    for (peer, store) in descriptor.stores.iter().filter(|(peer, _)| *peer != own.lead.peer && is_asked(*peer)) {
        cx.env.queue_message(*store, PeerMessage::Promise(promise(*peer)));
    }
    keep(replica, cx, cx.node.identity.store, own);
    true
}

/// A voter keeps a promise, unless it may have voted for a later leader already.
pub(in crate::host::shard) fn keep<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, leader: StoreId, promise: Promise) {
    let Promise { lead: LeadTerm { shard, peer, term }, hlc } = promise;
    let is_asked = replica.stopped.is_none() && (replica.group.peer(), replica.group.term()) == (peer, term);
    let Some(table) = replica.descriptor.as_ref().map(|descriptor| descriptor.table).filter(|_| is_asked) else { return };
    cx.shared.floors.raise(shard, hlc);
    let (mut bound, mut append) = cx.shared.floors.bounds.get(&table).copied().unwrap_or_default();
    if bound < hlc {
        (bound, append) = (Hlc::from_millis(hlc.millis() + limits::PROMISE_BOUND_MILLIS), cx.next_write());
        cx.shared.floors.bounds.insert(table, (bound, append));
        cx.append(
            ReplicaBatch { shard, states: vec![(LogState::Promised, PromiseBound(table, bound).encode())], ..ReplicaBatch::default() },
            true,
        );
    }
    if append <= cx.shared.appends.durable() {
        answer(replica, cx, leader, promise);
    } else {
        cx.shared.floors.owed.insert(shard, (append, leader, promise));
    }
}

fn answer<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>, leader: StoreId, promise: Promise) {
    if leader == cx.node.identity.store {
        on_promised(replica, promise)
    } else {
        cx.env.queue_message(leader, PeerMessage::Promised(promise))
    }
}

/// A voter has kept a promise.
pub(in crate::host::shard) fn on_promised<T>(replica: &mut Replica<T>, Promise { lead, hlc }: Promise) {
    let is_awaited = |open: &&mut Open| lead.term == replica.group.term() && open.hlc <= hlc && !open.kept_by.contains(&lead.peer);
    if let Some(open) = replica.writes.stream.promises.open.as_mut().filter(is_awaited) {
        open.kept_by.push(lead.peer);
    }
}

/// Before a change of members: proposes an entry above the floor, if the log needs one. Returns false if that is not possible now.
pub(super) fn log_floor<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) -> bool {
    let is_needless = cx.shared.floors.of(replica.shard) <= replica.applied.hlc || replica.is_closed() || replica.group.is_changing();
    // A full disk does not stop this entry, since moving the replica may be the remedy.
    is_needless || replica.force_stamp(cx).is_some()
}

/// Sends the answers whose bounds have become durable.
pub(in crate::host::shard) fn answer_durable<T>(replicas: &mut BTreeMap<ShardId, Box<Replica<T>>>, cx: &mut LoopContext<'_, T>) {
    let durable = cx.shared.appends.durable();
    let due: Vec<_> = cx.shared.floors.owed.extract_if(.., |_, (append, ..)| *append <= durable).collect();
    for (shard, (_, leader, promise)) in due {
        replicas.get_mut(&shard).into_iter().for_each(|replica| answer(replica, cx, leader, promise));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::Leader;
    use strata_base::Epoch;
    use strata_node_api::{Answer, Member, MemberChange, MemberRole};

    #[test]
    fn the_log_passes_all_promises_before_the_members_change() {
        let (mut leader, shard) = (Leader::new(), ShardId(1));
        let promised = Hlc::from_millis(leader.now_ms + 300);
        leader.host.first_loop_mut().shared.floors.raise(shard, promised);
        leader.host.first_loop_mut().replicas.get_mut(&shard).expect("it was created").writes.raise_hlc(promised);
        let member = Member { peer: PeerId(2), store: StoreId(2), role: MemberRole::Learner };
        assert_eq!(leader.host.shards().change_members(shard, Epoch(1), &[MemberChange::Put { member }]), Answer::Accepted);
        leader.tick();
        assert!(leader.host.first_loop().replicas[&shard].applied.hlc > promised);
    }

    #[test]
    fn records_of_version_1_mean_what_they_meant() {
        strata_golden::check_fixture("testdata/format/v1/promise_bounds.txt", |encoding| {
            format!("{:?}", PromiseBound::decode(&strata_golden::unhex(encoding)))
        });
    }

    #[test]
    fn the_stored_bound_keeps_its_format() {
        const RECORD: &[u8] = b"\0\0\0\x07\0\0\0\0\0\x28\0\0";
        let bound = PromiseBound(TableId(7), Hlc::from_millis(40));
        assert_eq!((LogState::Promised as u8, &bound.encode()[..], PromiseBound::decode(RECORD)), (7, RECORD, Some(bound)));
    }
}
