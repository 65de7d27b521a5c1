//! Plan, step, reason: what the planner says.

use crate::view::View;
use std::fmt;
use strata_base::{Epoch, PeerId, ShardId, SlotRange, StoreId, TableId};

/// What to do now, and what is waited for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// In this order. Steps for different shards do not depend on each other.
    pub steps: Vec<Step>,
    /// What cannot be done yet; it belongs into the cluster's status.
    pub waiting: Vec<Waiting>,
}

/// One thing to do. It leaves no choice to who executes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The epoch it was decided for; orders made of it carry it.
    pub epoch: Epoch,
    /// What to do.
    pub action: Action,
    /// Why.
    pub reason: Reason,
}

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Make an empty store belong to the cluster.
    Join {
        /// Which store.
        store: StoreId,
    },
    /// Create one replica of a shard that never existed before.
    Create {
        /// On which store.
        on: StoreId,
        /// Which shard.
        shard: ShardId,
        /// The table it is a part of.
        table: TableId,
        /// Its slots.
        slots: SlotRange,
        /// All its first members, the expected leader first; all vote.
        members: Vec<(PeerId, StoreId)>,
    },
    /// Give the leadership of a shard away.
    Transfer {
        /// Which shard.
        shard: ShardId,
        /// The store whose replica leads; it takes the order.
        from: StoreId,
        /// The member that shall lead.
        to: PeerId,
        /// The store of that member.
        to_store: StoreId,
    },
    /// Add a learner to a shard.
    AddLearner {
        /// Which shard.
        shard: ShardId,
        /// The descriptor's epoch that this was decided on.
        shard_epoch: Epoch,
        /// The store whose replica leads; it takes the order.
        leader: StoreId,
        /// The new member's id, never used before in this shard.
        peer: PeerId,
        /// The new member's store.
        store: StoreId,
    },
    /// Make a learner a voter in place of another one, in one joint change.
    Swap {
        /// Which shard.
        shard: ShardId,
        /// The descriptor's epoch that this was decided on.
        shard_epoch: Epoch,
        /// The store whose replica leads; it takes the order.
        leader: StoreId,
        /// The learner.
        peer: PeerId,
        /// The learner's store.
        store: StoreId,
        /// The voter that goes for ever.
        leaves: PeerId,
    },
    /// Remove a voter that stopped, and add a learner in its place on the same store, in one joint change.
    ReplaceInPlace {
        /// Which shard.
        shard: ShardId,
        /// The descriptor's epoch that this was decided on.
        shard_epoch: Epoch,
        /// The store whose replica leads; it takes the order.
        leader: StoreId,
        /// The new member's id, never used before in this shard.
        peer: PeerId,
        /// The store of both.
        store: StoreId,
        /// The voter that goes for ever.
        leaves: PeerId,
    },
    /// Make a learner a voter of a shard that has fewer than declared.
    Promote {
        /// Which shard.
        shard: ShardId,
        /// The descriptor's epoch that this was decided on.
        shard_epoch: Epoch,
        /// The store whose replica leads; it takes the order.
        leader: StoreId,
        /// The learner.
        peer: PeerId,
        /// The learner's store.
        store: StoreId,
    },
    /// Remove a voter without giving its place to another one.
    RemoveVoter {
        /// Which shard.
        shard: ShardId,
        /// The descriptor's epoch that this was decided on.
        shard_epoch: Epoch,
        /// The store whose replica leads; it takes the order.
        leader: StoreId,
        /// The voter, gone for ever.
        peer: PeerId,
    },
    /// Remove a learner that will never catch up, or that nothing needs any more.
    RemoveLearner {
        /// Which shard.
        shard: ShardId,
        /// The descriptor's epoch that this was decided on.
        shard_epoch: Epoch,
        /// The store whose replica leads; it takes the order.
        leader: StoreId,
        /// The learner, gone for ever.
        peer: PeerId,
    },
}

/// Why a step is taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// A store is new, and the cluster exists.
    StoreIsEmpty,
    /// The persisted plan of the cluster's initialisation says so.
    Planned,
    /// A node leads more than its share and tolerance.
    LeadsTooMuch {
        /// The node.
        store: StoreId,
        /// How many it leads.
        leaders: u32,
        /// How many are expected of it.
        expected: u32,
    },
    /// A node leads less than its share and tolerance.
    LeadsTooLittle {
        /// The node.
        store: StoreId,
        /// How many it leads.
        leaders: u32,
        /// How many are expected of it.
        expected: u32,
    },
    /// A node or a shard loop is busy, and leads much more work than others.
    Busy(Overload),
    /// A replica cannot stay where it is, or is better elsewhere.
    Needed(Cause),
    /// The replica that leads is to be removed.
    LeaderLeaves,
    /// A shard has fewer voters than declared.
    TooFewVoters,
    /// A shard has more voters than declared.
    TooManyVoters,
    /// A shard has all its voters, and none is gone.
    Whole,
    /// A learner has caught up.
    CaughtUp {
        /// Why it takes the place of another replica; none where the shard had fewer voters than declared.
        cause: Option<Cause>,
        /// How many entries the learner lacks.
        lag_entries: u64,
    },
}

/// The figures of a move by load, over the last minute. Work is in units per second, after the earlier moves of the same plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overload {
    /// The node that gives the leader away.
    pub store: StoreId,
    /// Its shard loop, if that is what is busy. All figures are then those of loops.
    pub shard_loop: Option<u16>,
    /// How busy it is.
    pub busy_percent: u64,
    /// The work that it leads.
    pub work: u64,
    /// The part of that work which moves.
    pub shard_work: u64,
    /// The work that the receiver leads.
    pub receiver_work: u64,
}

/// Why a replica is to go from its store, the most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The replica stopped, and this store goes on.
    Stopped(StoreId),
    /// The disk that this store was on is lost.
    DiskLost(StoreId),
    /// Nobody has heard this store for as long as the policy waits for one.
    Silent(StoreId),
    /// The node of this store leaves the cluster.
    Leaving(StoreId),
    /// Another replica of the shard is in the same zone or on the same machine as this store, and need not be.
    Crowded(StoreId),
    /// The store's disk is fuller than those of others.
    DiskFuller {
        /// The store.
        store: StoreId,
        /// How much of its disk the shards on it take.
        percent: u64,
        /// How much the shards take of all disks together.
        mean_percent: u64,
    },
    /// The store holds more replicas than another one that could take this one.
    Fuller {
        /// The store.
        store: StoreId,
        /// How many replicas it holds.
        replicas: usize,
    },
}

/// Why something is not done yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Waiting {
    /// A planned replica's node does not report.
    PlannedStoreSilent {
        /// Which shard.
        shard: ShardId,
        /// The store that shall hold it.
        store: StoreId,
    },
    /// A new store has no cluster to join: nothing is planned on it, and no shard has a leader that reports.
    NobodyToJoin {
        /// The store.
        store: StoreId,
    },
    /// A new store looks well as soon as it has joined, and holds nothing: before, no pod may be evicted any more.
    EvictionsAllowed {
        /// The store.
        store: StoreId,
    },
    /// A shard that needs a change has no leader that reports.
    NoLeader {
        /// Which shard.
        shard: ShardId,
    },
    /// A shard that needs a change is in the middle of one.
    JointChange {
        /// Which shard.
        shard: ShardId,
    },
    /// A learner has not caught up.
    CatchingUp {
        /// Which shard.
        shard: ShardId,
        /// The learner.
        peer: PeerId,
        /// Its store.
        store: StoreId,
        /// Why it was added; none where the shard has fewer voters than declared.
        cause: Option<Cause>,
    },
    /// Every node that is up has a replica of the shard already.
    NoFreeNode {
        /// Which shard.
        shard: ShardId,
        /// Why it needs another one; none where the shard only has fewer voters than declared.
        cause: Option<Cause>,
    },
    /// No store can take a replica in place of one that is gone, or that was never there.
    NoCandidate {
        /// Which shard.
        shard: ShardId,
        /// Why it needs one; none where the shard only has fewer voters than declared.
        cause: Option<Cause>,
    },
    /// Its leader sends as many copies as it may at a time, or the store that it needs receives as many.
    MovesInFlight {
        /// Which shard waits its turn.
        shard: ShardId,
    },
    /// A swap would leave too few voters that answer.
    QuorumAtRisk {
        /// Which shard.
        shard: ShardId,
    },
    /// A node leads too much or too little, and no follower that could change it has caught up.
    NoFollowerToLead {
        /// The node.
        store: StoreId,
    },
}

impl Plan {
    pub(crate) fn absorb(&mut self, other: Plan) {
        self.steps.extend(other.steps);
        self.waiting.extend(other.waiting);
    }

    pub(crate) fn step(&mut self, view: &View, action: Action, reason: Reason) {
        self.steps.push(Step { epoch: view.epoch, action, reason });
    }
}

impl Action {
    /// The shard it concerns; `None` for joining.
    pub fn shard(&self) -> Option<ShardId> {
        match self {
            Action::Join { .. } => None,
            Action::Create { shard, .. }
            | Action::Transfer { shard, .. }
            | Action::AddLearner { shard, .. }
            | Action::Swap { shard, .. }
            | Action::ReplaceInPlace { shard, .. }
            | Action::Promote { shard, .. }
            | Action::RemoveVoter { shard, .. }
            | Action::RemoveLearner { shard, .. } => Some(*shard),
        }
    }

    /// The store whose node takes the order.
    pub fn addressee(&self) -> StoreId {
        match self {
            Action::Join { store } => *store,
            Action::Create { on, .. } => *on,
            Action::Transfer { from, .. } => *from,
            Action::AddLearner { leader, .. }
            | Action::Swap { leader, .. }
            | Action::ReplaceInPlace { leader, .. }
            | Action::Promote { leader, .. }
            | Action::RemoveVoter { leader, .. }
            | Action::RemoveLearner { leader, .. } => *leader,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.action, self.reason)
    }
}

impl fmt::Display for Action {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Join { store } => write!(out, "join {store}"),
            Action::Create { on, shard, slots, members, .. } => {
                write!(out, "create shard {shard} (slots {slots}) on {on}, members")?;
                members.iter().try_for_each(|(peer, store)| write!(out, " {peer}:{store}"))
            }
            Action::Transfer { shard, from, to_store, .. } => write!(out, "transfer shard {shard} from {from} to {to_store}"),
            Action::AddLearner { shard, peer, store, .. } => write!(out, "add learner {peer} on {store} to shard {shard}"),
            Action::Swap { shard, peer, store, leaves, .. } => {
                write!(out, "swap learner {peer} on {store} for voter {leaves} in shard {shard}")
            }
            Action::ReplaceInPlace { shard, peer, store, leaves, .. } => {
                write!(out, "replace voter {leaves} on {store} by learner {peer} in shard {shard}")
            }
            Action::Promote { shard, peer, store, .. } => write!(out, "promote learner {peer} on {store} to voter in shard {shard}"),
            Action::RemoveVoter { shard, peer, .. } => write!(out, "remove voter {peer} from shard {shard}"),
            Action::RemoveLearner { shard, peer, .. } => write!(out, "remove learner {peer} from shard {shard}"),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::StoreIsEmpty => write!(out, "its store is empty"),
            Reason::Planned => write!(out, "planned at initialisation"),
            Reason::LeadsTooMuch { store, leaders, expected } => write!(out, "{store} leads {leaders}, expected {expected}, too many"),
            Reason::LeadsTooLittle { store, leaders, expected } => write!(out, "{store} leads {leaders}, expected {expected}, too few"),
            Reason::Busy(overload) => overload.fmt(out),
            Reason::Needed(cause) => cause.fmt(out),
            Reason::LeaderLeaves => write!(out, "the replica that leads moves to another store"),
            Reason::TooFewVoters => write!(out, "the shard has fewer voters than declared"),
            Reason::TooManyVoters => write!(out, "the shard has more voters than declared"),
            Reason::Whole => write!(out, "the shard has all its voters again"),
            Reason::CaughtUp { cause: Some(cause), lag_entries } => write!(out, "it lags by {lag_entries} entries, and {cause}"),
            Reason::CaughtUp { cause: None, lag_entries } => write!(out, "it lags by {lag_entries} entries"),
        }
    }
}

impl fmt::Display for Overload {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Overload { store, shard_loop, busy_percent, work, shard_work, receiver_work } = self;
        shard_loop.iter().try_for_each(|number| write!(out, "shard loop {number} of "))?;
        write!(out, "{store} is {busy_percent}% busy and leads {work} units of work a second; ")?;
        write!(out, "the shard has {shard_work}, and the receiver {receiver_work}")
    }
}

impl Cause {
    /// Whether the replica does not work any more.
    pub(crate) fn is_loss(self) -> bool {
        matches!(self, Cause::Stopped(_) | Cause::DiskLost(_) | Cause::Silent(_))
    }

    /// Whether it is only better elsewhere.
    pub(crate) fn is_balance(self) -> bool {
        matches!(self, Cause::DiskFuller { .. } | Cause::Fuller { .. })
    }

    /// The store that the replica is to go from.
    pub fn store(self) -> StoreId {
        match self {
            Cause::Stopped(store) | Cause::DiskLost(store) | Cause::Silent(store) | Cause::Leaving(store) | Cause::Crowded(store) => store,
            Cause::DiskFuller { store, .. } | Cause::Fuller { store, .. } => store,
        }
    }

    /// The position in the list above: less is more urgent.
    pub(crate) fn urgency(self) -> u8 {
        match self {
            Cause::Stopped(_) => 0,
            Cause::DiskLost(_) => 1,
            Cause::Silent(_) => 2,
            Cause::Leaving(_) => 3,
            Cause::Crowded(_) => 4,
            Cause::DiskFuller { .. } => 5,
            Cause::Fuller { .. } => 6,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Stopped(store) => write!(out, "the replica on {store} stopped"),
            Cause::DiskLost(store) => write!(out, "the disk of {store} is lost"),
            Cause::Silent(store) => write!(out, "{store} has not responded for longer than spec.repair.after"),
            Cause::Leaving(store) => write!(out, "{store} is leaving the cluster"),
            Cause::Crowded(store) => write!(out, "{store} shares its zone or machine with another replica of the shard"),
            Cause::DiskFuller { store, percent, mean_percent } => {
                write!(out, "the shards on {store} take {percent}% of its disk, and {mean_percent}% of all disks together")
            }
            Cause::Fuller { store, replicas } => write!(out, "{store} holds {replicas} replicas, and other stores fewer"),
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Waiting::PlannedStoreSilent { shard, store } => {
                write!(out, "shard {shard} waits to be created on {store}, which does not report")
            }
            Waiting::NobodyToJoin { store } => write!(out, "the new store {store} joins when a shard has a leader that reports"),
            Waiting::EvictionsAllowed { store } => {
                write!(out, "the new store {store} joins when the PodDisruptionBudget allows no evictions")
            }
            Waiting::NoLeader { shard } => write!(out, "shard {shard} needs a membership change, but has no leader that reports"),
            Waiting::JointChange { shard } => write!(out, "shard {shard} is in a joint configuration"),
            Waiting::CatchingUp { shard, store, cause, .. } => {
                write!(out, "shard {shard} is being copied to {store}")?;
                cause.iter().try_for_each(|cause| write!(out, ": {cause}"))
            }
            Waiting::NoFreeNode { shard, cause } => {
                write!(out, "no other node is up to take a replica of shard {shard}")?;
                cause.iter().try_for_each(|cause| write!(out, ", and {cause}"))?;
                write!(out, ": wait for the missing pod, or add a node")
            }
            Waiting::NoCandidate { shard, cause } => {
                write!(out, "no store has room for another replica of shard {shard}")?;
                cause.iter().try_for_each(|cause| write!(out, ", and {cause}"))?;
                write!(out, ": add a node, or raise spec.storage.size if disks are full")
            }
            Waiting::MovesInFlight { shard } => write!(out, "shard {shard} waits until learners of other shards have caught up"),
            Waiting::QuorumAtRisk { shard } => write!(out, "shard {shard} has too few sound, responding voters for a membership change"),
            Waiting::NoFollowerToLead { store } => {
                write!(out, "the leaders of {store} are out of balance, but no follower that could take over has caught up")
            }
        }
    }
}
