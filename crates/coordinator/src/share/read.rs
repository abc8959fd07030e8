//! Reads the batches that a share partition wants to deliver, and locks their records.

use std::ops::Range;

use bytes::Bytes;
use chronik_log::batch::{self, BatchView};
use chronik_log::{ReadError, ReadRequest};
use chronik_replica::partition::read::FetchError;
use chronik_replica::tier_cache::read::{ReadPurpose, Records, no_records};
use chronik_runtime::clock::{now_ms, steady_ms};
use chronik_runtime::turn::Turns;
use chronik_state::ids::Offset;
use chronik_state::partition::producers::AbortedTransaction;
use chronik_state::share::{Acquired, Acquisition, LogBatch};
use chronik_wire::ErrorCode;

use super::group::LedShare;
use super::session::Session;
use crate::error::CoordinatorError;

/// After this many reads without a deliverable record, as in a large aborted transaction, the fetch checks its deadline.
const EMPTY_READS_MAX: usize = 16;
/// The bytes that one read copies from the log, apart from its last batch.
const READ_BYTES_MAX: usize = 1 << 20;

/// The room that is left in a response.
pub struct Budget {
    pub records: usize,
    pub bytes: usize,
    /// `records` is not exceeded to complete a batch.
    pub is_strict: bool,
    /// The first batch of a response may exceed `bytes` (KIP-74).
    pub is_unused: bool,
}

/// Whole batches of one partition, and the offsets in them that the member has locked.
#[derive(Default)]
pub struct Delivery {
    pub records: Bytes,
    pub acquired: Vec<Acquired>,
}

/// Reads one share partition for one member.
pub(super) struct Reader<'a> {
    pub(super) session: &'a Session<'a>,
    pub(super) led: &'a LedShare,
}

impl Reader<'_> {
    /// Returns the bytes in the log from the first available record on, but at most `bytes_max`.
    pub(super) fn available_bytes(&self, bytes_max: usize) -> usize {
        let Some(wanted) = self.wanted(&Acquisition::new(self.session.id.holder, 1, true)) else { return 0 };
        let end_offset = self.end_offset();
        match self.read(wanted.start..end_offset, bytes_max, true) {
            Ok((read, _)) if read.next_offset >= end_offset => read.bytes.min(bytes_max),
            // The acquisition reports an error.
            _ => bytes_max,
        }
    }

    /// Locks the available records that fit into `budget`.
    pub(super) async fn acquire(&self, budget: &mut Budget, turns: &mut Turns) -> Result<Delivery, CoordinatorError> {
        let mut acquisition = Acquisition::new(self.session.id.holder, budget.records, budget.is_strict);
        let (mut records, mut empty_reads) = (Vec::new(), 0);
        while let Some(wanted) = self.wanted(&acquisition).filter(|_| empty_reads < EMPTY_READS_MAX) {
            let length_before = records.len();
            match self.acquire_range(wanted, &mut acquisition, budget, &mut records) {
                Ok(true) => turns.step().await,
                Err(error) if records.is_empty() && !is_out_of_range(&error) => return Err(error),
                // The next fetch reports the error, or skips the records that retention has just deleted.
                Ok(false) | Err(_) => break,
            }
            empty_reads += usize::from(records.len() == length_before);
        }
        budget.records = budget.records.saturating_sub(acquisition.records());
        Ok(Delivery { records: records.into(), acquired: acquisition.acquired().to_vec() })
    }

    fn wanted(&self, acquisition: &Acquisition) -> Option<Range<Offset>> {
        let Session { manager, settings, .. } = self.session;
        let wanted = self.led.change(manager, |machine| {
            machine.expire_locks(settings, steady_ms());
            machine.wanted(acquisition, settings)
        });
        wanted.filter(|wanted| wanted.start < self.end_offset())
    }

    /// Appends the batches with locked records to `records`. Returns false if no batch could be read.
    fn acquire_range(
        &self,
        wanted: Range<Offset>,
        acquisition: &mut Acquisition,
        budget: &mut Budget,
        records: &mut Vec<u8>,
    ) -> Result<bool, CoordinatorError> {
        let (read, aborted) = self.read_covering(&wanted, budget).map_err(|error| self.failed(error))?;
        let offsets = wanted.start..read.next_offset;
        if offsets.is_empty() || !self.session.is_open() {
            return Ok(false);
        }
        let bytes = read.to_vec().map_err(|_| ErrorCode::KafkaStorageError)?;
        let views: Vec<_> = batch::batches(&bytes).collect::<Result<_, _>>().map_err(|_| ErrorCode::CorruptMessage)?;
        let batches: Vec<_> = views.iter().map(|view| classify(view, &aborted)).collect();
        let Session { manager, settings, .. } = self.session;
        self.led.change(manager, |machine| machine.acquire(acquisition, offsets, &batches, settings, steady_ms()));

        let length_before = records.len();
        if length_before == 0 && batches.iter().all(|batch| acquisition.includes(batch)) {
            *records = bytes;
        } else {
            let included = views.iter().zip(&batches).filter(|(_, batch)| acquisition.includes(batch));
            included.for_each(|(view, _)| records.extend_from_slice(view.bytes()));
        }
        budget.bytes = budget.bytes.saturating_sub(records.len() - length_before);
        budget.is_unused &= records.is_empty();
        Ok(true)
    }

    /// Reads the batches that end within `wanted`, and the batch that reaches beyond it.
    fn read_covering(&self, wanted: &Range<Offset>, budget: &Budget) -> Result<Records, FetchError> {
        let end_offset = self.end_offset();
        let wanted_end = wanted.end.min(end_offset);
        let (mut read, mut aborted) = self.read(wanted.start..wanted_end, budget.bytes.min(READ_BYTES_MAX), false)?;
        if read.next_offset < wanted_end {
            match self.read(read.next_offset..end_offset, 0, true) {
                Ok((last, more))
                    if read.bytes + last.bytes <= budget.bytes || (budget.is_unused && read.bytes == 0) =>
                {
                    read.pieces.extend(last.pieces);
                    (read.bytes, read.next_offset) = (read.bytes + last.bytes, last.next_offset);
                    aborted.extend(more);
                }
                Err(error) if read.bytes == 0 => return Err(error),
                _ => {}
            }
        }
        Ok((read, aborted))
    }

    fn read(&self, offsets: Range<Offset>, max_bytes: usize, at_least_one: bool) -> Result<Records, FetchError> {
        let Range { start: offset, end: end_offset } = offsets;
        let request = ReadRequest { offset, max_bytes, end_offset, at_least_one, now_ms: now_ms() };
        let read =
            self.led.partition.read_records(request, self.session.settings.read_committed, ReadPurpose::Deliver)?;
        // The partition wakes the fetch when tiered records are loaded.
        Ok(read.unwrap_or_else(|| no_records(offset)))
    }

    fn end_offset(&self) -> Offset {
        let partition = &self.led.partition;
        if self.session.settings.read_committed { partition.last_stable_offset() } else { partition.high_watermark() }
    }

    fn failed(&self, error: FetchError) -> CoordinatorError {
        let partition = &self.led.partition;
        if let FetchError::Log(error @ (ReadError::Corrupt { .. } | ReadError::Io { .. })) = &error {
            tracing::error!(partition = %partition.id, "records cannot be read for a share group: {error}");
            if partition.is_replicated() {
                // Clients retry after this error, and another replica may have the records.
                return ErrorCode::KafkaStorageError.into();
            }
        }
        CoordinatorError::Read(error)
    }
}

fn is_out_of_range(error: &CoordinatorError) -> bool {
    matches!(error, CoordinatorError::Read(FetchError::Log(ReadError::OffsetOutOfRange { .. })))
}

/// Transaction markers are delivered as in Kafka: the client acknowledges them as gaps.
fn classify(view: &BatchView<'_>, aborted: &[AbortedTransaction]) -> LogBatch {
    let (base_offset, last_offset) = (view.base_offset(), view.last_offset());
    let mut own = aborted.iter().filter(|aborted| aborted.producer_id == view.producer_id());
    let is_aborted =
        view.is_transactional() && own.any(|own| (own.first_offset..own.last_offset).contains(&last_offset));
    LogBatch { base_offset, last_offset, is_deliverable: view.record_count() > 0 && !is_aborted }
}
