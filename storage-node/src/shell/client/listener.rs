//! The two client ports.

use super::{
    connection::{Connection, SessionMemory, Socket},
    node_view::NodeView,
    registry::Seat,
    router::Router,
    stream,
};
use crate::{
    memory::{Purpose, limits::STALL_TICK_MILLIS},
    pipeline::OwnWrites,
    routes::coverage::Client,
};
use futures_util::FutureExt;
use socket2::{SockRef, TcpKeepalive};
use std::{
    collections::BTreeSet,
    future::pending,
    io,
    net::SocketAddr,
    path::Path,
    sync::{Arc, PoisonError, atomic::Ordering::Relaxed},
    time::Duration,
};
use strata_kv::connection::session::{Port, Session};
use strata_telemetry::listen;
use tokio::{
    io::AsyncWriteExt,
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::{MissedTickBehavior, interval, timeout},
};

/// What a client hears when there are too many; Redis's words.
const TOO_MANY: &[u8] = b"-ERR max number of clients reached\r\n";

/// The same if they fill the account.
const TOO_MANY_FOR_MEMORY: &[u8] = b"-ERR max number of clients reached for the node's memory limit: give it more memory\r\n";

/// About what a connection takes beside its task, in bytes: its entries in the registry, its channels and its idle buffers.
const CONNECTION_BYTES: usize = 3 << 10;

/// About what the kernel charges the process for a socket with empty buffers, in bytes.
const SOCKET_BYTES: usize = 3 << 10;

/// Maximum number of unsent bytes in the kernel's buffer of a socket, where that counts towards the memory limit.
const UNSENT_BYTES_MAX: u32 = 64 << 10;

/// How long a port rests after a client could not be accepted.
const REST: Duration = Duration::from_millis(100);

/// Accepts clients of one port until `closing` is set; then ends their connections, each behind the replies to what was read from it.
pub async fn serve(listener: TcpListener, port: Port, router: Router, node: Arc<NodeView>, mut closing: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    let mut open = BTreeSet::new();
    // Version 2 of control groups charges socket buffers to the process, and a client that does not read fills megabytes of them.
    let pays_for_sockets = Path::new("/sys/fs/cgroup/cgroup.controllers").exists();
    loop {
        while let Some(ended) = connections.try_join_next() {
            open.remove(&ended.unwrap_or_default());
        }
        let accepted = tokio::select! {
            biased;
            () = is_set(&mut closing) => break,
            accepted = accept(&listener) => accepted,
        };
        let Some((stream, address)) = accepted else { continue };
        let (address, counters) = (listen::canonical(address), node.counters.clone());
        let is_too_many = counters.connected.fetch_add(1, Relaxed) >= node.sizes.connections;
        if is_too_many || !node.host.memory.admits_connection() {
            counters.connected.fetch_sub(1, Relaxed);
            counters.refused.fetch_add(1, Relaxed);
            refuse(stream, if is_too_many { TOO_MANY } else { TOO_MANY_FOR_MEMORY });
            continue;
        }
        let id = counters.accepted.fetch_add(1, Relaxed) + 1;
        // Replies are whole when they are written; waiting for more to send only delays them.
        let _ = stream.set_nodelay(true);
        if let Err(error) = keep_alive(&stream, node.settings.lock().unwrap_or_else(PoisonError::into_inner).keepalive_seconds) {
            tracing::debug!(%address, %error, "cannot turn on TCP keepalive");
        }
        if pays_for_sockets && let Err(error) = SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX) {
            tracing::debug!(%address, %error, "cannot limit the socket's buffer");
        }
        let awaits_users = !node.shared.knows_users();
        let mut session = Session::new(id, port, &node.in_table(router.table_name()));
        session.address = address.to_string();
        session.local_address = stream.local_addr().map(|address| listen::canonical(address).to_string()).unwrap_or_default();
        open.insert(id);
        let seat = node.clients.enter(&session, &node.host.memory);
        let gauge = seat.gauge.clone();
        let connection = serve_one(stream, session, seat, router.for_client(id, gauge.clone()), node.clone(), awaits_users);
        gauge.add_fixed(size_of_val(&connection) + CONNECTION_BYTES);
        let socket = node.host.memory.reserve(Purpose::Sockets).with_bytes(SOCKET_BYTES);
        // An async block would hold the future twice.
        connections.spawn(connection.map(move |result| {
            if let Err(error) = result {
                tracing::debug!(%address, %error, "a client connection ended");
            }
            drop(socket);
            counters.connected.fetch_sub(1, Relaxed);
            id
        }));
    }
    drop(listener);
    for id in open {
        node.clients.close(id);
    }
    while connections.join_next().await.is_some() {}
}

/// Probes as Redis does: after `seconds` of quiet, and then three times within as long again.
fn keep_alive(stream: &TcpStream, seconds: u32) -> io::Result<()> {
    /// The longest time that Linux accepts.
    const SECONDS_MAX: u32 = 32_767;
    const PROBES: u32 = 3;
    if seconds == 0 {
        return Ok(());
    }
    let quiet = Duration::from_secs(seconds.min(SECONDS_MAX).into());
    let probes = TcpKeepalive::new().with_time(quiet).with_interval((quiet / PROBES).max(Duration::from_secs(1))).with_retries(PROBES);
    SockRef::from(stream).set_tcp_keepalive(&probes)
}

/// Closes the connections that have been idle for longer than the setting `timeout`, for as long as the process lives.
pub async fn close_idle(node: Arc<NodeView>) {
    let mut seconds = interval(Duration::from_secs(1));
    // After a pause of the process, clients have had no chance to be heard.
    seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        seconds.tick().await;
        let timeout_seconds = node.settings.lock().unwrap_or_else(PoisonError::into_inner).idle_timeout_seconds;
        node.clients.close_idle(timeout_seconds);
    }
}

/// Closes stalled clients while memory is short, for as long as the process lives.
pub async fn evict_stalled(node: Arc<NodeView>) {
    let mut ticks = interval(Duration::from_millis(STALL_TICK_MILLIS));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        node.clients.evictor.tick(&node.host.memory);
    }
}

/// Serves a connection from its handshake to its end.
async fn serve_one(
    socket: TcpStream,
    session: Session,
    mut seat: Seat,
    router: Router,
    node: Arc<NodeView>,
    awaits_users: bool,
) -> io::Result<()> {
    let opened = tokio::select! {
        biased;
        opened = stream::open(socket, &node, &seat.gauge) => opened,
        _ = &mut seat.closing => return Ok(()),
    };
    let Some(stream) = opened.inspect_err(|error| note_failed_handshake(&node, &session.address, error))? else { return Ok(()) };
    let socket = Socket::new(stream, node.counters.clone(), seat.gauge.clone(), Duration::from_millis(node.client_write_millis));
    let rng = fastrand::Rng::with_seed(node.host.store.0 ^ session.id.rotate_left(40) ^ node.clock.micros());
    let (client, writes) = (Client::new(&session.address, node.clock.micros()), OwnWrites::default());
    let (tracker, scripts, next_read) = Default::default();
    let (memory, reply_cost, reply_count) = (SessionMemory::new(&node.host.memory), 0, 0);
    Connection {
        socket,
        session,
        router,
        node,
        seat,
        client,
        writes,
        tracker,
        scripts,
        rng,
        awaits_users,
        memory,
        reply_cost,
        reply_count,
        next_read,
    }
    .run()
    .await
}

/// Counts every failure and logs few: a misconfigured client tries thousands of times a second.
fn note_failed_handshake(node: &NodeView, client: &str, error: &io::Error) {
    const QUIET_MILLIS: u64 = 10_000;
    let (total, now_ms) = (node.counters.failed_handshakes.fetch_add(1, Relaxed) + 1, node.clock.monotonic_ms());
    if node.counters.next_warning_ms.fetch_update(Relaxed, Relaxed, |next| (now_ms >= next).then_some(now_ms + QUIET_MILLIS)).is_ok() {
        tracing::warn!(client, %error, total, "refused a client: TLS handshake failed");
    }
}

/// Waits until a switch is set, or nobody is left who could set it.
async fn is_set(switch: &mut watch::Receiver<bool>) {
    drop(switch.wait_for(|is_set| *is_set).await);
}

async fn accept(listener: &TcpListener) -> Option<(TcpStream, SocketAddr)> {
    match listener.accept().await {
        Ok(accepted) => Some(accepted),
        Err(error) => {
            // Out of file descriptors, most likely: whatever has them, it does not get rid of them sooner where this port asks on and on.
            tracing::warn!(%error, "cannot accept a client connection");
            let _ = timeout(REST, pending::<()>()).await;
            None
        }
    }
}

fn refuse(stream: TcpStream, error: &[u8]) {
    // What fits the socket's buffer is sent without waiting; a client that cannot take it sees the close.
    let mut stream = stream;
    let _ = stream.write_all(error).now_or_never();
}
