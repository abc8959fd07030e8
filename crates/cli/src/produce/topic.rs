//! The topic to write to: found, or created by the brokers if they do that (`auto.create.topics.enable`).

use std::time::Duration;

use chronik_client::messages::{MetadataRequest, metadata_request};
use chronik_client::{Cluster, ClusterError, ErrorCode, To, Topic, Versions, message};
use chronik_operations::topics::configs;
use tokio::time::{Instant, sleep};

use crate::broker_error::refusal;
use crate::connection::Failure;
use crate::text::counted;
use crate::{nearest, print};

/// How long brokers may take to create a topic. They answer the same while they do and if they never will.
const CREATION: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(100);
const METADATA: Versions = Versions::new(4, 12);
const METADATA_WITH_OPERATIONS: Versions = Versions::new(8, 12);
/// Bit of DescribeConfigs among the authorized operations (KIP-430).
const DESCRIBE_CONFIGS_BIT: i32 = 1 << 10;
const MESSAGE_BYTES_MAX: &str = "max.message.bytes";

/// Returns the topic with its partitions.
pub(crate) async fn find_or_create(cluster: &Cluster, name: &str) -> Result<Topic, Failure> {
    match cluster.topic(name).await {
        Err(ClusterError::UnknownTopic(_)) => {}
        found => return Ok(found?),
    }
    let deadline = Instant::now() + CREATION.min(cluster.time_left() * 3 / 4);
    while Instant::now() < deadline {
        ask_for_creation(cluster, name).await?;
        match cluster.topic(name).await {
            Err(ClusterError::UnknownTopic(_)) => sleep(PAUSE).await,
            Ok(topic) => {
                let partitions = counted(topic.partitions.len(), "partition");
                print::remark(&format!("topic `{name}` was created, with {partitions}"));
                return Ok(topic);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(nearest::unknown_topic(cluster, name, "and the cluster does not create topics automatically").await)
}

async fn ask_for_creation(cluster: &Cluster, name: &str) -> Result<(), Failure> {
    let topic = message!(metadata_request::MetadataRequestTopic { name: Some(name.into()) });
    let request = message!(MetadataRequest { topics: Some(vec![topic]), allow_auto_topic_creation: true });
    let response = cluster.ask(To::Any, &request, METADATA, |_| 0).await?;
    match response.topics.iter().find(|topic| topic.error_code == ErrorCode::TopicAuthorizationFailed.code()) {
        Some(denied) => {
            Err(refusal(format!("topic `{name}` does not exist and was not created"), denied.error_code, None))
        }
        None => Ok(()),
    }
}

/// Returns the length of the largest batch that the topic takes; none if the cluster does not tell.
pub(super) async fn batch_bytes_max(cluster: &Cluster, name: &str) -> Option<usize> {
    if !may_describe_configs(cluster, name).await {
        return None;
    }
    let described = configs::describe(cluster, [name].into_iter(), Some(&[MESSAGE_BYTES_MAX.to_owned()])).await.ok()?;
    described.get(name)?.iter().find(|config| config.name == MESSAGE_BYTES_MAX)?.value.as_ref()?.parse().ok()
}

/// A producer needs no such right, and a denied request would be logged and counted. True if the cluster does not tell.
async fn may_describe_configs(cluster: &Cluster, name: &str) -> bool {
    let topic = message!(metadata_request::MetadataRequestTopic { name: Some(name.into()) });
    let request = message!(MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        include_topic_authorized_operations: true
    });
    let response = cluster.ask(To::Any, &request, METADATA_WITH_OPERATIONS, |_| 0).await;
    let operations = response.ok().and_then(|response| Some(response.topics.first()?.topic_authorized_operations));
    operations.is_none_or(|operations| operations < 0 || operations & DESCRIBE_CONFIGS_BIT != 0)
}
