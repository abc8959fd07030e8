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
        sleep(if worker.store.is_directory() { DIRECTORY_PAUSE } else { BUCKET_PAUSE }).await;
    }
}

async fn read_notes(worker: &Worker) -> Result<(), TierError> {
    let image = worker.manager.metadata.image();
    let Some(root) = names::root(image.tier()) else { return Ok(()) };
    for object in worker.store.list(&names::losses(&root)).await? {
        let Some((log, generation, offset)) = object.key.rsplit('/').next().and_then(names::parse_loss) else {
            continue;
        };
        let tiered = image.tier().log(log).filter(|_| image.tier().generation(log.topic) == Some(generation));
        if is_dead_topic(&image, log.topic, generation) || tiered.is_some_and(|tiered| offset < tiered.start_offset()) {
            worker.store.delete(&object.key).await?;
        } else if let Some(segment) = tiered.and_then(|tiered| tiered.segments_from(offset).next()) {
            worker.checks.suspect(log, segment, offset);
        }
    }
    Ok(())
}

/// Writes or deletes the note of a record. After a failure, the next check of that record tries again.
pub(super) async fn set_note(worker: &Worker, log: LogId, offset: Offset, is_lost: bool) {
    let Some(key) = names::loss(worker.manager.metadata.image().tier(), log, offset) else { return };
    let result =
        if is_lost { worker.store.put_same(&key, Bytes::new()).await } else { worker.store.delete(&key).await };
    if let Err(error) = result {
        debug!(key, "the note of a lost record cannot be changed: {error}");
    }
}
