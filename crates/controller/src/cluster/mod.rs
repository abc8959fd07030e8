//! The state that the threads of a node share about its cluster. A single node has none.

mod contacts;
pub mod disk;
pub(crate) mod events;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use chronik_consensus::{Membership, Message, Role, Standing};
use chronik_runtime::config::{ClusterConfig, HostPort};
use chronik_runtime::metrics::Elections;
use chronik_state::health::Shortage;
use chronik_state::ids::{BrokerId, LogId, Offset};
use chronik_state::metadata::fitness::DamagedReplicas;
use chronik_state::metadata::members::raft_id;
use chronik_state::metadata::{Image, LastRun};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tracing::info;

use crate::endpoints::RAFT_ENDPOINT;
use crate::messages::{
    CommittedOffsets, ForwardRequest, ForwardResponse, GroupLagsRequest, GroupLagsResponse, VERSION,
};
use contacts::{Contact, Contacts};
use events::Event;
use sessions::Sessions;

/// How long a response waits until every unfenced broker has applied its change.
const SEEN_WITHIN: Duration = Duration::from_millis(1000);

/// This node's view of its cluster: the members, the metadata leader, the brokers' sessions, and the control thread's queue.
pub struct Cluster {
    pub cluster_id: String,
    /// Fresh at every start of the process.
    pub incarnation_id: [u8; 16],
    pub raft_id: u64,
    /// The id of this node's data directory.
    pub directory_id: [u8; 16],
    /// The way in which the previous process of this node ended.
    pub last_run: LastRun,
    /// The first offset of the metadata log that was not there when this process began.
    first_offset: Offset,
    /// The configured addresses of the nodes.
    pub peers: BTreeMap<BrokerId, HostPort>,
    pub(crate) events: mpsc::UnboundedSender<Event>,
    pub(crate) inbox: Mutex<Option<Inbox>>,
    /// The other members, by their ids in the Raft group.
    pub members: RwLock<BTreeMap<u64, Member>>,
    /// All that is committed and applied, also before this node shows it to anyone: what it decides for others upon.
    pub known: Arc<ArcSwap<Image>>,
    /// The voters and learners of the Raft group, as far as this node has applied them.
    quorum: ArcSwap<Membership>,
    /// The Raft id of the metadata leader, as far as this node knows.
    pub leader: watch::Sender<Option<u64>>,
    /// True once the node is registered and knows what the cluster knows.
    joined: watch::Sender<bool>,
    /// A signal has asked the node of a StatefulSet to stop.
    pub(crate) is_asked_to_stop: watch::Sender<bool>,
    /// The node may do so: its pod was not scaled away.
    pub(crate) is_released: watch::Sender<bool>,
    /// The brokers' sessions, on the metadata leader.
    pub sessions: Mutex<Sessions>,
    /// A heartbeat came.
    pub heard: Notify,
    /// Which other members this node hears itself.
    pub(crate) contacts: Mutex<Contacts>,
    /// Nodes whose disks have too little free space to take records, as the metadata leader says.
    pub(crate) shortages: Mutex<BTreeMap<BrokerId, Shortage>>,
    /// The replicas of this node that may have records which the object store has lost, once the metadata leader has named them.
    pub last_copies: watch::Sender<Option<BTreeSet<LogId>>>,
    /// More of the metadata has been applied here.
    pub(crate) applied: watch::Sender<u64>,
    /// Counts how often no metadata leader answered for so long that this node disconnected its clients (ADR 0024).
    /// A connection that was accepted at a lower count closes.
    pub isolations: AtomicU32,
    /// No metadata leader has answered since the last of these disconnections.
    pub is_isolated: AtomicBool,
    /// The changes of the metadata leader, and the times without one.
    pub elections: Elections,
    /// The state of this node's disk: answering or hanging.
    pub disk: Arc<disk::DiskState>,
}

/// The initial inputs of the control thread.
pub(crate) struct Inbox {
    pub(crate) events: mpsc::UnboundedReceiver<Event>,
    pub(crate) outbox: mpsc::UnboundedReceiver<Message>,
    pub listener: TcpListener,
}

/// Another member of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub node_id: BrokerId,
    pub raft: HostPort,
    /// Where it may be as well: what it said of itself and what the operator says can differ, and either may be the older.
    pub(crate) also: Option<HostPort>,
}

/// A request to the metadata leader has no answer.
#[derive(Debug)]
pub struct Unanswered;

impl Cluster {
    /// Creates the view of a node that has not registered yet. `first_offset` is the end of the metadata log at the start.
    /// `outbox` has the Raft member's messages to other nodes, and `listener` accepts their connections.
    #[expect(clippy::too_many_arguments, reason = "each is a different fact that the start has found")]
    pub fn new(
        cluster_id: String,
        directory_id: [u8; 16],
        last_run: LastRun,
        first_offset: Offset,
        peers: BTreeMap<BrokerId, HostPort>,
        members: BTreeMap<u64, Member>,
        outbox: mpsc::UnboundedReceiver<Message>,
        listener: TcpListener,
    ) -> Self {
        let (events, receiver) = mpsc::unbounded_channel();
        Cluster {
            cluster_id,
            incarnation_id: chronik_runtime::ids::random_id(),
            raft_id: raft_id(directory_id),
            directory_id,
            last_run,
            first_offset,
            peers,
            events,
            inbox: Mutex::new(Some(Inbox { events: receiver, outbox, listener })),
            members: RwLock::new(members),
            known: Arc::default(),
            quorum: ArcSwap::default(),
            leader: watch::Sender::new(None),
            joined: watch::Sender::new(false),
            sessions: Mutex::default(),
            heard: Notify::new(),
            contacts: Mutex::new(Contacts::since(Instant::now())),
            is_asked_to_stop: watch::Sender::new(false),
            is_released: watch::Sender::new(false),
            shortages: Mutex::default(),
            last_copies: watch::Sender::new(None),
            applied: watch::Sender::new(0),
            isolations: AtomicU32::new(0),
            is_isolated: false.into(),
            elections: Elections::default(),
            disk: Arc::default(),
        }
    }

    /// The brokers that the metadata knows, as members of the Raft group.
    fn on_brokers(&self, image: &Image) {
        let members = image.brokers().filter_map(|broker| {
            let endpoint = broker.endpoints.iter().find(|endpoint| endpoint.name == RAFT_ENDPOINT)?;
            let recorded = HostPort { host: endpoint.host.clone(), port: endpoint.port };
            // A node's registered address holds; but of one that has not registered since this process began, what the
            // operator says now: nodes that have all moved would look for each other where nobody is.
            // What was in the log at the start is of an earlier run, also where it is applied only now: an epoch is an offset there.
            let is_old = broker.epoch < self.first_offset;
            let said = self.peers.get(&broker.id).filter(|said| **said != recorded).cloned();
            // Which is newer cannot always be told: of what others knew at the start, and this node hears only now, both are tried.
            let (raft, also) = match said {
                Some(said) if is_old => (said, Some(recorded)),
                said => (recorded, said),
            };
            Some((broker.raft_id()?, Member { node_id: broker.id, raft, also }))
        });
        let members: BTreeMap<_, _> = members.collect();
        // Nobody is known before the first word of the others; then what was heard at the founding holds.
        if !members.is_empty() {
            *self.members.write() = members;
        }
    }

    /// All that is committed and applied, also before this node shows it to anyone: what it decides for others upon.
    pub fn known(&self) -> Arc<Image> {
        self.known.load_full()
    }

    /// Returns the voters and learners of the Raft group.
    pub fn quorum(&self) -> Arc<Membership> {
        self.quorum.load_full()
    }

    /// Notes the members after an entry was applied.
    pub(crate) fn set_quorum(&self, quorum: Membership) {
        self.quorum.store(Arc::new(quorum));
    }

    /// Returns whether a Raft message of the member came within `within`.
    pub(crate) fn has_heard(&self, member: u64, within: Duration) -> bool {
        self.contacts.lock().has_heard(member, within, Instant::now())
    }

    /// The node's number of a member.
    pub(crate) fn node_of(&self, raft_id: u64) -> Option<BrokerId> {
        self.members.read().get(&raft_id).map(|member| member.node_id)
    }

    /// On the metadata leader: returns the age of the broker's last heartbeat.
    pub fn heard_ms_ago(&self, broker: BrokerId) -> Option<i64> {
        let heard = self.sessions.lock().heard_at(broker)?;
        i64::try_from(heard.elapsed().as_millis()).ok()
    }

    /// Returns the hang of another broker, as that broker reports it.
    pub fn silence(&self, broker: BrokerId) -> Option<disk::Silence> {
        let sessions = self.sessions.lock();
        let since = sessions.disk_silent_since(broker, Instant::now())?;
        let silent_ms = u64::try_from(since.elapsed().as_millis()).ok()?;
        Some(disk::Silence { silent_ms, is_thread: sessions.hanging_threads.contains(&broker) })
    }

    /// Returns this node's own contact with the member that has this data directory.
    pub fn contact(&self, directory_id: [u8; 16], patience: Duration) -> Contact {
        self.contacts.lock().contact(raft_id(directory_id), patience, Instant::now())
    }

    /// Returns for how long this node has known no metadata leader; `None` while it knows one.
    pub fn leaderless(&self) -> Option<Duration> {
        self.contacts.lock().leaderless(Instant::now())
    }

    /// Returns the broker's lack of disk space, as the metadata leader reports it.
    pub fn shortage(&self, broker: BrokerId) -> Option<Shortage> {
        self.shortages.lock().get(&broker).copied()
    }

    /// Returns whether this node is the metadata leader, as far as it knows. It is not while its disk hangs.
    pub fn leads(&self) -> bool {
        *self.leader.borrow() == Some(self.raft_id) && !self.disk.hangs()
    }

    /// Returns the metadata leader, as far as this node knows.
    pub fn metadata_leader(&self, own_id: BrokerId) -> Option<BrokerId> {
        let leader = (*self.leader.borrow())?;
        if leader == self.raft_id { Some(own_id) } else { self.node_of(leader) }
    }

    /// Returns a receiver that changes to true once this node has applied its own registration.
    pub fn joined(&self) -> watch::Receiver<bool> {
        self.joined.subscribe()
    }

    /// Notes that this node has applied its own registration.
    pub(crate) fn set_joined(&self) {
        self.joined.send_replace(true);
    }

    /// More has been applied.
    pub(crate) fn has_applied(&self, index: u64) {
        self.applied.send_if_modified(|known| {
            let more = index > *known;
            *known = index.max(*known);
            more
        });
    }

    /// Sends the next heartbeat early, because it has a change to report.
    pub fn hurry_heartbeat(&self) {
        self.applied.send_modify(|_| {});
    }

    /// Returns once this node has applied `index`, or it takes too long.
    pub(crate) async fn until_applied(&self, index: u64, patience: Duration) {
        let mut applied = self.applied.subscribe();
        // Late is not wrong: the answer that waits for this is true already.
        let _ = tokio::time::timeout(patience, applied.wait_for(|known| *known >= index)).await;
    }

    /// Returns once the node of a StatefulSet may stop. If its pod was scaled away, its removal stops it instead.
    pub async fn until_released(&self) {
        self.is_asked_to_stop.send_replace(true);
        // The sender lives as long as `self`.
        let _ = self.is_released.subscribe().wait_for(|is_released| *is_released).await;
    }

    /// Runs a controlled shutdown: returns once other nodes have this node's leaderships, or after the timeout.
    pub async fn leave(&self) {
        let (tell, told) = oneshot::channel();
        if self.events.send(Event::Leave { tell }).is_ok() {
            // The control thread has ended if there is no answer.
            let _ = told.await;
        }
    }

    /// Sends a client's request to the metadata leader, from any thread.
    pub async fn forward(&self, request: ForwardRequest) -> Result<ForwardResponse, Unanswered> {
        let (tell, told) = oneshot::channel();
        self.events.send(Event::Forward { request, tell }).map_err(|_| Unanswered)?;
        told.await.map_err(|_| Unanswered)
    }

    /// A block of producer ids from the metadata leader, from any thread.
    pub(crate) async fn allocate_producer_ids(&self) -> Result<chronik_state::metadata::ProducerIdBlock, Unanswered> {
        let (tell, told) = oneshot::channel();
        self.events.send(Event::Allocate { tell }).map_err(|_| Unanswered)?;
        told.await.map_err(|_| Unanswered)
    }

    /// Asks `leader` from any thread. The receiver ends without a value if there is no answer.
    pub fn ask_group_lags(
        &self,
        leader: BrokerId,
        topics: Vec<CommittedOffsets>,
    ) -> oneshot::Receiver<GroupLagsResponse> {
        let (tell, told) = oneshot::channel();
        let request = GroupLagsRequest { version: VERSION, topics };
        // The control thread has ended if the event cannot be sent, and `tell` is gone with it.
        let _ = self.events.send(Event::AskGroupLags { leader, request, tell });
        told
    }

    /// Returns the damaged replicas if every active node has reported to this metadata leader, or else the first that has not.
    pub(crate) fn reported_damage(&self) -> Result<DamagedReplicas, BrokerId> {
        let (image, sessions, now) = (self.known(), self.sessions.lock(), Instant::now());
        let conditions = &sessions.survey.conditions;
        let silent = conditions.unreported(&image).find(|id| sessions.disk_silent_since(*id, now).is_none());
        silent.map_or_else(|| Ok(conditions.damaged().clone()), Err)
    }

    /// Returns once every unfenced broker has applied `index`, or after a second.
    pub async fn until_applied_by_all(&self, own_id: BrokerId, index: u64) {
        let seen = async {
            loop {
                let heard = self.heard.notified();
                let mut heard = std::pin::pin!(heard);
                // Before looking: a heartbeat in between must not be missed.
                heard.as_mut().enable();
                if self.sessions.lock().all_applied(&self.known(), own_id, index) {
                    return;
                }
                heard.await;
            }
        };
        // One that is slow to hear does not hold up the answer for ever: what it answers is old, as it may be of any node.
        let _ = tokio::time::timeout(SEEN_WITHIN, seen).await;
    }

    /// Records the state of the Raft member, after each of its events.
    ///
    /// A leader that has not yet applied what came before it counts as none: it would tell brokers that it does not know them.
    pub fn observe(&self, standing: Standing, decides: bool, applied_index: u64) {
        let leader = if standing.role == Role::Leader { decides.then_some(self.raft_id) } else { standing.leader };
        let changed = self.leader.send_if_modified(|known| {
            let changed = *known != leader;
            *known = leader;
            changed
        });
        if changed {
            self.contacts.lock().led(leader.is_some(), Instant::now());
            self.elections.count_change(leader.is_some());
            match leader.map(|id| (id, self.node_of(id))) {
                Some((id, _)) if id == self.raft_id => info!(term = standing.term, "this node is the metadata leader"),
                Some((_, Some(node))) => info!(term = standing.term, node, "another node is the metadata leader"),
                Some((id, None)) => info!(term = standing.term, id, "another node is the metadata leader"),
                None => info!(term = standing.term, "there is no metadata leader"),
            }
        }
        if standing.role == Role::Leader {
            self.sessions.lock().begin(standing.term);
        }
        self.has_applied(applied_index);
    }

    /// More is known; `brokers_changed`: of brokers too.
    pub fn on_image(&self, image: &Image, brokers_changed: bool) {
        self.known.store(Arc::new(image.clone()));
        if !brokers_changed {
            return;
        }
        self.on_brokers(image);
        // Nobody listens on a node that stops.
        let _ = self.events.send(Event::BrokersChanged);
    }
}

/// How long a request between nodes may take.
pub(crate) fn rpc_timeout(config: &ClusterConfig) -> Duration {
    Duration::from_millis(config.rpc_timeout_ms)
}
