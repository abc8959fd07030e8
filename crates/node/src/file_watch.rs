//! Stops a store whose files another program has deleted, renamed or replaced, and writes these files back. It asks for a
//! checkpoint that replaces overwritten files, and notes the end of each write-ahead log for the next start. Each store has its own
//! thread, because a disk may hang.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::disk::is_full;
use chronik_log::{Fatal, GuardedDisk, WalEnd};
use chronik_runtime::stores::{FIRST_STORE, Store, Stores};
use chronik_runtime::thread;
use tracing::{debug, error, info, warn};

use crate::overwritten::{SAVE_WAIT, ask_for_space, check_overwritten, replace_before_exit};

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The other program gets this time to finish, or it would delete the saved files too.
const SETTLE: Duration = Duration::from_millis(250);
const SAVES_MAX: usize = 3;
/// A stop waits so long for the last look at a disk that may hang.
const FAILED_DISK_WAIT: Duration = Duration::from_secs(1);
const JOIN_EVERY: Duration = Duration::from_millis(1);

/// See the module.
pub(crate) struct FileWatch {
    threads: Vec<(Arc<Watcher>, JoinHandle<()>)>,
    /// Dropping them begins the last looks.
    running: Vec<Sender<()>>,
}

struct Watcher {
    disk: Arc<GuardedDisk>,
    stores: Arc<Stores>,
    store: Arc<Store>,
}

impl FileWatch {
    /// Starts the threads. The newest file of each log is noted before this returns, and so before it takes a record.
    pub(crate) fn spawn(disk: &Arc<GuardedDisk>, stores: &Arc<Stores>) -> io::Result<Self> {
        stores.check_lost_records()?;
        let mut watch = FileWatch { threads: Vec::new(), running: Vec::new() };
        for store in stores.iter() {
            let (disk, stores) = (Arc::clone(disk), Arc::clone(stores));
            let watcher = Arc::new(Watcher { disk, stores, store: Arc::clone(store) });
            let ((running, ended), own, noted) = (mpsc::channel(), Arc::clone(&watcher), watcher.note_end(None));
            let run = Box::new(move || own.run(&ended, noted));
            let thread =
                thread::spawn("file-watch".to_owned(), "the thread that watches the files", &store.shutdown, run)?;
            watch.threads.push((watcher, thread));
            watch.running.push(running);
        }
        Ok(watch)
    }

    /// Takes a last look at each store. The end of the process would free its deleted files.
    pub(crate) fn close(self, is_interrupted: bool) {
        drop(self.running);
        let began = Instant::now();
        for (watcher, thread) in self.threads {
            while !thread.is_finished() && began.elapsed() < watcher.patience(is_interrupted) {
                std::thread::sleep(JOIN_EVERY);
            }
        }
    }
}

impl Watcher {
    fn run(&self, ended: &Receiver<()>, mut noted: Option<WalEnd>) {
        let mut is_overwritten = self.replace_overwritten(false);
        while ended.recv_timeout(LOOK_EVERY) == Err(RecvTimeoutError::Timeout) {
            if self.look().is_none() {
                noted = self.note_end(noted);
                is_overwritten = self.replace_overwritten(is_overwritten);
            }
            if self.store.index == FIRST_STORE && self.stores.lost_records().is_some() {
                // After a failure the report stays.
                let _ = self.stores.check_lost_records();
            }
            // The first store has the metadata, whose files change until the node has stopped.
            if self.store.index != FIRST_STORE && self.store.shutdown.has_failed() {
                break;
            }
        }
        // A stop may have ended the task that notes it at the failure.
        self.stores.note_unsynced_end(&self.store);
        self.save();
        self.store.is_saving_files.store(false, Ordering::Relaxed);
        // After a clean stop the checkpoint and the ledger know the end. Version 0.18 would let the note go stale.
        if !self.has_failed() && self.store.storage.replay_bytes() == 0 {
            let _ = self.stores.directories.forget_wal_end(self.store.index);
        }
    }

    /// Fails the store if a file is displaced, and returns the reason.
    fn look(&self) -> Option<Fatal> {
        let reason = Fatal::displaced(&self.disk.first_displaced(self.store.storage.directory())?);
        if !self.store.shutdown.has_failed() {
            self.store.shutdown.fail(&reason);
        }
        Some(reason)
    }

    /// Asks for a checkpoint while a file is overwritten. Returns whether one is.
    fn replace_overwritten(&self, was_overwritten: bool) -> bool {
        let is_overwritten = check_overwritten(&self.store.storage, was_overwritten);
        if is_overwritten {
            self.store.maintenance.ask_for_room();
        } else if was_overwritten {
            info!(directory = %self.store.path.display(), "the node has replaced the overwritten file");
        }
        is_overwritten
    }

    /// Returns the end that is noted afterwards.
    fn note_end(&self, noted: Option<WalEnd>) -> Option<WalEnd> {
        let end = self.stores.unsynced_end(&self.store).unwrap_or_else(|| self.store.storage.wal_end());
        if noted != Some(end)
            && let Err(error) = self.stores.directories.note_wal_end(self.store.index, end)
        {
            debug!("the end of the write-ahead log of {} was not noted: {error}", self.store.path.display());
            return noted;
        }
        Some(end)
    }

    fn save(&self) {
        let (storage, root) = (&self.store.storage, self.store.storage.directory());
        let deadline = Instant::now() + SAVE_WAIT;
        let on_found = || self.store.is_saving_files.store(true, Ordering::Relaxed);
        // A store that has failed for another reason was not closed.
        if self.has_failed() && !self.disk.has_left(root) && check_overwritten(storage, storage.has_overwritten_file())
        {
            on_found();
            // If the log stays short, the next start has to see that.
            self.note_end(None);
            if let Err(reason) = replace_before_exit(storage) {
                error!("{reason}");
            }
        }
        for reason in std::iter::from_fn(|| self.look()).take(SAVES_MAX) {
            on_found();
            std::thread::sleep(SETTLE);
            if self.disk.has_left(root) {
                warn!(
                    "{} was emptied, moved, replaced or unmounted as a whole, so the node writes nothing back",
                    root.display()
                );
                return;
            }
            storage.halt(reason);
            self.write_back(deadline);
        }
        for log in storage.log_ids().into_iter().filter_map(|id| storage.log(id)) {
            let announce = || {
                on_found();
                warn!(
                    "the node writes back segments that another program has taken from {}",
                    log.directory().display()
                );
            };
            if let Err(error) = log.save_open_segments(&announce) {
                error!("a deleted segment of {} cannot be written back: {error}", log.directory().display());
            }
        }
    }

    /// Tries again until `deadline` while the disk is full: the end of the process would free a deleted file.
    fn write_back(&self, deadline: Instant) {
        for attempt in 0_u32.. {
            let mut lacks_space = false;
            for (path, written) in self.disk.write_back(self.store.storage.directory()) {
                match written {
                    Ok(()) => warn!(file = %path.display(), "the node has written the file back"),
                    Err(error) if is_full(&error) && Instant::now() < deadline => lacks_space = true,
                    Err(error) => error!(file = %path.display(), "the file cannot be written back: {error}"),
                }
            }
            if !lacks_space {
                return;
            }
            if attempt == 0 {
                ask_for_space(&self.store.storage, "write deleted files back");
            }
            std::thread::sleep(LOOK_EVERY);
        }
    }

    fn has_failed(&self) -> bool {
        self.store.is_offline() || self.stores.first().shutdown.has_failed()
    }

    fn patience(&self, is_interrupted: bool) -> Duration {
        let may_hang = is_interrupted || self.has_failed();
        if may_hang && !self.store.is_saving_files.load(Ordering::Relaxed) { FAILED_DISK_WAIT } else { SAVE_WAIT }
    }
}
