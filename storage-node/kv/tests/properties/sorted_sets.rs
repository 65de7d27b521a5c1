//! Sorted sets against a model of them: a list in the order of scores and names.

use super::{Shard, check_whole};
use bytes::Bytes;
use proptest::prelude::*;
use std::cell::Cell;
use strata_base::Hlc;
use strata_kv::{
    Effect, Family, Layout, Overlay, Read, ReadError, Reply, View, Visitor, command,
    format::record::{self, Body, Collection, Elements, Kind, Packed, Record},
    testing::MapStore,
};

fn ask(shard: &mut Shard, words: &[&str], random: u64) -> Reply {
    let call = command::parse(words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("well formed");
    let hlc = shard.hlc.max(Hlc::from_millis(1_700_000_000_000)).next(0);
    let reply = shard.evaluate(hlc, random, true, |view: &mut View<'_>| call.evaluate(view));
    if random.is_multiple_of(3) {
        shard.apply(shard.rounds.len());
    }
    reply
}

/// Scores are small, so that many are equal.
#[derive(Clone, Debug)]
enum Step {
    Add(Vec<(u8, i8)>),
    Remove(Vec<u8>),
    RemovePlaces(i8, i8),
    RemoveScores(i8, i8),
    Pop(bool, u8),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => proptest::collection::vec(any::<(u8, i8)>().prop_map(|(name, score)| (name, score / 8)), 1..40).prop_map(Step::Add),
        2 => proptest::collection::vec(any::<u8>(), 1..20).prop_map(Step::Remove),
        1 => any::<(i8, i8)>().prop_map(|(start, stop)| Step::RemovePlaces(start, stop)),
        1 => (-16..16_i8, -16..16_i8).prop_map(|(low, high)| Step::RemoveScores(low, high)),
        2 => (any::<bool>(), 0..40_u8).prop_map(|(is_highest, count)| Step::Pop(is_highest, count)),
    ]
}

/// Names in the order of scores, and of themselves.
type Model = Vec<(i64, String)>;

fn play(shard: &mut Shard, model: &mut Model, step: Step, random: u64) -> (Reply, usize) {
    let name = |name: u8| format!("m{name:03}");
    let text = |number: i8| number.to_string();
    let length = model.len();
    let reply = match step {
        Step::Add(members) => {
            let words: Vec<String> = members.iter().flat_map(|(member, score)| [text(*score), name(*member)]).collect();
            for (member, score) in members {
                model.retain(|(_, other)| *other != name(member));
                model.push((score.into(), name(member)));
            }
            model.sort();
            let words: Vec<&str> = ["ZADD", "set"].into_iter().chain(words.iter().map(String::as_str)).collect();
            return (ask(shard, &words, random), model.len() - length);
        }
        Step::Remove(members) => {
            let words: Vec<String> = members.iter().map(|member| name(*member)).collect();
            model.retain(|(_, name)| !words.contains(name));
            ask(shard, &["ZREM", "set"].into_iter().chain(words.iter().map(String::as_str)).collect::<Vec<_>>(), random)
        }
        Step::RemovePlaces(start, stop) => {
            let place = |place: i8| if place < 0 { (length as i64 + i64::from(place)).max(-1) } else { place.into() };
            let (first, last) = (place(start).max(0), place(stop));
            let mut at = -1;
            model.retain(|_| {
                at += 1;
                !(first..=last).contains(&at)
            });
            ask(shard, &["ZREMRANGEBYRANK", "set", &text(start), &text(stop)], random)
        }
        Step::RemoveScores(low, high) => {
            model.retain(|(score, _)| !(i64::from(low)..=i64::from(high)).contains(score));
            ask(shard, &["ZREMRANGEBYSCORE", "set", &text(low), &text(high)], random)
        }
        Step::Pop(is_highest, count) => {
            let count_popped = usize::from(count).min(length);
            let popped: Model = if is_highest { model.split_off(length - count_popped) } else { model.drain(..count_popped).collect() };
            let reply = ask(shard, &[if is_highest { "ZPOPMAX" } else { "ZPOPMIN" }, "set", &count.to_string()], random);
            let Reply::Pairs(pairs) = reply else { panic!("pairs were asked for") };
            let ours: Vec<Reply> = pairs.into_iter().map(|(member, _)| member).collect();
            let in_order = |model: &Model| model.iter().map(|(_, name)| Reply::bulk(name.clone())).collect::<Vec<_>>();
            let expected = in_order(&if is_highest { popped.iter().rev().cloned().collect() } else { popped });
            assert_eq!(ours, expected);
            Reply::Integer(count_popped as i64)
        }
    };
    (reply, length - model.len())
}

/// A store that counts the records it shows.
struct Counting<'a>(&'a MapStore, Cell<u64>);

impl Counting<'_> {
    fn count(&self) {
        self.1.set(self.1.get() + 1);
    }
}

impl Read for Counting<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.count();
        self.0.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.0.scan(family, from, to, &mut |key, value| {
            self.count();
            visit(key, value)
        })
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.0.scan_back(family, from, to, &mut |key, value| {
            self.count();
            visit(key, value)
        })
    }
}

#[test]
fn a_place_among_many_members_costs_little() {
    const MEMBERS: usize = 60_000;
    let (mut tablet, mut hlc) = (MapStore::default(), Hlc::from_millis(1_700_000_000_000));
    let mut ask = |tablet: &mut MapStore, words: &[String]| {
        let call = command::parse(words.iter().map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("well formed");
        let (mut overlay, counting) = (Overlay::default(), Counting(tablet, Cell::new(0)));
        let mut view = View::new(&counting, &mut overlay, hlc);
        let reply = call.evaluate(&mut view);
        let (evaluation, records) = (view.finish(), counting.1.get());
        hlc = evaluation.hlc.next(0);
        evaluation.effects.iter().for_each(|effect| tablet.apply(effect));
        (reply, records)
    };
    let words = |line: &str| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    for part in 0..MEMBERS / 5_000 {
        // Neighbours come at different times.
        let members = (0..5_000).map(|index| index * MEMBERS / 5_000 + part).flat_map(|score| [score.to_string(), format!("m{score}")]);
        ask(&mut tablet, &words("ZADD set").into_iter().chain(members).collect::<Vec<_>>());
    }
    // One record per run, which has 1,024 members at least, and the members of two runs.
    let many = MEMBERS as u64 / 1_024 + 2 * 2_048;
    for (line, expected, records_max) in [
        ("ZRANK set m40000", Reply::Integer(40_000), many),
        ("ZREVRANK set m40000", Reply::Integer(19_999), many),
        ("ZREVRANK set m59990", Reply::Integer(9), 15),
        ("ZCOUNT set 100 (50100", Reply::Integer(50_000), many),
        ("ZRANGE set 30000 30000", Reply::Array(vec![Reply::bulk("m30000")]), many),
        ("ZREVRANGE set 0 0", Reply::Array(vec![Reply::bulk("m59999")]), 3),
        ("ZREVRANGEBYSCORE set 200 0 LIMIT 0 1", Reply::Array(vec![Reply::bulk("m200")]), 3),
        ("ZREMRANGEBYRANK set 30000 30001", Reply::Integer(2), many),
        ("ZPOPMAX set", Reply::Array(vec![Reply::bulk("m59999"), Reply::Double(59_999.0)]), 10),
        ("ZPOPMIN set", Reply::Array(vec![Reply::bulk("m0"), Reply::Double(0.0)]), 10),
        ("ZREM set m20000", Reply::Integer(1), 6),
        ("ZREMRANGEBYSCORE set -inf +inf", Reply::Integer(59_995), 3),
    ] {
        let (reply, records) = ask(&mut tablet, &words(line));
        assert_eq!(reply, expected, "{line}");
        assert!(records <= records_max, "{line} read {records} records");
    }
}

/// Makes the hash of a key a set of its fields.
fn make_set(tablet: &mut MapStore, key: &[u8]) {
    let key = record::meta_key(key);
    let value = tablet.get(Family::Meta, &key).expect("a map is always readable").expect("there is a hash");
    let record = Record::decode(&key, &value).expect("a record decodes");
    let Body::Collection(Collection { elements: Elements::Here(fields), size, .. }) = record.body else { panic!("a small hash") };
    let elements = Elements::Here(fields.iter().fold(Packed::default(), |members, (member, _)| members.with(member, Some(&[]))));
    let body = Body::Collection(Collection::new(Kind::Set, size, elements));
    tablet.apply(&Effect::Put { family: Family::Meta, key, value: Record { body, ..record }.encode() });
}

#[test]
fn members_of_a_set_have_the_score_1_where_sorted_sets_are_combined() {
    let mut shard = Shard::default();
    // One with which the hash lies in its record, and everything is applied at once.
    let random = (0..).step_by(3).find(|random| super::Random(*random).layout() == Layout::default()).expect("one in four");
    ask(&mut shard, &["HSET", "{t}set", "a", "", "b", ""], random);
    make_set(&mut shard.tablet, b"{t}set");
    ask(&mut shard, &["ZADD", "{t}sorted", "5", "b", "7", "c"], random);
    let scored = |pairs: &[(&'static str, f64)]| {
        Reply::Pairs(pairs.iter().map(|(member, score)| (Reply::bulk(*member), Reply::Double(*score))).collect())
    };
    let mut ask = |line: &str| ask(&mut shard, &line.split(' ').collect::<Vec<_>>(), random);
    assert_eq!(ask("ZUNION 2 {t}set {t}sorted WITHSCORES"), scored(&[("a", 1.0), ("b", 6.0), ("c", 7.0)]));
    assert_eq!(ask("ZINTER 2 {t}sorted {t}set WEIGHTS 1 3 WITHSCORES"), scored(&[("b", 8.0)]));
    assert_eq!(ask("ZDIFF 2 {t}set {t}sorted WITHSCORES"), scored(&[("a", 1.0)]));
    assert_eq!(ask("ZUNIONSTORE {t}set 1 {t}set"), Reply::Integer(2));
    assert_eq!(ask("ZCARD {t}set"), Reply::Integer(2));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn places_are_those_of_a_list(steps in proptest::collection::vec(step(), 1..30), seed: u64) {
        let (mut shard, mut model, mut random) = (Shard::default(), Model::new(), super::Random(seed));
        for step in steps {
            let (reply, changed) = play(&mut shard, &mut model, step, random.next());
            prop_assert_eq!(reply, Reply::Integer(changed as i64));
            let length = model.len();
            let place = random.below(length + 2);
            let (first, last) = (place.to_string(), (place + 3).to_string());
            let shown = |names: &mut dyn Iterator<Item = &(i64, String)>| {
                Reply::Array(names.skip(place).take(4).map(|(_, name)| Reply::bulk(name.clone())).collect())
            };
            prop_assert_eq!(ask(&mut shard, &["ZRANGE", "set", &first, &last], random.next()), shown(&mut model.iter()));
            prop_assert_eq!(ask(&mut shard, &["ZREVRANGE", "set", &first, &last], random.next()), shown(&mut model.iter().rev()));
            if let Some((_, name)) = model.get(place) {
                prop_assert_eq!(ask(&mut shard, &["ZRANK", "set", name], random.next()), Reply::Integer(place as i64));
                prop_assert_eq!(ask(&mut shard, &["ZREVRANK", "set", name], random.next()), Reply::Integer((length - 1 - place) as i64));
            }
            let (low, high) = (random.below(20) as i64 - 16, random.below(20) as i64 - 4);
            let inside = model.iter().filter(|(score, _)| (low..=high).contains(score)).count();
            prop_assert_eq!(ask(&mut shard, &["ZCOUNT", "set", &low.to_string(), &high.to_string()], random.next()), Reply::Integer(inside as i64));
            prop_assert_eq!(ask(&mut shard, &["ZCARD", "set"], random.next()), Reply::Integer(length as i64));
        }
        shard.apply(shard.rounds.len());
        check_whole(&shard.tablet);
    }
}
