//! The discrete-event runtime: the clock and its queue, the random streams, and the record of what happened.

pub(crate) mod action;
mod journal;
mod queue;
mod rng;
mod trace;

use crate::{
    planted::Planted,
    played::Counts,
    schedule::{options::Options, run::Run, steps::Step},
    violation::Violation,
};
use journal::Journal;
use queue::Queue;
use rng::Rngs;
use trace::Trace;

/// The runtime of one run. Every part takes it as `cx`, and has no other source of time.
pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) planted: Option<Planted>,
    pub(crate) queue: Queue,
    pub(crate) rng: Rngs,
    /// The number of times that all faults were healed. A fault that was scheduled in an earlier era does not happen.
    pub(crate) era: u64,
    /// Whether a disk read now and then takes seconds. That goes on after faults are healed.
    pub(crate) has_late_reads: bool,
    pub(crate) trace: Trace,
    pub(crate) journal: Journal,
    pub(crate) counts: Counts,
    /// The steps at which processes ended, and whether those were done.
    pub(crate) ends: Vec<(Step, bool)>,
    violation: Option<Violation>,
}

impl Context {
    pub(crate) fn new(run: &Run) -> Context {
        Context {
            options: run.options.clone(),
            planted: run.planted,
            queue: Queue::default(),
            rng: Rngs::of(run.seed),
            era: 0,
            has_late_reads: true,
            trace: Trace::default(),
            journal: Journal::default(),
            counts: Counts::default(),
            ends: Vec::new(),
            violation: None,
        }
    }

    /// Microseconds since the run began.
    pub(crate) fn now(&self) -> u64 {
        self.queue.now()
    }

    /// Writes a sentence into the journal.
    pub(crate) fn tell(&mut self, sentence: impl AsRef<str>) {
        self.journal.tell(self.queue.now(), sentence.as_ref());
    }

    /// Ends the run after the current action. Only the first violation is reported.
    pub(crate) fn fail(&mut self, violation: Violation) {
        self.violation.get_or_insert(violation);
    }

    /// Takes the violation, if there was one.
    pub(crate) fn verdict(&mut self) -> Result<(), Violation> {
        self.violation.take().map_or(Ok(()), Err)
    }
}
