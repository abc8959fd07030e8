//! Completes the start of a single node whose logs have lost their ends, or are offline.

use std::collections::BTreeSet;

use chronik_coordinator::after_loss::{self, Logs};
use chronik_log::directories::Directories;
use chronik_log::directories::set_back::{self, Cause};
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use tracing::error;

use crate::error::StartError;

const CAUSES: [Cause; 2] = [Cause::Accepted, Cause::LostEnd];

/// Returns the logs of the disks that have lost an end; `None` if no disk has.
pub(crate) fn find(directories: &Directories) -> Result<Option<BTreeSet<LogId>>, StartError> {
    let (first, mut lost) = (&directories.open[0].storage, None::<BTreeSet<LogId>>);
    for cause in CAUSES {
        if let Some(logs) = set_back::logs(first, first.directory(), cause).map_err(StartError::Mark)? {
            lost.get_or_insert_default().extend(logs);
        }
    }
    Ok(lost)
}

/// Finds the replicas again whose moves an older `data_dir` lacks. The disk that shows this may return only at a later start.
pub(crate) fn adopt_moved(directories: &Directories) -> Result<(), StartError> {
    if find(directories)?.is_some() {
        directories.adopt_latest()?;
    }
    Ok(())
}

fn has_lost_metadata(directories: &Directories) -> Result<bool, StartError> {
    let first = &directories.open[0].storage;
    set_back::is_first_marked(first.disk(), first.directory()).map_err(StartError::Mark)
}

/// Names the offsets that are no longer local, and of whose tiered segments the metadata knows nothing.
fn report_lost_segments(directories: &Directories, image: &Image) {
    for (id, log) in directories.logs() {
        let (tiered, Some(topic)) = (image.tier().log(id), image.topic_by_id(id.topic)) else { continue };
        let is_tiered = tiered.is_some() || chronik_state::tier::is_enabled(&topic.configs);
        let (first, end) = (tiered.map_or(0, |tiered| tiered.end_offset()), log.log_start_offset());
        if is_tiered && first < end {
            error!(
                topic = &*topic.name,
                partition = id.partition,
                "the metadata may have lost the tiered segments with the offsets {first} to {}, which the node cannot serve. To save \
                 them, copy the store before you delete `records-lost` or `deletions-held`",
                end - 1
            );
        }
    }
}

/// Call it once the metadata has the loss. It removes the marks last, so that a start after a crash repeats it.
pub(crate) fn recover(
    directories: &Directories,
    image: &Image,
    lost: Option<&BTreeSet<LogId>>,
) -> Result<(), StartError> {
    if let Some(lost) = lost {
        if has_lost_metadata(directories)? {
            report_lost_segments(directories, image);
        }
        after_loss::recover(&Logs::new(image, directories, lost))?;
    } else if !directories.missing().is_empty()
        && let Err(error) = after_loss::abort_with_offline_partitions(&Logs::new(image, directories, &BTreeSet::new()))
    {
        error!("the node cannot abort the transactions that have a partition on an offline disk: {error}");
    }
    let first = &directories.open[0].storage;
    for cause in CAUSES.into_iter().filter(|_| lost.is_some()) {
        set_back::forget(first.disk(), first.directory(), cause).map_err(StartError::Mark)?;
    }
    Ok(())
}
