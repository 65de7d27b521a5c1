//! The operator of a standalone node: reports in, orders out.
//!
//! ```text
//! Join ─► Directory ─► Restore ─► fetched ─► OpenArchive ─► CreateShard ─► elected ─► published ─► checked ─► ready
//!                      └─ with a parent ─┘   └─ archived ─┘                           └────── archived ──────┘
//! ```
//!
//! Every order may be given twice, so each start gives all of them, and the founder stores nothing.

use crate::{
    Founding, Role, STANDALONE, limits, orders,
    record::{lone_shard, lone_slots},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_archive::{
    format::documents::Document,
    limits::{BEAT_PERIOD_MS, BEAT_PERIODS_WATCHED},
};
use strata_base::{IncarnationId, ShardId, SlotRange, TableId};
use strata_node_api::{
    ArchiveClaim, ArchiveReport, ClaimState, NodeAddress, ObjectProblem, OrderKind, ProblemClass, Report, RestoreState, ShardReport,
    ShardRole,
};

/// What the flags say beside the archive.
#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// How long the store may fail before the start does, in milliseconds.
    pub patience_ms: u64,
    /// How long states stay restorable, in milliseconds; none: for ever.
    pub retention_ms: Option<u64>,
    /// Whether the retention applies to the earlier incarnations of the path, too.
    pub trims_earlier: bool,
    /// Whether a folder with data serves although it cannot be archived.
    pub serves_unarchived: bool,
    /// The number of shards of a folder without a founding; 0 counts as 1.
    pub shards: u16,
}

/// What to do next.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a start takes only a few steps")]
pub enum Step {
    /// Give this order, and wait for its answer. A refusal ends the start.
    Order(OrderKind),
    /// Ask again with a newer report. The text says what takes the time.
    Wait(String),
    /// Let clients in.
    Ready,
}

#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a founder has only a few tasks")]
enum Task {
    Order(OrderKind),
    Fetch,
    Elect,
    /// Orders the claim, which may continue a parent only until the incarnation is published.
    Claim,
    Publish,
    Check,
}

/// Gives the orders that make a node a cluster of its own.
#[derive(Debug)]
pub struct Founder {
    founding: Option<Founding>,
    settings: Settings,
    shards: Vec<ShardId>,
    tasks: VecDeque<Task>,
    /// Since when the time of the first task counts, in milliseconds.
    since_ms: Option<u64>,
    /// Whether this start waited for the first document, so that the bucket is known to be the right one.
    has_published: bool,
}

impl Founder {
    /// The founder of one start; without a founding, of a node without a bucket.
    pub fn new(this: NodeAddress, incarnation: IncarnationId, founding: Option<Founding>, settings: Settings) -> Founder {
        let (store, first) = (this.store, founding.as_ref().map(|founding| &founding.first));
        let lone = lone_shard(store, incarnation, TableId::DEFAULT, 0, SlotRange::ONE);
        let shards: Vec<_> = match first {
            Some(first) => first.shards.iter().map(|shard| (shard.shard, shard.table, shard.slots)).collect(),
            None => {
                let planned = (0..).zip(lone_slots(settings.shards));
                planned
                    .map(|(ordinal, slots)| (lone_shard(store, incarnation, lone.table, ordinal, slots).shard, lone.table, slots))
                    .collect()
            }
        };
        let directory = OrderKind::Directory { nodes: vec![this], copy_bytes_per_second: None, peer_ips: Default::default() };
        let mut tasks = VecDeque::from([Task::Order(OrderKind::Join), Task::Order(directory)]);
        if let Some((founding, parent)) = founding.as_ref().and_then(|founding| Some((founding, founding.first.parent.clone()?))) {
            let restore = orders::restore(&parent.read_in(&founding.place()), &founding.first, false);
            tasks.extend([Task::Order(OrderKind::Restore { restore }), Task::Fetch]);
        }
        let is_archived = founding.as_ref().is_some_and(|founding| founding.role == Role::Archived);
        // Before the shards exist: restored ones then wait for the first document, and the log of empty ones is archived from its start.
        tasks.extend(is_archived.then_some(Task::Claim));
        tasks.extend(
            shards.iter().map(|&(shard, table, slots)| Task::Order(orders::create_shard(shard, table, slots, &lone.members, first))),
        );
        tasks.push_back(Task::Elect);
        tasks.extend([Task::Publish, Task::Claim, Task::Check].into_iter().filter(|_| is_archived));
        let shards = shards.into_iter().map(|(shard, ..)| shard).collect();
        Founder { founding, settings, shards, tasks, since_ms: None, has_published: false }
    }

    /// The next step, from a report that is newer than the last answer. `now_ms` never falls back. An error ends the start.
    pub fn step(&mut self, now_ms: u64, report: &Report) -> Result<Step, String> {
        while let Some(task) = self.tasks.front().cloned() {
            let (waits, order) = match task {
                Task::Order(order) => (None, Some(order)),
                Task::Claim => (None, self.claim(report)),
                Task::Fetch => (self.fetch(now_ms, report)?, None),
                Task::Elect => (self.elect(now_ms, report)?, None),
                Task::Publish => (self.publish(now_ms, report)?, None),
                Task::Check => (self.check(now_ms, report)?, None),
            };
            if let Some(what) = waits {
                return Ok(Step::Wait(what));
            }
            self.tasks.pop_front();
            self.since_ms = None;
            if let Some(order) = order {
                return Ok(Step::Order(order));
            }
        }
        Ok(Step::Ready)
    }

    /// Why a node that serves does not archive.
    pub fn trouble(&self, report: &Report) -> Option<String> {
        let archive = report.archive.as_ref()?;
        let refuses = if archive.refuses_writes { "; the log is full, so writes are refused" } else { "" };
        let checkpoint = || report.shards.iter().find_map(|shard| shard.checkpointing.as_ref()?.problem.as_ref());
        self.conflict(archive)
            .or_else(|| Some(format!("cannot archive: {}{refuses}", archive.problem.as_ref()?.message)))
            .or_else(|| Some(format!("cannot upload a checkpoint: {}", checkpoint()?.message)))
            .or_else(|| report.problems.iter().find(|found| found.class == ProblemClass::ArchiveFailing).map(|found| found.message.clone()))
    }

    /// The orders for shards that have no checkpoint after a restart. Until the first one the interval counts from the start of the process, so a
    /// node that restarts every few hours would never make it.
    pub fn first_checkpoints(&self, report: &Report) -> Vec<OrderKind> {
        let lacks_one = |shard: &&ShardReport| !self.has_published && shard.checkpoint.is_none() && shard.checkpointing.is_none();
        report.shards.iter().filter(lacks_one).map(|shard| OrderKind::Checkpoint { shard: shard.shard, not_before_millis: 1 }).collect()
    }

    /// The order to remove what is older than the retention, at `now_ms` since the Unix epoch.
    pub fn trim(&self, now_ms: u64, report: &Report) -> Option<OrderKind> {
        let (retention_millis, archive) = (self.settings.retention_ms?, report.archive.as_ref()?);
        let before_millis = now_ms.saturating_sub(retention_millis);
        let is_due = archive.claim == ClaimState::Taken && before_millis > archive.floor_millis;
        let is_independent = report.shards.iter().all(|shard| shard.needs_source.is_none());
        let earlier_except = (self.settings.trims_earlier && is_independent).then(BTreeSet::new);
        is_due.then(|| OrderKind::TrimArchive { before_millis, keep: BTreeMap::new(), retention_millis, earlier_except })
    }

    fn claim(&self, report: &Report) -> Option<OrderKind> {
        let first = &self.founding.as_ref()?.first;
        // A published folder that finds another owner was replaced by a restore. If it took the path back, no restore would see its writes.
        let is_published = report.archive.as_ref().is_some_and(|archive| archive.is_published);
        let claim = ArchiveClaim {
            namespace_uid: String::new(),
            kv_cluster_uid: STANDALONE.to_owned(),
            may_continue: first.parent.is_some() && !is_published,
            gone: None,
            retire: Vec::new(),
            document: String::from_utf8_lossy(&first.encode()).into_owned(),
        };
        Some(OrderKind::OpenArchive { claim })
    }

    fn fetch(&mut self, now_ms: u64, report: &Report) -> Result<Option<String>, String> {
        // A node that has all its shards restores nothing.
        let Some(restore) = &report.restore else { return Ok(None) };
        let doing = match &restore.state {
            RestoreState::Ready => return Ok(None),
            RestoreState::Failed { message, .. } => {
                return Err(format!(
                    "cannot restore {}: {message}; repair that and start again, or copy an earlier state into another folder with --from and \
                     --at; verify-bucket --deep lists damaged objects",
                    self.path()
                ));
            }
            RestoreState::Planning => format!("restoring {}: reading the archive", self.path()),
            RestoreState::Fetching => {
                format!("restoring {}: {} of {} MiB", self.path(), restore.done_bytes >> 20, restore.total_bytes.div_ceil(1 << 20))
            }
        };
        self.endure(now_ms, doing, restore.problem.as_ref()).map(Some)
    }

    fn elect(&mut self, now_ms: u64, report: &Report) -> Result<Option<String>, String> {
        if let Some((shard, reason)) = report.shards.iter().find_map(|shard| Some((shard.shard, shard.stopped.as_ref()?))) {
            return Err(format!("shard {shard} cannot be opened: {reason}"));
        }
        let leads = |held: &&ShardReport| matches!(held.role, ShardRole::Leader | ShardRole::LeaderElect);
        let Some(shard) = self.shards.iter().find(|shard| report.shards.iter().filter(leads).all(|held| held.shard != **shard)).copied()
        else {
            return Ok(None);
        };
        if self.waited_ms(now_ms) >= limits::ELECTION_MILLIS_MAX {
            return Err(format!("shard {shard} has no leader after {} s: see the log above", limits::ELECTION_MILLIS_MAX / 1_000));
        }
        Ok(Some("waiting for the shards to start".to_owned()))
    }

    fn publish(&mut self, now_ms: u64, report: &Report) -> Result<Option<String>, String> {
        let epoch = self.founding.as_ref().map(|founding| founding.first.archive_epoch()).unwrap_or_default();
        if report.archive.as_ref().map(|archive| archive.epoch).unwrap_or_default() < epoch {
            return Ok(Some("closing the abandoned archive".to_owned()));
        }
        let archive = report.archive.as_ref().ok_or("the node has not opened its archive: see the log above")?;
        if archive.is_published || (self.settings.serves_unarchived && !self.is_restored()) {
            return Ok(None);
        }
        self.has_published = true;
        let (path, seconds) = (self.path(), BEAT_PERIOD_MS * BEAT_PERIODS_WATCHED / 1_000);
        let doing = match archive.claim {
            ClaimState::Refused { .. } if self.is_restored() => {
                return Err(format!(
                    "another node still archives to {path}: stop it and start again, or use --from and another folder for a copy"
                ));
            }
            ClaimState::Refused { .. } => return Err(format!("another node has taken {path}: choose another --path")),
            ClaimState::Watching { .. } => format!("waiting {seconds} s to see that no other node archives to {path}"),
            ClaimState::Elsewhere | ClaimState::Claiming | ClaimState::Taken => format!("opening the archive {path}"),
        };
        self.endure(now_ms, doing, archive.problem.as_ref()).map(Some)
    }

    /// Gives the node time to find out that the bucket does not continue this folder, before a client writes to it.
    fn check(&mut self, now_ms: u64, report: &Report) -> Result<Option<String>, String> {
        let Some(archive) = report.archive.as_ref().filter(|_| !self.has_published && !self.settings.serves_unarchived) else {
            return Ok(None);
        };
        if let Some(conflict) = self.conflict(archive) {
            // The node remembers it from its last run, and the bucket may know better; or it has yet to make way for the other node.
            if archive.problem.as_ref().is_some_and(|problem| problem.attempts == 0) && self.waited_ms(now_ms) < limits::CHECK_MILLIS_MAX {
                return Ok(Some(format!("checking the archive {}", self.path())));
            }
            return Err(format!(
                "{conflict}; to read the folder all the same, add --serve-unarchived; to begin a new archive, see --abandon"
            ));
        }
        let is_compared = |shard: &ShardReport| shard.archive.as_ref().is_some_and(|archive| archive.recovery_latest_millis > 0);
        if archive.problem.is_some() || (archive.is_registered && report.shards.iter().all(is_compared)) {
            return Ok(None);
        }
        // The check begins when the log is replayed.
        if report.shards.iter().any(|shard| shard.role == ShardRole::LeaderElect) {
            return Ok(Some("replaying the log".to_owned()));
        }
        Ok((self.waited_ms(now_ms) < limits::CHECK_MILLIS_MAX).then(|| format!("checking the archive {}", self.path())))
    }

    /// Why this folder and this bucket do not belong together. Waiting does not repair it.
    fn conflict(&self, archive: &ArchiveReport) -> Option<String> {
        let (path, problem) = (self.path(), archive.problem.as_ref());
        let class = if matches!(archive.claim, ClaimState::Refused { .. }) { "ForeignOwner" } else { &problem?.class };
        match class {
            "ForeignOwner" => Some(format!(
                "another node has taken {path} over, so this folder takes no writes any more: use that node, or restore into an empty folder. \
                 If that node was removed before it was ever ready, delete {path}/OWNER and start again"
            )),
            "VolumesBehind" => Some(format!(
                "the data folder is older than its archive {path}, since it was rolled back or a copy of it was started, and takes no writes \
                 any more: use the node on that copy, or restore the latest state into an empty folder"
            )),
            "ArchiveMissing" => Some(problem?.message.clone()),
            _ => None,
        }
    }

    /// What is waited for, until the store has failed for too long.
    fn endure(&mut self, now_ms: u64, doing: String, problem: Option<&ObjectProblem>) -> Result<String, String> {
        let Some(problem) = problem else {
            self.since_ms = None;
            return Ok(doing);
        };
        if self.waited_ms(now_ms) >= self.settings.patience_ms {
            return Err(format!("{doing}: {}; repair that and start again, and the node goes on where it stopped", problem.message));
        }
        Ok(format!("{doing}; retrying: {}", problem.message))
    }

    fn waited_ms(&mut self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(*self.since_ms.get_or_insert(now_ms))
    }

    fn is_restored(&self) -> bool {
        self.founding.as_ref().is_some_and(|founding| founding.first.parent.is_some())
    }

    fn path(&self) -> &str {
        self.founding.as_ref().map_or("", |founding| &founding.archive.path)
    }
}

#[cfg(test)]
mod tests;
