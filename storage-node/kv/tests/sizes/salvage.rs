//! The index of slabs in a copy of a damaged tablet: each row lives in one place again, and no logged write is undone.

use crate::slabs::{all_old, ask, fill, mapping, shard, without_frames};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_kv::{
    Effect, Family, Read,
    format::{record::Keyspace, slab},
    testing::{MapStore, TieredShard},
    upkeep::tiering::{self, IsSound, Search, SlabLayout},
};

const NOTHING: &IsSound<'_> = &|_, _, _| false;
const SUMMARIES: &IsSound<'_> = &|family, _, _| family == Family::Data;
const EVERYTHING: &IsSound<'_> = &|_, _, _| true;

fn rows(store: &MapStore, family: Family) -> Vec<(Bytes, Bytes)> {
    let mut rows = Vec::new();
    let scanned = store.scan(family, &[], &[0xff; 8], &mut |key, value| {
        rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        ControlFlow::Continue(())
    });
    scanned.map(|()| rows).expect("a map is always readable")
}

fn meta_key(shard: &TieredShard, key: &str) -> Bytes {
    Keyspace::of(shard.facts.slots).meta_key(key.as_bytes())
}

/// A repaired copy, whose log has written these keys.
fn repaired(shard: &TieredShard, written: &[&str], is_sound: &IsSound<'_>) -> TieredShard {
    let (mut copy, mut logged) = (shard.clone(), MapStore::default());
    written.iter().for_each(|key| logged.apply(&Effect::Put { family: Family::Meta, key: meta_key(shard, key), value: Bytes::new() }));
    let repairs = tiering::repair_index(&copy.tablet, &logged, is_sound).expect("a map is always readable");
    repairs.iter().for_each(|effect| copy.tablet.apply(effect));
    copy
}

/// Each copy lacks one row of the tablet, or has an older one in its place.
#[test]
fn a_repaired_index_has_its_markers_and_no_row_twice() {
    let mut shard = shard();
    fill(&mut shard, "MSET", 0..1_000, mapping);
    fill(&mut shard, "SADD set", 0..1_000, |number| format!("member-{number}"));
    let hot = shard.tablet.clone();
    shard.tier(&without_frames());
    let first_slabs = shard.tablet.clone();
    fill(&mut shard, "MSET", 1_000..1_500, mapping);
    shard.tier(&without_frames());
    let markers = rows(&shard.tablet, Family::Data).into_iter().filter(|(_, value)| value.is_empty()).map(|(key, _)| (Family::Data, key));
    let lost = markers.chain([(Family::Meta, slab::SHARD_MARKER.into())]).map(|(family, key)| Effect::Delete { family, key });
    let records = rows(&hot, Family::Meta).into_iter().step_by(300).map(|(key, value)| Effect::Put { family: Family::Meta, key, value });
    let summaries = rows(&first_slabs, Family::Data).into_iter().filter(|(key, _)| shard.tablet.get(Family::Data, key) == Ok(None));
    let summaries = summaries.map(|(key, value)| Effect::Put { family: Family::Data, key, value });
    let damages: Vec<Effect> = lost.chain(records).chain(summaries).collect();
    assert!(damages.len() >= 8);
    for damage in damages {
        let mut damaged = shard.clone();
        damaged.tablet.apply(&damage);
        let mut copy = repaired(&damaged, &[], NOTHING);
        assert_eq!((copy.check(), ask(&mut copy, "KEYS *").split(' ').count()), (Ok(()), 1_501), "{damage:?}");
    }
    // Beside a sound summary, the local row is the older one.
    let (key, value) = rows(&hot, Family::Meta).into_iter().find(|(key, _)| key.ends_with(b"77")).expect("it was written");
    shard.tablet.apply(&Effect::Put { family: Family::Meta, key: key.clone(), value });
    assert_eq!(repaired(&shard, &[], SUMMARIES).tablet.get(Family::Meta, &key), Ok(None));
    shard.tablet.apply(&Effect::Delete { family: Family::Meta, key: meta_key(&shard, "set") });
    let index = rows(&repaired(&shard, &[], EVERYTHING).tablet, Family::Data);
    assert!(index.iter().all(|(key, _)| matches!(slab::split_index_key(key), Some((Family::Meta, _)))));
}

#[test]
fn an_older_summary_brings_back_no_key_that_the_log_has_deleted() {
    const DELETED: &str = "id:0000000000007";
    let mut shard = shard();
    fill(&mut shard, "MSET", 0..1_000, mapping);
    shard.tier(&all_old());
    let older = rows(&shard.tablet, Family::Data);
    assert_eq!(ask(&mut shard, &format!("DEL {DELETED}")), "1");
    older.into_iter().for_each(|(key, value)| shard.tablet.apply(&Effect::Put { family: Family::Data, key, value }));
    for (logged, keys) in [(&[][..], 1_000), (&[DELETED], 999)] {
        assert_eq!(ask(&mut repaired(&shard, logged, NOTHING), "KEYS *").split(' ').count(), keys, "the log has {logged:?}");
    }
}

#[test]
fn a_sound_or_logged_key_stays_although_it_matches_a_fingerprint() {
    let mut shard = shard();
    fill(&mut shard, "MSET", 0..1_000, mapping);
    // A key with an expiry stays local, and with one bit every key matches.
    ask(&mut shard, "SET session value EX 1000");
    shard.tier(&Search { slabs: SlabLayout { fingerprint_bits: 1, ..SlabLayout::default() }, ..all_old() });
    for (logged, is_sound, keys) in [(&[][..], SUMMARIES, 1_000), (&["session"], SUMMARIES, 1_001), (&[], EVERYTHING, 1_001)] {
        assert_eq!(ask(&mut repaired(&shard, logged, is_sound), "KEYS *").split(' ').count(), keys, "the log has {logged:?}");
    }
}
