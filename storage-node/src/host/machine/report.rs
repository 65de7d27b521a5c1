//! What a machine tells whoever looks at it between two turns. A report asks every machine, so nothing in it is older than the question.

use super::Core;
use crate::host::{Machine, archive::ArchiveView, shard::Departure};
use std::collections::BTreeMap;
use strata_base::{ShardId, TableId};
use strata_node_api::{
    ArchiveReport, CheckpointReport, Checkpointing, DamagedReplica, Frozen, HotKey, Problem, Report, RestoreReport, ShardArchive,
    ShardReport, ShardRole, SourceNeed, SplitWork,
};

/// One machine's part of a [`Report`].
pub struct ReportPart(Part);

enum Part {
    Loop(LoopPart),
    Control(Box<Report>),
    Archiver(Box<ArchiverPart>),
}

/// The part of a shard loop.
pub(crate) struct LoopPart {
    pub(crate) shards: Vec<ShardReport>,
    pub(crate) damaged: Vec<DamagedReplica>,
    pub(crate) is_log_full: bool,
    pub(crate) problems: Vec<Problem>,
}

/// The part of the archiver.
#[derive(Default)]
pub(crate) struct ArchiverPart {
    pub(crate) archive: Option<ArchiveReport>,
    pub(crate) restore: Option<RestoreReport>,
    /// The fetch of a staged table.
    pub(crate) load: Option<(TableId, RestoreReport)>,
    pub(crate) shards: BTreeMap<ShardId, ShardPart>,
    pub(crate) problems: Vec<Problem>,
}

/// The fields of a [`ShardReport`] that only the archiver knows.
pub(crate) struct ShardPart {
    /// The term in which the archiver believes the replica to serve.
    pub(crate) serving_term: Option<u64>,
    pub(crate) archive: Option<ShardArchive>,
    pub(crate) checkpoint: Option<CheckpointReport>,
    pub(crate) checkpointing: Option<Checkpointing>,
    pub(crate) frozen: Option<Frozen>,
    pub(crate) needs_source: Option<SourceNeed>,
    pub(crate) split_work: Option<SplitWork>,
}

impl ReportPart {
    /// The report of a node, from the parts of all its machines.
    pub fn join(parts: impl IntoIterator<Item = ReportPart>) -> Report {
        let (mut report, mut archiver, mut loops) = (None, ArchiverPart::default(), Vec::new());
        for ReportPart(part) in parts {
            match part {
                Part::Loop(part) => loops.push(part),
                Part::Control(part) => report = Some(*part),
                Part::Archiver(part) => archiver = *part,
            }
        }
        let mut report = Report { archive: archiver.archive, restore: archiver.restore, ..report.expect("every node has control") };
        report.problems.extend(archiver.problems);
        if let (Some(tables), Some((table, load))) = (&mut report.tables, archiver.load) {
            tables.load = tables.catalog.loading().is_some_and(|loading| loading.id == table).then_some(load);
        }
        for LoopPart { shards, damaged, is_log_full, problems } in loops {
            report.is_log_full |= is_log_full;
            report.shards.extend(shards);
            report.integrity.damaged.extend(damaged);
            report.problems.extend(problems);
        }
        for shard in &mut report.shards {
            let serving_term = (shard.role == ShardRole::Leader).then_some(shard.term);
            if let Some(part) = archiver.shards.remove(&shard.shard).filter(|part| part.serving_term == serving_term) {
                (shard.archive, shard.checkpoint, shard.checkpointing) = (part.archive, part.checkpoint, part.checkpointing);
                (shard.frozen, shard.needs_source) = (part.frozen, part.needs_source);
                shard.split_work = shard.split_work.or(part.split_work);
            } else if serving_term.is_some() && report.archive.is_some() {
                // The leader changed between the two parts. A leader without this field would count as having nothing to archive.
                shard.archive =
                    Some(ShardArchive { archived: 0, recovery_latest_millis: 0, lag_millis: 0, bytes_at_risk: 0, gaps: Vec::new() });
            }
        }
        report.shards.sort_by_key(|shard| (shard.table, shard.slots, shard.shard));
        report
    }
}

impl<T> Machine<T> {
    /// Its part of a report.
    pub fn report(&self) -> ReportPart {
        ReportPart(match &self.core {
            Core::Loop(shards) => Part::Loop(shards.report(&self.env, &self.node, &self.archive)),
            Core::Control(control) => Part::Control(Box::new(control.report(&self.env))),
            Core::Archiver(archiver) => Part::Archiver(Box::new(archiver.report(&self.archive_view()))),
        })
    }

    /// Of control: why the node is not ready, if it is not.
    pub fn unready(&self) -> Option<String> {
        if let Core::Control(control) = &self.core { control.unready(&self.loops) } else { None }
    }

    /// Of control: why the process should be restarted, if it should.
    pub fn unhealthy(&self) -> Option<String> {
        if let Core::Control(control) = &self.core { control.unhealthy(&self.env) } else { None }
    }

    /// Of a shard loop: how far its shutdown is.
    pub fn departure(&self) -> Departure {
        if let Core::Loop(shards) = &self.core { shards.departure(self.env.tick, &self.archive) } else { Departure::default() }
    }

    /// Of a shard loop: the hottest keys of each shard that it leads.
    pub fn hot_keys(&self) -> Vec<HotKey> {
        if let Core::Loop(shards) = &self.core { shards.hot_keys() } else { Vec::new() }
    }

    /// Of a shard loop: about how many bytes the compactions of its tablets are behind.
    pub fn compaction_debt_bytes(&self) -> u64 {
        if let Core::Loop(shards) = &self.core { shards.compaction_debt_bytes() } else { 0 }
    }

    /// Of the archiver: the age of the oldest state that the checkpoints of led shards hold, and the interval that should bound it; both in
    /// milliseconds.
    pub fn checkpoint_age(&self) -> Option<(u64, u64)> {
        if let Core::Archiver(archiver) = &self.core { archiver.checkpoint_age(&self.archive_view()) } else { None }
    }

    fn archive_view(&self) -> ArchiveView<'_, T> {
        ArchiveView { env: &self.env, node: &self.node, shards: &self.loops }
    }
}
