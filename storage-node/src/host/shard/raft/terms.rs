//! Where the terms of a shard's log have changed. The tablet keeps this after the log is cut, so that two histories can still be told apart.
//!
//! Older builds neither read nor extend the record. What it holds stays true, since it names only committed entries.

use bytes::Bytes;
use strata_base::ShardId;
use strata_raft_group::Place;

/// The key of the record in the system family.
pub(super) const TERMS_KEY: &[u8] = b"terms";

/// Maximum number of entries that are remembered, two for each election.
const PLACES_MAX: usize = 512;

/// The applied entries on both sides of each change of term, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TermHistory(Vec<Place>);

impl TermHistory {
    /// The history after `entries`, each an index and a term, were applied behind `last`.
    pub(super) fn extended(&self, mut last: Place, entries: &[(u64, u64)]) -> TermHistory {
        let mut places = self.0.clone();
        for &(index, term) in entries {
            let next = Place { index, term };
            if term != last.term {
                places.extend([last, next]);
            }
            last = next;
        }
        places.drain(..places.len().saturating_sub(PLACES_MAX));
        TermHistory(places)
    }

    /// Whether an entry cannot be in this log, which is applied up to `last`. Terms never fall along a log.
    pub(crate) fn excludes(&self, last: Place, entry: Place) -> bool {
        let falls = |from: Place, to: Place| from.index <= to.index && from.term > to.term;
        self.0.iter().copied().chain([last]).any(|known| falls(known, entry) || falls(entry, known))
    }

    /// `shard(8)`, and for each entry `index(8) term(8)`. Another format needs another key.
    pub fn encode(&self, shard: ShardId) -> Bytes {
        let words = self.0.iter().flat_map(|place| [place.index, place.term]);
        [shard.0].into_iter().chain(words).flat_map(u64::to_be_bytes).collect()
    }

    /// Empty for the record of another shard, which a split, a load or a restore has copied.
    pub fn decode(shard: ShardId, bytes: &[u8]) -> TermHistory {
        let own = bytes.strip_prefix(shard.0.to_be_bytes().as_slice()).unwrap_or_default();
        let (pairs, _) = own.as_chunks::<8>().0.as_chunks::<2>();
        TermHistory(
            pairs.iter().map(|[index, term]| Place { index: u64::from_be_bytes(*index), term: u64::from_be_bytes(*term) }).collect(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORIGIN: Place = Place { index: 5, term: 5 };

    #[test]
    fn exactly_the_entries_of_other_logs_are_excluded() {
        let log = [(6, 6), (7, 6), (8, 6), (9, 8), (10, 9), (11, 9)];
        let history = TermHistory::default().extended(ORIGIN, &log);
        for (index, own) in log {
            for term in 5..=10 {
                assert_eq!(history.excludes(Place { index: 11, term: 9 }, Place { index, term }), term != own, "{index} of term {term}");
            }
        }
    }

    #[test]
    fn records_of_version_1_mean_what_they_meant() {
        strata_golden::check_fixture("testdata/format/v1/term_histories.txt", |encoding| {
            format!("{:?}", TermHistory::decode(ShardId(7), &strata_golden::unhex(encoding)))
        });
    }

    #[test]
    fn the_record_keeps_its_format_its_shard_and_its_bound() {
        let history = TermHistory::default().extended(ORIGIN, &[(6, 7)]);
        let stored = [1_u64, 5, 5, 6, 7].map(u64::to_be_bytes).concat();
        assert_eq!(history.encode(ShardId(1)), stored);
        assert_eq!([1, 2].map(|shard| TermHistory::decode(ShardId(shard), &stored)), [history, TermHistory::default()]);
        let elections: Vec<(u64, u64)> = (6..1_000).map(|nth| (nth, nth)).collect();
        assert_eq!(TermHistory::default().extended(ORIGIN, &elections).0.len(), PLACES_MAX);
    }
}
