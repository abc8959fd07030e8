//! Runs a node: starts it, waits for a signal or a failure, and stops it in order.

use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use chronik_link::SourceSettings;
use chronik_log::disk::RealDisk;
use chronik_log::{GuardedDisk, UpkeepError};
use chronik_runtime::config::Config;
use chronik_runtime::task::boxed;
use chronik_runtime::thread::{end_event_loop, event_loop};
use tokio::runtime::LocalRuntime;
use tokio::signal::unix::Signal;
use tokio::sync::oneshot;
use tracing::{info, warn};

use crate::error::{RunError, StartError};
use crate::file_watch::FileWatch;
use crate::node::{Node, Ready};
use crate::observe::{Observer, Phase};
use crate::overwritten::check_and_close;
use crate::prepare::Prepared;
use crate::signals::{Terminate, stop_signals};
use crate::store_watch::StoreWatch;

/// Runs a node until SIGTERM, SIGINT or a failure. `on_ready` is called once, when clients can connect; `observer` sees the node from
/// the first moment on. `sources` has the client settings of each link in `config`.
///
/// # Errors
/// [`RunError`]: what happened, why, and what to do.
pub fn run(
    config: Config,
    sources: Vec<SourceSettings>,
    observer: &Observer,
    on_ready: impl FnOnce(&Ready),
) -> Result<(), RunError> {
    let runtime = event_loop().map_err(StartError::System)?;
    let ended = run_node(&runtime, config, sources, observer, Box::new(on_ready));
    end_event_loop(runtime);
    ended
}

/// Has no type parameters: otherwise the calling crate compiles it, with its own copy of the gRPC server.
fn run_node(
    runtime: &LocalRuntime,
    config: Config,
    sources: Vec<SourceSettings>,
    observer: &Observer,
    on_ready: Box<dyn FnOnce(&Ready) + '_>,
) -> Result<(), RunError> {
    // Before anything is written: a signal that arrives during the start ends it in good order.
    let (mut terminate, mut interrupt) =
        runtime.block_on(async { stop_signals(config.stops_on_hangup) }).map_err(StartError::System)?;
    observer.enter(Phase::Recovering);
    let disk = Arc::new(GuardedDisk::new(Arc::new(RealDisk)));
    let mut prepared = Prepared::open(Arc::<GuardedDisk>::clone(&disk), config)?;
    disk.guard(prepared.directories.open.iter().map(|directory| &*directory.storage));
    observer.enter(if prepared.config.follows() { Phase::AwaitingLeader } else { Phase::Founding });
    let founded = runtime.block_on(async {
        tokio::select! {
            founded = prepared.bootstrap() => founded.map(Some),
            _ = terminate.recv() => Ok(None),
            _ = interrupt.recv() => Ok(None),
        }
    })?;
    let Some(founded) = founded else {
        info!("stopped while waiting for other nodes");
        return Ok(());
    };
    // The metadata is read, which lies in the log too.
    observer.enter(Phase::Recovering);
    let (node, listeners, ready) = Node::open(prepared, founded)?;
    observer.watch(&node.observed);
    if let Some(levels) = observer.log_levels() {
        node.serve_log_levels(levels);
    }
    let files = FileWatch::spawn(&disk, &node.runtime.stores).map_err(StartError::System)?;
    // First, because a reactor never commits for these stores itself.
    let stores = node.spawn_stores(runtime).map_err(StartError::System)?;
    let (mut threads, dealt) = node.spawn_reactors().map_err(StartError::System)?;
    let writers = node.runtime.commit.spawn_writers(node.runtime.config.disk_timeout_ms).map_err(StartError::System)?;
    threads.extend(node.spawn_background_threads().map_err(StartError::System)?);
    let (starting, serving) = oneshot::channel();
    threads.extend(node.spawn_links(sources, serving).map_err(StartError::System)?);
    node.spawn_background_tasks(runtime);
    observer.enter(Phase::Joining);
    runtime.block_on(unless_stopped(&node, joined(&node), &mut terminate, &mut interrupt));
    if let Some(address) = ready.listening.first() {
        node.kafka.socket_server.open_local_connections(*address, &dealt);
    }
    threads.extend(node.spawn_journal().map_err(StartError::System)?);
    if let Some(journal) = &node.journal {
        observer.enter(Phase::Restoring);
        runtime.block_on(unless_stopped(&node, journal.until_restored(), &mut terminate, &mut interrupt));
    }
    // A waiting client could create a topic, and the next start would not find the cluster empty.
    let accepting: Vec<_> = listeners
        .into_iter()
        .filter(|_| !node.runtime.shutdown.is_stopping())
        .map(|listener| {
            runtime.spawn_local(boxed(Arc::clone(&node.kafka.socket_server).accept(listener, dealt.clone())))
        })
        .collect();
    drop((dealt, starting));
    runtime.spawn_local(boxed(Arc::clone(&node.observed.tables).start_when_needed()));
    let watched = Arc::clone(&node.observed.threads);
    runtime.spawn_local(boxed(async move { watched.main.keep_answering().await }));
    observer.enter(Phase::Serving);
    node.kafka.protections.review();
    node.coordinator.coordinators.start_loading();
    // Who has been waiting at the port is served while the rest of the world is told: one turn sees who is there, the next lets them in.
    runtime.block_on(async {
        for _ in 0..2 {
            tokio::task::yield_now().await;
        }
    });
    if !node.runtime.shutdown.is_stopping() {
        on_ready(&ready);
    }
    runtime.block_on(async {
        let mut stopping = node.runtime.shutdown.stopping();
        tokio::select! {
            signal = terminate.recv() => info!("{signal}: stopping"),
            _ = interrupt.recv() => info!("interrupted: stopping"),
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
        tokio::select! {
            biased;
            () = crate::leave::outlast_pod(&node) => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        observer.begin_leaving();
        tokio::select! {
            // A signal only ends a handover that waits. Without one, the signal is left for the next step.
            biased;
            () = crate::leave::leave(&node) => {}
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
        node.runtime.shutdown.stop();
        for task in accepting {
            // A task of ours that panicked has said so; the node goes down either way.
            let _ = task.await;
        }
    });
    let closed = runtime.block_on(async {
        tokio::select! {
            failed = close(&node, threads, writers, stores) => failed,
            why = give_up_on_threads(&node) => Err(RunError::Failed(why)),
            _ = terminate.recv() => Err(RunError::Failed(INTERRUPTED.to_owned())),
            _ = interrupt.recv() => Err(RunError::Failed(INTERRUPTED.to_owned())),
        }
    });
    files.close(closed.is_err());
    let threads_failed = closed?;
    node.kafka.audit.report_left_out();
    match node.runtime.shutdown.failure() {
        Some(why) => Err(RunError::Failed(why.to_owned())),
        None if threads_failed => Err(RunError::Failed("a thread of the node panicked; see the log above".to_owned())),
        None => Ok(()),
    }
}

/// What a second signal leaves behind is what a crash does, and the next start puts it right.
const INTERRUPTED: &str = "the node stopped immediately, because it received a second signal during its shutdown\n\n\
                           No acknowledged record is lost: the next start replays the write-ahead log.\n\n\
                           Fix: start the node again";

/// A stop waits so long for threads that were found to hang before it.
const HANGING_THREADS_WAIT: Duration = Duration::from_secs(10);

/// Returns the reason to end a stop that waits for such threads. Without any, it never returns.
async fn give_up_on_threads(node: &Node) -> String {
    let threads = node.controller.disk.hanging_threads();
    if threads.is_empty() {
        return std::future::pending().await;
    }
    tokio::time::sleep(HANGING_THREADS_WAIT).await;
    format!(
        "the node stopped without the threads that made no progress: {}\n\n\
         No acknowledged record is lost: the next start replays the write-ahead log.\n\n\
         Fix: start the node again",
        threads.join(", ")
    )
}

/// Waits for the threads of a node that stops, then puts its storage in order. True if one of them panicked.
async fn close(
    node: &Arc<Node>,
    threads: Vec<JoinHandle<()>>,
    committers: Vec<JoinHandle<()>>,
    stores: StoreWatch,
) -> Result<bool, RunError> {
    let node = Arc::clone(node);
    let (tell, told) = oneshot::channel();
    // A thread of its own, so that signals are heard meanwhile.
    let closer = std::thread::Builder::new().name("stop".to_owned()).spawn(move || {
        let failed = stores.join(threads);
        if !failed {
            node.search.join();
        }
        // Only now: reactors end when nobody waits for a commit any more.
        node.runtime.commit.stop_writers();
        let failed = committers.into_iter().map(JoinHandle::join).filter(Result::is_err).count() > 0 || failed;
        if !failed && !node.runtime.shutdown.has_failed() {
            node.controller.metadata.snapshot_if_due(&node.runtime.metrics.snapshots);
            // Nobody appends any more: what is left goes to segments, so that the next start replays nothing.
            let are_stores_whole = stores.close();
            let closed = check_and_close(node.runtime.stores.first());
            if let Err(error @ (UpkeepError::Full | UpkeepError::NoDescriptor)) = &closed {
                warn!("{error}: the next start replays the rest of the write-ahead log");
            } else if let Err(error) = closed {
                node.runtime.shutdown.fail(&error);
            } else if are_stores_whole && let Err(error) = node.controller.mark_clean_shutdown(&node.runtime) {
                warn!("the next start will treat this shutdown as a crash: {error}");
            }
        }
        let _ = tell.send(failed);
    });
    closer.map_err(StartError::System)?;
    // The sender is gone without a word if closing panicked.
    Ok(told.await.unwrap_or(true))
}

/// Waits for a step of the start. A signal stops the node instead.
async fn unless_stopped(
    node: &Node,
    step: impl Future<Output = ()>,
    terminate: &mut Terminate,
    interrupt: &mut Signal,
) {
    let mut stopping = node.runtime.shutdown.stopping();
    tokio::select! {
        () = step => {}
        _ = terminate.recv() => node.runtime.shutdown.stop(),
        _ = interrupt.recv() => node.runtime.shutdown.stop(),
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
}

/// Returns once the node may serve: at once where it is alone, else when the cluster knows it.
async fn joined(node: &Node) {
    let Some(cluster) = &node.controller.cluster else { return };
    // The sender lives as long as the node.
    let _ = cluster.joined().wait_for(|joined| *joined).await;
}
