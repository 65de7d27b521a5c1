//! Which shard loop has which shard, and so which machine an event is for.
//!
//! A shard keeps its loop for the life of the process, also when its replica goes and another one comes. Shard ids are hashes, so `id % loops`
//! would be uneven: control chooses. Nothing of this is stored or told to other nodes, so each start may have another number of loops.

use super::{AppendId, Event, FilesDone, HealthNotice, HistoryCheck, HostSettings, MachineId, PeerMessage};
use std::collections::BTreeMap;
use strata_base::{ShardId, TableId};

/// The loops of shards.
#[derive(Clone, Debug)]
pub struct Placement {
    loops: usize,
    has_archiver: bool,
    shards: BTreeMap<ShardId, usize>,
}

impl Placement {
    /// Deals shards to the loops in turn.
    pub(super) fn new(settings: &HostSettings, shards: Vec<ShardId>) -> Placement {
        assert!(settings.loops > 0, "a node has a shard loop");
        let shards = shards.into_iter().zip((0..settings.loops).cycle()).collect();
        Placement { loops: settings.loops, has_archiver: settings.tier.is_some(), shards }
    }

    /// All machines of the node, in their order.
    pub fn machines(&self) -> impl Iterator<Item = MachineId> + use<> {
        self.all_loops().chain([MachineId::Control]).chain(self.has_archiver.then_some(MachineId::Archiver))
    }

    /// The loop of a shard. The first one answers for shards that have none, and finds no replica.
    pub(super) fn loop_of(&self, shard: ShardId) -> usize {
        self.shards.get(&shard).copied().unwrap_or(0)
    }

    pub(super) fn has(&self, shard: ShardId) -> bool {
        self.shards.contains_key(&shard)
    }

    /// Gives a new shard to the loop with the fewest shards of its table, since one table may have all the load; then to that with the fewest
    /// of all. `table_of` is none for a shard that has left the node.
    pub(super) fn add(&mut self, shard: ShardId, table_of: impl Fn(ShardId) -> Option<TableId>) {
        let (own, mut counts) = (table_of(shard), vec![(0, 0); self.loops]);
        for (table, number) in self.shards.iter().filter_map(|(shard, number)| Some((table_of(*shard)?, *number))) {
            counts[number] = (counts[number].0 + usize::from(Some(table) == own), counts[number].1 + 1);
        }
        self.shards.entry(shard).or_insert((0..self.loops).min_by_key(|number| counts[*number]).unwrap_or(0));
    }

    /// Gives an event, or its parts, to the machines that it concerns. What concerns one shard stays in order.
    pub fn dispatch<T>(&self, event: Event<T>, mut give: impl FnMut(MachineId, Event<T>)) {
        let of = |shard: ShardId| MachineId::Loop(self.loop_of(shard));
        match event {
            Event::Commands(commands) => self.split(commands, |command| command.shard, |to, part| give(to, Event::Commands(part))),
            Event::Messages { from, messages } => {
                let mut parts: BTreeMap<MachineId, Vec<PeerMessage>> = BTreeMap::new();
                messages.into_iter().for_each(|message| self.dispatch_message(message, |to, part| parts.entry(to).or_default().push(part)));
                let parts = parts.into_iter().filter(|(to, _)| self.has_archiver || *to != MachineId::Archiver);
                parts.for_each(|(to, messages)| give(to, Event::Messages { from, messages }));
            }

            Event::Tick => self.machines().for_each(|to| give(to, Event::Tick)),
            Event::Unreachable(store) => self.all_loops().for_each(|to| give(to, Event::Unreachable(store))),
            Event::Notifications(wanted) => self.all_loops().for_each(|to| give(to, Event::Notifications(wanted))),
            Event::FlushTablets => self.all_loops().for_each(|to| give(to, Event::FlushTablets)),

            Event::LogWritten(AppendId { shard_loop, .. }) => give(MachineId::Loop(shard_loop), event),
            Event::Flushed { shard, .. }
            | Event::SnapshotArrived { shard, .. }
            | Event::SnapshotOnItsWay { shard, .. }
            | Event::SnapshotSent { shard, .. }
            | Event::FrozenRead { shard, .. }
            | Event::SlabsUploaded { shard, .. }
            | Event::TabletDamaged { shard, .. } => give(of(shard), event),
            Event::Made(ref made) => give(of(made.shard()), event),
            Event::Prefetched(ref prefetched) => give(of(prefetched.shard()), event),
            Event::DiskReadReturned(ref returned) => give(of(returned.shard()), event),
            Event::Files(ref done) => match **done {
                FilesDone::Digested { shard, .. } | FilesDone::CountedForeign { shard, .. } => give(of(shard), event),
                _ => give(MachineId::Archiver, event),
            },

            Event::Answered { .. } => give(MachineId::Archiver, event),
            Event::Order { .. }
            | Event::Leave
            | Event::Banned
            | Event::Disk { .. }
            | Event::LogBoundRaised { .. }
            | Event::Purged { .. }
            | Event::LogVerified { .. }
            | Event::Synced { .. } => give(MachineId::Control, event),
        }
    }

    /// Each loop answers its part of a question. Rounds of different loops may have one number: the shard leads an answer to the one that asked.
    fn dispatch_message(&self, message: PeerMessage, mut give: impl FnMut(MachineId, PeerMessage)) {
        let (epoch, message) = message.split_epoch();
        match message {
            PeerMessage::Raft { shard, .. } => {
                give(self.shards.get(&shard).map_or(MachineId::Control, |number| MachineId::Loop(*number)), message)
            }
            PeerMessage::Received { shard, .. }
            | PeerMessage::Health(HealthNotice { shard, .. })
            | PeerMessage::History(HistoryCheck { shard, .. })
            | PeerMessage::Gone { shard, .. } => give(MachineId::Loop(self.loop_of(shard)), message),
            PeerMessage::Promise(promise) | PeerMessage::Promised(promise) => {
                give(MachineId::Loop(self.loop_of(promise.lead.shard)), message)
            }
            PeerMessage::Archived { shard, .. } => give(MachineId::Loop(self.loop_of(shard)), message.of_archive(epoch)),
            PeerMessage::Confirm { round, leads } => {
                self.split(leads, |lead| lead.shard, |to, leads| give(to, PeerMessage::Confirm { round, leads }))
            }
            PeerMessage::Confirmed { round, leads } => {
                self.split(leads, |lead| lead.shard, |to, leads| give(to, PeerMessage::Confirmed { round, leads }))
            }
            PeerMessage::AskCommitted { round, shards } => {
                self.split(shards, |shard| *shard, |to, shards| give(to, PeerMessage::AskCommitted { round, shards }))
            }
            PeerMessage::Committed { round, led } => {
                self.split(led, |led| led.shard, |to, led| give(to, PeerMessage::Committed { round, led }))
            }

            PeerMessage::Gossip { .. } => {
                give(MachineId::Archiver, message.clone().of_archive(epoch));
                give(MachineId::Control, message);
            }
            PeerMessage::Standing { .. } | PeerMessage::Tables { .. } | PeerMessage::Catalog { .. } | PeerMessage::SplitMade { .. } => {
                give(MachineId::Control, message)
            }
            PeerMessage::ArchiveEnds { .. }
            | PeerMessage::Fenced(_)
            | PeerMessage::VolumesBehind { .. }
            | PeerMessage::CheckpointDue { .. }
            | PeerMessage::CheckpointAsk { .. }
            | PeerMessage::CheckpointAnswer { .. } => give(MachineId::Archiver, message.of_archive(epoch)),
            PeerMessage::OfArchive { .. } => unreachable!("a message has one epoch"),
            // The shell gives these to its subscribers.
            PeerMessage::Published(_) | PeerMessage::PublishedIn { .. } => {}
        }
    }

    fn split<I>(&self, items: Vec<I>, shard_of: impl Fn(&I) -> ShardId, mut give: impl FnMut(MachineId, Vec<I>)) {
        let Some(first) = items.first().map(&shard_of) else { return };
        if self.loops == 1 || items.iter().all(|item| shard_of(item) == first) {
            return give(MachineId::Loop(self.loop_of(first)), items);
        }
        let mut parts: Vec<Vec<I>> = self.all_loops().map(|_| Vec::new()).collect();
        items.into_iter().for_each(|item| parts[self.loop_of(shard_of(&item))].push(item));
        self.all_loops().zip(parts).filter(|(_, part)| !part.is_empty()).for_each(|(to, part)| give(to, part));
    }

    fn all_loops(&self) -> impl Iterator<Item = MachineId> + use<> {
        (0..self.loops).map(MachineId::Loop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::settings;
    use strata_base::{PeerId, StoreId};

    fn placement(loops: usize, shards: u64) -> Placement {
        Placement::new(&HostSettings { loops, ..settings() }, (0..shards).map(ShardId).collect())
    }

    #[test]
    fn each_table_is_spread_and_loops_that_lost_shards_fill_up_first() {
        let mut placement = placement(3, 9);
        // All shards of loop 1 have left the node.
        let table_of = |shard: ShardId| (shard.0 >= 9 || shard.0 % 3 != 1).then_some(TableId((shard.0 >= 100).into()));
        let loops = [100, 101, 102, 103, 9, 10].map(|shard| {
            placement.add(ShardId(shard), table_of);
            placement.loop_of(ShardId(shard))
        });
        assert_eq!(loops, [1, 0, 2, 1, 1, 1]);
    }

    #[test]
    fn a_question_is_split_by_shard_and_raft_for_a_new_shard_goes_to_control() {
        let ask = |shards: &[u64]| PeerMessage::AskCommitted { round: 7, shards: shards.iter().copied().map(ShardId).collect() };
        let raft = |shard| PeerMessage::Raft { shard: ShardId(shard), from: PeerId(1), to: PeerId(2), bytes: bytes::Bytes::new() };
        let (messages, mut given) = (vec![raft(3), ask(&[0, 1, 2, 3]), raft(4)], Vec::new());
        placement(2, 4).dispatch(Event::<()>::Messages { from: StoreId(1), messages }, |to, event| {
            if let Event::Messages { messages, .. } = event {
                given.push((to, messages));
            }
        });
        assert_eq!(
            given,
            [
                (MachineId::Loop(0), vec![ask(&[0, 2])]),
                (MachineId::Loop(1), vec![raft(3), ask(&[1, 3])]),
                (MachineId::Control, vec![raft(4)])
            ]
        );
    }
}
