//! What happens when nobody asks: moving the tail to segments, checkpoints, removals, retention.

use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_state::ids::{LogId, TimestampMs};
use chronik_state::partition::producers::ProducerMemory;

use super::Storage;
use crate::disk::{IoClass, as_class, as_class_unless_commit};
use crate::errors::{Fatal, ReserveError, UpkeepError};
use crate::wal::{Lsn, SyncClass};

/// A tail is urgent, and a checkpoint, when it is so many times as large as when it is due.
const URGENT_TAIL: u64 = 3;
const URGENT_CHECKPOINT: u64 = 2;
/// An idle node keeps its files of the write-ahead log for so long: the next load would have to fill new ones with zeros.
const SPARES_KEPT_MS: i64 = 600_000;

/// How much there is to do.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pressure {
    /// Something is due now: call [`Storage::upkeep`].
    pub urgent: bool,
    /// Something can be done in time before it is urgent: call [`Storage::flush_step`].
    pub due: bool,
    /// Memory that appends will need is not ready: call [`Storage::prepare_memory`].
    pub wants_memory: bool,
    /// Something has not been checkpointed yet, or memory is held that an idle node gives back.
    pub dirty: bool,
}

impl Storage {
    /// Whether `bytes` more may be appended: false while memory and write-ahead log are taken by what upkeep has not
    /// moved yet. Nobody is to wait for a full disk: true then, and the append is refused. Takes no lock.
    pub fn has_room(&self, bytes: usize) -> bool {
        !self.waits_for_references(bytes) && !self.needs_upkeep_for(bytes) && !self.needs_wal_file_for(bytes)
    }

    /// Returns the same for one log. It has more room for small requests, and while a call for another log has stalled (ADR 0123).
    pub fn has_room_in(&self, log: LogId, bytes: usize) -> bool {
        if self.has_room(bytes) {
            return true;
        }
        let shared = &self.shared;
        let tail_bytes_max =
            if self.is_set_aside(log) { shared.tail_memory_max() } else { shared.tail_memory_max_beside_stall() };
        let is_small = (bytes as u64) < shared.reference_bytes_floor(SyncClass::Commit);
        // A power cut takes the entries behind a torn reference, and the loss of `interval` is bounded.
        let is_durable = || self.log(log).is_none_or(|log| log.has_durable_references());
        let may_bypass = || (is_small || shared.bypasses_rounds()) && is_durable();
        (!self.waits_for_references(bytes) || may_bypass())
            && !self.needs_upkeep_below(bytes, tail_bytes_max)
            && !self.needs_wal_file_for(bytes)
    }

    fn waits_for_references(&self, bytes: usize) -> bool {
        self.shared.needs_round_for(bytes as u64) || self.needs_flush()
    }

    /// Whether [`Storage::allocate_wal_file`] has to make room for `bytes`. Takes no lock.
    pub fn needs_wal_file_for(&self, bytes: usize) -> bool {
        self.shared.wal.needs_spare_for(bytes as u64) && !self.shared.is_full()
    }

    /// Whether [`Storage::allocate_wal_file`] is due: upkeep has not prepared the next file in time. Takes no lock.
    pub fn wants_wal_file(&self) -> bool {
        self.shared.wal.is_running_out() && !self.shared.is_full()
    }

    /// Whether the next file still lacks its zeros. Under load they are not due, and wait for its end. Takes no lock.
    pub fn wants_prewritten_wal_file(&self) -> bool {
        self.shared.wal.wants_spare()
    }

    /// Allocates the next file of the write-ahead log, if that is due. If the disk refuses it, appends stop waiting for it.
    ///
    /// # Errors
    /// The storage has stopped.
    pub fn allocate_wal_file(&self) -> Result<(), Fatal> {
        if !self.wants_wal_file() {
            return Ok(());
        }
        self.check_catch_up_space();
        self.shared.wal.allocate_spare()
    }

    /// Whether [`Storage::upkeep`] has to make room for `bytes`. Otherwise [`Storage::flush`] or a round makes it.
    pub fn needs_upkeep_for(&self, bytes: usize) -> bool {
        self.needs_upkeep_below(bytes, self.shared.tail_memory_max())
    }

    fn needs_upkeep_below(&self, bytes: usize, tail_bytes_max: u64) -> bool {
        let (shared, options) = (&self.shared, &self.shared.options);
        let (tail, _) = shared.since_start();
        let has_room = fits(tail, bytes, tail_bytes_max)
            && fits(
                shared.checkpoint_distance(),
                bytes,
                options.wal_bytes_max + URGENT_CHECKPOINT * shared.added_distance(),
            );
        !has_room && !shared.is_full()
    }

    /// How much there is to do. Takes no lock.
    pub fn pressure(&self) -> Pressure {
        let shared = &self.shared;
        let due_distance = shared.due_distance();
        let (tail, distance) = (shared.tail_memory(), shared.checkpoint_distance());
        let (new_tail, new_distance) = shared.since_start();
        let urgent = new_tail >= URGENT_TAIL * shared.pass_bytes()
            || new_distance >= URGENT_CHECKPOINT * due_distance
            || shared.is_full();
        let due = tail >= shared.pass_bytes()
            || distance >= due_distance
            || shared.wants_spare(false)
            || shared.has_removable()
            || shared.removed.any()
            || shared.wants_space_check();
        Pressure {
            urgent,
            due,
            wants_memory: shared.pool.is_short(),
            dirty: self.is_unsettled() || !shared.rested.load(Ordering::Relaxed),
        }
    }

    /// Widens the scheduler's window for work that producers will soon wait for, and returns the class of that work.
    pub fn hurry(&self) -> IoClass {
        let scheduler = self.disk().scheduler().inspect(|scheduler| scheduler.hurry());
        // Turns would be too few beside large commits, and producers would stop until all of it is written.
        if scheduler.is_some_and(|scheduler| scheduler.is_busy()) { IoClass::Commit } else { IoClass::SegmentWrite }
    }

    /// True when a checkpoint is due, whatever its age.
    pub fn wants_checkpoint(&self) -> bool {
        self.shared.checkpoint_distance() >= self.shared.due_distance() || self.has_overwritten_file()
    }

    /// Returns the age at which a checkpoint is due, where it is `age_min` for a trickle of records in few logs.
    pub fn checkpoint_age(&self, age_min: Duration) -> Duration {
        Duration::from_millis(self.shared.due_age_ms(age_min.as_millis() as u64))
    }

    /// Has `waker` called when a long checkpoint has made room on its way. Set once; it must not call back.
    pub fn announce_room_with(&self, waker: impl Fn() + Send + Sync + 'static) {
        let _ = self.shared.room_waker.set(Box::new(waker));
    }

    /// Makes memory ready that appends will need soon.
    pub fn prepare_memory(&self) {
        self.shared.pool.prepare();
    }

    /// True while something has not been checkpointed.
    fn is_unsettled(&self) -> bool {
        self.shared.tail_bytes.load(Ordering::Relaxed) > 0 || self.shared.unsettled.load(Ordering::Relaxed) > 0
    }

    /// Does what is due, in the right order; with `force` also what could still wait (idle checkpoint, clean stop).
    ///
    /// # Errors
    /// `Full` passes by itself, as does less space than `disk_reserve_bytes`: call again in a while; until it has succeeded,
    /// appends are refused.
    pub fn upkeep(&self, now_ms: TimestampMs, force: bool) -> Result<(), UpkeepError> {
        self.check_space();
        let short_of_space = self.shared.is_full();
        let done = self.do_upkeep(now_ms, force);
        if done == Err(UpkeepError::Full) {
            self.shared.found_no_room();
        }
        // What could be done was done; that there is space again has to be looked for.
        if short_of_space { done.and(Err(UpkeepError::Full)) } else { done }
    }

    /// Does the part of a forced [`Storage::upkeep`] that must not wait while its checkpoint is postponed: rolls, removals,
    /// and the return of reserved space and descriptors that were not used since the last call.
    ///
    /// # Errors
    /// As those of [`Storage::upkeep`].
    pub fn upkeep_between_checkpoints(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        let shared = &self.shared;
        self.flush_overdue(now_ms)?;
        shared.forced_ms.store(now_ms, Ordering::Relaxed);
        shared.grown_ms.store(now_ms, Ordering::Relaxed);
        self.release_space(shared.forced_lsn.swap(self.appended_lsn(), Ordering::Relaxed));
        shared.open_files.close_unused();
        self.sweep(now_ms).map(drop)
    }

    /// Forgets producers that have been idle for `expiration_ms`, and younger ones while their memory is short. Returns the
    /// shortest expiration that it has applied.
    pub fn expire_producers(&self, now_ms: TimestampMs, mut expiration_ms: i64) -> i64 {
        // One scan serves all expirations: most of them find no producer.
        let logs = self.log_list(self.log_ids());
        let idle_ms: Vec<_> = logs.iter().map(|log| log.with_producers(|all| all.longest_idle_ms(now_ms))).collect();
        loop {
            for (log, _) in logs.iter().zip(&idle_ms).filter(|(_, idle_ms)| **idle_ms >= Some(expiration_ms)) {
                log.expire_producers(now_ms, expiration_ms);
            }
            let Some(shorter_ms) = self.producer_memory().next_expiration_ms(expiration_ms) else {
                return expiration_ms;
            };
            expiration_ms = shorter_ms;
        }
    }

    /// Returns the count and the limit of the producers' state. Takes no lock.
    pub fn producer_memory(&self) -> ProducerMemory {
        self.shared.producer_memory()
    }

    /// Returns the estimated bytes of that state.
    pub fn producer_bytes(&self) -> u64 {
        self.producer_memory().bytes()
    }

    /// Returns the bytes of the chunks that hold batches or are kept for reuse.
    pub fn memory_bytes(&self) -> usize {
        let pool = &self.shared.pool;
        pool.live_bytes() + pool.free_chunks() * pool.chunk_bytes()
    }

    /// Deletes what the configurations of the logs that `decides` names no longer keep. A follower's log begins where its leader's does.
    pub fn retention(&self, now_ms: TimestampMs, decides: impl Fn(LogId) -> bool) -> Result<(), UpkeepError> {
        self.retention_before(now_ms, |id| decides(id).then_some(i64::MAX))
    }

    /// As [`Storage::retention`], for the logs with a `limit`. Their records from that offset on stay.
    pub fn retention_before(
        &self,
        now_ms: TimestampMs,
        limit: impl Fn(LogId) -> Option<i64>,
    ) -> Result<(), UpkeepError> {
        for log in self.log_list(self.log_ids()) {
            if let Some(limit) = limit(log.id()) {
                log.retain(limit, now_ms)?;
            }
        }
        self.shared.sync_all()?;
        self.sweep(now_ms).map(drop)
    }

    /// Makes everything durable, and puts it away so that the next start has nothing to replay; but where very many logs have changed since
    /// the last checkpoint by a few records each, they are left to that start, which reads them in one go. A stop would need several syncs for each.
    pub fn close(&self, now_ms: TimestampMs) -> Result<(), UpkeepError> {
        self.shared.sync_all()?;
        let stamped = self.wal_directory.lock().stamp(self.disk(), &self.shared.options);
        stamped.map_err(|error| self.shared.wal.stop(Fatal::stamping(&error)))?;
        // A deletion that is not carried out keeps its file of the write-ahead log, which an earlier version may not know.
        let needs_new_files = || self.shared.wal.needs_downgrade() || self.has_overwritten_file();
        while self.sweep(now_ms)? && needs_new_files() {}
        self.release_space(Lsn::MAX);
        let changed = self.shared.lists.lock().dirty.len();
        let is_short = self.replay_bytes() <= URGENT_CHECKPOINT * self.shared.options.checkpoint_distance_bytes;
        let is_due = needs_new_files() || self.has_forbidden_rows(&self.shared.checkpointer.lock());
        if changed > self.shared.options.logs_at_stop_max && is_short && !is_due {
            return Ok(());
        }
        self.checkpoint(now_ms, true)?;
        if self.has_overwritten_file() {
            self.checkpoint(now_ms, true)?;
        }
        self.shared.wal.trim_spares(0)?;
        if needs_new_files() { Err(UpkeepError::Full) } else { Ok(()) }
    }

    fn do_upkeep(&self, now_ms: TimestampMs, force: bool) -> Result<(), UpkeepError> {
        let shared = &self.shared;
        shared.pool.prepare();
        // On a full disk the rest is what makes room.
        let prepared = match shared.wants_spare(force) {
            true => shared.wal.prepare(shared.has_space_for_spare()),
            false => Ok(()),
        };
        if let Err(ReserveError::Fatal(fatal)) = &prepared {
            return Err(fatal.clone().into());
        }
        // On a full disk no producer causes the commit that a deletion waits for.
        if force || shared.is_full() && self.leaving_logs() > 0 {
            shared.sync_all()?;
        }
        if force || shared.is_full() {
            shared.wal.check()?;
            self.release_space(if shared.is_full() { Lsn::MAX } else { shared.forced_lsn.load(Ordering::Relaxed) });
        }
        if shared.is_full() {
            shared.wal.trim_spares(0)?;
        }
        // A deletion that is not carried out would keep an overwritten file in the write-ahead log.
        while self.sweep(now_ms)? && self.has_overwritten_file() {}
        if self.wants_checkpoint() || (force && self.is_unsettled()) {
            as_class_unless_commit(IoClass::Checkpoint, || self.checkpoint(now_ms, false))?;
        } else {
            self.materialise(shared.options.materialise_bytes, now_ms)?;
        }
        self.limit_memory(now_ms);
        as_class(IoClass::Release, || shared.release_some());
        if force {
            shared.open_files.close_unused();
            let forced_ms = shared.forced_ms.swap(now_ms, Ordering::Relaxed);
            let end = self.appended_lsn();
            if shared.forced_lsn.swap(end, Ordering::Relaxed) == end {
                self.rest(forced_ms);
                if now_ms - shared.grown_ms.load(Ordering::Relaxed) >= SPARES_KEPT_MS {
                    shared.wal.trim_spares(0)?;
                }
            } else {
                shared.grown_ms.store(now_ms, Ordering::Relaxed);
            }
        }
        prepared.map_err(UpkeepError::from)
    }

    /// Lets go of what a busy node need not hold in memory.
    pub(super) fn limit_memory(&self, now_ms: TimestampMs) {
        if self.shared.set_aside_bytes() > 0 {
            self.count_set_aside();
        }
        self.forget_recent(self.shared.options.recent_bytes_max);
        self.shared.pool.trim_spare(now_ms);
    }

    /// Lets go of the oldest batches that are in segments anyway, until no more than `bytes_max` of memory are taken.
    fn forget_recent(&self, bytes_max: usize) {
        while self.shared.pool.live_bytes() > bytes_max {
            let Some((id, count)) = self.shared.recent.lock().pop_front() else { return };
            if let Some(log) = self.log(id) {
                log.forget_recent(count);
            }
        }
    }

    /// Gives back what an idle node does not need: memory kept for reuse, descriptors of logs nobody has touched since
    /// upkeep was last forced. Until all of those are closed the node is not at rest, and this is to be called again.
    fn rest(&self, forced_ms: TimestampMs) {
        let shared = &self.shared;
        self.forget_recent(0);
        shared.wal.free_batch_memory();
        shared.pool.trim();
        // Before the list is taken: a log that is opened meanwhile says otherwise afterwards, and must not be overruled.
        shared.rested.store(true, Ordering::Relaxed);
        let opened = std::mem::take(&mut shared.lists.lock().opened);
        let mut logs = self.log_list(opened.into_iter().collect());
        logs.retain(|log| !log.close_if_idle(forced_ms));
        for log in logs {
            shared.note_opened(log.id());
        }
    }
}

/// Whether `bytes` more stay within a limit; a single request may exceed it.
fn fits(used: u64, bytes: usize, max: u64) -> bool {
    used == 0 || used + bytes as u64 <= max
}
