//! Bounds the memory of all readers of the change stream on a node.
//!
//! Nobody knows the size of a round before its answers are there. So a round needs one of a few *turns*. A reader gives its turn back once
//! what it holds fits into the budget that all readers share. Together they hold at most that budget, and one reader's bytes for each turn.

use crate::{
    change_stream::limits,
    memory::{Account, Purpose, Reservation},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Each queue has its own turns, so that a slow bucket holds up no live consumer, and no consumer a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    Leaders,
    Bucket,
    Mirrors,
}

/// The readers' share of the account.
pub(super) struct ReaderMemory {
    account: Account,
    /// In the order of [`Queue`].
    turns: [Arc<Semaphore>; 3],
    held_bytes: AtomicUsize,
    held_bytes_max: usize,
    pub(super) round_bytes: usize,
    /// How many bytes of large entries one reader keeps while they wait for other shards.
    pub(super) waiting_bytes_max: usize,
    /// Maximum number of leaders that a round asks at once.
    pub(super) asks_max: usize,
}

impl ReaderMemory {
    /// A tenth of the account: half for rounds, and half for what readers hold between them.
    pub(super) fn new(account: Account) -> Arc<ReaderMemory> {
        let half = account.capacity_bytes() / 20;
        let turns = half / limits::TURN_BYTES;
        Arc::new(ReaderMemory {
            account,
            turns: [turns.max(2), turns.clamp(1, limits::HISTORY_READERS_MAX), turns.max(2)].map(|turns| Arc::new(Semaphore::new(turns))),
            held_bytes: AtomicUsize::new(0),
            held_bytes_max: half.min(limits::KEPT_BYTES_MAX),
            round_bytes: (half / 16).clamp(limits::ROUND_BYTES_MIN, limits::ROUND_BYTES),
            waiting_bytes_max: (half / 8).max(limits::ROUND_BYTES),
            asks_max: (half / limits::ANSWER_BYTES).max(2),
        })
    }

    /// Whether readers hold more than their budget.
    pub(super) fn is_short(&self) -> bool {
        self.held_bytes.load(Relaxed) > self.held_bytes_max
    }
}

/// The memory and the turn of one reader.
pub(super) struct Holding {
    memory: Arc<ReaderMemory>,
    reservation: Reservation,
    turn: Option<(Queue, OwnedSemaphorePermit)>,
}

impl Holding {
    pub(super) fn new(memory: &Arc<ReaderMemory>) -> Holding {
        Holding { memory: memory.clone(), reservation: memory.account.reserve(Purpose::ChangeStream), turn: None }
    }

    /// Takes a turn if one is free. One for the bucket also serves for leaders.
    pub(super) fn try_turn(&mut self, queue: Queue) -> bool {
        if self.turn.as_ref().is_some_and(|(held, _)| *held == queue || *held == Queue::Bucket) {
            return true;
        }
        let Ok(turn) = self.memory.turns[queue as usize].clone().try_acquire_owned() else { return false };
        self.turn = Some((queue, turn));
        true
    }

    /// Waits for a turn, and holds no other meanwhile.
    pub(super) async fn await_turn(&mut self, queue: Queue) {
        if self.try_turn(queue) {
            return;
        }
        self.end_turn();
        let turns = self.memory.turns[queue as usize].clone();
        self.turn = turns.acquire_owned().await.ok().map(|turn| (queue, turn));
    }

    /// Counts the expected size of a round. The turns bound that, and to wait here would hold up all readers behind this one.
    pub(super) fn reserve_round(&self) -> Reservation {
        let mut round = self.memory.account.reserve(Purpose::ChangeStream);
        round.resize(self.memory.round_bytes);
        round
    }

    pub(super) fn resize(&mut self, bytes: usize) {
        let before = self.reservation.bytes();
        if bytes != before {
            // The sum wraps, too.
            self.memory.held_bytes.fetch_add(bytes.wrapping_sub(before), Relaxed);
            self.reservation.resize(bytes);
        }
    }

    /// Gives the turn back, unless its bytes do not fit into the budget.
    pub(super) fn offer_turn(&mut self) {
        if self.reservation.bytes() <= limits::SMALL_READER_BYTES || !self.memory.is_short() {
            self.end_turn();
        }
    }

    pub(super) fn end_turn(&mut self) {
        self.turn = None;
    }
}

impl Drop for Holding {
    fn drop(&mut self) {
        self.resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    /// A reader after a round of this size; none if it has to wait.
    fn read(memory: &Arc<ReaderMemory>, queue: Queue, bytes: usize) -> Option<Holding> {
        let mut reader = Holding::new(memory);
        reader.await_turn(queue).now_or_never()?;
        reader.resize(bytes);
        reader.offer_turn();
        Some(reader)
    }

    #[test]
    fn readers_of_the_bucket_hold_up_no_live_consumer() {
        let memory = ReaderMemory::new(Account::new(60 << 20));
        let _searching = read(&memory, Queue::Bucket, limits::HISTORY_BYTES).expect("it is the first");
        let mut next = [(); 2].map(|()| read(&memory, Queue::Leaders, 1 << 20).expect("there are two turns"));
        assert!(next.iter_mut().all(|reader| reader.await_turn(Queue::Bucket).now_or_never().is_none()));
        assert_eq!(Vec::from_iter((0..100).filter_map(|_| read(&memory, Queue::Leaders, 500))).len(), 100);
    }

    #[test]
    fn hundreds_of_readers_hold_a_tenth_of_the_account() {
        let memory = ReaderMemory::new(Account::new(60 << 20));
        let mut readers = Vec::from_iter((0..500).filter_map(|_| read(&memory, Queue::Leaders, 1 << 20)));
        assert_eq!(readers.len(), 5, "three fit, and two keep their turns");
        assert!(readers[4].await_turn(Queue::Leaders).now_or_never().is_some(), "these go on");
        assert!(read(&memory, Queue::Mirrors, 1 << 20).is_some());
        readers.pop();
        assert_eq!(Vec::from_iter((0..500).filter_map(|_| read(&memory, Queue::Leaders, 0))).len(), 500, "idle readers share a turn");
        readers.clear();
        assert_eq!(memory.held_bytes.load(Relaxed), 0);
    }
}
