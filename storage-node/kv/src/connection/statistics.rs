//! What a node counts of its commands, and what it remembers of slow and refused ones: the source of SLOWLOG, LATENCY, ACL LOG and parts of INFO.
//!
//! The node calls [`Statistics::record`] for every command, from each of its threads. That costs two additions to numbers that belong to the command and the CPU, and
//! two comparisons; only a command that was slow, or failed, takes a lock. Everything is about one node, and is gone when it ends.

mod latency;
mod refusals;
mod slow_log;

use crate::{
    ErrorReply,
    command::{
        Spec,
        table::rows::{number_of, rows},
    },
    connection::{session::Session, settings::Settings},
};
use bytes::Bytes;
use latency::Histogram;
use refusals::Refusals;
use slow_log::SlowLog;
use std::{
    collections::BTreeMap,
    fmt::Write,
    sync::{
        Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicI64, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

pub(crate) use latency::{Spike, Spikes};
pub(crate) use refusals::Refusal;
pub(crate) use slow_log::SlowCommand;

/// Sets of counters that a node spreads its CPUs over.
pub const STRIPES: usize = 64;

/// A command that was answered.
#[derive(Clone, Copy, Debug)]
pub struct Finished<'a> {
    /// Which set of counters takes it, modulo [`STRIPES`].
    pub stripe: usize,
    /// Its row.
    pub spec: &'static Spec,
    /// Its arguments, name included.
    pub arguments: &'a [Bytes],
    /// Whose it was.
    pub session: &'a Session,
    /// The error that it had for a reply.
    pub error: Option<&'a ErrorReply>,
    /// How long it took, without the time that it waited for its keys.
    pub elapsed: Duration,
    /// Now, in milliseconds since the Unix epoch.
    pub now_ms: u64,
}

/// What is counted for one row of the command table.
#[derive(Debug, Default)]
struct Counters {
    nanos: AtomicU64,
    times: Histogram,
    failed: AtomicU64,
    rejected: AtomicU64,
}

impl Counters {
    fn sum(stripes: &[OnceLock<Box<Counters>>]) -> Counters {
        let sum = Counters::default();
        for stripe in stripes.iter().filter_map(OnceLock::get) {
            sum.times.merge(&stripe.times);
            for (sum, part) in [(&sum.nanos, &stripe.nanos), (&sum.failed, &stripe.failed), (&sum.rejected, &stripe.rejected)] {
                sum.fetch_add(part.load(Relaxed), Relaxed);
            }
        }
        sum
    }
}

/// How many commands a second there were between two looks.
#[derive(Debug, Default)]
struct Rate {
    commands: u64,
    seen_ms: u64,
    per_second: u64,
}

/// What a node counts and remembers.
#[derive(Debug)]
pub struct Statistics {
    /// By the number of their row, and by stripe. Those that count nothing take no memory.
    commands: Vec<[OnceLock<Box<Counters>>; STRIPES]>,
    /// By the first word of the error.
    errors: Mutex<BTreeMap<String, u64>>,
    slow_log: Mutex<SlowLog>,
    spikes: Mutex<BTreeMap<&'static str, Spikes>>,
    refusals: Mutex<Refusals>,
    rate: Mutex<Rate>,
    slower_than_micros: AtomicI64,
    spike_millis: AtomicU64,
}

impl Default for Statistics {
    fn default() -> Statistics {
        let statistics = Statistics {
            commands: rows().iter().map(|_| [const { OnceLock::new() }; STRIPES]).collect(),
            errors: Mutex::default(),
            slow_log: Mutex::default(),
            spikes: Mutex::default(),
            refusals: Mutex::default(),
            rate: Mutex::default(),
            slower_than_micros: AtomicI64::default(),
            spike_millis: AtomicU64::default(),
        };
        statistics.adjust(&Settings::default());
        statistics
    }
}

/// What a thread that failed left behind is still good for statistics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Statistics {
    /// Takes over what settings say of slow commands. Called whenever they change.
    pub fn adjust(&self, settings: &Settings) {
        self.slower_than_micros.store(settings.slow_log_slower_than_micros, Relaxed);
        self.spike_millis.store(settings.latency_threshold_millis, Relaxed);
        lock(&self.slow_log).keep(settings.slow_log_entries_max);
    }

    /// Counts a command that was answered.
    pub fn record(&self, finished: Finished<'_>) {
        if let Some(counters) = self.counters(finished.spec, finished.stripe) {
            let nanos = u64::try_from(finished.elapsed.as_nanos()).unwrap_or(u64::MAX);
            counters.nanos.fetch_add(nanos, Relaxed);
            counters.times.add(nanos);
            if finished.error.is_some() {
                counters.failed.fetch_add(1, Relaxed);
            }
        }
        finished.error.into_iter().for_each(|error| self.count_error(error));
        let micros = i64::try_from(finished.elapsed.as_micros()).unwrap_or(i64::MAX);
        let slower_than = self.slower_than_micros.load(Relaxed);
        if slower_than >= 0 && micros >= slower_than {
            lock(&self.slow_log).push(&finished, micros);
        }
        let (millis, threshold) = (micros.cast_unsigned() / 1_000, self.spike_millis.load(Relaxed));
        if threshold > 0 && millis >= threshold {
            let event = if finished.spec.flags.contains(&"fast") { "fast-command" } else { "command" };
            lock(&self.spikes).entry(event).or_default().push(Spike { seconds: finished.now_ms / 1_000, millis });
        }
    }

    /// Counts a request that was refused before it was a command to execute: none in the table, too few arguments, not allowed.
    pub fn reject(&self, spec: Option<&Spec>, error: &ErrorReply) {
        if let Some(counters) = spec.and_then(|spec| self.counters(spec, 0)) {
            counters.rejected.fetch_add(1, Relaxed);
        }
        self.count_error(error);
    }

    fn counters(&self, spec: &Spec, stripe: usize) -> Option<&Counters> {
        Some(self.commands[number_of(spec)?][stripe % STRIPES].get_or_init(Box::default))
    }

    fn count_error(&self, error: &ErrorReply) {
        const KINDS_MAX: usize = 128;
        let kind = error.text().split(' ').next().unwrap_or_default();
        let mut errors = lock(&self.errors);
        if let Some(count) = errors.get_mut(kind) {
            *count += 1;
        } else if errors.len() < KINDS_MAX {
            errors.insert(kind.to_owned(), 1);
        }
    }

    /// Begins to count anew. What was slow or refused stays, as in Redis.
    pub fn reset(&self) {
        for counters in self.commands.iter().flatten().filter_map(OnceLock::get) {
            counters.nanos.store(0, Relaxed);
            counters.times.reset();
            counters.failed.store(0, Relaxed);
            counters.rejected.store(0, Relaxed);
        }
        lock(&self.errors).clear();
    }

    /// What was counted of commands, by their names; those that nobody called are left out.
    fn counted(&self) -> impl Iterator<Item = (&'static str, Counters)> {
        let mut counted: Vec<_> = rows().iter().zip(&self.commands).map(|(spec, stripes)| (spec.name, Counters::sum(stripes))).collect();
        counted.sort_unstable_by_key(|(name, _)| *name);
        counted.into_iter().filter(|(_, counters)| counters.times.count() + counters.rejected.load(Relaxed) > 0)
    }

    /// The lines of INFO commandstats.
    pub(crate) fn describe_commands(&self, text: &mut String) {
        for (name, counters) in self.counted() {
            let (calls, micros) = (counters.times.count(), counters.nanos.load(Relaxed) / 1_000);
            let mean = if calls == 0 { 0.0 } else { micros as f64 / calls as f64 };
            let (rejected, failed) = (counters.rejected.load(Relaxed), counters.failed.load(Relaxed));
            write!(
                text,
                "cmdstat_{name}:calls={calls},usec={micros},usec_per_call={mean:.2},rejected_calls={rejected},failed_calls={failed}\r\n"
            )
            .expect("a string takes every write");
        }
    }

    /// The lines of INFO latencystats.
    pub(crate) fn describe_latencies(&self, text: &mut String) {
        for (name, counters) in self.counted().filter(|(_, counters)| counters.times.count() > 0) {
            let [half, most, nearly_all] = [0.5, 0.99, 0.999].map(|part| counters.times.percentile(part));
            write!(text, "latency_percentiles_usec_{name}:p50={half:.3},p99={most:.3},p99.9={nearly_all:.3}\r\n")
                .expect("a string takes every write");
        }
    }

    /// The lines of INFO errorstats.
    pub(crate) fn describe_errors(&self, text: &mut String) {
        for (kind, count) in lock(&self.errors).iter() {
            write!(text, "errorstat_{kind}:count={count}\r\n").expect("a string takes every write");
        }
    }

    /// How many calls of each command took how long, for LATENCY HISTOGRAM: pairs of microseconds and calls that took at most so long.
    pub(crate) fn histograms(&self) -> Vec<(&'static str, Vec<(u64, u64)>)> {
        let of_command = |(name, counters): (&'static str, Counters)| (name, counters.times.cumulated());
        self.counted().map(of_command).filter(|(_, buckets)| !buckets.is_empty()).collect()
    }

    /// The latest slow commands, the last one first, and how many there are.
    pub(crate) fn slow_commands(&self, count: usize) -> (Vec<SlowCommand>, usize) {
        let log = lock(&self.slow_log);
        (log.latest(count), log.len())
    }

    /// Bounds the memory of the slow log, whatever `slowlog-max-len` says. Returns its size now.
    pub fn limit_slow_log(&self, bytes_max: usize) -> usize {
        lock(&self.slow_log).limit(bytes_max)
    }

    /// Forgets the slow commands.
    pub(crate) fn forget_slow_commands(&self) {
        lock(&self.slow_log).clear();
    }

    /// What was slower than the threshold of LATENCY, by its event.
    pub(crate) fn spikes(&self) -> BTreeMap<&'static str, Spikes> {
        lock(&self.spikes).clone()
    }

    /// Forgets these events, or all; how many there were.
    pub(crate) fn forget_spikes(&self, events: &[Bytes]) -> usize {
        let mut spikes = lock(&self.spikes);
        let before = spikes.len();
        spikes.retain(|event, _| !events.is_empty() && events.iter().all(|named| named != event));
        before - spikes.len()
    }

    /// How many commands a second there were since the last call of this, or since the node began: so each look of a monitoring system is about the time since its last one.
    pub(crate) fn per_second(&self, commands: u64, uptime_seconds: u64, now_ms: u64) -> u64 {
        const SHORTEST_MILLIS: u64 = 1_000;
        let mut rate = lock(&self.rate);
        let elapsed = if rate.seen_ms == 0 { uptime_seconds * 1_000 } else { now_ms.saturating_sub(rate.seen_ms) };
        if elapsed >= SHORTEST_MILLIS {
            let per_second = commands.saturating_sub(rate.commands) * 1_000 / elapsed;
            *rate = Rate { commands, seen_ms: now_ms, per_second };
        }
        rate.per_second
    }

    /// How often users were refused something for this reason.
    pub(crate) fn refused(&self, reason: &str) -> u64 {
        lock(&self.refusals).count(reason)
    }

    /// Remembers what a user was refused.
    pub(crate) fn refuse(&self, refusal: Refusal) {
        lock(&self.refusals).push(refusal);
    }

    /// What users were refused, the last one first.
    pub(crate) fn refusals(&self, count: usize) -> Vec<Refusal> {
        lock(&self.refusals).latest(count)
    }

    /// Forgets what users were refused.
    pub(crate) fn forget_refusals(&self) {
        lock(&self.refusals).clear();
    }
}
