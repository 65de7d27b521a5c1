//! The rows of `make bench`, by subject, and the order in which they run.

pub mod archive;
pub mod commands;
pub mod lab;
pub mod node;
pub mod replication;
pub mod targets;

use crate::{Ground, Wish, measure::sample, servers::found_product};
use archive::{attach, ingest, load, load_growth, restore, slabs, tiering, worst_day};
use commands::{collections, consumers, families, keyrange, queue, rivals, strings, transactions, walks, wear};
use node::{blobs, cold, crowd, loops, quota, scrub, slow_disk, slowest_turn, traces, training, write_path};
use replication::{changes, moves, outrun, replicas, splits, standby};
use strata_e2e::{
    failure::Failure,
    harness::{
        ports::Ports,
        process::{Options, test_folder},
    },
};

/// Runs the rows, and prints a line for each.
pub async fn run(wish: Wish) -> Result<(), Failure> {
    let names: Vec<&str> = targets::ROWS.iter().map(|(name, _)| *name).collect();
    if let Some(unknown) = wish.rows.iter().find(|row| !names.contains(&row.as_str())) {
        return Err(Failure::Lacking(format!("there is no row `{unknown}`: there are {}", names.join(", "))));
    }
    let on_lab: Vec<&String> = wish.rows.iter().filter(|row| lab::ROWS.contains(&row.as_str())).collect();
    for row in &on_lab {
        lab::raise(&wish, row).await?;
    }
    if !on_lab.is_empty() && on_lab.len() == wish.rows.len() {
        return Ok(());
    }
    let parent = test_folder()?;
    let folder = tempfile::Builder::new().prefix("bench-").tempdir_in(parent).map_err(Failure::of("make a folder"))?;
    let mut ground = Ground { wish, folder, ports: Ports::reserve(77)? };
    sample::tell_ground(&ground)?;
    let wish = ground.wish.clone();
    if wish.has("idle_16_shards") {
        strings::idle(&ground).await?;
    }
    if ["get_3x_vs_redis", "get_3x_p16_vs_redis", "set_3x_vs_etcd", "set_3x_p16_plain", "scan_3x_vs_redis", "leader_move"]
        .iter()
        .any(|row| wish.has(row))
    {
        let cluster = found_product(&wish, Options::three_nodes(wish.shards)).await?;
        for (row, depth) in [("get_3x_vs_redis", 1), ("get_3x_p16_vs_redis", 16)] {
            if wish.has(row) {
                strings::get_3x(&mut ground, &cluster, row, depth).await?;
            }
        }
        if wish.has("set_3x_vs_etcd") {
            strings::set_3x(&mut ground, &cluster).await?;
        }
        if wish.has("set_3x_p16_plain") {
            strings::set_plain(&ground, &cluster).await?;
        }
        if wish.has("scan_3x_vs_redis") {
            walks::scan(&mut ground, &cluster, "scan_3x_vs_redis").await?;
        }
        if wish.has("leader_move") {
            moves::leader_move(&ground, &cluster).await?;
        }
    }
    if ["set_1x_vs_redis_always", "scan_1x_vs_redis", "set_1x_beside_keys"].iter().any(|row| wish.has(row)) {
        let cluster = found_product(&wish, Options::one_node(wish.shards)).await?;
        if wish.has("set_1x_vs_redis_always") {
            strings::set_1x(&mut ground, &cluster).await?;
        }
        if wish.has("scan_1x_vs_redis") {
            walks::scan(&mut ground, &cluster, "scan_1x_vs_redis").await?;
        }
        if wish.has("set_1x_beside_keys") {
            walks::set_beside_keys(&mut ground, &cluster, "set_1x_beside_keys").await?;
        }
    }
    of_data_types(&mut ground).await?;
    if wish.has("follower_reads_vs_leader") {
        replicas::follower_reads(&ground).await?;
    }
    if wish.has(traces::NAME) {
        traces::cost(&ground).await?;
    }
    tiering::rows(&mut ground).await?;
    write_path::rows(&ground).await?;
    of_streams(&ground).await?;
    if wish.names(crowd::NAME) {
        crowd::rows(&wish.crowd).await?;
    }
    of_large_shards(&ground).await?;
    of_disks_and_buckets(&mut ground).await?;
    Ok(())
}

async fn of_streams(ground: &Ground) -> Result<(), Failure> {
    changes::rows(ground).await?;
    standby::rows(ground).await
}

async fn of_large_shards(ground: &Ground) -> Result<(), Failure> {
    if ground.wish.has("copy_5g") {
        moves::copy(ground).await?;
    }
    if ground.wish.has(outrun::NAME) {
        outrun::copy(ground).await?;
    }
    if ground.wish.has(splits::PAUSE) {
        splits::pause(ground).await?;
    }
    Ok(())
}

async fn of_data_types(ground: &mut Ground) -> Result<(), Failure> {
    if ground.wish.has(families::NAME) {
        families::families(ground).await?;
    }
    rivals::rows(ground).await?;
    transactions::rows(ground).await?;
    if ground.wish.has(collections::NAME) {
        collections::collections(ground).await?;
    }
    if ground.wish.has(queue::NAME) {
        queue::queue(ground).await?;
    }
    if ground.wish.has(consumers::NAME) {
        consumers::cost(ground).await?;
    }
    if ground.wish.has(keyrange::NAME) {
        keyrange::pages(ground).await?;
    }
    if ground.wish.has(wear::NAME) {
        wear::wear(ground).await?;
    }
    Ok(())
}

async fn of_disks_and_buckets(ground: &mut Ground) -> Result<(), Failure> {
    if ground.wish.has("get_cold_vs_rocksdb") {
        cold::get_cold(ground).await?;
    }
    for (row, work) in loops::ROWS {
        if ground.wish.has(row) {
            loops::scaling(ground, row, work).await?;
        }
    }
    if ground.wish.has(scrub::NAME) {
        scrub::latency(ground).await?;
    }
    if ground.wish.has(quota::NAME) {
        quota::neighbour(ground).await?;
    }
    if ground.wish.has(slow_disk::NAME) {
        slow_disk::recovery(ground).await?;
    }
    if ground.wish.has(slowest_turn::NAME) {
        slowest_turn::measure(ground).await?;
    }
    if ground.wish.names(training::NAME) {
        training::run(ground).await?;
    }
    if ground.wish.has("write_amplification") {
        blobs::write_amplification(ground)?;
    }
    if ground.wish.has("first_read") {
        attach::first_read(ground).await?;
    }
    if ground.wish.has("restore") {
        restore::restore(ground).await?;
    }
    if ground.wish.names(worst_day::NAME) {
        worst_day::measure(ground).await?;
    }
    slabs::rows(ground).await?;
    ingest::rows(ground).await?;
    if ground.wish.has(load::NAME) {
        load::load(ground).await?;
    }
    if ground.wish.has(load_growth::NAME) {
        load_growth::growth(ground).await?;
    }
    Ok(())
}
