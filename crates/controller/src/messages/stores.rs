//! The replicas on offline and full disks, in a heartbeat.

use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::offline::{ReplicaChange, ReplicaEvent};
use prost::Message;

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
}

impl StoredReplica {
    pub(crate) fn of_log(log: LogId) -> Self {
        StoredReplica { topic_id: log.topic.0.to_vec(), partition: log.partition, partition_epoch: 0, event: 0 }
    }

    pub(crate) fn of_change(change: ReplicaChange) -> Self {
        StoredReplica {
            partition_epoch: change.partition_epoch,
            event: change.event as u32,
            ..Self::of_log(change.log)
        }
    }

    pub(crate) fn log(&self) -> Option<LogId> {
        Some(LogId { topic: TopicId(self.topic_id.as_slice().try_into().ok()?), partition: self.partition })
    }

    pub(crate) fn change(&self) -> Option<ReplicaChange> {
        let events = [ReplicaEvent::Fail, ReplicaEvent::Release, ReplicaEvent::Return];
        let event = events.into_iter().find(|event| *event as u32 == self.event)?;
        Some(ReplicaChange { log: self.log()?, partition_epoch: self.partition_epoch, event })
    }
}
