//! OffsetDelete (key 47): a group forgets how far it has read (KIP-496). Version 0.
//!
//! Only of topics that it does not read any more: GROUP_SUBSCRIBED_TO_TOPIC otherwise. A group with members that are
//! no consumers is NON_EMPTY_GROUP, because nobody can know what they read.

use chronik_state::group::Reply as GroupReply;
use chronik_wire::messages::offset_delete_request::OffsetDeleteRequestTopic;
use chronik_wire::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use chronik_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use chronik_wire::{ErrorCode, message};
use rustc_hash::FxHashMap;

use super::GroupApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(OffsetDelete, GroupApis, InHandler);

async fn handle(request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: OffsetDeleteRequest = request.decode()?;
    if let Err(error) = request.check(Operation::Delete, Resource::Group(&body.group_id)) {
        return request.reply(&message!(OffsetDeleteResponse { error_code: error.code() }));
    }
    let group_id = body.group_id.as_str();
    let (existing, mut answers) = examine(&request, &body.topics);
    let asked = request
        .apis
        .group_coordinator
        .ask(request.thread(), group_id, |groups, ticket, _| groups.on_delete_offsets(ticket, group_id, &existing));
    let error = match asked.await {
        Ok(GroupReply::DeleteOffsets(Ok(results))) => {
            let places: FxHashMap<String, usize> = (0..answers.len()).rev().map(|at| (answers[at].0.clone(), at)).collect();
            for (topic, partitions) in results {
                let deleted = partitions.into_iter().map(|(partition, error)| (partition, error.map_or(ErrorCode::None, errors::group)));
                if let Some(at) = places.get(&topic) {
                    answers[*at].1.extend(deleted);
                }
            }
            return request
                .reply(&message!(OffsetDeleteResponse { topics: answers.into_iter().map(topic_response).collect() }));
        }
        Ok(GroupReply::DeleteOffsets(Err(error))) => errors::group(error),
        Ok(_) => ErrorCode::UnknownServerError,
        Err(error) => error,
    };
    request.reply(&message!(OffsetDeleteResponse { error_code: error.code() }))
}

type Answer = (String, Vec<(i32, ErrorCode)>);

/// What exists, and the answers for what does not.
fn examine(request: &Request<'_, GroupApis>, topics: &[OffsetDeleteRequestTopic]) -> (Vec<(String, Vec<i32>)>, Vec<Answer>) {
    let image = request.apis.metadata.image();
    let mut existing = Vec::new();
    let mut answers = Vec::new();
    for topic in topics {
        let found = request.access().topic(Operation::Read, &image, &topic.name);
        let error = found.err().unwrap_or(ErrorCode::UnknownTopicOrPartition);
        let partitions = topic.partitions.iter().map(|partition| partition.partition_index);
        let (known, unknown): (Vec<i32>, Vec<i32>) =
            partitions.partition(|index| found.is_ok_and(|found| found.partitions.contains_key(index)));
        if !known.is_empty() {
            existing.push((topic.name.to_string(), known));
        }
        let refused = unknown.into_iter().map(|partition| (partition, error)).collect();
        answers.push((topic.name.to_string(), refused));
    }
    (existing, answers)
}

fn topic_response((name, partitions): Answer) -> OffsetDeleteResponseTopic {
    let partition = |(partition_index, error): (i32, ErrorCode)| {
        message!(OffsetDeleteResponsePartition { partition_index, error_code: error.code() })
    };
    message!(OffsetDeleteResponseTopic {
        name: name.into(),
        partitions: partitions.into_iter().map(partition).collect()
    })
}
