//! Corrects the metadata while no metadata leader fences dead nodes, so that pages agree with the status.

use chronik_client::Topic;

use crate::api::Request;

/// Takes the nodes that this one has lost out of the leaders and in-sync sets. Returns a warning if there is no metadata leader.
pub(in crate::api) fn correct<'a>(
    request: &Request,
    topics: impl IntoIterator<Item = &'a mut Topic>,
) -> Option<String> {
    let lost = request.gateway().lost_nodes()?;
    for partition in topics.into_iter().flat_map(|topic| &mut topic.partitions) {
        partition.leader.take_if(|leader| lost.contains(leader));
        partition.isr.retain(|node| !lost.contains(node));
        partition.offline = partition.replicas.iter().copied().filter(|node| lost.contains(node)).collect();
    }
    Some(
        "this node knows no metadata leader: topics, leaders, in-sync replicas and figures may be out of date"
            .to_owned(),
    )
}
