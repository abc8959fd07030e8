//! The brokers as the client at hand is to reach them (Metadata, DescribeCluster).
//!
//! Where one node leads everything and others copy it, clients see the node that they asked and no other: a producer of the leader must not come
//! to a follower for its metadata, and a reader of a follower is to stay there. So each is the leader to its own clients.

use chronik_controller::metadata::{Metadata, UNADVERTISED_HOST};
use chronik_replica::replication::Replication;
use chronik_runtime::config::Config;
use chronik_state::ids::BrokerId;
use chronik_state::metadata::Image;
use chronik_state::metadata::record::BrokerRecord;
use chronik_wire::{ErrorCode, StrBytes};

use crate::context::ConnectionContext;
use crate::listeners::ClientListeners;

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
pub(crate) fn registered(config: &Config, listeners: &ClientListeners, connection: &ConnectionContext, image: &Image) -> Vec<Reachable> {
    match &config.one_leader {
        Some(_) => vec![own(config, listeners, connection)],
        None => image.brokers().filter_map(|broker| reachable(config, listeners, connection, broker)).collect(),
    }
}

/// The brokers that serve.
pub(crate) fn active(config: &Config, listeners: &ClientListeners, connection: &ConnectionContext, image: &Image) -> Vec<Reachable> {
    match &config.one_leader {
        Some(_) => vec![own(config, listeners, connection)],
        None => image.active_brokers().filter_map(|broker| reachable(config, listeners, connection, broker)).collect(),
    }
}

/// The node that was asked.
pub(crate) fn own(config: &Config, listeners: &ClientListeners, connection: &ConnectionContext) -> Reachable {
    let (host, port) = listeners.advertised(connection);
    Reachable { id: config.node_id, host: host.into(), port: port.into(), rack: None, fenced: false }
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
pub(crate) fn leader_of_all(replication: &Replication, metadata: &Metadata) -> Option<(String, u16)> {
    let (id, ip) = replication.configured_leader()?;
    let image = metadata.image();
    let endpoint = image.broker(id)?.endpoints.iter().find(|endpoint| endpoint.name == "PLAINTEXT")?;
    // A leader that was not told what to advertise does not know where others see it.
    let host = if endpoint.host == UNADVERTISED_HOST { ip.to_canonical().to_string() } else { endpoint.host.clone() };
    Some((host, endpoint.port))
}

/// Where the client on `connection` reaches `broker`; none if that lacks the client's listener.
pub(crate) fn reachable(config: &Config, listeners: &ClientListeners, connection: &ConnectionContext, broker: &BrokerRecord) -> Option<Reachable> {
    let listener = &listeners.of(connection).config.name;
    let (host, port) = match broker.id == config.node_id {
        true => listeners.advertised(connection),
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
