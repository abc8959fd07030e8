//! A node that has only the parts of this layer, with one reactor that appends as a producer asks.

use std::ops::Deref;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use bytes::Bytes;
use chronik_controller::messages::Origin as Sender;
use chronik_controller::testing::MetadataFixture;
use chronik_runtime::clock::now_ms;
use chronik_runtime::commit::GroupCommit;
use chronik_runtime::config::{ClusterConfig, Config};
use chronik_runtime::task::spawn_local;
use chronik_runtime::thread::spawn_event_loop;
use chronik_state::ids::{BrokerId, LogId, Offset};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::timeout;

use crate::partition::append::ProduceError;
use crate::partition::appender::{self, Appender};
use crate::partition::lead::NotCommitted;
use crate::partition::validate::{ProduceParams, ValidationBudget};
use crate::partition::{Partition, PartitionWatch};
use crate::replication::requests::{PendingResponse, RequestHandler};
use crate::replication::{self, Replication, ReplicationHandles};
use crate::testing::ReplicaFixture;
use crate::testing::cluster::{self, PATIENCE, Produce, Running};

pub(super) type Cluster = cluster::Cluster<ReplicaNode>;

/// The base offset of a batch.
type Written = Result<Offset, NotWritten>;

#[derive(Debug)]
pub(super) enum NotWritten {
    ProduceError(ProduceError),
    NotCommitted(NotCommitted),
}

pub(super) struct ReplicaNode {
    fixture: ReplicaFixture,
    pub(super) producer: Producer,
}

/// Hands batches to the reactor of a node, from any thread.
#[derive(Clone)]
pub(super) struct Producer(UnboundedSender<(LogId, Produce, mpsc::Sender<Written>)>);

impl Deref for ReplicaNode {
    type Target = ReplicaFixture;

    fn deref(&self) -> &ReplicaFixture {
        &self.fixture
    }
}

impl Cluster {
    /// Starts the nodes 1 to `count`.
    pub(super) fn of(count: BrokerId) -> Self {
        Self::new(count, true, start)
    }

    pub(super) fn produce(&self, id: BrokerId, log: LogId, produce: Produce) -> Written {
        self.node(id).producer.produce(log, produce)
    }
}

impl Producer {
    /// Appends one batch, and waits for the replicas that its `acks` ask for.
    pub(super) fn produce(&self, log: LogId, produce: Produce) -> Written {
        let (tell, told) = mpsc::channel();
        self.0.send((log, produce, tell)).expect("the node runs");
        told.recv_timeout(PATIENCE * 2).expect("the reactor answers")
    }
}

pub(super) fn start(config: Config, cluster: &ClusterConfig) -> Running<ReplicaNode> {
    let replication =
        Replication::new(&Config { cluster: Some(cluster.clone()), reactors: config.reactors, ..Config::default() })
            .unwrap();
    let fixture = ReplicaFixture::with_replication(
        MetadataFixture::with_config(config, 1 + usize::from(replication.thread_count())).unwrap(),
        replication,
    );
    fixture.subscribe(Box::new(()));
    let (producer, mut batches) = unbounded_channel::<(LogId, Produce, mpsc::Sender<Written>)>();
    let stores = Arc::clone(&fixture.stores);
    let (commit, partitions) = (Arc::clone(&fixture.commit), Arc::clone(&fixture.partitions));
    let mut stopping = fixture.shutdown.stopping();
    let reactor = async move || {
        let appender = appender::start(&stores, 0);
        let serving = async {
            while let Some((log, produce, tell)) = batches.recv().await {
                let (appender, commit) = (Rc::clone(&appender), Arc::clone(&commit));
                let partition = partitions.partition(log).expect("the node has a replica");
                spawn_local(async move { _ = tell.send(write(&appender, &commit, &partition, produce).await) });
            }
        };
        tokio::select! {
            () = serving => {}
            _ = stopping.wait_for(|stopping| *stopping) => {}
        }
    };
    let handles = ReplicationHandles {
        config: Arc::clone(&fixture.config),
        settings: Arc::clone(&fixture.settings),
        stores: Arc::clone(&fixture.stores),
        shutdown: Arc::clone(&fixture.shutdown),
        transport: Arc::default(),
        metadata: Arc::clone(&fixture.metadata),
        versions: Arc::default(),
        partitions: Arc::clone(&fixture.partitions),
        replication: Arc::clone(&fixture.replication),
        cleaner: Arc::clone(&fixture.cleaner),
        cluster_id: fixture.cluster_id.clone(),
        directory_id: fixture.directory_id,
    };
    let mut threads = vec![
        spawn_event_loop("reactor-0".to_owned(), "the reactor", &fixture.shutdown, reactor).unwrap(),
        fixture.log_maintenance.spawn().unwrap(),
    ];
    threads.extend(replication::spawn(handles, 1, Box::new(|_| Box::new(NoRequests))).unwrap());
    Running {
        storage: Arc::clone(&fixture.storage),
        shutdown: Arc::clone(&fixture.shutdown),
        metadata: Arc::clone(&fixture.metadata),
        partitions: Arc::clone(&fixture.partitions),
        replication: Arc::clone(&fixture.replication),
        proposals: fixture.replication.take_proposals().unwrap(),
        threads,
        kafka: None,
        node: ReplicaNode { fixture, producer: Producer(producer) },
    }
}

async fn write(appender: &Appender, commit: &GroupCommit, partition: &Arc<Partition>, produce: Produce) -> Written {
    let (batch, all_replicas) = (produce.batch(), produce.acks == -1);
    commit.wait_for_room(partition.id, batch.len()).await;
    let origin = ProduceParams { version: 13, all_replicas, now_ms: now_ms(), budget: ValidationBudget::Unlimited };
    let taken = partition.append(&batch, origin, None, None).map_err(NotWritten::ProduceError)?.expect("there is time");
    appender.confirm_at(taken.position, partition, taken.end_offset);
    appender.until(taken.position).await.expect("the node runs");
    if all_replicas {
        let waiting = PartitionWatch::begin(partition);
        let committed = async {
            loop {
                match partition.committed(taken.end_offset, taken.leader_epoch) {
                    Some(outcome) => return outcome,
                    None => waiting.changed().await,
                }
            }
        };
        let limit = Duration::from_millis(produce.timeout_ms.unsigned_abs().into());
        timeout(limit, committed).await.unwrap_or(Err(NotCommitted::TimedOut)).map_err(NotWritten::NotCommitted)?;
    }
    Ok(taken.base_offset)
}

/// These nodes have no Kafka APIs, and no repair thread that would ask for them.
struct NoRequests;

impl RequestHandler for NoRequests {
    fn handle(&self, _: &Sender, _: Bytes) -> PendingResponse {
        PendingResponse { response: Box::pin(async { None }), cancel: Box::new(|| {}) }
    }
}
