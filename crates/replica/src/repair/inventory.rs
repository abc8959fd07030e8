//! Looks for missing and short files in all logs: at the start, and then again and again.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use chronik_log::Storage;
use chronik_runtime::clock::now_ms;
use chronik_state::ids::LogId;
use tracing::warn;

/// The pause after a pass. It grows with the number of files, so that passes take about a thousandth of a core.
const PAUSE_MIN: Duration = Duration::from_secs(10);
const PAUSE_PER_FILE: Duration = Duration::from_millis(10);
/// After so many files, repairs get their turn.
const STEP_FILES: usize = 1_000;

pub(super) struct Inventory {
    pub(super) next_at: Instant,
    /// The logs that are left in this pass.
    logs: Vec<LogId>,
    files: usize,
    /// Logs whose last inspection failed, and was logged.
    failing: BTreeSet<LogId>,
}

impl Inventory {
    pub(super) fn new() -> Self {
        Inventory { next_at: Instant::now(), logs: Vec::new(), files: 0, failing: BTreeSet::new() }
    }

    /// Inspects the next logs, if it is time.
    pub(super) fn step(&mut self, storage: &Storage, name: impl Fn(LogId) -> String) {
        if Instant::now() < self.next_at {
            return;
        }
        if self.logs.is_empty() {
            (self.logs, self.files) = (storage.log_ids(), 0);
            self.failing.retain(|id| storage.log(*id).is_some());
        }
        let files_max = self.files + STEP_FILES;
        while self.files < files_max
            && let Some(id) = self.logs.pop()
        {
            match storage.log(id).map_or(Ok(Default::default()), |log| log.inspect_files(now_ms())) {
                Ok(inspected) => {
                    self.failing.remove(&id);
                    // An empty log takes time too.
                    self.files += inspected.files.max(1);
                    if inspected.restored > 0 {
                        warn!(
                            partition = name(id),
                            segments = inspected.restored,
                            "another program has deleted open segment files; the node has written them again. \
                             To free disk space, lower the retention of the topic"
                        );
                    }
                }
                Err(error) if self.failing.insert(id) => {
                    warn!(partition = name(id), "the files of the partition cannot be checked: {error}");
                }
                Err(_) => {}
            }
        }
        if self.logs.is_empty() {
            self.next_at = Instant::now() + PAUSE_MIN.max(PAUSE_PER_FILE * self.files as u32);
        }
    }
}
