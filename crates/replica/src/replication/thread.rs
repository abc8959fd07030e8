//! A thread that replicates: it knows which channel leads to whom, and hands each the partitions that have something for it.

use std::cell::{Cell, RefCell};
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_runtime::config::{ClusterConfig, Config};
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::task::spawn_local;
use chronik_runtime::turn::Turns;
use chronik_security::nodes::Transport;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::partition::lanes::Lane;
use chronik_wire::members::{FollowerDelay, RoundTrip};
use futures_util::future::select_all;
use rustc_hash::FxHashMap;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior};
use tracing::{info, warn};

use super::channel::{Channel, DAMAGED_AGAIN_TICKS, Direction};
use super::connect::AcceptedLane;
use super::peers::{Peer, Peers};
use super::requests::{CreateRequestHandler, RequestHandler};
use super::throttle::HeldBack;
use super::window::Window;
use super::{Replication, ReplicationHandles, connect, followers};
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

/// The high watermarks that no records have carried are sent together, at most so often.
const HIGH_WATERMARK_PAUSE: Duration = Duration::from_millis(5);

/// The parts that only one thread gets.
pub(super) struct Start {
    pub(super) index: u8,
    pub(super) reactor_index: usize,
    pub(super) times: Times,
    pub(super) inbox: mpsc::Receiver<AcceptedLane>,
    pub(super) inboxes: Vec<mpsc::Sender<AcceptedLane>>,
    /// For the first thread.
    pub(super) listener: Option<TcpListener>,
    /// For the first thread.
    pub(super) requests: Option<CreateRequestHandler>,
}

/// What the tasks of the thread share.
pub(super) struct Hub {
    /// The index of the thread, and of its lanes.
    pub(super) index: u8,
    /// Hand an accepted lane to its thread.
    pub(super) inboxes: Vec<mpsc::Sender<AcceptedLane>>,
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
    pub(super) requests: Option<Box<dyn RequestHandler>>,
    pub(super) times: Times,
    peers: RefCell<Peers>,
    peers_version: Cell<u64>,
    /// To those who follow this node.
    dialled: RefCell<FxHashMap<BrokerId, Rc<Channel>>>,
    /// From those whom this node follows.
    accepted: RefCell<FxHashMap<BrokerId, Rc<Channel>>>,
    /// Who is to ask again, and when.
    waiting: RefCell<FxHashMap<LogId, Arc<Partition>>>,
    ask_again_at: Cell<Option<Instant>>,
    /// The partitions of further stores with a step on another thread, and whether each is to be dispatched after it.
    pub(super) handed_off: RefCell<FxHashMap<LogId, bool>>,
    /// Who is to ask again much later: their logs are damaged where they are to be cut.
    resting: RefCell<Vec<(Instant, Arc<Partition>)>>,
    /// The followers that the throttle holds back, and until when.
    held_back: RefCell<HeldBack>,
    go_on_at: Cell<Option<Instant>>,
    /// `ask_again_at` or `go_on_at` was set.
    timer_set: Notify,
    dialling: RefCell<FxHashMap<BrokerId, connect::Dialling>>,
    pub(super) arrivals: RefCell<FxHashMap<(BrokerId, u8), connect::Arrivals>>,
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
pub(super) async fn run(handles: ReplicationHandles, start: Start) {
    let Start { index, reactor_index, times, inbox, inboxes, listener, requests } = start;
    let ReplicationHandles { config, settings, stores, shutdown, transport, metadata, versions, partitions, replication, cleaner, cluster_id, directory_id } = handles;
    let appender = appender::start(&stores, reactor_index);
    let hub = Rc::new(Hub {
        config, settings, stores, shutdown, transport, metadata, versions, partitions, replication, cleaner, cluster_id, directory_id,
        index,
        inboxes,
        requests: requests.map(|create| create(&appender)),
        appender,
        times,
        peers: RefCell::default(),
        dialled: RefCell::default(),
        accepted: RefCell::default(),
        waiting: RefCell::default(),
        ask_again_at: Cell::new(None),
        handed_off: RefCell::default(),
        resting: RefCell::default(),
        peers_version: Cell::new(0),
        timer_set: Notify::new(),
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
    tasks.push(spawn_local(connect::adopt_lanes(Rc::clone(&hub), inbox)));
    let followers = if index == 0 { hub.config.followers() } else { &[] };
    tasks.extend(followers.iter().map(|address| spawn_local(followers::look_after(Rc::clone(&hub), address.clone()))));
    if !followers.is_empty() {
        tasks.push(spawn_local(followers::decide_in_sync(Rc::clone(&hub))));
    }
    hub.serve().await;
    // A round of the metadata that has begun ends first, and no other begins: the tasks that end here may be in one.
    let _quiet = match &hub.config.one_leader {
        Some(_) if index == 0 => Some(hub.metadata.lock_raft().await),
        _ => None,
    };
    tasks.iter().for_each(JoinHandle::abort);
    hub.dialling.borrow_mut().clear();
    hub.close_all();
    // The tasks of the connections end while no round of the metadata can begin.
    tokio::task::yield_now().await;
}

impl Hub {
    async fn serve(self: &Rc<Self>) {
        // Each is a task of its own, so that a batch wakes only the first.
        let mut tasks = [
            spawn_local(Rc::clone(self).dispatch_ready()),
            spawn_local(Rc::clone(self).send_high_watermarks()),
            spawn_local(Rc::clone(self).tick_partitions()),
        ];
        let mut stopping = self.shutdown.stopping();
        let mut ticks = tokio::time::interval_at(Instant::now() + self.times.tick, self.times.tick);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => break,
                (ended, ..) = select_all(&mut tasks) => panic!("a task of replication has ended: {ended:?}"),
                _ = ticks.tick() => {
                    self.dialled.borrow().values().for_each(|channel| channel.on_tick());
                    self.wake_resting();
                    self.note_hearing();
                    self.note_delays();
                    if self.index == 0 {
                        self.note_round_trips();
                        self.report_leader();
                    }
                }
                () = until(self.ask_again_at.get()) => self.ask_again(),
                () = until(self.go_on_at.get()) => self.go_on(),
                () = self.timer_set.notified() => {}
            }
        }
        tasks.iter().for_each(JoinHandle::abort);
    }

    async fn dispatch_ready(self: Rc<Self>) {
        let (list, mut ready) = (&self.replication.queue.thread(self.index).ready, Vec::new());
        loop {
            list.wake.notified().await;
            self.refresh_peers();
            list.take(&mut ready);
            for partition in ready.drain(..) {
                partition.is_looked_at(self.index);
                self.dispatch(&partition);
            }
            let closed = std::mem::take(&mut *self.replication.queue.thread(self.index).closed.lock());
            for id in closed {
                let (dialled, accepted) = (self.dialled.borrow(), self.accepted.borrow());
                dialled.values().chain(accepted.values()).filter(|channel| channel.lane.carries(id)).for_each(|channel| channel.note_ready(id));
            }
            // Other threads may fill the list as fast as this one empties it.
            tokio::task::consume_budget().await;
        }
    }

    async fn send_high_watermarks(self: Rc<Self>) {
        let (list, mut advanced) = (&self.replication.queue.thread(self.index).advanced, Vec::new());
        loop {
            list.wake.notified().await;
            list.take(&mut advanced);
            advanced.drain(..).for_each(|partition| partition.send_high_watermark());
            tokio::time::sleep(HIGH_WATERMARK_PAUSE).await;
        }
    }

    async fn tick_partitions(self: Rc<Self>) {
        let list = &self.replication.queue.thread(self.index).unsettled;
        loop {
            list.wake.notified().await;
            tokio::time::sleep(self.times.tick).await;
            let (mut unsettled, mut turns) = (Vec::new(), Turns::default());
            list.take(&mut unsettled);
            for partition in unsettled {
                partition.tick();
                turns.step().await;
            }
        }
    }

    /// From whom nothing has come for as long as a node may be silent. A process that stood still starts anew.
    fn note_hearing(&self) {
        let now = Instant::now();
        let stood_still = now.duration_since(self.looked_at.replace(now)) > 3 * self.times.tick;
        let (accepted, mut heard_at) = (self.accepted.borrow(), self.heard_at.borrow_mut());
        let (peers, mut heard) = (self.peers.borrow(), Vec::new());
        let has_lane = |id: &BrokerId| peers.others.get(id).is_some_and(|peer| peer.has_lane(Direction::Follows, self.index));
        heard_at.retain(|id, _| has_lane(id));
        for id in peers.others.keys().copied().filter(has_lane) {
            let last = heard_at.entry(id).or_insert(now);
            if stood_still {
                *last = now;
            } else if let Some(channel) = accepted.get(&id) {
                *last = channel.listens_since.get().map_or(now, Instant::from_std);
            }
            heard.push((id, now.duration_since(*last) <= self.times.session));
        }
        *self.replication.threads[usize::from(self.index)].heard.lock() = heard;
    }

    fn note_delays(&self) {
        let delay = |channel: &Rc<Channel>| {
            Some(FollowerDelay { id: channel.peer, delay_ms: channel.delay.borrow_mut().on_tick()?.as_millis() as u64 })
        };
        self.replication.observations.set_delays(self.index, self.dialled.borrow().values().filter_map(delay).collect());
    }

    fn note_round_trips(&self) {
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

    /// Brings this thread's copy of the other nodes up to date.
    pub(super) fn refresh_peers(self: &Rc<Self>) {
        let version = self.replication.peers_version.load(Ordering::SeqCst);
        if self.peers_version.replace(version) != version {
            let peers = self.replication.peers.lock().clone();
            self.take_peers(peers);
        }
    }

    pub(super) fn dispatch(&self, partition: &Arc<Partition>) {
        if self.defer(partition.id) {
            return;
        }
        self.dialled.borrow().values().filter(|channel| channel.feeds(partition.id)).for_each(|channel| channel.note_ready(partition.id));
        if let Some(channel) = self.channel_from_leader(partition) {
            partition.on_connected(channel.peer, false);
            channel.note_ready(partition.id);
        }
    }

    fn channel_from_leader(&self, partition: &Partition) -> Option<Rc<Channel>> {
        if self.stores.at(partition.store).is_offline() {
            return None;
        }
        self.accepted.borrow().get(&partition.follows()?).filter(|channel| channel.lane.carries(partition.id)).cloned()
    }

    fn ask_again(&self) {
        self.ask_again_at.set(None);
        for partition in self.waiting.take().into_values() {
            if let Some(channel) = self.channel_from_leader(&partition) {
                partition.on_connected(channel.peer, true);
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
            self.timer_set.notify_one();
        }
    }

    /// May a follower that is throttled get records of the partition now? Else it is its turn again when they may go.
    pub(super) fn may_catch_up(&self, follower: BrokerId, id: LogId) -> bool {
        let rate = self.replication.catch_up_rate();
        let Some(free_at) = self.replication.throttle.lock().until(self.index, rate, Instant::now()) else { return true };
        self.held_back.borrow_mut().add(follower, id);
        if self.go_on_at.get().is_none() {
            self.go_on_at.set(Some(free_at.min(Instant::now() + LOOK_AGAIN)));
            self.timer_set.notify_one();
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

    /// Returns none for a replica on an offline store: a call to its disk may hold its role for ever.
    pub(super) fn partition(&self, id: LogId) -> Option<Arc<Partition>> {
        self.replication.shard(id).read().get(&id).filter(|partition| !self.stores.at(partition.store).is_offline()).map(Arc::clone)
    }

    pub(super) fn peers(&self) -> std::cell::Ref<'_, Peers> {
        self.peers.borrow()
    }

    pub(super) fn window(&self, id: BrokerId) -> Window {
        Window::of(&self.config, self.peers().others.get(&id).is_some_and(|peer| peer.is_remote))
    }

    /// Returns the lane that this thread names in its hello to a follower.
    pub(super) fn offer(&self, id: BrokerId) -> Option<Lane> {
        let peers = self.peers();
        let count = match self.index {
            0 if peers.allows_lanes => self.replication.thread_count().min(self.window(id).lanes_max()),
            0 => 1,
            _ => peers.others.get(&id)?.lane_count(Direction::Leads)?,
        };
        (self.index < count).then_some(Lane { index: self.index, count })
    }

    /// Returns why a connection does not fit the other node any more.
    pub(super) fn outdated(&self, channel: &Channel) -> Option<&'static str> {
        match self.peers().others.get(&channel.peer).filter(|peer| peer.broker_epoch <= channel.peer_epoch) {
            None => Some("the other node has restarted or was removed"),
            Some(peer) if channel.leads() && peer.is_remote != channel.window.is_remote => Some("the site of one of the nodes has changed"),
            Some(peer) if peer.lane_count(channel.direction) != Some(channel.lane.count) => Some("the number of lanes has changed"),
            Some(_) => None,
        }
    }

    fn take_peers(self: &Rc<Self>, peers: Peers) {
        let before = self.peers.replace(peers);
        let peers = self.peers();
        let registered = peers.own_epoch.is_some();
        for channel in self.dialled.borrow().values().chain(self.accepted.borrow().values()) {
            self.outdated(channel).into_iter().for_each(|why| channel.close(why));
        }
        if before.allows_lanes != peers.allows_lanes && self.replication.thread_count() > 1 {
            self.dialled.borrow().values().for_each(|channel| channel.close("the level of the cluster has changed"));
        }
        self.arrivals.borrow_mut().retain(|(id, _), _| peers.others.contains_key(id));
        let has_lane = |peer: &Peer| peer.has_lane(Direction::Leads, self.index);
        let mut dialling = self.dialling.borrow_mut();
        dialling.retain(|id, dialling| {
            let stays = peers.others.get(id).is_some_and(|peer| has_lane(peer) && peer.address.as_ref() == Some(dialling.address()));
            if !stays {
                self.replication.observations.clear_failure(*id, self.index);
            }
            stays
        });
        // A node that only follows has nothing to bring to anyone.
        let leads = !self.config.follows();
        for (id, peer) in peers.others.iter().filter(|(_, peer)| registered && leads && peer.is_let_in && has_lane(peer)) {
            if let Some(address) = &peer.address {
                dialling.entry(*id).or_insert_with(|| connect::Dialling::begin(self, *id, address.clone())).hurry();
            }
        }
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
        if let Some(earlier) = earlier {
            earlier.close("a newer connection has replaced this one");
            self.replication.carried_by(earlier.lane).iter().for_each(|partition| partition.on_disconnected(channel.peer));
        }
        self.replication.carried_by(channel.lane).iter().for_each(|partition| partition.on_connected(channel.peer, true));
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
            self.replication.carried_by(channel.lane).iter().for_each(|partition| partition.on_disconnected(channel.peer));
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
