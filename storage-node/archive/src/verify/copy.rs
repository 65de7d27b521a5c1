//! Whether a copy of the bucket restores what the shards of a node count as archived.
//!
//! A copy of a path that is being written can have the end of a log, and lack earlier objects or the files of a checkpoint. So the check plans a
//! restore of the latest state. A result holds for one term of a shard, since the leader in between may have used the old store.
//!
//! It also looks for segments: new checkpoints bridge every other hole, and would hide that the copy lacks cold values. Those that were
//! given up with an abandoned archive are only named.

use super::files::{AbandonedSegments, DatedRowDecoder, Files, Losses};
use crate::{
    Answered, Call, CallId,
    format::{
        documents::{FileDocument, ParentReference},
        layout::{Name, ObjectId},
    },
    limits::{COPY_PATIENCE_MS, COPY_PAUSE_FACTOR, COPY_PERIOD_MS, COPY_REPAIR_MS, COPY_RETRY_MS, COPY_TRUSTED_MS, WATCH_PERIOD_MS},
    read::survey::{Source, read_lineage},
    restore::{Options, PlanError, Target, read_and_plan},
    task::{Client, Task},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;

/// What a replica counts as archived.
#[derive(Clone, Copy, Debug)]
pub struct ArchivedShard {
    /// The last archived index, or 0.
    pub index: u64,
    /// Its term, if it leads.
    pub term: Option<u64>,
    /// The number of its last agreed checkpoint.
    pub checkpoint: Option<u64>,
}

pub(super) fn has_new_term(before: &BTreeMap<ShardId, ArchivedShard>, now: &BTreeMap<ShardId, ArchivedShard>) -> bool {
    now.iter().any(|(shard, now)| now.term > before.get(shard).and_then(|before| before.term))
}

/// Whether a plan has failed only because an added archive awaits its first checkpoints, which may take hours.
pub(super) fn is_beginning(error: &PlanError, shards: &BTreeMap<ShardId, ArchivedShard>) -> bool {
    // Nothing counts as archived before the first checkpoint is in the bucket.
    let had_checkpoint = |replica: &ArchivedShard| replica.checkpoint.is_some() && replica.index > 0;
    matches!(error, PlanError::Unfinished { shard, .. } if !shards.get(shard).is_some_and(had_checkpoint))
}

/// How far a restore gets.
#[derive(Clone)]
pub(super) struct Ends {
    /// The last index of each shard. A table that does not serve is in no plan.
    indexes: BTreeMap<ShardId, u64>,
    /// The checkpoints that it begins with, if they have all their files.
    whole_bases: BTreeSet<Name>,
    /// What the others lack.
    losses: Losses,
}

impl Ends {
    /// Why a restore does not reach this index.
    fn shortfall(&self, shard: ShardId, index: u64) -> Option<String> {
        if let Some(key) = &self.losses.first_key {
            return Some(format!("{key} is missing"));
        }
        self.indexes.get(&shard).filter(|end| **end < index).map(|end| format!("the log of shard {shard} is missing after entry {end}"))
    }

    /// Why a led shard cannot be restored.
    pub(super) fn problem(&self, shards: &BTreeMap<ShardId, ArchivedShard>) -> Option<String> {
        shards.iter().filter(|(_, replica)| replica.term.is_some()).find_map(|(shard, replica)| self.shortfall(*shard, replica.index))
    }
}

/// The repeated checks of one node. Times are milliseconds of a clock that never falls back.
#[derive(Debug, Default)]
pub struct CopyCheck {
    task: Option<Task<Result<Ends, PlanError>>>,
    /// The shards when the latest check began.
    shards: BTreeMap<ShardId, ArchivedShard>,
    begun_ms: u64,
    due_ms: u64,
    /// Since when all checks have found everything, also of the shards that other nodes lead.
    whole_since_ms: Option<u64>,
    restorable: BTreeMap<ShardId, u64>,
    problem: Option<String>,
    /// When the problem calls for new checkpoints.
    repair_ms: Option<u64>,
    /// Checkpoints whose files are not looked for again before `files_due_ms`: an election removes none.
    whole_bases: BTreeSet<Name>,
    files_due_ms: u64,
    lost_files: BTreeSet<ObjectId>,
    /// None once they were taken.
    abandoned: BTreeMap<ShardId, Option<AbandonedSegments>>,
}

impl CopyCheck {
    /// Begins a check if one is due, or a shard is led in a new term.
    pub fn begin_if_due(&mut self, now_ms: u64, at: ParentReference, shards: BTreeMap<ShardId, ArchivedShard>, decoder: DatedRowDecoder) {
        if self.task.is_none() && (has_new_term(&self.shards, &shards) || self.due_ms <= now_ms) {
            if self.files_due_ms <= now_ms {
                (self.whole_bases, self.files_due_ms) = (BTreeSet::new(), now_ms + WATCH_PERIOD_MS);
            }
            let known = self.whole_bases.clone();
            (self.task, self.shards, self.begun_ms) =
                (Some(Task::new(move |client| read_ends(client, at, known, Some(decoder)))), shards, now_ms);
        }
    }

    /// Takes an answer or a tick, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) -> Vec<Call> {
        let Some(task) = &mut self.task else { return Vec::new() };
        let calls = task.step(now_ms, answer.into());
        if let Some(ends) = task.finished().cloned() {
            self.finish(now_ms, ends);
        }
        calls
    }

    fn finish(&mut self, now_ms: u64, ends: Result<Ends, PlanError>) {
        let is_early = ends.as_ref().is_err_and(|error| is_beginning(error, &self.shards));
        let problem = ends.as_ref().err().filter(|_| !is_early).map(ToString::to_string);
        (self.task, self.restorable, self.problem) = (None, BTreeMap::new(), problem);
        let mut is_whole = ends.is_ok();
        if let Ok(ends) = ends {
            for (shard, replica) in &self.shards {
                let is_reached = ends.shortfall(*shard, replica.index).is_none();
                is_whole &= is_reached;
                self.restorable.extend(replica.term.filter(|_| is_reached).map(|term| (*shard, term)));
            }
            self.problem = ends.problem(&self.shards);
            (self.whole_bases, self.lost_files) = (ends.whole_bases, ends.losses.files);
            for (shard, segments) in ends.losses.abandoned {
                self.abandoned.entry(shard).or_insert(Some(segments));
            }
        }
        self.repair_ms = self.problem.is_some().then_some(self.repair_ms.unwrap_or(now_ms + COPY_REPAIR_MS));
        self.whole_since_ms = is_whole.then_some(self.whole_since_ms.unwrap_or(now_ms));
        let pause_ms = if is_early || self.problem.is_some() { COPY_RETRY_MS } else { COPY_PERIOD_MS };
        self.due_ms = now_ms + pause_ms.max(COPY_PAUSE_FACTOR * now_ms.saturating_sub(self.begun_ms));
    }

    /// An earlier leader has archived more of the shard, so it needs another check.
    pub fn forget(&mut self, shard: ShardId) {
        self.shards.remove(&shard);
        self.restorable.remove(&shard);
    }

    /// The led shards that can be restored, each with the term in which that was found.
    pub fn restorable(&self) -> &BTreeMap<ShardId, u64> {
        &self.restorable
    }

    /// Whether any check has finished. Until then, the absence of a problem says nothing.
    pub fn has_result(&self) -> bool {
        self.due_ms > 0
    }

    /// Why a led shard cannot be restored.
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
    }

    /// Whether the led shards should make checkpoints now. True once in each period while the problem lasts.
    pub fn take_repair(&mut self, now_ms: u64) -> bool {
        self.repair_ms.take_if(|due_ms| *due_ms <= now_ms).is_some()
    }

    /// The accepted losses of this node's shards. Each shard is returned once.
    pub fn take_abandoned(&mut self) -> Vec<(ShardId, AbandonedSegments)> {
        let own = self.abandoned.iter_mut().filter(|(shard, _)| self.shards.contains_key(*shard));
        own.filter_map(|(shard, segments)| Some((*shard, segments.take()?))).collect()
    }

    /// Whether the next checkpoint must upload this file again.
    pub fn is_lost(&self, file: &FileDocument) -> bool {
        self.lost_files.contains(&file.object)
    }

    /// Whether it should be replaced: it may be asking for a parent's bucket that is no longer needed.
    pub fn is_stuck(&self, now_ms: u64) -> bool {
        self.task.as_ref().is_some_and(|task| task.problem().is_some()) && now_ms >= self.begun_ms + COPY_PATIENCE_MS
    }

    /// Whether the copy has been whole for so long that checks may end.
    pub fn is_trusted(&self) -> bool {
        self.task.is_none() && self.whole_since_ms.is_some_and(|since_ms| self.begun_ms >= since_ms + COPY_TRUSTED_MS)
    }
}

/// Plans a restore, and looks for the files of its checkpoints, except those of the `known` ones. With a decoder, it looks for their segments, too.
pub(super) async fn read_ends(
    client: Client,
    at: ParentReference,
    known: BTreeSet<Name>,
    decoder: Option<DatedRowDecoder>,
) -> Result<Ends, PlanError> {
    let options = Options { incarnation: Some(at.incarnation), omits_files: true, ..Options::default() };
    let lineage = read_lineage(&client, at.place.clone(), at.path.clone()).await;
    let newest = lineage.incarnations.get(&at).and_then(|found| found.newest());
    let (floor_ms, abandoned_ms) = newest.map_or((0, None), |newest| (newest.floor_ms(), newest.cold_abandoned_ms()));
    let plan = read_and_plan(&client, lineage, &Target::Latest, &options).await?;
    let (mut files, mut bases) = (Files::default(), BTreeMap::new());
    for shard in &plan.shards {
        let Some((place, base)) = &shard.base else { continue };
        let name = Name::Checkpoint(base.incarnation, base.shard, base.number);
        if bases.insert(name, base.shard).is_some() || known.contains(&name) {
            continue;
        }
        let source = Source::new(&client, place.clone());
        let document = source.checkpoint(base.shard, base.number).await.whole();
        let document = document.ok_or_else(|| PlanError::Missing { key: source.key(name) })?;
        files.add(&source, &document).await;
        // Retention may have deleted a segment that was detached after an older checkpoint.
        let decoder = decoder.filter(|_| *place == at && floor_ms <= base.at.hlc.millis());
        if let Some(decoder) = decoder {
            files.add_segments(&source, &document, decoder, abandoned_ms).await;
        }
    }
    let losses = files.losses(&client).await;
    bases.retain(|_, shard| !losses.shards.contains(&*shard));
    let indexes = plan.shards.iter().map(|shard| (shard.shard, shard.cut.index)).collect();
    Ok(Ends { indexes, whole_bases: bases.into_keys().collect(), losses })
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::{
        Cut,
        format::{
            documents::{CheckpointDocument, ClusterDocument, Document},
            segment::SegmentWriter,
        },
        limits::WANTED_OBJECTS_MAX,
        store::SimulatedObjects,
        testing::{INCARNATION, World, at, cut, entries, layout},
        verify::{SEGMENTS_FILE, SegmentRow},
    };
    use strata_base::Hlc;

    pub(crate) const SHARD: ShardId = ShardId(7);
    const SEGMENT: Name = Name::Segment(INCARNATION, SHARD, 0, ObjectId(1));
    const ATTACHED_MS: u64 = 5;
    const DECODER: DatedRowDecoder = |_| Some((SegmentRow { name: SEGMENT, size: 9, detached: Hlc::ZERO }, Hlc::from_millis(ATTACHED_MS)));

    /// A checkpoint, and the log of two leaders up to entry 30.
    pub(crate) fn whole() -> World {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1, 2], &[(SHARD.0, None, Vec::new())]);
        world.put_checkpoint(1, SHARD.0, 0, cut(0, 10));
        world.put_log(1, 1, 0, &[(SHARD.0, 0, entries(11, 15))]);
        world.put_log(1, 1, 1, &[(SHARD.0, 0, entries(16, 20))]);
        world.put_log(1, 2, 0, &[(SHARD.0, 0, entries(21, 30))]);
        world
    }

    /// Gives the checkpoint so many files.
    pub(crate) fn put_files(world: &World, count: u128) -> Vec<FileDocument> {
        let file = |number: u128| FileDocument { name: format!("{number:06}.sst"), object: ObjectId(number), size: 1, crc32: 0 };
        let document = CheckpointDocument { files: (0..count).map(file).collect(), ..world.put_checkpoint(1, SHARD.0, 0, cut(0, 10)) };
        document.files.iter().for_each(|file| world.put(Name::File(INCARNATION, file.object, file.kind()), "x".into()));
        world.put(Name::Checkpoint(INCARNATION, SHARD, 0), document.encode());
        document.files
    }

    /// Runs a check if one is due, and counts its requests.
    fn requests(check: &mut CopyCheck, world: &World, now_ms: u64, index: u64, term: Option<u64>) -> usize {
        check.begin_if_due(now_ms, at(1), BTreeMap::from([(SHARD, ArchivedShard { index, term, checkpoint: Some(0) })]), DECODER);
        let (mut calls, mut count) = (check.step(now_ms, None), 0);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(check.step(now_ms, Some((id, world.bucket.answer(0, request).result))));
            count += 1;
        }
        count
    }

    /// The term in which the shard may confirm writes afterwards.
    fn run(check: &mut CopyCheck, world: &World, now_ms: u64, index: u64, term: Option<u64>) -> Option<u64> {
        requests(check, world, now_ms, index, term);
        check.restorable().get(&SHARD).copied()
    }

    #[test]
    fn files_are_listed_once_in_a_period_and_not_at_each_election() {
        let (mut check, world) = (CopyCheck::default(), whole());
        put_files(&world, 2_500);
        let of_plan = world.plan(Target::Latest, Options::default()).1;
        // The document, and three pages.
        for (now_ms, term, of_files) in [(0, 3, 4), (1, 4, 0), (WATCH_PERIOD_MS, 4, 4)] {
            assert_eq!(requests(&mut check, &world, now_ms, 30, Some(term)), of_plan + of_files, "{now_ms}");
        }
    }

    #[test]
    fn a_file_that_stays_lost_calls_for_one_checkpoint_without_it() {
        let (mut check, world) = (CopyCheck::default(), whole());
        let files = put_files(&world, 100);
        world.bucket.tamper(&layout().key(Name::File(INCARNATION, files[50].object, files[50].kind())), |_| None);
        for (now_ms, is_due) in [(0, false), (COPY_REPAIR_MS, true), (COPY_REPAIR_MS + COPY_RETRY_MS, false)] {
            assert_eq!((run(&mut check, &world, now_ms, 30, Some(3)), check.take_repair(now_ms)), (None, is_due), "{now_ms}");
        }
        assert_eq!(files.iter().filter(|file| check.is_lost(file)).collect::<Vec<_>>(), [&files[50]]);
        world.put_checkpoint(1, SHARD.0, 1, cut(0, 30));
        assert_eq!(run(&mut check, &world, 2 * COPY_REPAIR_MS, 30, Some(3)), Some(3));
    }

    #[test]
    fn a_copy_that_lacks_any_one_object_confirms_nothing_until_it_is_complete() {
        for key in whole().bucket.keys() {
            let (mut check, copy) = (CopyCheck::default(), whole());
            copy.bucket.tamper(&key, |_| None);
            assert_eq!((run(&mut check, &copy, 0, 30, Some(3)), check.problem().is_some()), (None, true), "{key}");
            assert_eq!((run(&mut check, &whole(), COPY_RETRY_MS, 30, Some(3)), check.problem()), (Some(3), None), "{key}");
        }
    }

    #[test]
    fn the_plan_keeps_no_files_and_each_batch_of_them_is_searched() {
        let (mut check, world) = (CopyCheck::default(), whole());
        let files = put_files(&world, WANTED_OBJECTS_MAX as u128 + 1);
        let plan = world.plan(Target::Latest, Options { omits_files: true, ..Options::default() }).0.expect("it is whole");
        assert_eq!((plan.file_bytes(), plan.shards[0].cut.index), (0, 30));
        let lost = [&files[0], &files[WANTED_OBJECTS_MAX]];
        for file in lost {
            world.bucket.tamper(&layout().key(Name::File(INCARNATION, file.object, file.kind())), |_| None);
        }
        assert_eq!(run(&mut check, &world, 0, 30, Some(3)), None);
        assert_eq!(files.iter().filter(|file| check.is_lost(file)).collect::<Vec<_>>(), lost);
    }

    fn lacking_a_segment() -> World {
        let (world, mut writer) = (whole(), SegmentWriter::default());
        let _place = writer.add(b"row");
        let rows = writer.finish();
        let file = FileDocument { name: SEGMENTS_FILE.into(), object: ObjectId(2), size: rows.len() as u64, crc32: 0 };
        world.put(Name::File(INCARNATION, file.object, file.kind()), rows);
        let document = CheckpointDocument { files: vec![file], ..world.put_checkpoint(1, SHARD.0, 1, cut(0, 30)) };
        world.put(Name::Checkpoint(INCARNATION, SHARD, 1), document.encode());
        world
    }

    #[test]
    fn a_segment_that_was_abandoned_is_named_once_and_a_later_one_is_a_hole() {
        for (until_ms, is_abandoned) in [(ATTACHED_MS, true), (ATTACHED_MS - 1, false)] {
            let (mut check, world) = (CopyCheck::default(), lacking_a_segment());
            world.bucket.tamper(&layout().key(Name::Cluster(INCARNATION, 0)), |bytes| {
                let mut first = ClusterDocument::decode(&bytes?).ok()?;
                first.abandon_cold_values(until_ms);
                assert_eq!(first.settings["coldAbandonedMs"], until_ms, "this is a stored format");
                Some(first.encode())
            });
            let mut named = is_abandoned.then(|| (SHARD, AbandonedSegments { count: 1, key: layout().key(SEGMENT) }));
            for now_ms in [0, WATCH_PERIOD_MS] {
                assert_eq!(run(&mut check, &world, now_ms, 30, Some(3)), is_abandoned.then_some(3));
                assert_eq!((check.problem().is_none(), check.take_abandoned()), (is_abandoned, Vec::from_iter(named.take())));
            }
        }
    }

    #[test]
    fn a_new_checkpoint_does_not_hide_a_lost_segment_until_a_person_accepts_the_loss() {
        let (mut check, world) = (CopyCheck::default(), lacking_a_segment());
        assert_eq!(run(&mut check, &world, 0, 30, Some(3)), None);
        assert_eq!(check.problem(), Some(format!("{} is missing", layout().key(SEGMENT)).as_str()));
        world.put(SEGMENT, "".into());
        assert_eq!(run(&mut check, &world, COPY_RETRY_MS, 30, Some(3)), Some(3));
    }

    #[test]
    fn a_new_archive_confirms_nothing_before_its_first_checkpoint_and_has_no_hole() {
        let (mut check, world) = (CopyCheck::default(), World::new(&[(1, None)]));
        world.put_cluster_from(1, None, Cut { index: 0, ..cut(0, 5) }, &[1], &[(SHARD.0, None, Vec::new())]);
        assert_eq!((run(&mut check, &world, 0, 0, Some(3)), check.problem()), (None, None));
        assert_eq!((run(&mut check, &world, COPY_RETRY_MS, 10, Some(3)), check.problem().is_some()), (None, true), "it has counted");
        world.put_checkpoint(1, SHARD.0, 0, cut(0, 10));
        assert_eq!(run(&mut check, &world, 2 * COPY_RETRY_MS, 10, Some(3)), Some(3));
    }

    #[test]
    fn a_new_term_is_checked_at_once() {
        let (mut check, world) = (CopyCheck::default(), whole());
        assert_eq!(run(&mut check, &world, 0, 30, Some(3)), Some(3));
        assert_eq!(run(&mut check, &world, 1, 40, Some(5)), None);
    }

    #[test]
    fn checks_go_on_while_another_leader_archives_into_the_old_store() {
        let (mut check, world) = (CopyCheck::default(), whole());
        for (period, index, is_trusted) in [(0, 30, false), (1, 40, false), (2, 30, false), (3, 30, true)] {
            run(&mut check, &world, period * COPY_TRUSTED_MS, index, None);
            assert_eq!(check.is_trusted(), is_trusted, "{period}");
        }
    }
}
