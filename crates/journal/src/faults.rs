//! The faults of the restore at a node's start. An incomplete restore leaves a mark, so that a restart does not end its report.

use std::sync::Arc;

use chronik_client::backup::RestoreOutcome;
use chronik_log::Storage;
use chronik_log::mark::RESTORE_INCOMPLETE;
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_state::health::Health;
use chronik_units::time::rfc3339;
use parking_lot::Mutex;
use tracing::warn;

/// Every node has one, because the keys of `[backup]` may be removed after the restore.
pub struct RestoreFaults {
    config: Arc<Config>,
    storage: Arc<Storage>,
    /// The end of the restore, and its faults.
    found: Mutex<Option<(i64, RestoreOutcome)>>,
}

impl RestoreFaults {
    /// Reads the mark of an earlier process. `storage` is that of `data_dir`.
    pub fn new(config: Arc<Config>, storage: Arc<Storage>) -> RestoreFaults {
        let marked_ms = RESTORE_INCOMPLETE.peek(storage.disk(), &config.data_dir).unwrap_or_else(|error| {
            warn!("the status cannot tell whether a restore was incomplete, because its mark is unreadable: {error}");
            None
        });
        let found = marked_ms.map(|time_ms| {
            let line = format!("the parts that node {} has logged at {}", config.node_id, rfc3339(time_ms));
            (time_ms, RestoreOutcome { lacks: vec![line], warnings: Vec::new(), age_ms: 0 })
        });
        RestoreFaults { config, storage, found: Mutex::new(found) }
    }

    /// Returns none unless this process has restored the cluster, or an earlier one has left the mark.
    pub fn outcome(&self) -> Option<RestoreOutcome> {
        let (ended_ms, outcome) = self.found.lock().clone()?;
        Some(RestoreOutcome { age_ms: now_ms().saturating_sub(ended_ms).max(0), ..outcome })
    }

    /// Adds the faults as problems.
    pub fn examine(&self, health: &mut Health) {
        if let Some(outcome) = self.outcome() {
            chronik_operations::status::backup::add_restore(health, &outcome);
        }
    }

    /// Notes a restore that ends now.
    pub(crate) fn note(&self, lacks: Vec<String>, warnings: Vec<String>) {
        *self.found.lock() = Some((now_ms(), RestoreOutcome { lacks, warnings, age_ms: 0 }));
    }

    /// Logs the parts that a restore lacks, and leaves the mark if there are any.
    pub(crate) async fn keep(&self, lacks: Vec<String>) {
        if lacks.is_empty() {
            return;
        }
        for line in &lacks {
            warn!("the restore is incomplete: it lacks {line}");
        }
        self.note(lacks, Vec::new());
        let (storage, config) = (Arc::clone(&self.storage), Arc::clone(&self.config));
        let leave = move || RESTORE_INCOMPLETE.leave(storage.disk(), &config.data_dir, now_ms());
        if let Ok(Err(error)) = tokio::task::spawn_blocking(leave).await {
            warn!("a restart will end the report of the incomplete restore, because its mark is not on disk: {error}");
        }
    }
}
