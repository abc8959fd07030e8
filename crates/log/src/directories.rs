//! The directories of a node, each with a [`Storage`], and the files that tie them together (ADR 0075).
//!
//! `chronik_state::stores` decides. A node that has never had `data_dirs` has neither a ledger nor a label.

mod codec;
pub mod lost_records;
mod open;
pub mod set_back;
mod twin;
mod witness;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use chronik_state::metadata::{Image, Partition};
use chronik_state::stores::{FIRST_STORE_ID, KnownStore, Label, Ledger, OnlineStore, Stamp, StartId, Step, StoreId};
use parking_lot::Mutex;
use thiserror::Error;

pub use self::open::{Opening, Prepare, check_data_dir, check_new_node, has_label, known_paths};
use self::witness::Witness;
pub use self::witness::open_first;
use crate::disk::{BLOCK_BYTES, Disk, DiskCalls, DiskSpace};
use crate::identity::Identity;
use crate::partition::PartitionLog;
use crate::storage::{Recovered, Storage};
use crate::wal::recover::WalEnd;

const LABEL: &str = "label";
const LEDGER: &str = "ledger";
/// The ledger has room to grow on a full disk.
const LEDGER_STEP_BYTES: usize = 16 << 10;

/// The epoch of a log's last record, and its end offset.
type LogEnd = (Option<LeaderEpoch>, Offset);

/// An error that keeps a node from running with its directories.
#[derive(Debug, Error)]
pub enum DirectoryError {
    #[error(
        "{path} cannot be used: {reason}\n\nIts records were not changed.\n\n\
         Fix: mount each disk at its path, or correct data_dir and data_dirs. A new directory must be empty. \
         One with a file node.properties has the data of a node, so do not empty it (docs/operate/disks.md)"
    )]
    Unusable { path: PathBuf, reason: String },
    #[error(
        "the data_dir {path} has no node, but {store} is a further directory of one\n\n\
         The disk of data_dir is not mounted, or was replaced. No records were changed.\n\n\
         Fix: mount that disk. Only if it is lost for good, empty all directories and replace the node \
         (docs/operate/disks.md)"
    )]
    NoDataDir { path: PathBuf, store: PathBuf },
    #[error(
        "the data_dir {path} has no node, but {listed} in data_dirs is the data_dir of one\n\n\
         A new node would begin without those data. Nothing was changed.\n\n\
         Fix: set data_dir to {listed}. Without that key, the first of data_dirs counts (docs/operate/disks.md)"
    )]
    OtherDataDir { path: PathBuf, listed: PathBuf },
    #[error(
        "{path} is a copy of {original}, which uses the directory {store}\n\n\
         The command would change the replicas of the original. It has left them alone.\n\n\
         Fix: copy all directories of the node, and list the copies in data_dirs (docs/operate/disks.md)"
    )]
    Copied { path: PathBuf, original: PathBuf, store: PathBuf },
    #[error(
        "the files ledger.1 and ledger.2 in {path} cannot be used: {source}\n\n\
         They say which directory has which replica.\n\n\
         Fix: check that disk (df, dmesg). If both files are lost, replace the node (docs/operate/disks.md)"
    )]
    Ledger { path: PathBuf, source: io::Error },
}

/// See the module.
pub struct Directories {
    /// The stores that were opened, `data_dir` first.
    pub open: Vec<Directory>,
    /// The directories that were not opened, each with the reason.
    pub offline: Vec<(PathBuf, String)>,
    first_takes_replicas: bool,
    ledger: Option<Mutex<Ledger>>,
    /// The paths of [`Directories::missing`] at the last save, for readers that must not wait for the next.
    awaited: Mutex<BTreeSet<PathBuf>>,
}

/// An open store.
pub struct Directory {
    pub path: PathBuf,
    pub storage: Arc<Storage>,
    pub recovered: Recovered,
    /// The writes of the label, which show whether an idle disk answers.
    pub stamp_calls: DiskCalls,
    id: StoreId,
    start: StartId,
    /// The storage of `data_dir`, whose end each stamp notes.
    first: Arc<Storage>,
    is_cordoned: AtomicBool,
    /// The newest durable generation of the ledger, for the next stamp.
    generation: AtomicU32,
    stamping: Mutex<()>,
    /// These two are never locked while the disk is called.
    stamp: Mutex<Stamp>,
    space: Mutex<Option<DiskSpace>>,
}

impl Directories {
    /// Returns those of a node that has only `data_dir`.
    pub fn single(path: PathBuf, storage: Arc<Storage>) -> Self {
        let first = Directory::new(
            path,
            FIRST_STORE_ID,
            0,
            Stamp::default(),
            Arc::clone(&storage),
            (storage, Recovered::default()),
        );
        Directories {
            open: vec![first],
            offline: Vec::new(),
            first_takes_replicas: true,
            ledger: None,
            awaited: Mutex::default(),
        }
    }

    /// Returns whether the node has, or has had, several directories.
    pub fn has_ledger(&self) -> bool {
        self.ledger.is_some()
    }

    /// Returns whether new replicas may go to the store with this index.
    pub fn takes_replicas(&self, index: u8) -> bool {
        index > 0 || self.first_takes_replicas
    }

    /// Returns whether the store is in `cordoned.log.dirs`, or is a `data_dir` that takes no replicas.
    pub fn is_cordoned(&self, index: u8) -> bool {
        !self.takes_replicas(index) || self.open[usize::from(index)].is_cordoned.load(Ordering::Relaxed)
    }

    /// Cordons the stores at these paths, or all with `*`, and no others. Returns the paths that name no directory.
    pub fn cordon<'a>(&self, paths: &'a [String]) -> Vec<&'a String> {
        let names = |name: &String, path: &Path| name == "*" || Path::new(name) == path;
        for directory in &self.open {
            directory.is_cordoned.store(paths.iter().any(|name| names(name, &directory.path)), Ordering::Relaxed);
        }
        let known = || self.open.iter().map(|open| &open.path).chain(self.offline.iter().map(|(path, _)| path));
        paths.iter().filter(|name| !known().any(|path| names(name, path))).collect()
    }

    /// Describes the stores that have not failed, for placements. It is empty on a node without a ledger.
    pub fn online(&self, has_failed: impl Fn(u8) -> bool) -> Vec<OnlineStore> {
        let online = self.open.iter().zip(0..).filter(|(_, index)| self.has_ledger() && !has_failed(*index));
        let describe = |(directory, index): (&Directory, u8)| {
            let (storage, space) = (&directory.storage, directory.space());
            OnlineStore {
                id: directory.id,
                index,
                takes_replicas: self.takes_replicas(index),
                is_cordoned: self.is_cordoned(index),
                is_full: storage.is_full() || space.is_some_and(|space| storage.is_too_little(&space)),
                free_bytes: space.map_or(0, |space| space.usable_bytes),
            }
        };
        online.map(describe).collect()
    }

    /// Makes the ledger fit a whole `image` and the logs in the `online` stores. [`Directories::keeps`] then tells which
    /// logs are left over. A replica that `is_open` stays in its store.
    pub fn adopt(
        &self,
        image: &Image,
        own: BrokerId,
        online: &[OnlineStore],
        is_open: &dyn Fn(LogId) -> bool,
    ) -> Result<(), DirectoryError> {
        let held = |log: &LogId| image.partition(log.topic, log.partition).filter(|held| held.replicas.contains(&own));
        self.change(|ledger| {
            ledger.replicas.retain(|log, _| held(log).is_some());
            self.note_awaited(ledger);
            self.adopt_copies(ledger, image, own, online, is_open)
        })
    }

    /// Chooses among the copies of each replica as a start would, and writes nothing. Returns whether the choice needs
    /// [`Directories::save_choice`].
    pub fn choose_copies(&self, image: &Image, own: BrokerId) -> bool {
        let online = self.online(|_| false);
        self.ledger
            .as_ref()
            .is_some_and(|ledger| self.adopt_copies(&mut ledger.lock(), image, own, &online, &|_| false))
    }

    /// Saves the ledger of a stopped node. It keeps the paths of the last start, because the command may work on copies.
    pub fn save_choice(&self) -> Result<(), DirectoryError> {
        self.ledger.as_ref().map_or(Ok(()), |ledger| self.open[0].write_ledger(&ledger.lock()))
    }

    fn adopt_copies(
        &self,
        ledger: &mut Ledger,
        image: &Image,
        own: BrokerId,
        online: &[OnlineStore],
        is_open: &dyn Fn(LogId) -> bool,
    ) -> bool {
        let copies = self.copies(online, false);
        let mut has_changed = false;
        for (log, copies) in copies.iter().filter(|(log, _)| !is_open(**log)) {
            let held = image.partition(log.topic, log.partition).filter(|held| held.replicas.contains(&own));
            has_changed |= held.is_some_and(|partition| ledger.adopt(*log, partition, own, copies));
        }
        has_changed
    }

    /// Returns the stores that have each log, with its last epoch and its end. An emptied log has an epoch if it `keeps_epoch`.
    fn copies(&self, online: &[OnlineStore], keeps_epoch: bool) -> BTreeMap<LogId, Vec<(StoreId, LogEnd)>> {
        let mut copies = BTreeMap::<_, Vec<_>>::new();
        for store in online {
            let storage = &self.open[usize::from(store.index)].storage;
            for log in storage.log_ids().into_iter().filter_map(|id| storage.log(id)) {
                let end = log.log_end_offset();
                let epoch = log.epoch_at(end - 1).or_else(|| log.epoch_at(end).filter(|_| keeps_epoch && end > 0));
                copies.entry(log.id()).or_default().push((store.id, (epoch, end)));
            }
        }
        copies
    }

    /// See [`Ledger::adopt_latest`]. The choice is durable when this returns.
    pub fn adopt_latest(&self) -> Result<(), DirectoryError> {
        let online = self.online(|_| false);
        let (open, copies) = (Vec::from_iter(online.iter().map(|store| store.id)), self.copies(&online, true));
        self.change(|ledger| {
            copies.iter().filter(|(log, copies)| ledger.adopt_latest(**log, &open, copies)).count() > 0
        })
    }

    /// Returns the highest leader epoch of a log in any open store.
    pub fn last_epoch(&self, log: LogId) -> Option<LeaderEpoch> {
        self.open.iter().filter_map(|directory| directory.storage.log(log)?.last_epoch()).max()
    }

    /// Returns whether the log of an assigned replica belongs into the store with this index.
    pub fn keeps(&self, index: u8, log: LogId) -> bool {
        let id = &self.open[usize::from(index)].id;
        self.ledger.as_ref().is_none_or(|ledger| ledger.lock().replicas.get(&log) == Some(id))
    }

    /// See [`Ledger::keeps_spare`].
    pub fn keeps_spare(&self, index: u8, partition: &Partition, own: BrokerId) -> bool {
        let id = self.open[usize::from(index)].id;
        self.ledger.as_ref().is_some_and(|ledger| ledger.lock().keeps_spare(id, partition, own))
    }

    /// Sets whether the replicas of a stalled store wait for it, and are not rebuilt.
    pub fn set_awaited(&self, index: u8, is_awaited: bool) {
        let Some(mut ledger) = self.ledger.as_ref().map(Mutex::lock) else { return };
        let id = self.open[usize::from(index)].id;
        _ = if is_awaited { ledger.awaited.insert(id) } else { ledger.awaited.remove(&id) };
    }

    /// Notes that a stalled store is online again.
    pub fn note_return(&self, index: u8) {
        let Some(mut ledger) = self.ledger.as_ref().map(Mutex::lock) else { return };
        let id = self.open[usize::from(index)].id;
        ledger.awaited.remove(&id);
        ledger.returned.insert(id);
    }

    /// Sets the replica that stays closed to change its store.
    pub fn set_switching(&self, log: Option<LogId>) {
        if let Some(ledger) = &self.ledger {
            ledger.lock().switching = log;
        }
    }

    /// See [`Ledger::switch`]. The switch is durable when this returns true.
    pub fn switch(&self, log: LogId, from: u8, to: u8) -> Result<bool, DirectoryError> {
        let ([from, to], mut has_switched) = ([from, to].map(|index| self.open[usize::from(index)].id), false);
        self.change(|ledger| {
            has_switched = ledger.switch(log, from, to);
            has_switched
        })?;
        Ok(has_switched)
    }

    /// See [`Ledger::place`]. The placements are durable when this returns.
    pub fn place(
        &self,
        image: &Image,
        own: BrokerId,
        logs: &[LogId],
        online: &[OnlineStore],
    ) -> Result<(), DirectoryError> {
        self.change(|ledger| ledger.place(image, own, logs, online))
    }

    /// See [`Ledger::step`].
    pub fn step(&self, log: LogId, partition: &Partition, own: BrokerId, online: &[OnlineStore]) -> Step {
        match &self.ledger {
            Some(ledger) => ledger.lock().step(log, partition, own, online),
            None => Step::of(log, partition, own, Some(0), true),
        }
    }

    /// Forgets a replica that was removed from this node.
    pub fn forget(&self, log: LogId) {
        let Some(mut ledger) = self.ledger.as_ref().map(Mutex::lock) else { return };
        let missing = ledger.replicas.remove(&log).filter(|id| self.open.iter().all(|open| open.id != *id));
        if missing.is_some_and(|id| ledger.replicas.values().all(|other| *other != id)) {
            self.note_awaited(&ledger);
        }
    }

    /// Returns the last path of each store that has replicas and is not open, with these replicas.
    pub fn missing(&self) -> Vec<(PathBuf, Vec<LogId>)> {
        self.ledger.as_ref().map(|ledger| self.missing_in(&ledger.lock())).unwrap_or_default()
    }

    /// Returns the disks that the node runs without since its start, each with the reason. No two have one name.
    pub fn unavailable(&self) -> Vec<(String, String)> {
        let awaited = self.awaited.lock();
        let unlisted = awaited.iter().filter(|path| self.offline.iter().all(|(listed, _)| listed != *path));
        let unlisted = unlisted.map(|path| describe_missing(path, self.open.iter().any(|open| open.path == *path)));
        self.offline.iter().map(|(path, reason)| (path.display().to_string(), reason.clone())).chain(unlisted).collect()
    }

    fn note_awaited(&self, ledger: &Ledger) {
        *self.awaited.lock() = self.missing_in(ledger).into_iter().map(|(path, _)| path).collect();
    }

    fn missing_in(&self, ledger: &Ledger) -> Vec<(PathBuf, Vec<LogId>)> {
        let missing = ledger.stores.iter().filter(|(id, _)| self.open.iter().all(|open| open.id != **id));
        let logs = |id| Vec::from_iter(ledger.replicas.iter().filter(|(_, store)| *store == id).map(|(log, _)| *log));
        missing.map(|(id, store)| (PathBuf::from(&store.path), logs(id))).filter(|(_, logs)| !logs.is_empty()).collect()
    }

    /// Returns the log of each replica that an open store has, without left-over copies.
    pub fn logs(&self) -> BTreeMap<LogId, Arc<PartitionLog>> {
        let (ledger, mut logs) = (self.ledger.as_ref().map(Mutex::lock), BTreeMap::new());
        for Directory { id, storage, .. } in &self.open {
            let is_here =
                |log: &LogId| ledger.as_ref().and_then(|ledger| ledger.replicas.get(log)).is_none_or(|at| at == id);
            let ids = storage.log_ids().into_iter().filter(|log| *log != LogId::METADATA).filter(is_here);
            logs.extend(ids.filter_map(|log| Some((log, storage.log(log)?))));
        }
        logs
    }

    /// Notes in `data_dir` that the store with this index has reached `end`. A start that finds less reports the loss.
    pub fn note_wal_end(&self, index: u8, end: WalEnd) -> io::Result<()> {
        self.witness(index).note(end)
    }

    /// Removes that note.
    pub fn forget_wal_end(&self, index: u8) -> io::Result<()> {
        self.witness(index).forget()
    }

    fn witness(&self, index: u8) -> Witness<'_> {
        let first = &self.open[0].storage;
        Witness { disk: first.disk(), data_dir: first.directory(), store: self.open[usize::from(index)].id }
    }

    /// Saves the ledger with the present stamps. From then on, a start recognises each earlier copy of a store.
    pub fn save(&self) -> Result<(), DirectoryError> {
        self.change(|_| true)
    }

    fn change(&self, change: impl FnOnce(&mut Ledger) -> bool) -> Result<(), DirectoryError> {
        let Some(mut ledger) = self.ledger.as_ref().map(Mutex::lock) else { return Ok(()) };
        if !change(&mut ledger) {
            return Ok(());
        }
        for Directory { id, path, stamp, .. } in &self.open {
            ledger.stores.insert(*id, KnownStore { path: path.to_string_lossy().into_owned(), stamp: *stamp.lock() });
        }
        self.note_awaited(&ledger);
        ledger.generation = ledger.generation.saturating_add(1);
        self.open[0].write_ledger(&ledger)?;
        self.open.iter().for_each(|directory| directory.generation.store(ledger.generation, Ordering::Relaxed));
        Ok(())
    }
}

impl Directory {
    fn new(
        path: PathBuf,
        id: StoreId,
        start: StartId,
        stamp: Stamp,
        first: Arc<Storage>,
        (storage, recovered): (Arc<Storage>, Recovered),
    ) -> Self {
        let generation = AtomicU32::new(stamp.generation);
        let (stamp, space) = (Mutex::new(stamp), Mutex::new(storage.disk_space().ok()));
        Directory {
            path,
            storage,
            recovered,
            stamp_calls: DiskCalls::default(),
            id,
            start,
            first,
            is_cordoned: AtomicBool::new(false),
            generation,
            stamping: Mutex::new(()),
            stamp,
            space,
        }
    }

    /// Returns the size and the free space of the disk. Beside `data_dir`, they are those at the last stamp.
    pub fn space(&self) -> Option<DiskSpace> {
        if self.id == FIRST_STORE_ID { self.storage.disk_space().ok() } else { *self.space.lock() }
    }

    /// Checks that the directory at the path is still this store. It writes nothing, so a full disk passes.
    ///
    /// # Errors
    /// The disk has failed, or is not at its path any more.
    pub fn confirm(&self) -> io::Result<()> {
        if self.id == FIRST_STORE_ID {
            let identity = Identity::read_any(self.storage.disk(), &self.path).map_err(io::Error::other)?;
            let gone = || io::Error::other("the node's identity is gone, so the disk has failed or was unmounted");
            return identity.map(drop).ok_or_else(gone);
        }
        let _stamping = self.stamping.lock();
        self.own_label().map(drop)
    }

    /// The caller holds `stamping`.
    fn own_label(&self) -> io::Result<Label> {
        let last = *self.stamp.lock();
        let label = read_label(self.storage.disk(), &self.path)?;
        let label = label.filter(|label| label.id == self.id && label.start == self.start && label.stamp >= last);
        label.ok_or_else(|| io::Error::other("the label is gone, so the disk has failed or was unmounted"))
    }

    /// Raises the stamp in the label of a further store.
    ///
    /// # Errors
    /// The disk has failed, or is not at its path any more.
    pub fn stamp(&self) -> io::Result<()> {
        let (_stamping, disk) = (self.stamping.lock(), self.storage.disk());
        self.stamp_calls.during(|| {
            let (space, last) = (self.storage.disk_space().ok(), *self.stamp.lock());
            *self.space.lock() = space;
            let label = self.own_label()?;
            let stamp =
                Stamp { generation: self.generation.load(Ordering::Relaxed), count: last.count.saturating_add(1) };
            write_label(disk, &self.path, &Label { stamp, first_lsn: self.first.durable_lsn(), ..label })?;
            *self.stamp.lock() = stamp;
            Ok(())
        })
    }

    fn write_ledger(&self, ledger: &Ledger) -> Result<(), DirectoryError> {
        let (disk, root) = (self.storage.disk(), &self.path);
        twin::write(disk, &root.join(LEDGER), &codec::encode_ledger(ledger), LEDGER_STEP_BYTES)
            .and_then(|()| Identity::set_needs_ledger(disk, root, ledger.is_needed()))
            .map_err(|source| DirectoryError::Ledger { path: root.clone(), source })
    }
}

fn read_label(disk: &dyn Disk, directory: &Path) -> io::Result<Option<Label>> {
    Ok(twin::read(disk, &directory.join(LABEL))?.and_then(|bytes| codec::decode_label(&bytes)))
}

fn write_label(disk: &dyn Disk, directory: &Path, label: &Label) -> io::Result<()> {
    twin::write(disk, &directory.join(LABEL), &codec::encode_label(label), BLOCK_BYTES)
}

/// Returns the name and the fault of a disk that has replicas, and is neither open nor offline.
fn describe_missing(path: &Path, is_replaced: bool) -> (String, String) {
    let (suffix, cause) = if is_replaced { (" (replaced)", "is gone") } else { ("", "is not among data_dirs") };
    (format!("{}{suffix}", path.display()), format!("its disk {cause}, and has replicas that are not rebuilt"))
}
