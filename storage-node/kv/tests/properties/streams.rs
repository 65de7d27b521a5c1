//! Streams against a model of one with a group, and what their groups consist of.

use super::{Shard, check_whole};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::Hlc;
use strata_kv::{Reply, StreamId, View, command, format::record::StreamState};

pub fn a_state() -> impl Strategy<Value = StreamState> {
    any::<([(u64, u64); 3], u64, u32, u64)>().prop_map(|(ids, added, numbers, others)| {
        let [first, last, max_deleted] = ids.map(|(millis, number)| StreamId::new(millis, number));
        StreamState { first, last, max_deleted, added, numbers, others }
    })
}

#[derive(Clone, Debug)]
enum Step {
    Add(u8),
    Delete(u8),
    Trim(u8),
    Read { consumer: u8, count: u8 },
    Acknowledge(Vec<u8>),
    Claim { consumer: u8, ids: Vec<u8> },
    ClaimAny { consumer: u8, count: u8 },
    RemoveConsumer(u8),
}

fn step() -> impl Strategy<Value = Step> {
    let ids = || proptest::collection::vec(any::<u8>(), 1..12);
    prop_oneof![
        4 => (1..20_u8).prop_map(Step::Add),
        1 => any::<u8>().prop_map(Step::Delete),
        1 => (0..60_u8).prop_map(Step::Trim),
        5 => (0..3_u8, 1..12_u8).prop_map(|(consumer, count)| Step::Read { consumer, count }),
        4 => ids().prop_map(Step::Acknowledge),
        2 => (0..3_u8, ids()).prop_map(|(consumer, ids)| Step::Claim { consumer, ids }),
        1 => (0..3_u8, 1..9_u8).prop_map(|(consumer, count)| Step::ClaimAny { consumer, count }),
        1 => (0..3_u8).prop_map(Step::RemoveConsumer),
    ]
}

/// Entries are numbered from 1 on.
#[derive(Default)]
struct Model {
    added: u64,
    entries: BTreeSet<u64>,
    delivered: u64,
    /// Who has which entry.
    pending: BTreeMap<u64, u8>,
}

fn ask(shard: &mut Shard, line: &str, random: u64) -> Reply {
    let call = command::parse(line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()).expect("well formed");
    let hlc = shard.hlc.max(Hlc::from_millis(1_700_000_000_000)).next(0);
    let reply = shard.evaluate(hlc, random, true, |view: &mut View<'_>| call.evaluate(view));
    if random.is_multiple_of(3) {
        shard.apply(shard.rounds.len());
    }
    reply
}

fn show(entry: u64) -> Reply {
    let text = Reply::bulk(format!("{entry}-0"));
    Reply::Array(vec![text, Reply::Array(vec![Reply::bulk("n"), Reply::bulk(entry.to_string())])])
}

fn show_all(entries: impl IntoIterator<Item = u64>) -> Reply {
    Reply::Array(entries.into_iter().map(show).collect())
}

impl Model {
    /// Does a step here and there, and compares the replies.
    fn play(&mut self, shard: &mut Shard, step: Step, random: u64) {
        let text = |ids: &[u64]| ids.iter().map(|id| format!(" {id}-0")).collect::<String>();
        let integer = |number: usize| Reply::Integer(number as i64);
        let (line, expected) = match step {
            Step::Add(count) => {
                for _ in 0..count {
                    self.added += 1;
                    self.entries.insert(self.added);
                    ask(shard, &format!("XADD stream {}-0 n {}", self.added, self.added), random);
                }
                ("XLEN stream".to_owned(), integer(self.entries.len()))
            }
            Step::Delete(id) => (format!("XDEL stream {id}-0"), integer(usize::from(self.entries.remove(&id.into())))),
            Step::Trim(length) => {
                let gone = self.entries.len().saturating_sub(length.into());
                self.entries = self.entries.iter().skip(gone).copied().collect();
                (format!("XTRIM stream MAXLEN {length}"), integer(gone))
            }
            Step::Read { consumer, count } => {
                let new: Vec<u64> = self.entries.range(self.delivered + 1..).take(count.into()).copied().collect();
                self.delivered = new.last().copied().unwrap_or(self.delivered);
                self.pending.extend(new.iter().map(|id| (*id, consumer)));
                let reply = if new.is_empty() { Reply::NullArray } else { Reply::Named(vec![(Reply::bulk("stream"), show_all(new))]) };
                (format!("XREADGROUP GROUP group c{consumer} COUNT {count} STREAMS stream >"), reply)
            }
            Step::Acknowledge(ids) => {
                let ids: Vec<u64> = ids.into_iter().map(u64::from).collect();
                let known = ids.iter().filter(|id| self.pending.remove(id).is_some()).count();
                (format!("XACK stream group{}", text(&ids)), integer(known))
            }
            Step::Claim { consumer, ids } => {
                let ids: Vec<u64> = ids.into_iter().map(u64::from).collect();
                (format!("XCLAIM stream group c{consumer} 0{}", text(&ids)), show_all(self.claim(consumer, ids.clone())))
            }
            Step::ClaimAny { consumer, count } => {
                let looked: Vec<u64> = self.pending.keys().copied().take(count.into()).collect();
                let next = self.pending.keys().nth(count.into()).copied().unwrap_or(0);
                let deleted = looked.iter().filter(|id| !self.entries.contains(id)).map(|id| Reply::bulk(format!("{id}-0"))).collect();
                let claimed = show_all(self.claim(consumer, looked));
                let reply = Reply::Array(vec![Reply::bulk(format!("{next}-0")), claimed, Reply::Array(deleted)]);
                (format!("XAUTOCLAIM stream group c{consumer} 0 0 COUNT {count}"), reply)
            }
            Step::RemoveConsumer(consumer) => {
                let before = self.pending.len();
                self.pending.retain(|_, of| *of != consumer);
                (format!("XGROUP DELCONSUMER stream group c{consumer}"), integer(before - self.pending.len()))
            }
        };
        assert_eq!(ask(shard, &line, random), expected, "the reply to {line}");
    }

    /// Gives pending entries to a consumer; those that are there.
    fn claim(&mut self, consumer: u8, ids: Vec<u64>) -> Vec<u64> {
        let mut claimed = Vec::new();
        for id in ids {
            if !self.entries.contains(&id) {
                self.pending.remove(&id);
            } else if let Some(of) = self.pending.get_mut(&id) {
                *of = consumer;
                claimed.push(id);
            }
        }
        claimed
    }

    /// XPENDING's summary.
    fn summary(&self) -> Reply {
        let end = |id: Option<&u64>| id.map_or(Reply::Null, |id| Reply::bulk(format!("{id}-0")));
        let counts = self.pending.values().fold(BTreeMap::new(), |mut counts, consumer| {
            *counts.entry(consumer).or_insert(0) += 1;
            counts
        });
        let counts =
            counts.iter().map(|(consumer, count)| Reply::Array(vec![Reply::bulk(format!("c{consumer}")), Reply::bulk(count.to_string())]));
        let counts = if self.pending.is_empty() { Reply::NullArray } else { Reply::Array(counts.collect()) };
        let ends = (end(self.pending.keys().next()), end(self.pending.keys().next_back()));
        Reply::Array(vec![Reply::Integer(self.pending.len() as i64), ends.0, ends.1, counts])
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn a_group_gets_every_entry_once(steps in proptest::collection::vec(step(), 1..60), seed: u64) {
        let (mut shard, mut model, mut random) = (Shard::default(), Model::default(), super::Random(seed));
        prop_assert_eq!(ask(&mut shard, "XGROUP CREATE stream group 0 MKSTREAM", 0), Reply::OK);
        for step in steps {
            model.play(&mut shard, step, random.next());
            prop_assert_eq!(ask(&mut shard, "XPENDING stream group", random.next()), model.summary());
            prop_assert_eq!(ask(&mut shard, "XRANGE stream - +", random.next()), show_all(model.entries.iter().copied()));
        }
        shard.apply(shard.rounds.len());
        check_whole(&shard.tablet);
    }
}
