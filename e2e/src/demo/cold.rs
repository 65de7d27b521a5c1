//! Unused values leave the volumes for the bucket, and are read back from there: before the cluster is lost, and after.

use super::{
    Wish,
    declare::with,
    ground,
    load::{Expected, Model},
    reader::{self, Shape},
    stage::{Done, tell},
};
use crate::{
    failure::Failure,
    harness::{
        folder::bytes_below,
        kubernetes::{
            cluster::{Cluster, is_whole},
            lab::Lab,
        },
        wait,
    },
};
use std::{
    cmp::Reverse,
    time::{Duration, Instant},
};
use strata_crds::KVClusterStatus;

/// How long each may take: the restart of all nodes, and the move of the values. These are cold two minutes after their last use at the latest.
const MOVE_DEADLINE: Duration = Duration::from_secs(300);

/// How long RocksDB may take to flush and compact the deletions.
const SHRINK_DEADLINE: Duration = Duration::from_secs(180);

/// Hashes of more bytes than this can move.
const INLINE_BYTES_MAX: usize = 512;

/// How many values are read back here. The comparison at the end reads all.
const READ_BACK: usize = 100;

/// Adds `spec.tiering` to the manifest, applies it, and waits until the volumes have shrunk. Gives the new manifest.
pub async fn freeze(lab: &Lab, cluster: &Cluster, manifest: &str, model: &Model, wish: &Wish) -> Done<String> {
    if !wish.has_archive {
        return Ok((manifest.to_owned(), "left out: the cluster has no archive".to_owned()));
    }
    let volumes = cluster.kube.kubectl(&["get", "persistentvolumes", "--output", "jsonpath={.items[*].spec.local.path}"]).await?;
    let root = lab.root().await?;
    let tablets =
        || volumes.split_whitespace().map(|volume| bytes_below(&root.join(volume.trim_start_matches('/')), "/tablets/")).sum::<u64>();
    let bucket = ground::folder(&wish.lab)?;
    let show = |when: &str| {
        let (tablets, all, cold) = (tablets() >> 20, bytes_below(&bucket, "") >> 20, bytes_below(&bucket, "/seg/") >> 20);
        tell(&format!("      {when} tablets take {tablets} MiB of all volumes; the bucket holds {all} MiB, {cold} MiB of it cold values"));
    };

    let manifest = with(manifest, "\n  archive:\n", "\n  tiering:\n    coldAfter: 1m\n  archive:\n")?;
    cluster.kube.apply(&manifest).await?;
    // Nodes flush their tablets when they restart, so from here on the files hold all data.
    cluster.until(MOVE_DEADLINE, "has restarted its nodes", is_whole).await?;
    let before = tablets();
    show("before:");
    let cold = until_cold(cluster, model).await?;
    let shrunk = wait::until(SHRINK_DEADLINE, "tablets take less than half", async || {
        // Not a hundred looks a second through all folders.
        wait::pause(Duration::from_secs(2)).await;
        let now = tablets();
        if now < before / 2 { Ok(()) } else { Err(format!("they take {now} bytes, and took {before}")) }
    });
    shrunk.await?;
    show("after: ");
    Ok((manifest, format!("{cold}; {}", read_back(cluster, model).await?)))
}

/// The values are cold in the restored cluster, too, and can be read.
pub async fn after_restore(cluster: &Cluster, model: &Model) -> Done<()> {
    Ok(((), format!("{}; {}", until_cold(cluster, model).await?, read_back(cluster, model).await?)))
}

fn bytes_of(value: &Expected) -> usize {
    match value {
        Expected::Hash(fields) => fields.iter().map(|(field, value)| field.len() + value.len()).sum(),
        Expected::Text(text) => text.len(),
    }
}

/// Waits until the status counts as many cold values as can move.
async fn until_cold(cluster: &Cluster, model: &Model) -> Result<String, Failure> {
    let movable = model.values().filter(|value| bytes_of(value) > INLINE_BYTES_MAX).count();
    let have_moved = |status: &KVClusterStatus| match &status.tiering {
        Some(tiering) if tiering.cold_keys >= movable as i64 => Ok(()),
        tiering => Err(format!("status.tiering is {tiering:?}")),
    };
    let status = cluster.until(MOVE_DEADLINE, &format!("has {movable} cold values"), have_moved).await?;
    let tiering = status.tiering.expect("it counts cold values");
    Ok(format!("{} values are cold, {} MiB", tiering.cold_keys, tiering.cold_bytes >> 20))
}

/// Reads the largest values, which are all cold hashes, and compares them.
async fn read_back(cluster: &Cluster, model: &Model) -> Result<String, Failure> {
    let mut largest: Vec<&String> = model.keys().collect();
    largest.sort_by_cached_key(|key| Reverse(bytes_of(&model[*key])));
    largest.truncate(READ_BACK);
    let start = Instant::now();
    let found = reader::read(cluster, largest.iter().map(|key| ((*key).clone(), Shape::Hash)).collect()).await?;
    for key in largest {
        Failure::unless(found.get(key) == model.get(key), || format!("{key} is read from the bucket as {:?}", found.get(key)))?;
    }
    Ok(format!("the {READ_BACK} largest were read back in {} ms", start.elapsed().as_millis()))
}
