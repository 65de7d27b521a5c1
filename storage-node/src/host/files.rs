//! Work with files that takes long: checkpoints to upload, what a restore fetched, and whole tablets to digest. A host asks for it and goes on; it
//! comes back as an event.

use super::archive::{self, Look, Packed};
use crate::{
    agreement::{AgreementKind, LogEntry},
    bridge::{ViewReader, apply_effect},
    descriptor::{APPLIED_KEY, Applied},
    limits,
};
use bytes::Bytes;
use std::{
    collections::BTreeSet,
    sync::{Arc, Weak},
};
use strata_archive::{
    Entry,
    format::{
        documents::{AttachmentDocument, FileDocument},
        layout::ObjectId,
    },
    write::checkpoint::LocalFile,
};
use strata_base::{ShardId, SlotRange};
use strata_engine::tablet::{Supply, Tablet, TabletChange, TabletDigest, TabletFamily, TabletMoment};
use strata_kv::upkeep::{
    tiering::Census,
    trim::{self, ForeignKeys},
};

/// Work with files, in the order given; digests end when they end.
pub enum FilesWork {
    /// Make a checkpoint of a tablet, verify the files that are not known, and tell its files. Comes back as [`FilesDone::Checkpointed`], after
    /// [`super::Event::TabletDamaged`] where it is damaged.
    Checkpoint {
        /// Whose.
        shard: ShardId,
        /// Names the checkpoint together with the shard.
        attempt: u64,
        /// Of which tablet.
        tablet: Arc<dyn Tablet>,
        /// Immutable files of the same tablet whose checksums are known already.
        known: Vec<LocalFile>,
    },
    /// Read a part of a file of a checkpoint. Comes back as [`FilesDone::CheckpointRead`].
    ReadCheckpoint {
        /// Whose.
        shard: ShardId,
        /// Which attempt.
        attempt: u64,
        /// Which file.
        name: String,
        /// From where.
        offset: u64,
        /// How many bytes.
        length: u64,
    },
    /// Remove a checkpoint.
    DropCheckpoint {
        /// Whose.
        shard: ShardId,
        /// Which attempt.
        attempt: u64,
    },
    /// Say which fetched files are whole. Comes back as [`FilesDone::Found`].
    FindFetched {
        /// The shards that will be built anew. The tablets that an earlier attempt has left of them go, to make room.
        shards: Vec<ShardId>,
    },
    /// Write a part of a fetched file. Comes back as [`FilesDone::FetchedWritten`].
    WriteFetched {
        /// Which file.
        object: ObjectId,
        /// From where.
        offset: u64,
        /// The bytes.
        bytes: Bytes,
    },
    /// Sync a fetched file and give it the name of a whole one. Comes back as [`FilesDone::FetchedFinished`].
    FinishFetched {
        /// Which file.
        object: ObjectId,
    },
    /// Make a tablet of fetched files; an empty one of none. Comes back as [`FilesDone::Built`] or [`FilesDone::Requires`].
    Build {
        /// The new shard.
        shard: ShardId,
        /// Its files.
        files: Vec<FileDocument>,
        /// Those of them that were not fetched.
        absent: Option<Box<AttachmentDocument>>,
    },
    /// Give a tablet a step of a file that it lacks. In order only among themselves. Comes back as [`FilesDone::Supplied`].
    Supply {
        /// Names the transfer.
        attempt: u64,
        /// Which tablet.
        tablet: Arc<dyn Tablet>,
        /// Which file.
        name: String,
        /// The step.
        supply: Supply,
    },
    /// Replay entries. Comes back as [`FilesDone::Replayed`].
    Replay {
        /// The new shard.
        shard: ShardId,
        /// Its tablet.
        tablet: Arc<dyn Tablet>,
        /// How far it is.
        applied: Box<Applied>,
        /// What follows.
        entries: Vec<Entry>,
    },
    /// Make a tablet durable, without what belongs to its parent only. Comes back as [`FilesDone::Sealed`].
    Seal {
        /// The new shard.
        shard: ShardId,
        /// Its tablet.
        tablet: Arc<dyn Tablet>,
    },
    /// Remove all fetched files.
    ClearFetched,
    /// Look for values that nobody used for long. Comes back as [`FilesDone::Packed`].
    Pack {
        /// Which attempt.
        attempt: u64,
        /// The moment.
        moment: Box<dyn TabletMoment>,
        /// Where to look, and what earlier looks found for the same segment.
        search: Box<Look>,
    },
    /// Count the cold values in each segment. Comes back as [`FilesDone::Counted`].
    Census {
        /// Which attempt.
        attempt: u64,
        /// The moment.
        moment: Box<dyn TabletMoment>,
        /// Dangles once nobody waits for the count, which then ends.
        job: Weak<()>,
    },
    /// Count the first keys outside a shard's slots. Comes back as [`FilesDone::CountedForeign`].
    CountForeign {
        /// Whose.
        shard: ShardId,
        /// Its own slots.
        slots: SlotRange,
        /// The entry that was applied last.
        index: u64,
        /// The moment.
        moment: Box<dyn TabletMoment>,
    },
    /// Digest all that a tablet held at a moment. Comes back as [`FilesDone::Digested`].
    Digest {
        /// Whose.
        shard: ShardId,
        /// The entry that was applied last.
        index: u64,
        /// The moment.
        moment: Box<dyn TabletMoment>,
    },
}

/// What came of [`FilesWork`].
pub enum FilesDone {
    /// A checkpoint is on disk.
    Checkpointed {
        /// Whose.
        shard: ShardId,
        /// Which attempt.
        attempt: u64,
        /// Its files, and what they hold.
        result: Result<(Vec<LocalFile>, Applied), String>,
    },
    /// A part of a file of a checkpoint.
    CheckpointRead {
        /// Whose.
        shard: ShardId,
        /// Which attempt.
        attempt: u64,
        /// Which file.
        name: String,
        /// From where.
        offset: u64,
        /// The bytes.
        bytes: Result<Bytes, String>,
    },
    /// The fetched files that are whole.
    Found(BTreeSet<ObjectId>),
    /// A part of a fetched file is written.
    FetchedWritten {
        /// Which file.
        object: ObjectId,
        /// From where.
        offset: u64,
        /// Whether it is.
        result: Result<(), String>,
    },
    /// A fetched file is whole.
    FetchedFinished {
        /// Which file.
        object: ObjectId,
        /// Whether it is.
        result: Result<(), String>,
    },
    /// A tablet was made of fetched files.
    Built {
        /// The new shard.
        shard: ShardId,
        /// The tablet, and how far it is; nothing said for an empty one.
        result: Result<(Arc<dyn Tablet>, Option<Applied>), String>,
    },
    /// No tablet was made, because it cannot begin without files that were not fetched.
    Requires {
        /// The new shard.
        shard: ShardId,
        /// Which files.
        names: Vec<String>,
    },
    /// A step of an absent file is done.
    Supplied {
        /// Names the transfer.
        attempt: u64,
        /// Which part; none for the last step.
        offset: Option<u64>,
        /// Whether it is.
        result: Result<(), String>,
    },
    /// Entries were replayed.
    Replayed {
        /// The new shard.
        shard: ShardId,
        /// How far it is now.
        result: Result<Applied, ReplayError>,
    },
    /// A tablet is durable.
    Sealed {
        /// The new shard.
        shard: ShardId,
        /// Whether it is.
        result: Result<(), String>,
    },
    /// Values that nobody used for long.
    Packed {
        /// Which attempt.
        attempt: u64,
        /// They, as a segment.
        result: Result<Packed, String>,
    },
    /// The cold values of a shard were counted.
    Counted {
        /// Which attempt.
        attempt: u64,
        /// Its segments and their use.
        result: Result<Census, String>,
    },
    /// Keys outside a shard's slots were counted.
    CountedForeign {
        /// Whose.
        shard: ShardId,
        /// The entry that was applied last.
        index: u64,
        /// None where it has no such keys.
        result: Result<Option<ForeignKeys>, String>,
    },
    /// A moment of a tablet was read whole.
    Digested {
        /// Whose.
        shard: ShardId,
        /// The entry that was applied last.
        index: u64,
        /// What it held.
        result: Result<TabletDigest, String>,
    },
}

/// Has a moment digested by whoever may wait for the disk, who tells [`FilesDone::Digested`].
pub fn digest(shard: ShardId, index: u64, moment: Box<dyn TabletMoment>, tell: impl FnOnce(FilesDone) + Send + 'static) {
    moment.read(Box::new(move |read| {
        let result = TabletDigest::of(read).map_err(|error| format!("it cannot read what it holds: {error}"));
        tell(FilesDone::Digested { shard, index, result });
    }));
}

/// Does [`FilesWork::CountForeign`] on the moment's own thread.
pub fn count_foreign(
    shard: ShardId,
    slots: SlotRange,
    index: u64,
    moment: Box<dyn TabletMoment>,
    tell: impl FnOnce(FilesDone) + Send + 'static,
) {
    moment.read(Box::new(move |read| {
        let result = trim::count(&ViewReader(Box::new(read)), slots, limits::TRIM_STEP_KEYS).map_err(|error| error.to_string());
        tell(FilesDone::CountedForeign { shard, index, result });
    }));
}

/// Has a moment looked through for old values by whoever may wait for the disk, who tells [`FilesDone::Packed`].
pub fn pack(attempt: u64, (moment, search): (Box<dyn TabletMoment>, Box<Look>), tell: impl FnOnce(FilesDone) + Send + 'static) {
    moment.read(Box::new(move |read| tell(FilesDone::Packed { attempt, result: archive::pack(read, *search) })));
}

/// Does [`FilesWork::Census`] on the moment's own thread.
pub fn take_census(attempt: u64, moment: Box<dyn TabletMoment>, job: Weak<()>, tell: impl FnOnce(FilesDone) + Send + 'static) {
    moment.read(Box::new(move |read| {
        let result = Census::take(&ViewReader(Box::new(read)), || job.strong_count() > 0).map_err(|error| error.to_string());
        tell(FilesDone::Counted { attempt, result });
    }));
}

/// Does [`FilesWork::Supply`].
pub fn supply_file(attempt: u64, tablet: &dyn Tablet, name: &str, supply: Supply) -> FilesDone {
    let offset = if let Supply::Part(offset, _) = supply { Some(offset) } else { None };
    FilesDone::Supplied { attempt, offset, result: tablet.supply(name, supply).map_err(|error| error.to_string()) }
}

/// Why entries were not replayed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// An entry of the archive is missing or cannot be decoded.
    #[error("{0}")]
    Damaged(String),
    /// This node cannot write the tablet.
    #[error("{0}")]
    DiskFailed(String),
}

/// Applies archived entries to a tablet, as their shard applied them. What the parent agreed on is its own business.
pub fn replay(tablet: &Arc<dyn Tablet>, mut applied: Applied, entries: Vec<Entry>) -> Result<Applied, ReplayError> {
    let mut changes = Vec::new();
    for entry in entries {
        if entry.index <= applied.index {
            continue;
        }
        if entry.index != applied.index + 1 {
            return Err(ReplayError::Damaged(format!("entry {} follows entry {}: the log has a hole", entry.index, applied.index)));
        }
        (applied.index, applied.term) = (entry.index, entry.term);
        applied.hlc = applied.hlc.max(entry.hlc);
        // Raft's own entries have no bytes.
        if entry.payload.is_empty() {
            continue;
        }
        let decoded = LogEntry::decode(entry.payload)
            .map_err(|error| ReplayError::Damaged(format!("cannot replay entry {}: {error}", entry.index)))?;
        if let LogEntry::Commands(commands) = decoded {
            for effect in commands.effects {
                apply_effect(effect, &mut changes, &mut applied.counts);
            }
        }
    }
    changes.push(TabletChange::Put(TabletFamily::System, Bytes::from_static(APPLIED_KEY), applied.encode()));
    tablet.write(changes).map_err(|error| ReplayError::DiskFailed(error.to_string()))?;
    Ok(applied)
}

/// Makes a replayed tablet durable, without the documents that its parent agreed on.
pub fn seal(tablet: &Arc<dyn Tablet>) -> Result<(), String> {
    let forget = |kind: AgreementKind| TabletChange::Delete(TabletFamily::System, Bytes::from_static(kind.key()));
    let sealed = tablet.write(AgreementKind::ALL.map(forget).to_vec()).and_then(|()| tablet.flush());
    sealed.map_err(|error| error.to_string())
}
