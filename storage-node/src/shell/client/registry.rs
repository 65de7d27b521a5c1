//! The connections of a node, as others see them: who they are, what they hear, and how they are ended.
//!
//! ```text
//! PUBLISH ─► Clients::publish ─┬─► who listens here ─► Messages of each connection ─► its socket
//!                              └─► the other nodes ─► Clients::hear
//! ```

use super::{
    eviction::{Evictor, Gauge},
    messages::{Mailbox, Message, Messages},
    tracking::{TrackedTable, TrackedTables},
};
use crate::{
    memory::{Account, limits::MESSAGES_DIVISOR},
    routes::coverage::limits::NOTICES_MAX,
    shell::peer::client::Peers,
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering::Relaxed},
    },
};
use strata_kv::{
    Reply,
    command::{Call, monitor, scripting::Scripts},
    connection::{
        pubsub::Listeners,
        session::Session,
        tracking::{Invalidation, Trackers},
    },
    protocol::publication::Publication,
};
use tokio::sync::{broadcast, oneshot};

/// Notices about slot maps travel as publications of this table, which cannot exist. So no client hears them, and older builds drop them.
pub(super) const NOTICE_TABLE: &[u8] = b"\0maps";

/// How a connection is reached by others.
struct Door {
    mailbox: Mailbox,
    unblock: Unblock,
    idle: Idle,
    /// The connection goes on as long as it is here.
    _goes_on: oneshot::Sender<()>,
    /// What it remembered when it last waited for its client. It is boxed, since the map's nodes are half empty.
    session: Box<Session>,
}

/// The way of CLIENT UNBLOCK to a connection.
#[derive(Clone, Default)]
pub struct Unblock(Arc<Mutex<Option<oneshot::Sender<bool>>>>);

impl Unblock {
    /// The connection waits for as long as the receiver lives, which says whether to end with an error.
    pub fn listen(&self) -> oneshot::Receiver<bool> {
        let (sender, receiver) = oneshot::channel();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(sender);
        receiver
    }

    fn signal(&self, with_error: bool) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take().is_some_and(|sender| sender.send(with_error).is_ok())
    }
}

/// How many seconds a connection has waited for its client. Seconds are counted from outside, so that a command reads no clock for it.
#[derive(Clone, Default)]
pub struct Idle(Arc<AtomicU32>);

impl Idle {
    const EXEMPT: u32 = u32::MAX;

    /// The connection begins to wait for its next request. As in Redis, one that listens is never idle.
    pub fn begin(&self, session: &Session) {
        let listens = !session.subscriptions.is_empty() || session.is_monitor;
        self.0.store(if listens { Idle::EXEMPT } else { 0 }, Relaxed);
    }

    /// The connection has work, which may be a command that blocks.
    pub fn end(&self) {
        self.0.store(Idle::EXEMPT, Relaxed);
    }

    /// Counts a second. Returns how many whole seconds the connection has surely been idle.
    fn tick(&self) -> u32 {
        self.0.fetch_update(Relaxed, Relaxed, |seconds| seconds.checked_add(1)).unwrap_or(0)
    }
}

/// Every connection.
pub struct Clients {
    doors: Mutex<BTreeMap<u64, Door>>,
    /// By the name of their table.
    listeners: Mutex<BTreeMap<Bytes, Listeners>>,
    scripts: Mutex<Scripts>,
    peers: Peers,
    /// What other nodes have told their cluster clients. The channel is the name of the table.
    pub notices: broadcast::Sender<Publication>,
    /// The transactions across shards that leaders on this node want finished.
    pub recoveries: broadcast::Sender<crate::host::Recovery>,
    /// Who caches what.
    pub tracked: TrackedTables,
    /// The connections that hear all commands, each with the name of its table.
    monitors: Mutex<BTreeMap<u64, Bytes>>,
    /// Whether there is one: every command asks.
    has_monitors: AtomicBool,
    /// The memory of all messages that are not sent yet.
    message_bytes: Arc<AtomicUsize>,
    /// Closes connections for the memory that they hold.
    pub evictor: Evictor,
}

impl Clients {
    /// Nobody is connected yet.
    pub fn new(peers: Peers) -> Clients {
        Clients {
            doors: Mutex::default(),
            listeners: Mutex::default(),
            scripts: Mutex::default(),
            peers,
            notices: broadcast::channel(NOTICES_MAX).0,
            recoveries: broadcast::channel(crate::limits::RECOVERIES_MAX).0,
            tracked: TrackedTables::default(),
            monitors: Mutex::default(),
            has_monitors: AtomicBool::new(false),
            message_bytes: Arc::default(),
            evictor: Evictor::default(),
        }
    }

    /// A client came.
    pub fn enter(self: &Arc<Clients>, session: &Session, account: &Account) -> Seat {
        let (id, gauge) = (session.id, self.evictor.watch(session.id, account));
        let (mailbox, messages) = Mailbox::new(gauge.clone());
        let (goes_on, closing) = oneshot::channel();
        let (unblock, idle) = (Unblock::default(), Idle::default());
        let door = Door { mailbox, unblock: unblock.clone(), idle: idle.clone(), _goes_on: goes_on, session: Box::new(session.clone()) };
        self.doors().insert(id, door);
        Seat {
            id,
            clients: self.clone(),
            closing,
            unblock,
            idle,
            messages,
            gauge,
            shown_ms: session.active_ms,
            shows_transaction: false,
            is_monitor: false,
        }
    }

    /// Ends a connection behind its next reply; whether there was one.
    pub fn close(&self, id: u64) -> bool {
        self.doors().remove(&id).is_some()
    }

    /// Likewise, but it begins no further command, and does not wait for its client to read.
    pub fn kill(&self, id: u64) -> bool {
        let Some(door) = self.doors().remove(&id) else { return false };
        door.mailbox.gauge().evict();
        true
    }

    /// Ends the waiting of a connection for its keys; whether it waited.
    pub fn unblock(&self, id: u64, with_error: bool) -> bool {
        self.doors().get(&id).is_some_and(|door| door.unblock.signal(with_error))
    }

    /// What each connection remembered when it last waited for its client.
    pub fn sessions(&self) -> Vec<Session> {
        self.doors().values().map(|door| Session { memory: door.mailbox.gauge().memory(), ..Session::clone(&door.session) }).collect()
    }

    /// Kills the connections whose sessions are as a question says.
    pub fn close_where(&self, is_to_end: impl Fn(&Session) -> bool) {
        for (_, door) in self.doors().extract_if(.., |_, door| is_to_end(&door.session)) {
            door.mailbox.gauge().evict();
        }
    }

    /// Is called once a second. Ends the connections that have been idle for `timeout_seconds`, unless that is 0.
    pub fn close_idle(&self, timeout_seconds: u32) {
        self.doors().retain(|_, door| door.idle.tick() < timeout_seconds || timeout_seconds == 0);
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
        if table == NOTICE_TABLE {
            let _ = self.notices.send(publication.clone());
            return 0;
        }
        // Until all have it nobody ends to listen: what comes behind the reply to that would be taken for another reply.
        let listeners = self.listeners();
        let heard = listeners.get(table).map(|listeners| listeners.hear(&detached(publication))).unwrap_or_default();
        let count = heard.len() as u64;
        for alike in heard.chunk_by(|(_, one), (_, next)| head_of(one) == head_of(next)) {
            let receivers: Vec<u64> = alike.iter().map(|(id, _)| *id).collect();
            self.deliver(&mut self.doors(), &receivers, alike[0].1.clone());
        }
        count
    }

    /// Tells connections what to drop from their caches. The trackers stay locked until then, so that invalidations keep their order.
    pub fn invalidate(&self, table: &TrackedTable, find: impl FnOnce(&mut Trackers) -> Vec<Invalidation>) {
        let mut trackers = table.trackers();
        for invalidation in find(&mut trackers) {
            let (mut doors, Invalidation { client, receiver, .. }) = (self.doors(), &invalidation);
            let (to, message) = match (doors.get(receiver), doors.get(client)) {
                (Some(door), _) => (*receiver, invalidation.message(&door.session)),
                (None, door) => (*client, door.and_then(|door| invalidation.broken_redirect(&door.session))),
            };
            message.into_iter().for_each(|message| self.deliver(&mut doors, &[to], message));
        }
    }

    /// Shows a call to the monitors of its table. `now_micros` is the time since the Unix epoch.
    pub fn show_to_monitors(&self, table: &Bytes, call: &Call, session: &Session, now_micros: impl FnOnce() -> u64) {
        let Some(line) = self.has_monitors.load(Relaxed).then(|| monitor::line(call, session, now_micros())).flatten() else { return };
        let monitors = self.monitors.lock().unwrap_or_else(PoisonError::into_inner);
        let receivers: Vec<u64> = monitors.iter().filter(|(_, of)| *of == table).map(|(id, _)| *id).collect();
        self.deliver(&mut self.doors(), &receivers, line);
    }

    /// Gives connections a message, and closes those that are too far behind.
    fn deliver(&self, doors: &mut BTreeMap<u64, Door>, receivers: &[u64], reply: Reply) {
        let Some(account) = receivers.iter().find_map(|id| doors.get(id)).map(|door| door.mailbox.gauge().account().clone()) else {
            return;
        };
        if self.message_bytes.load(Relaxed) > account.capacity_bytes() / MESSAGES_DIVISOR {
            // Receivers share messages, so closing only the very last one might free nothing.
            let bytes_max = self.evictor.longest_backlog() / 2;
            let behind = doors.extract_if(.., |_, door| door.mailbox.gauge().message_bytes.load(Relaxed) > bytes_max);
            behind.for_each(|(_, door)| self.evictor.evict(door.mailbox.gauge()));
        }
        let mailboxes = receivers.iter().filter_map(|id| doors.get(id)).map(|door| &door.mailbox);
        let message = Message::new(reply, mailboxes, &account, &self.message_bytes);
        for id in receivers {
            if let Some(door) = doors.get(id).filter(|door| !door.mailbox.offer(&message)) {
                tracing::warn!(client_id = *id, "closed a connection that did not take its messages");
                self.evictor.evict(door.mailbox.gauge());
                doors.remove(id);
            }
        }
    }

    fn doors(&self) -> MutexGuard<'_, BTreeMap<u64, Door>> {
        self.doors.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The kind of a publication's message, and its channel or pattern. The rest is the same for all who hear it.
fn head_of(message: &Reply) -> Option<&[Reply]> {
    if let Reply::Push(items) = message { items.get(..2) } else { None }
}

/// A copy of a publication. A slice would keep a whole request, or a whole envelope of another node, alive.
fn detached(Publication { is_sharded, channel, message }: &Publication) -> Publication {
    Publication { is_sharded: *is_sharded, channel: Bytes::copy_from_slice(channel), message: Bytes::copy_from_slice(message) }
}

/// A connection's own end; others cannot reach it once this is dropped.
pub struct Seat {
    id: u64,
    clients: Arc<Clients>,
    /// Ends when the connection shall end behind its next reply.
    pub closing: oneshot::Receiver<()>,
    /// Ends its wait for keys.
    pub unblock: Unblock,
    /// How long it has waited for its client.
    pub idle: Idle,
    /// What it hears.
    pub messages: Messages,
    /// What it holds.
    pub gauge: Arc<Gauge>,
    shown_ms: u64,
    shows_transaction: bool,
    is_monitor: bool,
}

impl Seat {
    /// It hears the commands of a table from now on, or none.
    pub fn monitor(&mut self, table: Option<&Bytes>) {
        if !std::mem::replace(&mut self.is_monitor, table.is_some()) && table.is_none() {
            return;
        }
        let mut monitors = self.clients.monitors.lock().unwrap_or_else(PoisonError::into_inner);
        monitors.remove(&self.id);
        monitors.extend(table.map(|table| (self.id, table.clone())));
        self.clients.has_monitors.store(!monitors.is_empty(), Relaxed);
    }

    /// Others see this from now on, unless they have seen it less than a second ago.
    pub fn show(&mut self, session: &Session) {
        const SHOWN_MILLIS: u64 = 1_000;
        if session.active_ms >= self.shown_ms + SHOWN_MILLIS {
            self.show_now(session);
        }
    }

    /// Others see whether a transaction is open. One that is sent whole is never shown, and so takes no lock of the node.
    pub fn show_transaction(&mut self, session: &Session) {
        if self.shows_transaction != session.transaction.is_some() {
            self.show_now(session);
        }
    }

    /// Others see this from now on.
    pub fn show_now(&mut self, session: &Session) {
        (self.shown_ms, self.shows_transaction) = (session.active_ms, session.transaction.is_some());
        self.gauge.is_spared.store(session.is_spared_from_eviction, Relaxed);
        if let Some(door) = self.clients.doors().get_mut(&self.id) {
            Session::clone_from(&mut door.session, session);
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        self.monitor(None);
        self.clients.close(self.id);
        self.clients.evictor.forget(self.id);
    }
}
