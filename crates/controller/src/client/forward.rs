//! Requests that only the metadata leader serves: any node takes them, and passes them on as they are (Kafka: KIP-590).

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chronik_runtime::reactor::Reactor;
use chronik_state::metadata::{CreateTopics, MetadataError};
use chronik_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use chronik_wire::messages::{CreateTopicsRequest, CreateTopicsResponse};
use chronik_wire::{ApiKey, ErrorCode, StrBytes, message};
use rustc_hash::FxHashMap;
use thiserror::Error;
use tokio::time::{Instant, sleep};

use super::ClusterClient;
use crate::messages::{Addressee, ForwardRequest, ForwardResponse, Origin, Refusal, VERSION};
use crate::metadata::SubmitError;

/// Between attempts while nobody leads.
const PAUSE: Duration = Duration::from_millis(50);
/// How long an answer waits until this node sees what was changed.
const SEEN_WITHIN: Duration = Duration::from_millis(1000);
/// The version of CreateTopics that nodes use among themselves.
const CREATE_TOPICS: i16 = 5;

/// The reason why a topic was not created.
#[derive(Debug, Error)]
pub enum CreateTopicError {
    /// This node could not commit the change.
    #[error(transparent)]
    Submit(#[from] SubmitError),
    /// This node is the metadata leader, and rejects the topic.
    #[error(transparent)]
    Rejected(#[from] MetadataError),
    /// The error in the response of the metadata leader.
    #[error("{}", message.as_deref().unwrap_or(code.name()))]
    Response { code: ErrorCode, message: Option<String> },
}

impl CreateTopicError {
    const MALFORMED: Self = CreateTopicError::Response { code: ErrorCode::UnknownServerError, message: None };

    /// Returns whether a topic of that name exists already.
    pub fn already_exists(&self) -> bool {
        matches!(
            self,
            Self::Rejected(MetadataError::TopicAlreadyExists(_))
                | Self::Response { code: ErrorCode::TopicAlreadyExists, .. }
        )
    }
}

/// Returns whether only the metadata leader serves this API.
pub fn is_for_leader(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::AlterClientQuotas
            | ApiKey::AlterConfigs
            | ApiKey::AlterPartitionReassignments
            | ApiKey::AlterUserScramCredentials
            | ApiKey::CreateAcls
            | ApiKey::CreatePartitions
            | ApiKey::CreateTopics
            | ApiKey::DeleteAcls
            | ApiKey::DeleteTopics
            | ApiKey::DescribeQuorum
            | ApiKey::ElectLeaders
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::UnregisterBroker
            | ApiKey::UpdateFeatures
    )
}

impl ClusterClient {
    /// Forwards a request to the metadata leader, and returns its response. After `None` this node serves the request itself:
    /// it has become the leader, or no leader answered in time.
    pub async fn forward(&self, frame: &Bytes, origin: Origin) -> Option<Bytes> {
        let cluster = self.cluster.as_ref()?;
        let (frame, restricted_frame) = match origin.needs_acls(&self.metadata.image()) {
            // No ACL can allow the request yet, so this node denies it itself.
            true if !self.metadata.image().is_level_5() => return None,
            true => (Bytes::new(), Some(frame.clone())),
            false => (frame.clone(), None),
        };
        let addressee = Some(Addressee { cluster_id: cluster.cluster_id.clone(), node_id: None });
        let request = ForwardRequest { version: VERSION, frame, addressee, origin: Some(origin), restricted_frame };
        let patience = Duration::from_millis(self.config.cluster.as_ref()?.rpc_timeout_ms);
        let deadline = Instant::now() + patience;
        while !cluster.leads() && Instant::now() < deadline {
            // The request may have taken effect when its response is lost; clients know that of any broker.
            let Ok(ForwardResponse { refusal, frame, applied_index, .. }) = cluster.forward(request.clone()).await
            else {
                sleep(PAUSE).await;
                continue;
            };
            match Refusal::try_from(refusal) {
                Ok(Refusal::None) => {
                    cluster.until_applied(applied_index, SEEN_WITHIN).await;
                    return Some(frame);
                }
                _ => sleep(PAUSE).await,
            }
        }
        None
    }

    /// Creates topics that this node finds missing, wherever that is decided. One outcome for each.
    /// The caller has checked the rights of the client that needs them.
    pub async fn create_topics(
        &self,
        reactor: &Reactor,
        command: &CreateTopics,
    ) -> Result<Vec<Result<(), CreateTopicError>>, CreateTopicError> {
        let elsewhere = match &self.cluster {
            Some(cluster) if !cluster.leads() => self.forward(&request(command)?, Origin::of_node()).await,
            _ => None,
        };
        if let Some(answer) = elsewhere {
            return outcomes(command, answer);
        }
        let results = self.metadata.submit(reactor, |controller| controller.create_topics(command)).await?;
        self.until_applied_by_all().await;
        Ok(results.into_iter().map(|result| result.map(|_| ()).map_err(CreateTopicError::from)).collect())
    }
}

fn request(command: &CreateTopics) -> Result<Bytes, CreateTopicError> {
    let topics = command.topics.iter().map(|topic| {
        let configs = topic.configs.iter().map(|(name, value)| {
            message!(CreatableTopicConfig {
                name: name.as_str().to_owned().into(),
                value: value.clone().map(StrBytes::from)
            })
        });
        message!(CreatableTopic {
            name: topic.name.clone().into(),
            num_partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            configs: configs.collect(),
        })
    });
    let body = message!(CreateTopicsRequest {
        topics: topics.collect(),
        timeout_ms: 5000,
        validate_only: command.validate_only
    });
    let mut buffer = BytesMut::new();
    chronik_wire::encode_request(&mut buffer, 0, None, &body, CREATE_TOPICS)
        .map_err(|_| CreateTopicError::MALFORMED)?;
    // Nodes pass on what follows the length.
    Ok(buffer.freeze().slice(4..))
}

fn outcomes(command: &CreateTopics, answer: Bytes) -> Result<Vec<Result<(), CreateTopicError>>, CreateTopicError> {
    let answer = answer.slice(4..);
    let (_, response): (_, CreateTopicsResponse) =
        chronik_wire::decode_response(answer, CREATE_TOPICS).map_err(|_| CreateTopicError::MALFORMED)?;
    let answered: FxHashMap<&str, _> = response.topics.iter().rev().map(|topic| (topic.name.as_str(), topic)).collect();
    let outcome = |name: &str| {
        let topic = answered.get(name).ok_or(CreateTopicError::MALFORMED)?;
        match ErrorCode::from_code(topic.error_code) {
            Some(ErrorCode::None) => Ok(()),
            code => Err(CreateTopicError::Response {
                code: code.unwrap_or(ErrorCode::UnknownServerError),
                message: topic.error_message.as_ref().map(|message| message.as_str().to_owned()),
            }),
        }
    };
    Ok(command.topics.iter().map(|topic| outcome(&topic.name)).collect())
}
