//! One replica: its Raft group, its tablet, and what waits for either.

use super::{
    archive_feed::{ArchiveProgress, advance_step},
    catch_up::{CatchUp, is_awaited},
    consistency_check::Compared,
    context::LoopContext,
    lifecycle::{
        damage::DamageState,
        recovery::RecoveryState,
        repair::{self, RepairState},
        split::{self, SplitState},
    },
    raft::{RaftState, terms::TermHistory},
    read::ReadState,
    status::ReplicaStatus,
    write::{WriteState, access_times::Uses, durability, holds, role, trim},
};
use crate::{
    agreement::{Agreed, AgreementKind},
    bridge::LogReader,
    descriptor::{Applied, Descriptor, LastSplit, ReplicaRecord},
    host::{Led, NotDone, command::LoadCounter, node_state::NodeState},
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::{restore::cost::Backlog, write::log::Position};
use strata_base::{
    ArchiveEpoch, ShardId, SlotRange,
    planted::{Mistake, planted},
};
use strata_engine::{
    log::LogState,
    tablet::{Attachment, Tablet},
};
use strata_raft_group::RaftGroup;

/// What a replica does besides following its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lead {
    /// It follows.
    Not,
    /// It leads in this term, and has not applied an entry of it: it evaluates nothing.
    Elect(u64),
    /// It leads in this term, and serves.
    Serving(u64),
}

/// One replica. Its last nine fields belong to the modules of their types.
pub(super) struct Replica<T> {
    pub(super) shard: ShardId,
    pub(super) descriptor: Option<Descriptor>,
    pub(super) group: RaftGroup<LogReader>,
    pub(super) tablet: Option<Arc<dyn Tablet>>,
    pub(super) generation: u64,
    pub(super) applied: Applied,
    pub(super) terms: TermHistory,
    /// The log that a restore would replay.
    pub(super) backlog: Backlog,
    /// Why it stopped for ever, if it did.
    pub(super) stopped: Option<String>,
    pub(super) lead: Lead,
    /// Where readers say which values are used again.
    pub(super) uses: Option<Arc<Uses>>,
    /// Where commands are counted, while it leads and serves.
    pub(super) load: Option<Arc<LoadCounter>>,
    /// Its last measurement for a quota of storage.
    pub(super) size: Option<crate::host::ShardSize>,
    /// The last entry applied that holds commands; too late rather than too early.
    pub(super) last_write: u64,
    /// The documents that the shard agreed on last.
    pub(super) agreed: BTreeMap<AgreementKind, Agreed>,
    /// What it held when it was last compared.
    pub(super) compared: Option<Compared>,

    pub(super) raft: RaftState,
    pub(super) writes: WriteState<T>,
    pub(super) reads: ReadState<T>,
    pub(super) archive: ArchiveProgress,
    pub(super) catch_up: CatchUp,
    pub(super) split: SplitState,
    pub(super) recovery: RecoveryState,
    pub(super) damage: DamageState,
    pub(super) repair: RepairState,
}

impl<T> Replica<T> {
    pub(super) fn new(shard: ShardId, group: RaftGroup<LogReader>) -> Replica<T> {
        Replica {
            shard,
            descriptor: None,
            group,
            tablet: None,
            generation: 0,
            applied: Applied::default(),
            terms: TermHistory::default(),
            backlog: Backlog::default(),
            stopped: None,
            lead: Lead::Not,
            uses: None,
            load: None,
            size: None,
            last_write: 0,
            agreed: BTreeMap::new(),
            compared: None,
            raft: RaftState::default(),
            writes: WriteState::new(),
            reads: ReadState::new(),
            archive: ArchiveProgress::default(),
            catch_up: CatchUp::default(),
            split: SplitState::default(),
            recovery: RecoveryState::default(),
            damage: DamageState::default(),
            repair: RepairState::default(),
        }
    }

    /// Its table, also while it has no descriptor.
    pub(super) fn table(&self, node: &crate::host::node_state::NodeState) -> strata_base::TableId {
        self.descriptor.as_ref().map_or_else(|| node.table_of(self.shard), |descriptor| descriptor.table)
    }

    /// What the other machines see of it.
    pub(super) fn status(&self, cx: &LoopContext<'_, T>) -> ReplicaStatus {
        let led = Led { shard: self.shard, term: self.group.term(), committed: self.group.committed() };
        ReplicaStatus {
            shard: self.shard,
            as_of_ms: cx.env.now_ms,
            descriptor: self.descriptor.clone(),
            tablet: self.tablet.as_ref().map(Arc::downgrade),
            generation: self.generation,
            lacks_files: self.attachment().is_some(),
            is_stopped: self.stopped.is_some(),
            is_damaged: self.damage.is_damaged(),
            is_diverged: self.recovery.is_diverged,
            is_dispensable: self.damage.is_dispensable(cx.env.tick),
            is_behind: is_awaited(self, cx.env.uptime_ms()),
            term: self.group.term(),
            is_leader: self.group.is_leader(),
            settled: self.group.is_settled().then_some(led),
            has_lease: self.reads.has_lease(),
            truncated: self.group.truncated().0,
            persisted: self.group.persisted_index(),
            last_index: self.group.last_index(),
            proposed: self.writes.last_proposed(),
            applied: self.applied,
            last_write: self.last_write,
            size: self.size.filter(|_| self.group.is_leader()),
            backlog: self.backlog,
            agreed: self.agreed.iter().filter_map(|(kind, last)| Some((*kind, last.in_archive(*kind, cx.shared.archive_epoch)?))).collect(),
            archived: self.archive.archived(),
            anchor: self.archive.anchor,
            closed: self.archive.closed(),
            lead: self.lead,
            is_unknown_to_archive: self.is_unknown_to_archive(cx.node),
            split_work: split::work_left(self, cx.node),
        }
    }

    /// What the log store keeps of it.
    pub(super) fn record(&self) -> ReplicaRecord {
        let (truncated_index, truncated_term) = self.group.truncated();
        let Position { index: archived_index, hlc: archived_hlc } = self.archive.archived();
        let (peer, generation) = (self.group.peer(), self.generation);
        ReplicaRecord::Here { peer, generation, truncated_index, truncated_term, archived_index, archived_hlc }
    }

    /// The record, with the anchor of its archived position.
    pub(super) fn records(&self, epoch: ArchiveEpoch) -> Vec<(LogState, Bytes)> {
        let anchor = self.archive.anchor_record(epoch).map(|record| (LogState::Anchor, record));
        [(LogState::Replica, self.record().encode())].into_iter().chain(anchor).collect()
    }

    /// The files that its tablet lacks; none if it is complete.
    pub(super) fn attachment(&self) -> Option<&Attachment> {
        self.tablet.as_ref()?.attachment()
    }

    /// Whether it has applied the entry that closes its shard.
    pub(super) fn is_closed(&self) -> bool {
        self.agreed.contains_key(&AgreementKind::Closed)
    }

    /// Its slots; all of them while nobody has told it.
    pub(super) fn slots(&self) -> SlotRange {
        self.descriptor.as_ref().map_or(SlotRange::ALL, |descriptor| descriptor.slots)
    }

    /// Its last split, while the halves share keys or cold values.
    pub(super) fn unfinished_split(&self, node: &NodeState) -> Option<LastSplit> {
        self.descriptor.as_ref()?.split.filter(|split| !split.is_finished(node.routes.catalog()))
    }

    /// Its last split, while a restore would take the parent for the owner of both halves.
    pub(super) fn unpublished_split(&self, node: &NodeState) -> Option<LastSplit> {
        self.descriptor.as_ref()?.split.filter(|split| !split.is_published(node.routes.catalog()))
    }

    /// Whether a restore would overlook its log: no cluster document names this child of a split yet, or the fork of its recovery.
    pub(super) fn is_unknown_to_archive(&self, node: &NodeState) -> bool {
        let recovery = self.descriptor.as_ref().and_then(|descriptor| descriptor.recoveries.last());
        recovery.is_some_and(|last| !node.routes.catalog().recoveries.contains(last) && !planted(Mistake::ForkUnpublished))
            || self.unpublished_split(node).is_some_and(|split| split.child == self.shard && !planted(Mistake::ChildArchivedEarly))
    }

    /// Why it applies no entries: it has stopped, or its tablet takes no writes.
    pub(super) fn failure(&self) -> Option<&String> {
        self.stopped.as_ref().or(self.damage.write_failure.as_ref())
    }

    /// Whether it leads and serves.
    pub(super) fn is_serving(&self) -> bool {
        matches!(self.lead, Lead::Serving(_)) && self.stopped.is_none()
    }

    /// Counts its load from zero: it has begun to serve, or has other slots.
    pub(super) fn restart_load(&mut self, now_ms: u64) {
        self.load = self.is_serving().then(|| Arc::new(LoadCounter::new(self.slots(), now_ms)));
    }

    /// Everything one replica has to do now.
    pub(super) fn run(&mut self, cx: &mut LoopContext<'_, T>) {
        if self.stopped.is_none() {
            self.watch_lead(cx);
            holds::load(self, cx);
            role::watch(self, cx);
            durability::watch(self, cx);
            self.stage(cx);
            self.evaluate_queue(cx);
            self.expire_due(cx);
            role::tick_if_due(self, cx);
            trim::propose_counted(self, cx);
            self.tell_changes(cx);
            self.raise_barrier(cx);
            self.take_readies(cx);
            self.watch_log(cx);
        }
        if self.stopped.is_none() {
            self.watch_lead(cx);
            holds::load(self, cx);
            role::watch(self, cx);
            durability::acknowledge_received(self, cx);
            self.answer_readings(cx);
            advance_step(self, cx);
            self.step_transfer(cx);
            split::propose_if_drained(self, cx);
            repair::advance(self, cx);
        }
        if self.stopped.is_some() {
            self.close_lease(cx);
            self.refuse_waiting(cx, NotDone::Stopped);
        }
    }
}
