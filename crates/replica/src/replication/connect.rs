//! Connections between nodes are made and remade: every node dials every other one, and proves who it is by a hello.
//!
//! The hellos of the first lane agree on the number of lanes. Each further lane is dialled, and dialled again, by its own thread.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use chronik_controller::dns;
use chronik_runtime::config::{Dns, HostPort};
use chronik_runtime::ids::random_id;
use chronik_runtime::task::spawn_local;
use chronik_security::nodes::{Incoming, NodeStream};
use chronik_state::ids::BrokerId;
use chronik_state::partition::lanes::{Lane, agreed_count};
use chronik_wire::members::UnreachableNode;
use futures_util::future::try_join_all;
use prost::Message as _;
use thiserror::Error;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use super::channel::{Channel, Direction};
use super::frame::{Damaged, Hello, Message, StripePlace};
use super::guide::{self, Parted};
use super::receiver;
use super::requests::{self, Opening};
use super::stripes::Striped;
use super::thread::Hub;
use super::window::Window;

/// How long a connection may take to be made, and then to say who it is.
pub(super) const HANDSHAKE_MAX: Duration = Duration::from_secs(5);
/// Connections that have not said yet who they are, at one time; a further one is closed at once.
pub(super) const UNKNOWN_MAX: usize = 64;
/// Between two attempts: doubled after each, and never the same for two nodes.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The pauses before this attempt come to about a second.
const FAILED_WORTH_A_WORD: u32 = 5;

/// Why nothing came of a connection.
#[derive(Debug, Error)]
enum Refused {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the handshake did not finish within {HANDSHAKE_MAX:?}")]
    Slow,
    #[error("{0}")]
    Damaged(#[from] Damaged),
    #[error("the first message is not a hello")]
    NoHello,
    #[error("the other node belongs to cluster {0:?}")]
    OtherCluster(String),
    #[error("the message is from node {from}, and is meant for node {to}")]
    OtherNode { from: BrokerId, to: BrokerId },
    #[error("the message is from incarnation {said} of node {id}, but the current one is {known}")]
    Incarnation { id: BrokerId, said: i64, known: i64 },
    #[error("node {0} is unknown")]
    Unknown(BrokerId),
    #[error("this node is not registered yet")]
    Unregistered,
    #[error("the nodes have not agreed on this number of connections")]
    Lanes,
    #[error("{0}")]
    Guide(#[from] Parted),
}

impl Refused {
    /// The metadata has not come to one of the two yet.
    fn passes(&self) -> bool {
        matches!(self, Refused::Incarnation { .. } | Refused::Unregistered | Refused::Lanes)
    }
}

/// The task that keeps a connection to one node. Dropped, it ends, and the connection with it.
pub(super) struct Dialling {
    address: HostPort,
    hurry: Rc<Notify>,
    task: JoinHandle<()>,
}

impl Dialling {
    pub(super) fn begin(hub: &Rc<Hub>, id: BrokerId, address: HostPort) -> Self {
        let hurry = Rc::new(Notify::new());
        let task = spawn_local(dial_for_ever(Rc::clone(hub), id, address.clone(), Rc::clone(&hurry)));
        Dialling { address, hurry, task }
    }

    pub(super) fn address(&self) -> &HostPort {
        &self.address
    }

    /// Something is new of that node: it may be there again.
    pub(super) fn hurry(&self) {
        self.hurry.notify_one();
    }
}

impl Drop for Dialling {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Who knows where the others are.
fn asked(hub: &Hub) -> Option<&Dns> {
    hub.config.cluster.as_ref()?.dns.as_ref()
}

async fn dial_for_ever(hub: Rc<Hub>, id: BrokerId, address: HostPort, hurry: Rc<Notify>) {
    let mut pause = Pause::new();
    let mut at = 0;
    let observations = &hub.replication.observations;
    loop {
        let places = dns::addresses(asked(&hub), id, dns::WAL, std::slice::from_ref(&address)).await;
        let (listed, address) = (&address, &places[at % places.len()]);
        let broker_epoch = hub.peers().others.get(&id).map_or(-1, |peer| peer.broker_epoch);
        let (window, offer) = (hub.window(id), hub.offer(id));
        match timeout(HANDSHAKE_MAX, dial_all(&hub, id, address, window, offer)).await.unwrap_or(Err(Refused::Slow)) {
            Ok((streams, hello)) => {
                if hub.index == 0 {
                    hub.replication.agree_on_lanes(id, hello.broker_epoch, Direction::Leads, hello.lane.count);
                }
                hub.refresh_peers();
                let channel = Channel::new(id, hello.broker_epoch, Direction::Leads, hello.lane, window);
                // The metadata may have changed during the handshake.
                if hub.outdated(&channel).is_none() && hub.offer(id) == offer {
                    if hub.index == 0 {
                        info!(node = id, lanes = hello.lane.count, "connected to node {id} to replicate this node's partitions");
                    }
                    pause = Pause::new();
                    observations.clear_failure(id, hub.index);
                    hub.dialled(&channel);
                    serve(&hub, &channel, streams).await;
                }
            }
            Err(refused) => {
                at += 1;
                let listed = listed.to_string();
                observations.on_dial_failed(hub.index, broker_epoch, UnreachableNode { id, address: listed, reason: refused.to_string() });
                match pause.is_worth_a_word() && observations.is_first_failure(id, hub.index) {
                    true => info!(node = id, host = %address.host, port = address.port, "cannot connect to node {id}: {refused}"),
                    false => debug!(node = id, "cannot connect to node {id}: {refused}"),
                }
            }
        }
        tokio::select! {
            () = tokio::time::sleep(pause.next()) => {}
            // A node that has just registered refuses the first attempt if it has not applied that yet.
            () = hurry.notified() => pause.next = PAUSE_MIN,
        }
    }
}

/// Opens the connections of one stream, and returns them with the hello of the other node.
async fn dial_all(hub: &Hub, id: BrokerId, address: &HostPort, window: Window, offer: Option<Lane>) -> Result<(Vec<NodeStream>, Hello), Refused> {
    let offer = offer.ok_or(Refused::Lanes)?;
    let (stream, count) = (u128::from_le_bytes(random_id()) as u64, window.stripes() as u8);
    let places = (0..count).map(|index| (count > 1).then_some(StripePlace { stream, index, count }));
    let dialled = try_join_all(places.map(|place| dial(hub, id, address, offer, place))).await?;
    let hello = dialled[0].1.clone();
    Ok((dialled.into_iter().map(|(stream, _)| stream).collect(), hello))
}

async fn dial(hub: &Hub, id: BrokerId, address: &HostPort, offer: Lane, place: Option<StripePlace>) -> Result<(NodeStream, Hello), Refused> {
    let mut stream = hub.transport.connect(&address.host, address.port).await?;
    say_hello(hub, id, offer, place, &mut stream).await?;
    let hello = hear_hello(&mut stream).await?;
    check(hub, &hello)?;
    if hello.from != id {
        return Err(Refused::OtherNode { from: hello.from, to: hello.to });
    }
    if hello.lane.index != offer.index || hello.lane.count > offer.count {
        return Err(Refused::Lanes);
    }
    Ok((stream, hello))
}

/// Takes connections of other nodes until the task is ended.
pub(super) async fn accept(hub: Rc<Hub>, listener: std::net::TcpListener) {
    let mut listener = match Incoming::new(&hub.transport, listener) {
        Ok(listener) => listener,
        Err(error) => {
            return hub
                .shutdown
                .fail(&format_args!("the listener for other nodes could not be registered with its thread: {error}"));
        }
    };
    let unknown = Rc::new(Cell::new(0));
    loop {
        match listener.accept().await {
            Ok(stream) if unknown.get() < UNKNOWN_MAX => {
                unknown.set(unknown.get() + 1);
                spawn_local(welcome(Rc::clone(&hub), stream, Rc::clone(&unknown)));
            }
            Ok(stream) => {
                warn!(peer = %stream.peer(), limit = UNKNOWN_MAX, "connection closed: too many connections that have not sent a hello")
            }
            Err(error) => {
                warn!(%error, "a connection from another node could not be accepted");
                tokio::time::sleep(PAUSE_MIN).await;
            }
        }
    }
}

async fn welcome(hub: Rc<Hub>, mut stream: NodeStream, unknown: Rc<Cell<usize>>) {
    let peer = stream.peer();
    let known = timeout(HANDSHAKE_MAX, answer_first(&hub, &mut stream)).await.unwrap_or(Err(Refused::Slow));
    unknown.set(unknown.get() - 1);
    match known {
        Ok(First::Guide(frame)) => receiver::follow(&hub, stream, peer, &frame).await,
        Ok(First::Requests(opening)) => requests::accept(&hub, stream, &opening).await,
        Ok(First::Hello(hello, place)) => {
            let Some(streams) = complete(&hub, (hello.from, hello.lane.index), place, stream) else { return };
            debug!(%peer, node = hello.from, lane = hello.lane.index, "node {} replicates its partitions to this node", hello.from);
            match hello.lane.index {
                0 => follow(hub, AcceptedLane { hello, streams }).await,
                // If that thread does not take the lane, the leader dials it again.
                index => _ = hub.inboxes[usize::from(index)].try_send(AcceptedLane { hello, streams }),
            }
        }
        // Everybody comes up at once, and each hears of the others a moment later.
        Err(refused) if refused.passes() => debug!(%peer, "connection rejected: {refused}"),
        // By DNS a node that is away is looked for at all addresses, over and over.
        Err(refused @ Refused::OtherNode { .. }) if asked(&hub).is_some() => debug!(%peer, "connection rejected: {refused}"),
        Err(refused) => info!(%peer, "connection rejected: {refused}"),
    }
}

/// A lane after its hellos.
pub(super) struct AcceptedLane {
    hello: Hello,
    streams: Vec<NodeStream>,
}

/// Serves the lanes that the first thread accepts for this one.
pub(super) async fn adopt_lanes(hub: Rc<Hub>, mut inbox: mpsc::Receiver<AcceptedLane>) {
    while let Some(mut lane) = inbox.recv().await {
        match lane.streams.iter_mut().try_for_each(NodeStream::move_to_this_thread) {
            Ok(()) => drop(spawn_local(follow(Rc::clone(&hub), lane))),
            Err(error) => warn!(%error, "a connection from another node could not be accepted"),
        }
    }
}

async fn follow(hub: Rc<Hub>, AcceptedLane { hello, streams }: AcceptedLane) {
    hub.refresh_peers();
    let channel = Channel::new(hello.from, hello.broker_epoch, Direction::Follows, hello.lane, hub.window(hello.from));
    if hub.outdated(&channel).is_none() {
        hub.accepted(&channel);
        serve(&hub, &channel, streams).await;
    }
}

/// The connections of a lane's latest stream, until all of them have arrived.
#[derive(Default)]
pub(super) struct Arrivals {
    stream: u64,
    connections: Vec<Option<NodeStream>>,
}

/// Returns all connections of a stream, once this one is the last.
fn complete(hub: &Hub, from: (BrokerId, u8), place: Option<StripePlace>, connection: NodeStream) -> Option<Vec<NodeStream>> {
    let Some(StripePlace { stream, index, count }) = place else { return Some(vec![connection]) };
    let mut all = hub.arrivals.borrow_mut();
    let arrivals = all.entry(from).or_default();
    if (arrivals.stream, arrivals.connections.len()) != (stream, count.into()) {
        *arrivals = Arrivals { stream, connections: (0..count).map(|_| None).collect() };
    }
    arrivals.connections[usize::from(index)] = Some(connection);
    if arrivals.connections.iter().any(Option::is_none) {
        return None;
    }
    all.remove(&from)?.connections.into_iter().collect()
}

async fn serve(hub: &Rc<Hub>, channel: &Rc<Channel>, streams: Vec<NodeStream>) {
    /// However it ends: the task may be dropped.
    struct Serving<'a>(&'a Rc<Hub>, &'a Rc<Channel>);
    impl Drop for Serving<'_> {
        fn drop(&mut self) {
            if std::thread::panicking() {
                // The task's panic would be nobody's, and the connection made again, and again.
                self.0.shutdown.fail(&"replication with another node panicked; this is a bug, and the lines above show where");
            }
            self.0.ended(self.1);
        }
    }
    let _serving = Serving(hub, channel);
    let ended = match <[NodeStream; 1]>::try_from(streams) {
        Ok([stream]) => channel.serve(hub, stream).await,
        Err(streams) => channel.serve(hub, Striped::new(streams)).await,
    };
    let peer = channel.peer;
    match ended.is_expected() {
        true => debug!(node = peer, "the connection to node {peer} ended: {ended}"),
        false => warn!(node = peer, lane = channel.lane.index, "the connection to node {peer} was closed: {ended}"),
    }
}

/// What a connection begins with.
enum First {
    /// Of a leader that has records, and has been answered.
    Hello(Hello, Option<StripePlace>),
    /// Of one that leads everything, and looks for its follower.
    Guide(Vec<u8>),
    /// A connection for Kafka requests.
    Requests(Opening),
}

async fn answer_first(hub: &Hub, stream: &mut NodeStream) -> Result<First, Refused> {
    // Of a stranger nothing long is read.
    let frame = guide::hear(stream, 0, HANDSHAKE_MAX).await?;
    let (hello, place) = match guide::decode(&frame)? {
        Message::Hello(hello) => (hello, None),
        Message::Stripe(place, hello) => (hello, Some(place)),
        Message::Guide(_) => return Ok(First::Guide(frame)),
        Message::Requests(body) => return check_opening(hub, body).map(First::Requests),
        _ => return Err(Refused::NoHello),
    };
    note_other_cluster(hub, &hello, stream.peer());
    check(hub, &hello)?;
    let lane = agree(hub, &hello)?;
    say_hello(hub, hello.from, lane, None, stream).await?;
    Ok(First::Hello(Hello { lane, ..hello }, place))
}

/// Returns the lane with which this node answers a leader's hello.
fn agree(hub: &Hub, hello: &Hello) -> Result<Lane, Refused> {
    if hello.lane.index == 0 {
        let count = agreed_count(hub.replication.thread_count(), hello.lane.count);
        hub.replication.agree_on_lanes(hello.from, hello.broker_epoch, Direction::Follows, count);
        return Ok(Lane { index: 0, count });
    }
    let agreed = hub.replication.peers.lock().others.get(&hello.from).and_then(|peer| peer.lane_count(Direction::Follows));
    (agreed == Some(hello.lane.count)).then_some(hello.lane).ok_or(Refused::Lanes)
}

/// A cluster that expects its own member of this number here shares addresses with this one, and so perhaps clients.
fn note_other_cluster(hub: &Hub, hello: &Hello, peer: std::net::SocketAddr) {
    if hello.cluster_id != hub.cluster_id
        && hello.to == hub.config.node_id
        && hub.config.cluster.is_some()
        && hub.replication.observations.on_foreign(&hello.cluster_id, hello.from, peer.ip())
    {
        warn!(
            %peer, node = hello.from, cluster_id = ?hello.cluster_id,
            "a node of another cluster takes this node for its member: clients may reach either cluster. To see both: \
             chronik-server cluster status"
        );
    }
}

async fn say_hello(hub: &Hub, to: BrokerId, lane: Lane, place: Option<StripePlace>, stream: &mut NodeStream) -> Result<(), Refused> {
    let hello = {
        let peers = hub.peers();
        let broker_epoch = peers.own_epoch.ok_or(Refused::Unregistered)?;
        Hello { cluster_id: peers.cluster_id.clone(), from: hub.config.node_id, to, broker_epoch, lane }
    };
    let message = match place {
        Some(place) => Message::Stripe(place, hello),
        None => Message::Hello(hello),
    };
    Ok(guide::say_bytes(stream, &message).await?)
}

async fn hear_hello(stream: &mut NodeStream) -> Result<Hello, Refused> {
    let frame = guide::hear(stream, 0, HANDSHAKE_MAX).await?;
    match guide::decode(&frame)? {
        Message::Hello(hello) => Ok(hello),
        _ => Err(Refused::NoHello),
    }
}

/// Is the other side who it says it is, as far as is known here, and does it mean this node? An incarnation that is not known here yet
/// is refused like one that is over: it comes again, and by then the metadata will have it.
fn check(hub: &Hub, hello: &Hello) -> Result<(), Refused> {
    let peers = hub.peers();
    if peers.own_epoch.is_none() {
        return Err(Refused::Unregistered);
    }
    if hello.cluster_id != peers.cluster_id {
        return Err(Refused::OtherCluster(hello.cluster_id.clone()));
    }
    if hello.to != hub.config.node_id {
        return Err(Refused::OtherNode { from: hello.from, to: hello.to });
    }
    let known = peers.others.get(&hello.from).ok_or(Refused::Unknown(hello.from))?.broker_epoch;
    if hello.broker_epoch != known {
        return Err(Refused::Incarnation { id: hello.from, said: hello.broker_epoch, known });
    }
    Ok(())
}

fn check_opening(hub: &Hub, body: &[u8]) -> Result<Opening, Refused> {
    let opening = Opening::decode(body).map_err(Parted::from)?;
    let peers = hub.peers();
    // A new follower has no metadata yet.
    let cluster_id = if peers.cluster_id.is_empty() { &hub.cluster_id } else { &peers.cluster_id };
    if opening.cluster_id != *cluster_id {
        return Err(Refused::OtherCluster(opening.cluster_id));
    }
    if opening.to != hub.config.node_id {
        return Err(Refused::OtherNode { from: opening.from, to: opening.to });
    }
    Ok(opening)
}

/// The time between two attempts.
pub(super) struct Pause {
    next: Duration,
    failed: u32,
}

impl Pause {
    pub(super) fn new() -> Self {
        Pause { next: PAUSE_MIN, failed: 0 }
    }

    /// Once, after about a second: nodes that come up together refuse each other for a moment.
    pub(super) fn is_worth_a_word(&self) -> bool {
        self.failed == FAILED_WORTH_A_WORD
    }

    /// Between half of it and all of it.
    pub(super) fn next(&mut self) -> Duration {
        let pause = self.next;
        self.failed = self.failed.saturating_add(1);
        self.next = (pause * 2).min(PAUSE_MAX);
        let chance = f64::from(random_id()[0]) / 255.0;
        pause.mul_f64(0.5 + chance / 2.0)
    }
}
