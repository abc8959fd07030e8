//! The records of tiered storage, and the request that leads to them.

use chronik_state::ids::{LogId, OFFSET_MAX, Offset};
use chronik_state::partition::epochs::EpochStart;
use chronik_state::tier::{self as state, Action, Change, SegmentId, TierRecord, TieredSegment};
use prost::Message;

use super::{CodecError, narrow, topic};

#[derive(Clone, PartialEq, Message)]
pub(super) struct Tier {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(int32, tag = "2")]
    partition: i32,
    #[prost(oneof = "Kind", tags = "3, 4, 5, 6")]
    kind: Option<Kind>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
enum Kind {
    #[prost(message, tag = "3")]
    Root(Root),
    #[prost(uint64, tag = "4")]
    Generation(u64),
    #[prost(message, tag = "5")]
    Segment(Segment),
    #[prost(int64, tag = "6")]
    Start(i64),
}

#[derive(Clone, PartialEq, Message)]
struct Root {
    #[prost(string, tag = "1")]
    directory: String,
    #[prost(fixed64, tag = "2")]
    store_id: u64,
    #[prost(uint32, tag = "3")]
    owner_epoch: u32,
    #[prost(uint64, tag = "4")]
    last_generation: u64,
}

#[derive(Clone, PartialEq, Message)]
struct Segment {
    #[prost(int64, tag = "1")]
    base_offset: i64,
    #[prost(int32, tag = "2")]
    leader_epoch: i32,
    #[prost(fixed64, tag = "3")]
    attempt: u64,
    #[prost(int64, tag = "4")]
    end_offset: i64,
    #[prost(uint64, tag = "5")]
    bytes: u64,
    #[prost(sint64, tag = "6")]
    max_timestamp: i64,
    #[prost(sint64, tag = "7")]
    newest_ms: i64,
    #[prost(fixed32, tag = "8")]
    index_checksum: u32,
    #[prost(uint32, repeated, tag = "9")]
    epochs: Vec<u32>,
    /// One for each epoch.
    #[prost(int64, repeated, tag = "10")]
    epoch_offsets: Vec<i64>,
}

/// A [`Change`] on its way to the metadata leader.
#[derive(Clone, PartialEq, Message)]
pub struct TierChange {
    #[prost(message, required, tag = "1")]
    proposed: Tier,
    #[prost(int32, tag = "2")]
    leader_epoch: i32,
    #[prost(uint64, tag = "3")]
    generation: u64,
    #[prost(fixed64, tag = "4")]
    store_id: u64,
}

impl From<&TierRecord> for Tier {
    fn from(record: &TierRecord) -> Self {
        match *record {
            TierRecord::Root(state::Root { ref directory, store_id, owner_epoch, last_generation }) => {
                let root = Root { directory: directory.clone(), store_id, owner_epoch, last_generation };
                Tier { kind: Some(Kind::Root(root)), ..Tier::default() }
            }
            TierRecord::Topic { topic, generation } => {
                Tier::of(LogId { topic, partition: 0 }, Kind::Generation(generation))
            }
            TierRecord::Segment { log, segment, ref epochs } => {
                Tier::of(log, Kind::Segment(Segment::of(segment, epochs)))
            }
            TierRecord::Start { log, offset } => Tier::of(log, Kind::Start(offset)),
        }
    }
}

impl TryFrom<Tier> for TierRecord {
    type Error = CodecError;

    fn try_from(message: Tier) -> Result<Self, CodecError> {
        let log = message.log();
        Ok(match message.kind.ok_or(CodecError::UnknownKind)? {
            Kind::Root(Root { directory, store_id, owner_epoch, last_generation }) => {
                TierRecord::Root(state::Root { directory, store_id, owner_epoch, last_generation })
            }
            Kind::Generation(generation) => TierRecord::Topic { topic: log?.topic, generation },
            Kind::Segment(segment) => segment.into_record(log?)?,
            Kind::Start(start) => TierRecord::Start { log: log?, offset: offset(start, 0)? },
        })
    }
}

impl From<&Change> for TierChange {
    fn from(change: &Change) -> Self {
        let (kind, generation, store_id) = match change.action {
            Action::Open => (Kind::Generation(0), 0, 0),
            Action::DeleteBefore(offset) => (Kind::Start(offset), 0, 0),
            Action::Append { generation, store_id, segment, ref epochs } => {
                (Kind::Segment(Segment::of(segment, epochs)), generation, store_id)
            }
        };
        TierChange { proposed: Tier::of(change.log, kind), leader_epoch: change.leader_epoch, generation, store_id }
    }
}

impl TryFrom<TierChange> for Change {
    type Error = CodecError;

    fn try_from(TierChange { proposed, leader_epoch, generation, store_id }: TierChange) -> Result<Self, CodecError> {
        let log = proposed.log()?;
        let action = match proposed.try_into()? {
            TierRecord::Root(_) => return Err(CodecError::UnknownKind),
            TierRecord::Topic { .. } => Action::Open,
            TierRecord::Segment { segment, epochs, .. } => Action::Append { generation, store_id, segment, epochs },
            TierRecord::Start { offset, .. } => Action::DeleteBefore(offset),
        };
        Ok(Change { log, leader_epoch, action })
    }
}

impl Tier {
    fn of(log: LogId, kind: Kind) -> Self {
        Tier { topic_id: log.topic.0.to_vec(), partition: log.partition, kind: Some(kind) }
    }

    fn log(&self) -> Result<LogId, CodecError> {
        Ok(LogId { topic: topic(&self.topic_id)?, partition: self.partition })
    }
}

impl Segment {
    fn of(segment: TieredSegment, epochs: &[EpochStart]) -> Self {
        Segment {
            base_offset: segment.id.base_offset,
            leader_epoch: segment.id.leader_epoch,
            attempt: segment.id.attempt,
            end_offset: segment.end_offset,
            bytes: segment.bytes,
            max_timestamp: segment.max_timestamp,
            newest_ms: segment.newest_ms,
            index_checksum: segment.index_checksum,
            epochs: epochs.iter().map(|entry| entry.epoch.unsigned_abs()).collect(),
            epoch_offsets: epochs.iter().map(|entry| entry.start_offset).collect(),
        }
    }

    fn into_record(self, log: LogId) -> Result<TierRecord, CodecError> {
        let Segment { leader_epoch, attempt, bytes, max_timestamp, newest_ms, index_checksum, .. } = self;
        let id = SegmentId { base_offset: offset(self.base_offset, 0)?, leader_epoch, attempt };
        let end_offset = offset(self.end_offset, id.base_offset + 1)?;
        let segment = TieredSegment { id, end_offset, bytes, max_timestamp, newest_ms, index_checksum };
        let entry = |(epoch, start)| Ok(EpochStart { epoch: narrow(epoch)?, start_offset: offset(start, 0)? });
        let epochs = self.epochs.into_iter().zip(self.epoch_offsets).map(entry).collect::<Result<_, CodecError>>()?;
        Ok(TierRecord::Segment { log, segment, epochs })
    }
}

fn offset(value: i64, min: Offset) -> Result<Offset, CodecError> {
    let is_valid = (min..OFFSET_MAX).contains(&value);
    is_valid.then_some(value).ok_or_else(|| CodecError::Malformed(format!("offset {value} is out of range")))
}
