//! Calls that wait until there is something for them: asked in turns until the client's own time is over.

use super::{Router, command_deadline};
use crate::{
    host::{Outcome, ReplyRoom},
    limits,
    shell::runtime::deadline,
};
use std::time::Duration;
use strata_kv::{
    Reply,
    command::{Call, xread},
    connection::session::Port,
};
use tokio::sync::{oneshot, watch};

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
        const TURN: Duration = Duration::from_millis(limits::WAITING_MILLIS_MAX);
        let until = call.patience().filter(|patience| !patience.is_zero()).map(deadline::after);
        let mut call = Call { waits_since_ms: now_ms, ..call };
        // XREAD's `$` is the last entry when the client asked, not when this node asks again.
        for (position, info) in xread::unpinned(&call) {
            match xread::last_id(self.route_keyed(Port::Plain, info, command_deadline()).await) {
                Ok(id) => call.arguments[position] = id,
                Err(reply) => return reply,
            }
        }
        let router = Router { withdrawn: Some(withdrawn), ..self.clone() };
        loop {
            // The next turn may find nothing either, so it holds no memory for a reply.
            self.release_replies();
            let left = until.map_or(TURN, |until| until.saturating_duration_since(deadline::after(Duration::ZERO)).min(TURN));
            let reply = router.route_keyed(port, call.with_patience(left), command_deadline()).await;
            if reply != Reply::NullArray || until.is_some_and(deadline::has_come) || router.is_withdrawn() {
                return reply;
            }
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
