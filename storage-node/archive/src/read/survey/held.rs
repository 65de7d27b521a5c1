//! What only backups keep. It is read by name and kept apart: it is no contiguous history, so most plans must not start from it.

use super::{IncarnationSurvey, Limit, Source};
use crate::{
    format::{
        documents::CheckpointDocument,
        layout::{LifeId, Name},
        log_object::Footer,
    },
    limits::SURVEY_CALLS_MAX,
    read::search::EndSearch,
    task::Object,
};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;

/// The objects that backups name before the first kept ones, as far as they were read; none for one that is missing or damaged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// By shard and number.
    pub checkpoints: BTreeMap<(ShardId, u64), Option<CheckpointDocument>>,
    /// By life and seq.
    pub log: BTreeMap<(LifeId, u64), Option<Footer>>,
}

impl IncarnationSurvey {
    /// The checkpoints of a shard before `first` that backups and origins hold, ascending.
    pub(crate) fn held_numbers(&self, shard: ShardId, first: u64) -> Vec<u64> {
        let mut numbers: BTreeSet<u64> = self.backups().iter().filter_map(|backup| backup.checkpoints.get(&shard).copied()).collect();
        let origins = self.remains.iter().flat_map(|remains| remains.origins.checkpoints.range((shard, 0)..(shard, first)));
        numbers.extend(origins.map(|(_, number)| *number));
        numbers.range(..first).copied().collect()
    }
}

impl Source {
    /// The newest of these checkpoints within a limit.
    pub(crate) async fn held_base(&self, shard: ShardId, numbers: &[u64], limit: Limit) -> Option<CheckpointDocument> {
        let (mut search, mut base) = (EndSearch::confirming(0), None);
        while let Some(place) = search.next() {
            let document = match numbers.get(place as usize) {
                Some(number) => self.checkpoint(shard, *number).await.whole().filter(|document| limit.admits(document.at)),
                None => None,
            };
            search.note(place, document.is_some());
            base = document.or(base);
        }
        base
    }

    /// The newest listed checkpoint behind a number and within a limit.
    pub(crate) async fn listed_base(&self, shard: ShardId, after: u64, limit: Limit) -> Option<CheckpointDocument> {
        let names = self.list(self.at.path.checkpoint_prefix(self.at.incarnation, shard), Some(self.checkpoint_key(shard, after))).await;
        let numbers = names.into_iter().filter_map(|name| if let Name::Checkpoint(_, _, number) = name { Some(number) } else { None });
        self.held_base(shard, &Vec::from_iter(numbers), limit).await
    }

    pub(crate) async fn held_log(&self, objects: BTreeSet<(LifeId, u64)>) -> BTreeMap<(LifeId, u64), Option<Footer>> {
        let (objects, mut footers): (Vec<_>, BTreeMap<_, _>) = (objects.into_iter().collect(), BTreeMap::new());
        for batch in objects.chunks(SURVEY_CALLS_MAX) {
            let read = join_all(batch.iter().map(|(life, seq)| self.footer(*life, *seq))).await;
            footers.extend(batch.iter().copied().zip(read.into_iter().map(Object::whole)));
        }
        footers
    }
}
