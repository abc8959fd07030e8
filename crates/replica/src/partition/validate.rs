//! Validates a producer's batch before the log sees it.
//!
//! Rules: `LogValidator` and `ProduceRequest.validateRecords` of Apache Kafka; KIP-98 for sequences, KIP-937 for timestamps. The
//! header is read, the checksum computed, and one walk goes along the lengths of all records, which are decompressed in pieces for
//! it. What the header says of them is held against them: a batch that no consumer can read would stop every one of them.

use std::cell::Cell;
use std::ops::RangeInclusive;

use chronik_log::batch::{BatchError, BatchView, Compression, ValidBatch};
use chronik_log::records::{self, AcceptedIds, Codec, Fault, FaultKind, Faults, OwnedBatch, RecordError, Rules};
use chronik_state::ids::TimestampMs;
use chronik_state::metadata::configs::{CompressionType, TimestampType, TopicSettings};

use super::append::ProduceError;

/// The bytes of one request that a reactor may decompress itself, which takes a few milliseconds.
pub const INLINE_VALIDATION_BYTES: usize = 1 << 20;

/// The work that the validation of a request may do on the current thread.
#[derive(Clone, Copy, Debug)]
pub enum ValidationBudget<'a> {
    /// On a reactor: the bytes that may still be decompressed.
    Limited(&'a Cell<usize>),
    /// On a blocking thread.
    Unlimited,
}

/// The parameters of a produce request that apply to all of its batches.
#[derive(Clone, Copy, Debug)]
pub struct ProduceParams<'a> {
    pub version: i16,
    /// True for acks=all.
    pub all_replicas: bool,
    pub now_ms: i64,
    pub budget: ValidationBudget<'a>,
}

/// The result of the successful validation of a batch.
#[derive(Debug)]
pub struct Validated {
    /// The time of its newest record, whatever its header says.
    pub(super) max_timestamp: TimestampMs,
    /// The same records, compressed as the topic wants them; none if they are so already.
    pub(super) rebuilt: Option<OwnedBatch>,
}

impl Validated {
    /// Bytes of memory that it holds.
    pub fn bytes(&self) -> usize {
        self.rebuilt.as_ref().map_or(0, |batch| batch.bytes().len())
    }
}

/// Validates the one batch that a producer has sent for a partition, as Kafka's `LogValidator` does. Returns `None` if that
/// exceeds the budget.
pub fn validate<'a>(
    records: &'a [u8],
    params: ProduceParams<'_>,
    settings: &TopicSettings,
) -> Result<Option<(ValidBatch<'a>, Validated)>, ProduceError> {
    validate_with_ids(records, params, settings, None)
}

/// As [`validate`], also for a topic that demands schemas. Without `accepted`, that fails with [`ProduceError::NeedsSchemaIds`].
pub fn validate_with_ids<'a>(
    records: &'a [u8],
    params: ProduceParams<'_>,
    settings: &TopicSettings,
    accepted: Option<&AcceptedIds>,
) -> Result<Option<(ValidBatch<'a>, Validated)>, ProduceError> {
    if (settings.validates_keys || settings.validates_values) && accepted.is_none() {
        return Err(ProduceError::NeedsSchemaIds);
    }
    let view = check_header(records, params, settings)?;
    let batch = view.verify().map_err(ProduceError::Corrupt)?;
    let compression = view.compression().map_err(refuse_layout)?;
    let codec = codec(settings).filter(|codec| codec.compression() != compression);
    let short = match params.budget {
        ValidationBudget::Limited(left) => Some(left),
        ValidationBudget::Unlimited => None,
    };
    if codec.is_some() && short.is_some() {
        return Ok(None);
    }
    let short = short.filter(|left| compression != Compression::None && left.get() < settings.max_unpacked_bytes);
    let timestamps = timestamps(params.now_ms, settings);
    let rules = Rules {
        timestamps: timestamps.clone(),
        key_required: settings.compact,
        unpacked_bytes_max: short.map_or(settings.max_unpacked_bytes, Cell::get),
    };
    // A check that runs out of its budget starts over on another thread, and would decompress the first part twice.
    if short.is_some() && rules.is_likely_too_large(&view) {
        return Ok(None);
    }
    let with_ids = accepted.map(|accepted| records::check_with_ids(&view, &rules, accepted));
    let examined = match (codec, with_ids) {
        (None, None) => records::check(&view, &rules).map(|checked| (checked, None)),
        (None, Some(checked)) | (_, Some(checked @ Err(_))) => checked.map(|checked| (checked, None)),
        (_, Some(Ok(checked))) if checked.faults.count > 0 => Ok((checked, None)),
        (Some(codec), _) => {
            let rebuilt = records::rebuild(&view, &rules, codec, settings.max_message_bytes);
            rebuilt.map(|(batch, checked)| (checked, Some(batch)))
        }
    };
    let (checked, rebuilt) = match examined {
        Err(RecordError::TooLarge { .. }) if short.is_some() => return Ok(None),
        Err(error) => return Err(refuse_records(error)),
        Ok(examined) => examined,
    };
    if let Some(left) = short {
        left.set(left.get() - checked.unpacked_bytes);
    }
    if checked.faults.count > 0 {
        return Err(ProduceError::Records { faults: checked.faults, timestamps });
    }
    let bytes = rebuilt.as_ref().map_or(records.len(), |batch| batch.bytes().len());
    if bytes > settings.max_message_bytes {
        return Err(ProduceError::TooLarge { bytes, limit: settings.max_message_bytes });
    }
    if bytes as u64 > settings.segment_bytes {
        return Err(ProduceError::LargerThanSegment { bytes, limit: settings.segment_bytes });
    }
    Ok(Some((batch, Validated { max_timestamp: checked.max_timestamp, rebuilt })))
}

/// How the topic wants its records; none for as they come.
fn codec(settings: &TopicSettings) -> Option<Codec> {
    match settings.compression {
        CompressionType::Producer => None,
        CompressionType::Uncompressed => Some(Codec::None),
        CompressionType::Gzip => Some(Codec::Gzip(settings.gzip_level)),
        CompressionType::Snappy => Some(Codec::Snappy),
        CompressionType::Lz4 => Some(Codec::Lz4),
        CompressionType::Zstd => Some(Codec::Zstd(settings.zstd_level)),
    }
}

/// What the header alone can tell.
fn check_header<'a>(
    records: &'a [u8],
    params: ProduceParams<'_>,
    settings: &TopicSettings,
) -> Result<BatchView<'a>, ProduceError> {
    let invalid = |why: &str| Err(ProduceError::Invalid(why.to_owned()));
    let view = BatchView::parse(records).map_err(refuse_layout)?;
    let bytes = view.bytes().len();
    if bytes != records.len() {
        return invalid("a produce request may contain only one batch for each partition");
    }
    if bytes > settings.max_message_bytes {
        return Err(ProduceError::TooLarge { bytes, limit: settings.max_message_bytes });
    }
    if view.is_control() {
        return invalid("only brokers can write control records");
    }
    if view.base_offset() != 0 {
        return invalid("the first offset of a batch from a producer must be 0");
    }
    if view.record_count() < 1 || view.last_offset_delta() != view.record_count() - 1 {
        return invalid("the record count and the last offset delta of the batch do not match");
    }
    if view.producer_id() >= 0 && view.base_sequence() < 0 {
        return invalid("a batch with a producer id needs a sequence number");
    }
    if view.is_transactional() && view.producer_id() < 0 {
        return invalid("a transactional batch needs a producer id");
    }
    match view.compression() {
        Err(_) => invalid("the batch has an unknown compression type"),
        Ok(Compression::Zstd) if params.version < 7 => Err(ProduceError::CompressionNotAllowed),
        Ok(_) => Ok(view),
    }
}

/// Which times the topic's records may have.
fn timestamps(now_ms: TimestampMs, settings: &TopicSettings) -> RangeInclusive<TimestampMs> {
    match settings.timestamp_type {
        TimestampType::LogAppendTime => i64::MIN..=i64::MAX,
        TimestampType::CreateTime => {
            now_ms.saturating_sub(settings.timestamp_before_max_ms)
                ..=now_ms.saturating_add(settings.timestamp_after_max_ms)
        }
    }
}

fn refuse_layout(error: BatchError) -> ProduceError {
    match error {
        BatchError::Magic(0 | 1) => ProduceError::Invalid(
            "produce requests of version 3 and later carry record batches of magic 2 only".to_owned(),
        ),
        BatchError::Magic(_) | BatchError::Checksum { .. } => ProduceError::Corrupt(error),
        BatchError::Truncated { .. } | BatchError::Length(_) | BatchError::Field(_) => {
            ProduceError::Invalid(error.to_string())
        }
    }
}

fn refuse_records(error: RecordError) -> ProduceError {
    match error {
        RecordError::TooLarge { bytes_max } => ProduceError::UnpacksTooLarge { limit: bytes_max },
        _ => ProduceError::Invalid(error.to_string()),
    }
}

/// Returns the error message for one record (KIP-467).
pub fn describe_fault(fault: Fault, timestamps: &RangeInclusive<TimestampMs>) -> String {
    let index = fault.index;
    match fault.kind {
        FaultKind::WithoutKey => {
            format!("record {index} has no key, but a compacted topic requires keys")
        }
        FaultKind::Timestamp(timestamp) => format!(
            "record {index} has the timestamp {timestamp}; message.timestamp.before.max.ms and \
             message.timestamp.after.max.ms currently allow {} to {}",
            timestamps.start(),
            timestamps.end()
        ),
        FaultKind::Schema { is_key, id } => {
            let part = if is_key { "key" } else { "value" };
            let found = match id {
                Some(id) => format!("the schema id {id} in its {part}"),
                None => format!("no schema id in its {part}"),
            };
            format!(
                "record {index} has {found}; chronik.schema.validate demands a version of the topic's {part} subject"
            )
        }
    }
}

/// As [`describe_fault`], for all of them.
pub(super) fn explain_all(faults: &Faults, timestamps: &RangeInclusive<TimestampMs>) -> String {
    let first = faults.named.first().map_or_else(String::new, |fault| describe_fault(*fault, timestamps));
    match faults.count {
        1 => first,
        count => format!("{count} records of the batch violate a rule of the topic; {first}"),
    }
}

/// Returns whether one of the named records has a timestamp outside the allowed range.
pub fn has_timestamp_fault(faults: &Faults) -> bool {
    faults.named.iter().any(|fault| matches!(fault.kind, FaultKind::Timestamp(_)))
}

/// Returns whether one of the named records has a schema id that the topic does not accept.
pub fn has_unknown_schema_id(faults: &Faults) -> bool {
    faults.named.iter().any(|fault| matches!(fault.kind, FaultKind::Schema { id: Some(_), .. }))
}

#[cfg(test)]
mod tests;
