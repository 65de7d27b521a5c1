//! A command whose reply found no memory waits here, on its client's node, and is then repeated.

use super::{HOLD, NO_MEMORY, Router};
use crate::{
    host::ReplyRoom,
    memory::{Purpose, ReplyBudget, limits},
    shell::runtime::deadline,
};
use std::{sync::Arc, time::Duration};
use strata_kv::ErrorReply;
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, timeout_at},
};

/// About the size of the futures of a command that waits, in bytes.
const WAITING_BYTES: usize = 4 << 10;

/// The longest pause before a leader that is short of memory is asked again.
const PAUSE_MAX: Duration = Duration::from_millis(320);

/// The memory for the replies of a router's connection.
pub(super) struct ReplyMemory {
    budget: Arc<ReplyBudget>,
    /// The parts of a call for several shards share the budget, so they wait and are repeated one by one.
    turn: Mutex<()>,
}

impl ReplyMemory {
    pub(super) fn new(budget: Arc<ReplyBudget>) -> ReplyMemory {
        ReplyMemory { budget, turn: Mutex::new(()) }
    }
}

/// The waits of one command.
pub(super) struct MemoryWait<'a> {
    memory: &'a ReplyMemory,
    /// Its turn and its deadline, from the first wait on.
    begun: Option<(MutexGuard<'a, ()>, Instant)>,
    promised_bytes: usize,
    pause: Duration,
}

impl<'a> MemoryWait<'a> {
    fn new(memory: &'a ReplyMemory) -> MemoryWait<'a> {
        MemoryWait { memory, begun: None, promised_bytes: 0, pause: HOLD }
    }

    /// Returns when the next attempt may begin. The last one has stopped when it needed so many bytes.
    pub(super) async fn wait(&mut self, needed_bytes: usize) -> Result<(), ErrorReply> {
        let ReplyMemory { budget, turn } = self.memory;
        let _itself = budget.account().reserve(Purpose::Requests).with_bytes(WAITING_BYTES);
        let until = self.begun.as_ref().map_or_else(|| deadline::after(Duration::from_millis(limits::WAIT_MILLIS_MAX)), |begun| begun.1);
        if self.begun.is_none() {
            self.begun = Some((turn.lock().await, until));
        }
        if needed_bytes > budget.bytes_left() {
            return Err(budget.account().too_large("result"));
        }
        if needed_bytes <= self.promised_bytes {
            // It is the leader that lacks memory. The promise stays, which bounds the number of those who ask it.
            deadline::wait_until(deadline::after(self.pause)).await;
            self.pause = PAUSE_MAX.min(self.pause * 2);
        } else {
            // The need is only a lower bound. Tripling keeps the wasted work near that of the last attempt.
            let wanted = (needed_bytes + needed_bytes / 4).max(3 * self.promised_bytes);
            self.promised_bytes = wanted.min(budget.bytes_left());
            budget.forget_promise();
        }
        if deadline::has_come(until) || timeout_at(until, budget.promise(self.promised_bytes)).await.is_err() {
            budget.forget_promise();
            return Err(NO_MEMORY);
        }
        Ok(())
    }
}

impl Router {
    /// A room for the replies of a batch or an attempt.
    pub fn room(&self) -> ReplyRoom {
        self.memory.as_ref().map_or_else(ReplyRoom::default, |memory| ReplyRoom::new(memory.budget.clone(), None))
    }

    /// The connection holds no reply any more.
    pub fn release_replies(&self) {
        self.memory.iter().for_each(|memory| memory.budget.release());
    }

    /// None for the node's own router, whose commands do not wait for clients.
    pub(super) fn memory_wait(&self) -> Option<MemoryWait<'_>> {
        self.memory.as_deref().map(MemoryWait::new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::{Account, Pool};

    #[tokio::test]
    async fn a_reply_of_unknown_size_reaches_the_limit_in_few_attempts() {
        let memory = ReplyMemory::new(Arc::new(ReplyBudget::new(&Account::new(96 << 20), Pool::Replies)));
        let (mut wait, mut attempts) = (MemoryWait::new(&memory), 0);
        while wait.wait(memory.budget.promised_bytes() + limits::UNMETERED_BYTES).await.is_ok() {
            attempts += 1;
        }
        assert_eq!((attempts, memory.budget.promised_bytes()), (8, 32 << 20));
    }
}
