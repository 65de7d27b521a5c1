//! Opens a node's data folder.
//!
//! ```text
//! lock ─► survey, which only reads ─┬─ sound ────────────────────► the log and the tablets are opened
//!                                   ├─ a tablet is damaged ──────► likewise, but that tablet stays closed
//!                                   └─ the log or identity is ───► quarantine, until the store is discarded or salvaged
//! ```
//!
//! A standalone node has no other copy, so it refuses damage that may cost a write, unless the loss is accepted (`cli/standalone/damage.rs`).

mod rebuild;
pub mod salvage;
pub mod survey;

use super::{client::cluster_settings::stored_users, integrity::restart, runtime::clock::SystemClock};
use crate::{
    config::{Config, STANDALONE},
    host::{Restart, Stores},
    limits,
    sizing::Sizes,
};
use salvage::Salvage;
use std::{
    error::Error,
    fs::{self, File},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use strata_archive::format::documents::Document;
use strata_base::StoreId;
use strata_engine::{
    EngineError,
    identity::Identity,
    log::{Compression, RaftEngineLogStore, sync_history::SyncHistory},
    small_file,
    tablet::{RocksSettings, RocksTabletStore},
};
use strata_founding::Founding;
use survey::Survey;

type Failure = Box<dyn Error + Send + Sync>;

/// Names within the data folder.
const LOG_FOLDER: &str = "log";
const TABLETS_FOLDER: &str = "tablets";
/// Only a standalone node with a bucket has this file.
pub const FOUNDING_FILE: &str = "founding.json";

/// How often the mark of the log is made durable.
const MARK_PERIOD: Duration = Duration::from_secs(1);

/// With less memory, in bytes, the log is not compressed: raft-engine would reserve three times the size of a batch.
const COMPRESSING_MEMORY_BYTES_MIN: u64 = 256 << 20;

/// A data folder that no other process uses.
pub struct Disk {
    /// That of a new store if the folder's own is lost.
    pub identity: Identity,
    /// Whether it holds a scratch copy, whose node must not write to the bucket.
    pub is_scratch: bool,
    /// What it holds.
    pub survey: Survey,
    /// The node's clocks.
    pub clock: SystemClock,
    data_dir: PathBuf,
    tablets: RocksTabletStore,
    settings: RocksSettings,
    log_bytes: u64,
    lock: File,
}

/// What a running node keeps of its disk.
pub struct OpenDisk {
    /// The tablets.
    pub tablets: Arc<RocksTabletStore>,
    /// None in quarantine.
    log: Option<Arc<RaftEngineLogStore>>,
    _lock: File,
}

impl Disk {
    /// Locks and surveys the data folder. An empty one becomes the store `new_store`. One that is refused or damaged stays as it was.
    pub fn survey(config: &Config, sizes: &Sizes, clock: SystemClock, new_store: StoreId) -> Result<Disk, Failure> {
        let (data_dir, folder) = (config.data_dir.clone(), config.data_dir.display());
        let lock = lock(&data_dir)?;
        if restart::requested(&data_dir)? == Some(Restart::Discard) {
            tracing::warn!(data = %folder, "discarding the quarantined store");
            restart::discard(&data_dir).map_err(|error| format!("cannot empty the data folder {folder}: {error}; replace the volume"))?;
        }
        salvage::finish(&data_dir)?;
        let found = match Identity::find(&data_dir).transpose() {
            None => {
                Identity::new(new_store).store(&data_dir).map_err(|error| format!("cannot write to the data folder {folder}: {error}"))?;
                tracing::info!(store = %new_store, data = %folder, "initialized new store");
                Ok((Identity::new(new_store), None))
            }
            Some(Err(error @ EngineError::Failed { .. })) => return Err(error.into()),
            Some(found) => found,
        };
        let identity = found.as_ref().map_or_else(|_| Identity::new(new_store), |(identity, _)| identity.clone());
        RocksTabletStore::check_format(&data_dir.join(TABLETS_FOLDER))
            .map_err(|error| format!("the data folder {folder} was not changed: {error}"))?;
        identity.membership.as_ref().and_then(|membership| config.refuse_disk_of(&membership.cluster)).map_or(Ok(()), Err)?;
        let settings = RocksSettings {
            block_cache_bytes: sizes.plan.block_cache_bytes_max,
            write_buffer_bytes: sizes.budgets.write_buffer_bytes,
            open_files: sizes.tablet_files,
            direct_io: config.limits.direct_io,
        };
        let tablets = RocksTabletStore::new(&data_dir.join(TABLETS_FOLDER), settings)?.within_memory(sizes.plan.limit_bytes);
        let tablets = tablets.with_compaction_rate(config.limits.compaction_bytes_per_second);
        if let Some(bytes_per_second) = config.limits.compaction_bytes_per_second {
            tracing::info!(bytes_per_second, "the rate of flushes and compactions is limited");
        }
        let mut survey = Survey::take(&data_dir, &identity, &tablets)?;
        // An older build changes STORE without its copy, and leaves the mark behind too.
        survey.identity_damage = found.map_or_else(Some, |(_, damage)| damage.filter(|_| !survey.log.is_marked && !survey.log.is_new));
        Ok(Disk { identity, is_scratch: false, survey, clock, data_dir, tablets, settings, log_bytes: sizes.budgets.log_bytes, lock })
    }

    /// Reads every table file and blob file, and adds their damage to the survey.
    pub fn verify_tablets(&mut self) {
        self.survey.verify_tablets(&self.tablets);
    }

    /// Opens the log and the tablets, or quarantines the store.
    pub fn open(mut self, sizes: &Sizes) -> Result<(Stores, OpenDisk), Failure> {
        let requested = restart::requested(&self.data_dir)?;
        let accepts_loss = requested == Some(Restart::AcceptLoss);
        let obstacle = if accepts_loss { self.salvage_log()? } else { None };
        let opened = match (requested, self.survey.store_damage()) {
            (Some(Restart::Quarantine(reason)), _) => Err(reason),
            (_, Some(damage)) => Err(match obstacle {
                Some(error) => format!("{damage}; the salvage has failed: {error}"),
                None => damage.to_string(),
            }),
            (_, None) => match self.open_log(sizes) {
                Err(damage @ EngineError::Damaged { .. }) if !is_standalone(&self.identity) => Err(damage.to_string()),
                log => Ok(Arc::new(log?)),
            },
        };
        if accepts_loss {
            if let Ok(log) = &opened {
                SyncHistory::reset(&**log, self.clock.now().wall_ms)?;
            }
            // Also after a failure: the marker would accept the next loss unasked.
            restart::clear(&self.data_dir)?;
        }
        if opened.is_ok() {
            self.identity.quarantined = false;
            Identity::set_quarantined(&self.data_dir, false)?;
        } else if self.survey.identity_damage.is_none() {
            restart::lock_out_older_builds(&self.data_dir);
        }
        for (shard, tablet) in self.survey.tablets {
            tablet.damage.into_iter().for_each(|damage| self.tablets.refuse(shard, tablet.generation, damage));
        }
        let disk = OpenDisk { tablets: Arc::new(self.tablets), log: opened.clone().ok(), _lock: self.lock };
        match opened {
            Ok(log) => Ok((Stores { log, tablets: disk.tablets.clone(), identity: self.identity, quarantine: None }, disk)),
            Err(mut reason) => {
                if !self.identity.diverged.is_empty() {
                    reason += "; it may have the only copy of some writes, and keeps its files until you delete its volume";
                }
                tracing::error!("the store is quarantined: {reason}");
                Ok((Stores::quarantined(self.identity, reason), disk))
            }
        }
    }

    /// Replaces a damaged log. Returns the cause if that fails with the old files in place: the node must then run, to take other orders.
    fn salvage_log(&mut self) -> Result<Option<EngineError>, EngineError> {
        if self.survey.identity_damage.is_some() {
            tracing::error!("a store without its identity cannot go on: discard it");
        } else if self.survey.log.damage.is_some() {
            let earlier = salvage::count(&self.data_dir);
            let plan = Salvage::plan(self).inspect(|plan| tracing::warn!("accepting the loss of {}", plan.log_loss()));
            match plan.and_then(|plan| plan.replace_log(self)) {
                Err(error) if salvage::count(&self.data_dir) == earlier => return salvage::finish(&self.data_dir).map(|()| Some(error)),
                replaced => replaced?,
            }
        }
        Ok(None)
    }

    fn open_log(&self, sizes: &Sizes) -> Result<RaftEngineLogStore, EngineError> {
        let (check, tablets) = (&self.survey.log, self.data_dir.join(TABLETS_FOLDER));
        // Before the mark vouches for the copy.
        repair_identity(&self.data_dir)?;
        if !check.is_marked && self.identity.membership.is_some() && !is_standalone(&self.identity) {
            // After an upgrade the node must serve its shards even while the one with the users is down.
            stored_users::adopt(&self.data_dir).map_err(EngineError::at("cannot store the users", &self.data_dir))?;
        }
        for path in &check.lost_marks {
            let remains = if check.is_marked { "its other copy counts" } else { "a loss at the end of the log would go unnoticed" };
            tracing::warn!("{} is damaged or missing, and is written anew: {remains}", path.display());
        }
        fs::create_dir_all(&tablets).map_err(EngineError::at("cannot create the folder of the tablets", &tablets))?;
        let compression = if sizes.plan.limit_bytes < COMPRESSING_MEMORY_BYTES_MIN {
            Compression::Off
        } else if sizes.loops <= limits::COMPRESSING_LOOPS_MAX {
            Compression::Usual
        } else {
            Compression::OnlyLarge
        };
        let log = RaftEngineLogStore::open_checked(check, self.log_bytes, compression)?.within_memory(sizes.plan.limit_bytes);
        log.torn_writes().iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok(log)
    }
}

impl OpenDisk {
    /// Syncs the mark of the log regularly. Ends only if that fails, or in quarantine.
    pub fn keep_mark(&self) -> impl Future<Output = Result<(), Failure>> + use<> {
        let log = self.log.clone();
        async move {
            let mut ticks = tokio::time::interval(MARK_PERIOD);
            ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
            while let Some(log) = log.clone() {
                ticks.tick().await;
                tokio::task::spawn_blocking(move || log.sync_mark()).await??;
            }
            Ok(())
        }
    }

    /// Closes the log. If that fails or takes too long, the next start is one after a crash.
    pub async fn close(&self) {
        let Some(log) = self.log.clone() else { return };
        let closing = tokio::task::spawn_blocking(move || log.close());
        match tokio::time::timeout(2 * MARK_PERIOD, closing).await {
            Ok(Ok(Ok(()))) => {}
            Ok(Ok(Err(error))) => tracing::warn!("{error}"),
            _ => tracing::warn!("the log was not closed in time"),
        }
    }
}

fn is_standalone(identity: &Identity) -> bool {
    identity.membership.as_ref().is_some_and(|membership| membership.cluster == STANDALONE)
}

fn lock(data_dir: &Path) -> Result<File, String> {
    let folder = data_dir.display();
    fs::create_dir_all(data_dir)
        .map_err(|error| format!("cannot create the data folder {folder}: {error}; choose a folder that this user can write to"))?;
    let lock = File::open(data_dir).map_err(|error| format!("cannot open the data folder {folder}: {error}"))?;
    rustix::fs::access(data_dir, rustix::fs::Access::WRITE_OK)
        .map_err(|error| format!("cannot write to the data folder {folder}: {error}; run the node as the user that owns the folder"))?;
    lock.try_lock().map_err(|_| format!("another process uses the data folder {folder}: stop it, or choose another folder"))?;
    Ok(lock)
}

fn repair_identity(data_dir: &Path) -> Result<(), EngineError> {
    Identity::repair(data_dir)?.into_iter().for_each(|damage| tracing::warn!("{damage}; it was repaired from its other copy"));
    Ok(())
}

/// Reads the founding of a standalone node. One that archives must have it.
pub fn read_founding(data_dir: &Path, identity: &Identity) -> Result<Option<Founding>, EngineError> {
    let path = data_dir.join(FOUNDING_FILE);
    let is_required = !identity.archive.is_null() && is_standalone(identity);
    match small_file::read(&path).map_err(EngineError::at("cannot read the founding", &path))? {
        Some(bytes) => Founding::decode(&bytes).map(Some).map_err(|error| EngineError::damaged(&path, error)),
        None if is_required => Err(EngineError::damaged(data_dir, format!("it is archived, but its {FOUNDING_FILE} is gone"))),
        None => Ok(None),
    }
}

/// Reads the small files of a running node past the page cache. The identity and the users are repaired; an error is damage that stays.
pub fn verify_small_files(data_dir: &Path) -> Result<(), EngineError> {
    stored_users::uncache(data_dir);
    repair_identity(data_dir)?;
    Identity::load(data_dir)?.map_or(Ok(()), |identity| read_founding(data_dir, &identity).map(drop))
}
