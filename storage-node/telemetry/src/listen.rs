//! Listening sockets, for the ports on which node and operator are probed, scraped and called.

use socket2::{Domain, Socket, Type};
use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener},
};

/// Maximum number of connections that wait to be accepted. The kernel lowers it to `net.core.somaxconn`.
const BACKLOG: i32 = 1024;

/// `[::]:port`, which [`bind`] takes for every address of both families.
pub fn everywhere(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))
}

/// A non-blocking listener, ready for `tokio::net::TcpListener::from_std`.
///
/// `[::]` accepts IPv4 and IPv6 whatever `net.ipv6.bindv6only` says, and means `0.0.0.0` on a kernel without IPv6. Any other address means only itself.
/// On `[::]`, the addresses of an IPv4 connection have the form `::ffff:a.b.c.d`: pass them through [`canonical`].
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    bind_with(address, |domain| Socket::new(domain, Type::STREAM, None))
}

/// An IPv4 address in its own form, if it was mapped into IPv6.
pub fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

fn bind_with(address: SocketAddr, open: impl Fn(Domain) -> io::Result<Socket>) -> io::Result<TcpListener> {
    let listen = |address: SocketAddr| {
        let socket = open(Domain::for_address(address))?;
        if address.ip() == Ipv6Addr::UNSPECIFIED {
            socket.set_only_v6(false)?;
        }
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(TcpListener::from(socket))
    };
    listen(address).or_else(|error: io::Error| {
        // A port that is taken must be reported: with IPv4 alone, clients would reach two different servers.
        let lacks_ipv6 = address.ip() == Ipv6Addr::UNSPECIFIED && error.kind() != io::ErrorKind::AddrInUse;
        if lacks_ipv6 { listen(SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()))) } else { Err(error) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{IpAddr, TcpStream};

    /// A socket that other machines cannot reach, whatever address it is bound to.
    fn on_loopback(domain: Domain) -> io::Result<Socket> {
        let socket = Socket::new(domain, Type::STREAM, None)?;
        socket.bind_device(Some(b"lo"))?;
        Ok(socket)
    }

    fn port_of(listener: &TcpListener) -> u16 {
        listener.local_addr().expect("it is bound").port()
    }

    #[test]
    fn the_unspecified_address_accepts_both_families() {
        let listener = bind_with(everywhere(0), on_loopback).expect("a port is free");
        listener.set_nonblocking(false).expect("it can wait");
        let has_ipv6 = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_ok();
        for ip in [IpAddr::from(Ipv4Addr::LOCALHOST)].into_iter().chain(has_ipv6.then_some(Ipv6Addr::LOCALHOST.into())) {
            let client = TcpStream::connect((ip, port_of(&listener))).expect("it listens");
            let (_, peer) = listener.accept().expect("a client waits");
            assert_eq!(canonical(peer), client.local_addr().expect("it is connected"));
        }
    }

    #[test]
    fn a_kernel_without_ipv6_gets_ipv4_unless_an_address_was_named() {
        let open = |domain| if domain == Domain::IPV6 { Err(io::ErrorKind::Unsupported.into()) } else { on_loopback(domain) };
        let listener = bind_with(everywhere(0), open).expect("IPv4 is there");
        assert_eq!(listener.local_addr().expect("it is bound").ip(), Ipv4Addr::UNSPECIFIED);
        assert!(bind_with((Ipv6Addr::LOCALHOST, 0).into(), open).is_err());
    }

    #[test]
    fn a_port_that_is_taken_in_one_family_is_refused() {
        for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            let Ok(taken) = TcpListener::bind((ip, 0)) else { continue };
            assert_eq!(bind_with(everywhere(port_of(&taken)), on_loopback).expect_err("it is taken").kind(), io::ErrorKind::AddrInUse);
        }
    }
}
