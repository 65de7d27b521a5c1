//! What control and the archiver tell a shard loop: the state of the node, and tasks.

use super::{
    ShardTurn,
    catch_up::hear_led,
    context::LoopContext,
    lifecycle::{recovery, split, split_child},
    replica::Replica,
    status::Usage,
};
use crate::{
    agreement::{Agreement, AgreementKind, Comparison},
    host::{
        Health,
        event::{no_such_shard, refused},
        mail::message::{Feed, Proposal, Task},
        node_state::NodeState,
    },
};
use bytes::Bytes;
use strata_base::{
    Hlc, PeerId, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::log::sync_history;
use strata_node_api::{Answer, RefusalClass};

impl<T> ShardTurn<'_, T> {
    /// Acts on what has changed in the state of the node.
    pub(crate) fn on_node_state(&mut self, before: &NodeState) {
        let node = self.cx.node;
        let others = node.usage.iter().enumerate().filter(|(number, _)| *number != self.cx.shared.number);
        self.cx.shared.others = others.fold(Usage::default(), |sum, (_, usage)| sum.plus(*usage));
        if node.clock.was_stepped_since(&before.clock) {
            let has_evaluated = before.is_time_known && self.replicas.values().any(|replica| replica.is_serving());
            assert!(!has_evaluated, "the time of a shard is not stepped while it serves");
            self.keep_leases();
        }
        if node.routes.catalog().version != before.routes.catalog().version {
            self.replicas.values().for_each(|replica| replica.tell_level(node.routes.catalog().feature_level));
            self.cx.shared.closing.clear();
            self.close_shards();
        }
        if node.disk.log_bytes != before.disk.log_bytes {
            self.measure_log();
        }
        // Peers remember only syncs of the log, so without one they would not notice that an epoch or a ban was rolled back.
        let has_promised = node.identity.epoch != before.identity.epoch || node.identity.banned != before.identity.banned;
        if has_promised && self.cx.shared.number == 0 && node.quarantine.is_none() && node.others().next().is_some() {
            self.cx.append(sync_history::placeholder(), true);
            self.cx.write_log();
        }
        let awaited = |node: &NodeState| (node.identity.is_published, node.is_time_known, node.is_stepping);
        if awaited(node) != awaited(before) {
            self.cx.shared.touched.extend(self.replicas.keys());
        }
    }

    pub(crate) fn on_task(&mut self, shard: ShardId, task: Task) {
        match task {
            Task::Create { ticket, descriptor, restored } => {
                if let (Err(refusal), Some(ticket)) = (self.create_shard(ticket, *descriptor, restored), ticket) {
                    self.cx.env.answer(ticket, refusal);
                }
            }
            Task::CreateChild(child) => split_child::create(self, *child),
            Task::ChildCreated { child, failure } => self.with_replica(shard, |parent, cx| split::on_child(parent, cx, child, failure)),
            Task::ForceMembers { ticket, shard_epoch, accepted_hole } => self.answer(ticket, |shards| {
                shards
                    .replicas
                    .get_mut(&shard)
                    .map_or_else(|| no_such_shard(shard), |replica| recovery::order(replica, &shards.cx, shard_epoch, accepted_hole))
            }),
            Task::ArchivedEntries(entries) => self.with_replica(shard, |replica, cx| recovery::adopt(replica, cx, entries)),
            Task::ArchiveEnd(end) => self.with_replica(shard, |replica, cx| recovery::finish(replica, cx, *end)),
            Task::Discard(tablet) => self.discard_built(shard, tablet),
            Task::Transfer { ticket, to } => self.answer(ticket, |shards| shards.order_transfer(shard, to)),
            Task::ChangeMembers { ticket, shard_epoch, changes } => {
                self.answer(ticket, |shards| shards.change_members(shard, shard_epoch, &changes))
            }
            Task::Compare { ticket, comparison } => self.answer(ticket, |shards| shards.order_comparison(shard, comparison)),
            Task::Propose { term, proposal } => self.on_proposal(shard, term, proposal),
            Task::Raft { store, from, to, bytes } => self.on_raft_message(store, shard, from, to, &bytes),
            Task::Removed(epoch, term) => self.notice_removal(shard, epoch, term),
            Task::Led(led) => self.replicas.get_mut(&shard).into_iter().for_each(|replica| hear_led(replica, led)),
            Task::FreeLog => self.free_log(shard),
            Task::Archived(position, anchor) => self.note_archived(shard, position, anchor),
            Task::Released(index) => self.replicas.get_mut(&shard).into_iter().for_each(|replica| replica.archive.release(index)),
            Task::Thawed(stub, answered) => self.on_thawed(shard, stub, &answered),
        }
    }

    pub(super) fn with_replica(&mut self, shard: ShardId, act: impl FnOnce(&mut Replica<T>, &mut LoopContext<'_, T>)) {
        if let Some(replica) = self.replicas.get_mut(&shard) {
            act(replica, &mut self.cx);
            self.cx.touch(shard);
        }
    }

    fn answer(&mut self, ticket: u64, obey: impl FnOnce(&mut Self) -> Answer) {
        let answer = obey(self);
        self.cx.env.answer(ticket, answer);
    }

    /// The archiver gets no answer to a stamp or a step of a term that has ended: it hears of that end.
    fn on_proposal(&mut self, shard: ShardId, term: u64, proposal: Proposal) {
        let leader = self.replicas.get_mut(&shard).filter(|replica| replica.group.is_leader());
        let leader = leader.filter(|replica| replica.group.term() == term || planted(Mistake::TaskOfOtherTerm));
        let led_in = leader.as_ref().map(|replica| replica.group.term());
        match proposal {
            Proposal::Catalog { ticket: None, number, document } => {
                if led_in.is_some() {
                    self.propose_agreement(shard, AgreementKind::Catalog, number, document);
                }
            }
            Proposal::Catalog { ticket: Some(ticket), number, document } => self.answer(ticket, |shards| match led_in {
                Some(_) if shards.propose_agreement(shard, AgreementKind::Catalog, number, document) => Answer::Accepted,
                Some(_) => refused(RefusalClass::NotReady, "the first shard takes no entries now"),
                None => refused(RefusalClass::NotLeader, "this node does not lead the first shard"),
            }),
            Proposal::Document { kind, number, document } => {
                let number = self.cx.shared.archive_epoch.qualify(number);
                let taken_in = led_in.filter(|_| self.propose_agreement(shard, kind, number, document));
                self.cx.feed(Feed::Proposed { shard, kind, term, taken_in });
            }
            Proposal::Stamp => {
                if let Some(index) = leader.and_then(|replica| replica.propose_stamp(&mut self.cx)) {
                    self.cx.feed(Feed::Stamped { shard, index });
                }
            }
            Proposal::Step { attempt, step } => {
                if let Some(replica) = leader {
                    replica.archive.begin_step(attempt, step);
                }
            }
        }
        self.cx.touch(shard);
    }

    fn order_transfer(&mut self, shard: ShardId, to: PeerId) -> Answer {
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
        if replica.damage.health_of(to) != Health::Sound {
            return refused(RefusalClass::NotReady, format!("peer {to} of shard {shard} is damaged: wait for its repair"));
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
}
