//! A snapshot of a tablet that is read later.

use super::{AtOnce, RocksTablet};
use crate::{
    EngineError,
    tablet::{Access, MomentReader, TabletMoment},
};
use std::{
    sync::{
        Arc,
        mpsc::{SyncSender, sync_channel},
    },
    thread::Builder,
};

/// A moment that nobody reads yet. A snapshot borrows its database, so a thread owns both.
pub(super) struct HeldMoment {
    /// The thread ends when nobody can ask it to read any more.
    reader: SyncSender<MomentReader>,
}

impl HeldMoment {
    pub(super) fn of(tablet: Arc<RocksTablet>, access: Access) -> Result<HeldMoment, EngineError> {
        let (reader, given) = sync_channel::<MomentReader>(1);
        let (holds, is_held) = sync_channel(1);
        let hold = move || {
            let snapshot = tablet.db.snapshot();
            let moment = AtOnce { tablet: &tablet, snapshot, is_in_memory: false, access };
            if holds.send(()).is_ok() {
                given.iter().for_each(|read| read(&moment));
            }
        };
        let held = Builder::new().name("moment".to_owned()).spawn(hold).map_err(EngineError::failed("cannot start a thread"))?;
        // Not joined: it ends with its last reading.
        drop(held);
        is_held.recv().map_err(EngineError::failed("cannot hold a moment of a tablet"))?;
        Ok(HeldMoment { reader })
    }
}

impl TabletMoment for HeldMoment {
    fn read(&self, reader: MomentReader) {
        // The thread waits for just this.
        let _ = self.reader.send(reader);
    }
}
