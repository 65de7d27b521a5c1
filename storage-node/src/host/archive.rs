//! The archiver: all work with the bucket. It drives the state machines of [`strata_archive`].
//!
//! ```text
//! committed entries ─► log ─────┐
//! first shard ─► claim, publish ├─► Effect::Call ─► the store ─► Event::Answered ─► the machine that asked
//! led shards ─► checkpoints ────┤
//! orders ─► restore ────────────┘
//! ```
//!
//! - A node has an archiver if it has a bucket. The archive itself is opened by an order.
//! - It sees replicas only by their status, which is as old as the end of their feed, and changes them only by tasks.
//! - The leader of the first shard claims the path, publishes cluster documents and registers processes.

mod backfill;
mod catalog_document;
mod checkpoint;
mod context;
mod events;
mod freeze;
mod load;
mod log;
mod object_calls;
mod open;
mod publish;
mod report;
mod restore;
mod retention;
mod rollback_check;
mod split;

pub use backfill::required_files;
pub use catalog_document::first_catalog;
pub(super) use context::{ArchiveContext, ArchiveView};
pub use freeze::{Look, Packed, pack};
pub(super) use restore::nothing_restored;

use super::{TierSettings, archive_state::ArchiveState, shard::AgreedCatalog};
use crate::memory::{Account, Purpose, Reservation};
use backfill::Backfill;
use freeze::Freezing;
use log::recovery::Recovering;
use object_calls::ObjectCalls;
use open::Open;
use restore::Restore;
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::{
    format::layout::LifeId,
    shares::Shares,
    verify::{CopyCheck, HoleWatch},
    write::log::{ArchiveEvent, ArchiveMemory},
};
use strata_base::{ShardId, StoreId};

/// The archiver of a node.
pub(crate) struct Archiver {
    state: ArchiveState,
    settings: TierSettings,
    shares: Shares,
    /// The memory that its transfers hold.
    reserved: Reservation,
    open: Option<Open>,
    /// The archive that is opened once every loop has forgotten the abandoned one.
    successor: Option<open::Successor>,
    restore: Option<Restore>,
    freezing: Freezing,
    backfill: Backfill,
    recovering: Recovering,
    /// With its attempt, while the bucket may be a copy with holes.
    copy_check: Option<(u64, CopyCheck)>,
    /// Runs at all other times.
    hole_watch: HoleWatch,
    /// Whether the last finished check has found a hole.
    has_hole: bool,
    calls: ObjectCalls,
    /// The boot ids of the other nodes.
    lives: BTreeMap<StoreId, LifeId>,
    catalog: AgreedCatalog,
    /// The led shards whose logs hold what the archive ends with, each with the version of that end.
    compared: BTreeMap<ShardId, u64>,
    /// A switch of tables that waited for the bucket: the time that its document says, and when it took effect.
    postponed: Option<(u64, u64)>,
    /// Numbers checkpoints, plans and fetches, so that late answers to earlier ones are nobody's.
    attempts: u64,
    /// What the log archive is told at the end of the turn.
    inbox: Vec<ArchiveEvent>,
}

impl Archiver {
    pub(super) fn new(settings: TierSettings, memory: ArchiveMemory, account: &Account) -> Archiver {
        // A store that has used the archive may restart too often to see a whole period. A new one is busy with a restore or with copies.
        let hole_watch = HoleWatch::new(memory.endpoint.and(settings.restart_search_ms));
        Archiver {
            state: ArchiveState { memory, ..ArchiveState::default() },
            settings,
            shares: Shares::of(account.capacity_bytes()),
            reserved: account.reserve(Purpose::Transfers),
            open: None,
            successor: None,
            restore: None,
            freezing: Freezing::default(),
            backfill: Backfill::default(),
            recovering: Recovering::default(),
            copy_check: None,
            hole_watch,
            has_hole: false,
            calls: ObjectCalls::default(),
            lives: BTreeMap::new(),
            catalog: AgreedCatalog::default(),
            compared: BTreeMap::new(),
            postponed: None,
            attempts: 0,
            inbox: Vec::new(),
        }
    }

    /// The state for the mail of this turn.
    pub(super) fn next_state<T>(&mut self, cx: &ArchiveView<'_, T>) -> Arc<ArchiveState> {
        (self.state.version, self.state.sent_ms) = (self.state.version + 1, cx.env.now.monotonic_ms);
        (self.state.ends_version, self.state.gossip, self.state.news) = (self.ends_version(), self.gossip(cx), self.archive_news());
        Arc::new(self.state.clone())
    }

    /// Counts the transfers in the account, before the effects of this turn allocate. They keep within their shares, and wait for no client.
    fn reserve_memory(&mut self) {
        /// Most turns add a few small entries, and need not touch the account.
        const STEP_BYTES: usize = 16 << 10;
        let uploads = self.open.as_ref().map_or(0, |open| open.archive.memory_bytes() + open.checkpoints.memory_bytes());
        let fetches =
            self.restore.as_ref().map_or(0, Restore::memory_bytes) + self.backfill.memory_bytes() + self.recovering.memory_bytes();
        let bytes = ((uploads + fetches + self.freezing.memory_bytes()) as usize).next_multiple_of(STEP_BYTES);
        if bytes != self.reserved.bytes() {
            self.reserved.resize(bytes);
        }
    }

    /// A number that no earlier attempt had.
    fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }

    /// Tells the log archive something at the end of the turn, in order.
    fn tell(&mut self, event: ArchiveEvent) {
        if self.open.is_some() {
            self.inbox.push(event);
        }
    }
}
