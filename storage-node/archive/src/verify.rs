//! Verify: reads a bucket alone and says what it is worth.
//!
//! ```text
//! full    list all keys ─► every checkpoint and its files ─► every log object whole ─► every segment that these name ─┐
//! quick ──────────────────────────────────────────────────────────────────────────────────────────────────────────────┴─► plan the latest state
//!                                                                                        and each backup ─► their files ─► report
//! ```
//!
//! - A list that lags can make an object look unlisted, never missing: what a document names is asked for by name.
//! - Nothing is kept of a log object. Memory grows only with the files of checkpoints, with segments, and with what the report names.

mod copy;
mod files;
mod listing;
mod objects;
mod pass;
mod plans;
mod segments;
mod walk;
mod watch;

pub use copy::{ArchivedShard, CopyCheck};
pub use files::{AbandonedSegments, DatedRowDecoder};
pub use segments::{RowDecoder, SEGMENTS_FILE, SegmentRow};
pub use watch::HoleWatch;

use crate::{
    Call, Place, TaskEvent,
    format::layout::Layout,
    limits::VERIFY_PASSES_MAX,
    read::survey::{read_lineage, relevant_damage},
    store::ObjectError,
    task::{Client, Task},
};
use listing::{Listing, Names};
use pass::Pass;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{IncarnationId, ShardId};

/// How much is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// Files and segments by their sizes, log objects whole.
    Sizes,
    /// Every byte against its checksum, and the date of each entry against its payload. A file is held in memory while it is compared.
    Bytes,
}

/// What a bucket is worth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// What each incarnation of the path can be restored to, oldest first.
    pub incarnations: Vec<Restorable>,
    /// The backups of all of them, oldest first.
    pub backups: Vec<BackupRestorable>,
    /// What a restore would do that names no incarnation.
    pub choice: Result<IncarnationId, String>,
    /// Objects that are not what was stored, by key, with the reason.
    pub damaged: BTreeMap<String, String>,
    /// Objects that others name and that are not there.
    pub missing: BTreeSet<String>,
    /// Log objects that date writes too late, by key, with the times that this affects. They are whole, and restore every other time.
    pub misdated: BTreeMap<String, String>,
    /// Objects that nothing names: left behind by interrupted work, or by others.
    pub unreferenced: BTreeSet<String>,
    /// Objects listed, and their bytes.
    pub objects: u64,
    /// Their bytes.
    pub bytes: u64,
}

/// What an incarnation can be restored to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restorable {
    /// Which.
    pub incarnation: IncarnationId,
    /// The shards, or why it cannot be restored.
    pub shards: Result<Vec<ShardRestorable>, String>,
}

/// What a shard can be restored to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardRestorable {
    /// The shard.
    pub shard: ShardId,
    /// Its last index that can be reached.
    pub index: u64,
    /// The last write that can be reached, in milliseconds since the Unix epoch.
    pub last_write_ms: u64,
    /// What lies behind and cannot be reached: (last index before, first index behind).
    pub gap: Option<(u64, u64)>,
}

/// A backup that the bucket records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupRestorable {
    /// The name that restores it.
    pub name: String,
    /// The incarnation that it was made of.
    pub incarnation: IncarnationId,
    /// Its moment, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The bytes of its checkpoints and log, without cold values; or why it cannot be restored.
    pub bytes: Result<u64, String>,
    /// The key of one of its segments that is damaged or missing. A restore succeeds, but lacks cold values.
    pub lost_segment: Option<String>,
}

impl Report {
    /// Whether everything that is named is there and whole, and something can be restored.
    pub fn is_sound(&self) -> bool {
        let is_restorable = self.incarnations.iter().all(|one| one.shards.is_ok()) && self.backups.iter().all(|one| one.bytes.is_ok());
        self.damaged.is_empty() && self.missing.is_empty() && self.choice.is_ok() && is_restorable
    }
}

/// The verification of one path.
#[derive(Debug)]
pub struct Verifier(Task<Report>);

impl Verifier {
    /// A verification of everything below a path; begins with the first [`TaskEvent::Tick`].
    pub fn new(place: Place, layout: Layout, depth: Depth, decoder: RowDecoder) -> Verifier {
        Verifier(Task::new(|client| verify(client, place, layout, depth, Some(decoder))))
    }

    /// A verification of the plans and files of the latest state and of each backup. It lists nothing, reads only footers of the log, and
    /// does not look at segments.
    pub fn quick(place: Place, layout: Layout, depth: Depth) -> Verifier {
        Verifier(Task::new(|client| verify(client, place, layout, depth, None)))
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// How many requests were answered.
    pub fn progress(&self) -> u64 {
        self.0.answers()
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.0.step(now_ms, event)
    }

    /// The report, once everything was read.
    pub fn finished(&self) -> Option<Report> {
        self.0.finished().cloned()
    }
}

/// Walks through everything if there is a decoder for segment rows.
async fn verify(client: Client, place: Place, layout: Layout, depth: Depth, decoder: Option<RowDecoder>) -> Report {
    // The list comes first, so that what a running cluster writes meanwhile is not called unreferenced.
    let listing = if decoder.is_some() { Listing::read(&client, &place, &layout).await } else { Listing::default() };
    let pass = async |named_before: Names, suspects: Option<&BTreeSet<String>>| {
        Pass::run(&client, read_lineage(&client, place.clone(), layout.clone()).await, (depth, named_before), decoder, suspects).await
    };
    let (mut last, mut suspects) = (pass(Names::default(), None).await, BTreeSet::new());
    // A pass may take hours. What retention removes meanwhile looks missing, and may hide later checkpoints from the walk. Retention publishes its
    // floor before it deletes, so the next pass does not ask for such an object, and what two passes miss is lost.
    for number in 2..=VERIFY_PASSES_MAX {
        if last.findings.missing.is_subset(&suspects) || !last.was_overtaken(&client).await {
            break;
        }
        suspects.append(&mut last.findings.missing);
        last = pass(last.findings.take_all_named(), (number == VERIFY_PASSES_MAX).then_some(&suspects)).await;
    }
    let named = last.findings.take_all_named();

    let damaged = relevant_damage(&client, &place, &layout).await;
    let unnamed = listing.names.iter().filter(|name| !named.contains(*name)).map(|name| layout.key(name));
    let unreferenced = unnamed.filter(|key| !damaged.contains_key(key)).chain(listing.foreign.iter().cloned()).collect();
    Report {
        incarnations: last.incarnations,
        backups: last.backups,
        choice: last.choice,
        damaged,
        missing: last.findings.missing,
        misdated: last.findings.misdated,
        unreferenced,
        objects: listing.objects,
        bytes: listing.bytes,
    }
}

#[cfg(test)]
mod tests;
