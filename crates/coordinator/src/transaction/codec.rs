//! The records of `__transaction_state`: Kafka's `TransactionLogKey` 0 and `TransactionLogValue` 1.

use chronik_state::transaction::{Partitions, Producer, Transaction, TransactionState};

use crate::fields::{CodecError, Reader, Writer};

const KEY_TYPE: i16 = 0;
const VALUE_VERSION: i16 = 1;
const PREVIOUS_PRODUCER_ID_TAG: usize = 0;
const NEXT_PRODUCER_ID_TAG: usize = 1;
const TRANSACTION_VERSION_TAG: usize = 2;
/// Kafka keeps this in memory only, and its tools skip the tag. With it a retry is recognised after a failover too.
const PREVIOUS_EPOCH_TAG: usize = 31;
const TAGS: usize = PREVIOUS_EPOCH_TAG + 1;

pub(crate) fn key(transactional_id: &str) -> Vec<u8> {
    Writer::key(KEY_TYPE).string(transactional_id).finish()
}

pub(crate) fn value(value: &Transaction) -> Vec<u8> {
    let mut tagged = [const { None }; TAGS];
    tagged[PREVIOUS_PRODUCER_ID_TAG] = value.previous.map(|previous| Writer::field().i64(previous.id).finish());
    tagged[NEXT_PRODUCER_ID_TAG] = value.next_producer_id.map(|id| Writer::field().i64(id).finish());
    tagged[TRANSACTION_VERSION_TAG] = value.has_bumped_epoch.then(|| Writer::field().i16(2).finish());
    tagged[PREVIOUS_EPOCH_TAG] = value.previous.map(|previous| Writer::field().i16(previous.epoch).finish());
    let mut out = Writer::value(VALUE_VERSION, true);
    out.i64(value.producer.id).i16(value.producer.epoch).i32(value.timeout_ms).i8(value.state as i8);
    out.structs(&value.partitions, |out, (topic, partitions)| {
        out.string(topic).array(partitions.iter().copied(), Writer::i32)
    });
    out.i64(value.update_ms).i64(value.start_ms).tagged_fields(&tagged).finish()
}

pub(crate) fn decode(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<(String, Option<Transaction>), CodecError> {
    let (mut key, KEY_TYPE) = Reader::key(key)? else { return Err(CodecError::Malformed) };
    Ok((key.string()?, value.map(decode_value).transpose()?))
}

fn decode_value(bytes: &[u8]) -> Result<Transaction, CodecError> {
    let (mut reader, _) = Reader::value(bytes, VALUE_VERSION, VALUE_VERSION)?;
    let producer = Producer { id: reader.i64()?, epoch: reader.i16()? };
    let timeout_ms = reader.i32()?;
    let state = *TransactionState::ALL.get(reader.i8()? as usize).ok_or(CodecError::Malformed)?;
    let partitions = match reader.skip_null_array() {
        true => Partitions::new(),
        false => reader.structs(|reader| Ok((reader.string()?, reader.array(Reader::i32)?)))?,
    };
    let (update_ms, start_ms) = (reader.i64()?, reader.i64()?);
    let mut tagged = reader.tagged_fields::<TAGS>()?;
    let previous_id = tagged[PREVIOUS_PRODUCER_ID_TAG].as_mut().map(Reader::i64).transpose()?;
    let previous_epoch = tagged[PREVIOUS_EPOCH_TAG].as_mut().map(Reader::i16).transpose()?;
    let previous = previous_id.zip(previous_epoch).map(|(id, epoch)| Producer { id, epoch });
    let next_producer_id = tagged[NEXT_PRODUCER_ID_TAG].as_mut().map(Reader::i64).transpose()?;
    let has_bumped_epoch = tagged[TRANSACTION_VERSION_TAG].as_mut().map(Reader::i16).transpose()? >= Some(2);
    Ok(Transaction {
        producer,
        previous,
        next_producer_id,
        timeout_ms,
        state,
        partitions,
        start_ms,
        update_ms,
        has_bumped_epoch,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_follow_kafkas_schema_and_a_cut_value_is_an_error() {
        let transaction = Transaction {
            producer: Producer { id: 7, epoch: 32767 },
            previous: Some(Producer { id: 7, epoch: 32766 }),
            next_producer_id: Some(8),
            timeout_ms: 256,
            state: TransactionState::PrepareCommit,
            partitions: [("a".into(), [3].into())].into(),
            start_ms: 4,
            update_ms: 5,
            has_bumped_epoch: true,
        };
        let (key, value) = (key("t"), value(&transaction));
        let hex: String = value.iter().map(|byte| format!("{byte:02x}")).collect();
        let expected = "0001 0000000000000007 7fff 00000100 02 02 0261 02 00000003 00 0000000000000005 0000000000000004 \
                        04 0008 0000000000000007 0108 0000000000000008 0202 0002 1f02 7ffe";
        assert_eq!((&key[..], hex), (&b"\0\0\0\x01t"[..], expected.replace(' ', "")));
        assert_eq!(decode(Some(&key), Some(&value)).unwrap(), ("t".into(), Some(transaction)));
        (0..value.len()).for_each(|length| assert!(decode(Some(&key), Some(&value[..length])).is_err()));
    }
}
