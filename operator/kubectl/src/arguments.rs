//! The command line.

use crate::{kubectl::Kubectl, terminal::Format};
use clap::{ArgGroup, Args, Parser, Subcommand};
use jiff::Timestamp;
use std::{num::NonZeroU64, path::PathBuf, time::Duration};
use strata_base::StoreId;
use strata_crds::Period;

/// The heading of the flags about the Job of an undo in `--help`.
const JOB: &str = "The Job";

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
    /// Bring the keys of a prefix, or a whole table, back to a past moment while the cluster serves. Shows what would change, and asks.
    Undo(Box<Undo>),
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
#[command(group(ArgGroup::new("moment").args(["time", "backup"]).required(true)))]
#[command(group(ArgGroup::new("keys").args(["prefix", "all_keys"]).required(true)))]
pub struct Undo {
    #[command(flatten)]
    pub target: Target,
    /// The state at this time, such as 2026-03-01T14:01:00Z.
    #[arg(long, alias = "at", value_parser = time)]
    pub time: Option<Timestamp>,
    /// The state of this backup.
    #[arg(long)]
    pub backup: Option<String>,
    /// Only the keys that begin with this text, which is no pattern.
    #[arg(long, value_name = "TEXT", value_parser = prefix)]
    pub prefix: Option<String>,
    /// All keys of the table.
    #[arg(long)]
    pub all_keys: bool,
    /// The table.
    #[arg(long, default_value = strata_crds::DEFAULT_TABLE)]
    pub table: String,
    /// Only bring back deleted keys, and touch no key that exists.
    #[arg(long)]
    pub only_new: bool,
    /// Do not delete the keys that were created since.
    #[arg(long, conflicts_with = "only_new")]
    pub keep_others: bool,
    /// Maximum number of keys that are written each second. Default: as many as the cluster takes.
    #[arg(long, value_name = "KEYS")]
    pub rate: Option<NonZeroU64>,
    /// Show what would change, and end.
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask.
    #[arg(short, long, conflicts_with = "dry_run")]
    pub yes: bool,
    /// How long the Job may take, such as 90s or 2h.
    #[arg(long, default_value = "12h", value_parser = duration)]
    pub timeout: Duration,
    /// The user that writes; it must be bound to the table. Default: the user of the table's passwordSecretRef.
    #[arg(long, requires = "password_secret", help_heading = JOB)]
    pub user: Option<String>,
    /// Secret with that user's password in the entry `password`, or in KEY.
    #[arg(long, value_name = "NAME[/KEY]", help_heading = JOB)]
    pub password_secret: Option<String>,
    /// Secret with `ca.crt` to verify the cluster by, and with `tls.crt` and `tls.key` if it demands a client certificate. Default: its own CA.
    #[arg(long, value_name = "NAME", help_heading = JOB)]
    pub tls_secret: Option<String>,
    /// A label for the Job's pod, such as one that spec.networkPolicy.clients admits. May be repeated.
    #[arg(long, value_name = "NAME=VALUE", value_parser = label, help_heading = JOB)]
    pub pod_label: Vec<(String, String)>,
    /// Memory limit of the scratch copy.
    #[arg(long, default_value = "2Gi", help_heading = JOB)]
    pub memory: String,
    /// StorageClass of a volume for the scratch copy. Default: an emptyDir on the machine's own disk.
    #[arg(long, value_name = "NAME", requires = "scratch_size", help_heading = JOB)]
    pub scratch_class: Option<String>,
    /// Space that the scratch copy requests, such as 500Gi. It holds one replica of all tables, without cold data.
    #[arg(long, value_name = "SIZE", help_heading = JOB)]
    pub scratch_size: Option<String>,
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

fn time(text: &str) -> Result<Timestamp, &'static str> {
    text.parse().map_err(|_| "write a date, a time and a zone, such as 2026-03-01T14:01:00Z or 2026-03-01T15:01:00+01:00")
}

fn prefix(text: &str) -> Result<String, &'static str> {
    if text.is_empty() { Err("it is empty: for the whole table, use --all-keys") } else { Ok(text.to_owned()) }
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    // These would pass the pod off as a node or a mirror.
    let pair = text.split_once('=').filter(|(name, _)| !name.starts_with("strata.dev/"));
    pair.map(|(name, value)| (name.to_owned(), value.to_owned())).ok_or("write NAME=VALUE, with a name outside strata.dev/")
}
