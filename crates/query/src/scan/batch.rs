//! Reads a range of offsets, and takes its records through the prefilter and the matcher.

use std::ops::{ControlFlow, Range};

use super::Scan;
use super::lane::Lane;
use crate::hit::{Hit, Mark};
use crate::matcher::Verdict;
use crate::meter::Meter;
use crate::offsets;
use crate::prefilter::NOWHERE;
use crate::record::{Batch, Decoder, Record};
use crate::source::{Item, Reason};

/// The first record of a page may take so many steps, and so many more for each of its bytes, also beyond the budget.
const FIRST_RECORD_STEPS: usize = 8 << 20;
const FIRST_RECORD_STEPS_PER_BYTE: usize = 8;

impl Scan<'_> {
    /// Reads `window`, which is at the lane's edge of `stretch`, moves the lane past it, and returns the bytes read.
    ///
    /// A batch that reaches out of the window is taken as far as the stretch goes, so that it is not read twice.
    pub(super) fn read(&mut self, lane: &mut Lane<'_>, window: Range<i64>, stretch: &Range<i64>) -> u64 {
        let (order, bytes_before, source) = (self.request.order, self.cost.scanned_bytes, lane.source);
        // The source goes forwards in either order.
        let mut done = window.start..window.start;
        let mut is_stopped = false;
        let result = source.read(window.clone(), &mut |item| {
            let (Item::Batch(Batch { offsets: all, .. }) | Item::Unreadable(all, _)) = &item;
            let new =
                offsets::intersection(all, &(if done.is_empty() { stretch.start } else { done.end }..stretch.end));
            if is_stopped || offsets::intersection(&new, &window).is_empty() {
                return if is_stopped { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
            }
            done = done.start.min(new.start)..new.end;
            match item {
                Item::Unreadable(_, reason) => lane.miss(new, reason),
                Item::Batch(batch) => {
                    self.cost.scanned_bytes += batch.records.len() as u64;
                    let stop = self.scan_batch(lane, &batch, &new, source.decoder());
                    done.end = stop.unwrap_or(new.end);
                    is_stopped = stop.is_some() || self.budget.spend(batch.records.len(), &self.cost);
                }
            }
            if is_stopped { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        match result.err().or(is_stopped.then_some(Reason::Budget)) {
            Some(reason) => lane.miss(done.end..window.end, reason),
            None => self.budget.has_progress = true,
        }
        lane.pass(&(done.start..done.end.max(window.end)), order);
        // After the budget, the lane's next step decides whether its remaining offsets matter.
        if let Err(reason) = result {
            lane.give_up(reason);
        }
        self.cost.scanned_bytes - bytes_before
    }

    /// Searches the records at `offsets`. Returns the offset at which it stopped, if the budget was spent.
    fn scan_batch(
        &mut self,
        lane: &mut Lane<'_>,
        batch: &Batch<'_>,
        offsets: &Range<i64>,
        decoder: Option<&dyn Decoder>,
    ) -> Option<i64> {
        if batch.max_timestamp < *lane.timestamps.start() {
            return None;
        }
        self.watch.look_at_batch(batch, offsets, decoder);
        let bytes = batch.records;
        self.prefilter.reset();
        let mut candidate = self.prefilter.next(bytes, 0, bytes.len());
        let (mut at, mut next_offset) = (0, offsets.start);
        let may_hide_needles = decoder.is_some() || !self.digits.is_empty();
        while at < bytes.len() && (candidate != NOWHERE || may_hide_needles) {
            let Some(body) = batch.body_at(at) else {
                lane.miss(next_offset..offsets.end, Reason::Damaged);
                break;
            };
            at = body.end;
            if candidate < body.end {
                candidate = self.prefilter.next(bytes, body.start, body.end);
            }
            let is_candidate = candidate < body.end;
            if !is_candidate && !may_hide_needles {
                continue;
            }
            let size = body.len();
            let Some(record) = batch.record(body) else {
                lane.miss(next_offset..offsets.end, Reason::Damaged);
                break;
            };
            // Offsets that do not rise would give a hit twice.
            if !(next_offset..offsets.end).contains(&record.offset) {
                continue;
            }
            next_offset = record.offset + 1;
            if (is_candidate || decoder.is_some_and(|decoder| decoder.claims(&record)) || self.digits.occur_in(&record))
                && let Some(stop) = self.examine(lane, &record, size, decoder)
            {
                return Some(stop);
            }
        }
        None
    }

    /// Returns the offset at which the scan stops, if the budget is spent.
    #[inline]
    fn examine(
        &mut self,
        lane: &mut Lane<'_>,
        record: &Record<'_>,
        size: usize,
        decoder: Option<&dyn Decoder>,
    ) -> Option<i64> {
        let mark = Mark { timestamp: record.timestamp, offset: record.offset };
        let offsets = offsets::single(record.offset);
        if !lane.timestamps.contains(&record.timestamp) || !self.needs(lane, &offsets, mark, mark) {
            return None;
        }
        self.cost.examined_records += 1;
        let granted_steps = FIRST_RECORD_STEPS + FIRST_RECORD_STEPS_PER_BYTE * size;
        let mut stops = |steps| (self.budget.has_progress || steps > granted_steps) && self.budget.ask_now(&self.cost);
        let mut meter = Meter::new(&mut stops);
        let verdict = self.matcher.decide(lane.partition.partition, record, decoder, &mut meter);
        let steps = meter.steps();
        match verdict {
            Verdict::Miss => {}
            Verdict::Stopped if self.budget.has_progress => return Some(record.offset),
            // The record has had the whole budget, so a further page would not decide it either.
            Verdict::Stopped | Verdict::TooLarge => lane.miss(offsets, Reason::TooLarge),
            Verdict::SchemaUnavailable => lane.miss(offsets, Reason::SchemaUnavailable),
            Verdict::Hit => {
                if !lane.is_counted {
                    self.count += 1;
                    self.collector.add(lane.partition.partition, record, decoder);
                }
                self.watch.look_at_hit(record, decoder);
                if self.request.order.follows(mark, lane.request_after) {
                    self.page.offer(lane.number, lane.partition_rank, mark, || Hit::of(lane.partition, record));
                }
            }
        }
        self.budget.spend(size.max(steps), &self.cost).then_some(record.offset + 1)
    }
}
