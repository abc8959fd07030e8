//! Accepts connections and speaks HTTP/1.1 on them. A client that is slow, or sends what is not HTTP, loses its one connection.
//!
//! A connection ends after a probe or a scrape. It stays open after a request to the API or the console.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use chronik_node::Observer;
use chronik_security::tokio_rustls::TlsAcceptor;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, LocalOptions};
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::Port;
use crate::access::Peer;
use crate::dispatch::{Connection, Site};
use crate::slots::{Slot, Slots};

/// The time for the TLS handshake, and again for the headers of the first request.
const HEADERS_WITHIN: Duration = Duration::from_secs(5);
/// The time for a client to finish sending a body that was refused, and to read the refusal.
const LINGER: Duration = Duration::from_secs(2);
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
        let (shelf, worker) = (Arc::default(), Arc::default());
        let mut accepting = Vec::new();
        for port in ports {
            let listener = tokio::net::TcpListener::from_std(port.listener)?;
            let site = Site {
                surface: port.surface,
                access: Arc::new(port.access),
                observer: observer.clone(),
                shelf: Arc::clone(&shelf),
                worker: Arc::clone(&worker),
                slots: Slots::default(),
            };
            accepting.push(tokio::task::spawn_local(accept(listener, Arc::new(site))));
        }
        for task in accepting {
            // It ends only by a panic, which has said so itself.
            let _ = task.await;
        }
        Ok(())
    })
}

async fn accept(listener: tokio::net::TcpListener, site: Arc<Site>) {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let (site, slot) = (Arc::clone(&site), site.slots.add(HEADERS_WITHIN));
                tokio::task::spawn_local(async move {
                    tokio::select! {
                        biased;
                        reason = slot.ended() => debug!(%peer, reason, "HTTP connection closed"),
                        served = serve(stream, peer, site, &slot) => {
                            if let Err(error) = served {
                                debug!(%peer, %error, "HTTP connection closed");
                            }
                        }
                    }
                });
                // A burst of connections must not push out one whose request has already arrived.
                tokio::task::yield_now().await;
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
    stream.set_nodelay(true)?;
    let (local, trust) = (stream.local_addr()?, site.access.trust());
    let peer = Peer { address, local, has_tls: false, certificate: None, trust, permit: OnceLock::new() };
    let mut first = [0];
    if let Some(certificates) = &site.access.certificates
        && stream.peek(&mut first).await? > 0
        && first == [TLS_HANDSHAKE]
    {
        let accepted = TlsAcceptor::from(certificates.server_config()).accept(stream).await;
        let stream = accepted.inspect_err(|error| site.observer.audit_failed_handshake(address, error))?;
        let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first().cloned());
        return Ok((Box::new(stream), Peer { has_tls: true, certificate, ..peer }));
    }
    Ok((Box::new(stream), peer))
}

async fn serve(stream: TcpStream, address: SocketAddr, site: Arc<Site>, slot: &Arc<Slot>) -> io::Result<()> {
    let (stream, peer) = handshake(stream, address, &site).await?;
    slot.allow(HEADERS_WITHIN);
    let has_unread_body = Arc::<AtomicBool>::default();
    let connection =
        Connection { site, peer: Arc::new(peer), slot: Arc::clone(slot), has_unread_body: Arc::clone(&has_unread_body) };
    // The slot has the deadlines.
    let serving = http1::Builder::new()
        .max_buf_size(HEADERS_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .header_read_timeout(None)
        .serve_connection(TokioIo::new(stream), service_fn(move |request| Box::pin(connection.clone().answer(request))));
    let mut stream = serving.without_shutdown().await.map_err(io::Error::other)?.io.into_inner();
    stream.shutdown().await?;
    if has_unread_body.load(Ordering::Relaxed) {
        // A socket that is closed with unread bytes resets its connection, and the client would lose the response.
        slot.allow(LINGER);
        tokio::io::copy(&mut stream, &mut tokio::io::sink()).await?;
    }
    Ok(())
}
