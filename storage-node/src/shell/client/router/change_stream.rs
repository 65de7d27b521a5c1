//! Serves the calls that read the change stream: when each has its answer.

use super::{
    HOLD, Router, command_deadline,
    cursors::{Failed, Reader},
};
use crate::{
    change_stream::{Audience, Cursor, Stop, limits},
    shell::runtime::deadline,
};
use bytes::Bytes;
use std::time::Duration;
use strata_base::{Hlc, SlotRange};
use strata_kv::{
    ErrorReply, Reply, StreamId,
    command::mirror::status_call,
    connection::consumer::{Request, Start, Wants},
    format::{
        change_stream::{OFF, end_of, hlc_of},
        mirror::{Page, ReadRequest, ShardStatus},
    },
};

impl Router {
    /// Serves a consumer.
    pub async fn read_events(&self, request: &Request) -> Reply {
        let (mut reader, mut after) = match self.first_reader(request).await {
            Ok(first) => first,
            Err(failed) => return failed.into(),
        };
        let (mut is_lost, mut events) = (false, Vec::new());
        loop {
            let read = match request.wants {
                // Another shard, or the bucket, may begin later still. The error must name an id that works.
                _ if is_lost => self.advance(&mut reader, Hlc::ZERO).await,
                Wants::Any(Some(patience)) => self.await_events(&mut reader, request, patience, &mut events).await,
                Wants::Any(None) => self.gather_events(&mut reader, request, StreamId::MAX, &mut events).await,
                Wants::All(end) => self.gather_events(&mut reader, request, end, &mut events).await,
                Wants::Position => self.close_up_to(request.slots, hlc_of(after)).await,
            };
            match read {
                Err(Failed::Stopped(Stop::Lost(earliest))) if earliest > after => {
                    // No event has that id, so a range that begins with it lacks nothing.
                    let is_in_time = request.start == Start::Earliest || after.next() == Some(earliest);
                    (after, is_lost) = (earliest, is_lost || !is_in_time || !events.is_empty());
                    reader = self.reader_at(request.slots, Audience::Consumer, after);
                }
                _ if is_lost => return Failed::Stopped(Stop::Lost(after)).into(),
                Err(failed) => return failed.into(),
                Ok(()) => {
                    // The reader's memory and turn bound the reply until the connection has room for it.
                    let reply = self.admit_reply(request.reply(events, after)).await;
                    self.keep_reader(reader);
                    return reply;
                }
            }
        }
    }

    /// The reader with which a request begins, and its position.
    async fn first_reader(&self, request: &Request) -> Result<(Reader, StreamId), Failed> {
        let after = match (request.start, request.wants) {
            (Start::Earliest, _) => StreamId::ZERO,
            (Start::After(id), _) => id,
            (Start::Latest, Wants::Any(Some(_))) => {
                let cursor = Cursor::behind(request.slots, self.applied(request.slots).await?);
                let after = cursor.passed();
                return Ok((self.reader_of(cursor), after));
            }
            (Start::Latest, _) => self.head(request.slots).await?,
        };
        Ok((self.reader_at(request.slots, Audience::Consumer, after), after))
    }

    /// Reads up to an id, or to all that was acknowledged when the call came.
    async fn gather_events(&self, reader: &mut Reader, request: &Request, end: StreamId, events: &mut Vec<Reply>) -> Result<(), Failed> {
        const CROWDED: ErrorReply =
            ErrorReply::fixed("ERR this node gathers too many large ranges of changes: ask for fewer with COUNT, or try again");
        let (mut head, mut bytes, mut permit) = (None, 0, None);
        loop {
            let taken = reader.cursor.take(request.count - events.len(), end);
            events.extend(taken.iter().map(|change| change.to_event(request.slots)).inspect(|event| bytes += event.size()));
            let has_enough = events.len() == request.count || (!events.is_empty() && matches!(request.wants, Wants::Any(_)));
            if has_enough || reader.cursor.passed() >= head.unwrap_or(end) {
                return Ok(());
            }
            events.iter_mut().rev().take(taken.len()).for_each(detach);
            reader.gathered_bytes = bytes;
            if bytes > limits::PAGE_BYTES && permit.is_none() {
                permit = Some(self.cursors.large_ranges.try_acquire().map_err(|_| Failed::Stalled(CROWDED))?);
            }
            match head {
                _ if bytes > self.cursors.range_bytes_max => return Err(too_large(self.cursors.range_bytes_max)),
                _ if !taken.is_empty() => {}
                None => head = Some(self.head(request.slots).await?.min(end)),
                Some(head) => self.advance(reader, hlc_of(head)).await?,
            }
        }
    }

    /// Waits for events. A stall only makes it wait, until its time is over.
    async fn await_events(
        &self,
        reader: &mut Reader,
        request: &Request,
        patience: Duration,
        events: &mut Vec<Reply>,
    ) -> Result<(), Failed> {
        let until = (!patience.is_zero()).then(|| deadline::after(patience));
        let is_over = |overtime_ms| until.is_some_and(|until| deadline::has_come(until + Duration::from_millis(overtime_ms)));
        let mut is_empty = false;
        loop {
            events.extend(reader.cursor.take(request.count, StreamId::MAX).iter().map(|change| change.to_event(request.slots)));
            if !events.is_empty() || is_over(if is_empty { 0 } else { limits::OVERTIME_MILLIS }) {
                return Ok(());
            }
            if is_empty {
                self.cursors.await_poll(reader.cursor.shards(), until).await;
            }
            match self.advance(reader, Hlc::ZERO).await {
                Err(Failed::Stalled(_)) if !is_over(0) => {}
                done => done?,
            }
            is_empty = reader.cursor.is_caught_up() && reader.cursor.bytes() == 0;
        }
    }

    /// Serves a mirror. An idle table answers with a later position, by which the standby knows its lag.
    pub async fn read_page(&self, ReadRequest { slots, standby, after, until }: ReadRequest) -> Result<Page, Reply> {
        let mut reader = self.reader_at(slots, Audience::Mirror { source: after.stream, standby }, after.id);
        let [tick, last] =
            [limits::MIRROR_WAIT_MILLIS, limits::OVERTIME_MILLIS].map(|millis| deadline::after(Duration::from_millis(millis)));
        let mut goal = (until < StreamId::MAX).then_some(until);
        // That end may be the time of a shard which this cursor does not read.
        let mut lacks_head = goal.is_some() && slots != SlotRange::ALL;
        loop {
            let (changes, passed) = (reader.cursor.take(usize::MAX, until), reader.cursor.passed().min(until));
            if !changes.is_empty() || goal.is_some_and(|goal| passed >= goal) || deadline::has_come(last) {
                self.keep_reader(reader);
                return Ok(Page { level: self.routes().catalog().feature_level, until: passed, changes });
            }
            if goal.is_none() && deadline::has_come(tick) {
                let now_ms = self.host.clock.monotonic_ms().wrapping_add(self.routes().ahead_ms);
                goal = Some(StreamId::new(now_ms.saturating_sub(limits::TICK_MILLIS), 0));
            }
            if deadline::has_come(tick)
                && std::mem::take(&mut lacks_head)
                && let Ok(head) = self.head(SlotRange::ALL).await
            {
                reader.cursor.note_applied(hlc_of(head));
            }
            self.advance(&mut reader, goal.map_or(Hlc::ZERO, hlc_of)).await?;
        }
    }

    /// An id that no acknowledged write of these slots is behind.
    async fn head(&self, slots: SlotRange) -> Result<StreamId, Failed> {
        Ok(end_of(self.applied(slots).await?.into_iter().map(|(_, applied)| applied).max().unwrap_or_default()))
    }

    /// Returns when no shard can write up to an HLC any more, whatever its clock shows.
    async fn close_up_to(&self, slots: SlotRange, hlc: Hlc) -> Result<(), Failed> {
        const BEHIND: ErrorReply = ErrorReply::fixed("ERR the clock or the disk of a shard is behind; try again");
        let (mut reader, deadline) = (self.reader_at(slots, Audience::Consumer, StreamId::MAX), command_deadline());
        while reader.cursor.closed() < hlc {
            if deadline::has_come(deadline) {
                return Err(Failed::Stalled(BEHIND));
            }
            // A cursor at the end of time reads nothing, and only asks for clock ticks.
            self.advance(&mut reader, hlc).await?;
        }
        Ok(())
    }

    /// The HLC of each shard's last applied entry, by linearizable reads.
    async fn applied(&self, slots: SlotRange) -> Result<Vec<(SlotRange, Hlc)>, Failed> {
        let (call, deadline) = (status_call(), command_deadline());
        loop {
            let targets = self.covering(slots, deadline).await.map_err(|reply| self.failure_of(reply))?;
            let reply =
                call.merge(self.ask_each(&call, targets, deadline).await.into_iter().map(|(_, reply)| (Vec::new(), reply)).collect());
            match ShardStatus::all_of(&reply) {
                Some(shards) => return Ok(shards.iter().map(|shard| (shard.slots, shard.applied.max(shard.state.since))).collect()),
                // A shard has yet to hear that the stream is on.
                None if reply == Reply::Error(OFF) && self.has_stream() && !deadline::has_come(deadline) => {
                    deadline::wait_until(deadline::after(HOLD)).await
                }
                None => return Err(self.failure_of(reply)),
            }
        }
    }
}

/// Copies the strings of an event, so that it keeps no log entry in memory while further rounds are read.
fn detach(event: &mut Reply) {
    match event {
        Reply::Bulk(bytes) => *bytes = Bytes::copy_from_slice(bytes),
        Reply::Array(parts) => parts.iter_mut().for_each(detach),
        _ => {}
    }
}

fn too_large(bytes_max: usize) -> Failed {
    let (code, cause) =
        if bytes_max < limits::RANGE_BYTES_MAX { ("OOM", ", the most under this node's memory limit") } else { ("ERR", "") };
    let text = format!("{code} these changes take more than {} MiB{cause}: ask for fewer with COUNT", bytes_max >> 20);
    Failed::Refused(Reply::Error(ErrorReply::new(text)))
}
