//! Beside every scenario: no cluster may say `Ready` for long while a client cannot reach one of its shards.
//!
//! The client sends `DBSIZE`, which needs every shard of the default table. It passes over clusters that demand TLS, or refuse their own password.

use futures_util::future::{join_all, select_ok};
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::ResourceExt;
use std::{
    collections::BTreeMap,
    fmt,
    sync::Arc,
    time::{Duration, Instant},
};
use strata_crds::{KVCluster, TlsMode};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::{Cluster, is_ready},
            install,
            kube::Kube,
        },
        wait,
    },
    workload::client::{Door, RedisClient},
};

/// Maximum time for which `Ready` may be wrong.
const WRONG_MAX: Duration = Duration::from_secs(30);

/// The pause between two rounds, and the deadline of a probe.
const ROUND: Duration = Duration::from_secs(2);

pub struct Watcher {
    kube: Kube,
    /// Since when each cluster has been Ready without serving.
    wrong_since: BTreeMap<String, Instant>,
    longest: Duration,
    probes: usize,
}

impl Watcher {
    pub fn new(kube: &Kube) -> Watcher {
        Watcher { kube: kube.clone(), wrong_since: BTreeMap::new(), longest: Duration::ZERO, probes: 0 }
    }

    /// Returns only if `Ready` is wrong for too long.
    pub async fn run(&mut self) -> Failure {
        loop {
            wait::pause(ROUND).await;
            let start = Instant::now();
            // Without an API server, nobody can change the condition.
            let wrong = self.find_wrong().await.unwrap_or_default();
            self.wrong_since.retain(|name, _| wrong.contains_key(name));
            for (name, why) in wrong {
                self.longest = self.longest.max(self.wrong_since.entry(name.clone()).or_insert(start).elapsed());
                if self.longest >= WRONG_MAX {
                    return Failure::broken(format!(
                        "KVCluster {name} has been Ready for {:.0?} while it did not serve: {why}",
                        self.longest
                    ));
                }
            }
        }
    }

    /// The clusters that are Ready and do not serve although an operator runs, each with the client's error.
    async fn find_wrong(&mut self) -> Result<BTreeMap<String, String>, Failure> {
        let mut clusters: Vec<KVCluster> = self.kube.list("").await?;
        clusters.retain(|cluster| cluster.status.as_ref().is_some_and(|status| is_ready(status).is_ok()));
        let probes = join_all(clusters.iter().map(|cluster| probe(&self.kube, cluster))).await;
        self.probes += probes.iter().flatten().count();
        let wrong: BTreeMap<_, _> =
            clusters.iter().zip(probes).filter_map(|(cluster, probe)| Some((cluster.name_any(), probe?.err()?))).collect();
        let runs = |pod: &Pod| {
            pod.status.iter().flat_map(|status| status.conditions.iter().flatten()).any(|one| one.type_ == "Ready" && one.status == "True")
        };
        Ok(if wrong.is_empty() || install::operators(&self.kube).await?.iter().any(runs) { wrong } else { BTreeMap::new() })
    }
}

/// Whether any node reaches all shards; none if the client does not get in.
async fn probe(kube: &Kube, cluster: &KVCluster) -> Option<Result<(), String>> {
    if cluster.spec.tls.as_ref().is_some_and(|tls| tls.mode != TlsMode::Optional) {
        return None;
    }
    let password = match cluster.spec.auth.as_ref().and_then(|auth| auth.password_secret_ref.as_ref()) {
        Some(entry) => kube.find::<Secret>(&entry.name).await.ok()??.data?.remove(&entry.key),
        None => None,
    };
    let endpoints = Arc::new(Cluster::new(kube, &cluster.name_any()).endpoints().await.ok()?);
    if endpoints.plain.is_empty() {
        return Some(Err("it has no pods".to_owned()));
    }
    let ask = async |node: usize| {
        let mut client = RedisClient::new(Door::Plain, endpoints.clone(), node);
        if let Some(password) = &password {
            // A node may not have this password yet, and then the next reply tells.
            client.call(redis::cmd("AUTH").arg(&password.0[..])).await;
        }
        match client.ask(&redis::cmd("DBSIZE")).await {
            Err(why) if why.contains("NOAUTH") || why.contains("NOPERM") => Ok(None),
            reply => reply.map(|_| Some(())),
        }
    };
    let first = tokio::time::timeout(ROUND, select_ok((0..endpoints.plain.len()).map(|node| Box::pin(ask(node))))).await;
    first.unwrap_or_else(|_| Err("no reply".to_owned())).map(|(served, _)| served).transpose()
}

impl fmt::Display for Watcher {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "Ready without service for at most {:.1} s in {} probes (bar {} s)",
            self.longest.as_secs_f64(),
            self.probes,
            WRONG_MAX.as_secs()
        )
    }
}
