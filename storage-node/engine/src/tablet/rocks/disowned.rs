//! Frees the space of the half that a tablet has lost in a split. Until then its size says little, and the operator would split it again.

use super::{RocksTablet, RocksTabletStore};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily},
};
use bytes::Bytes;
use std::{
    ops::ControlFlow,
    sync::{MutexGuard, PoisonError},
};

impl RocksTabletStore {
    /// Compacts the disowned ranges of every tablet that has no key left in them. Waits for the disk.
    pub fn compact_disowned(&self) -> Result<(), EngineError> {
        self.compactable().map(|tablet| tablet.compact_disowned()).fold(Ok(()), Result::and)
    }
}

impl RocksTablet {
    pub(super) fn disowned(&self) -> MutexGuard<'_, Vec<(Bytes, Bytes)>> {
        self.disowned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn compact_disowned(&self) -> Result<(), EngineError> {
        let (ranges, mut has_keys) = (self.disowned().clone(), false);
        for (from, to) in &ranges {
            self.scan(TabletFamily::Meta, from, to, &mut |_, _| {
                has_keys = true;
                ControlFlow::Break(())
            })?;
        }
        if has_keys || ranges.is_empty() {
            return Ok(());
        }
        self.flush()?;
        for family in [TabletFamily::Meta, TabletFamily::Data] {
            ranges.iter().for_each(|(from, to)| self.db.compact_range_cf(self.family(family), Some(from), Some(to)));
        }
        self.rewrite_blobs_with_garbage();
        self.disowned().retain(|range| !ranges.contains(range));
        Ok(())
    }
}
