//! The threads of tiering.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use chronik_log::disk::{IoClass, as_class};
use chronik_runtime::task::boxed;
use chronik_state::ids::LogId;
use chronik_tier::segment::{TierError, UploadBudget};
use chronik_tier::{Store, StoreConfig};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{
    Tier, TierManager, catch_up, check, collect, copies, load, losses, old_copies, peers, retain, scrub, upload,
};
use crate::partition::appender::{self, Appender};

/// Uploads get about a tenth of a core that they share with a busy reactor.
const UPLOAD_NICENESS: i32 = 10;
const TICK: Duration = Duration::from_secs(1);
const BACKOFF_TICKS_MAX: u32 = 16;

/// The state that the tasks of the thread `tier` share.
pub(super) struct Worker {
    pub(super) appender: Rc<Appender>,
    pub(super) manager: Arc<TierManager>,
    pub(super) tier: Arc<Tier>,
    pub(super) store: Store,
    pub(super) uploader: Client,
    pub(super) budget: Arc<UploadBudget>,
    pub(super) upload_wanted: Notify,
    /// A new replica has yet to learn of the losses that other nodes have noted.
    pub(super) notes_wanted: Notify,
    pub(super) checks: check::Checks,
    /// The keys of the notes of lost records that no longer hold, and that the store has not deleted.
    pub(super) mended_notes: RefCell<BTreeSet<String>>,
    /// The partitions in which a loss has ended since the last scrub.
    pub(super) ended_losses: RefCell<BTreeSet<LogId>>,
    pub(super) copies: copies::Copies,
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
        let tick = TICK.min(self.manager.settings.retention_check_interval);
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

impl TierManager {
    /// Starts the threads if the node has a store. They end when it stops. `reactor_index` is that of the thread `tier`.
    pub fn spawn(self: &Arc<Self>, reactor_index: usize) -> io::Result<Vec<JoinHandle<()>>> {
        let Some((tier, config)) = self.tier.clone().zip(self.config.tier.store.clone()) else { return Ok(Vec::new()) };
        let (uploading, upload_runtime) = spawn_uploader(self, config.concurrency)?;
        let manager = Arc::clone(self);
        let thread = Builder::new().name("tier".to_owned()).spawn(move || {
            let ended = runtime(config.concurrency)
                .build_local(Default::default())
                .map_err(|error| error.to_string())
                .and_then(|runtime| {
                    let ended =
                        runtime.block_on(run(Arc::clone(&manager), tier, &config, upload_runtime, reactor_index));
                    // A hanging file system must not hold up the stop.
                    runtime.shutdown_background();
                    ended
                });
            if let Err(error) = ended {
                manager.shutdown.fail(&format_args!("tiering cannot run: {error}"));
            }
        })?;
        Ok(vec![thread, uploading])
    }
}

/// A request to a directory takes a thread, and must not spend its timeout waiting for one.
fn runtime(concurrency: usize) -> tokio::runtime::Builder {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    builder.enable_all().max_blocking_threads(concurrency).thread_name("tier-blocking");
    builder
}

fn spawn_uploader(manager: &TierManager, concurrency: usize) -> io::Result<(JoinHandle<()>, Handle)> {
    let runtime = runtime(concurrency).build()?;
    let (handle, mut stopping) = (runtime.handle().clone(), manager.shutdown.stopping());
    let thread = Builder::new().name("tier-upload".to_owned()).spawn(move || {
        chronik_platform::platform().lower_thread_priority(UPLOAD_NICENESS);
        as_class(IoClass::Upload, || runtime.block_on(async { _ = stopping.wait_for(|stopping| *stopping).await }));
        runtime.shutdown_background();
    })?;
    Ok((thread, handle))
}

async fn run(
    manager: Arc<TierManager>,
    tier: Arc<Tier>,
    config: &StoreConfig,
    upload_runtime: Handle,
    reactor_index: usize,
) -> Result<(), String> {
    let store = Store::open(config).map_err(|error| error.to_string())?;
    let uploader =
        Client { store: store.open_another(config).map_err(|error| error.to_string())?, runtime: upload_runtime };
    tier.client.get_or_init(|| Client { store: store.clone(), runtime: Handle::current() });
    let appender = appender::start(&manager.stores, reactor_index);
    let worker = Rc::new(Worker {
        appender,
        budget: Arc::new(upload::budget(&manager)),
        manager,
        tier,
        store,
        uploader,
        upload_wanted: Notify::new(),
        notes_wanted: Notify::new(),
        checks: Default::default(),
        mended_notes: Default::default(),
        ended_losses: Default::default(),
        copies: Default::default(),
    });
    let mut tasks = JoinSet::new();
    tasks.spawn_local(boxed(load::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(retain::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(upload::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(check::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(losses::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(old_copies::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(peers::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(scrub::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(collect::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(copies::run(Rc::clone(&worker))));
    tasks.spawn_local(boxed(catch_up::run(Rc::clone(&worker))));
    let mut stopping = worker.manager.shutdown.stopping();
    let ended = tokio::select! {
        _ = stopping.wait_for(|stopping| *stopping) => Ok(()),
        _ = tasks.join_next() => Err("a task panicked; this is a bug, and the lines above show where".to_owned()),
    };
    if worker.manager.cluster.is_none() {
        // No task may be dropped in the middle of a metadata change.
        let _quiet = worker.manager.metadata.lock_raft().await;
        tasks.shutdown().await;
    }
    ended
}
