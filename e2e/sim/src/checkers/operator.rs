//! What must hold of all operators together, whatever each of them sees.
//!
//! - A cluster begins once, and again only after everything was lost; then from the bucket, where it holds a life.
//! - What survives is adopted as it is. A single shard comes back from the bucket only if it has no copy left.
//! - An epoch is one operator's. A node that obeyed an epoch obeys no older one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::{IncarnationId, ShardId, StoreId};
use strata_node_api::{Answer, Order, OrderKind};

/// An order that was given.
pub(crate) struct Given {
    pub(crate) process: u64,
    pub(crate) order: Order,
    /// The highest epoch that its store had obeyed, for each unanswered arrival: an order may arrive again before it is answered.
    pub(crate) obeyed_before: VecDeque<u64>,
}

/// What was seen of lives and epochs.
#[derive(Default)]
pub(crate) struct OperatorChecker {
    /// The life that the nodes are in; none before the first and after everything was lost.
    pub(crate) living: Option<(String, IncarnationId)>,
    /// The life that was decided when everything was lost last. Its disks are gone, so it never begins, though a status may still name it.
    pub(crate) lost: Option<IncarnationId>,
    /// Whether the next life must be filled from the bucket.
    must_restore: bool,
    /// Whether too few of its disks are left to go on with.
    is_beyond_adoption: bool,
    /// Whether the living one is a restore that lost a majority or its plan before it was published.
    pub(crate) may_begin_again: bool,
    /// Whose an epoch is, for each KVCluster by its UID: one that is declared anew begins from what the nodes report.
    epochs: BTreeMap<(String, u64), String>,
    /// The highest epoch that each store obeyed.
    obeyed: BTreeMap<StoreId, u64>,
    /// The members that each shard was created with.
    created: BTreeMap<ShardId, OrderKind>,
    /// The shards that have lost their last copy beside others that have one.
    pub(crate) lost_shards: BTreeSet<ShardId>,
}

impl OperatorChecker {
    /// The highest epoch that a store has obeyed.
    pub(crate) fn obeyed(&self, store: StoreId) -> u64 {
        self.obeyed.get(&store).copied().unwrap_or_default()
    }

    /// A store was rolled back, and with it the epoch that it had obeyed.
    pub(crate) fn forget_epoch(&mut self, store: StoreId) {
        self.obeyed.remove(&store);
    }

    /// Nothing is left but the bucket, and what was decided last.
    pub(crate) fn everything_is_lost(&mut self, decided: Option<IncarnationId>) {
        (self.living, self.lost, self.must_restore, self.is_beyond_adoption) = (None, decided, true, false);
    }

    /// A minority of the disks is left, and Kubernetes knows of nothing.
    pub(crate) fn most_is_lost(&mut self) {
        self.is_beyond_adoption = true;
    }

    /// An operator gives an order.
    pub(crate) fn note_order(&mut self, uid: &str, identity: &str, order: &Order) -> Result<(), String> {
        let owner = self.epochs.entry((uid.to_owned(), order.epoch.0)).or_insert_with(|| identity.to_owned());
        if owner != identity {
            return Err(format!("{owner} and {identity} both gave orders of epoch {}", order.epoch));
        }
        if let OrderKind::CreateShard { shard, origin, .. } = &order.order {
            if origin.is_some_and(|origin| origin.shard == *shard) {
                return if self.lost_shards.contains(shard) { Ok(()) } else { Err(format!("shard {shard} is restored, and was not lost")) };
            }
            let first = self.created.entry(*shard).or_insert_with(|| order.order.clone());
            if *first != order.order {
                return Err(format!("shard {shard} is created twice: {first:?}, and {:?}", order.order));
            }
        }
        Ok(())
    }

    /// A node answers an order.
    pub(crate) fn note_answer(&mut self, given: &mut Given, answer: &Answer) -> Result<(), String> {
        if let Answer::Refused { .. } = answer {
            given.obeyed_before.pop_back();
            return Ok(());
        }
        let (store, epoch) = (given.order.store, given.order.epoch.0);
        let highest = self.obeyed.entry(store).or_default();
        *highest = (*highest).max(epoch);
        if let Some(before) = given.obeyed_before.pop_front().filter(|before| epoch < *before) {
            return Err(format!("store {store} obeyed epoch {epoch} after {before}: {:?}", given.order.order));
        }
        Ok(())
    }

    /// A life is persisted. Whether it is a new one.
    pub(crate) fn note_life(&mut self, life: (String, IncarnationId), has_parent: bool) -> Result<bool, String> {
        match &self.living {
            Some((_, living)) if self.is_beyond_adoption => {
                return Err(format!("incarnation {living} goes on with a minority of its disks"));
            }
            Some(living) if *living == life => return Ok(false),
            Some(_) if self.may_begin_again && has_parent => {}
            Some((_, living)) => return Err(format!("incarnation {} begins while {living} lives", life.1)),
            None => {}
        }
        if self.must_restore && !has_parent {
            return Err(format!("incarnation {} begins empty, and the bucket holds the one before", life.1));
        }
        (self.living, self.must_restore, self.may_begin_again) = (Some(life), false, false);
        Ok(true)
    }
}
