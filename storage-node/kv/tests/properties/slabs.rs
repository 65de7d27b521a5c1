//! Rows in slabs: no command can tell, whatever happens between a look and its step.

use super::{Random, Requests, fields};
use bytes::Bytes;
use proptest::prelude::*;
use std::sync::Arc;
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_kv::{
    Facts,
    command::{self, Run},
    format::record::Keyspace,
    testing::{Batch, TieredShard},
    upkeep::tiering::{Position, Search, SlabLayout},
};

/// What a value takes, and when it was read, are the things that differ.
const TELLING: [&str; 2] = ["memory|usage", "object|idletime"];

fn draw_search(random: &mut Random, hlc: Hlc) -> Search {
    let slabs = SlabLayout {
        rows_max: 1 + random.below(4),
        bytes_max: [40, 1 << 15][random.below(2)],
        fingerprint_bits: [1, 2, 24][random.below(3)],
        bytes_min: 0,
        frame_bytes_max: [0, 0, 80][random.below(3)],
        newest_entries: 1 + random.below(2),
    };
    let start =
        if random.below(2) == 0 { Bytes::new() } else { Keyspace::default().place_bound(random.below(2) as u16, random.next() as u32) };
    Search {
        from: Position::at(start.clone()),
        start,
        now_ms: hlc.millis(),
        keys_max: [1, 3, 70, 1_000][random.below(4)],
        bytes_max: [1, 500, 1 << 20][random.below(3)],
        sparse: Arc::new((0..random.below(40) as u32).collect()),
        moves_rows: random.below(8) > 0,
        slabs,
        ..Search::default()
    }
}

/// Sweeps that wait for slabs may be left.
fn remove_all_due(shard: &mut TieredShard) {
    while shard.remove_due(1_000).next_due_ms.is_some_and(|due_ms| due_ms <= shard.hlc.millis()) {}
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn rows_in_slabs_read_and_change_like_others(seed: u64, commands in 100..500_usize) {
        let (mut requests, mut random) = (Requests::new(seed, fields::TEMPLATES), Random(!seed));
        let slots = if seed.is_multiple_of(2) { SlotRange::ONE } else { SlotRange::ALL };
        let mut plain = TieredShard { hlc: Hlc::from_millis(1_700_000_000_000), ..TieredShard::default() };
        let (mut tiered, mut uploaded) = (plain.clone(), None::<Batch>);
        for _ in 0..commands {
            match (random.below(6), uploaded.take()) {
                (0..2, Some(batch)) => {
                    tiered.step(|view| batch.propose(view));
                    tiered.bucket.remove_unneeded(&tiered.tablet);
                    prop_assert_eq!(tiered.check(), Ok(()));
                }
                (0..3, None) => uploaded = Some(tiered.bucket.upload(&tiered.tablet, &draw_search(&mut random, tiered.hlc))),
                (_, batch) => uploaded = batch,
            }
            let pause_ms = if random.below(40) == 0 { 50_000_000 + random.next() % 100_000_000 } else { 0 };
            let hlc = plain.hlc.max(tiered.hlc).next(plain.hlc.millis() + pause_ms);
            let facts = Facts { level: FeatureLevel::NEWEST, slots, random: random.next(), layout: random.layout(), ..Facts::default() };
            for shard in [&mut plain, &mut tiered] {
                (shard.hlc, shard.facts) = (hlc, facts);
                if pause_ms > 0 {
                    remove_all_due(shard);
                }
            }
            let Ok(mut call) = command::parse(requests.next().0) else { continue };
            if matches!(call.spec.run, Run::Connection(_)) || TELLING.contains(&call.spec.name) {
                continue;
            }
            call.keyspace = Keyspace::of(slots);
            let is_queued = call.spec.is_write() || random.below(4) == 0;
            prop_assert_eq!(tiered.answer(&call, is_queued), plain.answer(&call, true), "the reply to {:?}", call.arguments);
        }
        prop_assert_eq!(tiered.check(), Ok(()));
        prop_assert_eq!(tiered.tablet.counts, plain.tablet.counts);
    }
}
