//! The rules of the continuous backup under faults. A run returns its counts of events, or the broken promise.
//!
//! - [`points`]: transactions, coordinators and leaders that are replaced, while points are taken.
//! - [`journal`]: writers, a failing store, compaction, truncation, expiry, and the loss of whole clusters.

mod bucket;
pub mod journal;
mod log;
pub mod points;
mod writer;

use std::collections::BTreeMap;

/// The number of times that each event has happened.
pub type Counts = BTreeMap<&'static str, u64>;

fn ensure(holds: bool, failure: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(failure) }
}
