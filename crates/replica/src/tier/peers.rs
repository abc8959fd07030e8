//! Looks for the newest segment of each leader, to find a node with a store of its own. A copy of the store has the same `owner`.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::tier::{SegmentId, TieredSegment};
use chronik_tier::ErrorKind;
use chronik_tier::segment::{TierError, names};
use tokio::time::sleep;
use tracing::debug;

use super::losses::pause;
use super::status::{ROOT, TierWork};
use super::thread::Worker;

/// The time in which a node that was paused or cut off learns that a missing segment is deleted.
const CATCH_UP: Duration = Duration::from_secs(5);

/// The results of the last round.
#[derive(Default)]
struct Seen {
    /// The last segment of each partition, unless the store has lacked it. Timestamps do not tell which was uploaded last.
    last: BTreeMap<LogId, SegmentId>,
    /// The last one of each node that the store has shown.
    found: BTreeMap<BrokerId, SegmentId>,
}

pub(super) async fn run(worker: Rc<Worker>) {
    worker.manager.metadata.until_current().await;
    let mut seen = Seen::default();
    loop {
        pause(&worker).await;
        match round(&worker, &mut seen).await {
            Ok(missing) => worker.tier.board.note(ROOT, TierWork::Check, missing.as_ref()),
            // The other work on the store reports an outage.
            Err(error) => debug!("the segments of the other nodes cannot be checked: {error}"),
        }
    }
}

/// Returns the error for a missing segment of another node.
async fn round(worker: &Worker, Seen { last, found }: &mut Seen) -> Result<Option<TierError>, TierError> {
    let (image, mut missing) = (worker.manager.metadata.image(), Vec::new());
    if worker.manager.cluster.is_none() || !image.tier().has_segments() {
        return Ok(None);
    }
    let before = std::mem::take(last);
    let newest = image.newest_tiered_segments(worker.manager.config.node_id, |log, id| {
        last.insert(log, id);
        before.get(&log) != Some(&id)
    });
    for (leader, (log, segment)) in newest {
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
            Err(_) => {
                last.remove(&log);
                missing.push((log, segment, TierError::OfOtherNode { key, leader }));
            }
        }
    }
    if !missing.is_empty() {
        sleep(CATCH_UP).await;
    }
    Ok(missing.into_iter().find(|(log, segment, _)| is_live(worker, *log, segment)).map(|(_, _, error)| error))
}

/// Retention may delete a segment at any time.
fn is_live(worker: &Worker, log: LogId, segment: &TieredSegment) -> bool {
    worker.manager.metadata.image().tier().log(log).is_some_and(|tiered| tiered.contains(segment.id))
}
