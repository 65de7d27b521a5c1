//! Bounds the CPU time of a round of evaluation.
//!
//! Each command on a loop is short, but thousands of scripts in a row would hold back heartbeats until the followers hold an election.

use std::time::Duration;
use strata_kv::command::scripting::CpuClock;

/// The slice of the first shard of a turn that needs all of it.
const SLICE: Duration = Duration::from_millis(10);

/// Reading the clock is a system call. It is first read after this many commands, and then whenever their number has doubled.
const FIRST_LOOK_COMMANDS: usize = 4;

/// Maximum number of commands between two such looks.
const LOOK_COMMANDS_MAX: usize = 32;

/// Without a clock, it never ends.
pub(crate) struct TimeSlice {
    clock: Option<CpuClock>,
    length: Duration,
    begun: Option<Duration>,
    commands: usize,
}

impl TimeSlice {
    /// Slices shrink with the number of shards that have used theirs up in this turn, so that a turn of many busy shards stays short.
    pub(crate) fn new(clock: Option<CpuClock>, preempted_shards: usize) -> TimeSlice {
        TimeSlice { clock, length: SLICE / (preempted_shards as u32 + 1), begun: None, commands: 0 }
    }

    /// Counts a command, and returns whether there is time for it.
    pub(crate) fn admit(&mut self) -> bool {
        self.commands += 1;
        let is_due = self.commands.is_power_of_two() || self.commands.is_multiple_of(LOOK_COMMANDS_MAX);
        let Some(clock) = self.clock.filter(|_| is_due && self.commands >= FIRST_LOOK_COMMANDS) else { return true };
        let now = clock();
        now < *self.begun.get_or_insert(now) + self.length
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{
        Event,
        testing::{Leader, command},
    };
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
    use strata_kv::Reply;

    #[test]
    fn slow_commands_without_effects_are_spread_over_turns_in_their_order() {
        static LOOKS: AtomicU32 = AtomicU32::new(0);
        let mut leader = Leader::new();
        leader.run(&format!("SET text {}", "x".repeat(100)));
        leader.host.env().settings.script_clock = Some(|| SLICE * LOOKS.fetch_add(1, Relaxed));
        let mut replies = leader.take(Event::Commands((0..100).map(|last| command(&format!("GETRANGE text 0 {last}"), 0)).collect()));
        assert!(replies.len() < 50 && leader.host.first_loop().has_work(), "{} replies", replies.len());
        for _ in 0..100 {
            replies.extend(leader.take(Event::Commands(Vec::new())));
        }
        assert_eq!(replies, (1..=100).map(|length| Reply::bulk(vec![b'x'; length])).collect::<Vec<_>>());
        assert!(!leader.host.first_loop().has_work());
    }
}
