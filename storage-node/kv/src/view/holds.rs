//! Holds: the locks that transactions across shards have on the keys of one shard, as its leader keeps them in memory.
//!
//! ```text
//! open ── prepare ──► prepared ── resolve ──► released
//!   └── decide, abort, or a second without renewal ──┘
//! ```
//!
//! The table is as far as the leader's overlay: an evaluation reads it, and its [`HoldChange`] is applied at once. So a leader that clears its
//! overlay must [load](Holds::load) the table again. Open holds are lost then, and prepared ones come back from their intents.

use crate::{
    Effect, Family, Read, ReadError,
    format::intent::{self, Commit, Intent, RowKind, TransactionId},
    limits,
    protocol::publication::Publication,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    ops::{Bound, ControlFlow},
    sync::Arc,
};

/// Names one grant of a hold. A request that is delivered late may take the keys again, but never with the same permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permit(pub u64);

/// The result of a transaction's calls in one shard, which nobody sees yet.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Draft {
    pub(crate) permit: Permit,
    pub(crate) effects: Vec<Effect>,
    pub(crate) told: Vec<Publication>,
    /// The last millisecond in which the calls would still read the same.
    pub(crate) valid_until_ms: u64,
    /// When each key of the hold was taken, in milliseconds since the Unix epoch.
    pub(crate) held_since_ms: Vec<u64>,
}

impl Draft {
    pub(crate) fn has_effects(&self) -> bool {
        !self.effects.is_empty() || !self.told.is_empty()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Open(Arc<Draft>),
    /// The draft is in the intent with this number.
    Prepared {
        number: u16,
        anchor: u16,
    },
}

/// What one transaction holds in a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hold {
    pub(crate) keys: Arc<[Bytes]>,
    pub(crate) is_shared: bool,
    /// The size of its keys and its draft.
    pub(crate) bytes: usize,
    pub(crate) stage: Stage,
}

impl Hold {
    fn held_keys(&self) -> HeldKeys {
        HeldKeys { keys: self.keys.clone(), is_shared: self.is_shared }
    }
}

/// What the evaluation of a request does to the table.
#[derive(Debug, PartialEq, Eq)]
pub struct HoldChange(pub(crate) TransactionId, pub(crate) Transition);

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    Grant(Hold),
    Renew,
    Prepare {
        number: u16,
        anchor: u16,
    },
    /// The hold goes, and a commit row with this number names these slots.
    Commit {
        number: u16,
        slots: Vec<u16>,
    },
    Release,
    Forget,
}

/// The keys of one hold.
#[derive(Clone, Debug)]
pub struct HeldKeys {
    /// Meta keys.
    pub keys: Arc<[Bytes]>,
    /// Whether readers pass them.
    pub is_shared: bool,
}

/// What a [`HoldChange`] has done to keys. A hold that was extended has both.
#[derive(Debug, Default)]
pub struct KeyChange {
    /// Those of the hold that has begun.
    pub taken: Option<HeldKeys>,
    /// Those of the hold that has ended.
    pub released: Option<HeldKeys>,
}

/// A row whose coordinator may have died.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Orphan {
    /// An intent, and a slot of the shard that decides.
    Intent(TransactionId, u16),
    /// A commit row.
    Commit(Commit),
}

impl Orphan {
    /// Its transaction.
    pub fn id(&self) -> TransactionId {
        let (Orphan::Intent(id, _) | Orphan::Commit(Commit { id, .. })) = self;
        *id
    }
}

#[derive(Clone, Copy, Debug)]
struct Holders {
    is_shared: bool,
    count: usize,
}

/// The holds and commit rows of a shard. Each has the monotonic time at which it lapses, or counts as an [`Orphan`].
#[derive(Clone, Debug, Default)]
pub struct Holds {
    holds: BTreeMap<TransactionId, (Hold, u64)>,
    /// The number of each commit row, its slots, and its time.
    commits: BTreeMap<TransactionId, (u16, Vec<u16>, u64)>,
    keys: BTreeMap<Bytes, Holders>,
    bytes: usize,
    /// The shard's part of its node's memory, in bytes, if it has one.
    share_bytes: Option<usize>,
}

/// The table of a shard in which nothing is held.
pub(super) static NO_HOLDS: Holds =
    Holds { holds: BTreeMap::new(), commits: BTreeMap::new(), keys: BTreeMap::new(), bytes: 0, share_bytes: None };

impl Holds {
    /// The table of a new leader, which must not serve without it. All rows count as orphans at once.
    pub fn load(tablet: &dyn Read) -> Result<Holds, ReadError> {
        let (mut table, mut damaged) = (Holds::default(), None);
        tablet.scan(Family::Meta, intent::ROWS_BEGIN, intent::ROWS_END, &mut |key, value| {
            if table.load_row(key, Bytes::copy_from_slice(value)).is_none() {
                damaged = Some(ReadError::Corrupt { key: key.to_vec(), reason: "it is no row of a transaction that this build knows" });
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        })?;
        damaged.map_or(Ok(table), Err)
    }

    fn load_row(&mut self, key: &[u8], value: Bytes) -> Option<()> {
        match RowKind::split_key(key)? {
            (RowKind::Intent, number) => {
                let (bytes, Intent { id, anchor, keys, .. }) = (value.len(), Intent::decode(value)?);
                // Copies, or the keys would keep the effects in memory.
                let keys = keys.iter().map(|key| Bytes::copy_from_slice(key)).collect();
                self.grant(id, Hold { keys, is_shared: false, bytes, stage: Stage::Prepared { number, anchor } }, 0);
            }
            (RowKind::Commit, number) => {
                let Commit { id, slots } = Commit::decode(value)?;
                self.commits.insert(id, (number, slots, 0));
            }
        }
        Some(())
    }

    /// Whether no transaction holds anything. Commit rows do not count.
    pub fn is_empty(&self) -> bool {
        self.holds.is_empty()
    }

    /// The size of all keys and drafts.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bounds that size. The largest hold does not count, so it neither waits for small ones nor keeps them out.
    pub fn set_memory_share(&mut self, bytes: usize) {
        self.share_bytes = Some(bytes);
    }

    /// The keys of each hold.
    pub fn held_keys(&self) -> impl Iterator<Item = HeldKeys> {
        self.holds.values().map(|(hold, _)| hold.held_keys())
    }

    /// Whether the shard has an intent or a commit row.
    pub fn has_rows(&self) -> bool {
        self.row_keys().next().is_some()
    }

    /// The keys of all intents and commit rows.
    pub(crate) fn row_keys(&self) -> impl Iterator<Item = Bytes> {
        [RowKind::Intent, RowKind::Commit].into_iter().flat_map(|kind| self.numbers(kind).into_iter().map(move |number| kind.key(number)))
    }

    /// Whether any hold or commit row has reached its time.
    pub fn has_overdue(&self, now_ms: u64) -> bool {
        self.holds
            .values()
            .map(|(_, due_ms)| due_ms)
            .chain(self.commits.values().map(|(.., due_ms)| due_ms))
            .any(|due_ms| *due_ms <= now_ms)
    }

    /// Whether a hold keeps others from a key. Readers, for which `is_shared` is set, pass shared holds.
    pub fn blocks(&self, meta_key: &[u8], is_shared: bool) -> bool {
        self.keys.get(meta_key).is_some_and(|holders| !(holders.is_shared && is_shared))
    }

    pub(super) fn has_key_between(&self, from: &[u8], to: &[u8]) -> bool {
        from < to && self.keys.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).next().is_some()
    }

    pub(crate) fn get(&self, id: TransactionId) -> Option<&Hold> {
        self.holds.get(&id).map(|(hold, _)| hold)
    }

    /// The number of a transaction's commit row.
    pub(crate) fn commit_row(&self, id: TransactionId) -> Option<u16> {
        self.commits.get(&id).map(|(number, ..)| *number)
    }

    /// Whether a transaction may have a hold of this size, in place of any that it has.
    pub(crate) fn has_room_for(&self, id: TransactionId, bytes: usize) -> bool {
        let others = || self.holds.iter().filter(|(other, _)| **other != id).map(|(_, (hold, _))| hold.bytes);
        let (own, bytes_max) = (self.get(id), self.share_bytes.unwrap_or(usize::MAX).min(limits::HELD_BYTES_MAX));
        let total = self.bytes - own.map_or(0, |own| own.bytes) + bytes;
        let fits = total <= bytes_max || total - others().fold(bytes, usize::max) <= bytes_max;
        fits && self.holds.len() - usize::from(own.is_some()) < limits::HOLDS_MAX.into()
    }

    /// The lowest number that no row of a kind has.
    pub(crate) fn free_number(&self, kind: RowKind) -> Option<u16> {
        let taken = self.numbers(kind);
        (0..limits::HOLDS_MAX).find(|number| !taken.contains(number))
    }

    fn numbers(&self, kind: RowKind) -> BTreeSet<u16> {
        let of_intent = |(hold, _): &(Hold, u64)| if let Stage::Prepared { number, .. } = hold.stage { Some(number) } else { None };
        match kind {
            RowKind::Intent => self.holds.values().filter_map(of_intent).collect(),
            RowKind::Commit => self.commits.values().map(|(number, ..)| *number).collect(),
        }
    }

    /// Takes the change of an evaluation that counts.
    pub fn apply(&mut self, HoldChange(id, transition): HoldChange, now_ms: u64) -> KeyChange {
        let (mut change, due_ms) = (KeyChange::default(), now_ms + limits::HOLD_MILLIS);
        match (transition, self.holds.get_mut(&id)) {
            (Transition::Grant(hold), _) => {
                change = KeyChange { taken: Some(hold.held_keys()), released: self.release(id) };
                self.grant(id, hold, due_ms);
            }
            (Transition::Renew, Some((_, due))) => *due = due_ms,
            (Transition::Renew, None) => {}
            (Transition::Prepare { number, anchor }, Some((hold, due))) => {
                (hold.stage, *due) = (Stage::Prepared { number, anchor }, due_ms)
            }
            (Transition::Prepare { .. }, None) => unreachable!("no hold lapses while a request is evaluated"),
            (Transition::Commit { number, slots }, _) => {
                self.commits.insert(id, (number, slots, due_ms));
                change.released = self.release(id);
            }
            (Transition::Release, _) => change.released = self.release(id),
            (Transition::Forget, _) => drop(self.commits.remove(&id)),
        }
        change
    }

    /// Ends the open holds that nobody has renewed, and returns the keys of each.
    pub fn lapse(&mut self, now_ms: u64) -> Vec<HeldKeys> {
        let overdue = self.holds.iter().filter(|(_, (hold, due_ms))| *due_ms <= now_ms && matches!(hold.stage, Stage::Open(_)));
        let ids: Vec<TransactionId> = overdue.map(|(id, _)| *id).collect();
        ids.into_iter().filter_map(|id| self.release(id)).collect()
    }

    /// The rows that need a [recovery](crate::connection::cross_shard::Coordinator::recover). One that stays is returned again later.
    pub fn orphans(&mut self, now_ms: u64) -> Vec<Orphan> {
        let intents =
            self.holds.iter_mut().filter(|(_, (_, due_ms))| *due_ms <= now_ms).filter_map(|(id, (hold, due_ms))| match hold.stage {
                Stage::Prepared { anchor, .. } => Some((Orphan::Intent(*id, anchor), due_ms)),
                Stage::Open(_) => None,
            });
        let commits = self.commits.iter_mut().filter(|(_, (.., due_ms))| *due_ms <= now_ms);
        let commits = commits.map(|(id, (_, slots, due_ms))| (Orphan::Commit(Commit { id: *id, slots: slots.clone() }), due_ms));
        let postpone = |(orphan, due_ms): (Orphan, &mut u64)| {
            *due_ms = now_ms + limits::RECOVERY_RETRY_MILLIS;
            orphan
        };
        intents.chain(commits).map(postpone).collect()
    }

    fn grant(&mut self, id: TransactionId, hold: Hold, due_ms: u64) {
        for key in hold.keys.iter() {
            self.keys.entry(key.clone()).or_insert(Holders { is_shared: hold.is_shared, count: 0 }).count += 1;
        }
        self.bytes += hold.bytes;
        self.holds.insert(id, (hold, due_ms));
    }

    fn release(&mut self, id: TransactionId) -> Option<HeldKeys> {
        let (Hold { keys, is_shared, bytes, .. }, _) = self.holds.remove(&id)?;
        self.bytes -= bytes;
        for key in keys.iter() {
            let Entry::Occupied(mut holders) = self.keys.entry(key.clone()) else { unreachable!("each key of a hold is listed") };
            holders.get_mut().count -= 1;
            if holders.get().count == 0 {
                holders.remove();
            }
        }
        Some(HeldKeys { keys, is_shared })
    }
}
