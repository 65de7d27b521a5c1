//! The memory of messages between nodes. Raft's traffic never waits for the account: it has bounds of its own, and loses what exceeds them.

use crate::{
    host::PeerMessage,
    memory::{Account, Purpose, Reservation},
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
        *bytes = Bytes::from_owner(Counted { bytes: std::mem::take(bytes), backlog: self.bytes.clone(), _reservation: reservation });
        true
    }
}

struct Counted {
    bytes: Bytes,
    backlog: Arc<AtomicUsize>,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.backlog.fetch_sub(self.bytes.len(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_base::{PeerId, ShardId};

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
