//! The read path: what makes a read linearizable, and which thread does it.

pub(super) mod barrier;
pub(super) mod budget;
pub(super) mod disk;
pub(super) mod follower;
pub(super) mod lease;
pub(super) mod log;
pub(super) mod read_index;
pub(super) mod stripes;

use barrier::{Barrier, Reading};
use follower::Awaited;
use lease::ReadLease;
use std::{
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

/// What a replica remembers for reads.
pub(super) struct ReadState<T> {
    readings: Vec<Reading<T>>,
    barriers: VecDeque<Barrier<T>>,
    /// Where it leads, serves, and has not begun to give its leadership away.
    lease: Option<Arc<ReadLease>>,
    /// Where it follows, and followers are read.
    follower_lease: Option<Arc<ReadLease>>,
    /// What it must apply before that lease is prolonged.
    awaited: Option<Awaited>,
    /// Until when it may help nobody else to lead, in monotonic milliseconds.
    pledged_until_ms: u64,
    /// Set and replaced when the shard splits, for the reads that other threads have.
    was_split: Arc<AtomicBool>,
}

impl<T> ReadState<T> {
    pub(super) fn new() -> ReadState<T> {
        ReadState {
            readings: Vec::new(),
            barriers: VecDeque::new(),
            lease: None,
            follower_lease: None,
            awaited: None,
            pledged_until_ms: 0,
            was_split: Arc::default(),
        }
    }

    /// Lets a read wait for the next barrier.
    pub(super) fn push(&mut self, reading: Reading<T>) {
        self.readings.push(reading);
    }

    /// The number of reads that have no barrier yet.
    pub(super) fn count_waiting(&self) -> usize {
        self.readings.len()
    }

    pub(super) fn was_split(&self) -> Arc<AtomicBool> {
        self.was_split.clone()
    }

    /// Says whether writes are acknowledged that the tablet lacks. Reads by the lease would miss them, so they go to the host meanwhile.
    pub(super) fn hold_lease_reads(&self, is_held: bool) {
        self.lease.iter().for_each(|lease| lease.is_held.store(is_held, Ordering::SeqCst));
    }

    pub(super) fn has_lease(&self) -> bool {
        self.lease.is_some()
    }
}
