//! A bound HTTP port.

use std::io;
use std::net::{SocketAddr, TcpListener};

use crate::{Access, Surface};

/// A port that is taken, and what it is for.
pub struct Port {
    pub(crate) listener: TcpListener,
    pub(crate) surface: Surface,
    pub(crate) access: Access,
}

impl Port {
    /// Takes a port. Who connects waits until [`spawn`](crate::spawn).
    ///
    /// # Errors
    /// As the system gives them.
    pub fn bind(address: SocketAddr, surface: Surface, access: Access) -> io::Result<Port> {
        Ok(Port { listener: chronik_node::bind(address)?, surface, access })
    }

    /// Where it is, with the port that the system gave.
    ///
    /// # Errors
    /// As the system gives them.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}
