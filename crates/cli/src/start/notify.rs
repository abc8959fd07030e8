//! Tells a service manager that the node is ready (`Type=notify`): a datagram to the socket it named.
//!
//! Source: sd_notify(3).

use std::env;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use tracing::warn;

/// Says that the node accepts connections.
pub(crate) fn ready() {
    send("READY=1");
}

/// Says that the node is on its way down.
pub(crate) fn stopping() {
    send("STOPPING=1");
}

fn send(state: &str) {
    let Some(path) = env::var_os("NOTIFY_SOCKET") else { return };
    let address = match path.as_bytes() {
        [b'@', name @ ..] => chronik_platform::platform().abstract_socket(name),
        _ => SocketAddr::from_pathname(&path),
    };
    let sent = address.and_then(|address| UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address));
    if let Err(error) = sent {
        warn!("cannot notify the service manager of {state}: {error}");
    }
}
