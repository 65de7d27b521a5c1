//! What is kept of an earlier incarnation. Nobody writes its documents any more, so those of its successors say it.

use crate::format::{layout::LifeId, log_ranges::LogRanges};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;

/// What is kept of an earlier incarnation of the same path. It only ever becomes less.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Remains {
    /// Grows with each change. Where several successors describe an incarnation, the highest counts.
    pub revision: u64,
    /// When a successor first reviewed it, in milliseconds since the Unix epoch. Its last state counts as that of this moment, so a restore can
    /// be undone for a whole retention, however long the outage before it was.
    pub replaced_ms: u64,
    /// The earliest moment that can be restored, likewise.
    pub floor_ms: u64,
    /// The first kept checkpoint of each shard.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checkpoints: BTreeMap<ShardId, u64>,
    /// The first kept log object of each life.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub log: BTreeMap<LifeId, u64>,
    /// The backups that stay, by their moments, with what each needs beyond its record. All others are released.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub backups: BTreeMap<u64, Pins>,
    /// The objects that rebuild the states from which later incarnations began.
    #[serde(default, skip_serializing_if = "Pins::is_empty")]
    pub origins: Pins,
}

/// Objects of one incarnation that stay wherever its floor is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Pins {
    /// By shard and number, each with its files.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub checkpoints: BTreeSet<(ShardId, u64)>,
    /// Ranges of log objects: life, first and last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<(LifeId, u64, u64)>,
}

impl Remains {
    /// Whether the floor has passed the whole incarnation, so that only backups and origins stay.
    pub fn is_expired(&self) -> bool {
        self.replaced_ms < self.floor_ms
    }
}

impl Pins {
    fn is_empty(&self) -> bool {
        *self == Pins::default()
    }

    /// Adds ranges, and joins those that touch.
    pub(crate) fn add_log(&mut self, ranges: impl IntoIterator<Item = (LifeId, u64, u64)>) {
        let mut joined = LogRanges::default();
        self.log.iter().copied().chain(ranges).for_each(|(life, first, last)| joined.insert(life, (first, last), 0));
        self.log = joined.ranges().collect();
    }

    pub(crate) fn log_objects(&self) -> impl Iterator<Item = (LifeId, u64)> {
        self.log.iter().flat_map(|(life, first, last)| (*first..=*last).map(|seq| (*life, seq)))
    }
}

#[cfg(test)]
mod tests {
    use crate::format::documents::{ClusterDocument, Document};

    #[test]
    fn the_fixture_of_a_new_archive_opens() {
        let fixture = include_bytes!("../../../testdata/format/v1/cluster_epoch.json");
        let document = ClusterDocument::decode(fixture).expect("it opens");
        assert_eq!(document.encode(), fixture.as_slice());
        assert_eq!((document.archive_epoch().0, document.added_at().is_some()), (1_700_000_000, true));
    }

    #[test]
    fn the_fixture_with_abandoned_cold_values_opens() {
        let document = ClusterDocument::decode(include_bytes!("../../../testdata/format/v1/cluster_cold_abandoned.json"));
        assert_eq!(document.expect("it opens").cold_abandoned_ms(), Some(1_700_000_000_000));
    }

    #[test]
    fn the_fixture_with_an_earlier_incarnation_opens() {
        let fixture = include_bytes!("../../../testdata/format/v1/cluster_earlier.json");
        let document = ClusterDocument::decode(fixture).expect("it opens");
        assert_eq!(document.encode(), fixture.as_slice());
        assert_eq!(document.ended_tables().map(|ended| (ended.document, ended.until_ms)), Some((2, 4_000)));
        let (_, remains) = document.retention.unwrap_or_default().earlier.pop_first().expect("it names one");
        assert_eq!((remains.is_expired(), remains.backups.len(), remains.origins.log_objects().count()), (false, 2, 12));
    }
}
