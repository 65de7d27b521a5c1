//! Slow disks. Nodes gossip how long their log takes to sync, and each judges its own disk by that of the others.
//!
//! A disk is *slow* once a sync has run for [`limits::STALLED_SYNC_MILLIS`], or once syncs have long taken far more time than those of the
//! peers. It stays slow for a while after the last sign of either. Its node then *sheds* its leaders, unless most disks are slow: a quorum
//! would wait for one of them anyway.

use super::{Control, context::ControlContext};
use crate::{
    host::{DiskGossip, SlowDiskTimes},
    limits,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

/// What a node knows of its own disk, and of those of the peers that it hears. Times are monotonic milliseconds.
#[derive(Debug, Default)]
pub(super) struct Disks {
    /// The moving average of its syncs in microseconds, and when the last one ended.
    finished: Option<(u64, u64)>,
    /// Since when that average has been far above the peers', and the number of syncs since.
    suspect: Option<(u64, u64)>,
    slow_until_ms: u64,
    own: DiskGossip,
    peers: BTreeMap<StoreId, DiskGossip>,
}

impl Disks {
    pub(super) fn gossip(&self) -> DiskGossip {
        self.own
    }

    pub(super) fn hear(&mut self, from: StoreId, disk: DiskGossip) {
        self.peers.insert(from, disk);
    }

    /// A sync has ended, and the moving average is now this.
    pub(super) fn note_sync(&mut self, average_micros: u64, now_ms: u64, times: SlowDiskTimes) {
        self.finished = Some((average_micros, now_ms));
        let is_far_above = self.median_of_peers().is_some_and(|median| is_far_above(average_micros, median));
        let (since_ms, syncs) = self.suspect.unwrap_or((now_ms, 0));
        self.suspect = is_far_above.then_some((since_ms, syncs + 1));
        let has_lasted = now_ms - since_ms >= times.suspect_millis || now_ms < self.slow_until_ms;
        if is_far_above && has_lasted && syncs >= limits::SUSPECT_SYNCS_MIN {
            self.slow_until_ms = now_ms + times.recovery_millis;
        }
    }

    /// Judges the disk, whose current sync has run for `running_millis`.
    fn tick(&mut self, running_millis: u64, now_ms: u64, times: SlowDiskTimes) {
        if running_millis >= limits::STALLED_SYNC_MILLIS {
            self.slow_until_ms = now_ms + times.recovery_millis;
        }
        // An idle disk may have become as slow as any other.
        let finished = self.finished.filter(|(_, ended_ms)| now_ms - ended_ms < times.suspect_millis).map(|(micros, _)| micros);
        // Ticks are too coarse to time an ordinary sync.
        let running = Some(running_millis * 1_000).filter(|micros| *micros >= limits::SLOW_SYNC_MICROS);
        self.own = DiskGossip { sync_micros: finished.max(running), is_slow: now_ms < self.slow_until_ms };
    }

    /// The lower one, so that two slow disks of three are both named.
    fn median_of_peers(&self) -> Option<u64> {
        let mut all: Vec<u64> = self.peers.values().filter_map(|peer| peer.sync_micros).collect();
        let middle = all.len().checked_sub(1)? / 2;
        Some(*all.select_nth_unstable(middle).1)
    }

    fn sheds_leaders(&self) -> bool {
        let slow = 1 + self.peers.values().filter(|peer| peer.is_slow).count();
        self.own.is_slow && (2 * slow <= 1 + self.peers.len() || planted(Mistake::GivesWayToSlow))
    }

    /// The peers that are slow, or may be about to say so: disks that stall together do not notice it at the same moment.
    fn slow_peers(&self) -> BTreeSet<StoreId> {
        let own = self.own.sync_micros.unwrap_or(0);
        let is_no_better = |micros: u64| micros > limits::SUSPECT_SYNC_MICROS && !is_far_above(own, micros);
        let is_slow = |peer: &DiskGossip| (peer.is_slow || peer.sync_micros.is_some_and(is_no_better)) && !planted(Mistake::GivesWayToSlow);
        self.peers.iter().filter(|(_, peer)| is_slow(peer)).map(|(store, _)| *store).collect()
    }
}

fn is_far_above(micros: u64, other_micros: u64) -> bool {
    micros > limits::SUSPECT_SYNC_MICROS.max(other_micros.saturating_mul(limits::SUSPECT_SYNC_FACTOR))
}

impl Control {
    /// By the tick. Loops time the running sync in ticks, so a pause of the whole process makes no disk slow.
    pub(super) fn watch_disks<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let running_ticks = self.state.usage.iter().map(|usage| usage.unsynced_ticks).max().unwrap_or(0);
        self.disks.peers.retain(|store, _| self.state.is_heard(*store));
        self.disks.tick(running_ticks * cx.env.settings.tick_millis, cx.env.now.monotonic_ms, cx.env.settings.slow_disk);
        (self.state.disk.is_slow, self.state.disk.sheds_leaders) = (self.disks.own.is_slow, self.disks.sheds_leaders());
        self.state.slow_peers = self.disks.slow_peers();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk beside peers with these sync times in milliseconds, of which those from a second on say that they are slow.
    fn beside(peers: &[u64]) -> Disks {
        let gossip = |millis: &u64| DiskGossip { sync_micros: Some(millis * 1_000), is_slow: *millis >= 1_000 };
        Disks { peers: (1..).map(StoreId).zip(peers.iter().map(gossip)).collect(), ..Disks::default() }
    }

    /// Syncs at these times, with an average of `millis`. Returns whether the disk is slow after the last.
    fn sync(disks: &mut Disks, millis: u64, times_ms: impl Iterator<Item = u64>) -> bool {
        for now_ms in times_ms {
            disks.note_sync(millis * 1_000, now_ms, SlowDiskTimes::default());
            disks.tick(0, now_ms, SlowDiskTimes::default());
        }
        disks.own.is_slow
    }

    #[test]
    fn a_disk_is_slow_after_half_a_minute_far_above_its_peers() {
        let is_slow = |peers: &[u64], millis, until_ms| sync(&mut beside(peers), millis, (0..=until_ms).step_by(200));
        assert!(is_slow(&[1, 2], 200, 30_000) && is_slow(&[1, 200], 200, 30_000));
        assert!(!is_slow(&[1, 2], 200, 29_800), "it has not lasted");
        assert!(!is_slow(&[1, 2], 50, 60_000), "it is fast enough");
        assert!(!is_slow(&[40, 200], 200, 60_000), "the others are not much faster");
        assert!(!is_slow(&[], 200, 60_000), "there are no others");
    }

    #[test]
    fn neither_a_few_syncs_nor_spells_with_a_break_make_a_disk_slow() {
        assert!(!sync(&mut beside(&[1, 1]), 100, (0..140_000).step_by(10_000)));
        let mut disks = beside(&[1, 1]);
        sync(&mut disks, 200, (0..20_000).step_by(200));
        sync(&mut disks, 1, 20_000..20_001);
        assert!(!sync(&mut disks, 200, (20_200..40_000).step_by(200)));
    }

    #[test]
    fn a_slow_disk_recovers_after_ten_minutes_without_a_relapse() {
        let mut disks = beside(&[1, 1]);
        disks.tick(2_000, 0, SlowDiskTimes::default());
        assert!(sync(&mut disks, 200, (300_000..=310_000).step_by(200)) && disks.sheds_leaders());
        assert!(sync(&mut disks, 1, (311_000..910_000).step_by(1_000)));
        assert!(!sync(&mut disks, 1, 910_000..910_001));
    }

    #[test]
    fn leaders_go_only_to_a_disk_that_is_much_faster_and_stay_if_most_are_slow() {
        let stalled = |peers: &[u64]| {
            let mut disks = beside(peers);
            disks.tick(2_000, 0, SlowDiskTimes::default());
            (disks.sheds_leaders(), disks.slow_peers().into_iter().map(|store| store.0).collect::<Vec<_>>())
        };
        assert_eq!(stalled(&[1, 100]), (true, vec![]));
        assert_eq!(stalled(&[900, 900]), (true, vec![1, 2]));
        assert_eq!(stalled(&[1, 1_000]), (false, vec![2]));
        assert_eq!(stalled(&[1, 1_000, 1, 1]), (true, vec![2]));
        assert_eq!(stalled(&[]), (false, vec![]));
    }
}
