//! Connects to other nodes over mutual TLS, with the certificates of the moment: a connection that is made anew uses what is mounted by then.

use crate::shell::tls::{certificates::Certificates, listener::HANDSHAKE};
use futures_util::future::BoxFuture;
use hyper::Uri;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use std::{
    io,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tonic::codegen::Service;

/// How long a connection may take to be made, before the handshake.
pub(in crate::shell) const CONNECT: Duration = Duration::from_secs(2);

/// Makes connections to other nodes. They must show a certificate for the host that they are called by.
#[derive(Clone)]
pub(in crate::shell) struct PeerConnector {
    pub(in crate::shell) certificates: Arc<Certificates>,
}

impl Service<Uri> for PeerConnector {
    type Response = TokioIo<TlsStream<TcpStream>>;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let config = self.certificates.current().peer_client.clone();
        Box::pin(async move {
            let invalid = |error: &dyn std::fmt::Display| io::Error::new(io::ErrorKind::InvalidInput, format!("{uri}: {error}"));
            let address = uri.authority().ok_or_else(|| invalid(&"there is no host"))?.as_str();
            let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
            let name = ServerName::try_from(host).map_err(|error| invalid(&error))?;
            let stream = timeout(CONNECT, TcpStream::connect(address)).await??;
            stream.set_nodelay(true)?;
            let stream = timeout(HANDSHAKE, TlsConnector::from(config).connect(name, stream)).await??;
            Ok(TokioIo::new(stream))
        })
    }
}
