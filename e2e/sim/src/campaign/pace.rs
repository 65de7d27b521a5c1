//! Hands seeds to threads, and knows where an interrupted campaign would go on.

use std::{
    collections::BTreeSet,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::Duration,
};
use strata_e2e::{failure::Failure, say::say};

/// A seed that plays for this long is named. Shrinking a failure takes up to 90 s.
const SLOW_SEED: Duration = Duration::from_secs(120);

/// Which seeds, on how many threads.
#[derive(Clone, Copy, Debug, Default)]
pub struct Seeds {
    /// The first.
    pub first: u64,
    /// How many.
    pub count: u64,
    /// How many are played at once.
    pub threads: usize,
    /// Whether operators look after the cluster in all of them, and not only where the seed says so.
    pub by_operators: bool,
    /// Whether those in which no rows move are skipped.
    pub only_slabs: bool,
    /// Whether those in which no transaction spans shards are skipped.
    pub only_transactions: bool,
    /// Whether those in which leaders do not move by load are skipped.
    pub only_load_moves: bool,
    /// Whether those without a standby are skipped.
    pub only_standbys: bool,
}

/// How far a run over seeds is.
pub(crate) struct Pace {
    seeds: Seeds,
    place: Mutex<PlaceInSeeds>,
}

#[derive(Default)]
struct PlaceInSeeds {
    /// How many were begun.
    begun: u64,
    /// Those that are being played, counted from the first.
    playing: BTreeSet<u64>,
}

impl Pace {
    pub(crate) fn new(seeds: Seeds) -> Pace {
        Pace { seeds, place: Mutex::default() }
    }

    fn place(&self) -> MutexGuard<'_, PlaceInSeeds> {
        self.place.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `play` for one seed after the other, on several threads, until it says that it is enough.
    pub(crate) fn over(&self, play: impl Fn(u64) -> bool + Sync) -> Result<(), Failure> {
        let is_over = AtomicBool::new(false);
        let work = || {
            while !is_over.load(Ordering::Relaxed) {
                let Some(nth) = self.begin() else { break };
                if !play(self.seeds.first.wrapping_add(nth)) {
                    is_over.store(true, Ordering::Relaxed);
                }
                self.place().playing.remove(&nth);
            }
        };
        thread::scope(|scope| {
            let (at_work, workers) = mpsc::sync_channel(0);
            for nth in 0..self.seeds.threads.max(1) {
                let at_work = at_work.clone();
                let worker = move || {
                    work();
                    drop(at_work);
                };
                thread::Builder::new().name(format!("seeds-{nth}")).spawn_scoped(scope, worker).map_err(Failure::of("start a thread"))?;
            }
            drop(at_work);
            self.name_slow_seeds(&workers);
            Ok(())
        })
    }

    /// Returns when all workers have dropped their senders. A host that loops within one turn is beyond the simulation's own bounds, so its seed is named.
    fn name_slow_seeds(&self, workers: &mpsc::Receiver<()>) {
        let mut last = None;
        while workers.recv_timeout(SLOW_SEED) == Err(mpsc::RecvTimeoutError::Timeout) {
            let oldest = self.place().playing.first().copied();
            if let Some(nth) = oldest.filter(|_| oldest == last) {
                let (seed, seconds) = (self.seeds.first.wrapping_add(nth), SLOW_SEED.as_secs());
                say(format!("sim: seed {seed} has been playing for over {seconds} s; if it never ends, a host loops"));
            }
            last = oldest;
        }
    }

    fn begin(&self) -> Option<u64> {
        let mut place = self.place();
        let nth = place.begun;
        if nth >= self.seeds.count {
            return None;
        }
        place.begun += 1;
        place.playing.insert(nth);
        Some(nth)
    }

    /// How many were played to their end.
    pub(crate) fn done(&self) -> u64 {
        let place = self.place();
        place.begun - place.playing.len() as u64
    }

    /// What plays the seeds that are not played yet, as `make` takes it.
    pub(crate) fn rest(&self) -> String {
        let place = self.place();
        let done = place.playing.first().copied().unwrap_or(place.begun);
        let operators = if self.seeds.by_operators { " OPERATORS=1" } else { "" };
        let slabs = if self.seeds.only_slabs { " SLABS=1" } else { "" };
        let transactions = if self.seeds.only_transactions { " TRANSACTIONS=1" } else { "" };
        let load_moves = if self.seeds.only_load_moves { " LOAD_MOVES=1" } else { "" };
        let standbys = if self.seeds.only_standbys { " STANDBYS=1" } else { "" };
        format!(
            "make sim SEED_BASE={} SEEDS={}{operators}{slabs}{transactions}{load_moves}{standbys}",
            self.seeds.first.wrapping_add(done),
            self.seeds.count - done
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_interrupted_goes_on_where_a_seed_was_not_played_to_its_end() {
        let pace = Pace::new(Seeds { first: 100, count: 10, threads: 2, ..Seeds::default() });
        assert_eq!(pace.rest(), "make sim SEED_BASE=100 SEEDS=10");
        assert_eq!((pace.begin(), pace.begin(), pace.begin()), (Some(0), Some(1), Some(2)));
        pace.place().playing.remove(&0);
        pace.place().playing.remove(&2);
        assert_eq!((pace.done(), pace.rest()), (2, "make sim SEED_BASE=101 SEEDS=9".to_owned()), "the second one is being played");
    }

    #[test]
    fn each_seed_is_played_once() -> Result<(), Failure> {
        let (pace, played) = (Pace::new(Seeds { first: u64::MAX, count: 50, threads: 2, ..Seeds::default() }), Mutex::new(Vec::new()));
        pace.over(|seed| {
            played.lock().unwrap_or_else(PoisonError::into_inner).push(seed);
            true
        })?;
        let mut played = played.into_inner().unwrap_or_else(PoisonError::into_inner);
        played.sort_unstable();
        assert_eq!((pace.done(), played), (50, (0..49).chain([u64::MAX]).collect::<Vec<u64>>()));
        Ok(())
    }
}
