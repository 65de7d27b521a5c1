//! Which shard is walked next: the one that has been due for the longest time.
//!
//! A walk that yields its turn is due again from that moment, which puts it behind every shard that is already waiting. All times are monotonic
//! milliseconds.

use crate::limits;
use strata_base::ShardId;

/// The age of a walk that moves no value off the volumes, and only looks after the segments that exist.
pub(super) const NEVER_OLD: u64 = u64::MAX;

/// The settings and facts of the node that decide when its shards are due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Policy {
    /// None where tiering is off, and walks only adopt the values of a parent and free segments.
    pub(super) cold_after_ms: Option<u64>,
    pub(super) is_nearly_full: bool,
}

/// When one shard is walked.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timetable {
    /// When the last walk for old values ended, or the leadership began.
    ended_ms: u64,
    /// The latest start of the first walk of this term. Leaders may change more often than walks are due.
    first_due_ms: Option<u64>,
    /// Values that nobody used for this long are old.
    age_ms: u64,
    /// When the next walk for a parent's values is due; none once there are no such values.
    adopt_ms: Option<u64>,
    /// When the unfinished job is due for its next turn.
    resume_ms: Option<u64>,
    /// Since when all walks were stalled for the same reason, and whether that is a failing store.
    stalled: Option<(u64, bool)>,
}

impl Timetable {
    /// For a new leader. It adopts at once, because the parent's segments may be removed, and looks for old values after a pause.
    pub(super) fn new(now_ms: u64, policy: Policy, is_restored: bool) -> Timetable {
        let age_ms = policy.cold_after_ms.unwrap_or(limits::ADOPTED_IN_MILLIS);
        let first_due_ms = Some(now_ms + limits::FREEZE_FIRST_WALK_MILLIS_MAX);
        Timetable { ended_ms: now_ms, first_due_ms, age_ms, adopt_ms: is_restored.then_some(now_ms), resume_ms: None, stalled: None }
    }

    /// Shortens the first pause by up to a quarter. Otherwise the same shards would be last in line after every restart.
    pub(super) fn with_jitter(self, policy: Policy, rng: &mut fastrand::Rng) -> Timetable {
        let due_ms = self.tiering_due_ms(policy);
        Timetable { first_due_ms: Some(due_ms - rng.u64(..=(due_ms - self.ended_ms) / 4)), ..self }
    }

    pub(super) fn age_ms(&self) -> u64 {
        self.age_ms
    }

    pub(super) fn has_adopted(&self) -> bool {
        self.adopt_ms.is_none()
    }

    pub(super) fn set_adopted(&mut self) {
        self.adopt_ms = None;
    }

    /// Whether the adoption has been stalled for this long.
    pub(super) fn has_waited(&self, patience_ms: u64, now_ms: u64) -> bool {
        !self.has_adopted() && self.stalled.is_some_and(|(since_ms, _)| since_ms + patience_ms <= now_ms)
    }

    /// After [`Timetable::finish`]. The pauses between stalled walks double. Any progress begins the wait anew: a copy of the bucket may be under way.
    pub(super) fn note_stall(&mut self, is_stalled: bool, has_failed: bool, now_ms: u64) {
        let before = self.stalled.filter(|(_, had_failed)| *had_failed == has_failed);
        self.stalled = is_stalled.then_some(before.unwrap_or((now_ms, has_failed)));
        if let (Some((since_ms, _)), Some(adopt_ms)) = (self.stalled, &mut self.adopt_ms) {
            *adopt_ms = now_ms + (now_ms - since_ms).clamp(limits::FREEZE_RESUME_MILLIS, limits::FREEZE_FIRST_WALK_MILLIS_MAX);
        }
    }

    fn tiering_due_ms(&self, policy: Policy) -> u64 {
        // A disk that fills up cannot wait a day for the walk that lowers the age.
        let age_ms = if policy.is_nearly_full { self.age_ms.min(limits::COLD_AFTER_MILLIS_MIN) } else { self.age_ms };
        (self.ended_ms + age_ms / limits::FREEZE_LOOKS).min(self.first_due_ms.unwrap_or(u64::MAX))
    }

    fn due_ms(&self, policy: Policy) -> u64 {
        self.resume_ms.unwrap_or_else(|| self.tiering_due_ms(policy).min(self.adopt_ms.unwrap_or(u64::MAX)))
    }

    /// Begins a walk. Returns the age from which it moves values, or none if it only adopts. The age halves with each walk while the disk is nearly
    /// full.
    pub(super) fn begin(&mut self, policy: Policy, now_ms: u64) -> Option<u64> {
        if now_ms < self.tiering_due_ms(policy) {
            return None;
        }
        let Some(wished_ms) = policy.cold_after_ms else { return Some(NEVER_OLD) };
        self.age_ms = if policy.is_nearly_full { (self.age_ms / 2).max(limits::COLD_AFTER_MILLIS_MIN.min(wished_ms)) } else { wished_ms };
        Some(self.age_ms)
    }

    pub(super) fn suspend(&mut self, resume_ms: u64) {
        self.resume_ms = Some(resume_ms);
    }

    /// The shard is due whenever its next walk is.
    pub(super) fn await_walk(&mut self) {
        self.resume_ms = None;
    }

    pub(super) fn finish(&mut self, now_ms: u64, only_adopted: bool, has_problem: bool) {
        self.resume_ms = None;
        if !only_adopted {
            (self.ended_ms, self.first_due_ms) = (now_ms, None);
        }
        // Walks follow each other until one finds nothing to adopt. One that has failed is not repeated at once.
        let pause_ms = if has_problem { self.age_ms / limits::FREEZE_LOOKS } else { 0 };
        self.adopt_ms = self.adopt_ms.map(|_| now_ms + pause_ms);
    }
}

/// The shard that has been due for the longest time, if any is due.
pub(super) fn longest_overdue<'a>(shards: impl Iterator<Item = (ShardId, &'a Timetable)>, policy: Policy, now_ms: u64) -> Option<ShardId> {
    let due = shards.map(|(shard, timetable)| (timetable.due_ms(policy), shard));
    due.filter(|(due_ms, _)| *due_ms <= now_ms).min().map(|(_, shard)| shard)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MILLIS: u64 = 3_600_000;
    const POLICY: Policy = Policy { cold_after_ms: Some(8 * HOUR_MILLIS), is_nearly_full: false };

    fn next(timetables: &[Timetable], now_ms: u64) -> Option<u64> {
        longest_overdue((1..).map(ShardId).zip(timetables), POLICY, now_ms).map(|shard| shard.0)
    }

    #[test]
    fn the_longest_overdue_shard_is_first_and_a_walk_that_yields_is_last() {
        let mut timetables = [20, 0, 10].map(|led_since_ms| Timetable::new(led_since_ms, POLICY, false));
        assert_eq!(next(&timetables, HOUR_MILLIS - 1), None);
        let mut order = Vec::new();
        for now_ms in (2 * HOUR_MILLIS..).take(6) {
            let shard = next(&timetables, now_ms).expect("all are due");
            timetables[shard as usize - 1].suspend(now_ms);
            order.push(shard);
        }
        assert_eq!(order, [2, 3, 1, 2, 3, 1]);
    }

    #[test]
    fn a_new_leader_walks_within_an_hour_however_long_values_stay() {
        let policy = Policy { cold_after_ms: Some(168 * HOUR_MILLIS), ..POLICY };
        let mut timetable = Timetable::new(0, policy, false);
        assert_eq!(timetable.due_ms(policy), HOUR_MILLIS);
        timetable.finish(HOUR_MILLIS, false, false);
        assert_eq!(timetable.due_ms(policy), 22 * HOUR_MILLIS);
    }

    #[test]
    fn of_leaders_that_begin_together_each_may_be_first() {
        let mut rng = fastrand::Rng::with_seed(1);
        let mut first = || next(&[(); 4].map(|()| Timetable::new(0, POLICY, false).with_jitter(POLICY, &mut rng)), HOUR_MILLIS);
        let firsts: std::collections::BTreeSet<_> = (0..50).map(|_| first()).collect();
        assert_eq!(firsts, [1, 2, 3, 4].map(Some).into());
    }

    #[test]
    fn the_age_halves_down_to_an_hour_while_the_disk_is_nearly_full() {
        let (mut timetable, mut hours) = (Timetable::new(0, POLICY, false), Vec::new());
        for is_nearly_full in [true, true, true, true, false] {
            let policy = Policy { is_nearly_full, ..POLICY };
            let due_ms = timetable.due_ms(policy);
            hours.extend(timetable.begin(policy, due_ms).map(|age_ms| age_ms / HOUR_MILLIS));
            timetable.finish(due_ms, false, false);
        }
        assert_eq!((hours, timetable.ended_ms), (vec![4, 2, 1, 1, 8], 5 * HOUR_MILLIS / 8));
    }
}
