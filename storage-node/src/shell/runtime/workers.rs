//! The worker that flushes, opens and removes tablets, purges the Raft log, and measures the disk.

use super::{resources::disk_bytes, retired_tablets::RetiredTablets, threads::HostHandle};
use crate::{
    host::{Event, Making},
    shell::peer::snapshot,
};
use crossbeam_channel::Receiver;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, atomic::Ordering},
};
use strata_base::ShardId;
use strata_engine::{
    log::{LogStore, sync_history::SyncHistory},
    tablet::{Tablet, TabletStore},
};

/// Work that takes long.
pub(super) enum Slow {
    Flush { shard: ShardId, generation: u64, applied: u64, tablet: Arc<dyn Tablet> },
    Retain { shard: ShardId, keep: Option<u64>, closes: Option<Arc<dyn Tablet>> },
    Make(Box<Making>),
    Purge,
    StoreSyncHistory(SyncHistory),
}

pub(super) struct SlowWorker {
    pub(super) log: Arc<dyn LogStore>,
    pub(super) tablets: Arc<dyn TabletStore>,
    pub(super) handle: HostHandle,
    pub(super) data_dir: PathBuf,
}

impl SlowWorker {
    pub(super) fn run(self, work: &Receiver<Slow>) {
        let mut retired = RetiredTablets::default();
        while let Ok(slow) = work.recv() {
            // Purges come by the tick, so this runs on an idle node, too.
            retired.close_unused();
            match slow {
                Slow::Flush { shard, generation, applied, tablet } => {
                    let flushed = tablet.flush();
                    if let Err(error) = &flushed {
                        tracing::error!(%shard, %error, "cannot flush tablet");
                    }
                    let applied = flushed.map(|()| applied).map_err(|error| error.to_string());
                    self.handle.give(Event::Flushed { shard, generation, applied });
                }
                Slow::Retain { shard, keep, closes } => {
                    closes.into_iter().for_each(|tablet| retired.retire(tablet));
                    if let Err(error) = self.tablets.retain(shard, keep) {
                        tracing::warn!(%shard, %error, "cannot remove old tablet");
                    }
                }
                Slow::Make(making) => self.handle.give(Event::Made(Box::new(making.perform(&*self.tablets)))),
                Slow::Purge => self.purge(),
                Slow::StoreSyncHistory(history) => {
                    // The log then fails the next append too, which ends the process.
                    if let Some(error) = history.store(&*self.log).err().filter(|_| !self.handle.is_log_closed.load(Ordering::SeqCst)) {
                        tracing::error!(%error, "cannot store the sync history");
                    }
                }
            }
        }
    }

    fn purge(&self) {
        match self.log.purge() {
            Ok(late) => self.handle.give(Event::Purged { late, disk_bytes: self.log.disk_bytes() }),
            Err(_) if self.handle.is_log_closed.load(Ordering::SeqCst) => {}
            Err(error) => tracing::warn!(%error, "cannot purge the Raft log"),
        }
        look_at_disk(&self.handle, &self.data_dir);
        snapshot::sweep(&self.data_dir.join(snapshot::INCOMING), self.handle.clock.now().wall_ms);
    }
}

/// Tells the host how much room there is.
pub(super) fn look_at_disk(host: &HostHandle, data_dir: &Path) {
    if let Some((total_bytes, free_bytes)) = disk_bytes(data_dir) {
        host.give(Event::Disk { total_bytes, free_bytes });
    }
}
