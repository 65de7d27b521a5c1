//! The host: the core of a node, without I/O. Events go in, and effects come out.
//!
//! ```text
//!                    orders, gossip
//!                          ▼
//!         ┌──────────► control ◄──────────┐
//!         ▼                               ▼
//!   N shard loops ◄────── tasks ────── archiver ◄─► bucket
//!         ▲       ─────── feed ──────►
//!  commands, Raft
//! ```
//!
//! - Three kinds of [`Machine`] have private state: [`shard`], [`archive`] and [`control`]. Each takes its own turns, and tells the others by
//!   [`Mail`]. The [`Placement`] says which machine an event is for.
//! - Nothing waits: appends, flushes, snapshots, messages and disk reads are effects that come back as events. Only memtables are written at once.
//! - No clock: the moment is an argument. No randomness: the seed is one.
//!
//! The shell gives each machine a thread. The simulator runs the same machines, over stores in memory.

mod archive;
mod archive_state;
mod command;
mod control;
mod env;
mod event;
mod event_log;
mod files;
mod machine;
mod mail;
mod node_state;
mod peer_message;
mod placement;
mod settings;
mod shard;
#[cfg(test)]
mod testing;

pub use archive::{first_catalog, required_files};
pub use command::{Command, MovingAverages, NotDone, Outcome, ReplyRoom};
pub use event::{AppendId, Effect, Event, Restart, Wants};
pub use event_log::{HostEvent, InTerm};
pub use files::{FilesDone, FilesWork, ReplayError, count_foreign, digest, pack, replay, seal, supply_file, take_census};
pub use machine::{Machine, MachineId, ReportPart};
pub use mail::{Mail, Mailbox};
pub use peer_message::{
    DiskGossip, Health, HealthNotice, HeardSighting, HistoryCheck, KeeperAnswer, LeadTerm, Led, PeerMessage, Promise, ShardSize, SyncGossip,
};
pub use placement::Placement;
pub use settings::{HostSettings, SlowDiskTimes, Stores, TierSettings};
pub use shard::{
    ChangeContext, Departure, DiskRead, DiskReadDone, DiskReadReturn, FIRST_GENERATION, Grant, Leased, LogRead, Made, Making, PrefetchJob,
    Prefetched, PromiseBound, ReadLease, ReadValue, Recovery, TermHistory, merge_appends, opened, request_of, unreadable,
};

use crate::clock::Moment;
use env::{Env, ReadOnlyLog};
use node_state::NodeState;
use shard::stored_shards;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::planted::{Mistake, planted};
use strata_engine::{EngineError, log::sync_history::SyncHistory};
use strata_node_api::Report;

/// All machines of a node. `T` tells whose command an outcome belongs to.
pub struct Host<T> {
    machines: BTreeMap<MachineId, Machine<T>>,
}

impl<T> Host<T> {
    /// A host over what the disk holds. Each machine knows the first state of the others.
    pub fn new(settings: HostSettings, stores: Stores, now: Moment) -> Result<Host<T>, EngineError> {
        let (mut rng, log) = (fastrand::Rng::with_seed(settings.seed), ReadOnlyLog::new(stores.log.clone()));
        let mut node = NodeState::new(&settings, stores.identity, rng.u64(..), now);
        node.placement = Arc::new(Placement::new(&settings, stored_shards(&log, &*stores.tablets, &node)?));
        node.quarantine = stores.quarantine.map(Arc::from);
        let history = SyncHistory::begin_boot(&*stores.log, node.life)?;
        let node = Arc::new(NodeState { has_accepted_loss: history.follows_reset(), ..node });
        let open = |id| {
            let env = Env::new(HostSettings { seed: rng.u64(..), ..settings.clone() }, log.clone(), now);
            Ok((id, Machine::open(id, env, node.clone(), &*stores.tablets, &history)?))
        };
        let mut host = Host { machines: node.placement.machines().map(open).collect::<Result<_, EngineError>>()? };
        if !planted(Mistake::StartWithoutStates) {
            host.exchange_states(now);
        }
        Ok(host)
    }

    /// Which machine is to get which event, as of now. [`Effect::Place`] tells of changes.
    pub fn placement(&self) -> Arc<Placement> {
        self.control().node().placement.clone()
    }

    /// The record cache of all tablets.
    pub fn record_cache(&self) -> Arc<strata_engine::tablet::RecordCache> {
        self.control().node().common.record_cache.clone()
    }

    /// Where readers count their requests for cold data, for the node's report.
    pub fn cold_reads(&self) -> Arc<std::sync::atomic::AtomicU64> {
        self.control().node().common.cold_reads.clone()
    }

    /// How often a tablet has kept committed entries waiting.
    pub fn write_stalls(&self) -> Arc<std::sync::atomic::AtomicU64> {
        self.control().node().common.write_stalls.clone()
    }

    /// One of the machines that [`Placement::machines`] names.
    pub fn machine(&mut self, id: MachineId) -> &mut Machine<T> {
        self.machines.get_mut(&id).expect("the placement names only machines of this host")
    }

    /// The machines, for a thread each.
    pub fn into_machines(self) -> impl Iterator<Item = Machine<T>> {
        self.machines.into_values()
    }

    /// Runs all machines on the caller's thread, until they have nothing more to tell each other. Returns the other effects.
    pub fn turn(&mut self, now: Moment, events: impl IntoIterator<Item = Event<T>>) -> Vec<Effect<T>> {
        self.turn_all(now, events).into_iter().map(|(_, effect)| effect).collect()
    }

    /// Everything as of now.
    pub fn report(&self) -> Report {
        ReportPart::join(self.machines.values().map(Machine::report))
    }

    /// Why the node is not ready, if it is not.
    pub fn unready(&self) -> Option<String> {
        self.control().unready()
    }

    /// Why the process should be restarted, if it should.
    pub fn unhealthy(&self) -> Option<String> {
        self.control().unhealthy()
    }

    /// How far the shutdown is.
    pub fn departure(&self) -> Departure {
        self.machines.values().map(Machine::departure).sum()
    }

    fn control(&self) -> &Machine<T> {
        &self.machines[&MachineId::Control]
    }

    /// Delivers the state of every machine. Other effects wait for the next turn of their machine.
    fn exchange_states(&mut self, now: Moment) {
        self.machines.values_mut().for_each(|machine| machine.env.post.publish_state());
        for (id, effect) in self.turn_all(now, []) {
            self.machine(id).env.effects.push(effect);
        }
    }

    fn turn_all(&mut self, now: Moment, events: impl IntoIterator<Item = Event<T>>) -> Vec<(MachineId, Effect<T>)> {
        let (placement, mut effects) = (self.placement(), Vec::new());
        let mut due: BTreeMap<_, (Mailbox, Vec<_>)> = placement.machines().map(|id| (id, Default::default())).collect();
        events.into_iter().for_each(|event| placement.dispatch(event, |to, event| due.entry(to).or_default().1.push(event)));
        while let Some((id, (mailbox, events))) = due.pop_first() {
            for effect in self.machine(id).turn(now, mailbox, events) {
                match effect {
                    Effect::Post { to, mail } => due.entry(to).or_default().0.put(mail),
                    effect => effects.push((id, effect)),
                }
            }
        }
        effects
    }
}
