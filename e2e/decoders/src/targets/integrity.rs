//! What the checks of a data folder read. The targets add the checksums that no fuzzer would guess.

use super::Target;
use crate::{
    Verdict,
    check::{steady, steady_json},
    meter::{FACTOR, bounded_by},
};
use strata_engine::log::{format::Batch, mark::Mark};
use strata_node::shell::integrity::progress::Progress;
use strata_node_api::ArchiveClaim;

pub(super) const LOG_BATCHES: Target = Target {
    name: "log_batches",
    from: "the files of the Raft log",
    sources: &["storage-node/engine/src/log/format.rs"],
    play: log_batches,
    samples: batch_samples,
};

pub(super) const LOG_MARKS: Target = Target {
    name: "log_marks",
    from: "the files log.mark and log.mark2",
    sources: &["storage-node/engine/src/log/mark.rs"],
    play: log_marks,
    samples: || vec![("ones", vec![1; 89])],
};

pub(super) const SCRUB_POSITIONS: Target = Target {
    name: "scrub_positions",
    from: "the file SCRUB",
    sources: &["storage-node/src/shell/integrity/progress.rs"],
    play: scrub_positions,
    samples: || vec![("first_pass", FIRST_PASS.to_vec())],
};

pub(super) const ARCHIVE_CLAIMS: Target = Target {
    name: "archive_claims",
    from: "the file STORE",
    sources: &["storage-node/src/shell/disk/survey.rs"],
    play: steady_json::<ArchiveClaim>,
    samples: || vec![("takeover", br#"{"namespaceUid":"n","kvClusterUid":"k","mayContinue":true,"gone":"g","document":"{}"}"#.to_vec())],
};

const FIRST_PASS: &[u8] = br#"{"last":null,"current":{"started_ms":5,"cursor":["0000000000000007",1,12],
    "done_bytes":4,"total_bytes":9,"is_urgent":true,"damaged_files":1,"findings":["000012.sst"]}}"#;

/// The bytes as a whole batch, and as its parts: `compression(1) entries_length(1) entries items`.
fn log_batches(bytes: &[u8]) -> Verdict {
    // Entries are decompressed, and then copied.
    let read = |batch: &[u8]| bounded_by(4 * FACTOR, batch, || Batch::decode(batch)?.entries());
    drop(read(bytes));
    let [compression, length, rest @ ..] = bytes else { return Verdict::Refused };
    let Some((entries, items)) = rest.split_at_checked(usize::from(*length)) else { return Verdict::Refused };
    let [entries, items] = [entries, items].map(|part| [part, &crc32fast::hash(part).to_le_bytes()[..]].concat());
    let items_offset = (size_of::<u128>() + entries.len()) as u128;
    let header = ((items_offset + items.len() as u128) << 72) | (u128::from(*compression) << 64) | items_offset;
    read(&[header.to_be_bytes().to_vec(), entries, items].concat()).map_or(Verdict::Refused, |_| Verdict::Taken)
}

fn batch_samples() -> Vec<(&'static str, Vec<u8>)> {
    let entry: &[u8] = &[8, 9, 16, 2, 42, 1, b'x'];
    // For shard 7: that entry, a clean, a cut and a record.
    let items: &[u8] = &[4, 7, 1, 1, 9, 7, 7, 2, 1, 7, 2, 2, 5, 7, 3, 1, 1, 2, 1, b'r'];
    vec![("plain", [&[0, 7][..], entry, items].concat()), ("compressed", [&[1, 12, 7, 0, 0, 0, 0x70][..], entry, items].concat())]
}

fn log_marks(bytes: &[u8]) -> Verdict {
    let play = |file: &[u8]| steady(file, |file| Mark::decode(&file), |mark| mark.encode().into());
    play(bytes);
    play(&[bytes, &crc32fast::hash(bytes).to_be_bytes()[..]].concat())
}

fn scrub_positions(bytes: &[u8]) -> Verdict {
    static CRC: crc::Crc<u32> = crc::Crc::<u32>::new(&crc::CRC_32_ISCSI);
    let play = |file: &[u8]| steady(file, |file| Progress::decode(&file), |progress| progress.encode().into());
    play(bytes);
    play(&[format!("v1 {:08x}\n", CRC.checksum(bytes)).as_bytes(), bytes].concat())
}
