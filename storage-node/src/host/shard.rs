//! The shard loop: it owns the replicas of a node, and nothing outside this folder can name one.
//!
//! ```text
//!  commands ─► queue ─► evaluate over overlay and tablet ─► entry ─► propose ─┐       write/
//!                                   ▲                                         ▼
//!                                   │                       group ◄── messages of other members
//!  reads ─► barrier ─► tablet       │                         │
//!                        ▲          └── applied ◄── tablet ◄──┤ committed             raft/
//!  read/                 └────────────────────────────────────┤
//!                                 LogWritten ◄── the disk ◄───┘ append
//! ```
//!
//! - An event *touches* the replicas that it concerns. At the end of the turn each touched replica evaluates, proposes and sends: one entry for
//!   each replica and round, and one append for all of them.
//! - Control and the archiver read a [`ReplicaStatus`], and give [`tasks`]. The loop calls neither: it queues a [`Feed`] and [`RouteChange`]s.
//! - What one replica does is a method of [`Replica`]. What several share is in the [`LoopContext`]. What finds or visits replicas is a method of
//!   [`ShardTurn`].

mod archive_feed;
mod catch_up;
mod consistency_check;
mod context;
mod events;
mod facts;
mod lifecycle;
mod open_tablet;
mod raft;
mod read;
mod replica;
mod start;
mod status;
mod tasks;
mod tick;
mod write;

pub(super) use archive_feed::Feed;
pub(super) use context::RouteChange;
pub use lifecycle::FIRST_GENERATION;
pub(super) use lifecycle::Restored;
pub(super) use open_tablet::Origins;
pub use open_tablet::{Made, Making};
pub use raft::membership::ChangeContext;
pub(super) use read::disk::evaluate_read;
pub use read::{
    disk::{DiskRead, DiskReadDone, DiskReadReturn, Grant},
    lease::{Leased, ReadLease},
};
pub(super) use status::{AgreedCatalog, ReplicaStatus};
pub(super) use write::maintenance::{Kept, Maintenance};
pub use write::{
    prefetch::{PrefetchJob, Prefetched},
    thaw::{opened, request_of},
};

use super::{HostSettings, Wants, archive_state::ArchiveState, env::Env, node_state::NodeState};
use context::{LoopContext, Shared};
use lifecycle::Creation;
use replica::Replica;
use std::collections::BTreeMap;
use strata_base::{PeerId, ShardId};

/// The replicas of a node, and what they share.
pub(crate) struct ShardLoop<T> {
    /// Boxed, so that the map stays small.
    replicas: BTreeMap<ShardId, Box<Replica<T>>>,
    /// Replicas that were ordered, and whose tablets are being opened.
    creations: BTreeMap<ShardId, Creation>,
    /// The last member of each shard that was removed from this store.
    gone: BTreeMap<ShardId, PeerId>,
    shared: Shared<T>,
}

/// The shard loop at work.
pub(crate) struct ShardTurn<'a, T> {
    replicas: &'a mut BTreeMap<ShardId, Box<Replica<T>>>,
    creations: &'a mut BTreeMap<ShardId, Creation>,
    gone: &'a mut BTreeMap<ShardId, PeerId>,
    cx: LoopContext<'a, T>,
}

impl<T> ShardLoop<T> {
    /// A loop without replicas.
    pub(super) fn new(settings: &HostSettings, life: u64) -> ShardLoop<T> {
        ShardLoop { replicas: BTreeMap::new(), creations: BTreeMap::new(), gone: BTreeMap::new(), shared: Shared::new(settings, life) }
    }

    /// Lends the loop what it needs to work.
    pub(super) fn turn<'a>(&'a mut self, env: &'a mut Env<T>, node: &'a NodeState, archive: &'a ArchiveState) -> ShardTurn<'a, T> {
        let ShardLoop { replicas, creations, gone, shared } = self;
        ShardTurn { cx: LoopContext { env, node, archive, shared, replica_count: replicas.len() }, replicas, creations, gone }
    }

    pub(super) fn wants(&self) -> Wants {
        Wants { reads: self.shared.barrier_round.members.is_empty(), writes: self.shared.group_commit.may_begin() }
    }

    /// Whether no replica has anything left to do in this turn.
    pub(super) fn is_settled(&self) -> bool {
        self.shared.touched.is_empty()
    }

    /// Takes what is queued for the archiver.
    pub(super) fn take_feed(&mut self) -> Vec<Feed> {
        std::mem::take(&mut self.shared.feed)
    }

    /// Takes what is queued for control.
    pub(super) fn take_route_changes(&mut self) -> Vec<RouteChange> {
        std::mem::take(&mut self.shared.route_changes)
    }
}

impl<T> ShardTurn<'_, T> {
    /// Whether any replica had something to do.
    pub(super) fn run_touched(&mut self) -> bool {
        self.cx.shared.touched.sort_unstable();
        self.cx.shared.touched.dedup();
        let touched = std::mem::take(&mut self.cx.shared.touched);
        for shard in &touched {
            if let Some(replica) = self.replicas.get_mut(shard) {
                replica.run(&mut self.cx);
            }
        }
        self.cx.write_log();
        !touched.is_empty()
    }
}
