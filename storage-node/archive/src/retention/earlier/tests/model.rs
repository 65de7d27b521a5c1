//! A cluster without nodes. It writes an archive day by day, and notes for each state the objects that rebuild it: the oracle of the tests.

use crate::{
    Call, Cut, TaskEvent,
    format::{
        documents::{
            Backup, CheckpointDocument, ClusterDocument, Document, FileDocument, LifeDocument, Lifetime, Origin, OwnedIncarnation, Owner,
            Retention, ShardDocument, SplitFrom, TableDocument,
        },
        layout::{LifeId, Name, ObjectId, checkpoint_tag},
        segment::SegmentWriter,
    },
    retention::{EarlierOrders, EarlierSwept, EarlierTrim, Horizon, Review, Subject, Sweep},
    store::{PerMille, Request, SimulatedObjects},
    testing::{World, at, entry, layout, owner, place},
    verify::{RowDecoder, SEGMENTS_FILE, SegmentRow},
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{ArchiveEpoch, FeatureLevel, Hlc, IncarnationId, ShardId, StoreId, TableId};

pub(super) const DAY_MS: u64 = 24 * 3_600_000;
pub(super) const RETENTION_DAYS: u64 = 8;
pub(super) const DECODER: RowDecoder =
    RowDecoder { hlc_of: |_| None, of_entry: |payload| row(payload).into_iter().collect(), of_frame: row };

/// The contents of every file and segment. A tablet has eight files and up to twenty segments, and replaces one of each a day.
static DATA: [u8; 2 << 20] = [0; 2 << 20];

/// A row is its key and when it was detached.
fn row(text: &[u8]) -> Option<SegmentRow> {
    let (key, detached_ms) = str::from_utf8(text).ok()?.split_once(' ')?;
    Some(SegmentRow { name: layout().parse(key).ok()?, size: DATA.len() as u64, detached: Hlc::from_millis(detached_ms.parse().ok()?) })
}

#[derive(Clone, Default)]
pub(super) struct Tablet {
    pub(super) at: Cut,
    pub(super) checkpoints: u64,
    files: Vec<FileDocument>,
    /// With the time at which each was attached.
    segments: Vec<(Name, Hlc)>,
    /// Its last checkpoint, the files of that, and the log since.
    recipe: Vec<Name>,
}

/// The cluster at one moment.
#[derive(Clone)]
pub(super) struct State {
    pub(super) ms: u64,
    pub(super) document: ClusterDocument,
    pub(super) tablets: BTreeMap<ShardId, Tablet>,
}

impl State {
    pub(super) fn needs(&self) -> impl Iterator<Item = Name> {
        self.tablets.values().flat_map(|tablet| tablet.recipe.iter().copied().chain(tablet.segments.iter().map(|(name, _)| *name)))
    }
}

pub(super) struct Model {
    pub(super) world: World,
    pub(super) now: State,
    /// The end of each day since the floor.
    pub(super) days: Vec<State>,
    pub(super) backups: BTreeMap<String, State>,
    pub(super) orders: EarlierOrders,
    swept: EarlierSwept,
    /// The requests of the last pass over earlier incarnations.
    pub(super) requests: Vec<Request>,
    /// Those of the last trim.
    pub(super) obstacles: Vec<String>,
    /// Own segments that left their tablets, with the times at which they came and left.
    detached: Vec<(Name, Hlc, Hlc)>,
    seq: u64,
    objects: u64,
}

impl Model {
    pub(super) fn new() -> Model {
        let (world, shards) = (World::new(&[(1, None)]), [0, 1].map(|ordinal| ShardId::derive(1, 0, ordinal)));
        world.put_cluster(1, None, &[1], &shards.map(|shard| (shard.0, None, Vec::new())));
        let mut document = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
        document.tables.push(TableDocument::default());
        document.raise_level(FeatureLevel::NEWEST);
        world.put(Name::Cluster(document.incarnation, 0), document.encode());
        let now = State { ms: 100 * DAY_MS, document, tablets: shards.map(|shard| (shard, Tablet::default())).into() };
        let (days, backups, orders, swept, requests, obstacles, detached) = Default::default();
        Model { world, now, days, backups, orders, swept, requests, obstacles, detached, seq: 0, objects: 0 }
    }

    pub(super) fn id(&self) -> IncarnationId {
        self.now.document.incarnation
    }

    pub(super) fn serve(&self, mut step: impl FnMut(TaskEvent) -> Vec<Call>) {
        let mut calls = step(TaskEvent::Tick);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(step(TaskEvent::Answered { id, answered: self.world.bucket.answer(0, request).result }));
        }
    }

    pub(super) fn publish(&mut self) {
        self.now.document.number += 1;
        self.now.document.forget_gone();
        let stored = ClusterDocument { retention: self.now.document.retention.clone().map(Retention::stored), ..self.now.document.clone() };
        self.world.put(Name::Cluster(self.id(), stored.number), stored.encode());
    }

    /// Eight log objects. Checkpoints follow the first; then each tablet freezes a segment, and gives its oldest up.
    pub(super) fn live_a_day(&mut self, has_checkpoints: bool) {
        let (id, life) = (self.id(), self.now.document.lives[0].life);
        for turn in 0..8 {
            self.now.ms += DAY_MS / 8;
            let (mut runs, ms) = (Vec::new(), self.now.ms);
            for (shard, tablet) in &mut self.now.tablets {
                tablet.at = Cut { fork_epoch: 0, index: tablet.at.index + 1, term: 1, hlc: Hlc::from_millis(ms) };
                let mut payload = "write".to_owned();
                if turn == 2 {
                    let name = Name::Segment(id, *shard, tablet.at.index, ObjectId(1));
                    self.world.put(name, Bytes::from_static(&DATA));
                    tablet.segments.push((name, tablet.at.hlc));
                    payload = format!("{} 0", layout().key(name));
                } else if turn == 3 && tablet.segments.len() > 20 {
                    let (name, attached) = tablet.segments.remove(0);
                    self.detached.extend(matches!(name, Name::Segment(of, ..) if of == id).then_some((name, attached, tablet.at.hlc)));
                    payload = format!("{} {ms}", layout().key(name));
                }
                tablet.recipe.push(Name::Log(id, life, self.seq));
                runs.push((shard.0, 0, vec![entry(tablet.at.index, ms, &payload)]));
            }
            self.world.put_log(id.0, life.0, self.seq, &runs);
            self.seq += 1;
            if turn == 0 && has_checkpoints {
                runs.iter().for_each(|(shard, ..)| self.checkpoint(ShardId(*shard)));
            }
        }
        self.days.push(self.now.clone());
    }

    fn checkpoint(&mut self, shard: ShardId) {
        let (incarnation, tablet) = (self.id(), self.now.tablets.get_mut(&shard).expect("it serves"));
        let number = tablet.checkpoints;
        let mut upload = |name: &str, bytes: Bytes, crc32| {
            self.objects += 1;
            let object = ObjectId((u128::from(self.objects) << 64) | u128::from(checkpoint_tag(shard, number)));
            let file = FileDocument { name: name.to_owned(), object, size: bytes.len() as u64, crc32 };
            self.world.put(Name::File(incarnation, object, file.kind()), bytes);
            file
        };
        tablet.files.truncate(7);
        while tablet.files.len() < 8 {
            tablet.files.insert(0, upload("1.sst", Bytes::from_static(&DATA), 0));
        }
        let (mut files, mut rows) = (tablet.files.clone(), SegmentWriter::default());
        for (name, _) in &tablet.segments {
            rows.add(format!("{} 0", layout().key(*name)).as_bytes());
        }
        if !tablet.segments.is_empty() {
            let rows = rows.finish();
            files.push(upload(SEGMENTS_FILE, rows.clone(), crc32fast::hash(&rows)));
        }
        let name = Name::Checkpoint(incarnation, shard, number);
        tablet.recipe = files.iter().map(|file| Name::File(incarnation, file.object, file.kind())).chain([name]).collect();
        tablet.checkpoints += 1;
        let document = CheckpointDocument { incarnation, shard, number, at: tablet.at, source: String::new(), files, manifest: None };
        self.world.put(name, document.encode());
    }

    pub(super) fn restart(&mut self) {
        self.now.document.lives[0].life.0 += 1;
        self.seq = 0;
        self.publish();
    }

    /// The child needs none of its parent's own segments, and shares the inherited ones.
    pub(super) fn split(&mut self) {
        let (id, parent) = (self.id(), self.now.document.shards[0].clone());
        let mut tablet = Tablet { checkpoints: 0, files: Vec::new(), ..self.now.tablets[&parent.shard].clone() };
        tablet.segments.retain(|(name, _)| !matches!(name, Name::Segment(of, ..) if *of == id));
        let (shard, split_from) = (ShardId::derive(id.0, 0, 1_000), Some(SplitFrom { shard: parent.shard, is_finished: true }));
        let start = Cut { hlc: Hlc::from_millis(self.now.ms + 1), ..tablet.at };
        self.now.document.shards.push(ShardDocument { shard, origin: None, start, split_from, ..parent });
        self.now.tablets.insert(shard, tablet);
        self.publish();
    }

    /// Replaces the named table.
    pub(super) fn load(&mut self) {
        let (id, State { ms, document, tablets }) = (self.id(), &mut self.now);
        let table = TableId(document.tables.last().map_or(0, |last| last.table.0) + 1);
        document.tables.iter_mut().skip(1).for_each(|old| old.lifetime.until_ms = old.lifetime.until_ms.or(Some(*ms + 1)));
        tablets.retain(|shard, _| shard.table_in(id) == Some(TableId::DEFAULT));
        let lifetime = Lifetime { since_ms: Some(*ms + 1), until_ms: None };
        document.tables.push(TableDocument { table, name: "loaded".to_owned(), lifetime, ..TableDocument::default() });
        let (shard, start) = (ShardId::derive(id.0, table.0, 0), Cut { fork_epoch: 0, index: 5, term: 1, hlc: Hlc::from_millis(*ms) });
        document.shards.push(ShardDocument { shard, table, origin: None, start, ..document.shards[0].clone() });
        tablets.insert(shard, Tablet { at: start, ..Tablet::default() });
        self.checkpoint(shard);
        self.publish();
    }

    /// The first state of an incarnation that continues `from`.
    pub(super) fn child_of(&self, from: &State, incarnation: IncarnationId) -> State {
        let (old, mut shards, mut tablets) = (&from.document, Vec::new(), BTreeMap::new());
        for (ordinal, of) in (0..).zip(old.shards.iter().filter(|of| from.tablets.contains_key(&of.shard))) {
            let (shard, tablet) = (ShardId::derive(incarnation.0, of.table.0, ordinal), &from.tablets[&of.shard]);
            let origin = Some(Origin { shard: of.shard, cut: tablet.at });
            shards.push(ShardDocument { shard, origin, start: Cut::default(), split_from: None, ..of.clone() });
            tablets.insert(shard, Tablet { checkpoints: 0, files: Vec::new(), ..tablet.clone() });
        }
        let tables = old.tables.iter().filter(|table| table.lifetime.contains(from.ms)).cloned().collect();
        let (parent, lives) = (Some(at(old.incarnation.0)), vec![LifeDocument { life: LifeId(1), store: StoreId(1) }]);
        let document = ClusterDocument { incarnation, number: 0, parent, shards, lives, tables, retention: None, ..old.clone() };
        State { ms: self.now.ms, document, tablets }
    }

    pub(super) fn restore(&mut self, from: &State) {
        let id = IncarnationId(self.id().0 + 1);
        (self.now, self.seq, self.detached) = (self.child_of(from, id), 0, Vec::new());
        self.swept = EarlierSwept::default();
        let listed = |one| OwnedIncarnation { id: IncarnationId(one), parent: None, retired: one < id.0 };
        self.world.put_owner(&Owner { incarnations: (1..=id.0).map(listed).collect(), ..owner(id) });
        self.world.put(Name::Cluster(id, 0), self.now.document.encode());
    }

    /// Begins a new archive at a path that has only the segments of the old one.
    pub(super) fn abandon(&mut self) {
        let others = self.world.bucket.keys().into_iter().filter(|key| !matches!(layout().parse(key), Ok(Name::Segment(..))));
        others.for_each(|key| self.world.bucket.tamper(&key, |_| None));
        (self.days, self.backups, self.swept, self.seq) = Default::default();
        let State { ms, document, tablets } = &mut self.now;
        (document.number, document.parent, document.retention) = (0, None, None);
        document.set_archive_epoch(ArchiveEpoch(1));
        let start = Cut { hlc: Hlc::from_millis(*ms), ..Cut::default() };
        document.shards.iter_mut().for_each(|shard| (shard.origin, shard.start) = (None, start));
        tablets.values_mut().for_each(|tablet| (tablet.checkpoints, tablet.files) = (0, Vec::new()));
        let listed = OwnedIncarnation { id: self.id(), parent: None, retired: false };
        self.world.put_owner(&Owner { incarnations: vec![listed], ..owner(self.id()) });
        self.world.put(Name::Cluster(self.id(), 0), self.now.document.encode());
    }

    pub(super) fn back_up(&mut self, name: &str) {
        let checkpoints = self.now.tablets.iter().map(|(shard, tablet)| (*shard, tablet.checkpoints - 1)).collect();
        let backup = Backup { name: name.to_owned(), time_ms: self.now.ms, recorded_ms: self.now.ms, checkpoints, ..Backup::default() };
        self.now.document.retention.get_or_insert_default().record(&backup).expect("it is new");
        let mut moving = Review::moving_backups(place(), layout(), &self.now.document);
        self.serve(|event| moving.step(0, event));
        self.now.document.retention = moving.finished();
        self.publish();
        self.backups.insert(name.to_owned(), self.now.clone());
    }

    pub(super) fn release(&mut self, name: &str) {
        self.orders.released.extend(self.backups.remove(name).map(|state| (state.ms, name.to_owned())));
        self.now.document.retention.get_or_insert_default().backups.retain(|backup| backup.name != name);
        self.publish();
    }

    /// What the nodes do for one order to trim.
    pub(super) fn trim(&mut self, floor_ms: u64) {
        self.days.retain(|day| day.ms >= floor_ms);
        let mut document = self.now.document.clone();
        document.retention.get_or_insert_default().gone.clear();
        let mut review = Review::new(Subject { place: place(), layout: layout(), document, floor_ms, pinned: BTreeMap::new() });
        self.serve(|event| review.step(0, event));
        let (last, found) = (self.now.document.retention.take().unwrap_or_default(), review.finished().expect("all is answered"));
        let kept = last.after_review(&found).expect("no backup was recorded meanwhile");
        let mut sweep = Sweep::new(place(), layout(), self.id(), &kept);
        self.now.document.retention = Some(kept);
        self.now.document.include_ended(&review.reviewed().expect("all is answered"));
        self.publish();
        self.serve(|event| sweep.step(0, event));
        let horizon = Horizon::of(&self.now.document);
        for (name, ..) in self.detached.extract_if(.., |(_, attached, detached)| !horizon.needs(*attached, *detached)) {
            self.world.bucket.tamper(&layout().key(name), |_| None);
        }
        self.obstacles = [review.obstacles(), sweep.obstacles(), self.trim_earlier()].concat();
    }

    /// Returns the obstacles.
    pub(super) fn trim_earlier(&mut self) -> Vec<String> {
        for _ in 0..4 {
            let (swept, mut requests) = (self.swept.clone(), Vec::new());
            let mut trim = EarlierTrim::new(at(self.id().0), self.now.document.clone(), self.orders.clone(), swept, self.now.ms, DECODER);
            let before = self.world.bucket.keys().len();
            self.serve(|event| {
                let calls = trim.step(0, event);
                requests.extend(calls.iter().map(|call| call.request.clone()));
                calls
            });
            let outcome = trim.finished().expect("all is answered");
            (self.swept, self.requests) = (outcome.swept, requests);
            let Some(proposal) = outcome.proposal else { return outcome.obstacles };
            assert_eq!(self.world.bucket.keys().len(), before, "nothing is deleted before it is agreed");
            self.now.document.retention.get_or_insert_default().earlier = proposal;
            self.publish();
        }
        panic!("the remains do not settle: {:?}", self.now.document.retention)
    }

    /// The objects of all kept days and backups.
    pub(super) fn needed(&self) -> BTreeSet<Name> {
        self.days.iter().chain(self.backups.values()).flat_map(State::needs).collect()
    }
}
