//! Leases: a leader that was confirmed by a quorum answers reads by itself for a little while, on the thread of whoever asks.
//!
//! ```text
//!  leader's clock     asks ├──────── LEASE ────────┤             reads are answered at once
//!                           ╲          ╱
//!  voter's clock             ├─ answers ──── PLEDGE ────────┤    votes for nobody, and does not campaign
//! ```
//!
//! - Whoever answers `Confirm` pledges to elect nobody for a while. The lease is counted from the moment before the question was sent, the pledge
//!   from that of its answer, and the lease is the shorter by a quarter: clocks whose rates differ by less keep it safe, whatever they show.
//! - A pledge is in memory only, so a process that has just started behaves as if it had pledged at its start.
//! - A planned transfer ends the lease first, for the rest of the term: the chosen successor, and those who vote for it, are bound by no pledge.
//!   A change of members ends it until the next proof, which counts the quorum of the new members.
//! - The lease is looked at again after the read. The clocks count the time that a machine sleeps.
//! - Time makes it end, so that a node which nobody hears serves nothing old. Nothing is asked for where nobody reads.
//!
//! What is read is what this leader has applied, so the lease is not used while an acknowledged write waits for the disks.

use super::{
    budget::ReadBudget,
    disk::{Grant, HoldCheck, Length, evaluate_read},
    stripes::Stripes,
};
use crate::{
    bridge::read_atomically,
    descriptor::Applied,
    host::{
        command::{LoadCounter, Meter, Metering, ReplyRoom, Thread, is_routed_to},
        mail::message::RouteChange,
        shard::{ShardTurn, context::LoopContext, replica::Replica, write::access_times::Uses},
    },
    limits,
};
use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering, fence},
};
use strata_base::{
    FeatureLevel, Hlc, SlotRange,
    planted::{Mistake, planted},
};
use strata_engine::tablet::{Reach, Tablet};
use strata_kv::{
    AllCounts, Facts, ReadError, Reply,
    command::{self, Call, Run},
    connection::{changes, consumer, watches},
};
use strata_raft_group::Role;

/// The right to read a shard without asking anybody, as long as it lasts. The host prolongs and ends it; connections read by it.
pub struct ReadLease {
    tablet: Arc<dyn Tablet>,
    pub(in crate::host::shard) generation: u64,
    /// What is known of the shard, but for what changes and is kept below.
    facts: Facts,
    /// The feature level in effect.
    level: AtomicU32,
    /// The host's monotonic time until which it lasts, in milliseconds; 0 once it is ended.
    pub(in crate::host::shard) until_ms: AtomicU64,
    /// What turns the host's monotonic time into that of the cluster, in milliseconds.
    pub(super) ahead_ms: AtomicU64,
    /// The HLC of the last applied entry, or of an earlier one.
    applied: AtomicU64,
    /// No write in the tablet has a later HLC. The maximum once the lease is closed, since it hears of no more writes.
    applying: AtomicU64,
    /// The shard's keys as of that entry or a later one, and those of them with a time to live.
    counts: Mutex<AllCounts>,
    /// How many records it may visit.
    records_at_once: usize,
    script_clock: Option<strata_kv::command::scripting::CpuClock>,
    /// Seeds the random numbers of commands, each with the next.
    draws: AtomicU64,
    /// Whether somebody read, or wanted to, since the host looked last.
    pub(in crate::host::shard) is_wanted: AtomicBool,
    /// Whether an acknowledged write is not applied yet.
    pub(super) is_held: AtomicBool,
    /// Where reads are noted of values that nobody had used for a while.
    uses: Option<Arc<Uses>>,
    /// None for a follower.
    load: Option<Arc<LoadCounter>>,
    was_split: Arc<AtomicBool>,
    /// None for a follower, whose reads ignore holds.
    stripes: Option<Arc<Stripes>>,
}

impl std::fmt::Debug for ReadLease {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "ReadLease until {} ms", self.until_ms.load(Ordering::Relaxed))
    }
}

/// What a read by a lease came to.
#[derive(Debug)]
pub enum Leased {
    /// It is done.
    Reply(Reply),
    /// Memory, or a short look into it, did not suffice. Whoever may wait for the disk reads there.
    Disk(Box<Grant>),
    /// The host must see to it.
    Host,
}

impl ReadLease {
    /// Evaluates a command that only reads the shard, if the lease lasts and memory suffices. `clock` shows the host's monotonic time, in milliseconds.
    pub fn read(&self, call: &Call, slots: Option<SlotRange>, clock: impl Fn() -> u64) -> Leased {
        self.read_into(&ReplyRoom::default(), call, slots, clock)
    }

    /// Likewise with the memory of a room. If that does not suffice, the room is spent and the result is [`Leased::Host`].
    pub fn read_into(&self, room: &ReplyRoom, call: &Call, slots: Option<SlotRange>, clock: impl Fn() -> u64) -> Leased {
        self.read_seeded(room, call, slots, || self.draws.fetch_add(1, Ordering::Relaxed), clock)
    }

    /// Likewise for a caller with random numbers of its own, which then writes nothing that other readers of the shard write.
    pub fn read_seeded(
        &self,
        room: &ReplyRoom,
        call: &Call,
        slots: Option<SlotRange>,
        seed: impl FnOnce() -> u64,
        clock: impl Fn() -> u64,
    ) -> Leased {
        if !is_routed_to(slots, self.facts.slots) {
            return Leased::Host;
        }
        // What is archived, and what has changed, only the host knows.
        if call.spec.is_write() || changes::is_read(call) || consumer::is_for_host(call) || matches!(call.spec.run, Run::UntilArchived(_)) {
            return Leased::Host;
        }
        if !self.is_wanted.load(Ordering::Relaxed) {
            self.is_wanted.store(true, Ordering::Relaxed);
        }
        let now_ms = clock();
        if now_ms >= self.until_ms.load(Ordering::SeqCst) || (self.is_held.load(Ordering::SeqCst) && !planted(Mistake::ReceivedUnread)) {
            return Leased::Host;
        }
        let applied = self.applied();
        let hlc = applied.max(Hlc::from_millis(now_ms.wrapping_add(self.ahead_ms.load(Ordering::Relaxed))));
        let random = fastrand::Rng::with_seed(seed()).u64(..);
        let counts = if call.asks_for_counts() { self.counts() } else { AllCounts::NONE };
        let (script_steps_max, script_clock) = (limits::SCRIPT_STEPS_AT_ONCE, self.script_clock);
        let level = FeatureLevel(self.level.load(Ordering::Relaxed));
        let facts = Facts { applied, counts, random, level, script_steps_max, script_clock, ..self.facts };
        let (found, lacked_records) = self.read_memory(room, call, hlc, facts);
        let reply = match found {
            Ok(Some(reply)) if !watches::needs_tickets(call, &reply) => reply,
            _ if room.is_spent() || matches!(call.spec.run, Run::Watch(_)) => return Leased::Host,
            Err(error @ (ReadError::Cold | ReadError::Long | ReadError::Frozen(_))) => {
                let length = Length::after(&error, lacked_records);
                let facts = Facts { script_steps_max: u64::MAX, ..facts };
                // The moment that counts is this one, as for reads that the host grants: the disk may answer after the lease has ended.
                let (tablet, generation, uses, was_split) =
                    (self.tablet.clone(), self.generation, self.uses.clone(), self.was_split.clone());
                let (stripes, load) = (self.stripes.clone(), self.load.clone());
                let grant = Grant { tablet, generation, hlc, facts, length, moment: None, uses, load, was_split, stripes };
                return Leased::Disk(Box::new(grant));
            }
            Ok(_) | Err(_) => return Leased::Host,
        };
        fence(Ordering::SeqCst);
        if clock() < self.until_ms.load(Ordering::SeqCst) { Leased::Reply(reply) } else { Leased::Host }
    }

    /// Every write up to this HLC is in the tablet.
    pub fn applied(&self) -> Hlc {
        Hlc::from_u64(self.applied.load(Ordering::Acquire))
    }

    /// Whether a reply that was read after `since` was applied is sure to hold still at the monotonic time `now_ms`.
    pub fn is_current(&self, call: &Call, reply: &Reply, since: Hlc, now_ms: u64) -> bool {
        /// Their reads depend only on what WATCH guards. Scripts and SORT can read keys that they do not name.
        const GUARDED_GROUPS: [&str; 9] = ["string", "bitmap", "hyperloglog", "hash", "list", "set", "sorted-set", "geo", "generic"];
        if self.applying.load(Ordering::SeqCst) <= since.as_u64() {
            return true;
        }
        let is_guarded = GUARDED_GROUPS.contains(&call.spec.group) || matches!(call.spec.name, "xrange" | "xrevrange");
        if !is_guarded || matches!(call.spec.name, "sort_ro" | "keyrange") || !call.wrappers.is_empty() {
            return false;
        }
        let keys = call.key_positions().map(|at| call.arguments[at].clone());
        let Ok(mut watch) = command::parse(std::iter::once(bytes::Bytes::from_static(b"watch")).chain(keys).collect()) else {
            return false;
        };
        watch.keyspace = call.keyspace;
        let applied = self.applied();
        let hlc = applied.max(Hlc::from_millis(now_ms.wrapping_add(self.ahead_ms.load(Ordering::Relaxed))));
        let (found, _) = self.read_memory(&ReplyRoom::default(), &watch, hlc, Facts { applied, node: None, ..self.facts });
        let is_unchanged = |written: &Reply| match written {
            // The key is absent, and may have been deleted since.
            Reply::Integer(0) => *reply == Reply::Null,
            Reply::Integer(hlc) => hlc.cast_unsigned() <= since.as_u64(),
            _ => false,
        };
        matches!(found, Ok(Some(Reply::Array(written))) if written.iter().all(is_unchanged))
    }

    /// Keys of the shard, and those of them with a time to live.
    pub fn counts(&self) -> AllCounts {
        *self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Evaluates over one moment of what memory holds. Also whether it visits too many records.
    fn read_memory(&self, room: &ReplyRoom, call: &Call, hlc: Hlc, facts: Facts) -> (Result<Option<Reply>, ReadError>, bool) {
        let is_clear = self.stripes.as_deref().map(Stripes::begin_read);
        let holds = is_clear.as_ref().map_or(HoldCheck::None, |is_clear| HoldCheck::Stripes(is_clear));
        read_atomically(&*self.tablet, Reach::Memory, |reader| {
            let budget = ReadBudget::new(reader, self.records_at_once);
            let meter = Meter::new(&budget, room, Metering::Read).counting(self.load.as_deref(), Thread::Other);
            let found = evaluate_read(meter, call, (hlc, facts), self.uses.as_ref(), holds);
            (found, budget.lacked_records())
        })
    }

    fn end(&self) {
        self.until_ms.store(0, Ordering::SeqCst);
        fence(Ordering::SeqCst);
    }
}

impl<T> ShardTurn<'_, T> {
    /// By the tick: readers know what time it is, and leases that are read by are prolonged in time.
    pub(in crate::host::shard) fn keep_leases(&mut self) {
        let ahead_ms = self.cx.ahead_ms();
        for replica in self.replicas.values() {
            if let Some(lease) = &replica.reads.lease {
                lease.ahead_ms.store(ahead_ms, Ordering::Relaxed);
                let ends_soon =
                    lease.until_ms.load(Ordering::Relaxed) < self.cx.env.now.monotonic_ms + self.cx.env.settings.lease_millis() / 2;
                if ends_soon && lease.is_wanted.swap(false, Ordering::Relaxed) {
                    // A transfer, or a term too new: readers ask the host meanwhile.
                    let _ = self.cx.renew_lease(replica);
                }
            }
        }
    }
}

impl<T> LoopContext<'_, T> {
    /// A lease that does not last yet.
    pub(super) fn new_lease(&mut self, replica: &Replica<T>, tablet: Arc<dyn Tablet>) -> ReadLease {
        ReadLease {
            tablet,
            generation: replica.generation,
            facts: self.facts(replica, 0),
            level: AtomicU32::new(self.node.routes.catalog().feature_level.0),
            until_ms: AtomicU64::new(0),
            ahead_ms: AtomicU64::new(self.ahead_ms()),
            applied: AtomicU64::new(replica.applied.hlc.as_u64()),
            applying: AtomicU64::new(replica.applied.hlc.as_u64()),
            counts: Mutex::new(replica.applied.counts),
            records_at_once: self.env.settings.records_at_once,
            script_clock: self.env.settings.script_clock,
            draws: AtomicU64::new(self.env.rng.u64(..)),
            is_wanted: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            uses: replica.uses.clone(),
            load: replica.load.clone(),
            was_split: replica.reads.was_split(),
            stripes: replica.group.is_leader().then(|| replica.writes.holds.stripes().clone()),
        }
    }

    pub(super) fn ahead_ms(&self) -> u64 {
        self.env.now_ms.wrapping_sub(self.env.now.monotonic_ms)
    }
}

impl<T> Replica<T> {
    /// A quorum was in this term, and pledged for longer than until then.
    pub(super) fn prolong_lease(&self, until_ms: u64) {
        if let Some(lease) = &self.reads.lease {
            lease.until_ms.fetch_max(until_ms, Ordering::SeqCst);
        }
    }

    /// The members changed: what was proven was proven by others.
    pub(crate) fn suspend_lease(&self) {
        if let Some(lease) = &self.reads.lease {
            lease.end();
        }
    }

    /// The feature level has risen.
    pub(crate) fn tell_level(&self, level: FeatureLevel) {
        self.reads.lease.iter().chain(&self.reads.follower_lease).for_each(|lease| lease.level.store(level.0, Ordering::Relaxed));
    }

    /// Entries up to this HLC are about to be written to the tablet.
    pub(crate) fn warn_lease(&self, hlc: Hlc) {
        if let Some(lease) = &self.reads.lease {
            lease.applying.store(hlc.as_u64(), Ordering::SeqCst);
        }
    }

    /// More was applied.
    pub(crate) fn tell_lease(&self) {
        self.writes.holds.stripes().note_applied(self.applied.index);
        for lease in self.reads.lease.iter().chain(&self.reads.follower_lease) {
            let Applied { hlc, counts, .. } = self.applied;
            *lease.counts.lock().unwrap_or_else(PoisonError::into_inner) = counts;
            lease.applied.store(hlc.as_u64(), Ordering::Release);
        }
        self.reads.hold_lease_reads(self.writes.durability.acknowledged(0) > self.applied.index);
    }

    /// Whether this member follows in the term; if so it helps nobody to lead in a later one until then.
    pub(super) fn pledge(&mut self, term: u64, until_ms: u64) -> bool {
        let follows = self.group.term() == term && matches!(self.group.role(), Role::Follower(_));
        if follows {
            self.pledge_until(until_ms);
        }
        follows
    }

    pub(crate) fn pledge_until(&mut self, until_ms: u64) {
        self.reads.pledged_until_ms = self.reads.pledged_until_ms.max(until_ms);
        self.group.set_pledged(!planted(Mistake::PledgeIgnored));
    }

    /// By the tick: a pledge ends.
    pub(crate) fn watch_pledge(&mut self, now_ms: u64) {
        self.group.set_pledged(now_ms < self.reads.pledged_until_ms && !planted(Mistake::PledgeIgnored));
    }

    /// A leader that begins to serve has a lease, which a proof must make last.
    pub(crate) fn open_lease(&mut self, cx: &mut LoopContext<'_, T>) {
        let (Some(tablet), true) = (self.tablet.clone(), cx.env.settings.leases) else { return };
        let lease = Arc::new(cx.new_lease(self, tablet));
        cx.env.post.route(RouteChange::Lease(self.shard, Some(lease.clone())));
        self.reads.lease = Some(lease);
    }

    /// The shard has lost slots, and will delete their keys. No read that was admitted before may see that.
    pub(crate) fn end_reads_of_old_slots(&mut self, cx: &mut LoopContext<'_, T>) {
        std::mem::take(&mut self.reads.was_split).store(true, Ordering::SeqCst);
        self.close_lease(cx);
        if let Some(lease) = self.reads.follower_lease.take() {
            lease.end();
            cx.env.post.route(RouteChange::FollowerLease(self.shard, None));
        }
        self.refuse_unevaluated_reads(cx);
    }

    /// Ends the lease for the rest of this term.
    pub(crate) fn close_lease(&mut self, cx: &mut LoopContext<'_, T>) {
        self.warn_lease(Hlc::MAX);
        if let Some(lease) = self.reads.lease.take() {
            lease.end();
            cx.env.post.route(RouteChange::Lease(self.shard, None));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        bridge::{TabletReader, apply_effect},
        host::{
            Command, ReplyRoom,
            shard::read::disk::{DiskRead, DiskReadDone},
        },
    };
    use std::cell::Cell;
    use strata_base::ShardId;
    use strata_engine::tablet::MemoryTablet;
    use strata_kv::{Counts, Overlay, View};

    const UNTIL_MS: u64 = 100;

    fn call(words: &[&str]) -> Call {
        command::parse(words.iter().map(|word| (*word).to_owned().into()).collect()).expect("it is well-formed")
    }

    /// A tablet in files, in which each key holds itself.
    fn flushed(keys: &[String]) -> Arc<dyn Tablet> {
        let tablet: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
        write(&tablet, keys);
        tablet.flush().expect("memory takes it");
        tablet
    }

    fn write(tablet: &Arc<dyn Tablet>, keys: &[String]) {
        write_with(tablet, keys, &[]);
    }

    fn write_with(tablet: &Arc<dyn Tablet>, keys: &[String], options: &[&str]) {
        let (reader, mut overlay, mut changes) = (TabletReader(tablet.clone()), Overlay::default(), Vec::new());
        for key in keys {
            let mut view = View::with_facts(&reader, &mut overlay, Hlc::from_millis(1), Facts::default());
            call(&[&["set", key.as_str(), key.as_str()][..], options].concat()).try_evaluate(&mut view).expect("it is a plain SET");
            view.finish().effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut AllCounts::default()));
        }
        tablet.write(changes).expect("memory takes it");
    }

    #[test]
    fn a_reply_stays_current_until_its_keys_may_have_been_written() {
        let tablet: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
        write_with(&tablet, &["a".to_owned()], &["px", "5000"]);
        let lease = lease(tablet);
        lease.applying.store(Hlc::from_millis(2).as_u64(), Ordering::SeqCst);
        let since = |words: &[&str], reply: Reply| [0, 1, 2].map(|ms| lease.is_current(&call(words), &reply, Hlc::from_millis(ms), 0));
        assert_eq!(since(&["get", "a"], Reply::bulk("a")), [false, true, true]);
        assert!(!lease.is_current(&call(&["get", "a"]), &Reply::bulk("a"), Hlc::from_millis(1), 6_000), "it has expired");
        assert_eq!(since(&["zcard", "a"], Reply::Integer(1)), [false, true, true]);
        assert_eq!(since(&["get", "absent"], Reply::Null), [true; 3]);
        assert_eq!(since(&["get", "deleted"], Reply::bulk("a")), [false, false, true]);
        assert_eq!(since(&["eval_ro", "return 1", "1", "a"], Reply::Integer(1)), [false, false, true]);
    }

    fn lease(tablet: Arc<dyn Tablet>) -> ReadLease {
        ReadLease {
            tablet,
            generation: 1,
            stripes: None,
            facts: Facts::default(),
            level: AtomicU32::new(FeatureLevel::NEWEST.0),
            until_ms: AtomicU64::new(UNTIL_MS),
            ahead_ms: AtomicU64::new(0),
            applied: AtomicU64::new(0),
            applying: AtomicU64::new(0),
            counts: Default::default(),
            records_at_once: limits::RECORDS_AT_ONCE,
            script_clock: None,
            draws: AtomicU64::new(0),
            is_wanted: AtomicBool::new(false),
            is_held: AtomicBool::new(false),
            uses: None,
            load: None,
            was_split: Arc::default(),
        }
    }

    #[test]
    fn it_reads_while_it_lasts_and_writes_nothing() {
        let lease = lease(flushed(&[]));
        assert!(matches!(lease.read(&call(&["get", "nothing"]), None, || UNTIL_MS - 1), Leased::Reply(Reply::Null)));
        assert!(matches!(lease.read(&call(&["get", "nothing"]), None, || UNTIL_MS), Leased::Host));
        assert!(matches!(lease.read(&call(&["set", "a", "b"]), None, || 0), Leased::Host));
        let later = Cell::new(UNTIL_MS - 2);
        let passing = || later.replace(later.get() + 2);
        assert!(matches!(lease.read(&call(&["get", "nothing"]), None, passing), Leased::Host), "it ended while the tablet was read");
        lease.end();
        assert!(matches!(lease.read(&call(&["get", "nothing"]), None, || 0), Leased::Host));
    }

    #[test]
    fn it_answers_what_walks_over_keys_while_that_is_short() {
        let tablet: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
        let keys: Vec<String> = (0..limits::RECORDS_AT_ONCE / 2).map(|number| format!("key-{number}")).collect();
        write(&tablet, &keys);
        let lease = lease(tablet.clone());
        *lease.counts.lock().expect("nobody panics") = Counts { keys: 7, expires: 0 }.into();
        let read = |words: &[&str]| lease.read(&call(words), None, || 0);
        assert!(matches!(read(&["dbsize"]), Leased::Reply(Reply::Integer(7))));
        assert!(matches!(read(&["scan", "0", "match", "nothing*"]), Leased::Reply(Reply::Array(_))));
        assert!(matches!(read(&["keys", "nothing*"]), Leased::Reply(Reply::Array(none)) if none.is_empty()));
        write(&tablet, &(0..limits::RECORDS_AT_ONCE).map(|number| format!("more-{number}")).collect::<Vec<_>>());
        assert!(matches!(read(&["keys", "nothing*"]), Leased::Disk(_)), "others walk so far");
    }

    #[test]
    fn what_memory_lacks_is_granted_unless_a_write_follows() {
        let keys: Vec<String> = (0..64).map(|number| format!("key-{number}")).collect();
        let lease = lease(flushed(&keys));
        let grant = |key: &str| match lease.read(&call(&["get", key]), None, || 0) {
            Leased::Disk(grant) => Some(grant),
            _ => None,
        };
        let cold = keys.iter().find(|key| grant(key).is_some()).expect("a part of what was flushed is not in memory");
        let command = |is_beside_queue| Command {
            shard: ShardId(1),
            call: call(&["get", cold]).into(),
            is_beside_queue,
            grant: grant(cold),
            room: ReplyRoom::default(),
            token: (),
            slots: None,
            tag: None,
        };
        let read = DiskRead::by_lease(command(true), || 0).expect("it may pass the queue");
        let DiskReadDone::Answered { reply, .. } = read.perform(|| UNTIL_MS + 1) else { panic!("the disk answers, also after the lease") };
        assert_eq!(reply, Reply::bulk(cold.clone()));
        let queued = DiskRead::by_lease(command(false), || 0).err().expect("it may not pass a write that follows");
        assert!(queued.grant.is_none() && !queued.is_beside_queue);
    }
}
