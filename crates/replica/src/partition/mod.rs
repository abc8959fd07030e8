//! The owner of one partition on this node: its log, what this node is to it, what readers may see, and who waits.
//!
//! A node leads a partition, or follows its leader, or knows of no leader: its [`role`]. Roles come from the metadata and
//! change within one lock, which is also held while a batch gets its place in the log, so that nothing is appended in a role
//! that is over. A leader's part is in `leader_events.rs` and `feed.rs`, a follower's in `follow.rs`, `truncate.rs` and
//! `append_replica.rs`.

pub mod append;
mod append_replica;
pub mod appender;
pub mod cold;
mod copy_source;
pub(crate) mod deferred;
mod drain;
pub mod validate;
pub(crate) mod feed;
pub(crate) mod follow;
mod followers;
mod gaps;
mod lag;
pub mod lead;
mod leader_events;
pub(crate) mod load_frame;
mod mirror;
pub(crate) mod old_copies;
mod paused;
pub mod pending;
pub mod probe;
mod purged;
pub(crate) mod queue;
pub mod read;
pub mod registry;
pub(crate) mod rereads;
pub mod restore;
mod restore_hold;
pub(crate) mod role;
mod shared_id;
mod table_hold;
#[cfg(test)]
mod tests;
mod tick;
mod tiered;
mod transactions;
mod truncate;
pub mod verifications;
mod waiters;
mod waiting;

use std::cell::LazyCell;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use arc_swap::{ArcSwap, ArcSwapOption};
use chronik_log::batch::BatchView;
use chronik_log::{Lsn, PartitionLog};
use chronik_runtime::clock::steady_ms;
use chronik_runtime::metrics::Traffic;
use chronik_runtime::stores::StoreIndex;
use chronik_state::ids::{LeaderEpoch, LogId, Offset};
use chronik_state::metadata::configs::{SyncPolicy, TopicSettings};
use chronik_state::metadata::{Image, Move};
use chronik_state::partition::leader::{Confirmation, Drain, Effects, Proposal, Rules};
use chronik_state::partition::stream::BatchBounds;
use chronik_state::stores::CatchUp;
use parking_lot::{Condvar, Mutex};

use crate::tier_cache::Tiered;
use queue::ReplicationQueue;
use role::Role;
pub use role::Assignment;
pub use waiters::{Waiter, Waiters};
pub use waiting::PartitionWatch;

/// `replica_lag_max_ms` of a node on its own.
pub(crate) const LAG_MAX_MS: i64 = 10_000;

/// A partition that this node holds a replica of.
pub struct Partition {
    pub id: LogId,
    pub log: Arc<PartitionLog>,
    /// The store that has the log.
    pub store: StoreIndex,
    role: Mutex<Role>,
    /// Exclusive end of what readers may see. A copy of the machine's, which owns it; written under the role's lock.
    high_watermark: AtomicI64,
    settings: ArcSwap<TopicSettings>,
    waiters: Waiters,
    /// Of a partition with several replicas: nobody else pays for it.
    link: OnceLock<Box<Link>>,
    used: OnceLock<Box<Used>>,
}

/// The state that a partition gets with its first traffic, tiered record or truncation.
#[derive(Default)]
struct Used {
    traffic: Traffic,
    tiered: ArcSwapOption<Tiered>,
    cold: cold::ColdReaders,
    searches: lag::Searches,
    table_hold: Mutex<chronik_state::table::Hold>,
    /// See [`Partition::deleted_end_offset`].
    deleted_end_offset: AtomicI64,
    /// Belongs to the lock of the role. A change of the role waits here for [`Partition::without_role`].
    role_freed: Condvar,
}

/// What ties a partition with several replicas to the thread that replicates.
struct Link {
    queue: Arc<ReplicationQueue>,
    /// A bit for each replication thread that lists it as ready.
    ready_on: AtomicU32,
    /// The same for a new high watermark.
    advanced_on: AtomicU32,
    /// It is listed for the next tick.
    is_unsettled: AtomicBool,
    /// A consumer was sent to a follower.
    has_redirected: AtomicBool,
    /// What was appended before this position of the write-ahead log may have been cut since: its coming to the disk says
    /// nothing of the log as it is now.
    cut_lsn: AtomicU64,
    /// The partition epoch of a proposal that nobody answered; it is made again at the next tick.
    lost_proposal: AtomicI32,
    /// The start of the log at the last tick.
    told_log_start: AtomicI64,
    /// Since when this node leads it, if it does.
    led_since_ms: AtomicI64,
    /// The first of the epochs in which it has led without following anybody in between: what it took in any of them is where it was put.
    led_from_epoch: AtomicI32,
    /// The last readers that were sent to followers, each in a place of its own as far as there are places.
    sent_away: [AtomicI64; 16],
    /// The move whose new replicas are throttled, because the cluster has started it by itself.
    throttled_move: ArcSwapOption<Move>,
    /// The reassignment that is under way, throttled or not.
    moving: ArcSwapOption<Move>,
    /// Of a follower that is out of sync.
    catch_up: Mutex<Option<CatchUp>>,
    /// Locked after the role, where both are.
    drain: Mutex<Drain>,
    /// The end offset and the leader epoch of the last batch whose producer was sent to another node.
    stalled_batch: Mutex<Option<(Offset, LeaderEpoch)>>,
}

/// See [`Link::sent_away`].
const NOBODY_SENT: i64 = i64::MIN;

/// What is to be done once the role's lock is free.
#[derive(Default)]
#[must_use]
struct Aftermath {
    /// Readers may see more, or the role has changed.
    wake: bool,
    /// The replicating thread has something to send.
    ready: bool,
    propose: Option<Proposal>,
}

impl Partition {
    /// Creates a partition without a known leader. All records that recovery kept are on disk.
    pub fn open(id: LogId, store: StoreIndex, log: Arc<PartitionLog>, settings: Arc<TopicSettings>) -> Arc<Self> {
        Arc::new(Partition {
            id,
            high_watermark: AtomicI64::new(log.high_watermark()),
            role: Mutex::new(Role::unassigned(log.log_end_offset())),
            log,
            store,
            settings: ArcSwap::new(settings),
            waiters: Waiters::default(),
            link: OnceLock::new(),
            used: OnceLock::new(),
        })
    }

    pub(crate) fn set_throttled_move(&self, moving: Option<Arc<Move>>) {
        if let Some(link) = self.link.get().filter(|link| *link.throttled_move.load() != moving) {
            link.throttled_move.store(moving);
        }
    }

    pub(crate) fn set_move(&self, moving: Option<Arc<Move>>) {
        if let Some(link) = self.link.get().filter(|link| *link.moving.load() != moving) {
            link.moving.store(moving);
        }
    }

    /// Returns the current leader epoch, in any role.
    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.role.lock().leader_epoch()
    }

    /// Returns the leader epoch if this node leads the partition.
    pub fn epoch_as_leader(&self) -> Option<LeaderEpoch> {
        match &*self.role.lock() {
            Role::Leader(leader) => Some(leader.leader_epoch()),
            _ => None,
        }
    }

    /// Exclusive end of what readers may see.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark.load(Ordering::Acquire)
    }

    /// False while a new leader's high watermark is only a lower bound: an earlier one may have shown more.
    pub fn high_watermark_is_known(&self) -> bool {
        match &*self.role.lock() {
            Role::Leader(leader) => leader.high_watermark_is_known(),
            _ => true,
        }
    }

    /// Returns the resolved configs of its topic.
    pub fn settings(&self) -> arc_swap::Guard<Arc<TopicSettings>> {
        self.settings.load()
    }

    /// Takes changed settings; they hold from the next append or read on.
    pub(crate) fn configure(self: &Arc<Self>, settings: Arc<TopicSettings>) {
        self.log.update_config(append::log_config(&settings));
        let rules = self.rules(&settings);
        self.settings.store(settings);
        self.change(|role| match role {
            Role::Leader(leader) => leader.on_rules(rules, steady_ms()),
            _ => Effects::default(),
        });
    }

    /// All before `end_offset` is written here, and on disk if `durable`: the write-ahead log has come to `lsn`.
    pub fn confirm(self: &Arc<Self>, lsn: Lsn, end_offset: Offset, durable: bool, now_ms: &LazyCell<i64>) {
        let mut role = self.role.lock();
        if self.link.get().is_some_and(|link| lsn <= link.cut_lsn.load(Ordering::Acquire)) {
            return;
        }
        let after = match &mut *role {
            Role::Leader(leader) => {
                let now_ms = **now_ms;
                let mut effects = leader.on_append(end_offset, now_ms);
                if durable {
                    let more = leader.on_durable(end_offset, now_ms);
                    effects.high_watermark_advanced = more.high_watermark_advanced.or(effects.high_watermark_advanced);
                }
                self.carry_out(&role, effects)
            }
            Role::Follower(following) => Aftermath { ready: following.confirm(end_offset, durable), ..Aftermath::default() },
            Role::Nobody { durable_end_offset, .. } => {
                if durable {
                    *durable_end_offset = end_offset.max(*durable_end_offset);
                }
                Aftermath::default()
            }
        };
        drop(role);
        self.finish(after);
    }

    /// Lets a machine work, and carries out what comes of it.
    fn change(self: &Arc<Self>, work: impl FnOnce(&mut Role) -> Effects) {
        let mut role = self.role.lock();
        let effects = work(&mut role);
        let after = self.carry_out(&role, effects);
        drop(role);
        self.finish(after);
    }

    /// Shows what a leader's machine has made visible.
    fn carry_out(self: &Arc<Self>, role: &Role, effects: Effects) -> Aftermath {
        let advanced = effects.high_watermark_advanced.is_some();
        if advanced {
            self.show(role);
            self.link.get().into_iter().for_each(|link| self.note_advanced(link));
        }
        Aftermath { wake: advanced, ready: !effects.ended.is_empty(), propose: effects.propose }
    }

    /// What readers see is what the machine says. The caller must wake them: a fetch session does not look by itself.
    fn show(&self, role: &Role) {
        let high_watermark = match role {
            Role::Leader(leader) => leader.high_watermark(),
            Role::Follower(following) => following.high_watermark(),
            Role::Nobody { .. } => return,
        };
        self.high_watermark.store(high_watermark, Ordering::Release);
        // For retention, and for the next checkpoint even if nobody appends until then.
        self.log.note_high_watermark(high_watermark);
    }

    fn finish(self: &Arc<Self>, after: Aftermath) {
        if after.wake {
            self.waiters.wake_all();
        }
        let Some(link) = self.link.get() else { return };
        if after.ready {
            self.is_ready(link);
        } else {
            self.request_tick(link);
        }
        if let Some(proposal) = after.propose {
            link.queue.propose(self.id, proposal);
        }
    }

    /// Has the replicating thread look at this partition.
    fn is_ready(self: &Arc<Self>, link: &Link) {
        link.queue.note_ready(self, &link.ready_on);
        self.request_tick(link);
    }

    /// This replication thread looks at it: what happens from here on makes it ready again.
    pub(crate) fn is_looked_at(&self, thread: u8) {
        if let Some(link) = self.link.get() {
            link.ready_on.fetch_and(!(1 << thread), Ordering::AcqRel);
        }
    }

    /// Sends the followers a new high watermark: at once if consumers wait for it there, else with those of other partitions.
    fn note_advanced(self: &Arc<Self>, link: &Link) {
        if link.queue.are_followers_read || link.has_redirected.load(Ordering::Relaxed) {
            self.is_ready(link);
        } else {
            link.queue.note_advanced(self, &link.advanced_on);
        }
    }

    /// As [`Partition::is_looked_at`], for the high watermark.
    pub(crate) fn is_high_watermark_taken(&self, thread: u8) {
        if let Some(link) = self.link.get() {
            link.advanced_on.fetch_and(!(1 << thread), Ordering::AcqRel);
        }
    }

    /// Returns the counters of produced and fetched records.
    pub fn traffic(&self) -> &Traffic {
        &self.used.get_or_init(Box::default).traffic
    }

    /// As [`Partition::traffic`]; `None` for a partition that has not been used, which has no counters.
    pub fn traffic_if_used(&self) -> Option<&Traffic> {
        self.used.get().map(|used| &used.traffic)
    }

    /// Wakes `waiter` at each change that a reader could see, and tells it that the partition with this number changed.
    pub fn wait(&self, waiter: &Arc<Waiter>, number: usize) {
        self.waiters.add(waiter, number);
    }

    /// Undoes [`Partition::wait`] with the same arguments.
    pub fn stop_waiting(&self, waiter: &Arc<Waiter>, number: usize) {
        self.waiters.remove(waiter, number);
    }

    fn rules(&self, settings: &TopicSettings) -> Rules {
        let confirmation = match settings.confirms() {
            SyncPolicy::Commit => Confirmation::Durable,
            SyncPolicy::Interval => Confirmation::Written,
        };
        let queue = self.link.get().map(|link| &link.queue);
        let lag_max_ms = queue.map_or(LAG_MAX_MS, |queue| queue.lag_max_ms).try_into().unwrap_or(i32::MAX);
        Rules { confirmation, lag_max_ms, lag_max_records: queue.and_then(|queue| queue.lag_max_records) }
    }
}

/// What a frame says of a batch.
pub(crate) fn bounds(batch: &BatchView<'_>) -> BatchBounds {
    batch.bounds()
}

/// Returns `topic-index`, or the id of the log if its topic is unknown.
pub(crate) fn display_name(image: &Image, id: LogId) -> String {
    let topic = image.topic_by_id(id.topic);
    topic.map_or_else(|| id.to_string(), |topic| format!("{}-{}", topic.name, id.partition))
}
