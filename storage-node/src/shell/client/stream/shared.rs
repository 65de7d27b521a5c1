//! A TCP socket that can be asked whether its client has left, while TLS or a connection owns it.

use futures_util::FutureExt;
use socket2::SockRef;
use std::{
    io::{self, ErrorKind, IoSlice},
    mem::MaybeUninit,
    net::Shutdown,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, Interest, ReadBuf},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};

/// The owner of the socket.
pub(super) struct SharedSocket {
    /// It is not shared, since `try_read` would need a second system call to learn that a short read has emptied the socket.
    reader: OwnedReadHalf,
    writer: Arc<OwnedWriteHalf>,
}

/// Looks at a socket, and does not keep it open.
pub struct Probe(Weak<OwnedWriteHalf>);

impl SharedSocket {
    pub(super) fn new(socket: TcpStream) -> SharedSocket {
        let (reader, writer) = socket.into_split();
        SharedSocket { reader, writer: Arc::new(writer) }
    }

    pub(super) fn probe(&self) -> Probe {
        Probe(Arc::downgrade(&self.writer))
    }

    fn stream(&self) -> &TcpStream {
        self.reader.as_ref()
    }

    fn poll_send(&self, context: &mut Context<'_>, send: impl Fn(&TcpStream) -> io::Result<usize>) -> Poll<io::Result<usize>> {
        while self.stream().poll_write_ready(context)?.is_ready() {
            match send(self.stream()) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                sent => return Poll::Ready(sent),
            }
        }
        Poll::Pending
    }
}

impl Probe {
    /// Whether the client has closed or reset its side. TCP does not tell whether it still reads.
    pub fn is_closed(&self) -> bool {
        let Some(writer) = self.0.upgrade() else { return true };
        let socket: &TcpStream = (*writer).as_ref();
        let peeked = SockRef::from(socket).peek(&mut [MaybeUninit::uninit()]);
        match peeked {
            Ok(0) => true,
            // Only the reactor sees an end behind unread bytes.
            Ok(_) => matches!(socket.ready(Interest::READABLE).now_or_never(), Some(Ok(ready)) if ready.is_read_closed()),
            Err(error) => !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted),
        }
    }
}

impl AsyncRead for SharedSocket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().reader).poll_read(context, buffer)
    }
}

impl AsyncWrite for SharedSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_send(context, |stream| stream.try_write(bytes))
    }

    fn poll_write_vectored(self: Pin<&mut Self>, context: &mut Context<'_>, parts: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        self.poll_send(context, |stream| stream.try_write_vectored(parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        // TCP has nothing to flush.
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        match SockRef::from(self.stream()).shutdown(Shutdown::Write) {
            Err(error) if error.kind() == ErrorKind::NotConnected => Poll::Ready(Ok(())),
            result => Poll::Ready(result),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{memory::Account, shell::client::eviction::Gauge};
    use std::{future::ready, pin::pin, time::Duration};
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        sync::oneshot,
        task::yield_now,
        time::timeout,
    };

    #[tokio::test]
    async fn a_full_socket_goes_on_when_its_client_reads() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut client = TcpStream::connect(listener.local_addr()?).await?;
        let mut socket = SharedSocket::new(listener.accept().await?.0);
        let (sent, mut heard) = (vec![7_u8; 16 << 20], Vec::new());
        let node = async {
            socket.write_all(&sent).await?;
            socket.shutdown().await
        };
        futures_util::future::try_join(node, client.read_to_end(&mut heard)).await?;
        assert!(heard == sent);
        Ok(())
    }

    #[tokio::test]
    async fn only_a_command_that_has_waited_is_dropped_when_its_client_leaves() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        for unread in ["", "PING\r\n"] {
            let mut client = TcpStream::connect(listener.local_addr()?).await?;
            let (socket, gauge) = (SharedSocket::new(listener.accept().await?.0), Gauge::new(&Account::default()));
            gauge.set_probe(socket.probe());
            client.write_all(unread.as_bytes()).await?;
            assert_eq!(gauge.unless_gone(yield_now()).await, Some(()));

            let (grant, granted) = oneshot::channel::<()>();
            let mut waiting = pin!(gauge.unless_gone(granted));
            assert!(waiting.as_mut().now_or_never().is_none());
            client.shutdown().await?;
            let closed = async {
                while !socket.probe().is_closed() {
                    yield_now().await;
                }
            };
            timeout(Duration::from_secs(60), closed).await?;
            assert_eq!(gauge.unless_gone(ready(7)).await, Some(7));
            grant.send(()).expect("it still waits");
            assert!(waiting.await.is_none() && gauge.is_evicted());
        }
        Ok(())
    }
}
