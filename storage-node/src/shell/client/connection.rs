//! One client connection: requests in, replies out in their order.

mod all_keys;
mod blocked;
mod change_stream;
mod hop;
mod input;
mod lasting;
mod observers;
mod own;
mod record;
mod scripts;
mod socket;
mod table;
mod turns;
mod unknown_users;
pub(super) mod withdrawals;

use super::{
    messages::Delivery,
    node_view::NodeView,
    registry::Seat,
    router::{Batch, Begun, Router},
};
use crate::{
    host::{Leased, ReplyRoom},
    limits,
    pipeline::OwnWrites,
    routes::{RouteTable, coverage::Client},
    shell::runtime::deadline,
};
use bytes::{Bytes, BytesMut};
use input::{Input, MEMORY_LIMIT, is_http};
pub use lasting::SessionMemory;
use observers::Tracker;
use record::Timer;
pub use socket::Socket;
use socket::{PIECE_BYTES, TURN_BYTES};
use std::{
    io,
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use strata_kv::{
    ErrorReply, Reply,
    command::{self, Call, Keys, Run, scripting},
    connection::{
        pubsub,
        session::{Port, QUEUED, Session},
    },
    format::mirror::ReadRequest,
    protocol::resp::ProtocolError,
};
use tokio::time::Instant;
use tracing::Instrument;
pub use turns::Turns;

/// A reply that is known, or under way.
enum Waiting {
    Known(Reply),
    /// Read by a lease.
    Read(Call, Reply),
    Begun(Begun, Timer),
}

impl Waiting {
    fn begun(&self) -> Option<&Begun> {
        if let Waiting::Begun(begun, _) = self { Some(begun) } else { None }
    }
}

/// What a connection has read and not yet answered.
struct Pipeline {
    waiting: Vec<Waiting>,
    /// Those of them that go to leaders.
    batch: Batch,
    libraries: scripts::CheckedLibraries,
    /// Set by the first command that goes the long way. All commands together wait no longer for a follower than one.
    follower_deadline: Option<Instant>,
    /// The memory of requests that a quota has delayed.
    aside: Option<crate::memory::Reservation>,
}

impl Pipeline {
    fn new(router: &Router, expected_commands: usize) -> Pipeline {
        /// Maximum number of places that are allocated on a guess, which the account does not count.
        const EXPECTED_MAX: usize = 16;
        let waiting = Vec::with_capacity(expected_commands.min(EXPECTED_MAX));
        Pipeline { waiting, batch: Batch::new(router), libraries: Default::default(), follower_deadline: None, aside: None }
    }

    fn has_room(&self) -> bool {
        self.waiting.len() < limits::PIPELINE_MAX
            && self.batch.argument_bytes < limits::PIPELINE_BYTES_MAX
            && self.libraries.calls < limits::PIPELINE_FUNCTIONS_MAX
    }

    /// Returns what is to be answered, and begins anew.
    fn end(&mut self, router: &Router) -> (Vec<Waiting>, Batch) {
        self.libraries = Default::default();
        (std::mem::take(&mut self.waiting), self.batch.end(router))
    }

    /// Returns what is to be answered if no command follows, which saves making another batch.
    fn finish(&mut self) -> Vec<Waiting> {
        self.libraries = Default::default();
        if self.waiting.iter().any(|waiting| waiting.begun().is_some()) {
            // As in `Batch::end`: a connection that waits must not borrow its routes.
            self.batch.routes = Arc::<RouteTable>::clone(&self.batch.routes).into();
        }
        std::mem::take(&mut self.waiting)
    }
}

/// Serves a connection until the client leaves or breaks the protocol.
pub struct Connection {
    /// Its socket.
    pub socket: Socket,
    /// What it remembers.
    pub session: Session,
    /// The way to shards.
    pub router: Router,
    /// What the node tells.
    pub node: Arc<NodeView>,
    /// How others reach it.
    pub seat: Seat,
    /// How old its slot map may be.
    pub client: Client,
    /// What it wrote.
    pub writes: OwnWrites,
    /// What the node knows of its cache, if it has one.
    pub tracker: Option<Tracker>,
    /// The scripts that it has used lately.
    pub scripts: scripting::RecentScripts,
    /// The random numbers of its reads.
    pub rng: fastrand::Rng,
    /// Whether its session was made before the node knew the users.
    pub awaits_users: bool,
    /// The memory of its session.
    pub memory: SessionMemory,
    /// The mean [cost](ReplyRoom::cost) of the replies of its last batch. The next ones are likely to be similar.
    pub reply_cost: usize,
    /// The number of those replies.
    pub reply_count: usize,
    /// What `MIRROR READ NEXT` stands for. None unless the last MIRROR READ has returned a page.
    pub next_read: Option<Box<ReadRequest>>,
}

impl Connection {
    /// Serves it.
    pub async fn run(&mut self) -> io::Result<()> {
        let result = self.serve().await;
        pubsub::leave(&mut self.session, &self.node.in_table(self.router.table_name()));
        result
    }

    /// Work is boxed here and below, so that an idle or waiting connection holds only the futures that it uses.
    async fn serve(&mut self) -> io::Result<()> {
        let (mut input, mut output) = (Input::new(self.seat.gauge.clone()), BytesMut::new());
        while !self.session.is_closing {
            if let ControlFlow::Break(message) = input.reserve_or(self.seat.messages.next()).await? {
                Box::pin(self.tell(message, &mut output)).await?;
                continue;
            }
            let is_between_requests = input.is_empty();
            self.seat.show(&self.session);
            let Seat { closing, messages, idle, .. } = &mut self.seat;
            idle.begin(&self.session);
            let is_open = tokio::select! {
                is_open = input.read(&mut self.socket) => !self.seat.gauge.is_evicted() && is_open?,
                _ = closing, if is_between_requests => false,
                message = messages.next() => {
                    Box::pin(self.tell(message, &mut output)).await?;
                    continue;
                }
            };
            if !is_open {
                break;
            }
            self.seat.idle.end();
            self.session.active_ms = self.node.now_ms();
            loop {
                // Allocating first lets the compiler build the future in place. `Box::pin` copies its kilobytes.
                let is_drained = Box::into_pin(Box::write(Box::new_uninit(), self.serve_batch(&mut input, &mut output))).await?;
                self.settle(&mut input);
                self.socket.send(&mut output).await?;
                if is_drained || self.session.is_closing {
                    break;
                }
            }
        }
        drop(input);
        self.socket.shut_down().await
    }

    /// Frees the memory of a batch that is answered.
    fn settle(&mut self, input: &mut Input) {
        if self.session.transaction.is_none() {
            input.end_transaction();
        }
        input.settle();
        self.seat.gauge.session_bytes.store(self.memory.settle(&self.session), Relaxed);
    }

    /// Sends a message that the client listens for, and those behind it.
    async fn tell(&mut self, message: Option<Delivery>, output: &mut BytesMut) -> io::Result<()> {
        let (mut next, mut bytes) = (message, 0);
        self.session.is_closing |= next.is_none();
        while let Some(message) = next {
            self.socket.put(message.reply(), self.session.protocol, output).await?;
            bytes += message.reply().1;
            next = if bytes < TURN_BYTES { self.seat.messages.next_now() } else { None };
        }
        self.socket.send(output).await
    }

    /// Whether a batch takes another command. One that ends early costs a round, but one whose replies do not fit is repeated command by command.
    fn has_room(&self, pipeline: &Pipeline, input: &mut Input) -> bool {
        /// So many commands need no reservation.
        const COMMANDS_MIN: usize = 8;
        let (commands, bytes_max) = (pipeline.waiting.len(), self.node.host.memory.batch_bytes_max());
        pipeline.has_room()
            && pipeline.batch.room.bytes() <= bytes_max / 8
            && commands * self.reply_cost <= bytes_max / 2
            && (commands < COMMANDS_MIN || input.has_room())
    }

    /// Serves the whole requests in `input`, up to a bound; whether all of them were.
    async fn serve_batch(&mut self, input: &mut Input, output: &mut BytesMut) -> io::Result<bool> {
        let mut pipeline = Pipeline::new(&self.router, self.reply_count);
        if let Some(table) = self.router.table(&pipeline.batch.routes) {
            self.session.keyspace.is_one_slot = table.is_one_slot();
        }
        let (mut is_drained, mut admission, mut read_bytes) = (false, Ok(()), 0);
        while self.has_room(&pipeline, input) && !self.close_if_evicted() {
            let arguments = match input.next(self.session.is_authenticated) {
                Ok(Some(arguments)) => arguments,
                Ok(None) => {
                    is_drained = true;
                    break;
                }
                Err(error) => {
                    pipeline.waiting.push(Waiting::Known(self.refuse_request(&error)));
                    continue;
                }
            };
            if arguments.is_empty() {
                continue;
            }
            if self.awaits_users {
                admission = if admission.is_ok() { Box::pin(self.await_users(&arguments[0])).await } else { admission };
                if let Err(refusal) = &admission {
                    pipeline.waiting.push(Waiting::Known(Reply::Error(refusal.clone())));
                    // The rest of a transaction or of an HTTP request must not run once the users are known.
                    self.session.is_closing = arguments[0].eq_ignore_ascii_case(b"multi") || is_http(&arguments[0]);
                    continue;
                }
            }
            let call = match self.understand(arguments) {
                Some(Ok(call)) if self.needs_admission(&pipeline) => {
                    Box::pin(self.admit_to_table(call, input, &mut pipeline, output)).await?
                }
                Some(understood) => understood,
                None => break,
            };
            if self.session.is_closing {
                break;
            }
            let call = match call.map_err(Reply::Error).and_then(|call| self.take(call, input, &pipeline.batch.routes)) {
                Ok(call) => call,
                Err(reply) => {
                    pipeline.waiting.push(Waiting::Known(reply));
                    continue;
                }
            };
            let flow = match input.has_reservation() && (call.patience().is_some() || matches!(call.spec.run, Run::UntilArchived(_))) {
                true => Box::pin(self.serve_blocking(call, input, &mut pipeline, output)).await?,
                false => self.serve_call(call, &mut pipeline, output).await?,
            };
            if flow.is_break() {
                break;
            }
            // Large reads take turns, unless a command was begun: its deadline runs.
            if pipeline.batch.room.bytes() > read_bytes + TURN_BYTES && pipeline.batch.argument_bytes == 0 {
                read_bytes = pipeline.batch.room.bytes();
                self.node.counters.turns.wait().await;
            }
        }
        self.answer_batch(pipeline.finish(), &mut pipeline.batch, output).await?;
        self.seat.show_transaction(&self.session);
        self.invalidate_written(output);
        if self.node.plain_staleness_millis.is_some() {
            self.writes.answered(|| self.node.clock.monotonic_ms());
        }
        Ok(is_drained)
    }

    /// Returns whether the connection is closing. A command asks again after it has waited for those before it.
    fn close_if_evicted(&mut self) -> bool {
        self.session.is_closing |= self.seat.gauge.is_evicted();
        self.session.is_closing
    }

    /// The reply to a request that could not be read.
    fn refuse_request(&mut self, error: &ProtocolError) -> Reply {
        self.session.refuse();
        self.session.is_closing |= matches!(error, ProtocolError::Malformed(_));
        if *error == ProtocolError::TooLarge(MEMORY_LIMIT) {
            Reply::Error(self.node.host.memory.too_large("request"))
        } else {
            error.reply()
        }
    }

    /// Serves a call that may wait for ever, without holding the memory of the requests before it.
    async fn serve_blocking(
        &mut self,
        mut call: Call,
        input: &mut Input,
        pipeline: &mut Pipeline,
        output: &mut BytesMut,
    ) -> io::Result<ControlFlow<()>> {
        self.answer(pipeline, output).await?;
        lasting::detach(&mut call);
        let Some(_aside) = input.set_aside() else {
            pipeline.waiting.push(Waiting::Known(Reply::Error(lasting::SESSIONS_FULL)));
            return Ok(ControlFlow::Continue(()));
        };
        self.serve_call(call, pipeline, output).await
    }

    /// Serves a call: answers it, or has it begun. Breaks where nothing more is served.
    async fn serve_call(&mut self, call: Call, pipeline: &mut Pipeline, output: &mut BytesMut) -> io::Result<ControlFlow<()>> {
        let mut call = self.resolve_script(call, pipeline);
        if scripting::needs_libraries(&call) {
            match Box::pin(self.resolve_function(call, pipeline, output)).await? {
                Ok(resolved) => call = resolved,
                Err(refusal) => {
                    pipeline.waiting.push(Waiting::Known(refusal));
                    return Ok(ControlFlow::Continue(()));
                }
            }
        }
        if self.close_if_evicted() {
            return Ok(ControlFlow::Break(()));
        }
        let mut timer = self.time(&call);
        match call.spec.run {
            Run::Connection(_) => return self.serve_own((&call, timer), None, pipeline, output).await,
            Run::Exec => match self.begin_execution() {
                ControlFlow::Continue(whole) => timer.sent = Some(Box::new(std::mem::replace(&mut call, whole))),
                ControlFlow::Break(execution) => return self.serve_own((&call, timer), Some(execution), pipeline, output).await,
            },
            _ => {}
        }
        if call.spec.is_write() {
            self.writes.begin();
        }
        self.track(&call);
        call.spans_shards = self.spans_shards(&pipeline.batch.routes);
        if pipeline.batch.script_shard.is_some_and(|shard| self.router.shard_of(&call) != Some(shard)) {
            Box::pin(self.answer(pipeline, output)).await?;
        }
        let Some((call, mut timer)) = self.serve_in_batch(self.port_for(&call), call, timer, pipeline) else {
            return Ok(ControlFlow::Continue(()));
        };
        // Several shards, or one that nobody leads: their order with what is under way is kept by waiting for that first.
        self.answer(pipeline, output).await?;
        self.socket.send_if_large(output).await?;
        if self.close_if_evicted() {
            return Ok(ControlFlow::Break(()));
        }
        // On the plain port the leader is asked instead, which is quicker.
        let patience = if self.session.port == Port::Cluster { limits::FOLLOWER_READ_MILLIS_MAX } else { 0 };
        let follower_deadline = *pipeline.follower_deadline.get_or_insert_with(|| deadline::after(Duration::from_millis(patience)));
        let routed = Box::pin(self.route(call.clone(), follower_deadline, output).instrument(timer.span.clone()));
        let Some(reply) = routed.await? else { return Ok(ControlFlow::Break(())) };
        // How long a client wanted to wait for its keys says nothing of the node.
        if call.patience().is_some() || call.spec.name == "mirror|read" {
            timer.begun_micros = self.node.clock.micros();
        }
        self.record(&call, timer, self.router.shard_of(&call), &reply);
        pipeline.waiting.push(Waiting::Known(reply));
        Ok(ControlFlow::Continue(()))
    }

    /// Reads a call by a lease, or adds it to the batch. It comes back if it must go the long way.
    fn serve_in_batch(
        &mut self,
        port: Port,
        call: Call,
        timer: Timer,
        Pipeline { waiting, batch, .. }: &mut Pipeline,
    ) -> Option<(Call, Timer)> {
        let target =
            self.router.target(batch, self.session.port, &call).filter(|_| !self.has_tickets_for(&call) && !change_stream::may_read(&call));
        let Some(target) = target else { return Some((call, timer)) };
        let leased = match !call.spec.is_write() && batch.may_answer_at_once(target.shard) {
            true => self.router.read_at_once(&batch.room, &call, target, self.reads_followers(&call), &mut self.rng),
            false => Leased::Host,
        };
        let grant = match leased {
            Leased::Reply(reply) => {
                self.record(&call, timer, Some(target.shard), &reply);
                batch.room.take(&reply);
                waiting.push(Waiting::Read(call, reply));
                return None;
            }
            Leased::Disk(grant) => Some(grant),
            // The long way waits for memory.
            Leased::Host if batch.room.is_spent() => return Some((call, timer)),
            Leased::Host => None,
        };
        match self.router.begin(batch, (port, target), call, grant, &timer.span) {
            Ok(begun) => waiting.push(Waiting::Begun(begun, timer)),
            Err(call) => return Some((call, timer)),
        }
        None
    }

    /// The call of a request, or the reply to one that is none. Nothing where the connection ends without a reply.
    fn understand(&mut self, arguments: Vec<Bytes>) -> Option<Result<Call, ErrorReply>> {
        let is_from_browser = is_http(&arguments[0]);
        match command::parse(arguments) {
            Ok(mut call) => Some(
                self.session
                    .admit(&mut call, &self.node.shared.users(), &self.node.in_table(self.router.table_name()))
                    .map(|()| call)
                    .inspect_err(|_| self.session.refuse()),
            ),
            Err(_) if is_from_browser => {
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
    fn take(&mut self, mut call: Call, input: &mut Input, routes: &RouteTable) -> Result<Call, Reply> {
        if let Err(error) = self.admit_memory(&mut call, input) {
            self.session.refuse();
            return Err(Reply::Error(error));
        }
        if self.session.transaction.is_some()
            && self.session.port == Port::Cluster
            && let Some(error) = self.router.misplaced(routes, &call)
        {
            self.session.refuse();
            return Err(Reply::Error(error));
        }
        self.node.clients.show_to_monitors(self.router.table_name(), &call, &self.session, || self.node.now_ms() * 1_000);
        self.session.take(call).map_err(Reply::Error)?.ok_or(QUEUED).inspect_err(|_| input.note_queued())
    }

    /// The long way of a call, while nothing else of the connection is under way. None if the connection ends before there is a reply.
    async fn route(&mut self, call: Call, follower_deadline: Instant, output: &mut BytesMut) -> io::Result<Option<Reply>> {
        if change_stream::may_read(&call) {
            return Box::pin(self.route_stream(call, follower_deadline, output)).await;
        }
        self.route_to_shards(call, follower_deadline, output).await
    }

    async fn route_to_shards(&mut self, call: Call, follower_deadline: Instant, output: &mut BytesMut) -> io::Result<Option<Reply>> {
        if self.reads_followers(&call)
            && let Some(reply) = Box::pin(self.router.read_follower(&call, follower_deadline)).await
        {
            return Ok(Some(reply));
        }
        if call.patience().is_some() || matches!(call.spec.run, Run::UntilArchived(_)) {
            self.socket.send(output).await?;
            loop {
                let reply = Box::pin(self.wait(call.clone())).await;
                if !reply.as_ref().is_some_and(|reply| self.router.is_replaced(reply)) {
                    return Ok(reply);
                }
                if let Err(refusal) = Box::pin(self.enter_successor()).await {
                    return Ok(Some(refusal));
                }
            }
        }
        if matches!(call.spec.run, Run::Hop) {
            return Ok(Some(Box::pin(self.hop(&call)).await.unwrap_or_else(Reply::Error)));
        }
        if matches!(call.spec.run, Run::Cursor(_) | Run::EveryShard { .. }) {
            return Ok(Some(Box::pin(self.route_all_keys(call)).await));
        }
        let watching = matches!(call.spec.run, Run::Watch(_)).then(|| call.clone());
        let reply = self.route_in_table(self.port_for(&call), call).await;
        Ok(Some(match watching {
            Some(call) => self.session.watch(&call, reply),
            None => reply,
        }))
    }

    /// The port whose manners a call is answered with. Libraries lie in one shard of the table, and whoever loads one on every node means the cluster.
    fn port_for(&self, call: &Call) -> Port {
        if call.spec.keys == Keys::LIBRARIES { Port::Plain } else { self.session.port }
    }

    /// Whether followers may answer: a cluster client says so, and for plain clients a setting. They never answer a transaction, or under a lock.
    fn reads_followers(&self, call: &Call) -> bool {
        match self.session.port {
            _ if call.spec.group == "transactions" || !call.wrappers.is_empty() => false,
            // No invalidation would follow a value that was old when it was read.
            _ if self.tracker.is_some() => false,
            Port::Cluster => self.session.is_read_only,
            Port::Plain => self.node.plain_staleness_millis.is_some_and(|age| self.writes.are_in(|| self.node.clock.monotonic_ms(), age)),
        }
    }

    /// Answers everything that was read, in its order; nothing is in a queue then. Replies that are many or large are sent while the rest is
    /// waited for.
    async fn answer(&mut self, pipeline: &mut Pipeline, output: &mut BytesMut) -> io::Result<()> {
        let (waiting, mut batch) = pipeline.end(&self.router);
        self.answer_batch(waiting, &mut batch, output).await
    }

    async fn answer_batch(&mut self, waiting: Vec<Waiting>, batch: &mut Batch, output: &mut BytesMut) -> io::Result<()> {
        if self.reply_cost > 0 {
            self.router.expect_replies(batch, self.reply_cost).await;
        }
        self.router.submit(batch);
        let (count, mut cost, mut freed) = (waiting.len(), 0_usize, 0_usize);
        let (mut waiting, mut switched) = (waiting.into_iter(), None);
        while let Some(next) = waiting.next() {
            let reply = match next {
                Waiting::Known(reply) => reply,
                Waiting::Read(_, reply) if switched.is_none() => reply,
                Waiting::Read(call, _) => Box::pin(self.repeat_in_successor(&call, &mut switched)).await,
                Waiting::Begun(mut begun, timer) => {
                    let refusal = self
                        .router
                        .refusal(self.session.port, batch, &mut begun, waiting.as_slice().iter().filter_map(Waiting::begun))
                        .await;
                    if batch.lacks_memory(&begun) {
                        batch.room.note_sent(cost - freed);
                        freed = cost;
                        self.socket.send_if_large(output).await?;
                    }
                    let mut reply = match refusal {
                        Some(reply) if switched.is_none() && self.router.table(&self.router.routes()).is_some() => reply,
                        _ => self.router.finish(self.port_for(&begun.call), batch, &begun, &timer.span).await,
                    };
                    if switched.is_some() || self.router.is_replaced(&reply) {
                        reply = Box::pin(self.repeat_in_successor(&begun.call, &mut switched)).await;
                    }
                    self.record(&begun.call, timer, Some(begun.shard()), &reply);
                    reply
                }
            };
            cost += self.put(&reply, output).await?;
            if cost - freed >= PIECE_BYTES {
                batch.room.note_sent(cost - freed);
                freed = cost;
            }
        }
        self.reply_cost = cost.checked_div(count).unwrap_or(self.reply_cost);
        self.reply_count = count;
        self.router.release_replies();
        Ok(())
    }

    /// Gives a reply to the socket, and returns its [cost](ReplyRoom::cost).
    async fn put(&mut self, reply: &Reply, output: &mut BytesMut) -> io::Result<usize> {
        let size = reply.size();
        self.node.count(reply);
        self.socket.is_trusted = self.session.is_authenticated;
        if size >= PIECE_BYTES {
            self.seat.gauge.replies.cover(ReplyRoom::cost(size));
        }
        if self.session.takes_reply() || reply.is_push() {
            self.socket.put((reply, size), self.session.protocol, output).await?;
        }
        Ok(ReplyRoom::cost(size))
    }
}
