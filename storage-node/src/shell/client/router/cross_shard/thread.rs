//! The threads on which transactions run [call by call](cross_shard::run). A script cannot be suspended, so its thread waits for each reply.

use crate::{
    limits,
    memory::{Account, Pool, Reservation},
    shell::{client::router::Router, runtime::clock::thread_cpu_time},
};
use std::{
    cell::RefCell,
    panic::resume_unwind,
    sync::{Arc, Mutex, PoisonError, mpsc::SyncSender},
};
use strata_base::Hlc;
use strata_kv::{
    ErrorReply, Facts, LocalNode, Reply,
    command::Call,
    connection::cross_shard::{self, Ended, Transaction},
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    task::{JoinHandle, spawn_blocking},
    time::{Instant, timeout_at},
};

pub(super) const TOO_SLOW: ErrorReply = ErrorReply::fixed(
    "ERR the calls of the transaction across shards took more than 5 s; the command was not executed, split its work or give its keys one hash tag",
);

const NO_MEMORY: ErrorReply = ErrorReply::fixed(
    "OOM this node has no memory now for the values that the command copies between shards; it was not executed, try again",
);

/// There is a thread, with the small allowance of its script, for each so many bytes of the account.
const CAPACITY_PER_THREAD: usize = 16 << 20;

/// A run's reservation grows by so many bytes at a time, and begins once it has that much.
const RESERVED_STEP_BYTES: usize = 64 << 10;

/// What the coordinators of a node share.
pub(in crate::shell::client::router) struct Threads {
    turns: Arc<Semaphore>,
    rng: Mutex<fastrand::Rng>,
}

impl Threads {
    /// The seed must differ between nodes and between starts, since it makes the ids of attempts.
    pub(in crate::shell::client::router) fn new(seed: u64, account: &Account) -> Threads {
        let count = (account.capacity_bytes() / CAPACITY_PER_THREAD).clamp(4, limits::COORDINATED_SCRIPTS_MAX);
        Threads { turns: Arc::new(Semaphore::new(count)), rng: Mutex::new(fastrand::Rng::with_seed(seed)) }
    }

    pub(super) fn draw(&self) -> u128 {
        self.rng.lock().unwrap_or_else(PoisonError::into_inner).u128(..)
    }

    /// The right to a thread. None if it does not come in time.
    pub(super) async fn turn(&self, deadline: Instant) -> Option<Turn> {
        timeout_at(deadline, self.turns.clone().acquire_owned()).await.ok()?.ok().map(Turn)
    }
}

pub(super) struct Turn(OwnedSemaphorePermit);

/// A transaction on its thread. If this is dropped, the thread ends at its next call.
pub(super) struct Running {
    parts: mpsc::Receiver<Call>,
    replies: SyncSender<Vec<Reply>>,
    thread: JoinHandle<(Ended, Reservation)>,
}

impl Turn {
    /// The clock of its scripts is not behind `after`.
    pub(super) fn run(self, router: &Router, transaction: Transaction, after: Hlc) -> Running {
        let ((asks, parts), (replies, answers)) = (mpsc::channel(1), std::sync::mpsc::sync_channel(1));
        let (routes, local): (_, &'static dyn LocalNode) = (router.routes(), router.node.local);
        let facts = Facts {
            random: router.threads.draw() as u64,
            node: router.table(&routes).map(|table| (local, table.id)),
            level: routes.catalog().feature_level,
            script_clock: Some(thread_cpu_time),
            ..Facts::default()
        };
        let (hlc, account) = (Hlc::from_millis(router.node.now_ms()).max(after), router.host.memory.clone());
        let thread = spawn_blocking(move || {
            let Turn(_permit) = self;
            let reservation = RefCell::new(account.reserve_in(Pool::Replies));
            let reserve = |bytes: usize| match bytes / RESERVED_STEP_BYTES * RESERVED_STEP_BYTES {
                _ if bytes > account.command_bytes_max() => Err(account.result_too_large()),
                bytes => reservation.borrow_mut().try_reach(bytes).then_some(()).ok_or(NO_MEMORY),
            };
            let mut ask = |part: Call| asks.blocking_send(part).ok().and_then(|()| answers.recv().ok());
            (cross_shard::run(&transaction, hlc, facts, &reserve, &mut ask), reservation.into_inner())
        });
        Running { parts, replies, thread }
    }
}

impl Running {
    /// The next part that it asks for, or its end with the memory of its reply.
    pub(super) async fn next(&mut self) -> Result<Call, (Ended, Option<Reservation>)> {
        if let Some(part) = self.parts.recv().await {
            return Ok(part);
        }
        Err(match (&mut self.thread).await {
            Ok((ended, memory)) => (ended, Some(memory)),
            Err(error) => (error.try_into_panic().map_or(Ended::Stopped, |panic| resume_unwind(panic)), None),
        })
    }

    /// The replies to that part.
    pub(super) fn answer(&self, replies: Vec<Reply>) {
        // The thread waits for just this.
        let _ = self.replies.send(replies);
    }
}
