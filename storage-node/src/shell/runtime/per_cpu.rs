//! Counters that every command writes. Each CPU has its own stripe, so that no cache line travels between cores.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
pub use strata_kv::connection::statistics::STRIPES;

/// The stripe of the CPU that runs the caller. A thread may move at any time, so a stripe still needs atomics or a lock.
pub fn stripe() -> usize {
    rustix::thread::sched_getcpu() % STRIPES
}

/// A sum that is often added to and seldom read.
#[derive(Debug)]
pub struct Counter(Box<[Stripe]>);

#[derive(Debug, Default)]
#[repr(align(128))] // Processors fetch cache lines in pairs.
struct Stripe(AtomicU64);

impl Default for Counter {
    fn default() -> Counter {
        Counter((0..STRIPES).map(|_| Stripe::default()).collect())
    }
}

impl Counter {
    /// Adds to it.
    pub fn add(&self, more: u64) {
        self.0[stripe()].0.fetch_add(more, Relaxed);
    }

    /// All that was added.
    pub fn sum(&self) -> u64 {
        self.0.iter().map(|stripe| stripe.0.load(Relaxed)).sum()
    }

    /// Begins at zero again.
    pub fn reset(&self) {
        self.0.iter().for_each(|stripe| stripe.0.store(0, Relaxed));
    }
}
