//! What a run keeps beside Lua's own state.

use crate::{Budget, CpuClock, errors::Ended, json};
use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

/// Instructions are counted so many at a time.
pub const STEPS_BETWEEN: u32 = 1_000;

/// The CPU time that a run may take for each instruction of its budget: several times what a plain one takes.
const NANOS_PER_STEP: u64 = 10;

/// And beside that, for the commands that it calls.
const TIME_FOR_CALLS: Duration = Duration::from_millis(10);

/// What functions of the host share with whoever runs the script.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    pub steps: Cell<u64>,
    steps_max: Cell<u64>,
    deadline: Cell<Option<(CpuClock, Duration)>>,
    stopped: RefCell<Option<Ended>>,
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
        self.steps_max.set(budget.steps);
        let time = TIME_FOR_CALLS + Duration::from_nanos(budget.steps.saturating_mul(NANOS_PER_STEP));
        self.deadline.set(budget.clock.map(|clock| (clock, clock() + time)));
        self.is_resp3.set(false);
        self.random.set(crate::random::seeded(seed));
        self.json.set(json::Settings::default());
    }

    /// Another [`STEPS_BETWEEN`] instructions were taken; whether the script may go on.
    pub fn step(&self) -> bool {
        let is_late = self.deadline.get().is_some_and(|(clock, deadline)| clock() > deadline);
        self.charge(u64::from(STEPS_BETWEEN) + if is_late { self.steps_left() } else { 0 })
    }

    pub fn steps_left(&self) -> u64 {
        self.steps_max.get().saturating_sub(self.steps.get())
    }

    /// Counts work as so many instructions; whether the script may go on.
    pub fn charge(&self, steps: u64) -> bool {
        self.steps.set(self.steps.get() + steps);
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
