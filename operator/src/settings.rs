//! What the operator is told at its start: by flags, or by variables as the chart sets them.

use crate::bucket_access::Grant;
use clap::Parser;
use std::collections::BTreeSet;

/// The Strata operator: manages the KVClusters of one or several namespaces.
#[derive(Clone, Debug, Parser)]
#[command(version)]
pub struct Settings {
    /// Namespace of the operator and its Lease.
    #[arg(long, env = "STRATA_NAMESPACE")]
    pub namespace: String,
    /// Namespaces whose KVClusters the operator manages. Default: its own.
    #[arg(long, env = "STRATA_WATCH_NAMESPACES", value_delimiter = ',')]
    pub watch_namespaces: Vec<String>,
    /// Buckets that the operator may ask with its own AWS credentials, each on behalf of one namespace. Default: none.
    #[arg(long, env = "STRATA_AMBIENT_BUCKETS", value_delimiter = ',', value_name = "NAMESPACE=ENDPOINT/BUCKET")]
    pub ambient_buckets: Vec<Grant>,
    /// Identity in the leader election: the name of the pod.
    #[arg(long, env = "STRATA_IDENTITY")]
    pub identity: String,
    /// Name of the Lease for the leader election.
    #[arg(long, env = "STRATA_LEASE", default_value = "strata")]
    pub lease: String,
    /// Image repository for storage nodes whose KVCluster has no spec.image; the tag is spec.version.
    #[arg(long, env = "STRATA_NODE_IMAGE", default_value = "strata")]
    pub node_image: String,
    /// Log level, or a filter.
    #[arg(long, env = "STRATA_LOG", default_value = "info")]
    pub log: String,
    /// OpenTelemetry collector that traces are sent to, by OTLP over gRPC, such as http://collector:4317. Default: none, no traces are recorded.
    #[arg(long, env = "STRATA_TRACES_ENDPOINT", value_name = "URL")]
    pub traces_endpoint: Option<String>,
    /// One of so many reconciliations is traced. Default: 100.
    #[arg(long, env = "STRATA_TRACES_ONE_IN", value_name = "N")]
    pub traces_one_in: Option<std::num::NonZeroU32>,
    /// Port for `/healthz`, `/readyz` and `/metrics`.
    #[arg(long, env = "STRATA_STATUS_PORT", default_value_t = 8080)]
    pub status_port: u16,
}

impl Settings {
    /// The settings for each managed namespace, of which there is at least one.
    pub fn per_namespace(&self) -> Vec<Settings> {
        let own = self.watch_namespaces.is_empty().then_some(&self.namespace);
        let namespaces: BTreeSet<&String> = self.watch_namespaces.iter().chain(own).collect();
        namespaces.into_iter().map(|namespace| Settings { namespace: namespace.clone(), ..self.clone() }).collect()
    }
}
