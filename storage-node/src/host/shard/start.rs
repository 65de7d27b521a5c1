//! Opening replicas from what the disk holds.

use super::{
    ShardTurn,
    archive_feed::ArchiveProgress,
    context::LoopContext,
    lifecycle::{damage, divergence},
    raft::{
        RaftState,
        snapshot::{State, read_state},
    },
    replica::Replica,
};
use crate::{
    descriptor::ReplicaRecord,
    host::{HostEvent, env::ReadOnlyLog, node_state::NodeState},
};
use std::sync::Arc;
use strata_archive::write::log::Position;
use strata_base::{
    PeerId, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::{EngineError, log::LogState, tablet::TabletStore};
use strata_raft_group::{Configuration, HardState, RaftGroup, Start};

/// The shards that the log knows: table by table, and last those that have left the node. Removes the tablets of all others, which an order or a
/// snapshot has left that never ended. The shell has made sure that the log has lost no record (`shell/disk/survey.rs`).
pub(crate) fn stored_shards(log: &ReadOnlyLog, tablets: &dyn TabletStore, node: &NodeState) -> Result<Vec<ShardId>, EngineError> {
    let mut shards = Vec::new();
    for shard in log.shards() {
        shards.extend(read_record(log, shard)?.map(|record| (matches!(record, ReplicaRecord::Gone { .. }), node.table_of(shard), shard)));
    }
    shards.sort_unstable();
    for shard in tablets.shards()? {
        if log.state(shard, LogState::Replica).is_none() {
            tablets.retain(shard, None)?;
        }
    }
    Ok(shards.into_iter().map(|(.., shard)| shard).collect())
}

fn read_record(log: &ReadOnlyLog, shard: ShardId) -> Result<Option<ReplicaRecord>, EngineError> {
    let damaged = |reason: String| EngineError::Damaged { what: format!("the log of shard {shard}"), reason };
    log.state(shard, LogState::Replica).map(|bytes| ReplicaRecord::decode(&bytes).map_err(damaged)).transpose()
}

impl<T> ShardTurn<'_, T> {
    /// Opens the replicas of this loop.
    pub(crate) fn open_replicas(&mut self, tablets: &dyn TabletStore) -> Result<(), EngineError> {
        let epoch = self.cx.node.identity.archive_epoch;
        self.cx.shared.archive_epoch = epoch;
        let (placement, number) = (&self.cx.node.placement, self.cx.shared.number);
        for shard in self.cx.env.log.shards().into_iter().filter(|shard| placement.loop_of(*shard) == number) {
            let Some(record) = read_record(&self.cx.env.log, shard)? else { continue };
            match record {
                ReplicaRecord::Gone { peer } => {
                    Arc::make_mut(self.gone).insert(shard, peer);
                    tablets.retain(shard, None)?;
                }
                ReplicaRecord::Here { peer, generation, truncated_index, truncated_term, archived_index, archived_hlc } => {
                    tablets.retain(shard, (generation > 0).then_some(generation))?;
                    if !planted(Mistake::UnrecordedTablet) {
                        tablets.forget_after(shard, generation)?;
                    }
                    let mut replica = self.cx.open_replica(tablets, shard, peer, generation, (truncated_index, truncated_term))?;
                    replica.archive = ArchiveProgress::at(Position { index: archived_index, hlc: archived_hlc });
                    divergence::load(&mut replica, &self.cx);
                    replica.archive.load_anchor(&self.cx.env.log.state(shard, LogState::Anchor).unwrap_or_default(), epoch);
                    // What it pledged before it stopped is forgotten.
                    if !planted(Mistake::PledgeForgotten) {
                        replica.pledge_until(self.cx.env.now.monotonic_ms + self.cx.env.settings.pledge_millis);
                    }
                    replica.learn_own_route(&mut self.cx);
                    self.replicas.insert(shard, Box::new(replica));
                }
            }
        }
        let tables = self.replicas.values().map(|replica| (replica.shard, replica.descriptor.as_ref().map(|descriptor| descriptor.table)));
        self.cx.shared.floors.load(&self.cx.env.log, tables);
        let stopped = self.replicas.values().filter_map(|replica| Some((replica.shard, replica.stopped.clone()?)));
        for (shard, reason) in stopped.collect::<Vec<_>>() {
            self.cx.env.note(HostEvent::ReplicaStopped { shard, reason });
        }
        Ok(())
    }
}

impl<T> LoopContext<'_, T> {
    fn open_replica(
        &mut self,
        tablets: &dyn TabletStore,
        shard: ShardId,
        peer: PeerId,
        generation: u64,
        truncated: (u64, u64),
    ) -> Result<Replica<T>, EngineError> {
        let log = self.env.log.clone();
        let hard_state = match log.state(shard, LogState::HardState).map(|bytes| HardState::decode(&bytes)) {
            None => HardState::default(),
            Some(Some(hard_state)) => hard_state,
            // Whom it voted for is not known, so that it must not vote.
            Some(None) => {
                let reason = "its hard state in the log does not decode: replace this replica";
                return Ok(self.stopped_replica(shard, peer, generation, reason.to_owned()));
            }
        };
        let last = match log.bounds(shard) {
            Some((_, last)) if last > truncated.0 => match log.entries(shard, last, last + 1, u64::MAX) {
                Ok(entries) => (last, entries.first().map_or(truncated.1, |entry| entry.term)),
                Err(error) => return Ok(self.stopped_replica(shard, peer, generation, error.to_string())),
            },
            _ => truncated,
        };
        let empty = Start { peer, configuration: Configuration::default(), hard_state, truncated, last, applied: truncated };
        if generation == 0 {
            return Ok(self.begin_replica(shard, empty));
        }
        let opened = tablets.open(shard, generation).and_then(|tablet| read_state(&tablet).map(|state| (tablet, state)));
        let (tablet, State { applied, descriptor, agreed, terms, backlog }) = match opened {
            Ok(found) => found,
            Err(error) if self.node.others().next().is_some() => return Ok(self.replica_without_tablet(shard, empty, generation, &error)),
            Err(error) => return Ok(self.stopped_replica(shard, peer, generation, error.to_string())),
        };
        let start = Start { configuration: descriptor.configuration(), applied: (applied.index, applied.term), ..empty };
        let mut replica = self.begin_replica(shard, start);
        replica.raft = RaftState::recorded(applied.index);
        replica.generation = generation;
        replica.tablet = Some(self.cached(replica.shard, tablet));

        replica.applied = applied;
        replica.last_write = applied.index;
        replica.agreed = agreed;
        replica.terms = terms;
        replica.backlog = backlog;
        replica.writes.begin_after(applied.hlc);
        replica.descriptor = Some(descriptor);
        Ok(replica)
    }

    /// It votes and appends by its log until its leader has repaired it. It knows no members, so it never campaigns.
    fn replica_without_tablet(&mut self, shard: ShardId, start: Start, generation: u64, error: &EngineError) -> Replica<T> {
        // The committed entries need not be read before there is a tablet for them.
        let applied = (start.hard_state.commit.clamp(start.truncated.0, start.last.0), start.truncated.1);
        let mut replica = self.begin_replica(shard, Start { applied, ..start });
        (replica.raft, replica.generation) = (RaftState::recorded(0), generation);
        damage::note(&mut replica, self, error.to_string());
        replica
    }

    /// The others of the shard go on; this one waits to be replaced.
    fn stopped_replica(&mut self, shard: ShardId, peer: PeerId, generation: u64, reason: String) -> Replica<T> {
        let mut replica = self.begin_replica(shard, Start::awaiting_snapshot(peer));
        replica.raft = RaftState::recorded(0);
        replica.generation = generation;
        replica.stopped = Some(reason);
        replica
    }

    fn begin_replica(&mut self, shard: ShardId, start: Start) -> Replica<T> {
        let (settings, log) = (self.raft_settings(), self.log_reader(shard));
        let peer = start.peer;
        match RaftGroup::new(settings, start, log.clone()) {
            Ok(group) => Replica::new(shard, group),
            Err(damage) => {
                let group = RaftGroup::new(settings, Start::awaiting_snapshot(peer), log).expect("a member without state is consistent");
                let mut replica = Replica::new(shard, group);
                replica.stopped = Some(damage.to_string());
                replica
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        descriptor::Descriptor,
        host::testing::{host_over, host_over_log},
    };
    use bytes::Bytes;
    use strata_base::{SlotRange, StoreId, TableId};
    use strata_engine::{
        log::{LogBatch, LogStore, MemoryLogStore, ReplicaBatch, StoredEntry},
        tablet::{MemoryTablet, Tablet},
    };
    use strata_node_api::{Answer, Member, MemberRole};

    #[test]
    fn a_replica_whose_log_cannot_be_read_is_stopped_and_no_other() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (log, shards) = (Arc::new(MemoryLogStore::default()), [ShardId(1), ShardId(2)]);
        let entry = StoredEntry { index: 1, term: 1, ..StoredEntry::default() };
        let batch = |shard| ReplicaBatch {
            shard,
            entries: vec![entry.clone()],
            states: vec![(LogState::Replica, here.encode())],
            ..ReplicaBatch::default()
        };
        log.write(LogBatch { replicas: shards.map(batch).into(), sync: true }).expect("memory takes it");
        assert!(log.rot(shards[0], 1));
        let host = host_over_log(log);
        let stopped = shards.map(|shard| host.first_loop().replicas[&shard].stopped.is_some());
        assert_eq!(stopped, [true, false]);
    }

    #[test]
    fn a_replica_whose_tablet_is_found_damaged_reports_it_unless_it_has_another_one() {
        let here = ReplicaRecord::Here {
            peer: PeerId(1),
            generation: 0,
            truncated_index: 0,
            truncated_term: 0,
            archived_index: 0,
            archived_hlc: strata_base::Hlc::ZERO,
        };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        let [old, new]: [Arc<dyn Tablet>; 2] = [Arc::new(MemoryTablet::default()), Arc::new(MemoryTablet::default())];
        host.first_loop_mut().replicas.get_mut(&shard).expect("it is here").tablet = Some(new.clone());
        for (tablet, damaged) in [(old, 0), (new, 1)] {
            host.shards().on_tablet_damaged(shard, &tablet, "a block has another checksum".to_owned());
            assert_eq!(host.report().integrity.damaged.len(), damaged);
        }
    }

    #[test]
    fn a_replica_whose_vote_cannot_be_read_is_stopped() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let vote = (LogState::HardState, Bytes::from_static(b"no three numbers"));
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode()), vote]);
        let stopped = host.first_loop().replicas[&shard].stopped.clone().expect("it must not take part");
        assert!(stopped.contains("hard state"), "{stopped}");
        let members = [Member { peer: PeerId(1), store: StoreId(1), role: MemberRole::Voter }];
        let Err(Answer::Refused { message, .. }) =
            host.shards().create_shard(Some(1), Descriptor::create(shard, TableId(0), SlotRange::ALL, &members), None)
        else {
            panic!("it was created over the one that stopped")
        };
        assert!(message.contains(&stopped), "who orders it again is told why it stopped: {message}");
    }
}
