//! DeleteTopics (key 20). Versions 1 to 6; by name, from version 6 on by name or id (KIP-516).
//!
//! Each topic for itself. Its partitions stop serving before the answer, and their files go; a topic of the same name may be
//! created at once and is another one. What is named twice, also by name and by id, is INVALID_REQUEST, answered once. With `delete.topic.enable`
//! off everything is TOPIC_DELETION_DISABLED (INVALID_REQUEST before version 3).
//! With a continuous backup or a table, the topic first refuses producers while these read it to its end (`deletions.rs`).
//! A running table may get more time after the answer, which then has a text and no error.
//!
//! Errors: UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, INVALID_REQUEST, TOPIC_DELETION_DISABLED. Texts from version 5 on
//! (KIP-599).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_state::ids::TopicId;
use chronik_state::metadata::{Topic, TopicKey};
use chronik_wire::messages::delete_topics_response::DeletableTopicResult;
use chronik_wire::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use chronik_wire::{ErrorCode, StrBytes, Uuid, message};

use super::TopicApis;
use crate::api::common::tables::reader_wait;
use crate::authorizer::{Operation, Resource};
use crate::errors::{BadRequest, Failure};
use crate::quota::mutations::Mutations;
use crate::reply::Reply;
use crate::request::{Request, serves};

serves!(DeleteTopics, TopicApis, InHandler);

async fn handle(request: Request<'_, TopicApis>) -> Result<Reply, BadRequest> {
    let body: DeleteTopicsRequest = request.decode()?;
    let mut asked = asked(&body, request.version());
    let (mut answered, mut responses) = (BTreeSet::new(), Vec::with_capacity(asked.len()));
    asked.retain(|topic| {
        let Some(response) = topic.denial(&request) else { return true };
        responses.extend(answered.insert((topic.name.clone(), topic.id)).then_some(response));
        false
    });
    let keys: Vec<TopicKey> = asked.iter().filter_map(|topic| topic.key().ok()).collect();
    let given_twice = given_by_name_and_id(&request, &keys);
    let mut mutations = request.mutation_quota();
    let deleted = delete(&request, &keys, &mut mutations).await;
    request.note_team_refusals(&deleted, false);
    let mut deleted = deleted.into_iter();
    for topic in &asked {
        let result = topic.key().and_then(|_| deleted.next().expect("one result a key"));
        if topic.key().is_err() {
            responses.push(topic.response(result, request.version()));
            continue;
        }
        // A topic that is given by name and by id gets one refusal with both, under which a client finds either.
        let both = topic.key().ok().filter(|_| result.is_err()).and_then(|key| given_twice.get(&key));
        let topic = both.unwrap_or(topic);
        if answered.insert((topic.name.clone(), topic.id)) {
            let image = request.apis.metadata.image();
            let is_left = result.as_ref().is_ok_and(|deleted| image.topic_by_id(deleted.id).is_some());
            let mut response = topic.response(result, request.version());
            if is_left && request.version() >= 5 {
                response.error_message =
                    Some("The topic is closed, and is removed when its table has caught up.".into());
            }
            responses.push(response);
        }
    }
    request.reply(&message!(DeleteTopicsResponse { responses, throttle_time_ms: mutations.throttle_time_ms() }))
}

/// Returns the name and the id of each topic that `keys` has in both ways, under both keys.
fn given_by_name_and_id(request: &Request<'_, TopicApis>, keys: &[TopicKey]) -> BTreeMap<TopicKey, Asked> {
    let (image, keys) = (request.apis.metadata.image(), BTreeSet::from_iter(keys));
    let mut found = BTreeMap::new();
    for &key in &keys {
        if let TopicKey::Name(name) = key
            && let Some(topic) = image.topic(name)
            && keys.contains(&TopicKey::Id(topic.id))
        {
            let both = || Asked { name: Some(name.as_str().into()), id: topic.id };
            found.extend([(key.clone(), both()), (TopicKey::Id(topic.id), both())]);
        }
    }
    found
}

/// A topic as the request has it.
struct Asked {
    name: Option<StrBytes>,
    id: TopicId,
}

impl Asked {
    fn key(&self) -> Result<TopicKey, Failure> {
        let refused = |text: &str| Err(Failure { code: ErrorCode::InvalidRequest, message: Some(text.to_owned()) });
        match &self.name {
            None if self.id.is_zero() => refused("Neither topic name nor id were specified."),
            None => Ok(TopicKey::Id(self.id)),
            Some(name) if self.id.is_zero() => Ok(TopicKey::Name(name.as_str().to_owned())),
            Some(_) => refused("You may not specify both topic name and topic id."),
        }
    }

    /// Returns the response if the client may not delete the topic. Only a client that may describe the topic learns its name,
    /// or that it does not exist.
    fn denial(&self, request: &Request<'_, TopicApis>) -> Option<DeletableTopicResult> {
        let (access, image) = (request.access(), request.apis.metadata.image());
        access.principal()?;
        let refused = |error: ErrorCode| self.response(Err(error.into()), request.version());
        let name = match self.key().ok()? {
            TopicKey::Name(name) => name,
            TopicKey::Id(id) => match image.topic_by_id(id) {
                Some(topic) => topic.name.to_string(),
                // The controller may know the id a moment earlier, and must not get it unchecked.
                None => return Some(refused(ErrorCode::UnknownTopicId)),
            },
        };
        let check = |operation| access.check_unless_on_cluster(Operation::Delete, operation, Resource::Topic(&name));
        let error = check(Operation::Delete)
            .err()
            .or_else(|| self.name.as_ref().and_then(|_| check(Operation::Describe).err()))
            .or_else(|| {
                // Without its topic, the schema registry gives all ids again.
                image.topic(&name).filter(|topic| topic.stores_schemas())?;
                access
                    .check(Operation::AlterConfigs, Resource::Cluster)
                    .err()
                    .map(|_| ErrorCode::TopicAuthorizationFailed)
            })?;
        if !access.sees_topic(&name) {
            return Some(refused(error));
        }
        let mut response = refused(image.topic(&name).map_or(ErrorCode::UnknownTopicOrPartition, |_| error));
        response.name = Some(name.into());
        Some(response)
    }

    fn response(&self, result: Result<Arc<Topic>, Failure>, version: i16) -> DeletableTopicResult {
        let mut response = message!(DeletableTopicResult { name: self.name.clone() });
        if version >= 6 {
            response.topic_id = Uuid::from_bytes(self.id.0);
        }
        match result {
            Ok(topic) => {
                response.name = Some(StrBytes::from(&*topic.name));
                if version >= 6 {
                    response.topic_id = Uuid::from_bytes(topic.id.0);
                }
            }
            Err(failure) => {
                response.error_code = failure.code.code();
                response.error_message = failure.message.filter(|_| version >= 5).map(StrBytes::from);
            }
        }
        response
    }
}

fn asked(body: &DeleteTopicsRequest, version: i16) -> Vec<Asked> {
    match version {
        ..6 => body.topic_names.iter().map(|name| Asked { name: Some(name.clone()), id: TopicId::ZERO }).collect(),
        _ => body
            .topics
            .iter()
            .map(|topic| Asked { name: topic.name.clone(), id: TopicId(topic.topic_id.to_bytes()) })
            .collect(),
    }
}

async fn delete(
    request: &Request<'_, TopicApis>,
    keys: &[TopicKey],
    mutations: &mut Mutations<'_>,
) -> Vec<Result<Arc<Topic>, Failure>> {
    let refused = |failure: Failure| keys.iter().map(|_| Err(failure.clone())).collect();
    if !request.apis.settings.delete_topics {
        let text = "Topic deletion is disabled.".to_owned();
        let code = if request.version() < 3 { ErrorCode::InvalidRequest } else { ErrorCode::TopicDeletionDisabled };
        return refused(Failure { code, message: Some(text) });
    }
    let (apis, has_journal) = (request.apis, request.apis.has_journal());
    let drained = apis.drain(open_with_readers(apis, keys), reader_wait(&apis.config)).await.unwrap_or_default();
    let submitted = apis.metadata.submit(request.thread(), |controller| {
        let mut decision = mutations.limit(controller, controller.delete_topics(keys));
        controller.image().close_before_removal(&mut decision.records, has_journal);
        controller.image().add_deletion_of_tables(&mut decision.records, &drained.ends);
        decision
    });
    let results = match submitted.await {
        Ok(results) => results,
        Err(error) => return refused(Failure::from(error)),
    };
    let image = apis.metadata.image();
    let closed = Vec::from_iter(results.iter().flatten().filter_map(|topic| image.topic_by_id(topic.id)).cloned());
    let removal = match closed.is_empty() {
        true => Ok(()),
        false => apis.remove_closed(request.thread(), closed, reader_wait(&apis.config)).await.map_err(Failure::from),
    };
    let results = results.into_iter().map(|result| match result {
        Ok(topic) if image.topic_by_id(topic.id).is_some() => removal.clone().map(|()| topic),
        result => result.map_err(Failure::from),
    });
    results.collect()
}

/// Returns the topics whose readers have to catch up without a closing, which needs level 13.
fn open_with_readers(apis: &TopicApis, keys: &[TopicKey]) -> Vec<Arc<Topic>> {
    let image = apis.metadata.image();
    let topics = keys.iter().filter_map(|key| match key {
        TopicKey::Name(name) => image.topic(name),
        TopicKey::Id(id) => image.topic_by_id(*id),
    });
    topics.filter(|topic| !image.is_level_13() && image.has_readers(topic, apis.has_journal())).cloned().collect()
}
