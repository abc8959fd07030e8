//! The stores of a node: one for each of its directories, with a write-ahead log and threads of its own (ADR 0075).

use std::path::PathBuf;
use std::sync::Arc;

use chronik_log::Storage;

use crate::commit::GroupCommit;
use crate::maintenance::MaintenanceWaker;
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
}

/// The stores that the start of the node has opened.
pub struct Stores(Vec<Arc<Store>>);

impl Stores {
    /// Creates the first store from its group commit, and one for each of the `others`.
    pub fn new(data_dir: PathBuf, first: &Arc<GroupCommit>, others: Vec<(PathBuf, Arc<Storage>)>) -> Arc<Self> {
        let others = others.into_iter().map(|(path, storage)| {
            let maintenance = Arc::<MaintenanceWaker>::default();
            let shutdown = first.shutdown.for_store(path.clone(), Arc::clone(&maintenance));
            (path, GroupCommit::new(storage, shutdown, Arc::clone(&first.metrics), maintenance))
        });
        let all = [(data_dir, Arc::clone(first))].into_iter().chain(others);
        let stores = all.zip(FIRST_STORE..).map(|((path, commit), index)| Store {
            index,
            path,
            storage: Arc::clone(&commit.storage),
            maintenance: Arc::clone(&commit.maintenance),
            shutdown: Arc::clone(&commit.shutdown),
            commit,
        });
        Arc::new(Stores(stores.map(Arc::new).collect()))
    }

    /// Returns the store in `data_dir`.
    pub fn first(&self) -> &Arc<Store> {
        self.at(FIRST_STORE)
    }

    /// Returns all stores but the first.
    pub fn others(&self) -> &[Arc<Store>] {
        &self.0[1..]
    }

    /// Returns the store of a partition or a position.
    #[inline]
    pub fn at(&self, index: StoreIndex) -> &Arc<Store> {
        &self.0[usize::from(index)]
    }

    /// Returns all stores by index, also those that have failed.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Store>> {
        self.0.iter()
    }

    /// Returns the stores whose disks may be used.
    pub fn online(&self) -> impl Iterator<Item = &Arc<Store>> {
        self.iter().filter(|store| !store.is_offline())
    }
}

impl Store {
    /// Returns whether the store has failed, and the node runs without it.
    #[inline]
    pub fn is_offline(&self) -> bool {
        self.index != FIRST_STORE && self.shutdown.has_failed()
    }

    /// Returns whether an append of `bytes` has to wait for [`Store::wait_for_room`].
    #[inline]
    pub fn lacks_room(&self, bytes: usize) -> bool {
        !self.storage.has_room(bytes) && !self.is_offline()
    }

    /// Returns when the store can take `bytes` more, or is offline.
    pub async fn wait_for_room(&self, bytes: usize) {
        tokio::select! {
            biased;
            () = self.commit.wait_for_room(bytes) => {}
            () = self.shutdown.failed(), if self.index != FIRST_STORE => {}
        }
    }
}
