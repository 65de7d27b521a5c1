//! Which segments of earlier incarnations no kept state reads.
//!
//! Only tablets name segments. A shard gets those of earlier incarnations at its birth and never later, so each of its *bases*, the checkpoints
//! that its kept states begin with, names all that these states inherit. Later entries attach only segments of higher numbers.

use super::{
    Origins, Pass,
    roots::{Roots, Version, unreadable, version},
};
use crate::{
    format::{
        documents::{CheckpointDocument, Pins},
        layout::{LifeId, Name},
        log_object::{self, LogPlace},
        segment,
    },
    limits::SWEEP_CALLS_MAX,
    read::{
        lineage,
        survey::{IncarnationSurvey, Source},
    },
    retention::obstacles::Obstacles,
    store::{Request, Response},
    verify::{SEGMENTS_FILE, SegmentRow},
};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, IncarnationId, ShardId};

/// All that decides on segments. While it stays the same, none becomes garbage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Inputs {
    tiered: Vec<IncarnationId>,
    earlier: Vec<Version>,
    origins: BTreeMap<IncarnationId, Pins>,
    /// The number of segments, and of whole shards, that the owner's bases inherit. Under the same origins these only become fewer.
    inherited: (usize, usize),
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

    /// `found` is the incarnation that made the segment; none if the segment was copied here.
    fn is_garbage(&self, found: Option<&IncarnationSurvey>, name: Name) -> bool {
        let Name::Segment(_, shard, number, _) = name else { return false };
        let is_settled =
            found.is_none_or(|found| found.has_expired(shard)) || self.settled.get(&shard).is_some_and(|highest| number <= *highest);
        is_settled && !self.shards.contains(&shard) && !self.named.contains(&name)
    }
}

impl Pass {
    /// Deletes the garbage among the segments of these incarnations, unless the last complete sweep had the same inputs.
    pub(super) async fn sweep_segments(&self, ids: Vec<IncarnationId>, origins: &Origins, last: &mut Inputs) -> Result<(), String> {
        let (lineage, own, mut tiered) = (&self.lineage, self.document.incarnation, self.copied().await);
        for id in ids {
            let (listed, _) = self.client.list(&lineage.place, lineage.layout.all_segments_prefix(id), None).await;
            tiered.extend((!listed.is_empty()).then_some(id));
        }
        if tiered.is_empty() {
            return Ok(());
        }
        if let Some(why) = origins.unknown.values().next() {
            return Err(why.clone());
        }
        let mut segments = Segments::default();
        self.add_needs(own, origins, false, &mut segments).await?;
        segments.named.retain(|name| !matches!(name, Name::Segment(of, ..) if *of == own));
        let others: Vec<_> = lineage.incarnations.iter().filter(|(at, _)| at.incarnation != own).collect();
        let earlier = others.iter().map(|(_, found)| version(found)).collect();
        let inputs = Inputs { tiered, earlier, origins: origins.pins.clone(), inherited: (segments.named.len(), segments.shards.len()) };
        if inputs == *last {
            return Ok(());
        }
        for (at, _) in others {
            self.add_needs(at.incarnation, origins, inputs.tiered.contains(&at.incarnation), &mut segments).await?;
        }
        for id in &inputs.tiered {
            let (found, sweeper) = (lineage.incarnations.get(&lineage.at(*id)), self.sweeper(*id, &Obstacles::default()));
            sweeper.remove_listed(lineage.layout.all_segments_prefix(*id), |name| segments.is_garbage(found, name)).await;
        }
        *last = inputs;
        Ok(())
    }

    /// Adds the segments that the kept states of an incarnation inherit, and their own ones if it `is_swept`.
    async fn add_needs(&self, id: IncarnationId, origins: &Origins, is_swept: bool, segments: &mut Segments) -> Result<(), String> {
        let source = self.source(id);
        let (at, found) = (&source.at, &self.lineage.incarnations[&source.at]);
        let roots = Roots::read(&source, found, origins.pins.get(&id)).await.map_err(|why| format!("incarnation {id}: {why}"))?;
        let mut asked = BTreeSet::new();
        for (shard, number) in roots.bases {
            // A shard's first base names all that its later ones inherit, unless a forced recovery has undone entries.
            let is_linear = found.newest().and_then(|newest| newest.shard(shard)).is_some_and(|shard| shard.forks.is_empty());
            if !asked.insert(shard) && is_linear && !is_swept {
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
        let objects: Vec<(LifeId, u64)> = roots.log.held.objects().take_while(|_| found.remains.is_some()).collect();
        for batch in objects.chunks(SWEEP_CALLS_MAX) {
            let reads: Vec<_> = batch.iter().map(|(life, seq)| self.rows_of_log(&source, *life, *seq)).collect();
            for rows in join_all(reads).await {
                segments.named.extend(rows?.iter().map(|row| row.name));
            }
        }
        Ok(())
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

async fn read_base(source: &Source, shard: ShardId, number: u64) -> Result<CheckpointDocument, String> {
    source.checkpoint(shard, number).await.whole().ok_or_else(|| unreadable(&source.checkpoint_key(shard, number)))
}
