//! Bounds the large replies that a node has asked of another node and not yet received.
//!
//! Memory alone is no bound: a large node has room for more than its leaders can send within a command's deadline. A part of the window is held only
//! while a leader has the command, so no client can keep it.

use crate::memory::limits::{MEDIUM_BYTES_MAX, SMALL_BYTES_MAX};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};
use strata_base::StoreId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The size of each queue's window, in bytes for each core.
const CORE_BYTES: usize = 4 << 20;

/// No reply counts for more bytes than this, so that one slow read does not hold up all others.
const REPLY_BYTES_MAX: usize = CORE_BYTES / 2;

/// Maximum number of commands for each core that wait in a queue for their first part. The others wait before it.
const CORE_NEWCOMERS: usize = 16;

/// A window for each leader, so that one that is slow or frozen delays only the reads of its own shards.
pub(super) struct ReplyWindows {
    cores: usize,
    by_leader: Mutex<BTreeMap<StoreId, Arc<ReplyWindow>>>,
}

impl ReplyWindows {
    pub(super) fn new(cores: usize) -> ReplyWindows {
        ReplyWindows { cores, by_leader: Mutex::default() }
    }

    pub(super) fn of(&self, leader: StoreId) -> Arc<ReplyWindow> {
        let mut by_leader = self.by_leader.lock().unwrap_or_else(PoisonError::into_inner);
        if !by_leader.contains_key(&leader) {
            // Stores come and go. A permit refers to its semaphore, and a waiter to its window.
            by_leader.retain(|_, window| Arc::strong_count(window) > 1 || window.0.iter().any(|queue| Arc::strong_count(&queue.bytes) > 1));
        }
        by_leader.entry(leader).or_insert_with(|| Arc::new(ReplyWindow::new(self.cores))).clone()
    }
}

struct Queue {
    bytes: Arc<Semaphore>,
    newcomers: Semaphore,
}

/// Has one queue for medium replies, and one for large ones. Small replies pass.
pub(super) struct ReplyWindow([Queue; 2]);

impl ReplyWindow {
    pub(super) fn new(cores: usize) -> ReplyWindow {
        let semaphore = |per_core: usize| Semaphore::new(cores.max(2) * per_core);
        ReplyWindow([(); 2].map(|()| Queue { bytes: Arc::new(semaphore(CORE_BYTES)), newcomers: semaphore(CORE_NEWCOMERS) }))
    }

    /// Whether replies of this size need a part of it.
    pub(super) fn applies_to(bytes: usize) -> bool {
        bytes > SMALL_BYTES_MAX
    }

    /// Takes a part, if it is free and nobody waits.
    pub(super) fn try_enter(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.0[queue_of(bytes)].bytes.clone().try_acquire_many_owned(bytes.min(REPLY_BYTES_MAX) as u32).ok()
    }

    /// Waits for a part, in the order of arrival. A command whose last part was from the same queue passes most newcomers: a reply of unknown
    /// size takes several attempts, and nobody in a crowd would make the last before all had made the others.
    pub(super) async fn enter(&self, bytes: usize, last_bytes: Option<usize>) -> Option<OwnedSemaphorePermit> {
        let queue = &self.0[queue_of(bytes)];
        let _place = if last_bytes.map(queue_of) == Some(queue_of(bytes)) { None } else { queue.newcomers.acquire().await.ok() };
        queue.bytes.clone().acquire_many_owned(bytes.min(REPLY_BYTES_MAX) as u32).await.ok()
    }
}

fn queue_of(bytes: usize) -> usize {
    usize::from(bytes > MEDIUM_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frozen_leader_fills_only_its_own_window() {
        let windows = ReplyWindows::new(2);
        let enter = |leader| windows.of(StoreId(leader)).try_enter(1 << 20);
        let unanswered = [1; 8].map(enter);
        assert!((2..100).all(|leader| enter(leader).is_some()));
        assert!(unanswered.iter().all(Option::is_some) && enter(1).is_none());
        assert_eq!(windows.by_leader.lock().expect("nobody has panicked").len(), 2, "unused windows are dropped");
    }
}
