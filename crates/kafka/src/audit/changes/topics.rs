//! Changes of topics and of their records.

use std::collections::BTreeMap;

use chronik_runtime::ids::format_id;
use chronik_wire::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse, DeleteRecordsRequest,
    DeleteRecordsResponse, DeleteTopicsRequest, DeleteTopicsResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};

use super::{Exchange, Part, configs};

pub(super) fn create(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<CreateTopicsRequest>().filter(|body| !body.validate_only) else { return };
    let results = exchange.response::<CreateTopicsResponse>().into_iter().flat_map(|response| &response.topics);
    let codes: BTreeMap<_, _> = results.map(|result| (result.name.as_str(), result.error_code)).collect();
    for topic in &body.topics {
        let code = codes.get(topic.name.as_str()).copied();
        exchange.record("CreateTopic", ("Topic", &topic.name), code, &|| {
            let partitions = match topic.assignments.len() {
                0 => topic.num_partitions.to_string(),
                count => count.to_string(),
            };
            let layout = [format!("partitions={partitions}"), format!("replicas={}", topic.replication_factor)];
            let given = layout.into_iter().filter(|setting| !setting.ends_with("=-1"));
            let configs = topic.configs.iter().map(|set| configs::setting(&set.name, set.value.as_deref(), code));
            given.chain(configs).collect::<Vec<_>>().join("; ")
        });
    }
}

pub(super) fn delete(exchange: &Exchange<'_>) {
    let record = |name: Option<&str>, id: [u8; 16], code| {
        let details = || if id == [0; 16] { String::new() } else { format!("id={}", format_id(id)) };
        exchange.record("DeleteTopic", ("Topic", name.unwrap_or_default()), code, &details);
    };
    // Only the response has the name of a topic that is deleted by its id.
    if let Some(response) = exchange.response::<DeleteTopicsResponse>() {
        for result in &response.responses {
            record(result.name.as_deref(), result.topic_id.to_bytes(), Some(result.error_code));
        }
    } else if let Some(body) = exchange.body::<DeleteTopicsRequest>() {
        body.topic_names.iter().for_each(|name| record(Some(name), [0; 16], None));
        body.topics.iter().for_each(|topic| record(topic.name.as_deref(), topic.topic_id.to_bytes(), None));
    }
}

pub(super) fn add_partitions(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<CreatePartitionsRequest>().filter(|body| !body.validate_only) else { return };
    let results = exchange.response::<CreatePartitionsResponse>().into_iter().flat_map(|response| &response.results);
    let codes: BTreeMap<_, _> = results.map(|result| (result.name.as_str(), result.error_code)).collect();
    for topic in &body.topics {
        let code = codes.get(topic.name.as_str()).copied();
        exchange.record("CreatePartitions", ("Topic", &topic.name), code, &|| format!("partitions={}", topic.count));
    }
}

pub(super) fn delete_records(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<DeleteRecordsRequest>() else { return };
    // The response has the order of the request.
    let topics = exchange.response::<DeleteRecordsResponse>().into_iter().flat_map(|response| &response.topics);
    let mut results = topics.flat_map(|topic| &topic.partitions);
    let asked = body.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |asked| (topic, asked)));
    let parts = asked.map(|(topic, asked)| {
        let result = results.next();
        let offset = result.filter(|result| result.error_code == 0).map_or(asked.offset, |result| result.low_watermark);
        let code = result.map(|result| result.error_code);
        Part { topic: topic.name.as_str(), index: asked.partition_index, offset, code }
    });
    exchange.record_parts("DeleteRecords", None, parts, |part| {
        format!("partition={}; before_offset={}", part.index, part.offset)
    });
}

/// A client writes markers to end a hanging transaction.
pub(super) fn markers(exchange: &Exchange<'_>) {
    let Some(body) = exchange.body::<WriteTxnMarkersRequest>() else { return };
    // The response has the order of the request.
    let markers = exchange.response::<WriteTxnMarkersResponse>().into_iter().flat_map(|response| &response.markers);
    let mut results = markers.flat_map(|marker| &marker.topics).flat_map(|topic| &topic.partitions);
    for marker in &body.markers {
        let action = if marker.transaction_result { "CommitTransaction" } else { "AbortTransaction" };
        for topic in &marker.topics {
            for index in &topic.partition_indexes {
                let details = || format!("partition={index}; producer_id={}", marker.producer_id);
                exchange.record(
                    action,
                    ("Topic", &topic.name),
                    results.next().map(|result| result.error_code),
                    &details,
                );
            }
        }
    }
}
