//! Properties of encodings and of evaluation, over random inputs.

use bytes::{Bytes, BytesMut};
use proptest::{collection::vec, prelude::*};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::ControlFlow,
    sync::Arc,
};
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_kv::{
    Effect, Facts, Failure, Family, Overlay, Read, ReadError, Reply, View,
    command::{self, Run},
    format::{
        cold::{Frame, Segment, Subject, Wanted},
        entry::Entry,
        record::{
            self, Body, Chunks, Collection, DATABASES, Due, Elements, Expiring, Head, Keyspace, Kind, Packed, Payload, Prefix, Record,
            StreamState, Stub,
        },
    },
    protocol::{resp::RequestReader, slot},
    testing::MapStore,
    upkeep::{
        expiry,
        tiering::{self, Found, Search, Uploaded},
    },
    view::WithFrames,
};
use stream::{Random, Requests};

#[path = "properties/changes.rs"]
mod changes;
#[path = "properties/dumps.rs"]
mod dumps;
#[path = "properties/fields.rs"]
mod fields;
#[path = "properties/keyrange.rs"]
mod keyrange;
#[path = "properties/mirror.rs"]
mod mirror;
#[path = "properties/sets.rs"]
mod sets;
#[path = "properties/slabs.rs"]
mod slabs;
#[path = "properties/sorted_sets.rs"]
mod sorted_sets;
#[path = "properties/stores.rs"]
mod stores;
#[path = "differential/stream.rs"]
mod stream;
#[path = "properties/streams.rs"]
mod streams;
#[path = "properties/table.rs"]
mod table;

fn bytes() -> impl Strategy<Value = Bytes> {
    vec(prop_oneof![Just(0), Just(0xff), Just(b'{'), Just(b'}'), any::<u8>()], 0..40).prop_map(Bytes::from)
}

fn hlc() -> impl Strategy<Value = Hlc> {
    any::<u64>().prop_map(Hlc::from_u64)
}

fn payload() -> impl Strategy<Value = Payload> {
    let stub = any::<[u32; 4]>().prop_map(|[segment, offset, bytes, crc32]| Stub { segment, offset, bytes, crc32 });
    prop_oneof![hlc().prop_map(Payload::Under), stub.prop_map(Payload::Frozen)]
}

fn a_record() -> impl Strategy<Value = Record> {
    let chunks = (payload(), 1..=u64::MAX, 1..=20_u8).prop_map(|(payload, length, bits)| Body::Chunks(Chunks { payload, length, bits }));
    let packed = vec((bytes(), bytes()), 0..5)
        .prop_map(|elements| elements.into_iter().fold(Packed::default(), |packed, (key, value)| packed.with(&key, Some(&value))));
    let elements = prop_oneof![packed.prop_map(Elements::Here), payload().prop_map(Elements::Apart)];
    let kind = prop_oneof![Just(Kind::Hash), Just(Kind::List), Just(Kind::Set), Just(Kind::SortedSet), Just(Kind::Stream)];
    let expiring = proptest::option::of((any::<u64>(), 1..=u64::MAX));
    let collection = (kind, 1..=u64::MAX, any::<([u64; 2], u32)>(), streams::a_state(), elements, expiring).prop_map(
        |(kind, size, (ends, runs), stream, elements, expiring)| {
            let expiring = expiring.filter(|_| kind == Kind::Hash).map(|(due_ms, fields)| Expiring { due_ms, fields: fields.min(size) });
            let [low, high] = if kind.has_ends() { ends } else { [0; 2] };
            let (runs, parents) = if kind == Kind::SortedSet { (runs, runs % 3 * (runs / 128)) } else { (0, 0) };
            let stream = if kind == Kind::Stream { stream } else { StreamState::default() };
            Body::Collection(Collection { low, high, runs, parents, expiring, stream, ..Collection::new(kind, size, elements) })
        },
    );
    let body = prop_oneof![bytes().prop_map(Body::String), chunks, collection];
    (hlc(), any::<Option<u32>>(), any::<Option<u64>>(), body).prop_map(|(hlc, read_minute, expire_ms, body)| Record {
        hlc,
        read_minute,
        expire_ms,
        body,
    })
}

fn an_effect() -> impl Strategy<Value = Effect> {
    let family = || prop_oneof![Just(Family::Meta), Just(Family::Data), Just(Family::Due)];
    prop_oneof![
        hlc().prop_map(|hlc| Effect::Command { hlc }),
        any::<(u64, u64, u16, u64, Vec<u8>)>().prop_map(|(connection, batch, number, sent_ms, reply)| Effect::Mark {
            id: strata_kv::RequestId { connection, batch, number, sent_ms },
            reply: reply.into()
        }),
        (family(), bytes(), bytes()).prop_map(|(family, key, value)| Effect::Put { family, key, value }),
        (family(), bytes()).prop_map(|(family, key)| Effect::Delete { family, key }),
        (family(), bytes(), bytes()).prop_map(|(family, one, other)| {
            let (from, to) = if one <= other { (one, other) } else { (other, one) };
            Effect::DeleteRange { family, from, to }
        }),
        (0..DATABASES, any::<(i64, i64)>()).prop_map(|(database, (keys, expires))| Effect::Count { database, keys, expires }),
        (0..DATABASES).prop_map(|database| Effect::ResetCounts { database }),
    ]
}

/// Reads requests from bytes that arrive in pieces of the given lengths, over and over.
fn read_in_pieces(mut wire: &[u8], pieces: &[usize]) -> Vec<Vec<Bytes>> {
    let (mut reader, mut input, mut requests) = (RequestReader::default(), BytesMut::new(), Vec::new());
    let mut pieces = pieces.iter().cycle();
    while !wire.is_empty() {
        let (piece, rest) = wire.split_at((*pieces.next().expect("a cycle")).min(wire.len()));
        input.extend_from_slice(piece);
        wire = rest;
        while let Ok(Some(request)) = reader.next(&mut input) {
            requests.push(request);
        }
    }
    requests
}

proptest! {
    #[test]
    fn a_record_survives_its_encoding(record in a_record()) {
        let encoded = record.encode();
        let head = Head::decode(b"key", &encoded).expect("what we write decodes");
        prop_assert_eq!((head.hlc, head.expire_ms, head.type_name()), (record.hlc, record.expire_ms, record.body.type_name()));
        prop_assert_eq!(Record::decode(b"key", &encoded), Ok(record));
    }

    #[test]
    fn an_entry_survives_its_encoding(origin: u16, hlc in hlc(), effects in vec(an_effect(), 0..20)) {
        let entry = Entry { origin, hlc, effects };
        let encoded = entry.encode();
        prop_assert!(encoded.len() <= 11 + entry.effects.iter().map(Effect::size).sum::<usize>(), "sizes bound the entry");
        prop_assert_eq!(Entry::decode(encoded), Ok(entry));
    }

    #[test]
    fn requests_are_the_same_in_whatever_pieces_they_arrive(requests in vec(vec(bytes(), 1..6), 1..6), pieces in vec(1..20_usize, 1..10)) {
        let mut wire = Vec::new();
        for request in &requests {
            wire.extend_from_slice(format!("*{}\r\n", request.len()).as_bytes());
            for argument in request {
                wire.extend_from_slice(format!("${}\r\n", argument.len()).as_bytes());
                wire.extend_from_slice(argument);
                wire.extend_from_slice(b"\r\n");
            }
        }
        prop_assert_eq!(read_in_pieces(&wire, &pieces), requests);
    }

    #[test]
    fn a_meta_key_says_slot_and_user_key(key in bytes()) {
        let meta_key = record::meta_key(&key);
        prop_assert_eq!(record::user_key(&meta_key), Some(&key[..]));
        prop_assert_eq!(record::place(&meta_key).map(|(slot, _)| slot), Some(slot::slot_of(&key)));
        let slot = SlotRange::new(slot::slot_of(&key), slot::slot_of(&key)).expect("a slot is a range");
        let (first, end) = Keyspace::default().slot_bounds(slot);
        prop_assert!(first <= meta_key && meta_key < end);
    }

    #[test]
    fn a_payload_is_all_between_its_bounds_and_nothing_else(key in bytes(), a in hlc(), b in hlc(), element in bytes()) {
        let prefix = |id| Prefix::new(&record::meta_key(&key), id);
        let record = prefix(a).key(&element);
        prop_assert_eq!(Prefix::of(&record), Some(prefix(a)));
        prop_assert_eq!(prefix(b).key(&[]) <= record && record < prefix(b).end(), a == b);
    }

    #[test]
    fn what_is_packed_is_an_ordered_map(changes in vec((vec(0..3_u8, 0..3), proptest::option::of(bytes())), 0..20)) {
        let (mut packed, mut model) = (Packed::default(), BTreeMap::new());
        for (key, value) in changes {
            packed = packed.with(&key, value.as_deref());
            match value {
                Some(value) => drop(model.insert(key.clone(), value)),
                None => drop(model.remove(&key)),
            }
            prop_assert_eq!(packed.get(&key), model.get(&key).cloned());
            prop_assert!(packed.iter().eq(model.iter().map(|(key, value)| (&key[..], &value[..]))));
            prop_assert_eq!(Packed::decode(Bytes::copy_from_slice(packed.as_bytes())), Some(packed.clone()));
        }
    }

    #[test]
    fn what_is_due_is_in_the_order_of_time(a in bytes(), b in bytes(), time_a: u64, time_b: u64, id in hlc()) {
        let (meta_a, meta_b) = (record::meta_key(&a), record::meta_key(&b));
        let (due_a, due_b) = (Due::Key(&meta_a), Due::Payload(Prefix::new(&meta_b, id)));
        let (key_a, key_b) = (record::due_key(time_a, due_a), record::due_key(time_b, due_b));
        prop_assert_eq!(key_a < key_b, time_a <= time_b);
        prop_assert_eq!((record::split_due_key(&key_a), record::split_due_key(&key_b)), (Some((time_a, due_a)), Some((time_b, due_b))));
    }

    #[test]
    fn decoders_take_any_bytes(noise in vec(any::<u8>(), 0..200), version in 0..3_u8, tag in 0..9_u8, flags in 0..32_u8) {
        let noise = Bytes::from([&[version, tag, flags], &noise[..]].concat());
        let _ = Record::decode(b"key", &noise);
        let _ = Head::decode(b"key", &noise);
        let _ = (record::user_key(&noise), record::place(&noise), record::split_due_key(&noise), Prefix::of(&noise), Packed::decode(noise.clone()));
        if let Ok(entry) = Entry::decode(noise.clone()) {
            // Every effect is at least a byte of input: memory follows the input's size.
            prop_assert!(entry.effects.len() <= noise.len());
            prop_assert_eq!(entry.encode(), noise);
        }
    }

    #[test]
    fn the_reader_takes_any_bytes(noise in vec(prop_oneof![Just(b'*'), Just(b'$'), Just(b'\r'), Just(b'\n'), b'0'..=b'9', Just(b'-'), Just(b'"'), any::<u8>()], 0..300), pieces in vec(1..30_usize, 1..5)) {
        let read: usize = read_in_pieces(&noise, &pieces).iter().flatten().map(Bytes::len).sum();
        prop_assert!(read <= noise.len());
    }
}

/// A shard whose rounds are applied when the caller says so.
#[derive(Default)]
struct Shard {
    tablet: MapStore,
    overlay: Overlay,
    rounds: Vec<(u64, Vec<Effect>)>,
    /// The most bytes of effects of a command, where that is less than usual.
    effect_bytes_max: Option<usize>,
    /// The last one that a command took.
    hlc: Hlc,
    /// What its segments hold.
    frames: Vec<(Stub, Arc<Frame>)>,
    /// Whether commands find it beside the tablet.
    has_fetched: bool,
}

impl Shard {
    fn begin_round(&mut self) {
        self.rounds.push((self.overlay.begin_round(), Vec::new()));
    }

    fn evaluate<T>(&mut self, hlc: Hlc, random: u64, new_round: bool, run: impl FnOnce(&mut View<'_>) -> T) -> T {
        if new_round || self.rounds.is_empty() {
            self.begin_round();
        }
        let mut facts =
            Facts { level: FeatureLevel::NEWEST, counts: self.tablet.counts, random, layout: Random(random).layout(), ..Facts::default() };
        facts.effect_bytes_max = self.effect_bytes_max.unwrap_or(facts.effect_bytes_max);
        let frames = if self.has_fetched { &self.frames[..] } else { &[] };
        let tablet = WithFrames { tablet: &self.tablet, frames };
        let mut view = View::with_facts(&tablet, &mut self.overlay, hlc, facts);
        let result = run(&mut view);
        let evaluation = view.finish();
        self.hlc = evaluation.hlc;
        self.rounds.last_mut().expect("a round is open").1.extend(evaluation.effects);
        result
    }

    fn search(&self, unused_since_ms: u64, sparse: BTreeSet<u32>) -> Found {
        let search = Search { unused_since_ms, bytes_max: 1_000, keys_max: 10, sparse: Arc::new(sparse), ..Search::default() };
        tiering::find(&self.tablet, &search).expect("a map is always readable")
    }

    /// Moves values that lie apart into a segment, and those that lie in sparse ones.
    fn freeze(&mut self, hlc: Hlc, sparse: BTreeSet<u32>) {
        self.apply(self.rounds.len());
        let found = self.search(u64::MAX, sparse);
        let number = found.number;
        let (incarnation, shard, object, bytes, attached, detached, origin) = Default::default();
        let segment = Segment { incarnation, shard, object, bytes, attached, detached, origin };
        let mut uploaded = Vec::new();
        for (offset, tiering::Old { meta_key, record, frame }) in (0..).zip(found.old) {
            let stub = Stub { segment: number, offset, bytes: frame.len() as u32, crc32: crc32fast::hash(&frame) };
            let wanted = Wanted { subject: Subject::Payload(meta_key.clone()), stub, segment: segment.clone() };
            self.frames.push((stub, Arc::new(wanted.open(frame).expect("it is what was written"))));
            uploaded.push(Uploaded { meta_key, record, stub });
        }
        for (offset, moved) in (uploaded.len() as u32..).zip(found.sparse) {
            let frame = self.frames.iter().find(|(stub, _)| *stub == moved.stub).map(|(_, frame)| frame.clone());
            let stub = Stub { segment: number, offset, ..moved.stub };
            self.frames.push((stub, frame.expect("a segment has what was written to it")));
            uploaded.push(Uploaded { stub, ..moved });
        }
        let frozen = self.evaluate(hlc, 0, true, |view| tiering::freeze(view, number, &segment, &uploaded));
        assert_eq!(frozen, Ok(uploaded.len()), "nobody wrote meanwhile");
        self.apply(self.rounds.len());
    }

    /// Removes segments that a census finds no value of.
    fn remove_unneeded_segments(&mut self, hlc: Hlc) {
        self.apply(self.rounds.len());
        let census = tiering::Census::take(&self.tablet, || true).expect("a map is always readable");
        self.evaluate(hlc, 0, true, |view| tiering::detach(view, &census.unneeded())).expect("a map is always readable");
        self.frames.retain(|(stub, _)| census.live.contains_key(&stub.segment));
    }

    /// Evaluates as a host does: what lies in a segment is fetched, or brought home first.
    fn answer(&mut self, mut hlc: Hlc, random: u64, call: &command::Call) -> Reply {
        loop {
            match self.evaluate(hlc, random, false, |view| call.try_evaluate(view)) {
                Ok(reply) => return reply,
                Err(Failure::Reply(error)) => return Reply::Error(error),
                Err(Failure::Read(ReadError::Frozen(wanted))) if call.spec.is_write() => {
                    let wanted = &wanted[0];
                    let frame = self.frames.iter().find(|(stub, _)| *stub == wanted.stub).map(|(_, frame)| frame.clone());
                    let frame = frame.expect("a segment has what was written to it");
                    let is_needed = self.evaluate(self.hlc.max(hlc).next(0), 0, false, |view| tiering::thaw(view, wanted, &frame));
                    assert_eq!(is_needed, Ok(true));
                    // The command comes again, later.
                    hlc = self.hlc.next(0);
                }
                Err(Failure::Read(ReadError::Frozen(_))) => self.has_fetched = true,
                Err(error) => panic!("a map is always readable: {error}"),
            }
        }
    }

    fn apply(&mut self, rounds: usize) {
        for (round, effects) in self.rounds.drain(..rounds) {
            // Through the log's encoding, as a follower gets them.
            let entry = Entry { effects, ..Entry::default() };
            let entry = Entry::decode(entry.encode()).expect("what we write decodes");
            entry.effects.iter().for_each(|effect| self.tablet.apply(effect));
            self.overlay.applied(round);
        }
    }
}

fn visit_all(store: &MapStore, family: Family, visit: &mut dyn FnMut(&[u8], &[u8])) {
    let all = &mut |key: &[u8], value: &[u8]| {
        visit(key, value);
        ControlFlow::Continue(())
    };
    store.scan(family, &[], &[0xff; 16], all).expect("a map is always readable");
}

fn check_whole(store: &MapStore) {
    assert_eq!(store.check_structure(), Ok(()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn what_is_proposed_reads_like_what_is_applied(seed: u64, commands in 50..300_usize) {
        let (mut requests, mut random) = (Requests::new(seed, fields::TEMPLATES), Random(!seed));
        let (mut proposing, mut applying) = (Shard::default(), Shard::default());
        let (mut hlc, mut now_ms, mut database) = (Hlc::ZERO, 1_700_000_000_000, 0);
        for _ in 0..commands {
            let (request, _) = requests.next();
            database = if random.below(10) == 0 { random.below(3) as u8 } else { database };
            hlc = hlc.max(applying.hlc).next(now_ms);
            let draw = random.next();
            let new_round = draw % 3 == 0;
            if draw % 16 == 1 {
                let step = |view: &mut View<'_>| expiry::remove_due(view, expiry::Work::of(3)).expect("a map is always readable");
                prop_assert_eq!(proposing.evaluate(hlc, draw, new_round, step), applying.evaluate(hlc, draw, true, step));
            } else if let Ok(mut call) = command::parse(request)
                && !matches!(call.spec.run, Run::Connection(_))
            {
                call.keyspace.database = database;
                let ours = proposing.evaluate(hlc, draw, new_round, |view| call.evaluate(view));
                prop_assert_eq!(ours, applying.evaluate(hlc, draw, true, |view| call.evaluate(view)), "the reply to {:?}", call.arguments);
            }
            applying.apply(applying.rounds.len());
            // Rounds are applied some time after they were closed, and the last may still be open.
            if draw % 5 == 0 && proposing.rounds.len() > 1 {
                proposing.apply(random.below(proposing.rounds.len()));
            }
            if draw % 40 == 2 {
                now_ms += 50_000_000 + draw % 100_000_000;
            }
        }
        proposing.apply(proposing.rounds.len());
        prop_assert!(proposing.overlay.is_empty() && proposing.overlay.bytes() == 0);
        prop_assert_eq!(&proposing.tablet, &applying.tablet);
        check_whole(&applying.tablet);
        // In the end nothing is left of what nobody names.
        let mut has_more = true;
        while has_more {
            now_ms += 10;
            hlc = hlc.next(now_ms);
            let step = applying.evaluate(hlc, 0, true, |view| expiry::remove_due(view, expiry::Work::of(7))).expect("a map is always readable");
            has_more = step.removed + step.fields > 0 || step.next_due_ms.is_some_and(|due_ms| due_ms <= now_ms);
            applying.apply(applying.rounds.len());
        }
        visit_all(&applying.tablet, Family::Due, &mut |key, _| {
            assert!(matches!(record::split_due_key(key), Some((_, Due::Key(_) | Due::Fields(_)))), "everything was reclaimed");
        });
        check_whole(&applying.tablet);
    }

    #[test]
    fn values_in_segments_read_like_others(seed: u64, commands in 50..300_usize) {
        let (mut requests, mut random) = (Requests::new(seed, fields::TEMPLATES), Random(!seed));
        let (mut plain, mut tiered, mut hlc) = (Shard::default(), Shard::default(), Hlc::ZERO);
        for _ in 0..commands {
            let (request, _) = requests.next();
            hlc = hlc.max(plain.hlc).max(tiered.hlc).next(1_700_000_000_000);
            if random.below(10) == 0 {
                tiered.freeze(hlc, (0..random.below(9) as u32).collect());
                hlc = hlc.max(tiered.hlc).next(0);
                tiered.remove_unneeded_segments(hlc);
                hlc = hlc.max(tiered.hlc).next(0);
            }
            let Ok(call) = command::parse(request) else { continue };
            // What a value takes is the one thing that differs there.
            if matches!(call.spec.run, Run::Connection(_)) || call.spec.name == "memory|usage" {
                continue;
            }
            let (draw, _) = (random.next(), tiered.has_fetched = false);
            let expected = plain.answer(hlc, draw, &call);
            prop_assert_eq!(tiered.answer(hlc, draw, &call), expected, "the reply to {:?}", call.arguments);
        }
        tiered.apply(tiered.rounds.len());
        check_whole(&tiered.tablet);
    }

    #[test]
    fn a_command_that_is_refused_leaves_no_trace(seed: u64, commands in 50..300_usize) {
        let (mut requests, mut random) = (Requests::new(seed, fields::TEMPLATES), Random(!seed));
        let (mut shard, mut hlc) = (Shard::default(), Hlc::ZERO);
        for _ in 0..commands {
            let (request, _) = requests.next();
            let Ok(call) = command::parse(request) else { continue };
            if matches!(call.spec.run, Run::Connection(_)) {
                continue;
            }
            if shard.rounds.is_empty() || random.below(3) == 0 {
                shard.begin_round();
            }
            hlc = hlc.max(shard.hlc).next(1_700_000_000_000);
            shard.effect_bytes_max = (random.below(2) == 0).then(|| random.below(400));
            let (mut before, written) = (shard.overlay.clone(), shard.rounds.last().map(|(_, effects)| effects.len()));
            let reply = shard.evaluate(hlc, random.next(), false, |view| call.evaluate(view));
            if let Reply::Error(_) = reply {
                before.mark();
                shard.overlay.mark();
                prop_assert_eq!(&shard.overlay, &before, "what {:?} left in the overlay", call.arguments);
                prop_assert_eq!(shard.rounds.last().map(|(_, effects)| effects.len()), written, "the effects of {:?}", call.arguments);
            }
            if random.below(8) == 0 {
                shard.apply(random.below(shard.rounds.len()));
            }
        }
        shard.apply(shard.rounds.len());
        prop_assert!(shard.overlay.is_empty() && shard.overlay.bytes() == 0);
        check_whole(&shard.tablet);
    }

    #[test]
    fn a_call_over_several_shards_does_what_it_does_on_one(seed: u64, shards in 1..6_usize) {
        let mut random = Random(seed);
        let mut whole = Shard::default();
        let mut cut: Vec<Shard> = (0..shards).map(|_| Shard::default()).collect();
        let shard_of = |slot: u16| usize::from(slot) * 7 % shards;
        let mut hlc = Hlc::ZERO;
        for _ in 0..60 {
            let name = ["MGET", "MSET", "DEL", "UNLINK", "EXISTS", "TOUCH", "DBSIZE", "FLUSHALL", "KEYS"][random.below(9)];
            let count = 1 + random.below(6);
            let mut request = vec![Bytes::from(name)];
            match name {
                "KEYS" => request.push(Bytes::from_static(b"*")),
                "DBSIZE" | "FLUSHALL" => {}
                _ => for _ in 0..count {
                    request.push(Bytes::from(format!("key{}", random.below(12))));
                    if name == "MSET" {
                        request.push(Bytes::from(random.below(100).to_string()));
                    }
                },
            }
            // A key without its value, or one that is too long: no shard may write anything.
            match (name, random.below(8)) {
                ("MSET", 0) => request.push(Bytes::from_static(b"key0")),
                ("MSET", 1) => request.extend([Bytes::from(vec![b'k'; strata_kv::limits::KEY_BYTES_MAX + 1]), Bytes::new()]),
                _ => {}
            }
            hlc = cut.iter().map(|shard| shard.hlc).fold(hlc.max(whole.hlc), Hlc::max).next(1_700_000_000_000);
            let call = command::parse(request).expect("a well-formed call");
            let expected = whole.evaluate(hlc, 0, true, |view| call.evaluate(view));
            let replies = if let Run::EveryShard { .. } = call.spec.run {
                cut.iter_mut().map(|shard| (Vec::new(), shard.evaluate(hlc, 0, true, |view| call.evaluate(view)))).collect()
            } else {
                let parts = call.split(shard_of).expect("these are cut");
                parts.into_iter().map(|part| {
                    let reply = cut[part.shard].evaluate(hlc, 0, true, |view| part.call.evaluate(view));
                    (part.key_order, reply)
                }).collect()
            };
            let merged = call.merge(replies);
            let sorted = |reply: Reply| match reply {
                Reply::Array(mut items) if name == "KEYS" => {
                    items.sort_by_key(|item| format!("{item:?}"));
                    Reply::Array(items)
                }
                reply => reply,
            };
            prop_assert_eq!(sorted(merged), sorted(expected), "the reply to {:?}", call.arguments);
        }
    }
}
