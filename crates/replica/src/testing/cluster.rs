//! Nodes in one process, and a controller that is a function call.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use chronik_controller::endpoints::WAL_ENDPOINT;
use chronik_controller::metadata::Metadata;
use chronik_log::records::BatchBuilder;
use chronik_log::{ReadRequest, Storage};
use chronik_runtime::clock::now_ms;
use chronik_runtime::config::{ClusterConfig, Config};
use chronik_runtime::ids::random_id;
use chronik_runtime::shutdown::Shutdown;
use chronik_state::ids::{BrokerId, LogId, TopicId};
use chronik_state::metadata::alter_partition::AlterPartitions;
use chronik_state::metadata::record::{ConfigRecord, ConfigResource, ConfigResourceKind, Endpoint, Record};
use chronik_state::metadata::{
    BrokerRegistration, ClusterStart, Controller, ControllerSettings, CreatableTopic, CreateTopics, Image,
    PartitionAssignment, Reassignment, Restart,
};
use chronik_state::partition::leader::{AgreedPartition, Outcome};

use super::proxy::Proxy;
use crate::partition::Partition;
use crate::partition::queue::Proposals;
use crate::partition::registry::PartitionRegistry;
use crate::replication::Replication;

/// Far longer than anything takes, however busy the machine is.
pub const PATIENCE: Duration = Duration::from_secs(30);
/// After which a follower leaves the in-sync set.
pub const LAG_MAX: Duration = Duration::from_millis(500);
const POLL: Duration = Duration::from_millis(2);
pub(crate) const CLUSTER_ID: &str = "a-cluster-for-tests-01";

/// A cluster of nodes of type `N`, which replicate over real sockets, each behind a [`Proxy`].
pub struct Cluster<N> {
    start: Start<N>,
    controller: Controller,
    next_offset: i64,
    seats: BTreeMap<BrokerId, Seat<N>>,
    fetch_from_followers: bool,
}

/// A node's place, whether it runs or not.
struct Seat<N> {
    rack: Option<String>,
    proxy: Proxy,
    running: Option<Running<N>>,
    /// Last, so that it is deleted after the node has stopped.
    data_dir: tempfile::TempDir,
}

/// Starts a node whose metadata the test dictates, with the configuration of a single node and that of its replication.
pub(crate) type Start<N> = fn(Config, &ClusterConfig) -> Running<N>;

/// A node that runs, and the parts of it that the cluster drives. Dropping it stops the node.
pub struct Running<N> {
    pub node: N,
    pub storage: Arc<Storage>,
    pub shutdown: Arc<Shutdown>,
    pub metadata: Arc<Metadata>,
    pub partitions: Arc<PartitionRegistry>,
    pub replication: Arc<Replication>,
    pub proposals: Proposals,
    pub threads: Vec<JoinHandle<()>>,
    /// The address for clients, if the node serves any.
    pub kafka: Option<SocketAddr>,
}

impl<N> Cluster<N> {
    /// Starts the nodes 1 to `count`. `fetch_from_followers`: leaders send consumers to the followers in their racks.
    pub fn new(count: BrokerId, fetch_from_followers: bool, start: Start<N>) -> Self {
        let mut cluster = Cluster {
            start,
            fetch_from_followers,
            controller: Controller::new(ControllerSettings::default(), Image::default()),
            next_offset: 0,
            seats: BTreeMap::new(),
        };
        let start = ClusterStart { cluster_id: CLUSTER_ID.to_owned(), features: BTreeMap::new() };
        let named = cluster.controller.start_cluster(&start);
        cluster.decide(named.records);
        for id in 1..=count {
            let rack = Some(format!("rack-{id}"));
            let seat = Seat { data_dir: tempfile::tempdir().unwrap(), rack, proxy: Proxy::new(), running: None };
            cluster.seats.insert(id, seat);
            cluster.start(id);
        }
        cluster
    }

    pub fn image(&self) -> &Image {
        self.controller.image()
    }

    pub fn node(&self, id: BrokerId) -> &N {
        &self.running(id).node
    }

    pub fn running(&self, id: BrokerId) -> &Running<N> {
        self.seats[&id].running.as_ref().expect("it runs")
    }

    pub fn proxy(&self, id: BrokerId) -> &Proxy {
        &self.seats[&id].proxy
    }

    pub fn broker_epoch(&self, id: BrokerId) -> i64 {
        self.image().broker(id).unwrap().epoch
    }

    /// Starts a process and registers it.
    pub fn start(&mut self, id: BrokerId) {
        let running = Running::new(self.start, id, self.seats[&id].data_dir.path(), self.fetch_from_followers);
        let seat = self.seats.get_mut(&id).unwrap();
        seat.proxy.leads_to(running.replication.listening());
        let endpoint = |name: &str, address: SocketAddr| Endpoint {
            name: name.to_owned(),
            host: address.ip().to_string(),
            port: address.port(),
            security_protocol: 0,
        };
        let kafka = running.kafka.map(|address| endpoint("PLAINTEXT", address));
        let registration = BrokerRegistration {
            id,
            incarnation_id: random_id(),
            directory_id: [id as u8; 16],
            endpoints: kafka.into_iter().chain([endpoint(WAL_ENDPOINT, seat.proxy.address())]).collect(),
            rack: seat.rack.clone(),
            restart: Restart::Crash,
            confirms_unsynced: false,
            min_in_sync_replicas: 0,
            fenced: false,
        };
        // Epochs begin high: a node that registered itself, before it was told of this cluster, is of an earlier one.
        let registered = self.controller.register_broker(&registration, 1000 + self.next_offset);
        self.decide(registered.records);
        let image = self.image().clone();
        publish(&running.metadata, image.clone(), &image.to_records());
        self.seats.get_mut(&id).unwrap().running = Some(running);
    }

    /// Ends a process without putting anything in order, and lets everybody know.
    pub fn kill(&mut self, id: BrokerId) {
        self.stop(id);
        let fenced = self.controller.fence_broker(id, self.broker_epoch(id));
        assert_eq!(fenced.reply, Ok(()));
        self.decide(fenced.records);
    }

    /// Stops a node without fencing it.
    pub fn stop(&mut self, id: BrokerId) {
        let seat = self.seats.get_mut(&id).unwrap();
        seat.proxy.leads_to(None);
        drop(seat.running.take());
    }

    /// Others lead in place of `id`, which runs on.
    pub fn fence(&mut self, id: BrokerId) {
        let fenced = self.controller.fence_broker(id, self.broker_epoch(id));
        self.decide(fenced.records);
    }

    pub fn unfence(&mut self, id: BrokerId) {
        let unfenced = self.controller.unfence_broker(id, self.broker_epoch(id));
        self.decide(unfenced.records);
    }

    /// A topic with one partition, on these nodes; the first one leads.
    pub fn create(&mut self, name: &str, replicas: &[BrokerId], configs: &[(&str, &str)]) -> LogId {
        let topic = TopicId(random_id());
        let creatable = CreatableTopic {
            name: name.to_owned(),
            topic_id: topic,
            partitions: -1,
            replication_factor: -1,
            assignments: vec![PartitionAssignment { partition: 0, replicas: replicas.to_vec() }],
            configs: configs.iter().map(|(name, value)| (name.to_string(), Some(value.to_string()))).collect(),
        };
        let created = self.controller.create_topics(&CreateTopics { topics: vec![creatable], validate_only: false });
        assert!(created.reply[0].is_ok(), "{:?}", created.reply);
        self.decide(created.records);
        LogId { topic, partition: 0 }
    }

    /// Sends partition 0 of a topic to these nodes; it is there once they are in sync.
    pub fn reassign(&mut self, name: &str, replicas: &[BrokerId]) {
        let replicas = Some(replicas.to_vec());
        let wanted = Reassignment { topic: name.into(), partition: 0, replicas, may_change_count: true };
        let decision = self.controller.reassign_partitions(&[wanted]);
        assert_eq!(decision.reply, [Ok(())]);
        self.decide(decision.records);
        self.decide(self.controller.end_verified_moves(self.controller.image().awaited_verifications()).records);
    }

    /// Changes a topic's config.
    pub fn configure(&mut self, topic: &str, name: &str, value: &str) {
        let resource = ConfigResource { kind: ConfigResourceKind::Topic, name: topic.to_owned() };
        self.decide(vec![Record::Config(ConfigRecord { resource, name: name.to_owned(), value: Some(value.to_owned()) })]);
    }

    /// Applies records, and tells every node that runs.
    pub fn decide(&mut self, records: Vec<Record>) {
        self.next_offset += records.len() as i64;
        records.iter().for_each(|record| self.controller.apply(record));
        for running in self.seats.values().filter_map(|seat| seat.running.as_ref()) {
            publish(&running.metadata, self.controller.image().clone(), &records);
        }
    }

    /// Decides upon what leaders have asked for.
    pub fn answer_proposals(&mut self) {
        let mut asked = Vec::new();
        for (id, seat) in &mut self.seats {
            let Some(running) = &mut seat.running else { continue };
            while let Ok((log, proposal)) = running.proposals.try_recv() {
                asked.push((*id, log, proposal));
            }
        }
        for (id, log, proposal) in asked {
            let partition_epoch = proposal.partition_epoch;
            let command = AlterPartitions {
                broker_id: id,
                broker_epoch: self.broker_epoch(id),
                proposals: vec![(log.topic, log.partition, proposal)],
            };
            let decision = self.controller.alter_partitions(&command);
            self.decide(decision.records);
            let outcome = match decision.reply.map(|mut replies| replies.remove(0)) {
                Ok(Ok(partition)) => Some(Outcome::Agreed(AgreedPartition::of(&partition, self.image()))),
                Ok(Err(error)) => error.outcome(),
                Err(_) => None,
            };
            // It may be a replica no more.
            let held = self.seats[&id].running.as_ref().and_then(|running| running.partitions.partition(log));
            held.into_iter().for_each(|partition| partition.on_outcome(partition_epoch, outcome.clone()));
        }
    }

    /// Decides upon what nodes say of their disks, as heartbeats tell it.
    fn hear_of_damage(&mut self) {
        for id in self.seats.keys().copied().collect::<Vec<_>>() {
            let Some(running) = &self.seats[&id].running else { continue };
            let damaged: Vec<LogId> = running.storage.damaged_segments().iter().filter(|segment| !segment.is_lost).map(|segment| segment.log).collect();
            let withdrawn = self.controller.withdraw_damaged(id, self.broker_epoch(id), &damaged);
            if !withdrawn.records.is_empty() {
                self.decide(withdrawn.records);
            }
        }
    }

    /// Waits for something to become true, deciding what is asked meanwhile.
    pub fn wait(&mut self, what: &str, mut is_so: impl FnMut(&Self) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !is_so(self) {
            assert!(Instant::now() < deadline, "waited in vain for this: {what}");
            self.answer_proposals();
            self.hear_of_damage();
            std::thread::sleep(POLL);
        }
    }

    pub fn partition(&self, id: BrokerId, log: LogId) -> Arc<Partition> {
        self.running(id).partitions.partition(log).unwrap()
    }

    /// Log end and high watermark.
    pub fn ends(&self, id: BrokerId, log: LogId) -> (i64, i64) {
        let partition = self.partition(id, log);
        (partition.log.log_end_offset(), partition.high_watermark())
    }

    /// Everything that lies in a log.
    pub fn bytes(&self, id: BrokerId, log: LogId) -> Vec<u8> {
        let log = &self.partition(id, log).log;
        let request = ReadRequest {
            offset: log.log_start_offset(),
            max_bytes: usize::MAX,
            end_offset: i64::MAX,
            at_least_one: true,
            now_ms: now_ms(),
        };
        log.read(request).unwrap().to_vec().unwrap()
    }

    pub fn in_sync(&self, log: LogId) -> Vec<BrokerId> {
        let mut in_sync = self.image().partition(log.topic, log.partition).unwrap().in_sync.to_vec();
        in_sync.sort_unstable();
        in_sync
    }
}

/// Records to be written.
#[derive(Clone, Copy)]
pub struct Produce {
    pub acks: i16,
    pub timeout_ms: i32,
    pub bytes: usize,
    /// In one batch.
    pub records: usize,
    /// The first batch of this idempotent producer.
    pub producer_id: Option<i64>,
}

/// With acks=all.
pub const ALL: Produce = Produce { acks: -1, timeout_ms: PATIENCE.as_millis() as i32, bytes: 10, records: 1, producer_id: None };
/// With acks=1.
pub const ONE: Produce = Produce { acks: 1, ..ALL };

impl Produce {
    /// Returns the batch.
    pub fn batch(self) -> Vec<u8> {
        let mut batch = match self.producer_id {
            Some(id) => BatchBuilder::new().producer(id, 0, 0),
            None => BatchBuilder::new(),
        };
        (0..self.records).for_each(|_| batch.record(now_ms(), None, Some(&vec![b'x'; self.bytes]), &[]));
        batch.build().bytes().to_vec()
    }
}

impl<N> Running<N> {
    fn new(start: Start<N>, id: BrokerId, data_dir: &std::path::Path, fetch_from_followers: bool) -> Self {
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 0));
        let cluster = ClusterConfig {
            fetch_from_followers,
            replica_lag_max_ms: LAG_MAX.as_millis() as u64,
            wal_heartbeat_interval_ms: 100,
            wal_silence_max_ms: 2000,
            ..ClusterConfig::new(Vec::new(), nowhere, nowhere)
        };
        let config = Config {
            node_id: id,
            data_dir: data_dir.to_owned(),
            listen: vec![nowhere],
            reactors: 1,
            disk_reserve_bytes: 0,
            ..Config::default()
        };
        start(config, &cluster)
    }
}

impl<N> Drop for Running<N> {
    fn drop(&mut self) {
        self.shutdown.stop();
        let joined: Vec<_> = self.threads.drain(..).map(JoinHandle::join).collect();
        if !std::thread::panicking() {
            assert!(joined.iter().all(Result::is_ok), "a thread panicked");
            assert_eq!(self.shutdown.failure(), None);
        }
    }
}

/// No other task runs on this thread.
fn publish(metadata: &Metadata, image: Image, records: &[Record]) {
    let mut publishing = pin!(metadata.publish(image, records));
    while publishing.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {}
}
