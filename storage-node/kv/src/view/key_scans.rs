//! Walks over the keys of a database. They read the heads of records, and no value.

use super::{KeyVisitor, View};
use crate::{Failure, Family, Read, format::record::Head};
use std::ops::ControlFlow;
use strata_base::SlotRange;

impl View<'_> {
    /// Visits the meta records of the selected database in the order of their encoded keys, from `from`, until the visitor breaks.
    pub fn scan_keys(&mut self, from: &[u8], visit: &mut KeyVisitor<'_>) -> Result<(), Failure> {
        let (first, end) = self.keyspace.slot_bounds(self.facts.slots);
        self.scan_keys_between((from.max(&first), &end), false, visit)
    }

    /// The number of keys of the selected database in a range of slots, expired or not. It needs no slab.
    pub(crate) fn count_keys_in(&self, slots: SlotRange) -> Result<u64, Failure> {
        let (first, end) = self.keyspace.slot_bounds(slots);
        Ok(self.rows().count(Family::Meta, (&first, &end), u64::MAX)?.0)
    }

    /// Visits the meta records from one encoded key to before another, in either direction, until the visitor breaks.
    pub(crate) fn scan_keys_between(
        &self,
        (from, to): (&[u8], &[u8]),
        is_reversed: bool,
        visit: &mut KeyVisitor<'_>,
    ) -> Result<(), Failure> {
        let scan = if is_reversed { Read::scan_back } else { Read::scan };
        let (mut failed, mut saw_tick) = (None, false);
        let (now_ms, applied_ms) = (self.now_ms(), self.facts.applied.millis());
        let scanned = scan(&self.rows(), Family::Meta, from, to, &mut |encoded, value| match Head::decode(encoded, value) {
            Ok(head) if head.is_expired_at(now_ms) => {
                saw_tick |= !head.is_expired_at(applied_ms);
                visit(encoded, None)
            }
            Ok(head) => visit(encoded, Some(&head)),
            Err(error) => {
                failed = Some(error);
                ControlFlow::Break(())
            }
        });
        // A page that ends among removed keys counts, too.
        self.needs_tick.set(self.needs_tick.get() | saw_tick);
        scanned?;
        failed.map_or(Ok(()), |error| Err(error.into()))
    }
}
