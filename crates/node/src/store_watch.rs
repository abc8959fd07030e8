//! Watches the stores beside `data_dir`: stamps them, takes one offline whose disk hangs, closes its replicas, and stops
//! the others in order. No thread of the node waits for a thread of an offline store.

use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_log::UpkeepError;
use chronik_log::disk::{is_full, lacks_descriptors};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_runtime::stores::{Store, Stores};
use chronik_runtime::task::boxed;
use chronik_runtime::thread;
use chronik_state::disk::DiskWatch;
use tokio::runtime::LocalRuntime;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::wiring::publisher::Publisher;

const STAMP_EVERY: Duration = Duration::from_secs(1);
/// After a crash, a copy of a disk from the last so many stamps passes for the disk, whose logs count as crashed.
const STAMPS_PER_SAVE: u32 = 30;
const LOOK_EVERY: Duration = Duration::from_millis(200);
const JOIN_EVERY: Duration = Duration::from_millis(5);
/// A thread of the whole node that is silent for so long after a store has failed waits for that disk.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// See the module.
pub(crate) struct StoreWatch {
    stores: Arc<Stores>,
    publisher: Arc<Publisher>,
    watched: Vec<Watched>,
}

struct Watched {
    store: Arc<Store>,
    background: Vec<JoinHandle<()>>,
    writers: Vec<JoinHandle<()>>,
    /// Dropping it ends the stamps.
    _stamping: Sender<()>,
}

impl StoreWatch {
    pub(crate) fn new(stores: Arc<Stores>, publisher: Arc<Publisher>) -> Self {
        StoreWatch { stores, publisher, watched: Vec::new() }
    }

    /// Begins to watch a store, and takes over its threads.
    pub(crate) fn add(
        &mut self,
        main: &LocalRuntime,
        store: &Arc<Store>,
        background: Vec<JoinHandle<()>>,
        writers: Vec<JoinHandle<()>>,
    ) -> io::Result<()> {
        let ((_stamping, ended), stores, own) = (mpsc::channel(), Arc::clone(&self.stores), Arc::clone(store));
        let stamps = move || {
            for count in (1..)
                .take_while(|_| ended.recv_timeout(STAMP_EVERY) == Err(RecvTimeoutError::Timeout) && !own.is_offline())
            {
                stamp(&stores, &own);
                if count % STAMPS_PER_SAVE == 0 && stores.online().nth(1).is_some_and(|first| first.index == own.index)
                {
                    save(&stores);
                }
            }
        };
        thread::spawn("stamp".to_owned(), "the thread that stamps the disk", &store.shutdown, Box::new(stamps))?;
        main.spawn_local(boxed(watch(Arc::clone(&self.stores), Arc::clone(store), Arc::clone(&self.publisher))));
        self.watched.push(Watched { store: Arc::clone(store), background, writers, _stamping });
        Ok(())
    }

    /// Joins the threads of the whole node. Returns whether one has panicked, or waits for an offline disk.
    pub(crate) fn join(&self, threads: Vec<JoinHandle<()>>) -> bool {
        let began = Instant::now();
        while !self.watched.is_empty() && !threads.iter().all(JoinHandle::is_finished) {
            if let Some(store) = self.stores.iter().find(|store| store.is_offline() && began.elapsed() > STUCK_AFTER) {
                fail_as_stuck(&self.stores, store);
                return true;
            }
            std::thread::sleep(JOIN_EVERY);
        }
        threads.into_iter().map(JoinHandle::join).filter(Result::is_err).count() > 0
    }

    /// Closes the stores side by side, once no thread appends. Returns whether all have every record that they confirmed.
    pub(crate) fn close(self) -> bool {
        let begin = |watched: Watched| {
            let (stores, store) = (Arc::clone(&self.stores), Arc::clone(&watched.store));
            (store, std::thread::Builder::new().name("stop".to_owned()).spawn(move || watched.close(&stores)))
        };
        let mut are_whole = true;
        for (store, closer) in Vec::from_iter(self.watched.into_iter().map(begin)) {
            while closer.as_ref().is_ok_and(|closer| !closer.is_finished()) && !store.is_offline() {
                std::thread::sleep(JOIN_EVERY);
            }
            are_whole &= !store.is_offline() && closer.is_ok_and(|closer| closer.join().unwrap_or(false));
        }
        save(&self.stores) && are_whole
    }
}

impl Watched {
    /// The stamps go on meanwhile, so that a disk that hangs now is noticed.
    fn close(self, stores: &Stores) -> bool {
        let store = &self.store;
        self.background.into_iter().for_each(|thread| drop(thread.join()));
        store.commit.stop_writers();
        self.writers.into_iter().for_each(|thread| drop(thread.join()));
        match (!store.is_offline()).then(|| store.storage.close(now_ms())) {
            // No copy that lacks a record has this stamp.
            Some(Ok(())) => return stamp(stores, store),
            Some(Err(UpkeepError::Fatal(fatal))) => store.shutdown.fail(&fatal),
            Some(Err(error)) => {
                warn!("{}: {error}: the next start replays the rest of its write-ahead log", store.path.display())
            }
            None => {}
        }
        false
    }
}

async fn watch(stores: Arc<Stores>, store: Arc<Store>, publisher: Arc<Publisher>) {
    tokio::select! {
        () = store.shutdown.failed() => {}
        silent_ms = hangs(&stores, &store, publisher.config.disk_timeout_ms) => {
            store.shutdown.fail(&format_args!("its disk has not answered a write for {silent_ms} ms (disk_timeout)"));
        }
    }
    store.commit.stop_writers();
    let node = stores.first();
    let close_replicas = async {
        if let Err(error) = publisher.on_offline_store().await {
            node.shutdown.fail(&error);
        }
        save(&stores);
        for signal in node.commit.signals() {
            let probe = signal.send_probe();
            while !signal.has_answered_probe(probe) {
                sleep(LOOK_EVERY).await;
            }
        }
    };
    let mut stopping = node.shutdown.stopping();
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stopping| *stopping) => {}
        Err(_) = timeout(STUCK_AFTER, close_replicas) => fail_as_stuck(&stores, &store),
    }
}

/// Returns once a write has been open for longer than the limit, with its age.
async fn hangs(stores: &Stores, store: &Store, limit_ms: u64) -> i64 {
    let stamps = &stores.directories.open[usize::from(store.index)].stamp_calls;
    let calls = || store.storage.open_disk_calls().into_iter().chain([stamps.open()]);
    let mut watches =
        vec![DiskWatch::new(limit_ms.cast_signed(), LOOK_EVERY.as_millis() as i64, steady_ms()); calls().count()];
    loop {
        sleep(LOOK_EVERY).await;
        if let Some(silent_ms) = watches.iter_mut().zip(calls()).find_map(|(watch, open)| watch.look(open, steady_ms()))
        {
            return silent_ms;
        }
    }
}

fn stamp(stores: &Stores, store: &Store) -> bool {
    let stamped = stores.directories.open[usize::from(store.index)].stamp();
    if let Some(error) = stamped.as_ref().err().filter(|error| !is_full(error) && !lacks_descriptors(error)) {
        store.shutdown.fail(&format_args!("its label cannot be written: {error}"));
    }
    stamped.is_ok()
}

fn save(stores: &Stores) -> bool {
    stores.directories.save().inspect_err(|error| warn!("{error}")).is_ok()
}

fn fail_as_stuck(stores: &Stores, store: &Store) {
    stores.first().shutdown.fail(&format_args!(
        "a thread that serves all disks waits for the disk of {}\n\n\
         It had called that disk before the disk was found to hang.\n\n\
         Fix: start the node again. It runs without a disk that still hangs (docs/operate/disks.md)",
        store.path.display()
    ));
}
