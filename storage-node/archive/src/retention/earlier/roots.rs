//! Tells the [`Sweeper`] what the agreed remains of earlier incarnations keep. An incarnation is swept again only after these have changed.

use super::{EarlierOutcome, Origins, Pass, described, segments::Inputs};
use crate::{
    format::{
        documents::{Backup, Pins, Retention},
        layout::ObjectId,
    },
    read::survey::{IncarnationSurvey, Source},
    retention::{
        obstacles::Obstacles,
        sweep::{KeptLog, NONE_KEPT, Sweeper},
    },
    task::Progress,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    IncarnationId, ShardId,
    planted::{Mistake, planted},
};

/// The work that passes have completed. It only saves requests: a new leader begins without it, and so finds what others missed.
#[derive(Clone, Debug, Default)]
pub struct EarlierSwept {
    incarnations: BTreeMap<IncarnationId, Swept>,
    segments: Inputs,
    /// Clones share these, so they outlast a pass that is dropped. Each new cluster document drops one, and planning all backups may take hours.
    pub(super) pins: Progress<BTreeMap<PlannedBackup, Pins>>,
}

/// An incarnation, its version, and the moment, name and record of a backup.
type PlannedBackup = (IncarnationId, Version, u64, String, Option<ObjectId>);

/// The last sweep of an incarnation that met no obstacle.
#[derive(Clone, Debug, Default)]
struct Swept {
    version: Version,
    is_expired: bool,
    log: KeptLog,
}

/// The number of an incarnation's newest document, and the revision of its remains.
pub(super) type Version = (Option<u64>, Option<u64>);

pub(super) fn version(found: &IncarnationSurvey) -> Version {
    (found.newest().map(|newest| newest.number), found.remains.as_ref().map(|remains| remains.revision))
}

/// What one incarnation keeps.
pub(super) struct Roots {
    kept: Retention,
    /// The checkpoints that its kept states begin with.
    pub(super) bases: BTreeSet<(ShardId, u64)>,
    pub(super) log: KeptLog,
}

impl Roots {
    pub(super) async fn read(source: &Source, found: &IncarnationSurvey, origins: Option<&Pins>) -> Result<Roots, String> {
        let mut kept = described(found)?.retention.clone().unwrap_or_default();
        source.read_records(&mut kept.backups).await;
        if let Some(object) = kept.backups.iter().find_map(Backup::unread) {
            return Err(unreadable(&source.record_key(object)));
        }
        let mut log = KeptLog::of(&kept);
        if planted(Mistake::EarlierBackupRemoved) {
            kept.backups.iter_mut().for_each(|backup| backup.checkpoints.clear());
        }
        let named = kept.backups.iter().flat_map(|backup| &backup.checkpoints).chain(&kept.checkpoints);
        let mut bases: BTreeSet<_> = named.map(|(shard, number)| (*shard, *number)).collect();
        for pins in found.remains.iter().flat_map(|remains| remains.backups.values().chain([&remains.origins])).chain(origins) {
            bases.extend(&pins.checkpoints);
            pins.log.iter().for_each(|(life, first, last)| log.held.insert(*life, (*first, *last), 0));
        }
        Ok(Roots { kept, bases, log })
    }
}

impl Pass {
    pub(super) async fn sweep(
        &self,
        earlier: &BTreeMap<IncarnationId, &IncarnationSurvey>,
        origins: &Origins,
        outcome: &mut EarlierOutcome,
    ) {
        let mut ids = Vec::new();
        for (id, found) in earlier {
            // The review has named the obstacle. Remains that a former owner agreed may lack the origin of a later restore.
            if found.remains.is_none() || origins.unknown.contains_key(id) || described(found).is_err() {
                continue;
            }
            match self.sweep_one(*id, found, outcome.swept.incarnations.entry(*id).or_default()).await {
                Ok(obstacles) => {
                    outcome.obstacles.extend(obstacles);
                    ids.push(*id);
                }
                Err(why) => outcome.obstacles.push(format!("the objects of incarnation {id} stay: {why}")),
            }
        }
        if let Err(why) = self.sweep_segments(ids, origins, &mut outcome.swept.segments).await {
            outcome.obstacles.push(format!("the cold values of earlier incarnations stay: {why}"));
        }
        outcome.removed = self.removed.get();
    }

    pub(super) fn sweeper(&self, id: IncarnationId, obstacles: &Obstacles) -> Sweeper {
        Sweeper::new(&self.source(id), &self.removed, obstacles)
    }

    /// Sweeps all but segments, and returns the obstacles.
    async fn sweep_one(&self, id: IncarnationId, found: &IncarnationSurvey, last: &mut Swept) -> Result<Vec<String>, String> {
        if last.version == version(found) {
            return Ok(Vec::new());
        }
        let (source, obstacles, is_expired) = (self.source(id), Obstacles::default(), found.is_expired());
        let Roots { kept, bases, mut log } = Roots::read(&source, found, None).await?;
        let mut sweeper = self.sweeper(id, &obstacles);
        if is_expired && !last.is_expired {
            // This sweep may be the last, so it also looks for what was uploaded late.
            *last = Swept::default();
            sweeper.sweep_all_shards(&bases).await;
        } else {
            let mut firsts = kept.checkpoints.clone();
            let shards = described(found)?.shards.iter().map(|shard| shard.shard).chain(kept.gone.iter().copied());
            firsts.extend(shards.filter(|shard| found.has_expired(*shard)).map(|shard| (shard, NONE_KEPT)));
            for (shard, first) in firsts {
                sweeper.sweep_shard(shard, first, &kept, &bases).await;
            }
        }
        if is_expired {
            log.firsts = source.listed_lives().await.into_iter().map(|life| (life, NONE_KEPT)).collect();
            sweeper.sweep_records(&kept, u64::MAX).await;
        }
        sweeper.sweep_lives(&log, &last.log).await;
        sweeper.sweep_files().await;
        let obstacles = obstacles.sentences();
        if obstacles.is_empty() {
            *last = Swept { version: version(found), is_expired, log };
        }
        Ok(obstacles)
    }
}

pub(super) fn unreadable(key: &str) -> String {
    format!("{key} is missing or damaged, and might name any of them: put it back, or delete the backup that needs it")
}
