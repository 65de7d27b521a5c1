//! What the archiver tells the operator in reports, and other nodes in gossip.

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    publish::problem_class,
};
use crate::host::{
    archive_state::ArchiveGossip,
    machine::report::{ArchiverPart, ShardPart},
    shard::ReplicaStatus,
};
use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};
use strata_archive::format::layout::LifeId;
use strata_base::{ShardId, StoreId};
use strata_node_api::{ArchiveReport, ColdRequests, ObjectProblem, Problem, ProblemClass, ShardArchive};

impl Archiver {
    pub(crate) fn report<T>(&self, cx: &ArchiveView<'_, T>) -> ArchiverPart {
        let (archive, mut archives) = self.report_archive(cx, cx.env.now_ms);
        let shards = cx.shards.statuses().map(|replica| {
            let part = ShardPart {
                serving_term: replica.serving_term(),
                archive: archives.remove(&replica.shard).map(|archive| until_published(cx, replica, archive)),
                split_work: self.report_split_work(cx, replica),
                checkpoint: self.report_checkpoint(cx, replica.shard),
                checkpointing: self.report_checkpointing(cx, replica.shard),
                frozen: self.report_frozen(replica),
                needs_source: self.report_source_need(cx, replica),
            };
            (replica.shard, part)
        });
        let problems = [
            archive
                .as_ref()
                .and_then(|archive| archive.problem.as_ref())
                .map(|problem| format!("cannot archive: {}: {}", problem.class, problem.message)),
            self.copy_problem(),
            self.freezing_problem(cx).map(|reason| format!("cannot move cold values to the bucket: {reason}")),
            self.unreadable_problem(cx),
            self.recovering.problem().map(|error| format!("cannot read the archived log for a forced recovery: {error}")),
            self.retention_problem().map(|reason| format!("cannot delete old objects from the bucket: {reason}")),
        ];
        let problems = problems.into_iter().flatten().map(|message| Problem { class: ProblemClass::ArchiveFailing, message }).collect();
        let mut restore = self.report_restore(cx);
        let load = self.loading(cx).and_then(|table| Some((table, restore.take()?)));
        ArchiverPart { archive, restore, load, shards: shards.collect(), problems }
    }

    fn report_archive<T>(&self, cx: &ArchiveView<'_, T>, now_ms: u64) -> (Option<ArchiveReport>, BTreeMap<ShardId, ShardArchive>) {
        let Some(open) = self.open.as_ref() else { return (None, BTreeMap::new()) };
        let status = open.archive.status(now_ms);
        let problem = status.problem.as_ref().map(|problem| ObjectProblem {
            class: problem_class(&problem.error).to_owned(),
            message: problem.error.message.clone(),
            millis: now_ms.saturating_sub(problem.since_ms),
            attempts: problem.attempts,
        });
        let cold_requests = ColdRequests { reads: cx.node.common.cold_reads.load(Relaxed), ..self.calls.cold };
        let report = ArchiveReport {
            epoch: self.state.memory.epoch,
            is_published: cx.node.identity.is_published,
            unpublished: (open.first.parent.is_some() && !cx.node.identity.is_published).then(|| Box::new(open.claim.clone())),
            is_registered: open.is_registered,
            is_unchecked: !open.archive.has_checked_access(),
            claim: open.publication.claim_state(),
            refuses_writes: self.state.refuses_writes,
            objects: status.objects,
            restore_millis: open.checkpoints.restore_ms(),
            floor_millis: open.retaining.horizon.floor_ms,
            obstacles: open.retaining.obstacles(cx.env.now.monotonic_ms),
            backups: open.retaining.recorded(),
            removed: open.retaining.removed(),
            cold_requests: Some(cold_requests).filter(|requests| *requests != ColdRequests::default()),
            problem: self.fence_problem().or(problem).or_else(|| open.publication.problem(cx.env.now.monotonic_ms)),
        };
        let shards = status.shards.into_iter().map(|shard| {
            let gaps = shard.gaps.iter().map(|gap| (gap.after.index + 1, gap.last)).collect();
            let is_compared = self.compared.contains_key(&shard.shard);
            let archive = ShardArchive {
                archived: shard.archived.index,
                recovery_latest_millis: if is_compared { shard.recovery_latest_ms } else { 0 },
                lag_millis: shard.lag_ms,
                bytes_at_risk: shard.bytes_at_risk,
                gaps,
            };
            (shard.shard, archive)
        });
        (Some(report), shards.collect())
    }

    /// What other nodes are told.  
    pub(super) fn gossip<T>(&self, cx: &ArchiveView<'_, T>) -> ArchiveGossip {
        let Some(open) = &self.open else { return ArchiveGossip::default() };
        let (registered, sighting) = (
            open.publication.lives.clone().filter(|_| self.state.memory.fence.is_none()),
            open.publication.sighting_told(cx.env.now.monotonic_ms),
        );
        let log_objects = open.log_objects();
        ArchiveGossip { registered, sighting, horizon: self.horizon(), log_objects }
    }

    pub(crate) fn hear_gossip<T>(&mut self, cx: &mut ArchiveContext<'_, T>, from: StoreId, life: LifeId, gossip: ArchiveGossip) {
        self.note_log_objects(from, gossip.log_objects);
        self.note_horizon(gossip.horizon);
        self.lives.insert(from, life);
        if let Some(lives) = gossip.registered {
            self.note_registered(cx, &lives);
        }
        if let Some(sighting) = gossip.sighting {
            self.note_sighting(cx, sighting);
        }
    }
}

/// What a leader may report while a split or a recovery of its shard is not in a cluster document.
fn until_published<T>(cx: &ArchiveView<'_, T>, replica: &ReplicaStatus, mut archive: ShardArchive) -> ShardArchive {
    if replica.is_unknown_to_archive {
        (archive.archived, archive.recovery_latest_millis) = (0, 0);
    }
    // The parent stands for both halves.
    if let Some(split) = replica.last_split().filter(|split| split.child != replica.shard && !split.is_published(cx.node.routes.catalog()))
    {
        let before_ms = split.point.hlc.millis().saturating_sub(1);
        archive.recovery_latest_millis = archive.recovery_latest_millis.min(before_ms);
        archive.lag_millis = archive.lag_millis.max(cx.env.now_ms.saturating_sub(before_ms));
    }
    archive
}
