//! Writes the remarks and the progress of a backup's tasks to the node's log.

use std::time::Duration;

use chronik_backup::{Observer, Reading};
use futures_util::future::LocalBoxFuture;
use tracing::{info, warn};

pub(crate) struct LogLines;

impl Observer for LogLines {
    fn remark(&self, text: &str) {
        match text.strip_prefix("warning: ") {
            Some(warning) => warn!("{warning}"),
            None => info!("{}", text.trim_start_matches("note: ")),
        }
    }

    fn progress_interval(&self) -> Duration {
        Duration::from_secs(10)
    }

    fn progress(&self, Reading { done_bytes, total_bytes, .. }: Reading, _: bool) {
        info!(done_bytes, total_bytes, "restoring the records of the backup");
    }

    /// The thread drops its task when the node stops.
    fn interrupted(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}
