//! Opens listening sockets.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

/// Connections that the kernel keeps for us while we are busy.
const BACKLOG: i32 = 1024;

/// Binds `address` for tokio. The IPv6 wildcard takes IPv4 too, and IPv4 alone on a machine without IPv6.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    bind_or_ipv4(address, bind_exactly)
}

fn bind_or_ipv4<T>(address: SocketAddr, bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    let is_without_ipv6 = |error: &io::Error| {
        let errno = rustix::io::Errno::from_io_error(error);
        matches!(errno, Some(rustix::io::Errno::AFNOSUPPORT | rustix::io::Errno::ADDRNOTAVAIL))
    };
    match bind(address) {
        Err(error) if address.ip() == Ipv6Addr::UNSPECIFIED && is_without_ipv6(&error) => {
            bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), address.port()))
        }
        bound => bound,
    }
}

fn bind_exactly(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wildcard_of_ipv6_is_that_of_ipv4_where_there_is_no_ipv6() {
        let without_ipv6 = |address: SocketAddr| match address {
            SocketAddr::V4(_) => Ok(address),
            SocketAddr::V6(_) => Err(rustix::io::Errno::AFNOSUPPORT.into()),
        };
        let bound =
            |address: &str| bind_or_ipv4(address.parse().unwrap(), without_ipv6).map(|address| address.to_string());
        assert_eq!(bound("[::]:9092").unwrap(), "0.0.0.0:9092");
        assert!(bound("[::1]:9092").is_err());
        let taken = |_: SocketAddr| -> io::Result<()> { Err(rustix::io::Errno::ADDRINUSE.into()) };
        assert!(bind_or_ipv4("[::]:9092".parse().unwrap(), taken).is_err());
    }

    #[test]
    fn the_wildcard_hears_both_families() {
        let listener = bind("[::]:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let hosts: &[&str] = if address.is_ipv6() { &["127.0.0.1", "::1"] } else { &["127.0.0.1"] };
        for host in hosts {
            assert!(std::net::TcpStream::connect((*host, address.port())).is_ok(), "{host}");
        }
    }
}
