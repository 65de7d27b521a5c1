//! The name and the targets of every row, as `--help` shows them. The rows of `strata-bench size` print theirs with their figures.

use super::{
    archive::{slabs, tiering, worst_day},
    commands::{collections, consumers, families, keyrange, queue, rivals, transactions, wear},
    lab::{self, many_clusters, old_archive, plain_port, scale_out, skew},
    node::{crowd, quota, scrub, slow_disk, traces, training, write_path},
    replication::{changes, outrun, splits, standby},
};

/// Every row, with the lines that state its targets.
pub(super) const ROWS: &[(&str, &[&str])] = &[
    ("idle_16_shards", &["at most 200 MiB and 3% of a core"]),
    ("get_3x_vs_redis", &["at least 0.4x redis-server's GETs per CPU second"]),
    ("get_3x_p16_vs_redis", &["at least 0.2x redis-server's GETs per CPU second"]),
    ("set_3x_vs_etcd", &["at least 4x etcd's rate"]),
    ("set_3x_p16_plain", &["at least 0.7x the rate of the cluster port"]),
    ("set_1x_vs_redis_always", &["at least 0.7x redis-server's SETs per CPU second"]),
    ("scan_3x_vs_redis", &[]),
    ("scan_1x_vs_redis", &[]),
    ("set_1x_beside_keys", &[]),
    (
        "loop_scaling",
        &[
            "8 loops: at least 6x the predicted rate of one, and 5x with three replicas; at most 1.15x its CPU time per command",
            "the busiest loop at most 1.25/8 of all loops",
            "control and archiver at most 2% of the node each",
        ],
    ),
    ("loop_quorum_reads", &[]),
    ("slowest_turn", &["at most 20 ms"]),
    (
        crowd::NAME,
        &[
            "no kill, no election, no wrong reply, a peak under 90% of the memory limit",
            "p99 of small GETs under 100 ms, the account within 20% of the allocator's figure",
        ],
    ),
    (families::NAME, &["at least 0.5x redis-server's commands per CPU second"]),
    (
        rivals::NAME,
        &[
            "geometric means per CPU second:",
            "reads at least 1.5x Kvrocks, writes 1.3x Kvrocks without fsync, no load below 1.0x",
            "reads at least 0.4x Valkey, GET without a pipeline 0.7x",
        ],
    ),
    (rivals::latency::NAME, &["the p99 of SET at most 3x the disk's p99 for a sync"]),
    (rivals::sustained::NAME, &["one node: at least 1.3x Kvrocks's commands per CPU second"]),
    (rivals::leaderboard::NAME, &["at least Kvrocks's commands per CPU second", "with --members 10000000: ZRANK under 2 ms"]),
    (rivals::skewed::NAME, &["at least 1.3x Kvrocks's commands per CPU second"]),
    (collections::NAME, &[]),
    (consumers::NAME, &["an XADD beside 1,000 consumers takes at most 1.5x the CPU time of one beside 10"]),
    (queue::NAME, &["no job lost or duplicated"]),
    (
        wear::NAME,
        &["at most 3x the fresh time, where redis-server stays flat", "another client's SET waits at most 50 ms during a large removal"],
    ),
    (keyrange::NAME, &["a page of the large tag takes at most 3x as long as one of the small tag"]),
    (transactions::LATENCY, &["at most 4x the median latency in one shard"]),
    (transactions::CONTENDED, &["at least 200 a second, no error, and no client starves"]),
    (transactions::CPU, &["at most 1.03x the baseline's CPU time"]),
    (write_path::CPU, &["at most 1.05x the baseline's CPU time"]),
    (write_path::RECEIVED, &["at most 0.25x the median latency without `acknowledge: Received`"]),
    (changes::DELAY, &["at most 200 ms at p99"]),
    (changes::CPU, &["at most 1.15x the CPU time without a stream"]),
    (changes::STALLED, &[]),
    (changes::IDLE, &["with 256 shards, at most 2x the log without consumers"]),
    (changes::REPLAY, &["at least 3x the write capacity"]),
    (standby::LAG, &["with 64 shards, under 1 s at p99"]),
    (standby::CATCH_UP, &["after ten minutes, at least twice the rate of the writes"]),
    ("get_cold_vs_rocksdb", &["at least 0.7x the rate of a plain RocksDB reader"]),
    ("write_amplification", &[]),
    (tiering::SPACE, &["at least 80% of tablet space saved, at most 1.5 bucket bytes per value byte"]),
    (tiering::READS, &["at most 1.1x the latency of a ranged GET at p50, 1.5x at p99"]),
    (tiering::FREEZING, &["p99 of hot GETs at most 1.15x that afterwards"]),
    (tiering::OUTAGE, &["hot commands work, cold reads fail within 5 s"]),
    (slabs::BEYOND_DISK, &["no refusal, a bucket under 20 GB, at least 0.5x the rate without tiering"]),
    (
        slabs::MAPPINGS,
        &[
            "at most 4 bytes a row on disk; copies transfer under 10% of the data; p99 of hot GETs at most 1.2x",
            "a cold read takes one request and at most 1.2x its time; under one for 10,000 absent keys; 3 round trips for 32 overwrites",
        ],
    ),
    (slabs::STREAMS, &["at most 3% stays local; two requests for 100 old entries, none for an append"]),
    ("restore", &["at least 0.8x the rate of plain parallel GETs"]),
    (
        worst_day::NAME,
        &[
            "a restore within twice that of a fresh backup plus 120 s, estimated within a factor of 2",
            "checkpoints upload at most 3x the bytes of the log",
        ],
    ),
    ("first_read", &["at 16 GiB at most 1.3x the time at 1 GiB, with at most 2% fetched"]),
    ("bulk_load_vs_set", &["at least 20x the rate of pipelined SETs"]),
    ("bulk_load_growth", &["ten times the rows take at most 12x the time, and the same memory"]),
    ("merge", &["twice the rate of unsorted pipelined SETs", "at half that rate, clients' p99 at most doubles"]),
    ("export", &["100 million rows within 30 minutes and 1 GiB"]),
    ("build_tasks", &["at most twice the CPU time of a single build"]),
    ("leader_move", &["p99 of a shard's longest client latency at most 100 ms"]),
    ("follower_reads_vs_leader", &["at least 1.5x the rate of the leader alone"]),
    (scrub::NAME, &["at the default pace, at most 1.1x the p99 without a scrub"]),
    (quota::NAME, &["a table at ten times its quota is held within 10%, and the p99 of another one at most doubles"]),
    (slow_disk::NAME, &["p99 is back within a minute"]),
    (traces::NAME, &["less than 3% more CPU time"]),
    (training::NAME, &["none: it is the workload for profile-guided optimisation"]),
    ("copy_5g", &["p99 of other shards at most 1.5x that without a copy"]),
    (outrun::NAME, &["at most 1.5x the data is sent"]),
    (splits::PAUSE, &["longest latency at most 200 ms, files afterwards at most 1.2x their size"]),
    (splits::ON_LAB, &["no request fails, DBSIZE is exact"]),
    (splits::OF_ROWS, &["all nodes split at once, no request fails"]),
    (plain_port::NAME, &["at least 0.8x the rate of the cluster port"]),
    (
        many_clusters::NAME,
        &["at most 256 MiB, and 5 s from an edit to the Service", "under 1 request a second to the API server for each idle cluster"],
    ),
    (scale_out::NAME, &["at most 1.5x the time of a plain copy, and 1.1x the minimum of moves"]),
    (
        skew::NAME,
        &["a busy shard splits, and a hot key gets HotSlot instead", "1.5x the reads of a hot node within 15 minutes, then no move"],
    ),
    (old_archive::NAME, &["Ready in at most 1.5x the time of a young archive"]),
];

/// Tests that measure something, by the arguments of `cargo test --workspace --test`.
const TESTS: &[(&str, &[&str])] = &[
    ("kubernetes -- a_standby", &["lag at most 1 s, equal contents after an outage, a switchover pauses writers at most 5 s"]),
    ("operator large::", &["with 100 nodes and 512 shards, a pass under 1 s and 256 MiB"]),
    ("archive_age first_change", &["no more requests after a year than after a day"]),
];

/// The end of `--help`.
pub fn help() -> String {
    let (rows, on_lab, tests) = (table(ROWS), lab::ROWS.join(", "), table(TESTS));
    format!(
        "Rows and their targets:\n{rows}\n\
         These run on the lab for up to an hour: {on_lab}.\n\
         They, `crowd`, `training`, `worst_day`, `slabs_*` and `rivals*` run only where they are named. The rows of `size` print their targets.\n\n\
         Targets that `cargo test --workspace --test` measures:\n{tests}"
    )
}

fn table(rows: &[(&str, &[&str])]) -> String {
    let mut text = String::new();
    for (name, targets) in rows {
        text += &format!("  {name:26}{}\n", targets.first().unwrap_or(&"no target"));
        text.extend(targets.iter().skip(1).map(|target| format!("  {:26}{target}\n", "")));
    }
    text
}
