//! Gives the engine the records and the runs of one partition.

use std::cell::Cell;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::Arc;

use chronik_query::{Decoder, Item, Reason, Run, RunError, Source};
use chronik_replica::partition::Partition;
use chronik_state::ids::Offset;

use crate::index::Index;
use crate::reader::{ReadableLog, Reader, upper_bound};

pub(crate) struct PartitionSource<'a> {
    pub(crate) partition: &'a Partition,
    pub(crate) offsets: Range<Offset>,
    pub(crate) is_end_known: bool,
    pub(crate) committed_end: Offset,
    pub(crate) index: &'a Index,
    pub(crate) reader: &'a Reader<'a>,
    /// Returns whether the time of the search is over.
    pub(crate) is_late: &'a dyn Fn() -> bool,
    pub(crate) density: Cell<u64>,
    /// Created after `offsets` were fixed.
    pub(crate) decoder: Option<Box<dyn Decoder + 'a>>,
}

impl Source for PartitionSource<'_> {
    fn offsets(&self) -> Range<i64> {
        self.offsets.clone()
    }

    fn is_end_known(&self) -> bool {
        self.is_end_known
    }

    fn committed_end(&self) -> i64 {
        self.committed_end
    }

    fn read(&self, offsets: Range<i64>, visit: &mut dyn FnMut(Item<'_>) -> ControlFlow<()>) -> Result<(), Reason> {
        self.reader.read(&ReadableLog::new(self.partition, self.offsets.end, &self.density), offsets, visit)
    }

    fn timestamps(&self, offsets: Range<i64>) -> RangeInclusive<i64> {
        // The bound can cost a read of the disk, for each of many partitions.
        let bound = if (self.is_late)() { None } else { self.timestamp_bound(offsets) };
        i64::MIN..=bound.map_or(i64::MAX, upper_bound)
    }

    fn runs(&self) -> Vec<Arc<Run>> {
        self.index.runs(self.partition)
    }

    fn discard(&self, run: &Run, error: &RunError) {
        self.index.discard(self.partition, run, error);
    }

    fn decoder(&self) -> Option<&dyn Decoder> {
        self.decoder.as_deref().or(self.index.decoder())
    }
}

impl PartitionSource<'_> {
    fn timestamp_bound(&self, offsets: Range<Offset>) -> Option<i64> {
        let local_start = self.partition.log.log_start_offset();
        let (mut newest, remote) = (-1, offsets.start..offsets.end.min(local_start));
        if !remote.is_empty() {
            let tiered = self.partition.tiered().filter(|tiered| tiered.log.end_offset() >= remote.end)?;
            let segments =
                tiered.log.segments_from(remote.start).take_while(|segment| segment.id.base_offset < remote.end);
            newest = segments.map(|segment| segment.max_timestamp).max()?;
        }
        if offsets.end > local_start {
            newest = newest.max(self.partition.log.timestamp_bound(offsets.start.max(local_start)..offsets.end)?);
        }
        Some(newest)
    }
}
