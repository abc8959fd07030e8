//! A replication thread: the state that its tasks share, and its main loop.

use std::cell::{Cell, Ref, RefCell};
use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;

use chronik_controller::metadata::Metadata;
use chronik_controller::versions::Versions;
use chronik_runtime::clock::steady_ms;
use chronik_runtime::config::Config;
use chronik_runtime::settings::Settings;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::task::spawn_local;
use chronik_security::nodes::Transport;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::partition::lanes::LaneDemand;
use futures_util::future::select_all;
use rustc_hash::FxHashMap;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior};

use super::backlog::BacklogMemory;
use super::connect::AcceptedLane;
use super::follower_end::FollowerEnd;
use super::leader_end::LeaderEnd;
use super::peers::Peers;
use super::reports::Reports;
use super::requests::{CreateRequestHandler, RequestHandler};
use super::retries::Retries;
use super::times::Times;
use super::{Replication, ReplicationHandles, connect, followers};
use crate::cleaner::LogCleaner;
use crate::partition::Partition;
use crate::partition::appender::{self, Appender};
use crate::partition::registry::PartitionRegistry;

/// The parts that only one thread gets.
pub(super) struct Start {
    pub(super) index: u8,
    pub(super) reactor_index: usize,
    pub(super) times: Times,
    pub(super) inbox: mpsc::Receiver<AcceptedLane>,
    pub(super) inboxes: Vec<mpsc::Sender<AcceptedLane>>,
    pub(super) backlog_memory: BacklogMemory,
    /// For the first thread.
    pub(super) listener: Option<TcpListener>,
    /// For the first thread.
    pub(super) requests: Option<CreateRequestHandler>,
}

/// The state that the tasks of one thread share.
pub(super) struct ReplicationThread {
    /// The index of the thread, and of its lanes.
    pub(super) index: u8,
    /// Hand an accepted lane to its thread.
    pub(super) inboxes: Vec<mpsc::Sender<AcceptedLane>>,
    pub(super) backlog_memory: BacklogMemory,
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
    /// This thread's copy, and the version of [`Replication`] that it has.
    pub(super) peers: RefCell<Peers>,
    pub(super) peers_version: Cell<u64>,
    /// The connections to this node's followers.
    pub(super) leader_ends: RefCell<FxHashMap<BrokerId, Rc<LeaderEnd>>>,
    /// The connections from this node's leaders.
    pub(super) follower_ends: RefCell<FxHashMap<BrokerId, Rc<FollowerEnd>>>,
    pub(super) dialling: RefCell<FxHashMap<BrokerId, connect::Dialling>>,
    pub(super) arrivals: RefCell<FxHashMap<(BrokerId, u8), connect::Arrivals>>,
    /// The partitions of further stores with a step on another thread, and whether each is to be dispatched after it.
    pub(super) handed_off: RefCell<FxHashMap<LogId, bool>>,
    pub(super) retries: Retries,
    /// Counts the connections of configured leaders that this node has agreed to follow.
    pub(super) greetings: Cell<u64>,
    /// The leader that has sent the latest metadata, and the number of its connection.
    pub(super) guided: Cell<Option<(BrokerId, u64)>>,
}

/// Replicates until the node stops.
pub(super) async fn run(handles: ReplicationHandles, start: Start) {
    let Start { index, reactor_index, times, inbox, inboxes, backlog_memory, listener, requests } = start;
    let ReplicationHandles {
        config,
        settings,
        stores,
        shutdown,
        transport,
        metadata,
        versions,
        partitions,
        replication,
        cleaner,
        cluster_id,
        directory_id,
    } = handles;
    let appender = appender::start(&stores, reactor_index);
    let thread = Rc::new(ReplicationThread {
        config,
        settings,
        stores,
        shutdown,
        transport,
        metadata,
        versions,
        partitions,
        replication,
        cleaner,
        cluster_id,
        directory_id,
        index,
        inboxes,
        backlog_memory,
        requests: requests.map(|create| create(&appender)),
        appender,
        times,
        peers: RefCell::default(),
        peers_version: Cell::new(0),
        leader_ends: RefCell::default(),
        follower_ends: RefCell::default(),
        dialling: RefCell::default(),
        arrivals: RefCell::default(),
        handed_off: RefCell::default(),
        retries: Retries::default(),
        greetings: Cell::default(),
        guided: Cell::default(),
    });
    // The leader's silence counts from here.
    thread.replication.hear_leader();
    let mut tasks: Vec<_> =
        listener.map(|listener| spawn_local(connect::accept(Rc::clone(&thread), listener))).into_iter().collect();
    tasks.push(spawn_local(connect::adopt_lanes(Rc::clone(&thread), inbox)));
    let followers = if index == 0 { thread.config.followers() } else { &[] };
    tasks.extend(
        followers.iter().map(|address| spawn_local(followers::look_after(Rc::clone(&thread), address.clone()))),
    );
    if !followers.is_empty() {
        tasks.push(spawn_local(followers::decide_in_sync(Rc::clone(&thread))));
    }
    thread.serve().await;
    // A round of the metadata that has begun ends first, and no other begins: the tasks that end here may be in one.
    let _quiet = match &thread.config.one_leader {
        Some(_) if index == 0 => Some(thread.metadata.lock_raft().await),
        _ => None,
    };
    tasks.iter().for_each(JoinHandle::abort);
    thread.close_all();
    // The tasks of the connections end while no round of the metadata can begin.
    tokio::task::yield_now().await;
}

impl ReplicationThread {
    /// Returns none for a replica on an offline store: a call to its disk may hold its role for ever.
    pub(super) fn partition(&self, id: LogId) -> Option<Arc<Partition>> {
        self.replication
            .shard(id)
            .read()
            .get(&id)
            .filter(|partition| !self.stores.at(partition.store).is_offline())
            .map(Arc::clone)
    }

    pub(super) fn peers(&self) -> Ref<'_, Peers> {
        self.peers.borrow()
    }

    async fn serve(self: &Rc<Self>) {
        // Each is a task of its own, so that a batch wakes only the first.
        let mut tasks = [
            spawn_local(Rc::clone(self).dispatch_ready()),
            spawn_local(Rc::clone(self).send_high_watermarks()),
            spawn_local(Rc::clone(self).tick_partitions()),
        ];
        let (mut reports, mut demand) = (Reports::new(), LaneDemand::new(steady_ms()));
        let mut stopping = self.shutdown.stopping();
        let mut ticks = tokio::time::interval_at(Instant::now() + self.times.tick, self.times.tick);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = stopping.wait_for(|stopping| *stopping) => break,
                (ended, ..) = select_all(&mut tasks) => panic!("a task of replication has ended: {ended:?}"),
                _ = ticks.tick() => {
                    self.leader_ends.borrow().values().for_each(|end| end.on_tick(self));
                    self.check_late_retries();
                    reports.on_tick(self);
                    if self.index == 0 {
                        self.measure_load(&mut demand);
                    }
                }
                () = self.run_next_timer() => {}
            }
        }
        tasks.iter().for_each(JoinHandle::abort);
    }
}
