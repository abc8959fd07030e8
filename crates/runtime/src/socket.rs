//! Opens listening sockets.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

/// Connections that the kernel keeps for us while we are busy.
const BACKLOG: i32 = 1024;

/// Binds `address` for tokio. The IPv6 wildcard takes IPv4 too, and IPv4 alone on a machine without IPv6.
pub fn bind(address: SocketAddr) -> io::Result<TcpListener> {
    if chronik_platform::IS_MACOS {
        refuse_overlap(address, |other| bound_socket(other).map(drop))?;
    }
    bind_or_ipv4(address, bind_exactly)
}

/// macOS lets one process listen on a wildcard and another on `localhost` with the same port, so clients would reach the
/// wrong broker. It refuses only an equal address, so this tries those that overlap.
fn refuse_overlap(address: SocketAddr, probe: impl Fn(SocketAddr) -> io::Result<()>) -> io::Result<()> {
    let (any_v4, any_v6) = (IpAddr::from(Ipv4Addr::UNSPECIFIED), IpAddr::from(Ipv6Addr::UNSPECIFIED));
    let overlapping: Vec<IpAddr> = match address.ip() {
        ip if ip == any_v6 => vec![any_v4, Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()],
        ip if ip == any_v4 => vec![Ipv4Addr::LOCALHOST.into()],
        IpAddr::V4(_) => vec![any_v4, any_v6],
        IpAddr::V6(_) => vec![any_v6],
    };
    let mut errors = overlapping.into_iter().filter_map(|ip| probe(SocketAddr::new(ip, address.port())).err());
    errors.find(|error| error.kind() == io::ErrorKind::AddrInUse).map_or(Ok(()), Err)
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
    let socket = bound_socket(address)?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}

fn bound_socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_reuse_address(true)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_and_localhost_do_not_share_a_port() {
        for (taken, wanted, is_refused) in [
            ("127.0.0.1:9092", "0.0.0.0:9092", true),
            ("127.0.0.1:9092", "[::]:9092", true),
            ("[::]:9092", "127.0.0.1:9092", true),
            ("127.0.0.1:9092", "127.0.0.2:9092", false),
            ("127.0.0.1:9092", "[::]:9093", false),
        ] {
            let taken: SocketAddr = taken.parse().unwrap();
            let probe = |other: SocketAddr| if other == taken { Err(io::ErrorKind::AddrInUse.into()) } else { Ok(()) };
            assert_eq!(refuse_overlap(wanted.parse().unwrap(), probe).is_err(), is_refused, "{taken} and {wanted}");
        }
    }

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
