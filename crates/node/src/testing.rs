//! A node without sockets, for tests of what its threads do.

use std::rc::Rc;
use std::sync::Arc;

use chronik_runtime::config::Config;
use chronik_runtime::ids::random_id;
use chronik_state::ids::TopicId;
use chronik_state::metadata::{CreatableTopic, CreateTopics};
use tokio::sync::mpsc;

use crate::kafka::context::Connection;
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;
use crate::start;

/// Runs `test` on the first thread of a node that is brought up on `data_dir`, and takes the node down again.
pub(crate) fn on_node(data_dir: &tempfile::TempDir, test: impl AsyncFnOnce(&Rc<Reactor>)) {
    let config = Config {
        data_dir: data_dir.path().to_owned(),
        listen: vec![([127, 0, 0, 1], 0).into()],
        reactors: 1,
        ..Config::default()
    };
    let (node, _listeners, _ready) = start::bring_up(config).unwrap();
    run(node, test);
}

fn run(node: Arc<Node>, test: impl AsyncFnOnce(&Rc<Reactor>)) {
    chronik_runtime::thread::event_loop().unwrap().block_on(async {
        let reactor = Reactor::new(node, 0);
        let (dealt, accepted) = mpsc::unbounded_channel();
        let running = tokio::task::spawn_local(crate::wiring::reactors::run(
            Arc::clone(&reactor.node),
            Rc::clone(&reactor),
            accepted,
        ));
        test(&reactor).await;
        reactor.node.shutdown.stop();
        drop(dealt);
        running.await.unwrap();
    });
}

/// A client of this machine.
pub(crate) fn connection() -> Connection {
    let address = ([127, 0, 0, 1], 9092).into();
    Connection::new(address, address)
}

pub(crate) async fn create_topic(reactor: &Rc<Reactor>, name: &str, partitions: i32) -> TopicId {
    let topic_id = TopicId(random_id());
    let topic = CreatableTopic {
        name: name.to_owned(),
        topic_id,
        partitions,
        replication_factor: 1,
        assignments: Vec::new(),
        configs: Vec::new(),
    };
    let command = CreateTopics { topics: vec![topic], validate_only: false };
    let created = reactor.node.metadata.submit(reactor, |controller| controller.create_topics(&command)).await.unwrap();
    assert!(created[0].is_ok(), "{created:?}");
    topic_id
}
