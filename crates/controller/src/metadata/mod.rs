//! The cluster's metadata: its log, the controller that decides on changes, and the image that all parts read.
//!
//! A change is decided by [`Controller`] on the node that leads the metadata's Raft group, appended to the metadata log as one
//! entry, and told once that entry is committed and applied. A single node is a group of one: the same code.

mod changes;
mod load;
mod planned;
mod producer_ids;
mod publish;
mod snapshot;
mod stored;

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use chronik_consensus::NotTaken;
use chronik_log::disk::DiskCalls;
use chronik_log::{Lsn, PartitionLog, Storage};
use chronik_metadata_raft::{Applied, Change, MetadataRaft, MetadataRaftError};
use chronik_runtime::clock::now_ms;
use chronik_runtime::maintenance::MaintenanceWaker;
use chronik_runtime::metrics::{Metrics, SnapshotMetrics};
use chronik_runtime::reactor::{Position, Reactor};
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::FIRST_STORE;
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::metadata::fitness::{DamagedReplicas, LastCopies};
use chronik_state::metadata::record::Record;
use chronik_state::metadata::succession::NotFollowed;
use chronik_state::metadata::{CHRONIK_VERSION, Controller, Decision, Image, LevelRange};
use chronik_state::tier;
use thiserror::Error;
use tokio::sync::{MutexGuard, oneshot, watch};
use tracing::info;

use crate::cluster::Cluster;
pub(crate) use chronik_metadata_raft::offset_of;
pub use chronik_state::metadata::members::raft_id;

pub use load::LoadError;
pub use load::{
    MetadataHandles, TICK_MS, UNADVERTISED_HOST, directory_id, is_of_single_node, is_untouched, log_config,
};
pub use producer_ids::ProducerIdError;
pub use publish::MetadataPublisher;
pub use stored::{note_possible_loss, read_stored};

/// Holds this node's copy of the metadata log and its current image, and commits changes on the metadata leader.
pub struct Metadata {
    node_id: BrokerId,
    directory_id: [u8; 16],
    storage: Arc<Storage>,
    shutdown: Arc<Shutdown>,
    metrics: Arc<Metrics>,
    maintenance: Arc<MaintenanceWaker>,
    /// `None` unless the node is a member of a cluster.
    cluster: Option<Arc<Cluster>>,
    publisher: OnceLock<Weak<dyn MetadataPublisher>>,
    image: ArcSwap<Image>,
    log: Arc<PartitionLog>,
    /// Copies of what the Raft member says, for those who do not wait for it.
    term: AtomicU64,
    applied_index: AtomicU64,
    applied_bytes: AtomicU64,
    /// Writes of the files beside the metadata log.
    disk_calls: Arc<DiskCalls>,
    /// What the metadata log calls this process; −1 until it has been registered.
    broker_epoch: AtomicI64,
    /// One event at a time, with all that comes of it.
    raft: tokio::sync::Mutex<MetadataRaft>,
    /// Nobody else belongs to the group.
    alone: bool,
    /// This node only copies what its leader has decided.
    follows: bool,
    /// Changes with the image.
    published: watch::Sender<()>,
    /// Whether others on this node are told of changes: on one of several nodes only once it has been registered, for until
    /// then what it knows may be old.
    is_published: AtomicBool,
    /// A round of the Raft group has begun and not ended. Only the holder of `raft` uses it.
    has_open_round: AtomicBool,
    /// See [`Metadata::is_current`].
    is_current: AtomicBool,
    snapshots: snapshot::Snapshots,
    producer_ids: producer_ids::ProducerIds,
    commit_timeout: Duration,
}

/// The progress of the metadata log on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogProgress {
    /// The newest term that is known.
    pub term: LeaderEpoch,
    /// The offset that the next record gets.
    pub log_end_offset: Offset,
    /// Everything below is committed.
    pub high_watermark: Offset,
}

/// The reason why a metadata change was not committed, or is not known to be.
#[derive(Debug, Error)]
pub enum SubmitError {
    #[error("this node is not the metadata leader")]
    NotController,
    #[error("the metadata log does not accept changes at the moment: {0}")]
    Busy(String),
    #[error("the metadata leader has changed; the metadata shows whether the change was made")]
    Lost,
    #[error("not enough nodes confirmed the change in time; it may still be made")]
    TimedOut,
    #[error(
        "the disk has too little free space (see `disk_reserve`): until there is more, topics and records can be deleted but not added"
    )]
    Full,
    #[error("the node is stopping")]
    NodeStops,
    #[error("{READ_ONLY}")]
    ReadOnly,
}

/// The error message for a client that writes to a read-only follower.
pub(crate) const READ_ONLY: &str = "this node is a read-only follower: connect to its leader to write";

impl From<NotTaken> for SubmitError {
    fn from(error: NotTaken) -> Self {
        match error {
            NotTaken::NotLeader => SubmitError::NotController,
            other => SubmitError::Busy(other.to_string()),
        }
    }
}

impl Metadata {
    /// Returns the committed and applied metadata. An image never changes.
    pub fn image(&self) -> Arc<Image> {
        self.image.load_full()
    }

    /// Like [`Metadata::image`], without a write to memory that other threads use. Do not hold it across an `await`.
    pub fn borrow_image(&self) -> arc_swap::Guard<Arc<Image>> {
        self.image.load()
    }

    /// Tells whether the image has all changes from before the start of this process.
    pub fn is_current(&self) -> bool {
        self.is_current.load(Ordering::Acquire)
    }

    /// Returns once [`Metadata::is_current`] is true.
    pub async fn until_current(&self) {
        // The sender lives as long as `self`.
        let _ = self.subscribe().wait_for(|()| self.is_current()).await;
    }

    fn set_current(&self) {
        if !self.is_current.swap(true, Ordering::AcqRel) {
            self.published.send_replace(());
        }
    }

    /// Returns a receiver that changes with each new image.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        self.published.subscribe()
    }

    /// Signals the subscribers without a new image, because a replica has followed the current one late.
    pub fn wake_subscribers(&self) {
        self.published.send_replace(());
    }

    /// Locks the Raft member. No metadata change is written or applied on this node while the guard is held.
    pub async fn lock_raft(&self) -> MutexGuard<'_, MetadataRaft> {
        self.raft.lock().await
    }

    /// See [`Controller::may_stop`].
    pub(crate) async fn may_stop(&self, broker: BrokerId) -> bool {
        self.raft.lock().await.decider().is_some_and(|controller| controller.may_stop(broker))
    }

    /// See [`Controller::may_be_let_in`].
    pub(crate) async fn may_be_let_in(&self, broker: BrokerId, epoch: i64, applied_offset: Offset) -> bool {
        self.raft
            .lock()
            .await
            .decider()
            .is_some_and(|controller| controller.may_be_let_in(broker, epoch, applied_offset))
    }

    /// Returns the term, the end and the high watermark of the metadata log.
    pub fn log_progress(&self) -> LogProgress {
        LogProgress {
            term: self.term.load(Ordering::Relaxed) as LeaderEpoch,
            log_end_offset: self.log.log_end_offset(),
            high_watermark: self.log.high_watermark(),
        }
    }

    /// Returns the id of each member of the Raft group, whether it votes, and its log end offset. The leader knows all
    /// members, a follower only itself.
    pub async fn members(&self) -> Vec<(u64, bool, Offset)> {
        let raft = self.raft.lock().await;
        let (own, voters) = (raft.member.id(), raft.member.membership().voters);
        let mut known = raft.member.matched();
        if known.is_empty() {
            known.push((own, raft.standing().last_index));
        }
        // Entries begin at 2: one that has none gets offset 0 next.
        known.into_iter().map(|(id, index)| (id, voters.contains(&id), (offset_of(index) + 1).max(0))).collect()
    }

    /// Returns the index of the last Raft entry that is applied on this node.
    pub fn applied_index(&self) -> u64 {
        self.applied_index.load(Ordering::Acquire)
    }

    /// The number of the write beside the metadata log that the disk has not answered yet; none if there is none.
    pub(crate) fn open_disk_call(&self) -> Option<u64> {
        self.disk_calls.open()
    }

    /// Returns the broker epoch of this process; −1 until it has registered.
    pub fn broker_epoch(&self) -> i64 {
        self.broker_epoch.load(Ordering::Acquire)
    }

    /// Returns the replicas whose nodes have reported damage. Only the metadata leader knows them.
    pub fn damaged_replicas(&self) -> DamagedReplicas {
        let reported = |cluster: &Arc<Cluster>| cluster.sessions.lock().survey.conditions.damaged().clone();
        self.cluster.as_ref().map(reported).unwrap_or_default()
    }

    /// The same for a decision that deletes or gives up replicas. A new metadata leader waits for the reports of all active nodes.
    ///
    /// # Errors
    /// One of them has neither reported nor been fenced in time.
    pub async fn all_damaged_replicas(&self) -> Result<DamagedReplicas, SubmitError> {
        /// For a node that is silent, and not fenced yet.
        const PATIENCE: Duration = Duration::from_secs(10);
        const LOOK_EVERY: Duration = Duration::from_millis(20);
        let Some(cluster) = &self.cluster else { return Ok(DamagedReplicas::new()) };
        let began = Instant::now();
        loop {
            match cluster.reported_damage() {
                Ok(damaged) => return Ok(damaged),
                Err(_) if !cluster.leads() => return Err(SubmitError::NotController),
                Err(id) if began.elapsed() >= PATIENCE => {
                    return Err(SubmitError::Busy(format!(
                        "node {id} has not reported whether its records are intact"
                    )));
                }
                Err(_) => tokio::time::sleep(LOOK_EVERY).await,
            }
        }
    }

    /// Returns the replicas that may keep records which the object store has lost. Only the metadata leader knows them.
    pub fn last_copies(&self) -> LastCopies {
        let reported = |cluster: &Arc<Cluster>| cluster.sessions.lock().survey.conditions.last_copies(&cluster.known());
        self.cluster.as_ref().map(reported).unwrap_or_default()
    }

    /// Sends the next heartbeat early, if the node is a member of a cluster.
    pub fn hurry_heartbeat(&self) {
        self.cluster.iter().for_each(|cluster| cluster.hurry_heartbeat());
    }

    /// Runs `decide` on the metadata leader, and returns its reply once its records are committed and published here.
    pub async fn submit<R>(
        &self,
        reactor: &Reactor,
        decide: impl FnOnce(&Controller) -> Decision<R>,
    ) -> Result<R, SubmitError> {
        self.submit_at(reactor, |controller, _| decide(controller)).await
    }

    /// As [`Metadata::submit`], for a decision that has to know which offset of the metadata log it gets.
    pub async fn submit_at<R>(
        &self,
        reactor: &Reactor,
        decide: impl FnOnce(&Controller, Offset) -> Decision<R>,
    ) -> Result<R, SubmitError> {
        let with_tables = |controller: &Controller, offset| {
            let mut decision = decide(controller, offset);
            controller.add_stops_of_tables(&mut decision.records);
            decision
        };
        if self.follows { Err(SubmitError::ReadOnly) } else { self.decide(reactor, with_tables).await }
    }

    /// Decides and commits a change of a tiered log, on the metadata leader.
    pub async fn alter_tier(&self, reactor: &Reactor, change: &tier::Change) -> tier::Outcome {
        let decided = self.submit_at(reactor, |controller, offset| controller.alter_tier(change, offset));
        decided.await.unwrap_or(tier::Outcome::Unanswered)
    }

    /// On a read-only follower: makes the metadata equal to the `leader`'s image. When this returns, the copy is on disk
    /// and the replicas have their roles.
    pub async fn copy_from_leader(
        &self,
        reactor: &Reactor,
        leader: &Image,
    ) -> Result<Result<(), NotFollowed>, SubmitError> {
        let copied =
            self.decide(reactor, |controller, _| controller.copy(self.node_id, self.directory_id, leader)).await?;
        Ok(copied.map(|()| self.set_current()))
    }

    async fn decide<R>(
        &self,
        reactor: &Reactor,
        decide: impl FnOnce(&Controller, Offset) -> Decision<R>,
    ) -> Result<R, SubmitError> {
        let raft = self.lock_between_rounds().await?;
        let offset = offset_of(raft.next_index());
        // Perhaps leader since a moment ago: what came before is being applied.
        let decision = decide(raft.decider().ok_or(SubmitError::NotController)?, offset);
        self.commit(raft, reactor, &decision.records).await?;
        Ok(decision.reply)
    }

    /// Proposes `records`, releases the lock, and waits for their commit. Not generic, so that it is compiled once.
    async fn commit(
        &self,
        mut raft: MutexGuard<'_, MetadataRaft>,
        reactor: &Reactor,
        records: &[Record],
    ) -> Result<(), SubmitError> {
        // What a follower copies is decided already, and makes room as often as not.
        if !self.follows && self.storage.is_scarce() && records.iter().any(Record::can_wait_for_space) {
            return Err(SubmitError::Full);
        }
        let (tell, committed) = oneshot::channel();
        let proposed = Instant::now();
        // Nobody listens any more where the client has gone.
        let tell = move |is_it| _ = tell.send(is_it);
        if records.is_empty() {
            // Still it may have been decided upon what is not agreed on yet.
            raft.when_agreed(tell);
        } else {
            raft.propose(records, tell)?;
            self.settle(&mut raft, reactor).await?;
        }
        drop(raft);
        match tokio::time::timeout(self.commit_timeout, committed).await {
            Ok(Ok(true)) => {
                self.metrics.metadata_commit.observe(proposed.elapsed());
                Ok(())
            }
            Ok(Ok(false)) => Err(SubmitError::Lost),
            // The Raft member is gone only with the node.
            Ok(Err(_)) => Err(SubmitError::NodeStops),
            Err(_) => Err(SubmitError::TimedOut),
        }
    }

    /// An event of the Raft group, with all that comes of it.
    pub(crate) async fn attend<R>(
        &self,
        reactor: &Reactor,
        event: impl FnOnce(&mut MetadataRaft) -> R,
    ) -> Result<R, SubmitError> {
        let mut raft = self.lock_between_rounds().await?;
        let outcome = event(&mut raft);
        self.settle(&mut raft, reactor).await?;
        Ok(outcome)
    }

    /// A round that has failed never ends, and the member takes no further event. The node is stopping then.
    async fn lock_between_rounds(&self) -> Result<MutexGuard<'_, MetadataRaft>, SubmitError> {
        let raft = self.raft.lock().await;
        if self.has_open_round.load(Ordering::Relaxed) { Err(SubmitError::NodeStops) } else { Ok(raft) }
    }

    async fn settle(&self, raft: &mut MetadataRaft, reactor: &Reactor) -> Result<(), SubmitError> {
        let unfinished = Unfinished { shutdown: &self.shutdown };
        let sync = async |lsn: Lsn| {
            reactor.until(Position::synced(FIRST_STORE, lsn, false)).await.map_err(|_| MetadataRaftError::NodeStops)
        };
        self.has_open_round.store(true, Ordering::Relaxed);
        let settled = raft.settle(now_ms(), sync, async |applied| self.take_in(applied).await).await;
        self.has_open_round.store(settled.is_err(), Ordering::Relaxed);
        std::mem::forget(unfinished);
        if self.alone && settled.is_ok() {
            raft.forget_entries();
        }
        let has_applied = raft.applied_index() != self.applied_index();
        self.cache_position(raft);
        if let Some(cluster) = &self.cluster {
            if has_applied {
                cluster.set_quorum(raft.member.membership());
            }
            let decides = raft.decider().is_some();
            cluster.observe(raft.standing(), decides, raft.applied_index());
        }
        match settled {
            Ok(()) => Ok(()),
            Err(MetadataRaftError::NodeStops) => Err(SubmitError::NodeStops),
            Err(error) => {
                self.shutdown.fail(&error);
                Err(SubmitError::NodeStops)
            }
        }
    }

    async fn take_in(&self, applied: Applied) {
        let Applied { image, change, .. } = applied;
        let _taking = matches!(change, Change::Whole)
            .then(|| Installing { snapshots: &self.metrics.snapshots, began: Instant::now() });
        if let Change::Records(records) = &change {
            self.look_at_level(records);
        }
        if let Some(cluster) = &self.cluster {
            let has_brokers = |record: &Record| matches!(record, Record::Broker(_) | Record::UnregisterBroker(_));
            let is_changed = match &change {
                Change::Records(records) => records.iter().any(has_brokers),
                Change::Whole => true,
            };
            cluster.on_image(&image, is_changed);
            if image.broker(self.node_id).is_some_and(|own| own.directory_id != self.directory_id) {
                // This directory is retired, and the node stops. It must not take the roles and the epoch of its successor.
                return;
            }
            if !self.is_published.load(Ordering::Acquire) {
                return self.take_in_first(cluster, image);
            }
        }
        match change {
            // A copy may lead anywhere, back as well.
            Change::Records(records) if !self.follows => self.publish(image, &records).await,
            _ => self.publish_whole(image),
        }
    }

    fn look_at_level(&self, records: &[Record]) {
        let Some(level) = records.iter().rev().find_map(Record::finalizes) else { return };
        info!("{CHRONIK_VERSION} is finalized at level {level}");
        if level < LevelRange::OURS.max {
            self.snapshots.want();
            self.maintenance.wake();
        }
    }

    /// Before this process has been registered the node shows nothing of what it knows, and leads nothing: an old image could
    /// make it lead, or delete partitions that were created since.
    fn take_in_first(&self, cluster: &Cluster, image: Image) {
        let own = image.broker(self.node_id).filter(|broker| broker.incarnation_id == cluster.incarnation_id);
        let Some(epoch) = own.map(|broker| broker.epoch) else { return };
        self.broker_epoch.store(epoch, Ordering::Release);
        self.is_published.store(true, Ordering::Release);
        self.publish_whole(image);
        self.set_current();
        cluster.set_joined();
    }

    fn cache_position(&self, raft: &MetadataRaft) {
        self.term.store(raft.standing().term, Ordering::Relaxed);
        self.applied_bytes.store(raft.applied_bytes(), Ordering::Relaxed);
        self.applied_index.store(raft.applied_index(), Ordering::Release);
    }
}

/// A leader's snapshot is being taken in.
struct Installing<'a> {
    snapshots: &'a SnapshotMetrics,
    began: Instant,
}

impl Drop for Installing<'_> {
    fn drop(&mut self) {
        self.snapshots.installed.add(1);
        self.snapshots.apply.observe(self.began.elapsed());
    }
}

/// A round of the Raft group that has begun and not ended. Whoever gives up here, by a panic or otherwise, leaves a node that
/// knows something else than its log says: it must not go on.
struct Unfinished<'a> {
    shutdown: &'a Shutdown,
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        self.shutdown
            .fail(&"a metadata change was written to the log but could not be applied; the next start applies it");
    }
}
