//! Reads and writes the logs of a node that has no replicas and no serving threads yet.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_log::batch::{BatchView, batches};
use chronik_log::directories::Directories;
use chronik_log::records::BatchBuilder;
use chronik_log::{Append, AppendError, Fatal, PartitionLog, ReadRequest, SyncClass};
use chronik_runtime::clock::now_ms;
use chronik_state::ids::{LogId, Offset, PartitionIndex};
use chronik_state::metadata::{Image, Topic};
use chronik_state::partition::producers::Marker;
use tracing::error;

use crate::runtime::LoadError;

const READ_BYTES: usize = 1 << 20;
const BATCH_BYTES: usize = 32 << 10;

/// The disk has refused a record of the recovery.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error("{0}")]
    Append(#[from] AppendError),
    #[error("{0}")]
    Commit(#[from] Fatal),
}

/// The logs on the disks that are online.
pub struct Logs<'a> {
    pub(super) image: &'a Image,
    directories: &'a Directories,
    online: BTreeMap<LogId, Arc<PartitionLog>>,
    offline: BTreeSet<LogId>,
    /// They may have lost their ends.
    lost: &'a BTreeSet<LogId>,
}

impl<'a> Logs<'a> {
    /// `image` has the leader epochs that follow the loss.
    pub fn new(image: &'a Image, directories: &'a Directories, lost: &'a BTreeSet<LogId>) -> Self {
        let offline = directories.missing().into_iter().flat_map(|(_, logs)| logs).collect();
        Logs { image, directories, online: directories.logs(), offline, lost }
    }

    /// Leaves out mirrors, whose records, markers and offsets come from their source.
    pub(super) fn all(&self) -> impl Iterator<Item = (&Topic, &PartitionLog)> {
        self.online.values().filter_map(|log| Some((self.topic(log.id())?, &**log)))
    }

    pub(super) fn of_topic(&self, name: &str) -> impl Iterator<Item = &PartitionLog> {
        self.all().filter(move |(topic, _)| &*topic.name == name).map(|(_, log)| log)
    }

    pub(super) fn id(&self, topic: &str, partition: PartitionIndex) -> Option<LogId> {
        Some(LogId { topic: self.image.topic(topic)?.id, partition })
    }

    pub(super) fn find(&self, topic: &str, partition: PartitionIndex) -> Option<&PartitionLog> {
        self.online.get(&self.id(topic, partition)?).map(|log| &**log)
    }

    pub(super) fn is_lost(&self, log: &PartitionLog) -> bool {
        self.lost.contains(&log.id())
    }

    pub(super) fn is_offline(&self, topic: &str, partition: PartitionIndex) -> bool {
        self.id(topic, partition).is_some_and(|id| self.offline.contains(&id))
    }

    /// Returns the offset that the next record gets in each log that may have lost its end.
    pub(super) fn lost_ends(&self) -> BTreeMap<LogId, Offset> {
        let end = |id: &LogId| {
            let tiered_end = self.image.tier().log(*id).map_or(0, |tiered| tiered.end_offset());
            (*id, self.online.get(id).map_or(0, |log| log.log_end_offset()).max(tiered_end))
        };
        self.lost.iter().filter(|id| self.topic(**id).is_some() && !self.offline.contains(id)).map(end).collect()
    }

    /// Shows the batches from `offset` on to `visit`, while that returns true. Returns false for a damaged log, which must not
    /// keep the node from serving the others.
    pub(super) fn scan(
        &self,
        log: &PartitionLog,
        offset: Offset,
        visit: &mut dyn FnMut(&BatchView<'_>) -> Result<bool, LoadError>,
    ) -> bool {
        let report = |error: &LoadError| {
            let topic = self.topic(log.id()).map(|topic| &*topic.name);
            error!(
                topic,
                partition = log.id().partition,
                "a partition cannot be read, so its transactions and groups are not compared with the lost end: {error}"
            );
        };
        scan(log, offset.max(log.log_start_offset()), visit).inspect_err(report).is_ok()
    }

    /// Takes keys and values.
    pub(super) fn append(
        &self,
        log: &PartitionLog,
        records: &[(Vec<u8>, Option<Vec<u8>>)],
    ) -> Result<(), RecoveryError> {
        let mut records = records.iter().peekable();
        while records.peek().is_some() {
            let mut batch = BatchBuilder::new();
            while let Some((key, value)) = records.next_if(|_| batch.bytes() < BATCH_BYTES) {
                batch.record(now_ms(), Some(key), value.as_deref(), &[]);
            }
            log.append(batch.build().as_valid(), self.terms(log))?;
        }
        Ok(())
    }

    pub(super) fn append_marker(&self, log: &PartitionLog, marker: &Marker) -> Result<(), RecoveryError> {
        log.append_marker(marker, self.terms(log))?;
        Ok(())
    }

    pub(super) fn commit(&self) -> Result<(), RecoveryError> {
        for directory in &self.directories.open {
            directory.storage.commit()?;
        }
        Ok(())
    }

    fn topic(&self, id: LogId) -> Option<&Topic> {
        let topic = self.image.topic_by_id(id.topic)?;
        (topic.mirror_link().is_none() && topic.partitions.contains_key(&id.partition)).then_some(&**topic)
    }

    fn terms(&self, log: &PartitionLog) -> Append {
        let agreed = self.image.partition(log.id().topic, log.id().partition).map(|partition| partition.leader_epoch);
        let leader_epoch = agreed.max(log.last_epoch()).unwrap_or(0);
        Append { leader_epoch, now_ms: now_ms(), sync: SyncClass::Commit, privileged: true }
    }
}

fn scan(
    log: &PartitionLog,
    mut offset: Offset,
    visit: &mut dyn FnMut(&BatchView<'_>) -> Result<bool, LoadError>,
) -> Result<(), LoadError> {
    let end_offset = log.log_end_offset();
    while offset < end_offset {
        let read =
            log.read(ReadRequest { offset, max_bytes: READ_BYTES, end_offset, at_least_one: true, now_ms: now_ms() })?;
        let bytes = read.to_vec().map_err(|error| LoadError::content(offset, error))?;
        for batch in batches(&bytes) {
            if !visit(&batch.map_err(|error| LoadError::content(offset, error))?)? {
                return Ok(());
            }
        }
        offset = if bytes.is_empty() { end_offset } else { read.next_offset };
    }
    Ok(())
}
