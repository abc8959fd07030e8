//! Applies the quota of controller mutations (KIP-599) to a decision that creates, grows or deletes topics.

use alloc::vec::Vec;

use crate::metadata::record::Record;
use crate::metadata::{Decision, Image, MetadataError};

/// Calls `admit` with the partitions that each accepted topic creates or deletes. The first topic that is not admitted
/// and all accepted topics after it are refused. `image` is the one that the decision was taken on.
pub fn limit_mutations<T>(
    decision: &mut Decision<Vec<Result<T, MetadataError>>>,
    image: &Image,
    admit: &mut dyn FnMut(usize) -> bool,
) {
    if let Some(admitted) = keep_admitted(&mut decision.records, image, admit) {
        let refused = decision.reply.iter_mut().filter(|result| result.is_ok()).skip(admitted);
        refused.for_each(|result| *result = Err(MetadataError::ThrottlingQuotaExceeded));
    }
}

/// Returns the number of admitted topics, unless all are. The records of a topic are adjacent, in the request's order.
fn keep_admitted(records: &mut Vec<Record>, image: &Image, admit: &mut dyn FnMut(usize) -> bool) -> Option<usize> {
    let is_same_topic = |before: &Record, next: &Record| match (before, next) {
        (Record::Partition(before), Record::Partition(next)) => before.topic_id == next.topic_id,
        _ => !matches!(next, Record::Topic(_) | Record::RemoveTopic(_)),
    };
    let mutations = |record: &Record| match record {
        Record::Partition(_) => 1,
        Record::RemoveTopic(removed) => image.topic_by_id(removed.topic_id).map_or(0, |topic| topic.partitions.len()),
        _ => 0,
    };
    let admitted = records.chunk_by(is_same_topic).take_while(|topic| admit(topic.iter().map(mutations).sum()));
    let (topics, kept) = admitted.fold((0, 0), |(topics, kept), topic| (topics + 1, kept + topic.len()));
    let refuses = kept < records.len();
    records.truncate(kept);
    refuses.then_some(topics)
}
