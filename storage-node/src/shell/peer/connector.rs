//! Connects to other nodes over mutual TLS, with the certificates of the moment: a connection that is made anew uses what is mounted by then.

use crate::shell::tls::{certificates::Certificates, listener::HANDSHAKE};
use futures_util::future::{BoxFuture, select_ok};
use hyper::Uri;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{net::TcpStream, sync::watch, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::codegen::Service;

/// How long a connection may take to be made, before the handshake.
pub(in crate::shell) const CONNECT: Duration = Duration::from_secs(2);

/// How long the preferred address of a node is tried alone, before the other one is tried beside it.
const HEAD_START: Duration = Duration::from_millis(250);

type Dialling = BoxFuture<'static, io::Result<TlsStream<TcpStream>>>;

/// Makes connections to other nodes. They must show a certificate for the host that they are called by.
#[derive(Clone)]
pub(in crate::shell) struct PeerConnector {
    pub(in crate::shell) certificates: Arc<Certificates>,
    /// The IP address of the node, as the operator last told it. It goes stale without an operator, as the name does in a DNS cache.
    pub(super) ip: watch::Receiver<Option<IpAddr>>,
    pub(super) prefers_name: bool,
}

impl PeerConnector {
    /// Begins again when the IP address changes: the old one may swallow packets until the timeout.
    async fn connect(mut self, uri: Uri) -> io::Result<TokioIo<TlsStream<TcpStream>>> {
        let address = uri.authority().ok_or_else(|| invalid(&uri, "there is no host"))?.to_string();
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(|error| invalid(&uri, &error.to_string()))?;
        loop {
            let ip = *self.ip.borrow_and_update();
            let by_name = self.dial(address.clone(), name.clone());
            let by_ip = ip.zip(uri.port_u16()).map(|socket| self.dial(SocketAddr::from(socket).to_string(), name.clone()));
            let dialling: Dialling = match by_ip {
                Some(by_ip) if self.prefers_name => Box::pin(race(by_name, by_ip)),
                Some(by_ip) => Box::pin(race(by_ip, by_name)),
                None => by_name,
            };
            tokio::select! {
                biased;
                stream = dialling => return stream.map(TokioIo::new),
                Ok(()) = self.ip.changed() => {}
            }
        }
    }

    fn dial(&self, address: String, name: ServerName<'static>) -> Dialling {
        let config = self.certificates.current().peer_client.clone();
        Box::pin(async move {
            let stream = timeout(CONNECT, TcpStream::connect(address)).await??;
            stream.set_nodelay(true)?;
            timeout(HANDSHAKE, TlsConnector::from(config).connect(name, stream)).await?
        })
    }
}

fn invalid(uri: &Uri, why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("{uri}: {why}"))
}

/// The first connection that succeeds.
async fn race(mut preferred: Dialling, other: Dialling) -> io::Result<TlsStream<TcpStream>> {
    let early = timeout(HEAD_START, &mut preferred).await;
    match early {
        Ok(Ok(stream)) => Ok(stream),
        Ok(Err(_)) => other.await,
        Err(_) => Ok(select_ok([preferred, other]).await?.0),
    }
}

impl Service<Uri> for PeerConnector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}
