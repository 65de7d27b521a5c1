//! Where an evicted replica has sent leadership in vain.
//!
//! Nodes do not know of each other's evictions. If leadership comes back, its last receiver is passed over for a pause that doubles. So it
//! reaches a member that is not evicted, and otherwise comes to rest.

use crate::host::shard::lifecycle::damage::Backoff;
use std::collections::BTreeMap;
use strata_base::StoreId;

/// The handovers of one replica during one eviction.
#[derive(Default)]
pub(super) struct Handovers {
    /// The receiver of the last attempt, and the term in which it began.
    last: Option<(StoreId, u64)>,
    pauses: BTreeMap<StoreId, Backoff>,
}

impl Handovers {
    pub(super) fn note_attempt(&mut self, to: StoreId, term: u64) {
        self.last = Some((to, term));
    }

    /// The replica leads in this term. An attempt of the same term has only failed, and may be repeated at once.
    pub(super) fn note_lead(&mut self, term: u64, tick: u64) {
        if let Some((store, _)) = self.last.take_if(|(_, begun_in)| *begun_in < term) {
            self.pauses.entry(store).or_default().count_attempt(tick);
        }
    }

    pub(super) fn is_due(&self, store: StoreId, tick: u64) -> bool {
        self.pauses.get(&store).is_none_or(|pause| pause.next_tick <= tick)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of handovers among three members in 1,000 ticks, and the last leader. Each prefers the highest id.
    fn play(evicted: &[usize]) -> (u64, usize) {
        let (mut members, mut leader, mut term) = (<[Handovers; 3]>::default(), 2, 0);
        for tick in 0..1_000 {
            let own = &mut members[leader];
            own.note_lead(term, tick);
            let next = (0..3_usize).rfind(|to| *to != leader && own.is_due(StoreId(*to as u64), tick));
            if let Some(to) = next.filter(|_| evicted.contains(&leader)) {
                own.note_attempt(StoreId(to as u64), term);
                (leader, term) = (to, term + 1);
            }
        }
        (term, leader)
    }

    #[test]
    fn leadership_reaches_the_member_that_is_not_evicted() {
        assert_eq!(play(&[1, 2]), (3, 0));
    }

    #[test]
    fn leadership_comes_to_rest_where_all_members_are_evicted() {
        let (handovers, _) = play(&[0, 1, 2]);
        assert!(handovers <= 6 * 5, "five attempts in each of six directions, not {handovers}");
    }
}
