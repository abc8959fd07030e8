//! Carries out the decisions of the [`Copier`] of one mirror partition.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chronik_log::records::OwnedBatch;
use chronik_replica::partition::Partition;
use chronik_replica::partition::append::ProduceError;
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_runtime::reactor::Position;
use chronik_state::ids::{LeaderEpoch, Offset, TimestampMs};
use chronik_state::link::{
    Copier, Fetched, LocalLog, Mirror, MirrorPartition, Plan, Report, Source, Step, Write, missing_head,
};
use chronik_state::metadata::Image;
use chronik_state::partition::epochs::EpochEnd;
use chronik_state::stores::CatchUp;
use chronik_wire::links::{Cause, Trouble};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::batches::Batches;
use crate::link::Link;
use crate::observation::{Observation, trouble};

/// A partition with more bytes that its followers or its disk have not confirmed is not fetched.
const UNCOMMITTED_BYTES_MAX: usize = 48 << 20;
/// An append of so many bytes to a partition that is still behind goes to its segment only.
const CATCH_UP_BYTES: usize = 256 << 10;
const PAUSE_MIN: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The copy of one partition, in one leader epoch.
pub(crate) struct PartitionCopy {
    pub(crate) partition: Arc<Partition>,
    pub(crate) source: Source,
    /// See [`Source::has_derived_id`].
    pub(crate) has_derived_id: bool,
    /// The first bytes of the last batch that is known to be of the copied topic. In all formats they have its offset and checksum.
    pub(crate) confirmed_batch: Cell<Option<[u8; 21]>>,
    /// The source's log start in the last answer that is known to be of the copied topic; `None` after a failure.
    pub(crate) confirmed_start: Cell<Option<Offset>>,
    pub(crate) observation: Arc<Mutex<Observation>>,
    /// The id and the epoch of the source's leader. Only the fetcher of that broker works on the copy.
    pub(crate) source_leader: Cell<Option<(i32, LeaderEpoch)>>,
    /// The offsets in the source's last answer.
    pub(crate) source_offsets: Cell<Option<SourceOffsets>>,
    copier: RefCell<Copier>,
    /// The end and the size of each append that is not committed.
    uncommitted: RefCell<VecDeque<(Offset, usize)>>,
    /// After a failure: the time of the next attempt, and the pause before it.
    retry: Cell<Option<(Instant, Duration)>>,
}

/// The bounds of a source partition.
#[derive(Clone, Copy)]
pub(crate) struct SourceOffsets {
    pub(crate) log_start_offset: Offset,
    pub(crate) last_stable_offset: Offset,
    pub(crate) high_watermark: Offset,
}

/// A request for one partition, and the state in which it was made.
#[derive(Clone, Copy)]
pub(crate) struct Asked {
    pub(crate) step: Step,
    pub(crate) source_epoch: LeaderEpoch,
    log_end_offset: Offset,
    requested_ms: TimestampMs,
}

impl PartitionCopy {
    pub(crate) fn new(partition: Arc<Partition>, leader_epoch: LeaderEpoch, mirror: &Mirror) -> PartitionCopy {
        PartitionCopy {
            partition,
            source: mirror.source.clone(),
            has_derived_id: mirror.source.has_derived_id(),
            confirmed_batch: Cell::default(),
            confirmed_start: Cell::default(),
            observation: Arc::new(Mutex::new(Observation {
                leader_epoch,
                began_ms: steady_ms(),
                ..Observation::default()
            })),
            source_leader: Cell::default(),
            source_offsets: Cell::default(),
            copier: RefCell::new(Copier::new(leader_epoch)),
            uncommitted: RefCell::default(),
            retry: Cell::default(),
        }
    }

    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        self.copier.borrow().leader_epoch()
    }

    /// Returns the next request to the source's leader; `None` while the partition has to wait.
    pub(crate) fn next(
        &self,
        image: &Image,
        source_epoch: LeaderEpoch,
        (now, requested_ms): (Instant, TimestampMs),
    ) -> Option<Asked> {
        let (log, mut uncommitted) = (self.log(), self.uncommitted.borrow_mut());
        while uncommitted.pop_front_if(|(end, _)| *end <= log.high_watermark).is_some() {}
        let is_full = uncommitted.iter().map(|(_, bytes)| bytes).sum::<usize>() > UNCOMMITTED_BYTES_MAX;
        if is_full || self.retry.get().is_some_and(|(due, _)| now < due) {
            return None;
        }
        let step = self.copier.borrow_mut().step(self.stored(image), log, source_epoch);
        if !matches!(step, Step::Fetch(_)) {
            self.observation.lock().checked_epoch = None;
        }
        Some(Asked { step, source_epoch, log_end_offset: log.end_offset, requested_ms })
    }

    /// Returns whether the answer to a request still applies: the mirror copies, and neither side has changed meanwhile.
    pub(crate) fn expects(&self, image: &Image, asked: Asked) -> bool {
        self.source_leader.get().is_some_and(|(_, epoch)| epoch == asked.source_epoch)
            && self.partition.log.log_end_offset() == asked.log_end_offset
            && image.links().mirror(self.partition.id.topic).is_some_and(|mirror| mirror.phase.copies())
            && self.stored(image).diverged_at.is_none()
    }

    /// Returns whether the last copied batch had no leader epoch, as in the message formats 0 and 1.
    pub(crate) fn lacks_epoch(&self, image: &Image) -> bool {
        let log = self.log();
        self.stored(image).last_mark(log.end_offset, log.last_epoch).is_some_and(|mark| mark.source_epoch < 0)
    }

    /// See [`MirrorPartition::is_doubted`].
    pub(crate) fn is_doubted(&self, image: &Image) -> bool {
        self.stored(image).is_doubted
    }

    /// Returns whether the copy has taken nothing from its source since it has followed that to a restored topic.
    pub(crate) fn has_only_saved_records(&self, image: &Image) -> bool {
        self.stored(image).marks.iter().all(|mark| !mark.has_batches)
    }

    /// Returns whether compaction may have left gaps at the source where the copy has records.
    pub(crate) fn may_be_compacted(&self, image: &Image) -> bool {
        let was_compacted = image.links().mirror(self.partition.id.topic).is_some_and(|mirror| mirror.was_compacted);
        was_compacted || self.partition.settings().compact
    }

    /// Returns the report of a divergence, if the answer shows one.
    pub(crate) fn on_epoch_end(&self, image: &Image, asked: Asked, end: Option<EpochEnd>) -> Option<Report> {
        let offset = self.copier.borrow_mut().on_epoch_end(self.stored(image), self.log(), asked.source_epoch, end)?;
        Some(self.diverged(image, offset))
    }

    pub(crate) fn diverged(&self, image: &Image, offset: Offset) -> Report {
        self.pause();
        let partition = self.copier.borrow_mut().diverged(self.stored(image), offset);
        self.report(partition)
    }

    pub(crate) fn on_start(&self, start_offset: Offset) {
        self.copier.borrow_mut().on_start(start_offset);
    }

    pub(crate) fn on_out_of_range(&self) {
        self.copier.borrow_mut().on_out_of_range();
    }

    pub(crate) fn on_disconnect(&self) {
        self.confirmed_start.set(None);
        self.confirmed_batch.set(None);
        self.copier.borrow_mut().on_disconnect();
        self.observation.lock().checked_epoch = None;
    }

    /// Notes a failure, and delays the next request.
    pub(crate) fn fail(&self, failure: Trouble) {
        self.confirmed_start.set(None);
        self.confirmed_batch.set(None);
        self.pause();
        self.observation.lock().failure = Some(failure);
    }

    /// Returns the offset before which the source has deleted records that the mirror still has.
    pub(crate) fn deletion(&self, image: &Image) -> Option<Offset> {
        Copier::deletion(self.stored(image), self.log(), self.source_offsets.get()?.log_start_offset)
    }

    /// Takes a response to a fetch. Returns the report that has to be committed before the same call can append.
    pub(crate) fn on_fetched(&self, link: &Link, image: &Image, asked: Asked, batches: &Batches<'_>) -> Option<Report> {
        let (Step::Fetch(offset), Some(offsets)) = (asked.step, self.source_offsets.get()) else { return None };
        let (settings, stored, now_ms) = (self.partition.settings(), self.stored(image), now_ms());
        let fetched = Fetched {
            offset,
            source_epoch: asked.source_epoch,
            requested_ms: asked.requested_ms,
            log_start_offset: offsets.log_start_offset,
            last_stable_offset: Some(offsets.last_stable_offset)
                .filter(|end| *end >= 0)
                .unwrap_or(offsets.high_watermark),
            high_watermark: offsets.high_watermark,
            batches: &batches.described,
            expiry: batches.expiry,
        };
        let tombstones_ms = settings.compact.then_some(settings.compaction.delete_retention_ms);
        self.copier.borrow_mut().on_level(image.chronik_version());
        let plan = self.copier.borrow_mut().on_fetched(stored, self.log(), fetched, tombstones_ms, now_ms);
        let unreadable = |detail: &dyn std::fmt::Display| trouble(Cause::Unreadable, detail);
        let (mut report, mut failure) = (None, batches.fault.as_ref().map(|fault| unreadable(fault)));
        // A refused copy keeps fetching: it frees its bytes only by following the source's log start.
        let has_more = !batches.described.is_empty() || offset < offsets.last_stable_offset;
        let refusal = if has_more { link.team_refusal(image, self.partition.id.topic) } else { None };
        match plan {
            Plan::Commit(partition) => report = Some(self.report(partition)),
            Plan::Append(_) if refusal.is_some() => {}
            // The same request would get the same answer at once.
            Plan::Append(writes) if writes.is_empty() && batches.has_bytes => self.pause(),
            Plan::Append(writes) => failure = self.append(link, batches, &writes, offsets).err().or(failure),
            Plan::AwaitCommit => self.pause(),
            Plan::Impossible(offset) => {
                failure = Some(unreadable(&format_args!("the source skips to offset {offset}, which no log reaches")))
            }
        }
        let failure = failure.or(refusal);
        match failure {
            Some(_) => self.pause(),
            None => _ = self.retry.replace(self.retry.get().filter(|(due, _)| *due > Instant::now())),
        }
        let (copier, mut observation) = (self.copier.borrow(), self.observation.lock());
        let stable = offsets.last_stable_offset;
        let is_held = (0..offsets.high_watermark).contains(&stable) && self.partition.log.log_end_offset() >= stable;
        let held = observation.held.filter(|(offset, _)| *offset == stable).unwrap_or((stable, steady_ms()));
        (observation.held, observation.failure) = (is_held.then_some(held), failure);
        observation.missing_head = missing_head(self.partition.start_offset(), offsets.log_start_offset);
        observation.source_end = Some((offsets.high_watermark, steady_ms()));
        (observation.reached_ms, observation.checked_epoch) = (copier.reached_ms(stored), copier.checked_epoch());
        report
    }

    fn append(
        &self,
        link: &Link,
        batches: &Batches<'_>,
        writes: &[Write],
        offsets: SourceOffsets,
    ) -> Result<(), Trouble> {
        let (epoch, unpacked_bytes_max) = (self.leader_epoch(), self.partition.settings().max_unpacked_bytes);
        let is_behind = batches.described.last().is_some_and(|last| last.offsets.end < offsets.last_stable_offset);
        let catches_up = is_behind && batches.bytes() >= CATCH_UP_BYTES;
        let (mut position, mut bytes) = (None::<Position>, 0);
        let mut append = |batch: OwnedBatch| {
            self.check_space(&batch, if is_behind { CatchUp::Spare } else { CatchUp::Ending })?;
            let appended = self.partition.append_mirrored(batch.as_valid(), catches_up).map_err(refused)?;
            position = Some(position.map_or(appended, |before| before.and(appended)));
            bytes += batch.bytes().len();
            Ok(())
        };
        let result = writes.iter().try_for_each(|write| match write {
            Write::Filler(offsets) => batches.fillers(offsets.clone(), epoch).try_for_each(&mut append),
            Write::Batch { index, start_offset } => {
                let stored = batches.stored(*index, *start_offset, epoch, unpacked_bytes_max);
                append(stored.map_err(|why| trouble(Cause::Unreadable, why))?)
            }
        });
        if let Some(position) = position {
            let end_offset = self.partition.log.log_end_offset();
            link.appender.confirm_at(position, &self.partition, end_offset);
            self.uncommitted.borrow_mut().push_back((end_offset, bytes));
            link.progress().copied_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        }
        result
    }

    /// A copy can come faster than the node looks at its disk, so it keeps the margin of a replica that catches up (ADR 0125).
    fn check_space(&self, batch: &OwnedBatch, catch_up: CatchUp) -> Result<(), Trouble> {
        self.partition.log.expect_catch_up(batch.bytes().len() as u64);
        if !self.partition.log.lacks_catch_up_space(catch_up) {
            return Ok(());
        }
        let detail = "the disk of the mirror's leader is full or nearly so, and the backlog waits for free space there";
        Err(trouble(Cause::Refused, detail))
    }

    pub(crate) fn pause(&self) {
        let pause = self.retry.get().map_or(PAUSE_MIN, |(_, pause)| (2 * pause).min(PAUSE_MAX));
        self.retry.set(Some((Instant::now() + pause, pause)));
    }

    fn report(&self, partition: MirrorPartition) -> Report {
        Report { log: self.partition.id, leader_epoch: self.leader_epoch(), partition }
    }

    fn stored<'a>(&self, image: &'a Image) -> &'a MirrorPartition {
        image.links().partition(self.partition.id)
    }

    fn log(&self) -> LocalLog {
        let (start_offset, end_offset) = (self.partition.start_offset(), self.partition.log.log_end_offset());
        let last_epoch = self.partition.log.epoch_at(end_offset - 1);
        LocalLog { start_offset, end_offset, high_watermark: self.partition.high_watermark(), last_epoch }
    }
}

fn refused(error: ProduceError) -> Trouble {
    match error {
        // The next leader goes on, so this is shown only if it lasts.
        ProduceError::NotLeader => trouble(Cause::Unreachable, "the leader of the mirror is changing"),
        error => trouble(Cause::Refused, format_args!("this cluster cannot append the records: {error}")),
    }
}
