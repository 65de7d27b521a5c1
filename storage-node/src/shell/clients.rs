//! The connections of a node, as others see them: who they are, what they hear, and how they are ended.
//!
//! ```text
//! PUBLISH ─► Clients::publish ─┬─► who listens here ─► Messages of each connection ─► its socket
//!                              └─► the other nodes ─► Clients::hear
//! ```

use super::peer_client::Peers;
use crate::limits;
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
};
use strata_kv::{
    Reply,
    pubsub::{Listeners, Publication},
    script::Scripts,
    session::Session,
};
use tokio::sync::{mpsc, oneshot};

/// How a connection is reached by others.
struct Door {
    messages: mpsc::Sender<Reply>,
    /// Of messages that its client has not taken yet.
    bytes: Arc<AtomicUsize>,
    /// Ends its waiting for keys, where it waits: with an error, or as if its time were over.
    unblocking: mpsc::Sender<bool>,
    /// Whether it waits for its keys.
    is_waiting: Arc<AtomicBool>,
    /// The connection goes on as long as it is here.
    _goes_on: oneshot::Sender<()>,
    /// What it remembered when it last waited for its client.
    session: Session,
}

/// Every connection.
pub struct Clients {
    doors: Mutex<BTreeMap<u64, Door>>,
    /// By the name of their table.
    listeners: Mutex<BTreeMap<Bytes, Listeners>>,
    scripts: Mutex<Scripts>,
    peers: Peers,
}

impl Clients {
    /// Nobody is connected yet.
    pub fn new(peers: Peers) -> Clients {
        Clients { doors: Mutex::default(), listeners: Mutex::default(), scripts: Mutex::default(), peers }
    }

    /// A client came.
    pub fn enter(self: &Arc<Clients>, session: &Session) -> Seat {
        let (messages, arriving) = mpsc::channel(limits::MESSAGES_MAX);
        let (goes_on, closing) = oneshot::channel();
        let (id, bytes) = (session.id, Arc::<AtomicUsize>::default());
        let (unblocking, unblocked) = mpsc::channel(1);
        let is_waiting = Arc::<AtomicBool>::default();
        let door = Door {
            messages,
            bytes: bytes.clone(),
            unblocking,
            is_waiting: is_waiting.clone(),
            _goes_on: goes_on,
            session: session.clone(),
        };
        self.doors().insert(id, door);
        Seat {
            id,
            clients: self.clone(),
            closing,
            unblocked,
            is_waiting,
            messages: Messages { arriving, bytes },
            shown_ms: session.active_ms,
        }
    }

    /// Ends a connection behind its next reply; whether there was one.
    pub fn close(&self, id: u64) -> bool {
        self.doors().remove(&id).is_some()
    }

    /// Ends the waiting of a connection for its keys; whether it waited.
    pub fn unblock(&self, id: u64, with_error: bool) -> bool {
        self.doors().get(&id).is_some_and(|door| door.is_waiting.load(Relaxed) && door.unblocking.try_send(with_error).is_ok())
    }

    /// What each connection remembered when it last waited for its client.
    pub fn sessions(&self) -> Vec<Session> {
        self.doors().values().map(|door| door.session.clone()).collect()
    }

    /// Ends the connections whose sessions are as a question says.
    pub fn close_where(&self, is_to_end: impl Fn(&Session) -> bool) {
        self.doors().retain(|_, door| !is_to_end(&door.session));
    }

    /// Shows who listens to what in a table.
    pub fn with_listeners(&self, table: &Bytes, see: &mut dyn FnMut(&mut Listeners)) {
        let mut listeners = self.listeners();
        see(listeners.entry(table.clone()).or_default());
        listeners.retain(|_, listeners| !listeners.is_empty());
    }

    fn listeners(&self) -> MutexGuard<'_, BTreeMap<Bytes, Listeners>> {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The scripts that clients have sent.
    pub fn scripts(&self) -> MutexGuard<'_, Scripts> {
        self.scripts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Tells a publication to all nodes; how many connections of this one hear it.
    pub fn publish(&self, table: &Bytes, publication: Publication) -> u64 {
        let heard = self.hear(table, &publication);
        self.peers.publish(table, &publication);
        heard
    }

    /// Tells a publication to the connections of this node that listen; how many do.
    pub fn hear(&self, table: &[u8], publication: &Publication) -> u64 {
        // Until all have it nobody ends to listen: what comes behind the reply to that would be taken for another reply.
        let listeners = self.listeners();
        let heard = listeners.get(table).map(|listeners| listeners.hear(publication)).unwrap_or_default();
        let count = heard.len() as u64;
        if count > 0 {
            let mut doors = self.doors();
            for (id, message) in heard {
                let size = message.size();
                let is_open = doors.get(&id).is_some_and(|door| {
                    door.bytes.fetch_add(size, Relaxed) + size <= limits::MESSAGE_BYTES_MAX && door.messages.try_send(message).is_ok()
                });
                // A client that takes nothing must not fill the node.
                if !is_open {
                    doors.remove(&id);
                }
            }
        }
        count
    }

    fn doors(&self) -> MutexGuard<'_, BTreeMap<u64, Door>> {
        self.doors.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a connection hears.
pub struct Messages {
    arriving: mpsc::Receiver<Reply>,
    bytes: Arc<AtomicUsize>,
}

impl Messages {
    /// The next message; none once the connection shall end.
    pub async fn next(&mut self) -> Option<Reply> {
        let message = self.arriving.recv().await?;
        self.bytes.fetch_sub(message.size(), Relaxed);
        Some(message)
    }

    /// A message that is there already.
    pub fn next_now(&mut self) -> Option<Reply> {
        let message = self.arriving.try_recv().ok()?;
        self.bytes.fetch_sub(message.size(), Relaxed);
        Some(message)
    }
}

/// A connection's own end; others cannot reach it once this is dropped.
pub struct Seat {
    id: u64,
    clients: Arc<Clients>,
    /// Ends when the connection shall end behind its next reply.
    pub closing: oneshot::Receiver<()>,
    /// Says that it shall wait for its keys no longer, and whether with an error.
    pub unblocked: mpsc::Receiver<bool>,
    /// Whether it waits for its keys.
    pub is_waiting: Arc<AtomicBool>,
    /// What it hears.
    pub messages: Messages,
    shown_ms: u64,
}

impl Seat {
    /// Others see this from now on, unless they have seen it less than a second ago.
    pub fn show(&mut self, session: &Session) {
        const SHOWN_MILLIS: u64 = 1_000;
        if session.active_ms >= self.shown_ms + SHOWN_MILLIS {
            self.show_now(session);
        }
    }

    /// Others see this from now on.
    pub fn show_now(&mut self, session: &Session) {
        self.shown_ms = session.active_ms;
        if let Some(door) = self.clients.doors().get_mut(&self.id) {
            door.session.clone_from(session);
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.clients.close(self.id);
    }
}
