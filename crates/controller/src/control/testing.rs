//! A cluster of two nodes that have only their metadata and their control threads.

use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use chronik_log::Identity;
use chronik_runtime::config::{ClusterConfig, Config, HostPort, Peer};
use chronik_runtime::reactor::{CommitQueue, Reactor};
use chronik_runtime::socket::bind;
use chronik_runtime::thread::event_loop;
use chronik_state::ids::{LogId, Offset};
use chronik_state::metadata::Image;
use chronik_state::metadata::hearing::Hearing;
use chronik_state::metadata::offline::ReplicaChange;
use chronik_state::metadata::survey::LogReport;
use chronik_wire::members::UnreachableNode;
use futures_util::future::LocalBoxFuture;

use super::{ControlHandlers, ControlHandles};
use crate::bootstrap::{Bootstrapped, bootstrap};
use crate::cluster::Cluster;
use crate::handlers::{
    AlterPartition, LocalReplicas, ReplicaSize, RequestHandler, SearchHandler, ShareStateHandler, SnapshotStore,
};
use crate::messages::{OffsetLag, Origin, ShareStateRequest, ShareStateResponse, StoredSnapshot};
use crate::testing::{self, MetadataFixture};

/// Runs `test` on the first reactor of the metadata leader in a new cluster of two nodes, once both are unfenced.
pub(crate) fn on_metadata_leader(test: impl AsyncFnOnce(&MetadataFixture, &Arc<Cluster>, &Reactor)) {
    let any_port = ([127, 0, 0, 1], 0).into();
    let directories = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let listeners = [(); 2].map(|()| bind(any_port).unwrap());
    let at = |port| HostPort { host: "127.0.0.1".to_owned(), port };
    // Only the `raft` port is used.
    let peer = |index: usize| Peer {
        id: index as i32 + 1,
        kafka: at(1),
        wal: at(1),
        raft: at(listeners[index].local_addr().unwrap().port()),
    };
    let cluster = ClusterConfig::new(vec![peer(0), peer(1)], any_port, any_port);
    let configs = [0, 1].map(|index| Config {
        node_id: index as i32 + 1,
        cluster: Some(cluster.clone()),
        ..testing::config(directories[index].path())
    });
    // A node that has joined starts its control thread at once: the other one may still need its answer.
    let start = |(config, listener): (Config, _)| {
        let (identity, storage) = testing::open_directory(&config);
        let transport = Arc::default();
        let joining = bootstrap(&storage, &config, &cluster, &identity, false, &transport, &listener);
        let Bootstrapped { cluster_id, members, .. } = event_loop().unwrap().block_on(joining).unwrap();
        let member = MetadataFixture::member(config, storage, &Identity { cluster_id, ..identity }, members, listener);
        let thread = spawn(&member.0, &member.1);
        (member, thread)
    };
    let (members, threads): (Vec<_>, Vec<_>) = std::thread::scope(|scope| {
        let starting = Vec::from_iter(configs.into_iter().zip(listeners).map(|node| scope.spawn(move || start(node))));
        starting.into_iter().map(|node| node.join().unwrap()).unzip()
    });
    let (leader, cluster) = loop {
        let leads = |(fixture, cluster): &&(MetadataFixture, Arc<Cluster>)| {
            assert_eq!(fixture.shutdown.failure(), None);
            cluster.leads() && fixture.metadata.image().active_brokers().count() == members.len()
        };
        match members.iter().find(leads) {
            Some(leader) => break leader,
            None => std::thread::sleep(Duration::from_millis(5)),
        }
    };
    leader.run(async |reactor| test(leader, cluster, reactor).await);
    members.iter().for_each(|(fixture, _)| fixture.shutdown.stop());
    threads.into_iter().for_each(|thread| thread.join().unwrap());
}

fn spawn(fixture: &MetadataFixture, cluster: &Arc<Cluster>) -> JoinHandle<()> {
    let handles = ControlHandles {
        config: Arc::clone(&fixture.config),
        live: Arc::clone(&fixture.live),
        storage: Arc::clone(&fixture.storage),
        shutdown: Arc::clone(&fixture.shutdown),
        metrics: Arc::clone(&fixture.metrics),
        transport: Arc::default(),
        versions: Arc::default(),
        metadata: Arc::clone(&fixture.metadata),
        cluster: Arc::clone(cluster),
    };
    let (stores, node_id) = (Arc::clone(&fixture.stores), fixture.config.node_id);
    let handlers = move || {
        let queue = CommitQueue::<Infallible>::new(&stores, 1);
        queue.spawn_commit_task();
        ControlHandlers {
            reactor: Rc::clone(queue.reactor()),
            requests: Rc::new(Echo(node_id as u8)),
            local_connections: Rc::new(Echo(node_id as u8)),
            replicas: Box::new(Absent),
            share_state: Box::new(Absent),
            search: Box::new(Absent),
            snapshots: Box::new(Absent),
        }
    };
    super::spawn(handles, Box::new(handlers)).unwrap()
}

/// Answers a request with its node's id, followed by the request.
struct Echo(u8);

impl RequestHandler for Echo {
    fn serve(self: Rc<Self>, _: Origin, frame: Bytes) -> LocalBoxFuture<'static, Option<Bytes>> {
        Box::pin(async move { Some([&[self.0], &frame[..]].concat().into()) })
    }
}

/// A node without replicas, share coordinator and object store.
struct Absent;

impl LocalReplicas for Absent {
    fn ids(&self) -> Vec<LogId> {
        Vec::new()
    }

    fn verified(&self) -> Vec<chronik_state::metadata::verify::Verified> {
        Vec::new()
    }

    fn last_copies(&self) -> Vec<(LogId, Offset)> {
        Vec::new()
    }

    fn awaits_checks(&self, _: &Image) -> bool {
        false
    }

    fn old_copies(&self) -> Vec<LogId> {
        Vec::new()
    }

    fn changes(&self) -> Vec<ReplicaChange> {
        Vec::new()
    }

    fn size(&self, _: LogId) -> Option<ReplicaSize> {
        None
    }

    fn lag(&self, _: LogId, _: Offset) -> LocalBoxFuture<'_, OffsetLag> {
        Box::pin(async { OffsetLag::default() })
    }

    fn drain(&self, _: LogId, _: i32, _: Option<&[i32]>) -> bool {
        true
    }

    fn report_log(&self, _: LogId) -> Option<LogReport> {
        None
    }

    fn hearing(&self) -> Hearing {
        Hearing { unheard: Vec::new(), heard: 0 }
    }

    fn unreachable(&self, _: &Image) -> Vec<UnreachableNode> {
        Vec::new()
    }

    fn on_brokers(&self, _: &Image) {}

    fn settle_proposals<'a>(&'a self, _: &'a AlterPartition<'a>) -> LocalBoxFuture<'a, ()> {
        Box::pin(async {})
    }
}

impl ShareStateHandler for Absent {
    fn serve(&self, _: ShareStateRequest) -> LocalBoxFuture<'_, ShareStateResponse> {
        Box::pin(async { ShareStateResponse::default() })
    }
}

impl SearchHandler for Absent {
    fn serve(&self, _: Origin, _: Bytes) -> LocalBoxFuture<'_, Option<Bytes>> {
        Box::pin(async { None })
    }
}

impl SnapshotStore for Absent {
    fn store(&self, _: u64, _: Bytes) -> LocalBoxFuture<'_, Option<StoredSnapshot>> {
        Box::pin(async { None })
    }

    fn load(&self, _: StoredSnapshot) -> LocalBoxFuture<'_, Option<Bytes>> {
        Box::pin(async { None })
    }
}
