//! The way to other nodes: one link for each, with connections for messages, for forwarded commands and for snapshots.
//!
//! One task encodes and encrypts all that a connection carries, so a node with many shard loops opens several of the first two kinds. Each
//! loop and each client keeps to one of them, which preserves their order.

use super::{
    buffers::{Backlog, count_publication, window_bytes},
    connection::Connection,
    connector::PeerConnector,
    forward::{self, Batch},
    wire,
};
use crate::{
    host::{Event, KeeperAnswer, MachineId, NotDone, PeerMessage},
    limits,
    memory::Account,
    routes::RouteTable,
    shell::{
        proto::{Envelope, ScriptChange},
        runtime::{deadline, threads::HostHandle},
        tls::certificates::Certificates,
    },
};
use arc_swap::{ArcSwap, Guard};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, VecDeque},
    future::{Future, poll_fn},
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    task::{Context, Poll, ready},
    time::Duration,
};
use strata_base::StoreId;
use strata_kv::protocol::publication::Publication;
use tokio::{
    runtime::Handle,
    sync::{mpsc, watch},
    task::JoinSet,
    time::timeout_at,
};

/// How long a link waits after its connection was lost, before it tries again.
const RETRY: Duration = Duration::from_millis(50);

/// The other nodes.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

/// How a node of a cluster reaches the others.
pub struct Transport {
    /// For mutual TLS.
    pub certificates: Arc<Certificates>,
    /// Carries Raft's messages. Among the tasks of thousands of clients, a heartbeat would wait until the followers hold an election.
    pub runtime: Handle,
}

struct Inner {
    own: StoreId,
    /// None in a standalone node.
    transport: Option<Transport>,
    runtime: Handle,
    /// The number of connections to each node for messages, and of those for forwarded commands.
    streams: usize,
    memory: Account,
    links: ArcSwap<BTreeMap<StoreId, Link>>,
    tasks: Mutex<JoinSet<()>>,
    host: OnceLock<HostHandle>,
}

#[derive(Clone)]
struct Link {
    address: String,
    /// For the next connections. A change ends none of those that work.
    ip: watch::Sender<Option<IpAddr>>,
    backlog: Backlog,
    messages: Vec<mpsc::Sender<Vec<PeerMessage>>>,
    /// What clients publish, on a connection of its own: Raft's messages do not wait behind it.
    publications: mpsc::Sender<Vec<PeerMessage>>,
    batches: Vec<mpsc::Sender<Batch>>,
    /// For batches with large requests or replies, so that small commands do not wait behind them.
    bulk_batches: Vec<mpsc::Sender<Batch>>,
    /// Shares the first connection of forwarded commands.
    scripts: Arc<Connection>,
    snapshots: Arc<Connection>,
}

impl Peers {
    /// No other node is known yet. Without a transport none will be reached.
    pub fn new(own: StoreId, transport: Option<Transport>, runtime: Handle, loops: usize, memory: Account) -> Peers {
        let streams = loops.div_ceil(limits::LOOPS_PER_PEER_STREAM).min(limits::PEER_STREAMS_MAX);
        let (links, tasks, host) = (ArcSwap::default(), Mutex::default(), OnceLock::new());
        Peers { inner: Arc::new(Inner { own, transport, runtime, streams, memory, links, tasks, host }) }
    }

    /// Where news of lost connections go.
    pub fn set_host(&self, host: HostHandle) {
        // It is set once, by the process's start.
        let _ = self.inner.host.set(host);
    }

    /// Follows the directory: links are made for new nodes and new addresses, and ended for those that are gone. Only control calls it.
    pub fn set_nodes(&self, routes: &RouteTable) {
        let mut links = BTreeMap::clone(&self.links());
        links.retain(|store, link| routes.node(*store).is_some_and(|node| node.peer == link.address));
        for node in routes.nodes().filter(|node| node.store != self.inner.own) {
            let ip = routes.peer_ips.get(&node.store).copied();
            if let Some(link) = links.get(&node.store) {
                link.ip.send_if_modified(|known| std::mem::replace(known, ip) != ip);
            } else if let Some(link) = self.make_link(node.store, &node.peer, ip) {
                links.insert(node.store, link);
            }
        }
        self.inner.links.store(Arc::new(links));
    }

    /// Sends messages, or loses them.
    pub fn send(&self, from: MachineId, to: StoreId, mut messages: Vec<PeerMessage>) {
        let stream = if let MachineId::Loop(number) = from { number % self.inner.streams } else { 0 };
        if let Some(link) = self.links().get(&to) {
            // A full queue loses messages, as a network does.
            messages.retain_mut(|message| link.backlog.admit(message));
            let _ = link.messages[stream].try_send(messages);
        }
    }

    /// Tells every other node what was published, or loses it.
    pub fn publish(&self, table: &Bytes, publication: &Publication) {
        let counted = Publication { message: count_publication(self.memory(), publication.message.clone()), ..publication.clone() };
        let message = match counted {
            publication if table.is_empty() => PeerMessage::Published(publication),
            publication => PeerMessage::PublishedIn { table: table.clone(), publication },
        };
        for link in self.links().values() {
            // Large ones are bounded by what many of them would take.
            let waiting = limits::PUBLICATIONS_MAX - link.publications.capacity();
            if publication.message.len().saturating_mul(waiting) > limits::MESSAGE_BYTES_MAX.min(self.inner.memory.capacity_bytes() / 8) {
                continue;
            }
            let _ = link.publications.try_send(vec![message.clone()]);
        }
    }

    /// Has every other node remember a script, or without one forget all, and waits a moment for that.
    pub async fn change_scripts(&self, load: Option<Bytes>) {
        let changes: Vec<_> = self.links().values().map(|link| send_script(link.scripts.clone(), load.clone())).collect();
        let changes = futures_util::future::join_all(changes);
        // A node that misses it answers NOSCRIPT, and the client loads the script again.
        let _ = timeout_at(deadline::after(Duration::from_millis(limits::SCRIPT_SHARING_MILLIS_MAX)), changes).await;
    }

    /// Sends the commands of a client to the node that leads their shards. The outcomes come by their tokens.
    pub fn forward(&self, client_id: u64, to: StoreId, batch: Batch) {
        let refused = match self.links().get(&to) {
            Some(link) => {
                let streams = if forward::is_bulk(&batch) { &link.bulk_batches } else { &link.batches };
                streams[client_id as usize % self.inner.streams].try_send(batch).err().map(|error| error.into_inner())
            }
            None => Some(batch),
        };
        forward::refuse(refused.unwrap_or_default(), NotDone::NotLeader(None));
    }

    /// The connection for snapshots.
    pub(in crate::shell) fn snapshots(&self, to: StoreId) -> Option<Arc<Connection>> {
        self.links().get(&to).map(|link| link.snapshots.clone())
    }

    /// The account of the node's memory.
    pub(super) fn memory(&self) -> &Account {
        &self.inner.memory
    }

    /// Runs a task for as long as the process lives.
    pub fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.run_on(&self.inner.runtime, task);
    }

    fn run_on(&self, runtime: &Handle, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.inner.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        while tasks.try_join_next().is_some() {}
        tasks.spawn_on(task, runtime);
    }

    /// The runtime of the clients' connections.
    pub fn runtime(&self) -> &Handle {
        &self.inner.runtime
    }

    fn links(&self) -> Guard<Arc<BTreeMap<StoreId, Link>>> {
        self.inner.links.load()
    }

    fn make_link(&self, store: StoreId, address: &str, ip: Option<IpAddr>) -> Option<Link> {
        let transport = self.inner.transport.as_ref()?;
        let (ip, watched) = watch::channel(ip);
        let connector = PeerConnector { certificates: transport.certificates.clone(), ip: watched, prefers_name: false };
        let client_on = |runtime: &Handle| {
            let _in_runtime = runtime.enter();
            let connected = Connection::new(self.inner.own, store, address, connector.clone(), self.memory()).map(Arc::new);
            connected.map_err(|error| tracing::error!(%store, address, %error, "the address of a node is invalid")).ok()
        };
        let client = || client_on(&self.inner.runtime);
        let (publications, published) = mpsc::channel(limits::PUBLICATIONS_MAX);
        self.run(deliver(self.clone(), store, client()?, published));
        let (scripts, mut messages, mut batches) = (client()?, Vec::new(), Vec::new());
        for stream in 0..self.inner.streams {
            let ((message_sender, outgoing), (batch_sender, forwarded)) = (mpsc::channel(1_024), mpsc::channel(limits::EVENTS_MAX));
            self.run_on(&transport.runtime, deliver(self.clone(), store, client_on(&transport.runtime)?, outgoing));
            self.run(forward::run(store, if stream == 0 { scripts.clone() } else { client()? }, forwarded, self.memory().clone()));
            messages.push(message_sender);
            batches.push(batch_sender);
        }
        let mut bulk_batches = Vec::new();
        for _ in 0..self.inner.streams {
            let (sender, forwarded) = mpsc::channel(limits::EVENTS_MAX);
            self.run(forward::run(store, client()?, forwarded, self.memory().clone()));
            bulk_batches.push(sender);
        }
        let backlog = Backlog::new(self.memory());
        Some(Link {
            address: address.to_owned(),
            ip,
            backlog,
            messages,
            publications,
            batches,
            bulk_batches,
            scripts,
            snapshots: client()?,
        })
    }
}

async fn send_script(connection: Arc<Connection>, load: Option<Bytes>) {
    if let Ok(mut client) = connection.client().await {
        drop(client.change_scripts(ScriptChange { load }).await);
    }
}

/// Messages on their way to one node. They outlive the streams that carry them.
struct Outgoing {
    arriving: mpsc::Receiver<Vec<PeerMessage>>,
    /// Out of the queue, and for the next envelopes.
    taken: VecDeque<PeerMessage>,
    window_bytes: usize,
    /// Both ends of a stream keep a buffer as large as its largest envelope, so a huge one is its last.
    is_stream_spent: bool,
}

impl Outgoing {
    fn new(arriving: mpsc::Receiver<Vec<PeerMessage>>, window_bytes: usize) -> Outgoing {
        Outgoing { arriving, taken: VecDeque::new(), window_bytes, is_stream_spent: false }
    }

    /// What goes into the next envelope: everything that is there, up to a size.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Vec<PeerMessage>>> {
        if self.taken.is_empty() {
            let Some(messages) = ready!(self.arriving.poll_recv(context)) else { return Poll::Ready(None) };
            self.taken.extend(messages);
        }
        let (mut envelope, mut bytes) = (Vec::new(), 0);
        while bytes < limits::ENVELOPE_BYTES_MAX.min(self.window_bytes / 2) {
            if let Some(message) = self.taken.pop_front() {
                let bare = if let PeerMessage::OfArchive { message, .. } = &message { &**message } else { &message };
                bytes += match bare {
                    PeerMessage::Raft { bytes, .. } | PeerMessage::CheckpointAnswer { answer: KeeperAnswer::Offer(bytes), .. } => {
                        bytes.len()
                    }
                    PeerMessage::Published(publication) | PeerMessage::PublishedIn { publication, .. } => publication.message.len(),
                    _ => 0,
                };
                envelope.push(message);
            } else if let Ok(more) = self.arriving.try_recv() {
                self.taken.extend(more);
            } else {
                break;
            }
        }
        self.is_stream_spent = bytes > 2 * self.window_bytes.max(limits::ENTRY_BYTES_MAX);
        Poll::Ready(Some(envelope))
    }
}

fn lock(outgoing: &Mutex<Outgoing>) -> MutexGuard<'_, Outgoing> {
    outgoing.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Delivers messages over one stream, and begins another when it ends. The connection itself takes them from the queue, whatever has gathered at
/// once: no task between costs another switch.
async fn deliver(peers: Peers, to: StoreId, connection: Arc<Connection>, arriving: mpsc::Receiver<Vec<PeerMessage>>) {
    let outgoing = Arc::new(Mutex::new(Outgoing::new(arriving, window_bytes(peers.memory()) as usize)));
    loop {
        lock(&outgoing).is_stream_spent = false;
        let (from, queue) = (peers.inner.own.0, outgoing.clone());
        let envelopes = futures_util::stream::poll_fn(move |context| {
            let mut queue = lock(&queue);
            let messages = if queue.is_stream_spent { None } else { ready!(queue.poll_next(context)) };
            Poll::Ready(messages.map(|messages| Envelope { from, to: to.0, messages: messages.into_iter().map(wire::to_wire).collect() }))
        });
        let delivered = match connection.client().await {
            Ok(mut client) => client.deliver(envelopes).await,
            Err(status) => Err(status),
        };
        match delivered {
            // The queue has ended, and with it the link.
            Ok(_) if lock(&outgoing).arriving.is_closed() => return,
            Ok(_) if lock(&outgoing).is_stream_spent => continue,
            Ok(_) => {}
            Err(status) if status.message() == super::server::BANNED => drop(peers.inner.host.get().map(|host| host.offer(Event::Banned))),
            Err(status) => tracing::debug!(%to, %status, "the stream of messages ended"),
        }
        if let Some(host) = peers.inner.host.get() {
            // A host that is busy learns it from the silence.
            host.offer(Event::Unreachable(to));
        }
        let retry_at = deadline::after(RETRY);
        while let Ok(messages) = timeout_at(retry_at, poll_fn(|context| lock(&outgoing).poll_next(context))).await {
            if messages.is_none() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_base::{PeerId, ShardId};

    #[test]
    fn messages_travel_together_up_to_a_size_and_in_their_order() {
        let message =
            |nth: u64, size: usize| PeerMessage::Raft { shard: ShardId(nth), from: PeerId(1), to: PeerId(2), bytes: vec![0; size].into() };
        let (sender, arriving) = mpsc::channel(8);
        let half = limits::ENVELOPE_BYTES_MAX / 2;
        sender.try_send(vec![message(0, 1), message(1, half), message(2, half), message(3, 1)]).expect("there is room");
        sender.try_send(vec![message(4, 4 * half), message(5, 1)]).expect("there is room");
        drop(sender);
        let mut outgoing = Outgoing::new(arriving, 8 << 20);
        let mut context = Context::from_waker(std::task::Waker::noop());
        let mut next = || match outgoing.poll_next(&mut context) {
            Poll::Ready(Some(messages)) => {
                messages.iter().map(|message| if let PeerMessage::Raft { shard, .. } = message { shard.0 } else { 99 }).collect()
            }
            Poll::Ready(None) => Vec::new(),
            Poll::Pending => panic!("the queue has ended"),
        };
        assert_eq!([next(), next(), next(), next()], [vec![0, 1, 2], vec![3, 4], vec![5], vec![]]);
    }
}
