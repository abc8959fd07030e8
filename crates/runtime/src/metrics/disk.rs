//! Estimates when the disk will be full, from its free space at earlier scrapes.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// How far back it is looked, at least; at most twice that.
const PERIOD: Duration = Duration::from_secs(15 * 60);
/// Files of the write-ahead log are made ready in one piece: over less time than this that would look like a disk that fills.
const PERIOD_MIN: Duration = Duration::from_secs(5 * 60);

/// Two earlier samples of the disk's free space, with their times.
#[derive(Default)]
pub struct DiskTrend(Mutex<Marks>);

#[derive(Default)]
struct Marks {
    earlier: Option<(Instant, u64)>,
    later: Option<(Instant, u64)>,
}

impl DiskTrend {
    /// Returns the seconds until the `left` free bytes are used up at the current rate; infinite if they do not shrink.
    pub fn full_in_s(&self, now: Instant, left: u64) -> f64 {
        if left == 0 {
            return 0.0;
        }
        let mut marks = self.0.lock();
        let (later_at, _) = *marks.later.get_or_insert((now, left));
        if now.duration_since(later_at) >= PERIOD {
            marks.earlier = marks.later.replace((now, left));
        }
        let Some((since, had)) = marks.earlier.or(marks.later) else { return f64::INFINITY };
        let elapsed = now.duration_since(since);
        let lost = had.saturating_sub(left);
        if elapsed < PERIOD_MIN || lost == 0 { f64::INFINITY } else { left as f64 / lost as f64 * elapsed.as_secs_f64() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_fills_evenly_is_full_when_it_is() {
        let (trend, began) = (DiskTrend::default(), Instant::now());
        // A hundredth goes each minute.
        let full_in_s = |minute: u64, left: u64| trend.full_in_s(began + Duration::from_secs(minute * 60), left);
        assert_eq!(full_in_s(0, 1000), f64::INFINITY);
        assert_eq!(full_in_s(1, 990), f64::INFINITY, "too early to tell");
        for minute in 5..100 {
            let (found, wanted) = (full_in_s(minute, 1000 - minute * 10), (100 - minute) as f64 * 60.0);
            assert!((found - wanted).abs() < 1.0, "after {minute} minutes: {found}, not {wanted}");
        }
        assert_eq!(full_in_s(100, 0), 0.0);
        for minute in 101..140 {
            full_in_s(minute, 500);
        }
        assert_eq!(full_in_s(140, 500), f64::INFINITY, "somebody has made room, and it stays");
    }
}
