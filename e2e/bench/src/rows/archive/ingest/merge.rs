//! `strata-load apply` into three replicas with an archive, beside unsorted pipelined SETs, and what a client notices of it at half its rate.

use super::{Site, VALUE_BYTES, write_csv};
use crate::{
    Ground,
    generator::{Load, Work, routes::key_name},
    measure::{
        meter::{Latencies, until_quiet},
        sample::tell_row,
    },
    servers::{Side, product_settings},
    tell,
};
use std::time::{Duration, Instant};
use strata_archive::{format::layout::Layout, restore::Target};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
};

pub(super) const NAME: &str = "merge";

/// The table has this many rows for each that is merged.
const SHARE: u32 = 5;

/// How long the SETs and the client are measured.
const LENGTH: Duration = Duration::from_secs(30);

/// The pause of the client after each pair of commands.
const PAUSE: Duration = Duration::from_millis(2);

pub(super) async fn measure(site: &Site, ground: &Ground) -> Result<(), Failure> {
    let cluster = loaded_cluster(site).await?;
    let (port, rows) = (cluster.ports(0).plain, site.rows / SHARE);
    let mut rng = fastrand::Rng::with_seed(7);
    let line = |nth: u32| match key_name(nth * SHARE) {
        key if nth.is_multiple_of(10) => format!("{key},,1"),
        key => format!("{key},{:032x},", rng.u128(..)),
    };
    write_csv(&site.path("delta.csv"), "key,value,gone", (0..rows).map(line)).map_err(Failure::of("write the delta"))?;
    let apply = format!("apply @/delta.csv --delete-column gone --work-dir @ --to redis://127.0.0.1:{port}");
    let cost = site.load(&apply).await?;
    let rate = f64::from(rows) / cost.seconds;
    Connection::open(port).await?.expect("DBSIZE", &(site.rows - rows.div_ceil(10)).to_string()).await?;
    tell(&format!("  {NAME}: {rows} rows in {:.0} s with the sort, {:.0} MiB; DBSIZE is exact", cost.seconds, cost.peak_mib));

    until_quiet(&cluster.processes()).await?;
    let alone = client(port, site.rows).await?;
    let beside = async {
        until_overwritten(port).await?;
        client(port, site.rows).await
    };
    let half = format!("{apply} --rate {}", (rate / 2.0).ceil());
    let beside = tokio::select! {
        biased;
        beside = beside => beside?,
        ended = site.load(&half) => return ended.and(Err(Failure::Lacking("the merge is too short to measure: raise --ingest-rows".to_owned()))),
    };
    for (nth, command) in ["SET", "GET"].into_iter().enumerate() {
        let (ratio, beside, alone) = (beside[nth] / alone[nth], beside[nth], alone[nth]);
        tell(&format!("bench {NAME}_p99 command={command} ratio={ratio:.2} ({beside:.2} ms at half the rate, {alone:.2} alone)"));
    }

    until_quiet(&cluster.processes()).await?;
    let (load, side) = (Load { work: Work::Set, connections: 64, depth: 64, value_bytes: VALUE_BYTES }, Side::ours(&cluster));
    let routes = crate::generator::routes::Routes::ask(side.endpoints.clone(), site.rows).await?;
    let sets = side.measure_drained((ground.wish.warm, LENGTH), load, routes).await?.rate();
    tell_row(
        NAME,
        "rows a second, and unsorted SETs a second",
        (rate, sets),
        &format!("into {} rows; 64 connections with 64 SETs each", site.rows),
    );
    Ok(())
}

async fn loaded_cluster(site: &Site) -> Result<ProcessCluster, Failure> {
    site.build("base", "rows").await?;
    std::fs::remove_dir_all(site.path("rows")).map_err(Failure::of("remove the rows"))?;
    let archive =
        ArchiveSettings { endpoint: site.store.endpoint(), credentials: site.store.credentials(), ..ArchiveSettings::below("live") };
    let settings = Settings { archive: Some(archive), ..product_settings() };
    let cluster = ProcessCluster::start(79, Options { settings, ..Options::three_nodes(site.shards) }).await?;
    let restoring = cluster.begin_restore_from(Layout::new("base").expect("it is a sensible path"), Target::Latest).await?;
    cluster.until_fetched().await?;
    cluster.finish_restore(&restoring).await?;
    cluster.raise_level().await?;
    cluster.spread_leaders().await?;
    until_quiet(&cluster.processes()).await.map(|()| cluster)
}

/// Waits until a merge has sorted its rows and writes: it then replaces a mark in its first slot.
async fn until_overwritten(port: u16) -> Result<(), Failure> {
    let mut connection = Connection::open(port).await?;
    let of_delta = (1..).filter(|nth: &u32| !nth.is_multiple_of(10)).map(|nth| key_name(nth * SHARE));
    let key = of_delta.take(100).min_by_key(|key| strata_e2e::workload::slot::slot_of(key)).unwrap_or_default();
    connection.expect(&format!("SET {key} mark"), "OK").await?;
    let is_replaced = async || match connection.call(&format!("GET {key}")).await.map(|reply| reply.to_string()) {
        Ok(value) if value != "mark" => Ok(()),
        other => Err(format!("{other:?}")),
    };
    wait::until(super::DEADLINE, "the merge writes", is_replaced).await
}

/// The p99 of one client's SETs and GETs of random keys, in milliseconds.
async fn client(port: u16, keys: u32) -> Result<[f64; 2], Failure> {
    let (mut connection, begun) = (Connection::open(port).await?, Instant::now());
    let (mut sides, mut rng) = ([Latencies::default(), Latencies::default()], fastrand::Rng::with_seed(3));
    while begun.elapsed() < LENGTH {
        let [written, read] = [(); 2].map(|()| key_name(rng.u32(..keys)));
        for (side, line) in sides.iter_mut().zip([format!("SET {written} value"), format!("GET {read}")]) {
            let sent = Instant::now();
            connection.run(&[line]).await?;
            side.add(sent.elapsed(), 1);
        }
        wait::pause(PAUSE).await;
    }
    Ok(sides.map(|side| side.quantile_ms(0.99)))
}
