//! Opening: the checkpoint, then what the write-ahead log adds to it.

use std::any::Any;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, AtomicUsize, Ordering};

use chronik_state::ids::{LogId, TimestampMs, TopicId};
use parking_lot::{Condvar, Mutex, RwLock};
use rustc_hash::FxHashSet;

use super::replay::{Entries, Logs, replay};
use super::{Recovered, Storage, inodes};
use crate::checkpoint::{CheckpointFile, Loaded};
use crate::chunk::ChunkPool;
use crate::damage::Damages;
use crate::disk::{self, Disk};
use crate::errors::StorageError;
use crate::mutation::Mutation;
use crate::options::StorageOptions;
use crate::partition::shared::Shared;
use crate::partition::shared::checkpointer::Checkpointer;
use crate::partition::{OpenFiles, PartitionLog};
use crate::storage::frugal::FrugalDisk;
use crate::wal::files::is_log_file;
use crate::wal::recover::{Opening, WalEnd};
use crate::wal::{SyncClass, WalOptions};
use crate::wal_directory::WalDirectory;

impl Storage {
    /// Opens the data directory, creating what is missing, and replays what the last checkpoint does not hold.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: StorageOptions,
        now_ms: TimestampMs,
    ) -> Result<(Arc<Self>, Recovered), StorageError> {
        Self::open_witnessed(disk, options, None, false, &|_| Ok(()), now_ms)
    }

    /// The same with these fields of [`Opening`].
    pub(crate) fn open_witnessed(
        disk: Arc<dyn Disk>,
        mut options: StorageOptions,
        noted: Option<WalEnd>,
        refuses_older: bool,
        before_cut: &dyn Fn(bool) -> io::Result<()>,
        now_ms: TimestampMs,
    ) -> Result<(Arc<Self>, Recovered), StorageError> {
        let root = options.data_directory.clone();
        let open_files = open_files(&options);
        let disk: Arc<dyn Disk> = Arc::new(FrugalDisk { disk, open_files: Arc::clone(&open_files) });
        if options.must_exist && is_lost(disk.as_ref(), &root, &root.join("wal"), |name| name.ends_with(".wal"))? {
            return Err(StorageError::Lost { path: root });
        }
        make_directories(disk.as_ref(), &root)?;
        let lock = take_lock(disk.as_ref(), &root.join("lock"))?;
        let mut wal_directory = WalDirectory::find(disk.as_ref(), &options, options.seed ^ now_ms as u64)?;
        if options.must_exist && is_lost(disk.as_ref(), &root, &wal_directory.path(&options), is_log_file)? {
            return Err(StorageError::Lost { path: root });
        }
        let pool = ChunkPool::new(options.chunk_bytes, options.chunks_kept);
        let (file, loaded) = CheckpointFile::open(&disk, &root)?;
        let mut entries = Entries::default();
        let (is_torn, marked_disk) = (AtomicBool::new(false), Arc::clone(&disk));
        let on_torn = || {
            is_torn.store(true, Ordering::Relaxed);
            crate::torn::mark(marked_disk.as_ref(), &root).map_err(StorageError::io("marking a torn write in", &root))
        };
        let free_inode = |directory: &Path| inodes::free_for_start(marked_disk.as_ref(), &root, directory);
        let opening = |directory: &WalDirectory| Opening {
            disk: &disk,
            pool: &pool,
            options: wal_options(&options, directory.path(&options), now_ms),
            replay_lsn: loaded.as_ref().map(|loaded| loaded.replay_lsn),
            durable_lsn: durable_lsn(loaded.as_ref()),
            is_clean: loaded.as_ref().is_some_and(|loaded| loaded.clean),
            accepted_loss: options.accepted_loss,
            trust_entries: options.lacks(Mutation::EntriesUnchecked),
            on_torn_tail: &on_torn,
            noted,
            refuses_older,
            before_cut,
            free_inode: &free_inode,
        };
        let mut moved_wal = None;
        if wal_directory.needs_relocation(&options) {
            opening(&wal_directory).verify().map_err(|error| with_cause(error, &wal_directory, &root))?;
            moved_wal = wal_directory.relocate(disk.as_ref(), &options)?;
        }
        let opened = opening(&wal_directory).open(&mut |entry| {
            entries.add(entry, options.replay_bytes_max.saturating_sub(pool.live_bytes()));
            Ok(())
        });
        let (wal, replayed) = opened.map_err(|error| with_cause(error, &wal_directory, &root))?;
        options.wal_directory = wal_directory.external().map(Path::to_owned);
        let is_new = loaded.is_none() && replayed.entries == 0;
        let loaded = loaded.unwrap_or_default();
        let shared = Arc::new(Shared {
            checkpointer: Mutex::new(Checkpointer::new(file, loaded.replay_lsn)),
            moved_at: AtomicU64::new(0),
            checkpoint_at: AtomicU64::new(0),
            pass_bytes: AtomicU64::new(options.materialise_bytes),
            free_bytes: AtomicU64::new(0),
            room_waker: Default::default(),
            allows_producer_changes: AtomicBool::new(false),
            has_overwritten_file: AtomicBool::new(false),
            producers: AtomicUsize::new(0),
            removed: Default::default(),
            replayed: replayed.bytes,
            open_files,
            references: Default::default(),
            stalls: Default::default(),
            lists: Mutex::default(),
            ease: Mutex::default(),
            removed_one: Condvar::new(),
            recent: Mutex::default(),
            tail_bytes: AtomicU64::new(0),
            forced_lsn: AtomicU64::new(loaded.replay_lsn),
            forced_ms: AtomicI64::new(now_ms),
            grown_ms: AtomicI64::new(now_ms),
            rested: AtomicBool::new(true),
            deleted_lsn: AtomicU64::new(u64::MAX),
            leaving: AtomicUsize::new(0),
            unsettled: AtomicUsize::new(0),
            full: AtomicBool::new(false),
            scarce: AtomicBool::new(false),
            catch_up_space: Default::default(),
            filling: AtomicBool::new(false),
            has_open_loss: AtomicBool::new(false),
            damages: Damages::default(),
            departing: Mutex::default(),
            disk,
            options,
            wal,
            pool,
        });
        let mut logs = restore(&shared, &loaded).map_err(|what| damaged_row(&root, what))?;
        let end_lsn = entries.appended_lsn.unwrap_or(loaded.replay_lsn);
        let (torn_lsns, omitted) = replay(&shared, &mut logs, &mut entries, replayed.segments_lsn, &on_torn)?;
        check_directories(&shared, &logs)?;
        omitted.restore(&shared, &logs, &entries, now_ms)?;
        drop(entries);
        logs.values().for_each(|log| log.rebuild_transactions_if_small(0));
        let recovered = Recovered {
            entries: replayed.entries,
            bytes: replayed.bytes,
            torn_tail: replayed.torn_tail,
            torn_logs: torn_lsns.len(),
            first_torn_lsn: torn_lsns.into_iter().min(),
            end_lsn,
            moved_wal,
            clean: (loaded.clean || is_new) && replayed.entries == 0 && replayed.loss.is_none(),
            wal_loss: replayed.loss,
        };
        if !recovered.clean && shared.wal.has_references() {
            // The last run may have left reserved space behind any segment that got a large batch.
            let large =
                logs.values().filter(|log| log.size_bytes() >= shared.reference_bytes_floor(SyncClass::Interval));
            large.for_each(|log| shared.references.note_space(log.id()));
        }
        wal_directory.stamp(shared.disk.as_ref(), &shared.options)?;
        let storage =
            Storage { shared, logs: RwLock::new(logs), wal_directory: Mutex::new(wal_directory), is_torn, _lock: lock };
        storage.first_checkpoint(&root)?;
        storage.check_space();
        Ok((Arc::new(storage), recovered))
    }

    /// The file every later checkpoint adds to. A disk too full for it does not keep the node from starting.
    fn first_checkpoint(&self, root: &Path) -> Result<(), StorageError> {
        match self.shared.checkpointer.lock().ensure_file() {
            Err(error) if crate::disk::is_full(&error) => Ok(()),
            other => other.map_err(StorageError::io("writing the checkpoint in", root)),
        }
    }
}

/// Neither a checkpoint nor a write-ahead log. Where one of them is gone, the other tells what is missing.
fn is_lost(disk: &dyn Disk, root: &Path, wal: &Path, is_log: fn(&str) -> bool) -> Result<bool, StorageError> {
    let has = |directory: &Path, is_wanted: fn(&str) -> bool| match disk.list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok::<_, StorageError>(false),
        names => {
            let names = names.map_err(StorageError::io("listing", directory))?;
            Ok(names.iter().any(|name| is_wanted(name)))
        }
    };
    Ok(!has(root, |name| name.ends_with("checkpoint"))? && !has(wal, is_log)?)
}

/// Names the likely cause if the log in a `wal_dir` does not fit the checkpoint. Copies from one run have the same stamp.
fn with_cause(mut error: StorageError, wal_directory: &WalDirectory, root: &Path) -> StorageError {
    if let (StorageError::Damaged { what, .. }, Some(wal)) = (&mut error, wal_directory.external()) {
        let (wal, root) = (wal.display(), root.display());
        *what = format!("{what}; wal_dir {wal} may be an older or newer copy than the data directory {root}");
    }
    error
}

fn make_directories(disk: &dyn Disk, root: &Path) -> Result<(), StorageError> {
    disk::create_durably(disk, root).map_err(StorageError::io("creating", root))?;
    // Also the one of `vote` and the snapshots, so that one sync names them all.
    for directory in ["wal", "topics", "metadata"].map(|name| root.join(name)) {
        disk.create_directory(&directory).map_err(StorageError::io("creating", &directory))?;
    }
    disk.sync_directory(root).map_err(StorageError::io("syncing", root))
}

fn take_lock(disk: &dyn Disk, path: &Path) -> Result<Box<dyn Any + Send + Sync>, StorageError> {
    disk.lock(path).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => StorageError::Locked { path: path.to_owned() },
        _ => StorageError::io("locking", path)(error),
    })
}

fn wal_options(options: &StorageOptions, directory: PathBuf, now_ms: TimestampMs) -> WalOptions {
    WalOptions {
        directory,
        // Written in whole blocks.
        file_bytes: options.wal_file_bytes.next_multiple_of(disk::BLOCK_BYTES as u64),
        reserve_bytes: options.wal_reserve_bytes,
        seed: (!options.lacks(Mutation::OneSalt)).then_some(options.seed ^ (now_ms as u64).rotate_left(32)),
        cached_commits: options.cached_commits,
        #[cfg(feature = "mutations")]
        mutation: options.mutation,
        #[cfg(not(feature = "mutations"))]
        mutation: None,
    }
}

/// What the checkpoint's rows say was in the write-ahead log, durably: less than that is damage.
fn durable_lsn(loaded: Option<&Loaded>) -> u64 {
    let Some(loaded) = loaded else { return 0 };
    loaded.rows.values().map(|row| row.lsn).max().unwrap_or(0).max(loaded.replay_lsn)
}

#[cfg(feature = "mutations")]
fn open_files(options: &StorageOptions) -> Arc<OpenFiles> {
    match options.lacks(Mutation::ClosedBeforeSync) {
        true => OpenFiles::closing_unsynced(options.open_files_max),
        false => OpenFiles::new(options.open_files_max),
    }
}

#[cfg(not(feature = "mutations"))]
fn open_files(options: &StorageOptions) -> Arc<OpenFiles> {
    OpenFiles::new(options.open_files_max)
}

fn restore(shared: &Arc<Shared>, loaded: &Loaded) -> Result<Logs, String> {
    let rows = loaded.rows.values();
    let is_ignored = shared.options.lacks(Mutation::ProducerChangesIgnored);
    let changes =
        |id: LogId| loaded.producer_changes.get(&id).filter(|_| !is_ignored).map(Vec::as_slice).unwrap_or_default();
    rows.map(|row| Ok((row.log, PartitionLog::from_row(row, changes(row.log), Arc::clone(shared))?))).collect()
}

/// Refuses a start without the metadata log, or with an empty `topics`, which is probably not mounted. The loss of another directory
/// is damage of its logs.
fn check_directories(shared: &Shared, logs: &Logs) -> Result<(), StorageError> {
    let with_files = logs.iter().filter(|(_, log)| log.needs_files());
    let expected: BTreeMap<TopicId, LogId> = with_files.map(|(id, _)| (id.topic, *id)).collect();
    if expected.is_empty() {
        return Ok(());
    }
    let topics = shared.options.data_directory.join("topics");
    let found = shared.disk.list(&topics).map_err(StorageError::io("listing", &topics))?;
    let found: FxHashSet<_> = found.iter().map(String::as_str).collect();
    let is_there =
        |path: &Path| path.file_name().and_then(|name| name.to_str()).is_some_and(|name| found.contains(name));
    let needed = expected.into_values().filter(|id| *id == LogId::METADATA || found.is_empty());
    match needed.map(|id| topic_directory(shared, id)).find(|path| !is_there(path)) {
        Some(path) => Err(StorageError::Damaged {
            path,
            position: 0,
            what: "the directory is missing, and held segments".to_owned(),
        }),
        None => Ok(()),
    }
}

fn topic_directory(shared: &Shared, id: LogId) -> PathBuf {
    let mut path = shared.directory_of(id);
    path.pop();
    path
}

fn damaged_row(root: &Path, what: String) -> StorageError {
    StorageError::Damaged { path: root.join("checkpoint"), position: 0, what }
}
