//! Calls that wait until there is something for them: asked in turns until the client's own time is over.

use super::{Router, command_deadline};
use crate::{
    host::{Outcome, ReplyRoom},
    limits,
    shell::runtime::deadline,
};
use bytes::Bytes;
use futures_util::future::select_all;
use std::{collections::BTreeMap, time::Duration};
use strata_kv::{
    Reply,
    command::{Call, xread},
    connection::{cross_shard::pops::BlockingPop, session::Port},
    protocol::slot,
};
use tokio::{
    sync::{oneshot, watch},
    time::Instant,
};

/// The longest time for which a leader keeps a call.
const TURN: Duration = Duration::from_millis(limits::WAITING_MILLIS_MAX);

/// The patience of the next turn, for a client that waits until a moment or for ever.
fn next_turn(until: Option<Instant>) -> Duration {
    until.map_or(TURN, |until| until.saturating_duration_since(deadline::after(Duration::ZERO)).min(TURN))
}

/// A command whose client may go away while it waits: it is refused without effect from then on.
pub(in crate::shell) struct Abandoned(pub(in crate::shell) ReplyRoom);

impl Drop for Abandoned {
    fn drop(&mut self) {
        self.0.halt();
    }
}

impl Router {
    /// Routes a blocking call. `now_ms` is the wall clock. Once `withdrawn` is set, it returns as soon as no leader has the call any more: with what
    /// was already taken for it, or as if its time were over.
    pub async fn route_blocking(&self, port: Port, call: Call, now_ms: u64, withdrawn: watch::Receiver<bool>) -> Reply {
        let until = call.patience().filter(|patience| !patience.is_zero()).map(deadline::after);
        let mut call = Call { waits_since_ms: now_ms, ..call };
        let router = Router { withdrawn: Some(withdrawn), ..self.clone() };
        if call.spans_shards && call.slot().is_err() {
            return match BlockingPop::of(&call) {
                Ok(pop) => Box::pin(self.pop_across(&router, &pop, until)).await,
                Err(error) => Reply::Error(error),
            };
        }
        // XREAD's `$` is the last entry when the client asked, not when this node asks again.
        for (position, info) in xread::unpinned(&call) {
            match xread::last_id(self.route_keyed(Port::Plain, info, command_deadline()).await) {
                Ok(id) => call.arguments[position] = id,
                Err(reply) => return reply,
            }
        }
        loop {
            // The next turn may find nothing either, so it holds no memory for a reply.
            self.release_replies();
            let reply = router.route_keyed(port, call.with_patience(next_turn(until)), command_deadline()).await;
            if reply != Reply::NullArray || until.is_some_and(deadline::has_come) || router.is_withdrawn() {
                return reply;
            }
        }
    }

    /// Routes a blocking call whose keys lie in several slots. What `waiter` sends ends early when it is withdrawn.
    async fn pop_across(&self, waiter: &Router, pop: &BlockingPop, until: Option<Instant>) -> Reply {
        let mut keys: Vec<Bytes> = pop.keys().cloned().collect();
        loop {
            for call in keys.drain(..).filter_map(|key| pop.try_of(&key)).take_while(|_| !waiter.is_withdrawn()) {
                // A move across shards must get to its end, and loses nothing if its client has left.
                let router = if call.slot().is_ok() { waiter } else { self };
                if let Some(reply) = BlockingPop::served_by(router.route_keyed(Port::Plain, call.clone(), command_deadline()).await) {
                    return reply;
                }
            }
            self.release_replies();
            if until.is_some_and(deadline::has_come) || waiter.is_withdrawn() {
                return Reply::NullArray;
            }
            match waiter.await_any(pop, next_turn(until)).await {
                Reply::Bulk(key) => keys.push(key),
                Reply::NullArray => {}
                refusal => return refusal,
            }
        }
    }

    /// Waits on each shard of a pop for one turn. The first reply ends all other waits.
    async fn await_any(&self, pop: &BlockingPop, patience: Duration) -> Reply {
        let deadline = command_deadline();
        let grouped = self.await_table(Port::Plain, deadline, |table| {
            let mut by_shard: BTreeMap<u16, Vec<Bytes>> = BTreeMap::new();
            for key in pop.keys() {
                by_shard.entry(table.by_slot(slot::slot_of(key))?.slots.first()).or_default().push(key.clone());
            }
            Some(by_shard)
        });
        let wait = |(slot, keys)| Box::pin(self.route_slot(Port::Plain, pop.wait_for(keys).with_patience(patience), slot, deadline));
        match grouped.await {
            Ok(by_shard) => select_all(by_shard.into_iter().map(wait)).await.0,
            Err(refusal) => refusal,
        }
    }

    pub(super) fn is_withdrawn(&self) -> bool {
        self.withdrawn.as_ref().is_some_and(|withdrawn| *withdrawn.borrow())
    }

    /// Awaits the outcome of an attempt, and drops `interest` early if the call is withdrawn. A retry never blocks, so it is left to finish.
    pub(super) async fn keep_interest(
        &self,
        interest: Option<(Abandoned, oneshot::Receiver<()>)>,
        is_retry: bool,
        mut outcome: oneshot::Receiver<Outcome>,
    ) -> Result<Outcome, oneshot::error::RecvError> {
        if let Some(outcome) = self.unless_withdrawn(is_retry, &mut outcome).await {
            return outcome;
        }
        drop(interest);
        outcome.await
    }

    /// Awaits something. None if the call is no retry, and is withdrawn first.
    pub(super) async fn unless_withdrawn<R>(&self, is_retry: bool, awaited: impl Future<Output = R>) -> Option<R> {
        let Some(mut withdrawn) = self.withdrawn.clone().filter(|_| !is_retry) else { return Some(awaited.await) };
        let withdrawal = async { withdrawn.wait_for(|is_set| *is_set).await.is_ok() };
        tokio::select! {
            biased;
            result = awaited => Some(result),
            true = withdrawal => None,
        }
    }
}
