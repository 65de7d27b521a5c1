//! From a group's ready to effects: appends, messages, committed entries.

use crate::{
    bridge::to_stored,
    host::{
        Effect, PeerMessage,
        shard::{context::LoopContext, lifecycle::repair, replica::Replica, write::durability},
    },
    limits,
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};
use strata_engine::log::{LogState, ReplicaBatch};
use strata_raft_group::{Message, Ready, peek};

/// A ready that waits for the disk.
pub(super) struct InFlight {
    pub(super) ready: u64,
    /// The append that makes it durable; `None` where nothing of its own needs to be.
    pub(crate) write: Option<u64>,
    /// That of its hard state, if it has one.
    term: Option<u64>,
    pub(super) messages: Vec<Message>,
}

impl<T> Replica<T> {
    /// Takes everything that the group has to say.
    pub(crate) fn take_readies(&mut self, cx: &mut LoopContext<'_, T>) {
        // A repair replays minutes of log. One ready at a time leaves the loop to other replicas.
        let mut readies_left = if self.repair.is_replaying() { 1 } else { usize::MAX };
        while readies_left > 0 && self.raft.installing.is_none() && self.group.has_ready() && self.stopped.is_none() {
            // A stalled tablet leaves committed entries in the log, while messages and appends go on.
            let is_full = self.is_full(cx);
            readies_left = if is_full { 0 } else { readies_left - 1 };
            let mut ready = if is_full { self.group.ready_without_committed() } else { self.group.ready() };
            self.watch_log(cx);
            if self.stopped.is_some() {
                return;
            }
            let messages = std::mem::take(&mut ready.messages);
            self.send_messages(cx, messages);
            match ready.snapshot.take() {
                Some(install) => self.begin_install(cx, install, ready),
                None => self.finish_ready(cx, ready),
            }
        }
    }

    /// Writes and applies what a ready has, behind its snapshot if it had one.
    pub(super) fn finish_ready(&mut self, cx: &mut LoopContext<'_, T>, mut ready: Ready) {
        let committed = std::mem::take(&mut ready.committed);
        self.take_append(cx, ready);
        if !committed.is_empty() && !repair::skip(self, &committed) {
            self.apply(cx, committed);
        }
    }

    /// Stops a replica whose log could not be read: what its group says since then counts for nothing.
    pub(crate) fn watch_log(&mut self, cx: &mut LoopContext<'_, T>) {
        if let Some(reason) = self.group.log_failure().map(ToString::to_string) {
            self.stop(cx, reason);
        }
    }

    fn take_append(&mut self, cx: &mut LoopContext<'_, T>, mut ready: Ready) {
        self.answer_heartbeats_early(cx, &mut ready.after_persist);
        let term = ready.append.hard_state.map(|hard_state| hard_state.term);
        let has_install = cx.shared.appends.ends_with_cut(self.shard);
        if ready.append.is_empty() && !has_install {
            // A commit index alone is never worth an append: after a crash it is at least what the tablet has applied.
            self.raft.lazy_hard_state = ready.append.hard_state.or(self.raft.lazy_hard_state.take());
            self.raft.in_flight.push_back(InFlight { ready: ready.number, write: None, term, messages: ready.after_persist });
            self.release_in_flight(cx);
            return;
        }
        ready.append.entries.last().into_iter().for_each(|last| durability::report_receipt(self, cx, last));
        let mut batch = ReplicaBatch { shard: self.shard, ..ReplicaBatch::default() };
        batch.entries = ready.append.entries.into_iter().map(to_stored).collect();
        self.raft.copies.appended(batch.entries.len(), || batch.entries.iter().map(|entry| entry.data.len() as u64).sum());
        let hard_state = ready.append.hard_state.or(self.raft.lazy_hard_state.take());
        if let Some(hard_state) = hard_state.filter(|_| !planted(Mistake::HardStateForgotten)) {
            batch.states.push((LogState::HardState, hard_state.encode()));
        }
        self.raft.lazy_hard_state = None;
        if !self.raft.is_recorded {
            self.raft.is_recorded = true;
            batch.states.extend(self.records(cx.shared.archive_epoch));
        }
        cx.append(batch, (ready.append.must_sync && !planted(Mistake::AppendUnsynced)) || has_install);
        let write = Some(cx.next_write());
        if planted(Mistake::SendBeforeSync) {
            self.send_messages(cx, std::mem::take(&mut ready.after_persist));
        }
        self.raft.in_flight.push_back(InFlight { ready: ready.number, write, term, messages: ready.after_persist });
    }

    /// Sends the answers to heartbeats ahead of a slow sync, or the leader would miss its quorum and step down. They promise only the term.
    /// Behind a stalled sync they wait again, since each of them makes the leader send more.
    fn answer_heartbeats_early(&mut self, cx: &mut LoopContext<'_, T>, messages: &mut Vec<Message>) {
        let ticks = cx.shared.appends.unsynced_ticks();
        let is_slow = ticks >= limits::HEARTBEAT_TICKS && ticks * cx.env.settings.tick_millis < limits::STALLED_SYNC_MILLIS;
        if is_slow && self.raft.durable_term == Some(self.group.term()) {
            let answers = messages.extract_if(.., |message| peek::is_heartbeat_response(&Bytes::copy_from_slice(&message.bytes)));
            self.send_messages(cx, answers.collect());
        }
    }

    /// Tells the group which readies are durable, and sends what waited for that.
    pub(crate) fn release_in_flight(&mut self, cx: &mut LoopContext<'_, T>) {
        let done = cx.shared.appends.durable();
        while let Some(in_flight) = self.raft.in_flight.pop_front_if(|front| front.write.is_none_or(|write| write <= done)) {
            self.group.persisted(in_flight.ready);
            self.raft.durable_term = in_flight.term.or(self.raft.durable_term);
            self.send_messages(cx, in_flight.messages);
        }
    }

    fn send_messages(&mut self, cx: &mut LoopContext<'_, T>, messages: Vec<Message>) {
        for message in messages {
            let Some(to) = self.store_of(message.to.0) else { continue };
            let bytes = cx.shared.floors.attach(self.shard, Bytes::from(message.bytes));
            if let (Some(holds), Some(tablet)) = (message.snapshot, &self.tablet) {
                let (shard, from_peer, tablet) = (self.shard, self.group.peer(), Arc::clone(tablet));
                self.raft.copies.begin(message.to, holds, cx.env.now.monotonic_ms);
                let (generation, begun_ms, to_peer) = (self.generation, cx.env.now.monotonic_ms, message.to);
                cx.env.effects.push(Effect::SendSnapshot { to, shard, from_peer, to_peer, bytes, tablet, generation, begun_ms });
            } else {
                cx.env.queue_message(to, PeerMessage::Raft { shard: self.shard, from: self.group.peer(), to: message.to, bytes });
            }
        }
    }

    /// Where a member lies. A replica without a descriptor answers those it heard from.
    pub(super) fn store_of(&self, peer: u64) -> Option<StoreId> {
        let peer = strata_base::PeerId(peer);
        let known = self.descriptor.as_ref().and_then(|descriptor| descriptor.store_of(peer));
        known.or_else(|| self.raft.correspondents.get(&peer).copied())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor::ReplicaRecord, host::testing::host_over};
    use strata_archive::write::log::Position;
    use strata_base::{Hlc, PeerId};

    #[test]
    fn a_log_that_a_snapshot_began_writes_down_how_far_it_is_archived() {
        let here = ReplicaRecord::Here {
            peer: PeerId(1),
            generation: 0,
            truncated_index: 100,
            truncated_term: 1,
            archived_index: 0,
            archived_hlc: Hlc::ZERO,
        };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        for (archived, is_written_anew) in [(50, true), (150, true), (200, false)] {
            host.first_loop_mut().replicas.get_mut(&shard).expect("it is here").raft.is_recorded = true;
            host.shards().on_archived(shard, Position { index: archived, hlc: Hlc::from_millis(1) }, None);
            assert_eq!(
                host.first_loop().replicas[&shard].raft.is_recorded,
                !is_written_anew,
                "archived up to {archived}, and it begins behind 100"
            );
        }
    }
}
