//! TLS and SASL for the connections of a load. The handshake and the login block the thread; the load does not.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_client::{AccessError, ClientError, ClusterError, Login, Sasl, server_name};
use chronik_security::rustls::ClientConnection;
use chronik_security::tls::TlsSession;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

use crate::socket::Socket;
use crate::tls::Tls;
use crate::{LoadError, Target};

impl Socket {
    /// Connects to a leader of the target, and logs in.
    pub(crate) fn open(target: &Target, address: SocketAddr) -> Result<Socket, LoadError> {
        let mut socket = Socket::connect(address).map_err(|error| failure(address, error.into()))?;
        socket.start_tls(target).map_err(|error| failure(address, error))?;
        socket.log_in(target)?;
        Ok(socket)
    }

    /// Whether the next request has to wait for [`Socket::log_in`] (KIP-368).
    pub(crate) fn needs_login(&self) -> bool {
        self.renew_at.is_some_and(|at| Instant::now() >= at)
    }

    /// No request may be in flight.
    pub(crate) fn log_in(&mut self, target: &Target) -> Result<(), LoadError> {
        let Some(sasl) = &target.security.sasl else { return Ok(()) };
        self.exchange_sasl(sasl, target).map_err(|error| failure(self.address, error))
    }

    fn start_tls(&mut self, target: &Target) -> Result<(), ClientError> {
        let Some(config) = &target.security.tls else { return Ok(()) };
        let name = server_name(&target.advertised[&self.address])?;
        let mut connection = ClientConnection::new(Arc::clone(config), name).map_err(AccessError::Tls)?;
        while connection.is_handshaking() {
            self.wait(if connection.wants_write() { PollFlags::OUT } else { PollFlags::IN }, target.request_timeout)?;
            match connection.complete_io(&mut self.stream) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error.into()),
                _ => {}
            }
        }
        self.tls = Some(Box::new(Tls { session: TlsSession::new(connection), pending_bytes: 0 }));
        Ok(())
    }

    fn exchange_sasl(&mut self, sasl: &Sasl, target: &Target) -> Result<(), ClientError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut login = runtime.block_on(Login::begin(sasl, target.sasl_version))?;
        while let Some(frame) = login.request(&target.client_id)? {
            login.receive(self.ask(&frame, target.request_timeout)?.into())?;
        }
        self.renew_at = login.renew_at();
        Ok(())
    }

    fn ask(&mut self, frame: &[u8], timeout: Duration) -> Result<Vec<u8>, ClientError> {
        let mut written = 0;
        while written < frame.len() {
            self.wait(PollFlags::OUT, timeout)?;
            written = self.write(frame, &[], written)?;
        }
        loop {
            let has_more = self.read()?;
            match self.next_answer() {
                Some(answer) => return Ok(answer.ok_or(io::Error::from(ErrorKind::InvalidData))?.to_vec()),
                None if has_more => {}
                None => self.wait(PollFlags::IN, timeout)?,
            }
        }
    }

    fn wait(&self, event: PollFlags, timeout: Duration) -> Result<(), ClientError> {
        let limit = Timespec::try_from(timeout).ok();
        let ready = rustix::io::retry_on_intr(|| poll(&mut [PollFd::new(&self.stream, event)], limit.as_ref()));
        if ready.map_err(io::Error::from)? == 0 { Err(ClientError::Timeout(timeout)) } else { Ok(()) }
    }
}

fn failure(address: SocketAddr, error: ClientError) -> LoadError {
    let (address, source) = (address.to_string(), Arc::new(error));
    match *source {
        ClientError::Access(_) => LoadError::Cluster(ClusterError::NoBroker { tried: vec![(address, source)] }),
        _ => LoadError::Connect { address, source },
    }
}
