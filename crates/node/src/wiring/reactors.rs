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
    let committer = reactor.appender.spawn_commit_task();
    if reactor.index() == 0 {
        spawn_local(run_coordinators(Rc::clone(&reactor)));
    }
    Processor::new(Arc::clone(&node.socket_server), reactor).run(accepted).await;
    committer.abort();
}

/// One task of the node, on its first thread.
async fn run_coordinators(reactor: Rc<Reactor>) {
    let task = spawn_local(crate::coordinator::groups::run(Rc::clone(&reactor)));
    if task.await.is_err_and(|error| error.is_panic()) {
        reactor
            .node
            .shutdown
            .fail(&"the task of the coordinators panicked; this is a bug, and the lines above show where");
    }
}
