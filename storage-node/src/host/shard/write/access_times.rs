//! Reads of values that nobody had used for a while: the leader notes them, so that such values do not move into the bucket.
//!
//! Whoever answers a read adds its key here, on whatever thread; by the tick the keys become one short entry. What is lost on the way is noted at the next read.

use super::maintenance::Maintenance;
use crate::{
    host::shard::{context::LoopContext, replica::Replica},
    limits,
};
use bytes::Bytes;
use std::sync::{
    Arc, Mutex, PoisonError,
    atomic::{AtomicU64, Ordering},
};
use strata_base::Hlc;
use strata_kv::Facts;

/// Keys of a shard whose values are used again.
#[derive(Debug, Default)]
pub(crate) struct Uses {
    /// For so long a use need not be noted again, in milliseconds.
    rest_ms: AtomicU64,
    /// Likewise for a value inside its record. Such notes would be as many as the reads, so they are rarer.
    inline_rest_ms: AtomicU64,
    keys: Mutex<Vec<Bytes>>,
}

impl Uses {
    /// Tells a read at a time which uses it must report.
    pub(crate) fn tell(uses: Option<&Arc<Uses>>, now: Hlc, facts: &mut Facts) {
        if let Some(uses) = uses {
            facts.unused_before_ms = now.millis().saturating_sub(uses.rest_ms.load(Ordering::Relaxed));
            facts.inline_unused_before_ms = now.millis().saturating_sub(uses.inline_rest_ms.load(Ordering::Relaxed));
        }
    }

    pub(crate) fn note(&self, used: Vec<Bytes>) {
        if used.is_empty() {
            return;
        }
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        if keys.iter().map(Bytes::len).sum::<usize>() < limits::USES_BYTES_MAX && keys.len() < limits::USES_MAX {
            keys.extend(used);
        }
    }

    fn take(&self) -> Vec<Bytes> {
        std::mem::take(&mut *self.keys.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl<T> LoopContext<'_, T> {
    /// By the tick, where values move into the bucket.
    pub(crate) fn note_uses(&mut self, replica: &mut Replica<T>) {
        let Some(cold_after_ms) = self.cold_after_ms(replica.shard) else { return };
        let tier = self.env.settings.tier.as_ref().zip(replica.descriptor.as_ref());
        let moves_rows = tier.is_some_and(|(tier, descriptor)| tier.slabs_of(self.node.routes.catalog(), descriptor.table).is_some());
        let uses = replica.uses.get_or_insert_default();
        uses.inline_rest_ms.store(if moves_rows { cold_after_ms / 2 } else { u64::MAX }, Ordering::Relaxed);
        uses.rest_ms.store(cold_after_ms / limits::FREEZE_LOOKS, Ordering::Relaxed);
        let mut keys = uses.take();
        keys.sort_unstable();
        keys.dedup();
        // This step does not wait for its last entry, so over a stalled tablet the overlay would grow with each tick.
        if !keys.is_empty() && replica.is_serving() && !replica.is_full(self) {
            replica.run_maintenance(self, &Maintenance::NoteUses(Arc::new(keys)));
        }
    }
}
