//! One node takes far more mappings than its volume holds, beside one that has room for them and does not tier.

use super::{BEYOND_DISK, Tiered};
use crate::{Ground, tell};
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{folder::bytes_below, process::Options, small_disk::SmallDisk, wait},
};

/// Progress is told after so many keys.
const STEP_KEYS: u32 = 1_000_000;

struct Loaded {
    per_second: f64,
    refused: u64,
    bucket_bytes_max: u64,
}

pub(super) async fn measure(ground: &mut Ground) -> Result<(), Failure> {
    let (keys, volume_bytes) = (ground.wish.slabs.beyond_disk_keys, ground.wish.slabs.beyond_disk_mib << 20);
    let options = Options::one_node(ground.wish.shards);
    let mut tiered = Tiered::start(ground, options.clone(), Some(60), volume_bytes).await?;
    tiered.cluster.kill(0);
    let volume = SmallDisk::under(&tiered.cluster.disk(0), volume_bytes)?;
    tiered.cluster.restart(0).await?;
    tiered.found().await?;
    tiered.tier_rows().await?;
    let with = load(&tiered, keys).await;
    tiered.cluster.kill(0);
    drop((volume, tiered));
    let with = with?;

    let plain = Tiered::start(ground, options, None, volume_bytes).await?;
    plain.found().await?;
    let without = load(&plain, keys).await?;
    tell(&format!(
        "bench {BEYOND_DISK} rate={:.2}x refused={} bucket_max={:.1}GB ({:.0} SETs a second, and {:.0} without tiering; {keys} keys, {} MiB)",
        with.per_second / without.per_second,
        with.refused,
        with.bucket_bytes_max as f64 / 1e9,
        with.per_second,
        without.per_second,
        volume_bytes >> 20
    ));
    Ok(())
}

/// Fails unless DBSIZE is exact.
async fn load(tiered: &Tiered, keys: u32) -> Result<Loaded, Failure> {
    let (begun, bucket_bytes_max) = (Instant::now(), Cell::new(0));
    let write = async {
        let mut refused = 0;
        for first in (0..keys).step_by(STEP_KEYS as usize) {
            let end = keys.min(first.saturating_add(STEP_KEYS));
            refused += tiered.fill(first..end).await?;
            bucket_bytes_max.set(bucket_bytes_max.get().max(tiered.bucket_bytes("")));
            tell(&format!(
                "  {BEYOND_DISK}: {end} keys after {:.0?}, {} cold, {refused} refused; tablets {} MiB, volume {} MiB, bucket {} MiB",
                begun.elapsed(),
                tiered.cold(|frozen| frozen.keys).await,
                tiered.tablet_bytes() >> 20,
                bytes_below(&tiered.cluster.disk(0), "") >> 20,
                tiered.bucket_bytes("") >> 20
            ));
        }
        Ok::<u64, Failure>(refused)
    };
    let retain = async {
        loop {
            wait::pause(Duration::from_secs(120)).await;
            if let Err(failure) = tiered.trim().await {
                return failure;
            }
        }
    };
    let refused = tokio::select! { refused = write => refused?, failure = retain => return Err(failure) };
    let per_second = f64::from(keys) / begun.elapsed().as_secs_f64();
    tiered.connect().await?.expect("DBSIZE", &keys.to_string()).await?;
    Ok(Loaded { per_second, refused, bucket_bytes_max: bucket_bytes_max.get() })
}
