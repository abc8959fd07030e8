//! The records of share groups in `__consumer_offsets`: Kafka's record types 10 to 14.

use std::ops::RangeInclusive;

use chronik_state::group::GroupRecord;
use chronik_state::group::share::{CurrentAssignment, GroupEpoch, ShareMember, ShareRecord, TargetEpoch};

use crate::fields::{CodecError, Reader, Writer};

const MEMBER: i16 = 10;
const EPOCH: i16 = 11;
const TARGET_EPOCH: i16 = 12;
const TARGET: i16 = 13;
const CURRENT: i16 = 14;
pub(super) const RECORD_TYPES: RangeInclusive<i16> = MEMBER..=CURRENT;

/// The only state that a member of a share group has.
const STABLE: i8 = 0;

pub(super) fn encode(group_id: &str, record: &ShareRecord) -> (Vec<u8>, Option<Vec<u8>>) {
    let of_group = |record_type| Writer::key(record_type).string(group_id).finish();
    let of_member = |record_type, member_id| Writer::key(record_type).string(group_id).string(member_id).finish();
    let mut out = Writer::value(0, true);
    match record {
        ShareRecord::Epoch(value) => {
            (of_group(EPOCH), value.map(|value| out.i32(value.epoch).i64(value.metadata_hash).end().finish()))
        }
        ShareRecord::TargetEpoch(value) => {
            let write = |value: TargetEpoch| {
                out.i32(value.epoch).tagged_fields(&[Some(Writer::field().i64(value.timestamp_ms).finish())]).finish()
            };
            (of_group(TARGET_EPOCH), value.map(write))
        }
        ShareRecord::Member(id, value) => {
            let write = |value: &ShareMember| {
                out.nullable_string(value.rack_id.as_deref()).string(&value.client_id).string(&value.client_host);
                out.array(&value.topics, |out, name| out.string(name)).end().finish()
            };
            (of_member(MEMBER, id), value.as_ref().map(write))
        }
        ShareRecord::Target(id, value) => {
            (of_member(TARGET, id), value.as_ref().map(|value| out.assignment(value).end().finish()))
        }
        ShareRecord::Current(id, value) => {
            let write = |value: &CurrentAssignment| {
                out.i32(value.epoch).i32(value.previous_epoch).i8(STABLE).assignment(&value.partitions).end().finish()
            };
            (of_member(CURRENT, id), value.as_ref().map(write))
        }
    }
}

pub(super) fn decode(record_type: i16, key: &mut Reader<'_>, value: Option<&[u8]>) -> Result<GroupRecord, CodecError> {
    let group_id = key.string()?;
    let record = match record_type {
        EPOCH => ShareRecord::Epoch(Reader::flexible_value(value, epoch)?),
        TARGET_EPOCH => ShareRecord::TargetEpoch(Reader::flexible_value(value, target_epoch)?),
        MEMBER => ShareRecord::Member(key.string()?, Reader::flexible_value(value, member)?),
        TARGET => ShareRecord::Target(key.string()?, Reader::flexible_value(value, Reader::assignment)?),
        _ => ShareRecord::Current(key.string()?, Reader::flexible_value(value, current)?),
    };
    Ok(GroupRecord::Share { group_id, record })
}

fn epoch(value: &mut Reader<'_>) -> Result<GroupEpoch, CodecError> {
    Ok(GroupEpoch { epoch: value.i32()?, metadata_hash: value.i64()? })
}

fn target_epoch(value: &mut Reader<'_>) -> Result<TargetEpoch, CodecError> {
    let (epoch, [timestamp]) = (value.i32()?, value.tagged_fields()?);
    Ok(TargetEpoch { epoch, timestamp_ms: timestamp.map_or(Ok(0), |mut field| field.i64())? })
}

fn member(value: &mut Reader<'_>) -> Result<ShareMember, CodecError> {
    let (rack_id, client_id, client_host) = (value.nullable_string()?, value.string()?, value.string()?);
    Ok(ShareMember { rack_id, client_id, client_host, topics: value.array(Reader::string)? })
}

fn current(value: &mut Reader<'_>) -> Result<CurrentAssignment, CodecError> {
    let (epoch, previous_epoch, _state) = (value.i32()?, value.i32()?, value.i8()?);
    Ok(CurrentAssignment { epoch, previous_epoch, partitions: value.assignment()? })
}
