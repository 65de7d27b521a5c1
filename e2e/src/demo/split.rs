//! Two shards split while clients write, cold values included.

use super::stage::Done;
use crate::{
    failure::Failure,
    harness::kubernetes::{cluster::Cluster, moves::split_to},
    workload::patient::PatientClients,
};
use std::{sync::Arc, time::Duration};

/// How long the new shards may take until they have cold values of their own.
const SPLIT_DEADLINE: Duration = Duration::from_secs(300);

/// No shard splits on a disk that is 90% full.
const DISK_USED_MAX_PERCENT: i32 = 88;

/// Raises the number of shards by two, and waits until both splits are finished.
pub async fn two_shards(cluster: &Cluster) -> Done<()> {
    let status = cluster.until_whole().await?;
    if status.members.iter().any(|member| member.disk_used_percent > Some(DISK_USED_MAX_PERCENT)) {
        return Ok(((), "left out: this machine's disk is too full for a split".to_owned()));
    }
    let before = status.shards.unwrap_or_default().total;
    let clients = PatientClients::start(&Arc::new(cluster.endpoints().await?));
    split_to(cluster, before + 2, SPLIT_DEADLINE).await?;
    let done = clients.finish().await?;
    Failure::unless(done.failed.is_empty(), || format!("requests failed while shards split: {:?}", done.failed))?;
    Ok(((), format!("{before} shards became {}; none of {} requests of other clients failed meanwhile", before + 2, done.served)))
}
