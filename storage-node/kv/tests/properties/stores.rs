//! What commands ask of a store, and what becomes of them when it fails.

use super::{bytes, stream::Requests};
use bytes::Bytes;
use proptest::{collection::vec, prelude::*};
use std::ops::ControlFlow;
use strata_base::Hlc;
use strata_kv::{Effect, Failure, Family, Layered, Overlay, Read, ReadError, View, Visitor, command, command::Run, testing::MapStore};

/// Few different ones, so that changes meet.
fn a_key() -> impl Strategy<Value = Bytes> {
    vec(0..4_u8, 0..3).prop_map(Bytes::from)
}

fn a_change() -> impl Strategy<Value = Effect> {
    let family = Family::Data;
    prop_oneof![
        6 => (a_key(), bytes()).prop_map(move |(key, value)| Effect::Put { family, key, value }),
        3 => a_key().prop_map(move |key| Effect::Delete { family, key }),
        1 => (a_key(), a_key()).prop_map(move |(one, other)| {
            Effect::DeleteRange { family, from: one.clone().min(other.clone()), to: one.max(other) }
        }),
    ]
}

/// A store whose reads fail after some.
struct Failing {
    store: MapStore,
    left: std::cell::Cell<usize>,
    /// How often the marker of slabs was read.
    markers: std::cell::Cell<usize>,
}

impl Failing {
    fn count(&self) -> Result<(), ReadError> {
        let left = self.left.get().checked_sub(1).ok_or_else(|| ReadError::Storage("the disk is gone".to_owned()))?;
        self.left.set(left);
        Ok(())
    }
}

impl Read for Failing {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.count()?;
        self.markers.set(self.markers.get() + usize::from(key == strata_kv::format::slab::SHARD_MARKER));
        self.store.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.count()?;
        self.store.scan(family, from, to, visit)
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.count()?;
        self.store.scan_back(family, from, to, visit)
    }
}

/// What a scan visits before it has seen `count` records.
fn visited(count: usize, scan: impl FnOnce(&mut Visitor<'_>) -> Result<(), ReadError>) -> Vec<(Bytes, Bytes)> {
    let mut seen = Vec::new();
    let scanned = scan(&mut |key, value| {
        seen.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        if seen.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    scanned.expect("a map is always readable");
    seen
}

proptest! {
    #[test]
    fn a_walk_back_is_the_walk_in_reverse(
        applied in vec(a_change(), 0..40),
        proposed in vec(a_change(), 0..40),
        from in a_key(),
        to in a_key(),
        count in 1..8_usize,
    ) {
        let (mut tablet, mut overlay) = (MapStore::default(), Overlay::default());
        applied.iter().for_each(|effect| tablet.apply(effect));
        let mut whole = tablet.clone();
        overlay.begin_round();
        for effect in &proposed {
            overlay.record(effect);
            whole.apply(effect);
        }
        let layered = Layered { overlay: &overlay, tablet: &tablet };
        let forth = visited(usize::MAX, |visit| layered.scan(Family::Data, &from, &to, visit));
        let mut back = visited(usize::MAX, |visit| layered.scan_back(Family::Data, &from, &to, visit));
        prop_assert_eq!(&forth, &visited(usize::MAX, |visit| whole.scan(Family::Data, &from, &to, visit)));
        let first = visited(count, |visit| layered.scan_back(Family::Data, &from, &to, visit));
        prop_assert_eq!(&first[..], &back[..count.min(back.len())]);
        back.reverse();
        prop_assert_eq!(back, forth);
    }

    #[test]
    fn a_store_that_fails_is_told_apart_and_ends_nothing(seed: u64, reads in 0..8_usize) {
        let mut requests = Requests::new(seed, &[]);
        let mut store = MapStore::default();
        for index in 1..200 {
            let (request, _) = requests.next();
            let Ok(call) = command::parse(request) else { continue };
            if matches!(call.spec.run, Run::Connection(_)) {
                continue;
            }
            let hlc = Hlc::from_millis(1_700_000_000_000 + index);
            let failing = Failing { store: store.clone(), left: reads.into(), markers: 0.into() };
            let mut overlay = Overlay::default();
            let result = call.try_evaluate(&mut View::new(&failing, &mut overlay, hlc));
            let mut overlay = Overlay::default();
            let mut view = View::new(&store, &mut overlay, hlc);
            let expected = call.try_evaluate(&mut view);
            let effects = view.finish().effects;
            // Either the store failed, or nobody can tell.
            prop_assert!(matches!(result, Err(Failure::Read(_))) || result == expected, "{:?}", call.arguments);
            effects.iter().for_each(|effect| store.apply(effect));
        }
    }

    #[test]
    fn most_commands_read_the_record_once(value in bytes()) {
        let mut store = Failing { store: MapStore::default(), left: 0.into(), markers: 0.into() };
        let words = |words: &[&[u8]]| command::parse(words.iter().map(|word| Bytes::copy_from_slice(word)).collect()).expect("well formed");
        let calls = [
            (words(&[b"SET", b"key", &value]), 1),
            (words(&[b"GET", b"key"]), 1),
            (words(&[b"SET", b"key", b"7", b"KEEPTTL"]), 1),
            (words(&[b"INCR", b"key"]), 1),
            (words(&[b"EXPIRE", b"key", b"10", b"NX"]), 1),
            (words(&[b"DEL", b"key"]), 1),
            (words(&[b"HSET", b"hash", b"field", &value]), 1),
            (words(&[b"HSET", b"hash", b"field", &value]), 1),
            (words(&[b"HGET", b"hash", b"field"]), 1),
            (words(&[b"HSET", b"hash", b"field", &[b'v'; 600]]), 1),
            (words(&[b"HSET", b"hash", b"field", &value]), 2),
            (words(&[b"HGET", b"hash", b"field"]), 2),
            (words(&[b"HLEN", b"hash"]), 1),
            (words(&[b"DEL", b"hash"]), 1),
            (words(&[b"RPUSH", b"list", &value, &value]), 1),
            (words(&[b"LPOP", b"list"]), 1),
            (words(&[b"LPUSH", b"list", &[b'v'; 600]]), 1),
            (words(&[b"LLEN", b"list"]), 1),
            (words(&[b"LINDEX", b"list", b"-1"]), 2),
            (words(&[b"RPOP", b"list"]), 2),
            (words(&[b"LMOVE", b"list", b"list", b"LEFT", b"RIGHT"]), 2),
            (words(&[b"SET", b"long", &[b'v'; 5_000]]), 1),
            (words(&[b"GET", b"long"]), 2),
            (words(&[b"STRLEN", b"long"]), 1),
            (words(&[b"EXPIRE", b"long", b"10"]), 1),
            (words(&[b"SET", b"long", &value]), 1),
        ];
        for (index, (call, reads)) in calls.iter().enumerate() {
            // A write also reads the horizon of locks, one row for the whole shard. So is the marker of slabs, which any command may read once.
            store.left.set(*reads + 1 + if call.spec.is_write() { 1 } else { 0 });
            let mut overlay = Overlay::default();
            let mut view = View::new(&store, &mut overlay, Hlc::from_millis(1_700_000_000_000 + index as u64));
            let reply = call.try_evaluate(&mut view);
            prop_assert!(reply.is_ok(), "{:?} read more than {reads} times: {reply:?}", call.arguments);
            let effects = view.finish().effects;
            effects.iter().for_each(|effect| store.store.apply(effect));
            prop_assert_eq!(store.left.get() + store.markers.take(), 1, "{:?} did not read {} times", call.arguments, reads);
            prop_assert!(index != 1 || store.left.get() == 1, "GET of a local key reads nothing else");
        }
    }
}
