//! A shard loop: it owns some replicas of a node, and nothing outside this folder can name one.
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
//! - Control and the archiver get its [`LoopStatus`] by mail, and give it [`tasks`]. Loops reach each other only through control.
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

pub use lifecycle::{FIRST_GENERATION, shutdown::Departure};
pub(super) use lifecycle::{Restored, recovery::ArchiveEnd, split_child::Child};
pub(super) use open_tablet::Origins;
pub use open_tablet::{Made, Making};
pub use raft::{append::merge_appends, membership::ChangeContext, promise::PromiseBound, terms::TermHistory};
pub(super) use read::disk::{HoldCheck, evaluate_read};
pub use read::{
    disk::{DiskRead, DiskReadDone, DiskReadReturn, Grant},
    lease::{Leased, ReadLease},
    log::LogRead,
};
pub(super) use start::stored_shards;
pub(super) use status::{AgreedCatalog, LoopStatus, ReplicaStatus, Usage, loops::Loops};
pub(super) use write::maintenance::{Kept, Maintenance};
pub use write::{
    holds::Recovery,
    prefetch::{PrefetchJob, Prefetched},
    thaw::{ReadValue, opened, request_of, unreadable},
};

use super::{Event, Wants, archive_state::ArchiveState, env::Env, node_state::NodeState};
use context::{LoopContext, Shared};
use lifecycle::Creation;
use raft::memory;
use replica::Replica;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{PeerId, ShardId};

/// The replicas of a loop, and what they share.
pub(crate) struct ShardLoop<T> {
    /// Boxed, so that the map stays small.
    replicas: BTreeMap<ShardId, Box<Replica<T>>>,
    /// Replicas that were ordered, and whose tablets are being opened.
    creations: BTreeMap<ShardId, Creation>,
    /// The last member of each shard that was removed from this store.
    gone: Arc<BTreeMap<ShardId, PeerId>>,
    shared: Shared<T>,
}

/// The shard loop at work.
pub(crate) struct ShardTurn<'a, T> {
    replicas: &'a mut BTreeMap<ShardId, Box<Replica<T>>>,
    creations: &'a mut BTreeMap<ShardId, Creation>,
    gone: &'a mut Arc<BTreeMap<ShardId, PeerId>>,
    cx: LoopContext<'a, T>,
}

impl<T> ShardLoop<T> {
    /// One of so many loops, without replicas.
    pub(super) fn new(number: usize, loops: usize, life: u64) -> ShardLoop<T> {
        ShardLoop { replicas: BTreeMap::new(), creations: BTreeMap::new(), gone: Arc::default(), shared: Shared::new(number, loops, life) }
    }

    /// Lends the loop what it needs to work.
    pub(super) fn turn<'a>(&'a mut self, env: &'a mut Env<T>, node: &'a NodeState, archive: &'a ArchiveState) -> ShardTurn<'a, T> {
        let ShardLoop { replicas, creations, gone, shared } = self;
        let replica_count = replicas.len() + shared.others.replicas;
        ShardTurn { cx: LoopContext { env, node, archive, shared, replica_count }, replicas, creations, gone }
    }

    pub(super) fn has_work(&self) -> bool {
        !self.shared.preempted.is_empty()
    }

    pub(super) fn wants(&self) -> Wants {
        Wants { reads: self.shared.barrier_round.members.is_empty(), writes: self.shared.group_commit.may_begin() }
    }
}

impl<T> ShardTurn<'_, T> {
    /// Takes events, and lets the touched replicas work until nothing follows any more.
    pub(super) fn run(&mut self, events: impl Iterator<Item = Event<T>>) {
        memory::begin_turn(&mut self.cx);
        self.follow_archive_epoch();
        self.cx.shared.touched.append(&mut self.cx.shared.preempted);
        events.for_each(|event| self.on_event(event));
        loop {
            while self.run_touched() {}
            self.send_read_indexes();
            self.release_held_reads();
            if self.cx.shared.touched.is_empty() {
                return memory::end_turn(&mut self.cx);
            }
        }
    }

    /// What control and the archiver are told.
    pub(super) fn status(&self) -> LoopStatus {
        LoopStatus {
            number: self.cx.shared.number,
            replicas: self.replicas.iter().map(|(shard, replica)| (*shard, replica.status(&self.cx))).collect(),
            creating: self.creations.keys().copied().collect(),
            gone: self.gone.clone(),
            node_version: self.cx.node.version,
            archive_version: self.cx.archive.version,
            archive_epoch: self.cx.shared.archive_epoch,
            heard: self.cx.shared.heard.clone(),
            usage: self.usage(),
        }
    }

    /// Whether any replica had something to do.
    fn run_touched(&mut self) -> bool {
        self.cx.shared.touched.sort_unstable();
        self.cx.shared.touched.dedup();
        let (waiting, touched) = (memory::take_waiting(&mut self.cx), std::mem::take(&mut self.cx.shared.touched));
        for shard in waiting.iter().chain(&touched) {
            if let Some(replica) = self.replicas.get_mut(shard) {
                replica.run(&mut self.cx);
                memory::measure(replica, &mut self.cx);
            }
        }
        self.cx.write_log();
        !(waiting.is_empty() && touched.is_empty())
    }
}
