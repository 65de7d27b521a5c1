//! Commands, messages and the results of work on other threads, on their way to the replicas that they concern.

use super::{
    Maintenance, ShardTurn,
    lifecycle::{damage, divergence, split_child},
    raft::promise,
    read::{barrier::Reading, disk::DiskReadReturn, log},
    replica::Replica,
    write::{durability, holds, queue::Queued, trim},
};
use crate::{
    host::{Command, Event, FilesDone, NotDone, Outcome, PeerMessage, command::is_routed_to},
    limits,
};
use std::sync::{Arc, atomic::Ordering};
use strata_archive::write::log::Position;
use strata_base::{ShardId, StoreId};
use strata_engine::tablet::{Tablet, TabletDigest};
use strata_kv::{
    command::Run,
    connection::{changes, consumer, cross_shard},
};
use strata_raft_group::Place;

impl<T> ShardTurn<'_, T> {
    pub(super) fn on_event(&mut self, event: Event<T>) {
        let has_states = self.cx.node.version > 0 && (self.cx.archive.version > 0 || self.cx.env.settings.tier.is_none());
        assert!(has_states, "a loop neither serves nor cuts its log before it knows the states of control and the archiver");
        match event {
            Event::Tick => self.on_tick(),
            Event::Commands(commands) => commands.into_iter().for_each(|command| self.on_command(command)),
            Event::Messages { from, .. } if !self.cx.node.may_replicate_with(from) => {}
            Event::Messages { from, messages } => {
                self.cx.shared.heard.insert(from, self.cx.env.now.monotonic_ms);
                messages.into_iter().for_each(|message| self.on_message(from, message));
            }
            Event::LogWritten(append) => self.on_log_written(append.number),
            Event::Unreachable(store) => self.on_unreachable(store),
            Event::Flushed { shard, generation, applied } => self.on_flushed(shard, generation, applied),
            Event::SnapshotArrived { shard, from, to, bytes, tablet } => self.on_snapshot_arrived(shard, from, to, &bytes, tablet),
            Event::SnapshotOnItsWay { shard, to, done_bytes, total_bytes } => self.on_snapshot_progress(shard, to, done_bytes, total_bytes),
            Event::SnapshotSent { shard, to, begun_ms, succeeded, is_rejected } => {
                self.on_snapshot_sent(shard, to, begun_ms, succeeded, is_rejected)
            }
            Event::Made(made) => self.on_made(*made),
            Event::Prefetched(prefetched) => self.on_prefetched(*prefetched),
            Event::DiskReadReturned(returned) => self.on_disk_read_returned(returned),
            Event::FrozenRead { shard, value } => self.on_frozen_read(shard, value),
            Event::SlabsUploaded { shard, step } => {
                self.replicas
                    .get_mut(&shard)
                    .into_iter()
                    .for_each(|replica| replica.archive.begin_step(0, Maintenance::MoveOut(step.clone())));
                self.cx.touch(shard);
            }
            Event::TabletDamaged { shard, tablet, reason } => self.on_tablet_damaged(shard, &tablet, reason),
            Event::Files(done) => self.on_files(*done),
            Event::Notifications(notifications) => self.cx.shared.notifications = notifications,
            Event::FlushTablets => self.flush_tablets(),
            _ => unreachable!("the placement gives a shard loop no other event"),
        }
    }

    fn on_files(&mut self, done: FilesDone) {
        match done {
            FilesDone::Digested { shard, index, result } => self.on_digested(shard, index, result),
            FilesDone::CountedForeign { shard, index, result } => {
                if let Some(replica) = self.replicas.get_mut(&shard) {
                    trim::on_counted(replica, &mut self.cx, index, result);
                }
            }
            _ => unreachable!("the placement gives the archiver all other work with files"),
        }
    }

    fn on_message(&mut self, store: StoreId, message: PeerMessage) {
        match message {
            PeerMessage::Raft { shard, from, to, bytes } => self.on_raft_message(store, shard, from, to, &bytes),
            PeerMessage::Gone { shard, peer, epoch } => self.on_gone(shard, peer, epoch),
            PeerMessage::Received { shard, peer, term, index } => {
                if let Some(replica) = self.replicas.get_mut(&shard) {
                    durability::on_receipt(replica, peer, Place { term, index });
                    self.cx.touch(shard);
                }
            }
            PeerMessage::Health(notice) => self.with_replica(notice.shard, |replica, cx| damage::on_notice(replica, cx, store, notice)),
            PeerMessage::History(check) => self.with_replica(check.shard, |replica, cx| divergence::on_check(replica, cx, store, check)),
            PeerMessage::Confirm { round, leads } => self.on_confirm(store, round, leads),
            PeerMessage::Confirmed { round, leads } => self.on_confirmed(store, round, &leads),
            PeerMessage::Promise(asked) => self.with_replica(asked.lead.shard, |replica, cx| promise::keep(replica, cx, store, asked)),
            PeerMessage::Promised(kept) => self.with_replica(kept.lead.shard, |replica, _| promise::on_promised(replica, kept)),
            PeerMessage::AskCommitted { round, shards } => self.on_ask_committed(store, round, shards),
            PeerMessage::Committed { round, led } => self.on_committed(round, &led),
            PeerMessage::Archived { .. } | PeerMessage::OfArchive { .. } => {
                if let Some(PeerMessage::Archived { shard, index, hlc, anchor }) = message.in_archive(self.cx.shared.archive_epoch) {
                    self.on_archived(shard, Position { index, hlc }, anchor);
                }
            }
            _ => unreachable!("the placement gives a shard loop no other message"),
        }
    }

    pub(crate) fn on_command(&mut self, command: Command<T>) {
        let shard = command.shard;
        let deadline_ms = self.cx.env.now.monotonic_ms + limits::COMMAND_DEADLINE_MILLIS;
        let Some(replica) = self.replicas.get_mut(&shard).filter(|replica| replica.stopped.is_some() || replica.group.is_leader()) else {
            let hint = self.hint(shard);
            return self.cx.env.refuse(command.token, NotDone::NotLeader(hint));
        };
        if let Some(reason) = replica.failure() {
            return damage::fail(replica, &mut self.cx, command, reason);
        }
        if !replica.has_room_for(&command.call) || !is_routed_to(command.slots, replica.slots()) {
            return self.cx.env.refuse(command.token, NotDone::Busy);
        }
        if consumer::is_for_host(&command.call) {
            log::on_call(replica, &mut self.cx, command);
            return self.cx.touch(shard);
        }
        if let Some(renewal) = cross_shard::renewal_of(&command.call) {
            holds::apply(replica, renewal, &[], self.cx.env.now.monotonic_ms);
            return self.cx.env.done(command.token, Outcome::Reply(cross_shard::Answer::Noted.into_reply()));
        }
        // Only the queue hands out the tickets of WATCH.
        let is_plain_read =
            !command.call.spec.is_write() && command.call.patience().is_none() && !matches!(command.call.spec.run, Run::Watch(_));
        let is_beside = command.is_beside_queue && is_plain_read;
        let seed = replica.writes.seeds.take(&command.call).unwrap_or_else(|| self.cx.env.rng.u64(..));
        let queued = Queued::new(command, deadline_ms, seed);
        if changes::is_read(&queued.command.call) {
            replica.ask_for_changes(queued, self.cx.env.now.monotonic_ms);
        } else if is_beside {
            replica.reads.push(Reading::Beside(queued));
        } else {
            replica.writes.push(queued);
        }
        self.cx.touch(shard);
    }

    fn hint(&self, shard: ShardId) -> Option<StoreId> {
        match self.replicas.get(&shard) {
            Some(replica) => replica.leader_store(self.cx.node.identity.store),
            None => self.cx.node.routes.by_shard(shard).and_then(|route| route.leader),
        }
    }

    pub(crate) fn on_disk_read_returned(&mut self, returned: DiskReadReturn<T>) {
        match returned {
            DiskReadReturn::Queue(command) => self.on_command(command),
            DiskReadReturn::Evaluated(evaluated) => self.on_evaluated(*evaluated),
            DiskReadReturn::Failed { command, generation, reason } => {
                match self.replicas.get_mut(&command.shard).filter(|replica| replica.generation == generation) {
                    Some(replica) => damage::on_failed_read(replica, &mut self.cx, command, &reason),
                    None => self.cx.env.refuse(command.token, NotDone::Stopped),
                }
            }
        }
    }

    /// A snapshot or a checkpoint has met damage, perhaps in a tablet that was replaced since.
    pub(crate) fn on_tablet_damaged(&mut self, shard: ShardId, tablet: &Arc<dyn Tablet>, reason: String) {
        let replica = self.replicas.get_mut(&shard);
        let is_it = |replica: &&mut Box<Replica<T>>| replica.tablet.as_ref().is_some_and(|current| Arc::ptr_eq(current, tablet));
        if let Some(replica) = replica.filter(is_it) {
            damage::note(replica, &mut self.cx, reason);
        }
    }

    /// The digest of what was held at an entry is there; perhaps another comparison has begun meanwhile, even one of the same number, where its order came
    /// again late.
    pub(crate) fn on_digested(&mut self, shard: ShardId, index: u64, result: Result<TabletDigest, String>) {
        self.cx.node.common.digests.fetch_sub(1, Ordering::Relaxed);
        if let Some(compared) = self.replicas.get_mut(&shard).and_then(|replica| replica.compared.as_mut()) {
            compared.note_digest(index, result);
        }
    }

    pub(crate) fn on_log_written(&mut self, number: u64) {
        self.cx.note_durable(number);
        split_child::answer_recorded(&mut self.cx);
        promise::answer_durable(self.replicas, &mut self.cx);
        for replica in self.replicas.values_mut().filter(|replica| replica.raft.awaits_disk() || replica.writes.has_queued()) {
            replica.release_in_flight(&mut self.cx);
            self.cx.touch(replica.shard);
        }
    }
}
