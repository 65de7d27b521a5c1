//! The keeper's part of a checkpoint: it links the files of its tablet, uploads the new ones, and offers the document to whoever leads.
//!
//! ```text
//! asked ─► hard links and checksums ─► upload what is new ─► offer, again at each ask, until the shard has agreed on that number
//! ```
//!
//! Replicas have different files, so a checkpoint is incremental only if it is made of the same tablet as the last one.

use crate::{
    descriptor::Applied,
    host::{
        Effect, FilesWork, KeeperAnswer, PeerMessage,
        archive::{Archiver, context::ArchiveContext, object_calls::Requester, restore::problem_of},
        shard::ReplicaStatus,
    },
    limits,
};
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_archive::{
    Cut,
    format::documents::{CheckpointDocument, FileDocument},
    store::ErrorClass,
    write::checkpoint::{Checkpoint, CheckpointEffect, CheckpointEvent, CheckpointRequest, LocalFile},
};
use strata_base::{
    ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_node_api::{Checkpointing, ObjectProblem};

/// The checkpoints that leaders have asked of this node.
pub(super) type Jobs = BTreeMap<ShardId, Job>;

/// One checkpoint, through all its attempts. Times are monotonic milliseconds.
pub(super) struct Job {
    number: u64,
    /// Which tablet it is made of.
    source: String,
    /// Whether the last checkpoint names this node, so that the next leader will ask it, too.
    pub(super) is_incremental: bool,
    /// Who asked last, and when.
    asked: (StoreId, u64),
    stage: Stage,
    /// The last problem since the last progress, and since when there has been one.
    trouble: Option<(ObjectProblem, u64)>,
}

enum Stage {
    Waiting {
        until_ms: u64,
    },
    Linking {
        attempt: u64,
        since_ms: u64,
    },
    /// `furthest` is in bytes of whole files and further parts. A file that is uploaded again and again is no progress.
    Uploading {
        attempt: u64,
        machine: Box<Checkpoint>,
        furthest: (u64, usize),
        progressed_ms: u64,
    },
    Offering(Bytes),
}

impl Job {
    pub(super) fn memory_bytes(&self) -> u64 {
        if let Stage::Uploading { machine, .. } = &self.stage { machine.memory_bytes() } else { 0 }
    }

    fn attempt(&self) -> Option<u64> {
        match self.stage {
            Stage::Linking { attempt, .. } | Stage::Uploading { attempt, .. } => Some(attempt),
            Stage::Waiting { .. } | Stage::Offering(_) => None,
        }
    }

    fn note_problem(&mut self, problem: ObjectProblem, now_ms: u64) {
        let (attempts, since_ms) = self.trouble.take().map_or((0, now_ms), |(before, since_ms)| (before.attempts, since_ms));
        self.trouble = Some((ObjectProblem { attempts: attempts + 1, ..problem }, since_ms));
    }

    fn answer(&self, now_ms: u64) -> KeeperAnswer {
        let (done_bytes, total_bytes) = match &self.stage {
            Stage::Offering(document) => return KeeperAnswer::Offer(document.clone()),
            Stage::Uploading { machine, .. } => machine.progress(),
            Stage::Waiting { .. } | Stage::Linking { .. } => (0, 0),
        };
        let problem = self.trouble.clone().map(|(problem, since_ms)| ObjectProblem { millis: now_ms - since_ms, ..problem });
        KeeperAnswer::Working(Checkpointing { done_bytes, total_bytes, problem })
    }
}

impl Archiver {
    fn job(&mut self, shard: ShardId) -> Option<&mut Job> {
        self.open()?.checkpoints.jobs.get_mut(&shard)
    }

    /// The leader, which may be this node, wants the checkpoint of this number, with all entries up to `min_index`.
    pub(crate) fn on_checkpoint_ask<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        leader: StoreId,
        shard: ShardId,
        number: u64,
        min_index: u64,
    ) {
        let (own, now_ms) = (cx.node.identity.store, cx.env.now.monotonic_ms);
        let Some(replica) = cx.shards.status(shard).filter(|replica| !replica.is_stopped && (!replica.is_damaged || leader == own)) else {
            return self.answer_leader(cx, leader, shard, number, KeeperAnswer::Declined);
        };
        let has_entries = next_number(replica) == number && replica.applied.index >= min_index;
        let is_starting = now_ms < cx.env.started.monotonic_ms + limits::KEEPER_START_MILLIS;
        if is_starting && self.open().is_some_and(|open| !open.may_write() && !open.is_failing()) && !self.state.is_behind() {
            // It is still checking its store, which the leader must not take for silence.
            let progress = Checkpointing { done_bytes: 0, total_bytes: 0, problem: None };
            return self.answer_leader(cx, leader, shard, number, KeeperAnswer::Working(progress));
        }
        if !self.may_write_objects() || self.state.is_behind() || !has_entries {
            return;
        }
        if self.job(shard).is_none_or(|job| job.number != number) {
            self.end_job(cx, shard);
            let Some(replica) = cx.shards.status(shard) else { return };
            let source = source(own, replica);
            let is_incremental = replica.checkpoint_document().is_some_and(|last| last.source == source);
            if !is_incremental && leader != own {
                return self.answer_leader(cx, leader, shard, number, KeeperAnswer::Declined);
            }
            let job = Job { number, source, is_incremental, asked: (leader, now_ms), stage: Stage::Waiting { until_ms: 0 }, trouble: None };
            let Some(open) = self.open() else { return };
            open.checkpoints.jobs.insert(shard, job);
        }
        self.begin_attempt(cx, shard);
        let Some(job) = self.job(shard) else { return };
        job.asked = (leader, now_ms);
        let answer = job.answer(now_ms);
        self.answer_leader(cx, leader, shard, number, answer);
    }

    fn answer_leader<T>(&mut self, cx: &mut ArchiveContext<'_, T>, leader: StoreId, shard: ShardId, number: u64, answer: KeeperAnswer) {
        if leader == cx.node.identity.store {
            self.on_checkpoint_answer(cx, leader, shard, number, answer);
        } else {
            cx.env.queue_message(leader, PeerMessage::CheckpointAnswer { shard, number, answer }.of_archive(self.state.memory.epoch));
        }
    }

    /// Ends the jobs that nobody needs, and goes on with the others.
    pub(super) fn run_jobs<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let (own, now_ms) = (cx.node.identity.store, cx.env.now.monotonic_ms);
        let shards: Vec<ShardId> = self.open().iter().flat_map(|open| open.checkpoints.jobs.keys().copied()).collect();
        let is_stuck =
            |job: &Job| matches!(job.stage, Stage::Linking { since_ms, .. } if now_ms - since_ms >= limits::CHECKPOINT_STALL_MILLIS);
        let is_disk_stuck = self.open().is_some_and(|open| open.checkpoints.jobs.values().any(is_stuck));
        for shard in shards {
            let now = cx.shards.status(shard).map(|replica| (next_number(replica), source(own, replica)));
            let Some(job) = self.job(shard) else { continue };
            let is_current = now.is_some_and(|(number, source)| number == job.number && source == job.source);
            if !is_current || now_ms - job.asked.1 >= limits::CHECKPOINT_UNASKED_MILLIS {
                self.end_job(cx, shard);
                continue;
            }
            match job.stage {
                // Other shards must not wait for one whose files the store refuses.
                Stage::Uploading { progressed_ms, .. }
                    if job.trouble.is_some() && now_ms - progressed_ms >= limits::CHECKPOINT_STALL_MILLIS =>
                {
                    self.end_attempt(cx, shard, Stage::Waiting { until_ms: now_ms + limits::CHECKPOINT_RETRY_MILLIS });
                }
                Stage::Uploading { attempt, .. } => self.step_upload(cx, shard, attempt, CheckpointEvent::Tick),
                Stage::Waiting { .. } | Stage::Linking { .. } if is_disk_stuck && job.trouble.is_none() => {
                    job.note_problem(local_problem(own, "reading the files of a tablet does not end"), now_ms);
                }
                Stage::Waiting { .. } | Stage::Linking { .. } | Stage::Offering(_) => {}
            }
        }
    }

    /// Maximum number of attempts at once. Each needs the memory for one part.
    fn attempts_max(&self) -> usize {
        ((self.shares.checkpoint_bytes / self.settings.part_bytes) as usize).clamp(1, limits::CHECKPOINTS_MAX)
    }

    fn begin_attempt<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        let monotonic_ms = cx.env.now.monotonic_ms;
        let Some(replica) = cx.shards.status(shard) else { return };
        let Some(tablet) = replica.tablet().filter(|tablet| tablet.attachment().is_none()) else { return };
        let (attempt, attempts_max) = (self.next_attempt(), self.attempts_max());
        let Some(jobs) = self.open.as_mut().map(|open| &mut open.checkpoints.jobs) else { return };
        let has_room = jobs.values().filter_map(Job::attempt).count() < attempts_max;
        let is_due = |job: &&mut Job| has_room && matches!(job.stage, Stage::Waiting { until_ms } if until_ms <= monotonic_ms);
        let Some(job) = jobs.get_mut(&shard).filter(is_due) else { return };
        job.stage = Stage::Linking { attempt, since_ms: monotonic_ms };
        let previous = replica.checkpoint_document().filter(|previous| previous.source == job.source);
        let uploaded = previous.into_iter().flat_map(|previous| previous.files);
        let known = uploaded.map(|FileDocument { name, size, crc32, .. }| LocalFile { name, size, crc32 }).collect();
        cx.env.effects.push(Effect::Files(FilesWork::Checkpoint { shard, attempt, tablet, known }));
    }

    pub(in crate::host::archive) fn on_linked<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        shard: ShardId,
        attempt: u64,
        result: Result<(Vec<LocalFile>, Applied), String>,
    ) {
        let job = self.job(shard).filter(|job| job.attempt() == Some(attempt)).map(|job| (job.number, job.source.clone()));
        let (Some(replica), Some((number, source))) = (cx.shards.status(shard), job) else {
            return cx.env.effects.push(Effect::Files(FilesWork::DropCheckpoint { shard, attempt }));
        };
        if next_number(replica) != number {
            return self.end_job(cx, shard);
        }
        let (files, applied) = match result {
            Ok(made) => made,
            Err(reason) => return self.fail_attempt(cx, shard, &reason),
        };
        let applied = if planted(Mistake::CheckpointIndexLate) { replica.applied } else { applied };
        let (mut previous, progressed_ms) = (replica.checkpoint_document(), cx.env.now.monotonic_ms);
        if let (Some(previous), Some((_, check))) = (&mut previous, &self.copy_check) {
            previous.files.retain(|file| !check.is_lost(file));
        }
        let nonce = u128::from(cx.env.rng.u64(..)) << 64 | u128::from(cx.env.rng.u64(..));
        let memory_bytes = self.shares.checkpoint_bytes / self.attempts_max() as u64;
        let Some(open) = &mut self.open else { return };
        let request = CheckpointRequest {
            place: self.settings.place.clone(),
            layout: self.settings.layout.clone(),
            incarnation: open.first.incarnation,
            shard,
            number,
            at: Cut {
                fork_epoch: cx.shards.status(shard).map_or(0, |replica| replica.fork_epoch_of(applied.index)),
                index: applied.index,
                term: applied.term,
                hlc: applied.hlc,
            },
            source,
            files,
            previous,
            nonce,
            part_bytes: self.settings.part_bytes,
        };
        if let Some(job) = open.checkpoints.jobs.get_mut(&shard) {
            let machine = Box::new(Checkpoint::new(request).within(memory_bytes));
            job.stage = Stage::Uploading { attempt, machine, furthest: (0, 0), progressed_ms };
        }
        self.step_upload(cx, shard, attempt, CheckpointEvent::Tick);
    }

    pub(in crate::host::archive) fn step_upload<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        shard: ShardId,
        attempt: u64,
        event: CheckpointEvent,
    ) {
        let now_ms = cx.env.now.monotonic_ms;
        let Some(job) = self.job(shard).filter(|job| job.attempt() == Some(attempt)) else { return };
        let Stage::Uploading { machine, furthest, progressed_ms, .. } = &mut job.stage else { return };
        let has_failed = matches!(event, CheckpointEvent::Answered { answered: Err(_), .. });
        let effects = machine.step(now_ms, event);
        let reached = (machine.progress().0, machine.parts());
        if reached > *furthest {
            (*furthest, *progressed_ms, job.trouble) = (reached, now_ms, None);
        } else if let Some(problem) = machine.problem().filter(|_| has_failed).map(problem_of) {
            job.note_problem(problem, now_ms);
        }
        let (number, leader) = (job.number, job.asked.0);
        for effect in effects {
            match effect {
                CheckpointEffect::Call(call) => self.call(cx, Requester::Upload(shard, attempt), call),
                CheckpointEffect::ReadFile { name, offset, length } => {
                    cx.env.effects.push(Effect::Files(FilesWork::ReadCheckpoint { shard, attempt, name, offset, length }));
                }
                CheckpointEffect::Propose { bytes, .. } => {
                    self.end_attempt(cx, shard, Stage::Offering(bytes.clone()));
                    return self.answer_leader(cx, leader, shard, number, KeeperAnswer::Offer(bytes));
                }
                CheckpointEffect::Failed(reason) => return self.fail_attempt(cx, shard, &reason),
                CheckpointEffect::Written(_) => unreachable!("the leader writes the document"),
            }
        }
    }

    /// Another attempt follows after a pause.
    fn fail_attempt<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, reason: &str) {
        let now_ms = cx.env.now.monotonic_ms;
        let problem = local_problem(cx.node.identity.store, reason);
        if let Some(job) = self.job(shard) {
            job.note_problem(problem, now_ms);
        }
        self.end_attempt(cx, shard, Stage::Waiting { until_ms: now_ms + limits::CHECKPOINT_RETRY_MILLIS });
    }

    /// Removes the links, and aborts unfinished multipart uploads, which a store bills and never lists as objects.
    fn end_attempt<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, next: Stage) {
        let Some(job) = self.job(shard) else { return };
        let (attempt, ended) = (job.attempt(), std::mem::replace(&mut job.stage, next));
        let Some(attempt) = attempt else { return };
        if let Stage::Uploading { machine, .. } = ended {
            machine.abort().into_iter().for_each(|call| self.call(cx, Requester::Upload(shard, attempt), call));
        }
        cx.env.effects.push(Effect::Files(FilesWork::DropCheckpoint { shard, attempt }));
    }

    pub(in crate::host::archive) fn end_job<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        self.end_attempt(cx, shard, Stage::Waiting { until_ms: 0 });
        if let Some(open) = self.open() {
            open.checkpoints.jobs.remove(&shard);
        }
    }
}

fn local_problem(store: StoreId, reason: &str) -> ObjectProblem {
    let message = format!("a checkpoint cannot be made on store {store}: {reason}");
    ObjectProblem { class: ErrorClass::Internal.name().to_owned(), message, millis: 0, attempts: 0 }
}

pub(super) fn next_number(replica: &ReplicaStatus) -> u64 {
    replica.checkpoint_number().map_or(0, |last| last + 1)
}

/// Which tablet it is: file names mean the same file only within one.
fn source(store: StoreId, replica: &ReplicaStatus) -> String {
    format!("{store}/{}/{}", replica.shard, replica.generation)
}

/// The member of the shard that made a checkpoint.
pub(super) fn keeper_of(replica: &ReplicaStatus, document: &CheckpointDocument) -> Option<StoreId> {
    let (name, _) = document.source.split_once('/')?;
    replica.descriptor.as_ref()?.stores.iter().map(|(_, store)| *store).find(|store| store.to_string() == name)
}
