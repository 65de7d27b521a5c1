//! Checkpoints of the shards that this node leads: asked for by order, by the archive's gaps, by time, or by the cost of replaying the log.
//!
//! ```text
//! wanted ─► ask the keeper ─► its offer ─► agree in the shard ─► archive that entry ─► write the document ─► it counts
//! ```
//!
//! The keeper is the member that made the last checkpoint; without one it is the leader. A checkpoint covers the moment at which the leader began to
//! ask, if it holds all that the leader had applied then: its document counts only if this node still led when the shard agreed.

mod keeper;
mod log_growth;
mod restore_time;

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
    restore::problem_of,
};
use crate::{
    agreement::AgreementKind,
    host::{KeeperAnswer, PeerMessage, mail::message::Proposal, shard::ReplicaStatus},
    limits,
};
use bytes::Bytes;
use keeper::{Job, Jobs, keeper_of, next_number};
use log_growth::LogGrowth;
use restore_time::RestoreTime;
use std::collections::BTreeMap;
use strata_archive::{
    Cut,
    format::documents::{CheckpointDocument, Document},
    write::{
        checkpoint::{Checkpoint, CheckpointEffect, CheckpointEvent},
        log::ArchiveEvent,
    },
};
use strata_base::{
    ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_node_api::{Answer, CheckpointReport, Checkpointing, ObjectProblem, RefusalClass, ShardOrigin};

/// The checkpoints of a node.
#[derive(Default)]
pub(crate) struct Checkpoints {
    /// Asked for, and which moment they must cover, in milliseconds since the Unix epoch.
    wanted: BTreeMap<ShardId, u64>,
    /// Asked for by a gap of the archive: only one at or above this index will do, whatever the last one covers.
    forced: BTreeMap<ShardId, u64>,
    runs: BTreeMap<ShardId, Run>,
    /// The last one that reads back.
    written: BTreeMap<ShardId, Written>,
    growth: LogGrowth,
    restore_time: RestoreTime,
    jobs: Jobs,
}

impl Checkpoints {
    /// How long this node would take to restore its replicas; none before the first look.
    pub(super) fn restore_ms(&self) -> Option<u64> {
        self.restore_time.estimate_ms
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        self.jobs.values().map(Job::memory_bytes).sum()
    }
}

/// What is known of a checkpoint that reads back. Its document names every file, so it is not read again for a report.
#[derive(Clone, Copy)]
struct Written {
    number: u64,
    /// The moment it covers, in milliseconds since the Unix epoch.
    covers_ms: u64,
    at: Cut,
    /// The size of its files.
    bytes: u64,
}

/// A checkpoint under way, as the leader sees it.
struct Run {
    number: u64,
    covers_ms: u64,
    stage: Stage,
}

/// Times are monotonic milliseconds.
enum Stage {
    Asking(Asking),
    Agreeing { document: Bytes, proposed_ms: Option<u64> },
    Writing { attempt: u64, machine: Box<Checkpoint>, since_ms: u64 },
}

struct Asking {
    keeper: StoreId,
    min_index: u64,
    ask_ms: u64,
    /// When the keeper last gave no cause for doubt.
    trusted_ms: u64,
    progress: Checkpointing,
}

/// How long a leader waits for a keeper that is silent or failing, in milliseconds: about as long as it would take to upload all files itself.
fn patience_ms(bytes: u64) -> u64 {
    (bytes / (limits::KEEPER_PATIENCE_BYTES_PER_SECOND / 1_000)).clamp(limits::KEEPER_PATIENCE_MILLIS_MIN, limits::CHECKPOINT_STALL_MILLIS)
}

impl Archiver {
    /// The order for a checkpoint.
    pub(crate) fn order_checkpoint<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, not_before_ms: u64) -> Answer {
        let refused = |class, message: String| Answer::Refused { class, message };
        let Some(replica) = cx.shards.status(shard) else {
            return refused(RefusalClass::NoSuchShard, format!("this node has no replica of shard {shard}"));
        };
        if !replica.is_serving() {
            return refused(RefusalClass::NotLeader, format!("this node does not lead shard {shard}"));
        }
        if self.open().is_none() {
            return refused(RefusalClass::NotReady, "no archive is open: order it first".to_owned());
        }
        if self.report_checkpoint(&cx.view(), shard).is_some_and(|known| known.covers_millis >= not_before_ms) {
            return Answer::Done;
        }
        self.want_checkpoint(shard, not_before_ms);
        Answer::Accepted
    }

    /// A shard shall have a checkpoint that covers a moment.
    pub(super) fn want_checkpoint(&mut self, shard: ShardId, not_before_ms: u64) {
        let Some(open) = self.open() else { return };
        let wanted = open.checkpoints.wanted.entry(shard).or_default();
        *wanted = (*wanted).max(not_before_ms);
    }

    /// The archive has a gap that ends at this index: only a checkpoint at or above it mends that.
    pub(super) fn force_checkpoint(&mut self, shard: ShardId, above: u64) {
        if let Some(open) = self.open() {
            let forced = open.checkpoints.forced.entry(shard).or_default();
            *forced = (*forced).max(above);
        }
    }

    /// Begins what is due, and goes on with what is under way.
    pub(super) fn run_checkpoints<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let is_time_to_look = cx.env.tick.is_multiple_of(limits::CHECKPOINT_LOOK_TICKS);
        if let Some(open) = self.open.as_mut().filter(|_| is_time_to_look) {
            open.checkpoints.restore_time.look(cx.shards.statuses(), self.settings.replay_threads);
            open.checkpoints.restore_time.tell_leaders(cx, self.state.memory.epoch);
        }
        if !self.may_write_objects() || self.state.is_behind() {
            return;
        }
        self.run_jobs(cx);
        if let Some(open) = self.open.as_mut().filter(|_| is_time_to_look) {
            open.checkpoints.growth.look(cx.shards.statuses().map(|replica| (replica.shard, replica.checkpoint_number())));
        }
        // A checkpoint of volumes that were rolled back would replace one that is needed.
        let led = cx.shards.statuses().filter(|replica| replica.is_serving() && self.compared.contains_key(&replica.shard));
        let led: Vec<ShardId> = led.map(|replica| replica.shard).collect();
        for shard in led {
            if is_time_to_look {
                self.want_by_interval(cx, shard);
                self.stamp_if_due(cx, shard);
            }
            if self.run_of(shard).is_none() && self.may_begin(cx, shard) {
                self.begin_checkpoint(cx, shard);
            }
            match self.run_of(shard).map(|run| &run.stage) {
                Some(Stage::Asking(_)) => self.ask_keeper(cx, shard),
                Some(Stage::Agreeing { .. }) => self.settle_proposal(cx, shard),
                Some(&Stage::Writing { attempt, .. }) => self.step_checkpoint(cx, shard, attempt, CheckpointEvent::Tick),
                None => {}
            }
        }
    }

    fn run_of(&mut self, shard: ShardId) -> Option<&mut Run> {
        self.open()?.checkpoints.runs.get_mut(&shard)
    }

    fn want_by_interval<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        // A child is whole under its own path only when each of its shards has a checkpoint there.
        let is_child = self.open().is_some_and(|open| open.first.parent.is_some());
        let has_none = cx.shards.status(shard).is_some_and(|replica| !replica.agreed.contains_key(&AgreementKind::Checkpoint));
        if is_child && has_none && cx.shards.status(shard).is_some_and(|replica| replica.last_split().is_none()) {
            self.want_checkpoint(shard, 1);
        }
        let floor_ms = self.horizon().floor_ms;
        let written = self.open().and_then(|open| open.checkpoints.written.get(&shard).copied());
        let applied = cx.shards.status(shard).map_or(0, |replica| replica.applied.index);
        if let Some(written) = written.filter(|written| written.covers_ms < floor_ms && written.at.index < applied) {
            // Nothing was written since, but for what the shard agreed on: while only the log holds that, none of it can be trimmed.
            self.force_checkpoint(shard, written.at.index + 1);
        }
        let Some(interval_ms) = self.settings.checkpoint_interval_ms else { return };
        let (now_ms, started_ms) = (cx.env.now_ms, cx.env.started.wall_ms);
        let last_ms = self.report_checkpoint(&cx.view(), shard).map_or(started_ms, |known| known.covers_millis);
        if now_ms.saturating_sub(last_ms) >= interval_ms {
            self.want_checkpoint(shard, last_ms + 1);
        }
    }

    /// A follower needs the checkpoint of this number to bound its restore.
    pub(super) fn note_checkpoint_due(&mut self, shard: ShardId, number: u64) {
        if let Some(open) = self.open() {
            let newest = open.checkpoints.restore_time.called_for.entry(shard).or_default();
            *newest = (*newest).max(number);
        }
    }

    /// A node says how many log objects its process has uploaded.
    pub(super) fn note_log_objects(&mut self, store: StoreId, objects: u64) {
        if let Some(open) = self.open() {
            open.checkpoints.growth.hear(store, objects);
        }
    }

    /// A checkpoint has the time of its shard's last write, and a restore reads the log of all shards from the oldest such time on. So the shard is
    /// stamped first: otherwise one idle shard would drag every restore back for months, or to before a lost log object.
    fn stamp_if_due<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let (settings, Some(open)) = (&self.settings, &self.open) else { return };
        let checkpoints = &open.checkpoints;
        let written = checkpoints.written.get(&shard);
        // A new leader does not know the size of the shard before it has read the last checkpoint.
        if cx.shards.status(shard).and_then(|replica| replica.checkpoint_number()) != written.map(|written| written.number) {
            return;
        }
        let parts = written.map_or(0, |written| written.bytes / settings.part_bytes);
        let is_due = checkpoints.growth.objects_since_checkpoint(shard) > settings.checkpoint_log_objects.max(parts)
            || checkpoints.restore_time.due.contains(&shard);
        let is_coming = checkpoints.runs.contains_key(&shard) || checkpoints.forced.contains_key(&shard);
        if !is_coming && ((is_due && settings.checkpoint_interval_ms.is_some()) || open.archive.needs_stamp(cx.env.now_ms, shard)) {
            cx.propose(shard, Proposal::Stamp);
        }
    }

    /// Whether a shard without a checkpoint under way may need one.
    pub(crate) fn may_begin<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) -> bool {
        let agreed = cx.shards.status(shard).and_then(|replica| replica.checkpoint_number());
        let Some(open) = self.open() else { return false };
        let written = open.checkpoints.written.get(&shard).map(|written| written.number);
        let is_wanted = open.checkpoints.wanted.contains_key(&shard) || open.checkpoints.forced.contains_key(&shard);
        is_wanted || (agreed.is_some() && agreed != written)
    }

    fn begin_checkpoint<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let (own, now_ms, monotonic_ms) = (cx.node.identity.store, cx.env.now_ms, cx.env.now.monotonic_ms);
        let covered = self.report_checkpoint(&cx.view(), shard).map_or(0, |known| known.covers_millis);
        let (Some(replica), Some(open)) = (cx.shards.status(shard), &mut self.open) else { return };
        let checkpoints = &mut open.checkpoints;
        let written = checkpoints.written.get(&shard).filter(|written| Some(written.number) == replica.checkpoint_number());
        if written.is_none() && replica.checkpoint_number().is_some() {
            // An earlier leader may have agreed on it and gone before it was written. Documents are long, so they take turns.
            if checkpoints.runs.values().filter(|run| matches!(run.stage, Stage::Writing { .. })).count() < limits::CHECKPOINTS_MAX {
                self.write_agreed(cx, shard, 0);
            }
            return;
        }
        let is_forced = checkpoints.forced.contains_key(&shard);
        if checkpoints.forced.get(&shard).is_some_and(|above| *above > replica.applied.index) {
            // The stamp is not applied yet.
            return;
        }
        if !is_forced && checkpoints.wanted.get(&shard).is_none_or(|wanted| covered >= *wanted) {
            checkpoints.wanted.remove(&shard);
            return;
        }
        if !is_forced && written.is_some_and(|written| written.at.index >= replica.last_write) {
            // The last one covers the moment as soon as the quorum has confirmed that nothing was written up to it.
            return;
        }
        // A checkpoint covers the moment of the status. One that is older than the wanted moment would only call for a second checkpoint.
        let is_status_old = checkpoints.wanted.get(&shard).is_some_and(|wanted| replica.as_of_ms < *wanted && *wanted <= now_ms);
        // Behind a parent's checkpoint, its split could not be published before the child has one too.
        let delays_split =
            !is_forced && replica.last_split().is_some_and(|split| split.child != shard && !split.is_published(cx.node.routes.catalog()));
        if replica.lacks_files || is_status_old || delays_split || super::split::upload_limit(replica, cx.node.routes.catalog()).is_some() {
            return;
        }
        // Another keeper may not know that files are lost, and would name them again.
        let is_whole = |last: &CheckpointDocument| {
            self.copy_check.as_ref().is_none_or(|(_, check)| !last.files.iter().any(|file| check.is_lost(file)))
        };
        let keeper = replica.checkpoint_document().filter(is_whole).and_then(|last| keeper_of(replica, &last)).unwrap_or(own);
        let progress = Checkpointing { done_bytes: 0, total_bytes: 0, problem: None };
        // Followers may have applied writes that a leader with a slow disk has only proposed.
        let min_index = replica.proposed.max(replica.applied.index);
        let asking = Asking { keeper, min_index, ask_ms: 0, trusted_ms: monotonic_ms, progress };
        checkpoints.runs.insert(shard, Run { number: next_number(replica), covers_ms: replica.as_of_ms, stage: Stage::Asking(asking) });
    }

    /// Repeats the request, since messages are lost and keepers restart.
    fn ask_keeper<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let (own, now_ms) = (cx.node.identity.store, cx.env.now.monotonic_ms);
        let next = cx.shards.status(shard).map(next_number);
        let Some(open) = self.open() else { return };
        let (is_store_failing, bytes) = (open.is_failing(), open.checkpoints.written.get(&shard).map_or(0, |written| written.bytes));
        let Some(Run { number, stage: Stage::Asking(asking), .. }) = open.checkpoints.runs.get_mut(&shard) else { return };
        if next != Some(*number) {
            // An earlier leader's document of this number came first.
            return self.end_checkpoint(shard);
        }
        if is_store_failing {
            asking.trusted_ms = now_ms;
        } else if now_ms - asking.trusted_ms >= patience_ms(bytes) {
            asking.keeper = own;
        }
        if asking.keeper == own || asking.ask_ms <= now_ms {
            asking.ask_ms = now_ms + limits::KEEPER_ASK_MILLIS;
            let (keeper, number, min_index) = (asking.keeper, *number, asking.min_index);
            if keeper == own {
                self.on_checkpoint_ask(cx, own, shard, number, min_index);
            } else {
                cx.env.queue_message(keeper, PeerMessage::CheckpointAsk { shard, number, min_index }.of_archive(self.state.memory.epoch));
            }
        }
    }

    pub(crate) fn on_checkpoint_answer<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        from: StoreId,
        shard: ShardId,
        number: u64,
        answer: KeeperAnswer,
    ) {
        let (own, now_ms) = (cx.node.identity.store, cx.env.now.monotonic_ms);
        let Some(run) = self.run_of(shard).filter(|run| run.number == number) else { return };
        let Stage::Asking(asking) = &mut run.stage else { return };
        match answer {
            _ if asking.keeper != from => {}
            KeeperAnswer::Declined => asking.keeper = own,
            KeeperAnswer::Working(progress) => {
                asking.trusted_ms = if progress.problem.is_none() { now_ms } else { asking.trusted_ms };
                asking.progress = progress;
            }
            KeeperAnswer::Offer(document) => {
                let offered = CheckpointDocument::decode(&document).ok();
                let Some(offered) = offered.filter(|offered| (offered.shard, offered.number) == (shard, number)) else { return };
                // It was begun for an earlier leader. It saves most of the next upload, but does not cover this leader's moment.
                if offered.at.index < asking.min_index && !planted(Mistake::StaleOfferCovers) {
                    run.covers_ms = 0;
                }
                run.stage = Stage::Agreeing { document, proposed_ms: None };
                self.settle_proposal(cx, shard);
            }
        }
    }

    /// Proposes the offered document, or notices that the shard agreed on it, or on another one.
    fn settle_proposal<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let now_ms = cx.env.now.monotonic_ms;
        let agreed = cx.shards.status(shard).and_then(|replica| replica.agreed.get(&AgreementKind::Checkpoint).cloned());
        let Some(Run { number, covers_ms, stage: Stage::Agreeing { document, proposed_ms } }) = self.run_of(shard) else { return };
        let (number, covers_ms, document, proposed_ms) = (*number, *covers_ms, document.clone(), *proposed_ms);
        match agreed {
            Some(agreed) if agreed.number == number && agreed.document == document => {
                self.flush_log(cx, shard);
                self.write_agreed(cx, shard, covers_ms);
            }
            // An earlier leader's document of this number came first.
            Some(agreed) if agreed.number >= number => self.end_checkpoint(shard),
            _ if proposed_ms.is_none_or(|at| now_ms.saturating_sub(at) >= limits::COMMAND_DEADLINE_MILLIS) => {
                cx.propose(shard, Proposal::Document { kind: AgreementKind::Checkpoint, number, document: document.clone() });
                if let Some(run) = self.run_of(shard) {
                    run.stage = Stage::Agreeing { document, proposed_ms: Some(now_ms) };
                }
            }
            _ => {}
        }
    }

    /// The shard did not take the document: the next tick tries again.
    pub(super) fn propose_checkpoint_again(&mut self, shard: ShardId) {
        if let Some(Run { stage: Stage::Agreeing { proposed_ms, .. }, .. }) = self.run_of(shard) {
            *proposed_ms = None;
        }
    }

    /// Writes the document that the shard agreed on last.
    fn write_agreed<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, covers_ms: u64) {
        let Some(document) = cx.shards.status(shard).and_then(|replica| replica.checkpoint_document()) else {
            return;
        };
        let (attempt, number, covers_ms) = (self.next_attempt(), document.number, covers_ms.max(document.at.hlc.millis()));
        let machine = Box::new(Checkpoint::resume(self.settings.place.clone(), &self.settings.layout, document));
        let Some(open) = &mut self.open else { return };
        open.checkpoints
            .runs
            .insert(shard, Run { number, covers_ms, stage: Stage::Writing { attempt, machine, since_ms: cx.env.now.monotonic_ms } });
        self.step_checkpoint(cx, shard, attempt, CheckpointEvent::Tick);
    }

    pub(super) fn step_checkpoint<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, attempt: u64, event: CheckpointEvent) {
        // Once the agreement is archived, every copy of the volumes that may go on has the same document of this number.
        if matches!(event, CheckpointEvent::Tick) && !self.open().is_some_and(|open| open.archive.is_flushed(shard)) {
            return;
        }
        let now_ms = cx.env.now.monotonic_ms;
        let effects = match self.run_of(shard).map(|run| &mut run.stage) {
            Some(Stage::Writing { attempt: current, machine, .. }) if *current == attempt => machine.step(now_ms, event),
            _ => return,
        };
        for effect in effects {
            match effect {
                CheckpointEffect::Call(call) => self.call(cx, Requester::Checkpoint(shard, attempt), call),
                CheckpointEffect::Written(document) => return self.checkpoint_written(cx, shard, &document),
                CheckpointEffect::ReadFile { .. } | CheckpointEffect::Propose { .. } | CheckpointEffect::Failed(_) => {
                    unreachable!("the keeper has uploaded the files")
                }
            }
        }
    }

    fn checkpoint_written<T>(&mut self, cx: &ArchiveContext<'_, T>, shard: ShardId, document: &CheckpointDocument) {
        let Some(open) = &mut self.open else { return };
        let Some(run) = open.checkpoints.runs.get(&shard) else { return };
        let is_of_old_fork = cx.shards.status(shard).is_some_and(|replica| replica.fork_epoch() > document.at.fork_epoch);
        // A gap that opened while this one was made may end behind it.
        open.checkpoints.forced.retain(|forced, above| *forced != shard || *above > document.at.index || is_of_old_fork);
        let written = Written { number: document.number, covers_ms: run.covers_ms, at: document.at, bytes: document.size() };
        open.checkpoints.written.insert(shard, written);
        self.tell(ArchiveEvent::Checkpointed { shard, at: document.at });
        self.end_checkpoint(shard);
    }

    fn end_checkpoint(&mut self, shard: ShardId) {
        if let Some(open) = self.open() {
            open.checkpoints.runs.remove(&shard);
        }
    }

    /// Leadership is lost. An upload goes on if the next leader will ask for it.
    pub(super) fn abandon_checkpoint<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let Some(checkpoints) = self.open().map(|open| &mut open.checkpoints) else { return };
        checkpoints.runs.remove(&shard);
        checkpoints.written.remove(&shard);
        checkpoints.wanted.remove(&shard);
        checkpoints.forced.remove(&shard);
        if checkpoints.jobs.get(&shard).is_some_and(|job| !job.is_incremental) {
            self.end_job(cx, shard);
        }
    }

    /// The last checkpoint of a led shard that counts.
    pub(super) fn report_checkpoint<T>(&self, cx: &ArchiveView<'_, T>, shard: ShardId) -> Option<CheckpointReport> {
        let open = self.open.as_ref()?;
        let replica = cx.shards.status(shard)?;
        let Written { number, covers_ms, at, bytes } = *open.checkpoints.written.get(&shard)?;
        let is_last = replica.checkpoint_number() == Some(number);
        // Where nothing was written since, it holds all that the leader may promise.
        let is_unchanged = at.index >= replica.last_write;
        let closed_ms = if is_unchanged { replica.closed.millis() } else { 0 };
        let Cut { fork_epoch, index, term, hlc } = at;
        let at = ShardOrigin { shard, fork_epoch, index, term, hlc };
        is_last.then(|| CheckpointReport { number, at, covers_millis: closed_ms.max(covers_ms).max(hlc.millis()), bytes })
    }

    /// The age of the oldest state that the checkpoints of led shards hold, and the interval that should bound it; both in milliseconds.
    pub(crate) fn checkpoint_age<T>(&self, cx: &ArchiveView<'_, T>) -> Option<(u64, u64)> {
        let interval_ms = self.open.as_ref().map(|_| &self.settings)?.checkpoint_interval_ms.unwrap_or(0);
        let covers_ms = |replica: &ReplicaStatus| match self.report_checkpoint(cx, replica.shard) {
            Some(report) => report.covers_millis,
            None => replica.checkpoint_document().map_or(cx.env.started.wall_ms, |document| document.at.hlc.millis()),
        };
        let oldest_ms = cx.shards.statuses().filter(|replica| replica.is_serving()).map(covers_ms).min()?;
        Some((cx.env.now.wall_ms.saturating_sub(oldest_ms), interval_ms))
    }

    pub(super) fn report_checkpointing<T>(&self, cx: &ArchiveView<'_, T>, shard: ShardId) -> Option<Checkpointing> {
        let problem = match &self.open.as_ref()?.checkpoints.runs.get(&shard)?.stage {
            Stage::Asking(asking) => return Some(asking.progress.clone()),
            Stage::Agreeing { .. } => None,
            Stage::Writing { machine, since_ms, .. } => machine
                .problem()
                .or(self.open.as_ref()?.archive.problem().map(|problem| &problem.error))
                .map(|error| ObjectProblem { millis: cx.env.now.monotonic_ms - since_ms, ..problem_of(error) }),
        };
        Some(Checkpointing { done_bytes: 0, total_bytes: 0, problem })
    }
}
