//! Messages on their way to a connection: publications, invalidations and the lines of MONITOR.
//!
//! Publishers wait while [`Pool::Messages`] is full. Only the start of each backlog is in that pool, so it takes a crowd to fill it. A single
//! slow receiver falls behind until it is closed.

use super::eviction::Gauge;
use crate::{
    limits,
    memory::{Account, Pool, Purpose, Reservation},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};
use strata_kv::Reply;
use tokio::sync::mpsc;

/// Divisor of the account for the part of one backlog that publishers wait for. It is below what a pool gets even under pressure.
const POOLED_DIVISOR: usize = 2 * crate::memory::limits::FLOOR_DIVISORS[0];

/// A message, which all of its receivers share. It is in the account until the last has sent it.
pub(super) struct Message {
    reply: Reply,
    size: usize,
    pooled: Reservation,
    excess: Reservation,
    /// The memory of all messages of the node.
    total_bytes: Arc<AtomicUsize>,
}

impl Message {
    pub(super) fn new<'a>(
        reply: Reply,
        receivers: impl Iterator<Item = &'a Mailbox>,
        account: &Account,
        total_bytes: &Arc<AtomicUsize>,
    ) -> Arc<Message> {
        let size = reply.size();
        let (mut bytes, mut longest_backlog) = (size + size_of::<Message>(), 0_usize);
        for mailbox in receivers {
            bytes += size_of::<Delivery>();
            longest_backlog = longest_backlog.max(mailbox.gauge().message_bytes.load(Relaxed));
        }
        let room_bytes = (account.capacity_bytes() / POOLED_DIVISOR).saturating_sub(longest_backlog);
        let pooled = account.reserve_in(Pool::Messages).with_bytes(room_bytes.min(bytes));
        let excess = account.reserve(Purpose::Subscriptions).with_bytes(bytes - pooled.bytes());
        total_bytes.fetch_add(bytes, Relaxed);
        Arc::new(Message { reply, size, pooled, excess, total_bytes: total_bytes.clone() })
    }

    fn memory_bytes(&self) -> usize {
        self.pooled.bytes() + self.excess.bytes()
    }
}

impl Drop for Message {
    fn drop(&mut self) {
        self.total_bytes.fetch_sub(self.memory_bytes(), Relaxed);
    }
}

struct Backlog {
    /// The sum of the messages' sizes.
    bytes: AtomicUsize,
    gauge: Arc<Gauge>,
}

/// A message for one connection. It is part of that connection's backlog until it is dropped.
pub struct Delivery {
    message: Arc<Message>,
    backlog: Arc<Backlog>,
}

impl Delivery {
    /// What to send, and its [size](Reply::size).
    pub(super) fn reply(&self) -> (&Reply, usize) {
        (&self.message.reply, self.message.size)
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.backlog.bytes.fetch_sub(self.message.size, Relaxed);
        self.backlog.gauge.message_bytes.fetch_sub(self.message.memory_bytes(), Relaxed);
    }
}

/// Where others leave messages for a connection.
pub(super) struct Mailbox {
    sender: mpsc::Sender<Delivery>,
    backlog: Arc<Backlog>,
}

impl Mailbox {
    pub(super) fn new(gauge: Arc<Gauge>) -> (Mailbox, Messages) {
        let (sender, arriving) = mpsc::channel(limits::MESSAGES_MAX);
        (Mailbox { sender, backlog: Arc::new(Backlog { bytes: AtomicUsize::new(0), gauge }) }, Messages { arriving })
    }

    pub(super) fn gauge(&self) -> &Gauge {
        &self.backlog.gauge
    }

    /// Returns false if the backlog is too long. The connection must end then, since it has missed a message.
    pub(super) fn offer(&self, message: &Arc<Message>) -> bool {
        let bytes = self.backlog.bytes.fetch_add(message.size, Relaxed) + message.size;
        self.backlog.gauge.message_bytes.fetch_add(message.memory_bytes(), Relaxed);
        let delivery = Delivery { message: message.clone(), backlog: self.backlog.clone() };
        bytes <= limits::MESSAGE_BYTES_MAX && self.sender.try_send(delivery).is_ok()
    }
}

/// What a connection hears.
pub struct Messages {
    arriving: mpsc::Receiver<Delivery>,
}

impl Messages {
    /// The next message; none once the connection shall end.
    pub async fn next(&mut self) -> Option<Delivery> {
        self.arriving.recv().await
    }

    /// A message that is there already.
    pub fn next_now(&mut self) -> Option<Delivery> {
        self.arriving.try_recv().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_counts_once_until_its_last_receiver_is_done() {
        let account = Account::default();
        let [(first, mut reading), (second, stalled)] = [(); 2].map(|()| Mailbox::new(Arc::new(Gauge::new(&account))));
        let message = Message::new(Reply::bulk(vec![0; 100_000]), [&first, &second].into_iter(), &account, &Arc::default());
        assert!(first.offer(&message) && second.offer(&message));
        drop((message, reading.next_now()));
        assert!((100_000..101_000).contains(&account.used_bytes()));
        assert_eq!([&first, &second].map(|mailbox| mailbox.gauge().memory().output_bytes), [0, account.used_bytes()]);
        drop(stalled);
        assert_eq!(account.used_bytes(), 0);
    }

    #[test]
    fn publishers_wait_for_a_crowd_of_receivers_but_never_for_one() {
        for (receivers, messages, bytes, waits) in [(1, 100, 100_000, false), (1, 1, 10_000_000, false), (100, 1, 100_000, true)] {
            let (account, total_bytes) = (Account::new(64 << 20), Arc::new(AtomicUsize::new(0)));
            let slow: Vec<(Mailbox, Messages)> = (0..receivers).map(|_| Mailbox::new(Arc::new(Gauge::new(&account)))).collect();
            for (mailbox, _) in &slow {
                for _ in 0..messages {
                    assert!(mailbox.offer(&Message::new(Reply::bulk(vec![0_u8; bytes]), std::iter::once(mailbox), &account, &total_bytes)));
                }
            }
            for is_under_pressure in [false, true] {
                account.set_pressure(is_under_pressure);
                assert_eq!(account.reserve_in(Pool::Messages).try_grow(bytes).is_err(), waits);
            }
            assert!(account.used_bytes() > 10_000_000);
            assert_eq!(total_bytes.load(Relaxed), account.used_bytes());
            drop(slow);
            assert_eq!((total_bytes.load(Relaxed), account.used_bytes()), (0, 0));
        }
    }
}
