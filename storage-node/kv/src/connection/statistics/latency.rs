//! How long commands took: a histogram for each, and the times of those above the threshold of LATENCY.

use std::{
    collections::VecDeque,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

/// Buckets for each doubling of the time: a percentile is too high by at most a fourth.
const PER_DOUBLING: usize = 4;
/// Shorter times are in the first bucket: 2^10 ns, a microsecond.
const SHORTEST_BITS: u32 = 10;
/// Longer times are in the last one: 2^36 ns, a minute.
const LONGEST_BITS: u32 = 36;
const BUCKETS: usize = (LONGEST_BITS - SHORTEST_BITS) as usize * PER_DOUBLING + 1;

/// How many calls took how long.
#[derive(Debug)]
pub(super) struct Histogram([AtomicU64; BUCKETS]);

impl Default for Histogram {
    fn default() -> Histogram {
        Histogram([const { AtomicU64::new(0) }; BUCKETS])
    }
}

/// The bucket of a time: the first whose end is not below it.
fn bucket(nanos: u64) -> usize {
    let nanos = nanos.clamp(1 << SHORTEST_BITS, 1 << LONGEST_BITS) - 1;
    let doubling = nanos.ilog2();
    let quarter = (nanos >> (doubling - 2)) as usize - PER_DOUBLING;
    // What is below the shortest doubling is in the first bucket.
    ((doubling as usize + 1) * PER_DOUBLING + quarter + 1).saturating_sub((SHORTEST_BITS as usize + 1) * PER_DOUBLING)
}

/// The longest time of a bucket, in nanoseconds.
fn end(bucket: usize) -> u64 {
    let (doubling, quarter) = (bucket / PER_DOUBLING, bucket % PER_DOUBLING);
    (PER_DOUBLING + quarter) as u64 * ((1 << (SHORTEST_BITS as usize + doubling)) / PER_DOUBLING as u64)
}

impl Histogram {
    pub fn add(&self, nanos: u64) {
        self.0[bucket(nanos)].fetch_add(1, Relaxed);
    }

    pub fn merge(&self, other: &Histogram) {
        for (calls, more) in self.0.iter().zip(&other.0) {
            calls.fetch_add(more.load(Relaxed), Relaxed);
        }
    }

    pub fn reset(&self) {
        self.0.iter().for_each(|calls| calls.store(0, Relaxed));
    }

    pub fn count(&self) -> u64 {
        self.0.iter().map(|calls| calls.load(Relaxed)).sum()
    }

    /// The time that this part of the calls did not exceed, in microseconds.
    pub fn percentile(&self, part: f64) -> f64 {
        let wanted = (self.count() as f64 * part).ceil();
        let mut seen = 0;
        let reaches = |calls: &AtomicU64| {
            seen += calls.load(Relaxed);
            seen as f64 >= wanted
        };
        end(self.0.iter().position(reaches).unwrap_or(BUCKETS - 1)) as f64 / 1_000.0
    }

    /// By doublings of the time in microseconds, how many calls took no longer; those that add none are left out.
    pub fn cumulated(&self) -> Vec<(u64, u64)> {
        let (mut seen, mut pairs) = (0, Vec::new());
        for (bucket, calls) in self.0.iter().enumerate() {
            seen += calls.load(Relaxed);
            if bucket % PER_DOUBLING == 0 && seen > pairs.last().map_or(0, |(_, before)| *before) {
                pairs.push((end(bucket) / 1_000, seen));
            }
        }
        pairs
    }
}

/// A second in which something took longer than the threshold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spike {
    /// Since the Unix epoch.
    pub seconds: u64,
    /// The longest time within this second.
    pub millis: u64,
}

/// The times of an event that were above the threshold.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Spikes {
    /// The last one last.
    pub samples: VecDeque<Spike>,
    /// The longest time ever.
    pub longest_millis: u64,
}

impl Spikes {
    pub fn push(&mut self, spike: Spike) {
        const SAMPLES_MAX: usize = 160;
        self.longest_millis = self.longest_millis.max(spike.millis);
        match self.samples.back_mut() {
            Some(last) if last.seconds == spike.seconds => last.millis = last.millis.max(spike.millis),
            _ => self.samples.push_back(spike),
        }
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_at_most_the_end_of_its_bucket() {
        for nanos in (0..70).flat_map(|bits| [1u64 << bits.min(40), (1 << bits.min(40)) + 1, (1 << bits.min(40)) * 3 / 2]) {
            let bucket = bucket(nanos);
            assert!(nanos <= end(bucket) || bucket == BUCKETS - 1, "{nanos} is above bucket {bucket}");
            assert!(bucket == 0 || nanos > end(bucket - 1), "{nanos} belongs below bucket {bucket}");
        }
    }

    #[test]
    fn percentiles_and_cumulated_calls_follow_from_the_times() {
        let histogram = Histogram::default();
        for micros in [1, 1, 1, 1, 1, 1, 1, 1, 1, 100] {
            histogram.add(micros * 1_000);
        }
        assert_eq!((histogram.percentile(0.5), histogram.percentile(0.99)), (1.024, 114.688));
        assert_eq!(histogram.cumulated(), [(1, 9), (131, 10)]);
    }
}
