//! Which members keep up with the leader of a shard, and for how long others have not.
//!
//! Under writes every member lacks the last entries at every moment, so no index says who is behind. What counts is time: whatever was committed a
//! moment ago must be on a member's disk now.
//!
//! ```text
//! committed  10 ─── 25 ─── 40          the leader notes 10, and when
//! member      3 ──► 10 ──► 25          it reaches 10 soon: it keeps up, and 40 is noted next
//! ```
//!
//! A member that always reaches what is noted, and always late, is behind all the time, and not again and again.

use crate::limits::LAG_TICKS_MAX;
use std::collections::BTreeMap;
use strata_base::PeerId;
use strata_raft_group::MemberProgress;

/// What the leader of a shard knows of the other members, as long as it leads.
#[derive(Debug, Default)]
pub(crate) struct Lags {
    term: u64,
    members: BTreeMap<PeerId, Lag>,
}

#[derive(Clone, Copy, Debug)]
struct Lag {
    /// What was committed at the tick `noted`, and is to be on the member's disk.
    goal: u64,
    noted: u64,
    /// The tick since which it does not keep up, as far as this leader knows. Who has just begun to lead knows nothing of anybody.
    behind_since: Option<u64>,
}

impl Lags {
    /// Looks at the members at a tick, in the leader's term.
    pub(super) fn look(&mut self, tick: u64, term: u64, committed: u64, progress: &[MemberProgress]) {
        if self.term != term {
            *self = Lags { term, members: BTreeMap::new() };
        }
        self.members.retain(|peer, _| progress.iter().any(|member| member.peer == *peer));
        for member in progress {
            let begun = Lag { goal: committed, noted: tick, behind_since: Some(tick) };
            let lag = self.members.entry(member.peer).or_insert(begun);
            let is_late = tick - lag.noted > LAG_TICKS_MAX;
            if is_late {
                lag.behind_since = lag.behind_since.or(Some(lag.noted));
            }
            if member.is_active && member.matched >= lag.goal {
                lag.behind_since = lag.behind_since.filter(|_| is_late);
                (lag.goal, lag.noted) = (committed, tick);
            }
        }
    }

    /// For how many ticks a member has not kept up; none where it does.
    pub(crate) fn behind(&self, tick: u64, peer: PeerId) -> Option<u64> {
        let since = self.members.get(&peer)?.behind_since?;
        Some(tick - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: PeerId = PeerId(2);

    /// What is known of a member at tick 400, where ten entries are committed in each tick and `matched` says how many it has.
    fn behind(matched: impl Fn(u64) -> u64, is_active: impl Fn(u64) -> bool) -> Option<u64> {
        let mut lags = Lags::default();
        for tick in 0..=400 {
            let member = MemberProgress { peer: MEMBER, matched: matched(tick), in_snapshot: false, is_active: is_active(tick) };
            lags.look(tick, 7, tick * 10, &[member]);
        }
        lags.behind(400, MEMBER)
    }

    #[test]
    fn a_member_that_lacks_the_entries_of_a_moment_keeps_up() {
        assert_eq!(behind(|tick| (tick * 10).saturating_sub(9), |_| true), None);
        assert_eq!(behind(|tick| tick * 10, |tick| !tick.is_multiple_of(10)), None);
    }

    #[test]
    fn a_member_that_stands_still_or_is_not_heard_is_behind_since_then() {
        // The first entry that it lacks is of tick 101.
        assert_eq!(behind(|tick| tick.min(100) * 10, |_| true), Some(299));
        assert_eq!(behind(|tick| tick * 10, |tick| tick <= 100), Some(300));
    }

    #[test]
    fn a_member_that_is_always_late_is_behind_all_the_time() {
        assert_eq!(behind(|tick| tick.saturating_sub(50) * 10, |_| true), Some(399));
    }

    #[test]
    fn a_new_leader_knows_of_nobody_until_it_has_seen_them_keep_up() {
        let mut lags = Lags::default();
        let member = |matched| [MemberProgress { peer: MEMBER, matched, in_snapshot: false, is_active: true }];
        lags.look(10, 7, 100, &member(0));
        assert_eq!(lags.behind(12, MEMBER), Some(2));
        lags.look(12, 7, 100, &member(100));
        assert_eq!(lags.behind(12, MEMBER), None);
        lags.look(13, 8, 100, &member(0));
        assert_eq!(lags.behind(13, MEMBER), Some(0));
    }
}
