//! How a replica begins on an order, and how it is closed and removed.

pub(super) mod damage;
pub(super) mod divergence;
pub(super) mod recovery;
pub(super) mod repair;
pub(super) mod shutdown;
pub(super) mod split;
pub(super) mod split_child;

use super::{
    ShardTurn,
    archive_feed::ArchiveProgress,
    open_tablet::{Inherited, Made, Making, Origins, first_state},
    raft::{RaftState, snapshot::State},
    replica::Replica,
};
use crate::{
    agreement::AgreementKind,
    descriptor::{Applied, Descriptor, ReplicaRecord},
    host::{
        Effect, HostEvent, NotDone,
        event::refused,
        mail::message::{Feed, RouteChange},
    },
};
use bytes::Bytes;
use std::sync::Arc;
use strata_archive::write::log::Position;
use strata_base::{
    Hlc, PeerId, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::{
    log::{LogState, ReplicaBatch},
    tablet::Tablet,
};
use strata_kv::AllCounts;
use strata_node_api::{Answer, RefusalClass, TableState};
use strata_raft_group::{HardState, RaftGroup, Start};

/// A replica that was ordered, and whose tablet is being made.
pub(crate) struct Creation {
    peer: PeerId,
    descriptor: Descriptor,
    /// The orders that wait for it: whoever ordered it may ask again.
    tickets: Vec<u64>,
}

/// The generation of a tablet that no snapshot replaced.
pub const FIRST_GENERATION: u64 = 1;

/// How far a tablet is that was just created.
const ORIGIN: Applied = Applied { index: Start::ORIGIN, term: Start::ORIGIN, hlc: Hlc::ZERO, counts: AllCounts::NONE };

/// A tablet at its cut, and what it continues.
pub(crate) struct Restored {
    pub(crate) tablet: Arc<dyn Tablet>,
    pub(crate) applied: Applied,
    pub(crate) origins: Origins,
}

impl<T> ShardTurn<'_, T> {
    /// Creates a replica, unless it is here: the order, if there is one, is answered once that is durable. `Err` says why it cannot be.
    /// `restored` is what the archiver has for a shard that continues another one.
    pub(crate) fn create_shard(
        &mut self,
        ticket: Option<u64>,
        descriptor: Descriptor,
        restored: Option<Result<Box<Restored>, Answer>>,
    ) -> Result<(), Answer> {
        let (own, shard) = (self.cx.node.identity.store, descriptor.shard);
        let Some(peer) = descriptor.stores.iter().find(|(_, store)| *store == own).map(|(peer, _)| *peer) else {
            return Err(refused(RefusalClass::Invalid, format!("store {own} is not among the members of shard {shard}")));
        };
        let is_lost_shard = restored.is_some() && descriptor.lacks_quorum_without(&self.cx.node.identity.banned);
        if self.gone.contains_key(&shard) && !is_lost_shard {
            return Err(refused(RefusalClass::Conflict, format!("the replica of shard {shard} was removed from this store for ever")));
        }
        let is_other = || refused(RefusalClass::Conflict, format!("shard {shard} exists here with another membership or range"));
        if let Some(existing) = self.replicas.get(&shard).filter(|_| !planted(Mistake::CreatedTwice)) {
            return match (&existing.descriptor, &existing.stopped) {
                (Some(known), _)
                    if (known.table, known.slots.first()) == (descriptor.table, descriptor.slots.first())
                        && (known.slots == descriptor.slots || known.split.is_some())
                        && existing.group.peer() == peer =>
                {
                    ticket.into_iter().for_each(|ticket| self.cx.once_durable(Effect::Answer { ticket, answer: Answer::Done }));
                    Ok(())
                }
                (Some(_), _) => Err(is_other()),
                (None, Some(reason)) => {
                    Err(refused(RefusalClass::NotReady, format!("the replica of shard {shard} is here, and stopped: {reason}")))
                }
                (None, None) => Err(refused(RefusalClass::NotReady, format!("shard {shard} waits for a snapshot of its leader"))),
            };
        }
        if let Some(creation) = self.creations.get_mut(&shard) {
            if creation.descriptor != descriptor {
                return Err(is_other());
            }
            creation.tickets.extend(ticket);
            return Ok(());
        }
        let restored = restored.transpose()?;
        let applied = restored.as_ref().map_or(ORIGIN, |restored| restored.applied);
        let changes = first_state(&descriptor, applied);
        let inherited = restored.map(|restored| Inherited { tablet: restored.tablet, origins: restored.origins });
        let making = Making::ordered(shard, FIRST_GENERATION, inherited, changes);
        self.cx.env.effects.push(Effect::Make(Box::new(making)));
        self.creations.insert(shard, Creation { peer, descriptor, tickets: Vec::from_iter(ticket) });
        Ok(())
    }

    pub(crate) fn on_made(&mut self, made: Made) {
        let Some(creation) = self.creations.remove(&made.shard) else { return self.finish_install(made) };
        let failure = made.result.as_ref().err().map(ToString::to_string);
        match made.result {
            Ok((tablet, state)) => {
                self.found_replica(creation.peer, tablet, state);
                creation.tickets.into_iter().for_each(|ticket| self.cx.once_durable(Effect::Answer { ticket, answer: Answer::Done }));
            }
            Err(error) => {
                let answer = refused(RefusalClass::NotReady, error.to_string());
                self.cx.env.effects.extend(creation.tickets.into_iter().map(|ticket| Effect::Answer { ticket, answer: answer.clone() }));
            }
        }
        split_child::on_made(self, made.shard, failure);
    }

    /// The tablet of a new replica is there.
    fn found_replica(&mut self, peer: PeerId, tablet: Arc<dyn Tablet>, state: State) {
        let State { applied, descriptor, .. } = state;
        let (shard, place) = (descriptor.shard, (applied.index, applied.term));
        let hard_state = HardState { term: applied.term, vote: 0, commit: applied.index };
        let configuration = descriptor.configuration();
        let start = Start { peer, configuration, hard_state, truncated: place, last: place, applied: place };
        let (settings, log) = (self.cx.raft_settings(), self.cx.log_reader(shard));
        let group = RaftGroup::new(settings, start, log).expect("a fresh member is consistent");
        let mut replica = Replica::new(shard, group);
        replica.applied = applied;
        replica.raft = RaftState::recorded(applied.index);
        replica.last_write = applied.index;
        replica.writes.begin_after(applied.hlc);
        // Whether the beginning of a split's child is archived depends on when the archive began: see `ReplicaStatus::archive_start`.
        if descriptor.split.is_none() {
            replica.archive = ArchiveProgress::at(Position { index: applied.index, hlc: applied.hlc });
        }
        replica.tablet = Some(self.cx.cached(replica.shard, tablet));
        replica.generation = FIRST_GENERATION;
        replica.descriptor = Some(descriptor);

        let mut states = replica.records(self.cx.shared.archive_epoch);
        states.push((LogState::HardState, hard_state.encode()));
        self.cx.append(ReplicaBatch { shard, states, ..ReplicaBatch::default() }, true);
        self.cx.write_log();
        replica.learn_own_route(&mut self.cx);
        self.replicas.insert(shard, Box::new(replica));
        self.cx.feed(Feed::Created(shard));
        self.cx.touch(shard);
    }

    /// Proposes the last entry of each led shard of a closing table, once in each term.
    pub(super) fn close_shards(&mut self) {
        for shard in self.cx.node.routes.catalog().in_state(TableState::Closing).flat_map(|table| table.shard_ids()) {
            let Some(replica) = self.replicas.get(&shard).filter(|replica| replica.is_serving() && !replica.is_closed()) else { continue };
            let term = replica.group.term();
            if self.cx.shared.closing.get(&shard) != Some(&term) && self.propose_agreement(shard, AgreementKind::Closed, 0, Bytes::new()) {
                self.cx.shared.closing.insert(shard, term);
            }
        }
    }

    pub(crate) fn remove_dropped(&mut self) {
        let dropped: Vec<ShardId> = self.replicas.keys().copied().filter(|shard| self.cx.node.is_dropped(*shard)).collect();
        for shard in dropped {
            self.remove_replica(shard);
        }
    }

    /// Removes a replica that its shard removed: its id is remembered, its data is not.
    pub(super) fn remove_replica(&mut self, shard: ShardId) {
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        replica.close_lease(&mut self.cx);
        self.cx.feed(Feed::Follow(shard));
        self.cx.env.post.route(RouteChange::FollowerLease(shard, None));
        replica.refuse_waiting(&mut self.cx, NotDone::NotLeader(None));
        replica.give_up_pending(&mut self.cx, u64::MAX, "this replica was removed from its shard");
        let peer = replica.group.peer();
        self.cx.env.note(HostEvent::ReplicaRemoved { shard, peer });
        Arc::make_mut(self.gone).insert(shard, peer);
        self.cx.shared.floors.forget(shard);
        let states = vec![(LogState::Replica, ReplicaRecord::Gone { peer }.encode())];
        // The group of a replica that stopped when it was opened knows nothing of its log. What stayed of that would be taken for the log of the next member
        // on this store.
        let written = self.cx.env.log.bounds(shard).map_or(0, |(_, last)| last);
        let cut_before = Some(replica.group.last_index().max(written) + 1);
        self.cx.append(ReplicaBatch { shard, cut_before, states, ..ReplicaBatch::default() }, true);

        // A member with a new id may be installed here before the old files are gone: its generations are later ones.
        self.cx.shared.generations_gone.insert(shard, replica.last_generation());
        let keep = (!planted(Mistake::RemovalWithoutBound)).then_some(replica.last_generation() + 1);
        self.cx.shared.appends.after_next(Effect::RetainTablet { shard, keep, closes: replica.tablet.take() });
        self.cx.write_log();
    }

    /// Removes a restored tablet that became no replica.
    pub(crate) fn discard_built(&mut self, shard: ShardId, closes: Option<Arc<dyn Tablet>>) {
        if self.replicas.contains_key(&shard) || self.creations.contains_key(&shard) {
            return;
        }
        // A snapshot of the shard may come here before the files are gone: its generation is a later one.
        self.cx.shared.generations_gone.entry(shard).or_insert(FIRST_GENERATION);
        self.cx.env.effects.push(Effect::RetainTablet { shard, keep: Some(FIRST_GENERATION + 1), closes });
    }
}
