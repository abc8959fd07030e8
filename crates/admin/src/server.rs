//! Connections and their bounds. Whoever is slow, or says what is not HTTP, loses the one connection and nothing else.
//!
//! A connection carries one request: who scrapes every few seconds does not mind, and nothing has to be kept, or be timed, in between.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chronik_node::Observer;
use chronik_security::tokio_rustls::TlsAcceptor;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, LocalOptions};
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};
use tracing::{debug, warn};

use crate::Port;
use crate::access::Peer;
use crate::routes::{self, Shelf, Site};

/// Connections at one time. When one more comes, the oldest ends that has no admitted request yet, or else the oldest: whoever holds
/// connections open keeps nobody out.
const CONNECTIONS_MAX: usize = 64;
/// Within this a request has to be there, to the end of its headers.
const HEADERS_WITHIN: Duration = Duration::from_secs(5);
/// Within this all is over, the answer taken.
const CONNECTION_MAX: Duration = Duration::from_secs(15);
/// Bytes of a request's headers.
const HEADERS_BYTES_MAX: usize = 16 << 10;
/// And how many of them.
const HEADERS_MAX: usize = 64;
/// How long accepting rests after the process ran out of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 22;
/// Of the thread.
pub(crate) const STACK_BYTES: usize = 512 << 10;

pub(crate) fn run(ports: Vec<Port>, observer: Observer) -> io::Result<()> {
    // The broker spawns local tasks when it reports a failed login.
    let runtime = Builder::new_current_thread().enable_all().build_local(LocalOptions::default())?;
    runtime.block_on(async move {
        let shelf = Arc::new(Shelf::default());
        let mut accepting = Vec::new();
        for port in ports {
            let listener = tokio::net::TcpListener::from_std(port.listener)?;
            let site = Site { surface: port.surface, access: port.access, observer: observer.clone(), shelf: Arc::clone(&shelf) };
            accepting.push(tokio::spawn(accept(listener, Arc::new(site))));
        }
        for task in accepting {
            // It ends only by a panic, which has said so itself.
            let _ = task.await;
        }
        Ok(())
    })
}

/// A connection that is served.
struct Open {
    task: AbortHandle,
    is_admitted: Arc<AtomicBool>,
}

async fn accept(listener: tokio::net::TcpListener, site: Arc<Site>) {
    let mut open: VecDeque<Open> = VecDeque::new();
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                open.retain(|connection| !connection.task.is_finished());
                if open.len() >= CONNECTIONS_MAX {
                    let waiting = open.iter().position(|connection| !connection.is_admitted.load(Ordering::Relaxed));
                    if let Some(ends) = open.remove(waiting.unwrap_or(0)) {
                        ends.task.abort();
                    }
                }
                let is_admitted = Arc::new(AtomicBool::new(false));
                let serving = serve(stream, peer, Arc::clone(&site), Arc::clone(&is_admitted));
                open.push_back(Open { task: tokio::spawn(serving).abort_handle(), is_admitted });
            }
            Err(error) => {
                warn!(%error, "an HTTP connection could not be accepted");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// A plain or a TLS connection.
trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A port with TLS also reads plain requests: it serves open probes, and tells other clients to use TLS.
async fn handshake(stream: TcpStream, address: SocketAddr, site: &Site) -> io::Result<(Box<dyn Stream>, Peer)> {
    let mut first = [0];
    if let Some(certificates) = &site.access.certificates
        && stream.peek(&mut first).await? > 0
        && first == [TLS_HANDSHAKE]
    {
        let accepted = TlsAcceptor::from(certificates.server_config()).accept(stream).await;
        let stream = accepted.inspect_err(|error| site.observer.audit_failed_handshake(address, error))?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first().cloned());
        return Ok((Box::new(stream), Peer { address, has_tls: true, certificate }));
    }
    Ok((Box::new(stream), Peer { address, has_tls: false, certificate: None }))
}

async fn serve(stream: TcpStream, peer: SocketAddr, site: Arc<Site>, is_admitted: Arc<AtomicBool>) {
    let shaken = timeout(HEADERS_WITHIN, handshake(stream, peer, &site)).await;
    let (stream, client) = match shaken.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(shaken) => shaken,
        Err(error) => return debug!(%peer, %error, "HTTP connection closed in its TLS handshake"),
    };
    let service =
        service_fn(move |request| routes::answer(request, client.clone(), Arc::clone(&site), Arc::clone(&is_admitted)));
    let connection = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(HEADERS_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_WITHIN)
        .serve_connection(TokioIo::new(stream), service);
    match timeout(CONNECTION_MAX, connection).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => debug!(%peer, %error, "HTTP connection closed"),
        Err(_) => debug!(%peer, "HTTP connection closed: timeout"),
    }
}
