//! The model's clients, their coordinators, and the network to the shards. Time goes in steps of a millisecond.

use crate::{
    checker::{Fate, List, Operation},
    parse,
    shard::{self, Address, Body, Heard, Message, Mutant, Shard},
    transaction,
};
use fastrand::Rng;
use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    sync::{Arc, LazyLock},
};
use strata_base::{Hlc, SlotRange};
use strata_kv::{
    Family, Overlay, Read, Reply, View,
    command::Call,
    connection::cross_shard::{Coordinator, Manner, Next, Outcome, Plan, Request, Verdict},
    format::intent::{self, TransactionId},
    limits,
    protocol::slot,
    testing::MapStore,
};

/// How long a driver waits for a round, and a client for its operation, in milliseconds.
const ROUND_MILLIS: u64 = 1_500;
const OPERATION_MILLIS: u64 = 5_000;

const BEGIN_MS: u64 = 1_000_000;

/// After this time without faults and clients, nothing may be held.
const REST_MILLIS: u64 = 3_000;

#[derive(Clone, Copy, Debug)]
pub struct Crash {
    pub step: u64,
    /// Whether the node of all clients dies.
    pub has_coordinator: bool,
    /// The shard whose leader dies, and whether its proposals survive.
    pub leader: Option<(usize, bool)>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Options {
    pub seed: u64,
    pub clients: usize,
    /// Of each client.
    pub operations: usize,
    /// The least time between the beginnings of two operations.
    pub pause_ms: u64,
    /// They lie in the shards in turn.
    pub keys: usize,
    pub writes_all_keys: bool,
    pub has_faults: bool,
    /// The first shard commits nothing for so long. The kinds of operations then come in any order.
    pub stall_ms: u64,
    pub crash: Option<Crash>,
    pub mutant: Option<Mutant>,
}

/// A client's operation under way.
struct Task {
    number: usize,
    call: Call,
}

/// Waits for the outcomes of one round. A plain command has no coordinator, and a recovery no task.
struct Driver {
    coordinator: Option<Box<Coordinator>>,
    task: Option<Task>,
    heard: Vec<Option<Heard>>,
    begun_ms: u64,
}

enum Packet {
    ToShard(usize, Message),
    ToDriver(Address, Heard),
}

pub struct World {
    pub history: Vec<Operation>,
    /// Deliveries, proposals and commits so far.
    pub steps: u64,
    pub recoveries: usize,
    options: Options,
    rng: Rng,
    now_ms: u64,
    keys: Vec<String>,
    shards: Vec<Shard>,
    /// The last deposed leader of each shard. It gets some messages, and commits nothing.
    deposed: Vec<Option<Shard>>,
    /// By their time of arrival, and a serial number.
    packets: BTreeMap<(u64, u64), Packet>,
    drivers: BTreeMap<u64, Driver>,
    serial: u64,
}

static SLOTS: LazyLock<Vec<SlotRange>> = LazyLock::new(|| SlotRange::split_evenly(shard::COUNT as u16));

pub fn shard_of(slot: u16) -> (usize, SlotRange) {
    SLOTS.iter().copied().enumerate().find(|(_, slots)| slots.contains(slot)).expect("all are covered")
}

/// A key in each shard in turn.
pub fn key(number: usize) -> String {
    let is_there = |key: &String| shard_of(slot::slot_of(key.as_bytes())).0 == number % shard::COUNT;
    (0..).map(|salt| format!("k{number}-{salt}")).find(is_there).expect("some name fits")
}

fn list_of(reply: &Reply) -> List {
    let Reply::Bulk(text) = reply else { return List::new() };
    String::from_utf8_lossy(text).split_terminator(',').map(|number| number.parse().expect("a number")).collect()
}

impl World {
    pub fn new(options: Options) -> World {
        let mut rng = Rng::with_seed(options.seed);
        let new_shard = |slots| Shard::new(slots, Vec::new(), rng.u64(..300), options.mutant);
        let shards: Vec<Shard> = SLOTS.iter().copied().map(new_shard).collect();
        let (keys, deposed) = ((0..options.keys).map(key).collect(), shards.iter().map(|_| None).collect());
        let (history, packets, drivers) = Default::default();
        World { history, steps: 0, recoveries: 0, options, rng, now_ms: BEGIN_MS, keys, shards, deposed, packets, drivers, serial: 0 }
    }

    /// Until all operations have ended.
    pub fn run(&mut self) -> Result<(), String> {
        loop {
            let running = self.drivers.values().filter(|driver| driver.task.is_some()).count();
            let is_due = self.history.last().is_none_or(|last| self.now_ms >= last.begun_ms + self.options.pause_ms);
            match self.history.len() < self.options.clients * self.options.operations {
                true if running < self.options.clients && is_due => self.begin_operation(),
                false if running == 0 => return Ok(()),
                _ => self.tick()?,
            }
        }
    }

    /// Ends the faults, and waits until no hold and no row of the protocol is left.
    pub fn come_to_rest(&mut self) -> Result<(), String> {
        let has_rows = |shard: &Shard| {
            let mut is_any = false;
            let scanned = shard.tablet.scan(Family::Meta, intent::ROWS_BEGIN, intent::ROWS_END, &mut |_, _| {
                is_any = true;
                ControlFlow::Break(())
            });
            scanned.is_ok() && is_any
        };
        let had_faults = std::mem::take(&mut self.options.has_faults);
        // A late packet may still take keys, and a lost one keeps its round waiting.
        let until_ms = self.now_ms + REST_MILLIS + if had_faults { 2 * ROUND_MILLIS } else { 0 };
        while !self.packets.is_empty()
            || self.shards.iter().any(|shard| !shard.holds.is_empty() || shard.has_proposals() || has_rows(shard))
        {
            if self.now_ms > until_ms {
                return Err("keys stay held, or rows stay".to_owned());
            }
            self.tick()?;
        }
        self.shards.iter().try_for_each(|shard| shard.tablet.check_structure())
    }

    /// The applied list of each key.
    pub fn values(&self) -> Vec<List> {
        (0..self.keys.len()).map(|key| self.value(key)).collect()
    }

    /// The number of entries in the log of each shard.
    pub fn entries(&self) -> Vec<usize> {
        self.shards.iter().map(|shard| shard.log.len()).collect()
    }

    /// The clusters that a restore would give, at the HLCs of some entries.
    pub fn restores(&mut self) -> Vec<World> {
        let mut cuts: Vec<Hlc> = self.shards.iter().flat_map(|shard| &shard.log).map(|entry| entry.hlc).collect();
        self.rng.shuffle(&mut cuts);
        let restore = |cut: Hlc| {
            let until = |shard: &Shard| shard.log.iter().take_while(|entry| entry.hlc <= cut).cloned().collect();
            let shards = self.shards.iter().map(|shard| Shard::new(shard.slots, until(shard), 0, None)).collect();
            World { shards, ..World::new(Options { keys: self.keys.len(), ..Options::default() }) }
        };
        cuts.into_iter().take(8).map(restore).collect()
    }

    fn value(&self, key: usize) -> List {
        let tablet: &MapStore = &self.shards[key % shard::COUNT].tablet;
        list_of(&parse(&format!("GET {}", self.keys[key])).evaluate(&mut View::new(tablet, &mut Overlay::default(), Hlc::ZERO)))
    }

    fn begin_operation(&mut self) {
        let (number, rng, all) = (self.history.len(), &mut self.rng, 0..self.keys.len());
        let kind = if self.options.stall_ms > 0 { rng.usize(..4) } else { number % 6 };
        let mut some = |count: std::ops::RangeInclusive<usize>| {
            let count = rng.usize(count);
            rng.choose_multiple(all.clone(), count)
        };
        let (reads, appends) = match kind {
            _ if self.options.writes_all_keys => (Vec::new(), Vec::from_iter(all.clone())),
            0 => (some(1..=1), Vec::new()),
            1 => (Vec::new(), some(1..=1)),
            2 => (some(2..=4), Vec::new()),
            _ => (some(1..=2), some(1..=3)),
        };
        let read = reads.iter().fold("MGET".to_owned(), |line, key| line + " " + &self.keys[*key]);
        let writes = appends.iter().map(|key| format!("APPEND {} {number},", self.keys[*key]));
        let lines: Vec<String> = (!reads.is_empty()).then_some(read).into_iter().chain(writes).collect();
        let call = if reads.len() + appends.len() == 1 { parse(&lines[0]) } else { transaction(None, &lines) };
        self.history.push(Operation { reads, appends, begun_ms: self.now_ms, attempts: 0, fate: Fate::Unknown });
        self.attempt(Task { number, call: Call { waits_since_ms: self.now_ms, ..call } }, Manner::AtOnce);
    }

    fn attempt(&mut self, task: Task, manner: Manner) {
        let operation = &mut self.history[task.number];
        operation.attempts += 1;
        if self.now_ms > operation.begun_ms + OPERATION_MILLIS {
            operation.fate = Fate::Refused;
        } else if let Ok(Some(slot)) = task.call.slot().map(|slot| slot.filter(|_| task.call.spec.group != "transactions")) {
            let body = Body::Plain(Arc::new(task.call.clone()));
            self.ask(None, Some(task), vec![(slot, body)]);
        } else {
            let plan = Plan::of(&task.call, |slot| shard_of(slot).1).expect("these calls may span shards");
            let next = Coordinator::begin(TransactionId(self.rng.u128(..)), plan, manner);
            self.follow(next, Some(task)).expect("an attempt begins with a round");
        }
    }

    fn follow(&mut self, next: Next, task: Option<Task>) -> Result<(), String> {
        match next {
            Next::Ask(coordinator, requests) => {
                self.ask(Some(coordinator), task, requests.into_iter().map(|request| (request.slot, Body::Request(request))).collect());
                Ok(())
            }
            Next::Held(coordinator, replies) => self.follow(coordinator.commit(Reply::Array(replies)), task),
            Next::End(verdict, requests) => {
                self.tell(requests);
                task.map_or(Ok(()), |task| self.end_attempt(task, verdict))
            }
        }
    }

    fn end_attempt(&mut self, task: Task, verdict: Verdict) -> Result<(), String> {
        let number = task.number;
        match verdict {
            Verdict::Committed(Reply::Array(replies)) => {
                if self.history[number].appends.iter().any(|key| !self.value(*key).contains(&number)) {
                    return Err(format!("operation {number} is acknowledged before the log of each shard has it"));
                }
                let lists = if let Reply::Array(values) = &replies[0] { values.iter().map(list_of).collect() } else { Vec::new() };
                self.history[number].fate = Fate::Done { ended_ms: self.now_ms, lists };
            }
            Verdict::Committed(other) | Verdict::Aborted(other) => return Err(format!("operation {number} gave {other:?}")),
            Verdict::Retry(manner) => self.attempt(task, manner),
            Verdict::Unknown => {}
        }
        Ok(())
    }

    fn ask(&mut self, coordinator: Option<Box<Coordinator>>, task: Option<Task>, bodies: Vec<(u16, Body)>) {
        self.serial += 1;
        let round = self.serial;
        self.drivers.insert(round, Driver { coordinator, task, heard: vec![None; bodies.len()], begun_ms: self.now_ms });
        for (nth, (slot, body)) in bodies.into_iter().enumerate() {
            let may_repeat = matches!(body, Body::Request(_));
            let message = Message { body, sender: Some((round, nth)) };
            if may_repeat && self.is_unlucky(8) {
                self.send(Packet::ToShard(shard_of(slot).0, message.clone()));
            }
            self.send(Packet::ToShard(shard_of(slot).0, message));
        }
    }

    fn tell(&mut self, requests: Vec<Request>) {
        for request in requests {
            self.send(Packet::ToShard(shard_of(request.slot).0, Message { body: Body::Request(request), sender: None }));
        }
    }

    fn send(&mut self, packet: Packet) {
        let delay_ms = if self.is_unlucky(80) { self.rng.u64(..2 * ROUND_MILLIS) } else { self.rng.u64(1..4) };
        self.serial += 1;
        if !self.is_unlucky(150) {
            self.packets.insert((self.now_ms + delay_ms, self.serial), packet);
        }
    }

    fn is_unlucky(&mut self, one_in: u32) -> bool {
        self.options.has_faults && self.rng.u32(..one_in) == 0
    }

    fn tick(&mut self) -> Result<(), String> {
        self.now_ms += 1;
        while let Some(entry) = self.packets.first_entry().filter(|entry| entry.key().0 <= self.now_ms) {
            let packet = entry.remove();
            self.deliver(packet);
        }
        (0..shard::COUNT).for_each(|shard| self.run_shard(shard));
        let due = |driver: &Driver| driver.heard.iter().all(Option::is_some) || self.now_ms >= driver.begun_ms + ROUND_MILLIS;
        let ended: Vec<_> = self.drivers.extract_if(.., |_, driver| due(driver)).collect();
        ended.into_iter().try_for_each(|(_, driver)| self.end_round(driver))?;
        if self.now_ms.is_multiple_of(limits::HOLD_RENEWAL_MILLIS) {
            self.tell(self.drivers.values().filter_map(|driver| driver.coordinator.as_ref()).flat_map(|one| one.renewals()).collect());
        }
        Ok(())
    }

    fn deliver(&mut self, packet: Packet) {
        match packet {
            Packet::ToShard(shard, message) => {
                let keeps_old_route = matches!(&message.body, Body::Request(request) if request.id.0.is_multiple_of(4));
                let is_stale = self.is_unlucky(5) || (keeps_old_route && self.options.has_faults);
                match (self.deposed[shard].as_mut().filter(|_| is_stale), &mut self.shards[shard]) {
                    (Some(old), _) => old.receive(message, self.now_ms, &mut self.rng),
                    (None, leader) => match leader.read_by_lease(&message) {
                        Some(reply) => leader.outbox.push((message.sender, Heard::Plain(reply))),
                        None => leader.receive(message, self.now_ms, &mut self.rng),
                    },
                }
            }
            Packet::ToDriver((round, nth), heard) => {
                self.drivers.get_mut(&round).into_iter().for_each(|driver| _ = driver.heard[nth].get_or_insert(heard.clone()));
            }
        }
        self.step();
    }

    fn run_shard(&mut self, shard: usize) {
        let is_stalled = shard == 0 && self.now_ms < BEGIN_MS + self.options.stall_ms;
        if !is_stalled && self.rng.bool() && self.shards[shard].commit() {
            self.step();
        }
        if self.rng.bool() && self.shards[shard].propose() {
            self.step();
        }
        if self.now_ms.is_multiple_of(50) {
            for orphan in self.shards[shard].tick(self.now_ms, &mut self.rng) {
                self.recoveries += 1;
                self.follow(Coordinator::recover(orphan, self.shards[shard].slots), None).expect("it has no client");
            }
        }
        let stale = self.deposed[shard].iter_mut().flat_map(|old| std::mem::take(&mut old.outbox)).collect();
        for (sender, heard) in [std::mem::take(&mut self.shards[shard].outbox), stale].concat() {
            sender.into_iter().for_each(|sender| self.send(Packet::ToDriver(sender, heard.clone())));
        }
        if self.is_unlucky(100) {
            self.deposed[shard] = None;
        }
    }

    fn end_round(&mut self, Driver { coordinator, task, heard, .. }: Driver) -> Result<(), String> {
        let outcome = |heard: Option<Heard>| if let Some(Heard::Outcome(outcome)) = heard { outcome } else { Outcome::Unknown };
        if let Some(coordinator) = coordinator {
            return self.follow(coordinator.hear(heard.into_iter().map(outcome).collect()), task);
        }
        let verdict = match heard.into_iter().next().flatten() {
            Some(Heard::Plain(reply)) => Verdict::Committed(Reply::Array(vec![reply])),
            Some(Heard::Outcome(_)) => Verdict::Retry(Manner::AtOnce),
            None => Verdict::Unknown,
        };
        self.end_attempt(task.expect("a plain command has a client"), verdict)
    }

    /// Processes die between two steps.
    fn step(&mut self) {
        if let Some(crash) = self.options.crash.filter(|crash| crash.step == self.steps) {
            self.drivers.retain(|_, _| !crash.has_coordinator);
            crash
                .leader
                .into_iter()
                .for_each(|(shard, survives)| drop(self.shards[shard].depose(if survives { usize::MAX } else { 0 }, 0)));
        }
        self.steps += 1;
        if self.is_unlucky(60) {
            let (shard, surviving, skew_ms) = (self.rng.usize(..shard::COUNT), self.rng.usize(..3), self.rng.u64(..300));
            self.deposed[shard] = Some(self.shards[shard].depose(surviving, skew_ms));
        }
        if self.is_unlucky(100)
            && let Some(round) = self.rng.choice(Vec::from_iter(self.drivers.keys().copied()))
        {
            self.drivers.remove(&round);
        }
    }
}
