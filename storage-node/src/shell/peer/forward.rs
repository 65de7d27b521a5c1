//! Forwarding: commands of plain clients on their way to the node that leads.
//!
//! What a client sends at once travels at once, and reaches the leader in its order. There is one hop.
//! Where the connection is lost, writes under way have an unknown outcome and reads had no effect. The router [retries](crate::pipeline::retry) both.
//! The leader hears when the client of a command such as BLPOP goes away, and takes nothing for it from then on.

use super::{connector::CONNECT, wire};
use crate::{
    host::{Command, NotDone, Outcome, ReplyRoom},
    limits,
    shell::{
        client::{completions::CompletionQueue, router::Abandoned},
        proto::{ForwardBatch, ForwardReplies, ForwardRequest, peer_client::PeerClient},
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
    acl::Rights,
    command::{Call, Run},
    record::DATABASES,
    transaction,
};
use strata_telemetry::spans;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, interval, timeout},
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming, transport::Channel};
use tracing::Span;

/// Commands that one client sent at once, for shards that one other node leads.
pub(in crate::shell) type Batch = Vec<Command<Token>>;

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
    room: ReplyRoom,
    deadline: Instant,
}

impl Waiting {
    /// Gives the outcome to whoever waits. A read whose reply finds no room was not done, as on this node.
    fn end(self, outcome: Outcome) {
        let outcome = match outcome {
            Outcome::Reply(_) if self.room.is_spent() && !self.is_write => Outcome::NotDone(NotDone::Busy),
            outcome => outcome,
        };
        if let Outcome::Reply(reply) = &outcome {
            self.room.take(reply);
        }
        let _ = self.token.send(outcome);
    }
}

/// Forwards batches to one node over one stream, and begins another when it ends.
pub(in crate::shell) async fn run(to: StoreId, mut client: PeerClient<Channel>, mut batches: mpsc::Receiver<Batch>) {
    while let Some(first) = batches.recv().await {
        let (sender, requests) = mpsc::channel(limits::EVENTS_MAX);
        let opened = timeout(CONNECT, client.forward(ReceiverStream::new(requests))).await;
        let Ok(Ok(replies)) = opened else {
            // Nothing left: whoever leads may do it.
            refuse(first, NotDone::NotLeader(None));
            while let Ok(batch) = batches.try_recv() {
                refuse(batch, NotDone::NotLeader(None));
            }
            continue;
        };
        let mut link = ForwardLink { to, sender, waiting: BTreeMap::new(), next: 0, watchers: JoinSet::new() };
        link.begin(first);
        link.carry(replies.into_inner(), &mut batches).await;
        link.end().await;
    }
}

struct ForwardLink {
    to: StoreId,
    sender: mpsc::Sender<ForwardBatch>,
    waiting: BTreeMap<u64, Waiting>,
    next: u64,
    /// One for each command that waits for its keys; ends with its id if its client went away.
    watchers: JoinSet<Option<u64>>,
}

impl ForwardLink {
    /// Sends a batch, in several messages where it is too long for one.
    fn begin(&mut self, batch: Batch) {
        let (mut requests, mut under_way, mut bytes) = (Vec::new(), Vec::new(), 0);
        let deadline = deadline::after(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS) + deadline::GRACE);
        for command in batch {
            let size = command.call.wrappers.iter().chain(&command.call.arguments).map(Bytes::len).sum::<usize>();
            if bytes + size > limits::ENVELOPE_BYTES_MAX && !requests.is_empty() {
                self.send(std::mem::take(&mut requests), std::mem::take(&mut under_way));
                bytes = 0;
            }
            bytes += size;
            self.next += 1;
            let Command { shard, slots, call, tag, is_beside_queue, room, mut token, .. } = command;
            token.enter("forward");
            let trace = token.stage().and_then(spans::context_of).map(Bytes::from);
            let token = if call.patience().is_some() { self.watch(self.next, token) } else { token };
            under_way.push((self.next, Waiting { token, is_write: call.spec.is_write(), room, deadline }));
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
                trace,
            });
        }
        self.send(requests, under_way);
    }

    /// A token that passes the outcome on to `client`, while a task watches that the client still waits.
    fn watch(&mut self, id: u64, mut client: Token) -> Token {
        let (token, outcome) = Token::channel(&Span::none());
        self.watchers.spawn(async move {
            let outcome = tokio::select! {
                biased;
                outcome = outcome => outcome.ok()?,
                () = client.closed() => return Some(id),
            };
            let _ = client.send(outcome);
            None
        });
        token
    }

    fn send(&mut self, requests: Vec<ForwardRequest>, under_way: Vec<(u64, Waiting)>) {
        match self.sender.try_send(ForwardBatch { requests, abandoned: Vec::new() }) {
            Ok(()) => self.waiting.extend(under_way),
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
                    for reply in replies {
                        if let Some(waiting) = self.waiting.remove(&reply.id) {
                            waiting.end(wire::outcome_from_wire(reply));
                        }
                    }
                }
                Some(watched) = self.watchers.join_next() => {
                    if let Ok(Some(id)) = watched {
                        // Where the stream is full, the command waits until its turn is over.
                        let _ = self.sender.try_send(ForwardBatch { requests: Vec::new(), abandoned: vec![id] });
                    }
                }
                batch = batches.recv() => {
                    let Some(batch) = batch else { return };
                    self.begin(batch);
                }
                now = sweep.tick() => {
                    // A leader that stands still answers nothing: a new connection finds out.
                    if self.waiting.values().any(|waiting| waiting.deadline < now) {
                        return;
                    }
                }
            }
        }
    }

    async fn end(self) {
        for waiting in self.waiting.into_values() {
            let is_write = waiting.is_write;
            waiting.end(if is_write {
                Outcome::Unknown("the connection to the leader was lost")
            } else {
                Outcome::NotDone(NotDone::NotLeader(None))
            });
        }
        self.watchers.join_all().await;
    }
}

/// Serves the commands that another node forwards here. Outcomes that come at once go back together.
pub(in crate::shell) async fn serve(
    host: HostHandle,
    mut batches: Streaming<ForwardBatch>,
    sender: mpsc::Sender<Result<ForwardReplies, Status>>,
) {
    let mut served =
        Served { host, completions: Arc::default(), readers: JoinSet::new(), waiting: BTreeMap::new(), rights: BTreeMap::new() };
    loop {
        let completed = tokio::select! {
            biased;
            completed = served.completions.take() => completed,
            batch = batches.message() => {
                let Ok(Some(ForwardBatch { requests, abandoned })) = batch else { return };
                abandoned.iter().for_each(|id| drop(served.waiting.remove(id)));
                served.submit(requests);
                continue;
            }
        };
        let (mut replies, mut bytes) = (Vec::with_capacity(completed.len()), 0);
        for (id, outcome) in completed {
            served.waiting.remove(&id);
            let reply = wire::outcome_to_wire(id, &outcome);
            let size = wire::reply_size(&reply);
            if bytes + size > limits::ENVELOPE_BYTES_MAX && !replies.is_empty() {
                let Ok(()) = sender.send(Ok(ForwardReplies { replies: std::mem::take(&mut replies) })).await else { return };
                bytes = 0;
            }
            bytes += size;
            replies.push(reply);
        }
        if sender.send(Ok(ForwardReplies { replies })).await.is_err() {
            return;
        }
    }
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
    /// Commands that wait for their keys, by id.
    waiting: BTreeMap<u64, Abandoned>,
    /// By their text: to parse rules takes longer than most scripts.
    rights: BTreeMap<Bytes, Arc<Rights>>,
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

    /// Gives a batch to the host, in its order. Many reads beside the queue take long: a task of their own
    /// answers them, so that other clients' commands are not behind them.
    fn submit(&mut self, requests: Vec<ForwardRequest>) {
        let (mut commands, mut reads, room) = (Vec::new(), Vec::new(), ReplyRoom::default());
        for request in requests {
            let begin = || tracing::debug_span!(parent: None, "serve", shard = %ShardId(request.shard));
            let span = spans::continue_from(request.trace.as_deref().unwrap_or_default(), begin);
            let token = Token::in_batch(self.completions.expect(request.id), &span);
            let call = call_of(request.arguments, request.database).and_then(|call| {
                let rights = request.rights.map(|text| self.rights(&text)).transpose()?;
                Ok(Call { rights, waits_since_ms: request.waits_since_ms, ..call })
            });
            let refusal = match call {
                _ if request.to != self.host.store.0 => Outcome::NotDone(NotDone::NotLeader(None)),
                Err(error) => Outcome::Reply(Reply::Error(error)),
                Ok(call) => {
                    // Such a command is the only one of its batch, and so of its room.
                    self.waiting.extend(call.patience().map(|_| (request.id, Abandoned(room.clone()))));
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
        let Served { host, readers, .. } = self;
        while readers.try_join_next().is_some() {}
        host.submit(commands);
        match reads.len() {
            0 => {}
            1 => host.submit(reads.pop().and_then(|read| host.read_now(read)).into_iter().collect()),
            _ => drop(readers.spawn(read_in_turn(host.clone(), reads))),
        }
    }
}

async fn read_in_turn(host: HostHandle, reads: Batch) {
    let mut unanswered: BTreeMap<ShardId, Batch> = BTreeMap::new();
    for read in reads {
        if let Some(earlier) = unanswered.get_mut(&read.shard) {
            earlier.push(read);
        } else if let Some(read) = host.read_now(read) {
            unanswered.insert(read.shard, vec![read]);
        }
        tokio::task::yield_now().await;
    }
    join_all(unanswered.into_values().map(|reads| host.clone().read_in_order(reads))).await;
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
