//! A client's socket, which goes on reading while it cannot write.
//!
//! Many clients send a whole pipeline before they read a reply. If the node stopped reading while their replies wait, both would wait for ever. So what
//! comes meanwhile is kept, and not yet executed.

use crate::{
    limits,
    shell::{
        client::{node_view::ClientCounters, stream::ClientStream},
        runtime::deadline,
    },
};
use bytes::{Buf, BytesMut};
use std::{
    collections::VecDeque,
    future::poll_fn,
    io,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt, AsyncWrite, AsyncWriteExt},
    time::{timeout, timeout_at},
};

/// Bytes read from a socket at once.
pub(super) const READ_BYTES: usize = 64 << 10;

/// Replies are sent once there are this many bytes of them, and buffers that grew beyond it are not kept for the next request.
pub(super) const BUFFER_BYTES: usize = 1 << 20;

/// A client's socket.
pub struct Socket {
    stream: ClientStream,
    counters: Arc<ClientCounters>,
    /// How long the client may take no byte while replies wait.
    patience: Duration,
    /// Nothing is read ahead for a client that has not authenticated.
    pub(super) is_trusted: bool,
    /// What was read ahead, in order.
    ahead: VecDeque<BytesMut>,
    ahead_bytes: usize,
    /// Whether the client has closed its side. It may still take replies.
    has_ended: bool,
}

impl Socket {
    /// A socket whose client has so much time to take replies.
    pub fn new(stream: ClientStream, counters: Arc<ClientCounters>, patience: Duration) -> Socket {
        Socket { stream, counters, patience, is_trusted: false, ahead: VecDeque::new(), ahead_bytes: 0, has_ended: false }
    }

    /// Adds the next bytes to `input`, and returns their number; 0 at the end. Nothing is lost if it is cancelled.
    pub(super) async fn read(&mut self, input: &mut BytesMut) -> io::Result<usize> {
        if let Some(piece) = self.ahead.pop_front() {
            input.extend_from_slice(&piece);
            self.ahead_bytes -= piece.len();
            self.counters.read_ahead_bytes.fetch_sub(piece.len(), Relaxed);
            return Ok(piece.len());
        }
        let read = if self.has_ended { 0 } else { self.stream.read_buf(input).await? };
        self.counters.input_bytes.add(read as u64);
        Ok(read)
    }

    /// Ends when the client has closed its connection. What it sends meanwhile is kept for later.
    pub(super) async fn until_gone(&mut self) {
        while !self.has_ended {
            let read = poll_fn(|context| if self.ahead_bytes < BUFFER_BYTES { self.poll_read_ahead(context) } else { Poll::Pending });
            if read.await.is_err() {
                return;
            }
        }
    }

    /// Sends all of `output`.
    pub(super) async fn send(&mut self, output: &mut BytesMut) -> io::Result<()> {
        let (is_large, mut is_sent) = (output.len() > 2 * BUFFER_BYTES, output.is_empty());
        self.counters.output_bytes.add(output.len() as u64);
        let mut taken_at = None;
        while !is_sent {
            let (unsent, since) = (output.len(), taken_at.get_or_insert_with(|| deadline::after(Duration::ZERO)));
            let is_full = self.ahead_bytes >= limits::READ_AHEAD_BYTES_MAX;
            let patience = if is_full { self.patience.min(Duration::from_millis(limits::READ_AHEAD_FULL_MILLIS)) } else { self.patience };
            let Ok(progress) = timeout_at(*since + patience, poll_fn(|context| self.poll_progress(context, output))).await else {
                if self.is_trusted && !self.may_read_ahead() {
                    tracing::warn!(
                        unanswered_bytes = self.ahead_bytes,
                        "closed a connection that sends more than the node keeps before it reads a reply: use shorter pipelines"
                    );
                }
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not take its replies"));
            };
            is_sent = progress?;
            taken_at.take_if(|_| output.len() < unsent);
        }
        if is_large {
            *output = BytesMut::new();
        }
        Ok(())
    }

    /// Lets the client see its last reply, and ends the connection.
    pub(super) async fn shut_down(&mut self) -> io::Result<()> {
        timeout(self.patience, self.stream.shutdown()).await?
    }

    /// Writes some bytes, or else reads some. Whether all is sent.
    fn poll_progress(&mut self, context: &mut Context<'_>, output: &mut BytesMut) -> Poll<io::Result<bool>> {
        let mut has_written = false;
        while !output.is_empty()
            && let Poll::Ready(written) = Pin::new(&mut self.stream).poll_write(context, output)?
        {
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            output.advance(written);
            has_written = true;
        }
        let is_sent = output.is_empty() && Pin::new(&mut self.stream).poll_flush(context)?.is_ready();
        if is_sent || has_written {
            return Poll::Ready(Ok(is_sent));
        }
        if self.has_ended || !self.may_read_ahead() { Poll::Pending } else { self.poll_read_ahead(context).map_ok(|()| false) }
    }

    fn may_read_ahead(&self) -> bool {
        self.is_trusted
            && self.ahead_bytes < limits::READ_AHEAD_BYTES_MAX
            && self.counters.read_ahead_bytes.load(Relaxed) < limits::READ_AHEAD_NODE_BYTES_MAX
    }

    fn poll_read_ahead(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut piece = self.ahead.pop_back_if(|last| last.len() < last.capacity()).unwrap_or_else(|| BytesMut::with_capacity(READ_BYTES));
        let polled = pin!(self.stream.read_buf(&mut piece)).poll(context);
        self.ahead.extend((!piece.is_empty()).then_some(piece));
        polled.map_ok(|read| {
            (self.ahead_bytes, self.has_ended) = (self.ahead_bytes + read, read == 0);
            self.counters.read_ahead_bytes.fetch_add(read, Relaxed);
            self.counters.input_bytes.add(read as u64);
        })
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.counters.read_ahead_bytes.fetch_sub(self.ahead_bytes, Relaxed);
    }
}
