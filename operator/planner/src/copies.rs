//! How many copies each node sends and receives, as of the moves decided so far. The limits are per node, so a larger cluster copies more.
//!
//! A shard with a learner is one copy, from the node of its leader to that of the learner. Sending and receiving are counted apart.

use crate::{policy::Policy, view::ShardView};
use std::collections::BTreeMap;
use strata_base::StoreId;

/// A node begins no further copy while the repairs that it sends hold so many bytes. They share its rate and its log, so large ones side by
/// side would only end later, and be outrun by writes sooner.
const REPAIR_BYTES_MAX: u64 = 4 << 30;

/// Why a replica is copied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The shard lacks a replica that works.
    Repair,
    /// A replica that works belongs elsewhere.
    Move,
}

/// The copies of one node in one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Count {
    all: usize,
    /// Those whose receiver has space. The space that the others wait for may come only from further repairs, which delete stopped replicas.
    with_space: usize,
    /// The repairs among those with space.
    repairs: usize,
    /// The size of those repairs, in bytes.
    repair_bytes: u64,
}

/// The copies of all nodes.
pub(crate) struct Copies {
    moves_max: usize,
    sent: BTreeMap<StoreId, Count>,
    received: BTreeMap<StoreId, Count>,
}

impl Copies {
    pub(crate) fn new(policy: &Policy) -> Copies {
        Copies { moves_max: policy.moves_max, sent: BTreeMap::new(), received: BTreeMap::new() }
    }

    /// Counts a copy of a shard to a store. Without a leader, it has no sender.
    pub(crate) fn add(&mut self, shard: &ShardView, to: StoreId, purpose: Purpose, has_space: bool) {
        let sender = shard.leading().map(|leader| self.sent.entry(leader.store).or_default());
        for count in sender.into_iter().chain([self.received.entry(to).or_default()]) {
            count.all += 1;
            count.with_space += usize::from(has_space);
            if has_space && purpose == Purpose::Repair {
                count.repairs += 1;
                count.repair_bytes = count.repair_bytes.saturating_add(shard.file_bytes);
            }
        }
    }

    pub(crate) fn sends_nothing(&self, store: StoreId) -> bool {
        !self.sent.contains_key(&store)
    }

    pub(crate) fn may_send(&self, store: StoreId, purpose: Purpose) -> bool {
        let sent = self.sent.get(&store);
        self.admits(sent, purpose) && sent.is_none_or(|sent| sent.repair_bytes < REPAIR_BYTES_MAX)
    }

    pub(crate) fn may_receive(&self, store: StoreId, purpose: Purpose) -> bool {
        self.admits(self.received.get(&store), purpose)
    }

    /// Repairs have twice the room, and do not wait for what only moves.
    fn admits(&self, count: Option<&Count>, purpose: Purpose) -> bool {
        let Count { all, with_space, repairs, .. } = count.copied().unwrap_or_default();
        match purpose {
            Purpose::Move => all < self.moves_max,
            // A repair's learner becomes a mere move when the silent node returns. It keeps its turn, or the checker would refuse the whole plan.
            Purpose::Repair => repairs.max(with_space.saturating_sub(self.moves_max)) < 2 * self.moves_max,
        }
    }
}
