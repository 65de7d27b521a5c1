//! Memory that outlasts a request: subscriptions, watched keys, names, and published messages.

use super::{Connection, input::Input, socket::READ_BYTES};
use crate::{
    memory::{Account, Pool, Reservation, limits},
    shell::client::router::NO_MEMORY,
};
use bytes::Bytes;
use std::time::Duration;
use strata_kv::{
    ErrorReply,
    command::{Call, Run},
    connection::session::Session,
};
use tokio::time::timeout;

/// What a subscription or a watched key takes beside its name, in bytes: in the session, in its copy, and among the listeners.
const NAME_BYTES: usize = 320;

/// Waiting would not help, since other clients may keep theirs for ever.
pub(super) const SESSIONS_FULL: ErrorReply = ErrorReply::fixed(
    "OOM the node's memory limit allows no more subscriptions, watched keys or large blocked commands: end some, or give the node more memory",
);

/// Copies the arguments of a call, since a slice would keep its whole input buffer alive. A long one has a buffer to itself.
pub(super) fn detach(call: &mut Call) {
    for word in call.arguments.iter_mut().chain(&mut call.wrappers).filter(|word| word.len() < READ_BYTES) {
        *word = Bytes::copy_from_slice(word);
    }
}

/// The memory of a session.
pub struct SessionMemory {
    reservation: Reservation,
    bytes: usize,
    /// The number of names in `bytes`.
    names: usize,
}

impl SessionMemory {
    /// That of a new session.
    pub fn new(account: &Account) -> SessionMemory {
        SessionMemory { reservation: account.reserve_in(Pool::Sessions), bytes: 0, names: 0 }
    }

    /// Reserves what the session may keep of a call.
    fn admit(&mut self, call: &Call) -> Result<(), ErrorReply> {
        if !matches!(call.spec.name, "subscribe" | "psubscribe" | "ssubscribe" | "watch" | "hello" | "client|setname" | "client|setinfo") {
            return Ok(());
        }
        let (names, account) = (&call.arguments[1..], self.reservation.account());
        let bytes = self.bytes + names.iter().map(|name| name.len() + NAME_BYTES).sum::<usize>();
        let needed = bytes.saturating_sub(account.unreserved_bytes());
        if bytes > account.command_bytes_max() / 2 || !self.reservation.try_reach(needed) {
            return Err(SESSIONS_FULL);
        }
        (self.bytes, self.names) = (bytes, self.names + names.len());
        Ok(())
    }

    /// Frees what the session has not kept, and returns the size of the rest.
    pub(super) fn settle(&mut self, session: &Session) -> usize {
        let names = session.subscriptions.len() + session.watched.len();
        if names != self.names {
            let kept = session.subscriptions.iter().map(|(_, name)| name).chain(session.watched.keys().map(|(_, key)| key));
            let bytes: usize = kept.chain([&session.name, &session.library_name, &session.library_version]).map(Bytes::len).sum();
            (self.bytes, self.names) = (bytes + names * NAME_BYTES, names);
            self.reservation.resize(self.bytes.saturating_sub(self.reservation.account().unreserved_bytes()));
        }
        self.bytes
    }
}

impl Connection {
    /// Refuses the last request if the transaction or the session has no room to keep it.
    pub(super) fn admit_memory(&mut self, call: &mut Call, input: &mut Input) -> Result<(), ErrorReply> {
        if self.session.transaction.is_none() {
            input.end_transaction();
        } else if !input.may_queue() && !matches!(call.spec.name, "exec" | "discard" | "reset" | "quit") {
            return Err(self.node.host.memory.too_large("transaction"));
        }
        if matches!(call.spec.run, Run::Connection(_) | Run::Watch(_)) && call.arguments.len() > 1 {
            self.memory.admit(call)?;
            detach(call);
        }
        Ok(())
    }

    /// Holds a publisher back while too many messages wait for their subscribers.
    pub(super) async fn await_subscribers(&mut self, call: &Call) -> Result<(), ErrorReply> {
        let mut turn = self.node.host.memory.reserve_in(Pool::Messages);
        // One that receives messages might wait for its own backlog.
        if self.session.subscriptions.is_empty() && !self.session.is_monitor && self.tracker.is_none() {
            let bytes: usize = call.arguments.iter().map(Bytes::len).sum();
            let granted = self.seat.gauge.unless_gone(turn.grow(bytes));
            let Ok(Some(Ok(()))) = timeout(Duration::from_millis(limits::WAIT_MILLIS_MAX), granted).await else { return Err(NO_MEMORY) };
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_kv::command;

    #[test]
    fn subscriptions_are_refused_at_the_limit_and_free_their_memory_when_they_end() {
        let account = Account::new(6 << 20);
        let mut memory = SessionMemory::new(&account);
        let call = command::parse(vec!["SUBSCRIBE".into(), vec![0_u8; 100_000].into()]).expect("it is well-formed");
        assert_eq!((0..20).filter(|_| memory.admit(&call).is_ok()).count(), 10);
        assert!(account.used_bytes() > 990_000);
        assert_eq!((memory.settle(&Session::default()), account.used_bytes()), (0, 0));
    }
}
