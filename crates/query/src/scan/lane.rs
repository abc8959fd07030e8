//! Moves through the offsets of one piece: block by block where a run covers them, and in growing windows elsewhere.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use crate::cursor::Piece;
use crate::hit::{Mark, Order, PartitionId};
use crate::offsets;
use crate::record::Decoder;
use crate::run::{Block, BlockSet, PAGE_BLOCKS, Run, RunError, RunOwner};
use crate::source::{Reason, Source};

/// The offsets of the first read without an index. It is small, because the newest hits are often there.
pub(super) const FIRST_WINDOW: i64 = 16;
/// Windows grow and shrink towards this size.
const WINDOW_BYTES: u64 = 1 << 20;
/// Beyond this many missing ranges of a lane, a range that is not retried takes in the next one and the gap to it.
const MISSING_RANGES_MAX: usize = 1000;

pub(super) struct Lane<'a> {
    pub(super) number: usize,
    pub(super) partition: &'a PartitionId,
    /// The position of the partition in the order of all.
    pub(super) partition_rank: usize,
    pub(super) source: &'a dyn Source,
    pub(super) piece: Piece,
    pub(super) request_after: Option<Mark>,
    /// Whether an earlier page has counted the hits.
    pub(super) is_counted: bool,
    /// No hit has a timestamp outside these.
    pub(super) timestamps: RangeInclusive<i64>,
    /// In order, and without overlaps.
    pub(super) runs: Vec<Arc<Run>>,
    pub(super) selection: Option<Selection>,
    /// The offsets that the lane has not reached.
    pub(super) remaining: Range<i64>,
    pub(super) window: i64,
    pub(super) missing: Vec<(Range<i64>, Reason)>,
}

/// The blocks of a run that may have hits and have not been reached.
pub(super) struct Selection {
    run: Arc<Run>,
    blocks: BlockSet,
    /// The page that was read last, with its number.
    page: Option<(u32, Vec<Block>)>,
}

/// The next offsets of a lane.
pub(super) struct Step {
    pub(super) offsets: Range<i64>,
    pub(super) timestamps: RangeInclusive<i64>,
    pub(super) work: Work,
}

pub(super) enum Work {
    /// Ask the run for its blocks.
    Select(Arc<Run>),
    Block,
    Unindexed,
}

impl Step {
    /// No record of the step comes before this mark in the order of the answer.
    pub(super) fn first_mark(&self, order: Order) -> Mark {
        self.mark(order == Order::Newest)
    }

    pub(super) fn last_mark(&self, order: Order) -> Mark {
        self.mark(order == Order::Oldest)
    }

    fn mark(&self, is_highest: bool) -> Mark {
        match is_highest {
            true => Mark { timestamp: *self.timestamps.end(), offset: self.offsets.end - 1 },
            false => Mark { timestamp: *self.timestamps.start(), offset: self.offsets.start },
        }
    }
}

/// Returns the runs that belong to the partition and its decoder, in order. Of two that overlap, as during a merge, it
/// takes the one that starts first or is longer.
pub(super) fn usable_runs(source: &dyn Source, topic_id: [u8; 16], partition: i32) -> Vec<Arc<Run>> {
    let owner = RunOwner { topic_id, partition, decoder_version: source.decoder().map_or(0, Decoder::version) };
    let mut runs = source.runs();
    runs.retain(|run| {
        let fits = run.info().owner == owner;
        if !fits {
            source.discard(run, &RunError::Mismatch("it has another topic, partition or decoder"));
        }
        fits
    });
    runs.sort_by_key(|run| (run.info().offsets.start, -run.info().offsets.end));
    runs.dedup_by(|next, last| next.info().offsets.start < last.info().offsets.end);
    runs
}

impl Lane<'_> {
    /// Passes the offsets that the index excludes, and returns the next ones; `None` at the end.
    pub(super) fn next_step(&mut self, order: Order, index_bytes: &mut u64) -> Option<Step> {
        while !self.remaining.is_empty() {
            let edge = if order == Order::Newest { self.remaining.end - 1 } else { self.remaining.start };
            let later = self.runs.partition_point(|run| run.info().offsets.end <= edge);
            let Some(run) = self.runs.get(later).filter(|run| run.info().offsets.start <= edge).cloned() else {
                let start = later.checked_sub(1).map_or(0, |earlier| self.runs[earlier].info().offsets.end);
                let end = self.runs.get(later).map_or(i64::MAX, |run| run.info().offsets.start);
                let offsets = offsets::intersection(&self.remaining, &(start..end));
                return Some(Step {
                    timestamps: self.source.timestamps(offsets.clone()),
                    offsets,
                    work: Work::Unindexed,
                });
            };
            let offsets = offsets::intersection(&self.remaining, &run.info().offsets);
            let Some(selection) = self.selection.as_mut().filter(|selection| Arc::ptr_eq(&selection.run, &run)) else {
                return Some(Step { offsets, timestamps: run.info().timestamps.clone(), work: Work::Select(run) });
            };
            match selection.next_block(&offsets, order, index_bytes) {
                Ok(Some(step)) => {
                    match order {
                        Order::Newest => self.remaining.end = step.offsets.end,
                        Order::Oldest => self.remaining.start = step.offsets.start,
                    }
                    return Some(step);
                }
                Ok(None) => self.pass(&offsets, order),
                Err(error) => self.discard(&run, &error),
            }
        }
        None
    }

    /// Moves the lane past `offsets`.
    pub(super) fn pass(&mut self, offsets: &Range<i64>, order: Order) {
        match order {
            Order::Newest => self.remaining.end = offsets.start,
            Order::Oldest => self.remaining.start = offsets.end,
        }
    }

    pub(super) fn select(&mut self, run: Arc<Run>, blocks: BlockSet) {
        self.selection = Some(Selection { run, blocks, page: None });
    }

    /// Goes on without a run.
    pub(super) fn discard(&mut self, run: &Arc<Run>, error: &RunError) {
        self.source.discard(run, error);
        self.runs.retain(|other| !Arc::ptr_eq(other, run));
    }

    /// Returns the offsets for the next read of an unindexed range.
    pub(super) fn window_of(&self, offsets: &Range<i64>, order: Order) -> Range<i64> {
        match order {
            Order::Newest => (offsets.end - self.window).max(offsets.start)..offsets.end,
            Order::Oldest => offsets.start..offsets.start.saturating_add(self.window).min(offsets.end),
        }
    }

    pub(super) fn adapt_window(&mut self, read_bytes: u64) {
        if read_bytes < WINDOW_BYTES / 2 {
            self.window = self.window.saturating_mul(2);
        } else if read_bytes > 2 * WINDOW_BYTES {
            self.window = (self.window / (read_bytes / WINDOW_BYTES) as i64).max(1);
        }
    }

    /// Ends the lane, with the offsets that it has not reached as missing.
    pub(super) fn give_up(&mut self, reason: Reason) {
        let rest = std::mem::replace(&mut self.remaining, 0..0);
        self.miss(rest, reason);
    }

    pub(super) fn miss(&mut self, offsets: Range<i64>, reason: Reason) {
        let is_crowded = self.missing.len() >= MISSING_RANGES_MAX && !reason.is_retried();
        match self.missing.last_mut() {
            _ if offsets.is_empty() => {}
            Some((last, last_reason))
                if (*last_reason == reason && last.end == offsets.start)
                    || (is_crowded && !last_reason.is_retried()) =>
            {
                *last = offsets::hull(last, &offsets);
            }
            _ => self.missing.push((offsets, reason)),
        }
    }
}

impl Selection {
    /// Returns the part within `offsets` of the next selected block.
    fn next_block(
        &mut self,
        offsets: &Range<i64>,
        order: Order,
        index_bytes: &mut u64,
    ) -> Result<Option<Step>, RunError> {
        while let Some(number) = self.blocks.end(order == Order::Newest) {
            self.blocks.remove(number);
            let page = number / PAGE_BLOCKS;
            let (_, blocks) = match &mut self.page {
                Some(loaded) if loaded.0 == page => loaded,
                other => other.insert((page, self.run.page(page, index_bytes)?)),
            };
            let block = &blocks[(number % PAGE_BLOCKS) as usize];
            let within = offsets::intersection(&block.offsets, offsets);
            if !within.is_empty() {
                return Ok(Some(Step { offsets: within, timestamps: block.timestamps.clone(), work: Work::Block }));
            }
            let is_beyond = if order == Order::Newest {
                block.offsets.end <= offsets.start
            } else {
                block.offsets.start >= offsets.end
            };
            if is_beyond {
                break;
            }
        }
        Ok(None)
    }
}
