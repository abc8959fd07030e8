//! A part has slices of many partitions. Each is a topic ID, a partition, a length, and whole batches.

use bytes::{Buf, BufMut};

/// Consecutive batches of one partition, as stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slice<'a> {
    pub topic_id: u128,
    pub partition: i32,
    pub batches: &'a [u8],
}

pub fn push_slice(part: &mut Vec<u8>, slice: Slice<'_>) {
    part.put_u128(slice.topic_id);
    part.put_i32(slice.partition);
    part.put_u32(slice.batches.len() as u32);
    part.put_slice(slice.batches);
}

/// Returns none if `part` ends inside a slice.
pub fn slices(mut part: &[u8]) -> Option<Vec<Slice<'_>>> {
    let mut slices = Vec::new();
    while !part.is_empty() {
        let (topic_id, partition) = (part.try_get_u128().ok()?, part.try_get_i32().ok()?);
        let length = part.try_get_u32().ok()? as usize;
        slices.push(Slice { topic_id, partition, batches: part.split_off(..length)? });
    }
    Some(slices)
}
