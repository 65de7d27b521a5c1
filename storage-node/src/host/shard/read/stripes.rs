//! Tells reads outside the queue whether a transaction across shards may hold their keys. Such a read then joins the queue.
//!
//! A disk read outlives its lease, so a flag for "held now" would not do. Each key hashes to a *stripe*, which is infinite while a key of it
//! is held, and afterwards the index of the entry that has released it. A reader notes the applied index before it takes its snapshot, and
//! compares the stripe after each record.

use std::{
    collections::BTreeSet,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};
use strata_base::planted::{Mistake, planted};
use strata_kv::view::holds::HeldKeys;

const COUNT: usize = 4_096;

/// A stripe counts its holds above its index, so it exceeds every index while there is one.
const ONE_HOLD: u64 = 1 << 52;

const _: () = assert!((strata_kv::limits::HOLDS_MAX as u64) < u64::MAX / ONE_HOLD, "a stripe can count all holds of a shard");

/// The stripes of one shard, in one term as its leader. Only its loop writes them.
#[derive(Debug)]
pub(crate) struct Stripes {
    /// Counts for all keys. It is infinite while the leader does not know its holds.
    floor: AtomicU64,
    /// The index of the last applied entry, or of an earlier one.
    applied: AtomicU64,
    /// Made for the first hold.
    stripes: OnceLock<Box<[AtomicU64]>>,
}

impl Default for Stripes {
    fn default() -> Stripes {
        Stripes { floor: AtomicU64::new(u64::MAX), applied: AtomicU64::new(0), stripes: OnceLock::new() }
    }
}

fn number_of(meta_key: &[u8]) -> usize {
    crc32fast::hash(meta_key) as usize % COUNT
}

impl Stripes {
    /// Begins a read. The result says of a key that was just read whether no transaction can have held it.
    pub(crate) fn begin_read(&self) -> impl Fn(&[u8]) -> bool {
        let applied = self.applied.load(SeqCst);
        // The floor is read last, since it covers the moment in which all stripes are set anew.
        move |meta_key| {
            let stripe = self.stripes.get().map_or(0, |stripes| stripes[number_of(meta_key)].load(SeqCst));
            stripe.max(self.floor.load(SeqCst)) <= applied || planted(Mistake::StripesIgnored)
        }
    }

    /// The tablet has this entry.
    pub(crate) fn note_applied(&self, index: u64) {
        self.applied.store(index, SeqCst);
    }

    /// Any key may be held from now on.
    pub(crate) fn close(&self) {
        self.floor.store(u64::MAX, SeqCst);
    }

    /// These are all holds, as of an applied entry.
    pub(crate) fn open(&self, holds: impl Iterator<Item = HeldKeys>, applied: u64) {
        self.stripes.get().into_iter().flatten().for_each(|stripe| stripe.store(0, SeqCst));
        holds.for_each(|held| self.hold(&held));
        self.note_applied(applied);
        self.floor.store(applied, SeqCst);
    }

    pub(crate) fn hold(&self, held: &HeldKeys) {
        self.change(held, |stripe| stripe + ONE_HOLD);
    }

    /// A hold has ended. Its writes, if any, are in the entry with this index.
    pub(crate) fn release(&self, held: &HeldKeys, index: u64) {
        self.change(held, |stripe| (stripe / ONE_HOLD - 1) * ONE_HOLD + index.max(stripe % ONE_HOLD));
    }

    /// Readers pass a shared hold.
    fn change(&self, held: &HeldKeys, change: impl Fn(u64) -> u64) {
        if !held.is_shared {
            let stripes = self.stripes.get_or_init(|| (0..COUNT).map(|_| AtomicU64::new(0)).collect());
            let numbers: BTreeSet<usize> = held.keys.iter().map(|key| number_of(key)).collect();
            numbers.into_iter().for_each(|number| stripes[number].store(change(stripes[number].load(SeqCst)), SeqCst));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_clear_only_for_reads_that_begin_after_its_release_is_applied() {
        let (stripes, held) = (Stripes::default(), HeldKeys { keys: ["key".into()].into(), is_shared: false });
        assert!(!stripes.begin_read()(b"other"), "the holds are not known yet");
        stripes.open([held.clone(), held.clone()].into_iter(), 7);
        let early = stripes.begin_read();
        stripes.release(&held, 8);
        stripes.note_applied(8);
        assert_eq!([&b"key"[..], b"other"].map(stripes.begin_read()), [false, true]);
        stripes.release(&held, 0);
        assert_eq!((early(b"key"), stripes.begin_read()(b"key")), (false, true));
        stripes.close();
        assert!(!early(b"other"));
    }
}
