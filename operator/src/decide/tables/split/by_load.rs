//! `split.byLoad`: which busy shards split, and the warning about one that does not.
//!
//! The warning is a condition of its own and not a problem: the cluster serves, and its clients must not be able to make it `Degraded`. Its
//! message has no measured figure, so that it stays the same from pass to pass.

use super::{
    Pass,
    figures::{Figures, Level, Verdict},
    total_shards,
};
use crate::{
    decide::status,
    life,
    limits::{BUSY_LED_MILLIS_MIN, BUSY_WARNING_SECONDS_MIN, HALF_WORK_PERCENT_MIN, LOAD_SPLIT_SHARDS_MAX, LOAD_SPLIT_SHARDS_PER_LOOP},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use std::cmp::Reverse;
use strata_base::{SlotRange, TableId};
use strata_crds::Condition;
use strata_node_api::{Catalog, Split, TableShard};

/// The condition's type. It is present only while it is false.
pub const LOAD_SPREAD: &str = "LoadSpread";

/// Why a busy shard does not split: the reasons of the condition, the most specific one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    HotSlot,
    ShardLimit,
    FeatureLevelTooLow,
    Saturated,
}

/// A busy shard that does not split. The condition tells of the least one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Finding {
    reason: Reason,
    /// Whether the condition tells of another shard so far. Two shards with nearly the same work must not take turns.
    is_new: bool,
    /// The ten-minute average.
    work: Reverse<u64>,
    message: String,
}

impl Pass<'_> {
    /// The splits that load asks for in these tables, the busiest shard first. Sets the condition.
    pub(super) fn wanted_by_load(&mut self, listed: &Catalog, tables: &[TableId]) -> Vec<Split> {
        let conditions = &mut self.decision.status.conditions;
        let before = conditions.iter().position(|one| one.type_ == LOAD_SPREAD).map(|place| conditions.remove(place));
        if tables.is_empty() || life::ours(self.seen, self.life).all(|(_, report)| report.load.is_none()) {
            return Vec::new();
        }
        let figures = Figures::of(self);
        let (mut splits, mut findings, mut is_in_doubt) = (Vec::new(), Vec::new(), false);
        for (table, shard) in tables.iter().flat_map(|table| listed.serving_shards(*table).iter().map(|shard| (*table, shard))) {
            let subject = format!("shard {} of table {} is too busy", shard.shard, self.name_of(table));
            let is_named = before.as_ref().is_some_and(|before| before.message.starts_with(&subject));
            let verdict = figures.as_ref().and_then(|figures| Some((figures.judge(shard.shard)?, figures.loops())));
            let Some((verdict, loops)) = verdict.filter(|(verdict, _)| verdict.load.led_millis >= BUSY_LED_MILLIS_MIN) else {
                is_in_doubt |= is_named;
                continue;
            };
            // Work without keys does not follow the slots, so a split would not divide it.
            let Some(hottest) = verdict.load.hottest_slot else { continue };
            if verdict.level == Level::Calm || (verdict.level == Level::Borderline && !is_named) {
                continue;
            }
            let work = Reverse(verdict.load.work.ten_minutes);
            match hot_slot(shard, &verdict, hottest.slot).or_else(|| refusal(listed, table, shard, &verdict, loops)) {
                Some((reason, why)) => findings.push(Finding { reason, is_new: !is_named, work, message: format!("{subject}, {why}") }),
                None if verdict.level == Level::Busy => {
                    let child = self.next_child(listed, table);
                    splits.push((work, Split { table, parent: shard.shard, child, slots: shard.slots, point: None }));
                }
                None => {}
            }
        }
        self.tell_of_load(before, findings.into_iter().min(), is_in_doubt);
        splits.sort_by_key(|(work, _)| *work);
        splits.into_iter().map(|(_, split)| split).collect()
    }

    /// `is_in_doubt` says that the shard which the condition names has no figures to judge by, as after an election.
    fn tell_of_load(&mut self, before: Option<Condition>, finding: Option<Finding>, is_in_doubt: bool) {
        let is_kept = |before: &Condition| {
            // Two slots of a shard may take turns at being the hottest.
            let is_recent = self.seen.now.duration_since(before.last_transition_time.0).as_secs() < BUSY_WARNING_SECONDS_MIN;
            is_in_doubt || finding.as_ref().is_some_and(|now| now.message == before.message || (!now.is_new && is_recent))
        };
        let condition = |reason: &str, message: &str| status::condition(self.seen, LOAD_SPREAD, status::FALSE, reason, message);
        let told = match (before.filter(is_kept), &finding) {
            (Some(before), _) => condition(&before.reason, &before.message),
            (None, Some(now)) => {
                Condition { last_transition_time: Time(self.seen.now), ..condition(&format!("{:?}", now.reason), &now.message) }
            }
            (None, None) => return,
        };
        self.decision.status.conditions.push(told);
    }
}

/// The finding, if a split in the middle would not divide a shard's work.
fn hot_slot(shard: &TableShard, verdict: &Verdict, slot: u16) -> Option<(Reason, String)> {
    let is_even = (HALF_WORK_PERCENT_MIN..=100 - HALF_WORK_PERCENT_MIN).contains(&verdict.load.lower_half_percent);
    let why = match shard.slots.halves() {
        _ if shard.slots == SlotRange::ONE => "and keeps all keys in slot 0: use a table with slots: All".to_owned(),
        Some(_) if is_even => return None,
        _ => format!(
            "and a split would not divide its work, of which slot {slot} takes the most: find the keys with kubectl strata top --keys, \
             then spread them over more keys or hash tags, or read them from followers"
        ),
    };
    Some((Reason::HotSlot, why))
}

/// The finding, if a shard stays whole although its halves would share the work.
fn refusal(listed: &Catalog, table: TableId, shard: &TableShard, verdict: &Verdict, loops: usize) -> Option<(Reason, String)> {
    let table_max = LOAD_SPLIT_SHARDS_PER_LOOP * loops;
    Some(if total_shards(listed) >= LOAD_SPLIT_SHARDS_MAX {
        let why = format!("but splits by load end at {LOAD_SPLIT_SHARDS_MAX} shards in a cluster: add CPUs, or set split.minShards");
        (Reason::ShardLimit, why)
    } else if listed.serving_shards(table).len() >= table_max {
        let why = format!(
            "but splits by load end at {table_max} shards in a table, {LOAD_SPLIT_SHARDS_PER_LOOP} for each shard loop of the cluster: add \
             nodes or CPUs, or set split.minShards"
        );
        (Reason::ShardLimit, why)
    } else if let Err(why) = listed.check_splittable(shard.slots) {
        (Reason::FeatureLevelTooLow, format!("and cannot split, since {why}"))
    } else if !verdict.would_split_help {
        (Reason::Saturated, "but no other shard loop or node has room for a half of it: add nodes or CPUs".to_owned())
    } else {
        return None;
    })
}
