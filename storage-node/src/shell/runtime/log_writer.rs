//! The thread that appends to the Raft log and syncs it.

use super::{
    clock::SystemClock,
    threads::{Fatal, HostHandle, Input},
};
use crate::host::Event;
use crossbeam_channel::Receiver;
use std::sync::Arc;
use strata_engine::log::{LogBatch, LogStore};

pub(super) struct LogWriter {
    pub(super) log: Arc<dyn LogStore>,
    pub(super) handle: HostHandle,
    pub(super) clock: SystemClock,
    pub(super) fatal: Fatal,
}

impl LogWriter {
    /// Writes batches; those that gathered during one fsync share the next.
    pub(super) fn run(self, batches: &Receiver<(LogBatch, u64)>) {
        while let Ok((mut batch, mut number)) = batches.recv() {
            while let Ok((more, last)) = batches.try_recv() {
                batch.replicas.extend(more.replicas);
                batch.sync |= more.sync;
                number = last;
            }
            let _append = tracing::trace_span!("append", number, shards = batch.replicas.len(), sync = batch.sync).entered();
            let begun = self.clock.micros();
            if let Err(error) = self.log.write(batch) {
                return self.fatal.raise(format!("cannot write to the Raft log, exiting: {error}"));
            }
            self.handle.give(Input::Event(Event::LogWritten { number, micros: self.clock.micros() - begun }));
        }
    }
}
