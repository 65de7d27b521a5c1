//! Records that memory lacks, for commands that only the host may evaluate: readers fetch them into the cache of the tablet first.
//!
//! ```text
//!  queue ─► evaluate ── a record is not in memory ─► undone, and first in the queue again ─► readers read for all that is queued ─► evaluate
//! ```
//!
//! Only the queue of that shard waits. What memory did not keep for so long is read by the host itself in the end, so that a cache that is too small
//! makes it slow, and does not stop it.

use super::{Host, brief::Brief, evaluate::facts, event::Effect, replica::Replica, upkeep::Upkeep};
use crate::{bridge::ViewReader, limits};
use std::sync::Arc;
use strata_base::{Hlc, ShardId};
use strata_engine::tablet::Tablet;
use strata_kv::{Facts, Overlay, View, command::Call};

/// What a replica waits for, for its queue or for what its leader does by itself: neither waits for the other.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Warmth {
    /// The number of the last reading.
    wave: u64,
    /// Parts of it that have not ended.
    under_way: usize,
    /// When they are waited for no more, in monotonic milliseconds.
    until_ms: u64,
    /// How often the same record was still missing afterwards.
    misses: u8,
}

impl Warmth {
    /// Whether nothing is to be evaluated now.
    pub(super) fn is_awaited(&self, now_ms: u64) -> bool {
        self.under_way > 0 && now_ms < self.until_ms
    }

    /// Whether the host reads from the disk itself.
    pub(super) fn is_given_up(&self) -> bool {
        self.misses >= limits::WARMED_TIMES_MAX
    }

    /// What was missing is evaluated.
    pub(super) fn found(&mut self) {
        self.misses = 0;
    }

    fn begin(&mut self, parts: usize, until_ms: u64) -> u64 {
        *self = Warmth { wave: self.wave + 1, under_way: parts, until_ms, misses: self.misses + 1 };
        self.wave
    }

    fn end(&mut self, wave: u64) {
        // A part of an earlier one may come late.
        self.under_way -= usize::from(wave == self.wave && self.under_way > 0);
    }
}

/// What is to be in memory.
#[derive(Clone, Debug)]
enum Wanted {
    /// What these commands read.
    Calls(Vec<Call>),
    /// What a step reads that the leader takes by itself.
    Upkeep(Upkeep),
}

/// Records to read from the disk. Nobody waits for their content.
pub struct Warming {
    warmed: Warmed,
    tablet: Arc<dyn Tablet>,
    hlc: Hlc,
    facts: Facts,
    wanted: Wanted,
}

/// That they were read, or could not be.
#[derive(Clone, Copy, Debug)]
pub struct Warmed {
    shard: ShardId,
    wave: u64,
    is_upkeep: bool,
}

impl Warming {
    /// Whose turn it is afterwards.
    pub fn warmed(&self) -> Warmed {
        self.warmed
    }

    /// Reads them, and waits for the disk. Whatever it says is said again to whoever needs it.
    pub fn perform(self) -> Warmed {
        let snapshot = ViewReader(self.tablet.snapshot());
        let reader = Brief::new(&snapshot, limits::WARMED_RECORDS_MAX);
        let view_with = |read: &dyn Fn(&mut View<'_>)| {
            let mut nothing = Overlay::default();
            read(&mut View::with_facts(&reader, &mut nothing, self.hlc, self.facts));
        };
        match &self.wanted {
            Wanted::Calls(calls) => calls.iter().for_each(|call| view_with(&|view| drop(call.try_evaluate(view)))),
            Wanted::Upkeep(step) => view_with(&|view| drop(step.evaluate(view))),
        }
        self.warmed
    }
}

impl<T> Host<T> {
    /// The first command in the queue lacks a record: it is read together with those of the writes behind it.
    pub(super) fn warm_queue(&mut self, replica: &mut Replica<T>) {
        let queued = replica.queue.iter().take(limits::WARMED_TOGETHER).map(|queued| &queued.command.call);
        // Other reads may have large replies, and go elsewhere if they need the disk.
        let calls: Vec<Call> =
            queued.enumerate().filter(|(place, call)| *place == 0 || call.spec.is_write()).map(|(_, call)| call.clone()).collect();
        let parts: Vec<Wanted> =
            calls.chunks(calls.len().div_ceil(limits::WARMING_THREADS)).map(|part| Wanted::Calls(part.to_vec())).collect();
        let wave = replica.warmth.begin(parts.len(), self.now.monotonic_ms + limits::WARMING_MILLIS_MAX);
        let shard = replica.shard;
        parts.into_iter().for_each(|wanted| self.warm(replica, Warmed { shard, wave, is_upkeep: false }, wanted));
    }

    /// A step that the leader takes by itself lacks a record.
    pub(super) fn warm_upkeep(&mut self, replica: &mut Replica<T>, step: Upkeep) {
        let wave = replica.upkeep_warmth.begin(1, self.now.monotonic_ms + limits::WARMING_MILLIS_MAX);
        self.warm(replica, Warmed { shard: replica.shard, wave, is_upkeep: true }, Wanted::Upkeep(step));
    }

    fn warm(&mut self, replica: &Replica<T>, warmed: Warmed, wanted: Wanted) {
        let Some(tablet) = replica.tablet.clone() else { return };
        let (hlc, facts) = (replica.hlc.next(self.now_ms()), facts(&replica.applied, replica.slots(), 0));
        // A script that is too long for the loop reads for itself, aside.
        let facts = Facts { script_steps_max: limits::SCRIPT_STEPS_AT_ONCE, script_clock: self.settings.script_clock, ..facts };
        self.effects.push(Effect::Warm(Box::new(Warming { warmed, tablet, hlc, facts, wanted })));
    }

    pub(super) fn on_warmed(&mut self, warmed: Warmed) {
        let Warmed { shard, wave, is_upkeep } = warmed;
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if is_upkeep {
            return replica.upkeep_warmth.end(wave);
        }
        replica.warmth.end(wave);
        self.touch(shard);
    }
}
