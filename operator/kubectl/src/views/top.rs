//! `top`: the load of each node, from two samples of its metrics.

use super::{Nodes, View, cell, percent, size, table};
use serde::Serialize;
use std::{collections::BTreeMap, time::Duration};

/// The metrics of a node, by their names without `strata_`.
pub struct Sample {
    /// The whole numbers, without `_total`.
    values: BTreeMap<String, u64>,
    /// The highest series of each fraction, without `_ratio`.
    ratios: BTreeMap<String, f64>,
    at: Duration,
}

impl Sample {
    /// Reads a page in the text format of Prometheus.
    pub fn of(page: &str, at: Duration) -> Sample {
        let pairs = page.lines().filter_map(|line| line.strip_prefix("strata_")?.split_once(' '));
        let mut ratios = BTreeMap::<String, f64>::new();
        for (series, value) in pairs.clone() {
            if let (Some(name), Ok(value)) = (series.split('{').next().and_then(|name| name.strip_suffix("_ratio")), value.parse()) {
                let highest = ratios.entry(name.to_owned()).or_default();
                *highest = highest.max(value);
            }
        }
        Sample {
            ratios,
            values: pairs.filter_map(|(name, value)| Some((name.trim_end_matches("_total").to_owned(), value.parse().ok()?))).collect(),
            at,
        }
    }

    /// None if the counter fell, as it does when the node restarts.
    fn rate(&self, before: &Sample, name: &str) -> Option<f64> {
        let count = self.values.get(name)?.checked_sub(*before.values.get(name)?)?;
        Some(count as f64 / self.at.checked_sub(before.at)?.as_secs_f64())
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Load {
    pod: String,
    commands_per_second: Option<f64>,
    errors_per_second: Option<f64>,
    connections: Option<u64>,
    leaders: Option<u64>,
    fsync_micros: Option<u64>,
    slowest_turn_micros: Option<u64>,
    disk_free_bytes: Option<u64>,
    work_per_second: Option<u64>,
    cpu_busy_ratio: Option<f64>,
    busiest_loop_ratio: Option<f64>,
    /// Of the lookups between the two samples; unknown without any.
    record_cache_hit_ratio: Option<f64>,
    block_cache_hit_ratio: Option<f64>,
    compaction_debt_bytes: Option<u64>,
}

pub fn loads(before: &Nodes<Sample>, now: &Nodes<Sample>) -> Vec<Load> {
    let one = |(pod, sample): (&String, &Option<Sample>)| {
        let value = |name: &str| sample.as_ref()?.values.get(name).copied();
        let rate = |name: &str| sample.as_ref()?.rate(before.get(pod)?.as_ref()?, name);
        let ratio = |name: &str| sample.as_ref()?.ratios.get(name).copied();
        let hit_ratio = |cache: &str| {
            let (hits, misses) = (rate(&format!("{cache}_hits"))?, rate(&format!("{cache}_misses"))?);
            (hits + misses > 0.0).then(|| hits / (hits + misses))
        };
        Load {
            pod: pod.clone(),
            commands_per_second: rate("commands"),
            errors_per_second: rate("command_errors"),
            connections: value("client_connections"),
            leaders: value("shards_led"),
            fsync_micros: value("log_fsync_microseconds"),
            slowest_turn_micros: value("slowest_turn_microseconds"),
            disk_free_bytes: value("disk_free_bytes"),
            work_per_second: value("work_per_second"),
            cpu_busy_ratio: ratio("cpu_busy"),
            busiest_loop_ratio: ratio("shard_loop_busy"),
            record_cache_hit_ratio: hit_ratio("record_cache"),
            block_cache_hit_ratio: hit_ratio("block_cache"),
            compaction_debt_bytes: value("compaction_debt_bytes"),
        }
    };
    now.iter().map(one).collect()
}

impl View for Vec<Load> {
    fn text(&self) -> String {
        let rate = |rate: Option<f64>| cell(rate.map(|rate| format!("{rate:.1}")));
        let millis = |micros: Option<u64>| cell(micros.map(|micros| format!("{:.1}ms", micros as f64 / 1e3)));
        let row = |load: &Load| {
            [
                load.pod.clone(),
                rate(load.commands_per_second),
                rate(load.errors_per_second),
                cell(load.connections),
                cell(load.leaders),
                millis(load.fsync_micros),
                millis(load.slowest_turn_micros),
                cell(load.disk_free_bytes.map(size)),
                cell(load.work_per_second),
                percent(load.cpu_busy_ratio),
                percent(load.busiest_loop_ratio),
                percent(load.record_cache_hit_ratio),
                percent(load.block_cache_hit_ratio),
                cell(load.compaction_debt_bytes.map(size)),
            ]
        };
        let header = [
            "POD",
            "COMMANDS/S",
            "ERRORS/S",
            "CLIENTS",
            "LEADERS",
            "FSYNC",
            "LONGEST-STALL",
            "DISK-FREE",
            "WORK/S",
            "CPU",
            "LOOP",
            "RECORD-HITS",
            "BLOCK-HITS",
            "DEBT",
        ];
        table(header, self.iter().map(row))
    }
}
