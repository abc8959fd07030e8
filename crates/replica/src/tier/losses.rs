//! Tells all replicas of a loss that one has found and not mended. An empty object in the store notes it, also over restarts.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use chronik_state::ids::{LogId, Offset};
use chronik_state::tier::collect::is_dead_topic;
use chronik_tier::segment::{TierError, names};
use tokio::time::sleep;
use tracing::debug;

use super::thread::Worker;

/// A bucket charges for each listing.
const BUCKET_PAUSE: Duration = Duration::from_secs(30);
const DIRECTORY_PAUSE: Duration = Duration::from_secs(5);

pub(super) async fn run(worker: Rc<Worker>) {
    worker.manager.metadata.until_current().await;
    loop {
        // The other work on the store reports an outage.
        if let Err(error) = read_notes(&worker).await {
            debug!("the notes of lost records cannot be read: {error}");
        }
        tokio::select! {
            () = pause(&worker) => {}
            () = worker.notes_wanted.notified() => {}
        }
    }
}

/// Waits between two searches for losses.
pub(super) async fn pause(worker: &Worker) {
    sleep(if worker.store.is_directory() { DIRECTORY_PAUSE } else { BUCKET_PAUSE }).await;
}

async fn read_notes(worker: &Worker) -> Result<(), TierError> {
    let image = worker.manager.metadata.image();
    let Some(root) = names::root(image.tier()) else { return Ok(()) };
    for object in worker.store.list(&names::losses(&root)).await? {
        let Some((log, generation, offset)) = object.key.rsplit('/').next().and_then(names::parse_loss) else {
            continue;
        };
        let tiered = image.tier().log(log).filter(|_| image.tier().generation(log.topic) == Some(generation));
        let segment =
            tiered.and_then(|tiered| tiered.segments_from(offset).next()).filter(|it| it.id.base_offset <= offset);
        // The store may also lack later records of that segment, which the partition still has.
        let is_deleted = segment.is_none() && tiered.is_some_and(|tiered| offset < tiered.start_offset());
        let is_mended = worker.mended_notes.borrow().contains(&object.key);
        if is_mended || is_deleted || is_dead_topic(&image, log.topic, generation) {
            delete_note(worker, object.key).await;
        } else if let Some(segment) = segment {
            worker.checks.suspect(log, segment, offset);
        }
    }
    Ok(())
}

/// Writes or deletes the note of a record. If the write fails, the next check of that record tries again.
pub(super) async fn set_note(worker: &Worker, log: LogId, offset: Offset, is_lost: bool) {
    let Some(key) = names::loss(worker.manager.metadata.image().tier(), log, offset) else { return };
    if !is_lost {
        return delete_note(worker, key).await;
    }
    worker.mended_notes.borrow_mut().remove(&key);
    if let Err(error) = worker.store.put_same(&key, Bytes::new()).await {
        debug!(key, "the note of a lost record cannot be written: {error}");
    }
}

async fn delete_note(worker: &Worker, key: String) {
    match worker.store.delete(&key).await {
        Ok(()) => _ = worker.mended_notes.borrow_mut().remove(&key),
        Err(error) => {
            debug!(key, "the note of a lost record cannot be deleted: {error}");
            worker.mended_notes.borrow_mut().insert(key);
        }
    }
}
