//! Watches the stores beside `data_dir`: stamps them, takes one offline whose disk hangs or fails, brings a stalled one
//! back, and stops the others in order. No thread of the node waits for a thread of an offline store.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_controller::cluster::disk::DiskState;
use chronik_log::UpkeepError;
use chronik_log::disk::{is_full, lacks_descriptors};
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::steady_ms;
use chronik_runtime::config::Config;
use chronik_runtime::stores::{Store, Stores};
use chronik_runtime::task::boxed;
use chronik_runtime::thread;
use chronik_state::disk::DiskWatch;
use chronik_state::stores::Stall;
use tokio::runtime::LocalRuntime;
use tokio::time::sleep;
use tracing::{error, info, warn};

use crate::overwritten::check_and_close;
use crate::wiring::publisher::Publisher;

const STAMP_EVERY: Duration = Duration::from_secs(1);
/// After a crash, a copy of a disk from the last so many stamps is known only by the end of its write-ahead log.
const STAMPS_PER_SAVE: u64 = 30;
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// A write that is open for so long is a problem of the status, as on the disk of `data_dir`.
const HANGS_AFTER_MS: u64 = 3000;
const JOIN_EVERY: Duration = Duration::from_millis(5);
/// A thread of the whole node that is silent for so long after a store has failed waits for that disk.
const STUCK_AFTER: Duration = Duration::from_secs(30);

/// See the module.
pub(crate) struct StoreWatch {
    stores: Arc<Stores>,
    publisher: Arc<Publisher>,
    disk: Arc<DiskState>,
    watched: Vec<Watched>,
}

/// The task that follows one store.
struct Guard {
    stores: Arc<Stores>,
    store: Arc<Store>,
    publisher: Arc<Publisher>,
    disk: Arc<DiskState>,
    /// Counts the stamps that have ended.
    stamps: Arc<AtomicU64>,
}

struct Watched {
    store: Arc<Store>,
    background: Vec<JoinHandle<()>>,
    writers: Vec<JoinHandle<()>>,
    /// Dropping it ends the stamps.
    _stamping: Sender<()>,
}

impl StoreWatch {
    pub(crate) fn new(stores: Arc<Stores>, publisher: Arc<Publisher>, disk: Arc<DiskState>) -> Self {
        StoreWatch { stores, publisher, disk, watched: Vec::new() }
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
        let guard = Guard {
            stores: Arc::clone(&self.stores),
            store: Arc::clone(store),
            publisher: Arc::clone(&self.publisher),
            disk: Arc::clone(&self.disk),
            stamps: Arc::default(),
        };
        let counted = Arc::clone(&guard.stamps);
        let stamps = move || {
            while ended.recv_timeout(STAMP_EVERY) == Err(RecvTimeoutError::Timeout) && !own.shutdown.has_failed() {
                stamp(&stores, &own);
                let count = counted.fetch_add(1, Ordering::Relaxed) + 1;
                if count.is_multiple_of(STAMPS_PER_SAVE)
                    && stores.online().nth(1).is_some_and(|first| first.index == own.index)
                {
                    save(&stores);
                }
            }
        };
        thread::spawn("stamp".to_owned(), "the thread that stamps the disk", &store.shutdown, Box::new(stamps))?;
        main.spawn_local(boxed(guard.run()));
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
        match (!store.is_offline()).then(|| check_and_close(store)) {
            Some(Ok(())) => {
                // No copy of `data_dir` from this run has this generation, and no copy of the store that lacks a record this stamp.
                save(stores);
                return stamp(stores, store);
            }
            Some(Err(UpkeepError::Fatal(fatal))) => store.shutdown.fail(&fatal),
            Some(Err(error)) => {
                warn!("{}: {error}: the next start replays the rest of its write-ahead log", store.path.display())
            }
            None => {}
        }
        false
    }
}

/// Returns whether the node waits for a disk that hangs, because it could tell no other node of offline replicas.
pub(crate) fn needs_all_stores(config: &Config) -> bool {
    config.follows() || !config.followers().is_empty()
}

impl Guard {
    async fn run(self) {
        tokio::select! {
            biased;
            () = self.store.shutdown.failed() => {}
            () = self.ride_out_stalls() => {}
        }
        self.store.commit.stop_writers();
        self.unless_stopping(async {
            self.stores.directories.set_awaited(self.store.index, false);
            self.go_offline().await;
        })
        .await;
    }

    /// Never returns. A stall during the stop of the node lasts, so that the stop does not wait for the disk.
    async fn ride_out_stalls(&self) {
        let (limit_ms, look_ms) = (self.publisher.config.disk_timeout_ms.cast_signed(), LOOK_EVERY.as_millis() as i64);
        let calls = self.stores.open_disk_calls(&self.store).count();
        let (mut watches, mut last) = (vec![DiskWatch::new(limit_ms, look_ms, steady_ms()); calls], None);
        let may_go_offline = || !needs_all_stores(&self.publisher.config) || self.stores.first().shutdown.is_stopping();
        loop {
            let Some(silent_ms) = self.look(&mut watches).await.filter(|_| may_go_offline()) else { continue };
            let reason = format!("its disk has not answered a write for {silent_ms} ms (disk_timeout)");
            let path = self.store.path.display();
            error!("the directory {path} is offline until its disk answers again: {reason}. See docs/operate/disks.md");
            self.stores.directories.set_awaited(self.store.index, true);
            self.store.set_stall(Some(reason));
            let mut stall = Stall::begin(last, self.stamps.load(Ordering::Relaxed), steady_ms());
            if self.unless_stopping(self.until_return(&mut stall, &mut watches)).await.is_none() {
                return std::future::pending().await;
            }
            info!("the directory {path} is online again, because its disk answers");
            last = Some(stall);
        }
    }

    async fn until_return(&self, stall: &mut Stall, watches: &mut [DiskWatch]) {
        self.go_offline().await;
        let mut is_awaited = true;
        loop {
            self.look(watches).await;
            let is_slow = watches.iter().any(DiskWatch::is_slow);
            if stall.look(is_slow, self.stamps.load(Ordering::Relaxed), steady_ms()) {
                match self.publisher.on_answering_store(&self.stores, &self.store).await {
                    Ok(true) => return,
                    Ok(false) => {}
                    Err(error) => self.stores.first().shutdown.fail(&error),
                }
            } else if is_awaited && !stall.is_awaited(steady_ms()) {
                is_awaited = false;
                warn!(
                    "the directory {} is still offline: its replicas are rebuilt on other disks",
                    self.store.path.display()
                );
                self.stores.directories.set_awaited(self.store.index, false);
                self.close_replicas().await;
            }
        }
    }

    /// A disk that stalls may lose its unsynced records as well as one that has failed.
    async fn go_offline(&self) {
        let (stores, store) = (Arc::clone(&self.stores), Arc::clone(&self.store));
        tokio::join!(on_another_thread(move || stores.note_unsynced_end(&store)), self.close_replicas());
    }

    /// Waits for the next look. Returns the age of a write that has been open for longer than the limit.
    async fn look(&self, watches: &mut [DiskWatch]) -> Option<i64> {
        sleep(LOOK_EVERY).await;
        let calls = self.stores.open_disk_calls(&self.store);
        let overdue_ms = watches.iter_mut().zip(calls).filter_map(|(watch, open)| watch.look(open, steady_ms())).max();
        // Those of the write-ahead log and of the stamp. Producers may not wait for a slow segment.
        let open_ms = watches
            .first()
            .into_iter()
            .chain(watches.last())
            .filter_map(DiskWatch::open_ms)
            .max()
            .map(i64::unsigned_abs);
        let silent_ms = open_ms.filter(|ms| *ms > HANGS_AFTER_MS && overdue_ms.is_none());
        let before = std::mem::replace(&mut *self.store.silent_ms.lock(), silent_ms);
        if let (None, Some(silent_ms)) = (before, silent_ms) {
            warn!(
                "the disk of {} has not answered a write for {silent_ms} ms: its partitions wait",
                self.store.path.display()
            );
        }
        overdue_ms
    }

    /// Returns once every thread has seen that the replicas are closed. Stops the node if one is caught by this disk.
    async fn close_replicas(&self) {
        let node = self.stores.first();
        let close = async {
            if let Err(error) = self.publisher.on_offline_store().await {
                node.shutdown.fail(&error);
            }
            let stores = Arc::clone(&self.stores);
            on_another_thread(move || save(&stores)).await;
            for signal in node.commit.signals() {
                let probe = signal.send_probe();
                while !signal.has_answered_probe(probe) {
                    sleep(LOOK_EVERY).await;
                }
            }
        };
        let is_stuck = async {
            let mut waited = Duration::ZERO;
            while waited < STUCK_AFTER {
                sleep(LOOK_EVERY).await;
                // While the disk of `data_dir` hangs too, a new start would not get far.
                if !self.disk.waits_for_disk() {
                    waited += LOOK_EVERY;
                }
            }
        };
        tokio::select! {
            biased;
            () = close => {}
            () = is_stuck => fail_as_stuck(&self.stores, &self.store),
        }
    }

    async fn unless_stopping<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut stopping = self.stores.first().shutdown.stopping();
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => None,
            done = work => Some(done),
        }
    }
}

fn stamp(stores: &Stores, store: &Store) -> bool {
    let directory = &stores.directories.open[usize::from(store.index)];
    let stamped = directory.stamp();
    store.note_space(directory.space());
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
