use super::*;
use crate::host::{
    Event, Host, Outcome,
    testing::{command, drive, host_with_voters},
};
use strata_base::{FeatureLevel, ShardId};
use strata_engine::tablet::{MemoryTabletStore, RocksSettings, RocksTabletStore, TabletFamily, TabletRead, TabletStore};
use strata_kv::{
    Reply,
    format::record::{Prefix, meta_key},
};
use strata_node_api::Catalog;

const SHARD: ShardId = ShardId(1);

/// A host that leads one shard by itself. Its prefetch jobs run when the test says so.
struct Leader {
    host: Host<()>,
    now_ms: u64,
    jobs: Vec<PrefetchJob>,
    replies: Vec<Reply>,
    /// Commands that were evaluated on another thread.
    offloaded: usize,
    /// Times that jobs were performed.
    prefetches: usize,
}

impl Leader {
    /// Over a tablet in memory, which never caches a quarter of its flushed records.
    fn new() -> Leader {
        let mut leader =
            Leader { host: host_with_voters(1), now_ms: 1_000, jobs: Vec::new(), replies: Vec::new(), offloaded: 0, prefetches: 0 };
        (0..=limits::UNHEARD_TICKS).for_each(|_| leader.tick());
        leader
    }

    fn tablet(&self) -> Arc<dyn Tablet> {
        self.host.first_loop().replicas[&SHARD].tablet.clone().expect("it has a tablet")
    }

    fn take(&mut self, event: Event<()>) {
        let now_ms = self.now_ms;
        drive(&mut self.host, now_ms, event, |effect, events| match effect {
            Effect::Prefetch(job) => self.jobs.push(*job),
            Effect::Read(read) => {
                self.offloaded += 1;
                let crate::host::DiskReadDone::Returned(returned) = read.perform(move || now_ms) else { panic!("it is a write") };
                events.push(Event::DiskReadReturned(returned));
            }
            Effect::Done { outcome: Outcome::Reply(reply), .. } => self.replies.push(reply),
            Effect::Done { outcome, .. } => panic!("a command failed: {outcome:?}"),
            _ => {}
        });
    }

    fn tick(&mut self) {
        self.now_ms += 50;
        self.take(Event::Tick);
    }

    fn send(&mut self, lines: impl IntoIterator<Item = String>) {
        self.take(Event::Commands(lines.into_iter().map(|line| command(&line, 0)).collect()));
    }

    fn perform_jobs(&mut self) -> Vec<Prefetched> {
        self.prefetches += 1;
        self.jobs.drain(..).map(|job| job.perform(|| self.now_ms)).collect()
    }

    fn deliver(&mut self, results: Vec<Prefetched>) {
        results.into_iter().for_each(|prefetched| self.take(Event::Prefetched(Box::new(prefetched))));
    }

    fn finish_prefetches(&mut self) {
        while !self.jobs.is_empty() {
            let results = self.perform_jobs();
            self.deliver(results);
        }
    }

    fn run(&mut self, lines: impl IntoIterator<Item = String>) -> Vec<Reply> {
        self.send(lines);
        self.finish_prefetches();
        std::mem::take(&mut self.replies)
    }

    /// Writes 100 keys with the value 1, flushes them, and returns one that is not cached.
    fn uncached_key(&mut self, options: &str) -> String {
        self.run((0..100).map(|number| format!("SET key{number} 1{options}")));
        self.tablet().flush().expect("it flushes");
        let is_uncached = |key: &String| self.tablet().in_memory().get(TabletFamily::Meta, &meta_key(key.as_bytes())).is_err();
        (0..100).map(|number| format!("key{number}")).find(is_uncached).expect("a quarter is not cached")
    }

    /// A tablet in memory stalls once in some hundred looks. This looks until the next stall is over.
    fn pass_stall(&self) {
        let tablet = self.tablet();
        let stalls = std::iter::repeat_with(|| tablet.is_stalled()).take(1_000);
        stalls.skip_while(|is_stalled| !is_stalled).take_while(|is_stalled| *is_stalled).for_each(drop);
    }

    fn keys(&self) -> u64 {
        self.host.first_loop().replicas[&SHARD].applied.counts.of(0).keys
    }

    fn is_expiry_prefetching(&self) -> bool {
        self.host.first_loop().replicas[&SHARD].writes.prefetches.is_running(Purpose::Expiry)
    }
}

#[test]
fn one_prefetch_serves_a_whole_pipeline_although_the_cache_keeps_nothing() {
    let mut leader = Leader::new();
    leader.uncached_key("");
    let before = leader.prefetches;
    let replies = leader.run((0..100).map(|number| format!("INCR key{number}")));
    assert_eq!(replies, vec![Reply::Integer(2); 100]);
    assert_eq!((leader.prefetches - before, leader.offloaded), (1, 0));
}

#[test]
fn a_random_pop_reads_the_records_that_were_prefetched() {
    let mut leader = Leader::new();
    leader.run((0..1_000).map(|number| format!("SADD set member{number}")));
    for _ in 0..50 {
        leader.tablet().flush().expect("it flushes");
        let before = leader.prefetches;
        assert!(matches!(leader.run(["SPOP set".to_owned()])[..], [Reply::Bulk(_)]));
        assert!(leader.prefetches - before <= 1);
    }
}

/// With a sorted set of 1,000 members that has runs and parents, of which none are cached.
fn leader_of_ranked_set() -> Leader {
    let mut leader = Leader::new();
    let catalog = Catalog { feature_level: FeatureLevel::NEWEST, ..Catalog::default() };
    leader.host.state_mut().routes.set_catalog(Arc::new(catalog));
    let layout = &mut leader.host.shards().cx.env.settings.layout;
    (layout.run_members_max, layout.parent_members_max) = (8, 128);
    leader.run((0..1_000).map(|number| format!("ZADD set {number} member{number}")));
    leader.tablet().flush().expect("it flushes");
    leader.host.first_loop_mut().replicas.values_mut().for_each(|replica| replica.writes.counters.clear());
    leader
}

#[test]
fn pops_of_a_pipeline_are_prefetched_one_behind_the_other() {
    let mut leader = leader_of_ranked_set();
    leader.send(std::iter::repeat_n("ZPOPMIN set".to_owned(), 20 * limits::PREFETCH_JOBS_MAX));
    let results = leader.perform_jobs();
    leader.deliver(results);
    assert!(leader.replies.len() >= 20, "{} commands ran", leader.replies.len());
}

#[test]
fn parents_of_a_sorted_set_are_prefetched_only_for_the_command_that_the_queue_waits_for() {
    const RUNS: u8 = 3;
    const PARENTS: u8 = 4;
    let mut leader = leader_of_ranked_set();
    leader.send((0..100).map(|number| format!("ZADD set {}.5 member{}", number * 7 % 100 * 10, number * 10)));

    let (results, empty) = (leader.perform_jobs(), MemoryTabletStore::default().create(SHARD, 1).expect("a tablet"));
    let has_read = |section: u8, result: &Prefetched| {
        let (read_set, mut has_read) = (result.read_set.over(empty.snapshot()), false);
        let mut visit = |key: &[u8], _: &[u8]| {
            has_read |= key[Prefix::BYTES] == section && matches!(read_set.get(TabletFamily::Data, key), Ok(Some(_)));
            std::ops::ControlFlow::Continue(())
        };
        leader.tablet().scan(TabletFamily::Data, &[], &[0xff], &mut visit).expect("memory is readable");
        has_read
    };
    assert!(results.len() > 1 && results.iter().all(|result| has_read(RUNS, result)));
    assert!(has_read(PARENTS, &results[0]) && !results[1..].iter().any(|result| has_read(PARENTS, result)));
    let before = leader.prefetches;
    leader.deliver(results);
    assert_eq!((leader.run([]), leader.offloaded), (vec![Reply::Integer(0); 100], 0));
    // Each further prefetch brings a parent at least, and the leader keeps these.
    assert!(leader.prefetches - before <= 1_000 / 64, "{} prefetches", leader.prefetches - before);
}

#[test]
fn a_command_whose_prefetches_bring_nothing_is_evaluated_on_another_thread() {
    let mut leader = Leader::new();
    let key = leader.uncached_key("");
    leader.send([format!("INCR {key}")]);
    for _ in 0..limits::PREFETCH_ATTEMPTS_MAX {
        let refused = leader.jobs.drain(..).map(PrefetchJob::refuse).collect();
        leader.deliver(refused);
    }
    assert_eq!((&leader.replies[..], leader.offloaded), (&[Reply::Integer(2)][..], 1));
}

#[test]
fn the_keys_of_a_large_command_are_read_side_by_side() {
    let mut leader = Leader::new();
    let keys: Vec<String> = (0..1_000).map(|number| format!("{{tag}}{number}")).collect();
    leader.run(keys.iter().map(|key| format!("SET {key} 1")));
    leader.tablet().flush().expect("it flushes");
    leader.send([format!("DEL {}", keys.join(" "))]);
    assert_eq!(leader.jobs.len(), limits::PREFETCH_JOBS_MAX);
    let results = leader.perform_jobs();
    leader.deliver(results);
    assert_eq!(leader.replies, [Reply::Integer(1_000)]);
}

#[test]
fn jobs_that_waited_long_for_a_reader_serve_only_the_first_command() {
    let mut leader = Leader::new();
    let key = leader.uncached_key("");
    leader.send(std::iter::once(format!("INCR {key}")).chain((0..100).map(|number| format!("INCR key{number}"))));
    leader.now_ms += limits::PREFETCH_JOB_MILLIS;
    let results = leader.perform_jobs();
    leader.deliver(results);
    assert!((1..50).contains(&leader.replies.len()), "{} commands ran", leader.replies.len());
    leader.finish_prefetches();
    assert_eq!(leader.replies.len(), 101);
}

#[test]
fn deleted_collections_are_reclaimed_one_after_the_other() {
    let mut leader = Leader::new();
    let members: Vec<String> = (0..100).map(|number| format!("member{number}")).collect();
    leader.run((0..400).flat_map(|number| [format!("SADD set{number} {}", members.join(" ")), format!("DEL set{number}")]));
    let count = |leader: &Leader, family| {
        let mut count = 0;
        let mut visit = |_: &[u8], _: &[u8]| {
            count += 1;
            std::ops::ControlFlow::Continue(())
        };
        leader.tablet().scan(family, &[], &[0xff], &mut visit).expect("memory is readable");
        count
    };
    while count(&leader, TabletFamily::Data) == 40_000 {
        leader.tick();
    }
    let (elements, payloads): (usize, usize) = (count(&leader, TabletFamily::Data), count(&leader, TabletFamily::Due));
    assert!(payloads <= elements.div_ceil(100) + 1, "{payloads} payloads are left, with {elements} elements");
}

#[test]
fn a_key_that_is_rewritten_during_the_prefetch_of_its_expiry_stays() {
    let mut leader = Leader::new();
    let key = leader.uncached_key(" PX 100");
    while !leader.is_expiry_prefetching() {
        leader.tick();
    }
    let read_before_the_writes = leader.perform_jobs();
    leader.run((0..100).map(|number| format!("SET key{number} new")));
    leader.deliver(read_before_the_writes);
    for _ in 0..=limits::EXPIRY_TICKS {
        leader.tick();
        leader.finish_prefetches();
    }
    assert_eq!(leader.keys(), 100);
    assert_eq!(leader.run([format!("GET {key}")]), [Reply::Bulk("new".into())]);
}

#[test]
fn a_key_that_is_rewritten_between_two_expiry_steps_of_one_prefetch_stays() {
    let mut leader = Leader::new();
    let count = limits::EXPIRY_STEP_RECORDS * limits::EXPIRY_STEPS_PER_TICK * 2;
    leader.run((0..count).map(|number| format!("SET key{number} 1 PX 1000")));
    leader.tablet().flush().expect("it flushes");
    while leader.keys() == count as u64 {
        leader.tick();
        leader.finish_prefetches();
    }
    assert!(
        leader.host.first_loop().replicas[&SHARD].writes.prefetches.0.contains_key(&Purpose::Expiry),
        "its records wait for the next tick"
    );
    leader.run((0..count).map(|number| format!("SET key{number} new")));
    leader.tick();
    leader.finish_prefetches();
    assert_eq!(leader.keys(), count as u64);
}

#[test]
fn deleted_payloads_are_reclaimed_while_the_hlc_stands_ahead_of_the_clock() {
    const AHEAD_MS: u64 = 3_600_000;
    let mut leader = Leader::new();
    let replica = leader.host.first_loop_mut().replicas.get_mut(&SHARD).expect("it has the shard");
    replica.writes.raise_hlc(strata_base::Hlc::from_millis(AHEAD_MS));
    leader.run((0..3_000).map(|number| format!("SADD set{} member{number}", number % 3)));
    leader.run(["SET brief v PX 5".to_owned(), "UNLINK set0 set1 set2".to_owned()]);
    leader.tablet().flush().expect("it flushes");
    let rows = |leader: &Leader| {
        let mut rows = 0;
        let mut count = |_: &[u8], _: &[u8]| {
            rows += 1;
            std::ops::ControlFlow::Continue(())
        };
        leader.tablet().scan(TabletFamily::Data, &[], &[0xff], &mut count).expect("it is readable");
        rows
    };
    assert!(rows(&leader) >= 3_000);
    for _ in 0..10 * limits::EXPIRY_TICKS {
        leader.tick();
        leader.finish_prefetches();
    }
    assert_eq!(rows(&leader), 0);
    assert_eq!(leader.run(["PTTL brief".to_owned()]), [Reply::Integer(4)], "only the millisecond of the deletion has ended");
}

#[test]
fn a_backlog_of_uncached_keys_expires_at_the_base_rate() {
    const KEYS: u64 = 10_000;
    let mut leader = Leader::new();
    leader.run((0..KEYS).map(|number| format!("SET key{number} 1 PX 100")));
    leader.tablet().flush().expect("it flushes");
    let per_tick_max = (limits::EXPIRY_STEP_RECORDS * limits::EXPIRY_STEPS_PER_TICK) as u64;
    for _ in 0..limits::EXPIRY_TICKS + 2 * KEYS / per_tick_max {
        let before = leader.keys();
        leader.tick();
        leader.finish_prefetches();
        assert!(before - leader.keys() <= per_tick_max);
    }
    assert_eq!(leader.keys(), 0);
}

#[test]
fn beside_clients_a_backlog_goes_at_half_the_rate_and_by_one_reader() {
    let mut leader = Leader::new();
    leader.run((0..20_000).map(|number| format!("SET key{number} 1 PX 100")));
    leader.tablet().flush().expect("it flushes");
    let half = (limits::EXPIRY_STEP_RECORDS * limits::EXPIRY_STEPS_PER_TICK / 2) as u64;
    let mut removed = Vec::new();
    for _ in 0..2 * limits::EXPIRY_TICKS {
        leader.pass_stall();
        leader.run(["SET other 1".to_owned()]);
        let before = leader.keys();
        leader.tick();
        assert!(leader.jobs.len() <= 1);
        leader.finish_prefetches();
        removed.push(before - leader.keys());
    }
    assert!(removed.iter().rev().take(5).all(|keys| (half * 3 / 4..=half * 9 / 8).contains(keys)), "{removed:?}");
}

#[test]
fn a_backlog_on_the_disk_shrinks_while_clients_add_expiring_keys_faster_than_the_base_rate() {
    const ADDED: usize = 2_000;
    let mut leader = Leader::new();
    leader.run((0..20_000).map(|number| format!("SET key{number} 1 PX 100")));
    leader.tablet().flush().expect("it flushes");
    while leader.keys() == 20_000 {
        leader.run(["SET key0 1 PX 100".to_owned()]);
        leader.tick();
        leader.finish_prefetches();
    }
    let before = leader.keys();
    for tick in 0..6 {
        leader.pass_stall();
        leader.run((0..ADDED).map(|number| format!("SET new{tick}-{number} 1 EX 1000")));
    }
    assert!(leader.keys() < before, "{} keys, and {before} before", leader.keys());
}

#[test]
fn a_string_command_gets_a_dry_run_where_its_value_lies_apart() {
    let mut leader = Leader::new();
    leader.run((0..100).map(|number| format!("SET key{number} {}", "v".repeat(if number % 2 == 0 { 1 } else { 2_000 }))));
    leader.tablet().flush().expect("it flushes");
    let before = leader.prefetches;
    let replies = leader.run((0..100).map(|number| format!("APPEND key{number} v")));
    assert_eq!(replies, Vec::from_iter((0..100).map(|number| Reply::Integer(if number % 2 == 0 { 2 } else { 2_001 }))));
    assert_eq!(leader.prefetches - before, 1);
}

#[test]
fn expiry_keeps_up_with_clients_that_write_faster_than_the_base_rate() {
    let mut leader = Leader::new();
    let per_tick = 3 * limits::EXPIRY_STEP_RECORDS * limits::EXPIRY_STEPS_PER_TICK;
    let mut keys_at_half_time = 0;
    for tick in 0..4 * limits::EXPIRY_TICKS {
        leader.run((0..per_tick).map(|number| format!("SET key{tick}-{number} 1 PX 10")));
        leader.tick();
        if tick == 2 * limits::EXPIRY_TICKS {
            keys_at_half_time = leader.keys();
        }
    }
    assert!(leader.keys() <= keys_at_half_time, "the backlog grew from {keys_at_half_time} to {}", leader.keys());
}

#[cfg(all(feature = "disk", target_os = "linux"))]
mod on_disk {
    use super::*;

    /// Bytes that this thread has read by system calls. Reading the counter adds about a hundred.
    fn bytes_read() -> u64 {
        let text = std::fs::read_to_string("/proc/thread-self/io").expect("the kernel counts reads");
        text.lines().find_map(|line| line.strip_prefix("rchar: ")?.parse().ok()).expect("it has the counter")
    }

    #[test]
    fn with_a_cache_far_smaller_than_the_filters_the_loop_reads_nothing_and_a_write_reads_little() {
        const ROWS: usize = 500_000;
        const WRITES: usize = 1_000;
        let mut leader = Leader::new();
        leader.run(["SET template 1".to_owned()]);
        let record = leader.tablet().get(TabletFamily::Meta, &meta_key(b"template")).expect("it reads").expect("it is there");
        let mut keys: Vec<Bytes> = (0..ROWS).map(|number| meta_key(format!("key{number}").as_bytes())).collect();
        keys.sort_unstable();
        let folder = tempfile::tempdir().expect("a folder");
        // The filters take 625 kB.
        let settings = RocksSettings { block_cache_bytes: 16 << 10, write_buffer_bytes: 64 << 20, open_files: 64, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let tablet = store.create_sorted(SHARD, 1, |writer| {
            keys.iter().try_for_each(|key| writer.put(TabletFamily::Meta, key, &record)).map(|()| Vec::new())
        });
        leader.host.first_loop_mut().replicas.get_mut(&SHARD).expect("it is there").tablet = Some(tablet.expect("it is written"));

        let start = bytes_read();
        // Every second key is new.
        leader.send((0..WRITES).map(|nth| format!("INCR key{}", nth * 499 + nth % 2 * ROWS)));
        let after_first_turn = bytes_read();
        let results = leader.perform_jobs();
        let after_jobs = bytes_read();
        leader.deliver(results);
        let on_the_loop = (after_first_turn - start) + (bytes_read() - after_jobs);

        assert_eq!(leader.replies, (0..WRITES).map(|nth| Reply::Integer(2 - nth as i64 % 2)).collect::<Vec<_>>());
        assert!(on_the_loop < 1_000, "the event loop read {on_the_loop} bytes");
        let per_write = (after_jobs - after_first_turn) / WRITES as u64;
        assert!((1_000..16 << 10).contains(&per_write), "{per_write} bytes were read for each write");
    }
}
