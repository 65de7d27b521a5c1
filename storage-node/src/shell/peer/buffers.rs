//! The memory of messages between nodes. Raft's traffic never waits for the account: it has bounds of its own, and loses what exceeds them.

use crate::{
    host::PeerMessage,
    memory::{Account, Pool, Purpose, Reservation},
};
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Raft messages up to this size always pass, in bytes: heartbeats, votes, answers and small appends.
const SMALL_BYTES: usize = 4 << 10;

/// The HTTP/2 window of one stream, in bytes. A connection has twice that.
pub fn window_bytes(memory: &Account) -> u32 {
    (memory.capacity_bytes() / 64).clamp(512 << 10, 8 << 20) as u32
}

/// The gRPC buffers of one end of a stream of forwarded commands. Each stays as large as its largest message, until the stream ends.
pub(super) struct StreamBuffers {
    request_bytes: usize,
    reply_bytes: usize,
    reservation: Reservation,
}

impl StreamBuffers {
    /// Buffers for messages up to this many bytes are part of the node's base memory.
    const UNCOUNTED_BYTES_MAX: usize = 256 << 10;

    pub(super) fn new(memory: &Account) -> StreamBuffers {
        StreamBuffers { request_bytes: 0, reply_bytes: 0, reservation: memory.reserve_in(Pool::StreamBuffers) }
    }

    pub(super) fn note_requests(&mut self, bytes: usize) {
        self.request_bytes = self.request_bytes.max(bytes);
        self.reserve(bytes);
    }

    pub(super) fn note_reply(&mut self, bytes: usize) {
        self.reply_bytes = self.reply_bytes.max(bytes);
        self.reserve(bytes);
    }

    /// Whether the stream should end once it is idle.
    pub(super) fn are_large(&self) -> bool {
        self.request_bytes.max(self.reply_bytes) > StreamBuffers::UNCOUNTED_BYTES_MAX
    }

    /// A busy stream holds the last message while it fills the next. Streams may stay busy for ever, so together they take at most an
    /// eighth of the account. The governor takes the rest from the block cache.
    fn reserve(&mut self, message_bytes: usize) {
        if message_bytes > StreamBuffers::UNCOUNTED_BYTES_MAX {
            let memory = self.reservation.account();
            let bytes_max = (memory.capacity_bytes() / 8 + self.reservation.bytes()).saturating_sub(memory.bytes_in(Pool::StreamBuffers));
            self.reservation.resize((2 * (self.request_bytes + self.reply_bytes)).min(bytes_max));
        }
    }
}

/// A published message that counts until the queues of all peers have dropped it.
pub(super) fn count_publication(memory: &Account, bytes: Bytes) -> Bytes {
    if bytes.len() <= SMALL_BYTES {
        return bytes;
    }
    Bytes::from_owner(Counted { _reservation: memory.reserve(Purpose::Subscriptions).with_bytes(bytes.len()), bytes, backlog: None })
}

/// The large appends that wait in some queues, within an eighth of the account and one message.
#[derive(Clone)]
pub struct Backlog {
    memory: Account,
    bytes: Arc<AtomicUsize>,
}

impl Backlog {
    /// An empty one.
    pub fn new(memory: &Account) -> Backlog {
        Backlog { memory: memory.clone(), bytes: Arc::default() }
    }

    /// Whether a message may be queued. It then counts until it is dropped. A leader sees by the next heartbeat what was lost.
    pub(super) fn admit(&self, message: &mut PeerMessage) -> bool {
        let PeerMessage::Raft { bytes, .. } = message else { return true };
        if bytes.len() <= SMALL_BYTES {
            return true;
        }
        if self.bytes.load(Relaxed) > self.memory.capacity_bytes() / 8 {
            return false;
        }
        let mut reservation = self.memory.reserve(Purpose::Replication);
        reservation.resize(bytes.len());
        self.bytes.fetch_add(bytes.len(), Relaxed);
        *bytes = Bytes::from_owner(Counted { bytes: std::mem::take(bytes), backlog: Some(self.bytes.clone()), _reservation: reservation });
        true
    }
}

struct Counted {
    bytes: Bytes,
    backlog: Option<Arc<AtomicUsize>>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if let Some(backlog) = &self.backlog {
            backlog.fetch_sub(self.bytes.len(), Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_base::{PeerId, ShardId};

    #[test]
    fn a_stream_counts_its_largest_messages_until_it_ends() {
        let memory = Account::new(128 << 20);
        let mut buffers = StreamBuffers::new(&memory);
        for (request_kib, reply_kib, counted_kib) in [(1, 100, 0), (1_000, 1, 2_200), (1, 2_000, 6_000), (1, 40_000, 16_384)] {
            buffers.note_requests(request_kib << 10);
            buffers.note_reply(reply_kib << 10);
            assert_eq!((memory.used_bytes() >> 10, buffers.are_large()), (counted_kib, counted_kib > 0));
        }
        let mut other = StreamBuffers::new(&memory);
        other.note_reply(1 << 20);
        assert_eq!(memory.used_bytes(), 16 << 20, "all streams share the bound");
        drop(buffers);
        assert_eq!(memory.used_bytes(), 0);
    }

    #[test]
    fn a_publication_counts_once_for_all_peers() {
        let memory = Account::new(128 << 20);
        let mut queued = vec![count_publication(&memory, vec![0; 100_000].into()); 2];
        for expected_bytes in [100_000, 100_000, 0] {
            assert_eq!(memory.used_bytes(), expected_bytes);
            queued.pop();
        }
    }

    #[test]
    fn a_full_backlog_loses_only_large_appends_and_does_not_depend_on_clients() {
        let message = |size: usize| PeerMessage::Raft { shard: ShardId(1), from: PeerId(1), to: PeerId(2), bytes: vec![0; size].into() };
        let memory = Account::new(8 << 20);
        let (backlog, mut replies) = (Backlog::new(&memory), memory.reserve(Purpose::Replies));
        replies.resize(8 << 20);
        let mut queue = [2 << 20, SMALL_BYTES + 1, SMALL_BYTES].map(message);
        assert_eq!(queue.each_mut().map(|message| backlog.admit(message)), [true, false, true]);
        assert!(memory.usage().bytes[Purpose::Replication as usize] >= 2 << 20);
        drop(queue);
        assert!(backlog.admit(&mut message(2 << 20)));
    }
}
