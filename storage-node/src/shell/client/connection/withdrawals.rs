//! Lets CLIENT KILL and CLIENT UNBLOCK wait until the blocked commands that they end are withdrawn from their leaders.
//!
//! Otherwise a push that follows their reply could overtake the withdrawal.

use crate::limits;
use std::{collections::BTreeSet, time::Duration};
use tokio::{sync::watch, time::timeout};

/// The blocked commands of a node, by the ids of their clients.
#[derive(Debug, Default)]
pub struct Withdrawals(watch::Sender<Ids>);

#[derive(Debug, Default)]
struct Ids {
    blocked: BTreeSet<u64>,
    /// Those of them that were told to end.
    interrupted: BTreeSet<u64>,
}

/// Lives as long as a leader may take something for a client.
pub(super) struct Registration<'a> {
    withdrawals: &'a Withdrawals,
    id: u64,
}

impl Withdrawals {
    pub(super) fn register(&self, id: u64) -> Registration<'_> {
        self.0.send_modify(|ids| {
            ids.blocked.insert(id);
        });
        Registration { withdrawals: self, id }
    }

    /// Calls `signal`, which tells a connection to end its wait, and returns whether it did. No wait begins or ends meanwhile.
    pub fn interrupt(&self, id: u64, signal: impl FnOnce() -> bool) -> bool {
        self.0.send_if_modified(|ids| {
            let is_signalled = signal();
            if is_signalled && ids.blocked.contains(&id) {
                ids.interrupted.insert(id);
            }
            is_signalled
        })
    }

    /// Waits until the commands that were interrupted so far have ended, or their leaders are overdue.
    pub(super) async fn settle(&self) {
        let mut changes = self.0.subscribe();
        let awaited = changes.borrow().interrupted.clone();
        let ended = changes.wait_for(|ids| ids.interrupted.is_disjoint(&awaited));
        let _ = timeout(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS), ended).await;
    }
}

impl Drop for Registration<'_> {
    fn drop(&mut self) {
        self.withdrawals.0.send_if_modified(|ids| {
            ids.blocked.remove(&self.id);
            ids.interrupted.remove(&self.id)
        });
    }
}
