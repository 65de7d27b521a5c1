//! Weeks of overwrites with a retention of seven days and a backup and a new table every night, through the real checkpoint, review, sweep, planner and verifier.

use super::{tests::run, *};
use crate::{
    Call, Cut, Entry, TaskEvent,
    format::{
        documents::{
            Backup, BackupRefusal, CheckpointDocument, ClusterDocument, Document, Lifetime, Retention, ShardDocument, TableDocument,
        },
        layout::{LifeId, Name, ObjectId},
        log_object,
    },
    limits::PART_BYTES,
    read::survey::Survey,
    restore::{Head, Heads, Options, Plan, PlanError, Planned, RunPlace, Target, plan},
    store::{PerMille, SimulatedObjects},
    testing::{INCARNATION, World, at, entry, layout, place},
    verify::{Depth, Report, RowDecoder, Verifier},
    write::checkpoint::{Checkpoint, CheckpointEffect, CheckpointEvent, CheckpointRequest, LocalFile},
};
use bytes::Bytes;
use std::{collections::BTreeMap, io::Write};
use strata_base::{FeatureLevel, ShardId, TableId};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Nobody writes to this shard after the first day, but it goes on agreeing on documents: entries that repeat its last HLC.
const IDLE: u64 = 3;

/// A key is a file of its shard, and its value the payload that wrote it last.
type State = BTreeMap<String, Bytes>;

fn apply<'a>(mut state: State, entries: impl Iterator<Item = &'a Entry>) -> State {
    state.extend(
        entries.filter(|entry| !entry.payload.is_empty()).map(|entry| (format!("{}.sst", entry.index % 20), entry.payload.clone())),
    );
    state
}

struct Cluster {
    world: World,
    newest: ClusterDocument,
    logs: BTreeMap<u64, Vec<Entry>>,
    checkpoints: BTreeMap<u64, CheckpointDocument>,
    hour: u64,
    seq: u64,
    attempts: u128,
}

impl Cluster {
    fn of_days(days: u64) -> Cluster {
        Cluster::upgraded(days, days / 2)
    }

    /// Records move to objects of their own from one of the days on.
    fn upgraded(days: u64, upgrade_day: u64) -> Cluster {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[1, 2, IDLE].map(|shard| (shard, None, Vec::new())));
        let newest = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
        let mut cluster = Cluster { world, newest, logs: BTreeMap::new(), checkpoints: BTreeMap::new(), hour: 0, seq: 0, attempts: 0 };
        (0..upgrade_day * 24).for_each(|_| cluster.run_hour());
        cluster.newest.raise_level(FeatureLevel::BACKUP_OBJECTS);
        (upgrade_day * 24..days * 24).for_each(|_| cluster.run_hour());
        cluster.trim();
        cluster
    }

    fn run_hour(&mut self) {
        if self.hour % 24 == 5 {
            self.replace_table();
        }
        let shards = shards_at(self.hour * HOUR_MS);
        let runs: Vec<_> = shards.iter().copied().map(|shard| (shard, 0, vec![self.write(shard, 1), self.write(shard, 2)])).collect();
        self.world.put_log(1, self.newest.lives[0].life.0, self.seq, &runs);
        (self.hour, self.seq) = (self.hour + 1, self.seq + 1);
        if self.hour.is_multiple_of(31) {
            self.upload(1, false);
        }
        if self.hour.is_multiple_of(6) {
            shards.into_iter().for_each(|shard| self.upload(shard, true));
        }
        if self.hour % 24 == 8 {
            self.back_up();
        }
        if self.hour.is_multiple_of(21) {
            self.trim();
        }
        if self.hour.is_multiple_of(107) {
            (self.newest.lives[0].life, self.seq) = (LifeId(self.hour), 0);
            self.publish();
        }
    }

    /// The table of the day takes the place of yesterday's, which leaves entries behind its last checkpoint.
    fn replace_table(&mut self) {
        let (now_ms, table) = (self.hour * HOUR_MS, table_at(self.hour * HOUR_MS));
        if let Some(old) = self.newest.tables.last_mut() {
            old.lifetime.until_ms = Some(now_ms);
            self.checkpoints.remove(&shard_of(old.table).0);
        }
        let lifetime = Lifetime { since_ms: Some(now_ms), until_ms: None };
        self.newest.tables.push(TableDocument { table, name: "nightly".into(), lifetime, ..TableDocument::default() });
        self.newest.shards.push(ShardDocument { shard: shard_of(table), table, ..self.newest.shards[0].clone() });
        if table == TableId(1) {
            self.world.put(Name::Segment(INCARNATION, shard_of(table), 0, ObjectId(1)), "cold values".into());
        }
        self.publish();
    }

    fn write(&mut self, shard: u64, third: u64) -> Entry {
        let log = self.logs.entry(shard).or_default();
        let index = log.len() as u64 + 1;
        let written = match log.last() {
            Some(last) if shard == IDLE && self.hour >= 24 => entry(index, last.hlc.millis(), ""),
            _ => entry(index, self.hour * HOUR_MS + third * HOUR_MS / 3, &format!("value {index} of {shard}")),
        };
        log.push(written.clone());
        written
    }

    /// Uploads the files of a checkpoint, and its document if the shard agrees.
    fn upload(&mut self, shard: u64, is_agreed: bool) {
        let (log, previous) = (&self.logs[&shard], self.checkpoints.get(&shard).cloned());
        let (state, last) = (apply(State::new(), log.iter()), &log[log.len() - 1]);
        let file =
            |(name, bytes): (&String, &Bytes)| LocalFile { name: name.clone(), size: bytes.len() as u64, crc32: crc32fast::hash(bytes) };
        self.attempts += 1;
        let mut checkpoint = Checkpoint::new(CheckpointRequest {
            place: place(),
            layout: layout(),
            incarnation: INCARNATION,
            shard: ShardId(shard),
            number: previous.as_ref().map_or(0, |previous| previous.number + 1),
            at: Cut { fork_epoch: 0, index: last.index, term: last.term, hlc: last.hlc },
            source: "source".into(),
            files: state.iter().map(file).collect(),
            previous,
            nonce: self.attempts,
            part_bytes: PART_BYTES,
        });
        let mut effects = checkpoint.step(0, CheckpointEvent::Tick);
        while let Some(effect) = effects.pop() {
            let event = match effect {
                CheckpointEffect::Call(Call { id, request, .. }) => {
                    CheckpointEvent::Answered { id, answered: self.world.bucket.answer(0, request).result }
                }
                CheckpointEffect::ReadFile { name, offset, .. } => {
                    CheckpointEvent::FileRead { bytes: Ok(state[&name].clone()), name, offset }
                }
                CheckpointEffect::Propose { .. } if is_agreed => CheckpointEvent::Agreed,
                CheckpointEffect::Propose { .. } => return,
                CheckpointEffect::Written(document) => return drop(self.checkpoints.insert(shard, document)),
                CheckpointEffect::Failed(reason) => panic!("{reason}"),
            };
            effects.extend(checkpoint.step(0, event));
        }
    }

    /// Its moment lies amid the second log object after its checkpoints.
    fn back_up(&mut self) {
        let (name, recorded_ms) = (format!("night-{}", self.hour / 24), self.hour * HOUR_MS);
        let checkpoints = self.checkpoints.values().map(|document| (document.shard, document.number)).collect();
        let backup = Backup { name, time_ms: recorded_ms - HOUR_MS / 2, recorded_ms, checkpoints, ..Backup::default() };
        let kept = self.newest.retention.get_or_insert_default();
        kept.backups.retain(|old| old.time_ms + 30 * DAY_MS > backup.time_ms);
        kept.record(&backup).expect("all that it needs is kept");
        self.publish();
        if self.newest.has_backups_to_move() {
            let mut review = Review::moving_backups(place(), layout(), &self.newest);
            let (found, bucket) = run(self.world.bucket.fork(), self.hour, &mut review, Review::step, Review::finished);
            (self.newest.retention, self.world.bucket) = (Some(found), bucket);
            self.publish();
        }
    }

    fn publish(&mut self) {
        self.newest.number += 1;
        self.world.put(Name::Cluster(INCARNATION, self.newest.number), self.newest.encode());
    }

    /// Through a store that fails.
    fn trim(&mut self) {
        let (document, floor_ms) = (self.newest.clone(), (self.hour * HOUR_MS).saturating_sub(7 * DAY_MS));
        let mut review = Review::new(Subject { place: place(), layout: layout(), document, floor_ms, pinned: BTreeMap::new() });
        let (found, bucket) = run(self.world.bucket.fork(), self.hour, &mut review, Review::step, Review::finished);
        self.world.bucket = bucket;
        let kept = self.newest.retention.take().unwrap_or_default().after_review(&found).expect("no backup came meanwhile");
        let mut sweep = Sweep::new(place(), layout(), INCARNATION, &kept);
        self.newest.retention = Some(kept);
        self.newest.forget_gone();
        self.publish();
        self.world.bucket = run(self.world.bucket.fork(), self.hour, &mut sweep, Sweep::step, Sweep::finished).1;
    }

    /// A list that lags leaves garbage to the next sweep. The lists of this one do not lag.
    fn sweep_again(&self) {
        let mut sweep = Sweep::new(place(), layout(), INCARNATION, self.newest.retention.as_ref().expect("it was trimmed"));
        let mut calls = sweep.step(0, TaskEvent::Tick);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(sweep.step(0, TaskEvent::Answered { id, answered: self.world.bucket.answer(0, request).result }));
        }
    }

    fn survey(&self) -> Survey {
        self.world.survey(PerMille::default(), 0)
    }

    fn read(&self, key: &str) -> Bytes {
        self.world.bucket.peek(key).unwrap_or_else(|| panic!("{key} is needed"))
    }

    fn entries(&self, place: &RunPlace) -> Vec<Entry> {
        log_object::decode(&self.read(&place.key()), place.object).expect("it is whole").1.swap_remove(place.run)
    }

    /// Restores a target, and compares every value with what had been written at a moment.
    fn check(&self, survey: &Survey, target: &Target, moment_ms: u64) -> Result<Plan, PlanError> {
        let mut heads = Heads::new();
        let planned = loop {
            match plan(survey, target, &Options::default(), &heads)? {
                Planned::Plan(planned) => break planned,
                Planned::Need(places) => {
                    heads.extend(places.iter().map(|place| (place.clone(), self.entries(place).iter().map(Head::from).collect())))
                }
            }
        };
        assert_eq!(planned.shards.len(), 4, "{target:?}");
        for (shard, log) in planned.shards.iter().zip(shards_at(moment_ms.min(self.hour * HOUR_MS)).iter().map(|shard| &self.logs[shard])) {
            let files = shard.base.iter().flat_map(|(_, document)| &document.files);
            let mut state = files
                .map(|file| (file.name.clone(), self.read(&layout().key(Name::File(INCARNATION, file.object, file.kind())))))
                .collect();
            for step in &shard.steps {
                state = apply(state, self.entries(&step.place).iter().filter(|entry| (step.from..=step.to).contains(&entry.index)));
            }
            assert_eq!(state, apply(State::new(), log.iter().filter(|entry| entry.hlc.millis() <= moment_ms)), "{target:?}");
        }
        Ok(planned)
    }

    /// By name, as the operator plans it; and by its cuts, as nodes do.
    fn check_backup(&self, survey: &Survey, night: u64) -> Result<Plan, PlanError> {
        let planned = self.check(survey, &Target::Named(format!("night-{night}")), moment_of(night))?;
        assert!(planned.shards.iter().all(|shard| shard.gap.is_none()));
        for target in [Target::Named(format!("night-{night}")), planned.cuts()] {
            let windowed = self.world.plan(target, Options::default()).0.expect("the window holds it, too");
            assert_eq!((windowed.origins(), windowed.file_bytes()), (planned.origins(), planned.file_bytes()), "night {night}");
            assert!(windowed.shards.iter().all(|shard| shard.gap.is_none()));
        }
        self.check(survey, &planned.cuts(), moment_of(night))
    }

    fn verify(&self) -> Report {
        let mut verifier =
            Verifier::new(place(), layout(), Depth::Bytes, RowDecoder { hlc_of: |_| None, of_entry: |_| Vec::new(), of_frame: |_| None });
        let mut calls = verifier.step(0, TaskEvent::Tick);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(verifier.step(0, TaskEvent::Answered { id, answered: self.world.bucket.answer(0, request).result }));
        }
        verifier.finished().expect("all is answered")
    }

    fn replace(&self, name: Name, bytes: Option<Bytes>) {
        self.world.bucket.tamper(&layout().key(name), |_| bytes);
    }
}

/// A named table is replaced at five every morning.
fn table_at(moment_ms: u64) -> TableId {
    TableId(((moment_ms + 19 * HOUR_MS) / DAY_MS) as u32)
}

fn shard_of(table: TableId) -> ShardId {
    ShardId::derive(INCARNATION.0, table.0, 0)
}

fn shards_at(moment_ms: u64) -> Vec<u64> {
    let named = Some(table_at(moment_ms)).filter(|table| *table != TableId::DEFAULT);
    [1, 2, IDLE].into_iter().chain(named.map(|table| shard_of(table).0)).collect()
}

fn moment_of(night: u64) -> u64 {
    night * DAY_MS + 8 * HOUR_MS - HOUR_MS / 2
}

#[test]
fn forty_days_leave_a_week_of_moments_and_a_month_of_backups() {
    let mut cluster = Cluster::of_days(40);
    cluster.sweep_again();
    let (survey, report) = (cluster.survey(), cluster.verify());
    let window = (33 * DAY_MS..=40 * DAY_MS).step_by(HOUR_MS as usize / 3);
    let moments = window.filter(|moment| cluster.check(&survey, &Target::Time(*moment), *moment).is_ok()).count();
    let nights: Vec<u64> = (0..40).filter(|night| cluster.check_backup(&survey, *night).is_ok()).collect();
    assert_eq!((moments, &nights), (505, &(10..40).collect()));
    assert!(matches!(cluster.check(&survey, &Target::Time(moment_of(20)), 0), Err(PlanError::TooEarly { .. })));
    assert!(report.is_sound() && report.backups.len() == 30, "{report:#?}");
    assert!(survey.incarnations[&at(1)].backups().iter().all(|backup| backup.log_objects().count() <= 2), "the idle shard holds no log");
    assert_eq!(report.unreferenced, Default::default());
    assert_eq!(cluster.newest.tables.len(), 30, "a replaced table stays for as long as its backup");
    let line = format!(
        "retention: days=40 moments={moments}/505 backups={}/30 unnamed={} objects={} written={}",
        nights.len(),
        report.unreferenced.len(),
        report.objects,
        cluster.world.bucket.undeleted().keys().len()
    );
    writeln!(std::io::stdout(), "{line}").expect("the output is open");

    cluster.run_hour();
    cluster.upload(2, false);
    let under_way = cluster.verify().unreferenced;
    cluster.trim();
    cluster.sweep_again();
    assert!(!under_way.is_empty() && cluster.verify().unreferenced == under_way, "an attempt may yet be agreed on");
}

#[test]
fn a_backup_fails_for_the_loss_of_its_own_objects_and_of_no_others() {
    let cluster = Cluster::of_days(12);
    let lost = [Name::Log(INCARNATION, LifeId(1), 7), Name::Checkpoint(INCARNATION, ShardId(1), 4)];
    lost.into_iter().chain([Name::Log(INCARNATION, LifeId(214), 9)]).for_each(|name| cluster.replace(name, None));
    let survey = cluster.survey();
    for (night, name) in (0..).zip(lost) {
        assert_eq!(cluster.check_backup(&survey, night), Err(PlanError::Missing { key: layout().key(name) }));
    }
    cluster.check_backup(&survey, 2).expect("it has all that it needs");
    let report = cluster.verify();
    assert_eq!((report.missing.len(), report.backups[..3].iter().filter(|backup| backup.bytes.is_ok()).count()), (3, 1));
}

#[test]
fn a_checkpoint_of_a_backup_that_cannot_be_read_keeps_its_files_and_log() {
    let mut cluster = Cluster::of_days(9);
    let name = Name::Checkpoint(INCARNATION, ShardId(1), 4);
    let whole = cluster.read(&layout().key(name));
    cluster.replace(name, Some("damaged".into()));
    (0..48).for_each(|_| cluster.run_hour());
    cluster.replace(name, Some(whole));
    cluster.check_backup(&cluster.survey(), 1).expect("it was repaired");
}

#[test]
fn an_old_backup_outlasts_the_first_kept_log_object_of_a_later_process() {
    let cluster = Cluster::of_days(12);
    for life in cluster.survey().incarnations.values().flat_map(|found| found.lives.keys()) {
        let name = Name::Log(INCARNATION, *life, cluster.newest.first_log(*life));
        let whole = cluster.world.bucket.peek(&layout().key(name));
        cluster.replace(name, None);
        assert_eq!(cluster.check_backup(&cluster.survey(), 1).err(), None);
        cluster.replace(name, whole);
    }
    let needed = Name::Log(INCARNATION, LifeId(214), 9);
    (0..=9).for_each(|seq| cluster.replace(Name::Log(INCARNATION, LifeId(214), seq), None));
    let plan = cluster.world.plan(Target::Named("night-9".into()), Options::default()).0.expect("nothing dates the loss");
    assert!(plan.shards.iter().all(|shard| shard.gap.is_some()), "it needs {needed:?}");
    let again = cluster.world.plan(plan.cuts(), Options::default()).0.expect("a standalone node plans these cuts without an outline");
    assert_eq!(again.origins(), plan.origins());
}

#[test]
fn an_old_backup_outlasts_the_newest_cluster_document() {
    let cluster = Cluster::of_days(12);
    cluster.replace(Name::Cluster(INCARNATION, cluster.newest.number), Some("damaged".into()));
    let survey = cluster.survey();
    let refused: Vec<_> = (0..11).filter_map(|night| Some((night, cluster.check_backup(&survey, night).err()?))).collect();
    assert_eq!(refused, []);
}

#[test]
fn records_in_the_cluster_document_are_restored_too() {
    let cluster = Cluster::upgraded(10, 10);
    assert!(cluster.newest.backups().iter().all(|backup| backup.object.is_none()));
    cluster.check_backup(&cluster.survey(), 1).expect("it is kept");
}

#[test]
fn a_lost_record_is_named_and_keeps_all_that_it_might_name() {
    let mut cluster = Cluster::of_days(9);
    let name = Name::Backup(INCARNATION, cluster.newest.backups()[2].object.expect("it has moved"));
    let whole = cluster.read(&layout().key(name));
    cluster.replace(name, None);
    (0..48).for_each(|_| cluster.run_hour());
    assert_eq!(Vec::from_iter(cluster.verify().missing), [layout().key(name)]);
    cluster.check_backup(&cluster.survey(), 1).expect("it has its own record");
    cluster.replace(name, Some(whole));
    cluster.trim();
    cluster.check_backup(&cluster.survey(), 2).expect("it was repaired");
}

#[test]
fn a_backup_is_no_substitute_for_the_window() {
    let cluster = Cluster::of_days(12);
    let newest = Name::Cluster(INCARNATION, cluster.newest.number);
    cluster.replace(newest, Some("damaged".into()));
    cluster.check(&cluster.survey(), &Target::Latest, u64::MAX).expect("the list shows where the window begins");
    cluster.replace(newest, Some(cluster.newest.encode()));
    let first = Name::Checkpoint(INCARNATION, ShardId(1), cluster.newest.first_checkpoint(ShardId(1)));
    cluster.replace(first, None);
    assert_eq!(cluster.check(&cluster.survey(), &Target::Latest, 0), Err(PlanError::Missing { key: layout().key(first) }));
}

#[test]
fn a_child_of_an_old_backup_is_restored_before_it_has_checkpoints() {
    let cluster = Cluster::of_days(12);
    let origins = cluster.check_backup(&cluster.survey(), 1).expect("it is kept").origins();
    let shards: Vec<_> = origins.into_iter().map(|origin| (origin.shard.0 + 10, Some(origin), Vec::new())).collect();
    cluster.world.put_cluster(2, Some(1), &[], &shards);
    cluster.world.put_child(1, 0, 2);
    assert_eq!(cluster.check(&cluster.survey(), &Target::Latest, moment_of(1)).map(|plan| plan.parent), Ok(at(2)));
    let origins = |planned: Result<Plan, PlanError>| planned.expect("it can be restored").origins();
    let whole = cluster.check(&cluster.survey(), &Target::Latest, moment_of(1));
    assert_eq!(origins(cluster.world.plan(Target::Latest, Options::default()).0), origins(whole));
    cluster.check(&cluster.survey(), &Target::Named("night-3".into()), moment_of(3)).expect("a name is found in the parent, too");
}

#[test]
fn a_backup_and_a_trim_that_passes_it_are_never_both_agreed() {
    let trimmed = Retention { floor_ms: 100, checkpoints: [(ShardId(1), 5)].into(), ..Retention::default() };
    for (time_ms, number, is_safe) in [(100, 5, true), (99, 5, false), (100, 4, false)] {
        let backup = Backup { time_ms, checkpoints: [(ShardId(1), number)].into(), ..Backup::default() };
        assert_eq!(trimmed.clone().record(&backup).is_ok(), is_safe);
        let recorded = Retention { backups: vec![backup], ..Retention::default() };
        assert_eq!(recorded.after_review(&trimmed).is_some(), is_safe);
    }
    let mut kept = Retention::default();
    assert_eq!((0..2_000).try_for_each(|time_ms| kept.record(&Backup { time_ms, ..Backup::default() })), Err(BackupRefusal::Full));
}

#[test]
fn the_files_of_lost_checkpoint_documents_are_freed() {
    let keys = |lost: &[(u64, Option<&'static str>)]| {
        let mut cluster = Cluster::of_days(3);
        for (number, bytes) in lost {
            cluster.replace(Name::Checkpoint(INCARNATION, ShardId(1), *number), bytes.map(Into::into));
        }
        (0..8 * 24).for_each(|_| cluster.run_hour());
        cluster.sweep_again();
        cluster.world.bucket.keys()
    };
    assert_eq!(keys(&[(1, None), (2, None), (3, None), (5, Some("damaged")), (6, Some("damaged"))]), keys(&[]));
}

#[test]
fn a_later_loss_leaves_a_backup_and_its_cuts_without_a_gap() {
    let cluster = Cluster::of_days(12);
    let planned = |night| cluster.world.plan(Target::Named(format!("night-{night}")), Options::default()).0;
    let whole = [0, 1, 2, 3, 4].map(|night| planned(night).expect("it is kept"));
    for name in [Name::Log(INCARNATION, LifeId(214), 0), Name::Cluster(INCARNATION, cluster.newest.number)] {
        let bytes = cluster.read(&layout().key(name));
        cluster.replace(name, Some("damaged".into()));
        for (night, whole) in (0..).zip(&whole) {
            for plan in [planned(night), cluster.world.plan(whole.cuts(), Options::default()).0] {
                assert_eq!(plan.map(|plan| plan.origins()), Ok(whole.origins()), "night {night} without {name:?}");
            }
        }
        let is_doubted = |night| planned(night).is_ok_and(|plan| plan.shards.iter().any(|shard| shard.gap.is_some()));
        assert!(!(0..5).any(is_doubted), "{name:?}");
        cluster.replace(name, Some(bytes));
    }
}
