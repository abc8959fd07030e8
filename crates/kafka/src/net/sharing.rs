//! Limits how much a connection sends before the other connections of its reactor run.
//!
//! Sending a megabyte takes about as long as a commit. Small portions need more system calls, so a reactor
//! uses them only while it also sends many small responses, such as those to producers.

use std::cell::Cell;
use std::time::Duration;

use tokio::time::Instant;

/// The portion of a reactor that sends few small responses.
pub(super) const ALONE_BYTES: u64 = 4 << 20;
/// The portion beside many small responses.
const SHARED_BYTES: u64 = 256 << 10;
const SMALL_BYTES_MAX: u64 = 16 << 10;
/// Small responses are many when so many have followed each other, each within `GAP_MAX`.
const MANY: u32 = 10;
const GAP_MAX: Duration = Duration::from_millis(50);

thread_local! {
    /// The length of this reactor's current series of small responses, and the time of its last one.
    static SERIES: Cell<Option<(u32, Instant)>> = const { Cell::new(None) };
}

/// Counts a response of `bytes` that is about to leave.
pub(super) fn note_response(bytes: u64, now: Instant) {
    if (1..=SMALL_BYTES_MAX).contains(&bytes) {
        SERIES.set(Some((series_length(now).saturating_add(1), now)));
    }
}

/// Returns the bytes that a connection may send at once.
pub(super) fn portion_bytes(now: Instant) -> u64 {
    if series_length(now) >= MANY { SHARED_BYTES } else { ALONE_BYTES }
}

fn series_length(now: Instant) -> u32 {
    SERIES.get().filter(|(_, last)| now.duration_since(*last) < GAP_MAX).map_or(0, |(length, _)| length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn portions_are_small_only_beside_many_small_responses() {
        let now = Instant::now();
        (0..100).for_each(|_| note_response(1 << 20, now));
        (1..MANY).for_each(|_| note_response(60, now));
        assert_eq!(portion_bytes(now), ALONE_BYTES);
        note_response(60, now);
        assert_eq!(portion_bytes(now), SHARED_BYTES);
        assert_eq!(portion_bytes(now + GAP_MAX), ALONE_BYTES);
        note_response(60, now + GAP_MAX);
        assert_eq!(portion_bytes(now + GAP_MAX), ALONE_BYTES);
    }
}
