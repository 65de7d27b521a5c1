//! The threads on which transactions run [call by call](cross_shard::run). A script cannot be suspended, so its thread waits for each reply.

use crate::{
    limits,
    shell::{client::router::Router, runtime::clock::thread_cpu_time},
};
use std::{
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

/// What the coordinators of a node share.
pub(in crate::shell::client::router) struct Threads {
    turns: Arc<Semaphore>,
    rng: Mutex<fastrand::Rng>,
}

impl Threads {
    /// The seed must differ between nodes and between starts, since it makes the ids of attempts.
    pub(in crate::shell::client::router) fn new(seed: u64) -> Threads {
        Threads { turns: Arc::new(Semaphore::new(limits::COORDINATED_SCRIPTS_MAX)), rng: Mutex::new(fastrand::Rng::with_seed(seed)) }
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
    thread: JoinHandle<Ended>,
}

impl Turn {
    pub(super) fn run(self, router: &Router, transaction: Transaction) -> Running {
        let ((asks, parts), (replies, answers)) = (mpsc::channel(1), std::sync::mpsc::sync_channel(1));
        let (routes, local): (_, &'static dyn LocalNode) = (router.routes(), router.node.local);
        let facts = Facts {
            random: router.threads.draw() as u64,
            node: router.table(&routes).map(|table| (local, table.id)),
            level: routes.catalog().feature_level,
            script_clock: Some(thread_cpu_time),
            ..Facts::default()
        };
        let hlc = Hlc::from_millis(router.node.now_ms());
        let thread = spawn_blocking(move || {
            let Turn(_permit) = self;
            cross_shard::run(&transaction, hlc, facts, &mut |part| asks.blocking_send(part).ok().and_then(|()| answers.recv().ok()))
        });
        Running { parts, replies, thread }
    }
}

impl Running {
    /// The next part that it asks for, or its end.
    pub(super) async fn next(&mut self) -> Result<Call, Ended> {
        if let Some(part) = self.parts.recv().await {
            return Ok(part);
        }
        Err((&mut self.thread).await.unwrap_or_else(|error| error.try_into_panic().map_or(Ended::Stopped, |panic| resume_unwind(panic))))
    }

    /// The replies to that part.
    pub(super) fn answer(&self, replies: Vec<Reply>) {
        // The thread waits for just this.
        let _ = self.replies.send(replies);
    }
}
