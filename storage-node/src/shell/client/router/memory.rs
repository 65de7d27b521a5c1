//! A command whose reply found no memory waits here, on its client's node, and is then repeated.

use super::{HOLD, NO_MEMORY, ReplyWindow, Router};
use crate::{
    host::{NotDone, ReplyRoom},
    memory::{Purpose, limits},
    shell::{client::eviction::Gauge, runtime::deadline},
};
use futures_util::FutureExt;
use std::{sync::Arc, time::Duration};
use strata_kv::{ErrorReply, Reply};
use tokio::{
    sync::{Mutex, MutexGuard, OwnedSemaphorePermit},
    time::{Instant, timeout_at},
};

/// About the size of the futures of a command that waits, in bytes.
const WAITING_BYTES: usize = 8 << 10;

/// The longest pause before a leader that is short of memory is asked again.
const PAUSE_MAX: Duration = Duration::from_millis(320);

/// The memory for the replies of a router's connection.
pub(super) struct ReplyMemory {
    gauge: Arc<Gauge>,
    /// The parts of a call for several shards share the budget, so they wait and are repeated one by one.
    turn: Mutex<()>,
}

impl ReplyMemory {
    pub(super) fn new(gauge: Arc<Gauge>) -> ReplyMemory {
        ReplyMemory { gauge, turn: Mutex::new(()) }
    }

    fn room(&self) -> ReplyRoom {
        ReplyRoom::new(self.gauge.replies.clone(), None)
    }

    async fn admit(&self, reply: Reply) -> Reply {
        let (room, mut memory) = (self.room(), MemoryWait::new(self));
        while let Err(NotDone::Memory { needed_bytes }) = room.try_take(&reply) {
            self.gauge.replies.promote();
            if let Err(error) = memory.wait(needed_bytes, None).await {
                return Reply::Error(error);
            }
        }
        room.keep();
        reply
    }

    async fn fit(&self, mut make: impl FnMut() -> Reply) -> Reply {
        let mut memory = MemoryWait::new(self);
        loop {
            let (room, reply) = (self.room(), make());
            let Err(NotDone::Memory { needed_bytes }) = room.try_take(&reply) else {
                room.keep();
                return reply;
            };
            drop(reply);
            // CLIENT LIST is how people find the crowd, so it must not wait for all of it.
            self.gauge.replies.promote();
            if let Err(error) = memory.wait(needed_bytes, None).await {
                return Reply::Error(error);
            }
        }
    }
}

/// The waits of one command.
pub(super) struct MemoryWait<'a> {
    memory: &'a ReplyMemory,
    /// Its turn and its deadline, from the first wait on.
    begun: Option<(MutexGuard<'a, ()>, Instant)>,
    promised_bytes: usize,
    pause: Duration,
    /// The next attempt's part of the [`ReplyWindow`].
    permit: Option<OwnedSemaphorePermit>,
    /// The size for which it has last entered the window.
    entered_bytes: Option<usize>,
}

impl<'a> MemoryWait<'a> {
    fn new(memory: &'a ReplyMemory) -> MemoryWait<'a> {
        MemoryWait { memory, begun: None, promised_bytes: 0, pause: HOLD, permit: None, entered_bytes: None }
    }

    /// Returns when the next attempt may begin. The last one has stopped when it needed so many bytes. One that goes to another node
    /// also needs a part of the window.
    pub(super) async fn wait(&mut self, needed_bytes: usize, mut window: Option<&ReplyWindow>) -> Result<(), ErrorReply> {
        let ReplyMemory { gauge, turn } = self.memory;
        let budget = &gauge.replies;
        let _itself = budget.account().reserve(Purpose::Requests).with_bytes(WAITING_BYTES);
        let until = self.begun.as_ref().map_or_else(|| deadline::after(Duration::from_millis(limits::WAIT_MILLIS_MAX)), |begun| begun.1);
        if self.begun.is_none() {
            self.begun = Some((turn.lock().await, until));
        }
        if gauge.request_bytes.load(std::sync::atomic::Ordering::Relaxed) > limits::SMALL_BYTES_MAX {
            // Others wait for the memory of its request.
            budget.promote();
            window = None;
        }
        if needed_bytes > budget.bytes_left() {
            return Err(budget.account().result_too_large());
        }
        if needed_bytes <= self.promised_bytes {
            // It is the leader that lacks memory. The promise stays, which bounds the number of those who ask it.
            deadline::wait_until(deadline::after(self.pause)).await;
            gauge.evict_if_gone();
            self.pause = PAUSE_MAX.min(self.pause * 2);
        } else {
            // The need is only a lower bound. Tripling keeps the wasted work near that of the last attempt.
            let wanted = (needed_bytes + needed_bytes / 4).max(3 * self.promised_bytes);
            self.promised_bytes = wanted.min(budget.bytes_left());
            budget.forget_promise();
        }
        let is_promised = matches!(timeout_at(until, gauge.unless_gone(self.reserve(window))).await, Ok(Some(())));
        if !is_promised || deadline::has_come(until) {
            budget.forget_promise();
            return Err(NO_MEMORY);
        }
        Ok(())
    }

    /// The window comes first, so that those who queue for it reserve nothing. Nobody keeps it while waiting for memory, whose holders may need it.
    async fn reserve(&mut self, window: Option<&ReplyWindow>) {
        let (budget, bytes) = (&self.memory.gauge.replies, self.promised_bytes);
        let Some(window) = window.filter(|_| ReplyWindow::applies_to(bytes)) else { return budget.promise(bytes).await };
        let last_bytes = self.entered_bytes.replace(bytes);
        self.permit = window.enter(bytes, last_bytes).await.filter(|_| budget.promise(bytes).now_or_never().is_some());
        if self.permit.is_none() {
            budget.promise(bytes).await;
            self.permit = window.enter(bytes, Some(bytes)).await;
        }
    }

    /// The attempt has ended.
    pub(super) fn leave_window(&mut self) {
        drop(self.permit.take());
    }
}

impl Router {
    /// A room for the replies of a batch or an attempt.
    pub fn room(&self) -> ReplyRoom {
        self.memory.as_deref().map_or_else(ReplyRoom::default, ReplyMemory::room)
    }

    /// Makes a reply that needs no shard. If it finds no memory, it is dropped and made again later, so `make` must have no effect.
    pub async fn fit_reply(&self, mut make: impl FnMut() -> Reply) -> Reply {
        match &self.memory {
            Some(memory) => memory.fit(make).await,
            None => make(),
        }
    }

    /// Waits for the memory of a reply that another budget holds meanwhile.
    pub(super) async fn admit_reply(&self, reply: Reply) -> Reply {
        match &self.memory {
            Some(memory) => memory.admit(reply).await,
            None => reply,
        }
    }

    /// Whether its connection was evicted or killed.
    pub(super) fn is_evicted(&self) -> bool {
        self.memory.as_ref().is_some_and(|memory| memory.gauge.is_evicted())
    }

    /// The connection holds no reply any more.
    pub fn release_replies(&self) {
        self.memory.iter().for_each(|memory| memory.gauge.replies.release());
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
    use std::{
        pin::pin,
        sync::atomic::{AtomicUsize, Ordering::Relaxed},
    };

    #[tokio::test]
    async fn a_reply_of_unknown_size_reaches_the_limit_in_few_attempts() {
        let memory = ReplyMemory::new(Arc::new(Gauge::new(&Account::new(96 << 20))));
        let (mut wait, mut attempts) = (MemoryWait::new(&memory), 0);
        while wait.wait(memory.gauge.replies.promised_bytes() + limits::UNMETERED_BYTES, None).await.is_ok() {
            attempts += 1;
        }
        assert_eq!((attempts, memory.gauge.replies.promised_bytes()), (8, 32 << 20));
    }

    #[tokio::test]
    async fn a_forwarded_read_waits_for_the_window_without_memory_and_for_memory_without_the_window() {
        let (account, window) = (Account::new(1 << 30), ReplyWindow::new(2));
        let fill = || std::iter::from_fn(|| window.try_enter(1 << 20)).collect::<Vec<_>>();
        let (memory, under_way) = (ReplyMemory::new(Arc::new(Gauge::new(&account))), fill());
        let mut wait = MemoryWait::new(&memory);
        let mut waiting = Box::pin(wait.wait(1 << 20, Some(&window)));
        assert!((&mut waiting).now_or_never().is_none() && account.bytes_in(Pool::Replies) == 0);
        assert!(window.try_enter(100_000).is_some(), "medium replies pass large ones");

        let crowd = account.reserve_in(Pool::Replies).with_bytes(1 << 30);
        drop(under_way);
        assert!((&mut waiting).now_or_never().is_none() && fill().len() == 8);
        drop(crowd);
        assert!(waiting.await.is_ok() && fill().len() == 6);
        wait.leave_window();
        assert_eq!(fill().len(), 8);
    }

    #[tokio::test]
    async fn a_crowd_finishes_the_reads_that_it_has_begun() {
        let (account, window, unfinished) = (Account::new(1 << 30), Arc::new(ReplyWindow::new(2)), Arc::new(AtomicUsize::new(0)));
        let mut reads = tokio::task::JoinSet::new();
        for (window, unfinished) in vec![(window, unfinished); 1_000] {
            let memory = ReplyMemory::new(Arc::new(Gauge::new(&account)));
            reads.spawn(async move {
                let mut wait = MemoryWait::new(&memory);
                assert!(wait.wait(1 << 20, Some(&*window)).await.is_ok());
                unfinished.fetch_add(1, Relaxed);
                tokio::task::yield_now().await;
                wait.leave_window();
                assert!(wait.wait(2 << 20, Some(&*window)).await.is_ok());
                unfinished.fetch_sub(1, Relaxed)
            });
        }
        let most = reads.join_all().await.into_iter().max();
        assert!(most < Some(100), "{most:?} reads were begun and not finished");
    }

    #[tokio::test]
    async fn a_listing_waits_for_memory_unless_its_client_is_killed() {
        let (account, listing) = (Account::new(96 << 20), || Reply::bulk(vec![0; 1 << 20]));
        let crowd = account.reserve_in(Pool::Replies).with_bytes(96 << 20);
        let [killed, patient] = [(); 2].map(|()| ReplyMemory::new(Arc::new(Gauge::new(&account))));
        let mut first = pin!(killed.fit(listing));
        let mut second = pin!(patient.fit(listing));
        assert!(first.as_mut().now_or_never().is_none() && second.as_mut().now_or_never().is_none());
        killed.gauge.evict();
        assert_eq!(first.now_or_never(), Some(Reply::Error(NO_MEMORY)));
        drop(crowd);
        assert_eq!(second.await.size(), listing().size());
        patient.gauge.replies.release();
        assert_eq!(account.used_bytes(), 0);
    }

    #[tokio::test]
    async fn a_listing_passes_a_crowd_that_waits() {
        let account = Account::new(96 << 20);
        let holder = account.reserve_in(Pool::Replies).with_bytes(96 << 20);
        let [admin, crowd @ ..] = [(); 100].map(|()| ReplyMemory::new(Arc::new(Gauge::new(&account))));
        assert!(crowd.iter().all(|client| client.gauge.replies.promise(1 << 20).now_or_never().is_none()));
        let mut listing = pin!(admin.fit(|| Reply::bulk(vec![0; 1 << 20])));
        assert!(listing.as_mut().now_or_never().is_none());
        drop(holder);
        assert!(matches!(listing.now_or_never(), Some(Reply::Bulk(_))) && account.usage().waiting > 50);
    }

    #[tokio::test]
    async fn a_reply_that_exists_does_not_overdraw_the_account() {
        let account = Account::new(12 << 20);
        let (crowd, reply) = (account.reserve_in(Pool::Replies).with_bytes(12 << 20), Reply::bulk(vec![0; 1 << 20]));
        let memory = ReplyMemory::new(Arc::new(Gauge::new(&account)));
        let mut admitted = Box::pin(memory.admit(reply.clone()));
        assert!((&mut admitted).now_or_never().is_none() && account.bytes_in(Pool::Replies) == crowd.bytes());
        drop(crowd);
        assert!(admitted.await == reply && account.bytes_in(Pool::Replies) >= 1 << 20);
    }
}
