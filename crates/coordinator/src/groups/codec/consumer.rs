//! The records of consumer groups (KIP-848), as Kafka's `ConsumerGroup*Key` and `ConsumerGroup*Value` define them.

use std::sync::Arc;

use chronik_state::group::consumer::{
    ClassicMember, ConsumerRecord, Current, GroupEpoch, Held, Member, MemberState, PatternTopics, TargetEpoch,
};
use chronik_state::group::{GroupRecord, Protocol};
use chronik_state::ids::LogId;

use crate::fields::{CodecError, Reader, Writer};

const EPOCH: i16 = 3;
const MEMBER: i16 = 5;
const TARGET_EPOCH: i16 = 6;
const TARGET: i16 = 7;
const CURRENT: i16 = 8;
const PATTERN: i16 = 16;

pub(super) const RECORD_TYPES: [i16; 6] = [EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, PATTERN];

/// Returns key and value.
pub(super) fn encode(group_id: &str, record: &ConsumerRecord) -> (Vec<u8>, Option<Vec<u8>>) {
    let out = &mut Writer::value(0, true);
    let (record_type, name, value) = match record {
        ConsumerRecord::Epoch(value) => {
            (EPOCH, None, value.map(|value| write_epoch(out, value.epoch, value.metadata_hash)))
        }
        ConsumerRecord::TargetEpoch(value) => {
            (TARGET_EPOCH, None, value.map(|value| write_epoch(out, value.epoch, value.timestamp_ms)))
        }
        ConsumerRecord::Member(id, value) => (MEMBER, Some(id), value.as_ref().map(|value| write_member(out, value))),
        ConsumerRecord::Target(id, value) => {
            (TARGET, Some(id), value.as_ref().map(|value| out.assignment(value).end().finish()))
        }
        ConsumerRecord::Current(id, value) => {
            (CURRENT, Some(id), value.as_ref().map(|value| write_current(out, value)))
        }
        ConsumerRecord::Pattern(pattern, value) => {
            (PATTERN, Some(pattern), value.as_ref().map(|value| write_pattern(out, value)))
        }
    };
    let mut key = Writer::key(record_type);
    key.string(group_id);
    if let Some(name) = name {
        key.string(name);
    }
    (key.finish(), value)
}

/// Reads a record of one of the [`RECORD_TYPES`].
pub(super) fn decode(record_type: i16, key: &mut Reader<'_>, value: Option<&[u8]>) -> Result<GroupRecord, CodecError> {
    let group_id = key.string()?;
    let epoch = || Reader::flexible_value(value, read_epoch);
    let record = match record_type {
        EPOCH => ConsumerRecord::Epoch(epoch()?.map(|(epoch, metadata_hash)| GroupEpoch { epoch, metadata_hash })),
        TARGET_EPOCH => {
            ConsumerRecord::TargetEpoch(epoch()?.map(|(epoch, timestamp_ms)| TargetEpoch { epoch, timestamp_ms }))
        }
        MEMBER => ConsumerRecord::Member(key.string()?, Reader::flexible_value(value, read_member)?.map(Arc::new)),
        TARGET => {
            ConsumerRecord::Target(key.string()?, Reader::flexible_value(value, Reader::assignment)?.map(Arc::new))
        }
        CURRENT => ConsumerRecord::Current(key.string()?, Reader::flexible_value(value, read_current)?.map(Arc::new)),
        PATTERN => ConsumerRecord::Pattern(key.string()?, Reader::flexible_value(value, read_pattern)?.map(Arc::new)),
        _ => return Err(CodecError::Malformed),
    };
    Ok(GroupRecord::Consumer { group_id, record })
}

/// Both epoch records have an int32 and a tagged int64.
fn write_epoch(out: &mut Writer, epoch: i32, tagged: i64) -> Vec<u8> {
    out.i32(epoch).tagged_fields(&[(tagged != 0).then(|| Writer::field().i64(tagged).finish())]).finish()
}

fn read_epoch(reader: &mut Reader<'_>) -> Result<(i32, i64), CodecError> {
    let (epoch, [tagged]) = (reader.i32()?, reader.tagged_fields()?);
    Ok((epoch, tagged.map_or(Ok(0), |mut field| field.i64())?))
}

fn write_member(out: &mut Writer, member: &Member) -> Vec<u8> {
    out.nullable_string(member.instance_id.as_deref()).nullable_string(member.rack_id.as_deref());
    out.string(&member.client_id).string(&member.client_host);
    out.array(member.topics.iter().map(String::as_str), Writer::string).string(&member.pattern);
    out.i32(member.rebalance_timeout_ms).nullable_string(member.assignor.as_deref());
    // Kafka reads a missing field as an empty structure, so null is written out.
    let mut field = Writer::field();
    field.i8(member.classic.is_some().into());
    if let Some(classic) = &member.classic {
        field.i32(classic.session_timeout_ms);
        field.structs(&classic.protocols, |out, protocol| out.string(&protocol.name).bytes(&protocol.metadata)).end();
    }
    out.tagged_fields(&[Some(field.finish())]).finish()
}

fn read_member(reader: &mut Reader<'_>) -> Result<Member, CodecError> {
    let mut member = Member {
        instance_id: reader.nullable_string()?,
        rack_id: reader.nullable_string()?,
        client_id: reader.string()?,
        client_host: reader.string()?,
        topics: Arc::new(reader.array(Reader::string)?),
        pattern: reader.nullable_string()?.unwrap_or_default(),
        rebalance_timeout_ms: reader.i32()?,
        assignor: reader.nullable_string()?,
        classic: None,
    };
    if let [Some(mut field)] = reader.tagged_fields()?
        && field.i8()? > 0
    {
        member.classic = Some(ClassicMember {
            session_timeout_ms: field.i32()?,
            protocols: field.structs(|field| Ok(Protocol { name: field.string()?, metadata: field.bytes()? }))?,
        });
    }
    Ok(member)
}

fn write_current(out: &mut Writer, current: &Current) -> Vec<u8> {
    out.i32(current.epoch).i32(current.previous_epoch).i8(current.state as i8);
    for held in [&current.assigned, &current.revoking] {
        let held = Vec::from_iter(held);
        let topics = Vec::from_iter(held.chunk_by(|(one, _), (other, _)| one.topic == other.topic));
        out.array(topics, |out, topic| {
            let epochs = Writer::field().array(topic.iter().map(|(_, epoch)| **epoch), Writer::i32).finish();
            out.topic_id(topic[0].0.topic).array(topic.iter().map(|(id, _)| id.partition), Writer::i32);
            out.tagged_fields(&[Some(epochs)])
        });
    }
    out.end().finish()
}

fn read_current(reader: &mut Reader<'_>) -> Result<Current, CodecError> {
    let (epoch, previous_epoch) = (reader.i32()?, reader.i32()?);
    let state = match reader.i8()? {
        0 => MemberState::Stable,
        1 => MemberState::Revoking,
        // Also for the states of later versions: the next heartbeat reconciles a waiting member.
        _ => MemberState::Waiting,
    };
    Ok(Current {
        epoch,
        previous_epoch,
        state,
        assigned: read_held(reader, epoch)?,
        revoking: read_held(reader, epoch)?,
    })
}

fn read_held(reader: &mut Reader<'_>, member_epoch: i32) -> Result<Held, CodecError> {
    let mut held = Held::new();
    for _ in 0..reader.count()? {
        let (topic, partitions): (_, Vec<i32>) = (reader.topic_id()?, reader.array(Reader::i32)?);
        let mut epochs = Vec::new();
        if let [Some(mut field)] = reader.tagged_fields()?
            && !field.skip_null_array()
        {
            epochs = field.array(Reader::i32)?;
        }
        epochs.resize(partitions.len(), member_epoch.max(0));
        held.extend(partitions.into_iter().map(|partition| LogId { topic, partition }).zip(epochs));
    }
    Ok(held)
}

fn write_pattern(out: &mut Writer, value: &PatternTopics) -> Vec<u8> {
    out.array(value.topics.iter().map(String::as_str), Writer::string)
        .i64(value.version)
        .i64(value.timestamp_ms)
        .end()
        .finish()
}

fn read_pattern(reader: &mut Reader<'_>) -> Result<PatternTopics, CodecError> {
    Ok(PatternTopics { topics: reader.array(Reader::string)?, version: reader.i64()?, timestamp_ms: reader.i64()? })
}

#[cfg(test)]
mod tests {
    use chronik_state::ids::TopicId;

    use super::*;

    /// The keys and values that Kafka 4.3's own classes write for [`records`].
    const KAFKA: [(&str, &str); 7] = [
        ("0003000167", "0000000000050100080000000000000006"),
        ("0006000167", "00000000000500"),
        ("000500016700016d", "00000269000263026802027404742e2a000000090672616e676501000100"),
        ("000500016700016d", "00000269000263026802027404742e2a000000090672616e676501000c010000000802027002010000"),
        ("000700016700016d", "000002070707070707070707070707070707070300000000000000010000"),
        (
            "000800016700016d",
            "000000000005000000040102070707070707070707070707070707070300000000000000010100090300000002000000\
             0302070707070707070707070707070707070200000002010005020000000400",
        ),
        ("00100001670003742e2a", "00000202740000000000000001000000000000000200"),
    ];

    fn records() -> [ConsumerRecord; 7] {
        let topic = TopicId([7; 16]);
        let member = |classic| Member {
            instance_id: Some("i".into()),
            rack_id: None,
            client_id: "c".into(),
            client_host: "h".into(),
            topics: Arc::new(["t".into()].into()),
            pattern: "t.*".into(),
            rebalance_timeout_ms: 9,
            assignor: Some("range".into()),
            classic,
        };
        let classic =
            ClassicMember { session_timeout_ms: 8, protocols: vec![Protocol { name: "p".into(), metadata: vec![1] }] };
        let held = |partition| (LogId { topic, partition }, partition + 2);
        let (assigned, revoking) = ([held(0), held(1)].into(), [held(2)].into());
        let current = Current { epoch: 5, previous_epoch: 4, state: MemberState::Revoking, assigned, revoking };
        let matched = PatternTopics { topics: ["t".into()].into(), version: 1, timestamp_ms: 2 };
        [
            ConsumerRecord::Epoch(Some(GroupEpoch { epoch: 5, metadata_hash: 6 })),
            ConsumerRecord::TargetEpoch(Some(TargetEpoch { epoch: 5, timestamp_ms: 0 })),
            ConsumerRecord::Member("m".into(), Some(member(None).into())),
            ConsumerRecord::Member("m".into(), Some(member(Some(classic)).into())),
            ConsumerRecord::Target("m".into(), Some(Arc::new([(topic, [0, 1].into())].into()))),
            ConsumerRecord::Current("m".into(), Some(current.into())),
            ConsumerRecord::Pattern("t.*".into(), Some(matched.into())),
        ]
    }

    #[test]
    fn records_have_the_bytes_that_kafka_writes() {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        for (record, expected) in records().into_iter().zip(KAFKA) {
            let (key, Some(value)) = encode("g", &record) else { panic!("{record:?} has a value") };
            assert_eq!((hex(&key).as_str(), hex(&value).as_str()), expected);
            let read = |value| super::super::decode(Some(&key), value).map(|found| found.unwrap().record);
            assert_eq!(read(Some(&value)), Ok(GroupRecord::Consumer { group_id: "g".into(), record }));
            assert_eq!(super::super::encode(&read(None).unwrap(), None), (key.clone(), None));
            assert!((0..value.len() - 1).all(|length| read(Some(&value[..length])).is_err()));
        }
    }
}
