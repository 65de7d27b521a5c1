//! How far an archive may be trimmed: reads checkpoints and the ends of log objects, each once in its life.

mod forget;

use super::{
    held::HeldLog,
    obstacles::Obstacles,
    short::{self, OpenEnd},
};
use crate::{
    Call, Cut, Place, TaskEvent,
    format::{
        documents::{Backup, ClusterDocument, ParentReference, Retention, ShardDocument},
        layout::{Layout, LifeId, Name},
        log_object::Footer,
    },
    limits::{ENDS_OBJECTS_READ, FOOTER_GUESS_BYTES, LIVES_MARGIN_MS, REVIEWED_MAX},
    read::survey::{LogCursor, LogItem, Source},
    store::{ObjectError, Range},
    task::{Object, Task},
};
use futures_util::{
    future::{join, join_all},
    lock::Mutex,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::{
    FeatureLevel, Hlc, ShardId,
    planted::{Mistake, planted},
};

/// A shard is named as an obstacle if it needs log from this long before the previous floor, in milliseconds.
const OVERDUE_MS: u64 = 24 * 3_600_000;

/// Whose archive is reviewed, and for which floor.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// The newest cluster document.
    pub document: ClusterDocument,
    /// The earliest moment that must stay restorable, in milliseconds since the Unix epoch.
    pub floor_ms: u64,
    /// The first checkpoint of each shard that a backup needs which the document does not record.
    pub pinned: BTreeMap<ShardId, u64>,
}

/// Finds out what must be kept.
#[derive(Debug)]
pub struct Review {
    task: Task<(Retention, Option<ClusterDocument>)>,
    obstacles: Obstacles,
}

impl Review {
    /// Has read nothing; begins with the first [`TaskEvent::Tick`].
    pub fn new(subject: Subject) -> Review {
        Review::forgetting(subject, false)
    }

    /// Likewise, and forgets the lives that ended long ago if `are_all_registered`: the document names a process of each node. Otherwise a life
    /// may only be cut off, and go on with its log later.
    pub fn forgetting(subject: Subject, are_all_registered: bool) -> Review {
        let at = ParentReference { place: subject.place.clone(), path: subject.layout.clone(), incarnation: subject.document.incarnation };
        let obstacles = Obstacles::default();
        let task = Task::new(|client| {
            Reviewer { source: Source::new(&client, at), subject, bases: BTreeMap::new(), obstacles: obstacles.clone(), are_all_registered }
                .run()
        });
        Review { task, obstacles }
    }

    /// Trims nothing, and only moves the records and lines of a document to [objects of their own](ClusterDocument::has_backups_to_move). Like that
    /// of any review, its result may be agreed only while the floor is that of the document.
    pub fn moving_backups(place: Place, layout: Layout, document: &ClusterDocument) -> Review {
        let at = ParentReference { place, path: layout, incarnation: document.incarnation };
        let mut kept = document.retention.clone().unwrap_or_default();
        let task = Task::new(|client| async move {
            let (source, floor_ms) = (Source::new(&client, at), kept.floor_ms);
            source.read_index(&mut kept).await;
            let whole = kept.backups.iter_mut().filter(|backup| backup.is_movable()).collect();
            source.write_records(whole, floor_ms).await;
            source.renew_index(&mut kept, floor_ms).await;
            (kept, None)
        });
        Review { task, obstacles: Obstacles::default() }
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.task.problem()
    }

    /// Why more is kept than the floor needs, in a few sentences with cause and remedy. Complete once it has finished.
    pub fn obstacles(&self) -> Vec<String> {
        self.obstacles.sentences()
    }

    /// What must be kept, once all is read.
    pub fn finished(&self) -> Option<Retention> {
        self.task.finished().map(|(kept, _)| kept.clone())
    }

    /// The reviewed document with all its ended tables. The one that agrees on the result must [include](ClusterDocument::include_ended) them.
    pub fn reviewed(&self) -> Option<ClusterDocument> {
        self.task.finished()?.1.clone()
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.task.step(now_ms, event)
    }
}

/// A review within another task: what must be kept, and the obstacles.
pub(super) async fn review(source: Source, subject: Subject) -> (Retention, Vec<String>) {
    let obstacles = Obstacles::default();
    let (kept, _) =
        Reviewer { source, subject, bases: BTreeMap::new(), obstacles: obstacles.clone(), are_all_registered: false }.run().await;
    (kept, obstacles.sentences())
}

/// The log of one life.
struct Life {
    /// The first object to keep while the life counts.
    kept: u64,
    /// Whether all of its objects are known, and none is needed.
    is_spent: bool,
    /// The objects that were not read are no older than this.
    unread_from: Hlc,
    /// The first object that was not passed.
    end: u64,
}

/// What a review needs of a cluster document.
struct Named {
    lives: BTreeSet<LifeId>,
    floor_ms: u64,
}

impl Named {
    fn by(document: &ClusterDocument) -> Named {
        Named { lives: document.life_ids(), floor_ms: document.floor_ms() }
    }
}

struct Reviewer {
    source: Source,
    subject: Subject,
    /// The position of the first checkpoint to keep, for each shard that has a readable one below the floor.
    bases: BTreeMap<ShardId, Cut>,
    obstacles: Obstacles,
    /// See [`Review::forgetting`].
    are_all_registered: bool,
}

impl Reviewer {
    async fn run(mut self) -> (Retention, Option<ClusterDocument>) {
        self.source.read_ended(&mut self.subject.document).await;
        let unknown = self.subject.document.ended_tables();
        if let Some(ended) = unknown {
            let key = self.source.key(Name::Cluster(self.source.at.incarnation, ended.document));
            self.obstacles.note(format!("{key} is missing or damaged, so the replaced tables that it describes stay: put it back"));
        }
        // What cannot be read today stays as it was agreed before.
        let mut kept = self.subject.document.retention.clone().unwrap_or_default();
        self.source.read_index(&mut kept).await;
        kept.floor_ms = self.subject.floor_ms;
        self.source.read_records(&mut kept.backups).await;
        let (before, mut ends) = (kept.clone(), vec![OpenEnd::UNKNOWN]);
        if self.obstacles.note_unread(&self.source, &before.backups).is_none()
            && unknown.is_none_or(|ended| ended.until_ms <= kept.floor_ms)
        {
            self.source.pin_released(&kept, &mut self.subject.pinned).await;
            ends = self.trim(&mut kept).await;
        }
        // A record that only a list has found may be outdated, and must not replace the one of an index that is put back.
        if !kept.hides_backups()
            && let Err(obstacle) = short::mark(&self.source, &self.subject, &ends, &before, &mut kept).await
        {
            self.obstacles.note(obstacle);
            kept.clone_from(&before);
        }
        let mut changed = Vec::new();
        for (backup, before) in kept.backups.iter_mut().zip(before.backups) {
            match backup.object {
                Some(object) if *backup == before || planted(Mistake::BackupRecordStale) => *backup = before.moved_to(object),
                Some(_) => changed.push(backup),
                None => {}
            }
        }
        self.source.write_records(changed, self.subject.document.floor_ms()).await;
        self.source.renew_index(&mut kept, self.subject.document.floor_ms()).await;
        (kept, Some(self.subject.document))
    }

    /// Returns where it stopped reading each life.
    async fn trim(&mut self, kept: &mut Retention) -> Vec<OpenEnd> {
        let (newest, mut held) = (&self.subject.document, HeldLog::default());
        let checkpoints = join_all(newest.shards.iter().map(|shard| self.old_checkpoints(shard)));
        let (documents, checkpoints) = join(self.documents(), checkpoints).await;
        for (shard, old) in newest.shards.iter().map(|shard| shard.shard).zip(checkpoints) {
            held.add_shard(shard, &old, &mut kept.backups);
            if let Some((number, at)) = old.last() {
                kept.checkpoints.insert(shard, *number);
                self.bases.insert(shard, *at);
            }
            if self.has_ended(shard) && !kept.backups.iter().any(|backup| backup.checkpoints.contains_key(&shard)) {
                kept.gone.insert(shard);
            }
        }
        let unnamed = super::unnamed::gone(&self.source, newest, kept).await;
        kept.gone.extend(unnamed.into_iter().filter(|shard| !self.subject.pinned.contains_key(shard)));

        let lives: BTreeSet<LifeId> = documents.iter().flat_map(|named| &named.lives).copied().collect();
        let held = Mutex::new(held);
        let logs = join_all(lives.iter().map(|life| self.review_log(*life, &held, &kept.backups))).await;
        let (mut held, logs) = (held.into_inner(), BTreeMap::from_iter(lives.into_iter().zip(logs)));
        let unread_from = logs.values().filter(|log| !log.is_spent).map(|log| log.unread_from).min().unwrap_or(Hlc::MAX);
        held.hold_late(&self.source, &kept.backups, unread_from).await;

        let is_spent = |life: &LifeId| logs[life].is_spent;
        // Late gossip can replace a life that still runs, until it is heard again: only one that was replaced before the last trim has ended.
        let is_passed = |pair: &&[Named]| pair[0].floor_ms < newest.floor_ms() && pair[0].lives.difference(&pair[1].lives).all(is_spent);
        let passed = documents.windows(2).take_while(is_passed).count() as u64;
        kept.first_document = Some(newest.first_document() + passed).filter(|first| *first > 0);
        let is_dropped = |life: LifeId| documents[passed as usize..].iter().all(|named| !named.lives.contains(&life));

        // Restores find the log of a dropped life only through records, and a plan for cuts takes from these only what is trimmed. So if a backup
        // needs one of the last objects, the whole log is trimmed.
        let first_kept = |life: LifeId, log: &Life| if is_dropped(life) && held.has_from(life, log.kept) { log.end } else { log.kept };
        kept.log.extend(logs.iter().map(|(life, log)| (*life, first_kept(*life, log))).filter(|(_, first)| *first > 0));
        held.add_to(kept, |life| newest.first_log(life));
        if newest.feature_level() >= FeatureLevel::FORGOTTEN_LIVES {
            // Later reviews find a dropped life only by its entry.
            for life in logs.keys().filter(|life| is_dropped(**life)) {
                kept.log.entry(*life).or_default();
            }
            if self.are_all_registered {
                let counting: BTreeSet<LifeId> = logs.keys().copied().collect();
                self.forget_lives(kept, counting).await;
            }
        }

        let seals: BTreeMap<LifeId, u64> = newest.seals().into_iter().map(|seal| (seal.life, seal.objects)).collect();
        let end_of = |(life, log): (LifeId, Life)| OpenEnd {
            sealed: seals.get(&life).is_some_and(|objects| log.end < *objects).then_some(life),
            is_dropped: is_dropped(life),
            from: log.unread_from,
        };
        // A life that an earlier review has dropped may have lost its end, too.
        let dropped_before = (newest.first_document() > 0).then_some(OpenEnd::UNKNOWN);
        logs.into_iter().map(end_of).chain(dropped_before).collect()
    }

    /// The cluster documents that count, in order. One that cannot be read is taken for its successor, plus all listed lives that no document names.
    async fn documents(&self) -> Vec<Named> {
        let newest = &self.subject.document;
        let read = |number| async move { self.source.cluster(number).await.whole().as_ref().map(Named::by) };
        let earlier = join_all((newest.first_document()..newest.number).map(read)).await;
        let mut unnamed = if earlier.iter().all(Option::is_some) { BTreeSet::new() } else { self.source.listed_lives().await };
        unnamed.retain(|life| !newest.names(*life) && earlier.iter().flatten().all(|named| !named.lives.contains(life)));
        let mut documents = VecDeque::from([Named::by(newest)]);
        for named in earlier.into_iter().rev() {
            let next = &documents[0];
            documents.push_front(named.unwrap_or_else(|| Named { lives: &next.lives | &unnamed, floor_ms: next.floor_ms }));
        }
        documents.into()
    }

    /// The checkpoints that may be the first one kept, ascending. Each makes all before it needless, whether these can be read or not.
    async fn old_checkpoints(&self, described: &ShardDocument) -> Vec<(u64, Cut)> {
        let (Subject { document, floor_ms, pinned, .. }, shard) = (&self.subject, described.shard);
        let (first, index_max) = (document.first_checkpoint(shard), self.needed_by_children(shard));
        let is_trimmed = document.retention.as_ref().is_some_and(|kept| kept.checkpoints.contains_key(&shard));
        let (mut old, mut lost, mut next) = (Vec::new(), None, Some(first));
        while let Some(number) = next.filter(|number| pinned.get(&shard).is_none_or(|pinned| number <= pinned)) {
            next = Some(number + 1);
            match self.source.checkpoint(shard, number).await {
                // No restore begins with it: a forced recovery has left it behind, or is not published yet.
                Object::Whole(checkpoint) if checkpoint.at.fork_epoch != described.fork_epoch_of(checkpoint.at.index) => {}
                Object::Whole(checkpoint) => {
                    let is_old = checkpoint.at.hlc.millis() <= *floor_ms || planted(Mistake::TrimmedTooFar);
                    if !is_old || checkpoint.at.index > index_max {
                        break;
                    }
                    old.push((number, checkpoint.at));
                    lost = None;
                }
                Object::Damaged => lost = Some(number),
                Object::Absent => {
                    next = self.listed_checkpoint_after(shard, number).await;
                    if next.is_some() || (is_trimmed && number == first) {
                        lost = Some(number);
                    }
                }
            }
        }
        if let Some(number) = lost.filter(|_| !self.has_ended(shard)) {
            let key = self.source.checkpoint_key(shard, number);
            self.obstacles.note_lost(&key, "the log of its shard stays", "wait until a later checkpoint is older than the retention");
        }
        old
    }

    async fn listed_checkpoint_after(&self, shard: ShardId, number: u64) -> Option<u64> {
        let Source { client, at } = &self.source;
        let (prefix, after) = (at.path.checkpoint_prefix(at.incarnation, shard), self.source.checkpoint_key(shard, number));
        let page = client.pages(&at.place, prefix, Some(after)).next().await?;
        page.iter().find_map(|object| if let Ok(Name::Checkpoint(_, _, later)) = at.path.parse(&object.key) { Some(later) } else { None })
    }

    /// The index that the first kept checkpoint of a shard must not pass: a child is restored from it until it has one of its own below the floor.
    fn needed_by_children(&self, parent: ShardId) -> u64 {
        let document = &self.subject.document;
        let has_base = |child: ShardId| document.retention.as_ref().is_some_and(|kept| kept.checkpoints.contains_key(&child));
        document.children_of(parent).filter(|child| !has_base(child.shard)).map(|child| child.start.index).min().unwrap_or(u64::MAX)
    }

    /// Reads the log of a life from where it was trimmed last, up to the first object that is needed.
    async fn review_log(&self, life: LifeId, held: &Mutex<HeldLog>, backups: &[Backup]) -> Life {
        let first = self.subject.document.first_log(life);
        let mut cursor = LogCursor::new(self.source.clone(), life, first, Range::Last(FOOTER_GUESS_BYTES));
        // The last readable objects stay, needed or not: they tell whether volumes were rolled back.
        let mut last: VecDeque<u64> = VecDeque::new();
        let (mut end, mut made, mut ends_lost, mut unread_from) = (first, None, false, Hlc::ZERO);
        let is_read = 'log: loop {
            if cursor.is_over() || end >= first + REVIEWED_MAX {
                break cursor.is_over();
            }
            let items = cursor.next_batch().await;
            for item in items {
                ends_lost = !matches!(item, LogItem::Whole(..));
                let LogItem::Whole(footer, _) = item else { continue };
                // A stand-in is a loss that has its own date.
                let is_stand_in = footer.runs.is_empty();
                let dates_loss = is_stand_in || end < footer.at.seq;
                if !dates_loss {
                    unread_from = footer.made;
                }
                let mut held = held.lock().await;
                if self.is_needed(&footer) || (dates_loss && !self.pass_lost(end, made, &footer, &mut held, backups).await) {
                    break 'log false;
                }
                held.note(&self.source, backups, &footer).await;
                end = footer.at.seq + 1;
                if !is_stand_in {
                    made = Some(footer.made);
                }
                // The kept log must not begin here, or a record would name the loss without its date.
                if !dates_loss {
                    last.push_front(footer.at.seq);
                    last.truncate(ENDS_OBJECTS_READ as usize);
                }
            }
        };
        if is_read && ends_lost {
            let key = self.source.log_key(life, end);
            self.obstacles.note(format!("{key} is damaged, and no later object tells its age, so the end of that log stays: put it back"));
        }
        Life { kept: last.back().copied().unwrap_or(first), is_spent: is_read && !ends_lost, unread_from, end }
    }

    /// Whether a log object has an entry that no kept checkpoint holds, but for those of tables that ended before the floor.
    fn is_needed(&self, footer: &Footer) -> bool {
        let needed = footer.runs.iter().filter(|run| !self.is_given_up(run.shard, run.last_hlc)).find(|run| {
            self.bases.get(&run.shard).is_none_or(|at| (run.fork_epoch, run.last) > (at.fork_epoch, at.index)) && !self.has_ended(run.shard)
        });
        if let Some(run) = needed.filter(|_| footer.made.millis() + OVERDUE_MS < self.subject.document.floor_ms()) {
            self.obstacles.note(format!(
                "shard {} needs log from over a day before the retention began, so all later log stays: check that it and the shards split from it make checkpoints",
                run.shard
            ));
        }
        needed.is_some()
    }

    /// Passes the unreadable objects from `from` up to `next`, unless that could hide a lost write from a restore. They hold no entry that is
    /// later than `next`, which may be the stand-in of the last. `made_before` is the time of the object before them.
    async fn pass_lost(&self, from: u64, made_before: Option<Hlc>, next: &Footer, held: &mut HeldLog, backups: &[Backup]) -> bool {
        let (key, effect) = (self.source.log_key(next.at.life, from), "the later log of its process stays");
        let shards = &self.subject.document.shards;
        if let Some(open) = shards.iter().find(|shard| !self.has_ended(shard.shard) && self.replayed_from(shard) <= next.made) {
            let remedy = format!("write to shard {} and wait until its next checkpoint is older than the retention", open.shard);
            self.obstacles.note_lost(&key, effect, &remedy);
            return false;
        }
        let affected = held.affected(&self.source, backups, made_before.unwrap_or(Hlc::ZERO), next.made).await;
        // Without a lower bound, every older backup would count as damaged for good.
        if let Some(newest) = affected.last().filter(|_| made_before.is_none()) {
            self.obstacles.note_lost(&key, effect, &format!("delete the backups up to {}", backups[*newest].name));
            return false;
        }
        for place in affected {
            // The next object dates the loss.
            held.hold_lost(place, next.at.life, from..next.at.seq + 1);
        }
        true
    }

    /// No restore from the floor on replays an entry of the shard from before this time.
    fn replayed_from(&self, shard: &ShardDocument) -> Hlc {
        match (self.bases.get(&shard.shard), self.subject.document.table(shard.table)) {
            (Some(base), _) => base.hlc,
            (None, _) if shard.split_from.is_some() => shard.start.hlc,
            // A table is created shortly before it serves.
            (None, Some(table)) if shard.origin.is_none() => {
                Hlc::from_millis(table.lifetime.since_ms.unwrap_or(self.subject.floor_ms).saturating_sub(LIVES_MARGIN_MS))
            }
            (None, _) => Hlc::ZERO,
        }
    }

    /// Whether an entry is of a child that a forced recovery has given up. Splits are published in turn, so no document will ever name a shard
    /// that wrote before a published split of its table.
    fn is_given_up(&self, shard: ShardId, written: Hlc) -> bool {
        let Subject { document, floor_ms, .. } = &self.subject;
        let table = shard.table_in(document.incarnation);
        let is_later = |child: &ShardDocument| child.split_from.is_some() && Some(child.table) == table && written < child.start.hlc;
        written.millis() < *floor_ms && document.shard(shard).is_none() && document.shards.iter().any(is_later)
    }

    /// Whether only recorded backups can still need a shard.
    fn has_ended(&self, shard: ShardId) -> bool {
        self.subject.document.has_ended(shard, self.subject.floor_ms) && !self.subject.pinned.contains_key(&shard)
    }
}
