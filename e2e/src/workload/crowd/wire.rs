//! A connection that compares replies with their expected bytes, in a buffer of fixed size and without parsing them.

use super::Tally;
use crate::harness::{
    resp::{Error, encode, encode_word},
    socket::shown,
};
use std::{net::Ipv4Addr, time::Duration};
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

/// Maximum time for one write or one reply, which may wait behind thousands of others.
pub(super) const DEADLINE: Duration = Duration::from_secs(180);

const BUFFER_BYTES: usize = 32 << 10;

/// Maximum length that is read of an error or a number, in bytes.
const LINE_BYTES_MAX: u64 = 1_024;

/// A connection. It cannot be used after an error.
pub(super) struct Wire {
    stream: BufReader<TcpStream>,
    tally: Tally,
}

impl Wire {
    /// Connects, and waits until the node has accepted the connection, so that a crowd does not overflow the listen queue.
    pub(super) async fn connect(port: u16, tally: &Tally) -> Result<Wire, Error> {
        let stream = in_time(TcpStream::connect((Ipv4Addr::LOCALHOST, port))).await??;
        stream.set_nodelay(true)?;
        let mut wire = Wire { stream: BufReader::with_capacity(BUFFER_BYTES, stream), tally: tally.clone() };
        wire.send(&command(&["PING"])).await?;
        wire.expect_part(b"+PONG\r\n").await?;
        Ok(wire)
    }

    /// Writes all the bytes, and reads nothing meanwhile.
    pub(super) async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        Ok(in_time(self.stream.get_mut().write_all(bytes)).await??)
    }

    /// Reads these bytes, and does not count them as a reply.
    pub(super) async fn expect_part(&mut self, wanted: &[u8]) -> Result<(), Error> {
        in_time(compare(&mut self.stream, wanted)).await?
    }

    /// Reads this reply.
    pub(super) async fn expect(&mut self, reply: &[u8]) -> Result<(), Error> {
        self.expect_part(reply).await?;
        self.tally.complete();
        Ok(())
    }

    /// Sends a command, and reads this reply.
    pub(super) async fn call(&mut self, words: &[&str], reply: &[u8]) -> Result<(), Error> {
        self.send(&command(words)).await?;
        self.expect(reply).await
    }

    /// Reads a reply that is 0 or 1.
    pub(super) async fn read_flag(&mut self) -> Result<bool, Error> {
        self.expect_part(b":").await?;
        match in_time(read_line(&mut self.stream)).await??.as_str() {
            "0" => Ok(false),
            "1" => Ok(true),
            other => Err(Error::Unexpected(format!("{other} instead of 0 or 1"))),
        }
    }

    /// Discards up to so many bytes, and returns whether the node closed the connection before their end.
    pub(super) async fn is_closed_within(&mut self, bytes: u64) -> Result<bool, Error> {
        let (mut rest, mut sink) = ((&mut self.stream).take(bytes), tokio::io::sink());
        let copied = in_time(tokio::io::copy_buf(&mut rest, &mut sink)).await?;
        Ok(copied.ok() != Some(bytes))
    }
}

/// The bytes of a command, which are also those of a reply that lists these strings.
pub(super) fn command(words: &[&str]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(words, &mut bytes);
    bytes
}

/// The bytes of a reply that is one string.
pub(super) fn bulk(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_word(text.as_bytes(), &mut bytes);
    bytes
}

async fn in_time<F: Future>(step: F) -> Result<F::Output, Error> {
    timeout(DEADLINE, step).await.map_err(|_| Error::Silent)
}

async fn compare<R: AsyncBufRead + Unpin>(input: &mut R, wanted: &[u8]) -> Result<(), Error> {
    let mut offset = 0;
    while offset < wanted.len() {
        let received = input.fill_buf().await?;
        let length = received.len().min(wanted.len() - offset);
        if length == 0 {
            return Err(Error::Closed);
        }
        if offset == 0 && received[0] == b'-' {
            return Err(Error::Refused(read_line(input).await?));
        }
        let rest = &wanted[offset..];
        if received[..length] != rest[..length] {
            let same = received.iter().zip(rest).take_while(|(one, other)| one == other).count();
            return Err(Error::Unexpected(format!(
                "{} instead of {} at byte {}",
                shown(&received[same..]),
                shown(&rest[same..]),
                offset + same
            )));
        }
        input.consume(length);
        offset += length;
    }
    Ok(())
}

async fn read_line<R: AsyncBufRead + Unpin>(input: &mut R) -> Result<String, Error> {
    let mut line = String::new();
    AsyncReadExt::take(input, LINE_BYTES_MAX).read_line(&mut line).await?;
    if line.is_empty() { Err(Error::Closed) } else { Ok(line.trim_end().to_owned()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(received: &str, buffer_bytes: usize) -> Result<(), Error> {
        compare(&mut BufReader::with_capacity(buffer_bytes, received.as_bytes()), &bulk("a-b")).await
    }

    #[tokio::test]
    async fn replies_are_judged_alike_however_they_are_cut() {
        for buffer_bytes in 1..16 {
            assert_eq!(check("$3\r\na-b\r\n+next", buffer_bytes).await, Ok(()));
            assert_eq!(check("$3\r\na-b", buffer_bytes).await, Err(Error::Closed));
            assert_eq!(check("-OOM no\r\n+next", buffer_bytes).await, Err(Error::Refused("-OOM no".to_owned())));
            assert!(matches!(check("$3\r\na-c\r\n", buffer_bytes).await, Err(Error::Unexpected(text)) if text.ends_with("at byte 6")));
        }
    }
}
