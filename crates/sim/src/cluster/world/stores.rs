//! Nodes that keep their replicas on several disks, with the real ledger and labels. `faults.rs` has their trouble.

mod clones;
mod faults;
mod mount;
mod switches;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::directories::{Directories, Opening};
use chronik_log::disk::Disk;
use chronik_log::{Lsn, Storage, StorageOptions};
use chronik_state::disk::DiskWatch;
use chronik_state::ids::{BrokerId, LogId};
use chronik_state::metadata::Image;
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::stores::{Step, may_return};

use self::mount::Mount;
use super::{Running, TICK_MS, World, running_mut};
use crate::cluster::places::{Place, place_of};
use crate::cluster::requests::{Asker, Request, SESSION_MS};
use crate::cluster::seat::{DATA, directory_id};
use crate::disk::{SimDisk, Stop};

const PATHS: [&str; 3] = ["/disk0", "/disk1", "/disk2"];
/// Far shorter than on a real node, so that stores return both before and during the rebuilds of their replicas.
const AWAITED_MS: i64 = 200;

/// One mount point of a machine.
pub(super) struct Bay {
    disk: SimDisk,
    /// The node sees this in the place of the disk, and must not use it.
    stand_in: Option<SimDisk>,
    /// A copy from before the last start that has opened the disk.
    old_copy: Option<SimDisk>,
    hangs_until_ms: i64,
}

/// The stores of a running node.
pub(super) struct Stores {
    directories: Directories,
    /// The stores that are offline.
    failed: BTreeSet<u8>,
    /// Those among them that may return, each with the time at which it went offline.
    stalled: BTreeMap<u8, i64>,
    watches: Vec<DiskWatch>,
    /// The store of each replica that is to be open.
    of: BTreeMap<Place, u8>,
    changes: Vec<ReplicaChange>,
    /// How far the last commit of each store has come.
    durable: BTreeMap<u8, Lsn>,
    /// The replica that is closed for a switch, and its store.
    switching: Option<(LogId, u8)>,
}

impl Bay {
    fn of(disk: SimDisk) -> Self {
        Bay { disk, stand_in: None, old_copy: None, hangs_until_ms: 0 }
    }

    pub(super) fn restart(&mut self, stop: Stop) {
        self.disk = self.disk.restart(stop);
        self.stand_in = self.stand_in.as_ref().map(|disk| disk.restart(stop));
        self.hangs_until_ms = 0;
    }
}

impl Stores {
    /// Returns the index and the bay of each further store that has not failed.
    fn online(&self) -> Vec<(u8, usize)> {
        let online = (0..).zip(&self.directories.open).skip(1).filter(|(index, _)| !self.failed.contains(index));
        online.map(|(index, directory)| (index, bay_of(&directory.path))).collect()
    }

    fn storage(&self, index: u8) -> &Arc<Storage> {
        &self.directories.open[usize::from(index)].storage
    }

    fn keeps(&self, index: u8, log: LogId, image: &Image, own: BrokerId) -> bool {
        let held = image.partition(log.topic, log.partition).filter(|held| held.replicas.contains(&own));
        self.directories.keeps(index, log) || held.is_some_and(|held| self.directories.keeps_spare(index, held, own))
    }

    /// Returns whether a left-over copy of a log has records after the end of the copy that stays.
    fn gives_up_records(&self, log: LogId, image: &Image, own: BrokerId) -> bool {
        let longest = |stays: bool| {
            let stores = self.online().into_iter().filter(|(index, _)| self.keeps(*index, log, image, own) == stays);
            let copies = stores.filter_map(|(index, _)| self.storage(index).log(log));
            copies.filter_map(|copy| Some((copy.epoch_at(copy.log_end_offset() - 1)?, copy.log_end_offset()))).max()
        };
        longest(false) > longest(true)
    }

    /// Returns whether all that the node has confirmed is on its disks.
    pub(super) fn close(&self, bays: &[Bay], now_ms: i64) -> bool {
        let close = |(index, bay): (u8, usize)| {
            let directory = &self.directories.open[usize::from(index)];
            bays[bay].hangs_until_ms == 0 && directory.storage.close(now_ms).is_ok() && directory.stamp().is_ok()
        };
        self.online().into_iter().all(close) && self.directories.save().is_ok() && self.failed.is_empty()
    }
}

impl Running {
    /// Returns the storage for a replica; none if it has to stay closed.
    pub(super) fn storage_of(&self, place: Place) -> Option<&Arc<Storage>> {
        self.stores.as_ref().map_or(Some(&self.storage), |stores| Some(stores.storage(*stores.of.get(&place)?)))
    }

    /// Returns how far the store of a replica is durable, if it is in a further one.
    pub(super) fn durable_lsn_of(&self, place: Place) -> Option<Lsn> {
        let stores = self.stores.as_ref()?;
        Some(stores.of.get(&place).and_then(|index| stores.durable.get(index)).copied().unwrap_or(0))
    }

    /// Returns the logs in all online stores.
    pub(super) fn log_ids(&self) -> Vec<LogId> {
        let of = |stores: &Stores| {
            Vec::from_iter(stores.online().into_iter().flat_map(|(index, _)| stores.storage(index).log_ids()))
        };
        self.stores.as_ref().map_or_else(|| self.storage.log_ids(), of)
    }
}

impl World {
    /// Opens the stores of a node that has just started.
    pub(super) fn open_stores(&mut self, id: BrokerId) -> Result<(), String> {
        let (options, now_ms, drawn) =
            (self.storage_options(), self.clock_ms(id), Cell::new(u128::from(self.random.number())));
        let node = self.nodes.get_mut(&id).expect("a node");
        node.bays.resize_with(PATHS.len(), || Bay::of(SimDisk::new(self.random.fork())));
        let copies = Vec::from_iter(node.bays.iter().map(|bay| bay.disk.duplicate()));
        let prepare = |path: &Path| {
            let bay = &node.bays[bay_of(path)];
            let disk: Arc<dyn Disk> =
                Arc::new(Mount { disk: bay.stand_in.as_ref().unwrap_or(&bay.disk).clone(), at: path.to_owned() });
            (disk, StorageOptions { data_directory: path.to_owned(), ..options.clone() })
        };
        let (paths, new_id) = (PATHS.map(PathBuf::from), || drawn.replace(drawn.get() + 1).to_be_bytes());
        let owner = directory_id(id, node.directory);
        let opening = Opening { owner, paths: &paths, prepare: &prepare, new_id: Some(&new_id), timeout: None, now_ms };
        let running = node.running.as_mut().expect("it has started");
        let directories = match Directories::open(DATA.into(), Arc::clone(&running.storage), &opening) {
            Ok(directories) => directories,
            // The world stops it after this event.
            Err(_) if !node.disk.is_powered() => return Ok(()),
            Err(error) => return Err(format!("a node starts without a disk: node {id}: {error}")),
        };
        for bay in directories.open[1..].iter().map(|directory| bay_of(&directory.path)) {
            if node.bays[bay].stand_in.is_some() {
                return Err(format!("a node writes only to its own, current disks: node {id} opens {}", PATHS[bay]));
            }
            node.bays[bay].old_copy = Some(copies[bay].clone()).filter(|copy| !faults::is_accepted(copy));
        }
        let watches = vec![DiskWatch::new(SESSION_MS, TICK_MS, self.now_ms); PATHS.len()];
        let (failed, stalled, of, changes, durable, switching) = Default::default();
        running.stores = Some(Stores { directories, failed, stalled, watches, of, changes, durable, switching });
        Ok(())
    }

    /// Decides which replicas are open, and deletes left-over logs. False if the ledger could not be written.
    pub(super) fn place_replicas(&mut self, id: BrokerId, image: &Image) -> bool {
        let Some(stores) = &mut running_mut(&mut self.nodes, id).stores else { return true };
        let held = Vec::from_iter(image.partitions().filter(|(_, partition)| partition.replicas.contains(&id)));
        let online = |stores: &Stores| stores.directories.online(|index| stores.failed.contains(&index));
        if stores.directories.adopt(image, id, &online(stores), &|_| false).is_err() {
            return false;
        }
        for (log, _) in
            held.iter().filter(|(log, held)| !held.relies_on(id) && stores.gives_up_records(*log, image, id))
        {
            self.history.broken(|| format!("no copy is deleted for an unfinished rebuild: {log:?} on node {id}"));
        }
        for (index, _) in stores.online() {
            if stores.storage(index).retain(|log| stores.keeps(index, log, image, id)).is_err() {
                stores.failed.insert(index);
            }
        }
        let online = online(stores);
        let is_lost = |log: &LogId| stores.failed.iter().any(|index| stores.directories.keeps(*index, *log));
        let lost = Vec::from_iter(held.iter().map(|(log, _)| *log).filter(is_lost));
        if stores.directories.place(image, id, &Vec::from_iter(held.iter().map(|(log, _)| *log)), &online).is_err() {
            return false;
        }
        // The node has decided by its own image, which may be behind.
        for log in lost.into_iter().filter(|log| !is_lost(log)) {
            if self.agreed.image().partition(log.topic, log.partition).is_some_and(|agreed| agreed.relies_on(id)) {
                self.history.broken(|| format!("no election relies on an emptied replica: {log:?} on node {id}"));
            }
        }
        (stores.of, stores.changes) = Default::default();
        for (log, partition) in held {
            match stores.directories.step(log, partition, id, &online) {
                Step::Open(index) => _ = stores.of.insert(place_of(log.topic, log.partition), index),
                Step::Closed(change) => stores.changes.extend(change),
            }
        }
        true
    }

    /// The disk of a replica has returned an error. Only a further store fails alone.
    pub(super) fn fail_replica(&mut self, id: BrokerId, place: Place) {
        match running_mut(&mut self.nodes, id).stores.as_ref().map(|stores| stores.of[&place]) {
            Some(index) => self.fail_store(id, index),
            None => self.fail(id),
        }
    }

    pub(super) fn commit_stores(&mut self, id: BrokerId) {
        self.with_stores(id, |stores, index, _, hangs| {
            let is_well = hangs || stores.storage(index).commit().is_ok();
            let durable = stores.storage(index).durable_lsn();
            stores.durable.extend((is_well && !hangs).then_some((index, durable)));
            is_well
        });
    }

    /// Watches, stamps and tidies the stores, and sends the requests for closed replicas.
    pub(super) fn tick_stores(&mut self, id: BrokerId) {
        let (now_ms, clock_ms, tidies) = (self.now_ms, self.clock_ms(id), self.random.chance(10));
        let bays = self.nodes.get_mut(&id).expect("a node").bays.iter_mut();
        bays.filter(|bay| bay.hangs_until_ms <= now_ms).for_each(|bay| bay.hangs_until_ms = 0);
        self.with_stores(id, |stores, index, bay, hangs| {
            let directory = &stores.directories.open[usize::from(index)];
            let is_well =
                hangs || !tidies || directory.stamp().is_ok() && directory.storage.upkeep(clock_ms, false).is_ok();
            let stalls = is_well && stores.watches[bay].look(hangs.then_some(1), now_ms).is_some();
            if stalls {
                stores.stalled.insert(index, now_ms);
                stores.directories.set_awaited(index, true);
            }
            is_well && !stalls
        });
        self.follow_stalls(id);
        if self.has_switches {
            self.follow_switch(id);
        }
        let node = &self.nodes[&id];
        if let Some(Running { stores: Some(stores), broker_epoch: Some(epoch), .. }) = &node.running
            && !stores.changes.is_empty()
        {
            self.ask(
                Asker::Node(id, node.life),
                id,
                Request::ChangeReplicas { epoch: *epoch, changes: stores.changes.clone() },
            );
        }
    }

    /// Brings the stalled stores back whose disks answer, and ends the wait for the others.
    fn follow_stalls(&mut self, id: BrokerId) {
        let node = self.nodes.get_mut(&id).expect("a node");
        let Some(Running { stores: Some(stores), broker_epoch, .. }) = &mut node.running else { return };
        let (has_roles, stalled) = (broker_epoch.is_some(), stores.stalled.clone());
        for (&index, since_ms) in &stalled {
            stores.directories.set_awaited(index, self.now_ms - since_ms < AWAITED_MS);
            let (storage, bay) =
                (Arc::clone(stores.storage(index)), bay_of(&stores.directories.open[usize::from(index)].path));
            if node.bays[bay].hangs_until_ms > 0 || !may_return(&stores.changes) {
                continue;
            }
            storage.ask_for_sync(storage.appended_lsn());
            if storage.commit().is_err() {
                stores.stalled.remove(&index);
                stores.directories.set_awaited(index, false);
            } else if storage.durable_lsn() >= storage.appended_lsn() {
                stores.stalled.remove(&index);
                stores.failed.remove(&index);
                stores.durable.insert(index, storage.durable_lsn());
                stores.directories.note_return(index);
                self.statistics.store_returns += 1;
            }
        }
        if has_roles && !stalled.is_empty() {
            self.take_roles(id);
        }
    }

    /// Returns whether a disk of the node returns errors, or will.
    pub(super) fn has_failing_store(&self, id: BrokerId) -> bool {
        self.nodes[&id].bays.iter().any(|bay| bay.disk.faults().cut_at.is_some())
    }

    /// Calls `work` with the index and the bay of each store, and whether it hangs. A store fails if that returns false.
    fn with_stores(&mut self, id: BrokerId, work: impl Fn(&mut Stores, u8, usize, bool) -> bool) {
        let node = self.nodes.get_mut(&id).expect("a node");
        let Some(Running { stores: Some(stores), .. }) = &mut node.running else { return };
        let mut failed = stores.online();
        failed.retain(|&(index, bay)| !work(stores, index, bay, node.bays[bay].hangs_until_ms > 0));
        failed.into_iter().for_each(|(index, _)| self.fail_store(id, index));
    }

    fn fail_store(&mut self, id: BrokerId, index: u8) {
        self.note(|| format!("--- store {index} of node {id} is offline"));
        let running = self.nodes.get_mut(&id).and_then(|node| node.running.as_mut());
        let Some(Running { stores: Some(stores), broker_epoch, .. }) = running else { return };
        stores.failed.insert(index);
        // Without power the node stops after this event.
        let _ = stores.directories.save();
        if broker_epoch.is_some() {
            self.take_roles(id);
        }
    }
}

fn bay_of(path: &Path) -> usize {
    PATHS.iter().position(|known| Path::new(known) == path).expect("a mount point")
}
