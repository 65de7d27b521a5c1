//! A client's socket, which goes on reading while it cannot write.
//!
//! Many clients send a whole pipeline before they read a reply. If the node stopped reading while their replies wait, both would wait for ever. So what
//! comes meanwhile is kept, and not yet executed.

use crate::{
    limits,
    memory::{Pool, Reservation, limits::WAIT_MILLIS_MAX},
    shell::{
        client::{
            eviction::{Awaited, Gauge},
            node_view::ClientCounters,
            stream::ClientStream,
        },
        runtime::deadline,
    },
};
use bytes::{Buf, BytesMut};
use std::{
    collections::VecDeque,
    future::poll_fn,
    io::{self, IoSlice},
    mem::MaybeUninit,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll},
    time::Duration,
};
use strata_kv::{
    Protocol, Reply,
    protocol::resp::{Piece, Pieces},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf},
    time::{timeout, timeout_at},
};

/// Maximum number of bytes that are read at once.
pub(super) const READ_BYTES: usize = 64 << 10;

/// The size of the buffer for short reads. A function touches every page of its stack frame, even if nothing is there to read.
const SHORT_READ_BYTES: usize = 4 << 10;

/// A larger reply is sent in pieces of about this many bytes.
pub(super) const PIECE_BYTES: usize = 64 << 10;

/// A connection lets others run after one batch has read or sent this many bytes.
pub(super) const TURN_BYTES: usize = READ_BYTES;

/// Maximum number of bytes that are read ahead behind a blocking command.
const BLOCKED_AHEAD_BYTES_MAX: usize = 1 << 20;

/// The output buffer, a long string, and its line end.
type Unsent<'a> = [&'a [u8]; 3];

fn length(unsent: &Unsent<'_>) -> usize {
    unsent.iter().map(|part| part.len()).sum()
}

/// A client's socket.
pub struct Socket {
    stream: ClientStream,
    counters: Arc<ClientCounters>,
    gauge: Arc<Gauge>,
    /// How long the client may take no byte while replies wait.
    patience: Duration,
    /// Nothing is read ahead for a client that has not authenticated.
    pub(super) is_trusted: bool,
    /// What was read ahead, in order.
    ahead: VecDeque<BytesMut>,
    /// Covers all pieces of `ahead` but one.
    ahead_memory: Reservation,
    /// Whether the client has closed its side. It may still take replies.
    has_ended: bool,
    /// Bytes that the current batch has read and sent since its last turn.
    turn_bytes: usize,
    /// Whether the last read was long. The next one is likely to be so too.
    reads_long: bool,
}

impl Socket {
    /// A socket whose client has so much time to take replies.
    pub fn new(stream: ClientStream, counters: Arc<ClientCounters>, gauge: Arc<Gauge>, patience: Duration) -> Socket {
        let (ahead, ahead_memory) = (VecDeque::new(), gauge.account().reserve_in(Pool::ReadAhead));
        Socket {
            stream,
            counters,
            gauge,
            patience,
            is_trusted: false,
            ahead,
            ahead_memory,
            has_ended: false,
            turn_bytes: 0,
            reads_long: false,
        }
    }

    /// Gives the next bytes to `take`, and returns their number; 0 at the end. They pass through the stack, so waiting needs no buffer.
    pub(super) fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        bytes_max: usize,
        mut take: impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        if let Some(piece) = self.ahead.front_mut() {
            let read = piece.len().min(bytes_max);
            take(&piece[..read]);
            piece.advance(read);
            if piece.is_empty() {
                self.ahead.pop_front();
                self.settle_ahead();
            }
            return Poll::Ready(Ok(read));
        }
        let polled = match self.reads_long {
            true => self.poll_stream::<READ_BYTES>(context, bytes_max, &mut take),
            false => self.poll_stream::<SHORT_READ_BYTES>(context, bytes_max, &mut take),
        };
        let Poll::Ready(mut read) = polled? else { return self.gauge.poll_stalled(Awaited::Client, context) };
        // A pipeline that is cut here would cost a second round. The next read meets an end or an error again.
        if !self.reads_long
            && read == SHORT_READ_BYTES
            && read < bytes_max
            && let Poll::Ready(Ok(more)) = self.poll_stream::<READ_BYTES>(context, bytes_max.min(READ_BYTES) - read, &mut take)
        {
            read += more;
        }
        self.reads_long = read >= SHORT_READ_BYTES;
        self.note_read(read);
        Poll::Ready(Ok(read))
    }

    /// Reads once. It is not inlined, so that its buffer stays out of the caller's frame.
    #[inline(never)]
    fn poll_stream<const BYTES: usize>(
        &mut self,
        context: &mut Context<'_>,
        bytes_max: usize,
        take: &mut impl FnMut(&[u8]),
    ) -> Poll<io::Result<usize>> {
        let mut scratch = [const { MaybeUninit::<u8>::uninit() }; BYTES];
        let mut buffer = ReadBuf::uninit(&mut scratch[..bytes_max.min(BYTES)]);
        if !self.has_ended && Pin::new(&mut self.stream).poll_read(context, &mut buffer)?.is_pending() {
            return Poll::Pending;
        }
        take(buffer.filled());
        Poll::Ready(Ok(buffer.filled().len()))
    }

    /// Ends when the client has closed its connection. What it sends meanwhile is kept for later.
    pub(super) async fn until_gone(&mut self) {
        while !self.has_ended {
            let read = poll_fn(|context| {
                let needed = self.needed_ahead();
                let has_room = needed < BLOCKED_AHEAD_BYTES_MAX && self.ahead_memory.try_spare(needed);
                if has_room { self.poll_read_ahead(context) } else { Poll::Pending }
            });
            if read.await.is_err() {
                return;
            }
        }
    }

    /// Adds a reply of this [size](Reply::size) to `output`, which is sent whenever it is full.
    pub(super) async fn put(&mut self, (reply, size): (&Reply, usize), protocol: Protocol, output: &mut BytesMut) -> io::Result<()> {
        if size < PIECE_BYTES {
            output.reserve(size);
            reply.encode(protocol, output);
            let is_full = output.len() >= self.gauge.account().unreserved_bytes() * 4;
            return if is_full { self.write(output, &[]).await } else { Ok(()) };
        }
        let mut pieces = Pieces::new(reply, protocol);
        loop {
            match pieces.fill(output, PIECE_BYTES) {
                Piece::Full => self.write(output, &[]).await?,
                Piece::Bulk(bulk) => self.write(output, bulk).await?,
                Piece::End => return Ok(()),
            }
        }
    }

    /// Sends all of `output`, and frees it unless it is tiny.
    pub(super) async fn send(&mut self, output: &mut BytesMut) -> io::Result<()> {
        if !output.is_empty() {
            self.write(output, &[]).await?;
        }
        if output.capacity() > self.gauge.account().idle_buffer_bytes() {
            *output = BytesMut::new();
        }
        self.end_turn().await;
        Ok(())
    }

    async fn end_turn(&mut self) {
        if std::mem::take(&mut self.turn_bytes) >= TURN_BYTES {
            self.counters.turns.wait_holding(self.gauge.replies.bytes()).await;
        }
    }

    /// Sends `output` if it is too large to be held while the connection waits for memory.
    pub(super) async fn send_if_large(&mut self, output: &mut BytesMut) -> io::Result<()> {
        if output.capacity() > self.gauge.account().unreserved_bytes() { self.send(output).await } else { Ok(()) }
    }

    /// Lets the client see its last reply, and ends the connection.
    pub(super) async fn shut_down(&mut self) -> io::Result<()> {
        timeout(self.patience, self.stream.shutdown()).await?
    }

    /// Sends and clears `output`, and behind it the rest of a long string, unless `bulk` is empty.
    async fn write(&mut self, output: &mut BytesMut, bulk: &[u8]) -> io::Result<()> {
        let line_end: &[u8] = if bulk.is_empty() { b"" } else { b"\r\n" };
        let mut unsent = [&output[..], bulk, line_end];
        self.counters.output_bytes.add(length(&unsent) as u64);
        self.turn_bytes += length(&unsent);
        let is_sent = poll_fn(|context| Poll::Ready(self.write_now(context, &mut unsent))).await?;
        if is_sent && self.turn_bytes < TURN_BYTES {
            output.clear();
            return Ok(());
        }
        let _buffer = self.gauge.account().reserve_in(Pool::Replies).with_bytes(output.capacity());
        if !is_sent {
            self.gauge.buffer_bytes.store(output.capacity(), Relaxed);
            Box::pin(self.write_slowly(unsent)).await?;
            self.gauge.buffer_bytes.store(0, Relaxed);
            self.settle_ahead();
        }
        self.end_turn().await;
        output.clear();
        Ok(())
    }

    /// Writes what the socket takes. Returns whether all is sent.
    fn write_now(&mut self, context: &mut Context<'_>, unsent: &mut Unsent<'_>) -> io::Result<bool> {
        while length(unsent) > 0 {
            let stream = Pin::new(&mut self.stream);
            let polled = match *unsent {
                [only, [], []] => stream.poll_write(context, only),
                parts => stream.poll_write_vectored(context, &parts.map(IoSlice::new)),
            };
            let Poll::Ready(mut written) = polled? else { return Ok(false) };
            if written == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
            self.gauge.note_moved(written);
            for part in unsent.iter_mut() {
                let taken = written.min(part.len());
                part.advance(taken);
                written -= taken;
            }
        }
        self.gauge.note_moved(0);
        Ok(Pin::new(&mut self.stream).poll_flush(context)?.is_ready())
    }

    /// Waits for the client to take the rest, and reads ahead meanwhile.
    async fn write_slowly(&mut self, mut unsent: Unsent<'_>) -> io::Result<()> {
        let (mut since, memory_deadline) = (deadline::after(Duration::ZERO), deadline::after(Duration::from_millis(WAIT_MILLIS_MAX)));
        loop {
            let (before, mut lacked_memory) = (length(&unsent), false);
            let is_full = self.needed_ahead() >= limits::READ_AHEAD_BYTES_MAX.min(self.gauge.account().command_bytes_max());
            let patience = if is_full { self.patience.min(Duration::from_millis(limits::READ_AHEAD_FULL_MILLIS)) } else { self.patience };
            let progress = poll_fn(|context| -> Poll<io::Result<bool>> {
                let is_sent = self.write_now(context, &mut unsent)?;
                if is_sent || length(&unsent) < before {
                    return Poll::Ready(Ok(is_sent));
                }
                if self.is_trusted && !self.has_ended && !is_full {
                    let needed = self.needed_ahead();
                    if needed > self.ahead_memory.bytes() && self.ahead_memory.poll_reach(needed, context).is_pending() {
                        lacked_memory = true;
                        return self.gauge.poll_stalled(Awaited::ReadAhead, context);
                    }
                    if self.poll_read_ahead(context)?.is_ready() {
                        return Poll::Ready(Ok(false));
                    }
                }
                self.gauge.poll_stalled(Awaited::Client, context)
            });
            let progress = timeout_at(since + patience, progress).await.ok().transpose()?;
            if progress == Some(true) {
                return Ok(());
            }
            // The time in which the node had no room for its pipeline is not the client's.
            if length(&unsent) < before || (lacked_memory && !deadline::has_come(memory_deadline)) {
                since = deadline::after(Duration::ZERO);
            } else if progress.is_none() {
                if is_full {
                    tracing::warn!(
                        unanswered_bytes = self.ahead_memory.bytes(),
                        "closed a connection that sends more than the node keeps before it reads a reply: use shorter pipelines"
                    );
                }
                return Err(io::Error::new(io::ErrorKind::TimedOut, "the client does not take its replies"));
            }
        }
    }

    /// What must be reserved before more is read ahead. The first piece is free, so a client that sends nothing never queues.
    fn needed_ahead(&self) -> usize {
        let has_room = self.ahead.back().is_some_and(|last| last.len() < last.capacity());
        (self.ahead.len() - usize::from(has_room)) * READ_BYTES
    }

    fn poll_read_ahead(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let size = if self.ahead.is_empty() { self.gauge.account().unreserved_bytes() } else { READ_BYTES };
        let mut piece = self.ahead.pop_back_if(|last| last.len() < last.capacity()).unwrap_or_else(|| BytesMut::with_capacity(size));
        let polled = pin!(self.stream.read_buf(&mut piece)).poll(context);
        self.ahead.extend((!piece.is_empty()).then_some(piece));
        self.gauge.read_ahead_bytes.store(self.ahead_memory.bytes(), Relaxed);
        polled.map_ok(|read| self.note_read(read))
    }

    /// Frees the memory of pieces that are gone.
    fn settle_ahead(&mut self) {
        self.ahead_memory.shrink_to(self.ahead.len() * READ_BYTES);
        self.gauge.read_ahead_bytes.store(self.ahead_memory.bytes(), Relaxed);
        if self.ahead.is_empty() {
            self.ahead = VecDeque::new();
            self.ahead_memory.give_up_ticket();
        }
    }

    fn note_read(&mut self, bytes: usize) {
        self.has_ended = bytes == 0;
        self.turn_bytes += bytes;
        self.counters.input_bytes.add(bytes as u64);
        self.gauge.note_moved(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Account;

    #[tokio::test]
    async fn only_the_first_long_read_takes_two_steps() -> io::Result<()> {
        let (near, mut far) = tokio::io::duplex(READ_BYTES);
        let mut socket = Socket::new(Box::new(near), Arc::default(), Arc::new(Gauge::new(&Account::default())), Duration::from_secs(60));
        for (bytes, expected_steps) in [(100, 1), (10_000, 2), (10_000, 1), (100, 1), (SHORT_READ_BYTES, 1)] {
            let (sent, mut steps) = (vec![7_u8; bytes], 0);
            far.write_all(&sent).await?;
            let read = poll_fn(|context| socket.poll_read(context, READ_BYTES, |_| steps += 1)).await?;
            assert_eq!((read, steps), (bytes, expected_steps));
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_client_that_writes_before_it_reads_gets_a_large_reply_and_nothing_stays() -> io::Result<()> {
        let (account, (near, mut far)) = (Account::new(128 << 20), tokio::io::duplex(10_000));
        let mut socket = Socket::new(Box::new(near), Arc::default(), Arc::new(Gauge::new(&account)), Duration::from_secs(60));
        socket.is_trusted = true;
        let reply = Reply::Array(vec![Reply::bulk(vec![7; 1 << 20]), Reply::Array(vec![Reply::bulk("item"); 20_000])]);
        let (mut expected, mut output) = (BytesMut::new(), BytesMut::new());
        reply.encode(Protocol::Resp2, &mut expected);
        let (pipeline, mut heard) = (Vec::from_iter((0..500_000_u32).map(|nth| (nth % 251) as u8)), vec![0; expected.len()]);
        let client = async {
            far.write_all(&pipeline).await?;
            far.read_exact(&mut heard).await
        };
        let node = async {
            socket.put((&reply, reply.size()), Protocol::Resp2, &mut output).await?;
            assert!(output.capacity() <= 3 * PIECE_BYTES);
            socket.send(&mut output).await
        };
        futures_util::future::try_join(client, node).await?;
        assert!(heard == expected.to_vec() && account.used_bytes() > 450_000);

        let mut read = Vec::new();
        while read.len() < pipeline.len() {
            poll_fn(|context| socket.poll_read(context, 5_000, |bytes| read.extend_from_slice(bytes))).await?;
        }
        assert!(read == pipeline);
        assert_eq!((account.used_bytes(), output.capacity()), (0, 0));
        Ok(())
    }
}
