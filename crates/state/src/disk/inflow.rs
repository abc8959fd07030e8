//! The rate at which commits bring the bytes that segment writes have to follow (ADR 0048).

const PERIOD_US: u64 = 100_000;
/// Segment writes need no more requests in a period than this.
const PIECES_PER_PERIOD: u64 = 10;

/// Counts committed bytes in fixed periods.
#[derive(Debug, Default)]
pub(super) struct Inflow {
    period: u64,
    bytes: u64,
    previous_bytes: u64,
}

impl Inflow {
    pub(super) fn add(&mut self, bytes: u64, now_us: u64) {
        self.advance(now_us);
        self.bytes += bytes;
    }

    /// Returns the bytes that came in 10 ms of the previous period.
    pub(super) fn piece_bytes(&mut self, now_us: u64) -> u64 {
        self.advance(now_us);
        self.previous_bytes / PIECES_PER_PERIOD
    }

    fn advance(&mut self, now_us: u64) {
        let period = now_us / PERIOD_US;
        if period > self.period {
            let previous_bytes = if period == self.period + 1 { self.bytes } else { 0 };
            *self = Inflow { period, bytes: 0, previous_bytes };
        }
    }
}
