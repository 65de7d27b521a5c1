//! Finds the end of densely numbered objects by doubling and halving: about 2 log₂ n requests, and no list.

use crate::limits::SEARCH_WIDTH;
use futures_util::future::join_all;

/// One such search.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EndSearch {
    first: u64,
    /// The object before this number is there.
    after_present: u64,
    /// This number is absent.
    absent: Option<u64>,
    /// Whether the number behind the first absent one is still to be looked at.
    must_confirm: bool,
}

impl EndSearch {
    /// Of objects that do not end before this number.
    pub(crate) fn from(first: u64) -> EndSearch {
        EndSearch { first, after_present: first, absent: None, must_confirm: false }
    }

    /// Likewise, but an end counts only if the next number is absent, too: one lost object must not hide all later ones.
    pub(crate) fn confirming(first: u64) -> EndSearch {
        EndSearch { must_confirm: true, ..EndSearch::from(first) }
    }

    pub(crate) fn note(&mut self, number: u64, is_present: bool) {
        let is_confirmation = self.absent.is_some_and(|absent| absent <= self.after_present);
        match (is_confirmation, is_present) {
            (true, true) => *self = EndSearch::confirming(number + 1),
            (true, false) => self.must_confirm = false,
            (false, true) => self.after_present = self.after_present.max(number + 1),
            (false, false) => self.absent = Some(self.absent.map_or(number, |absent| absent.min(number))),
        }
    }

    /// Where to look next; none where the end is found.
    pub(crate) fn next(&self) -> Option<u64> {
        match self.absent {
            None => Some(self.after_present + (self.after_present - self.first)),
            Some(absent) if self.after_present < absent => Some(self.after_present + (absent - self.after_present) / 2),
            Some(_) => self.must_confirm.then_some(self.after_present + 1),
        }
    }

    /// The number behind the last object that was found.
    pub(crate) fn end(&self) -> u64 {
        self.after_present
    }
}

/// Finds such an end in a fifth of the round trips, with `width` probes at once. It is not beyond `end`, if that is given.
/// A lost object can make the result too low, so an [`EndSearch`] must go on from it where that matters.
pub(crate) async fn guess_end<F: Future<Output = bool>>(
    mut first: u64,
    mut end: Option<u64>,
    width: u64,
    is_present: impl Fn(u64) -> F,
) -> u64 {
    while end.is_none_or(|end| first < end) {
        let mut probes: Vec<u64> = match end {
            None => (0..SEARCH_WIDTH as u32).map(|power| first + SEARCH_WIDTH.pow(power) - 1).collect(),
            Some(end) => (1..=width).map(|nth| first + (end - first) * nth / (width + 1)).collect(),
        };
        probes.dedup();
        let answers = join_all(probes.iter().copied().map(&is_present).collect::<Vec<F>>()).await;
        let (present, absent) = probes.split_at(answers.iter().rposition(|is_present| *is_present).map_or(0, |last| last + 1));
        (first, end) = (present.last().map_or(first, |last| last + 1), absent.first().copied().or(end));
    }
    first
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The end, and the number of probes.
    fn run(mut search: EndSearch, is_present: impl Fn(u64) -> bool) -> (u64, u32) {
        let mut probes = 0;
        while let Some(number) = search.next() {
            search.note(number, is_present(number));
            probes += 1;
        }
        (search.end(), probes)
    }

    #[test]
    fn probes_follow_the_distance_to_the_end() {
        for first in [0, 7, 90_000_000] {
            for count in [0, 1, 2, 3, 100, 1_000] {
                let (end, probes) = run(EndSearch::from(first), |number| number < first + count);
                assert!(end == first + count && probes <= 21, "{count} from {first}: end {end} by {probes} probes");
            }
        }
    }

    #[test]
    fn a_guess_is_exact_while_no_object_is_lost() {
        for (width, end) in [(1, None), (8, None), (8, Some(9_000_007))] {
            for count in (0..100).chain([9_000_000]) {
                let guess = guess_end(7, end, width, |number| std::future::ready(number < 7 + count));
                assert_eq!(futures_util::FutureExt::now_or_never(guess), Some(7 + count));
            }
        }
    }

    #[test]
    fn one_lost_object_hides_nothing_from_a_confirming_search() {
        for lost in 0..39 {
            assert_eq!(run(EndSearch::confirming(0), |number| number < 40 && number != lost).0, 40, "without {lost}");
        }
    }
}
