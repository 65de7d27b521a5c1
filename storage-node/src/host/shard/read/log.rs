//! The leader's answers to the cursors of the [change stream](crate::change_stream). It keeps nothing for them, and other threads read the log.

use crate::{
    bridge::commands_of,
    change_stream::{Answer, Log, Question},
    descriptor::fork_of,
    host::{
        Command, Effect, NotDone, Outcome,
        env::ReadOnlyLog,
        shard::{context::LoopContext, raft::promise, replica::Replica},
    },
};
use strata_base::{
    Hlc, IncarnationId, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::EngineError;
use strata_kv::{ErrorReply, Reply, format::entry::Entry};

/// A read of applied entries. These never change, so it may happen at any later time.
pub struct LogRead<T> {
    token: T,
    log: ReadOnlyLog,
    shard: ShardId,
    question: Question,
    stream: u64,
    recoveries: u64,
    incarnation: IncarnationId,
    fork_epoch: u64,
    /// The last index that is cut off.
    truncated: u64,
    /// The last index that is applied, and in this node's log.
    last: u64,
    /// The last applied index, and an HLC that no later entry is up to.
    applied: (u64, Hlc),
}

/// Takes a call of which [`is_for_host`](strata_kv::connection::consumer::is_for_host) holds.
pub(in crate::host::shard) fn on_call<T>(
    replica: &mut Replica<T>,
    cx: &mut LoopContext<'_, T>,
    Command { call, token, shard, .. }: Command<T>,
) {
    if let [_, _, _, reason, message, positions @ ..] = &call.arguments[..] {
        replica.writes.stream.hear_mirror(cx.env.now.monotonic_ms, reason, message, positions);
        return cx.env.done(token, Outcome::Reply(Reply::OK));
    }
    let Some(mut question) = call.arguments.get(1).and_then(|question| Question::decode(question)) else {
        return cx.env.done(token, Outcome::Reply(Reply::Error(ErrorReply::SYNTAX)));
    };
    let mut applied = (replica.applied.index, promise::closed(replica));
    let (Some(&state), Some(descriptor), Some(incarnation)) = (replica.writes.stream.settled(), &replica.descriptor, cx.node.incarnation())
    else {
        return cx.env.refuse(token, NotDone::Busy);
    };
    let (stream, recoveries) = (state.stream, descriptor.recoveries.len() as u64);
    if planted(Mistake::WatermarkFromClock) {
        applied.1 = applied.1.max(Hlc::from_millis(cx.env.now_ms));
    }
    replica.writes.stream.want_tick(&question);
    question.place.take_if(|(_, before)| *before != recoveries);
    let log = if question.after < state.since {
        Log::Begins { since: state.since, is_empty: state.began_empty }
    } else if question.after >= replica.applied.hlc {
        Log::Entries { last: applied.0, applied: Some(applied.1), payloads: Vec::new() }
    } else {
        let fork_epoch = descriptor.recoveries.iter().rev().find_map(fork_of).map_or(0, |fork| fork.epoch);
        let (truncated, last) = (replica.group.truncated().0, applied.0.min(replica.group.persisted_index()));
        let read = LogRead {
            token,
            log: cx.env.log.clone(),
            shard,
            question,
            stream,
            recoveries,
            incarnation,
            fork_epoch,
            truncated,
            last,
            applied,
        };
        return cx.env.effects.push(Effect::ReadLog(Box::new(read)));
    };
    cx.env.done(token, Outcome::Reply(Answer { stream, recoveries, log }.into_reply()));
}

impl<T> LogRead<T> {
    /// Waits for the disk. Returns who asked, and what to tell. If the log was cut meanwhile, the cursor asks again.
    pub fn perform(self) -> (T, Outcome) {
        // The bucket has what this disk cannot read.
        let is_damaged = || self.log.bounds(self.shard).is_some_and(|(first, last)| first <= self.truncated + 1 && self.last <= last);
        let read = self.read().or_else(|error| if is_damaged() { Ok(self.cut(self.last, self.applied.1)) } else { Err(error) });
        let answer = read.map(|log| Answer { stream: self.stream, recoveries: self.recoveries, log });
        (self.token, answer.map_or(Outcome::NotDone(NotDone::Busy), |answer| Outcome::Reply(answer.into_reply())))
    }

    /// Who asked.
    pub fn into_token(self) -> T {
        self.token
    }

    fn cut(&self, last: u64, earliest: Hlc) -> Log {
        Log::Cut { incarnation: self.incarnation, fork_epoch: self.fork_epoch, last, earliest }
    }

    fn read(&self) -> Result<Log, EngineError> {
        let known = self.question.place.map(|(index, _)| index).filter(|index| *index >= self.truncated);
        let Some(index) = known.map_or_else(|| self.search(), |index| Ok(Some(index)))? else {
            let earliest = self.first_command(self.truncated + 1, self.last)?.map_or(self.applied.1, |(_, hlc)| hlc);
            return Ok(self.cut(self.truncated, earliest));
        };
        let entries =
            if index < self.last { self.log.entries(self.shard, index + 1, self.last + 1, self.question.bytes)? } else { Vec::new() };
        let last = entries.last().map_or(index, |entry| entry.index);
        // A leader may apply entries before its own disk has them. Asking again at once would not help.
        let applied = (last >= self.last).then_some(if last >= self.applied.0 { self.applied.1 } else { Hlc::ZERO });
        Ok(Log::Entries { last, applied, payloads: entries.iter().map(commands_of).collect() })
    }

    /// The last entry of commands that the asker has, by bisection.
    fn search(&self) -> Result<Option<u64>, EngineError> {
        let (mut found, mut first, mut last) = (None, self.truncated + 1, self.last);
        // The first look is at the oldest entry, which settles it for every reader of history.
        let mut look = first;
        while first <= last {
            match self.first_command(look, last)? {
                Some((index, hlc)) if hlc <= self.question.after => (found, first) = (Some(index), index + 1),
                _ => last = look - 1,
            }
            look = first.midpoint(last);
        }
        Ok(found)
    }

    fn first_command(&self, first: u64, last: u64) -> Result<Option<(u64, Hlc)>, EngineError> {
        for index in first..=last {
            if let Some(hlc) =
                self.log.entries(self.shard, index, index + 1, 0)?.first().and_then(|entry| Entry::hlc_of(&commands_of(entry)))
            {
                return Ok(Some((index, hlc)));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use strata_engine::log::{LogBatch, LogStore, MemoryLogStore, ReplicaBatch, StoredEntry};

    #[test]
    fn entries_that_the_disk_cannot_read_come_from_the_bucket() {
        let (store, shard, incarnation) = (Arc::new(MemoryLogStore::default()), ShardId(1), IncarnationId(1));
        let data = |index| Entry { origin: 0, hlc: Hlc::from_millis(index), effects: Vec::new() }.encode();
        let entries =
            (1..=3).map(|index| StoredEntry { index, term: 1, kind: 0, context: Default::default(), data: data(index) }).collect();
        store
            .write(LogBatch { replicas: vec![ReplicaBatch { shard, entries, ..ReplicaBatch::default() }], sync: true })
            .expect("it is in memory");
        let (question, applied) = (
            Question { after: Hlc::from_millis(1), place: None, wanted: Hlc::ZERO, reached: None, bytes: 1 << 20 },
            (3, Hlc::from_millis(3)),
        );
        let read = || {
            let (log, (token, stream, recoveries, fork_epoch, truncated)) = (ReadOnlyLog::new(store.clone()), Default::default());
            let read =
                LogRead::<()> { token, log, shard, question, stream, recoveries, incarnation, fork_epoch, truncated, last: 3, applied };
            let ((), Outcome::Reply(reply)) = read.perform() else { return None };
            Some(Answer::from_reply(reply)?.log)
        };
        assert_eq!(read(), Some(Log::Entries { last: 3, applied: Some(applied.1), payloads: vec![data(2), data(3)] }));
        store.rot(shard, 2);
        assert_eq!(read(), Some(Log::Cut { incarnation, fork_epoch: 0, last: 3, earliest: applied.1 }));
    }
}
