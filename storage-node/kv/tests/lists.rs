//! Lists against the simplest of models, with gaps and crowds between their elements; and what a queue costs, also one in a stream.

use bytes::Bytes;
use proptest::{collection::vec, prelude::*};
use std::{cell::Cell, collections::VecDeque, ops::ControlFlow};
use strata_base::{FeatureLevel, Hlc};
use strata_kv::{
    Effect, ErrorReply, Facts, Family, Layout, Overlay, Read, ReadError, Reply, View, Visitor, command,
    format::record::{Body, Elements, Prefix, Record, meta_key},
    limits,
    testing::MapStore,
};

/// A store that counts what it is asked for.
#[derive(Default)]
struct Counting {
    store: MapStore,
    visited: Cell<usize>,
    /// Reads of the marker that says whether the shard has slabs. They are not among the visited records.
    marker_reads: Cell<usize>,
}

impl Counting {
    fn count<'a>(&'a self, visit: &'a mut Visitor<'_>) -> impl FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a {
        move |key, value| {
            self.visited.set(self.visited.get() + 1);
            visit(key, value)
        }
    }
}

impl Read for Counting {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        let count = if key == strata_kv::format::slab::SHARD_MARKER { &self.marker_reads } else { &self.visited };
        count.set(count.get() + 1);
        self.store.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.store.scan(family, from, to, &mut self.count(visit))
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.store.scan_back(family, from, to, &mut self.count(visit))
    }
}

/// A shard whose commands are applied at once.
#[derive(Default)]
struct Shard {
    tablet: Counting,
    hlc: Hlc,
    layout: Layout,
    /// What the last command wrote.
    effects: Vec<Effect>,
}

impl Shard {
    /// One for which every edit is deep inside its list.
    fn never_shifting() -> Shard {
        Shard { layout: Layout { run_members_max: 1, ..Layout::default() }, ..Shard::default() }
    }

    fn ask(&mut self, line: &str) -> Reply {
        let words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        let call = command::parse(words).expect("a well-formed call");
        self.hlc = self.hlc.next(1_700_000_000_000);
        self.tablet.visited.set(0);
        self.tablet.marker_reads.set(0);
        let mut overlay = Overlay::default();
        overlay.begin_round();
        let facts = Facts { level: FeatureLevel::NEWEST, counts: self.tablet.store.counts, layout: self.layout, ..Facts::default() };
        let mut view = View::with_facts(&self.tablet, &mut overlay, self.hlc, facts);
        let reply = call.evaluate(&mut view);
        assert!(self.tablet.marker_reads.get() <= 1, "{line:.40} reads the marker more than once");
        let evaluation = view.finish();
        (self.hlc, self.effects) = (evaluation.hlc, evaluation.effects);
        self.effects.iter().for_each(|effect| self.tablet.store.apply(effect));
        reply
    }

    /// The positions of a list's elements, beside what its record says of them: the first, the last, and whether they are uneven.
    fn positions(&self, key: &str) -> Option<(Vec<u64>, (u64, u64, bool))> {
        let meta_key = meta_key(key.as_bytes());
        let value = self.tablet.store.get(Family::Meta, &meta_key).expect("a map is always readable")?;
        let body = Record::decode(&meta_key, &value).expect("a record decodes").body;
        let id = body.id();
        let Body::Collection(state) = body else { panic!("{key} is a list") };
        let mut found = Vec::new();
        let mut add = |key: &[u8]| found.push(u64::from_be_bytes(*key.last_chunk().expect("a position")));
        match state.elements {
            Elements::Here(packed) => packed.iter().for_each(|(key, _)| add(key)),
            Elements::Apart(_) => {
                let prefix = Prefix::new(&meta_key, id.expect("nothing is frozen here"));
                let visit = &mut |key: &[u8], _: &[u8]| {
                    add(key);
                    ControlFlow::Continue(())
                };
                self.tablet.store.scan(Family::Data, &prefix.key(&[]), &prefix.end(), visit).expect("a map is always readable");
            }
        }
        assert_eq!(found.len() as u64, state.size, "a list has as many elements as its record says");
        Some((found, (state.low, state.high & !1, state.high & 1 == 1)))
    }

    /// The record says where the ends are, and an even list is one.
    fn check(&self, key: &str) {
        let Some((positions, (first, last, is_uneven))) = self.positions(key) else { return };
        assert_eq!((positions.first(), positions.last()), (Some(&first), Some(&last)), "the ends of {key}");
        assert!(positions.iter().all(|position| position % 2 == 0), "positions are even numbers");
        assert!(is_uneven || positions.windows(2).all(|pair| pair[1] - pair[0] == 1 << 16), "{key} is not even: {positions:?}");
    }
}

#[derive(Clone, Debug)]
enum Operation {
    Push { left: bool, values: Vec<u8> },
    Pop { left: bool, count: usize },
    Insert { after: bool, pivot: u8, value: u8 },
    Remove { count: i64, value: u8 },
    Trim { start: i64, stop: i64 },
    Set { index: i64, value: u8 },
    Rotate { left: bool },
    Find { value: u8, rank: i64 },
}

fn an_operation() -> impl Strategy<Value = Operation> {
    let value = || 0..6_u8;
    prop_oneof![
        4 => (any::<bool>(), vec(value(), 1..5)).prop_map(|(left, values)| Operation::Push { left, values }),
        2 => (any::<bool>(), 1..4_usize).prop_map(|(left, count)| Operation::Pop { left, count }),
        // Mostly at one place, until there is no room left.
        6 => (any::<bool>(), prop_oneof![3 => Just(0), 1 => value()], value())
            .prop_map(|(after, pivot, value)| Operation::Insert { after, pivot, value }),
        2 => (-2..4_i64, value()).prop_map(|(count, value)| Operation::Remove { count, value }),
        1 => (0..2_i64, -2..0_i64).prop_map(|(start, stop)| Operation::Trim { start, stop }),
        1 => (-9..9_i64, value()).prop_map(|(index, value)| Operation::Set { index, value }),
        1 => any::<bool>().prop_map(|left| Operation::Rotate { left }),
        1 => (value(), prop_oneof![Just(-2), Just(-1), Just(1), Just(3)]).prop_map(|(value, rank)| Operation::Find { value, rank }),
    ]
}

fn word(is_left: bool) -> &'static str {
    if is_left { "LEFT" } else { "RIGHT" }
}

/// Does the same to the model, and says what the reply must be.
fn expect(model: &mut VecDeque<u8>, operation: &Operation) -> (String, Reply) {
    let integer = |number: usize| Reply::Integer(number as i64);
    let bulk = |value: u8| Reply::bulk(value.to_string());
    match operation {
        Operation::Push { left, values } => {
            values.iter().for_each(|value| if *left { model.push_front(*value) } else { model.push_back(*value) });
            let values: Vec<String> = values.iter().map(u8::to_string).collect();
            (format!("{} list {}", if *left { "LPUSH" } else { "RPUSH" }, values.join(" ")), integer(model.len()))
        }
        Operation::Pop { left, count } => {
            let was_empty = model.is_empty();
            let popped: Vec<Reply> =
                (0..*count).map_while(|_| if *left { model.pop_front() } else { model.pop_back() }).map(bulk).collect();
            let reply = if was_empty { Reply::NullArray } else { Reply::Array(popped) };
            (format!("{} list {count}", if *left { "LPOP" } else { "RPOP" }), reply)
        }
        Operation::Insert { after, pivot, value } => {
            let reply = match model.iter().position(|value| value == pivot) {
                _ if model.is_empty() => Reply::Integer(0),
                None => Reply::Integer(-1),
                Some(index) => {
                    model.insert(index + usize::from(*after), *value);
                    integer(model.len())
                }
            };
            (format!("LINSERT list {} {pivot} {value}", if *after { "AFTER" } else { "BEFORE" }), reply)
        }
        Operation::Remove { count, value } => {
            let mut found: Vec<usize> = (0..model.len()).filter(|index| model[*index] == *value).collect();
            if *count < 0 {
                found.reverse();
            }
            found.truncate(if *count == 0 { usize::MAX } else { count.unsigned_abs() as usize });
            found.sort_unstable();
            found.iter().rev().for_each(|index| assert!(model.remove(*index).is_some()));
            (format!("LREM list {count} {value}"), integer(found.len()))
        }
        Operation::Trim { start, stop } => {
            let end = (model.len() as i64 + stop + 1).max(0) as usize;
            model.truncate(end);
            model.drain(..(*start as usize).min(end.min(model.len())));
            (format!("LTRIM list {start} {stop}"), Reply::OK)
        }
        Operation::Set { index, value } => {
            let place = if *index < 0 { *index + model.len() as i64 } else { *index };
            let place = usize::try_from(place).ok().filter(|place| *place < model.len());
            let reply = match place {
                Some(place) => {
                    model[place] = *value;
                    Reply::OK
                }
                None if model.is_empty() => Reply::Error(ErrorReply::NO_SUCH_KEY),
                None => Reply::Error(ErrorReply::fixed("ERR index out of range")),
            };
            (format!("LSET list {index} {value}"), reply)
        }
        Operation::Rotate { left } => {
            let moved = if *left { model.pop_front() } else { model.pop_back() };
            moved.into_iter().for_each(|value| if *left { model.push_back(value) } else { model.push_front(value) });
            (format!("LMOVE list list {} {}", word(*left), word(!*left)), moved.map_or(Reply::Null, bulk))
        }
        Operation::Find { value, rank } => {
            let mut found: Vec<usize> = (0..model.len()).filter(|index| model[*index] == *value).collect();
            if *rank < 0 {
                found.reverse();
            }
            let index = found.get(rank.unsigned_abs() as usize - 1);
            (format!("LPOS list {value} RANK {rank}"), index.map_or(Reply::Null, |index| integer(*index)))
        }
    }
}

proptest! {
    #[test]
    fn a_list_is_what_its_model_is(operations in vec((an_operation(), any::<u8>()), 1..150)) {
        let (mut shard, mut model) = (Shard::default(), VecDeque::new());
        for (operation, draw) in operations {
            shard.layout.elements_bytes_max = if draw % 3 == 0 { 0 } else { usize::from(draw) * 2 };
            let (line, expected) = expect(&mut model, &operation);
            prop_assert_eq!(shard.ask(&line), expected, "the reply to {}", line);
            shard.check("list");
            let all = model.iter().map(|value| Reply::bulk(value.to_string())).collect();
            prop_assert_eq!(shard.ask("LRANGE list 0 -1"), Reply::Array(all), "after {}", line);
            let index = usize::from(draw) % (model.len() + 1);
            let element = model.get(index).map_or(Reply::Null, |value| Reply::bulk(value.to_string()));
            prop_assert_eq!(shard.ask(&format!("LINDEX list {index}")), element);
        }
    }
}

#[test]
fn a_gap_and_an_element_in_between_do_not_make_a_list_even() {
    let mut shard = Shard::never_shifting();
    shard.ask("RPUSH list a b c d");
    shard.ask("LINSERT list BEFORE b x");
    shard.ask("LREM list 1 c");
    let (positions, (first, last, is_uneven)) = shard.positions("list").expect("a list");
    assert_eq!((last - first, is_uneven), ((positions.len() as u64 - 1) << 16, true), "ends and size alone would say that it is even");
    assert_eq!(shard.ask("LINDEX list 2"), Reply::bulk("b"));
}

#[test]
fn there_is_always_room_between_two_elements_and_it_costs_little() {
    const INSERTIONS: usize = 5_000;
    let mut shard = Shard::never_shifting();
    let all: Vec<String> = (0..500).map(|number| number.to_string()).collect();
    shard.ask(&format!("RPUSH list {}", all.join(" ")));
    let mut written = 0;
    for number in 0..INSERTIONS {
        assert_eq!(shard.ask(&format!("LINSERT list BEFORE 250 new{number}")), Reply::Integer(501 + number as i64));
        written += shard.effects.len();
    }
    shard.check("list");
    assert_eq!(shard.ask("LINDEX list 251"), Reply::bulk("new1"));
    assert_eq!(shard.ask("LINDEX list -250"), Reply::bulk("250"));
    assert!(written < INSERTIONS * 30, "{written} records were written for {INSERTIONS} insertions at one place");
}

#[test]
fn a_queue_costs_the_same_however_long_it_is_and_was() {
    let mut shard = Shard::default();
    let (mut pushed, mut popped) = (0, 0);
    let mut push = |shard: &mut Shard, count: usize| {
        let values: Vec<String> = (pushed..pushed + count).map(|number| format!("job{number}")).collect();
        pushed += count;
        shard.ask(&format!("RPUSH queue {}", values.join(" ")))
    };
    push(&mut shard, 1_000);
    for is_uneven in [false, true] {
        if is_uneven {
            assert_eq!(shard.ask(&format!("LREM queue 1 job{}", popped + 700)), Reply::Integer(1));
        }
        for _ in 0..500 {
            push(&mut shard, 1);
            assert!(shard.tablet.visited.get() <= 2, "a push reads the record, and the horizon of locks");
            assert_eq!(shard.ask("LPOP queue"), Reply::bulk(format!("job{popped}")));
            popped += 1;
            let visited_max = if is_uneven { 7 } else { 3 };
            assert!(shard.tablet.visited.get() <= visited_max, "a pop visited {} records", shard.tablet.visited.get());
            assert!(shard.effects.len() <= 2, "a pop writes the record and deletes an element");
        }
    }
    for line in ["RPOP queue", "LINDEX queue -3", "LMOVE queue queue LEFT RIGHT", "LLEN queue"] {
        shard.ask(line);
        assert!(shard.tablet.visited.get() <= 8, "{line} visited {} records", shard.tablet.visited.get());
    }
}

#[test]
fn a_large_part_of_a_list_goes_by_one_range() {
    let mut shard = Shard::default();
    let count = limits::RECLAIMED_BY_KEY_MAX as usize + 100;
    shard.ask(&format!("RPUSH list{}", " v".repeat(count)));
    assert_eq!(shard.ask("OBJECT ENCODING list"), Reply::bulk("quicklist"));
    shard.ask("RPUSH list x y z");
    shard.ask("LTRIM list -2 -1");
    assert!(matches!(shard.effects[..], [Effect::DeleteRange { .. }, Effect::Put { .. }]), "{:?}", shard.effects);
    shard.check("list");
    assert_eq!(shard.ask("LRANGE list 0 -1"), Reply::Array(vec![Reply::bulk("y"), Reply::bulk("z")]));
    shard.ask(&format!("LPUSH list{}", " v".repeat(count)));
    assert!(matches!(shard.ask("LPOP list 1000000"), Reply::Array(popped) if popped.len() == count + 2));
    assert_eq!((shard.tablet.store.len(Family::Meta), shard.tablet.store.len(Family::Data)), (0, 0));
}

#[test]
fn a_group_never_looks_at_what_it_is_done_with() {
    let mut shard = Shard::default();
    shard.ask("XGROUP CREATE stream group 0 MKSTREAM");
    for id in 1..=500 {
        shard.ask(&format!("XADD stream {id} n {id}"));
    }
    for id in 1..=400 {
        shard.ask(&format!("XADD stream MAXLEN 500 {} n v", 500 + id));
        assert!(shard.tablet.visited.get() <= 4, "an XADD visited {} records", shard.tablet.visited.get());
        for (line, visited_max) in [
            ("XREADGROUP GROUP group c COUNT 1 STREAMS stream >".to_owned(), 10),
            // One stays, so that there is always something pending.
            (format!("XACK stream group {}-0", id - 1), 8),
            ("XREADGROUP GROUP group c STREAMS stream 0".to_owned(), 12),
            ("XAUTOCLAIM stream group c 0 0".to_owned(), 12),
            ("XRANGE stream - + COUNT 1".to_owned(), 3),
        ] {
            shard.ask(&line);
            assert!(shard.tablet.visited.get() <= visited_max, "{line} visited {} records", shard.tablet.visited.get());
        }
    }
}

#[test]
fn a_large_part_of_a_stream_goes_by_one_range() {
    let mut shard = Shard::default();
    let count = limits::RECLAIMED_BY_KEY_MAX + 100;
    shard.ask("XGROUP CREATE stream group 0 MKSTREAM");
    for id in 1..=count {
        shard.ask(&format!("XADD stream {id} n v"));
    }
    assert!(matches!(shard.ask("XREADGROUP GROUP group c STREAMS stream >"), Reply::Named(_)));
    assert_eq!(shard.ask("XTRIM stream MAXLEN 2"), Reply::Integer(count as i64 - 2));
    assert!(matches!(shard.effects[..], [Effect::DeleteRange { .. }, Effect::Put { .. }]), "{:?}", shard.effects);
    assert!(matches!(shard.ask("XRANGE stream - +"), Reply::Array(left) if left.len() == 2));
    shard.ask("XGROUP DESTROY stream group");
    let ranges = shard.effects.iter().filter(|effect| matches!(effect, Effect::DeleteRange { .. })).count();
    assert_eq!((ranges, shard.effects.len()), (2, 6), "those are the pending entries, in two orders");
    assert_eq!(shard.tablet.store.len(Family::Data), 2);
}
