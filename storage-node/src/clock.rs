//! The time that a node's shards live in: monotonic time plus an offset, which the nodes agree on and their wall clocks steer.
//!
//! ```text
//! wall clocks of all nodes ─► median ─► the offset follows it, by a tenth of the time that goes by
//! times of all nodes       ─► median ─► who is far from it does not lead, and sets its own time once it leads nothing
//! ```
//!
//! A raw wall clock never enters a hybrid clock: one jump forward would stay in it for ever. A jump of one wall clock changes one sample of the median;
//! where most of them jump, all nodes follow slowly and together, and their leaders stay where they are. (Pure: times are arguments.)

use crate::limits;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::StoreId;

/// One moment, as the operating system tells it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moment {
    /// A clock that never jumps, in milliseconds since any origin.
    pub monotonic_ms: u64,
    /// The wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
}

/// What other nodes said of a clock of theirs, each less our unslewed time, and when it was heard; in milliseconds.
type Heard = BTreeMap<StoreId, (i64, u64)>;

/// The time of a node's shards.
#[derive(Clone, Debug)]
pub struct ClusterClock {
    origin: Moment,
    /// What is added to monotonic time, less the origin's wall time, in milliseconds.
    offset_ms: i64,
    last_ms: u64,
    slewed_at: u64,
    /// The wall clocks of the other nodes.
    walls: Heard,
    /// The times that the shards of the other nodes live in.
    times: Heard,
    /// For each of those times, the first of the samples that have been near each other since.
    steady: Heard,
    /// Since when the own wall clock is far from the median of all, in monotonic milliseconds.
    wall_wrong_since: Option<u64>,
    /// Whether more than half of the nodes had a part in this time. Before, it is a guess by wall clocks, and told to nobody.
    is_agreed: bool,
    /// How often it was stepped.
    steps: u64,
}

/// Slewing changes time by at most one part in this many.
const SLEW_DIVISOR: u64 = 10;

/// A sample of a node that was not heard for this long is dropped, in milliseconds: a sample errs by what the two clocks drift apart meanwhile, and a clock
/// that runs wrong by a tenth must not carry its shards beyond [`limits::CLOCK_SKEW_MILLIS_MAX`].
const SAMPLE_AGE_MILLIS_MAX: u64 = 4_000;

/// For how long a wall clock is far from the others until it counts as wrong, in milliseconds: where all are set at once, each node sees its own first.
const WALL_PATIENCE_MILLIS: u64 = 1_000;

/// For how long another node's time must keep pace with ours until we go back to it, in milliseconds.
const STEADY_MILLIS: u64 = 300;

const _: () = assert!(SAMPLE_AGE_MILLIS_MAX / SLEW_DIVISOR < limits::CLOCK_SKEW_MILLIS_MAX as u64, "what is old may be off by its drift");

impl ClusterClock {
    /// A clock that begins at a moment.
    pub fn new(origin: Moment) -> ClusterClock {
        ClusterClock {
            origin,
            offset_ms: 0,
            last_ms: 0,
            slewed_at: origin.monotonic_ms,
            walls: Heard::new(),
            times: Heard::new(),
            steady: Heard::new(),
            wall_wrong_since: None,
            is_agreed: false,
            steps: 0,
        }
    }

    /// Another node said what its wall clock shows.
    pub fn hear(&mut self, now: Moment, from: StoreId, wall_ms: u64) {
        self.walls.insert(from, (wall_ms as i64 - self.unslewed(now), now.monotonic_ms));
    }

    /// Another node said what time its shards live in, or that it only guesses.
    pub fn hear_time(&mut self, now: Moment, from: StoreId, time_ms: Option<u64>) {
        let Some(time_ms) = time_ms else {
            self.times.remove(&from);
            self.steady.remove(&from);
            return;
        };
        let sample = time_ms as i64 - self.unslewed(now);
        self.times.insert(from, (sample, now.monotonic_ms));
        if self.steady.get(&from).is_none_or(|(first, _)| !is_near(*first, sample)) {
            self.steady.insert(from, (sample, now.monotonic_ms));
        }
    }

    /// Stops waiting for all nodes but these. One that is left alone is then no longer cut off.
    pub fn retain(&mut self, is_kept: impl Fn(StoreId) -> bool) {
        self.walls.retain(|store, _| is_kept(*store));
        self.times.retain(|store, _| is_kept(*store));
        self.steady.retain(|store, _| is_kept(*store));
    }

    /// What other nodes are told of this time: nothing while it is a guess.
    pub fn told_ms(&self, now: Moment) -> Option<u64> {
        (self.is_agreed && !self.is_cut_off(now)).then(|| self.peek_ms(now))
    }

    /// Milliseconds since the Unix epoch, never going back but by [`ClusterClock::step`].
    pub fn now_ms(&mut self, now: Moment) -> u64 {
        let elapsed = now.monotonic_ms.saturating_sub(self.slewed_at);
        if elapsed >= SLEW_DIVISOR {
            let limit = (elapsed / SLEW_DIVISOR) as i64;
            // Only the way forward is barred: an HLC never goes back, so it carries a time that is ahead to every later leader.
            let forward_limit = if self.is_wall_ahead_alone(now) { 0 } else { limit };
            self.offset_ms += (self.wall_median(now) - self.offset_ms).clamp(-limit, forward_limit);
            let is_wrong = !is_near(self.skew_ms(now), 0);
            self.wall_wrong_since = is_wrong.then(|| self.wall_wrong_since.unwrap_or(now.monotonic_ms));
            // What is left of a division by ten counts the next time.
            self.slewed_at = now.monotonic_ms - elapsed % SLEW_DIVISOR;
        }
        self.last_ms = self.last_ms.max((self.unslewed(now) + self.offset_ms).max(0) as u64);
        self.last_ms
    }

    /// What [`ClusterClock::now_ms`] would say without slewing now.
    pub fn peek_ms(&self, now: Moment) -> u64 {
        self.last_ms.max((self.unslewed(now) + self.offset_ms).max(0) as u64)
    }

    /// This node's wall clock less the median of all, in milliseconds.
    pub fn skew_ms(&self, now: Moment) -> i64 {
        self.own_wall(now) - self.wall_median(now)
    }

    /// Whether the node may lead: its shards live in the time that the others tell. One that hears nobody any more has only its own wall clock, and waits
    /// until it hears what time it is.
    pub fn may_lead(&self, now: Moment) -> bool {
        self.is_in_time(now) && !self.is_cut_off(now)
    }

    /// Whether the node's shards live in the time that the others tell, as far as any did of late.
    pub fn is_in_time(&self, now: Moment) -> bool {
        is_near(self.agreed(now), self.offset_ms)
    }

    /// Whether the node's wall clock is as good as any. One that is far off may lead, but leaves it to others where it can: stores of objects refuse what
    /// is signed by a wrong clock.
    pub fn is_wall_right(&self, now: Moment) -> bool {
        self.wall_wrong_since.is_none_or(|since| now.monotonic_ms < since + WALL_PATIENCE_MILLIS)
    }

    /// Whether another node may lead, and has a wall clock that is as good as any, as far as was heard of late.
    pub fn is_right_at(&self, now: Moment, store: StoreId) -> bool {
        let fresh = |heard: &Heard| heard.get(&store).filter(|(_, at)| is_fresh(now, *at)).map(|(sample, _)| *sample);
        let is_wall_right = fresh(&self.walls).is_some_and(|wall| is_near(wall, self.wall_median(now)));
        is_wall_right && fresh(&self.times).is_none_or(|time| is_near(time, self.agreed(now)))
    }

    /// For a node that leads nothing: time that is far from that of the others is set, since slewing would take ten times as long as it is off.
    pub fn step(&mut self, now: Moment) {
        let goal = self.agreed(now).max(self.earliest_confirmed(now));
        if !is_near(goal, self.offset_ms) {
            (self.offset_ms, self.slewed_at, self.last_ms) = (goal, now.monotonic_ms, 0);
            self.steps += 1;
        }
    }

    /// Whether it was stepped since it was `earlier`.
    pub fn was_stepped_since(&self, earlier: &ClusterClock) -> bool {
        self.steps != earlier.steps
    }

    /// Whether more than half of the nodes, this one among them, had a part in this time. It is taken from whoever tells it; where nobody does, since all
    /// have just started, it is that of the wall clocks once most of them show the same. Who knows of no node knows nothing of the time either.
    pub fn is_agreed(&mut self, now: Moment, nodes: &BTreeSet<StoreId>) -> bool {
        if !self.is_agreed && self.is_in_time(now) {
            let median = self.wall_median(now);
            let is_told = fresh(&self.times, now).next().is_some();
            let walls = self.walls.iter().filter(|(store, (_, at))| nodes.contains(store) && is_fresh(now, *at));
            let with_us = walls.filter(|(_, (wall, _))| is_told || is_near(*wall, median)).count();
            let own = usize::from(is_told || is_near(self.own_wall(now), median));
            self.is_agreed = !nodes.is_empty() && 2 * (with_us + own) > nodes.len();
        }
        self.is_agreed
    }

    /// The lowest offset to go back to. A message that has waited in a network or an inbox tells an old time, and its sender may be gone.
    /// A node that has just started trusts it all the same, since it must correct a wrong clock before it serves.
    fn earliest_confirmed(&self, now: Moment) -> i64 {
        let is_steady = |store: &StoreId, at: u64| self.steady.get(store).is_some_and(|(_, since)| at >= since + STEADY_MILLIS);
        let steady = self.times.iter().filter(|(store, (_, at))| is_fresh(now, *at) && is_steady(store, *at));
        let confirmed = median(steady.map(|(_, (sample, _))| *sample).chain([self.offset_ms]).collect());
        if self.is_agreed { confirmed.min(self.offset_ms) } else { i64::MIN }
    }

    /// Whether nobody is heard any more.
    fn is_cut_off(&self, now: Moment) -> bool {
        !self.walls.is_empty() && fresh(&self.walls, now).next().is_none()
    }

    /// Whether nobody is heard any more, and the own wall clock is further ahead of those heard last than drift explains. A stalled thread has no
    /// fresh samples either, while its node may still lead.
    fn is_wall_ahead_alone(&self, now: Moment) -> bool {
        if !self.is_cut_off(now) {
            return false;
        }
        let heard_at = self.walls.values().map(|(_, at)| *at).max().unwrap_or_default();
        let drift_ms = (now.monotonic_ms.saturating_sub(heard_at) / SLEW_DIVISOR) as i64;
        let then = Moment { monotonic_ms: heard_at, ..now };
        fresh(&self.walls, then).all(|wall| self.own_wall(now) - drift_ms - limits::CLOCK_SKEW_MILLIS_MAX > wall)
    }

    /// What the offset should be: that of the median of all times that are known; of all wall clocks while none is.
    fn agreed(&self, now: Moment) -> i64 {
        let times: Vec<i64> = fresh(&self.times, now).chain(self.is_agreed.then_some(self.offset_ms)).collect();
        if times.is_empty() { self.wall_median(now) } else { median(times) }
    }

    fn unslewed(&self, now: Moment) -> i64 {
        (self.origin.wall_ms + now.monotonic_ms.saturating_sub(self.origin.monotonic_ms)) as i64
    }

    fn own_wall(&self, now: Moment) -> i64 {
        now.wall_ms as i64 - self.unslewed(now)
    }

    fn wall_median(&self, now: Moment) -> i64 {
        median(fresh(&self.walls, now).chain([self.own_wall(now)]).collect())
    }
}

/// The time of a machine that hears control's clock now and then. In between it slews by itself, and it goes back only by a step.
#[derive(Debug)]
pub struct FollowingClock(ClusterClock);

impl FollowingClock {
    /// Begins with control's clock.
    pub fn new(clock: &ClusterClock) -> FollowingClock {
        FollowingClock(clock.clone())
    }

    /// Goes on with a newer copy of it.
    pub fn follow(&mut self, clock: &ClusterClock) {
        let shown_ms = if clock.was_stepped_since(&self.0) { 0 } else { self.0.last_ms };
        self.0 = ClusterClock { last_ms: clock.last_ms.max(shown_ms), ..clock.clone() };
    }

    /// Milliseconds since the Unix epoch.
    pub fn now_ms(&mut self, now: Moment) -> u64 {
        self.0.now_ms(now)
    }
}

fn median(mut samples: Vec<i64>) -> i64 {
    samples.sort_unstable();
    samples[(samples.len() - 1) / 2]
}

fn fresh(heard: &Heard, now: Moment) -> impl Iterator<Item = i64> {
    heard.values().filter(move |(_, at)| is_fresh(now, *at)).map(|(sample, _)| *sample)
}

fn is_fresh(now: Moment, heard_at: u64) -> bool {
    now.monotonic_ms.saturating_sub(heard_at) <= SAMPLE_AGE_MILLIS_MAX
}

fn is_near(one: i64, other: i64) -> bool {
    one.abs_diff(other) <= limits::CLOCK_SKEW_MILLIS_MAX as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Moment = Moment { monotonic_ms: 1_000, wall_ms: 1_700_000_000_000 };

    fn later(millis: u64, wall_jump: i64) -> Moment {
        Moment { monotonic_ms: START.monotonic_ms + millis, wall_ms: (START.wall_ms as i64 + millis as i64 + wall_jump) as u64 }
    }

    #[test]
    fn a_jump_of_the_own_wall_clock_changes_nothing_while_others_are_heard() {
        let mut clock = ClusterClock::new(START);
        for (store, millis) in [(1, 0), (2, 0), (1, 5_000), (2, 5_000)] {
            clock.hear(later(millis, 0), StoreId(store), later(millis, 0).wall_ms);
        }
        let jumped = later(6_000, 3_600_000);
        assert_eq!(clock.now_ms(jumped), START.wall_ms + 6_000);
        assert_eq!(clock.skew_ms(jumped), 3_600_000);
        assert!(clock.may_lead(jumped), "its shards' time is that of the others");
        assert!(clock.is_wall_right(jumped), "the others may have jumped, too, and not have said so yet");
        clock.now_ms(later(7_500, 3_600_000));
        assert!(!clock.is_wall_right(later(7_500, 3_600_000)), "others should lead in its place");
    }

    #[test]
    fn a_node_that_starts_with_a_wrong_clock_is_slewed_to_its_quorum() {
        let mut clock = ClusterClock::new(START);
        for millis in (0..60_000).step_by(100) {
            for store in [1, 2] {
                clock.hear(later(millis, 0), StoreId(store), later(millis, 400).wall_ms);
            }
            let now = clock.now_ms(later(millis, 0));
            assert!(now >= START.wall_ms + millis, "time goes on");
        }
        assert_eq!(clock.now_ms(later(60_000, 0)), START.wall_ms + 60_400);
    }

    #[test]
    fn a_node_that_started_with_a_wrong_clock_leads_only_after_its_time_was_set() {
        let mut clock = ClusterClock::new(later(0, 3_600_000));
        for store in [1, 2] {
            clock.hear(later(100, 0), StoreId(store), later(100, 0).wall_ms);
        }
        assert!(!clock.may_lead(later(100, 3_600_000)), "its shards' time is an hour ahead");
        assert!(!clock.may_lead(later(200, 0)), "its wall clock was mended, its shards' time was not");
        clock.step(later(200, 0));
        assert!(clock.may_lead(later(200, 0)));
        assert_eq!(clock.now_ms(later(300, 0)), START.wall_ms + 300);
    }

    /// Whether a clock that heard these nodes, each with what its wall clock is off, takes its time for that of a cluster of these.
    fn is_agreed(heard: &[(u64, i64)], nodes: &[u64], after_millis: u64) -> bool {
        let mut clock = ClusterClock::new(START);
        heard.iter().for_each(|(store, off)| clock.hear(START, StoreId(*store), later(0, *off).wall_ms));
        let now = later(after_millis, 0);
        clock.step(now);
        clock.is_agreed(now, &nodes.iter().map(|store| StoreId(*store)).collect())
    }

    #[test]
    fn a_time_is_agreed_on_by_more_than_half_of_those_who_are_known() {
        assert!(!is_agreed(&[], &[], 0), "who knows nobody is no majority");
        assert!(is_agreed(&[], &[1], 0), "a node alone decides");
        assert!(!is_agreed(&[], &[1, 2, 3], 0));
        assert!(!is_agreed(&[(9, 0)], &[1, 2, 3], 0), "strangers do not count");
        assert!(is_agreed(&[(2, 0)], &[1, 2, 3], 0));
        assert!(!is_agreed(&[(2, 0)], &[1, 2, 3, 4], 0));
        assert!(!is_agreed(&[(2, 0)], &[1, 2, 3], 20_000), "what was heard long ago is forgotten");
        assert!(!is_agreed(&[(2, -3_600_000)], &[1, 2, 3], 0), "one of the two is wrong, and nobody knows which");
        assert!(is_agreed(&[(2, -3_600_000), (3, 0)], &[1, 2, 3], 0), "now it is known");
    }

    /// Three nodes tell each other every 200 ms what their clocks show. Each wall clock is off by so much from the third second on.
    fn lead_by(jumps: [i64; 3], mut look: impl FnMut(u64, &ClusterClock, Moment)) {
        let (mut clocks, nodes) = ([(); 3].map(|()| ClusterClock::new(START)), (1..=3).map(StoreId).collect());
        for millis in (0..60_000).step_by(200) {
            let at = jumps.map(|jump| later(millis, if millis < 3_000 { 0 } else { jump }));
            let told: Vec<_> = (0..3).map(|node| clocks[node].told_ms(at[node])).collect();
            for (node, clock) in clocks.iter_mut().enumerate() {
                for other in (0..3).filter(|other| *other != node) {
                    clock.hear(at[node], StoreId(other as u64 + 1), at[other].wall_ms);
                    clock.hear_time(at[node], StoreId(other as u64 + 1), told[other]);
                }
                clock.now_ms(at[node]);
                assert!(clock.is_agreed(at[node], &nodes));
                look(millis, clock, at[node]);
            }
        }
    }

    #[test]
    fn wall_clocks_that_jump_together_take_no_leader_away() {
        const HOUR: i64 = 3_600_000;
        for jumps in [[HOUR; 3], [-HOUR; 3], [HOUR, HOUR, 0], [0, -HOUR, -HOUR], [HOUR, -HOUR, 0]] {
            lead_by(jumps, |millis, clock, now| assert!(clock.may_lead(now), "{jumps:?}, {millis} ms"));
        }
        lead_by([HOUR; 3], |millis, clock, now| {
            let ahead = clock.peek_ms(now) - later(millis, 0).wall_ms;
            assert!(ahead <= millis / SLEW_DIVISOR, "it follows slowly: {ahead} ms ahead after {millis} ms");
        });
    }

    #[test]
    fn a_node_that_starts_takes_the_time_of_those_that_live_and_not_that_of_the_wall_clocks() {
        let mut clock = ClusterClock::new(later(0, 3_600_000));
        let (now, nodes) = (later(100, 3_600_000), (1..=3).map(StoreId).collect());
        for store in [1, 2] {
            clock.hear(now, StoreId(store), now.wall_ms);
            clock.hear_time(now, StoreId(store), Some(later(100, 0).wall_ms));
        }
        assert!(!clock.may_lead(now) && !clock.is_agreed(now, &nodes));
        clock.step(now);
        assert!(clock.may_lead(now) && clock.is_agreed(now, &nodes));
        assert_eq!(clock.told_ms(now), Some(later(100, 0).wall_ms));
    }

    /// The furthest that a clock gets behind in twelve seconds. It hears gossip as (when it arrives, its sender, how old its time is).
    fn set_back_ms(gossip: &[(u64, u64, i64)]) -> u64 {
        let mut clock = ClusterClock::new(START);
        clock.hear(START, StoreId(2), START.wall_ms);
        clock.hear_time(START, StoreId(2), Some(START.wall_ms));
        assert!(clock.is_agreed(START, &(1..=3).map(StoreId).collect()));
        let tick = |millis| {
            let now = later(millis, 0);
            for (_, store, age_ms) in gossip.iter().filter(|(arrival, ..)| *arrival == millis) {
                clock.hear_time(now, StoreId(*store), Some(later(millis, -age_ms).wall_ms));
            }
            clock.step(now);
            now.wall_ms - clock.now_ms(now)
        };
        (0..12_000).step_by(50).map(tick).max().unwrap_or(0)
    }

    #[test]
    fn time_goes_back_for_an_earlier_time_that_goes_on_and_not_for_gossip_that_has_waited() {
        assert_eq!(set_back_ms(&[(6_000, 2, 5_800), (6_000, 2, 5_600), (6_000, 3, 5_600)]), 0, "read after a stall");
        assert_eq!(set_back_ms(&[(6_000, 2, 5_000), (6_400, 3, 5_000)]), 0, "late from each");
        assert_eq!(set_back_ms(&[(6_000, 2, 5_000), (6_200, 2, 4_000), (6_400, 2, 3_000)]), 0, "a backlog that drains slowly");
        assert_eq!(set_back_ms(&[(6_000, 2, 5_000), (6_200, 2, 5_000), (6_400, 2, 5_000)]), 5_000);
        assert_eq!(set_back_ms(&[(6_000, 2, 5_000), (6_200, 3, 5_000), (6_400, 2, 5_000)]), 5_000, "one steady node is enough");
        let steady_and_late = [(6_000, 2, 600), (6_200, 2, 600), (6_400, 2, 600), (6_400, 3, 5_000), (6_400, 4, 5_000), (6_400, 5, 5_000)];
        assert_eq!(set_back_ms(&steady_and_late), 600, "no further than the steady node");
    }

    #[test]
    fn a_clock_that_runs_fast_stays_within_the_offset_where_nobody_is_heard_any_more() {
        // Its monotonic clock runs a tenth too fast, its wall clock is right.
        let at = |millis: u64| Moment { monotonic_ms: START.monotonic_ms + millis * 11 / 10, wall_ms: START.wall_ms + millis };
        let mut clock = ClusterClock::new(at(0));
        for millis in (0..60_000).step_by(50) {
            if millis < 20_000 {
                [1, 2].into_iter().for_each(|store| clock.hear(at(millis), StoreId(store), at(millis).wall_ms));
            }
            let ahead = clock.now_ms(at(millis)) - at(millis).wall_ms;
            assert!(ahead <= limits::CLOCK_SKEW_MILLIS_MAX as u64, "{ahead} ms ahead after {millis} ms");
        }
    }

    /// Hears two wall clocks that are `heard_ms` ahead, and then nobody for 15 seconds. Control and a loop must end `expected_ms` ahead, whether
    /// they run or stall meanwhile.
    fn check_cut_off(heard_ms: i64, own_ms: impl Fn(u64) -> i64, expected_ms: i64) {
        for pause_ms in [50, 15_000] {
            let mut control = ClusterClock::new(START);
            [1, 2].into_iter().for_each(|store| control.hear(START, StoreId(store), later(0, heard_ms).wall_ms));
            let (mut following, mut shown) = (FollowingClock::new(&control), [0; 2]);
            for millis in (0..=15_000).step_by(pause_ms) {
                let now = later(millis, own_ms(millis));
                shown = [control.now_ms(now), following.now_ms(now)];
            }
            assert_eq!(shown, [later(15_000, expected_ms).wall_ms; 2], "read every {pause_ms} ms");
        }
    }

    #[test]
    fn a_node_that_hears_nobody_does_not_follow_its_wall_clock_far_ahead() {
        check_cut_off(0, |_| 3_600_000, 0);
    }

    #[test]
    fn a_node_that_hears_nobody_follows_drift_and_a_jump_of_all_wall_clocks() {
        check_cut_off(0, |millis| millis as i64 / 20, 750);
        check_cut_off(3_600_000, |_| 3_600_000, 1_500);
    }

    #[test]
    fn a_following_clock_goes_back_only_by_a_step() {
        let mut control = ClusterClock::new(START);
        let mut following = FollowingClock::new(&control);
        [1, 2].into_iter().for_each(|store| control.hear(START, StoreId(store), later(0, -60_000).wall_ms));
        let now = later(1_000, 0);
        assert_eq!((following.now_ms(now), control.now_ms(now)), (now.wall_ms, now.wall_ms - 100));
        following.follow(&control);
        assert_eq!(following.now_ms(now), now.wall_ms);
        control.step(now);
        following.follow(&control);
        assert_eq!(following.now_ms(now), now.wall_ms - 60_000);
    }

    #[test]
    fn time_never_goes_back() {
        let mut clock = ClusterClock::new(START);
        let first = clock.now_ms(later(100, 0));
        for millis in 0..50 {
            assert!(clock.now_ms(later(100 + millis, -5_000)) >= first);
        }
    }
}
