//! The metrics of a storage node.

use crate::memory::Purpose;
use crate::shell::integrity::Findings;
use crate::shell::{
    client::{
        latencies::Histograms,
        node_view::{ClientCounters, cpu_micros, memory_bytes},
        registry::Clients,
    },
    governor::{Governor, MemoryReport},
    runtime::threads::HostHandle,
};
use std::sync::{Arc, atomic::Ordering::Relaxed};
use strata_engine::tablet::CacheUsage;
use strata_node_api::{ArchiveReport, Heard, Report, ShardReport, ShardRole, TableState};
use strata_telemetry::metrics::Metric;

/// A node at the time of a scrape.
pub struct Scrape {
    report: Report,
    is_ready: bool,
    /// With the interval of checkpoints; both in milliseconds.
    checkpoint_age: Option<(u64, u64)>,
    slowest_turn_micros: u64,
    counters: Arc<ClientCounters>,
    evicted_clients: u64,
    latencies: Histograms,
    memory: MemoryReport,
    record_cache: CacheUsage,
    record_cache_budget_bytes: u64,
    block_cache: CacheUsage,
    compaction_debt_bytes: u64,
    write_stalls: u64,
    findings: Arc<Findings>,
    /// Milliseconds since the Unix epoch.
    now_ms: u64,
}

impl Scrape {
    /// None where the event loop does not answer in time.
    pub async fn take(host: &HostHandle, counters: Arc<ClientCounters>, clients: &Clients, governor: &Governor) -> Option<Scrape> {
        let parts = host
            .look_at_all(|machine| (machine.report(), machine.unready(), machine.compaction_debt_bytes(), machine.checkpoint_age()))
            .await?;
        let compaction_debt_bytes = parts.iter().map(|(_, _, bytes, _)| bytes).sum();
        let is_ready = parts.iter().all(|(_, unready, ..)| unready.is_none());
        let checkpoint_age = parts.iter().find_map(|(.., age)| *age);
        let mut report = crate::host::ReportPart::join(parts.into_iter().map(|(part, ..)| part));
        report.load = host.load();
        let routes = host.routes.borrow().clone();
        // A peer that was never heard has been silent since the start; one that left the cluster is no peer.
        let silence = |store| report.heard.iter().find(|heard| heard.store == store).map_or(report.uptime_millis, |heard| heard.millis_ago);
        let peers = routes.nodes().map(|node| node.store).filter(|store| *store != report.store);
        report.heard = peers.map(|store| Heard { store, millis_ago: silence(store) }).collect();
        let latencies = counters.latencies.collect(|shard| routes.by_shard(shard).is_some());
        Some(Scrape {
            report,
            is_ready,
            checkpoint_age,
            slowest_turn_micros: host.slowest_turn_micros(),
            findings: host.integrity.clone(),
            now_ms: host.clock.now().wall_ms,
            counters,
            evicted_clients: clients.evictor.evicted.load(Relaxed),
            latencies,
            memory: governor.report(host),
            record_cache: host.record_cache.usage(),
            record_cache_budget_bytes: host.record_cache.budget_bytes(),
            block_cache: governor.block_cache_usage(),
            compaction_debt_bytes,
            write_stalls: host.write_stalls.load(Relaxed),
        })
    }

    fn sum(&self, of: fn(&ShardReport) -> u64) -> u64 {
        self.report.shards.iter().map(of).sum()
    }

    fn archive(&self) -> Option<&ArchiveReport> {
        self.report.archive.as_ref()
    }

    /// A sum that only a node with an archive has.
    fn archived(&self, of: fn(&ShardReport) -> Option<u64>) -> Option<u64> {
        self.archive().map(|_| self.report.shards.iter().filter_map(of).sum())
    }

    /// A new leader knows of no moment until a quorum has confirmed it: then it has no lag, neither none nor one since 1970.
    fn archive_lag_millis(&self) -> Option<u64> {
        let led = self.report.shards.iter().filter_map(|shard| shard.archive.as_ref());
        led.filter(|shard| shard.recovery_latest_millis > 0).map(|shard| shard.lag_millis).max()
    }
}

/// Every metric of a node.
pub const METRICS: &[Metric<Scrape>] = &[
    Metric::gauge("strata_node_info", &["version", "store", "zone"], "Always 1. An emptied volume gets a new store.", |node, out| {
        out.add(&[&node.report.version, &node.report.store, &node.report.zone], 1);
    }),
    Metric::gauge("strata_uptime_seconds", &["store"], "Time since the process started.", |node, out| {
        out.add(&[&node.report.store], node.report.uptime_millis as f64 / 1e3);
    }),
    Metric::gauge("strata_ready", &[], "1 if the node passes its readiness probe.", |node, out| {
        out.set(u64::from(node.is_ready));
    }),
    Metric::gauge("strata_problems", &[], "Number of active problems.", |node, out| {
        out.set(node.report.problems.len() as u64);
    }),
    Metric::counter("strata_cpu_seconds_total", &[], "CPU time of the process.", |_, out| {
        let (user, system) = cpu_micros();
        out.add(&[], (user + system) as f64 / 1e6);
    }),
    Metric::gauge("strata_resident_memory_bytes", &[], "Resident memory of the process.", |_, out| {
        out.set(memory_bytes().0);
    }),
    Metric::gauge("strata_memory_limit_bytes", &[], "Memory that the node stays within.", |node, out| {
        out.set(node.memory.plan.limit_bytes);
    }),
    Metric::gauge("strata_memory_allocated_bytes", &[], "Allocated memory, as the allocator counts it.", |node, out| {
        out.set(node.memory.allocated_bytes);
    }),
    Metric::gauge("strata_memory_accounted_bytes", &[], "The account, caches, memtables and a fixed base.", |node, out| {
        out.set(node.memory.accounted_bytes);
    }),
    Metric::gauge("strata_memory_account_capacity_bytes", &[], "Memory that clients and work may take together.", |node, out| {
        out.set(node.memory.plan.account_bytes);
    }),
    Metric::gauge("strata_memory_account_bytes", &["purpose"], "Memory that clients and work take now.", |node, out| {
        Purpose::ALL.iter().zip(node.memory.usage.bytes).for_each(|(purpose, bytes)| out.add(&[&purpose.name()], bytes as u64));
    }),
    Metric::gauge("strata_memory_account_waiting", &[], "Commands and other work that wait for memory now.", |node, out| {
        out.set(node.memory.usage.waiting as u64);
    }),
    Metric::counter("strata_memory_account_waits_total", &[], "Times that work had to wait for memory.", |node, out| {
        out.set(node.memory.usage.waits);
    }),
    Metric::gauge("strata_block_cache_capacity_bytes", &[], "Capacity of the block cache, less what it has lent.", |node, out| {
        out.set(node.memory.block_cache_bytes);
    }),
    Metric::gauge("strata_block_cache_used_bytes", &[], "Memory that the block cache takes.", |node, out| {
        out.set(node.block_cache.used_bytes);
    }),
    Metric::counter("strata_block_cache_hits_total", &[], "Lookups that the block cache has answered.", |node, out| {
        out.set(node.block_cache.hits);
    }),
    Metric::counter("strata_block_cache_misses_total", &[], "Other lookups in it, also those of compactions.", |node, out| {
        out.set(node.block_cache.misses);
    }),
    Metric::gauge("strata_record_cache_capacity_bytes", &[], "Capacity of the record cache.", |node, out| {
        out.set(node.record_cache_budget_bytes);
    }),
    Metric::gauge("strata_record_cache_used_bytes", &[], "Memory that the record cache takes.", |node, out| {
        out.set(node.record_cache.used_bytes);
    }),
    Metric::counter("strata_record_cache_hits_total", &[], "Lookups that the record cache has answered.", |node, out| {
        out.set(node.record_cache.hits);
    }),
    Metric::counter("strata_record_cache_misses_total", &[], "Other lookups in it; a read from the disk counts twice.", |node, out| {
        out.set(node.record_cache.misses);
    }),
    Metric::gauge("strata_compaction_debt_bytes", &[], "Bytes that compactions have yet to rewrite, by estimate.", |node, out| {
        out.set(node.compaction_debt_bytes);
    }),
    Metric::counter("strata_write_stalls_total", &[], "Times that a tablet has begun to keep writes waiting.", |node, out| {
        out.set(node.write_stalls);
    }),
    Metric::gauge("strata_work_per_second", &[], "Work of all shards that this node leads, over a minute.", |node, out| {
        out.set(node.sum(|shard| shard.load.map_or(0, |load| load.work.one_minute)));
    }),
    Metric::gauge("strata_shard_work_per_second", &["shard"], "Work of a shard that this node leads, over a minute.", |node, out| {
        node.report
            .shards
            .iter()
            .filter_map(|shard| Some((shard.shard, shard.load?)))
            .for_each(|(shard, load)| out.add(&[&shard], load.work.one_minute));
    }),
    Metric::gauge("strata_cpu_busy_ratio", &[], "CPU time over a minute, as a share of the CPU limit or of all cores.", |node, out| {
        node.report.load.iter().for_each(|load| out.add(&[], load.cpu_permille.one_minute as f64 / 1e3));
    }),
    Metric::gauge("strata_shard_loop_busy_ratio", &["loop"], "Share of a minute in which a shard loop was at work.", |node, out| {
        let loops = node.report.load.iter().flat_map(|load| &load.loops_permille);
        loops.enumerate().for_each(|(number, busy)| out.add(&[&number], busy.one_minute as f64 / 1e3));
    }),
    Metric::gauge(
        "strata_slowest_turn_microseconds",
        &[],
        "Longest turn of any shard loop in the last one to two minutes.",
        |node, out| {
            out.set(node.slowest_turn_micros);
        },
    ),
    Metric::gauge("strata_peer_silence_seconds", &["store"], "Time since the last message from the node with this store.", |node, out| {
        node.report.heard.iter().for_each(|peer| out.add(&[&peer.store], peer.millis_ago as f64 / 1e3));
    }),
    Metric::gauge("strata_client_connections", &[], "Open client connections.", |node, out| {
        out.set(node.counters.connected.load(Relaxed));
    }),
    Metric::counter("strata_quota_delayed_commands_total", &[], "Commands that the quota of their table has delayed.", |node, out| {
        out.set(node.counters.delayed.load(Relaxed));
    }),
    Metric::gauge("strata_quota_full_tables", &[], "Tables that have reached their quota of storage.", |node, out| {
        out.set(node.report.tables.as_ref().map_or(0, |tables| tables.at_quota.len() as u64));
    }),
    Metric::gauge("strata_quota_storage_used_ratio", &["table"], "Size of a table, divided by its quota of storage.", |node, out| {
        let Some(tables) = &node.report.tables else { return };
        for (table, bytes) in &tables.sizes {
            let quota = tables.catalog.quota_of(*table).and_then(|quota| quota.storage_bytes);
            // The predecessor and the successor of a table have its name.
            let name = tables.catalog.table(*table).map_or(Some("default"), |of| (of.state == TableState::Serving).then_some(&of.name[..]));
            if let Some((name, quota)) = name.zip(quota) {
                out.add(&[&name], *bytes as f64 / quota as f64);
            }
        }
    }),
    Metric::counter("strata_client_connections_refused_total", &[], "Connections refused because there were too many.", |node, out| {
        out.set(node.counters.refused.load(Relaxed));
    }),
    Metric::counter("strata_client_connections_evicted_total", &[], "Connections closed for the memory that they held.", |node, out| {
        out.set(node.evicted_clients);
    }),
    Metric::counter("strata_client_plaintext_connections_total", &[], "Connections that were served without TLS.", |node, out| {
        out.set(node.counters.plaintext.load(Relaxed));
    }),
    Metric::counter("strata_client_failed_handshakes_total", &[], "Connections whose TLS handshake failed or was missing.", |node, out| {
        out.set(node.counters.failed_handshakes.load(Relaxed));
    }),
    Metric::counter("strata_commands", &[], "Commands answered.", |node, out| {
        out.set(node.counters.commands.sum());
    }),
    Metric::counter(
        "strata_transactions_total",
        &["outcome"],
        "Transactions across shards that this node has coordinated: committed, aborted or unknown.",
        |node, out| {
            let counts = &node.counters.transactions;
            let outcomes = [("committed", &counts.committed), ("aborted", &counts.aborted), ("unknown", &counts.unknown)];
            outcomes.into_iter().for_each(|(outcome, count)| out.add(&[&outcome], count.load(Relaxed)));
        },
    ),
    Metric::counter("strata_transaction_retries_total", &[], "Attempts of those transactions beyond the first.", |node, out| {
        out.set(node.counters.transactions.retries.load(Relaxed));
    }),
    Metric::counter("strata_transaction_conflicts_total", &[], "Times that a command has met a key held by one of them.", |node, out| {
        out.set(node.counters.conflicts.count.load(Relaxed));
    }),
    Metric::counter("strata_transaction_waits_total", &[], "Times that a command has waited for such a key.", |node, out| {
        out.set(node.counters.conflicts.waits.load(Relaxed));
    }),
    Metric::counter("strata_transaction_recoveries_total", &[], "Attempts to finish one whose coordinator was silent.", |node, out| {
        out.set(node.counters.transactions.recoveries.load(Relaxed));
    }),
    Metric::counter("strata_command_errors", &[], "Error replies, including redirections and mistakes of clients.", |node, out| {
        out.set(node.counters.errors.load(Relaxed));
    }),
    Metric::histogram(
        "strata_command_duration_seconds",
        &["family", "access"],
        "Time from request to reply on the client's node.",
        |node, out| {
            for ((is_write, family), times) in &node.latencies.families {
                out.add_histogram(&[family, if *is_write { &"write" } else { &"read" }], times);
            }
        },
    ),
    Metric::histogram(
        "strata_shard_command_duration_seconds",
        &["shard"],
        "Time from request to reply, of commands for one slot.",
        |node, out| {
            node.latencies.shards.iter().for_each(|(shard, times)| out.add_histogram(&[shard], times));
        },
    ),
    Metric::gauge("strata_shards", &[], "Replicas on this node.", |node, out| {
        out.set(node.report.shards.len() as u64);
    }),
    Metric::gauge("strata_shards_led", &[], "Shards that this node leads.", |node, out| {
        out.set(node.sum(|shard| matches!(shard.role, ShardRole::Leader | ShardRole::LeaderElect).into()));
    }),
    Metric::gauge("strata_shard_has_leader", &["shard"], "1 if the replica on this node knows a leader.", |node, out| {
        node.report.shards.iter().for_each(|shard| out.add(&[&shard.shard], u8::from(shard.leader.is_some())));
    }),
    Metric::gauge("strata_shard_term", &["shard"], "Raft term of the replica; every election raises it.", |node, out| {
        node.report.shards.iter().for_each(|shard| out.add(&[&shard.shard], shard.term));
    }),
    Metric::gauge("strata_keys", &[], "Keys of all replicas, including expired keys not deleted yet.", |node, out| {
        out.set(node.sum(|shard| shard.keys));
    }),
    Metric::gauge("strata_unapplied_entries", &[], "Committed entries not yet applied.", |node, out| {
        out.set(node.sum(|shard| shard.committed.saturating_sub(shard.applied)));
    }),
    Metric::gauge("strata_log_bytes", &[], "Size of the Raft log on disk.", |node, out| {
        out.set(node.report.disk.log_bytes);
    }),
    Metric::counter("strata_log_fsyncs", &[], "Fsyncs of the Raft log.", |node, out| {
        out.set(node.report.disk.fsyncs);
    }),
    Metric::gauge("strata_log_fsync_microseconds", &[], "Moving average of the fsync time of the Raft log.", |node, out| {
        out.set(node.report.disk.fsync_micros);
    }),
    Metric::gauge("strata_disk_slow", &[], "1 while the node takes its disk for slow.", |node, out| {
        out.set(u64::from(node.report.disk.is_slow));
    }),
    Metric::gauge("strata_disk_size_bytes", &[], "Size of the data volume.", |node, out| {
        out.set(node.report.disk.total_bytes);
    }),
    Metric::gauge("strata_disk_free_bytes", &[], "Free space of the data volume.", |node, out| {
        out.set(node.report.disk.free_bytes);
    }),
    Metric::gauge("strata_disk_reserve_bytes", &[], "Free space below which writes that add data are rejected.", |node, out| {
        out.set(node.report.disk.reserve_bytes);
    }),
    Metric::gauge("strata_store_quarantined", &[], "1 if the store takes no part in Raft, since it may have lost data.", |node, out| {
        out.set(u64::from(node.report.integrity.quarantine.is_some()));
    }),
    Metric::gauge("strata_replicas_damaged", &[], "Replicas that are damaged or stopped, and not repaired yet.", |node, out| {
        out.set(node.report.integrity.damaged.len() as u64);
    }),
    Metric::counter("strata_damage_found_total", &[], "Times that a replica or a file of the store was found damaged.", |node, out| {
        out.set(node.findings.count.load(Relaxed));
    }),
    Metric::gauge("strata_scrub_interval_seconds", &[], "The configured time between scrubs; 0 for none.", |node, out| {
        out.set(node.findings.scrub().map_or(0, |scrub| scrub.report.interval_millis / 1_000));
    }),
    Metric::gauge("strata_scrub_age_seconds", &[], "Time since the last complete scrub, or since the first one began.", |node, out| {
        out.set(node.findings.scrub().map(|scrub| node.now_ms.saturating_sub(scrub.since_ms) / 1_000));
    }),
    Metric::gauge("strata_scrub_last_completed_timestamp_seconds", &[], "When the last complete scrub ended.", |node, out| {
        out.set(node.findings.scrub().and_then(|scrub| Some(scrub.report.completed_millis? / 1_000)));
    }),
    Metric::gauge("strata_scrub_damaged_files", &[], "Damaged files that the last complete scrub found.", |node, out| {
        out.set(node.findings.scrub().map(|scrub| scrub.report.damaged_files));
    }),
    Metric::counter("strata_scrub_read_bytes_total", &[], "Bytes that the scrub has read.", |node, out| {
        out.set(node.findings.scrubbed_bytes.load(Relaxed));
    }),
    Metric::gauge(
        "strata_archive_lag_milliseconds",
        &[],
        "Age of the oldest unarchived write, in shards that this node leads.",
        |node, out| {
            out.set(node.archive_lag_millis());
        },
    ),
    Metric::gauge("strata_archive_risk_bytes", &[], "Size of the unarchived log, in shards that this node leads.", |node, out| {
        out.set(node.archived(|shard| Some(shard.archive.as_ref()?.bytes_at_risk)));
    }),
    Metric::gauge("strata_archive_gaps", &[], "Gaps in the archived log of shards that this node leads.", |node, out| {
        out.set(node.archived(|shard| Some(shard.archive.as_ref()?.gaps.len() as u64)));
    }),
    Metric::counter("strata_archive_objects", &[], "Log objects uploaded.", |node, out| {
        out.set(node.archive().map(|archive| archive.objects));
    }),
    Metric::gauge(
        "strata_archive_refuses_writes",
        &[],
        "1 while writes are rejected because the unarchived log is at its bound.",
        |node, out| {
            out.set(node.archive().map(|_| u64::from(node.report.is_log_full)));
        },
    ),
    Metric::gauge("strata_archive_failing", &["class"], "1 while uploads to the archive fail, by class of the last error.", |node, out| {
        node.archive().iter().flat_map(|archive| &archive.problem).for_each(|problem| out.add(&[&problem.class], 1));
    }),
    Metric::gauge(
        "strata_checkpoint_age_seconds",
        &[],
        "Age of the oldest last checkpoint, in shards that this node leads.",
        |node, out| {
            out.set(node.checkpoint_age.map(|(age_ms, _)| age_ms / 1_000));
        },
    ),
    Metric::gauge("strata_checkpoint_interval_seconds", &[], "The configured time between checkpoints; 0 for none.", |node, out| {
        out.set(node.checkpoint_age.map(|(_, interval_ms)| interval_ms / 1_000));
    }),
    Metric::gauge(
        "strata_restore_estimate_seconds",
        &[],
        "Estimated time to restore this node's replicas from the bucket.",
        |node, out| {
            out.set(node.archive().and_then(|archive| archive.restore_millis).map(|millis| millis.div_ceil(1_000)));
        },
    ),
    Metric::gauge("strata_checkpoints_failing", &[], "Shards that this node leads whose checkpoint fails.", |node, out| {
        out.set(node.archived(|shard| shard.checkpointing.as_ref()?.problem.as_ref().map(|_| 1)));
    }),
    Metric::gauge("strata_cold_keys", &[], "Keys whose values are in the bucket, in shards that this node leads.", |node, out| {
        out.set(node.archived(|shard| Some(shard.frozen?.keys)));
    }),
    Metric::gauge(
        "strata_cold_rows",
        &[],
        "Rows in the bucket: small keys, elements, stream entries and chunks of strings.",
        |node, out| {
            out.set(node.archived(|shard| Some(shard.frozen?.rows)));
        },
    ),
    Metric::gauge("strata_hot_keys", &[], "Keys that are not cold, in the tiered shards that this node leads.", |node, out| {
        out.set(node.archived(|shard| Some(shard.keys.saturating_sub(shard.frozen?.keys))));
    }),
    Metric::gauge("strata_hot_bytes", &[], "Size of those shards on this node's volume.", |node, out| {
        out.set(node.archived(|shard| shard.frozen.map(|_| shard.file_bytes)));
    }),
    Metric::counter(
        "strata_cold_requests_total",
        &["cause"],
        "Requests for cold data: `read`, `write`, `rewrite` or `upload`.",
        |node, out| {
            let Some(requests) = node.archive().map(|archive| archive.cold_requests.unwrap_or_default()) else { return };
            for (cause, count) in
                [("read", requests.reads), ("write", requests.writes), ("rewrite", requests.rewrites), ("upload", requests.uploads)]
            {
                out.add(&[&cause], count);
            }
        },
    ),
    Metric::gauge("strata_cold_bytes", &[], "Size of the cold values in the bucket.", |node, out| {
        out.set(node.archived(|shard| Some(shard.frozen?.bytes)));
    }),
    Metric::gauge("strata_cold_dead_bytes", &[], "Garbage in the objects that hold cold values.", |node, out| {
        out.set(node.archived(|shard| Some(shard.frozen?.dead_bytes)));
    }),
    Metric::gauge("strata_restore_done_bytes", &[], "Bytes that this node has restored so far.", |node, out| {
        out.set(node.report.restore.as_ref().map(|restore| restore.done_bytes));
    }),
    Metric::gauge("strata_restore_total_bytes", &[], "Bytes that this node has to restore in total.", |node, out| {
        out.set(node.report.restore.as_ref().map(|restore| restore.total_bytes));
    }),
];
