//! Walks through everything that one incarnation names: documents, the files of each checkpoint, every log object, and then the segments.

use super::{
    Depth, RowDecoder, SEGMENTS_FILE, SegmentRow,
    listing::Names,
    objects::{self, Expected},
    segments::{Rows, kept_after},
};
use crate::{
    Entry, Place,
    format::{
        documents::{Backup, CheckpointDocument, ParentReference},
        layout::{LifeId, Name},
        log_object::{self, Footer, LogPlace},
        segment,
    },
    limits::SURVEY_CALLS_MAX,
    read::survey::{IncarnationSurvey, LogCursor, LogItem, Source},
    store::{Range, Request, Response},
    task::Object,
};
use bytes::Bytes;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{IncarnationId, ShardId, rfc3339};

/// What walks have found, beside the damage that their reader notes.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) named: Names,
    pub(super) missing: BTreeSet<String>,
    pub(super) misdated: BTreeMap<String, String>,
    /// The damaged and missing segments of each backup, by its incarnation and moment.
    pub(super) lost_segments: BTreeMap<(IncarnationId, u64), Vec<Name>>,
    /// What earlier passes have named. Their bytes are not read again.
    pub(super) named_before: Names,
}

impl Findings {
    /// Checks those of these objects that this pass has not named yet.
    pub(super) async fn check_new(&mut self, source: &Source, depth: Depth, mut expected: Vec<Expected>) {
        expected.retain(|object| self.named.insert(object.name));
        let (known, new): (Vec<_>, Vec<_>) = expected.into_iter().partition(|object| self.named_before.contains(object.name));
        self.missing.extend(objects::check(source, Depth::Sizes, &known).await);
        self.missing.extend(objects::check(source, depth, &new).await);
    }

    /// Whether an object is missing, or among those that the client found damaged.
    pub(super) fn is_lost(&self, damaged: &BTreeMap<(Place, String), String>, at: &ParentReference, name: Name) -> bool {
        let key = at.path.key(name);
        self.missing.contains(&key) || damaged.contains_key(&(at.place.clone(), key))
    }

    /// All that this pass and the earlier ones have named.
    pub(super) fn take_all_named(&mut self) -> Names {
        let mut all = std::mem::take(&mut self.named);
        for name in std::mem::take(&mut self.named_before).iter() {
            all.insert(name);
        }
        all
    }
}

pub(super) struct Walk<'a> {
    source: Source,
    found: &'a IncarnationSurvey,
    findings: &'a mut Findings,
    depth: Depth,
    decoder: RowDecoder,
    rows: Rows,
    /// The index of the oldest kept checkpoint of each shard.
    oldest: BTreeMap<ShardId, u64>,
    /// The index of each checkpoint of a backup.
    backup_bases: BTreeMap<(ShardId, u64), u64>,
}

impl<'a> Walk<'a> {
    pub(super) fn new(
        source: Source,
        found: &'a IncarnationSurvey,
        findings: &'a mut Findings,
        depth: Depth,
        decoder: RowDecoder,
    ) -> Walk<'a> {
        Walk { source, found, findings, depth, decoder, rows: Rows::default(), oldest: BTreeMap::new(), backup_bases: BTreeMap::new() }
    }

    pub(super) async fn run(mut self) {
        let (found, incarnation) = (self.found, self.source.at.incarnation);
        let Some(newest) = found.newest() else { return };
        for name in (0..=newest.number).map(|number| Name::Cluster(incarnation, number)).chain([Name::Beat(incarnation)]) {
            self.findings.named.insert(name);
        }
        for object in newest.retention.iter().flat_map(|kept| kept.backup_objects()) {
            self.findings.named.insert(Name::Backup(incarnation, object));
        }
        for shard in &newest.shards {
            self.walk_checkpoints(shard.shard).await;
        }
        let held = found.all_held_log();
        for (life, seq) in held.objects() {
            self.check_log(LogPlace { incarnation, life, seq }, None).await;
        }
        let mut lives = self.source.lives_since(found, 0, 0).await;
        // A late upload of a forgotten life would make all its earlier objects seem lost.
        if lives.iter().any(|life| newest.may_have_forgotten(*life)) {
            let counting = self.source.lives_since(found, newest.first_document(), 0).await;
            lives.retain(|life| counting.contains(life) || !newest.may_have_forgotten(*life));
        }
        for life in lives {
            self.walk_log(life).await;
        }
        let needed = self.rows.needed(newest.floor_ms());
        let segments = needed.into_iter().map(|row| Expected { name: row.name, size: row.size, crc32: None }).collect();
        self.check_new(segments).await;
        let damaged = self.source.client.damaged();
        for (backup_ms, name) in self.rows.of_backups() {
            if self.findings.is_lost(&damaged, &self.source.at, name) {
                self.findings.lost_segments.entry((incarnation, backup_ms)).or_default().push(name);
            }
        }
    }

    async fn check_new(&mut self, expected: Vec<Expected>) {
        self.findings.check_new(&self.source, self.depth, expected).await;
    }

    async fn walk_checkpoints(&mut self, shard: ShardId) {
        let (found, first) = (self.found, self.source.first_checkpoint(self.found, shard).await);
        let end = self.source.checkpoints_end(found, shard, first).await;
        for batch in (first..end).step_by(SURVEY_CALLS_MAX) {
            let numbers = batch..end.min(batch + SURVEY_CALLS_MAX as u64);
            let read = join_all(numbers.clone().map(|number| self.source.checkpoint(shard, number))).await;
            for (number, object) in numbers.zip(read) {
                match object {
                    Object::Whole(document) => {
                        self.oldest.entry(shard).or_insert(document.at.index);
                        self.check_checkpoint(&document, true).await;
                    }
                    Object::Damaged => {}
                    Object::Absent => self.findings.missing.extend([self.source.checkpoint_key(shard, number)]),
                }
            }
        }
        let mut of_backups = found.held_numbers(shard, u64::MAX);
        of_backups.retain(|number| !(first..end).contains(number));
        for number in of_backups {
            match self.source.checkpoint(shard, number).await {
                Object::Whole(document) => self.check_checkpoint(&document, false).await,
                Object::Damaged => {}
                Object::Absent => self.findings.missing.extend([self.source.checkpoint_key(shard, number)]),
            }
        }
    }

    /// One that is not kept for the window counts only for the backups that hold it.
    async fn check_checkpoint(&mut self, document: &CheckpointDocument, is_kept: bool) {
        let (shard, number) = (document.shard, document.number);
        self.findings.named.insert(Name::Checkpoint(document.incarnation, shard, number));
        let backups = self.found.backups().iter().filter(|backup| backup.checkpoints.get(&shard) == Some(&number));
        let mut needed_by: Vec<Option<u64>> = backups.map(|backup| Some(backup.time_ms)).collect();
        if !needed_by.is_empty() {
            self.backup_bases.insert((shard, number), document.at.index);
        }
        needed_by.extend(is_kept.then_some(None));
        let rows_file = document.files.iter().find(|file| file.name == SEGMENTS_FILE).map(|file| Expected::of_file(&self.source, file));
        if let Some(file) = rows_file {
            let of_frame = self.decoder.of_frame;
            let decode = move |response: Response| {
                segment::frames(&response.into_bytes()).map(|frames| frames.into_iter().filter_map(of_frame).collect::<Vec<SegmentRow>>())
            };
            let read = self.source.client.read(&self.source.at.place, Request::get(self.source.key(file.name)), decode).await;
            let rows = read.whole().unwrap_or_default();
            needed_by.into_iter().for_each(|backup_ms| self.rows.add(backup_ms, shard, rows.iter().copied()));
        }
        let files = document.files.iter().map(|file| Expected::of_file(&self.source, file)).collect();
        self.check_new(files).await;
    }

    async fn walk_log(&mut self, life: LifeId) {
        let first = self.source.first_log(self.found, life).await;
        let mut cursor = LogCursor::new(self.source.clone(), life, first, Range::All);
        while !cursor.is_over() {
            let items = cursor.next_batch().await;
            for item in items {
                match item {
                    LogItem::Whole(footer, bytes) => self.check_log(footer.at, Some(bytes)).await,
                    LogItem::Damaged(_) => {}
                    LogItem::Missing(seqs) => self.findings.missing.extend(seqs.map(|seq| self.source.log_key(life, seq))),
                }
            }
        }
        if let Some(end) = cursor.end() {
            self.check_seal(life, end).await;
        }
    }

    /// Looks for the objects that the seal of a life counts from `end` on.
    async fn check_seal(&mut self, life: LifeId, end: u64) {
        let found = self.found;
        // Without the newest document, a trimmed log looks like a lost one.
        let Some(newest) = found.newest().filter(|_| !found.is_newest_lost) else { return };
        let Some(seal) = newest.seals().into_iter().find(|seal| seal.life == life && end < seal.objects) else { return };
        // A seal stays after retention has dropped its life.
        if !self.source.lives_since(found, newest.first_document(), 0).await.contains(&life) {
            return;
        }
        for batch in (end..seal.objects).step_by(SURVEY_CALLS_MAX) {
            let seqs = batch..seal.objects.min(batch + SURVEY_CALLS_MAX as u64);
            let read = join_all(seqs.clone().map(|seq| self.source.footer(life, seq))).await;
            for (seq, object) in seqs.zip(read) {
                match object {
                    Object::Whole(footer) => self.check_log(footer.at, None).await,
                    Object::Damaged => {}
                    Object::Absent => self.findings.missing.extend([self.source.log_key(life, seq)]),
                }
            }
        }
    }

    /// Checks every run of a log object. It is read again where `bytes` do not decode.
    async fn check_log(&mut self, at: LogPlace, bytes: Option<Bytes>) {
        let key = self.source.log_key(at.life, at.seq);
        self.findings.named.insert(Name::Log(at.incarnation, at.life, at.seq));
        let read = match bytes.and_then(|bytes| log_object::decode(&bytes, at).ok()) {
            Some(decoded) => Object::Whole(decoded),
            None => {
                let decode = move |response: Response| log_object::decode(&response.into_bytes(), at).map_err(|error| error.to_string());
                self.source.client.read(&self.source.at.place, Request::get(key.clone()), decode).await
            }
        };
        match read {
            Object::Whole((footer, runs)) => {
                self.take_rows(&footer, &runs);
                if self.depth == Depth::Bytes {
                    self.check_dates(key, &runs);
                }
            }
            Object::Damaged => {}
            Object::Absent => self.findings.missing.extend([key]),
        }
    }

    /// A restore cuts by the dates of entries, so it leaves out a write that is dated later than its payload says.
    fn check_dates(&mut self, key: String, runs: &[Vec<Entry>]) {
        let hlc_of = self.decoder.hlc_of;
        let times = runs.iter().flatten().filter_map(|entry| Some((hlc_of(&entry.payload)?.millis(), entry.hlc.millis())));
        let late = times.filter(|(written_ms, dated_ms)| written_ms < dated_ms);
        if let Some((from_ms, until_ms)) = late.reduce(|all, one| (all.0.min(one.0), all.1.max(one.1))) {
            let what = format!("a restore to a time from {} until {} may lack writes", rfc3339(from_ms), rfc3339(until_ms));
            self.findings.misdated.insert(key, what);
        }
    }

    /// Takes the segment rows that the entries of an object write, for the window and for the backups that replay them.
    fn take_rows(&mut self, footer: &Footer, runs: &[Vec<Entry>]) {
        let of_entry = self.decoder.of_entry;
        for (run, entries) in footer.runs.iter().zip(runs) {
            let after = kept_after(self.found, run.shard, self.oldest.get(&run.shard).copied());
            for entry in entries {
                let rows = of_entry(&entry.payload);
                if rows.is_empty() {
                    continue;
                }
                let base_of = |backup: &Backup| self.backup_bases.get(&(run.shard, *backup.checkpoints.get(&run.shard)?)).copied();
                let replays =
                    |backup: &&Backup| entry.hlc.millis() <= backup.time_ms && base_of(backup).is_some_and(|base| base < entry.index);
                let backups = self.found.backups().iter().filter(replays).map(|backup| Some(backup.time_ms));
                for backup_ms in backups.chain((entry.index > after).then_some(None)) {
                    self.rows.add(backup_ms, run.shard, rows.iter().copied());
                }
            }
        }
    }
}
