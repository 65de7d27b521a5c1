//! Messages on their way to a connection: publications, invalidations and the lines of MONITOR.

use super::eviction::Gauge;
use crate::{
    limits,
    memory::{Account, Pool, Reservation},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};
use strata_kv::Reply;
use tokio::sync::mpsc;

/// A message, which all of its receivers share. It is in the account until the last has sent it.
pub(super) struct Message {
    reply: Reply,
    size: usize,
    memory: Reservation,
}

impl Message {
    pub(super) fn new(reply: Reply, receivers: usize, account: &Account) -> Arc<Message> {
        let size = reply.size();
        let memory = account.reserve_in(Pool::Messages).with_bytes(size + size_of::<Message>() + receivers * size_of::<Delivery>());
        Arc::new(Message { reply, size, memory })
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
        self.backlog.gauge.message_bytes.fetch_sub(self.message.memory.bytes(), Relaxed);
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
        self.backlog.gauge.message_bytes.fetch_add(message.memory.bytes(), Relaxed);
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
        let message = Message::new(Reply::bulk(vec![0; 100_000]), 2, &account);
        assert!(first.offer(&message) && second.offer(&message));
        drop((message, reading.next_now()));
        assert!((100_000..101_000).contains(&account.used_bytes()));
        assert_eq!([&first, &second].map(|mailbox| mailbox.gauge().memory().output_bytes), [0, account.used_bytes()]);
        drop(stalled);
        assert_eq!(account.used_bytes(), 0);
    }
}
