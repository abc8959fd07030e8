//! AlterConfigs (key 33): replaces all configs of a resource. Versions 0 to 2. Deprecated in Kafka in favour of
//! IncrementalAlterConfigs, still spoken by older clients.
//!
//! Each resource for itself, all of its configs or none; what is not named goes back to its default. Errors: INVALID_CONFIG,
//! INVALID_REQUEST, UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION.
//!
//! KIP-133.

use chronik_state::metadata::record::ConfigResource;
use chronik_state::metadata::{AlterConfigs, ResourceConfigs};
use chronik_wire::messages::alter_configs_request::AlterConfigsResource;
use chronik_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use chronik_wire::messages::{AlterConfigsRequest, AlterConfigsResponse};
use chronik_wire::{StrBytes, message};

use super::store_reload::Stores;
use super::{ConfigApis, table_switch};
use crate::api::configs::resources::{alterable, merge, tell_without_effect};
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(AlterConfigs, ConfigApis, InHandler);

async fn handle(request: Request<'_, ConfigApis>) -> Result<Reply, BadRequest> {
    let body: AlterConfigsRequest = request.decode()?;
    let (mut resources, mut refused) = (Vec::new(), Vec::new());
    let stores = Stores { node_id: request.apis.config.node_id, listeners: &request.apis.listeners };
    for item in &body.resources {
        let values = item.configs.iter().map(|config| (&config.name, &config.value));
        let resource = alterable(&request, item.resource_type, &item.resource_name, values).await;
        match async { without_reloads(stores, configs(item, resource?)).await }.await {
            Ok(accepted) => {
                resources.push(accepted);
                refused.push(None);
            }
            Err(failure) => refused.push(Some(failure)),
        }
    }
    let command = AlterConfigs { resources, validate_only: body.validate_only };
    Box::pin(table_switch::before_replacement(request.apis, &command)).await;
    let metadata = &request.apis.metadata;
    let altered = metadata.submit_at(request.thread(), |controller, offset| controller.alter_configs(&command, offset)).await;
    let results = merge(refused, altered);
    request.note_team_refusals(&results, body.validate_only);
    for (item, _) in body.resources.iter().zip(&results).filter(|(_, result)| result.is_ok() && !body.validate_only) {
        let names = item.configs.iter().map(|config| config.name.as_str());
        tell_without_effect(item.resource_type, &item.resource_name, names);
    }
    let responses = body.resources.iter().zip(results).map(|(item, result)| response(item, result)).collect();
    request.reply(&message!(AlterConfigsResponse { responses }))
}

fn configs(item: &AlterConfigsResource, resource: ConfigResource) -> ResourceConfigs {
    let configs = item
        .configs
        .iter()
        .map(|config| (config.name.as_str().to_owned(), config.value.as_ref().map(|value| value.as_str().to_owned())));
    ResourceConfigs { resource, configs: configs.collect() }
}

async fn without_reloads(stores: Stores<'_>, mut item: ResourceConfigs) -> Result<ResourceConfigs, Failure> {
    for (name, value) in std::mem::take(&mut item.configs) {
        if !stores.is_reload(&item.resource, &name, value.as_deref().unwrap_or_default()).await? {
            item.configs.push((name, value));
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
