//! `top --shards` and `top --keys`: where the work is, the busiest first.

use super::{
    Nodes, View, cell, percent,
    shards::{Placed, by_shard, leader},
    table,
};
use crate::limits::KEYS_SHOWN_MAX;
use serde::Serialize;
use std::cmp::Reverse;
use strata_base::{ShardId, SlotRange, TableId};
use strata_node_api::{HotKey, HotSlot, ReplicaSummary};

/// The figures are unknown without a leader, and with one of an older version.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardWork {
    shard: ShardId,
    table: TableId,
    slots: SlotRange,
    leader: Option<String>,
    led_millis: Option<u64>,
    /// The one-minute average.
    work_per_second: Option<u64>,
    ten_minute_work_per_second: Option<u64>,
    /// Its part of the work of all shards with figures.
    work_ratio: Option<f64>,
    lower_half_percent: Option<u8>,
    hottest_slot: Option<HotSlot>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyWork {
    key: String,
    table: TableId,
    shard: ShardId,
    slot: u16,
    leader: String,
    work_per_second: u64,
    commands_per_second: u64,
}

pub fn shards(nodes: &Nodes<Vec<ReplicaSummary>>) -> Vec<ShardWork> {
    let all = by_shard(nodes);
    let total: f64 = all.iter().filter_map(|placed| leader(placed)?.1.load).map(|load| load.work.one_minute as f64).sum();
    let one = |placed: &Vec<Placed>| {
        let (pod, led) = leader(placed).unzip();
        let ReplicaSummary { shard, table, slots, .. } = *led.unwrap_or(placed[0].1);
        let load = led.and_then(|led| led.load);
        ShardWork {
            shard,
            table,
            slots,
            leader: pod.cloned(),
            led_millis: load.map(|load| load.led_millis),
            work_per_second: load.map(|load| load.work.one_minute),
            ten_minute_work_per_second: load.map(|load| load.work.ten_minutes),
            work_ratio: load.filter(|_| total > 0.0).map(|load| load.work.one_minute as f64 / total),
            lower_half_percent: load.map(|load| load.lower_half_percent),
            hottest_slot: load.and_then(|load| load.hottest_slot),
        }
    };
    let mut shards: Vec<_> = all.iter().map(one).collect();
    shards.sort_by_key(|shard| Reverse(shard.work_per_second));
    shards
}

pub fn keys(nodes: Nodes<Vec<HotKey>>) -> Vec<KeyWork> {
    let mut keys = Vec::new();
    for (pod, hot) in nodes {
        for HotKey { table, shard, slot, key, work, commands } in hot.unwrap_or_default() {
            keys.push(KeyWork { key, table, shard, slot, leader: pod.clone(), work_per_second: work, commands_per_second: commands });
        }
    }
    keys.sort_by_key(|key| Reverse(key.work_per_second));
    keys.truncate(KEYS_SHOWN_MAX);
    keys
}

/// An age in its largest whole unit.
fn age(millis: u64) -> String {
    let units = [(86_400_000, 'd'), (3_600_000, 'h'), (60_000, 'm')];
    let (length, unit) = units.into_iter().find(|(length, _)| millis >= 2 * length).unwrap_or((1_000, 's'));
    format!("{}{unit}", millis / length)
}

impl View for Vec<ShardWork> {
    fn text(&self) -> String {
        let row = |work: &ShardWork| {
            [
                work.shard.to_string(),
                work.table.to_string(),
                work.slots.to_string(),
                cell(work.leader.as_ref()),
                cell(work.led_millis.map(age)),
                cell(work.work_per_second),
                cell(work.ten_minute_work_per_second),
                percent(work.work_ratio),
                cell(work.lower_half_percent.map(|share| format!("{share}%"))),
                cell(work.hottest_slot.map(|hot| format!("{}({}%)", hot.slot, hot.percent))),
            ]
        };
        let header = ["SHARD", "TABLE", "SLOTS", "LEADER", "LED-FOR", "WORK/S", "WORK/S-10M", "SHARE", "LOWER-HALF", "HOTTEST-SLOT"];
        table(header, self.iter().map(row))
    }
}

impl View for Vec<KeyWork> {
    fn text(&self) -> String {
        if self.is_empty() {
            return "No key was used often in the last minute.\n".to_owned();
        }
        // The key comes last, since it may be long and contain spaces.
        let row = |work: &KeyWork| {
            [
                work.work_per_second.to_string(),
                work.commands_per_second.to_string(),
                work.table.to_string(),
                work.shard.to_string(),
                work.slot.to_string(),
                work.leader.clone(),
                work.key.clone(),
            ]
        };
        table(["WORK/S", "COMMANDS/S", "TABLE", "SHARD", "SLOT", "LEADER", "KEY"], self.iter().map(row))
    }
}
