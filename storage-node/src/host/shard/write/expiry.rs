//! When the leader removes expired keys and unused payloads, and how many at a time.
//!
//! A backlog is removed in short steps, each after the previous one is applied, so that client commands get their turn in between. A base rate
//! applies to an idle node. While clients write, expiry *yields*: it goes at half that rate, and keeps only one core busy at a time.
//!
//! Whatever the base rate, every new entry that clients add to the expiry index pays for a little more than its own removal. If they add
//! more than one full step for each commit, steps *go ahead*: they do not wait for each other, as far as what clients write meanwhile allows.

use super::{
    maintenance::{Kept, Maintenance},
    prefetch::Purpose,
};
use crate::{
    host::shard::{context::LoopContext, replica::Replica},
    limits,
};
use bytes::Bytes;
use strata_archive::limits::CLOCK_ERROR_MS;
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::{
    Effect, Family,
    upkeep::expiry::{Work, cost_of_entry},
};

/// The progress of expiry in a shard that this node leads.
#[derive(Debug, Default)]
pub(crate) struct Expiry {
    /// The expiry index is empty before this key, once the proposed steps are applied.
    cursor: Bytes,
    /// Takes the place of the cursor while a split is unpublished. The entries of the child's keys stay behind it.
    split_cursor: Bytes,
    /// The first entry before the cursor that was passed over, since a transaction held its key.
    first_held: Option<Bytes>,
    /// Whether something may be due.
    is_active: bool,
    /// When to look again while nothing is due.
    next_look_tick: u64,
    /// What is left of this tick's base rate, in records.
    records_left: usize,
    /// Records that became due or expiring during the backlog, and that no step has matched yet.
    owed_records: usize,
    /// The bytes of effects for which steps may go ahead. Only clients earn them, so they keep their turn.
    ahead_bytes: usize,
    /// The prefetches that have begun since the last step.
    misses: u8,
    /// Whether clients have sent commands to the shard since the last tick.
    has_clients: bool,
    /// The ticks for which it still yields to the clients of its loop.
    yielding_ticks: u64,
    /// Whether the last step has removed mostly rows of collections.
    is_among_rows: bool,
    /// The size of a yielding step beyond its minimum. Such a step waits for its commit, so short ones may fall behind.
    extra_records: usize,
    /// The log index of the last step.
    last_index: u64,
    /// The earliest Unix time of a step, in milliseconds. It is 0 unless the HLC stands still, far ahead of the clock.
    floor_ms: u64,
}

impl Expiry {
    /// The Unix time of a step, given that of the clock.
    pub(super) fn step_ms(&self, now_ms: u64) -> u64 {
        now_ms.max(self.floor_ms)
    }

    /// Starts from the beginning of the index again, because proposed steps may be lost.
    pub(super) fn rewind(&mut self) {
        (self.cursor, self.split_cursor, self.last_index) = (Bytes::new(), Bytes::new(), 0);
    }

    /// A transaction has released its keys with these effects. They were evaluated earlier, so their entries may lie before the cursor.
    pub(super) fn note_release(&mut self, effects: &[Effect]) {
        let added = |effect: &Effect| if let Effect::Put { family: Family::Due, key, .. } = effect { Some(key.clone()) } else { None };
        if let Some(first) = effects.iter().filter_map(added).chain(self.first_held.take()).min() {
            for cursor in [&mut self.cursor, &mut self.split_cursor].into_iter().filter(|cursor| **cursor > first) {
                *cursor = Bytes::copy_from_slice(&first);
            }
        }
    }

    /// Follows a batch that is written to the tablet.
    pub(crate) fn apply(&mut self, changes: &[TabletChange]) {
        if self.is_active {
            let cost =
                |change: &TabletChange| if let TabletChange::Put(TabletFamily::Due, _, value) = change { cost_of_entry(value) } else { 0 };
            let added: usize = changes.iter().map(cost).sum();
            self.owed_records += added + added / limits::EXPIRY_OWED_PER_EXTRA_RECORD;
        }
    }

    /// Effects of clients are proposed. Their removal takes their keys, and as much again at most for the index and the notes of a stream.
    pub(super) fn note_written(&mut self, effects: &[Effect]) {
        let removal = |effect: &Effect| if let Effect::Put { value, .. } = effect { effect.size() - value.len() } else { 0 };
        self.ahead_bytes = match self.is_outrun() {
            true => (self.ahead_bytes + 2 * effects.iter().map(removal).sum::<usize>()).min(limits::EXPIRY_AHEAD_BYTES_MAX),
            false => 0,
        };
    }

    /// A step has come to these effects. None goes ahead of one that has done nothing.
    pub(super) fn note_step(&mut self, effects: &[Effect]) {
        self.misses = 0;
        self.ahead_bytes = if effects.is_empty() { 0 } else { self.ahead_bytes.saturating_sub(effects.iter().map(Effect::size).sum()) };
    }

    /// A step waits for the disk. A prefetch sees no unapplied steps, so it may read only what they remove: then the next one awaits their commit.
    fn note_prefetch(&mut self) {
        self.misses = self.misses.saturating_add(1);
        self.charge(limits::EXPIRY_STEP_RECORDS, 0);
    }

    /// A command has come.
    pub(super) fn note_command(&mut self) {
        self.has_clients = true;
    }

    /// Whether it takes short steps, and reads for one at a time. What clients owe is removed at full speed.
    fn is_yielding(&self) -> bool {
        self.yielding_ticks > 0 && self.owed_records < limits::EXPIRY_STEP_RECORDS
    }

    /// The size of the next step.
    fn step_records(&self) -> usize {
        match self.is_yielding() {
            true if self.is_among_rows => limits::EXPIRY_YIELDING_STEP_RECORDS_MAX,
            true => limits::EXPIRY_YIELDING_STEP_RECORDS + self.extra_records,
            false => self.owed_records.clamp(limits::EXPIRY_STEP_RECORDS, limits::EXPIRY_STEP_RECORDS_MAX),
        }
    }

    /// Begins a tick with a base rate of so many records. Yielding steps grow if they have used less than half of the last one, or have
    /// used neither all of it nor kept up with clients.
    fn refill(&mut self, records: usize) {
        const SHORTEST: usize = limits::EXPIRY_YIELDING_STEP_RECORDS;
        let is_behind = self.is_active && (self.records_left > records / 2 || (self.records_left > 0 && self.owed_records > SHORTEST));
        self.extra_records = match is_behind {
            true => (self.extra_records + SHORTEST).min(limits::EXPIRY_YIELDING_STEP_RECORDS_MAX - SHORTEST),
            false => self.extra_records.saturating_sub(SHORTEST),
        };
        self.records_left = records;
    }

    /// The jobs of a step's prefetch. At full speed they read for several steps.
    pub(super) fn prefetch_jobs(&self, step: &Work) -> Vec<Work> {
        if self.is_yielding() {
            return vec![step.clone()];
        }
        let ahead = if self.may_go_ahead() { self.owed_records.min(limits::EXPIRY_AHEAD_PREFETCH_RECORDS_MAX) } else { 0 };
        let records_max = limits::EXPIRY_PREFETCH_RECORDS.max(step.records_max).max(ahead);
        Work { records_max, ..step.clone() }.split(limits::EXPIRY_PREFETCH_JOBS).collect()
    }

    /// Whether the next step may begin, given the applied index.
    pub(super) fn may_step(&self, applied: u64) -> bool {
        let has_turn = applied >= self.last_index || (self.may_go_ahead() && self.misses <= 1);
        self.is_active && has_turn && (self.records_left > 0 || self.owed_records >= limits::EXPIRY_STEP_RECORDS)
    }

    /// Whether the largest step is owed.
    fn is_outrun(&self) -> bool {
        self.owed_records >= limits::EXPIRY_STEP_RECORDS_MAX
    }

    fn may_go_ahead(&self) -> bool {
        self.is_outrun() && self.ahead_bytes > 0
    }

    /// A step of a size, or a prefetch, has removed so many records and takes its part of the rate. A short step often ends at once, at a
    /// record that is not in memory, so it pays for what it did. Only that is taken from what clients owe, too, but always a little, so that
    /// attempts without progress end.
    fn charge(&mut self, size: usize, removed: usize) {
        let done = removed.max(self.step_records().min(limits::EXPIRY_STEP_RECORDS) / 10);
        let records = if self.is_yielding() { done } else { size };
        self.records_left = self.records_left.saturating_sub(records.min(limits::EXPIRY_STEP_RECORDS));
        self.owed_records = self.owed_records.saturating_sub(done);
    }

    fn rest(&mut self, tick: u64) {
        (self.is_active, self.owed_records, self.ahead_bytes, self.next_look_tick) = (false, 0, 0, tick + limits::EXPIRY_TICKS);
    }
}

/// What the shards of one loop have in common in a tick.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpiryLoad {
    /// The number of shards that have a backlog, and divide the loop's base rate.
    backlogs: usize,
    has_clients: bool,
}

impl ExpiryLoad {
    pub(crate) fn of<'a, T: 'a>(replicas: impl Iterator<Item = &'a Replica<T>>) -> ExpiryLoad {
        replicas.map(|replica| &replica.writes.expiry).fold(ExpiryLoad { backlogs: 0, has_clients: false }, |load, expiry| ExpiryLoad {
            backlogs: load.backlogs + usize::from(expiry.is_active),
            has_clients: load.has_clients || expiry.has_clients,
        })
    }
}

impl<T> Replica<T> {
    /// At each tick.
    pub(crate) fn tick_expiry(&mut self, cx: &LoopContext<'_, T>, load: ExpiryLoad) {
        let (hlc_ms, expiry) = (self.writes.hlc.millis(), &mut self.writes.expiry);
        expiry.has_clients = false;
        expiry.yielding_ticks = if load.has_clients { limits::EXPIRY_TICKS } else { expiry.yielding_ticks.saturating_sub(1) };
        let steps = limits::EXPIRY_STEPS_PER_TICK.div_ceil(load.backlogs.max(1)).max(limits::EXPIRY_STEPS_PER_TICK_MIN);
        expiry.refill(steps * limits::EXPIRY_STEP_RECORDS / if expiry.yielding_ticks > 0 { 2 } else { 1 });
        if !expiry.is_active && cx.env.tick >= expiry.next_look_tick {
            // A payload is due when the millisecond of its deletion has passed. After clocks were set back, that may take hours. So each look
            // may end one millisecond, which is far slower than real time.
            expiry.floor_ms = if hlc_ms > cx.env.now_ms + CLOCK_ERROR_MS { hlc_ms + 1 } else { 0 };
            expiry.is_active = true;
        }
    }

    /// Whether anything expires before a Unix time. Also true while the index is being read from the disk.
    pub(super) fn may_expire_before(&mut self, cx: &mut LoopContext<'_, T>, until_ms: u64) -> bool {
        // Overdue entries count: that of a hash also stands for its later fields.
        let find = Maintenance::FindDue { from: self.writes.expiry.cursor.clone(), until_ms };
        !matches!(self.run_maintenance(cx, &find), Some(Kept::Due(step)) if step.next_due_ms.is_none())
    }

    /// Takes the next step, if the rate allows one.
    pub(crate) fn expire_due(&mut self, cx: &mut LoopContext<'_, T>) {
        if !self.writes.expiry.may_step(self.applied.index) || self.writes.prefetches.is_running(Purpose::Expiry) {
            return;
        }
        let keeps_foreign = super::trim::keeps_foreign_keys(self, cx);
        let Expiry { cursor, split_cursor, .. } = &self.writes.expiry;
        let from = if keeps_foreign && split_cursor > cursor { split_cursor.clone() } else { cursor.clone() };
        let records = self.writes.expiry.step_records();
        let work = Work { from, horizon_ms: 0, keeps_foreign, ..Work::of(records) };
        let has_more = match self.run_maintenance(cx, &Maintenance::Due(work)) {
            Some(Kept::Due(step)) => {
                self.writes.expiry.charge(records, step.removed + step.fields + step.stale + step.reclaimed + step.sides);
                self.writes.expiry.is_among_rows = step.fields + step.reclaimed > step.removed + step.stale + step.sides;
                cx.env.settings.node.into_iter().for_each(|node| node.count_expired(step.removed as u64));
                self.writes.expiry.last_index = self.writes.last_place.map_or(0, |place| place.index);
                self.writes.expiry.first_held = self.writes.expiry.first_held.take().into_iter().chain(step.first_held).min();
                if keeps_foreign {
                    self.writes.expiry.split_cursor = step.resume_at;
                } else {
                    // Later commands add entries from the last proposed time on. That is earlier than this step's if it proposed nothing.
                    self.writes.expiry.cursor = step.resume_at.min(Bytes::copy_from_slice(&self.writes.hlc.millis().to_be_bytes()));
                }
                if self.writes.expiry.may_go_ahead() && !cx.shared.preempted.contains(&self.shard) {
                    cx.shared.preempted.push(self.shard);
                }
                step.next_due_ms.is_some_and(|due_ms| due_ms <= self.writes.expiry.step_ms(cx.env.now_ms))
            }
            None if self.writes.prefetches.is_running(Purpose::Expiry) => {
                self.writes.expiry.note_prefetch();
                true
            }
            // A restore may take long to fetch the file that the step needs, and a bad block stays. Any other obstacle passes soon.
            None => self.is_serving() && self.attachment().is_none() && !self.damage.is_damaged(),
            Some(_) => false,
        };
        if !has_more {
            self.writes.expiry.rest(cx.env.tick);
            self.writes.prefetches.release(Purpose::Expiry);
        }
    }
}

#[cfg(test)]
mod tests;
