//! Reads a partition, and refuses a reader that asks the wrong replica.
//!
//! Readers see what is below the high watermark of the replica that they read, be it the leader's or a follower's, whose own is
//! never above what is committed (KIP-392).
//!
//! Rules: `ReplicaManager.readFromLog` of Apache Kafka; KIP-101, KIP-320 and KIP-595 for epochs, KIP-74 for sizes.

use chronik_log::{Piece, ReadError, ReadRequest};
use chronik_state::ids::{BrokerId, LeaderEpoch, Offset};
use chronik_state::partition::producers::AbortedTransaction;

use super::Partition;
use super::role::Role;
use crate::tier_cache::read::ReadPurpose;

#[cfg(any(test, feature = "harness"))]
thread_local! {
    /// Counts the reads of partitions on this thread.
    pub static READS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The parameters of a fetch from one partition.
#[derive(Clone, Copy, Debug)]
pub struct FetchParams {
    pub offset: Offset,
    /// The most bytes of this partition.
    pub bytes_max: usize,
    /// The epoch the reader believes in; −1 where it does not say.
    pub current_leader_epoch: LeaderEpoch,
    /// The epoch of the record before `offset`; −1 where it does not say.
    pub last_fetched_epoch: LeaderEpoch,
    /// The reader's protocol knows that followers may be read.
    pub of_any_replica: bool,
    /// Only records below the last stable offset, with their aborted transactions.
    pub read_committed: bool,
    /// Also the batches without records, and none of them changed.
    pub as_stored: bool,
    /// Another replica repairs its log, and gets the stored batches up to the log end: the high watermark may be waiting for it.
    pub is_repair: bool,
}

/// The records and offsets that a fetch from one partition returns, as Kafka's `LogReadResult`.
pub struct FetchedData {
    pub pieces: Vec<Piece>,
    pub bytes: usize,
    /// The offset of the next read of this partition.
    pub next_offset: Offset,
    /// Readers may see more, and a limit of the request keeps it out of this answer.
    pub is_limited: bool,
    /// The records are being loaded from the object store.
    pub is_loading: bool,
    /// The records need the disk, and the read was made within `from_cache_only`.
    pub is_cold: bool,
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
    /// The aborted transactions that overlap the pieces; only for `read_committed`.
    pub aborted: Vec<AbortedTransaction>,
    pub log_start_offset: Offset,
    /// The epoch and end offset at which the reader's log diverges from this one.
    pub diverging: Option<(LeaderEpoch, Offset)>,
    /// The preferred read replica (KIP-392).
    pub preferred: Option<BrokerId>,
}

/// The reason why a fetch from a partition has failed. The Kafka layer maps it to an error code.
#[derive(Debug)]
pub enum FetchError {
    /// The reader's epoch is behind: it must refresh its metadata.
    FencedLeaderEpoch,
    /// The reader knows an epoch that this node does not yet.
    UnknownLeaderEpoch,
    /// This replica does not serve the client, which must refresh its metadata.
    NotLeaderOrFollower,
    /// The replica cannot serve the offset yet, for example a follower that is behind (KAFKA-14255). The client retries.
    OffsetNotAvailable,
    /// Tiered records cannot be read now.
    StoreUnavailable,
    Log(ReadError),
}

impl FetchError {
    /// See [`ReadError::would_block`].
    pub fn would_block(&self) -> bool {
        matches!(self, FetchError::Log(error) if error.would_block())
    }
}

impl Partition {
    /// Compares the epoch that a client believes in with ours (KIP-320).
    pub fn check_epoch(&self, believed: LeaderEpoch) -> Result<(), FetchError> {
        compare_epochs(believed, self.leader_epoch())
    }

    /// May it be read here? True if this node leads.
    fn check_reader(&self, wanted: FetchParams) -> Result<bool, FetchError> {
        let role = self.role.lock();
        compare_epochs(wanted.current_leader_epoch, role.leader_epoch())?;
        match &*role {
            Role::Leader(_) => Ok(true),
            Role::Follower(following) if wanted.of_any_replica && !following.has_ended() => Ok(false),
            Role::Follower(_) | Role::Nobody { .. } => Err(FetchError::NotLeaderOrFollower),
        }
    }

    /// Returns whether this replica, in its current role and epoch, serves the fetch.
    pub fn serves(&self, wanted: FetchParams) -> bool {
        self.check_reader(wanted).is_ok()
    }

    /// Reads whole batches below the high watermark. `must_advance`: the first batch comes even if it is larger than wanted.
    pub fn read(&self, wanted: FetchParams, must_advance: bool, now_ms: i64) -> Result<FetchedData, FetchError> {
        self.read_for(ReadPurpose::Deliver, wanted, wanted.offset, must_advance, now_ms)
    }

    /// As [`Partition::read`], for a waiting reader that counts the bytes from `offset` on.
    pub fn read_on(&self, wanted: FetchParams, offset: Offset, must_advance: bool, now_ms: i64) -> Result<FetchedData, FetchError> {
        self.read_for(ReadPurpose::Count, wanted, offset, must_advance, now_ms)
    }

    fn read_for(&self, purpose: ReadPurpose, wanted: FetchParams, offset: Offset, must_advance: bool, now_ms: i64) -> Result<FetchedData, FetchError> {
        #[cfg(any(test, feature = "harness"))]
        READS.set(READS.get() + 1);
        let leads = self.check_reader(wanted)?;
        // Before the read: a reader must not learn of a high watermark that its records do not go up to.
        let high_watermark = self.high_watermark();
        if (wanted.read_committed && self.rebuilds_transactions()) || self.settings().is_restoring {
            return Err(FetchError::OffsetNotAvailable);
        }
        let last_stable_offset = self.log.last_stable_offset(high_watermark);
        let end_offset = if wanted.read_committed { last_stable_offset } else { high_watermark };
        let end_offset = if wanted.is_repair { self.log.log_end_offset() } else { end_offset };
        let log_start_offset = self.start_offset();
        let diverging = self.divergence(wanted, log_start_offset).map_err(FetchError::Log)?;
        let mut given = FetchedData {
            pieces: Vec::new(),
            bytes: 0,
            next_offset: offset,
            is_limited: false,
            is_loading: false,
            is_cold: false,
            high_watermark,
            last_stable_offset,
            aborted: Vec::new(),
            log_start_offset,
            diverging,
            preferred: None,
        };
        if given.diverging.is_none() {
            let request = ReadRequest {
                offset,
                max_bytes: wanted.bytes_max,
                end_offset,
                at_least_one: must_advance,
                now_ms,
            };
            let read = match wanted.as_stored {
                true => self.read_records(request, wanted.read_committed, purpose),
                false => self.read_with_gaps(request, wanted.read_committed, purpose),
            };
            if read.as_ref().is_err_and(FetchError::would_block) {
                return Ok(FetchedData { is_cold: true, ..given });
            }
            let read = read.map_err(|error| match error {
                FetchError::Log(ReadError::OffsetOutOfRange { offset, log_end_offset, .. }) if !leads && offset > log_end_offset => FetchError::OffsetNotAvailable,
                error => error,
            })?;
            let Some((outcome, aborted)) = read else { return Ok(FetchedData { is_loading: true, ..given }) };
            given.aborted = aborted;
            given.pieces = outcome.pieces;
            given.bytes = outcome.bytes;
            given.next_offset = outcome.next_offset;
            // A reader that must advance and got nothing is at the end of what it may see.
            given.is_limited = given.next_offset < end_offset && (given.bytes > 0 || !must_advance);
        }
        Ok(given)
    }

    /// Where the reader's log leaves this one. Of an epoch that this log knows nothing of that cannot be said, and not before its start:
    /// both are out of range, as in `Partition.readRecords` of Apache Kafka.
    fn divergence(&self, wanted: FetchParams, log_start_offset: Offset) -> Result<Option<(LeaderEpoch, Offset)>, ReadError> {
        if wanted.last_fetched_epoch < 0 {
            return Ok(None);
        }
        let known = self.epoch_end_offset(wanted.last_fetched_epoch).filter(|_| wanted.offset >= log_start_offset);
        let end = known.ok_or_else(|| ReadError::OffsetOutOfRange {
            offset: wanted.offset,
            log_start_offset,
            log_end_offset: self.log.log_end_offset(),
        })?;
        let diverges = end.epoch < wanted.last_fetched_epoch || end.end_offset < wanted.offset;
        Ok(diverges.then_some((end.epoch, end.end_offset)))
    }
}

fn compare_epochs(believed: LeaderEpoch, known: LeaderEpoch) -> Result<(), FetchError> {
    match believed.cmp(&known) {
        _ if believed < 0 => Ok(()),
        std::cmp::Ordering::Less => Err(FetchError::FencedLeaderEpoch),
        std::cmp::Ordering::Equal => Ok(()),
        std::cmp::Ordering::Greater => Err(FetchError::UnknownLeaderEpoch),
    }
}
