//! IncrementalAlterConfigs (key 44): sets, deletes, appends to and subtracts from single configs. Versions 0 and 1.
//!
//! Each resource for itself, all of its changes or none; `validate_only` changes nothing. Changes hold from the next append or
//! read on. Errors: INVALID_CONFIG (unknown name, value out of range, appending to what is no list), INVALID_REQUEST (a
//! name twice, a null value, a broker's config that is read at its start only, another broker's number, a kind of resource
//! that has no configs here), UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION.
//!
//! KIP-339; log levels: KIP-412.

use chronik_state::metadata::record::ConfigResource;
use chronik_state::metadata::{ConfigChange, ConfigOperation, IncrementalAlterConfigs, ResourceChanges};
use chronik_wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use chronik_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use chronik_wire::messages::{IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse};
use chronik_wire::{ErrorCode, StrBytes, message};
use rustc_hash::FxHashSet;

use super::store_reload::Stores;
use super::{ConfigApis, broker_loggers, table_switch};
use crate::api::configs::resources::resource::BROKER_LOGGER;
use crate::api::configs::resources::{alterable, merge, tell_without_effect};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(IncrementalAlterConfigs, ConfigApis, InHandler);

async fn handle(request: Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    let body: IncrementalAlterConfigsRequest = request.decode()?;
    let (loggers, stored): (Vec<_>, Vec<_>) = body.resources.iter().partition(|item| item.resource_type == BROKER_LOGGER);
    let mut seen = FxHashSet::default();
    let repeated: FxHashSet<&str> = loggers.iter().map(|item| item.resource_name.as_str()).filter(|name| !seen.insert(*name)).collect();
    let mut results = alter_stored(&request, &stored, body.validate_only).await.into_iter();
    let responses = body.resources.iter().map(|item| {
        let is_repeated = repeated.contains(item.resource_name.as_str());
        let result = match item.resource_type {
            BROKER_LOGGER => broker_loggers::alter(&request, item, is_repeated, body.validate_only),
            _ => results.next().expect("one result for each stored resource"),
        };
        response(item, result)
    });
    request.reply(&message!(IncrementalAlterConfigsResponse { responses: responses.collect() }))
}

/// Changes configs that are metadata. Returns a result for each item.
async fn alter_stored(request: &Request<'_, ConfigApis>, items: &[&AlterConfigsResource], validate_only: bool) -> Vec<Result<(), Failure>> {
    if items.is_empty() {
        return Vec::new();
    }
    let (mut resources, mut refused) = (Vec::new(), Vec::new());
    let stores = Stores { node_id: request.apis.config.node_id, listeners: &request.apis.listeners };
    for &item in items {
        let values = item.configs.iter().map(|config| (&config.name, &config.value));
        let resource = alterable(request, item.resource_type, &item.resource_name, values).await;
        match async { without_reloads(stores, changes(item, resource?)?).await }.await {
            Ok(accepted) => {
                resources.push(accepted);
                refused.push(None);
            }
            Err(failure) => refused.push(Some(failure)),
        }
    }
    let command = IncrementalAlterConfigs { resources, validate_only };
    Box::pin(table_switch::before_changes(request.apis, &command)).await;
    let metadata = &request.apis.metadata;
    let altered = metadata.submit_at(request.thread(), |controller, offset| controller.incremental_alter_configs(&command, offset)).await;
    let results = merge(refused, altered);
    request.note_team_refusals(&results, validate_only);
    for (item, _) in items.iter().zip(&results).filter(|(_, result)| result.is_ok() && !validate_only) {
        let names = item.configs.iter().filter(|config| config.value.is_some()).map(|config| config.name.as_str());
        tell_without_effect(item.resource_type, &item.resource_name, names);
    }
    results
}

fn changes(item: &AlterConfigsResource, resource: ConfigResource) -> Result<ResourceChanges, Failure> {
    let change = |config: &chronik_wire::messages::incremental_alter_configs_request::AlterableConfig| {
        let operation = ConfigOperation::from_code(config.config_operation).ok_or_else(|| Failure {
            code: ErrorCode::InvalidRequest,
            message: Some(format!("Unknown operations type {}", config.config_operation)),
        })?;
        let value = config.value.as_ref().map(|value| value.as_str().to_owned());
        Ok(ConfigChange { name: config.name.as_str().to_owned(), operation, value })
    };
    let changes = item.configs.iter().map(change).collect::<Result<_, Failure>>()?;
    Ok(ResourceChanges { resource, changes })
}

async fn without_reloads(stores: Stores<'_>, mut item: ResourceChanges) -> Result<ResourceChanges, Failure> {
    for change in std::mem::take(&mut item.changes) {
        let value = change.value.as_deref().filter(|_| change.operation == ConfigOperation::Set);
        if !stores.is_reload(&item.resource, &change.name, value.unwrap_or_default()).await? {
            item.changes.push(change);
        }
    }
    Ok(item)
}

fn response(item: &AlterConfigsResource, result: Result<(), Failure>) -> AlterConfigsResourceResponse {
    let mut response = message!(AlterConfigsResourceResponse {
        error_message: None,
        resource_type: item.resource_type,
        resource_name: item.resource_name.clone(),
    });
    if let Err(failure) = result {
        response.error_code = failure.code.code();
        response.error_message = failure.message.map(StrBytes::from);
    }
    response
}
