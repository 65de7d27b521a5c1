//! The regular search for holes in a bucket that gives no sign of being a copy.
//!
//! A plan reads every log object since the oldest checkpoint, while a list names a thousand at once. So a round only lists, and plans a restore if
//! the lists leave a doubt. Only the plan decides.
//!
//! No list shows that a log has lost its end. A running process looks for its own last object. What earlier leaders have archived is planned once
//! in each term, and from then on no log may get shorter.

use super::{
    copy::{ArchivedShard, has_new_term, is_beginning, read_ends},
    files::Files,
};
use crate::{
    Answered, Call, CallId,
    format::{
        documents::{ClusterDocument, ParentReference},
        layout::{LifeId, Name},
        log_object::EMPTY_BYTES,
    },
    limits::{CLOCK_ERROR_MS, COPY_PATIENCE_MS, LIVES_MARGIN_MS, VERIFY_PASSES_MAX, WATCH_MS_PER_REQUEST, WATCH_PERIOD_MS},
    read::survey::{Source, Survey},
    task::{Client, Task},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, ShardId};

type Shards = BTreeMap<ShardId, ArchivedShard>;

/// The result of lists that lacked nothing.
#[derive(Debug)]
struct Inventory {
    /// The number of the newest cluster document. Another one may have other seals and shards.
    document: u64,
    /// The number of log objects of each process.
    ends: BTreeMap<LifeId, u64>,
}

impl Inventory {
    fn continues(&self, earlier: &Inventory) -> bool {
        self.document == earlier.document && self.ends.iter().all(|(life, end)| earlier.ends.get(life).is_some_and(|known| known <= end))
    }
}

struct Finding {
    inventory: Option<Inventory>,
    has_hole: bool,
}

/// The rounds of one node. Times are milliseconds of a clock that never falls back.
#[derive(Debug, Default)]
pub struct HoleWatch {
    task: Option<Task<Finding>>,
    round: u64,
    /// The shards when the latest round began.
    shards: Shards,
    /// The pause before the first round, if it is not the usual period.
    first_pause_ms: Option<u64>,
    /// When the next round begins, or one whose requests fail is replaced.
    due_ms: Option<u64>,
    /// Of the last round, if the bucket could be restored then.
    inventory: Option<Inventory>,
    has_hole: bool,
}

impl HoleWatch {
    /// A watch whose first round is due after this pause, or else after the usual period.
    pub fn new(first_pause_ms: Option<u64>) -> HoleWatch {
        HoleWatch { first_pause_ms, ..HoleWatch::default() }
    }

    /// Whether a round should begin. The first pause counts from the first call.
    pub fn is_due(&mut self, now_ms: u64) -> bool {
        let first_ms = now_ms + self.first_pause_ms.unwrap_or(WATCH_PERIOD_MS);
        *self.due_ms.get_or_insert(first_ms) <= now_ms && self.task.as_ref().is_none_or(|task| task.problem().is_some())
    }

    /// Why the running round does not get on, while the store fails.
    pub fn problem(&self) -> Option<String> {
        self.task.as_ref()?.problem().map(ToString::to_string)
    }

    /// Begins the next round.
    pub fn begin(&mut self, now_ms: u64, at: ParentReference, shards: BTreeMap<ShardId, ArchivedShard>) {
        let earlier = self.inventory.take().filter(|_| !has_new_term(&self.shards, &shards));
        self.shards.clone_from(&shards);
        (self.round, self.due_ms) = (self.round + 1, Some(now_ms + COPY_PATIENCE_MS));
        self.task = Some(Task::new(move |client| search(client, at, shards, earlier)));
    }

    /// The number of the latest round. It takes no answers to the calls of earlier ones.
    pub fn round(&self) -> u64 {
        self.round
    }

    /// Takes an answer or a tick, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) -> Vec<Call> {
        let Some(task) = &mut self.task else { return Vec::new() };
        let answers = task.answers();
        let calls = task.step(now_ms, answer.into());
        if task.answers() > answers {
            // One failed request must not make a long round start again.
            self.due_ms = Some(now_ms + COPY_PATIENCE_MS);
        }
        let pause_ms = WATCH_PERIOD_MS.max(task.answers() * WATCH_MS_PER_REQUEST);
        if let Some(finding) = task.finished_mut() {
            (self.inventory, self.has_hole) = (finding.inventory.take(), finding.has_hole);
            (self.task, self.due_ms) = (None, Some(now_ms + pause_ms));
        }
        calls
    }

    /// An earlier leader has archived more of the shard, so it needs another plan.
    pub fn forget(&mut self, shard: ShardId) {
        self.shards.remove(&shard);
    }

    /// Whether a round has found a hole since the last call.
    pub fn take_hole(&mut self) -> bool {
        std::mem::take(&mut self.has_hole)
    }
}

async fn search(client: Client, at: ParentReference, shards: Shards, earlier: Option<Inventory>) -> Finding {
    let source = Source::new(&client, at.clone());
    let inventory = read_inventory(&source, &shards).await;
    if inventory.as_ref().zip(earlier.as_ref()).is_some_and(|(now, earlier)| now.continues(earlier)) {
        return Finding { inventory, has_hole: false };
    }
    // Retention may delete what a plan is reading, and an alarm has effects for an hour.
    for _ in 0..VERIFY_PASSES_MAX {
        match read_ends(client.clone(), at.clone(), BTreeSet::new(), None).await {
            Ok(ends) if ends.problem(&shards).is_none() => return Finding { inventory, has_hole: false },
            Err(error) if is_beginning(&error, &shards) => return Finding { inventory: None, has_hole: false },
            _ => {}
        }
    }
    Finding { inventory: None, has_hole: true }
}

/// Lists the files of the shards' newest checkpoints, and the log since the oldest of these. None if anything may be missing.
async fn read_inventory(source: &Source, shards: &Shards) -> Option<Inventory> {
    let survey = Survey::of_one(&source.client, &source.at).await;
    let found = survey.incarnations.get(&source.at)?;
    let newest = found.newest()?;
    let (mut files, mut start_ms) = (Files::default(), u64::MAX);
    for (shard, replica) in shards {
        let Some(number) = replica.checkpoint else {
            start_ms = start_ms.min(created_ms(newest, *shard)?);
            continue;
        };
        // A restore finds the checkpoint by bisection, so the loss of earlier documents can hide it.
        if replica.term.is_some() && source.checkpoints_end(found, *shard, newest.first_checkpoint(*shard)).await <= number {
            return None;
        }
        let document = source.checkpoint(*shard, number).await.whole()?;
        files.add(source, &document).await;
        start_ms = start_ms.min(document.at.hlc.millis().saturating_sub(2 * CLOCK_ERROR_MS));
    }
    let mut ends = BTreeMap::new();
    for life in source.lives_since(found, newest.first_document(), start_ms).await {
        let first = source.seek_log(life, newest.first_log(life), start_ms).await;
        ends.insert(life, listed_end(source, life, first).await?);
    }
    files.losses(&source.client).await.first_key.is_none().then_some(Inventory { document: newest.number, ends })
}

/// A moment before the first entry of a shard. None unless it began empty.
fn created_ms(newest: &ClusterDocument, shard: ShardId) -> Option<u64> {
    let shard = newest.shard(shard).filter(|shard| shard.origin.is_none() && shard.start.hlc == Hlc::ZERO)?;
    Some(newest.table(shard.table).and_then(|table| table.lifetime.since_ms).unwrap_or(0).saturating_sub(LIVES_MARGIN_MS))
}

/// The number of log objects of a process. None if one from `next` on is skipped, or is a stand-in.
async fn listed_end(source: &Source, life: LifeId, mut next: u64) -> Option<u64> {
    let after = next.checked_sub(1).map(|before| source.log_key(life, before));
    let mut pages = source.client.pages(&source.at.place, source.at.path.log_prefix(source.at.incarnation, life), after);
    while let Some(page) = pages.next().await {
        for listed in page {
            match source.at.path.parse(&listed.key) {
                Ok(Name::Log(_, _, seq)) if seq == next && listed.size > EMPTY_BYTES => next += 1,
                Ok(_) => return None,
                Err(_) => {}
            }
        }
    }
    pages.is_complete().then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Cut,
        store::{ErrorClass, ObjectError, SimulatedObjects},
        testing::{INCARNATION, World, at, cut, entries, layout},
        verify::copy::tests::{SHARD, put_files, whole},
    };

    fn begin(watch: &mut HoleWatch, index: u64, term: u64) {
        watch.begin(0, at(1), BTreeMap::from([(SHARD, ArchivedShard { index, term: Some(term), checkpoint: Some(0) })]));
    }

    /// Whether a round finds a hole, and by how many requests.
    fn run(watch: &mut HoleWatch, world: &World, index: u64, term: u64) -> (bool, usize) {
        begin(watch, index, term);
        let (mut calls, mut requests) = (watch.step(0, None), 0);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(watch.step(0, Some((id, world.bucket.answer(0, request).result))));
            requests += 1;
        }
        (watch.take_hole(), requests)
    }

    #[test]
    fn any_lost_object_is_found_by_the_first_round_and_by_a_later_one() {
        // The guard reads OWNER.
        for key in whole().bucket.keys().into_iter().filter(|key| *key != layout().key(Name::Owner)) {
            let (mut watch, world) = (HoleWatch::default(), whole());
            assert!(!run(&mut watch, &world, 30, 3).0);
            world.bucket.tamper(&key, |_| None);
            assert!(run(&mut watch, &world, 30, 3).0, "{key}");
            assert!(run(&mut HoleWatch::default(), &world, 30, 3).0, "{key}");
        }
    }

    #[test]
    fn a_checkpoint_that_is_replaced_at_any_point_of_a_round_is_no_hole() {
        for point in 0..run(&mut HoleWatch::default(), &whole(), 30, 3).1 {
            let (mut watch, world) = (HoleWatch::default(), whole());
            let old = put_files(&world, 1).remove(0);
            begin(&mut watch, 30, 3);
            let (mut calls, mut requests) = (watch.step(0, None), 0);
            while let Some(Call { id, request, .. }) = calls.pop() {
                if requests == point {
                    world.put_checkpoint(1, SHARD.0, 1, cut(0, 30));
                    world.bucket.tamper(&layout().key(Name::File(INCARNATION, old.object, old.kind())), |_| None);
                }
                calls.extend(watch.step(0, Some((id, world.bucket.answer(0, request).result))));
                requests += 1;
            }
            assert!(!watch.take_hole(), "{point}");
        }
    }

    #[test]
    fn a_long_round_outlasts_a_failed_request() {
        let (mut watch, world) = (HoleWatch::default(), whole());
        begin(&mut watch, 30, 3);
        let mut calls = watch.step(0, None);
        let Call { id, request, .. } = calls.remove(0);
        calls.extend(watch.step(COPY_PATIENCE_MS, Some((id, world.bucket.answer(0, request).result))));
        watch.step(COPY_PATIENCE_MS, Some((calls[0].id, Err(ObjectError::new(ErrorClass::Internal, "busy".to_owned())))));
        assert_eq!((watch.is_due(COPY_PATIENCE_MS), watch.is_due(2 * COPY_PATIENCE_MS)), (false, true));
    }

    #[test]
    fn the_first_checkpoint_of_an_added_archive_is_missed_once_it_has_counted() {
        let world = World::new(&[(1, None)]);
        world.put_cluster_from(1, None, Cut { index: 0, ..cut(0, 5) }, &[1], &[(SHARD.0, None, Vec::new())]);
        assert_eq!([0, 10].map(|index| run(&mut HoleWatch::default(), &world, index, 3).0), [false, true]);
    }

    #[test]
    fn the_lost_end_of_an_unsealed_log_is_found_although_no_list_has_named_it() {
        let (mut watch, world) = (HoleWatch::default(), whole());
        assert!(!run(&mut watch, &world, 30, 3).0);
        // The other process led in term 4, and its object with the entries up to 40 is lost.
        world.put_log(1, 2, 1, &[(SHARD.0, 0, entries(41, 50))]);
        assert!(run(&mut watch, &world, 50, 5).0);
    }

    #[test]
    fn a_round_in_the_same_term_checks_thousands_of_objects_by_few_requests() {
        let (mut watch, world) = (HoleWatch::default(), whole());
        put_files(&world, 3_000);
        assert!(!run(&mut watch, &world, 30, 3).0);
        (1..=3_000).for_each(|seq| world.put_log(1, 2, seq, &[(SHARD.0, 0, entries(30 + seq, 30 + seq))]));
        let (has_hole, requests) = run(&mut watch, &world, 3_030, 3);
        assert!(!has_hole && requests < 50, "{requests}");
        world.bucket.tamper(&layout().key(Name::Log(INCARNATION, LifeId(2), 2_500)), |_| None);
        assert!(run(&mut watch, &world, 3_030, 3).0);
    }
}
