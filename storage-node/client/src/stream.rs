//! A socket, with or without TLS, that one thread reads while another one writes.

use rustls::{ClientConfig, ClientConnection, pki_types::ServerName};
use std::{
    io::{self, ErrorKind, Read, Write},
    net::TcpStream,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// Clones are ends of the same connection.
#[derive(Clone)]
pub struct Stream {
    pub socket: Arc<TcpStream>,
    /// Never locked while waiting for the socket.
    tls: Option<Arc<Mutex<ClientConnection>>>,
}

impl Stream {
    /// Does the handshake, if there is a configuration for one. The server's certificate must be valid for `host`.
    pub fn new(mut socket: TcpStream, tls: Option<&Arc<ClientConfig>>, host: &str) -> io::Result<Stream> {
        let handshake = |config: &Arc<ClientConfig>| {
            let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
            let mut tls = ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
            while tls.is_handshaking() {
                tls.complete_io(&mut socket)?;
            }
            io::Result::Ok(Arc::new(Mutex::new(tls)))
        };
        let tls = tls.map(handshake).transpose()?;
        Ok(Stream { socket: Arc::new(socket), tls })
    }
}

fn lock(tls: &Mutex<ClientConnection>) -> MutexGuard<'_, ClientConnection> {
    tls.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &self.tls else { return (&*self.socket).read(buffer) };
        loop {
            match lock(tls).reader().read(buffer) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                read => return read,
            }
            self.socket.peek(&mut [0])?;
            let mut tls = lock(tls);
            tls.read_tls(&mut &*self.socket)?;
            tls.process_new_packets().map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(tls) = &self.tls else { return (&*self.socket).write(bytes) };
        let (mut tls, mut records) = (lock(tls), Vec::new());
        let taken = tls.writer().write(bytes)?;
        while tls.wants_write() {
            tls.write_tls(&mut records)?;
        }
        drop(tls);
        (&*self.socket).write_all(&records).map(|()| taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
