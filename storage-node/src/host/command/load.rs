//! Counts the work of a shard's leader, and finds the keys and slots that cause it.
//!
//! Many threads read one shard, so they do not count each command. One that is lighter than [`SAMPLE_WORK`] is counted as that much, with a chance of
//! its work divided by that; a heavier one is always counted, as it is. This is threshold sampling (Duffield, Lund and Thorup, 2005): the sums are
//! unbiased, and no rare, heavy command is missed or multiplied.

mod average;
mod frequent;

pub use average::MovingAverages;

use crate::limits::{HOT_KEYS_COUNTED, HOT_SLOTS_COUNTED};
use bytes::Bytes;
use frequent::Frequent;
use std::sync::{Mutex, MutexGuard, PoisonError};
use strata_base::SlotRange;
use strata_kv::{
    View,
    command::Call,
    limits::SHOWN_BYTES_MAX,
    protocol::slot::slot_of,
    view::load::{Cost, HotKey, HotKeys},
};
use strata_node_api::{HotSlot, ShardLoad};

/// The weights of work. They are rough shares of CPU time, and must stay: the operator compares the figures of nodes of different builds.
const COMMAND_WORK: u64 = 4;
const READ_RECORD_WORK: u64 = 1;
const WRITTEN_RECORD_WORK: u64 = 8;
const BYTES_PER_WORK: u64 = 512;
const SCRIPT_STEPS_PER_WORK: u64 = 100;

/// The least work of a sample: that of 128 small GETs.
const SAMPLE_WORK: u64 = 128 * (COMMAND_WORK + READ_RECORD_WORK);

/// The thread that evaluates a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Thread {
    ShardLoop,
    Other,
}

/// The load of one leadership of one range of slots.
#[derive(Debug)]
pub(crate) struct LoadCounter {
    /// When it began, in monotonic milliseconds.
    since_ms: u64,
    /// The slots that a split would leave to the shard; none where it cannot split.
    lower_half: Option<SlotRange>,
    samples: Mutex<Samples>,
}

#[derive(Debug)]
struct Samples {
    /// The averages are as of this monotonic time, in milliseconds.
    as_of_ms: u64,
    work: Rate,
    loop_work: Rate,
    lower_half_work: Rate,
    /// The beginnings of keys, with their slots. They fade like the one-minute average.
    keys: Frequent<(Bytes, u16), HOT_KEYS_COUNTED>,
    /// They fade like the ten-minute average.
    slots: Frequent<u16, HOT_SLOTS_COUNTED>,
}

#[derive(Debug, Default)]
struct Rate {
    averages: MovingAverages,
    /// What has come since the averages were advanced.
    pending: f64,
}

impl Rate {
    /// All that counts for the ten-minute average.
    fn amount(&self) -> f64 {
        self.averages.ten_minutes.amount + self.pending
    }
}

impl LoadCounter {
    pub(crate) fn new(slots: SlotRange, now_ms: u64) -> LoadCounter {
        let (work, loop_work, lower_half_work) = Default::default();
        let samples = Samples { as_of_ms: now_ms, work, loop_work, lower_half_work, keys: Frequent::new(), slots: Frequent::new() };
        LoadCounter { since_ms: now_ms, lower_half: slots.halves().map(|(lower, _)| lower), samples: Mutex::new(samples) }
    }

    /// Counts a call that has come to its reply in a view, and has read so many records for that.
    pub(super) fn count(&self, thread: Thread, call: &Call, view: &View<'_>, records: u64, reply_bytes: usize) {
        let Cost { effects, effect_bytes, script_steps } = view.cost();
        let work = COMMAND_WORK
            + records * READ_RECORD_WORK
            + effects as u64 * WRITTEN_RECORD_WORK
            + (reply_bytes + effect_bytes) as u64 / BYTES_PER_WORK
            + script_steps / SCRIPT_STEPS_PER_WORK;
        let (chance, choice) = (view.random() >> 32, view.random() as u32 as usize);
        if chance % SAMPLE_WORK < work {
            // Any one of several keys stands for all, so each gets its part over time.
            let named = choice.checked_rem(call.key_positions().count()).and_then(|nth| call.key_positions().nth(nth));
            self.add_sample(thread, work, named.map(|position| &call.arguments[position][..]).or(view.last_key()));
        }
    }

    fn add_sample(&self, thread: Thread, work: u64, key: Option<&[u8]>) {
        let weight = work.max(SAMPLE_WORK) as f64;
        let commands = weight / work as f64;
        let key = key.map(|key| (key, slot_of(key), crc32fast::hash(key)));
        let mut samples = self.samples();
        samples.work.pending += weight;
        samples.loop_work.pending += if thread == Thread::ShardLoop { weight } else { 0.0 };
        // A split would take no work without a key from this shard.
        let would_move = self.lower_half.zip(key).is_some_and(|(lower, (_, slot, _))| !lower.contains(slot));
        samples.lower_half_work.pending += if would_move { 0.0 } else { weight };
        let Some((key, slot, id)) = key else { return };
        samples.keys.add(id, || (Bytes::copy_from_slice(&key[..key.len().min(SHOWN_BYTES_MAX)]), slot), weight, commands);
        samples.slots.add(slot.into(), || slot, weight, commands);
    }

    /// Brings the averages up to a monotonic time, in milliseconds.
    pub(crate) fn advance(&self, now_ms: u64) {
        let Samples { as_of_ms, work, loop_work, lower_half_work, keys, slots } = &mut *self.samples();
        let seconds = now_ms.saturating_sub(std::mem::replace(as_of_ms, now_ms)) as f64 / 1e3;
        [work, loop_work, lower_half_work].into_iter().for_each(|rate| rate.averages.add(std::mem::take(&mut rate.pending), seconds));
        let [one_minute, ten_minutes] = MovingAverages::kept_after(seconds);
        keys.fade(one_minute);
        slots.fade(ten_minutes);
    }

    pub(crate) fn report(&self, now_ms: u64) -> ShardLoad {
        let samples = self.samples();
        let percent = |part: f64| (samples.work.amount() >= 1.0).then(|| (100.0 * part / samples.work.amount()).round() as u8);
        let hottest = samples.slots.heaviest().first().and_then(|slot| Some(HotSlot { slot: slot.item, percent: percent(slot.weight)? }));
        ShardLoad {
            led_millis: now_ms.saturating_sub(self.since_ms),
            work: samples.work.averages.per_second(),
            loop_work: samples.loop_work.averages.per_second(),
            lower_half_percent: percent(samples.lower_half_work.amount()).unwrap_or(50),
            hottest_slot: hottest,
        }
    }

    fn samples(&self) -> MutexGuard<'_, Samples> {
        self.samples.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl HotKeys for LoadCounter {
    fn hottest(&self, count_max: usize) -> Vec<HotKey> {
        let samples = self.samples();
        let per_second = |amount: f64| (amount / samples.work.averages.one_minute.seconds.max(1.0)).round() as u64;
        let keys = samples.keys.heaviest().into_iter().map(|key| HotKey {
            name: key.item.0.clone(),
            slot: key.item.1,
            work: per_second(key.weight),
            commands: per_second(key.count),
        });
        keys.take_while(|key| key.work > 0).take(count_max).collect()
    }
}

#[cfg(test)]
mod tests;
