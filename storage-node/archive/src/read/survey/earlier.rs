//! Applies the [`Remains`] of earlier incarnations to a survey, so that readers see each as if it had trimmed itself.

use super::{IncarnationSurvey, Source, Survey, read_lineage};
use crate::{
    format::{
        documents::{Backup, Document, Owner, Pins, Remains, Retention},
        layout::{LifeId, Name},
        log_ranges::LogRanges,
    },
    store::Request,
};
use std::collections::BTreeMap;
use strata_base::{IncarnationId, ShardId};

impl Survey {
    /// What is kept of the earlier incarnations of the path, by the newest documents of all.
    pub(crate) fn remains(&self) -> BTreeMap<IncarnationId, Remains> {
        let here = self.incarnations.iter().filter(|(at, _)| self.is_here(at));
        let mut all: Vec<_> = here.filter_map(|(_, found)| found.newest()?.retention.as_ref()).flat_map(|kept| &kept.earlier).collect();
        all.sort_by_key(|(_, remains)| remains.revision);
        let mut latest = BTreeMap::new();
        latest.extend(all.into_iter().map(|(id, remains)| (*id, remains.clone())));
        latest
    }

    pub(super) fn apply_remains(&mut self) {
        for (id, remains) in self.remains() {
            let at = self.at(id);
            if let Some(found) = self.incarnations.get_mut(&at) {
                found.apply(remains);
            }
        }
    }

    /// No earlier moment can be restored through any incarnation, not even one that has no floor of its own yet.
    pub(crate) fn earlier_floor_ms(&self) -> u64 {
        let here = self.incarnations.iter().filter(|(at, _)| self.is_here(at));
        here.filter_map(|(_, found)| Some(found.remains.as_ref()?.floor_ms)).max().unwrap_or(0)
    }
}

impl Source {
    /// What its successors keep of an incarnation below another path.
    pub(super) async fn remains(&self) -> Option<Remains> {
        let response = self.client.ask(&self.at.place, Request::get(self.key(Name::Owner))).await?;
        if Owner::decode(&response.into_bytes()).is_ok_and(|owner| owner.incarnation == self.at.incarnation) {
            return None;
        }
        read_lineage(&self.client, self.at.place.clone(), self.at.path.clone()).await.remains().remove(&self.at.incarnation)
    }
}

impl IncarnationSurvey {
    pub(super) fn apply(&mut self, remains: Remains) {
        let Some(newest) = self.clusters.values_mut().next_back() else { return };
        let mut kept = newest.retention.take().unwrap_or_default();
        kept.floor_ms = kept.floor_ms.max(remains.floor_ms);
        kept.log.extend(&remains.log);
        kept.checkpoints.extend(&remains.checkpoints);
        kept.checkpoints.retain(|shard, _| !remains.is_expired() && !newest.has_ended(*shard, remains.floor_ms));
        kept.backups.retain(|backup| remains.backups.contains_key(&backup.time_ms));
        newest.retention = Some(kept);
        self.remains = Some(remains);
    }

    /// See [`Remains::is_expired`].
    pub(crate) fn is_expired(&self) -> bool {
        self.remains.as_ref().is_some_and(Remains::is_expired)
    }

    /// Whether its successors keep no moment of a shard, but at most backups and origins.
    pub(crate) fn has_expired(&self, shard: ShardId) -> bool {
        let both = self.remains.as_ref().zip(self.newest());
        both.is_some_and(|(remains, newest)| remains.is_expired() || newest.has_ended(shard, remains.floor_ms))
    }

    /// Whether a log object lies before the part of its life that is kept as a whole.
    pub(crate) fn is_trimmed(&self, life: LifeId, seq: u64) -> bool {
        self.is_expired() || self.newest().is_some_and(|newest| seq < newest.first_log(life))
    }

    /// The log objects that are named for a backup. In an incarnation with remains, these are all that it needs.
    pub(crate) fn log_of(&self, backup: &Backup) -> impl Iterator<Item = (LifeId, u64)> {
        let pins = self.remains.as_ref().and_then(|remains| remains.backups.get(&backup.time_ms));
        backup.log_objects().chain(pins.into_iter().flat_map(Pins::log_objects))
    }

    /// The log objects that only backups and origins keep.
    pub(crate) fn all_held_log(&self) -> LogRanges {
        let mut held = self.newest().and_then(|newest| newest.retention.as_ref()).map(Retention::backup_log).unwrap_or_default();
        let pinned = self.remains.iter().flat_map(|remains| remains.backups.values().chain([&remains.origins])).flat_map(Pins::log_objects);
        pinned.filter(|(life, seq)| self.is_trimmed(*life, *seq)).for_each(|(life, seq)| held.insert(life, (seq, seq), 0));
        held
    }

    /// The log objects that only the origins of later incarnations keep.
    pub(crate) fn origin_log(&self) -> impl Iterator<Item = (LifeId, u64)> {
        let pinned = self.remains.iter().map(|remains| &remains.origins).flat_map(Pins::log_objects);
        pinned.filter(|(life, seq)| self.is_trimmed(*life, *seq))
    }
}
