//! One authenticated TCP connection, with pipelining.

use crate::{
    Error,
    endpoint::Endpoint,
    limits::{CONNECT_MAX, READ_BYTES, SILENCE_MAX},
    stream::Stream,
    wire::{self, Reply, Request},
};
use bytes::{Bytes, BytesMut};
use std::{
    io::{self, BufReader, ErrorKind, Write},
    net::{Shutdown, TcpStream, ToSocketAddrs},
    thread,
};
use strata_base::file_password;

/// A pipeline of at most this many bytes fits into the socket's buffer.
const UNBLOCKED_BYTES_MAX: usize = 8 << 10;

pub struct Connection {
    pub input: BufReader<Stream>,
    output: Stream,
    database: u64,
}

impl Connection {
    /// Connects and logs in. A refused login is [`ErrorKind::PermissionDenied`].
    pub fn open(endpoint: &Endpoint) -> io::Result<Connection> {
        let mut connected = Err(ErrorKind::AddrNotAvailable.into());
        for address in endpoint.address.to_socket_addrs()? {
            connected = connected.or_else(|_: io::Error| TcpStream::connect_timeout(&address, CONNECT_MAX));
        }
        let output = connected?;
        output.set_nodelay(true)?;
        output.set_read_timeout(Some(SILENCE_MAX))?;
        output.set_write_timeout(Some(SILENCE_MAX))?;
        let output = Stream::new(output, endpoint.tls.as_ref(), endpoint.host())?;
        let mut connection = Connection { input: BufReader::with_capacity(READ_BYTES, output.clone()), output, database: 0 };
        let login = |password: &Bytes| Request::new("AUTH").all(endpoint.user.clone().map(Into::into)).bytes(password);
        // Only the code is kept: an error may repeat the arguments.
        let mut reply = connection.call(&endpoint.password.as_ref().map_or_else(|| Request::new("PING"), login))?;
        // A variable from a Secret has the byte-order mark and line end of its file. A Redis may have taken them as part of its password; Strata never does.
        if let (Some("WRONGPASS"), Some(given)) = (reply.code(), &endpoint.password)
            && let Some(text) = file_password(given).ok().filter(|text| text != given)
        {
            reply = connection.call(&login(&text.into()))?;
        }
        if matches!(&reply, Reply::Error(error) if error.contains("requires TLS")) {
            return Err(io::Error::other("it requires TLS, which rediss:// asks for"));
        }
        match reply.code() {
            Some(code) if code == "NOAUTH" || endpoint.password.is_some() => Err(io::Error::new(ErrorKind::PermissionDenied, code)),
            _ => Ok(connection),
        }
    }

    /// Changes how long a reply may take.
    pub fn set_patience(&self, patience: std::time::Duration) -> io::Result<()> {
        self.output.socket.set_read_timeout(Some(patience))
    }

    /// Sends a request for the current database, and reads no reply.
    pub fn write(&mut self, request: &Request) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        request.encode(&mut bytes);
        self.output.write_all(&bytes)
    }

    pub fn call(&mut self, request: &Request) -> io::Result<Reply> {
        self.write(request)?;
        wire::decode(&mut self.input)
    }

    /// Sends all requests, and adds their replies to `replies` until the connection fails. A refused SELECT is [`ErrorKind::Unsupported`].
    /// Strings beyond `budget` bytes in all are [skipped](Reply::Skipped).
    pub fn pipeline(&mut self, requests: &[Request], replies: &mut Vec<Reply>, mut budget: u64) -> io::Result<()> {
        let (mut bytes, mut selects) = (BytesMut::new(), Vec::new());
        for request in requests {
            let select = (request.database != self.database).then_some(request.database);
            if let Some(database) = select {
                Request::new("SELECT").text(database).encode(&mut bytes);
                self.database = database;
            }
            request.encode(&mut bytes);
            selects.push(select);
        }
        let (input, mut output) = (&mut self.input, self.output.clone());
        let read = |select: Option<u64>| {
            if let Some(database) = select
                && let Reply::Error(error) = wire::decode(input)?
            {
                return Err(io::Error::new(ErrorKind::Unsupported, format!("SELECT {database} ({error})")));
            }
            wire::decode_within(input, &mut budget).map(|reply| replies.push(reply))
        };
        if bytes.len() <= UNBLOCKED_BYTES_MAX {
            output.write_all(&bytes)?;
            return selects.into_iter().try_for_each(read);
        }
        // A server stops reading while its replies are not read, so both happen at once. A failed write shows as a failed read.
        thread::scope(|scope| {
            thread::Builder::new().name("writer".to_owned()).spawn_scoped(scope, move || output.write_all(&bytes))?;
            selects.into_iter().try_for_each(read).inspect_err(|_| drop(self.output.socket.shutdown(Shutdown::Both)))
        })
    }
}

/// The failure of a connection as a sentence with a remedy.
pub fn explain(endpoint: &Endpoint, error: &io::Error) -> Error {
    endpoint.fails(match error.kind() {
        ErrorKind::PermissionDenied if endpoint.password.as_ref().is_some_and(|password| !password.is_empty()) => {
            format!("refuses the login ({error}): check the user in {}, and {}", endpoint.side.option, endpoint.side.password_origin())
        }
        ErrorKind::PermissionDenied => format!("refuses the login ({error}): {}", endpoint.side.password_remedy()),
        ErrorKind::UnexpectedEof if endpoint.tls.is_some() => {
            format!("closes the connection ({error}): check that it runs, and write redis:// if its port has no TLS")
        }
        ErrorKind::Unsupported => format!("refuses {error}: it must have that database, and allow it to the user"),
        _ if error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>()) => {
            format!("fails the TLS handshake ({error}): check the host name, and the files in {}-tls-dir", endpoint.side.option)
        }
        _ => format!("cannot be reached ({error}): check {}, and that the server runs", endpoint.side.option),
    })
}
