//! A bulk load beside the same rows by commands: from an archive in the bucket until every row serves, and by pipelined SETs to the same nodes.
//!
//! The archive is built before, where the rows are computed, and costs the cluster nothing; how long that takes is printed.

use crate::{
    Ground,
    generator::{self, Load, Work, bulk::lacking_disk, routes::key_name},
    measure::sample::tell_row,
    servers::{Side, connect, product_settings},
    tell,
};
use std::{
    fs::File,
    io::{BufWriter, Write},
    path::Path,
    process::Command,
    time::Instant,
};
use strata_archive::{format::layout::Layout, restore::Target};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings, built},
        object_store::{BUCKET, ObjectStore},
        process::{Options, ProcessCluster},
    },
};

/// The row's name.
pub(crate) const NAME: &str = "bulk_load_vs_set";

/// Where the archive lies.
const PATH: &str = "bench/load";

/// MiB of disk for a million rows: the file of rows, what is sorted of it, the bucket, and three replicas that are written twice.
const MIB_PER_MILLION: u64 = 4_096;

/// The row.
pub(crate) async fn load(ground: &mut Ground) -> Result<(), Failure> {
    let rows = ground.wish.load_rows;
    if let Some(lacking) = lacking_disk(ground.folder(), (u64::from(rows) * MIB_PER_MILLION).div_ceil(1_000_000))? {
        tell(&format!("bench {NAME} skipped: {lacking}"));
        return Ok(());
    }
    let port = ground.ports.take();
    let store = ObjectStore::start(ground.folder(), port).await?;
    let file = ground.folder().join("rows.jsonl");
    write_rows(&file, rows, ground.wish.value_bytes).map_err(Failure::of("write the rows"))?;
    let start = Instant::now();
    build(ground, &store, &file).await?;
    let building = start.elapsed().as_secs_f64();

    let archive =
        ArchiveSettings { endpoint: store.endpoint(), credentials: store.credentials(), ..ArchiveSettings::below("bench/loaded") };
    let settings = Settings { archive: Some(archive), ..product_settings() };
    let cluster = ProcessCluster::start(78, Options { settings, ..Options::three_nodes(ground.wish.shards) }).await?;
    let start = Instant::now();
    let restoring = cluster.begin_restore_from(Layout::new(PATH).expect("it is a sensible path"), Target::Latest).await?;
    cluster.until_fetched().await?;
    cluster.finish_restore(&restoring).await?;
    let size = connect(&Side::ours(&cluster).endpoints).await?.call("DBSIZE").await?;
    let loading = start.elapsed().as_secs_f64();
    size.check("DBSIZE after the load", &rows.to_string())?;

    cluster.spread_leaders().await?;
    let load = Load { work: Work::Set, connections: 64, depth: 64, value_bytes: ground.wish.value_bytes };
    let sets = Side::ours(&cluster).measure(ground, load, rows).await?.rate();
    let settings = format!(
        "{rows} rows of {} bytes, serving after {loading:.1} s, built in {building:.1} s; 64 connections with {} SETs in flight each",
        ground.wish.value_bytes, load.depth
    );
    tell_row(NAME, "rows a second from the bucket until all serve, and SETs a second", (f64::from(rows) / loading, sets), &settings);
    Ok(())
}

fn write_rows(path: &Path, rows: u32, value_bytes: usize) -> std::io::Result<()> {
    const DIGITS: &[u8] = b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_";
    let (mut out, mut random) = (BufWriter::with_capacity(1 << 20, File::create(path)?), fastrand::Rng::with_seed(1));
    let noise: String = generator::noise(1).iter().map(|byte| char::from(DIGITS[usize::from(byte % 64)])).collect();
    for row in 0..rows {
        let begin = random.usize(..=noise.len() - value_bytes);
        writeln!(out, "{{\"key\": \"{}\", \"value\": \"{}\"}}", key_name(row), &noise[begin..begin + value_bytes])?;
    }
    out.flush()
}

async fn build(ground: &Ground, store: &ObjectStore, file: &Path) -> Result<(), Failure> {
    let (credentials, shards) = (store.credentials(), ground.wish.shards.to_string());
    let mut command = Command::new(built("strata-load")?);
    command.args(["build", "--endpoint", &store.endpoint(), "--bucket", BUCKET, "--path", PATH, "--shards", &shards]);
    command.arg("--access-key-id-file").arg(credentials.access_key_id).arg("--secret-access-key-file").arg(credentials.secret_access_key);
    command.arg("--work-dir").arg(ground.folder()).arg(file);
    let output = tokio::task::spawn_blocking(move || command.output()).await.map_err(Failure::of("wait for strata-load"))?;
    let output = output.map_err(Failure::of("run strata-load"))?;
    Failure::unless(output.status.success(), || format!("strata-load: {}", String::from_utf8_lossy(&output.stderr)))
}
