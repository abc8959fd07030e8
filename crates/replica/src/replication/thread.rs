//! The thread that replicates: it knows which channel leads to whom, and hands each the partitions that have something for it.

use std::cell::{Cell, RefCell};
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_runtime::config::{ClusterConfig, Config};
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::task::spawn_local;
use chronik_security::nodes::Transport;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::hearing::Hearing;
use chronik_wire::members::{FollowerDelay, RoundTrip};
use rustc_hash::FxHashMap;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{info, warn};

use super::channel::{Channel, DAMAGED_AGAIN_TICKS};
use super::requests::{CreateRequestHandler, RequestHandler};
use super::throttle::{HeldBack, Throttle};
use super::window::Window;
use super::{Peers, Replication, ReplicationHandles, connect, followers};
use crate::cleaner::LogCleaner;
use crate::partition::Partition;
use crate::partition::appender::{self, Appender};
use crate::partition::registry::PartitionRegistry;

/// How often followers that wait ask their leader again.
const ASK_AGAIN: Duration = Duration::from_millis(50);
/// The same while the disk has no room for what would come.
const ASK_AGAIN_FOR_SPACE: Duration = Duration::from_secs(2);
/// Who leads is looked at so many times within `replica_lag_max_ms`.
const TICKS_PER_LAG: u64 = 5;

/// Who is held back is looked at so often at least: the rate may have changed.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// What the tasks of the thread share.
pub(super) struct Hub {
    pub(super) config: Arc<Config>,
    pub(super) settings: Arc<Settings>,
    pub(super) stores: Arc<Stores>,
    pub(super) shutdown: Arc<Shutdown>,
    pub(super) transport: Arc<Transport>,
    pub(super) metadata: Arc<Metadata>,
    pub(super) versions: Arc<Versions>,
    pub(super) partitions: Arc<PartitionRegistry>,
    pub(super) replication: Arc<Replication>,
    pub(super) cleaner: Arc<LogCleaner>,
    pub(super) cluster_id: String,
    pub(super) directory_id: [u8; 16],
    pub(super) appender: Rc<Appender>,
    pub(super) requests: Box<dyn RequestHandler>,
    pub(super) times: Times,
    peers: RefCell<Peers>,
    /// To those who follow this node.
    dialled: RefCell<FxHashMap<BrokerId, Rc<Channel>>>,
    /// From those whom this node follows.
    accepted: RefCell<FxHashMap<BrokerId, Rc<Channel>>>,
    /// Who is to ask again, and when.
    waiting: RefCell<FxHashMap<LogId, Arc<Partition>>>,
    ask_again_at: Cell<Option<Instant>>,
    /// Who is to ask again much later: their logs are damaged where they are to be cut.
    resting: RefCell<Vec<(Instant, Arc<Partition>)>>,
    /// For followers that are not in sync, where that is wanted.
    pub(super) throttle: Throttle,
    /// Whom that holds back, and until when.
    held_back: RefCell<HeldBack>,
    go_on_at: Cell<Option<Instant>>,
    dialling: RefCell<FxHashMap<BrokerId, connect::Dialling>>,
    pub(super) arrivals: RefCell<FxHashMap<BrokerId, connect::Arrivals>>,
    /// Connections of leaders of everything that this node has agreed to follow.
    pub(super) greetings: Cell<u64>,
    /// When something came last from each of the others, as far as that was looked at; and when it was.
    heard_at: RefCell<FxHashMap<BrokerId, Instant>>,
    looked_at: Cell<Instant>,
    /// Which leader told metadata last, and over which of these.
    pub(super) guided: Cell<Option<(BrokerId, u64)>>,
    /// Whether the log says that the configured leader cannot be reached.
    is_leader_missed: Cell<bool>,
}

/// How long something may take.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    /// After so long without anything else, a heartbeat is sent.
    pub(super) heartbeat: Duration,
    /// After so long without a word, the other side is taken to be gone.
    pub(super) silence_max: Duration,
    pub(super) tick: Duration,
    /// After so long without a word a node says that it does not hear the other one.
    session: Duration,
}

impl Times {
    pub(super) fn of(cluster: &ClusterConfig) -> Self {
        Times {
            // Several in a session, so that silence means something.
            heartbeat: Duration::from_millis(cluster.wal_heartbeat_interval_ms.min(cluster.session_timeout_ms / 3)),
            session: Duration::from_millis(cluster.session_timeout_ms),
            silence_max: Duration::from_millis(cluster.wal_silence_max_ms),
            ..Times::by_lag(cluster.replica_lag_max_ms)
        }
    }

    /// With everything else as a cluster has it that does not say otherwise.
    pub(super) fn by_lag(replica_lag_max_ms: u64) -> Self {
        let tick_ms = (replica_lag_max_ms / TICKS_PER_LAG).clamp(10, 1000);
        let (heartbeat, silence_max) = (Duration::from_secs(10), Duration::from_secs(30));
        Times { heartbeat, silence_max, tick: Duration::from_millis(tick_ms), session: silence_max }
    }
}

/// Replicates until the node stops.
pub(super) async fn run(handles: ReplicationHandles, reactor_index: usize, requests: CreateRequestHandler, listener: Option<TcpListener>, times: Times) {
    let ReplicationHandles { config, settings, stores, shutdown, transport, metadata, versions, partitions, replication, cleaner, cluster_id, directory_id } = handles;
    let appender = appender::start(&stores, reactor_index);
    let hub = Rc::new(Hub {
        config, settings, stores, shutdown, transport, metadata, versions, partitions, replication, cleaner, cluster_id, directory_id,
        requests: requests(&appender),
        appender,
        times,
        peers: RefCell::default(),
        dialled: RefCell::default(),
        accepted: RefCell::default(),
        waiting: RefCell::default(),
        ask_again_at: Cell::new(None),
        resting: RefCell::default(),
        throttle: Throttle::new(Instant::now()),
        held_back: RefCell::default(),
        go_on_at: Cell::new(None),
        dialling: RefCell::default(),
        arrivals: RefCell::default(),
        greetings: Cell::default(),
        heard_at: RefCell::default(),
        looked_at: Cell::new(Instant::now()),
        guided: Cell::default(),
        is_leader_missed: Cell::default(),
    });
    // Before that, the node was not there to be found.
    hub.replication.hear_leader();
    let mut tasks: Vec<_> = listener.map(|listener| spawn_local(connect::accept(Rc::clone(&hub), listener))).into_iter().collect();
    let followers = hub.config.followers();
    tasks.extend(followers.iter().map(|address| spawn_local(followers::look_after(Rc::clone(&hub), address.clone()))));
    if !followers.is_empty() {
        tasks.push(spawn_local(followers::decide_in_sync(Rc::clone(&hub))));
    }
    hub.serve().await;
    // A round of the metadata that has begun ends first, and no other begins: the tasks that end here may be in one.
    let _quiet = match &hub.config.one_leader {
        Some(_) => Some(hub.metadata.lock_raft().await),
        None => None,
    };
    tasks.iter().for_each(JoinHandle::abort);
    hub.dialling.borrow_mut().clear();
    hub.close_all();
    // The tasks of the connections end while no round of the metadata can begin.
    tokio::task::yield_now().await;
}

impl Hub {
    async fn serve(self: &Rc<Self>) {
        let mut stopping = self.shutdown.stopping();
        let mut ticks = tokio::time::interval_at(Instant::now() + self.times.tick, self.times.tick);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // Time first: there may always be something to look at.
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => return,
                _ = ticks.tick() => {
                    self.replication.all().iter().for_each(Partition::on_tick);
                    self.dialled.borrow().values().for_each(|channel| channel.on_tick());
                    self.wake_resting();
                    self.note_hearing();
                    self.note_delays();
                    self.report_leader();
                }
                () = until(self.ask_again_at.get()) => self.ask_again(),
                () = until(self.go_on_at.get()) => self.go_on(),
                () = self.replication.queue.wake.notified() => self.look(),
            }
        }
    }

    /// From whom nothing has come for as long as a node may be silent. A process that stood still starts anew.
    fn note_hearing(&self) {
        let now = Instant::now();
        let stood_still = now.duration_since(self.looked_at.replace(now)) > 3 * self.times.tick;
        let (accepted, mut heard_at) = (self.accepted.borrow(), self.heard_at.borrow_mut());
        let mut hearing = Hearing::default();
        for id in self.peers.borrow().others.keys().copied() {
            let last = heard_at.entry(id).or_insert(now);
            if stood_still {
                *last = now;
            } else if let Some(channel) = accepted.get(&id) {
                *last = channel.listens_since.get().map_or(now, Instant::from_std);
            }
            match now.duration_since(*last) > self.times.session {
                true => hearing.unheard.push(id),
                false => hearing.heard += 1,
            }
        }
        *self.replication.hearing.lock() = hearing;
    }

    fn note_delays(&self) {
        let delay = |channel: &Rc<Channel>| {
            Some(FollowerDelay { id: channel.peer, delay_ms: channel.delay.borrow_mut().on_tick()?.as_millis() as u64 })
        };
        self.replication.observations.set_delays(self.dialled.borrow().values().filter_map(delay).collect());
        let round_trip = |channel: &Rc<Channel>| {
            Some(RoundTrip { id: channel.peer, duration_us: channel.pings.borrow().round_trip()?.as_micros() as u64 })
        };
        self.replication.observations.set_round_trips(self.dialled.borrow().values().filter_map(round_trip).collect());
    }

    /// Logs when a follower loses its configured leader, and when it has it back.
    fn report_leader(&self) {
        if !self.config.follows() {
            return;
        }
        let silence = self.replication.leader_silence();
        match (self.is_leader_missed.replace(silence.is_some()), silence) {
            (false, Some(silence)) => warn!(
                "no contact with the leader for {} s: this node serves the records that it has; writes and consumer groups fail. \
                 Start the leader, or make a follower the leader (docs/operate/followers.md)",
                silence.as_secs()
            ),
            (true, None) => info!("the leader is back"),
            _ => {}
        }
    }

    /// What other threads have to tell.
    fn look(self: &Rc<Self>) {
        let peers = self.replication.peers.lock().clone();
        if *self.peers.borrow() != peers {
            self.take_peers(peers);
        }
        for partition in self.replication.queue.take_ready() {
            partition.is_looked_at();
            self.dispatch(&partition);
        }
    }

    fn dispatch(&self, partition: &Arc<Partition>) {
        let followers = partition.followers();
        let dialled = self.dialled.borrow();
        let concerned = dialled.values().filter(|channel| followers.contains(&channel.peer) || channel.feeds(partition.id));
        concerned.for_each(|channel| channel.note_ready(partition.id));
        drop(dialled);
        if let Some(leader) = partition.follows() {
            let channel = self.accepted.borrow().get(&leader).map(Rc::clone);
            if let Some(channel) = channel {
                partition.on_connected(leader, false);
                channel.note_ready(partition.id);
            }
        }
    }

    fn ask_again(&self) {
        self.ask_again_at.set(None);
        for partition in self.waiting.take().into_values() {
            let Some(leader) = partition.follows() else { continue };
            if self.accepted.borrow().contains_key(&leader) {
                partition.on_connected(leader, true);
            }
        }
    }

    /// The partition's leader is to be asked again when somebody may have looked at the disk.
    pub(super) fn rests(&self, partition: &Arc<Partition>) {
        let again = Instant::now() + self.times.tick * DAMAGED_AGAIN_TICKS;
        self.resting.borrow_mut().push((again, Arc::clone(partition)));
    }

    fn wake_resting(&self) {
        let now = Instant::now();
        let due: Vec<_> = self.resting.borrow_mut().extract_if(.., |(again, _)| *again <= now).collect();
        due.iter().for_each(|(_, partition)| self.waits(partition));
    }

    /// The partition's leader is to be asked again after a while.
    pub(super) fn waits(&self, partition: &Arc<Partition>) {
        self.waiting.borrow_mut().insert(partition.id, Arc::clone(partition));
        if self.ask_again_at.get().is_none() {
            let pause = if self.stores.at(partition.store).storage.is_scarce() { ASK_AGAIN_FOR_SPACE } else { ASK_AGAIN };
            self.ask_again_at.set(Some(Instant::now() + pause));
            // The loop that sleeps does not know yet.
            self.replication.queue.wake.notify_one();
        }
    }

    /// May a follower that is throttled get records of the partition now? Else it is its turn again when they may go.
    pub(super) fn may_catch_up(&self, follower: BrokerId, id: LogId) -> bool {
        let rate = self.replication.catch_up_rate();
        let Some(free_at) = self.throttle.until(rate, Instant::now()) else { return true };
        self.held_back.borrow_mut().add(follower, id);
        if self.go_on_at.get().is_none() {
            self.go_on_at.set(Some(free_at.min(Instant::now() + LOOK_AGAIN)));
            // The loop that sleeps does not know yet.
            self.replication.queue.wake.notify_one();
        }
        false
    }

    fn go_on(&self) {
        self.go_on_at.set(None);
        let dialled = self.dialled.borrow();
        for (follower, id) in self.held_back.take().in_turn() {
            dialled.get(&follower).into_iter().for_each(|channel| channel.note_ready(id));
        }
    }

    pub(super) fn partition(&self, id: LogId) -> Option<Arc<Partition>> {
        self.replication.partitions.read().get(&id).map(Arc::clone)
    }

    pub(super) fn peers(&self) -> std::cell::Ref<'_, Peers> {
        self.peers.borrow()
    }

    pub(super) fn window(&self, id: BrokerId) -> Window {
        Window::of(&self.config, self.peers().others.get(&id).is_some_and(|peer| peer.is_remote))
    }

    fn take_peers(self: &Rc<Self>, peers: Peers) {
        let registered = peers.own_epoch.is_some();
        let gone = |channel: &Rc<Channel>| {
            peers.others.get(&channel.peer).is_none_or(|peer| peer.broker_epoch > channel.peer_epoch)
        };
        let channels: Vec<_> =
            self.dialled.borrow().values().chain(self.accepted.borrow().values()).map(Rc::clone).collect();
        channels
            .iter()
            .filter(|channel| gone(channel))
            .for_each(|channel| channel.close("the other node has restarted or was removed"));
        let has_moved = |channel: &&Rc<Channel>| {
            channel.leads() && peers.others.get(&channel.peer).is_some_and(|peer| peer.is_remote != channel.window.is_remote)
        };
        channels.iter().filter(has_moved).for_each(|channel| channel.close("the site of one of the nodes has changed"));
        self.arrivals.borrow_mut().retain(|id, _| peers.others.contains_key(id));
        let mut dialling = self.dialling.borrow_mut();
        dialling.retain(|id, dialling| {
            peers.others.get(id).and_then(|peer| peer.address.as_ref()) == Some(dialling.address())
        });
        // A node that only follows has nothing to bring to anyone.
        let leads = !self.config.follows();
        for (id, peer) in peers.others.iter().filter(|(_, peer)| registered && leads && peer.is_let_in) {
            if let Some(address) = &peer.address {
                dialling.entry(*id).or_insert_with(|| connect::Dialling::begin(self, *id, address.clone())).hurry();
            }
        }
        drop(dialling);
        *self.peers.borrow_mut() = peers;
    }

    /// This node leads towards `channel`'s peer from now on, over this connection and no other.
    pub(super) fn dialled(&self, channel: &Rc<Channel>) {
        if let Some(earlier) = self.dialled.borrow_mut().insert(channel.peer, Rc::clone(channel)) {
            earlier.close("a newer connection has replaced this one");
        }
    }

    /// Those partitions that `channel`'s peer leads are fed by it from now on.
    pub(super) fn accepted(&self, channel: &Rc<Channel>) {
        let earlier = self.accepted.borrow_mut().insert(channel.peer, Rc::clone(channel));
        let partitions = self.replication.all();
        if let Some(earlier) = earlier {
            earlier.close("a newer connection has replaced this one");
            partitions.iter().for_each(|partition| partition.on_disconnected(channel.peer));
        }
        partitions.iter().for_each(|partition| partition.on_connected(channel.peer, true));
    }

    /// The connection of `channel` is gone.
    pub(super) fn ended(&self, channel: &Rc<Channel>) {
        if channel.leads() {
            let mut dialled = self.dialled.borrow_mut();
            if dialled.get(&channel.peer).is_some_and(|current| Rc::ptr_eq(current, channel)) {
                dialled.remove(&channel.peer);
            }
            drop(dialled);
            channel.lose_sessions(self);
            return;
        }
        let mut accepted = self.accepted.borrow_mut();
        if accepted.get(&channel.peer).is_some_and(|current| Rc::ptr_eq(current, channel)) {
            accepted.remove(&channel.peer);
            drop(accepted);
            self.replication.all().iter().for_each(|partition| partition.on_disconnected(channel.peer));
        }
    }

    fn close_all(&self) {
        let channels = self.dialled.take().into_values().chain(self.accepted.take().into_values());
        channels.for_each(|channel| channel.close("the node is stopping"));
    }
}

/// Never, where there is no such time.
async fn until(time: Option<Instant>) {
    match time {
        None => std::future::pending().await,
        Some(time) => tokio::time::sleep_until(time).await,
    }
}
