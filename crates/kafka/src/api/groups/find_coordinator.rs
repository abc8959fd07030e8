//! FindCoordinator (key 10): the node that coordinates a group, a transactional id or a share partition. Versions 0 to 6.
//!
//! That node leads the key's partition of an internal topic, which the first request creates. While the partition has no
//! active leader, the client gets COORDINATOR_NOT_AVAILABLE and retries. A kind of coordinator that the level of the cluster
//! does not allow is INVALID_REQUEST, which clients do not retry.
//!
//! A follower of a configured leader names itself, and forwards the requests of groups.
//!
//! KIP-699 (several keys at once, v4).

use chronik_coordinator::internal_topic::InternalTopic;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::topic_name;
use chronik_wire::messages::find_coordinator_response::Coordinator;
use chronik_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::GroupApis;
use crate::api::common::brokers;
use crate::authorizer::{Operation, Resource};
use crate::errors::{self, BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(FindCoordinator, GroupApis, InHandler);

/// Node id and port of no node.
const NO_NODE: i32 = -1;
/// From here on several keys are asked for at once.
const SEVERAL_KEYS_VERSION: i16 = 4;

/// The node, or what to say instead.
type Located = Result<(BrokerId, StrBytes, i32), (ErrorCode, &'static str)>;

async fn handle(request: Request<'_, GroupApis>) -> Result<Reply, BadRequest> {
    let body: FindCoordinatorRequest = request.decode()?;
    if request.version() < SEVERAL_KEYS_VERSION {
        return request.reply(&one_response(locate(&request, body.key_type, &body.key).await));
    }
    let mut coordinators = Vec::with_capacity(body.coordinator_keys.len());
    for key in &body.coordinator_keys {
        coordinators.push(response(key, locate(&request, body.key_type, key).await));
    }
    request.reply(&message!(FindCoordinatorResponse { coordinators: coordinators }))
}

async fn locate(request: &Request<'_, GroupApis>, key_type: i8, key: &str) -> Located {
    let topic = usize::try_from(key_type).ok().and_then(|index| InternalTopic::ALL.get(index));
    let topic = topic.ok_or((ErrorCode::InvalidRequest, "the key type is unknown"))?;
    let allowed = match topic.name {
        topic_name::CONSUMER_OFFSETS => request.check(Operation::Describe, Resource::Group(key)),
        topic_name::TRANSACTION_STATE => request.check(Operation::Describe, Resource::TransactionalId(key)),
        _ => request.check(Operation::ClusterAction, Resource::Cluster),
    };
    allowed.map_err(|error| (error, errors::denial(error).unwrap_or_default()))?;
    if !(topic.is_allowed)(&request.apis.metadata.image()) {
        return Err((
            ErrorCode::InvalidRequest,
            "transactions and share groups need chronik.version 4: upgrade all nodes, then raise the level",
        ));
    }
    if request.apis.config.follows() {
        let own = brokers::own(&request.apis.config, &request.apis.listeners, request.connection);
        return Ok((own.id, own.host, own.port));
    }
    if let Err(error) = request.apis.internal_topics.ensure(request.thread(), topic).await.map_err(Failure::from) {
        tracing::warn!("the topic {} could not be created: {error}", topic.name);
        return Err((ErrorCode::CoordinatorNotAvailable, "the topic of the coordinator could not be created"));
    }
    let image = request.apis.metadata.image();
    let leader = topic.leader_of(&image, key);
    let brokers = brokers::active(&request.apis.config, &request.apis.listeners, request.connection, &image);
    match brokers.into_iter().find(|broker| Some(broker.id) == leader) {
        Some(broker) => Ok((broker.id, broker.host, broker.port)),
        None => Err((ErrorCode::CoordinatorNotAvailable, "the partition of the coordinator has no leader")),
    }
}

fn one_response(located: Located) -> FindCoordinatorResponse {
    match located {
        Ok((node_id, host, port)) => {
            message!(FindCoordinatorResponse { error_message: Some("NONE".into()), node_id, host, port })
        }
        Err((error, why)) => message!(FindCoordinatorResponse {
            error_code: error.code(),
            error_message: Some(why.into()),
            node_id: NO_NODE,
            port: NO_NODE,
        }),
    }
}

fn response(key: &StrBytes, located: Located) -> Coordinator {
    match located {
        Ok((node_id, host, port)) => {
            message!(Coordinator { key: key.clone(), node_id, host, port })
        }
        Err((error, why)) => message!(Coordinator {
            key: key.clone(),
            node_id: NO_NODE,
            port: NO_NODE,
            error_code: error.code(),
            error_message: Some(why.into()),
        }),
    }
}
