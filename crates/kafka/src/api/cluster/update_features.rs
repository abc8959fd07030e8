//! UpdateFeatures (key 57): an operator raises or lowers what the cluster has agreed upon. Versions 0 to 2.
//!
//! All features of a request move, or none. `metadata.version` moves in both directions without a loss; `chronik.version` goes up once every
//! registered broker understands the level, and down as long as no metadata, groups or schemas need the higher one. Error, for the whole request:
//! INVALID_UPDATE_VERSION (a level or a feature that is not supported, here or by a broker; a direction that does not fit).
//!
//! KIP-584, KIP-778 (directions; version 0 has a flag for the second).

use std::collections::{BTreeMap, BTreeSet};

use chronik_coordinator::internal_topic::OFFSETS;
use chronik_state::metadata::{CHRONIK_VERSION, Controller, FeatureDirection, FeatureUpdate, UpdateFeatures};
use chronik_wire::messages::update_features_request::FeatureUpdateKey;
use chronik_wire::messages::update_features_response::UpdatableFeatureResult;
use chronik_wire::messages::{ListGroupsRequest, UpdateFeaturesRequest, UpdateFeaturesResponse};
use chronik_wire::{ErrorCode, StrBytes, message};

use super::ClusterApis;
use crate::errors::{BadRequest, Failure};
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(UpdateFeatures, ClusterApis, Cluster(Alter));

/// From this version on, the whole request has one error and no feature one of its own.
const ONE_RESULT: i16 = 2;
/// The version of ListGroups that filters by type.
const LIST_BY_TYPE: i16 = 5;

async fn handle(request: Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let body: UpdateFeaturesRequest = request.decode()?;
    let updates = body.feature_updates.iter().map(|update| FeatureUpdate {
        name: update.feature.as_str().to_owned(),
        level: update.max_version_level,
        direction: direction(update, request.version()),
    });
    let controller_id = request.apis.config.node_id;
    let mut command =
        UpdateFeatures { updates: updates.collect(), validate_only: body.validate_only, controller_id, understood: BTreeMap::new() };
    let apis = request.apis;
    let decide = |controller: &Controller| {
        command.understood = apis.versions.supported_levels(controller.image(), controller_id);
        controller.update_features(&command)
    };
    let result: Result<(), Failure> = async {
        if body.feature_updates.iter().any(|update| update.feature.as_str() == CHRONIK_VERSION && update.max_version_level < 4) {
            check_only_classic_groups(&request).await?;
        }
        let is_below_10 = |update: &FeatureUpdateKey| update.feature.as_str() == CHRONIK_VERSION && update.max_version_level < 10;
        let leaves_level_10 = apis.metadata.image().is_level_10() && body.feature_updates.iter().any(is_below_10);
        if leaves_level_10 && let Some(why) = (apis.schema_objection)().await {
            let message = Some(format!("Refusing to perform the requested downgrade. {why}"));
            return Err(Failure { code: ErrorCode::InvalidUpdateVersion, message });
        }
        Ok(apis.metadata.submit(request.thread(), decide).await??)
    }
    .await;
    let mut response = message!(UpdateFeaturesResponse { error_message: None });
    match result {
        Ok(()) if request.version() < ONE_RESULT => {
            let name = |update: &FeatureUpdateKey| update.feature.clone();
            // Kafka's text where nothing is wrong.
            let done = |feature| message!(UpdatableFeatureResult { feature, error_message: Some("NONE".into()) });
            response.results = body.feature_updates.iter().map(name).map(done).collect();
        }
        Ok(()) => {}
        Err(failure) => {
            response.error_code = failure.code.code();
            response.error_message = failure.message.map(|text| {
                let all = "The update failed for all features since the following feature had an error: ";
                StrBytes::from(format!("{all}{text}"))
            });
        }
    }
    request.reply(&response)
}

fn denied(request: &Request<'_, ClusterApis>) -> Result<Reply, BadRequest> {
    let error_code = ErrorCode::ClusterAuthorizationFailed.code();
    request.reply(&message!(UpdateFeaturesResponse { error_code, error_message: None }))
}

/// A program below level 4 skips the records of consumer and streams groups. It would expire their offsets early, and
/// their former members would return with the next upgrade.
async fn check_only_classic_groups(request: &Request<'_, ClusterApis>) -> Result<(), Failure> {
    let image = request.apis.metadata.image();
    let Some(topic) = image.topic(OFFSETS.name).filter(|_| image.is_level_4()) else { return Ok(()) };
    let coordinators: BTreeSet<_> = topic.partitions.values().map(|partition| partition.leader).collect();
    let list = message!(ListGroupsRequest { types_filter: vec!["consumer".into(), "streams".into()] });
    for coordinator in coordinators {
        let listed = request.thread().ask_node(&request.apis.cluster_client, coordinator, &list, LIST_BY_TYPE).await;
        let why = match listed.filter(|listed| listed.error_code == 0).map(|mut listed| listed.groups.pop()) {
            Some(None) => continue,
            Some(Some(group)) => format!(
                "The {} group {:.255} needs level 4. Run each such group with group.protocol=classic, or delete it.",
                group.group_type.as_str(),
                group.group_id.as_str()
            ),
            None => "A group coordinator is unavailable, and its groups may need level 4. Try again.".to_owned(),
        };
        let message = Some(format!("Refusing to perform the requested downgrade. {why}"));
        return Err(Failure { code: ErrorCode::InvalidUpdateVersion, message });
    }
    Ok(())
}

fn direction(update: &FeatureUpdateKey, version: i16) -> Option<FeatureDirection> {
    match (version, update.upgrade_type) {
        (0, _) if update.allow_downgrade => Some(FeatureDirection::Downgrade),
        (0, _) | (_, 1) => Some(FeatureDirection::Upgrade),
        (_, 2 | 3) => Some(FeatureDirection::Downgrade),
        _ => None,
    }
}
