//! Whole nodes in the test cluster of the replica layer, and the clients that ask them.

use std::net::SocketAddr;
use std::sync::Arc;

use chronik_client::Connection;
use chronik_log::disk::{Disk, RealDisk};
use chronik_replica::testing::cluster::{self, Running};
use chronik_runtime::config::{ClusterConfig, Config};
use chronik_state::ids::{BrokerId, LogId};
use chronik_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use chronik_wire::messages::produce_response::PartitionProduceResponse;
use chronik_wire::messages::{KafkaRequest, ProduceRequest, RequestResponsePair};
use chronik_wire::{Uuid, message};

use crate::node::Node;
pub(super) use chronik_replica::testing::cluster::{ALL, LAG_MAX, ONE, PATIENCE, Produce};

pub(super) type Cluster = cluster::Cluster<Arc<Node>>;

/// Starts whole nodes, and sends them Kafka requests.
pub(super) trait Clients {
    /// Starts the nodes 1 to `count`.
    fn of(count: BrokerId) -> Self;

    /// The same, where leaders send consumers nowhere.
    fn read_at_leaders(count: BrokerId) -> Self;

    /// Returns the address of a node for clients.
    fn kafka(&self, id: BrokerId) -> SocketAddr;

    /// Asks one node, as a client does.
    fn ask<R: RequestResponsePair>(&self, id: BrokerId, request: &R, version: i16) -> R::Response {
        ask(self.kafka(id), request, version)
    }

    /// Writes one batch, and returns the answer.
    fn produce(&self, id: BrokerId, log: LogId, produce: Produce) -> PartitionProduceResponse {
        answer_of(self.ask(id, &request(produce, log), PRODUCE_VERSION))
    }
}

impl Clients for Cluster {
    fn of(count: BrokerId) -> Self {
        Self::new(count, true, start_node)
    }

    fn read_at_leaders(count: BrokerId) -> Self {
        Self::new(count, false, start_node)
    }

    fn kafka(&self, id: BrokerId) -> SocketAddr {
        self.running(id).kafka.expect("a whole node serves clients")
    }
}

pub(super) const PRODUCE_VERSION: i16 = 13;

pub(super) fn request(produce: Produce, log: LogId) -> ProduceRequest {
    let partition = message!(PartitionProduceData { index: log.partition, records: Some(produce.batch().into()) });
    let topic = message!(TopicProduceData { topic_id: Uuid::from_bytes(log.topic.0), partition_data: vec![partition] });
    message!(ProduceRequest { acks: produce.acks, timeout_ms: produce.timeout_ms, topic_data: vec![topic] })
}

pub(super) fn answer_of(response: chronik_wire::messages::ProduceResponse) -> PartitionProduceResponse {
    response.responses[0].partition_responses[0].clone()
}

pub(super) fn ask<R: RequestResponsePair>(address: SocketAddr, request: &R, version: i16) -> R::Response {
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        let mut connection = Connection::connect(address, PATIENCE * 2).await.unwrap();
        connection.send(request, version).await.unwrap()
    })
}

/// Sends what has no answer.
pub(super) fn send_only<R: KafkaRequest>(address: SocketAddr, request: &R, version: i16) {
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        let mut connection = Connection::connect(address, PATIENCE * 2).await.unwrap();
        connection.send_only(request, version).await.unwrap();
    });
}

fn start_node(config: Config, cluster: &ClusterConfig) -> Running<Arc<Node>> {
    start_node_on(Arc::new(RealDisk), config, cluster)
}

pub(super) fn start_node_on(disk: Arc<dyn Disk>, config: Config, cluster: &ClusterConfig) -> Running<Arc<Node>> {
    let (node, mut listeners, ready) = crate::testing::assemble_replicating(disk, config, cluster).unwrap();
    let (mut threads, dealt) = node.spawn_reactors().unwrap();
    threads.push(node.replica.log_maintenance[0].spawn().unwrap());
    threads.extend(node.spawn_replication().unwrap());
    threads.push(node.spawn_repair(node.runtime.stores.first()).unwrap());
    let (serving, listener) = (Arc::clone(&node), listeners.remove(0));
    threads.push(std::thread::spawn(move || {
        chronik_runtime::thread::event_loop()
            .unwrap()
            .block_on(Arc::clone(&serving.kafka.socket_server).accept(listener, dealt))
    }));
    Running {
        storage: Arc::clone(&node.runtime.storage),
        shutdown: Arc::clone(&node.runtime.shutdown),
        metadata: Arc::clone(&node.controller.metadata),
        partitions: Arc::clone(&node.replica.partitions),
        replication: Arc::clone(&node.replica.replication),
        proposals: node.replica.replication.take_proposals().unwrap(),
        threads,
        kafka: Some(ready.listening[0]),
        node,
    }
}
