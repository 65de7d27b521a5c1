//! Replication: from a Raft group to the log, the tablet and the other members.

pub(super) mod append;
pub(super) mod apply;
mod eviction;
pub(super) mod group_commit;
pub(super) mod lag;
pub(super) mod leadership;
pub(super) mod log_bound;
pub(super) mod log_truncation;
pub(super) mod membership;
pub(super) mod memory;
pub(super) mod messages;
pub(super) mod promise;
pub(super) mod ready;
pub(super) mod snapshot;
pub(super) mod snapshot_transfer;
pub(super) mod terms;

use crate::{host::event_log::ToldLeader, limits};
use eviction::Handovers;
use lag::Lags;
use leadership::Transfer;
use ready::InFlight;
use snapshot::Installing;
use snapshot_transfer::SnapshotTransfers;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use strata_base::{Epoch, PeerId, StoreId};
use strata_engine::tablet::Tablet;
use strata_raft_group::{Committed, HardState};

/// What a replica remembers for replication, beside its Raft group. `in_flight` is in the order of the readies.
#[derive(Default)]
pub(super) struct RaftState {
    in_flight: VecDeque<InFlight>,
    /// A commit index that will be written with the next append: losing it is harmless.
    lazy_hard_state: Option<HardState>,
    /// The last term that is known to be on the disk.
    durable_term: Option<u64>,
    /// Whether the log already knows of this replica.
    is_recorded: bool,
    /// Committed entries that wait for the tablet's disk, as they came.
    held: VecDeque<Vec<Committed>>,
    /// For how many ticks there have been some.
    held_ticks: u64,
    held_bytes: usize,
    /// What its loop has counted for it.
    footprint: memory::Footprint,
    /// Where its log ended at the last tick.
    last_index_at_tick: u64,
    flushed: u64,
    is_flushing: bool,
    /// When the last flush began.
    flush_tick: u64,
    /// Until when the tablet is flushed more often, since much of it is being deleted.
    shrinks_until_tick: u64,
    /// Bytes of entries applied since the last flush began.
    unflushed_bytes: u64,
    /// A snapshot that was received and that Raft has not taken yet.
    arrived: Option<Arc<dyn Tablet>>,
    /// One that it took: until its tablet is there, the group is not asked for more.
    installing: Option<Box<Installing>>,
    /// Where it leads: which members are sent its files.
    copies: SnapshotTransfers,
    transfer: Option<Transfer>,
    handovers: Handovers,
    /// The last term in which it told a successor to campaign. That message may arrive at any later time.
    transfer_term: u64,
    /// The tick since which it has known of no leader; none where it knows one.
    leaderless_since: Option<u64>,
    /// Where it leads: who keeps up.
    lags: Lags,
    /// Epoch, term and leader as the routes of this node know them from this replica.
    routed: Option<(Epoch, u64, Option<StoreId>)>,
    /// What the log lines last said of its leader.
    told_leader: ToldLeader,
    /// Where members lie that wrote to a replica without a descriptor.
    correspondents: BTreeMap<PeerId, StoreId>,
    /// When a leader last spoke to it while it had no descriptor. The group of a stopped replica counts no ticks.
    led_tick: u64,
    /// Its shard removed it; it goes at the next tick.
    is_removed: bool,
}

impl RaftState {
    /// Of a replica that the log knows, and whose tablet is flushed up to an index.
    pub(super) fn recorded(flushed: u64) -> RaftState {
        RaftState { is_recorded: true, flushed, ..RaftState::default() }
    }

    /// The next append writes the replica's record anew.
    pub(super) fn outdate_record(&mut self) {
        self.is_recorded = false;
    }

    /// Another tablet will hold, or apply, the entries that wait for this one.
    pub(super) fn forget_held(&mut self) {
        self.held.clear();
        self.held_bytes = 0;
    }

    pub(super) fn correspondents(&self) -> impl Iterator<Item = (PeerId, StoreId)> {
        self.correspondents.iter().map(|(peer, store)| (*peer, *store))
    }

    pub(super) fn awaits_disk(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether committed entries have waited for a stalled tablet for so long that another member should lead.
    pub(super) fn is_stuck(&self) -> bool {
        self.held_ticks > limits::HELD_TICKS_MAX
    }

    pub(super) fn forget_handovers(&mut self) {
        self.handovers = Handovers::default();
    }

    pub(super) fn is_transferring(&self) -> bool {
        self.transfer.is_some()
    }

    pub(super) fn mark_removed(&mut self) {
        self.is_removed = true;
    }

    pub(super) fn is_removed(&self) -> bool {
        self.is_removed
    }

    pub(super) fn is_flushing(&self) -> bool {
        self.is_flushing
    }

    pub(super) fn flushed(&self) -> u64 {
        self.flushed
    }

    pub(super) fn leaderless_since(&self) -> Option<u64> {
        self.leaderless_since
    }

    pub(super) fn lags(&self) -> &Lags {
        &self.lags
    }

    pub(super) fn copies(&self) -> &SnapshotTransfers {
        &self.copies
    }
}
