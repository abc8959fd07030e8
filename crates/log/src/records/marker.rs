//! The control batch that ends a transaction (KIP-98).
//!
//! It has one record. The key is a version and a type, 16 bits each; the value is a version (16 bits) and the coordinator epoch (32).

use chronik_state::ids::TimestampMs;
use chronik_state::partition::producers::Marker;

use super::{BatchBuilder, OwnedBatch, read};
use crate::batch::BatchView;

const ABORT: u8 = 0;
const COMMIT: u8 = 1;

/// The batch that stores `marker`.
pub fn marker_batch(marker: &Marker, now_ms: TimestampMs) -> OwnedBatch {
    let key = [0, 0, 0, if marker.commit { COMMIT } else { ABORT }];
    let mut value = [0; 6];
    value[2..].copy_from_slice(&marker.coordinator_epoch.to_be_bytes());
    let mut builder =
        BatchBuilder::new().producer(marker.producer_id, marker.producer_epoch, -1).transactional().control();
    builder.record(now_ms, Some(&key), Some(&value), &[]);
    builder.build()
}

/// The marker in `batch`. `None` for data, for other control records, and for a batch that compaction has emptied.
pub fn marker_of(batch: &BatchView<'_>) -> Option<Marker> {
    if !batch.is_control() || batch.producer_id() < 0 {
        return None;
    }
    let record = read(batch).next()?.ok()?;
    let [_, _, 0, kind @ (ABORT | COMMIT), ..] = *record.key? else { return None };
    Some(Marker {
        producer_id: batch.producer_id(),
        producer_epoch: batch.producer_epoch(),
        coordinator_epoch: i32::from_be_bytes(*record.value?.get(2..)?.first_chunk()?),
        commit: kind == COMMIT,
        transaction_version: 0,
    })
}
