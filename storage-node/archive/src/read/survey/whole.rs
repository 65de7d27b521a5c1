//! A survey of everything that retention keeps. Its requests and memory grow with the archive, so the product does not use it: it is what tests
//! and the simulation compare a planner's window with.

use super::{IncarnationSurvey, LifeSurvey, LogCursor, Source, Survey, read_lineage};
use crate::{
    Call, Place, TaskEvent,
    format::{documents::ParentReference, layout::Layout},
    limits::FOOTER_GUESS_BYTES,
    store::{ObjectError, Range},
    task::{Client, Object, Task},
};
use std::collections::BTreeSet;
use strata_base::ShardId;

/// The survey of one path.
#[derive(Debug)]
pub struct Surveyor(Task<Survey>);

impl Surveyor {
    /// A survey that has read nothing; begins with the first [`TaskEvent::Tick`].
    pub fn new(place: Place, layout: Layout) -> Surveyor {
        Surveyor(Task::new(|client| read_all(client, place, layout)))
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// The survey, once it is complete.
    pub fn finished(&self) -> Option<&Survey> {
        self.0.finished()
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.0.step(now_ms, event)
    }
}

async fn read_all(client: Client, place: Place, layout: Layout) -> Survey {
    let mut survey = read_lineage(&client, place, layout).await;
    let mut queue: Vec<ParentReference> = survey.incarnations.keys().cloned().collect();
    while let Some(at) = queue.pop() {
        let Some(found) = survey.incarnations.get_mut(&at) else { continue };
        read_incarnation(&Source::new(&client, at), found).await;
        let Some(newest) = found.newest() else { continue };
        // A table that was dropped never gets a checkpoint.
        let in_use = newest.shards.iter().filter(|shard| shard.origin.is_some() && !newest.has_ended(shard.shard, u64::MAX));
        let needs_parent = found.lacks_checkpoint(in_use.map(|shard| shard.shard));
        if let Some(parent) = newest.parent.clone().filter(|_| needs_parent)
            && !survey.incarnations.contains_key(&parent)
        {
            survey.read_parent(&client, parent.clone()).await;
            queue.push(parent);
        }
    }
    survey.damaged = client.damaged();
    survey
}

async fn read_incarnation(source: &Source, found: &mut IncarnationSurvey) {
    source.read_records(found.backups_mut()).await;
    let Some(newest) = found.newest() else { return };
    let (shards, oldest): (Vec<ShardId>, u64) = (newest.shards.iter().map(|shard| shard.shard).collect(), newest.first_document());
    for shard in shards {
        let first = source.first_checkpoint(found, shard).await;
        for number in found.held_numbers(shard, first) {
            let document = source.checkpoint(shard, number).await.whole();
            found.held.checkpoints.insert((shard, number), document);
        }
        for number in first.. {
            match source.checkpoint(shard, number).await {
                Object::Whole(document) => found.checkpoints.entry(shard).or_default().extend([(number, document)]),
                Object::Damaged => {}
                Object::Absent => break,
            }
        }
    }
    let held: BTreeSet<_> = found.backups().iter().flat_map(|backup| found.log_of(backup)).chain(found.origin_log()).collect();
    found.held.log = source.held_log(held).await;
    let lives = source.lives_since(found, oldest, 0).await;
    for life in lives {
        let first = source.first_log(found, life).await;
        let (mut cursor, mut log) = (LogCursor::new(source.clone(), life, first, Range::Last(FOOTER_GUESS_BYTES)), LifeSurvey::default());
        while !cursor.is_over() {
            cursor.next_batch().await.iter().for_each(|item| log.note(item, None));
        }
        log.end = cursor.end();
        found.lives.insert(life, log);
    }
    source.date_first_losses(found).await;
}
