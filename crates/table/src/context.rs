//! The state that the writers of one node share: the catalog, the turns, and the memory for keys.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use chronik_runtime::config::tables::{TablesConfig, TablesPlace};
use chronik_state::ids::TimestampMs;
use chronik_state::ids::TopicId;
use chronik_state::metadata::Topic;
use chronik_state::metadata::configs::TopicSettings;
use chronik_state::table::{Heartbeat, SetBack, Standing, are_keys_current};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::budget::Budget;
use crate::catalog::Catalog;
use crate::error::Trouble;
use crate::keys::Keys;
use crate::tables::Tables;

pub(crate) struct Context {
    pub(crate) tables: Arc<Tables>,
    pub(crate) budget: Budget,
    /// One table at a time sweeps, beside the turns.
    pub(crate) sweeps: Semaphore,
    pub(crate) started: Instant,
    /// `None` until the node has read its beat from the store.
    pub(crate) heartbeat: RefCell<Option<Heartbeat>>,
    /// The store has missed many beats in a row.
    pub(crate) is_silent: Cell<bool>,
    /// Held during a beat, so that the disk and the store get the beats in their order.
    pub(crate) beating: tokio::sync::Mutex<()>,
    /// This process has tried a beat as the owner.
    pub(crate) has_tried_beat: Cell<bool>,
    /// The ids of the tables that this process has created as a copy. The original does not know them.
    pub(crate) own_tables: RefCell<BTreeSet<u64>>,
    /// The ids of the tables that this process has found after a move of its data directory, until their next commit.
    pub(crate) moved_tables: RefCell<BTreeSet<u64>>,
    /// The ids of the tables of which the background check has missed a file, until their writer looks for it.
    pub(crate) suspected_tables: RefCell<BTreeSet<u64>>,
    /// `None` until they were read from the disk.
    pub(crate) set_backs: Mutex<Option<Rc<SetBacks>>>,
    /// The disk has appeared on another machine at this time, and the earlier files of the tables still stay.
    pub(crate) hold_since_ms: Cell<Option<TimestampMs>>,
    pub(crate) has_noted_machine: Cell<bool>,
    catalog: OnceLock<Catalog>,
    turns: Semaphore,
    /// Only the first of the tables with an open topic waits for a turn.
    queue: Semaphore,
    waiting_writers: Cell<usize>,
    keys: RefCell<BTreeMap<Arc<str>, KeyMemory>>,
}

/// The notes of a node that has run on a copy of its data.
#[derive(Default)]
pub(crate) struct SetBacks {
    /// The time of creation that the data directory had at the last note.
    pub(crate) birth: u64,
    pub(crate) all: Vec<SetBack>,
    /// This process has made the last note.
    pub(crate) is_of_this_process: bool,
}

struct KeyMemory {
    bytes: usize,
    /// Between two turns: the keys, and the id of their snapshot.
    kept: Option<(Keys, i64)>,
}

impl Context {
    pub(crate) fn topic_settings(&self, topic: &Topic) -> TopicSettings {
        let handles = &self.tables.handles;
        let (image, node) = (handles.metadata.image(), handles.config.node_id.to_string());
        TopicSettings::resolve(&topic.configs, handles.live.load().layers(&image, &node))
    }

    pub(crate) fn new(tables: Arc<Tables>) -> Context {
        let config = &tables.handles.config;
        let (budget, turns) = (Budget::of(config), Semaphore::new(config.tables.threads));
        let (heartbeat, is_silent, own_tables, set_backs, catalog, waiting_writers, keys) = Default::default();
        let (sweeps, started) = (Semaphore::new(1), Instant::now());
        Context {
            tables,
            budget,
            sweeps,
            started,
            heartbeat,
            is_silent,
            beating: tokio::sync::Mutex::new(()),
            has_tried_beat: Cell::new(false),
            own_tables,
            moved_tables: RefCell::default(),
            suspected_tables: RefCell::default(),
            set_backs,
            hold_since_ms: Cell::new(None),
            has_noted_machine: Cell::new(false),
            catalog,
            turns,
            queue: Semaphore::new(1),
            waiting_writers,
            keys,
        }
    }

    pub(crate) fn standing(&self) -> Standing {
        self.heartbeat.borrow().as_ref().map_or(Standing::Watching, Heartbeat::standing)
    }

    /// Returns whether another copy of this node's disk owns the table with this id.
    pub(crate) fn is_copy_for(&self, table_id: u64) -> bool {
        self.standing() == Standing::Copy && !self.own_tables.borrow().contains(&table_id)
    }

    pub(crate) fn config(&self) -> &TablesConfig {
        &self.tables.handles.config.tables
    }

    pub(crate) fn catalog(&self) -> Result<&Catalog, Trouble> {
        Ok(self.tables.catalog(&self.catalog)?)
    }

    /// Creates the default directory of the tables. A configured one has to exist: it may be a lost mount.
    pub(crate) async fn create_root(&self) -> Result<(), Trouble> {
        if self.config().place != TablesPlace::Configured {
            self.catalog()?.warehouse().store().create_root().await?;
        }
        Ok(())
    }

    /// Creates that directory if it lies in the data directory. After the loss of the latter, a restored table then reports its missing
    /// files instead of an outage, and can be rebuilt.
    pub(crate) async fn create_local_root(&self) -> Result<(), Trouble> {
        if self.config().place == TablesPlace::DataDirectory { self.create_root().await } else { Ok(()) }
    }

    pub(crate) async fn check_space(&self) -> Result<(), Trouble> {
        self.tables.check_space(self.catalog()?).await.map_err(Trouble::Wait)
    }

    /// Waits behind the tables that have asked before. Once its topic is closed, a table passes them: the deletion waits for it.
    pub(crate) async fn turn(&self, topic_id: Option<TopicId>) -> SemaphorePermit<'_> {
        self.waiting_writers.update(|count| count + 1);
        let metadata = &self.tables.handles.metadata;
        let mut images = metadata.subscribe();
        let is_closed = |id| metadata.borrow_image().topic_by_id(id).is_some_and(|topic| topic.is_closed());
        let _first_in_queue = tokio::select! {
            biased;
            first = self.queue.acquire() => first.ok(),
            _ = images.wait_for(|()| topic_id.is_some_and(is_closed)) => None,
        };
        let turn = self.turns.acquire().await.expect("it is never closed");
        self.waiting_writers.update(|count| count - 1);
        turn
    }

    pub(crate) fn waiting_writers(&self) -> usize {
        self.waiting_writers.get()
    }

    /// Returns the kept keys of a table, unless another program or writer has committed since.
    pub(crate) fn take_keys(&self, name: &str, snapshot_id: Option<i64>) -> Option<Keys> {
        let (keys, kept_id) = self.keys.borrow_mut().get_mut(name)?.kept.take()?;
        are_keys_current(kept_id, snapshot_id).then_some(keys)
    }

    /// Keeps the keys for the next turn, or with `None` frees their memory.
    pub(crate) fn keep_keys(&self, name: &Arc<str>, kept: Option<(Keys, i64)>) {
        match kept.as_ref().map(|(keys, _)| keys.memory_bytes()) {
            Some(bytes) => self.keys.borrow_mut().insert(Arc::clone(name), KeyMemory { bytes, kept }),
            None => self.keys.borrow_mut().remove(name),
        };
        self.count_key_bytes();
    }

    /// Frees the memory of keys that a failed turn has taken.
    pub(crate) fn end_turn(&self, name: &Arc<str>) {
        if self.keys.borrow().get(name).is_some_and(|memory| memory.kept.is_none()) {
            self.keep_keys(name, None);
        }
    }

    /// Makes room for the grown keys of a table in its turn. Other tables lose theirs, and read them again in their next turn.
    pub(crate) fn charge_keys(&self, name: &Arc<str>, keys: &Keys) -> Result<(), Trouble> {
        let too_many = |subject| {
            format!(
                "the keys of {subject} need more than half of the {} MiB for tables. Raise `memory` in [tables], and restart the node",
                self.budget.total_bytes >> 20
            )
        };
        let bytes = keys.memory_bytes();
        if bytes > self.budget.key_bytes {
            return Err(Trouble::stop(&(too_many("the table") + ". Then run `table resume`")));
        }
        self.keys.borrow_mut().insert(Arc::clone(name), KeyMemory { bytes, kept: None });
        while self.count_key_bytes() > self.budget.key_bytes {
            let mut all = self.keys.borrow_mut();
            let smallest =
                all.iter().filter(|(_, memory)| memory.kept.is_some()).min_by_key(|(_, memory)| memory.bytes);
            let name = Arc::clone(
                smallest.ok_or_else(|| Trouble::Wait(too_many("the tables that are written at the same time")))?.0,
            );
            all.remove(&name);
        }
        Ok(())
    }

    fn count_key_bytes(&self) -> usize {
        let bytes = self.keys.borrow().values().map(|memory| memory.bytes).sum();
        self.tables.key_bytes.store(bytes, Ordering::Relaxed);
        bytes
    }
}

/// Lends `value` to `work` on another thread, so that the event loop stays free for the other tables.
pub(crate) async fn compute<T: Send + 'static>(
    mut value: T,
    work: impl FnOnce(&mut T) -> Result<(), Trouble> + Send + 'static,
) -> Result<T, Trouble> {
    chronik_runtime::blocking::on_another_thread(move || work(&mut value).map(|()| value)).await
}
