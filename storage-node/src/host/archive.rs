//! The archiver: all work with the bucket. It drives the state machines of [`strata_engine::tier`].
//!
//! ```text
//! committed entries ─► log ─────┐
//! first shard ─► claim, publish ├─► Effect::Call ─► the store ─► Event::Answered ─► the machine that asked
//! led shards ─► checkpoints ────┤
//! orders ─► restore ────────────┘
//! ```
//!
//! - A node has an archiver if it has a bucket. The archive itself is opened by an order.
//! - It sees replicas only by their status, and changes them only by the shard loop's tasks.
//! - The leader of the first shard claims the path, publishes cluster documents and registers processes.

mod backfill;
mod catalog_document;
mod checkpoint;
mod context;
mod freeze;
mod log;
mod log_growth;
mod object_calls;
mod open;
mod publish;
mod report;
mod restore;
mod retention;
mod rollback_check;

pub use backfill::required_files;
pub use catalog_document::first_catalog;
pub(super) use context::{ArchiveContext, ArchiveView};
pub use freeze::{Look, Packed, pack};
pub(super) use report::ArchiveGossip;
pub(super) use restore::nothing_restored;

use super::{
    FilesDone, TierSettings,
    archive_state::{ArchiveState, NO_ARCHIVE},
    shard::{AgreedCatalog, Feed},
};
use backfill::Backfill;
use freeze::Freezing;
use object_calls::{ObjectCalls, Requester};
use open::Open;
use restore::Restore;
use std::collections::BTreeMap;
use strata_base::StoreId;
use strata_engine::tier::{archive::ArchiveEvent, checkpoint::CheckpointEvent, layout::LifeId};

/// The archiver of a node.
pub(crate) struct Archiver {
    state: ArchiveState,
    settings: TierSettings,
    open: Option<Open>,
    restore: Option<Restore>,
    freezing: Freezing,
    backfill: Backfill,
    calls: ObjectCalls,
    /// The boot ids of the other nodes.
    lives: BTreeMap<StoreId, LifeId>,
    catalog: AgreedCatalog,
    /// A switch of tables that waited for the bucket: the time that its document says, and when it took effect.
    postponed: Option<(u64, u64)>,
    /// Numbers checkpoints, plans and fetches, so that late answers to earlier ones are nobody's.
    attempts: u64,
    /// What the log archive is told at the end of the turn.
    inbox: Vec<ArchiveEvent>,
    is_tick_due: bool,
}

impl Archiver {
    pub(super) fn new(settings: TierSettings) -> Archiver {
        Archiver {
            state: ArchiveState::default(),
            settings,
            open: None,
            restore: None,
            freezing: Freezing::default(),
            backfill: Backfill::default(),
            calls: ObjectCalls::default(),
            lives: BTreeMap::new(),
            catalog: AgreedCatalog::default(),
            postponed: None,
            attempts: 0,
            inbox: Vec::new(),
            is_tick_due: false,
        }
    }

    /// The published state of a node's archiver, if it has one.
    pub(super) fn state_of(archiver: Option<&Archiver>) -> &ArchiveState {
        archiver.map_or(&NO_ARCHIVE, |archiver| &archiver.state)
    }

    /// The periodic work is due at the end of this turn.
    pub(super) fn schedule_tick(&mut self) {
        self.is_tick_due = true;
    }

    pub(super) fn on_feed<T>(&mut self, cx: &mut ArchiveContext<'_, T>, feed: Feed) {
        match feed {
            Feed::Log(event) => self.tell(event),
            Feed::Follow(shard) => {
                self.tell(ArchiveEvent::Follow { shard });
                self.abandon_checkpoint(cx, shard);
            }
            Feed::Created(shard) => self.note_created(cx, shard),
            Feed::FetchFrame { shard, stub, call } => self.call(cx, Requester::Thaw(shard, stub), call),
        }
    }

    pub(super) fn on_files<T>(&mut self, cx: &mut ArchiveContext<'_, T>, done: FilesDone) {
        match done {
            FilesDone::Checkpointed { shard, attempt, result } => self.on_linked(cx, shard, attempt, result),
            FilesDone::CheckpointRead { shard, attempt, name, offset, bytes } => {
                self.step_upload(cx, shard, attempt, CheckpointEvent::FileRead { name, offset, bytes });
            }
            FilesDone::Packed { shard, attempt, result } => self.on_packed(shard, attempt, result),
            FilesDone::Supplied { attempt, offset, result } => self.on_supplied(cx, attempt, offset, result),
            done => self.on_fetched_files(cx, done),
        }
    }

    /// The volume was measured, which bounds the log that may wait for the archive.
    pub(super) fn on_disk<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        if let Some(bytes) = cx.node.log_bound(&cx.env.settings) {
            self.tell(ArchiveEvent::LogBound(bytes));
        }
    }

    /// Everything the archiver has to do at the end of a turn.
    pub(super) fn run<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let is_tick = std::mem::take(&mut self.is_tick_due);
        let told = std::mem::take(&mut self.inbox);
        told.into_iter().for_each(|event| self.step_archive(cx, event));
        if is_tick {
            self.run_publication(cx);
            self.close_lanes(cx);
            self.step_archive(cx, ArchiveEvent::Tick);
            self.run_checkpoints(cx);
            self.run_restore(cx);
            self.run_freezing(cx);
            self.run_retention(cx);
        }
        self.continue_freezing(cx);
        self.answer_refused_calls(cx);
        self.read_log_for_archive(cx);
    }

    /// A number that no earlier attempt had.
    fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }

    /// Tells the log archive something when the turn's replicas have run.
    fn tell(&mut self, event: ArchiveEvent) {
        if self.open.is_some() {
            self.inbox.push(event);
        }
    }
}
