//! A job queue: a producer pushes numbered jobs, and workers take them with BLMOVE into a list of finished ones. No job may be lost, or handed out twice.

use super::client::{Door, Endpoints, Outcome, RedisClient};
use crate::{failure::Failure, harness::wait};
use redis::{Value, cmd, from_redis_value};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::task::JoinSet;

/// The list that workers wait for.
const WAITING: &str = "{queue}:jobs";
const FINISHED: &str = "{queue}:done";

/// How long the queue may stand still.
const DEADLINE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// What the clients were told.
#[derive(Default)]
struct Account {
    pushed: Vec<u64>,
    handed_out: Vec<u64>,
    /// Moves that may or may not have happened.
    unknown: usize,
    /// Workers end when they find the queue empty.
    is_closing: bool,
}

fn lock(account: &Mutex<Account>) -> MutexGuard<'_, Account> {
    account.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The clients of a queue, on the plain ports of all nodes. Dropping it ends them.
pub struct JobQueue {
    endpoints: Arc<Endpoints>,
    account: Arc<Mutex<Account>>,
    producer: JoinSet<()>,
    workers: JoinSet<()>,
}

impl JobQueue {
    /// Starts the producer and so many workers.
    pub fn start(endpoints: Arc<Endpoints>, workers: usize) -> JobQueue {
        let account = Arc::<Mutex<Account>>::default();
        let client = |nth| RedisClient::new(Door::Plain, endpoints.clone(), nth);
        // Fewer jobs at a time than workers, so that some workers always wait.
        let producer = JoinSet::from_iter([produce(client(0), (workers * 3).div_ceil(4), account.clone())]);
        let workers = (0..workers).map(|nth| work(client(nth), account.clone())).collect();
        JobQueue { endpoints, account, producer, workers }
    }

    /// How many jobs workers have received.
    pub fn handed_out(&self) -> usize {
        lock(&self.account).handed_out.len()
    }

    /// Waits until they have received so many.
    pub async fn until_handed_out(&self, jobs: usize) -> Result<(), Failure> {
        wait::until(DEADLINE, &format!("{jobs} jobs are handed out"), async || match self.handed_out() {
            so_far if so_far < jobs => Err(format!("{so_far} are")),
            _ => Ok(()),
        })
        .await
    }

    /// Lets the workers empty the queue, and checks that every job went to one of them. Returns the counts.
    pub async fn judge(mut self) -> Result<String, Failure> {
        self.producer.shutdown().await;
        lock(&self.account).is_closing = true;
        tokio::time::timeout(DEADLINE, self.workers.join_all()).await.map_err(Failure::of("empty the queue"))?;
        let finished = finished_jobs(RedisClient::new(Door::Plain, self.endpoints, 0)).await?;
        let Account { pushed, handed_out, unknown, .. } = std::mem::take(&mut *lock(&self.account));
        let [moved, received] = [&finished, &handed_out].map(|jobs| jobs.iter().collect::<BTreeSet<_>>());
        let lost = pushed.iter().chain(&handed_out).filter(|job| !moved.contains(job)).count();
        let twice = (finished.len() - moved.len()) + (handed_out.len() - received.len());
        let unheard = moved.difference(&received).count();
        let counts = format!("jobs={} lost={lost} twice={twice} moved_without_reply={unheard} unknown_replies={unknown}", finished.len());
        Failure::unless(lost == 0 && twice == 0 && unheard <= unknown, || counts.clone())?;
        Ok(counts)
    }
}

async fn produce(mut client: RedisClient, at_once: usize, account: Arc<Mutex<Account>>) {
    const BACKLOG_MAX: i64 = 1_000;
    // A push that failed may have happened, so its numbers are not used again.
    for first in (0..).step_by(at_once) {
        let jobs: Vec<u64> = (first..).take(at_once).collect();
        let reply = client.ask(cmd("RPUSH").arg(WAITING).arg(&jobs)).await;
        if matches!(reply, Ok(Value::Int(_))) {
            lock(&account).pushed.extend(jobs);
        }
        if !matches!(reply, Ok(Value::Int(..BACKLOG_MAX))) {
            wait::pause(RETRY_PAUSE).await;
        }
    }
}

async fn work(mut client: RedisClient, account: Arc<Mutex<Account>>) {
    loop {
        let is_closing = lock(&account).is_closing;
        match client.call(cmd("BLMOVE").arg(&[WAITING, FINISHED, "LEFT", "RIGHT", "1"])).await {
            Outcome::Replied(Value::Nil) if is_closing => return,
            Outcome::Replied(job) => lock(&account).handed_out.extend(from_redis_value::<u64>(job)),
            failed => {
                lock(&account).unknown += usize::from(matches!(failed, Outcome::Unknown(_)));
                wait::pause(RETRY_PAUSE).await;
            }
        }
    }
}

async fn finished_jobs(mut client: RedisClient) -> Result<Vec<u64>, Failure> {
    const PAGE: usize = 10_000;
    let mut jobs = Vec::new();
    loop {
        let page = client.ask(cmd("LRANGE").arg(FINISHED).arg(jobs.len()).arg(jobs.len() + PAGE - 1)).await.map_err(Failure::Broken)?;
        let page: Vec<u64> = from_redis_value(page).map_err(Failure::of("read the finished jobs"))?;
        if page.is_empty() {
            return Ok(jobs);
        }
        jobs.extend(page);
    }
}
