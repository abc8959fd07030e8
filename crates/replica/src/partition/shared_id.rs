//! Tells a retry from the batch of another producer with the same id (ADR 0061).
//!
//! Two clusters that count from 0 give the same ids. After a failover, equal sequence numbers therefore do not prove a
//! duplicate, and the leader compares the batch with the stored one.

use std::sync::Arc;

use chronik_log::batch::BatchView;
use chronik_log::disk::IoClass;
use chronik_log::records::decompress;
use chronik_log::{ReadError, ReadRequest};
use chronik_runtime::clock::now_ms;
use chronik_runtime::readers::on_reader_thread;
use chronik_state::ids::Offset;
use chronik_state::metadata::{Image, is_counted_from_zero};

use super::Partition;
use super::append::{AppendInfo, ProduceError};

impl Partition {
    /// Returns whether a producer of another cluster may have the producer id of this batch. Such a producer also writes to
    /// topics that were never mirrors.
    pub fn may_share_producer_id(&self, records: &[u8], image: &Image) -> bool {
        let settings = self.settings();
        let is_linked = settings.was_mirror || image.links().mirrors().next().is_some();
        let has_old_id = BatchView::parse(records).is_ok_and(|batch| is_counted_from_zero(batch.producer_id()));
        is_linked && has_old_id && !settings.is_restoring
    }

    /// Succeeds if the log has `records` at the offsets of `duplicate`. Reads and decompresses on a reader thread.
    pub async fn verify_duplicate(self: &Arc<Self>, records: &[u8], duplicate: AppendInfo) -> Result<(), ProduceError> {
        let (partition, records) = (Arc::clone(self), records.to_vec());
        let compare = move || partition.compare_with_stored(&records, duplicate.base_offset);
        let compared = on_reader_thread(IoClass::Replication, compare).await;
        // A follower may have truncated the stored batch meanwhile.
        if !self.is_led_since(&self.role.lock(), duplicate.leader_epoch) {
            return Err(ProduceError::NotLeader);
        }
        compared
    }

    fn compare_with_stored(&self, records: &[u8], offset: Offset) -> Result<(), ProduceError> {
        let sent = BatchView::parse(records).map_err(ProduceError::Corrupt)?;
        let request =
            ReadRequest { offset, max_bytes: 1, end_offset: Offset::MAX, at_least_one: true, now_ms: now_ms() };
        let stored = match self.copy_local(request) {
            Ok((stored, _)) => stored,
            // A deleted batch is no evidence of a retry.
            Err(ReadError::OffsetOutOfRange { .. }) => Vec::new(),
            Err(_) => return Err(ProduceError::OriginalUnreadable),
        };
        let bytes_max = self.settings().max_unpacked_bytes;
        match BatchView::parse(&stored).is_ok_and(|stored| have_equal_records(&sent, &stored, bytes_max)) {
            true => Ok(()),
            false => Err(ProduceError::SharedProducerId(sent.producer_id())),
        }
    }
}

/// Compares keys, values, headers and the producer's timestamps. Neither `LogAppendTime` nor another compression changes them.
fn have_equal_records(sent: &BatchView<'_>, stored: &BatchView<'_>, bytes_max: usize) -> bool {
    sent.base_timestamp() == stored.base_timestamp()
        && matches!((decompress(sent, bytes_max), decompress(stored, bytes_max)), (Ok(sent), Ok(stored)) if sent == stored)
}
