//! Checks the [old copies](crate::partition::old_copies) of this node, and uploads what the store has lost of them.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chronik_state::metadata::configs::TopicSettings;
use chronik_state::tier::recheck_ms;
use chronik_tier::segment::TierError;
use tokio::time::sleep;
use tracing::debug;

use super::check::of_old_copy;
use super::losses::set_note;
use super::status::{ROOT, TierWork};
use super::thread::Worker;
use crate::partition::Partition;
use crate::partition::old_copies::OldCopy;
use crate::tier_cache::Tiered;

pub(super) async fn run(worker: Rc<Worker>) {
    let copies = &worker.manager.partitions.old_copies;
    worker.manager.metadata.until_current().await;
    let mut failures = 0;
    loop {
        let mut kept = None;
        for copy in copies.unchecked() {
            match check(&worker, copy).await {
                Ok(None) => copies.note_checked(copy),
                Ok(last_copy) => kept = kept.or(last_copy),
                // The other work on the store reports an outage.
                Err(error) => debug!(partition = %copy.1, "an old copy cannot be checked: {error}"),
            }
        }
        worker.tier.board.note(ROOT, TierWork::Read, kept.as_ref());
        tokio::select! {
            () = copies.has_unchecked.notified() => failures = 0,
            () = sleep(Duration::from_millis(recheck_ms(failures) as u64)), if !copies.unchecked().is_empty() => failures += 1,
        }
    }
}

/// Returns the reason why the copy has to stay.
async fn check(worker: &Worker, (store, id): OldCopy) -> Result<Option<TierError>, TierError> {
    let (manager, image) = (&worker.manager, worker.manager.metadata.image());
    let (log, tiered) = (manager.stores.at(store).storage.log(id), Tiered::of(Some(&worker.tier.cache), &image, id));
    let (Some(log), Some(tiered), Some(topic)) = (log, tiered, image.topic_by_id(id.topic)) else { return Ok(None) };
    let directory = log.directory().display().to_string();
    let settings =
        TopicSettings::resolve(&topic.configs, manager.live.load().layers(&image, &manager.config.node_id.to_string()));
    let partition = Partition::open(id, store, log, Arc::new(settings));
    partition.set_tiered(Some(Arc::clone(&tiered)));
    let Some(lost) = of_old_copy(worker, &partition, &tiered).await? else { return Ok(None) };
    set_note(worker, id, lost.offset, true).await;
    Ok(Some(TierError::InOldCopy { directory, cause: Box::new(lost.cause) }))
}
