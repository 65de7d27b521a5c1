//! A connection's requests, from their first byte until they are answered, and the memory for them.
//!
//! A connection reads a few kilobytes without asking. Before it reads on, it reserves all that it holds and the rest of the current argument.
//! Until then, the request stays in the socket.

use super::socket::{READ_BYTES, Socket};
use crate::{
    memory::{Pool, Purpose, Reservation, limits},
    shell::client::eviction::Gauge,
};
use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use std::{
    future::poll_fn,
    io,
    ops::ControlFlow,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use strata_kv::protocol::resp::{ARGUMENT_BYTES, ProtocolError, RequestReader};
use tokio::time::timeout;

/// The limit in [`ProtocolError::TooLarge`] for a request that can never fit.
pub(super) const MEMORY_LIMIT: &str = "memory limit";

/// What a command in a transaction takes beside its arguments, in bytes.
const QUEUED_COMMAND_BYTES: usize = 128;

/// Minimum size of a buffer, in bytes.
const BUFFER_BYTES_MIN: usize = 128;

/// What a connection has read.
pub(super) struct Input {
    reader: RequestReader,
    buffer: BytesMut,
    /// The size of the allocation that `buffer` is a part of.
    allocated_bytes: usize,
    /// The size of the last request's arguments.
    last_bytes: usize,
    /// The size of the requests of the current batch.
    batch_bytes: usize,
    /// The size of the requests that wait for EXEC.
    queued_bytes: usize,
    /// Whether the current request or transaction has waited for memory.
    has_waited: bool,
    memory: Reservation,
    gauge: Arc<Gauge>,
}

impl Input {
    pub(super) fn new(gauge: Arc<Gauge>) -> Input {
        let (reader, buffer, memory) = (RequestReader::default(), BytesMut::new(), gauge.account().reserve_in(Pool::Requests));
        Input { reader, buffer, allocated_bytes: 0, last_bytes: 0, batch_bytes: 0, queued_bytes: 0, has_waited: false, memory, gauge }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    pub(super) fn has_reservation(&self) -> bool {
        self.memory.bytes() > 0
    }

    /// Waits for the memory to read on. A request that can never fit is skipped instead.
    ///
    /// Breaks with a message that comes first: the publishers that wait for it to be sent may hold that memory.
    pub(super) async fn reserve_or<M>(&mut self, message: impl Future<Output = M>) -> io::Result<ControlFlow<M>> {
        let (account, whole) = (self.gauge.account(), self.held_bytes() + self.missing_bytes());
        // A short request may be the EXEC or DISCARD of a transaction that is at the limit.
        if whole > account.request_bytes_max() && whole - self.queued_bytes > account.unreserved_bytes() {
            self.reader.skip(MEMORY_LIMIT);
        }
        let needed = self.needed_bytes();
        if !self.memory.try_reach(needed) {
            let _unreserved = account.reserve(Purpose::Requests).with_bytes(self.held_bytes().saturating_sub(self.memory.bytes()));
            self.has_waited = true;
            let granted = self.gauge.unless_gone(poll_fn(|context| self.memory.poll_reach(needed, context)));
            let message = tokio::select! {
                biased;
                granted = timeout(Duration::from_millis(limits::WAIT_MILLIS_MAX), granted) => granted?.map(|()| None).ok_or(io::ErrorKind::ConnectionAborted)?,
                message = message => Some(message),
            };
            if let Some(message) = message {
                // It stays in the queue, so the memory may be granted while its client does not take the message.
                self.gauge.request_bytes.store(needed, Relaxed);
                return Ok(ControlFlow::Break(message));
            }
        }
        self.show();
        Ok(ControlFlow::Continue(()))
    }

    /// Reads what there is room for. Returns false at the end. Nothing is lost if it is cancelled.
    pub(super) async fn read(&mut self, socket: &mut Socket) -> io::Result<bool> {
        let is_open = self.fill(socket).await?;
        if self.has_waited {
            // The end of a connection arrives only behind the rest of a long request.
            self.gauge.evict_if_gone();
        }
        Ok(is_open)
    }

    async fn fill(&mut self, socket: &mut Socket) -> io::Result<bool> {
        let missing = Some(self.missing_bytes()).filter(|missing| self.held_bytes() + missing <= self.memory.bytes()).unwrap_or(0);
        if missing > 0 && self.buffer.len() + missing >= READ_BYTES {
            // A long argument gets an allocation of its own, which nothing else keeps alive.
            self.make_room(missing);
            return Ok(self.read_up_to(missing, socket).await? > 0);
        }
        let wanted = missing + self.gauge.account().unreserved_bytes();
        let read = self.read_up_to(wanted, socket).await?;
        if read == wanted && read < READ_BYTES && self.try_spare(self.held_bytes() + READ_BYTES - read) {
            // What has come is served first. The next read meets the end or the error again.
            let _ = self.read_up_to(READ_BYTES - read, socket).now_or_never();
            self.gauge.note_moved(0);
        }
        Ok(read > 0)
    }

    /// The next whole request.
    pub(super) fn next(&mut self, is_authenticated: bool) -> Result<Option<Vec<Bytes>>, ProtocolError> {
        self.reader.restrict(!is_authenticated);
        let request = self.reader.next(&mut self.buffer)?;
        if let Some(arguments) = &request {
            self.last_bytes = arguments.iter().map(|argument| argument.len() + ARGUMENT_BYTES).sum();
            self.batch_bytes += self.last_bytes + limits::COMMAND_BYTES;
        }
        Ok(request)
    }

    /// Whether there is memory for another command in this batch.
    pub(super) fn has_room(&mut self) -> bool {
        let uncovered = self.held_bytes().saturating_sub(2 * self.gauge.account().unreserved_bytes());
        uncovered <= self.memory.bytes() || self.try_spare(uncovered)
    }

    /// Whether the last request fits into the open transaction.
    pub(super) fn may_queue(&self) -> bool {
        self.queued_bytes + self.last_bytes <= self.gauge.account().request_bytes_max()
    }

    /// The last request waits for EXEC.
    pub(super) fn note_queued(&mut self) {
        self.batch_bytes -= self.last_bytes + QUEUED_COMMAND_BYTES;
        self.queued_bytes += self.last_bytes + QUEUED_COMMAND_BYTES;
    }

    /// No transaction is open. The requests of an earlier one end with this batch.
    pub(super) fn end_transaction(&mut self) {
        self.batch_bytes += std::mem::take(&mut self.queued_bytes);
    }

    /// The batch is answered. Frees all but the open transaction and what is not served yet.
    pub(super) fn settle(&mut self) {
        if std::mem::take(&mut self.batch_bytes) > 0 && self.queued_bytes == 0 {
            self.memory.give_up_ticket();
            self.has_waited = false;
        }
        if self.allocated_bytes > self.gauge.account().idle_buffer_bytes() {
            self.reader.detach();
            let expected = self.buffer.len() + if self.needed_bytes() > 0 { self.missing_bytes() } else { 0 };
            if expected < self.allocated_bytes / 2 {
                self.reallocate(self.buffer.len());
            }
        }
        self.memory.shrink_to(self.needed_bytes());
        self.show();
    }

    /// The last request may block for ever, and all before it are answered. Moves what is left out of the pool that others queue for.
    pub(super) fn set_aside(&mut self) -> Option<Reservation> {
        self.settle();
        let mut aside = self.gauge.account().reserve_in(Pool::Sessions);
        if !aside.try_reach((self.last_bytes + self.held_bytes()).saturating_sub(self.gauge.account().unreserved_bytes())) {
            return None;
        }
        self.memory.resize(0);
        Some(aside)
    }

    /// Likewise for a request that is delayed, and then goes on like any other: it may still be queued.
    pub(super) fn set_aside_for_now(&mut self) -> Option<Reservation> {
        let aside = self.set_aside();
        self.batch_bytes = self.last_bytes + limits::COMMAND_BYTES;
        aside
    }

    fn held_bytes(&self) -> usize {
        self.batch_bytes + self.queued_bytes + self.reader.held_bytes() + self.buffer.len()
    }

    fn missing_bytes(&self) -> usize {
        self.reader.awaited_bytes().saturating_sub(self.buffer.len())
    }

    /// The length of an argument is only a claim, and reserves nothing before the client has sent a part of it.
    fn needed_bytes(&self) -> usize {
        let (account, held) = (self.gauge.account(), self.held_bytes());
        if held < account.unreserved_bytes() { 0 } else { account.in_steps(held + self.missing_bytes()) }
    }

    fn try_spare(&mut self, bytes: usize) -> bool {
        let is_reserved = self.memory.try_spare(self.gauge.account().in_steps(bytes));
        self.show();
        is_reserved
    }

    fn show(&self) {
        self.gauge.request_bytes.store(self.memory.bytes(), Relaxed);
    }

    async fn read_up_to(&mut self, bytes_max: usize, socket: &mut Socket) -> io::Result<usize> {
        poll_fn(|context| {
            socket.poll_read(context, bytes_max, |bytes| {
                self.make_room(bytes.len());
                self.buffer.extend_from_slice(bytes);
            })
        })
        .await
    }

    fn make_room(&mut self, bytes: usize) {
        if !self.buffer.try_reclaim(bytes) {
            self.reallocate((self.buffer.len() + bytes).max(BUFFER_BYTES_MIN));
        }
    }

    fn reallocate(&mut self, bytes: usize) {
        let old = std::mem::replace(&mut self.buffer, BytesMut::with_capacity(bytes));
        self.buffer.extend_from_slice(&old);
        self.allocated_bytes = bytes;
    }
}

/// Whether a request is the beginning of an HTTP request. A web page may have a browser send one here, with commands in its body; Redis ends such a
/// connection, too.
pub(super) fn is_http(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Account;
    use std::future::{pending, ready};

    const MIB: usize = 1 << 20;

    /// A connection whose client has sent an ECHO of so many bytes, and a PING.
    fn connection(account: &Account, bytes: usize) -> (Input, Socket) {
        let sent = format!("*2\r\n$4\r\nECHO\r\n${bytes}\r\n{}\r\nPING\r\n", "x".repeat(bytes));
        let (gauge, stream) = (Arc::new(Gauge::new(account)), Box::new(io::Cursor::new(sent.into_bytes())));
        (Input::new(gauge.clone()), Socket::new(stream, Arc::default(), gauge, Duration::from_secs(60)))
    }

    /// The lengths of the next request's arguments.
    async fn request((input, socket): &mut (Input, Socket)) -> Result<Vec<usize>, ProtocolError> {
        loop {
            if let Some(arguments) = input.next(true)? {
                return Ok(arguments.iter().map(Bytes::len).collect());
            }
            input.settle();
            assert!(input.reserve_or(pending::<()>()).await.is_ok(), "memory comes in time");
            assert!(input.read(socket).await.expect("the client has sent it"));
        }
    }

    #[tokio::test]
    async fn a_large_request_waits_in_its_socket_and_leaves_no_buffer() {
        let account = Account::new(12 * MIB);
        let (crowd, mut large) = (account.reserve_in(Pool::Requests).with_bytes(12 * MIB), connection(&account, MIB));
        assert_eq!(request(&mut large).now_or_never(), None);
        assert!(large.0.allocated_bytes <= 2 * account.unreserved_bytes());
        assert_eq!(request(&mut connection(&account, 100)).now_or_never(), Some(Ok(vec![4, 100])));
        drop(crowd);
        assert_eq!(request(&mut large).await, Ok(vec![4, MIB]));
        assert!(account.used_bytes() > MIB);
        large.0.settle();
        assert_eq!((account.used_bytes(), large.0.allocated_bytes), (0, 0));
    }

    #[tokio::test]
    async fn a_request_that_can_never_fit_is_skipped() {
        let mut client = connection(&Account::new(3 * MIB), 2 * MIB);
        assert_eq!(request(&mut client).await, Err(ProtocolError::TooLarge(MEMORY_LIMIT)));
        assert_eq!(request(&mut client).await, Ok(vec![4]));
    }

    #[tokio::test]
    async fn a_request_that_waits_lets_messages_pass_and_keeps_its_place() {
        let account = Account::new(12 * MIB);
        let (publishers, mut client) = (account.reserve_in(Pool::Requests).with_bytes(12 * MIB), connection(&account, MIB));
        assert_eq!(request(&mut client).now_or_never(), None);
        assert!(matches!(client.0.reserve_or(ready(7)).now_or_never(), Some(Ok(ControlFlow::Break(7)))));
        drop(publishers);
        assert!(account.used_bytes() > MIB);
        assert_eq!(request(&mut client).await, Ok(vec![4, MIB]));
    }
}
