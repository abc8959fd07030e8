//! The lag of consumer groups in partitions that the node of their coordinator does not lead: at each scrape of its metrics it asks every
//! leader once, for all groups together.

use chronik_runtime::metrics::Rpc;
use chronik_runtime::turn::Turns;
use chronik_state::ids::{BrokerId, LogId, TopicId};

use super::{Control, lifecycle};
use crate::handlers::LocalReplicas;
use crate::messages::{GroupLagsRequest, GroupLagsResponse, OffsetLag};

pub(super) async fn ask(control: &Control, leader: BrokerId, request: GroupLagsRequest) -> Option<GroupLagsResponse> {
    let mut client = control.peer(leader)?;
    lifecycle::asked(control, Rpc::GroupLags, client.group_lags(request)).await
}

pub(super) async fn answer(replicas: &dyn LocalReplicas, request: GroupLagsRequest) -> GroupLagsResponse {
    let (mut lags, mut turns) = (Vec::new(), Turns::default());
    for asked in &request.topics {
        let topic = asked.topic_id.as_slice().try_into().ok().map(TopicId);
        for (partition, offset) in asked.partitions.iter().zip(&asked.offsets) {
            let log = topic.map(|topic| LogId { topic, partition: *partition });
            lags.push(if let Some(log) = log { replicas.lag(log, *offset).await } else { OffsetLag::default() });
            turns.step().await;
        }
    }
    GroupLagsResponse { lags }
}
