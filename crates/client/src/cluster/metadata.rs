//! Metadata of a cluster: its brokers and topics.

use std::collections::BTreeMap;

use chronik_wire::messages::{MetadataResponse, metadata_response};
use chronik_wire::{ErrorCode, Uuid};

use crate::ClusterError;

/// A broker, at the address that it advertises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

impl Broker {
    /// `host:port`, an IPv6 host in brackets.
    pub fn address(&self) -> String {
        let Broker { host, port, .. } = self;
        if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
    }
}

/// A topic with its partitions, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    /// Nil where the cluster is too old for ids.
    pub id: Uuid,
    /// One of the cluster's own, like `__consumer_offsets`.
    pub is_internal: bool,
    pub partitions: Vec<Partition>,
}

impl Topic {
    /// Returns the partition with this index, by a binary search.
    pub fn partition(&self, index: i32) -> Option<&Partition> {
        let position = self.partitions.binary_search_by_key(&index, |partition| partition.index).ok()?;
        Some(&self.partitions[position])
    }

    pub(super) fn leader_of(&self, partition: i32) -> Result<i32, ClusterError> {
        let topic = || self.name.clone();
        let found = self.partition(partition);
        let found = found.ok_or_else(|| ClusterError::UnknownPartition { topic: topic(), partition })?;
        found.leader.ok_or_else(|| ClusterError::NoLeader { topic: topic(), partition })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    pub index: i32,
    /// None while there is none.
    pub leader: Option<i32>,
    /// −1 where the cluster does not tell.
    pub leader_epoch: i32,
    /// Broker ids, the preferred leader first.
    pub replicas: Vec<i32>,
    /// Those that are in sync.
    pub isr: Vec<i32>,
    /// Those that are down, or whose disk is.
    pub offline: Vec<i32>,
}

/// The brokers of a cluster, and topics where they were asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// None where the cluster is too old to have one.
    pub cluster_id: Option<String>,
    pub controller: Option<i32>,
    pub brokers: BTreeMap<i32, Broker>,
    /// By name.
    pub topics: BTreeMap<String, Topic>,
    /// Topics that were asked for by name and could not be described, with the code that says why.
    pub refused: BTreeMap<String, i16>,
}

impl Metadata {
    pub(super) fn of(response: MetadataResponse) -> Metadata {
        let mut metadata = Metadata {
            cluster_id: response.cluster_id.map(|id| id.to_string()),
            controller: known(response.controller_id),
            ..Metadata::default()
        };
        metadata.brokers = response.brokers.into_iter().map(|broker| (broker.node_id, broker_of(broker))).collect();
        for topic in response.topics {
            let Some(name) = topic.name.as_ref().map(ToString::to_string) else { continue };
            match ErrorCode::from_code(topic.error_code) {
                // A partition without a leader is no reason to hide the others.
                Some(ErrorCode::None | ErrorCode::LeaderNotAvailable) => {
                    metadata.topics.insert(name.clone(), topic_of(name, topic));
                }
                _ => {
                    metadata.refused.insert(name, topic.error_code);
                }
            }
        }
        metadata
    }
}

fn broker_of(broker: metadata_response::MetadataResponseBroker) -> Broker {
    let rack = broker.rack.map(|rack| rack.to_string());
    Broker { id: broker.node_id, host: broker.host.to_string(), port: broker.port, rack }
}

fn topic_of(name: String, topic: metadata_response::MetadataResponseTopic) -> Topic {
    let mut partitions: Vec<Partition> = topic.partitions.into_iter().map(partition_of).collect();
    partitions.sort_by_key(|partition| partition.index);
    Topic { name, id: topic.topic_id, is_internal: topic.is_internal, partitions }
}

fn partition_of(partition: metadata_response::MetadataResponsePartition) -> Partition {
    Partition {
        index: partition.partition_index,
        leader: known(partition.leader_id),
        leader_epoch: partition.leader_epoch,
        replicas: partition.replica_nodes,
        isr: partition.isr_nodes,
        offline: partition.offline_replicas,
    }
}

fn known(broker_id: i32) -> Option<i32> {
    (broker_id >= 0).then_some(broker_id)
}
