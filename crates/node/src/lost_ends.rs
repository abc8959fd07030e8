//! Completes the start of a single node whose logs have lost their ends.

use std::collections::{BTreeMap, BTreeSet};

use chronik_coordinator::after_loss::{self, Logs};
use chronik_log::directories::Directories;
use chronik_log::directories::set_back::{self, Cause};
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use tracing::warn;

use crate::error::StartError;

const CAUSES: [Cause; 2] = [Cause::Accepted, Cause::LostEnd];

/// Call it once the metadata has the loss. It removes the marks last, so that a start after a crash repeats it.
pub(crate) fn recover(directories: &Directories, image: &Image) -> Result<(), StartError> {
    let first = &directories.open[0].storage;
    let mut lost: Option<BTreeSet<LogId>> = None;
    for cause in CAUSES {
        if let Some(logs) = set_back::logs(first, first.directory(), cause).map_err(StartError::Mark)? {
            lost.get_or_insert_default().extend(logs);
        }
    }
    let Some(lost) = lost else { return Ok(()) };
    if !lost.is_empty() {
        log_ends(directories, image, &lost);
        after_loss::recover(&Logs::new(image, directories, &lost))?;
    }
    CAUSES
        .into_iter()
        .try_for_each(|cause| set_back::forget(first.disk(), first.directory(), cause))
        .map_err(StartError::Mark)
}

fn log_ends(directories: &Directories, image: &Image, lost: &BTreeSet<LogId>) {
    let (logs, mut ends) = (directories.logs(), BTreeMap::<&str, Vec<String>>::new());
    for id in lost {
        let Some(topic) = image.topic_by_id(id.topic) else { continue };
        let end_offset = logs.get(id).map_or(0, |log| log.log_end_offset());
        ends.entry(&topic.name).or_default().push(format!("{}:{end_offset}", id.partition));
    }
    for (topic, ends) in ends {
        warn!(topic, ends = ends.join(" "), "partitions may lack the records from these offsets on");
    }
}
