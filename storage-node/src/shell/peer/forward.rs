//! Forwarding: commands of plain clients on their way to the node that leads.
//!
//! What a client sends at once travels at once, and reaches the leader in its order. There is one hop.
//! Where the connection is lost, writes under way have an unknown outcome and reads had no effect. The router [retries](crate::pipeline::retry) both.
//! The leader hears when the client of a command such as BLPOP goes away, and takes nothing for it from then on.
//!
//! A batch names its *allowance*: the memory that its node has for the replies. The leader refuses what exceeds that or its own memory, and never
//! waits for either. The client's node waits, and asks again.

use super::{buffers::StreamBuffers, connection::Connection, connector::CONNECT, wire};
use crate::{
    host::{Command, NotDone, Outcome, ReplyRoom},
    limits,
    memory::{
        Account, Pool, ReplyBudget, Reservation,
        limits::{COMMAND_BYTES, CREDIT_DIVISOR},
    },
    shell::{
        client::{completions::CompletionQueue, connection::Turns, router::Abandoned},
        proto::{ForwardBatch, ForwardReplies, ForwardReply, ForwardRequest},
        runtime::{
            deadline,
            threads::{HostHandle, Token},
        },
    },
};
use bytes::Bytes;
use futures_util::future::join_all;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use strata_base::{ShardId, StoreId};
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, Run},
    connection::{acl::Rights, transaction},
    format::record::DATABASES,
    protocol::resp::ARGUMENT_BYTES,
};
use strata_telemetry::spans;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, interval, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// Commands that one client sent at once, for shards that one other node leads.
pub(in crate::shell) type Batch = Vec<Command<Token>>;

/// Requests or replies of this many bytes are bulk. A leader also ends a message of replies at this size.
const BULK_BYTES: usize = 64 << 10;

/// How long the reads of one batch go on before other tasks get their turn, in microseconds.
const READ_TURN_MICROS: u64 = 200;

/// Maximum number of messages with replies that wait for their connection.
pub(super) const UNSENT_MESSAGES_MAX: usize = 4;

/// Maximum credit of a stream, in bytes. Small commands wait behind the replies that use it.
const CREDIT_BYTES_MAX: usize = 4 << 20;

/// A batch gets this part of the credit that its stream has left.
const BATCH_CREDIT_DIVISOR: usize = 16;

/// Whether a batch has large requests, or expects large replies.
pub(super) fn is_bulk(batch: &[Command<Token>]) -> bool {
    let expected = batch.first().and_then(|first| first.room.budget()).map_or(0, ReplyBudget::promised_bytes);
    expected + batch.iter().flat_map(|command| &command.call.arguments).map(Bytes::len).sum::<usize>() >= BULK_BYTES
}

fn argument_bytes(requests: &[ForwardRequest]) -> usize {
    requests.iter().flat_map(|request| &request.arguments).map(|argument| argument.len() + ARGUMENT_BYTES).sum()
}

/// Answers a whole batch without effect.
pub(in crate::shell) fn refuse(batch: Batch, why: NotDone) {
    for command in batch {
        // A client that went away takes no reply.
        let _ = command.token.send(Outcome::NotDone(why));
    }
}

struct Waiting {
    token: Token,
    is_write: bool,
    /// Whether no write of its batch follows it on its shard, so that it can be repeated.
    is_beside_queue: bool,
    room: ReplyRoom,
    /// Its part of [`ForwardLink::credit_bytes`].
    credit_bytes: usize,
    deadline: Instant,
}

impl Waiting {
    /// Gives the outcome to whoever waits. A read whose reply finds no room was not done, as on this node.
    fn end(self, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Reply(reply) if self.is_beside_queue => {
                self.room.try_take(&reply).map_or_else(Outcome::NotDone, |()| Outcome::Reply(reply))
            }
            Outcome::Reply(reply) => {
                self.room.take(&reply);
                Outcome::Reply(reply)
            }
            outcome => outcome,
        };
        let _ = self.token.send(outcome);
    }
}

/// Forwards batches to one node over one stream, and begins another when it ends.
pub(in crate::shell) async fn run(to: StoreId, connection: Arc<Connection>, mut batches: mpsc::Receiver<Batch>, memory: Account) {
    while let Some(first) = batches.recv().await {
        let (sender, requests) = mpsc::channel(limits::EVENTS_MAX);
        let opened = timeout(CONNECT, open(&connection, requests)).await;
        let Ok(Ok(replies)) = opened else {
            // Nothing left: whoever leads may do it.
            refuse(first, NotDone::NotLeader(None));
            while let Ok(batch) = batches.try_recv() {
                refuse(batch, NotDone::NotLeader(None));
            }
            continue;
        };
        let buffers = StreamBuffers::new(&memory);
        let mut link = ForwardLink { to, sender, waiting: BTreeMap::new(), next: 0, watchers: JoinSet::new(), credit_bytes: 0, buffers };
        link.begin(first);
        link.carry(replies, &mut batches).await;
        link.end();
    }
}

async fn open(connection: &Connection, requests: mpsc::Receiver<ForwardBatch>) -> Result<Streaming<ForwardReplies>, Status> {
    let mut client = connection.client().await?;
    Ok(client.forward(ReceiverStream::new(requests)).await?.into_inner())
}

struct ForwardLink {
    to: StoreId,
    sender: mpsc::Sender<ForwardBatch>,
    waiting: BTreeMap<u64, Waiting>,
    next: u64,
    /// One for each command that waits for its keys; ends with its id when its client stops waiting.
    watchers: JoinSet<u64>,
    /// The allowances under way that no reservation covers. They spare most replies a second round trip.
    credit_bytes: usize,
    buffers: StreamBuffers,
}

impl ForwardLink {
    /// The allowance of a batch, and the credit in it for each command. None for the node's own commands.
    fn allowance(&self, batch: &[Command<Token>]) -> Option<(u64, usize)> {
        let budget = batch.first()?.room.budget()?;
        let account = budget.account();
        let left = (account.capacity_bytes() / CREDIT_DIVISOR).min(CREDIT_BYTES_MAX).saturating_sub(self.credit_bytes);
        // Blocked commands would keep all credit for themselves.
        let credit = if account.is_short() || batch[0].call.patience().is_some() { 0 } else { left / BATCH_CREDIT_DIVISOR };
        Some(((budget.promised_bytes().max(account.unreserved_bytes()) + credit) as u64, credit / batch.len()))
    }

    /// Sends a batch, in several messages where it is too long for one.
    fn begin(&mut self, batch: Batch) {
        let (mut requests, mut under_way, mut bytes) = (Vec::new(), Vec::new(), 0);
        let deadline = deadline::after(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS) + deadline::GRACE);
        let (allowance, credit_bytes) = self.allowance(&batch).map_or((None, 0), |(allowance, credit)| (Some(allowance), credit));
        for command in batch {
            let size = command.call.wrappers.iter().chain(&command.call.arguments).map(Bytes::len).sum::<usize>();
            if bytes + size > limits::ENVELOPE_BYTES_MAX && !requests.is_empty() {
                self.send(std::mem::take(&mut requests), std::mem::take(&mut under_way), allowance);
                bytes = 0;
            }
            bytes += size;
            self.next += 1;
            let Command { shard, slots, call, tag, is_beside_queue, room, mut token, .. } = command;
            token.enter("forward");
            let trace = token.stage().and_then(spans::context_of).map(Bytes::from);
            self.watch(self.next, &mut token);
            under_way.push((self.next, Waiting { token, is_write: call.spec.is_write(), is_beside_queue, room, credit_bytes, deadline }));
            requests.push(ForwardRequest {
                id: self.next,
                to: self.to.0,
                shard: shard.0,
                slots: slots.map(wire::slots_to_wire),
                is_beside_queue,
                tag: tag.map(wire::tag_to_wire),
                arguments: call.words(),
                database: call.keyspace.database.into(),
                rights: call.rights.as_ref().map(|rights| rights.encode()),
                waits_since_ms: call.waits_since_ms,
                spans_shards: call.spans_shards,
                trace,
            });
        }
        self.send(requests, under_way, allowance);
    }

    /// Has a task watch for the withdrawal of a blocking command.
    fn watch(&mut self, id: u64, token: &mut Token) {
        if let Some(mut withdrawal) = token.take_withdrawal() {
            self.watchers.spawn(async move {
                withdrawal.closed().await;
                id
            });
        }
    }

    fn send(&mut self, requests: Vec<ForwardRequest>, under_way: Vec<(u64, Waiting)>, reply_allowance: Option<u64>) {
        self.buffers.note_requests(argument_bytes(&requests));
        match self.sender.try_send(ForwardBatch { requests, abandoned: Vec::new(), reply_allowance }) {
            Ok(()) => {
                self.credit_bytes += under_way.iter().map(|(_, waiting)| waiting.credit_bytes).sum::<usize>();
                self.waiting.extend(under_way);
            }
            Err(_) => under_way.into_iter().for_each(|(_, waiting)| waiting.end(Outcome::NotDone(NotDone::Busy))),
        }
    }

    /// Carries batches and outcomes until the stream ends.
    async fn carry(&mut self, mut replies: Streaming<ForwardReplies>, batches: &mut mpsc::Receiver<Batch>) {
        let mut sweep = interval(Duration::from_millis(500));
        loop {
            tokio::select! {
                biased;
                message = replies.message() => {
                    let Ok(Some(ForwardReplies { replies })) = message else { return };
                    if replies.iter().map(wire::reply_size).sum::<usize>() > BULK_BYTES {
                        tokio::task::yield_now().await;
                    }
                    for reply in replies {
                        if let Some(waiting) = self.waiting.remove(&reply.id) {
                            self.credit_bytes -= waiting.credit_bytes;
                            self.buffers.note_reply(wire::reply_size(&reply));
                            waiting.end(wire::outcome_from_wire(reply));
                        }
                    }
                }
                Some(watched) = self.watchers.join_next() => {
                    if let Some(id) = watched.ok().filter(|id| self.waiting.contains_key(id)) {
                        // Where the stream is full, the command waits until its turn is over.
                        let _ = self.sender.try_send(ForwardBatch { abandoned: vec![id], ..ForwardBatch::default() });
                    }
                }
                batch = batches.recv() => {
                    let Some(batch) = batch else { return };
                    self.begin(batch);
                }
                now = sweep.tick() => {
                    if self.waiting.is_empty() && self.buffers.are_large() {
                        return;
                    }
                    // A leader that stands still answers nothing: a new connection finds out.
                    if self.waiting.values().any(|waiting| waiting.deadline < now) {
                        return;
                    }
                }
            }
        }
    }

    fn end(self) {
        for waiting in self.waiting.into_values() {
            let is_write = waiting.is_write;
            waiting.end(if is_write {
                Outcome::Unknown("the connection to the leader was lost")
            } else {
                Outcome::NotDone(NotDone::NotLeader(None))
            });
        }
    }
}

/// Serves the commands that another node forwards here. Outcomes that come at once go back together.
pub(in crate::shell) async fn serve(
    host: HostHandle,
    mut batches: Streaming<ForwardBatch>,
    sender: mpsc::Sender<Result<ForwardReplies, Status>>,
) {
    let mut buffers = StreamBuffers::new(&host.memory);
    let mut served = Served {
        host,
        completions: Arc::default(),
        readers: JoinSet::new(),
        turns: Arc::default(),
        waiting: BTreeMap::new(),
        rights: BTreeMap::new(),
        held: BTreeMap::new(),
    };
    loop {
        let completed = tokio::select! {
            biased;
            completed = served.completions.take() => completed,
            batch = batches.message() => {
                let Ok(Some(ForwardBatch { requests, abandoned, reply_allowance })) = batch else { return };
                abandoned.iter().for_each(|id| drop(served.waiting.remove(id)));
                buffers.note_requests(argument_bytes(&requests));
                served.submit(requests, reply_allowance.map(|bytes| bytes as usize));
                // Batches that have arrived together are decoded without a pause, and Raft's messages share this thread.
                tokio::task::coop::consume_budget().await;
                continue;
            }
        };
        let (mut replies, mut held, mut bytes) = (Vec::with_capacity(completed.len()), Vec::new(), 0);
        for (id, outcome) in completed {
            served.waiting.remove(&id);
            let reply = wire::outcome_to_wire(id, &outcome);
            drop(outcome);
            let size = wire::reply_size(&reply);
            buffers.note_reply(size);
            if bytes + size > BULK_BYTES && !replies.is_empty() {
                let Some(()) = send_replies(&sender, std::mem::take(&mut replies), bytes).await else { return };
                held.clear();
                bytes = 0;
            }
            bytes += size;
            replies.push(reply);
            held.push(served.held.remove(&id));
        }
        let Some(()) = send_replies(&sender, replies, bytes).await else { return };
    }
}

/// Sends replies of so many bytes, and waits until the connection has taken large ones. None if the other node is gone or takes nothing: it must not
/// keep the memory that others need.
async fn send_replies(sender: &mpsc::Sender<Result<ForwardReplies, Status>>, replies: Vec<ForwardReply>, bytes: usize) -> Option<()> {
    let sent = async {
        sender.send(Ok(ForwardReplies { replies })).await.ok()?;
        if bytes > BULK_BYTES {
            drop(sender.reserve_many(UNSENT_MESSAGES_MAX).await.ok()?);
            tokio::task::yield_now().await;
        }
        Some(())
    };
    timeout(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS) + deadline::GRACE, sent).await.ok()?
}

/// The call that another node forwards: one for a shard. What a connection answers by itself is never forwarded, and no shard could evaluate it.
pub fn call_of(arguments: Vec<Bytes>, database: u32) -> Result<Call, ErrorReply> {
    let database = u8::try_from(database).ok().filter(|database| *database < DATABASES).ok_or(ErrorReply::NO_SUCH_DATABASE)?;
    let mut call = transaction::parse_part(arguments)?;
    call.keyspace.database = database;
    if matches!(call.spec.run, Run::Connection(_) | Run::Exec | Run::Hop) {
        return Err(ErrorReply::new(format!("ERR '{}' was forwarded, and cannot be executed by another node", call.spec.name)));
    }
    Ok(call)
}

/// What the leader keeps for one stream of forwarded commands. All of it ends with the stream, so nothing waits for the clients of a node that died.
struct Served {
    host: HostHandle,
    completions: Arc<CompletionQueue>,
    readers: JoinSet<()>,
    turns: Arc<Turns>,
    /// Commands that wait for their keys, by id.
    waiting: BTreeMap<u64, Abandoned>,
    /// By their text: to parse rules takes longer than most scripts.
    rights: BTreeMap<Bytes, Arc<Rights>>,
    /// For each unanswered command, the memory for the requests and the replies of its batch.
    held: BTreeMap<u64, Arc<(Reservation, ReplyRoom)>>,
}

impl Served {
    fn rights(&mut self, text: &[u8]) -> Result<Arc<Rights>, ErrorReply> {
        if let Some(rights) = self.rights.get(text) {
            return Ok(rights.clone());
        }
        let rights = Arc::new(Rights::decode(text).ok_or(ErrorReply::fixed("ERR the ACL rules from another node are malformed"))?);
        if self.rights.len() >= limits::FORWARDED_RIGHTS_MAX {
            self.rights.clear();
        }
        self.rights.insert(Bytes::copy_from_slice(text), rights.clone());
        Ok(rights)
    }

    /// Gives a batch to the host, in its order. Reads beside the queue are answered at once, and so together. If they take long,
    /// a task of their own answers the rest, so that other clients' commands are not behind them.
    fn submit(&mut self, requests: Vec<ForwardRequest>, allowance: Option<usize>) {
        let account = &self.host.memory;
        let (bytes, mut memory) = (argument_bytes(&requests) + requests.len() * COMMAND_BYTES, account.reserve_in(Pool::ForwardedRequests));
        let is_refused = bytes > account.unreserved_bytes() && !memory.try_reach(bytes);
        let room = ReplyRoom::new(Arc::new(ReplyBudget::new(account, Pool::ForwardedReplies)), allowance);
        let (mut commands, mut reads, held) = (Vec::new(), Vec::new(), Arc::new((memory, room.clone())));
        for request in requests {
            self.held.insert(request.id, held.clone());
            let begin = || tracing::debug_span!(parent: None, "serve", shard = %ShardId(request.shard));
            let span = spans::continue_from(request.trace.as_deref().unwrap_or_default(), begin);
            let token = Token::in_batch(self.completions.expect(request.id), &span);
            let call = call_of(request.arguments, request.database).and_then(|call| {
                let rights = request.rights.map(|text| self.rights(&text)).transpose()?;
                Ok(Call { rights, waits_since_ms: request.waits_since_ms, spans_shards: request.spans_shards, ..call })
            });
            let refusal = match call {
                _ if request.to != self.host.store.0 => Outcome::NotDone(NotDone::NotLeader(None)),
                _ if is_refused => Outcome::NotDone(NotDone::Memory { needed_bytes: 0 }),
                Err(error) => Outcome::Reply(Reply::Error(error)),
                Ok(call) => {
                    // Such a command is the only one of its batch, and so of its room.
                    self.waiting.extend(call.is_for_blocked_client().then(|| (request.id, Abandoned(room.clone()))));
                    let (shard, room, is_beside_queue) = (ShardId(request.shard), room.clone(), request.is_beside_queue);
                    let (slots, tag) = (request.slots.and_then(wire::slots_from_wire), request.tag.map(wire::tag_from_wire));
                    let command = Command { shard, slots, call: call.into(), tag, is_beside_queue, grant: None, room, token };
                    if is_beside_queue {
                        reads.push(command)
                    } else {
                        commands.push(command)
                    }
                    continue;
                }
            };
            let _ = token.send(refusal);
        }
        let Served { host, readers, turns, .. } = self;
        while readers.try_join_next().is_some() {}
        host.submit(commands);
        if reads.len() == 1 {
            return host.submit(reads.pop().and_then(|read| host.read_now(read)).into_iter().collect());
        }
        let mut reads = Reads { left: reads.into_iter(), unanswered: BTreeMap::new() };
        let pause = reads.take_turn(host);
        if pause.is_some() || !reads.unanswered.is_empty() {
            readers.spawn(reads.finish(host.clone(), pause, turns.clone()));
        }
    }
}

/// The reads of one batch that go beside the queue.
struct Reads {
    left: std::vec::IntoIter<Command<Token>>,
    /// Those that no lease has answered from memory, and all behind them for the same shard.
    unanswered: BTreeMap<ShardId, Batch>,
}

/// Why a turn has ended before the last read.
#[derive(Clone, Copy)]
enum Pause {
    Time,
    BulkReply,
}

impl Reads {
    fn take_turn(&mut self, host: &HostHandle) -> Option<Pause> {
        let (room, end_micros) = (self.left.as_slice().first()?.room.clone(), host.clock.micros() + READ_TURN_MICROS);
        let before = room.bytes();
        while let Some(read) = self.left.next() {
            if let Some(earlier) = self.unanswered.get_mut(&read.shard) {
                earlier.push(read);
            } else if let Some(read) = host.read_now(read) {
                self.unanswered.insert(read.shard, vec![read]);
            }
            match self.left.len() {
                0 => {}
                _ if room.bytes() >= before + BULK_BYTES => return Some(Pause::BulkReply),
                _ if host.clock.micros() >= end_micros => return Some(Pause::Time),
                _ => {}
            }
        }
        None
    }

    async fn finish(mut self, host: HostHandle, mut pause: Option<Pause>, turns: Arc<Turns>) {
        while let Some(why) = pause {
            match why {
                Pause::Time => tokio::task::yield_now().await,
                Pause::BulkReply => turns.wait().await,
            }
            pause = self.take_turn(&host);
        }
        join_all(self.unanswered.into_values().map(|reads| host.clone().read_in_order(reads))).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_connection_answers_is_no_call_for_a_shard() {
        let call = |words: &[&'static str]| call_of(words.iter().map(|word| Bytes::from_static(word.as_bytes())).collect(), 0);
        assert_eq!(call(&["GET", "k"]).map(|call| call.spec.name).map_err(|error| error.text().to_owned()), Ok("get"));
        for words in [&["PING"][..], &["CLIENT", "ID"], &["COMMAND"], &["NOTHING"]] {
            assert!(call(words).is_err(), "{words:?}");
        }
    }
}
