//! The records of `__share_group_state`: Kafka's `ShareSnapshotKey` and `ShareSnapshotValue`.
//!
//! Kafka's ranges cannot hold a parked or waiting record. Progress with such records, or with archiving ones, is in a
//! tagged field. Kafka's fields then have only the start offset, so that a reader without the field loses no record.

use chronik_state::ids::{LogId, Offset, TimestampMs};
use chronik_state::share::store::{Entry, Epochs, StateRecord};
use chronik_state::share::{Cause, DeliveryState, Loss, Progress, StateRange, Status};

use crate::fields::{CodecError, Reader, Writer};

const SNAPSHOT: i16 = 0;
/// Kafka ties update records to their snapshot with this number. There are no update records here.
const SNAPSHOT_EPOCH: i32 = 0;
/// The tag of `first_partition_count`, well above Kafka's own. Kafka and version 0.7 skip it.
const PARTITION_COUNT_TAG: usize = 31;
const QUEUE_TAG: usize = 32;
const DEAD_COUNT_TAG: usize = 33;
const LOSS_TAG: usize = 34;
const TAGS: usize = LOSS_TAG + 1;

/// The states by their numbers. Kafka's ranges have only 0, 2 and 4. A record with [`WAITING`] also has a time.
const STATES: [DeliveryState; 7] = [
    DeliveryState::Available,
    DeliveryState::Available,
    DeliveryState::Acknowledged,
    DeliveryState::Archiving(Cause::Rejected),
    DeliveryState::Archived,
    DeliveryState::Archiving(Cause::Exhausted),
    DeliveryState::Archiving(Cause::Deleted),
];
const WAITING: i8 = 1;

pub(crate) fn encode_key(record: &StateRecord) -> Vec<u8> {
    let LogId { topic, partition } = record.partition;
    Writer::key(SNAPSHOT).string(&record.group_id).topic_id(topic).i32(partition).finish()
}

pub(crate) fn encode_entry(entry: &Entry, now_ms: TimestampMs) -> Vec<u8> {
    let Entry { epochs, progress, is_initial, first_partition_count } = entry;
    let is_plain = progress.parked().is_empty() && !progress.has_pending();
    let (ranges, complete_count) = if is_plain { (progress.ranges(), progress.complete_count()) } else { (&[][..], 0) };
    let mut out = Writer::value(0, true);
    out.i32(SNAPSHOT_EPOCH).i32(epochs.state).i32(epochs.leader).i64(progress.start_offset()).i64(now_ms).i64(now_ms);
    out.structs(ranges, |out, range| {
        out.i64(range.first_offset).i64(range.last_offset).i8(code_of(range.status)).i16(range.status.delivery_count)
    });
    let mut fields = [const { None }; TAGS];
    fields[0] = (!is_initial).then(|| Writer::field().i32(complete_count as i32).finish());
    fields[PARTITION_COUNT_TAG] = first_partition_count.map(|count| Writer::field().i32(count).finish());
    fields[QUEUE_TAG] = (!is_plain).then(|| encode_queue(progress));
    fields[DEAD_COUNT_TAG] = (progress.dead_count() > 0).then(|| Writer::field().i64(progress.dead_count()).finish());
    let Loss { deleted, accepted, counted_offset, counted_end_offset } = progress.loss();
    fields[LOSS_TAG] = (deleted > 0 || counted_end_offset > 0)
        .then(|| Writer::field().i64(deleted).i64(accepted).i64(counted_offset).i64(counted_end_offset).finish());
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
        let plain = Progress::new(start_offset, value.structs(decode_range)?).ok_or(CodecError::Malformed)?;
        let [complete_count, .., partition_count, queue, dead_count, loss] = value.tagged_fields::<TAGS>()?;
        let first_partition_count = partition_count.map(|mut field| field.i32()).transpose()?;
        let progress = queue.map_or(Ok(plain), |mut field| decode_queue(&mut field))?;
        let progress = progress.with_dead_count(dead_count.map_or(Ok(0), |mut field| field.i64())?);
        let progress = progress.with_loss(loss.map_or(Ok(Loss::default()), |mut field| decode_loss(&mut field))?);
        Ok(Entry { epochs, progress, is_initial: complete_count.is_none(), first_partition_count })
    })
}

fn decode_loss(field: &mut Reader<'_>) -> Result<Loss, CodecError> {
    Ok(Loss {
        deleted: field.i64()?,
        accepted: field.i64()?,
        counted_offset: field.i64()?,
        counted_end_offset: field.i64()?,
    })
}

fn decode_range(value: &mut Reader<'_>) -> Result<StateRange, CodecError> {
    let (first_offset, last_offset, state) = (value.i64()?, value.i64()?, state_of(value.i8()?)?);
    Ok(StateRange { first_offset, last_offset, status: Status { state, delivery_count: value.i16()?, due_ms: 0 } })
}

/// Each acknowledgement rewrites all waiting records, so offsets and times are differences from the ones before.
fn encode_queue(progress: &Progress) -> Vec<u8> {
    let (mut out, mut previous) = (Writer::field(), Previous::default());
    out.array(progress.parked(), |out, (offset, status)| {
        previous.write_offset(out, *offset);
        previous.write_status(out, *status)
    });
    previous.write_offset(&mut out, progress.window_offset());
    out.array(progress.ranges(), |out, range| {
        previous.write_offset(out, range.first_offset);
        previous.write_offset(out, range.last_offset);
        previous.write_status(out, range.status)
    });
    out.finish()
}

fn decode_queue(field: &mut Reader<'_>) -> Result<Progress, CodecError> {
    let mut previous = Previous::default();
    let parked = field.array(|field| Ok((previous.read_offset(field)?, previous.read_status(field)?)))?;
    let window_offset = previous.read_offset(field)?;
    let ranges = field.array(|field| {
        let (first_offset, last_offset) = (previous.read_offset(field)?, previous.read_offset(field)?);
        Ok(StateRange { first_offset, last_offset, status: previous.read_status(field)? })
    })?;
    Progress::new(window_offset, ranges).and_then(|progress| progress.with_parked(parked)).ok_or(CodecError::Malformed)
}

/// The last offset and the last time in the field.
#[derive(Default)]
struct Previous {
    offset: Offset,
    due_ms: TimestampMs,
}

impl Previous {
    fn write_offset(&mut self, out: &mut Writer, offset: Offset) {
        out.varlong(offset - std::mem::replace(&mut self.offset, offset));
    }

    fn write_status<'w>(&mut self, out: &'w mut Writer, status: Status) -> &'w mut Writer {
        out.i8(code_of(status)).varlong(status.delivery_count.into());
        if status.is_waiting() {
            out.varlong(status.due_ms - std::mem::replace(&mut self.due_ms, status.due_ms));
        }
        out
    }

    fn read_offset(&mut self, field: &mut Reader<'_>) -> Result<Offset, CodecError> {
        self.offset = self.offset.wrapping_add(field.varlong()?);
        Ok(self.offset)
    }

    fn read_status(&mut self, field: &mut Reader<'_>) -> Result<Status, CodecError> {
        let code = field.i8()?;
        let delivery_count = i16::try_from(field.varlong()?).map_err(|_| CodecError::Malformed)?;
        if code == WAITING {
            self.due_ms = self.due_ms.wrapping_add(field.varlong()?);
        }
        Ok(Status { state: state_of(code)?, delivery_count, due_ms: if code == WAITING { self.due_ms } else { 0 } })
    }
}

fn code_of(status: Status) -> i8 {
    let code = STATES.iter().position(|state| *state == status.state).expect("each state has a number");
    if status.is_waiting() { WAITING } else { code as i8 }
}

fn state_of(code: i8) -> Result<DeliveryState, CodecError> {
    usize::try_from(code).ok().and_then(|code| STATES.get(code).copied()).ok_or(CodecError::Malformed)
}

#[cfg(test)]
mod tests {
    use chronik_state::share::PARKED_RECORDS_MAX;

    use super::*;

    #[test]
    fn parked_and_waiting_records_survive_their_encoding_in_few_bytes() {
        const NOW_MS: TimestampMs = 1_800_000_000_000;
        let status = |number: i64| match STATES[[0, 1, 3, 5][number as usize % 4]] {
            state if number % 4 == 1 => Status { state, delivery_count: 1, due_ms: NOW_MS + number * 7919 % 60_000 },
            state => Status { state, delivery_count: 5, due_ms: 0 },
        };
        let parked = Vec::from_iter((0..PARKED_RECORDS_MAX as i64).map(|number| (number * 10, status(number))));
        let range = StateRange { first_offset: 1 << 40, last_offset: (1 << 40) + 5, status: status(1) };
        let progress = Progress::new(1 << 40, vec![range]).unwrap().with_parked(parked).unwrap().with_dead_count(3);
        let progress = progress.with_loss(Loss { deleted: 7, accepted: 2, counted_offset: 4, counted_end_offset: 11 });
        let entry = Entry { epochs: Epochs::default(), progress, is_initial: false, first_partition_count: Some(2) };
        let bytes = encode_entry(&entry, NOW_MS);
        assert!(bytes.len() < 4 * PARKED_RECORDS_MAX, "{}", bytes.len());
        assert_eq!(decode_entry(Some(&bytes)).unwrap(), Some(entry));
    }
}
