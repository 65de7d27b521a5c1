//! The thread that appends to the Raft log and syncs it, for all shard loops.

use super::{
    clock::SystemClock,
    threads::{Fatal, Inboxes},
};
use crate::host::{AppendId, Event, merge_appends};
use crossbeam_channel::Receiver;
use std::sync::Arc;
use strata_engine::log::{LogBatch, LogStore, sync_history::write_counted};

pub(super) struct LogWriter {
    pub(super) log: Arc<dyn LogStore>,
    pub(super) inboxes: Arc<Inboxes>,
    pub(super) clock: SystemClock,
    pub(super) fatal: Fatal,
}

impl LogWriter {
    /// Writes batches; those that gathered during one fsync share the next. After a failure no loop hears of any append.
    pub(super) fn run(self, appends: &Receiver<(AppendId, LogBatch)>) {
        while let Ok(first) = appends.recv() {
            let (batch, last) = merge_appends(std::iter::once(first).chain(appends.try_iter()));
            let _append = tracing::trace_span!("append", loops = last.len(), shards = batch.replicas.len(), sync = batch.sync).entered();
            let (begun, is_synced) = (self.clock.micros(), batch.sync);
            if let Err(error) = write_counted(&*self.log, batch) {
                return self.fatal.raise(format!("cannot write to the Raft log, exiting: {error}"));
            }
            if is_synced {
                self.inboxes.offer(Event::Synced { micros: self.clock.micros() - begun }, drop);
            }
            last.into_iter().for_each(|id| self.inboxes.reply(Event::LogWritten(id)));
        }
    }
}
