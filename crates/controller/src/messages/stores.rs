//! The lists of replicas in a heartbeat.

use chronik_state::ids::{BrokerId, LogId, Offset, TopicId};
use chronik_state::metadata::offline::{ReplicaChange, ReplicaEvent};
use chronik_state::metadata::verify::Verified;
use prost::Message;

/// The replicas that the sender has [verified](chronik_state::metadata::verify).
#[derive(Clone, PartialEq, Message)]
pub(crate) struct VerifiedReplicas {
    #[prost(message, repeated, tag = "1")]
    replicas: Vec<StoredReplica>,
}

impl VerifiedReplicas {
    pub(crate) fn of(reports: &[Verified]) -> Self {
        let replica = |report: &Verified| StoredReplica {
            partition_epoch: report.partition_epoch,
            ..StoredReplica::of_log(report.log)
        };
        VerifiedReplicas { replicas: reports.iter().map(replica).collect() }
    }

    pub(crate) fn reports(&self, broker: BrokerId) -> Vec<Verified> {
        let report = |replica: &StoredReplica| {
            Some(Verified { log: replica.log()?, broker, partition_epoch: replica.partition_epoch })
        };
        self.replicas.iter().filter_map(report).collect()
    }
}

/// A replica of the sender, with the change that it asks for, if any.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct StoredReplica {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(int32, tag = "3")]
    partition_epoch: i32,
    /// A [`ReplicaEvent`].
    #[prost(uint32, tag = "4")]
    event: u32,
    /// The start of a last copy.
    #[prost(int64, tag = "5")]
    offset: i64,
    /// The failure is a [`ReplicaEvent::Close`].
    #[prost(bool, tag = "6")]
    is_whole: bool,
}

impl StoredReplica {
    pub(crate) fn of_log(log: LogId) -> Self {
        StoredReplica { topic_id: log.topic.0.to_vec(), partition: log.partition, ..Default::default() }
    }

    pub(crate) fn of_last_copy((log, offset): (LogId, Offset)) -> Self {
        StoredReplica { offset, ..Self::of_log(log) }
    }

    pub(crate) fn last_copy(&self) -> Option<(LogId, Offset)> {
        Some((self.log()?, self.offset))
    }

    pub(crate) fn of_change(change: ReplicaChange) -> Self {
        let is_whole = change.event == ReplicaEvent::Close;
        StoredReplica {
            partition_epoch: change.partition_epoch,
            event: if is_whole { ReplicaEvent::Fail } else { change.event } as u32,
            is_whole,
            ..Self::of_log(change.log)
        }
    }

    pub(crate) fn log(&self) -> Option<LogId> {
        log_id(&self.topic_id, self.partition)
    }

    pub(crate) fn change(&self) -> Option<ReplicaChange> {
        let events = [ReplicaEvent::Fail, ReplicaEvent::Release, ReplicaEvent::Return];
        let event = events.into_iter().find(|event| *event as u32 == self.event)?;
        let event = if self.is_whole && event == ReplicaEvent::Fail { ReplicaEvent::Close } else { event };
        Some(ReplicaChange { log: self.log()?, partition_epoch: self.partition_epoch, event })
    }
}

/// Returns `None` unless the topic's ID has 16 bytes.
pub(super) fn log_id(topic_id: &[u8], partition: i32) -> Option<LogId> {
    Some(LogId { topic: TopicId(topic_id.try_into().ok()?), partition })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_version_takes_a_closing_for_a_failure() {
        let log = LogId { topic: TopicId([1; 16]), partition: 2 };
        let closing = ReplicaChange { log, partition_epoch: 3, event: ReplicaEvent::Close };
        let sent = StoredReplica::decode(&*StoredReplica::of_change(closing).encode_to_vec()).unwrap();
        assert_eq!(sent.change(), Some(closing));
        let unmarked = StoredReplica { is_whole: false, ..sent };
        assert_eq!(unmarked.change(), Some(ReplicaChange { event: ReplicaEvent::Fail, ..closing }));
    }
}
