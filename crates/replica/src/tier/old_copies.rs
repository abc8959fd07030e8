//! Checks the [old copies](crate::partition::old_copies) of this node, and uploads what the store has lost of them.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_state::metadata::configs::TopicSettings;
use chronik_state::tier::recheck_ms;
use chronik_tier::ErrorKind;
use chronik_tier::segment::{TierError, names};
use tokio::time::sleep;

use super::check::{Unchecked, of_old_copy};
use super::losses::set_note;
use super::status::{ROOT, TierWork};
use super::thread::Worker;
use crate::partition::Partition;
use crate::partition::old_copies::{Checked, OldCopy};
use crate::tier_cache::Tiered;

pub(super) async fn run(worker: Rc<Worker>) {
    let copies = &worker.manager.partitions.old_copies;
    worker.manager.metadata.until_current().await;
    let mut failures = 0;
    loop {
        let kept = check_all(&worker).await;
        worker.tier.board.note(ROOT, TierWork::Read, kept.as_ref());
        tokio::select! {
            () = copies.has_unchecked.notified() => failures = 0,
            () = sleep(Duration::from_millis(recheck_ms(failures) as u64)), if !copies.unchecked().is_empty() => failures += 1,
        }
    }
}

/// Returns the reason why a copy stays, preferably that of a last copy.
async fn check_all(worker: &Worker) -> Option<TierError> {
    let copies = &worker.manager.partitions.old_copies;
    let (mut last_copy, mut unchecked, mut outage) = (None, None, None::<String>);
    for copy in copies.unchecked() {
        let store = worker.manager.stores.at(copy.0);
        let end_offset = || store.storage.log(copy.1).map(|log| log.log_end_offset());
        let checked_end_offset = end_offset();
        let is_tiered = worker.manager.metadata.image().tier().log(copy.1).is_some();
        let checked = match outage.clone().filter(|_| is_tiered) {
            // Each further check would wait for its timeout.
            Some(cause) => Err(cause),
            None => match check(worker, copy).await {
                Ok(lost) => Ok(lost),
                Err(Unchecked { cause, has_missed }) => {
                    outage = (!has_missed && is_store_down(worker).await).then(|| cause.to_string());
                    Err(cause.to_string())
                }
            },
        };
        // It has been a replica meanwhile.
        if end_offset() != checked_end_offset {
            continue;
        }
        let directory = store.storage.log(copy.1).map(|log| log.directory().display().to_string()).unwrap_or_default();
        let checked = match checked {
            Ok(None) => Checked::Found,
            Ok(Some(cause)) => {
                last_copy.get_or_insert(TierError::InOldCopy { directory, cause: Box::new(cause) });
                Checked::Kept
            }
            Err(cause) => {
                unchecked.get_or_insert(TierError::OldCopyUnchecked { directory, cause });
                if outage.is_some() { Checked::InOutage } else { Checked::Kept }
            }
        };
        // The command that empties a disk names these.
        if checked != Checked::Found {
            store.needed_copies.lock().insert(copy.1);
        }
        copies.note(copy, checked);
    }
    last_copy.or(unchecked)
}

/// Tells an outage from the failure of one object.
async fn is_store_down(worker: &Worker) -> bool {
    let Some(key) = names::owner(worker.manager.metadata.image().tier()) else { return false };
    worker.store.read(&key).await.is_err_and(|error| error.kind != ErrorKind::NotFound)
}

/// Returns the loss for which the copy has to stay.
async fn check(worker: &Worker, (store, id): OldCopy) -> Result<Option<TierError>, Unchecked> {
    let (manager, image) = (&worker.manager, worker.manager.metadata.image());
    let (log, tiered) = (manager.stores.at(store).storage.log(id), Tiered::of(Some(&worker.tier.cache), &image, id));
    let (Some(log), Some(tiered), Some(topic)) = (log, tiered, image.topic_by_id(id.topic)) else { return Ok(None) };
    let settings =
        TopicSettings::resolve(&topic.configs, manager.live.load().layers(&image, &manager.config.node_id.to_string()));
    let partition = Partition::open(id, store, log, Arc::new(settings));
    partition.set_tiered(Some(Arc::clone(&tiered)));
    let Some(lost) = of_old_copy(worker, &partition, &tiered).await? else { return Ok(None) };
    set_note(worker, id, lost.offset, true).await;
    Ok(Some(lost.cause))
}
