//! A change that restarts every pod, one at a time, while clients resolve the names of pods through a DNS cache of 30 s.

use crate::world::World;
use futures_util::future::try_join;
use redis::cluster::ClusterClient;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::Cluster,
            lab::CachedFor,
            manifest::{NO_DNS_DELAY, manifest},
        },
        wait,
    },
    say::say,
    workload::patient::PatientClients,
};
use tokio::task::JoinSet;

/// How long three pods may take to restart in turn.
pub const ROLLOUT_DEADLINE: Duration = Duration::from_secs(150);

/// How long one try of a request may take: longer than a node holds it while it looks for a leader, which is 5 s.
const REPLY_DEADLINE: Duration = Duration::from_secs(10);

/// Minimum time for which the name of some pod must be out of date. Without a cache, DNS follows a pod within about a second.
const STALE_MIN: Duration = Duration::from_secs(5);

/// Clients side by side.
const CLIENTS: usize = 6;

pub async fn a_changed_setting_rolls_through_without_a_failed_request(world: &mut World) -> Result<(), Failure> {
    let cluster = world.cluster().await?;
    world.lab.cache_dns(CachedFor::All).await?;
    let load = world.load(&cluster).await?;
    let clients = RetryingClients::start(&cluster).await?;
    let patient = PatientClients::start(&Arc::new(cluster.service()));
    load.until_acknowledged(200).await?;
    let before: Vec<_> = cluster.pods().await?.into_iter().map(|pod| pod.metadata.uid).collect();
    world.kube.apply(&manifest(&cluster.name, "  limits:\n    connections: 5000\n").replace(NO_DNS_DELAY, "")).await?;
    let has_begun = |status: &KVClusterStatus| match &status.update {
        Some(update) if update.done == 1 => Ok(()),
        update => Err(format!("{update:?}")),
    };
    let has_rolled = |status: &KVClusterStatus| status.update.as_ref().map_or(Ok(()), |update| Err(format!("{update:?}")));
    let roll = async {
        cluster.until(ROLLOUT_DEADLINE, "has begun to roll", has_begun).await?;
        load.turn_page();
        cluster.until(ROLLOUT_DEADLINE, "has rolled", has_rolled).await?;
        cluster.until_whole().await
    };
    try_join(roll, until_a_name_is_stale(&cluster)).await?;
    // The last pod has only now got its leaders back.
    load.until_acknowledged(200).await?;
    let kept = cluster.pods().await?.into_iter().filter(|pod| before.contains(&pod.metadata.uid)).count();
    Failure::unless(kept == 0, || format!("{kept} pods were not made anew"))?;
    clients.finish().await?;
    let done = patient.finish().await?;
    say(format!("clients of the Service: {} requests served, {} attempts repeated", done.served, done.repeated));
    Failure::unless(done.failed.is_empty() && done.served > 0, || format!("requests through the Service failed: {:?}", done.failed))?;
    world.lab.cache_dns(CachedFor::Pods).await?;
    world.judge(&cluster, load).await
}

/// Shows that this process resolves through the cache: the names of pods lag behind their addresses for [`STALE_MIN`].
async fn until_a_name_is_stale(cluster: &Cluster) -> Result<(), Failure> {
    let start = Instant::now();
    let mut current_at = start;
    loop {
        let now = Instant::now();
        if !has_stale_name(cluster).await? {
            current_at = Instant::now();
        } else if now >= current_at + STALE_MIN {
            return Ok(());
        }
        Failure::unless(start.elapsed() < 2 * ROLLOUT_DEADLINE, || "no name was stale: the clients bypass the DNS cache".to_owned())?;
        wait::pause(Duration::from_millis(500)).await;
    }
}

async fn has_stale_name(cluster: &Cluster) -> Result<bool, Failure> {
    for pod in cluster.pods().await? {
        let Some((name, address)) = pod.metadata.name.zip(pod.status.and_then(|status| status.pod_ip)) else { continue };
        let answer = tokio::net::lookup_host(format!("{}:6380", cluster.host(&name))).await;
        if !answer.is_ok_and(|mut sockets| sockets.any(|socket| socket.ip().to_string() == address)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Clients as users have them: with the retries of their library, which they take for granted.
pub struct RetryingClients {
    done: Arc<AtomicU64>,
    is_ended: Arc<AtomicBool>,
    tasks: JoinSet<Result<(), String>>,
}

impl RetryingClients {
    /// Starts them on all nodes.
    pub async fn start(cluster: &Cluster) -> Result<RetryingClients, Failure> {
        let nodes: Vec<String> = cluster.endpoints().await?.cluster.iter().map(|address| format!("redis://{address}/")).collect();
        let mut clients = RetryingClients { done: Arc::default(), is_ended: Arc::default(), tasks: JoinSet::new() };
        for number in 0..CLIENTS {
            let client = ClusterClient::builder(nodes.clone()).response_timeout(REPLY_DEADLINE).build();
            let client = client.map_err(Failure::of("make a client"))?;
            let (done, is_ended) = (clients.done.clone(), clients.is_ended.clone());
            clients.tasks.spawn(async move {
                let mut connection = client.get_async_connection().await.map_err(|error| error.to_string())?;
                for nth in 0_u64.. {
                    if is_ended.load(Ordering::Relaxed) {
                        break;
                    }
                    let (key, text) = (format!("rolling:{number}:{}", nth % 500), nth.to_string());
                    let set = redis::cmd("SET").arg(&key).arg(&text).query_async::<String>(&mut connection).await;
                    set.map_err(|error| format!("SET {key} failed in spite of retries: {error}"))?;
                    let read = redis::cmd("GET").arg(&key).query_async::<Option<String>>(&mut connection).await;
                    let read = read.map_err(|error| format!("GET {key} failed in spite of retries: {error}"))?;
                    if read.as_ref() != Some(&text) {
                        return Err(format!("{key} was written as {text}, and reads as {read:?}"));
                    }
                    done.fetch_add(2, Ordering::Relaxed);
                    wait::pause(Duration::from_millis(10)).await;
                }
                Ok(())
            });
        }
        Ok(clients)
    }

    /// Ends them. None of their requests may have failed.
    pub async fn finish(mut self) -> Result<(), Failure> {
        self.is_ended.store(true, Ordering::Relaxed);
        while let Some(ended) = self.tasks.join_next().await {
            ended.map_err(Failure::of("wait for a client"))?.map_err(Failure::Broken)?;
        }
        say(format!("clients with retries: 0 of {} requests failed", self.done.load(Ordering::Relaxed)));
        Ok(())
    }
}
