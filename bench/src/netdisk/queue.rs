//! The timing of the network disk: one queue for reads and writes, in the order of arrival.

use std::time::{Duration, Instant};

use super::Model;

pub(super) struct Queue {
    model: Model,
    free_at: Instant,
}

impl Queue {
    pub(super) fn new(model: Model, now: Instant) -> Queue {
        Queue { model, free_at: now }
    }

    /// Adds an operation and returns when it completes, which is never before an earlier one.
    ///
    /// It occupies the queue for its transfer, or for one operation's share of a second if that is longer. The latency
    /// passes outside the queue, so the latencies of several operations overlap.
    pub(super) fn add(&mut self, now: Instant, bytes: usize) -> Instant {
        let transfer = Duration::from_micros(bytes as u64) / self.model.mb_per_second;
        let start = self.free_at.max(now);
        self.free_at = start + transfer.max(Duration::from_secs(1) / self.model.iops);
        start + transfer + Duration::from_micros(self.model.latency_us.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the microseconds until each of these operations completes, if all arrive at once.
    fn completions_us(sizes: &[usize]) -> Vec<u128> {
        let now = Instant::now();
        let mut queue = Queue::new(Model::STANDARD, now);
        sizes.iter().map(|bytes| (queue.add(now, *bytes) - now).as_micros()).collect()
    }

    #[test]
    fn small_operations_are_limited_by_their_number_and_overlap_their_latency() {
        assert_eq!(completions_us(&[4_096; 4]), [1_032, 1_366, 1_699, 2_032]);
    }

    #[test]
    fn a_small_operation_waits_for_the_transfers_before_it() {
        assert_eq!(completions_us(&[1_000_000, 1_000_000, 4_096]), [9_000, 17_000, 17_032]);
    }

    #[test]
    fn idle_time_gives_no_credit() {
        let start = Instant::now();
        let (mut queue, later) = (Queue::new(Model::STANDARD, start), start + Duration::from_secs(5));
        assert_eq!(queue.add(later, 1_000_000) - later, Duration::from_millis(9));
    }
}
