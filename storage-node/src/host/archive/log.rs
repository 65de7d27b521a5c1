//! The log archive: feeds it the committed entries of led shards, from memory or from the Raft log, and tells replicas what is archived.

mod copy;
pub(super) mod recovery;

use super::{Archiver, context::ArchiveContext, object_calls::Requester, split::upload_limit};
use crate::{
    agreement::LogEntry,
    host::{mail::message::Task, shard::ReplicaStatus},
    limits,
};
use strata_archive::{
    Entry,
    write::log::{ArchiveEffect, ArchiveEvent, Position, Pressure},
};
use strata_base::{Hlc, ShardId};

/// A log read that the archive waits for.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogWanted {
    shard: ShardId,
    from: u64,
    to: u64,
    bytes_max: u64,
}

impl Archiver {
    /// This node leads a shard from now on.
    pub(super) fn tell_lead(&mut self, replica: &ReplicaStatus) {
        self.tell(replica.lead_event(&self.state));
        replica.anchor.into_iter().for_each(|object| self.tell(ArchiveEvent::Anchor { shard: replica.shard, object }));
    }

    pub(super) fn step_archive<T>(&mut self, cx: &mut ArchiveContext<'_, T>, event: ArchiveEvent) {
        let now_ms = cx.env.now_ms;
        let Some(open) = &mut self.open else { return };
        if matches!(event, ArchiveEvent::Tick | ArchiveEvent::Anchor { .. }) {
            open.archive.note_peers(cx.node.nodes.iter().filter_map(|node| self.lives.get(&node.store).copied()).collect());
            let ends = cx.shards.statuses().map(|replica| replica.applied.hlc.max(replica.archived.hlc));
            open.archive.note_log_hlc(ends.max().unwrap_or_default());
        }
        let hold = |replica: &ReplicaStatus| open.archive.hold_after(replica.shard, upload_limit(replica, cx.node.routes.catalog()));
        match &event {
            ArchiveEvent::Committed { shard, .. } | ArchiveEvent::LogRead { shard, .. } => {
                cx.shards.status(*shard).into_iter().for_each(hold)
            }
            ArchiveEvent::Tick => cx.shards.statuses().for_each(hold),
            _ => {}
        }
        let effects = open.archive.step(now_ms, event);
        let anchor = open.archive.last_object();
        for effect in effects {
            match effect {
                ArchiveEffect::Call(call) => self.call(cx, Requester::Archive, call),
                ArchiveEffect::ReadLog { shard, from, to, bytes_max } => {
                    if let Some(open) = self.open() {
                        open.wanted.push(LogWanted { shard, from, to, bytes_max });
                    }
                }
                ArchiveEffect::Archived { shard, position, .. } => cx.give(shard, Task::Archived(position, anchor)),
                ArchiveEffect::NeedCheckpoint { shard, above } => self.force_checkpoint(shard, above),
                ArchiveEffect::Released { shard, index } => cx.give(shard, Task::Released(index)),
                ArchiveEffect::Pressure(pressure) => {
                    self.state.refuses_writes = pressure == Pressure::RefuseWrites;
                    cx.env.post.publish_state();
                }
            }
        }
    }

    /// Uploads what a led shard has applied, without waiting for the flush interval.
    pub(super) fn flush_log<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) {
        if let Some(replica) = cx.shards.status(shard) {
            self.step_archive(cx, ArchiveEvent::Flush { shard, index: replica.applied.index });
        }
    }

    /// Reads from the log what the archive asked for. What is not on disk yet is tried again in the next turn.
    pub(super) fn read_log_for_archive<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        for _ in 0..limits::ARCHIVE_READS_PER_TURN {
            let Some(open) = self.open() else { return };
            // Every led shard may have asked while there was room.
            if open.wanted.is_empty() || open.archive.buffer_room() == 0 {
                return;
            }
            let wanted = open.wanted.remove(0);
            let Some(replica) = cx.shards.status(wanted.shard) else { continue };
            // The status may be ahead of the mail. Entries that are archived already would get the HLC of the last such entry.
            if wanted.from <= replica.archived.index {
                let hint = ArchiveEvent::Hint { shard: wanted.shard, fork_epoch: replica.fork_epoch(), archived: replica.archived };
                if let Some(object) = replica.anchor {
                    self.step_archive(cx, ArchiveEvent::Anchor { shard: wanted.shard, object });
                }
                self.step_archive(cx, hint);
                continue;
            }
            match self.read_committed(cx, wanted) {
                Some(entries) => self.step_archive(cx, ArchiveEvent::LogRead { shard: wanted.shard, from: wanted.from, entries }),
                None => return self.open().into_iter().for_each(|open| open.wanted.push(wanted)),
            }
        }
    }

    /// Committed entries from the log, or where it begins; `None` where they are not on disk yet.
    fn read_committed<T>(&mut self, cx: &mut ArchiveContext<'_, T>, wanted: LogWanted) -> Option<Result<Vec<Entry>, u64>> {
        let LogWanted { shard, from, to, bytes_max } = wanted;
        let replica = cx.shards.status(shard)?;
        let first = replica.truncated + 1;
        if from < first {
            return Some(Err(first));
        }
        let to = to.min(replica.persisted).min(replica.applied.index);
        if to < from {
            return None;
        }
        let stored = cx.env.log.entries(shard, from, to + 1, bytes_max).ok()?;
        let mut hlc = self.hlc_before(cx, shard, from)?;
        let mut entries = Vec::with_capacity(stored.len());
        for entry in stored {
            let payload = crate::bridge::commands_of(&entry);
            if !payload.is_empty() {
                hlc = LogEntry::decode(payload.clone()).map_or(hlc, |decoded| hlc.max(decoded.hlc()));
            }
            entries.push(Entry { index: entry.index, term: entry.term, hlc, payload });
        }
        let last = entries.last().map(|entry| Position { index: entry.index, hlc: entry.hlc })?;
        self.open()?.read_to.insert(shard, last);
        Some(Ok(entries))
    }

    /// The HLC of the entry before an index: remembered, or found by looking back in the log. None where that was cut since the status.
    fn hlc_before<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, index: u64) -> Option<Hlc> {
        let remembered = self.open().and_then(|open| open.read_to.get(&shard).copied()).filter(|last| last.index + 1 == index);
        if let Some(last) = remembered {
            return Some(last.hlc);
        }
        let replica = cx.shards.status(shard)?;
        let (archived, first) = (replica.archive_start(&self.state), replica.truncated + 1);
        for at in (first.max(archived.index + 1)..index).rev() {
            let Ok(stored) = cx.env.log.entries(shard, at, at + 1, u64::MAX) else {
                return cx.env.log.bounds(shard).is_some_and(|(first, _)| first <= at).then_some(archived.hlc);
            };
            let payload = stored.first().map(crate::bridge::commands_of).unwrap_or_default();
            if let Ok(decoded) = LogEntry::decode(payload) {
                return Some(archived.hlc.max(decoded.hlc()));
            }
        }
        Some(archived.hlc)
    }
}
