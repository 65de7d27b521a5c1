//! How long commands take, by family and by shard. These are two sets of histograms: their product would be too many series.

use crate::{limits::LATENCY_SHARDS_MAX, shell::runtime::per_cpu::STRIPES};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};
use strata_base::ShardId;
use strata_kv::command::Spec;
use strata_telemetry::metrics::Histogram;

/// Histograms of commands.
#[derive(Debug, Default)]
#[repr(align(128))] // No two stripes share a cache line.
pub struct Histograms {
    /// By whether they write, and by their group in the command table.
    pub families: BTreeMap<(bool, &'static str), Histogram>,
    /// Those for one shard.
    pub shards: BTreeMap<ShardId, Histogram>,
}

/// The histograms of a node, striped by CPU so that threads do not meet at a lock.
#[derive(Debug)]
pub struct Latencies {
    stripes: [Mutex<Histograms>; STRIPES],
}

impl Default for Latencies {
    fn default() -> Latencies {
        Latencies { stripes: std::array::from_fn(|_| Mutex::default()) }
    }
}

impl Latencies {
    /// Counts a command in a stripe.
    pub fn record(&self, stripe: usize, spec: &Spec, shard: Option<ShardId>, micros: u64) {
        let mut stripe = self.stripe(stripe);
        stripe.families.entry((spec.is_write(), spec.group)).or_default().observe(micros);
        if let Some(shard) = shard.filter(|shard| stripe.shards.len() < LATENCY_SHARDS_MAX || stripe.shards.contains_key(shard)) {
            stripe.shards.entry(shard).or_default().observe(micros);
        }
    }

    /// The sum of all stripes. Shards that do not exist any more are forgotten.
    pub fn collect(&self, exists: impl Fn(ShardId) -> bool) -> Histograms {
        let mut sum = Histograms::default();
        for mut stripe in (0..STRIPES).map(|index| self.stripe(index)) {
            stripe.shards.retain(|shard, _| exists(*shard));
            stripe.families.iter().for_each(|(family, times)| sum.families.entry(*family).or_default().merge(times));
            stripe.shards.iter().for_each(|(shard, times)| sum.shards.entry(*shard).or_default().merge(times));
        }
        sum
    }

    fn stripe(&self, index: usize) -> MutexGuard<'_, Histograms> {
        self.stripes[index].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_bounded_and_dropped_ones_make_room() {
        let (latencies, spec, beyond) = (Latencies::default(), strata_kv::command::TABLE[0], LATENCY_SHARDS_MAX as u64);
        (0..=beyond).for_each(|shard| latencies.record(0, spec, Some(ShardId(shard)), 1));
        assert_eq!(latencies.collect(|_| true).shards.len(), LATENCY_SHARDS_MAX);
        latencies.collect(|_| false);
        let mut both = Histogram::default();
        for (stripe, micros) in [(0, 10), (1, 900)] {
            latencies.record(stripe, spec, Some(ShardId(beyond)), micros);
            both.observe(micros);
        }
        assert_eq!(latencies.collect(|_| true).shards, [(ShardId(beyond), both)].into());
    }
}
