//! Plans that rest on a recorded backup.

use super::{
    Options, PlanError, Step, Target,
    shard::{Scope, contiguous},
};
use crate::{
    format::{
        documents::{Backup, CheckpointDocument, ClusterDocument, ParentReference, Retention},
        layout::{Name, ObjectId},
    },
    limits::CLOCK_ERROR_MS,
    read::{
        lineage::{self, LineageError, Stretch},
        survey::{IncarnationSurvey, Lost, Source, Survey},
    },
    task::Client,
};
use strata_base::{
    Hlc, ShardId,
    planted::{Mistake, planted},
};

impl From<&Backup> for Target {
    fn from(backup: &Backup) -> Target {
        Target::Backup { checkpoints: backup.checkpoints.clone(), ends: backup.ends.clone(), until_ms: backup.time_ms }
    }
}

impl Target {
    /// Gives the target of a backup that was [unread](Backup::unread) the checkpoints of its record.
    pub(super) fn completed_by(&self, found: &IncarnationSurvey) -> Target {
        let is_unread = matches!(self, Target::Backup { checkpoints, .. } if checkpoints.is_empty());
        self.backup_in(found).filter(|_| is_unread).map_or_else(|| self.clone(), Target::from)
    }

    /// The [end](Backup::ends) of a shard in the backup that it means. A record decides even if it has none: retention keeps the
    /// log by that record, which may be that of another backup of the same moment.
    pub(super) fn end_of(&self, recorded: Option<&Backup>, shard: ShardId) -> Option<(u64, u64)> {
        let Target::Backup { ends, .. } = self else { return None };
        let end = recorded.map_or(ends, |backup| &backup.ends).get(&shard);
        end.copied().filter(|_| !planted(Mistake::BackupEndIgnored))
    }

    /// The record of the backup that it means.
    pub(super) fn backup_in<'a>(&self, found: &'a IncarnationSurvey) -> Option<&'a Backup> {
        let Target::Backup { until_ms, .. } = self else { return None };
        found.backups().iter().find(|backup| backup.time_ms == *until_ms && backup.unread().is_none())
    }
}

impl Retention {
    /// Whether it keeps a shard of a backup only from a later checkpoint on. Until then, trims leave holes only in the log of ended tables.
    pub(crate) fn has_passed(&self, backup: &Backup) -> bool {
        backup.checkpoints.iter().any(|(shard, number)| self.checkpoints.get(shard).is_some_and(|first| number < first))
    }
}

impl IncarnationSurvey {
    /// Whether the log that followed a backup may be trimmed. The floor alone does not tell: it also rises while the cleanup is held back.
    pub(super) fn is_trimmed_after(&self, backup: &Backup) -> bool {
        let kept = self.newest().and_then(|newest| newest.retention.as_ref());
        self.remains.is_some()
            || kept.is_some_and(|kept| backup.time_ms < kept.floor_ms && (self.is_newest_lost || kept.has_passed(backup)))
    }
}

/// Reads the record that a target means, if it has an object of its own.
pub(super) async fn read_record(client: &Client, survey: &mut Survey, target: &Target, options: &Options) -> Result<(), PlanError> {
    let meant = match target {
        Target::Named(name) => named(survey, name, options).map(|(at, backup)| (at.clone(), backup.time_ms)),
        Target::Backup { until_ms, .. } => lineage::choose(survey, options.incarnation).ok().map(|at| (at, *until_ms)),
        _ => None,
    };
    let Some((at, time_ms)) = meant else { return Ok(()) };
    let Some(found) = survey.incarnations.get_mut(&at) else { return Ok(()) };
    let (source, mut unread) = (Source::new(client, at), None);
    for backup in found.backups_mut() {
        if backup.time_ms == time_ms {
            source.read_record(backup).await;
            unread = unread.or(backup.unread());
        }
    }
    // Above the floor, a KVBackup says all that its record would.
    let is_above = found.remains.is_none() && found.newest().is_some_and(|newest| newest.floor_ms() <= time_ms);
    let is_told = is_above && matches!(target, Target::Backup { checkpoints, .. } if !checkpoints.is_empty());
    let Some(object) = unread.filter(|_| !is_told) else { return Ok(()) };
    survey.damaged = client.damaged();
    Err(lost_record(survey, &source.at, object))
}

fn lost_record(survey: &Survey, at: &ParentReference, object: ObjectId) -> PlanError {
    let key = at.path.key(Name::Backup(at.incarnation, object));
    match survey.damaged.get(&(at.place.clone(), key.clone())) {
        Some(what) => PlanError::Damaged { key, what: what.clone() },
        None => PlanError::Missing { key },
    }
}

/// The newest backup of a name below the path.
fn named<'a>(survey: &'a Survey, name: &str, options: &Options) -> Option<(&'a ParentReference, &'a Backup)> {
    let is_meant = |at| survey.is_here(at) && options.incarnation.is_none_or(|wanted| wanted == at.incarnation);
    let incarnations = survey.incarnations.iter().filter(|(at, _)| is_meant(at));
    let backups = incarnations.flat_map(|(at, found)| found.backups().iter().map(move |backup| (at, backup)));
    backups.filter(|(_, backup)| backup.name == name).max_by_key(|(_, backup)| backup.time_ms)
}

/// The target that a name means, and the options that choose its incarnation.
pub(super) fn resolve(survey: &Survey, name: &str, options: &Options) -> Result<(Target, Options), PlanError> {
    if let Some((at, backup)) = named(survey, name, options) {
        return match backup.unread() {
            Some(object) => Err(lost_record(survey, at, object)),
            None => Ok((backup.into(), Options { incarnation: Some(at.incarnation), ..options.clone() })),
        };
    }
    match lineage::choose(survey, options.incarnation) {
        Ok(_) | Err(LineageError::AmbiguousLineage { .. }) => {
            Err(PlanError::NoSuchBackup { name: name.to_owned(), path: survey.layout.path().to_owned() })
        }
        Err(error) => Err(error.into()),
    }
}

impl Scope<'_> {
    /// The record of the backup that is the target, and where it lies.
    pub(super) fn recorded(&self) -> Option<(&Stretch, &IncarnationSurvey, &Backup)> {
        let own = self.past.last()?;
        let found = self.survey.incarnations.get(&own.at)?;
        Some((own, found, self.target.backup_in(found)?))
    }

    /// Whether the shard has all writes of the backup, if its end tells. The log is contiguous up to `reached`, and in time up to `cut`.
    pub(super) fn is_whole_by_end(&self, cut: u64, reached: u64) -> Option<bool> {
        let recorded = self.recorded();
        let (fork_epoch, end) = self.target.end_of(recorded.map(|(.., backup)| backup), self.shard)?;
        // A later forced recovery gives the indexes of lost entries to new ones.
        let later_forks = self.past.last()?.forks.iter().filter(|fork| fork.epoch > fork_epoch);
        let reached = later_forks.map(|fork| fork.after).fold(reached, u64::min);
        let is_whole = end <= reached || cut < reached;
        // A successor pins only a whole backup, and only up to its cut. The pins then name each object that must be there.
        let is_pinned = recorded.is_some_and(|(_, found, _)| found.remains.is_some());
        (is_whole || !is_pinned).then_some(is_whole)
    }

    /// The newest checkpoint that only a backup keeps, if its log reaches a cut that was planned before: `last`, or the origin of a child.
    pub(super) fn held_base(&self, pieces: &[Step], until: Hlc, last: u64) -> Option<(&Stretch, &CheckpointDocument)> {
        self.past.iter().rev().find_map(|stretch| {
            let cut = last.min(stretch.until);
            let held = &self.survey.incarnations.get(&stretch.at)?.held.checkpoints;
            let mut documents = held.range((stretch.shard, 0)..=(stretch.shard, u64::MAX)).filter_map(|(_, document)| document.as_ref());
            let base = documents.rfind(|document| document.at.hlc <= until && document.at.index <= cut)?;
            let reached = contiguous(pieces, base.at.index).0.last().map_or(base.at.index, |step| step.to);
            (reached >= cut).then_some((stretch, base))
        })
    }

    /// Refuses a backup whose held log is not whole, unless a later object shows that the loss is no later than `base`.
    pub(super) fn check_held_log(&self, base: Hlc) -> Result<(), PlanError> {
        let Some((own, found, backup)) = self.recorded() else { return Ok(()) };
        let lost = found.log_of(backup).find(|&(life, seq)| {
            let is_whole = matches!(found.held.log.get(&(life, seq)), Some(Some(footer)) if !footer.runs.is_empty());
            let next = || found.held.log.range((life, seq)..=(life, u64::MAX)).find_map(|(_, footer)| footer.as_ref());
            !is_whole && next().is_none_or(|footer| footer.made > base)
        });
        lost.map_or(Ok(()), |(life, seq)| Err(self.unreadable(&own.at, Name::Log(own.at.incarnation, life, seq))))
    }

    /// Whether the record may lack what was trimmed. If a list found it, it may be a replaced one, or that of a deleted backup, and then only
    /// its end or an entry behind the cut shows that the shard is whole. The same goes for one that a review has marked.
    pub(super) fn may_be_outdated(&self, is_whole: bool) -> bool {
        let Some((own, found, backup)) = self.recorded() else { return false };
        if backup.may_be_short && !is_whole {
            return true;
        }
        let Some(newest) = found.newest() else { return false };
        if !newest.retention.as_ref().is_some_and(|kept| kept.doubts().any(|doubt| doubt.id() == backup.id())) {
            return false;
        }
        let is_passed = backup.checkpoints.get(&own.shard).is_some_and(|number| *number < newest.first_checkpoint(own.shard));
        let is_trimmed = is_passed || found.is_expired() || newest.has_ended(own.shard, newest.floor_ms());
        let lacks_table = backup.checkpoints.keys().any(|shard| newest.shard(*shard).is_none());
        lacks_table || (is_trimmed && !is_whole)
    }

    /// Whether the lost end of a sealed log may have held the backup's next entry. `last` is the shard's last step.
    pub(super) fn may_go_on_in_lost_end(&self, last: Option<&Step>) -> bool {
        let Some((own, found, backup)) = self.recorded() else { return false };
        let seals = found.newest().map(ClusterDocument::seals).unwrap_or_default();
        seals.iter().enumerate().any(|(place, seal)| {
            let Some(lost) = found.lives.get(&seal.life).and_then(|log| log.lost_end(seal.objects)) else { return false };
            // A seal has no date. Only the order of the seals, or a later object, shows that a process still ran after a step.
            let has_outlived = |step: &Step| {
                seals[..place].iter().any(|earlier| earlier.life == step.place.object.life)
                    || found.spans(own.shard).any(|span| span.run.last == step.to && span.made <= lost.made_before)
            };
            let is_later = self.is_after_backup(&lost) || found.unharmed_until_ms.get(&seal.life) >= Some(&backup.time_ms);
            !is_later && last.is_none_or(has_outlived)
        })
    }

    /// Whether log objects were made after the backup was complete, so that their loss does not matter.
    pub(super) fn is_after_backup(&self, lost: &Lost) -> bool {
        self.recorded().is_some_and(|(.., backup)| lost.made_before.millis() > backup.recorded_ms + CLOCK_ERROR_MS)
    }

    /// Whether the log ends at `reached` only because what followed the backup was trimmed.
    pub(super) fn ends_with_backup(&self, pieces: &[Step], reached: u64) -> bool {
        self.recorded().is_some_and(|(_, found, backup)| {
            let is_trimmed =
                found.is_trimmed_after(backup) || found.newest().is_some_and(|newest| newest.has_ended(self.shard, newest.floor_ms()));
            is_trimmed && pieces.iter().all(|piece| piece.from <= reached || piece.run.first_hlc.millis() > backup.time_ms)
        })
    }
}
