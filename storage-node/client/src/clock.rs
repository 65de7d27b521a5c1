//! The one place that reads the clock and pauses. Expire times are judged by the clocks of the servers, not by this one.

use std::time::{Duration, Instant};

/// Measures the time since it was started.
#[derive(Clone, Copy)]
pub struct Timer(Instant);

impl Timer {
    #[expect(clippy::disallowed_methods, reason = "this is the program's clock")]
    pub fn start() -> Timer {
        Timer(Instant::now())
    }

    pub fn elapsed(self) -> Duration {
        Timer::start().0 - self.0
    }

    /// Whether `period` has passed; if so, the timer starts again.
    pub fn every(&mut self, period: Duration) -> bool {
        let is_due = self.elapsed() >= period;
        if is_due {
            *self = Timer::start();
        }
        is_due
    }
}

#[expect(clippy::disallowed_methods, reason = "servers are polled: there is no event to wait for")]
pub fn pause(length: Duration) {
    std::thread::sleep(length);
}
