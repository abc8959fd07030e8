//! AddRaftVoter (key 80, versions 0 and 1) and RemoveRaftVoter (key 81, version 0).
//!
//! The metadata leader chooses the voters among the nodes. The errors are those of a Kafka with a static quorum:
//! CLUSTER_AUTHORIZATION_FAILED (no Alter on the cluster), INCONSISTENT_CLUSTER_ID, and otherwise UNSUPPORTED_VERSION.
//!
//! KIP-853.

use chronik_wire::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};
use chronik_wire::{ApiKey, ErrorCode, StrBytes, message};

use super::ClusterApis;
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Api, Request, Rule};

pub(crate) const ADD: Api<ClusterApis> =
    Api { key: ApiKey::AddRaftVoter, rule: Rule::InHandler, handle: |request| Box::pin(add(request)) };
pub(crate) const REMOVE: Api<ClusterApis> =
    Api { key: ApiKey::RemoveRaftVoter, rule: Rule::InHandler, handle: |request| Box::pin(remove(request)) };

async fn add(request: Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let body: AddRaftVoterRequest = request.decode()?;
    let failure = refusal(&request, body.cluster_id.as_deref(), "adding", "add-node");
    let (error_code, error_message) = (failure.code.code(), failure.message.map(StrBytes::from));
    request.reply(&message!(AddRaftVoterResponse { error_code, error_message }))
}

async fn remove(request: Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let body: RemoveRaftVoterRequest = request.decode()?;
    let failure = refusal(&request, body.cluster_id.as_deref(), "removing", "remove-node");
    let (error_code, error_message) = (failure.code.code(), failure.message.map(StrBytes::from));
    request.reply(&message!(RemoveRaftVoterResponse { error_code, error_message }))
}

fn refusal(request: &Request<'_, ClusterApis>, cluster_id: Option<&str>, action: &str, command: &str) -> Failure {
    if let Err(denied) = request.check(Operation::Alter, Resource::Cluster) {
        return denied.into();
    }
    let image = request.apis.metadata.image();
    let (code, text) = match (cluster_id, image.cluster_id()) {
        (Some(given), Some(own)) if given != own => (
            ErrorCode::InconsistentClusterId,
            format!("The given id \"{given:.255}\" doesn't match the cluster id \"{own}\""),
        ),
        _ => (
            ErrorCode::UnsupportedVersion,
            format!(
                "Cluster doesn't support {action} voter because it chooses the voters among its nodes. \
                 Fix: chronik-server cluster {command}"
            ),
        ),
    };
    Failure { code, message: Some(text) }
}
