//! A cursor, with answers made by hand.

use super::*;
use strata_base::{Epoch, TableId};
use strata_kv::{
    Effect,
    format::{change_stream::Note, entry::Entry},
};

fn flush(slots: SlotRange, millis: u64) -> Bytes {
    let (hlc, kind) = (Hlc::from_millis(millis), NoteKind::Flush { database: None, slots });
    let effects = vec![Effect::Command { hlc }, Effect::Note(Note { kind, operation: "flushall".into(), origin: 0 })];
    Entry { origin: 0, hlc, effects }.encode()
}

fn routes(count: u16) -> Vec<Route> {
    let route = |(shard, slots)| Route {
        shard: ShardId(shard),
        table: TableId::DEFAULT,
        slots,
        epoch: Epoch(1),
        term: 1,
        leader: None,
        stores: Vec::new(),
    };
    (0..).zip(SlotRange::split_evenly(count)).map(route).collect()
}

#[test]
fn leaders_are_told_what_other_shards_have_applied_and_no_time_of_a_client() {
    let (routes, future, applied) = (routes(2), Hlc::from_millis(9_000), Some(Hlc::from_millis(500)));
    let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, end_of(future));
    for expected in [None, applied] {
        let asks = cursor.asks(&Vec::from_iter(&routes), future);
        assert_eq!(Question::decode(&asks[0].call.arguments[1]).expect("it decodes").reached, expected);
        let log = Log::Entries { last: 2, applied, payloads: Vec::new() };
        cursor.on_answer(asks[1].shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
    }
}

#[test]
fn a_cursor_reads_again_what_it_has_forgotten() {
    let routes = routes(2);
    let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, StreamId::ZERO);
    for (applied_ms, expected, holds_log) in [([300, 150], 100, true), ([300, 300], 200, false)] {
        for (ask, applied_ms) in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO).into_iter().zip(applied_ms) {
            let payloads = [100, 200].into_iter().filter(|_| ask.shard == ShardId(0)).map(|at| flush(ask.slots, at)).collect();
            let log = Log::Entries { last: 2, applied: Some(Hlc::from_millis(applied_ms)), payloads };
            cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
        }
        cursor.merge();
        assert_eq!(Vec::from_iter(cursor.take(9, StreamId::MAX).iter().map(|change| change.id.millis())), [expected]);
        assert_eq!(cursor.held_bytes() > 0, holds_log);
        cursor.forget_read_ahead();
        assert_eq!(cursor.held_bytes(), 0);
    }
}

#[test]
fn large_entries_of_many_shards_come_in_order_and_few_at_a_time() {
    // Every entry exceeds both limits. Each shard has two, and two shards share each time.
    let (routes, mut ids) = (routes(32), Vec::new());
    let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, StreamId::ZERO).with_limits(32, 1);
    for _ in 0..200 {
        for ask in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO) {
            let index = Question::decode(&ask.call.arguments[1]).expect("it decodes").place.map_or(0, |(index, _)| index);
            let payloads = Vec::from_iter((index < 2).then(|| flush(ask.slots, 100 * (index + 1) - ask.shard.0 / 2)));
            let log = Log::Entries { last: (index + 1).min(2), applied: (index > 0).then_some(Hlc::from_millis(300)), payloads };
            cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
            assert!(cursor.lanes.iter().map(|lane| lane.changes.len()).sum::<usize>() <= 5);
        }
        cursor.merge();
        ids.extend(cursor.take(99, StreamId::MAX).iter().map(|change| change.id));
    }
    assert_eq!(ids.len(), 64);
    assert!(ids.is_sorted_by(|one, other| one < other));
}

#[test]
fn a_cursor_from_now_on_has_the_writes_of_a_slower_clock_and_no_earlier_ones() {
    let routes = routes(2);
    let heads = routes.iter().map(|route| route.slots).zip([100, 400].map(Hlc::from_millis));
    let mut cursor = Cursor::behind(SlotRange::ALL, heads.collect());
    for (ask, written) in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO).into_iter().zip([[100, 110], [400, 410]]) {
        let log = Log::Entries { last: 2, applied: Some(Hlc::from_millis(500)), payloads: written.map(|at| flush(ask.slots, at)).into() };
        cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
    }
    cursor.merge();
    let taken = [(); 2].map(|()| {
        let id = cursor.take(1, StreamId::MAX)[0].id;
        (id.millis(), cursor.continues(SlotRange::ALL, Audience::Consumer, id))
    });
    assert_eq!(taken, [(110, false), (410, true)], "another consumer at 110 must get the change at 400");
}

#[test]
fn large_runs_of_the_bucket_come_in_order_and_few_at_a_time() {
    let (routes, mut times) = (routes(32), Vec::new());
    let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, StreamId::ZERO).with_limits(32, 1);
    for _ in 0..200 {
        for ask in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO) {
            let log = match Question::decode(&ask.call.arguments[1]).expect("it decodes").place {
                None => Log::Cut { incarnation: IncarnationId(1), fork_epoch: 0, last: 1, earliest: Hlc::from_millis(200) },
                Some(_) => Log::Entries { last: 1, applied: Some(Hlc::from_millis(300)), payloads: Vec::new() },
            };
            let Some(asked) = cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes") else { continue };
            let millis = 100 - ask.shard.0;
            let entry = strata_archive::Entry { index: 1, term: 1, hlc: Hlc::from_millis(millis), payload: flush(ask.slots, millis) };
            cursor.on_history(&asked, Found::Entries(1, vec![entry])).expect("it decodes");
            assert!(cursor.lanes.iter().map(|lane| lane.changes.len()).sum::<usize>() <= 3);
        }
        cursor.merge();
        times.extend(cursor.take(99, StreamId::MAX).iter().map(|change| change.id.millis()));
    }
    assert_eq!(times, Vec::from_iter(69..=100));
}

/// How far 12 rounds of 16,384 entries bring a cursor, in milliseconds. One of 64 shards logs an entry in each, and the others one in so many.
fn progress_beside(period_ms: u64) -> u64 {
    let routes = routes(64);
    let entry_bytes = flush(routes[0].slots, 1).len() as u64;
    let round_bytes = 16_384 * entry_bytes;
    let mut cursor = Cursor::new(SlotRange::ALL, Audience::Consumer, StreamId::ZERO).with_limits(round_bytes as usize, usize::MAX);
    for _ in 0..12 {
        let mut asked_bytes = 0;
        for ask in cursor.asks(&Vec::from_iter(&routes), Hlc::ZERO) {
            let Question { place, bytes, .. } = Question::decode(&ask.call.arguments[1]).expect("it decodes");
            let (first, period_ms) = (place.map_or(0, |(index, _)| index), if ask.shard == ShardId(7) { 1 } else { period_ms });
            let last = first + bytes / entry_bytes;
            let payloads = (first..last).map(|index| flush(ask.slots, (index + 1) * period_ms)).collect();
            let log = Log::Entries { last, applied: None, payloads };
            cursor.on_answer(ask.shard, Answer { stream: 1, recoveries: 0, log }).expect("it decodes");
            asked_bytes += bytes;
        }
        assert!(asked_bytes <= round_bytes, "a round asks for {asked_bytes} bytes");
        cursor.merge();
        while !cursor.take(usize::MAX, StreamId::MAX).is_empty() {}
    }
    cursor.passed().millis()
}

#[test]
fn a_busy_shard_among_many_gets_a_share_by_its_rate() {
    // Equal shares would bring it 3,072 ms far.
    let reached = [1_000_000, 200].map(progress_beside);
    assert!(reached[0] > 80_000 && reached[1] > 30_000, "{reached:?}");
}
