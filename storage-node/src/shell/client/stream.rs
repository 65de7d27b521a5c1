//! A client's socket, with or without TLS. Both share a port, and are told apart by their first byte.

mod shared;

pub use shared::Probe;

use super::{eviction::Gauge, node_view::NodeView};
use crate::shell::tls::listener::HANDSHAKE;
use shared::SharedSocket;
use std::{
    io::{self, ErrorKind},
    sync::atomic::Ordering::Relaxed,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

/// The first byte of a TLS handshake (RFC 8446, section 5.1). No request of the Redis protocol begins with it.
const HANDSHAKE_RECORD: u8 = 22;

/// About what the keys and buffers of a TLS session take, in bytes.
const TLS_BYTES: usize = 10 << 10;

const TLS_REQUIRED: &[u8] = b"-ERR this port requires TLS: connect with rediss:// or --tls\r\n";

/// What a connection reads and writes.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Duplex for T {}

/// A client's socket. What is written may stay in a buffer until it is flushed.
pub type ClientStream = Box<dyn Duplex>;

/// Does the handshake, if there is to be one. None for a caller that leaves without a word, as health checks do.
pub async fn open(socket: TcpStream, node: &NodeView, gauge: &Gauge) -> io::Result<Option<ClientStream>> {
    let (access, mut first) = (&node.access, [0]);
    // Where plaintext is allowed, a pool may open a connection long before its first command.
    let peeked = if access.requires_tls { timeout(HANDSHAKE, socket.peek(&mut first)).await? } else { socket.peek(&mut first).await };
    if !matches!(peeked, Ok(1..)) {
        return Ok(None);
    }
    let mut socket = SharedSocket::new(socket);
    gauge.set_probe(socket.probe());
    match (first[0], access.tls()) {
        (HANDSHAKE_RECORD, Some(tls)) => {
            gauge.add_fixed(TLS_BYTES);
            let accept = Box::pin(TlsAcceptor::from(tls).accept(socket));
            Ok(Some(Box::new(timeout(HANDSHAKE, accept).await??)))
        }
        (HANDSHAKE_RECORD, None) => Err(io::Error::new(ErrorKind::InvalidData, "the client uses TLS, which is not configured")),
        _ if access.requires_tls => {
            // A socket that is closed with unread bytes is reset, and the client would not see why.
            socket.read_buf(&mut Vec::with_capacity(16 << 10)).await?;
            socket.write_all(TLS_REQUIRED).await?;
            Err(io::Error::new(ErrorKind::InvalidData, "the client does not use TLS"))
        }
        _ => {
            node.counters.plaintext.fetch_add(1, Relaxed);
            Ok(Some(Box::new(socket)))
        }
    }
}
