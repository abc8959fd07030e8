//! The thread `journal`: it restores an empty cluster, and then writes the journal whenever this node leads the metadata.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_backup::{FollowOptions, follow};
use chronik_client::{Cluster, Settings};
use chronik_runtime::thread::event_loop;
use chronik_tier::backup::Repository;
use chronik_tier::{Store, StoreConfig};
use tokio::time::sleep;
use tracing::warn;

use crate::age;
use crate::former;
use crate::journal::{Journal, STORE_PATIENCE};
use crate::log_lines::LogLines;
use crate::notes;
use crate::start::restore_if_empty;

const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Starts the thread, which ends when the node stops. `local` reaches this node, which serves local connections already.
pub fn spawn(journal: Arc<Journal>, local: Settings) -> io::Result<JoinHandle<()>> {
    let shutdown = Arc::clone(&journal.node.shutdown);
    let main = move || {
        let shutdown = &journal.node.shutdown;
        let runtime = match event_loop() {
            Ok(runtime) => runtime,
            Err(error) => return shutdown.fail(&format_args!("the thread of the backup has no event queue: {error}")),
        };
        let mut stopping = shutdown.stopping();
        runtime.block_on(async {
            tokio::select! {
                failure = Box::pin(run(&journal, local)) => shutdown.fail(&failure),
                _ = stopping.wait_for(|stopping| *stopping) => {}
            }
        });
        // A thread may hang in the file system of the store.
        runtime.shutdown_background();
    };
    chronik_runtime::thread::spawn("journal".to_owned(), "the thread of the backup", &shutdown, Box::new(main))
}

/// Returns only with the reason why the node cannot run.
async fn run(journal: &Journal, local: Settings) -> String {
    let (repository, source) = match (open(&journal.config.store), journal.config.source.as_ref().map(open).transpose())
    {
        (Ok(repository), Ok(source)) => (repository, source),
        (Err(failure), _) | (_, Err(failure)) => return failure,
    };
    journal.node.metadata.until_current().await;
    let cluster = loop {
        match Cluster::connect(local.clone()).await {
            Ok(cluster) => break cluster,
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    };
    if let Some(source) = source.as_ref().or(journal.config.restores_if_empty.then_some(&repository))
        && let Err(failure) = restore_if_empty(journal, &cluster, source).await
    {
        return failure;
    }
    if !journal.is_continuous() {
        journal.may_serve.send_replace(true);
        return std::future::pending().await;
    }
    former::note_other_endpoint(journal).await;
    let known_ms = *journal.covered_ms.lock();
    tokio::select! {
        biased;
        never = write_while_leading(journal, &cluster, &repository) => match never {},
        never = age::keep(journal, &cluster) => match never {},
        never = former::name_successor(journal, &cluster, known_ms) => match never {},
        never = former::name_leaders_journal(journal, &cluster, &repository) => match never {},
        never = notes::keep(journal) => match never {},
    }
}

fn open(config: &StoreConfig) -> Result<Repository, String> {
    let store =
        Store::open(config).map_err(|error| format!("{error}\n\nFix: correct the keys of [backup] and [tier]"))?;
    Ok(Repository::new(store.with_patience(STORE_PATIENCE)))
}

async fn write_while_leading(journal: &Journal, cluster: &Cluster, repository: &Repository) -> Infallible {
    loop {
        let term = journal.leading_term();
        journal.note_writer(journal.monitor.state().writer_id);
        journal.monitor.reset();
        *journal.writes_since.lock() = term.map(|_| Instant::now());
        journal.may_serve.send_replace(true);
        tokio::select! {
            () = write(journal, term.unwrap_or_default(), cluster, repository), if term.is_some() => {}
            () = journal.until_term_changes(term) => {}
        }
    }
}

async fn write(journal: &Journal, term: i32, cluster: &Cluster, repository: &Repository) {
    let (config, own_id, image) = (&journal.config, journal.node.config.node_id, journal.node.metadata.image());
    let site = image.broker(own_id).and_then(|own| own.site_name());
    let neighbours =
        image.brokers().filter(|broker| site.is_some() && broker.site_name() == site).map(|broker| broker.id);
    let options = FollowOptions {
        interval_ms: config.interval_ms as i64,
        base_interval_ms: config.base_interval_ms as i64,
        keep_ms: config.keep_ms as i64,
        hold_ms: config.hold_ms as i64,
        check_interval_ms: config.check_interval_ms as i64,
        memory_bytes: journal.node.config.memory.shares().journal_bytes,
        skip: Vec::new(),
        term,
        known_writers: journal.known_writers.lock().clone(),
        near: [own_id].into_iter().chain(neighbours).collect(),
        has_restored: config.restores_if_empty,
        continues_restored: image.is_level_13(),
        had_journal: *journal.had_journal.lock(),
        has_paused: *journal.has_paused.lock(),
    };
    drop(image);
    loop {
        let Err(error) = Box::pin(follow::run(&options, cluster, repository, &journal.monitor, &LogLines)).await;
        warn!("the continuous backup cannot begin, and tries again: {error}");
        sleep(RETRY_PAUSE).await;
    }
}
