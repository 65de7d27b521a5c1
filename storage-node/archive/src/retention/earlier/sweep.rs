//! Deletes what the agreed remains of earlier incarnations do not keep.
//!
//! Only tablets name segments. A shard gets those of earlier incarnations at its birth and never later, so each of its *bases*, the checkpoints
//! that its kept states begin with, names all that these states inherit. Later entries attach only segments of higher numbers.

use super::{EarlierOutcome, Origins, Pass, described};
use crate::{
    format::{
        documents::{Backup, CheckpointDocument, Pins},
        layout::{LifeId, Name, ObjectId, checkpoint_tag},
        log_object::{self, LogPlace},
        log_ranges::LogRanges,
        segment,
    },
    limits::SWEEP_CALLS_MAX,
    read::{
        lineage,
        survey::{IncarnationSurvey, Source},
    },
    store::{Request, Response},
    verify::{SEGMENTS_FILE, SegmentRow},
};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    Hlc, IncarnationId, ShardId,
    planted::{Mistake, planted},
};

/// Maximum number of checkpoints of an ended table whose files are recognised. Those of later ones go when the incarnation expires.
const ENDED_CHECKPOINTS_MAX: u64 = 1 << 20;

/// The bases of one incarnation, and the log that backups and origins replay on them.
struct Roots {
    bases: BTreeSet<(ShardId, u64)>,
    log: LogRanges,
}

impl Roots {
    async fn read(source: &Source, found: &IncarnationSurvey, origins: Option<&Pins>) -> Result<Roots, String> {
        let mut kept = described(found)?.retention.clone().unwrap_or_default();
        source.read_records(&mut kept.backups).await;
        if let Some(object) = kept.backups.iter().find_map(Backup::unread) {
            return Err(unreadable(&source.record_key(object)));
        }
        let mut log = kept.backup_log();
        if planted(Mistake::EarlierBackupRemoved) {
            kept.backups.clear();
        }
        let mut bases: BTreeSet<_> = kept.backups.into_iter().flat_map(|backup| backup.checkpoints).chain(kept.checkpoints).collect();
        for pins in found.remains.iter().flat_map(|remains| remains.backups.values().chain([&remains.origins])).chain(origins) {
            bases.extend(&pins.checkpoints);
            pins.log.iter().for_each(|(life, first, last)| log.insert(*life, (*first, *last), 0));
        }
        Ok(Roots { bases, log })
    }
}

/// The segments that kept states may read.
#[derive(Default)]
struct Segments {
    named: BTreeSet<Name>,
    /// Shards all of whose segments stay.
    shards: BTreeSet<ShardId>,
    /// The highest segment number in the first kept checkpoint of each shard.
    settled: BTreeMap<ShardId, u64>,
}

impl Segments {
    fn add_base(&mut self, found: &IncarnationSurvey, base: &CheckpointDocument, rows: &[SegmentRow]) {
        // The rows may be a few entries ahead of their checkpoint. After a forced recovery, the numbers of those may be used again.
        let attached = rows.iter().filter(|row| row.detached == Hlc::ZERO || row.detached.millis() >= base.at.hlc.millis());
        self.named.extend(attached.map(|row| row.name));
        let newest = found.newest().filter(|newest| newest.shard(base.shard).is_some_and(|shard| shard.forks.is_empty()));
        if newest.and_then(|newest| newest.retention.as_ref()?.checkpoints.get(&base.shard)) == Some(&base.number) {
            let numbers = rows.iter().filter_map(|row| if let Name::Segment(_, _, number, _) = row.name { Some(number) } else { None });
            self.settled.extend(numbers.max().map(|number| (base.shard, number)));
        }
    }

    fn is_garbage(&self, found: &IncarnationSurvey, name: Name) -> bool {
        let Name::Segment(_, shard, number, _) = name else { return false };
        let is_settled = found.has_expired(shard) || self.settled.get(&shard).is_some_and(|highest| number <= *highest);
        is_settled && !self.shards.contains(&shard) && !self.named.contains(&name)
    }
}

impl Pass {
    pub(super) async fn sweep(
        &self,
        earlier: &BTreeMap<IncarnationId, &IncarnationSurvey>,
        origins: &Origins,
        outcome: &mut EarlierOutcome,
    ) {
        let mut tiered = Vec::new();
        for (id, found) in earlier {
            // The review has named the obstacle. Remains that a former owner agreed may lack the origin of a later restore.
            if found.remains.is_none() || origins.unknown.contains_key(id) || described(found).is_err() {
                continue;
            }
            match Roots::read(&self.source(*id), found, None).await {
                Ok(roots) => {
                    let has_segments = self.sweep_one(*id, found, &roots, outcome).await;
                    tiered.extend(has_segments.then_some(*id));
                }
                Err(why) => outcome.obstacles.push(format!("the objects of incarnation {id} stay: {why}")),
            }
        }
        if tiered.is_empty() {
            return;
        }
        match self.segments(origins, &tiered).await {
            Ok(segments) => {
                for id in tiered {
                    outcome.removed += self.delete(id, |name| segments.is_garbage(earlier[&id], name)).await;
                }
            }
            Err(why) => outcome.obstacles.push(format!("the cold values of earlier incarnations stay: {why}")),
        }
    }

    /// Deletes checkpoints, files and log. Returns whether the incarnation has segments.
    async fn sweep_one(&self, id: IncarnationId, found: &IncarnationSurvey, roots: &Roots, outcome: &mut EarlierOutcome) -> bool {
        let Some(newest) = found.newest() else { return false };
        let files = files_of(&self.source(id), roots).await;
        outcome.obstacles.extend(files.as_ref().err().map(|why| format!("the files of incarnation {id} stay: {why}")));
        // A checkpoint names only its own files and those of the one before it. So of the files that were uploaded before the first kept one,
        // later ones name no others than it does.
        let tags = |shard: ShardId| {
            let end = if found.has_expired(shard) { ENDED_CHECKPOINTS_MAX } else { newest.first_checkpoint(shard) };
            (checkpoint_tag(shard, 0), checkpoint_tag(shard, end))
        };
        let old_tags: BTreeMap<u64, u64> = newest.shards.iter().map(|shard| tags(shard.shard)).collect();
        let is_old = |tag: u64| found.is_expired() || old_tags.range(..=tag).next_back().is_some_and(|(_, end)| tag < *end);
        let mut has_segments = false;
        let is_garbage = |name| match name {
            Name::Checkpoint(_, shard, number) => {
                (found.has_expired(shard) || number < newest.first_checkpoint(shard)) && !roots.bases.contains(&(shard, number))
            }
            Name::File(_, object, _) => is_old(object.tag()) && files.as_ref().is_ok_and(|files| !files.contains(&object)),
            Name::Log(_, life, seq) => found.is_trimmed(life, seq) && !roots.log.contains(life, seq),
            Name::Backup(_, object) => found.is_expired() && found.backups().iter().all(|backup| backup.object != Some(object)),
            _ => {
                has_segments |= matches!(name, Name::Segment(..));
                false
            }
        };
        outcome.removed += self.delete(id, is_garbage).await;
        has_segments
    }

    /// Lists an incarnation and deletes its garbage. Returns the number of objects.
    async fn delete(&self, id: IncarnationId, mut is_garbage: impl FnMut(Name) -> bool) -> u64 {
        let (client, place, layout) = (self.client.limited(SWEEP_CALLS_MAX), &self.lineage.place, &self.lineage.layout);
        let (mut pages, mut removed) = (client.pages(place, layout.incarnation_prefix(id), None), 0);
        while let Some(mut page) = pages.next().await {
            page.retain(|object| layout.parse(&object.key).is_ok_and(&mut is_garbage));
            let deletions: Vec<_> = page.into_iter().map(|object| client.ask(place, Request::Delete { key: object.key })).collect();
            removed += join_all(deletions).await.len() as u64;
        }
        removed
    }

    /// Asks every incarnation of the path, the owner included, for the segments of the `swept` ones.
    async fn segments(&self, origins: &Origins, swept: &[IncarnationId]) -> Result<Segments, String> {
        if let Some(why) = origins.unknown.values().next() {
            return Err(why.clone());
        }
        let mut segments = Segments::default();
        for (at, found) in &self.lineage.incarnations {
            let (source, id) = (Source::new(&self.client, at.clone()), at.incarnation);
            let roots = Roots::read(&source, found, origins.pins.get(&id)).await.map_err(|why| format!("incarnation {id}: {why}"))?;
            let mut asked = BTreeSet::new();
            for (shard, number) in roots.bases {
                // A shard's first base names all that its later ones inherit, unless a forced recovery has undone entries.
                let is_linear = found.newest().and_then(|newest| newest.shard(shard)).is_some_and(|shard| shard.forks.is_empty());
                if !asked.insert(shard) && is_linear && !swept.contains(&id) {
                    continue;
                }
                let base = read_base(&source, shard, number).await?;
                if let Some(rows) = self.rows_of_base(&source, &base).await? {
                    segments.add_base(found, &base, &rows);
                } else if found.clusters.get(&0).is_none_or(|first| first.feature_level().is_first()) {
                    // The first builds did not copy the rows into checkpoints.
                    segments.shards.extend(lineage::stretches(&self.lineage, at, shard).iter().map(|stretch| stretch.shard));
                }
            }
            let objects: Vec<(LifeId, u64)> = roots.log.objects().take_while(|_| found.remains.is_some()).collect();
            for batch in objects.chunks(SWEEP_CALLS_MAX) {
                let reads: Vec<_> = batch.iter().map(|(life, seq)| self.rows_of_log(&source, *life, *seq)).collect();
                for rows in join_all(reads).await {
                    segments.named.extend(rows?.iter().map(|row| row.name));
                }
            }
        }
        Ok(segments)
    }

    /// None for a checkpoint without a file of rows.
    async fn rows_of_base(&self, source: &Source, base: &CheckpointDocument) -> Result<Option<Vec<SegmentRow>>, String> {
        let Some(file) = base.files.iter().find(|file| file.name == SEGMENTS_FILE) else { return Ok(None) };
        let key = source.key(Name::File(base.incarnation, file.object, file.kind()));
        let decode = |response: Response| {
            let bytes = response.into_bytes();
            if crc32fast::hash(&bytes) != file.crc32 {
                return Err("its bytes do not match its checksum".to_owned());
            }
            segment::frames(&bytes).map(|frames| Some(frames.into_iter().filter_map(self.decoder.of_frame).collect()))
        };
        self.client.read(&source.at.place, Request::get(key.clone()), decode).await.whole().ok_or_else(|| unreadable(&key))
    }

    async fn rows_of_log(&self, source: &Source, life: LifeId, seq: u64) -> Result<Vec<SegmentRow>, String> {
        let (key, at) = (source.log_key(life, seq), LogPlace { incarnation: source.at.incarnation, life, seq });
        let decode = |response: Response| {
            let (_, runs) = log_object::decode(&response.into_bytes(), at).map_err(|error| error.to_string())?;
            Ok(runs.iter().flatten().flat_map(|entry| (self.decoder.of_entry)(&entry.payload)).collect())
        };
        self.client.read(&source.at.place, Request::get(key.clone()), decode).await.whole().ok_or_else(|| unreadable(&key))
    }
}

async fn files_of(source: &Source, roots: &Roots) -> Result<BTreeSet<ObjectId>, String> {
    let mut files = BTreeSet::new();
    for (shard, number) in &roots.bases {
        files.extend(read_base(source, *shard, *number).await?.files.iter().map(|file| file.object));
    }
    Ok(files)
}

async fn read_base(source: &Source, shard: ShardId, number: u64) -> Result<CheckpointDocument, String> {
    source.checkpoint(shard, number).await.whole().ok_or_else(|| unreadable(&source.checkpoint_key(shard, number)))
}

fn unreadable(key: &str) -> String {
    format!("{key} is missing or damaged, and might name any of them: put it back, or delete the backup that needs it")
}
