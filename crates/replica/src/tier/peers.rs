//! Looks for the newest segment of each leader, to find a node with a store of its own. A copy of the store has the same `owner`.

use std::collections::BTreeMap;
use std::rc::Rc;

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::tier::{SegmentId, TieredSegment};
use chronik_tier::ErrorKind;
use chronik_tier::segment::{TierError, names};
use tracing::debug;

use super::losses::pause;
use super::status::{ROOT, TierWork};
use super::thread::Worker;

pub(super) async fn run(worker: Rc<Worker>) {
    worker.manager.metadata.until_current().await;
    let mut found = BTreeMap::new();
    loop {
        pause(&worker).await;
        match round(&worker, &mut found).await {
            Ok(missing) => worker.tier.board.note(ROOT, TierWork::Check, missing.as_ref()),
            // The other work on the store reports an outage.
            Err(error) => debug!("the segments of the other nodes cannot be checked: {error}"),
        }
    }
}

/// Returns the error for a missing segment of another node. `found` has the last one that each node was asked for.
async fn round(worker: &Worker, found: &mut BTreeMap<BrokerId, SegmentId>) -> Result<Option<TierError>, TierError> {
    let (image, mut missing) = (worker.manager.metadata.image(), None);
    if worker.manager.cluster.is_none() || !image.tier().has_segments() {
        return Ok(None);
    }
    for (leader, (log, segment)) in image.newest_tiered_segments(worker.manager.config.node_id) {
        let Some(key) = names::partition(image.tier(), log).map(|it| names::index(&names::segment(&it, segment.id)))
        else {
            continue;
        };
        if found.get(&leader) == Some(&segment.id) {
            continue;
        }
        let is_own = leader == worker.manager.config.node_id;
        match worker.store.head(&key).await {
            // The leader goes on looking, to mend a loss that another node would take for a separate store.
            Ok(_) => found.extend((!is_own).then_some((leader, segment.id))),
            Err(error) if error.kind != ErrorKind::NotFound => return Err(error.into()),
            Err(_) if !is_live(worker, log, &segment) => {}
            Err(_) if is_own => worker.checks.suspect(log, &segment, segment.end_offset - 1),
            Err(_) => missing = Some(TierError::OfOtherNode { key, leader }),
        }
    }
    Ok(missing)
}

/// Retention may delete a segment at any time.
fn is_live(worker: &Worker, log: LogId, segment: &TieredSegment) -> bool {
    worker.manager.metadata.image().tier().log(log).is_some_and(|tiered| tiered.contains(segment.id))
}
