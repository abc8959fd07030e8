//! The log of a replica whose partition has no leader, as a heartbeat reports it.

use chronik_state::ids::{LogId, TopicId};
use chronik_state::metadata::survey::LogReport;
use chronik_state::partition::epochs::EpochStart;
use prost::Message;

/// A [`LogReport`] on the wire.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReportedLog {
    /// 16 bytes.
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(int32, tag = "3")]
    leader_epoch: i32,
    #[prost(int64, tag = "4")]
    start_offset: i64,
    #[prost(int64, tag = "5")]
    end_offset: i64,
    #[prost(int32, repeated, tag = "6")]
    epochs: Vec<i32>,
    /// One for each of `epochs`.
    #[prost(int64, repeated, tag = "7")]
    epoch_start_offsets: Vec<i64>,
    #[prost(bool, tag = "8")]
    is_damaged: bool,
    #[prost(bool, tag = "9")]
    pub(crate) awaits_sync: bool,
}

impl ReportedLog {
    pub(crate) fn of(log: LogId, report: LogReport) -> Self {
        ReportedLog {
            topic_id: log.topic.0.to_vec(),
            partition: log.partition,
            leader_epoch: report.leader_epoch,
            start_offset: report.offsets.start,
            end_offset: report.offsets.end,
            epochs: report.epochs.iter().map(|entry| entry.epoch).collect(),
            epoch_start_offsets: report.epochs.iter().map(|entry| entry.start_offset).collect(),
            is_damaged: report.is_damaged,
            awaits_sync: report.awaits_sync,
        }
    }

    pub(crate) fn parse(&self) -> Option<(LogId, LogReport)> {
        let log = LogId { topic: TopicId(self.topic_id.as_slice().try_into().ok()?), partition: self.partition };
        let epochs = self.epochs.iter().zip(&self.epoch_start_offsets);
        let report = LogReport {
            leader_epoch: self.leader_epoch,
            offsets: self.start_offset..self.end_offset,
            epochs: epochs.map(|(&epoch, &start_offset)| EpochStart { epoch, start_offset }).collect(),
            is_damaged: self.is_damaged,
            awaits_sync: self.awaits_sync,
        };
        (0..=self.end_offset).contains(&self.start_offset).then_some((log, report))
    }
}
