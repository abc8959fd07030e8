//! Copies a tail that cannot be written now to memory of its own (ADR 0123).
//!
//! The batches of all logs share the chunks of the write-ahead log, so one waiting tail would keep all of them in memory.

use super::{PartitionLog, TailBatch};
use crate::wal::Lsn;

impl PartitionLog {
    /// Copies the batches of the tail whose entries end after `copied_lsn`, up to `end_lsn`. Appends, segment writes and
    /// truncations go on meanwhile.
    pub(crate) fn set_tail_aside(&self, mut copied_lsn: Lsn, end_lsn: Lsn) {
        loop {
            let mut batches = self.chunk_of_tail(copied_lsn, end_lsn);
            let Some(last) = batches.last() else { return };
            copied_lsn = last.end_lsn;
            let mut memory = self.shared.pool.take_fitting(batches.iter().map(|batch| batch.bytes.len()).sum());
            for batch in &mut batches {
                let mut range = memory.take(batch.bytes.len());
                range.fill(&batch.bytes);
                batch.bytes = range.freeze();
            }
            self.replace_in_tail(&mut batches);
        }
    }

    /// Returns the bytes of the batches in the tail whose entries end at `lsn` or before.
    pub(crate) fn tail_bytes_up_to(&self, lsn: Lsn) -> u64 {
        let state = self.state.lock();
        let later = state.tail.get(state.tail.partition_point(|batch| batch.end_lsn <= lsn));
        later.map_or(state.tail_bytes, |later| later.position - state.tail[0].position)
    }

    /// Returns the first such batches that fit into one chunk, or one that is larger.
    fn chunk_of_tail(&self, after_lsn: Lsn, end_lsn: Lsn) -> Vec<TailBatch> {
        let (state, mut bytes) = (self.state.lock(), 0);
        let later = state.tail.range(state.tail.partition_point(|batch| batch.end_lsn <= after_lsn)..);
        let fits = |batch: &&TailBatch| {
            bytes += batch.bytes.len();
            batch.end_lsn <= end_lsn && bytes <= self.shared.pool.chunk_bytes().max(batch.bytes.len())
        };
        later.take_while(fits).cloned().collect()
    }

    /// The entry identifies a batch: after a truncation, its offset may belong to another one.
    fn replace_in_tail(&self, copies: &mut [TailBatch]) {
        let tail = &mut self.state.lock().tail;
        let identity = |batch: &TailBatch| (batch.end_lsn, batch.base_offset);
        for copy in copies {
            if let Ok(index) = tail.binary_search_by_key(&identity(copy), identity) {
                // The caller frees the old chunks outside the lock.
                std::mem::swap(&mut tail[index].bytes, &mut copy.bytes);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use chronik_state::ids::{LogId, TopicId};

    use super::*;
    use crate::disk::RealDisk;
    use crate::records::BatchBuilder;
    use crate::{Append, LogConfig, Storage, StorageOptions, SyncClass};

    #[test]
    fn a_copy_from_before_a_truncation_replaces_no_later_batch_of_its_offset() {
        let directory = tempfile::tempdir().unwrap();
        let (storage, _) = Storage::open(Arc::new(RealDisk), StorageOptions::new(directory.path()), 0).unwrap();
        let log = storage.create(LogId { topic: TopicId([7; 16]), partition: 0 }, LogConfig::default()).unwrap();
        let append = |value: &[u8]| {
            let mut builder = BatchBuilder::new();
            builder.record(1, None, Some(value), &[]);
            let append = Append { leader_epoch: 1, now_ms: 0, sync: SyncClass::Commit, privileged: false };
            log.append(builder.build().as_valid(), append).unwrap().base_offset
        };
        assert_eq!([append(b"one"), append(b"old")], [0, 1]);
        let mut copies = log.chunk_of_tail(0, Lsn::MAX);
        log.truncate_to(1, 0).unwrap();
        assert_eq!((append(b"new"), copies.len()), (1, 2));
        log.replace_in_tail(&mut copies);
        assert!(log.state.lock().tail.back().unwrap().bytes.ends_with(b"new\0"));
    }
}
