//! The removal of what an agreed document does not keep, of its own incarnation or of an earlier one.
//!
//! The checkpoints that name a file are consecutive, from the one in its tag on. So the two kept checkpoints around an old one decide about its
//! files, and those of other backups are not read.

use super::obstacles::Obstacles;
use crate::{
    Call, Place, TaskEvent,
    format::{
        documents::{Backup, ClusterDocument, Digest, ParentReference, Retention},
        layout::{Layout, LifeId, NUMBER_MAX, Name, ObjectId, checkpoint_tag},
        log_ranges::LogRanges,
    },
    limits::SWEEP_CALLS_MAX,
    read::survey::Source,
    store::{ObjectError, Request},
    task::{Object, Progress, Task},
};
use futures_util::future::join_all;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};
use strata_base::{IncarnationId, ShardId};

/// How often a request is repeated before the sweep is given up: some minutes.
const TRIES_MAX: u32 = 60;

/// The files of a shard that is gone are looked for up to this checkpoint: one a minute for two years.
const GONE_CHECKPOINTS_MAX: u64 = 1 << 20;

/// The first kept number of a shard or a life of which only backups and origins keep anything.
pub(super) const NONE_KEPT: u64 = NUMBER_MAX;

/// The maximum number of a shard's backup checkpoints that are read only to find files which no document names. Each floor picks others.
const SAMPLED_MAX: usize = 8;

/// Removes what is not kept. A sweep that breaks off is begun anew: what is gone is found no more.
#[derive(Debug)]
pub struct Sweep {
    task: Task<Result<(), ObjectError>>,
    /// What the last complete sweep was by.
    swept: Progress<Retention>,
    /// The numbers of the cluster documents to free.
    obsolete: Progress<Range<u64>>,
    removed: Progress<u64>,
    obstacles: Obstacles,
}

impl Sweep {
    /// By an agreed document that reads back. Begins with the first [`TaskEvent::Tick`].
    pub fn new(place: Place, layout: Layout, incarnation: IncarnationId, retention: &Retention) -> Sweep {
        let (swept, removed, obstacles) = (Progress::default(), Progress::default(), Obstacles::default());
        let obsolete = Progress::<Range<u64>>::default();
        let task = Task::new(|client| {
            let source = Source::new(&client, ParentReference { place, path: layout, incarnation });
            Sweeper::new(&source, &removed, &obstacles).run(retention.clone(), swept.clone(), obsolete.clone())
        });
        Sweep { task: task.with_attempts(TRIES_MAX), swept, obsolete, removed, obstacles }
    }

    /// Also frees the cluster documents that the agreed one makes obsolete.
    #[must_use]
    pub fn with_documents(self, agreed: &ClusterDocument) -> Sweep {
        self.obsolete.update(|numbers| *numbers = agreed.obsolete_documents());
        self
    }

    /// Lists the log of each life only from where a sweep by `swept` ended, or from the first object that a backup has released since. That sweep must have
    /// finished without a failure. A store with versions is slow to list a range of deleted keys.
    #[must_use]
    pub fn after(self, swept: &Retention) -> Sweep {
        self.swept.update(|known| known.clone_from(swept));
        self
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.task.problem()
    }

    /// Why it was given up, if it was. What stays is garbage at the next sweep, too.
    pub fn failure(&self) -> Option<&ObjectError> {
        self.task.failure().or_else(|| self.task.finished()?.as_ref().err())
    }

    /// Why objects stay that are not kept, in a few sentences with cause and remedy. Complete once it has finished.
    pub fn obstacles(&self) -> Vec<String> {
        self.obstacles.sentences()
    }

    /// How many objects were removed, once it has ended.
    pub fn finished(&self) -> Option<u64> {
        (self.task.finished().is_some() || self.failure().is_some()).then(|| self.removed.get())
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.task.step(now_ms, event)
    }
}

/// The log that an incarnation keeps.
#[derive(Clone, Debug, Default)]
pub(super) struct KeptLog {
    /// The first kept object of each life; of one that is not named, all are kept.
    pub(super) firsts: BTreeMap<LifeId, u64>,
    /// The objects that backups and origins keep.
    pub(super) held: LogRanges,
}

impl KeptLog {
    pub(super) fn of(kept: &Retention) -> KeptLog {
        KeptLog { firsts: kept.log.clone(), held: kept.backup_log() }
    }

    /// The numbers among which a life has garbage that it did not have under `swept`.
    fn freed_since(&self, swept: &KeptLog, life: LifeId) -> Range<u64> {
        let [first, end] = [self, swept].map(|log| log.firsts.get(&life).copied().unwrap_or(0));
        let Some(start) = swept.held.first_not_in(&self.held, life) else { return end..first };
        if end < first {
            return start.min(end)..first;
        }
        let is_held = |from, to| self.held.at_or_before(life, from).is_some_and(|(_, last)| to <= last);
        let released = swept.held.ranges().filter(|(of, from, to)| *of == life && !is_held(*from, *to));
        start..released.map(|(.., to)| to.saturating_add(1)).max().unwrap_or(0).min(first)
    }
}

/// Deletes the garbage of one incarnation. Its checkpoints must be swept before its files.
pub(super) struct Sweeper {
    source: Source,
    /// Whether the checkpoints behind the first kept one are read, so that the files of failed uploads go before the floor passes them.
    reads_ahead: bool,
    /// The files of the kept checkpoints that were read.
    named: BTreeSet<ObjectId>,
    /// Ranges of tags, first and last: a file that was uploaded for one of these checkpoints is in `named`, or is garbage.
    settled: BTreeMap<u64, u64>,
    /// The keys of old checkpoint documents that do not decode. Only tags tell their files.
    damaged: Vec<String>,
    removed: Progress<u64>,
    obstacles: Obstacles,
}

impl Sweeper {
    pub(super) fn new(source: &Source, removed: &Progress<u64>, obstacles: &Obstacles) -> Sweeper {
        let source = Source::new(&source.client.limited(SWEEP_CALLS_MAX), source.at.clone());
        let (named, settled, damaged) = Default::default();
        Sweeper { source, reads_ahead: false, named, settled, damaged, removed: removed.clone(), obstacles: obstacles.clone() }
    }

    async fn run(mut self, mut kept: Retention, swept: Progress<Retention>, obsolete: Progress<Range<u64>>) -> Result<(), ObjectError> {
        let ParentReference { path, incarnation, .. } = self.source.at.clone();
        self.source.read_index(&mut kept).await;
        if kept.hides_backups() || !kept.checkpoints.is_empty() || !kept.log.is_empty() {
            self.source.read_records(&mut kept.backups).await;
            if let Some(key) = self.obstacles.note_unread(&self.source, &kept.backups) {
                return Err(ObjectError::damaged(&key, "the record of a backup cannot be read"));
            }
        }
        let swept = self.with_released(swept.get(), &kept).await;
        // Each backup causes a sweep, and reviews wait for those. So only the first one by a trim reads all kept checkpoints.
        self.reads_ahead = kept.floor_ms != swept.floor_ms || kept.checkpoints != swept.checkpoints;
        // Records go first: readers without the index take any that they find, and an old one does not name the log that was trimmed since.
        if kept.floor_ms > swept.floor_ms || !swept.backups.is_empty() {
            self.sweep_records(&kept, kept.floor_ms).await;
        }
        for (shard, first) in &kept.checkpoints {
            self.sweep_shard(*shard, *first, &kept, &BTreeSet::new()).await;
        }
        for shard in &kept.gone {
            self.settle(*shard, 0, GONE_CHECKPOINTS_MAX);
            self.remove_listed(path.checkpoint_prefix(incarnation, *shard), |_| true).await;
            self.remove_listed(path.segment_prefix(incarnation, *shard), |_| true).await;
        }
        self.sweep_lives(&KeptLog::of(&kept), &KeptLog::of(&swept)).await;
        self.sweep_files().await;
        self.source.free_documents(obsolete.get(), &swept).await;
        Ok(())
    }

    /// Removes the log that has become garbage since a complete sweep by `swept`.
    pub(super) async fn sweep_lives(&self, kept: &KeptLog, swept: &KeptLog) {
        for life in kept.firsts.keys() {
            let Range { start, end } = kept.freed_since(swept, *life);
            if start < end {
                self.sweep_log(*life, start, end, &kept.held).await;
            }
        }
    }

    /// Removes the files that only their tags show to be garbage, and then the damaged documents that may have named them.
    pub(super) async fn sweep_files(&self) {
        let ParentReference { path, incarnation, .. } = &self.source.at;
        if !self.settled.is_empty() {
            self.remove_listed(path.file_prefix(*incarnation), |name| self.is_unnamed_file(name)).await;
        }
        self.remove(&self.damaged).await;
    }

    /// Removes the records of backups that were written under a floor before `floor_ms`, and that are not kept.
    pub(super) async fn sweep_records(&self, kept: &Retention, floor_ms: u64) {
        let ParentReference { path, incarnation, .. } = &self.source.at;
        let records: BTreeSet<ObjectId> = kept.backup_objects().collect();
        let is_garbage = |name| matches!(name, Name::Backup(_, object) if object.tag() < floor_ms && !records.contains(&object));
        self.remove_listed(path.backup_prefix(*incarnation), is_garbage).await;
    }

    /// Removes all checkpoints but `bases`, even of shards that no document names. All other files become garbage, whatever their tags.
    pub(super) async fn sweep_all_shards(&mut self, bases: &BTreeSet<(ShardId, u64)>) {
        let mut are_all_read = true;
        for &(shard, number) in bases {
            if !self.read_kept(shard, number, number).await {
                self.note_lost(shard, number, "delete the backup that needs it");
                are_all_read = false;
            }
        }
        if are_all_read {
            self.settled = [(0, u64::MAX)].into();
        }
        let prefix = self.source.at.path.all_checkpoints_prefix(self.source.at.incarnation);
        self.remove_listed(prefix, |name| matches!(name, Name::Checkpoint(_, shard, number) if !bases.contains(&(shard, number)))).await;
    }

    /// What the last sweep was by, with the records of the backups that may hold less now. Without one of them, no sweep counts as done.
    async fn with_released(&self, mut swept: Retention, kept: &Retention) -> Retention {
        swept.backups.retain(|old| old.object.is_none() || kept.backups.binary_search_by_key(&old.id(), Backup::id).is_err());
        self.source.read_records(&mut swept.backups).await;
        if swept.backups.iter().any(|backup| backup.unread().is_some()) { Retention::default() } else { swept }
    }

    /// Removes the checkpoints before `first` that no backup holds and that are not `pinned`.
    pub(super) async fn sweep_shard(&mut self, shard: ShardId, first: u64, retention: &Retention, pinned: &BTreeSet<(ShardId, u64)>) {
        let held = retention.backups.iter().filter_map(|backup| backup.checkpoints.get(&shard).copied());
        let held = held.chain(pinned.range((shard, 0)..(shard, first)).map(|(_, number)| *number));
        let kept = Vec::from_iter(held.filter(|number| *number < first).chain([first]).collect::<BTreeSet<u64>>());
        // The old checkpoints, by the kept ones before and behind them.
        let mut gaps: BTreeMap<(Option<u64>, u64), Vec<u64>> = BTreeMap::new();
        for number in self.listed_checkpoints(shard, first).await {
            if let Err(place) = kept.binary_search(&number) {
                gaps.entry((kept[..place].last().copied(), kept[place])).or_default().push(number);
            }
        }

        let mut wanted: BTreeSet<u64> = gaps.keys().flat_map(|(before, behind)| before.iter().chain([behind])).copied().collect();
        wanted.extend(sample(&kept, retention.floor_ms).chain([first]));
        let (mut unread, mut from) = (BTreeSet::new(), 0);
        for number in kept {
            if wanted.contains(&number) && !self.read_kept(shard, from, number).await {
                unread.insert(number);
            }
            from = number + 1;
        }
        while self.reads_ahead && self.read_kept(shard, from, from).await {
            from += 1;
        }

        for ((before, behind), old) in gaps {
            let unread_before = before.filter(|before| unread.contains(before));
            let obstacle = if unread.contains(&behind) { Some(behind) } else { self.remove_checkpoints(shard, old, unread_before).await };
            if let Some(number) = obstacle {
                let backup = retention.backups.iter().find(|backup| backup.checkpoints.get(&shard) == Some(&number));
                let wait = "wait until a later checkpoint is older than the retention";
                let remedy = backup.map_or(wait.to_owned(), |backup| format!("delete the backup {}", backup.name));
                self.note_lost(shard, number, &remedy);
            }
        }
    }

    fn note_lost(&self, shard: ShardId, number: u64, remedy: &str) {
        self.obstacles.note_lost(&self.source.checkpoint_key(shard, number), "the files that it might name stay", remedy);
    }

    /// The numbers of a shard's checkpoint documents before `end`.
    async fn listed_checkpoints(&self, shard: ShardId, end: u64) -> Vec<u64> {
        let Source { client, at } = &self.source;
        let (mut pages, mut numbers) = (client.pages(&at.place, at.path.checkpoint_prefix(at.incarnation, shard), None), Vec::new());
        while let Some(page) = pages.next().await {
            for object in page {
                match at.path.parse(&object.key) {
                    Ok(Name::Checkpoint(_, _, number)) if number >= end => return numbers,
                    Ok(Name::Checkpoint(_, _, number)) => numbers.push(number),
                    _ => {}
                }
            }
        }
        numbers
    }

    /// Notes the files of a checkpoint, which is the first kept one from `from` on. Returns whether it can be read.
    async fn read_kept(&mut self, shard: ShardId, from: u64, number: u64) -> bool {
        if number == NONE_KEPT {
            self.settle(shard, from, GONE_CHECKPOINTS_MAX);
            return true;
        }
        let Object::Whole(document) = self.source.checkpoint(shard, number).await else { return false };
        self.named.extend(document.files.iter().map(|file| file.object));
        self.settle(shard, from, number);
        true
    }

    fn settle(&mut self, shard: ShardId, first: u64, last: u64) {
        self.settled.insert(checkpoint_tag(shard, first), checkpoint_tag(shard, last));
    }

    /// Removes the files that only old checkpoints name, and then the document that names them. `unread` is the kept checkpoint before them, if
    /// it cannot be read. Returns that one if something stays for its sake.
    async fn remove_checkpoints(&mut self, shard: ShardId, old: Vec<u64>, unread: Option<u64>) -> Option<u64> {
        let (mut removed, mut obstacle) = (BTreeSet::new(), None);
        for number in old {
            let key = self.source.checkpoint_key(shard, number);
            let mut files = match self.source.checkpoint(shard, number).await {
                Object::Whole(document) => document.files,
                Object::Damaged => {
                    self.damaged.push(key);
                    continue;
                }
                // Another sweep was here, or the list is old.
                Object::Absent => continue,
            };
            files.retain(|file| !self.named.contains(&file.object));
            let later_tags = unread.map(|unread| checkpoint_tag(shard, unread + 1)..=checkpoint_tag(shard, number));
            if later_tags.is_some_and(|later| files.iter().any(|file| !later.contains(&file.object.tag()))) {
                obstacle = unread;
                continue;
            }
            files.retain(|file| removed.insert(file.object));
            let keys =
                Vec::from_iter(files.iter().map(|file| self.source.key(Name::File(self.source.at.incarnation, file.object, file.kind()))));
            self.remove(&keys).await;
            self.remove(&[key]).await;
        }
        obstacle
    }

    /// Removes the log objects in `start..end` that no backup holds.
    async fn sweep_log(&self, life: LifeId, start: u64, end: u64, held: &LogRanges) {
        let Source { client, at } = &self.source;
        let after = start.checked_sub(1).map(|seq| self.source.log_key(life, seq));
        let mut pages = client.pages(&at.place, at.path.log_prefix(at.incarnation, life), after);
        while let Some(page) = pages.next().await {
            let mut keys: Vec<String> = page.into_iter().map(|object| object.key).collect();
            // Keys are in the order of numbers.
            let is_last = keys.last() >= Some(&self.source.log_key(life, end));
            keys.retain(|key| matches!(at.path.parse(key), Ok(Name::Log(_, _, seq)) if seq < end && !held.contains(life, seq)));
            self.remove(&keys).await;
            if is_last {
                break;
            }
        }
    }

    /// Whether it is a file of an attempt whose number another checkpoint took, or of an old checkpoint whose document is lost.
    fn is_unnamed_file(&self, name: Name) -> bool {
        let is_settled = |tag: u64| self.settled.range(..=tag).next_back().is_some_and(|(_, last)| tag <= *last);
        matches!(name, Name::File(_, object, _) if is_settled(object.tag()) && !self.named.contains(&object))
    }

    pub(super) async fn remove_listed(&self, prefix: String, is_garbage: impl Fn(Name) -> bool) {
        let Source { client, at } = &self.source;
        let mut pages = client.pages(&at.place, prefix, None);
        while let Some(page) = pages.next().await {
            let keys: Vec<String> =
                page.into_iter().map(|object| object.key).filter(|key| at.path.parse(key).is_ok_and(&is_garbage)).collect();
            self.remove(&keys).await;
        }
    }

    async fn remove(&self, keys: &[String]) {
        let remove = |key| async move {
            let done = self.source.client.ask(&self.source.at.place, Request::Delete { key }).await;
            self.removed.update(|count| *count += u64::from(done.is_some()));
        };
        join_all(keys.iter().cloned().map(remove)).await;
    }
}

/// A few of the kept checkpoints, of which there is at least one.
fn sample(kept: &[u64], floor_ms: u64) -> impl Iterator<Item = u64> {
    let Digest([high, low, ..]) = Digest::of(&floor_ms.to_be_bytes());
    kept.iter().copied().cycle().skip((usize::from(high) * 256 + usize::from(low)) % kept.len()).take(SAMPLED_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_lists_none_of_the_log_that_later_backups_hold() {
        let life = LifeId(1);
        let log = |backups: Range<u64>, first| {
            let mut held = LogRanges::default();
            backups.for_each(|day| held.insert(life, (day * 86_400, day * 86_400 + 3_599), 0));
            KeptLog { firsts: [(life, first)].into(), held }
        };
        assert_eq!(log(1..365, NONE_KEPT).freed_since(&log(0..365, NONE_KEPT), life), 0..3_600);
        assert_eq!(log(1..365, 100).freed_since(&log(0..365, 100), life), 0..100);
        assert_eq!(log(1..365, 9_000).freed_since(&log(0..365, 5_000), life), 0..9_000);
    }
}
