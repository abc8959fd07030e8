//! AlterClientQuotas (key 49): sets and removes the quotas of users, client ids and IP addresses. Versions 0 and 1.
//!
//! Each entity gets all its changes or none; `validate_only` changes nothing. Errors: INVALID_REQUEST (entity, name or
//! value of a quota), POLICY_VIOLATION (more than 10,000 entities).
//!
//! KIP-546.

use chronik_state::access::quota::Alteration;
use chronik_wire::messages::alter_client_quotas_request::EntryData as Asked;
use chronik_wire::messages::alter_client_quotas_response::{EntityData, EntryData};
use chronik_wire::messages::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::ConfigApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AlterClientQuotas, ConfigApis, Cluster(AlterConfigs));

async fn handle(request: Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    let body: AlterClientQuotasRequest = request.decode()?;
    let alterations: Vec<_> = body.entries.iter().map(alteration).collect();
    let metadata = &request.apis.metadata;
    match metadata
        .submit(request.thread(), |controller| controller.alter_quotas(&alterations, body.validate_only))
        .await
    {
        Ok(results) => {
            let failures = results.into_iter().map(|result| result.err().map(Failure::from));
            let entries = body.entries.iter().zip(failures).map(|(asked, failure)| entry(asked, failure)).collect();
            request.reply(&message!(AlterClientQuotasResponse { entries }))
        }
        Err(error) => refuse(&request, &body, &error.into()),
    }
}

fn denied(request: &Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    refuse(request, &request.decode()?, &ErrorCode::ClusterAuthorizationFailed.into())
}

fn refuse(
    request: &Request<'_, ConfigApis>,
    body: &AlterClientQuotasRequest,
    failure: &Failure,
) -> Result<Reply, BadRequest> {
    let entries = body.entries.iter().map(|asked| entry(asked, Some(failure.clone()))).collect();
    request.reply(&message!(AlterClientQuotasResponse { entries }))
}

fn alteration(asked: &Asked) -> Alteration<'_> {
    Alteration {
        entity: asked.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref())).collect(),
        changes: asked
            .ops
            .iter()
            .map(|change| (change.key.as_str(), (!change.remove).then_some(change.value)))
            .collect(),
    }
}

fn entry(asked: &Asked, failure: Option<Failure>) -> EntryData {
    let entity = asked.entity.iter().map(|part| {
        message!(EntityData { entity_type: part.entity_type.clone(), entity_name: part.entity_name.clone() })
    });
    let mut entity: Vec<EntityData> = entity.collect();
    // Kafka lists the client id before the user, whatever the request did.
    entity.sort_by(|a, b| a.entity_type.as_str().cmp(b.entity_type.as_str()));
    message!(EntryData {
        error_code: failure.as_ref().map_or(0, |failure| failure.code.code()),
        error_message: failure.and_then(|failure| failure.message).map(StrBytes::from),
        entity,
    })
}
