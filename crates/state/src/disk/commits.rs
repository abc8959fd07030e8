//! Chooses how a node commits, from the durations of its commits (ADR 0007, ADR 0026).
//!
//! No choice here can lose a record: each only trades latency against bandwidth.

/// Up to this size the duration of a commit is the disk's latency; above it, its bandwidth.
pub const SMALL_COMMIT_BYTES: u64 = 128 << 10;

/// A hand-off to another thread and back takes about 60 µs. A reactor commits by itself until that is less than a tenth
/// of a commit; the two limits keep it from changing with each commit.
const HAND_OFF_FROM_US: u64 = 750;
const INLINE_BELOW_US: u64 = 550;

/// Commits that a disk gets at once, if it takes several. More would use up the operations that a network disk allows.
pub const OVERLAPPING_COMMITS_MAX: usize = 2;
/// A choice that prevents its own measurement is tried again after so long.
const RETRY_US: u64 = 10_000_000;

/// The load is judged over periods of this length.
const PERIOD_US: u64 = 100_000;

/// The limits of the size from which writing once pays on a busy disk, and its value before the first round.
const BREAK_EVEN_BYTES_MIN: u64 = 16 << 10;
const BREAK_EVEN_BYTES_MAX: u64 = 256 << 10;
const BREAK_EVEN_BYTES_AT_FIRST: u64 = 32 << 10;

/// The choices for the next commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitPlan {
    /// A reactor may wait for the disk itself.
    pub is_inline: bool,
    /// The number of commits that may be in flight.
    pub depth: usize,
    /// The bytes of a partition in one commit from which they are written once. None while the disk is not busy.
    pub write_once_bytes: Option<u64>,
}

/// See the module.
#[derive(Debug, Default)]
pub struct CommitPolicy {
    /// Moving averages of small commits: of all, of those that began alone, and of those that began beside another.
    latency_us: Option<u64>,
    alone_us: Option<u64>,
    overlapped_us: Option<u64>,
    serial_until_us: u64,
    is_inline: bool,
    period: Period,
    is_busy: bool,
    /// The best recent rate of large commits.
    bytes_per_ms: u64,
    break_even_bytes: Option<u64>,
    last_round_us: u64,
}

#[derive(Debug, Default)]
struct Period {
    began_us: u64,
    /// The time during which a commit or a round was in flight, and the end of the last one.
    busy_us: u64,
    busy_until_us: u64,
    small_bytes: u64,
    large_bytes: u64,
}

impl CommitPolicy {
    /// Notes a commit of the write-ahead log. `is_overlapped`: another one was in flight when it began.
    pub fn on_commit(&mut self, bytes: u64, took_us: u64, is_overlapped: bool, now_us: u64) {
        self.note_load(bytes, took_us, now_us);
        if bytes > SMALL_COMMIT_BYTES {
            let transfer_us = took_us.saturating_sub(self.latency_us.unwrap_or(0)).max(took_us / 2).max(1);
            self.bytes_per_ms = (bytes * 1_000 / transfer_us).max(self.bytes_per_ms - self.bytes_per_ms / 64);
            return;
        }
        let latency_us = average(&mut self.latency_us, took_us);
        self.is_inline = latency_us < if self.is_inline { HAND_OFF_FROM_US } else { INLINE_BELOW_US };
        if !is_overlapped {
            average(&mut self.alone_us, took_us);
        } else if let Some(alone_us) = self.alone_us {
            self.overlapped_us.get_or_insert(alone_us);
            // A disk that takes one commit at a time lets the second wait for half of the first, on average.
            if average(&mut self.overlapped_us, took_us) > alone_us * 7 / 5 {
                (self.overlapped_us, self.serial_until_us) = (None, now_us + RETRY_US);
            }
        }
    }

    /// Notes a round that has written `bytes` to the segments of so many partitions, and synced them.
    ///
    /// The round took longer than the transfer of its bytes. Writing once pays if a partition's part of that time is
    /// shorter than the second transfer of its bytes.
    pub fn on_round(&mut self, bytes: u64, partitions: u64, took_us: u64, now_us: u64) {
        self.note_load(bytes, took_us, now_us);
        self.bytes_per_ms = self.bytes_per_ms.max(bytes * 1_000 / took_us.max(1));
        let lost_bytes = (self.bytes_per_ms * took_us / 1_000).saturating_sub(bytes) / partitions.max(1);
        self.break_even_bytes = Some(self.break_even_bytes(now_us));
        average(&mut self.break_even_bytes, lost_bytes.clamp(BREAK_EVEN_BYTES_MIN, BREAK_EVEN_BYTES_MAX));
        self.last_round_us = now_us;
    }

    /// Returns the choices for the next commits.
    pub fn plan(&self, now_us: u64) -> CommitPlan {
        let overlaps = !self.is_inline && now_us >= self.serial_until_us;
        CommitPlan {
            is_inline: self.is_inline,
            depth: if overlaps { OVERLAPPING_COMMITS_MAX } else { 1 },
            write_once_bytes: self.is_busy.then(|| self.break_even_bytes(now_us)),
        }
    }

    /// Returns the moving average of the latency of small commits.
    pub fn latency_us(&self) -> Option<u64> {
        self.latency_us
    }

    fn break_even_bytes(&self, now_us: u64) -> u64 {
        self.break_even_bytes.filter(|_| now_us < self.last_round_us + RETRY_US).unwrap_or(BREAK_EVEN_BYTES_AT_FIRST)
    }

    /// A disk is busy if it nearly always has a commit, and most bytes come in large ones.
    fn note_load(&mut self, bytes: u64, took_us: u64, now_us: u64) {
        let period = &mut self.period;
        period.busy_us += took_us.min(now_us - period.busy_until_us);
        period.busy_until_us = now_us;
        *(if bytes > SMALL_COMMIT_BYTES { &mut period.large_bytes } else { &mut period.small_bytes }) += bytes;
        let length_us = now_us - period.began_us;
        if length_us >= PERIOD_US {
            let percent_min = if self.is_busy { 50 } else { 70 };
            self.is_busy = period.busy_us * 100 >= length_us * percent_min && period.large_bytes > period.small_bytes;
            *period = Period { began_us: now_us, busy_until_us: now_us, ..Period::default() };
        }
    }
}

/// Updates a moving average and returns it. One stall of the disk counts as no more than four times the average.
fn average(average: &mut Option<u64>, sample: u64) -> u64 {
    *average.insert(average.map_or(sample, |before| (15 * before + sample.min(4 * before + 16)) / 16))
}
