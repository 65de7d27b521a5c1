//! The operating system's clocks. The one place that reads them.

use crate::clock::Moment;
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// A monotonic clock that goes on while the machine sleeps, and the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct SystemClock {
    origin: Duration,
}

impl SystemClock {
    /// Monotonic time begins with the current millisecond of the wall clock. Both then tick together; otherwise the time of the shards, which is
    /// monotonic time plus whole milliseconds, would lag behind the wall clock for a part of each one.
    pub fn start() -> SystemClock {
        let into_millisecond = Duration::from_nanos((since_epoch().subsec_nanos() % 1_000_000).into());
        SystemClock { origin: since_boot().saturating_sub(into_millisecond) }
    }

    /// Now.
    pub fn now(&self) -> Moment {
        Moment { monotonic_ms: self.monotonic_ms(), wall_ms: self.wall_ms() }
    }

    /// Milliseconds since the Unix epoch.
    pub fn wall_ms(&self) -> u64 {
        since_epoch().as_millis() as u64
    }

    /// The monotonic part of now, in milliseconds.
    pub fn monotonic_ms(&self) -> u64 {
        self.micros() / 1_000
    }

    /// Microseconds since the clock began.
    pub fn micros(&self) -> u64 {
        since_boot().saturating_sub(self.origin).as_micros() as u64
    }
}

/// The CPU time that the calling thread has used.
pub fn thread_cpu_time() -> Duration {
    read(ClockId::ThreadCPUTime)
}

#[expect(clippy::disallowed_methods, reason = "this is the Clock port")]
fn since_epoch() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn since_boot() -> Duration {
    read(ClockId::Boottime)
}

fn read(clock: ClockId) -> Duration {
    let now = clock_gettime(clock);
    Duration::new(now.tv_sec.max(0) as u64, now.tv_nsec.max(0) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_clocks_tick_together() {
        // A thread may be interrupted between two readings, so only most clocks and most moments must agree.
        let is_in_step = |clock: SystemClock| {
            let moments = std::iter::repeat_with(|| clock.now()).take_while(|now| now.monotonic_ms < 5);
            let mut offsets: Vec<u64> = moments.map(|now| now.wall_ms - now.monotonic_ms).collect();
            offsets.sort_unstable();
            offsets.get(offsets.len() / 20) == offsets.get(offsets.len() * 19 / 20)
        };
        let after = |micros: u64| {
            let waiting = SystemClock::start();
            let until = waiting.micros() + micros;
            while waiting.micros() < until {}
            SystemClock::start()
        };
        assert!((0..20).filter(|nth| is_in_step(after(nth * 50))).count() >= 15);
    }
}
