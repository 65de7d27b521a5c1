//! Divides the scripts' share of the memory account into allowances.
//!
//! Lua cannot wait in the middle of an allocation. So the number of scripts that run at once is bounded, each has a limit, and the account is
//! charged what they really take. Loops and connections need no turn: they have about a thread for each core, and only brief runs.

use crate::{
    limits,
    memory::{Account, Purpose, Reservation},
};
use std::{
    any::Any,
    collections::VecDeque,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strata_kv::{
    command::scripting::{Memory, Meter},
    view::scripts::{Allowance, Need},
};

/// How long a script waits for its turn. Its command is overdue after that.
const PATIENCE: Duration = Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS);

/// The size of a small allowance beyond the state that its thread has kept, in bytes.
const SMALL_BYTES: usize = 1 << 20;

/// There is a small allowance, and one for prefetching, for each so many bytes of the account.
const CAPACITY_PER_SMALL_TURN: usize = 32 << 20;

/// Likewise a large one: five times a full heap and a buffer of its size.
const CAPACITY_PER_LARGE_TURN: usize = 640 << 20;

/// A thread that keeps its state may keep at least this many bytes: the compiled scripts of a job queue.
const KEPT_BYTES_MIN: usize = 768 << 10;

/// From this capacity on, a node can afford the 2 MiB that deep recursion leaves on the stack of each of its hundred readers.
const CAPACITY_FOR_DEEP_STACKS: usize = 2 << 30;

/// The memory of a node's scripts.
#[derive(Debug)]
pub(super) struct ScriptMemory {
    capacity_bytes: usize,
    cores: usize,
    /// All Lua states, running or kept.
    states: Mutex<Reservation>,
    large: Turns,
    small: Turns,
    prefetches: Turns,
    /// The large allowances of scripts that run across shards. Their small ones are bounded by their threads.
    coordinated: Turns,
}

impl ScriptMemory {
    pub(super) fn new(account: &Account, cores: usize) -> ScriptMemory {
        let capacity_bytes = account.capacity_bytes();
        let small = (capacity_bytes / CAPACITY_PER_SMALL_TURN).max(2);
        ScriptMemory {
            capacity_bytes,
            cores,
            states: Mutex::new(account.reserve(Purpose::Scripts)),
            large: Turns::new(capacity_bytes.div_ceil(CAPACITY_PER_LARGE_TURN)),
            small: Turns::new(small),
            prefetches: Turns::new(small),
            coordinated: Turns::new(capacity_bytes.div_ceil(CAPACITY_PER_LARGE_TURN)),
        }
    }

    /// The most that a script can have.
    fn largest(&'static self) -> Memory {
        let kept_bytes_max = (self.capacity_bytes / 32 / self.cores).clamp(KEPT_BYTES_MIN, Memory::AMPLE.kept_bytes_max);
        Memory {
            bytes_max: (self.capacity_bytes / 8).max(kept_bytes_max + SMALL_BYTES),
            kept_bytes_max,
            has_own_stack: false,
            meter: Some(self),
        }
    }

    /// The memory for a run without a turn, of which each core may have one.
    pub(super) fn per_core(&'static self) -> Memory {
        let largest = self.largest();
        Memory { bytes_max: (largest.bytes_max / self.cores).max(largest.kept_bytes_max + SMALL_BYTES), ..largest }
    }

    /// Waits for an allowance; none if that takes too long.
    pub(super) fn allow(&'static self, need: Need) -> Option<Allowance> {
        let (turn, is_small) = match need {
            Need::Brief => return Some(Allowance { memory: self.per_core(), is_small: true, turn: None }),
            Need::Prefetch => (Some(self.prefetches.take(PATIENCE)?), true),
            Need::Large => (Some(self.large.take(PATIENCE)?), false),
            Need::Any => match self.large.take(Duration::ZERO) {
                Some(turn) => (Some(turn), false),
                None => (Some(self.small.take(PATIENCE)?), true),
            },
            Need::Coordinated { is_large: true } => (Some(self.coordinated.take(PATIENCE)?), false),
            Need::Coordinated { is_large: false } => (None, true),
        };
        let largest = self.largest();
        // These threads are too many for each to keep a state on a small node.
        let may_keep = lock(&self.states).bytes() < self.capacity_bytes / 32;
        let memory = Memory {
            bytes_max: if is_small { largest.kept_bytes_max + SMALL_BYTES } else { largest.bytes_max },
            kept_bytes_max: if may_keep { largest.kept_bytes_max } else { 0 },
            has_own_stack: self.capacity_bytes < CAPACITY_FOR_DEEP_STACKS,
            ..largest
        };
        Some(Allowance { memory, is_small, turn: turn.map(|turn| Box::new(turn) as Box<dyn Any>) })
    }
}

impl Meter for ScriptMemory {
    fn resize(&self, from_bytes: usize, to_bytes: usize) {
        let mut states = lock(&self.states);
        let bytes = states.bytes() + to_bytes - from_bytes;
        states.resize(bytes);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A semaphore for threads, first come, first served.
#[derive(Debug)]
struct Turns {
    count: usize,
    queue: Mutex<Queue>,
    moved: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    /// The first [`Turns::count`] have their turns, and the others wait.
    tickets: VecDeque<u64>,
    next_ticket: u64,
}

/// A place in the queue, until this is dropped.
struct Turn {
    turns: &'static Turns,
    ticket: u64,
}

impl Turns {
    fn new(count: usize) -> Turns {
        Turns { count, queue: Mutex::default(), moved: Condvar::new() }
    }

    fn take(&'static self, patience: Duration) -> Option<Turn> {
        let mut queue = lock(&self.queue);
        if patience.is_zero() && queue.tickets.len() >= self.count {
            return None;
        }
        let ticket = queue.next_ticket;
        queue.next_ticket += 1;
        queue.tickets.push_back(ticket);
        let waits = |queue: &mut Queue| queue.tickets.get(self.count).is_some_and(|first_waiting| *first_waiting <= ticket);
        let (queue, waited) = self.moved.wait_timeout_while(queue, patience, waits).unwrap_or_else(PoisonError::into_inner);
        drop(queue);
        let turn = Turn { turns: self, ticket };
        (!waited.timed_out()).then_some(turn)
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut queue = lock(&self.turns.queue);
        queue.tickets.retain(|ticket| *ticket != self.ticket);
        if queue.tickets.len() >= self.turns.count {
            self.turns.moved.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn smallest_node() -> &'static ScriptMemory {
        Box::leak(Box::new(ScriptMemory::new(&Account::new(56 << 20), 2)))
    }

    #[test]
    fn small_scripts_run_beside_a_large_one_within_a_fifth_of_the_account() {
        let memory = smallest_node();
        let running = [(); 3].map(|()| memory.allow(Need::Any).expect("a turn is free"));
        assert_eq!(running.each_ref().map(|allowance| allowance.is_small), [false, true, true]);
        assert!(running.iter().map(|allowance| allowance.memory.bytes_max).sum::<usize>() <= memory.capacity_bytes / 5);
        assert!([&memory.large, &memory.small].into_iter().all(|turns| turns.take(Duration::from_nanos(1)).is_none()));
        assert!(memory.allow(Need::Brief).is_some());
        drop(running);
        assert!(memory.large.take(Duration::ZERO).is_some(), "a script that gave up has left the queue");
    }

    #[test]
    fn scripts_across_shards_take_no_turn_of_the_others() {
        let memory = smallest_node();
        let _running = [true, false, false].map(|is_large| memory.allow(Need::Coordinated { is_large }).expect("a turn is free"));
        assert!([&memory.large, &memory.small].into_iter().all(|turns| turns.take(Duration::ZERO).is_some()));
    }

    #[test]
    fn only_loops_and_connections_keep_states_once_those_take_much() {
        let memory = smallest_node();
        let keeps = |need| memory.allow(need).is_some_and(|allowance| allowance.memory.kept_bytes_max > 0);
        memory.resize(0, 2 << 20);
        assert_eq!([Need::Brief, Need::Prefetch, Need::Any].map(keeps), [true, false, false]);
        memory.resize(2 << 20, 0);
        assert!(keeps(Need::Any));
    }
}
