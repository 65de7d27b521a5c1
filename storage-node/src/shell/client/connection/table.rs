//! The table of a connection: that of its user, and its successor when it is replaced.

use super::{Connection, Pipeline};
use crate::{limits, routes::RouteTable};
use bytes::{Bytes, BytesMut};
use std::io;
use strata_kv::{
    ErrorReply, Reply,
    command::{Call, Run},
    connection::{pubsub, session::Port},
};

impl Connection {
    fn wanted_table(&self) -> &Bytes {
        if self.session.table.is_empty() { &self.node.default_table } else { &self.session.table }
    }

    /// Whether its calls may take any keys of its table.
    pub(super) fn spans_shards(&self, routes: &RouteTable) -> bool {
        self.session.port == Port::Plain && self.router.spans_shards(routes)
    }

    /// Whether the router has the table that the session's calls are for.
    pub(super) fn is_in_table(&self, pipeline: &Pipeline) -> bool {
        self.wanted_table() == self.router.table_name() && self.router.table(&pipeline.batch.routes).is_some()
    }

    /// Turns to the table that an admitted call is for; what is under way is answered first.
    pub(super) async fn enter_table(
        &mut self,
        call: Call,
        pipeline: &mut Pipeline,
        output: &mut BytesMut,
    ) -> io::Result<Result<Call, ErrorReply>> {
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
