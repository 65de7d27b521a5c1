//! What each store holds once every move is finished, how full its disk is then, and which store is the best one for another replica.
//!
//! How full a disk is counts for balance by the files of shards alone. That is what moves can change, and what every replica of a shard has about as much of;
//! logs, and what others keep on the same disk, would only make replicas flee from what they cannot escape. Whether a disk has room for another replica
//! is decided by all that is on it.

use crate::{
    placement::Claim,
    policy::Policy,
    step::Cause,
    view::{Location, MemberView, NodeState, NodeView, ShardView, View},
};
use std::collections::BTreeMap;
use strata_base::{PeerId, StoreId};

/// How full a disk may be at most to get a replica, whatever it is needed for: one that is full stops its node.
const DISK_USED_MAX_PERCENT: u64 = 90;

/// How full a replica may make a disk at most, whatever it is needed for.
const DISK_FILLED_MAX_PERCENT: u64 = 95;

/// Disks are compared in hundredths of a percent, so that a shard of a large disk makes a difference.
const PERCENT: u64 = 100;

/// How far a set of stores is from being spread, less being better.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Crowding {
    /// Pairs of replicas in one zone.
    pub(crate) in_zones: usize,
    /// Pairs of replicas on one machine.
    pub(crate) on_machines: usize,
}

/// What a store holds.
#[derive(Clone, Copy, Debug, Default)]
struct Held {
    replicas: usize,
    /// The size of their files.
    bytes: u64,
}

/// All stores, as of the moves decided so far.
pub(crate) struct Stores<'a> {
    view: &'a View,
    policy: &'a Policy,
    held: BTreeMap<StoreId, Held>,
    /// How full the disks of all stores that stay are together, in hundredths of a percent. No move between them changes it.
    disk_mean: u64,
    /// How many stores that stay each zone has.
    stores_per_zone: Vec<usize>,
    /// How many replicas each store that stays would hold if all held the same: rounded down, and up.
    replicas_mean: (usize, usize),
}

/// How many pairs of replicas share a zone where they are spread as far as the zones allow.
fn pairs_min(stores_per_zone: &[usize], replicas: usize) -> usize {
    let mut here = vec![0; stores_per_zone.len()];
    (0..replicas).fold(0, |pairs, _| {
        let has_room = |zone: &usize| here[*zone] < stores_per_zone[*zone];
        let Some(zone) = (0..here.len()).filter(has_room).min_by_key(|zone| here[*zone]) else { return pairs };
        here[zone] += 1;
        pairs + here[zone] - 1
    })
}

/// A part of a whole, in hundredths of a percent; none of nothing.
fn share(part: u64, whole: u64) -> Option<u64> {
    let share = (u128::from(part) * u128::from(100 * PERCENT)).checked_div(u128::from(whole))?;
    Some(u64::try_from(share).unwrap_or(u64::MAX))
}

impl<'a> Stores<'a> {
    pub(crate) fn open(view: &'a View, policy: &'a Policy) -> Stores<'a> {
        let mut held: BTreeMap<StoreId, Held> = view.nodes.keys().map(|store| (*store, Held::default())).collect();
        let mut bytes = 0_u64;
        for shard in &view.shards {
            for member in &shard.members {
                let held = held.entry(member.store).or_default();
                (held.replicas, held.bytes) = (held.replicas + 1, held.bytes.saturating_add(shard.file_bytes));
            }
            bytes = bytes.saturating_add(shard.file_bytes.saturating_mul(policy.voters_of(shard) as u64));
        }
        // A lost store counts for its zone: its pod comes back there, and waiting for it beats giving one zone a quorum.
        let mut stores_per_zone: BTreeMap<&str, usize> = BTreeMap::new();
        let stays = |node: &&NodeView| !node.is_leaving && !node.is_missing(policy);
        view.nodes.values().filter(stays).for_each(|node| *stores_per_zone.entry(&node.location.zone).or_default() += 1);
        let stores_per_zone: Vec<usize> = stores_per_zone.into_values().collect();
        let disks = || view.nodes.values().filter(stays).filter(|node| node.state == NodeState::Member).map(|node| node.disk_bytes);
        // A node that does not report has a disk all the same, as large as those of others.
        let known = disks().filter(|disk_bytes| *disk_bytes > 0).count().max(1) as u64;
        let disk_bytes = (disks().sum::<u64>() / known).saturating_mul(disks().count() as u64);
        let disk_mean = share(bytes, disk_bytes).unwrap_or_default();
        let (replicas, stores) = (view.shards.iter().map(|shard| policy.voters_of(shard)).sum::<usize>(), disks().count().max(1));
        Stores { view, policy, held, disk_mean, stores_per_zone, replicas_mean: (replicas / stores, replicas.div_ceil(stores)) }
    }

    /// Whether a store can take a replica without exceeding the mean, and so would not have to pass one on.
    pub(crate) fn is_below_mean(&self, store: StoreId) -> bool {
        self.replicas(store) < self.replicas_mean.0
    }

    /// Whether a store can give a replica without falling below the mean, and so would not get one back.
    pub(crate) fn is_above_mean(&self, store: StoreId) -> bool {
        self.replicas(store) > self.replicas_mean.1
    }

    pub(crate) fn replicas(&self, store: StoreId) -> usize {
        self.held.get(&store).map_or(0, |held| held.replicas)
    }

    /// Counts a replica that a store will get.
    pub(crate) fn add(&mut self, store: StoreId, shard: &ShardView) {
        let held = self.held.entry(store).or_default();
        *held = Held { replicas: held.replicas + 1, bytes: held.bytes.saturating_add(shard.file_bytes) };
    }

    /// Counts a replica that a store will give away.
    pub(crate) fn remove(&mut self, store: StoreId, shard: &ShardView) {
        let held = self.held.entry(store).or_default();
        *held = Held { replicas: held.replicas.saturating_sub(1), bytes: held.bytes.saturating_sub(shard.file_bytes) };
    }

    /// How much of a disk shards take once a store holds so many bytes more, or less. A disk whose size is unknown counts as the mean.
    pub(crate) fn disk_use(&self, store: StoreId, more_bytes: i128) -> u64 {
        self.view.nodes.get(&store).and_then(|node| share(self.bytes(store, more_bytes), node.disk_bytes)).unwrap_or(self.disk_mean)
    }

    fn bytes(&self, store: StoreId, more_bytes: i128) -> u64 {
        let held = i128::from(self.held.get(&store).map_or(0, |held| held.bytes));
        u64::try_from((held + more_bytes).max(0)).unwrap_or(u64::MAX)
    }

    /// How much of any disk shards are to take at most: so many percentage points more than of all disks together. None is too full as long as there is plenty of
    /// room on it.
    pub(crate) fn disk_use_max(&self, points: u8) -> u64 {
        (self.disk_mean + u64::from(points) * PERCENT).max(u64::from(self.policy.disk_plenty_percent) * PERCENT)
    }

    /// How much more a disk is too full once a store holds so many bytes more, or less: the squares of what is beyond a bound, for the size of the disk, so that the
    /// fullest counts most. The bound is between those of moves for disks and for numbers, so that what changes while a shard is copied makes no copy useless.
    pub(crate) fn disk_excess(&self, store: StoreId, more_bytes: i128) -> i128 {
        let disk = i128::from(self.view.nodes.get(&store).map_or(0, |node| node.disk_bytes));
        let most = disk * i128::from(self.disk_use_max(self.policy.disk_band_points * 3 / 4)) / i128::from(100 * PERCENT);
        let excess = |more_bytes: i128| {
            let beyond = (i128::from(self.bytes(store, more_bytes)) - most).max(0);
            beyond.saturating_mul(beyond).checked_div(disk).unwrap_or_default()
        };
        excess(more_bytes) - excess(0)
    }

    /// Whether a shard takes at least a tenth of what those on its disk take on average: to move smaller ones for the sake of a disk makes no difference.
    pub(crate) fn is_worth_its_copy(&self, store: StoreId, shard: &ShardView) -> bool {
        let held = self.held.get(&store).copied().unwrap_or_default();
        shard.file_bytes.saturating_mul(10).saturating_mul(held.replicas as u64) >= held.bytes.max(1)
    }

    /// Why a replica moves for the sake of the disk that it is on.
    pub(crate) fn disk_cause(&self, store: StoreId) -> Cause {
        Cause::DiskFuller { store, percent: self.disk_use(store, 0) / PERCENT, mean_percent: self.disk_mean / PERCENT }
    }

    /// Whether a disk would be filled by no more than this with another replica, whatever else is on it.
    pub(crate) fn has_room(&self, store: StoreId, shard: &ShardView, most_percent: u64) -> bool {
        let Some(node) = self.view.nodes.get(&store) else { return false };
        // What is on its way is not on the disk yet.
        let used = node.disk_used_bytes.max(self.bytes(store, 0));
        share(used.saturating_add(shard.file_bytes), node.disk_bytes).is_none_or(|share| share <= most_percent * PERCENT)
    }

    /// Whether a disk may be too full now for a snapshot of the shard. Nodes refuse at [`DISK_FILLED_MAX_PERCENT`]; the lower bound allows for a snapshot
    /// that is larger than the reported files.
    pub(crate) fn may_refuse_copy(&self, store: StoreId, shard: &ShardView) -> bool {
        let Some(node) = self.view.nodes.get(&store).filter(|node| node.disk_bytes > 0) else { return false };
        node.disk_used_bytes.saturating_add(shard.file_bytes) >= node.disk_bytes / 100 * DISK_USED_MAX_PERCENT
    }

    /// Why a member cannot stay on its store, whatever the others of its shard are; none for one that can.
    pub(crate) fn cause(&self, member: &MemberView) -> Option<Cause> {
        let store = member.store;
        if self.view.is_lost(store) {
            return Some(Cause::DiskLost(store));
        }
        if member.is_stopped {
            return Some(Cause::Stopped(store));
        }
        let node = self.view.nodes.get(&store)?;
        let leaving = node.is_leaving.then_some(Cause::Leaving(store));
        if node.is_missing(self.policy) { Some(Cause::Silent(store)) } else { leaving }
    }

    /// Whether a voter works, and is to stay. Whoever leads works, whatever an older report says.
    pub(crate) fn stays(&self, shard: &ShardView, member: &MemberView) -> bool {
        let cause = self.cause(member);
        cause.is_none_or(|cause| Some(member.peer) == shard.leader && cause.is_loss())
    }

    pub(crate) fn crowding(&self, stores: impl Iterator<Item = StoreId>) -> Crowding {
        let mut crowding = Crowding::default();
        let mut places: Vec<&Location> = Vec::new();
        for place in stores.filter_map(|store| self.view.nodes.get(&store)).map(|node| &node.location) {
            crowding.in_zones += places.iter().filter(|other| other.zone == place.zone).count();
            crowding.on_machines += places.iter().filter(|other| other.shares_machine(place)).count();
            places.push(place);
        }
        crowding
    }

    /// How crowded the shard is with `store` in the place of a voter.
    pub(crate) fn crowding_after(&self, shard: &ShardView, voter: &MemberView, store: StoreId) -> Crowding {
        self.crowding(shard.voters().map(|other| if other.peer == voter.peer { store } else { other.store }))
    }

    /// Whether replicas are as spread as zones and machines allow.
    pub(crate) fn is_spread(&self, shard: &ShardView, crowding: Crowding) -> bool {
        crowding.in_zones <= pairs_min(&self.stores_per_zone, self.policy.voters_of(shard)) && crowding.on_machines == 0
    }

    /// Whether a store may get a replica of a shard.
    pub(crate) fn is_free(&self, shard: &ShardView, store: StoreId) -> bool {
        let stays = self.view.nodes.get(&store).is_some_and(|node| !node.is_leaving);
        stays && self.view.is_able(store, self.policy) && shard.members.iter().all(|member| member.store != store)
    }

    /// The store that shall take the replica: able, without one of this shard, in the zone that has fewest of it, and there on a machine of its own.
    pub(crate) fn best(&self, shard: &ShardView, gone: Option<PeerId>) -> Option<StoreId> {
        self.best_avoiding(shard, gone, |_| false)
    }

    /// The same, but a busy store comes after the others that are as good for the spread and for disks.
    pub(crate) fn best_avoiding(&self, shard: &ShardView, gone: Option<PeerId>, is_busy: impl Fn(StoreId) -> bool) -> Option<StoreId> {
        let kept: Vec<&MemberView> = shard.voters().filter(|member| Some(member.peer) != gone).collect();
        let in_zone = |zone: &str| {
            kept.iter().filter(|member| self.view.nodes.get(&member.store).is_some_and(|node| node.location.zone == zone)).count()
        };
        // What is lost or stopped takes nothing from a machine.
        let working = kept.iter().filter(|member| self.stays(shard, member));
        let working: Vec<&NodeView> = working.filter_map(|member| self.view.nodes.get(&member.store)).collect();
        // A disk may become as full as those that hold the shard, since it will hold about the same.
        let disk_used = |member: &&MemberView| self.view.nodes.get(&member.store).map_or(0, NodeView::disk_used_percent);
        let disk_used_max = kept.iter().map(disk_used).max().unwrap_or_default();
        let disk_used_max = disk_used_max.clamp(u64::from(self.policy.disk_used_max_percent), DISK_USED_MAX_PERCENT);
        let has_room = |(store, node): &(&StoreId, &NodeView)| {
            self.is_free(shard, **store)
                && node.disk_used_percent() < disk_used_max
                && self.has_room(**store, shard, DISK_FILLED_MAX_PERCENT)
        };
        let disk_use_max = self.disk_use_max(self.policy.disk_band_points);
        let claims = self.view.nodes.iter().filter(has_room).map(|(store, node)| Claim {
            shard_replicas_in_zone: in_zone(&node.location.zone),
            shard_replicas_on_machine: working.iter().filter(|other| other.location.shares_machine(&node.location)).count(),
            is_disk_too_full: self.disk_use(*store, shard.file_bytes.into()) > disk_use_max,
            is_busy: is_busy(*store),
            replicas: self.replicas(*store),
            store: *store,
        });
        let zone_max = self.policy.voters_per_zone_max(shard, &self.stores_per_zone);
        claims.filter(|claim| claim.shard_replicas_in_zone < zone_max).min().map(|claim| claim.store)
    }
}
