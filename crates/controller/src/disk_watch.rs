//! A node whose disk hangs: it tells the other nodes, which lead in its place, and is silent otherwise until the disk answers.
//!
//! A write that hangs holds its thread, and perhaps the control thread too. So this is a separate thread, which waits for no other thread and
//! does not touch the disk. Whether the disk hangs is decided in `chronik_state::disk`.
//!
//! ```text
//!   a write is open for a quarter of a session
//!     └─▶ this thread sends the heartbeats: the control thread may be the one that waits
//!   a write is open for longer than a session
//!     ├─▶ no heartbeat, no word of the Raft group leaves: it neither leads the metadata nor stands for election
//!     ├─▶ every node is told; the metadata leader moves the leaderships, but for partitions that no other replica can lead
//!     └─▶ clients are disconnected, and accepted again once the node knows what was decided meanwhile
//! ```
//! A serving thread that makes no progress (`chronik_runtime::progress`) has the same consequences as a disk that hangs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use chronik_log::Storage;
use chronik_runtime::clock::steady_ms;
use chronik_runtime::config::Config;
use chronik_runtime::progress::{Hang, ServingThreads, ThreadWatch};
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::Stores;
use chronik_runtime::task::spawn_local;
use chronik_runtime::thread::{self, event_loop};
use chronik_security::nodes::Transport;
use chronik_state::disk::DiskWatch;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tracing::{debug, error, info, warn};

use crate::cluster::disk::{DiskState, Silence};
use crate::cluster::{Cluster, Member};
use crate::disk_probes::{self, Probe};
use crate::dns;
use crate::messages::{DiskSilence, HeartbeatRequest, HeartbeatResponse, Levels, Relief, VERSION};
use crate::metadata::Metadata;
use crate::rpc::links::client;
use crate::rpc::transport::endpoint;

/// How often it is looked whether the disk answers.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The same on a single node, and after how long it reports that the disk hangs: no other node could take over.
const ALONE_LOOK_EVERY: Duration = Duration::from_secs(1);
const ALONE_LIMIT_MS: u64 = 3000;

/// The position of the call of the write-ahead log in [`Storage::open_disk_calls`].
const WAL_CALL: usize = 0;

/// Others may have to be elected first.
const ANSWERED_WITHIN: Duration = Duration::from_secs(1);

/// Detects that the disk hangs, and tells the other nodes.
pub struct DiskMonitor {
    pub config: Arc<Config>,
    pub storage: Arc<Storage>,
    /// The stores of a node that cannot run without one of them, and so waits for each as for `data_dir`.
    pub needed_stores: Option<Arc<Stores>>,
    pub threads: Arc<ServingThreads>,
    pub shutdown: Arc<Shutdown>,
    pub metadata: Arc<Metadata>,
    pub cluster: Option<Arc<Cluster>>,
    pub transport: Arc<Transport>,
    /// Receives the findings. In a cluster it is [`Cluster::disk`].
    pub disk: Arc<DiskState>,
    /// Closes all client connections without waiting for their threads, and returns their number.
    pub disconnect_clients: Box<dyn Fn() -> usize + Send>,
}

impl DiskMonitor {
    /// Starts the monitor's thread. It ends when the node stops.
    pub fn spawn(self) -> std::io::Result<JoinHandle<()>> {
        let shutdown = Arc::clone(&self.shutdown);
        let probes = disk_probes::spawn(&self.config, &self.storage, &shutdown)?;
        let body = move || match event_loop() {
            Ok(event_loop) => event_loop.block_on(watch(&Rc::new(self), &probes)),
            Err(error) => {
                self.shutdown.fail(&format_args!("the thread that watches the disk got no event queue: {error}"))
            }
        };
        thread::spawn("disk-watch".to_owned(), "the thread that watches the disk", &shutdown, Box::new(body))
    }
}

/// Returns each timed call with its directory.
fn open_calls<'a>(monitor: &'a DiskMonitor, probes: &'a [Probe]) -> Vec<(&'a Path, Option<u64>)> {
    let own = monitor.storage.open_disk_calls().into_iter().chain([monitor.metadata.open_disk_call()]);
    let mut calls = Vec::from_iter(own.map(|open| (monitor.config.data_dir.as_path(), open)));
    if let Some(wal_dir) = monitor.storage.wal_directory() {
        calls[WAL_CALL].0 = wal_dir;
    }
    calls.extend(probes.iter().map(|probe| (probe.root.as_path(), probe.calls.open())));
    if let Some(stores) = &monitor.needed_stores {
        for store in stores.others() {
            let open = stores.open_disk_calls(store).map(|open| open.filter(|_| !store.is_offline()));
            calls.extend(open.map(|open| (store.path.as_path(), open)));
        }
    }
    calls
}

async fn watch(monitor: &Rc<DiskMonitor>, probes: &[Probe]) {
    let session_ms = monitor.config.cluster.as_ref().map_or(ALONE_LIMIT_MS, |cluster| cluster.session_timeout_ms);
    let look_every = if monitor.cluster.is_some() { LOOK_EVERY } else { ALONE_LOOK_EVERY };
    let limit_ms = i64::try_from(session_ms).unwrap_or(i64::MAX);
    let watch = DiskWatch::new(limit_ms, look_every.as_millis() as i64, steady_ms());
    // The calls that acknowledgements of records wait for, and the files that the control thread writes.
    let mut disks = vec![watch; open_calls(monitor, probes).len()];
    let mut threads = ThreadWatch::new(Arc::clone(&monitor.threads), limit_ms, steady_ms());
    let mut stopping = monitor.shutdown.stopping();
    let mut reports = Reports::default();
    loop {
        tokio::select! {
            _ = stopping.wait_for(|stopping| *stopping) => return,
            () = sleep(look_every) => {}
        }
        let state = &monitor.disk;
        let (open, now_ms) = (open_calls(monitor, probes), steady_ms());
        let silences = disks.iter_mut().zip(open).map(|(disk, (path, open))| (disk.look(open, now_ms), path));
        let longest = silences.filter_map(|(silent_ms, path)| Some((silent_ms?.unsigned_abs(), path))).max();
        let is_slow = disks.iter().any(DiskWatch::is_slow);
        let standing = match (longest, threads.look(is_slow, now_ms)) {
            (Some((silent_ms, path)), _) => {
                if note_hang(state, silent_ms, &[]) {
                    say_that_it_hangs(monitor, silent_ms, path);
                }
                Standing::Hangs(Silence { silent_ms, is_thread: false })
            }
            (None, Some(hang)) => {
                if note_hang(state, hang.silent_ms, &hang.threads) {
                    on_hanging_threads(monitor, hang);
                }
                Standing::Hangs(Silence { silent_ms: hang.silent_ms, is_thread: true })
            }
            (None, None) if state.hangs() => {
                note_recovery(state);
                Standing::Well
            }
            (None, None) if is_slow => Standing::Lives,
            (None, None) => Standing::Well,
        };
        if let Some(cluster) = &monitor.cluster {
            // Until others lead every moment counts.
            let is_urgent = state.hangs() && state.relieved_at.load(Ordering::Acquire) == 0;
            let every = if is_urgent { LOOK_EVERY } else { Duration::from_millis(session_ms / 10) };
            reports.send(monitor, cluster, standing, every);
        }
    }
}

/// Returns whether the hang or its cause is new. `threads` is empty for the disk.
fn note_hang(state: &DiskState, silent_ms: u64, threads: &[String]) -> bool {
    state.silent_ms.store(silent_ms, Ordering::Relaxed);
    let before = std::mem::replace(&mut *state.threads.lock(), threads.to_vec());
    let is_new = !state.hangs();
    if is_new {
        state.relieved_at.store(0, Ordering::Release);
        state.hangs.store(true, Ordering::Release);
    }
    is_new || before != threads
}

fn note_recovery(state: &DiskState) {
    state.hangs.store(false, Ordering::Release);
    let (silent_ms, threads) = (state.silent_ms.load(Ordering::Relaxed), std::mem::take(&mut *state.threads.lock()));
    match threads.is_empty() {
        true => info!(silent_ms, "the disk answers again: this node comes back"),
        false => info!(silent_ms, "all threads make progress again: this node comes back"),
    }
}

fn on_hanging_threads(monitor: &DiskMonitor, hang: &Hang) {
    let meanwhile = match monitor.cluster {
        Some(_) => "other nodes lead in place of this one",
        None => "clients are disconnected, so that they reach the other threads",
    };
    error!(
        "no progress for {} ms in the threads: {}; {meanwhile}\n\n\
         Fix: the node comes back by itself when they go on. Otherwise restart it; the system's log (dmesg) shows \
         whether they wait for a device",
        hang.silent_ms,
        hang.threads.join(", ")
    );
    if monitor.cluster.is_none() {
        (monitor.disconnect_clients)();
    }
}

fn say_that_it_hangs(monitor: &DiskMonitor, silent_ms: u64, directory: &Path) {
    let meanwhile = match monitor.cluster {
        Some(_) => "other nodes lead in its place, and it comes back by itself when the disk answers",
        None => "producers wait until it answers",
    };
    error!(
        "the disk does not answer: a write below {} has been open for {silent_ms} ms; {meanwhile}\n\n\
         Fix: the system's log (dmesg) says what the device waits for: a failing disk, a network volume that is gone, a file system that was \
         frozen (fsfreeze --unfreeze). If it does not come back, stop this node and give it another disk",
        directory.display()
    );
}

/// The state of the node that this thread reports.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Standing {
    /// Nothing: the control thread sends the heartbeats.
    Well,
    /// A write has been open for a while, and may keep the control thread from sending heartbeats.
    Lives,
    Hangs(Silence),
}

/// Reports to the other nodes.
#[derive(Default)]
struct Reports {
    channels: Rc<RefCell<BTreeMap<u64, Channel>>>,
    sent: Option<Instant>,
}

impl Reports {
    /// Reports to every node: this one may not know which of them leads the metadata.
    fn send(&mut self, monitor: &Rc<DiskMonitor>, cluster: &Cluster, standing: Standing, every: Duration) {
        if standing == Standing::Well {
            self.channels.borrow_mut().clear();
            self.sent = None;
            return;
        }
        let now = Instant::now();
        if self.sent.is_some_and(|sent| now < sent + every) {
            return;
        }
        self.sent = Some(now);
        let members = cluster.members.read().clone();
        for (id, member) in members.into_iter().filter(|(id, _)| *id != cluster.raft_id) {
            let (monitor, channels) = (Rc::clone(monitor), Rc::clone(&self.channels));
            spawn_local(async move {
                let asked = timeout(ANSWERED_WITHIN, ask(&monitor, &channels, id, &member, standing));
                match asked.await {
                    Ok(Some(HeartbeatResponse { relief: Some(relief), .. })) => on_relief(&monitor, &relief),
                    Ok(Some(_)) => {}
                    Ok(None) | Err(_) => {
                        debug!(node = member.node_id, "a report of the disk of this node did not arrive");
                        channels.borrow_mut().remove(&id);
                    }
                }
            });
        }
    }
}

async fn ask(
    monitor: &DiskMonitor,
    channels: &RefCell<BTreeMap<u64, Channel>>,
    id: u64,
    member: &Member,
    standing: Standing,
) -> Option<HeartbeatResponse> {
    let known = channels.borrow().get(&id).cloned();
    let channel = match known {
        Some(channel) => channel,
        None => {
            let channel = connect(monitor, member).await?;
            channels.borrow_mut().insert(id, channel.clone());
            channel
        }
    };
    client(channel).heartbeat(request(monitor, standing)).await.ok().map(tonic::Response::into_inner)
}

fn request(monitor: &DiskMonitor, standing: Standing) -> HeartbeatRequest {
    let broker_epoch = monitor.metadata.broker_epoch();
    let request = HeartbeatRequest {
        version: VERSION,
        node_id: monitor.config.node_id,
        cluster_id: monitor.cluster.as_ref().map(|cluster| cluster.cluster_id.clone()),
        ..HeartbeatRequest::default()
    };
    match standing {
        Standing::Hangs(Silence { silent_ms, is_thread }) => HeartbeatRequest {
            // An earlier version of the program, which does not know `disk_silence`, takes this for the heartbeat of an ended process and ignores it.
            broker_epoch: -1,
            disk_silence: Some(DiskSilence { broker_epoch, silent_ms, is_thread }),
            ..request
        },
        // It has applied nothing as far as this says, so a node that is fenced stays fenced.
        Standing::Lives | Standing::Well => HeartbeatRequest {
            broker_epoch,
            levels: Some(Levels::of_node(&monitor.config)),
            program: monitor.config.program.clone(),
            ..request
        },
    }
}

async fn connect(monitor: &DiskMonitor, member: &Member) -> Option<Channel> {
    let dns = monitor.config.cluster.as_ref().and_then(|cluster| cluster.dns.as_ref());
    let listed: Vec<_> = std::iter::once(&member.raft).chain(&member.also).cloned().collect();
    for place in dns::addresses(dns, member.node_id, dns::RAFT, &listed).await {
        if let Some(endpoint) = endpoint(&monitor.transport, &place)
            && let Ok(channel) = endpoint.connect().await
        {
            return Some(channel);
        }
    }
    None
}

/// Other nodes lead. Clients that wait here for an answer would wait for as long as the disk does: they find the new leaders.
fn on_relief(monitor: &DiskMonitor, relief: &Relief) {
    let is_news = monitor.disk.relieved_at.load(Ordering::Acquire) == 0;
    // Also if the disk has answered meanwhile: until this node knows of the new leaders, clients are not served by it.
    monitor.disk.relieved(relief);
    if is_news {
        let connections = (monitor.disconnect_clients)();
        warn!(
            connections,
            kept = relief.kept,
            "other nodes lead in place of this one: its clients are disconnected, and find them"
        );
    }
}
