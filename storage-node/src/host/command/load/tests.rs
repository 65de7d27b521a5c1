use super::*;
use crate::host::command::{Meter, Metering, ReplyRoom};
use strata_base::Hlc;
use strata_kv::{Facts, Family, Overlay, Read, ReadError, Visitor, command::parse};

/// A tablet without records; or one whose records are not in memory.
struct Tablet(Result<(), ReadError>);

impl Read for Tablet {
    fn get(&self, _: Family, _: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.0.clone().map(|()| None)
    }

    fn scan(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.0.clone()
    }

    fn scan_back(&self, _: Family, _: &[u8], _: &[u8], _: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.0.clone()
    }
}

struct Leader {
    counter: LoadCounter,
    tablet: Tablet,
    rng: fastrand::Rng,
    now_ms: u64,
    script_clock: Option<strata_kv::command::scripting::CpuClock>,
}

impl Leader {
    fn new() -> Leader {
        Leader {
            counter: LoadCounter::new(SlotRange::ALL, 0),
            tablet: Tablet(Ok(())),
            rng: fastrand::Rng::with_seed(7),
            now_ms: 0,
            script_clock: None,
        }
    }

    /// Evaluates so many commands in each of so many seconds: writes on the loop, and reads beside it.
    fn run(&mut self, seconds: u64, commands: usize, line: impl Fn(&mut fastrand::Rng) -> String) -> ShardLoad {
        for _ in 0..seconds {
            for _ in 0..commands {
                let call = parse(line(&mut self.rng).split(' ').map(|word| word.to_owned().into()).collect()).expect("a well-formed call");
                let (room, mut overlay) = (ReplyRoom::default(), Overlay::default());
                let thread = if call.spec.is_write() { Thread::ShardLoop } else { Thread::Other };
                let meter = Meter::new(&self.tablet, &room, Metering::Read).counting(Some(&self.counter), thread);
                let facts = Facts { random: self.rng.u64(..), slots: SlotRange::ONE, script_clock: self.script_clock, ..Facts::default() };
                drop(meter.evaluate(&call, &mut meter.view(&mut overlay, Hlc::from_millis(1), facts)));
            }
            self.now_ms += 1_000;
            self.counter.advance(self.now_ms);
        }
        self.counter.report(self.now_ms)
    }
}

#[track_caller]
fn assert_near(found: u64, expected: u64) {
    assert!(found.abs_diff(expected) <= expected / 10, "{found} is not within 10% of {expected}");
}

#[test]
fn samples_add_up_to_the_work_of_reads_and_writes() {
    let reads = Leader::new().run(20, 10_000, |rng| format!("GET {}", rng.u32(..)));
    // An absent key is also looked for among the cold rows.
    assert_near(reads.work.one_minute, 10_000 * 6);
    assert_near(reads.lower_half_percent.into(), 50);
    assert_eq!((reads.loop_work.one_minute, reads.led_millis), (0, 20_000));
    assert!(reads.hottest_slot.is_some_and(|slot| slot.percent <= 1), "{reads:?}");
    let writes = Leader::new().run(20, 5_000, |rng| format!("SET {} value", rng.u32(..)));
    assert_near(writes.work.ten_minutes, 5_000 * 15);
    assert_eq!(writes.loop_work, writes.work);
}

#[test]
fn a_heavy_command_counts_every_time_and_once() {
    let mut leader = Leader::new();
    let value = "v".repeat(1 << 20);
    assert_near(leader.run(3, 1, |_| format!("SET large {value}")).work.one_minute / 1_000, 2);
    assert_eq!(leader.counter.hottest(1).into_iter().map(|key| (key.name, key.commands)).collect::<Vec<_>>(), [("large".into(), 1)]);
}

#[test]
fn steps_of_scripts_are_work_except_in_simulations_which_must_repeat() {
    let work = |script_clock| {
        Leader { script_clock, ..Leader::new() }.run(2, 1_000, |_| "EVAL for\ti=1,10000\tdo\tend 0".to_owned()).work.one_minute
    };
    assert!(work(Some(|| std::time::Duration::ZERO)) > 100_000);
    assert!(work(None) < 10_000);
}

#[test]
fn an_attempt_that_misses_the_caches_is_no_work() {
    let mut leader = Leader { tablet: Tablet(Err(ReadError::Cold)), ..Leader::new() };
    let idle = ShardLoad { led_millis: 2_000, lower_half_percent: 50, ..ShardLoad::default() };
    assert_eq!(leader.run(2, 5_000, |_| "GET key".to_owned()), idle);
}

#[test]
fn one_hash_tag_makes_a_hot_slot_in_one_half() {
    let mut leader = Leader::new();
    let load = leader.run(20, 10_000, |rng| format!("GET {}{}", if rng.u8(..10) < 8 { "{a}" } else { "" }, rng.u32(..)));
    let hottest = load.hottest_slot.expect("there is work on keys");
    assert_eq!(hottest.slot, slot_of(b"a"));
    assert_near(hottest.percent.into(), 80);
    assert!(hottest.slot > 8_191 && (5..=15).contains(&load.lower_half_percent), "{load:?}");
}

#[test]
fn work_without_keys_stays_with_the_lower_half() {
    let load = Leader::new().run(2, 5_000, |_| "DBSIZE".to_owned());
    assert_eq!((load.lower_half_percent, load.hottest_slot), (100, None));
}

#[test]
fn keys_that_a_call_does_not_name_and_each_of_several_are_found() {
    let names = |line: &'static str| {
        let mut leader = Leader::new();
        leader.run(2, 2_000, |_| line.to_owned());
        leader.counter.hottest(10).into_iter().map(|key| key.name).collect::<std::collections::BTreeSet<_>>()
    };
    assert_eq!(names("MGET {t}a {t}b"), ["{t}a".into(), "{t}b".into()].into());
    assert_eq!(names("EVAL redis.call('get','inner') 0"), ["inner".into()].into());
}

#[test]
fn nine_of_the_ten_hottest_keys_of_a_zipf_load_are_found_and_then_forgotten() {
    const KEYS: u32 = 1_000_000;
    let mut sum = 0.0;
    let mut sums = Vec::new();
    for rank in 1..=KEYS {
        sum += f64::from(rank).powf(-0.99);
        sums.push(sum);
    }
    for seed in 0..10 {
        let (counter, mut rng) = (LoadCounter::new(SlotRange::ALL, 0), fastrand::Rng::with_seed(seed));
        // The samples of 50,000 GETs a second, for two minutes.
        for second in 1..=120 {
            for _ in 0..50_000 / 128 {
                let drawn = rng.f64() * sum;
                counter.add_sample(Thread::Other, 5, Some(sums.partition_point(|sum| *sum < drawn).to_string().as_bytes()));
            }
            counter.advance(second * 1_000);
        }
        let found = counter.hottest(10);
        assert!(found.iter().filter(|key| key.name.len() == 1).count() >= 9, "seed {seed}: {found:?}");
        assert_near(found[0].commands, (50_000.0 / sum) as u64);
        assert_eq!(counter.hottest(usize::MAX).len(), HOT_KEYS_COUNTED);
        (121..=1_200).for_each(|second| counter.advance(second * 1_000));
        assert_eq!((counter.hottest(10), counter.samples().keys.heaviest().len()), (Vec::new(), 0));
    }
}

#[test]
fn long_keys_with_one_beginning_are_cut_and_told_apart() {
    let counter = LoadCounter::new(SlotRange::ALL, 0);
    ["1", "2"].into_iter().for_each(|end| counter.add_sample(Thread::Other, 5, Some(("k".repeat(10_000) + end).as_bytes())));
    assert_eq!(counter.hottest(10).iter().map(|key| key.name.len()).collect::<Vec<_>>(), [SHOWN_BYTES_MAX; 2]);
}
