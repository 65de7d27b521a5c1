//! Reads the pages of the source on a thread, with several requests under way. Otherwise each page would cost a round trip between the regions.

use crate::limits::{MIRROR_PAGES_AHEAD, MIRROR_PAGES_WAITING};
use std::{
    io,
    net::{Shutdown, TcpStream},
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel},
    },
    thread::{Builder, JoinHandle},
    time::Duration,
};
use strata_client::{
    connection::Connection,
    wire::{self, Request},
};
use strata_kv::format::mirror::{NEXT, Page};

/// Dropping it closes its connection.
pub struct ReadAhead {
    pages: Receiver<Page>,
    socket: Arc<TcpStream>,
    thread: Option<JoinHandle<()>>,
}

impl ReadAhead {
    /// Goes on behind the last page of a connection.
    pub fn start(connection: Connection) -> io::Result<ReadAhead> {
        let ((sender, pages), socket) = (sync_channel(MIRROR_PAGES_WAITING), Arc::clone(&connection.input.get_ref().socket));
        let thread = Builder::new().name("read-ahead".to_owned()).spawn(move || {
            read(connection, &sender);
        })?;
        Ok(ReadAhead { pages, socket, thread: Some(thread) })
    }

    /// The next page. Any failure disconnects; an ordinary read then finds its cause.
    pub fn next(&self, patience: Duration) -> Result<Page, RecvTimeoutError> {
        self.pages.recv_timeout(patience)
    }
}

fn read(mut connection: Connection, pages: &SyncSender<Page>) -> Option<()> {
    let request = Request::new("MIRROR READ").words(NEXT);
    (1..MIRROR_PAGES_AHEAD).try_for_each(|_| connection.write(&request)).ok()?;
    loop {
        connection.write(&request).ok()?;
        pages.send(Page::decode(wire::decode(&mut connection.input).ok()?.bytes()?)?).ok()?;
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        // The thread waits either for the socket or for room in the channel.
        let _ = self.socket.shutdown(Shutdown::Both);
        self.pages.iter().for_each(drop);
        self.thread.take().map(JoinHandle::join);
    }
}
