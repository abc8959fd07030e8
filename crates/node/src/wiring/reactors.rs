//! The tasks of a thread that serves clients.

use std::rc::Rc;
use std::sync::Arc;

use chronik_kafka::net::processor::{AcceptedConnection, Processor};
use chronik_kafka::request::apis::KafkaApis;
use chronik_replica::partition::appender::Appender;
use chronik_runtime::task::spawn_local;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::node::Node;

/// Runs the reactor with this index on the calling thread. See [`run_with`].
pub(crate) fn run(
    node: Arc<Node>,
    index: usize,
    accepted: UnboundedReceiver<AcceptedConnection>,
) -> impl Future<Output = ()> {
    let apis = super::apis::create(&node, Appender::new(Arc::clone(&node.commit), index));
    run_with(node, apis, accepted)
}

/// Commits and serves connections until `accepted` is closed and the last connection has ended. The first thread runs the
/// coordinators too.
pub(crate) async fn run_with(node: Arc<Node>, apis: Rc<KafkaApis>, accepted: UnboundedReceiver<AcceptedConnection>) {
    let committer = apis.thread.appender().spawn_commit_task();
    if apis.thread.index() == 0 {
        spawn_local(Arc::clone(&node.coordinators).run(apis.thread.clone()));
    }
    Processor::new(Arc::clone(&node.socket_server), apis).run(accepted).await;
    committer.abort();
}
