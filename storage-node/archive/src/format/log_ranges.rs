//! A set of log objects, kept as ranges: backups hold millions of objects, in few runs.

use super::layout::LifeId;
use std::collections::BTreeMap;

/// Log objects by life and seq. Its ranges neither overlap nor touch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogRanges {
    /// The last seq of the range that begins at a seq.
    lasts: BTreeMap<(LifeId, u64), u64>,
}

impl LogRanges {
    /// Adds `first..=last`, and joins it with each range that at most `gap_max` objects separate from it.
    pub(crate) fn insert(&mut self, life: LifeId, (mut first, mut last): (u64, u64), gap_max: u64) {
        if first > last {
            return;
        }
        let reach = |seq: u64| seq.saturating_add(gap_max).saturating_add(1);
        let limit = reach(last);
        while let Some((from, to)) = self.at_or_before(life, limit).filter(|(_, to)| reach(*to) >= first) {
            self.lasts.remove(&(life, from));
            (first, last) = (first.min(from), last.max(to));
        }
        self.lasts.insert((life, first), last);
    }

    /// The last range of a life that begins at or before `seq`.
    pub(crate) fn at_or_before(&self, life: LifeId, seq: u64) -> Option<(u64, u64)> {
        self.lasts.range((life, 0)..=(life, seq)).next_back().map(|((_, first), last)| (*first, *last))
    }

    pub(crate) fn contains(&self, life: LifeId, seq: u64) -> bool {
        self.at_or_before(life, seq).is_some_and(|(_, last)| seq <= last)
    }

    /// The first object of a life that `other` lacks.
    pub(crate) fn first_not_in(&self, other: &LogRanges, life: LifeId) -> Option<u64> {
        self.lasts.range((life, 0)..=(life, u64::MAX)).find_map(|(&(_, first), &last)| match other.at_or_before(life, first) {
            Some((_, covered)) if covered >= first => (covered < last).then(|| covered + 1),
            _ => Some(first),
        })
    }

    /// All ranges in order, each as life, first and last seq.
    pub(crate) fn ranges(&self) -> impl ExactSizeIterator<Item = (LifeId, u64, u64)> {
        self.lasts.iter().map(|((life, first), last)| (*life, *first, *last))
    }

    /// All objects in order.
    pub(crate) fn objects(&self) -> impl Iterator<Item = (LifeId, u64)> {
        self.ranges().flat_map(|(life, first, last)| (first..=last).map(move |seq| (life, seq)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};
    use std::collections::BTreeSet;

    fn both(given: Vec<(u64, u64, u64)>) -> (LogRanges, BTreeSet<(LifeId, u64)>) {
        let (mut ranges, mut set) = (LogRanges::default(), BTreeSet::new());
        for (life, first, length) in given {
            ranges.insert(LifeId(life), (first, first + length), 0);
            set.extend((first..=first + length).map(|seq| (LifeId(life), seq)));
        }
        (ranges, set)
    }

    proptest! {
        #[test]
        fn ranges_answer_as_a_set_does(ours in vec((0..2_u64, 0..40_u64, 0..6_u64), 0..12), theirs in vec((0..2_u64, 0..40_u64, 0..20_u64), 0..12)) {
            let ((ranges, set), (other_ranges, other_set)) = (both(ours), both(theirs));
            prop_assert!(ranges.objects().eq(set.iter().copied()));
            for life in [LifeId(0), LifeId(1)] {
                prop_assert!((0..50).all(|seq| ranges.contains(life, seq) == set.contains(&(life, seq))));
                let expected = set.difference(&other_set).find(|(of, _)| *of == life).map(|(_, seq)| *seq);
                prop_assert_eq!(ranges.first_not_in(&other_ranges, life), expected);
            }
        }
    }

    #[test]
    fn small_gaps_are_joined_on_both_sides() {
        let mut ranges = LogRanges::default();
        [10, 16, 20, 13, u64::MAX].into_iter().for_each(|seq| ranges.insert(LifeId(1), (seq, seq), 2));
        assert!(ranges.ranges().map(|(_, first, last)| (first, last)).eq([(10, 16), (20, 20), (u64::MAX, u64::MAX)]));
    }
}
