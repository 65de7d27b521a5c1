//! How fast the walks of a node work: as slowly as their deadline allows.
//!
//! Everything that moving a value costs grows with the bytes moved: the look, the upload, the entries that all replicas apply, and the compactions
//! that follow. One rate therefore bounds them all. Work that moves no bytes, such as passing a key, is converted into bytes.

use super::schedule::Policy;
use crate::limits;

/// The facts from which the rate follows.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    pub(super) policy: Policy,
    /// The most that one walk through each led shard may have to move, in bytes.
    pub(super) workload_bytes: u64,
    /// The node's rate for copies, while a shard has values of a parent to adopt.
    pub(super) copy_bytes_per_second: Option<u64>,
}

impl Demand {
    pub(super) fn bytes_per_second(&self) -> u64 {
        let within = |millis: u64| self.workload_bytes / (millis / 1_000);
        let urgent = within(limits::FREEZE_URGENT_PASS_MILLIS).max(limits::FREEZE_URGENT_BYTES_PER_SECOND);
        let rate = match self.policy {
            Policy { cold_after_ms: Some(_), is_nearly_full: true } => urgent,
            // A shard holds at least the writes of `cold_after_ms`, so walks that take no longer than that keep up with them.
            Policy { cold_after_ms, .. } => {
                let deadline_ms = cold_after_ms.unwrap_or(u64::MAX).clamp(limits::FREEZE_PASS_MILLIS_MIN, limits::FREEZE_PASS_MILLIS_MAX);
                within(deadline_ms).clamp(limits::FREEZE_BYTES_PER_SECOND_MIN, urgent)
            }
        };
        rate.max(self.copy_bytes_per_second.unwrap_or(0))
    }
}

/// A token bucket that can go into debt: work may begin while there is no debt, whatever it costs.
#[derive(Debug, Default)]
pub(super) struct Pacer {
    bytes_per_second: u64,
    balance_bytes: i64,
    refilled_ms: u64,
}

impl Pacer {
    pub(super) fn set_rate(&mut self, bytes_per_second: u64) {
        self.bytes_per_second = bytes_per_second;
    }

    /// Adds the budget of the time that has passed, by the monotonic clock.
    pub(super) fn refill(&mut self, now_ms: u64) {
        let earned = self.bytes_in(now_ms.saturating_sub(self.refilled_ms));
        self.balance_bytes = self.balance_bytes.saturating_add_unsigned(earned).min(self.bytes_in(limits::FREEZE_BURST_MILLIS) as i64);
        self.refilled_ms = now_ms;
    }

    pub(super) fn has_budget(&self) -> bool {
        self.balance_bytes >= 0
    }

    pub(super) fn spend(&mut self, bytes: u64) {
        self.balance_bytes = self.balance_bytes.saturating_sub_unsigned(bytes);
    }

    /// Returns what was spent in advance.
    pub(super) fn refund(&mut self, bytes: u64) {
        self.balance_bytes = self.balance_bytes.saturating_add_unsigned(bytes);
    }

    /// The budget of so many milliseconds.
    pub(super) fn bytes_in(&self, millis: u64) -> u64 {
        self.bytes_per_second.saturating_mul(millis) / 1_000
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const HOUR_MILLIS: u64 = 3_600_000;

    #[test]
    fn the_rate_follows_the_size_of_the_node() {
        let hours = |workload_bytes: u64, cold_after_hours: u64, is_nearly_full| {
            let policy = Policy { cold_after_ms: Some(cold_after_hours * HOUR_MILLIS), is_nearly_full };
            workload_bytes / Demand { policy, workload_bytes, copy_bytes_per_second: None }.bytes_per_second() / 3_600
        };
        const TEN_TB: u64 = 10_000_000_000_000;
        assert_eq!([hours(TEN_TB, 168, false), hours(TEN_TB, 6, false), hours(TEN_TB, 168, true)], [24, 6, 1]);
        assert_eq!(hours(3_600 * MIB, 168, false), 2, "a small node does not take a day");
        assert_eq!([hours(3_600 * MIB, 0, false), hours(TEN_TB, 0, false)], [0, 1], "no pace exceeds that of a full disk");
    }

    #[test]
    fn large_pieces_of_work_keep_the_rate_and_idle_time_is_not_saved_up() {
        let mut pacer = Pacer::default();
        pacer.set_rate(MIB);
        let mut spent = 0;
        for now_ms in (HOUR_MILLIS..).step_by(50).take(2_000) {
            pacer.refill(now_ms);
            while pacer.has_budget() {
                pacer.spend(4 * MIB);
                spent += 4;
            }
        }
        assert!((100..=104).contains(&spent), "{spent} MiB in 100 seconds");
    }
}
