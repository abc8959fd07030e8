//! The size of a fetch. A connection has one in flight, so the size has to grow with the round trip.

use std::time::Duration;

const FIRST_BYTES: usize = 1 << 20;
const NEAR_BYTES: usize = 4 << 20;
const FAR_BYTES: usize = 32 << 20;
/// For each millisecond of the connection's setup, which takes at least two round trips.
const BYTES_PER_MS: usize = 256 << 10;
/// A response that takes longer does not grow the next one, so that a slow network stays within the timeout.
const QUICK: Duration = Duration::from_secs(1);

/// The limit of the next response on one connection.
pub(crate) struct Window {
    bytes: usize,
    bytes_max: usize,
}

impl Window {
    /// A throttled link fetches at most a quarter of a second's worth at once.
    pub(crate) fn new(setup: Duration, throttle_bytes_per_second: Option<u64>) -> Window {
        let for_distance = (setup.as_millis() as usize).saturating_mul(BYTES_PER_MS).clamp(NEAR_BYTES, FAR_BYTES);
        let bytes_max =
            throttle_bytes_per_second.map_or(for_distance, |rate| for_distance.min((rate / 4).max(1) as usize));
        Window { bytes: FIRST_BYTES.min(bytes_max), bytes_max }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn on_response(&mut self, bytes: usize, took: Duration) {
        if took > 4 * QUICK {
            self.bytes = (self.bytes / 2).max(FIRST_BYTES.min(self.bytes_max));
        } else if bytes >= self.bytes / 4 && took < QUICK {
            self.bytes = (self.bytes * 2).min(self.bytes_max);
        }
    }
}
