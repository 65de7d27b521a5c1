//! Pages of SCAN that end among deleted keys, wherever the tablet chooses: a walk still sees every key once.

use crate::{
    shard::{parse, words},
    slabs::{all_old, ask, fill, shard},
};
use bytes::Bytes;
use std::{cell::Cell, collections::BTreeSet, ops::Bound, sync::Arc};
use strata_base::{Hlc, SlotRange};
use strata_kv::{
    Failure, Family, Overlay, Read, ReadError, Reply, View, Visitor,
    command::{Call, scan::Tickets},
    format::record::Keyspace,
    testing::{MapStore, TieredShard},
    view::WithFrames,
};

/// Ends each scan of keys at the next of some places.
struct Cutting<'a> {
    store: &'a MapStore,
    cuts: &'a BTreeSet<Bytes>,
    count: Cell<usize>,
}

impl Read for Cutting<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.store.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        let next = self.cuts.range::<[u8], _>((Bound::Excluded(from), Bound::Unbounded)).next();
        let (cut, mut has_stopped) = (next.filter(|cut| family == Family::Meta && ***cut < *to), false);
        self.store.scan(family, from, cut.map_or(to, |cut| cut), &mut |key, value| {
            let flow = visit(key, value);
            has_stopped = flow.is_break();
            flow
        })?;
        let Some(cut) = cut.filter(|_| !has_stopped) else { return Ok(()) };
        self.count.set(self.count.get() + 1);
        Err(ReadError::Tombstones(cut.clone()))
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.store.scan_back(family, from, to, visit)
    }
}

/// Every third key has the same hash tag.
fn name(number: usize) -> String {
    if number.is_multiple_of(3) { format!("{{tag}}{number}") } else { format!("key{number}") }
}

/// The keys of a whole walk, and the largest number of cuts that one page has met.
fn walk(shard: &TieredShard, cuts: &BTreeSet<Bytes>, has_tickets: bool) -> (Vec<String>, usize) {
    let (mut cursor, mut keys, mut cuts_max, mut tickets, mut frames) = ("0".to_owned(), Vec::new(), 0, Tickets::default(), Vec::new());
    for page in 0..10_000 {
        let scan = Call { keyspace: Keyspace::of(shard.facts.slots), ..parse(&format!("SCAN {cursor} COUNT 7")) };
        let call = if has_tickets { tickets.resume(&Bytes::new(), &scan) } else { scan.clone() };
        let (cutting, mut overlay) = (Cutting { store: &shard.tablet, cuts, count: Cell::new(0) }, Overlay::default());
        let reader = WithFrames { tablet: &cutting, frames: &frames };
        let evaluated = call.try_evaluate(&mut View::with_facts(&reader, &mut overlay, shard.hlc, shard.facts));
        match evaluated.map(|reply| tickets.issue(&Bytes::new(), &scan, reply, page)) {
            Err(Failure::Read(ReadError::Frozen(wanted))) => {
                frames.extend(wanted.iter().map(|wanted| (wanted.stub, Arc::new(shard.bucket.fetch(wanted)))));
            }
            Ok(Reply::Array(parts)) => {
                (cursor, cuts_max) = (words(&parts[0]), cuts_max.max(cutting.count.get()));
                keys.extend(words(&parts[1]).split_whitespace().map(str::to_owned));
                if cursor == "0" {
                    keys.sort_unstable();
                    return (keys, cuts_max);
                }
            }
            other => panic!("{other:?} is no page"),
        }
    }
    panic!("the walk does not end");
}

#[test]
fn a_walk_sees_every_key_once_wherever_its_pages_end() {
    for (slots, has_slabs) in [(SlotRange::ONE, false), (SlotRange::ONE, true), (SlotRange::ALL, false)] {
        let mut shard = shard();
        shard.facts.slots = slots;
        fill(&mut shard, "MSET", 0..800, |number| format!("{} a-value-of-some-length", name(number)));
        if has_slabs {
            shard.tier(&all_old());
            assert!(shard.bucket.uploaded_bytes > 0);
        }
        fill(&mut shard, "MSET", 800..900, |number| format!("{} value", name(number)));
        // Beginnings of any length, of keys that exist and of others, and one that is only just before the end.
        let cut = |number: usize| {
            let key = Keyspace::of(slots).meta_key(name(number).as_bytes());
            key.slice(..key.len().min(2 + number % 17))
        };
        let cuts: BTreeSet<Bytes> = (700..1_100).map(cut).chain([Keyspace::of(slots).slot_bounds(slots).1.slice(..2)]).collect();
        let expected: Vec<String> = (0..900).map(name).collect::<BTreeSet<_>>().into_iter().collect();
        assert_eq!(walk(&shard, &cuts, true), (expected.clone(), 1), "{slots:?}, with slabs: {has_slabs}");
        assert_eq!(walk(&shard, &cuts, false).0, expected, "{slots:?}, with slabs: {has_slabs}");
    }
}

#[test]
fn a_page_that_ends_among_deleted_keys_needs_a_tick_for_the_key_that_it_took_for_expired() {
    let (mut shard, keyspace) = (shard(), Keyspace::of(SlotRange::ONE));
    ask(&mut shard, "SET key value PX 100");
    shard.facts.applied = shard.hlc;
    let cuts = BTreeSet::from([[&keyspace.meta_key(b"key")[..], &[0]].concat().into()]);
    let (cutting, mut overlay) = (Cutting { store: &shard.tablet, cuts: &cuts, count: Cell::new(0) }, Overlay::default());
    let mut view = View::with_facts(&cutting, &mut overlay, Hlc::from_millis(shard.hlc.millis() + 1_000), shard.facts);
    let Ok(Reply::Array(page)) = (Call { keyspace, ..parse("SCAN 0") }).try_evaluate(&mut view) else { panic!("it is no page") };
    assert_eq!((words(&page[1]).as_str(), cutting.count.get()), ("", 1));
    assert!(view.finish().needs_tick);
}
