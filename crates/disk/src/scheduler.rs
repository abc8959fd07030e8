//! Drives the disk's two machines of `chronik_state::disk` with the clock and the threads of this process.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use chronik_state::disk::commits::{CommitPlan, CommitPolicy, SMALL_COMMIT_BYTES};
use chronik_state::disk::schedule::{DiskScheduler, IoClass, Ticket, Turn, Wait};
use parking_lot::{Condvar, Mutex, MutexGuard};

/// A background call counts as stalled after this time, and other work stops waiting for it (ADR 0123).
pub const STALLED_AFTER: Duration = Duration::from_millis(200);
/// A commit may meet more background work for so long after the last request of it.
const BACKGROUND_LASTS_US: u64 = 50_000;
/// More small commits are expected for so long after the last one.
const SMALL_COMMITS_LAST_US: u64 = 200_000;
/// Large commits do not steer the window, and each of them may wait for one piece of a write.
const LOADED_WRITE_BYTES_MAX: u64 = 512 << 10;

/// The scheduler of a node's disk (ADR 0048).
pub struct Scheduler {
    started: Instant,
    machines: Mutex<Machines>,
    /// Copies from the plan, for appends and commits.
    depth: AtomicUsize,
    write_once_bytes: AtomicU64,
}

#[derive(Default)]
struct Machines {
    queue: DiskScheduler<Arc<Condvar>>,
    /// The turns that take room in the window, oldest first.
    turns: VecDeque<OpenTurn>,
    policy: CommitPolicy,
    small_commits_until_us: u64,
    classes: [ClassUsage; IoClass::ALL.len()],
}

struct OpenTurn {
    ticket: Ticket,
    turn: Turn,
    is_transfer: bool,
    stalled_from_us: u64,
}

/// The use of the disk by one class since the start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ClassUsage {
    /// Bytes read from the disk or written to it.
    pub bytes: u64,
    /// Reads, writes and syncs.
    pub requests: u64,
    /// The time for which these have waited for their turn.
    pub waited: Duration,
}

/// The state of a [`Scheduler`], for metrics.
#[derive(Debug, Clone, Copy)]
pub struct DiskUsage {
    /// In the order of [`IoClass::ALL`].
    pub classes: [ClassUsage; IoClass::ALL.len()],
    /// The limit of background bytes in flight.
    pub window_bytes: u64,
    /// The moving average of the latency of small commits; none before the first.
    pub commit_latency: Option<Duration>,
    /// The choices for the next commits.
    pub plan: CommitPlan,
}

/// A turn that ends when this is dropped, or earlier if its call stalls.
pub(super) struct HeldTurn<'a> {
    scheduler: &'a Scheduler,
    ticket: Ticket,
}

impl Drop for HeldTurn<'_> {
    fn drop(&mut self) {
        let (mut machines, now_us) = self.scheduler.lock();
        let index = machines.turns.iter().position(|open| open.ticket == self.ticket);
        if let Some(open) = index.and_then(|index| machines.turns.remove(index)) {
            machines.end_turn(open, now_us);
        }
    }
}

impl Machines {
    fn end_turn(&mut self, open: OpenTurn, now_us: u64) {
        self.queue.finish(open.turn, open.is_transfer, now_us);
        self.wake_next();
    }

    fn end_stalled_turns(&mut self, now_us: u64) {
        while let Some(open) = self.turns.pop_front_if(|open| now_us >= open.stalled_from_us) {
            self.end_turn(open, now_us);
        }
    }

    fn write_piece_bytes(&mut self, bytes: u64, now_us: u64) -> u64 {
        let piece_bytes = self.queue.piece_bytes(bytes);
        if self.policy.is_loaded(now_us) { piece_bytes.min(LOADED_WRITE_BYTES_MAX) } else { piece_bytes }
    }

    fn wake_next(&self) {
        if let Some(waiter) = self.queue.next_waiter() {
            waiter.notify_one();
        }
    }

    fn count(&mut self, class: IoClass, bytes: u64, waited_us: u64) {
        let usage = &mut self.classes[class as usize];
        usage.bytes += bytes;
        usage.requests += 1;
        usage.waited += Duration::from_micros(waited_us);
    }
}

impl Scheduler {
    pub(super) fn new() -> Self {
        let (depth, write_once_bytes) = (1.into(), u64::MAX.into());
        Scheduler { started: Instant::now(), machines: Mutex::default(), depth, write_once_bytes }
    }

    /// Returns the counters and the present choices.
    pub fn usage(&self) -> DiskUsage {
        let machines = self.machines.lock();
        DiskUsage {
            classes: machines.classes,
            window_bytes: machines.queue.window_bytes(),
            commit_latency: machines.policy.latency_us().map(Duration::from_micros),
            plan: machines.policy.plan(),
        }
    }

    /// Returns whether the next commit is likely to be shorter than a hand-off to another thread is worth.
    pub fn is_commit_short(&self) -> bool {
        let (machines, now_us) = self.lock();
        machines.policy.plan().is_inline
            && (self.is_busy() || !machines.queue.is_active_since(now_us.saturating_sub(BACKGROUND_LASTS_US)))
    }

    /// Gives background work more of the disk for a moment, because producers would soon wait for it.
    pub fn hurry(&self) {
        let (mut machines, now_us) = self.lock();
        machines.queue.hurry(now_us);
        machines.wake_next();
    }

    /// Returns the number of commits that may be in flight.
    pub fn commit_depth(&self) -> usize {
        self.depth.load(Ordering::Relaxed)
    }

    /// Returns the bytes of a partition in one commit from which they are written once; none on a disk that is not busy.
    pub fn write_once_bytes(&self) -> Option<u64> {
        Some(self.write_once_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes < u64::MAX)
    }

    /// Returns whether the last commits have kept the disk busy.
    pub fn is_busy(&self) -> bool {
        self.write_once_bytes().is_some()
    }

    /// Returns whether the disk is busy, and commits or rounds still come. Takes a lock only on a busy disk.
    pub fn is_loaded(&self) -> bool {
        if !self.is_busy() {
            return false;
        }
        let (machines, now_us) = self.lock();
        machines.policy.is_loaded(now_us)
    }

    /// Returns whether producers of small batches are at work, whose commits a long round would delay.
    pub fn has_small_commits(&self) -> bool {
        let (machines, now_us) = self.lock();
        now_us < machines.small_commits_until_us
    }

    /// Notes a round that producers have waited for.
    pub fn on_round(&self, bytes: u64, began_us: u64) {
        let (mut machines, now_us) = self.lock();
        machines.policy.on_round(bytes, now_us - began_us, now_us);
        self.publish(machines.policy.plan());
    }

    /// Notes a write to the page cache that an acknowledgement has waited for.
    pub fn on_cached_write(&self, bytes: u64, began_us: u64) {
        if bytes <= SMALL_COMMIT_BYTES {
            let (mut machines, now_us) = self.lock();
            machines.queue.on_cached_write(now_us - began_us, now_us);
        }
    }

    /// Runs a commit of the write-ahead log that an acknowledgement waits for, and measures it.
    pub(super) fn commit<T>(&self, bytes: u64, call: impl FnOnce() -> T) -> T {
        let began_us = self.now_us();
        let done = call();
        let (mut machines, now_us) = self.lock();
        machines.count(IoClass::Commit, bytes, 0);
        machines.policy.on_commit(bytes, now_us - began_us, now_us);
        if machines.policy.is_small(bytes) {
            machines.queue.on_commit(now_us - began_us, now_us);
            machines.small_commits_until_us = now_us + SMALL_COMMITS_LAST_US;
            machines.wake_next();
        }
        self.publish(machines.policy.plan());
        done
    }

    /// Counts a request that needs no turn.
    pub(super) fn count(&self, class: IoClass, bytes: u64) {
        self.machines.lock().count(class, bytes, 0);
    }

    /// Adds bytes to a request that has been counted.
    pub(super) fn count_bytes(&self, class: IoClass, bytes: u64) {
        self.machines.lock().classes[class as usize].bytes += bytes;
    }

    /// Returns how many of `bytes` the next request may move.
    pub(super) fn piece_bytes(&self, bytes: u64) -> u64 {
        self.machines.lock().queue.piece_bytes(bytes)
    }

    /// The same for a write past the page cache.
    pub(super) fn write_piece_bytes(&self, bytes: u64) -> u64 {
        let (mut machines, now_us) = self.lock();
        machines.write_piece_bytes(bytes, now_us)
    }

    /// Returns whether the window has room for `bytes` in one request.
    pub(super) fn takes_whole(&self, bytes: u64) -> bool {
        self.machines.lock().queue.takes_whole(bytes)
    }

    /// Waits for the turn of a transfer, or else of a sync. With `may_wait` false it returns none instead of waiting.
    pub(super) fn turn(&self, class: IoClass, bytes: u64, is_transfer: bool, may_wait: bool) -> Option<HeldTurn<'_>> {
        thread_local! {
            static WOKEN: Arc<Condvar> = Arc::default();
        }
        let woken = WOKEN.with(Arc::clone);
        let (mut machines, asked_us) = self.lock();
        if !may_wait && !machines.queue.has_room(bytes, asked_us) {
            return None;
        }
        let ticket = machines.queue.enqueue(class, bytes, Arc::clone(&woken));
        let mut now_us = asked_us;
        let turn = loop {
            machines.end_stalled_turns(now_us);
            let until_us = match machines.queue.begin(ticket, now_us) {
                Ok(turn) => break turn,
                // The others are woken when they become the first.
                Err(Wait::ForOthers) if !machines.queue.next_waiter().is_some_and(|next| Arc::ptr_eq(next, &woken)) => {
                    None
                }
                Err(Wait::ForOthers) => machines.turns.front().map(|oldest| oldest.stalled_from_us),
                Err(Wait::Until(time_us)) => Some(time_us),
            };
            match until_us {
                Some(until_us) => _ = woken.wait_for(&mut machines, Duration::from_micros(until_us - now_us)),
                None => woken.wait(&mut machines),
            }
            now_us = self.now_us();
        };
        machines.count(class, bytes, now_us - asked_us);
        machines.wake_next();
        let stalled_from_us = now_us + STALLED_AFTER.as_micros() as u64;
        machines.turns.push_back(OpenTurn { ticket, turn, is_transfer, stalled_from_us });
        Some(HeldTurn { scheduler: self, ticket })
    }

    fn publish(&self, plan: CommitPlan) {
        self.depth.store(plan.depth, Ordering::Relaxed);
        self.write_once_bytes.store(plan.write_once_bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// The clock is read under the lock, so that the machines never see it go back.
    fn lock(&self) -> (MutexGuard<'_, Machines>, u64) {
        let machines = self.machines.lock();
        (machines, self.now_us())
    }

    /// Returns the time on the scheduler's clock.
    pub fn now_us(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn writes_go_in_small_pieces_while_large_commits_load_the_disk() {
        let mut machines = Machines::default();
        for _ in 0..100 {
            let bytes = machines.write_piece_bytes(8 << 20, 0);
            let ticket = machines.queue.enqueue(IoClass::SegmentWrite, bytes, Arc::default());
            let turn = machines.queue.begin(ticket, 0).unwrap();
            machines.queue.finish(turn, true, 0);
        }
        (1..=100).for_each(|time_ms| machines.policy.on_commit(400 << 10, 1_000, time_ms * 1_000));
        let pieces = [100_000, 1_000_000].map(|now_us| machines.write_piece_bytes(8 << 20, now_us));
        assert_eq!(pieces, [512 << 10, 4 << 20]);
    }

    #[test]
    fn a_stalled_call_leaves_the_window_to_a_cold_read() {
        let scheduler = Arc::new(Scheduler::new());
        let (bytes, began) = (scheduler.usage().window_bytes, Instant::now());
        let stalled = scheduler.turn(IoClass::Compaction, bytes, true, true);
        let (tell, told) = mpsc::channel();
        for _ in 0..3 {
            let (scheduler, tell) = (Arc::clone(&scheduler), tell.clone());
            std::thread::spawn(move || {
                drop(scheduler.turn(IoClass::ColdRead, bytes, true, true));
                tell.send(began.elapsed())
            });
        }
        for _ in 0..3 {
            let waited = told.recv_timeout(Duration::from_secs(60)).expect("the read waits for the stalled call");
            assert!(waited > STALLED_AFTER / 2, "the window was full");
        }
        let _next = scheduler.turn(IoClass::ColdRead, bytes, true, true);
        drop(stalled);
        assert!(scheduler.turn(IoClass::Scrub, 4 * bytes, true, false).is_none(), "a turn has ended twice");
    }
}
