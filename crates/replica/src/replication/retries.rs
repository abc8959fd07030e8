//! The timers of a replication thread: for followers that repeat a request, and for those that the throttle holds back.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::stores::CatchUp;
use rustc_hash::FxHashMap;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::thread::ReplicationThread;
use super::throttle::HeldBack;
use crate::partition::Partition;

/// The pause before a follower repeats a refused request.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// The same while its disk has no room for the records.
const RETRY_PAUSE_WITHOUT_SPACE: Duration = Duration::from_secs(2);
/// The longest wait for the throttle, whose rate may change meanwhile.
const THROTTLE_WAIT_MAX: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Retries {
    soon: RefCell<FxHashMap<LogId, Arc<Partition>>>,
    soon_at: Cell<Option<Instant>>,
    /// The replicas that cannot truncate, each with the time of its next request.
    late: RefCell<Vec<(Instant, Arc<Partition>)>>,
    /// The same for those that wait for space. They ask meanwhile too, to learn where the leader's log starts.
    paused: RefCell<FxHashMap<LogId, (Instant, Arc<Partition>)>>,
    throttled: RefCell<HeldBack>,
    throttled_until: Cell<Option<Instant>>,
    timer_set: Notify,
}

impl ReplicationThread {
    /// Returns after the next timer has run, or another one was set. Cancel-safe.
    pub(super) async fn run_next_timer(&self) {
        tokio::select! {
            biased;
            () = until(self.retries.soon_at.get()) => self.repeat_requests(),
            () = until(self.retries.throttled_until.get()) => self.resume_throttled(),
            () = self.retries.timer_set.notified() => {}
        }
    }

    /// Has a follower repeat its request after a short pause.
    pub(super) fn retry(&self, partition: &Arc<Partition>) {
        let retries = &self.retries;
        retries.soon.borrow_mut().insert(partition.id, Arc::clone(partition));
        let store = self.stores.at(partition.store);
        // The count of the last appends may be too high.
        if partition.log.lacks_catch_up_space(CatchUp::Needed) {
            store.check_space_soon();
        }
        if retries.soon_at.get().is_none() {
            let is_scarce = store.storage.is_scarce();
            retries.soon_at.set(Some(Instant::now() + if is_scarce { RETRY_PAUSE_WITHOUT_SPACE } else { RETRY_PAUSE }));
            retries.timer_set.notify_one();
        }
    }

    /// The same after a pause in which an operator may have acted.
    pub(super) fn retry_late(&self, partition: &Arc<Partition>) {
        self.retries.late.borrow_mut().push((Instant::now() + self.times.damage_pause(), Arc::clone(partition)));
    }

    /// The same as soon as the replica may catch up again.
    pub(super) fn retry_with_space(&self, partition: &Arc<Partition>) {
        let retry_at = Instant::now() + self.times.damage_pause();
        self.retries.paused.borrow_mut().insert(partition.id, (retry_at, Arc::clone(partition)));
        self.stores.at(partition.store).check_space_soon();
    }

    pub(super) fn check_late_retries(&self) {
        let now = Instant::now();
        let is_due = |_: &LogId, (retry_at, partition): &mut (Instant, Arc<Partition>)| {
            *retry_at <= now || !partition.is_paused()
        };
        let resumed = Vec::from_iter(self.retries.paused.borrow_mut().extract_if(is_due));
        resumed.iter().for_each(|(_, (_, partition))| self.retry(partition));
        let due: Vec<_> = self.retries.late.borrow_mut().extract_if(.., |(retry_at, _)| *retry_at <= now).collect();
        due.iter().for_each(|(_, partition)| self.retry(partition));
    }

    /// Returns whether a throttled follower may get records now. If not, the partition gets its next turn when it may.
    pub(super) fn may_catch_up(&self, follower: BrokerId, id: LogId) -> bool {
        let (retries, rate, now) = (&self.retries, self.replication.catch_up_rate(), Instant::now());
        let Some(free_at) = self.replication.throttle.lock().until(self.index, rate, now) else { return true };
        retries.throttled.borrow_mut().add(follower, id);
        if retries.throttled_until.get().is_none() {
            retries.throttled_until.set(Some(free_at.min(now + THROTTLE_WAIT_MAX)));
            retries.timer_set.notify_one();
        }
        false
    }

    pub(super) fn spend_throttle(&self, bytes: usize) {
        self.replication.throttle.lock().spend(self.index, bytes, Instant::now());
    }

    fn repeat_requests(&self) {
        self.retries.soon_at.set(None);
        for partition in self.retries.soon.take().into_values() {
            if let Some((end, _)) = self.connection_from_leader(&partition) {
                partition.on_connected(end.connection.peer, true);
            }
        }
    }

    fn resume_throttled(&self) {
        self.retries.throttled_until.set(None);
        for (follower, id) in self.retries.throttled.take().in_turn() {
            self.dispatch_to(follower, id);
        }
    }
}

async fn until(time: Option<Instant>) {
    match time {
        None => std::future::pending().await,
        Some(time) => tokio::time::sleep_until(time).await,
    }
}
