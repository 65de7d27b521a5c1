//! The restore plan: from a survey and a target to the files and the log that each shard needs, and the cut where its log ends.
//!
//! ```text
//!          base             steps: parts of runs, each index once          cut
//! shard  ──◆════════════════╪════════════╪═══════════╪═══════════════════════┤   ┄┄ gap ┄┄ ═══ does not count
//!          checkpoint       parent's log             child's log
//! ```
//!
//! - Pure: the same survey and target give the same plan, on every node. `cluster/0` of the new incarnation takes [`Plan::origins`], and
//!   nodes follow its [`Outline`] or plan again with [`Target::Cuts`], so a late PUT cannot give replicas different ends.
//! - Only the contiguous prefix behind the base counts. The base is the newest checkpoint that does not lie behind the target.
//! - A damaged or missing object that the target may rest on is an error that names its key: any, unless the log goes on behind the cut or
//!   the base is younger than all that the object can hold. Only [`Options::accept_damage`] goes on without it, to where the log reaches.
//!   For a recorded backup, a loss that cannot be dated is a [gap](ShardPlan::gap).
//! - A shard of a backup with ends is whole if its log reaches that end or passes the moment, whatever else is lost. Otherwise it has a gap.
//! - Two histories of a shard are never joined: where runs of different lives hold the same index, it must be the same entry ([`PlanError::Forked`]).
//! - A time is cut by HLC within a run, and runs that overlap are compared, so such runs must be read first: [`Planned::Need`] names them.
//!   [`Planner`] is the machine that surveys the target's window, reads them, and plans.

mod backup;
pub mod cost;
pub mod fetch;
mod history;
mod kept;
mod outline;
mod planner;
mod shard;
mod splits;
mod tables;
mod window;

pub use outline::Outline;
pub use planner::Planner;
pub(crate) use planner::read_and_plan;
pub(crate) use shard::{contiguous, pieces_of};
pub(crate) use window::log::{End, Goal, read_log};

use crate::{
    Cut, Entry,
    format::{
        documents::{CheckpointDocument, Origin, ParentReference, ShardDocument, TableDocument},
        layout::Name,
        log_object::{LogPlace, RunSummary},
    },
    read::{
        lineage::{self, LineageError},
        survey::{Limit, Survey},
    },
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{FeatureLevel, Hlc, IncarnationId, ShardId, SlotRange, TableId, UnsupportedLevel, rfc3339};

/// What to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// All that the bucket has.
    Latest,
    /// The newest state in which no transaction across shards is torn: that of [`Plan::common_end`]. Only a [`Planner`] can find it.
    Consistent,
    /// Every write up to this moment, in milliseconds since the Unix epoch, and none after it.
    Time(u64),
    /// From these checkpoints, by the numbers of their documents in the chosen incarnation, and the log up to a moment.
    Backup {
        /// One for every shard.
        checkpoints: BTreeMap<ShardId, u64>,
        /// Its [ends](crate::format::documents::Backup::ends), in case the record is lost. Empty for a backup from below feature level 10.
        ends: BTreeMap<ShardId, (u64, u64)>,
        /// Milliseconds since the Unix epoch.
        until_ms: u64,
    },
    /// The newest backup of this name that the bucket records.
    Named(String),
    /// Exactly these ends, by the shards of the chosen incarnation: what was planned before.
    Cuts(BTreeMap<ShardId, Cut>),
}

impl Target {
    /// Where a shard ends; none where the target names shards, and not this one.
    fn limit(&self, shard: ShardId) -> Option<Limit> {
        let until = |ms: u64| Hlc::from_u64(Hlc::from_millis(ms.saturating_add(1)).as_u64() - 1);
        match self {
            Target::Named(_) | Target::Consistent => unreachable!("it is resolved before shards are planned"),
            Target::Latest => Some(Limit { until: Hlc::MAX, last: u64::MAX }),
            Target::Time(ms) | Target::Backup { until_ms: ms, .. } => Some(Limit { until: until(*ms), last: u64::MAX }),
            Target::Cuts(cuts) => cuts.get(&shard).map(|cut| Limit { until: Hlc::MAX, last: cut.index }),
        }
    }

    /// The time of the last entry that may count, in milliseconds since the Unix epoch.
    fn last_ms(&self) -> u64 {
        match self {
            Target::Latest | Target::Consistent | Target::Named(_) => u64::MAX,
            Target::Time(ms) | Target::Backup { until_ms: ms, .. } => *ms,
            Target::Cuts(cuts) => cuts.values().map(|cut| cut.hlc.millis()).max().unwrap_or(0),
        }
    }
}

/// How to plan.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The incarnation to restore; none for the one living leaf.
    pub incarnation: Option<IncarnationId>,
    /// Go on without damaged and missing objects: what they held is lost, as are writes behind them.
    pub accept_damage: bool,
    /// Where runs overlap, read both and compare their entries. Without it only the terms in their footers are compared, which misses two
    /// histories that began with the same election.
    pub compares_entries: bool,
    /// The shards to plan. Damage that concerns only other shards is no error.
    pub shards: Selection,
    /// Keep no lists of files, which take megabytes for a large shard. Such a plan only shows how far a restore gets.
    pub omits_files: bool,
}

/// Which shards of a target are planned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Selection {
    /// Every shard.
    #[default]
    All,
    /// Only these.
    Only(BTreeSet<ShardId>),
    /// All but these.
    Except(BTreeSet<ShardId>),
}

impl Selection {
    fn contains(&self, shard: ShardId) -> bool {
        match self {
            Selection::All => true,
            Selection::Only(shards) => shards.contains(&shard),
            Selection::Except(shards) => !shards.contains(&shard),
        }
    }
}

/// A plan, or what must be read before there can be one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Planned {
    /// The plan.
    Plan(Plan),
    /// Read these runs and plan again with their [`Heads`].
    Need(BTreeSet<RunPlace>),
}

/// The entries of runs that a plan asked for, without their payloads, in the order of their indexes.
pub type Heads = BTreeMap<RunPlace, Vec<Head>>;

/// What tells an entry from any other that could have its index.
#[derive(Clone, Copy, Debug)]
pub struct Head {
    /// Its index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// Its HLC. Not compared: of Raft's own entries it is known only roughly.
    pub hlc: Hlc,
    /// CRC-32 (IEEE) of its payload.
    pub payload_crc32: u32,
}

impl PartialEq for Head {
    fn eq(&self, other: &Head) -> bool {
        (self.index, self.term, self.payload_crc32) == (other.index, other.term, other.payload_crc32)
    }
}

impl Eq for Head {}

impl From<&Entry> for Head {
    fn from(entry: &Entry) -> Head {
        Head { index: entry.index, term: entry.term, hlc: entry.hlc, payload_crc32: crc32fast::hash(&entry.payload) }
    }
}

/// Where a run lies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RunPlace {
    /// The incarnation, bucket and path.
    pub at: ParentReference,
    /// The object.
    pub object: LogPlace,
    /// Which run of the object, from 0.
    pub run: usize,
}

/// What to do to restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The incarnation that is restored: the parent of the one to come.
    pub parent: ParentReference,
    /// Its shards, in the order of their ids.
    pub shards: Vec<ShardPlan>,
    /// Their tables, for the first document of the new incarnation.
    pub tables: Vec<TableDocument>,
    /// The last level of the parent, at which the new incarnation starts.
    pub feature_level: FeatureLevel,
    /// The archive reaches at least this far. If that is before the target, it ends here.
    pub end: Hlc,
    /// The log of every shard whose table has transactions across shards reaches at least this far. One with a later entry may be torn.
    /// It is [`Hlc::MAX`] if none can be, and in a plan from an [`Outline`].
    pub common_end: Hlc,
}

/// How one shard is restored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardPlan {
    /// The shard of the parent incarnation.
    pub shard: ShardId,
    /// Its table.
    pub table: TableId,
    /// Its slots.
    pub slots: SlotRange,
    /// The checkpoint to begin with, and where it lies; none for a shard that begins empty.
    pub base: Option<(ParentReference, CheckpointDocument)>,
    /// The log to replay behind it, in order, each index once.
    pub steps: Vec<Step>,
    /// Where the shard's log ends.
    pub cut: Cut,
    /// What lies in the bucket behind the cut and cannot be reached, where the log ends there before the target does: (last index before, first
    /// index behind).
    pub gap: Option<(u64, u64)>,
}

/// A part of a run to replay, or consecutive runs in several objects of a life.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Where the first run lies.
    pub place: RunPlace,
    /// The object of the last run. Objects between may lack the shard.
    pub last_seq: u64,
    /// What the footers say of all its runs together.
    pub run: RunSummary,
    /// The first index to replay.
    pub from: u64,
    /// The last index to replay.
    pub to: u64,
}

impl Step {
    /// Whether it has several runs.
    pub fn is_folded(&self) -> bool {
        self.last_seq > self.place.object.seq
    }
}

/// Why there is no plan.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// There is nothing to restore, or it is not clear what.
    #[error(transparent)]
    Lineage(#[from] LineageError),
    /// A newer build wrote the archive.
    #[error("cannot read the archive: {0}")]
    Level(UnsupportedLevel),
    /// An object that the target may rest on is damaged.
    #[error("{key} is damaged: {what}")]
    Damaged {
        /// Its key.
        key: String,
        /// What is wrong.
        what: String,
    },
    /// An object that the target may rest on is missing.
    #[error("{key} is missing")]
    Missing {
        /// Its key.
        key: String,
    },
    /// The archive was added to a running cluster, and a shard has no checkpoint.
    #[error(
        "the archive was added to a running cluster, and the first checkpoint of shard {shard}, {key}, is not there: wait until that cluster \
         has uploaded it; if its volumes are lost, nothing can be restored"
    )]
    Unfinished {
        /// The shard.
        shard: ShardId,
        /// The key of the checkpoint's document.
        key: String,
    },
    /// The bucket records no backup of a name.
    #[error("there is no backup {name} below {path}: strata-node verify-bucket lists the backups")]
    NoSuchBackup {
        /// What was asked for.
        name: String,
        /// The path.
        path: String,
    },
    /// Nothing reaches back that far.
    #[error("shard {shard} can be restored to {} or later, not to {}: the archive does not keep that state; choose a later time, or a backup", rfc3339(*earliest_ms), rfc3339(*target_ms))]
    TooEarly {
        /// The shard.
        shard: ShardId,
        /// The earliest moment that can be restored, in milliseconds since the Unix epoch.
        earliest_ms: u64,
        /// What was asked for.
        target_ms: u64,
    },
    /// The moment lies before the restore that began this incarnation, when the cluster had other tables.
    #[error("before {} the cluster had other tables: choose a later time, or restore from incarnation {parent}", rfc3339(*earliest_ms))]
    OtherTables {
        /// Since when it has had these, in milliseconds since the Unix epoch.
        earliest_ms: u64,
        /// The incarnation that knows the others.
        parent: IncarnationId,
    },
    /// Retention has deleted that state of an earlier incarnation.
    #[error(
        "the retention has deleted that state of incarnation {incarnation}: choose a later incarnation, or a backup that strata-node verify-bucket lists"
    )]
    Freed {
        /// The incarnation that was asked for.
        incarnation: IncarnationId,
    },
    /// The bucket no longer reaches the cut that was planned.
    #[error("the archived log of shard {shard} ends at index {reached}, before the planned index {}", cut.index)]
    CutUnreachable {
        /// The shard.
        shard: ShardId,
        /// What was planned.
        cut: Cut,
        /// How far it reaches.
        reached: u64,
    },
    /// The archive holds two histories of a shard: the volumes were rolled back, and the cluster went on archiving.
    #[error(
        "the archive holds two histories of shard {shard}: {one} and {other} differ from entry {index} on; restore to a time before {}",
        rfc3339(*before_ms)
    )]
    Forked {
        /// The shard.
        shard: ShardId,
        /// The key of an object of one history.
        one: String,
        /// What holds the other one.
        other: String,
        /// The first entry that is known to differ.
        index: u64,
        /// When the histories are known to differ, in milliseconds since the Unix epoch.
        before_ms: u64,
    },
    /// A target by shards names none for this one, or one that does not exist.
    #[error("the target does not name shard {shard}")]
    ShardNotNamed {
        /// The shard.
        shard: ShardId,
    },
}

impl PlanError {
    /// The class of the error, for conditions: a closed list.
    pub const fn class(&self) -> &'static str {
        match self {
            PlanError::Lineage(LineageError::NoCluster { .. }) => "NoCluster",
            PlanError::Lineage(LineageError::NoSuchIncarnation { .. }) => "NoSuchIncarnation",
            PlanError::Lineage(LineageError::AmbiguousLineage { .. }) => "AmbiguousLineage",
            PlanError::Lineage(LineageError::Damaged { .. }) | PlanError::Damaged { .. } => "Damaged",
            PlanError::Lineage(LineageError::ParentMissing { .. }) | PlanError::Missing { .. } | PlanError::Unfinished { .. } => "Missing",
            PlanError::TooEarly { .. } | PlanError::OtherTables { .. } | PlanError::Freed { .. } => "TooEarly",
            PlanError::NoSuchBackup { .. } => "NoSuchBackup",
            PlanError::CutUnreachable { .. } => "CutUnreachable",
            PlanError::Level(_) => "WrongVersion",
            PlanError::Forked { .. } => "Forked",
            PlanError::ShardNotNamed { .. } => "ShardNotNamed",
        }
    }
}

/// What a target means, as far as cluster documents tell.
struct Subject {
    parent: ParentReference,
    /// Never a name.
    target: Target,
    tables: Vec<TableDocument>,
    shards: Vec<ShardDocument>,
    feature_level: FeatureLevel,
    /// When a table last began or ceased to serve.
    tables_changed: Hlc,
}

impl Subject {
    fn of(survey: &Survey, target: &Target, options: &Options) -> Result<Subject, PlanError> {
        // Damage may be skipped, but not this: an older document would lead to objects in formats that this build does not know.
        if let Some(level) = survey.unsupported {
            return Err(PlanError::Level(level));
        }
        if let Target::Named(name) = target {
            let (target, options) = backup::resolve(survey, name, options)?;
            return Subject::of(survey, &target, &options);
        }
        let parent = lineage::choose(survey, options.incarnation)?;
        let document = survey.incarnations.get(&parent).and_then(|found| found.newest());
        let document = document.ok_or_else(|| LineageError::ParentMissing { parent: Box::new(parent.clone()) })?;
        kept::check(survey, &parent, target)?;
        let target = &target.completed_by(&survey.incarnations[&parent]);
        let tables = tables::choose(document, target)?;
        let mut shards = splits::choose(document, &tables, target)?;
        shards.retain(|described| options.shards.contains(described.shard));
        let (feature_level, tables_changed) = (document.feature_level(), Hlc::from_millis(document.tables_changed_ms(u64::MAX)));
        Ok(Subject { parent, target: target.clone(), tables, shards, feature_level, tables_changed })
    }
}

/// Plans. `heads` holds what an earlier [`Planned::Need`] asked for.
pub fn plan(survey: &Survey, target: &Target, options: &Options, heads: &Heads) -> Result<Planned, PlanError> {
    let Subject { parent, target, tables, shards: described, feature_level, tables_changed } = Subject::of(survey, target, options)?;
    let (mut shards, mut need, mut end, mut common_end) = (Vec::new(), BTreeSet::new(), tables_changed, Hlc::MAX);
    for ShardDocument { shard, table, slots, .. } in described {
        let past = lineage::stretches(survey, &parent, shard);
        let scope = shard::Scope { survey, target: &target, options, heads, past: &past, shard };
        match scope.plan(table, slots)? {
            Ok(shard) => {
                // A backup waits until all shards have reached its moment.
                let is_reached = shard.gap.is_none() && matches!(target, Target::Backup { .. });
                if !is_reached && tables.iter().any(|described| described.table == table && described.spans_shards()) {
                    common_end = common_end.min(if shard.gap.is_some() { shard.cut.hlc } else { scope.end() });
                }
                shards.push(shard);
            }
            Err(places) => need.extend(places),
        }
        end = end.max(scope.end());
    }
    shards.sort_by_key(|shard| shard.shard);
    let plan = Plan { parent, shards, tables, feature_level, end, common_end };
    Ok(if need.is_empty() { Planned::Plan(plan) } else { Planned::Need(need) })
}

impl Plan {
    /// What the shards of the new incarnation continue, in the order of the parent's shards.
    pub fn origins(&self) -> Vec<Origin> {
        self.shards.iter().map(|shard| Origin { shard: shard.shard, cut: shard.cut }).collect()
    }

    /// The ends of all shards: the target with which nodes plan again.
    pub fn cuts(&self) -> Target {
        Target::Cuts(self.shards.iter().map(|shard| (shard.shard, shard.cut)).collect())
    }

    /// The last write that it restores.
    pub fn last_write(&self) -> Hlc {
        self.shards.iter().map(|shard| shard.cut.hlc).max().unwrap_or_default()
    }

    /// Bytes of checkpoint files, one replica of each shard.
    pub fn file_bytes(&self) -> u64 {
        self.shards.iter().filter_map(|shard| shard.base.as_ref()).map(|(_, document)| document.size()).sum()
    }

    /// Bytes of log to replay, one replica of each shard.
    pub fn log_bytes(&self) -> u64 {
        self.shards.iter().flat_map(|shard| &shard.steps).map(|step| step.run.length).sum()
    }
}

impl RunPlace {
    /// The key of the object.
    pub fn key(&self) -> String {
        self.at.path.key(Name::Log(self.object.incarnation, self.object.life, self.object.seq))
    }
}

#[cfg(test)]
mod tests;
