//! Damaged records are found, kept from doing harm, and mended from another replica ([`docs/replication.md`]).
//!
//! ```text
//!   a read, the inventory, the scrub ─▶ list of damaged segments (kept over restarts)
//!                                          │
//!          leaves the in-sync set and the lead, if others are enough
//!                                          │
//!          verified batches of another replica are written over the damage ──▶ follows again
//! ```
//! A thread of its own does that: it waits for disk and network, and nobody waits for it.
//!
//! [`docs/replication.md`]: ../../../../docs/replication.md

mod copy;
mod given_up;
mod inventory;
mod leader;
mod lost;
pub mod offline;
mod peer;
mod reread;
mod scrub;
mod source;
mod verify;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_controller::client::ClusterClient;
use chronik_controller::cluster::Cluster;
use chronik_controller::metadata::Metadata;
use chronik_log::disk::{IoClass, as_class};
use chronik_log::{Checked, DamagedSegment, MendError, PartitionLog, Place, Storage};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::Config;
use chronik_runtime::shutdown::Shutdown;
use chronik_runtime::stores::{StoreIndex, Stores};
use chronik_security::nodes::Transport;
use chronik_state::ids::{BrokerId, LogId, Offset};
use chronik_state::metadata::Partition;
use chronik_state::partition::compaction::truncation_drops_log;
use chronik_state::partition::damage::waits_for_mending;
use tokio::sync::Notify;
use tracing::{debug, error, info, warn};

use crate::partition::display_name;
use crate::partition::registry::PartitionRegistry;
use crate::replication::Replication;
use copy::Transfer;
use inventory::Inventory;
use peer::Answer;
use reread::Rereader;
use scrub::Scrub;
use source::Source;
use verify::Verifier;
pub use peer::{REPAIR_CLIENT_ID, REPAIRING_REPLICA};

/// How often known damage is looked at. Without any, the thread sleeps until damage is found, or the inventory or the scrub is due.
const LOOK_EVERY: Duration = Duration::from_millis(250);
/// Until a replica that could not answer is asked again.
const AGAIN: Duration = Duration::from_secs(1);
/// Until replicas are asked again that do not have the records: they may have been mended.
const LOST_AGAIN: Duration = Duration::from_secs(60);
/// Until a replica with given-up records looks again whether writes wait for it.
const GIVEN_UP_AGAIN: Duration = Duration::from_secs(5);
/// The bytes that are verified between two looks at the stop signal.
const STEP_BYTES: u64 = 1 << 20;
/// How long one segment is worked on before the others, and the replicas' places, are looked at.
const TURN: Duration = Duration::from_millis(200);

/// The parts that the repair thread uses.
pub struct RepairHandles {
    pub config: Arc<Config>,
    pub stores: Arc<Stores>,
    /// The store that this thread looks after, with its storage and its stop signal.
    pub store: StoreIndex,
    pub storage: Arc<Storage>,
    pub shutdown: Arc<Shutdown>,
    pub transport: Arc<Transport>,
    pub metadata: Arc<Metadata>,
    /// `None` outside a cluster with automatic elections.
    pub cluster: Option<Arc<Cluster>>,
    pub cluster_client: Arc<ClusterClient>,
    pub partitions: Arc<PartitionRegistry>,
    pub replication: Arc<Replication>,
}

/// Starts the thread that finds damaged records and repairs them from other replicas. It ends when the node stops.
pub fn spawn(handles: RepairHandles) -> io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("repair".to_owned()).spawn(move || {
        let ended = catch_unwind(AssertUnwindSafe(|| match chronik_runtime::thread::event_loop() {
            Ok(runtime) => {
                as_class(IoClass::Replication, || runtime.block_on(run(&handles)));
                chronik_runtime::thread::end_event_loop(runtime);
            }
            Err(error) => error!("damaged records cannot be repaired: the repair thread could not create its event queue: {error}"),
        }));
        if ended.is_err() {
            error!("the repair thread for damaged records panicked; this is a bug. All other functions continue");
        }
    })
}

async fn run(handles: &RepairHandles) {
    let mut stopping = handles.shutdown.stopping();
    tokio::select! {
        biased;
        _ = stopping.wait_for(|stopping| *stopping) => {}
        () = work(handles) => {}
    }
}

async fn work(handles: &RepairHandles) {
    let (mut repair, mut inventory, mut scrub) = (Repair::default(), Inventory::new(), Scrub::new(handles));
    let damage_found = Arc::new(Notify::new());
    let waker = Arc::clone(&damage_found);
    handles.storage.wake_on_damage_with(move || waker.notify_one());
    let (mut verifier, mut verifications) = (Verifier::default(), handles.partitions.verifications.subscribe());
    // The first look covers damage that was known before the waker was set.
    let mut look_at = Some(Instant::now() + LOOK_EVERY);
    let (mut given_up, mut rereader) = (given_up::Watch::new(), Rereader::default());
    loop {
        let due_at = [scrub.next_at(), given_up.next_at].into_iter().flatten().fold(inventory.next_at, Instant::min);
        match look_at {
            Some(at) => tokio::time::sleep_until(at.min(due_at).into()).await,
            None => tokio::select! {
                () = tokio::time::sleep_until(due_at.into()) => {}
                () = damage_found.notified() => {}
                _ = verifications.changed() => {}
            },
        }
        as_class(IoClass::Scrub, || {
            inventory.step(&handles.storage, |id| display_name(&handles.metadata.image(), id));
            scrub.step(handles);
        });
        given_up.step(handles).await;
        let reads_on = verifier.step(handles) | as_class(IoClass::Scrub, || rereader.step(handles));
        let pause = if repair.look(handles).await || reads_on { Duration::ZERO } else { LOOK_EVERY };
        look_at = (!repair.is_idle() || !verifier.is_idle() || !rereader.is_idle()).then(|| Instant::now() + pause);
    }
}

/// What became of an attempt.
enum Outcome {
    Mended,
    /// No other replica has the records.
    Lost,
    /// The leader does not have them: they go when this replica follows it again.
    Diverged,
    /// An in-sync replica or an eligible leader never got them.
    Unreplicated,
    /// An operator has given up records that another replica has.
    GivenUp,
    Later,
    /// There is more to do.
    Continues,
}

struct Attempt {
    found: Instant,
    next: Instant,
    /// All before this is known to be whole.
    place: Place,
    is_logged: bool,
    /// The nodes that had damaged records. `None` is the object store.
    sources: BTreeSet<Option<BrokerId>>,
    /// The last warning for each of them. A retry that fails for the same reason logs nothing.
    warnings: BTreeMap<Option<BrokerId>, String>,
    loss: lost::Loss,
    /// The node that the log has named for given-up records.
    holder: Option<BrokerId>,
    /// The partition's epoch at the last try. The node tries again in a new one, because a replica may have returned.
    partition_epoch: Option<i32>,
}

#[derive(Default)]
struct Repair {
    attempts: BTreeMap<(LogId, Offset), Attempt>,
    /// Logs whose followers may be waiting.
    waiting: BTreeSet<LogId>,
}

impl Repair {
    fn is_idle(&self) -> bool {
        self.attempts.is_empty() && self.waiting.is_empty()
    }

    /// Goes on with all that is damaged. True if there is more to do at once.
    async fn look(&mut self, handles: &RepairHandles) -> bool {
        let damaged = handles.storage.damaged_segments();
        if damaged.is_empty() && self.is_idle() {
            return false;
        }
        let (now, known) = (Instant::now(), self.attempts.len());
        for segment in &damaged {
            self.attempts.entry((segment.log, segment.base)).or_insert_with(|| {
                let place = Place::start_of(segment.base);
                Attempt { found: now, next: now, place, is_logged: false, sources: BTreeSet::new(), warnings: BTreeMap::new(), loss: lost::Loss::default(), holder: None, partition_epoch: None }
            });
            self.waiting.insert(segment.log);
        }
        if let Some(cluster) = handles.cluster.as_ref().filter(|_| self.attempts.len() > known) {
            cluster.hurry_heartbeat();
        }
        self.attempts
            .retain(|(log, base), _| damaged.iter().any(|segment| (segment.log, segment.base) == (*log, *base)));
        self.place_replicas(handles);
        let (image, mut continues) = (handles.metadata.image(), false);
        for segment in damaged {
            let epoch = image.partition(segment.log.topic, segment.log.partition).map(|held| held.partition_epoch);
            let is_due = |attempt: &&mut Attempt| attempt.next <= now || attempt.partition_epoch != epoch;
            let Some(attempt) = self.attempts.get_mut(&(segment.log, segment.base)).filter(is_due) else { continue };
            attempt.partition_epoch = epoch;
            let outcome = mend(handles, segment, attempt).await;
            let pause = match outcome {
                Outcome::Continues => Duration::ZERO,
                Outcome::Lost => LOST_AGAIN,
                Outcome::GivenUp => GIVEN_UP_AGAIN,
                Outcome::Mended | Outcome::Diverged | Outcome::Unreplicated | Outcome::Later => AGAIN,
            };
            attempt.next = Instant::now() + pause;
            continues |= matches!(outcome, Outcome::Continues);
            match outcome {
                Outcome::Mended => {
                    handles.storage.forget_damaged(segment.log, segment.base);
                    if !handles.storage.log(segment.log).is_some_and(|log| log.has_damage()) && handles.partitions.rereads.remind(segment.log) {
                        handles.partitions.old_copies.has_checked.notify_one();
                    }
                }
                Outcome::Lost | Outcome::Diverged => handles.storage.set_lost(segment.log, segment.base, true),
                Outcome::Unreplicated | Outcome::GivenUp | Outcome::Later | Outcome::Continues => handles.storage.set_lost(segment.log, segment.base, false),
            }
            handles.storage.set_unreplicated(segment.log, segment.base, matches!(outcome, Outcome::Unreplicated));
        }
        self.place_replicas(handles);
        if let Err(error) = handles.storage.save_damaged_segments() {
            debug!("the list of damaged segments could not be written: {error}");
        }
        continues
    }

    /// Followers with damaged records wait; the metadata leader hears of it with the next heartbeat.
    fn place_replicas(&mut self, handles: &RepairHandles) {
        let image = handles.metadata.image();
        let attempts = &self.attempts;
        self.waiting.retain(|id| {
            let Some(partition) = handles.partitions.partition(*id) else { return false };
            let is_damaged = partition.log.is_damaged();
            let found = attempts.range((*id, Offset::MIN)..=(*id, Offset::MAX)).map(|(_, attempt)| attempt.found).min();
            let known_ms = found.map_or(i64::MAX, |found| found.elapsed().as_millis() as i64);
            let record = image.partition(id.topic, id.partition);
            let waits =
                record.is_some_and(|record| waits_for_mending(record, handles.config.node_id, is_damaged, known_ms));
            if partition.wait_for_mending(waits) {
                handles.cluster.iter().for_each(|cluster| cluster.hurry_heartbeat());
            }
            is_damaged
        });
    }
}

/// Writes what other replicas have over all that is damaged of a segment, for a short while.
async fn mend(handles: &RepairHandles, segment: DamagedSegment, attempt: &mut Attempt) -> Outcome {
    let DamagedSegment { log: id, base, .. } = segment;
    let Some(log) = handles.storage.log(id) else { return Outcome::Mended };
    let partition = display_name(&handles.metadata.image(), id);
    if handles.partitions.partition(id).is_none() {
        // The node is starting, and knows neither the other replicas nor the name of the topic.
        return Outcome::Later;
    }
    if !std::mem::replace(&mut attempt.is_logged, true) {
        warn!(%partition, segment = base, "records of a segment are damaged on the disk of this node; fetching them from another replica");
    }
    let (began, mut shared_end_offset) = (Instant::now(), None);
    while began.elapsed() < TURN {
        match log.check(attempt.place, STEP_BYTES, now_ms()) {
            Ok(Checked::Whole) => {
                if let Err(error) = log.finish_repair(base, now_ms()) {
                    debug!(partition, segment = base, "the repaired segment cannot be indexed: {error}");
                    attempt.place = Place::start_of(base);
                    return Outcome::Later;
                }
                match given_up::find_holder(handles, &log, attempt.holder).await {
                    Ok(None) => {}
                    Ok(Some(given_up::Holder { node_id, offset })) => {
                        if attempt.holder.replace(node_id) != Some(node_id) {
                            error!(partition, offset, "this replica has given up records that node {node_id} has, so it counts as \
                                damaged. Fix: with `chronik-server cluster move`, keep only the other replicas, and then add this node \
                                again. If this node leads read-only followers, make node {node_id} the leader, and start this one on \
                                an empty data directory");
                        }
                        return Outcome::GivenUp;
                    }
                    Err(given_up::NoAnswer) => return Outcome::Later,
                }
                let (nodes, store) = (BTreeSet::from_iter(attempt.sources.iter().flatten()), attempt.sources.contains(&None));
                info!(partition, segment = base, ?nodes, store, "the damaged segment is repaired");
                return Outcome::Mended;
            }
            Ok(Checked::Until(next)) => attempt.place = next,
            Ok(Checked::Damaged(at)) => {
                attempt.place = at;
                if shared_end_offset.is_none() {
                    shared_end_offset = Some(leader::compare(handles, &log).await);
                }
                match mend_at(handles, &log, at, shared_end_offset.unwrap_or(Offset::MAX), &mut attempt.warnings).await {
                    Ok(source) => {
                        attempt.sources.insert(source);
                        attempt.loss = lost::Loss::default();
                        handles.storage.set_lost_offsets(id, base, Vec::new());
                    }
                    // A failed disk also refuses to read its intact records.
                    Err(_) if handles.shutdown.has_failed() => return Outcome::Later,
                    Err(outcome) => {
                        if matches!(outcome, Outcome::Continues) {
                            attempt.place = Place::start_of(base);
                        }
                        if matches!(outcome, Outcome::Lost) {
                            attempt.loss.examine(handles, &log, at).await;
                        }
                        return outcome;
                    }
                }
            }
            Err(error) => {
                let is_replicated = handles.partitions.partition(id).is_some_and(|known| known.is_replicated());
                let cause = is_replicated.then(|| log.set_unreadable_directory_aside()).and_then(Result::err);
                let reason = cause.map_or_else(|| error.to_string(), |cause| format!("{error}, and it cannot be renamed: {cause}"));
                if attempt.warnings.insert(Some(handles.config.node_id), reason.clone()).as_ref() != Some(&reason) {
                    warn!(partition, segment = base, "the damaged segment cannot be read: {reason}");
                }
                return Outcome::Later;
            }
        }
        tokio::task::yield_now().await;
    }
    Outcome::Continues
}

/// Mends the batch at `at` and what is damaged behind it, as far as one answer goes. Says who had the records.
async fn mend_at(
    handles: &RepairHandles,
    log: &PartitionLog,
    at: Place,
    shared_end_offset: Offset,
    warnings: &mut BTreeMap<Option<BrokerId>, String>,
) -> Result<Option<BrokerId>, Outcome> {
    let image = handles.metadata.image();
    let Some(partition) = image.partition(log.id().topic, log.id().partition) else { return Err(Outcome::Later) };
    let offset = log.needed_offset(at);
    let is_compacted = handles.partitions.partition(log.id()).is_some_and(|known| known.settings().compact);
    if offset >= shared_end_offset || (is_compacted && truncation_drops_log(shared_end_offset, log.high_watermark())) {
        return Err(Outcome::Diverged);
    }
    // Only the follower decides to give up committed records.
    let shared_end_offset = shared_end_offset.max(log.high_watermark());
    let (mut all_lack_them, mut is_unreplicated, leader_epoch) = (true, false, partition.leader_epoch);
    // The old copies of this node come next, and the object store last.
    let own = handles.config.node_id;
    for replica in others(partition, own).into_iter().chain([own]).map(Some).chain([None]) {
        let answer = match replica {
            Some(id) => source::ask_replica(handles, id, log, offset).await,
            None => Some((Source::Store.fetch(handles, log, offset).await, Source::Store)),
        };
        match answer {
            Some((Answer::Records(records), source)) => match (Transfer { handles, log, source: &source, leader_epoch, shared_end_offset }).repair(at, &records).await {
                Ok(()) => return Ok(replica),
                Err(MendError::Fatal(fatal)) => {
                    handles.shutdown.fail(&fatal);
                    return Err(Outcome::Later);
                }
                Err(MendError::Moved) => return Err(Outcome::Continues),
                Err(error) => {
                    // It has them; they could not be written here.
                    all_lack_them &= !matches!(error, MendError::Read(_) | MendError::Postponed(_));
                    let reason = error.to_string();
                    if warnings.get(&replica) != Some(&reason) {
                        warn!(partition = %display_name(&image, log.id()), node = replica, offset = at.offset, "damaged records \
                            could not be replaced: {reason}. The node keeps trying");
                        warnings.insert(replica, reason);
                    }
                }
            },
            Some((Answer::Behind, _)) if replica.is_some_and(|id| partition.relies_on(id)) => {
                all_lack_them = false;
                is_unreplicated |= offset >= log.high_watermark();
            }
            Some((Answer::None | Answer::Behind, _)) => {}
            Some((Answer::Later, _)) | None => all_lack_them = false,
        }
    }
    Err(match (all_lack_them, is_unreplicated) {
        (true, _) => Outcome::Lost,
        (false, true) => Outcome::Unreplicated,
        (false, false) => Outcome::Later,
    })
}

/// All other replicas, the most likely to have the records first.
fn others(partition: &Partition, own: BrokerId) -> Vec<BrokerId> {
    let mut others: Vec<BrokerId> = partition.replicas.iter().copied().filter(|id| *id != own).collect();
    others.sort_by_key(|id| (*id != partition.leader, !partition.in_sync.contains(id)));
    others
}
