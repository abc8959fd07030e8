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

/// Call it once the metadata has the loss. It removes the marks last, so that a start after a crash repeats it.
pub(crate) fn recover(
    directories: &Directories,
    image: &Image,
    lost: Option<&BTreeSet<LogId>>,
) -> Result<(), StartError> {
    if let Some(lost) = lost {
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
