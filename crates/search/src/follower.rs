//! Asks the configured leader of a read-only follower how far its logs reach. The follower then searches its own copy.
//!
//! The request needs level 8. It travels like a Kafka request between the two nodes, after an API key that Kafka does not have.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_controller::messages::Origin;
use chronik_replica::replication::Replication;
use chronik_state::ids::LogId;
use chronik_state::metadata::Image;
use prost::Message;
use tokio::time::{Instant, timeout_at};

use crate::messages::{LogState, StatusRequest, StatusResponse, WatchedLog};

/// The first bytes of a request and of a response.
const API_KEY: [u8; 2] = 10_053_i16.to_be_bytes();

/// Returns whether a request of another node is for [`Search::serve_follower`](crate::Search::serve_follower).
pub fn is_status_frame(frame: &[u8]) -> bool {
    frame.starts_with(&API_KEY)
}

/// The leader of this read-only follower.
pub(crate) struct ConfiguredLeader(pub(crate) Arc<Replication>);

impl ConfiguredLeader {
    /// Returns the state of the logs that the leader reports before `deadline`.
    pub(crate) async fn states(&self, image: &Image, ids: &[LogId], deadline: Instant) -> BTreeMap<LogId, LogState> {
        let ask = async {
            let link = self.0.leader_link().filter(|_| image.is_level_8() && !ids.is_empty())?;
            let request = StatusRequest { logs: ids.iter().copied().map(WatchedLog::of_log).collect(), wait_ms: 0 };
            decode::<StatusResponse>(&link.ask(encode(&request), Origin::of_node()).await?)
        };
        let logs = timeout_at(deadline, ask).await.ok().flatten().unwrap_or_default().logs;
        logs.into_iter().filter_map(|log| Some((*ids.get(log.number as usize)?, log))).collect()
    }
}

pub(crate) fn encode(message: &impl Message) -> Bytes {
    [&API_KEY[..], &message.encode_to_vec()].concat().into()
}

pub(crate) fn decode<M: Message + Default>(frame: &[u8]) -> Option<M> {
    M::decode(frame.strip_prefix(&API_KEY)?).ok()
}
