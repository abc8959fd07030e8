//! Writes the remarks and the progress of a backup's tasks to the node's log.

use std::cell::RefCell;
use std::time::Duration;

use chronik_backup::{Observer, Reading};
use chronik_units::text::harmless;
use futures_util::future::LocalBoxFuture;
use tracing::{info, warn};

use crate::faults::RestoreFaults;

/// The status shows fewer.
const WARNINGS_KEPT_MAX: usize = 32;

pub(crate) struct LogLines;

/// Also keeps the first warnings and the missing parts, for the status.
pub(crate) struct KeptWarnings<'a> {
    pub(crate) warnings: RefCell<Vec<String>>,
    pub(crate) faults: &'a RestoreFaults,
}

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

impl Observer for KeptWarnings<'_> {
    fn remark(&self, text: &str) {
        LogLines.remark(text);
        let mut kept = self.warnings.borrow_mut();
        if kept.len() < WARNINGS_KEPT_MAX {
            kept.extend(text.strip_prefix("warning: ").map(harmless));
        }
    }

    fn progress_interval(&self) -> Duration {
        LogLines.progress_interval()
    }

    fn progress(&self, reading: Reading, is_last: bool) {
        LogLines.progress(reading, is_last);
    }

    fn before_opening(&self, lacks: &[String]) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.faults.keep(lacks.iter().map(|line| harmless(line)).collect()))
    }

    fn interrupted(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }
}
