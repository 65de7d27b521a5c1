//! Appends to the Raft log: all replicas add to one batch, and some effects wait until it is durable.

use crate::host::{AppendId, Effect, shard::context::LoopContext};
use std::{collections::VecDeque, sync::atomic::Ordering};
use strata_base::ShardId;
use strata_engine::log::{LogBatch, ReplicaBatch};

/// The appends of a loop, numbered from 1.
pub(crate) struct Appends<T> {
    /// The next one.
    batch: LogBatch,
    /// The last one that went to the disk.
    sent: u64,
    /// The last one that is durable: `durable <= sent`.
    durable: u64,
    /// The size of the entries of each append that is sent and not durable, and their sum.
    unwritten: VecDeque<usize>,
    unwritten_bytes: usize,
    /// The ticks since an append last became durable, while another one waits.
    unsynced_ticks: u64,
    /// Effects that wait until an append is durable.
    after_write: Vec<(u64, Effect<T>)>,
}

impl<T> Appends<T> {
    pub(crate) fn new() -> Appends<T> {
        Appends {
            batch: LogBatch::default(),
            sent: 0,
            durable: 0,
            unwritten: VecDeque::new(),
            unwritten_bytes: 0,
            unsynced_ticks: 0,
            after_write: Vec::new(),
        }
    }

    pub(crate) fn tick(&mut self) {
        self.unsynced_ticks += u64::from(self.durable < self.sent);
    }

    pub(super) fn unsynced_ticks(&self) -> u64 {
        self.unsynced_ticks
    }

    pub(crate) fn sent(&self) -> u64 {
        self.sent
    }

    pub(crate) fn durable(&self) -> u64 {
        self.durable
    }

    pub(super) fn unwritten_bytes(&self) -> usize {
        self.unwritten_bytes
    }

    /// Whether the next append ends by cutting the log of this shard, as the install of a snapshot does.
    pub(super) fn ends_with_cut(&self, shard: ShardId) -> bool {
        self.batch.replicas.last().is_some_and(|batch| batch.shard == shard && batch.cut_before.is_some())
    }

    /// Holds an effect back until the next append is durable.
    pub(crate) fn after_next(&mut self, effect: Effect<T>) {
        self.after_write.push((self.sent + 1, effect));
    }
}

impl<T> LoopContext<'_, T> {
    /// Adds to the batch that this turn writes.
    pub(crate) fn append(&mut self, batch: ReplicaBatch, sync: bool) {
        self.shared.appends.batch.sync |= sync;
        self.shared.appends.batch.replicas.push(batch);
    }

    /// Hands the gathered batch to the disk.
    pub(crate) fn write_log(&mut self) {
        if self.shared.appends.batch.replicas.is_empty() {
            return;
        }
        self.shared.appends.sent += 1;
        self.shared.group_commit.write(self.shared.appends.sent);
        let batch = std::mem::take(&mut self.shared.appends.batch);
        let bytes: u64 = batch.replicas.iter().flat_map(|replica| &replica.entries).map(|entry| entry.data.len() as u64).sum();
        self.shared.appends.unwritten.push_back(bytes as usize);
        self.shared.appends.unwritten_bytes += bytes as usize;
        self.node.common.written_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.env
            .effects
            .push(Effect::WriteLog { batch, id: AppendId { shard_loop: self.shared.number, number: self.shared.appends.sent } });
    }

    /// The number that the gathered batch will have.
    pub(super) fn next_write(&self) -> u64 {
        self.shared.appends.sent + 1
    }

    /// Does something once all writes that were handed out are durable.
    pub(crate) fn once_durable(&mut self, effect: Effect<T>) {
        if self.shared.appends.durable == self.shared.appends.sent {
            self.env.effects.push(effect);
        } else {
            self.shared.appends.after_write.push((self.shared.appends.sent, effect));
        }
    }

    /// The appends up to this one are durable.
    pub(crate) fn note_durable(&mut self, number: u64) {
        let Appends { sent, durable, unwritten, unwritten_bytes, unsynced_ticks, after_write, .. } = &mut self.shared.appends;
        (*durable, *unsynced_ticks) = (number.max(*durable), 0);
        let written = unwritten.len().saturating_sub(sent.saturating_sub(*durable) as usize);
        *unwritten_bytes -= unwritten.drain(..written).sum::<usize>();
        self.shared.group_commit.written(*durable);
        self.env.effects.extend(after_write.extract_if(.., |(write, _)| *write <= *durable).map(|(_, effect)| effect));
    }
}

/// Makes one write of the appends of any loops. Also returns the last append of each loop, which is what that loop is told once it is durable.
pub fn merge_appends(appends: impl IntoIterator<Item = (AppendId, LogBatch)>) -> (LogBatch, Vec<AppendId>) {
    let (mut merged, mut last) = (LogBatch::default(), Vec::<AppendId>::new());
    for (id, batch) in appends {
        merged.replicas.extend(batch.replicas);
        merged.sync |= batch.sync;
        last.retain(|earlier| earlier.shard_loop != id.shard_loop);
        last.push(id);
    }
    (merged, last)
}
