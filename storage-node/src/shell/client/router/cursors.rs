//! Runs the rounds of a [cursor](Cursor), and keeps cursors between calls. A consumer may come back on another connection, or never.

mod memory;

use super::{Router, Target, command_deadline};
use crate::{
    change_stream::{Answer, Archived, Ask, Audience, Cursor, Stop, limits},
    memory::Account,
    shell::runtime::deadline,
};
use futures_util::{StreamExt, stream};
use memory::{Holding, Queue, ReaderMemory};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use strata_archive::read::history::{Found, History};
use strata_base::{Hlc, SlotRange, TableId};
use strata_kv::{ErrorReply, Reply, StreamId, connection::session::Port, format::change_stream::OFF};
use tokio::{
    sync::Semaphore,
    task::JoinSet,
    time::{Instant, timeout},
};

/// A cursor, and what its rounds need.
pub(super) struct Reader {
    pub(super) cursor: Cursor,
    /// The size of the reply that its call has gathered so far.
    pub(super) gathered_bytes: usize,
    holding: Holding,
    table: Option<TableId>,
    history: Option<History>,
    /// The round in the bucket, while there is one. It goes on between the calls of a mirror, which waits for no reply that long.
    search: JoinSet<Result<Searched, ErrorReply>>,
    next_round: Instant,
    /// When it last moved on, or its call began.
    moved: Instant,
    /// The number of rounds since it last moved on.
    stuck_rounds: u32,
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
        let history = if self.history.is_some() || !self.search.is_empty() { limits::HISTORY_BYTES } else { 0 };
        self.cursor.held_bytes() + self.gathered_bytes + history
    }

    fn is_mirror(&self) -> bool {
        self.cursor.audience() != Audience::Consumer
    }

    /// Waits in a queue of consumers, or in that of mirrors.
    async fn await_turn(&mut self, queue: Queue) -> Result<(), Failed> {
        const CROWDED: ErrorReply = ErrorReply::fixed("ERR too many consumers of this node read changes at once; try again");
        let queue = if self.is_mirror() { Queue::Mirrors } else { queue };
        timeout(Duration::from_millis(limits::STALL_MILLIS_MAX), self.holding.await_turn(queue)).await.map_err(|_| Failed::Stalled(CROWDED))
    }

    /// Returns whether a shard's next entries are not found yet, or not archived yet.
    async fn await_bucket(&mut self) -> Result<bool, Failed> {
        let is_mirror = self.is_mirror();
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
        if !is_pending && found.contains(&Found::Postponed) {
            // This is progress, though the watermark stays until every shard has had its turn.
            (self.moved, self.stuck_rounds) = (deadline::after(Duration::ZERO), 0);
        }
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
    memory: Arc<ReaderMemory>,
    /// Maximum size of a reply to XRANGE.
    pub(super) range_bytes_max: usize,
    pub(super) large_ranges: Semaphore,
    /// When the next consumer without events may ask again. The lock is their queue.
    next_poll: tokio::sync::Mutex<Instant>,
}

impl Cursors {
    pub(super) fn new(account: &Account) -> Cursors {
        let range_bytes_max = (account.capacity_bytes() / 8).clamp(limits::PAGE_BYTES, limits::RANGE_BYTES_MAX);
        let large_ranges = (account.capacity_bytes() / 4 / limits::RANGE_BYTES_MAX).clamp(1, limits::LARGE_RANGES_MAX);
        Cursors {
            kept: Mutex::default(),
            memory: ReaderMemory::new(account.clone()),
            range_bytes_max,
            large_ranges: Semaphore::new(large_ranges),
            next_poll: deadline::after(Duration::ZERO).into(),
        }
    }

    /// Drops kept cursors, oldest first, while they are too many or memory is short.
    fn evict(&self, kept: &mut VecDeque<Reader>) {
        while kept.len() >= limits::KEPT_CURSORS_MAX || self.memory.is_short() {
            let is_full = kept.len() >= limits::KEPT_CURSORS_MAX;
            let has_spare_mirrors = kept.iter().filter(|reader| reader.is_mirror()).count() > limits::KEPT_MIRRORS_MIN;
            let may_go = |reader: &Reader| (has_spare_mirrors || !reader.is_mirror()) && (is_full || reader.bytes() > 0);
            let Some(oldest) = kept.iter().position(may_go) else { return };
            kept.remove(oldest);
        }
    }

    /// Counts what a reader holds, and ends its turn if there is room for that.
    fn settle(&self, reader: &mut Reader) {
        let bytes = reader.bytes();
        reader.holding.resize(bytes);
        if bytes > 0 && self.memory.is_short() {
            self.evict(&mut self.kept.lock().unwrap_or_else(PoisonError::into_inner));
        }
        reader.holding.offer_turn();
    }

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
        let memory = &self.cursors.memory;
        let (cursor, holding) = (cursor.with_limits(memory.round_bytes, memory.waiting_bytes_max), Holding::new(memory));
        Reader {
            cursor,
            gathered_bytes: 0,
            holding,
            table,
            history: None,
            search: JoinSet::new(),
            next_round: now,
            moved: now,
            stuck_rounds: 0,
        }
    }

    pub(super) fn keep_reader(&self, mut reader: Reader) {
        reader.gathered_bytes = 0;
        let bytes = reader.bytes();
        reader.holding.resize(bytes);
        reader.holding.end_turn();
        let mut kept = self.cursors.kept.lock().unwrap_or_else(PoisonError::into_inner);
        self.cursors.evict(&mut kept);
        kept.push_back(reader);
    }

    /// Drops the cursors whose readers have not come back.
    pub fn expire_cursors(&self) {
        self.cursors.kept.lock().unwrap_or_else(PoisonError::into_inner).retain(|reader| !reader.has_rested(limits::KEPT_MILLIS_MAX));
    }

    /// Whether the router's table has a change stream.
    pub fn has_stream(&self) -> bool {
        str::from_utf8(self.table_name()).is_ok_and(|name| self.routes().catalog().streams.contains_key(name))
    }

    /// Whether the table is a standby, or is to become one.
    pub fn is_demoted(&self) -> bool {
        str::from_utf8(self.table_name())
            .is_ok_and(|name| self.routes().catalog().streams.get(name) == Some(&strata_base::StreamRole::Standby))
    }

    /// Whether it has one within the deadline of a command.
    pub async fn await_stream(&self) -> bool {
        self.await_route(command_deadline(), |_| self.has_stream().then_some(())).await.is_some()
    }

    /// One round. The caller waits for the watermark to reach `goal`, unless that is zero.
    pub(super) async fn advance(&self, reader: &mut Reader, goal: Hlc) -> Result<(), Failed> {
        let before = reader.cursor.watermark();
        let result = self.run_round(reader, goal).await;
        let is_stuck = reader.cursor.watermark() <= before && reader.search.is_empty();
        reader.stuck_rounds = if is_stuck { reader.stuck_rounds.saturating_add(1) } else { 0 };
        // A reader that waits for a shard or for the archive must not keep a turn from the others.
        let has_failed = is_stuck && result.is_err();
        if (has_failed || reader.stuck_rounds >= limits::STUCK_ROUNDS_MAX) && reader.bytes() > 0 && self.cursors.memory.is_short() {
            reader.cursor.forget_read_ahead();
            (reader.history, reader.stuck_rounds) = (None, 0);
        }
        self.cursors.settle(reader);
        result
    }

    async fn run_round(&self, reader: &mut Reader, goal: Hlc) -> Result<(), Failed> {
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
            let archived = self.ask_in_turn(reader, goal).await?;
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

    /// Asks the leaders. If they refer to the bucket, the reader has its turn there afterwards.
    async fn ask_in_turn(&self, reader: &mut Reader, goal: Hlc) -> Result<Vec<Archived>, Failed> {
        self.await_leaders(reader.cursor.slots()).await?;
        reader.await_turn(Queue::Leaders).await?;
        let round = reader.holding.reserve_round();
        let archived = self.ask_leaders(&mut reader.cursor, goal).await?;
        drop(round);
        if archived.is_empty() || reader.is_mirror() || reader.holding.try_turn(Queue::Bucket) {
            return Ok(archived);
        }
        self.cursors.settle(reader);
        // It waits without a turn, so it keeps only what fits the budget.
        let forgets = self.cursors.memory.is_short() && reader.cursor.held_bytes() > limits::SMALL_READER_BYTES;
        if forgets {
            reader.cursor.forget_read_ahead();
            self.cursors.settle(reader);
        }
        reader.await_turn(Queue::Bucket).await?;
        if forgets { self.ask_leaders(&mut reader.cursor, goal).await } else { Ok(archived) }
    }

    /// Waits out elections before a reader takes a turn, so that they hold up no reader of other shards.
    async fn await_leaders(&self, slots: SlotRange) -> Result<(), Failed> {
        let led = self.await_table(Port::Plain, command_deadline(), |table| {
            table.covering(slots)?.iter().all(|route| route.leader.is_some()).then_some(())
        });
        led.await.map_err(|reply| self.failure_of(reply))
    }

    async fn ask_leaders(&self, cursor: &mut Cursor, goal: Hlc) -> Result<Vec<Archived>, Failed> {
        let (deadline, slots) = (command_deadline(), cursor.slots());
        let routes = self.await_table(Port::Plain, deadline, |table| Some(table.covering(slots)?.into_iter().cloned().collect::<Vec<_>>()));
        let routes = routes.await.map_err(|reply| self.failure_of(reply))?;
        let ask = |Ask { shard, slots, call }| async move {
            // A shard that has split has no reply. The next round asks its halves.
            self.route_one(Port::Plain, &call, Target { shard, slots, slot: slots.first() }, deadline).await.map(|reply| (shard, reply))
        };
        let asks: Vec<_> = cursor.asks(&Vec::from_iter(&routes), goal).into_iter().map(ask).collect();
        // Any answer may be a large entry, so the cursor takes or defers each as it comes.
        let mut answers = stream::iter(asks).buffered(self.cursors.memory.asks_max);
        let (mut archived, mut stop, mut failed) = (Vec::new(), None, None);
        while let Some(answered) = answers.next().await {
            let Some((shard, reply)) = answered else { continue };
            if matches!(reply, Reply::Error(_)) {
                failed = Some(self.failure_of(reply));
                // Each further question to a silent node would take a deadline of its own.
                if deadline::has_come(deadline) {
                    break;
                }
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
        let position = reader.cursor.watermark();
        reader.search.spawn(async move {
            let Some(log) = log else { return Ok(Searched { history, found: vec![Found::Lost(Hlc::MAX); asked.len()], asked }) };
            let mut history = history.unwrap_or_else(|| log.open(incarnation));
            history.ask(position, asked.iter().map(|wanted| wanted.query).collect());
            let found = log.finish(&mut history).await?;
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
