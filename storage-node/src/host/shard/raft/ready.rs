//! From a group's ready to effects: appends, messages, committed entries.

use crate::{
    bridge::to_stored,
    host::{
        Effect, PeerMessage,
        shard::{
            context::LoopContext,
            replica::{InFlight, Replica},
        },
    },
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};
use strata_engine::log::{LogState, ReplicaBatch};
use strata_raft_group::{Message, Ready};

impl<T> Replica<T> {
    /// Takes everything that the group has to say.
    pub(crate) fn take_readies(&mut self, cx: &mut LoopContext<'_, T>) {
        while self.installing.is_none() && self.group.has_ready() && self.stopped.is_none() {
            let mut ready = self.group.ready();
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
        if !committed.is_empty() {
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
        let has_install = cx.shared.appends.ends_with_cut(self.shard);
        if ready.append.is_empty() && !has_install {
            // A commit index alone is never worth an append: after a crash it is at least what the tablet has applied.
            self.lazy_hard_state = ready.append.hard_state.or(self.lazy_hard_state.take());
            self.in_flight.push_back(InFlight { ready: ready.number, write: None, messages: ready.after_persist });
            self.release_in_flight(cx);
            return;
        }
        let mut batch = ReplicaBatch { shard: self.shard, ..ReplicaBatch::default() };
        batch.entries = ready.append.entries.into_iter().map(to_stored).collect();
        self.copies.appended(batch.entries.len(), || batch.entries.iter().map(|entry| entry.data.len() as u64).sum());
        let hard_state = ready.append.hard_state.or(self.lazy_hard_state.take());
        if let Some(hard_state) = hard_state.filter(|_| !planted(Mistake::HardStateForgotten)) {
            batch.states.push((LogState::HardState, hard_state.encode()));
        }
        self.lazy_hard_state = None;
        if !self.is_recorded {
            self.is_recorded = true;
            batch.states.push((LogState::Replica, self.record().encode()));
        }
        cx.append(batch, (ready.append.must_sync && !planted(Mistake::AppendUnsynced)) || has_install);
        let write = Some(cx.next_write());
        if planted(Mistake::SendBeforeSync) {
            self.send_messages(cx, std::mem::take(&mut ready.after_persist));
        }
        self.in_flight.push_back(InFlight { ready: ready.number, write, messages: ready.after_persist });
    }

    /// Tells the group which readies are durable, and sends what waited for that.
    pub(crate) fn release_in_flight(&mut self, cx: &mut LoopContext<'_, T>) {
        let done = cx.shared.appends.durable();
        while let Some(in_flight) = self.in_flight.pop_front_if(|front| front.write.is_none_or(|write| write <= done)) {
            self.group.persisted(in_flight.ready);
            self.send_messages(cx, in_flight.messages);
        }
    }

    fn send_messages(&mut self, cx: &mut LoopContext<'_, T>, messages: Vec<Message>) {
        for message in messages {
            let Some(to) = self.store_of(message.to.0) else { continue };
            let bytes = Bytes::from(message.bytes);
            if let (Some(holds), Some(tablet)) = (message.snapshot, &self.tablet) {
                let (shard, from_peer, tablet) = (self.shard, self.group.peer(), Arc::clone(tablet));
                self.copies.begin(message.to, holds, cx.env.now.monotonic_ms);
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
        known.or_else(|| self.correspondents.get(&peer).copied())
    }
}
