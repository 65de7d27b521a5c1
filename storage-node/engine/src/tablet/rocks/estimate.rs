//! Estimates the sizes of the two halves that a split would make. That may read index blocks, so it is done in the background.

use super::{LIVE_BLOB_FILES_SIZE, LIVE_SST_FILES_SIZE, RocksTablet, RocksTabletStore};
use crate::tablet::TabletFamily;
use bytes::Bytes;
use rocksdb::Range;
use std::{
    ffi::CStr,
    sync::{MutexGuard, PoisonError},
};

type Halves = [Vec<(Bytes, Bytes)>; 2];

#[derive(Default)]
pub(super) struct Estimate {
    asked: Option<Halves>,
    made: Option<(Halves, [u64; 2])>,
}

impl RocksTabletStore {
    /// Makes the estimates that were asked for. Waits for the disk.
    pub fn estimate_halves(&self) {
        for tablet in self.compactable() {
            let Some(halves) = tablet.estimate().asked.take() else { continue };
            let bytes = tablet.bytes_within(&halves[0]).zip(tablet.bytes_within(&halves[1]));
            tablet.estimate().made = bytes.map(|bytes| (halves, bytes.into()));
        }
    }
}

impl RocksTablet {
    fn estimate(&self) -> MutexGuard<'_, Estimate> {
        self.estimate.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn ask_for_estimate(&self, halves: Halves) -> Option<[u64; 2]> {
        let mut estimate = self.estimate();
        let bytes = estimate.made.as_ref().filter(|(of, _)| *of == halves).map(|(_, bytes)| *bytes);
        estimate.asked = Some(halves);
        bytes
    }

    /// Blob files have no order, so they are shared out like the table files that point into them.
    fn bytes_within(&self, ranges: &[(Bytes, Bytes)]) -> Option<u64> {
        let ranges: Vec<_> = ranges.iter().map(|(from, to)| Range::new(from, to)).collect();
        let within = |family| Some(self.db.get_approximate_sizes_cf(self.family(family), &ranges).ok()?.iter().sum::<u64>());
        let of_data = |size: &CStr| self.db.property_int_value_cf(self.family(TabletFamily::Data), size).ok().flatten();
        let (data, all_data) = (within(TabletFamily::Data)?, of_data(LIVE_SST_FILES_SIZE.as_c_str())?);
        let blobs = of_data(LIVE_BLOB_FILES_SIZE)?.saturating_sub(of_data(c"rocksdb.live-blob-file-garbage-size")?);
        Some(within(TabletFamily::Meta)? + data + (blobs as f64 * data as f64 / all_data.max(data).max(1) as f64) as u64)
    }
}
