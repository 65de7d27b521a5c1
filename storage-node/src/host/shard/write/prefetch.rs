//! Prefetching: how commands in the queue and upkeep steps get records that are not in memory. The event loop never reads the disk.
//!
//! ```text
//! evaluate ── a record is not cached ──► undo ──► reader threads run it on a snapshot ──► read set ──► evaluate again
//!                                                  writes applied meanwhile ─► journal ─────┘
//! ```
//!
//! - The readers hand over a copy of what they read ([`ReadSet`]), so progress does not depend on what the block cache keeps.
//! - A read set always equals the tablet. Writes that are applied while the readers work are journalled and replayed over it; later ones are applied
//!   to it directly.
//! - Each [`Purpose`] has its own prefetch, so the queue and the upkeep steps do not wait for each other.
//! - The readers do not see the overlay, so they may read other records than the real evaluation needs. A command that still misses after
//!   [`limits::PREFETCH_ATTEMPTS_MAX`] attempts is evaluated on another thread, like a long one.

mod job;

pub use job::{PrefetchJob, Prefetched};

use super::maintenance::Maintenance;
use crate::{
    bridge::ViewReader,
    host::{
        Effect,
        shard::{ShardTurn, context::LoopContext, raft::memory, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use job::{Address, Reads};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::planted::{Mistake, planted};
use strata_engine::tablet::{ReadSet, Tablet, TabletChange};
use strata_kv::format::record::Keyspace;

/// The work that a prefetch is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    Commands,
    Expiry,
    FindDue,
    Freeze,
    RemoveSegments,
    Thaw,
    NoteRead,
    NoteUses,
    Trim,
    Stream,
    Holds,
}

/// The prefetches of a leader, at most one for each purpose.
#[derive(Debug, Default)]
pub(crate) struct Prefetches(BTreeMap<Purpose, Prefetch>);

#[derive(Debug)]
struct Prefetch {
    /// Its jobs point here, and so notice when it is dropped.
    identity: Arc<()>,
    /// Jobs that have not returned. The read set may be used only at zero.
    jobs_left: usize,
    /// When it is dropped, in monotonic milliseconds.
    until_ms: u64,
    read_set: ReadSet,
    /// The size of what the jobs have returned.
    read_bytes: usize,
    /// Writes applied since it began, while jobs are left.
    journal: Vec<TabletChange>,
    /// Bytes applied since it began or, once all jobs have returned, since then. Journal and read set keep these bytes alive.
    applied_bytes: usize,
    applied_bytes_max: usize,
    /// A step that nobody retries, to be run when the jobs have returned.
    step: Option<Maintenance>,
}

impl Prefetch {
    fn is_journal_full(&self) -> bool {
        self.jobs_left > 0 && self.applied_bytes > self.applied_bytes_max
    }
}

impl Prefetches {
    /// Whether readers are still at work for this purpose.
    pub(super) fn is_running(&self, purpose: Purpose) -> bool {
        self.0.get(&purpose).is_some_and(|prefetch| prefetch.jobs_left > 0)
    }

    /// The size of the read sets and the journals.
    pub(super) fn bytes(&self) -> usize {
        self.0.values().map(|prefetch| prefetch.read_bytes + if prefetch.jobs_left > 0 { prefetch.applied_bytes } else { 0 }).sum()
    }

    /// Whether a journal has reached its bound. The queue then waits for that prefetch, up to [`limits::PREFETCH_HOLD_MILLIS_MAX`].
    pub(super) fn is_journal_full(&self) -> bool {
        self.0.values().any(Prefetch::is_journal_full)
    }

    /// Reads the prefetched records, and what the tablet has in memory.
    pub(super) fn reader<'a>(&'a self, purpose: Purpose, tablet: &'a dyn Tablet) -> ViewReader<'a> {
        match self.0.get(&purpose).filter(|prefetch| prefetch.jobs_left == 0) {
            Some(prefetch) => ViewReader(Box::new(prefetch.read_set.over(tablet.in_memory()))),
            None => ViewReader(tablet.in_memory()),
        }
    }

    /// Follows a batch that is written to the tablet.
    pub(crate) fn apply(&mut self, changes: &[TabletChange]) {
        self.0.retain(|_, prefetch| {
            prefetch.applied_bytes += changes.iter().map(TabletChange::size).sum::<usize>();
            if prefetch.jobs_left > 0 {
                prefetch.journal.extend_from_slice(changes);
                // A note of use is not worth holding clients for: the next read makes another.
                return !(prefetch.is_journal_full() && prefetch.step.is_some());
            }
            if !planted(Mistake::ReadSetNotUpdated) {
                changes.iter().for_each(|change| prefetch.read_set.apply(change));
            }
            prefetch.applied_bytes <= prefetch.applied_bytes_max
        });
    }

    /// Drops the prefetch of work that is done.
    pub(super) fn release(&mut self, purpose: Purpose) {
        self.0.remove(&purpose);
    }

    /// Drops prefetches whose jobs were lost, whose records nobody came for, or that have held the queue for too long.
    pub(super) fn drop_overdue(&mut self, now_ms: u64) {
        for prefetch in self.0.values_mut().filter(|prefetch| prefetch.is_journal_full()) {
            prefetch.until_ms = prefetch.until_ms.min(now_ms + limits::PREFETCH_HOLD_MILLIS_MAX);
        }
        self.0.retain(|_, prefetch| now_ms < prefetch.until_ms);
    }

    /// Takes the result of a job. Returns the prefetch if that job was its last.
    fn receive(&mut self, Prefetched { address, read_set }: Prefetched) -> Option<&mut Prefetch> {
        let prefetch = self.0.get_mut(&address.purpose).filter(|prefetch| Arc::as_ptr(&prefetch.identity) == address.prefetch.as_ptr())?;
        prefetch.read_bytes += read_set.bytes();
        prefetch.read_set.merge(read_set);
        prefetch.jobs_left -= 1;
        if prefetch.jobs_left > 0 {
            return None;
        }
        let journal = std::mem::take(&mut prefetch.journal);
        if !planted(Mistake::PrefetchJournalIgnored) {
            journal.iter().for_each(|change| prefetch.read_set.apply(change));
        }
        prefetch.applied_bytes = 0;
        Some(prefetch)
    }
}

impl<T> ShardTurn<'_, T> {
    pub(crate) fn on_prefetched(&mut self, prefetched: Prefetched) {
        let Address { shard, purpose, .. } = prefetched.address;
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if let Some(prefetch) = replica.writes.prefetches.receive(prefetched) {
            prefetch.until_ms = self.cx.env.now.monotonic_ms + limits::COMMAND_DEADLINE_MILLIS;
            if let Some(step) = prefetch.step.take() {
                replica.run_maintenance(&mut self.cx, &step);
            } else if purpose == Purpose::Thaw {
                replica.settle_thaws(&mut self.cx);
            }
            self.cx.touch(shard);
        }
    }
}

impl<T> LoopContext<'_, T> {
    /// Prefetches for the first command in the queue, which lacks a record, and for the commands behind it.
    pub(super) fn prefetch_queue(&mut self, replica: &mut Replica<T>) {
        let Some(head) = replica.writes.queue.front() else { return };
        let (call, is_first_attempt) = (&head.command.call, head.misses <= 1);
        // A dry run reads one record after the other. The keys of a large MSET or DEL are known, so they are read side by side instead.
        let jobs = if is_first_attempt && call.key_positions().nth(limits::PREFETCH_SERIAL_KEYS_MAX).is_some() {
            let keyspace = Keyspace { database: call.keyspace.database, ..Keyspace::of(replica.slots()) };
            let positions = call.key_positions().take(limits::WRITE_RECORDS_AT_ONCE + 1);
            let keys: Vec<Bytes> = positions.map(|position| keyspace.meta_key(&call.arguments[position])).collect();
            keys.chunks(keys.len().div_ceil(limits::PREFETCH_JOBS_MAX)).map(|keys| Reads::Keys(keys.to_vec())).collect()
        } else {
            // Only a command that has proved to need it gets more than the shard's share of memory.
            let head_bytes = if is_first_attempt {
                self.prefetch_bytes()
            } else {
                limits::PREFETCH_BYTES_MAX.min(memory::node_share(&self.env.settings)).max(self.prefetch_bytes())
            };
            let (count, until_ms) =
                (replica.writes.queue.len().min(limits::PREFETCH_COMMANDS_MAX), self.env.now.monotonic_ms + limits::PREFETCH_JOB_MILLIS);
            let mut calls =
                replica.writes.queue.iter().take(count).map(|queued| (queued.command.call.clone(), queued.random, queued.request()));
            let per_job = count.div_ceil(limits::PREFETCH_JOBS_MAX);
            let job = |nth| Reads::Commands {
                calls: calls.by_ref().take(per_job).collect(),
                head_bytes: (nth == 0).then_some(head_bytes),
                until_ms,
            };
            (0..count.div_ceil(per_job)).map(job).collect()
        };
        self.prefetch(replica, Purpose::Commands, jobs, None);
    }

    /// The bytes that one prefetch may copy.
    fn prefetch_bytes(&self) -> usize {
        let node_bytes = limits::PREFETCH_NODE_BYTES.min(2 * memory::node_share(&self.env.settings));
        (node_bytes / self.replica_count.max(1)).clamp(limits::PREFETCH_BYTES_MIN, limits::PREFETCH_BYTES_MAX)
    }

    /// Prefetches for an upkeep step that lacks a record.
    pub(super) fn prefetch_step(&mut self, replica: &mut Replica<T>, step: &Maintenance) {
        let jobs = match step {
            Maintenance::Due(work) => replica.writes.expiry.prefetch_jobs(work).into_iter().map(Reads::Expiry).collect(),
            step => vec![Reads::Step(step.clone())],
        };
        let is_retried = !matches!(step, Maintenance::NoteRead(..) | Maintenance::NoteUses(_));
        self.prefetch(replica, step.purpose(), jobs, (!is_retried).then(|| step.clone()));
    }

    fn prefetch(&mut self, replica: &mut Replica<T>, purpose: Purpose, jobs: Vec<Reads>, step: Option<Maintenance>) {
        let Some(tablet) = replica.tablet.clone() else { return };
        let (identity, now_ms) = (Arc::new(()), self.env.now.monotonic_ms);
        let address = Address { shard: replica.shard, purpose, prefetch: Arc::downgrade(&identity) };
        let patience_ms = if purpose == Purpose::Commands { limits::COMMAND_DEADLINE_MILLIS } else { limits::PREFETCH_STEP_MILLIS_MAX };
        let (read_set, journal, until_ms) = (ReadSet::default(), Vec::new(), now_ms + patience_ms);
        let applied_bytes_max = memory::replica_share(self).clamp(2 * limits::ENTRY_BYTES_MAX, limits::PREFETCH_JOURNAL_BYTES_MAX);
        let prefetch = Prefetch {
            identity,
            jobs_left: jobs.len(),
            until_ms,
            read_set,
            read_bytes: 0,
            journal,
            applied_bytes: 0,
            applied_bytes_max,
            step,
        };
        replica.writes.prefetches.0.insert(purpose, prefetch);

        let expiry_ms = replica.writes.expiry.step_ms(self.env.now_ms + limits::EXPIRY_LOOKAHEAD_MILLIS);
        let hlc = replica.writes.hlc.next(if purpose == Purpose::Expiry { expiry_ms } else { self.env.now_ms });
        let facts = if purpose == Purpose::Commands { self.facts_on_loop(replica, 0) } else { self.facts(replica, 0) };
        let bytes_max = self.prefetch_bytes() / jobs.len();
        for reads in jobs {
            let holds = replica.writes.holds.table().clone();
            let job = PrefetchJob { address: address.clone(), tablet: tablet.clone(), holds, hlc, facts, reads, bytes_max };
            self.env.effects.push(Effect::Prefetch(Box::new(job)));
        }
    }
}

#[cfg(test)]
mod tests;
