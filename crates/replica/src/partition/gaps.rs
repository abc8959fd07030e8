//! Reads for consumers, which get gaps where the log has batches without records (ADR 0043).
//!
//! kafka-go misreads an empty batch inside a response, and KafkaJS never gets past a response without records.
//!
//! ```text
//!  log        [0 1] [2 … 6 empty] [7 empty] [8] [9 … 12 empty]
//!  fetch 0    [0 1]                         [8 … 12]
//!  fetch 3                                  [8 … 12]
//!  fetch 10                                 [8 … 12]             so that the position reaches the end
//! ```

use std::io;

use chronik_log::records::filler;
use chronik_log::{NonEmptyBatches, Piece, ReadError, ReadOutcome, ReadRequest};
use chronik_state::ids::Offset;
use chronik_state::partition::stream::BatchBounds;

use super::Partition;
use super::read::FetchError;
use crate::tier_cache::read::{ReadPurpose, Records, no_records};

/// A run of empty batches is searched for its end in steps of this size.
const SKIP_BYTES: usize = 32 << 10;
/// The last batch with records is searched among so many batches before the fetch offset.
const STEPS_BACK_MAX: usize = 1024;

/// The end of a run of empty batches.
enum RunEnd {
    /// A batch with records begins at this offset.
    Records(Offset),
    /// The readable log ends before this offset.
    Log(Offset),
    Loading,
}

impl Partition {
    /// As [`Partition::read_records`], without empty batches. The first batch may begin after `request.offset`.
    pub(super) fn read_with_gaps(
        &self,
        request: ReadRequest,
        read_committed: bool,
        purpose: ReadPurpose,
    ) -> Result<Option<Records>, FetchError> {
        match self.read_records(request, read_committed, purpose)? {
            Some(read) if read.0.may_have_empty_batches() => self.leave_gaps(read, request, read_committed, purpose),
            read => Ok(read),
        }
    }

    #[cold]
    fn leave_gaps(
        &self,
        (mut outcome, mut aborted): Records,
        request: ReadRequest,
        read_committed: bool,
        purpose: ReadPurpose,
    ) -> Result<Option<Records>, FetchError> {
        // Repeats only if compaction empties the batch that the search has found.
        while outcome.bytes > 0 {
            let mut kept = self.non_empty(&outcome)?;
            if kept.offsets().is_some() {
                if outcome.next_offset >= request.end_offset {
                    self.extend(&mut kept, outcome.next_offset)?;
                }
                return Ok(Some((kept.into_outcome(request.offset), aborted)));
            }
            let offset = match self.end_of_run(outcome.next_offset, request)? {
                RunEnd::Records(offset) => offset,
                RunEnd::Loading => return Ok(None),
                RunEnd::Log(end_offset) => {
                    let start = kept.read_base_offset().unwrap_or(request.offset);
                    return self.cover_end(start, end_offset, request);
                }
            };
            let Some(read) = self.read_records(ReadRequest { offset, ..request }, read_committed, purpose)? else {
                return Ok(None);
            };
            (outcome, aborted) = read;
        }
        Ok(Some(no_records(request.offset)))
    }

    fn end_of_run(&self, mut offset: Offset, request: ReadRequest) -> Result<RunEnd, FetchError> {
        while offset < request.end_offset {
            let step = ReadRequest { offset, max_bytes: SKIP_BYTES, at_least_one: true, ..request };
            let Some((outcome, _)) = self.read_records(step, false, ReadPurpose::Count)? else {
                return Ok(RunEnd::Loading);
            };
            match self.non_empty(&outcome)?.offsets() {
                Some(offsets) => return Ok(RunEnd::Records(offsets.start.max(offset))),
                None if outcome.bytes == 0 => break,
                None => offset = outcome.next_offset,
            }
        }
        Ok(RunEnd::Log(offset))
    }

    /// Answers a fetch within the empty batches from `start` to the end of the log with the batch before them, whose
    /// records clients skip. An empty batch alone would send kafka-go back to offset 1.
    fn cover_end(
        &self,
        mut start: Offset,
        end_offset: Offset,
        request: ReadRequest,
    ) -> Result<Option<Records>, FetchError> {
        let mut covering = None;
        for _ in 0..STEPS_BACK_MAX {
            let one = ReadRequest { offset: start - 1, max_bytes: 0, end_offset: start, at_least_one: true, ..request };
            let mut kept = match self.read_records(one, false, ReadPurpose::Count) {
                Ok(Some((outcome, _))) => self.non_empty(&outcome)?,
                Ok(None) => return Ok(None),
                Err(error) if error.would_block() => return Err(error),
                // The log begins here, or has a fault that concerns no record of this fetch.
                Err(_) => break,
            };
            match kept.read_base_offset() {
                Some(base_offset) if kept.offsets().is_none() => start = base_offset,
                _ => {
                    let fits = self.extend(&mut kept, end_offset)?;
                    covering = fits.then(|| kept.into_outcome(request.offset));
                    break;
                }
            }
        }
        let outcome = covering.unwrap_or_else(|| self.empty_batch(request.offset, end_offset));
        let fits = request.at_least_one || outcome.bytes <= request.max_bytes;
        Ok(Some(if fits { (outcome, Vec::new()) } else { no_records(request.offset) }))
    }

    /// Returns one batch without records, as Kafka keeps one at the end of a compacted log.
    fn empty_batch(&self, base_offset: Offset, end_offset: Offset) -> ReadOutcome {
        let last_offset = (end_offset - 1).min(base_offset.saturating_add(i32::MAX.into()));
        let epoch = self.epochs().epoch_at(last_offset).unwrap_or(-1);
        let bytes = filler(BatchBounds { base_offset, last_offset, epoch }).bytes().to_vec();
        ReadOutcome { bytes: bytes.len(), pieces: vec![Piece::Copied(bytes.into())], next_offset: last_offset + 1 }
    }

    fn extend(&self, kept: &mut NonEmptyBatches, end_offset: Offset) -> Result<bool, FetchError> {
        kept.extend_to(end_offset, self.epochs().epoch_at(end_offset - 1)).map_err(|error| self.unreadable(error))
    }

    fn non_empty(&self, outcome: &ReadOutcome) -> Result<NonEmptyBatches, FetchError> {
        outcome.non_empty_batches().map_err(|error| self.unreadable(error))
    }

    fn unreadable(&self, source: io::Error) -> FetchError {
        FetchError::Log(ReadError::Io { path: self.log.directory(), source })
    }
}
