//! Confirms that a response comes from the copied topic, where the source lacks topic ids or leader epochs (ADR 0070).
//!
//! Each check follows the fetch that it confirms. A deleted topic never returns, so a topic that is still there has answered.
//!
//! | the source has | evidence |
//! |---|---|
//! | topic ids, but not in Fetch | the id in the metadata of the broker that has answered |
//! | no topic ids, or no leader epochs | the last confirmed batch, read again; or else records that the mirror has too |

use std::collections::{BTreeMap, BTreeSet};

use chronik_client::NodeClient;
use chronik_client::records::entries;
use chronik_operations::OperationError;
use chronik_operations::old_kafka::{FETCH_BEFORE_KAFKA_4, FETCH_BY_NAME};
use chronik_operations::samples::{self, Likeness};
use chronik_state::backup::{DroppedSearch, OpenTransactions};
use chronik_state::ids::{Offset, TopicId};
use chronik_wire::messages::MetadataRequest;
use chronik_wire::messages::fetch_response::PartitionData;
use chronik_wire::messages::metadata_request::MetadataRequestTopic;
use chronik_wire::{ApiKey, ErrorCode, Versions, message};
use futures_util::future::join_all;

use crate::copy::PartitionCopy;
use crate::link::Link;
use crate::observation::printable;
use crate::replacement::{self, PARALLEL_COMPARISONS, compare_partition, compare_topic};

const METADATA_WITH_IDS: Versions = Versions::new(10, 12);
const PIPELINED_FETCHES: usize = 64;

/// A copy with its part of a fetch response.
pub(crate) type Answered<'a> = (&'a PartitionCopy, &'a PartitionData);
/// The offset of a divergence, if there is one. After an error the check has to be repeated.
pub(crate) type Verdict = Result<Option<Offset>, OperationError>;

/// Returns whether the broker may have partitions without leader epochs.
pub(crate) fn may_lack_epochs(node: &NodeClient) -> bool {
    node.version(ApiKey::Fetch, FETCH_BEFORE_KAFKA_4).is_ok()
}

/// Returns the copies whose answers must not be used, each with the reason.
pub(crate) async fn reject<'a>(
    link: &Link,
    node: &mut NodeClient,
    mut answered: Vec<Answered<'a>>,
    is_by_name: bool,
) -> Result<Vec<(&'a PartitionCopy, Verdict)>, OperationError> {
    answered.retain(|(copy, answer)| has_news(copy, answer));
    let (image, mut rejected) = (link.image(), Vec::<(&PartitionCopy, Verdict)>::new());
    if is_by_name {
        let ids = listed_ids(node, &Vec::from_iter(answered.iter().map(|(copy, _)| *copy))).await?;
        let gone = answered.extract_if(.., |(copy, _)| check_listed(copy, &ids).is_err());
        rejected.extend(gone.map(|(copy, _)| (copy, Err(unlisted()))));
    }
    let (compared, mut confirmed): (Vec<Answered<'a>>, Vec<Answered<'a>>) =
        answered.into_iter().partition(|(copy, _)| copy.has_derived_id || copy.lacks_epoch(&image));
    let mut doubtful: Vec<Answered<'a>> = Vec::new();
    for part in compared.chunks(PIPELINED_FETCHES) {
        for (entry, is_found) in part.iter().zip(find_last_batches(node, part).await?) {
            if is_found { confirmed.push(*entry) } else { doubtful.push(*entry) }
        }
    }
    let copies: Vec<&PartitionCopy> = doubtful.iter().map(|(copy, _)| *copy).collect();
    for (entry, verdict) in doubtful.into_iter().zip(compare(link, &copies).await) {
        match verdict {
            Ok(None) => confirmed.push(entry),
            verdict => rejected.push((entry.0, verdict)),
        }
    }
    for (copy, answer) in confirmed {
        copy.confirmed_start.set(Some(answer.log_start_offset));
        if let Some(last) = entries(records(answer)).last() {
            copy.confirmed_batch.set(last.first_chunk().copied());
        }
    }
    Ok(rejected)
}

/// Compares the records of each copy with those of its source.
pub(crate) async fn compare(link: &Link, copies: &[&PartitionCopy]) -> Vec<Verdict> {
    let (mut verdicts, mut topics) = (Vec::new(), BTreeMap::<TopicId, Result<Likeness, OperationError>>::new());
    for part in copies.chunks(PARALLEL_COMPARISONS) {
        for (copy, likeness) in part.iter().zip(join_all(part.iter().map(|copy| compare_own(link, copy))).await) {
            verdicts.push(match likeness {
                Ok(Likeness::Differs(offset)) => Ok(Some(offset)),
                // An empty partition would accept the records of any topic, so the other partitions decide.
                Ok(Likeness::Unknown) if copy.has_derived_id => {
                    let of_topic = match topics.remove(&copy.partition.id.topic) {
                        Some(known) => known,
                        None => compare_topic(link, copy.partition.id.topic, Some(copy.partition.id.partition)).await,
                    };
                    topics.insert(copy.partition.id.topic, of_topic.clone());
                    of_topic.map(|found| matches!(found, Likeness::Differs(_)).then(|| copy.partition.start_offset()))
                }
                likeness => likeness.map(|_| None),
            });
        }
    }
    verdicts
}

/// Looks for a record of a copy that its source has dropped.
pub(crate) async fn find_dropped(link: &Link, copy: &PartitionCopy) -> Verdict {
    let (log, may_be_compacted) = (copy.partition.id, copy.may_be_compacted(&link.image()));
    let noted = match copy.has_only_saved_records(&link.image()) {
        true => replacement::open_transactions(link, &copy.source).await?,
        false => OpenTransactions::default(),
    };
    if may_be_compacted && noted == OpenTransactions::default() {
        tracing::warn!(
            link = link.config().name,
            topic = printable(&copy.source.topic),
            partition = log.partition,
            "the compacted mirror may have a transaction that its source has dropped, if a restore has run there below \
             chronik.version 14 or with a program before 0.21. Then compare them with `chronik-server link verify`"
        );
    }
    let from = match noted.search(log.partition as usize, copy.partition.log.log_end_offset(), may_be_compacted) {
        DroppedSearch::Nowhere => return Ok(None),
        DroppedSearch::From(offset) => Some(offset),
        DroppedSearch::NearTheEnd => None,
    };
    check_committed(copy)?;
    replacement::find_dropped(link, log, from).await
}

/// Returns the records of an answer.
pub(crate) fn records(answer: &PartitionData) -> &[u8] {
    answer.records.as_deref().unwrap_or_default()
}

/// Returns whether the answer would change the mirror, or is the first after a failure.
fn has_news(copy: &PartitionCopy, answer: &PartitionData) -> bool {
    match answer.error_code {
        0 => !records(answer).is_empty() || copy.confirmed_start.get() != Some(answer.log_start_offset),
        code => code == ErrorCode::OffsetOutOfRange.code(),
    }
}

/// Fails unless the broker that has listed these `ids` may have the source of the copy.
pub(crate) fn check_listed(copy: &PartitionCopy, ids: &BTreeSet<TopicId>) -> Result<(), OperationError> {
    if copy.has_derived_id || ids.contains(&copy.source.topic_id) { Ok(()) } else { Err(unlisted()) }
}

fn unlisted() -> OperationError {
    OperationError::NotYet("the source's leader does not list the topic".to_owned())
}

/// Returns the ids that a broker has under the names of the copies' sources. It asks nothing about those without an id.
pub(crate) async fn listed_ids(
    node: &mut NodeClient,
    copies: &[&PartitionCopy],
) -> Result<BTreeSet<TopicId>, OperationError> {
    let with_ids = copies.iter().filter(|copy| !copy.has_derived_id);
    let names: BTreeSet<&str> = with_ids.map(|copy| copy.source.topic.as_str()).collect();
    if names.is_empty() {
        return Ok(BTreeSet::new());
    }
    let topics = names.into_iter().map(|name| message!(MetadataRequestTopic { name: Some(name.into()) }));
    let request = message!(MetadataRequest { topics: Some(topics.collect()), allow_auto_topic_creation: false });
    let response = node.ask(&request, METADATA_WITH_IDS).await?;
    Ok(response.topics.iter().map(|topic| TopicId(topic.topic_id.to_bytes())).collect())
}

/// Returns for each copy whether the source still has its last confirmed batch. Each needs a request of its own, because only
/// the first partition of a response gets a batch of any size.
async fn find_last_batches(node: &mut NodeClient, answered: &[Answered<'_>]) -> Result<Vec<bool>, OperationError> {
    let (mut sent, mut found) = (Vec::new(), vec![false; answered.len()]);
    for (index, (copy, _)) in answered.iter().enumerate() {
        let Some(head) = copy.confirmed_batch.get() else { continue };
        let offset = i64::from_be_bytes(std::array::from_fn(|at| head[at]));
        let request = samples::request(&copy.source.topic, copy.partition.id.partition, offset, 1);
        sent.push((index, head, node.send(&request, FETCH_BY_NAME).await?));
    }
    for (index, head, in_flight) in sent {
        let response = node.receive(in_flight).await?;
        found[index] = samples::answer(&response).is_some_and(|answer| records(answer).starts_with(&head));
    }
    Ok(found)
}

async fn compare_own(link: &Link, copy: &PartitionCopy) -> Result<Likeness, OperationError> {
    if copy.partition.log.log_end_offset() == 0 {
        return Ok(Likeness::Unknown);
    }
    check_committed(copy)?;
    compare_partition(link, copy.partition.id).await
}

fn check_committed(copy: &PartitionCopy) -> Result<(), OperationError> {
    if copy.partition.high_watermark() < copy.partition.log.log_end_offset() {
        return Err(OperationError::NotYet(
            "the copy is compared with its source when it is committed here".to_owned(),
        ));
    }
    Ok(())
}
