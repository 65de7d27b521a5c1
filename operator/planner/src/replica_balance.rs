//! Which replica would be better on another store: for the sake of disks first, and for the sake of numbers then.
//!
//! ```text
//! shards take more than 10 percentage points more of a disk than of all disks together    its best replica moves to a disk that stays emptier
//! two stores differ by more than one replica, or by a tenth of what stores hold           the smallest moves from the one to the other
//! ```
//!
//! No disk is too full as long as shards leave plenty of room on it, so that nothing is copied for the sake of little data. What moves for the sake of numbers keeps to
//! half of the ten points, and a copy that was begun is judged by three quarters of them: what is written meanwhile neither brings a replica back nor makes its copy
//! useless.
//!
//! This comes to rest. Every move for the sake of disks makes them less too full all together, one for the sake of numbers none of them more, and the
//! numbers more alike.

use crate::{
    copies::{Copies, Purpose},
    policy::Policy,
    step::Cause,
    stores::{Crowding, Stores},
    view::{MemberView, NodeState, ShardView, View},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use strata_base::StoreId;

/// A replica that would be better on another store.
pub(crate) struct Better<'a> {
    pub(crate) shard: &'a ShardView,
    pub(crate) from: StoreId,
    pub(crate) to: StoreId,
    pub(crate) cause: Cause,
}

/// What a move does for disks that are too full; the greatest one is made.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Relief {
    /// How much more both disks are too full: less than nothing.
    disk_excess: Reverse<i128>,
    /// The smallest shard that does as much is copied.
    bytes: Reverse<u64>,
    /// How many replicas the store that gets it holds: so that none has to move once more for the sake of numbers.
    replicas: Reverse<usize>,
    /// How full its disk is then.
    disk_use: Reverse<u64>,
    /// A follower moves without an election.
    follows: bool,
    /// Breaks ties.
    to: Reverse<StoreId>,
}

impl Relief {
    fn of(stores: &Stores, shard: &ShardView, from: StoreId, to: StoreId) -> Relief {
        let bytes = i128::from(shard.file_bytes);
        Relief {
            disk_excess: Reverse(stores.disk_excess(from, -bytes) + stores.disk_excess(to, bytes)),
            bytes: Reverse(shard.file_bytes),
            replicas: Reverse(stores.replicas(to)),
            disk_use: Reverse(stores.disk_use(to, bytes)),
            follows: shard.leading().is_none_or(|leader| leader.store != from),
            to: Reverse(to),
        }
    }
}

/// The replicas that may move, by store. One that moved is taken out.
pub(crate) struct Movable<'a> {
    policy: &'a Policy,
    by_store: BTreeMap<StoreId, Vec<&'a ShardView>>,
    /// How many replicas two stores may differ by.
    band: usize,
    /// How many times the replicas of another a store may hold, apart from that band. While shards split, one store may have doubled its
    /// number before another has begun, and a copy would only hold up the splits that even them out.
    ratio: usize,
    /// The stores that only seem full, because they hold both halves of a split. One that is short of space is not among them.
    inflated: BTreeSet<StoreId>,
    /// The stores with a replica of a shard that is being copied. No other one leaves or joins them for the sake of disks: who makes way is decided anew once a shard
    /// is copied, and must not depend on which copy comes first.
    busy: BTreeSet<StoreId>,
    /// Whether a replica moves for the sake of disks. Then none does for the sake of numbers.
    levels_disks: bool,
}

impl<'a> Movable<'a> {
    /// The replicas of all shards that nothing is done about.
    pub(crate) fn open(view: &'a View, policy: &'a Policy, stores: &Stores) -> Movable<'a> {
        let able =
            view.nodes.iter().filter(|(store, node)| node.state == NodeState::Member && !node.is_leaving && view.is_able(**store, policy));
        let mut by_store: BTreeMap<StoreId, Vec<&ShardView>> = able.map(|(store, _)| (*store, Vec::new())).collect();
        let total: usize = by_store.keys().map(|store| stores.replicas(*store)).sum();
        let band = (total / by_store.len().max(1)).div_ceil(10).max(1);
        let is_quiet = |shard: &&ShardView| {
            !shard.is_joint && !shard.is_splitting && shard.leading().is_some() && shard.members.iter().all(|member| member.is_voter)
        };
        for shard in view.shards.iter().filter(is_quiet) {
            for voter in shard.voters() {
                by_store.entry(voter.store).and_modify(|shards| shards.push(shard));
            }
        }
        let halves = || view.shards.iter().filter(|shard| shard.is_splitting);
        let ratio = if halves().next().is_some() { 2 } else { 1 };
        let has_space = |store: &StoreId| {
            view.nodes
                .get(store)
                .is_some_and(|node| node.disk_used_bytes <= node.disk_bytes / 100 * u64::from(policy.disk_used_max_percent))
        };
        let inflated = halves().flat_map(|half| &half.members).map(|member| member.store).filter(has_space).collect();
        Movable { policy, by_store, band, ratio, inflated, busy: BTreeSet::new(), levels_disks: false }
    }

    /// Takes note of a move that is under way.
    pub(crate) fn note(&mut self, shard: &ShardView, to: StoreId, cause: Cause) {
        self.busy.extend(shard.members.iter().map(|member| member.store).chain([to]));
        self.levels_disks |= matches!(cause, Cause::DiskFuller { .. });
    }

    /// The next replica to move; none where the stores are in balance, or as near to it as can be.
    pub(crate) fn next(&mut self, stores: &Stores, copies: &Copies) -> Option<Better<'a>> {
        let for_disks = self.for_disks(stores, copies);
        let better = if self.levels_disks { for_disks? } else { for_disks.or_else(|| self.for_numbers(stores, copies))? };
        self.note(better.shard, better.to, better.cause);
        for voter in better.shard.voters() {
            self.by_store.entry(voter.store).and_modify(|shards| shards.retain(|shard| shard.shard != better.shard.shard));
        }
        Some(better)
    }

    /// The best one to move away from the fullest disk, if not from that one then from the next. One that has to wait for others is waited for, and no lesser one
    /// taken instead.
    fn for_disks(&self, stores: &Stores, copies: &Copies) -> Option<Better<'a>> {
        let most = stores.disk_use_max(self.policy.disk_band_points);
        let by_use = self.by_store.keys().map(|store| (stores.disk_use(*store, 0), *store));
        let mut too_full: Vec<(u64, StoreId)> =
            by_use.filter(|(disk_use, store)| *disk_use > most && !self.inflated.contains(store)).collect();
        too_full.sort_unstable();
        let best = |from: StoreId| {
            let worthy = self.by_store[&from].iter().filter(move |shard| stores.is_worth_its_copy(from, shard));
            let reliefs = worthy.flat_map(|shard| {
                let bytes = i128::from(shard.file_bytes);
                let after = stores.disk_use(from, -bytes);
                let helps = move |to: &StoreId| stores.disk_use(*to, bytes) < after && could_move(stores, shard, from, *to, self.policy);
                self.by_store.keys().copied().filter(helps).map(move |to| (Relief::of(stores, shard, from, to), *shard, to))
            });
            let (_, shard, to) = reliefs.max_by(|(one, ..), (other, ..)| one.cmp(other))?;
            Some(Better { shard, from, to, cause: stores.disk_cause(from) })
        };
        let is_free = |better: &Better| {
            let mut stores = better.shard.voters().map(|voter| voter.store).chain([better.to]);
            stores.all(|store| !self.busy.contains(&store))
                && may_send(copies, better.shard)
                && copies.may_receive(better.to, Purpose::Move)
        };
        too_full.into_iter().rev().filter(|(_, from)| !self.busy.contains(from)).filter_map(|(_, from)| best(from)).find(is_free)
    }

    /// The smallest one that can move from the store with most replicas to the one with fewest, if not from that one then from the next.
    ///
    /// Once a better move may be waiting for a busy node, replicas move only from above the mean to below it. Others might have to move again.
    fn for_numbers(&self, stores: &Stores, copies: &Copies) -> Option<Better<'a>> {
        let disk_use_max = stores.disk_use_max(self.policy.disk_band_points / 2);
        let mut by_held: Vec<(usize, StoreId)> = self.by_store.keys().map(|store| (stores.replicas(*store), *store)).collect();
        by_held.sort_unstable();
        let mut has_skipped = false;
        for (most, from) in by_held.iter().rev() {
            for (_, to) in by_held.iter().take_while(|(least, _)| self.ratio * least + self.band < *most) {
                if has_skipped && !(stores.is_above_mean(*from) && stores.is_below_mean(*to)) {
                    break;
                }
                if !copies.may_receive(*to, Purpose::Move) {
                    has_skipped = true;
                    continue;
                }
                let could = |shard: &&&ShardView| {
                    stores.disk_use(*to, shard.file_bytes.into()) <= disk_use_max && could_move(stores, shard, *from, *to, self.policy)
                };
                // What came here by a move goes last, so that none moves twice; a follower moves without an election.
                let rank = |shard: &&&ShardView| {
                    let voter = shard.voters().find(|voter| voter.store == *from);
                    let must_wait = !may_send(copies, shard);
                    (voter.map(|voter| (voter.came_later(), must_wait, Some(voter.peer) == shard.leader)), shard.file_bytes)
                };
                let Some(shard) = self.by_store[from].iter().filter(could).min_by_key(rank) else { continue };
                if may_send(copies, shard) {
                    let cause = Cause::Fuller { store: *from, replicas: *most };
                    return Some(Better { shard, from: *from, to: *to, cause });
                }
                has_skipped = true;
            }
        }
        None
    }
}

/// Whether the leader of a shard has room to send it.
fn may_send(copies: &Copies, shard: &ShardView) -> bool {
    shard.leading().is_some_and(|leader| copies.may_send(leader.store, Purpose::Move))
}

/// Whether a replica may go from one store to another: the shard is as spread as before, and whoever decides anew once it is copied decides alike.
fn could_move(stores: &Stores, shard: &ShardView, from: StoreId, to: StoreId, policy: &Policy) -> bool {
    if !stores.is_free(shard, to) || !stores.has_room(to, shard, u64::from(policy.disk_used_max_percent)) {
        return false;
    }
    let leave = |voter: &MemberView| Leave::of(stores, shard, voter, stores.crowding_after(shard, voter, to));
    let Some(from) = shard.voters().find(|voter| voter.store == from).map(leave) else { return false };
    from.crowding <= stores.crowding(shard.voters().map(|voter| voter.store)) && shard.voters().all(|voter| from <= leave(voter))
}

/// When a member of a shard leaves, where one is to; the least one does.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Leave {
    /// How crowded the others are without it.
    crowding: Crowding,
    /// How much more disks are too full without it.
    disk_excess: i128,
    /// How many replicas its store holds.
    replicas: Reverse<usize>,
    /// A copy that was made is used: that of a learner, and that which came by an earlier move.
    came_later: (bool, bool),
    /// A follower leaves without an election.
    leads: bool,
    /// Breaks ties, as those between stores that are as full as each other.
    store: Reverse<StoreId>,
}

impl Leave {
    fn of(stores: &Stores, shard: &ShardView, member: &MemberView, crowding: Crowding) -> Leave {
        Leave {
            crowding,
            disk_excess: stores.disk_excess(member.store, -i128::from(shard.file_bytes)),
            replicas: Reverse(stores.replicas(member.store)),
            came_later: (!member.is_voter, member.came_later()),
            leads: Some(member.peer) == shard.leader,
            store: Reverse(member.store),
        }
    }
}

/// The member that a shard can do without best.
pub(crate) fn first_to_leave<'s>(stores: &Stores, shard: &'s ShardView) -> Option<&'s MemberView> {
    shard.members.iter().min_by_key(|member| leave_now(stores, shard, member))
}

fn leave_now(stores: &Stores, shard: &ShardView, member: &MemberView) -> Leave {
    let others = shard.members.iter().filter(|other| other.peer != member.peer);
    Leave::of(stores, shard, member, stores.crowding(others.map(|other| other.store)))
}

/// The voter whose place a learner takes in a shard that lacks nothing, by the criteria of the moment. None where the learner would make something worse.
pub(crate) fn makes_way<'s>(stores: &Stores, shard: &'s ShardView, learner: &MemberView) -> Option<(&'s MemberView, Cause)> {
    let voter = first_to_leave(stores, shard).filter(|member| member.is_voter)?;
    let (store, with, without) = (voter.store, leave_now(stores, shard, learner), leave_now(stores, shard, voter));
    let cause = if without.crowding < with.crowding {
        Cause::Crowded(store)
    } else if without.disk_excess < with.disk_excess {
        stores.disk_cause(store)
    } else {
        Cause::Fuller { store, replicas: stores.replicas(store) }
    };
    Some((voter, cause))
}
