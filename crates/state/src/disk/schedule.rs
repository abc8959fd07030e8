//! Decides which reads and writes go to a node's disk next (ADR 0048).
//!
//! Commits never wait here. All other work shares one [`Window`] of bytes in flight, so a commit finds no more than that in
//! the disk's queue. Waiting requests are ordered by start-time fair queueing: each class advances its own clock by the
//! bytes that it asks for, divided by its weight. A class that waits is therefore served after a bounded number of bytes.

use alloc::collections::BTreeMap;

use super::window::Window;

/// The cost of an operation that moves few bytes: a disk limits operations as well as bytes.
pub const OPERATION_BYTES: u64 = 32 << 10;

/// If all commits meet background work, that pauses so often until one has had the disk to itself. The window would otherwise
/// take its own queue for the disk's latency.
const PROBE_EVERY_US: u64 = 500_000;
const PROBE_US_MAX: u64 = 20_000;

/// The purpose of a read or write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IoClass {
    /// An acknowledgement waits for it.
    Commit,
    /// A replica catches up, or is repaired.
    Replication,
    /// A client reads records that are not in memory.
    ColdRead,
    /// Acknowledged records go to their segments, or the next file of the write-ahead log is prepared.
    SegmentWrite,
    /// Segments are synced, so that the write-ahead log can be reused.
    Checkpoint,
    /// The cleaner rewrites segments.
    Compaction,
    /// The space of deleted segments is freed.
    Release,
    /// A segment is copied to the object store.
    Upload,
    /// A partition is copied to another node.
    Move,
    /// Records are read for the search index, or its files are written.
    Index,
    /// Segments are checked for damage.
    Scrub,
}

impl IoClass {
    /// All classes, in the order of their numbers.
    pub const ALL: [IoClass; 11] = [
        IoClass::Commit,
        IoClass::Replication,
        IoClass::ColdRead,
        IoClass::SegmentWrite,
        IoClass::Checkpoint,
        IoClass::Compaction,
        IoClass::Release,
        IoClass::Upload,
        IoClass::Move,
        IoClass::Index,
        IoClass::Scrub,
    ];

    /// Returns the label of the class in metrics.
    pub fn name(self) -> &'static str {
        match self {
            IoClass::Commit => "commit",
            IoClass::Replication => "replication",
            IoClass::ColdRead => "cold_read",
            IoClass::SegmentWrite => "segment_write",
            IoClass::Checkpoint => "checkpoint",
            IoClass::Compaction => "compaction",
            IoClass::Release => "release",
            IoClass::Upload => "upload",
            IoClass::Move => "move",
            IoClass::Index => "index",
            IoClass::Scrub => "scrub",
        }
    }

    /// Producers wait if segment writes and checkpoints fall behind, and consumers wait for cold reads.
    fn weight(self) -> u64 {
        match self {
            IoClass::Commit | IoClass::Replication => 32,
            IoClass::ColdRead | IoClass::SegmentWrite | IoClass::Checkpoint => 4,
            IoClass::Compaction | IoClass::Release | IoClass::Upload | IoClass::Move => 2,
            IoClass::Index | IoClass::Scrub => 1,
        }
    }
}

/// The place of a request in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket {
    start: u64,
    number: u64,
}

/// The permission to give the disk one request. It takes room in the window until [`DiskScheduler::finish`] gets it back.
#[derive(Debug, PartialEq, Eq)]
#[must_use]
pub struct Turn {
    cost_bytes: u64,
    began_us: u64,
}

/// The reason why a request may not begin yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Wait {
    /// Another request has to begin or end first.
    ForOthers,
    /// The disk is left to commits until this time.
    Until(u64),
}

/// See the module. `W` lets the caller wake the thread of a request.
#[derive(Debug)]
pub struct DiskScheduler<W> {
    window: Window,
    queue: BTreeMap<Ticket, (u64, W)>,
    /// The start of each class's next request, and that of the last request that began.
    class_clocks: [u64; IoClass::ALL.len()],
    clock: u64,
    requests: u64,
    in_flight_bytes: u64,
    paused_until_us: u64,
    probe_until_us: u64,
    next_probe_us: u64,
    last_finished_us: Option<u64>,
}

impl<W> Default for DiskScheduler<W> {
    fn default() -> Self {
        DiskScheduler {
            window: Window::default(),
            queue: BTreeMap::new(),
            class_clocks: Default::default(),
            clock: 0,
            requests: 0,
            in_flight_bytes: 0,
            paused_until_us: 0,
            probe_until_us: 0,
            next_probe_us: 0,
            last_finished_us: None,
        }
    }
}

impl<W> DiskScheduler<W> {
    /// Returns the limit of bytes in flight.
    pub fn window_bytes(&self) -> u64 {
        self.window.bytes()
    }

    /// Returns the size of the next request for a transfer of `bytes`. Two requests fill the window, so that the disk has
    /// the second while it answers the first.
    pub fn piece_bytes(&mut self, bytes: u64) -> u64 {
        let piece_bytes = self.window.bytes() / 2 / OPERATION_BYTES * OPERATION_BYTES;
        if bytes > piece_bytes {
            self.window.note_limiting();
        }
        bytes.min(piece_bytes)
    }

    /// Returns whether a transfer of `bytes` that loses by being cut may go as one request. It may fill the whole window.
    pub fn takes_whole(&mut self, bytes: u64) -> bool {
        2 * self.piece_bytes(bytes) >= bytes
    }

    /// Puts a request in the queue.
    pub fn enqueue(&mut self, class: IoClass, bytes: u64, waiter: W) -> Ticket {
        let cost_bytes = bytes.max(OPERATION_BYTES);
        let class_clock = &mut self.class_clocks[class as usize];
        let ticket = Ticket { start: self.clock.max(*class_clock), number: self.requests };
        *class_clock = ticket.start + cost_bytes / class.weight();
        self.requests += 1;
        self.queue.insert(ticket, (cost_bytes, waiter));
        ticket
    }

    /// Returns whether a new request of `bytes` would begin at once.
    pub fn has_room(&self, bytes: u64, now_us: u64) -> bool {
        self.queue.is_empty() && self.fits(bytes.max(OPERATION_BYTES)) && now_us >= self.resumes_us()
    }

    /// Lets a request begin if it is the first of the queue and fits into the window.
    pub fn begin(&mut self, ticket: Ticket, now_us: u64) -> Result<Turn, Wait> {
        let first = self.queue.first_key_value().filter(|(first, _)| **first == ticket);
        let Some((_, &(cost_bytes, _))) = first else { return Err(Wait::ForOthers) };
        if !self.fits(cost_bytes) {
            self.window.note_limiting();
            return Err(Wait::ForOthers);
        }
        if now_us < self.resumes_us() {
            self.window.note_limiting();
            return Err(Wait::Until(self.resumes_us()));
        }
        self.queue.pop_first();
        self.clock = ticket.start;
        self.in_flight_bytes += cost_bytes;
        Ok(Turn { cost_bytes, began_us: now_us })
    }

    /// Returns the waiter that should call [`DiskScheduler::begin`] again, after another request has begun or ended.
    pub fn next_waiter(&self) -> Option<&W> {
        self.queue.first_key_value().map(|(_, (_, waiter))| waiter)
    }

    /// Ends a turn. The duration of a sync says nothing about the disk's queue, that of a transfer does.
    pub fn finish(&mut self, turn: Turn, is_transfer: bool, now_us: u64) {
        let took_us = now_us - turn.began_us;
        self.in_flight_bytes -= turn.cost_bytes;
        self.last_finished_us = Some(now_us);
        if is_transfer {
            self.window.on_transfer(took_us, now_us);
        }
        self.paused_until_us = self.paused_until_us.max(now_us + self.window.pause_us(took_us));
    }

    /// Steers the window by a small commit that an acknowledgement has waited for.
    pub fn on_commit(&mut self, took_us: u64, now_us: u64) {
        // A disk with a write cache does the work of an earlier write in the flush of this commit.
        const CACHED_FOR_US: u64 = 2_000;
        let is_disturbed = self.is_active_since(now_us.saturating_sub(took_us + CACHED_FOR_US));
        self.window.on_commit(took_us, is_disturbed, now_us);
        if !is_disturbed || now_us >= self.next_probe_us {
            self.next_probe_us = now_us + PROBE_EVERY_US;
            self.probe_until_us = if is_disturbed { now_us + PROBE_US_MAX } else { 0 };
        }
    }

    /// Steers the window by a small write to the page cache. Such a write waits for the file system's journal at times,
    /// and the journal for the disk's queue.
    pub fn on_cached_write(&mut self, took_us: u64, now_us: u64) {
        let is_disturbed = self.is_active_since(now_us.saturating_sub(took_us));
        self.window.on_cached_write(took_us, is_disturbed, now_us);
    }

    /// Notes that producers will soon wait for background work, which then matters more than the latency of commits.
    pub fn hurry(&mut self, now_us: u64) {
        self.window.hurry(now_us);
        self.paused_until_us = 0;
    }

    /// Returns whether a request was in flight at `time_us` or later.
    pub fn is_active_since(&self, time_us: u64) -> bool {
        self.in_flight_bytes > 0 || self.last_finished_us.is_some_and(|last_us| last_us >= time_us)
    }

    fn resumes_us(&self) -> u64 {
        self.paused_until_us.max(self.probe_until_us)
    }

    /// A request that is larger than the window goes alone.
    fn fits(&self, cost_bytes: u64) -> bool {
        self.in_flight_bytes == 0 || self.in_flight_bytes + cost_bytes <= self.window.bytes()
    }
}
