//! Throttles replication to followers that are not in sync (KIP-73), so that a reassignment leaves bandwidth for
//! producers and consumers.

use std::cell::Cell;
use std::time::Duration;

use chronik_state::ids::{BrokerId, LogId};
use rustc_hash::FxHashSet;
use tokio::time::Instant;

/// Frames go out one after the other, each after the time that the one before it takes at the rate.
pub(super) struct Throttle {
    /// Bytes a second, as they were when `free_at` was found.
    rate: Cell<u64>,
    free_at: Cell<Instant>,
}

impl Throttle {
    pub(super) fn new(now: Instant) -> Self {
        Throttle { rate: Cell::new(u64::MAX), free_at: Cell::new(now) }
    }

    /// When the next frame may go, if that is not now. Another `rate` holds at once.
    pub(super) fn until(&self, rate: u64, now: Instant) -> Option<Instant> {
        if self.rate.replace(rate) != rate {
            self.free_at.set(now);
        }
        Some(self.free_at.get()).filter(|free_at| *free_at > now)
    }

    /// So many bytes have gone.
    pub(super) fn spend(&self, bytes: usize, now: Instant) {
        let takes = Duration::from_secs(1).mul_f64(bytes as f64 / self.rate.get().max(1) as f64);
        self.free_at.set(self.free_at.get().max(now) + takes);
    }
}

/// Who waits until more may go, the first to come first: one that always has more would take every turn otherwise.
#[derive(Default)]
pub(super) struct HeldBack {
    known: FxHashSet<(BrokerId, LogId)>,
    in_turn: Vec<(BrokerId, LogId)>,
}

impl HeldBack {
    pub(super) fn add(&mut self, follower: BrokerId, id: LogId) {
        if self.known.insert((follower, id)) {
            self.in_turn.push((follower, id));
        }
    }

    pub(super) fn in_turn(self) -> Vec<(BrokerId, LogId)> {
        self.in_turn
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::TopicId;

    use super::*;

    #[test]
    fn everybody_gets_a_turn() {
        let logs = [0, 1, 2, 3, 4, 5, 6, 7].map(|partition| LogId { topic: TopicId([7; 16]), partition });
        let (mut held_back, mut served) = (HeldBack::default(), Vec::new());
        logs.iter().for_each(|id| held_back.add(2, *id));
        for _ in logs {
            // One may send, and has more; all others are where they were.
            let waiting = std::mem::take(&mut held_back).in_turn();
            served.push(waiting[0].1);
            waiting[1..].iter().chain(&waiting[..1]).for_each(|(follower, id)| held_back.add(*follower, *id));
        }
        assert_eq!(served, logs);
    }

    #[test]
    fn a_second_takes_what_the_rate_says() {
        let begin = Instant::now();
        let throttle = Throttle::new(begin);
        let (mut now, mut sent) = (begin, 0);
        while now < begin + Duration::from_secs(10) {
            match throttle.until(1_000_000, now) {
                Some(free_at) => now = free_at,
                None => {
                    throttle.spend(250_000, now);
                    sent += 250_000;
                }
            }
        }
        assert_eq!(sent, 10_000_000);
    }

    #[test]
    fn another_rate_holds_at_once() {
        let now = Instant::now();
        let throttle = Throttle::new(now);
        assert_eq!(throttle.until(0, now), None);
        throttle.spend(250_000, now);
        assert!(throttle.until(0, now).is_some_and(|free_at| free_at > now + Duration::from_secs(100_000)));
        assert_eq!(throttle.until(1_000_000, now), None);
    }
}
