//! The node's own settings under Kafka's names, as DescribeConfigs shows them.

use std::net::SocketAddr;

use chronik_runtime::config::{Advertise, Config, SyncPolicy};
use chronik_state::backup::anonymous::SERVED_CONFIG;

/// Adds them to [`Config::kafka`]. `listening` has the ports that the system gave.
pub(crate) fn add_own(config: &mut Config, listening: &[SocketAddr]) {
    if config.sync == SyncPolicy::Interval {
        // Tools that copy a topic copy what is no default, and other brokers do not know this name.
        config.kafka.entry("chronik.sync".to_owned()).or_insert_with(|| "interval".to_owned());
    }
    let told = by_kafka_names(config, listening);
    config.kafka.extend(told.into_iter().map(|(name, value)| (name.to_owned(), value)));
}

fn by_kafka_names(config: &Config, listening: &[SocketAddr]) -> Vec<(&'static str, String)> {
    let named = config
        .security
        .listeners
        .iter()
        .flat_map(|named| named.listen.iter().map(|address| format!("{}://{address}", named.name)));
    let listeners: Vec<_> = listening.iter().map(|address| format!("PLAINTEXT://{address}")).chain(named).collect();
    let mut told = vec![
        ("broker.id", config.node_id.to_string()),
        (SERVED_CONFIG, config.anonymous_requests().name().to_owned()),
        ("chronik.program", config.program.clone()),
        ("listeners", listeners.join(",")),
        ("log.dirs", log_dirs(config)),
        ("max.connections", config.connections_max.to_string()),
        ("node.id", config.node_id.to_string()),
        ("process.roles", "broker,controller".to_owned()),
    ];
    told.extend(config.security.session_max_ms.map(|ms| ("connections.max.reauth.ms", ms.to_string())));
    told.extend(config.tier.store.as_ref().map(|_| (chronik_state::tier::STORE_CONFIG, "true".to_owned())));
    if let Some(factor) =
        config.kafka.get("offsets.topic.replication.factor").or(config.kafka.get("default.replication.factor"))
    {
        told.push(("offsets.topic.replication.factor", factor.clone()));
    }
    if let Some(cluster) = &config.cluster {
        told.push(("replica.lag.time.max.ms", cluster.replica_lag_max_ms.to_string()));
        told.push(("request.timeout.ms", cluster.rpc_timeout_ms.to_string()));
        told.extend(cluster.rack.clone().map(|rack| ("broker.rack", rack)));
    }
    if let Some(one_leader) = &config.one_leader {
        told.push(("replica.lag.time.max.ms", one_leader.replica_lag_max_ms.to_string()));
    }
    let advertised = config.listeners().into_iter().filter_map(|listener| match listener.advertise {
        Advertise::Fixed { host, port } => Some(format!("{}://{host}:{port}", listener.name)),
        Advertise::FollowConnection => None,
    });
    let advertised = advertised.collect::<Vec<_>>().join(",");
    told.extend((!advertised.is_empty()).then_some(("advertised.listeners", advertised)));
    told
}

fn log_dirs(config: &Config) -> String {
    let only = config.data_dirs.is_empty().then(|| config.absolute_data_dir());
    Vec::from_iter(config.data_dirs.iter().chain(&only).map(|path| path.to_string_lossy())).join(",")
}
