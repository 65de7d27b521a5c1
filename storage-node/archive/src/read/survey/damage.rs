//! Further reads that keep damage elsewhere from blocking a backup. A sound archive needs none of them.

use super::{IncarnationSurvey, Source};
use crate::{
    format::{
        documents::{Backup, ClusterDocument},
        layout::LifeId,
    },
    limits::{CLOCK_ERROR_MS, SURVEY_CALLS_MAX},
};
use futures_util::future::join_all;
use strata_base::Hlc;

impl Source {
    /// Fills [`IncarnationSurvey::unharmed_until_ms`]. Other losses are dated by the object before them.
    pub(crate) async fn date_first_losses(&self, found: &mut IncarnationSurvey) {
        let (seals, mut undated) = (found.newest().map(ClusterDocument::seals).unwrap_or_default(), Vec::new());
        for (life, log) in &found.lives {
            let lost_end = seals.iter().find(|seal| seal.life == *life).and_then(|seal| log.lost_end(seal.objects));
            let first = log.lost().first().or(lost_end.as_ref());
            undated.extend(first.filter(|lost| lost.made_before == Hlc::ZERO).map(|lost| (*life, lost.seqs.start)));
        }
        if undated.is_empty() || found.backups().is_empty() {
            return;
        }
        self.read_records(found.backups_mut()).await;
        for (life, seq) in undated {
            let until_ms = self.backed_up_before_object(found, life, seq).await.max(self.backed_up_before(found, life).await);
            found.unharmed_until_ms.extend(until_ms.map(|until_ms| (life, until_ms)));
        }
    }

    /// The moment of the last backup that was complete before an object was made, judged by an earlier object that a backup holds.
    async fn backed_up_before_object(&self, found: &IncarnationSurvey, life: LifeId, seq: u64) -> Option<u64> {
        let (_, held) = found.backups().iter().flat_map(Backup::log_objects).filter(|held| held.0 == life && held.1 < seq).max()?;
        let made_ms = self.footer(life, held).await.whole()?.made.millis();
        let dated = found.backups().iter().filter(|backup| backup.unread().is_none());
        dated.filter(|backup| backup.recorded_ms + CLOCK_ERROR_MS < made_ms).map(|backup| backup.time_ms).max()
    }

    /// The moment of the last backup that was recorded before any document let a process upload.
    async fn backed_up_before(&self, found: &IncarnationSurvey, life: LifeId) -> Option<u64> {
        // An obsolete document may have named it, too. But a review passes the end of a life only if no backup needs its kept log.
        let (mut latest_ms, mut next) = (None, found.newest()?.obsolete_documents().end);
        loop {
            let numbers = next..next + SURVEY_CALLS_MAX as u64;
            next = numbers.end;
            for document in join_all(numbers.map(|number| self.cluster(number))).await {
                let document = document.whole()?;
                if document.life_ids().contains(&life) {
                    return latest_ms;
                }
                latest_ms = latest_ms.max(document.backups().iter().map(|backup| backup.time_ms).max());
                // This covers older backups in the index: none is recorded below the floor.
                latest_ms = latest_ms.max(document.floor_ms().checked_sub(1));
            }
        }
    }
}
