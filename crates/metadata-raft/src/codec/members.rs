//! The messages of `chronik.version` 3: transitions of nodes, and the moves that follow from them.

use chronik_state::ids::LogId;
use chronik_state::metadata::record::{MoveOriginRecord, RebalanceRecord, Transition};
use prost::Message;

use super::{CodecError, narrow, topic};

/// The position is the stored number.
const TRANSITIONS: [Option<Transition>; 7] = [
    None,
    Some(Transition::Joining),
    Some(Transition::Replacing),
    Some(Transition::Leaving { fewer_copies: false }),
    Some(Transition::Leaving { fewer_copies: true }),
    Some(Transition::Away),
    Some(Transition::Returning),
];

#[derive(Clone, PartialEq, Message)]
pub(super) struct Rebalance {
    #[prost(bool, tag = "1")]
    is_active: bool,
    #[prost(uint32, tag = "2")]
    copies: u32,
    #[prost(uint64, optional, tag = "3")]
    throttle_bytes_per_second: Option<u64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct MoveOrigin {
    #[prost(bytes = "vec", tag = "1")]
    topic_id: Vec<u8>,
    #[prost(sint32, tag = "2")]
    partition: i32,
    #[prost(sint32, repeated, tag = "3")]
    replicas: Vec<i32>,
}

pub(super) fn encode_transition(transition: Option<Transition>) -> u32 {
    TRANSITIONS.iter().position(|known| *known == transition).expect("every transition has a number") as u32
}

pub(super) fn decode_transition(number: u32) -> Result<Option<Transition>, CodecError> {
    TRANSITIONS.get(number as usize).copied().ok_or(CodecError::UnknownKind)
}

impl From<&RebalanceRecord> for Rebalance {
    fn from(&RebalanceRecord { is_active, copies, throttle_bytes_per_second }: &RebalanceRecord) -> Self {
        Rebalance { is_active, copies: copies.into(), throttle_bytes_per_second }
    }
}

impl TryFrom<Rebalance> for RebalanceRecord {
    type Error = CodecError;

    fn try_from(Rebalance { is_active, copies, throttle_bytes_per_second }: Rebalance) -> Result<Self, CodecError> {
        Ok(RebalanceRecord { is_active, copies: narrow(copies)?, throttle_bytes_per_second })
    }
}

impl From<&MoveOriginRecord> for MoveOrigin {
    fn from(MoveOriginRecord { log, replicas }: &MoveOriginRecord) -> Self {
        MoveOrigin { topic_id: log.topic.0.to_vec(), partition: log.partition, replicas: replicas.clone() }
    }
}

impl TryFrom<MoveOrigin> for MoveOriginRecord {
    type Error = CodecError;

    fn try_from(MoveOrigin { topic_id, partition, replicas }: MoveOrigin) -> Result<Self, CodecError> {
        Ok(MoveOriginRecord { log: LogId { topic: topic(&topic_id)?, partition }, replicas })
    }
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::TopicId;
    use chronik_state::metadata::record::{BrokerRecord, Record};

    use super::*;
    use crate::decision;

    #[test]
    fn records_of_members_are_read_as_written() {
        let broker = BrokerRecord::unregistered(4, [7; 16], Vec::new(), None);
        let mut records =
            Vec::from(TRANSITIONS.map(|transition| Record::Broker(BrokerRecord { transition, ..broker.clone() })));
        records.extend([
            Record::UnregisterBroker(0),
            Record::Rebalance(RebalanceRecord::default()),
            Record::Rebalance(RebalanceRecord {
                is_active: true,
                copies: 3,
                throttle_bytes_per_second: Some(u64::MAX),
            }),
            Record::MoveOrigin(MoveOriginRecord {
                log: LogId { topic: TopicId([9; 16]), partition: 5 },
                replicas: vec![3, 1],
            }),
        ]);
        assert_eq!(decision::decode(&decision::encode(&records)), Ok(records));
        assert_eq!(decode_transition(7), Err(CodecError::UnknownKind));
    }
}
