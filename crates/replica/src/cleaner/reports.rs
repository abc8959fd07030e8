//! Clean offsets between a configured leader and its followers, which cannot send requests to each other.
//!
//! After a heartbeat the leader sends a follower the lowest clean offset of all other replicas, and the follower answers with its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset, TopicId};
use chronik_state::metadata::Partition;
use parking_lot::Mutex;

use super::LogCleaner;

/// The first byte of a report. Metadata begin with a length below 2³¹.
const MARK: u8 = 0xff;
/// Topic id, partition, leader epoch, offset.
const ENTRY_BYTES: usize = 16 + 4 + 4 + 8;

type Report = BTreeMap<(LogId, LeaderEpoch), Offset>;

/// The last report of each connected node.
#[derive(Default)]
pub(super) struct Reports(Mutex<BTreeMap<BrokerId, Report>>);

/// Tells a report from the metadata, which come on the same connection.
pub(crate) fn is_report(bytes: &[u8]) -> bool {
    bytes.first() == Some(&MARK)
}

impl LogCleaner {
    /// Replaces the report of `sender`. Bytes that are no report leave an empty one.
    pub(crate) fn receive_report(&self, sender: BrokerId, bytes: &[u8]) {
        let (entries, _) = bytes.strip_prefix(&[MARK]).unwrap_or_default().as_chunks::<ENTRY_BYTES>();
        let decode = |entry: &[u8; ENTRY_BYTES]| {
            let number = |at: usize| entry[at..].first_chunk().copied().map(i32::from_be_bytes);
            let id = LogId { topic: TopicId(*entry.first_chunk()?), partition: number(16)? };
            Some(((id, number(20)?), i64::from_be_bytes(*entry.last_chunk()?)))
        };
        self.reports.0.lock().insert(sender, entries.iter().filter_map(decode).collect());
    }

    /// Returns the report for `receiver`; `None` if this node has compacted nothing.
    pub(crate) fn encode_report(&self, receiver: BrokerId) -> Option<Vec<u8>> {
        let image = Some(self.metadata.image()).filter(|image| image.allows_compaction())?;
        let mut ids: Vec<_> = self.status.lock().partitions.keys().copied().collect();
        self.others.iter().for_each(|other| ids.extend(other.status.lock().partitions.keys()));
        let entry = |id: LogId| {
            let partition = image.partition(id.topic, id.partition)?;
            // A replica that is behind the metadata may still have to truncate its log for this epoch.
            let held = self.partitions.partition(id).filter(|held| held.leader_epoch() >= partition.leader_epoch)?;
            let log = Arc::clone(&held.log);
            let own =
                Some(log).filter(|log| log.log_end_offset() > 0)?.clean_offset().ok().filter(|offset| *offset > 0)?;
            let offset = own.min(self.lowest_reported(id, partition, Some(receiver)));
            Some(
                [
                    &id.topic.0[..],
                    &id.partition.to_be_bytes(),
                    &partition.leader_epoch.to_be_bytes(),
                    &offset.to_be_bytes(),
                ]
                .concat(),
            )
        };
        let bytes: Vec<u8> = [MARK].into_iter().chain(ids.into_iter().filter_map(entry).flatten()).collect();
        (bytes.len() > 1).then_some(bytes)
    }

    /// Returns the lowest offset that the replicas which report to this node have reported, apart from `except`.
    pub(super) fn lowest_reported(&self, id: LogId, partition: &Partition, except: Option<BrokerId>) -> Offset {
        let senders: Vec<_> = match self.config.follows() {
            true => vec![partition.leader],
            false => partition.replicas.iter().copied().filter(|replica| *replica != self.config.node_id).collect(),
        };
        let reports = self.reports.0.lock();
        let reported = |sender| reports.get(&sender)?.get(&(id, partition.leader_epoch)).copied();
        let offsets =
            senders.into_iter().filter(|sender| Some(*sender) != except).map(|sender| reported(sender).unwrap_or(0));
        offsets.min().unwrap_or(Offset::MAX)
    }
}
