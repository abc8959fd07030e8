//! Reads records of the source, to find the batches that a link cannot copy.

use std::ops::Range;

use chronik_client::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_client::messages::{FetchRequest, FetchResponse};
use chronik_client::records::{BatchError, Batches, modernize};
use chronik_client::{Cluster, ErrorCode, OffsetQuery, To, Topic, Versions, message};
use chronik_operations::samples::Log;
use chronik_operations::{OperationError, offsets};
use futures_util::{StreamExt, stream};

use super::findings::Findings;
use super::findings::Level::{Blocker, Warning};

const PARALLEL_PARTITIONS: usize = 16;
/// The size of a fetch at the start of a partition, and of one with `--all-records`.
const START_BYTES: i32 = 256 << 10;
const FETCH_BYTES: i32 = 4 << 20;
/// A response ends with its segment, so even a small partition may need several.
const START_FETCHES: usize = 4;

/// The result for one partition.
enum Reading {
    Whole,
    Start,
    Unreadable(BatchError),
}

pub(super) async fn check(source: &Cluster, topics: &[&Topic], reads_all: bool, findings: &mut Findings) {
    let topics: Vec<Topic> = topics.iter().copied().cloned().collect();
    let bounds = async {
        let starts = offsets(source, &topics, OffsetQuery::EARLIEST).await?;
        offsets(source, &topics, OffsetQuery::LATEST).await.map(|ends| (starts, ends))
    };
    let Some((starts, ends)) = findings.answer(Warning, "records", "Describe on the topics", bounds.await) else {
        return;
    };
    let readings =
        stream::iter(starts.into_iter().zip(ends.into_values())).map(|(((topic, index), start), end)| async move {
            (format!("{topic}-{index}"), read(source, &topic, index, start..end, reads_all).await)
        });
    for (name, reading) in readings.buffered(PARALLEL_PARTITIONS).collect::<Vec<_>>().await {
        findings.is_incomplete |= matches!(reading, Ok(Reading::Start) | Err(_));
        let (level, detail, fix) = match reading {
            Ok(Reading::Whole) => continue,
            Ok(Reading::Start) => (
                Warning,
                "only the first records were read; the link shows a later batch that it cannot copy as UNREADABLE"
                    .to_owned(),
                "to read all of them now, add --all-records",
            ),
            Ok(Reading::Unreadable(error)) => (Blocker, error.to_string(), "repair or delete the batch at the source"),
            Err(error) => (Warning, format!("not checked: {error}"), "look at the source, and repeat the command"),
        };
        findings.add_for(level, "partition", &name, &detail, fix);
    }
}

async fn read(
    source: &Cluster,
    topic: &str,
    partition: i32,
    mut left: Range<i64>,
    reads_all: bool,
) -> Result<Reading, OperationError> {
    let (fetches, max_bytes) = if reads_all { (usize::MAX, FETCH_BYTES) } else { (START_FETCHES, START_BYTES) };
    for _ in 0..fetches {
        if left.is_empty() {
            break;
        }
        let partitions = vec![message!(FetchPartition {
            partition,
            current_leader_epoch: -1,
            fetch_offset: left.start,
            last_fetched_epoch: -1,
            log_start_offset: -1,
            partition_max_bytes: max_bytes,
        })];
        let topics = vec![message!(FetchTopic { topic: topic.into(), partitions })];
        let request = message!(FetchRequest {
            replica_id: -1,
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes,
            session_epoch: -1,
            topics
        });
        let code = |response: &FetchResponse| {
            response.responses.iter().flat_map(|topic| &topic.partitions).next().map_or(0, |answer| answer.error_code)
        };
        let response = source.ask(To::Leader { topic, partition }, &request, Versions::new(4, 12), code).await?;
        if code(&response) == ErrorCode::OffsetOutOfRange.code()
            && let Ok(start) = (Log { cluster: source, topic, partition }).offset(OffsetQuery::EARLIEST).await
            && start > left.start
        {
            // Retention or a client has deleted records meanwhile, and no link has to copy those.
            left.start = start;
            continue;
        }
        chronik_operations::check("read the records", code(&response), None)?;
        let answer = response.responses.iter().flat_map(|topic| &topic.partitions).next();
        let records = answer.and_then(|answer| answer.records.clone()).unwrap_or_default();
        match modernize(&records).and_then(|batches| end_of(&batches)) {
            Ok(end) if end > left.start => left.start = end,
            Ok(_) => return Err(OperationError::NotYet("the source has returned no batch".to_owned())),
            Err(error) => return Ok(Reading::Unreadable(error)),
        }
    }
    Ok(if left.is_empty() { Reading::Whole } else { Reading::Start })
}

/// Checks the whole batches of a response, and returns the offset after the last; 0 without one.
fn end_of(records: &[u8]) -> Result<i64, BatchError> {
    Batches::new(records).try_fold(0, |_, batch| {
        let batch = batch?;
        batch.unpack().map(|_| batch.next_offset())
    })
}

#[cfg(test)]
mod tests {
    use chronik_client::records::{BatchBuilder, Compression, Record};

    use super::*;

    #[test]
    fn an_unknown_or_damaged_batch_is_found_behind_a_sound_one() {
        let mut builder = BatchBuilder::default();
        builder.push(&Record::default());
        let sound = builder.seal(Compression::None).finish(-1, -1, -1);
        let with_byte = |position: usize, byte| {
            let mut both = sound.repeat(2);
            both[sound.len() + position] = byte;
            end_of(&both)
        };
        assert!(matches!(with_byte(16, 2), Ok(1)));
        assert!(matches!(with_byte(16, 3), Err(BatchError::Magic { magic: 3, .. })));
        assert!(matches!(with_byte(62, 9), Err(BatchError::Checksum { .. })));
    }
}
