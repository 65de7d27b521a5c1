//! Hosts over stores in memory, for the tests of all three machines.

use super::{
    Command, Effect, Event, Host, HostSettings, Machine, MachineId, Outcome, Placement, ReplyRoom, Stores, TierSettings,
    archive::{ArchiveContext, ArchiveView, Archiver},
    env::Env,
    machine::{Core, Working},
    node_state::NodeState,
    shard::{ShardLoop, ShardTurn},
};
use crate::{clock::Moment, descriptor::Descriptor};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::{IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_engine::{
    identity::{Identity, Membership},
    log::{LogBatch, LogState, LogStore, MemoryLogStore, ReplicaBatch, sync_history::SyncHistory},
    tablet::MemoryTabletStore,
};
use strata_kv::{
    Reply,
    command::{Call, parse},
};
use strata_node_api::{ArchiveClaim, Member, MemberRole};

/// A host that starts on a disk with one shard, of which the log holds these records.
pub(super) fn host_over(states: Vec<(LogState, Bytes)>) -> (Host<()>, ShardId) {
    let (log, shard) = (Arc::new(MemoryLogStore::default()), ShardId(1));
    let batch = ReplicaBatch { shard, states, ..ReplicaBatch::default() };
    log.write(LogBatch { replicas: vec![batch], sync: true }).expect("memory takes it");
    (host_over_log(log), shard)
}

pub(super) fn host_over_log(log: Arc<MemoryLogStore>) -> Host<()> {
    let stores = Stores { log, tablets: Arc::new(MemoryTabletStore::default()), identity: Identity::new(StoreId(1)), quarantine: None };
    Host::new(settings(), stores, Moment::default()).expect("it starts")
}

pub(super) fn settings() -> HostSettings {
    HostSettings {
        loops: 1,
        feed_bytes_max: usize::MAX,
        memory: Default::default(),
        seed: 1,
        tick_millis: 50,
        log_bytes: 1 << 20,
        unarchived_entries_max: u64::MAX,
        disk_reserve_bytes: 0,
        slow_disk: Default::default(),
        leases: true,
        pledge_millis: 400,
        staleness_millis: 0,
        effect_bytes_max: strata_kv::limits::EFFECT_BYTES_MAX,
        staged_bytes_max: strata_kv::limits::STAGED_BYTES_MAX,
        node: None,
        layout: strata_kv::Layout::default(),
        records_at_once: crate::limits::RECORDS_AT_ONCE,
        record_cache_bytes: 0,
        write_records_at_once: crate::limits::WRITE_RECORDS_AT_ONCE,
        script_clock: None,
        zone: "default".to_owned(),
        tier: None,
    }
}

/// A host that belongs to a cluster, with one shard of so many voters; the others never say a word.
pub(super) fn host_with_voters(voters: u64) -> Host<()> {
    let mut host = host_over_log(Arc::default());
    host.join(Membership { cluster: "shop".to_owned(), incarnation: IncarnationId(1) });
    let members: Vec<Member> =
        (1..=voters).map(|number| Member { peer: PeerId(number), store: StoreId(number), role: MemberRole::Voter }).collect();
    let descriptor = Descriptor::create(ShardId(1), TableId(0), SlotRange::ALL, &members);
    host.state_mut().placement = Arc::new(Placement::new(&settings(), vec![ShardId(1)]));
    assert_eq!(host.shards().create_shard(Some(1), descriptor, None), Ok(()));
    for effect in std::mem::take(&mut host.env().effects) {
        if let Effect::Make(making) = effect {
            let made = making.perform(&MemoryTabletStore::default());
            host.shards().on_made(made);
        }
    }
    host
}

/// A tick, and all that follows from it on a disk that writes at once; the lines that were logged.
pub(super) fn tick(host: &mut Host<()>, millis: u64) -> Vec<String> {
    let (mut events, mut lines) = (vec![Event::Tick], Vec::new());
    while !events.is_empty() {
        let effects = host.turn(Moment { monotonic_ms: millis, wall_ms: millis }, events.drain(..));
        for effect in effects {
            match effect {
                Effect::WriteLog { id, .. } => events.push(Event::LogWritten(id)),
                Effect::Log(event) => lines.push(event.to_string()),
                _ => {}
            }
        }
    }
    lines
}

/// Takes an event and all that follows from it. The log is written at once, and `perform` gets every other effect.
pub(super) fn drive(host: &mut Host<()>, now_ms: u64, event: Event<()>, perform: impl FnMut(Effect<()>, &mut Vec<Event<()>>)) {
    drive_together(host, now_ms, vec![event], perform);
}

/// Like [`drive`], for events that arrive in one turn.
pub(super) fn drive_together(
    host: &mut Host<()>,
    now_ms: u64,
    mut events: Vec<Event<()>>,
    mut perform: impl FnMut(Effect<()>, &mut Vec<Event<()>>),
) {
    while !events.is_empty() {
        for effect in host.turn(Moment { monotonic_ms: now_ms, wall_ms: now_ms }, std::mem::take(&mut events)) {
            if let Effect::WriteLog { batch, id } = effect {
                host.env().log.writable().write(batch).expect("memory takes it");
                events.push(Event::LogWritten(id));
            } else {
                perform(effect, &mut events);
            }
        }
    }
}

/// A command for the shard of [`host_with_voters`].
pub(super) fn command(line: &str, waits_since_ms: u64) -> Command<()> {
    let call = parse(line.split(' ').map(|word| Bytes::from(word.to_owned())).collect()).expect("well formed");
    let (call, room) = (Call { waits_since_ms, ..call }.into(), ReplyRoom::default());
    Command { shard: ShardId(1), call, is_beside_queue: false, grant: None, room, token: (), slots: None, tag: None }
}

/// A host that leads one shard by itself, and prefetches at once.
pub(super) struct Leader {
    pub(super) host: Host<()>,
    pub(super) now_ms: u64,
}

impl Leader {
    pub(super) fn new() -> Leader {
        let mut leader = Leader { host: host_with_voters(1), now_ms: 1_000 };
        for _ in 0..=crate::limits::UNHEARD_TICKS {
            leader.tick();
        }
        leader
    }

    /// Returns the replies that follow from an event.
    pub(super) fn take(&mut self, event: Event<()>) -> Vec<Reply> {
        let (mut replies, now_ms) = (Vec::new(), self.now_ms);
        drive(&mut self.host, now_ms, event, |effect, events| match effect {
            Effect::Prefetch(job) => events.push(Event::Prefetched(Box::new(job.perform(|| now_ms)))),
            Effect::Done { outcome: Outcome::Reply(reply), .. } => replies.push(reply),
            _ => {}
        });
        replies
    }

    pub(super) fn tick(&mut self) -> Vec<Reply> {
        self.now_ms += 50;
        self.take(Event::Tick)
    }

    pub(super) fn run(&mut self, line: &str) -> Vec<Reply> {
        self.take(Event::Commands(vec![command(line, 0)]))
    }
}

/// Gives a running host a bucket.
pub(super) fn add_bucket(host: &mut Host<()>, tier: TierSettings) {
    add_known_bucket(host, tier, &SyncHistory::default());
}

/// Like [`add_bucket`], with what an earlier process has stored about the archive.
pub(super) fn add_known_bucket(host: &mut Host<()>, tier: TierSettings, history: &SyncHistory) {
    host.machines.values_mut().for_each(|machine| machine.env.settings.tier = Some(tier.clone()));
    let env = Env::new(host.env().settings.clone(), host.env().log.clone(), host.env().now);
    host.state_mut().placement = Arc::new(Placement::new(&env.settings, vec![ShardId(1)]));
    let archiver = Machine::open(MachineId::Archiver, env, Arc::new(host.state_mut().clone()), &MemoryTabletStore::default(), history);
    host.machines.insert(MachineId::Archiver, archiver.expect("it opens nothing"));
    host.share_state();
    host.exchange_states(Moment::default());
}

/// Ways into the machines of a host with one loop.
impl Host<()> {
    /// Control's state. The others see a change with its next mail, and in [`Host::shards`].
    pub(super) fn state_mut(&mut self) -> &mut NodeState {
        let Core::Control(control) = &mut self.machine(MachineId::Control).core else { unreachable!() };
        control.state_mut()
    }

    pub(super) fn join(&mut self, membership: Membership) {
        Arc::make_mut(&mut self.state_mut().identity).membership = Some(membership);
    }

    pub(super) fn env(&mut self) -> &mut Env<()> {
        &mut self.machine(MachineId::Loop(0)).env
    }

    pub(super) fn first_loop(&self) -> &ShardLoop<()> {
        let Core::Loop(shards) = &self.machines[&MachineId::Loop(0)].core else { unreachable!() };
        shards
    }

    pub(super) fn first_loop_mut(&mut self) -> &mut ShardLoop<()> {
        let Core::Loop(shards) = &mut self.machine(MachineId::Loop(0)).core else { unreachable!() };
        shards
    }

    pub(super) fn shards(&mut self) -> ShardTurn<'_, ()> {
        self.share_state();
        let Working::Loop(shards) = self.machine(MachineId::Loop(0)).working() else { unreachable!() };
        shards
    }

    pub(super) fn is_archive_full(&self) -> bool {
        self.report().is_log_full
    }

    pub(super) fn archiver(&self) -> (&Archiver, ArchiveView<'_, ()>) {
        let Machine { core: Core::Archiver(archiver), env, node, loops, .. } = &self.machines[&MachineId::Archiver] else { unreachable!() };
        (archiver, ArchiveView { env, node, shards: loops })
    }

    pub(super) fn archiver_mut(&mut self) -> (&mut Archiver, ArchiveContext<'_, ()>) {
        let Working::Archiver(archiver, cx) = self.machine(MachineId::Archiver).working() else { unreachable!() };
        (archiver, cx)
    }

    pub(super) fn open_archive(&mut self, claim: ArchiveClaim) {
        let Working::Control(control, mut cx) = self.machine(MachineId::Control).working() else { unreachable!() };
        assert_eq!(control.order_archive(&mut cx, None, claim), Ok(()));
        self.exchange_states(Moment::default());
    }

    fn share_state(&mut self) {
        let state = Arc::new(self.state_mut().clone());
        self.machines.values_mut().for_each(|machine| machine.node = state.clone());
    }
}
