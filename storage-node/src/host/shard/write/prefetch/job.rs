//! The reader's side of a prefetch: a dry run on a snapshot. Its effects are thrown away, and the records that it read are returned.
//!
//! The records of the keys that commands name are read first, by batched lookups. A SET or the like needs no dry run after that.

use super::Purpose;
use crate::{
    bridge::ViewReader,
    host::shard::{read::budget::ReadBudget, write::maintenance::Maintenance},
    limits,
};
use bytes::Bytes;
use std::sync::{Arc, Weak};
use strata_base::{Hlc, ShardId};
use strata_engine::tablet::{ReadSet, Recorder, Tablet};
use strata_kv::{
    Facts, Failure, Family, Overlay, Read, ReadError, RequestId, View, Visitor,
    command::{Call, Run},
    format::record::Keyspace,
    upkeep::{expiry, tiering},
    view::holds::Holds,
};

/// The prefetch that a job belongs to.
#[derive(Clone, Debug)]
pub(super) struct Address {
    pub(super) shard: ShardId,
    pub(super) purpose: Purpose,
    /// Dangles once the host has dropped the prefetch. Its jobs then read nothing more, and their results are ignored.
    pub(super) prefetch: Weak<()>,
}

/// A call with its [`Facts::random`] and [`Facts::request`].
type QueuedCall = (Arc<Call>, u64, Option<RequestId>);

/// The work whose records a job reads.
pub(super) enum Reads {
    /// Consecutive commands of the queue.
    Commands {
        calls: Vec<QueuedCall>,
        /// The byte limit of the first call, if it is the one that the queue waits for.
        head_bytes: Option<usize>,
        /// When to stop reading for any other call, in monotonic milliseconds. The time in the readers' queue counts, so overload sheds work.
        until_ms: u64,
    },
    /// Some meta keys of one command that has many.
    Keys(Vec<Bytes>),
    /// A share of the next expiry steps.
    Expiry(expiry::Work),
    /// Any other step. Whoever makes one bounds its size, so it is read whole.
    Step(Maintenance),
}

/// One reader thread's part of a prefetch.
pub struct PrefetchJob {
    pub(super) address: Address,
    pub(super) tablet: Arc<dyn Tablet>,
    pub(super) holds: Arc<Holds>,
    pub(super) hlc: Hlc,
    pub(super) facts: Facts,
    pub(super) reads: Reads,
    /// This job's share of the bytes that the prefetch may copy.
    pub(super) bytes_max: usize,
}

/// The records that a job has read.
#[derive(Debug)]
pub struct Prefetched {
    pub(super) address: Address,
    pub(super) read_set: ReadSet,
}

impl Prefetched {
    pub(crate) fn shard(&self) -> ShardId {
        self.address.shard
    }
}

impl PrefetchJob {
    /// Reads the records, and waits for the disk. `clock` shows the host's monotonic time, in milliseconds. Errors travel in the read set.
    pub fn perform(self, clock: impl Fn() -> u64) -> Prefetched {
        let snapshot = self.tablet.snapshot();
        let recorder = Recorder::new(&*snapshot, self.bytes_max);
        let is_wanted = || self.address.prefetch.strong_count() > 0;
        let dry_run = |step: &Maintenance| {
            let (reader, mut overlay) = (While::new(&recorder, &is_wanted), Overlay::default());
            drop(step.evaluate(&mut View::with_facts(&reader, &mut overlay, self.hlc, self.facts).with_holds(&self.holds)));
        };
        match &self.reads {
            Reads::Commands { calls, head_bytes, until_ms } => {
                let is_in_time = || is_wanted() && clock() < *until_ms;
                self.run_commands(&recorder, calls, *head_bytes, (&is_wanted, &is_in_time));
            }
            Reads::Keys(keys) => {
                for batch in keys.chunks(limits::PREFETCH_BATCH_KEYS) {
                    self.read_keys(&recorder, batch, &is_wanted);
                }
            }
            Reads::Expiry(work) => {
                // The first due entry must be read whatever the scan of the index took, or no step could begin.
                let reserve_bytes = if work.share.nth == 0 { 2 * strata_kv::limits::DUE_BYTES_MAX } else { 0 };
                recorder.set_limit(self.bytes_max + reserve_bytes);
                self.read_keys_due(&recorder, work, &is_wanted);
                dry_run(&Maintenance::Due(work.clone()));
            }
            Reads::Step(step) => {
                recorder.set_limit(usize::MAX);
                dry_run(step);
            }
        }
        Prefetched { read_set: recorder.finish(), address: self.address.clone() }
    }

    /// The result of a job that no reader had room for.
    pub fn refuse(self) -> Prefetched {
        Prefetched { address: self.address, read_set: ReadSet::default() }
    }

    /// Reads what writes to these keys read first. Returns for each key whether there is no more to it.
    fn read_keys(&self, recorder: &Recorder<'_>, keys: &[Bytes], may_read: &dyn Fn() -> bool) -> Vec<bool> {
        copy_records(recorder, keys, may_read);
        let (reader, mut overlay) = (While::new(recorder, may_read), Overlay::default());
        let mut view = View::with_facts(&reader, &mut overlay, self.hlc, self.facts);
        keys.iter().map(|key| view.prefetch(key).unwrap_or(false)).collect()
    }

    /// Reads the records of the keys that an expiry step removes, in its order.
    fn read_keys_due(&self, recorder: &Recorder<'_>, work: &expiry::Work, may_read: &dyn Fn() -> bool) {
        let (reader, mut overlay) = (While::new(recorder, may_read), Overlay::default());
        let view = View::with_facts(&reader, &mut overlay, self.hlc, self.facts).with_holds(&self.holds);
        for batch in expiry::keys_due(&view, work).unwrap_or_default().chunks(limits::PREFETCH_BATCH_KEYS) {
            copy_records(recorder, batch, may_read);
        }
    }

    /// Reads the keys of the first calls, as many as make one batch. Returns for each of these calls whether it needs a dry run besides.
    fn read_next_keys(&self, recorder: &Recorder<'_>, calls: &[QueuedCall], may_read: &dyn Fn() -> bool) -> Vec<bool> {
        let (mut keys, mut ranges) = (Vec::new(), Vec::new());
        for (call, ..) in calls.iter().take(limits::PREFETCH_BATCH_KEYS) {
            let (first, keyspace) = (keys.len(), Keyspace { database: call.keyspace.database, ..Keyspace::of(self.facts.slots) });
            let named = call.key_positions().take(limits::PREFETCH_BATCH_KEYS);
            keys.extend(named.map(|position| keyspace.meta_key(&call.arguments[position])));
            ranges.push((call.reads_only_its_keys() && keys.len() - first < limits::PREFETCH_BATCH_KEYS).then_some(first..keys.len()));
            if keys.len() >= limits::PREFETCH_BATCH_KEYS {
                break;
            }
        }
        let are_read = self.read_keys(recorder, &keys, may_read);
        ranges.into_iter().map(|range| range.is_none_or(|range| are_read[range].contains(&false))).collect()
    }

    /// Runs commands in order over one overlay, so that each sees the effects of those before it, unless their run has stopped.
    fn run_commands(
        &self,
        recorder: &Recorder<'_>,
        mut calls: &[QueuedCall],
        head_bytes: Option<usize>,
        (is_wanted, is_in_time): (&dyn Fn() -> bool, &dyn Fn() -> bool),
    ) {
        let (mut overlay, mut hlc) = (Overlay::default(), self.hlc);
        let mut dry_run = |call: &QueuedCall, head_bytes: Option<usize>, may_read: &dyn Fn() -> bool| {
            if !recorder.is_full() && overlay.bytes() <= limits::PREFETCH_BYTES_MAX && may_read() {
                hlc = self.run_command(&While::new(recorder, may_read), &mut overlay, hlc, call, head_bytes).next(0);
            }
        };
        if let Some((head, bytes_max)) = head_bytes.and_then(|bytes_max| calls.split_off_first().zip(Some(bytes_max))) {
            recorder.set_limit(bytes_max);
            dry_run(head, head_bytes, is_wanted);
            recorder.set_limit(self.bytes_max);
        }
        while !calls.is_empty() && !recorder.is_full() && is_in_time() {
            for needs_dry_run in self.read_next_keys(recorder, calls, is_in_time) {
                calls.split_off_first().filter(|_| needs_dry_run).into_iter().for_each(|call| dry_run(call, None, is_in_time));
            }
        }
    }

    /// Returns the last HLC that the command has taken. Only the one that the queue waits for has `head_bytes`.
    fn run_command(
        &self,
        reader: &dyn Read,
        overlay: &mut Overlay,
        hlc: Hlc,
        (call, random, request): &QueuedCall,
        head_bytes: Option<usize>,
    ) -> Hlc {
        let bytes_max = head_bytes.unwrap_or(self.bytes_max);
        // One record more than the event loop allows, which then sees for itself that the command is long.
        let records_max = 1 + if call.spec.is_write() { limits::WRITE_RECORDS_AT_ONCE } else { limits::RECORDS_AT_ONCE };
        // A reply can be far larger than its records: MGET may repeat a key, and a string may be sparse.
        let budget = ReadBudget::new(reader, records_max).keeping(bytes_max.max(limits::PREFETCH_BYTES_MIN).saturating_mul(2));
        // A run that stops is undone, so later commands do not see it. These name their members, and read nothing after the parents.
        // One that lacks a parent after all is the next that the queue waits for.
        let stops_at_parents = head_bytes.is_none() && matches!(call.spec.name, "zadd" | "zincrby" | "zrem" | "geoadd");
        let facts = Facts { random: *random, request: *request, is_prefetch: true, stops_at_parents, ..self.facts };
        let mut view = View::with_facts(&budget, overlay, hlc, facts);
        // Only a step needs the holds. Any other command will find its keys released.
        if matches!(call.spec.run, Run::Step(_)) {
            view = view.with_holds(&self.holds);
        }
        if let Err(Failure::Read(ReadError::Frozen(_))) = call.try_evaluate(&mut view) {
            // The event loop will look for the other cold values of the call, too.
            drop(tiering::needed_by(call, &mut view));
        }
        view.finish().hlc
    }
}

/// One batched lookup. The recorder's limit is checked only before it, so long keys are left to single lookups.
fn copy_records(recorder: &Recorder<'_>, keys: &[Bytes], may_read: &dyn Fn() -> bool) {
    if may_read() {
        recorder.copy_records(keys.iter().filter(|key| key.len() <= limits::PREFETCH_BATCH_KEY_BYTES_MAX).cloned().collect());
    }
}

/// Reads through a recorder while a condition holds, which is checked before each get and each scan.
struct While<'a> {
    reader: ViewReader<'a>,
    may_read: &'a dyn Fn() -> bool,
}

impl<'a> While<'a> {
    fn new(recorder: &'a Recorder<'_>, may_read: &'a dyn Fn() -> bool) -> While<'a> {
        While { reader: ViewReader(Box::new(recorder)), may_read }
    }

    fn checked(&self) -> Result<&ViewReader<'a>, ReadError> {
        if (self.may_read)() { Ok(&self.reader) } else { Err(ReadError::Cold) }
    }
}

impl Read for While<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.checked()?.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.checked()?.scan(family, from, to, visit)
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.checked()?.scan_back(family, from, to, visit)
    }
}
