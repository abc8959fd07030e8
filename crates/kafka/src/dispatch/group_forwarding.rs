//! A read-only follower forwards group requests to its leader, which owns members and offsets. Clients do not notice:
//! one that was redirected to the leader for its group would go on to read there.

use std::time::Duration;

use bytes::Bytes;
use chronik_controller::client::client_port;
use chronik_controller::messages::Origin;
use chronik_wire::ApiKey;
use tokio::time::timeout;

use super::DispatcherHandles;
use super::origin::origin_of;
use crate::api::common::brokers;
use crate::context::ConnectionContext;

/// Members may wait for a rebalance for as long as they like; but a leader that is gone without a word must not hold them for ever.
const ANSWERED_WITHIN: Duration = Duration::from_secs(600);

/// Tells whether the group coordinator serves this API.
pub fn is_for_coordinator(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::DeleteGroups
            | ApiKey::ConsumerGroupDescribe
            | ApiKey::ConsumerGroupHeartbeat
            | ApiKey::DescribeGroups
            | ApiKey::FindCoordinator
            | ApiKey::Heartbeat
            | ApiKey::JoinGroup
            | ApiKey::LeaveGroup
            | ApiKey::ListGroups
            | ApiKey::OffsetCommit
            | ApiKey::OffsetDelete
            | ApiKey::OffsetFetch
            | ApiKey::ShareGroupDescribe
            | ApiKey::ShareGroupHeartbeat
            | ApiKey::AlterShareGroupOffsets
            | ApiKey::DeleteShareGroupOffsets
            | ApiKey::DescribeShareGroupOffsets
            | ApiKey::StreamsGroupDescribe
            | ApiKey::StreamsGroupHeartbeat
            | ApiKey::SyncGroup
    )
}

/// The leader's answer to a request; nothing if it is away, or the client is gone.
pub(super) async fn ask_leader(
    handles: &DispatcherHandles,
    connection: &ConnectionContext,
    frame: &Bytes,
) -> Option<Bytes> {
    let (gone, mut stopping) = (connection.disconnect_signal(), handles.shutdown.stopping());
    tokio::select! {
        answer = timeout(ANSWERED_WITHIN, ask(handles, origin_of(handles, connection), frame)) => answer.ok()?,
        // This cancels the request on the leader, too.
        () = gone.wait() => None,
        // A rebalance may take minutes.
        _ = stopping.wait_for(|stopping| *stopping) => None,
    }
}

async fn ask(handles: &DispatcherHandles, origin: Origin, frame: &Bytes) -> Option<Bytes> {
    if let Some(link) = handles.replication.leader_link() {
        return link.ask(frame.clone(), origin).await;
    }
    // On its client port the leader would not learn the principal.
    if !handles.cluster_client.may_use_client_port() || origin.needs_acls(&handles.metadata.image()) {
        return None;
    }
    let (host, port) = brokers::leader_of_all(&handles.replication, &handles.metadata)?;
    let answer = client_port::ask(&host, port, frame, handles.settings.request_bytes_max).await;
    answer
        .map_err(|error| tracing::debug!(%host, port, "the leader did not answer a forwarded group request: {error}"))
        .ok()
}
