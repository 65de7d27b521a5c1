//! The pace of copies: how many bytes a second a node reads from its disk to copy replicas to other nodes and files of checkpoints to the bucket, all of
//! them together. Clients want the same disk and the same network.

use super::clock::SystemClock;
use crate::limits;
use std::{
    sync::{Condvar, Mutex, PoisonError},
    time::Duration,
};

/// How much of the time that was not used may be made up for, in microseconds: threads wake late.
const BURST_MICROS: u64 = 50_000;

/// What passes at once, in bytes.
const PORTION_BYTES: usize = 256 << 10;

/// Lets bytes pass at a rate, whoever asks.
pub struct Pace {
    clock: SystemClock,
    allowance: Mutex<Allowance>,
    changed: Condvar,
}

impl Pace {
    /// The rate that holds until an order says otherwise.
    pub fn new(clock: SystemClock) -> Pace {
        let allowance = Allowance { bytes_per_second: limits::COPY_BYTES_PER_SECOND, next_micros: 0 };
        Pace { clock, allowance: Mutex::new(allowance), changed: Condvar::new() }
    }

    /// From now on so many bytes a second may pass.
    pub fn set(&self, bytes_per_second: u64) {
        let mut allowance = self.allowance.lock().unwrap_or_else(PoisonError::into_inner);
        *allowance = Allowance { bytes_per_second: bytes_per_second.max(1), next_micros: 0 };
        self.changed.notify_all();
    }

    /// Changes the rate, and keeps the wait that earlier bytes have earned.
    pub fn adjust(&self, bytes_per_second: u64) {
        self.allowance.lock().unwrap_or_else(PoisonError::into_inner).bytes_per_second = bytes_per_second.max(1);
    }

    /// Waits until so many bytes may pass. Only for threads that may wait. They take turns by portions, so that nobody waits long for what another one takes at once.
    pub fn take(&self, bytes: u64) {
        for taken in (0..bytes).step_by(PORTION_BYTES) {
            self.take_portion((bytes - taken).min(PORTION_BYTES as u64));
        }
    }

    fn take_portion(&self, bytes: u64) {
        let mut allowance = self.allowance.lock().unwrap_or_else(PoisonError::into_inner);
        while let Err(micros) = allowance.take(self.clock.micros(), bytes) {
            let waited = self.changed.wait_timeout(allowance, Duration::from_micros(micros));
            allowance = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

/// When the next bytes may pass.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    bytes_per_second: u64,
    /// By the monotonic clock, in microseconds.
    next_micros: u64,
}

impl Allowance {
    /// Lets bytes pass at a moment, or says how long they have to wait, in microseconds.
    fn take(&mut self, now_micros: u64, bytes: u64) -> Result<(), u64> {
        if self.next_micros > now_micros {
            return Err(self.next_micros - now_micros);
        }
        let micros = u128::from(bytes) * 1_000_000 / u128::from(self.bytes_per_second);
        self.next_micros = self.next_micros.max(now_micros.saturating_sub(BURST_MICROS)) + u64::try_from(micros).unwrap_or(u64::MAX / 2);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_bytes_pass_as_the_rate_says_though_threads_wake_late() {
        let mut allowance = Allowance { bytes_per_second: 100 << 20, next_micros: 0 };
        let (mut now, mut passed) = (7_000_000, 0);
        while now < 17_000_000 {
            match allowance.take(now, 1 << 20) {
                Ok(()) => passed += 1,
                Err(micros) => now += micros + 700,
            }
        }
        assert!((995..=1_010).contains(&passed), "{passed} MiB in ten seconds");
    }

    #[test]
    fn a_new_rate_counts_at_once() {
        let pace = std::sync::Arc::new(Pace::new(SystemClock::start()));
        pace.set(1);
        pace.take(1 << 10);
        let taker = pace.clone();
        let thread = std::thread::Builder::new().spawn(move || taker.take(1)).expect("a thread starts");
        pace.set(1 << 30);
        thread.join().expect("it would have waited for a quarter of an hour");
    }
}
