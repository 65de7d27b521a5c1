//! What is wanted: the declared shape of the cluster, and the bounds that the planner keeps.

use crate::view::ShardView;

/// What is wanted of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Voters per shard, unless its table says otherwise; odd, between 1 and [`REPLICATION_FACTOR_MAX`].
    pub replication_factor: u8,
    /// How many leaders a node may have above or below its expectation before any is moved; at least 1.
    pub leader_tolerance: u32,
    /// How many committed entries a member may lack and still lead or become a voter.
    pub lag_entries_max: u64,
    /// How old a node's report may be to act on it, in milliseconds.
    pub report_age_max_millis: u64,
    /// How long a node may be unheard by operator and peers before it counts as down, in milliseconds.
    pub silence_max_millis: u64,
    /// How long a majority of the nodes must not have heard one before its replicas are made anew elsewhere, in milliseconds.
    pub repair_after_millis: u64,
    /// How many percentage points more or less of a disk than of all disks together shards may take before replicas move.
    pub disk_band_points: u8,
    /// How much of a disk shards may take before any move away for the sake of disks alone.
    pub disk_plenty_percent: u8,
    /// How full a disk may be to get replicas for the sake of balance.
    pub disk_used_max_percent: u8,
    /// Maximum number of copies that each node sends at a time for moves, and that it receives. Repairs may add twice as many.
    pub moves_max: usize,
    /// How many leaders one plan transfers. One chain of transfers that is longer goes alone.
    pub transfers_max: usize,
    /// Whether leaders move away from busy nodes. Their numbers are then balanced only where that does not undo it.
    pub moves_by_load: bool,
    /// The bounds of those moves.
    pub load: LoadPolicy,
}

/// The bounds of moves by load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoadPolicy {
    /// For how long a shard keeps a new leader, in milliseconds.
    pub rest_millis: u64,
    /// For how long the load of a shard with a new leader is unknown, in milliseconds; at most `rest_millis`.
    pub unknown_millis: u64,
    /// Minimum work of a node or loop that gives leaders away, in units per second. A cluster with less in all is idle.
    pub work_min: u64,
    /// Maximum number of leaders that one plan moves by load. Their nodes then wait for `unknown_millis`.
    pub transfers_max: usize,
}

impl Default for LoadPolicy {
    fn default() -> LoadPolicy {
        LoadPolicy { rest_millis: 600_000, unknown_millis: 120_000, work_min: 500, transfers_max: 64 }
    }
}

/// The highest replication factor.
pub const REPLICATION_FACTOR_MAX: u8 = 9;

impl Default for Policy {
    fn default() -> Policy {
        Policy {
            replication_factor: 3,
            leader_tolerance: 1,
            lag_entries_max: 1_000,
            report_age_max_millis: 5_000,
            silence_max_millis: 15_000,
            repair_after_millis: 600_000,
            disk_band_points: 10,
            disk_plenty_percent: 30,
            disk_used_max_percent: 80,
            moves_max: 2,
            transfers_max: 8,
            moves_by_load: false,
            load: LoadPolicy::default(),
        }
    }
}

impl Policy {
    /// How many voters make a quorum of a shard with `voters` voters.
    pub const fn quorum(voters: usize) -> usize {
        voters / 2 + 1
    }

    /// How many voters a shard is to have.
    pub fn voters_of(&self, shard: &ShardView) -> usize {
        usize::from(shard.replication_factor.unwrap_or(self.replication_factor))
    }

    /// How many voters of one shard may lie in one zone, given the number of stores in each zone: as few as can be.
    pub fn voters_per_zone_max(&self, shard: &ShardView, stores_per_zone: &[usize]) -> usize {
        let factor = self.voters_of(shard);
        let places = |most: usize| stores_per_zone.iter().map(|stores| (*stores).min(most)).sum::<usize>();
        (1..factor).find(|most| places(*most) >= factor).unwrap_or(factor)
    }
}
