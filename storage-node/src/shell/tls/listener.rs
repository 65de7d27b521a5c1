//! Accepts callers that show a certificate of a trusted authority, on the ports of the node-api and of the peer protocol.

use super::certificates::{Certificates, Configured};
use axum::serve::Listener;
use rustls::ServerConfig;
use std::{
    io,
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::mpsc,
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_stream::Stream;

/// How long a caller may take to show its certificate.
pub(in crate::shell) const HANDSHAKE: Duration = Duration::from_secs(5);

/// Which configuration of the present certificates a port uses.
pub type Use = fn(&Configured) -> Arc<ServerConfig>;

/// Callers whose handshake has ended well. Handshakes run side by side, so that a slow caller delays nobody; each uses the certificates of its moment.
pub struct TlsListener {
    streams: mpsc::Receiver<(TlsStream<TcpStream>, SocketAddr)>,
    address: SocketAddr,
    _task: JoinSet<()>,
}

impl TlsListener {
    /// Callers of `listener`.
    pub fn new(listener: TcpListener, certificates: Arc<Certificates>, of: Use) -> io::Result<TlsListener> {
        let address = listener.local_addr()?;
        let (sender, streams) = mpsc::channel(16);
        let mut task = JoinSet::new();
        task.spawn(accept(listener, certificates, of, sender));
        Ok(TlsListener { streams, address, _task: task })
    }
}

async fn accept(
    listener: TcpListener,
    certificates: Arc<Certificates>,
    of: Use,
    streams: mpsc::Sender<(TlsStream<TcpStream>, SocketAddr)>,
) {
    /// Handshakes at the same time.
    const HANDSHAKES_MAX: usize = 256;
    let mut handshakes = JoinSet::new();
    loop {
        while handshakes.len() >= HANDSHAKES_MAX {
            handshakes.join_next().await;
        }
        while handshakes.try_join_next().is_some() {}
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection of another node or of the operator");
                continue;
            }
        };
        // Messages are whole when they are written; waiting for more to send only delays them.
        let _ = stream.set_nodelay(true);
        let acceptor = TlsAcceptor::from(of(&certificates.current()));
        let streams = streams.clone();
        handshakes.spawn(async move {
            match timeout(HANDSHAKE, acceptor.accept(stream)).await {
                Ok(Ok(stream)) => drop(streams.send((stream, address)).await),
                Ok(Err(error)) => tracing::warn!(%address, %error, "refused a connection: TLS handshake failed"),
                Err(_) => tracing::warn!(%address, "refused a connection: TLS handshake timed out"),
            }
        });
    }
}

impl Listener for TlsListener {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, Self::Addr) {
        match self.streams.recv().await {
            Some(accepted) => accepted,
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<Self::Addr> {
        Ok(self.address)
    }
}

impl Stream for TlsListener {
    type Item = io::Result<TlsStream<TcpStream>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.streams.poll_recv(context).map(|accepted| accepted.map(|(stream, _)| Ok(stream)))
    }
}
