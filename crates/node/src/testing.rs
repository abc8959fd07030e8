//! A node without sockets, for tests of what its threads do.

use std::sync::Arc;

use chronik_coordinator::thread::ThreadContext;
use chronik_replica::partition::appender::Appender;
use chronik_runtime::config::Config;
use tokio::sync::mpsc;

use crate::node::Node;
use crate::{start, wiring};

/// Runs `test` on the first thread of a node that is brought up on `data_dir`, and takes the node down again.
pub(crate) fn on_node(data_dir: &tempfile::TempDir, test: impl AsyncFnOnce(&Arc<Node>, &ThreadContext)) {
    let config = Config {
        data_dir: data_dir.path().to_owned(),
        listen: vec![([127, 0, 0, 1], 0).into()],
        reactors: 1,
        ..Config::default()
    };
    let (node, _listeners, _ready) = start::bring_up(config).unwrap();
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        let apis = wiring::apis::create(&node, Appender::new(Arc::clone(&node.commit), 0));
        let thread = apis.thread.clone();
        let (dealt, accepted) = mpsc::unbounded_channel();
        let running = tokio::task::spawn_local(wiring::reactors::run_with(Arc::clone(&node), apis, accepted));
        test(&node, &thread).await;
        node.shutdown.stop();
        drop(dealt);
        running.await.unwrap();
    });
}
