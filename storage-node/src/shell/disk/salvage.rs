//! Makes a sound store of what is left of a damaged one, if that loses no write or a person has accepted the loss.
//!
//! ```text
//! salvage.next/   the new files, while they are made; the old ones are only read
//! salvage/        the same, complete; each start moves what is left in it into the data folder
//! damaged/<n>/    the files that were replaced, until a person removes them
//! ```
//!
//! Each shard keeps its tablet, and its entries up to the first that is lost.

use super::{
    Disk, FOUNDING_FILE, LOG_FOLDER, TABLETS_FOLDER, is_standalone,
    rebuild::Rebuild,
    survey::{Survey, record_of},
};
use crate::{
    agreement::LogEntry,
    bridge::commands_of,
    descriptor::{Descriptor, ReplicaRecord},
    host::FIRST_GENERATION,
    shell::client::cluster_settings::stored_users,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    ops::Range,
    path::{Path, PathBuf},
};
use strata_base::{Hlc, PeerId, ShardId};
use strata_engine::{
    EngineError,
    identity::Identity,
    log::{LogBatch, LogRemains, LogState, LogStore, RaftEngineLogStore, ReplicaBatch},
    tablet::RocksTabletStore,
};
use strata_kv::AllCounts;
use strata_raft_group::{HardState, Start};

const UNFINISHED: &str = "salvage.next";
const FINISHED: &str = "salvage";
/// The folder of the replaced files, within the data folder.
pub const KEPT: &str = "damaged";

const SALVAGE: &str = "cannot salvage the store";

/// What can be saved of a store.
pub struct Salvage {
    remains: LogRemains,
    shards: BTreeMap<ShardId, ShardSalvage>,
    /// The users that the node has last known, if their file can be trusted.
    users: Option<Bytes>,
}

struct ShardSalvage {
    /// None if neither the log nor the tablet says which member this was.
    record: Option<ReplicaRecord>,
    /// The index and term of an entry that its tablet has applied.
    base: (u64, u64),
    /// The entries that are kept. They include `base`, or begin right after it.
    row: Range<u64>,
    has_sound_tablet: bool,
}

impl Salvage {
    /// Reads what is left. Changes nothing.
    pub fn plan(disk: &Disk) -> Result<Salvage, EngineError> {
        let (mut remains, mut shards) = (LogRemains::read(&disk.survey.log)?, BTreeMap::new());
        let recorded = remains.shards.iter().filter(|(_, found)| record_of(&found.outline).is_some()).map(|(shard, _)| *shard);
        for shard in recorded.chain(disk.survey.tablets.keys().copied()).collect::<BTreeSet<_>>() {
            let (found, tablet) = (remains.shards.entry(shard).or_default(), disk.survey.tablets.get(&shard));
            let (state, mut record) = (tablet.and_then(|tablet| tablet.state.as_ref()), record_of(&found.outline));
            let mut base = match record {
                Some(ReplicaRecord::Here { truncated_index, truncated_term, .. }) => (truncated_index, truncated_term),
                _ => (Start::ORIGIN, Start::ORIGIN),
            };
            // The survey compares no tablet with the records of a damaged log.
            let has_sound_tablet =
                tablet.zip(state).is_some_and(|(tablet, (applied, _))| tablet.damage.is_none() && applied.index >= base.0);
            if let Some((tablet, (applied, descriptor))) = tablet.zip(state) {
                let peer = descriptor.stores.iter().find(|(_, store)| *store == disk.identity.store).map(|(peer, _)| *peer);
                // The tablet counts unless it is that of a member which has left.
                let is_current = match record {
                    Some(ReplicaRecord::Gone { peer: gone }) => peer > Some(gone),
                    Some(ReplicaRecord::Here { peer: here, .. }) => peer.is_none_or(|peer| peer >= here),
                    None => true,
                };
                if is_current {
                    base = (applied.index, applied.term);
                    let is_recorded = matches!(record, Some(ReplicaRecord::Here { generation, .. }) if generation == tablet.generation);
                    record = peer.filter(|_| !is_recorded).map(|peer| record_at(peer, tablet.generation, base)).or(record);
                }
            }
            let is_sole_voter = is_standalone(&disk.identity) || state.is_some_and(|(_, descriptor)| descriptor.stores.len() == 1);
            shards.insert(shard, ShardSalvage { record, base, row: found.row_through(base, is_sole_voter), has_sound_tablet });
        }
        let unchecked = || stored_users::load_unchecked(&disk.data_dir).filter(|_| !disk.survey.log.is_marked);
        Ok(Salvage { remains, shards, users: stored_users::load(&disk.data_dir).or_else(unchecked) })
    }

    /// Whether a shard's tablet is there, undamaged, and has applied what was cut from the log.
    pub fn has_sound_tablet(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(|salvage| salvage.has_sound_tablet)
    }

    /// Whether the users stay even if their shard has lost them.
    pub fn knows_users(&self) -> bool {
        self.users.is_some()
    }

    /// The shards that have a record or a tablet, and the last entry that each keeps.
    pub fn last_entries(&self) -> BTreeMap<ShardId, u64> {
        self.shards.iter().map(|(shard, salvage)| (*shard, salvage.row.end - 1)).collect()
    }

    /// Whether it is proven that a shard's tablet and the entries after it hold all of its writes.
    pub fn keeps_all_writes(&self, shard: ShardId) -> bool {
        let is_whole = |kept: &ShardSalvage| kept.has_sound_tablet && self.remains.shards[&shard].proven_last == Some(kept.row.end - 1);
        self.shards.get(&shard).is_some_and(is_whole)
    }

    /// Whether the kept entries of a shard reach back to where its log was cut. An archive may need all of those.
    pub fn reaches_cut(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(|kept| match record_of(&self.remains.shards[&shard].outline) {
            Some(ReplicaRecord::Here { truncated_index, .. }) => kept.row.start <= truncated_index + 1,
            _ => false,
        })
    }

    /// The number of keys after the kept entries, for each shard whose tablet opens. A damaged tablet may yield fewer.
    pub fn count_keys(&self, survey: &Survey) -> Result<BTreeMap<ShardId, u64>, EngineError> {
        let mut counts: BTreeMap<ShardId, AllCounts> =
            survey.tablets.iter().filter_map(|(shard, tablet)| Some((*shard, tablet.state.as_ref()?.0.counts))).collect();
        let counted = self.shards.iter().filter(|(shard, _)| counts.contains_key(*shard));
        let unapplied = counted.map(|(shard, kept)| (*shard, kept.base.0 + 1..kept.row.end)).collect();
        self.remains.visit(unapplied, |entries| {
            for (shard, entry) in entries {
                if let (Ok(LogEntry::Commands(commands)), Some(count)) = (LogEntry::decode(commands_of(&entry)), counts.get_mut(&shard)) {
                    commands.effects.iter().for_each(|effect| count.apply(effect));
                }
            }
            Ok(())
        })?;
        Ok(counts.into_iter().map(|(shard, count)| (shard, count.total().keys)).collect())
    }

    /// What a damaged log costs, as a phrase.
    pub fn log_loss(&self) -> String {
        match self.shards.iter().map(|(id, shard)| self.remains.shards[id].terms.range(shard.row.end..).count()).sum::<usize>() {
            0 => "all writes that only the damaged or missing part of the log held".to_owned(),
            lost => format!("the writes in the damaged part of the log, and {lost} later log entries, each of which can hold many writes"),
        }
    }

    /// Gives the store a new log. Its tablets stay as they are, since they must equal those of other members and of the archive.
    pub fn replace_log(self, disk: &mut Disk) -> Result<(), EngineError> {
        let (folder, log) = self.copy_log(disk)?;
        let mut replicas = Vec::new();
        for (&shard, ShardSalvage { record, base, row, .. }) in &self.shards {
            let found = &self.remains.shards[&shard];
            let term_of = |index| if index == base.0 { base.1 } else { found.terms[&index] };
            let mut batch = ReplicaBatch { shard, cut_before: Some(row.end), ..ReplicaBatch::default() };
            let mut record = *record;
            if let Some(ReplicaRecord::Here { truncated_index, truncated_term, archived_index, .. }) = &mut record {
                // The archive may still need applied entries.
                if !(row.start - 1..=base.0).contains(truncated_index) {
                    *truncated_index = row.start.min(base.0);
                    *truncated_term = term_of(*truncated_index);
                }
                *archived_index = (row.end - 1).min(*archived_index);
                let stored = found.outline.states.get(&LogState::HardState).and_then(|bytes| HardState::decode(bytes));
                let term = term_of(row.end - 1);
                let vote = stored.filter(|stored| stored.term >= term).unwrap_or(HardState { term, ..HardState::default() });
                batch.states.push((LogState::HardState, HardState { commit: base.0, ..vote }.encode()));
                for state in [LogState::Diverged, LogState::Anchor, LogState::Promised] {
                    batch.states.extend(found.outline.states.get(&state).map(|bytes| (state, Bytes::copy_from_slice(bytes))));
                }
                batch.cut_before = Some(*truncated_index + 1);
            }
            match record {
                Some(record) => batch.states.push((LogState::Replica, record.encode())),
                // The host would delete this tablet.
                None => set_aside(&folder, &Path::new(TABLETS_FOLDER).join(shard.to_string()))?,
            }
            replicas.push(batch);
        }
        commit(disk, log, replicas)
    }

    /// Gives a standalone node new tablets with these descriptors, an empty log, and this identity.
    pub fn replace_store(self, disk: &mut Disk, identity: Identity, shards: Vec<Descriptor>, tie: BucketTie) -> Result<(), EngineError> {
        let (folder, log) = self.copy_log(disk)?;
        let (new, mut replicas) = (RocksTabletStore::new(&folder.join(TABLETS_FOLDER), disk.settings)?, Vec::new());
        let (users, scratch) = (self.users.as_deref(), folder.join("scratch"));
        for descriptor in &shards {
            let shard = descriptor.shard;
            let Some(ShardSalvage { base, row, .. }) = self.shards.get(&shard) else { continue };
            let rebuild = Rebuild { descriptor, log: &log, base: *base, row: row.clone(), users, tie, scratch: &scratch };
            let applied = rebuild.run(&disk.tablets, disk.survey.tablets.get(&shard), &new)?;
            let record = record_at(descriptor.voters[0], FIRST_GENERATION, (applied.index, applied.term));
            let hard_state = HardState { term: applied.term, vote: 0, commit: applied.index };
            let states = vec![(LogState::Replica, record.encode()), (LogState::HardState, hard_state.encode())];
            replicas.push(ReplicaBatch { shard, cut_before: Some(row.end), states, ..ReplicaBatch::default() });
        }
        remove_folder(&scratch)?;
        if users.is_none() {
            set_aside(&folder, Path::new(stored_users::TEXT))?;
        }
        if tie != BucketTie::Kept {
            set_aside(&folder, Path::new(FOUNDING_FILE))?;
        }
        identity.store(&folder)?;
        disk.identity = identity;
        commit(disk, log, replicas)
    }

    fn copy_log(&self, disk: &Disk) -> Result<(PathBuf, RaftEngineLogStore), EngineError> {
        let folder = disk.data_dir.join(UNFINISHED);
        fs::create_dir(&folder).map_err(EngineError::at(SALVAGE, &folder))?;
        let log = RaftEngineLogStore::open(&folder.join(LOG_FOLDER), disk.log_bytes)?;
        self.remains.copy(self.shards.iter().map(|(shard, salvage)| (*shard, salvage.row.clone())).collect(), &log)?;
        Ok((folder, log))
    }
}

/// What becomes of the file that ties a salvaged folder to its bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketTie {
    /// A scratch copy goes on reading its source.
    Kept,
    /// The folder leaves its archive, if it has one.
    Left,
    /// The file is damaged, so nothing cold can be read any more.
    Lost,
}

fn record_at(peer: PeerId, generation: u64, (truncated_index, truncated_term): (u64, u64)) -> ReplicaRecord {
    ReplicaRecord::Here { peer, generation, truncated_index, truncated_term, archived_index: 0, archived_hlc: Hlc::ZERO }
}

/// Has a path of the data folder moved away without a replacement: by an empty file of its name, with `+` for `/`.
fn set_aside(folder: &Path, path: &Path) -> Result<(), EngineError> {
    fs::write(folder.join(path.to_string_lossy().replace('/', "+")), "").map_err(EngineError::at(SALVAGE, folder))
}

/// Writes the last batch of the new log, and puts the new files in place.
fn commit(disk: &mut Disk, log: RaftEngineLogStore, replicas: Vec<ReplicaBatch>) -> Result<(), EngineError> {
    log.write(LogBatch { replicas, sync: true }).and_then(|()| log.close())?;
    drop(log);
    let data_dir = &disk.data_dir;
    let commit = || {
        fs::create_dir_all(data_dir.join(KEPT).join((count(data_dir) + 1).to_string()))?;
        [KEPT, UNFINISHED].into_iter().try_for_each(|name| sync(&data_dir.join(name)))?;
        rename(&data_dir.join(UNFINISHED), &data_dir.join(FINISHED))
    };
    commit().map_err(EngineError::at(SALVAGE, data_dir))?;
    finish(data_dir)?;
    disk.survey = Survey::take(data_dir, &disk.identity, &disk.tablets)?;
    Ok(())
}

/// The number of the last salvage whose old files are still kept.
pub fn count(data_dir: &Path) -> u64 {
    let kept = fs::read_dir(data_dir.join(KEPT)).into_iter().flatten().flatten();
    kept.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).max().unwrap_or(0)
}

/// Completes a salvage whose files were all made, and forgets any other.
pub(super) fn finish(data_dir: &Path) -> Result<(), EngineError> {
    remove_folder(&data_dir.join(UNFINISHED))?;
    let (new, kept) = (data_dir.join(FINISHED), data_dir.join(KEPT).join(count(data_dir).max(1).to_string()));
    // This may be somebody else's folder. The mark of a new log is in one of two places.
    if !new.exists() || ![new.as_path(), data_dir].iter().any(|folder| folder.join(LOG_FOLDER).with_extension("mark").exists()) {
        return Ok(());
    }
    let swap = || {
        fs::create_dir_all(&kept)?;
        for entry in fs::read_dir(&new)?.collect::<io::Result<Vec<_>>>()? {
            let (old, found) = (data_dir.join(entry.file_name().to_string_lossy().replace('+', "/")), entry.metadata()?);
            if fs::exists(&old)? {
                rename(&old, &kept.join(entry.file_name()))?;
            }
            if found.is_file() && found.len() == 0 { fs::remove_file(entry.path())? } else { rename(&entry.path(), &old)? }
        }
        fs::remove_dir(&new).and_then(|()| sync(data_dir))
    };
    swap().map_err(EngineError::at(SALVAGE, data_dir))?;
    tracing::warn!("the store was salvaged; its old files take space in {} until you remove them", kept.display());
    Ok(())
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    [to, from].into_iter().filter_map(Path::parent).try_for_each(sync)
}

fn sync(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

fn remove_folder(folder: &Path) -> Result<(), EngineError> {
    if folder.exists() { fs::remove_dir_all(folder).map_err(EngineError::at(SALVAGE, folder)) } else { Ok(()) }
}
