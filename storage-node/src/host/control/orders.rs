//! Orders of the operator.

use crate::{
    descriptor::{APPLIED_KEY, Applied, DESCRIPTOR_KEY, Descriptor, standing},
    host::{
        Host,
        event::Effect,
        shard::{
            open_tablet::{Inherited, Made, Making},
            raft::snapshot::State,
            replica::{Replica, Transfer},
        },
    },
    limits,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use strata_base::{
    Epoch, Hlc, PeerId, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::{
    identity::Membership,
    log::{LogState, ReplicaBatch},
    tablet::{Tablet, TabletChange, TabletFamily},
    tier::archive::Position,
};
use strata_kv::AllCounts;
use strata_node_api::{Answer, MemberChange, NodeAddress, Order, OrderKind, RefusalClass, ShardOrigin};
use strata_raft_group::{Change, HardState, RaftGroup, Refusal, Start};

/// What travels with a change of members: where they lie.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeContext {
    /// The members as they shall be, with their stores.
    pub changes: Vec<MemberChange>,
}

impl ChangeContext {
    /// The bytes that go into the log beside Raft's own.
    pub fn encode(&self) -> Bytes {
        Bytes::from(serde_json::to_vec(self).expect("a context is plain data"))
    }

    /// Reads what [`ChangeContext::encode`] wrote; Raft's own entry that ends a joint change has none.
    pub fn decode(bytes: &[u8]) -> Result<ChangeContext, String> {
        if bytes.is_empty() {
            return Ok(ChangeContext::default());
        }
        serde_json::from_slice(bytes).map_err(|error| format!("the context of a change of members does not decode: {error}"))
    }
}

/// A replica that was ordered, and whose tablet is being made.
pub(in crate::host) struct Creation {
    peer: PeerId,
    descriptor: Descriptor,
    /// The orders that wait for it: whoever ordered it may ask again.
    tickets: Vec<u64>,
}

pub(in crate::host) fn refused(class: RefusalClass, message: impl Into<String>) -> Answer {
    Answer::Refused { class, message: message.into() }
}

impl<T> Host<T> {
    pub(in crate::host) fn on_order(&mut self, order: Order, ticket: u64) {
        if let Some(answer) = self.check_order(&order) {
            return self.effects.push(Effect::Answer { ticket, answer });
        }
        if order.epoch > self.stores.identity.epoch {
            self.stores.identity.epoch = order.epoch;
            self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
        }
        let answer = match order.order {
            OrderKind::Join => self.join(order.cluster, order.incarnation),
            OrderKind::Directory { nodes, copy_bytes_per_second } => {
                self.pace_copies(copy_bytes_per_second);
                self.set_directory(nodes)
            }
            OrderKind::CreateShard { shard, table, slots, members, origin } => {
                match self.create_shard(Some(ticket), Descriptor::create(shard, table, slots, &members), origin) {
                    Ok(()) => return,
                    Err(answer) => answer,
                }
            }
            OrderKind::TransferLeader { shard, to } => self.order_transfer(shard, to),
            OrderKind::EvictLeaders { for_millis } => {
                self.evicted_until_ms = self.now.monotonic_ms + for_millis.min(limits::EVICTION_MILLIS_MAX);
                Answer::Done
            }
            OrderKind::ChangeMembers { shard, shard_epoch, changes } => self.change_members(shard, shard_epoch, &changes),
            OrderKind::OpenArchive { claim } => self.open_archive(claim),
            OrderKind::Restore { restore } => self.order_restore(restore),
            OrderKind::Checkpoint { shard, not_before_millis } => self.order_checkpoint(shard, not_before_millis),
            OrderKind::RecordBackup { backup, checkpoints } => self.order_record(backup, checkpoints),
            OrderKind::ReleaseBackup { backup, grace_millis } => self.order_release(backup, grace_millis),
            OrderKind::TrimArchive { before_millis, keep, retention_millis } => self.order_trim(before_millis, keep, retention_millis),
            OrderKind::Compare { shard, comparison } => self.order_comparison(shard, comparison),
            OrderKind::ChangeCatalog { catalog } => self.order_catalog(&catalog),
        };
        self.effects.push(Effect::Answer { ticket, answer });
    }

    /// Why an order must not be obeyed, whatever it asks.
    fn check_order(&self, order: &Order) -> Option<Answer> {
        let identity = &self.stores.identity;
        if order.store != identity.store {
            let message = format!("this is store {}, the order is for {}: read the report again", identity.store, order.store);
            return Some(refused(RefusalClass::WrongIdentity, message));
        }
        if order.epoch < identity.epoch && !planted(Mistake::EpochIgnored) {
            let message = format!("epoch {} is older than {}, which was obeyed before", order.epoch, identity.epoch);
            return Some(refused(RefusalClass::StaleEpoch, message));
        }
        match &identity.membership {
            Some(membership) if membership.cluster != order.cluster || membership.incarnation != order.incarnation => {
                let message = format!(
                    "this store belongs to cluster {} in incarnation {}: use another volume, or adopt this one",
                    membership.cluster, membership.incarnation
                );
                Some(refused(RefusalClass::WrongIdentity, message))
            }
            None if order.order != OrderKind::Join => {
                Some(refused(RefusalClass::NotReady, "this store belongs to no cluster yet: order it to join first"))
            }
            _ => None,
        }
    }

    fn join(&mut self, cluster: String, incarnation: strata_base::IncarnationId) -> Answer {
        if self.stores.identity.membership.is_none() {
            self.stores.identity.membership = Some(Membership { cluster, incarnation });
            self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
        }
        Answer::Done
    }

    fn set_directory(&mut self, nodes: Vec<NodeAddress>) -> Answer {
        if nodes != self.nodes {
            self.stores.identity.directory = serde_json::to_value(&nodes).expect("addresses are plain data");
            self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
            self.routes.set_nodes(&nodes);
            self.routes_changed = true;
            self.nodes = nodes;
        }
        Answer::Done
    }

    /// None leaves the rate as it is.
    fn pace_copies(&mut self, bytes_per_second: Option<u64>) {
        if let Some(bytes_per_second) = bytes_per_second.filter(|_| self.copy_bytes_per_second != bytes_per_second) {
            self.copy_bytes_per_second = Some(bytes_per_second);
            self.effects.push(Effect::PaceCopies(bytes_per_second));
        }
    }

    /// Creates a replica, unless it is here: the order, if there is one, is answered once that is durable. `Err` says why it cannot be.
    pub(in crate::host) fn create_shard(
        &mut self,
        ticket: Option<u64>,
        descriptor: Descriptor,
        origin: Option<ShardOrigin>,
    ) -> Result<(), Answer> {
        let (own, shard) = (self.stores.identity.store, descriptor.shard);
        let Some(peer) = descriptor.stores.iter().find(|(_, store)| *store == own).map(|(peer, _)| *peer) else {
            return Err(refused(RefusalClass::Invalid, format!("store {own} is not among the members of shard {shard}")));
        };
        if self.gone.contains_key(&shard) {
            return Err(refused(RefusalClass::Conflict, format!("the replica of shard {shard} was removed from this store for ever")));
        }
        let is_other = || refused(RefusalClass::Conflict, format!("shard {shard} exists here with another membership or range"));
        if let Some(existing) = self.replicas.get(&shard).filter(|_| !planted(Mistake::CreatedTwice)) {
            return match (&existing.descriptor, &existing.stopped) {
                (Some(known), _) if (known.table, known.slots) == (descriptor.table, descriptor.slots) && existing.group.peer() == peer => {
                    ticket.into_iter().for_each(|ticket| self.once_durable(Effect::Answer { ticket, answer: Answer::Done }));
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
        let restored = origin.map(|origin| self.take_restored(shard, &origin)).transpose()?;
        let applied = restored.as_ref().map_or(ORIGIN, |restored| restored.applied);
        let put = |key: &'static [u8], value| TabletChange::Put(TabletFamily::System, Bytes::from_static(key), value);
        let changes = vec![put(DESCRIPTOR_KEY, descriptor.encode()), put(APPLIED_KEY, applied.encode())];
        let inherited = restored.map(|restored| Inherited { tablet: restored.tablet, origins: restored.origins });
        let making = Making::ordered(shard, FIRST_GENERATION, inherited, changes);
        self.effects.push(Effect::Make(Box::new(making)));
        self.creations.insert(shard, Creation { peer, descriptor, tickets: Vec::from_iter(ticket) });
        Ok(())
    }

    pub(in crate::host) fn on_made(&mut self, made: Made) {
        let Some(creation) = self.creations.remove(&made.shard) else { return self.finish_install(made) };
        match made.result {
            Ok((tablet, state)) => {
                self.found_replica(creation.peer, tablet, state);
                creation.tickets.into_iter().for_each(|ticket| self.once_durable(Effect::Answer { ticket, answer: Answer::Done }));
            }
            Err(error) => {
                let answer = refused(RefusalClass::NotReady, error.to_string());
                self.effects.extend(creation.tickets.into_iter().map(|ticket| Effect::Answer { ticket, answer: answer.clone() }));
            }
        }
    }

    /// The tablet of a new replica is there.
    fn found_replica(&mut self, peer: PeerId, tablet: Arc<dyn Tablet>, state: State) {
        let State { applied, descriptor, .. } = state;
        let (shard, place) = (descriptor.shard, (applied.index, applied.term));
        let hard_state = HardState { term: applied.term, vote: 0, commit: applied.index };
        let configuration = descriptor.configuration();
        let start = Start { peer, configuration, hard_state, truncated: place, last: place, applied: place };
        let (settings, log) = (self.raft_settings(), self.log_reader(shard));
        let group = RaftGroup::new(settings, start, log).expect("a fresh member is consistent");
        let mut replica = Replica::new(shard, group);
        replica.applied = applied;
        replica.flushed = applied.index;
        replica.last_write = applied.index;
        replica.hlc = applied.hlc;
        replica.archived = Position { index: applied.index, hlc: applied.hlc };
        replica.tablet = Some(self.cached(replica.shard, tablet));
        replica.generation = FIRST_GENERATION;
        replica.descriptor = Some(descriptor);
        replica.is_recorded = true;
        let states = vec![(LogState::Replica, replica.record().encode()), (LogState::HardState, hard_state.encode())];
        self.append(ReplicaBatch { shard, states, ..ReplicaBatch::default() }, true);
        self.write_log();
        self.learn_own_route(&mut replica);
        self.replicas.insert(shard, Box::new(replica));
        self.note_created(shard);
        self.touch(shard);
    }

    fn order_transfer(&mut self, shard: ShardId, to: PeerId) -> Answer {
        let until_tick = self.tick + limits::TRANSFER_TICKS;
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
        replica.transfer = Some(Transfer { to, until_tick, is_begun: false });
        self.touch(shard);
        Answer::Accepted
    }

    fn change_members(&mut self, shard: ShardId, shard_epoch: Epoch, changes: &[MemberChange]) -> Answer {
        let Some(replica) = self.replicas.get_mut(&shard) else { return no_such_shard(shard) };
        let (true, Some(descriptor)) = (replica.is_serving(), &replica.descriptor) else {
            return refused(RefusalClass::NotLeader, format!("this node does not lead shard {shard}"));
        };
        if descriptor.epoch != shard_epoch && !planted(Mistake::OrderWithoutEpoch) {
            let message = format!("shard {shard} is at epoch {}, the order was made for {shard_epoch}: plan again", descriptor.epoch);
            return refused(RefusalClass::Conflict, message);
        }
        let own = replica.group.peer();
        if changes.iter().any(|change| matches!(change, MemberChange::Remove { peer } if *peer == own)) {
            return refused(RefusalClass::Conflict, format!("peer {own} leads shard {shard}: transfer its leadership first"));
        }
        if let Some((store, known)) = second_on_store(descriptor, changes) {
            let message = format!("store {store} has member {known} of shard {shard} already: remove that first, or choose another store");
            return refused(RefusalClass::Conflict, message);
        }
        let raft_changes: Vec<Change> = changes
            .iter()
            .map(|change| match change {
                MemberChange::Put { member } => Change::Put(member.peer, standing(member.role)),
                MemberChange::Remove { peer } => Change::Remove(*peer),
            })
            .collect();
        let context = ChangeContext { changes: changes.to_vec() }.encode();
        let answer = match replica.group.propose_change(&raft_changes, context) {
            Ok(_) => Answer::Accepted,
            Err(Refusal::ChangeRefused) => refused(RefusalClass::NotReady, "another change of members is under way"),
            Err(refusal) => refused(RefusalClass::NotReady, refusal.to_string()),
        };
        self.touch(shard);
        answer
    }
}

/// A store that would get a second member, and its present one.
fn second_on_store(descriptor: &Descriptor, changes: &[MemberChange]) -> Option<(StoreId, PeerId)> {
    let removed = |peer: PeerId| changes.contains(&MemberChange::Remove { peer });
    changes.iter().find_map(|change| {
        let MemberChange::Put { member } = change else { return None };
        let other = descriptor.stores.iter().find(|(peer, store)| *store == member.store && *peer != member.peer && !removed(*peer));
        other.map(|(peer, store)| (*store, *peer))
    })
}

pub(in crate::host) fn no_such_shard(shard: ShardId) -> Answer {
    refused(RefusalClass::NoSuchShard, format!("this node has no replica of shard {shard}"))
}

/// The generation of a tablet that no snapshot replaced.
pub const FIRST_GENERATION: u64 = 1;

/// How far a tablet is that was just created.
const ORIGIN: Applied = Applied { index: Start::ORIGIN, term: Start::ORIGIN, hlc: Hlc::ZERO, counts: AllCounts::NONE };
