//! The replication link: asks a primary for its snapshot and its writes, and puts both into the spool.
//!
//! ```text
//! PSYNC ? -1 ─► +FULLRESYNC id offset ─► $length snapshot | $EOF:mark snapshot mark ─► commands…
//! PSYNC id offset ─► +CONTINUE ─► commands…                                  after a broken connection, or a killed run
//! ```

use crate::spool::Spool;
use std::{
    io::{self, BufRead, ErrorKind},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use strata_client::{
    Result,
    clock::{Timer, pause},
    connection::{Connection, explain},
    endpoint::Endpoint,
    limits::{RETRY, SILENCE_MAX},
    output::log,
    wire::{self, Request},
};

/// How long a primary may take before it sends its snapshot, while it shows that it is alive.
const PREPARATION_MAX: Duration = Duration::from_secs(6 * 3_600);

pub struct Link {
    endpoint: Endpoint,
    connection: Connection,
    pub replication_id: String,
    /// The offset up to which commands were received; at first that of the snapshot.
    pub offset: u64,
    snapshot: Snapshot,
}

/// Finds the end of the snapshot.
enum Snapshot {
    /// So many of its bytes are still to come.
    Counted(u64),
    /// It ends with a mark, after which the primary waits for an acknowledgement. `tail` holds the last bytes received.
    Marked { mark: Vec<u8>, tail: Vec<u8> },
}

impl Snapshot {
    /// How many of the bytes that were just received lie behind it.
    fn pass(&mut self, bytes: &[u8]) -> u64 {
        match self {
            Snapshot::Counted(left) => {
                let own = (*left).min(bytes.len() as u64);
                *left -= own;
                bytes.len() as u64 - own
            }
            Snapshot::Marked { mark, tail } => {
                tail.extend_from_slice(&bytes[bytes.len().saturating_sub(mark.len())..]);
                tail.drain(..tail.len().saturating_sub(mark.len()));
                if tail == mark {
                    *self = Snapshot::Counted(0);
                }
                0
            }
        }
    }

    fn is_complete(&self) -> bool {
        matches!(self, Snapshot::Counted(0))
    }
}

fn psync(endpoint: &Endpoint, request: &Request) -> io::Result<Connection> {
    let mut connection = Connection::open(endpoint)?;
    // A server that refuses this would refuse acknowledgements, too.
    if let Some(error) = connection.call(&Request::new("REPLCONF capa eof capa psync2"))?.error() {
        return Err(io::Error::other(error));
    }
    // Valkey 9 sends hash fields that expire only to a replica of its version. Redis refuses the option.
    connection.call(&Request::new("REPLCONF version 9.0.0"))?;
    connection.write(request)?;
    Ok(connection)
}

/// The next line that is not empty: empty ones keep the connection alive.
fn next_line(connection: &mut Connection) -> io::Result<String> {
    let timer = Timer::start();
    while timer.elapsed() < PREPARATION_MAX {
        match wire::line(&mut connection.input)? {
            line if line.is_empty() => {}
            line => return Ok(line),
        }
    }
    Err(ErrorKind::TimedOut.into())
}

/// A connection on which the stream goes on behind `offset`. The outer error may pass, the inner one is final.
fn continued(endpoint: &Endpoint, replication_id: &str, offset: u64) -> io::Result<Result<Connection>> {
    let mut connection = psync(endpoint, &Request::new("PSYNC").text(replication_id).text(offset + 1))?;
    match next_line(&mut connection)? {
        // With another id the history may lack writes that the target already has from keys that were copied again.
        answer if answer.strip_prefix("+CONTINUE ") == Some(replication_id) => Ok(Ok(connection)),
        answer if answer.starts_with('+') => {
            Ok(Err(endpoint.fails("cannot continue its stream: it restarted, failed over, or needs a larger repl-backlog-size")))
        }
        answer => Err(io::Error::other(answer)),
    }
}

fn no_snapshot(endpoint: &Endpoint, why: impl std::fmt::Display) -> strata_client::Error {
    endpoint.fails(format!("sends no snapshot ({why}): allow PSYNC and REPLCONF, or stop the writers and use `strata-follow copy`"))
}

impl Link {
    /// Asks for a snapshot, and waits until it begins.
    pub fn open(endpoint: Endpoint) -> Result<Link> {
        let mut connection = psync(&endpoint, &Request::new("PSYNC ? -1")).map_err(|error| no_snapshot(&endpoint, error))?;
        let mut next = || next_line(&mut connection).map_err(|error| no_snapshot(&endpoint, error));
        let answer = next()?;
        let start = answer.strip_prefix("+FULLRESYNC ").and_then(|rest| rest.split_once(' '));
        let start = start.and_then(|(id, offset)| Some((id.to_owned(), offset.parse().ok()?)));
        let (replication_id, offset) = start.ok_or_else(|| no_snapshot(&endpoint, &answer))?;
        let head = next()?;
        let marked = head.strip_prefix("$EOF:").map(|mark| Snapshot::Marked { mark: mark.into(), tail: Vec::new() });
        let snapshot = marked.or_else(|| head.strip_prefix('$')?.parse().ok().map(Snapshot::Counted));
        let snapshot = snapshot.ok_or_else(|| no_snapshot(&endpoint, &head))?;
        Ok(Link { endpoint, connection, replication_id, offset, snapshot })
    }

    /// Asks for the commands that follow an offset.
    pub fn open_at(endpoint: Endpoint, replication_id: &str, offset: u64) -> Result<Link> {
        let connection = continued(&endpoint, replication_id, offset).map_err(|error| explain(&endpoint, &error))??;
        Ok(Link { endpoint, connection, replication_id: replication_id.to_owned(), offset, snapshot: Snapshot::Counted(0) })
    }

    /// How many bytes will lie between the snapshot and the first command.
    pub fn mark_bytes(&self) -> usize {
        if let Snapshot::Marked { mark, .. } = &self.snapshot { mark.len() } else { 0 }
    }

    /// Fills the spool until it is closed. Acknowledges `applied` and not what was received, since WAIT on the source counts this replica.
    pub fn run(mut self, spool: &Spool, applied: &AtomicU64) -> Result<()> {
        loop {
            let error = match self.receive(spool, applied) {
                Ok(ended) => return ended,
                Err(error) => error,
            };
            if !self.snapshot.is_complete() {
                return Err(self.endpoint.fails(format!("broke off its snapshot ({error}): see its log")));
            }
            log(format!("{}: replication link lost ({error}); reconnecting", self.endpoint));
            self.resume(spool)?;
        }
    }

    /// The outer error is that of the connection, the inner one that of the spool.
    fn receive(&mut self, spool: &Spool, applied: &AtomicU64) -> io::Result<Result<()>> {
        self.connection.input.get_ref().socket.set_read_timeout(Some(RETRY))?;
        let (mut heard, mut acknowledged) = (Timer::start(), Timer::start());
        while !spool.is_closed() {
            match self.connection.input.fill_buf() {
                Ok([]) => return Err(wire::closed()),
                Ok(bytes) => {
                    if let Err(error) = spool.push(bytes) {
                        return Ok(Err(error));
                    }
                    let length = bytes.len();
                    self.offset += self.snapshot.pass(bytes);
                    self.connection.input.consume(length);
                    heard = Timer::start();
                }
                Err(error) if !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return Err(error),
                Err(_) if heard.elapsed() >= SILENCE_MAX => return Err(ErrorKind::TimedOut.into()),
                Err(_) => {}
            }
            if self.snapshot.is_complete() && acknowledged.every(RETRY) {
                self.connection.write(&Request::new("REPLCONF ACK").text(applied.load(Ordering::Relaxed)))?;
            }
        }
        Ok(Ok(()))
    }

    fn resume(&mut self, spool: &Spool) -> Result<()> {
        let timer = Timer::start();
        while !spool.is_closed() {
            let error = match continued(&self.endpoint, &self.replication_id, self.offset) {
                Ok(connection) => {
                    self.connection = connection?;
                    break;
                }
                Err(error) => error,
            };
            if timer.elapsed() >= self.endpoint.patience {
                return Err(explain(&self.endpoint, &error));
            }
            pause(RETRY);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_behind_the_snapshot_count_however_they_are_cut() {
        for length in 1..20 {
            let pass = |snapshot: &mut Snapshot, bytes: &[u8]| bytes.chunks(length).map(|piece| snapshot.pass(piece)).sum::<u64>();
            assert_eq!(pass(&mut Snapshot::Counted(8), b"snapshotPING"), 4);
            let mut marked = Snapshot::Marked { mark: b"mark".into(), tail: Vec::new() };
            assert_eq!([pass(&mut marked, b"snapshotmark"), pass(&mut marked, b"PING")], [0, 4]);
        }
    }
}
