//! What each connection holds, and which are closed for it.

use super::stream::Probe;
use crate::memory::{Account, Pool, Purpose, ReplyBudget, Reservation, limits};
use futures_util::task::AtomicWaker;
use std::{
    cmp::Reverse,
    collections::BTreeMap,
    future::poll_fn,
    io,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{
            AtomicBool, AtomicU8, AtomicU64, AtomicUsize,
            Ordering::{Relaxed, SeqCst},
        },
    },
    task::{Context, Poll},
    time::Duration,
};
use strata_kv::connection::session::ClientMemory;
use tokio::time::timeout;

/// What a connection's socket waits for.
#[derive(Clone, Copy)]
pub(super) enum Awaited {
    Nothing,
    /// The client has to send or to read.
    Client,
    /// The client does not read, perhaps only because the node has no room for the rest of its pipeline.
    ReadAhead,
}

/// The memory of one connection, as others see it.
pub struct Gauge {
    /// The memory for its replies.
    pub(super) replies: Arc<ReplyBudget>,
    fixed: Mutex<Reservation>,
    pub(super) session_bytes: AtomicUsize,
    pub(super) request_bytes: AtomicUsize,
    pub(super) read_ahead_bytes: AtomicUsize,
    /// The size of its output buffer, while the client does not take that.
    pub(super) buffer_bytes: AtomicUsize,
    /// The messages that it keeps alive, perhaps together with others.
    pub(super) message_bytes: AtomicUsize,
    /// Whether CLIENT NO-EVICT is on.
    pub(super) is_spared: AtomicBool,
    /// Bytes read and written so far.
    moved_bytes: AtomicUsize,
    awaited: AtomicU8,
    is_evicted: AtomicBool,
    waker: AtomicWaker,
    probe: OnceLock<Probe>,
}

impl Gauge {
    pub(super) fn new(account: &Account) -> Gauge {
        Gauge {
            replies: Arc::new(ReplyBudget::new(account, Pool::Replies)),
            fixed: Mutex::new(account.reserve(Purpose::Connections)),
            session_bytes: AtomicUsize::new(0),
            request_bytes: AtomicUsize::new(0),
            read_ahead_bytes: AtomicUsize::new(0),
            buffer_bytes: AtomicUsize::new(0),
            message_bytes: AtomicUsize::new(0),
            is_spared: AtomicBool::new(false),
            moved_bytes: AtomicUsize::new(0),
            awaited: AtomicU8::new(Awaited::Nothing as u8),
            is_evicted: AtomicBool::new(false),
            waker: AtomicWaker::new(),
            probe: OnceLock::new(),
        }
    }

    pub(super) fn account(&self) -> &Account {
        self.replies.account()
    }

    /// Counts memory that the connection has until it ends.
    pub(super) fn add_fixed(&self, bytes: usize) {
        let mut fixed = self.fixed.lock().unwrap_or_else(PoisonError::into_inner);
        let sum = fixed.bytes() + bytes;
        fixed.resize(sum);
    }

    /// The socket has read or written. Only the connection's task calls it.
    pub(super) fn note_moved(&self, bytes: usize) {
        self.moved_bytes.store(self.moved_bytes.load(Relaxed).wrapping_add(bytes), Relaxed);
        self.awaited.store(Awaited::Nothing as u8, Relaxed);
    }

    /// The socket cannot go on. It fails once the connection is evicted.
    pub(super) fn poll_stalled<T>(&self, awaited: Awaited, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        self.awaited.store(awaited as u8, Relaxed);
        self.poll_evicted(context).map(|()| Err(io::Error::other("the client was evicted")))
    }

    /// Is ready once the connection is evicted or killed. Only the last caller is woken.
    fn poll_evicted(&self, context: &mut Context<'_>) -> Poll<()> {
        self.waker.register(context.waker());
        if self.is_evicted.load(SeqCst) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Ends the connection before its next command, or as soon as its socket has to wait. Returns whether this is the first call.
    pub(super) fn evict(&self) -> bool {
        let is_first = !self.is_evicted.swap(true, SeqCst);
        self.waker.wake();
        is_first
    }

    pub(super) fn is_evicted(&self) -> bool {
        self.is_evicted.load(Relaxed)
    }

    pub(super) fn set_probe(&self, probe: Probe) {
        self.probe.get_or_init(|| probe);
    }

    /// Ends the connection if its client has left. The application may have written again since, so what has waited must not run.
    pub(super) fn evict_if_gone(&self) {
        if self.probe.get().is_some_and(Probe::is_closed) {
            self.evict();
        }
    }

    /// Awaits memory or a quota. None if the client is evicted or killed, or has left by the end of a wait.
    ///
    /// Memory that is there at once is no wait, so a client may still send its commands and close its side.
    pub(super) async fn unless_gone<T>(&self, granted: impl Future<Output = T>) -> Option<T> {
        let (mut granted, mut has_waited) = (pin!(granted), false);
        loop {
            let outcome = poll_fn(|context| {
                if std::mem::replace(&mut has_waited, true) {
                    self.evict_if_gone();
                }
                if self.poll_evicted(context).is_ready() { Poll::Ready(None) } else { granted.as_mut().poll(context).map(Some) }
            });
            if let Ok(outcome) = timeout(Duration::from_millis(limits::PROBE_MILLIS), outcome).await {
                return outcome;
            }
        }
    }

    /// For CLIENT LIST.
    pub(super) fn memory(&self) -> ClientMemory {
        let (input_bytes, output_bytes) = (self.input_bytes(), self.reply_bytes() + self.message_bytes.load(Relaxed));
        let lasting_bytes = self.fixed.lock().unwrap_or_else(PoisonError::into_inner).bytes() + self.session_bytes.load(Relaxed);
        ClientMemory { input_bytes, output_bytes, total_bytes: input_bytes + output_bytes + lasting_bytes }
    }

    fn input_bytes(&self) -> usize {
        self.request_bytes.load(Relaxed) + self.read_ahead_bytes.load(Relaxed)
    }

    fn reply_bytes(&self) -> usize {
        self.replies.bytes() + self.buffer_bytes.load(Relaxed)
    }
}

struct Watched {
    gauge: Arc<Gauge>,
    /// The gauge's count at its last progress, and the ticks since.
    moved_bytes: usize,
    ticks: u32,
}

impl Watched {
    /// Counts a tick. Returns what the connection holds, if it is stalled.
    fn tick(&mut self, commands_wait: bool, publishers_wait: bool) -> Option<usize> {
        /// A client makes progress if it moves this part of what it holds for commands. A trickle must not keep much memory for hours.
        const PROGRESS_DIVISOR: usize = 64;
        let (gauge, moved_bytes) = (&self.gauge, self.gauge.moved_bytes.load(Relaxed));
        let for_commands = gauge.input_bytes() + gauge.reply_bytes();
        let (held, awaited) = (for_commands + gauge.message_bytes.load(Relaxed), gauge.awaited.load(Relaxed));
        let is_its_turn = awaited == Awaited::Client as u8;
        let is_in_the_way = is_its_turn || (awaited == Awaited::ReadAhead as u8 && commands_wait);
        // Otherwise a crowd of slow subscribers would set the pace of all publishers for ever.
        let owed_bytes = if publishers_wait { held - for_commands } else { 0 };
        let has_moved =
            moved_bytes.wrapping_sub(self.moved_bytes) > (for_commands / PROGRESS_DIVISOR).min(limits::SMALL_BYTES_MAX).max(owed_bytes);
        if held == 0 || has_moved || !is_in_the_way {
            (self.moved_bytes, self.ticks) = (moved_bytes, 0);
            return None;
        }
        self.ticks = self.ticks.saturating_add(1);
        (self.ticks >= if is_its_turn { limits::STALL_TICKS } else { limits::READ_AHEAD_STALL_TICKS }).then_some(held)
    }
}

/// The gauges of all connections, including those that were told to close and still wait for their clients.
#[derive(Default)]
pub struct Evictor {
    watched: Mutex<BTreeMap<u64, Watched>>,
    /// The number of evicted clients.
    pub evicted: AtomicU64,
    /// That number at the last `CONFIG RESETSTAT`.
    pub evicted_at_reset: AtomicU64,
}

impl Evictor {
    pub(super) fn watch(&self, id: u64, account: &Account) -> Arc<Gauge> {
        let gauge = Arc::new(Gauge::new(account));
        self.lock().insert(id, Watched { gauge: gauge.clone(), moved_bytes: 0, ticks: 0 });
        gauge
    }

    pub(super) fn forget(&self, id: u64) {
        self.lock().remove(&id);
    }

    /// Is called every [`limits::STALL_TICK_MILLIS`]. If memory is short, closes the largest stalled clients until the rest is in nobody's way.
    pub(super) fn tick(&self, account: &Account) {
        let publishers_wait = account.has_waiters(Pool::Messages);
        let commands_wait = publishers_wait || [Pool::Requests, Pool::Replies].into_iter().any(|pool| account.has_waiters(pool));
        let mut stalled: Vec<(usize, Arc<Gauge>)> = self
            .lock()
            .values_mut()
            .filter_map(|watched| Some((watched.tick(commands_wait, publishers_wait)?, watched.gauge.clone())))
            .collect();
        if !account.is_short() {
            return;
        }
        stalled.sort_by_cached_key(|(held, gauge)| (Reverse(gauge.is_spared.load(Relaxed)), *held));
        let (mut sum, mut clients) = (0, 0_u64);
        for (held, gauge) in stalled {
            sum += held;
            if sum > account.capacity_bytes() / limits::STALLED_DIVISOR {
                self.evict(&gauge);
                clients += 1;
            }
        }
        if clients > 0 {
            tracing::warn!(clients, "memory is short: closed clients that held much of it, and read or sent too little");
        }
    }

    /// Ends a connection as soon as its socket has to wait.
    pub(super) fn evict(&self, gauge: &Gauge) {
        if gauge.evict() {
            self.evicted.fetch_add(1, Relaxed);
        }
    }

    /// The longest backlog of messages, in bytes.
    pub(super) fn longest_backlog(&self) -> usize {
        self.lock().values().map(|watched| watched.gauge.message_bytes.load(Relaxed)).max().unwrap_or(0)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::Waker;

    #[test]
    fn only_large_stalled_clients_are_closed_and_only_while_memory_is_short() {
        let (account, evictor) = (Account::new(128 << 20), Evictor::default());
        // What each holds, what it moves in a tick, and what it waits for.
        let clients = [
            (8 << 20, 0, Awaited::Client),
            (8 << 20, 1, Awaited::Client),
            (8 << 20, 20_000, Awaited::Client),
            (100_000, 0, Awaited::Client),
            (8 << 20, 0, Awaited::Nothing),
            (8 << 20, 0, Awaited::ReadAhead),
        ];
        let gauges = [0, 1, 2, 3, 4, 5].map(|id| evictor.watch(id, &account));
        let evicted_after_a_while = || {
            for _ in 0..2 * limits::READ_AHEAD_STALL_TICKS {
                for (gauge, (held, moved, awaited)) in gauges.iter().zip(clients) {
                    gauge.request_bytes.store(held, Relaxed);
                    gauge.note_moved(moved);
                    let _ = gauge.poll_stalled::<()>(awaited, &mut Context::from_waker(Waker::noop()));
                }
                evictor.tick(&account);
            }
            gauges.each_ref().map(|gauge| gauge.is_evicted.load(Relaxed))
        };
        assert_eq!(evicted_after_a_while(), [false; 6]);
        let _all = account.reserve(Purpose::Transfers).with_bytes(128 << 20);
        assert_eq!(evicted_after_a_while(), [true, true, false, false, false, false]);
        assert_eq!(evictor.evicted.load(Relaxed), 2);
    }

    #[test]
    fn a_slow_subscriber_is_stalled_only_while_publishers_wait() {
        for (moved, publishers_wait, is_stalled) in [(10_000, true, true), (10_000, false, false), (500_000, true, false)] {
            let mut watched = Watched { gauge: Arc::new(Gauge::new(&Account::default())), moved_bytes: 0, ticks: 0 };
            watched.gauge.message_bytes.store(1 << 20, Relaxed);
            let has_stalled = (0..2 * limits::STALL_TICKS).any(|_| {
                watched.gauge.note_moved(moved);
                let _ = watched.gauge.poll_stalled::<()>(Awaited::Client, &mut Context::from_waker(Waker::noop()));
                watched.tick(true, publishers_wait).is_some()
            });
            assert_eq!(has_stalled, is_stalled);
        }
    }
}
