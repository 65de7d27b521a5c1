//! Fields of hashes that expire, against a model of them: a map with times.

use super::{Random, Shard, check_whole};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeMap;
use strata_base::Hlc;
use strata_kv::{Reply, View, command, upkeep::expiry};

/// What requests about them look like, as in [`super::stream`].
pub const TEMPLATES: &[&str] = &[
    "HEXPIRE h1 T FIELDS 1 F",
    "HEXPIRE h1 T NX FIELDS 2 F F",
    "HPEXPIRE h2 U FIELDS 2 F F",
    "HPEXPIRE K U GT FIELDS 1 F",
    "HPEXPIREAT h1 B LT FIELDS 1 F",
    "HEXPIREAT h2 A XX FIELDS 1 F",
    "HPEXPIREAT h1 Q FIELDS 1 F",
    "HPERSIST h1 FIELDS 1 F",
    "HPTTL h1 FIELDS 2 F F",
    "HEXPIRETIME K FIELDS 1 F",
    "HEXPIRE K J FIELDS 1 F",
    "RENAME h1 {h1}",
    "COPY h1 {h1}2 REPLACE",
    "HSET h1 F V F V",
    "HINCRBY h2 F 1",
];

#[derive(Clone, Debug)]
enum Step {
    Set(u8, u8),
    Add(u8),
    Remove(u8),
    Expire(Vec<u8>, u64),
    ExpireIf(u8, u64, &'static str),
    Persist(u8),
    Wait(u64),
    RemoveDue(usize),
}

fn step() -> impl Strategy<Value = Step> {
    let field = 0..12_u8;
    let condition = prop_oneof![Just("NX"), Just("XX"), Just("GT"), Just("LT")];
    prop_oneof![
        4 => (field.clone(), any::<u8>()).prop_map(|(field, value)| Step::Set(field, value)),
        2 => field.clone().prop_map(Step::Add),
        1 => field.clone().prop_map(Step::Remove),
        4 => (proptest::collection::vec(field.clone(), 1..5), 0..60_u64).prop_map(|(fields, span)| Step::Expire(fields, span)),
        2 => (field.clone(), 0..60_u64, condition).prop_map(|(field, span, condition)| Step::ExpireIf(field, span, condition)),
        1 => field.prop_map(Step::Persist),
        3 => (1..30_u64).prop_map(Step::Wait),
        2 => (1..6_usize).prop_map(Step::RemoveDue),
    ]
}

/// Values with the times when they expire.
#[derive(Default)]
struct Model {
    fields: BTreeMap<String, (i64, Option<u64>)>,
    now_ms: u64,
}

impl Model {
    fn expire(&mut self, field: &str, span_ms: u64, condition: &str) -> Reply {
        let new_ms = self.now_ms + span_ms;
        let Some((_, old_ms)) = self.fields.get_mut(field) else { return Reply::Integer(-2) };
        let is_met = match condition {
            "NX" => old_ms.is_none(),
            "XX" => old_ms.is_some(),
            "GT" => old_ms.is_some_and(|old_ms| new_ms > old_ms),
            "LT" => old_ms.is_none_or(|old_ms| new_ms < old_ms),
            _ => true,
        };
        if !is_met {
            return Reply::Integer(0);
        }
        *old_ms = Some(new_ms);
        if span_ms == 0 {
            self.fields.remove(field);
            return Reply::Integer(2);
        }
        Reply::Integer(1)
    }

    /// The request of a step, and its reply.
    fn play(&mut self, step: Step) -> (String, Reply) {
        let name = |field: u8| format!("field{field}");
        match step {
            Step::Set(field, value) => {
                let is_new = self.fields.insert(name(field), (value.into(), None)).is_none();
                (format!("HSET hash field{field} {value}"), Reply::Integer(is_new.into()))
            }
            Step::Add(field) => {
                let (value, _) = self.fields.entry(name(field)).or_default();
                *value += 1;
                (format!("HINCRBY hash field{field} 1"), Reply::Integer(*value))
            }
            Step::Remove(field) => (format!("HDEL hash field{field}"), Reply::Integer(self.fields.remove(&name(field)).is_some().into())),
            Step::Expire(fields, span_ms) => {
                let replies = fields.iter().map(|field| self.expire(&name(*field), span_ms, "")).collect();
                let names: String = fields.iter().map(|field| format!(" field{field}")).collect();
                (format!("HPEXPIRE hash {span_ms} FIELDS {}{names}", fields.len()), Reply::Array(replies))
            }
            Step::ExpireIf(field, span_ms, condition) => {
                let reply = self.expire(&name(field), span_ms, condition);
                (format!("HPEXPIREAT hash {} {condition} FIELDS 1 field{field}", self.now_ms + span_ms), Reply::Array(vec![reply]))
            }
            Step::Persist(field) => {
                let reply = match self.fields.get_mut(&name(field)) {
                    None => -2,
                    Some((_, time)) => time.take().map_or(-1, |_| 1),
                };
                (format!("HPERSIST hash FIELDS 1 field{field}"), Reply::Array(vec![Reply::Integer(reply)]))
            }
            Step::Wait(_) | Step::RemoveDue(_) => unreachable!("these are no requests"),
        }
    }
}

fn evaluate<T>(shard: &mut Shard, now_ms: u64, random: u64, run: impl FnOnce(&mut View<'_>) -> T) -> T {
    let result = shard.evaluate(shard.hlc.max(Hlc::from_millis(now_ms)).next(0), random, true, run);
    if random.is_multiple_of(3) {
        shard.apply(shard.rounds.len());
    }
    result
}

fn ask(shard: &mut Shard, line: &str, now_ms: u64, random: u64) -> Reply {
    let call = command::parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("well formed");
    evaluate(shard, now_ms, random, |view| call.evaluate(view))
}

fn remove_due(shard: &mut Shard, now_ms: u64, random: u64, records_max: usize) -> expiry::Step {
    evaluate(shard, now_ms, random, |view| expiry::remove_due(view, expiry::Work::of(records_max))).expect("a map is always readable")
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn a_field_lives_as_long_as_it_was_told(steps in proptest::collection::vec(step(), 1..80), seed: u64) {
        let (mut shard, mut random) = (Shard::default(), Random(seed));
        let mut model = Model { now_ms: 1_700_000_000_000, ..Model::default() };
        for step in steps {
            match step {
                Step::Wait(span_ms) => model.now_ms += span_ms,
                Step::RemoveDue(records_max) => drop(remove_due(&mut shard, model.now_ms, random.next(), records_max)),
                step => {
                    let now_ms = model.now_ms;
                    let (line, expected) = model.play(step);
                    prop_assert_eq!(ask(&mut shard, &line, now_ms, random.next()), expected, "the reply to {}", line);
                }
            }
            let now_ms = model.now_ms;
            model.fields.retain(|_, (_, expire_ms)| expire_ms.is_none_or(|expire_ms| now_ms <= expire_ms));
            let Reply::Map(mut pairs) = ask(&mut shard, "HGETALL hash", now_ms, random.next()) else { panic!("a hash is a map") };
            pairs.sort_by_key(|(field, _)| format!("{field:?}"));
            let expected = model.fields.iter().map(|(field, (value, _))| (Reply::bulk(field.clone()), Reply::bulk(value.to_string())));
            let mut expected: Vec<_> = expected.collect();
            expected.sort_by_key(|(field, _)| format!("{field:?}"));
            prop_assert_eq!(pairs, expected);
            let count = model.fields.len() as i64;
            let Reply::Array(drawn) = ask(&mut shard, "HRANDFIELD hash 20", now_ms, random.next()) else { panic!("fields are an array") };
            prop_assert_eq!(drawn.len() as i64, count);
        }
        shard.apply(shard.rounds.len());
        check_whole(&shard.tablet);
        // Once nothing is due any more, only what is left counts.
        while remove_due(&mut shard, model.now_ms, 0, 3).next_due_ms.is_some_and(|due_ms| due_ms <= model.now_ms) {}
        check_whole(&shard.tablet);
        prop_assert_eq!(ask(&mut shard, "HLEN hash", model.now_ms, 0), Reply::Integer(model.fields.len() as i64));
        prop_assert_eq!(ask(&mut shard, "EXISTS hash", model.now_ms, 0), Reply::Integer(i64::from(!model.fields.is_empty())));
    }
}
