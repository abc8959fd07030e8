//! The whole log of a partition: the records on this disk, and those before them in the object store.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_log::batch::batches;
use chronik_log::{Behind, CutError, Lsn, Piece, ReadError, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_runtime::reactor::Position;
use chronik_state::ids::{LeaderEpoch, Offset};
use chronik_state::partition::epochs::{EpochEnd, LeaderEpochs};
use chronik_state::partition::producers::Producers;
use chronik_state::tier::{CatchUp, LocalLog, Retention, SegmentId, Span, TieredLog};
use parking_lot::MutexGuard;

use super::follow::Following;
use super::read::FetchError;
use super::role::Role;
use super::{Aftermath, Partition};
use crate::tier_cache::read::{ReadPurpose, Records};
use crate::tier_cache::{Tiered, Unavailable};

/// The source from which a follower takes its next records.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Leader,
    /// `leader_start` is the start of the leader's disk, or 0 if the follower has not asked.
    Store {
        leader_start: Offset,
    },
    /// The store has failed in this leadership.
    OnlyLeader,
}

impl Source {
    pub(super) fn is_store(self) -> bool {
        matches!(self, Source::Store { .. })
    }
}

/// The result of local retention.
pub(crate) struct LocalDeletion {
    /// The position after which files can be removed.
    pub(crate) lsn: Option<Lsn>,
    /// The end of the expired records that wait for a check of the store.
    pub(crate) unchecked_until: Option<Offset>,
}

impl Partition {
    /// Returns the partition's state in tiered storage, if it has any.
    pub fn tiered(&self) -> Option<Arc<Tiered>> {
        self.used.get()?.tiered.load_full()
    }

    pub(crate) fn set_tiered(&self, tiered: Option<Arc<Tiered>>) {
        if tiered.is_some() || self.tiered().is_some() {
            self.used.get_or_init(Box::default).tiered.store(tiered);
            // The log start offset may have moved.
            self.wake_readers();
        }
    }

    /// Returns an empty log if nothing is tiered.
    pub fn tiered_log(&self) -> Arc<TieredLog> {
        self.tiered().map(|tiered| Arc::clone(&tiered.log)).unwrap_or_default()
    }

    /// Returns the log start offset that clients see.
    pub fn start_offset(&self) -> Offset {
        let local_start = self.log.log_start_offset();
        self.tiered().map_or(local_start, |tiered| tiered.log.readable_from(local_start))
    }

    /// Returns the first local offset that is not in tiered storage.
    pub fn first_untiered_offset(&self) -> Offset {
        self.log.log_start_offset().max(self.tiered_log().end_offset())
    }

    /// Returns the leader epochs from [`Partition::start_offset`] on.
    pub fn epochs(&self) -> Arc<LeaderEpochs> {
        let local = self.log.epochs();
        self.tiered().map(|tiered| Arc::new(tiered.log.epochs_with(&local))).unwrap_or(local)
    }

    /// Returns the end offset of a leader epoch, over local and tiered records.
    pub fn epoch_end_offset(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        match self.tiered() {
            Some(tiered) => self.epochs().end_offset_for(epoch, self.log.log_end_offset().max(tiered.log.end_offset())),
            None => self.log.epoch_end_offset(epoch),
        }
    }

    pub(crate) fn with_local<T>(&self, view: impl FnOnce(LocalLog<'_>) -> T) -> T {
        let log = &self.log;
        let (start_offset, end_offset) = (log.log_start_offset(), log.log_end_offset());
        view(LocalLog { start_offset, end_offset, high_watermark: log.high_watermark(), epochs: &log.epochs() })
    }

    /// Estimates the size and age of the records from `offset` on.
    pub fn behind(&self, offset: Offset) -> Behind {
        let tiered = self.tiered().filter(|_| offset < self.log.log_start_offset());
        let Some(Tiered { log, .. }) = tiered.as_deref() else { return self.log.behind(offset) };
        let spans = || log.segments_from(offset).filter_map(|segment| Span::of(segment).rest_from(offset));
        let bytes = spans().map(|span| span.bytes).sum::<u64>() + self.log.behind(self.first_untiered_offset()).bytes;
        Behind { bytes, since_ms: spans().next().map(|span| span.newest_ms) }
    }

    pub(crate) fn wake_readers(&self) {
        self.waiters.wake_all();
    }

    /// Reads from the disk, or else from the store. Returns `None` while tiered records are being loaded.
    pub fn read_records(
        &self,
        request: ReadRequest,
        read_committed: bool,
        purpose: ReadPurpose,
    ) -> Result<Option<Records>, FetchError> {
        let local = match read_committed {
            true => self.log.read_with_aborted(request),
            false => self.log.read(request).map(|outcome| (outcome, Vec::new())),
        };
        // Before the tiered log is loaded, so that it has all records that local retention has deleted.
        let (offset, local_start) = (request.offset, self.log.log_start_offset());
        let Some(tiered) = self.tiered() else { return local.map(Some).map_err(FetchError::Log) };
        let (log_start_offset, log_end_offset) = (tiered.log.readable_from(local_start), self.log.log_end_offset());
        if offset < log_start_offset {
            return Err(FetchError::Log(ReadError::OffsetOutOfRange { offset, log_start_offset, log_end_offset }));
        }
        // Also if the read has succeeded: local retention may have dropped its aborted transactions meanwhile.
        if offset >= local_start {
            return local.map(Some).map_err(FetchError::Log);
        }
        if offset >= tiered.log.end_offset() {
            // A follower's metadata is behind. On a leader, a recovery has lost the commits of these uploads.
            self.epoch_as_leader().ok_or(FetchError::OffsetNotAvailable)?;
            return self.read_records(ReadRequest { offset: local_start, ..request }, read_committed, purpose);
        }
        let read = tiered.read(request, purpose).map_err(|Unavailable| FetchError::StoreUnavailable)?;
        Ok(read.map(|(outcome, aborted)| (outcome, if read_committed { aborted } else { Vec::new() })))
    }

    /// Applies local retention to `files`, as far as the node has found their records in the store: up to the segment `found`.
    pub(crate) fn delete_local(
        self: &Arc<Self>,
        retention: Retention,
        files: &[Span],
        found: Option<SegmentId>,
    ) -> Option<LocalDeletion> {
        let role = self.role.lock();
        // The bounds of the log must not change under this decision. The next check tries again.
        let tiered = self.tiered().filter(|_| !role.is_at_disk())?;
        let (start_offset, expired_until) =
            self.with_local(|local| (local.start_offset, tiered.log.local_start(retention, local, files, now_ms())));
        let offset = expired_until.min(tiered.log.checked_until(found)).max(start_offset);
        let is_due = offset > start_offset || files.first().is_some_and(|first| first.end_offset <= offset);
        // On a full disk the next check tries again.
        let deleted = is_due.then(|| self.log.delete_before(offset));
        let is_refused = deleted.as_ref().is_some_and(Result::is_err);
        Some(LocalDeletion {
            lsn: deleted.and_then(Result::ok).inspect(|_| self.note_log_start()),
            unchecked_until: (offset < expired_until && !is_refused).then_some(expired_until),
        })
    }

    /// Returns the offset up to which a follower adopts the start of its leader's disk.
    pub(super) fn adopted_start_max(&self) -> Option<Offset> {
        self.settings().tier.map(|_| self.tiered().map_or(0, |tiered| tiered.log.start_offset()))
    }

    /// Returns the offset at which the log of a new leader has to be restarted, if it lacks tiered records.
    pub(super) fn tier_restart(&self) -> Option<Offset> {
        self.tiered().and_then(|tiered| self.with_local(|local| tiered.log.leader_restart(local)))
    }

    /// Makes the log of a new leader continue the tiered records. Returns its new end if it had to be restarted.
    pub(super) fn continue_tier(&self) -> Result<Option<Offset>, CutError> {
        let Some(offset) = self.tier_restart() else { return Ok(None) };
        tracing::warn!(partition = %self.id, offset, "the new leader lacks tiered records: restarting its log after them");
        self.restart_log(offset, Producers::default()).map(|()| Some(offset))
    }

    /// Switches a follower to the store if that has records for it. `leader_start` is from a leader that no longer has them.
    pub(super) fn turn_to_store(&self, following: &mut Following, leader_start: Option<Offset>) -> bool {
        let Some(tiered) = self.tiered().filter(|_| following.source == Source::Leader) else { return false };
        let Some(cache) = tiered.cache.as_ref().filter(|_| !following.follower.mends()) else { return false };
        let retention = self.settings().tier.map(|settings| settings.local).unwrap_or_default();
        let is_behind = self.with_local(|local| {
            let plan = |leader_start| tiered.log.catch_up(retention, local, leader_start, now_ms());
            match leader_start {
                Some(leader_start) => plan(leader_start).is_some(),
                // A follower that may skip segments first asks its leader.
                None => tiered.log.is_far_ahead_of(local) && plan(0) == plan(Offset::MAX),
            }
        });
        if is_behind {
            following.source = Source::Store { leader_start: leader_start.unwrap_or(0) };
            following.follower.on_disconnected();
            cache.catch_up_wanted.notify_one();
        }
        is_behind
    }

    /// Returns the leader epoch of a follower that waits for records from the store.
    pub(crate) fn awaits_store_in(&self) -> Option<LeaderEpoch> {
        let Role::Follower(following) = &*self.role.lock() else { return None };
        following.source.is_store().then(|| following.follower.leader_epoch())
    }

    /// Plans the copy of such a follower.
    pub(crate) fn plan_copy(&self, tiered: &TieredLog, retention: Retention) -> Option<CatchUp> {
        let Role::Follower(following) = &*self.role.lock() else { return None };
        let Source::Store { leader_start } = following.source else { return None };
        self.with_local(|local| tiered.catch_up(retention, local, leader_start, now_ms()))
    }

    /// Returns whether such a follower knows that its leader has deleted its next records.
    pub(crate) fn is_behind_leaders_disk(&self) -> bool {
        let Role::Follower(following) = &*self.role.lock() else { return false };
        matches!(following.source, Source::Store { leader_start } if leader_start > 0)
    }

    /// Drops the log of such a follower. It waits for the disk.
    pub(crate) fn restart_from_store(
        &self,
        epoch: LeaderEpoch,
        offset: Offset,
        producers: Producers,
    ) -> Result<(), Unavailable> {
        let restarted =
            self.while_copying(epoch, |role| self.without_role(role, || self.restart_log(offset, producers)));
        restarted.unwrap_or(Ok(())).map_err(|_| Unavailable)
    }

    /// Appends tiered batches to the log of such a follower. Returns `None` if its role has changed.
    pub(crate) fn append_from_store(
        &self,
        epoch: LeaderEpoch,
        pieces: &[Piece],
    ) -> Result<Option<(Position, Offset)>, Unavailable> {
        let cached =
            pieces.iter().filter_map(|piece| if let Piece::Cached(bytes) = piece { Some(bytes) } else { None });
        let valid: Result<Vec<_>, _> = cached.flat_map(|bytes| batches(bytes)).map(|batch| batch?.verify()).collect();
        let valid = valid.map_err(|_| Unavailable)?;
        if !valid.is_sorted_by(|earlier, later| earlier.last_offset() < later.base_offset()) {
            return Err(Unavailable);
        }
        let appended = self.while_copying(epoch, |role| {
            let (first, end_offset) = (valid.first()?, self.log.log_end_offset());
            // DeleteRecords can leave the start of the partition inside a batch.
            let straddles = self.log.log_start_offset() == end_offset && first.base_offset() < end_offset;
            if straddles {
                self.without_role(role, || self.reset_for_spanning_batch(now_ms())).ok()?;
            }
            (first.base_offset() == end_offset || straddles).then(|| self.append_all(&valid, true, now_ms()).ok())??
        });
        appended.map(|appended| appended.ok_or(Unavailable)).transpose()
    }

    /// Lets such a follower ask its leader for the rest.
    pub(crate) fn end_copy(self: &Arc<Self>, epoch: LeaderEpoch, has_failed: bool) {
        let source = if has_failed { Source::OnlyLeader } else { Source::Leader };
        self.while_copying(epoch, |role| role.still_following().source = source);
        self.finish(Aftermath { wake: true, ready: true, propose: None });
    }

    fn while_copying<T>(&self, epoch: LeaderEpoch, work: impl FnOnce(&mut MutexGuard<'_, Role>) -> T) -> Option<T> {
        let mut role = self.role.lock();
        self.await_disk(&mut role);
        let Role::Follower(following) = &*role else { return None };
        if !following.source.is_store() || following.follower.leader_epoch() != epoch {
            return None;
        }
        let result = work(&mut role);
        role.still_following().follower.on_copied(self.log.log_start_offset(), self.log.log_end_offset());
        self.show(&role);
        self.wake_readers();
        Some(result)
    }

    fn restart_log(&self, offset: Offset, producers: Producers) -> Result<(), CutError> {
        self.log.restart_with(offset, producers)?;
        self.link.get().into_iter().for_each(|link| link.cut_lsn.store(self.log.last_lsn(), Ordering::Release));
        Ok(())
    }
}
