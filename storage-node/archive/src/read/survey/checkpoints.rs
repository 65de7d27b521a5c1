//! Finds the checkpoint that a restore of a shard begins with, by bisection.

use super::{IncarnationSurvey, Source};
use crate::{
    Cut,
    format::{
        documents::CheckpointDocument,
        layout::{NUMBER_MAX, Name},
    },
    read::{lineage::Stretch, search::EndSearch},
    store::Request,
    task::Object,
};
use std::collections::BTreeMap;
use strata_base::{Hlc, ShardId};

/// Where the restore of a shard ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    /// The last moment that counts.
    pub(crate) until: Hlc,
    /// The last index that counts.
    pub(crate) last: u64,
}

impl Limit {
    pub(crate) fn admits(self, at: Cut) -> bool {
        at.hlc <= self.until && at.index <= self.last
    }
}

impl Source {
    /// The first checkpoint of a shard that retention keeps.
    pub(crate) async fn first_checkpoint(&self, found: &IncarnationSurvey, shard: ShardId) -> u64 {
        if found.has_expired(shard) {
            // Behind all that it has, and with room for a search.
            return NUMBER_MAX / 2;
        }
        if !found.is_newest_lost {
            return found.newest().map_or(0, |newest| newest.first_checkpoint(shard));
        }
        // No document says what is kept. A list does, since it only lags behind what is new.
        let names = self.list(self.at.path.checkpoint_prefix(self.at.incarnation, shard), None).await;
        let numbers = names.into_iter().filter_map(|name| if let Name::Checkpoint(_, _, number) = name { Some(number) } else { None });
        // Those before the last hole are of backups.
        numbers.rev().reduce(|first, number| if number + 1 == first { number } else { first }).unwrap_or(0)
    }

    /// The number behind the last checkpoint of a shard that is known to have been written.
    pub(crate) async fn checkpoints_end(&self, found: &IncarnationSurvey, shard: ShardId, first: u64) -> u64 {
        let mut search = EndSearch::confirming(first);
        while let Some(number) = search.next() {
            let size = self.client.ask(&self.at.place, Request::Head { key: self.checkpoint_key(shard, number) }).await;
            search.note(number, size.is_some());
        }
        let is_named =
            found.newest().and_then(|newest| newest.retention.as_ref()).is_some_and(|kept| kept.checkpoints.contains_key(&shard));
        search.end().max(first + u64::from(is_named))
    }

    /// The newest checkpoint of a stretch within a limit, and the next one, by number. Only the former keeps its list of files.
    pub(crate) async fn checkpoints_around(&self, first: u64, stretch: &Stretch, limit: Limit) -> BTreeMap<u64, CheckpointDocument> {
        let mut search = EndSearch::confirming(first);
        while let Some(number) = search.next() {
            let at = self.probe_checkpoint(stretch.shard, number).await;
            search.note(number, at.is_some_and(|at| limit.admits(at)));
        }
        // Probes may have been wrong, so whole documents decide on both sides.
        let is_base = |document: &CheckpointDocument| limit.admits(document.at) && stretch.has_checkpoint_at(document.at);
        let (mut base, mut others) = (None, BTreeMap::new());
        for number in search.end().. {
            match self.checkpoint(stretch.shard, number).await {
                Object::Whole(document) if is_base(&document) => base = Some(document),
                Object::Whole(document) => {
                    let is_beyond = !limit.admits(document.at);
                    others.insert(number, without_files(document));
                    if is_beyond {
                        break;
                    }
                }
                Object::Damaged => {}
                Object::Absent => break,
            }
        }
        let mut number = search.end();
        while base.is_none() && number > first {
            number -= 1;
            match self.checkpoint(stretch.shard, number).await.whole() {
                Some(document) if is_base(&document) => base = Some(document),
                other => others.extend(other.map(|document| (number, without_files(document)))),
            }
        }
        others.extend(base.map(|document| (document.number, document)));
        others
    }
}

fn without_files(document: CheckpointDocument) -> CheckpointDocument {
    CheckpointDocument { files: Vec::new(), ..document }
}
