//! Runs the rounds of a [cursor](Cursor), and keeps cursors between calls. A consumer may come back on another connection, or never.

use super::{Router, Target, command_deadline};
use crate::{
    change_stream::{Answer, Archived, Ask, Audience, Cursor, Stop, limits},
    shell::runtime::deadline,
};
use futures_util::future::join_all;
use std::{
    collections::VecDeque,
    sync::{Mutex, PoisonError},
    time::Duration,
};
use strata_base::{Hlc, SlotRange, TableId};
use strata_engine::tier::history::{Found, History};
use strata_kv::{ErrorReply, Reply, StreamId, change_stream::OFF, session::Port};
use tokio::{sync::Semaphore, task::JoinSet, time::Instant};

/// A cursor, and what its rounds need.
pub(super) struct Reader {
    pub(super) cursor: Cursor,
    table: Option<TableId>,
    history: Option<History>,
    /// The round in the bucket, while there is one. It goes on between the calls of a mirror, which waits for no reply that long.
    search: JoinSet<Result<Searched, ErrorReply>>,
    next_round: Instant,
    /// When it last moved on, or its call began.
    moved: Instant,
}

/// What the bucket was asked, and has answered.
struct Searched {
    history: Option<History>,
    asked: Vec<Archived>,
    found: Vec<Found>,
}

/// Why a round has failed.
pub(super) enum Failed {
    /// A leader or the bucket does not answer now.
    Stalled(ErrorReply),
    Stopped(Stop),
    /// The table is replaced, or has no stream any more.
    Refused(Reply),
}

impl From<Failed> for Reply {
    fn from(failed: Failed) -> Reply {
        match failed {
            Failed::Stalled(error) => Reply::Error(error),
            Failed::Stopped(stop) => Reply::Error(stop.into()),
            Failed::Refused(reply) => reply,
        }
    }
}

impl Reader {
    fn bytes(&self) -> usize {
        self.cursor.bytes() + if self.history.is_some() || !self.search.is_empty() { limits::HISTORY_BYTES } else { 0 }
    }

    /// Returns whether a shard's next entries are not found yet, or not archived yet.
    async fn await_bucket(&mut self) -> Result<bool, Failed> {
        let is_mirror = self.cursor.audience() != Audience::Consumer;
        let ended = tokio::select! {
            biased;
            ended = self.search.join_next() => ended,
            () = deadline::wait_until(deadline::after(Duration::from_millis(limits::OVERTIME_MILLIS))), if is_mirror => return Ok(true),
        };
        let Some(ended) = ended else { return Ok(false) };
        let searched = ended.map_err(|error| Failed::Stopped(Stop::Unreadable(error.to_string())))?;
        let Searched { history, asked, found } = searched.map_err(Failed::Stalled)?;
        self.history = history;
        let is_pending = found.contains(&Found::Pending);
        let stop = asked.iter().zip(found).filter_map(|(asked, found)| self.cursor.on_history(asked, found).err()).max();
        stop.map_or(Ok(is_pending), |stop| Err(Failed::Stopped(stop)))
    }

    fn has_rested(&self, millis: u64) -> bool {
        deadline::has_come(self.moved + Duration::from_millis(millis))
    }
}

/// What the readers of a node share.
pub(super) struct Cursors {
    /// The cursors that no call uses, oldest first.
    kept: Mutex<VecDeque<Reader>>,
    pub(super) large_ranges: Semaphore,
    /// When the next consumer without events may ask again. The lock is their queue.
    next_poll: tokio::sync::Mutex<Instant>,
}

impl Default for Cursors {
    fn default() -> Cursors {
        let next_poll = deadline::after(Duration::ZERO).into();
        Cursors { kept: Mutex::default(), large_ranges: Semaphore::new(limits::LARGE_RANGES_MAX), next_poll }
    }
}

impl Cursors {
    /// Returns when it is the turn of a consumer that has found nothing, or its time is over.
    pub(super) async fn await_poll(&self, shards: usize, until: Option<Instant>) {
        let cost = Duration::from_secs(shards as u64) / limits::IDLE_QUESTIONS_PER_SECOND_MAX;
        let turn = async {
            let mut next = self.next_poll.lock().await;
            deadline::wait_until(*next).await;
            *next = deadline::after(cost);
        };
        match until {
            Some(until) => tokio::time::timeout_at(until, turn).await.unwrap_or_default(),
            None => turn.await,
        }
    }
}

impl Router {
    /// The cursor that an earlier call has left at a position, or a new one.
    pub(super) fn reader_at(&self, slots: SlotRange, audience: Audience, after: StreamId) -> Reader {
        let (table, now) = (self.table(&self.routes()).map(|table| table.id), deadline::after(Duration::ZERO));
        let mut kept = self.cursors.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let found = kept.iter().rposition(|reader| reader.table == table && reader.cursor.continues(slots, audience, after));
        match found.and_then(|at| kept.remove(at)) {
            Some(reader) => Reader { moved: now, ..reader },
            None => self.reader_of(Cursor::new(slots, audience, after)),
        }
    }

    pub(super) fn reader_of(&self, cursor: Cursor) -> Reader {
        let (table, now) = (self.table(&self.routes()).map(|table| table.id), deadline::after(Duration::ZERO));
        Reader { cursor, table, history: None, search: JoinSet::new(), next_round: now, moved: now }
    }

    pub(super) fn keep_reader(&self, reader: Reader) {
        let mut kept = self.cursors.kept.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|reader| !reader.has_rested(limits::KEPT_MILLIS_MAX));
        let mut bytes = reader.bytes() + kept.iter().map(Reader::bytes).sum::<usize>();
        while (kept.len() >= limits::KEPT_CURSORS_MAX || bytes > limits::KEPT_BYTES_MAX)
            && let Some(oldest) = kept.pop_front()
        {
            bytes -= oldest.bytes();
        }
        kept.push_back(reader);
    }

    /// Whether the router's table has a change stream.
    pub fn has_stream(&self) -> bool {
        str::from_utf8(self.table_name()).is_ok_and(|name| self.routes().catalog().streams.contains_key(name))
    }

    /// Whether it has one within the deadline of a command.
    pub async fn await_stream(&self) -> bool {
        self.await_route(command_deadline(), |_| self.has_stream().then_some(())).await.is_some()
    }

    /// One round. The caller waits for the watermark to reach `goal`, unless that is zero.
    pub(super) async fn advance(&self, reader: &mut Reader, goal: Hlc) -> Result<(), Failed> {
        const STALLED: ErrorReply =
            ErrorReply::fixed("ERR the change stream waits for a shard whose clock, disk or archive is behind; try again");
        deadline::wait_until(reader.next_round).await;
        if !self.has_stream() {
            return Err(Failed::Refused(Reply::Error(OFF)));
        }
        let (begun, before) = (deadline::after(Duration::ZERO), reader.cursor.watermark());
        // This pause holds if the round fails.
        reader.next_round = begun + Duration::from_millis(limits::ARCHIVE_POLL_MILLIS);
        if reader.search.is_empty() {
            let archived = self.ask_leaders(&mut reader.cursor, goal).await?;
            self.ask_bucket(reader, archived);
        }
        let is_pending = reader.await_bucket().await?;
        reader.cursor.merge();
        if reader.cursor.watermark() > before {
            reader.moved = deadline::after(Duration::ZERO);
        }
        let pause = match () {
            () if is_pending => limits::ARCHIVE_POLL_MILLIS,
            () if !reader.cursor.is_caught_up() => 0,
            () if reader.cursor.bytes() == 0 && reader.has_rested(1_000) => limits::IDLE_POLL_MILLIS,
            () => limits::POLL_MILLIS,
        };
        reader.next_round = begun + Duration::from_millis(pause);
        if goal > before && reader.has_rested(limits::STALL_MILLIS_MAX) { Err(Failed::Stalled(STALLED)) } else { Ok(()) }
    }

    async fn ask_leaders(&self, cursor: &mut Cursor, goal: Hlc) -> Result<Vec<Archived>, Failed> {
        let (deadline, slots) = (command_deadline(), cursor.slots());
        let routes = self.await_table(Port::Plain, deadline, |table| Some(table.covering(slots)?.into_iter().cloned().collect::<Vec<_>>()));
        let routes = routes.await.map_err(|reply| self.failure_of(reply))?;
        let ask = |Ask { shard, slots, call }| async move {
            // A shard that has split has no reply. The next round asks its halves.
            self.route_one(Port::Plain, &call, Target { shard, slots, slot: slots.first() }, deadline).await.map(|reply| (shard, reply))
        };
        let asks = cursor.asks(&Vec::from_iter(&routes), goal);
        let (mut archived, mut stop, mut failed) = (Vec::new(), None, None);
        for (shard, reply) in join_all(asks.into_iter().map(ask)).await.into_iter().flatten() {
            if matches!(reply, Reply::Error(_)) {
                failed = Some(self.failure_of(reply));
                continue;
            }
            let answer = Answer::from_reply(reply).ok_or_else(|| Stop::Unreadable("a leader's answer does not decode".to_owned()));
            match answer.and_then(|answer| cursor.on_answer(shard, answer)) {
                Ok(wanted) => archived.extend(wanted),
                Err(other) => stop = stop.max(Some(other)),
            }
        }
        stop.map(Failed::Stopped).or(failed).map_or(Ok(archived), Err)
    }

    fn ask_bucket(&self, reader: &mut Reader, asked: Vec<Archived>) {
        let Some(incarnation) = asked.first().map(|first| first.incarnation) else {
            return drop(reader.history.take_if(|_| reader.cursor.is_caught_up()));
        };
        let (log, history) = (self.host.archived_log.clone(), reader.history.take());
        let (position, audience) = (reader.cursor.watermark(), reader.cursor.audience());
        reader.search.spawn(async move {
            let Some(log) = log else { return Ok(Searched { history, found: vec![Found::Lost(Hlc::MAX); asked.len()], asked }) };
            let mut history = history.unwrap_or_else(|| log.open(incarnation));
            history.ask(position, asked.iter().map(|wanted| wanted.query).collect());
            let found = log.finish(&mut history, audience).await?;
            Ok(Searched { history: Some(history), asked, found })
        });
    }

    pub(super) fn failure_of(&self, reply: Reply) -> Failed {
        match reply {
            _ if self.is_replaced(&reply) => Failed::Refused(reply),
            _ if !self.has_stream() => Failed::Refused(Reply::Error(OFF)),
            Reply::Error(error) => Failed::Stalled(error),
            other => Failed::Refused(other),
        }
    }
}
