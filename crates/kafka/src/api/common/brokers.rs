//! The brokers as the client at hand is to reach them (Metadata, DescribeCluster).
//!
//! Where one node leads everything and others copy it, clients see the node that they asked and no other: a producer of the leader must not come
//! to a follower for its metadata, and a reader of a follower is to stay there. So each is the leader to its own clients.

use chronik_controller::metadata::UNADVERTISED_HOST;
use chronik_runtime::config::Config;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::BrokerRecord;
use chronik_wire::{ErrorCode, StrBytes};

use crate::context::ConnectionContext;
use crate::request::Request;
use crate::request::apis::KafkaApis;

/// One broker and where it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reachable {
    pub id: BrokerId,
    pub host: StrBytes,
    pub port: i32,
    pub rack: Option<StrBytes>,
    pub fenced: bool,
}

/// All registered brokers by ascending id.
pub(crate) fn registered(request: &Request<'_>, image: &Image) -> Vec<Reachable> {
    match &request.apis.config.one_leader {
        Some(_) => vec![own(request)],
        None => image.brokers().filter_map(|broker| reachable(request.apis, request.connection, broker)).collect(),
    }
}

/// The brokers that serve.
pub(crate) fn active(request: &Request<'_>, image: &Image) -> Vec<Reachable> {
    match &request.apis.config.one_leader {
        Some(_) => vec![own(request)],
        None => image.active_brokers().filter_map(|broker| reachable(request.apis, request.connection, broker)).collect(),
    }
}

/// The node that was asked.
pub(crate) fn own(request: &Request<'_>) -> Reachable {
    let (host, port) = request.apis.listeners.advertised(request.connection);
    Reachable { id: request.apis.config.node_id, host: host.into(), port: port.into(), rack: None, fenced: false }
}

/// A partition as clients of a follower see it: read from this node, whoever leads it.
pub(crate) fn read_here(config: &Config, leader_id: &mut BrokerId, replicas: &mut [BrokerId], error_code: &mut i16) {
    let own = config.node_id;
    *leader_id = own;
    *error_code = ErrorCode::None.code();
    // The first is the one that should lead, by Kafka's reading.
    replicas.sort_by_key(|id| *id != own);
}

/// Where clients reach the node that leads everything, as the follower at hand knows it.
pub(crate) fn leader_of_all(apis: &KafkaApis) -> Option<(String, u16)> {
    let (id, ip) = apis.replication.configured_leader()?;
    let image = apis.metadata.image();
    let endpoint = image.broker(id)?.endpoints.iter().find(|endpoint| endpoint.name == "PLAINTEXT")?;
    // A leader that was not told what to advertise does not know where others see it.
    let host = if endpoint.host == UNADVERTISED_HOST { ip.to_canonical().to_string() } else { endpoint.host.clone() };
    Some((host, endpoint.port))
}

/// Where the client on `connection` reaches `broker`; none if that lacks the client's listener.
pub(crate) fn reachable(apis: &KafkaApis, connection: &ConnectionContext, broker: &BrokerRecord) -> Option<Reachable> {
    let listener = &apis.listeners.of(connection).config.name;
    let (host, port) = match broker.id == apis.config.node_id {
        true => apis.listeners.advertised(connection),
        false => broker.endpoints.iter().find(|endpoint| endpoint.name == *listener).map(|endpoint| (endpoint.host.clone(), endpoint.port))?,
    };
    Some(Reachable {
        id: broker.id,
        host: host.into(),
        port: port.into(),
        rack: broker.rack.as_deref().map(StrBytes::from),
        fenced: broker.fenced,
    })
}
