//! The two clocks of a node.

use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Returns milliseconds of the monotonic clock, counted from the first call. For durations and deadlines.
pub fn steady_ms() -> i64 {
    static BEGINNING: LazyLock<Instant> = LazyLock::new(Instant::now);
    i64::try_from(BEGINNING.elapsed().as_millis()).unwrap_or(i64::MAX)
}

/// Returns milliseconds since the Unix epoch. For the timestamps of records and files.
pub fn now_ms() -> i64 {
    #[cfg(feature = "harness")]
    if let Some(now_ms) = crate::harness::now_ms() {
        return now_ms;
    }
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or(Duration::ZERO);
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}
