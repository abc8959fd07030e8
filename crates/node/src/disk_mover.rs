//! Moves replicas between the stores of this node, one at a time (ADR 0105). `chronik_state::stores` has the rules.

use std::sync::Arc;

use chronik_controller::metadata::LoadError;
use chronik_log::{CopyStep, LogCopy, LogCopyError, PartitionLog};
use chronik_replica::partition::Partition;
use chronik_replica::partition::registry::PartitionRegistry;
use chronik_runtime::blocking::on_another_thread;
use chronik_runtime::clock::now_ms;
use chronik_runtime::disk_moves::DiskMove;
use chronik_runtime::stores::{FIRST_STORE, Store, StoreIndex, Stores};
use chronik_runtime::task::spawn_local;
use chronik_state::ids::LogId;
use chronik_state::metadata::Partition as AgreedPartition;
use chronik_state::partition::leader::Drained;
use chronik_state::stores::{has_caught_up, may_close, may_close_on_full_disk, may_reopen};
use thiserror::Error;
use tokio::time::{Duration, Instant, sleep};
use tracing::{error, info, warn};

use crate::wiring::publisher::Publisher;

/// Between two looks at the metadata or at a drain.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// Between two rounds of a copy that waits for its partition, and two looks at moves that cannot begin.
const RETRY_EVERY: Duration = Duration::from_millis(500);
/// A leader that has not drained by then copies its new records first.
const DRAIN_WITHIN: Duration = Duration::from_secs(1);
/// A copy that falls behind its log goes on for so long, and then lets the other moves go first.
const TURN: Duration = Duration::from_secs(1);
/// A throttled copy takes so many steps in a second, so that it soon notices a new rate or its end.
const STEPS_PER_SECOND: u64 = 10;

/// Carries out the moves in [`Stores::moves`].
pub(crate) struct DiskMover {
    pub(crate) stores: Arc<Stores>,
    pub(crate) partitions: Arc<PartitionRegistry>,
    pub(crate) publisher: Arc<Publisher>,
}

/// The reason why a replica stays where it is.
#[derive(Debug, Error)]
enum Stays {
    #[error("the move was cancelled, or has got another target")]
    Cancelled,
    #[error("the replica was removed or closed meanwhile")]
    Closed,
    #[error("one of the two directories is offline")]
    Offline,
    #[error("the target was cordoned")]
    Cordoned,
    #[error("moves need level 13 of chronik.version")]
    Downgraded,
    #[error(transparent)]
    Copy(#[from] LogCopyError),
}

/// One move that has begun.
struct Move<'a> {
    mover: &'a DiskMover,
    replica: Arc<Partition>,
    source: &'a Store,
    target: &'a Store,
    topic: String,
}

/// The copy of a move, and its rounds. It outlasts the turns of other moves.
struct Progress {
    /// `None` after a thread has kept it.
    copy: Option<LogCopy>,
    round_began: Instant,
    round_bytes: u64,
    /// The smallest round since the copy has begun or waited. A larger one shows that it falls behind.
    round_bytes_min: u64,
    has_warned: bool,
}

/// The end of a move's turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    /// Nothing is left for a further turn.
    Ended,
    /// The log grows faster than its copy.
    Behind,
    /// The partition cannot spare the replica now.
    Waiting,
}

impl DiskMover {
    /// Runs until the node stops. A replica that is closed then returns at the next start, where the ledger has it.
    pub(crate) async fn run(self) {
        let mut stopping = self.stores.first().shutdown.stopping();
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => {}
            () = self.keep_moving() => {}
        }
    }

    async fn keep_moving(&self) {
        let (mut paused, mut was_waiting) = (Vec::new(), false);
        loop {
            let (moves, mut turns) = (self.stores.moves.all(), Vec::new());
            let is_needed = |id: LogId| self.agreed(id).is_some_and(|agreed| !self.may_close(id, &agreed));
            let waiting = moves.iter().filter(|(id, _)| is_needed(*id)).count();
            if !std::mem::replace(&mut was_waiting, waiting > 0) && waiting > 0 {
                warn!(
                    replicas = waiting,
                    "moves between disks wait, because their partitions have no leader or too few other replicas in sync. \
                     Fix: see chronik-server cluster status, and start the missing nodes or free space for the replicas that are behind"
                );
            }
            if moves.is_empty() && paused.is_empty() {
                self.stores.moves.until_requested().await;
                continue;
            }
            let resumed = std::mem::take(&mut paused);
            let begun = moves.into_iter().filter_map(|(id, target)| self.begin(id, target)).map(Move::with_copy);
            for (one, mut progress) in resumed.into_iter().chain(begun) {
                let turn = one.take_turn(&mut progress).await;
                turns.push(turn);
                if turn == Turn::Ended {
                    self.stores.moves.end(one.replica.id, one.target.index);
                } else {
                    paused.push((one, progress));
                }
            }
            if turns.iter().all(|turn| *turn == Turn::Waiting) {
                sleep(RETRY_EVERY).await;
            }
        }
    }

    /// Returns `None` for a move that has to wait, so that it holds up no other, and for one that is void.
    fn begin(&self, id: LogId, target: StoreIndex) -> Option<Move<'_>> {
        self.stores.moves.of(id).filter(|known| known.target == target)?;
        let replica = self.partitions.partition(id);
        let Some(agreed) = self.agreed(id).filter(|_| replica.as_ref().is_none_or(|open| open.store != target)) else {
            self.stores.moves.end(id, target);
            return None;
        };
        let (replica, target) = (replica?, self.stores.at(target));
        // The target may have a spare copy or the original of the last move, and a thread may still have an earlier copy.
        let is_free = target.storage.log(id).is_none() && !replica.log.is_departing();
        let may_begin = self.may_close(id, &agreed);
        let source = self.stores.at(replica.store);
        (is_free && (may_begin || target.is_offline())).then(|| {
            let image = self.publisher.metadata.image();
            let topic =
                image.topic_by_id(id.topic).map_or_else(|| id.topic.to_string(), |topic| topic.name.to_string());
            Move { mover: self, replica, source, target, topic }
        })
    }

    fn may_close(&self, id: LogId, agreed: &AgreedPartition) -> bool {
        let is_full = self.partitions.partition(id).is_some_and(|replica| replica.log.space_is_scarce());
        let own = self.publisher.config.node_id;
        if is_full { may_close_on_full_disk(agreed, own) } else { may_close(agreed, own) }
    }

    /// Returns the partition, if this node has a replica of it.
    fn agreed(&self, id: LogId) -> Option<AgreedPartition> {
        let (image, own) = (self.publisher.metadata.image(), self.publisher.config.node_id);
        image.partition(id.topic, id.partition).filter(|agreed| agreed.replicas.contains(&own)).cloned()
    }
}

impl Move<'_> {
    fn with_copy(self) -> (Self, Progress) {
        let copy = Some(LogCopy::new(Arc::clone(&self.replica.log), Arc::clone(&self.target.storage)));
        let round_began = Instant::now();
        (self, Progress { copy, round_began, round_bytes: 0, round_bytes_min: u64::MAX, has_warned: false })
    }

    /// Carries the move to its end, or until it would hold up the others.
    async fn take_turn(&self, progress: &mut Progress) -> Turn {
        let (topic, partition) = (self.topic.as_str(), self.replica.id.partition);
        let (from, to) = (self.source.path.display(), self.target.path.display());
        let moved = match self.copy_and_close(progress).await {
            Ok(Turn::Ended) => self.switch(&mut progress.copy).await,
            Ok(turn) => {
                if turn == Turn::Behind && !std::mem::replace(&mut progress.has_warned, true) {
                    warn!(
                        topic,
                        partition,
                        "the replica grows faster than it is copied to {to}, so other moves go first. \
                         Fix: raise replica.alter.log.dirs.io.max.bytes.per.second, or slow its producers"
                    );
                }
                return turn;
            }
            Err(stays) => Err(stays),
        };
        match moved {
            Ok(()) => info!(topic, partition, "replica moved from {from} to {to}"),
            Err(stays) => warn!(topic, partition, "the replica stays in {from}, and does not move to {to}: {stays}"),
        }
        // The next start removes what is left on a disk that has failed.
        if let Some(copy) = progress.copy.take().filter(|_| !self.target.shutdown.has_failed()) {
            let cleaning = spawn_local(on_another_thread(move || copy.clean_up()));
            tokio::select! {
                _ = cleaning => {}
                () = self.target.until_offline() => {}
            }
        }
        Turn::Ended
    }

    /// Copies until the replica can be closed, and closes it. Only then it returns [`Turn::Ended`].
    async fn copy_and_close(&self, progress: &mut Progress) -> Result<Turn, Stays> {
        let began = Instant::now();
        if progress.round_bytes == 0 {
            progress.round_began = began;
        }
        loop {
            let step = self.copy_step(&mut progress.copy).await?;
            progress.round_bytes += step.bytes;
            if step.ends_round {
                let bytes = std::mem::take(&mut progress.round_bytes);
                let took = std::mem::replace(&mut progress.round_began, Instant::now()).elapsed();
                if has_caught_up(bytes, took.as_millis() as u64) {
                    progress.round_bytes_min = u64::MAX;
                    if !self.may_close() {
                        // The wait may last for hours.
                        progress.copy.iter_mut().for_each(LogCopy::forget_reads);
                        return Ok(Turn::Waiting);
                    }
                    if !self.read_back(progress).await? {
                        continue;
                    }
                    return Ok(if self.close().await? { Turn::Ended } else { Turn::Waiting });
                }
                let has_gained = bytes < progress.round_bytes_min;
                progress.round_bytes_min = progress.round_bytes_min.min(bytes);
                if !has_gained && began.elapsed() >= TURN {
                    return Ok(Turn::Behind);
                }
            } else if progress.round_bytes > progress.round_bytes_min && began.elapsed() >= TURN {
                return Ok(Turn::Behind);
            }
        }
    }

    /// Reads the copy back while the replica is open. Returns false if that took so long that another round has to follow.
    async fn read_back(&self, progress: &mut Progress) -> Result<bool, Stays> {
        let (began, mut bytes) = (Instant::now(), 0);
        while let piece @ 1.. = self.call(&mut progress.copy, LogCopy::read_back).await? {
            bytes += piece;
            self.check()?;
        }
        progress.round_began = Instant::now();
        Ok(has_caught_up(bytes, began.elapsed().as_millis() as u64))
    }

    /// Copies one piece, and waits as long as the rate asks for.
    async fn copy_step(&self, copy: &mut Option<LogCopy>) -> Result<CopyStep, Stays> {
        let rate = || self.mover.publisher.dynamic.load().disk_move_bytes_per_second_max;
        self.check()?;
        while rate() == Some(0) {
            sleep(RETRY_EVERY).await;
            self.check()?;
        }
        let (began, bytes_max) = (Instant::now(), rate().map_or(u64::MAX, |rate| rate / STEPS_PER_SECOND));
        let step = self.call(copy, move |copy| copy.step(bytes_max, now_ms())).await?;
        if let Some(copy) = copy.as_ref() {
            let (size_bytes, end_offset) = (copy.size_bytes(), Some(copy.end_offset()));
            let progress = DiskMove { target: self.target.index, size_bytes, end_offset };
            self.mover.stores.moves.report(self.replica.id, progress);
        }
        if let Some(rate) = rate() {
            let due = Duration::from_secs_f64(step.bytes.min(rate) as f64 / rate.max(1) as f64);
            sleep(due.saturating_sub(began.elapsed())).await;
        }
        Ok(step)
    }

    fn may_close(&self) -> bool {
        self.mover.agreed(self.replica.id).is_some_and(|agreed| self.mover.may_close(self.replica.id, &agreed))
    }

    /// Closes the replica, a leader after its drain. Returns false if the partition cannot spare it now.
    async fn close(&self) -> Result<bool, Stays> {
        let (publisher, id, began) = (&self.mover.publisher, self.replica.id, Instant::now());
        while began.elapsed() < DRAIN_WITHIN {
            let no_change = publisher.metadata.lock_raft().await;
            self.check()?;
            if !self.may_close() {
                return Ok(false);
            }
            if self.replica.drain(None) == Drained::Done {
                self.stop_node_on_error(publisher.set_switching(id, true));
                return Ok(true);
            }
            drop(no_change);
            sleep(LOOK_EVERY).await;
        }
        Ok(false)
    }

    /// Gives the closed replica its new log if it can. In any case it lets the replica return, which deletes the other log.
    async fn switch(&self, copy: &mut Option<LogCopy>) -> Result<(), Stays> {
        let (publisher, id) = (&self.mover.publisher, self.replica.id);
        // A step of the closed replica may still change its log.
        while self.is_behind().await {
            sleep(LOOK_EVERY).await;
        }
        // A replica that opens takes all its records for durable, and this one may have to open with its old log.
        let lsn = self.replica.log.last_lsn();
        let is_synced = || {
            self.source.is_offline() || self.replica.log.is_durable_at(lsn) || self.source.commit.ask_for_full_sync()
        };
        let is_offline = || self.mover.agreed(id).is_none_or(|agreed| may_reopen(&agreed, publisher.config.node_id));
        while !(is_synced() && is_offline()) {
            sleep(LOOK_EVERY).await;
        }
        let (stores, origin, target) = (Arc::clone(&self.mover.stores), self.source.index, self.target.index);
        let finish = move |copy: &mut LogCopy| -> Result<Arc<PartitionLog>, LogCopyError> {
            let [from, to] = [origin, target].map(|index| &stores.directories.open[usize::from(index)]);
            // Another directory at the path of the source lacks its files, or has other ones.
            let confirm = || from.confirm().map_err(|source| LogCopyError::Io { path: from.path.clone(), source });
            confirm()?;
            let log = copy.finish(now_ms())?;
            confirm()?;
            // The target is still at its path, and no snapshot from before the copy will pass for it.
            let stamped = if target == FIRST_STORE { to.confirm() } else { to.stamp() };
            stamped.map(|()| log).map_err(|source| LogCopyError::Io { path: to.path.clone(), source })
        };
        let finished = self.call(copy, finish).await;
        let _no_change = publisher.metadata.lock_raft().await;
        let switched = finished.and_then(|log| self.switch_ledger(&log));
        // The ledger on the disk may name either store now, so both logs stay, and the next start chooses.
        if self.mover.stores.first().shutdown.has_failed() {
            return switched;
        }
        let is_left_over = !self.target.is_offline() && !self.mover.stores.directories.keeps(self.target.index, id);
        if is_left_over && let Err(error) = self.target.delete_log(id) {
            warn!(partition = %id, "the copy of a replica that has not moved could not be deleted: {error}");
        }
        self.stop_node_on_error(publisher.set_switching(id, false));
        self.target.maintenance.wake();
        switched
    }

    async fn is_behind(&self) -> bool {
        let _no_change = self.mover.publisher.metadata.lock_raft().await;
        self.mover.publisher.replicas.is_behind(self.replica.id)
    }

    fn switch_ledger(&self, log: &Arc<PartitionLog>) -> Result<(), Stays> {
        self.check_stores()?;
        if !self.target.storage.holds(log) {
            return Err(Stays::Closed);
        }
        let switched = self.mover.stores.directories.switch(self.replica.id, self.source.index, self.target.index);
        let has_switched = switched.as_ref().is_ok_and(|has_switched| *has_switched);
        self.stop_node_on_error(switched.map(drop).map_err(LoadError::from));
        if has_switched { Ok(()) } else { Err(Stays::Closed) }
    }

    /// Calls the disks on another thread. If one of them hangs, that thread keeps the copy, and cleans it up.
    async fn call<T: Send + 'static>(
        &self,
        slot: &mut Option<LogCopy>,
        work: impl FnOnce(&mut LogCopy) -> Result<T, LogCopyError> + Send + 'static,
    ) -> Result<T, Stays> {
        self.check_stores()?;
        let mut copy = slot.take().ok_or(Stays::Offline)?;
        let mut called = spawn_local(on_another_thread(move || (work(&mut copy), copy)));
        let offline = async {
            tokio::select! {
                () = self.source.until_offline() => {}
                () = self.target.until_offline() => {}
            }
        };
        let ended = tokio::select! {
            biased;
            ended = &mut called => Some(ended),
            () = offline => None,
        };
        let Some(ended) = ended else {
            spawn_local(async move {
                if let Ok((_, copy)) = called.await {
                    let _ = on_another_thread(move || copy.clean_up()).await;
                }
            });
            return Err(Stays::Offline);
        };
        let (result, copy) = ended.map_err(|_| Stays::Offline)?;
        for (path, offset) in slot.insert(copy).take_damage() {
            error!(
                topic = self.topic,
                partition = self.replica.id.partition,
                offset,
                "{} is damaged, on the disk that the replica leaves. The records are fetched from another replica if one \
                 has them. Otherwise the damage moves along, and is no fault of the disk of {}",
                path.display(),
                self.target.path.display()
            );
        }
        Ok(result?)
    }

    /// Checks that the open replica is still to move.
    fn check(&self) -> Result<(), Stays> {
        self.check_stores()?;
        let open = self.mover.partitions.partition(self.replica.id);
        if open.is_some_and(|open| Arc::ptr_eq(&open, &self.replica)) { Ok(()) } else { Err(Stays::Closed) }
    }

    fn check_stores(&self) -> Result<(), Stays> {
        let stores = &self.mover.stores;
        if self.source.is_offline() || self.target.is_offline() {
            Err(Stays::Offline)
        } else if !self.source.storage.holds(&self.replica.log) {
            Err(Stays::Closed)
        } else if stores.moves.of(self.replica.id).is_none_or(|known| known.target != self.target.index) {
            Err(Stays::Cancelled)
        } else if stores.directories.is_cordoned(self.target.index) {
            Err(Stays::Cordoned)
        } else if !self.mover.publisher.metadata.image().is_level_13() {
            Err(Stays::Downgraded)
        } else {
            Ok(())
        }
    }

    fn stop_node_on_error(&self, result: Result<(), LoadError>) {
        if let Err(error) = result {
            self.mover.stores.first().shutdown.fail(&error);
        }
    }
}
