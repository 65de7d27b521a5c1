//! Whether a copy of the bucket restores what the shards of a node count as archived.
//!
//! A copy of a path that is being written can have the end of a log, and lack earlier objects or the files of a checkpoint. So the check plans a
//! restore of the latest state. A result holds for one term of a shard, since the leader in between may have used the old store.

use super::{
    Depth,
    objects::{self, Expected},
};
use crate::tier::{
    Answered, Call, CallId,
    documents::ParentReference,
    limits::{COPY_PATIENCE_MS, COPY_PAUSE_FACTOR, COPY_PERIOD_MS, COPY_RETRY_MS, COPY_TRUSTED_MS},
    reader::{Reader, Task},
    restore::{Options, PlanError, Target, read_and_plan},
    survey::{Source, read_lineage},
};
use std::collections::BTreeMap;
use strata_base::ShardId;

/// What a replica counts as archived.
#[derive(Clone, Copy, Debug)]
pub struct ArchivedShard {
    /// The last archived index.
    pub index: u64,
    /// Its term, if it leads.
    pub term: Option<u64>,
}

/// The last index that a restore gives each shard.
type Ends = Result<BTreeMap<ShardId, u64>, PlanError>;

/// The repeated checks of one node. Times are milliseconds of a clock that never falls back.
#[derive(Debug, Default)]
pub struct CopyCheck {
    task: Option<Task<Ends>>,
    /// The shards when the latest check began.
    shards: BTreeMap<ShardId, ArchivedShard>,
    begun_ms: u64,
    due_ms: u64,
    /// Since when all checks have found everything, also of the shards that other nodes lead.
    whole_since_ms: Option<u64>,
    restorable: BTreeMap<ShardId, u64>,
    problem: Option<String>,
}

impl CopyCheck {
    /// Begins a check if one is due, or a shard is led in a new term.
    pub fn begin_if_due(&mut self, now_ms: u64, at: ParentReference, shards: BTreeMap<ShardId, ArchivedShard>) {
        let has_new_term = shards.iter().any(|(shard, now)| now.term > self.shards.get(shard).and_then(|before| before.term));
        if self.task.is_none() && (has_new_term || self.due_ms <= now_ms) {
            (self.task, self.shards, self.begun_ms) = (Some(Task::new(|reader| read_ends(reader, at))), shards, now_ms);
        }
    }

    /// Takes an answer or a tick, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) -> Vec<Call> {
        let Some(task) = &mut self.task else { return Vec::new() };
        let calls = task.step(now_ms, answer);
        if let Some(ends) = task.finished().cloned() {
            self.finish(now_ms, &ends);
        }
        calls
    }

    fn finish(&mut self, now_ms: u64, ends: &Ends) {
        (self.task, self.restorable, self.problem) = (None, BTreeMap::new(), ends.as_ref().err().map(ToString::to_string));
        let mut is_whole = ends.is_ok();
        if let Ok(ends) = ends {
            for (shard, ArchivedShard { index, term }) in &self.shards {
                // A table that does not serve is in no plan.
                let early_end = ends.get(shard).filter(|end| **end < *index);
                is_whole &= early_end.is_none();
                match (term, early_end) {
                    (Some(term), None) => self.restorable.extend([(*shard, *term)]),
                    (Some(_), Some(end)) => self.problem = Some(format!("the log of shard {shard} is missing after entry {end}")),
                    (None, _) => {}
                }
            }
        }
        self.whole_since_ms = is_whole.then_some(self.whole_since_ms.unwrap_or(now_ms));
        let pause_ms = if self.problem.is_some() { COPY_RETRY_MS } else { COPY_PERIOD_MS };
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

    /// Why a led shard cannot be restored.
    pub fn problem(&self) -> Option<&str> {
        self.problem.as_deref()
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

async fn read_ends(reader: Reader, at: ParentReference) -> Ends {
    let options = Options { incarnation: Some(at.incarnation), ..Options::default() };
    let lineage = read_lineage(&reader, at.place, at.path).await;
    let plan = read_and_plan(&reader, lineage, &Target::Latest, &options).await?;
    for shard in &plan.shards {
        let Some((at, document)) = &shard.base else { continue };
        let source = Source::new(&reader, at.clone());
        let files: Vec<Expected> = document.files.iter().map(|file| Expected::of_file(&source, file)).collect();
        if let Some(key) = objects::check(&source, Depth::Sizes, &files).await.pop() {
            return Err(PlanError::Missing { key });
        }
    }
    Ok(plan.shards.iter().map(|shard| (shard.shard, shard.cut.index)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        objects::SimulatedObjects,
        tier::testing::{World, at, cut, entries},
    };

    const SHARD: ShardId = ShardId(7);

    /// A checkpoint, and the log of two leaders up to entry 30.
    fn whole() -> World {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1, 2], &[(SHARD.0, None, Vec::new())]);
        world.put_checkpoint(1, SHARD.0, 0, cut(0, 10));
        world.put_log(1, 1, 0, &[(SHARD.0, 0, entries(11, 15))]);
        world.put_log(1, 1, 1, &[(SHARD.0, 0, entries(16, 20))]);
        world.put_log(1, 2, 0, &[(SHARD.0, 0, entries(21, 30))]);
        world
    }

    /// The term in which the shard may confirm writes afterwards.
    fn run(check: &mut CopyCheck, world: &World, now_ms: u64, index: u64, term: Option<u64>) -> Option<u64> {
        check.begin_if_due(now_ms, at(1), BTreeMap::from([(SHARD, ArchivedShard { index, term })]));
        let mut calls = check.step(now_ms, None);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(check.step(now_ms, Some((id, world.bucket.answer(0, request).result))));
        }
        check.restorable().get(&SHARD).copied()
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
