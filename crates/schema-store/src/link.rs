//! Sends a request to the leader of the topic, on this node or another, from any thread.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use chronik_controller::client::ClusterClient;
use chronik_controller::messages::Origin;
use chronik_controller::metadata::Metadata;
use chronik_replica::replication::Replication;
use chronik_runtime::config::Config;
use chronik_state::ids::{BrokerId, TopicId};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

use crate::copy::Position;
use crate::error::StoreError;
use crate::messages::{self, Action, LogRequest, LogResponse, Status};

/// The longest wait for a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A request for the [`LogServer`](crate::leader::LogServer) of this node.
pub(crate) type Job = (LogRequest, oneshot::Sender<LogResponse>);

pub(crate) struct Link {
    pub(crate) config: Arc<Config>,
    pub(crate) metadata: Arc<Metadata>,
    pub(crate) cluster_client: Arc<ClusterClient>,
    pub(crate) replication: Arc<Replication>,
    pub(crate) jobs: mpsc::UnboundedSender<Job>,
}

impl Link {
    /// Returns the response unless it is [`Status::Unavailable`]. After an error, an append may have happened or still happen.
    pub(crate) async fn ask(
        &self,
        action: Action,
        position: Option<Position>,
        batch: Bytes,
    ) -> Result<LogResponse, StoreError> {
        let Position { topic, end_offset, last_epoch } = position.unwrap_or(Position::start_of(TopicId::default()));
        let (node_id, topic_id) = (self.config.node_id, topic.0.to_vec());
        let request = LogRequest { action: action.into(), node_id, topic_id, end_offset, last_epoch, batch };
        let response = tokio::select! {
            response = self.send(action, topic, request) => response?,
            () = sleep(RESPONSE_TIMEOUT) => return Err(StoreError::unavailable("the leader does not answer")),
        };
        if response.status() == Status::Unavailable {
            Err(StoreError::Unavailable(response.cause))
        } else {
            Ok(response)
        }
    }

    pub(crate) async fn ask_own_node(&self, request: LogRequest) -> Result<LogResponse, StoreError> {
        let (respond, response) = oneshot::channel();
        self.jobs.send((request, respond)).map_err(|_| StoreError::stopping())?;
        response.await.map_err(|_| StoreError::stopping())
    }

    async fn send(&self, action: Action, topic: TopicId, request: LogRequest) -> Result<LogResponse, StoreError> {
        let frame = match action {
            Action::ReadReplica => return self.ask_own_node(request).await,
            _ if self.config.follows() => {
                let link = self.replication.leader_link();
                let link =
                    link.ok_or_else(|| StoreError::unavailable("the leader of this follower is not connected"))?;
                link.ask(messages::encode(&request), Origin::of_node()).await
            }
            Action::Create | Action::ConfirmAbsence => return self.ask_own_node(request).await,
            Action::Read | Action::Append | Action::AppendAgain => {
                let leader = self.leader(topic).ok_or_else(|| StoreError::unavailable("__schemas has no leader"))?;
                if leader == self.config.node_id {
                    return self.ask_own_node(request).await;
                }
                tokio::select! {
                    frame = self.cluster_client.exchange_with_other(leader, messages::encode(&request)) => frame,
                    () = self.until_replaced(topic, leader) => None,
                }
            }
        };
        let response = frame.as_ref().and_then(messages::decode);
        response.ok_or_else(|| StoreError::unavailable("the leader of __schemas does not answer"))
    }

    fn leader(&self, topic: TopicId) -> Option<BrokerId> {
        self.metadata.image().partition(topic, 0).map(|partition| partition.leader).filter(|leader| *leader >= 0)
    }

    /// A leader that hangs closes no connection.
    async fn until_replaced(&self, topic: TopicId, leader: BrokerId) {
        let mut images = self.metadata.subscribe();
        while self.leader(topic) == Some(leader) && images.changed().await.is_ok() {}
    }
}
