//! The connections to other members: one task for each, which connects, sends what the Raft member says, and begins anew when the
//! connection breaks. What cannot be sent is dropped: the Raft group says it again.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_consensus::Message;
use chronik_runtime::config::{ClusterConfig, Dns, HostPort};
use chronik_runtime::task::spawn_local;
use chronik_security::nodes::Transport;
use chronik_state::ids::BrokerId;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use tracing::{debug, info};

use super::service::{MESSAGE_BYTES_MAX, PeerClient};
use super::transport::{Endpoint, endpoint};
use crate::cluster::events::{Denied, Event};
use crate::cluster::{Cluster, Member, rpc_timeout};
use crate::dns;
use crate::messages::{
    IntroduceRequest, Levels, RaftRequest, RaftResponse, Sender, SnapshotRequest, VERSION, not_understood,
};

/// Messages that wait for a member; one that does not take them has to be told again anyway.
const MESSAGES_MAX: usize = 256;
/// Messages that leave together.
const BATCH_MAX: usize = 64;
const UNKNOWN_SENDERS_MAX: usize = 32;
/// The link to an unknown sender is closed after this time without a message.
const UNKNOWN_SENDER_KEPT: Duration = Duration::from_secs(10);
/// Longer than any search: its sender has a deadline of its own.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(90);
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// All connections of this node to others.
#[derive(Default)]
pub(crate) struct Links {
    by_member: BTreeMap<u64, Link>,
    /// Senders that the metadata of this node does not name. One of them may be the leader that has the rest of the metadata.
    unknown_senders: BTreeMap<u64, (Member, Instant)>,
}

struct Link {
    member: Member,
    messages: mpsc::Sender<Message>,
    /// For requests; connects when it is first used, and again when it broke.
    channel: Rc<RefCell<Channel>>,
    /// For those of clients, of which there may be any number: the node's own are not to stand behind them.
    of_clients: Rc<RefCell<Channel>>,
    /// For searches, which take long and have large answers.
    of_searches: Rc<RefCell<Channel>>,
    is_up: Rc<Cell<bool>>,
    task: JoinHandle<()>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Links {
    /// Connects to members that are new or have moved, and lets go of those that are gone.
    pub(crate) fn update(&mut self, transport: &Arc<Transport>, cluster: &Cluster, config: &ClusterConfig, own: &Option<Sender>, levels: Levels) {
        let rpc_timeout = rpc_timeout(config);
        let mut members = cluster.members.read().clone();
        self.unknown_senders.retain(|id, (_, heard)| !members.contains_key(id) && heard.elapsed() < UNKNOWN_SENDER_KEPT);
        members.extend(self.unknown_senders.iter().map(|(id, (member, _))| (*id, member.clone())));
        self.by_member.retain(|id, link| members.get(id) == Some(&link.member));
        for (id, member) in members {
            if id == cluster.raft_id || self.by_member.contains_key(&id) {
                continue;
            }
            let listed: Vec<_> = std::iter::once(&member.raft).chain(&member.also).cloned().collect();
            let Some(first) = listed.iter().find_map(|address| endpoint(transport, address)) else { continue };
            let (messages, receiver) = mpsc::channel(MESSAGES_MAX);
            let connect = || Rc::new(RefCell::new(first.clone().timeout(rpc_timeout).connect_lazy()));
            let (channel, of_clients, of_searches) = (connect(), connect(), connect());
            let is_up = Rc::new(Cell::new(false));
            let way = Rc::new(Way {
                is_up: Rc::clone(&is_up),
                channel: Rc::clone(&channel),
                of_clients: Rc::clone(&of_clients),
                of_searches: Rc::clone(&of_searches),
                rpc_timeout,
                id,
                node_id: member.node_id,
                listed,
                dns: config.dns.clone(),
                events: cluster.events.clone(),
                transport: Arc::clone(transport),
                cluster_id: cluster.cluster_id.clone(),
                own: own.clone(),
                levels,
                refusal_told: Cell::default(),
            });
            let task = spawn_local(keep_connected(way, receiver));
            self.by_member.insert(id, Link { member, messages, channel, of_clients, of_searches, is_up, task });
        }
    }

    /// Notes a message of an unknown sender. Returns true if [`Links::update`] has a link to make.
    pub(crate) fn note_unknown_sender(&mut self, id: u64, Sender { node_id, raft }: Sender) -> bool {
        let has_room = self.unknown_senders.len() < UNKNOWN_SENDERS_MAX || self.unknown_senders.contains_key(&id);
        let Some(port) = u16::try_from(raft.port).ok().filter(|_| has_room) else { return false };
        let member = Member { node_id, raft: HostPort { host: raft.host, port }, also: None };
        self.unknown_senders.insert(id, (member, Instant::now())).is_none()
    }

    fn of_known_members(&self) -> impl Iterator<Item = &Link> {
        self.by_member.iter().filter(|(id, _)| !self.unknown_senders.contains_key(id)).map(|(_, link)| link)
    }

    /// Hands a message to its member's connection, or gives it back if there is none, or it is behind.
    pub(crate) fn send(&self, message: Message) -> Result<(), Box<Message>> {
        let Some(link) = self.by_member.get(&message.to) else { return Err(Box::new(message)) };
        link.messages.try_send(message).map_err(|refused| Box::new(refused.into_inner()))
    }

    /// Members to which there is no connection now.
    pub(crate) fn away(&self) -> Vec<BrokerId> {
        let mut away: Vec<_> = self.of_known_members().filter(|link| !link.is_up.get()).map(|link| link.member.node_id).collect();
        away.sort_unstable();
        away
    }

    /// Returns whether the connected `voters`, with this node if it is one, are no majority.
    pub(crate) fn lacks_majority(&self, own: u64, voters: &[u64]) -> bool {
        let is_up = |id: &&u64| **id == own || self.by_member.get(id).is_some_and(|link| link.is_up.get());
        2 * voters.iter().filter(is_up).count() <= voters.len()
    }

    /// A client for requests to a member.
    pub(crate) fn client(&self, id: u64) -> Option<PeerClient<Channel>> {
        self.by_member.get(&id).map(|link| client(link.channel.borrow().clone()))
    }

    /// One for requests that come from clients.
    pub(crate) fn client_for_clients(&self, id: u64) -> Option<PeerClient<Channel>> {
        self.by_member.get(&id).map(|link| client(link.of_clients.borrow().clone()))
    }

    /// The same for a node to which there is a connection now.
    pub(crate) fn client_of_node(&self, node_id: BrokerId) -> Option<PeerClient<Channel>> {
        let link = self.of_known_members().find(|link| link.member.node_id == node_id && link.is_up.get())?;
        Some(client(link.of_clients.borrow().clone()))
    }

    /// As [`Links::client_of_node`], on the connection for searches.
    pub(crate) fn client_for_searches(&self, node_id: BrokerId) -> Option<PeerClient<Channel>> {
        let link = self.of_known_members().find(|link| link.member.node_id == node_id && link.is_up.get())?;
        Some(client(link.of_searches.borrow().clone()))
    }
}

pub(crate) fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX)
}

struct Way {
    id: u64,
    is_up: Rc<Cell<bool>>,
    /// For requests: they go where the messages go.
    channel: Rc<RefCell<Channel>>,
    of_clients: Rc<RefCell<Channel>>,
    of_searches: Rc<RefCell<Channel>>,
    rpc_timeout: Duration,
    node_id: i32,
    /// Where it may be; at least one of them is an address.
    listed: Vec<HostPort>,
    /// Who knows better.
    dns: Option<Dns>,
    events: mpsc::UnboundedSender<Event>,
    transport: Arc<Transport>,
    cluster_id: String,
    own: Option<Sender>,
    levels: Levels,
    /// It was said once that somebody there does not listen to this node.
    refusal_told: Cell<bool>,
}

async fn keep_connected(way: Rc<Way>, messages: mpsc::Receiver<Message>) {
    let mut queue = Queue { way: Rc::clone(&way), messages };
    let mut pause = PAUSE_MIN;
    let mut was_connected = true;
    let (mut at, mut refused_in_turn) = (0, 0);
    loop {
        let endpoints = way.endpoints().await;
        let endpoint = &endpoints[at % endpoints.len()];
        match way.connect(endpoint).await {
            Ok(channel) => {
                if !std::mem::replace(&mut was_connected, true) {
                    info!(node = way.node_id, "connected to node");
                }
                pause = PAUSE_MIN;
                refused_in_turn = 0;
                for requests in [&way.channel, &way.of_clients] {
                    requests.replace(endpoint.clone().timeout(way.rpc_timeout).connect_lazy());
                }
                way.of_searches.replace(endpoint.clone().timeout(SEARCH_TIMEOUT).connect_lazy());
                way.is_up.set(true);
                let connected_at = Instant::now();
                if pump(&way, channel, &mut queue.messages).await == Pumped::Elsewhere {
                    at += 1;
                }
                way.is_up.set(false);
                way.tell(Event::LinkDown { id: way.id, refused: false });
                if endpoints.len() > 1 || connected_at.elapsed() < PAUSE_MIN {
                    // An address that refuses the stream, as a node with an empty directory does, must not keep this thread busy.
                    tokio::time::sleep(PAUSE_MIN).await;
                }
            }
            Err(error) => {
                at += 1;
                refused_in_turn = if is_refused(error.as_ref()) { refused_in_turn + 1 } else { 0 };
                if std::mem::take(&mut was_connected) {
                    info!(node = way.node_id, address = %endpoint.uri(), "connection failed: {}", root(error.as_ref()));
                }
                // Its process has ended only if it is refused wherever it may be.
                way.tell(Event::LinkDown { id: way.id, refused: refused_in_turn >= endpoints.len() });
                // Half of it by chance, so that nodes do not keep step.
                let chance = u64::from(chronik_runtime::ids::random_id()[0]);
                tokio::time::sleep(pause / 2 + pause / 2 * chance as u32 / 255).await;
                pause = (pause * 2).min(PAUSE_MAX);
                // They are old by now.
                while let Ok(message) = queue.messages.try_recv() {
                    way.drop_message(&message);
                }
            }
        }
    }
}

impl Way {
    /// Where it may be now; never empty.
    async fn endpoints(&self) -> Vec<Endpoint> {
        let places = dns::addresses(self.dns.as_ref(), self.node_id, dns::RAFT, &self.listed).await;
        places.iter().filter_map(|address| endpoint(&self.transport, address)).collect()
    }

    /// Connects. What DNS says may be the address of another by now, or of every node: messages and requests would go there, and the node count
    /// as up, until one of them is turned away. So whoever is there says first who it is.
    async fn connect(&self, endpoint: &Endpoint) -> Result<Channel, Box<dyn Error>> {
        let channel = endpoint.connect().await?;
        if self.dns.is_some() {
            let request = IntroduceRequest { version: VERSION, ..IntroduceRequest::default() };
            let answer = timeout(self.rpc_timeout, client(channel.clone()).introduce(request)).await??.into_inner();
            if let Some(text) = not_understood(answer.version) {
                return Err(text.into());
            }
            let node_id = answer.from.ok_or("the node at this address does not tell its ID")?.node_id;
            if node_id != self.node_id || answer.cluster_id != self.cluster_id {
                return Err(format!("this address belongs to node {node_id} of cluster {:?}", answer.cluster_id).into());
            }
        }
        Ok(channel)
    }

    /// Whether somebody else may be where it is looked for.
    fn is_unsure(&self) -> bool {
        self.listed.len() > 1 || self.dns.is_some()
    }

    fn tell(&self, event: Event) {
        // Nobody listens on a node that stops.
        let _ = self.events.send(event);
    }

    fn ended(&self, ended: Result<Response<RaftResponse>, Status>) -> Pumped {
        match ended {
            Err(status) if status.code() == Code::NotFound => return Pumped::Elsewhere,
            // Of a second address that need not be this member's.
            Err(status) if denied(&status).is_some() && self.is_unsure() => {
                if !self.refusal_told.replace(true) {
                    info!(node = self.node_id, "the node at this address rejects the connection: {}", status.message());
                }
                return Pumped::Elsewhere;
            }
            Err(status) if let Some(because) = denied(&status) => {
                self.tell(Event::Denied { id: self.id, because, why: status.message().to_owned() });
            }
            other => debug!(node = self.node_id, ended = ?other, "the stream of Raft messages ended"),
        }
        Pumped::Broken
    }

    /// A message will not be sent. Of a snapshot the Raft group has to hear: it sends that member nothing else until then.
    fn drop_message(&self, message: &Message) {
        if carries_snapshot(message) {
            self.tell(Event::SnapshotSent { id: self.id, arrived: false });
        }
    }
}

/// Messages that were still waiting when their link was replaced.
struct Queue {
    way: Rc<Way>,
    messages: mpsc::Receiver<Message>,
}

impl Drop for Queue {
    fn drop(&mut self) {
        self.messages.close();
        while let Ok(message) = self.messages.try_recv() {
            self.way.drop_message(&message);
        }
    }
}

/// Whether it is about a snapshot.
pub(crate) fn carries_snapshot(message: &Message) -> bool {
    message.snapshot.as_ref().is_some_and(|snapshot| snapshot.metadata.is_some())
}

/// How a connection ended.
#[derive(PartialEq)]
enum Pumped {
    Broken,
    /// Somebody else is there.
    Elsewhere,
}

/// Sends messages until the connection breaks.
async fn pump(way: &Rc<Way>, channel: Channel, messages: &mut mpsc::Receiver<Message>) -> Pumped {
    let (batches, stream) = mpsc::channel(4);
    let mut stream_client = client(channel.clone());
    let mut stream = std::pin::pin!(stream_client.raft(ReceiverStream::new(stream)));
    loop {
        let first = tokio::select! {
            ended = &mut stream => return way.ended(ended),
            first = messages.recv() => first,
        };
        // The sender is gone when the link is.
        let Some(first) = first else { return Pumped::Broken };
        let mut batch = Vec::new();
        let mut next = Some(first);
        while let Some(message) = next {
            if carries_snapshot(&message) {
                spawn_local(send_snapshot(Rc::clone(way), channel.clone(), message));
            } else {
                batch.push(message);
            }
            next = if batch.len() < BATCH_MAX { messages.try_recv().ok() } else { None };
        }
        let request = RaftRequest { version: VERSION, messages: batch, cluster_id: way.cluster_id.clone(), levels: Some(way.levels), sender: way.own.clone() };
        tokio::select! {
            ended = &mut stream => return way.ended(ended),
            sent = batches.send(request) => if sent.is_err() { return Pumped::Broken },
        }
    }
}

async fn send_snapshot(way: Rc<Way>, channel: Channel, message: Message) {
    let request = SnapshotRequest { version: VERSION, message: Some(message), cluster_id: way.cluster_id.clone(), stored: None };
    let mut client = client(channel);
    let through_store = match super::snapshots::by_reference(&way.events, &request).await {
        Some(reference) => client.snapshot(reference).await.is_ok(),
        None => false,
    };
    let arrived = through_store || client.snapshot(request).await.is_ok();
    info!(node = way.node_id, arrived, through_store, "metadata snapshot sent");
    way.tell(Event::SnapshotSent { id: way.id, arrived });
}

fn denied(status: &Status) -> Option<Denied> {
    match status.code() {
        Code::PermissionDenied => Some(Denied::OtherCluster),
        Code::FailedPrecondition => Some(Denied::OtherVersion),
        _ => None,
    }
}

/// Nobody listens at the address: the process is gone, not the way to it.
fn is_refused(error: &(dyn Error + 'static)) -> bool {
    let mut cause = Some(error);
    while let Some(error) = cause {
        if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            return true;
        }
        cause = error.source();
    }
    false
}

fn root(error: &(dyn Error + 'static)) -> String {
    let mut innermost = error;
    while let Some(cause) = innermost.source() {
        innermost = cause;
    }
    innermost.to_string()
}

#[cfg(test)]
mod tests {
    use arc_swap::ArcSwap;
    use chronik_state::metadata::Image;
    use chronik_state::metadata::record::Record;

    use crate::messages::{HeartbeatRequest, IntroduceResponse, Introduction, RegisterRequest};
    use super::super::service::{self, Service};
    use super::*;

    /// raft-rs sends a member to which a snapshot is on its way nothing else until it hears what became of it.
    #[tokio::test]
    async fn of_a_snapshot_that_is_dropped_the_group_hears() {
        let (events, mut told) = mpsc::unbounded_channel();
        let way = Rc::new(way(events, &[1]));
        let (sender, messages) = mpsc::channel(2);
        let snapshot = Message { snapshot: Some(snapshot()), ..Message::default() };
        sender.try_send(Message::default()).unwrap();
        sender.try_send(snapshot).unwrap();
        drop(Queue { way, messages });
        assert!(matches!(told.try_recv(), Ok(Event::SnapshotSent { id: 7, arrived: false })));
        assert!(told.try_recv().is_err(), "of other messages nobody has to hear");
    }

    /// It said where it was, has moved, and this node hears of what it said only now: it is looked for where the operator says as well.
    #[tokio::test]
    async fn a_member_is_looked_for_wherever_it_may_be() {
        let nobody = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (events, mut told) = mpsc::unbounded_channel();
        let way = Rc::new(way(events, &[nobody, listener.local_addr().unwrap().port()]));
        let (_sender, messages) = mpsc::channel(2);
        let local = tokio::task::LocalSet::new();
        let link = local.spawn_local(keep_connected(Rc::clone(&way), messages));
        let (_peer, _) = local.run_until(listener.accept()).await.unwrap();
        local.run_until(async { while !way.is_up.get() { tokio::task::yield_now().await } }).await;
        assert!(matches!(told.try_recv(), Ok(Event::LinkDown { id: 7, refused: false })), "refused at one of two places is not gone");
        link.abort();
    }

    /// Of the addresses of a service most are those of others.
    #[tokio::test]
    async fn who_is_found_where_another_was_looked_for_is_not_taken_for_it() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let (events, mut asked) = mpsc::unbounded_channel();
        let service = Service { events, raft: mpsc::channel(1).0, cluster_id: String::new(), raft_id: 9, known: Default::default() };
        let (said, local) = (Rc::new(Cell::new(3)), tokio::task::LocalSet::new());
        let node_id = Rc::clone(&said);
        local.spawn_local(async move {
            while let Some(Event::Introduce(call)) = asked.recv().await {
                let from = Some(Introduction { node_id: node_id.get(), ..Introduction::default() });
                let _ = call.answer.send(IntroduceResponse { version: VERSION, from, ..IntroduceResponse::default() });
            }
        });
        local.spawn_local(service::serve(service, Arc::default(), listener, std::future::pending()));
        // Nobody listens where the list has it.
        let listed = vec![HostPort { host: "127.0.0.2".to_owned(), port }];
        let dns = Some(dns::tests::knowing([127, 0, 0, 1]).await);
        let way = Rc::new(Way { listed, dns, ..way(mpsc::unbounded_channel().0, &[port]) });
        let (_sender, messages) = mpsc::channel(2);
        local.spawn_local(keep_connected(Rc::clone(&way), messages));
        let is_up = || async { while !way.is_up.get() { tokio::time::sleep(Duration::from_millis(1)).await } };
        let taken = local.run_until(tokio::time::timeout(Duration::from_millis(500), is_up())).await;
        assert!(taken.is_err(), "node 3 is not node 2");
        said.set(2);
        local.run_until(tokio::time::timeout(Duration::from_secs(20), is_up())).await.expect("now it is there");
    }

    /// Either node's people read what both speak.
    #[tokio::test]
    async fn who_speaks_another_version_is_not_listened_to() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = HostPort { host: "127.0.0.1".to_owned(), port: listener.local_addr().unwrap().port() };
        let (raft, mut heard) = mpsc::channel(1);
        let service = Service { events: mpsc::unbounded_channel().0, raft, cluster_id: "c".to_owned(), raft_id: 7, known: Default::default() };
        let serving = tokio::spawn(service::serve(service, Arc::default(), listener, std::future::pending()));
        let mut peer = client(endpoint(&Arc::default(), &address).unwrap().connect_lazy());
        let batch = |version| RaftRequest { version, messages: vec![Message { to: 7, ..Message::default() }], sender: None, cluster_id: "c".to_owned(), levels: None };

        let refused = peer.raft(tokio_stream::once(batch(VERSION + 1))).await.unwrap_err();
        assert!(matches!(denied(&refused), Some(Denied::OtherVersion)));
        for version in [VERSION, VERSION + 1] {
            assert!(refused.message().contains(&format!("version {version}")), "{refused}");
        }
        let heartbeat = HeartbeatRequest { version: VERSION + 1, ..HeartbeatRequest::default() };
        assert_eq!(peer.heartbeat(heartbeat).await.unwrap_err().code(), Code::FailedPrecondition);
        let foreign = HeartbeatRequest { version: VERSION, cluster_id: Some("d".to_owned()), ..HeartbeatRequest::default() };
        assert_eq!(peer.heartbeat(foreign).await.unwrap_err().code(), Code::PermissionDenied, "no refusal that stops the sender");
        assert!(heard.try_recv().is_err(), "nothing of it was taken");

        peer.raft(tokio_stream::once(batch(VERSION))).await.unwrap();
        assert_eq!(heard.recv().await.unwrap().len(), 1);
        serving.abort();
    }

    /// Such a node could not read what it is sent, and writes what others would misread.
    #[tokio::test]
    async fn a_node_that_does_not_understand_the_finalized_level_is_refused() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = HostPort { host: "127.0.0.1".to_owned(), port: listener.local_addr().unwrap().port() };
        let (raft, mut heard) = mpsc::channel(1);
        let mut image = Image::default();
        image.apply(&Record::of_version(1));
        let known = Arc::new(ArcSwap::from_pointee(image));
        let service = Service { events: mpsc::unbounded_channel().0, raft, cluster_id: "c".to_owned(), raft_id: 7, known };
        let serving = tokio::spawn(service::serve(service, Arc::default(), listener, std::future::pending()));
        let mut peer = client(endpoint(&Arc::default(), &address).unwrap().connect_lazy());
        let batch = |levels| RaftRequest { version: VERSION, messages: vec![Message { to: 7, ..Message::default() }], sender: None, cluster_id: "c".to_owned(), levels };

        let refused = peer.raft(tokio_stream::once(batch(None))).await.unwrap_err();
        assert!(matches!(denied(&refused), Some(Denied::OtherVersion)), "it ends, and says why");
        let program = "0.1.9".to_owned();
        let register = RegisterRequest { version: VERSION, from: Some(Introduction { program, ..Introduction::default() }), ..RegisterRequest::default() };
        let refused = peer.register(register).await.unwrap_err();
        for part in ["finalized chronik.version 1", "chronik-server 0.1.9", "cluster downgrade --level 0"] {
            assert!(refused.message().contains(part), "{refused}");
        }
        assert!(heard.try_recv().is_err(), "nothing of it was taken");

        peer.raft(tokio_stream::once(batch(Some(Levels::OURS)))).await.unwrap();
        assert_eq!(heard.recv().await.unwrap().len(), 1);
        serving.abort();
    }

    fn way(events: mpsc::UnboundedSender<Event>, ports: &[u16]) -> Way {
        let address = |port: &u16| HostPort { host: "127.0.0.1".to_owned(), port: *port };
        let listed: Vec<_> = ports.iter().map(address).collect();
        let channel = Rc::new(RefCell::new(endpoint(&Arc::default(), &listed[0]).unwrap().connect_lazy()));
        let rpc_timeout = Duration::from_secs(1);
        Way { id: 7, is_up: Rc::default(), of_clients: Rc::clone(&channel), of_searches: Rc::clone(&channel), channel, rpc_timeout, node_id: 2, listed, dns: None, own: None, levels: Levels::OURS, events, transport: Arc::default(), cluster_id: String::new(), refusal_told: Cell::default() }
    }

    fn snapshot() -> chronik_consensus::Snapshot {
        chronik_consensus::Snapshot { metadata: Some(Default::default()), ..Default::default() }
    }
}
