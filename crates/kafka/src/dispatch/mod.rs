//! The request: which API, which version, who asks, and how the answer is put together.

mod audited;
pub(crate) mod authorize;
pub(crate) mod errors;
pub(crate) mod of_groups;
pub(crate) mod origin;
pub(crate) mod table;

use std::cell::Cell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::metrics::Outcome;
use chronik_state::access::Principal;
use chronik_state::access::acl::AclSettings;
use chronik_wire::messages::{KafkaDecode, KafkaEncode, KafkaMessage, KafkaRequest, KafkaResponse};
use chronik_wire::{ApiKey, DecodeError, EncodeError, FrameError, RequestHeader};
use thiserror::Error;
use tokio::sync::Notify;

use crate::controller::cluster::{controller, forward};
use crate::kafka::audit::changes::PendingChange;
use crate::kafka::net::output::Run;
use crate::kafka::net::reactor::Reactor;
use crate::kafka::security::sasl::Sasl;
use crate::node::Node;
use origin::Origin;

/// A request is decoded elsewhere from this size on: that takes about as long as the hand-over.
const LARGE_BYTES: usize = 16 << 10;
/// The same for a response, by the number of its items.
const LARGE_ITEMS: usize = 1000;

/// What is known of the client on the other end, for as long as the connection lasts.
pub(crate) struct Connection {
    /// Where the client is.
    pub(crate) peer: SocketAddr,
    /// Where it reached us.
    pub(crate) local: SocketAddr,
    /// The index of that listener.
    pub(crate) listener: usize,
    /// The host name in the client's TLS handshake. Unlike the local address, it fits the node's certificate.
    pub(crate) server_name: Option<Box<str>>,
    pub(crate) caller: Caller,
    /// The settings of a forwarding node that enforces ACLs. They apply here too, whatever the own settings are.
    pub(crate) forwarder_acl: Option<Box<AclSettings>>,
    last_grant: authorize::LastGrant,
    /// Present on a listener with SASL.
    pub(crate) sasl: Option<Box<Sasl>>,
    /// The name and version of the client's software, separated by a space. Empty until ApiVersions tells them.
    pub(crate) software: Box<str>,
    gone: Rc<Gone>,
    pub(crate) throttle: Rc<crate::kafka::quota::Throttle>,
    /// Of the request that was served last: a part of it was refused.
    failed: Cell<bool>,
    /// The share sessions that end with this connection.
    pub(crate) share_sessions: Vec<crate::coordinator::share::session::SessionGuard>,
}

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A node of the cluster, for its own work. ACLs and quotas do not apply.
    Node,
    Client(Principal),
}

/// Whether the client has ended its side of the connection: it asks nothing more, and hardly waits for an answer.
#[derive(Default)]
pub(crate) struct Gone {
    is_set: Cell<bool>,
    told: Notify,
}

/// One request, with all that a handler may ask for.
pub(crate) struct Request<'a> {
    pub(crate) reactor: &'a Rc<Reactor>,
    pub(crate) connection: &'a mut Connection,
    inner: chronik_wire::Request,
    /// Present until the response, if a client asks for a change.
    change: Cell<Option<Box<PendingChange>>>,
}

/// An answer, encoded.
pub(crate) enum Reply {
    /// A whole frame.
    Bytes(Bytes),
    /// A whole frame in pieces: what carries records.
    Runs(Vec<Run>),
}

/// A request that has no answer: the connection is closed, as Kafka does.
#[derive(Debug, Error)]
pub(crate) enum BadRequest {
    #[error("{0}")]
    Frame(#[from] FrameError),
    #[error("{0}")]
    Body(#[from] DecodeError),
    #[error("this follower has not copied the ACLs of its leader since it started, and serves only super users")]
    StaleAcls,
    /// A bug of ours: the client did nothing wrong.
    #[error("the response could not be encoded: {0}")]
    Encode(#[from] EncodeError),
}

impl Connection {
    pub(crate) fn new(peer: SocketAddr, local: SocketAddr) -> Self {
        Connection {
            peer,
            local,
            listener: 0,
            server_name: None,
            caller: Caller::Client(Principal::anonymous()),
            forwarder_acl: None,
            last_grant: authorize::LastGrant::default(),
            sasl: None,
            software: Box::default(),
            gone: Rc::default(),
            throttle: Rc::default(),
            failed: Cell::new(false),
            share_sessions: Vec::new(),
        }
    }

    /// A part of the request is refused.
    pub(crate) fn note_failure(&self) {
        self.failed.set(true);
    }

    /// What became of the request, as far as its answer says; once.
    pub(crate) fn outcome(&self) -> Outcome {
        if self.failed.take() { Outcome::Error } else { Outcome::Ok }
    }

    /// What the connection's task tells the request that it serves.
    pub(crate) fn gone(&self) -> Rc<Gone> {
        Rc::clone(&self.gone)
    }
}

impl Gone {
    pub(crate) fn set(&self) {
        self.is_set.set(true);
        self.told.notify_one();
    }

    pub(crate) fn is_set(&self) -> bool {
        self.is_set.get()
    }

    /// Returns once the client has gone.
    pub(crate) async fn wait(&self) {
        while !self.is_set.get() {
            self.told.notified().await;
        }
    }
}

impl Request<'_> {
    pub(crate) fn node(&self) -> &Arc<Node> {
        &self.reactor.node
    }

    pub(crate) fn header(&self) -> &RequestHeader {
        &self.inner.header
    }

    pub(crate) fn version(&self) -> i16 {
        self.inner.header.api_version
    }

    /// What the client calls itself; empty when it does not.
    pub(crate) fn client_id(&self) -> &str {
        self.inner.header.client_id.as_deref().unwrap_or("")
    }

    /// The body as `M`, the request of this API.
    pub(crate) fn decode<M: KafkaRequest + KafkaMessage + KafkaDecode>(&self) -> Result<M, BadRequest> {
        Ok(self.inner.decode()?)
    }

    /// The same. A large body is decoded on another thread.
    pub(crate) async fn decode_large<M>(&self) -> Result<M, BadRequest>
    where
        M: KafkaRequest + KafkaMessage + KafkaDecode + Send + 'static,
    {
        if self.inner.body.len() < LARGE_BYTES {
            return self.decode();
        }
        let inner = self.inner.clone();
        Ok(on_another_thread(move || inner.decode()).await?)
    }

    /// As [`Request::reply`]. A response with many `items`, such as partitions, is encoded on another thread.
    pub(crate) async fn reply_large<M>(&self, response: M, items: usize) -> Result<Reply, BadRequest>
    where
        M: KafkaResponse + KafkaEncode + Send + 'static,
    {
        if items < LARGE_ITEMS {
            return self.reply(&response);
        }
        let (header, change) = (self.header().clone(), self.change.take());
        let encode = move || {
            change.into_iter().for_each(|mut change| change.answered(&response));
            let mut buffer = BytesMut::new();
            chronik_wire::encode_response(&mut buffer, &header, &response).map(|()| buffer.freeze())
        };
        Ok(Reply::Bytes(on_another_thread(encode).await?))
    }

    /// `response` as the answer to this request.
    pub(crate) fn reply<M: KafkaResponse + KafkaEncode + 'static>(&self, response: &M) -> Result<Reply, BadRequest> {
        self.change.take().into_iter().for_each(|mut change| change.answered(response));
        let mut buffer = BytesMut::new();
        chronik_wire::encode_response(&mut buffer, self.header(), response)?;
        Ok(Reply::Bytes(buffer.freeze()))
    }
}

/// True for a produce request, whose bytes are used where they lie.
pub(crate) fn is_produce(frame: &[u8]) -> bool {
    frame.starts_with(&ApiKey::Produce.code().to_be_bytes())
}

/// Serves any request but Produce.
pub(crate) async fn serve(reactor: &Rc<Reactor>, connection: &mut Connection, frame: Bytes) -> Result<Reply, BadRequest> {
    let Some(cluster) = &reactor.node.cluster else { return serve_alone(reactor, connection, frame).await };
    let (header, _) = chronik_wire::Request::split(&frame)?;
    if !forward::is_for_leader(header.api_key) {
        return serve_here(reactor, connection, frame).await;
    }
    if let Some(answer) = forward::pass_on(&reactor.node, cluster, &frame, Origin::of(&reactor.node, connection)).await {
        return Ok(Reply::Bytes(answer));
    }
    let reply = serve_here(reactor, connection, frame).await?;
    controller::until_seen(&reactor.node, cluster).await;
    Ok(reply)
}

async fn serve_alone(reactor: &Rc<Reactor>, connection: &mut Connection, frame: Bytes) -> Result<Reply, BadRequest> {
    if reactor.node.config.follows() {
        let api = chronik_wire::Request::split(&frame)?.0.api_key;
        if of_groups::is_for_coordinator(api)
            && let Some(answer) = of_groups::ask_leader(&reactor.node, connection, &frame).await
            // Asked for all the same: that is when the leader makes the topic of the groups.
            && api != ApiKey::FindCoordinator
        {
            return Ok(Reply::Bytes(answer));
        }
    }
    serve_here(reactor, connection, frame).await
}

/// The same, without passing it on.
pub(crate) async fn serve_here(
    reactor: &Rc<Reactor>,
    connection: &mut Connection,
    frame: Bytes,
) -> Result<Reply, BadRequest> {
    let inner = chronik_wire::Request::parse(frame)?;
    let (api_key, api_version) = (inner.header.api_key, inner.header.api_version);
    let level = table::level_of(api_key);
    let is_allowed = level == 0 || level <= reactor.node.metadata.image().chronik_version();
    let api = table::api(api_key).filter(|_| is_allowed).ok_or(FrameError::UnsupportedVersion { api_key, api_version })?;
    let request = Request { reactor, connection, inner, change: Cell::new(None) };
    tracing::trace!(api = ?api_key, version = api_version, client = request.client_id(), "request");
    if !matches!(api.rule, table::Rule::Open) {
        authorize::until_current(request.node(), request.connection).await?;
    }
    request.change.set(PendingChange::of(&request.inner, || audited::sender(&reactor.node.audit, request.connection)));
    if let table::Rule::Cluster { operation, denied } = api.rule
        && !authorize::may(request.node(), request.connection, operation, authorize::Resource::Cluster)
    {
        return denied(&request);
    }
    (api.serve)(request).await
}
