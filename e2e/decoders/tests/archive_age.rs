//! What planning a restore, and replaying changes, asks for and holds as an archive ages. The bucket is synthetic: it makes each object when it is asked for.
//!
//! Three nodes upload one log object a second each, and restart every week. They lead 16 shards, of which one is idle. There is a backup every
//! day, and no retention.

use bytes::Bytes;
use std::{collections::VecDeque, io::Write};
use strata_archive::{
    Answered, Call, Cut, Entry, Place, TaskEvent,
    format::{
        documents::{
            Backup, CheckpointDocument, ClusterDocument, Document, FileDocument, LifeDocument, OwnedIncarnation, Owner, ParentReference,
            Retention, ShardDocument,
        },
        layout::{Layout, LifeId, Name, ObjectId},
        log_object::{self, LogPlace, Run},
    },
    read::history::{Found, History, Query},
    restore::{Options, Planner, Target},
    store::{ObjectError, Range, Request, Response},
};
use strata_base::{Epoch, Hlc, IncarnationId, ShardId, SlotRange, StoreId, TableId};
use strata_decoders::meter::{Meter, peak_of};
use strata_node::limits::CHECKPOINT_LOG_OBJECTS as PERIOD;

#[global_allocator]
static METER: Meter = Meter;

const INCARNATION: IncarnationId = IncarnationId(1);
const NODES: u64 = 3;
const SHARDS: u64 = 16;
const IDLE: u64 = SHARDS - 1;
const DAY: u64 = 86_400;
const WEEK: u64 = 7 * DAY;
const BACKUPS_KEPT: u64 = 30;
const FILES_PER_CHECKPOINT: u128 = 100;

/// Times are seconds since the cluster began. A busy shard writes its entry `n + 1` in second `n`.
struct Archive {
    age: u64,
    /// Whether the idle shard is stamped before each round of checkpoints. Otherwise it has one entry and one checkpoint, as older builds leave it.
    is_stamped: bool,
    /// Whether backups record their ends, as from feature level 10 on.
    has_ends: bool,
}

fn hlc(second: u64) -> Hlc {
    Hlc::from_millis(1_700_000_000_000 + second * 1_000)
}

/// The middle between two checkpoints, shortly before a moment.
fn between_checkpoints(second: u64) -> u64 {
    (second / PERIOD).saturating_sub(1) * PERIOD + PERIOD / 2
}

fn layout() -> Layout {
    Layout::new("shop").expect("it is a path")
}

impl Archive {
    /// It ends just before the next checkpoints, when a restore reads the most.
    fn of_days(days: u64, is_stamped: bool) -> Archive {
        Archive { age: (days * DAY).next_multiple_of(PERIOD) - 1, is_stamped, has_ends: false }
    }

    /// The last index of a shard after a second.
    fn index(&self, shard: u64, second: u64) -> u64 {
        match shard {
            IDLE if self.is_stamped => second / PERIOD + 1,
            IDLE => 1,
            _ => second + 1,
        }
    }

    fn log(&self, life: LifeId, seq: u64) -> Option<Bytes> {
        let (week, node) = (life.0 / NODES, life.0 % NODES);
        let second = Some(week * WEEK + seq).filter(|second| seq < WEEK && *second <= self.age)?;
        let writes =
            |shard: &u64| (shard + week) % NODES == node && (second == 0 || self.index(*shard, second) > self.index(*shard, second - 1));
        let entry =
            |shard| Entry { index: self.index(shard, second), term: week + 1, hlc: hlc(second), payload: Bytes::from_static(b"write") };
        let runs: Vec<Run> =
            (0..SHARDS).filter(writes).map(|shard| Run { shard: ShardId(shard), fork_epoch: 0, entries: vec![entry(shard)] }).collect();
        Some(log_object::encode(LogPlace { incarnation: INCARNATION, life, seq }, seq, hlc(second), &runs))
    }

    fn checkpoint(&self, shard: ShardId, number: u64) -> Option<Bytes> {
        let exists = number == 0 || self.is_stamped || shard.0 != IDLE;
        let second = Some(number * PERIOD).filter(|second| exists && *second <= self.age)?;
        let at = Cut { fork_epoch: 0, index: self.index(shard.0, second), term: second / WEEK + 1, hlc: hlc(second) };
        let file = |nth: u128| FileDocument { name: format!("{nth:06}.sst"), object: ObjectId(nth), size: 64 << 20, crc32: 0 };
        let files = (0..FILES_PER_CHECKPOINT).map(file).collect();
        Some(CheckpointDocument { incarnation: INCARNATION, shard, number, at, source: String::new(), files, manifest: None }.encode())
    }

    /// The document of a day; it records the backup that was made on the day before.
    fn cluster(&self, day: u64) -> Option<Bytes> {
        let backup = |day: u64| {
            let second = between_checkpoints(day * DAY);
            let checkpoints = (0..SHARDS).map(|shard| (ShardId(shard), second / PERIOD)).collect();
            let time_ms = hlc(second).millis();
            let ends = (0..SHARDS).filter(|_| self.has_ends).map(|shard| (ShardId(shard), (0, self.index(shard, second + 3)))).collect();
            Backup { name: format!("day-{day}"), time_ms, recorded_ms: time_ms + 5_000, checkpoints, ends, ..Backup::default() }
        };
        let shard = |shard| ShardDocument {
            shard: ShardId(shard),
            table: TableId::DEFAULT,
            slots: SlotRange::ALL,
            epoch: Epoch(1),
            members: Vec::new(),
            forks: Vec::new(),
            origin: None,
            start: Cut::default(),
            split_from: None,
        };
        let document = ClusterDocument {
            cluster: "cluster".to_owned(),
            incarnation: INCARNATION,
            number: day,
            parent: None,
            shards: (0..SHARDS).map(shard).collect(),
            lives: (0..NODES).map(|node| LifeDocument { life: LifeId(day / 7 * NODES + node), store: StoreId(node) }).collect(),
            tables: Vec::new(),
            settings: Default::default(),
            retention: Some(Retention {
                backups: (day.saturating_sub(BACKUPS_KEPT) + 1..=day).map(backup).collect(),
                ..Retention::default()
            }),
        };
        (day * DAY <= self.age).then(|| document.encode())
    }

    fn object(&self, key: &str) -> Option<Bytes> {
        match layout().parse(key).ok()? {
            Name::Owner => {
                let (cluster, namespace_uid, kv_cluster_uid) = Default::default();
                let incarnations = vec![OwnedIncarnation { id: INCARNATION, parent: None, retired: false }];
                Some(Owner { cluster, namespace_uid, kv_cluster_uid, incarnation: INCARNATION, incarnations }.encode())
            }
            Name::Cluster(_, day) => self.cluster(day),
            Name::Checkpoint(_, shard, number) => self.checkpoint(shard, number),
            Name::Log(_, life, seq) => self.log(life, seq),
            _ => None,
        }
    }

    fn answer(&self, request: &Request) -> Answered {
        if let Request::List { after, .. } = request {
            let Some(Ok(Name::Log(_, life, seq))) = after.as_ref().map(|after| layout().parse(after)) else {
                panic!("{request:?} lists too much")
            };
            assert_eq!(self.log(life, seq + 1), None, "only the end of a life is confirmed by a list");
            return Ok(Response::Page { objects: Vec::new(), more: false });
        }
        let bytes = self.object(request.key()).ok_or_else(|| ObjectError::not_found(request.key()))?;
        let size = bytes.len() as u64;
        let (from, to) = match request {
            Request::Get { range: Range::All, .. } => (0, size),
            Request::Get { range: Range::From { offset, length }, .. } => (*offset, size.min(offset + length)),
            Request::Get { range: Range::Last(length), .. } => (size.saturating_sub(*length), size),
            _ => return Ok(Response::Size { size }),
        };
        Ok(Response::Bytes { bytes: bytes.slice(from as usize..to as usize), size })
    }

    /// Plans a target that ends after a second. Returns the requests, and the peak of memory in bytes.
    fn plan(&self, target: Target, second: u64) -> (usize, usize) {
        let ((plan, requests), peak_bytes) = peak_of(|| {
            let mut planner = Planner::new(Place::default(), layout(), target, Options { compares_entries: true, ..Options::default() });
            let (mut calls, mut requests) = (VecDeque::from(planner.step(0, TaskEvent::Tick)), 0);
            while let Some(Call { id, request, .. }) = calls.pop_front() {
                calls.extend(planner.step(0, TaskEvent::Answered { id, answered: self.answer(&request) }));
                requests += 1;
            }
            (planner.finished().expect("all is answered").clone().expect("it can be restored"), requests)
        });
        let ends: Vec<_> = plan.shards.iter().map(|shard| (shard.cut.index, shard.gap)).collect();
        assert_eq!(ends, (0..SHARDS).map(|shard| (self.index(shard, second), None)).collect::<Vec<_>>());
        (requests, peak_bytes)
    }

    /// Reads the first entries of all busy shards after a second. Returns the requests, and how many of them follow one another.
    fn replay(&self, second: u64, lost: &[String]) -> (Vec<Found>, usize, usize) {
        let mut history = History::new(ParentReference { place: Place::default(), path: layout(), incarnation: INCARNATION });
        let query = |shard| Query { shard: ShardId(shard), fork_epoch: 0, after: hlc(second), index: None, last: u64::MAX, bytes: 1 };
        history.ask(hlc(second), (0..IDLE).map(query).collect());
        let (mut calls, mut requests, mut round_trips) = (history.step(0, None), 0, 0);
        while !calls.is_empty() {
            (requests, round_trips) = (requests + calls.len(), round_trips + 1);
            let answer = |request: &Request| {
                let is_lost = |key: &str| lost.iter().any(|lost| key.starts_with(lost));
                match request {
                    Request::List { prefix, .. } if is_lost(prefix) => Ok(Response::Page { objects: Vec::new(), more: false }),
                    _ if is_lost(request.key()) => Err(ObjectError::not_found(request.key())),
                    _ => self.answer(request),
                }
            };
            calls = calls.iter().flat_map(|call| history.step(0, Some((call.id, answer(&call.request))))).collect();
        }
        (history.take_found().expect("all is answered"), requests, round_trips)
    }

    /// The latest state, a time at half its age, and its oldest backup.
    fn plan_all(&self) -> [(usize, usize); 3] {
        let (middle, day) = (between_checkpoints(self.age / 2), (self.age / DAY).saturating_sub(BACKUPS_KEPT) + 1);
        [
            self.plan(Target::Latest, self.age),
            self.plan(Target::Time(hlc(middle).millis()), middle),
            self.plan(Target::Named(format!("day-{day}")), between_checkpoints(day * DAY)),
        ]
    }
}

fn say(line: String) {
    writeln!(std::io::stdout(), "{line}").expect("the output is open");
}

#[test]
fn a_plan_after_a_year_costs_about_as_much_as_after_a_day() {
    let (day, year) = (Archive::of_days(1, true), Archive::of_days(365, true));
    for ((target, young), old) in ["latest", "time", "backup"].into_iter().zip(day.plan_all()).zip(year.plan_all()) {
        let [young_kib, old_kib] = [young.1 >> 10, old.1 >> 10];
        say(format!(
            "plan {target}: day {} requests, {young_kib} KiB; year ({} objects) {} requests, {old_kib} KiB",
            young.0,
            year.age * NODES,
            old.0
        ));
        assert!(old.0 * 2 <= young.0 * 3 && old.1 * 2 <= young.1 * 3 && old.1 < 64 << 20, "{target}");
    }
}

#[test]
fn the_ends_of_a_backup_cost_no_requests() {
    let [without, with] = [false, true].map(|has_ends| {
        let archive = Archive { has_ends, ..Archive::of_days(365, true) };
        archive.plan(Target::Named("day-350".to_owned()), between_checkpoints(350 * DAY)).0
    });
    assert!(with <= without, "{with} requests instead of {without}");
}

#[test]
fn an_idle_shard_without_stamps_costs_requests_but_no_memory() {
    let [short, long] = [2, 16].map(|periods| Archive { age: periods * PERIOD - 1, is_stamped: false, has_ends: false });
    let (short, long) = (short.plan(Target::Latest, short.age), long.plan(Target::Latest, long.age));
    say(format!("plan latest without stamps: {} requests, {} KiB; {} requests, {} KiB", short.0, short.1 >> 10, long.0, long.1 >> 10));
    assert!(long.0 > 7 * short.0 && long.1 * 10 <= short.1 * 11);
}

#[test]
fn the_first_change_after_years_takes_at_most_twice_the_round_trips_of_a_day() {
    let cost = |days, ago: u64| {
        let archive = Archive::of_days(days, true);
        let second = archive.age - ago;
        let (found, requests, round_trips) = archive.replay(second, &[]);
        assert!(
            found.iter().all(|found| matches!(found, Found::Entries(last, entries) if *last == second + 2 && entries.len() == 1)),
            "{found:?}"
        );
        say(format!("first change of {} hours ago, after {days} days: {requests} requests, {round_trips} round trips", ago / 3_600));
        round_trips
    };
    let young = cost(1, DAY / 2);
    let old = [(365, DAY / 2), (365, 180 * DAY), (365, 364 * DAY), (3_650, 3_649 * DAY)].map(|(days, ago)| cost(days, ago));
    assert!(old.iter().all(|old| *old <= 2 * young));
}

#[test]
fn history_goes_on_across_a_restart_even_if_the_search_for_its_lives_is_misled() {
    let archive = Archive::of_days(100, true);
    let newest = archive.age / WEEK * NODES;
    // Without objects, the newest lives look older than any position.
    for lost in [Vec::new(), (0..NODES).map(|node| layout().log_prefix(INCARNATION, LifeId(newest + node))).collect()] {
        for second in WEEK - 3..WEEK + 4 {
            let (found, ..) = archive.replay(second, &lost);
            assert!(found.iter().all(|found| matches!(found, Found::Entries(last, _) if *last == second + 2)), "{second}: {found:?}");
        }
    }
}

#[test]
fn history_names_a_lost_object_and_waits_at_the_end() {
    let archive = Archive::of_days(1, true);
    let (found, ..) = archive.replay(100, &[layout().key(Name::Log(INCARNATION, LifeId(0), 101))]);
    assert!(matches!(found[..2], [Found::Lost(behind), Found::Entries(102, _)] if behind == hlc(102)), "{found:?}");
    assert_eq!(archive.replay(archive.age, &[]).0, vec![Found::Pending; IDLE as usize]);
}

#[test]
fn history_names_holes_that_follow_closely_as_one() {
    let lost = [101, 104, 110, 140].map(|seq| layout().key(Name::Log(INCARNATION, LifeId(0), seq)));
    assert_eq!(Archive::of_days(1, true).replay(100, &lost).0[0], Found::Lost(hlc(111)));
}
