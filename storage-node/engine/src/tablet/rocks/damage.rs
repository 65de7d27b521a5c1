//! Keeps a damaged tablet usable, and remembers its damage across restarts.
//!
//! RocksDB refuses all writes once a compaction has met a bad block. That would turn one bad block of the last copy into an outage of its shard. The
//! failed compaction has changed nothing, so its error is withdrawn, and the tablet goes on without compactions.

use super::{RocksTablet, RocksTabletStore, sync_folder};
use crate::{
    EngineError,
    tablet::{DamageMark, TabletFamily},
};
use rocksdb::{
    ErrorKind, Options,
    event_listener::{DBBackgroundErrorReason, EventListener, MutableStatus},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// Lies in the folder of a damaged tablet, and holds the reason. Only its presence decides anything.
const MARKER: &str = "DAMAGED";

/// What is known of the damage in one tablet.
#[derive(Default)]
pub(super) struct Damage {
    pub(super) mark: DamageMark,
    /// Empty for a tablet that is open only for reading.
    folder: PathBuf,
    has_marker: AtomicBool,
    has_failed_compaction: AtomicBool,
    has_paused_compactions: AtomicBool,
}

impl Damage {
    /// Reads the marker of the tablet that is about to be opened with `options`, and listens to its compactions.
    pub(super) fn watch(folder: &Path, options: &mut Options, is_complete: bool) -> Arc<Damage> {
        let (damage, marker) = (Arc::new(Damage { folder: folder.to_owned(), ..Damage::default() }), folder.join(MARKER));
        if marker.exists() {
            let reason = fs::read_to_string(&marker).ok().filter(|reason| !reason.is_empty());
            damage.mark.note(reason.unwrap_or_else(|| format!("{} exists", marker.display())));
            damage.has_marker.store(true, Relaxed);
            // Files may have piled up during a pause. Resuming allows for them, whereas opening would stall writes.
            options.set_disable_auto_compactions(true);
            damage.has_paused_compactions.store(is_complete, Relaxed);
        }
        options.add_event_listener(Listener(damage.clone()));
        damage
    }

    pub(super) fn is_watched(&self) -> bool {
        !self.folder.as_os_str().is_empty()
    }

    /// Converts an error of RocksDB, and notes it if it means damage.
    pub(super) fn failed(&self, doing: &'static str, error: &rocksdb::Error) -> EngineError {
        // The errors of blob files name no path.
        let reason = if error.as_ref().contains('/') || !self.is_watched() {
            error.to_string()
        } else {
            format!("{error} {} {}", DamageMark::UNKNOWN_FILE, self.folder.display())
        };
        let failed = EngineError::Failed { doing, reason };
        if is_damage(error) {
            self.mark.note(failed.to_string());
        }
        failed
    }

    pub(super) fn stops_compactions(&self) -> bool {
        self.has_failed_compaction.load(Relaxed)
    }

    fn store_marker(&self, reason: Option<&str>) -> Result<(), EngineError> {
        if self.has_marker.load(Relaxed) == reason.is_some() {
            return Ok(());
        }
        let marker = self.folder.join(MARKER);
        match reason.map_or_else(|| fs::remove_file(&marker), |reason| fs::write(&marker, reason)) {
            Ok(()) => sync_folder(&self.folder)?,
            // The tablet was replaced meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(EngineError::failed("cannot record the damage of a tablet")(error)),
        }
        self.has_marker.store(reason.is_some(), Relaxed);
        Ok(())
    }
}

fn is_damage(error: &rocksdb::Error) -> bool {
    match error.kind() {
        ErrorKind::Corruption => true,
        ErrorKind::IOError => !DamageMark::is_shortage(error.as_ref()),
        _ => false,
    }
}

struct Listener(Arc<Damage>);

impl EventListener for Listener {
    fn on_background_error(&self, reason: DBBackgroundErrorReason, status: MutableStatus) {
        if let (DBBackgroundErrorReason::KCompaction, Err(error)) = (reason, status.result())
            && is_damage(error)
        {
            self.0.failed("cannot compact a tablet", error);
            self.0.has_failed_compaction.store(true, Relaxed);
            status.reset();
        }
    }
}

impl RocksTabletStore {
    /// Brings the markers and the compactions of all tablets in line with their damage marks. To be called regularly. Waits for the disk.
    pub fn record_damage(&self) -> Result<(), EngineError> {
        let tablets = self.open_tablets.list().into_iter().filter_map(|tablet| tablet.upgrade());
        tablets.map(|tablet| tablet.record_damage()).fold(Ok(()), Result::and)
    }
}

impl RocksTablet {
    fn record_damage(&self) -> Result<(), EngineError> {
        let (damage, reason) = (&self.damage, self.damage.mark.reason());
        let stored = damage.store_marker(reason.as_deref());
        damage.has_failed_compaction.fetch_and(reason.is_some(), Relaxed);
        let pauses = damage.stops_compactions();
        if pauses != damage.has_paused_compactions.load(Relaxed) {
            if pauses { self.pause_compactions() } else { self.resume_compactions() }?;
            damage.has_paused_compactions.store(pauses, Relaxed);
        }
        stored
    }

    /// RocksDB would repeat the failed compaction every second, and in the end stall writes for it.
    fn pause_compactions(&self) -> Result<(), EngineError> {
        let pause = |family| self.db.set_options_cf(self.family(family), &[("disable_auto_compactions", "true")]);
        TabletFamily::ALL.into_iter().try_for_each(pause).map_err(EngineError::failed("cannot pause compactions"))
    }
}
