//! Tiered storage (KIP-405): which records are in the object store, and what may be uploaded or deleted (ADR 0038).
//!
//! ```text
//!   start offset                 local start      tiered end            log end
//!        │ segment │ segment │ segment │ segment │
//!        └────────── object store ─────┼─────────┘                         │
//!                                      └───────── disk of a replica ───────┘
//! ```
//! An upload counts when its record is committed in the metadata log. Both ends of a tiered log only grow.

pub mod cache;
mod catalog;
mod check;
pub mod collect;
pub mod copies;
mod decide;
mod log;
pub mod owner;
mod replica;
mod settings;
#[cfg(test)]
mod tests;
mod window;

pub use catalog::{Catalog, Root, TierRecord};
pub use check::{
    KEEPS_OLD_COPY, LACKS_SEGMENT_OF, LocalCopy, MAY_BE_UPLOADED, MAY_HAVE_LAST_COPY, PendingChecks, RECHECK_MS,
    SegmentCheck, recheck_ms,
};
pub use decide::{Action, Change, Outcome};
pub use log::{SegmentId, TieredLog, TieredSegment};
pub use replica::{CatchUp, LocalLog, Retention, Span, next_upload};
pub use settings::{FAILURE_CONFIG, STORE_CONFIG, TierSettings, is_enabled};
pub use window::{WINDOW_BYTES, index_window};
