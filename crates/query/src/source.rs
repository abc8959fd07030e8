//! The interface through which a search gets the records and the index of a partition.

use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use crate::record::{Batch, Decoder};
use crate::run::{Run, RunError};

/// A partition that the caller of a search may read.
pub trait Source {
    /// Returns the offsets from the start of the log to its last stable offset. A search asks once.
    fn offsets(&self) -> Range<i64>;

    /// Returns false if further records may be committed, as on a leader that may have been replaced. A search up to the end
    /// of the log then reports the offsets after [`Source::offsets`] as unavailable.
    fn is_end_known(&self) -> bool {
        true
    }

    /// Returns the end of the records that were committed when the search began. An open transaction withholds those after
    /// [`Source::offsets`], and a search up to the end of the log reports them.
    fn committed_end(&self) -> i64 {
        0
    }

    /// Visits the batches that overlap `offsets`, in order, until `visit` breaks. It leaves out control batches and
    /// aborted ones.
    ///
    /// # Errors
    ///
    /// No further batch can be read. The rest of the partition is reported as missing for this reason.
    fn read(&self, offsets: Range<i64>, visit: &mut dyn FnMut(Item<'_>) -> ControlFlow<()>) -> Result<(), Reason>;

    /// Returns bounds for the timestamps of the records at `offsets`, without reading them. They may be too wide. With
    /// an upper bound, a search for the newest hits ends without reading the older records.
    fn timestamps(&self, offsets: Range<i64>) -> RangeInclusive<i64> {
        let _ = offsets;
        i64::MIN..=i64::MAX
    }

    /// Returns the runs whose last leader epoch the log confirms, in any order. They may leave gaps.
    fn runs(&self) -> Vec<Arc<Run>> {
        Vec::new()
    }

    /// Reports a run that cannot be used. The search reads its records instead.
    fn discard(&self, run: &Run, error: &RunError) {
        let _ = (run, error);
    }

    /// Returns the decoder for values with a schema.
    fn decoder(&self) -> Option<&dyn Decoder> {
        None
    }
}

/// The content of a partition at some offsets.
#[derive(Debug)]
pub enum Item<'a> {
    /// Records.
    Batch(Batch<'a>),
    /// Offsets that cannot be read, while those after them can.
    Unreadable(Range<i64>, Reason),
}

/// Why an answer does not cover some offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reason {
    /// The search ran out of time or of bytes from the object store.
    Budget,
    /// The partition has no leader, or its leader or the object store did not answer.
    Unavailable,
    /// The offsets were asked for, but are beyond the last stable offset.
    NotStable,
    /// The stored batches are damaged.
    Damaged,
    /// A batch, or a value to which a pattern applies, exceeds its [limit](crate::limits); or one record needs more than the budget.
    TooLarge,
    /// A key or value cannot be decoded: its schema is not available, or does not fit.
    SchemaUnavailable,
    /// The records belong to an open transaction, or follow one. It may stay open for long, so the cursor does not wait.
    OpenTransaction,
}

impl Reason {
    /// All reasons.
    pub const ALL: [Self; 7] = [
        Self::Budget,
        Self::Unavailable,
        Self::NotStable,
        Self::Damaged,
        Self::TooLarge,
        Self::SchemaUnavailable,
        Self::OpenTransaction,
    ];

    /// Whether the cursor of the answer tries the offsets again. Otherwise a client that follows cursors would not end.
    pub fn is_retried(self) -> bool {
        matches!(self, Self::Budget | Self::Unavailable | Self::NotStable)
    }

    /// Returns the name for JSON and for the label of a metric.
    pub fn name(self) -> &'static str {
        match self {
            Self::Budget => "budget",
            Self::Unavailable => "unavailable",
            Self::NotStable => "not_stable",
            Self::Damaged => "damaged",
            Self::TooLarge => "too_large",
            Self::SchemaUnavailable => "schema_unavailable",
            Self::OpenTransaction => "open_transaction",
        }
    }
}
