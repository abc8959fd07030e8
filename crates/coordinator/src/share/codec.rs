//! The records of `__share_group_state`: Kafka's `ShareSnapshotKey` and `ShareSnapshotValue`.

use chronik_state::ids::{LogId, TimestampMs};
use chronik_state::share::store::{Entry, Epochs, StateRecord};
use chronik_state::share::{DeliveryState, Progress, StateRange};

use crate::fields::{CodecError, Reader, Writer};

const SNAPSHOT: i16 = 0;
/// Kafka ties update records to their snapshot with this number. There are no update records here.
const SNAPSHOT_EPOCH: i32 = 0;
/// The tag of `first_partition_count`, well above Kafka's own. Kafka and version 0.7 skip it.
const PARTITION_COUNT_TAG: usize = 31;

pub(super) fn encode_key(record: &StateRecord) -> Vec<u8> {
    let LogId { topic, partition } = record.partition;
    Writer::key(SNAPSHOT).string(&record.group_id).topic_id(topic).i32(partition).finish()
}

pub(crate) fn encode_entry(entry: &Entry, now_ms: TimestampMs) -> Vec<u8> {
    let Entry { epochs, progress, is_initial, first_partition_count } = entry;
    let mut out = Writer::value(0, true);
    out.i32(SNAPSHOT_EPOCH).i32(epochs.state).i32(epochs.leader).i64(progress.start_offset()).i64(now_ms).i64(now_ms);
    out.structs(progress.ranges(), |out, range| {
        out.i64(range.first_offset).i64(range.last_offset).i8(range.state as i8).i16(range.delivery_count)
    });
    let mut fields = [const { None }; PARTITION_COUNT_TAG + 1];
    fields[0] = (!is_initial).then(|| Writer::field().i32(progress.complete_count()).finish());
    fields[PARTITION_COUNT_TAG] = first_partition_count.map(|count| Writer::field().i32(count).finish());
    out.tagged_fields(&fields).finish()
}

/// Returns `None` for a record of another type.
pub(super) fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<Option<StateRecord>, CodecError> {
    let (mut key, SNAPSHOT) = Reader::key(key)? else { return Ok(None) };
    let (group_id, partition) = (key.string()?, LogId { topic: key.topic_id()?, partition: key.i32()? });
    Ok(Some(StateRecord { group_id, partition, entry: decode_entry(value)? }))
}

pub(crate) fn decode_entry(value: Option<&[u8]>) -> Result<Option<Entry>, CodecError> {
    Reader::flexible_value(value, |value| {
        let (_snapshot_epoch, epochs) = (value.i32()?, Epochs { state: value.i32()?, leader: value.i32()? });
        let (start_offset, _created_ms, _written_ms) = (value.i64()?, value.i64()?, value.i64()?);
        let progress = Progress::new(start_offset, value.structs(decode_range)?).ok_or(CodecError::Malformed)?;
        let [complete_count, .., partition_count] = value.tagged_fields::<{ PARTITION_COUNT_TAG + 1 }>()?;
        let first_partition_count = partition_count.map(|mut field| field.i32()).transpose()?;
        Ok(Entry { epochs, progress, is_initial: complete_count.is_none(), first_partition_count })
    })
}

fn decode_range(value: &mut Reader<'_>) -> Result<StateRange, CodecError> {
    let (first_offset, last_offset) = (value.i64()?, value.i64()?);
    let state = DeliveryState::from_code(value.i8()?).ok_or(CodecError::Malformed)?;
    Ok(StateRange { first_offset, last_offset, state, delivery_count: value.i16()? })
}
