//! One client connection: requests in, replies out in their order.

mod record;
mod table;

use super::{
    client_stream::ClientStream,
    clients::Seat,
    deadline,
    node::NodeView,
    router::{Begun, Outgoing, Router, WaitingCall},
    shared,
};
use crate::{
    host::{Grant, Leased, ReplyRoom},
    limits,
    pipeline::{OwnWrites, PipelineOrder},
    routes::RouteTable,
};
use bytes::{Buf, Bytes, BytesMut};
use record::Timer;
use std::{
    io,
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use strata_base::ShardId;
use strata_kv::{
    ErrorReply, Reply,
    command::{self, Call, Keys, Run},
    pubsub,
    resp::RequestReader,
    script,
    session::{Port, QUEUED, Session},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::oneshot::error::TryRecvError,
    time::{Instant, timeout},
};
use tracing::{Instrument, Span};

/// Bytes read from a socket at once.
const READ_BYTES: usize = 64 << 10;

/// Replies are sent once there are this many bytes of them, and buffers that grew beyond it are not kept for the next request.
const BUFFER_BYTES: usize = 1 << 20;

/// A reply that is known, or under way.
enum Waiting {
    Known(Reply),
    /// Read by a lease.
    Read(Call, Reply),
    Begun(Begun, Timer),
}

/// What a connection has read and not yet answered.
struct Pipeline {
    /// Who leads what, as of its beginning.
    routes: Arc<RouteTable>,
    waiting: Vec<Waiting>,
    /// Commands that no leader has yet: each gets its own together. They are on their way before anything is waited for.
    begun: Vec<Outgoing>,
    order: PipelineOrder,
    /// What the replies to what was begun may take.
    room: ReplyRoom,
}

impl Pipeline {
    fn new(routes: Arc<RouteTable>) -> Pipeline {
        Pipeline { routes, waiting: Vec::new(), begun: Vec::new(), order: PipelineOrder::default(), room: ReplyRoom::default() }
    }
}

/// Whether a request is the beginning of an HTTP request. A web page may have a browser send one here, with commands in its body; Redis ends such a
/// connection, too.
fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

/// Counts a client that waits.
struct Blocked(Arc<NodeView>);

impl Blocked {
    fn new(node: &Arc<NodeView>) -> Blocked {
        node.counters.blocked.fetch_add(1, Relaxed);
        Blocked(node.clone())
    }
}

impl Drop for Blocked {
    fn drop(&mut self) {
        self.0.counters.blocked.fetch_sub(1, Relaxed);
    }
}

/// Ends when the client has closed its connection. What it sends meanwhile is kept for later.
async fn until_gone(stream: &mut ClientStream, input: &mut BytesMut) {
    while input.len() < BUFFER_BYTES {
        if !matches!(stream.read_buf(input).await, Ok(1..)) {
            return;
        }
    }
    std::future::pending::<()>().await;
}

/// Serves a connection until the client leaves or breaks the protocol.
pub struct Connection {
    /// Its socket.
    pub stream: ClientStream,
    /// What it remembers.
    pub session: Session,
    /// The way to shards.
    pub router: Router,
    /// What the node tells.
    pub node: Arc<NodeView>,
    /// How others reach it.
    pub seat: Seat,
    /// What it wrote.
    pub writes: OwnWrites,
}

impl Connection {
    /// Serves it.
    pub async fn run(mut self) -> io::Result<()> {
        let result = self.serve().await;
        pubsub::leave(&mut self.session, &self.node.in_table(self.router.table_name()));
        result
    }

    async fn serve(&mut self) -> io::Result<()> {
        let (mut reader, mut input, mut output) = (RequestReader::default(), BytesMut::new(), BytesMut::new());
        while !self.session.is_closing {
            // From its front again, once everything in it was answered: less memory to keep in the processor's caches.
            let is_reclaimed = input.is_empty() && input.try_reclaim(READ_BYTES);
            if !is_reclaimed && input.capacity() - input.len() < READ_BYTES / 4 {
                input.reserve(READ_BYTES);
            }
            let is_between_requests = input.is_empty();
            self.seat.show(&self.session);
            let Seat { closing, messages, .. } = &mut self.seat;
            let read = tokio::select! {
                read = self.stream.read_buf(&mut input) => read?,
                _ = closing, if is_between_requests => 0,
                message = messages.next() => {
                    self.tell(message, &mut output).await?;
                    continue;
                }
            };
            if read == 0 {
                break;
            }
            self.session.active_ms = self.node.now_ms();
            let is_large = input.len() > BUFFER_BYTES;
            loop {
                let is_drained = self.serve_batch(&mut reader, &mut input, &mut output).await?;
                self.flush(&mut output).await?;
                if is_drained || self.session.is_closing {
                    break;
                }
            }
            if is_large && input.is_empty() {
                input = BytesMut::new();
            }
        }
        // The client sees its last reply before the connection ends.
        timeout(Duration::from_millis(self.node.client_write_millis), self.stream.shutdown()).await?
    }

    /// Sends a message that the client listens for, and those behind it.
    async fn tell(&mut self, message: Option<Reply>, output: &mut BytesMut) -> io::Result<()> {
        let mut next = message;
        self.session.is_closing |= next.is_none();
        while let Some(message) = next {
            message.encode(self.session.protocol, output);
            next = if output.len() < BUFFER_BYTES { self.seat.messages.next_now() } else { None };
        }
        self.flush(output).await
    }

    /// Serves the whole requests in `input`, up to a bound; whether all of them were.
    async fn serve_batch(&mut self, reader: &mut RequestReader, input: &mut BytesMut, output: &mut BytesMut) -> io::Result<bool> {
        let mut pipeline = Pipeline::new(self.router.routes());
        if let Some(table) = self.router.table(&pipeline.routes) {
            self.session.keyspace.is_one_slot = table.is_one_slot();
        }
        // All commands of a batch together wait no longer than one. On the plain port the leader is asked instead, which is quicker.
        let patience = if self.session.port == Port::Cluster { limits::FOLLOWER_READ_MILLIS_MAX } else { 0 };
        let follower_deadline = deadline::after(Duration::from_millis(patience));
        let mut is_drained = false;
        while pipeline.waiting.len() < limits::PIPELINE_MAX && !self.session.is_closing {
            reader.restrict(!self.session.is_authenticated);
            let arguments = match reader.next(input) {
                Ok(Some(arguments)) => arguments,
                Ok(None) => {
                    is_drained = true;
                    break;
                }
                Err(error) => {
                    pipeline.waiting.push(Waiting::Known(error.reply()));
                    self.session.is_closing = true;
                    input.advance(input.len());
                    break;
                }
            };
            if arguments.is_empty() {
                continue;
            }
            let call = match self.understand(arguments) {
                Some(Ok(call)) => self.enter_table(call, &mut pipeline, output).await?,
                Some(refused) => refused,
                None => break,
            };
            let call = match call.map_err(Reply::Error).and_then(|call| self.take(call, &pipeline.routes)) {
                Ok(call) => call,
                Err(reply) => {
                    pipeline.waiting.push(Waiting::Known(reply));
                    continue;
                }
            };
            if self.serve_call(call, &mut pipeline, (input, output), follower_deadline).await?.is_break() {
                break;
            }
        }
        self.answer(&mut pipeline, output).await?;
        self.writes.answered(|| self.node.clock.monotonic_ms());
        Ok(is_drained)
    }

    /// Serves a call: answers it, or has it begun. Breaks where nothing more is served.
    async fn serve_call(
        &mut self,
        call: Call,
        pipeline: &mut Pipeline,
        (input, output): (&mut BytesMut, &mut BytesMut),
        follower_deadline: Instant,
    ) -> io::Result<ControlFlow<()>> {
        let mut call = script::resolve(call, &self.node.in_table(self.router.table_name()));
        if script::needs_libraries(&call) {
            // One of those before it may be about libraries.
            self.answer(pipeline, output).await?;
            match self.libraries().await {
                Ok(libraries) => call = script::with_libraries(call, &libraries),
                Err(refusal) => {
                    pipeline.waiting.push(Waiting::Known(refusal));
                    return Ok(ControlFlow::Continue(()));
                }
            }
        }
        if matches!(call.spec.run, Run::Connection(_) | Run::Exec) {
            return self.serve_own(&call, pipeline, output).await;
        }
        if call.spec.is_write() {
            self.writes.begin();
        }
        let mut timer = self.time(&call);
        let grant = match self.read_at_once(&call, pipeline) {
            (Leased::Reply(reply), shard) => {
                self.record(&call, timer, shard, &reply);
                pipeline.room.take(&reply);
                pipeline.waiting.push(Waiting::Read(call, reply));
                return Ok(ControlFlow::Continue(()));
            }
            (Leased::Disk(grant), _) => Some(grant),
            (Leased::Host, _) => None,
        };
        match self.begin(call, grant, &timer.span, pipeline) {
            Ok(command) => pipeline.waiting.push(Waiting::Begun(command, timer)),
            Err(call) => {
                // Several shards, or one that nobody leads: their order with what is under way is kept by waiting for that first.
                self.answer(pipeline, output).await?;
                if self.session.is_closing {
                    return Ok(ControlFlow::Break(()));
                }
                let asked = call.clone();
                let routed = self.route(call, follower_deadline, (input, output)).instrument(timer.span.clone());
                let Some(reply) = routed.await? else { return Ok(ControlFlow::Break(())) };
                // How long a client wanted to wait for its keys says nothing of the node.
                if asked.patience().is_some() {
                    timer.begun_micros = self.node.clock.micros();
                }
                self.record(&asked, timer, self.router.shard_of(&asked), &reply);
                pipeline.waiting.push(Waiting::Known(reply));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Serves what the connection answers.
    async fn serve_own(&mut self, call: &Call, pipeline: &mut Pipeline, output: &mut BytesMut) -> io::Result<ControlFlow<()>> {
        // It may change how replies look: those before it go out first.
        self.answer(pipeline, output).await?;
        if self.session.is_closing {
            return Ok(ControlFlow::Break(()));
        }
        let timer = self.time(call);
        let reply = self.answer_call(call).instrument(timer.span.clone()).await;
        self.record(call, timer, None, &reply);
        self.seat.show_now(&self.session);
        if call.spec.name.ends_with("unsubscribe") || call.spec.name == "reset" {
            // They came before.
            while let Some(message) = self.seat.messages.next_now() {
                message.encode(self.session.protocol, output);
            }
        }
        self.put(&reply, output);
        Ok(ControlFlow::Continue(()))
    }

    /// The call of a request, or the reply to one that is none. Nothing where the connection ends without a reply.
    fn understand(&mut self, arguments: Vec<Bytes>) -> Option<Result<Call, ErrorReply>> {
        let name = arguments[0].clone();
        match command::parse(arguments) {
            Ok(mut call) => Some(
                self.session
                    .admit(&mut call, &self.node.in_table(self.router.table_name()))
                    .map(|()| call)
                    .inspect_err(|_| self.session.refuse()),
            ),
            Err(_) if is_http(&name) => {
                tracing::warn!(client = self.session.address, "closed a connection that sent an HTTP request to a Redis port");
                self.session.is_closing = true;
                None
            }
            Err(error) => {
                self.session.refuse();
                self.node.statistics.reject(None, &error);
                Some(Err(error))
            }
        }
    }

    /// The call, or the reply where it waits for EXEC. A cluster client hears at once that it asks the wrong node, so that it can send the whole to the right one.
    fn take(&mut self, call: Call, routes: &RouteTable) -> Result<Call, Reply> {
        if self.session.transaction.is_some()
            && self.session.port == Port::Cluster
            && let Some(error) = self.router.misplaced(routes, &call)
        {
            self.session.refuse();
            return Err(Reply::Error(error));
        }
        self.session.take(call).map_err(Reply::Error)?.ok_or(QUEUED)
    }

    /// The long way of a call, while nothing else of the connection is under way. None if the connection ends before there is a reply.
    async fn route(
        &mut self,
        call: Call,
        follower_deadline: Instant,
        (input, output): (&mut BytesMut, &mut BytesMut),
    ) -> io::Result<Option<Reply>> {
        if self.reads_followers()
            && let Some(reply) = self.router.read_follower(&call, follower_deadline).await
        {
            return Ok(Some(reply));
        }
        if call.patience().is_some() || matches!(call.spec.run, Run::UntilArchived(_)) {
            self.flush(output).await?;
            loop {
                let reply = self.wait(call.clone(), input).await;
                if !reply.as_ref().is_some_and(|reply| self.router.is_replaced(reply)) {
                    return Ok(reply);
                }
                if let Err(refusal) = self.enter_successor().await {
                    return Ok(Some(refusal));
                }
            }
        }
        let watching = matches!(call.spec.run, Run::Watch(_)).then(|| call.clone());
        let reply = self.route_in_table(self.port_for(&call), call).await;
        Ok(Some(match watching {
            Some(call) => self.session.watch(&call, reply),
            None => reply,
        }))
    }

    /// The reply to a call that may take as long as the client likes; none if the connection ends before there is one.
    async fn wait(&mut self, call: Call, input: &mut BytesMut) -> Option<Reply> {
        let (_counted, now_ms) = (Blocked::new(&self.node), self.node.now_ms());
        let Connection { stream, router, session, seat: Seat { closing, unblocked, is_waiting, .. }, .. } = self;
        // What was meant for an earlier wait is not for this one.
        while unblocked.try_recv().is_ok() {}
        is_waiting.store(true, Relaxed);
        let reply = if call.patience().is_none() {
            tokio::select! {
                biased;
                reply = router.route(session.port, call) => Some(reply),
                () = until_gone(stream, input) => None,
                _ = closing => None,
            }
        } else {
            let mut waiting = WaitingCall::new(call, now_ms);
            loop {
                tokio::select! {
                    biased;
                    reply = router.ask_in_turn(session.port, &mut waiting) => match reply {
                        // A node that stops ends a turn first: what was taken in it reaches the client.
                        None if !matches!(closing.try_recv(), Err(TryRecvError::Empty)) => break None,
                        None => match unblocked.try_recv() {
                            Ok(true) => break Some(Reply::Error(ErrorReply::UNBLOCKED)),
                            Ok(false) => break Some(Reply::NullArray),
                            Err(_) => {}
                        },
                        reply => break reply,
                    },
                    () = until_gone(stream, input) => break None,
                }
            }
        };
        is_waiting.store(false, Relaxed);
        session.is_closing |= reply.is_none();
        reply
    }

    /// Every library of functions, or why there is none to be had.
    async fn libraries(&mut self) -> Result<Reply, Reply> {
        match self.route_in_table(Port::Plain, script::libraries_call()).await {
            refusal @ Reply::Error(_) => Err(refusal),
            libraries => Ok(libraries),
        }
    }

    /// The port whose manners a call is answered with. Libraries lie in one shard of the table, and whoever loads one on every node means the cluster.
    fn port_for(&self, call: &Call) -> Port {
        if call.spec.keys == Keys::LIBRARIES { Port::Plain } else { self.session.port }
    }

    /// Answers what is for the connection. What that changes of the cluster is there before the client hears of it.
    async fn answer_call(&mut self, call: &Call) -> Reply {
        let node = self.node.clone();
        let is_exec = matches!(call.spec.run, Run::Exec);
        let changes = |name: &str| ["acl|setuser", "acl|deluser", "config|set"].contains(&name);
        let may_change = changes(call.spec.name) || (is_exec && self.session.transaction.as_ref().is_some_and(|queue| queue.has(changes)));
        // One after the other, so that each hears what became of its own change.
        let _alone = if may_change { Some(node.shared.changing.lock().await) } else { None };
        let reply =
            if is_exec { self.execute().await } else { call.answer(&mut self.session, &self.node.in_table(self.router.table_name())) };
        if !matches!(reply, Reply::Error(_)) {
            self.router.share_scripts(call).await;
        }
        if !may_change {
            return reply;
        }
        shared::keep(&node, &self.router).await.map_or_else(Reply::Error, |()| reply)
    }

    /// Executes what was gathered since MULTI.
    async fn execute(&mut self) -> Reply {
        const NEEDS_ALL_KEYS: ErrorReply = ErrorReply::fixed(
            "ERR KEYS, SCAN, DBSIZE, RANDOMKEY and FLUSHALL cannot be part of a transaction in a cluster of several shards; nothing was executed",
        );
        let mut execution = match self.session.execute(&self.node.in_table(self.router.table_name())) {
            Ok(execution) => execution.with_scripts(&self.node.in_table(self.router.table_name())),
            Err(error) => return Reply::Error(error),
        };
        if execution.needs_libraries() {
            match self.libraries().await {
                Ok(libraries) => execution = execution.with_libraries(&libraries),
                Err(refusal) => return refusal,
            }
        }
        if execution.needs_all_keys() && self.router.routes().announced(self.router.table_name()).len() != 1 {
            return Reply::Error(NEEDS_ALL_KEYS);
        }
        let reply = match execution.for_shard() {
            None => None,
            Some(call) => {
                if call.spec.is_write() {
                    self.writes.begin();
                }
                Some(self.route_in_table(self.session.port, call).await)
            }
        };
        execution.finish(reply, &mut self.session, &self.node.in_table(self.router.table_name()))
    }

    /// Whether followers may answer: a cluster client says so, and for plain clients a setting.
    fn reads_followers(&self) -> bool {
        match self.session.port {
            Port::Cluster => self.session.is_read_only,
            Port::Plain => self.node.plain_staleness_millis.is_some_and(|age| self.writes.are_in(|| self.node.clock.monotonic_ms(), age)),
        }
    }

    /// A reply that needs no host, while there is room for it.
    fn read_at_once(&self, call: &Call, pipeline: &Pipeline) -> (Leased, Option<ShardId>) {
        if pipeline.room.is_spent() {
            return (Leased::Host, None);
        }
        self.router.read_at_once((self.session.port, self.reads_followers()), call, |shard| pipeline.order.may_answer_at_once(shard))
    }

    fn begin(&self, call: Call, grant: Option<Box<Grant>>, span: &Span, pipeline: &mut Pipeline) -> Result<Begun, Call> {
        let Pipeline { routes, begun: earlier, order, room, .. } = pipeline;
        let is_write = call.spec.is_write();
        let asked = (self.port_for(&call), call, grant, span);
        let begun = self.router.begin(routes, asked, earlier, room, |shard| order.is_beside_queue(shard, is_write))?;
        order.begin(begun.shard(), is_write, earlier.iter_mut().map(|(_, command)| command));
        // A read that this write must not pass was perhaps granted here, by a follower: it goes where the write goes.
        let leader = earlier.last().map(|(leader, _)| *leader).filter(|_| is_write);
        for (to, command) in earlier.iter_mut().filter(|(_, command)| command.shard == begun.shard() && command.grant.is_some()) {
            if let (Some(leader), false) = (leader, command.is_beside_queue) {
                (*to, command.grant) = (leader, None);
            }
        }
        Ok(begun)
    }

    /// Answers everything that was read, in its order; nothing is in a queue then. Replies that are many or large are sent while the rest is
    /// waited for.
    async fn answer(&mut self, pipeline: &mut Pipeline, output: &mut BytesMut) -> io::Result<()> {
        self.router.submit(&mut pipeline.begun);
        let Pipeline { waiting, order, .. } = std::mem::replace(pipeline, Pipeline::new(self.router.routes()));
        let has_writes = order.has_writes();
        let (mut waiting, mut switched) = (waiting.into_iter(), None);
        while let Some(next) = waiting.next() {
            let reply = match next {
                Waiting::Known(reply) => Some(reply),
                Waiting::Read(_, reply) if switched.is_none() => Some(reply),
                Waiting::Read(call, _) => Some(self.repeat_in_successor(&call, &mut switched).await),
                Waiting::Begun(mut begun, timer) => {
                    let (call, shard) = (begun.call.clone(), begun.shard());
                    let behind = waiting.as_mut_slice().iter_mut();
                    let behind = behind.filter_map(|waiting| if let Waiting::Begun(begun, _) = waiting { Some(begun) } else { None });
                    let mut reply = match begun.refusal(self.session.port, behind).await {
                        Some(reply) if switched.is_none() && self.router.table(&self.router.routes()).is_some() => Some(reply),
                        _ => self.router.finish(self.session.port, begun, !has_writes, &timer.span).await,
                    };
                    if reply.as_ref().is_some_and(|reply| switched.is_some() || self.router.is_replaced(reply)) {
                        reply = Some(self.repeat_in_successor(&call, &mut switched).await);
                    }
                    reply.inspect(|reply| self.record(&call, timer, Some(shard), reply))
                }
            };
            let Some(reply) = reply else {
                self.session.is_closing = true;
                break;
            };
            self.put(&reply, output);
            if output.len() > BUFFER_BYTES {
                self.flush(output).await?;
            }
        }
        Ok(())
    }

    fn put(&mut self, reply: &Reply, output: &mut BytesMut) {
        self.node.count(reply);
        if self.session.takes_reply() || reply.is_push() {
            reply.encode(self.session.protocol, output);
        }
    }

    async fn flush(&mut self, output: &mut BytesMut) -> io::Result<()> {
        if output.is_empty() {
            return Ok(());
        }
        let is_large = output.len() > 2 * BUFFER_BYTES;
        let deadline = Duration::from_millis(self.node.client_write_millis);
        let write = async {
            self.stream.write_all_buf(output).await?;
            self.stream.flush().await
        };
        let written = timeout(deadline, write).await;
        written.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the client does not take its replies"))??;
        if is_large {
            *output = BytesMut::new();
        }
        Ok(())
    }
}
