//! A connection to one broker whose versions are known.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::marker::PhantomData;
use std::time::{Duration, Instant};

use chronik_wire::messages::{RequestResponsePair, SaslHandshakeRequest};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};

use crate::response::decode_answer;
use crate::{AccessError, ClientError, ClusterError, Connection, Login, Settings, login};

/// The limit for asking a listener whether it requires SASL.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection to one broker, with the versions that it serves.
///
/// [`ask`](NodeClient::ask) sends one request and waits. [`send`](NodeClient::send) and
/// [`receive`](NodeClient::receive) keep several in flight: a broker answers in the order of the requests.
#[derive(Debug)]
pub struct NodeClient {
    connection: Connection,
    versions: BTreeMap<ApiKey, Versions>,
    address: String,
    settings: Settings,
    /// The time from which on the client logs in again before its next request (KIP-368).
    renew_at: Option<Instant>,
    /// The newest request, until it is answered.
    unanswered: Option<i32>,
    /// Whether the broker has accepted a login or answered a request.
    is_admitted: bool,
}

/// A request whose answer is still to be read with [`NodeClient::receive`].
#[derive(Debug)]
#[must_use = "its answer comes before all later ones"]
pub struct InFlight<R> {
    correlation_id: i32,
    api_version: i16,
    request: PhantomData<fn() -> R>,
}

impl NodeClient {
    /// Connects to `host:port`, asks for the versions there and logs in. Every connection of a [`Cluster`](crate::Cluster) is
    /// opened here.
    pub async fn connect(address: &str, settings: &Settings) -> Result<NodeClient, ClientError> {
        let mut connection = open(address, settings).await?;
        let versions = connection.api_versions().await.map_err(unanswered)?;
        let mut node = NodeClient {
            connection,
            versions,
            address: address.to_owned(),
            settings: settings.clone(),
            renew_at: None,
            unanswered: None,
            is_admitted: settings.security.sasl.is_some(),
        };
        node.log_in().await.map_err(unanswered)?;
        node.connection.set_timeout(settings.request_timeout);
        Ok(node)
    }

    /// `host:port`, as it was connected to.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// The highest version of this API that the broker serves and `wanted` contains.
    pub fn version(&self, api: ApiKey, wanted: Versions) -> Result<i16, ClusterError> {
        let served = self.versions.get(&api).copied();
        let highest = served.map(|served| served.max.min(wanted.max));
        highest
            .filter(|version| served.is_some_and(|served| served.contains(*version)) && wanted.contains(*version))
            .ok_or(ClusterError::Version { address: self.address.clone(), api, wanted, served })
    }

    /// Sends a request in the highest version within `versions`, and waits for its answer.
    pub async fn ask<R: RequestResponsePair>(
        &mut self,
        request: &R,
        versions: Versions,
    ) -> Result<R::Response, ClusterError> {
        let in_flight = self.send(request, versions).await?;
        self.receive(in_flight).await
    }

    /// Sends a request without waiting for its answer.
    pub async fn send<R: RequestResponsePair>(
        &mut self,
        request: &R,
        versions: Versions,
    ) -> Result<InFlight<R>, ClusterError> {
        let api_version = self.version(api_of::<R>(), versions)?;
        if self.unanswered.is_none() && self.renew_at.is_some_and(|at| Instant::now() >= at) {
            Box::pin(self.log_in()).await.map_err(|source| self.failure::<R>(source))?;
        }
        let sent = self.connection.send_only(request, api_version).await;
        let correlation_id = sent.map_err(|source| self.failure::<R>(source))?;
        self.unanswered = Some(correlation_id);
        Ok(InFlight { correlation_id, api_version, request: PhantomData })
    }

    /// Waits for the answer to the earliest request in flight, which must be `in_flight`.
    pub async fn receive<R: RequestResponsePair>(
        &mut self,
        in_flight: InFlight<R>,
    ) -> Result<R::Response, ClusterError> {
        let frame = self.receive_frame().await.map_err(|source| self.failure::<R>(source))?;
        self.unanswered.take_if(|newest| *newest == in_flight.correlation_id);
        let response = decode_answer(frame, in_flight.api_version, in_flight.correlation_id);
        response.map_err(|source| self.failure::<R>(source))
    }

    /// The connection itself, for requests that are written by hand.
    pub fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    async fn log_in(&mut self) -> Result<(), ClientError> {
        let Some(sasl) = &self.settings.security.sasl else { return Ok(()) };
        let version =
            self.version(ApiKey::SaslAuthenticate, Login::VERSIONS).map_err(|_| AccessError::SaslUnexpected)?;
        let mut login = Login::begin(sasl, version).await?;
        while let Some(frame) = login.request(&self.settings.client_id)? {
            self.connection.send_bytes(&frame).await?;
            login.receive(self.connection.receive_frame().await?)?;
        }
        self.renew_at = login.renew_at();
        Ok(())
    }

    /// A listener with SASL closes the connection at the first request of a client without a login, and gives no reason.
    async fn receive_frame(&mut self) -> Result<bytes::Bytes, ClientError> {
        let is_first = !std::mem::replace(&mut self.is_admitted, true);
        match self.connection.receive_frame().await {
            Err(error) if error.is_closed() && is_first && self.versions.contains_key(&ApiKey::SaslAuthenticate) => {
                let offered = tokio::time::timeout(PROBE_TIMEOUT, Box::pin(self.mechanisms())).await.ok().flatten();
                Err(offered.map_or(error, |offered| AccessError::SaslRequired { offered }.into()))
            }
            result => result,
        }
    }

    /// Returns the SASL mechanisms of the listener, which it lists when it refuses an empty name.
    async fn mechanisms(&self) -> Option<String> {
        let mut connection = open(&self.address, &self.settings).await.ok()?;
        let response = connection.send(&message!(SaslHandshakeRequest {}), login::HANDSHAKE).await.ok()?;
        (response.error_code == ErrorCode::UnsupportedSaslMechanism.code()).then(|| login::offered(&response))
    }

    fn failure<R: RequestResponsePair>(&self, source: ClientError) -> ClusterError {
        ClusterError::Request { api: api_of::<R>(), address: self.address.clone(), source: source.into() }
    }
}

async fn open(address: &str, settings: &Settings) -> Result<Connection, ClientError> {
    let mut connection = match &settings.exchange {
        Some(exchange) => Connection::local(exchange.clone(), address, settings.connect_timeout),
        None => Connection::connect_to(address, settings.connect_timeout).await?,
    };
    connection.set_client_id(&settings.client_id);
    match &settings.security.tls {
        Some(config) => connection.with_tls(config, address).await.map_err(unanswered),
        None => Ok(connection),
    }
}

fn unanswered(error: ClientError) -> ClientError {
    match error {
        ClientError::Access(_) => error,
        // A local connection reaches its node with the first request.
        ClientError::Io(ref source) if source.kind() == ErrorKind::NotConnected => error,
        _ => ClientError::Unanswered { source: Box::new(error) },
    }
}

/// The API that a request belongs to.
pub(crate) fn api_of<R: RequestResponsePair>() -> ApiKey {
    ApiKey::from_code(R::API_KEY.value()).expect("every request of the codec that is sent stands in the table of APIs")
}
