//! `zookeeper-server-start`. Testcontainers starts it beside the broker, and waits until its port is open.

use std::net::{Ipv4Addr, TcpListener};

use crate::exit::Exit;
use crate::print;

const PORT: u16 = 2181;

/// Accepts connections and closes them, until the process is ended.
pub(super) fn hold_port() -> Exit {
    print::remark(&format!(
        "Chronik needs no ZooKeeper, and starts none. Port {PORT} is open only for checks that wait for it"
    ));
    match TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)) {
        Ok(listener) => listener.incoming().for_each(drop),
        Err(error) => print::remark(&format!("error: cannot listen on port {PORT}: {error}")),
    }
    Exit::Failed
}
