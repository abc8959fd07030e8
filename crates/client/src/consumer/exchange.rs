//! One Fetch request to one leader, and its answer for each partition.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chronik_wire::messages::{FetchRequest, fetch_request, fetch_response::PartitionData};
use chronik_wire::{ApiKey, ErrorCode, Versions, message};

use super::Isolation;
use crate::leaders::Line;
use crate::{ClusterError, NodeClient, Settings};

/// From version 13 on topics are named by their ids.
const FETCH: Versions = Versions::new(4, 12);
/// How long a leader waits for records before it answers without any.
const WAIT_MS_MAX: i32 = 500;
const RESPONSE_BYTES_MAX: i32 = 16 << 20;
const PARTITION_BYTES_MAX: i32 = 2 << 20;

#[derive(Debug)]
pub(super) struct Exchange {
    pub(super) line: Line,
    pub(super) isolation: Isolation,
    pub(super) wanted: Vec<Wanted>,
}

/// A partition and the offset to read from; `index` names the cursor.
#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) index: usize,
    pub(super) topic: Arc<str>,
    pub(super) partition: i32,
    pub(super) offset: i64,
}

#[derive(Debug)]
pub(super) struct Done {
    pub(super) leader: i32,
    /// None after the connection failed.
    pub(super) node: Option<NodeClient>,
    pub(super) answers: Vec<(usize, Result<PartitionData, ClusterError>)>,
    /// The time from the request to its answer or failure.
    pub(super) waited: Duration,
}

impl Exchange {
    pub(super) async fn run(mut self, settings: Settings) -> Done {
        let (leader, began) = (self.line.broker.id, Instant::now());
        match self.ask(&settings).await {
            Ok((node, mut found)) => {
                let answers = self.wanted.into_iter().map(|wanted| {
                    let answer = found.remove(&(wanted.topic, wanted.partition));
                    (wanted.index, answer.unwrap_or(Err(ClusterError::Silent)))
                });
                Done { leader, answers: answers.collect(), node: Some(node), waited: began.elapsed() }
            }
            Err(error) => {
                let answers = self.wanted.into_iter().map(|wanted| (wanted.index, Err(error.clone())));
                Done { leader, node: None, answers: answers.collect(), waited: began.elapsed() }
            }
        }
    }

    async fn ask(&mut self, settings: &Settings) -> Result<(NodeClient, Found), ClusterError> {
        let mut node = self.line.node(settings).await?;
        node.connection().set_timeout(settings.request_timeout + Duration::from_millis(WAIT_MS_MAX as u64));
        let response = node.ask(&self.request(), FETCH).await?;
        let refused = |code: i16| ClusterError::Refused {
            api: ApiKey::Fetch,
            address: node.address().to_owned(),
            code,
            message: None,
        };
        if response.error_code != ErrorCode::None.code() {
            return Err(refused(response.error_code));
        }
        let mut found = Found::new();
        for topic in response.responses {
            let name: Arc<str> = topic.topic.as_str().into();
            for partition in topic.partitions {
                let key = (Arc::clone(&name), partition.partition_index);
                let answer = match partition.error_code {
                    0 => Ok(partition),
                    code => Err(refused(code)),
                };
                found.insert(key, answer);
            }
        }
        Ok((node, found))
    }

    fn request(&self) -> FetchRequest {
        let mut topics: Vec<fetch_request::FetchTopic> = Vec::new();
        for wanted in &self.wanted {
            let partition = message!(fetch_request::FetchPartition {
                partition: wanted.partition,
                current_leader_epoch: -1,
                fetch_offset: wanted.offset,
                last_fetched_epoch: -1,
                log_start_offset: -1,
                partition_max_bytes: PARTITION_BYTES_MAX,
            });
            // The order of the partitions is kept, so a topic may stand in several places.
            match topics.last_mut() {
                Some(topic) if topic.topic.as_str() == &*wanted.topic => topic.partitions.push(partition),
                _ => topics.push(message!(fetch_request::FetchTopic {
                    topic: (*wanted.topic).into(),
                    partitions: vec![partition],
                })),
            }
        }
        message!(FetchRequest {
            replica_id: -1,
            max_wait_ms: WAIT_MS_MAX,
            min_bytes: 1,
            max_bytes: RESPONSE_BYTES_MAX,
            isolation_level: self.isolation as i8,
            session_id: 0,
            session_epoch: -1,
            topics,
        })
    }
}

type Found = BTreeMap<(Arc<str>, i32), Result<PartitionData, ClusterError>>;
