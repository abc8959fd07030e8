//! UnregisterBroker (key 64): removes a dead node, as `cluster remove-node --force` does. Version 0.
//!
//! Unlike Kafka, the cluster first restores the replicas of the node elsewhere; until then the node is listed as fenced.
//! Errors: BROKER_ID_NOT_REGISTERED, NOT_CONTROLLER, and INVALID_REQUEST if the node runs or copies would be lost.
//!
//! KIP-631.

use chronik_wire::members::{Action, Cause, MemberCommand};
use chronik_wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use chronik_wire::{ErrorCode, message};

use super::ClusterApis;
use crate::errors::BadRequest;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(UnregisterBroker, ClusterApis, Cluster(Alter));

async fn handle(request: Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let node_id = request.decode::<UnregisterBrokerRequest>()?.broker_id;
    let command = MemberCommand { action: Action::RemoveNode.into(), node_id, force: true, ..MemberCommand::default() };
    let Some(refusal) = request.apis.cluster_client.change_members(command).await.refusal else {
        return request.reply(&message!(UnregisterBrokerResponse { error_message: None }));
    };
    let is_registered = request.apis.metadata.image().broker(node_id).is_some();
    let text = |fix: &str| format!("{}: {}. {fix}: {}", refusal.what, refusal.why, refusal.fix);
    let (error, text) = match refusal.cause() {
        Cause::Unavailable => (ErrorCode::NotController, text("Fix")),
        _ if is_registered => (ErrorCode::InvalidRequest, text("Fix, with chronik-server cluster remove-node")),
        // In Kafka's words.
        _ => (ErrorCode::BrokerIdNotRegistered, format!("Broker ID {node_id} is not currently registered")),
    };
    request.reply(&message!(UnregisterBrokerResponse { error_code: error.code(), error_message: Some(text.into()) }))
}

fn denied(request: &Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(UnregisterBrokerResponse { error_code, error_message: None }))
}
