//! The command line.

use crate::{kubectl::Kubectl, terminal::Format};
use clap::{Args, Parser, Subcommand};
use std::{path::PathBuf, time::Duration};
use strata_base::StoreId;
use strata_crds::Period;

/// Inspect and back up Strata clusters.
#[derive(Parser)]
#[command(name = "kubectl-strata", bin_name = "kubectl strata", version)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Command,
    #[command(flatten)]
    pub kubectl: Kubectl,
    /// Output format.
    #[arg(short, long, global = true, default_value = "text")]
    pub output: Format,
}

#[derive(Subcommand)]
pub enum Command {
    /// Show health, nodes, problems and what can be restored.
    Status(Target),
    /// Show the load of each node, of each shard, or of the hottest keys.
    Top {
        #[command(flatten)]
        target: Target,
        /// Show the work of each shard, the busiest first.
        #[arg(long)]
        shards: bool,
        /// Show the keys that take the most work. This runs a command in each pod.
        #[arg(long, conflicts_with = "shards")]
        keys: bool,
        /// Seconds between two samples.
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=3600))]
        interval: u64,
        /// Repeat until interrupted.
        #[arg(short, long)]
        watch: bool,
    },
    /// Show leader, replicas and size of each shard.
    Shards(Target),
    /// Show the replicas that are being copied.
    Moves {
        #[command(flatten)]
        target: Target,
        /// Show progress until the operator has nothing left to do.
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        deadline: Deadline,
    },
    /// Show how far followers and the archive are behind each leader.
    Lag(Target),
    /// Create a KVBackup and wait for it.
    Backup {
        #[command(flatten)]
        target: Target,
        /// Name of the KVBackup. Default: the cluster's name with a random suffix.
        #[arg(long)]
        name: Option<String>,
        #[command(flatten)]
        deadline: Deadline,
    },
    /// Show the shards that have lost their quorum, and let them go on from one survivor.
    Recover {
        #[command(flatten)]
        target: Target,
        /// Give up these stores for good, and wait until the shards serve. Without it, nothing is changed.
        #[arg(long, value_name = "STORES", value_delimiter = ',')]
        confirm: Vec<StoreId>,
        #[command(flatten)]
        deadline: Deadline,
    },
    /// Make a standby table the primary, and its primary a standby. Nothing is lost, unless you force it.
    Promote(Promote),
    /// Cordon a machine and delete all its storage nodes together, unless a quorum needs them. Covers all namespaces.
    Drain(Drain),
    /// Prepare a restore.
    #[command(subcommand)]
    Restore(Restore),
    /// Collect logs.
    #[command(subcommand)]
    Logs(Logs),
}

#[derive(Args)]
pub struct Promote {
    /// Name of the KVCluster that has the standby.
    pub cluster: String,
    /// The table.
    #[arg(long, default_value = strata_crds::DEFAULT_TABLE)]
    pub table: String,
    /// Promote without the old primary. Its latest writes are lost, and it is not stopped.
    #[arg(long, conflicts_with_all = ["from", "from_namespace", "from_context", "from_kubeconfig"])]
    pub force: bool,
    /// Name of the old primary's KVCluster. Default: the same name.
    #[arg(long, value_name = "CLUSTER")]
    pub from: Option<String>,
    /// Namespace of the old primary. Default: as --namespace.
    #[arg(long, value_name = "NAMESPACE")]
    pub from_namespace: Option<String>,
    /// Context of the old primary. Default: as --context.
    #[arg(long, value_name = "CONTEXT")]
    pub from_context: Option<String>,
    /// Kubeconfig of the old primary. Default: as --kubeconfig.
    #[arg(long, value_name = "FILE")]
    pub from_kubeconfig: Option<String>,
    /// How long to wait, such as 90s or 2h.
    #[arg(long, default_value = "2m", value_parser = duration)]
    pub timeout: Duration,
}

#[derive(Args)]
pub struct Drain {
    /// Name of the Kubernetes node.
    pub machine: String,
    /// Check the quorums and your rights, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// How long to wait for the pods to end, such as 90s or 2h.
    #[arg(long, default_value = "2m", value_parser = duration)]
    pub timeout: Duration,
}

#[derive(Subcommand)]
pub enum Restore {
    /// Show what a restore would fetch and which time it would reach. Restores nothing.
    Plan(Plan),
}

#[derive(Args)]
pub struct Plan {
    #[command(flatten)]
    pub target: Target,
    /// The KVObjectStore of the archive, if its KVCluster is gone.
    #[arg(long, requires = "path", conflicts_with = "cluster")]
    pub store: Option<String>,
    /// The path of that archive, such as shop/orders.
    #[arg(long, requires = "store")]
    pub path: Option<String>,
    /// The state at this time, such as 2026-03-01T12:00:00Z. Default: the latest state.
    #[arg(long, conflicts_with = "backup")]
    pub time: Option<String>,
    /// The state of this backup.
    #[arg(long)]
    pub backup: Option<String>,
    /// The latest state in which no transaction across shards is torn.
    #[arg(long, conflicts_with_all = ["time", "backup"])]
    pub consistent: bool,
    #[command(flatten)]
    pub deadline: Deadline,
}

#[derive(Subcommand)]
pub enum Logs {
    /// Write logs, resources, events and metrics into a folder, without Secrets.
    Bundle {
        #[command(flatten)]
        target: Target,
        /// The folder; it must not exist.
        #[arg(long, default_value = "strata-bundle")]
        to: PathBuf,
        /// Namespace of the operator. Default: that of the cluster.
        #[arg(long)]
        operator_namespace: Option<String>,
    },
}

#[derive(Args)]
pub struct Target {
    /// Name of the KVCluster. Default: the only one in the namespace.
    pub cluster: Option<String>,
}

#[derive(Args)]
pub struct Deadline {
    /// How long to wait, such as 90s or 2h.
    #[arg(long, default_value = "1h", value_parser = duration)]
    pub timeout: Duration,
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    Period(text.to_owned()).millis().map(Duration::from_millis).ok_or("write a number and a unit, such as 90s or 2h")
}
