//! What a run keeps beside Lua's own state.

use crate::{Budget, CpuClock, Meter, errors::Ended, json};
use std::{
    cell::{Cell, RefCell},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// Instructions are counted so many at a time.
pub const STEPS_BETWEEN: u32 = 100;

/// The clock takes a system call, so it is read once in so many steps while instructions are cheap.
const STEPS_BETWEEN_READINGS: u64 = 1_000;

/// One instruction may pass over all of the state. Above this size, in bytes, the clock is read whenever instructions are counted.
const LARGE_STATE_BYTES: usize = 4 << 20;

/// The same for a brief run, which has only milliseconds.
const BRIEF_LARGE_STATE_BYTES: usize = 256 << 10;

/// The CPU time that a run may take for each instruction of its budget: several times what a plain one takes.
const NANOS_PER_STEP: u64 = 10;

/// And beside that, for the commands that it calls.
const TIME_FOR_CALLS: Duration = Duration::from_millis(10);

/// The meter hears of a state once its size has changed by this many bytes. The garbage of small scripts stays below it.
const REPORT_STEP_BYTES: usize = 128 << 10;

/// What functions of the host share with whoever runs the script.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub steps: Cell<u64>,
    steps_max: Cell<u64>,
    deadline: Cell<Option<(CpuClock, Duration)>>,
    /// The number of steps at which the clock is read next.
    next_reading: Cell<u64>,
    large_state_bytes: Cell<usize>,
    /// Maximum size of the state in this run.
    pub bytes_max: Cell<usize>,
    /// The memory of the state outside of Lua's heap.
    pub outside_bytes: Cell<usize>,
    /// The meter of the first run that had one, and the size that it was told last.
    meter: Cell<Option<(&'static dyn Meter, usize)>>,
    stopped: RefCell<Option<Ended>>,
    pub kill_switch: RefCell<Option<Arc<AtomicBool>>>,
    /// Whether the script chose RESP3.
    pub is_resp3: Cell<bool>,
    pub random: Cell<u64>,
    pub json: Cell<json::Settings>,
}

impl Shared {
    /// Begins a run, which sees nothing of the last one.
    pub fn begin(&self, budget: Budget, seed: u32) {
        *self.stopped.borrow_mut() = None;
        self.steps.set(0);
        self.meter.set(self.meter.get().or(budget.memory.meter.map(|meter| (meter, 0))));
        self.steps_max.set(budget.steps);
        let time = TIME_FOR_CALLS + Duration::from_nanos(budget.steps.saturating_mul(NANOS_PER_STEP));
        self.deadline.set(budget.clock.map(|clock| (clock, clock() + time)));
        self.next_reading.set(STEPS_BETWEEN_READINGS);
        self.large_state_bytes.set(if budget.is_brief { BRIEF_LARGE_STATE_BYTES } else { LARGE_STATE_BYTES });
        self.is_resp3.set(false);
        self.random.set(crate::random::seeded(seed));
        self.json.set(json::Settings::default());
    }

    /// Another [`STEPS_BETWEEN`] instructions were taken in a state of this size; whether the script may go on.
    pub fn step(&self, state_bytes: usize) -> bool {
        self.report_size(state_bytes);
        if state_bytes > self.large_state_bytes.get() {
            self.next_reading.set(0);
        }
        self.charge(u64::from(STEPS_BETWEEN))
    }

    /// Tells the meter the size of the heap, with any buffer beside it.
    pub fn report_size(&self, heap_bytes: usize) {
        let bytes = heap_bytes + self.outside_bytes.get();
        if let Some((meter, reported)) = self.meter.get()
            && (reported == 0 || reported.abs_diff(bytes) >= REPORT_STEP_BYTES)
        {
            meter.resize(reported, bytes);
            self.meter.set(Some((meter, bytes)));
        }
    }

    /// Tells the meter that the state is freed.
    pub fn report_end(&self) {
        if let Some((meter, reported)) = self.meter.take() {
            meter.resize(reported, 0);
        }
    }

    /// Whether the run was killed or its time is up, if the clock is due to be read.
    fn is_late(&self) -> bool {
        if self.steps.get() < self.next_reading.get() {
            return false;
        }
        self.next_reading.set(self.steps.get().saturating_add(STEPS_BETWEEN_READINGS));
        if self.kill_switch.borrow().as_ref().is_some_and(|is_killed| is_killed.load(Relaxed)) {
            self.stop(Ended::Killed);
            return true;
        }
        self.deadline.get().is_some_and(|(clock, deadline)| clock() > deadline)
    }

    /// All that a script can change here.
    pub fn settings(&self) -> (bool, u64, json::Settings) {
        (self.is_resp3.get(), self.random.get(), self.json.get())
    }

    pub fn steps_left(&self) -> u64 {
        self.steps_max.get().saturating_sub(self.steps.get())
    }

    /// Counts work as so many instructions; whether the script may go on.
    pub fn charge(&self, steps: u64) -> bool {
        // Work that the budget cannot pay for is not done, so it counts only as far as it ends the run.
        let spent = self.steps_max.get().saturating_add(1);
        self.steps.set(self.steps.get().saturating_add(steps).min(spent));
        if self.is_late() {
            self.steps.set(spent);
        }
        let may_go_on = self.steps.get() <= self.steps_max.get();
        if !may_go_on {
            self.stop(Ended::Steps);
        }
        may_go_on
    }

    /// Ends the run; the first reason counts.
    pub fn stop(&self, reason: Ended) {
        self.stopped.borrow_mut().get_or_insert(reason);
    }

    /// Why the run ends, if it does.
    pub fn stopped(&self) -> Option<Ended> {
        self.stopped.borrow().clone()
    }
}
