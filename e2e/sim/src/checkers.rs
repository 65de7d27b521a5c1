//! The checkers. They read the cluster, keep their own record of what they saw, and know nothing of workloads or faults.
//!
//! [`Checkers`] holds those that remember the cluster's past. Clients keep an [`account`], operators are watched by [`operator`], and the
//! other checks are functions of the present state.

pub(crate) mod account;
pub(crate) mod archive;
pub(crate) mod committed;
pub(crate) mod contents;
pub(crate) mod convergence;
pub(crate) mod hosts;
pub(crate) mod leases;
pub(crate) mod load;
mod logs;
pub(crate) mod operator;
mod promises;
pub(crate) mod quarantine;
mod readiness;
mod replicas;
pub(crate) mod restores;
pub(crate) mod scratch_copy;
pub(crate) mod transactions;
mod window;

use crate::{models::cluster::Cluster, runtime::Context, violation::Violation};
use archive::ReferenceChecker;
use committed::CommittedLog;
use logs::LogChecker;
use promises::PromiseChecker;
use readiness::ReadinessChecker;
use replicas::ReplicaChecker;
use strata_base::{ShardId, StoreId};
use transactions::TransactionChecker;

/// The checkers that remember the cluster's past.
#[derive(Default)]
pub(crate) struct Checkers {
    pub(crate) replicas: ReplicaChecker,
    pub(crate) logs: LogChecker,
    pub(crate) promises: PromiseChecker,
    pub(crate) committed: CommittedLog,
    pub(crate) readiness: ReadinessChecker,
    pub(crate) transactions: TransactionChecker,
    references: ReferenceChecker,
}

impl Checkers {
    /// Checks every running replica, the logs on the disks, and the bucket.
    pub(crate) fn inspect(&mut self, cx: &mut Context, cluster: &Cluster) -> Result<(), Violation> {
        self.promises.record(cluster);
        for (node, at) in cluster.nodes.iter().enumerate() {
            let Some(host) = &at.host else { continue };
            let report = host.report();
            if cluster.nodes.iter().any(|other| other.disk.identity.banned.contains(&report.store)) {
                continue;
            }
            for replica in &report.shards {
                self.replicas.check_stop(cx, cluster, node, replica)?;
                self.replicas.check(cx, cluster, node, replica)?;
                self.logs.check_order(cluster, node, replica)?;
                self.logs.check_coverage(cx, replica)?;
            }
        }
        archive::check_cuts(cx, cluster)?;
        self.references.check(cluster)
    }

    /// A new archive uses the keys of the old one again.
    pub(crate) fn forget_archive(&mut self) {
        self.references = ReferenceChecker::default();
    }

    /// The entries of a shard behind an index are lost with these stores, and others will take their places.
    pub(crate) fn forget_after(&mut self, shard: ShardId, index: u64, lost: &[StoreId]) {
        self.replicas.forget_after(shard, index);
        self.committed.forget_after(shard, index, lost);
        self.logs.forget(shard);
    }
}
