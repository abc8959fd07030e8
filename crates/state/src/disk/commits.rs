//! Chooses how a node commits, from the durations of its commits (ADR 0007, ADR 0026).
//!
//! No choice here can lose a record: each only trades latency against bandwidth.

/// Up to this size the duration of a commit is the disk's latency; above it, its bandwidth.
pub const SMALL_COMMIT_BYTES: u64 = 128 << 10;

/// A hand-off to another thread and back takes about 60 µs. A reactor commits by itself until that is less than a tenth
/// of a commit; the two limits keep it from changing with each commit.
const HAND_OFF_FROM_US: u64 = 750;
const INLINE_BELOW_US: u64 = 550;
/// A few late commits are usually the work of a busy host, which delays a hand-off as well. So while most commits are short,
/// their average may reach this multiple of the limits. A stall counts in full there, up to `STALL_US_MAX`.
const STALLS_FACTOR: u64 = 3;
const STALL_US_MAX: u64 = 20_000;

/// Commits that a disk gets at once, if it takes several. More would use up the operations that a network disk allows.
pub const OVERLAPPING_COMMITS_MAX: usize = 2;
/// After so many overlapping commits that ended one after the other, the disk gets one at a time for a while.
const SERIAL_COMMITS: u32 = 64;
const SERIAL_US: u64 = 10_000_000;

/// The load is judged over periods of this length.
const PERIOD_US: u64 = 100_000;
/// A measurement of the bandwidth takes so many periods. The pause between two grows, because a node is slow just after its start.
const MEASURED_PERIODS: u32 = 2;
const MEASURE_PAUSE_US_MIN: u64 = 4_000_000;
const MEASURE_PAUSE_US_MAX: u64 = 60_000_000;

/// The limits of the size from which writing once pays on a busy disk.
const BREAK_EVEN_BYTES_MIN: u64 = 16 << 10;
const BREAK_EVEN_BYTES_MAX: u64 = 1 << 20;
/// A partition's part of a round beside its transfer, until rounds have been measured.
const GUESSED_SYNC_US: u64 = 300;
/// The cost of writing bytes again, with their index, checkpoints and journal, in percent of these bytes.
const SECOND_WRITE_PERCENT: u64 = 125;
/// Without rounds that size cannot be measured, so after this time writing once is tried again.
const BREAK_EVEN_LASTS_US: u64 = 10_000_000;
/// Rounds are judged together, because the bytes of other work cannot be assigned to a single one.
const ROUNDS_US: u64 = 250_000;

/// The beginning of a round.
#[derive(Debug, Clone, Copy)]
pub struct RoundStart {
    began_us: u64,
    transferred_bytes: u64,
}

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
    /// The moving average of small commits, and the end of the last one.
    latency_us: Option<u64>,
    last_commit_us: u64,
    /// The moving share of small commits that exceed the limit for a hand-off, in thousandths.
    long_permille: Option<u64>,
    /// Their moving average with its stalls.
    latency_with_stalls_us: Option<u64>,
    /// Overlapping commits since two last ended so close together that the disk must have worked on both.
    serial_commits: u32,
    serial_until_us: u64,
    is_inline: bool,
    period: Period,
    is_busy: bool,
    transferred_bytes: u64,
    bandwidth: Bandwidth,
    break_even_bytes: Option<u64>,
    break_even_until_us: u64,
    rounds: Rounds,
}

#[derive(Debug, Default)]
struct Period {
    began_us: u64,
    /// The disk's count of bytes at that time.
    transferred_bytes: u64,
    /// The time during which a commit or a round was in flight, and the end of the last one.
    busy_us: u64,
    busy_until_us: u64,
    small_bytes: u64,
    large_bytes: u64,
}

/// The sums of the rounds since the last estimate.
#[derive(Debug, Default)]
struct Rounds {
    took_us: u64,
    moved_bytes: u64,
    partitions: u64,
}

/// The rate of the disk in the second of two busy periods, during which only large batches are written once.
#[derive(Debug, Default)]
struct Bandwidth {
    bytes_per_ms: u64,
    /// The periods of the present measurement.
    periods: u32,
    /// The start of the next measurement, and its distance from the last one.
    next_us: u64,
    pause_us: u64,
}

impl Bandwidth {
    fn is_measuring(&self, now_us: u64) -> bool {
        now_us >= self.next_us
    }

    fn on_period(&mut self, bytes_per_ms: u64, now_us: u64) {
        if !self.is_measuring(now_us) {
            return;
        }
        self.bytes_per_ms = bytes_per_ms;
        self.periods += 1;
        if self.periods == MEASURED_PERIODS {
            self.pause_us = (4 * self.pause_us).clamp(MEASURE_PAUSE_US_MIN, MEASURE_PAUSE_US_MAX);
            (self.periods, self.next_us) = (0, now_us + self.pause_us);
        }
    }
}

impl CommitPolicy {
    /// Notes a commit of the write-ahead log. `is_overlapped`: another one was in flight when it began.
    pub fn on_commit(&mut self, bytes: u64, took_us: u64, is_overlapped: bool, now_us: u64) {
        self.note_load(bytes, took_us, now_us);
        if bytes > SMALL_COMMIT_BYTES {
            return;
        }
        let latency_us = average(&mut self.latency_us, took_us);
        let limit_us = if self.is_inline { HAND_OFF_FROM_US } else { INLINE_BELOW_US };
        let long_permille = plain_average(&mut self.long_permille, if took_us < limit_us { 0 } else { 1_000 });
        let with_stalls_us = plain_average(&mut self.latency_with_stalls_us, took_us.min(STALL_US_MAX));
        self.is_inline = latency_us < limit_us || (long_permille < 500 && with_stalls_us < STALLS_FACTOR * limit_us);
        let gap_us = now_us - core::mem::replace(&mut self.last_commit_us, now_us);
        if is_overlapped {
            self.serial_commits = if gap_us < latency_us / 2 { 0 } else { self.serial_commits + 1 };
            if self.serial_commits >= SERIAL_COMMITS {
                (self.serial_commits, self.serial_until_us) = (0, now_us + SERIAL_US);
            }
        }
    }

    /// Notes bytes that the disk reads or writes, for any purpose.
    pub fn on_transfer(&mut self, bytes: u64) {
        self.transferred_bytes += bytes;
    }

    /// Returns the beginning of a round, for [`CommitPolicy::end_round`].
    pub fn begin_round(&self, now_us: u64) -> RoundStart {
        RoundStart { began_us: now_us, transferred_bytes: self.transferred_bytes }
    }

    /// Notes a round that has written `bytes` to the segments of so many partitions, and synced them.
    ///
    /// In that time the disk has moved fewer bytes than it does for the write-ahead log. Writing once pays if a
    /// partition's part of the difference is less than its bytes, which would otherwise be written again.
    pub fn end_round(&mut self, start: RoundStart, bytes: u64, partitions: u64, now_us: u64) {
        let took_us = now_us - start.began_us;
        self.note_load(bytes, took_us, now_us);
        if self.bandwidth.is_measuring(now_us) {
            self.rounds = Rounds::default();
            return;
        }
        let moved_bytes = (self.transferred_bytes - start.transferred_bytes).max(bytes);
        // Such a round has mostly waited for other work.
        if bytes < moved_bytes * 3 / 4 {
            return;
        }
        let rounds = &mut self.rounds;
        rounds.took_us += took_us;
        rounds.moved_bytes += moved_bytes;
        rounds.partitions += partitions;
        if rounds.took_us >= ROUNDS_US {
            let Rounds { took_us, moved_bytes, partitions } = core::mem::take(rounds);
            let lost_bytes = (self.bandwidth.bytes_per_ms * took_us / 1_000).saturating_sub(moved_bytes);
            // An estimate above the size of the batches ends the rounds that would correct it. So one stall must not lead there,
            // nor may rounds that pay: with large batches, a small error of the bandwidth exceeds the cost of a sync.
            let before_bytes = self.break_even_bytes(now_us);
            let has_paid = lost_bytes * 100 <= moved_bytes * SECOND_WRITE_PERCENT;
            let bytes_max = if has_paid { before_bytes.max(self.guessed_bytes()) } else { 2 * before_bytes };
            self.break_even_bytes = Some((3 * before_bytes + (lost_bytes / partitions.max(1)).min(bytes_max)) / 4);
            self.break_even_until_us = now_us + BREAK_EVEN_LASTS_US;
        }
    }

    /// Returns the choices for the next commits.
    pub fn plan(&self, now_us: u64) -> CommitPlan {
        let overlaps = !self.is_inline && now_us >= self.serial_until_us;
        CommitPlan {
            is_inline: self.is_inline,
            depth: if overlaps { OVERLAPPING_COMMITS_MAX } else { 1 },
            write_once_bytes: self.is_busy.then(|| match self.bandwidth.is_measuring(now_us) {
                true => BREAK_EVEN_BYTES_MAX,
                false => self.break_even_bytes(now_us),
            }),
        }
    }

    /// Returns the moving average of the latency of small commits.
    pub fn latency_us(&self) -> Option<u64> {
        self.latency_us
    }

    fn break_even_bytes(&self, now_us: u64) -> u64 {
        let bytes = self.break_even_bytes.filter(|_| now_us < self.break_even_until_us).unwrap_or(self.guessed_bytes());
        bytes.clamp(BREAK_EVEN_BYTES_MIN, BREAK_EVEN_BYTES_MAX)
    }

    fn guessed_bytes(&self) -> u64 {
        self.bandwidth.bytes_per_ms * GUESSED_SYNC_US / 1_000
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
            self.is_busy = period.large_bytes > period.small_bytes && period.busy_us * 100 >= length_us * percent_min;
            let transferred_bytes = self.transferred_bytes;
            if self.is_busy {
                self.bandwidth.on_period((transferred_bytes - period.transferred_bytes) * 1_000 / length_us, now_us);
            }
            *period = Period { began_us: now_us, transferred_bytes, busy_until_us: now_us, ..Period::default() };
        }
    }
}

/// Updates a moving average and returns it. One stall of the disk counts as no more than four times the average.
fn average(average: &mut Option<u64>, sample: u64) -> u64 {
    plain_average(average, average.map_or(sample, |before| sample.min(4 * before + 16)))
}

fn plain_average(average: &mut Option<u64>, sample: u64) -> u64 {
    *average.insert(average.map_or(sample, |before| (15 * before + sample) / 16))
}
