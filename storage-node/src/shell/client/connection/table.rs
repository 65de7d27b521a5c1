//! The table of a connection: that of its user, its quotas of commands and bytes, and its successor when it is replaced.

use super::{Connection, Pipeline, input::Input};
use crate::{limits, routes::RouteTable, shell::runtime::deadline};
use bytes::{Bytes, BytesMut};
use std::{
    io,
    sync::{PoisonError, atomic::Ordering::Relaxed},
    time::Duration,
};
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, Run},
    connection::{pubsub, session::Port},
};
use tokio::time::Instant;

impl Connection {
    fn wanted_table(&self) -> &Bytes {
        if self.session.table.is_empty() { &self.node.default_table } else { &self.session.table }
    }

    /// Whether its calls may take any keys of its table.
    pub(super) fn spans_shards(&self, routes: &RouteTable) -> bool {
        self.session.port == Port::Plain && self.router.spans_shards(routes)
    }

    /// Whether a call must go through [`Connection::admit_to_table`].
    pub(super) fn needs_admission(&self, pipeline: &Pipeline) -> bool {
        !self.is_in_table(pipeline) || self.router.rate_quota(&pipeline.batch.routes).is_some()
    }

    /// Enters the table of a call, and waits for its quotas. No deadline of a command runs meanwhile.
    pub(super) async fn admit_to_table(
        &mut self,
        call: Call,
        input: &mut Input,
        pipeline: &mut Pipeline,
        output: &mut BytesMut,
    ) -> io::Result<Result<Call, ErrorReply>> {
        let entered = if self.is_in_table(pipeline) { Ok(call) } else { self.enter_table(call, pipeline, output).await? };
        let (Ok(call), Some(quota)) = (&entered, self.router.rate_quota(&pipeline.batch.routes)) else { return Ok(entered) };
        // The calls of a transaction count as they are queued. A mirror must keep up with what the other cluster has admitted.
        if matches!(call.spec.run, Run::Connection(_) | Run::Exec) || call.spec.name.starts_with("mirror|") {
            return Ok(entered);
        }
        let written_bytes = if call.spec.is_write() { call.arguments.iter().map(Bytes::len).sum() } else { 0 };
        let (counters, now) = (&self.node.counters, Duration::from_micros(self.node.clock.micros()));
        let taken = counters.buckets.lock().unwrap_or_else(PoisonError::into_inner).take(quota, written_bytes, now);
        let waited = match taken {
            Ok(delay) if !delay.is_zero() => self.delay(deadline::after(delay), input, pipeline, output).await?,
            taken => taken.map(drop),
        };
        if let Err(refusal) = &waited {
            self.session.refuse();
            self.node.statistics.reject(Some(call.spec), refusal);
        }
        Ok(waited.and(entered))
    }

    /// Answers the commands before the last one, and holds that back. The connection is closing afterwards if its client has left.
    async fn delay(
        &mut self,
        until: Instant,
        input: &mut Input,
        pipeline: &mut Pipeline,
        output: &mut BytesMut,
    ) -> io::Result<Result<(), ErrorReply>> {
        const NO_ROOM: ErrorReply = ErrorReply::fixed(
            "TRYAGAIN the table is above its quota, and the node has no memory for more delayed commands; the command was not executed",
        );
        self.answer(pipeline, output).await?;
        self.socket.send(output).await?;
        // Requests of other tables must not queue for memory behind it.
        if input.has_reservation() {
            pipeline.aside = None;
            let Some(aside) = input.set_aside_for_now() else { return Ok(Err(NO_ROOM)) };
            pipeline.aside = Some(aside);
        }
        self.node.counters.delayed.fetch_add(1, Relaxed);
        self.session.is_closing |= self.seat.gauge.unless_gone(deadline::wait_until(until)).await.is_none();
        // Its routes and its deadline are as old as the delay.
        pipeline.end(&self.router);
        pipeline.follower_deadline = None;
        Ok(Ok(()))
    }

    /// Whether the router has the table that the session's calls are for.
    fn is_in_table(&self, pipeline: &Pipeline) -> bool {
        self.wanted_table() == self.router.table_name() && self.router.table(&pipeline.batch.routes).is_some()
    }

    /// Turns to the table that an admitted call is for; what is under way is answered first.
    async fn enter_table(&mut self, call: Call, pipeline: &mut Pipeline, output: &mut BytesMut) -> io::Result<Result<Call, ErrorReply>> {
        let name = self.wanted_table().clone();
        let is_same_name = name == *self.router.table_name();
        self.answer(pipeline, output).await?;
        if !is_same_name {
            pubsub::leave(&mut self.session, &self.node.in_table(self.router.table_name()));
            self.session.refuse();
            self.router = self.router.of_table(name);
            self.follow_choices().await;
        }
        let followed = self.router.follow_table().await;
        pipeline.end(&self.router);
        if followed != Ok(self.session.keyspace.is_one_slot) {
            self.session.refuse();
        }
        Ok(match followed {
            Ok(is_one_slot) => {
                self.session.keyspace.is_one_slot = is_one_slot;
                Ok(call)
            }
            // AUTH, PING and the like need no table, and EXEC ends its transaction.
            Err(_) if matches!(call.spec.run, Run::Connection(_) | Run::Exec) => Ok(call),
            Err(error) => Err(error),
        })
    }

    /// Turns to the successor of a table that was replaced under a call.
    pub(super) async fn enter_successor(&mut self) -> Result<(), Reply> {
        const OTHER_LAYOUT: ErrorReply = ErrorReply::fixed("ERR the table was dropped; the command was not executed");
        let mut successor = self.router.clone();
        // Calls that were admitted already have their slots by the layout of the old table.
        if successor.follow_table().await.map_err(Reply::Error)? != self.session.keyspace.is_one_slot {
            return Err(Reply::Error(OTHER_LAYOUT));
        }
        self.router = successor;
        Ok(())
    }

    /// Routes a call, and once more if its table is replaced meanwhile.
    pub(super) async fn route_in_table(&mut self, port: Port, call: Call) -> Reply {
        let reply = self.router.route(port, call.clone()).await;
        if !self.router.is_replaced(&reply) {
            return reply;
        }
        match self.enter_successor().await {
            Ok(()) => self.router.route(port, call).await,
            Err(refusal) => refusal,
        }
    }

    /// The reply to a call of a pipeline that met a replaced table, or comes behind one that did. All of them go to the successor, also those that the old table
    /// answered: nobody sees the old table after the new one. `switched` remembers how that turn went.
    pub(super) async fn repeat_in_successor(&mut self, call: &Call, switched: &mut Option<Result<(), Reply>>) -> Reply {
        if switched.is_none() {
            *switched = Some(self.enter_successor().await);
        }
        if let Some(Err(refusal)) = switched {
            return refusal.clone();
        }
        let begun_ms = self.node.clock.monotonic_ms();
        let reply = self.router.route(self.port_for(call), call.clone()).await;
        if self.node.clock.monotonic_ms() >= begun_ms + limits::COMMAND_DEADLINE_MILLIS / 2 {
            // Each of those behind it might take as long.
            *switched = Some(Err(Reply::Error(ErrorReply::fixed("ERR shard is busy; the command was not executed, try again"))));
        }
        reply
    }
}
