//! The window: the part of an archive that one target needs. Its size follows the distance between checkpoints, not the age of the archive.
//!
//! ```text
//! shard 1  ──◆────────◆────────◆═══════════╪═──◆───────    ◆ checkpoints, found by bisection
//! shard 2  ────◆────────◆═══════════════◆══╪═────◆─────    ═ log that is read: from the oldest base,
//! shard 3  ─◆───────◆───────◆══════════════╪════◆──────      until every shard has passed the target
//!                                        target
//! ```
//!
//! A parent is entered only for the shards that have no base in its child.

pub(super) mod log;

use super::{Options, PlanError, Subject, Target};
use crate::{
    Cut,
    format::{
        documents::{Backup, CheckpointDocument, Lifetime},
        layout::LifeId,
    },
    limits::{BACKUP_MARGIN_MS, LIVES_MARGIN_MS},
    read::{
        lineage::{self, Stretch},
        survey::{IncarnationSurvey, Limit, Source, Survey},
    },
    task::Client,
};
use futures_util::future::join_all;
use log::{End, Goal, read_log};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, ShardId};

/// Adds to a survey of the lineage what a plan for the target needs.
pub(super) async fn read_window(client: &Client, survey: &mut Survey, target: &Target, options: &Options) -> Result<(), PlanError> {
    super::backup::read_record(client, survey, target, options).await?;
    let Subject { parent: root, target, shards, .. } = Subject::of(survey, target, options)?;
    let mut open: Vec<ShardId> = shards.iter().map(|shard| shard.shard).collect();
    let (mut at, mut end_ms, mut visited) = (root.clone(), target.last_ms(), BTreeSet::new());
    while visited.insert(at.clone()) {
        let parts_of = |shard: &ShardId| {
            let here = lineage::stretches(survey, &root, *shard).into_iter().rev().filter(|stretch| stretch.at == at);
            here.map(|stretch| Part::of(&target, *shard, stretch)).collect()
        };
        let pasts: Vec<Vec<Part>> = open.iter().map(parts_of).collect();
        let Some(found) = survey.incarnations.get_mut(&at) else { break };
        let unfinished = read_incarnation(&Source::new(client, at), found, &pasts, (&target, end_ms), options).await;
        let Some(parent) = unfinished.first().and_then(|part| part.stretch.parent.clone()) else { break };
        // A parent elsewhere may be gone, with its bucket, once every shard has a checkpoint of its own.
        let may_be_gone = !found.lacks_checkpoint(unfinished.iter().map(|part| part.stretch.shard));
        let origins_ms = unfinished.iter().filter_map(|part| part.stretch.origin).map(|origin| origin.cut.hlc.millis()).max();
        (open, end_ms) = (unfinished.iter().map(|part| part.shard).collect(), end_ms.min(origins_ms.unwrap_or(0)));
        if !survey.incarnations.contains_key(&parent) && !may_be_gone {
            survey.read_parent(client, parent.clone()).await;
        }
        at = parent;
    }
    survey.damaged = client.damaged();
    Ok(())
}

/// A stretch of the past of one shard.
struct Part {
    /// The shard in the incarnation that is restored.
    shard: ShardId,
    stretch: Stretch,
    limit: Limit,
}

impl Part {
    fn of(target: &Target, shard: ShardId, stretch: Stretch) -> Part {
        // The plan refuses a target that does not name the shard. Nothing need be read for it.
        let Limit { until, last } = target.limit(shard).unwrap_or(Limit { until: Hlc::ZERO, last: 0 });
        Part { shard, limit: Limit { until, last: last.min(stretch.until) }, stretch }
    }
}

/// The checkpoints that were read for a part.
#[derive(Default)]
struct Checkpoints {
    kept: BTreeMap<u64, CheckpointDocument>,
    /// A base that only a backup keeps.
    held: Option<CheckpointDocument>,
    base: Option<Cut>,
}

impl Checkpoints {
    fn kept_base(&self) -> Option<&CheckpointDocument> {
        self.kept.values().rfind(|kept| Some(kept.at) == self.base)
    }

    /// Whether the part ends at a cut before the first kept checkpoint.
    fn lacks_kept_base(&self, found: &IncarnationSurvey, part: &Part) -> bool {
        let is_trimmed = found.remains.is_some() || found.newest().is_some_and(|newest| newest.first_checkpoint(part.stretch.shard) > 0);
        part.limit.last < u64::MAX && is_trimmed && self.kept_base().is_none()
    }

    /// The base, if only backups keep the log behind it. A table that ended before the floor keeps its last checkpoint, but none of its log.
    fn base_of_held_log(&self, found: &IncarnationSurvey, part: &Part) -> Option<&CheckpointDocument> {
        let has_ended = found.newest().is_some_and(|newest| newest.has_ended(part.stretch.shard, newest.floor_ms()));
        let of_ended = self.kept_base().filter(|base| has_ended && base.at.index < part.limit.last && part.limit.last < u64::MAX);
        self.held.as_ref().or(of_ended)
    }
}

/// Reads the bases and the log of some shards, each with its parts from the newest on. Returns the parts that go on in the parent incarnation.
async fn read_incarnation<'a>(
    source: &Source,
    found: &mut IncarnationSurvey,
    pasts: &'a [Vec<Part>],
    (target, end_ms): (&Target, u64),
    options: &Options,
) -> Vec<&'a Part> {
    let backup = target.backup_in(found).cloned();
    let mut read = join_all(pasts.iter().map(|past| read_until_base(source, found, past, target, options))).await;
    // A cut beyond what is kept was planned from a backup, and nothing tells from which.
    let needs_held =
        read.iter().flatten().any(|(part, read)| read.lacks_kept_base(found, part) || read.base_of_held_log(found, part).is_some());
    if needs_held && backup.is_none() && found.backups().iter().any(|backup| backup.unread().is_some()) {
        source.read_records(found.backups_mut()).await;
        read = join_all(pasts.iter().map(|past| read_until_base(source, found, past, target, options))).await;
    }
    let oldest = read.iter().filter_map(|past| past.last());
    let unfinished = oldest.filter(|(part, read)| read.base.is_none() && part.stretch.origin.is_some()).map(|(part, _)| *part).collect();
    let mut held_log: BTreeSet<(LifeId, u64)> = backup.iter().flat_map(|backup| found.log_of(backup)).collect();
    held_log.extend(found.origin_log().take_while(|_| needs_held && backup.is_none()));
    let mut goals = Vec::new();
    for (part, read) in read.into_iter().flatten() {
        let shard = part.stretch.shard;
        if let Some(base) = read.base_of_held_log(found, part) {
            let begins_here = |backup: &&Backup| {
                backup.checkpoints.get(&shard).is_some_and(|n| *n <= base.number) && backup.time_ms >= base.at.hlc.millis()
            };
            let named = found.backups().iter().filter(|_| backup.is_none()).filter(begins_here).flat_map(|backup| found.log_of(backup));
            held_log.extend(named.filter(|(life, seq)| found.is_trimmed(*life, *seq)));
        }
        let Checkpoints { kept, held, base } = read;
        found.held.checkpoints.extend(held.map(|held| ((shard, held.number), Some(held))));
        let later = kept.values().map(|document| document.at).filter(|at| !part.limit.admits(*at) && part.stretch.has_checkpoint_at(*at));
        let later_index = later.map(|at| at.index).min();
        let lifetime = found.newest().and_then(|newest| newest.table(newest.shard(shard)?.table)).map(|table| table.lifetime);
        let Lifetime { since_ms, until_ms: dropped_ms } = lifetime.unwrap_or_default();
        // A table is created shortly before it serves.
        let created_ms = since_ms.filter(|_| part.stretch.origin.is_none()).unwrap_or(0).saturating_sub(LIVES_MARGIN_MS);
        let split = Some(part.stretch.start).filter(|_| part.stretch.parent.as_ref() == Some(&part.stretch.at));
        let start_ms = base.or(split).map_or(created_ms, |base| base.hlc.millis());
        // The plan refuses a backup without its checkpoint, whatever the log holds.
        let limit = if base.is_none() && matches!(target, Target::Backup { .. }) { Limit { last: 0, ..part.limit } } else { part.limit };
        let backup_end = target.end_of(backup.as_ref(), shard).map_or(0, |(_, index)| index);
        goals.push(Goal { stretch: part.stretch.clone(), limit, base, start_ms, later_index, dropped_ms, backup_end });
        // Both halves of a split may look at the parent's checkpoints, and each keeps the files of its own base.
        let known = found.checkpoints.entry(shard).or_default();
        for (number, document) in kept {
            if !document.files.is_empty() || !known.contains_key(&number) {
                known.insert(number, document);
            }
        }
    }
    found.held.log = source.held_log(held_log).await;
    if backup.is_some() && found.remains.is_some() {
        return unfinished;
    }
    let end = backup.map_or(End::Expected(end_ms), |backup| {
        let complete_ms = backup.recorded_ms.max(backup.time_ms) + BACKUP_MARGIN_MS;
        if found.is_trimmed_after(&backup) { End::Trimmed(complete_ms) } else { End::Recorded(complete_ms) }
    });
    read_log(source, found, &goals, end).await;
    if matches!(target, Target::Backup { .. }) {
        source.date_first_losses(found).await;
    }
    unfinished
}

/// Goes back through the shards that a shard was split from, until one has a base.
async fn read_until_base<'a>(
    source: &Source,
    found: &IncarnationSurvey,
    past: &'a [Part],
    target: &Target,
    options: &Options,
) -> Vec<(&'a Part, Checkpoints)> {
    let mut read = Vec::new();
    for part in past {
        let mut checkpoints = read_checkpoints(source, found, part, target).await;
        if options.omits_files {
            checkpoints.kept.values_mut().for_each(|document| document.files = Vec::new());
        }
        let has_base = checkpoints.base.is_some();
        read.push((part, checkpoints));
        if has_base {
            break;
        }
    }
    read
}

async fn read_checkpoints(source: &Source, found: &IncarnationSurvey, part: &Part, target: &Target) -> Checkpoints {
    let (stretch, shard, limit) = (&part.stretch, part.stretch.shard, part.limit);
    let (first, recorded) = (source.first_checkpoint(found, shard).await, target.backup_in(found));
    let mut read = Checkpoints::default();
    // A recorded backup is complete, so later checkpoints say nothing about it.
    if recorded.is_none() {
        read.kept = source.checkpoints_around(first, stretch, limit).await;
    }
    if let Target::Backup { checkpoints, .. } = target {
        let Some(number) = recorded.map_or(checkpoints, |backup| &backup.checkpoints).get(&shard).copied() else { return read };
        // The search may have kept it without its files.
        read.kept.remove(&number);
        let Some(document) = source.checkpoint(shard, number).await.whole() else {
            // The lost document may have given the backup a later base.
            if found.is_newest_lost && recorded.is_some() {
                let later = source.listed_base(shard, number, limit).await.filter(|later| stretch.has_checkpoint_at(later.at));
                read.base = later.as_ref().map(|later| later.at);
                read.kept.extend(later.map(|later| (later.number, later)));
            }
            return read;
        };
        read.base = Some(document.at);
        if number < first {
            read.held = Some(document);
        } else {
            read.kept.insert(number, document);
        }
        return read;
    }
    read.base = read.kept.values().map(|document| document.at).rfind(|at| limit.admits(*at) && stretch.has_checkpoint_at(*at));
    // Only a cut that was planned from a backup can be reached from that backup's checkpoint.
    if read.base.is_none() && limit.last < u64::MAX {
        read.held = source.held_base(shard, &found.held_numbers(shard, first), limit).await;
        read.base = read.held.as_ref().map(|document| document.at);
    }
    read
}

#[cfg(test)]
mod tests;
