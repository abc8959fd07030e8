//! The part of a segment's index that a reader keeps in the cache.
//!
//! The whole index of 1 GiB has 40 KiB. Readers of hundreds of partitions would evict each other's before they are used.

use core::ops::Range;

use super::TieredSegment;
use crate::ids::Offset;

/// A window covers about this much of its segment.
pub const WINDOW_BYTES: u64 = 64 << 20;

/// Returns the offsets of the window that has `offset`, or of the nearest one.
pub fn index_window(segment: &TieredSegment, offset: Offset) -> Range<Offset> {
    let (base_offset, end_offset) = (segment.id.base_offset, segment.end_offset);
    let windows = segment.bytes.div_ceil(WINDOW_BYTES).max(1);
    let length = end_offset.abs_diff(base_offset).div_ceil(windows).max(1) as Offset;
    let start = base_offset + (offset.min(end_offset - 1).max(base_offset) - base_offset) / length * length;
    start..start.saturating_add(length).min(end_offset)
}
