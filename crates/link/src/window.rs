//! The size of a fetch. A connection has one in flight, so the size has to grow with the round trip, which may change.

use std::time::Duration;

const FIRST_BYTES: usize = 1 << 20;
/// Enough for a source whose responses take less than [`DISTANT`].
const NEAR_BYTES: usize = 4 << 20;
const FAR_BYTES: usize = 32 << 20;
const DISTANT: Duration = Duration::from_millis(40);
/// A response that takes longer does not grow the next one, so that a slow network stays within the timeout.
const SLOW: Duration = Duration::from_secs(1);

/// The limit of the next response on one connection.
pub(crate) struct Window {
    bytes: usize,
    bytes_max: usize,
}

impl Window {
    /// A throttled link fetches at most a quarter of a second's worth at once.
    pub(crate) fn new(throttle_bytes_per_second: Option<u64>) -> Window {
        let bytes_max = throttle_bytes_per_second.map_or(FAR_BYTES, |rate| FAR_BYTES.min((rate / 4).max(1) as usize));
        Window { bytes: FIRST_BYTES.min(bytes_max), bytes_max }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn on_response(&mut self, bytes: usize, took: Duration) {
        let is_full = bytes >= self.bytes / 2;
        let next = match took {
            took if took > 4 * SLOW => (self.bytes / 2).max(FIRST_BYTES),
            took if !is_full || took > SLOW => self.bytes,
            took if took >= DISTANT || self.bytes < NEAR_BYTES => 2 * self.bytes,
            took if took < DISTANT / 2 => (self.bytes / 2).max(NEAR_BYTES),
            _ => self.bytes,
        };
        self.bytes = next.min(self.bytes_max);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_follows_the_time_of_full_responses() {
        let mut window = Window::new(None);
        let mut after = |took_ms| {
            (0..10).for_each(|_| window.on_response(window.bytes(), Duration::from_millis(took_ms)));
            window.bytes() >> 20
        };
        assert_eq!([after(2), after(150), after(2), after(5_000)], [4, 32, 4, 1]);
    }

    #[test]
    fn a_fetch_that_waits_for_records_and_a_throttle_keep_it_small() {
        let (mut idle, mut throttled) = (Window::new(None), Window::new(Some(4_000)));
        idle.on_response(100, Duration::from_millis(500));
        throttled.on_response(1_000, Duration::from_millis(100));
        assert_eq!((idle.bytes(), throttled.bytes()), (FIRST_BYTES, 1_000));
    }
}
