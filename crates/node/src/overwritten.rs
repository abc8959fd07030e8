//! Replaces a write-ahead log or a checkpoint that another program has overwritten, before the process ends (ADR 0120).

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use chronik_log::{Fatal, Storage, UpkeepError};
use chronik_runtime::clock::now_ms;
use chronik_runtime::stores::Store;
use tracing::error;

/// A stop waits so long for files that are being saved. The systemd unit's `TimeoutStopSec` has to be longer.
pub(crate) const SAVE_WAIT: Duration = Duration::from_secs(300);
const RETRY_EVERY: Duration = Duration::from_secs(1);

/// Closes a storage, after it has replaced a file that was overwritten since the last look.
pub(crate) fn check_and_close(store: &Store) -> Result<(), UpkeepError> {
    if check_overwritten(&store.storage, store.storage.has_overwritten_file()) {
        store.is_saving_files.store(true, Ordering::Relaxed);
        let replaced = replace_before_exit(&store.storage);
        store.is_saving_files.store(false, Ordering::Relaxed);
        replaced?;
    }
    store.storage.close(now_ms())
}

/// Makes the checkpoint for an overwritten file, once the thread `upkeep` has ended. It waits for space, and halts the storage if it fails.
pub(crate) fn replace_before_exit(storage: &Storage) -> Result<(), Fatal> {
    let (deadline, mut attempts) = (Instant::now() + SAVE_WAIT, 0);
    while let Some(path) = storage.find_overwritten() {
        if attempts == 1 {
            ask_for_space(storage, "replace the overwritten file");
        }
        std::thread::sleep(RETRY_EVERY * attempts.min(1));
        attempts += 1;
        let cause = storage.upkeep(now_ms(), true).err().unwrap_or(UpkeepError::Full);
        if matches!(cause, UpkeepError::Fatal(_)) || Instant::now() >= deadline {
            let reason = Fatal::overwritten(&path, &cause);
            storage.halt(reason.clone());
            return Err(reason);
        }
    }
    Ok(())
}

pub(crate) fn ask_for_space(storage: &Storage, task: &str) {
    error!(
        directory = %storage.directory().display(),
        "the disk has no room to {task}. Free space within {} s, and do not kill the node",
        SAVE_WAIT.as_secs()
    );
}

/// Logs a newly overwritten file. Returns whether any waits for its checkpoint.
pub(crate) fn check_overwritten(storage: &Storage, was_known: bool) -> bool {
    let found_by_checkpoint = || storage.has_overwritten_file().then(|| storage.directory().join("checkpoint"));
    let found = storage.find_overwritten().or_else(found_by_checkpoint);
    if let Some(path) = found.as_ref().filter(|_| !was_known) {
        error!(
            file = %path.display(),
            "another program has truncated or overwritten the file. The node replaces it from its memory: do not kill it \
             before that, and keep cleanup jobs out of its directories"
        );
    }
    found.is_some()
}
