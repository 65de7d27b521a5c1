//! Further reads that keep damage elsewhere from blocking a backup. A sound archive needs none of them.

use super::{IncarnationSurvey, Source};
use crate::{
    format::{
        documents::Backup,
        layout::{LifeId, Name},
    },
    limits::{CLOCK_ERROR_MS, SURVEY_CALLS_MAX},
};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use strata_base::{Hlc, ShardId};

impl Source {
    /// A lost document may have moved backups on to later checkpoints without a later write, and the earlier ones were then deleted.
    pub(super) async fn find_moved_bases(&self, backups: &mut [Backup]) {
        let shards: BTreeSet<ShardId> = backups.iter().flat_map(|backup| backup.checkpoints.keys().copied()).collect();
        for shard in shards {
            let names = self.list(self.at.path.checkpoint_prefix(self.at.incarnation, shard), None).await;
            let number_of = |name| if let Name::Checkpoint(_, _, number) = name { Some(number) } else { None };
            let listed: BTreeSet<u64> = names.into_iter().filter_map(number_of).collect();
            for backup in backups.iter_mut() {
                let Some(base) = backup.checkpoints.get_mut(&shard).filter(|base| !listed.contains(base)) else { continue };
                for later in listed.range(*base..) {
                    match self.checkpoint(shard, *later).await.whole() {
                        Some(document) if document.at.hlc.millis() <= backup.time_ms => *base = *later,
                        _ => break,
                    }
                }
            }
        }
    }

    /// Fills [`IncarnationSurvey::unharmed_until_ms`]. Other losses are dated by the object before them.
    pub(crate) async fn date_first_losses(&self, found: &mut IncarnationSurvey) {
        for (life, log) in &found.lives {
            if let Some(lost) = log.lost().first().filter(|lost| lost.made_before == Hlc::ZERO && !found.backups().is_empty()) {
                let until_ms = self.backed_up_before_object(found, *life, lost.seqs.start).await.max(self.backed_up_before(*life).await);
                found.unharmed_until_ms.extend(until_ms.map(|until_ms| (*life, until_ms)));
            }
        }
    }

    /// The moment of the last backup that was complete before an object was made, judged by an earlier object that a backup holds.
    async fn backed_up_before_object(&self, found: &IncarnationSurvey, life: LifeId, seq: u64) -> Option<u64> {
        let (_, held) = found.backups().iter().flat_map(Backup::log_objects).filter(|held| held.0 == life && held.1 < seq).max()?;
        let made_ms = self.footer(life, held).await.whole()?.made.millis();
        found.backups().iter().filter(|backup| backup.recorded_ms + CLOCK_ERROR_MS < made_ms).map(|backup| backup.time_ms).max()
    }

    /// The moment of the last backup that was recorded before any document let a process upload.
    async fn backed_up_before(&self, life: LifeId) -> Option<u64> {
        let (mut latest_ms, mut next) = (None, 0);
        loop {
            let numbers = next..next + SURVEY_CALLS_MAX as u64;
            next = numbers.end;
            for document in join_all(numbers.map(|number| self.cluster(number))).await {
                let document = document.whole()?;
                if document.life_ids().contains(&life) {
                    return latest_ms;
                }
                latest_ms = latest_ms.max(document.backups().iter().map(|backup| backup.time_ms).max());
            }
        }
    }
}
