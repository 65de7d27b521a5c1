//! Prepares a batch for the memtable: the last version of each key, in order.
//!
//! Every write to a collection rewrites its record, and each version would cost an insertion and lengthen later scans. Sorted keys share most of
//! their path through the skip list.

use crate::tablet::{TabletChange, TabletFamily};

/// Changes with the same result. Nothing moves across a range delete.
pub(super) fn coalesce(changes: &[TabletChange]) -> impl Iterator<Item = &TabletChange> {
    changes.chunk_by(|one, next| point(one).is_some() && point(next).is_some()).flat_map(|run| {
        // The sort is stable, so the last version of each key comes first.
        let mut newest_first: Vec<_> = run.iter().rev().map(|change| (point(change), change)).collect();
        newest_first.sort_by_key(|(point, _)| *point);
        newest_first.dedup_by_key(|(point, _)| *point);
        newest_first.into_iter().map(|(_, change)| change)
    })
}

/// The capacity for a write batch of these changes. One that is a byte too small is copied whole.
pub(super) fn batch_bytes(changes: &[TabletChange]) -> usize {
    const HEADER_BYTES: usize = 12;
    let bytes: usize = changes.iter().map(TabletChange::size).sum();
    // Each large row also writes the size of the largest.
    HEADER_BYTES + bytes + bytes / 1_024
}

/// The one key that a change writes. Its first bytes are repeated as a number, which decides most comparisons.
fn point(change: &TabletChange) -> Option<(TabletFamily, u128, &[u8])> {
    let (TabletChange::Put(family, key, _) | TabletChange::Delete(family, key)) = change else { return None };
    let mut head = [0; 16];
    head.iter_mut().zip(key).for_each(|(head, byte)| *head = *byte);
    Some((*family, u128::from_be_bytes(head), key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use TabletFamily::{Data, Meta};

    #[test]
    fn the_last_versions_are_kept_on_each_side_of_a_range_delete() {
        let put = |family, key: &'static str, value: &'static str| TabletChange::Put(family, key.into(), value.into());
        let changes = [
            put(Data, "b", "1"),
            put(Meta, "b", "1"),
            put(Meta, "a", "1"),
            put(Meta, "b", "2"),
            TabletChange::DeleteRange(Meta, "a".into(), "b".into()),
            TabletChange::DeleteRange(Data, "a".into(), "b".into()),
            put(Meta, "a", "2"),
            put(Meta, "a\0", "2"),
            TabletChange::Delete(Meta, "a".into()),
        ];
        assert_eq!(Vec::from_iter(coalesce(&changes)), [2, 3, 0, 4, 5, 8, 7].map(|at| &changes[at]));
    }

    #[test]
    fn a_batch_with_a_large_row_fits_its_capacity() {
        let (mut batch, value) = (rocksdb::WriteBatch::default(), vec![7_u8; 129 << 10]);
        batch.put("largest-row", 0_u64.to_be_bytes());
        batch.put("key", &value);
        assert!(batch.size_in_bytes() <= batch_bytes(&[TabletChange::Put(Data, "key".into(), value.into())]));
    }
}
