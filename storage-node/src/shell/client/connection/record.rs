//! What is recorded of each command: statistics for INFO and SLOWLOG, histograms, and a trace if it is sampled.

use super::Connection;
use crate::shell::runtime::per_cpu;
use std::time::Duration;
use strata_base::ShardId;
use strata_kv::{Reply, command::Call, connection::statistics::Finished};
use strata_telemetry::{root_span, spans};
use tracing::{Span, field};

/// A command that is being timed.
pub(super) struct Timer {
    pub(super) begun_micros: u64,
    pub(super) span: Span,
    /// What the client has sent, if another call goes to the shard in its place.
    pub(super) sent: Option<Box<Call>>,
}

impl Connection {
    /// Begins to time a command. Its span has neither keys nor values.
    pub(super) fn time(&self, call: &Call) -> Timer {
        Timer {
            begun_micros: self.node.clock.micros(),
            span: root_span!("command", name = call.spec.name, shard = field::Empty),
            sent: None,
        }
    }

    /// Counts a command that is answered. `shard` is none for one of several shards, or of the connection.
    pub(super) fn record(&self, call: &Call, timer: Timer, shard: Option<ShardId>, reply: &Reply) {
        let call = timer.sent.as_deref().unwrap_or(call);
        let micros = self.node.clock.micros().saturating_sub(timer.begun_micros);
        let error = if let Reply::Error(error) = reply { Some(error) } else { None };
        let stripe = per_cpu::stripe();
        self.node.statistics.record(Finished {
            stripe,
            spec: call.spec,
            arguments: &call.arguments,
            session: &self.session,
            error,
            elapsed: Duration::from_micros(micros),
            now_ms: self.session.active_ms,
        });
        self.node.counters.latencies.record(stripe, call.spec, shard, micros);
        timer.span.record("shard", shard.map(field::display));
        // Only the code: the rest may quote an argument.
        if let Some(code) = error.and_then(|error| error.text().split(|letter: char| !letter.is_ascii_uppercase()).next()) {
            spans::fail(&timer.span, code);
        }
    }
}
