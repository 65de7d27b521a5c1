//! Attach-first restores of growing archives: the time until the first read is answered, and the share of the bytes that was fetched by then.
//!
//! One node with one replica of each shard reads from a store of bounded rate. To need the data's size in disk only once, the archive is that of an
//! empty cluster whose checkpoints get other files: those of tablets that are written here, by SETs through memtables as a node does it.

use super::restore::RATE;
use crate::{
    Ground,
    generator::{bulk::lacking_disk, routes::key_name},
    servers::{Side, connect, product_settings},
    tell,
};
use bytes::Bytes;
use std::{error::Error, fs, path::Path, sync::Arc, time::Instant};
use strata_archive::{
    Cut,
    format::{
        documents::{Document, FileDocument},
        layout::{Name, ObjectId},
    },
    restore::{ShardPlan, Target},
};
use strata_base::Hlc;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        s3_proxy::S3Proxy,
    },
    workload::slot::slot_of,
};
use strata_engine::tablet::{RocksSettings, RocksTabletStore, Tablet, TabletChange, TabletFamily, TabletStore};
use strata_kv::{AllCounts, Overlay, View, command};
use strata_node::{
    bridge::{TabletReader, apply_effect},
    descriptor::{APPLIED_KEY, Applied},
};

const PATH: &str = "bench/attach";

const VALUE_BYTES: usize = 4 << 10;

/// Disk beside the archive, in MiB: for compactions while it is written, and for what nodes fetch.
const SPARE_MIB: u64 = 1_024;

/// Seconds since the restore was begun, and bytes from the store.
#[derive(Clone, Copy)]
struct Cost {
    seconds: f64,
    bytes: u64,
}

/// The rows `first_read` and `clone` for each size, and `first_read_growth`.
pub(crate) async fn first_read(ground: &mut Ground) -> Result<(), Failure> {
    let mut medians = Vec::new();
    for mib in ground.wish.attach_mib.clone() {
        match lacking_disk(ground.folder(), mib + SPARE_MIB)? {
            Some(lacking) => tell(&format!("bench first_read of {mib} MiB skipped: {lacking}")),
            None => medians.push((mib, of_size(ground, mib).await?)),
        }
    }
    if let [(small, before), .., (large, after)] = medians[..] {
        tell(&format!("bench first_read_growth ratio={:.2} ({after:.2} s at {large} MiB, {before:.2} s at {small} MiB)", after / before));
    }
    Ok(())
}

/// Returns the median time until the first read, in seconds.
async fn of_size(ground: &mut Ground, mib: u64) -> Result<f64, Failure> {
    let (port, proxy_port, keys) = (ground.ports.take(), ground.ports.take(), ((mib << 20) / VALUE_BYTES as u64) as u32);
    let store = ObjectStore::start(ground.folder(), port).await?;
    let proxy = S3Proxy::start(proxy_port, store.port(), Some(RATE)).await?;
    let below = |path: &str| {
        let archive = ArchiveSettings { endpoint: proxy.endpoint(), credentials: store.credentials(), ..ArchiveSettings::below(path) };
        Options { settings: Settings { archive: Some(archive), ..product_settings() }, ..Options::one_node(ground.wish.shards) }
    };
    let mut cluster = ProcessCluster::start(79, below(PATH)).await?;
    cluster.bootstrap_archived().await?;
    cluster.checkpoint_all().await?;
    cluster.kill(0);
    let planned = cluster.plan_restore(Target::Latest).await.map_err(Failure::of("read the bucket"))?;
    let mut total = 0;
    for shard in planned.map_err(Failure::of("plan a restore"))?.shards {
        total += fill_checkpoint(&shard, keys, &store, ground.folder()).map_err(Failure::of("fill a checkpoint"))?;
    }
    let tell_row = |name: &str, [serving, read]: [Cost; 2], note: &str| {
        let [at_serving, at_read] = [serving, read].map(|cost| 100.0 * cost.bytes as f64 / total as f64);
        tell(&format!(
            "bench {name} mib={mib} serving={:.2}s fetched={at_serving:.2}% first_read={:.2}s fetched={at_read:.2}% ({note}; {keys} values of \
             {VALUE_BYTES} bytes in {} shards, one replica, store bound to {} MB/s)",
            serving.seconds,
            read.seconds,
            ground.wish.shards,
            RATE / 1_000_000
        ));
    };
    let costs = measure(&ProcessCluster::start(7_900, below("bench/clone")).await?, &proxy, keys - 1).await?;
    tell_row("clone", costs, "into another path");
    let mut rounds = Vec::new();
    for round in 0..ground.wish.rounds {
        cluster.lose_everything().await?;
        rounds.push(measure(&cluster, &proxy, fastrand::Rng::with_seed(round as u64).u32(..keys)).await?);
    }
    rounds.sort_by(|[_, one], [_, other]| one.seconds.total_cmp(&other.seconds));
    let median = rounds[rounds.len() / 2];
    tell_row("first_read", median, &format!("after the loss of the disk, median of {}", rounds.len()));
    Ok(median[1].seconds)
}

/// What it costs until an empty node serves all shards, and until it has returned the value of a key.
async fn measure(cluster: &ProcessCluster, proxy: &S3Proxy, key: u32) -> Result<[Cost; 2], Failure> {
    let (before, start) = (proxy.traffic(), Instant::now());
    let cost = || Cost { seconds: start.elapsed().as_secs_f64(), bytes: proxy.traffic().since(&before).bytes_down };
    cluster.attach(PATH).await?;
    let serving = cost();
    let mut client = connect(&Side::ours(cluster).endpoints).await?;
    let read = client.ask(&["GET", &key_name(key)]).await;
    Failure::unless(read == Ok(value(key).as_slice()), || format!("the first read is answered with {read:?}"))?;
    Ok([serving, cost()])
}

fn value(key: u32) -> Vec<u8> {
    let mut value = vec![0; VALUE_BYTES];
    fastrand::Rng::with_seed(key.into()).fill(&mut value);
    value
}

/// Replaces the files of a shard's checkpoint by those of a tablet with its share of the keys. Returns their size, in bytes.
fn fill_checkpoint(shard: &ShardPlan, keys: u32, store: &ObjectStore, folder: &Path) -> Result<u64, Box<dyn Error>> {
    let (at, mut document) = shard.base.clone().ok_or("the shard has no checkpoint")?;
    let folder = tempfile::tempdir_in(folder)?;
    let settings = RocksSettings { block_cache_bytes: 64 << 20, write_buffer_bytes: 128 << 20, open_files: 512, direct_io: false };
    let tablet = RocksTabletStore::new(folder.path(), settings)?.create(shard.shard, 1)?;
    fill_tablet(&tablet, (0..keys).filter(|key| shard.slots.contains(slot_of(&key_name(*key)))), document.at)?;
    let checkpoint = folder.path().join("checkpoint");
    tablet.checkpoint(&checkpoint)?;
    document.files.clear();
    for (entry, number) in fs::read_dir(checkpoint)?.zip(0..) {
        let (entry, object) = (entry?, ObjectId(u128::from(shard.shard.0) << 64 | number));
        let (name, bytes) = (entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path())?);
        let file = FileDocument { name, object, size: bytes.len() as u64, crc32: crc32fast::hash(&bytes) };
        store.link(&at.path.key(Name::File(at.incarnation, object, file.kind())), &entry.path())?;
        document.files.push(file);
    }
    document.files.sort_by(|one, other| one.name.cmp(&other.name));
    store
        .change(&at.path.key(Name::Checkpoint(at.incarnation, shard.shard, document.number)), |bytes| *bytes = document.encode().into())?;
    Ok(document.size())
}

fn fill_tablet(tablet: &Arc<dyn Tablet>, keys: impl Iterator<Item = u32>, at: Cut) -> Result<(), Box<dyn Error>> {
    let (reader, mut counts) = (TabletReader(tablet.clone()), AllCounts::NONE);
    for key in keys {
        let (mut overlay, mut changes) = (Overlay::default(), Vec::new());
        let mut view = View::new(&reader, &mut overlay, Hlc::from_millis(u64::from(key) + 1));
        command::parse(vec!["SET".into(), key_name(key).into(), value(key).into()])?.try_evaluate(&mut view)?;
        view.finish().effects.into_iter().for_each(|effect| apply_effect(effect, &mut changes, &mut counts));
        tablet.write(changes)?;
    }
    let applied = Applied { index: at.index, term: at.term, hlc: at.hlc, counts };
    Ok(tablet.write(vec![TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode())])?)
}
