//! Support for tests: a clock and ids that are the same in each run, and counters of a thread's work.

use std::cell::Cell;

use tokio::time::Instant;

/// When a node's first life begins; every later one begins an hour after the one before.
const FIRST_LIFE_MS: i64 = 1_700_000_000_000;
const LIFE_MS: i64 = 3_600_000;

thread_local! {
    /// Counts the steps of this thread's requests ([`Turns`](crate::turn::Turns)).
    pub static STEPS: Cell<usize> = const { Cell::new(0) };
    /// Counts the work that this thread has handed to a blocking thread.
    pub static HANDED_OVER: Cell<usize> = const { Cell::new(0) };
    static LIFE: Cell<Option<Life>> = const { Cell::new(None) };
}

/// The clock and the ids of the node that this thread runs.
#[derive(Clone, Copy)]
struct Life {
    number: u64,
    began: Instant,
    ids: u64,
}

/// Returns milliseconds since the Unix epoch, if this thread has the test clock.
pub fn now_ms() -> Option<i64> {
    let life = LIFE.get()?;
    Some(FIRST_LIFE_MS + life.number as i64 * LIFE_MS + life.began.elapsed().as_millis() as i64)
}

/// Returns an id that is unique over all starts of the node, if this thread has the test ids.
pub fn next_id() -> Option<[u8; 16]> {
    let mut life = LIFE.get()?;
    life.ids += 1;
    LIFE.set(Some(life));
    Some((u128::from(life.number + 1) << 64 | u128::from(life.ids)).to_be_bytes())
}

/// Gives this thread the clock and the ids of a node's start with that number. The clock follows tokio's, which a test can pause.
pub fn begin_life(number: u64) {
    LIFE.set(Some(Life { number, began: Instant::now(), ids: 0 }));
}

/// Gives this thread the system's clock and random ids again.
pub fn end_life() {
    LIFE.set(None);
}
