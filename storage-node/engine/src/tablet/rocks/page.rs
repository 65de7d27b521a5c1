//! Scans for one page of a walk, which end where many removed rows follow each other.
//!
//! RocksDB can give up after so many of them, but its C interface does not tell where. So the scan looks for the longest step through the
//! keys that it can take without giving up, takes a few of these, and names the key that it has reached.

use super::AtOnce;
use crate::{
    EngineError,
    tablet::{TabletFamily, TabletRead, TabletVisitor},
};
use bytes::Bytes;
use rocksdb::IteratorMode;
use std::ops::ControlFlow;

/// Maximum number of removed rows and old versions in one step. A page passes about twenty times as many.
const SKIPPED_RECORDS_MAX: u64 = 256;

/// The number of steps that a page takes, beside those that find their length.
const STEPS: usize = 12;

/// The shortest step lengthens its key by so many bytes.
const DEPTH_BYTES: usize = 8;

pub(super) struct Page<'a> {
    pub(super) moment: AtOnce<'a>,
}

/// How far a scan has come.
struct Walk<'v, 'a> {
    /// All rows before this key were visited.
    from: Vec<u8>,
    visit: &'v mut TabletVisitor<'a>,
    /// Whether the visitor has had enough.
    is_over: bool,
}

impl Page<'_> {
    /// Walks on up to a key. Returns false if too many removed rows lie in the way.
    fn step(&self, walk: &mut Walk<'_, '_>, to: &[u8], skipped_max: u64) -> Result<bool, EngineError> {
        let (mut options, from) = (self.moment.options(TabletFamily::Meta), walk.from.clone());
        options.set_max_skippable_internal_keys(skipped_max);
        let scanned = self.moment.tablet.scan_by(options, TabletFamily::Meta, (&from, to), IteratorMode::Start, &mut |key, value| {
            walk.from.clear();
            walk.from.extend(key.iter().chain(&[0]));
            walk.is_over = (walk.visit)(key, value).is_break();
            if walk.is_over { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        match scanned {
            Err(EngineError::NotInMemory) => return Ok(false),
            scanned => scanned?,
        }
        to.clone_into(&mut walk.from);
        Ok(true)
    }
}

impl TabletRead for Page<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.moment.get(family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        if family != TabletFamily::Meta {
            return self.moment.scan(family, from, to, visit);
        }
        let (_turn, mut walk) = (self.moment.turn(family), Walk { from: from.to_vec(), visit, is_over: false });
        if self.step(&mut walk, to, SKIPPED_RECORDS_MAX)? {
            return Ok(());
        }
        // A step adds one to a bit of the key. That at `long` goes too far, and that at `short` is not known to.
        let (mut long, mut short, mut steps) = (0, 8 * (walk.from.len() + DEPTH_BYTES), 0);
        while steps < STEPS {
            let bit = (long + short).div_ceil(2);
            let end = add_bit(&walk.from, bit).filter(|end| **end < *to).unwrap_or_else(|| to.to_vec());
            steps += usize::from(bit == short);
            match self.step(&mut walk, &end, SKIPPED_RECORDS_MAX)? {
                true if walk.is_over || end == to => return Ok(()),
                true => short = bit,
                false if bit == short => (long, short) = (bit, bit + 1),
                false => long = bit,
            }
        }
        if walk.from == from {
            // No step was short enough, and the walk must not stand still. To RocksDB, 0 is no limit.
            return self.step(&mut walk, to, 0).map(drop);
        }
        Err(EngineError::Tombstones(walk.from.into()))
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.moment.scan_back(family, from, to, visit)
    }
}

/// Adds one to a bit of a key, where 1 is the highest, and drops the bytes behind it. None if the key overflows.
fn add_bit(key: &[u8], bit: usize) -> Option<Vec<u8>> {
    let (mut sum, mut carry) = (key.to_vec(), 0x80 >> ((bit - 1) % 8));
    sum.resize(bit.div_ceil(8), 0);
    for byte in sum.iter_mut().rev() {
        let (added, overflows) = byte.overflowing_add(carry);
        (*byte, carry) = (added, u8::from(overflows));
    }
    (carry == 0).then_some(sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{RocksSettings, RocksTabletStore, TabletChange, TabletStore};
    use rocksdb::{PerfContext, PerfMetric, PerfStatsLevel, perf::set_perf_stats};
    use strata_base::ShardId;

    const KEYS: u64 = 30_000;

    /// Deletes all keys but a few, and walks over these. Returns the number of pages.
    fn check(key: fn(u64) -> Bytes) -> usize {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
        let tablet = RocksTabletStore::new(folder.path(), settings).and_then(|store| store.create(ShardId(1), 1)).expect("a tablet");
        let (kept, deleted): (Vec<u64>, Vec<u64>) = (0..KEYS).partition(|number| number % 7_001 == 1);
        tablet.write((0..KEYS).map(|number| TabletChange::Put(TabletFamily::Meta, key(number), "v".into())).collect()).expect("it writes");
        tablet.flush().expect("it flushes");
        tablet.write(deleted.into_iter().map(|number| TabletChange::Delete(TabletFamily::Meta, key(number))).collect()).expect("it writes");

        set_perf_stats(PerfStatsLevel::EnableCount);
        let (mut from, mut found, mut pages, mut counters) = (Some(Bytes::new()), Vec::new(), 0, PerfContext::default());
        while let Some(begin) = from.take() {
            counters.reset();
            let scanned = tablet.snapshot_for_page().scan(TabletFamily::Meta, &begin, &[0xff; 9], &mut |key, _| {
                found.push(Bytes::copy_from_slice(key));
                ControlFlow::Continue(())
            });
            let passed = counters.metric(PerfMetric::InternalDeleteSkippedCount);
            assert!(passed <= 24 * SKIPPED_RECORDS_MAX / 2, "a page has passed {passed} deleted keys");
            match scanned {
                Err(EngineError::Tombstones(end)) => from = Some(end).filter(|end| *end > begin),
                scanned => scanned.expect("it is readable"),
            }
            pages += 1;
        }
        let mut kept: Vec<Bytes> = kept.into_iter().map(key).collect();
        kept.sort_unstable();
        assert_eq!(found, kept);
        pages
    }

    #[test]
    fn pages_pass_few_deleted_keys_and_miss_no_other() {
        let scattered = check(|number| Bytes::copy_from_slice(&number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes()));
        let with_one_prefix = check(|number| format!("{{a tag}}:and a long name:{number}").into());
        assert!(scattered < 60 && with_one_prefix < 200, "{scattered} and {with_one_prefix} pages");
    }

    #[test]
    fn a_step_carries_and_may_overflow() {
        assert_eq!(add_bit(&[1, 0xc0, 7], 10), Some(vec![2, 0]));
        assert_eq!(add_bit(&[1], 24), Some(vec![1, 0, 1]));
        assert_eq!(add_bit(&[0xff, 0xff], 16), None);
    }
}
