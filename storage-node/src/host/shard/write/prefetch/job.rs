//! The reader's side of a prefetch: a dry run on a snapshot. Its effects are thrown away, and the records that it read are returned.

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

/// The work whose records a job reads.
pub(super) enum Reads {
    /// Consecutive commands of the queue, each with its [`Facts::random`] and [`Facts::request`].
    Commands {
        calls: Vec<(Arc<Call>, u64, Option<RequestId>)>,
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
                let (reader, mut overlay) = (While::new(&recorder, &is_wanted), Overlay::default());
                let mut view = View::with_facts(&reader, &mut overlay, self.hlc, self.facts);
                drop(keys.iter().try_for_each(|key| view.prefetch(key)));
            }
            Reads::Expiry(work) => {
                // The first due entry must be read whatever the scan of the index took, or no step could begin.
                let reserve_bytes = if work.share.nth == 0 { 2 * strata_kv::limits::DUE_BYTES_MAX } else { 0 };
                recorder.set_limit(self.bytes_max + reserve_bytes);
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

    /// Runs commands in order over one overlay, so that each reads what it would read after those before it.
    fn run_commands(
        &self,
        recorder: &Recorder<'_>,
        calls: &[(Arc<Call>, u64, Option<RequestId>)],
        mut head_bytes: Option<usize>,
        (is_wanted, is_in_time): (&dyn Fn() -> bool, &dyn Fn() -> bool),
    ) {
        let (head_reader, reader) = (While::new(recorder, is_wanted), While::new(recorder, is_in_time));
        let (mut overlay, mut hlc) = (Overlay::default(), self.hlc);
        for (call, random, request) in calls {
            let bytes_max = head_bytes.unwrap_or(self.bytes_max);
            recorder.set_limit(bytes_max);
            let reader = if head_bytes.take().is_some() { &head_reader } else { &reader };
            if recorder.is_full() || overlay.bytes() > limits::PREFETCH_BYTES_MAX || !(reader.may_read)() {
                break;
            }
            // One record more than the event loop allows, which then sees for itself that the command is long.
            let records_max = 1 + if call.spec.is_write() { limits::WRITE_RECORDS_AT_ONCE } else { limits::RECORDS_AT_ONCE };
            // A reply can be far larger than its records: MGET may repeat a key, and a string may be sparse.
            let budget = ReadBudget::new(reader, records_max).keeping(bytes_max.max(limits::PREFETCH_BYTES_MIN).saturating_mul(2));
            let facts = Facts { random: *random, request: *request, is_prefetch: true, ..self.facts };
            let mut view = View::with_facts(&budget, &mut overlay, hlc, facts);
            // Only a step needs the holds. Any other command will find its keys released.
            if matches!(call.spec.run, Run::Step(_)) {
                view = view.with_holds(&self.holds);
            }
            if let Err(Failure::Read(ReadError::Frozen(_))) = call.try_evaluate(&mut view) {
                // The event loop will look for the other cold values of the call, too.
                drop(tiering::needed_by(call, &mut view));
            }
            hlc = view.finish().hlc.next(0);
        }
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
