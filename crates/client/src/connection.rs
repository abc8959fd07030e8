//! A connection to one node.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chronik_security::rustls::ClientConfig;
use chronik_security::tokio_rustls::TlsConnector;
use chronik_wire::messages::{ApiVersionsRequest, ApiVersionsResponse, KafkaRequest, RequestResponsePair};
use chronik_wire::{ApiKey, ErrorCode, Versions, encode_request, message};
use tokio::io::BufReader;
use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::time::timeout;

use crate::error::ClientError;
use crate::local::{Exchange, LocalStream};
use crate::response::decode_answer;
use crate::stream::Stream;
use crate::{AccessError, server_name};

const TLS_READ_BYTES: usize = 64 << 10;
/// Longest response that is read, in bytes; longer ones are taken for nonsense.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
const CLIENT_ID: &str = "chronik-client";

/// A TCP connection that speaks Kafka's protocol.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    client_id: String,
    timeout: Duration,
    correlation_id: i32,
    buffer: BytesMut,
}

impl Connection {
    /// Connects; this and every answer may take `timeout`.
    pub async fn connect(address: impl ToSocketAddrs, timeout: Duration) -> Result<Self, ClientError> {
        let stream = within(timeout, TcpStream::connect(address)).await?;
        stream.set_nodelay(true)?;
        let stream = Stream::Plain(stream);
        Ok(Self { stream, client_id: CLIENT_ID.to_owned(), timeout, correlation_id: 0, buffer: BytesMut::new() })
    }

    /// The same for `host:port`, where a name that cannot be resolved is an error of its own.
    pub async fn connect_to(address: &str, timeout: Duration) -> Result<Self, ClientError> {
        let found = within(timeout, lookup_host(address)).await;
        let found: Vec<_> = match found {
            Ok(found) => found.collect(),
            Err(ClientError::Io(source)) => return Err(ClientError::UnknownHost { source }),
            Err(error) => return Err(error),
        };
        Self::connect(&found[..], timeout).await
    }

    /// Returns a connection whose requests `exchange` carries to `address`.
    pub(crate) fn local(exchange: Arc<dyn Exchange>, address: &str, timeout: Duration) -> Self {
        let stream = Stream::Local(Box::new(LocalStream::new(exchange, address)));
        Self { stream, client_id: CLIENT_ID.to_owned(), timeout, correlation_id: 0, buffer: BytesMut::new() }
    }

    /// Performs a TLS handshake with the broker at `host:port`.
    pub async fn with_tls(self, config: &Arc<ClientConfig>, address: &str) -> Result<Self, ClientError> {
        let Stream::Plain(socket) = self.stream else { return Ok(self) };
        let socket = BufReader::with_capacity(TLS_READ_BYTES, socket);
        let handshake = Box::pin(TlsConnector::from(Arc::clone(config)).connect(server_name(address)?, socket));
        match within(self.timeout, handshake).await {
            Ok(stream) => Ok(Self { stream: Stream::Tls(Box::new(stream)), ..self }),
            Err(error) if error.is_closed() => Err(AccessError::HandshakeClosed.into()),
            Err(error) => Err(error),
        }
    }

    /// From here on requests carry this name.
    pub fn set_client_id(&mut self, client_id: &str) {
        client_id.clone_into(&mut self.client_id);
    }

    /// From here on every answer may take `timeout`.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// What the node says it serves, of the APIs this build knows.
    ///
    /// A node that does not know the version of this request answers in version 0 and names the versions that it knows
    /// (KIP-511); it is asked again in one of them.
    pub async fn api_versions(&mut self) -> Result<BTreeMap<ApiKey, Versions>, ClientError> {
        let request = message!(ApiVersionsRequest {
            client_software_name: CLIENT_ID.into(),
            client_software_version: env!("CARGO_PKG_VERSION").into(),
        });
        let mut api_version = ApiKey::ApiVersions.served().max;
        loop {
            let correlation_id = self.send_only(&request, api_version).await?;
            let frame = self.receive_frame().await?;
            let is_unsupported = frame.get(4..6) == Some(&ErrorCode::UnsupportedVersion.code().to_be_bytes()[..]);
            let answered = if is_unsupported { 0 } else { api_version };
            let response: ApiVersionsResponse = decode_answer(frame, answered, correlation_id)?;
            let known = known_versions(&response);
            let highest = known.get(&ApiKey::ApiVersions).map_or(0, |versions| versions.max);
            match response.error_code {
                0 => return Ok(known),
                _ if is_unsupported && highest < api_version => api_version = highest,
                code => return Err(ClientError::ApiVersions(code)),
            }
        }
    }

    /// Sends a request in this version and waits for its answer.
    pub async fn send<R: RequestResponsePair>(
        &mut self,
        request: &R,
        api_version: i16,
    ) -> Result<R::Response, ClientError> {
        let correlation_id = self.send_only(request, api_version).await?;
        let frame = self.receive_frame().await?;
        decode_answer(frame, api_version, correlation_id)
    }

    /// Sends a request and returns its correlation id; the answer, if there is one, is left to
    /// [`receive_frame`](Self::receive_frame).
    pub async fn send_only<R: KafkaRequest>(&mut self, request: &R, api_version: i16) -> Result<i32, ClientError> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        self.buffer.clear();
        encode_request(&mut self.buffer, self.correlation_id, Some(&self.client_id), request, api_version)?;
        within(self.timeout, self.stream.write_all(&self.buffer)).await?;
        Ok(self.correlation_id)
    }

    /// Sends these bytes as they are: no length, no header, no sense required.
    pub async fn send_bytes(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        within(self.timeout, self.stream.write_all(bytes)).await
    }

    /// The next frame the node sends, without its length. An `UnexpectedEof` says that the node closed the connection.
    pub async fn receive_frame(&mut self) -> Result<Bytes, ClientError> {
        let mut length = [0; 4];
        within(self.timeout, self.stream.read_exact(&mut length)).await?;
        // The start of a TLS alert.
        if length.starts_with(&[0x15, 0x03]) {
            return Err(AccessError::TlsRequired.into());
        }
        let length = i32::from_be_bytes(length);
        let frame_bytes = usize::try_from(length)
            .ok()
            .filter(|bytes| *bytes <= RESPONSE_BYTES_MAX)
            .ok_or(ClientError::ResponseLength(length))?;
        let mut frame = BytesMut::zeroed(frame_bytes);
        within(self.timeout, self.stream.read_exact(&mut frame)).await?;
        Ok(frame.freeze())
    }

    /// Whether the node closes the connection without sending anything more.
    pub async fn is_closed_by_peer(&mut self) -> bool {
        self.receive_frame().await.is_err_and(|error| error.is_closed())
    }
}

/// The APIs of the response that this build knows.
fn known_versions(response: &ApiVersionsResponse) -> BTreeMap<ApiKey, Versions> {
    let known = response.api_keys.iter().filter_map(|api| {
        let api_key = ApiKey::from_code(api.api_key)?;
        let is_range = api.min_version <= api.max_version;
        is_range.then(|| (api_key, Versions::new(api.min_version, api.max_version)))
    });
    known.collect()
}

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> Result<T, ClientError> {
    match timeout(limit, work).await {
        Ok(result) => Ok(result?),
        Err(_) => Err(ClientError::Timeout(limit)),
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::{
        Request, advertise, api_versions_response, encode_response,
        messages::{HeartbeatRequest, HeartbeatResponse},
    };
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    #[tokio::test]
    async fn a_request_is_answered() {
        let address = node(|request, buffer| {
            assert_eq!(request.decode::<HeartbeatRequest>().expect("sound").group_id.as_str(), "g");
            let response = message!(HeartbeatResponse { error_code: ErrorCode::RebalanceInProgress.code() });
            encode_response(buffer, &request.header, &response).expect("encodes");
        })
        .await;
        let mut connection = Connection::connect(address, TIMEOUT).await.expect("listens");
        let request = message!(HeartbeatRequest { group_id: "g".into() });
        for version in 0..=4 {
            let response = connection.send(&request, version).await.expect("answers");
            assert_eq!(response.error_code, 27);
        }
    }

    #[tokio::test]
    async fn what_a_node_serves_is_known() {
        let address = node(|request, buffer| {
            let response = api_versions_response(&advertise([ApiKey::ApiVersions, ApiKey::Fetch]));
            encode_response(buffer, &request.header, &response).expect("encodes");
        })
        .await;
        let mut connection = Connection::connect(address, TIMEOUT).await.expect("listens");
        let versions = connection.api_versions().await.expect("answers");
        assert_eq!(versions[&ApiKey::Fetch], Versions::new(4, 18));
        assert_eq!(versions.len(), 2);
    }

    #[tokio::test]
    async fn an_answer_to_another_request_is_refused() {
        let address = node(|request, buffer| {
            let mut header = request.header.clone();
            header.correlation_id += 1;
            encode_response(buffer, &header, &HeartbeatResponse::default()).expect("encodes");
        })
        .await;
        let mut connection = Connection::connect(address, TIMEOUT).await.expect("listens");
        let result = connection.send(&HeartbeatRequest::default(), 4).await;
        assert!(matches!(result, Err(ClientError::Correlation { expected: 1, found: 2 })), "{result:?}");
    }

    #[test]
    fn other_protocols_are_recognised() {
        let text = |bytes| ClientError::ResponseLength(i32::from_be_bytes(bytes)).to_string();
        assert!(text(*b"HTTP").contains("in HTTP"));
        assert_eq!(text([0xff; 4]), "a response of -1 bytes");
    }

    #[tokio::test]
    async fn a_closed_connection_is_noticed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let address = listener.local_addr().expect("bound");
        let mut connection = Connection::connect(address, TIMEOUT).await.expect("listens");
        drop(listener.accept().await.expect("connects"));
        assert!(connection.is_closed_by_peer().await);
    }

    /// A node that answers every request of one connection by `answer`.
    async fn node(answer: fn(&Request, &mut BytesMut)) -> std::net::SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let address = listener.local_addr().expect("bound");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("connects");
            while let Ok(length) = stream.read_i32().await {
                let mut frame = BytesMut::zeroed(length as usize);
                stream.read_exact(&mut frame).await.expect("a whole frame");
                let request = Request::parse(frame.freeze()).expect("sound");
                let mut buffer = BytesMut::new();
                answer(&request, &mut buffer);
                stream.write_all(&buffer).await.expect("reads");
            }
        });
        address
    }
}
