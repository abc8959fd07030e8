//! One client's connection: frames in, answers out, in the order of the requests.
//!
//! Produce requests that follow each other are all appended before the first is answered, so that one
//! sync covers them; their answers wait here until the log has come to their position, or their records
//! to other nodes. Every other request is served when all before it were answered, as Kafka does.

use std::collections::VecDeque;
use std::io;
use std::os::fd::AsRawFd;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chronik_replica::partition::Waiter;
use chronik_runtime::metrics::Outcome;
use chronik_runtime::reactor::Position;
use chronik_runtime::stores::StoreIndex;
use chronik_security::Protocol;
use chronik_security::tls::TlsSession;
use chronik_state::access::session::SessionError;
use chronik_state::health::Limit;
use chronik_state::ids::LogId;
use chronik_wire::ApiKey;
use rustix::net::{RecvFlags, Shutdown};
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::buffer::{BUFFER_BYTES, BufferPool, Front, ReadBuffer};
use super::end_of_stream::end_of_stream;
use super::examiner;
use super::login::Login;
use super::newcomers::FIRST_REQUEST_WITHIN;
use super::output::{Output, WriteEnd};
use super::processor::{AcceptedConnection, Processor};
use super::server::SocketServer;
use super::sharing;
use super::tls::{self, NonBlocking};
use crate::api::produce::committing::Committing;
use crate::api::produce::{self, PartialProduce, Produced};
use crate::clients::meter::{Collector, Seated, Sender};
use crate::context::{Caller, ConnectionContext};
use crate::dispatch::{self, Dispatcher};
use crate::errors::BadRequest;
use crate::log_limiter::Event;
use crate::memory::{ConnectionMemory, SMALL_REQUEST_BYTES};
use crate::net::advertised_check::ConnectionUse;
use crate::quota::connections::AddressPermit;
use crate::reply::{Reply, Run};
use crate::sockets::Listed;

/// Produce requests that one connection may have waiting for their sync.
const PARKED_MAX: usize = 256;
/// Encoded answers that one connection may have waiting for their sync.
const PARKED_BYTES_MAX: usize = 1 << 20;
/// How long one connection may keep its thread before others get their turn.
const TURN: Duration = Duration::from_millis(1);
/// After a read of so much, the peer is taken to be sending still: one more look costs little, and what it finds shares a
/// commit with what is there already.
const STREAMING_BYTES: usize = 32 << 10;
/// What one connection reads at most before it looks for answers that may leave. It may go on after that: see `give_way`.
const TURN_BYTES: usize = 512 << 10;
/// How long a client may pause within a request while other connections wait for its memory.
const REQUEST_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The same within a response. A consumer may not read its socket between two polls.
const RESPONSE_PAUSE_MAX: Duration = Duration::from_secs(5);
/// The same for a whole request or response: the default of `request.timeout.ms`, after which its client gives up.
const TRANSFER_MAX: Duration = Duration::from_secs(30);
/// How long a response may wait for its client in the log's memory, where a few bytes keep a whole chunk.
const OUTPUT_PATIENCE: Duration = Duration::from_millis(250);
/// Ranges of files were in the page cache when their response was built. After this time they are checked again.
const CACHED_FOR: Duration = Duration::from_millis(100);
/// How long a peer may take over its answers once the node stops, and over its end once it is sent away.
const STOP_PATIENCE: Duration = Duration::from_secs(1);

/// The first two bytes of a TLS ClientHello: a record of the handshake, of any version since SSL 3 (RFC 8446, 5.1).
pub(super) const TLS_HANDSHAKE: i32 = 0x1603;

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Closed {
    #[error("the client closed the connection")]
    ByClient,
    #[error("no request for connections.max.idle.ms")]
    Idle,
    #[error("the client read no response for connections.max.idle.ms")]
    NotReading,
    #[error("the node is stopping")]
    NodeStops,
    #[error("no metadata leader answers this node, and the client should use another node")]
    NodeIsolated,
    #[error("the frame length {length} is not between 0 and {limit}, the maximum for this type of request")]
    FrameLength { length: i32, limit: usize },
    #[error("the client started a TLS handshake")]
    Tls,
    #[error("{0}")]
    Unauthenticated(String),
    #[error("{0}")]
    Session(#[from] SessionError),
    /// The exchange has reported the cause.
    #[error("the SASL login failed")]
    LoginRefused,
    #[error("the limit of connections is reached, and its application has most of them")]
    Crowded,
    #[error("the client stalled within a request, and other requests wait for its memory")]
    StalledRequest,
    #[error("the client does not read its response, and other connections wait for its memory")]
    StalledResponse,
    #[error("{0}")]
    BadRequest(#[from] BadRequest),
    #[error("{0}")]
    Io(#[from] io::Error),
}

impl Closed {
    /// True if it is a request that ends the connection, and its peer may still listen.
    fn leaves_answers(&self) -> bool {
        matches!(self, Closed::FrameLength { .. } | Closed::BadRequest(_) | Closed::Session(_))
    }
}

/// Serves a connection to its end.
pub(crate) async fn serve(processor: &Processor, accepted: AcceptedConnection) {
    let peer = accepted.peer;
    let server = &*processor.server;
    let listener = &server.listeners[accepted.listener];
    let limit = server.dynamic.connections_max_of(&listener.config);
    let counted = accepted.origin.is_none().then(|| listener.count_connection(limit));
    if matches!(counted, Some(None)) {
        server.quotas.refusals().add(Limit::Connections);
        return server.log_limiter.count(Event::Refused, || {
            let listener = &listener.config.name;
            warn!(%peer, listener, limit, "connection refused: the limit of connections is reached");
        });
    }
    let closed = match Connection::new(processor, accepted) {
        Ok(mut connection) => Rc::clone(&connection.context.throttle).measure(|| server.quotas.limits_clients(), pin!(connection.run())).await,
        Err(error) => Closed::Io(error),
    };
    if matches!(closed, Closed::StalledRequest | Closed::StalledResponse) {
        server.quotas.refusals().add(Limit::ClientMemory);
    }
    match closed {
        Closed::ByClient | Closed::Idle | Closed::NotReading | Closed::NodeStops | Closed::NodeIsolated | Closed::Tls | Closed::Io(_) => debug!(%peer, reason = %closed, "connection ended"),
        Closed::BadRequest(BadRequest::OffsetFetchElsewhere) => debug!(%peer, reason = %closed, "connection closed"),
        Closed::Unauthenticated(_) | Closed::Session(_) | Closed::LoginRefused | Closed::Crowded => {}
        _ => info!(%peer, reason = %closed, "connection closed"),
    }
}

struct Connection<'a> {
    server: &'a SocketServer,
    dispatcher: &'a Dispatcher,
    buffers: &'a BufferPool,
    collector: &'a Rc<Collector>,
    /// Present from the login on. Before the socket too.
    seated: Option<Seated>,
    /// Before the socket, which must not be closed while it is listed.
    _listed: Listed<'a>,
    _permit: Option<AddressPermit>,
    stream: TcpStream,
    tls: Option<Box<TlsSession>>,
    context: ConnectionContext,
    /// It carries a request of an HTTP caller.
    is_local: bool,
    usage: ConnectionUse<'a>,
    buffer: Option<ReadBuffer>,
    memory: Rc<ConnectionMemory>,
    /// When the request at the front got its memory.
    frame_reserved_at: Instant,
    output: Output,
    /// Encoded answers of parked produce requests.
    parked_bytes: BytesMut,
    parked: VecDeque<Parked>,
    /// The produce request at the front, if it was served in part.
    partial: Option<Box<PartialProduce>>,
    released: Rc<Notify>,
    /// Woken when records have come to other nodes; made when it is first needed.
    committed: Option<Arc<Waiter>>,
    stopping: tokio::sync::watch::Receiver<bool>,
    /// When the stopping node waits for this peer no longer; set once it stops.
    stop_deadline: Option<Instant>,
    /// [`SocketServer::disconnect_epoch`] when the client connected, or when the connection was last kept open.
    disconnect_epoch: u32,
    /// When followers confirmed the last request that waited for them; none if that request failed.
    replicated_at: Option<Instant>,
    idle_max: Duration,
    /// Since when it has its thread.
    turn_began: Instant,
    /// The time when it was last looked at: before each request.
    now: Instant,
    /// What it has read since, and what of that came last.
    turn_bytes: usize,
    last_read_bytes: usize,
}

/// The answer to a produce request that may not leave yet.
enum Parked {
    /// The next so many of the parked bytes, and where in the log they may leave.
    Encoded { position: Option<Position>, bytes: usize, outcome: Outcome, taken: Instant },
    /// What it is depends on other nodes.
    Committing { committing: Box<Committing>, taken: Instant },
}

/// What a look at the front of the buffer led to.
enum Step {
    /// A request was used.
    Served,
    Blocked(Blocked),
}

/// Why no further request can be served now.
enum Blocked {
    /// More bytes are needed.
    Bytes { frame_bytes: Option<usize> },
    /// The parked answers must leave first.
    Release,
    /// The log takes nothing more for the moment.
    Room { bytes: usize, store: StoreIndex, log: LogId },
    /// The client has exceeded a quota.
    Muted,
}

impl<'a> Connection<'a> {
    fn new(processor: &'a Processor, accepted: AcceptedConnection) -> io::Result<Self> {
        let Processor { server, dispatcher, buffers, collector, .. } = processor;
        let stream = TcpStream::from_std(accepted.stream)?;
        let mut context = match &accepted.origin {
            Some(origin) => dispatch::origin::connection_of(origin),
            None => ConnectionContext::new(accepted.peer, accepted.local),
        };
        (context.listener, context.local) = (accepted.listener, accepted.local);
        let is_local = accepted.origin.is_some();
        if is_local {
            server.local.restore_mute(&context);
        }
        let memory = Rc::new(ConnectionMemory::new(&server.memory));
        context.memory = Some(Rc::clone(&memory));
        Ok(Connection {
            context,
            is_local,
            collector,
            seated: None,
            _listed: server.sockets.list(&stream),
            _permit: accepted.permit,
            usage: if is_local { server.clients.ignore() } else { server.clients.track(accepted.peer.ip()) },
            stream,
            tls: None,
            buffer: None,
            memory,
            frame_reserved_at: Instant::now(),
            output: Output::default(),
            parked_bytes: BytesMut::new(),
            parked: VecDeque::new(),
            partial: None,
            released: Rc::new(Notify::new()),
            committed: None,
            stopping: server.shutdown.stopping(),
            stop_deadline: None,
            turn_began: Instant::now(),
            now: Instant::now(),
            turn_bytes: 0,
            last_read_bytes: 0,
            disconnect_epoch: server.disconnect_epoch(),
            replicated_at: None,
            idle_max: server.settings.connection_idle_max,
            server,
            dispatcher,
            buffers,
        })
    }

    async fn run(&mut self) -> Closed {
        let closed = match self.run_until_closed().await {
            Ok(never) => match never {},
            Err(closed) => closed,
        };
        if closed.leaves_answers() {
            // Whatever becomes of this does not change why the connection ends.
            let _ = self.answer_what_was_taken().await;
        }
        if matches!(closed, Closed::Unauthenticated(_) | Closed::Session(_)) {
            self.server.authenticator.report_failure(&self.context, None, &closed);
        }
        if self.is_local {
            self.server.local.store_mute(&self.context);
        }
        if let Some(tls) = &mut self.tls {
            tls.close(&mut NonBlocking(&self.stream));
        } else if matches!(closed, Closed::Tls) {
            self.refuse_tls().await;
        }
        closed
    }

    fn protocol(&self) -> Protocol {
        self.server.listeners.of(&self.context).config.protocol
    }

    /// What came before the request that ends the connection was served, and its client is to know.
    async fn answer_what_was_taken(&mut self) -> Result<(), Closed> {
        self.wait_for_release().await?;
        self.flush().await
    }

    /// Closes without an answer, as Kafka does. After an alert a Java client would report failed authentication, and not retry.
    async fn refuse_tls(&mut self) {
        self.server.log_limiter.count(Event::Tls, || {
            warn!(peer = %self.context.peer,
                "this looks like TLS, but this port does not support TLS. Fix: set `security.protocol={}` in the client", self.protocol().name());
        });
        self.hang_up().await;
    }

    /// Ends this side of the connection, and hears nothing of what still comes until the peer ends his. Closed at once, the system would throw
    /// away answers that are on their way to him.
    async fn hang_up(&mut self) {
        if rustix::net::shutdown(&self.stream, Shutdown::Write).is_err() {
            return;
        }
        // So little need not be counted, though all connections may end at once.
        let mut unheard = vec![0; 1024];
        let until_ended = async { while self.stream.read(&mut unheard).await.is_ok_and(|count| count > 0) {} };
        // He may take no notice.
        let _ = tokio::time::timeout(STOP_PATIENCE, until_ended).await;
    }

    async fn run_until_closed(&mut self) -> Result<std::convert::Infallible, Closed> {
        let _admission;
        if self.protocol() != Protocol::Plaintext && !self.is_local {
            let login = Login { server: self.server, dispatcher: self.dispatcher, stream: &self.stream, tls: &mut self.tls, context: &mut self.context };
            _admission = Box::pin(login.run()).await?;
        }
        self.seat();
        loop {
            let frame_bytes = match self.serve_buffered().await? {
                Blocked::Bytes { frame_bytes } => frame_bytes,
                Blocked::Release => {
                    self.wait_for_release().await?;
                    continue;
                }
                Blocked::Muted => {
                    Box::pin(self.wait_while_muted()).await?;
                    continue;
                }
                Blocked::Room { bytes, store, log } => {
                    self.wait_for_room(bytes, store, log).await?;
                    continue;
                }
            };
            if self.disconnect_epoch != self.server.disconnect_epoch() {
                self.answer_what_was_taken().await?;
                if !self.replicated_at.is_some_and(|at| self.dispatcher.produce().stalled.is_recent(at)) {
                    self.hang_up().await;
                    return Err(Closed::NodeIsolated);
                }
                // Its partitions still commit, so no other node leads them.
                self.disconnect_epoch = self.server.disconnect_epoch();
            }
            if self.is_streaming() && self.read_again(frame_bytes).await? {
                continue;
            }
            self.settle();
            self.give_way().await;
            if self.wait().await? == Woken::Readable {
                self.read(frame_bytes).await?;
            }
        }
    }

    /// Lists the connection under its client.
    fn seat(&mut self) {
        let Caller::Client(principal) = &self.context.caller else { return };
        let sender = Sender { principal, address: self.context.peer.ip(), is_local: self.is_local };
        self.seated = Some(self.context.meter.seat(self.collector, &sender, self.stream.as_raw_fd(), &self.memory));
        if self.server.is_over_limit() {
            self.idle_max = self.idle_max.min(FIRST_REQUEST_WITHIN);
        }
    }

    /// Serves what is in the buffer, then sends what may leave.
    async fn serve_buffered(&mut self) -> Result<Blocked, Closed> {
        let blocked = loop {
            self.give_way().await;
            self.unpark()?;
            if let Step::Blocked(blocked) = self.serve_front().await? {
                break blocked;
            }
        };
        self.give_back_if_empty();
        self.unpark()?;
        self.flush().await?;
        Ok(blocked)
    }

    fn give_back_if_empty(&mut self) {
        if self.buffer.as_ref().is_some_and(ReadBuffer::is_empty) {
            let buffer = self.buffer.take().expect("just seen");
            self.buffers.give_back(buffer);
            self.memory.read_ahead.release();
        }
    }

    async fn serve_front(&mut self) -> Result<Step, Closed> {
        let Some(buffer) = &mut self.buffer else {
            return Ok(Step::Blocked(Blocked::Bytes { frame_bytes: None }));
        };
        if self.context.throttle.is_muted(self.now) && !buffer.is_empty() {
            return Ok(Step::Blocked(Blocked::Muted));
        }
        let limit = frame_limit(buffer, self.server.settings.request_bytes_max);
        let length = match buffer.front(limit) {
            Front::Frame(length) => length,
            Front::Partial { frame_bytes } => return Ok(Step::Blocked(Blocked::Bytes { frame_bytes })),
            Front::Refused { length } if length >> 16 == TLS_HANDSHAKE => return Err(Closed::Tls),
            Front::Refused { length } => return Err(Closed::FrameLength { length, limit }),
        };
        let frame = buffer.frame(length);
        if let Some(sasl) = self.context.sasl.as_ref().filter(|_| self.partial.is_none()) {
            sasl.admit(frame)?;
        }
        if self.context.meter.identify(frame) {
            self.idle_max = self.server.settings.connection_idle_max;
            if !self.is_local && !self.server.keeps(&self.context.meter) {
                return Err(Closed::Crowded);
            }
        }
        if !dispatch::is_produce(frame) {
            if !self.parked.is_empty() {
                return Ok(Step::Blocked(Blocked::Release));
            }
            let body = Bytes::copy_from_slice(frame);
            buffer.consume(length);
            self.give_back_if_empty();
            let (api_key, taken) = (api_key(&body), self.now);
            api_key.into_iter().for_each(|api_key| self.usage.on_request(api_key));
            let charged = self.server.quotas.header_to_charge(&body);
            let mut reply = self.serve(body).await;
            if let Some(header) = charged {
                reply = reply.map(|reply| self.server.quotas.charge(&self.context, &header, reply));
            }
            self.now = Instant::now();
            self.count(api_key, outcome(&self.context, &reply), taken);
            self.context.meter.on_request(length);
            self.push_reply(reply?);
            self.memory.on_served(self.output.memory_bytes());
            // A client that pipelines must take its answers: nothing piles up here.
            self.flush().await?;
            if self.context.sasl.as_ref().is_some_and(|sasl| sasl.session.has_failed()) {
                return Err(Closed::LoginRefused);
            }
            return Ok(Step::Served);
        }
        if self.parked.len() >= PARKED_MAX || self.parked_bytes.len() >= PARKED_BYTES_MAX {
            return Ok(Step::Blocked(Blocked::Release));
        }
        let partial = self.partial.take();
        if partial.is_none() {
            self.usage.on_request(ApiKey::Produce);
        }
        let taken = partial.as_ref().map_or(self.now, |partial| partial.since);
        let before = self.parked_bytes.len();
        let produced = produce::serve(self.dispatcher.produce(), self.dispatcher.thread(), &mut self.context, frame, &mut self.parked_bytes, &mut self.committed, partial).await;
        let outcome = outcome(&self.context, &produced);
        match produced {
            Ok(Produced::TakesLong(partial)) => {
                self.examine(partial, length).await?;
                return Ok(Step::Served);
            }
            Ok(Produced::Answered { position }) => {
                let bytes = self.parked_bytes.len() - before;
                self.parked.push_back(Parked::Encoded { position, bytes, outcome, taken });
                if let Some(position) = position {
                    self.dispatcher.thread().wake_at(position, &self.released);
                }
            }
            Ok(Produced::Committing(committing)) => {
                for position in committing.positions() {
                    self.dispatcher.thread().wake_at(position, &self.released);
                }
                self.parked.push_back(Parked::Committing { committing, taken });
            }
            Ok(Produced::NoAnswer) => self.dispatcher.thread().metrics().count_request(ApiKey::Produce, outcome, taken.elapsed()),
            Ok(Produced::NoRoom(partial, store, log)) => {
                self.partial = partial;
                return Ok(Step::Blocked(Blocked::Room { bytes: length, store, log }));
            }
            Err(error) => {
                self.dispatcher.thread().metrics().count_request(ApiKey::Produce, outcome, taken.elapsed());
                return Err(error.into());
            }
        }
        buffer.consume(length);
        self.give_back_if_empty();
        self.memory.frame.release();
        Ok(Step::Served)
    }

    /// Has another thread look into the produce request at the front, of so many bytes. Answers to those before it may leave meanwhile.
    async fn examine(&mut self, mut partial: Box<PartialProduce>, length: usize) -> Result<(), Closed> {
        let loan = self.buffer.as_mut().expect("the request lies there").lend(length);
        let mut examining = pin!(examiner::examine(self.dispatcher.produce(), loan, partial.answered()));
        let loan = loop {
            let commit_deadline = self.commit_deadline();
            tokio::select! {
                biased;
                (loan, examined) = &mut examining => {
                    partial.examined = examined;
                    break loan;
                }
                _ = self.released.notified(), if !self.parked.is_empty() => {}
                () = committed(self.committed.as_deref(), commit_deadline) => {}
            }
            self.unpark()?;
            self.flush().await?;
        };
        self.buffer.as_mut().expect("it was only lent").take_back(loan);
        self.partial = Some(partial);
        self.turn_began = Instant::now();
        Ok(())
    }

    /// A request that was taken at that time has been served.
    fn count(&self, api_key: Option<ApiKey>, outcome: Outcome, taken: Instant) {
        if let Some(api_key) = api_key {
            self.dispatcher.thread().metrics().count_request(api_key, outcome, self.now.duration_since(taken));
        }
    }

    /// Serves a request once there is memory for it. One that waits is told when the peer has gone.
    async fn serve(&mut self, body: Bytes) -> Result<Reply, Closed> {
        let gone = self.context.disconnect_signal();
        let (memory, dispatcher, context) = (&*self.memory, self.dispatcher, &mut self.context);
        let mut serving = pin!(async move {
            if let Some(api) = api_key(&body) {
                memory.admit(api, body.len()).await;
            }
            dispatch::serve(dispatcher, context, body).await
        });
        if let Poll::Ready(reply) = std::future::poll_fn(|context| Poll::Ready(serving.as_mut().poll(context))).await {
            return Ok(reply?);
        }
        shrink(&mut self.buffer, self.buffers, memory);
        let stopping = &mut self.stopping;
        let mut stops_without_memory = pin!(async {
            let _ = stopping.wait_for(|stopping| *stopping).await;
            // It needs no waker: only `serving` begins a wait, and this is polled right after it.
            std::future::poll_fn(|_| if memory.is_waiting() { Poll::Ready(()) } else { Poll::Pending }).await;
        });
        loop {
            tokio::select! {
                biased;
                reply = &mut serving => return Ok(reply?),
                () = &mut stops_without_memory => return Err(Closed::NodeStops),
                () = end_of_stream(&self.stream), if !gone.is_set() => gone.set(),
            }
        }
    }

    fn push_reply(&mut self, reply: Reply) {
        match reply {
            Reply::Bytes(bytes) => self.output.push(Run::Bytes(bytes)),
            Reply::Runs(runs) => runs.into_iter().for_each(|run| self.output.push(run)),
        }
    }

    /// Moves the answers whose records are safe to the output.
    fn unpark(&mut self) -> Result<(), Closed> {
        let mut answer_bytes = 0;
        let mut now = None;
        while let Some(parked) = self.parked.front_mut() {
            let (is_decided, position) = match parked {
                Parked::Encoded { position, .. } => (true, *position),
                Parked::Committing { committing, .. } => {
                    (committing.is_decided(&self.dispatcher.produce().stalled), committing.position())
                }
            };
            if !is_decided || !position.is_none_or(|position| self.dispatcher.thread().reached(position)) {
                break;
            }
            let now = *now.get_or_insert_with(Instant::now);
            match self.parked.pop_front().expect("just seen") {
                Parked::Encoded { bytes, outcome, taken, .. } => {
                    answer_bytes += bytes;
                    self.dispatcher.thread().metrics().count_request(ApiKey::Produce, outcome, now.duration_since(taken));
                }
                Parked::Committing { committing, taken } => {
                    self.push_parked(std::mem::take(&mut answer_bytes));
                    self.replicated_at = committing.has_succeeded().then_some(now);
                    let mut answer = BytesMut::new();
                    committing.encode(self.dispatcher.produce(), &self.context, &mut answer).map_err(BadRequest::from)?;
                    self.output.push(Run::Bytes(answer.freeze()));
                    self.dispatcher.thread().metrics().count_request(ApiKey::Produce, self.context.outcome(), now.duration_since(taken));
                }
            }
        }
        self.push_parked(answer_bytes);
        Ok(())
    }

    fn push_parked(&mut self, answer_bytes: usize) {
        if answer_bytes > 0 {
            self.output.push(Run::Bytes(self.parked_bytes.split_to(answer_bytes).freeze()));
        }
    }

    /// When the first answer that waits for other nodes has to leave, if it is the next one.
    fn commit_deadline(&self) -> Option<Instant> {
        match self.parked.front()? {
            Parked::Encoded { .. } => None,
            Parked::Committing { committing, .. } => committing.deadline(),
        }
    }

    async fn wait_for_release(&mut self) -> Result<(), Closed> {
        while !self.parked.is_empty() {
            self.unpark()?;
            self.flush().await?;
            if !self.parked.is_empty() {
                let deadline = self.commit_deadline();
                let stops = tokio::select! {
                    _ = self.released.notified() => false,
                    () = committed(self.committed.as_deref(), deadline) => false,
                    _ = self.stopping.wait_for(|stopping| *stopping) => true,
                };
                if stops {
                    return Err(self.stop().await);
                }
            }
        }
        Ok(())
    }

    async fn wait_for_room(&mut self, bytes: usize, store: StoreIndex, log: LogId) -> Result<(), Closed> {
        self.wait_for_release().await?;
        self.settle();
        let store = Arc::clone(self.dispatcher.thread().store(store));
        tokio::select! {
            () = store.wait_for_room(log, bytes) => Ok(()),
            _ = self.stopping.wait_for(|stopping| *stopping) => Err(Closed::NodeStops),
        }
    }

    /// Sends the responses to earlier requests, then reads nothing until the throttle time has passed.
    async fn wait_while_muted(&mut self) -> Result<(), Closed> {
        self.wait_for_release().await?;
        self.settle();
        let (stream, gone) = (&self.stream, self.context.disconnect_signal());
        // The requests of a client that has gone are still served afterwards: they may carry records.
        let watching = async {
            end_of_stream(stream).await;
            gone.set();
            std::future::pending::<Closed>().await
        };
        tokio::select! {
            closed = watching => Err(closed),
            () = self.server.quotas.unmuted(&self.context.throttle) => Ok(()),
            _ = self.stopping.wait_for(|stopping| *stopping) => Err(Closed::NodeStops),
            () = tokio::time::sleep(self.idle_max) => Err(Closed::Idle),
            () = self.memory.frame.until_needed(self.now + REQUEST_PAUSE_MAX) => Err(Closed::StalledRequest),
        }
    }

    /// Until there is something to read or to send.
    async fn wait(&mut self) -> Result<Woken, Closed> {
        let began = Instant::now();
        let deadline = began + self.idle_max;
        let commit_deadline = self.commit_deadline();
        let stalls_at = (began + REQUEST_PAUSE_MAX).min(self.frame_reserved_at + TRANSFER_MAX);
        let woken = tokio::select! {
            biased;
            // Before all else: a peer that never pauses must not keep the node from stopping.
            _ = self.stopping.wait_for(|stopping| *stopping) => Woken::Stopping,
            _ = self.released.notified(), if !self.parked.is_empty() => Woken::Released,
            () = committed(self.committed.as_deref(), commit_deadline) => Woken::Released,
            ready = tls::readable(&self.stream, self.tls.as_deref()) => ready.map(|()| Woken::Readable)?,
            () = tokio::time::sleep_until(deadline) => return Err(Closed::Idle),
            () = self.memory.frame.until_needed(stalls_at) => return Err(Closed::StalledRequest),
        };
        self.turn_began = Instant::now();
        self.turn_bytes = 0;
        match woken {
            Woken::Stopping => Err(self.stop().await),
            woken => Ok(woken),
        }
    }

    /// Lets others of its thread run, if it has run for long.
    async fn give_way(&mut self) {
        self.now = Instant::now();
        if self.now.duration_since(self.turn_began) >= TURN {
            self.end_turn().await;
        }
    }

    async fn end_turn(&mut self) {
        tokio::task::yield_now().await;
        self.begin_turn();
    }

    fn begin_turn(&mut self) {
        self.now = Instant::now();
        self.turn_began = self.now;
    }

    /// Sends what is in the output, waiting for the peer while it takes any of it.
    async fn flush(&mut self) -> Result<(), Closed> {
        let output_bytes = self.output.bytes();
        sharing::note_response(output_bytes, self.now);
        self.context.meter.on_sent(output_bytes);
        let (bytes, tls) = (sharing::portion_bytes(self.now), self.tls.as_deref_mut());
        let mut end = self.output.write_up_to(bytes, &self.stream, tls)?;
        if end == WriteEnd::Done {
            self.memory.response.release();
            return Ok(());
        }
        // The responses to produce requests count from here on.
        self.memory.on_unsent(self.output.memory_bytes());
        let began = Instant::now();
        let patience_ends = began + OUTPUT_PATIENCE;
        let mut detached = false;
        loop {
            if !detached && Instant::now() >= patience_ends {
                detached = true;
                self.output.detach();
            }
            self.wait_for_reader(began, (!detached).then_some(patience_ends)).await?;
            match end {
                // The other connections have run during the wait.
                WriteEnd::SocketFull => self.begin_turn(),
                _ => self.end_turn().await,
            }
            let (bytes, tls) = (sharing::portion_bytes(self.now), self.tls.as_deref_mut());
            end = match self.now < began + CACHED_FOR {
                true => self.output.write_up_to(bytes, &self.stream, tls)?,
                false => Box::pin(self.output.reload_and_write(bytes, &self.stream, tls)).await?,
            };
            if end == WriteEnd::Done {
                self.memory.response.release();
                return Ok(());
            }
        }
    }

    /// Until the peer takes more, or until `deadline`. The output has waited `since` then.
    async fn wait_for_reader(&mut self, since: Instant, deadline: Option<Instant>) -> Result<(), Closed> {
        let (stopping, stop_deadline) = (&mut self.stopping, &mut self.stop_deadline);
        let stop_patience_ends = async move {
            let _ = stopping.wait_for(|stopping| *stopping).await;
            let deadline = stop_deadline.get_or_insert_with(|| Instant::now() + STOP_PATIENCE);
            tokio::time::sleep_until(*deadline).await;
        };
        let began = Instant::now();
        let idle_deadline = began + self.idle_max;
        let stalls_at = (began + RESPONSE_PAUSE_MAX).min(since + TRANSFER_MAX);
        tokio::select! {
            biased;
            () = stop_patience_ends => Err(Closed::NodeStops),
            ready = self.stream.writable() => Ok(ready?),
            () = tokio::time::sleep_until(deadline.map_or(idle_deadline, |deadline| deadline.min(idle_deadline))) => {
                if Instant::now() >= idle_deadline { Err(Closed::NotReading) } else { Ok(()) }
            }
            () = self.memory.response.until_needed(stalls_at) => Err(Closed::StalledResponse),
            () = self.memory.frame.until_needed(stalls_at) => Err(Closed::StalledResponse),
        }
    }

    /// Answers what was taken, then ends.
    async fn stop(&mut self) -> Closed {
        for parked in &mut self.parked {
            let position = match parked {
                Parked::Encoded { position, .. } => *position,
                Parked::Committing { committing, .. } => {
                    committing.give_up();
                    committing.position()
                }
            };
            if let Some(position) = position
                && self.dispatcher.thread().until(position).await.is_err()
            {
                return Closed::NodeStops;
            }
        }
        if let Err(closed) = self.unpark() {
            return closed;
        }
        self.flush().await.err().unwrap_or(Closed::NodeStops)
    }

    /// Gives back the memory that the connection does not need while it waits for its peer, or for the disk.
    fn settle(&mut self) {
        self.give_back_if_empty();
        shrink(&mut self.buffer, self.buffers, &self.memory);
    }

    /// Reads once.
    async fn read(&mut self, frame_bytes: Option<usize>) -> Result<(), Closed> {
        self.prepare_buffer(frame_bytes).await?;
        if self.tls.is_some() {
            return self.read_encrypted().await.map(drop);
        }
        let mut target = ReadBuf::new(self.buffer.as_mut().expect("just prepared").spare());
        let stream = &mut self.stream;
        let polled = std::future::poll_fn(|context| match Pin::new(&mut *stream).poll_read(context, &mut target) {
            // Readiness was stale: that is no reason to wait here, where parked answers are not heard.
            Poll::Pending => Poll::Ready(None),
            Poll::Ready(result) => Poll::Ready(Some(result)),
        });
        let Some(result) = polled.await else { return Ok(()) };
        result?;
        let count = target.filled().len();
        self.take_in(count).await
    }

    /// True if more may have come since the last read, and this turn has room for it.
    fn is_streaming(&self) -> bool {
        self.last_read_bytes >= STREAMING_BYTES && self.turn_bytes < TURN_BYTES
    }

    /// Reads what came meanwhile; false if nothing did. Past the runtime, which takes a short read as the end of what is
    /// there: whatever comes after this look is an event to it again.
    async fn read_again(&mut self, frame_bytes: Option<usize>) -> Result<bool, Closed> {
        self.last_read_bytes = 0;
        self.prepare_buffer(frame_bytes).await?;
        if self.tls.is_some() {
            return self.read_encrypted().await;
        }
        let spare = self.buffer.as_mut().expect("just prepared").spare();
        match rustix::net::recv(&self.stream, spare, RecvFlags::DONTWAIT) {
            Ok((count, _)) => self.take_in(count).await.map(|()| true),
            Err(rustix::io::Errno::AGAIN | rustix::io::Errno::INTR) => {
                self.give_back_if_empty();
                Ok(false)
            }
            Err(error) => Err(Closed::Io(error.into())),
        }
    }

    /// Reads once into the prepared buffer; false if no whole TLS record has come.
    async fn read_encrypted(&mut self) -> Result<bool, Closed> {
        // Waiting for readiness alone never yields to the other tasks of this thread.
        tokio::task::consume_budget().await;
        let (tls, buffer) = self.tls.as_mut().zip(self.buffer.as_mut()).expect("the caller has both");
        let Some(count) = tls::try_read(&self.stream, tls, buffer.spare())? else {
            self.give_back_if_empty();
            return Ok(false);
        };
        self.take_in(count).await.map(|()| true)
    }

    /// Provides a buffer with room for a read. A large request that gets no memory waits here, and its rest in the socket.
    async fn prepare_buffer(&mut self, frame_bytes: Option<usize>) -> Result<(), Closed> {
        if self.memory.frame.bytes() > 0 {
            return Ok(());
        }
        let has_room = self.buffer.as_ref().is_none_or(|buffer| buffer.waiting_bytes() < BUFFER_BYTES);
        if has_room && self.memory.read_ahead.try_resize(BUFFER_BYTES) {
            self.buffers.resize(self.buffer.get_or_insert_default(), BUFFER_BYTES);
            return Ok(());
        }
        let capacity = frame_bytes.unwrap_or(0).max(SMALL_REQUEST_BYTES);
        if capacity > SMALL_REQUEST_BYTES && !self.memory.frame.try_resize(capacity) {
            Box::pin(self.wait_for_frame_memory(capacity)).await?;
        }
        self.frame_reserved_at = Instant::now();
        self.buffers.resize(self.buffer.get_or_insert_default(), capacity);
        self.memory.read_ahead.release();
        Ok(())
    }

    async fn wait_for_frame_memory(&mut self, bytes: usize) -> Result<(), Closed> {
        // The client may need the responses to its earlier requests before it sends more.
        self.wait_for_release().await?;
        tokio::select! {
            () = self.memory.frame.resize(bytes) => {}
            _ = self.stopping.wait_for(|stopping| *stopping) => return Err(Closed::NodeStops),
        }
        self.begin_turn();
        Ok(())
    }

    /// Counts what a read put into the buffer; nothing is the end of what the peer sends.
    async fn take_in(&mut self, count: usize) -> Result<(), Closed> {
        if count == 0 {
            // Who only ended its own side still wants to know what became of its records.
            self.wait_for_release().await?;
            return Err(Closed::ByClient);
        }
        self.buffer.as_mut().expect("it was read into").filled(count);
        self.last_read_bytes = count;
        self.turn_bytes += count;
        Ok(())
    }
}

#[derive(PartialEq, Eq)]
enum Woken {
    Readable,
    Released,
    Stopping,
}

/// Returns when something may have become of records that are to be committed, or at `deadline`; never where the next answer
/// does not wait for that.
async fn committed(waiter: Option<&Waiter>, deadline: Option<Instant>) {
    match waiter.zip(deadline) {
        None => std::future::pending().await,
        Some((waiter, deadline)) => tokio::select! {
            () = waiter.notified() => {}
            () = tokio::time::sleep_until(deadline) => {}
        },
    }
}

/// Makes a buffer that reads ahead no larger than its bytes need, and its reservation too.
fn shrink(buffer: &mut Option<ReadBuffer>, buffers: &BufferPool, memory: &ConnectionMemory) {
    if let Some(buffer) = buffer.as_mut().filter(|_| memory.read_ahead.bytes() > 0) {
        buffers.shrink(buffer);
        memory.read_ahead.set(buffer.capacity());
    }
}

/// Which API a request is for.
fn api_key(body: &Bytes) -> Option<ApiKey> {
    body.first_chunk().and_then(|key| ApiKey::from_code(i16::from_be_bytes(*key)))
}

/// What became of a request that was served just now.
fn outcome<T, E>(context: &ConnectionContext, served: &Result<T, E>) -> Outcome {
    let answered = context.outcome();
    if served.is_ok() { answered } else { Outcome::Closed }
}

/// The longest frame that may stand at the front: only records may take all of socket.request.max.bytes.
fn frame_limit(buffer: &ReadBuffer, request_bytes_max: usize) -> usize {
    let api_key = buffer.api_key().and_then(ApiKey::from_code);
    api_key.map_or(request_bytes_max, |api_key| api_key.max_request_bytes(request_bytes_max))
}
