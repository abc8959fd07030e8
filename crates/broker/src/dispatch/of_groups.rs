//! What concerns groups is passed on by a follower of a node that leads everything: members and offsets are the leader's, wherever records are
//! read. Clients do not notice: one that was sent to the leader for its group would go on to read there.
//!
//! Each request has a connection of its own: some wait for as long as a rebalance takes, and none comes often.

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chronik_wire::ApiKey;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Connection;
use crate::api::brokers;
use crate::node::Node;

const CONNECTED_WITHIN: Duration = Duration::from_secs(2);
/// Members may wait for a rebalance for as long as they like; but a leader that is gone without a word must not hold them for ever.
const ANSWERED_WITHIN: Duration = Duration::from_secs(600);

/// Is it the coordinator's to answer?
pub(super) fn is_for_coordinator(api: ApiKey) -> bool {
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
pub(super) async fn ask_leader(node: &Node, connection: &Connection, frame: &Bytes) -> Option<Bytes> {
    let (host, port) = brokers::leader_of_all(node)?;
    let gone = connection.gone();
    let asked = async {
        let connecting = timeout(CONNECTED_WITHIN, TcpStream::connect((host.as_str(), port))).await;
        let stream = connecting.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))?;
        timeout(ANSWERED_WITHIN, ask(stream, frame, node.settings.request_bytes_max))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    };
    let mut stopping = node.stopping();
    tokio::select! {
        answer = asked => answer.map_err(|error| tracing::debug!(%host, port, "the leader did not answer a forwarded group request: {error}")).ok(),
        // The leader hears of it, too, by the end of this connection.
        () = gone.wait() => None,
        // A rebalance may take minutes.
        _ = stopping.wait_for(|stopping| *stopping) => None,
    }
}

async fn ask(mut stream: TcpStream, frame: &Bytes, bytes_max: usize) -> io::Result<Bytes> {
    stream.set_nodelay(true)?;
    let mut request = BytesMut::with_capacity(4 + frame.len());
    request.extend_from_slice(&(frame.len() as u32).to_be_bytes());
    request.extend_from_slice(frame);
    stream.write_all(&request).await?;
    let length = stream.read_u32().await?;
    if length as usize > bytes_max {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut answer = length.to_be_bytes().to_vec();
    if stream.take(length.into()).read_to_end(&mut answer).await? != length as usize {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(answer.into())
}
