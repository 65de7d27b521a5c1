use super::*;
use crate::{
    format::{
        documents::Document,
        log_object::{self, LogPlace},
    },
    store::{ErrorClass, FaultyObjects, MemoryObjects, PerMille, Range, Request, SimulatedObjects},
    testing::{INCARNATION, Simulated, World, entry, layout, owner, place},
};

mod checks;

const SHARD: ShardId = ShardId(7);

fn settings() -> ArchiveSettings {
    ArchiveSettings {
        place: place(),
        layout: layout(),
        cluster: owner(INCARNATION).cluster,
        incarnation: INCARNATION,
        life: LifeId(1),
        flush_interval_ms: 1_000,
        local_log_bound_bytes: 64 << 20,
        when_full: WhenFull::RefuseWrites,
    }
}

/// A bucket whose cluster document names these lives.
fn bucket_naming(lives: &[u64]) -> MemoryObjects {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, lives, &[]);
    world.bucket
}

fn original() -> MemoryObjects {
    bucket_naming(&[1])
}

/// An archive on a simulated store, and the log that it may read.
struct Bench {
    archive: Archive,
    store: Simulated<ArchiveEvent>,
    log: BTreeMap<ShardId, Vec<Entry>>,
    /// The first index that the log still has.
    log_from: u64,
    seen: Vec<ArchiveEffect>,
    now_ms: u64,
}

impl Bench {
    fn new(settings: ArchiveSettings, seed: u64, faults: PerMille) -> Bench {
        let bench = Bench::beside(original(), settings, seed);
        assert!(bench.archive.may_write());
        bench.store.faulty().set_faults(faults);
        bench
    }

    /// An archive that has looked at its store, which took no time.
    fn beside(bucket: MemoryObjects, settings: ArchiveSettings, seed: u64) -> Bench {
        let store = FaultyObjects::new(bucket, PerMille::default(), seed);
        let log = BTreeMap::new();
        let mut bench =
            Bench { archive: Archive::new(settings), store: Simulated::new(store, seed), log, log_from: 1, seen: Vec::new(), now_ms: 0 };
        bench.give(ArchiveEvent::Registered);
        while !bench.seen.is_empty() {
            bench.seen.clear();
            bench.store.due(u64::MAX).into_iter().for_each(|event| bench.give(event));
        }
        bench.give(ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived: Position::default(), committed: 0, bytes: 0 });
        bench
    }

    fn healthy() -> Bench {
        Bench::new(settings(), 1, PerMille::default())
    }

    fn give(&mut self, event: ArchiveEvent) {
        // Whatever this node leads continues the archive.
        let compared = if let ArchiveEvent::Lead { shard, .. } | ArchiveEvent::LeadAdded { shard, .. } = event {
            Some(ArchiveEvent::Compared { shard })
        } else {
            None
        };
        self.give_only(event);
        compared.into_iter().for_each(|event| self.give_only(event));
    }

    fn give_only(&mut self, event: ArchiveEvent) {
        let mut events = vec![event];
        while let Some(event) = events.pop() {
            for effect in self.archive.step(self.now_ms, event) {
                match &effect {
                    ArchiveEffect::Call(call) => {
                        self.store.submit(self.now_ms, call.clone(), |id, answered| ArchiveEvent::Answered { id, answered });
                    }
                    ArchiveEffect::ReadLog { shard, from, to, bytes_max } => events.push(self.read_log(*shard, *from, *to, *bytes_max)),
                    _ => {}
                }
                self.seen.push(effect);
            }
        }
    }

    fn read_log(&self, shard: ShardId, from: u64, to: u64, bytes_max: u64) -> ArchiveEvent {
        let mut bytes = 0;
        let wanted = self.log.get(&shard).into_iter().flatten().filter(|entry| (from..=to).contains(&entry.index));
        let fits = |entry: &&Entry| {
            bytes += entry.size();
            bytes - entry.size() < bytes_max
        };
        let entries: Vec<Entry> = wanted.take_while(fits).cloned().collect();
        let entries = if from < self.log_from { Err(self.log_from) } else { Ok(entries) };
        ArchiveEvent::LogRead { shard, from, entries }
    }

    fn commit(&mut self, shard: ShardId, entries: Vec<Entry>) {
        self.log.entry(shard).or_default().extend(entries.iter().cloned());
        self.give(ArchiveEvent::Committed { shard, entries });
    }

    fn close(&mut self) {
        let hlc = Hlc::from_millis(self.now_ms);
        self.give(ArchiveEvent::Closed { shard: SHARD, hlc, pending_bytes: 0 });
    }

    /// Lets time pass in steps of 50 ms; answers arrive when they are due.
    fn run(&mut self, for_ms: u64) {
        let until = self.now_ms + for_ms;
        while self.now_ms < until {
            self.now_ms += 50;
            for event in self.store.due(self.now_ms) {
                self.give(event);
            }
            self.give(ArchiveEvent::Tick);
        }
    }

    fn shard(&self) -> ShardStatus {
        self.archive.status(self.now_ms).shards.into_iter().find(|status| status.shard == SHARD).expect("it leads the shard")
    }

    /// What a stranger finds of a shard: entries in the order of seqs, until the first seq that is not there.
    fn archived(&self, shard: ShardId) -> Vec<Entry> {
        let mut found = BTreeMap::new();
        for seq in 0.. {
            let at = LogPlace { incarnation: INCARNATION, life: LifeId(1), seq };
            let key = layout().key(crate::format::layout::Name::Log(at.incarnation, at.life, seq));
            let Some(bytes) = self.store.bucket().peek(&key) else { break };
            let (footer, entries) = log_object::decode(&bytes, at).expect("what is in the bucket is whole");
            assert!(footer.confirmed <= seq);
            for entry in footer.runs.iter().zip(entries).filter(|(run, _)| run.shard == shard).flat_map(|(_, entries)| entries) {
                found.insert(entry.index, entry);
            }
        }
        found.into_values().collect()
    }

    fn puts(&self) -> usize {
        self.seen.iter().filter(|effect| matches!(effect, ArchiveEffect::Call(Call { request: Request::Put { .. }, .. }))).count()
    }
}

#[test]
fn entries_are_flushed_after_a_second_and_an_idle_archive_puts_nothing() {
    let mut bench = Bench::healthy();
    bench.run(5_000);
    assert_eq!(bench.puts(), 0, "nothing new, no PUT");
    bench.commit(SHARD, vec![entry(1, bench.now_ms, "a"), entry(2, bench.now_ms, "b")]);
    bench.run(900);
    assert_eq!(bench.puts(), 0, "entries wait for others");
    bench.run(400);
    assert_eq!(bench.archived(SHARD), bench.log[&SHARD]);
    assert_eq!(bench.shard().archived.index, 2);
    let moved = ArchiveEffect::Archived { shard: SHARD, fork_epoch: 0, position: bench.shard().archived };
    assert!(bench.seen.contains(&moved));
    bench.run(120_000);
    assert_eq!(bench.puts(), 1, "one object for both entries, and nothing after it");
}

#[test]
fn four_mebibytes_do_not_wait() {
    let mut bench = Bench::healthy();
    bench.commit(SHARD, vec![entry(1, 0, "wake")]);
    bench.run(1_500);
    let entries = (2..=6).map(|index| Entry { payload: vec![index as u8; 1 << 20].into(), ..entry(index, bench.now_ms, "") }).collect();
    bench.commit(SHARD, entries);
    assert_eq!(bench.puts(), 2, "the object leaves at once");
    bench.run(2_000);
    assert_eq!(bench.archived(SHARD).len(), 6);
}

#[test]
fn what_an_earlier_leader_left_does_not_wait_again() {
    let mut bench = Bench::healthy();
    bench.log.insert(SHARD, (1..=3).map(|index| entry(index, index, "left")).collect());
    bench.give(ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived: Position::default(), committed: 3, bytes: 100 });
    bench.run(200);
    assert_eq!((bench.puts(), bench.archived(SHARD).len()), (1, 3), "it is uploaded at once");
    bench.commit(SHARD, vec![entry(4, bench.now_ms, "its own")]);
    bench.run(900);
    assert_eq!(bench.puts(), 1, "its own entries wait for others");
    bench.run(400);
    assert_eq!(bench.archived(SHARD).len(), 4);
}

#[test]
fn nothing_is_uploaded_before_the_life_is_registered_or_once_the_path_is_anothers() {
    let mut bench = Bench::healthy();
    bench.archive.registered = false;
    bench.commit(SHARD, vec![entry(1, 0, "a")]);
    bench.run(3_000);
    assert_eq!(bench.seen, [], "an unregistered life is silent");
    bench.give(ArchiveEvent::Registered);
    bench.run(3_000);
    assert_eq!(bench.archived(SHARD).len(), 1);

    let key = layout().key(crate::format::layout::Name::Owner);
    bench.store.bucket().tamper(&key, |_| Some(owner(IncarnationId(99)).encode()));
    bench.give(ArchiveEvent::LeadsBeat(true));
    bench.run(31_000);
    bench.commit(SHARD, vec![entry(2, bench.now_ms, "b")]);
    bench.run(10_000);
    assert_eq!(bench.archived(SHARD).len(), 1);
    let problem = bench.archive.status(bench.now_ms).problem.expect("it is named");
    assert_eq!(problem.error.class, ErrorClass::ForeignOwner);

    bench.store.bucket().tamper(&key, |_| Some(owner(INCARNATION).encode()));
    bench.run(35_000);
    assert_eq!(bench.archived(SHARD).len(), 2, "it heals without a restart");
    assert_eq!(bench.archive.status(bench.now_ms).problem, None);
}

#[test]
fn the_leader_of_shard_0_writes_a_beat_every_thirty_seconds_and_nothing_else() {
    let mut bench = Bench::healthy();
    bench.give(ArchiveEvent::LeadsBeat(true));
    bench.run(100_000);
    assert_eq!(bench.puts(), 3, "the first was written at the start");
    bench.give(ArchiveEvent::LeadsBeat(false));
    bench.run(100_000);
    assert_eq!(bench.puts(), 3);
}

#[test]
fn an_idle_process_finds_out_at_its_start_that_it_may_only_read() {
    for may_write in [true, false] {
        let (mut archive, bucket) = (Archive::new(settings()), original());
        let mut events = vec![ArchiveEvent::Registered];
        while let Some(event) = events.pop() {
            for effect in archive.step(0, event) {
                let ArchiveEffect::Call(Call { id, request, .. }) = effect else { continue };
                let is_denied = !may_write && matches!(request, Request::Put { .. });
                let answered =
                    if is_denied { Err(ObjectError::new(ErrorClass::AccessDenied, "read only")) } else { bucket.answer(0, request).result };
                events.push(ArchiveEvent::Answered { id, answered });
            }
        }
        assert_eq!(archive.has_checked_access(), may_write);
        assert_eq!(archive.status(0).problem.map(|problem| problem.error.class), (!may_write).then_some(ErrorClass::AccessDenied));
    }
}

#[test]
fn the_reported_time_is_that_of_the_first_write_that_could_be_lost() {
    let mut bench = Bench::healthy();
    bench.run(10_000);
    bench.close();
    assert_eq!((bench.shard().recovery_latest_ms, bench.shard().lag_ms), (9_500, 0));
    bench.commit(SHARD, vec![entry(1, 10_020, "many commands, the last at 10,020")]);
    bench.run(700);
    bench.close();
    assert_eq!((bench.shard().recovery_latest_ms, bench.shard().lag_ms), (9_500, 700), "the first may have been right after 10,000");
    assert!(bench.shard().bytes_at_risk > 0);
    bench.run(600);
    assert_eq!((bench.shard().recovery_latest_ms, bench.shard().bytes_at_risk), (10_200, 0), "closed at 10,700");
    bench.give(ArchiveEvent::Closed { shard: SHARD, hlc: Hlc::from_millis(10_900), pending_bytes: 77 });
    assert_eq!((bench.shard().recovery_latest_ms, bench.shard().bytes_at_risk), (10_400, 77), "evaluated and not yet committed");
}

#[test]
fn an_outage_holds_the_position_and_refuses_writes_at_the_bound() {
    let mut bench = Bench::new(ArchiveSettings { local_log_bound_bytes: 1 << 20, ..settings() }, 1, PerMille::default());
    bench.store.faulty().set_outage(Some(ErrorClass::AccessDenied));
    for index in 1..=24 {
        bench.commit(SHARD, vec![Entry { payload: vec![1; 100_000].into(), ..entry(index, bench.now_ms, "") }]);
        bench.run(1_000);
    }
    let status = bench.archive.status(bench.now_ms);
    assert_eq!((status.pressure, status.shards[0].archived.index), (Pressure::RefuseWrites, 0));
    assert!(status.lag_ms() >= 23_000 && status.bytes_at_risk() >= 2_400_000);
    assert_eq!(status.problem.expect("it is named").error.class, ErrorClass::AccessDenied);
    bench.store.faulty().set_outage(None);
    bench.run(20_000);
    assert_eq!(bench.archived(SHARD), bench.log[&SHARD]);
    assert_eq!(bench.archive.status(bench.now_ms).pressure, Pressure::Normal);
    assert!(bench.seen.contains(&ArchiveEffect::Pressure(Pressure::RefuseWrites)));
}

#[test]
fn above_the_bound_a_gap_is_recorded_by_policy_and_a_checkpoint_mends_it() {
    let drop = ArchiveSettings { local_log_bound_bytes: 1 << 20, when_full: WhenFull::DropAndRecordGap, ..settings() };
    let mut bench = Bench::new(drop, 1, PerMille::default());
    bench.store.faulty().set_outage(Some(ErrorClass::Unreachable));
    for index in 1..=12 {
        bench.commit(SHARD, vec![Entry { payload: vec![1; 100_000].into(), ..entry(index, index, "") }]);
    }
    assert!(bench.seen.contains(&ArchiveEffect::NeedCheckpoint { shard: SHARD, above: 11 }), "{:?}", bench.seen);
    bench.store.faulty().set_outage(None);
    bench.run(10_000);
    bench.close();
    let status = bench.shard();
    assert_eq!((status.archived.index, status.recovery_latest_ms), (0, 0), "what lies behind a gap does not count");
    assert!(status.bytes_at_risk >= 1_100_000);
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: Cut { index: 10, ..Cut::default() } });
    assert_eq!(bench.shard().archived.index, 0, "a checkpoint within the gap does not mend it");
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: Cut { index: 11, hlc: Hlc::from_millis(11), ..Cut::default() } });
    let status = bench.shard();
    assert_eq!((status.archived.index, status.recovery_latest_ms, status.bytes_at_risk), (12, 9_500, 0));
    assert_eq!(status.gaps.len(), 1);
}

#[test]
fn a_leader_whose_log_begins_too_late_asks_for_a_checkpoint() {
    let mut bench = Bench::healthy();
    bench.log_from = 51;
    bench.log.insert(SHARD, (51..=60).map(|index| entry(index, index, "late")).collect());
    let archived = Position { index: 40, hlc: Hlc::from_millis(40) };
    bench.give(ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived, committed: 60, bytes: 2_000 });
    bench.run(3_000);
    assert!(bench.seen.contains(&ArchiveEffect::NeedCheckpoint { shard: SHARD, above: 50 }));
    assert_eq!(bench.shard().archived.index, 40);
    assert_eq!(bench.shard().gaps, [Gap { after: archived, last: 50 }]);
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: Cut { index: 55, hlc: Hlc::from_millis(55), ..Cut::default() } });
    assert_eq!(bench.shard().archived.index, 60);
}

#[test]
fn a_shard_that_is_added_promises_nothing_and_refuses_no_write_before_its_first_checkpoint() {
    let mut bench = Bench::new(ArchiveSettings { local_log_bound_bytes: 1_000, ..settings() }, 1, PerMille::default());
    let (after, at) = (Position { index: 40, hlc: Hlc::from_millis(40) }, |index| Cut { index, ..Cut::default() });
    bench.give(ArchiveEvent::LeadAdded { shard: SHARD, fork_epoch: 0, after, committed: 40, bytes: 0 });
    bench.commit(SHARD, vec![entry(41, 41, "first")]);
    bench.run(3_000);
    bench.close();
    assert!(bench.seen.contains(&ArchiveEffect::NeedCheckpoint { shard: SHARD, above: 40 }));
    let status = bench.shard();
    assert_eq!((bench.archived(SHARD).len(), status.recovery_latest_ms, status.lag_ms, status.gaps), (1, 0, 0, vec![]));

    let large = |index| vec![Entry { payload: vec![1; 2_000].into(), ..entry(index, 3_000 + index, "") }];
    let refuses = |bench: &Bench| bench.seen.contains(&ArchiveEffect::Pressure(Pressure::RefuseWrites));
    bench.commit(SHARD, large(42));
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: at(41) });
    assert!(!refuses(&bench) && bench.shard().recovery_latest_ms == 0, "entry 42 was dropped, and the checkpoint lacks it");
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: at(42) });
    assert!(bench.shard().archived.index == 42 && bench.shard().recovery_latest_ms > 0);
    bench.commit(SHARD, large(43));
    assert!(refuses(&bench), "now the declared policy counts");
}

#[test]
fn after_a_long_outage_nothing_is_uploaded_before_the_owner_is_known_again() {
    let mut bench = Bench::healthy();
    bench.store.faulty().set_outage(Some(ErrorClass::Unreachable));
    bench.commit(SHARD, vec![entry(1, 1, "of the old owner")]);
    bench.run(120_000);
    bench.seen.clear();
    bench.run(30_000);
    let asked = |effect: &ArchiveEffect| if let ArchiveEffect::Call(call) = effect { Some(call.request.key().to_owned()) } else { None };
    let keys: Vec<String> = bench.seen.iter().filter_map(asked).collect();
    assert!(!keys.is_empty() && bench.puts() == 0, "{keys:?}");
    bench.store.faulty().set_outage(None);
    bench.run(15_000);
    assert_eq!(bench.shard().archived.index, 1);
}

#[test]
fn what_does_not_fit_into_memory_is_read_from_the_log() {
    let mut bench = Bench::healthy();
    bench.store.faulty().set_outage(Some(ErrorClass::Timeout));
    for index in 1..=50 {
        bench.commit(SHARD, vec![Entry { payload: vec![1; 1 << 20].into(), ..entry(index, index, "") }]);
    }
    let longest = bench.log[&SHARD][0].size();
    assert!(bench.archive.buffered_bytes() <= limits::ARCHIVE_BUFFER_BYTES_MAX + longest);
    bench.store.faulty().set_outage(None);
    bench.run(60_000);
    assert_eq!(bench.archived(SHARD).len(), 50);
    assert_eq!(bench.shard().archived.index, 50);
}

#[test]
fn a_backlog_drains_within_little_memory() {
    const MEMORY_BYTES: u64 = 1 << 20;
    for (count, payload_bytes) in [(400, 20_000), (6, 2 << 20)] {
        let mut bench = Bench::healthy();
        bench.archive = bench.archive.within(MEMORY_BYTES);
        bench.store.faulty().set_outage(Some(ErrorClass::Timeout));
        let payload = "x".repeat(payload_bytes);
        (1..=count).for_each(|index| bench.commit(SHARD, vec![entry(index, index, &payload)]));
        bench.store.faulty().set_outage(None);
        assert!(bench.archive.memory_bytes() >= MEMORY_BYTES / 4);
        for _ in 0..2_400 {
            let held = bench.archive.memory_bytes();
            assert!(held <= MEMORY_BYTES * 5 / 4 + 2 * payload_bytes as u64, "{held} bytes with entries of {payload_bytes}");
            bench.run(50);
        }
        assert_eq!((bench.shard().archived.index, bench.archive.memory_bytes()), (count, 0));
    }
}

/// Whatever the store does: a seq never changes its bytes, what counts as archived is in the bucket, and in the end all of it is.
#[test]
fn a_store_that_fails_costs_time_and_nothing_else() {
    for seed in 0..60 {
        let faults = PerMille {
            internal: 60,
            throttled: 40,
            timeout_without_effect: 60,
            timeout_with_effect: 60,
            late: 60,
            truncated: 40,
            flipped: 40,
            lagging: 0,
        };
        let mut bench = Bench::new(settings(), seed, faults);
        bench.give(ArchiveEvent::Lead { shard: ShardId(8), fork_epoch: 0, archived: Position::default(), committed: 0, bytes: 0 });
        let mut index = 0;
        for _round in 0..40 {
            index += 1;
            for shard in [SHARD, ShardId(8)] {
                bench.commit(shard, vec![entry(index, bench.now_ms, "payload")]);
            }
            bench.close();
            bench.run(700);
            check_truth(&bench);
        }
        bench.store.faulty().set_faults(PerMille::default());
        bench.run(120_000);
        for shard in [SHARD, ShardId(8)] {
            assert_eq!(bench.archived(shard), bench.log[&shard], "seed {seed}");
        }
        let mut bound: BTreeMap<String, bytes::Bytes> = BTreeMap::new();
        for effect in &bench.seen {
            if let ArchiveEffect::Call(Call { request: Request::Put { key, bytes, .. }, .. }) = effect {
                let before = bound.entry(key.clone()).or_insert_with(|| bytes.clone());
                assert_eq!(before, bytes, "seed {seed}: a seq is bound to its bytes");
            }
        }
    }
}

fn check_truth(bench: &Bench) {
    let status = bench.shard();
    let archived = bench.archived(SHARD);
    assert!(archived.len() as u64 >= status.archived.index, "what counts as archived is in the bucket");
    for (entry, index) in archived.iter().zip(1..) {
        assert_eq!(entry.index, index, "it is a prefix");
    }
    let lost = bench.log[&SHARD].iter().find(|entry| entry.index > archived.len() as u64);
    if let Some(lost) = lost {
        assert!(status.recovery_latest_ms <= lost.hlc.millis(), "{} is lost, {status:?}", lost.hlc);
        assert!(status.bytes_at_risk >= lost.size());
    }
}

#[test]
fn the_end_of_an_object_is_what_is_read_back() {
    let mut bench = Bench::healthy();
    bench.commit(SHARD, vec![entry(1, 0, "a")]);
    bench.run(2_000);
    let read = bench.seen.iter().find_map(|effect| match effect {
        ArchiveEffect::Call(Call { request: Request::Get { key, range: Range::Last(length) }, .. }) if key.contains("/log/") => {
            Some((key.clone(), *length))
        }
        _ => None,
    });
    let (key, length) = read.expect("it reads back");
    assert!(key.contains("/log/") && length == log_object::end_bytes(1));
}

#[test]
fn nothing_of_a_shard_is_uploaded_before_its_log_was_compared_with_the_archive() {
    let mut bench = Bench::healthy();
    bench.give_only(ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived: Position::default(), committed: 0, bytes: 0 });
    bench.commit(SHARD, vec![entry(1, 10, "one")]);
    bench.run(5_000);
    assert_eq!(bench.archived(SHARD), []);
    bench.give(ArchiveEvent::Compared { shard: SHARD });
    bench.run(5_000);
    assert_eq!(bench.archived(SHARD).len(), 1);
}

#[test]
fn volumes_that_are_behind_end_the_archive_for_good() {
    let mut bench = Bench::healthy();
    bench.give(ArchiveEvent::Halt);
    bench.give(ArchiveEvent::Registered);
    bench.give(ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived: Position::default(), committed: 0, bytes: 0 });
    bench.commit(SHARD, vec![entry(1, 10, "one")]);
    bench.run(60_000);
    assert_eq!((bench.archived(SHARD), bench.archive.status(60_000).shards), (Vec::new(), Vec::new()));
}

fn copy_original(bench: &Bench) {
    let original = original();
    original.keys().iter().for_each(|key| bench.store.bucket().tamper(key, |_| original.peek(key)));
}

#[test]
fn an_empty_store_and_a_stale_copy_get_no_write_until_the_archive_is_copied_there() {
    for bucket in [MemoryObjects::default(), bucket_naming(&[9])] {
        let mut bench = Bench::beside(bucket, settings(), 1);
        bench.give(ArchiveEvent::LeadsBeat(true));
        bench.commit(SHARD, vec![entry(1, 0, "a")]);
        for _ in 0..70 {
            bench.run(1_000);
            let problem = bench.archive.problem().expect("it is named all the time");
            assert!(problem.error.message.contains("copy the archive there"), "{problem:?}");
        }
        assert_eq!(bench.puts(), 0);
        copy_original(&bench);
        bench.run(10_000);
        assert_eq!((bench.archived(SHARD).len(), bench.archive.problem()), (1, None));
    }
}

#[test]
fn an_absent_owner_revokes_the_right_to_write_and_an_outage_does_not() {
    let mut bench = Bench::healthy();
    bench.store.faulty().set_outage(Some(ErrorClass::Timeout));
    bench.run(120_000);
    assert!(bench.archive.may_write());
    bench.store.faulty().set_outage(None);
    bench.store.bucket().keys().iter().for_each(|key| bench.store.bucket().tamper(key, |_| None));
    bench.run(60_000);
    assert!(!bench.archive.may_write() && bench.archive.has_lost_path());
}

#[test]
fn skipped_entries_are_read_from_the_log() {
    let mut bench = Bench::healthy();
    let entries: Vec<Entry> =
        (1..=6).map(|index| Entry { index, term: 1, hlc: Hlc::from_millis(index), payload: "write".into() }).collect();
    bench.commit(SHARD, entries[..2].to_vec());
    bench.log.entry(SHARD).or_default().extend_from_slice(&entries[2..5]);
    bench.give(ArchiveEvent::Skipped { shard: SHARD, last: Position { index: 5, hlc: entries[4].hlc }, bytes: 3 * entries[4].size() });
    bench.commit(SHARD, entries[5..].to_vec());
    assert_eq!(bench.shard().bytes_at_risk, entries.iter().map(Entry::size).sum::<u64>());
    bench.run(3_000);
    assert_eq!(bench.archived(SHARD), entries);
}
