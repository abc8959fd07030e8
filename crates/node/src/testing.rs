//! Whole nodes for tests.

use std::sync::Arc;

use chronik_coordinator::thread::ThreadContext;
use chronik_log::disk::{Disk, RealDisk};
use chronik_replica::replication::Replication;
use chronik_runtime::config::{ClusterConfig, Config};
use tokio::sync::mpsc;

use crate::error::StartError;
use crate::node::{Node, Ready};
use crate::prepare::{Listeners, Prepared};

/// Opens a single node. No thread runs yet.
pub(crate) fn open(config: Config) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
    Node::open(Prepared::open(Arc::new(RealDisk), config)?, None)
}

/// Creates a node that replicates, and is told by its test what it holds. Its own metadata is that of a single node, and unused.
pub(crate) fn assemble_replicating(
    disk: Arc<dyn Disk>,
    config: Config,
    cluster: &ClusterConfig,
) -> Result<(Arc<Node>, Listeners, Ready), StartError> {
    let mut prepared = Prepared::open(disk, config)?;
    prepared.replication =
        Replication::new(&Config { cluster: Some(cluster.clone()), reactors: 1, ..Config::default() })
            .expect("the system gives a port");
    Node::assemble(prepared, None)
}

/// Runs `test` on the first thread of a node that is brought up on `data_dir`, and takes the node down again.
pub(crate) fn on_node(data_dir: &tempfile::TempDir, test: impl AsyncFnOnce(&Arc<Node>, &ThreadContext)) {
    let config = Config {
        data_dir: data_dir.path().to_owned(),
        listen: vec![([127, 0, 0, 1], 0).into()],
        reactors: 1,
        ..Config::default()
    };
    let (node, _listeners, _ready) = open(config).unwrap();
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        let dispatcher = node.start_dispatcher(0);
        let thread = dispatcher.thread().clone();
        let (dealt, accepted) = mpsc::unbounded_channel();
        let running = tokio::task::spawn_local(node.serve_with(dispatcher, accepted));
        test(&node, &thread).await;
        node.runtime.shutdown.stop();
        drop(dealt);
        running.await.unwrap();
    });
}
