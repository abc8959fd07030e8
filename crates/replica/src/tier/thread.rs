//! The threads of tiering.

use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use chronik_runtime::task::boxed;
use chronik_tier::segment::TierError;
use chronik_tier::{Store, StoreConfig};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{Tier, catch_up, collect, load, retain, upload};
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;

/// Uploads get about a tenth of a core that they share with a busy reactor.
const UPLOAD_NICENESS: i32 = 10;
const TICK: Duration = Duration::from_secs(1);
const BACKOFF_TICKS_MAX: u32 = 16;

/// The state that the tasks of the thread `tier` share.
pub(super) struct Worker {
    pub(super) reactor: Rc<Reactor>,
    pub(super) node: Arc<Node>,
    pub(super) tier: Arc<Tier>,
    pub(super) store: Store,
    pub(super) uploader: Client,
    pub(super) upload_wanted: Notify,
}

/// A store, and the runtime that drives its connections.
pub(super) struct Client {
    store: Store,
    runtime: Handle,
}

impl Client {
    /// Runs `work` on the thread of the store, to its end also if the caller gives up.
    pub(super) async fn run<T, F>(&self, work: impl FnOnce(Store) -> F) -> Result<T, TierError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, TierError>> + Send + 'static,
    {
        self.runtime.spawn(work(self.store.clone())).await.map_err(|_| TierError::TimedOut)?
    }
}

impl Worker {
    /// Waits for the next pass of a task, and longer after `failures` in a row.
    pub(super) async fn pause(&self, failures: u32) {
        let tick = TICK.min(self.node.settings.retention_check_interval);
        sleep(tick * 2_u32.saturating_pow(failures).min(BACKOFF_TICKS_MAX)).await;
    }
}

/// Limits the time of a request, with its retries.
pub(super) async fn within<T>(
    limit: Duration,
    request: impl Future<Output = Result<T, TierError>>,
) -> Result<T, TierError> {
    timeout(limit, request).await.unwrap_or(Err(TierError::TimedOut))
}

/// Starts the threads if the node has a store. They end when it stops.
pub(crate) fn spawn(node: &Arc<Node>) -> io::Result<Vec<JoinHandle<()>>> {
    let Some((tier, config)) = node.tier.clone().zip(node.config.tier.store.clone()) else { return Ok(Vec::new()) };
    let (uploading, upload_runtime) = spawn_uploader(node, config.concurrency)?;
    let node = Arc::clone(node);
    let thread = Builder::new().name("tier".to_owned()).spawn(move || {
        let ended = runtime(config.concurrency)
            .build_local(Default::default())
            .map_err(|error| error.to_string())
            .and_then(|runtime| {
                let ended = runtime.block_on(run(Arc::clone(&node), tier, &config, upload_runtime));
                // A hanging file system must not hold up the stop.
                runtime.shutdown_background();
                ended
            });
        if let Err(error) = ended {
            node.shutdown.fail(&format_args!("tiering cannot run: {error}"));
        }
    })?;
    Ok(vec![thread, uploading])
}

/// A request to a directory takes a thread, and must not spend its timeout waiting for one.
fn runtime(concurrency: usize) -> tokio::runtime::Builder {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().max_blocking_threads(concurrency).thread_name("tier-blocking");
    builder
}

fn spawn_uploader(node: &Node, concurrency: usize) -> io::Result<(JoinHandle<()>, Handle)> {
    let runtime = runtime(concurrency).build()?;
    let (handle, mut stopping) = (runtime.handle().clone(), node.shutdown.stopping());
    let thread = Builder::new().name("tier-upload".to_owned()).spawn(move || {
        // On Linux this concerns only the calling thread and the threads that it starts.
        let _ = rustix::process::nice(UPLOAD_NICENESS);
        runtime.block_on(async { _ = stopping.wait_for(|stopping| *stopping).await });
        runtime.shutdown_background();
    })?;
    Ok((thread, handle))
}

async fn run(node: Arc<Node>, tier: Arc<Tier>, config: &StoreConfig, upload_runtime: Handle) -> Result<(), String> {
    let store = Store::open(config).map_err(|error| error.to_string())?;
    let uploader =
        Client { store: store.open_another(config).map_err(|error| error.to_string())?, runtime: upload_runtime };
    tier.client.get_or_init(|| Client { store: store.clone(), runtime: Handle::current() });
    let reactor = Reactor::new(Arc::clone(&node), node.tier_index());
    let worker = Rc::new(Worker { reactor, node, tier, store, uploader, upload_wanted: Notify::new() });
    // The reactor serves no connections. It commits the appends of this thread.
    worker.reactor.appender.spawn_commit_task();
    let mut tasks = JoinSet::new();
    tasks.spawn_local(boxed(load::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(retain::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(upload::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(collect::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(catch_up::run(Rc::clone(&worker))));
    let mut stopping = worker.node.shutdown.stopping();
    let ended = tokio::select! {
        _ = stopping.wait_for(|stopping| *stopping) => Ok(()),
        _ = tasks.join_next() => Err("a task panicked; this is a bug, and the lines above show where".to_owned()),
    };
    if worker.node.cluster.is_none() {
        // No task may be dropped in the middle of a metadata change.
        let _quiet = worker.node.metadata.quiet().await;
        tasks.shutdown().await;
    }
    ended
}
