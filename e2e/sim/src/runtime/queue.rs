//! The event queue, which is also the clock.

use super::action::Action;
use std::{
    cmp::{Ordering, Reverse},
    collections::BinaryHeap,
};

struct Scheduled {
    at: u64,
    sequence: u64,
    action: Action,
}

impl Scheduled {
    fn place(&self) -> (u64, u64) {
        (self.at, self.sequence)
    }
}

impl PartialEq for Scheduled {
    fn eq(&self, other: &Scheduled) -> bool {
        self.place() == other.place()
    }
}

impl Eq for Scheduled {}

impl PartialOrd for Scheduled {
    fn partial_cmp(&self, other: &Scheduled) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Scheduled {
    fn cmp(&self, other: &Scheduled) -> Ordering {
        self.place().cmp(&other.place())
    }
}

/// What will happen, by time and then by the order of planning.
#[derive(Default)]
pub(crate) struct Queue {
    heap: BinaryHeap<Reverse<Scheduled>>,
    sequence: u64,
    now: u64,
}

impl Queue {
    /// Microseconds since the simulation began.
    pub(crate) fn now(&self) -> u64 {
        self.now
    }

    /// Plans an action `delay` microseconds from now.
    pub(crate) fn after(&mut self, delay: u64, action: Action) {
        self.sequence += 1;
        self.heap.push(Reverse(Scheduled { at: self.now + delay, sequence: self.sequence, action }));
    }

    /// Sets the clock of a simulation that begins amid another one.
    pub(crate) fn skip_to(&mut self, now: u64) {
        assert!(self.heap.is_empty(), "nothing is skipped");
        self.now = now;
    }

    /// Removes some of what is planned.
    pub(crate) fn cancel(&mut self, is_cancelled: impl Fn(&Action) -> bool) {
        self.heap.retain(|Reverse(scheduled)| !is_cancelled(&scheduled.action));
    }

    /// The next action, and its moment becomes now.
    pub(crate) fn next(&mut self) -> Option<Action> {
        let Reverse(scheduled) = self.heap.pop()?;
        self.now = scheduled.at;
        Some(scheduled.action)
    }
}
