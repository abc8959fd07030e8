//! The tasks of a thread that serves clients.

use std::rc::Rc;
use std::sync::Arc;

use chronik_runtime::task::spawn_local;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::kafka::net::processor::{Accepted, Processor};
use crate::kafka::net::reactor::Reactor;
use crate::node::Node;

/// Commits and serves connections until `accepted` is closed and the last connection has ended. The first thread runs the
/// coordinators too.
pub(crate) async fn run(node: Arc<Node>, reactor: Rc<Reactor>, accepted: UnboundedReceiver<Accepted>) {
    let committer = reactor.appender().spawn_commit_task();
    if reactor.index() == 0 {
        spawn_local(Arc::clone(&node.coordinators).run(reactor.thread.clone()));
    }
    Processor::new(Arc::clone(&node.socket_server), reactor).run(accepted).await;
    committer.abort();
}
