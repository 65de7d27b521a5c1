//! Raft's messages from other nodes, and what they say about members that were added or removed.

use super::memory;
use crate::{
    host::{
        Effect, PeerMessage, Restart,
        mail::message::Task,
        shard::{ShardTurn, lifecycle::divergence, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use strata_base::{
    Epoch, PeerId, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_raft_group::{Contradiction, RaftGroup, Start, peek};

impl<T> ShardTurn<'_, T> {
    pub(crate) fn on_raft_message(&mut self, from_store: StoreId, shard: ShardId, from: PeerId, to: PeerId, bytes: &Bytes) {
        if !self.replicas.contains_key(&shard) && self.cx.node.may_create_member(shard, bytes) {
            if self.cx.node.coming_children.contains(&shard) {
                return self.cx.shared.children.keep_early(shard, Task::Raft { store: from_store, from, to, bytes: bytes.clone() });
            }
            self.await_snapshot(shard, to);
        }
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if replica.group.peer() < to && peek::is_from_leader(bytes) {
            // A store has one member of a shard, and ids rise: ours was removed, and another one put in its place.
            divergence::remove_unless_diverged(replica, &mut self.cx);
        }
        if replica.descriptor.is_none() && replica.group.peer() == to && peek::is_from_leader(bytes) {
            replica.raft.led_tick = self.cx.env.tick;
        }
        if replica.group.peer() != to
            || replica.stopped.is_some()
            || replica.recovery.is_silent()
            || (planted(Mistake::DamagedReplicaSilent) && replica.damage.is_damaged())
            || replica.repair.drops(bytes)
        {
            return;
        }
        let epoch = replica.descriptor.as_ref().map(|descriptor| descriptor.epoch);
        if replica.descriptor.as_ref().is_none_or(|descriptor| descriptor.store_of(from).is_none()) {
            // A member that was added after the last entry applied here may lead already, or ask for the vote that it needs.
            if !planted(Mistake::StrangersUnanswered) {
                replica.raft.correspondents.insert(from, from_store);
            }
            if let Some(epoch) = epoch.filter(|_| replica.group.is_settled())
                && peek::is_vote_request(bytes)
            {
                // Or it was removed, and does not know: it can tell by the epoch.
                self.cx.env.queue_message(from_store, PeerMessage::Gone { shard, peer: from, epoch });
            }
        }

        // Such a replica could not serve as a leader, and cannot cut its log.
        let is_unwritable = replica.damage.write_failure.is_some();
        if is_unwritable && peek::is_transfer(bytes) {
            return;
        }
        let is_full = replica.is_full(&self.cx) || memory::is_log_behind(&self.cx, bytes.len());
        if (is_full || (is_unwritable && self.cx.node.is_reserve_spent())) && peek::is_append(bytes) {
            // Its leader sees by the next heartbeat what is missing, and sends it again.
            return;
        }
        self.cx.shared.floors.hear(shard, bytes);
        match replica.group.receive_within(bytes, &mut self.cx.shared.memory.readable_bytes) {
            Ok(()) => {}
            // This shard has kept its leader, and so can replace the replica. Others need the store, which a quarantine would take again.
            Err(Contradiction::Forgotten(index)) if self.cx.node.has_accepted_loss && !planted(Mistake::AcceptedLossQuarantined) => {
                replica.stop(&mut self.cx, format!("its log has lost entry {index}, which the leader has: replace this replica"));
            }
            Err(Contradiction::Forgotten(index)) => {
                let reason =
                    format!("the Raft log was rolled back or cut: it lacks entry {index} of shard {shard}, which it had acknowledged");
                self.cx.env.effects.push(Effect::Restart(Restart::Quarantine(reason)));
            }
            Err(Contradiction::Overwritten(index)) => divergence::begin(replica, &mut self.cx, index),
        }
        self.cx.touch(shard);
    }

    /// A leader speaks to a member that is not here: it was added, and its snapshot will come. Ids are never used again, so one that was
    /// removed stays away.
    fn await_snapshot(&mut self, shard: ShardId, peer: PeerId) {
        if self.gone.get(&shard).is_some_and(|gone| *gone >= peer)
            || self.cx.node.identity.membership.is_none()
            || self.cx.node.is_dropped(shard)
        {
            return;
        }
        // What is being restored here has its files in the place where the snapshot's would go.
        if self.cx.archive.restoring.contains(&shard) && !planted(Mistake::SnapshotAmidRestore) {
            return;
        }
        // It was ordered, and will be here soon.
        if self.creations.contains_key(&shard) {
            return;
        }
        let (settings, log) = (self.cx.raft_settings(), self.cx.log_reader(shard));
        let group = RaftGroup::new(settings, Start::awaiting_snapshot(peer), log).expect("a member without state is consistent");
        self.replicas.insert(shard, Box::new(Replica::new(shard, group)));
    }

    /// The leader of a shard tells which stores have its members, and others go: those that applied their removal, and those that missed it and know
    /// nobody any more who is left. Not before: while a majority of those that stay has not heard that the change ended, the next election may need
    /// the vote of a member that leaves. So leaders tell where they are settled ([`RaftGroup::is_settled`]).
    pub(crate) fn notice_removal(&mut self, shard: ShardId, epoch: Epoch, term: u64) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        // A replica that awaits its first snapshot, or whose tablet does not open, knows no epoch. If it were a member, that leader would have
        // spoken to it long ago. But a leader of an earlier term may be from before it joined.
        let unled_ticks = if replica.stopped.is_some() { self.cx.env.tick - replica.raft.led_tick } else { replica.group.unled_ticks() };
        let unled_ms = unled_ticks * self.cx.env.settings.tick_millis;
        let is_forgotten = unled_ms >= limits::LEADERLESS_MILLIS && term >= replica.group.term();
        if replica.descriptor.as_ref().map_or(is_forgotten, |descriptor| descriptor.epoch <= epoch) && !planted(Mistake::RemovedStays) {
            divergence::remove_unless_diverged(replica, &mut self.cx);
        }
    }

    pub(crate) fn on_gone(&mut self, shard: ShardId, peer: PeerId, epoch: Epoch) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if replica.group.peer() == peer
            && replica.descriptor.as_ref().is_some_and(|descriptor| descriptor.epoch < epoch)
            && !planted(Mistake::RemovedStays)
        {
            divergence::remove_unless_diverged(replica, &mut self.cx);
            self.cx.touch(shard);
        }
    }

    pub(crate) fn on_unreachable(&mut self, store: StoreId) {
        for replica in self.replicas.values_mut() {
            let peer =
                replica.descriptor.as_ref().and_then(|known| known.stores.iter().find(|(_, at)| *at == store).map(|(peer, _)| *peer));
            if let Some(peer) = peer {
                replica.group.unreachable(peer);
                self.cx.touch(replica.shard);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::host_with_voters;

    #[test]
    fn a_stopped_replica_without_a_tablet_goes_once_no_leader_speaks_to_it() {
        let (mut host, shard) = (host_with_voters(3), ShardId(1));
        let replica = host.first_loop_mut().replicas.get_mut(&shard).expect("it is there");
        (replica.tablet, replica.descriptor, replica.stopped) = (None, None, Some("its log cannot be read".to_owned()));
        let patience = limits::LEADERLESS_MILLIS / host.env().settings.tick_millis;
        // Field 1, the type, is MsgHeartbeat.
        let heartbeat = Bytes::from_static(&[8, 8]);
        host.env().tick = patience;
        host.shards().on_raft_message(StoreId(2), shard, PeerId(2), PeerId(1), &heartbeat);
        for (tick, goes) in [(2 * patience - 1, false), (2 * patience, true)] {
            host.env().tick = tick;
            host.shards().notice_removal(shard, Epoch(9), 9);
            assert_eq!(host.first_loop().replicas[&shard].raft.is_removed(), goes);
        }
    }
}
