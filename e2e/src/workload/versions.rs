//! Readers of a table that is replaced under them. Every key of version `n` has the value `n`, so each reply says which table it came from.

use super::client::Endpoints;
use crate::{failure::Failure, harness::wait};
use redis::{RedisResult, aio::ConnectionLike, cluster::ClusterClient};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::timeout};

/// How long a request may take: longer than a node holds it.
const PATIENCE: Duration = Duration::from_secs(12);

/// The keys that are read, of many shards.
pub fn keys() -> Vec<String> {
    (0..24).map(|row| format!("row:{row}")).collect()
}

/// What readers saw.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// Every version; 0 stands for keys that are absent.
    pub versions: BTreeSet<u64>,
    /// Requests that were answered.
    pub requests: u64,
    /// Requests that failed.
    pub errors: Vec<String>,
    /// The longest time that an answered one took.
    pub slowest: Duration,
    /// Replies of two tables at once, or of an old table after a newer one.
    pub violations: Vec<String>,
}

/// One reader on the plain port of each node, and a cluster client.
pub struct VersionReaders {
    seen: Arc<Mutex<Seen>>,
    _tasks: JoinSet<()>,
}

impl VersionReaders {
    /// They read as `user:password` until this is dropped.
    pub fn start(endpoints: &Endpoints, credentials: &str) -> VersionReaders {
        let (seen, mut tasks) = (Arc::<Mutex<Seen>>::default(), JoinSet::new());
        let url = |address: &String| format!("redis://{credentials}@{address}");
        for url in endpoints.plain.iter().map(url) {
            tasks.spawn(read_on(Some(url), Vec::new(), seen.clone()));
        }
        tasks.spawn(read_on(None, endpoints.cluster.iter().map(url).collect(), seen.clone()));
        VersionReaders { seen, _tasks: tasks }
    }

    /// Waits until a version was seen, and then for many more requests. What was seen; errors and times count anew from here.
    pub async fn until_seen(&self, version: u64) -> Result<Seen, Failure> {
        let mut enough = None;
        wait::until(Duration::from_secs(60), &format!("readers see version {version}"), async || {
            let seen = lock(&self.seen);
            let is_enough = seen.versions.contains(&version) && seen.requests >= *enough.get_or_insert(seen.requests + 100);
            if is_enough { Ok(()) } else { Err(format!("{:?}, last error {:?}", seen.versions, seen.errors.last())) }
        })
        .await?;
        let mut seen = lock(&self.seen);
        Failure::unless(seen.violations.is_empty(), || seen.violations.join("; "))?;
        Ok(Seen { errors: std::mem::take(&mut seen.errors), slowest: std::mem::take(&mut seen.slowest), ..seen.clone() })
    }
}

fn lock(seen: &Mutex<Seen>) -> MutexGuard<'_, Seen> {
    seen.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Reads from one node, or else as a cluster client; connects again after an error.
async fn read_on(node: Option<String>, cluster: Vec<String>, seen: Arc<Mutex<Seen>>) {
    let plain = redis::AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(Some(PATIENCE));
    loop {
        let connected = async {
            match &node {
                Some(url) => {
                    read(redis::Client::open(&url[..])?.get_multiplexed_async_connection_with_config(&plain).await?, true, &seen).await
                }
                None => {
                    let client = ClusterClient::builder(cluster.clone()).response_timeout(PATIENCE).connection_timeout(PATIENCE).build()?;
                    read(client.get_async_connection().await?, false, &seen).await
                }
            }
        };
        let ended = connected.await;
        lock(&seen).errors.extend(ended.err().map(|error| error.to_string()));
        wait::pause(Duration::from_millis(100)).await;
    }
}

/// Plain clients take turns with an MGET, which must see one table, and a pipeline, which must not go back.
async fn read(mut connection: impl ConnectionLike, is_plain: bool, seen: &Mutex<Seen>) -> RedisResult<()> {
    let (keys, mut pipeline) = (keys(), redis::pipe());
    for key in &keys {
        pipeline.get(key);
    }
    for (turn, key) in keys.iter().enumerate().cycle() {
        let (before, start, is_pipeline) = (lock(seen).versions.last().copied().unwrap_or(0), Instant::now(), is_plain && turn % 2 == 0);
        let asked = async {
            match (is_pipeline, is_plain) {
                (true, _) => pipeline.query_async(&mut connection).await,
                (_, true) => redis::cmd("MGET").arg(&keys).query_async(&mut connection).await,
                _ => redis::cmd("MGET").arg(key).query_async(&mut connection).await,
            }
        };
        let values: Vec<Option<u64>> = timeout(PATIENCE, asked).await.map_err(std::io::Error::from)??;
        let values: Vec<u64> = values.into_iter().map(Option::unwrap_or_default).collect();
        let is_right = values.is_sorted() && values.first() >= Some(&before) && (is_pipeline || values.first() == values.last());
        {
            let mut seen = lock(seen);
            seen.violations.extend((!is_right).then(|| format!("{values:?} after version {before}")));
            (seen.requests, seen.slowest) = (seen.requests + 1, seen.slowest.max(start.elapsed()));
            seen.versions.extend(values);
        }
        wait::pause(Duration::from_millis(5)).await;
    }
    Ok(())
}
