//! Records of another replica, by a Fetch request, whether it leads the partition or follows.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use chronik_controller::client::client_port;
use chronik_controller::dns;
use chronik_controller::endpoints::wal_address;
use chronik_controller::messages::Origin;
use chronik_runtime::config::HostPort;
use chronik_state::ids::{BrokerId, LeaderEpoch, LogId, Offset};
use chronik_state::metadata::record::BrokerRecord;
use chronik_state::partition::epochs::EpochEnd;
use chronik_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use chronik_wire::messages::fetch_response::PartitionData;
use chronik_wire::messages::{FetchRequest, FetchResponse};
use chronik_wire::{ErrorCode, Uuid, decode_response, encode_request, message};
use tokio::time::timeout;

use super::RepairHandles;
use crate::replication::requests::LeaderLink;

/// The replica id of a node that repairs its log. Kafka does not use it, and versions before 0.8 take it for a consumer.
pub const REPAIRING_REPLICA: i32 = -10_010;
/// The client id of a node that repairs its log, which needs the empty batches. Earlier versions are known by nothing else.
pub const REPAIR_CLIENT_ID: &str = "chronik-repair";
/// Topics have ids from this version on: a topic that was created anew under the same name is another one.
const FETCH_VERSION: i16 = 13;
/// Bytes of the length before a frame.
const LENGTH_BYTES: usize = 4;
const PATIENCE: Duration = Duration::from_secs(5);
/// The first batch comes whole, however large it is.
const BYTES: i32 = 1 << 20;
/// A longer answer is no answer to this request.
const FRAME_BYTES_MAX: usize = 1 << 30;

/// What another replica says of the records at an offset.
#[derive(Debug)]
pub(super) enum Answer {
    /// Whole batches, the first of which begins at or before the offset.
    Records(Records),
    /// It does not have them: they are damaged there too, or deleted.
    None,
    /// Its log ends before them.
    Behind,
    /// It cannot say now.
    Later,
}

#[derive(Debug)]
pub(super) struct Records {
    pub(super) bytes: Bytes,
    pub(super) high_watermark: Offset,
}

/// The leader's answer about the end of this replica's log.
pub(super) struct Compared {
    /// Where the epoch of the last record ends in the leader's log, if the leader does not have that record.
    pub(super) diverging: Option<EpochEnd>,
    pub(super) log_start_offset: Offset,
}

/// A way to send requests to another replica.
pub(super) enum Route {
    WalPort(BrokerId, HostPort),
    Leader(Arc<LeaderLink>),
    ClientPort(HostPort),
}

/// Returns the routes in the order in which they are tried.
pub(super) async fn routes(handles: &RepairHandles, broker: &BrokerRecord) -> Vec<Route> {
    let mut routes =
        Vec::from_iter(handles.replication.leader_link().filter(|link| link.leader() == broker.id).map(Route::Leader));
    if let Some(listed) = wal_address(broker) {
        let dns = handles.config.cluster.as_ref().and_then(|cluster| cluster.dns.as_ref());
        let places = dns::addresses(dns, broker.id, dns::WAL, &[listed]).await;
        routes.extend(places.into_iter().map(|place| Route::WalPort(broker.id, place)));
    }
    if handles.cluster_client.may_use_client_port() {
        routes.extend(addresses(broker).into_iter().map(Route::ClientPort));
    }
    routes
}

/// Where a broker may serve its clients. What they are told need not hold between nodes, but the port mostly does.
fn addresses(broker: &BrokerRecord) -> Vec<HostPort> {
    let Some(kafka) = broker.endpoints.iter().find(|endpoint| endpoint.name == "PLAINTEXT") else { return Vec::new() };
    let told = HostPort { host: kafka.host.clone(), port: kafka.port };
    let between_nodes = wal_address(broker).map(|wal| HostPort { host: wal.host, port: kafka.port });
    let another = between_nodes.filter(|address| *address != told);
    std::iter::once(told).chain(another).collect()
}

/// Asks for the records from `offset` on.
pub(super) async fn fetch(handles: &RepairHandles, route: &Route, log: LogId, offset: Offset) -> io::Result<Answer> {
    let wanted =
        message!(FetchPartition { partition: log.partition, fetch_offset: offset, partition_max_bytes: BYTES });
    let Some(PartitionData { error_code, records, high_watermark, .. }) = ask(handles, route, log, wanted).await?
    else {
        return Ok(Answer::Later);
    };
    let lacks =
        [ErrorCode::CorruptMessage, ErrorCode::KafkaStorageError, ErrorCode::OffsetOutOfRange].map(ErrorCode::code);
    Ok(match records {
        Some(bytes) if error_code == 0 && !bytes.is_empty() => Answer::Records(Records { bytes, high_watermark }),
        _ if lacks.contains(&error_code) => Answer::None,
        _ if error_code == 0 || error_code == ErrorCode::OffsetNotAvailable.code() => Answer::Behind,
        _ => Answer::Later,
    })
}

/// Asks the leader of `current_leader_epoch` whether it has a log that ends with this epoch and offset (KIP-595).
pub(super) async fn compare(
    handles: &RepairHandles,
    route: &Route,
    log: LogId,
    current_leader_epoch: LeaderEpoch,
    (last_fetched_epoch, fetch_offset): (LeaderEpoch, Offset),
) -> Option<Compared> {
    let wanted =
        message!(FetchPartition { partition: log.partition, current_leader_epoch, fetch_offset, last_fetched_epoch });
    let answer = ask(handles, route, log, wanted).await.ok()?.filter(|answer| answer.error_code == 0)?;
    let end = EpochEnd { epoch: answer.diverging_epoch.epoch, end_offset: answer.diverging_epoch.end_offset };
    Some(Compared { diverging: Some(end).filter(|end| end.end_offset >= 0), log_start_offset: answer.log_start_offset })
}

async fn ask(
    handles: &RepairHandles,
    route: &Route,
    log: LogId,
    wanted: FetchPartition,
) -> io::Result<Option<PartitionData>> {
    let topic = message!(FetchTopic { topic_id: Uuid::from_bytes(log.topic.0), partitions: vec![wanted] });
    let request = message!(FetchRequest {
        replica_id: REPAIRING_REPLICA,
        max_wait_ms: 0,
        min_bytes: 0,
        max_bytes: BYTES,
        session_epoch: -1,
        topics: vec![topic]
    });
    let frame = timeout(PATIENCE, exchange(handles, route, &request)).await.map_err(|_| io::ErrorKind::TimedOut)??;
    let (_, response) = decode_response::<FetchResponse>(frame, FETCH_VERSION).map_err(io::Error::other)?;
    let partition = response.responses.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
    Ok(partition.filter(|_| response.error_code == 0))
}

async fn exchange(handles: &RepairHandles, route: &Route, request: &FetchRequest) -> io::Result<Bytes> {
    let mut buffer = BytesMut::new();
    encode_request(&mut buffer, 1, Some(REPAIR_CLIENT_ID), request, FETCH_VERSION).map_err(io::Error::other)?;
    let frame = buffer.freeze().slice(LENGTH_BYTES..);
    let response = match route {
        Route::WalPort(id, address) => {
            handles.replication.request_at(&handles.transport, handles.config.node_id, *id, address, frame).await?
        }
        Route::Leader(link) => link.ask(frame, Origin::of_node()).await.unwrap_or_default(),
        Route::ClientPort(HostPort { host, port }) => client_port::ask(host, *port, &frame, FRAME_BYTES_MAX).await?,
    };
    if response.len() < LENGTH_BYTES {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(response.slice(LENGTH_BYTES..))
}
