//! What a connection answers itself, and EXEC.

use super::{Connection, Pipeline, Waiting, record::Timer};
use crate::shell::client::cluster_settings;
use bytes::{Bytes, BytesMut};
use std::{io, ops::ControlFlow};
use strata_kv::{ErrorReply, Reply, command::Call, connection::transaction::Execution};
use tracing::Instrument;

/// A transaction that EXEC has ended, or why it is not executed.
type Begun = Result<Execution, ErrorReply>;

/// Commands without effect whose replies can be far larger than their requests. INFO is left out, so that monitoring never waits.
const LISTINGS: &[&str] = &[
    "acl|getuser",
    "acl|list",
    "acl|users",
    "client|list",
    "cluster|nodes",
    "cluster|shards",
    "cluster|slots",
    "command",
    "command|docs",
    "command|info",
    "latency|histogram",
    "pubsub|channels",
    "pubsub|shardchannels",
    "slowlog|get",
];

impl Connection {
    /// Ends the transaction of an EXEC. If all of it is one call for a shard, it goes on as any other call, and shares a round with its neighbours.
    pub(super) fn begin_execution(&mut self) -> ControlFlow<Begun, Call> {
        let node = self.node.in_table(self.router.table_name());
        let execution = self.session.execute(&node).map(|execution| execution.with_scripts(&node));
        execution.as_ref().ok().and_then(Execution::as_one_call).map_or(ControlFlow::Break(execution), ControlFlow::Continue)
    }

    /// Serves a call that the connection answers, or an EXEC that has begun.
    pub(super) async fn serve_own(
        &mut self,
        (call, mut timer): (&Call, Timer),
        execution: Option<Begun>,
        pipeline: &mut Pipeline,
        output: &mut BytesMut,
    ) -> io::Result<ControlFlow<()>> {
        // These change nothing about the replies before them, so nothing is waited for.
        if ["multi", "ping", "echo", "select", "discard", "unwatch"].contains(&call.spec.name) {
            let reply = call.answer(&mut self.session, &self.node.in_table(self.router.table_name()));
            self.record(call, timer, None, &reply);
            if call.spec.name != "multi" {
                self.seat.show_now(&self.session);
            }
            pipeline.waiting.push(Waiting::Known(reply));
            return Ok(ControlFlow::Continue(()));
        }
        // Any other may change how replies look: those before it go out first.
        self.answer(pipeline, output).await?;
        self.socket.send_if_large(output).await?;
        if self.close_if_evicted() {
            return Ok(ControlFlow::Break(()));
        }
        timer.begun_micros = self.node.clock.micros();
        self.session.memory = self.seat.gauge.memory();
        // Boxed, so that the task of an idle connection is small.
        let reply = Box::pin(self.answer_call(call, execution).instrument(timer.span.clone())).await;
        if ["client|kill", "client|unblock", "acl|deluser", "exec"].contains(&call.spec.name) {
            self.node.counters.withdrawals.settle().await;
        }
        self.record(call, timer, None, &reply);
        self.seat.show_now(&self.session);
        self.follow_choices().await;
        if call.spec.name.ends_with("unsubscribe") || call.spec.name == "reset" {
            // They came before.
            while let Some(message) = self.seat.messages.next_now() {
                self.socket.put(message.reply(), self.session.protocol, output).await?;
            }
        }
        self.put(&reply, output).await?;
        self.router.release_replies();
        Ok(ControlFlow::Continue(()))
    }

    /// Answers what is for the connection. What that changes of the cluster is there before the client hears of it.
    async fn answer_call(&mut self, call: &Call, execution: Option<Begun>) -> Reply {
        let publishes = |name: &str| matches!(name, "publish" | "spublish");
        if (publishes(call.spec.name) || matches!(&execution, Some(Ok(execution)) if execution.has(publishes)))
            && let Err(error) = self.await_subscribers(call).await
        {
            return Reply::Error(error);
        }
        let node = self.node.clone();
        let changes = |name: &str| ["acl|setuser", "acl|deluser", "config|set"].contains(&name);
        let may_change = changes(call.spec.name) || matches!(&execution, Some(Ok(execution)) if execution.has(changes));
        // One after the other, so that each hears what became of its own change.
        let _alone = if may_change { Some(node.shared.changing.lock().await) } else { None };
        // The client's last change may have gone through another node a moment ago.
        if may_change
            && call.spec.name.starts_with("acl|")
            && let Err(error) = cluster_settings::learn(&node, &self.router.of_table(Bytes::new())).await
        {
            return Reply::Error(error);
        }
        self.router.note_announcement(&mut self.client, &self.session.library_name, call);
        let reply = match execution {
            Some(Ok(execution)) => self.execute(execution).await,
            Some(Err(error)) => Reply::Error(error),
            None if LISTINGS.contains(&call.spec.name) => {
                let Connection { router, session, .. } = &mut *self;
                router.fit_reply(|| call.answer(session, &node.in_table(router.table_name()))).await
            }
            None => call.answer(&mut self.session, &self.node.in_table(self.router.table_name())),
        };
        if !matches!(reply, Reply::Error(_)) {
            self.router.share_scripts(call).await;
        }
        if !may_change {
            return reply;
        }
        cluster_settings::keep(&node, &self.router).await.map_or_else(Reply::Error, |()| reply)
    }

    /// Executes what was gathered since MULTI.
    async fn execute(&mut self, mut execution: Execution) -> Reply {
        const NEEDS_ALL_KEYS: ErrorReply = ErrorReply::fixed(
            "ERR KEYS, SCAN, DBSIZE, RANDOMKEY, TOPKEYS and FLUSHALL cannot be part of a transaction in a cluster of several shards; nothing was executed",
        );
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
                self.track(&call);
                let call = Call { spans_shards: self.spans_shards(&self.router.routes()), ..call };
                Some(self.route_in_table(self.session.port, call).await)
            }
        };
        execution.finish(reply, &mut self.session, &self.node.in_table(self.router.table_name()))
    }
}
