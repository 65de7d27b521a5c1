//! Payloads that nobody dumped: whatever their bytes, they do no harm.

use super::{Random, Shard, check_whole};
use bytes::Bytes;
use proptest::prelude::*;
use strata_base::Hlc;
use strata_kv::{Reply, command, format::rdb};

/// Payloads that Redis and Valkey wrote, without their checksums: the value, and the version that says what its type means.
fn payloads() -> Vec<(Vec<u8>, u16)> {
    let fixture = strata_golden::fixture(include_str!("../../testdata/rdb/payloads.txt"));
    let payload = |encoding| strata_golden::unhex(encoding);
    let split = |payload: Vec<u8>| {
        let (value, end) = payload.split_at(payload.len() - 10);
        (value.to_vec(), u16::from_le_bytes([end[0], end[1]]))
    };
    fixture.map(|(encoding, _)| payload(encoding)).map(split).collect()
}

fn restore(shard: &mut Shard, mut payload: Vec<u8>, version: u16, random: u64) -> Reply {
    payload.extend_from_slice(&version.to_le_bytes());
    payload.extend_from_slice(&rdb::CHECKSUM.checksum(&payload).to_le_bytes());
    let request = ["RESTORE".into(), "key".into(), "0".into(), Bytes::from(payload), "REPLACE".into()];
    let call = command::parse(request.to_vec()).expect("well formed");
    let reply = shard.evaluate(shard.hlc.max(Hlc::from_millis(1_700_000_000_000)).next(0), random, true, |view| call.evaluate(view));
    if let Reply::Error(_) = reply {
        assert!(shard.rounds.last().is_none_or(|(_, effects)| effects.is_empty()), "what is refused leaves no trace");
    }
    shard.apply(shard.rounds.len());
    reply
}

/// Reads all of the value in some other ways, too.
fn read(shard: &mut Shard) {
    for line in ["DUMP key", "XINFO STREAM key FULL", "XAUTOCLAIM key readers one 0 0", "XTRIM key MAXLEN 1", "COPY key key2"] {
        let call = command::parse(line.split(' ').map(Bytes::from).collect()).expect("well formed");
        shard.evaluate(shard.hlc.next(0), 0, true, |view| call.evaluate(view));
    }
    shard.apply(shard.rounds.len());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn a_damaged_payload_does_no_harm(seed: u64, changes in 0..6_usize) {
        let (mut shard, mut random, payloads) = (Shard::default(), Random(seed), payloads());
        let (mut payload, version) = payloads[random.below(payloads.len())].clone();
        for _ in 0..changes {
            let at = random.below(payload.len());
            match random.below(4) {
                0 => payload[at] = random.next() as u8,
                1 => payload[at] ^= 1 << random.below(8),
                2 => payload.truncate(at.max(1)),
                _ => payload.insert(at, random.next() as u8),
            }
        }
        let reply = restore(&mut shard, payload, version, random.next());
        prop_assert!(changes > 0 || reply == Reply::OK);
        read(&mut shard);
        check_whole(&shard.tablet);
    }
}

#[test]
fn a_value_takes_no_more_memory_than_a_command_may_write() {
    // One byte, and then pieces of 264 that repeat it: as a string of 1 GB.
    let repeats = [0xe0, 0xff, 0].repeat(100_000);
    let compressed = [&[0, b'x'][..], &repeats].concat();
    let length = |length: u32| [&[0x80][..], &length.to_be_bytes()].concat();
    let string = [&[0, 0xc3][..], &length(compressed.len() as u32), &length(1 << 30), &compressed].concat();
    // A list of twenty million numbers, two bytes each.
    let numbers = [&[0; 6][..], &[7, 1].repeat(20_000_000), &[0xff]].concat();
    let mut packed = [&[16][..], &length(numbers.len() as u32), &numbers].concat();
    packed[6..10].copy_from_slice(&(numbers.len() as u32).to_le_bytes());
    for payload in [string, packed] {
        let reply = restore(&mut Shard::default(), payload, 9, 0);
        assert!(matches!(&reply, Reply::Error(error) if *error == strata_kv::ErrorReply::TOO_MUCH_AT_ONCE), "{reply:?}");
    }
}
