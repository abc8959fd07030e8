//! Fills the cache with the indexes and chunks that readers have requested.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_runtime::task::spawn_local;
use chronik_state::ids::LogId;
use chronik_tier::segment::{TierError, names};
use chronik_tier::{ErrorKind, StoreError};
use tokio::time::{Instant, timeout};

use super::losses::set_note;
use super::thread::Worker;
use crate::tier_cache::Item;

/// Readers that found no room try again after this time.
const CROWDED_PAUSE: Duration = Duration::from_millis(5);
const EXPIRY_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn run(worker: Rc<Worker>) {
    let cache = &worker.tier.cache;
    let (mut last_pass, mut last_expiry) = (Instant::now(), Instant::now());
    loop {
        if last_expiry.elapsed() >= EXPIRY_INTERVAL {
            last_expiry = Instant::now();
            cache.expire();
        }
        if last_pass.elapsed() >= CROWDED_PAUSE {
            last_pass = Instant::now();
            wake_readers(&worker, cache.take_crowded());
        }
        for (log, directory, item) in cache.take_requests() {
            spawn_local(load(Rc::clone(&worker), log, directory, item));
        }
        let is_crowded = cache.is_crowded();
        if is_crowded || cache.cache_bytes() > 0 {
            let _ = timeout(if is_crowded { CROWDED_PAUSE } else { EXPIRY_INTERVAL }, cache.requested.notified()).await;
        } else {
            cache.requested.notified().await;
        }
    }
}

async fn load(worker: Rc<Worker>, log: LogId, directory: Arc<str>, item: Item) {
    let loaded = item.read(&worker.store, &directory).await;
    // Retention may have deleted the segment meanwhile.
    let is_live =
        worker.manager.metadata.image().tier().log(log).is_some_and(|tiered| tiered.contains(item.segment.id));
    // An intact index says nothing about the chunks.
    if is_live && (item.is_chunk() || loaded.is_err()) {
        worker.tier.board.note_read(log, item.segment.end_offset, loaded.as_ref().err());
        let is_lost = match &loaded {
            Err(TierError::Store(StoreError { kind: ErrorKind::NotFound, .. })) => has_owner(&worker).await,
            loaded => matches!(loaded, Err(TierError::Damaged(_))),
        };
        let offset = item.end_offset().min(item.segment.end_offset) - 1;
        // The checks watch only the first loss of a partition, so the read itself notes this one.
        if is_lost && !worker.tier.cache.is_lost(log, item.segment.id) {
            set_note(&worker, log, offset, true).await;
        }
        worker.tier.cache.set_lost(log, item.segment.id, is_lost);
        if loaded.is_err() {
            // A replica may have uploaded the segment again.
            worker.tier.cache.forget_index(log, item.segment.id);
        }
        if loaded.as_ref().is_err_and(|error| error.is_loss() || error.is_archived()) {
            worker.checks.suspect(log, &item.segment, offset);
        }
    }
    worker.tier.cache.finish(log, item, loaded.ok());
    wake_readers(&worker, [log].into());
}

/// A store without the object `owner` may be a wrong one, or not mounted.
async fn has_owner(worker: &Worker) -> bool {
    let Some(key) = names::owner(worker.manager.metadata.image().tier()) else { return false };
    worker.store.head(&key).await.is_ok()
}

fn wake_readers(worker: &Worker, logs: BTreeSet<LogId>) {
    let partitions = logs.iter().filter_map(|log| worker.manager.partitions.partition(*log));
    partitions.for_each(|partition| partition.wake_readers());
    if !logs.is_empty() {
        worker.tier.cache.changed.notify_waiters();
    }
}
