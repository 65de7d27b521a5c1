//! A standalone node or a cluster with the product's default settings, and a memory limit for each node.

use super::{
    info::Info,
    memory_limit::MemoryLimit,
    node_process::Settings,
    process::{Options, ProcessCluster, test_folder},
    standalone::{START_DEADLINE, StandaloneNode},
};
use crate::failure::Failure;
use std::{path::Path, time::Duration};
use strata_base::StreamRole;
use tempfile::TempDir;

/// Maximum number of client connections of a node, by default.
pub const CONNECTIONS_MAX: usize = 10_000;

/// Keys that the harness sets in a node's configuration, and that [`use_defaults`] removes.
const DEFAULT_KEYS: [&str; 7] = [
    "block_cache_bytes",
    "write_buffer_bytes",
    "log_bytes",
    "disk_reserve_bytes",
    "flush_interval_millis",
    "local_log_bound_bytes",
    "interval_seconds",
];

/// Number of lines of each node's log that a failure shows.
const LOG_TAIL_LINES: usize = 10;

/// Which nodes to start.
#[derive(Clone, Copy, Debug)]
pub enum Topology {
    /// One standalone node.
    Standalone,
    /// Three nodes, each with a replica of every shard.
    Cluster,
}

/// Running nodes. Dropping them ends the processes, and removes their groups and folders.
pub struct LimitedNodes {
    // Fields are dropped in this order: a group can be removed only after its process has ended.
    processes: Processes,
    /// The limits, in the order of `ports`.
    pub limits: Vec<MemoryLimit>,
    /// The plain ports. In a cluster, the last node led the first shard at the start.
    pub ports: Vec<u16>,
    folder: TempDir,
}

enum Processes {
    Standalone(StandaloneNode),
    Cluster(Box<ProcessCluster>),
}

impl LimitedNodes {
    /// Starts empty nodes with the change stream turned on.
    pub async fn start(topology: Topology, memory_mib: u64, shards: u16) -> Result<LimitedNodes, Failure> {
        match topology {
            Topology::Standalone => LimitedNodes::standalone(memory_mib, &format!("--changes --shards {shards}"), START_DEADLINE).await,
            Topology::Cluster => LimitedNodes::cluster(memory_mib, shards).await,
        }
    }

    /// Starts a standalone node with these flags, and waits until it serves.
    pub async fn standalone(memory_mib: u64, flags: &str, deadline: Duration) -> Result<LimitedNodes, Failure> {
        let folder = new_folder()?;
        let limit = MemoryLimit::create(memory_mib, folder.path())?;
        let flags = format!("--memory {memory_mib}MiB {flags}");
        let started = StandaloneNode::start_within(deadline, limit.launcher(), folder.path(), &flags).await;
        let node = started.map_err(|failure| failure.and(&limit.to_string()))?;
        Ok(LimitedNodes { ports: vec![node.port], processes: Processes::Standalone(node), limits: vec![limit], folder })
    }

    async fn cluster(memory_mib: u64, shards: u16) -> Result<LimitedNodes, Failure> {
        let (folder, options) = (new_folder()?, Options::three_nodes(shards));
        let limits = (0..options.nodes).map(|node| MemoryLimit::create(memory_mib, &folder.path().join(node.to_string())));
        let mut limits = limits.collect::<Result<Vec<_>, _>>()?;
        let environment = vec![("STRATA_LIMITS_MEMORY_BYTES", (memory_mib << 20).to_string().into())];
        let settings = Settings { connections: CONNECTIONS_MAX, loops: Vec::new(), environment, ..Settings::default() };
        let mut cluster = ProcessCluster::start(memory_mib, Options { settings, ..options }).await?;
        let leader = match found(&mut cluster, &limits).await {
            Ok(leader) => leader,
            Err(failure) => return Err(failure.and(&cluster.autopsy())),
        };
        let mut ports: Vec<u16> = cluster.indexes().map(|node| cluster.ports(node).plain).collect();
        ports.rotate_left(leader + 1);
        limits.rotate_left(leader + 1);
        Ok(LimitedNodes { processes: Processes::Cluster(Box::new(cluster)), limits, ports, folder })
    }

    /// Fails if a node has exceeded its limit, or has ended for another reason.
    pub fn check_alive(&mut self) -> Result<(), Failure> {
        Failure::unless(self.limits.iter().all(|limit| limit.kills() == 0), || "a node has exceeded its memory limit".to_owned())?;
        match &mut self.processes {
            Processes::Standalone(node) => node.check_alive(),
            Processes::Cluster(cluster) => cluster.check_alive(),
        }
    }

    /// The number of elections so far. A standalone node has none.
    pub async fn elections(&self) -> Result<u64, Failure> {
        match &self.processes {
            Processes::Standalone(_) => Ok(0),
            Processes::Cluster(cluster) => cluster.elections().await,
        }
    }

    /// The highest peak of any node, divided by the limit.
    pub fn peak_share(&self) -> f64 {
        self.limits.iter().map(MemoryLimit::peak_share).fold(0.0, f64::max)
    }

    /// All that each node has logged.
    pub fn logs(&self) -> Vec<String> {
        let files = match &self.processes {
            Processes::Standalone(_) => vec![self.folder.path().join("node.log")],
            Processes::Cluster(cluster) => cluster.indexes().map(|node| cluster.log(node)).collect(),
        };
        files.iter().map(|file| std::fs::read_to_string(file).unwrap_or_default()).collect()
    }

    /// For a failure: each node's peak and `INFO memory`, and the end of its log.
    pub async fn describe(&self) -> String {
        let mut lines = Vec::new();
        for (port, limit) in self.ports.iter().zip(&self.limits) {
            let info = Info::read(*port, "memory").await.map_or_else(|failure| failure.to_string(), |info| info.memory_summary());
            lines.push(format!("port {port}: {limit} {info}"));
        }
        for (node, log) in self.logs().iter().enumerate() {
            let tail = log.lines().skip(log.lines().count().saturating_sub(LOG_TAIL_LINES));
            lines.extend(tail.map(|line| format!("node {node}: {line:.300}")));
        }
        lines.join("\n")
    }
}

fn new_folder() -> Result<TempDir, Failure> {
    tempfile::Builder::new().prefix("limited-").tempdir_in(test_folder()?).map_err(Failure::of("make a folder"))
}

/// Restarts the nodes within their limits, founds the cluster, and returns the leader of its first shard.
async fn found(cluster: &mut ProcessCluster, limits: &[MemoryLimit]) -> Result<usize, Failure> {
    for (node, limit) in limits.iter().enumerate() {
        cluster.kill(node);
        use_defaults(&cluster.config(node))?;
        cluster.set_binary(node, limit.launcher());
    }
    cluster.restart_all().await?;
    cluster.bootstrap().await?;
    cluster.spread_leaders().await?;
    cluster.set_role(Some(StreamRole::Primary)).await?;
    Ok(cluster.leader_now(cluster.shards()[0]).await?.0)
}

/// Removes the harness's small sizes and short intervals from a node's configuration file.
pub fn use_defaults(config: &Path) -> Result<(), Failure> {
    let edited = std::fs::read_to_string(config).and_then(|text| std::fs::write(config, with_defaults(&text)));
    edited.map_err(Failure::of(format!("edit {}", config.display())))
}

fn with_defaults(config: &str) -> String {
    let is_kept = |line: &&str| line.split_once(" = ").is_none_or(|(key, _)| !DEFAULT_KEYS.contains(&key));
    config.split_inclusive('\n').filter(is_kept).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_listed_keys_are_removed() {
        assert_eq!(
            with_defaults("[limits]\nconnections = 5\nlog_bytes = 7\nother_log_bytes = 8\n"),
            "[limits]\nconnections = 5\nother_log_bytes = 8\n"
        );
    }
}
