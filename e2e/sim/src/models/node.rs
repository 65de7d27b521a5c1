//! A node: a host, the disk below it, and a clock that may be wrong.

use super::{disk::Disk, thread::Thread, witness::Witness};
use crate::{
    limits::STALENESS_MILLIS,
    planted::Planted,
    runtime::{
        Context,
        action::{Action, Task, Token},
    },
    schedule::{
        options::{CommandBound, Options},
        steps::CrashPoint,
    },
    time::{EPOCH_MILLIS, MILLI},
};
use fastrand::Rng;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use strata_base::{FeatureLevel, ShardId, StoreId};
use strata_engine::{
    EngineError,
    log::{LogBatch, sync_history::write_counted},
};
use strata_node::{
    clock::Moment,
    host::{AppendId, Event, Host, HostSettings, MachineId, Mail, Placement, TierSettings},
    limits,
    memory::Account,
    routes::RouteTable,
};
use strata_node_api::{Catalog, ShardReport, ShardRole};

/// The length of a tick, in milliseconds.
const TICK_MILLIS: u64 = 50;

/// How large a node's disk is, and what of it is kept for growth that nobody may refuse, in bytes.
const DISK_BYTES: u64 = 1 << 40;
const DISK_RESERVE_BYTES: u64 = 1 << 20;

/// A node.
pub(crate) struct Node {
    /// Its place among the cluster's nodes.
    index: usize,
    pub(crate) disk: Disk,
    pub(crate) host: Option<Host<Token>>,
    /// Grows at every crash and at every start.
    pub(crate) life: u64,
    pub(crate) threads: BTreeMap<MachineId, Thread>,
    /// By what events are dispatched; none while the process is gone.
    pub(crate) placement: Option<Arc<Placement>>,
    /// The epochs of the orders that this process has got, by their tickets.
    pub(crate) ordered: BTreeMap<u64, strata_base::Epoch>,
    /// Appends handed to the disk and not yet written.
    pub(crate) writes: VecDeque<(AppendId, LogBatch)>,
    /// How many of them it writes now, with one sync.
    pub(crate) writing: usize,
    /// What its wall clock shows less the true time, in milliseconds.
    pub(crate) skew_ms: i64,
    /// Until when it does nothing at all, in microseconds.
    pub(crate) stalled_until: u64,
    /// Until when its disk is slow, in microseconds.
    pub(crate) slow_until: u64,
    /// When the current write of its log began.
    pub(crate) write_begun_at: u64,
    /// Until when its disk is full but for the reserve, in microseconds.
    pub(crate) full_until: u64,
    /// Where its next append fails: how long its process is gone then, in microseconds.
    pub(crate) next_append_fails: Option<u64>,
    /// Where its next flush fails: how much later its process is started anew, in microseconds.
    pub(crate) next_flush_fails: Option<u64>,
    /// Whether a flush of this process has failed.
    pub(crate) has_failed_flush: bool,
    /// At which step its process ends.
    pub(crate) crash_point: Option<CrashPoint>,
    /// What its connections were last told of leaders.
    pub(crate) routes: Arc<RouteTable>,
    pub(crate) witness: Witness,
    boot_ms: u64,
    /// How fast its monotonic clock runs.
    rate_percent: u64,
}

impl Node {
    pub(crate) fn new(index: usize, store: StoreId, boot_ms: u64, rate_percent: u64) -> Node {
        Node {
            index,
            disk: Disk::empty(store),
            host: None,
            life: 0,
            threads: BTreeMap::new(),
            placement: None,
            ordered: BTreeMap::new(),
            writes: VecDeque::new(),
            writing: 0,
            skew_ms: 0,
            stalled_until: 0,
            slow_until: 0,
            write_begun_at: 0,
            full_until: 0,
            next_append_fails: None,
            next_flush_fails: None,
            has_failed_flush: false,
            crash_point: None,
            routes: Arc::default(),
            witness: Witness::default(),
            boot_ms,
            rate_percent,
        }
    }

    pub(crate) fn store(&self) -> StoreId {
        self.disk.identity.store
    }

    /// Until when the node, or any of its machines, takes no turn.
    pub(crate) fn any_stalled_until(&self) -> u64 {
        self.threads.values().map(|thread| thread.stalled_until).fold(self.stalled_until, u64::max)
    }

    /// What its clocks show.
    pub(crate) fn moment(&self, now: u64) -> Moment {
        let wall_ms = (EPOCH_MILLIS + now / MILLI).saturating_add_signed(self.skew_ms);
        Moment { monotonic_ms: self.boot_ms + now * self.rate_percent / 100 / MILLI, wall_ms }
    }

    /// What it is told of its disk.
    pub(crate) fn disk_event(&self, now: u64) -> Event<Token> {
        let free_bytes = if self.full_until > now { DISK_RESERVE_BYTES - 1 } else { DISK_BYTES };
        Event::Disk { total_bytes: DISK_BYTES, free_bytes }
    }

    /// The true length of its ticks.
    pub(crate) fn tick_micros(&self) -> u64 {
        TICK_MILLIS * MILLI * 100 / self.rate_percent
    }

    /// Starts the process on its disk.
    pub(crate) fn start(&mut self, options: &Options, tier: Option<TierSettings>, seed: u64, now: u64) -> Result<(), EngineError> {
        self.disk.follow_marker(self.moment(now).wall_ms)?;
        let usual = CommandBound { effect_bytes: strata_kv::limits::EFFECT_BYTES_MAX, records: limits::RECORDS_AT_ONCE };
        let bound = options.command_bound.unwrap_or(usual);
        // Where bounds are felt many writes need more than one look, and are evaluated aside.
        let write_records = options.command_bound.map_or(limits::WRITE_RECORDS_AT_ONCE, |bound| bound.records);
        let settings = HostSettings {
            // The next start of the same disk has the next number.
            loops: options.loops.iter().cycle().nth((self.store().0 % 64 + self.life / 2) as usize).copied().unwrap_or(1),
            feed_bytes_max: options.feed_bytes.unwrap_or(limits::FEED_BYTES_MAX),
            memory: options.account_bytes.map_or_else(Account::default, Account::new),
            seed,
            tick_millis: TICK_MILLIS,
            log_bytes: options.log_bytes,
            record_cache_bytes: options.record_cache_bytes.unwrap_or(0),
            unarchived_entries_max: u64::MAX,
            disk_reserve_bytes: DISK_RESERVE_BYTES,
            slow_disk: crate::limits::SLOW_DISK,
            leases: options.leases,
            pledge_millis: options.pledge_millis,
            staleness_millis: if options.reads_followers { STALENESS_MILLIS } else { 0 },
            effect_bytes_max: bound.effect_bytes,
            staged_bytes_max: 12 * bound.effect_bytes,
            node: None,
            layout: options.layout(),
            records_at_once: bound.records,
            write_records_at_once: write_records,
            script_clock: None,
            zone: String::new(),
            tier,
        };
        // Without operators nobody orders a level.
        if options.starts_at_newest_level && options.operator.is_none() {
            let durability = [(String::new(), options.durability)].into();
            let catalog = Catalog { version: 1, feature_level: FeatureLevel::NEWEST, durability, ..Catalog::default() };
            self.disk.identity.format = catalog.feature_level.0;
            self.disk.identity.catalog = serde_json::to_value(catalog).unwrap_or_default();
        }
        self.routes = Arc::default();
        self.disk.log.purge_beyond(options.log_bytes);
        let (host, mut rng) = (Host::new(settings, self.disk.open(), self.moment(now))?, Rng::with_seed(!seed));
        self.threads = host.placement().machines().map(|machine| (machine, Thread::new(rng.fork()))).collect();
        (self.placement, self.host) = (Some(host.placement()), Some(host));
        self.life += 1;
        Ok(())
    }

    /// Ends the process, and forgets what the disk did not promise to keep. Appends under way may have reached the disk, in their order.
    pub(crate) fn crash(&mut self, rng: &mut Rng, is_forgetful: bool) {
        self.host = None;
        self.life += 1;
        (self.threads, self.placement, self.ordered, self.witness) = Default::default();
        (self.stalled_until, self.writing) = (0, 0);
        self.has_failed_flush = false;
        self.disk.files.crash();
        let written = rng.usize(..=self.writes.len());
        for (_, batch) in self.writes.drain(..).take(written) {
            write_counted(&*self.disk.log, batch).unwrap_or_else(|error| unreachable!("a log in memory does not fail: {error}"));
        }
        let unsynced = self.disk.log.unsynced();
        let kept = if is_forgetful { unsynced.saturating_sub(rng.usize(1..5)) } else { rng.usize(..=unsynced) };
        self.disk.log.crash(kept);
        // Now and then a tablet had flushed by itself.
        self.disk.tablets.crash(|unflushed| if rng.u8(..4) == 0 { rng.usize(..=unflushed) } else { 0 });
    }

    /// Whether the process of this life still runs.
    pub(crate) fn lives(&self, life: u64) -> bool {
        self.life == life && self.host.is_some()
    }

    /// The report of its replica of a shard, if that leads.
    pub(crate) fn led(&self, shard: ShardId) -> Option<ShardReport> {
        let replica = self.host.as_ref()?.report().shards.into_iter().find(|replica| replica.shard == shard)?;
        (replica.role == ShardRole::Leader).then_some(replica)
    }

    /// Whether its replica of a shard has a reason to stop.
    pub(crate) fn may_stop(&self, shard: ShardId) -> bool {
        self.disk.damaged.contains(&shard)
    }

    /// The monotonic time that its connections see.
    pub(crate) fn reader_ms(&self, cx: &Context) -> u64 {
        let late_ms = if cx.planted == Some(Planted::LateClocks) { 2_000 } else { 0 };
        self.moment(cx.now()).monotonic_ms.saturating_sub(late_ms)
    }

    /// Draws how many times longer than usual its disk takes.
    pub(crate) fn slowness(&self, cx: &mut Context) -> u64 {
        let rare = cx.rng.disks.u8(..100) == 0;
        match (self.slow_until > cx.now(), rare) {
            (true, _) => 50,
            (false, true) => 20,
            (false, false) => 1,
        }
    }

    /// Draws the latency of a disk read. Some take so long that another node leads before they read.
    pub(crate) fn read_delay(&self, cx: &mut Context) -> u64 {
        let (slowness, is_late) = (self.slowness(cx), cx.rng.disks.u8(..20) == 0 && cx.has_late_reads);
        if is_late { cx.rng.disks.u64(MILLI..2_000 * MILLI) } else { slowness * cx.rng.disks.u64(50..2 * MILLI) }
    }

    /// Schedules a task for the current process.
    pub(crate) fn schedule(&self, cx: &mut Context, delay: u64, task: Task) {
        cx.queue.after(delay, Action::Process { node: self.index, life: self.life, task });
    }

    /// Schedules an event for the current process.
    pub(crate) fn arrive_after(&self, cx: &mut Context, delay: u64, event: Event<Token>) {
        self.schedule(cx, delay, Task::Arrive { event });
    }

    /// Schedules a start, which is dropped if the node starts before.
    pub(crate) fn restart_after(&self, cx: &mut Context, delay: u64) {
        cx.queue.after(delay, Action::Restart { node: self.index, life: self.life });
    }

    /// An event arrives. The machines will take it soon, together with whatever else arrives until then.
    pub(crate) fn arrive(&mut self, cx: &mut Context, event: Event<Token>) {
        let Some(placement) = self.placement.clone() else { return };
        if let Event::Order { order, ticket } = &event {
            // A ticket may be used for several orders.
            self.ordered.entry(*ticket).and_modify(|epoch| *epoch = order.epoch.min(*epoch)).or_insert(order.epoch);
        }
        placement.dispatch(event, |machine, event| {
            let thread = self.thread(machine);
            // A thread that was stuck has one tick due, not all that it has missed.
            if !matches!(event, Event::Tick) || thread.stalled_until <= cx.now() {
                thread.inbox.push(event);
            }
            self.wake(cx, machine);
        });
    }

    /// Its timer fires, and is set again.
    pub(crate) fn tick(&mut self, cx: &mut Context) {
        if self.stalled_until <= cx.now() {
            self.arrive(cx, Event::Tick);
        }
        let pause = self.tick_micros() + cx.rng.nodes.u64(..MILLI);
        self.schedule(cx, pause, Task::Tick);
    }

    /// One of its machines sends mail to another.
    pub(crate) fn post(&mut self, cx: &mut Context, to: MachineId, mail: Mail) {
        match self.thread(to).mail_delay(cx.now()) {
            Some(delay) => self.schedule(cx, delay, Task::Mail { to, mail }),
            None => self.deliver_mail(cx, to, mail),
        }
    }

    pub(crate) fn deliver_mail(&mut self, cx: &mut Context, to: MachineId, mail: Mail) {
        if mail.is_urgent() {
            self.wake(cx, to);
        }
        self.thread(to).mailbox.put(mail);
    }

    /// Its `nth` machine, counted round and round, takes no turn for a while; or, with `is_mail`, gets no mail. Whether it runs.
    pub(crate) fn hold_machine(&mut self, cx: &mut Context, nth: usize, micros: u64, is_mail: bool) -> bool {
        let (until, threads) = (cx.now() + micros, &mut self.threads);
        let Some((&machine, thread)) = nth.checked_rem(threads.len()).and_then(|nth| threads.iter_mut().nth(nth)) else { return false };
        let held = if is_mail { &mut thread.mail_due_at } else { &mut thread.stalled_until };
        *held = until.max(*held);
        cx.tell(format!("  which is {machine}"));
        true
    }

    /// Counts a tick of control against every thread.
    pub(crate) fn count_missed_tick(&mut self, now: u64) {
        // Mail that was on its way may still come.
        let is_mail_late = self.threads[&MachineId::Control].mail_due_at > now + 5 * MILLI;
        self.threads.values_mut().for_each(|thread| thread.missed_ticks = if is_mail_late { 0 } else { thread.missed_ticks + 1 });
    }

    /// Ends its stalls and the faults of its disk, but for damage. Its clock may stay wrong.
    pub(crate) fn heal(&mut self, cx: &mut Context) {
        let now = cx.now();
        if !cx.options.skew_stays {
            self.skew_ms = 0;
        }
        (self.slow_until, self.full_until, self.stalled_until) = (now, now, now);
        (self.next_append_fails, self.next_flush_fails, self.crash_point) = (None, None, None);
        self.threads.values_mut().for_each(|thread| thread.stalled_until = now);
        self.arrive_after(cx, MILLI, self.disk_event(now));
    }

    pub(crate) fn thread(&mut self, machine: MachineId) -> &mut Thread {
        self.threads.get_mut(&machine).unwrap_or_else(|| unreachable!("a node that runs has a thread for {machine}"))
    }

    fn wake(&mut self, cx: &mut Context, machine: MachineId) {
        if let Some(delay) = self.thread(machine).wake() {
            self.schedule(cx, delay, Task::Turn { machine });
        }
    }
}
