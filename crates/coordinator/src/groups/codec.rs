//! The bytes of `__consumer_offsets`, in Kafka's own formats, so that Kafka's tools can read it.
//!
//! A key begins with its version, which also says what it is the key of: 0 and 1 a committed offset, 2 a classic group.
//! A value begins with its own version. Written as Kafka 4.x writes them: offsets in version 4, which says of which topic they are, as another
//! may come to have its name (or in 3 where that is not known, or 1, which alone can say when an offset expires), groups in version 3;
//! versions 0 to 4 are read.
//!
//! Source: `OffsetCommitKey`, `OffsetCommitValue`, `GroupMetadataKey`, `GroupMetadataValue` of Apache Kafka's
//! group coordinator.

mod consumer;
mod share;
mod streams;

use chronik_state::group::{GroupRecord, GroupValue, MemberValue, OffsetValue};
use chronik_state::ids::TopicId;

use crate::fields::{CodecError, Reader, Writer};

const OFFSET_KEY_VERSIONS: std::ops::RangeInclusive<i16> = 0..=1;
const GROUP_KEY_VERSION: i16 = 2;
const FLEXIBLE_VERSION: i16 = 4;

/// What a record of the topic says.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Found {
    pub record: GroupRecord,
    /// The topic id of a committed offset, if the record has one.
    pub topic_id: Option<TopicId>,
}

/// Key and value; no value for a tombstone. `topic_id`: of the topic that an offset is of.
pub(crate) fn encode(record: &GroupRecord, topic_id: Option<TopicId>) -> (Vec<u8>, Option<Vec<u8>>) {
    match record {
        GroupRecord::Share { group_id, record } => share::encode(group_id, record),
        GroupRecord::Offset { group_id, topic, partition, value } => {
            let key = Writer::key(*OFFSET_KEY_VERSIONS.end()).string(group_id).string(topic).i32(*partition).finish();
            (key, value.as_ref().map(|value| encode_offset(value, topic_id)))
        }
        GroupRecord::Streams { group_id, record } => streams::encode(group_id, record),
        GroupRecord::Consumer { group_id, record } => consumer::encode(group_id, record),
        GroupRecord::Group { group_id, value } => {
            (Writer::key(GROUP_KEY_VERSION).string(group_id).finish(), value.as_ref().map(encode_group))
        }
    }
}

/// The record, or nothing if it is of a kind that this version does not know: such records are passed over, as
/// Kafka does, so that a newer node's log can be read.
pub(crate) fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Option<Found>, CodecError> {
    let (mut key, record_type) = Reader::key(key)?;
    let mut topic_id = None;
    let record = match record_type {
        _ if streams::RECORD_TYPES.contains(&record_type) => streams::decode(record_type, &mut key, value)?,
        _ if consumer::RECORD_TYPES.contains(&record_type) => consumer::decode(record_type, &mut key, value)?,
        _ if OFFSET_KEY_VERSIONS.contains(&record_type) => {
            let (group_id, topic, partition) = (key.string()?, key.string()?, key.i32()?);
            let (value, id) = value.map(decode_offset).transpose()?.unzip();
            topic_id = id.flatten();
            GroupRecord::Offset { group_id, topic, partition, value }
        }
        _ if share::RECORD_TYPES.contains(&record_type) => share::decode(record_type, &mut key, value)?,
        GROUP_KEY_VERSION => GroupRecord::Group { group_id: key.string()?, value: value.map(decode_group).transpose()? },
        _ => return Ok(None),
    };
    Ok(Some(Found { record, topic_id }))
}

fn encode_offset(value: &OffsetValue, topic_id: Option<TopicId>) -> Vec<u8> {
    let version = match (value.expire_timestamp_ms, topic_id) {
        (Some(_), _) => 1,
        (None, None) => 3,
        (None, Some(_)) => FLEXIBLE_VERSION,
    };
    let mut out = Writer::value(version, version == FLEXIBLE_VERSION);
    out.i64(value.offset);
    if version >= 3 {
        out.i32(value.leader_epoch);
    }
    out.string(&value.metadata).i64(value.commit_timestamp_ms);
    if let Some(expire_timestamp_ms) = value.expire_timestamp_ms {
        out.i64(expire_timestamp_ms);
    }
    out.tagged_fields(&[topic_id.map(|id| id.0.to_vec())]).finish()
}

fn decode_offset(bytes: &[u8]) -> Result<(OffsetValue, Option<TopicId>), CodecError> {
    let (mut reader, version) = Reader::value(bytes, FLEXIBLE_VERSION, FLEXIBLE_VERSION)?;
    let offset = reader.i64()?;
    let leader_epoch = if version >= 3 { reader.i32()? } else { -1 };
    let metadata = reader.string()?;
    let commit_timestamp_ms = reader.i64()?;
    let expires = if version == 1 { reader.i64()? } else { -1 };
    let expire_timestamp_ms = (expires != -1).then_some(expires);
    let [topic_id] = reader.tagged_fields()?;
    let topic_id = topic_id.and_then(|mut field| field.topic_id().ok());
    Ok((OffsetValue { offset, leader_epoch, metadata, commit_timestamp_ms, expire_timestamp_ms }, topic_id))
}

fn encode_group(value: &GroupValue) -> Vec<u8> {
    let mut out = Writer::value(3, false);
    out.string(&value.protocol_type).i32(value.generation_id);
    out.nullable_string(value.protocol_name.as_deref()).nullable_string(value.leader.as_deref());
    out.i64(value.state_timestamp_ms.unwrap_or(-1));
    out.structs(&value.members, |out, member| {
        out.string(&member.member_id).nullable_string(member.group_instance_id.as_deref());
        out.string(&member.client_id).string(&member.client_host);
        out.i32(member.rebalance_timeout_ms).i32(member.session_timeout_ms);
        out.bytes(&member.subscription).bytes(&member.assignment)
    });
    out.finish()
}

fn decode_group(bytes: &[u8]) -> Result<GroupValue, CodecError> {
    let (mut reader, version) = Reader::value(bytes, FLEXIBLE_VERSION, FLEXIBLE_VERSION)?;
    let protocol_type = reader.string()?;
    let generation_id = reader.i32()?;
    let protocol_name = reader.nullable_string()?;
    let leader = reader.nullable_string()?;
    let state_timestamp_ms = if version >= 2 { reader.i64()? } else { -1 };
    let count = reader.count()?;
    let members = (0..count).map(|_| decode_member(&mut reader, version)).collect::<Result<_, _>>()?;
    Ok(GroupValue {
        protocol_type,
        generation_id,
        protocol_name,
        leader,
        state_timestamp_ms: (state_timestamp_ms != -1).then_some(state_timestamp_ms),
        members,
    })
}

fn decode_member(reader: &mut Reader<'_>, version: i16) -> Result<MemberValue, CodecError> {
    let member = MemberValue {
        member_id: reader.string()?,
        group_instance_id: if version >= 3 { reader.nullable_string()? } else { None },
        client_id: reader.string()?,
        client_host: reader.string()?,
        rebalance_timeout_ms: if version >= 1 { reader.i32()? } else { -1 },
        session_timeout_ms: reader.i32()?,
        subscription: reader.bytes()?,
        assignment: reader.bytes()?,
    };
    reader.end()?;
    Ok(member)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset(expire_timestamp_ms: Option<i64>) -> GroupRecord {
        let leader_epoch = if expire_timestamp_ms.is_some() { -1 } else { 7 };
        let metadata = "m".to_owned();
        let value = OffsetValue { offset: 42, leader_epoch, metadata, commit_timestamp_ms: 1_000, expire_timestamp_ms };
        GroupRecord::Offset { group_id: "g".into(), topic: "t".into(), partition: 3, value: Some(value) }
    }

    fn group() -> GroupRecord {
        let member = |name: &str, group_instance_id: Option<&str>| MemberValue {
            member_id: name.into(),
            group_instance_id: group_instance_id.map(String::from),
            client_id: "c".into(),
            client_host: "/127.0.0.1".into(),
            rebalance_timeout_ms: 2,
            session_timeout_ms: 3,
            subscription: vec![4],
            assignment: vec![],
        };
        let value = GroupValue {
            protocol_type: "consumer".into(),
            generation_id: 5,
            protocol_name: Some("range".into()),
            leader: Some("a".into()),
            state_timestamp_ms: Some(6),
            members: vec![member("a", None), member("b", Some("i"))],
        };
        GroupRecord::Group { group_id: "g".into(), value: Some(value) }
    }

    fn round_trip(record: &GroupRecord) -> GroupRecord {
        let (key, value) = encode(record, None);
        decode(Some(&key), value.as_deref()).unwrap().unwrap().record
    }

    fn found(record: GroupRecord) -> Result<Option<Found>, CodecError> {
        Ok(Some(Found { record, topic_id: None }))
    }

    #[test]
    fn what_is_written_is_read() {
        let empty = GroupValue {
            protocol_type: String::new(),
            generation_id: 0,
            protocol_name: None,
            leader: None,
            state_timestamp_ms: None,
            members: vec![],
        };
        for record in [
            offset(None),
            offset(Some(9)),
            group(),
            GroupRecord::Group { group_id: "g".into(), value: Some(empty) },
            GroupRecord::Group { group_id: "g".into(), value: None },
            GroupRecord::Offset { group_id: "g".into(), topic: "t".into(), partition: 3, value: None },
        ] {
            assert_eq!(round_trip(&record), record);
        }
    }

    /// What Kafka 4.3's own `OffsetCommitValue` writes of [`offset`], in each version.
    const OFFSETS: [&str; 5] = [
        "0000000000000000002a00016d00000000000003e8",
        "0001000000000000002a00016d00000000000003e80000000000000009",
        "0002000000000000002a00016d00000000000003e8",
        "0003000000000000002a0000000700016d00000000000003e8",
        "0004000000000000002a00000007026d00000000000003e800",
    ];

    /// What Kafka 4.3's own `GroupMetadataValue` writes of [`group`], in each version.
    const GROUPS: [&str; 5] = [
        concat!(
            "00000008636f6e73756d657200000005000572616e676500016100000002000161000163000a2f3132372e302e302e31",
            "00000003000000010400000000000162000163000a2f3132372e302e302e3100000003000000010400000000",
        ),
        concat!(
            "00010008636f6e73756d657200000005000572616e676500016100000002000161000163000a2f3132372e302e302e31",
            "0000000200000003000000010400000000000162000163000a2f3132372e302e302e3100000002000000030000000104",
            "00000000",
        ),
        concat!(
            "00020008636f6e73756d657200000005000572616e6765000161000000000000000600000002000161000163000a2f31",
            "32372e302e302e310000000200000003000000010400000000000162000163000a2f3132372e302e302e310000000200",
            "000003000000010400000000",
        ),
        concat!(
            "00030008636f6e73756d657200000005000572616e6765000161000000000000000600000002000161ffff000163000a",
            "2f3132372e302e302e310000000200000003000000010400000000000162000169000163000a2f3132372e302e302e31",
            "0000000200000003000000010400000000",
        ),
        concat!(
            "000409636f6e73756d6572000000050672616e6765026100000000000000060302610002630b2f3132372e302e302e31",
            "0000000200000003020401000262026902630b2f3132372e302e302e3100000002000000030204010000",
        ),
    ];

    fn bytes(hex: &str) -> Vec<u8> {
        (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
    }

    #[test]
    fn bytes_are_those_that_kafka_writes() {
        let (key, value) = encode(&offset(None), None);
        assert_eq!((key, value.unwrap()), (bytes("000100016700017400000003"), bytes(OFFSETS[3])));
        assert_eq!(encode(&offset(Some(9)), Some(TopicId([7; 16]))).1.unwrap(), bytes(OFFSETS[1]));
        let (key, value) = encode(&group(), None);
        assert_eq!((key, value.unwrap()), (bytes("0002000167"), bytes(GROUPS[3])));
    }

    #[test]
    fn every_version_that_kafka_wrote_is_read() {
        for (version, hex) in OFFSETS.into_iter().enumerate() {
            let mut expected = offset((version == 1).then_some(9));
            if let (GroupRecord::Offset { value: Some(value), .. }, 0..3) = (&mut expected, version) {
                value.leader_epoch = -1;
            }
            assert_eq!(decode(Some(&bytes("000100016700017400000003")), Some(&bytes(hex))), found(expected));
        }
        for (version, hex) in GROUPS.into_iter().enumerate() {
            let mut expected = group();
            let GroupRecord::Group { value: Some(value), .. } = &mut expected else { unreachable!() };
            value.state_timestamp_ms = value.state_timestamp_ms.filter(|_| version >= 2);
            for member in &mut value.members {
                member.group_instance_id.take_if(|_| version < 3);
                member.rebalance_timeout_ms = if version >= 1 { 2 } else { -1 };
            }
            assert_eq!(decode(Some(&bytes("0002000167")), Some(&bytes(hex))), found(expected), "version {version}");
        }
    }

    /// As `OffsetCommitValue` of Kafka has it since its version 4: tag 0, 16 bytes.
    #[test]
    fn an_offset_says_of_which_topic_it_is() {
        let (key, value) = encode(&offset(None), Some(TopicId([7; 16])));
        let value = value.unwrap();
        let expected = [&bytes(OFFSETS[4])[..OFFSETS[4].len() / 2 - 1], &[1, 0, 16], &[7; 16]].concat();
        assert_eq!(value, expected);
        assert_eq!(decode(Some(&key), Some(&value)), Ok(Some(Found { record: offset(None), topic_id: Some(TopicId([7; 16])) })));
    }

    /// Fields that a newer node adds to the flexible version are passed over.
    #[test]
    fn tagged_fields_are_passed_over() {
        let mut value = bytes(OFFSETS[4]);
        *value.last_mut().unwrap() = 1;
        value.extend([5, 2, 9, 9]);
        assert_eq!(decode(Some(&bytes("000100016700017400000003")), Some(&value)), found(offset(None)));
    }

    #[test]
    fn what_nobody_knows_is_passed_over_and_damage_is_told() {
        assert_eq!(decode(Some(b"\0\x63\x01"), Some(b"x")), Ok(None));
        assert_eq!(decode(None, None), Err(CodecError::NoKey));
        assert_eq!(decode(Some(b"\0\x02\0\x01g"), Some(b"\0\x05")), Err(CodecError::ValueVersion(5)));
        for record in [offset(None), group()] {
            let (key, value) = encode(&record, None);
            let value = value.unwrap();
            for length in 0..value.len() {
                assert!(decode(Some(&key), Some(&value[..length])).is_err());
            }
            for length in 0..key.len() {
                assert!(decode(Some(&key[..length]), Some(&value)).is_err());
            }
        }
    }
}
