//! Throttles replication to followers that are not in sync (KIP-73), so that a reassignment leaves bandwidth for
//! producers and consumers.

use std::time::Duration;

use chronik_state::ids::{BrokerId, LogId};
use chronik_state::partition::lanes::LANES_MAX;
use rustc_hash::FxHashSet;
use tokio::time::Instant;

/// Frames go out one after the other, each after the time that the one before it takes at the rate.
///
/// The rate is the node's. A thread waits only for the frames up to its own last one, so the threads take turns.
pub(super) struct Throttle {
    /// Bytes a second, as they were when `free_at` was found.
    rate: u64,
    /// By thread.
    free_at: [Instant; LANES_MAX as usize],
}

impl Throttle {
    pub(super) fn new(now: Instant) -> Self {
        Throttle { rate: u64::MAX, free_at: [now; LANES_MAX as usize] }
    }

    /// When the next frame of a thread may go, if that is not now. Another `rate` holds at once.
    pub(super) fn until(&mut self, thread: u8, rate: u64, now: Instant) -> Option<Instant> {
        if std::mem::replace(&mut self.rate, rate) != rate {
            self.free_at.fill(now);
        }
        Some(self.free_at[usize::from(thread)]).filter(|free_at| *free_at > now)
    }

    /// So many bytes have gone.
    pub(super) fn spend(&mut self, thread: u8, bytes: usize, now: Instant) {
        let takes = Duration::from_secs(1).mul_f64(bytes as f64 / self.rate.max(1) as f64);
        self.free_at[usize::from(thread)] = self.free_at.into_iter().fold(now, Instant::max) + takes;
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
        let mut throttle = Throttle::new(begin);
        let (mut now, mut sent) = (begin, 0);
        while now < begin + Duration::from_secs(10) {
            match throttle.until(0, 1_000_000, now) {
                Some(free_at) => now = free_at,
                None => {
                    throttle.spend(0, 250_000, now);
                    sent += 250_000;
                }
            }
        }
        assert_eq!(sent, 10_000_000);
    }

    #[test]
    fn threads_share_the_rate_evenly() {
        let begin = Instant::now();
        let (mut throttle, mut frames) = (Throttle::new(begin), [0; 4]);
        for now in (0..=10_000).map(|ms| begin + Duration::from_millis(ms)) {
            for thread in 0..4 {
                if throttle.until(thread, 1_000_000, now).is_none() {
                    throttle.spend(thread, 250_000, now);
                    frames[usize::from(thread)] += 1;
                }
            }
        }
        assert_eq!(frames, [11; 4], "ten seconds at the rate, and the frame for which each thread waits now");
    }

    #[test]
    fn another_rate_holds_at_once() {
        let now = Instant::now();
        let mut throttle = Throttle::new(now);
        assert_eq!(throttle.until(0, 0, now), None);
        throttle.spend(0, 250_000, now);
        assert!(throttle.until(0, 0, now).is_some_and(|free_at| free_at > now + Duration::from_secs(100_000)));
        assert_eq!(throttle.until(0, 1_000_000, now), None);
    }
}
