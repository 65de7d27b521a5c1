//! Finds the segments of earlier incarnations that were copied into a new archive. No document of that archive names these incarnations.

use super::Pass;
use crate::{
    format::{documents::Owner, layout::Name},
    read::survey::{IncarnationSurvey, Survey},
};
use strata_base::IncarnationId;

impl Pass {
    /// The incarnations of which the path has only segments; none until bases tell which of those are needed.
    pub(super) async fn copied(&self) -> Vec<IncarnationId> {
        let (Survey { place, layout, incarnations, .. }, mut copied) = (&self.lineage, Vec::new());
        let is_new_archive = incarnations.values().filter_map(IncarnationSurvey::newest).any(|newest| !newest.archive_epoch().is_first());
        if !is_new_archive || incarnations.values().any(lacks_base) {
            return copied;
        }
        for name in self.first_names().await {
            // `seg/` is the last folder of an incarnation. A list may lag, so it does not prove that there are no documents.
            if let Name::Segment(id, ..) = name
                && !incarnations.contains_key(&self.lineage.at(id))
                && !self.source(id).has_cluster(0).await
            {
                copied.push(id);
            }
        }
        // Since the lineage was read, the path may have been emptied for the new archive of a successor.
        let owner = self.client.document(place, layout.key(Name::Owner), |_: &Owner| true).await.whole();
        if owner.is_some_and(|owner| owner.incarnation == self.document.incarnation) { copied } else { Vec::new() }
    }

    /// The first object in each folder of the path, by at most one list for each.
    async fn first_names(&self) -> Vec<Name> {
        let Survey { place, layout, .. } = &self.lineage;
        let (prefix, mut after, mut names) = (layout.prefix(), None, Vec::new());
        loop {
            let (mut page, more) = self.client.list(place, prefix.clone(), after).await;
            after = page.last().filter(|_| more).map(|last| behind_folder(&prefix, &last.key));
            page.retain(|object| layout.parse(&object.key).is_ok());
            page.dedup_by_key(|object| behind_folder(&prefix, &object.key));
            names.extend(page.iter().filter_map(|object| layout.parse(&object.key).ok()));
            if after.is_none() {
                return names;
            }
        }
    }
}

/// Where a list goes on to skip the folder of a key: `0` follows `/`.
fn behind_folder(prefix: &str, key: &str) -> String {
    let folder = key.strip_prefix(prefix).and_then(|rest| rest.split_once('/'));
    folder.map_or_else(|| key.to_owned(), |(folder, _)| format!("{prefix}{folder}0"))
}

/// Whether a shard that ran before its archive has no checkpoint at the floor yet. It has no origin either, so it may read any segment.
fn lacks_base(found: &IncarnationSurvey) -> bool {
    let Some(newest) = found.newest().filter(|_| !found.is_expired()) else { return false };
    let has_base = |shard| newest.retention.as_ref().is_some_and(|kept| kept.checkpoints.contains_key(&shard));
    let mut added = newest.shards.iter().filter(|shard| shard.added_at().is_some());
    added.any(|shard| !has_base(shard.shard) && !newest.has_ended(shard.shard, newest.floor_ms()))
}
