//! The stores of a node: one for each of its directories, with a write-ahead log and threads of its own (ADR 0075).

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use chronik_log::directories::{Directories, Directory, lost_records};
use chronik_log::disk::{DiskSpace, is_full};
use chronik_log::{DATA_PROBE, DamagedSegment, Lsn, Storage, UpkeepError, WAL_PROBE, probe_disk};
use chronik_state::health::{LostRecords, Shortage};
use chronik_state::ids::LogId;
use chronik_state::metadata::record::Room;
use tokio::sync::watch;

use crate::commit::{GroupCommit, disk_shortage};
use crate::disk_moves::DiskMoves;
use crate::maintenance::MaintenanceWaker;
use crate::metrics::DiskTrend;
use crate::shutdown::Shutdown;

/// The place of a store in [`Stores`]. It holds for one run of the node.
pub type StoreIndex = u8;

/// The store in `data_dir`. It has the metadata, and its failure is the node's.
pub const FIRST_STORE: StoreIndex = 0;

/// The logs in one directory.
pub struct Store {
    pub index: StoreIndex,
    pub path: PathBuf,
    pub storage: Arc<Storage>,
    pub commit: Arc<GroupCommit>,
    pub maintenance: Arc<MaintenanceWaker>,
    /// Stops the threads of this store. That of the first store is the node's.
    pub shutdown: Arc<Shutdown>,
    /// The reason, while its disk stalls. Its threads go on meanwhile.
    stall: watch::Sender<Option<String>>,
    /// The same without a lock, for the path of a record.
    is_stalled: AtomicBool,
    /// The age of a write that hangs, while that is below `disk_timeout`.
    pub silent_ms: parking_lot::Mutex<Option<u64>>,
    /// The free space of its disk at earlier scrapes.
    pub trend: DiskTrend,
    /// Its deleted or overwritten files are being saved. The end of the process would lose them.
    pub is_saving_files: AtomicBool,
    /// The moved or rebuilt replicas whose old copy here may have records that the present one lacks.
    pub needed_copies: parking_lot::Mutex<std::collections::BTreeSet<chronik_state::ids::LogId>>,
}

/// The stores that the start of the node has opened.
pub struct Stores {
    /// Their labels and the ledger. Its field `open` has the stores by index.
    pub directories: Directories,
    /// The replicas that are to change their store.
    pub moves: DiskMoves,
    lost_records: parking_lot::Mutex<Option<LostRecords>>,
    stores: Vec<Arc<Store>>,
}

/// One directory, as operators see it.
pub struct DirectoryState<'a> {
    pub name: String,
    /// The reason, if it is offline.
    pub store: Result<&'a Store, String>,
    pub space: Option<DiskSpace>,
}

impl Stores {
    /// Creates a store for each open directory. `first` is the group commit of `data_dir`.
    pub fn new(directories: Directories, first: &Arc<GroupCommit>) -> Arc<Self> {
        let others = directories.open[1..].iter().map(|Directory { path, storage, .. }| {
            let maintenance = Arc::<MaintenanceWaker>::default();
            let shutdown = first.shutdown.for_store(path.clone(), Arc::clone(&maintenance));
            GroupCommit::new(Arc::clone(storage), shutdown, Arc::clone(&first.metrics), maintenance)
        });
        let paths = directories.open.iter().map(|directory| directory.path.clone());
        let all = paths.zip([Arc::clone(first)].into_iter().chain(others));
        let stores = all.zip(FIRST_STORE..).map(|((path, commit), index)| Store {
            index,
            path,
            storage: Arc::clone(&commit.storage),
            maintenance: Arc::clone(&commit.maintenance),
            shutdown: Arc::clone(&commit.shutdown),
            commit,
            stall: watch::Sender::new(None),
            is_stalled: AtomicBool::new(false),
            silent_ms: parking_lot::Mutex::default(),
            trend: DiskTrend::default(),
            is_saving_files: AtomicBool::new(false),
            needed_copies: parking_lot::Mutex::default(),
        });
        let stores = stores.map(Arc::new).collect();
        Arc::new(Stores {
            directories,
            moves: DiskMoves::default(),
            lost_records: parking_lot::Mutex::default(),
            stores,
        })
    }

    /// Returns the loss that a start has found, until an operator acknowledges it. It calls no disk.
    pub fn lost_records(&self) -> Option<LostRecords> {
        *self.lost_records.lock()
    }

    /// Reads that from `data_dir`.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn check_lost_records(&self) -> std::io::Result<()> {
        let found = lost_records::find(&self.first().storage)?;
        self.iter().for_each(|store| store.storage.set_open_loss(found == Some(LostRecords::LastCopy)));
        *self.lost_records.lock() = found;
        Ok(())
    }

    /// Returns whether the end of the process would lose a file that another program has deleted or overwritten.
    pub fn is_saving_files(&self) -> bool {
        self.iter().any(|store| store.is_saving_files.load(Ordering::Relaxed))
    }

    /// Returns the end of a further store that has failed or hangs with acknowledged records that are not synced.
    pub fn unsynced_end(&self, store: &Store) -> Option<chronik_log::WalEnd> {
        let has_failed_alone = (store.is_offline() || store.hangs()) && !self.first().shutdown.has_failed();
        has_failed_alone.then(|| store.storage.unsynced_wal_end()).flatten()
    }

    /// Notes that end in `data_dir`, so that the next start notices if these records are lost. It blocks.
    pub fn note_unsynced_end(&self, store: &Store) {
        if let Some(Err(error)) = self.unsynced_end(store).map(|end| self.directories.note_wal_end(store.index, end)) {
            tracing::warn!("a start may not notice if {} has lost its unsynced records: {error}", store.path.display());
        }
    }

    /// Writes to the disks of a store. It blocks for as long as they hang.
    ///
    /// # Errors
    /// The write has failed at the named path. A full disk has answered, which is no error.
    pub fn probe(&self, index: StoreIndex) -> std::io::Result<()> {
        let store = self.at(index);
        let judge = |path: &Path, written: std::io::Result<()>| match written {
            Err(error) if !is_full(&error) => Err(std::io::Error::other(format!("{}: {error}", path.display()))),
            _ => Ok(()),
        };
        if index != FIRST_STORE {
            return judge(&store.path, self.directories.open[usize::from(index)].stamp());
        }
        let of_wal = store.storage.wal_directory().map(|root| root.join(WAL_PROBE));
        let mut files = [store.path.join(DATA_PROBE)].into_iter().chain(of_wal);
        files.try_for_each(|file| judge(&file, probe_disk(store.storage.disk(), &file)))
    }

    /// Describes all directories, the offline ones too. It calls no disks but those of `data_dir` and `wal_dir`.
    pub fn states(&self) -> Vec<DirectoryState<'_>> {
        let opened = self.iter().zip(&self.directories.open).map(|(store, directory)| {
            let failure = store.shutdown.failure().map(str::to_owned).or_else(|| store.stall.borrow().clone());
            let failure = failure.filter(|_| store.is_offline());
            let space = directory.space().filter(|_| failure.is_none());
            store.note_space(space);
            let store = failure.map_or(Ok(&**store), |why| Err(why.lines().next().unwrap_or_default().to_owned()));
            DirectoryState { name: directory.path.display().to_string(), store, space }
        });
        let unavailable = self.directories.unavailable().into_iter();
        opened
            .chain(unavailable.map(|(name, reason)| DirectoryState { name, store: Err(reason), space: None }))
            .collect()
    }

    /// Returns the number of old copies that a store has to keep, and the path of one. It calls no disk.
    pub fn old_copies(&self, store: &Store) -> Option<(usize, String)> {
        let needed = store.needed_copies.lock().clone();
        let old = needed.into_iter().filter(|id| !self.directories.keeps(store.index, *id));
        let logs = Vec::from_iter(old.filter_map(|id| store.storage.log(id)));
        logs.first().map(|log| (logs.len(), log.directory().display().to_string()))
    }

    /// Returns whether a store has a further log that is no replica there, of which the node has yet to decide. It calls no disk.
    pub fn has_unchecked_copy(&self, store: &Store) -> bool {
        let is_old = |id: &_| *id != chronik_state::ids::LogId::METADATA && !self.directories.keeps(store.index, *id);
        store.storage.log_ids().into_iter().filter(is_old).any(|id| !store.needed_copies.lock().contains(&id))
    }

    /// Returns the space of each file system that has an online store that takes replicas.
    pub fn spaces(&self) -> impl Iterator<Item = DiskSpace> {
        self.spaces_of(|_| true).map(|(_, space)| space)
    }

    /// The same without the cordoned stores, unless all are cordoned. A full store has none, also if its `wal_dir` is the cause.
    pub fn uncordoned_spaces(&self) -> impl Iterator<Item = DiskSpace> {
        let are_all_cordoned = self.room() == Room::Cordoned;
        let spaces = self.spaces_of(move |store| are_all_cordoned || !self.directories.is_cordoned(store.index));
        spaces
            .map(|(store, space)| if store.storage.is_full() { DiskSpace { usable_bytes: 0, ..space } } else { space })
    }

    /// Returns the space that moving replicas may take on each of these file systems.
    pub fn bytes_for_moves(&self, reserve_bytes: u64) -> Vec<u64> {
        self.uncordoned_spaces().map(|space| space.usable_bytes.saturating_sub(reserve_bytes)).collect()
    }

    fn spaces_of(&self, counts: impl Fn(&Store) -> bool + Copy) -> impl Iterator<Item = (&Arc<Store>, DiskSpace)> {
        let taking =
            move || self.online().filter(move |store| self.directories.takes_replicas(store.index) && counts(store));
        taking()
            .filter(move |store| !self.follows_any(store, taking()))
            .filter_map(move |store| Some((store, self.space_of(store)?)))
    }

    /// Returns whether a sum of the space for replicas has to leave this store out: it takes none, or an earlier online store
    /// reports the same space.
    pub fn repeats_space(&self, store: &Store) -> bool {
        let taking = || self.online().filter(|store| self.directories.takes_replicas(store.index));
        (!self.directories.takes_replicas(store.index) && taking().next().is_some())
            || self.follows_any(store, taking())
    }

    /// A quota gives a directory a space of its own within its file system.
    fn follows_any<'a>(&self, store: &Store, others: impl Iterator<Item = &'a Arc<Store>>) -> bool {
        let extent = |store: &Store| {
            let space = self.space_of(store)?;
            Some((space.device?, space.total_bytes, store.storage.is_full()))
        };
        let mut earlier = others.filter(|other| other.index < store.index);
        earlier.any(|other| extent(other).is_some_and(|known| Some(known) == extent(store)))
    }

    fn space_of(&self, store: &Store) -> Option<DiskSpace> {
        self.directories.open[usize::from(store.index)].space()
    }

    /// Returns whether a new replica would find a disk that takes records.
    pub fn room(&self) -> Room {
        let taking = self.online().filter(|store| self.directories.takes_replicas(store.index));
        let room = |store: &Arc<Store>| match self.directories.is_cordoned(store.index) {
            true => Room::Cordoned,
            false if store.storage.is_full() => Room::Full,
            false => Room::Available,
        };
        taking.map(room).min().unwrap_or(Room::NoDisk)
    }

    /// Returns the number of each timed call to the disk of a store, if it is open.
    pub fn open_disk_calls(&self, store: &Store) -> impl Iterator<Item = Option<u64>> + use<> {
        let stamp = self.directories.open[usize::from(store.index)].stamp_calls.open();
        store.storage.open_disk_calls().into_iter().chain([stamp])
    }

    /// Returns the free space of `data_dir` if no store takes records.
    pub fn shortage(&self, reserve_bytes: u64) -> Option<Shortage> {
        let are_full = self.online().all(|store| store.storage.is_full());
        disk_shortage(&self.first().storage, reserve_bytes).filter(|_| are_full)
    }

    /// Returns the damaged segments of all online stores, those of one log together.
    pub fn damaged_segments(&self) -> Vec<DamagedSegment> {
        self.online().flat_map(|store| store.storage.damaged_segments()).collect()
    }

    /// Returns the store in `data_dir`.
    pub fn first(&self) -> &Arc<Store> {
        self.at(FIRST_STORE)
    }

    /// Returns all stores but the first.
    pub fn others(&self) -> &[Arc<Store>] {
        &self.stores[1..]
    }

    /// Returns the store of a partition or a position.
    #[inline]
    pub fn at(&self, index: StoreIndex) -> &Arc<Store> {
        &self.stores[usize::from(index)]
    }

    /// Returns all stores by index, also those that have failed.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Store>> {
        self.stores.iter()
    }

    /// Returns the stores whose disks may be used.
    pub fn online(&self) -> impl Iterator<Item = &Arc<Store>> {
        self.iter().filter(|store| !store.is_offline())
    }
}

impl Store {
    /// Wakes upkeep if another program has filled the disk or that of `wal_dir`, so that appends and placements agree with the status.
    pub fn note_space(&self, space: Option<DiskSpace>) {
        let mut spaces = space.into_iter().chain(space.and_then(|_| self.storage.wal_disk_space()));
        if !self.storage.is_full() && spaces.any(|space| self.storage.is_too_little(&space)) {
            self.commit.maintenance.ask_for_room();
        }
    }

    /// Deletes a log. Its files go once that is durable, and an idle store makes no other commit.
    pub fn delete_log(&self, id: LogId) -> Result<(), UpkeepError> {
        self.storage.delete(id)?;
        self.commit.ask_for_full_sync();
        Ok(())
    }

    /// Has upkeep look at the free space.
    pub fn check_space_soon(&self) {
        self.storage.ask_for_space_check();
        self.maintenance.wake();
    }

    /// Returns whether the store has failed or stalls, and the node runs without it.
    #[inline]
    pub fn is_offline(&self) -> bool {
        self.index != FIRST_STORE && (self.shutdown.has_failed() || self.is_stalled.load(Ordering::Acquire))
    }

    /// Returns whether it has a [silence](Store::silent_ms).
    pub fn hangs(&self) -> bool {
        self.silent_ms.lock().is_some()
    }

    /// Takes a further store offline for this reason, or with `None` ends its stall. A failure never ends.
    pub fn set_stall(&self, reason: Option<String>) {
        self.stall.send_modify(|stall| {
            self.is_stalled.store(reason.is_some(), Ordering::Release);
            *stall = reason;
        });
    }

    /// Returns once the store has failed or stalls.
    pub async fn until_offline(&self) {
        let mut stall = self.stall.subscribe();
        tokio::select! {
            biased;
            () = self.shutdown.failed() => {}
            () = async { _ = stall.wait_for(Option::is_some).await } => {}
        }
    }

    /// Waits for a sync of the entries and batches before `lsn`, which starts no round (ADR 0117). It also returns if the store
    /// fails, stalls or has no writer threads, so it proves no durability.
    pub async fn wait_for_sync(&self, lsn: Lsn) {
        tokio::select! {
            biased;
            () = self.until_offline() => {}
            () = self.commit.wait_for_sync(lsn) => {}
        }
    }

    /// Returns whether an append of `bytes` to `log` has to wait for [`Store::wait_for_room`].
    #[inline]
    pub fn lacks_room(&self, log: LogId, bytes: usize) -> bool {
        !self.storage.has_room_in(log, bytes) && !self.is_offline()
    }

    /// As [`Store::wait_for_room`], but it also returns once a call for `log` has stalled: other logs may then have room.
    pub async fn wait_for_room_or_stall(&self, log: LogId, bytes: usize) {
        tokio::select! {
            biased;
            // This comes first, because a hang is reported only while an append has asked for room.
            () = self.wait_for_room(log, bytes) => {}
            () = self.commit.until_stalled(log) => {}
        }
    }

    /// Returns when `log` can take `bytes` more, or the store is offline.
    pub async fn wait_for_room(&self, log: LogId, bytes: usize) {
        tokio::select! {
            biased;
            () = self.commit.wait_for_room(log, bytes) => {}
            () = self.until_offline(), if self.index != FIRST_STORE => {}
        }
    }
}
