//! Deletions of groups and of their offsets, and resets of share groups.

use std::collections::BTreeMap;

use chronik_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteGroupsRequest, DeleteGroupsResponse,
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse, OffsetDeleteRequest, OffsetDeleteResponse,
};

use super::{Exchange, Part, first_error};

pub(super) fn delete(exchange: &Exchange<'_>) {
    let record = |group: &str, code| exchange.record("DeleteGroup", ("Group", group), code, &String::new);
    if let Some(response) = exchange.response::<DeleteGroupsResponse>() {
        response.results.iter().for_each(|result| record(&result.group_id, Some(result.error_code)));
    } else if let Some(body) = exchange.body::<DeleteGroupsRequest>() {
        body.groups_names.iter().for_each(|group| record(group, None));
    }
}

pub(super) fn delete_offsets(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<OffsetDeleteRequest>() else { return };
    let (response, mut codes) = (exchange.response::<OffsetDeleteResponse>(), BTreeMap::new());
    for topic in response.into_iter().flat_map(|response| &response.topics) {
        let results = topic.partitions.iter();
        codes.extend(results.map(|result| ((topic.name.as_str(), result.partition_index), result.error_code)));
    }
    let asked = body.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |asked| (topic, asked)));
    let parts = asked.map(|(topic, asked)| {
        let (topic, index) = (topic.name.as_str(), asked.partition_index);
        let code = first_error(response.map(|response| response.error_code), codes.get(&(topic, index)).copied());
        Part { topic, index, offset: -1, code }
    });
    exchange.record_parts("DeleteOffsets", Some(body.group_id.as_str()), parts, |part| {
        format!("topic={}; partition={}", part.topic, part.index)
    });
}

pub(super) fn alter_share_offsets(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<AlterShareGroupOffsetsRequest>() else { return };
    let response = exchange.response::<AlterShareGroupOffsetsResponse>();
    // The response has the order of the request.
    let mut results = response.into_iter().flat_map(|response| &response.responses).flat_map(|topic| &topic.partitions);
    let asked = body.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |asked| (topic, asked)));
    let parts = asked.map(|(topic, asked)| {
        let of_part = results.next().map(|result| result.error_code);
        let code = first_error(response.map(|response| response.error_code), of_part);
        Part { topic: topic.topic_name.as_str(), index: asked.partition_index, offset: asked.start_offset, code }
    });
    exchange.record_parts("ResetOffsets", Some(body.group_id.as_str()), parts, |part| {
        format!("topic={}; partition={}; offset={}", part.topic, part.index, part.offset)
    });
}

pub(super) fn delete_share_offsets(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<DeleteShareGroupOffsetsRequest>() else { return };
    let response = exchange.response::<DeleteShareGroupOffsetsResponse>();
    let results = response.into_iter().flat_map(|response| &response.responses);
    let codes: BTreeMap<_, _> = results.map(|result| (result.topic_name.as_str(), result.error_code)).collect();
    let parts = body.topics.iter().map(|topic| topic.topic_name.as_str()).map(|topic| {
        let code = first_error(response.map(|response| response.error_code), codes.get(topic).copied());
        Part { topic, index: -1, offset: -1, code }
    });
    exchange.record_parts("DeleteOffsets", Some(body.group_id.as_str()), parts, |part| format!("topic={}", part.topic));
}
