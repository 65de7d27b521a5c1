//! Cold values that cannot be read: they are named, hold up nothing for ever, and are never given up.

use super::{
    super::{
        census::CensusJob,
        gather::Reads,
        job::{Action, Context},
        pacer::Pacer,
        packed::Sizes,
        unreadable::pin_of,
        walk::Walked,
    },
    KIB,
    node::{Node, TICK_MILLIS, layout, place, ranged_bytes},
};
use bytes::Bytes;
use strata_archive::{
    format::layout::{Layout, Name, ObjectId},
    limits::PART_BYTES,
    retention::Horizon,
    store::{ErrorClass, MemoryObjects, ObjectError, Request, SimulatedObjects},
};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_kv::{
    format::{
        cold::Segment,
        record::{describe_key, meta_key},
    },
    upkeep::tiering::{Census, Live},
};

const PATIENCE_MILLIS: u64 = 20_000;
const PARENT: ShardId = ShardId(1);
const CHILD: ShardId = ShardId(2);

fn named(node: &Node) -> Option<String> {
    let (archiver, view) = node.host.archiver();
    archiver.unreadable_problem(&view)
}

fn has_adopted(node: &Node) -> bool {
    node.host.archiver().0.freezing.has_adopted(ShardId(1))
}

/// A clone with three values, each in a segment of its source, that has met some harm and named it.
fn harmed_clone(harm: impl FnOnce(&mut Node)) -> Node {
    let mut node = Node::new(1, Some(8_000));
    node.fill(1, 3, 2 * KIB);
    node.freeze_in_parent(1, 0, |nth| nth as u32);
    harm(&mut node);
    node.run_until("a value is named", |node| named(node).is_some());
    node.host.archiver_mut().0.freezing.shards.values_mut().for_each(|led| led.patience_ms = PATIENCE_MILLIS);
    node
}

#[test]
fn a_clone_goes_on_without_an_unreadable_value_and_copies_it_when_it_returns() {
    let key = Layout::new("parent").expect("it is a path").key(Name::Segment(IncarnationId(1), ShardId(1), 0, ObjectId(1)));
    for (spoiled, reason) in [(None, "is missing"), (Some(Bytes::from(vec![7; 4 * KIB])), "is damaged")] {
        let mut sound = None;
        let mut node = harmed_clone(|node| {
            sound = node.bucket.peek(&key);
            node.bucket.tamper(&key, |_| spoiled);
        });
        node.run_until("it goes on", has_adopted);
        assert!(node.frozen(1).is_some_and(|frozen| frozen.elsewhere_bytes > 0), "the source must stay held");
        assert!(node.ticks * TICK_MILLIS >= PATIENCE_MILLIS);
        let problem = named(&node).unwrap_or_default();
        assert!(["read 1 of", "table default", "key \"key:", key.as_str(), reason].iter().all(|part| problem.contains(*part)), "{problem}");
        assert_eq!(node.values_in_own_segments(1), 2);
        node.bucket.tamper(&key, |_| sound);
        node.run_until("the problem ends", |node| named(node).is_none());
        assert_eq!(node.values_in_own_segments(1), 3);
        node.run_until("the source is released", |node| node.frozen(1).is_some_and(|frozen| frozen.elsewhere_bytes == 0));
    }
}

#[test]
fn a_clone_waits_for_a_failing_source_until_the_keys_are_overwritten() {
    let mut node = harmed_clone(|node| node.fails = Box::new(|request| ranged_bytes(request).is_some()));
    node.run_until("its patience is long over", |node| node.ticks * TICK_MILLIS > 4 * PATIENCE_MILLIS);
    assert!(!has_adopted(&node));
    node.fill(1, 3, 1);
    node.run_until("it is independent", |node| has_adopted(node) && named(node).is_none());
}

#[test]
fn keys_are_named_in_printable_ascii_of_bounded_length() {
    assert_eq!(describe_key(&meta_key(b"a\"\r\n\x1b\xff")), r#"key "a\"\r\n\x1b\xff" in database 0"#);
    assert!(describe_key(&meta_key(&[0; 5_000])).len() < KIB);
}

/// A segment of the parent.
fn row(detached: Hlc) -> Segment {
    Segment { incarnation: 1, shard: PARENT.0, object: 7, bytes: 9, attached: Hlc::from_millis(1), detached, origin: String::new() }
}

/// Takes the census of a shard that knows three segments of the parent. It has given up all, or needs an unreadable value of the first.
fn census(bucket: &MemoryObjects, shard: ShardId, needs_first: bool, has_pins: bool, fails: fn(&Request) -> bool) -> CensusJob {
    let mut walked = Walked::default();
    walked.unreadable.add(0, &meta_key(b"key"), "it is missing");
    let (mut job, mut pacer, mut rng) = (CensusJob::after(walked), Pacer::default(), fastrand::Rng::with_seed(1));
    pacer.set_rate(1 << 30);
    for now_ms in (1..100).map(|second| second * 1_000) {
        pacer.refill(now_ms);
        job.begin_turn(now_ms);
        let action = job.poll(&Context {
            slabs: None,
            is_nearly_full: false,
            shard,
            incarnation: IncarnationId(1),
            place: &place(),
            layout: &layout(),
            sizes: Sizes::of(PART_BYTES, 1 << 30),
            horizon: &Horizon { floor_ms: 9, ..Horizon::default() },
            archived: Hlc::MAX,
            has_pins,
            has_waited: true,
            now_ms,
            unix_ms: now_ms,
            reads: Reads::default(),
            pacer: &mut pacer,
            rng: &mut rng,
        });
        match action {
            Some(Action::Count(_)) => {
                let rows = (0..3).map(|number| (number, row(if needs_first && number == 0 { Hlc::ZERO } else { Hlc::from_millis(2) })));
                job.on_counted(
                    Ok(Census { segments: rows.collect(), live: [(0, Live { frames: 1, keys: 1, rows: 0, bytes: 1 })].into() }),
                    now_ms,
                );
            }
            Some(Action::Call(call)) => {
                let away = ObjectError::new(ErrorClass::Unreachable, "the store is away");
                let answered = if fails(&call.request) { Err(away) } else { bucket.answer(0, call.request).result };
                job.on_answered(answered, &layout(), now_ms);
            }
            Some(Action::Propose(_)) => job.on_stepped(&mut pacer),
            Some(Action::Finish) => return job,
            Some(Action::Look(_) | Action::Yield | Action::GiveUp) | None => {}
        }
    }
    panic!("the census does not end");
}

#[test]
fn a_parent_frees_all_segments_but_the_one_that_its_child_has_pinned() {
    let bucket = MemoryObjects::default();
    let keys = [0, 1, 2].map(|number| layout().key(Name::Segment(IncarnationId(1), PARENT, number, ObjectId(7))));
    keys.iter().for_each(|key| bucket.tamper(key, |_| Some(Bytes::from("segment"))));
    let present = || keys.each_ref().map(|key| bucket.peek(key).is_some());
    assert!(!census(&bucket, CHILD, true, false, |_| false).has_pinned, "an older build would ignore the pin");
    assert!(!census(&bucket, CHILD, true, true, |request| matches!(request, Request::Put { .. })).has_pinned);
    assert!(census(&bucket, CHILD, true, true, |_| false).has_pinned);
    census(&bucket, PARENT, false, true, |request| matches!(request, Request::List { .. }));
    assert_eq!(present(), [true; 3]);
    for _ in 0..2 {
        census(&bucket, PARENT, false, true, |_| false);
        assert_eq!(present(), [true, false, false]);
    }
    census(&bucket, CHILD, false, true, |_| false);
    census(&bucket, PARENT, false, true, |_| false);
    assert!(bucket.keys().is_empty(), "pin and segment go once the child needs them no more");
}

#[test]
fn the_name_of_a_pin_never_changes() {
    let id = ObjectId(0xffff_ffff_ffff_ffff_ffff_ffff_ffff_fffa);
    assert_eq!(pin_of(5, &row(Hlc::ZERO), CHILD), Name::Segment(IncarnationId(1), PARENT, 5, id));
}
