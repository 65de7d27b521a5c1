//! The heaviest items of a stream, in bounded memory.
//!
//! It is the Space-Saving algorithm (Metwally et al., 2005): a new item takes the place of the lightest one, and inherits its weight. So no item is
//! missing that has more than one part in `COUNTERS` of all weight.

/// Counters of the heaviest items.
#[derive(Debug)]
pub(super) struct Frequent<T, const COUNTERS: usize> {
    counters: Vec<Counter<T>>,
}

#[derive(Debug)]
pub(super) struct Counter<T> {
    pub(super) item: T,
    id: u32,
    /// The weight and the number of the item since it has its place.
    pub(super) weight: f64,
    pub(super) count: f64,
    /// The weight that it may have had before.
    inherited: f64,
}

impl<T, const COUNTERS: usize> Frequent<T, COUNTERS> {
    pub(super) fn new() -> Self {
        Frequent { counters: Vec::new() }
    }

    /// The item with this id has come `count` times, with this weight in all.
    pub(super) fn add(&mut self, id: u32, item: impl FnOnce() -> T, weight: f64, count: f64) {
        if let Some(counter) = self.counters.iter_mut().find(|counter| counter.id == id) {
            (counter.weight, counter.count) = (counter.weight + weight, counter.count + count);
            return;
        }
        let new = Counter { item: item(), id, weight, count, inherited: 0.0 };
        if self.counters.len() < COUNTERS {
            self.counters.push(new);
        } else if let Some(lightest) = self.counters.iter_mut().min_by(|one, other| one.bound().total_cmp(&other.bound())) {
            *lightest = Counter { inherited: lightest.bound(), ..new };
        }
    }

    /// Keeps a share of the past. An item goes when less than one unit is left of it.
    pub(super) fn fade(&mut self, kept: f64) {
        self.counters.retain_mut(|counter| {
            (counter.weight, counter.count, counter.inherited) = (counter.weight * kept, counter.count * kept, counter.inherited * kept);
            counter.bound() >= 1.0
        });
    }

    /// The heaviest first, by the weight that is known to be theirs.
    pub(super) fn heaviest(&self) -> Vec<&Counter<T>> {
        let mut counters: Vec<_> = self.counters.iter().collect();
        counters.sort_by(|one, other| other.weight.total_cmp(&one.weight));
        counters
    }
}

impl<T> Counter<T> {
    /// The most that its item can weigh.
    fn bound(&self) -> f64 {
        self.weight + self.inherited
    }
}
