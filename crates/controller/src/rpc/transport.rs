//! Runs gRPC over the connections of a [`Transport`], which may be plain or secured.

use std::error::Error;
use std::fmt;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use chronik_runtime::config::HostPort;
use chronik_security::nodes::{Incoming, NodeStream, Transport};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::Status;
use tonic::codegen::{BoxFuture, Service, StdError};
use tonic::transport::server::Connected;
use tonic::transport::{self, Channel, Uri};

use super::service::KEEPALIVE;

/// For TCP. The handshake has a limit of its own.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);

/// The gRPC address of a node.
#[derive(Clone)]
pub(crate) struct Endpoint {
    inner: transport::Endpoint,
    connector: Connector,
}

/// Returns none for a host that is no valid name.
pub(crate) fn endpoint(transport: &Arc<Transport>, address: &HostPort) -> Option<Endpoint> {
    let host = if address.host.contains(':') { format!("[{}]", address.host) } else { address.host.clone() };
    let inner = transport::Endpoint::from_shared(format!("http://{host}:{}", address.port)).ok()?;
    let inner = inner.http2_keep_alive_interval(KEEPALIVE).keep_alive_timeout(KEEPALIVE).keep_alive_while_idle(true);
    Some(Endpoint { inner, connector: Connector(Arc::clone(transport)) })
}

impl Endpoint {
    /// Limits each call. A call may have to connect first, which gets the same time.
    pub(crate) fn timeout(self, limit: Duration) -> Endpoint {
        Endpoint { inner: self.inner.timeout(limit).connect_timeout(limit.max(CONNECT_TIMEOUT)), ..self }
    }

    pub(crate) fn uri(&self) -> &Uri {
        self.inner.uri()
    }

    pub(crate) async fn connect(&self) -> Result<Channel, transport::Error> {
        self.inner.connect_with_connector(self.connector.clone()).await
    }

    /// Connects at the first call, and again after the connection has broken.
    pub(crate) fn connect_lazy(&self) -> Channel {
        self.inner.connect_with_connector_lazy(self.connector.clone())
    }
}

#[derive(Clone)]
struct Connector(Arc<Transport>);

impl Service<Uri> for Connector {
    type Response = TokioIo<NodeStream>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, StdError>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        // This connector tries the IPv6 and IPv4 addresses of a name side by side.
        let mut tcp = HttpConnector::new();
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let (connecting, transport) = (tcp.call(uri), Arc::clone(&self.0));
        Box::pin(async move {
            let socket = connecting.await.map_err(|error| TcpFailure(error.into()))?;
            Ok(TokioIo::new(transport.secure(socket.into_inner()).await?))
        })
    }
}

/// Marks the failure of a TCP connection among the causes of a failed call.
#[derive(Debug)]
struct TcpFailure(StdError);

impl fmt::Display for TcpFailure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, formatter)
    }
}

impl Error for TcpFailure {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.0.source()
    }
}

/// Returns the system's reason if a call has failed because the node accepted no TCP connection.
pub(crate) fn connect_failure(status: &Status) -> Option<String> {
    let causes = std::iter::successors(status.source(), |&error| error.source());
    causes.skip_while(|error| !error.is::<TcpFailure>()).last().map(ToString::to_string)
}

/// Admitted connections, in the form that tonic's server takes.
pub(crate) struct Connections(pub(crate) Incoming);

pub(crate) struct Connection(NodeStream);

impl tokio_stream::Stream for Connections {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_accept(context).map_ok(Connection).map(Some)
    }
}

impl Connected for Connection {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
