//! Calls that wait until there is something for them: asked in turns until the client's own time is over.

use super::{Router, command_deadline};
use crate::{host::ReplyRoom, limits, shell::runtime::deadline};
use std::time::Duration;
use strata_kv::{
    Reply,
    command::{Call, xread},
    session::Port,
};
use tokio::time::Instant;

/// A command whose client may go away while it waits: it is refused without effect from then on.
pub(in crate::shell) struct Abandoned(pub(in crate::shell) ReplyRoom);

impl Drop for Abandoned {
    fn drop(&mut self) {
        self.0.halt();
    }
}

/// A call that waits.
pub struct WaitingCall {
    call: Call,
    /// None for ever.
    until: Option<Instant>,
    is_pinned: bool,
}

impl WaitingCall {
    /// Begins to wait, for as long as the call says. `now_ms` is the wall clock.
    pub fn new(call: Call, now_ms: u64) -> WaitingCall {
        let until = call.patience().filter(|patience| !patience.is_zero()).map(deadline::after);
        WaitingCall { call: Call { waits_since_ms: now_ms, ..call }, until, is_pinned: false }
    }
}

impl Router {
    /// Asks once more, which takes [`limits::WAITING_MILLIS_MAX`] at most. None if there is nothing yet. Something may have been taken for the client as soon as this has begun.
    pub async fn ask_in_turn(&self, port: Port, waiting: &mut WaitingCall) -> Option<Reply> {
        const TURN: Duration = Duration::from_millis(limits::WAITING_MILLIS_MAX);
        if !waiting.is_pinned {
            // XREAD's `$` is the last entry when the client asked, not when this node asks again.
            for (position, info) in xread::unpinned(&waiting.call) {
                let told = self.route_keyed(Port::Plain, info, command_deadline()).await;
                match xread::last_id(told) {
                    Ok(id) => waiting.call.arguments[position] = id,
                    Err(reply) => return Some(reply),
                }
            }
            waiting.is_pinned = true;
        }
        // The next turn may find nothing either, so it holds no memory for a reply.
        self.release_replies();
        let left = waiting.until.map_or(TURN, |until| until.saturating_duration_since(deadline::after(Duration::ZERO)).min(TURN));
        let reply = self.route_keyed(port, waiting.call.with_patience(left), command_deadline()).await;
        (reply != Reply::NullArray || waiting.until.is_some_and(deadline::has_come)).then_some(reply)
    }
}
