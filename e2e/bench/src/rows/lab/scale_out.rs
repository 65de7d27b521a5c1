//! From three nodes to six and back, on a real Kubernetes, with some gigabytes of data and under load; then it is watched that nothing moves any more.
//!
//! It takes a quarter of an hour, so it runs only where it is named.
//! What is printed beside each time is the least that it could take: so many bytes at the rate at which nodes copy, or at
//! that of the disk, which all nodes share here.

use crate::{Wish, generator::bulk, measure::meter, tell};
use std::{sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::Cluster,
            install,
            kube::Kube,
            lab::Lab,
            manifest::manifest,
            moves::{MoveWatch, Moves, scale},
        },
        process::test_folder,
        wait,
    },
    workload::patient::PatientClients,
};
use strata_node::limits::COPY_BYTES_PER_SECOND;

/// The row's name.
pub const NAME: &str = "scale_out";

/// The cluster's name.
const CLUSTER: &str = "scaled";

/// How many times the data the disk must have free: three replicas, copies on their way, what is compacted, and logs.
const DISK_TIMES: u64 = 10;

/// How long replicas may take to move.
const MOVED_DEADLINE: Duration = Duration::from_secs(3_600);

/// How often it is told that all is quiet.
const MINUTE: Duration = Duration::from_secs(60);

/// Inside: installs the operator, fills a cluster, and scales it.
pub async fn measure(wish: &Wish, lab: &Lab) -> Result<(), Failure> {
    if let Some(lacking) = bulk::lacking_disk(&test_folder()?, wish.scale_mib * DISK_TIMES)? {
        tell(&format!("bench {NAME} skipped: {lacking}"));
        return Ok(());
    }
    install::load_image(lab).await?;
    install::install().await?;
    let kube = Kube::connect().await?;
    let rate = wish.copy_mib_per_second.map(|mib| format!("    rate: {mib}Mi\n")).unwrap_or_default();
    kube.apply(&manifest(CLUSTER, "").replace("  balance:\n", &format!("  balance:\n{rate}")).replace("size: 1Gi", "size: 50Gi")).await?;
    let cluster = Cluster::new(&kube, CLUSTER);
    cluster.until_whole().await?;
    let endpoints = Arc::new(cluster.endpoints().await?);
    let keys: Vec<u32> = (0..bulk::values_in(wish.scale_mib) as u32).collect();
    tell(&format!("  {NAME}: writing {} MiB, of which there are three replicas", wish.scale_mib));
    bulk::fill(&endpoints, &keys).await?;
    let pace = Pace {
        disk: meter::probe_writing(&test_folder()?)?,
        node: wish.copy_mib_per_second.map_or(COPY_BYTES_PER_SECOND, |mib| mib << 20),
    };

    let clients = PatientClients::start(&endpoints);
    let watch = MoveWatch::start(&cluster).await?;
    for (from, to) in [(3, 6), (6, 3)] {
        let scaled = scale(&cluster, &watch, to, MOVED_DEADLINE).await?;
        let (Moves { replicas, bytes, .. }, least) = (scaled.moves, pace.least_seconds(scaled.moves.bytes, from));
        tell(&format!("  {NAME} {from} to {to}: {scaled}"));
        tell(&format!(
            "bench {NAME}_{from}_to_{to} seconds={:.1} least={least:.1} ratio={:.2} moves={replicas} fewest={} ratio={:.2} ({} MiB had to move; {pace})",
            scaled.time.as_secs_f64(),
            scaled.time.as_secs_f64() / least,
            scaled.fewest,
            replicas as f64 / scaled.fewest.max(1) as f64,
            bytes >> 20,
        ));
    }
    let before = watch.so_far();
    for minute in 1..=wish.quiet_minutes {
        wait::pause(MINUTE).await;
        let Moves { replicas, elections, .. } = watch.so_far() - before;
        tell(&format!(
            "  {NAME}: after {minute} of {} minutes {replicas} replicas have moved, and {elections} leaders",
            wish.quiet_minutes
        ));
    }
    let Moves { replicas, elections, .. } = watch.so_far() - before;
    let done = clients.finish().await?;
    let (served, repeated, failed) = (done.served, done.repeated, done.failed.len());
    tell(&format!(
        "bench {NAME}_quiet minutes={} moves={replicas} elections={elections} requests={served} failed={failed} ({repeated} attempts repeated; requests of the whole row)",
        wish.quiet_minutes
    ));
    // Nothing fails for being slow, but nobody may lose a request.
    Failure::unless(done.failed.is_empty(), || format!("{failed} requests failed: {:?}", done.failed))
}

/// How quickly replicas can be copied, in bytes a second.
struct Pace {
    disk: f64,
    node: u64,
}

impl Pace {
    /// The least time that so many bytes take from so many nodes onto the one disk.
    fn least_seconds(&self, bytes: u64, senders: usize) -> f64 {
        bytes as f64 / self.disk.min(self.node as f64 * senders as f64)
    }
}

impl std::fmt::Display for Pace {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "a node copies {} MiB/s at most, the disk of all takes {:.0} MiB/s", self.node >> 20, self.disk / f64::from(1 << 20))
    }
}
